"""The Python package on real nodes: records are there once and are handled, whoever dies, forks or ends meanwhile."""

import asyncio
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import pickle
import signal
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import unittest
import unittest.mock

HERE = pathlib.Path(__file__).resolve().parent
PACKAGE = HERE.parents[2] / "client" / "python"
sys.path[:0] = [str(PACKAGE)]
sys.path.append(str(HERE.parents[1] / "cluster"))

import flotilla  # noqa: E402
from flotilla.client import _addresses  # noqa: E402
from flotilla.v1 import admin_pb2, common_pb2, consume_pb2, consume_pb2_grpc  # noqa: E402
from nodes import PATIENCE_S, Cluster, spawn  # noqa: E402
from scene import ClusterTest, main  # noqa: E402
from tls_test import Certificates, CertifiedPlace  # noqa: E402


def program(text, *arguments):
    """A user's program, in a process of its own."""
    # The cluster's tests have settings of gRPC in their environment, which users do not have.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GRPC_")}
    environment["PYTHONPATH"] = os.pathsep.join([str(PACKAGE), os.environ.get("PYTHONPATH", "")])
    return spawn(
        [sys.executable, "-c", "import sys, flotilla\n" + textwrap.dedent(text), *arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=environment,
    )


class PackageTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.connected = self.enterContext(flotilla.connect(self.cluster.addresses()))

    def read(self, count):
        """The values of the topic's records, which are as many as that."""
        partitions = self.connected.admin.GetTopic(
            admin_pb2.GetTopicRequest(topic={"name": self.topic})
        ).topic.partition_count
        latest = {"point": common_pb2.START_POINT_LATEST}
        items = [{"topic": {"name": self.topic}, "partition": i, "position": latest} for i in range(partitions)]
        request = consume_pb2.ListOffsetsRequest(items=items)
        ends = self.connected.stub(consume_pb2_grpc.ConsumeServiceStub).ListOffsets(request).results
        self.assertEqual(sum(end.offsets.offset for end in ends), count)
        with self.connected.consume(self.topic, "reader") as consumer:
            return [record.value.decode() for record in itertools.islice(consumer, count)]

    def test_an_empty_transactional_id_is_refused(self):
        with self.assertRaisesRegex(ValueError, "transactional_id is empty"), self.connected.transaction(transactional_id=""):
            self.fail("the body ran")

    def test_records_of_100_threads_are_there_once_although_a_node_dies(self):
        self.create_topic(partitions=3)
        failures = []
        with self.connected.producer(self.topic) as producer:

            def work(number):
                try:
                    deliveries = [producer.send(f"{number}/{i}", key=str(i)) for i in range(100)]
                    for delivery in deliveries:
                        delivery.result(PATIENCE_S)
                except Exception as failure:
                    failures.append(failure)

            threads = [threading.Thread(target=work, args=[number]) for number in range(100)]
            victim = self.cluster.leader_of(self.topic)
            for thread in threads[:50]:
                thread.start()
            victim.kill()
            for thread in threads[50:]:
                thread.start()
            for thread in threads:
                thread.join()
        victim.start()
        self.assertEqual(failures, [])
        self.assertEqual(
            sorted(self.read(10_000)), sorted(f"{number}/{i}" for number in range(100) for i in range(100))
        )
        self.cluster.wait_until_healthy()

    def test_a_frozen_node_is_left_within_15_seconds(self):
        self.create_topic()
        with flotilla.connect(self.cluster.addresses()) as client, client.producer(self.topic) as producer:
            producer.send("before").result(PATIENCE_S)
            frozen = next(node for node in self.nodes if node.address == client._transport._current.address)
            frozen.pause()
            try:
                begin = time.monotonic()
                producer.send("after").result(PATIENCE_S)
                self.assertLess(time.monotonic() - begin, 15)
            finally:
                frozen.resume()
        self.assertEqual(self.read(2), ["before", "after"])
        self.cluster.wait_until_healthy()

    def test_what_a_loop_did_not_handle_comes_again_and_nothing_else(self):
        self.create_topic()
        with self.connected.producer(self.topic) as producer:
            for i in range(10):
                producer.send(str(i), headers={"number": str(i)}, timestamp_ms=i)
        seen = []
        with contextlib.suppress(ZeroDivisionError), self.connected.consume(self.topic, "billing") as consumer:
            for record in consumer:
                seen.append(int(record.value))
                1 / (record.offset - 5)
        with self.connected.consume(self.topic, "billing") as consumer:
            for record in consumer:
                seen.append(int(record.value))
                if record.offset == 7:
                    break
            for record in consumer:  # the same one goes on with the record that was left
                seen.append(int(record.value))
                if record.offset == 8:
                    break
        self.assertEqual(seen, [0, 1, 2, 3, 4, 5, 5, 6, 7, 7, 8])
        with self.connected.consume(self.topic, "billing") as consumer:
            record = next(iter(consumer))
        self.assertEqual(
            (record.offset, record.key, record.headers, record.timestamp_ms), (8, None, (("number", b"8"),), 8)
        )

    def test_a_null_header_value_differs_from_an_empty_one(self):
        self.create_topic(config={"cleanup": "compact"})
        with self.connected.producer(self.topic) as producer:
            producer.send("v", key="k", headers={"null": None, "empty": ""})
        self.assertEqual(self.connected.compacted(self.topic).get("k").headers, (("null", None), ("empty", b"")))

    def test_reading_by_key_is_refused_where_a_key_may_be_in_any_partition(self):
        self.create_topic(2, config={"cleanup": "compact", "key_placement": "free"})
        topic = self.connected.compacted(self.topic)
        for call in (lambda: topic.get("k"), lambda: list(topic.scan()), lambda: topic.put("k", "v", if_absent=True)):
            self.assertRaisesRegex(flotilla.Error, "key_placement=free", call)

    def handle_slowly(self, topic, handled_by_others):
        """A record for longer than the session, while another member waits for work."""
        with self.connected.consume(topic, "slow", session=5) as slow:
            for _ in slow:
                with self.connected.consume(topic, "slow", session=5) as other:
                    threading.Timer(6.5, other.stop).start()
                    handled_by_others += list(other)
                slow.stop()

    def test_a_member_that_is_killed_leaves_nothing_unhandled_and_a_slow_one_keeps_what_it_has(self):
        self.client.create_topic("slow", 1, 3)
        with self.connected.producer("slow") as producer:
            producer.send("slow")
        handled_by_others = []
        slow = threading.Thread(target=self.handle_slowly, args=["slow", handled_by_others])
        slow.start()
        self.create_topic(partitions=4)
        worker = program(
            """
            for record in flotilla.connect(sys.argv[1]).consume(sys.argv[2], "billing", session=5, max_records=10):
                print(record.value.decode(), flush=True)
            """,
            self.cluster.addresses(),
            self.topic,
        )
        with self.connected.producer(self.topic) as producer:
            for i in range(200):
                producer.send(str(i), key=str(i))
        handled = {worker.stdout.readline().strip()}
        with self.connected.consume(self.topic, "billing", session=5) as consumer:
            too_long = threading.Timer(PATIENCE_S, consumer.stop)
            too_long.start()
            self.addCleanup(too_long.cancel)
            for record in consumer:
                handled.add(record.value.decode())
                if worker.poll() is None:
                    worker.kill()
                    handled.update(worker.stdout.read().split("\n")[:-1])
                if len(handled) == 200:
                    break
        worker.communicate()
        self.assertEqual(handled, set(map(str, range(200))))
        slow.join()
        self.assertEqual(handled_by_others, [])

    def test_a_program_that_ends_has_sent_its_records(self):
        self.create_topic()
        ended = program(
            """
            producer = flotilla.connect(sys.argv[1]).producer(sys.argv[2], linger=60)
            for i in range(1000):
                producer.send(str(i))
            raise SystemExit(int(sys.argv[3]))
            """,
            self.cluster.addresses(),
            self.topic,
            "0",
        )
        self.assertEqual((*ended.communicate(timeout=PATIENCE_S), ended.returncode), ("", "", 0))
        self.assertEqual(self.read(1000), list(map(str, range(1000))))

    def test_a_program_with_tls_that_ends_without_brokers_says_how_many_records_were_not_sent(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_client_"))
        self.enterContext(unittest.mock.patch.dict(os.environ))
        certificates = Certificates(folder)
        certificates.make("client", "app")
        certificates.make("node", "n1", "--address", "127.0.0.1")
        os.environ.update(certificates.environment("app"))
        place = CertifiedPlace(certificates.path("n1.crt"), certificates.path("n1.key"))
        settings = {"tls": {"mode": "required", "ca": certificates.path("ca.crt")}}
        with Cluster(1, settings=settings, places=[place]) as lonely:
            lonely.nodes[0].client.create_topic("logs", 1, 1)
            with self.assertRaises(flotilla.Error) as caught:
                flotilla.connect(lonely.addresses(), timeout=1).producer("logs")
            self.assertIn("TLS", str(caught.exception))
            ended = program(
                """
                import atexit, pathlib
                atexit.register(print, "cleaned up")
                ca, cert, key = sys.argv[2:]
                client = flotilla.connect(sys.argv[1], ca=ca, cert=pathlib.Path(cert), key=open(key).read())
                producer = client.producer("logs")
                print("ready", flush=True)
                sys.stdin.readline()
                for i in range(1000):
                    producer.send(str(i))
                """,
                lonely.addresses(),
                *(str(certificates.path(name)) for name in ("ca.crt", "app.crt", "app.key")),
            )
            self.assertEqual(ended.stdout.readline(), "ready\n")
            lonely.nodes[0].kill()
            begin = time.monotonic()
            out, err = ended.communicate("go on\n", timeout=PATIENCE_S)
            self.assertLess(time.monotonic() - begin, 10)
            self.assertEqual((out, ended.returncode), ("cleaned up\n", 1), err)
            self.assertIn("1000 records to 'logs' were not written: UNREACHABLE", err)

    def skip_if_grpc_cannot_fork(self):
        """Debian 13's gRPC hangs in a fork of any program that has a channel, with this package or without."""
        bare = """
            import grpc, os, sys, time
            channel = grpc.insecure_channel(sys.argv[1])
            for _ in range(5):
                time.sleep(0.1)
                os.wait() if os.fork() else os._exit(0)
            os._exit(0)
            """
        try:
            subprocess.run([sys.executable, "-c", textwrap.dedent(bare), self.nodes[0].address], capture_output=True, timeout=6)
        except subprocess.TimeoutExpired:
            self.skipTest("this gRPC hangs in a fork")

    def test_children_of_a_fork_have_producers_of_their_own(self):
        self.skip_if_grpc_cannot_fork()
        self.create_topic()
        forked = program(
            """
            import multiprocessing, threading
            client = flotilla.connect(sys.argv[1])
            producer = client.producer(sys.argv[2])

            def send(who):
                for i in range(300):
                    delivery = producer.send(f"{who}/{i}")
                    if i % 100 == 0:
                        delivery.result(5)

            busy = threading.Thread(target=send, args=["parent"])
            busy.start()
            children = [multiprocessing.get_context("fork").Process(target=send, args=[who]) for who in "ab"]
            for child in children:
                child.start()
            for child in children:
                child.join(20)
            sys.exit(any(child.exitcode for child in children))
            """,
            self.cluster.addresses(),
            self.topic,
        )
        _, err = forked.communicate(timeout=2 * PATIENCE_S)
        self.assertEqual(forked.returncode, 0, err)
        self.assertEqual(
            sorted(self.read(900)), sorted(f"{who}/{i}" for who in ("parent", "a", "b") for i in range(300))
        )

    def test_a_record_that_is_refused_fails_alone_and_is_not_forgotten(self):
        self.create_topic()
        producer = self.connected.producer(self.topic, linger=0.2)
        deliveries = [producer.send(value) for value in ("a", "b" * (2 << 20), "c")]
        self.assertEqual(
            [getattr(each.exception(PATIENCE_S), "reason", None) for each in deliveries],
            [None, "RECORD_TOO_LARGE", None],
        )
        producer.flush()  # who asked knows
        producer.send("d" * (2 << 20))
        with self.assertRaisesRegex(flotilla.Error, "1 records .* were not written") as caught:
            producer.close()
        self.assertEqual((caught.exception.reason, caught.exception.retry), ("RECORD_TOO_LARGE", flotilla.Retry.NEVER))
        self.assertEqual(self.read(2), ["a", "c"])

    def test_a_delivery_is_a_future_whether_it_is_first_looked_at_before_or_after_its_answer(self):
        self.create_topic()
        producer = self.connected.producer(self.topic, linger=60)
        early, late, refused = (producer.send(value) for value in ("a", "b", "c" * (1 << 20)))
        told = []
        early.add_done_callback(told.append)
        self.assertRaises(flotilla.Error, producer.flush)
        late.add_done_callback(told.append)
        self.assertEqual(told, [early, late])
        self.assertEqual(concurrent.futures.wait([early, late, refused], timeout=0).not_done, set())
        self.assertEqual((late.result(), refused.exception().reason), ((self.topic, 0, 1), "RECORD_TOO_LARGE"))

    def test_locks_are_shared_or_counted(self):
        lock = self.connected.lock
        with lock("/a/read", shared=True) as one, lock("/a/read", shared=True, wait=0) as other:
            self.assertEqual(one.token, other.token)
        self.assertFalse(one.held or one.lost.is_set())
        with lock("/a/pool", permits=2), lock("/a/pool", permits=2, wait=0):
            self.assertRaisesRegex(flotilla.Error, "LOCK_HELD", lock("/a/pool", permits=2, wait=0).__enter__)

    def test_a_task_that_is_cancelled_while_it_waits_does_not_keep_the_lock(self):
        async def take(client, wait=None):
            async with client.lock("/a/job", wait=wait, ttl=60) as lock:
                return lock.held

        async def scene():
            async with flotilla.aio.connect(self.cluster.addresses()) as client:
                async with client.lock("/a/job"):
                    with self.assertRaises(asyncio.TimeoutError):
                        await asyncio.wait_for(take(client), 0.3)
                self.assertTrue(await take(client, wait=10))

        asyncio.run(scene())

    def test_administration_and_errors(self):
        topic = {"name": self.topic}
        for _ in range(2):
            request = admin_pb2.CreateTopicRequest(topic=topic, partition_count=2, request_id="the-same")
            self.assertEqual(self.connected.admin.CreateTopic(request).topic.partition_count, 2)
        with self.assertRaises(flotilla.Error) as caught:
            self.connected.admin.CreateTopic(admin_pb2.CreateTopicRequest(topic=topic))
        self.assertEqual(caught.exception.reason, "TOPIC_EXISTS")
        self.assertEqual(str(pickle.loads(pickle.dumps(caught.exception))), str(caught.exception))
        with self.assertRaises(flotilla.Error) as caught:
            self.connected.producer("no-such-topic")
        self.assertEqual(caught.exception.reason, "TOPIC_NOT_FOUND")
        self.assertIn("create", caught.exception.hint)
        with self.assertRaises(flotilla.Error) as caught:
            flotilla.connect("127.0.0.1:1", timeout=0.5).producer("logs")
        self.assertEqual(
            (caught.exception.reason, caught.exception.retry), ("UNREACHABLE", flotilla.Retry.IF_IDEMPOTENT)
        )


class InputTest(unittest.TestCase):
    def test_addresses_as_people_type_them(self):
        self.assertEqual(_addresses(" a:1, b;c\n"), ["a:1", "b:9650", "c:9650"])
        self.assertEqual(_addresses(["[::1]:7", "::1"]), ["[::1]:7", "[::1]:9650"])
        for wrong in ("", " , ", "a:b", "a:0", "a:65536", "http://a:9650", "a/b", []):
            with self.subTest(wrong), self.assertRaises(ValueError):
                _addresses(wrong)

    def test_certificates_that_cannot_be(self):
        for wrong in (
            {"cert": "-----BEGIN"},
            {"cert": "-----BEGIN", "key": "-----BEGIN"},
            {"ca": __file__ + "/../../.."},
        ):
            with self.subTest(wrong), self.assertRaises((ValueError, OSError)):
                flotilla.connect("a", **wrong)


if __name__ == "__main__":
    signal.alarm(300)
    main()
