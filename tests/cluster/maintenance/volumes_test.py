"""An operator's mistakes with volumes: old snapshots, and empty, swapped or foreign ones. No node deletes the last copy of a record."""
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from flotilla.v1 import produce_pb2
from nodes import PATIENCE_S, Cluster, daemon, wait_until
from open_transactions import TransactionalProducer
from operations import Operations
from scene import long_scene, main
from secured import run_cli, said
from tier_scene import details_of, tier_settings, wait_until_evicted, with_flipped_bit

REJOINS = {"node": {"rejoin_when_removed": True}}
HEALS = ("--set", "replace_wiped_nodes=true", "--set", "replace_dead_nodes_ms=1000")


def run_daemon(*arguments):
    return subprocess.run([daemon(), *map(str, arguments)], capture_output=True, text=True, timeout=3 * PATIENCE_S)


def stored_logs(directory):
    """The rows of dump-log, as {label: {column: text}}."""
    header, *rows = (line.split("  ") for line in said(run_daemon("dump-log", directory)).splitlines())
    return {row[1]: dict(zip(header, row)) for row in rows}


def stored_log(directory, label="orders/0"):
    return stored_logs(directory)[label]


def export(directory, *options, label="orders/0"):
    return said(run_daemon("export-log", directory, "--group", stored_log(directory, label)["GROUP"], *options))


def numbers_in(directory):
    return [int(json.loads(line)["value"]) for line in export(directory).splitlines()]


class VolumeScene(unittest.TestCase):
    def start(self, nodes=3, topic_settings=(), **options):
        self.cluster = self.enterContext(Cluster(nodes, **options))
        self.op = Operations(self.cluster)
        self.flotilla("topic", "create", "orders", "-p", 1, "-r", nodes, *(f"--set={setting}" for setting in topic_settings))
        self.produce(range(300))
        return self.cluster.all_nodes

    def flotilla(self, *arguments, typed=None):
        return said(run_cli("-b", self.cluster.addresses(), *arguments, typed=typed))

    def produce(self, numbers, topic="orders"):
        """Without a producer id, whose allocation would change the metadata. Each record has its own key."""
        records = [{"key": b"%d" % number, "value": b"%d" % number} for number in numbers]
        for first in range(0, len(records), 100):
            item = {"partition": 0, "batch": {"records": {"records": records[first:first + 100]}}}
            request = produce_pb2.ProduceRequest(topic={"name": topic}, items=[item])
            result = self.op.client().produce.Produce(request, timeout=PATIENCE_S).results[0]
            self.assertFalse(result.HasField("error"), result.error)

    def consumed(self):
        return list(map(int, self.flotilla("consume", "orders", "--until-end").split()))

    def problems(self):
        """Those of cluster health, as one text."""
        return run_cli("-b", self.cluster.addresses(), "-o", "json", "cluster", "health").stdout

    def wait_until_health_is_ok(self):
        wait_until("health is ok", lambda: run_cli("-b", self.cluster.addresses(), "cluster", "health").returncode == 0, 3 * PATIENCE_S)

    def snapshot(self, node, end):
        """Of a running node, once it has stored that the records below `end` are committed."""
        path = self.cluster.directory / f"snapshot{node.number}-{end}"

        def taken():
            shutil.rmtree(path, ignore_errors=True)
            node.pause()
            wait_until("all its threads have stopped", lambda: is_frozen(node))
            shutil.copytree(node.data_dir, path)
            node.resume()
            logs = stored_logs(path)
            has_all = "orders/0" in logs and logs["orders/0"]["OFFSETS"].endswith(f",{end})")
            return has_all and all(log["COMMIT"] == log["LAST"] for log in logs.values())

        wait_until(f"node {node.number} has stored its commit index", taken)
        return path

    @staticmethod
    def restore(node, snapshot):
        node.wipe()
        shutil.copytree(snapshot, node.data_dir)

    def lose_1000_records_on_two_nodes(self, restart_first=False, meanwhile=lambda: None):
        """Nodes 1 and 2 run with 300 records. Node 3 is down, and has 1,300."""
        *restored, intact = self.cluster.nodes
        snapshots = [self.snapshot(node, 300) for node in restored]
        if restart_first:  # then the lost records are of a term that the restored nodes have forgotten
            for node in self.cluster.nodes:
                node.kill()
            self.cluster.heal()
        meanwhile()
        self.produce(range(300, 1300))
        self.snapshot(intact, 1300)
        for node in self.cluster.nodes:
            node.kill()
        for node, snapshot in zip(restored, snapshots):
            self.restore(node, snapshot)
            node.start()
            node.wait_until_it_answers()
        self.cluster.nodes = restored
        self.op.wait_until_dead(3)
        self.assertEqual(self.consumed(), list(range(300)))
        return intact

    def join(self, node):
        node.start()
        node.wait_until_it_answers()
        self.cluster.nodes = [*self.cluster.others(node), node]
        return wait_until(f"node {node.number} has joined", lambda: self.op.id_of(node))

    def wait_until_it_reports_the_conflict(self, node):
        """It stops if its metadata diverges too."""
        wait_until("it reports the conflict", lambda: "the logs diverge" in node.log_since_start())
        wait_until("it has stopped, or health names the replica", lambda: not node.running or "orders/0" in self.problems())


def is_frozen(node):
    threads = subprocess.run(["ps", "-L", "-o", "state=", "-p", str(node.process.pid)], capture_output=True, text=True).stdout
    return set(threads.split()) == {"T"}


class RestoredMajorityTest(VolumeScene):
    def test_a_removed_node_sets_the_last_copy_aside_and_an_operator_exports_it(self):
        *_, spare = self.start(unused=1, settings=REJOINS)
        intact = self.lose_1000_records_on_two_nodes()
        self.flotilla("cluster", "config", *HEALS)
        self.join(spare)
        self.op.wait_until_gone(3)
        notes = intact.data_dir / "notes.txt"
        notes.write_text("the operator's")
        intact.start()
        self.assertEqual(intact.wait_for_its_end(), 1, intact.last_words())
        self.join(intact)

        copy = intact.data_dir / "set-aside" / "1"
        wait_until("health names the copy", lambda: f"{copy} has committed entries that the cluster lacks" in self.problems())
        wait_until("health names the partition", lambda: "orders/0 (group" in self.problems())
        self.assertNotEqual(run_cli("-b", self.cluster.addresses(), "cluster", "health").returncode, 0)
        self.flotilla("produce", "orders", "--jsonl", typed=export(copy, "--from-offset", 300))
        self.assertEqual(self.consumed(), list(range(1300)))
        shutil.rmtree(copy)
        self.wait_until_health_is_ok()
        self.assertEqual(notes.read_text(), "the operator's")

    def assert_the_intact_node_keeps_its_records(self, intact):
        intact.start()
        self.wait_until_it_reports_the_conflict(intact)
        intact.kill()
        self.assertEqual(numbers_in(intact.data_dir)[-1000:], list(range(300, 1300)))

    def test_the_intact_node_does_not_truncate_what_it_knew_to_be_committed(self):
        self.start()
        self.assert_the_intact_node_keeps_its_records(self.lose_1000_records_on_two_nodes())

    def test_the_conflict_is_found_also_if_the_lost_records_are_of_a_later_term(self):
        self.start()
        self.assert_the_intact_node_keeps_its_records(self.lose_1000_records_on_two_nodes(restart_first=True))

    def assert_no_snapshot_replaces_the_intact_log(self, *settings):
        intact = self.lose_1000_records_on_two_nodes()
        end = int(stored_log(intact.data_dir)["LAST"])
        self.produce(range(2000, 4000))
        self.flotilla("topic", "alter", "orders", *(f"--set={setting}" for setting in settings))
        for node in self.cluster.nodes:
            wait_until("its log starts after the intact one's end", lambda: int(stored_log(self.snapshot(node, 2300))["FIRST"]) > end + 1)
        self.assert_the_intact_node_keeps_its_records(intact)

    def test_compaction_does_not_hide_the_conflict(self):
        self.start(topic_settings=["cleanup=compact"])
        self.assert_no_snapshot_replaces_the_intact_log("compaction_lag_ms_max=1000")

    def test_tiering_does_not_hide_the_conflict(self):
        store = self.enterContext(tempfile.TemporaryDirectory())
        self.start(topic_settings=["tiering=on", "local_retention_ms=0"], settings={"tier": {"location": store}})
        self.flotilla("topic", "alter", "orders", "--set", "tiering=paused")
        self.assert_no_snapshot_replaces_the_intact_log("tiering=on", "upload_interval_ms=1000")

    def test_health_names_a_lost_partition_whose_group_id_was_given_again(self):
        def create_a_topic():
            self.flotilla("topic", "create", "late", "-p", 1)
            self.produce(range(10), "late")

        self.start()
        intact = self.lose_1000_records_on_two_nodes(meanwhile=create_a_topic)
        self.flotilla("topic", "create", "other", "-p", 1)
        self.flotilla("topic", "delete", "other", "--now", "--yes")
        self.assertEqual(run_daemon("set-aside", intact.data_dir / "db").returncode, 1)
        said(run_daemon("set-aside", intact.data_dir))
        self.join(intact)
        wait_until("health names both", lambda: re.search(r"the cluster lacks, in [^;]*orders/0 [^;]*late/0 ", self.problems()))

    @long_scene
    def test_a_replica_that_was_moved_while_its_node_was_away_is_kept(self):
        *_, spare = self.start(unused=1)
        intact = self.lose_1000_records_on_two_nodes()
        self.op.move("orders", from_=3, to=self.join(spare))
        self.op.wait_until_settled("orders")
        self.assert_the_intact_node_keeps_its_records(intact)

    @long_scene
    def test_started_first_the_intact_node_gives_its_records_to_the_restored_ones(self):
        nodes = self.start()
        intact = self.lose_1000_records_on_two_nodes()
        self.assert_the_intact_node_keeps_its_records(intact)
        for node in nodes[:2]:
            node.kill()
            self.restore(node, self.cluster.directory / f"snapshot{node.number}-300")
        self.cluster.nodes = [intact, nodes[0]]
        self.cluster.start()
        consume = ("-b", intact.address, "consume", "orders", "--until-end")
        wait_until("they serve all records", lambda: len(run_cli(*consume).stdout.split()) == 1300)
        self.cluster.nodes = nodes
        self.cluster.heal()
        self.assertEqual(self.consumed(), list(range(1300)))


class OneVolumeTest(VolumeScene):
    def test_a_clean_stop_stores_the_commit_index(self):
        (node,) = self.start(1)
        self.assertEqual(node.stop(), 0)
        log = stored_log(node.data_dir)
        self.assertEqual(log["COMMIT"], log["LAST"])

    def test_a_restored_volume_heals_like_a_wiped_one(self):
        self.start()
        self.flotilla("cluster", "config", "--set", "replace_wiped_nodes=true")
        node, old_id = self.cluster.nodes[2], 3
        snapshot = self.snapshot(node, 300)
        # Only a leader that remembers the node's acknowledgements can tell, so the node must lead nothing.
        self.op.drain(old_id)
        self.op.wait_until_drained(old_id)
        self.produce(range(300, 1300))
        self.snapshot(node, 1300)
        node.kill()
        self.restore(node, snapshot)
        node.start()
        self.assertEqual(node.wait_for_its_end(), 1, node.last_words())
        self.assertIn("restored from a snapshot", node.log_since_start())
        self.assertEqual(self.join(node), 4)
        self.op.wait_until_gone(old_id)
        wait_until("the redundant copy is deleted", lambda: not list((node.data_dir / "set-aside").iterdir()))
        self.wait_until_health_is_ok()
        self.assertEqual(self.consumed(), list(range(1300)))

    def test_an_operators_file_in_a_redundant_copy_stays(self):
        node = self.start()[2]
        node.stop()
        said(run_daemon("set-aside", node.data_dir))
        copy = node.data_dir / "set-aside" / "1"
        (copy / "lost.jsonl").write_text("")
        self.join(node)
        wait_until("the node has deleted its own files", lambda: [path.name for path in copy.iterdir()] == ["lost.jsonl"])

    def test_a_copy_is_kept_if_compaction_prevents_the_comparison(self):
        node = self.start()[2]
        self.flotilla("topic", "create", "table", "-p", 1, "--set", "cleanup=compact", "--set", "compaction_lag_ms_max=1000")
        self.flotilla("produce", "table", "-K", "=", typed="a=1\n")
        wait_until("it has the record", lambda: stored_logs(self.snapshot(node, 300)).get("table/0", {}).get("OFFSETS", "").endswith(",1)"))
        node.stop()
        said(run_daemon("set-aside", node.data_dir))
        self.cluster.nodes = self.cluster.others(node)
        end = int(stored_log(node.data_dir / "set-aside" / "1", "table/0")["LAST"])

        def is_compacted_past_the_copy():
            self.flotilla("produce", "table", "-K", "=", typed="a=2\n")
            return all(int(stored_log(self.snapshot(other, 300), "table/0")["FIRST"]) > end for other in self.cluster.nodes)

        wait_until("the log starts after the copy's end", is_compacted_past_the_copy)
        self.join(node)
        wait_until("health names the partition", lambda: "a damaged object: table/0" in self.problems())

    def test_a_copy_of_tiered_records_is_deleted_only_if_all_their_objects_are_readable(self):
        store = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        node = self.start(topic_settings=["tiering=on", "upload_interval_ms=1000"], settings=tier_settings(store))[2]
        self.flotilla("cluster", "config", "--set", "disk_warn_percent=100")
        for end in (300, 400):
            wait_until("all is uploaded", lambda: details_of(self.op.client(), "orders")[0].tier.uploaded_end_offset == end)
            self.produce(range(end, end + 100))
        self.snapshot(node, 500)
        node.stop()
        self.cluster.nodes = self.cluster.others(node)
        self.flotilla("topic", "alter", "orders", "--yes", "--set", "local_retention_ms=0")
        wait_until_evicted(self.op.client(), "orders")
        first = min(store.glob("*/*/0/*.log"))
        intact = first.read_bytes()
        first.write_bytes(with_flipped_bit(intact))
        said(run_daemon("set-aside", node.data_dir))
        copy = node.data_dir / "set-aside" / "1"
        self.assertIn("set aside already", run_daemon("set-aside", copy).stderr)
        self.join(node)
        wait_until("health names the partition", lambda: "a damaged object: orders/0" in self.problems())
        self.assertIn("flotilla node remove 3", wait_until("node 3 is dead", lambda: "NODE_DEAD" in self.problems() and self.problems()))
        self.assertEqual(numbers_in(copy), list(range(500)))
        first.write_bytes(intact)
        node.stop()
        node.start()
        wait_until("the copy is deleted", lambda: not copy.exists())

    def test_an_interrupted_set_aside_is_finished_by_running_it_again(self):
        node = self.start()[2]
        self.snapshot(node, 300)  # a produce waits only for a majority
        node.stop()
        said(run_daemon("set-aside", node.data_dir))
        (node.data_dir / "set-aside" / "1").rename(node.data_dir / "set-aside" / ".incoming")
        (node.data_dir / "REMOVED").touch()
        said(run_daemon("set-aside", node.data_dir))
        self.assertEqual(numbers_in(node.data_dir / "set-aside" / "1"), list(range(300)))

    def test_the_real_volume_returns_after_an_empty_one_has_joined(self):
        nodes = self.start()
        real = self.cluster.directory / "real"
        nodes[2].kill()
        nodes[2].data_dir.rename(real)
        self.assertEqual(self.join(nodes[2]), 4)
        self.produce(range(300, 400))
        nodes[2].kill()
        self.restore(nodes[2], real)
        self.assertEqual(self.join(nodes[2]), 3)
        self.op.wait_until_dead(4)
        self.flotilla("node", "remove", 4, "--yes", "--watch")
        self.wait_until_health_is_ok()
        nodes[0].kill()
        self.produce(range(400, 500))
        self.assertEqual(self.consumed(), list(range(500)))

    def test_the_volume_of_another_cluster_is_refused_and_then_kept(self):
        (node, spare) = self.start(1, unused=1)
        with Cluster(1) as other:
            other.nodes[0].stop()
            shutil.copytree(other.nodes[0].data_dir, spare.data_dir)
        spare.start()
        spare.wait_until_it_answers()
        self.assertIn("is in use by process", run_daemon("set-aside", spare.data_dir).stderr)
        spare.stop()
        self.assertIn("set-aside/1", said(run_daemon("set-aside", spare.data_dir)))
        self.assertEqual(run_daemon("set-aside", spare.data_dir).returncode, 1)
        self.assertEqual(self.join(spare), 2)
        wait_until("health names the copy", lambda: "set-aside/1 is kept: it belongs to cluster" in self.problems())


class SwappedVolumesTest(VolumeScene):
    def swap(self, first, second):
        for node in (first, second):
            node.kill()
        between = self.cluster.directory / "between"
        first.data_dir.rename(between)
        second.data_dir.rename(first.data_dir)
        between.rename(second.data_dir)
        for node in (first, second):
            node.start()

    @long_scene
    def test_two_of_three_say_to_swap_back_and_that_works(self):
        nodes = self.start()
        self.swap(*nodes[:2])
        for node in nodes[:2]:
            wait_until("it says what to do", lambda: "swap them back" in node.log(), 2 * PATIENCE_S)
            self.assertNotIn("empty", node.log_since_start())
        self.swap(*nodes[:2])
        self.cluster.wait_until_healthy()
        self.assertEqual(self.consumed(), list(range(300)))

    @long_scene
    def test_two_of_five_lose_nothing_with_self_healing(self):
        nodes = self.start(5, settings=REJOINS)
        wait_until("all nodes vote", lambda: len(self.op.voters()) == 5)
        self.flotilla("topic", "create", "single", "-p", 5, "-r", 1)
        self.flotilla("produce", "single", "-K", ":", typed="".join(f"{number}:{number}\n" for number in range(100)))
        self.flotilla("cluster", "config", *HEALS)
        self.swap(*nodes[:2])

        def serves_everything():
            for node in nodes:
                if not node.running:
                    node.start()
            return len(run_cli("-b", nodes[4].address, "consume", "single", "--until-end", "--timeout", "2s").stdout.split()) == 100

        wait_until("the records with one replica are served again", serves_everything, 3 * PATIENCE_S)
        self.assertEqual(self.consumed(), list(range(300)))


class LostSeedsTest(VolumeScene):
    def test_empty_seeds_that_the_cluster_has_contacted_found_no_second_one(self):
        nodes = self.start(unused=1)
        *seeds, survivor = nodes
        self.cluster.join()
        for node in seeds:
            node.kill()
        for node in seeds:
            node.wipe()
            node.start()
        wait_until("the survivor has contacted a seed", lambda: any("contacted_by_cluster" in node.log() for node in seeds))
        survivor.kill()
        for node in seeds:
            node.kill()
            node.start()
            node.wait_until_it_answers()
        for node in seeds:
            wait_until("init is refused", lambda: "recover-metadata" in self.refusal_of_init(node))

        for node in seeds:
            node.stop()
            said(run_daemon("set-aside", node.data_dir))
        self.cluster.nodes = seeds
        self.cluster.start()
        self.cluster.init()
        self.wait_until_health_is_ok()

    def refusal_of_init(self, node):
        done = run_cli("-b", node.address, "cluster", "init")
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr


class ExportTest(VolumeScene):
    def test_an_export_has_what_a_consumer_reads(self):
        (node,) = self.start(1)
        self.flotilla("topic", "create", "mixed", "-p", 1, "-r", 1)
        lines = [{"key": "k", "value": None}, {"key": {"base64": "AP8="}, "value": "\"\n\u00e9"},
                 {"value": "", "headers": [{"key": "a", "value": None}, {"key": "a", "value": {"base64": "/w=="}}]}]
        self.flotilla("produce", "mixed", "--jsonl", "--compression", "zstd", typed="".join(json.dumps(line) + "\n" for line in 50 * lines))
        consumed = self.flotilla("-o", "json", "consume", "mixed", "--until-end")
        node.stop()
        exported = export(node.data_dir, label="mixed/0")
        self.assertEqual(list(map(json.loads, exported.splitlines())), list(map(json.loads, consumed.splitlines())))
        for group in (0, 999):
            self.assertEqual(run_daemon("export-log", node.data_dir, "--group", group).returncode, 1)
        with open("/dev/full", "w") as full:
            command = [daemon(), "export-log", node.data_dir, "--group", stored_log(node.data_dir)["GROUP"]]
            self.assertEqual(subprocess.run(command, stdout=full, stderr=subprocess.DEVNULL).returncode, 1)

    def test_aborted_records_are_left_out_and_undecided_ones_are_counted(self):
        (node,) = self.start(1)
        node.client.create_topic("paid", 1, 1, config={"transactions": "true"})
        producer = TransactionalProducer(node.client, "payer")
        for value, commit in ((b"committed", True), (b"aborted", False), (b"open", None)):
            producer.begin()
            self.assertFalse(producer.write("paid", value).HasField("error"))
            if commit is not None:
                producer.end(commit)
        node.stop()
        done = run_daemon("export-log", node.data_dir, "--group", stored_log(node.data_dir, "paid/0")["GROUP"])
        self.assertEqual([json.loads(line)["value"] for line in said(done).splitlines()], ["committed", "open"])
        self.assertIn("1 are of transactions whose outcome", done.stderr)

    def test_compacted_records_come_once_and_in_the_order_of_their_offsets(self):
        (node,) = self.start(1)
        node.client.create_topic("table", 1, 1, config={"cleanup": "compact", "compaction_lag_ms_max": "1000"})
        self.flotilla("produce", "table", "-K", "=", typed="a=1\nb=1\na=2\nc=1\n")
        wait_until("it is compacted", lambda: self.flotilla("consume", "table", "--until-end").split() == ["1", "2", "1"])
        self.flotilla("topic", "alter", "table", "--set", "compaction_lag_ms_max=3600000")
        self.flotilla("produce", "table", "-K", "=", typed="d=1\n")
        node.stop()
        exported = [json.loads(line) for line in export(node.data_dir, label="table/0").splitlines()]
        self.assertEqual([(record["offset"], record["key"]) for record in exported][-4:], [(1, "b"), (2, "a"), (3, "c"), (4, "d")])


if __name__ == "__main__":
    main()
