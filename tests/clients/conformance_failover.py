"""Discovery of nodes, the failure detector, the delivery timeout, and nodes behind a proxy or a slow link."""

import time
import unittest

from conformance import COMMANDS, Dialog, OnNodes, in_each_language, shared_cluster
from drivers import Driver
from mock_broker import ClusterBroker
from nodes import Cluster, wait_until
from pipeline import Pipeline, cluster_with_cuts
from proxy import Proxy


class DiscoveryTest(unittest.TestCase):
    @in_each_language(but=["cpp"])  # its producer does not open without metadata; see tests/unit/client/client_test.cc
    def test_a_client_that_knows_no_node_asks_again_after_each_response(self):
        other = self.enterContext(ClusterBroker())
        bootstrap = self.enterContext(ClusterBroker([other.address], failures=45))  # too many to ask once a second
        producer = self.enterContext(Driver(COMMANDS[self.language], "write", bootstrap.address, "t", "none"))

        def write_to(broker):
            count = len(broker.written)
            producer.say("- value")
            wait_until("the record is written", lambda: len(broker.written) > count)

        write_to(bootstrap)
        wait_until("the nodes are advertised", lambda: write_to(bootstrap) or bootstrap.advertised.is_set())
        bootstrap.stop(grace_s=1)
        write_to(other)


class FailoverTest(OnNodes):
    @in_each_language()
    def test_clients_that_know_one_address_outlive_its_node(self):
        self.addCleanup(self.cluster.heal)
        self.fill()
        bootstrap = self.nodes[2]
        producer, consumer = (self.start(command, addresses=bootstrap.address) for command in ("produce", "consume"))
        reader = Dialog(self.start("reader", "earliest", addresses=bootstrap.address))
        producer.say("a")
        producer.expect("half")
        read = reader.poll(1)
        wait_until("the first half is consumed", lambda: len(set(consumer.lines)) == 1000)
        bootstrap.kill()
        producer.say("go on")
        producer.expect("done")
        wait_until("the second half is consumed", lambda: len(set(consumer.lines)) == 2000)
        stored = [f"0 {offset} {value.decode()}" for offset, value in enumerate(self.client.values(self.topic))]
        self.assertEqual(len(stored), 2000)
        self.assertEqual(read + reader.poll(2000 - len(read)), stored)

    @in_each_language()
    def test_the_delivery_timeout_bounds_close(self):
        self.addCleanup(self.cluster.heal)
        self.fill(partitions=3)
        producer = self.start("flood", 10_000, 3000)
        producer.expect("ready")
        for node in self.nodes[1:]:
            node.kill()
        begin = time.monotonic()
        producer.say("go on")
        self.assertRegex(producer.hear(), "^[A-Z_]+$")
        self.assertLess(time.monotonic() - begin, 3 + 5, "the timeout, and time to send on a busy machine")


class FailureDetectorTest(OnNodes):
    """The clients know one address. tests/bench/clients_bench.py measures how long their records wait."""

    WAIT_S_MAX = 9  # without a failure detector, a reader waits for a timeout of at least 10 seconds

    @classmethod
    def setUpClass(cls):
        cls.cluster, cls.cuts = cls.enterClassContext(cluster_with_cuts())

    def heal(self):
        self.cuts.isolated = None
        self.cluster.heal()

    def pipeline(self, address):
        self.fill(partitions=3)
        return self.enterContext(Pipeline(COMMANDS[self.language], address, self.topic))

    def assert_records_flow_after(self, fault):
        self.addCleanup(self.heal)
        pipeline = self.pipeline(self.nodes[2].address)
        pipeline.wait_for_records()  # the records sent so far have waited for the drivers to start
        first = pipeline.wait_for_records().stop
        fault(self.nodes[2])
        self.assertLess(max(pipeline.longest_waits_s(first)), self.WAIT_S_MAX)
        self.assertEqual(pipeline.duplicates(), 0)

    @in_each_language()
    def test_clients_leave_a_frozen_node(self):
        self.assert_records_flow_after(lambda node: node.pause())

    @in_each_language()
    def test_clients_leave_a_node_that_is_cut_off_from_the_others(self):
        self.assert_records_flow_after(lambda node: setattr(self.cuts, "isolated", node))

    @in_each_language(but=["cpp"])
    def test_a_reader_stays_at_an_isolated_node_that_has_the_only_replica(self):
        self.addCleanup(self.heal)
        self.create_topic(replication_factor=1)
        node = self.cluster.leader_of(self.topic)
        proxy = self.enterContext(Proxy(node.address))
        reader = Dialog(self.start("reader", "earliest", addresses=proxy.address))
        self.write("before")
        reader.poll(1)
        self.cuts.isolated = node
        wait_until("the node is isolated", lambda: node.wait_until_it_answers().isolated)
        for _ in range(3):  # several probes
            reader.ask("poll")
        self.assert_written(node.client.write(self.topic, b"after"))
        self.assertEqual(reader.poll(1), ["0 1 after"])
        self.assertNotIn(1, proxy.ended)  # a late probe may open a second connection

    @in_each_language()
    def test_a_node_that_answers_each_probe_late_causes_no_reconnects(self):
        proxy = self.enterContext(Proxy(self.nodes[2].address, delay_s=0.2))
        pipeline = self.pipeline(proxy.address)
        pipeline.wait_for_records(100)
        self.assertLessEqual(proxy.accepted, 3 * 4, "a few for each of three clients")
        self.assertEqual(pipeline.duplicates(), 0)


class ProxyTest(OnNodes):
    """The node is reached through a proxy, and advertises an address at which another cluster answers."""

    NODES = 1

    @classmethod
    def setUpClass(cls):
        cls.foreign = shared_cluster(1).nodes[0]
        cls.cluster = cls.enterClassContext(Cluster(1, settings={"listen": {"advertise_client": cls.foreign.address}}))

    @in_each_language()
    def test_no_record_goes_to_another_cluster_at_the_advertised_address(self):
        self.fill()
        self.foreign.client.create_topic(self.topic, 1, 1)
        proxy = self.enterContext(Proxy(self.cluster.addresses()))
        producer = self.start("produce", addresses=proxy.address)
        producer.say("a")
        producer.expect("half")
        proxy.cut()
        producer.say("go on")
        wait_until("the producer has tried the proxy several times", lambda: proxy.refused >= 4)
        proxy.restore()
        producer.expect("done")
        self.assertEqual((len(self.client.values(self.topic)), self.foreign.client.values(self.topic)), (2000, []))

    @in_each_language()
    def test_a_backlog_is_consumed_over_500_kbit_per_second(self):
        values = [f"{i:04}" * 1000 for i in range(400)]  # 26 seconds of the link
        self.fill()
        for first in range(0, len(values), 20):
            self.write(*values[first:first + 20])
        self.write("last")
        proxy = self.enterContext(Proxy(self.cluster.addresses(), bytes_per_s=62_500))
        consumer = self.start("retry", "none", "last", addresses=proxy.address)
        while consumer.hear(timeout_s=90) != "last":
            self.assertLess(len(consumer.lines), 3 * len(values), "records come again and again")
        self.assertTrue(set(consumer.lines) == {*values, "last"})
        self.assertNotIn("TLS", consumer.errors())
