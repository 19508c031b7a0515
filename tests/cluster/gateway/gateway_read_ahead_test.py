"""The gateway's read-ahead: a Fetch response is the same with it as without it, and its memory is released."""
import time

from confluent_kafka import KafkaError

from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2
from gateway_scene import GatewayScene, SecuredGatewayScene, consume
from kafka_records import batches_in, delete_records, raw_fetch
from kafka_transactions import TransactionalProducer
from nodes import wait_until
from scene import long_scene, main

READ_AHEAD_TIMEOUT_S = 2
RECORD_BYTES = 400_000
BATCH_RECORDS = 6
ONE_BATCH_BYTES = 2_600_000  # only responses of 2 MiB are followed by a read-ahead
READ_AHEAD_OFFSET = 2 * BATCH_RECORDS


def offsets_in(fetched):
    return [offset for batch in batches_in(fetched.records) for offset in range(batch.base_offset, batch.last_offset + 1)]


class ReadAheadSteps:
    """For a scene with `self.connection`."""

    def write_batches(self, count=4, fill=b"a", partition=0):
        for _ in range(count):
            self.assert_written(self.client.write(self.topic, *[fill * RECORD_BYTES] * BATCH_RECORDS, partition=partition))

    def fetch(self, offset, max_bytes=ONE_BATCH_BYTES, **options):
        return raw_fetch(self.connection, [(self.topic, 0, offset)], max_bytes=max_bytes, **options)[0]

    def metric(self, name):
        return self.gateway.metric(f"flotilla_gateway_kafka_{name}")

    def start_read_ahead(self):
        """Fetches two batches, and waits until the gateway has read the third. On a loaded machine an attempt can time out."""

        def attempt():
            before = self.metric("read_ahead_bytes_total")
            self.fetch(0), self.fetch(BATCH_RECORDS)
            deadline = time.monotonic() + READ_AHEAD_TIMEOUT_S
            wait_until("it is read or timed out", lambda: self.metric("read_ahead_bytes_total") > before or time.monotonic() > deadline)
            return self.metric("read_ahead_bytes_total") > before

        wait_until("the gateway has read ahead", attempt)


class ReadAheadTest(ReadAheadSteps, GatewayScene):
    def setUp(self):
        super().setUp()
        self.connection = self.raw_connection()
        self.create_topic(partitions=2)
        self.write_batches()

    def delete_topic(self):
        self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": self.topic}, now=True), timeout=TIMEOUT_S)

    def test_a_read_committed_consumer_gets_no_records_of_an_open_transaction(self):
        self.flotilla("topic", "alter", self.topic, "--set", "transactions=true", "--yes")
        producer = TransactionalProducer(self.raw_connection(), self.topic, self.topic)
        self.assertEqual((producer.init(), producer.add_partition(), producer.produce(b"open", 0)), (0, 0, 0))
        stable = 4 * BATCH_RECORDS
        for read_committed, expected in ((True, stable), (False, stable + 1)):
            offsets = []
            while records := offsets_in(self.fetch(len(offsets), read_committed=read_committed)):
                offsets += records
            self.assertEqual(offsets, list(range(expected)))

    def test_the_next_fetch_gets_the_records_with_the_current_offsets(self):
        expected = self.fetch(READ_AHEAD_OFFSET).records

        def served_from_read_ahead():
            self.start_read_ahead()
            used = self.metric("read_ahead_used_bytes_total")
            self.client.write(self.topic, b"new")
            end = self.client.place(self.topic)
            self.assertEqual(self.fetch(READ_AHEAD_OFFSET), (0, end, end, 0, expected))
            return self.metric("read_ahead_used_bytes_total") == used + len(expected)

        wait_until("a response comes from the read-ahead", served_from_read_ahead)

    def test_a_seek_gets_the_records_of_its_offset(self):
        for offset, end in ((0, 6), (READ_AHEAD_OFFSET + 1, 18), (18, 24)):
            self.start_read_ahead()
            self.assertEqual(offsets_in(self.fetch(offset)), list(range(offset, end)))

    def test_a_lower_limit_applies_at_once(self):
        self.start_read_ahead()
        self.assertEqual(offsets_in(self.fetch(READ_AHEAD_OFFSET, max_bytes=1_000_000)), [12, 13])

    def test_other_partitions_share_the_limit_with_the_read_ahead(self):
        self.client.write(self.topic, *[b"b" * 120_000] * 3, partition=1)
        self.start_read_ahead()
        first, second = raw_fetch(self.connection, [(self.topic, 0, READ_AHEAD_OFFSET), (self.topic, 1, 0)], max_bytes=ONE_BATCH_BYTES)
        self.assertEqual(offsets_in(first), list(range(12, 18)))
        self.assertEqual((second.error, second.high_watermark), (0, 3))
        self.assertLessEqual(len(first.records) + len(second.records), ONE_BATCH_BYTES)

    def test_deleted_records_are_not_returned(self):
        self.start_read_ahead()
        self.assertEqual(delete_records(self.raw_connection(), self.topic, READ_AHEAD_OFFSET + 1), (READ_AHEAD_OFFSET + 1, 0))
        fetched = self.fetch(READ_AHEAD_OFFSET)
        self.assertEqual((fetched.error, offsets_in(fetched)), (KafkaError.OFFSET_OUT_OF_RANGE, []))

    def test_a_deleted_topic_is_not_returned(self):
        self.start_read_ahead()
        self.delete_topic()
        fetched = self.fetch(READ_AHEAD_OFFSET)
        self.assertEqual((fetched.error, offsets_in(fetched)), (KafkaError.UNKNOWN_TOPIC_OR_PART, []))

    def test_a_recreated_topic_returns_its_own_records(self):
        self.start_read_ahead()
        self.delete_topic()
        self.create_topic()
        self.client.write(self.topic, *[b"new"] * (READ_AHEAD_OFFSET + 1))
        fetched = self.fetch(READ_AHEAD_OFFSET)
        self.assertEqual(offsets_in(fetched), [READ_AHEAD_OFFSET])
        self.assertIn(b"new", fetched.records)

    def test_an_unused_read_ahead_releases_its_memory(self):
        self.start_read_ahead()
        wait_until("the read-ahead has timed out", lambda: self.metric("response_memory_bytes") == 0)
        self.assertEqual(offsets_in(self.fetch(READ_AHEAD_OFFSET)), list(range(12, 18)))

    def test_a_client_may_disconnect_while_a_read_ahead_is_in_flight(self):
        for _ in range(5):
            self.connection = self.raw_connection()
            self.fetch(0), self.fetch(BATCH_RECORDS)
            self.connection.socket.close()
        wait_until("the memory is released", lambda: self.metric("response_memory_bytes") == 0)
        self.gateway.check_alive()

    def test_a_consumer_gets_every_record_once_and_in_order(self):
        self.write_batches(fill=b"b", partition=1)
        consumer = self.consumer({"max.partition.fetch.bytes": ONE_BATCH_BYTES})
        consumer.subscribe([self.topic])
        messages = consume(consumer, 48)
        for partition, fill in enumerate((b"a", b"b")):
            received = [(one.offset(), one.value() == fill * RECORD_BYTES) for one in messages if one.partition() == partition]
            self.assertEqual(received, [(offset, True) for offset in range(24)])


@long_scene
class RevokedGrantTest(ReadAheadSteps, SecuredGatewayScene):
    def test_a_revoked_grant_applies_to_the_read_ahead(self):
        self.create_topic()
        self.write_batches()
        self.do("user create alice")
        self.do(f"acl grant alice read topic:{self.topic}")
        self.connection = self.raw_connection(certificate="alice")
        self.start_read_ahead()
        self.do(f"acl revoke alice read topic:{self.topic}")
        fetched = self.fetch(READ_AHEAD_OFFSET)
        self.assertEqual((fetched.error, offsets_in(fetched)), (KafkaError.TOPIC_AUTHORIZATION_FAILED, []))


if __name__ == "__main__":
    main()
