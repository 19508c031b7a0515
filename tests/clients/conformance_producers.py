"""Partitions and offsets of records, explicit partitions, compression, and compacted topics."""

from conformance import OnNodes, in_each_language
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, records_pb2
from partitioner import partition_of

CODECS = [records_pb2.CODEC_LZ4, records_pb2.CODEC_ZSTD]


class ProducersTest(OnNodes):
    NODES = 1

    def send(self, codec, records):
        """Sends (key, value, partition or ""), and checks each result against the topic. Returns the results."""
        producer = self.start("write", codec)
        for record in records:
            producer.say(" ".join(map(str, record)).strip())
        results = producer.finish()
        self.assertEqual(len(results), len(records))
        stored = {f"{p} {offset}": one.value.decode() for p, found in self.client.read(self.topic).items() for offset, one in found}
        written = [(record, result) for record, result in zip(records, results) if result[0].isdigit()]
        self.assertEqual({result: value for (_, value, _), result in written}, stored)
        next_offsets = [0, 0, 0]
        for (key, _, chosen), result in written:
            partition, offset = map(int, result.split())
            if chosen != "" or key != "-":
                self.assertEqual(partition, partition_of(key.encode(), 3) if chosen == "" else chosen)
            self.assertEqual(offset, next_offsets[partition], "the order of a partition is that of send")
            next_offsets[partition] += 1
        return results

    @in_each_language()
    def test_send_returns_partition_and_offset(self):
        self.fill(partitions=3)
        results = self.send("none", [(f"key{i % 17}" if i % 4 else "-", f"v{i}", "") for i in range(200)])
        self.assertEqual([result for result in results if not result[0].isdigit()], [])

    @in_each_language()
    def test_an_explicit_partition_overrides_the_key_and_a_missing_one_fails_alone(self):
        self.fill(partitions=3)
        records = [(f"key{i % 5}", f"v{i}", i % 3 if i % 2 else "") for i in range(60)]
        records[31] = ("-", "nowhere", 3)
        results = self.send("none", records)
        self.assertEqual({i: result for i, result in enumerate(results) if not result[0].isdigit()}, {31: "PARTITION_NOT_FOUND"})

    @in_each_language(but=["python"])  # Debian's Python has no codec by default
    def test_compressed_batches_are_stored_compressed_and_are_read_back(self):
        self.fill(partitions=3)
        records = [(f"key{i % 17}" if i % 4 else "-", f"v{i}" + "-again" * 100, "") for i in range(100)]
        results = self.send("any", records)
        batches = [batch for p in range(3) for batch in self.client.fetch(self.topic, p, accepted_codecs=CODECS).batches]
        self.assertEqual([batch.base_offset for batch in batches if batch.codec not in CODECS], [])
        expected = [f"{result} {value}" for result, (_, value, _) in zip(results, records)]
        self.assertCountEqual(self.start("read", "earliest").finish(), expected)
        self.assertCountEqual(self.talk_to("member", "manual").poll(100), expected)


class KeysTest(OnNodes):
    NODES = 1

    def open(self, outcome="created"):
        keys = self.talk_to("keys")
        keys.driver.expect(outcome)
        return keys

    @in_each_language()
    def test_a_compacted_topic_is_created_once_and_is_read_and_written_by_key(self):
        keys = self.open()
        topic = self.client.admin.GetTopic(admin_pb2.GetTopicRequest(topic={"name": self.topic}), TIMEOUT_S).topic
        self.assertEqual((topic.partition_count, topic.config["cleanup"]), (3, "compact"))
        self.assertEqual(keys.ask("get a"), [])
        self.assertEqual(keys.ask("put a old") + keys.ask("put a new"), ["0", "1"])
        self.assertEqual(self.open("exists").ask("get a"), ["1 new"])
        self.assertEqual(keys.ask("delete a") + keys.ask("get a"), ["2"])

    @in_each_language()
    def test_compare_and_set_writes_only_over_what_was_read(self):
        keys = self.open()
        self.assertEqual(keys.ask("put a one absent"), ["0"])
        self.assertEqual(keys.attempt("put a two absent"), ([], "KEY_CHANGED"))
        self.assertEqual(keys.ask("put a two 0"), ["1"])
        for stale in ("put a three 0", "delete a 0"):
            self.assertEqual(keys.attempt(stale), ([], "KEY_CHANGED"))
        self.assertEqual(keys.ask("get a"), ["1 two"])
        self.assertEqual(keys.ask("delete a 1") + keys.ask("put a four absent"), ["2", "3"])

    @in_each_language()
    def test_a_scan_returns_all_pages_of_a_prefix_in_key_order(self):
        keys = self.open()
        names = [f"user/{i:04}" for i in range(1200)]
        self.write_records(*({"key": name.encode(), "value": b"v"} for name in ["other", *names]))
        keys.ask(f"delete {names.pop(7)}")
        self.assertEqual(keys.ask("scan user/"), [f"{name} v" for name in names])
