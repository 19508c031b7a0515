"""Native and Kafka clients and a mirror at work on three nodes that can be frozen, cut off or slowed. Each record carries its send time."""
import collections
import contextlib
import itertools
import subprocess
import threading
import time

import confluent_kafka

from backup_scene import clean_environment
from gateway_scene import GatewayCluster
from mirror_scene import described
from nodes import Cluster, cli, spawn, wait_until
from peer_cuts import PeerCuts
from slow_link import SlowLink

TOPIC = "orders"
PARTITIONS = 6
RECORDS_PER_S = 50
PRODUCERS = ("native", "kafka")


class FailoverLoad(contextlib.ExitStack):
    """`places` are those of the nodes. The copy of the mirror is in a cluster of one node."""

    def __init__(self, places=None):
        super().__init__()
        self.cluster = GatewayCluster(3, places=places)
        self.cuts = self.enter_context(contextlib.closing(PeerCuts(self.cluster.nodes)))
        self.link = self.enter_context(contextlib.closing(SlowLink(self.cluster.nodes)))
        self.sent = 0
        self._waits = collections.defaultdict(list)  # by (producer, consumer): (number, seconds)
        self._stop = threading.Event()

    def start(self):
        self.enter_context(self.cluster)
        copy = self.enter_context(Cluster(1))
        self.callback(self.heal)
        self.cluster.nodes[0].client.create_topic(TOPIC, PARTITIONS)
        self.brokers = self.link.addresses(self.cluster.nodes)
        self.gateway = self.cluster.add_gateway({"cluster": {"brokers": self.brokers}})
        self.gateway.start()
        self._cli(self.brokers, "mirror", "run", "--from", self.brokers, "--to", copy.addresses(), stdout=subprocess.DEVNULL)
        wait_until("the copy exists", lambda: described(copy.nodes[0].client, TOPIC))
        for name, brokers, options in (("consumer", self.brokers, []), ("group", self.brokers, ["--group", "readers"]),
                                       ("mirror", copy.addresses(), [])):
            output = self._cli(brokers, "consume", TOPIC, "--from", "start", *options, stdout=subprocess.PIPE).stdout
            self._start_thread(self._receive, name, output)
        producer = self._cli(self.brokers, "produce", TOPIC, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        threads = [self._start_thread(self._receive, "kafka", self._kafka_values()), self._start_thread(self._send, producer.stdin)]
        self.callback(lambda: (self._stop.set(), [thread.join() for thread in threads]))
        self.wait_for_records()
        return self

    def heal(self):
        self.cuts.isolated = None
        self.link.round_trip_s = 0
        self.cluster.heal()

    def wait_for_records(self, count=RECORDS_PER_S):
        """Until each consumer has the next `count` records of each producer, and all earlier ones. Returns the first one's number."""
        first = self.sent

        def missing(pair):
            return set(range(first + count)) - {number for number, _ in self._waits[pair]}

        pairs = list(itertools.product(PRODUCERS, ("consumer", "group", "kafka", "mirror")))
        for pair in pairs:
            wait_until(f"{pair} has all records", lambda: not missing(pair))
        return first

    def longest_waits(self, first):
        """In seconds, by (producer, consumer), of the records from number `first` on."""
        return {pair: max(wait for number, wait in waits if number >= first) for pair, waits in sorted(self._waits.items())}

    def duplicates(self):
        counts = {pair: collections.Counter(number for number, _ in waits) for pair, waits in self._waits.items()}
        return [(pair, number) for pair, counted in counts.items() for number, count in counted.items() if count > 1]

    def _cli(self, brokers, *arguments, **streams):
        process = self.enter_context(spawn([cli(), "-b", brokers, "--quiet", *arguments], env=clean_environment(), **streams))
        self.callback(process.kill)
        return process

    def _start_thread(self, target, *arguments):
        thread = threading.Thread(target=target, args=arguments, daemon=True)
        thread.start()
        return thread

    def _kafka_config(self, **more):
        return {"bootstrap.servers": self.gateway.address, "log_level": 2, **more}

    def _send(self, native):
        kafka = confluent_kafka.Producer(self._kafka_config(**{"enable.idempotence": True}))
        while not self._stop.wait(1 / RECORDS_PER_S):
            native.write(f"native {self.sent} {time.monotonic()}\n".encode())
            native.flush()
            kafka.produce(TOPIC, f"kafka {self.sent} {time.monotonic()}", partition=self.sent % PARTITIONS)
            kafka.poll(0)
            self.sent += 1

    def _kafka_values(self):
        config = self._kafka_config(**{"group.id": "kafka", "auto.offset.reset": "earliest"})
        with contextlib.closing(confluent_kafka.Consumer(config)) as consumer:
            consumer.subscribe([TOPIC])
            while not self._stop.is_set():
                if (message := consumer.poll(0.1)) is not None and not message.error():
                    yield message.value()

    def _receive(self, consumer, values):
        with contextlib.suppress(ValueError):  # the pipe is closed
            for value in values:
                producer, number, sent_at = value.decode().split()
                self._waits[producer, consumer].append((int(number), time.monotonic() - float(sent_at)))
