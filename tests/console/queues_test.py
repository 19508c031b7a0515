"""The list of queues and a queue's page. The shown commands are run too."""
from console_scene import ConsoleScene
from nodes import wait_until
from queue_scene import DONE, REJECT, RETRY, Queue
from scene import main

HOUR_MS = 3_600_000
STATS = "return [...document.querySelectorAll('.stat-value')].map((value) => value.innerText)"


class QueuesTest(ConsoleScene):
    def setUp(self):
        super().setUp()
        self.create_topic()
        self.queue = Queue(self.client, "mailer", self.topic)
        self.addCleanup(self.call, "QueueService/DeleteQueue", {"queue": "mailer", "force": True})

    def fill_every_state(self):
        """4 jobs are ready, 3 are in flight, 2 are waiting, and 1 is dead."""
        self.produce(*(f"mail {number}" for number in range(11)))
        done, dead, *others = self.queue.take_exactly(7, lease_ms=HOUR_MS)
        self.queue.settle(DONE, [done])
        self.queue.settle(REJECT, [dead], error="no such address")
        self.queue.settle(RETRY, others[:2], delay_ms=HOUR_MS)
        self.queue.await_counts(dead_total=1)

    def see_stats(self, *values):
        wait_until(f"the counts are {values}", lambda: self.browser.run(STATS) == list(map(str, values)))

    def test_counts_dead_letters_redrive_and_delete(self):
        browser = self.open("queues")
        browser.see("No queues yet")
        self.fill_every_state()
        wait_until("the list has the counts", lambda: [row[:6] for row in browser.rows()] == [["mailer", self.topic, "4", "3", "2", "1"]])
        browser.click("mailer")
        self.see_stats(4, 3, 2, 1)
        browser.see("1 done", "2 delayed")
        browser.click("Show dead letters")
        browser.see("mailer.dead", "mail 1")

        self.open("queues/mailer")
        browser.click("Redrive")
        browser.see("Delivers 1 dead letter again", "flotilla queue redrive mailer")
        self.assertEqual(self.queue.describe().counts.dead, 1, "the preview changes nothing")
        browser.confirm("mailer", "Redrive dead letters")
        browser.see("Redrove 1 dead letter")
        self.see_stats(5, 3, 2, 0)

        browser.click("Delete")
        browser.fill("Type mailer to confirm", "mailer")
        self.assertFalse(browser.has("Delete queue"), "jobs are in flight")
        browser.click("Delete although the queue has active workers")
        browser.see("flotilla queue delete mailer --force")
        browser.click("Delete queue")
        browser.see("Deleted queue mailer", "No queues yet")

    def test_settings_change_by_dialog_and_by_the_shown_command(self):
        self.queue.take(max_wait_ms=0)
        browser = self.open("queues/mailer")
        browser.click("Edit deliveries_max")
        browser.fill("Value", "0")
        browser.see("Enter a whole number from 1.")
        browser.fill("Value", "10001")
        browser.click("Apply")
        browser.see("10001;")
        browser.fill("Value", "7")
        browser.click("Apply")
        browser.see("Changed deliveries_max")
        self.assertEqual(self.queue.describe().settings.deliveries_max, 7)

        values = {"deliveries_max": 9, "retry_delay_ms": 2500, "retry_delay_ms_max": 60_000, "in_flight_max": 50, "dead_letter_topic": "d"}
        for name, value in values.items():
            browser.click(f"Edit {name}")
            browser.fill("Value", str(value))
            self.run_shown_command(f" {value}")
            browser.click("Cancel")
            self.assertEqual(getattr(self.queue.describe().settings, name), value)
        browser.click("Edit order")
        browser.choose("Value", "key")
        browser.click("Apply")
        browser.see("Ordered by key")

        browser.click(f"Remove {self.topic}")
        browser.confirm("mailer", "Remove topic")
        browser.see("No topics")

    def test_a_notice_is_shown_and_the_pages_fit_400_pixels(self):
        self.client.create_topic("compacted", 1, 1, config={"cleanup": "compact"})
        self.produce("mail")
        self.queue.settle(REJECT, self.queue.take_exactly(1, settings={"dead_letter_topic": "compacted"}))
        self.browser.resize(400, 800)
        self.addCleanup(self.browser.resize, 1280, 900)
        for route, text in (("queues", "mailer"), ("queues/mailer", "Dead letters blocked")):
            self.open(route).see(text)
            self.assertLessEqual(self.browser.run("return document.documentElement.scrollWidth"), 400)


if __name__ == "__main__":
    main()
