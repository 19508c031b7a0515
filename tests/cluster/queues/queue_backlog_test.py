"""Jobs that wait, for their retry or their key, hold up no others, and a failover forgets none that is done."""
import time

from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, queue_pb2
from queue_scene import BY_KEY, DONE, RETRY, Queue, produce, values_of
from scene import ClusterTest, main

HOUR_MS = 3_600_000


class QueueBacklogTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.create_topic(replication_factor=self.NODES)
        self.queue = Queue(self.client, self._testMethodName, self.topic)

    def produce(self, *records):
        produce(self.client, self.topic, records)

    def test_a_handler_that_fails_for_five_seconds_loses_no_job(self):
        self.produce(b"mail")
        [job] = self.queue.take_exactly(1)
        recovered_at = time.monotonic() + 5
        while time.monotonic() < recovered_at:
            self.queue.settle(RETRY, [job])
            [job] = self.queue.take_exactly(1)
        self.queue.settle(DONE, [job])
        self.queue.await_counts(done_total=1, dead=0)

    def test_10_000_jobs_wait_for_their_retry_and_a_new_one_is_taken(self):
        self.produce(*[b"failing"] * 10_000)
        for _ in range(10):
            self.queue.settle(RETRY, self.queue.take_exactly(1000, settings={"in_flight_max": 1000}), delay_ms=HOUR_MS)
        self.produce(b"new")
        self.assertEqual(values_of(self.queue.take(max_jobs=10)), [b"new"])
        self.queue.await_counts(waiting_for_time=10_000, in_flight=1, ready=0)

    def test_100_000_jobs_of_a_held_key_hold_up_no_other_key(self):
        self.produce(*({"key": b"hot", "value": b"%d" % number} for number in range(100_000)))
        self.produce(*({"key": b"cold %d" % number, "value": b"cold"} for number in range(100)))
        held = self.queue.take_exactly(1, settings=BY_KEY, lease_ms=HOUR_MS)
        cold = self.queue.take_exactly(100)
        self.assertEqual(values_of(cold), [b"cold"] * 100)
        self.queue.settle(DONE, cold)
        self.queue.await_counts(in_flight=1, waiting_for_key=99_999, ready=0)

        request = admin_pb2.ListTopicsRequest(name_prefix=self.topic, with_stats=True)
        [stats] = self.client.admin.ListTopics(request, timeout=TIMEOUT_S).stats
        self.assertAlmostEqual(stats.fetched_bytes / stats.appended_bytes, 1, delta=0.2, msg="the log is read once")
        self.queue.settle(DONE, held)
        self.assertEqual(values_of(self.queue.take(max_jobs=10)), [b"1"])

    def test_every_second_of_200_000_jobs_stays_done_after_a_failover(self):
        self.produce(*[b"job"] * 200_000)
        jobs = sorted(self.queue.take_exactly(200_000, lease_ms=HOUR_MS), key=lambda job: job.offset)
        self.queue.settle(DONE, jobs[0::2])
        self.queue.settle(queue_pb2.OUTCOME_KIND_RELEASE, jobs[1::2])

        coordinator = self.cluster.node_with_id(self.queue.describe().coordinator_node_id)
        self.addCleanup(self.cluster.heal)
        coordinator.kill()
        self.queue.client = self.cluster.others(coordinator)[0].client
        self.queue.await_counts(done_total=100_000, ready=100_000)
        offsets = sorted(job.offset for job in self.queue.take_exactly(100_000, lease_ms=HOUR_MS))
        self.assertTrue(offsets == list(range(1, 200_000, 2)))
        self.assertEqual(self.queue.take(max_wait_ms=1000), [])


if __name__ == "__main__":
    main()
