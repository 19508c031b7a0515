"""Changes of topics, groups, transactions, locks and keys, and the layout of every page."""
import base64
import subprocess
import time
import urllib.parse

from console_scene import ConsoleScene
from nodes import cli, spawn, wait_until
from scene import main

IS_LOADED = "return document.querySelector('h1') && !document.querySelector('.skeleton')"


class ActionsTest(ConsoleScene):
    def test_a_shorter_retention_shows_what_it_deletes(self):
        self.create_topic(2)
        for partition in (0, 1, 0):
            self.produce(*[{"value": "old", "partition": partition}] * 10)
        old_written = time.monotonic()
        browser = self.open(f"topics/{self.topic}?tab=settings")
        browser.click("Edit retention_ms")
        browser.see("Allowed: -1 or at least 1000")
        browser.fill("Value", "soon")
        browser.see('"soon"')
        browser.fill("Value", "3600000")
        browser.see("This change deletes no records now.")

        wait_until("the first records are older than the retention", lambda: time.monotonic() > old_written + 20, timeout_s=30)
        self.produce(*({"value": "new", "partition": number % 2} for number in range(8)))
        browser.fill("Value", "20000")
        browser.see("The new retention deletes about 30 of 38 records", f"flotilla topic alter {self.topic} --set retention_ms=20000")
        self.assertFalse(browser.has("Apply"), "the name was not typed yet")
        browser.confirm(self.topic, "Apply")
        browser.see("Changed retention_ms")
        topic = self.ok(self.call("AdminService/GetTopic", {"topic": {"name": self.topic}}))["topic"]
        self.assertEqual(topic["config"], {"retention_ms": "20000"})

    def test_careless_input_is_corrected_or_explained(self):
        browser = self.open("topics")
        browser.click("Create topic")
        browser.fill("Name", "two words")
        browser.click("Create topic")
        browser.see("has a space")
        self.assertNotIn("openapi", browser.text())
        browser.fill("Name", f"{self.topic} ")
        browser.choose("Cleanup", "Delete old records")  # the cluster's default may be compaction
        browser.see(f"flotilla topic create {self.topic} --set cleanup=delete")
        browser.choose("Cleanup", "Compact by key")
        browser.click("Create topic")
        browser.see("This topic has no records")
        self.run_shown_command("flotilla produce")
        self.assertEqual([record["key"] for record in self.stored()], ["key"])
        browser.click("Write record")
        browser.see("a record needs a key")
        self.assertFalse(browser.has("Write"))

    def test_a_topic_grows_is_deleted_and_is_restored(self):
        self.create_topic()
        browser = self.open(f"topics/{self.topic}?tab=partitions")
        browser.click("Add partitions")
        browser.confirm(self.topic, "Add partitions")
        browser.see_column(0, ["0", "1"])
        browser.click("Delete")
        browser.confirm(self.topic, "Delete topic")
        browser.click("Recently deleted")
        self.assertNotIn(self.topic, self.flotilla("topic", "list"))
        browser.click("Restore")
        browser.click("Restore topic")
        browser.see("No deleted topics")
        self.assertIn(self.topic, self.flotilla("topic", "list"))

    def test_a_stuck_group_shows_its_record_and_skips_it(self):
        group = "billing.eu"
        self.create_topic()
        self.produce("fine", "poison" * 30_000, "next")
        self.commit(group, 1)
        member = {"group": group, "topics": [self.topic], "member": "m", "sessionMs": 60_000}
        self.call("GroupService/Poll", {**member, "receiveBytesMax": 65536})
        browser = self.open(f"groups/{urllib.parse.quote(group, safe='')}")
        browser.see(f"{self.topic}/0 is stuck", "Offset 1", "poisonpoison")
        browser.click("Skip record")
        browser.confirm(group, "Skip record")
        browser.see("Skipped offset 1")
        self.assertEqual(self.committed(group), [2])

        browser.click("Delete")
        browser.click("Delete although the group has 1 active member")
        browser.confirm(group, "Delete group")
        browser.see(f"Deleted group {group}")
        self.assertNotIn(group, self.flotilla("group", "list"))

    def test_an_open_dialog_notices_changes_of_its_group(self):
        self.create_topic()
        self.produce("a", "b", "c")
        self.commit(self.topic, 2)
        browser = self.open(f"groups/{self.topic}")
        browser.click("Skip record")
        browser.see("Offset 2")
        self.flotilla("group", "reset", self.topic, "--to", "earliest")
        browser.confirm(self.topic, "Skip record")
        browser.see("The committed offset was reset meanwhile")
        self.assertEqual(self.committed(self.topic), [0])

        browser.click("Cancel")
        browser.click("Reset offsets")
        browser.choose("Reset to", "Latest offset")
        browser.see("Skips 3")
        self.produce("d")
        browser.see("Skips 4")

    def test_shown_commands_survive_hyphens_and_control_characters(self):
        self.create_topic()
        self.produce("a")
        for group in ("--force", "it's\t\x03\\"):
            self.commit(group, 1)
            self.open(f"groups/{urllib.parse.quote(group, safe='')}").click("Reset offsets")
            self.run_shown_command("--force" if group == "--force" else r"$'it\'s\x09\x03\\'", shell="bash")
            self.assertEqual(self.committed(group), [0])

        key = {"key": "/bytes/zero"}
        value = base64.b64encode(b"a\0b\r\n").decode()
        self.ok(self.call("CoordinationService/Put", {**key, "value": value}))
        self.open("keys?prefix=/bytes").click("Edit /bytes/zero")
        self.run_shown_command("flotilla kv put")
        self.assertEqual(self.ok(self.call("CoordinationService/Range", {"prefix": "/bytes"}))["entries"][0]["value"], value)

    def test_a_kafka_group_shows_its_members_and_lag(self):
        self.create_topic()
        self.produce("a", "b")
        self.commit(self.topic, 0)
        consumer = self.consumer({"client.id": "kafka-worker"})
        consumer.subscribe([self.topic])
        wait_until("the consumer has a record", lambda: consumer.poll(0.1))
        browser = self.open(f"groups/{self.topic}")
        browser.see("Classic group", "kafka-worker", "Stable", "Lag\n2\n")

    def test_an_open_transaction_is_aborted(self):
        request = {"transactionalId": "payments-1", "timeoutMs": 120_000}
        producer = self.ok(self.call("TransactionService/InitTransactions", request))["producer"]
        identity = {name: producer[name] for name in ("producerId", "producerEpoch")}
        self.ok(self.call("TransactionService/Begin", {"transactionalId": "payments-1", **identity}))
        browser = self.open("transactions")
        browser.click("Abort")
        browser.confirm("payments-1", "Abort transaction")
        browser.see("No open transactions")

    def test_a_lock_is_released(self):
        session = self.ok(self.call("CoordinationService/OpenSession", {"path": "/jobs", "owner": "host-7", "ttlMs": 60_000}))["session"]
        self.ok(self.call("CoordinationService/Lock", {"name": "/jobs/nightly", "session": session}))
        browser = self.open("locks?prefix=/jobs")
        browser.see("host-7")
        browser.click("Release")
        browser.click("Do not wait: the holders are known to be dead")
        browser.confirm("/jobs/nightly", "Release lock")
        browser.see("No lock is held")

    def test_a_key_is_created_and_deleted(self):
        browser = self.open("keys")
        browser.click("Create key")
        browser.fill("Key", "/app/mode")
        browser.fill("Value", "größer")
        browser.click("Save")
        browser.click("/app")
        browser.see_column(1, ["größer"])
        self.assertEqual(self.flotilla("kv", "get", "/app/mode").strip(), "größer")
        browser.click("Delete /app/mode")
        browser.confirm("/app/mode", "Delete key")
        browser.see("No key has this prefix")

    def test_a_copy_and_a_read_only_topic_offer_no_writing(self):
        def set_mode(mode, version, **fields):
            request = {"topic": {"name": self.topic}, "mode": f"TOPIC_MODE_{mode}", "expectedVersion": version, **fields}
            self.ok(self.call("AdminService/SetTopicMode", request))

        self.create_topic()
        self.produce("visible")
        set_mode("READ_ONLY", 0)
        browser = self.open(f"topics?q={self.topic}")
        browser.see_column(0, [f"{self.topic}Read-only"])
        browser.click(self.topic)
        browser.see("This topic is read-only", "visible")
        self.assertFalse(browser.has("Write record"))

        set_mode("COPY", 1, copy={"origin": {"kind": "COPY_ORIGIN_KIND_KAFKA", "clusterId": "east", "topicName": "orders"}})
        browser.see("This topic is a copy of orders in Kafka cluster east")
        self.assertFalse(browser.has("Write record"))
        browser.click("0")
        browser.see("flotilla consume")
        self.assertFalse(browser.has("Write again"))
        browser = self.open(f"topics?q={self.topic}")
        browser.see_column(0, [f"{self.topic}Copy"])

        set_mode("WRITABLE", 2)
        browser.click(self.topic)
        browser.see("was a copy of orders")
        self.assertTrue(browser.has("Write record"))

    def test_a_read_only_gateway_offers_no_changes(self):
        self.create_topic()
        self.produce("visible")
        browser = self.open(f"topics/{self.topic}", self.extra_gateway({"http": {"read_only": True}}))
        browser.see("Read-only", "visible")
        self.assertEqual([name for name in ("Write record", "Delete", "Live tail") if browser.has(name)], ["Live tail"])

    def test_the_link_of_the_console_command_works_once(self):
        console = spawn([cli(), "--profile", "none", "-b", self.cluster.addresses(), "--quiet", "console"], stdin=subprocess.DEVNULL,
                        stdout=subprocess.PIPE, text=True)
        self.addCleanup(console.communicate)
        self.addCleanup(console.kill)
        link = console.stdout.readline().strip()
        self.browser.open(link)
        self.browser.see("The cluster is healthy")
        self.assertNotIn("link=", self.browser.driver.current_url)
        self.browser.click("Users")
        self.browser.click("Create user")
        self.browser.fill("Name", "alice")
        self.browser.fill("Password", "needs TLS")
        self.browser.click("Create user")
        self.browser.see("TLS")  # a 401 that must not end the session
        self.browser.click("Cancel")
        self.browser.click("Log out")
        self.browser.open(link)
        self.browser.see("A link works once")

    def test_every_page_fits_400_pixels(self):
        self.topic = "long" * 30
        self.create_topic()
        self.produce({"key": "k" * 300, "value": "v" * 300})
        self.commit(self.topic, 0)
        self.browser.resize(400, 800)
        self.addCleanup(self.browser.resize, 1280, 900)
        tabs = [f"topics/{self.topic}?tab={tab}" for tab in ("records", "partitions", "groups", "settings")]
        self.ok(self.request("POST", f"/subjects/{self.topic}/versions", '{"schema": "\\"int\\""}', {"Content-Type": "application/json"}))
        items = [f"groups/{self.topic}", f"schemas/{self.topic}"]
        for route in ["", "topics", *tabs, "groups", "schemas", *items, "transactions", "locks", "keys", "users", "audit"]:
            with self.subTest(route):
                browser = self.open(route)
                wait_until("the page is loaded", lambda: browser.run(IS_LOADED))
                self.assertNotIn("The request failed", browser.text())
                self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), 400)


if __name__ == "__main__":
    main()
