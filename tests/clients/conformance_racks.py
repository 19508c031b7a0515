"""The option `rack`: its header, and reads from a node in the client's rack."""

import unittest

from conformance import COMMANDS, Dialog, in_each_language
from conformance_transactions import WithTransactions
from drivers import Driver
from mock_broker import MockBroker
from nodes import Cluster, wait_until

PARTITIONS = 3
VALUE = "x" * 1000


def fetched_bytes(node, rack):
    """Of the clients in rack b. The node's total also has the batches that it reads to compute a group's lag."""
    return node.metric(f'flotilla_user_rack_bytes_total{{user="(nobody)",client_rack="b",traffic="fetch",rack="{rack}"}}') or 0


class RacksTest(WithTransactions):
    """Three nodes in the racks a, b and c. The clients know only the address of the node in rack a."""

    @classmethod
    def setUpClass(cls):
        cluster = Cluster(3)
        for node, rack in zip(cluster.nodes, "abc"):
            node.configure({"node": {"rack": rack}})
        cls.cluster = cls.enterClassContext(cluster)

    def start_in(self, rack, command, *arguments):
        driver = Driver(COMMANDS[self.language], command, self.nodes[0].address, self.topic, *arguments, DRIVER_RACK=rack)
        return self.enterContext(driver)

    def records_sent(self):
        return {rack: node.metric("flotilla_fetched_records_total") or 0 for rack, node in zip("abc", self.nodes) if node.running}

    def racks_that_sent(self, count, before):
        """Since records_sent() returned `before`. Metrics lag, so this waits until they include `count` records."""
        wait_until(f"{count} records are counted", lambda: sum(self.records_sent().values()) >= sum(before.values()) + count)
        return {rack for rack, sent in self.records_sent().items() if sent > before[rack]}

    def append(self, count):
        """To each partition. Returns the new offsets."""
        for partition in range(PARTITIONS):
            self.cluster.leader_of(self.topic, partition)
            result = self.client.write(self.topic, *[VALUE.encode()] * count, partition=partition)
            first = self.assert_written(result).base_offset
        return range(first, first + count)

    def racks_that_serve(self, clients, offsets, before):
        """Each client gets exactly these offsets of each partition, in order."""
        expected = [f"{partition} {offset}" for partition in range(PARTITIONS) for offset in offsets]
        for client in clients:
            records = [line.removesuffix(f" {VALUE}") for line in client.poll(len(expected))]
            self.assertEqual(sorted(records, key=lambda record: record.split()[0]), expected)
        return self.racks_that_sent(len(clients) * len(expected), before)

    def racks_that_serve_new_records(self, clients):
        before = self.records_sent()
        return self.racks_that_serve(clients, self.append(5), before)

    @in_each_language()
    def test_reads_stay_in_the_rack_leave_it_with_its_node_and_return(self):
        self.addCleanup(self.cluster.heal)
        local = self.nodes[1]
        self.fill(partitions=PARTITIONS)
        backlog = self.append(100)
        self.cluster.wait_until_healthy()
        before, local_before, remote_before = self.records_sent(), fetched_bytes(local, "local"), fetched_bytes(local, "remote")
        clients = [Dialog(self.start_in("b", *command)) for command in (("reader", "earliest"), ("member", "auto"))]
        self.assertEqual(self.racks_that_serve(clients, backlog, before), {"b"})
        self.assertEqual([member.rack for member in self.group().members], ["b"])
        size = len(clients) * PARTITIONS * len(backlog) * len(VALUE)
        wait_until("the backlog is counted as local", lambda: fetched_bytes(local, "local") - local_before >= size)
        self.assertLess(fetched_bytes(local, "remote") - remote_before, 0.01 * size)

        local.kill()
        self.racks_that_serve_new_records(clients)

        self.cluster.heal()
        wait_until("reads have returned to rack b", lambda: self.racks_that_serve_new_records(clients) == {"b"}, timeout_s=25)

    @in_each_language()
    def test_exactly_once_processing_works_with_a_rack(self):
        self.fill("order")
        self.create(f"{self.topic}.out")
        self.start_in("b", "process").expect("order")
        self.await_committed(1)

    @in_each_language()
    def test_a_rack_without_a_node_causes_one_warning(self):
        self.fill("one")
        before = self.records_sent()
        reader = self.start_in("B", "read", "earliest")
        self.assertEqual(reader.finish(), ["0 0 one"])
        self.racks_that_sent(1, before)
        if self.language != "cpp":
            self.assertEqual(reader.errors().count("no node is in rack B"), 1, reader.errors())


class RackOptionTest(unittest.TestCase):
    def send(self, broker, **environment):
        return self.enterContext(Driver(COMMANDS[self.language], "send", broker.address, "t", 1, **environment))

    @in_each_language(but=["cpp"])  # it reads no variables
    def test_the_rack_goes_with_the_calls_of_a_producer(self):
        variable = {"FLOTILLA_RACK": " eu-1a\r\n"}
        for environment, rack in (({}, None), (variable, "eu-1a"), ({**variable, "DRIVER_RACK": "b"}, "b")):
            with MockBroker() as broker:
                self.assertEqual(self.send(broker, **environment).finish(), ["written"])
            self.assertEqual(broker.racks, {rack})

    @in_each_language(but=["cpp"])
    def test_an_invalid_rack_is_refused(self):
        broker = self.enterContext(MockBroker())
        for rack in ("a b", "zürich", "a\n", "a" * 250):
            driver = self.send(broker, DRIVER_RACK=rack)
            self.assertEqual(driver.end(), 1)
            self.assertIn("is not a valid rack", driver.errors())
        self.assertEqual(broker.calls, [])
