"""Consumer groups in transactions: pending offsets in each group protocol, transactional tokens, and lag."""
import itertools
import queue
from concurrent.futures import ThreadPoolExecutor

import grpc

from brokers import error_of
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc, produce_pb2, transaction_pb2, transaction_pb2_grpc
from nodes import wait_until
from scene import ClusterTest, long_scene, main


class GroupTransactionsTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.group = self.topic[-100:]
        self.turns = itertools.count()
        self.create_topic(config={"transactions": "true"})
        self.producer = self.transactions("InitTransactions", transactional_id=self.group).producer

    def channel(self):
        running = [node for node in self.nodes if node.running]
        return running[next(self.turns) % len(running)].client.channel

    def call(self, method, **fields):
        request = getattr(group_pb2, method + "Request")(group=self.group, **fields)
        return getattr(group_pb2_grpc.GroupServiceStub(self.channel()), method)(request, timeout=TIMEOUT_S)

    def transactions(self, method, **fields):
        request = getattr(transaction_pb2, method + "Request")(**fields)
        return getattr(transaction_pb2_grpc.TransactionServiceStub(self.channel()), method)(request, timeout=TIMEOUT_S)

    def error(self, call, *arguments, **fields):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **fields)
        return error_of(caught.exception)

    def begin(self):
        self.producer = self.transactions(
            "Begin",
            transactional_id=self.group,
            producer_id=self.producer.producer_id,
            producer_epoch=self.producer.producer_epoch,
            previous_transaction_id=self.producer.transaction_id,
        ).producer

    def end(self, commit):
        self.transactions("End", transactional_id=self.group, transaction_id=self.producer.transaction_id, commit=commit)

    def write_in_transaction(self, *values):
        batch = {"records": {"records": [{"value": value} for value in values]}}
        request = produce_pb2.ProduceRequest(
            topic={"name": self.topic}, items=[{"partition": 0, "batch": batch}], transaction_id=self.producer.transaction_id
        )
        self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])

    def add_offset(self, offset, metadata=b"", epoch=0, **fields):
        offsets = [{"topic": {"name": self.topic}, "offset": offset, "metadata": metadata, "epoch": epoch}]
        self.call("CommitOffsets", offsets=offsets, **{"transaction_id": self.producer.transaction_id, **fields})

    def offsets(self):
        """The committed offsets with their metadata, and the partitions with pending offsets."""
        response = self.call("GetOffsets")
        return [(row.offset, row.metadata) for row in response.offsets], [list(row.partitions) for row in response.pending]

    def stable_offsets(self):
        wait_until("the transaction marker", lambda: not self.offsets()[1])
        return self.offsets()[0]

    def poll(self, member="a", done=b"", **fields):
        return self.call("Poll", member=member, done=done, topics=[self.topic], start={"point": "START_POINT_EARLIEST"}, **fields)

    def poll_records(self, member="a", done=b"", **fields):
        responses = []

        def has_records():
            responses.append(self.poll(member, responses[-1].token if responses else done, **fields))
            return responses[-1].records

        wait_until("records", has_records)
        return responses[-1]

    def join_classic(self, member, **fields):
        return self.call("JoinClassic", member=member, protocol_type="consumer", protocols=[{"name": "range"}], **fields).generation

    def described(self):
        return self.call("GetGroup", with_lag=True).partitions[0]

    def test_a_classic_member_commits_offsets_with_metadata_in_a_transaction(self):
        generation = self.join_classic("a", new_member=True)
        self.begin()
        self.add_offset(3, b"while the leader assigns", member="a", generation=generation)
        self.call("SyncClassic", member="a", generation=generation)
        self.add_offset(5, b"stream time", member="a", generation=generation)
        self.assertEqual(self.offsets(), ([], [[0]]))
        row = self.described()
        self.assertEqual((row.HasField("offset"), row.pending_offset, row.pending_transaction_id), (False, 5, self.producer.transaction_id))
        self.end(commit=True)
        self.assertEqual(self.stable_offsets(), [(5, b"stream time")])

    def test_a_classic_zombie_is_fenced_and_its_earlier_offsets_stay_pending(self):
        old = self.join_classic("zombie", new_member=True, instance="one")
        self.begin()
        self.add_offset(5, member="zombie", generation=old)
        self.assertGreater(self.join_classic("successor", new_member=True, instance="one"), old)
        self.assert_error(self.error(self.add_offset, 9, member="zombie", generation=old), "UNKNOWN_MEMBER")
        self.assert_error(self.error(self.add_offset, 9, member="successor", generation=old), "ILLEGAL_GENERATION")
        self.assertEqual(self.offsets(), ([], [[0]]))
        self.end(commit=False)
        self.assertEqual(self.stable_offsets(), [])

    def test_a_member_of_the_consumer_protocol_is_fenced_by_its_epoch(self):
        epoch = self.call("ConsumerHeartbeat", member="a", topics={"names": [self.topic]}).member_epoch
        self.begin()
        self.add_offset(5, b"stream time", member="a", generation=epoch)
        self.assert_error(self.error(self.add_offset, 9, member="a", generation=epoch + 1), "STALE_MEMBER_EPOCH")
        self.assertEqual(self.offsets(), ([], [[0]]))
        self.end(commit=True)
        self.assertEqual(self.stable_offsets(), [(5, b"stream time")])

    def test_join_group_holds_back_only_a_new_owner(self):
        join = {"topics": [self.topic], "instance": "one", "max_wait_ms": 0}
        (row,) = wait_until("the assignment", lambda: self.call("JoinGroup", member="old", **join).partitions)
        self.begin()
        self.add_offset(5, member="old", epoch=row.epoch)
        self.assertEqual(len(self.call("JoinGroup", member="old", held=[{"topic": row.topic, "epoch": row.epoch}], **join).partitions), 1)
        self.assertEqual(len(self.call("JoinGroup", member="new", **join).partitions), 0)
        self.assert_error(self.error(self.add_offset, 9, member="old", epoch=row.epoch), "MEMBER_REPLACED")
        with ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.call, "JoinGroup", member="new", **{**join, "max_wait_ms": 30_000})
            self.end(commit=True)
            self.assertEqual([assigned.offset for assigned in waiting.result().partitions], [5])

    def test_consume_starts_at_the_offset_that_the_transaction_commits(self):
        self.assert_written(self.client.write(self.topic, b"0", b"1", b"2"))
        self.begin()
        self.add_offset(2)
        requests = queue.SimpleQueue()
        self.addCleanup(requests.put, None)
        requests.put(group_pb2.ConsumeRequest(start={"group": self.group, "member": "a", "topics": [self.topic]}))
        events = group_pb2_grpc.GroupServiceStub(self.channel()).Consume(iter(requests.get, None), timeout=TIMEOUT_S)
        self.addCleanup(events.cancel)
        wait_until("the member owns the partition", lambda: self.described().member == "a")
        self.end(commit=True)
        self.assertEqual(next(event.assigned.offset for event in events if event.HasField("assigned")), 2)

    def test_poll_waits_for_pending_offsets_even_in_a_new_group(self):
        self.assert_written(self.client.write(self.topic, b"0", b"1", b"2"))
        self.begin()
        self.add_offset(2)
        latest = {"member": "a", "topics": [self.topic], "start": {"point": "START_POINT_LATEST"}}
        held_back = self.call("Poll", max_wait_ms=100, **latest)
        self.assertEqual(len(held_back.records), 0)
        self.end(commit=True)
        self.assertEqual([record.value for record in self.poll_records(done=held_back.token).records], [b"2"])

    def test_offsets_after_the_end_are_refused(self):
        self.begin()
        self.end(commit=False)
        self.assert_error(self.error(self.add_offset, 5), "TRANSACTION_ENDED")
        self.assert_error(self.error(self.add_offset, 5, transaction_id=-1), "INVALID_ARGUMENT", field="transaction_id")
        self.assertEqual(self.offsets(), ([], []))

    def test_a_reset_and_deletions_outrank_pending_offsets(self):
        for method, fields, left in (
            ("DeleteGroup", {}, []),
            ("DeleteOffsets", {"topic": {"name": self.topic}}, []),
            ("ResetOffsets", {"position": {"point": "START_POINT_EARLIEST"}}, [(0, b"")]),
        ):
            self.begin()
            self.add_offset(5)
            self.call(method, **fields)
            self.assertEqual(self.offsets(), (left, []), method)
            self.end(commit=True)
        self.begin()  # waits for the markers
        self.assertEqual(self.offsets(), ([(0, b"")], []))

    def test_a_reset_outranks_a_transactional_token(self):
        self.assert_written(self.client.write(self.topic, b"0"))
        token = self.poll_records(transactional=True).token
        self.call("ResetOffsets", position={"point": "START_POINT_EARLIEST"}, force=True)
        rejected = self.transactions("Commit", group=self.group, member="a", done=token)
        self.assertFalse(rejected.committed)
        self.assertIn(f'partition 0 of topic "{self.topic[:64]}"', rejected.message)
        token = self.poll_records(done=token, transactional=True).token
        self.assertTrue(self.transactions("Commit", group=self.group, member="a", done=token).committed)
        self.assertEqual(self.offsets(), ([(1, b"")], []))

    def test_a_token_commits_across_aborted_records(self):
        self.begin()
        self.write_in_transaction(b"aborted")
        self.assert_written(self.client.write(self.topic, b"plain"))
        self.end(commit=False)
        polled = self.poll_records(transactional=True)
        self.assertEqual([(record.offset, record.value) for record in polled.records], [(1, b"plain")])
        self.assertTrue(self.transactions("Commit", group=self.group, member="a", done=polled.token).committed)
        self.assertEqual(self.offsets(), ([(2, b"")], []))

    def test_lag_counts_only_what_can_be_read(self):
        self.assert_written(self.client.write(self.topic, b"plain"))
        self.begin()
        self.write_in_transaction(b"open", b"open")
        token = self.poll_records().token
        row = self.described()
        self.assertEqual((row.lag_records, row.oldest_open_transaction.first_offset), (1, 1))
        wait_until("the transaction's owner", lambda: self.described().oldest_open_transaction.transactional_id == self.group)
        token = self.poll(done=token, paused=True, max_wait_ms=0).token
        self.end(commit=False)
        wait_until("the transaction marker", lambda: not self.described().HasField("oldest_open_transaction"))
        row = self.described()
        self.assertEqual((row.offset, row.HasField("lag_records"), row.lag_records), (1, True, 0))
        wait_until("the poll to skip the gap", lambda: not self.poll(done=token, max_wait_ms=100).records and self.described().offset == 3)

    @long_scene
    def test_pending_offsets_survive_a_failover(self):
        self.begin()
        self.add_offset(5, b"five")
        self.cluster.node_with_id(self.call("GetGroup").coordinator_node_id).kill()
        self.assertEqual(self.offsets(), ([], [[0]]))
        self.end(commit=True)
        self.assertEqual(self.stable_offsets(), [(5, b"five")])


if __name__ == "__main__":
    main()
