"""Gateways with a Kafka Connect worker in distributed mode."""
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))

import scene  # noqa: E402
from gateway_scene import PRINTED_LOG_LINES, GatewayScene  # noqa: E402
from nodes import spawn  # noqa: E402
from ports import free_ports  # noqa: E402

SKIPPED = 77
# A JVM on a loaded machine.
ENGINE_TIMEOUT_S = 240
JVM_OPTIONS = "-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.level=INFO"


def download_jars(profile, folder):
    options = ["--batch-mode", "--quiet", "--file", HERE / "pom.xml", "--activate-profiles", profile]
    subprocess.run(["mvn", *options, "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"], check=True)


def log_tail(log_file):
    return "\n".join(log_file.read_text(errors="replace").splitlines()[-PRINTED_LOG_LINES:])


class Worker:
    """One Connect worker. Its internal topics have `replicas` replicas."""

    def __init__(self, folder, bootstrap, replicas, properties):
        self._folder = folder
        self._url = f"http://127.0.0.1:{free_ports(1)[0]}"
        self._log_file = folder / "worker.log"
        self._process = None
        properties = {"bootstrap.servers": bootstrap, "group.id": "connect", "listeners": self._url, "plugin.discovery": "service_load",
                      "offset.flush.interval.ms": 1000, **properties}
        for store in ("config", "offset", "status"):
            properties |= {f"{store}.storage.topic": f"connect-{store}", f"{store}.storage.replication.factor": replicas}
        (folder / "worker.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))

    def start(self):
        command = ["java", *JVM_OPTIONS.split(), "-cp", "libs/*", "org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties"]
        with open(self._log_file, "ab") as log:
            self._process = spawn(command, cwd=self._folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.wait_until("the worker is healthy", lambda: self.request("GET", "/health"))

    def stop(self):
        self._process.terminate()
        self._process.wait(timeout=ENGINE_TIMEOUT_S)

    def kill(self):
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def request(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self._url + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ENGINE_TIMEOUT_S) as response:
            return json.load(response)

    def create_connector(self, name, config):
        # The worker responds with 409 during a rebalance.
        self.wait_until(f"the connector {name} exists", lambda: self.request("PUT", f"/connectors/{name}/config", config))

    def wait_until(self, what, holds):
        """An OSError in `holds`, such as a failed request, counts as not yet. Fails with the end of the worker's log."""
        deadline = time.monotonic() + ENGINE_TIMEOUT_S
        error = None
        while self._process.poll() is None and time.monotonic() < deadline:
            try:
                if holds():
                    return
            except OSError as raised:
                error = raised
            time.sleep(0.5)
        state = "timed out" if self._process.returncode is None else f"the worker exited with {self._process.returncode}"
        raise AssertionError(f"waiting until {what}: {state}; last error: {error}\n{log_tail(self._log_file)}")


class ConnectScene(GatewayScene):
    """`self.folder` is laid out as a Kafka installation: Connect's jars are in libs/."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_connect_")))
        download_jars("connect", cls.folder / "libs")
        super().setUpClass()

    def start_worker(self, converter, properties=None):
        converters = {"key.converter": converter, "value.converter": converter}
        worker = Worker(self.folder, self.client_config()["bootstrap.servers"], self.NODES, {**converters, **(properties or {})})
        self.addCleanup(worker.kill)
        worker.start()
        return worker


def main(*more_tools):
    for tool in ("java", "mvn", *more_tools):
        if shutil.which(tool) is None:
            print(f"skipped {pathlib.Path(sys.argv[0]).name}: {tool} is not installed")
            sys.exit(SKIPPED)
    scene.main()
