"""A rolling upgrade from a released version: every kind of call works through every node, whichever version its coordinator runs.

    mixed_versions_test.py COMMIT

COMMIT is that version. It must have work queues.
"""
import subprocess
import sys
import tempfile
import unittest

from flotilla.v1 import admin_pb2, cluster_pb2
from load import Load
from nodes import PATIENCE_S, Cluster, cli, daemon, wait_until
from open_transactions import TransactionalProducer
from scene import main

import earlier  # nodes.py puts tests/support on the path

NAMES = ["one", "two"]


class MixedVersionsTest(unittest.TestCase):
    def flotilla(self, node, *arguments, typed=""):
        done = subprocess.run([cli(), "-b", node.address, "--yes", *arguments], input=typed, capture_output=True, text=True,
                              timeout=2 * PATIENCE_S, check=False)
        self.assertEqual(done.returncode, 0, f"{arguments} through node {node.number}: {done.stderr}")
        return done.stdout

    def takes_all_leaderships(self, node):
        client = node.client
        node_id = client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=PATIENCE_S).node_id
        listed = client.admin.ListPartitions(admin_pb2.ListPartitionsRequest(page_size=1000), timeout=PATIENCE_S).partitions
        self.assertIn("coordinators", {each.topic.name for each in listed})
        elsewhere = [each for each in listed if each.partition.leader_node_id != node_id]
        for each in elsewhere:
            partition = {"topic": {"topic_id": each.topic.topic_id}, "partition": each.partition.partition}
            request = cluster_pb2.TransferLeadershipRequest(partition=partition, to_node_id=node_id)
            client.cluster.TransferLeadership(request, timeout=PATIENCE_S)
        return not elsewhere

    def use_everything(self, node, step):
        value = f"{step}-{node.number}"
        node.client.create_topic(f"topic-{value}")
        for name in NAMES:
            producer = TransactionalProducer(node.client, name)
            producer.begin()
            self.assertFalse(producer.write("events", value.encode()).HasField("error"))
            producer.end(commit=name == NAMES[-1])
        for name in NAMES:
            self.assertEqual(self.flotilla(node, "consume", "events", "--group", name, "--from", "start", "-n", "1").split(), [value])
            self.assertEqual(self.flotilla(node, "queue", "run", name, "--topics", "events", "-n", "1", "--", "cat"), value)
            self.flotilla(node, "lock", "run", f"/{name}/lock", "--", "true")
            self.flotilla(node, "kv", "put", f"/{name}/key", value)
            self.assertEqual(self.flotilla(node, "kv", "get", f"/{name}/key").strip(), value)
        for kind in ("group", "queue"):
            listed = self.flotilla(node, kind, "list")
            self.assertTrue(all(name in listed for name in NAMES), listed)

    def test_nodes_are_upgraded_one_by_one_under_load(self):
        unpacked = self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_released_"))
        subprocess.run(["dpkg-deb", "--extract", PACKAGE, unpacked], check=True)
        self.cluster = cluster = Cluster(3)
        for node in cluster.nodes:
            node.program = f"{unpacked}/usr/bin/flotillad"
        self.enterContext(cluster)
        client = cluster.nodes[0].client
        client.create_topic("events", config={"transactions": "true"})
        client.create_topic("load", 3)
        with Load(cluster, "load") as load:
            self.use_everything(cluster.nodes[0], "released")
            for upgraded in cluster.nodes:
                self.assertEqual(upgraded.stop(), 0, upgraded.last_words())
                upgraded.program = daemon()
                cluster.heal()
                for leader in (cluster.nodes[0], cluster.nodes[-1]):
                    wait_until(f"node {leader.number} leads all partitions", lambda: self.takes_all_leaderships(leader))
                    for node in cluster.nodes:
                        self.use_everything(node, f"upgraded{upgraded.number}-leader{leader.number}")
                load.wait_for_each(50)
            self.flotilla(cluster.nodes[0], "cluster", "upgrade")
            self.use_everything(cluster.nodes[0], "raised")
        load.check()


if __name__ == "__main__":
    PACKAGE = earlier.package_of(earlier.commit_argument())
    del sys.argv[1]
    main()
