"""Kafka's clients on a topic that is a copy."""
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from copy_calls import APPEND_TIME_MS, WIDEST_GAP, copy_item, create_copy, send
from gateway_scene import GatewayScene, consume, produce
from scene import main


class GatewayCopiesTest(GatewayScene):
    def setUp(self):
        super().setUp()
        create_copy(self.client, self.topic, replication_factor=1)
        items = [copy_item(0, 10, b"a"), copy_item(11, 11 + WIDEST_GAP), copy_item(11 + WIDEST_GAP, 2**32, b"b")]
        for result in send(self.client, self.topic, *items, copy_item(2**32 + 1, 2**32 + 50)):
            self.assert_written(result)

    def test_consumers_get_the_original_offsets_and_reach_the_end(self):
        read = self.kcat("-C", "-t", self.topic, "-e", "-q", "-f", "%o %T %s\\n", config={"fetch.wait.max.ms": 10})
        self.assertEqual(read.decode().splitlines(), [f"10 {APPEND_TIME_MS} a", f"{2**32} {APPEND_TIME_MS} b"])
        consumer = self.consumer()
        consumer.assign([TopicPartition(self.topic, 0, 500)])
        self.assertEqual(consume(consumer, 1)[0].offset(), 2**32)

    def test_a_producer_fails_without_retries(self):
        with self.assertRaises(KafkaException) as caught:
            produce(self.producer(), self.topic, b"x")
        self.assertEqual(caught.exception.args[0].code(), KafkaError.POLICY_VIOLATION)


if __name__ == "__main__":
    main()
