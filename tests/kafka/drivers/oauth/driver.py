"""driver.py TOPIC PROPERTY=VALUE...: the commands of ../../oauth_test.py, with confluent-kafka."""
import json
import sys

import confluent_kafka


def fail_on(error, *_):
    if error is not None:
        raise confluent_kafka.KafkaException(error)


def main(topic, *properties):
    reauthentications = {}

    def count(statistics):
        client = json.loads(statistics)
        counts = [broker["req"].get("SaslAuthenticate", 0) - broker["connects"] for broker in client["brokers"].values()]
        reauthentications[client["type"]] = max(counts, default=0)

    config = {**dict(pair.split("=", 1) for pair in properties), "error_cb": fail_on, "stats_cb": count, "statistics.interval.ms": 200}
    producer = confluent_kafka.Producer({**config, "enable.idempotence": True, "batch.num.messages": 1})
    consumer = confluent_kafka.Consumer({**config, "group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([topic])
    for command, *values in map(str.split, sys.stdin):
        if command == "produce":
            for value in values:
                producer.produce(topic, value, on_delivery=fail_on)
            producer.flush()
            print("acknowledged", flush=True)
        elif command == "consume":
            message = consumer.poll()
            fail_on(message.error())
            consumer.commit(message, asynchronous=False)
            print(message.offset(), flush=True)
        else:
            print(reauthentications["producer"], reauthentications["consumer"], flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
