"""What the CLI says before it deletes records, which topic it deletes, and what it does when there is no result or no response."""
import collections
import concurrent.futures
import json
import pathlib
import pty
import signal
import subprocess
import tempfile
import threading
import unittest

import grpc

import clocks
from calls import TIMEOUT_S, failing
from flotilla.v1 import admin_pb2, coordination_pb2, coordination_pb2_grpc
from nodes import Cluster, Place, cli, wait_until
from operations import Operations
from scene import ClusterTest, long_scene, main
from secured import run_cli, said

DAY_S = 24 * 60 * 60


class CommandLineScene(ClusterTest):
    def command(self, arguments):
        timeout = [] if "--timeout" in arguments else ["--timeout", "90s"]
        return [cli(), "-b", self.cluster.addresses(), *timeout, *arguments]

    def flotilla(self, *arguments, code=0, stderr=subprocess.PIPE):
        done = subprocess.run(self.command(arguments), input="", stdout=subprocess.PIPE, stderr=stderr, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stderr or done.stdout)
        return done

    def json_of(self, *arguments):
        return json.loads(self.flotilla("-o", "json", *arguments).stdout)

    def setting(self, name):
        config = self.client.admin.GetConfig(admin_pb2.GetConfigRequest(resource={"topic": {"name": self.topic}}), timeout=TIMEOUT_S)
        return next(entry.value for entry in config.entries if entry.name == name)


class RetentionPreviewTest(CommandLineScene):
    """One node that ran 99, 9 and 5 days ago, as its clock had it. Each batch has two records."""

    BATCHES_BY_AGE_DAYS = {99: {"inherits": 1, "own": 1}, 9: {"aged": 3, "asked": 1}, 5: {"aged": 4}, 0: {"aged": 6}}

    @classmethod
    def setUpClass(cls):
        if clocks.why_impossible():
            raise unittest.SkipTest(clocks.why_impossible())
        files = tempfile.TemporaryDirectory(prefix="flotilla_clocks_")
        cls.addClassCleanup(files.cleanup)
        clock = clocks.PlaceWithClock(Place(), pathlib.Path(files.name) / "clock", ahead_s=-99 * DAY_S)
        cls.cluster = Cluster(1, places=[clock])
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.close)
        (node,) = cls.cluster.nodes
        for topic in ("inherits", "own", "aged", "asked"):
            node.client.create_topic(topic, replication_factor=1, config={"retention_ms": "-1"} if topic == "own" else {})
        for days, batches in cls.BATCHES_BY_AGE_DAYS.items():
            if days != 99:
                node.stop()
                clock.set_clock(-days * DAY_S)
                node.start()
                node.wait_until_it_answers()
                cls.cluster.wait_until_healthy()
            for topic in collections.Counter(batches).elements():
                result = node.client.write(topic, b"x" * 1000, b"y" * 1000)
                assert not result.HasField("error"), result.error

    @classmethod
    def tearDownClass(cls):
        """The cleanups close the cluster, also when setUpClass fails."""

    def at_a_terminal(self, *arguments, answer):
        """The exit code, and what the terminal showed."""
        ours, theirs = (self.enterContext(open(descriptor, "r+b", buffering=0)) for descriptor in pty.openpty())
        ours.write(answer.encode() + b"\n")
        code = subprocess.run(self.command(arguments), stdin=theirs, stdout=theirs, stderr=theirs, timeout=120, check=False).returncode
        theirs.write(b"\0")
        shown = b""
        while not shown.endswith(b"\0"):
            shown += ours.read(4096)
        return code, shown.decode()

    def test_a_lower_retention_says_how_many_records_it_deletes(self):
        self.topic = "aged"
        alter = ("topic", "alter", self.topic)
        for retention, deleted in (("7d", 6), ("1d", 14)):
            said = self.flotilla(*alter, "--retention", retention, "--dry-run").stderr
            self.assertIn(f"deletes about {deleted} of the 26 records of topic {self.topic}", said)
        self.assertNotIn("deletes", self.flotilla(*alter, "--retention", "10d", "--dry-run").stderr)
        self.assertRegex(self.flotilla(*alter, "--retention-bytes", "10KiB", "--dry-run").stderr, r"deletes about \d+ of the 26 records")
        self.assertIn("among the 26 records", self.flotilla(*alter, "--set", "cleanup=compact", "--dry-run").stderr)
        self.assertIn("about 14 of", self.json_of(*alter, "--retention", "1d", "--dry-run")["consequences"][0])
        self.assertEqual(self.setting("retention_ms"), "-1")
        # A script is told, and not asked.
        self.assertIn("deletes about 14 of", self.flotilla(*alter, "--retention", "1d").stderr)
        self.assertEqual(self.setting("retention_ms"), str(DAY_S * 1000))

    def test_a_terminal_is_asked_only_when_records_are_deleted(self):
        self.topic = "asked"
        alter = ("topic", "alter", self.topic, "--retention")
        self.assertEqual(self.at_a_terminal(*alter, "30d", answer="no")[0], 0)
        code, shown = self.at_a_terminal(*alter, "1d", answer="no")
        self.assertEqual((code, self.setting("retention_ms")), (2, str(30 * DAY_S * 1000)))
        self.assertIn("deletes about 2 of the 2 records", shown)
        self.assertEqual(self.at_a_terminal(*alter, "1d", answer=self.topic)[0], 0)
        self.assertEqual(self.setting("retention_ms"), str(DAY_S * 1000))

    def test_the_clusters_retention_names_the_topics_that_inherit_it(self):
        done = self.flotilla("cluster", "config", "--retention", "90d", "--dry-run")
        self.assertIn("2 of the 2 records of topic inherits ", done.stderr)
        self.assertNotIn("topic own", done.stderr)
        self.assertRegex(done.stdout, r"topic.retention_ms +7776000000")
        self.addCleanup(self.flotilla, "cluster", "config", "--unset", "topic.retention_ms")
        self.flotilla("cluster", "config", "--retention", "90d")
        self.assertIn("2 of the 2 records", self.flotilla("topic", "alter", "own", "--unset", "retention_ms", "--dry-run").stderr)


class OneNodeTest(CommandLineScene):
    NODES = 1

    def create(self, *options):
        return self.json_of("topic", "create", self.topic, "-p", "1", *options)["topic"]["topic"]["topic_id"]

    def test_the_end_of_compaction_says_what_the_clusters_retention_then_deletes(self):
        self.create()
        self.client.write(self.topic, *[b"x" * 1000] * 30)
        self.flotilla("topic", "alter", self.topic, "--set", "cleanup=compact", "--yes")
        self.addCleanup(self.flotilla, "cluster", "config", "--unset", "topic.retention_bytes")
        self.flotilla("cluster", "config", "--set", "topic.retention_bytes=1")
        for change in ("--set cleanup=delete", "--set cleanup=compact,delete", "--unset cleanup"):
            with self.subTest(change):
                said = self.flotilla("topic", "alter", self.topic, *change.split(), "--dry-run").stderr
                self.assertRegex(said, r"The new retention deletes up to \d+ of the 30 records")

    def test_a_dry_run_shows_the_new_settings_and_the_current_version(self):
        self.create("--set", "compression=lz4")
        answer = self.json_of("topic", "alter", self.topic, "--set", "retention_ms=6.048e+08", "--unset", "compression", "--dry-run")
        values = {entry["name"]: entry["value"] for entry in answer["entries"]}
        self.assertEqual((values["retention_ms"], values["compression"], answer["version"]), ("604800000", "none", "1"))
        self.assertEqual((self.setting("retention_ms"), self.setting("compression")), ("-1", "lz4"))

    def test_a_dry_run_says_that_nothing_was_changed(self):
        self.create()
        self.client.write(self.topic, b"a", b"b")
        self.flotilla("consume", self.topic, "-g", "dry", "-n", "1")
        for command in (
            f"topic trim {self.topic} -p 0 --before 1",
            f"topic add-partitions {self.topic} --total 2",
            f"partition transfer-leader {self.topic} 0 --to 1",
            f"partition transfer-leader {self.topic}/0 --to 1",
            f"group skip dry {self.topic}/0",
        ):
            self.assertIn("nothing was changed", self.flotilla(*command.split(), "--dry-run").stderr, command)

    def test_settings_in_milliseconds_take_durations_and_those_in_bytes_sizes(self):
        self.create("--set", "record_bytes_max=2MiB", "--set", "timestamp_ahead_ms_max=2h", "--set", "tombstone_retention_ms=0s")
        settings = [self.setting(name) for name in ("record_bytes_max", "timestamp_ahead_ms_max", "tombstone_retention_ms")]
        self.assertEqual(settings, ["2097152", "7200000", "0"])
        self.assertIn("20971520", self.flotilla("cluster", "config", "--set", "move_rate_bytes=20MiB", "--dry-run").stdout)
        for wrong in ("record_bytes_max=1h", "record_bytes_max=1.5", "timestamp_ahead_ms_max=1.5", "retention_ms=-1ms"):
            self.flotilla("topic", "alter", self.topic, "--set", wrong, code=2)

    def test_errors_about_deleted_topics_have_no_hint_for_live_ones(self):
        self.assertIn("hint: flotilla topic list", self.flotilla("topic", "delete", self.topic, code=4).stderr)
        self.assertNotIn("hint:", self.flotilla("topic", "delete", self.topic, "--deleted", code=4).stderr)
        self.assertNotIn("hint:", self.flotilla("topic", "undelete", self.topic, code=4).stderr)
        self.create()
        self.flotilla("topic", "delete", self.topic, "--yes")
        self.create()
        self.assertNotIn("hint:", self.flotilla("topic", "undelete", self.topic, code=5).stderr)

    def test_nodes_take_settings_only_as_decimal_whole_numbers(self):
        self.create()
        for resource, name in (({"topic": {"name": self.topic}}, "retention_ms"), ({"cluster": True}, "delete_grace_ms")):
            for wrong in ("1500.5", "6.048e+08", "010000", "0x1000", "7d", " 5000", ""):
                request = admin_pb2.UpdateConfigRequest(resource=resource, set_values={name: wrong})
                with failing() as failure:
                    self.client.admin.UpdateConfig(request, timeout=TIMEOUT_S)
                self.assert_error(failure.error, "INVALID_ARGUMENT", text="whole number in decimal digits")

    def test_a_deleted_topic_is_purged_and_its_live_namesake_stays(self):
        ids = []
        for _ in range(2):
            ids.append(self.create())
            self.flotilla("topic", "delete", self.topic, "--yes")
        older, newer = ids
        live = self.create()
        self.client.write(self.topic, b"alive")
        delete = ("topic", "delete", self.topic)
        for refusal in (self.flotilla(*delete, "--now", "--dry-run").stderr, self.flotilla(*delete, "--now", code=2).stderr):
            self.assertIn(f"the live topic {self.topic} (id {live}", refusal.splitlines()[0])
            for deleted in ids:
                self.assertIn(f"to purge it: flotilla topic delete --deleted {deleted}\n", refusal)
        self.assertIn("restores it", self.flotilla(*delete, "--dry-run").stderr)
        said = self.flotilla(*delete, "--deleted", "--dry-run").stderr
        self.assertIn(f"would purge the deleted topic {self.topic} (id {newer}", said)
        self.assertNotIn("restores it", said)

        self.assertIn(f"not affected: the live topic {self.topic}", self.flotilla("topic", "delete", "--deleted", older, "--yes").stderr)
        self.assertEqual(self.json_of(*delete, "--deleted", "--now", "--yes")["topic"]["topic"]["topic_id"], newer)
        self.flotilla(*delete, "--deleted", "--now", "--yes", code=4)
        self.flotilla(*delete, "--deleted", "--if-exists", "--yes")
        self.assertEqual(self.client.values(self.topic), [b"alive"])

    def test_json_is_printed_when_there_is_nothing_to_do(self):
        topic_id = self.create()
        self.assertEqual(self.create("--if-not-exists"), topic_id)
        self.assertEqual(self.json_of("topic", "delete", "absent", "--if-exists"), {})
        self.assertEqual(self.json_of("partition", "moves", "--watch")["moves"], [])
        self.assertEqual(self.flotilla("-o", "json", "consume", self.topic, "--until-end").stdout, "")

    def test_kv_watch_prints_the_whole_last_revision(self):
        writes = [{"key": f"/watched/{name}", "value": b"1"} for name in "abc"]
        stub = coordination_pb2_grpc.CoordinationServiceStub(self.client.channel)
        first = self.json_of("kv", "put", "/watched/first", "++")["revision"]
        stub.Transact(coordination_pb2.TransactRequest(writes=writes), timeout=TIMEOUT_S)
        self.flotilla("kv", "put", "/watched/later", "1")
        lines = self.flotilla("kv", "watch", "/watched/", "--from-revision", str(first), "-n", "2", "-o", "json").stdout.splitlines()
        changes = sorted((change["key"].removeprefix("/watched/"), change["value"]) for change in map(json.loads, lines))
        self.assertEqual(changes, [("a", "1"), ("b", "1"), ("c", "1"), ("first", "++")])


class WatchTest(CommandLineScene):
    def test_watching_moves_waits_for_a_new_replication_factor(self):
        self.create_topic(partitions=4, replication_factor=1)
        self.flotilla("topic", "alter", self.topic, "-r", "3")
        self.flotilla("partition", "moves", "--watch")
        self.cluster.wait_for_metadata()

        def replica_counts():
            return [len(one["partition"]["replicas"]) for one in self.json_of("partition", "list", self.topic)["partitions"]]

        self.assertEqual(replica_counts(), [3] * 4)

    def test_a_drain_says_that_it_is_done_and_the_node_is_given_no_leadership(self):
        self.create_topic()
        self.addCleanup(self.flotilla, "node", "undrain", "2")
        self.assertIn("node 2 is drained", self.flotilla("node", "drain", "2", "--watch").stderr)
        self.cluster.wait_for_metadata()
        self.assertIn("is drained", self.flotilla("partition", "transfer-leader", f"{self.topic}/0", "--to", "2", code=2).stderr)


class LeaderlessTest(CommandLineScene):
    def test_lag_says_that_a_partition_has_no_leader(self):
        self.create_topic(replication_factor=1)
        self.client.write(self.topic, b"x")
        self.flotilla("consume", self.topic, "-g", "readers", "-n", "1")
        self.assertRegex(self.flotilla("group", "lag", "readers").stdout, r"/0 +1 +0 ")
        (replica,) = Operations(self.cluster).partition(self.topic).partition.replicas
        node = self.cluster.node_with_id(replica.node_id)
        node.kill()
        self.addCleanup(node.start)
        reason = wait_until("it is told", lambda: self.json_of("group", "lag", "readers")["partitions"][0].get("lag_error"))["reason"]
        self.assertEqual(reason, "ERROR_REASON_NO_LEADER")
        for verb in ("lag", "describe"):
            # In one stream, as at a terminal: the table comes before what is said about it.
            shown = self.flotilla("group", verb, "readers", stderr=subprocess.STDOUT).stdout
            self.assertRegex(shown, rf"(?s)/0 +1 +no-leader .*the lag of {self.topic}/0 is unknown: .*has no leader")

        def output_of(command):
            streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
            return subprocess.run(self.command(command.split()), text=True, timeout=120, check=False, **streams).stdout

        # The lookup after a timeout has a short timeout itself, so a loaded machine may need another attempt.
        for command in ("group reset readers --to start", f"consume {self.topic} --until-end", f"consume {self.topic} -g late --until-end"):
            wait_until(f"{command} names the partition", lambda: f"no leader for {self.topic}/0" in output_of(f"{command} --timeout 1s"))
        wait_until("health names the system topic", lambda: "topic system/coordinators," in output_of("cluster health"))


class SilentBroker(grpc.GenericRpcHandler):
    def __init__(self):
        self.called, self.closing = threading.Event(), threading.Event()

    def service(self, _details):
        self.called.set()
        return grpc.unary_unary_rpc_method_handler(lambda *_: self.closing.wait() and b"")


class InterruptTest(unittest.TestCase):
    def test_one_signal_ends_a_command_that_gets_no_response(self):
        for command in ("get t k", "scan t", "topic list", "topic create t", "kv get /k", "group describe g", "cluster init"):
            with self.subTest(command):
                broker = SilentBroker()
                server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), handlers=[broker])
                port = server.add_insecure_port("127.0.0.1:0")
                server.start()
                self.addCleanup(server.stop, None)
                self.addCleanup(broker.closing.set)
                process = subprocess.Popen([cli(), "-b", f"127.0.0.1:{port}", "--timeout", "1h", *command.split()])
                self.addCleanup(process.wait)
                self.addCleanup(process.kill)
                self.assertTrue(broker.called.wait(TIMEOUT_S))
                process.send_signal(signal.SIGTERM)
                self.assertEqual(process.wait(TIMEOUT_S), 130)


@long_scene
class WideTopicTest(ClusterTest):
    NODES = 1

    def test_consume_reads_more_partitions_than_one_subscription_takes(self):
        self.create_topic(1001, 1)
        for partition in (0, 1000):
            self.assert_written(self.client.write(self.topic, b"%d" % partition, partition=partition))
        self.assertCountEqual(said(run_cli("-b", self.cluster.addresses(), "consume", self.topic, "--until-end")).split(), ["0", "1000"])


if __name__ == "__main__":
    main()
