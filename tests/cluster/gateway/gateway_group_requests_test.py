"""Kafka's group requests, one by one: every version, the fencing errors, committed offsets and group administration."""
import copy
import time

import scene
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc
from gateway_scene import GatewayScene, SecuredGatewayScene
from kafka_groups import Member, assignment, delete_groups, delete_offsets, describe_groups, fetch_offsets, list_groups, subscription
from nodes import wait_until
from operations import refused

UNKNOWN_TOPIC_OR_PARTITION = 3
OFFSET_METADATA_TOO_LARGE = 12
ILLEGAL_GENERATION = 22
INCONSISTENT_GROUP_PROTOCOL = 23
INVALID_GROUP_ID = 24
UNKNOWN_MEMBER_ID = 25
INVALID_SESSION_TIMEOUT = 26
REBALANCE_IN_PROGRESS = 27
TOPIC_AUTHORIZATION_FAILED = 29
GROUP_AUTHORIZATION_FAILED = 30
NON_EMPTY_GROUP = 68
GROUP_ID_NOT_FOUND = 69
MEMBER_ID_REQUIRED = 79
GROUP_MAX_SIZE_REACHED = 81
FENCED_INSTANCE_ID = 82
GROUP_SUBSCRIBED_TO_TOPIC = 86


def changed(member, **fields):
    other = copy.copy(member)
    vars(other).update(fields)
    return other


class GroupRequestsTest(GatewayScene):
    GATEWAYS = 2

    def setUp(self):
        super().setUp()
        self.create_topic(partitions=2)
        self.group = self.topic
        self.first, self.second = (self.topic, 0), (self.topic, 1)
        self.connection = self.raw_connection()

    def member(self, group=None, gateway=None, **options):
        return Member(self.raw_connection(gateway), group or self.group, metadata=subscription(self.topic), **options)

    def only_member(self, **options):
        member = self.member(**options)
        self.assertEqual(member.join().error, 0)
        self.assertEqual(member.sync({member.id: assignment(self.topic, 0, 1)}), (0, assignment(self.topic, 0, 1)))
        return member

    def listed(self, group, **options):
        """What all gateways together list for the group."""
        return [row for gateway in self.gateways for row in list_groups(self.raw_connection(gateway), **options) if row[0] == group]

    def assert_fenced(self, member, code):
        self.assertEqual((member.heartbeat(), member.sync()[0], member.commit({self.first: 9})), (code, code, {self.first: code}))
        self.assertEqual(fetch_offsets(self.connection, self.group), {})

    def test_a_group_works_in_every_version(self):
        for version in range(10):
            with self.subTest(version=version):
                group = f"gruppe «{version}»"
                member = self.member(group, version=version)
                joined = member.start_join()()
                if version >= 4:
                    self.assertEqual(joined.error, MEMBER_ID_REQUIRED)
                    joined = member.start_join()()
                self.assertEqual((joined.error, joined.protocol, joined.leader), (0, "range", member.id))
                self.assertEqual(joined.members, [(member.id, None, member.metadata)])
                self.assertEqual(member.sync({member.id: b"opaque"}), (0, b"opaque"))
                self.assertEqual(member.heartbeat(), 0)
                self.assertEqual(member.commit({self.first: (7, "note")}), {self.first: 0})

                fetched = fetch_offsets(self.connection, group, [self.first, self.second], version)
                self.assertEqual(fetched, {self.first: (7, "note"), self.second: (-1, "")})
                self.assertEqual([row[1] for row in self.listed(group, version=version)], ["consumer"])
                (described,) = describe_groups(self.connection, group, version=version)
                self.assertEqual((described.state, described.protocol_type, described.protocol), ("Stable", "consumer", "range"))
                members = [(row.id, row.client_id, row.host, row.metadata, row.assignment) for row in described.members]
                self.assertEqual(members, [(member.id, "raw", "/127.0.0.1", member.metadata, b"opaque")])

                self.assertEqual(delete_groups(self.connection, group, version=version), {group: NON_EMPTY_GROUP})
                self.assertEqual((member.leave(), member.leave()), (0, UNKNOWN_MEMBER_ID))
                self.assertEqual(delete_groups(self.connection, group, version=version), {group: 0})
                self.assertEqual(delete_groups(self.connection, group, version=version), {group: GROUP_ID_NOT_FOUND})

    def test_members_at_two_gateways_rebalance_together(self):
        leader = self.only_member()
        follower = self.member(gateway=self.gateways[1], version=3)
        follower_joined = follower.start_join()
        wait_until("the rebalance has begun", lambda: leader.heartbeat() == REBALANCE_IN_PROGRESS)
        self.assertEqual(leader.commit({self.first: 1}), {self.first: 0}, "a member commits before it rejoins")

        self.assertEqual(len(leader.join().members), 2)
        self.assertEqual(follower_joined().members, [])
        self.assertEqual(leader.commit({self.first: 2}), {self.first: REBALANCE_IN_PROGRESS})
        follower_synced = follower.start_sync()
        self.assertEqual(leader.sync({leader.id: b"one", follower.id: b"two"}), (0, b"one"))
        self.assertEqual(follower_synced(), (0, b"two"))

    def test_a_join_waits_longer_than_one_call_and_than_its_session(self):
        gateway = self.extra_gateway({"groups": {"initial_rebalance_delay": "11s"}})
        started = time.monotonic()
        member = self.member(gateway=gateway, instance="worker-1")
        joined = member.join(session_ms=5_000)
        self.assertEqual((joined.error, joined.generation, joined.leader), (0, 1, member.id))
        self.assertGreater(time.monotonic() - started, 10)

    def test_an_old_generation_is_fenced(self):
        member = self.only_member()
        old = changed(member)
        member.join()
        member.sync()
        self.assert_fenced(old, ILLEGAL_GENERATION)
        self.assert_fenced(changed(member, generation=-1), ILLEGAL_GENERATION)

    def test_an_unknown_member_is_fenced(self):
        member = self.only_member()
        for member_id in ("stranger", "an id of Apache Kafka can be longer " * 3):
            self.assert_fenced(changed(member, id=member_id), UNKNOWN_MEMBER_ID)
            self.assertEqual(changed(member, id=member_id).join().error, UNKNOWN_MEMBER_ID)
        self.assertEqual(changed(member, group="no such group").heartbeat(), UNKNOWN_MEMBER_ID)
        self.assertEqual(self.member().commit({self.first: 9}), {self.first: UNKNOWN_MEMBER_ID})

    def test_a_static_leader_is_replaced_without_a_rebalance(self):
        old = self.only_member(instance="worker-1")
        for version, leads in ((9, True), (5, False)):
            new = self.member(instance="worker-1", version=version)
            joined = new.join()
            self.assertEqual((joined.error, joined.generation), (0, old.generation))
            self.assertEqual((joined.leader == new.id, joined.skip_assignment, len(joined.members)), (leads, leads, int(leads)))
            self.assertEqual(new.sync(), (0, assignment(self.topic, 0, 1)))
            self.assert_fenced(old, FENCED_INSTANCE_ID)
            self.assertEqual((changed(old).join().error, old.leave()), (FENCED_INSTANCE_ID, FENCED_INSTANCE_ID))
        self.assertEqual(self.member(instance="worker-1").leave(), 0, "an administrator names only the instance")
        self.assertEqual(new.heartbeat(), UNKNOWN_MEMBER_ID)

    def test_an_invalid_join_is_rejected(self):
        member = self.only_member()
        self.assertEqual(self.member().join(protocol_type="connect").error, INCONSISTENT_GROUP_PROTOCOL)
        self.assertEqual(self.member().join(protocol="roundrobin").error, INCONSISTENT_GROUP_PROTOCOL)
        for session_ms in (0, 1_000, 10**9):
            self.assertEqual(self.member().join(session_ms=session_ms).error, INVALID_SESSION_TIMEOUT)
        for group in ("", "g" * 256):
            self.assertEqual(changed(member, group=group).join().error, INVALID_GROUP_ID)

    def test_oversized_assignments_fail_the_sync_and_the_next_join(self):
        leader = self.only_member()
        for size in (2 << 20, 20 << 20):  # the coordinator rejects the first, and the gateway the second
            self.assertEqual(leader.join().error, 0)
            self.assertEqual(leader.sync({leader.id: bytes(size)}), (GROUP_MAX_SIZE_REACHED, b""))
            self.assertEqual(leader.join().error, GROUP_MAX_SIZE_REACHED)
        (line,) = [line for line in self.gateway.log().splitlines() if self.group in line]
        self.assertRegex(line, r'rejected the assignments.* cause="\d+ bytes .*the limit is 2097152.* client_id="raw"')
        self.assertEqual(leader.join().error, 0)
        self.assertEqual(leader.sync({leader.id: b"smaller"}), (0, b"smaller"))

    def test_oversized_metadata_fails_the_join(self):
        for size in (2 << 20, 20 << 20):
            self.assertEqual(changed(self.member(), metadata=bytes(size)).join().error, GROUP_MAX_SIZE_REACHED)

    def test_a_commit_may_go_back_and_replaces_the_metadata(self):
        member = self.only_member()
        for offset, metadata in ((10, "m" * 4096), (3, "näher"), (4, None)):
            self.assertEqual(member.commit({self.first: (offset, metadata)}), {self.first: 0})
            self.assertEqual(fetch_offsets(self.connection, self.group), {self.first: (offset, metadata or "")})

    def test_a_delayed_commit_moves_no_offset_back(self):
        """The first call of a commit arrives again after a later commit, and so does the second call of a rewind."""
        for member in (self.member(), None):
            member = member or self.only_member()
            identity = {"member": member.id, "generation": member.generation} if member.id else {}
            self.assertEqual(member.commit({self.first: 20}), {self.first: 0})
            for expected_sum in (-1, 10):
                offsets = [{"topic": {"name": self.topic}, "offset": 5}]
                request = group_pb2.CommitOffsetsRequest(group=self.group, offsets=offsets, expected_offset_sum=expected_sum, **identity)
                commit = group_pb2_grpc.GroupServiceStub(self.client.channel).CommitOffsets
                self.assert_error(refused(commit, request, timeout=TIMEOUT_S), "OFFSET_MISMATCH", actual=20)
            self.assertEqual(fetch_offsets(self.connection, self.group), {self.first: (20, "")})

    def test_commits_sent_just_before_a_close_count(self):
        member = self.only_member()
        for offset in range(1, 11):
            member.start_commit({self.first: offset})
        member.connection.close()
        wait_until("the last commit is stored", lambda: fetch_offsets(self.connection, self.group) == {self.first: (10, "")})

    def test_a_negative_offset_clears_the_committed_offset(self):
        member = self.only_member()
        member.commit({self.first: 5, self.second: 6})
        self.assertEqual(member.commit({self.first: -2}), {self.first: 0})
        self.assertEqual(fetch_offsets(self.connection, self.group, [self.first]), {self.first: (-1, "")})
        self.assertEqual(fetch_offsets(self.connection, self.group), {self.second: (6, "")})

    def test_a_bad_partition_does_not_fail_the_others_of_a_commit(self):
        unknown = [(self.topic, 2), (self.topic, -1), ("no-such-topic", 0), ("not a name", 0)]
        unknown += [(self.topic, number) for number in range(3, 1200)]
        results = self.member().commit({**dict.fromkeys(unknown, 1), self.second: (1, "m" * 4097), self.first: 5})
        expected = {**dict.fromkeys(unknown, UNKNOWN_TOPIC_OR_PARTITION), self.second: OFFSET_METADATA_TOO_LARGE, self.first: 0}
        self.assertEqual(results, expected)
        self.assertEqual(fetch_offsets(self.connection, self.group), {self.first: (5, "")})

    def test_offsets_are_deleted_unless_a_member_subscribes_to_the_topic(self):
        self.assertEqual(delete_offsets(self.connection, self.group, [self.first]), (GROUP_ID_NOT_FOUND, {}))
        member = self.only_member()
        member.commit({self.first: 5, self.second: 6})
        self.assertEqual(delete_offsets(self.connection, self.group, [self.first]), (0, {self.first: GROUP_SUBSCRIBED_TO_TOPIC}))

        member.metadata = subscription("another-topic")
        member.join()
        for unknown in ((self.topic, -1), (self.topic, 2), ("no-such-topic", 0)):
            self.assertEqual(delete_offsets(self.connection, self.group, [unknown]), (0, {unknown: UNKNOWN_TOPIC_OR_PARTITION}))
        results = delete_offsets(self.connection, self.group, [self.first, (self.topic, 2)])
        self.assertEqual(results, (0, {self.first: 0, (self.topic, 2): UNKNOWN_TOPIC_OR_PARTITION}))
        self.assertEqual(fetch_offsets(self.connection, self.group), {self.second: (6, "")})

    def test_groups_are_listed_once_and_filtered(self):
        self.member().commit({self.first: 1})
        row = (self.group, "", "Empty", "classic")
        self.assertEqual(self.listed(self.group), [row])
        self.assertEqual(self.listed(self.group, states=["EMPTY", "Dead"], group_types=["Classic"]), [row])
        self.assertEqual(self.listed(self.group, states=["Stable"]), [])
        self.assertEqual(self.listed(self.group, group_types=["consumer"]), [])

    def test_many_groups_are_described_in_request_order(self):
        self.member().commit({self.first: 1})
        missing = [f"missing-{number}" for number in range(20)]
        described = [(group.name, group.error, group.state) for group in describe_groups(self.connection, *missing, self.group, "")]
        self.assertEqual(described, [*((name, 0, "Dead") for name in missing), (self.group, 0, "Empty"), ("", INVALID_GROUP_ID, "")])


class GroupAccessTest(SecuredGatewayScene):
    def test_a_denied_topic_fails_alone_and_a_denied_group_fails_the_request(self):
        for topic in ("orders", "payroll"):
            self.client.create_topic(topic, 1, 1)
        self.make_user("ann", "read group:billing", "read topic:orders")
        connection = self.raw_connection(certificate="ann")
        allowed, denied = ("orders", 0), ("payroll", 0)
        self.assertEqual(Member(connection, "billing").commit({denied: 1, allowed: 2}), {denied: TOPIC_AUTHORIZATION_FAILED, allowed: 0})
        self.assertEqual(fetch_offsets(connection, "billing"), {allowed: (2, "")})

        Member(self.raw_connection(certificate="root"), "audit").commit({allowed: 1})
        self.assertEqual([row[0] for row in list_groups(connection)], ["billing"])
        self.assertEqual(Member(connection, "audit").join().error, GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(Member(connection, "audit").commit({allowed: 2}), {allowed: GROUP_AUTHORIZATION_FAILED})
        self.assertEqual(describe_groups(connection, "audit")[0].error, GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(delete_offsets(connection, "billing", [allowed]), (GROUP_AUTHORIZATION_FAILED, {}))
        self.assertEqual(delete_groups(connection, "billing"), {"billing": GROUP_AUTHORIZATION_FAILED})


if __name__ == "__main__":
    scene.main()
