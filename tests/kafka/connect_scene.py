"""Gateways with a Kafka Connect worker in distributed mode."""
import json
import urllib.request

from engine_scene import ENGINE_TIMEOUT_S, JVM_OPTIONS, EngineProcess, EngineScene, download_jars, free_address


class Worker:
    """One Connect worker. Its internal topics have `replicas` replicas."""

    def __init__(self, folder, bootstrap, replicas, properties):
        self._folder = folder
        self._url = f"http://{free_address()}"
        self._process = None
        properties = {"bootstrap.servers": bootstrap, "group.id": "connect", "listeners": self._url, "plugin.discovery": "service_load",
                      "offset.flush.interval.ms": 1000, **properties}
        for store in ("config", "offset", "status"):
            properties |= {f"{store}.storage.topic": f"connect-{store}", f"{store}.storage.replication.factor": replicas}
        (folder / "worker.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))

    def start(self):
        command = ["java", *JVM_OPTIONS.split(), "-cp", "libs/*", "org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties"]
        self._process = EngineProcess(command, self._folder)
        self.wait_until("the worker is healthy", lambda: self.request("GET", "/health"))

    def stop(self):
        self._process.stop()

    def kill(self):
        if self._process is not None:
            self._process.kill()

    def request(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self._url + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ENGINE_TIMEOUT_S) as response:
            return json.load(response)

    def create_connector(self, name, config):
        # The worker responds with 409 during a rebalance.
        self.wait_until(f"the connector {name} exists", lambda: self.request("PUT", f"/connectors/{name}/config", config))

    def wait_until(self, what, holds):
        self._process.wait_until(what, holds)


class ConnectScene(EngineScene):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        download_jars("connect", cls.folder / "libs")

    def start_worker(self, converter, properties=None):
        converters = {"key.converter": converter, "value.converter": converter}
        worker = Worker(self.folder, self.client_config()["bootstrap.servers"], self.NODES, {**converters, **(properties or {})})
        self.addCleanup(worker.kill)
        worker.start()
        return worker
