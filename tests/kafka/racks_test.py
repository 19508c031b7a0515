"""Consumers read in their own rack, by the counters of the links. A rack is a network namespace with a node, a gateway and the client."""
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
import uuid

from engine_scene import ENGINE_TIMEOUT_S, HERE, JVM_OPTIONS, SKIPPED, download_jars, main, require_tools

from client_matrix_test import python_with
from gateway_scene import GatewayCluster
from nodes import Cluster, cli

sys.path.append(str(HERE.parent / "torture"))
import machines  # noqa: E402

DRIVERS = HERE / "drivers/racks"
RACKS = "abc"
INSECURE = {"tls": {"insecure": True}}
PARTITIONS, BATCHES, BATCH_RECORDS, RECORD_BYTES = 6, 20, 50, 10_000
RECORDS = PARTITIONS * BATCHES * BATCH_RECORDS


def install(folder):
    """Returns the command of each Kafka client. The namespaces have no route to a registry."""
    download_jars("broker", folder / "libs")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "consumer"], cwd=DRIVERS, check=True)
    return {"java": ["java", *JVM_OPTIONS.split(), "-Dlog4j2.level=OFF", "-cp", f"{folder}/libs/*", DRIVERS / "Consumer.java"],
            "librdkafka": [*python_with(folder / "python", "confluent-kafka==2.16.2"), DRIVERS / "consumer.py"],
            "Debian's librdkafka": [sys.executable, DRIVERS / "consumer.py"],
            "franz-go": [folder / "consumer", "franz-go"], "sarama": [folder / "consumer", "sarama"]}


class RacksTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.clients = json.loads(os.environ["FLOTILLA_CLIENTS"])
        racks = machines.Machines(pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory())), len(RACKS))
        cls.addClassCleanup(racks.close)
        cls.places = racks.places
        cls.cluster = GatewayCluster(3, gateway_settings=[INSECURE], settings=INSECURE, places=cls.places)
        for node, rack in zip(cls.cluster.nodes, RACKS):
            node.configure({"node": {"rack": rack}})
        cls.enterClassContext(cls.cluster)
        for place, rack in zip(cls.places, RACKS):
            cls.cluster.add_gateway({"kafka": {"rack": rack}}, place=place)
        client = cls.cluster.nodes[0].client
        client.create_topic("orders", PARTITIONS)
        for partition, _ in itertools.product(range(PARTITIONS), range(BATCHES)):
            assert not client.write("orders", *[os.urandom(RECORD_BYTES)] * BATCH_RECORDS, partition=partition).HasField("error")

    def start_gateways(self, **settings):
        for gateway in self.cluster.gateways:
            gateway.configure({"kafka": settings})
            gateway.start()
            self.addCleanup(gateway.stop)
        self.cluster.wait_until_gateways_agree()

    def crossing_share(self, *command):
        """Runs a command in rack b that reads the topic. Returns the bytes that entered that rack, as a share of the topic."""
        def entered():
            link = subprocess.check_output(["ip", "-json", "-stats", "link", "show", self.places[1].link])
            return json.loads(link)[0]["stats64"]["tx"]["bytes"]

        before = entered()
        subprocess.run([*self.places[1].wrapper(), *map(str, command)], stdout=subprocess.DEVNULL, check=True, timeout=ENGINE_TIMEOUT_S)
        share = (entered() - before) / (RECORDS * RECORD_BYTES)
        print(f"{share:.2%} ", end="", file=sys.stderr, flush=True)
        return share

    def check_kafka_clients(self, bootstrap, rack):
        for name, command in self.clients.items():
            with self.subTest(client=name):
                group = uuid.uuid4().hex
                self.assertLess(self.crossing_share(*command, bootstrap.address, "orders", group, rack, RECORDS), 0.01)

    def test_kafka_consumers_with_client_rack(self):
        self.start_gateways(own_rack_only=False)
        self.check_kafka_clients(self.cluster.gateways[0], "b")
        without_rack = [*self.clients["librdkafka"], self.cluster.gateways[1].address, "orders", "control", "", RECORDS]
        self.assertGreater(self.crossing_share(*without_rack), 0.5)

    def test_kafka_consumers_that_bootstrap_in_their_rack(self):
        self.start_gateways(own_rack_only=True)
        self.check_kafka_clients(self.cluster.gateways[1], "")

    def test_the_cli_and_a_mirror(self):
        source = self.cluster.nodes[0].client.address
        for command in (["consume", "orders"], ["consume", "orders", "--group", "cli"]):
            self.assertLess(self.crossing_share(cli(), "-b", source, "--rack", "b", *command, "--from", "start", "--until-end"), 0.01)
        with Cluster(1, settings=INSECURE, places=[InRack(self.places[1])]) as sink:
            mirror = ["mirror", "run", "--from", source, "--to", sink.addresses(), "--topics", "orders", "--until-end"]
            self.assertLess(self.crossing_share(cli(), "--rack", "b", *mirror), 0.01)
            self.assertEqual(sum(sink.nodes[0].client.place("orders", partition=number) for number in range(PARTITIONS)), RECORDS)


class InRack(machines.Place):
    """The network of a machine, without its disk."""

    def __init__(self, machine):
        self.host, self.wrapper = machine.host, machine.wrapper


if __name__ == "__main__":
    if reason := machines.why_impossible():
        print(f"skipped racks_test.py: {reason}")
        sys.exit(SKIPPED)
    if "FLOTILLA_CLIENTS" in os.environ:
        machines.reenter_in_own_namespaces()
        main("go")
    require_tools("go")
    with tempfile.TemporaryDirectory(prefix="flotilla_engine_") as installed:
        clients = json.dumps(install(pathlib.Path(installed)), default=str)
        sys.exit(subprocess.run([sys.executable, *sys.argv], env={**os.environ, "FLOTILLA_CLIENTS": clients}).returncode)
