"""librdkafka's transactional producer and read_committed consumer."""
from confluent_kafka import KafkaException, TopicPartition

from gateway_scene import GatewayScene, consume, produce
from kafka_transactions import list_transactions
from nodes import PATIENCE_S, wait_until
from scene import main


class TransactionsTest(GatewayScene):
    GATEWAYS = 2
    GATEWAY_SETTINGS = {"topics": {"partitions": 4}}

    def transactional_producer(self, config=None):
        producer = self.producer({"transactional.id": self.topic, "topic.metadata.refresh.fast.interval.ms": 10, **(config or {})})
        producer.init_transactions(PATIENCE_S)
        return producer

    def values(self, isolation_level):
        return sorted(self.kcat("-C", "-t", self.topic, "-e", config={"isolation.level": isolation_level}).split())

    def test_commits_and_aborts_alternate_in_a_topic_that_the_gateway_creates(self):
        producer = self.transactional_producer()
        written, committed = [], []
        for number in range(6):
            producer.begin_transaction()
            for partition in range(min(number + 1, 4)):  # a partition's first batch comes in a later transaction
                written.append(b"%d-%d" % (number, partition))
                produce(producer, self.topic, written[-1], partition=partition)
                committed += written[-1:] if number % 2 == 0 else []
            (producer.commit_transaction if number % 2 == 0 else producer.abort_transaction)(PATIENCE_S)
        native = [record.value for records in self.client.read(self.topic).values() for _, record in records]
        self.assertEqual((sorted(native), self.values("read_committed"), self.values("read_uncommitted")), (committed, committed, written))

    def test_an_abort_with_a_write_in_flight_does_not_wait_for_the_transaction_timeout(self):
        self.create_topic(partitions=2, config={"transactions": "true"})
        producer, connection = self.transactional_producer({"linger.ms": 10_000}), self.raw_connection()
        [node] = self.cluster.nodes
        producer.begin_transaction()
        produce(producer, self.topic, b"aborted", partition=1)
        producer.abort_transaction(PATIENCE_S)
        producer.begin_transaction()
        producer.produce(self.topic, b"aborted", partition=0)  # a first batch in a later transaction could be a delayed one
        wait_until("the transaction is open", lambda: any(row[0] == self.topic for row in list_transactions(connection, ["Ongoing"])[1]))
        node.pause()
        self.addCleanup(node.resume)
        self.assertEqual(producer.flush(0.2), 1)
        # The abort purges this record, so the write in flight gets its response after the purge.
        producer.produce(self.topic, b"purged", partition=0, on_delivery=lambda *_: node.resume())
        producer.abort_transaction(PATIENCE_S)  # half the transaction timeout
        producer.begin_transaction()
        produce(producer, self.topic, b"committed", partition=0)
        producer.commit_transaction(PATIENCE_S)
        self.assertEqual(self.client.values(self.topic), [b"committed"])

    def test_a_new_producer_fences_the_old_one(self):
        old = self.transactional_producer()
        old.begin_transaction()
        produce(old, self.topic, b"zombie", partition=0)
        self.transactional_producer()
        with self.assertRaises(KafkaException) as raised:
            old.commit_transaction(PATIENCE_S)
        self.assertTrue(raised.exception.args[0].fatal())
        self.assertEqual(self.client.values(self.topic), [])

    def test_offsets_and_records_commit_together_while_gateways_are_killed(self):
        self.addCleanup(self.cluster.heal)
        source = self.topic + "-in"
        produce(self.producer(), source, b"a", b"b", b"c", partition=0)
        consumer, producer = self.consumer(), self.transactional_producer()
        consumer.assign([TopicPartition(source, 0)])
        for message, victim in zip(consume(consumer, 3), [None, *self.gateways]):
            producer.begin_transaction()
            produce(producer, self.topic, message.value().upper(), partition=0)
            if victim is not None:
                victim.kill()
            offsets = [TopicPartition(source, 0, message.offset() + 1)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), PATIENCE_S)
            producer.commit_transaction(PATIENCE_S)
            self.cluster.heal()
        self.assertEqual(self.client.values(self.topic), [b"A", b"B", b"C"])
        self.assertEqual(self.consumer().committed([TopicPartition(source, 0)], PATIENCE_S)[0].offset, 3)


if __name__ == "__main__":
    main()
