"""consumer.py BOOTSTRAP TOPIC GROUP RACK COUNT reads so many records as a member of the group. See ../../racks_test.py."""
import sys

import confluent_kafka

bootstrap, topic, group, rack, count = sys.argv[1:]
consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": group, "client.rack": rack,
                                     "auto.offset.reset": "earliest", "topic.metadata.refresh.interval.ms": 500})
consumer.subscribe([topic])
for _ in range(int(count)):
    while (record := consumer.poll(1)) is None:
        pass
    assert record.error() is None, record.error()
consumer.commit(asynchronous=False)
consumer.close()
