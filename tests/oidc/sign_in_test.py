"""`flotilla login` and the console's sign-in, against oidc-provider with short ID tokens and rotating refresh tokens."""
import signal
import time

from sign_in_scene import DENIED, PARTIAL, SignInScene

from nodes import wait_until
from provider import Provider, installed
from scene import main
from selenium.webdriver.common.by import By

LIFETIME_S = 4


class SignInTest(SignInScene):
    @classmethod
    def setUpClass(cls):
        package = cls.enterClassContext(installed())
        super().setUpClass()
        cls.provider = cls.enterClassContext(Provider(package, LIFETIME_S, cls.redirect_uri))
        cls.as_root("auth", "provider", "add", "corp", "--issuer", cls.provider.issuer, "--audience", "flotilla",
                    "--client-id", "flotilla-ui", "--scope", "openid profile offline_access", "--prompt", "consent",
                    "--role", "analysts=readers")

    def setUp(self):
        super().setUp()
        self.start = time.time()

    def refreshes(self):
        """The error of each refresh in this test, or None."""
        return [request.get("error") for request in self.provider.token_requests(self.start, grant="refresh_token")]

    def enter_password(self, user="ann"):
        self.browser.see("Sign-in")
        for name, text in (("login", user), ("password", "any")):
            self.browser.driver.find_element(By.NAME, name).send_keys(text)
        self.browser.click("Sign-in")
        self.browser.see("Authorize")

    def log_in(self, options, user="ann"):
        login, code = self.start_login(options)
        self.browser.see(code)
        self.browser.click("Continue")
        self.enter_password(user)
        self.browser.click("Continue")
        return self.finish(login)

    def sign_in(self, route="", consent="Continue"):
        self.open(route).click("Sign in with corp")
        self.enter_password()
        self.browser.click(consent)

    def test_login_creates_a_profile_and_logout_removes_its_tokens(self):
        self.assertIn("logged in as corp/ann; the profile default", self.log_in(self.connection))
        self.assertIn("first", self.use_cli(f"consume {self.topic} --until-end"))
        self.assertIn("corp/ann", self.use_cli("topic create forbidden", DENIED))
        stored = self.profiles()["default"]
        self.use_cli("logout")
        self.use_cli(f"consume {self.topic} --until-end", DENIED)
        for token in ("login_token", "login_refresh_token"):
            self.assertNotIn(stored[token], str(self.profiles()))

    def test_concurrent_commands_refresh_an_expired_login_once(self):
        self.use_cli(f"profile add work {self.connection}")
        self.assertIn("the profile work", self.log_in("--profile work"))
        for count in (1, 2):  # the second refresh needs the rotated refresh token
            self.wait_for_expiry("work")
            for command in [self.start_cli(f"--profile work consume {self.topic} --until-end") for _ in range(4)]:
                self.assertIn("first", self.finish(command))
            self.assertEqual(self.refreshes(), [None] * count)

    def test_running_consumers_outlive_their_tokens(self):
        self.log_in(self.connection)
        consumers = [self.start_cli(f"consume {self.topic}") for _ in range(2)]
        wait_until("three tokens have expired", lambda: self.provider.expiries(since=self.start) >= 3)
        self.do(f"produce {self.topic}", typed="last\n")
        for consumer in consumers:
            self.assertEqual([consumer.stdout.readline() for _ in range(2)], ["first\n", "last\n"])
            consumer.send_signal(signal.SIGINT)
            self.assertEqual(self.finish(consumer, -signal.SIGINT).strip(), "consumed 2 records")
        self.assertEqual(set(self.refreshes()), {None})

    def test_a_running_consumer_does_not_become_another_user(self):
        self.log_in(self.connection)
        consumer = self.start_cli(f"consume {self.topic}")
        self.assertEqual(consumer.stdout.readline(), "first\n")
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.assertIn("logged in as corp/bob", self.log_in(self.connection, "bob"))
        self.assertIn("another user has logged in", self.finish(consumer, PARTIAL))

    def test_a_denied_code_leaves_no_profile(self):
        login, _ = self.start_login(self.connection)
        self.browser.click("[ Abort ]")
        self.assertIn("access_denied", self.finish(login, DENIED))
        self.assertRaises(FileNotFoundError, self.profiles)

    def test_the_console_returns_to_its_page_with_the_permissions_of_the_groups(self):
        self.sign_in(f"topics/{self.topic}")
        self.browser.see("corp/ann", "first")
        self.assertEqual(self.browser.driver.current_url, f"{self.address()}#/topics/{self.topic}")
        self.assertEqual([name for name in ("Write record", "Delete", "Records") if self.browser.has(name)], ["Records"])

    def test_the_console_stays_logged_in_until_the_logout(self):
        self.sign_in(f"topics/{self.topic}?live=1")
        self.browser.see("corp/ann")
        self.tail_until("three tokens have expired", lambda: self.provider.expiries(since=self.start) >= 3)
        self.assertEqual(set(self.refreshes()), {None})

        bearer = {"Authorization": "Bearer " + self.browser.run("return sessionStorage.getItem('flotilla.token:/')")}
        self.browser.click("Log out")
        self.browser.see("Log in to Flotilla")
        wait_until("the last token has expired", lambda: self.call("LoginService/GetIdentity", headers=bearer).status == 401)
        self.browser.see("Sign in with corp")
        self.assertEqual(self.browser.run("return Object.keys(sessionStorage)"), [])
        self.open().see("Sign in with corp")

    def test_the_console_refuses_a_forged_state(self):
        self.open().click("Sign in with corp")
        self.browser.see("Sign-in")
        self.browser.open(f"{self.address()}?code=stolen&state=forged")
        self.browser.see("This sign-in was not started in this tab", "Sign in with corp")
        self.assertEqual(self.provider.token_requests(self.start), [])

    def test_the_console_shows_a_denied_consent(self):
        self.sign_in(consent="[ Cancel ]")
        self.browser.see("The provider refused: End-User aborted interaction", "Sign in with corp")


if __name__ == "__main__":
    main()
