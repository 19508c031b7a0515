"""Work queues as their users try them: over gRPC and HTTP, with retries, dead letters and permissions."""
import base64
import contextlib
import random
import re
import textwrap
import threading

import grpc

from access_scene import AccessScene, outcome_of
from calls import Client
from flotilla.v1 import queue_pb2, queue_pb2_grpc, records_pb2
from gateway_scene import GatewayScene
from http_api_test import HTTP, ROOT, HttpCalls
from nodes import wait_until
from queue_scene import DONE, REJECT, RETRY, Queue, headers_of, produce, values_of
from scene import main

RECORD_BYTES_MAX = 1 << 20  # the default of a topic


def documented_worker():
    """The loop in the comment of QueueService."""
    comment = (ROOT / "proto/flotilla/v1/queue.proto").read_text().split("one call in a loop:\n//\n")[1].split("\n//\n")[0]
    return textwrap.dedent(re.sub(r"^//", "", comment, flags=re.M))


class QueuesTest(HttpCalls, GatewayScene):
    NODES = 3
    GATEWAY_SETTINGS = HTTP

    def setUp(self):
        super().setUp()
        self.create_topic()
        self.queue = Queue(self.client, self._testMethodName, self.topic)

    def produce(self, *records):
        produce(self.client, self.topic, records)

    def start_documented_worker(self, node, send):
        client = Client(node.address)

        def work():
            with contextlib.suppress(grpc.RpcError, ValueError):  # the channel is closed
                exec(documented_worker(), {**vars(queue_pb2), "stub": queue_pb2_grpc.QueueServiceStub(client.channel), "send": send})

        worker = threading.Thread(target=work)
        worker.start()
        self.addCleanup(worker.join)
        self.addCleanup(client.close)

    def test_the_documented_worker_runs_on_every_node(self):
        mails = [b"mail %d" % number for number in range(30)]
        sent, failing_once = [], {b"mail 3"}

        def send(mail):
            if mail in failing_once:
                failing_once.remove(mail)
                raise ConnectionError("the mail server is down")
            sent.append(mail)

        self.client.create_topic("mails")
        for node in self.nodes:
            self.start_documented_worker(node, send)
        self.assert_written(self.client.write("mails", *mails))
        Queue(self.client, "mailer").await_counts(done_total=30, failed_total=1, ready=0, in_flight=0, dead=0)
        self.assertCountEqual(sent, mails)

    def test_a_worker_uses_http_and_json(self):
        self.produce(b"first", b"second")
        request = {"queue": self.queue.name, "topics": [self.topic]}
        outcomes, deliveries = [], []
        for kind in ("DONE", "RETRY", "DONE"):
            response = self.ok(self.call("QueueService/Take", {**request, "outcomes": outcomes}))
            self.assertEqual(response["results"], ["OUTCOME_RESULT_APPLIED"] * len(outcomes))
            [job] = response["jobs"]
            deliveries.append((base64.b64decode(job["value"]), job["offset"], job["delivery"]))
            outcomes = [{"receipt": job["receipt"], "kind": f"OUTCOME_KIND_{kind}", **({"delayMs": 0} if kind == "RETRY" else {})}]
        self.assertEqual(deliveries, [(b"first", "0", 1), (b"second", "1", 1), (b"second", "1", 2)])
        settled = self.ok(self.call("QueueService/Settle", {"queue": self.queue.name, "outcomes": outcomes}))
        self.assertEqual(settled["results"], ["OUTCOME_RESULT_APPLIED"])
        self.queue.await_counts(done_total=2, in_flight=0)

    def test_a_job_that_keeps_failing_is_a_dead_letter_with_its_origin(self):
        self.produce(b"fine", {"key": b"k", "value": b"broken", "headers": [{"key": "trace", "value": b"7"}], "timestamp_ms": 1234})
        self.queue.settle(DONE, self.queue.take_exactly(1, settings={"retry_delay_ms": 1}))
        for attempt in range(1, 6):
            [job] = self.queue.take_exactly(1)
            self.assertEqual((job.value, job.attempt), (b"broken", attempt))
            self.queue.settle(RETRY, [job], error=f"error {attempt}")
        self.queue.await_counts(dead=1, dead_total=1, failed_total=5, done_total=1)
        [letter] = wait_until("the dead letter is committed", self.queue.dead_letters)
        self.assertEqual((letter.key, letter.value, letter.timestamp_ms), (b"k", b"broken", 1234))
        self.assertEqual(headers_of(letter), {
            "trace": "7", "flotilla-queue": self.queue.name, "flotilla-topic": self.topic, "flotilla-partition": "0",
            "flotilla-offset": "1", "flotilla-attempts": "5", "flotilla-error": "error 5",
            "flotilla-dead-letter-topic": f"{self.queue.name}.dead"})
        self.assertEqual(self.queue.take(max_wait_ms=0), [])

    def test_the_largest_record_is_a_dead_letter_and_is_redriven(self):
        value = random.Random(1).randbytes(RECORD_BYTES_MAX - 4)
        self.assertEqual(records_pb2.Record(value=value).ByteSize(), RECORD_BYTES_MAX)
        self.assertTrue(self.client.write(self.topic, value + b"!").HasField("error"))
        self.produce(value)
        self.queue.settle(REJECT, self.queue.take_exactly(1), error="e" * 5000)
        self.queue.await_counts(dead_total=1)
        [letter] = wait_until("the dead letter is committed", self.queue.dead_letters)
        self.assertTrue(letter.value == value)
        self.assertEqual(headers_of(letter)["flotilla-error"], "e" * 1024)
        self.queue.call("RedriveQueue")
        self.assertTrue(values_of(self.queue.take_exactly(1)) == [value])

    def test_a_redrive_reaches_this_queue_alone(self):
        """Both queues share the source topic and the dead-letter topic."""
        other = Queue(self.client, "other", self.topic)
        self.produce(b"first", b"second")
        for queue, rejected in ((other, 0), (self.queue, 1)):
            jobs = queue.take_exactly(2, settings={"dead_letter_topic": "shared.dead"})
            queue.settle(REJECT, [jobs.pop(rejected)])
            queue.settle(DONE, jobs)
            queue.await_counts(dead=1, dead_total=1)
        redriven = [self.queue.call("RedriveQueue", dry_run=dry_run).redriven for dry_run in (True, False, False)]
        self.assertEqual(redriven, [1, 1, 0])

        [job] = self.queue.take_exactly(1)
        self.assertEqual((job.value, job.topic, job.offset, job.attempt, job.redriven), (b"second", self.topic, 1, 1, True))
        self.assertEqual(headers_of(job), {})
        self.queue.settle(DONE, [job])
        self.queue.await_counts(ready=0, dead=0, done_total=2)
        self.assertEqual(other.take(max_wait_ms=100), [])
        other.await_counts(ready=0, dead=1)
        self.assertEqual(self.client.values(self.topic), [b"first", b"second"])


class DeadLetterAccessTest(AccessScene):
    def test_dead_letters_are_read_by_those_who_may_read_their_source(self):
        self.client.create_topic("salaries")
        self.assert_written(self.client.write("salaries", b"confidential"))
        worker = self.connect(self.make_user("worker", "read queue:payroll", "read topic:salaries"))
        queue = Queue(worker, "payroll", "salaries")
        queue.settle(REJECT, queue.take_exactly(1))
        queue.await_counts(dead_total=1)
        self.assertEqual(values_of(wait_until("the dead letter is committed", queue.dead_letters)), [b"confidential"])
        self.assertEqual(outcome_of(lambda: queue.call("RedriveQueue")), "PERMISSION_DENIED")

        clerk = self.connect(self.make_user("clerk", "read queue:*", "read topic:payroll*"))
        self.assertEqual(outcome_of(Queue(clerk, "payroll", "salaries").take), "PERMISSION_DENIED")
        self.assertEqual(outcome_of(Queue(clerk, "own", "payroll.dead").take), "PERMISSION_DENIED")
        self.assertEqual(outcome_of(Queue(clerk, "payroll").dead_letters), "PERMISSION_DENIED")
        self.do("acl grant clerk read topic:payroll.dead")
        self.assertEqual(values_of(wait_until("the grant applies", Queue(clerk, "payroll").dead_letters)), [b"confidential"])

    def test_who_may_not_read_a_topic_cannot_choose_where_its_dead_letters_go(self):
        self.client.create_topic("wages")
        self.do("topic create mine --set transactions=true")
        grants = "alter queue:pay*", "read queue:pay*", "read topic:own*", "write topic:mine", "describe topic:wage*"
        owner = self.connect(self.make_user("owner", *grants))
        worker = self.connect(self.make_user("payer", "read queue:pay*", "read topic:wage*"))
        to_mine = {"dead_letter_topic": "mine"}

        Queue(owner, "pay1").call("CreateQueue", topics=["own*"], settings=to_mine)
        self.assertEqual(outcome_of(lambda: Queue(worker, "pay1", "wages").take(max_wait_ms=0)), "PERMISSION_DENIED")

        self.assertEqual(Queue(worker, "pay2", "wages-later*").take(max_wait_ms=0), [])
        self.assertEqual(outcome_of(lambda: Queue(owner, "pay2").call("AlterQueue", settings=to_mine)), "PERMISSION_DENIED")
        Queue(owner, "pay2").call("AlterQueue", settings=to_mine, remove_topics=["wages-later*"])


if __name__ == "__main__":
    main()
