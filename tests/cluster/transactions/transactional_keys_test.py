"""Lookup and Scan in a compacted topic with transactions, through the leader and through other nodes."""
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import grpc

from calls import TIMEOUT_S
from flotilla.v1 import consume_pb2
from nodes import wait_until
from open_transactions import TransactionalProducer
from scene import ClusterTest, long_scene, main


class TransactionalKeysTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.create_topic(config={"cleanup": "compact", "transactions": "true"})
        self.producer = TransactionalProducer(self.client, self.topic)
        self.begin_with(b"committed")
        self.producer.end(commit=True)

    def begin_with(self, value):
        self.producer.begin()
        self.assert_written(self.producer.write(self.topic, batch={"records": {"records": [{"key": b"k", "value": value}]}}))

    def lookup(self, node, timeout=TIMEOUT_S, **fields):
        request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[b"k"], **fields)
        return node.client.consume.Lookup(request, timeout=timeout).results[0]

    def scan(self, node, timeout=TIMEOUT_S, **fields):
        page = node.client.consume.Scan(consume_pb2.ScanRequest(topic={"name": self.topic}, **fields), timeout=timeout)
        return [stored.record.value for stored in page.records]

    def test_stale_reads_skip_an_open_transaction_and_others_skip_an_aborted_one(self):
        self.begin_with(b"aborted")
        for node in self.nodes:
            self.assertEqual(self.lookup(node, stale_ok=True).record.record.value, b"committed")
            self.assertEqual(self.scan(node, stale_ok=True), [b"committed"])
        self.producer.end(commit=False)
        for node in self.nodes:
            self.assertEqual(self.lookup(node).record.record.value, b"committed")
            self.assertEqual(self.scan(node), [b"committed"])

    def test_a_read_names_the_open_transaction_before_its_deadline(self):
        self.begin_with(b"open")
        names_it = f"transaction {self.producer.transaction_id} is open"

        def lookup_is_refused(node):
            try:
                return names_it in self.lookup(node, timeout=1.5).error.message
            except grpc.RpcError:
                return False

        def scan_is_refused(node):
            with self.assertRaises(grpc.RpcError) as caught:
                self.scan(node, timeout=1.5)
            return names_it in caught.exception.details()

        # On a loaded machine a response may miss the deadline, so the calls are repeated.
        with ThreadPoolExecutor(2 * len(self.nodes)) as pool:
            checks = [partial(check, node) for check in (lookup_is_refused, scan_is_refused) for node in self.nodes]
            list(pool.map(partial(wait_until, "the error that names the transaction"), checks))

    @long_scene
    def test_a_forwarded_read_waits_until_its_own_deadline(self):
        self.begin_with(b"late")
        with ThreadPoolExecutor() as pool:
            waiting = [pool.submit(self.lookup, node, timeout=4 * TIMEOUT_S) for node in self.nodes]
            self.assert_error(self.lookup(self.nodes[0], timeout=8).error, "NOT_CAUGHT_UP")  # longer than the first forwarded attempt
            self.producer.end(commit=True)
            self.assertEqual([result.result().record.record.value for result in waiting], [b"late"] * len(self.nodes))


if __name__ == "__main__":
    main()
