"""An open page shows that a node or the gateway has died."""
import signal

from console_scene import ConsoleScene
from nodes import wait_until
from queue_scene import DONE, Queue
from scene import main
from selenium.webdriver.common.keys import Keys

VALUE = 4  # column


class FailureTest(ConsoleScene):
    NODES = 3

    def test_a_killed_node_is_shown_until_it_is_back(self):
        self.create_topic(3)
        browser = self.open()
        browser.see("The cluster is healthy", "3 of 3")
        self.nodes[0].kill()
        browser.see("The cluster needs attention", "Node dead", "Nodes alive\n2 of 3", "Dead")
        self.assertEqual(browser.run("return document.querySelectorAll('a[href*=coordinators]').length"), 0, "no page shows it")
        browser.click("Topics")
        browser.see("Under-replicated")
        browser.click(self.topic)
        browser.click("Partitions")
        browser.see("unreachable")
        browser.click("Overview")
        self.cluster.heal()
        browser.see("The cluster is healthy")

    def test_a_leaderless_partition_hides_only_its_own_records(self):
        self.create_topic(3, replication_factor=1)
        node = self.cluster.leader_of(self.topic, 1)
        self.assertNotIn(node, [self.cluster.leader_of(self.topic, partition) for partition in (0, 2)])
        self.produce(*({"value": f"in {partition}", "partition": partition, "timestamp_ms": 1_700_000_000_000 + partition}
                       for partition in range(3)))
        self.addCleanup(self.cluster.heal)
        node.kill()
        browser = self.open(f"topics/{self.topic}?live=1")
        browser.see_column(VALUE, ["in 2", "in 0"])
        browser.see("Could not read partition 1", "Waiting for new records")
        self.produce({"value": "live", "partition": 2})
        browser.see_column(VALUE, ["live", "in 2", "in 0"])
        browser.fill("Search records", "in 1" + Keys.ENTER)
        browser.see("Search incomplete", "Nothing found in the other partitions")
        self.cluster.heal()
        browser.see_no("Leader unavailable")
        browser.click("Reload")
        browser.see_column(VALUE, ["in 1"])
        browser.see("Search complete")

    def test_the_tail_follows_the_other_partitions_and_then_catches_up(self):
        self.create_topic(3, replication_factor=1)
        self.produce({"value": "old", "partition": 1})
        browser = self.open(f"topics/{self.topic}?live=1")
        browser.see("Waiting for new records")
        browser.click("Live tail")
        browser.see_no("Waiting for new records")
        self.produce({"value": "missed", "partition": 1})
        self.addCleanup(self.cluster.heal)
        self.cluster.leader_of(self.topic, 1).kill()
        browser.see("Reads and writes of partition 1 wait or fail")
        browser.click("Live tail")
        self.produce({"value": "during", "partition": 0})
        browser.see_column(VALUE, ["during", "old"])
        self.cluster.heal()
        browser.see_column(VALUE, ["missed", "during", "old"])

    def test_unknown_counts_are_not_shown_as_zero(self):
        self.create_topic(1, replication_factor=1)
        self.client.create_topic("replicated", 1, 3)
        self.produce("done")
        queue = Queue(self.client, "mailer", self.topic)
        queue.settle(DONE, queue.take_exactly(1))
        self.commit("billing", 1)
        self.addCleanup(self.cluster.heal)
        self.cluster.leader_of(self.topic).kill()
        browser = self.open("groups")
        wait_until("the lag is unknown", lambda: [row[-2:] for row in browser.rows()] == [["–", "–"]])
        self.open("queues/mailer").see("Some partitions did not respond", "Ready\n–\nOldest job: –")
        self.open()
        wait_until("the dead node's replicas are unknown", lambda: ["Dead", "–"] in [row[1:3] for row in browser.rows()])
        wait_until("the throughput is a lower bound", lambda: self.produce("more", topic="replicated") or "In ≥" in browser.text())

    def test_a_lost_quorum_is_shown(self):
        self.create_topic(3)
        browser = self.open(f"topics/{self.topic}?live=1")
        browser.see("Waiting for new records")
        for node in self.nodes[:2]:
            node.kill()
        browser.see("Leader unavailable for 3 of 3 partitions")
        browser.click("Overview")
        browser.see("The cluster is failing", "Nodes alive\n–")
        self.cluster.heal()
        browser.see("The cluster is healthy")

    def test_old_data_is_marked_while_the_gateway_is_down(self):
        gateway = self.extra_gateway()
        browser = self.open("", gateway)
        browser.see("Nodes alive\n3 of 3")
        gateway.stop()
        browser.see("This data is out of date", "The gateway does not respond")
        browser.see_no("The cluster is healthy")

    def test_old_data_is_marked_while_the_gateway_hangs(self):
        gateway = self.extra_gateway()
        browser = self.open("topics", gateway)
        wait_until("the page is loaded", lambda: browser.run("return document.querySelector('.card :is(table, .state)')"))
        gateway.process.send_signal(signal.SIGSTOP)
        self.addCleanup(gateway.process.send_signal, signal.SIGCONT)
        browser.see("This data is out of date")
        gateway.process.send_signal(signal.SIGCONT)
        browser.see_no("This data is out of date")


if __name__ == "__main__":
    main()
