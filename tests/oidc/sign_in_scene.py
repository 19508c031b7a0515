"""A secured cluster, and a person with a browser and the CLI. Import this module first."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / folder) for folder in ("console", "kafka")]

from console_scene import SecuredConsoleScene  # noqa: E402
from http_api_test import port_of  # noqa: E402
from nodes import PATIENCE_S, cli, spawn, wait_until  # noqa: E402
from secured import run_cli, said  # noqa: E402

DENIED, PARTIAL = 6, 8
WATCH_FOR_LOGIN_PAGE = """
window.sawLoginPage = false;
new MutationObserver(() => window.sawLoginPage ||= document.querySelector('.login') !== null)
  .observe(document.body, {childList: true, subtree: true});
"""


class SignInScene(SecuredConsoleScene):
    """Each test starts without a profile, a login or a session at the provider. `self.topic` has the record `first`."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.redirect_uri = f"http://127.0.0.1:{port_of(cls.cluster.gateways[0])}/"
        cls.as_root("acl", "grant", "role:readers", "read", "topic:*", "group:*")

    @classmethod
    def as_root(cls, *arguments):
        said(run_cli("-b", cls.cluster.addresses(), *arguments, environment=cls.secured.by_certificate("root")))

    def setUp(self):
        super().setUp()
        self.home = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        self.connection = f"-b {self.cluster.addresses()} --ca {self.secured.settings['ca']}"
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.open().run("sessionStorage.clear()")
        self.create_topic()
        self.do(f"produce {self.topic}", typed="first\n")

    def start_cli(self, command):
        """The person's CLI, which has no credentials but those in its profiles."""
        environment = {"PATH": os.environ["PATH"], "XDG_CONFIG_HOME": str(self.home)}
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = self.enterContext(spawn([cli(), *command.split()], env=environment, text=True, **pipes))
        self.addCleanup(process.kill)
        return process

    def finish(self, process, exit_code=0):
        """Its standard output and standard error."""
        output = "".join(process.communicate(timeout=PATIENCE_S))
        self.assertEqual(process.returncode, exit_code, output)
        return output

    def use_cli(self, command, exit_code=0):
        return self.finish(self.start_cli(command), exit_code)

    def start_login(self, options):
        """Starts `flotilla login`, and opens the address that it prints. Returns the process and the user code."""
        login = self.start_cli(f"{options} login")
        line = login.stderr.readline()
        prompt = re.search(r"open (\S+) and confirm the code (\S+)", line)
        self.assertTrue(prompt, line)
        self.browser.open(prompt[1])
        return login, prompt[2]

    def profiles(self):
        return json.loads((self.home / "flotilla/profiles.json").read_text())["profiles"]

    def wait_for_expiry(self, profile):
        token = self.profiles()[profile]["login_token"]
        wait_until("the ID token has expired", lambda: "expired" in self.attempt("auth explain-token -", typed=token).stdout)

    def tail_until(self, what, holds):
        """Each new record must appear in the open live tail, and the login page must never appear."""
        def tailed():
            value = f"record {len(self.client.values(self.topic))}."
            self.do(f"produce {self.topic}", typed=value)
            wait_until(f"the page shows {value!r}", lambda: value in self.browser.text() or self.browser.run("return sawLoginPage"))
            self.assertFalse(self.browser.run("return sawLoginPage"), "the console asked for a login")
            return holds()

        self.browser.run(WATCH_FOR_LOGIN_PAGE)
        wait_until(what, tailed, 2 * PATIENCE_S)
