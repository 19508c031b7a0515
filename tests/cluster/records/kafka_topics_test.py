"""What the Kafka gateway needs of topics, through the gRPC API and the CLI, and through every node."""
import json
import subprocess
import unittest

from calls import TIMEOUT_S, failing, text_of
from flotilla.v1 import admin_pb2, consume_pb2, produce_pb2, records_pb2
from nodes import SANITIZED, cli
from scene import ClusterTest, long_scene, main

FREE = {"cleanup": "compact", "key_placement": "free"}
WRAP = 1 << 31


def lz4_of_empty_records(count):
    """An LZ4 frame of one block: one empty record, a match that repeats it, and three more as the closing literals."""
    extra = 2 * (count - 4) - 4 - 15  # of the match's length, beyond what its token holds
    block = b"\x2f\x0a\x00\x02\x00" + b"\xff" * (extra // 255) + bytes([extra % 255]) + b"\x60" + b"\x0a\x00" * 3
    return b"\x04\x22\x4d\x18\x60\x70\x73" + len(block).to_bytes(4, "little") + block + bytes(4)


class KafkaTopicsTest(ClusterTest):
    def produce(self, batch, node=None, **item):
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[produce_pb2.ProduceItem(batch=batch, **item)])
        return (node or self.nodes[0]).client.produce.Produce(request, timeout=TIMEOUT_S).results[0]

    def put(self, key, value, node=None, **item):
        return self.produce({"records": {"records": [{"key": key, "value": value}]}}, node, **item)

    def lookup(self, key, node=None, **request):
        request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[key], **request)
        (result,) = (node or self.nodes[0]).client.consume.Lookup(request, timeout=TIMEOUT_S).results
        self.assertFalse(result.HasField("error"), text_of(result.error))
        return result.record.record.value if result.HasField("record") else None

    def scan(self, node=None, page_size=1, **fields):
        request, found = consume_pb2.ScanRequest(topic={"name": self.topic}, page_size=page_size, **fields), []
        while True:
            page = (node or self.nodes[0]).client.consume.Scan(request, timeout=TIMEOUT_S)
            found += [(stored.record.key, stored.record.value) for stored in page.records]
            if not page.next_page_token:
                return found
            request.page_token = page.next_page_token

    def flotilla(self, *arguments, stdin="", succeeds=True):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode == 0, succeeds, done.stderr)
        return done

    # --- Free key placement

    def test_each_partition_has_its_own_newest_record_of_a_key(self):
        self.create_topic(2, config=FREE)
        self.client.admin.AddPartitions(admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=3), timeout=TIMEOUT_S)
        for partition, node in enumerate(self.nodes):
            for key, value in ((b"a", b"old"), (b"a", b"%d" % partition), (b"b", b"b"), (b"c", b"c")):
                self.assert_written(self.put(key, value, node, partition=partition))
        self.assert_written(self.put(b"c", None, partition=1))
        for node in self.nodes:
            self.assertEqual([self.lookup(b"a", node, partition=partition) for partition in range(3)], [b"0", b"1", b"2"])
            self.assertEqual([self.lookup(b"c", node, partition=partition) for partition in range(3)], [b"c", None, b"c"])
            self.assertEqual(self.scan(node, partition=1), [(b"a", b"1"), (b"b", b"b")])
        self.assertEqual(self.flotilla("get", self.topic, "a", "-p", "2").stdout, "2\n")
        self.assertEqual(self.flotilla("scan", self.topic, "-p", "1").stdout, "a\t1\nb\tb\n")

    def test_a_condition_checks_only_its_partition(self):
        self.create_topic(2, config=FREE)
        for partition in range(2):
            self.assert_written(self.put(b"k", b"1", partition=partition, expected_key_absent=True), base_offset=0)
        self.assert_written(self.put(b"k", b"2", partition=0, expected_key_offset=0))
        self.assert_error(self.put(b"k", b"3", partition=0, expected_key_offset=0).error, "KEY_CHANGED", actual=1)
        self.assert_written(self.put(b"k", b"2", partition=1, expected_key_offset=0))

    def test_calls_by_key_need_a_partition_if_there_are_several(self):
        self.create_topic(2, config=FREE)
        self.assert_error(self.put(b"k", b"1", expected_key_absent=True).error, "INVALID_ARGUMENT", "key_placement=free", field="partition")
        for read in (lambda **request: self.lookup(b"k", **request), self.scan):
            with failing() as failure:
                read()
            self.assert_error(failure.error, "INVALID_ARGUMENT", "key_placement=free", field="partition")
            for partition in (-1, 2):
                with failing() as failure:
                    read(partition=partition)
                self.assert_error(failure.error, "PARTITION_NOT_FOUND")
        self.assertIn("--partition", self.flotilla("get", self.topic, "k", succeeds=False).stderr)
        self.assert_error(self.client.write(self.topic, b"no key").error, "INVALID_ARGUMENT", "has no key")

    def test_one_partition_need_not_be_named(self):
        self.create_topic(1, config=FREE)
        self.assert_written(self.put(b"k", b"1", expected_key_absent=True))
        for node in self.nodes:
            self.assertEqual((self.lookup(b"k", node), self.scan(node)), (b"1", [(b"k", b"1")]))

    def test_the_cli_says_that_freeing_the_placement_is_final(self):
        self.create_topic(2, config={"cleanup": "compact"})
        self.assertIn("cannot be changed back", self.flotilla("topic", "alter", self.topic, "--set", "key_placement=free").stderr)

    # --- Records

    def test_wrapping_sequences_are_deduplicated_through_every_node(self):
        self.create_topic()
        producer = self.client.produce.InitProducer(produce_pb2.InitProducerRequest(), timeout=TIMEOUT_S).producer_id
        batch = {"producer_id": producer, "sequence_wraps": True}
        for epoch, writer in enumerate(self.nodes):  # as Kafka's producers do, it raises its epoch without InitProducer
            self.assert_written(writer.client.write(self.topic, b"x", producer_epoch=epoch, **batch), base_offset=epoch)
            for node in self.nodes:
                self.assertTrue(self.assert_written(node.client.write(self.topic, b"x", producer_epoch=epoch, **batch), epoch).deduplicated)
        self.assert_error(self.client.write(self.topic, b"y", base_sequence=1, **batch).error, "FENCED")
        self.assert_error(self.client.write(self.topic, b"y", base_sequence=WRAP, **batch).error, "INVALID_ARGUMENT", WRAP - 1)

    def test_a_null_header_value_differs_from_an_empty_one(self):
        self.create_topic(config=FREE)
        headers = [{"key": "null", "value": None}, {"key": "empty", "value": ""}]
        self.flotilla("produce", self.topic, "--jsonl", stdin=json.dumps({"key": "k", "value": "v", "headers": headers}))
        ((_, record),) = self.client.read(self.topic)[0]
        self.assertEqual(list(record.headers), [records_pb2.Header(key="null", value_is_null=True), records_pb2.Header(key="empty")])
        self.assertEqual(json.loads(self.flotilla("consume", self.topic, "--until-end", "--json").stdout)["headers"], headers)
        self.assertEqual(self.flotilla("get", self.topic, "k", "-f", "%h").stdout, "null,empty=")

    def test_an_offset_by_time_comes_with_its_timestamp_through_every_node(self):
        self.create_topic()
        self.assert_written(self.produce({"records": {"records": [{"timestamp_ms": 0}, {"timestamp_ms": 20}]}}, partition=0))
        positions = [{"timestamp_ms": 0}, {"timestamp_ms": 5}, {"timestamp_ms": 21}, {"offset": 1}]
        request = consume_pb2.ListOffsetsRequest(items=[{"topic": {"name": self.topic}, "position": position} for position in positions])
        for node in self.nodes:
            results = node.client.consume.ListOffsets(request, timeout=TIMEOUT_S).results
            found = [(result.offsets.offset, result.timestamp_ms if result.HasField("timestamp_ms") else None) for result in results]
            self.assertEqual(found, [(0, 0), (1, 20), (2, None), (1, None)])

    # --- Settings

    def test_describe_labels_the_size_of_an_empty_topic(self):
        self.create_topic()
        described = self.flotilla("topic", "describe", self.topic).stdout
        self.assertRegex(described, r" 0 +0 +(\d+B)\ntotal size \1\n", "the log holds Raft's entries, once the store has measured it")

    def test_kafka_configs_are_returned_and_marked_as_without_effect(self):
        self.flotilla("topic", "create", self.topic, "-p", "1", "--set", "kafka.segment.bytes=010")
        request = admin_pb2.GetConfigRequest(resource={"topic": {"name": self.topic}})
        entries = self.client.admin.GetConfig(request, timeout=TIMEOUT_S).entries
        self.assertEqual([(entry.name, entry.value) for entry in entries if entry.without_effect], [("kafka.segment.bytes", "010")])
        self.assertRegex(self.flotilla("topic", "describe", self.topic).stdout, r"kafka\.segment\.bytes +010 +topic \(without effect\)")
        self.assertNotIn("kafka.segment", self.flotilla("topic", "alter", self.topic, "--unset", "kafka.segment.bytes").stdout)

    # --- Large numbers

    @long_scene
    def test_nodes_lead_more_than_a_thousand_partitions_each(self):
        self.create_topic(replication_factor=1)
        subscription = self.client.consume.Subscribe(consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}]), timeout=300)
        next(subscription)
        self.addCleanup(self.flotilla, "topic", "delete", self.topic, "--now", "--yes")
        self.client.admin.AddPartitions(admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=3300), timeout=120)
        with failing() as failure:
            list(subscription)
        self.assert_error(failure.error, "LIMIT_EXCEEDED", "in one subscription")
        self.cluster.wait_until_healthy()

    @long_scene
    def test_a_scan_covers_more_partitions_than_it_asks_at_a_time(self):
        self.create_topic(600, replication_factor=1, config={"cleanup": "compact"})
        self.addCleanup(self.flotilla, "topic", "delete", self.topic, "--now", "--yes")
        keys = [b"%03d" % number for number in range(200)]
        self.assert_written(self.produce({"records": {"records": [{"key": key, "value": b""} for key in keys]}}))
        self.assertEqual(self.scan(page_size=150), [(key, b"") for key in keys])

    @long_scene
    @unittest.skipIf(SANITIZED, "2^31 records take too long under sanitizers")
    def test_a_producer_wraps_through_a_forwarding_node(self):
        self.create_topic()
        follower = self.cluster.others(self.cluster.leader_of(self.topic))[0]
        producer = self.client.produce.InitProducer(produce_pb2.InitProducerRequest(), timeout=TIMEOUT_S).producer_id
        count = 1 << 20
        batch = records_pb2.RecordBatch(producer_id=producer, sequence_wraps=True, codec=records_pb2.CODEC_LZ4, record_count=count,
                                        uncompressed_bytes=2 * count, compressed_records=lz4_of_empty_records(count))
        for offset, duplicate in [(first, False) for first in range(0, WRAP + count, count)] + [(WRAP - count, True), (WRAP, True)]:
            batch.base_sequence = offset % WRAP
            self.assertEqual(self.assert_written(self.produce(batch, follower, partition=0), offset).deduplicated, duplicate)


if __name__ == "__main__":
    main()
