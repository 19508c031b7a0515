"""A steady flow of records from a package's producer to its reader and its group consumer, and how long each one takes."""

import contextlib
import threading
import time

from drivers import Driver  # first: it puts the tests of the cluster on the path
from nodes import Cluster, wait_until
from peer_cuts import PeerCuts

SEND_EVERY_S = 0.05


@contextlib.contextmanager
def cluster_with_cuts():
    """Three nodes, and their PeerCuts."""
    cluster = Cluster(3)
    with contextlib.closing(PeerCuts(cluster.nodes)) as cuts, cluster:
        yield cluster, cuts


class Pipeline(contextlib.ExitStack):
    """Three drivers on a topic that exists. The values are 0, 1, 2 and so on."""

    def __init__(self, command, addresses, topic):
        super().__init__()
        self._producer = self.enter_context(Driver(command, "write", addresses, topic, "none"))
        self._reader = self.enter_context(Driver(command, "reader", addresses, topic, "earliest"))
        self._consumer = self.enter_context(Driver(command, "consume", addresses, topic))
        self._sent_at = []
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        self.callback(self._stop)

    def wait_for_records(self, count=10):
        """Until the next `count` records have reached the reader and the consumer. Returns their numbers."""
        numbers = range(len(self._sent_at), len(self._sent_at) + count)
        self._wait_for(numbers.stop)
        return numbers

    def longest_waits_s(self, first):
        """From the send of a record to its delivery, since the record `first`: of the reader, and of the consumer."""
        end = self.wait_for_records().stop
        arrivals = map(self._arrivals, (self._reader, self._consumer))
        return [max(arrived[number] - self._sent_at[number] for number in range(first, end)) for arrived in arrivals]

    def duplicates(self):
        """How many records the reader has returned more than once."""
        values = [line.split()[-1] for line in self._reader.lines if line != "ok"]
        return len(values) - len(set(values))

    def _wait_for(self, count):
        for driver in (self._reader, self._consumer):
            try:
                wait_until(f"{count} records have come", lambda: self._arrivals(driver).keys() >= set(range(count)))
            except AssertionError as failure:
                raise AssertionError(f"{failure}\n{driver}\n{self._producer}") from None

    @staticmethod
    def _arrivals(driver):
        """When each value was first printed."""
        lines = reversed(list(zip(driver.lines, driver.printed_at)))
        return {int(line.split()[-1]): at for line, at in lines if line[-1].isdigit()}

    def _run(self):
        polls = 0
        while not self._stopping.wait(SEND_EVERY_S):
            self._sent_at.append(time.monotonic())
            self._producer.say(f"{len(self._sent_at)} {len(self._sent_at) - 1}")
            for polls in range(polls + 1, self._reader.lines.count("ok") + 11):  # the reader never runs out of commands
                self._reader.say("poll")

    def _stop(self):
        self._stopping.set()
        self._thread.join()
