"""A mirror from a real Kafka. The first test follows deploy/docs/moving-from-kafka.md word for word, but for the addresses."""
import json
import os
import pathlib
import random
import re
import socket
import subprocess
import time

import confluent_kafka

from engine_scene import ENGINE_TIMEOUT_S, HERE, JVM_OPTIONS, EngineScene, download_jars, main
from flotilla.v1 import admin_pb2
from gateway_scene import consume, produce
from kafka_broker import MIRRORMAKER_ONE_REPLICA, KafkaBroker
from kafka_records import raw_produce, record_batch
from kafka_wire import KafkaConnection
from mirror_scene import committed, described
from nodes import PATIENCE_S, cli, wait_until
from secured import run_cli, said

MANUAL = (HERE.parents[1] / "deploy/docs/moving-from-kafka.md").read_text()
UNHEALTHY = 9


def read_committed(bootstrap, topic, partition=0):
    """Every committed record, with all its fields."""
    consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False,
                                         "enable.partition.eof": True, "fetch.wait.max.ms": 50, "log_level": 0})
    consumer.assign([confluent_kafka.TopicPartition(topic, partition, confluent_kafka.OFFSET_BEGINNING)])
    records = []
    while (message := consumer.poll(PATIENCE_S)).error() is None:
        records.append((message.offset(), message.key(), message.value(), message.headers(), message.timestamp()))
    consumer.close()
    assert message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, message.error()
    return records


class MirrorFromKafkaTest(EngineScene):
    NODES = 3
    MAVEN_OPTIONS = ()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        download_jars("broker", cls.folder / "libs", *cls.MAVEN_OPTIONS)
        cls.kafka = cls.enterClassContext(KafkaBroker(cls.folder, cls.folder / "kafka"))

    # ---- The manual

    def blocks(self, title):
        """The code blocks of a section."""
        section = MANUAL.split(f"\n## {title}")[1].split("\n## ")[0]
        addresses = {"kafka1:9092": self.kafka.address, "flotilla1:9650": self.cluster.addresses(), "gateway1:9092": self.gateway.address}
        for example, real in addresses.items():
            section = section.replace(example, real)
        return [re.sub(r"^    ", "", block, flags=re.M) for block in re.findall(r"(?:^    .*\n)+", section + "\n", re.M)]

    def environment(self):
        return {"PATH": f"{pathlib.Path(cli()).parent}:{os.environ['PATH']}", "HOME": str(self.work), "FLOTILLA_PROFILE": "none",
                "KAFKA_HOME": str(self.folder), "JAVA_TOOL_OPTIONS": JVM_OPTIONS}

    def shell(self, script):
        return subprocess.run(["bash", "-ec", script], cwd=self.work, env=self.environment(), capture_output=True, text=True,
                              timeout=ENGINE_TIMEOUT_S)

    def in_background(self, command):
        return self.start_process(["bash", "-c", f"exec {command}"], self.environment())

    # ---- Kafka and the copies

    def kafka_producer(self, config=None):
        return confluent_kafka.Producer(self.kafka.config(config))

    def transactional_producer(self, bootstrap):
        producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "transactional.id": "checkout", "compression.type": "lz4"})
        producer.init_transactions(ENGINE_TIMEOUT_S)
        return producer

    def transact(self, producer, name, end):
        """Two records in each partition of `orders`. `end` is None to leave the transaction open."""
        producer.begin_transaction()
        for partition in range(3):
            produce(producer, "orders", f"{name} a", f"{name} b", partition=partition)
        if end is not None:
            end(PATIENCE_S)

    def mirror(self, command, *arguments):
        return run_cli("mirror", command, "--from", f"kafka://{self.kafka.address}", "--to", self.cluster.addresses(), *arguments)

    def status(self, topic):
        """Empty while there is no copy."""
        return json.loads(self.mirror("status", "--topics", topic, "-o", "json").stdout or "{}").get("topics", [{}])[0]

    def ends(self, topic):
        return [int(end) for end in self.status(topic).get("end_offsets", [])]

    def holes(self, topic):
        return [(hole["kind"], int(hole["first_offset"]), int(hole["end_offset"])) for hole in self.status(topic)["copy"].get("holes", [])]

    def assert_equal_copies(self, topic, partitions=1):
        for partition in range(partitions):
            self.assertEqual(read_committed(self.gateway.address, topic, partition), read_committed(self.kafka.address, topic, partition))

    # ---- Tests

    def test_the_manual_moves_transactions_and_a_group(self):
        self.kafka.create_topic("orders", 3, {"retention.ms": "86400000", "segment.bytes": "52428800"})
        self.kafka.create_topic("other")
        checkout = self.transactional_producer(self.kafka.address)
        self.transact(checkout, "first", checkout.commit_transaction)
        self.transact(checkout, "aborted", checkout.abort_transaction)
        billing = confluent_kafka.Consumer(self.kafka.config({"group.id": "billing", "auto.offset.reset": "earliest"}))
        billing.subscribe(["orders"])
        billed = [message.value() for message in consume(billing, 6)]

        mirror = self.in_background(self.blocks("1.")[0])
        mirror.wait_until("the aborted records and their marker are a gap", lambda: self.ends("orders") == [6, 6, 6])
        self.kafka.create_topic("orders.late")
        self.kafka.add_partitions("orders.late", 2)
        produce(self.kafka_producer(), "orders.late", b"late", partition=1)
        self.transact(checkout, "second", checkout.commit_transaction)
        billed += [message.value() for message in consume(billing, 6)]
        status, compare = self.blocks("2.")
        mirror.wait_until("committed offsets are copied too", lambda: self.shell(status).returncode == 0)
        self.transact(checkout, "third", None)
        mirror.wait_until("the copies have caught up", lambda: self.ends("orders") == [9, 9, 9] and self.ends("orders.late") == [0, 1])

        self.assertRegex(said(self.shell(status)), r"\norders +copying +6 ")
        from_kafka, from_gateway = (said(self.shell(line)) for line in compare.splitlines())
        self.assertEqual(from_kafka, "0 first a\n1 first b\n6 second a\n7 second b\n")
        self.assertEqual(from_gateway, from_kafka)
        self.assertNotEqual(self.try_kcat("-P", "-t", "orders", stdin=b"too early\n").returncode, 0)

        promote, = self.blocks("3.")
        refused = self.shell(promote.strip() + " --wait 1s")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("open transaction", refused.stderr)
        checkout.commit_transaction(PATIENCE_S)
        billing.close()  # commits the offsets behind "second"
        said(self.shell(promote))
        mirror.stop()
        self.assertRegex(said(self.mirror("verify", "--topics", "orders*")), r"\norders +equal +18 ")
        self.assert_equal_copies("orders", 3)
        self.assert_equal_copies("orders.late", 2)
        listed = self.client.admin.ListTopics(admin_pb2.ListTopicsRequest(), timeout=PATIENCE_S)
        topics = {topic.topic.name: topic for topic in listed.topics}
        self.assertNotIn("other", topics)
        wanted = {"retention_ms": "86400000", "kafka.segment.bytes": "52428800", "key_placement": "free", "transactions": "true"}
        self.assertEqual({name: topics["orders"].config[name] for name in wanted}, wanted)

        rest = sorted(said(self.shell(self.blocks("4.")[0])).splitlines())
        third = [f"{partition} {record}" for partition in range(3) for record in ("9 third a", "10 third b")]
        self.assertEqual(rest, sorted([*third, "0 12 a new order"]))
        self.assertEqual(sorted(billed), sorted(3 * [b"first a", b"first b", b"second a", b"second b"]))
        checkout = self.transactional_producer(self.gateway.address)
        self.transact(checkout, "aborted here", checkout.abort_transaction)
        self.transact(checkout, "fourth", checkout.commit_transaction)

        properties, command = self.blocks("The way back")
        (self.work / "mm2.properties").write_text(properties + MIRRORMAKER_ONE_REPLICA)
        mirrormaker = self.in_background(command)
        mirrormaker.wait_until("Kafka has the topic", lambda: self.kafka.partition_count("flotilla.orders") == 3)
        mirrormaker.wait_until("Kafka has the records", lambda: len(read_committed(self.kafka.address, "flotilla.orders")) >= 9)
        self.assertEqual([record[2].decode() for record in read_committed(self.kafka.address, "flotilla.orders")],
                         ["first a", "first b", "second a", "second b", "third a", "third b", "a new order", "fourth a", "fourth b"])

    def test_nulls_headers_timestamps_and_codecs_survive(self):
        for topic, timestamps in (("fields.create", "CreateTime"), ("fields.append", "LogAppendTime")):
            self.kafka.create_topic(topic, config={"message.timestamp.type": timestamps, "retention.ms": "-1"})
            for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
                producer = self.kafka_producer({"compression.type": codec})
                produce(producer, topic, None, b"", codec * 500, key=b"", timestamp=2_000_000)
                produce(producer, topic, b"older", headers=[("null", None), ("empty", b""), ("null", b"twice")], timestamp=1_000_000)
        said(self.mirror("run", "--topics", "fields.*", "--until-end"))
        self.assert_equal_copies("fields.create")
        self.assert_equal_copies("fields.append")
        said(self.mirror("run", "--topics", "fields.*", "--until-end"))  # the last records compare as equal
        said(self.mirror("verify", "--topics", "fields.*"))

    def test_old_records_that_kafka_serves_get_a_whole_retention_period_and_a_compaction_lag_is_kept(self):
        lag_ms = str(30 * 86_400_000)  # Kafka measures it by the records' timestamps
        # Two topics, because Kafka's cleaner also applies the retention of a topic that has both policies.
        self.kafka.create_topic("old.deleted")
        self.kafka.create_topic("old.compacted", config={"cleanup.policy": "compact", "min.compaction.lag.ms": lag_ms})
        now_ms = int(time.time() * 1000)
        for days, producer in ((10, self.kafka_producer()), (0, self.kafka_producer())):
            for topic in ("old.deleted", "old.compacted"):
                produce(producer, topic, f"{days} days", key="same", timestamp=now_ms - days * 86_400_000)
            said(self.mirror("run", "--topics", "old.*", "--until-end"))
        for topic in ("old.deleted", "old.compacted"):
            self.assert_equal_copies(topic)
            self.assertEqual(self.client.values(topic), [b"10 days", b"0 days"])
        self.assertGreaterEqual(self.client.fetch("old.deleted").batches[0].append_timestamp_ms, now_ms - 3_600_000)
        self.assertEqual(described(self.client, "old.compacted").config["compaction_lag_ms_min"], lag_ms)

    def test_a_header_name_in_latin_1_or_with_a_nul_stops_its_partition_until_it_is_skipped(self):
        self.kafka.create_topic("names")
        with KafkaConnection(self.kafka.address) as connection:  # confluent_kafka would refuse or truncate the names
            for name in (b"first", "größe".encode("latin-1"), b"between", b"cut\0off", b"last"):
                self.assertEqual(raw_produce(connection, "names", record_batch(name, headers=[(name, b"1")])).error, 0)
        run = ("run", "--topics", "names", "--until-end")
        accept = ("mirror", "resolve", "--to", self.cluster.addresses(), "--topics", "names", "--accept", "--yes")
        for offset, copied in ((1, [b"first"]), (3, [b"first", b"between"])):
            done = self.mirror(*run)
            self.assertIn(f"offset {offset} was not representable", done.stdout + done.stderr)
            self.assertEqual((done.returncode, self.client.values("names")), (UNHEALTHY, copied))
            said(run_cli(*accept))
        said(self.mirror(*run))
        said(self.mirror("verify", "--topics", "names"))
        self.assertEqual(self.client.values("names"), [b"first", b"between", b"last"])

    def test_a_record_that_is_too_large_even_when_compressed_is_a_hole(self):
        limit = str(20 << 20)
        self.kafka.create_topic("large", config={"max.message.bytes": limit})
        producer, fitting = self.kafka_producer({"message.max.bytes": limit}), bytes(9 << 20)
        for value in (fitting, random.Random(1).randbytes(9 << 20), b"last"):
            producer.produce("large", value)
            self.assertEqual(producer.flush(ENGINE_TIMEOUT_S), 0)
        done = self.mirror("run", "--topics", "large", "--until-end", "--skip-holes")
        self.assertIn("offset 1 was not representable", done.stdout + done.stderr)
        self.assertEqual((done.returncode, self.client.values("large")), (UNHEALTHY, [fitting, b"last"]))

    def test_a_timestamp_before_1970_is_kept(self):
        self.kafka.create_topic("early")
        with KafkaConnection(self.kafka.address) as connection:
            self.assertEqual(raw_produce(connection, "early", record_batch(b"v", timestamp_ms=-5000)).error, 0)
        said(self.mirror("run", "--topics", "early", "--until-end"))
        self.assertEqual([record.timestamp_ms for _, record in self.client.read("early")[0]], [-5000])

    def test_a_topic_that_has_outgrown_its_copy_stops_and_writes_after_a_promotion_are_reported(self):
        for topic in ("outgrown", "promoted"):
            self.kafka.create_topic(topic)
            produce(self.kafka_producer(), topic, *"ab")
        said(self.mirror("run", "--topics", "outgrown,promoted", "--until-end"))
        self.kafka.delete_topic("outgrown")
        self.kafka.create_topic("outgrown")
        produce(self.kafka_producer(), "outgrown", *"xyz")
        self.assertIn("offset 0 differs", self.mirror("verify", "--topics", "outgrown").stdout)
        self.assertEqual(self.mirror("run", "--topics", "outgrown", "--until-end").returncode, UNHEALTHY)
        self.assertEqual(self.client.values("outgrown"), [b"a", b"b"])

        said(self.mirror("promote", "--topics", "promoted", "--yes"))
        said(self.mirror("status", "--topics", "promoted"))
        produce(self.kafka_producer(), "promoted", "late")
        self.assertEqual(self.mirror("status", "--topics", "promoted").returncode, UNHEALTHY)

    def test_the_offsets_of_a_streams_group_are_copied(self):
        self.kafka.create_topic("streamed")
        produce(self.kafka_producer(), "streamed", *"ab")
        application = self.in_background(f'java -cp "$KAFKA_HOME/libs/*" {HERE}/StreamsGroup.java {self.kafka.address} {self.work}/state')

        def copied():
            said(self.mirror("run", "--topics", "streamed", "--until-end"))
            return committed(self.client, "streaming") == {("streamed", 0): 2}

        application.wait_until("the offset is copied", copied)

    def test_compacted_records_are_gaps(self):
        self.kafka.create_topic("prices", config={"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"})
        producer = self.kafka_producer()
        for key, value in (("kept", "1"), ("changed", "1"), ("deleted", "1"), ("changed", "2"), ("deleted", None)):
            produce(producer, "prices", value, key=key)

        def compacted():
            produce(producer, "prices", "rolls the segment", key="filler")
            return [record[0] for record in read_committed(self.kafka.address, "prices")][:3] == [0, 3, 4]

        wait_until("Kafka has compacted the topic", compacted, ENGINE_TIMEOUT_S)
        said(self.mirror("run", "--topics", "prices", "--until-end"))
        self.assertEqual([record[:3] for record in read_committed(self.gateway.address, "prices")][:3],
                         [(0, b"kept", b"1"), (3, b"changed", b"2"), (4, b"deleted", None)])
        self.assertEqual(self.holes("prices"), [])

    def test_records_that_kafka_deleted_first_are_a_hole(self):
        self.kafka.create_topic("trimmed")
        produce(self.kafka_producer(), "trimmed", *"abc")
        self.delete_records("trimmed", before=1)
        said(self.mirror("run", "--topics", "trimmed", "--until-end"))
        self.assertEqual(self.holes("trimmed"), [])
        produce(self.kafka_producer(), "trimmed", *"defg")
        self.delete_records("trimmed", before=6)
        self.assertIn("offsets 3 to 5 were trimmed", self.mirror("run", "--topics", "trimmed", "--until-end").stderr)
        self.assertEqual(self.holes("trimmed"), [("COPY_HOLE_KIND_TRIMMED", 3, 6)])
        self.assertEqual([(record[0], record[2]) for record in read_committed(self.gateway.address, "trimmed")],
                         [(1, b"b"), (2, b"c"), (6, b"g")])

    def delete_records(self, topic, before):
        partitions = [{"topic": topic, "partition": 0, "offset": before}]
        (self.work / "delete.json").write_text(json.dumps({"version": 1, "partitions": partitions}))
        said(self.shell('java -cp "$KAFKA_HOME/libs/*" org.apache.kafka.tools.DeleteRecordsCommand '
                        f"--bootstrap-server {self.kafka.address} --offset-json-file delete.json"))

    def test_a_topic_that_was_created_again_stops(self):
        self.kafka.create_topic("again")
        produce(self.kafka_producer(), "again", *"abc")
        mirror = self.start_mirror("again")
        mirror.wait_until("the topic is copied", lambda: self.ends("again") == [3])
        self.kafka.delete_topic("again")
        self.kafka.create_topic("again")
        produce(self.kafka_producer(), "again", "x")
        mirror.wait_until("the topic has stopped", lambda: self.holes("again"))
        produce(self.kafka_producer(), "again", *"yzzy")
        self.assertEqual(self.holes("again")[0][0], "COPY_HOLE_KIND_RECREATED")
        self.assertEqual(self.mirror("run", "--topics", "again", "--until-end").returncode, UNHEALTHY)
        self.assertEqual(self.client.values("again"), [b"a", b"b", b"c"])

    def start_mirror(self, topic):
        clusters = f"--from kafka://{self.kafka.address} --to {self.cluster.addresses()}"
        return self.in_background(f"flotilla mirror run {clusters} --topics {topic}")

    def test_the_copy_is_equal_after_kafka_a_node_and_the_mirror_were_killed(self):
        self.kafka.create_topic("faults", 3)
        producer = self.kafka_producer({"enable.idempotence": True})
        mirror = self.start_mirror("faults")

        def write(name):
            for partition in range(3):
                produce(producer, "faults", *(f"{name} {number}".ljust(500) for number in range(2000)), partition=partition)

        write("before")
        mirror.wait_until("the copy has records", lambda: sum(self.ends("faults")) > 0)
        self.kafka.kill()
        self.kafka.start()
        write("after Kafka")
        mirror.wait_until("the same mirror continues", lambda: self.ends("faults") == [4000] * 3)
        leader = self.cluster.leader_of("faults")
        write("before the node")
        leader.kill()
        write("after the node")
        mirror.wait_until("the same mirror continues", lambda: self.ends("faults") == [8000] * 3)
        write("before the mirror")
        mirror.kill()
        self.cluster.heal()
        said(self.mirror("run", "--topics", "faults", "--until-end"))
        self.assert_equal_copies("faults", 3)

    def test_an_unreachable_kafka_is_named(self):
        with socket.socket() as not_listening:
            not_listening.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{not_listening.getsockname()[1]}"
            done = run_cli("mirror", "run", "--from", f"kafka://{address}", "--to", self.cluster.addresses(), "--until-end",
                           "--timeout", "2s")
        self.assertNotEqual(done.returncode, 0)
        self.assertRegex(done.stderr, f"{address}.*Connection refused")


class MirrorFromKafka3Test(MirrorFromKafkaTest):
    MAVEN_OPTIONS = ("-Dkafka.version=3.9.1",)
    test_the_offsets_of_a_streams_group_are_copied = None  # Kafka 3 has no such groups


if __name__ == "__main__":
    main("kcat")
