"""Brokers go away, their names mean nothing for 30 seconds, and they come back at other addresses.

It runs in a network and with an /etc/hosts of its own, for all languages whose tools are there.
"""

import time
import unittest

import drivers
import own_network
from mock_broker import MockBroker

LANGUAGES = [name for name in ("python", "pip", "go", "java", "node") if not drivers.missing(drivers.TOOLS[name])]
COMMANDS = [drivers.command_of(language) for language in LANGUAGES]  # installs them while there is a network


class MovedBrokersTest(unittest.TestCase):
    def test_producers_go_on_within_15_seconds(self):
        hosts = self.enterContext(own_network.hosts_file())
        hosts.write_text("127.0.0.2 a.test b.test\n")
        with MockBroker(host="127.0.0.2", port=9650):
            producers = [self.enterContext(drivers.Driver(one, "produce", "a.test,b.test", "t")) for one in COMMANDS]
            for producer in producers:
                producer.say("round")
                producer.expect("half")
        hosts.write_text("")
        for producer in producers:
            producer.say("go on")
        time.sleep(30)
        with MockBroker(host="127.0.0.3", port=9650):
            hosts.write_text("127.0.0.3 a.test b.test\n")
            begin = time.monotonic()
            for producer in producers:
                producer.expect("done")
                self.assertLess(time.monotonic() - begin, 15, str(producer))


if __name__ == "__main__":
    own_network.enter()
    print("languages:", ", ".join(LANGUAGES), flush=True)
    unittest.main(verbosity=2)
