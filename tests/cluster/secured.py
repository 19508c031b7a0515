"""What a cluster needs to run with access control enabled: certificates, and an administrator named root."""
import os
import subprocess

from nodes import cli


def run_cli(*arguments, environment=None, typed=None):
    """The finished process. It is who `environment` says, whoever this one is."""
    plain = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
    variables = {**plain, "FLOTILLA_PROFILE": "none", **(environment or {})}
    command = [cli(), *map(str, arguments)]
    return subprocess.run(command, input=typed, capture_output=True, text=True, env=variables, timeout=90)


def said(done):
    assert done.returncode == 0, f"{done.args[1:]} ended with {done.returncode}: {done.stderr}"
    return done.stdout


class Secured:
    """All nodes share one certificate. `settings` is their section tls."""

    def __init__(self, directory):
        self.directory = directory
        said(run_cli("cert", "init", directory))
        said(run_cli("cert", "node", "node", "--address", "127.0.0.1", "--dir", directory))
        files = {"ca": directory / "ca.crt", "cert": directory / "node.crt", "key": directory / "node.key"}
        self.settings = {"mode": "required", **files}
        self.anonymous = {"FLOTILLA_CA": str(files["ca"])}

    def by_certificate(self, name):
        """The environment of a client, here and below."""
        certificate = self.directory / f"{name}.crt"
        if not certificate.exists():
            said(run_cli("cert", "client", name, "--dir", self.directory))
        key = self.directory / f"{name}.key"
        return {**self.anonymous, "FLOTILLA_CERT": str(certificate), "FLOTILLA_KEY": str(key)}

    def by_key(self, key):
        return {**self.anonymous, "FLOTILLA_API_KEY": key.strip()}

    def enable(self, cluster):
        for command in ("user create root --admin", "auth enable"):
            said(run_cli("-b", cluster.addresses(), *command.split(), environment=self.by_certificate("root")))
