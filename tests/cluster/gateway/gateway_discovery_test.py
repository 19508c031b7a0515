"""Several gateways are one Kafka cluster: broker ids, the cluster id, and gateways that start, stop and die."""
import base64
import socket
import subprocess
import unittest
import urllib.error
import uuid

from flotilla.v1 import cluster_pb2
from gateway_scene import GatewayCluster, GatewayScene, consume, produce
from kafka_wire import Api, KafkaConnection, array, string
from nodes import PATIENCE_S, gateway_program, wait_until
from ports import free_ports
from scene import long_scene, main


def describe_cluster(gateway):
    """({broker id: address}, cluster id) from Metadata v2."""
    with KafkaConnection(gateway.address) as connection:
        response = connection.call(Api.Metadata, 2, array([]))
    brokers = response.array(lambda: (response.int32(), response.string(), response.int32(), response.string()))
    return {broker_id: f"{host}:{port}" for broker_id, host, port, _rack in brokers}, response.string()


def wait_until_it_lists(gateway, listed):
    expected = {one.broker_id: one.address for one in listed}
    wait_until(f"gateway {gateway.number} lists {expected}", lambda: describe_cluster(gateway)[0] == expected)


def coordinator_ids(gateway):
    """The brokers that FindCoordinator v0 names for 32 groups."""
    with KafkaConnection(gateway.address) as connection:
        responses = [connection.call(Api.FindCoordinator, 0, string(f"group{number}")) for number in range(32)]
    return {broker_id for error, broker_id in ((response.int16(), response.int32()) for response in responses) if error == 0}


def wait_until_it_monitors(gateway, address):
    wait_until(f"gateway {gateway.number} monitors {address}", lambda: f"accepts connections: address={address}\n" in gateway.log())


class DiscoveryTest(GatewayScene):
    GATEWAYS = 2

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)

    def register(self, broker_id, address):
        """Without a session, so the registration never expires."""
        key = f"/flotilla.gateways/live/{broker_id}"
        self.flotilla("kv", "put", key, address)
        self.addCleanup(self.flotilla, "kv", "delete", key)

    def test_a_killed_gateway_is_omitted_while_it_is_still_registered(self):
        victim = self.extra_gateway({"kafka": {"broker_id": 80}})
        self.register(80, victim.address)
        wait_until_it_monitors(self.gateway, victim.address)
        self.assertEqual(coordinator_ids(self.gateway), {1, 2, 80})
        victim.kill()
        wait_until_it_lists(self.gateway, self.gateways[:2])
        self.assertEqual(coordinator_ids(self.gateway), {1, 2})
        self.assertIn(victim.address, self.flotilla("kv", "list", "/flotilla.gateways/live/"))
        victim.start()
        wait_until_it_lists(self.gateway, self.gateways)

    def test_a_gateway_that_was_never_reachable_is_listed(self):
        refusing, accepting = self.enterContext(socket.socket()), self.enterContext(socket.create_server(("127.0.0.1", 0)))
        refusing.bind(("127.0.0.1", 0))
        unreachable, reachable = ("%s:%d" % port.getsockname() for port in (refusing, accepting))
        self.register(81, unreachable)
        self.register(82, reachable)
        wait_until_it_monitors(self.gateway, reachable)  # the other monitor started earlier
        self.assertEqual(describe_cluster(self.gateway)[0].get(81), unreachable)

    def test_all_gateways_report_the_same_brokers_and_cluster_id(self):
        first, second = self.gateways
        info = self.client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=PATIENCE_S)
        cluster_id = base64.urlsafe_b64encode(uuid.UUID(info.cluster_id).bytes).decode().rstrip("=")
        for gateway in self.gateways:
            self.assertEqual(describe_cluster(gateway), ({1: first.address, 2: second.address}, cluster_id))

    def test_ids_survive_a_restart_of_everything_in_another_order(self):
        first, second = self.gateways
        before = describe_cluster(first)
        self.assertEqual(first.stop(), 0)
        second.kill()
        self.nodes[0].kill()
        self.nodes[0].start()
        second.start()
        first.start()
        self.cluster.wait_until_gateways_agree()
        self.assertEqual([describe_cluster(first), describe_cluster(second)], [before, before])

    def test_a_stopped_gateway_deregisters_and_its_id_stays_reserved(self):
        first, second = self.gateways
        self.assertEqual(first.stop(), 0)
        self.assertNotIn(first.address, self.flotilla("kv", "list", "/flotilla.gateways/live/"))
        self.assertIn(first.address, self.flotilla("kv", "list", "/flotilla.gateways/ids/"))
        newcomer = self.extra_gateway()
        self.assertGreater(newcomer.broker_id, 2)
        wait_until_it_lists(second, [second, newcomer])

    @long_scene
    def test_a_configured_broker_id_follows_the_gateway_to_another_address(self):
        old = self.extra_gateway({"kafka": {"broker_id": 70}})
        wait_until_it_lists(self.gateway, self.gateways)
        old.kill()
        new = self.extra_gateway({"kafka": {"broker_id": 70}})
        self.assertEqual(new.broker_id, 70)
        wait_until_it_lists(self.gateway, [*self.gateways[:2], new])

    @long_scene
    def test_a_gateway_whose_broker_id_is_taken_over_serves_requests_and_gets_it_back(self):
        self.create_topic()
        old = self.extra_gateway({"kafka": {"broker_id": 71}})
        new = self.extra_gateway({"kafka": {"broker_id": 71}})
        wait_until_it_lists(self.gateway, [*self.gateways[:2], new])
        wait_until("the earlier gateway logs the conflict", lambda: "another gateway has this broker id" in old.log())
        produce(self.producer({"bootstrap.servers": old.address}), self.topic, b"served")
        self.assertEqual(new.stop(), 0)
        wait_until_it_lists(self.gateway, [*self.gateways[:2], old])
        new.configure({"kafka": {"broker_id": None}})
        new.start()
        self.assertNotEqual(new.broker_id, 71)
        wait_until_it_lists(self.gateway, self.gateways)

    @long_scene
    def test_a_gateway_whose_broker_id_is_taken_over_gets_another_when_it_restarts(self):
        old = self.extra_gateway()
        new = self.extra_gateway({"kafka": {"broker_id": old.broker_id}})
        wait_until("the earlier gateway logs what to do", lambda: "restart this one without kafka.broker_id" in old.log())
        self.assertEqual(old.stop(), 0)
        old.start()
        self.assertNotEqual(old.broker_id, new.broker_id)
        wait_until_it_lists(self.gateway, self.gateways)

    @long_scene
    def test_a_dead_gateway_leaves_the_metadata_and_its_partitions_move(self):
        first, second = self.gateways
        self.create_topic(partitions=16)
        producer = self.producer({"enable.idempotence": True})
        leaders = {partition.leader for partition in producer.list_topics(self.topic, PATIENCE_S).topics[self.topic].partitions.values()}
        self.assertEqual(leaders, {1, 2})
        for partition in range(16):
            produce(producer, self.topic, b"before", partition=partition)
        first.kill()
        for partition in range(16):
            produce(producer, self.topic, b"after", partition=partition)
        wait_until_it_lists(second, [second])
        consumer = self.consumer()
        consumer.subscribe([self.topic])
        records = sorted((message.partition(), message.offset(), message.value()) for message in consume(consumer, 32))
        self.assertEqual(records, [(partition, *record) for partition in range(16) for record in enumerate([b"before", b"after"])])


class StartupTest(unittest.TestCase):
    def test_a_gateway_that_starts_before_the_cluster_waits_for_it(self):
        self.cluster = GatewayCluster(1)
        self.addCleanup(self.cluster.close)
        gateway = self.cluster.add_gateway()
        gateway.start(wait=False)
        wait_until("the gateway logs that it waits", lambda: "waiting for the cluster" in gateway.log())
        self.cluster.start()
        wait_until("the gateway logs the missing step", lambda: "flotilla cluster init" in gateway.log())
        host, _, port = gateway.metrics_address.rpartition(":")
        with socket.create_connection((host, int(port)), PATIENCE_S) as probe, probe.makefile("rb") as response:
            probe.sendall(b"GET /healthz HTTP/1.1\r\n\r\n")
            self.assertRegex(response.read(), rb"(?s)^HTTP/1.1 200 .*Connection: close")
        with self.assertRaises(urllib.error.HTTPError) as not_ready:
            gateway.get("/readyz")
        self.assertEqual(not_ready.exception.code, 503)
        self.cluster.init()
        gateway.wait_until_ready()
        wait_until_it_lists(gateway, [gateway])

    def test_plain_text_beyond_loopback_needs_insecure(self):
        node, port = free_ports(2)
        command = [gateway_program(), "--check-config", "--brokers", f"127.0.0.1:{node}", "--kafka", f"0.0.0.0:{port}"]

        def check(*arguments):
            return subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=PATIENCE_S)

        refused = check("--advertise", f"127.0.0.1:{port}")
        self.assertEqual(refused.returncode, 78)
        self.assertIn("beyond loopback and TLS is off", refused.stderr)
        self.assertIn("wildcard", check("--insecure").stderr)
        self.assertEqual(check("--advertise", f"127.0.0.1:{port}", "--insecure").returncode, 0)


if __name__ == "__main__":
    main()
