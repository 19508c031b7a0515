"""Disks that are really full, each a small file system in memory: what is refused, what continues, and how space is freed."""
import functools
import os
import random
import signal
import subprocess
import time

import private
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc, produce_pb2
from looks import disk_bytes, flotilla, metric, problems
from nodes import Cluster, cli, wait_until
from scene import ClusterTest, main
from small_disk import MIB, RESERVE, SmallDisk

VALUE = b"x" * 500_000


def in_pieces(items, count):
    return [items[at:at + count] for at in range(0, len(items), count)]


class FullDiskTest(ClusterTest):
    """A new cluster for each scene."""

    @classmethod
    def setUpClass(cls):
        private.require()

    @classmethod
    def tearDownClass(cls):
        pass

    def setUp(self):
        super().setUp()
        self.disks = [SmallDisk() for _ in range(3)]
        for disk in self.disks:
            self.addCleanup(disk.close)
        settings = {"storage": {"disk_reserve": f"{RESERVE // MIB}MiB", "well_for": "1s"}}
        self.cluster = self.enterContext(Cluster(3, settings=settings, places=self.disks))

    def fill(self, **options):
        for disk in self.disks:
            disk.fill(**options)

    def put(self, key, value=None):
        item = {"batch": {"records": {"records": [{"key": b"%d" % key, "value": value}]}}}
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item])
        return self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0]

    def fill_until_it_refuses_records(self):
        """One fill may not be enough: a node may be deleting a WAL file or shrinking its ballast at that moment."""
        for _ in range(4):  # too few records to reach the store's own limit, half of the reserve
            self.fill()
            if (result := self.put(1, VALUE)).HasField("error"):
                break
        self.assert_error(result.error, "DISK_FULL")

    def wait_until_it_takes_records(self):
        wait_until("records are taken again", lambda: not self.put(0, b"again").HasField("error"), timeout_s=60)

    def test_retention_frees_a_disk_that_records_have_filled(self):
        self.create_topic()
        self.fill(leave=4 * RESERVE)
        while not (result := self.put(0, VALUE)).HasField("error"):
            pass
        self.assert_error(result.error, "DISK_FULL")
        flotilla(self.cluster, "topic", "alter", self.topic, "--retention", "1s")
        self.wait_until_it_takes_records()
        wait_until("the space is reclaimed", lambda: max(map(disk_bytes, self.nodes)) < 10 * MIB, timeout_s=60)

    def test_a_trim_frees_a_full_disk_although_the_state_of_its_producers_needs_several_chunks(self):
        self.create_topic()
        producers = [self.client.produce.InitProducer(produce_pb2.InitProducerRequest(), timeout=TIMEOUT_S) for _ in range(700)]
        for sequence in range(16):
            batch = {"records": {"records": [{"value": b"x"}]}, "base_sequence": sequence}
            ids = [{"producer_id": one.producer_id, "producer_epoch": one.producer_epoch} for one in producers]
            items = [{"partition": 0, "batch": {**batch, **producer}} for producer in ids]
            request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=items)
            for result in self.client.produce.Produce(request, timeout=TIMEOUT_S).results:
                self.assert_written(result)
        for _ in range(120):
            self.assert_written(self.put(0, VALUE))
        self.cluster.wait_until_healthy()
        refill = functools.partial(self.fill, leave=RESERVE * 3 // 8)  # a node releases its spare ballast when its disk is full
        wait_until("the nodes have noticed", lambda: refill() or metric(self.cluster, "flotilla_disk_unfit") == 3)
        end = self.client.place(self.topic)
        refill()
        flotilla(self.cluster, "topic", "trim", self.topic, "-p", "0", "--before", str(end), "--yes")
        wait_until("the space is reclaimed", lambda: refill() or max(map(disk_bytes, self.nodes)) < 10 * MIB, timeout_s=60)

    def fill_partitions(self, topic, partitions):
        """Records of 17 kB, which stay in their tables, until the disk is full."""
        items = [{"partition": number, "batch": {"records": {"records": [{"value": b"x" * 17_000}]}}} for number in partitions] * 4
        request = produce_pb2.ProduceRequest(topic={"name": topic}, items=items)
        while True:
            results = self.client.produce.Produce(request, timeout=TIMEOUT_S).results
            errors = [result.error for result in results if result.HasField("error")]
            if errors:
                self.assert_error(errors[0], "DISK_FULL")
                return

    def test_deleting_a_topic_frees_a_disk_whose_partitions_share_column_families(self):
        flotilla(self.cluster, "topic", "create", self.topic, "-p", "64")
        self.cluster.wait_until_healthy()
        self.fill_partitions(self.topic, range(0, 64, 8))
        self.assertGreater(max(map(disk_bytes, self.nodes)), 80 * MIB)
        flotilla(self.cluster, "topic", "delete", self.topic, "--now", "--yes")
        wait_until("the space is free", lambda: max(map(disk_bytes, self.nodes)) < 10 * MIB, timeout_s=60)

    def test_nodes_start_again_on_disks_that_another_program_has_filled(self):
        self.create_topic()
        values = [b"%d" % number + b"x" * 17_000 for number in range(500)]
        for value in values:
            self.assert_written(self.client.write(self.topic, value))
        for node in self.nodes:
            node.kill()
        self.fill(leave=0)
        self.cluster.heal()
        self.assertTrue(self.client.values(self.topic) == values)
        for disk in self.disks:
            disk.empty()
        self.wait_until_it_takes_records()

    def test_health_names_deleted_records_that_cannot_be_freed(self):
        self.create_topic()
        for _ in range(80):
            self.assert_written(self.put(0, VALUE))
        kept = self.nodes[0].data_dir / "db/kept"
        backup = self.disks[0].root / "backup"
        os.link(wait_until("a file is kept", lambda: min(kept.iterdir(), default=None)), backup)
        self.disks[0].fill(leave=RESERVE * 3 // 2)
        flotilla(self.cluster, "topic", "trim", self.topic, "-p", "0", "--before", "20", "--yes")
        self.assertIn("hard link", wait_until("health says so", lambda: problems(self.cluster).get("RECLAIM_STALLED"), timeout_s=60))
        wait_until("metrics say so", lambda: metric(self.cluster, "flotilla_disk_unreclaimed_bytes") > 10 * len(VALUE))
        backup.unlink()
        wait_until("it is retried", lambda: "RECLAIM_STALLED" not in problems(self.cluster), timeout_s=60)

    def test_space_is_freed_within_a_minute_where_there_is_plenty(self):
        self.create_topic()
        for _ in range(120):
            self.assert_written(self.put(0, VALUE))
        flotilla(self.cluster, "topic", "trim", self.topic, "-p", "0", "--before", "60", "--yes")
        live = 60 * len(VALUE)
        wait_until("the space is reclaimed", lambda: max(map(disk_bytes, self.nodes)) < 1.3 * live, timeout_s=60)
        wait_until("metrics say it", lambda: 0.9 * live < metric(self.cluster, "flotilla_topic_bytes", self.topic) < 1.3 * live)
        self.assertEqual(len(self.client.values(self.topic)), 60)
        self.assertNotIn("DISK_NEARLY_FULL", problems(self.cluster))
        flotilla(self.cluster, "cluster", "config", "--set", "disk_warn_percent=5")
        wait_until("health warns", lambda: "DISK_NEARLY_FULL" in problems(self.cluster))
        wait_until("metrics warn", lambda: metric(self.cluster, "flotilla_disk_nearly_full") == 3)

    def test_deleting_keys_frees_a_full_disk(self):
        self.create_topic(config={"cleanup": "compact"})
        for key in range(40):
            self.assert_written(self.put(key, VALUE))
        wait_until("only live records remain", lambda: max(map(disk_bytes, self.nodes)) < 26 * MIB, timeout_s=60)
        self.fill_until_it_refuses_records()
        for key in range(38):
            self.assert_written(self.put(key))
        self.wait_until_it_takes_records()
        self.assertEqual(flotilla(self.cluster, "scan", self.topic, "-f", "%k "), "0 38 39 ")

    def compact_without_space_for_a_copy(self, keys, batch_records, **config):
        """60 MB stay, and the disks can spare a fifth of that."""
        self.create_topic(config={"cleanup": "compact", **config})
        values = random.Random(1)

        def write(numbers):
            table = {number: values.randbytes(2500).hex() for number in numbers}
            records = [{"key": b"%d" % key, "value": value.encode()} for key, value in table.items()]
            for some in in_pieces(records, 500):
                items = [{"batch": {"records": {"records": batch}}} for batch in in_pieces(some, batch_records)]
                request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=items)
                for result in self.client.produce.Produce(request, timeout=TIMEOUT_S).results:
                    self.assert_written(result)
            return table

        table = write(range(keys))
        self.fill()  # so that nothing is left to compact
        wait_until("only live records remain", lambda: max(map(disk_bytes, self.nodes)) < 1.2 * 60e6, timeout_s=120)
        for disk in self.disks:
            disk.empty()
        self.wait_until_it_takes_records()
        table.update(write(range(0, keys, 2)))
        self.assertGreater(min(map(disk_bytes, self.nodes)), 1.4 * 60e6)
        # Nodes free their WAL first. If that ended the shortage, no compaction would be due.
        scanned = functools.partial(metric, self.cluster, "flotilla_cleaning_records_total", self.topic)
        before = scanned()
        self.fill()
        ballasts = {disk: disk.ballast_bytes() for disk in self.disks}

        def compaction_has_begun():
            self.fill()
            uncompacted = metric(self.cluster, "flotilla_partition_uncleaned_bytes", self.topic)
            # A compaction that began amid the overwrites may have left too few of them for another one. A tombstone makes it due.
            if 60e6 / 5 <= uncompacted < 60e6 / 3 and table.pop(1, None):
                wait_until("a key is deleted", lambda: not self.put(1).HasField("error"))
            # One that began before the overwrites may still be scanning, and each leader has its own counter.
            return uncompacted < 60e6 / 5 and scanned() not in (0, before)

        wait_until("compaction begins", compaction_has_begun, timeout_s=120)
        wait_until("the space is reclaimed", lambda: max(map(disk_bytes, self.nodes)) < 1.2 * 60e6, timeout_s=120)
        self.assertTrue(flotilla(self.cluster, "scan", self.topic) == "".join(sorted(f"{key}\t{value}\n" for key, value in table.items())))
        for disk, size in ballasts.items():  # the refills took space that the nodes had freed
            disk.shrink_ballast(size)
        self.wait_until_it_takes_records()

    def test_a_topic_is_compacted_without_space_for_a_copy(self):
        self.compact_without_space_for_a_copy(12_000, batch_records=100)

    def test_so_is_one_whose_batches_are_too_small_to_stay_in_the_wal(self):
        self.compact_without_space_for_a_copy(21_000, batch_records=4, compression="zstd")

    def test_a_conversion_without_space_for_the_key_index_is_reported_and_finishes_later(self):
        self.create_topic()
        self.assert_written(self.put(0, b"first"))
        self.fill_until_it_refuses_records()
        flotilla(self.cluster, "topic", "alter", self.topic, "--set", "cleanup=compact", "--yes")
        wait_until("health says so", lambda: "CLEANING_STALLED" in problems(self.cluster))
        get = [cli(), "-b", self.cluster.addresses(), "get", self.topic, "0", "--timeout"]
        with subprocess.Popen([*get, "60s"], stdout=subprocess.PIPE) as retrying:
            for timeout in ("4s", "1900ms"):  # a node waits 2 s for the index, unless the deadline is sooner
                self.assertIn(b"[NOT_CAUGHT_UP]", subprocess.run([*get, timeout], capture_output=True, check=False).stderr)
            for disk in self.disks:
                disk.empty()
            self.assertEqual(retrying.stdout.read(), b"first\n")
        wait_until("it goes on", lambda: "CLEANING_STALLED" not in problems(self.cluster))

    def test_space_is_freed_while_a_replica_is_away(self):
        self.create_topic()
        away = self.cluster.others(self.cluster.leader_of(self.topic))[0]
        away.kill()
        for _ in range(120):
            self.assert_written(self.cluster.others(away)[0].client.write(self.topic, VALUE))
        flotilla(self.cluster, "topic", "alter", self.topic, "--retention", "1s")
        wait_until("the space is reclaimed", lambda: max(map(disk_bytes, self.nodes)) < 10 * MIB, timeout_s=60)

    def test_retention_frees_a_follower_that_has_no_space_for_the_trim(self):
        self.create_topic()
        self.cluster.wait_until_healthy()
        small = self.cluster.others(self.cluster.leader_of(self.topic))[0]
        small.place.fill(leave=2 * RESERVE)
        for _ in range(160):
            self.assert_written(self.put(0, VALUE))
        wait_until("it falls behind", lambda: "UNDER_REPLICATED" in problems(self.cluster))
        flotilla(self.cluster, "topic", "alter", self.topic, "--retention", "1s")
        wait_until("its space is reclaimed", lambda: disk_bytes(small) < 10 * MIB, timeout_s=60)
        self.cluster.wait_until_healthy()

    def test_a_leader_with_free_space_refuses_when_its_followers_have_none(self):
        self.create_topic()
        self.assert_written(self.put(0, b"first"))
        followers = self.cluster.others(self.cluster.leader_of(self.topic))
        for node in followers:
            node.place.fill(leave=RESERVE // 4)
        wait_until("both have noticed", lambda: metric(self.cluster, "flotilla_disk_unfit") == 2)
        self.assert_error(self.put(0, VALUE).error, "DISK_FULL", "no majority")
        followers[0].place.empty()
        self.wait_until_it_takes_records()

    def test_after_a_restart_every_node_reports_the_full_disk(self):
        self.create_topic()
        self.assert_written(self.put(0, b"first"))
        self.cluster.wait_until_healthy()  # a replica cannot be made on a full disk
        for node in self.nodes:
            node.kill()
        self.fill(leave=RESERVE // 4)
        self.cluster.heal()
        self.assert_error(self.put(0, b"second").error, "DISK_FULL")
        said = flotilla(self.cluster, "--timeout", "3s", "produce", self.topic, stdin="second\n", fails=True)
        self.assertIn("DISK_FULL", said)
        self.assertNotRegex(said, "OUTCOME_UNKNOWN|TIMED_OUT")
        began = time.monotonic()
        self.assertIn("DISK_FULL", flotilla(self.cluster, "perf", "produce", self.topic, "--seconds", "60", fails=True))
        self.assertLess(time.monotonic() - began, 15)
        self.assertEqual(set(problems(self.cluster)) - {"INSECURE"}, {"DISK_FULL", "DISK_NEARLY_FULL"})
        self.assertEqual(self.client.values(self.topic), [b"first"])
        self.assertGreater(metric(self.cluster, "flotilla_log_refused_disk_full_total"), 0)

    def test_readers_get_an_error_when_tombstones_were_removed_before_they_read_them(self):
        """Here because a full disk does not wait a minute between compactions."""
        self.create_topic(config={"cleanup": "compact", "tombstone_retention_ms": "0"})
        for key in range(60):
            self.assert_written(self.put(key, VALUE))
        groups = group_pb2_grpc.GroupServiceStub(self.client.channel)
        poll = group_pb2.PollRequest(group="slow", member="one", topics=[self.topic], max_records=1)

        def polled():
            answer = groups.Poll(poll, timeout=TIMEOUT_S)
            poll.done = answer.token
            return answer

        wait_until("the group has begun", lambda: polled().records)
        command = [cli(), "-b", self.cluster.addresses(), "consume", self.topic, "--until-end"]
        reader = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(reader.kill)
        reader.stdout.read(1)
        reader.send_signal(signal.SIGSTOP)  # or gRPC might widen its window, and receive the tombstones in time
        for key in range(60):
            self.assert_written(self.put(key))
        wait_until("the deletions are gone", lambda: self.fill() or not self.client.values(self.topic), timeout_s=60)
        reader.send_signal(signal.SIGCONT)
        self.assertIn(b"READ_TOO_LONG", reader.communicate(timeout=60)[1])
        self.assertEqual([notice.kind for notice in polled().notices], [group_pb2.POLL_NOTICE_KIND_READ_TOO_LONG])
        self.assertFalse(polled().notices, "it is told once, and reads on")


if __name__ == "__main__":
    private.enter()
    main()
