"""The recipe for Keycloak in deploy/docs/provider-recipes.md, step by step. Only the addresses and the token lifetime differ."""
import json
import os
import subprocess
import time
import urllib.parse
import urllib.request

from sign_in_scene import DENIED, SignInScene

from engine_scene import ENGINE_TIMEOUT_S, EngineProcess, download_jars, main
from ports import free_ports
from provider import manual_block

LIFETIME_S = 10
SECRET = "secret"
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Keycloak:
    """In development mode, which keeps its database in `folder`."""

    def __init__(self, folder):
        self._folder, self._port = folder, free_ports(1)[0]
        self.address = f"http://127.0.0.1:{self._port}"

    def __enter__(self):
        download_jars("keycloak", self._folder)
        subprocess.run(["tar", "-xf", *self._folder.glob("*.tar.gz"), "--strip-components=1"], cwd=self._folder, check=True)
        environment = {**os.environ, "KC_BOOTSTRAP_ADMIN_USERNAME": "admin", "KC_BOOTSTRAP_ADMIN_PASSWORD": SECRET,
                       "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1"}
        command = ["bin/kc.sh", "start-dev", "--http-host", "127.0.0.1", "--http-port", str(self._port)]
        self.process = EngineProcess(command, self._folder, environment)
        return self

    def __exit__(self, *_):
        self.process.kill()

    def token(self, realm, **form):
        endpoint = f"{self.address}/realms/{realm}/protocol/openid-connect/token"
        with WITHOUT_PROXY.open(endpoint, urllib.parse.urlencode(form).encode(), ENGINE_TIMEOUT_S) as response:
            return json.load(response)["access_token"]

    def admin_token(self):
        return self.token("master", grant_type="password", client_id="admin-cli", username="admin", password=SECRET)

    def admin(self, method, path, body=None):
        """A call of the admin API. Returns the id of what a POST has created, or the response to a GET."""
        headers = {"Authorization": f"Bearer {self.admin_token()}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{self.address}/admin/realms{path}", body and json.dumps(body).encode(), headers, method=method)
        with WITHOUT_PROXY.open(request, timeout=ENGINE_TIMEOUT_S) as response:
            return json.load(response) if method == "GET" else response.headers.get("Location", "").rpartition("/")[2]


def mapper(kind, config):
    return {"name": kind, "protocol": "openid-connect", "protocolMapper": f"oidc-{kind}-mapper", "config": config}


def create_realm(admin, redirect_uri):
    admin("POST", "", {"realm": "corp", "enabled": True, "accessTokenLifespan": LIFETIME_S})
    scope = admin("POST", "/corp/client-scopes", {"name": "flotilla", "protocol": "openid-connect", "protocolMappers": [
        mapper("audience", {"included.custom.audience": "flotilla", "access.token.claim": "true"}),
        mapper("group-membership", {"claim.name": "groups", "full.path": "false", "id.token.claim": "true", "access.token.claim": "true"}),
    ]})
    admin("PUT", f"/corp/default-default-client-scopes/{scope}")
    admin("POST", "/corp/clients", {"clientId": "flotilla-ui", "publicClient": True, "standardFlowEnabled": True,
                                    "attributes": {"oauth2.device.authorization.grant.enabled": "true"}, "redirectUris": [redirect_uri]})
    billing = admin("POST", "/corp/clients", {"clientId": "billing", "secret": SECRET, "serviceAccountsEnabled": True})
    analysts = admin("POST", "/corp/groups", {"name": "analysts"})
    admin("POST", "/corp/users", {"username": "ann", "enabled": True, "email": "ann@example.org", "firstName": "Ann", "lastName": "Lee",
                                  "groups": ["analysts"], "credentials": [{"type": "password", "value": SECRET}]})
    account = admin("GET", f"/corp/clients/{billing}/service-account-user")["id"]
    admin("PUT", f"/corp/users/{account}/groups/{analysts}")


class KeycloakTest(SignInScene):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.keycloak = cls.enterClassContext(Keycloak(cls.folder / "keycloak"))
        cls.keycloak.process.wait_until("Keycloak issues tokens", cls.keycloak.admin_token)
        create_realm(cls.keycloak.admin, cls.redirect_uri)
        command = manual_block("flotilla auth provider add corp")
        cls.as_root(*(word.replace("https://sso.example.org", cls.keycloak.address) for word in command[1:]))

    def enter_password(self):
        self.browser.fill("Username or email", "ann")
        self.browser.fill("Password", SECRET)
        self.browser.click("Sign In")

    def log_in(self):
        login, _ = self.start_login(self.connection)
        self.enter_password()
        self.browser.click("Yes")
        self.assertIn("logged in as corp/ann", self.finish(login))

    def assert_only_reads(self, options, user):
        self.assertIn("first", self.use_cli(f"{options} consume {self.topic} --until-end"))
        self.assertIn(user, self.use_cli(f"{options} topic create forbidden", DENIED))

    def test_a_service_account_has_the_roles_of_its_groups(self):
        file = self.home / "token.jwt"
        file.write_text(self.keycloak.token("corp", grant_type="client_credentials", client_id="billing", client_secret=SECRET))
        self.assert_only_reads(f"{self.connection} --token-file {file}", "corp/service-account-billing")

    def test_the_cli_logs_in_by_the_device_flow_and_refreshes(self):
        self.log_in()
        self.wait_for_expiry("default")
        self.assert_only_reads("", "corp/ann")

    def test_the_cli_logs_in_when_the_client_requires_pkce(self):
        """Keycloak applies that setting to the device flow too."""
        client = f"/corp/clients/{self.keycloak.admin('GET', '/corp/clients?clientId=flotilla-ui')[0]['id']}"
        settings = self.keycloak.admin("GET", client)

        def require(method):
            settings["attributes"]["pkce.code.challenge.method"] = method
            self.keycloak.admin("PUT", client, settings)

        require("S256")
        self.addCleanup(require, "")
        self.log_in()

    def test_the_console_signs_in_and_stays_logged_in(self):
        self.open(f"topics/{self.topic}?live=1").click("Sign in with corp")
        self.enter_password()
        self.browser.see("corp/ann")
        self.assertFalse(self.browser.has("Write record"))
        second_expiry = time.monotonic() + 2 * LIFETIME_S
        self.tail_until("two tokens have expired", lambda: time.monotonic() > second_expiry)


if __name__ == "__main__":
    main()
