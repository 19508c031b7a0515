"""Reading without a group."""

from conformance import OnNodes, in_each_language
from calls import TIMEOUT_S
from conformance_consumers import lines
from flotilla.v1 import admin_pb2


class ReadersTest(OnNodes):
    NODES = 1

    @in_each_language()
    def test_a_reader_reads_to_the_end_from_the_start_an_offset_or_a_time(self):
        self.fill()
        self.write_records(*({"value": str(i).encode(), "timestamp_ms": 1_700_000_000_000 + 1000 * i} for i in range(10)))
        for start, first in (("earliest", 0), ("offset:4", 4), ("time:1700000006500", 7), ("latest", 10)):
            self.assertEqual(self.start("read", start).finish(), lines(range(first, 10)), start)
        beyond = self.start("read", "offset:11")
        self.assertEqual(beyond.end(), 1)
        self.assertIn("OFFSET_OUT_OF_RANGE", beyond.errors())

    @in_each_language()
    def test_a_reader_reads_all_partitions_or_the_chosen_one(self):
        self.fill(0, 1, partitions=3)
        self.write(0, partition=2)
        self.assertCountEqual(self.start("read", "earliest").finish(), lines([0, 1]) + lines([0], partition=2))
        self.assertEqual(self.start("read", "earliest", 2).finish(), lines([0], partition=2))

    @in_each_language()
    def test_a_reader_seeks_pauses_and_finds_new_partitions(self):
        self.fill(*range(5), partitions=2)
        reader = self.talk_to("reader", "earliest")
        self.assertEqual(reader.poll(5), lines(range(5)))
        reader.ask("seek 0 3")
        self.assertEqual(reader.poll(2), lines([3, 4]))
        reader.ask("pause 0")
        self.write(5)
        self.write(0, partition=1)
        self.assertEqual(reader.poll(1) + reader.ask("poll"), lines([0], partition=1))
        reader.ask("resume 0")
        self.assertEqual(reader.poll(1), lines([5]))
        self.client.admin.AddPartitions(admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=3), TIMEOUT_S)
        self.write(0, partition=2)
        self.assertEqual(reader.poll(1), lines([0], partition=2))
        reader.driver.finish()
