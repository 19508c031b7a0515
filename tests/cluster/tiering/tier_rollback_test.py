"""A cluster that is restored from a volume snapshot leaves an abandoned history in its object store."""
import base64
import contextlib
import os
import re
import shutil
import subprocess

from nodes import Cluster, cli, wait_until
from open_transactions import TransactionalProducer
from scene import main
from schema_scene import json_lines
from tier_scene import TierScene, details_of, some_values, stored_paths, wait_until_evicted


class RolledBackClusterTest(TierScene):
    NODES = 1  # so that each start raises the leader epoch by one

    def restart(self, times):
        for _ in range(times):
            self.nodes[0].stop()
            self.cluster.heal()

    def upload(self, count, seed):
        values = self.write(some_values(count, seed=seed))
        wait_until_evicted(self.client, self.topic)
        return values

    @contextlib.contextmanager
    def abandoned_history(self):
        node, image, kept = self.nodes[0], self.folder / f"{self.topic}-image", set(self.objects())
        node.stop()
        shutil.copytree(node.data_dir, image)
        self.cluster.heal()
        yield
        self.abandoned_epoch = details_of(self.client, self.topic)[0].partition.leader_epoch
        self.abandoned_objects = set(self.objects()) - kept
        node.stop()
        shutil.rmtree(node.data_dir)
        shutil.copytree(image, node.data_dir)
        self.cluster.heal()

    def roll_back(self, abandoned_count, restarts=0):
        self.create_tiered()
        self.common = self.upload(20, seed=1)
        with self.abandoned_history():
            self.restart(restarts)
            self.abandoned = self.upload(abandoned_count, seed=2)

    def verify(self, *options, code):
        return self.run_on(self.cluster, "tier", "verify", self.place, "--topics", self.topic, *options, code=code)

    def export(self, place, *options, code=0):
        said = self.run_on(None, "export", self.topic, "--from", place, "--base64", *options, code=code)
        records = json_lines("\n".join(line for line in said.splitlines() if line.startswith("{")))
        return [base64.b64decode(one["value"]["base64"]) for one in records]

    def follow_the_advice(self):
        """Moves what `tier verify` names to `self.saved`, and returns its former paths."""
        advice = re.findall(r"has abandoned these objects.*reads them:(.*)", self.verify("--cluster", code=1))
        named = re.findall(r"\S+/\S*", " ".join(advice))
        self.saved = self.folder / f"{self.topic}-saved"
        for path in named:
            os.renames(self.place / path, self.saved / path)
        return {self.place / path for path in named}

    def topic_folder(self):
        return stored_paths(self.place, f"*/{self.topic_id}")[0]

    def wait_until_described(self, pattern):
        """An idle partition's leader stores its description at its next tick, and then deletes the earlier ones."""
        def is_the_only_one():
            return [path.match(pattern) for path in stored_paths(self.topic_folder(), "0/topic/*[0-9]")] == [True]

        wait_until(f"the only description is {pattern}", is_the_only_one)

    def abandoned_description(self, folder):
        wait_until("the restored leader has stored its description", lambda: len(stored_paths(folder, "0/topic/*[0-9]")) == 2)
        return stored_paths(folder, "0/topic/*[0-9]")[1]

    def is_listed_as_deleted(self):
        command = [cli(), "tier", "list", self.place, "--topics", self.topic]
        return "was deleted" in subprocess.run(command, capture_output=True, text=True, check=True).stderr

    def assert_the_advice_separates_the_histories(self, live):
        self.assertEqual({path for path in self.follow_the_advice() if path.parent.name != "topic"}, self.abandoned_objects)
        self.assertEqual(self.export(self.saved, code=8), self.abandoned)
        self.assertEqual(self.export(self.place), self.common + live)
        self.verify("--cluster", code=0)

    def test_before_the_first_upload(self):
        self.roll_back(20)
        self.assert_the_advice_separates_the_histories([])

    def test_the_abandoned_history_has_the_earlier_epoch(self):
        self.roll_back(20)
        self.restart(2)
        live = self.upload(40, seed=3)
        self.assertIn(f"--max-epoch {self.abandoned_epoch} ", self.verify(code=1))
        self.assertEqual(self.export(self.place, "--max-epoch", self.abandoned_epoch), self.common + self.abandoned)
        self.assert_the_advice_separates_the_histories(live)

    def test_both_histories_have_the_same_epoch(self):
        self.roll_back(60)
        live = self.upload(30, seed=3)
        self.assertEqual(details_of(self.client, self.topic)[0].partition.leader_epoch, self.abandoned_epoch)
        self.export(self.place, "--max-epoch", self.abandoned_epoch, code=8)
        self.assert_the_advice_separates_the_histories(live)

    def test_the_histories_differ_only_in_the_outcome_of_a_transaction(self):
        self.create_tiered(transactions="true")
        self.common, live, self.abandoned = self.upload(20, seed=1), [b"decided twice"], []
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        producer.write(self.topic, *live)

        def end(commit):
            producer.client = self.client
            producer.end(commit)
            wait_until_evicted(self.client, self.topic)

        with self.abandoned_history():
            end(commit=False)
        end(commit=True)
        self.export(self.place, code=8)
        self.assert_the_advice_separates_the_histories(live)

    def test_the_abandoned_history_was_trimmed(self):
        def trim():
            self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 40, "--yes")

        self.create_tiered()
        self.upload(20, seed=1)
        with self.abandoned_history():
            self.upload(20, seed=2)
            trim()
            wait_until("the objects are deleted", lambda: not self.objects())
        live = self.upload(30, seed=3)
        self.assertIn("trimmed at offset 40, and the cluster's log starts at 0", self.verify("--cluster", code=1))
        trim()
        self.wait_until_described("*2-*")  # the abandoned history may have stored a description after its trim
        self.verify("--cluster", code=0)
        self.assertEqual(self.export(self.place), live[20:])

    def test_the_topic_is_newer_than_the_snapshot(self):
        self.topic_id = "none"
        with self.abandoned_history():
            self.create_tiered()
            abandoned, folder = self.upload(20, seed=1), self.topic_folder()
        self.create_tiered()
        live = self.upload(30, seed=2)
        self.assertEqual(self.follow_the_advice(), {folder})
        self.assertEqual((self.export(self.saved), self.export(self.place)), (abandoned, live))
        self.verify("--cluster", code=0)

    def test_the_abandoned_history_has_recreated_the_topic(self):
        self.create_tiered()
        live, folder = self.upload(20, seed=1), self.topic_folder()
        with self.abandoned_history():
            self.restart(2)
            self.run_on(self.cluster, "topic", "delete", self.topic, "--yes")
            wait_until("the store knows of the deletion", self.is_listed_as_deleted)
            self.wait_until_described("*4-*")
            self.verify("--cluster", code=0)
            self.create_tiered()
            abandoned, recreated = self.upload(30, seed=2), self.topic_folder()
        description = self.abandoned_description(folder)
        self.assertEqual(self.follow_the_advice(), {recreated, description})
        self.assertEqual((self.export(self.saved), self.export(self.place)), (abandoned, live))
        self.assertFalse(self.is_listed_as_deleted())
        self.verify("--cluster", code=0)

    def test_a_partition_is_newer_than_the_snapshot(self):
        self.create_tiered()
        live = self.upload(20, seed=1)
        with self.abandoned_history():
            self.run_on(self.cluster, "topic", "add-partitions", self.topic, 2)
            self.restart(2)
            self.write(some_values(10), partition=1)
            wait_until_evicted(self.client, self.topic)
            self.wait_until_described("*4-*1")
        description = self.abandoned_description(self.topic_folder())
        self.assertEqual(self.follow_the_advice(), {self.topic_folder() / "1", description})
        self.assertEqual(self.export(self.place), live)
        self.verify("--cluster", code=0)

    def test_tiering_was_off_at_the_snapshot(self):
        self.create_tiered(tiering="off")
        with self.abandoned_history():
            self.alter("tiering=on")
            abandoned = self.upload(20, seed=1)
        live = self.write(some_values(30, seed=2))
        self.assertIn("turn it on again", self.verify("--cluster", code=1))
        self.alter("tiering=on")
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(self.follow_the_advice(), self.abandoned_objects)
        self.assertEqual((self.export(self.saved), self.export(self.place)), (abandoned, live))

    def test_the_abandoned_history_has_changed_a_setting(self):
        self.create_tiered()
        self.upload(20, seed=1)
        with self.abandoned_history():
            self.wait_until_described("*2-*1")
            self.alter("retention_ms=1d")
            self.wait_until_described("*2-*2")
        description = self.abandoned_description(self.topic_folder())
        self.assertEqual(self.follow_the_advice(), {description})
        self.verify("--cluster", code=0)

    def test_the_topic_was_deleted_at_the_snapshot(self):
        self.create_tiered()
        kept = self.upload(20, seed=1)
        self.run_on(self.cluster, "topic", "delete", self.topic, "--yes")
        with self.abandoned_history():
            self.restart(2)
            self.run_on(self.cluster, "topic", "undelete", self.topic)
            self.run_on(self.cluster, "topic", "add-partitions", self.topic, 2)
            self.write(some_values(10), partition=1)
            self.upload(20, seed=2)
        description = self.abandoned_description(self.topic_folder())
        self.assertEqual(self.follow_the_advice(), self.abandoned_objects | {description, self.topic_folder() / "1"})
        self.assertTrue(self.is_listed_as_deleted())
        self.assertEqual(self.export(self.place), kept)
        self.verify("--cluster", code=0)

    def test_no_reader_vouches_for_a_longer_abandoned_history_with_the_later_epoch(self):
        self.roll_back(120, restarts=2)
        live = self.upload(30, seed=3)
        self.export(self.place, code=8)
        restored, replica = self.enterContext(Cluster(1)), self.enterContext(Cluster(1))
        self.assertIn("two histories", self.run_on(restored, "tier", "restore", self.place, "--topics", self.topic, code=8))
        mirror = ("mirror", "run", "--from", self.place, "--to", replica.addresses(), "--topics", self.topic, "--until-end")
        self.assertIn("two histories", self.run_on(None, *mirror, code=9))
        self.assert_the_advice_separates_the_histories(live)
        self.run_on(None, *mirror)
        self.assertEqual(replica.nodes[0].client.values(self.topic), self.common + live)
        shutil.copytree(self.saved, self.place, dirs_exist_ok=True)
        self.assertIn("two histories", self.run_on(None, *mirror, code=5))  # the replica is ahead of what it may read


if __name__ == "__main__":
    main()
