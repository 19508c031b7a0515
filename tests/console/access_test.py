"""Logins, and what users with few or no grants see."""
import re

from console_scene import SecuredConsoleScene
from nodes import wait_until
from queue_scene import REJECT, Queue
from scene import main
from selenium.webdriver.common.keys import Keys

PASSWORD = "correct horse"
LOADED_PAGE = "return !document.querySelector('.skeleton') && document.querySelector('h1').innerText"


class AccessTest(SecuredConsoleScene):
    def open(self, route=""):
        """Logged out."""
        super().open().run("sessionStorage.clear()")
        return super().open(route)

    def add_user(self, name, *grants):
        self.do(f"user create {name} --new-password-file -", typed=PASSWORD)
        for grant in grants:
            self.do(f"acl grant {name} {grant}")

    def log_in(self, user, password=PASSWORD):
        self.browser.fill("User", user)
        self.browser.fill("Password", password)
        self.browser.click("Log in")

    def test_a_user_without_grants_sees_nothing(self):
        self.do("topic create secret")
        self.add_user("nobody")
        browser = self.open()
        self.log_in("nobody", "a wrong password")
        browser.see("No user has this name and this password")
        self.log_in("nobody")
        browser.see("Health and nodes need describe", "No groups yet")
        browser.click("Topics")
        browser.see("No topics yet")
        self.assertEqual([name for name in ("Create topic", "Audit log", "Locks", "Groups") if browser.has(name)], ["Groups"])
        browser.run("location.hash = '#/topics/secret'")
        browser.see("Permission denied")
        self.assertFalse(browser.has("Write record"))
        browser.run("location.hash = '#/schemas/secret-value'")
        browser.see("Schemas\nsecret-value", "Permission denied")

    def test_a_reader_reads_only_its_topics_until_it_is_deleted(self):
        for topic in ("shop.orders", "shop.cards", "payroll"):
            self.do(f"topic create {topic}")
        self.do("produce shop.orders", typed="first order\n")
        self.add_user("reader", "read topic:shop.*", "read topic:shop.cards --deny")
        browser = self.open("topics/shop.orders")
        self.log_in("reader")
        browser.see("first order")
        self.assertEqual([name for name in ("Write record", "Delete", "Records") if browser.has(name)], ["Records"])
        browser.click("Topics")
        browser.see_column(0, ["shop.cards", "shop.orders"])
        browser.click("shop.cards")
        browser.see("High watermark")
        self.assertFalse(browser.has("Live tail"))
        self.do("user delete reader --yes")
        browser.see("Log in to Flotilla")

    def test_a_user_with_few_grants_meets_no_errors(self):
        self.do("kv put /app/eu/mode fast")
        self.add_user("modest", "describe cluster", "read topic:*", "describe topic:payroll --deny", "read path:/app/eu/*")
        browser = self.open()
        self.log_in("modest")
        for page in ("Overview", "Topics", "Groups", "Queues", "Transactions", "Users", "Locks", "Keys"):
            browser.click(page)
            wait_until(f"{page} is loaded", lambda: browser.run(LOADED_PAGE) == page)
            self.assertNotRegex(browser.text(), "Permission denied|The request failed")
        browser.click("/app/eu/")
        browser.see("fast")
        browser.click("Locks")
        browser.click("/app/eu/")
        browser.see("No lock is held")

    def test_a_user_who_may_describe_everything_sees_the_health(self):
        self.add_user("watcher", "describe cluster", "describe topic:*", "read path:*")
        browser = self.open()
        self.log_in("watcher")
        browser.see("The cluster is healthy", "Node 1")
        browser.click("Locks")
        browser.see("No lock is held")

    def expire_login(self, user):
        """A new password ends the user's tokens."""
        self.do(f"user alter {user} --new-password-file -", typed=PASSWORD)
        self.browser.see("Your login has expired")

    def test_an_expired_login_keeps_the_open_form_for_its_user_only(self):
        self.do("topic create drafts")
        for user in ("writer", "colleague"):
            self.add_user(user, "read,write topic:drafts")
        browser = self.open("topics/drafts?live=1")
        self.log_in("writer")
        browser.click("Write record")
        browser.fill("Value", "a long draft")
        self.expire_login("writer")
        browser.press(Keys.ESCAPE)
        browser.press(Keys.ESCAPE)
        browser.see_no("drafts")
        self.log_in("writer")
        browser.click("Write")
        browser.see_column(4, ["a long draft"])

        browser.click("Write record")
        browser.fill("Value", "private")
        self.expire_login("writer")
        self.log_in("colleague")
        browser.see("colleague", "a long draft")
        self.assertNotIn("private", browser.text())

    def test_a_key_that_changed_during_a_login_is_not_overwritten(self):
        self.do("kv put /shared/mode old")
        self.add_user("editor", "read,write path:/shared/*")
        browser = self.open("keys?prefix=/shared/")
        self.log_in("editor")
        browser.click("Edit /shared/mode")
        browser.fill("Value", "mine")
        self.do("kv put /shared/mode theirs")
        self.do("user alter editor --new-password-file -", typed=PASSWORD)
        browser.confirm("/shared/mode", "Save")
        self.log_in("editor")
        browser.see("theirs")
        self.assertEqual(browser.value("Value"), "mine")
        self.assertEqual(browser.run("return document.querySelectorAll('dialog [role=alert]').length"), 0)
        browser.click("Save")
        browser.see("was expected at revision")
        self.assertEqual(self.do("kv get /shared/mode").strip(), "theirs")

    def test_a_worker_sees_its_queue_and_its_dead_letters(self):
        self.do("topic create mails")
        self.do("produce mails", typed="to nobody\n")
        queue = Queue(self.client, "mailer", "mails")
        queue.settle(REJECT, queue.take_exactly(1))
        self.add_user("worker", "read queue:mailer", "read topic:mails")
        browser = self.open("queues/mailer")
        self.log_in("worker")
        browser.see("Show dead letters")
        self.assertEqual([name for name in ("Redrive", "Delete", "Edit order", "Remove mails") if browser.has(name)], [])
        browser.click("Show dead letters")
        browser.see("to nobody")

    def test_tabs_share_login_and_logout(self):
        key = self.make_user("keyholder")["FLOTILLA_API_KEY"]
        browser = self.open()
        browser.click("API key")
        browser.fill("API key", key)
        browser.click("Log in")
        browser.see("keyholder")
        first = browser.driver.current_window_handle
        browser.driver.switch_to.new_window("tab")
        browser.open(self.address())
        browser.click("Log out")
        browser.see("Log in to Flotilla")
        browser.driver.close()
        browser.driver.switch_to.window(first)
        browser.see("Log in to Flotilla")

    def test_an_administrator_manages_users_and_finds_it_in_the_audit_log(self):
        self.add_user("admin", "admin cluster")
        browser = self.open("users")
        self.log_in("admin")
        browser.click("Create user")
        browser.fill("Name", "carol")
        browser.click("Create user")
        browser.click("API keys of carol")
        browser.click("Create API key")
        browser.click("Create API key")
        browser.see("It is shown only once")
        carol = self.secured.by_key(re.search(r"flk_\S+", browser.text())[0])
        browser.click("Close")

        browser.click("Grants")
        browser.click("Add grant")
        browser.fill("Subject", "carol")
        browser.choose("Action", "Create")
        browser.fill("Resource name", "carol.*")
        browser.see("flotilla acl grant carol create 'topic:carol.*'")
        browser.click("Add grant")
        browser.see("Added the grant")
        self.do("topic create carol.one", carol)
        browser.click("Revoke carol create topic:carol.*")
        browser.click("Revoke grant")
        browser.see("Revoked the grant")
        self.assertNotEqual(self.attempt("topic create carol.two", carol).returncode, 0)

        browser.click("Audit log")
        browser.see("AddGrants")
        self.assertRegex(browser.rows()[0][0], r":\d\d UTC")
        self.assertEqual([row[3] for row in browser.rows() if row[1] == "admin"][-2:], ["CreateApiKey", "CreateUser"])


if __name__ == "__main__":
    main()
