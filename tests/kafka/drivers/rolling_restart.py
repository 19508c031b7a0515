"""rolling_restart.py BOOTSTRAP TOPIC ASSIGNOR static|dynamic: the scenario of ../RollingRestart.java, with confluent-kafka."""
import itertools
import os
import sys

import confluent_kafka
import confluent_kafka.admin

MEMBERS, PARTITIONS = 3, 6
BOOTSTRAP, TOPIC, ASSIGNOR, MEMBERSHIP = sys.argv[1:]

producer = confluent_kafka.Producer({"bootstrap.servers": BOOTSTRAP})
admin = confluent_kafka.admin.AdminClient({"bootstrap.servers": BOOTSTRAP})
members, owners, next_offsets = [], {}, {}
produced_partitions = itertools.cycle(range(PARTITIONS))


class Member:
    def __init__(self, number, protocol):
        config = {"bootstrap.servers": BOOTSTRAP, "group.id": TOPIC, "group.protocol": protocol, "auto.offset.reset": "earliest",
                  "enable.auto.commit": False, "fetch.wait.max.ms": 50}
        if MEMBERSHIP == "static":
            config["group.instance.id"] = f"pod-{number}"
        if protocol == "classic":
            config.update({"partition.assignment.strategy": ASSIGNOR, "heartbeat.interval.ms": 200})
        self.consumer = confluent_kafka.Consumer(config)
        self.consumer.subscribe([TOPIC], on_assign=self.on_assign, on_revoke=self.on_revoke, on_lost=self.on_lost)

    def on_assign(self, _, partitions):
        for each in partitions:
            assert owners.setdefault(each.partition, self) is self, f"partition {each.partition} has two owners"

    def on_revoke(self, consumer, partitions):
        """Commits only here: librdkafka loses its assignment if a commit is in flight when a classic generation ends."""
        offsets = [confluent_kafka.TopicPartition(TOPIC, each.partition, next_offsets.get(each.partition, 0)) for each in partitions]
        if offsets:
            consumer.commit(offsets=offsets, asynchronous=False)
        for each in partitions:
            assert owners.pop(each.partition) is self

    def on_lost(self, _, partitions):
        raise AssertionError(f"lost {partitions}")

    def poll(self):
        message = self.consumer.poll(0.01)
        if message is None:
            return
        assert message.error() is None, message.error()
        partition, offset = message.partition(), message.offset()
        assert owners.get(partition) is self, f"partition {partition} is read by a member that does not own it"
        assert offset == next_offsets.get(partition, 0), f"partition {partition} is read at {offset}; expected {next_offsets}"
        next_offsets[partition] = offset + 1


def run_until(what, holds):
    print("waiting until", what, flush=True)
    while not holds():
        producer.produce(TOPIC, b"record", partition=next(produced_partitions))
        producer.flush()
        for member in members:
            member.poll()


def run_until_balanced(group_type):
    def is_stable():
        group = admin.describe_consumer_groups([TOPIC])[TOPIC].result()
        return (group.type.name, group.state.name) == (group_type, "STABLE")

    def is_balanced():
        return all([*owners.values()].count(member) == PARTITIONS // MEMBERS for member in members)

    run_until(f"the group is balanced and has type {group_type}", lambda: is_balanced() and is_stable())
    before = dict(next_offsets)
    run_until("each partition is read", lambda: all(next_offsets.get(number, 0) > before.get(number, 0) for number in range(PARTITIONS)))


def exit_at_once(*failure):
    """An open consumer blocks the interpreter's exit."""
    sys.__excepthook__(*failure)
    os._exit(1)


sys.excepthook = exit_at_once
members.append(Member(0, "classic"))
run_until("the first member owns all partitions", lambda: len(owners) == PARTITIONS)  # the sticky assignor has user data from now on
members.extend(Member(number, "classic") for number in range(1, MEMBERS))
run_until_balanced("CLASSIC")
for protocol in ("consumer", "classic"):
    for number in range(MEMBERS):
        members[number].consumer.close()
        members[number] = Member(number, protocol)
        run_until_balanced("CLASSIC" if protocol == "classic" and number == MEMBERS - 1 else "CONSUMER")
os._exit(0)
