"""driver.py LIBRARY BOOTSTRAP TOPIC [API_VERSION]: the commands of ../client_matrix_test.py, with a client for Python."""
import asyncio
import importlib
import sys


class Aiokafka:
    def __init__(self, library, bootstrap, topic):
        self._library, self._bootstrap, self._topic = library, bootstrap, topic
        self._run = asyncio.new_event_loop().run_until_complete
        self._producer = self._consumer = None

    async def _start(self, kind, **options):
        client = kind(bootstrap_servers=self._bootstrap, **options)
        await client.start()
        return client

    def produce(self, value):
        self._producer = self._producer or self._run(self._start(self._library.AIOKafkaProducer, enable_idempotence=True))
        self._run(self._producer.send_and_wait(self._topic, value, partition=0))

    def consume(self):
        self._consumer = self._consumer or self._run(self._start_consumer())
        return self._run(self._consumer.getone()).offset

    async def _start_consumer(self):
        consumer = await self._start(self._library.AIOKafkaConsumer, auto_offset_reset="earliest")
        consumer.assign([self._library.TopicPartition(self._topic, 0)])
        return consumer


class KafkaPython:
    def __init__(self, library, bootstrap, topic, api_version=None):
        options = {"bootstrap_servers": bootstrap, "api_version": api_version and tuple(map(int, api_version.split(".")))}
        self._topic = topic
        self._producer = library.KafkaProducer(acks="all", retries=100, **options)
        self._consumer = library.KafkaConsumer(auto_offset_reset="earliest", **options)
        self._consumer.assign([library.TopicPartition(topic, 0)])

    def produce(self, value):
        self._producer.send(self._topic, value, partition=0).get()

    def consume(self):
        return next(self._consumer).offset


class ConfluentKafka:
    def __init__(self, library, bootstrap, topic):
        self._library, self._bootstrap, self._topic = library, bootstrap, topic
        self._producer = library.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
        self._consumer = None

    def produce(self, value):
        errors = []
        self._producer.produce(self._topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
        self._producer.flush()
        assert errors == [None], errors

    def consume(self):
        if self._consumer is None:
            config = {"bootstrap.servers": self._bootstrap, "group.id": self._topic, "enable.auto.commit": False}
            self._consumer = self._library.Consumer(config)
            self._consumer.assign([self._library.TopicPartition(self._topic, 0, self._library.OFFSET_BEGINNING)])
        message = self._consumer.poll()
        assert message.error() is None, message.error()
        return message.offset()


def main(name, bootstrap, topic, *more):
    kind = {"aiokafka": Aiokafka, "kafka": KafkaPython, "confluent_kafka": ConfluentKafka}[name]
    client = kind(importlib.import_module(name), bootstrap, topic, *more)
    for line in sys.stdin:
        if line.startswith("produce "):
            client.produce(line.split()[1].encode())
            print("acknowledged", flush=True)
        else:
            print(client.consume(), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
