"""A secured cluster and a mock provider, which a test adds as `corp`."""
import json

from access_scene import AccessScene
from calls import TIMEOUT_S
from flotilla.v1 import security_pb2, security_pb2_grpc
from mock_provider import AUDIENCE, MockProvider

EXIT_USAGE, EXIT_DENIED = 2, 6


class ProviderScene(AccessScene):
    def setUp(self):
        super().setUp()
        self.provider = self.enterContext(MockProvider())
        self.addCleanup(self.attempt, "auth provider remove corp --yes")

    def add(self, options="", name="corp", provider=None):
        return self.attempt(f"auth provider add {name} --issuer {(provider or self.provider).issuer} --audience {AUDIENCE} {options}")

    def assert_ends(self, done, code=0, text=""):
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertIn(text, done.stdout + done.stderr)

    def login(self, token, node=None, **fields):
        stub = security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous, node).channel)
        return stub.Login(security_pb2.LoginRequest(provider_token=token, **fields), timeout=TIMEOUT_S)

    def bearing(self, token):
        path = self.folder / "token"
        path.write_text(token)
        return {**self.secured.anonymous, "FLOTILLA_TOKEN_FILE": str(path)}

    def whoami(self, token):
        return self.do("auth whoami", self.bearing(token)).strip()

    def explain(self, token):
        """The last check."""
        done = self.attempt("auth explain-token -o json", self.secured.anonymous, typed=token)
        explained = json.loads(done.stdout)
        self.assertEqual(done.returncode, 0 if explained["accepted"] else EXIT_DENIED)
        return explained["checks"][-1]
