"""The console's main path, from an empty cluster to a reset group."""
from console_scene import ConsoleScene
from scene import main
from selenium.webdriver.common.keys import Keys

VALUE = 4  # column


class TourTest(ConsoleScene):
    def test_create_write_find_tail_and_reset(self):
        self.topic = "orders.json"
        browser = self.open()
        browser.see("The cluster is healthy", "1 of 1")

        browser.click("Topics")
        browser.see("No topics yet")
        browser.click("Create topic")
        browser.fill("Name", "orders.json")
        browser.fill("Partitions", "1")
        browser.see("flotilla topic create orders.json --partitions 1")
        browser.click("Create topic")
        browser.see("This topic has no records")

        browser.click("Write record")
        browser.fill("Key", "a/b %20")
        browser.fill("Value", '{"id":12345678901234567891}')
        browser.click("Write")
        browser.see_column(VALUE, ['{"id":12345678901234567891}'])
        self.assertEqual([record["key"] for record in self.stored()], ["a/b %20"])

        browser.click("Live tail")
        browser.see("Waiting for new records")
        self.produce("hay", "a <b>needle</b>")
        browser.see_column(VALUE, ["a <b>needle</b>", "hay", '{"id":12345678901234567891}'])

        browser.press("/")
        browser.press("NEEDLE", Keys.ENTER)
        browser.see("Search complete", "1 found · 3 of 3 records scanned")
        browser.see_column(VALUE, ["a <b>needle</b>"])

        self.commit("billing", 3)
        browser.press(Keys.CONTROL, "k")
        browser.press("bill")
        browser.see("billing")
        browser.press(Keys.ENTER)
        browser.click("Reset offsets")
        browser.see("Replays 3", "flotilla group reset billing --to earliest")
        self.assertFalse(browser.has("Reset offsets"), "the name was not typed yet")
        browser.confirm("billing", "Reset offsets")
        browser.see("Reset the offsets of billing")
        self.assertEqual(self.committed("billing"), [0])


class RacksTest(ConsoleScene):
    def test_the_overview_shows_the_traffic_by_user_and_rack(self):
        node = self.cluster.nodes[0]
        node.stop()
        node.configure({"node": {"rack": "a"}})
        self.cluster.heal()
        self.client.create_topic(self.topic, 1, 1)
        self.client.write(self.topic, bytes(50_000))
        self.client.fetch(self.topic, metadata=(("flotilla-rack", "<b>typo</b>"),))
        self.open().see("Traffic between racks", "(nobody)", "Not set", "<b>typo</b>")


if __name__ == "__main__":
    main()
