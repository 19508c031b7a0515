"""`flotilla backup` with a directory and real clusters."""
import concurrent.futures
import json
import os
import pathlib
import signal
import subprocess
import threading
import time

from backup_scene import BackupScene, commit, committed, contents
from calls import TIMEOUT_S
from copied_queues import Worker
from copy_calls import APPEND_TIME_MS, copy_item, create_copy, describe, send
from flotilla.v1 import admin_pb2
from load import Load
from looks import metric
from nodes import Cluster, cli, wait_until
from open_transactions import TransactionalProducer
from scene import long_scene, main

# Three backups in format 1. Every later version has to read these bytes, so they are never regenerated.
FORMAT_1 = pathlib.Path(__file__).with_name("backup-format-1")


def now_ms():
    return time.time_ns() // 1_000_000


class BackupTest(BackupScene):
    def data_files(self):
        return sorted(self.place.glob("data/*/*.data"))

    def write_megabytes(self, count):
        for _ in range(count):
            self.assert_written(self.client.write(self.topic, os.urandom(500_000), os.urandom(500_000)))

    def assert_no_topic(self):
        self.assertNotIn(self.topic, self.run_on(self.target, "topic", "list"))

    def test_a_restore_has_the_same_offsets_settings_groups_and_keys(self):
        self.create_topic(3, transactions="true", compression="zstd", record_bytes_max="2000000")
        self.client.create_topic(self.topic + ".empty", 2, 1)
        self.client.write(self.topic, b"trimmed", b"first" * 100, b"second")
        producer = TransactionalProducer(self.client, self.topic)
        for value in (b"committed", b"aborted"):
            producer.begin()
            self.assert_written(producer.write(self.topic, value))
            producer.end(commit=value == b"committed")
        self.client.write(self.topic, b"a", b"b", partition=1)
        for partition, before in ((0, 1), (1, 2)):
            self.run_on(self.cluster, "topic", "trim", self.topic, "-p", partition, "--before", before, "--yes")
        commit(self.cluster, "billing", self.topic, 2, metadata=b"note")
        for cluster, key, value in ((self.cluster, "/app/a", "1"), (self.cluster, "/app/b", "2"), (self.target, "/app/b", "newer")):
            self.run_on(cluster, "kv", "put", key, value)
        self.create()
        self.client.write(self.topic, b"in the second backup")
        self.create()

        preview = json.loads(self.backup("restore", "--dry-run", "-o", "json"))
        self.assert_no_topic()
        report = json.loads(self.backup("restore", "-o", "json"))
        self.assertEqual(preview, {**report, "dry_run": True})
        self.assertEqual((report["groups"], report["keys_restored"], report["keys_kept"]), (["billing"], 1, 1))
        self.assert_restored()
        self.assert_restored(self.topic + ".empty")
        target = self.target.nodes[0].client
        self.assertEqual(target.values(self.topic), [b"first" * 100, b"second", b"committed", b"in the second backup"])
        self.assertEqual(dict(describe(target, self.topic).config), dict(describe(self.client, self.topic).config))
        self.assertEqual(committed(self.target, "billing", self.topic), [(2, b"note")])
        self.assertEqual([self.run_on(self.target, "kv", "get", key).strip() for key in ("/app/a", "/app/b")], ["1", "newer"])
        self.assertIn("was already restored", self.backup("restore"))
        self.assert_written(target.write(self.topic, b"new"), base_offset=self.client.place(self.topic))
        self.assertIn("these topics exist: " + self.topic + ";", self.backup("restore", code=5))

    def test_a_restore_has_the_unfinished_jobs_and_dead_letters_of_a_queue(self):
        self.create_topic()
        self.client.write(self.topic, b"done", b"dead", b"in flight")
        worker = Worker(self.client, self.topic)
        done, dead, _ = worker.take(3)
        worker.finish(done, reject=dead)
        self.create()

        self.assertIn(f"restored queues: {self.topic}\n", self.backup("restore"))
        target = self.target.nodes[0].client
        restored = Worker(target, self.topic)
        self.assertEqual(restored.redrive(), 1)
        jobs = restored.take(2)
        self.assertCountEqual([job.value for job in jobs], [b"in flight", b"dead"])
        renaming = ("restore", "--topics", self.topic, "--as", self.topic + ".old")
        self.assertIn("queues with workers", self.backup(*renaming, code=5))
        restored.finish(*jobs)
        self.backup(*renaming)
        self.assertEqual([job.value for job in Worker(target, self.topic, self.topic + ".old").take(1)], [b"in flight"])
        self.assertEqual(restored.counts().ready, 0)

    def test_a_queue_without_topics_the_holes_of_a_copy_and_a_differing_default_are_restored(self):
        hole = {"kind": "COPY_HOLE_KIND_NOT_COPIED", "first_offset": 3, "end_offset": 5}
        origin = {"kind": "COPY_ORIGIN_KIND_FLOTILLA", "cluster_id": "east", "topic_name": self.topic}
        request = admin_pb2.CreateTopicRequest(topic={"name": self.topic}, replication_factor=1, copy={"origin": origin, "holes": [hole]})
        self.client.admin.CreateTopic(request, timeout=TIMEOUT_S)
        self.run_on(self.cluster, "queue", "create", "waits", "--topics", self.topic + ".later*")
        self.run_on(self.target, "cluster", "config", "--set", "topic.record_bytes_max=5000")
        self.addCleanup(self.run_on, self.target, "cluster", "config", "--unset", "topic.record_bytes_max")
        self.create()
        output = self.backup("restore", "--topics", self.topic + "*")
        self.assertRegex(output, "(?s)restored queues: waits\n.*offsets 3 to 4 were not copied")
        restored = describe(self.target.nodes[0].client, self.topic)
        self.assertEqual((len(restored.copy.holes), list(restored.config)), (1, ["record_bytes_max"]))
        self.run_on(self.cluster, "queue", "delete", "waits", "--yes")

    def test_only_offsets_and_queues_are_restored_into_the_same_topic(self):
        self.create_topic()
        self.client.write(self.topic, b"done", b"unfinished")
        worker = Worker(self.client, self.topic)
        worker.finish(worker.take(2)[0])
        for group in ("reset", "other"):
            commit(self.cluster, group, self.topic, 1)
        self.create()
        self.run_on(self.cluster, "queue", "delete", self.topic, "--force", "--yes")
        for group in ("reset", "other"):
            commit(self.cluster, group, self.topic, 2)
        restore = ("backup", "restore", self.place, "--only-offsets", "--groups", f"reset,{self.topic}")
        self.assertIn("would restore groups: reset\n", self.run_on(self.cluster, *restore, "--dry-run"))
        self.assertIn("overwrites the committed offsets of reset", self.run_on(self.cluster, *restore, code=2))
        self.assertIn("matches 'typo'", self.run_on(self.cluster, *restore, "--groups", "typo", "--yes", code=4))
        self.assertEqual(committed(self.cluster, "reset", self.topic), [(2, b"")])
        self.run_on(self.cluster, *restore, "--yes")
        self.assertEqual([committed(self.cluster, group, self.topic)[0][0] for group in ("reset", "other")], [1, 2])
        self.assertEqual([job.value for job in worker.take(1)], [b"unfinished"])
        self.target.nodes[0].client.create_topic(self.topic, 1, 1)
        self.assertIn("has another one of that name", self.run_on(self.target, *restore, "--yes", code=5))

    def test_a_new_name_that_a_subscriber_of_the_topic_would_read_too_is_refused(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        self.create()
        restore = ("backup", "restore", self.place, "--no-offsets", "--as", self.topic + "-before")
        self.run_on(self.cluster, "queue", "create", "prefixed", "--topics", self.topic + "*")
        self.assertIn("queue prefixed subscribes", self.run_on(self.cluster, *restore, code=5))
        self.run_on(self.cluster, "queue", "delete", "prefixed", "--yes")
        member = self.start(self.cluster, "consume", self.topic + "*", "--group", "prefixed")
        self.assertEqual(member.stdout.readline(), "a\n")
        self.assertIn("group prefixed subscribes", self.run_on(self.cluster, *restore, code=5))

    def test_until_fails_unless_the_backup_has_that_time_or_is_named(self):
        self.create_topic()
        self.client.write(self.topic, b"a", b"b")
        first = self.create()
        restore = ("restore", "--topics", self.topic, "--until", first["end_time_ms"] + 1)
        self.assertIn("before --until", self.backup(*restore, code=5))
        self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 1, "--yes")
        self.create()
        self.assertRegex(self.backup(*restore, code=5), rf"earlier backup {first['id']} has, in these topics: {self.topic} \(trimmed\)")
        self.assert_no_topic()
        self.backup(*restore, "--backup", first["id"])
        self.assertEqual(self.target.nodes[0].client.values(self.topic), [b"a", b"b"])

    def test_a_full_disk_can_be_pruned(self):
        mount = ("unshare", "--map-root-user", "--mount", "sh", "-ec")
        if subprocess.run([*mount, f"mount -t tmpfs none {self.folder}"], capture_output=True).returncode != 0:
            self.skipTest("this user may not make a mount namespace")
        self.create_topic()
        self.client.write(self.topic, b"a")
        create = f'"$0" -b {self.cluster.addresses()} backup create {self.place} --topics {self.topic} --full'
        script = f"""mount -t tmpfs -o size=1m none {self.folder}; {create}; {create}
                     cat /dev/zero >{self.folder}/filler || "$0" backup prune {self.place} --keep 1 --yes"""
        done = subprocess.run([*mount, script, cli()], env=self.environment, capture_output=True, text=True, timeout=120)
        self.assertIn("deleted backup", done.stdout, done.stderr)

    def test_a_restore_changes_nothing_if_one_topic_exists(self):
        self.create_topic()
        self.client.create_topic(self.topic + ".z", 1, 1)
        self.create()
        self.target.nodes[0].client.create_topic(self.topic + ".z", 1, 1)
        self.assertIn(self.topic + ".z", self.backup("restore", code=5))
        self.assertEqual(self.run_on(self.target, "topic", "list").count(self.topic), 1)
        self.assertIn("exactly one topic", self.backup("restore", "--as", "other", code=2))

    def test_until_ends_before_the_first_later_batch_and_clamps_committed_offsets(self):
        self.create_topic()
        self.client.write(self.topic, b"good", b"good")
        until = self.client.fetch(self.topic).batches[0].append_timestamp_ms
        wait_until("the clock has advanced", lambda: now_ms() > until)
        self.client.write(self.topic, b"mistake")
        commit(self.cluster, "until", self.topic, 3)
        first = self.create()["id"]
        self.create()
        arguments = ("backup", "restore", self.place, "--topics", self.topic, "--until", until, "--as", "before")
        self.assertIn(first, self.run_on(self.cluster, *arguments))
        self.assertEqual(self.client.values("before"), [b"good", b"good"])
        self.assertEqual(committed(self.cluster, "until", "before"), [(2, b"")])
        self.assertEqual(committed(self.cluster, "until", self.topic), [(3, b"")])
        too_early = self.start(self.target, "backup", "restore", self.place, "--topics", self.topic, "--until", until - 1)
        self.assertIn("an older backup", too_early.communicate(timeout=60)[1])

    def test_retention_that_would_delete_restored_records_stays_off_and_is_reported(self):
        century, day = str(100 * 365 * 86_400_000), 86_400_000
        soon = str(now_ms() - APPEND_TIME_MS + day // 2)
        for name, retention in ((self.topic, soon), (self.topic + ".long", century)):
            create_copy(self.client, name, replication_factor=1, retention_ms=retention)
            self.assert_written(send(self.client, name, copy_item(0, 5, b"old"))[0])
        self.create()
        output = self.backup("restore", "--topics", self.topic + "*", "--quiet")
        self.assertIn(f"flotilla -b {self.target.addresses()} topic alter {self.topic} --set retention_ms={soon}\n", output)
        self.assertEqual(output.count("topic alter"), 1)
        target = self.target.nodes[0].client
        self.assertEqual([describe(target, name).config["retention_ms"] for name in (self.topic, self.topic + ".long")], ["-1", century])
        self.assert_restored()
        self.environment["XDG_CONFIG_HOME"] = str(self.folder / "config")
        self.run_on(self.target, "profile", "add", "new")
        again = self.backup("restore", "--topics", self.topic, "--profile", "new")
        self.assertIn(f"flotilla --profile new -b {self.target.addresses()} topic alter {self.topic} ", again)

    def test_verify_and_restore_name_a_flipped_bit_a_missing_file_and_a_cut_manifest(self):
        self.create_topic()
        self.client.write(self.topic, os.urandom(5000))
        self.create()
        data, manifest = self.data_files()[0], next(self.place.glob("manifests/*"))
        flipped = bytearray(data.read_bytes())
        flipped[-100] ^= 1
        for path, damaged in ((manifest, manifest.read_bytes()[:-9]), (data, None), (data, flipped)):
            self.assert_no_topic()
            intact = path.read_bytes()
            path.unlink()
            if damaged:
                path.write_bytes(damaged)
            for command in (["verify"], ["restore", "--topics", self.topic]):
                self.assertIn(str(path.relative_to(self.place)), self.backup(*command, code=1))
            path.write_bytes(intact)
        self.assertEqual(self.target.nodes[0].client.values(self.topic), [])
        self.assertIn("is intact", self.backup("verify"))
        self.backup("restore", "--topics", self.topic)
        self.assert_restored()

    def test_a_restore_advises_to_skip_a_damaged_block_and_then_has_all_others(self):
        self.create_topic()
        self.write_megabytes(4)
        self.create()
        data = self.data_files()[0]
        damaged = bytearray(data.read_bytes())
        damaged[len(damaged) // 2] ^= 1
        data.write_bytes(damaged)
        self.assertIn("--skip-damaged", self.backup("restore", code=1))
        for _ in range(2):
            (hole,) = json.JSONDecoder().raw_decode(self.backup("restore", "--skip-damaged", "-o", "json", code=8))[0]["holes"]
        start, end, records = contents(self.cluster, self.topic)[0]
        intact = [record for record in records if not hole["first_offset"] <= record[0] < hole["end_offset"]]
        self.assertEqual((hole["kind"], contents(self.target, self.topic)[0]), ("COPY_HOLE_KIND_DAMAGED", (start, end, intact)))
        self.assertGreater(len(intact), len(records) // 3)
        again = ["backup", "create", self.folder / "again", "--topics", self.topic]
        self.assertIn("mirror resolve", self.run_on(self.target, *again, code=8))
        self.run_on(self.target, "mirror", "resolve", "--to", self.target.addresses(), "--topics", self.topic, "--accept", "--yes")
        self.run_on(self.target, *again)

    def test_a_backup_reuses_the_files_of_one_that_has_failed(self):
        self.create_topic(transactions="true")
        self.write_megabytes(4)
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, b"open"))
        self.assertIn("the next backup reuses", self.backup("create", "--topics", self.topic, "--wait", "2s", code=7))
        producer.end(commit=True)
        created = self.create()
        self.assertLess(created["added_bytes"], created["size_bytes"] / 2)
        self.assertEqual(list(self.place.glob("checkpoints/*")), [])
        self.backup("prune", "--keep", 1, "--yes")
        self.backup("restore")
        self.assert_restored()

    def test_a_killed_restore_resumes_with_its_backup(self):
        self.create_topic()
        self.write_megabytes(4)
        commit(self.cluster, "resumed", self.topic, 1)
        first, expected = self.create()["id"], contents(self.cluster, self.topic)
        target = self.target.nodes[0].client
        restore = self.start(self.target, "backup", "restore", self.place, "--topics", self.topic, "--rate", "10KiB")
        wait_until("the copy exists", lambda: self.topic in self.run_on(self.target, "topic", "list"))
        wait_until("a part is restored", lambda: target.place(self.topic) > 0)
        restore.kill()
        self.assert_error(target.write(self.topic, b"too early").error, "TOPIC_IS_COPY")
        self.assertIn("interrupted restore", self.run_on(self.target, "produce", self.topic, stdin="too early\n", code=5))
        self.client.write(self.topic, b"later")
        self.create()
        self.assertIn(first, self.backup("restore", "--topics", self.topic))
        self.assertEqual(contents(self.target, self.topic), expected)
        self.assertEqual(committed(self.target, "resumed", self.topic), [(1, b"")])

    def test_an_interrupted_backup_is_none_and_harms_none(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        first = self.create()["id"]
        self.write_megabytes(4)
        for ending, code in ((signal.SIGTERM, 130), (signal.SIGKILL, -signal.SIGKILL)):
            create = self.start(self.cluster, "backup", "create", self.place, "--topics", self.topic, "--rate", "10KiB")
            self.assertTrue(any("%" in line for line in create.stderr))
            self.assertIn("STORE_LOCKED", self.try_to_prune(first))
            create.send_signal(ending)
            self.assertEqual(create.wait(timeout=60), code)
            self.assertEqual(self.backup("verify"), f"backup {first} is intact\n")
        self.create()
        self.backup("restore", "--topics", self.topic)
        self.assert_restored()

    def try_to_prune(self, backup_id):
        """The output of a prune that has an unused file to delete."""
        (self.place / "data" / backup_id / "00000099.data").write_bytes(b"unused")
        return self.backup("prune", "--keep", 1, "--yes", code=5)

    def test_a_backup_waits_for_an_open_transaction(self):
        self.create_topic(transactions="true")
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, b"open"))
        self.client.write(self.topic, b"acknowledged")
        self.assertIn(f"{self.topic}/0 is at offset 0 of 2", self.backup("create", "--topics", self.topic, "--wait", "300ms", code=7))
        create = self.start(self.cluster, "backup", "create", self.place, "--topics", self.topic)
        self.assertIn("%", create.stderr.readline())
        producer.end(commit=True)
        self.assertIn("2 records", create.communicate(timeout=60)[0])

    def test_offsets_of_an_active_group_fail_the_restore(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        commit(self.cluster, "busy", self.topic, 0)
        self.create()
        member = self.start(self.cluster, "consume", self.topic, "--group", "busy")
        self.assertEqual(member.stdout.readline(), "a\n")
        restore = ("backup", "restore", self.place, "--as", "beside")
        self.assertIn("busy", self.run_on(self.cluster, *restore, code=5))
        self.run_on(self.cluster, *restore, "--no-offsets")
        self.assert_written(self.client.write("beside", b"b"), base_offset=1)

    def test_trimmed_records_are_a_hole_in_every_output(self):
        self.create_topic()
        self.create()
        self.client.write(self.topic, b"a", b"b", b"c")
        self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 2, "--yes")
        self.assertEqual(self.create()["holes"], [{"topic": self.topic, "partition": 0, "first_offset": 0, "end_offset": 2,
                                                   "kind": "COPY_HOLE_KIND_TRIMMED", "accepted": False}])
        for output in (self.backup("verify"), self.backup("restore", "--topics", self.topic)):
            self.assertIn("offsets 0 to 1 were trimmed", output)
        self.assert_restored()

    def test_prune_asks_first_and_keeps_what_later_backups_need(self):
        self.create_topic()
        ids = []
        for value in (b"a", b"b"):
            self.client.write(self.topic, value)
            ids.append(self.create()["id"])
        self.assertIn("--yes", self.backup("prune", "--keep", 1, code=2))
        self.assertEqual(self.backup("prune", "--keep", 1, "--dry-run"), f"would delete backup {ids[0]}\n")
        self.assertEqual(self.backup("prune", "--older-than", "1d"), "")
        self.assertEqual(self.backup("prune", "--older-than", "1ms", "--yes"), f"deleted backup {ids[0]}\n")
        self.assertEqual([backup["id"] for backup in json.loads(self.backup("list", "-o", "json"))["backups"]], ids[1:])
        self.backup("restore", "--topics", self.topic)
        self.assert_restored()

    def test_backups_in_format_1_are_read(self):
        self.place = FORMAT_1
        backups = json.loads(self.backup("verify", "-o", "json"))["backups"]
        summaries = [(backup["record_count"], len(backup["holes"]), backup["access"]) for backup in backups]
        self.assertEqual(summaries, [(0, 0, False), (2, 1, False), (3, 0, True)])
        self.backup("restore")
        restored = contents(self.target, "golden")
        self.assertEqual([restored[0][:2], restored[1]], [(1, 5), (0, 0, [])])
        self.assertEqual([record[:2] for record in restored[0][2]], [(1, 1798286947857), (2, 1798286947857), (4, 1798286949299)])
        target = self.target.nodes[0].client
        self.assertEqual(target.values("golden"), [b"a" * 300, b"b" * 300, b"value"])
        self.assertEqual(describe(target, "golden").config["compression"], "zstd")
        self.assertEqual(committed(self.target, "golden", "golden"), [(3, b"note")])
        self.assertEqual(self.run_on(self.target, "kv", "get", "/golden/key").strip(), "value")

    def test_bad_input_gets_a_clear_error(self):
        self.create_topic()
        self.assertIn("No such file or directory", self.backup("list", code=4))
        self.assertIn("no topic matches 'typo'", self.backup("create", "--topics", "typo", code=4))
        self.assertIn("has no backup", self.backup("verify", code=4))
        self.create()
        self.assertIn("OTHER_CLUSTER", self.run_on(self.target, "backup", "create", self.place, code=5))
        self.assertIn("--access needs TLS", self.backup("create", "--access", code=6))
        self.assertIn("not a backup id", self.backup("verify", "--backup", "../x", code=2))
        self.assertIn("without --access", self.backup("restore", "--access", code=4))
        self.assertIn("--topics", self.backup("restore", "--topics", "typo", code=4))
        self.assertIn("--keep", self.backup("prune", code=2))
        self.assertIn("is not a size", self.backup("create", "--rate", "0", code=2))
        self.assertIn("neither a directory nor", self.run_on(self.cluster, "backup", "list", "gs://bucket", code=2))
        self.assertIn("did not expand", self.run_on(self.cluster, "backup", "list", "~/backups", code=2))
        self.assertIn("needs a unit", self.backup("prune", "--older-than", "30", "--yes", code=2))

    def test_fencing_tokens_and_revisions_grow_across_a_restore_without_topics(self):
        def token(cluster):
            return int(self.run_on(cluster, "lock", "run", "/locks/nightly", "--", "printenv", "FLOTILLA_LOCK_TOKEN"))

        with Cluster(1) as lost, Cluster(3) as new:
            keys = [f"/root{number}/key" for number in range(8)]
            for key in keys * 2:
                self.run_on(lost, "kv", "put", key, "value")
            self.run_on(lost, "backup", "create", self.place)
            after_the_backup = max(token(lost) for _ in range(3))
            self.run_on(new, "backup", "restore", self.place)
            revisions = [json.loads(self.run_on(new, "kv", "get", key, "-o", "json"))["revision"] for key in keys]
            self.assertGreater(min(*revisions, token(new)), after_the_backup + 10**12)

    def test_a_backup_without_topics_is_a_warning(self):
        with Cluster(1) as empty:
            self.assertIn("the backup has no topic", self.start(empty, "backup", "create", self.place).communicate(timeout=60)[1])

    @long_scene
    def test_a_key_whose_tombstone_was_removed_between_backups_is_not_revived(self):
        self.create_topic(cleanup="compact", tombstone_retention_ms="0")

        def produce(lines):
            self.run_on(self.cluster, "produce", self.topic, "-K", "=", "--tombstones", stdin=lines)

        def tombstone_is_removed():
            produce(f"filler={'x' * 600_000}\n" * 2)
            return all(record.key != b"gone" for _, record in self.client.read(self.topic)[0])

        produce("gone=1\nstays=2\n")
        self.create()
        produce("gone=\n")
        wait_until("compaction has removed the tombstone", tombstone_is_removed, timeout_s=120)
        wait_until("compaction has ended", lambda: metric(self.cluster, "flotilla_cleanings_total", self.topic))
        output, notices = self.start(self.cluster, "backup", "create", self.place, "--topics", self.topic).communicate(timeout=60)
        self.assertIn("backed up in full: compaction removed tombstones", notices)
        self.assertNotIn("hole", output)
        self.backup("restore", "--topics", self.topic)
        self.assertEqual(self.run_on(self.target, "get", self.topic, "stays"), "2\n")
        self.run_on(self.target, "get", self.topic, "gone", code=4)


class LeaderlessBackupTest(BackupScene):
    NODES = 3

    def test_everything_else_is_saved_and_no_command_takes_the_backup_for_complete(self):
        self.client.create_topic(self.topic, 3, 1)
        self.client.create_topic(self.topic + ".compacted", 3, 1, config={"cleanup": "compact"})
        self.client.create_topic(self.topic + ".replicated", 1, 3)
        metrics = self.folder / "backup.prom"
        for partition in range(3):
            self.assert_written(self.client.write(self.topic, b"first", partition=partition))
        complete = self.create("--metrics-file", metrics)["id"]
        last_success = metrics.read_text()
        for partition in range(3):
            self.assert_written(self.client.write(self.topic, b"second", partition=partition))
        self.assert_written(self.client.write(self.topic + ".replicated", b"new"))
        commit(self.cluster, "billing", self.topic, 2)
        down = self.cluster.leader_of(self.topic)
        down.kill()
        listed = ("partition", "list", self.topic, "--leaderless")
        wait_until("the partition is leaderless", lambda: self.topic in self.run_on(self.cluster, *listed))

        named = f"is incomplete: partition {self.topic}/0 had no leader, so its records from offset 1 on are missing"
        self.assertIn(named, self.backup("create", "--metrics-file", metrics, "--timeout", "10s", code=8))
        self.assertEqual(metrics.read_text(), last_success)
        self.assertIn(named, self.backup("verify", code=8))
        self.assertIn("had no leader", self.backup("prune", "--keep", 1, "--yes", code=9))
        backups = json.loads(self.backup("list", "-o", "json"))["backups"]
        self.assertEqual((backups[0]["id"], backups[0]["unavailable_partitions"]), (complete, []))
        self.assertIn({"topic": self.topic, "partition": 0, "end_offset": 1}, backups[1]["unavailable_partitions"])
        self.backup("restore", "--topics", self.topic + ".replicated")
        self.assertIn(named, self.backup("restore", code=8))
        self.assertEqual([end for _, end, _ in contents(self.target, self.topic).values()], [1, 2, 2])
        self.assertEqual(self.target.nodes[0].client.values(self.topic + ".replicated"), [b"new"])
        self.assertEqual(committed(self.target, "billing", self.topic), [(1, b"")])

        self.cluster.heal()
        self.assertEqual(self.create()["record_count"], 7)
        self.backup("verify")
        self.backup("prune", "--keep", 1, "--yes")


@long_scene
class BackupUnderLoadTest(BackupScene):
    NODES = 3

    def test_a_backup_under_load_has_everything_that_was_acknowledged_before_it(self):
        self.create_topic(4)
        with Load(self.cluster, self.topic) as load:
            load.wait_for(2000)
            self.create()
            self.nodes[2].kill()
            load.wait_for(2000)
            acknowledged = [self.client.place(self.topic, partition=partition) for partition in range(4)]
            self.create()
            load.wait_for(100)
        self.cluster.heal()
        self.backup("verify")
        self.backup("restore")
        restored = contents(self.target, self.topic)
        for partition, (_, _, records) in contents(self.cluster, self.topic).items():
            end = restored[partition][1]
            self.assertGreaterEqual(end, acknowledged[partition])
            self.assertEqual(restored[partition], (0, end, records[:end]))

    def test_a_committed_offset_is_never_ahead_of_the_records_of_its_transaction(self):
        self.create_topic(2, transactions="true")
        producer, stopping, acknowledged = TransactionalProducer(self.client, self.topic), threading.Event(), []

        def work():
            while not stopping.is_set():
                number = len(acknowledged)
                for value in (b"aborted", b"%d" % number):
                    producer.begin()
                    for partition in (0, 1):
                        self.assert_written(producer.write(self.topic, value, partition=partition))
                    commit(self.cluster, "worker", self.topic, number + 1, transaction_id=producer.transaction_id)
                    producer.end(commit=value != b"aborted")
                acknowledged.append(number)

        backups = []
        with concurrent.futures.ThreadPoolExecutor() as pool:
            worker = pool.submit(work)
            try:
                for _ in range(4):
                    goal = len(acknowledged) + 2
                    wait_until("more transactions have committed", lambda: worker.done() or len(acknowledged) >= goal)
                    backups.append((len(acknowledged), self.create()["id"]))
            finally:
                stopping.set()
            worker.result()
        for before, backup_id in backups:
            self.backup("restore", "--backup", backup_id, "--as", backup_id)
            ((offset, _),) = committed(self.target, "worker", backup_id)
            self.assertGreaterEqual(offset, before)
            for partition in (0, 1):
                values = self.target.nodes[0].client.values(backup_id, partition)
                self.assertEqual(values, [b"%d" % number for number in range(max(offset, len(values)))])


class LeaderlessCoordinatorBackupTest(BackupScene):
    NODES = 5

    @long_scene
    def test_the_backup_has_the_new_records_and_the_previous_offsets_queues_and_keys(self):
        self.client.create_topic(self.topic, 1, 5)
        self.assert_written(self.client.write(self.topic, b"first"))
        commit(self.cluster, "billing", self.topic, 1)
        self.run_on(self.cluster, "queue", "create", "mailer", "--topics", self.topic)
        self.run_on(self.cluster, "kv", "put", "/a", "old")
        self.backup("create")
        self.assert_written(self.client.write(self.topic, b"second"))
        commit(self.cluster, "billing", self.topic, 2)
        self.run_on(self.cluster, "kv", "put", "/a", "new")
        listed = json.loads(self.run_on(self.cluster, "partition", "list", "-o", "json"))["partitions"]
        coordinator = next(one["partition"] for one in listed if one["topic"]["name"] == "coordinators")
        for node in [self.cluster.node_with_id(replica["node_id"]) for replica in coordinator["replicas"][:2]]:
            node.kill()
        self.addCleanup(self.cluster.heal)
        wait_until("it is leaderless", lambda: "system/coordinators" in self.run_on(self.cluster, "partition", "list", "--leaderless"))

        named = r"is incomplete: partition system/coordinators/\d+ had no leader, so all committed offsets"
        self.assertRegex(self.backup("create", "--timeout", "10s", code=8), named)
        self.assertRegex(self.backup("restore", code=8), named)
        self.assertEqual(self.target.nodes[0].client.values(self.topic), [b"first", b"second"])
        self.assertEqual(committed(self.target, "billing", self.topic), [(1, b"")])
        self.assertRegex(self.backup("restore", "--only-offsets", "--yes", code=8), named)
        self.assertIn("mailer", self.run_on(self.target, "queue", "list"))
        self.assertEqual(self.run_on(self.target, "kv", "get", "/a").strip(), "old")


if __name__ == "__main__":
    main()
