"""Other brokers to compare with: three nodes on loopback, at pinned versions.

    with Nats(programs, directory, sync_always=True) as nats, Kafka(programs, directory) as kafka:
        print(nats.addresses, kafka.addresses, kafka.pids)

`programs` keeps the downloads between runs. The nodes' data is in a new folder of `directory`, which is deleted at the end. The nodes die
with this process. NATS needs Go; Kafka needs Java and Maven. tests/cluster and tests/kafka must be on the module path.
"""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import urllib.request

import confluent_kafka
import confluent_kafka.admin

from engine_scene import HERE as KAFKA_TESTS, download_jars, free_address
from nodes import spawn, wait_until

NODES = 3
START_TIMEOUT_S = 240
NATS_VERSION = "v2.15.2"
# The heap and the collector of Kafka's start script.
KAFKA_JVM = "-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35".split()


def nats_server(programs):
    folder = programs / f"nats-{NATS_VERSION}"
    if not (folder / "nats-server").exists():
        module = f"github.com/nats-io/nats-server/v2@{NATS_VERSION}"
        subprocess.run(["go", "install", module], env={**os.environ, "GOBIN": str(folder)}, check=True)
    return folder / "nats-server"


def kafka_version():
    return re.search(r"<kafka.version>(.*)</", (KAFKA_TESTS / "pom.xml").read_text())[1]


def kafka_class_path(programs):
    """The jars of the broker, its clients and its tools, as tests/kafka/pom.xml pins them."""
    folder, pom = programs / "kafka", (KAFKA_TESTS / "pom.xml").read_text()
    if not (folder / "pom.xml").exists() or (folder / "pom.xml").read_text() != pom:
        shutil.rmtree(folder, ignore_errors=True)
        download_jars("broker", folder)
        (folder / "pom.xml").write_text(pom)
    return f"{folder}/*"


class _Peer:
    """A subclass has `_prepare(number, folder)`, which returns a node's command, and `_ready()`."""

    def __init__(self, directory):
        self.addresses = [free_address() for _ in range(NODES)]  # for clients
        self._peer_addresses = [free_address() for _ in range(NODES)]
        self._directory = directory
        self._processes = []

    @property
    def pids(self):
        return [process.pid for process in self._processes]

    def __enter__(self):
        self._data = pathlib.Path(tempfile.mkdtemp(prefix=f"{type(self).__name__.lower()}.", dir=self._directory))
        try:
            folders = [self._data / f"node{number}" for number in range(NODES)]
            for folder in folders:
                folder.mkdir()
            self._commands = [self._prepare(number, folder) for number, folder in enumerate(folders)]
            for number in range(NODES):
                self._processes.append(self._start(number))
            self._wait_until_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self._processes:
            process.kill()
            process.wait()
        shutil.rmtree(self._data)

    def _start(self, number):
        folder = self._data / f"node{number}"
        with open(folder / "output", "ab") as output:
            return spawn(self._commands[number], cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def _wait_until_ready(self):
        wait_until(f"{type(self).__name__} is ready", lambda: self.check_alive() or self._ready(), START_TIMEOUT_S)

    def restart_killed(self):
        for number, process in enumerate(self._processes):
            if process.poll() == -signal.SIGKILL:
                self._processes[number] = self._start(number)
        self._wait_until_ready()

    def stores(self, topic):
        """Whether a node has a folder of the topic. Both brokers name a partition's folder TOPIC-NUMBER, and rename it to delete it."""
        return any(f"{topic}-" in name for _, folders, _ in os.walk(self._data) for name in folders)

    def check_alive(self):
        for number, process in enumerate(self._processes):
            if process.poll() is not None:
                output = (self._data / f"node{number}/output").read_text(errors="replace")
                raise RuntimeError(f"{type(self).__name__} node {number} exited with {process.returncode}:\n{output[-3000:]}")


class Nats(_Peer):
    """JetStream with its defaults. With `sync_always`, it syncs each write before it acknowledges."""

    def __init__(self, programs, directory, sync_always=False):
        super().__init__(directory)
        self._program = nats_server(programs)
        self._sync = ", sync_interval: always" if sync_always else ""
        self._monitor_addresses = [free_address() for _ in range(NODES)]

    def _prepare(self, number, folder):
        routes = ", ".join(f'"nats://{address}"' for address in self._peer_addresses)
        (folder / "server.conf").write_text(
            f'server_name: node{number}\nlisten: "{self.addresses[number]}"\nhttp: "{self._monitor_addresses[number]}"\n'
            f'jetstream {{ store_dir: "{folder}/data"{self._sync} }}\n'
            f'cluster {{ name: bench, listen: "{self._peer_addresses[number]}", routes: [{routes}] }}\n')
        return [self._program, "--config", "server.conf"]

    def _ready(self):
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            for address in self._monitor_addresses:
                without_proxy.open(f"http://{address}/healthz", timeout=5).close()
        except OSError:
            return False
        return True


class Kafka(_Peer):
    """Each node is broker and controller. Topics have three replicas and need two in sync. `properties` are further broker settings."""

    def __init__(self, programs, directory, properties=None):
        super().__init__(directory)
        self.class_path = kafka_class_path(programs)
        self._properties = properties or {}

    def _prepare(self, number, folder):
        properties = {
            "process.roles": "broker,controller", "node.id": number, "log.dirs": folder / "data",
            "controller.quorum.voters": ",".join(f"{voter}@{address}" for voter, address in enumerate(self._peer_addresses)),
            "listeners": f"PLAINTEXT://{self.addresses[number]},CONTROLLER://{self._peer_addresses[number]}",
            "advertised.listeners": f"PLAINTEXT://{self.addresses[number]}", "controller.listener.names": "CONTROLLER",
            "default.replication.factor": NODES, "min.insync.replicas": 2, "auto.create.topics.enable": "false",
            # Internal topics of 50 partitions would only add idle load.
            "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1,
            "share.coordinator.state.topic.num.partitions": 1, **self._properties}
        (folder / "server.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        storage_tool = ["java", "-XX:TieredStopAtLevel=1", "-cp", self.class_path, "kafka.tools.StorageTool"]
        subprocess.run([*storage_tool, "format", "--cluster-id", "ZmxvdGlsbGEtYmVuY2gtMQ", "--config", "server.properties"],
                       cwd=folder, check=True, stdout=subprocess.DEVNULL, timeout=START_TIMEOUT_S)
        return ["java", *KAFKA_JVM, "-cp", self.class_path, "kafka.Kafka", "server.properties"]

    def _ready(self):
        admin = confluent_kafka.admin.AdminClient({"bootstrap.servers": ",".join(self.addresses), "log_level": 0})
        try:
            return len(admin.list_topics(timeout=2).brokers) == NODES
        except confluent_kafka.KafkaException:
            return False
