"""TransactionService from bare stubs: Commit, transactions of several calls, operators' calls, failovers and permissions."""
import time
import uuid

from access_scene import AccessScene
from calls import TIMEOUT_S, failing
from flotilla.v1 import admin_pb2, group_pb2, group_pb2_grpc, security_pb2, security_pb2_grpc, transaction_pb2 as pb, transaction_pb2_grpc
from nodes import wait_until
from open_transactions import TransactionalProducer
from scene import ClusterTest, long_scene, main

TRANSACTIONAL = {"transactions": "true"}


def call(client, method, **fields):
    stub = transaction_pb2_grpc.TransactionServiceStub(client.channel)
    return getattr(stub, method)(getattr(pb, method + "Request")(**fields), timeout=TIMEOUT_S)


def write(topic, *values, partition=0, **request):
    batch = {"records": {"records": [{"value": value} for value in values]}}
    return {"topic": {"name": topic}, "items": [{"partition": partition, "batch": batch}], **request}


class TransactionScene(ClusterTest):
    def setUp(self):
        super().setUp()
        self.name = self._testMethodName
        self.create_topic(partitions=2, config=TRANSACTIONAL)

    def call(self, method, **fields):
        return call(self.client, method, **fields)

    def refuses(self, reason, method, text=(), metadata=None, **fields):
        with failing() as failure:
            self.call(method, **fields)
        self.assert_error(failure.error, reason, text, **(metadata or {}))

    def open_transaction(self, *values, name=None, client=None, **options):
        producer = TransactionalProducer(client or self.client, name or self.name, **options)
        producer.begin()
        self.assert_written(producer.write(self.topic, *values))
        return producer

    def described(self, **ids):
        return self.call("GetTransaction", with_participants=True, **(ids or {"transactional_id": self.name})).transaction

    def await_state(self, state):
        wait_until(f"the transaction is in {pb.TransactionState.Name(state)}", lambda: self.described().state == state)


class CommitTest(TransactionScene):
    def poll(self, member, token=b""):
        request = group_pb2.PollRequest(group=self.name, topics=[self.topic + ".in"], member=member, done=token, transactional=True)
        return group_pb2_grpc.GroupServiceStub(self.client.channel).Poll(request, timeout=TIMEOUT_S)

    def poll_records(self, member, *values):
        self.client.create_topic(self.topic + ".in")
        self.assert_written(self.client.write(self.topic + ".in", *values))
        answer = self.poll(member)
        while not answer.records:
            answer = self.poll(member, answer.token)
        return answer

    def test_poll_and_commit_process_each_record_once(self):
        member = str(uuid.uuid4())
        skipped = self.poll_records(member, b"a", b"b")
        answer = self.poll(member, skipped.token)
        self.assertEqual([record.value for record in answer.records], [b"a", b"b"])
        commit = {"group": self.name, "member": member, "done": answer.token}
        commit["writes"] = [write(self.topic, *(record.value.upper() for record in answer.records))]
        first = self.call("Commit", **commit)
        self.assertEqual((first.committed, first.deduplicated, len(first.results)), (True, False, 1))
        for node in self.nodes:
            again = call(node.client, "Commit", **commit)
            self.assertEqual((again.committed, again.deduplicated, again.transaction_id), (True, True, first.transaction_id))
        self.assertEqual(self.client.values(self.topic), [b"A", b"B"])
        self.assertEqual(self.described(transaction_id=first.transaction_id).group, self.name)
        self.assert_written(self.client.write(self.topic + ".in", b"c"))
        self.assertEqual([record.value for record in self.poll(member, answer.token).records], [b"c"])

    def test_a_member_that_has_left_commits_nothing(self):
        answer = self.poll_records("zombie", b"a")
        leave = group_pb2.LeaveGroupRequest(group=self.name, member="zombie")
        group_pb2_grpc.GroupServiceStub(self.client.channel).LeaveGroup(leave, timeout=TIMEOUT_S)
        response = self.call("Commit", group=self.name, member="zombie", done=answer.token, writes=[write(self.topic, b"A")])
        self.assertFalse(response.committed)
        self.assertTrue(response.message)
        self.assertEqual(self.client.values(self.topic), [])

    def test_a_sequence_commits_once(self):
        commit = {"transactional_id": self.name, "writes": [write(self.topic, b"a"), write(self.topic, b"b", partition=1)]}
        responses = [call(node.client, "Commit", sequence=5, **commit) for node in self.nodes]
        self.assertEqual([response.deduplicated for response in responses], [False, True, True])
        self.refuses("OUT_OF_ORDER", "Commit", sequence=4, **commit)
        self.assertEqual([self.client.values(self.topic, partition) for partition in (0, 1)], [[b"a"], [b"b"]])

    def test_every_node_serves_a_commit_without_ids(self):
        for node in self.nodes:
            self.assertTrue(call(node.client, "Commit", writes=[write(self.topic, b"a")]).committed)
        self.assertEqual(self.client.values(self.topic), [b"a"] * 3)

    def test_a_failed_write_aborts_the_others(self):
        conditional = write(self.topic, b"b", partition=1)
        conditional["items"][0]["expected_next_offset"] = 7
        self.refuses("OFFSET_MISMATCH", "Commit", metadata={"write": 1}, writes=[write(self.topic, b"a"), conditional])
        self.call("Commit", writes=[write(self.topic, b"c")])
        self.assertEqual([(offset, record.value) for offset, record in self.client.read(self.topic)[0]], [(1, b"c")])

    def test_a_topic_has_to_opt_in(self):
        self.client.create_topic(self.topic + ".plain")
        writes = [write(self.topic, b"a"), write(self.topic + ".plain", b"b")]
        self.refuses("TRANSACTIONS_DISABLED", "Commit", "--set transactions=true", writes=writes)
        self.assertEqual(self.client.place(self.topic), 0)


class ProducerTest(TransactionScene):
    def test_transactions_follow_each_other(self):
        producer = self.open_transaction(b"aborted")
        producer.end(commit=False)
        aborted = producer.transaction_id
        producer.begin()
        self.assert_error(producer.write(self.topic, b"late", transaction_id=aborted).error, "TRANSACTION_ENDED", outcome="aborted")
        self.assert_written(producer.write(self.topic, b"committed"))
        producer.end(commit=True)
        self.assertEqual(self.client.values(self.topic), [b"committed"])
        self.refuses("TRANSACTION_ENDED", "End", transactional_id=self.name, transaction_id=producer.transaction_id, commit=False)
        self.assertEqual(self.described(transaction_id=aborted).abort_reason, pb.ABORT_REASON_REQUESTED)

    def test_a_timeout_frees_the_readers(self):
        producer = self.open_transaction(b"abandoned", timeout_ms=3000)
        self.assert_written(self.client.write(self.topic, b"plain"))
        self.assertEqual(self.client.values(self.topic), [b"plain"])
        self.assertEqual(self.described().abort_reason, pb.ABORT_REASON_TIMEOUT)
        own = {"transactional_id": self.name, "producer_id": producer.state.producer_id}
        self.refuses("FENCED", "Begin", "InitTransactions", previous_transaction_id=producer.transaction_id, **own)
        self.assertEqual(self.call("InitTransactions", **own).producer.producer_epoch, 1)

    def test_a_deleted_topic_takes_its_marker(self):
        producer = self.open_transaction(b"a")
        self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": self.topic}), timeout=TIMEOUT_S)
        producer.end(commit=True)
        self.await_state(pb.TRANSACTION_STATE_COMPLETE_COMMIT)
        self.client.admin.UndeleteTopic(admin_pb2.UndeleteTopicRequest(topic={"name": self.topic}), timeout=TIMEOUT_S)
        self.cluster.wait_for_metadata()
        self.assertEqual(self.client.values(self.topic), [b"a"])

    def test_a_purged_topic_needs_no_marker(self):
        producer = self.open_transaction(b"a")
        self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": self.topic}, now=True), timeout=TIMEOUT_S)
        producer.end(commit=True)
        self.await_state(pb.TRANSACTION_STATE_COMPLETE_COMMIT)

    def test_an_operator_finds_and_aborts_a_transaction(self):
        producer = self.open_transaction(b"a")
        (listed,) = self.call("ListTransactions", topic={"name": self.topic}, with_participants=True).transactions
        self.assertEqual((listed.transactional_id, listed.transaction_id), (self.name, producer.transaction_id))
        self.assertEqual([(topic.topic.name, list(topic.partitions)) for topic in listed.topics], [(self.topic, [0])])
        self.assertFalse(self.call("ListTransactions", topic={"name": self.topic}, min_age_ms=3_600_000).transactions)
        dry_run = self.call("AbortTransaction", transactional_id=self.name, validate_only=True)
        self.assertEqual(dry_run.transaction.state, pb.TRANSACTION_STATE_ONGOING)
        for _ in range(2):
            aborted = self.call("AbortTransaction", transaction_id=producer.transaction_id)
            self.assertEqual(aborted.transaction.abort_reason, pb.ABORT_REASON_OPERATOR)
        self.assertEqual(self.client.values(self.topic), [])

    def test_pages_list_each_transactional_id_once_and_in_order(self):
        names = [f"{self.name}:{i:02}" for i in range(25)]
        for i, name in enumerate(names):
            producer = TransactionalProducer(self.client, name)
            if i % 2:
                producer.begin()
        wanted = {"transactional_id_prefix": self.name, "states": [pb.TRANSACTION_STATE_EMPTY, pb.TRANSACTION_STATE_ONGOING]}
        for size in (1, 4, 25):
            pages = [self.call("ListTransactions", page_size=size, **wanted)]
            while pages[-1].next_page_token:
                pages.append(self.call("ListTransactions", page_size=size, page_token=pages[-1].next_page_token, **wanted))
            self.assertEqual([listed.transactional_id for page in pages for listed in page.transactions], names)
            self.assertEqual(len(pages), -(-25 // size))
        self.assertEqual(len(self.call("ListTransactions", transactional_id_prefix=self.name).transactions), 12)

    def test_bad_input_names_its_field(self):
        named = {"transactional_id": "a"}
        for reason, method, field, fields in [
            ("INVALID_ARGUMENT", "Commit", "group", {"member": "m"}),
            ("INVALID_ARGUMENT", "Commit", "member", {"group": "g"}),
            ("INVALID_ARGUMENT", "Commit", "done", {"group": "g", "member": "m"}),
            ("INVALID_ARGUMENT", "Commit", "done", {"group": "g", "member": "m", "done": b"not a token"}),
            ("INVALID_ARGUMENT", "Commit", "transactional_id", {"group": "g", "member": "m", **named}),
            ("INVALID_ARGUMENT", "Commit", "transactional_id", {"sequence": 1}),
            ("INVALID_ARGUMENT", "Commit", "sequence", named),
            ("LIMIT_EXCEEDED", "Commit", "writes", {"writes": [write(self.topic, b"a")] * 1001}),
            ("INVALID_ARGUMENT", "InitTransactions", "transactional_id", {}),
            ("LIMIT_EXCEEDED", "InitTransactions", "transactional_id", {"transactional_id": "x" * 256}),
            ("INVALID_ARGUMENT", "InitTransactions", "timeout_ms", {"timeout_ms": -1, **named}),
            ("LIMIT_EXCEEDED", "InitTransactions", "timeout_ms", {"timeout_ms": 3_600_001, **named}),
            ("INVALID_ARGUMENT", "InitTransactions", "producer_epoch", {"producer_epoch": 1, **named}),
            ("INVALID_ARGUMENT", "InitTransactions", "expected_absent", {"expected_absent": True, "expected_epoch": 0, **named}),
            ("INVALID_ARGUMENT", "InitTransactions", "request_id", {"request_id": "a b", **named}),
            ("INVALID_ARGUMENT", "Begin", "producer_id", named),
            ("INVALID_ARGUMENT", "End", "transaction_id", named),
            ("INVALID_ARGUMENT", "GetTransaction", "transactional_id", {}),
            ("INVALID_ARGUMENT", "AbortTransaction", "transaction_id", {"transaction_id": -1}),
            ("INVALID_ARGUMENT", "ListTransactions", "states", {"states": [0]}),
            ("INVALID_ARGUMENT", "ListTransactions", "page_size", {"page_size": -1}),
            ("INVALID_ARGUMENT", "ListTransactions", "page_token", {"page_token": "after:x"}),
        ]:
            with self.subTest(method=method, field=field):
                self.refuses(reason, method, metadata={"field": field}, **fields)
        self.refuses("TOPIC_NOT_FOUND", "ListTransactions", topic={"name": "missing"})
        self.refuses("TRANSACTION_NOT_FOUND", "GetTransaction", transactional_id="missing")
        producer = TransactionalProducer(self.client, self.name)
        for unknown in (1, 2**63 - 1):
            self.refuses("TRANSACTION_NOT_FOUND", "GetTransaction", transaction_id=unknown)
            self.assert_error(producer.write(self.topic, b"a", transaction_id=unknown).error, "TRANSACTION_ENDED")


@long_scene
class FailoverTest(TransactionScene):
    def setUp(self):
        self.cluster.heal()
        super().setUp()

    def test_a_repeated_end_and_init_get_their_results_from_the_next_coordinator(self):
        producer = self.open_transaction(b"a")
        producer.end(commit=True)
        coordinator = self.cluster.node_with_id(self.described().coordinator_node_id)
        coordinator.kill()
        producer.client = self.cluster.others(coordinator)[0].client
        producer.end(commit=True)
        self.assertEqual(producer.client.values(self.topic), [b"a"])
        own = {"transactional_id": self.name, "producer_id": producer.state.producer_id}
        self.assertEqual(producer.call("InitTransactions", **own).producer.producer_epoch, 1)
        self.cluster.heal()
        coordinator = self.cluster.node_with_id(self.described().coordinator_node_id)
        coordinator.kill()
        self.assertEqual(call(self.cluster.others(coordinator)[0].client, "InitTransactions", **own).producer.producer_epoch, 1)

    def test_an_outage_does_not_count_against_the_timeout(self):
        producer = self.open_transaction(b"checkpoint", timeout_ms=20_000)
        past_timeout = time.monotonic() + 21
        for node in self.nodes:
            node.kill()
        wait_until("the timeout has passed", lambda: time.monotonic() > past_timeout, 60)
        self.cluster.heal()
        call(self.nodes[1].client, "End", transactional_id=self.name, transaction_id=producer.transaction_id, commit=True)
        self.assertEqual(self.client.values(self.topic), [b"checkpoint"])


class PermissionsTest(AccessScene):
    def user_with(self, user, action, transactional_id, *other_grants):
        client = self.connect(self.make_user(user, *other_grants))
        grant = {"action": action, "kind": "RESOURCE_KIND_TRANSACTIONAL_ID", "name": transactional_id}
        request = security_pb2.AddGrantsRequest(subject=user, grants=[grant])
        security_pb2_grpc.SecurityServiceStub(self.client.channel).AddGrants(request, timeout=TIMEOUT_S)
        return client

    def test_a_transaction_is_visible_only_with_a_grant(self):
        self.create_topic(config=TRANSACTIONAL)
        owner = self.user_with("owner", "ACTION_WRITE", "job", f"write topic:{self.topic}")
        watcher = self.user_with("watcher", "ACTION_DESCRIBE", "job")
        stranger = self.user_with("stranger", "ACTION_ADMIN", "other")
        producer = TransactionalProducer(owner, "job")
        producer.begin()
        self.assert_written(producer.write(self.topic, b"a"))
        for client, topics in (owner, [self.topic]), (watcher, []):
            (listed,) = call(client, "ListTransactions", with_participants=True).transactions
            self.assertEqual((listed.user, [topic.topic.name for topic in listed.topics]), ("owner", topics))
        self.assertFalse(call(stranger, "ListTransactions").transactions)
        borrowed = {"transactional_id": "other"}
        for method, fields in ("GetTransaction", {}), ("End", borrowed), ("AbortTransaction", borrowed):
            with self.subTest(method), failing() as failure:
                call(stranger, method, transaction_id=producer.transaction_id, **fields)
            self.assert_error(failure.error, "TRANSACTION_NOT_FOUND")
        producer.end(commit=True)


if __name__ == "__main__":
    main()
