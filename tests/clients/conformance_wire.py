"""API keys, what a client sends to a mock broker, and what a producer does without any broker."""

import os
import pathlib
import tempfile
import time
import unittest
from unittest import mock

import drivers  # first: it puts the tests of the cluster on the path
import grpc
from conformance import COMMANDS, Dialog, in_each_language
from drivers import Driver
from mock_broker import CompactingBroker, MockBroker
from nodes import Cluster, wait_until
from secured import Secured, run_cli, said
from tls_test import Certificates

BATCH = 600_000  # a record of so many bytes is a batch of its own in every language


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
                driver = self.start(broker.address, "send", *[BATCH] * 6, **environment)
                driver.finish()
            self.assertEqual("FLOTILLA_API_KEY takes precedence" in driver.errors(), not option, driver.errors())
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
    def test_five_batches_are_in_flight_and_after_a_quota_the_oldest_goes_again_unchanged(self):
        quota = {"reason": 9999, "retry": "RETRY_SAFE", "retry_after_ms": 700}  # a package need not know the reason
        with MockBroker(refusals={4: quota}, delay_s=0.15, in_flight=5) as broker:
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
        for typed in (f"http://{broker.address}", broker.address.rpartition(":")[2]):
            wrong = self.start(typed, "send", 1)
            self.assertEqual(wrong.end(), 1)
            self.assertIn("is not a valid broker address", wrong.errors())

    @in_each_language(but=["cpp"])  # it does not use Fetch
    def test_a_self_fetching_member_that_has_missed_tombstones_warns_once_and_continues(self):
        broker = self.enterContext(CompactingBroker("t"))
        member = Dialog(self.start(broker.address, "member", "manual"))
        self.assertEqual(member.poll(3)[:3], ["0 0 0", "0 1 1", "0 2 2"])
        member.driver.finish()
        self.assertEqual(member.driver.errors().count("tombstones were removed"), 1, member.driver.errors())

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
