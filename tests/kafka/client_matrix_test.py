"""Kafka clients of several languages and versions, each in the same scenes.

A driver in drivers/ reads commands about partition 0 of one topic. `produce VALUE` prints `acknowledged`. `consume` prints the offset of
the next record. The driver of KafkaJS also has `commit VALUE` and `abort VALUE`, which produce in a transaction.
"""
import json
import queue
import shutil
import subprocess
import sys
import threading

from engine_scene import HERE, EngineScene, main

from confluent_kafka.admin import NewTopic
from calls import TIMEOUT_S
from flotilla.v1 import produce_pb2
from nodes import PATIENCE_S, spawn, wait_until


class Driver:
    def __init__(self, process):
        self._process = process
        self._lines = queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def produce(self, value, command="produce"):
        assert self.run(f"{command} {value}") == "acknowledged"

    def consume(self, count):
        return [int(self.run("consume")) for _ in range(count)]

    def run(self, command):
        print(command, file=self._process.stdin, flush=True)
        try:
            line = self._lines.get(timeout=2 * PATIENCE_S)
        except queue.Empty:
            raise AssertionError(f"the client is stuck in `{command}`") from None
        assert line is not None, f"the client has failed in `{command}`"
        return line

    def _read(self):
        for line in self._process.stdout:
            self._lines.put(line.strip())
        self._lines.put(None)


class ClientScenes:
    """A subclass has `install()`, which returns the driver's command."""

    GATEWAYS = 2
    GATEWAY_SETTINGS = {"topics": {"auto_create": False}}
    OPTIONS = ()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.command = cls.install()

    def start_driver(self):
        self.addCleanup(self.cluster.heal)
        command = [*self.command, self.client_config()["bootstrap.servers"], self.topic, *self.OPTIONS]
        process = self.enterContext(spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return Driver(process)

    def test_it_moves_to_the_other_gateway(self):
        self.create_topic()
        driver = self.start_driver()
        driver.produce("before")
        self.assertEqual(driver.consume(1), [0])
        leader = self.admin().list_topics(self.topic, timeout=PATIENCE_S).topics[self.topic].partitions[0].leader
        next(gateway for gateway in self.gateways if gateway.broker_id == leader).stop()
        driver.produce("after")
        self.assertEqual(self.client.values(self.topic), [b"before", b"after"])
        self.assertEqual(driver.consume(1), [1])

    def test_it_produces_to_a_recreated_topic(self):
        self.create_topic()
        driver = self.start_driver()
        driver.produce("old")
        self.flotilla("topic", "delete", self.topic, "--yes")
        self.create_topic()
        driver.produce("new")
        self.assertEqual(self.client.values(self.topic), [b"new"])

    def test_it_reads_only_the_records_of_a_compacted_topic(self):
        """Every second record is replaced, so a response that is cut by its size ends in a gap."""
        self.create_topic(config={"cleanup": "compact"})
        keys = [b"%d" % number if number % 2 == 0 else b"replaced" for number in range(120)]
        batch = {"records": {"records": [{"key": key, "value": b"x" * 30_000} for key in keys]}}
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[{"partition": 0, "batch": batch}])
        self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])
        surviving = [*range(0, 120, 2), 119]
        wait_until("the topic is compacted", lambda: [offset for offset, _ in self.client.read(self.topic)[0]] == surviving)
        self.assertEqual(self.start_driver().consume(len(surviving)), surviving)


def python_with(folder, *packages):
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", folder, *packages], check=True)
    return ["env", f"PYTHONPATH={folder}", sys.executable]


class PythonScenes(ClientScenes):
    @classmethod
    def install(cls):
        return [*python_with(cls.folder, cls.PACKAGE), HERE / "drivers/driver.py", cls.MODULE]


class AiokafkaTest(PythonScenes, EngineScene):
    PACKAGE, MODULE = "aiokafka==0.15.0", "aiokafka"


class KafkaPython2Test(PythonScenes, EngineScene):
    PACKAGE, MODULE = "kafka-python==2.0.2", "kafka"


class KafkaPythonWithApiVersionTest(PythonScenes, EngineScene):
    PACKAGE, MODULE, OPTIONS = "kafka-python==3.0.13", "kafka", ("3.6",)


class ConfluentKafkaTest(PythonScenes, EngineScene):
    PACKAGE, MODULE = "confluent-kafka==2.5.3", "confluent_kafka"


class FaustTest(EngineScene):
    def test_it_recovers_a_table_whose_changelog_ends_in_an_expired_tombstone(self):
        self.create_topic()
        changelog, admin = f"{self.topic}-counts-changelog", self.admin()
        config = {"cleanup.policy": "compact", "delete.retention.ms": "1000", "max.compaction.lag.ms": "1000"}
        admin.create_topics([NewTopic(changelog, 1, self.NODES, config=config)])[changelog].result(PATIENCE_S)
        records = [{"key": b'"a"', "value": b"1"}, {"key": b'"b"', "value": b"2"}, {"key": b'"b"'}, {"key": b'"c"'}]
        batch = {"records": {"records": records}}
        request = produce_pb2.ProduceRequest(topic={"name": changelog}, items=[{"partition": 0, "batch": batch}])
        self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])
        wait_until("tombstones have expired", lambda: 2 not in [offset for offset, _ in self.client.read(changelog)[0]], 4 * PATIENCE_S)
        command = [*python_with(self.folder, "faust-streaming==0.15.6", "aiokafka==0.12.0"), HERE / "drivers/faust_table.py",
                   self.client_config()["bootstrap.servers"], self.topic]
        process = self.enterContext(spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=self.folder))
        self.addCleanup(process.kill)
        self.assertEqual(json.loads(Driver(process).run("print")), {"a": 1})


class KafkaGoTest(ClientScenes, EngineScene):
    @classmethod
    def install(cls):
        subprocess.run(["go", "build", "-buildvcs=false", "-o", cls.folder / "driver"], cwd=HERE / "drivers", check=True)
        return [cls.folder / "driver"]


class KafkaJsTest(ClientScenes, EngineScene):
    @classmethod
    def install(cls):
        subprocess.run(["npm", "install", "--no-audit", "--ignore-scripts", "--prefix", cls.folder, "kafkajs@2.2.4"], check=True)
        return ["node", shutil.copy(HERE / "drivers/driver.mjs", cls.folder)]

    def test_transactions_go_on_after_aborts_and_on_new_connections(self):
        self.create_topic(config={"transactions": "true"})
        driver = self.start_driver()
        for gateway in self.gateways:
            for command in ("commit", "abort", "abort", "commit"):
                driver.produce(command, command)
            gateway.stop()
            self.cluster.heal()
        self.assertEqual(self.client.values(self.topic), [b"commit"] * 4)


if __name__ == "__main__":
    main("go", "node", "npm")
