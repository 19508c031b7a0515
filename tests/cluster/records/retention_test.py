"""Retention: records expire by age and size, even with wrong clocks, and deleted topics can be restored."""
import contextlib
import itertools
import json
import pathlib
import subprocess
import tempfile
import time
import unittest

import grpc

import clocks
from calls import TIMEOUT_S, failing
from flotilla.v1 import admin_pb2, cluster_pb2
from nodes import Cluster, Place, cli, wait_until
from operations import Operations
from scene import ClusterTest, main

YEAR_S = 365 * 24 * 60 * 60


class RetentionTest(ClusterTest):
    """The second node has a clock that can be set."""

    minutes = itertools.count(61)

    @classmethod
    def setUpClass(cls):
        if clocks.why_impossible():
            raise unittest.SkipTest(clocks.why_impossible())
        files = tempfile.TemporaryDirectory(prefix="flotilla_clocks_")
        cls.addClassCleanup(files.cleanup)
        cls.wrong = clocks.PlaceWithClock(Place(), pathlib.Path(files.name) / "clock")
        cls.cluster = Cluster(3, places=[Place(), cls.wrong, Place()])
        cls.cluster.__enter__()
        cls.op = Operations(cls.cluster)

    def flotilla(self, *arguments, code=0):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def details(self):
        """A partition is described without numbers until its new leader is asked, and leadership may move at any time."""
        return wait_until("the leader answers", lambda: (found := self.op.partition(self.topic)).leader_answered and found)

    def lead(self, node):
        request = cluster_pb2.TransferLeadershipRequest(
            partition={"topic": {"name": self.topic}, "partition": 0}, to_node_id=self.op.id_of(node)
        )

        def leads():
            if self.cluster.leader_of(self.topic) is node:
                return True
            with contextlib.suppress(grpc.RpcError):  # it may have to catch up first
                self.client.cluster.TransferLeadership(request, timeout=TIMEOUT_S)
            return False

        wait_until("it leads", leads)

    def wait_for_a_retention_check(self):
        """The leader applies age and size together, so a trim for size shows that it has checked the age."""
        start = self.details().log_start_offset

        def trimmed():
            self.client.write(self.topic, b"x" * 100_000)
            # A changed setting makes the leader check at once.
            self.flotilla("topic", "alter", self.topic, "--retention", f"{next(self.minutes)}m")
            return self.details().log_start_offset > start

        wait_until("the log is trimmed for its size", trimmed)

    def test_records_expire_by_age_and_an_idle_partition_is_emptied(self):
        self.flotilla("topic", "create", self.topic, "-p", "1", "--retention", "5s")
        sent = []  # by offset, the time before the write

        def log_start():
            start = self.details().log_start_offset
            if start > 0:
                self.assertGreaterEqual(time.monotonic() - sent[start - 1], 5, "a record was deleted early")
            return start

        def write_and_check():
            before = time.monotonic()
            if not sent or before - sent[-1] > 0.2:
                self.assert_written(self.client.write(self.topic, b"x" * 1000), base_offset=len(sent))
                sent.append(before)
            details = self.details()
            return log_start() > 0 and details.next_expiry_time_ms > details.oldest_append_time_ms > 0

        wait_until("the oldest record is deleted while new ones arrive", write_and_check)
        wait_until("the others are deleted, too", lambda: log_start() == len(sent))
        # The next leader reports the same.
        for node in self.nodes:
            self.lead(node)
            wait_until("it is known what the leader has", lambda: self.details().high_watermark == len(sent))
            self.assertEqual(self.details().log_start_offset, len(sent))
        self.assert_written(self.client.write(self.topic, b"next"), base_offset=len(sent))

    def test_the_clusters_setting_applies_to_topics_without_their_own(self):
        self.flotilla("topic", "create", self.topic, "-p", "1", "--retention", "forever")
        other = self.topic + ".short"
        self.flotilla("topic", "create", other, "-p", "1")
        self.addCleanup(self.flotilla, "cluster", "config", "--unset", "topic.retention_ms")
        for topic in (self.topic, other):
            self.client.write(topic, b"x")
        self.flotilla("cluster", "config", "--retention", "2s")
        wait_until("the other one is empty", lambda: self.op.partition(other).log_start_offset == 1)
        self.assertEqual(self.client.values(self.topic), [b"x"])
        for wrong in ("7", "0d", "soon"):
            self.assertIn("7d", self.flotilla("topic", "alter", other, "--retention", wrong, code=2).stderr)
        self.flotilla("topic", "alter", other, "--set", "retention_ms=0", code=2)

    def test_a_log_that_is_too_large_is_trimmed(self):
        self.flotilla("topic", "create", self.topic, "-p", "1", "--retention-bytes", "5MiB")
        for _ in range(40):
            self.client.write(self.topic, *[b"x" * 1000] * 500)

        def kept():
            details = self.details()
            return (details.high_watermark - details.log_start_offset) * 1000

        wait_until("it is cut", lambda: kept() < 6.5e6)
        self.assertGreaterEqual(kept(), 5e6)

    def test_a_clock_that_is_a_year_off_deletes_nothing(self):
        self.flotilla("topic", "create", self.topic, "-p", "1", "--retention", "1h", "--retention-bytes", "5MiB")
        for _ in range(56):
            self.client.write(self.topic, b"x" * 100_000)
        self.addCleanup(self.wrong.set_clock, 0)
        wrong = self.nodes[1]
        for ahead_s in (YEAR_S, -YEAR_S):
            with self.subTest(ahead_s=ahead_s):
                wrong.stop()
                self.wrong.set_clock(ahead_s)
                wrong.start()
                wrong.wait_until_it_answers()
                self.cluster.wait_until_healthy()
                for leader in (wrong, self.nodes[0]):  # each uses the append times that the other wrote
                    self.lead(leader)
                    for _ in range(2):
                        self.wait_for_a_retention_check()
                    details = self.details()
                    self.assertGreaterEqual((details.high_watermark - details.log_start_offset) * 100_000, 5e6)
                health = self.client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=TIMEOUT_S)
                self.assertIn("CLOCK_SKEW", [problem.kind for problem in health.problems])

    def test_a_deleted_topic_comes_back_with_its_records(self):
        self.flotilla("topic", "create", self.topic, "-p", "1")
        self.client.write(self.topic, b"first", b"second")
        deleted = self.flotilla("topic", "delete", self.topic, "--yes")
        self.assertIn(f"flotilla topic undelete {self.topic}", deleted.stderr)
        with failing() as failure:
            self.client.admin.GetTopic(admin_pb2.GetTopicRequest(topic={"name": self.topic}), timeout=TIMEOUT_S)
        self.assert_error(failure.error, "TOPIC_NOT_FOUND", text="undelete")
        listed = json.loads(self.flotilla("-o", "json", "topic", "list", "--deleted", "--prefix", self.topic).stdout)
        self.assertEqual([topic["topic"]["name"] for topic in listed["topics"]], [self.topic])
        # Its name is free at once, and is in use when the topic is to be restored.
        self.flotilla("topic", "create", self.topic, "-p", "1")
        self.assertIn("--as", self.flotilla("topic", "undelete", self.topic, code=5).stderr)
        self.flotilla("topic", "undelete", self.topic, "--as", self.topic + ".old")
        self.assertEqual(self.client.values(self.topic + ".old"), [b"first", b"second"])
        self.assertEqual(self.client.values(self.topic), [])

    def test_immediate_deletion_is_permanent(self):
        self.flotilla("topic", "create", self.topic, "-p", "1")
        self.flotilla("topic", "delete", self.topic, "--yes")
        self.flotilla("topic", "delete", self.topic, "--now", "--yes")
        self.assertIn("--deleted", self.flotilla("topic", "undelete", self.topic, code=4).stderr)


if __name__ == "__main__":
    main()
