"""Applications that keep running through an upgrade or a soak. None is restarted, and each remembers what it was told."""
import itertools
import os
import threading
import time

import confluent_kafka

import flotilla
from nodes import wait_until

TIMEOUT_S = 90
PAUSE_S = 0.05  # between transactions: a steady load
PARTITIONS = 3


class Application:
    """run() runs on a thread of its own, and calls on_done()."""

    def __init__(self):
        self.done = []
        self.longest_pause_s = 0
        self._last_done = None
        self.stopping = threading.Event()
        self._failure = None
        self._thread = threading.Thread(target=self._run_and_catch, daemon=True)

    def start(self):
        self._thread.start()
        return self

    def on_done(self, records):
        now = time.monotonic()
        self.longest_pause_s = max(self.longest_pause_s, now - (self._last_done or now))
        self._last_done = now
        self.done += records

    def wait_until(self, what, holds):
        wait_until(f"{type(self).__name__} {what}", lambda: self._failure or holds(), TIMEOUT_S)
        if self._failure:
            raise AssertionError(f"{type(self).__name__} has failed") from self._failure

    def wait_for_more(self, count):
        goal = len(self.done) + count
        self.wait_until(f"has handled {count} more records", lambda: len(self.done) >= goal)

    def stop(self):
        self.stopping.set()
        self.wait_until("has stopped", lambda: not self._thread.is_alive())

    def _run_and_catch(self):
        try:
            self.run()
        except Exception as failure:
            self._failure = failure


def connect(addresses):
    return flotilla.connect(addresses, ca=os.environ.get("FLOTILLA_CA"))


class GroupConsumer(Application):
    """Reads `events` in the group `audit`, through the Python package."""

    def __init__(self, addresses):
        super().__init__()
        self._addresses = addresses

    def run(self):
        with connect(self._addresses) as client, client.consume("events", group="audit") as consumer:
            while not self.stopping.is_set():
                if records := consumer.poll(0.2):
                    self.on_done([(record.partition, (record.offset, record.value)) for record in records])


class QueueWorker(Application):
    """Takes `orders` as jobs of the queue `mailer`, and writes each to `mailed` in the job's transaction."""

    def __init__(self, addresses):
        super().__init__()
        self._client = connect(addresses)
        self._worker = self._client.worker("mailer", "orders", parallel=16, lease=10)

    def run(self):
        with self._client:
            self._worker.run(self._handle)

    def stop(self):
        self._worker.stop()
        super().stop()

    def _handle(self, job):
        job.transaction.send("mailed", job.value)
        self.on_done([job.value])


class Transactions:
    """A transactional producer that handles errors as librdkafka's manual asks. A fatal error ends the application."""

    def __init__(self, config, transactional_id):
        self.producer = confluent_kafka.Producer({**config, "transactional.id": transactional_id, "compression.type": "lz4"})
        self._retry(self.producer.init_transactions)

    def write(self, topic, records, consumer=None, commit=True):
        """`records` has pairs of a partition and a value. Returns whether they were committed, with the consumer's position."""
        self.producer.begin_transaction()
        try:
            for partition, value in records:
                self.producer.produce(topic, value, partition=partition)
            if consumer:
                position = consumer.position(consumer.assignment())
                self._retry(self.producer.send_offsets_to_transaction, position, consumer.consumer_group_metadata())
            if commit:
                self._retry(self.producer.commit_transaction)
                return True
            self.producer.flush(TIMEOUT_S)
        except confluent_kafka.KafkaException as failure:
            (error,) = failure.args
            # produce() has only this code for a transaction that must be aborted.
            if not error.txn_requires_abort() and error.code() != confluent_kafka.KafkaError._STATE:
                raise
            print(f"a transaction on {topic} is aborted: {error}", flush=True)
        self._retry(self.producer.abort_transaction)
        return False

    @staticmethod
    def _retry(call, *arguments):
        while True:
            try:
                return call(*arguments, TIMEOUT_S)
            except confluent_kafka.KafkaException as failure:
                if not failure.args[0].retriable():
                    raise


class KafkaProducer(Application):
    """Writes transactions over all partitions of `orders`, and aborts every fifth."""

    def __init__(self, config):
        super().__init__()
        self._config = config

    def run(self):
        transactions = Transactions(self._config, "shop-orders")
        for number in itertools.count():
            if self.stopping.wait(PAUSE_S):
                return
            records = [(i % PARTITIONS, b"order %d.%d " % (number, i) * 10) for i in range(2 * PARTITIONS)]
            if transactions.write("orders", records, commit=number % 5 != 4):
                self.on_done(records)


class KafkaProcessor(Application):
    """Copies `orders` to `billed` exactly once, as a member of the group `billing`."""

    def __init__(self, config):
        super().__init__()
        self._config = config

    def run(self):
        transactions = Transactions(self._config, "shop-billing")
        consumer = kafka_consumer(self._config)
        consumer.subscribe(["orders"])
        while not self.stopping.is_set():
            records = [(message.partition(), message.value()) for message in consumer.consume(100, 0.2) if is_record(message)]
            if not records:
                continue
            if transactions.write("billed", records, consumer):
                self.on_done(records)
                continue
            for committed in consumer.committed(consumer.assignment(), TIMEOUT_S):
                committed.offset = max(committed.offset, 0)
                consumer.seek(committed)
        consumer.close()


def kafka_consumer(config):
    return confluent_kafka.Consumer({**config, "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False,
                                     "isolation.level": "read_committed", "fetch.wait.max.ms": 100})


def is_record(message):
    if message.error():
        raise confluent_kafka.KafkaException(message.error())
    return True
