"""Nodes repair the cluster without an operator, and /readyz/caught-up says when the next node may stop."""
import json
import unittest
import urllib.error

from nodes import Cluster, wait_until
from operations import Operations
from scene import long_scene, main
from secured import run_cli, said


def obstacle(node):
    """Empty once the node has caught up."""
    try:
        node.get("/readyz/caught-up")
        return ""
    except urllib.error.HTTPError as refusal:
        return refusal.read().decode()
    except OSError as error:
        return str(error)


class SelfHealingTest(unittest.TestCase):
    def start(self, nodes=3, **options):
        self.cluster = self.enterContext(Cluster(nodes, **options))
        self.flotilla("topic", "create", "orders", "-p", 6)
        self.flotilla("produce", "orders", typed="".join(f"{number}\n" for number in range(100)))
        return self.cluster.nodes

    def flotilla(self, *arguments, typed=None):
        return said(run_cli("-b", self.cluster.addresses(), *arguments, typed=typed))

    def replicas(self):
        """{node id: replica count}"""
        return {node["node_id"]: node["replica_count"] for node in json.loads(self.flotilla("-o", "json", "node", "list"))["nodes"]}

    def problem(self, kind):
        """Its message in the cluster's health, or ""."""
        health = json.loads(run_cli("-b", self.cluster.addresses(), "-o", "json", "cluster", "health").stdout or "{}")
        return "\n".join(problem["message"] for problem in health.get("problems", []) if problem["kind"] == kind)

    def wait_for_problem(self, kind, text):
        wait_until(f"health has {kind} with {text!r}", lambda: text in self.problem(kind), timeout_s=90)

    def wipe(self, node):
        node.kill()
        node.wipe()
        node.start()

    def wait_until_caught_up(self, node):
        wait_until(f"node {node.number} has caught up", lambda: not obstacle(node))

    def assert_records_are_kept(self):
        self.assertEqual(sorted(map(int, self.flotilla("consume", "orders", "--until-end").split())), list(range(100)))

    def test_a_wiped_node_is_not_caught_up_until_it_has_replaced_its_former_self(self):
        nodes = self.start()
        self.flotilla("topic", "create", "scratch", "-p", 3, "-r", 1)
        self.wipe(nodes[2])
        wait_until("it says what to do", lambda: "set replace_wiped_nodes, or run flotilla node remove 3" in obstacle(nodes[2]))
        self.assertEqual(self.replicas()[4], 0)

        self.flotilla("cluster", "config", "--set", "replace_wiped_nodes=true")
        self.wait_until_caught_up(nodes[2])  # although a partition of scratch is lost
        nodes[0].kill()
        self.assert_records_are_kept()
        nodes[1].kill()
        wait_until("it knows no controller", lambda: nodes[2].metric("flotilla_controller_node_id") == 0)
        self.assertEqual(obstacle(nodes[2]), "")

    def test_a_restarted_node_has_its_backlog_when_it_says_so(self):
        nodes = self.start()
        nodes[2].stop()
        self.flotilla("perf", "produce", "orders", "--count", 400, "--size", 100_000)
        nodes[2].start()
        self.wait_until_caught_up(nodes[2])
        self.assertGreater(nodes[2].metric("flotilla_log_bytes_total"), 400 * 100_000)

    def test_a_partition_without_a_leader_does_not_keep_a_node_from_catching_up(self):
        self.start(5)
        first = json.loads(self.flotilla("-o", "json", "partition", "list", "orders"))["partitions"][0]["partition"]
        restarted, *killed = (self.cluster.nodes[replica["node_id"] - 1] for replica in first["replicas"])
        wait_until("all nodes vote", lambda: len(Operations(self.cluster).voters()) == 5)
        for node in (restarted, *killed):
            node.kill()
        restarted.start()
        self.wait_until_caught_up(restarted)
        self.assertNotEqual(run_cli("-b", restarted.address, "cluster", "health").returncode, 0)

    def test_health_warns_while_the_loss_of_one_rack_would_cost_a_majority(self):
        nodes = self.start()

        def move(node, rack):
            node.stop()
            node.configure({"node": {"rack": rack}})
            node.start()
            wait_until(f"it is in rack {rack}", lambda: f'"rack":"{rack}"' in "".join(self.flotilla("-o", "json", "node", "list").split()))

        move(nodes[0], "a")
        self.flotilla("cluster", "health", "--exit-when-healthy")
        move(nodes[1], "b")
        self.wait_for_problem("RACK_HOLDS_MAJORITY", "set node.rack on node 3")
        move(nodes[2], "a")
        self.wait_for_problem("RACK_HOLDS_MAJORITY", "at least three racks")
        self.assertIn("the metadata (rack a)", self.problem("RACK_HOLDS_MAJORITY"))
        self.assertEqual(run_cli("-b", self.cluster.addresses(), "cluster", "health").returncode, 9)
        move(nodes[2], "c")
        self.flotilla("cluster", "health", "--exit-when-healthy")

    @long_scene
    def test_a_deleted_topic_delays_no_replacement_and_its_only_replica_survives(self):
        nodes = self.start(4)
        self.flotilla("topic", "create", "scratch", "-p", 4, "-r", 1)
        for partition in range(4):
            self.flotilla("produce", "scratch", "--partition", partition, typed=f"{partition}\n")
        self.flotilla("cluster", "config", "--set", "replace_dead_nodes_ms=1h")
        nodes[3].kill()
        self.wait_for_problem("REPLACEMENT_PENDING", "node 4 (node4) is dead, and is not replaced yet: replace_dead_nodes_ms passes in")
        self.flotilla("cluster", "config", "--set", "replace_dead_nodes_ms=1000")
        self.wait_for_problem("REPLACEMENT_STALLED", "partition scratch/")

        self.flotilla("topic", "delete", "scratch", "--yes")
        wait_until("only the deleted replica is left", lambda: self.replicas()[4] == 1, timeout_s=90)
        self.wait_for_problem("DECOMMISSION_STALLED", "flotilla topic delete --deleted")
        self.flotilla("topic", "undelete", "scratch")
        self.wait_for_problem("LEADERLESS", "topic scratch")

        nodes[3].start()
        wait_until("node 4 is removed", lambda: 4 not in self.replicas(), timeout_s=90)
        self.assertEqual(sorted(self.flotilla("consume", "scratch", "--until-end").split()), list("0123"))
        self.assert_records_are_kept()

    @long_scene
    def test_a_node_in_a_crash_loop_is_replaced(self):
        nodes = self.start(4)
        self.flotilla("cluster", "config", "--set", "replace_dead_nodes_ms=15s")
        crashing = nodes[3]  # not a voter, so never the controller

        def crash_again():
            if 4 not in self.replicas():
                return True
            crashing.kill()
            crashing.start()
            wait_until("it has caught up, or was removed", lambda: not crashing.running or not obstacle(crashing))
            return False

        wait_until("it is seen to restart", lambda: crash_again() or "keeps restarting" in self.problem("REPLACEMENT_PENDING"))
        wait_until("node 4 is removed", crash_again, timeout_s=120)
        self.assertTrue(any("reason=crash_loop" in node.log_since_start() for node in nodes[:3]))
        self.assert_records_are_kept()

    @long_scene
    def test_a_dead_node_is_replaced_on_the_others_and_returns_as_a_new_one_that_gets_replicas(self):
        nodes = self.start(4, settings={"node": {"rejoin_when_removed": True}})
        self.flotilla("cluster", "config", "--set", "replace_dead_nodes_ms=1000", "--set", "balance_on_join=true")
        nodes[3].kill()
        wait_until("node 4 is removed", lambda: 4 not in self.replicas(), timeout_s=90)
        (nodes[3].data_dir / "lost+found").mkdir()
        nodes[3].start()
        self.assertEqual(nodes[3].wait_for_its_end(), 1)
        nodes[3].start()
        wait_until("node 5 has replicas", lambda: self.replicas().get(5), timeout_s=90)
        self.assertTrue((nodes[3].data_dir / "lost+found").exists())
        self.assert_records_are_kept()


if __name__ == "__main__":
    main()
