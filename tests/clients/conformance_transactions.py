"""Exactly-once processing, atomic writes, and reading beside open and aborted transactions."""

import signal

from conformance import SESSION_S, OnNodes, in_each_language
from calls import TIMEOUT_S
from flotilla.v1 import consume_pb2, group_pb2, produce_pb2, transaction_pb2, transaction_pb2_grpc
from mock_broker import MockBroker
from nodes import wait_until


class WithTransactions(OnNodes):
    @property
    def transactions(self):
        return transaction_pb2_grpc.TransactionServiceStub(self.client.channel)

    def create(self, name, partitions=1, **config):
        self.client.create_topic(name, partitions, self.NODES, config={"transactions": "true", **config})

    def outputs(self, partition=0):
        return [value.decode() for value in self.client.values(f"{self.topic}.out", partition)]

    def await_committed(self, offset):
        wait_until(f"the committed offset is {offset}", lambda: self.committed() == [offset])


class TransactionsTest(WithTransactions):
    NODES = 1

    def begin_and_write(self, value, key=None):
        """Leaves the transaction open, and returns what ends it."""
        request = transaction_pb2.InitTransactionsRequest(transactional_id=self.topic, timeout_ms=600_000)
        producer = self.transactions.InitTransactions(request, TIMEOUT_S).producer
        identity = dict(producer_id=producer.producer_id, producer_epoch=producer.producer_epoch)
        begun = self.transactions.Begin(transaction_pb2.BeginRequest(transactional_id=self.topic, **identity), TIMEOUT_S).producer
        item = {"partition": 0, "batch": {"records": {"records": [{"key": key, "value": value}]}, **identity}}
        write = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item], transaction_id=begun.transaction_id)
        self.assert_written(self.client.produce.Produce(write, TIMEOUT_S).results[0])
        ids = dict(transactional_id=self.topic, transaction_id=begun.transaction_id)
        return lambda commit: self.transactions.End(transaction_pb2.EndRequest(commit=commit, **ids), TIMEOUT_S)

    def sizes(self):
        """Of the records that the driver's `transact` has committed: in the topic, and in partition 1 of its output topic."""
        return [[len(value) for value in values] for values in (self.client.values(self.topic), self.outputs(1))]

    @in_each_language()
    def test_a_failed_body_commits_nothing_and_its_batch_is_redelivered(self):
        self.fill(*range(25))
        self.create(f"{self.topic}.out")
        self.assertEqual(self.start("process", 15).finish(), [*map(str, range(16)), "failed"])
        self.assertEqual((self.outputs(), self.committed(), self.members()), (list(map(str, range(10))), [10], 0))
        self.start("process").expect("10")
        self.await_committed(25)
        self.assertEqual(self.outputs(), list(map(str, range(25))))

    @in_each_language()
    def test_a_batch_whose_offsets_were_reset_is_not_committed_and_the_loop_continues(self):
        self.fill("wait", "after")
        self.create(f"{self.topic}.out")
        worker = self.start("process")
        worker.expect("wait")
        past_first = dict(topic={"name": self.topic}, partitions=[0], position={"offset": 1})
        self.groups.ResetOffsets(group_pb2.ResetOffsetsRequest(group=self.topic, force=True, **past_first), TIMEOUT_S)
        worker.say("go on")
        self.await_committed(2)
        self.assertEqual(self.outputs(), ["after"])
        wait_until("the worker has logged the rejected commit", lambda: "a batch was not committed" in worker.errors())

    @in_each_language(but=("cpp", "go", "java", "node"))  # they have no processor to close
    def test_closing_a_processor_does_not_commit_its_current_batch(self):
        self.fill("order")
        self.create(f"{self.topic}.out")
        # A static member stays in its group, so the coordinator would accept its commit.
        self.assertEqual(self.start("process_and_close").finish(), ["order"])
        self.assertEqual((self.outputs(), self.committed()), ([], [0]))

    @in_each_language()
    def test_a_permanent_error_of_the_commit_ends_the_loop(self):
        self.fill("order")
        self.client.create_topic(f"{self.topic}.out", 1, 1)
        self.assertEqual(self.start("process").finish(), ["order", "TRANSACTIONS_DISABLED"])
        self.assertEqual((self.outputs(), self.committed(), self.members()), ([], [0], 0))

    @in_each_language()
    def test_an_atomic_write_commits_all_records_or_none(self):
        self.create(self.topic, record_bytes_max="1000")
        self.create(f"{self.topic}.out", 2)
        writer = self.start("transact")
        too_many = " ".join(["500000"] * 9)
        for line, outcome in (
            ("- 1 2", "written"),
            ("- 3 fail", "failed"),
            ("- 4 2000", "RECORD_TOO_LARGE"),
            (f"- {too_many}", "LIMIT_EXCEEDED"),
            ("-", "written"),
            ("- 5", "written"),
        ):
            writer.say(line)
            writer.expect(outcome)
        self.assertEqual(self.sizes(), [[1, 2, 5], [1, 2, 5]])

    @in_each_language()
    def test_a_transactional_id_works_across_restarts(self):
        self.create(self.topic)
        self.create(f"{self.topic}.out", 2)
        for size in (1, 2):
            writer = self.start("transact")
            writer.say(f"{self.topic} {size}")
            self.assertEqual(writer.finish(), ["written"])
        self.assertEqual(self.sizes(), [[1, 2], [1, 2]])
        described = self.transactions.GetTransaction(transaction_pb2.GetTransactionRequest(transactional_id=self.topic), TIMEOUT_S)
        self.assertGreater(described.producer.sequence, 0)

    @in_each_language(but=("cpp",))  # it asks for metadata first, which the mock does not have
    def test_an_atomic_write_is_retried_unchanged_and_its_id_is_reused(self):
        broker = self.enterContext(MockBroker())
        writer = self.start("transact", addresses=broker.address)
        writer.say("- 1")
        writer.say("- 2")
        self.assertEqual(writer.finish(), ["written", "written"])
        lost, retried, second = broker.commits
        self.assertEqual(lost, retried)
        self.assertRegex(lost.transactional_id, "^atomic-.{20}")
        self.assertEqual(second.transactional_id, lost.transactional_id)
        self.assertGreater(second.sequence, lost.sequence)

    @in_each_language()
    def test_readers_and_members_skip_aborted_records(self):
        self.create(self.topic)
        self.begin_and_write(b"aborted")(commit=False)
        self.write("plain")
        self.begin_and_write(b"committed")(commit=True)
        self.begin_and_write(b"aborted")(commit=False)
        visible = ["0 1 plain", "0 2 committed"]
        self.assertEqual(self.start("read", "earliest").finish(), visible)
        member = self.talk_to("member", "manual")
        self.assertEqual(member.poll(2) + member.ask("poll"), visible)
        self.write("last")
        self.assertEqual(member.poll(1), ["0 4 last"])

    @in_each_language()
    def test_only_read_uncommitted_reads_past_an_open_transaction(self):
        self.create(self.topic)
        self.write("before")
        end = self.begin_and_write(b"open")
        self.write("after")
        self.assertEqual(self.start("uncommitted").finish(), ["0 0 before", "0 1 open", "0 2 after"])
        reader = self.talk_to("reader", "earliest")
        self.assertEqual(reader.poll(1) + reader.ask("poll"), ["0 0 before"])
        end(commit=True)
        self.assertEqual(reader.poll(2), ["0 1 open", "0 2 after"])

    @in_each_language()
    def test_stale_reads_by_key_do_not_wait_for_an_open_transaction(self):
        self.create(self.topic, cleanup="compact")
        self.write_records({"key": b"apple", "value": b"old"})
        self.client.consume.Lookup(consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[b"apple"]), TIMEOUT_S)  # it is indexed
        end = self.begin_and_write(b"new", key=b"apple")
        self.assertEqual(self.start("stale", "apple").finish(), ["0 0 old", "0 0 old"])
        end(commit=False)


class TransactionFaultsTest(WithTransactions):
    @in_each_language()
    def test_heartbeats_keep_a_slow_body_in_its_group_and_a_zombie_commits_nothing(self):
        self.fill("wait")
        self.create(f"{self.topic}.out")
        zombie = self.start("process")
        zombie.expect("wait")
        successor = self.start("process")
        with self.assertRaisesRegex(AssertionError, "silent"):
            successor.hear(SESSION_S + 2)
        zombie.process.send_signal(signal.SIGSTOP)
        successor.expect("wait")
        zombie.process.send_signal(signal.SIGCONT)
        zombie.say("go on")
        wait_until("the zombie has tried to commit, and has rejoined", lambda: self.members() == 2)
        self.assertEqual(self.outputs(), [])
        for worker in (successor, zombie):  # either may own the partition now
            worker.say("go on")
        self.await_committed(1)
        self.assertEqual(self.outputs(), ["wait"])

    @in_each_language()
    def test_each_input_has_one_output_while_a_worker_and_a_node_are_killed(self):
        self.addCleanup(self.cluster.heal)
        inputs = list(map(str, range(400)))
        self.fill(*inputs)
        self.create(f"{self.topic}.out")
        first = self.start("process")
        wait_until("the first worker is under way", lambda: len(first.lines) >= 25)
        first.process.kill()
        second = self.start("process")
        wait_until("the second worker is under way", lambda: second.lines or self.committed() == [400])
        self.nodes[1].kill()
        self.await_committed(400)
        self.cluster.heal()
        self.assertEqual(self.outputs(), inputs)
