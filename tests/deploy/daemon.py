"""One flotillad on loopback, started as systemd would start it: with a socket on which it says how it does."""
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "support"))

from ports import free_ports
from processes import PATIENCE_S, NodeProcess

FLOTILLAD = os.environ["FLOTILLAD"]
FLOTILLA = os.environ["FLOTILLA"]
GATEWAY = str(pathlib.Path(FLOTILLAD).with_name("flotilla-gateway"))  # where --dev --gateway finds it


class Daemon(NodeProcess):
    """with Daemon(watchdog_s=2) as daemon: ...      # ready"""

    def __init__(self, watchdog_s=None, environment=None):
        self._temporary = tempfile.TemporaryDirectory(prefix="flotilla_daemon_")
        self.directory = pathlib.Path(self._temporary.name)
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(str(self.directory / "notify"))
        self._socket.settimeout(PATIENCE_S)
        super().__init__(FLOTILLAD, 1, self.directory, free_ports(3), {"cluster": {"name": "one", "bootstrap": "single"}})
        self.data_dir.mkdir()
        self._environment = {"NOTIFY_SOCKET": self.directory / "notify", **(environment or {})}
        if watchdog_s:
            self._environment["WATCHDOG_USEC"] = int(watchdog_s * 1e6)
        self.start()

    def start(self):
        """Also again, once it has ended."""
        self.heard = []
        self.launch("env", *(f"{name}={value}" for name, value in self._environment.items()), self.program)

    def __enter__(self):
        try:
            self.wait_to_hear("READY=1")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        self._socket.close()
        self._temporary.cleanup()

    def hear(self):
        self.heard.append(self._socket.recv(4096).decode())
        return self.heard[-1]

    def wait_to_hear(self, part):
        """The next message that contains it."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            try:
                if part in self.hear():
                    return self.heard[-1]
            except TimeoutError:
                break
        raise AssertionError(f"it never said {part!r}, but {self.heard}; its log ends: {self.last_words()}")

    def metrics(self):
        return self.get("/metrics")

    def flotilla(self, *arguments, **options):
        return subprocess.run([FLOTILLA, "-b", f"127.0.0.1:{self.client_port}", "--timeout", "20s", *arguments],
                              check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options).stdout

    def use(self):
        """A record is written and read, so that everything has a metric."""
        self.flotilla("topic", "create", "used", "-p", "1", "-r", "1")
        self.flotilla("produce", "used", input="hello\n")
        assert "hello" in self.flotilla("consume", "used", "--from", "start", "--until-end")
