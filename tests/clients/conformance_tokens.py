"""Sign-in with an identity provider's JWT: at a mock broker, and on nodes."""

import itertools
import os
import pathlib
import re
import tempfile
import threading
import time
import unittest
from unittest import mock

from drivers import Driver  # first: it puts the tests of the cluster on the path
import grpc
from conformance import COMMANDS, in_each_language
from conformance_faults import RECORDS_OF_A_TASK, TASKS
from conformance_wire import BATCH
from mock_broker import LoginBroker
from mock_provider import AUDIENCE, MockProvider
from nodes import Cluster, wait_until
from secured import Secured, run_cli, said

JWT = "eyJs3cr3t.s3cr3t.s3cr3t"
SOURCES = ("DRIVER_TOKEN_FILE", "DRIVER_TOKEN_CALLBACK")


class TokenTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_clients_")))
        cls.secured = Secured(cls.folder)
        cls.file = cls.folder / "token"

    def save(self, text):
        """Atomically, because drivers may be reading."""
        new = self.file.with_suffix(".new")
        new.write_text(text, encoding="utf-8")
        new.replace(self.file)

    def start(self, addresses, command, topic, *arguments, **environment):
        variables = {name: str(value) for name, value in {**self.secured.anonymous, **environment}.items() if value is not None}
        return self.enterContext(Driver(COMMANDS[self.language], command, addresses, topic, *arguments, **variables))

    def call(self, driver, method="GetConfig"):
        driver.say(f"/flotilla.v1.AdminService/{method}  {{}}")
        return driver.hear()


class LoginTest(TokenTest):
    def start_broker(self, **options):
        self.save(JWT)
        key, certificate = ((self.folder / name).read_bytes() for name in ("node.key", "node.crt"))
        return self.enterContext(LoginBroker(grpc.ssl_server_credentials([(key, certificate)]), **options))

    @in_each_language()
    def test_the_token_is_renewed_in_the_background_with_the_newest_jwt(self):
        for source in SOURCES:
            broker = self.start_broker(lifetime_ms=1000)
            driver = self.start(broker.address, "call", "t", **{source: self.file})
            self.assertEqual(self.call(driver), "written")
            self.save("second")
            wait_until("a renewal has the new JWT", lambda: any(one.provider_token == "second" and one.renew for one in broker.logins))
            self.assertEqual(self.call(driver), "written")
            driver.finish()
            self.assertEqual((broker.logins[0].provider_token, broker.logins[0].renew), (JWT, ""))
            for number, login in enumerate(broker.logins):
                self.assertIn(login.renew, ("", f"token-{number}"))
            self.assertEqual({bearer for name, bearer in broker.calls if name == "Login"}, {None})

    @in_each_language()
    def test_a_failed_renewal_is_retried_and_delays_no_call(self):
        broker = self.start_broker(lifetime_ms=6000)
        broker.refusals += [None, "UNAUTHENTICATED"]
        driver = self.start(broker.address, "call", "t", DRIVER_TOKEN_FILE=self.file)
        self.assertEqual(self.call(driver), "written")
        wait_until("a renewal was refused", lambda: not broker.refusals)
        self.assertEqual(self.call(driver), "written")
        wait_until("the renewal was retried", lambda: len(broker.logins) >= 3)
        self.assertEqual([login.renew for login in broker.logins[:3]], ["", "token-1", "token-1"])
        self.assertEqual({bearer for name, bearer in broker.calls if name == "GetConfig"}, {"Bearer token-1"})

    @in_each_language()
    def test_a_rejected_token_is_replaced_and_only_a_refused_login_fails_the_call(self):
        broker = self.start_broker()
        broker.refusals += ["NO_LEADER", "OVERLOADED"]
        gone = self.start_broker()
        gone.stop()
        self.save(f"\ufeff {JWT}\r\n\r\n")
        driver = self.start(f"{gone.address},{broker.address}", "call", "t", DRIVER_TOKEN_FILE=self.file)
        self.assertEqual(self.call(driver), "written")
        broker.valid.clear()
        self.assertEqual(self.call(driver), "written")
        self.assertEqual({login.provider_token for login in broker.logins}, {JWT})
        self.save("expired")
        broker.valid.clear()
        self.assertEqual(self.call(driver), "UNAUTHENTICATED")
        self.save(JWT)
        wait_until("a later call logs in", lambda: self.call(driver) == "written")

    @in_each_language(but=["cpp"])  # its producer needs more than the mock has
    def test_a_producer_whose_token_is_rejected_writes_each_batch_once(self):
        broker = self.start_broker(revoke_at={3: "response", 10: "status"})
        self.assertEqual(self.start(broker.address, "send", "t", *[BATCH] * 14, DRIVER_TOKEN_FILE=self.file).finish(), ["written"] * 14)
        self.assertEqual(broker.written, list(range(14)))
        self.assertGreater(len(broker.logins), 1)

    @in_each_language(but=["cpp"])
    def test_a_producer_fails_promptly_once_its_login_is_refused(self):
        broker = self.start_broker()
        driver = self.start(broker.address, "flood", "t", 1, 600_000, DRIVER_TOKEN_FILE=self.file)
        driver.expect("ready")
        self.save("expired")
        broker.valid.clear()
        driver.say("go on")
        driver.expect("UNAUTHENTICATED")

    @in_each_language()
    def test_an_error_names_its_cause_and_not_the_token(self):
        broker = self.start_broker()
        for name, content in {"blank": b"\r\n", "wide": JWT.encode("utf-16"), "old": b"expired-s3cr3t"}.items():
            (self.folder / name).write_bytes(content)
        causes = {
            str(self.folder / "missing"): {"DRIVER_TOKEN_FILE": self.folder / "missing"},
            "is empty": {"DRIVER_TOKEN_FILE": self.folder / "blank"},
            "UTF-16": {"DRIVER_TOKEN_FILE": self.folder / "wide"},
            "the JWT has expired": {"DRIVER_TOKEN_FILE": self.folder / "old"},
            str(self.folder / "unread"): {"DRIVER_TOKEN_CALLBACK": self.folder / "unread"},
            "TLS": {"DRIVER_TOKEN_FILE": self.file, "FLOTILLA_CA": None},
            "one of": dict.fromkeys(SOURCES, self.file),
            "is a JWT": {"DRIVER_TOKEN_FILE": JWT},
        }
        drivers = {cause: self.start(broker.address, "read", "t", "earliest", **environment) for cause, environment in causes.items()}
        for cause, driver in drivers.items():
            with self.subTest(cause):
                self.assertEqual(driver.end(), 1)
                self.assertIn(cause, driver.errors())
                self.assertNotIn("s3cr3t", driver.errors())
        self.assertEqual({name for name, _ in broker.calls}, {"Login"})

    @in_each_language(but=["cpp"])  # it reads no variables
    def test_an_option_outranks_the_variables_and_the_api_key_outranks_the_token_file(self):
        for environment, bearer, warning in (
            ({}, "token-1", ["FLOTILLA_TOKEN_FILE"]),
            ({"FLOTILLA_API_KEY": "key"}, "key", ["FLOTILLA_API_KEY"]),
            ({"FLOTILLA_API_KEY": "key", "DRIVER_TOKEN_CALLBACK": self.file}, "token-1", []),
        ):
            broker = self.start_broker()
            broker.valid.add("Bearer key")
            certificate = self.secured.by_certificate("app")
            driver = self.start(broker.address, "call", "t", FLOTILLA_TOKEN_FILE=self.file, **certificate, **environment)
            self.assertEqual(self.call(driver), "written")
            driver.finish()
            self.assertIn(("GetConfig", f"Bearer {bearer}"), broker.calls)
            self.assertEqual(re.findall(r"(\w+) takes precedence", driver.errors()), warning)


class TokenExpiryTest(TokenTest):
    """All languages run at the same time, each with a topic and a group of its name."""

    LIFETIME_S = 4

    def test_a_producer_and_a_group_cross_expiries_and_a_killed_node_without_loss_or_duplicates(self):
        root = self.secured.by_certificate("root")
        self.enterContext(mock.patch.dict(os.environ, root))
        cluster = self.enterContext(Cluster(3, settings={"tls": self.secured.settings}))
        self.secured.enable(cluster)
        provider = self.enterContext(MockProvider())
        self.save(provider.token("shop"))

        def administer(command):
            said(run_cli("-b", cluster.addresses(), *command.split(), environment=root))

        add_provider = f"auth provider add corp --issuer {provider.issuer} --audience {AUDIENCE} --role *=apps"
        for command in (
            f"{add_provider} --role staff=apps",
            "acl grant role:apps read,write topic:*",
            "acl grant role:apps read group:*",
            *(f"topic create {language} --partitions 3" for language in COMMANDS),
        ):
            administer(command)
        self.producers, self.consumers, self.sent, self.rounds = [], [], [], itertools.count()
        # These clients know only the node that is killed, and have no valid token then.
        callers, link = [], self.folder / "link"
        link.symlink_to(self.file)
        for self.language in COMMANDS:
            self.producers.append(self.start(cluster.addresses(), "produce", self.language, DRIVER_TOKEN_FILE=self.file))
            self.consumers.append(self.start(cluster.addresses(), "consume", self.language, DRIVER_TOKEN_CALLBACK=self.file))
            # C++ discovers nodes only for a producer or consumer.
            known = cluster.addresses() if self.language == "cpp" else cluster.nodes[0].address
            callers.append(self.start(known, "call", self.language, DRIVER_TOKEN_FILE=link))

        def call_all():
            self.assertEqual({self.call(caller, "ListTopics") for caller in callers}, {"written"})

        def end_all_tokens():
            """The first JWT is long-lived, because drivers start slowly."""
            self.keep_the_file_fresh(provider)
            administer(f"{add_provider} --replace")

        call_all()
        self.round(lambda: None)
        self.round(end_all_tokens)
        call_all()
        self.cross_an_expiry()
        link.unlink()
        self.cross_an_expiry()
        self.round(cluster.nodes[0].kill)
        link.symlink_to(self.file)
        call_all()
        self.cross_an_expiry()
        for language, producer, consumer in zip(COMMANDS, self.producers, self.consumers):
            with self.subTest(language):
                producer.finish()
                stored = [record.value.decode() for records in cluster.nodes[1].client.read(language).values() for _, record in records]
                self.assertCountEqual(stored, self.sent)
                self.assertCountEqual(consumer.lines, self.sent)

    def keep_the_file_fresh(self, provider):
        def refresh():
            self.save(provider.token("shop", lifetime_s=self.LIFETIME_S))

        def run():
            while not done.wait(0.2):
                refresh()

        refresh()
        done, thread = threading.Event(), threading.Thread(target=run)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(done.set)

    def cross_an_expiry(self):
        """All tokens that exist at the start expire in the middle of a round."""
        expiry = time.time() + self.LIFETIME_S
        self.round(lambda: wait_until("the tokens have expired", lambda: time.time() > expiry))

    def round(self, in_the_middle):
        name = next(self.rounds)
        self.sent += [f"{name}/{task}/{i}" for task in range(TASKS) for i in range(RECORDS_OF_A_TASK)]
        for producer in self.producers:
            producer.say(name)
        for producer in self.producers:
            producer.expect("half")
        in_the_middle()
        for producer in self.producers:
            producer.say("go on")
        for producer, consumer in zip(self.producers, self.consumers):
            producer.expect("done")
            wait_until(f"round {name} is consumed", lambda: len(set(consumer.lines)) == len(self.sent) or consumer.process.poll())
            self.assertIsNone(consumer.process.poll(), str(consumer))
