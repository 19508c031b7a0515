"""Consumer groups: many workers share a topic, and every record is processed even if workers or nodes die."""
import json
import queue
import re
import subprocess
import threading
import time
import urllib.request

import grpc

from brokers import error_of
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import admin_pb2, cluster_pb2, common_pb2, group_pb2, group_pb2_grpc
from nodes import Cluster, cli, wait_until
from scene import ClusterTest, main
from workers import SESSION_MS, Reader, Streamer, Worker, times_handled


def held_of(row):
    return group_pb2.HeldPartition(topic=row.topic, partition=row.partition, epoch=row.epoch)


def offset_of(row, offset):
    return group_pb2.GroupOffset(topic=row.topic, partition=row.partition, epoch=row.epoch, offset=offset)


def records_sent_by(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=TIMEOUT_S) as answer:
        return float(re.search(r"^flotilla_fetched_records_total (\S+)$", answer.read().decode(), re.M)[1])


class Stream:
    """A Consume stream, event by event."""

    def __init__(self, node, **start):
        self._said = queue.Queue()
        self._heard = queue.Queue()
        self.say(start=group_pb2.ConsumeStart(**start))
        self._call = group_pb2_grpc.GroupServiceStub(node.client.channel).Consume(iter(self._said.get, None))
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self):
        try:
            for event in self._call:
                self._heard.put(event)
            self._heard.put("OK")
        except grpc.RpcError as error:
            known = error_of(error)
            self._heard.put(reason_name(known) if known is not None else str(error.code()))

    def say(self, **message):
        self._said.put(group_pb2.ConsumeRequest(**message))

    def next(self, kind, within=TIMEOUT_S):
        """The next event of this kind, whatever comes before it. None: none in time."""
        until = time.monotonic() + within
        while True:
            try:
                event = self._heard.get(timeout=max(0, until - time.monotonic()))
            except queue.Empty:
                return None
            if isinstance(event, str):
                raise AssertionError(f"the stream ended with {event}")
            if event.WhichOneof("event") == kind:
                return getattr(event, kind)

    def end(self):
        """Returns the status with which the stream ended."""
        while True:
            event = self._heard.get(timeout=TIMEOUT_S)
            if isinstance(event, str):
                return event

    def close(self):
        self._said.put(None)
        self._call.cancel()


class GroupsTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.NODES)
        for node in cls.cluster.nodes:
            config = node.config_file.read_text()
            node.config_file.write_text(config.replace("node:\n", f"node:\n  rack: rack-{node.number}\n", 1))
        cls.cluster.__enter__()

    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.addCleanup(self.cluster.heal)
        self.group = self.topic[-100:]

    @property
    def groups(self):
        return group_pb2_grpc.GroupServiceStub(self.client.channel)

    def poll(self, done=b"", member="one", node=None, **request):
        request = group_pb2.PollRequest(
            group=self.group, topics=[self.topic], member=member, done=done, **{"max_wait_ms": 500, **request}
        )
        return group_pb2_grpc.GroupServiceStub((node or self.nodes[0]).client.channel).Poll(request, timeout=TIMEOUT_S)

    def join(self, member, held=(), node=None, **request):
        """Returns the member's assignment. `held` is the partitions of an earlier response."""
        rows = [held_of(row) for row in held]
        request = {"max_wait_ms": 0, "session_ms": SESSION_MS, **request}
        request = group_pb2.JoinGroupRequest(
            group=self.group, topics=[self.topic], member=member, held=rows, **request
        )
        stub = group_pb2_grpc.GroupServiceStub((node or self.nodes[0]).client.channel)
        return list(stub.JoinGroup(request, timeout=TIMEOUT_S).partitions)

    def commit(self, member, *rows, offset=0):
        offsets = [offset_of(row, offset) for row in rows]
        request = group_pb2.CommitOffsetsRequest(group=self.group, member=member, offsets=offsets)
        return self.groups.CommitOffsets(request, timeout=TIMEOUT_S)

    def describe(self, node=None):
        stub = group_pb2_grpc.GroupServiceStub((node or self.nodes[0]).client.channel)
        return stub.GetGroup(group_pb2.GetGroupRequest(group=self.group, with_lag=True), timeout=TIMEOUT_S)

    def write(self, count, partitions=1):
        """Records in batches of ten."""
        for first in range(0, count, 10):
            for partition in range(partitions):
                values = [b"%d" % i for i in range(first, first + 10)]
                self.assert_written(self.client.write(self.topic, *values, partition=partition))

    def wait_until_handled(self, workers, count):
        wait_until(f"{count} records are handled", lambda: len(times_handled(workers)) >= count or self.failed(workers))
        self.failed(workers)

    def failed(self, workers):
        for worker in workers:
            self.assertIsNone(worker.failure, worker.failure)

    def refused(self, call, *arguments, **options):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **options)
        return reason_name(error_of(caught.exception))

    def flotilla(self, *arguments, code=0, **options):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False, **options)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    # --- one worker

    def test_a_token_commits_the_processed_records(self):
        self.create_topic()
        self.write(250)
        handled, done = [], b""
        for node in self.nodes:  # any node takes any call
            answer = self.poll(done, node=node)
            again = self.poll(done, node=node)
            self.assertEqual([r.offset for r in again.records], [r.offset for r in answer.records])
            handled += [(r.topic, r.partition, r.offset, r.value) for r in again.records]
            done = again.token
        self.assertEqual(handled, [(self.topic, 0, i, b"%d" % i) for i in range(250)])
        self.assertEqual(list(self.poll(done).records), [])
        self.assertEqual([(p.offset, p.lag_records, p.lag_ms) for p in self.describe().partitions], [(250, 0, 0)])

    def test_a_group_that_begins_at_the_end_misses_nothing_after_its_first_call(self):
        self.create_topic()
        self.write(10)
        latest = common_pb2.StartPosition(point=common_pb2.START_POINT_LATEST)
        answer = self.poll(start=latest, max_wait_ms=0)
        self.assertEqual(list(answer.records), [])
        self.write(10)
        # The worker died before it had any record, and another one comes.
        self.groups.LeaveGroup(group_pb2.LeaveGroupRequest(group=self.group, member="one"), timeout=TIMEOUT_S)
        self.assertEqual([r.offset for r in self.poll(member="two", start=latest).records], list(range(10, 20)))

    def test_a_group_that_begins_at_the_end_misses_nothing_of_a_topic_that_comes_later(self):
        latest = common_pb2.StartPosition(point=common_pb2.START_POINT_LATEST)
        request = group_pb2.PollRequest(
            group=self.group, topics=[self.topic + "*"], member="one", start=latest, max_wait_ms=0
        )
        request.done = self.groups.Poll(request, timeout=TIMEOUT_S).token
        self.create_topic()
        self.write(10)
        request.max_wait_ms = 5000
        self.assertEqual([r.offset for r in self.groups.Poll(request, timeout=TIMEOUT_S).records], list(range(10)))

    def test_a_prefix_matches_no_dead_letter_topic(self):
        self.create_topic()
        self.client.create_topic(self.topic + ".dead", 1, 1, config={"dead_letters_of": "other"})
        request = group_pb2.PollRequest(group=self.group, topics=[self.topic + "*"], member="one", max_wait_ms=0)
        self.groups.Poll(request, timeout=TIMEOUT_S)
        offsets = self.groups.GetOffsets(group_pb2.GetOffsetsRequest(group=self.group), timeout=TIMEOUT_S).offsets
        self.assertEqual({offset.topic.name for offset in offsets}, {self.topic})

    def test_answers_are_full_when_records_grow(self):
        self.create_topic()
        self.write(20)
        done = self.poll(max_records=5).token
        self.write(20)
        done = self.poll(done, max_records=15).token
        for _ in range(4):
            self.assert_written(self.client.write(self.topic, *[b"x" * 5000] * 5))
        for first, count in ((20, 10), (30, 25), (55, 5)):
            answer = self.poll(done, max_records=count)
            self.assertEqual([r.offset for r in answer.records], list(range(first, first + count)))
            done = answer.token

    def test_a_waiting_call_is_answered_when_a_record_comes(self):
        self.create_topic()
        done = self.poll(max_wait_ms=0).token
        request = group_pb2.PollRequest(group=self.group, topics=[self.topic], member="one", done=done)
        # The long session timeout shows when the coordinator has the call. Only a record can end the wait before the result is due.
        request.max_wait_ms, request.session_ms = 60_000, 600_000
        call = self.groups.Poll.future(request, timeout=120)
        self.addCleanup(call.cancel)
        describe = group_pb2.GetGroupRequest(group=self.group)
        wait_until("the poll is pending", lambda: self.groups.GetGroup(describe, timeout=TIMEOUT_S).members[0].session_left_ms > 300_000)
        self.assertFalse(call.done())
        self.write(10)
        self.assertEqual(len(call.result(TIMEOUT_S).records), 10)

    def test_trimmed_records_are_reported_and_the_group_continues(self):
        self.create_topic()
        self.write(20)
        done = self.poll(max_records=5).token
        partition = common_pb2.PartitionRef(topic={"name": self.topic}, partition=0)
        request = admin_pb2.TrimPartitionRequest(partition=partition, before_offset=12)
        self.client.admin.TrimPartition(request, timeout=TIMEOUT_S)
        answer = self.poll(done)
        told = [(n.kind, n.offset, n.next_offset) for n in answer.notices]
        self.assertEqual(told, [(group_pb2.POLL_NOTICE_KIND_TRIMMED, 5, 12)])
        self.assertEqual([r.offset for r in self.poll(answer.token).records], list(range(12, 20)))

    def test_a_record_that_the_client_cannot_receive_is_reported_and_can_be_skipped(self):
        self.create_topic()
        self.assert_written(self.client.write(self.topic, b"x" * 200_000))
        self.assert_written(self.client.write(self.topic, b"small"))
        answer = self.poll(receive_bytes_max=100_000)
        self.assertEqual([(n.kind, n.offset) for n in answer.notices], [(group_pb2.POLL_NOTICE_KIND_NOT_RECEIVABLE, 0)])
        began = time.monotonic()
        answer = self.poll(answer.token, receive_bytes_max=100_000)
        self.assertEqual([n.kind for n in answer.notices], [group_pb2.POLL_NOTICE_KIND_NOT_RECEIVABLE])
        self.assertGreater(time.monotonic() - began, 0.3, "a worker that ignores the notice does not spin")
        self.assertRegex(self.flotilla("group", "describe", self.group).stderr, r"/0: the record at offset 0 has 200")
        place = group_pb2.RecordPlace(topic=self.topic, partition=0, offset=0)
        answer = self.poll(answer.token, receive_bytes_max=100_000, skip=place)
        self.assertEqual([r.value for r in answer.records], [b"small"])

    def test_what_does_not_fit_is_refused(self):
        self.create_topic()
        self.assertEqual(self.refused(self.poll, member=""), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.poll, done=b"nonsense"), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.poll, session_ms=10), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.poll, rack="rack-1\n"), "INVALID_ARGUMENT")
        request = group_pb2.PollRequest(group=self.group, topics=["there-is-no-such-topic"], member="one")
        self.assertEqual(self.refused(self.groups.Poll, request, timeout=TIMEOUT_S), "TOPIC_NOT_FOUND")
        look = group_pb2.GetGroupRequest(group="there-is-no-such-group")
        self.assertEqual(self.refused(self.groups.GetGroup, look, timeout=TIMEOUT_S), "CONSUMER_GROUP_NOT_FOUND")

    # --- many

    def test_workers_share_the_partitions_and_one_that_dies_is_replaced(self):
        self.create_topic(partitions=6)
        self.write(50, partitions=6)
        workers = [Worker(self.nodes[i:] + self.nodes[:i], self.group, self.topic, max_records=10) for i in range(3)]
        self.wait_until_handled(workers, 300)
        wait_until("each has two partitions", lambda: [m.partitions for m in self.describe().members] == [2, 2, 2])
        workers[0].die()
        self.write(50, partitions=6)
        began = time.monotonic()
        self.wait_until_handled(workers, 600)
        self.assertLess(time.monotonic() - began, SESSION_MS / 1000 + 10)
        for worker in workers[1:]:
            worker.stop()
        twice = [place for place, times in times_handled(workers).items() if times > 1]
        self.assertLessEqual(len(twice), 10, "more than the dead member's uncommitted records")
        self.assertEqual(sum(p.lag_records for p in self.describe().partitions), 0)

    def test_the_coordinator_dies(self):
        self.create_topic(partitions=3)
        self.write(20, partitions=3)
        workers = [Worker(self.nodes, self.group, self.topic, max_records=5) for _ in range(2)]
        self.wait_until_handled(workers, 60)
        coordinator = self.cluster.node_with_id(self.describe().coordinator_node_id)
        coordinator.kill()
        others = self.cluster.others(coordinator)
        for first in range(3):
            self.cluster.leader_of(self.topic, first, via=others[0])  # a write that reaches the dead leader has an unknown outcome
            for _ in range(10):
                self.assert_written(others[0].client.write(self.topic, b"after", partition=first))
        self.wait_until_handled(workers, 90)
        coordinator.start()
        coordinator.wait_until_it_answers()
        for worker in workers:
            worker.stop()
        self.failed(workers)

    def test_an_idle_member_learns_the_owners_and_their_session_timeout(self):
        self.create_topic()
        began_ms = time.time() * 1000
        self.poll(max_wait_ms=0)
        (notice,) = self.poll(member="two", max_wait_ms=0).notices
        self.assertIn('"one"', notice.message)
        self.assertTrue(began_ms - 10 <= notice.held_until_ms - 60_000 <= time.time() * 1000 + 10, notice)

    def test_members_get_the_partitions_of_their_racks_and_keep_them_when_a_node_dies(self):
        self.create_topic(partitions=6)
        kinds = {"rack-1": Worker, "rack-2": Reader, "rack-3": Streamer}
        members = [kind(self.nodes, self.group, self.topic, rack=rack) for rack, kind in kinds.items()]
        for member in members:
            self.addCleanup(member.stop)

        def settled():
            group = self.describe()
            return len(group.members) == 3 and group.HasField("last_change_took_ms") and group

        before = wait_until("all partitions have arrived", settled)
        request = cluster_pb2.GetMetadataRequest(topics=[{"name": self.topic}])
        metadata = self.client.cluster.GetMetadata(request, timeout=TIMEOUT_S)
        racks = {node.node_id: node.rack for node in metadata.nodes} | {m.member: m.rack for m in before.members}
        led_in = [racks[p.replicas[0].node_id] for p in metadata.topics[0].partitions]
        self.assertEqual([racks[p.member] for p in before.partitions], led_in)
        self.assertRegex(self.flotilla("group", "describe", self.group).stderr, r"joined; that took \d")
        self.cluster.node_with_id(before.coordinator_node_id).kill()
        self.cluster.heal()
        self.write(10, partitions=6)
        self.wait_until_handled(members, 60)
        after = self.describe()
        self.assertEqual([p.member for p in after.partitions], [p.member for p in before.partitions])
        self.assertEqual(after.last_change_time_ms, before.last_change_time_ms)

    def test_two_processes_with_one_instance(self):
        self.create_topic(partitions=2)
        self.write(10, partitions=2)
        old = self.poll(member="old", instance="worker-1")
        self.assertEqual(len(old.records), 20)
        asked = self.poll(member="new", instance="worker-1", max_wait_ms=0)
        self.assertEqual(list(asked.records), [])
        # The old member's uncommitted records are delivered one at a time.
        self.assertEqual(len(self.poll(asked.token, member="new", instance="worker-1").records), 1)
        self.assertEqual(self.refused(self.poll, old.token, member="old", instance="worker-1"), "MEMBER_REPLACED")

    # --- self-fetching members

    def test_members_of_all_kinds_share_the_partitions(self):
        self.create_topic(partitions=6)
        self.write(50, partitions=6)
        members = [
            Worker(self.nodes, self.group, self.topic, max_records=10),
            Reader(self.nodes[1:], self.group, self.topic),
            Streamer(self.nodes[2:], self.group, self.topic),
        ]
        self.wait_until_handled(members, 300)
        wait_until("each has two partitions", lambda: [m.partitions for m in self.describe().members] == [2, 2, 2])
        members[1].die()
        self.write(50, partitions=6)
        began = time.monotonic()
        self.wait_until_handled(members, 600)
        self.assertLess(time.monotonic() - began, SESSION_MS / 1000 + 10)
        for member in (members[0], members[2]):
            member.stop()
        self.failed(members)
        self.assertEqual(sum(p.lag_records for p in self.describe().partitions), 0)

    def test_a_rebalance_moves_a_partition_when_its_owner_releases_it(self):
        self.create_topic(partitions=2)
        mine = self.join("a", max_wait_ms=5000)
        self.assertEqual([(row.partition, row.offset, row.revoked) for row in mine], [(0, 0, False), (1, 0, False)])
        self.assertEqual(self.join("b", node=self.nodes[1]), [])
        told = self.join("a", held=mine, max_wait_ms=5000)
        self.assertEqual(sorted(row.revoked for row in told), [False, True])
        taken, kept = sorted(told, key=lambda row: not row.revoked)
        self.commit("a", taken, offset=7)
        self.assertEqual(self.join("a", held=[kept]), [kept])
        (given,) = self.join("b", node=self.nodes[2], max_wait_ms=5000)
        self.assertEqual((given.partition, given.offset), (taken.partition, 7))
        self.assertGreater(given.epoch, taken.epoch)
        # A commit that includes a lost partition is refused as a whole.
        self.assertEqual(self.refused(self.commit, "a", kept, taken, offset=9), "FENCED")
        places = {p.partition: p.offset for p in self.describe().partitions}
        self.assertEqual(places, {taken.partition: 7, kept.partition: 0})

    def test_a_reset_begins_another_epoch_for_its_reader(self):
        self.create_topic()
        self.write(20)
        (row,) = self.join("a", max_wait_ms=5000)
        self.commit("a", row, offset=20)
        waiting = group_pb2.JoinGroupRequest(
            group=self.group,
            topics=[self.topic],
            member="a",
            max_wait_ms=10_000,
            held=[group_pb2.HeldPartition(topic=row.topic, partition=0, epoch=row.epoch)],
        )
        call = self.groups.JoinGroup.future(waiting, timeout=TIMEOUT_S)
        start = common_pb2.StartPosition(point=common_pb2.START_POINT_EARLIEST)
        reset = group_pb2.ResetOffsetsRequest(group=self.group, position=start, force=True)
        self.groups.ResetOffsets(reset, timeout=TIMEOUT_S)
        (again,) = call.result().partitions
        self.assertEqual(again.offset, 0)
        self.assertEqual(self.refused(self.commit, "a", row, offset=20), "FENCED")
        self.commit("a", again, offset=5)

    def test_the_newer_static_member_takes_over_at_once(self):
        self.create_topic(partitions=2)
        old = self.join("old", instance="reader-1", max_wait_ms=5000)
        new = self.join("new", instance="reader-1")
        self.assertEqual([row.partition for row in new], [0, 1])
        self.assertEqual(self.refused(self.commit, "old", *old, offset=1), "MEMBER_REPLACED")
        self.assertEqual(self.refused(self.join, "old", held=old, instance="reader-1"), "MEMBER_REPLACED")

    def test_invalid_requests_of_a_self_fetching_member_are_refused(self):
        self.create_topic()
        (row,) = self.join("a", max_wait_ms=5000)
        row.epoch = 0
        self.assertEqual(self.refused(self.join, "a", held=[row]), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.commit, "a", row), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.join, ""), "INVALID_ARGUMENT")
        self.assertEqual(self.refused(self.commit, "nobody", self.join("a")[0], offset=1), "FENCED")

    # --- streams

    def open(self, member, node=None, **start):
        stream = Stream(node or self.nodes[0], group=self.group, topics=[self.topic], member=member, **start)
        self.addCleanup(stream.close)
        return stream

    def test_a_stream_delivers_assignments_and_takes_commits(self):
        self.create_topic(partitions=2)
        self.write(10, partitions=2)
        one = self.open("one")
        rows = {row.partition: row for row in (one.next("assigned"), one.next("assigned"))}
        self.assertEqual({one.next("batches").partition, one.next("batches").partition}, {0, 1})
        stale = offset_of(rows[0], 10)
        stale.epoch -= 1
        one.say(commits=[stale, offset_of(rows[1], 5)])
        committed = one.next("committed")
        self.assertEqual([place.partition for place in committed.offsets], [1])
        self.assertEqual(reason_name(committed.error), "FENCED")
        # A second member joins at another node, and gets a partition when the first releases it.
        two = self.open("two", self.nodes[1])
        revoked = one.next("revoked")
        one.say(commits=[offset_of(revoked, 7)], released=[held_of(revoked)])
        self.assertEqual(two.next("assigned").offset, 7)
        self.assertEqual(two.next("batches").start_offset, 7)
        two.say(leave=True)
        self.assertEqual(two.end(), "OK")
        self.assertEqual(one.next("assigned").offset, 7)

    def test_a_stream_seeks_pauses_and_keeps_to_its_credit(self):
        self.create_topic()
        self.write(10)
        stream = self.open("one", credit_bytes=1)
        row = stream.next("assigned")
        self.assertEqual(stream.next("batches").next_offset, 10)
        self.write(10)
        self.assertIsNone(stream.next("batches", within=1))
        stream.say(credit_bytes_total=1 << 20)
        self.assertEqual(stream.next("batches").start_offset, 10)
        stream.say(seeks=[offset_of(row, 3)])
        self.assertEqual(stream.next("batches").start_offset, 3)
        stream.say(paused=[held_of(row)], commits=[offset_of(row, 20)])
        stream.next("committed")
        self.write(10)
        self.assertIsNone(stream.next("batches", within=1))
        stream.say(resumed=[held_of(row)])
        self.assertEqual(stream.next("batches").start_offset, 20)

    def test_a_stream_reports_records_that_it_cannot_deliver(self):
        self.create_topic()
        self.write(20)
        place = group_pb2.GroupOffset(topic={"name": self.topic}, partition=0, offset=5)
        self.groups.CommitOffsets(group_pb2.CommitOffsetsRequest(group=self.group, offsets=[place]), timeout=TIMEOUT_S)
        partition = common_pb2.PartitionRef(topic={"name": self.topic}, partition=0)
        trim = admin_pb2.TrimPartitionRequest(partition=partition, before_offset=12)
        self.client.admin.TrimPartition(trim, timeout=TIMEOUT_S)
        stream = self.open("one", receive_bytes_max=100_000)
        row = stream.next("assigned")
        told = stream.next("notice")
        self.assertEqual((told.kind, told.offset, told.next_offset), (group_pb2.POLL_NOTICE_KIND_TRIMMED, 5, 12))
        self.assertEqual(stream.next("batches").start_offset, 12)
        self.assert_written(self.client.write(self.topic, b"x" * 200_000))
        self.assert_written(self.client.write(self.topic, b"small"))
        told = stream.next("notice")
        self.assertEqual((told.kind, told.offset), (group_pb2.POLL_NOTICE_KIND_NOT_RECEIVABLE, 20))
        stream.say(seeks=[offset_of(row, 21)])
        self.assertEqual(stream.next("batches").start_offset, 21)

    def test_a_stream_follows_an_offset_reset(self):
        self.create_topic()
        self.write(20)
        stream = self.open("one")
        row = stream.next("assigned")
        stream.say(commits=[offset_of(row, 20)])
        stream.next("committed")
        start = common_pb2.StartPosition(last_records=3)
        reset = group_pb2.ResetOffsetsRequest(group=self.group, position=start, force=True)
        self.groups.ResetOffsets(reset, timeout=TIMEOUT_S)
        again = stream.next("assigned", within=5)
        self.assertEqual(again.offset, 17)
        self.assertGreater(again.epoch, row.epoch)
        self.assertEqual(stream.next("batches").start_offset, 17)
        stream.say(commits=[offset_of(row, 20)])
        self.assertEqual(reason_name(stream.next("committed").error), "FENCED")

    def test_a_stream_resumes_on_another_node_without_a_rebalance(self):
        self.create_topic(partitions=4)
        self.write(20, partitions=4)
        members = [Streamer(self.nodes[i:] + self.nodes[:i], self.group, self.topic) for i in range(2)]
        self.wait_until_handled(members, 80)
        wait_until("each has two partitions", lambda: [m.partitions for m in self.describe().members] == [2, 2])
        before = self.describe()
        self.nodes[1].kill()
        for partition in range(4):
            self.cluster.leader_of(self.topic, partition, via=self.nodes[0])
            self.assert_written(self.client.write(self.topic, b"after", partition=partition))
        self.wait_until_handled(members, 84)
        after = self.describe()
        self.assertEqual(after.last_change_time_ms, before.last_change_time_ms)
        self.assertEqual([p.member for p in after.partitions], [p.member for p in before.partitions])
        self.nodes[1].start()
        self.nodes[1].wait_until_it_answers()
        for member in members:
            member.stop()
        self.failed(members)

    def test_an_invalid_message_ends_a_stream(self):
        self.create_topic()
        self.assertEqual(self.open("").end(), "INVALID_ARGUMENT")
        self.assertEqual(self.open("a", session_ms=1).end(), "INVALID_ARGUMENT")
        self.assertEqual(self.open("a", credit_bytes=-1).end(), "INVALID_ARGUMENT")
        twice = self.open("a")
        twice.say(start=group_pb2.ConsumeStart(group=self.group, topics=[self.topic], member="b"))
        self.assertEqual(twice.end(), "INVALID_ARGUMENT")

    # --- the CLI

    def test_the_cli_consumes_in_a_group_and_describes_it(self):
        self.create_topic()
        self.write(20)
        done = self.flotilla("consume", self.topic, "--group", self.group, "-n", "5")
        self.assertEqual(done.stdout.split(), [str(i) for i in range(5)])
        self.assertIn(self.group, self.flotilla("group", "list").stdout)
        row = self.flotilla("group", "describe", self.group).stdout.splitlines()[-1].split()
        self.assertEqual(row[1:3], ["5", "15"])
        self.flotilla("group", "reset", self.group, "--to", "-3")
        self.assertEqual(len(self.flotilla("consume", self.topic, "-g", self.group, "--until-end").stdout.split()), 3)
        self.flotilla("group", "skip", self.group, f"{self.topic}/0", "--yes", code=1)  # it is at the end
        self.flotilla("group", "delete", self.group, "--yes")
        self.flotilla("group", "describe", self.group, code=4)

    def test_the_cli_reads_each_partition_from_its_leader(self):
        self.create_topic(partitions=3)
        self.write(10, partitions=3)
        leaders = {self.cluster.leader_of(self.topic, partition) for partition in range(3)}
        before = {node: records_sent_by(node) for node in leaders}
        self.flotilla("consume", self.topic, "--group", self.group, "--until-end")
        wait_until("each leader has sent records", lambda: all(records_sent_by(n) > before[n] for n in leaders))

    def test_committed_offsets_are_listed_and_deleted(self):
        def committed_offsets():
            request = group_pb2.GetOffsetsRequest(group=self.group, topic={"name": self.topic})
            return [(p.partition, p.offset) for p in self.groups.GetOffsets(request, timeout=TIMEOUT_S).offsets]

        self.create_topic(partitions=2)
        self.write(10, partitions=2)
        self.assertEqual(committed_offsets(), [])
        self.commit("a", *self.join("a", max_wait_ms=5000, session_ms=60_000), offset=4)
        self.assertIn("total lag: 12 records, the oldest is ", self.flotilla("group", "lag", self.group).stderr)
        self.assertTrue(all(0 < p.standstill_ms <= p.lag_ms for p in self.describe().partitions))
        forget = ["group", "delete-offsets", self.group, "--yes"]
        self.assertIn('member "a"', self.flotilla(*forget, self.topic, code=5).stderr)
        self.groups.LeaveGroup(group_pb2.LeaveGroupRequest(group=self.group, member="a"), timeout=TIMEOUT_S)
        self.flotilla(*forget, self.topic, "--dry-run")
        self.flotilla(*forget, f"{self.topic}/2", code=4)
        self.assertEqual(committed_offsets(), [(0, 4), (1, 4)])
        self.flotilla(*forget, "--topic", f"{self.topic}/0")
        self.flotilla("group", "reset", self.group, "--to", "latest")
        self.assertEqual(committed_offsets(), [(1, 10)])
        read = self.flotilla("-o", "json", "perf", "consume", self.topic, "--group", self.group)
        self.assertEqual(json.loads(read.stdout)["records"], 10)
        self.assertEqual(committed_offsets(), [(0, 10), (1, 10)])

    def test_a_group_with_members_is_reset_only_by_force(self):
        self.create_topic()
        self.write(20)
        done = self.poll().token
        start = common_pb2.StartPosition(point=common_pb2.START_POINT_EARLIEST)
        request = group_pb2.ResetOffsetsRequest(group=self.group, position=start)
        self.assertEqual(self.refused(self.groups.ResetOffsets, request, timeout=TIMEOUT_S), "CONSUMER_GROUP_ACTIVE")
        request.force = True
        changes = self.groups.ResetOffsets(request, timeout=TIMEOUT_S).changes
        self.assertEqual([(c.old_offset, c.new_offset) for c in changes], [(0, 0)])
        # The token predates the reset, so its records are delivered again.
        self.assertEqual([r.offset for r in self.poll(done).records], list(range(20)))


if __name__ == "__main__":
    main()
