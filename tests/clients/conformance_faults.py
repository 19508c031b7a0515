"""10,000 records and a group of three, while nodes and workers fail."""

import collections
import signal

from conformance import COMMANDS, OnNodes
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2
from nodes import wait_until

TASKS, RECORDS_OF_A_TASK = 100, 20  # in a round of `produce`


class FaultsTest(OnNodes):
    """All languages go through the same faults at the same time, each with a topic and a group of its name."""

    def test_10000_records_are_there_once_and_are_handled_whatever_fails(self):
        self.producers, self.workers, self.sent = {}, {}, []
        for language in COMMANDS:
            self.language = self.topic = language
            self.create_topic(partitions=3)
            self.producers[language] = self.start("produce")
            self.workers[language] = [self.start("consume") for _ in range(3)]
        for language in COMMANDS:
            wait_until(f"the group {language} has three members", lambda: self.members(language) == 3)

        self.round("a", self.kill_a_node_and_fail_two_workers)
        self.cluster.heal()
        self.round("b", self.nodes[1].pause)  # where clients have gone that began at the first address
        self.wait_until_handled()
        self.signal_worker(1, signal.SIGCONT)
        self.cluster.heal()
        self.round("c", self.add_partitions)
        self.round("d", self.restart_all_nodes)
        self.cluster.wait_until_healthy()
        self.restart_all_clients()
        self.round("e", lambda: None)
        self.wait_until_handled()
        for language in COMMANDS:
            with self.subTest(language):
                self.producers[language].finish()
                self.count(language)

    def round(self, name, fault):
        """The fault comes while records are in flight: a round's second half begins just before it."""
        self.sent += [f"{name}/{task}/{i}" for task in range(TASKS) for i in range(RECORDS_OF_A_TASK)]
        for producer in self.producers.values():
            producer.say(name)
        for producer in self.producers.values():
            producer.expect("half")
        for producer in self.producers.values():
            producer.say("go on")
        fault()
        for producer in self.producers.values():
            producer.expect("done")

    def signal_worker(self, number, which):
        for workers in self.workers.values():
            self.assertIsNone(workers[number].process.poll(), str(workers[number]))
            workers[number].process.send_signal(which)

    def kill_a_node_and_fail_two_workers(self):
        self.nodes[0].kill()
        self.signal_worker(0, signal.SIGKILL)
        self.signal_worker(1, signal.SIGSTOP)

    def add_partitions(self):
        for topic in COMMANDS:
            request = admin_pb2.AddPartitionsRequest(topic={"name": topic}, partition_count=6)
            self.client.admin.AddPartitions(request, timeout=TIMEOUT_S)

    def restart_all_nodes(self):
        for node in self.nodes:
            node.kill()
        self.cluster.start()

    def restart_all_clients(self):
        self.wait_until_handled()
        self.signal_worker(1, signal.SIGKILL)
        self.signal_worker(2, signal.SIGKILL)
        for language in COMMANDS:
            self.language = self.topic = language
            self.producers[language].finish()
            self.producers[language] = self.start("produce")
            self.workers[language].append(self.start("consume"))

    def handled(self, language):
        return [line for worker in self.workers[language] for line in worker.lines]

    def wait_until_handled(self):
        for language in COMMANDS:
            wait_until(f"{language} has handled {self.sent[-1]}", lambda: set(self.handled(language)) == set(self.sent))

    def count(self, language):
        stored = {
            partition: [record.value.decode() for _, record in records]
            for partition, records in self.client.read(language).items()
        }
        self.assertEqual(len(self.sent), 10_000)
        self.assertCountEqual([value for values in stored.values() for value in values], self.sent)
        self.assertTrue(any(value.startswith("d/") for value in stored[5]), "a producer at work uses new partitions")
        for partition, values in stored.items():
            of_key = collections.defaultdict(list)
            for name, task, i in (value.split("/") for value in values):
                of_key[task].append((name, int(i)))
            for task, order in of_key.items():
                self.assertEqual(order, sorted(order), f"key {task} in partition {partition}")
        successor = self.workers[language][-1]
        self.assertEqual([line for line in successor.lines if line.startswith("a/")], [], "that was committed")
        print(f"{language}: 10000 stored once, {len(self.handled(language)) - 10_000} handled again", flush=True)
