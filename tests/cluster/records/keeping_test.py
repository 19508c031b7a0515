"""Topic settings: compression, expiring keys, and subscriptions that fall behind the log start offset."""
import time

from calls import TIMEOUT_S
from flotilla.v1 import consume_pb2, produce_pb2, records_pb2
from looks import flotilla, metric
from nodes import wait_until
from scene import ClusterTest, main

TEXTS = [b"%d again and again " % number * 20 for number in range(10)]
CODECS = {"lz4": records_pb2.CODEC_LZ4, "zstd": records_pb2.CODEC_ZSTD}


class KeepingTest(ClusterTest):
    def alter(self, *arguments, **options):
        return flotilla(self.cluster, "topic", "alter", self.topic, *arguments, **options)

    def stored_codec(self, offset):
        return self.client.fetch(self.topic, offset=offset, accepted_codecs=CODECS.values()).batches[0].codec

    def test_plain_batches_are_compressed_and_readers_notice_nothing(self):
        for name, codec in CODECS.items():
            self.topic += name
            self.create_topic(config={"compression": name})
            for node in self.nodes:
                written = self.assert_written(node.client.write(self.topic, *TEXTS))
                self.assertEqual(self.stored_codec(written.base_offset), codec)
            self.client.write(self.topic, b"x")
            self.assertNotIn(self.stored_codec(30), CODECS.values(), "it would have grown")
            self.assertEqual(self.client.values(self.topic), TEXTS * 3 + [b"x"])
            printed = flotilla(self.cluster, "consume", self.topic, "--until-end")
            self.assertEqual(printed.encode().splitlines(), TEXTS * 3 + [b"x"])

    def test_the_limit_of_a_batch_is_for_what_was_sent(self):
        self.create_topic(config={"compression": "zstd", "batch_bytes_max": "2000"})
        self.assert_error(self.client.write(self.topic, *TEXTS).error, "LIMIT_EXCEEDED", limit=2000)

    def test_a_repeated_sequence_is_compared_as_it_was_sent(self):
        self.create_topic(config={"compression": "zstd"})
        producer = self.client.produce.InitProducer(produce_pb2.InitProducerRequest(), timeout=TIMEOUT_S)
        who = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
        for name in ("zstd", "lz4", "none"):
            self.alter("--set", f"compression={name}")
            self.assert_written(self.client.write(self.topic, *TEXTS, **who), base_offset=0)
            self.assert_written(self.client.write(self.topic, *TEXTS[4:], base_sequence=4, **who), base_offset=4)
            self.assert_error(self.client.write(self.topic, *reversed(TEXTS), **who).error, "SEQUENCE_REUSED")
        self.assertEqual(self.client.values(self.topic), TEXTS)

    def test_a_compacted_topic_expires_old_keys_once_retention_is_set(self):
        self.addCleanup(flotilla, self.cluster, "cluster", "config", "--unset", "topic.compression")
        flotilla(self.cluster, "cluster", "config", "--set", "topic.compression=lz4")  # before feature level 5 compacted topics ignore it
        self.create_topic(config={"cleanup": "compact"})
        flotilla(self.cluster, "produce", self.topic, "--key-delimiter", "=", stdin=f"a={'1' * 500}\nb=2\nc=3\n")
        self.assertEqual(flotilla(self.cluster, "scan", self.topic, "--after", "a"), "b\t2\nc\t3\n")
        self.assertIn("cleanup=delete,compact", self.alter("--retention", "1h", fails=True))
        self.alter("--set", "cleanup=delete,compact", "--retention", "1h")
        expiry = wait_until("an expiry", lambda: metric(self.cluster, "flotilla_partition_next_expiry_timestamp_seconds", self.topic))
        self.assertAlmostEqual(expiry, time.time() + 3600, delta=60)
        wait_until("compaction is counted", lambda: metric(self.cluster, "flotilla_cleanings_total", self.topic))
        self.alter("--retention", "1s")
        wait_until("the keys are gone", lambda: flotilla(self.cluster, "scan", self.topic) == "")
        self.assertEqual(self.client.values(self.topic), [])

    def test_a_subscription_may_skip_trimmed_records(self):
        self.create_topic()
        for number in range(12):
            self.client.write(self.topic, b"%02d" % number * 150_000)
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], until_end=True, skip_trimmed=True, credit_bytes=1)
        streams = [node.client.consume.Subscribe(request, timeout=60) for node in self.nodes]
        ids = [next(stream).started.subscription_id for stream in streams]
        flotilla(self.cluster, "topic", "trim", self.topic, "-p", "0", "--before", "10", "--yes")
        for node, stream, subscription in zip(self.nodes, streams, ids):
            grant = consume_pb2.GrantCreditRequest(subscription_id=subscription, total_bytes=1 << 30)
            node.client.consume.GrantCredit(grant, timeout=TIMEOUT_S)
            offsets = [batch.base_offset for event in stream for batch in event.batches.batches]
            self.assertEqual([offset for offset in offsets if offset > 5], [10, 11])
        late = ("consume", self.topic, "--from", "3", "--until-end", "-f", "%o ")
        self.assertIn("OFFSET_OUT_OF_RANGE", flotilla(self.cluster, *late, fails=True))
        self.assertEqual(flotilla(self.cluster, *late, "--skip-trimmed"), "10 11 ")


if __name__ == "__main__":
    main()
