"""Twenty worker processes share sixty partitions while workers are killed and frozen, and nodes are killed. Their
journals are counted: everything is handled, and twice only what was not committed."""
import collections
import itertools
import signal
import sys
import threading

import grpc

import crowd_worker
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc
from nodes import PATIENCE_S, spawn, wait_until
from scene import ClusterTest, main

WORKERS = 20
PARTITIONS = 60
VICTIMS = 3  # of each fate

Line = collections.namedtuple("Line", "what partition first end epoch time")


class CrowdTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.create_topic(partitions=PARTITIONS)
        self.journals = self.cluster.directory / self.topic
        self.journals.mkdir()
        self.numbers = itertools.count()
        self.workers = {}  # those that live, by member id
        self.acknowledged = set()
        self.calm = threading.Event()

    def start_workers(self, way, count):
        for number in itertools.islice(self.numbers, count):
            name = f"worker-{number}"
            addresses = self.cluster.addresses(number % self.NODES).split(",")
            command = [sys.executable, crowd_worker.__file__, way, self.topic, self.journals / name, *addresses]
            self.workers[name] = spawn(command)
            self.addCleanup(self.workers[name].wait)
            self.addCleanup(self.workers[name].kill)

    def start_writer(self):
        """Returns the function that stops it."""

        def stop():
            self.calm.set()
            writer.join()

        writer = threading.Thread(target=self.write)
        writer.start()
        self.addCleanup(stop)
        return stop

    def write(self):
        for partition in itertools.cycle(range(PARTITIONS)):
            if self.calm.wait(0.01):
                return
            try:
                result = self.running().write(self.topic, *[b"job"] * 5, partition=partition)
            except grpc.RpcError:
                continue
            for placed in result.placements:
                self.acknowledged.update((partition, placed.base_offset + i) for i in range(5))

    def running(self):
        return next(node for node in self.nodes if node.running).client

    def describe(self, **request):
        for name, worker in self.workers.items():
            self.assertIsNone(worker.poll(), f"an error stopped {name}")
        groups = group_pb2_grpc.GroupServiceStub(self.running().channel)
        return groups.GetGroup(group_pb2.GetGroupRequest(group=self.topic, **request), timeout=TIMEOUT_S)

    def wait_until_shared(self, members):
        """Waits until the rebalance among these members is done, and each committed offset has advanced since."""

        def shared():
            shares = {member.member: member.partitions for member in self.describe().members}
            complete = set(shares) == set(members) and sum(shares.values()) == PARTITIONS
            return complete and max(shares.values()) - min(shares.values()) <= 1

        def moved_on():
            return all(now.offset > then.offset for now, then in zip(self.describe().partitions, before))

        wait_until(f"{len(members)} workers share the partitions", shared, 2 * PATIENCE_S)
        before = self.describe().partitions
        wait_until("the group moves on in every partition", moved_on)

    def doom(self, fate):
        victims = list(self.workers)[:VICTIMS]
        for name in victims:
            draft = self.journals / "draft"
            draft.write_text(fate)
            draft.rename(self.journals / f"{name}.fate")
        return victims

    def kill_and_restart(self, node):
        node.kill()
        self.wait_until_shared(self.workers)
        self.cluster.heal()

    def go_through_everything(self, way):
        """Returns the lines of all journals."""
        self.start_workers(way, WORKERS)
        stop_writing = self.start_writer()
        self.wait_until_shared(self.workers)

        for name in self.doom("SIGKILL"):
            self.assertEqual(self.workers.pop(name).wait(PATIENCE_S), -signal.SIGKILL)
        self.start_workers(way, VICTIMS)
        frozen = self.doom("SIGSTOP")
        self.wait_until_shared(set(self.workers) - set(frozen))
        for name in frozen:
            self.workers[name].send_signal(signal.SIGCONT)
        self.wait_until_shared(self.workers)

        self.kill_and_restart(self.cluster.others(self.coordinator())[0])  # it serves a third of the workers
        self.kill_and_restart(self.coordinator())

        stop_writing()
        wait_until("nothing waits", self.nothing_waits)
        lines = [line.split() for journal in self.journals.iterdir() for line in journal.read_text().splitlines()]
        return [Line(what, *map(int, numbers)) for what, *numbers in lines]

    def coordinator(self):
        return self.cluster.node_with_id(self.describe().coordinator_node_id)

    def nothing_waits(self):
        return all(p.HasField("lag_records") and p.lag_records == 0 for p in self.describe(with_lag=True).partitions)

    def count(self, lines):
        """Returns how often records were handled again, and how many handlings no broker confirmed."""
        times = {"handled": collections.Counter(), "committed": collections.Counter()}
        committed = collections.Counter()
        for line in sorted(lines, key=lambda line: (line.epoch, line.time)):
            times[line.what].update((line.partition, offset) for offset in range(line.first, line.end))
            if line.what == "committed":
                committed[line.partition] = max(committed[line.partition], line.end)
            else:
                self.assertGreaterEqual(line.first, committed[line.partition], f"it was committed before: {line}")
        written = {(p.partition, offset) for p in self.describe().partitions for offset in range(p.offset)}
        self.assertEqual(self.acknowledged - written, set())
        self.assertEqual(set(times["handled"]), written)
        again = times["handled"].total() - len(written)
        self.assertGreaterEqual(again, 2 * VICTIMS, "each victim had uncommitted records")
        print(f"{len(written)} records, {again} handled again", file=sys.stderr)
        return again, times["handled"].total() - times["committed"].total()

    def test_through_poll(self):
        again, _ = self.count(self.go_through_everything("poll"))
        self.assertLessEqual(again, 2 * VICTIMS * crowd_worker.RECORDS_MAX, "more than the victims' uncommitted records")

    def test_through_the_stream(self):
        again, unconfirmed = self.count(self.go_through_everything("stream"))
        self.assertLessEqual(again, unconfirmed)


if __name__ == "__main__":
    main()
