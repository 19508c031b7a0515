"""Kafka clients against a secured gateway: SASL, certificates, grants, ACL requests, and the manual's setup."""
import os
import pathlib
import re
import select
import subprocess

import confluent_kafka

from calls import TIMEOUT_S
from flotilla.v1 import security_pb2, security_pb2_grpc
from gateway_scene import SecuredGatewayScene, consume, produce
from kafka_wire import NO_TAGS, Api, array, byte_string, compact_array, compact_byte_string, compact_string, int8, int32, string
from nodes import cli, wait_until
from scene import main
from scram import prove
from secured import said

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "deploy/docs/gateway-security.md"
PASSWORD = "correct horse"
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
CLUSTER_AUTHORIZATION_FAILED, UNSUPPORTED_SASL_MECHANISM, ILLEGAL_SASL_STATE, INVALID_REQUEST, SASL_FAILED = 31, 33, 34, 42, 58
ANY, TOPIC, LITERAL, READ, ALLOW = 1, 2, 3, 3, 3


def plain(user, secret):
    return f"\0{user}\0{secret}".encode()


def acl(name, principal, host="*", resource=TOPIC, pattern=LITERAL, operation=READ, permission=ALLOW):
    """An ACL, or a filter."""
    return int8(resource) + string(name) + int8(pattern) + string(principal) + string(host) + int8(operation) + int8(permission)


def read_error(response):
    code, _ = response.int16(), response.string()
    return code


class GatewaySecurityTest(SecuredGatewayScene):
    def setUp(self):
        super().setUp()
        self.security = security_pb2_grpc.SecurityServiceStub(self.client.channel)

    def create_user(self, name):
        """Creates a user with a password, and this test's topic, which it may read and write. Returns its API key."""
        self.create_topic()
        self.security.CreateUser(security_pb2.CreateUserRequest(user=name, password=PASSWORD), timeout=TIMEOUT_S)
        self.do(f"acl grant {name} read,write topic:{self.topic}")
        return self.security.CreateApiKey(security_pb2.CreateApiKeyRequest(user=name), timeout=TIMEOUT_S)

    def handshake(self, mechanism, version=1, **options):
        connection = self.raw_connection(**options)
        self.assertEqual(connection.call(Api.SaslHandshake, version, string(mechanism)).int16(), 0)
        return connection

    def authenticate(self, connection, message):
        """The error code, the error message and the server's SASL message."""
        response = connection.call(Api.SaslAuthenticate, 1, byte_string(message))
        return response.int16(), response.string(), response.byte_string()

    def assert_served(self, connection):
        connection.call(Api.Metadata, 1, array([string(self.topic)]))

    def assert_not_served(self, connection):
        self.assertRaises(ConnectionError, self.assert_served, connection)

    # --- Authentication

    def test_every_method_writes_and_reads_as_the_clients_user(self):
        key = self.create_user("ann").key
        methods = {
            b"scram": self.sasl("SCRAM-SHA-256", "ann", PASSWORD),
            b"sha512": self.sasl("SCRAM-SHA-512", "ann", PASSWORD),
            b"password": self.sasl("PLAIN", "ann", PASSWORD),
            b"key": {**self.certificate("root"), **self.sasl("PLAIN", "ann", key)},  # SASL overrides the certificate
            b"certificate": self.certificate("ann"),
        }
        for value, config in methods.items():
            self.kcat("-P", "-t", self.topic, stdin=value, config=config)
        self.assertEqual(self.kcat("-C", "-t", self.topic, "-c", len(methods), config=methods[b"scram"]).split(), list(methods))
        usages = self.security.GetTopicUsage(security_pb2.GetTopicUsageRequest(topic={"name": self.topic}), timeout=TIMEOUT_S).usages
        self.assertEqual({usage.user for usage in usages}, {"ann"})

    def test_a_wrong_password_and_an_unknown_user_get_the_same_error(self):
        self.create_user("bob")
        logins = [(mechanism, user) for mechanism in MECHANISMS for user in ("bob", "ghost")]
        errors = {login: [] for login in logins}
        producers = [self.producer({**self.sasl(*login, "wrong"), "error_cb": errors[login].append, "log_level": 0}) for login in logins]
        for login, producer in zip(logins, producers):
            wait_until("the login has failed", lambda: producer.poll(0.05) is not None and errors[login])
            self.assertEqual(errors[login][0].code(), confluent_kafka.KafkaError._AUTHENTICATION)
            self.assertIn("Authentication failed: invalid user name or password", errors[login][0].str())

    def test_wrong_passwords_do_not_lock_out_a_client_at_another_address(self):
        self.create_user("cal")

        def logs_in_while_the_limit_is_reached():
            guessers = [self.handshake("PLAIN", source="127.0.0.2") for _ in range(9)]
            owner = self.handshake("PLAIN", source="127.0.0.3")
            for guesser in guessers:
                guesser.send(Api.SaslAuthenticate, 1, byte_string(plain("cal", "wrong")))
            self.assertEqual(self.authenticate(owner, plain("cal", PASSWORD))[0], 0)
            answered, _, _ = select.select([guesser.socket for guesser in guessers], [], [], 0)
            self.assertEqual(guessers[0].receive().int16(), SASL_FAILED)
            self.assertTrue(guessers[0].is_closed_by_peer())
            return not answered

        wait_until("the owner logs in before any wrong password is answered", logs_in_while_the_limit_is_reached)
        wait_until("the guesses are audited", lambda: self.audited(address="127.0.0.2", detail='a wrong password for "cal"'))

    def test_a_first_scram_credential_creates_its_user_and_no_refusal_is_audited(self):
        connection = self.raw_connection(certificate="root")
        item = compact_string("newcomer") + int8(1) + int32(4096) + compact_byte_string(b"salt") + compact_byte_string(bytes(32)) + NO_TAGS

        def audited():
            events = self.security.ListAuditEvents(security_pb2.ListAuditEventsRequest(page_size=1000), timeout=TIMEOUT_S).events
            return [str(event) for event in events if "newcomer" in str(event)]

        for method in ("CreateUser", "UpdateUser"):
            response = connection.call(Api.AlterUserScramCredentials, 0, compact_array([]) + compact_array([item]) + NO_TAGS, True)
            response.take(5), response.string()  # one result
            self.assertEqual(response.int16(), 0)
            wait_until(f"{method} is audited", lambda: any(method in event for event in audited()))
            wait_until("every node knows the user", lambda: self.is_user_known_everywhere("newcomer"))
        self.assertEqual(len(audited()), 2, audited())

    def is_user_known_everywhere(self, name):
        stubs = [security_pb2_grpc.SecurityServiceStub(node.client.channel) for node in self.cluster.nodes]
        pages = [stub.ListUsers(security_pb2.ListUsersRequest(), timeout=TIMEOUT_S) for stub in stubs]
        return all(name in [user.name for user in page.users] for page in pages)

    def test_a_recorded_scram_exchange_does_not_log_in(self):
        self.create_user("dee")
        client_first = b"n,,n=dee,r=nonce"
        recorded, replayed = self.handshake("SCRAM-SHA-256"), self.handshake("SCRAM-SHA-256")
        client_final, server_final = prove(PASSWORD, client_first, self.authenticate(recorded, client_first)[2])
        self.assertEqual(self.authenticate(recorded, client_final), (0, None, server_final))
        self.assertEqual(self.authenticate(replayed, client_first)[0], 0)
        self.assertEqual(self.authenticate(replayed, client_final)[0], SASL_FAILED)

    def test_handshake_v0_is_followed_by_bare_tokens(self):
        self.create_user("old")

        def exchange(connection, token):
            connection.socket.sendall(byte_string(token))
            return connection.read_frame()

        by_plain, by_scram, invalid = (self.handshake(mechanism, version=0) for mechanism in ("PLAIN", "SCRAM-SHA-256", "PLAIN"))
        self.assertEqual(exchange(by_plain, plain("old", PASSWORD)), b"")
        self.assert_served(by_plain)
        client_final, server_final = prove(PASSWORD, b"n,,n=old,r=nonce", exchange(by_scram, b"n,,n=old,r=nonce"))
        self.assertEqual(exchange(by_scram, client_final), server_final)
        self.assert_served(by_scram)
        self.assertRaises(ConnectionError, exchange, invalid, b"not a PLAIN message")

    def test_requests_out_of_order_close_the_connection(self):
        key = self.create_user("eve").key
        self.assert_not_served(self.raw_connection())
        self.assert_not_served(self.raw_connection(certificate="no-such-user"))
        self.assert_not_served(self.handshake("PLAIN", certificate="eve"))
        half_done = self.handshake("SCRAM-SHA-256")
        self.authenticate(half_done, b"n,,n=eve,r=nonce")
        self.assert_not_served(half_done)
        self.assertEqual(self.authenticate(self.raw_connection(), plain("eve", key))[0], ILLEGAL_SASL_STATE)

        response = self.raw_connection().call(Api.SaslHandshake, 1, string("GSSAPI"))
        self.assertEqual((response.int16(), response.array(response.string)), (UNSUPPORTED_SASL_MECHANISM, [*MECHANISMS, "OAUTHBEARER"]))
        in_use = self.raw_connection(certificate="eve")
        self.assert_served(in_use)
        self.assertEqual(in_use.call(Api.SaslHandshake, 1, string("PLAIN")).int16(), ILLEGAL_SASL_STATE)
        self.assertTrue(in_use.is_closed_by_peer())

    def test_a_revoked_credential_ends_its_connections_and_no_others(self):
        key = self.create_user("fay")
        by_key, by_password, by_certificate = self.handshake("PLAIN"), self.handshake("PLAIN"), self.raw_connection(certificate="fay")
        self.authenticate(by_key, plain("fay", key.key))
        self.authenticate(by_password, plain("fay", PASSWORD))
        self.security.DeleteApiKey(security_pb2.DeleteApiKeyRequest(user="fay", key_id=key.key_id), timeout=TIMEOUT_S)
        self.assert_not_served(by_key)
        self.assert_served(by_password)
        self.security.UpdateUser(security_pb2.UpdateUserRequest(user="fay", password="battery staple"), timeout=TIMEOUT_S)
        self.assert_not_served(by_password)
        self.assert_served(by_certificate)
        self.security.DeleteUser(security_pb2.DeleteUserRequest(user="fay"), timeout=TIMEOUT_S)
        self.assert_not_served(by_certificate)

    # --- Authorization

    def test_a_denied_topic_or_group_is_reported_as_such(self):
        config = self.sasl("PLAIN", "gil", self.create_user("gil").key)
        producer = self.producer(config)
        produce(producer, self.topic, b"allowed")
        self.do(f"acl revoke gil write topic:{self.topic}")
        consumer = self.consumer(config)
        consumer.subscribe([self.topic])
        for attempt, expected in ((lambda: produce(producer, self.topic, b"denied"), "TOPIC"), (lambda: consume(consumer, 1), "GROUP")):
            with self.assertRaises(confluent_kafka.KafkaException) as raised:
                attempt()
            self.assertEqual(raised.exception.args[0].name(), f"{expected}_AUTHORIZATION_FAILED")
        self.assertEqual(self.client.values(self.topic), [b"allowed"])

    def test_the_audit_log_has_the_clients_user_and_address(self):
        self.create_user("hal")
        connection = self.raw_connection(certificate="hal", source="127.0.0.4")
        connection.call(Api.Metadata, 1, array([string("payroll")]))  # the gateway's own user may describe it
        wait_until("the denial is audited", lambda: self.audited(user="hal", address="127.0.0.4", detail='describe topic "payroll"'))

    def test_acl_requests_change_grants(self):
        self.create_user("ivy")
        root, ivy = self.raw_connection(certificate="root"), self.raw_connection(certificate="ivy")

        def call(connection, api, body):
            response = connection.call(api, 1, body)
            response.int32()  # throttle time
            return response

        creations = [acl("a b", "User:ivy"), acl("news", "User:ivy"), acl("news", "User:ivy", host="10.0.0.7"), acl("news", "User:ghost")]
        created = call(root, Api.CreateAcls, array(creations))
        self.assertEqual(created.array(lambda: read_error(created)), [INVALID_REQUEST, 0, INVALID_REQUEST, INVALID_REQUEST])
        self.do("acl check ivy read topic:news")

        news = acl("news", None, None, ANY, ANY, ANY, ANY)
        described = call(root, Api.DescribeAcls, news)
        self.assertEqual(read_error(described), 0)
        entry = string("User:ivy") + string("*") + int8(READ) + int8(ALLOW)
        self.assertEqual(described.rest(), array([int8(TOPIC) + string("news") + int8(LITERAL) + array([entry])]))

        self.assertEqual(read_error(call(ivy, Api.DescribeAcls, news)), CLUSTER_AUTHORIZATION_FAILED)
        for api, item in ((Api.CreateAcls, acl("*", "User:ivy")), (Api.DeleteAcls, news)):
            denied = call(ivy, api, array([item]))
            self.assertEqual((denied.int32(), read_error(denied)), (1, CLUSTER_AUTHORIZATION_FAILED))

        no_error = b"\0\0" + string(None)
        deleted = call(root, Api.DeleteAcls, array([news, news]))
        self.assertEqual(deleted.rest(), array(2 * [no_error + array([no_error + acl("news", "User:ivy")])]))
        self.assertEqual(self.attempt("acl check ivy read topic:news").returncode, 6)
        self.do(f"acl check ivy read topic:{self.topic}")

        # A response lists a bounded number of matches.
        call(root, Api.CreateAcls, array([acl("news", "User:ivy")]))
        deleted = call(root, Api.DeleteAcls, array(20_001 * [news]))
        self.assertEqual(deleted.int32(), 20_001)
        match = no_error + array([no_error + acl("news", "User:ivy")])
        self.assertTrue(deleted.rest().startswith(20_000 * match + INVALID_REQUEST.to_bytes(2, "big")))

    def test_the_cli_lists_checks_and_revokes_a_kafka_acl(self):
        self.create_user("jan")
        self.do("acl grant jan all,describe_configs cluster --kafka")
        self.assertRegex(self.do("acl list jan"), r"allow +all +cluster +Kafka ACL")
        self.assertIn('a Kafka ACL allows "jan" the operation all on the cluster', self.do("acl check jan create topic:news"))
        self.assertEqual(self.attempt("acl check jan read topic:news").returncode, 6)
        self.assertIn("add --kafka", self.attempt("acl revoke jan describe_configs cluster").stderr)
        self.do("acl revoke jan all,describe_configs cluster --kafka")
        self.assertEqual(self.attempt("acl check jan create topic:news").returncode, 6)

    def test_only_a_client_that_may_describe_the_offsets_topic_sees_it(self):
        self.create_user("kim")
        for user, sees in (("root", True), ("kim", False)):
            self.assertEqual(b"__consumer_offsets" in self.kcat("-L", config=self.certificate(user)), sees)

    # --- The manual

    def test_the_manuals_setup_works(self):
        self.client.create_topic("orders", replication_factor=1)
        gateway = self.extra_gateway(start=False)
        (self.folder / "certs").symlink_to(self.secured.directory)
        manual = MANUAL.read_text().replace("10.0.0.1:9650,10.0.0.2:9650,10.0.0.3:9650", self.cluster.addresses())
        manual = manual.replace("10.0.0.4:9092", gateway.address).replace("10.0.0.4", "127.0.0.1")
        setup, trial = re.findall(r"\n\n((?:    .*\n)+)", manual)

        def run(commands):
            script = f'flotilla() {{ "$0" "$@"; }}\n{commands}'
            variables = {**os.environ, "FLOTILLA_PROFILE": "none", "FLOTILLA_BROKERS": self.cluster.addresses(), "KCAT_CONFIG": os.devnull}
            shell = ["sh", "-ec", script, cli()]
            return said(subprocess.run(shell, cwd=self.folder, env=variables, capture_output=True, text=True, timeout=90))

        run(setup + "mv gateway.api-key certs/")
        self.assertIn("server, no node", self.do(f"cert inspect {self.secured.directory}/gateway1.crt"))
        settings = re.search(r"```yaml\n(.*?)```", manual, re.DOTALL)[1].replace("/etc/flotilla", str(self.secured.directory))
        gateway.config_file.write_text(f"{settings}metrics:\n  listen: {gateway.metrics_address}\n")
        gateway.start()
        self.assertIn('topic "orders"', run(trial))


if __name__ == "__main__":
    main()
