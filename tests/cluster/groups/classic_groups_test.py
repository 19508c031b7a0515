"""Kafka's classic groups through the gRPC API, each call at another node, and what the CLI and the metrics show of them."""
import itertools
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc

from brokers import error_of
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import group_pb2, group_pb2_grpc
from nodes import cli, wait_until
from scene import ClusterTest, long_scene, main
from secured import run_cli, said


class ClassicGroupsTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.group = self.topic[-100:]
        self.turns = itertools.count()

    def call(self, method, **fields):
        running = [node for node in self.nodes if node.running]
        stub = group_pb2_grpc.GroupServiceStub(running[next(self.turns) % len(running)].client.channel)
        return getattr(stub, method)(getattr(group_pb2, method + "Request")(**{"group": self.group, **fields}), timeout=TIMEOUT_S)

    def error(self, call, *arguments, **fields):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **fields)
        return error_of(caught.exception)

    def join(self, member, **fields):
        protocols = [{"name": "range", "metadata": member.encode()}]
        return self.call("JoinClassic", **{"member": member, "protocol_type": "consumer", "protocols": protocols, **fields})

    def finished(self, call, *arguments, **fields):
        while (response := call(*arguments, **fields)).pending:
            pass
        return response

    def sync(self, member, generation, **owned):
        topic = {"name": self.topic}
        assignments = [
            {"member": owner, "assignment": bytes(numbers), "partitions": {"topics": [{"topic": topic, "partitions": numbers}]}}
            for owner, numbers in owned.items()
        ]
        return self.call("SyncClassic", member=member, generation=generation, assignments=assignments)

    def commit(self, offset, metadata=b"", **fields):
        self.call("CommitOffsets", offsets=[{"topic": {"name": self.topic}, "offset": offset, "metadata": metadata}], **fields)

    def committed(self):
        return [(row.offset, row.metadata) for row in self.call("GetOffsets").offsets]

    def flotilla(self, *arguments, code=0):
        done = subprocess.run([cli(), "-b", self.cluster.addresses(), *arguments], capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def start_with_one_member(self, **fields):
        self.create_topic(partitions=2)
        self.assertEqual(self.join("a", new_member=True, **fields).generation, 1)
        self.assertEqual(self.sync("a", 1, a=[0, 1]).assignment, bytes([0, 1]))

    def test_two_members_rebalance_and_the_old_generation_is_fenced(self):
        self.start_with_one_member()
        self.commit(9, b"nine", member="a", generation=1)
        self.assertEqual(self.join("b", new_member=True, reserve_only=True).generation, 0)
        self.assertTrue(self.join("b", max_wait_ms=0).pending)
        self.assert_error(self.error(self.call, "Heartbeat", member="a", generation=1), "REBALANCE_IN_PROGRESS")
        with ThreadPoolExecutor() as pool:
            follower = pool.submit(lambda: self.finished(self.sync, "b", self.finished(self.join, "b").generation))
            leader = self.join("a")
            self.assertEqual([(member.member, member.metadata) for member in leader.members], [("a", b"a"), ("b", b"b")])
            self.sync("a", 2, a=[0], b=[1, 7])
            self.assertEqual(follower.result().assignment, bytes([1, 7]))
        self.assert_error(self.error(self.commit, 20, member="a", generation=1), "ILLEGAL_GENERATION", expected=2, actual=1)
        self.assertEqual(self.committed(), [(9, b"nine")])
        self.commit(4, b"four", member="a", generation=2)
        self.assertEqual(self.committed(), [(4, b"four")])

        group = self.call("GetGroup", with_member_data=True)
        self.assertEqual((group.type, group.state), (group_pb2.GROUP_TYPE_CLASSIC, group_pb2.GROUP_STATE_STABLE))
        self.assertEqual([(row.member, row.HasField("offset")) for row in group.partitions], [("a", True), ("b", False)])
        self.assertEqual(group.members[1].protocol_metadata, b"b")
        self.assertEqual(self.call("GetGroup").members[1].assignment, b"")

        left = self.call("LeaveGroup", members=[{"member": "a"}, {"member": "b"}, {"member": "c"}])
        self.assertEqual([row.HasField("error") and reason_name(row.error) for row in left.results], [False, False, "UNKNOWN_MEMBER"])
        self.call("JoinGroup", member="native", topics=[self.topic], max_wait_ms=0)
        self.assertEqual(self.call("GetGroup").type, group_pb2.GROUP_TYPE_CONSUMER)
        self.assert_error(self.error(self.join, "c", new_member=True), "INCONSISTENT_GROUP_PROTOCOL")

    def test_other_commits_have_metadata_too(self):
        self.create_topic()
        self.commit(5, b"without a member")
        self.assertEqual(self.committed(), [(5, b"without a member")])
        (row,) = self.call("JoinGroup", member="native", topics=[self.topic]).partitions
        for offset, metadata in ((5, b"the same offset"), (4, b"a delayed commit")):
            offsets = [{"topic": row.topic, "epoch": row.epoch, "offset": offset, "metadata": metadata}]
            self.call("CommitOffsets", member="native", offsets=offsets)
            self.assertEqual(self.committed(), [(5, b"the same offset")])

    def test_errors_name_their_field(self):
        self.create_topic()
        self.assert_error(self.error(self.join, "a", new_member=True, group=""), "INVALID_ARGUMENT", field="group")
        self.assert_error(self.error(self.join, "a", new_member=True, group="g" * 256), "LIMIT_EXCEEDED", field="group")
        self.assert_error(self.error(self.join, "a", new_member=True, session_ms=10), "INVALID_ARGUMENT", field="session_ms")
        self.assert_error(self.error(self.join, "a", new_member=True, instance="i" * 250), "LIMIT_EXCEEDED", field="instance")
        self.assert_error(self.error(self.commit, 1, b"m" * 4097), "LIMIT_EXCEEDED", field="metadata")
        self.assert_error(self.error(self.join, "a"), "UNKNOWN_MEMBER")
        self.assert_error(self.error(self.sync, "a", 1), "UNKNOWN_MEMBER")
        self.assert_error(self.error(self.commit, 1, member="a", generation=1), "UNKNOWN_MEMBER")

    def test_the_cli_and_the_metrics_show_a_group_with_any_name(self):
        self.group = 'größe "x"\n\x1b[2J'
        self.start_with_one_member(instance="i" * 249, client_id="my app")
        self.assert_written(self.client.write(self.topic, b"1", b"2", b"3", partition=0))
        self.commit(1, b"kept until the reset", member="a", generation=1)
        listed = self.flotilla("group", "list", "--prefix", "größe").stdout.splitlines()[1].split()
        self.assertEqual(listed, [r'größe\x20"x"\x0a\x1b[2J', "1", "1", "classic", "stable", "consumer"])
        described = self.flotilla("group", "describe", self.group)
        self.assertIn("generation 1, protocol type consumer, protocol range", described.stderr)
        self.assertIn(r"my\x20app", described.stdout)
        self.assertIn("total lag: 2 records", self.flotilla("group", "lag", self.group).stderr)

        def metrics_of(node):
            with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=TIMEOUT_S) as response:
                return response.read().decode()

        series = f'lag_records{{group="größe \\"x\\"\\n\x1b[2J",topic="{self.topic}",partition="0"}} 2'
        wait_until("the lag is a metric", lambda: any(series in metrics_of(node) for node in self.nodes))

        self.flotilla("group", "reset", self.group, "--to", "start", "--force", "--dry-run")
        self.call("Heartbeat", member="a", generation=1)
        self.flotilla("group", "reset", self.group, "--to", "start", "--force")
        self.assert_error(self.error(self.call, "Heartbeat", member="a", generation=1), "UNKNOWN_MEMBER")
        self.assertEqual(self.committed(), [(0, b"")])
        self.flotilla("group", "delete", self.group, "--yes")
        self.flotilla("group", "describe", self.group, code=4)

    def test_a_group_without_topics_is_described_and_deleted(self):
        self.join("worker", new_member=True, protocol_type="connect")
        described = self.flotilla("group", "describe", self.group)
        self.assertIn("state completing-rebalance, generation 1, protocol type connect", described.stderr)
        self.assertEqual([line.split()[0] for line in described.stdout.splitlines()], ["MEMBER", "worker"])
        self.assert_error(self.error(self.call, "DeleteGroup"), "CONSUMER_GROUP_ACTIVE", text='"worker"')
        self.assertTrue(self.join("second", new_member=True, protocol_type="connect", max_wait_ms=0).pending)
        with ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.error, self.finished, self.join, "second", protocol_type="connect")
            self.flotilla("group", "delete", self.group, "--yes", "--force")
            self.assert_error(waiting.result(), "UNKNOWN_MEMBER")

    def test_the_error_for_an_active_group_names_the_way_out(self):
        self.start_with_one_member()
        for command in (["reset", self.group, "--to", "start"], ["delete", self.group, "--yes"]):
            self.assertRegex(self.flotilla("group", *command, code=5).stderr, 'has 1 member: "a".*; stop it, or .*--force')
        self.join("b", new_member=True, max_wait_ms=0)
        self.assertRegex(self.error(self.commit, 1).message, "has 2 members: .*; stop them, or commit as a member$")

    @long_scene
    def test_the_loss_of_the_coordinator_starts_no_rebalance(self):
        self.start_with_one_member()
        self.commit(7, b"seven", member="a", generation=1)
        self.cluster.node_with_id(self.call("GetGroup").coordinator_node_id).kill()
        self.call("Heartbeat", member="a", generation=1)
        self.assertEqual(self.sync("a", 1).assignment, bytes([0, 1]))
        self.assertEqual(self.committed(), [(7, b"seven")])


@long_scene
class PartitionLimitTest(ClusterTest):
    NODES = 1

    def test_a_reset_adds_no_partition_to_a_full_group(self):
        groups = group_pb2_grpc.GroupServiceStub(self.client.channel)
        said(run_cli("-b", self.cluster.addresses(), "cluster", "config", "--set", "node_replicas_max=11000"))
        self.client.create_topic("last", 1, 1)
        self.client.create_topic("extra", 1, 1)
        self.client.create_topic("wide", 9_999, 1)
        for first in range(0, 9_999, 1_000):
            offsets = [{"topic": {"name": "wide"}, "partition": number} for number in range(first, min(first + 1_000, 9_999))]
            groups.CommitOffsets(group_pb2.CommitOffsetsRequest(group="full", offsets=offsets), timeout=TIMEOUT_S)

        def reset(topic, **fields):
            request = group_pb2.ResetOffsetsRequest(group="full", topic={"name": topic}, partitions=[0], position={"offset": 0}, **fields)
            return groups.ResetOffsets(request, timeout=TIMEOUT_S)

        reset("last")
        for validate_only in (True, False):
            with self.assertRaises(grpc.RpcError) as caught:
                reset("extra", validate_only=validate_only)
            self.assert_error(error_of(caught.exception), "LIMIT_EXCEEDED", limit=10_000, value=10_001)
        reset("last")
        self.assertEqual(len(groups.GetOffsets(group_pb2.GetOffsetsRequest(group="full"), timeout=TIMEOUT_S).offsets), 10_000)


if __name__ == "__main__":
    main()
