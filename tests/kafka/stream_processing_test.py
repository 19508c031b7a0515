"""The Kafka Streams program and the Flink job of the manual, exactly-once while processes are killed."""
import collections
import shutil
import time

from confluent_kafka import TopicPartition

from engine_scene import HERE, JVM_OPTIONS, EngineScene, code_blocks, download_jars, main, manual_section
from gateway_scene import produce

MANUAL = "stream-processing.md"
# Enough to start a compaction in each partition of the changelog.
LONG_WORDS = [str(number).zfill(10_000) for number in range(300)]


class StreamProcessingTest(EngineScene):
    NODES, GATEWAYS = 3, 2

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)

    def section(self, title):
        section = manual_section(MANUAL, title)
        self.assertIn("127.0.0.1:9092", section)
        return section.replace("127.0.0.1:9092", self.client_config()["bootstrap.servers"])

    def java(self, libs, *arguments):
        return self.start_process(["java", *JVM_OPTIONS.split(), "-cp", self.folder / libs / "*", *arguments])

    def write(self, topic, lines):
        for partition in (0, 1):
            self.assert_written(self.client.write(topic, *(line.encode() for line in lines[partition::2]), partition=partition))

    def committed(self, topic):
        """Does not wait for open transactions."""
        return self.kcat("-C", "-t", topic, "-e", "-q", config={"isolation.level": "read_committed"}).decode().splitlines()

    def test_streams_counts_each_word_once(self):
        download_jars("streams", self.folder / "libs")
        self.run_script(code_blocks(self.section("Kafka Streams")))
        expected = collections.Counter("to be or not to be".split())

        def counts():
            return {word: int(count) for word, count in map(str.split, self.committed("counts"))}

        def add_words():
            expected.update(LONG_WORDS)
            self.write("text", LONG_WORDS)

        def changelog_is_compacted():
            """Without compaction it has three records for each long word."""
            return sum(map(len, self.client.read("word-count-totals-changelog").values())) < 3 * len(LONG_WORDS)

        application = self.java("libs", "WordCount.java")
        add_words()
        application.wait_until("the words are counted", lambda: counts() == expected)
        add_words()
        self.gateways[0].kill()
        self.nodes[2].kill()
        application.wait_until("the words are counted without a gateway and a node", lambda: counts() == expected)
        self.cluster.heal()
        add_words()
        application.wait_until("the words are counted a third time", lambda: counts() == expected)
        application.wait_until("the changelog is compacted", changelog_is_compacted)
        add_words()
        application.kill()
        shutil.rmtree(self.work / "state")
        add_words()
        application = self.java("libs", "WordCount.java")
        application.wait_until("the counts are restored from the compacted changelog", lambda: counts() == expected)

    def test_a_versioned_store_restores_its_history_from_the_changelog(self):
        download_jars("streams", self.folder / "libs")
        for topic in ("prices", "orders", "priced"):
            self.client.create_topic(topic, 1)
        producer, start_ms = self.producer(), int(time.time() * 1000) - 60_000
        for seconds, price in ((0, "3"), (20, "5")):
            produce(producer, "prices", price, key="apple", timestamp=start_ms + 1000 * seconds)
        for run, expected in (("first", ["first 3"]), ("restored", ["first 3", "restored 3"])):
            application = self.java("libs", HERE / "VersionedPrices.java", self.client_config()["bootstrap.servers"], self.work / run)
            produce(producer, "orders", run, key="apple", timestamp=start_ms + 10_000)
            application.wait_until("the order has the old price", lambda: self.committed("priced") == expected)
            group = self.consumer({"group.id": "pricing"})
            inputs = [TopicPartition(topic, 0) for topic in ("prices", "orders")]
            application.wait_until("the input is committed", lambda: [row.offset for row in group.committed(inputs)] == [2, len(expected)])
            application.kill()
        self.assertIn("compaction_lag_ms_min", self.flotilla("topic", "describe", "pricing-history-changelog"))

    def test_flink_copies_each_event_once(self):
        download_jars("flink", self.folder / "flink")
        before, sql = self.section("Flink").split("```")[:2]
        self.run_script(code_blocks(before))
        (self.work / "job.sql").write_text(sql.removeprefix("sql"))
        events = ["one", "two", "three"]

        def add_events():
            added = [f"event {len(events) + number}" for number in range(1000)]
            events.extend(added)
            self.write("events", added)

        def copied():
            return set(self.committed("capitals")) == {event.upper() for event in events}

        job = self.java("flink", HERE / "RunSql.java", "job.sql")
        job.wait_until("the first checkpoint is committed", copied)
        add_events()
        self.gateways[0].kill()
        self.nodes[2].kill()
        job.wait_until("the events are copied without a gateway and a node", copied)
        self.cluster.heal()
        add_events()
        job.wait_until("the events are copied", copied)
        self.assertCountEqual(self.committed("capitals"), [event.upper() for event in events])


if __name__ == "__main__":
    main()
