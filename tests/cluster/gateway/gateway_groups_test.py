"""Classic consumer groups with librdkafka, while members, gateways and coordinators fail."""
import json
import subprocess

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from gateway_scene import GatewayScene, consume
from kafka_groups import Member, list_groups, subscription
from nodes import spawn, wait_until
from scene import long_scene, main

FAST_HEARTBEATS = {"heartbeat.interval.ms": 100}


class Reader:
    """A subscribed consumer that records its rebalances and what it reads."""

    def __init__(self, test, config=None):
        self.consumer = test.consumer({**FAST_HEARTBEATS, **(config or {})})
        self.values, self.revoked = [], []
        self.consumer.subscribe([test.topic], on_revoke=lambda _, partitions: self.revoked.extend(each.partition for each in partitions))

    @property
    def partitions(self):
        return sorted(each.partition for each in self.consumer.assignment())

    def poll(self):
        self.values += [message.value() for message in self.consumer.consume(100, timeout=0.01) if message.error() is None]

    def commit(self):
        """False: retry, the coordinator has moved."""
        try:
            return all(each.error is None for each in self.consumer.commit(asynchronous=False))
        except KafkaException:
            return False


def poll_until(what, readers, holds):
    def poll():
        for reader in readers:
            reader.poll()
        return holds()

    wait_until(what, poll)


class GroupScene(GatewayScene):
    def describe(self):
        return json.loads(self.flotilla("group", "describe", self.topic, "-o", "json"))

    def committed(self):
        return [int(partition.get("offset", -1)) for partition in self.describe()["partitions"]]

    def write_to_each(self, partitions, value):
        for partition in range(partitions):
            self.assert_written(self.client.write(self.topic, value, partition=partition))

    def wait_for_shares(self, readers, shares):
        poll_until(f"the members own {shares} partitions", readers, lambda: sorted(len(each.partitions) for each in readers) == shares)

    def coordinating_gateway(self):
        (gateway,) = (each for each in self.gateways if self.topic in [row[0] for row in list_groups(self.raw_connection(each))])
        return gateway

    def check_group_survives(self, failure, config=None):
        """The members keep their generation and their commits, and read nothing twice."""
        self.create_topic(partitions=2)
        readers = [Reader(self, config), Reader(self, config)]
        self.wait_for_shares(readers, [1, 1])
        generation = self.describe()["generation"]

        def read_and_commit(*values):
            self.write_to_each(2, values[-1])
            poll_until(f"each member has read {values}", readers, lambda: all(each.values == list(values) for each in readers))
            poll_until("each member has committed", readers, lambda: all([each.commit() for each in readers]))

        read_and_commit(b"before")
        self.addCleanup(self.cluster.heal)
        failure()
        self.assertEqual(self.committed(), [1, 1])
        read_and_commit(b"before", b"after")
        self.assertEqual((self.committed(), self.describe()["generation"]), ([2, 2], generation))


class GroupsTest(GroupScene):
    GATEWAYS = 2

    def test_two_members_take_over_from_a_killed_one(self):
        self.create_topic(partitions=6)
        command = self.kcat_command("-G", self.topic, self.topic, config={**FAST_HEARTBEATS, "session.timeout.ms": 5000})
        victim = self.enterContext(spawn(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(victim.kill)
        readers = [Reader(self), Reader(self)]
        self.wait_for_shares(readers, [2, 2])

        victim.kill()
        self.write_to_each(6, b"record")
        self.wait_for_shares(readers, [3, 3])
        poll_until("all records are read", readers, lambda: all(len(each.values) >= 3 for each in readers))
        self.assertEqual(sorted(readers[0].partitions + readers[1].partitions), list(range(6)))

    def test_the_leader_reports_assignments_that_do_not_fit(self):
        self.create_topic()
        self.client.create_topic("wide", 500, 1)
        leader = Reader(self, {"partition.assignment.strategy": "range"})
        self.wait_for_shares([leader], [1])
        # The follower's metadata leaves too little of the group's 2 MiB for an assignment of 500 partitions.
        metadata = subscription("wide").ljust((2 << 20) - 2_000, b"\0")
        Member(self.raw_connection(), self.topic, version=3, metadata=metadata).start_join()

        error = wait_until("the consumer reports an error", lambda: [each.error() for each in leader.consumer.consume(1, timeout=0.1)])[0]
        self.assertEqual(error.code(), KafkaError.GROUP_MAX_SIZE_REACHED)
        self.assertEqual(sum(gateway.log().count("rejected the assignments") for gateway in self.gateways), 1)

    def test_a_static_member_restarts_without_a_rebalance(self):
        self.create_topic(partitions=2)
        first, second = (Reader(self, {"group.instance.id": name}) for name in ("first", "second"))
        self.wait_for_shares([first, second], [1, 1])
        generation, partitions = self.describe()["generation"], first.partitions

        first.consumer.close()
        restarted = Reader(self, {"group.instance.id": "first"})
        self.wait_for_shares([restarted, second], [1, 1])
        self.assertEqual((restarted.partitions, self.describe()["generation"]), (partitions, generation))

    def test_a_cooperative_rebalance_revokes_only_what_moves(self):
        self.create_topic(partitions=4)
        cooperative = {"partition.assignment.strategy": "cooperative-sticky"}
        first = Reader(self, cooperative)
        self.wait_for_shares([first], [4])
        second = Reader(self, cooperative)
        self.wait_for_shares([first, second], [2, 2])
        self.assertEqual(sorted(first.revoked), second.partitions)

    def test_a_new_member_resumes_at_an_offset_that_was_committed_back(self):
        self.create_topic()
        self.client.write(self.topic, b"a", b"b", b"c")
        first = self.consumer()
        first.subscribe([self.topic])
        consume(first, 3)
        for offset in (3, 1):
            first.commit(offsets=[TopicPartition(self.topic, 0, offset)], asynchronous=False)
        first.close()
        self.assertEqual(self.kcat("-G", self.topic, "-e", self.topic), b"b\nc\n")

    def test_the_cli_describes_and_resets_a_kafka_group(self):
        self.create_topic(partitions=2)
        self.client.write(self.topic, b"a", b"b", b"c")
        reader = Reader(self, {"client.id": "billing"})
        poll_until("the records are read", [reader], lambda: len(reader.values) == 3)
        reader.consumer.commit(offsets=[TopicPartition(self.topic, 0, 2)], asynchronous=False)

        (member,) = self.describe()["members"]
        self.assertEqual((member["client_id"], member["topics"]), ("billing", [self.topic]))
        self.assertEqual([partition["member"] for partition in self.describe()["partitions"]], [member["member"]] * 2)
        self.assertRegex(self.flotilla("group", "lag", self.topic), r"/0 +2 +1 .* billing-")

        self.flotilla("group", "reset", self.topic, "--to", "earliest", "--force")
        poll_until("the records are read again", [reader], lambda: reader.values == [b"a", b"b", b"c"] * 2)

    def test_a_group_survives_its_gateway(self):
        self.check_group_survives(lambda: self.coordinating_gateway().kill())

    @long_scene
    def test_a_group_survives_a_frozen_gateway(self):
        self.check_group_survives(lambda: self.coordinating_gateway().pause(), {"socket.timeout.ms": 5000})


class CoordinatorFailureTest(GroupScene):
    NODES = 3

    def test_a_group_survives_its_coordinator(self):
        self.check_group_survives(lambda: self.cluster.node_with_id(self.describe()["coordinator_node_id"]).kill())

    @property
    def client(self):
        return next(node for node in self.nodes if node.running).client


if __name__ == "__main__":
    main()
