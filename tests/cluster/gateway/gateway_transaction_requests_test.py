"""Kafka's transaction requests, one by one: delayed requests, fencing, pending offsets, isolation levels and administration."""
import socket

from gateway_scene import GatewayScene, SecuredGatewayScene
from kafka_groups import Member, assignment, fetch_offsets, subscription
from kafka_records import batches_in, raw_fetch, receive_produce, record_batch, send_produce
from kafka_transactions import CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, NOT_ENOUGH_REPLICAS, TransactionalProducer
from kafka_transactions import describe_producers, describe_transaction, fetch_stable_offset, list_transactions, retried
from kafka_wire import NO_TAGS, Api, array, compact_string, int8, int32, int64, string
from nodes import wait_until
from scene import main

UNKNOWN_TOPIC_OR_PARTITION = 3
ILLEGAL_GENERATION = 22
UNKNOWN_MEMBER_ID = 25
TOPIC_AUTHORIZATION_FAILED = 29
INVALID_REQUEST = 42
OUT_OF_ORDER_SEQUENCE_NUMBER = 45
INVALID_PRODUCER_EPOCH = 47
INVALID_TXN_STATE = 48
INVALID_PRODUCER_ID_MAPPING = 49
INVALID_TRANSACTION_TIMEOUT = 50
TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53
INVALID_RECORD = 87
UNSTABLE_OFFSET_COMMIT = 88
PRODUCER_FENCED = 90
TRANSACTIONAL_ID_NOT_FOUND = 105
TRANSACTIONAL_ID, PREFIXED, WRITE, ALLOW = 5, 4, 4, 3
HOUR_MS = 3_600_000


def end_offset(connection, topic, read_committed):
    latest = array([string(topic) + array([int32(0) + int64(-1)])])
    response = connection.call(Api.ListOffsets, 2, int32(-1) + int8(read_committed) + latest)
    return int.from_bytes(response.rest()[-8:], "big", signed=True)


class TransactionRequestsTest(GatewayScene):
    GATEWAYS = 2

    def setUp(self):
        super().setUp()
        self.create_topic(config={"transactions": "true"})
        self.connection = self.raw_connection()
        self.producer = TransactionalProducer(self.connection, self.topic, self.topic)
        self.assertEqual(self.producer.init(), 0)

    def reconnected(self):
        """The producer on a new connection, to the other gateway."""
        return self.producer.on(self.raw_connection(self.gateways[1]))

    def write(self, producer, value, sequence):
        self.assertEqual((retried(producer.add_partition), retried(producer.produce, value, sequence)), (0, 0))

    def state(self):
        return describe_transaction(self.connection, self.topic).state

    # ---- Delayed requests. The test sends them late, on a connection that the client has given up.

    def test_a_delayed_commit_does_not_end_the_next_transaction(self):
        abandoned, producer = self.producer, self.reconnected()
        self.write(abandoned, b"first", 0)
        self.assertEqual(producer.end(commit=True), 0)
        self.write(producer, b"second", 1)
        self.assertEqual(abandoned.end(commit=True), CONCURRENT_TRANSACTIONS)
        self.assertEqual(producer.end(commit=False), 0)
        self.assertEqual(self.client.values(self.topic), [b"first"])

    def test_a_delayed_write_does_not_join_the_next_transaction(self):
        abandoned = self.reconnected()
        self.write(self.producer, b"aborted", 0)
        self.assertEqual((self.producer.end(commit=False), self.producer.add_partition()), (0, 0))
        self.assertEqual([abandoned.produce(b"delayed", sequence) for sequence in (1, 2)], [NOT_ENOUGH_REPLICAS] * 2)
        self.assertEqual(abandoned.commit_offset(self.topic, 5), COORDINATOR_LOAD_IN_PROGRESS)
        self.assertEqual((self.producer.produce(b"committed", 1), self.producer.end(commit=True)), (0, 0))
        self.assertEqual(self.client.values(self.topic), [b"committed"])
        self.assertEqual(fetch_stable_offset(self.connection, self.topic, self.topic), (0, -1))

    def test_a_write_of_librdkafka_is_refused_only_if_its_connection_closes(self):
        def librdkafka():
            producer = self.reconnected()
            producer.connection.call(Api.ApiVersions, 3, compact_string("librdkafka") + compact_string("2.0.2") + NO_TAGS, flexible=True)
            return producer

        abandoned, current = librdkafka(), librdkafka()
        self.write(self.producer, b"aborted", 0)
        self.assertEqual((self.producer.end(commit=False), self.producer.add_partition()), (0, 0))
        delayed = record_batch(b"delayed", producer_id=abandoned.producer_id, epoch=abandoned.epoch, sequence=1, transactional=True)
        abandoned.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # the close arrives with the request
        send_produce(abandoned.connection, self.topic, delayed, transactional_id=self.topic)
        abandoned.connection.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(receive_produce(abandoned.connection).error, NOT_ENOUGH_REPLICAS)
        self.assertEqual((current.produce(b"committed", 1), self.producer.end(commit=True)), (0, 0))
        self.assertEqual(self.client.values(self.topic), [b"committed"])

    def test_a_delayed_init_or_begin_changes_nothing(self):
        self.write(self.producer, b"first", 0)
        self.assertEqual(self.producer.end(commit=True), 0)
        self.assertEqual((self.reconnected().init(), self.reconnected().add_partition()), (CONCURRENT_TRANSACTIONS,) * 2)
        self.assertIn(self.state(), ("PrepareCommit", "CompleteCommit"))
        self.assertEqual(self.producer.add_partition(), 0)

    def test_a_retry_on_the_same_connection_is_served(self):
        self.assertEqual((self.producer.add_partition(), self.producer.end(commit=True), self.producer.add_partition()), (0, 0, 0))
        writer, ender = self.reconnected(), self.reconnected()
        self.assertEqual([writer.produce(b"a", 0), writer.produce(b"b", 1)], [NOT_ENOUGH_REPLICAS] * 2)
        self.assertEqual([writer.produce(b"a", 0), writer.produce(b"b", 1)], [0, 0])
        self.assertEqual([ender.end(commit=True), ender.end(commit=True)], [CONCURRENT_TRANSACTIONS, 0])
        self.assertEqual(self.client.values(self.topic), [b"a", b"b"])

    def test_a_batch_is_a_duplicate_only_in_its_own_transaction(self):
        self.write(self.producer, b"same", 0)
        self.assertEqual((self.producer.produce(b"same", 0), self.producer.end(commit=False), self.producer.add_partition()), (0, 0, 0))
        self.assertEqual(self.producer.produce(b"same", 0), OUT_OF_ORDER_SEQUENCE_NUMBER)
        self.assertEqual(end_offset(self.connection, self.topic, read_committed=False), 1)

    # ---- Fencing and outcomes

    def test_a_partition_that_does_not_know_the_producer_accepts_only_a_retry(self):
        self.assertEqual(self.producer.add_partition(), 0)
        self.assertEqual([self.producer.produce(b"v", 7) for _ in range(2)], [NOT_ENOUGH_REPLICAS, 0])

    def test_another_process_commits_after_a_restart_of_the_cluster_and_may_repeat_that(self):
        self.assertEqual(self.producer.init(timeout_ms=HOUR_MS), 0)
        self.write(self.producer, b"checkpoint", 0)
        self.nodes[0].kill()
        self.cluster.heal()
        self.assertEqual([self.reconnected().end(commit) for commit in (True, True, False)], [0, 0, INVALID_TXN_STATE])
        self.assertEqual(self.client.values(self.topic), [b"checkpoint"])

    def test_a_new_producer_aborts_the_open_transaction_and_fences_the_old_producer(self):
        old, new = self.producer, self.reconnected()
        self.write(old, b"zombie", 0)
        self.assertEqual(retried(new.init), 0)
        self.assertEqual((old.epoch, new.epoch, new.producer_id), (0, 1, old.producer_id))
        self.assertEqual([old.add_partition(), old.add_offsets("group"), old.end(True), old.init(resume=True)], [PRODUCER_FENCED] * 4)
        self.assertEqual(
            [old.produce(b"zombie", 1), old.commit_offset("group", 1), old.add_partition(version=1), old.end(True, version=1)],
            [INVALID_PRODUCER_EPOCH] * 4)
        self.assertEqual(self.client.values(self.topic), [])

    def test_a_producer_continues_with_a_new_epoch_after_a_timeout(self):
        self.assertEqual((self.producer.init(timeout_ms=1), self.producer.add_partition()), (0, 0))
        wait_until("the transaction has timed out", lambda: self.state() != "Ongoing")
        self.assertEqual(self.producer.end(commit=True), PRODUCER_FENCED)
        repeated = self.reconnected()
        self.assertEqual((self.producer.init(resume=True), repeated.init(resume=True)), (0, 0))
        self.assertEqual((self.producer.epoch, repeated.epoch), (2, 2))
        self.write(self.producer, b"after", 0)
        self.assertEqual(self.producer.end(commit=True), 0)

    def test_invalid_requests_get_kafkas_errors(self):
        before_begin = [self.producer.produce(b"a", 0), self.producer.commit_offset("group", 1), self.producer.end(True)]
        self.assertEqual(before_begin, [INVALID_TXN_STATE] * 3)
        self.assertEqual([self.producer.init(timeout_ms) for timeout_ms in (0, HOUR_MS + 1)], [INVALID_TRANSACTION_TIMEOUT] * 2)
        stranger = self.reconnected()
        for stranger.transactional_id in ("unknown", "x" * 256):
            self.assertEqual([stranger.add_partition(), stranger.produce(b"a", 0), stranger.end(True)], [INVALID_PRODUCER_ID_MAPPING] * 3)
        self.assertEqual(stranger.init(), INVALID_REQUEST)

    def test_a_compacted_topic_without_the_setting_rejects_the_write_and_the_log_names_the_command(self):
        self.producer.topic = "plain"
        self.client.create_topic(self.producer.topic, 1, 1, config={"cleanup": "compact"})
        self.assertEqual((self.producer.add_partition(), self.producer.produce(b"a", 0)), (0, INVALID_RECORD))
        self.assertRegex(self.gateway.log(), "flotilla topic alter plain --set transactions=true")

    # ---- Consumers

    def test_a_pending_offset_is_unstable_until_the_transaction_ends(self):
        for offset, commit, expected in ((3, True, 3), (5, False, 3)):
            before = fetch_offsets(self.connection, self.topic)
            self.assertEqual((self.producer.add_offsets(self.topic), self.producer.commit_offset(self.topic, offset)), (0, 0))
            self.assertEqual(fetch_stable_offset(self.connection, self.topic, self.topic), (UNSTABLE_OFFSET_COMMIT, -1))
            self.assertEqual(fetch_offsets(self.connection, self.topic), before)
            self.assertEqual(self.producer.end(commit), 0)
            wait_until("the offset is stable", lambda: fetch_stable_offset(self.connection, self.topic, self.topic) == (0, expected))

    def test_the_group_fences_an_offset_commit_by_its_generation(self):
        member = Member(self.raw_connection(), self.topic, metadata=subscription(self.topic))
        self.assertEqual((member.join().error, member.sync({member.id: assignment(self.topic, 0)})[0]), (0, 0))
        self.assertEqual(self.producer.add_offsets(self.topic), 0)
        cases = [(member.generation - 1, member.id), (-1, member.id), (member.generation, "gone"), (member.generation, member.id)]
        errors = [self.producer.commit_offset(self.topic, 1, *case) for case in cases]
        self.assertEqual(errors, [ILLEGAL_GENERATION, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, 0])

    def test_the_isolation_level_decides_what_fetch_and_list_offsets_return(self):
        def fetch(read_committed):
            [fetched] = raw_fetch(self.connection, [(self.topic, 0, 0)], read_committed=read_committed)
            return fetched.high_watermark, fetched.last_stable_offset, batches_in(fetched.records)

        self.write(self.producer, b"open", 0)
        self.assertEqual((fetch(True), fetch(False)), ((1, 0, []), (1, 0, [(0, 0, 1, False)])))
        self.assertEqual([end_offset(self.connection, self.topic, read_committed) for read_committed in (True, False)], [0, 1])
        self.assertEqual(self.producer.end(commit=False), 0)
        wait_until("a control batch replaces the aborted record", lambda: fetch(True) == (1, 1, [(0, 0, 1, True)]))
        self.assertEqual(fetch(False), (1, 1, [(0, 0, 1, False)]))

    # ---- Administration

    def test_an_open_transaction_is_listed_once_and_described(self):
        def listed(**filters):
            responses = [list_transactions(self.raw_connection(gateway), **filters) for gateway in self.gateways]
            return [row for _, rows in responses for row in rows if row[0] == self.topic]

        producer_id = self.producer.producer_id
        self.assertEqual(listed(), [(self.topic, producer_id, "Empty")])
        self.write(self.producer, b"open", 0)
        self.assertEqual(listed(states=["Ongoing"], producer_ids=[producer_id]), [(self.topic, producer_id, "Ongoing")])
        self.assertEqual(listed(states=["Dead"]) + listed(producer_ids=[producer_id + 1]) + listed(min_age_ms=HOUR_MS), [])
        self.assertEqual(list_transactions(self.connection, ["Dead", "Sleepy"]), (["Sleepy"], []))
        described = describe_transaction(self.connection, self.topic)
        self.assertEqual((described.state, described.producer_id, described.timeout_ms), ("Ongoing", producer_id, 600_000))
        self.assertEqual(described.topics, {self.topic: [0]})
        self.assertEqual(describe_transaction(self.connection, "unknown").error, TRANSACTIONAL_ID_NOT_FOUND)
        self.assertEqual(describe_producers(self.connection, self.topic), (0, {producer_id: (0, 0, 0)}))
        self.assertEqual(describe_producers(self.connection, "unknown"), (UNKNOWN_TOPIC_OR_PARTITION, {}))
        self.assertEqual(self.producer.end(commit=True), 0)
        wait_until("no transaction is open", lambda: describe_producers(self.connection, self.topic) == (0, {producer_id: (0, 0, -1)}))


class TransactionGrantsTest(SecuredGatewayScene):
    def test_a_transaction_needs_write_on_its_transactional_id_and_its_topics(self):
        self.create_topic(config={"transactions": "true"})
        self.make_user("tess")
        acl = int8(TRANSACTIONAL_ID) + string("tess-") + int8(PREFIXED) + string("User:tess") + string("*") + int8(WRITE) + int8(ALLOW)
        self.raw_connection(certificate="root").call(Api.CreateAcls, 1, array([acl]))
        connection = self.raw_connection(certificate="tess")
        self.assertEqual(TransactionalProducer(connection, "other", self.topic).init(), TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        self.assertEqual(describe_transaction(connection, "other").error, TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        producer = TransactionalProducer(connection, "tess-1", self.topic)
        self.assertEqual((producer.init(), producer.add_partition(), producer.produce(b"a", 0)), (0, 0, TOPIC_AUTHORIZATION_FAILED))
        self.do(f"acl grant tess write topic:{self.topic}")
        self.assertEqual((producer.produce(b"a", 0), producer.end(commit=True)), (0, 0))

    def test_a_user_who_may_alter_a_topic_turns_transactions_on_by_using_them(self):
        self.create_topic()
        self.make_user("ted", "write transactional_id:ted", f"write topic:{self.topic}")
        producer = TransactionalProducer(self.raw_connection(certificate="ted"), "ted", self.topic)
        self.assertEqual((producer.init(), producer.add_partition(), producer.produce(b"a", 0)), (0, 0, INVALID_RECORD))
        self.assertRegex(self.gateway.log(), "cannot enable transactions: .* cause=.*alter")
        self.do(f"acl grant ted alter topic:{self.topic}")
        self.assertEqual((retried(producer.produce, b"a", 0), producer.end(commit=True)), (0, 0))
        wait_until("the change is audited", lambda: self.audited(user="ted", detail="transactions"))
        self.do(f"topic delete {self.topic} --yes")
        self.create_topic()
        self.assertEqual((producer.add_partition(), retried(producer.produce, b"b", 1), producer.end(commit=True)), (0, 0, 0))


if __name__ == "__main__":
    main()
