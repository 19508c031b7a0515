"""npm's oidc-provider on loopback, as provider.mjs configures it.

    with installed() as folder, Provider(folder, lifetime_s=10) as provider:
        do(f"auth provider add corp --issuer {provider.issuer} --audience flotilla --role services=writers")
"""
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from nodes import spawn, wait_until
from ports import free_ports

HERE = pathlib.Path(__file__).resolve().parent
PACKAGE = "oidc-provider@9.16.1"
SKIPPED = 77


def manual_block(start):
    """The words of the manual's first code block that begins with `start`."""
    manual = (HERE.parents[1] / "deploy/docs/identity-providers.md").read_text()
    return (start + manual.split(f"\n    {start}", 1)[1].split("\n\n")[0]).replace("\\\n", "").split()


@contextlib.contextmanager
def installed():
    """A folder with the package. Without npm or its registry, the test program is skipped, or fails in CI."""
    with tempfile.TemporaryDirectory(prefix="flotilla_oidc_") as folder:
        install = ["npm", "install", "--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts", "--prefix", folder, PACKAGE]
        if shutil.which("npm") is None or subprocess.run(install).returncode != 0:
            cause = f"npm is not installed, or cannot install {PACKAGE}"
            if os.environ.get("CI"):
                sys.exit(f"{cause}, and CI skips no test")
            print(f"skipped {pathlib.Path(sys.argv[0]).name}: {cause}")
            sys.exit(SKIPPED)
        shutil.copy(HERE / "provider.mjs", folder)
        yield pathlib.Path(folder)


class Provider:
    def __init__(self, folder, lifetime_s, redirect_uri="http://127.0.0.1/"):
        port = free_ports(1)[0]
        self.issuer = f"http://127.0.0.1:{port}"
        self._lifetime_s = lifetime_s
        self._log_file = folder / f"{port}.log"
        self._command = ["node", folder / "provider.mjs", str(port), str(lifetime_s), redirect_uri]

    def __enter__(self):
        with open(self._log_file, "wb") as log:
            self._process = spawn(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until("oidc-provider listens", self._listens)
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.wait()

    def _listens(self):
        assert self._process.poll() is None, self._log_file.read_text()
        return "ready" in self._log_file.read_text().splitlines()

    def token_requests(self, since=0, **wanted):
        """Each has `time`, `client`, `grant`, and `error` if it failed."""
        requests = [json.loads(line) for line in self._log_file.read_text().split("\n")[:-1] if line.startswith('{"time"')]
        return [request for request in requests if request["time"] >= since and wanted.items() <= request.items()]

    def expiries(self, **wanted):
        """How many token lifetimes lie between the first and the last token that was issued."""
        times = [request["time"] for request in self.token_requests(**wanted) if "error" not in request]
        return (times[-1] - times[0]) // self._lifetime_s if times else 0
