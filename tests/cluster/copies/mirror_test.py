"""`flotilla mirror` between two clusters."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import grpc

from calls import TIMEOUT_S, reason_name
from copied_queues import Worker
from flotilla.v1 import admin_pb2, group_pb2, group_pb2_grpc, metadata_pb2
from mirror_scene import MirrorScene, commit, committed, contents, described
from nodes import PATIENCE_S, Cluster, wait_until
from open_transactions import TransactionalProducer
from operations import Operations
from ports import free_ports
from scene import long_scene, main
from secured import Secured, run_cli, said

MANUAL = pathlib.Path(__file__).parents[3] / "deploy/docs/disaster-recovery.md"


class TwoSites(MirrorScene):
    def create(self, *values, suffix="", partitions=1, **config):
        self.source.create_topic(self.topic + suffix, partitions, 1, config=config)
        if values:
            self.write(self.source, *values, topic=self.topic + suffix)

    def trim(self, before_offset):
        request = admin_pb2.TrimPartitionRequest(partition={"topic": {"name": self.topic}}, before_offset=before_offset)
        self.source.admin.TrimPartition(request, timeout=TIMEOUT_S)

    def open_transaction(self, *values):
        producer = TransactionalProducer(self.source, f"{self.topic}-id")
        producer.begin()
        self.assertFalse(producer.write(self.topic, *values).HasField("error"))
        return producer

    def refusal(self, client):
        return reason_name(client.write(self.topic, b"refused").error)

    def wait_for_values(self, client, values, topic=None):
        name = topic or self.topic
        wait_until(f"{name} has {values}", lambda: described(client, name) and client.values(name) == values)


class FollowingTest(TwoSites):
    def test_a_running_mirror_follows_topics_partitions_settings_and_offsets(self):
        mirror = self.start_mirror()
        self.create(b"a", b"b")
        self.wait_for_values(self.sink, [b"a", b"b"])
        self.assertEqual(self.refusal(self.sink), "TOPIC_IS_COPY")

        self.source.admin.AddPartitions(admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=2), timeout=TIMEOUT_S)
        self.at(self.east, f"topic alter {self.topic} --retention 1d")
        self.write(self.source, b"c", partition=1)
        commit(self.source, self.topic, self.topic, 1, partition=1)
        wait_until("the offset arrives", lambda: committed(self.sink, self.topic) == {(self.topic, 1): 1})
        self.assert_equal_sites()
        self.assertEqual(described(self.sink, self.topic).config["retention_ms"], "86400000")
        wait_until("three records are counted", lambda: mirror.metrics()["flotilla_mirror_records_total"] == 3)
        self.assertRegex(self.forward("status").stdout, rf"\n{self.topic} +copying +0 ")

        self.at(self.east, f"topic delete {self.topic} --yes")
        self.wait_for_state("SOURCE_DELETED")
        self.assertEqual(self.sink.values(self.topic), [b"a", b"b"])
        self.assertEqual(mirror.stop(), 0)

    def test_the_lag_time_grows_while_a_round_waits_for_a_frozen_source(self):
        self.create(b"a")
        mirror, lag = self.start_mirror(), f'flotilla_mirror_lag_seconds{{topic="{self.topic}"}}'
        self.wait_for_values(self.sink, [b"a"])
        wait_until("there is no lag", lambda: mirror.metrics().get(lag) == 0 and self.status()[self.topic].get("lag_ms") == "0")
        self.east.nodes[0].pause()
        self.addCleanup(self.east.heal)
        metrics = wait_until("the metric grows", lambda: (now := mirror.metrics())[lag] > 5 and now)
        self.assertEqual(metrics["flotilla_mirror_failing"], 0, "the round has not timed out yet")
        mirror.kill()
        status = wait_until("the status shows it", lambda: int((now := self.status()[self.topic])["lag_ms"]) > 5000 and now)
        self.assertEqual(status["state"], "COPY_STATE_COPYING")

    def test_an_offset_waits_for_the_outputs_before_it(self):
        self.create(transactions="true")
        self.create(b"job", suffix=".in")
        producer = self.open_transaction(b"aborted")
        self.write(self.source, b"output")
        commit(self.source, self.topic, f"{self.topic}.in", 1)
        mirror = self.start_mirror()
        self.wait_for_values(self.sink, [b"job"], f"{self.topic}.in")
        reports = set()
        wait_until("three reports", lambda: reports.add(str(self.status().get(self.topic, {}).get("report"))) or len(reports) > 3)
        self.assertEqual(self.status()[self.topic]["lag_records"], "2")
        mirror.wait_for_log(f"held back by an open transaction in topic {self.topic}\n")
        wait_until("it is reported", lambda: "open transaction" in self.status()[self.topic]["report"].get("offsets_problem", ""))
        self.at_west_alone("status", status=9)
        self.assertNotIn(self.topic, self.at(self.west, "group list").stdout)

        producer.end(commit=False)
        wait_until("the offset arrives", lambda: committed(self.sink, self.topic))
        self.assertEqual(list(contents(self.sink, self.topic)[0][1]), [1])

    def test_offsets_and_queues_that_were_changed_at_the_destination_are_repaired(self):
        self.create(b"a", b"b", b"c", partitions=2)
        self.write(self.source, b"d", partition=1)
        commit(self.source, self.topic, self.topic, 1)
        self.at(self.east, f"queue create {self.topic} --topics {self.topic}")
        self.at(self.east, f"queue create {self.topic}.waits --topics {self.topic}.later*")
        self.forward("run --until-end")
        self.assertRegex(self.forward("verify").stdout, rf"\n{self.topic} +equal +4 +0\n")
        commit(self.sink, self.topic, self.topic, 1, partition=1)
        self.assertIn("is ahead of the source in partition 1", self.forward("verify", status=9).stdout)
        commit(self.sink, self.topic, self.topic, 2)
        self.assertIn("is ahead of the source in partition 0 and 1 more", self.forward("verify", status=9).stdout)
        commit(self.sink, "local", self.topic, 2)
        west = Worker(self.sink, self.topic)

        def work_off():
            west.finish(*west.take(4))

        self.start_mirror()
        for change in (lambda: commit(self.sink, self.topic, self.topic, 3), lambda: self.at(self.west, f"group delete {self.topic} --yes"),
                       work_off, lambda: self.at(self.west, f"queue delete {self.topic} --yes")):
            change()
            wait_until("the offsets are repaired", lambda: committed(self.sink, self.topic) == {(self.topic, 0): 1})
            wait_until("the queue is repaired", lambda: west.counts().done_total == 0)
        self.assertEqual(committed(self.sink, "local"), {(self.topic, 0): 2})
        self.at(self.west, f"queue describe {self.topic}.waits")
        self.forward("verify")

    def test_a_topic_in_the_way_is_reported_and_unchanged(self):
        self.create(b"east")
        self.create(b"other", suffix=".other")
        self.sink.create_topic(self.topic, 1, 1)
        self.assertIn("not a copy", self.forward("run --until-end", status=9).stdout)
        self.assertIn(f"held back by topic {self.topic},", self.at_west_alone("status", status=9).stdout)
        self.assertEqual(self.write(self.sink, b"west"), 0)
        self.assert_equal_sites(f"{self.topic}.other")
        self.assertIn("no copy", self.forward("promote --yes", status=5).stderr)
        self.write(self.source, b"still writable")

    def test_a_pattern_that_matches_nothing_is_named(self):
        self.create(b"a")
        commit(self.source, "matched", self.topic, 1)
        log = self.forward("run --until-end --topics typo --groups matched,tpyo").stderr
        self.assertEqual(log.count("'typo' matches no topic"), 1, log)
        self.assertEqual(log.count("'tpyo' matches no group"), 1, log)
        self.assertNotIn("warning", self.forward("run --until-end --groups matched").stderr)
        for promote in (self.forward, self.at_west_alone):
            self.assertIn("'typo' matches no copy", promote("promote --topics typo", status=2).stderr)
        status = self.at_west_alone("status --topics typo", status=4)
        self.assertIn("'typo' matches no copy", status.stderr)
        self.assertIn(self.topic, status.stdout)
        self.assertIn("'typo'; check --topics", self.forward("verify --topics typo", status=4).stderr)

    def test_wrong_command_lines(self):
        east, west = self.address(self.east), self.address(self.west)
        nobody = f"127.0.0.1:{free_ports(1)[0]}"
        timeout = f"{PATIENCE_S * 100:.0f}ms"  # also limits the calls to the cluster that is up
        for arguments, status, message in [
            (f"run --from {east} --to {east}", 2, "same cluster"),
            (f"run --from {east} --to wset", 4, "no profile 'wset'"),
            (f"run --from {east} --to kafka://{west}", 2, "--to must be a Flotilla cluster"),
            (f"run --from kafka://{east} --to {west} --access", 2, "--access needs"),
            (f"run --from {east} --to {west} --rate fast", 2, "--rate"),
            (f"run --from {east} --to {west} --metrics-listen {west}", 5, "--metrics-listen"),
            (f"run --from {east} --to {west} --topics typo --until-end", 4, "typo; check --topics, and that --from and --to"),
            (f"run --from {nobody} --to {west} --until-end --timeout {timeout}", 3, "hint: check --from"),
            (f"status --to {nobody}", 3, "hint: check --to"),
            (f"promote --to {west} --topics typo --yes", 4, "no copy"),
            (f"resolve --to {west} --topics typo --failback", 2, "needs --from"),
        ]:
            with self.subTest(arguments):
                self.assertIn(message, self.run_flotilla("mirror", *arguments.split(), status=status).stderr)


class SwappedSitesTest(TwoSites):
    def test_a_mirror_with_nothing_to_copy_warns(self):
        self.create(b"a")
        self.forward("run --until-end")
        swapped = self.run_flotilla("mirror", "run", "--until-end", "--from", self.address(self.west), "--to", self.address(self.east))
        self.assertIn("--from and --to are not swapped", swapped.stderr)


class HolesTest(TwoSites):
    def fall_behind_a_trim(self):
        self.at(self.east, f"produce {self.topic} -K =", typed="a=0\n")
        self.forward("run --until-end")
        for lines in ("b=1\nc=2\n", "d=3\n"):
            self.at(self.east, f"produce {self.topic} -K =", typed=lines)
        self.trim(3)

    def test_a_trim_before_the_first_copy_is_no_hole(self):
        self.create(b"a")
        self.write(self.source, b"b")
        self.trim(1)
        self.forward("run --until-end")
        self.assert_equal_sites()
        self.at_west_alone("status")

    def test_trimmed_records_are_named_in_status_log_and_metrics(self):
        self.create()
        self.fall_behind_a_trim()
        mirror = self.start_mirror()
        mirror.wait_for_log("offsets 1 to 2 were trimmed")
        self.wait_for_values(self.sink, [b"0", b"3"])
        wait_until("the metric", lambda: mirror.metrics().get(f'flotilla_mirror_trimmed_offsets{{topic="{self.topic}"}}') == 2)
        self.assertIn("offsets 1 to 2 were trimmed", self.at_west_alone("status", status=9).stdout)
        self.at_west_alone("resolve --accept", status=2)
        self.at_west_alone("resolve --accept --yes")
        self.assertIn("(accepted)", self.at_west_alone("status").stdout)

    def test_missed_tombstones_stop_a_topic_until_they_are_accepted(self):
        self.create(cleanup="compact,delete")
        self.fall_behind_a_trim()
        self.assertIn("tombstones", self.forward("run --until-end", status=9).stdout)
        self.assertEqual(self.sink.values(self.topic), [b"0"])
        self.assertIn("is stopped", self.forward("promote --yes", status=5).stderr)
        self.at_west_alone("resolve --accept --yes")
        self.forward("run --until-end")
        self.assertEqual(self.sink.values(self.topic), [b"0", b"3"])

    def test_a_recreated_topic_is_never_mixed_into_the_copy(self):
        self.create(b"old")
        mirror = self.start_mirror()
        self.wait_for_values(self.sink, [b"old"])
        self.at(self.east, f"topic delete {self.topic} --yes")
        self.create(b"new", b"newer")
        mirror.wait_for_log("stopped .* created again")
        wait_until("the metric", lambda: mirror.metrics()[f'flotilla_mirror_stopped{{topic="{self.topic}"}}'] == 1)
        refusal = self.at_west_alone("resolve --accept --yes", status=5).stderr
        self.assertIn(f"resolve --to DESTINATION --topics {self.topic} --recopy", refusal)
        self.assertEqual(self.sink.values(self.topic), [b"old"])
        self.at_west_alone("resolve --recopy --yes")
        self.wait_for_values(self.sink, [b"new", b"newer"])


class OlderDirectoryTest(TwoSites):
    def test_mirrors_verify_and_a_backup_notice_that_offsets_were_written_again(self):
        node = self.east.nodes[0]
        self.create(b"kept")
        node.stop()
        shutil.copytree(node.data_dir, self.folder / "older")
        self.east.heal()
        self.write(self.source, b"undone")
        self.at(self.east, f"backup create {self.folder}/backups")
        mirror = self.start_mirror()
        self.wait_for_values(self.sink, [b"kept", b"undone"])
        with Cluster(1) as north:
            self.run_flotilla(*self.mirror_arguments("run --until-end", self.east, north))
            mirror.process.send_signal(signal.SIGSTOP)
            node.stop()
            shutil.rmtree(node.data_dir)
            shutil.copytree(self.folder / "older", node.data_dir)
            self.east.heal()
            self.write(self.source, b"new", b"newer")

            self.assertIn("the record at offset 1 differs", self.forward("verify", status=9).stdout)
            mirror.process.send_signal(signal.SIGCONT)
            mirror.wait_for_log("stopped .* lost at the source")
            self.assertEqual(self.sink.values(self.topic), [b"kept", b"undone"])
            copied = self.run_flotilla(*self.mirror_arguments("run --until-end", self.east, north), status=9)
            self.assertIn("lost at the source", copied.stdout)
        self.assertIn("backed up in full", self.at(self.east, f"backup create {self.folder}/backups").stderr)
        self.at(self.west, f"backup restore {self.folder}/backups --as restored")
        self.assertEqual(self.sink.values("restored"), [b"kept", b"new", b"newer"])


class FailoverTest(TwoSites):
    def test_a_queue_continues_at_the_destination_with_its_unfinished_jobs_and_dead_letters(self):
        self.create(b"done", b"dead", b"in flight", b"done later")
        east, west = Worker(self.source, self.topic), Worker(self.sink, self.topic)
        done, dead, _, done_later = east.take(4)
        east.finish(done, reject=dead)
        self.forward("run --until-end")
        self.assertEqual(described(self.sink, f"{self.topic}.dead").config["dead_letters_of"], self.topic)
        early = west.take(2)
        self.assertEqual([job.value for job in early], [b"in flight", b"done later"])
        self.assertIn("queues with workers", self.forward("run --until-end", status=9).stderr)
        self.assertIn("nothing was changed", self.forward("promote --yes", status=5).stderr)
        west.finish(*early)

        east.finish(done_later)
        self.forward("promote --yes")
        self.assertEqual(west.redrive(), 1)
        remaining = west.take(2)
        self.assertCountEqual([job.value for job in remaining], [b"in flight", b"dead"])
        west.finish(*remaining)
        self.forward("run --until-end")
        self.assertEqual((west.counts().ready, west.counts().done_total), (0, 4))

    def test_a_planned_failover_names_and_aborts_open_transactions(self):
        self.create(b"a", transactions="true")
        self.forward("run --until-end")
        self.open_transaction(b"aborted")
        self.write(self.source, b"b")
        commit(self.source, self.topic, self.topic, 1)
        self.assertRegex(self.forward("promote --yes --wait 0s", status=5).stderr, f"still open: .*{self.topic}-id")
        self.assertEqual((self.refusal(self.source), self.refusal(self.sink)), ("TOPIC_READ_ONLY", "TOPIC_IS_COPY"))

        self.assertRegex(self.forward("promote --yes --wait 0s --abort-transactions").stderr, f"aborted .*{self.topic}-id")
        self.assert_equal_sites()
        self.assertEqual(committed(self.sink, self.topic), {(self.topic, 0): 1})
        self.assertEqual(self.write(self.sink, b"c"), 3)
        self.forward("promote")  # nothing is left to confirm

    def test_mirrors_in_both_directions_follow_each_promotion_in_place(self):
        self.create(b"0", record_bytes_max="2000000")
        ids = [described(self.source, self.topic).topic.topic_id]
        self.start_mirror()
        self.start_mirror(back=True)
        values = [b"0"]
        self.wait_for_values(self.sink, values)
        for promote, writable, copy in [(self.forward, self.sink, self.source), (self.backward, self.source, self.sink)] * 2:
            promote("promote --yes")
            values.append(str(len(values)).encode())
            self.write(writable, values[-1])
            self.wait_for_values(copy, values)
            ids.append(described(self.source, self.topic).topic.topic_id)
        self.assertEqual(len(set(ids)), 1)
        self.assertEqual(dict(described(self.source, self.topic).config), {"record_bytes_max": "2000000"})
        self.assert_equal_sites()

    def test_a_mirror_with_older_offsets_does_not_undo_those_of_a_promotion(self):
        self.create(b"a", b"b")
        commit(self.source, self.topic, self.topic, 2)
        self.forward("run --until-end")
        groups = group_pb2_grpc.GroupServiceStub(self.sink.channel)
        older = group_pb2.CommitOffsetsRequest(group=self.topic, offsets=[{"topic": {"name": self.topic}, "offset": 1}], copies_only=True)
        promoted = threading.Event()

        def commit_older_offsets():
            while not promoted.is_set():
                with contextlib.suppress(grpc.RpcError):  # MODE_CHANGED, once the copy is read-only
                    groups.CommitOffsets(older, timeout=TIMEOUT_S)

        with ThreadPoolExecutor() as pool:
            pool.submit(commit_older_offsets)
            try:
                wait_until("the older offset", lambda: committed(self.sink, self.topic) == {(self.topic, 0): 1})
                self.forward("promote --yes")
            finally:
                promoted.set()
        self.assertEqual(committed(self.sink, self.topic), {(self.topic, 0): 2})

    def test_a_group_with_members_at_the_destination_fails_the_commands(self):
        self.create(b"a", b"b")
        self.forward("run --until-end")
        commit(self.source, self.topic, self.topic, 2)
        groups = group_pb2_grpc.GroupServiceStub(self.sink.channel)
        member = {"group": self.topic, "member": "early"}
        groups.JoinGroup(group_pb2.JoinGroupRequest(**member, topics=[self.topic], session_ms=300_000, max_wait_ms=0), timeout=TIMEOUT_S)
        self.assertIn(f"cannot be copied: {self.topic};", self.forward("run --until-end", status=9).stderr)
        self.assertIn("committed offsets: skipped", self.at_west_alone("status", status=9).stdout)
        self.assertIn("nothing was changed", self.forward("promote --yes", status=5).stderr)
        self.assertEqual((self.write(self.source, b"c"), self.refusal(self.sink)), (2, "TOPIC_IS_COPY"))
        self.forward("run --until-end --groups others")
        self.at_west_alone("status")

        groups.LeaveGroup(group_pb2.LeaveGroupRequest(**member), timeout=TIMEOUT_S)
        self.forward("promote --yes")
        self.assertEqual(committed(self.sink, self.topic), {(self.topic, 0): 2})

    def test_an_interrupted_promotion_is_finished_by_the_next(self):
        self.create(b"a")
        self.forward("run --until-end")
        copy = described(self.sink, self.topic)
        mode = metadata_pb2.TOPIC_MODE_READ_ONLY
        request = admin_pb2.SetTopicModeRequest(topic=copy.topic, mode=mode, expected_version=copy.mode_version)
        self.sink.admin.SetTopicMode(request, timeout=TIMEOUT_S)
        self.write(self.source, b"b")
        self.assertIn("promoting", self.at_west_alone("status", status=9).stdout)
        self.forward("promote --yes")
        self.assertEqual(self.write(self.sink, b"c"), 2)

    def test_an_unplanned_failover_says_what_is_missing_and_the_failback_saves_it(self):
        self.create(b"both", transactions="true")
        producer = self.open_transaction(b"east 1", b"east 2")
        mirror = self.start_mirror()
        wait_until("the lag is reported", lambda: self.status().get(self.topic, {}).get("lag_records") == "2")
        mirror.kill()
        producer.end(commit=True)

        asked = self.at_west_alone("promote", status=2).stderr
        self.assertIn("offsets 1 to 2 were not copied", asked)
        self.assertIn("a transaction may be partly copied", asked)
        self.assertEqual(self.refusal(self.sink), "TOPIC_IS_COPY")
        self.at_west_alone("promote --yes")
        self.assertEqual(self.write(self.sink, b"west"), 1)
        self.assertIn("offsets 1 to 2 were not copied", self.at_west_alone("status", status=9).stdout)

        self.assertIn("--failback", self.backward("run --until-end", status=9).stdout)
        self.assertRegex(self.backward("resolve --failback --yes", status=5).stderr, "(?s)offsets 1 to 2 .*--save")
        (self.folder / "file").touch()
        failed = run_cli(*self.mirror_arguments(f"resolve --failback --yes --save {self.folder}/file/saved", self.west, self.east))
        self.assertIn("no topic was replaced", failed.stderr)
        self.assertEqual(self.source.values(self.topic), [b"both", b"east 1", b"east 2"])

        self.backward(f"resolve --failback --yes --save {self.folder}/saved")
        self.backward("run --until-end")
        self.assertEqual(self.source.values(self.topic), [b"both", b"west"])
        self.at(self.east, f"backup restore {self.folder}/saved --topics {self.topic} --as saved --yes")
        self.assertEqual(self.source.values("saved"), [b"both", b"east 1", b"east 2"])

    def test_an_old_site_without_records_of_its_own_needs_no_backup(self):
        self.create(b"a")
        self.forward("run --until-end")
        for promote in (self.forward, self.at_west_alone):
            self.assertIn("nothing was changed; the promotion", promote("promote --dry-run").stdout)
        self.assertEqual((described(self.source, self.topic).mode_version, self.refusal(self.sink)), (0, "TOPIC_IS_COPY"))
        self.at_west_alone("promote --yes")
        self.assertEqual(dict(described(self.sink, self.topic).config), {})
        self.write(self.sink, b"b")
        for command in ("status", "verify", "run --until-end"):
            self.assertIn("writable at both clusters", self.forward(command, status=9).stdout)
        self.assertIn("writable at both clusters", self.at_west_alone("status", status=9).stdout)
        self.assertIn("writable at both clusters", self.forward("promote --yes", status=5).stderr)
        self.assertIn("in place", self.backward("resolve --failback --yes").stderr)
        self.backward("run --until-end")
        self.assert_equal_sites()


class FencingTest(TwoSites):
    def test_fencing_tokens_grow_across_a_failover_and_a_failback(self):
        def token(cluster):
            return int(self.at(cluster, "lock run /billing/nightly -- printenv FLOTILLA_LOCK_TOKEN").stdout)

        self.create(b"a")
        self.forward("run --until-end")
        at_east = max(token(self.east) for _ in range(3))
        self.assertLess(token(self.west), at_east)
        self.forward("promote --yes")
        at_west = token(self.west)
        self.assertGreater(at_west, token(self.east) + 10**12)
        self.backward("run --until-end")
        self.backward("promote --yes")
        self.assertGreater(token(self.east), at_west)


class AccessTest(MirrorScene):
    """Both clusters have access control. The profiles east and west are a user with the grants of the manual."""

    GRANTS = {
        "east": ["read,describe topic:* group:* queue:*"],
        "west": [
            "create,alter,delete,read,write,describe topic:*",
            "read,alter,describe group:*",
            "alter queue:*",
            re.search(r"`(read,write)` on `(path:.*?)`", MANUAL.read_text()).expand(r"\1 \2"),
        ],
    }

    @classmethod
    def setUpClass(cls):
        directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_mirror_")))
        cls.secured = Secured(directory / "certificates")
        cls.root = cls.secured.by_certificate("root")
        cls.enterClassContext(mock.patch.dict(os.environ, cls.root))
        for name in cls.GRANTS:
            setattr(cls, name, cls.enterClassContext(Cluster(1, settings={"tls": cls.secured.settings})))
            cls.secured.enable(getattr(cls, name))

    def address(self, cluster):
        return "east" if cluster is self.east else "west"

    def attempt(self, cluster, command, who=None):
        return run_cli("-b", cluster.addresses(), *command.split(), environment=who or self.root)

    def test_a_lost_grant_on_a_group_or_a_queue_is_reported_and_a_deletion_is_not(self):
        self.environment = {"XDG_CONFIG_HOME": str(self.folder)}
        for name in self.GRANTS:
            cluster = getattr(self, name)
            key = said(self.attempt(cluster, "user create copier --key"))
            self.addCleanup(self.attempt, cluster, "user delete copier --yes")
            for grant in (*self.GRANTS[name], "alter,write topic:*", "describe cluster"):
                said(self.attempt(cluster, f"acl grant copier {grant}"))
            said(self.attempt(cluster, f"profile add {name}", {**self.secured.by_key(key), **self.environment}))
        self.source.create_topic(self.topic, 1, 1)
        self.write(self.source, b"a", b"b")
        for group in ("hidden", "deleted", "visible"):
            commit(self.source, group, self.topic, 1)
        worker = Worker(self.source, "mailer", self.topic)
        worker.finish(*worker.take(2))
        self.forward("run --until-end")
        commit(self.sink, "local", self.topic, 1)
        said(self.attempt(self.east, "acl grant --deny copier describe,read group:local"))
        said(self.attempt(self.east, "group delete deleted --yes"))
        self.forward("run --until-end")
        self.assertIn("'typo' matches no group", self.forward("verify --groups typo", status=4).stderr)
        self.forward("verify --groups hidden,mailer")
        backup = ("--profile", "east", "backup", "create", str(self.folder / "saved"), "--topics", self.topic)
        self.run_flotilla(*backup)

        for kind, name in (("group", "hidden"), ("queue", "mailer")):
            problem = f"{kind} {name} is no longer copied"
            said(self.attempt(self.east, f"acl grant --deny copier describe,read {kind}:{name}"))
            self.assertIn(f"{kind} {name} is in the previous backup", self.run_flotilla(*backup, status=6).stderr)
            if kind == "group":
                self.assertIn("cannot compare group hidden", self.forward("verify", status=6).stderr)
            self.assertIn(problem, self.forward("status", status=9).stdout)
            self.assertIn("nothing was changed: " + problem, self.forward("promote --yes", status=6).stderr)
            self.assertIn(problem, self.forward("run --until-end", status=6).stderr)
            self.assertIn(problem, self.at_west_alone("status", status=9).stdout)
            self.assertIn(problem, self.at_west_alone("promote --dry-run").stdout)
            said(self.attempt(self.east, f"acl revoke copier --deny describe,read {kind}:{name}"))
            self.forward("run --until-end")
            self.at_west_alone("status")

        mirror = self.start_mirror()
        said(self.attempt(self.east, "acl grant --deny copier describe,read group:hidden"))
        mirror.wait_for_log("group hidden is no longer copied")
        commit(self.source, "visible", self.topic, 2)
        wait_until("other groups are still copied", lambda: committed(self.sink, "visible") == {(self.topic, 0): 2})
        said(self.attempt(self.west, "group delete hidden --yes"))
        mirror.wait_for_log("committed offsets: working again")

    def test_the_documented_grants_suffice_and_users_are_followed(self):
        self.environment = {"XDG_CONFIG_HOME": str(self.folder)}
        for name, grants in self.GRANTS.items():
            cluster = getattr(self, name)
            key = said(self.attempt(cluster, "user create mirror --key"))
            for grant in grants:
                granted = self.attempt(cluster, f"acl grant mirror {grant}")
                said(granted)
                self.assertNotIn("warning", granted.stderr)
            said(self.attempt(cluster, f"profile add {name}", {**self.secured.by_key(key), **self.environment}))
        self.source.create_topic(self.topic, 1, 1)
        self.write(self.source, b"a")
        commit(self.source, "readers", self.topic, 1)
        worker = Worker(self.source, self.topic)
        worker.finish(reject=worker.take(1)[0])
        self.forward("run --until-end")
        self.assertEqual(Worker(self.sink, self.topic).counts().dead, 1)
        self.assertEqual(committed(self.sink, "readers"), {(self.topic, 0): 1})
        self.forward("run --until-end --access", status=6)
        for grant in ("alter,write topic:*", "describe cluster"):
            said(self.attempt(self.east, f"acl grant mirror {grant}"))

        said(self.attempt(self.east, f"acl grant --deny mirror describe,read,write,alter topic:{self.topic}"))
        self.assertRegex(self.forward("status", status=9).stdout, f"{self.topic} +failing")
        self.forward("run --until-end", status=6)
        self.assertRegex(self.at_west_alone("status", status=9).stdout, f"{self.topic} +failing")
        said(self.attempt(self.east, f"acl revoke mirror --deny describe,read,write,alter topic:{self.topic}"))
        said(self.attempt(self.west, "acl revoke mirror read group:*"))
        self.assertIn("lacks the grants read group:readers", self.forward("promote --yes", status=6).stderr)
        self.write(self.source, b"b")
        said(self.attempt(self.west, "acl grant mirror read group:*"))
        self.forward("promote --yes")

        for cluster in (self.east, self.west):
            said(self.attempt(cluster, "acl grant mirror admin cluster"))
        ann = self.secured.by_key(said(self.attempt(self.east, "user create ann --key")))
        said(self.attempt(self.east, f"acl grant ann read topic:{self.topic}"))
        said(self.attempt(self.west, "user create local"))
        administrators = {}
        for cluster in (self.east, self.west):
            administrators[cluster] = self.secured.by_key(said(self.attempt(cluster, "user create boss --key")))
            said(self.attempt(cluster, "acl grant boss admin cluster"))
        said(self.attempt(self.east, "auth set --certificate-rule cn:* --certificate-rule uri:spiffe://east/*"))
        mirror = self.start_mirror("--access")
        mirror.wait_for_log("changed=.*ann.* only_at_destination=local kept_administrators=boss,mirror")
        self.assertIn("uri:spiffe://east/*", said(self.attempt(self.west, "auth status", administrators[self.west])))
        self.assertEqual(said(self.attempt(self.west, f"consume {self.topic} --from start --until-end", ann)), "a\nb\n")

        said(self.attempt(self.west, f"acl revoke ann read topic:{self.topic}"))
        rounds = set()
        wait_until("three rounds", lambda: rounds.add(mirror.metrics()["flotilla_mirror_offsets_timestamp_seconds"]) or len(rounds) > 3)
        self.assertEqual(self.attempt(self.west, f"consume {self.topic} --until-end", ann).returncode, 6)
        said(self.attempt(self.east, "user create bob"))
        wait_until("the grant is back", lambda: self.attempt(self.west, f"consume {self.topic} --until-end", ann).returncode == 0)

        said(self.attempt(self.east, f"acl revoke ann read topic:{self.topic}"))
        wait_until("the revocation", lambda: self.attempt(self.west, f"consume {self.topic} --until-end", ann).returncode == 6)
        said(self.attempt(self.east, "user delete ann --yes"))
        wait_until("the deletion", lambda: "ann" not in said(self.attempt(self.west, "user list")))
        self.assertIn("local", said(self.attempt(self.west, "user list")))
        self.assertIn("ExportAccess", said(self.attempt(self.east, "audit -o json")))

        warning = "the destination does not enforce permissions"
        said(self.attempt(self.east, f"backup create {self.folder}/backups --access"))
        restore = f"backup restore {self.folder}/backups --topics {self.topic} --as restored --no-offsets --access"
        self.assertNotIn(warning, self.attempt(self.west, restore).stderr)
        said(self.attempt(self.west, "auth disable --yes"))
        wait_until("the restore warns", lambda: warning in self.attempt(self.west, restore).stderr)
        self.assertIn(warning, self.forward("run --until-end --access").stderr)


@long_scene
class UnsafeRecoveryTest(TwoSites):
    """East has five nodes, so its metadata survives the loss of a partition's majority."""

    @classmethod
    def setUpClass(cls):
        cls.east = cls.cluster = cls.enterClassContext(Cluster(5))
        cls.west = cls.enterClassContext(Cluster(1))
        cls.north = cls.enterClassContext(Cluster(1))

    def test_only_a_copy_with_the_lost_records_has_diverged(self):
        operator = Operations(self.east)
        self.source.create_topic(self.topic)
        self.write(self.source, b"kept")
        self.forward("run --until-end")
        leader, ids = self.east.leader_of(self.topic), operator.ids()
        replicas = [node for node in self.east.nodes if ids[node] in operator.replicas(self.topic)]
        left, *lost = sorted(replicas, key=lambda node: node is leader)
        wait_until("all replicas have it", lambda: not any(one.lag_entries for one in operator.partition(self.topic).partition.replicas))
        left.kill()
        self.write(leader.client, b"lost")
        to_north = self.mirror_arguments("run --until-end", self.east, self.north)
        self.run_flotilla(*to_north)
        for node in lost:
            node.kill()
        left.start()
        left.wait_until_it_answers()
        wait_until("the recovery", lambda: operator.recover(self.topic, accept_data_loss=True), 3 * PATIENCE_S)
        self.east.heal()
        self.assertEqual(self.write(self.source, b"new", b"newer"), 1)

        self.assertIn("offset 1 was copied and then lost", self.run_flotilla(*to_north, status=9).stdout)
        self.assertEqual(self.north.nodes[0].client.values(self.topic), [b"kept", b"lost"])
        self.forward("run --until-end")
        self.at(self.west, f"kv delete /flotilla.mirror/{described(self.sink, self.topic).topic.topic_id} --yes")
        self.forward("run --until-end")  # without its report, the mirror decides by the append time of offset 1
        self.assert_equal_sites()


if __name__ == "__main__":
    main()
