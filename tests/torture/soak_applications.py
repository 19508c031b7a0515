"""The soak's own applications. A record of `events` has its expected offset as its key, so its readers need no history."""
import contextlib
import itertools
import os
import time

import confluent_kafka

import flotilla
from applications import PARTITIONS, PAUSE_S, TIMEOUT_S, Application
from kafka_share import ShareMember
from kafka_wire import KafkaConnection

EVENTS_PER_BATCH = 4
EVENT_BYTES = 2000
TABLE_KEYS = 500


class EventProducer(Application):
    """`done` has the first offset of each round of batches."""

    def __init__(self, addresses):
        super().__init__()
        self._addresses = addresses

    def ends(self):
        return [len(self.done) * EVENTS_PER_BATCH] * PARTITIONS

    def run(self):
        with flotilla.connect(self._addresses) as client, client.producer("events") as producer:
            for first in itertools.count(step=EVENTS_PER_BATCH):
                if self.stopping.wait(PAUSE_S):
                    return
                for offset, partition in itertools.product(range(first, first + EVENTS_PER_BATCH), range(PARTITIONS)):
                    producer.send(os.urandom(EVENT_BYTES), str(offset), partition=partition)
                producer.flush()
                self.on_done([first])


class EventConsumer(Application):
    """A group member. It may get a record again after a rebalance, but may skip none."""

    def __init__(self, addresses, group, rack=None):
        super().__init__()
        self._addresses, self._group, self._rack = addresses, group, rack
        self.ends = [0] * PARTITIONS

    def run(self):
        with flotilla.connect(self._addresses, rack=self._rack) as client, client.consume("events", group=self._group) as consumer:
            while not self.stopping.is_set():
                for record in consumer.poll(0.2):
                    expected = self.ends[record.partition]
                    assert int(record.key) == record.offset <= expected, f"key {record.key} at offset {record.offset}, expected {expected}"
                    if record.offset == expected:
                        self.ends[record.partition] += 1
                        self.on_done([None])


class TableProducer(Application):
    """Overwrites and deletes the keys of the compacted topic `table`, as an idempotent Kafka producer."""

    def __init__(self, config):
        super().__init__()
        self._config = config
        self.table = {}

    def run(self):
        def delivered(error, _):
            assert error is None, error

        producer = confluent_kafka.Producer({**self._config, "enable.idempotence": True, "partitioner": "murmur2"})
        for number in itertools.count():
            if self.stopping.wait(PAUSE_S / 2):
                break
            key, value = f"key-{number % TABLE_KEYS}", None if number % 7 == 0 else f"{number}-{os.urandom(500).hex()}"
            producer.produce("table", value, key, on_delivery=delivered)
            producer.poll(0)
            self.table[key] = value
            self.on_done([None])
        assert producer.flush(TIMEOUT_S) == 0


class ShareConsumer(Application):
    """Accepts `orders` in the share group `mailer`. The members share `delivered`, and `accepted` with the time of each confirmation."""

    def __init__(self, address, delivered, accepted):
        super().__init__()
        self._address, self._delivered, self._accepted = address, delivered, accepted

    def run(self):
        while not self.stopping.wait(PAUSE_S):
            with contextlib.suppress(OSError), KafkaConnection(self._address) as connection:
                self._run_session(ShareMember(connection, "mailer", "orders", partitions=range(PARTITIONS)))

    def _run_session(self, member):
        while not self.stopping.wait(PAUSE_S):
            began = time.monotonic()
            fetched = member.fetch(wait_ms=200)
            if fetched.error:
                return
            values = [record.value for record in fetched.records]
            again = [value for value in values if self._accepted.get(value, began) < began]
            assert not again, f"delivered after a confirmed accept: {again}"
            self._delivered.update(values)
            if values and member.accept(fetched.records) == 0:
                self._accepted.update(dict.fromkeys(values, time.monotonic()))
                self.on_done(values)
