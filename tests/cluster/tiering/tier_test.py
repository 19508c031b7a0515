"""Tiered topics on three nodes that share a directory: every reader sees one log."""
import itertools
import json
import time

import confluent_kafka
import confluent_kafka.admin

from backup_scene import contents, groups_of
from flotilla.v1 import consume_pb2, group_pb2
from gateway_scene import consume
from kafka_wire import NO_TAGS, Api, compact_array, compact_string, int8, int32, int64
from nodes import PATIENCE_S, Cluster, wait_until
from open_transactions import TransactionalProducer
from operations import Operations
from queue_scene import Queue
from scene import main
from tier_scene import TierScene, details_of, some_values, stored_paths, wait_until_evicted, warnings_of, with_flipped_bit

EARLIEST, EARLIEST_LOCAL, LATEST_TIERED = -2, -4, -5


def kafka_offset(connection, topic, timestamp):
    """ListOffsets version 9, for partition 0."""
    partitions = compact_array([int32(0) + int32(-1) + int64(timestamp) + NO_TAGS])
    request = int32(-1) + int8(0) + compact_array([compact_string(topic) + partitions + NO_TAGS]) + NO_TAGS
    response = connection.call(Api.ListOffsets, 9, request, flexible=True)
    response.int32()
    [(_, [(_, error, _, offset)])] = response.array(
        lambda: (response.string(), response.array(lambda: (response.int32(), response.int16(), response.int64(), response.int64()))))
    assert error == 0, error
    return offset


class TierTest(TierScene):
    NODES = 3
    UNUSED = 1
    GATEWAYS = 1

    def test_every_reader_sees_one_log_through_a_failover(self):
        self.run_on(self.cluster, "topic", "create", self.topic, "-p", 1)
        values = self.write(some_values(100))
        time_ms = int(time.time() * 1000) + 1
        wait_until("the clock has advanced", lambda: time.time() * 1000 > time_ms + 100)
        values += self.write(some_values(100, seed=2))
        before = contents(self.cluster, self.topic)
        self.alter("tiering=on", "local_retention_ms=0", "upload_interval_ms=1s")
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(contents(self.cluster, self.topic), before)
        self.assertRegex(self.run_on(self.cluster, "topic", "describe", self.topic), r"LOCAL_START.*\n0 +200 +200 ")

        leader = self.cluster.leader_of(self.topic)
        leader.kill()
        self.cluster.heal()
        self.alter("tiering=paused")
        values += self.write([b"local"])
        for node in self.nodes:
            self.assertEqual(node.client.values(self.topic), values)
        self.assertEqual(self.client.place(self.topic, {"timestamp_ms": time_ms + 50}), 100)
        consumer = self.consumer()
        consumer.subscribe([self.topic])
        self.assertEqual([message.value() for message in consume(consumer, len(values))], values)
        queue = Queue(self.client, "cold", self.topic)
        self.assertEqual([job.value for job in queue.take_exactly(3)], values[:3])
        self.run_on(self.cluster, "backup", "create", self.folder / "backups", "--topics", self.topic)
        self.run_on(None, "backup", "verify", self.folder / "backups")

    def test_aborted_records_stay_hidden_and_an_open_transaction_stays_local(self):
        self.create_tiered(transactions="true")
        for name, commit in (("first", True), ("aborted", False), ("second", True), ("open", None)):
            transaction = TransactionalProducer(self.client, name)
            transaction.begin()
            transaction.write(self.topic, name.encode())
            if commit is not None:
                transaction.end(commit)
        wait_until("the stable records are evicted", lambda: details_of(self.client, self.topic)[0].tier.local_start_offset == 3)
        transaction.end(False)
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(self.client.values(self.topic), [b"first", b"second"])
        uncommitted = self.kcat("-C", "-t", self.topic, "-e", config={"isolation.level": "read_uncommitted"})
        self.assertEqual(uncommitted.split(), [b"first", b"aborted", b"second", b"open"])
        exported = self.run_on(None, "export", self.topic, "--from", self.place)
        self.assertEqual([json.loads(line)["value"] for line in exported.splitlines()], ["first", "second"])

    def test_a_subscription_reads_a_few_partitions_at_a_time(self):
        self.create_tiered(partitions=6, local_retention_ms=-1)
        for partition in range(6):
            self.write(some_values(120, size=20_000), partition)
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], until_end=True)
        events = self.client.consume.Subscribe(request, timeout=PATIENCE_S)
        self.addCleanup(events.cancel)
        partitions = (event.batches.partition for event in events if event.HasField("batches"))
        self.assertLessEqual(len(set(itertools.islice(partitions, 6))), 4)

    def test_trim_retention_and_purge_delete_the_objects(self):
        self.create_tiered()
        values = self.write_and_evict()
        count = len(self.objects())
        self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 100, "--yes")
        wait_until("the trimmed objects are deleted", lambda: len(self.objects()) < count)
        self.assertEqual(self.client.values(self.topic), values[100:])
        self.run_on(None, "tier", "verify", self.place, "--topics", self.topic)
        self.alter("retention_ms=1s")
        wait_until("all objects have expired", lambda: not self.objects())
        self.alter("retention_ms=forever")
        self.write_and_evict()
        self.run_on(self.cluster, "topic", "delete", self.topic, "--now", "--yes")
        wait_until("the topic's folder is empty", lambda: not stored_paths(self.place, f"*/{self.topic_id}/*/*"))

    def test_an_object_that_is_lost_before_its_eviction_is_uploaded_again(self):
        self.create_tiered(local_retention_ms=-1)
        values = self.write_and_upload()
        self.objects()[1].unlink()
        self.alter("local_retention_ms=0")
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(self.client.values(self.topic), values)

    def test_objects_that_are_damaged_before_their_eviction_are_replaced(self):
        self.create_tiered(local_retention_ms=-1)
        values = self.write_and_upload()
        for damaged in self.objects()[1:]:
            damaged.write_bytes(with_flipped_bit(damaged.read_bytes()))
        self.run_on(None, "tier", "verify", self.place, "--topics", self.topic, code=1)
        self.alter("local_retention_ms=0")
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(self.client.values(self.topic), values)
        self.run_on(None, "tier", "verify", self.place, "--topics", self.topic)

    def test_a_damaged_object_is_named_and_stops_no_replica(self):
        self.create_tiered()
        values = self.write_and_evict()
        first = self.objects()[0]
        good = first.read_bytes()
        first.write_bytes(with_flipped_bit(good))
        error = self.client.fetch(self.topic).error
        self.assert_error(error, "OBJECT_DAMAGED", first.name, first_offset=0)
        self.assertTrue(self.client.fetch(self.topic, offset=int(error.metadata["end_offset"])).batches)
        self.assertIn(first.name, self.run_on(None, "tier", "verify", self.place, "--topics", self.topic, code=1))
        self.assertIn(first.name, self.run_on(self.cluster, "export", self.topic, "--to", self.folder / "none.jsonl", code=1))
        self.assertEqual(list(self.folder.glob("none*")), [])
        poll = group_pb2.PollRequest(group=self.topic, member="m", topics=[self.topic])
        (notice,) = wait_until("the group is told", lambda: groups_of(self.cluster).Poll(poll, timeout=10).notices)
        self.assertIn(first.name, notice.message)
        wait_until("health warns", lambda: any(first.name in warning for warning in warnings_of(self.client)))
        first.write_bytes(good)
        wait_until("the object is readable again", lambda: self.client.fetch(self.topic).batches)
        wait_until("health has recovered", lambda: not warnings_of(self.client))
        self.assertEqual(self.client.values(self.topic), values)

    def test_what_cannot_be_tiered_is_refused(self):
        self.create_tiered()
        self.assertIn("tiering=paused", self.alter("tiering=off", code=2))
        self.assertIn("cannot be compacted", self.alter("cleanup=compact", code=2))
        self.topic += "-compacted"
        self.run_on(self.cluster, "topic", "create", self.topic, "--set", "cleanup=compact")
        self.assertIn("is compacted", self.alter("tiering=on", code=2))
        self.alter("cleanup=delete")
        self.assertIn("was compacted", self.alter("tiering=on", code=2))
        with Cluster(1) as without:
            for flags in ([], ["--dry-run"]):
                self.assertIn("tier.location", self.run_on(without, "topic", "create", "t", "--set", "tiering=on", *flags, code=2))
            self.assertIn("tier.location", self.run_on(without, "tier", "claim", "--yes", code=2))

    def test_kafkas_configs_are_the_settings(self):
        admin = self.admin()
        config = {"remote.storage.enable": "true", "local.retention.ms": "5", "local.retention.bytes": "-2"}
        admin.create_topics([confluent_kafka.admin.NewTopic(self.topic, 1, 3, config=config)])[self.topic].result()
        described = json.loads(self.run_on(self.cluster, "topic", "describe", self.topic, "-o", "json"))["topic"]["config"]
        self.assertEqual((described["tiering"], described["local_retention_ms"]), ("on", "5"))
        self.assertEqual(described["local_retention_bytes"], "-1")
        self.alter("tiering=paused")
        resource = confluent_kafka.admin.ConfigResource("topic", self.topic)

        def reported():
            configs = admin.describe_configs([resource])[resource].result()
            return [configs[name].value for name in ("remote.storage.enable", "remote.log.copy.disable")]

        wait_until("Kafka's configs show the pause", lambda: reported() == ["true", "true"])

    def test_list_offsets_finds_the_ends_of_the_tiers(self):
        self.create_tiered(local_retention_ms=-1)
        connection = self.raw_connection()

        def offsets():
            return [kafka_offset(connection, self.topic, timestamp) for timestamp in (EARLIEST, EARLIEST_LOCAL, LATEST_TIERED)]

        self.assertEqual(offsets(), [0, 0, -1])
        self.write(some_values(100))
        wait_until("all is uploaded", lambda: offsets() == [0, 0, 99])
        self.alter("local_retention_ms=0")
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(offsets(), [0, 100, 99])

    def test_with_a_new_node_a_move_copies_only_the_local_tail(self):
        self.create_tiered(local_retention_ms=-1)
        values = self.write(some_values(5000))
        wait_until("all is uploaded", lambda: details_of(self.client, self.topic)[0].tier.uploaded_end_offset == len(values))
        self.cluster.join()
        operations = Operations(self.cluster)
        operations.set_rate(64 << 10)  # the records would take 150 s
        newcomer = operations.id_of(self.nodes[3])
        operations.move(self.topic, from_=operations.id_of(self.nodes[0]), to=newcomer)
        operations.wait_until_settled(self.topic)
        self.run_on(self.cluster, "partition", "transfer-leader", f"{self.topic}/0", "--to", newcomer)
        self.assertEqual(self.nodes[3].client.values(self.topic), values)


if __name__ == "__main__":
    main()
