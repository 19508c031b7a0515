"""`flotilla produce`, as a program that writes for long: outages, suspensions and new partitions meanwhile."""
import re
import signal
import subprocess
import time

from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, consume_pb2
from looks import unread_bytes
from nodes import PATIENCE_S, cli, spawn, wait_until
from scene import ClusterTest, main


class ProducersTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.addCleanup(self.cluster.heal)

    def produce(self, *options, timeout_s):
        program = spawn(
            [cli(), "-b", self.cluster.addresses(), "--timeout", f"{timeout_s}s", "produce", self.topic, *options],
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(program.kill)
        return program

    @staticmethod
    def write(program, lines):
        program.stdin.write("".join(f"{line}\n" for line in lines))
        program.stdin.flush()

    def test_a_suspended_producer_takes_up_where_it_was(self):
        self.create_topic()
        producer = self.produce(timeout_s=8)
        self.write(producer, range(10))
        wait_until("the first lines are there", lambda: self.client.place(self.topic) == 10)
        for node in self.nodes:
            node.pause()
        self.write(producer, range(10, 20))
        wait_until("a batch is in flight", lambda: sum(map(unread_bytes, self.nodes)) > len(self.topic))
        producer.send_signal(signal.SIGSTOP)
        for node in self.nodes:
            node.resume()
        time.sleep(10)  # the fault itself: a suspension that is longer than the delivery timeout
        self.cluster.wait_until_healthy()
        producer.send_signal(signal.SIGCONT)
        self.write(producer, range(20, 30))
        _, said = producer.communicate(timeout=PATIENCE_S)
        self.assertEqual(producer.returncode, 0, said)
        self.assertEqual(self.client.values(self.topic), [b"%d" % i for i in range(30)])

    def test_in_an_outage_each_record_is_given_up_by_its_own_age(self):
        self.create_topic()
        producer = self.produce(timeout_s=15)
        written_at = []

        def write_for(seconds):
            until = time.monotonic() + seconds
            while time.monotonic() < until:
                self.write(producer, [len(written_at)])
                written_at.append(time.monotonic())
                time.sleep(0.05)

        write_for(1)
        wait_until("the producer has connected", lambda: self.client.place(self.topic) > 0)
        for node in self.nodes[1:]:
            node.kill()
        write_for(18)
        for node in self.nodes[1:]:
            node.start()
        write_for(2)
        end = consume_pb2.ListOffsetsRequest(items=[{"topic": {"name": self.topic}}])
        wait_until("a leader responds", lambda: not self.client.consume.ListOffsets(end, timeout=1).results[0].HasField("error"))
        over = time.monotonic()
        _, said = producer.communicate(timeout=PATIENCE_S)
        found = [int(value) for value in self.client.values(self.topic)]
        self.assertEqual(found, sorted(set(found)), said)
        # A record that timed out in flight may be appended all the same, so only the report tells which ones failed.
        ranges = re.findall(r"line (\d+)(?: to (\d+))?", said)
        failed = {index for first, last in ranges for index in range(int(first) - 1, int(last or first))}
        self.assertTrue(failed, f"no record timed out: {said}")
        self.assertEqual(failed.union(found), set(range(len(written_at))), said)
        # The producer needs a moment to find the new leader.
        self.assertGreater(over - written_at[max(failed)], 10, said)

    def test_added_partitions_are_used_and_keys_keep_their_order(self):
        self.create_topic(partitions=1)
        producer = self.produce("-K", ":", timeout_s=20)
        keys = [f"key{i}" for i in range(20)]
        written = 0

        def write_round():
            nonlocal written
            self.write(producer, [f"{key}:{written}" for key in keys])
            written += 1

        write_round()
        wait_until("the first round is there", lambda: self.client.place(self.topic) == len(keys))
        self.client.admin.AddPartitions(
            admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=4), timeout=TIMEOUT_S
        )

        def new_ones_are_used():
            write_round()
            return any(self.client.place(self.topic, partition=partition) for partition in (1, 2, 3))

        wait_until("new partitions are used", new_ones_are_used)
        write_round()
        _, said = producer.communicate(timeout=PATIENCE_S)
        self.assertEqual(producer.returncode, 0, said)
        read = self.client.read(self.topic)
        for key in keys:
            # All of a key before the change are in the first partition, the others where it belongs now.
            values = [int(record.value) for p in range(4) for _, record in read[p] if record.key == key.encode()]
            self.assertEqual(values, list(range(written)), key)


if __name__ == "__main__":
    main()
