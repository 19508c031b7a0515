"""A single-node cluster grows: topics and coordinator partitions get more replicas, and each group's coordinator reports its lag."""
import re
import subprocess
import urllib.request

import grpc

from brokers import error_of
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import admin_pb2, common_pb2, group_pb2, group_pb2_grpc
from nodes import PATIENCE_S, Cluster, cli, wait_until
from operations import Operations
from scene import ClusterTest, main

COORDINATORS = "coordinators"


def metrics(node):
    """{(name, group, topic, partition): value} of consumer groups."""
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=TIMEOUT_S) as answer:
        text = answer.read().decode()
    pattern = r'^flotilla_consumer_group_(\w+)\{group="([^"]*)",topic="([^"]*)",partition="(\d+)"\} (\S+)$'
    return {(name, group, topic, int(partition)): float(value) for name, group, topic, partition, value in re.findall(pattern, text, re.M)}


class GroupScene(ClusterTest):
    def flotilla(self, *arguments, code=0):
        brokers = ",".join(node.address for node in self.nodes if node.running)
        done = subprocess.run([cli(), "-b", brokers, *arguments], capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def groups(self):
        node = next(node for node in self.nodes if node.running)
        return group_pb2_grpc.GroupServiceStub(node.client.channel)

    def commit(self, group, offset):
        place = group_pb2.GroupOffset(topic={"name": self.topic}, partition=0, offset=offset)
        self.groups().CommitOffsets(group_pb2.CommitOffsetsRequest(group=group, offsets=[place]), timeout=TIMEOUT_S)

    def describe(self, group):
        return self.groups().GetGroup(group_pb2.GetGroupRequest(group=group), timeout=TIMEOUT_S)

    def coordinators(self):
        """Partitions of system/coordinators, by number."""
        node = next(node for node in self.nodes if node.running)
        listed = node.client.admin.ListPartitions(admin_pb2.ListPartitionsRequest(page_size=1000), timeout=TIMEOUT_S).partitions
        return {p.partition.partition: p.partition for p in listed if p.topic.topic_namespace == "system" and p.topic.name == COORDINATORS}

    def write(self, count):
        for first in range(0, count, 10):
            self.assert_written(self.client.write(self.topic, *(b"%d" % i for i in range(first, first + 10))))


class GrowthTest(GroupScene):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, unused=2)
        cls.cluster.__enter__()

    def told(self, group, name="lag_records"):
        """What the nodes say of the group, without those that say nothing."""
        each = [metrics(node).get((name, group, self.topic, 0)) for node in self.nodes if node.running]
        return [value for value in each if value is not None]

    def test_one_node_becomes_three(self):
        self.create_topic(replication_factor=1)
        self.write(20)
        self.commit("billing", 5)
        wait_until("15 records wait", lambda: self.told("billing") == [15])
        wait_until("they wait for a while", lambda: self.told("billing", "lag_seconds")[0] >= 1)
        self.assertGreaterEqual(self.told("billing", "standstill_seconds")[0], 0)
        partition = common_pb2.PartitionRef(topic={"name": self.topic}, partition=0)
        self.client.admin.TrimPartition(admin_pb2.TrimPartitionRequest(partition=partition, before_offset=12), timeout=TIMEOUT_S)
        wait_until("what was trimmed does not wait", lambda: self.told("billing") == [8])
        self.assertEqual(self.flotilla("group", "describe", "billing").stdout.splitlines()[-1].split()[1:3], ["5", "8"])
        refused = self.flotilla("topic", "alter", self.topic, "--replicas", "3", code=5)
        self.assertIn("needs as many live nodes, there are 1 of 1", refused.stderr)
        self.assertNotIn("FEW_COORDINATORS", self.flotilla("cluster", "health").stdout)

        self.cluster.join(1)
        one_copy = "system/coordinators, which stores the committed offsets of consumer groups, has 1 replica"
        wait_until("health says why groups have one copy", lambda: one_copy in self.flotilla("cluster", "health").stdout)
        self.cluster.join(1)

        def grown():
            partitions = self.coordinators().values()
            return len(partitions) == 8 and all(len(p.replicas) == 3 and not p.moving for p in partitions)

        wait_until("groups are kept on three nodes", grown, timeout_s=2 * PATIENCE_S)
        self.flotilla("topic", "alter", self.topic, "--replicas", "3")
        op = Operations(self.cluster)
        wait_until("the topic has three replicas", lambda: len(op.replicas(self.topic)) == 3)
        op.wait_until_settled(self.topic)
        self.cluster.wait_until_healthy()

        # The first node dies, and with it all copies that there once were.
        first, *others = self.nodes
        first.kill()
        wait_until("another node leads", lambda: self.cluster.leader_of(self.topic, via=others[0]) in others)
        self.assertEqual(others[0].client.values(self.topic)[-1], b"19")
        wait_until("another node tells of the group", lambda: self.told("billing") == [8])
        self.assertEqual([p.offset for p in self.describe("billing").partitions], [5])
        first.start()
        self.cluster.wait_until_healthy()
        wait_until("one node tells of the group", lambda: self.told("billing") == [8])

        self.assertIn("not 1, 3 or 5", self.flotilla("topic", "alter", self.topic, "--replicas", "2", code=2).stderr)
        self.flotilla("topic", "alter", self.topic, "--replicas", "1")
        wait_until("the topic has one replica", lambda: len(op.replicas(self.topic)) == 1)
        op.wait_until_settled(self.topic)
        self.assertEqual(self.client.values(self.topic)[-1], b"19")
        self.assert_written(self.client.write(self.topic, b"after"), base_offset=20)


class PartitionResetTest(GroupScene):
    """Coordinator partitions have one replica, and a node that holds some of them is lost."""

    def test_a_coordinator_partition_that_lost_every_replica_is_reset(self):
        self.flotilla("cluster", "config", "--set", "default_replication_factor=1")
        self.create_topic()
        self.write(10)
        names = [f"group-{i}" for i in range(24)]
        for name in names:
            self.commit(name, 7)
        op = Operations(self.cluster)
        controller = op.controller()
        lost = next(node for node, node_id in op.ids().items() if node_id != controller)
        lost_id = op.id_of(lost)
        forgotten = {name for name in names if self.describe(name).coordinator_node_id == lost_id}
        partitions = [number for number, p in self.coordinators().items() if p.replicas[0].node_id == lost_id]
        self.assertTrue(forgotten and partitions)
        lost.kill()
        op.wait_until_dead(lost_id)

        place = f"system/{COORDINATORS}/{partitions[0]}"
        self.assertIn("reset the partition to empty", self.flotilla("partition", "unsafe-recover", place, code=4).stderr)
        looked = self.flotilla("partition", "unsafe-recover", place, "--begin-anew", code=5).stderr
        self.assertIn("would be forgotten: everything in " + place, looked)
        self.assertIn("nothing was done", looked)
        sound = next(number for number in self.coordinators() if number not in partitions)
        anew = ("--begin-anew", "--i-accept-data-loss")
        refused = self.flotilla("partition", "unsafe-recover", f"system/{COORDINATORS}/{sound}", *anew, code=5)
        self.assertIn("has a healthy replica", refused.stderr)
        self.assertIn(COORDINATORS, self.flotilla(*refused.stderr.split("hint: flotilla ")[1].split()).stdout)
        for number in partitions:
            self.flotilla("partition", "unsafe-recover", f"system/{COORDINATORS}/{number}", *anew)
        self.check_forgotten(names, forgotten)
        for name in forgotten:  # the steps of deploy/docs/recovery.md
            self.assertEqual(self.flotilla("consume", self.topic, "--group", name, "--from", "end", "--until-end").stdout, "")
            self.flotilla("group", "reset", name, "--topic", f"{self.topic}/0", "--to", "3")
        # It was not lost after all: what it has is of a group that exists no more.
        lost.start()
        self.cluster.wait_until_healthy()
        for name in names:
            self.assertEqual([p.offset for p in self.describe(name).partitions], [3 if name in forgotten else 7], name)

    def check_forgotten(self, names, forgotten):
        def found(name):
            try:
                return [p.offset for p in self.describe(name).partitions] == [7]
            except grpc.RpcError as error:
                if reason_name(error_of(error)) == "CONSUMER_GROUP_NOT_FOUND":
                    return False
                raise

        def is_so():
            return {name for name in names if not found(name)} == forgotten

        wait_until("the groups of the lost partitions are forgotten, and no others", is_so)


if __name__ == "__main__":
    main()
