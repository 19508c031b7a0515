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
