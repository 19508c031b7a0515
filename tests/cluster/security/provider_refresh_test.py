"""Refresh tokens at a provider that misbehaves: in the CLI, and in the Login call that the console uses."""
import json
import os
import subprocess
import tempfile

import grpc

from access_scene import outcome_of
from calls import TIMEOUT_S
from flotilla.v1 import security_pb2, security_pb2_grpc
from mock_provider import MockProvider
from nodes import cli, spawn, wait_until
from provider_scene import EXIT_DENIED, ProviderScene
from scene import main
from secured import run_cli, said

REFRESH_TOKEN = "1//refresh-Zm9vYmFyYmF6cXV4"


class ProviderRefreshTest(ProviderScene):
    def setUp(self):
        super().setUp()
        self.assert_ends(self.add("--client-id ui --name-claim email --identity-claim email --role frozen=frozen"))
        self.person = {"XDG_CONFIG_HOME": tempfile.mkdtemp(dir=self.folder), "FLOTILLA_PROFILE": "work"}
        said(run_cli("profile", "add", "work", "-b", self.cluster.addresses(), "--ca", self.secured.settings["ca"],
                     environment={**self.person, "FLOTILLA_PROFILE": "none"}))

    def id_token(self, lifetime_s=4):
        return self.provider.token("1", aud="ui", email="ann", lifetime_s=lifetime_s)

    def log_in(self, *options, client_secret=None):
        """By a device flow with Google's members and statuses."""
        def token(form):
            if form.get("client_secret") != client_secret:
                return 401, {"error": "invalid_client"}
            return 200, {"id_token": self.id_token(), "access_token": "opaque", "refresh_token": REFRESH_TOKEN}

        device = {"device_code": "d", "user_code": "U-1", "verification_url": "https://example.org/device", "interval": 1}
        self.provider.answers = {"/device": lambda _: (200, device), "/token": token}
        return run_cli("login", *options, environment=self.person, typed=client_secret)

    def wait_for_expiry(self):
        with open(self.person["XDG_CONFIG_HOME"] + "/flotilla/profiles.json") as file:
            token = json.load(file)["profiles"]["work"]["login_token"]
        wait_until("the ID token has expired", lambda: "expired" in self.explain(token)["detail"])

    def refresh(self, provider="corp", renew=""):
        stub = security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous).channel)
        grant = security_pb2.ProviderGrant(provider=provider, refresh_token=REFRESH_TOKEN)
        return stub.Login.future(security_pb2.LoginRequest(provider_grant=grant, renew=renew), timeout=TIMEOUT_S)

    def test_a_device_flow_and_its_refresh_send_the_client_secret(self):
        self.assert_ends(self.log_in(client_secret="secret"), EXIT_DENIED, "invalid_client")
        self.assert_ends(self.log_in("--client-secret-file", "-", client_secret="secret"), 0, "open https://example.org/device and")
        self.wait_for_expiry()
        self.assertEqual(said(run_cli("auth", "whoami", environment=self.person)), "corp/ann\n")

    def test_an_access_token_replaces_an_id_token_only_as_the_same_user(self):
        said(self.log_in())
        session = self.login(self.id_token()).token
        self.wait_for_expiry()
        for access_token, cause in (("opaque", "not a signed JWT"), (self.provider.token("1", aud="openid", email="ann"), "audience"),
                                    (self.provider.token("1", email="bob"), "corp/bob"),
                                    (self.provider.token("1", email="ann", groups="frozen"), "other roles")):
            self.provider.answers["/token"] = lambda _: (200, {"access_token": access_token})
            done = run_cli("auth", "whoami", environment=self.person)
            for message in (done.stderr, self.refresh(renew=session).details()):
                self.assertRegex(message, f"returned no ID token.*{cause}")
            self.assert_ends(done, EXIT_DENIED, "run flotilla login")
        self.provider.answers["/token"] = lambda _: (200, {"access_token": self.provider.token("ann@okta", email="ann")})
        self.assertEqual(said(run_cli("auth", "whoami", environment=self.person)), "corp/ann\n")
        self.assertTrue(self.refresh(renew=session).result().token.endswith("_corp/ann"))

    def test_a_running_consumer_outlasts_a_rate_limit_and_a_refresh_with_another_subject(self):
        self.create_topic()
        self.do(f"acl grant corp/ann read topic:{self.topic}")
        self.client.write(self.topic, b"first")
        said(self.log_in())
        self.provider.answers["/token"] = lambda _: (429, {"error": "too_many_requests"})
        consumer = self.enterContext(spawn([cli(), "consume", self.topic, "--from", "start", "-n", "2"], text=True,
                                           env={"PATH": os.environ["PATH"], **self.person}, stdout=subprocess.PIPE))
        self.addCleanup(consumer.kill)
        self.assertEqual(outcome_of(self.refresh().result), "OVERLOADED")
        self.wait_for_expiry()
        refused = self.provider.requests.count("/token")
        wait_until("it has tried again", lambda: self.provider.requests.count("/token") > refused + 1)
        self.provider.answers["/token"] = lambda _: (200, {"access_token": self.provider.token("ann@okta", email="ann")})
        self.client.write(self.topic, b"last")
        self.assertEqual((consumer.communicate(timeout=60)[0].split(), consumer.returncode), (["first", "last"], 0))

    def test_a_refusal_without_a_code_ends_the_login(self):
        said(self.log_in())
        self.provider.answers["/token"] = lambda _: (400, None)
        self.wait_for_expiry()
        self.assert_ends(run_cli("auth", "whoami", environment=self.person), EXIT_DENIED, "run flotilla login")
        self.assertEqual(self.refresh().code(), grpc.StatusCode.UNAUTHENTICATED)

    def test_an_error_that_repeats_the_refresh_token_is_audited_without_it(self):
        for error in ({"error": "invalid_grant", "error_description": f"Invalid refresh token: {REFRESH_TOKEN[:20]}..."},
                      {"error": f"unknown token {REFRESH_TOKEN}"}):
            self.provider.answers["/token"] = lambda _: (400, error)
            self.assertNotIn("refresh-Zm9v", self.refresh().details())
        wait_until("the refusal is audited", lambda: self.audited(detail="invalid_grant"))
        self.assertNotIn("refresh-Zm9v", self.do("audit -o json") + "".join(node.log() for node in self.nodes))

    def test_a_provider_that_hangs_delays_no_other(self):
        slow = self.enterContext(MockProvider())
        self.assert_ends(self.add("--client-id ui", "slow", slow))
        self.addCleanup(self.do, "auth provider remove slow --yes")
        slow.answers["/token"] = lambda _: (200, {"id_token": slow.token("bob")})
        slow.responsive.clear()
        hanging = [self.refresh("slow") for _ in range(8)]
        wait_until("all of them hang at once", lambda: slow.requests.count("/token") == 8)
        self.assertEqual([call.done() for call in hanging], [False] * 8)
        self.provider.rotate()
        self.provider.answers["/token"] = lambda _: (200, {"id_token": self.id_token(600)})
        self.assertEqual(self.refresh().code(), grpc.StatusCode.OK)
        slow.responsive.set()
        for call in hanging:
            call.code()


if __name__ == "__main__":
    main()
