"""The calls of a gateway: Authenticate, LoginScram, and calls on behalf of a client. The clients' addresses are only metadata."""
import queue

import grpc

from access_scene import AccessScene, outcome_of
from brokers import error_of
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import admin_pb2, consume_pb2, group_pb2, group_pb2_grpc, produce_pb2, security_pb2, security_pb2_grpc
from nodes import wait_until
from scene import main
from scram import prove

PASSWORD = "correct horse"


def on_behalf_of(login=None, address="10.0.0.7:41234"):
    """The metadata of a call for the client that got the response `login`; without one, of the client's login."""
    metadata = [("flotilla-for-address", address)]
    if login:
        metadata += [("flotilla-for-user", login.user), ("flotilla-for-credential", login.credential_id)]
    return {"metadata": metadata, "timeout": TIMEOUT_S}


class ImpersonationTest(AccessScene):
    @classmethod
    def begin(cls):
        super().begin()
        cls.gateway_user = None

    def setUp(self):
        super().setUp()
        if not self.gateway_user:
            self.client.create_topic("orders")
            type(self).gateway_user = self.make_user("gateway", "admin cluster", "--deny impersonate user:protected")
        self.gateways = [self.connect(self.gateway_user, node) for node in self.nodes]
        self.logins = [security_pb2_grpc.LoginServiceStub(client.channel) for client in self.gateways]
        self.security = security_pb2_grpc.SecurityServiceStub(self.client.channel)

    def create_user(self, name):
        """Creates a user with a password that may read and write the topic. Returns its API key."""
        self.security.CreateUser(security_pb2.CreateUserRequest(user=name, password=PASSWORD), timeout=TIMEOUT_S)
        self.do(f"acl grant {name} read,write topic:orders group:{name}")
        return self.security.CreateApiKey(security_pb2.CreateApiKeyRequest(user=name), timeout=TIMEOUT_S)

    def authenticate(self, user, secret, address="10.0.0.7:41234"):
        """A future of the response."""
        request = security_pb2.AuthenticateRequest(user=user, secret=secret.encode())
        return self.logins[0].Authenticate.future(request, **on_behalf_of(address=address))

    def begin_scram(self, user, password, node=0, address="10.0.0.7:41234"):
        """Runs the first round. Returns the request of the second, and the server message that it must get."""
        request = security_pb2.LoginScramRequest(client_first=f"n,,n={user},r=nonce".encode())
        request.server_first = self.logins[node].LoginScram(request, **on_behalf_of(address=address)).server_message
        request.client_final, server_final = prove(password, request.client_first, request.server_first)
        return request, server_final

    def finish_scram(self, request, address="10.0.0.7:41234"):
        return self.logins[0].LoginScram.future(request, **on_behalf_of(address=address))

    def test_the_rounds_of_scram_may_reach_different_nodes_but_not_come_from_different_connections(self):
        self.create_user("sam")
        request, server_final = self.begin_scram("sam", PASSWORD, node=1)
        replayed = self.finish_scram(request, address="10.0.0.7:41235")
        login = self.finish_scram(request).result()
        self.assertEqual(login.server_message, server_final)
        self.assertEqual(self.logins[2].GetIdentity(security_pb2.GetIdentityRequest(), **on_behalf_of(login)).user, "sam")
        self.assertEqual(outcome_of(replayed.result), "UNAUTHENTICATED")

    def test_an_unknown_user_looks_like_a_wrong_password(self):
        self.create_user("known")
        rounds = [self.begin_scram("ghost", PASSWORD, node)[0] for node in range(3)]
        self.assertEqual(len({request.server_first.split(b",")[1] for request in rounds}), 1, "the salt differs between nodes")
        logins = [self.finish_scram(rounds[0]), self.finish_scram(self.begin_scram("known", "wrong")[0])]
        logins += [self.authenticate("ghost", PASSWORD), self.authenticate("known", "wrong")]
        errors = {(login.code(), login.details()) for login in logins}
        self.assertEqual(errors, {(grpc.StatusCode.UNAUTHENTICATED, "no user has this name and this password")})

    def test_a_user_that_the_gateway_may_not_impersonate_is_denied_whatever_the_secret(self):
        key = self.create_user("protected").key
        logins = [self.authenticate("protected", secret) for secret in (PASSWORD, key, "wrong")]
        logins.append(self.finish_scram(self.begin_scram("protected", PASSWORD)[0]))
        logins.append(self.logins[0].Authenticate.future(security_pb2.AuthenticateRequest(certificate_names=["cn:protected"])))
        logins.append(self.logins[0].Authenticate.future(security_pb2.AuthenticateRequest(bearer_token=key)))
        self.assertEqual([outcome_of(login.result) for login in logins], 6 * ["PERMISSION_DENIED"])

    def by_bearer(self, bearer, **more):
        return self.logins[0].Authenticate(security_pb2.AuthenticateRequest(bearer_token=bearer, **more), **on_behalf_of())

    def log_in(self, user):
        return self.logins[0].Login(security_pb2.LoginRequest(user=user, password=PASSWORD), timeout=TIMEOUT_S)

    def test_a_bearer_token_identifies_its_user_until_the_password_changes(self):
        key = self.create_user("bea").key
        login = self.log_in("bea")
        by_key, by_token = self.by_bearer(key), self.by_bearer(login.token)
        self.assertEqual((by_key.user, by_key.lifetime_ms, by_token.user), ("bea", 0, "bea"))
        self.assertTrue(0 < by_token.lifetime_ms <= login.lifetime_ms, by_token)

        def identity_of(credential):
            return outcome_of(lambda: self.logins[0].GetIdentity(security_pb2.GetIdentityRequest(), **on_behalf_of(credential)))

        self.assertEqual(identity_of(by_token), "OK")
        self.security.UpdateUser(security_pb2.UpdateUserRequest(user="bea", password="another password"), timeout=TIMEOUT_S)
        wait_until("the token is revoked", lambda: identity_of(by_token) == "UNAUTHENTICATED")
        self.assertEqual(outcome_of(lambda: self.by_bearer(login.token)), "UNAUTHENTICATED")
        self.assertEqual(identity_of(by_key), "OK")

    def test_an_expired_bearer_token_is_refused(self):
        self.create_user("eve")
        self.do("auth set --token-lifetime 1s")
        self.addCleanup(self.do, "auth set --token-lifetime 1h")
        wait_until("the node has the new lifetime", lambda: self.log_in("eve").lifetime_ms == 1000)
        token = self.log_in("eve").token
        wait_until("it expires", lambda: outcome_of(lambda: self.by_bearer(token)) == "UNAUTHENTICATED")

    def test_wrong_bearer_tokens_are_audited_and_do_not_count_as_failed_logins(self):
        key = self.create_user("wanda").key
        wrong = key[:20] + ("1" if key[20] == "0" else "0") + key[21:]
        for bearer in 12 * [wrong] + [PASSWORD, wrong + "-ghost"]:
            self.assertEqual(outcome_of(lambda: self.by_bearer(bearer)), "UNAUTHENTICATED")
        self.assertEqual(self.authenticate("wanda", PASSWORD).result().user, "wanda")
        self.assertEqual(outcome_of(lambda: self.by_bearer(key, user="wanda")), "INVALID_ARGUMENT")
        wait_until("they are audited", lambda: self.audited(call="Authenticate", detail='a wrong API key or token for "wanda"'))

    def test_a_certificate_maps_to_a_user_and_never_to_a_node(self):
        def by_certificate(*names):
            return self.logins[0].Authenticate(security_pb2.AuthenticateRequest(certificate_names=names), **on_behalf_of())

        self.assertEqual(by_certificate("dns:example.org", "cn:root").user, "root")
        self.assertEqual(outcome_of(lambda: by_certificate("cn:ghost")), "UNAUTHENTICATED")
        self.assertEqual(outcome_of(lambda: by_certificate("cn:root", "dns:flotilla.internal")), "UNAUTHENTICATED")

    def test_login_limits_apply_to_the_clients_address(self):
        self.create_user("lim")
        wrong, _ = self.begin_scram("lim", "wrong", address="10.0.0.8:1")

        def limited_while_another_address_logs_in():
            guesses = [self.finish_scram(wrong, address="10.0.0.8:1") for _ in range(12)]
            self.assertEqual(self.authenticate("lim", PASSWORD, address="10.0.0.9:1").result().user, "lim")
            return "OVERLOADED" in [outcome_of(guess.result) for guess in guesses]

        wait_until("the guesses are limited", limited_while_another_address_logs_in)
        wait_until("they are audited", lambda: self.audited(call="LoginScram", address="10.0.0.8", detail='a wrong password for "lim"'))

    def test_every_node_applies_the_clients_grants_and_reports_its_address(self):
        self.create_user("ann")
        self.client.create_topic("payroll")
        ann = on_behalf_of(self.authenticate("ann", PASSWORD).result(), "10.0.0.70:5")
        for gateway in self.gateways:
            self.assertFalse(gateway.write("orders", b"v", **ann).HasField("error"))
            self.assert_error(gateway.fetch("payroll", **ann).error, "PERMISSION_DENIED", principal="ann", resource_kind="topic")
            delete = admin_pb2.DeleteTopicRequest(topic={"name": "orders"})
            self.assertEqual(outcome_of(lambda: gateway.admin.DeleteTopic(delete, **ann)), "PERMISSION_DENIED")
        groups = group_pb2_grpc.GroupServiceStub(self.gateways[1].channel)
        groups.Poll(group_pb2.PollRequest(group="ann", member="m", topics=["orders"]), **ann)
        self.assertEqual(groups.GetGroup(group_pb2.GetGroupRequest(group="ann"), **ann).members[0].address, "10.0.0.70:5")
        usages = self.security.GetTopicUsage(security_pb2.GetTopicUsageRequest(topic={"name": "orders"}), timeout=TIMEOUT_S).usages
        self.assertEqual({usage.address for usage in usages if usage.user in ("ann", "gateway")}, {"10.0.0.70"})
        wait_until("the denial is audited", lambda: self.audited(user="ann", address="10.0.0.70", call="DeleteTopic"))

    def test_the_metadata_gains_nothing_without_the_grant_and_must_not_be_repeated(self):
        as_root = [("flotilla-for-address", "10.0.0.7:1"), ("flotilla-for-user", "root")]
        mallory = self.connect(self.make_user("mallory", "write topic:orders"))
        self.assertEqual(outcome_of(lambda: mallory.write("orders", b"v", metadata=as_root)), "PERMISSION_DENIED")
        twice = as_root + [("flotilla-for-user", "mallory")]
        self.assertEqual(outcome_of(lambda: self.gateways[0].write("orders", b"v", metadata=twice)), "INVALID_ARGUMENT")

    def test_streams_and_calls_end_with_their_credential(self):
        key = self.create_user("temp")
        by_certificate = security_pb2.AuthenticateRequest(certificate_names=["cn:temp"])
        logins = [self.authenticate("temp", key.key).result(), self.authenticate("temp", PASSWORD).result()]
        logins.append(self.logins[0].Authenticate(by_certificate, **on_behalf_of()))
        revocations = [
            lambda: self.security.DeleteApiKey(security_pb2.DeleteApiKeyRequest(user="temp", key_id=key.key_id), timeout=TIMEOUT_S),
            lambda: self.security.UpdateUser(security_pb2.UpdateUserRequest(user="temp", password="battery staple"), timeout=TIMEOUT_S),
            lambda: self.security.DeleteUser(security_pb2.DeleteUserRequest(user="temp"), timeout=TIMEOUT_S),
        ]
        gateway = self.gateways[0]
        for login, revoke in zip(logins, revocations):
            caller = {**on_behalf_of(login), "timeout": 60}
            subscription = gateway.consume.Subscribe(consume_pb2.SubscribeRequest(topics=[{"topic": {"name": "orders"}}]), **caller)
            next(subscription)
            requests = queue.Queue()
            self.addCleanup(requests.put, None)
            responses = gateway.produce.ProduceStream(iter(requests.get, None), **caller)
            item = {"partition": 0, "batch": {"records": {"records": [{"value": b"v"}]}}}
            requests.put(produce_pb2.ProduceStreamRequest(request={"topic": {"name": "orders"}, "items": [item]}))
            self.assertFalse(next(responses).HasField("error"))
            revoke()
            for stream in (subscription, responses):
                with self.assertRaises(grpc.RpcError) as raised:
                    list(stream)
                self.assertEqual(reason_name(error_of(raised.exception)), "UNAUTHENTICATED")
            self.assertEqual(outcome_of(lambda: gateway.write("orders", b"v", **caller)), "UNAUTHENTICATED")


if __name__ == "__main__":
    main()
