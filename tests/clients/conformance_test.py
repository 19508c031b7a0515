"""What every client package has to do, in one script for all languages.

    conformance_test.py LANGUAGE[,LANGUAGE...] [arguments of unittest]

The languages are those of drivers.TOOLS. Exit status 77: a tool is missing, and the output names it.
"""

import collections
import functools
import os
import pathlib
import signal
import sys
import tempfile
import time
import unittest
from unittest import mock

import drivers  # first: it puts the tests of the cluster on the path
import grpc
from calls import TIMEOUT_S
from drivers import Driver
from flotilla.v1 import admin_pb2, coordination_pb2, coordination_pb2_grpc, group_pb2, group_pb2_grpc, produce_pb2
from mock_broker import MockBroker
from nodes import Cluster, wait_until
from scene import ClusterTest, main
from secured import Secured, run_cli, said
from tls_test import Certificates

COMMANDS = {}  # of the drivers, by language
TASKS, RECORDS_OF_A_TASK = 100, 20  # in a round of `produce`
BATCH = 600_000  # a record of so many bytes is a batch of its own in every language
SESSION_S = 5  # of the drivers' members and locks


def in_each_language(but=()):
    """Runs a scene once for each language, with `self.language` and a topic's name of its own."""

    def decorate(scene):
        @functools.wraps(scene)
        def run(self):
            languages = [language for language in COMMANDS if language not in but]
            if not languages:
                self.skipTest(f"not for {', '.join(COMMANDS)}")
            for self.language in languages:
                self.topic = f"{self.language}.{scene.__name__}"
                with self.subTest(self.language):
                    scene(self)
                self.doCleanups()

        return run

    return decorate


class OnNodes(ClusterTest):
    def start(self, command, *arguments):
        driver = Driver(COMMANDS[self.language], command, self.cluster.addresses(), self.topic, *arguments)
        return self.enterContext(driver)

    def members(self, group):
        stub = group_pb2_grpc.GroupServiceStub(self.client.channel)
        return len(stub.GetGroup(group_pb2.GetGroupRequest(group=group), timeout=TIMEOUT_S).members)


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
        """The fault comes while records are on their way: a round's second half begins just before it."""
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


class RecordsTest(OnNodes):
    NODES = 1

    def fill(self, *values):
        self.create_topic(replication_factor=1)
        if values:
            self.assert_written(self.client.write(self.topic, *(value.encode() for value in values)))

    @in_each_language()
    def test_the_record_at_which_a_loop_is_left_comes_again(self):
        self.fill(*"0123456789")
        self.assertEqual(self.start("consume", "5").finish(), list("012345"))
        self.assertEqual(self.start("consume", "9").finish(), list("56789"))

    @in_each_language()
    def test_a_handler_may_take_longer_than_the_session(self):
        self.fill("slow", "last")
        first = self.start("consume")
        first.expect("slow")
        second = self.start("consume")
        wait_until("the last record is handled", lambda: "last" in first.lines + second.lines)
        self.assertEqual(first.lines + second.lines, ["slow", "last"])

    @in_each_language(but=["cpp"])
    def test_a_record_that_is_too_large_fails_alone(self):
        self.create_topic(replication_factor=1, config={"record_bytes_max": "2000"})
        told = self.start("send", 1, 2, 3000, 3, 4000, 4).finish()
        self.assertEqual(told, ["written", "written", "RECORD_TOO_LARGE", "written", "RECORD_TOO_LARGE", "written"])
        self.assertEqual(list(map(len, self.client.values(self.topic))), [1, 2, 3, 4])

    @in_each_language(but=["cpp"])
    def test_generated_stubs_are_connected_and_tell_reasons(self):
        told = self.start("create").finish() + self.start("create").finish()
        self.assertEqual(told, ["written", "TOPIC_EXISTS"])

    @in_each_language(but=["cpp", "go", "asyncio"])  # their producers are always closed
    def test_a_program_that_ends_without_close_has_sent_its_records(self):
        self.fill()
        self.start("pour", 1000, 10).finish()
        self.assertEqual(len(self.client.values(self.topic)), 1 + 1000)

    @in_each_language(but=["cpp", "python"])  # Debian has no OpenTelemetry for them
    def test_a_trace_goes_on_from_the_record_that_is_read_to_the_one_that_is_sent(self):
        self.fill()
        self.client.create_topic(f"{self.topic}.out", 1, 1)
        trace = {"traceparent": b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": b"shop=7"}
        given = {b"traced": trace, b"plain": {}, b"broken": {"traceparent": b"\xff-"}, b"last": {}}
        records = [
            {"value": value, "headers": [{"key": name, "value": text} for name, text in headers.items()]}
            for value, headers in given.items()
        ]
        items = [{"batch": {"records": {"records": records}}}]
        self.client.produce.Produce(produce_pb2.ProduceRequest(topic={"name": self.topic}, items=items), TIMEOUT_S)
        command = drivers.command_of(self.language, java_jars=["driver.jar", "dependency/*"])
        self.enterContext(Driver(command, "relay", self.cluster.addresses(), self.topic)).finish()
        relayed = [record for _, record in self.client.read(f"{self.topic}.out")[0]]
        self.assertEqual([{header.key: header.value for header in one.headers} for one in relayed], [trace, {}, {}])


class LocksTest(OnNodes):
    def hold(self, how):
        holder = self.start(how)
        return holder, int(holder.hear())

    def queue(self, how):
        waiter = self.start(how)
        wait_until("it stands in the queue", lambda: self.state().waiters)
        return waiter

    @property
    def stub(self):
        return coordination_pb2_grpc.CoordinationServiceStub(self.client.channel)

    def state(self):
        return self.stub.DescribeLock(coordination_pb2.DescribeLockRequest(name=f"/{self.topic}/lock"), TIMEOUT_S).lock

    @in_each_language(but=["cpp"])
    def test_a_lock_is_renewed_until_its_scope_ends_and_who_gives_up_leaves_the_queue(self):
        self.create_topic()
        first, token = self.hold("lock")
        for wait_ms in (0, 1500):
            impatient = self.start("lock", wait_ms)
            self.assertEqual(impatient.end(), 1, f"the holder has said {first.lines}")
            self.assertIn("LOCK_HELD", impatient.errors())
            self.assertFalse(self.state().waiters)
        second = self.queue("lock")
        wait_until("a TTL has passed", lambda: self.state().waiters[0].age_ms > SESSION_S * 1200)
        self.assertEqual(second.lines, [])
        self.assertEqual(first.finish(), [str(token)])
        self.assertGreater(self.state().holders[0].token, token)
        self.assertGreater(int(second.hear()), token)

    @in_each_language(but=["cpp"])
    def test_a_leader_that_was_frozen_is_told_and_cannot_write(self):
        self.create_topic()
        first, token = self.hold("elect")
        self.assertEqual([(one.owner, one.value) for one in self.state().holders], [("driver", b"here")])
        first.say("early")
        first.expect("written")
        second = self.queue("elect")
        first.process.send_signal(signal.SIGSTOP)
        self.assertGreater(int(second.hear()), token)
        first.process.send_signal(signal.SIGCONT)
        first.expect("lost")
        first.say("late")
        first.expect("LOCK_FENCED")
        second.say("new")
        second.expect("written")
        self.assertEqual(self.client.values(self.topic), [b"early", b"new"])

    @in_each_language(but=["cpp"])
    def test_a_release_by_force_is_told_and_a_waiter_whose_session_has_ended_queues_again(self):
        self.create_topic()
        holder, token = self.hold("lock")
        waiter = self.queue("lock")
        waiter.process.send_signal(signal.SIGSTOP)
        wait_until("the waiter's session has ended", lambda: not self.state().waiters)
        waiter.process.send_signal(signal.SIGCONT)
        self.assertEqual(holder.lines, [str(token)])
        self.stub.ForceUnlock(coordination_pb2.ForceUnlockRequest(name=f"/{self.topic}/lock"), TIMEOUT_S)
        holder.expect("lost")
        holder.finish()
        self.assertGreater(int(waiter.hear()), token)

    @in_each_language(but=["cpp"])
    def test_a_holder_outlives_any_frozen_node_and_knows_by_its_own_clock_when_all_are(self):
        self.addCleanup(self.cluster.heal)
        self.create_topic()
        holder, token = self.hold("lock")
        for node in self.nodes:
            node.pause()
            time.sleep(SESSION_S)
            self.cluster.heal()
        self.assertEqual(holder.lines, [str(token)])
        frozen_at = time.monotonic()
        for node in self.nodes:
            node.pause()
        holder.expect("lost")
        self.assertLess(time.monotonic() - frozen_at, SESSION_S)


class PermissionsTest(unittest.TestCase):
    @in_each_language(but=["cpp"])
    def test_a_key_writes_where_it_was_granted_and_nowhere_else(self):
        secured = Secured(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_clients_"))))
        root = secured.by_certificate("root")
        with mock.patch.dict(os.environ, root):
            cluster = self.enterContext(Cluster(1, settings={"tls": secured.settings}))
        secured.enable(cluster)

        def administer(command):
            return said(run_cli("-b", cluster.addresses(), *command.split(), environment=root))

        shop = secured.by_key(administer("user create shop --key"))
        for command in ("topic create orders", "topic create wages", "acl grant shop write topic:orders"):
            administer(command)
        for topic, outcome in (("orders", "written"), ("wages", "PERMISSION_DENIED")):
            with Driver(COMMANDS[self.language], "send", cluster.addresses(), topic, 1, **shop) as driver:
                driver.end()
                self.assertIn(outcome, " ".join(driver.lines) + driver.errors())
            self.assertEqual(bool(administer(f"consume {topic} --until-end")), topic == "orders")


class WireTest(unittest.TestCase):
    """What a broker is sent."""

    @classmethod
    def setUpClass(cls):
        certificates = Certificates(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_clients_")))
        certificates.make("node", "n1", "--address", "127.0.0.1")
        certificates.make("client", "app")
        cls.tls = certificates.environment("app")
        key, certificate, ca = (certificates.path(name).read_bytes() for name in ("n1.key", "n1.crt", "ca.crt"))
        cls.credentials = grpc.ssl_server_credentials([(key, certificate)], ca, require_client_auth=True)

    def start(self, address, command, *arguments, **environment):
        return self.enterContext(Driver(COMMANDS[self.language], command, address, "t", *arguments, **environment))

    @in_each_language(but=["cpp"])
    def test_the_api_key_goes_with_every_call(self):
        for option, key in (({}, "of-environment"), ({"DRIVER_API_KEY": "of-option"}, "of-option")):
            with MockBroker(self.credentials, delay_s=0.1) as broker:
                environment = {"FLOTILLA_API_KEY": "of-environment\r\n", **option, **self.tls}
                self.start(broker.address, "send", *[BATCH] * 6, **environment).finish()
            self.assertLessEqual({"InitProducer", "ProduceStream"}, {name for name, _ in broker.calls})
            self.assertEqual({value for _, value in broker.calls}, {f"Bearer {key}"})

    @in_each_language(but=["cpp"])
    def test_an_api_key_without_tls_or_with_a_line_break_is_refused_and_not_shown(self):
        broker = self.enterContext(MockBroker())
        for key, tls, cause in (("s3cr3t", {}, "without TLS"), ("s3cr3t\nmore", self.tls, "copy it again")):
            driver = self.start(broker.address, "send", 1, FLOTILLA_API_KEY=key, **tls)
            self.assertEqual(driver.end(), 1)
            self.assertIn(cause, driver.errors())
            self.assertNotIn("s3cr3t", driver.errors())
        self.assertEqual(broker.calls, [])

    @in_each_language(but=["cpp"])
    def test_five_batches_are_on_their_way_and_after_a_quota_the_oldest_goes_again_unchanged(self):
        quota = {"reason": 9999, "retry": "RETRY_SAFE", "retry_after_ms": 700}  # a package need not know the reason
        with MockBroker(refusals={4: quota}, delay_s=0.15) as broker:
            self.assertEqual(self.start(broker.address, "send", *[BATCH] * 10).finish(), ["written"] * 10)
        self.assertEqual((broker.written, broker.unanswered_most), (list(range(10)), 5))
        (_, first), (again_at, again) = [(at, request) for sequence, at, request in broker.arrivals if sequence == 4]
        self.assertTrue(first == again)
        self.assertEqual(again.items[0].batch.producer_id, 2**53 + 1)
        self.assertGreaterEqual(again_at - broker.refused_at, 0.7)

    @in_each_language(but=["cpp"])
    def test_addresses_are_taken_as_people_type_them(self):
        broker = self.enterContext(MockBroker())
        with MockBroker() as gone:
            typed = f" {gone.address}; {broker.address},\n"
        self.assertEqual(self.start(typed, "send", 1).finish(), ["written"])
        wrong = self.start(f"http://{broker.address}", "send", 1)
        self.assertEqual(wrong.end(), 1)
        self.assertIn("is no address", wrong.errors())

    @in_each_language(but=set(drivers.TOOLS) - {"java"})
    def test_a_shaded_jar_connects_as_the_assembled_one_does(self):
        broker = self.enterContext(MockBroker(self.credentials))
        command = drivers.command_of("java", java_jars=["driver-1-shaded.jar"])
        driver = self.enterContext(Driver(command, "send", f"{broker.address},{broker.address}", "t", 1, **self.tls))
        self.assertEqual(driver.finish(), ["written"])


class OutageTest(unittest.TestCase):
    def pour_without_a_broker(self, records, size):
        with MockBroker() as broker:
            driver = self.enterContext(Driver(COMMANDS[self.language], "pour", broker.address, "t", records, size))
            driver.expect("ready")
        driver.say("go on")
        return driver

    @in_each_language(but=["cpp"])
    def test_of_10_gb_a_producer_takes_no_more_than_its_buffer_holds(self):
        driver = self.pour_without_a_broker(100_000, 100_000)
        wait_until("30 MB are taken", lambda: len(driver.lines) > 300)
        time.sleep(2)
        self.assertLess(driver.lines.count("taken") * 100_000, 64 << 20)
        self.assertTrue(driver.process.poll() is None or "BUFFER_FULL" in driver.errors(), str(driver))

    @in_each_language(but=["cpp", "go", "asyncio", "node"])  # Node does not end while a promise is pending
    def test_a_program_that_ends_says_how_many_records_are_not_written(self):
        driver = self.pour_without_a_broker(1000, 10)
        begin = time.monotonic()
        self.assertEqual(driver.end(), 1)
        self.assertLess(time.monotonic() - begin, 10)
        self.assertIn("1000 records to 't' were not written", driver.errors())


if __name__ == "__main__":
    chosen = sys.argv.pop(1).split(",") if len(sys.argv) > 1 else [""]
    if not set(chosen) <= set(drivers.TOOLS):
        sys.exit(f"name languages with commas between, out of: {', '.join(drivers.TOOLS)}")
    if lacking := drivers.missing(tool for name in chosen for tool in drivers.TOOLS[name]):
        print(f"skipped {', '.join(chosen)}: {', '.join(lacking)} is not installed")
        sys.exit(drivers.SKIPPED)
    COMMANDS.update({name: drivers.command_of(name) for name in chosen})
    main()
