"""Runs a script in a network namespace and with an /etc/hosts of its own."""

import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile

import drivers

UNSHARE = ["unshare", "--map-root-user", "--mount", "--net"]


def enter():
    """Starts the script again in new namespaces, unless it runs there already. Install packages before."""
    if os.environ.get("FLOTILLA_UNSHARED") == str(os.getpid()):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return
    if drivers.missing(["unshare", "ip"]) or subprocess.run([*UNSHARE, "true"]).returncode:
        print("skipped: it needs iproute2, and the right to make namespaces")
        sys.exit(drivers.SKIPPED)
    os.environ["FLOTILLA_UNSHARED"] = str(os.getpid())
    os.execvp("unshare", [*UNSHARE, sys.executable, *sys.orig_argv[1:]])


@contextlib.contextmanager
def hosts_file():
    """An empty file that is mounted over /etc/hosts."""
    assert os.environ.get("FLOTILLA_UNSHARED") == str(os.getpid()), "call enter() first"
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run(["mount", "--bind", file.name, "/etc/hosts"], check=True)
        try:
            yield pathlib.Path(file.name)
        finally:
            subprocess.run(["umount", "--lazy", "/etc/hosts"], check=True)
