"""What the steps of conformance_test.py share: the languages, two clusters, and ways to talk to drivers."""

import atexit
import functools
import re

from drivers import Driver  # first: it puts the tests of the cluster on the path
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc, produce_pb2
from nodes import Cluster, wait_until
from scene import ClusterTest

COMMANDS = {}  # of the drivers, by language
SESSION_S = 5  # of the drivers' members and locks


def in_each_language(but=()):
    """Runs a scene once for each language, with `self.language` and a topic's name of its own."""

    def decorate(scene):
        @functools.wraps(scene)
        def run(self):
            languages = [language for language in COMMANDS if language not in but]
            if not languages:
                self.skipTest(f"not for {', '.join(COMMANDS)}")
            for self.language in languages:
                self.topic = f"{self.language}.{scene.__name__}"
                with self.subTest(self.language):
                    scene(self)
                self.doCleanups()

        return run

    return decorate


@functools.cache
def shared_cluster(nodes):
    """Started at its first use. A step that stops nodes heals the cluster afterwards."""
    cluster = Cluster(nodes).__enter__()
    atexit.register(cluster.close)
    return cluster


class Dialog:
    """A driver that answers each line: `member`, `reader` or `keys`."""

    def __init__(self, driver):
        self.driver = driver
        self.events = []  # what rebalance callbacks have printed

    def attempt(self, line):
        """The output, and `ok` or the reason."""
        self.driver.say(line)
        output = []
        while not re.fullmatch("ok|[A-Z_]+", heard := self.driver.hear()):
            (self.events if heard.startswith(("assigned", "revoked", "lost")) else output).append(heard)
        return output, heard

    def ask(self, line):
        output, outcome = self.attempt(line)
        assert outcome == "ok", f"{line}: {outcome}: {self.driver}"
        return output

    def poll_until(self, what, holds):
        """All records that came until `holds(records)`."""
        records = []
        wait_until(what, lambda: records.extend(self.ask("poll")) or holds(records))
        return records

    def poll(self, count):
        return self.poll_until(f"{count} records have come", lambda records: len(records) >= count)


class OnNodes(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = shared_cluster(cls.NODES)
        cls.cluster.heal()

    @classmethod
    def tearDownClass(cls):
        pass  # the next class uses the cluster

    def start(self, command, *arguments, addresses=None):
        driver = Driver(COMMANDS[self.language], command, addresses or self.cluster.addresses(), self.topic, *arguments)
        return self.enterContext(driver)

    def talk_to(self, command, *arguments):
        return Dialog(self.start(command, *arguments))

    def write(self, *values, partition=0):
        self.assert_written(self.client.write(self.topic, *(str(one).encode() for one in values), partition=partition))

    def write_records(self, *records):
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[{"batch": {"records": {"records": records}}}])
        self.assert_written(self.client.produce.Produce(request, TIMEOUT_S).results[0])

    def fill(self, *values, partitions=1):
        """Creates the topic, with these values in its partition 0."""
        self.create_topic(partitions, replication_factor=self.NODES)
        if values:
            self.write(*values)

    @property
    def groups(self):
        return group_pb2_grpc.GroupServiceStub(self.client.channel)

    def group(self, name=None):
        return self.groups.GetGroup(group_pb2.GetGroupRequest(group=name or self.topic), timeout=TIMEOUT_S)

    def members(self, group=None):
        return len(self.group(group).members)

    def committed(self):
        return [partition.offset for partition in self.group().partitions]
