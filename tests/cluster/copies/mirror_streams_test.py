"""The limits of a mirror's streams: large batches, wide gaps, many partitions, and what a subscription does not report."""
import os

from calls import TIMEOUT_S
from copy_calls import WIDEST_GAP, copy_item, create_copy, send
from flotilla.v1 import admin_pb2
from looks import unread_bytes
from mirror_scene import MirrorScene, described
from nodes import wait_until
from open_transactions import TransactionalProducer
from scene import long_scene, main

BATCH_BYTES_MAX = 8388568


class StreamsTest(MirrorScene):
    def wait_for_end(self, end, topic):
        wait_until(f"{topic} ends at {end}", lambda: described(self.sink, topic) and self.sink.place(topic) == end)

    def test_the_largest_batch_is_copied(self):
        self.source.create_topic(self.topic, 1, 1, config={"record_bytes_max": str(8 << 20)})
        self.write(self.source, b"a", os.urandom(BATCH_BYTES_MAX - 100))
        self.write(self.source, b"b" * (BATCH_BYTES_MAX - 100))
        self.write(self.source, os.urandom(BATCH_BYTES_MAX - 100))
        self.forward("run --until-end")
        self.assertTrue(self.sink.values(self.topic) == self.source.values(self.topic))

    def test_a_start_offset_and_a_gap_may_be_wider_than_one_append(self):
        create_copy(self.source, self.topic, replication_factor=1)
        ends = [number * WIDEST_GAP for number in range(6)]
        send(self.source, self.topic, *(copy_item(first, end) for first, end in zip(ends, ends[1:])), copy_item(ends[-1], ends[-1], b"a"))
        trim = admin_pb2.TrimPartitionRequest(partition={"topic": {"name": self.topic}}, before_offset=ends[2] + 5)
        self.source.admin.TrimPartition(trim, timeout=TIMEOUT_S)
        self.forward("run --until-end")
        self.assertEqual(self.sink.place(self.topic, "start"), self.source.place(self.topic, "start"))
        self.assertEqual([(offset, record.value) for offset, record in self.sink.read(self.topic)[0]], [(ends[-1], b"a")])

    def test_aborted_records_before_an_open_transaction_become_a_gap(self):
        self.source.create_topic(self.topic, 1, 1, config={"transactions": "true"})
        aborted, still_open = (TransactionalProducer(self.source, f"{self.topic}-{number}") for number in range(2))
        for producer in (aborted, still_open):
            producer.begin()
            producer.write(self.topic, b"a", b"b")
        aborted.end(commit=False)
        self.start_mirror()
        self.wait_for_end(2, self.topic)
        still_open.end(commit=False)
        self.wait_for_end(4, self.topic)
        self.assertEqual(self.sink.values(self.topic), [])

    def test_batches_in_flight_to_a_node_that_dies_are_read_again(self):
        self.source.create_topic(self.topic, 1, 1)
        self.write(self.source, b"first")
        self.start_mirror()
        self.wait_for_end(1, self.topic)
        self.west.nodes[0].pause()
        for _ in range(5):
            before = unread_bytes(self.west.nodes[0])
            self.write(self.source, os.urandom(4000))
            wait_until("the mirror has sent the batch", lambda: unread_bytes(self.west.nodes[0]) >= before + 4000)
        self.west.nodes[0].kill()
        self.west.heal()
        self.wait_for_end(6, self.topic)
        self.assert_equal_sites()

    def test_topics_that_come_and_go_do_not_stop_the_others(self):
        self.start_mirror()
        names = [f"{self.topic}.{number}" for number in range(6)]  # more than the subscriptions to one node
        for name in names:
            self.source.create_topic(name, 1, 1)
            self.write(self.source, b"a", topic=name)
            self.wait_for_end(1, name)
        for name in names[::2]:
            self.source.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": name}), timeout=TIMEOUT_S)
        for name in names[1::2]:
            self.write(self.source, b"b", topic=name)
            self.wait_for_end(2, name)

    @long_scene
    def test_more_partitions_than_one_request_takes(self):
        self.source.create_topic(self.topic, 1001, 1)
        for partition in (0, 999, 1000):
            self.write(self.source, b"%d" % partition, partition=partition)
        self.forward("run --until-end")
        self.forward("promote --yes")
        for partition in (0, 999, 1000):
            self.assertEqual(self.sink.values(self.topic, partition), [b"%d" % partition])


if __name__ == "__main__":
    main()
