"""Workers of work queues, and delayed jobs. README.md describes the driver commands `work` and `delay`."""

import signal
import time

from conformance import OnNodes, in_each_language
from calls import TIMEOUT_S
from flotilla.v1 import queue_pb2, queue_pb2_grpc
from nodes import wait_until

LONG_LEASE_MS = 600_000  # it does not expire in a test, so a job that comes again was retried or released
QUIET_S = 0.3  # how long a test listens for a job that must not start


class WithQueues(OnNodes):
    @property
    def queues(self):
        return queue_pb2_grpc.QueueServiceStub(self.client.channel)

    def work(self, parallel=1, lease_ms=LONG_LEASE_MS, *order):
        return self.start("work", parallel, lease_ms, *order)

    def take(self, lease_ms=LONG_LEASE_MS, max_wait_ms=1000):
        request = queue_pb2.TakeRequest(queue=self.topic, topics=[self.topic], lease_ms=lease_ms, max_wait_ms=max_wait_ms)
        return self.queues.Take(request, TIMEOUT_S).jobs

    def counts(self, *names):
        counts = self.queues.GetQueue(queue_pb2.GetQueueRequest(queue=self.topic), TIMEOUT_S).counts
        return {name: getattr(counts, name) for name in names}

    def await_counts(self, **expected):
        wait_until(f"the queue has {expected}", lambda: self.counts(*expected) == expected)

    def dead_letters(self, count):
        """The value, the attempts and the error of each."""
        self.await_counts(dead_total=count)
        wait_until("the dead letters are readable", lambda: len(self.client.values(f"{self.topic}.dead")) == count)
        letters = []
        for _, record in self.client.read(f"{self.topic}.dead")[0]:
            headers = {header.key: header.value.decode() for header in record.headers}
            letters.append((record.value.decode(), int(headers["flotilla-attempts"]), headers["flotilla-error"]))
        return letters

    def create_output(self, **config):
        self.client.create_topic(f"{self.topic}.out", 1, self.NODES, config={"transactions": "true", **config})

    def outputs(self):
        return [value.decode() for value in self.client.values(f"{self.topic}.out")]

    def assert_quiet(self, worker, seconds=QUIET_S):
        with self.assertRaisesRegex(AssertionError, "silent"):
            worker.hear(seconds)

    def worker_with_a_waiting_suspect(self, lease_ms=LONG_LEASE_MS):
        """It runs the job `a:hold`, and has taken the suspect `s:hold` in its third delivery."""
        self.fill("s:hold")
        wait_until("the job is leased", lambda: self.take(lease_ms=100))
        (suspect,) = wait_until("its lease has expired", self.take)
        self.assertTrue(suspect.suspect)
        self.write("a:hold")
        worker = self.work(3, lease_ms)
        worker.expect("a:hold 1")
        release = queue_pb2.Outcome(receipt=suspect.receipt, kind=queue_pb2.OUTCOME_KIND_RELEASE)
        self.queues.Settle(queue_pb2.SettleRequest(queue=self.topic, outcomes=[release]), TIMEOUT_S)
        self.await_counts(in_flight=2)
        return worker

    def assert_stops_gracefully(self, line):
        worker = self.worker_with_a_waiting_suspect()
        failed = self.counts("failed_total")
        worker.say(line)
        self.await_counts(in_flight=1, ready=1)
        self.assert_quiet(worker)
        worker.say("go a")
        worker.expect("stopped")
        self.assertEqual(self.counts("done_total", "in_flight", "failed_total"), {"done_total": 1, "in_flight": 0, **failed})
        self.assertEqual(worker.finish(), ["a:hold 1", "stopped"])


class QueuesTest(WithQueues):
    """The default set has these."""

    NODES = 1

    @in_each_language()
    def test_a_job_is_done_when_its_handler_returns(self):
        self.fill(*range(20))
        worker = self.work()
        self.await_counts(done_total=20, failed_total=0, in_flight=0)
        self.assertEqual(worker.finish(), [*(f"{value} 1" for value in range(20)), "stopped"])

    @in_each_language()
    def test_a_handler_that_throws_is_retried_and_its_dead_letter_has_the_error(self):
        self.fill("a:fail")
        worker = self.work()
        ((value, attempts, error),) = self.dead_letters(1)
        self.assertEqual((value, attempts), ("a:fail", 3))
        self.assertIn("out of paper", error)
        self.assertEqual(worker.finish(), ["a:fail 1", "a:fail 2", "a:fail 3", "stopped"])

    @in_each_language()
    def test_a_suspect_runs_alone(self):
        worker = self.worker_with_a_waiting_suspect()
        self.write("b")
        self.assert_quiet(worker)
        worker.say("go a")
        worker.expect("s:hold 3")
        self.assert_quiet(worker)
        self.await_counts(done_total=1, in_flight=1)
        worker.say("go s")
        worker.expect("b 1")

    @in_each_language()
    def test_a_transaction_commits_the_output_with_the_job_and_nothing_of_a_failed_handler(self):
        self.fill("a:send", "b:send:reject", "c:send")
        self.create_output()
        worker = self.work()
        self.await_counts(done_total=2, dead_total=1, in_flight=0)
        wait_until("only the finished jobs have output", lambda: self.outputs() == ["a", "c"])
        self.assertEqual(worker.finish(), ["a:send 1", "b:send:reject 1", "c:send 1", "stopped"])
        self.assertNotIn("stale", worker.errors())


class WorkersTest(WithQueues):
    NODES = 1

    @in_each_language()
    def test_stop_finishes_running_handlers_and_releases_other_jobs(self):
        self.assert_stops_gracefully("stop")

    @in_each_language(but=("cpp",))  # its client does not own workers
    def test_closing_the_client_stops_its_workers(self):
        self.assert_stops_gracefully("close")

    @in_each_language(but=("cpp", "go", "java", "node"))  # they leave signals to the program
    def test_an_interrupt_does_not_use_an_attempt(self):
        self.fill("a:hold")
        worker = self.work()
        worker.expect("a:hold 1")
        worker.process.send_signal(signal.SIGINT)  # it interrupts a blocking handler, and cancels the task of an asyncio worker
        worker.say("go a")
        self.assertNotEqual(worker.end(), 0)
        self.assertEqual(self.counts("in_flight", "failed_total"), {"in_flight": 0, "failed_total": 0})

    @in_each_language()
    def test_a_rejected_job_is_dead_at_once(self):
        self.fill("a:reject")
        worker = self.work()
        ((value, _, error),) = self.dead_letters(1)
        self.assertEqual(value, "a:reject")
        self.assertIn("no such address", error)
        self.assertEqual(worker.finish(), ["a:reject 1", "stopped"])

    @in_each_language()
    def test_a_handler_can_choose_the_delay_of_its_retry(self):
        self.fill("a:later")
        worker = self.work()
        self.await_counts(failed_total=1, waiting_for_time=1)
        (job,) = self.queues.ExportQueue(queue_pb2.ExportQueueRequest(queue=self.topic), TIMEOUT_S).state.jobs
        self.assertAlmostEqual(job.not_before_ms / 1000, time.time() + 3600, delta=120)
        self.assertEqual(worker.finish(), ["a:later 1", "stopped"])

    @in_each_language()
    def test_a_worker_takes_only_as_many_jobs_as_it_has_free_slots(self):
        self.fill(*(f"{name}:hold" for name in "abcde"))
        worker = self.work(3)
        self.assertCountEqual([worker.hear() for _ in range(3)], ["a:hold 1", "b:hold 1", "c:hold 1"])
        self.assert_quiet(worker)
        self.assertEqual(self.counts("in_flight"), {"in_flight": 3})
        worker.say("go b")
        worker.expect("d:hold 1")
        self.await_counts(done_total=1, in_flight=3)
        for name in "acde":
            worker.say(f"go {name}")
        self.await_counts(done_total=5)

    @in_each_language()
    def test_order_per_key_holds_back_only_the_same_key(self):
        self.fill()
        self.write_records(*({"key": key, "value": value} for key, value in ((b"x", b"a:hold"), (b"x", b"b"), (b"y", b"c"))))
        worker = self.work(3, LONG_LEASE_MS, "key")
        self.await_counts(done_total=1, waiting_for_key=1)
        self.assertCountEqual([worker.hear(), worker.hear()], ["a:hold 1", "c 1"])
        worker.say("go a")
        worker.expect("b 1")

    @in_each_language()
    def test_a_stale_outcome_is_logged_and_the_worker_continues(self):
        self.fill("a:hold", "b")
        worker = self.work()
        worker.expect("a:hold 1")
        self.queues.AlterQueue(queue_pb2.AlterQueueRequest(queue=self.topic, reject_job={"topic": self.topic}), TIMEOUT_S)
        worker.say("go a")
        worker.expect("b 1")
        wait_until("the worker has logged it", lambda: "stale" in worker.errors())

    @in_each_language()
    def test_a_permanent_error_stops_the_worker(self):
        self.work().expect("TOPIC_NOT_FOUND")

    @in_each_language()
    def test_a_delayed_job_is_not_delivered_early(self):
        self.fill()
        before_ms = int(time.time() * 1000)
        self.assertEqual(self.start("delay", "a", 700).finish(), ["written"])
        after_ms = time.time() * 1000
        ((_, record),) = self.client.read(self.topic)[0]
        (due_ms,) = [int(header.value) for header in record.headers if header.key == "flotilla-not-before"]
        self.assertTrue(before_ms + 700 <= due_ms <= after_ms + 701, (before_ms, due_ms, after_ms))
        self.work().expect("a 1")
        self.assertGreaterEqual(time.time() * 1000, due_ms)

    @in_each_language()
    def test_a_transaction_with_a_stale_receipt_commits_nothing(self):
        self.fill("a:send:hold")
        self.create_output()
        worker = self.work()
        worker.expect("a:send:hold 1")
        self.queues.DeleteQueue(queue_pb2.DeleteQueueRequest(queue=self.topic, force=True), TIMEOUT_S)
        worker.say("stop")
        worker.say("go a")
        self.assertEqual(worker.finish(), ["a:send:hold 1", "stopped"])
        self.assertIn("stale", worker.errors())
        self.assertEqual(self.outputs(), [])

    @in_each_language()
    def test_an_output_record_that_is_refused_is_a_failed_attempt(self):
        self.fill("a" * 2000 + ":send")
        self.create_output(record_bytes_max="1024")
        self.work()
        ((_, attempts, error),) = self.dead_letters(1)
        self.assertEqual((attempts, self.outputs()), (3, []))
        self.assertIn("RECORD_TOO_LARGE", error)

    @in_each_language()
    def test_a_misconfigured_output_topic_stops_the_worker_and_uses_no_attempt(self):
        def assert_stops_with(reason, parallel):
            worker = self.work(parallel)
            wait_until(f"the worker has ended with {reason}", lambda: reason in worker.lines)
            self.assertEqual(self.counts("done_total", "in_flight", "failed_total"), {"done_total": 0, "in_flight": 0, "failed_total": 0})

        self.fill(*(f"{name}:send" for name in "abcde"))
        assert_stops_with("TOPIC_NOT_FOUND", 1)
        self.create_output(transactions="false")
        assert_stops_with("TRANSACTIONS_DISABLED", 5)
        self.topic += ".misnamed"
        self.fill("a:misname")
        assert_stops_with("INVALID_ARGUMENT", 1)

    @in_each_language()
    def test_a_worker_ends_when_its_queue_is_deleted_and_repeats_no_job(self):
        self.fill("a")
        worker = self.work()
        self.await_counts(done_total=1)
        self.queues.DeleteQueue(queue_pb2.DeleteQueueRequest(queue=self.topic, force=True), TIMEOUT_S)
        wait_until("the worker has ended", lambda: "QUEUE_NOT_FOUND" in worker.lines)
        self.assertEqual(worker.lines.count("a 1"), 1)

    @in_each_language(but=("cpp",))  # what() cannot throw
    def test_an_error_with_an_unprintable_message_is_a_failed_attempt(self):
        self.fill("a:unprintable")
        worker = self.work(2)
        ((_, attempts, error),) = self.dead_letters(1)
        self.assertEqual(attempts, 3)
        self.assertIn("message is unprintable", error)
        self.assertEqual(worker.finish()[-1], "stopped")
        self.assertEqual(worker.errors().count(f"{self.topic}/0@0"), 3, "each attempt is logged")

    @in_each_language()
    def test_a_suspect_does_not_wait_for_a_long_job(self):
        worker = self.worker_with_a_waiting_suspect(lease_ms=3000)
        self.write("b")
        worker.expect("s:hold 3")
        worker.say("go s")
        worker.expect("b 1")
        self.await_counts(done_total=2, in_flight=1)


class QueueFaultsTest(WithQueues):
    @in_each_language()
    def test_a_handler_that_runs_longer_than_its_lease_is_delivered_once(self):
        self.fill("a:hold")
        worker = self.work(1, 2000)
        worker.expect("a:hold 1")
        self.assertFalse(self.take(max_wait_ms=5000))
        worker.say("go a")
        self.await_counts(done_total=1, failed_total=0)
        self.assertEqual(worker.finish(), ["a:hold 1", "stopped"])

    @in_each_language()
    def test_each_job_has_one_output_while_each_node_is_killed_in_turn(self):
        self.addCleanup(self.cluster.heal)
        self.fill()
        self.create_output()
        worker = self.work(4, 3000)
        names = []
        for turn, node in enumerate(self.nodes):  # one of them is the coordinator, and one has the worker's connection
            jobs = [f"{turn}.{number}" for number in range(20)]
            names += jobs
            self.write(f"held{turn}:hold", *(f"{name}:send" for name in jobs))
            wait_until("the worker is under way", lambda: f"{jobs[0]}:send 1" in worker.lines)
            node.kill()
            worker.say(f"go held{turn}")
            wait_until("the worker has all jobs", lambda: {f"{name}:send" for name in jobs} <= {line.split()[0] for line in worker.lines})
            self.cluster.heal()
        self.await_counts(done_total=len(names) + len(self.nodes), in_flight=0, dead=0)
        wait_until("each job has one output", lambda: sorted(self.outputs()) == sorted(names))
        self.assertEqual(worker.finish()[-1], "stopped")
