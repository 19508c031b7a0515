"""The record loop, records that fail alone, the end of a program, and traces."""

import drivers
from conformance import OnNodes, in_each_language
from drivers import Driver
from nodes import wait_until


class RecordsTest(OnNodes):
    NODES = 1

    @in_each_language()
    def test_the_record_at_which_a_loop_is_left_comes_again(self):
        self.fill(*"0123456789")
        self.assertEqual(self.start("consume", "5").finish(), list("012345"))
        self.assertEqual(self.start("consume", "9").finish(), list("56789"))

    @in_each_language()
    def test_a_handler_may_take_longer_than_the_session(self):
        self.fill("slow", "last")
        first = self.start("consume")
        first.expect("slow")
        second = self.start("consume")
        wait_until("the last record is handled", lambda: "last" in first.lines + second.lines)
        self.assertEqual(first.lines + second.lines, ["slow", "last"])

    @in_each_language(but=["cpp"])
    def test_a_record_that_is_too_large_fails_alone(self):
        self.create_topic(replication_factor=1, config={"record_bytes_max": "2000"})
        told = self.start("send", 1, 2, 3000, 3, 4000, 4).finish()
        self.assertEqual(told, ["written", "written", "RECORD_TOO_LARGE", "written", "RECORD_TOO_LARGE", "written"])
        self.assertEqual(list(map(len, self.client.values(self.topic))), [1, 2, 3, 4])

    @in_each_language(but=["cpp"])
    def test_generated_stubs_are_connected_and_tell_reasons(self):
        told = self.start("create").finish() + self.start("create").finish()
        self.assertEqual(told, ["written", "TOPIC_EXISTS"])

    @in_each_language(but=["cpp", "go", "asyncio"])  # their producers are always closed
    def test_a_program_that_ends_without_close_has_sent_its_records(self):
        self.fill()
        self.start("pour", 1000, 10).finish()
        self.assertEqual(len(self.client.values(self.topic)), 1 + 1000)

    @in_each_language(but=["cpp", "python"])  # Debian has no OpenTelemetry for them
    def test_a_trace_goes_on_from_the_record_that_is_read_to_the_one_that_is_sent(self):
        self.fill()
        self.client.create_topic(f"{self.topic}.out", 1, 1)
        trace = {"traceparent": b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": b"shop=7"}
        given = {b"traced": trace, b"plain": {}, b"broken": {"traceparent": b"\xff-"}, b"last": {}}
        records = [
            {"value": value, "headers": [{"key": name, "value": text} for name, text in headers.items()]}
            for value, headers in given.items()
        ]
        self.write_records(*records)
        command = drivers.command_of(self.language, java_jars=["driver.jar", "dependency/*"])
        self.enterContext(Driver(command, "relay", self.cluster.addresses(), self.topic)).finish()
        relayed = [record for _, record in self.client.read(f"{self.topic}.out")[0]]
        self.assertEqual([{header.key: header.value for header in one.headers} for one in relayed], [trace, {}, {}])
