"""Topic modes and appends to a copy, through the leader and through other nodes; every reader of a log with gaps."""
import threading

import grpc

from calls import TIMEOUT_S, reason_name
from copy_calls import APPEND_TIME_MS, ORIGIN, WIDEST_GAP, barrier_item, copy_item, create_copy, describe, send, set_mode
from flotilla.v1 import admin_pb2, consume_pb2, group_pb2, group_pb2_grpc, produce_pb2, transaction_pb2, transaction_pb2_grpc
from nodes import wait_until
from operations import refused
from scene import ClusterTest, long_scene, main
from secured import run_cli, said


class CopyScene(ClusterTest):
    def copy(self, *items, client=None):
        for item, result in zip(items, send(client or self.client, self.topic, *items), strict=True):
            self.assert_written(result, base_offset=item.copy.base_offset)

    def records(self, client=None):
        return [(offset, record.value) for offset, record in (client or self.client).read(self.topic)[0]]

    def cli(self, *arguments, typed=None):
        return run_cli("-b", self.cluster.addresses(), *arguments, typed=typed)

    @property
    def groups(self):
        return group_pb2_grpc.GroupServiceStub(self.client.channel)

    def commit(self, offset, **fields):
        request = group_pb2.CommitOffsetsRequest(group=self.topic, offsets=[{"topic": {"name": self.topic}, "offset": offset}], **fields)
        self.groups.CommitOffsets(request, timeout=TIMEOUT_S)

    def committed(self):
        return self.groups.GetOffsets(group_pb2.GetOffsetsRequest(group=self.topic), timeout=TIMEOUT_S).offsets[0].offset


class CopiesTest(CopyScene):
    def test_each_node_appends_at_the_original_offsets(self):
        create_copy(self.client, self.topic)
        for number, node in enumerate(self.nodes):
            end = 10 * number
            self.copy(copy_item(end, end + 3, b"a", b"b"), copy_item(end + 5, end + 10), client=node.client)
        for node in self.nodes:
            self.assertEqual([offset for offset, _ in self.records(node.client)], [3, 4, 13, 14, 23, 24])
            fetched = node.client.fetch(self.topic, offset=7)
            self.assertEqual((fetched.start_offset, fetched.next_offset), (7, 30))
            self.assertEqual({batch.append_timestamp_ms for batch in fetched.batches}, {APPEND_TIME_MS})

    def test_items_in_flight_behind_a_lost_one_change_nothing(self):
        create_copy(self.client, self.topic)
        follower = self.cluster.others(self.cluster.leader_of(self.topic))[0]
        items = [copy_item(2 * number, 2 * number + 1, b"%d" % number) for number in range(100) if number != 60]
        requests = [
            produce_pb2.ProduceStreamRequest(correlation_id=number, request={"topic": {"name": self.topic}, "items": [item]})
            for number, item in enumerate(items, 1)
        ]
        responses = follower.client.produce.ProduceStream(iter(requests), timeout=TIMEOUT_S)
        results = [each.response.results[0] for each in sorted(responses, key=lambda each: each.correlation_id)]
        self.assertEqual([reason_name(result.error) for result in results], ["UNSPECIFIED"] * 60 + ["OFFSET_MISMATCH"] * 39)
        self.assertEqual(results[60].error.metadata["actual"], "120")

    def test_a_promotion_is_enforced_through_every_node(self):
        create_copy(self.client, self.topic, transactions="true")
        self.copy(copy_item(0, 5, b"copied"))
        for node in self.nodes:
            self.assert_error(node.client.write(self.topic, b"x").error, "TOPIC_IS_COPY", text=["promote"])
        write = {"topic": {"name": self.topic}, "items": [{"partition": 0, "batch": {"records": {"records": [{"value": b"x"}]}}}]}
        commit = transaction_pb2_grpc.TransactionServiceStub(self.client.channel).Commit
        self.assert_error(refused(commit, transaction_pb2.CommitRequest(writes=[write]), timeout=TIMEOUT_S), "TOPIC_IS_COPY")

        self.assertEqual(set_mode(self.client, self.topic, "READ_ONLY", 1).mode_epoch, 2)
        for node in self.nodes:
            self.assert_written(send(node.client, self.topic, barrier_item(2))[0], base_offset=6)
            self.assert_error(node.client.write(self.topic, b"x").error, "TOPIC_READ_ONLY")
            self.assert_error(send(node.client, self.topic, copy_item(6, 7))[0].error, "MODE_CHANGED")

        self.assert_error(refused(set_mode, self.client, self.topic, "WRITABLE", 1), "VERSION_MISMATCH")
        promoted = set_mode(self.client, self.topic, "WRITABLE", 2, copy={"origin": ORIGIN, "promotion": {"end_offsets": [6]}})
        self.assertEqual(list(promoted.copy.promotion.end_offsets), [6])
        self.assert_written(send(self.client, self.topic, barrier_item(3))[0], base_offset=6)
        self.assert_written(self.client.write(self.topic, b"written"), base_offset=6)
        self.assert_error(send(self.client, self.topic, copy_item(7, 8, epoch=3))[0].error, "MODE_CHANGED")

    def test_an_ordinary_topic_takes_no_append_to_a_copy(self):
        self.create_topic()
        self.assert_error(send(self.client, self.topic, copy_item(0, 5))[0].error, "MODE_CHANGED")
        self.assertEqual(describe(self.client, self.topic).ListFields()[-1][0].name, "state", "it has no field of the modes")

    def test_invalid_modes_and_origins_are_rejected(self):
        self.create_topic()
        for mode, fields in (
            ("UNSPECIFIED", {}),
            ("COPY", {}),
            ("COPY", {"copy": {}}),
            ("COPY", {"copy": {"origin": {**ORIGIN, "cluster_id": ""}}}),
        ):
            self.assert_error(refused(set_mode, self.client, self.topic, mode, 0, **fields), "INVALID_ARGUMENT")
        many_holes = {"origin": ORIGIN, "holes": [{"kind": "COPY_HOLE_KIND_TRIMMED"}] * 1001}
        self.assert_error(refused(set_mode, self.client, self.topic, "COPY", 0, copy=many_holes), "LIMIT_EXCEEDED")
        self.assertEqual(set_mode(self.client, self.topic, "READ_ONLY", 0, validate_only=True).mode_epoch, 1)
        self.assertEqual(describe(self.client, self.topic).mode_epoch, 0)

    def test_a_page_of_topics_is_bounded_by_their_copy_info(self):
        large = {"origin": ORIGIN, "suspended_config": {"name": "x" * 250_000}}
        for number in range(6):
            self.client.create_topic(f"{self.topic}{number}", replication_factor=1, copy=large)
        page = self.client.admin.ListTopics(admin_pb2.ListTopicsRequest(name_prefix=self.topic), timeout=TIMEOUT_S)
        self.assertEqual((len(page.topics), bool(page.next_page_token)), (5, True))

    def test_a_mirror_cannot_commit_offsets_after_the_promotion(self):
        create_copy(self.client, self.topic)
        self.copy(copy_item(0, 9))
        self.commit(4, copies_only=True)
        set_mode(self.client, self.topic, "WRITABLE", 1)
        self.assert_error(refused(self.commit, 2, copies_only=True), "MODE_CHANGED", topic=self.topic)
        self.assertEqual(self.committed(), 4)

    def test_the_cli_shows_and_sets_modes(self):
        create_copy(self.client, self.topic)
        self.assertIn("a copy of topic orders of cluster east", said(self.cli("topic", "describe", self.topic)))
        self.assertRegex(said(self.cli("topic", "list", "--prefix", self.topic)), r"MODE\n.* copy\n")
        self.assertIn("mirror promote", self.cli("topic", "set-mode", self.topic, "writable").stderr)
        set_mode(self.client, self.topic, "WRITABLE", 1)
        said(self.cli("topic", "set-mode", self.topic, "read-only"))
        self.assertRegex(self.cli("produce", self.topic, typed="x\n").stderr, "(?s)read-only.*only if no copy was promoted")
        said(self.cli("topic", "set-mode", self.topic, "writable"))
        said(self.cli("produce", self.topic, typed="x\n"))
        self.assertEqual(self.cli("topic", "set-mode", self.topic, "copy").returncode, 2)


class GapsTest(CopyScene):
    def setUp(self):
        super().setUp()
        create_copy(self.client, self.topic)
        self.copy(copy_item(0, 10, b"a"), copy_item(11, 11 + WIDEST_GAP), copy_item(11 + WIDEST_GAP, 2**32, b"b"))
        self.copy(copy_item(2**32 + 1, 2**32 + 50))

    def test_a_group_begins_in_a_gap_and_ends_without_lag(self):
        self.commit(500)
        polled, token = [], b""

        def at_the_end():
            nonlocal token
            request = group_pb2.PollRequest(group=self.topic, topics=[self.topic], member="m", done=token, max_wait_ms=50)
            response = self.groups.Poll(request, timeout=TIMEOUT_S)
            polled.extend((record.offset, record.value) for record in response.records)
            token = response.token
            return self.committed() == 2**32 + 50

        wait_until("the committed offset has passed the last gap", at_the_end)
        self.assertEqual(polled, [(2**32, b"b")])

    def test_a_poll_skips_the_next_record_after_a_gap_and_no_later_one(self):
        self.commit(3)

        def polled(skip):
            place = {"topic": self.topic, "partition": 0, "offset": skip}
            request = group_pb2.PollRequest(group=self.topic, topics=[self.topic], member="m", skip=place, max_wait_ms=5000)
            return [record.offset for record in self.groups.Poll(request, timeout=TIMEOUT_S).records]

        self.assertEqual(polled(skip=2**32), [10, 2**32])
        self.assertEqual(self.committed(), 3)
        self.assertEqual(polled(skip=10), [2**32])
        self.assertEqual(self.committed(), 11)

    def test_a_subscription_is_caught_up_after_the_last_gap(self):
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}, "start": {"offset": 2**32 + 5}}])
        events = self.client.consume.Subscribe(request, timeout=TIMEOUT_S)
        self.addCleanup(events.cancel)
        self.assertEqual(next(event for event in events if event.HasField("caught_up")).caught_up.next_offset, 2**32 + 50)

    def test_the_cli_reads_to_the_end_alone_and_in_a_group(self):
        for options in ((), ("--group", self.topic)):
            self.assertEqual(said(self.cli("consume", self.topic, "--until-end", "-f", "%o %v\\n", *options)), f"10 a\n{2**32} b\n")

    def test_a_trim_into_a_gap_survives_a_restart(self):
        said(self.cli("topic", "trim", self.topic, "-p", "0", "--before", "1000", "--yes"))
        for node in self.nodes:
            node.kill()
        self.cluster.heal()
        self.assertEqual((self.client.place(self.topic, "start"), self.client.place(self.topic)), (1000, 2**32 + 50))
        self.assertEqual(self.records(), [(2**32, b"b")])
        self.assert_error(self.client.write(self.topic, b"x").error, "TOPIC_IS_COPY")


class BarrierTest(CopyScene):
    @long_scene
    def test_the_end_at_a_barrier_is_final_while_writers_go_on_and_nodes_restart(self):
        self.create_topic()
        done, offsets = threading.Event(), []

        def write(node):
            while not done.wait(0.002):
                try:
                    result = node.client.write(self.topic, b"x", timeout=2)
                except grpc.RpcError:
                    continue
                if not result.HasField("error"):
                    offsets.append(result.placements[0].base_offset)

        for node in self.nodes:
            writer = threading.Thread(target=write, args=(node,))
            writer.start()
            self.addCleanup(writer.join)
        self.addCleanup(done.set)
        wait_until("writes are acknowledged", lambda: len(offsets) > 50)
        stale = self.cluster.others(self.nodes[0])[0]
        stale.kill()
        wait_until("the topic is read-only", lambda: self.cli("topic", "set-mode", self.topic, "read-only").returncode == 0)
        end = send(self.client, self.topic, barrier_item(1))[0].placements[0].base_offset
        for node in self.cluster.others(stale):
            node.kill()
        self.cluster.heal()
        self.assertEqual(self.client.place(self.topic), end)
        self.assertLess(max(offsets), end)


if __name__ == "__main__":
    main()
