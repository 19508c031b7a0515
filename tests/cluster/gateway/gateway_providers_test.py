"""An identity provider's tokens at the gateway: SASL OAUTHBEARER with re-authentication, and HTTP."""
import http.client
import ssl
import time

from gateway_scene import SecuredGatewayScene, consume, produce
from http_api_test import HTTP, HttpCalls
from kafka_records import raw_produce, record_batch
from kafka_wire import Api, array, byte_string, string
from mock_provider import AUDIENCE, MockProvider
from nodes import PATIENCE_S
from scene import main

TOPIC_AUTHORIZATION_FAILED, ILLEGAL_SASL_STATE, SASL_FAILED = 29, 34, 58


class GatewayProvidersTest(HttpCalls, SecuredGatewayScene):
    GATEWAY_SETTINGS = HTTP

    def setUp(self):
        super().setUp()
        self.provider = self.enterContext(MockProvider())
        self.create_topic()
        self.do(f"acl grant role:users read,write topic:{self.topic} group:*")
        self.do(f"auth provider add corp --issuer {self.provider.issuer} --audience {AUDIENCE} --role *=users")
        self.addCleanup(self.do, "auth provider remove corp --yes")

    def new_connection(self, port):
        tls = ssl.create_default_context(cafile=self.secured.settings["ca"])
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls)

    def authenticate(self, connection, token):
        """The error code, the error message and the session's lifetime."""
        self.assertEqual(connection.call(Api.SaslHandshake, 1, string("OAUTHBEARER")).int16(), 0)
        response = connection.call(Api.SaslAuthenticate, 1, byte_string(f"n,,\1auth=Bearer {token}\1\1".encode()))
        code, message, _, lifetime_ms = response.int16(), response.string(), response.byte_string(), response.int64()
        return code, message, lifetime_ms

    def large_token(self, groups):
        return self.provider.token("ann", groups=[f"{n:032}" for n in range(groups)])

    def test_a_connection_ends_with_its_token_unless_it_reauthenticates(self):
        self.authenticate(self.raw_connection(), self.provider.token("ann"))  # the first login writes, and may be slow
        renewed, ending = self.raw_connection(), self.raw_connection()
        expiry = int(time.time()) + 4
        for connection in (renewed, ending):
            code, _, lifetime_ms = self.authenticate(connection, self.provider.token("ann", exp=expiry))
            self.assertEqual(code, 0)
            self.assertTrue(0 < lifetime_ms <= 4000, lifetime_ms)
        self.assertEqual(self.authenticate(renewed, self.provider.token("ann"))[0], 0)
        self.assertTrue(ending.is_closed_by_peer())
        self.assertLess(time.time(), expiry + 5)
        renewed.call(Api.Metadata, 1, array([string(self.topic)]))

    def test_a_connection_keeps_its_user_and_mechanism(self):
        connections = [self.raw_connection() for _ in range(3)]
        for connection in connections:
            self.authenticate(connection, self.provider.token("ann"))
        self.assertEqual(self.authenticate(connections[0], self.provider.token("bob"))[0], SASL_FAILED)
        self.assertTrue(connections[0].is_closed_by_peer())
        self.assertEqual(connections[1].call(Api.SaslHandshake, 1, string("PLAIN")).int16(), ILLEGAL_SASL_STATE)
        # A client treats an error as fatal, and a closed connection as transient.
        self.assertRaises(ConnectionError, self.authenticate, connections[2], self.provider.token("ann", lifetime_s=-1))

    def test_a_connection_and_a_request_have_the_roles_of_their_own_token(self):
        self.do(f"acl grant role:frozen --deny write topic:{self.topic}")
        self.do(f"auth provider add corp --issuer {self.provider.issuer} --audience {AUDIENCE} --role *=users --role lint=frozen --replace")
        deploy, lint = self.provider.token("ci"), self.provider.token("ci", groups="lint")
        connections = [self.raw_connection() for _ in range(2)]
        for tokens in ((deploy, lint), (lint, deploy)):  # the second round re-authenticates
            for connection, token in zip(connections, tokens):
                self.assertEqual(self.authenticate(connection, token)[0], 0)
            for connection, token in zip(connections, tokens):
                kafka = raw_produce(connection, self.topic, record_batch(b"v"))
                headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
                web = self.request("POST", f"/topics/{self.topic}/records", b"1", headers)
                self.assertEqual((kafka.error, web.status), (0, 200) if token == deploy else (TOPIC_AUTHORIZATION_FAILED, 403))
        self.assertEqual(len(self.client.values(self.topic)), 4)

    def test_a_token_in_place_of_the_key_file_is_not_logged(self):
        gateway = self.extra_gateway({"cluster": {"api_key_file": self.provider.token("ann")}}, start=False)
        gateway.start(wait=False)
        self.assertEqual(gateway.wait_for_its_end(), 1)
        gateway.kill()
        self.assertIn("may be the secret", gateway.log())
        self.assertNotIn("eyJ", gateway.log())

    def test_a_refused_client_learns_the_cause(self):
        for token, cause in ((self.provider.token("ann", aud="mail"), "audience"), (self.large_token(800), "the limit is 16384")):
            code, message, _ = self.authenticate(self.raw_connection(), token)
            self.assertEqual(code, SASL_FAILED)
            self.assertIn(cause, message)
        self.assertEqual(self.authenticate(self.raw_connection(), self.large_token(330))[0], 0)
        self.assertNotIn("eyJ", self.gateway.log())

    def test_librdkafka_loses_and_repeats_nothing_across_expiries(self):
        tokens = []

        def next_token(_):
            tokens.append(self.provider.token("ann", lifetime_s=4))
            return tokens[-1], time.time() + 2

        config = {"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER", "oauth_cb": next_token, "log_level": 0}
        producer = self.producer({**config, "enable.idempotence": True})
        consumer = self.consumer({**config, "group.id": self.topic})
        consumer.subscribe([self.topic])
        count = 0
        while len(tokens) < 14:
            produce(producer, self.topic, str(count))
            self.assertEqual(consume(consumer, 1)[0].value(), str(count).encode())
            count += 1
        self.assertEqual(len(self.client.values(self.topic)), count)

    def test_http_takes_a_token_and_ends_an_event_stream_with_it(self):
        def bearing(token):
            return {"Authorization": f"Bearer {token}"}

        self.assertEqual(self.ok(self.call("LoginService/GetIdentity", headers=bearing(self.large_token(330))))["user"], "corp/ann")
        self.assert_refused(self.call("LoginService/GetIdentity", headers=bearing(self.large_token(500))), 401, "UNAUTHENTICATED", "16384")
        explained = self.ok(self.call("LoginService/ExplainToken", {"providerToken": self.large_token(330)}))
        self.assertTrue(explained["accepted"])
        expiry = int(time.time()) + 4
        headers = {**bearing(self.provider.token("ann", exp=expiry)), "Accept": "text/event-stream"}
        self.assertEqual(self.request("GET", f"/topics/{self.topic}/records", headers=headers).status, 200)
        self.assertTrue(expiry <= time.time() < expiry + 5)
        self.assert_refused(self.request("GET", f"/topics/{self.topic}/records", headers=headers), 401, "UNAUTHENTICATED", "expired")

    def test_http_outlasts_the_removal_of_a_mapping(self):
        headers = {"Authorization": f"Bearer {self.provider.token('ann')}"}
        records = f"/topics/{self.topic}/records"
        add = f"auth provider add corp --issuer {self.provider.issuer} --audience {AUDIENCE} --role *=users --replace"

        def after_removal(method, path, body=None, media_type="application/json"):
            self.do(f"{add} --role *=guests")
            headers["Authorization"] = f"Bearer {self.provider.token('ann', jti=path + media_type + method)}"
            self.assertEqual(self.request("GET", records, headers=headers).status, 200)  # the gateway caches this login
            self.do(add)
            return self.ok(self.request(method, path, body, {**headers, "Content-Type": media_type}))

        after_removal("POST", records, b'"one"')
        after_removal("POST", records, b'{"value":"two"}\n', "application/x-ndjson")
        self.assertEqual(self.client.values(self.topic), [b'"one"', b"two"])
        self.assertEqual(after_removal("POST", "/flotilla.v1.LoginService/GetIdentity", b"{}")["user"], "corp/ann")
        self.assertTrue(after_removal("GET", "/api/session")["authenticated"])


if __name__ == "__main__":
    main()
