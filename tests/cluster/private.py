"""A loopback and mounts that belong to one test program alone, and end with it."""
import fcntl
import os
import shutil
import socket
import struct
import subprocess
import sys
import unittest

_UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
_INSIDE = "FLOTILLA_IN_PRIVATE"
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1


def enter():
    """Runs this program again in namespaces of its own, where the machine allows that."""
    if _INSIDE in os.environ:
        with socket.socket() as handle:
            fcntl.ioctl(handle, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    elif shutil.which("unshare") and subprocess.run([*_UNSHARE, "true"], capture_output=True, check=False).returncode == 0:
        os.execvpe("unshare", [*_UNSHARE, sys.executable, *sys.argv], {**os.environ, _INSIDE: "1"})


def require():
    if _INSIDE not in os.environ:
        raise unittest.SkipTest("this machine allows no user namespaces")
