"""Two clusters of three nodes under load, while mirrors and nodes are killed and the link is slowed and cut."""
import contextlib
import itertools
import os
import random
import threading
import time

import grpc

from calls import TIMEOUT_S
from flotilla.v1 import metadata_pb2, produce_pb2, records_pb2
from mirror_scene import MirrorScene, commit, committed, contents, described
from nodes import PATIENCE_S, Cluster, wait_until
from open_transactions import TransactionalProducer
from scene import main
from slow_link import SlowLink

SEED = int(os.environ.get("FLOTILLA_SEED", random.randrange(1 << 32)))
ROUNDS = int(os.environ.get("FLOTILLA_MIRROR_ROUNDS", "1"))
PARTITIONS = 3
TIMEOUT = f"--timeout {TIMEOUT_S}s"
TOPICS = {"plain": {}, "outputs": {}, "compacted": {"cleanup": "compact"}, "transactional": {"transactions": "true"}}


class Load:
    """Writes a plain, a compacted and a transactional topic, and runs a worker. Each step goes through any node that runs."""

    def __init__(self, cluster, prefix):
        self.cluster, self.prefix = cluster, prefix
        self.acknowledged = set()  # values of the plain topic
        self.jobs_done = 0
        self._numbers = itertools.count()
        self._stopping = threading.Event()
        self._failures = []
        steps = (self._write_plain, self._write_compacted, self._write_transaction, self._work)
        self._threads = [threading.Thread(target=self._repeat, args=(step, random.Random(SEED + i))) for i, step in enumerate(steps)]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join()
        assert not self._failures, self._failures

    def _repeat(self, step, chance):
        try:
            while not self._stopping.wait(0.05):
                with contextlib.suppress(grpc.RpcError):
                    step(chance.choice([node for node in self.cluster.nodes if node.running]).client, chance)
        except Exception as failure:
            self._failures.append(failure)

    def _values(self, count):
        return [f"{id(self)}-{next(self._numbers)}".encode() for _ in range(count)]

    def _write_plain(self, client, chance):
        values = self._values(chance.randint(1, 10))
        if not client.write(f"{self.prefix}.plain", *values, partition=chance.randrange(PARTITIONS)).HasField("error"):
            self.acknowledged.update(values)

    def _write_compacted(self, client, chance):
        values = [None if chance.random() < 0.2 else value * 100 for value in self._values(10)]
        items = [{"batch": {"records": {"records": [{"key": b"%d" % chance.randrange(50), "value": value} for value in values]}}}]
        request = produce_pb2.ProduceRequest(topic={"name": f"{self.prefix}.compacted"}, items=items)
        client.produce.Produce(request, timeout=TIMEOUT_S)

    def _write_transaction(self, client, chance):
        producer = TransactionalProducer(client, "load", timeout_ms=5000)
        producer.begin()
        for partition in range(PARTITIONS):
            producer.write(f"{self.prefix}.transactional", *self._values(3), partition=partition)
        producer.end(commit=chance.random() < 0.7)

    def _work(self, client, _):
        """Job N has the output N, which is written before the offset N + 1 is committed."""
        if client.fetch(f"{self.prefix}.plain", max_bytes=1).high_watermark <= self.jobs_done:
            return
        if not client.write(f"{self.prefix}.outputs", b"%d" % self.jobs_done).HasField("error"):
            commit(client, "worker", f"{self.prefix}.plain", self.jobs_done + 1)
            self.jobs_done += 1


def latest_by_key(records):
    latest = {}
    for offset in sorted(records):
        record = records_pb2.Record.FromString(records[offset][1])
        latest[record.key] = (offset, records[offset])
    return latest


class MirrorFaultsTest(MirrorScene):
    @classmethod
    def setUpClass(cls):
        print(f"FLOTILLA_SEED={SEED}", flush=True)
        east, west = Cluster(3), Cluster(3)
        cls.link = SlowLink(east.nodes + west.nodes)
        cls.addClassCleanup(cls.link.close)
        cls.east = cls.enterClassContext(east)
        cls.west = cls.cluster = cls.enterClassContext(west)

    def address(self, cluster):
        return self.link.addresses(cluster.nodes)

    def start_load(self, cluster):
        load = Load(cluster, self.topic)
        self.addCleanup(load.stop)
        return load

    def wait_for_progress(self, load):
        """Until the worker's next offset has reached west, which must then have all the outputs before it."""
        wanted, key = load.jobs_done + 5, (f"{self.topic}.plain", 0)
        checked = set()

        def arrived():
            client = next(node for node in self.west.nodes if node.running).client
            offset = committed(client, "worker").get(key, 0)
            if offset in checked:
                return False
            outputs = client.values(f"{self.topic}.outputs")
            self.assertEqual(set(range(offset)) - set(map(int, outputs)), set(), "an offset arrived before its outputs")
            checked.add(offset)
            return offset >= wanted

        try:
            wait_until(f"west has the worker's offset {wanted}", arrived, 4 * PATIENCE_S)
        except AssertionError as failure:
            logs = "".join(f"\n{path.name}:\n{path.read_text()[-5000:]}" for path in sorted(self.folder.glob("mirror*.log")))
            raise AssertionError(f"{failure}\nthe worker is at {load.jobs_done}; status: {self.status()}{logs}") from None

    def assert_same_topics(self):
        for name in ("plain", "transactional", "outputs"):
            self.assert_equal_sites(f"{self.topic}.{name}")
        # Each site compacts on its own.
        for (east_end, east), (west_end, west) in zip(*(contents(site, f"{self.topic}.compacted") for site in (self.source, self.sink))):
            self.assertEqual((west_end, latest_by_key(west)), (east_end, latest_by_key(east)))
            self.assertEqual([offset for offset in east.keys() & west.keys() if east[offset] != west[offset]], [])

    def consume(self, cluster, how_many):
        return self.at(cluster, f"consume {self.topic}.plain --group readers --from start {how_many}").stdout.encode().split()

    def test_a_frozen_leader_at_either_site_is_left_before_the_keepalive_timeout(self):
        self.link.round_trip_s = 0
        self.source.create_topic(self.topic, 1)
        self.write(self.source, b"first")
        self.start_mirror()
        wait_until("the copy has a record", lambda: described(self.sink, self.topic) and self.sink.place(self.topic) == 1)
        for cluster in (self.west, self.east):
            frozen = cluster.leader_of(self.topic)
            east, west = (next(node for node in site.nodes if node is not frozen).client for site in (self.east, self.west))
            frozen.pause()
            self.addCleanup(cluster.heal)
            frozen_at = time.monotonic()
            wait_until("east has a leader that runs", lambda: self.east.leader_of(self.topic) is not frozen)
            end = self.write(east, b"next") + 1
            wait_until("the record is copied", lambda: west.place(self.topic) == end)
            self.assertLess(time.monotonic() - frozen_at, PATIENCE_S / 3, "the keepalive takes 15 s, and a probe's timeout 10")
            cluster.heal()
        self.assert_equal_sites()

    def test_load(self):
        chance = random.Random(SEED)
        for name, config in TOPICS.items():
            self.source.create_topic(f"{self.topic}.{name}", PARTITIONS, config=config)
        self.link.round_trip_s = 0.05
        load = self.start_load(self.east)
        mirror = self.start_mirror(TIMEOUT)
        self.wait_for_progress(load)

        for _ in range(ROUNDS):
            second = self.start_mirror(TIMEOUT)
            self.wait_for_progress(load)
            self.assertNotIn("expects to get offset", mirror.log() + second.log(), "a second mirror is no failure")
            mirror.kill()
            mirror = second
            for cluster in (self.east, self.west):
                cluster.leader_of(f"{self.topic}.plain", chance.randrange(PARTITIONS)).kill()
                self.wait_for_progress(load)
                cluster.heal()
            self.link.cut()
            wait_until("the mirror notices the cut", lambda: mirror.metrics()["flotilla_mirror_failing"] == 1, 4 * PATIENCE_S)
            if chance.random() < 0.5:
                mirror.kill()
                mirror = self.start_mirror(TIMEOUT)
            self.link.heal()
            self.wait_for_progress(load)

        # The group fails over and back, each time while the producers still write.
        seen = self.consume(self.east, "-n 100")
        self.forward("promote --yes --abort-transactions --wait 2s")
        load.stop()
        self.assert_same_topics()
        self.start_mirror(TIMEOUT, back=True)
        west_load = self.start_load(self.west)
        wait_until("west takes writes", lambda: len(west_load.acknowledged) > 200)
        seen += self.consume(self.west, "-n 100")
        wait_until("east is a copy", self.is_copied_back)
        self.backward("promote --yes --abort-transactions --wait 2s")
        west_load.stop()
        self.assert_same_topics()
        seen += self.consume(self.east, "--until-end")

        stored = [record.value for records in self.source.read(f"{self.topic}.plain").values() for _, record in records]
        self.assertEqual(sorted(seen), sorted(stored))
        self.assertEqual((load.acknowledged | west_load.acknowledged) - set(seen), set())
        self.assertEqual([topic["copy"]["holes"] for topic in self.status().values()], [[]] * 4)

    def is_copied_back(self):
        return all(described(self.source, f"{self.topic}.{name}").mode == metadata_pb2.TOPIC_MODE_COPY for name in TOPICS)


if __name__ == "__main__":
    main()
