"""50 workers share one partition, and a tenth of the jobs fail, while workers and nodes are killed and frozen. Every job must end done or
dead. The workers' log shows that no job had two workers at once, and that none was delivered after it was done."""
import collections
import itertools
import json
import random
import signal
import sys

import queue_worker
from nodes import PATIENCE_S, Node, spawn, wait_until
from queue_scene import BY_KEY, Queue, headers_of, produce
from scene import ClusterTest, main

PROCESSES, THREADS = 10, 5
JOBS_PER_FAULT = 2000
KEYS = 199
DELIVERIES_MAX = 5
# Several leases and elections may follow each other.
PROGRESS_TIMEOUT_S = 4 * PATIENCE_S
# Timers run on a coarser clock than the workers' log.
CLOCK_TOLERANCE_S = 0.1


class QueueFaultsTest(ClusterTest):
    def start(self, settings):
        self.cluster.heal()
        self.topic = self._testMethodName
        self.create_topic()
        self.queue = Queue(self.client, self.topic, self.topic)
        self.queue.call("CreateQueue", topics=[self.topic], settings={"deliveries_max": DELIVERIES_MAX, "retry_delay_ms": 20, **settings})
        self.log_file = self.cluster.directory / f"{self.topic}.jsonl"
        self.log_file.touch()
        self.random = random.Random(1)
        self.jobs = 0
        self.processes = [self.start_process() for _ in range(PROCESSES)]
        wait_until("all workers wait", lambda: self.queue.describe().waiting_takes == PROCESSES * THREADS, PROGRESS_TIMEOUT_S)

    def start_process(self):
        addresses = self.cluster.addresses(self.random.randrange(self.NODES)).split(",")
        process = spawn([sys.executable, queue_worker.__file__, self.topic, self.log_file, str(THREADS), *addresses])
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def finished(self):
        counts = self.queue.describe().counts
        return counts.done_total + counts.dead_total

    def add_jobs(self):
        """Returns when the workers are busy with them."""
        numbers = range(self.jobs, self.jobs + JOBS_PER_FAULT)
        produce(self.queue.client, self.topic, [{"key": b"%d" % (number % KEYS), "value": b"%d" % number} for number in numbers])
        self.jobs = numbers.stop
        wait_until("the workers are busy", lambda: self.finished() > numbers.start + JOBS_PER_FAULT // 10, PROGRESS_TIMEOUT_S)

    def await_all_jobs(self):
        self.queue.await_counts(PROGRESS_TIMEOUT_S, ready=0, in_flight=0, waiting_for_time=0, waiting_for_key=0, dead_unwritten=0)
        self.assertEqual(self.finished(), self.jobs)

    # --- faults

    def kill_workers(self):
        process = self.processes.pop(self.random.randrange(PROCESSES))
        self.assertIsNone(process.poll(), "a worker exited")
        process.kill()
        self.processes.append(self.start_process())

    def freeze_workers(self):
        """They send their outcomes after other workers have finished their jobs."""
        self.add_jobs()
        self.processes[0].send_signal(signal.SIGSTOP)
        self.await_all_jobs()
        self.processes[0].send_signal(signal.SIGCONT)

    def coordinator(self):
        return self.cluster.node_with_id(wait_until("the queue has a coordinator", lambda: self.queue.describe().coordinator_node_id))

    def fail_node(self, node, fault):
        self.add_jobs()
        self.queue.client = self.cluster.others(node)[0].client
        fault(node)
        self.kill_workers()
        self.await_all_jobs()
        self.cluster.heal()

    def kill_all_nodes(self):
        self.add_jobs()
        for node in self.nodes:
            node.kill()
        self.cluster.heal()
        self.await_all_jobs()

    def run_faults(self):
        self.freeze_workers()
        self.fail_node(self.coordinator(), Node.kill)
        self.fail_node(self.cluster.leader_of(self.topic), Node.kill)
        self.fail_node(self.coordinator(), Node.pause)
        self.kill_all_nodes()
        self.assertEqual([process.poll() for process in self.processes], [None] * PROCESSES, "a worker exited")
        for process in self.processes:
            process.kill()
            process.wait()

    # --- checks

    def read_log(self):
        """{event: {job: {delivery: line}}}"""
        events = collections.defaultdict(lambda: collections.defaultdict(dict))
        for line in map(json.loads, self.log_file.read_text().splitlines()):
            deliveries = events[line["event"]][line["job"]]
            self.assertNotIn(line["delivery"], deliveries, f"two workers had the same delivery: {line}")
            deliveries[line["delivery"]] = line
        return events

    def assert_each_job_is_done_or_dead(self, events):
        counts = self.queue.describe().counts
        wait_until("all dead letters are committed", lambda: len(self.queue.dead_letters()) >= counts.dead_total)
        letters = self.queue.dead_letters()
        dead = {int(letter.value) for letter in letters}
        self.assertEqual((len(letters), counts.dead_total, counts.lost_total), (len(dead), len(dead), 0))
        self.assertEqual(counts.done_total, self.jobs - len(dead))
        self.assertEqual({headers_of(letter)["flotilla-attempts"] for letter in letters}, {str(DELIVERIES_MAX)})
        self.assertEqual(set(filter(queue_worker.always_fails, range(self.jobs))) - dead, set(), "failed, and not dead")
        self.assertEqual(set(range(self.jobs)) - dead - set(events["succeeded"]), set(), "neither done nor dead")
        self.assertEqual(dead & set(events["done"]), set(), "both done and dead")
        self.assertLess(len(dead), self.jobs * 0.051, "expired leases made many more dead letters than the failures")
        print(f"{self.jobs} jobs: {counts.done_total} done, {len(dead)} dead, {counts.failed_total} failed attempts")

    def assert_done_jobs_stay_done(self, events):
        for job, done in events["done"].items():
            self.assertEqual(list(done), [max(events["taken"][job])], f"the done and the last delivery of job {job}")

    def assert_one_worker_at_a_time(self, events):
        for job, deliveries in events["taken"].items():
            processed = {**events["failed"].get(job, {}), **events["succeeded"].get(job, {})}
            for earlier, later in itertools.pairwise(sorted(deliveries)):
                held_until = deliveries[earlier]["leased_until"] - CLOCK_TOLERANCE_S
                if earlier in processed:
                    held_until = min(held_until, processed[earlier]["time"])
                self.assertGreater(deliveries[later]["time"], held_until, f"deliveries {earlier} and {later} of job {job}")

    def assert_order_per_key(self, events):
        for job in events["done"]:
            succeeded = min(line["time"] for line in events["succeeded"][job].values())
            for line in events["taken"].get(job + KEYS, {}).values():
                self.assertGreater(line["time"], succeeded, f"job {job + KEYS} overtook job {job}")

    def audit(self):
        events = self.read_log()
        self.assert_each_job_is_done_or_dead(events)
        self.assert_done_jobs_stay_done(events)
        self.assert_one_worker_at_a_time(events)
        return events

    def test_unordered(self):
        self.start({})
        self.run_faults()
        self.audit()

    def test_ordered_by_key(self):
        self.start(BY_KEY)
        self.run_faults()
        self.assert_order_per_key(self.audit())


if __name__ == "__main__":
    main()
