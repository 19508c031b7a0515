"""A client knows the cluster by one DNS name with two addresses, and the node behind one of them freezes.

    dns_test.py LANGUAGE[,LANGUAGE...] [arguments of unittest]

It runs in a network namespace. Both addresses are proxies of one node, whose advertised address is dead, so that
discovery is of no help.
"""

import sys
import time

import drivers
import own_network
from conformance import COMMANDS, OnNodes, in_each_language
from nodes import Cluster
from proxy import Proxy
from scene import main

HOSTS = ("127.0.0.2", "127.0.0.3")
FAILOVER_S = 45  # well below the delivery timeout


class DnsTest(OnNodes):
    NODES = 1

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(own_network.hosts_file()).write_text("".join(f"{host} brokers.test\n" for host in HOSTS))
        cls.cluster = cls.enterClassContext(Cluster(1, settings={"listen": {"advertise_client": "127.0.0.9:9650"}}))

    @in_each_language()
    def test_producers_and_consumers_fail_over_to_the_other_address(self):
        self.fill()
        proxies = [self.enterContext(Proxy(self.cluster.addresses(), host, 9650)) for host in HOSTS]
        producer, consumer = (self.start(command, addresses="brokers.test") for command in ("produce", "consume"))
        for name, proxy in zip("ab", proxies):  # whichever of them the clients have chosen
            producer.say(name)
            self.assertEqual(producer.hear(FAILOVER_S), "half")
            proxy.freeze()
            deadline = time.monotonic() + FAILOVER_S
            producer.say("go on")
            self.assertEqual(producer.hear(FAILOVER_S), "done")
            while sum(value.startswith(name) for value in set(consumer.lines)) < 2000:
                consumer.hear(max(0, deadline - time.monotonic()))
            proxy.restore()
        self.assertEqual(len(self.client.values(self.topic)), 4000)


if __name__ == "__main__":
    COMMANDS.update(drivers.commands_named(sys.argv))
    own_network.enter()
    main()
