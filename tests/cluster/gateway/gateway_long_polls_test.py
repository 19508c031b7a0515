"""A consumer that has caught up has one long poll at each leader, and those that found nothing serve its next Fetch."""
import contextlib
import re

from confluent_kafka import KafkaError

from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2
from gateway_scene import GatewayScene, SecuredGatewayScene
from kafka_records import batches_in, raw_fetch, receive_fetch, send_fetch
from nodes import wait_until
from scene import long_scene, main

PARTITIONS = 12
LONG_MS = 50_000


class PollSteps:
    """For a scene with `self.connection`. The consumer's offsets are in `self.offsets`."""

    def create(self):
        self.create_topic(partitions=PARTITIONS)
        self.offsets = [0] * PARTITIONS

    def wanted(self):
        return [(self.topic, partition, offset) for partition, offset in enumerate(self.offsets)]

    def wait_for_leaders(self):
        """A node that has yet to open a new partition answers NOT_LEADER_OR_FOLLOWER, which ends a Fetch without records."""
        wait_until("every partition has a leader",
                   lambda: not any(fetched.error for fetched in raw_fetch(self.connection, self.wanted(), max_wait_ms=0)))

    def advance(self, response):
        """Returns the partitions that had records."""
        for partition, fetched in enumerate(response):
            for batch in batches_in(fetched.records):
                self.assertEqual(batch.base_offset, self.offsets[partition])
                self.offsets[partition] = batch.last_offset + 1
        return [partition for partition, fetched in enumerate(response) if fetched.records]

    def deliver(self, partition):
        """Writes one record while a Fetch waits. The polls at the other leaders stay in flight."""
        send_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)
        self.assert_written(self.client.write(self.topic, b"x", partition=partition))
        response = receive_fetch(self.connection)
        self.assertEqual(self.advance(response), [partition])
        return response

    def keep_polls(self):
        """The first Fetch of a connection may find its record without a poll."""
        for _ in range(3):
            self.deliver(0)


class LongPollTest(PollSteps, GatewayScene):
    NODES = 3

    def setUp(self):
        super().setUp()
        self.connection = self.raw_connection()
        self.create()
        self.wait_for_leaders()

    def total(self, series):
        """Of the series that match a regular expression, on all nodes."""
        pages = "".join(node.get("/metrics") for node in self.nodes)
        return sum(map(float, re.findall(rf"^{series} (\S+)$", pages, re.M)))

    def fetch_calls(self, code="\\w+"):
        return self.total(rf'flotilla_requests_total(?=.*/Fetch")(?=.*code="{code}")\S+')

    def test_a_record_costs_one_call_and_nothing_is_forwarded(self):
        def is_direct():
            leader = self.cluster.leader_of(self.topic, 0)
            self.keep_polls()
            counts = []
            for number in range(21):
                send_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)
                if number % 20 == 0:  # while the Fetch waits, because a pause between requests discards the polls
                    counts.append((self.total("flotilla_forwarded_requests_total"), self.fetch_calls()))
                self.assert_written(leader.client.write(self.topic, b"x"))
                self.assertEqual(self.advance(receive_fetch(self.connection)), [0])
            forwarded, calls = counts[0]
            return counts[1] == (forwarded, calls + 20)

        wait_until("the leaders are known, and each record costs one call", is_direct)

    def test_every_partition_has_its_offsets_in_every_response(self):
        for partition in [*range(PARTITIONS)] * 2:
            response = self.deliver(partition)
            self.assertEqual([fetched[:4] for fetched in response], [(0, offset, offset, 0) for offset in self.offsets])

    def test_a_wait_without_records_ends(self):
        self.keep_polls()
        for _ in range(3):
            self.assertEqual(self.advance(raw_fetch(self.connection, self.wanted(), max_wait_ms=20)), [])

    def test_records_that_arrive_between_requests_are_delivered_once(self):
        for count in range(1, 6):
            self.keep_polls()
            expected = [offset + count for offset in self.offsets]
            for partition in range(PARTITIONS):
                self.assert_written(self.client.write(self.topic, *[b"y"] * count, partition=partition))
            while self.offsets != expected:
                self.assertTrue(self.advance(raw_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)))

    def test_a_seek_gets_its_records_at_once(self):
        for partition in range(PARTITIONS):
            self.deliver(partition)
        for partition in range(PARTITIONS):
            self.offsets[partition] = 0
            self.assertEqual(self.advance(raw_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)), [partition])

    def test_a_deleted_topic_ends_the_wait(self):
        self.keep_polls()
        send_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)
        self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": self.topic}, now=True), timeout=TIMEOUT_S)
        self.assertIn(KafkaError.UNKNOWN_TOPIC_OR_PART, [fetched.error for fetched in receive_fetch(self.connection)])

    def test_a_pause_cancels_the_polls(self):
        cancelled = self.fetch_calls("CANCELLED")

        def are_cancelled():
            self.keep_polls()
            return self.has_become(lambda: self.fetch_calls("CANCELLED") >= cancelled + 2)

        wait_until("the polls at two leaders are cancelled", are_cancelled)

    @staticmethod
    def has_become(condition):
        with contextlib.suppress(AssertionError):
            return wait_until("it holds", condition, timeout_s=1)

    def test_a_resumed_partition_never_reports_its_old_high_watermark(self):
        for paused in range(1, PARTITIONS):
            self.keep_polls()
            self.assert_written(self.client.write(self.topic, b"y"))
            self.offsets[0] = raw_fetch(self.connection, self.wanted()[:1], max_wait_ms=LONG_MS)[0].high_watermark
            for partition in (paused, 0):
                self.assert_written(self.client.write(self.topic, b"y", partition=partition))
            self.assertEqual(self.advance(raw_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)), [0, paused])

    @long_scene
    def test_partitions_without_a_leader_delay_no_others(self):
        self.topic += ".single"
        self.create_topic(partitions=PARTITIONS, replication_factor=1)
        self.wait_for_leaders()
        healthy = self.cluster.leader_of(self.topic, 0)
        self.addCleanup(self.cluster.heal)
        self.keep_polls()
        self.cluster.others(healthy)[0].kill()
        # A call for such a partition is held for 10 s.
        self.connection.socket.settimeout(5)
        for _ in range(5):
            self.assertEqual(self.advance(raw_fetch(self.connection, self.wanted(), max_wait_ms=20)), [])


@long_scene
class RevokedGrantTest(PollSteps, SecuredGatewayScene):
    NODES = 3

    def test_a_poll_from_before_a_revocation_returns_no_later_record(self):
        self.create()
        self.do("user create alice")
        self.do(f"acl grant alice read topic:{self.topic}")
        self.connection = self.raw_connection(certificate="alice")
        self.wait_for_leaders()
        self.keep_polls()
        self.do(f"acl revoke alice read topic:{self.topic}")
        self.cluster.wait_for_metadata()
        for partition in range(PARTITIONS):
            self.assert_written(self.client.write(self.topic, b"secret", partition=partition))
        response = raw_fetch(self.connection, self.wanted(), max_wait_ms=LONG_MS)
        self.assertEqual(self.advance(response), [])
        self.assertIn(KafkaError.TOPIC_AUTHORIZATION_FAILED, [fetched.error for fetched in response])


if __name__ == "__main__":
    main()
