"""Logins with an identity provider's tokens, at three nodes: the checks of a token, its user, and the provider's keys."""
import base64
import hmac
import json
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
from cryptography.hazmat.primitives import serialization

from access_scene import outcome_of
from calls import reason_name
from flotilla.v1 import consume_pb2, consume_pb2_grpc, security_pb2, security_pb2_grpc
from mock_provider import AUDIENCE, Key, MockProvider
from nodes import PATIENCE_S, wait_until
from provider_scene import EXIT_DENIED, EXIT_USAGE, ProviderScene
from scene import main
from secured import run_cli, said

LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout"


def encoded(part):
    return base64.urlsafe_b64encode(part if isinstance(part, bytes) else json.dumps(part).encode()).decode().rstrip("=")


class ProvidersTest(ProviderScene):
    # --- Tokens

    def test_groups_give_roles_at_every_node(self):
        self.create_topic()
        self.do(f"acl grant role:writers write topic:{self.topic}")
        self.assert_ends(self.add("--role shop=writers"))
        bearer = self.secured.by_key(self.login(self.provider.token("ann", groups=["shop", "other"])).token)
        for node in self.nodes:
            self.assert_written(self.connect(bearer, node).write(self.topic, b"v"))
        self.assert_ends(self.attempt(f"produce {self.topic}", self.bearing(self.provider.token("ann")), typed="v"), EXIT_DENIED)
        self.assert_written(self.connect(bearer).write(self.topic, b"v"))

    def test_each_token_of_a_user_has_its_own_roles_at_every_node(self):
        self.create_topic()
        self.do(f"acl grant role:deploy write topic:{self.topic}")
        self.do(f"acl grant role:audit --deny read topic:{self.topic}")
        self.assert_ends(self.add("--role deploy=deploy --role audit=audit"))
        self.do(f"acl grant corp/ci read topic:{self.topic}")
        logins = [(groups, self.login(self.provider.token("ci", groups=groups))) for groups in ([], ["deploy"], ["audit"], [])]
        for groups, login in logins:
            who = self.secured.by_key(login.token)
            for node in self.nodes:  # two of them forward
                client = self.connect(who, node)
                self.assertEqual(outcome_of(lambda: client.write(self.topic, b"v")), "OK" if "deploy" in groups else "PERMISSION_DENIED")
                self.assertEqual(reason_name(client.fetch(self.topic).error) == "PERMISSION_DENIED", "audit" in groups)
            self.assertEqual(self.do("auth whoami", who), "corp/ci\n")
            self.assert_ends(self.attempt(f"acl check corp/ci write topic:{self.topic}", who), 0 if "deploy" in groups else EXIT_DENIED)
        self.assertEqual(len(self.client.values(self.topic)), 3)
        wait_until("the denials are audited", lambda: self.audited(kind="REFUSED", user="corp/ci"))
        self.assertEqual({event["user"] for event in self.audited(user="corp/ci")}, {"corp/ci"})

    def test_a_token_with_other_roles_does_not_extend_a_stream(self):
        self.create_topic()
        self.do(f"acl grant role:readers read topic:{self.topic}")
        self.assert_ends(self.add("--role staff=readers"))
        self.login(self.provider.token("ann", groups="staff"))  # the first login writes, and may be slow
        login = self.login(self.provider.token("ann", groups="staff", lifetime_s=4))
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], credit_bytes=1 << 20)
        stream = consume_pb2_grpc.ConsumeServiceStub(self.connect(self.secured.by_key(login.token)).channel).Subscribe(
            request, timeout=PATIENCE_S)
        next(stream)
        self.login(self.provider.token("ann"), renew=login.token)
        self.assertEqual(outcome_of(lambda: list(stream)), "UNAUTHENTICATED")

    def test_strangers_are_kept_out_and_leave_no_user(self):
        self.assert_ends(self.add(), 0, "--require")
        session = self.secured.by_key(self.login(self.provider.token("early")).token)
        self.assert_ends(self.add("--require-role --role *=all --replace"), EXIT_USAGE, "nobody could log in")
        roles = "--require-role --role-prefix team-=staff --role *=all"
        done = self.add(f"--require org=a --require org=b --require paid=true {roles} --replace")
        self.assertEqual((done.returncode, "whoever" in done.stderr), (0, False), done.stderr)
        self.assert_ends(self.attempt("auth whoami", session), EXIT_DENIED)
        member = {"org": "b", "paid": True, "groups": ["team-x"]}
        self.assertTrue(self.explain(self.provider.token("ann", **member))["detail"].startswith("all, staff;"))
        for change, check in (({"org": "c"}, "claims"), ({"org": None}, "claims"), ({"paid": False}, "claims"),
                              ({"groups": ["my-team-x", "team"]}, "roles")):
            token = self.provider.token("stranger", **{**member, **change})
            self.assertEqual(self.explain(token)["name"], check)
            self.assertEqual(outcome_of(lambda: self.login(token)), "UNAUTHENTICATED")
        self.assertNotIn("stranger", self.do("user list"))

    def test_groups_are_read_from_objects_and_from_one_string_only_if_the_provider_says_how(self):
        def roles(**claims):
            return self.explain(self.provider.token("ann", **claims))["detail"].split(";")[0]

        rules = "--role a=a --role 7=b --role a*=literal --replace"
        self.assert_ends(self.add(rules), 0, "is no wildcard")
        self.assertEqual([roles(groups=groups) for groups in ("a,7", ["ab", 7], "a*")], ["none", "b", "literal"])
        self.assert_ends(self.add(f"--groups-separator , {rules}"))
        self.assertEqual([roles(groups=groups) for groups in ("a, 7,", ["a,7"], "Team a, 7")], ["a, b", "none", "b"])
        self.assert_ends(self.add(f"--groups-claim groups.name {rules}"))
        self.assertEqual(roles(groups=[{"name": "a"}, {"name": "7"}]), "a, b")
        self.assertIn("too many groups", roles(_claim_names={"groups": "src1"}))
        self.assert_ends(self.add(f"--require hd=a.org,b.org {rules}"), 0, "compared literally")

    def test_a_bound_token_is_accepted_only_by_choice(self):
        token = self.provider.token("ann", cnf={"jkt": "0ZcOCORZNYy"})
        for options, outcome in (("", "UNAUTHENTICATED"), ("--bound-tokens accept", "OK"), ("--role a=b", "OK")):
            self.assert_ends(self.add(f"{options} --replace"))
            self.assertEqual(outcome_of(lambda: self.login(token)), outcome)

    def test_each_bad_token_is_refused_with_its_cause_which_is_audited(self):
        self.assert_ends(self.add("--role shop=writers"))
        token, stranger = self.provider.token, Key()
        claims = encoded(self.provider.claims("ann"))
        public_pem = self.provider.key.private.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
        keyed = encoded({"alg": "HS256", "kid": self.provider.key.id}) + "." + claims
        header, _, signature = token("ann").split(".")
        cases = {
            "opaque": ("2YotnFZFEjr1zCsicMWpAA", "format", "not a signed JWT"),
            "oversized": (token("ann", groups=[f"{n:040}" for n in range(400)]), "format", "the limit is 16384"),
            "duplicate claims": (header + "." + encoded(b'{"sub":"a","sub":"b"}') + "." + signature, "format", "not a JWT"),
            "unsigned": (encoded({"alg": "none"}) + "." + claims + ".", "header", "'none'"),
            "HMAC": (keyed + "." + encoded(hmac.digest(public_pem, keyed.encode(), "sha256")), "header", "'HS256'"),
            "own key": (token("ann", stranger, {"jwk": stranger.jwk()}), "header", "(jwk)"),
            "own URL": (token("ann", stranger, {"jku": self.provider.issuer + "/other"}), "header", "(jku)"),
            "extension": (token("ann", header={"crit": ["x"], "x": 1}), "header", "(crit)"),
            "logout token": (token("ann", header={"typ": "logout+jwt"}), "header", "logout+jwt"),
            "issuer": (token("ann", iss=self.provider.issuer + "/"), "issuer", self.provider.issuer + "/"),
            "forged": (token("ann", stranger, {"kid": self.provider.key.id}), "signature", "signature"),
            "changed": (header + "." + encoded(self.provider.claims("root")) + "." + signature, "signature", "signature"),
            "no signature": (header + "." + claims + ".", "signature", "signature"),
            "audience": (token("ann", aud=["mail", "flotilla2"]), "audience", '"mail"'),
            "no audience": (token("ann", aud=None), "audience", "is none"),
            "empty audience": (token("ann", aud=""), "audience", "must be"),
            "expired": (token("ann", lifetime_s=-1), "time", "expired"),
            "no expiry": (token("ann", exp=None), "time", "no expiry"),
            "early": (token("ann", nbf=time.time() + 300), "time", "not valid yet"),
            "text as a time": (token("ann", nbf="4102444800"), "time", "nbf is not a number"),
            "logout token without a type": (token("ann", events={LOGOUT_EVENT: {}}), "claims", "logout token"),
            "bound": (token("ann", cnf={"x5t#S256": "bwcK0esc3ACC3DB2"}), "claims", "(cnf)"),
            "groups as objects": (token("ann", groups=[{"name": "shop"}]), "roles", "groups.name"),
            "no name": (token(None), "user", '"sub"'),
            "long name": (token("a" * 124), "user", "128 bytes"),
            "groups by link": (token("ann", _claim_names={"groups": "src1"}), "roles", "too many groups"),
        }
        for name, (bad, check, cause) in cases.items():
            with self.subTest(name):
                self.assert_ends(self.attempt("auth whoami", self.bearing(bad)), EXIT_DENIED, cause)
                self.assertEqual(self.explain(bad)["name"], check)
        self.assertNotIn("/other", self.provider.requests)
        wait_until("the causes are audited", lambda: self.audited(call="Login", detail="too many groups"))
        written = self.do("audit -o json") + "".join(node.log() for node in self.nodes)
        self.assertEqual([name for name, (bad, _, _) in cases.items() if bad[-22:] in written], [])

    def test_every_algorithm_works_beside_unusable_keys(self):
        keys = [Key(algorithm) for algorithm in ("RS256", "RS512", "PS256", "ES256", "ES384", "ES512")]
        weak, encrypting = Key(bits=1024), Key()
        unusable = [{"kty": "OKP", "crv": "Ed25519", "x": "AA"}, {"kty": "oct", "k": "AA"}, 7, weak.jwk(), encrypting.jwk(use="enc")]
        self.provider.published = unusable + [key.jwk() for key in keys]
        self.assert_ends(self.add())
        for key in keys:
            self.assertEqual(self.whoami(self.provider.token("ann", key, aud=["mail", AUDIENCE])), "corp/ann", key.algorithm)
        (listed,) = json.loads(self.do("auth provider list -o json"))["providers"]
        self.assertCountEqual([key["kid"] for key in json.loads(listed["keys"])["keys"]], [key.id for key in keys])

    def test_a_token_of_15_kib_works(self):
        self.assert_ends(self.add(f"--role {0:032}=readers"))
        token = self.provider.token("ann", groups=[f"{n:032}" for n in range(330)])
        self.assertGreater(len(token), 15 << 10)
        self.assertEqual(self.whoami(token), "corp/ann")
        self.assertTrue(self.explain(token)["detail"].startswith("readers;"))

    def test_a_token_file_works_as_it_is_saved_or_its_error_names_the_cause(self):
        self.assert_ends(self.add())
        token = self.provider.token("ann")
        for saved in (token, f"{token}\n", f"{token}\r", f"\t{token} \n", f"\ufeff {token}\r\n\r\n"):
            self.assertEqual(self.whoami(saved), "corp/ann", repr(saved.replace(token, "TOKEN")))
        self.assertEqual(self.do("--token-file - auth whoami", self.secured.anonymous, typed=token + "\n"), "corp/ann\n")
        who = self.bearing("")
        self.assert_ends(self.attempt("auth whoami", who), EXIT_USAGE, "is empty")
        for encoding in ("utf-16", "utf-16-le", "utf-16-be"):
            (self.folder / "token").write_text(token, encoding=encoding)
            self.assert_ends(self.attempt("auth whoami", who), EXIT_USAGE, "UTF-16")
        self.assert_ends(self.attempt("auth whoami", self.secured.by_key(token)), EXIT_DENIED, "--token-file")
        for pasted in (f"Bearer {token}", f'"{token}"', token[:80] + "\n" + token[80:], json.dumps({"access_token": token})):
            self.assert_ends(self.attempt("auth whoami", self.bearing(pasted)), EXIT_DENIED, "give only the")
        for command in (f"--token-file {token} auth whoami", f"auth explain-token {token}", f"auth explain-token Bearer {token}",
                        f"--api-key-file {token} auth whoami", f"--user a --password-file {token} -o json auth whoami",
                        f"--api-key-file {self.login(token).token} auth whoami",
                        "login --client-secret-file GOCSPX-4uHgMPm-1o7Sk/geV6Cu5clXFsxl"):
            done = self.attempt(command, self.secured.anonymous)
            self.assert_ends(done, EXIT_USAGE)
            self.assertNotIn(max(command.split(), key=len)[-40:], done.stderr)

    def test_a_stream_ends_with_its_token_unless_it_is_renewed(self):
        self.create_topic()
        self.assert_ends(self.add())
        self.do(f"acl grant corp/ann read topic:{self.topic}")
        self.login(self.provider.token("ann"))  # the first login writes, and may be slow
        expiry = int(time.time()) + 5
        logins = [self.login(self.provider.token("ann", exp=expiry)) for _ in range(2)]
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], credit_bytes=1 << 20)
        ending, renewed = (consume_pb2_grpc.ConsumeServiceStub(self.connect(self.secured.by_key(login.token)).channel).Subscribe(
            request, timeout=PATIENCE_S) for login in logins)
        next(ending), next(renewed)
        self.login(self.provider.token("ann"), self.nodes[1], renew=logins[1].token)
        self.assertEqual(outcome_of(lambda: list(ending)), "UNAUTHENTICATED")
        self.assertLess(time.time(), expiry + 5)
        self.client.write(self.topic, b"after the expiry")
        self.assertTrue(any(b"after the expiry" in response.SerializeToString() for response in renewed))

    # --- Users

    def test_a_name_is_never_that_of_a_local_user_or_of_another_provider(self):
        other = self.enterContext(MockProvider())
        self.assert_ends(self.add())
        self.assert_ends(self.add("--name-claim email", "other", other))
        self.addCleanup(self.do, "auth provider remove other --yes")
        self.assertEqual(self.whoami(self.provider.token("root")), "corp/root")
        self.assertEqual(self.whoami(other.token(None, email="root")), "other/root")
        self.assertEqual(self.whoami(self.provider.token("../root ü%")), "corp/..%2Froot%20%C3%BC%25")
        self.assert_ends(self.attempt("auth status", self.bearing(self.provider.token("root"))), EXIT_DENIED)
        self.assertEqual(self.explain(other.token("ann", self.provider.key, {"kid": other.key.id}))["name"], "signature")
        self.assertIn("another subject", self.explain(other.token("impostor", email="root"))["detail"])
        self.assertIn("not verified", self.explain(other.token("bob", email="bob", email_verified=False))["detail"])
        for command in ("user create corp/bob", "user add-key corp/root", "user alter corp/root --add-role x"):
            self.assert_ends(self.attempt(command), EXIT_USAGE, "corp/")

    def test_declaring_the_identity_joins_the_subjects_of_a_person_and_keeps_the_grants(self):
        self.assert_ends(self.add("--name-claim email"))
        first, second = (self.provider.token(subject, email="ann", oid="1") for subject in ("app1", "app2"))
        self.assertEqual(self.whoami(first), "corp/ann")
        self.do("acl grant corp/ann read topic:own")
        self.assertIn("--identity-claim", self.explain(second)["detail"])
        self.assert_ends(self.add("--name-claim email --identity-claim oid --replace"), 0, "next login")
        self.assertEqual([self.whoami(token) for token in (second, first)], ["corp/ann"] * 2)
        self.do("acl check corp/ann read topic:own")
        self.assert_ends(self.add("--name-claim email --role a=b --replace"))  # keeps the identity claim
        self.assertIn("another subject", self.explain(self.provider.token("app1", email="ann", oid="2"))["detail"])

    def test_removing_a_rule_or_the_provider_ends_sessions(self):
        self.assert_ends(self.add("--groups-claim kubernetes.io.namespace --role shop=a --role *=b"))
        token = self.provider.token("system:serviceaccount:shop:billing", **{"kubernetes.io": {"namespace": "shop"}})
        self.assertTrue(self.explain(token)["detail"].startswith("a, b;"))
        session = self.secured.by_key(self.login(token).token)
        self.provider.down = True
        self.assert_ends(self.add("--role *=b"), EXIT_USAGE, "--replace")
        self.assert_ends(self.add("--role *=b --replace"), 0, "stored keys are kept")
        self.assert_ends(self.attempt("auth whoami", session), EXIT_DENIED)
        session = self.secured.by_key(self.login(token).token)
        self.do("auth provider remove corp --yes")
        self.assert_ends(self.attempt("auth whoami", session), EXIT_DENIED)
        self.assertNotIn("corp/", self.do("user list"))

    def test_a_consumer_that_keeps_its_role_outlasts_the_removal_of_a_mapping(self):
        self.create_topic()
        self.do(f"acl grant role:readers read topic:{self.topic}")
        mappings = ["--role analysts=readers"] + [f"--role cn=group{n},dc=example=readers" for n in range(3)]
        self.assert_ends(self.add("--role a=readers,b=readers"), EXIT_USAGE, "repeat --role")
        mappings.insert(1, "--role cn=R&D,Europe=readers")  # one group, because R&D cannot be a role
        self.assert_ends(self.add(" ".join(mappings)))
        who = self.bearing(self.provider.token("ann", groups="analysts"))
        with ThreadPoolExecutor() as pool:
            consuming = pool.submit(self.do, f"consume {self.topic} --from start -n 3", who)
            wait_until("it has logged in", lambda: "corp/ann" in self.do("user list"))
            for n in range(3):
                logins = len(self.audited(user="corp/ann", kind="CHANGE"))
                self.assert_ends(self.add(" ".join(mappings[:-1 - n]) + " --replace"), 0, "no longer gives the role")
                wait_until("it has logged in again", lambda: len(self.audited(user="corp/ann", kind="CHANGE")) > logins)
                self.client.write(self.topic, b"%d" % n)
            self.assertEqual(consuming.result().split(), ["0", "1", "2"])

    def test_a_distinguished_name_with_a_comma_is_one_group(self):
        arguments = ["--issuer", self.provider.issuer, "--audience", AUDIENCE, "--role", "cn=Smith, John=readers"]
        said(run_cli("-b", self.cluster.addresses(), "auth", "provider", "add", "corp", *arguments,
                     environment=self.secured.by_certificate("root")))
        self.assertTrue(self.explain(self.provider.token("ann", groups=["cn=Smith, John"]))["detail"].startswith("readers;"))

    # --- Keys

    def test_a_key_set_without_keys_withdraws_the_stored_ones(self):
        self.assert_ends(self.add())
        published, self.provider.published = self.provider.published, []
        self.assert_ends(self.add("--replace"), 0, "nobody can log in")
        self.assertEqual(outcome_of(lambda: self.login(self.provider.token("ann"))), "UNAUTHENTICATED")
        wait_until("health warns", lambda: "PROVIDER_WITHOUT_KEYS" in self.attempt("cluster health").stdout)
        self.provider.published = published
        self.assertEqual(self.whoami(self.provider.token("ann")), "corp/ann")

    def test_a_new_key_with_an_old_id_is_fetched(self):
        self.assert_ends(self.add())
        self.whoami(self.provider.token("ann", header={"kid": (old_id := self.provider.key.id)}))
        self.provider.key = Key()
        self.provider.published = [self.provider.key.jwk(kid=old_id)]
        self.assertEqual(self.whoami(self.provider.token("ann", header={"kid": old_id})), "corp/ann")

    def test_providers_with_one_issuer_must_differ_in_their_keys(self):
        other = self.enterContext(MockProvider())
        self.assert_ends(self.add())
        self.assert_ends(self.add(f"--keys-url {self.provider.issuer}/keys", "copy"), EXIT_USAGE, "the same keys")
        self.assert_ends(self.add(f"--keys-url {other.issuer}/keys", "other"))
        self.addCleanup(self.do, "auth provider remove other --yes")
        other.rotate()
        self.assertEqual([self.whoami(self.provider.token("ann", one.key)) for one in (other, self.provider)], ["other/ann", "corp/ann"])

    def test_a_provider_that_cannot_work_is_not_added(self):
        self.assert_ends(self.attempt(f"auth provider add corp --issuer {self.provider.issuer}/ --audience a"), EXIT_USAGE, "exactly")
        self.assert_ends(self.attempt("auth provider add corp --issuer ftp://127.0.0.1 --audience a"), EXIT_USAGE, "https://")
        self.provider.published = []
        self.assert_ends(self.add(), EXIT_USAGE, "no key for signatures")
        self.provider.down = True
        self.assert_ends(self.add(), EXIT_USAGE, "503")
        self.assertEqual(json.loads(self.do("auth provider list -o json"))["providers"], [])

    def test_a_provider_with_tls_needs_its_ca(self):
        files = self.secured.settings
        provider = self.enterContext(MockProvider(tls=(files["cert"], files["key"])))
        self.assert_ends(self.add(provider=provider), EXIT_USAGE, "certificate")
        self.assert_ends(self.add(f"--provider-ca {files['key']}", provider=provider), EXIT_USAGE, "private key")
        self.assert_ends(self.add(f"--provider-ca {files['ca']}", provider=provider))
        self.assertEqual(self.whoami(provider.token("ann")), "corp/ann")

    def test_static_keys_need_no_provider(self):
        path = self.folder / "keys.json"
        path.write_text(json.dumps({"keys": self.provider.published}, indent=2), encoding="utf-16")
        for _ in range(2):
            self.assert_ends(self.add(f"--keys-file {path}"))
        self.assertEqual(self.whoami(self.provider.token("ann")), "corp/ann")
        self.assertEqual(self.explain(self.provider.token("ann", Key()))["name"], "key")
        self.assertEqual(self.provider.requests, [])

    def test_a_rotated_key_is_fetched_and_a_thousand_unknown_keys_cause_few_fetches(self):
        self.assert_ends(self.add())
        old, stranger = self.provider.token("ann"), Key("ES256")
        self.provider.rotate()
        self.login(self.provider.token("ann"), self.nodes[2])
        stubs = [security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous, node).channel) for node in self.nodes]
        self.assertEqual(outcome_of(lambda: self.login(old, self.nodes[2])), "UNAUTHENTICATED")
        tokens = [self.provider.token("ann", stranger, {"kid": str(n)}) for n in range(1000)]
        self.provider.requests.clear()
        began = time.monotonic()
        calls = [stubs[n % 3].Login.future(security_pb2.LoginRequest(provider_token=token), timeout=PATIENCE_S)
                 for n, token in enumerate(tokens)]
        self.assertNotIn(grpc.StatusCode.OK, [call.code() for call in calls])
        self.assertLessEqual(self.provider.requests.count("/keys"), 2 + (time.monotonic() - began) / 3)
        wait_until("the failures no longer count", lambda: outcome_of(lambda: self.login(self.provider.token("ann"))) == "OK")

    def test_tokens_work_while_the_provider_is_down_and_all_nodes_restart(self):
        self.assert_ends(self.add())
        self.provider.down = True
        for node in self.nodes:
            node.kill()
        self.cluster.heal()
        with ThreadPoolExecutor() as pool:
            self.assertTrue(all(pool.map(lambda node: self.login(self.provider.token("ann"), node).token, self.nodes)))
        wait_until("health warns", lambda: "PROVIDER_UNREACHABLE" in self.attempt("cluster health").stdout)
        self.provider.rotate()
        self.assertEqual(outcome_of(lambda: self.login(self.provider.token("ann"))), "OVERLOADED")
        self.provider.down = False
        self.assertEqual(self.whoami(self.provider.token("ann")), "corp/ann")
        wait_until("the warning ends", lambda: "PROVIDER_UNREACHABLE" not in self.attempt("cluster health").stdout)


if __name__ == "__main__":
    main()
