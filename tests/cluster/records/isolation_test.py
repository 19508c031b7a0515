"""What readers and operators see of open and aborted transactions, through the leader and through other nodes."""
import urllib.request

import grpc

from brokers import error_of
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, cluster_pb2, consume_pb2
from nodes import wait_until
from open_transactions import TransactionalProducer
from operations import Operations
from scene import ClusterTest, main

UNCOMMITTED = "ISOLATION_LEVEL_READ_UNCOMMITTED"


def values_of(fetched):
    return [record.value for batch in fetched.batches for record in batch.records.records]


class IsolationTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.op = Operations(self.cluster)
        self.create_topic(partitions=2, config={"transactions": "true"})
        self.producer = TransactionalProducer(self.client, self.topic)
        self.producer.begin()

    def error(self, call, *arguments, **fields):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **fields)
        return error_of(caught.exception)

    def write_around_an_open_transaction(self):
        self.assert_written(self.client.write(self.topic, b"before"), base_offset=0)
        self.assert_written(self.producer.write(self.topic, b"open"), base_offset=1)
        self.assert_written(self.client.write(self.topic, b"behind"), base_offset=2)

    def end(self, commit):
        self.producer.end(commit)
        wait_until("the transaction marker", lambda: not self.op.partition(self.topic).HasField("last_stable_offset"))

    def subscribe(self, partitions=(0,), **fields):
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}, "partitions": partitions}], **fields)
        events = self.client.consume.Subscribe(request, timeout=4 * TIMEOUT_S)
        self.addCleanup(events.cancel)
        return (event for event in events if not event.HasField("leader") and not event.HasField("heartbeat"))

    def latest(self, client, **fields):
        item = {"topic": {"name": self.topic}, "position": {"point": "START_POINT_LATEST"}}
        return client.consume.ListOffsets(consume_pb2.ListOffsetsRequest(items=[item], **fields), timeout=TIMEOUT_S).results[0].offsets

    def test_fetch_and_list_offsets_stop_at_the_last_stable_offset(self):
        self.write_around_an_open_transaction()
        for node in self.nodes:
            fetched = node.client.fetch(self.topic)
            self.assertEqual(values_of(fetched), [b"before"])
            self.assertEqual((fetched.next_offset, fetched.last_stable_offset, fetched.high_watermark), (1, 1, 3))
            self.assertFalse(fetched.caught_up)
            self.assertEqual(values_of(node.client.fetch(self.topic, isolation_level=UNCOMMITTED)), [b"before", b"open", b"behind"])
            latest = self.latest(node.client)
            self.assertEqual((latest.offset, latest.last_stable_offset, latest.high_watermark), (1, 1, 3))
            self.assertEqual(self.latest(node.client, isolation_level=UNCOMMITTED).offset, 3)
        self.end(commit=False)
        for node in self.nodes:
            fetched = node.client.fetch(self.topic)
            self.assertEqual(values_of(fetched), [b"before", b"behind"])
            self.assertFalse(fetched.HasField("last_stable_offset"))

    def test_a_fetch_passes_an_aborted_tail(self):
        self.assert_written(self.producer.write(self.topic, b"a", b"b"))
        held_back = self.client.fetch(self.topic, max_wait_ms=0)
        self.assertTrue(held_back.HasField("last_stable_offset"), "also at offset 0")
        self.end(commit=False)
        for node in self.nodes:
            fetched = node.client.fetch(self.topic, max_wait_ms=100)
            self.assertEqual((values_of(fetched), fetched.start_offset, fetched.next_offset), ([], 0, 2))

    def test_until_end_waits_for_an_open_transaction(self):
        """KAFKA-10167: a restore that stops at the last stable offset misses committed records behind it."""
        self.write_around_an_open_transaction()
        events = self.subscribe(until_end=True)
        started = next(events).started.partitions[0]
        self.assertEqual((started.last_stable_offset, started.high_watermark), (1, 3))
        self.assertEqual(values_of(next(events).batches), [b"before"])
        self.assert_written(self.client.write(self.topic, b"after the end"))
        self.producer.end(commit=False)
        self.assertEqual([value for event in events for value in values_of(event.batches)], [b"behind"])

    def test_a_held_back_subscription_is_not_caught_up(self):
        self.assert_written(self.producer.write(self.topic, b"open"))
        events = self.subscribe()
        self.assertTrue(next(events).HasField("started"))
        self.producer.end(commit=True)
        self.assertEqual(values_of(next(events).batches), [b"open"])
        self.assertEqual(next(events).caught_up.next_offset, 1)

    def test_a_subscription_reads_uncommitted_records_on_request(self):
        self.write_around_an_open_transaction()
        events = self.subscribe(until_end=True, isolation_level=UNCOMMITTED)
        self.assertEqual([value for event in events for value in values_of(event.batches)], [b"before", b"open", b"behind"])

    def test_a_write_after_the_end_is_refused(self):
        self.assert_written(self.producer.write(self.topic, b"a"))
        self.end(commit=False)
        for partition in (0, 1):
            self.assert_error(self.producer.write(self.topic, b"late", partition=partition).error, "TRANSACTION_ENDED")
        self.assertEqual([details.high_watermark for details in self.op.partitions(self.topic)], [1, 0])

    def test_a_commit_of_nearly_8_mib_passes_through_any_node(self):
        values = [bytes([number]) * 1_000_000 for number in range(9)]
        items = [{"partition": 1, "batch": {"records": {"records": [{"value": value}]}}} for value in values]
        writes = [{"topic": {"name": self.topic}, "items": [item]} for item in items]
        for number, node in enumerate(self.nodes):
            self.producer.client = node.client
            response = self.producer.call("Commit", writes=writes[:8], transactional_id=self.topic + "-large", sequence=number + 1)
            offsets = [write.results[0].placements[0].base_offset for write in response.results]
            self.assertEqual(offsets, list(range(8 * number, 8 * number + 8)))
        self.assert_error(self.error(self.producer.call, "Commit", writes=writes), "LIMIT_EXCEEDED")
        self.assertTrue(self.client.values(self.topic, 1) == values[:8] * len(self.nodes))

    def test_bad_requests(self):
        write = self.producer.write
        self.assert_error(self.error(write, self.topic, b"a", acks="ACKS_LEADER"), "INVALID_ARGUMENT", field="acks")
        self.assert_error(self.error(write, self.topic, b"a", transaction_id=-1), "INVALID_ARGUMENT", field="transaction_id")
        self.assert_error(self.error(self.client.fetch, self.topic, isolation_level=9), "INVALID_ARGUMENT", field="isolation_level")
        self.assert_error(self.error(self.latest, self.client, isolation_level=9), "INVALID_ARGUMENT", field="isolation_level")
        self.assert_error(self.error(next, self.subscribe(isolation_level=9)), "INVALID_ARGUMENT", field="isolation_level")
        self.assert_error(self.error(self.producer.call, "DescribeProducers"), "INVALID_ARGUMENT", field="partition")

    def test_the_setting_works_at_once_on_every_node(self):
        plain = self.topic + "-plain"
        self.client.create_topic(plain)
        self.assert_error(self.error(self.producer.write, plain, b"a"), "TRANSACTIONS_DISABLED", text="--set transactions=true")
        change = admin_pb2.UpdateConfigRequest(resource={"topic": {"name": plain}}, set_values={"transactions": "true"})
        self.client.admin.UpdateConfig(change, timeout=TIMEOUT_S)
        for node in reversed(self.nodes):
            self.producer.client = node.client
            self.assert_written(self.producer.write(plain, b"a"))

    def test_descriptions_name_the_open_transaction(self):
        producer = self.producer.state
        self.assert_written(self.client.write(self.topic, b"before"))
        batch = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
        self.assert_written(self.producer.write(self.topic, b"a", b"b", batch=batch))
        details = self.op.partition(self.topic)
        oldest = details.oldest_open_transaction
        self.assertEqual((details.last_stable_offset, details.open_transaction_count), (1, 1))
        self.assertEqual((oldest.transaction_id, oldest.transactional_id), (producer.transaction_id, self.topic))
        self.assertFalse(self.op.partition(self.topic, 1).HasField("oldest_open_transaction"))
        for node in self.nodes:
            self.producer.client = node.client
            described = self.producer.call("DescribeProducers", partition={"topic": {"name": self.topic}})
            self.assertEqual([(row.producer_id, row.last_sequence) for row in described.producers], [(producer.producer_id, 1)])
            self.assertEqual([(row.transaction_id, row.first_offset) for row in described.open_transactions], [(oldest.transaction_id, 1)])

    def test_metrics_show_an_open_transaction_only_while_it_is_open(self):
        def samples():
            pages = [urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=TIMEOUT_S) for node in self.nodes]
            lines = [line for page in pages for line in page.read().decode().splitlines()]
            return {line.partition("{")[0]: float(line.split()[-1]) for line in lines if f'topic="{self.topic}"' in line}

        self.write_around_an_open_transaction()
        wait_until("the lag", lambda: samples().get("flotilla_partition_last_stable_offset_lag_records") == 2)
        wait_until("the count", lambda: samples().get("flotilla_partition_open_transactions") == 1)
        wait_until("the age", lambda: samples().get("flotilla_partition_oldest_open_transaction_seconds", 0) > 0)
        self.end(commit=True)
        wait_until("the series are gone", lambda: "flotilla_partition_open_transactions" not in samples())

    def test_health_warns_of_an_old_transaction(self):
        def warnings():
            health = self.client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=TIMEOUT_S)
            return [row.message for row in health.problems if row.kind == "TRANSACTION_OPEN_LONG"]

        def configure(**change):
            self.client.admin.UpdateConfig(admin_pb2.UpdateConfigRequest(resource={"cluster": True}, **change), timeout=TIMEOUT_S)

        self.assertEqual(warnings(), [])
        configure(set_values={"transaction_warn_ms": "1000"})
        self.addCleanup(configure, unset_names=["transaction_warn_ms"])
        command = f"flotilla transaction abort --id {self.producer.transaction_id}"
        wait_until("the warning", lambda: any(command in message for message in warnings()))
        self.producer.end(commit=False)
        wait_until("the warning is gone", lambda: not any(command in message for message in warnings()))

    def tearDown(self):
        self.producer.call("InitTransactions", transactional_id=self.topic)  # aborts what is open
        super().tearDown()


if __name__ == "__main__":
    main()
