"""Tiered storage with default settings on a small disk, and on a mount that hangs."""
import contextlib
import os
import pathlib
import subprocess
import tempfile

import private
from calls import reason_name
from flotilla.v1 import cluster_pb2
from nodes import PATIENCE_S, Cluster, wait_until
from scene import ClusterTest, main
from small_disk import MIB, SmallDisk
from tier_scene import details_of, run, some_values, wait_until_evicted, warnings_of

DISK_BYTES = 800_000_000
PARTITIONS = 40
(VALUE,) = some_values(1, size=500_000)


class TierMountsTest(ClusterTest):
    """A new node for each scene."""

    @classmethod
    def setUpClass(cls):
        private.require()

    @classmethod
    def tearDownClass(cls):
        pass

    def setUp(self):
        super().setUp()
        self.store = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_tier_")))
        self.disk = self.enterContext(contextlib.closing(SmallDisk(DISK_BYTES)))
        self.cluster = self.enterContext(Cluster(1, settings={"tier": {"location": self.store}}, places=[self.disk]))

    def create_tiered(self, partitions, *settings):
        run(self.cluster, "topic", "create", self.topic, "-p", partitions, "-r", 1, *(f"--set={one}" for one in ("tiering=on", *settings)))

    def append(self, partition):
        """False: the disk is full."""
        result = self.client.write(self.topic, VALUE, partition=partition)
        if result.HasField("error"):
            self.assertEqual(reason_name(result.error), "DISK_FULL")
        return not result.HasField("error")

    def hang_store(self):
        """Mounts a FUSE file system whose server never responds."""
        if not os.access("/dev/fuse", os.R_OK | os.W_OK):
            self.skipTest("this machine has no FUSE")
        device = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
        subprocess.run(["mount", "-i", "-t", "fuse", "-o", options, "hung", self.store], pass_fds=[device], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", "--no-canonicalize", self.store], check=True)
        self.addCleanup(os.close, device)

    def test_partitions_that_fill_no_object_are_uploaded_when_the_disk_is_low_on_space(self):
        self.create_tiered(PARTITIONS)
        records = DISK_BYTES // len(VALUE) // PARTITIONS + 1
        self.assertLess(records * len(VALUE), 32 * MIB)
        for _ in range(records):
            for partition in range(PARTITIONS):
                wait_until("the record is appended", lambda: self.append(partition), 2 * PATIENCE_S)
        self.assertEqual([one.high_watermark for one in details_of(self.client, self.topic)], [records] * PARTITIONS)
        self.assertEqual(self.client.values(self.topic), [VALUE] * records)

    def test_a_full_disk_names_the_store_that_fails(self):
        self.create_tiered(1)
        for marker in self.store.glob("*/marker"):
            marker.unlink()
        self.cluster.nodes[0].stop()
        self.cluster.heal()
        self.disk.fill(leave=200 * MIB)
        wait_until("the store is named", lambda: "cannot use the object store" in self.client.write(self.topic, b"x").error.message)

    def test_a_full_disk_advises_uploads_and_no_deletion(self):
        self.create_tiered(1)
        self.disk.fill(leave=200 * MIB)
        error = wait_until("the disk is full", lambda: self.client.write(self.topic, b"x").error.message)
        self.disk.fill(leave=70 * MIB)

        def health():
            problems = self.client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=5).problems
            messages = [problem.message for problem in problems if problem.kind in ("DISK_FULL", "DISK_NEARLY_FULL")]
            return len(messages) == 2 and messages

        for message in [error, *wait_until("health warns", health)]:
            self.assertIn("uploads free the space", message)
            self.assertNotIn("delete", message)

    def test_a_hung_mount_shows_in_health_and_does_not_block_sigterm(self):
        self.create_tiered(1, "upload_interval_ms=1s", "local_retention_ms=0")
        self.assertTrue(self.append(0))
        wait_until_evicted(self.client, self.topic)
        self.hang_store()
        self.assertTrue(self.append(0))
        (warning,) = wait_until("health warns", lambda: warnings_of(self.client), 2 * PATIENCE_S)
        self.assertRegex(warning, r"in flight for \d+ s: write .*\.log")
        self.assertEqual(self.nodes[0].stop(), 0)


if __name__ == "__main__":
    private.enter()
    main()
