"""Starts flotillad and flotilla-gateway for all tests and benchmarks. Needs no gRPC.

Every process dies with this one, whatever ends it.
"""
import os
import shutil
import signal
import subprocess
import urllib.request

# How long anything may take that should happen at once or after an election. Only failures wait so long.
PATIENCE_S = float(os.environ.get("FLOTILLA_CLUSTER_PATIENCE_S", "30"))
# The programs are built with sanitizers, which look for leaks only at a normal exit.
SANITIZED = os.environ.get("FLOTILLA_SANITIZED") == "1"
_REPORTS = ("ERROR: AddressSanitizer", "ERROR: LeakSanitizer", "WARNING: ThreadSanitizer", ": runtime error: ")


def check_for_sanitizer_reports(log):
    lines = log.splitlines()
    for i, line in enumerate(lines):
        assert not any(report in line for report in _REPORTS), "\n".join(lines[i:i + 60])


def spawn(command, **options):
    """Never with a preexec_fn: Python then forks, and gRPC 1.51 may hang before a fork."""
    return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], **options)


class Place:
    """Where a node runs. This one is here; others have a network or a disk of their own."""

    host = "127.0.0.1"

    def data_dir(self, directory, number):
        return directory / f"node{number}"

    def wrapper(self):
        """The words before the command of a flotillad: programs that prepare its process, and then become it."""
        return []


class Service:
    """A program with a configuration file, a log and a metrics port. It keeps them when it is restarted."""

    def __init__(self, kind, number, directory, metrics_address):
        self.number = number
        self.metrics_address = metrics_address
        self.config_file = directory / f"{kind}{number}.yaml"
        self.log_file = directory / f"{kind}{number}.log"
        self.process = None
        self._name = f"{kind} {number}"
        self._sections = {}
        self._log_start = 0
        self._paused = self._ended_on_purpose = False

    def setting(self, section, key):
        """None: the file does not have it."""
        return self._sections.get(section, {}).get(key)

    def configure(self, *settings):
        """Adds {section: {key: value}} to the file. None removes a key."""
        for part in settings:
            for section, keys in part.items():
                self._sections.setdefault(section, {}).update(keys)
        lines = []
        for section, keys in self._sections.items():
            values = {key: str(value).lower() if isinstance(value, bool) else value for key, value in keys.items() if value is not None}
            lines += [f"{section}:", *(f"  {key}: {value}" for key, value in values.items())] if values else []
        self.config_file.write_text("\n".join(lines) + "\n")

    def launch(self, *command):
        assert not self.running, f"{self._name} is already running"
        self._log_start = len(self.log())
        with open(self.log_file, "ab") as log:
            self.process = spawn([*command, "--config", self.config_file], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._paused = self._ended_on_purpose = False

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def stop(self):
        """Sends SIGTERM and returns the exit code."""
        self._ended_on_purpose = True
        self.process.send_signal(signal.SIGTERM)
        return self.wait_for_its_end()

    def kill(self):
        self._ended_on_purpose = True
        self.process.kill()
        self.process.wait()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        self._paused = True

    def resume(self):
        if self._paused and self.running:
            self.process.send_signal(signal.SIGCONT)
        self._paused = False

    def wait_for_its_end(self):
        try:
            return self.process.wait(timeout=PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self._name} does not end: {self.last_words()}") from None

    def check_alive(self):
        exited = self.process is not None and not self.running and not self._ended_on_purpose
        assert not exited, f"{self._name} ended by itself with {self.process.returncode}:\n{self.last_words(40)}"

    def log(self):
        return self.log_file.read_text(errors="replace") if self.log_file.exists() else ""

    def log_since_start(self):
        return self.log()[self._log_start:]

    def last_words(self, lines=5):
        return "\n".join(self.log().splitlines()[-lines:])

    def get(self, path):
        """The body of a page on the metrics port. Raises urllib.error.HTTPError unless the status is 200."""
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"http://{self.metrics_address}{path}", timeout=PATIENCE_S) as response:
            return response.read().decode()

    def metric(self, series):
        """The value of 'name' or 'name{label="value"}', or None."""
        return next((float(line.rsplit(" ", 1)[1]) for line in self.get("/metrics").splitlines() if line.startswith(series + " ")), None)

    def close(self):
        """Ends it. AssertionError: a sanitizer found something, now or at any time before."""
        if SANITIZED and self.running:
            self.resume()
            self.stop()
        if self.running:
            self.kill()
        check_for_sanitizer_reports(self.log())


class NodeProcess(Service):
    """One flotillad. `number` counts from 1 and is not necessarily its id in the cluster. `program` may change between starts."""

    def __init__(self, program, number, directory, ports, *settings, place=Place()):
        self.client_port, self.peer_port, self.http_port = ports
        self.address, self.peer_address, http_address = (f"{place.host}:{port}" for port in ports)
        super().__init__("node", number, directory, http_address)
        self.program = program
        self.place = place
        self.data_dir = place.data_dir(directory, number)
        listeners = {"client": self.address, "peer": self.peer_address, "http": http_address}
        self.configure({"node": {"name": f"node{number}", "data_dir": self.data_dir}, "cluster": {}, "listen": listeners}, *settings)

    def start(self):
        self.data_dir.mkdir(exist_ok=True)
        self.launch(*self.place.wrapper(), self.program)

    def wipe(self):
        assert not self.running
        shutil.rmtree(self.data_dir)
