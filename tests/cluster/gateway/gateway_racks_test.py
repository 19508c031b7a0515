"""Gateways in racks, and gateways for different networks of clients."""
import json
import unittest

import confluent_kafka

from gateway_scene import GatewayCluster
from kafka_wire import Api, KafkaConnection, array, int8, int32, int64, string
from nodes import PATIENCE_S, wait_until
from scene import main
from secured import run_cli, said

RACKS = "abc"
OFFSET_OUT_OF_RANGE = 1


def rack_bytes(services, family, traffic):
    """(local, remote) over all the services."""
    return tuple(sum(service.metric(f'{family}{{traffic="{traffic}",rack="{rack}"}}') for service in services)
                 for rack in ("local", "remote"))


class RacksTest(unittest.TestCase):
    def setUp(self):
        self.cluster = GatewayCluster(3)
        for node, rack in zip(self.cluster.nodes, RACKS):
            node.configure({"node": {"rack": rack}})
        self.enterContext(self.cluster)
        self.gateways = [self.cluster.add_gateway({"kafka": {"rack": rack}}) for rack in RACKS]
        for gateway in self.gateways:
            gateway.start()
        self.cluster.wait_until_gateways_agree()

    def flotilla(self, *arguments, typed=None):
        return said(run_cli("-b", self.cluster.addresses(), *arguments, typed=typed))

    def test_a_partition_is_led_by_the_gateway_in_the_rack_of_its_preferred_leader(self):
        self.flotilla("topic", "create", "orders", "-p", 30)
        listed = json.loads(self.flotilla("-o", "json", "partition", "list", "orders"))["partitions"]
        preferred = [details["partition"]["replicas"][0]["node_id"] for details in listed]
        producer = confluent_kafka.Producer({"bootstrap.servers": self.gateways[0].address})

        def leaders():
            partitions = producer.list_topics("orders", timeout=PATIENCE_S).topics["orders"].partitions
            return [partitions[number].leader for number in range(30)]

        self.assertEqual(leaders(), [self.gateways[node_id - 1].broker_id for node_id in preferred])

        def all_stays_in_its_rack():
            before = rack_bytes(self.gateways, "flotilla_gateway_rack_bytes_total", "produce")
            for number in range(30):
                producer.produce("orders", bytes(10_000), partition=number)
            self.assertEqual(producer.flush(PATIENCE_S), 0)
            local, remote = rack_bytes(self.gateways, "flotilla_gateway_rack_bytes_total", "produce")
            return local - before[0] >= 300_000 and remote == before[1]

        # A gateway learns the leaders from its first responses, and the preferred ones may not lead at first.
        wait_until("no record crosses racks behind the gateways", all_stays_in_its_rack, timeout_s=90)

        self.gateways[0].stop()
        wait_until("the others lead its partitions", lambda: set(leaders()) == {gateway.broker_id for gateway in self.gateways[1:]})

    def fetch_with_rack(self, gateway, rack, offset=0, error=0):
        """Fetch v11 of orders/0, which may wait for a minute. Returns the preferred read replica and the records."""
        partition = int32(0) + int32(-1) + int64(offset) + int64(-1) + int32(1 << 20)
        limits = int32(-1) + int32(60_000) + int32(1) + int32(1 << 20) + int8(0) + int32(0) + int32(-1)
        with KafkaConnection(gateway.address) as connection:
            response = connection.call(Api.Fetch, 11, limits + array([string("orders") + array([partition])]) + array([]) + string(rack))
        response.take(14), response.string(), response.take(8)
        self.assertEqual(response.int16(), error)
        response.take(24), response.array(lambda: response.take(16))
        return response.int32(), response.byte_string()

    def test_a_consumer_is_redirected_at_once_to_the_listed_gateway_of_its_rack(self):
        self.flotilla("topic", "create", "orders", "-p", 1, "--set", "leader_racks=a")
        a, b, c = self.gateways
        listed = confluent_kafka.Producer({"bootstrap.servers": b.address}).list_topics("orders", timeout=PATIENCE_S)
        partition = listed.topics["orders"].partitions[0]
        ids = sorted(gateway.broker_id for gateway in self.gateways)
        self.assertEqual((partition.leader, partition.replicas[0], sorted(partition.replicas)), (a.broker_id, a.broker_id, ids))
        self.assertEqual(self.fetch_with_rack(a, "c"), (c.broker_id, b""))

        self.cluster.nodes[0].client.write("orders", bytes(100_000))
        for gateway, rack in ((c, "c"), (a, "no rack \u00e9"), (a, "")):
            replica, records = self.fetch_with_rack(gateway, rack)
            self.assertEqual((replica, len(records) // 1000), (-1, 100))
        for services, family in ((self.gateways, "flotilla_gateway_rack_bytes_total"), (self.cluster.nodes, "flotilla_rack_bytes_total")):
            wait_until("all was local", lambda: [count // 10_000 for count in rack_bytes(services, family, "fetch")] == [30, 0])

    def test_an_offset_out_of_range_is_not_redirected(self):
        self.flotilla("topic", "create", "orders", "-p", 1, "--set", "leader_racks=a")
        self.cluster.nodes[0].client.write("orders", *[b"record"] * 100)
        self.flotilla("topic", "trim", "orders", "-p", 0, "--before", 50, "--yes")
        a, b, _ = self.gateways
        for offset in (49, 101):
            self.assertEqual(self.fetch_with_rack(a, "b", offset, OFFSET_OUT_OF_RANGE)[0], -1)
        for offset in (50, 100):
            self.assertEqual(self.fetch_with_rack(a, "b", offset)[0], b.broker_id)

        consumer = confluent_kafka.Consumer(
            {"bootstrap.servers": a.address, "group.id": "late", "client.rack": "b", "auto.offset.reset": "earliest"})
        self.addCleanup(consumer.close)
        consumer.assign([confluent_kafka.TopicPartition("orders", 0, 5)])
        self.assertEqual(wait_until("the consumer resets its offset", lambda: consumer.poll(0.1)).offset(), 50)

    def test_bytes_through_a_gateway_outside_the_clients_rack_are_not_local(self):
        self.flotilla("topic", "create", "orders", "-p", 1, "-r", 1, "--set", "leader_racks=b")
        node = self.cluster.nodes[1]
        node.client.write("orders", bytes(100_000))
        self.gateways[1].stop()
        without_rack = self.cluster.add_gateway()
        without_rack.start()
        self.cluster.wait_until_gateways_agree()

        def fetched(client_rack, rack):
            series = f'client_rack="{client_rack}",traffic="fetch",rack="{rack}"'
            return sum(float(line.split()[-1]) for line in node.get("/metrics").splitlines() if series in line) // 100_000

        for gateway, counted in ((self.gateways[2], ("b", "remote")), (without_rack, ("", "unknown"))):
            wait_until(f"it is counted as {counted}", lambda: self.fetch_with_rack(gateway, "b") and fetched(*counted))
        self.assertEqual(fetched("b", "local"), 0)

    def test_gateways_that_have_never_seen_a_topic_read_it_in_their_racks(self):
        self.flotilla("topic", "create", "orders", "-p", 1, "--set", "leader_racks=c")
        self.cluster.nodes[2].client.write("orders", bytes(100_000))
        self.assertEqual(len(self.fetch_with_rack(self.gateways[2], "")[1]) // 1000, 100)
        self.assertEqual(rack_bytes(self.gateways, "flotilla_gateway_rack_bytes_total", "fetch")[1], 0)

    def test_a_consumer_is_redirected_only_while_its_gateway_lives(self):
        self.flotilla("topic", "create", "orders", "-p", 1, "--set", "leader_racks=a")
        self.cluster.nodes[0].client.write("orders", b"record")
        a, b, _ = self.gateways
        b.kill()
        wait_until("the leader serves it", lambda: self.fetch_with_rack(a, "b")[1].count(b"record"))
        b.start()
        wait_until("it is sent to its rack again", lambda: self.fetch_with_rack(a, "b") == (b.broker_id, b""))

    def test_with_own_rack_only_a_client_is_sent_only_to_the_gateways_of_its_rack(self):
        self.flotilla("topic", "create", "orders", "-p", 3)
        for gateway in self.gateways:
            gateway.stop()
            gateway.configure({"kafka": {"own_rack_only": True}})
            gateway.start()
        self.cluster.wait_until_gateways_agree()
        for gateway in self.gateways:
            listed = confluent_kafka.Producer({"bootstrap.servers": gateway.address}).list_topics("orders", timeout=PATIENCE_S)
            named = {partition.leader for partition in listed.topics["orders"].partitions.values()}
            with KafkaConnection(gateway.address) as connection:
                for response in (connection.call(Api.FindCoordinator, 0, string(f"group{number}")) for number in range(20)):
                    self.assertEqual(response.int16(), 0)
                    named.add(response.int32())
            self.assertEqual((set(listed.brokers), named), ({gateway.broker_id}, {gateway.broker_id}))

    def test_a_rack_without_a_node_is_reported(self):
        stray = self.cluster.add_gateway({"kafka": {"rack": "A"}})
        stray.start()
        self.flotilla("topic", "create", "orders")
        for gateway in (self.gateways[0], stray):
            confluent_kafka.Producer({"bootstrap.servers": gateway.address}).list_topics("orders", timeout=PATIENCE_S)
        wait_until("the gateway warns", lambda: 'check kafka.rack, also its case: rack="A"' in stray.log_since_start())
        self.assertNotIn("check kafka.rack", self.gateways[0].log_since_start())

    def test_nodes_count_what_crosses_racks(self):
        self.cluster.nodes[0].client.create_topic("orders", 1, 3)
        leader = self.cluster.leader_of("orders")
        follower = self.cluster.others(leader)[0]
        leader.client.write("orders", bytes(1_000))
        follower.client.write("orders", bytes(100_000))
        follower.client.fetch("orders", 0, 0)

        def kilobytes(node, traffic):
            return tuple(int(count // 1000) for count in rack_bytes([node], "flotilla_rack_bytes_total", traffic))

        wait_until("produce is counted", lambda: (kilobytes(leader, "produce"), kilobytes(follower, "produce")) == ((1, 0), (0, 100)))
        wait_until("fetch is counted", lambda: kilobytes(follower, "fetch") == (0, 101))
        wait_until("replication is counted", lambda: kilobytes(leader, "replication")[1] >= 202)
        self.assertEqual(kilobytes(leader, "replication")[0], 0)

    def test_clients_see_only_the_gateways_with_one_listener_name(self):
        external = self.cluster.add_gateway({"kafka": {"listener_name": "External"}})
        external.start()
        self.assertIn(external.address, self.flotilla("kv", "get", f"/flotilla.gateways/live-external/{external.broker_id}"))
        for bootstrap, expected in ((external, [external]), (self.gateways[0], self.gateways)):
            brokers = confluent_kafka.Producer({"bootstrap.servers": bootstrap.address}).list_topics(timeout=PATIENCE_S).brokers
            self.assertEqual(set(brokers), {gateway.broker_id for gateway in expected})


if __name__ == "__main__":
    main()
