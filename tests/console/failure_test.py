"""An open page shows that a node or the gateway has died."""
import signal

from console_scene import ConsoleScene
from nodes import wait_until
from scene import main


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
