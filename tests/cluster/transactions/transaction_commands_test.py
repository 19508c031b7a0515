"""The CLI finds the transaction that holds readers back, and aborts it."""

from calls import TIMEOUT_S
from command_line_test import CommandLineScene
from flotilla.v1 import group_pb2, group_pb2_grpc, produce_pb2, transaction_pb2, transaction_pb2_grpc
from scene import main


class TransactionCommandsTest(CommandLineScene):
    NODES = 1

    def open_transaction(self, **config):
        """Writes `before`, then `open` in a transaction whose transactional id is the topic's name, then `after`."""
        self.create_topic(replication_factor=1, config={"transactions": "true", **config})
        transactions = transaction_pb2_grpc.TransactionServiceStub(self.client.channel)
        request = transaction_pb2.InitTransactionsRequest(transactional_id=self.topic, timeout_ms=600_000)
        producer = transactions.InitTransactions(request, TIMEOUT_S).producer
        begin = transaction_pb2.BeginRequest(transactional_id=self.topic, producer_id=producer.producer_id)
        transaction_id = transactions.Begin(begin, TIMEOUT_S).producer.transaction_id
        for value, within in ((b"before", 0), (b"open", transaction_id), (b"after", 0)):
            batch = {"records": {"records": [{"key": b"key", "value": value}]}, "producer_id": producer.producer_id if within else 0}
            write = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[{"partition": 0, "batch": batch}], transaction_id=within)
            self.assert_written(self.client.produce.Produce(write, TIMEOUT_S).results[0])
        return str(transaction_id)

    def listed(self, *options):
        return [line.split() for line in self.flotilla("transaction", "list", *options).stdout.splitlines()[1:]]

    def described(self, *name):
        return dict(line.split() for line in self.flotilla("transaction", "describe", *name).stdout.splitlines())

    def test_list_shows_what_holds_readers_back_and_abort_frees_them(self):
        number = self.open_transaction()
        ((shown_id, name, _, _, state, age, timeout_in),) = self.listed("--topic", self.topic)
        self.assertEqual((shown_id, name, state), (number, self.topic, "ongoing"))
        self.assertRegex(f"{age} {timeout_in}", r"^\d\w+ \d+m\d*s?$")
        self.assertEqual(self.listed("--prefix", self.topic, "--older-than", "1h"), [])
        self.assertEqual(self.described(self.topic)["partitions"], f"{self.topic}/0")
        held_back = f"partition 0: last stable offset 1, held back by transaction {number} (transactional id {self.topic}) for "
        self.assertIn(held_back, self.flotilla("topic", "describe", self.topic).stdout)
        stuck = self.flotilla("--timeout", "5s", "consume", self.topic, "--until-end", code=8)
        self.assertEqual(stuck.stdout, "before\n")
        self.assertIn(f"{self.topic}/0: last stable offset 1, held back by transaction {number} ", stuck.stderr)
        self.assertIn(f"`flotilla transaction list --topic {self.topic}` [DEADLINE_EXCEEDED]", stuck.stderr)
        self.assertNotIn("leader", stuck.stderr)
        self.assertIn(f"use --id {number}", self.flotilla("transaction", "describe", number, code=4).stderr)

        self.assertIn("--yes", self.flotilla("transaction", "abort", self.topic, code=2).stderr)
        self.flotilla("transaction", "abort", "--id", number, "--dry-run")
        self.assertEqual(self.described("--id", number)["state"], "ongoing")
        self.flotilla("transaction", "abort", self.topic, "--yes")

        self.assertEqual(self.flotilla("consume", self.topic, "--until-end").stdout, "before\nafter\n")
        self.assertEqual(self.flotilla("consume", self.topic, "--until-end", "--group", self.topic).stdout, "before\nafter\n")
        self.assertEqual(self.described("--id", number)["abort-reason"], "operator")
        self.assertNotIn("held back", self.flotilla("topic", "describe", self.topic).stdout)
        self.assertEqual([row[1] for row in self.listed("--prefix", self.topic, "--all")], [self.topic])

    def test_perf_consume_reports_that_an_open_transaction_keeps_it_from_the_end(self):
        number = self.open_transaction()
        stuck = self.flotilla("--timeout", "5s", "perf", "consume", self.topic, code=8)
        self.assertIn(f"held back by transaction {number} ", stuck.stderr)
        self.assertIn("stopped by --seconds before the end", self.flotilla("perf", "consume", self.topic, "--seconds", "1").stderr)
        self.flotilla("transaction", "abort", self.topic, "--yes")
        self.assertNotIn("before the end", self.flotilla("perf", "consume", self.topic, "--seconds", "60").stderr)

    def test_group_describe_shows_the_open_transaction_and_pending_offsets(self):
        number = self.open_transaction()
        groups = group_pb2_grpc.GroupServiceStub(self.client.channel)
        for offset, within in ((0, 0), (1, int(number))):
            offsets = [{"topic": {"name": self.topic}, "partition": 0, "offset": offset}]
            groups.CommitOffsets(group_pb2.CommitOffsetsRequest(group=self.topic, offsets=offsets, transaction_id=within), TIMEOUT_S)
        said = self.flotilla("group", "describe", self.topic).stderr
        self.assertIn(f"{self.topic}/0: last stable offset 1, held back by transaction {number} ", said)
        self.assertIn(f"{self.topic}/0: pending offset 1 of transaction {number} (transactional id {self.topic}), open for ", said)

    def test_consume_names_the_transaction_whose_pending_offset_withholds_the_partition(self):
        number = self.open_transaction()
        offsets = [{"topic": {"name": self.topic}, "partition": 0, "offset": 1}]
        request = group_pb2.CommitOffsetsRequest(group=self.topic, offsets=offsets, transaction_id=int(number))
        group_pb2_grpc.GroupServiceStub(self.client.channel).CommitOffsets(request, TIMEOUT_S)
        said = self.flotilla("--timeout", "3s", "consume", self.topic, "--until-end", "--group", self.topic, code=7).stderr
        self.assertIn(f"{self.topic}/0 waits for transaction {number}, which has a pending offset", said)
        self.assertNotIn("other members", said)

    def test_a_group_is_not_at_its_end_while_a_pending_offset_withholds_one_of_its_partitions(self):
        number = self.open_transaction()
        source = f"{self.topic}-in"
        self.flotilla("topic", "create", source, "--partitions", "2")
        for partition in (0, 1):
            self.assert_written(self.client.write(source, b"%d" % partition, partition=partition))
        offsets = [{"topic": {"name": source}, "partition": 1, "offset": 1}]
        request = group_pb2.CommitOffsetsRequest(group=source, offsets=offsets, transaction_id=int(number))
        group_pb2_grpc.GroupServiceStub(self.client.channel).CommitOffsets(request, TIMEOUT_S)
        consume = ("consume", source, "--until-end", "--group", source)
        stuck = self.flotilla("--timeout", "5s", *consume, code=8)
        self.assertEqual(stuck.stdout, "0\n")
        self.assertIn("the end is not reached", stuck.stderr)
        self.flotilla("transaction", "abort", self.topic, "--yes")
        self.assertEqual(self.flotilla(*consume).stdout, "1\n")

    def test_read_uncommitted_and_stale_reads_do_not_wait(self):
        self.open_transaction(cleanup="compact")
        uncommitted = self.flotilla("consume", self.topic, "--until-end", "--isolation", "read-uncommitted")
        self.assertEqual(uncommitted.stdout, "before\nopen\nafter\n")
        self.assertEqual(self.flotilla("get", self.topic, "key", "--stale-ok").stdout, "before\n")
        self.assertEqual(self.flotilla("scan", self.topic, "--stale-ok").stdout, "key\tbefore\n")

    def test_bad_input_gets_a_clear_error(self):
        for code, hint, *arguments in (
            (2, "TRANSACTIONAL_ID", "transaction", "describe"),
            (2, "from 1", "transaction", "abort", "--id", "0"),
            (2, "--id", "transaction", "abort", "name", "--id", "1"),
            (2, "--older-than", "transaction", "list", "--older-than", "soon"),
            (2, "only committed", "consume", "orders", "--group", "billing", "--isolation", "read-uncommitted"),
            (2, "read-committed", "consume", "orders", "--isolation", "read_committed"),
            (4, "unknown-name", "transaction", "describe", "unknown-name"),
            (4, "no permission", "transaction", "describe", "--id", "1"),
        ):
            self.assertIn(hint, self.flotilla(*arguments, code=code).stderr)

    def test_a_transactional_id_can_be_granted(self):
        self.flotilla("user", "create", "billing")
        self.flotilla("acl", "grant", "billing", "write", "transactional_id:atomic-*")
        self.assertIn(" transactional_id:atomic-*", self.flotilla("acl", "list").stdout)


if __name__ == "__main__":
    main()
