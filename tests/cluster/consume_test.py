"""Reading: long polls, subscriptions, credits, slow readers, places by time and number, trimming."""
import contextlib
import ctypes
import threading
import time

import grpc

from brokers import error_of
from calls import REQUIRE_LEADER, TIMEOUT_S, failing, reason_name, text_of
from flotilla.v1 import admin_pb2, common_pb2, consume_pb2, consume_pb2_grpc, errors_pb2, produce_pb2, records_pb2
from nodes import wait_until
from scene import ClusterTest, main


def zstd(content):
    """One frame of it."""
    library = ctypes.CDLL("libzstd.so.1")
    library.ZSTD_compressBound.restype = library.ZSTD_compress.restype = ctypes.c_size_t
    room = library.ZSTD_compressBound(ctypes.c_size_t(len(content)))
    frame = ctypes.create_string_buffer(room)
    size = library.ZSTD_compress(frame, ctypes.c_size_t(room), content, ctypes.c_size_t(len(content)), 3)
    return frame.raw[:size]


class ConsumeTest(ClusterTest):
    @contextlib.contextmanager
    def plain_stub(self, node):
        """As people make one: it receives 4 MiB."""
        with grpc.insecure_channel(node.address) as channel:
            yield consume_pb2_grpc.ConsumeServiceStub(channel)

    def read_all(self, stub, end, **request):
        """The values of partition 0 that fetches bring one after the other, and how many it took."""
        values, offset, answers = [], 0, 0
        while offset < end:
            place = consume_pb2.FetchPartition(topic={"name": self.topic}, start={"offset": offset})
            answer = stub.Fetch(consume_pb2.FetchRequest(partitions=[place], **request), timeout=TIMEOUT_S)
            fetched = answer.partitions[0]
            self.assertFalse(fetched.HasField("error"), text_of(fetched.error))
            self.assertGreater(fetched.next_offset, offset)
            for batch in fetched.batches:
                self.assertEqual(batch.record_count, len(batch.records.records))
                for i, record in enumerate(batch.records.records):
                    if batch.base_offset + i >= offset:
                        values.append(record.value)
            offset = fetched.next_offset
            answers += 1
        return values, answers

    def fetch_from_leaders(self, node, request, timeout=TIMEOUT_S):
        """The partitions of the first response for which no leader was late, as one can be on a busy machine."""

        def complete():
            partitions = node.client.consume.Fetch(request, timeout=timeout).partitions
            return all(p.error.code != grpc.StatusCode.UNAVAILABLE.value[0] for p in partitions) and partitions

        return wait_until("every leader responds in time", complete)

    def subscribed(self, stub):
        """The values that a subscription brings up to the end."""
        topics = [consume_pb2.SubscribeTopic(topic={"name": self.topic})]
        events = stub.Subscribe(consume_pb2.SubscribeRequest(topics=topics, until_end=True), timeout=30)
        return [r.value for event in events for batch in event.batches.batches for r in batch.records.records]

    def subscribe(self, node, timeout=TIMEOUT_S, partitions=(), start=None, **request):
        topic = consume_pb2.SubscribeTopic(topic={"name": self.topic}, partitions=partitions, start=start)
        return node.client.consume.Subscribe(consume_pb2.SubscribeRequest(topics=[topic], **request), timeout=timeout)

    # --- long polls

    def test_a_fetch_at_the_end_waits_and_answers_as_soon_as_there_is_something(self):
        self.create_topic()
        for node in self.nodes:
            end = self.client.place(self.topic)
            writer = threading.Timer(0.3, lambda: self.client.write(self.topic, b"new"))
            began = time.monotonic()
            writer.start()
            fetched = node.client.fetch(self.topic, offset=end, max_wait_ms=10_000, timeout=15)
            took = time.monotonic() - began
            writer.join()
            self.assertEqual([r.value for b in fetched.batches for r in b.records.records], [b"new"])
            self.assertGreater(took, 0.25)
            self.assertLess(took, 5)

    def test_nothing_new_is_an_empty_answer_in_the_time_that_was_asked_for(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        for node in self.nodes:
            for wait_ms in (0, 400):
                began = time.monotonic()
                fetched = node.client.fetch(self.topic, offset=1, max_wait_ms=wait_ms)
                took = time.monotonic() - began
                self.assertFalse(fetched.HasField("error"), fetched.error)
                self.assertEqual((len(fetched.batches), fetched.next_offset, fetched.caught_up), (0, 1, True))
                self.assertGreaterEqual(took, wait_ms / 1000 - 0.06)  # a node counts in ticks of 50 ms
                self.assertLess(took, wait_ms / 1000 + 2)

    def test_a_client_can_do_without_caught_up_in_a_response_with_records(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        leader = self.cluster.leader_of(self.topic).client
        wait_until("the leader proves the end", lambda: leader.fetch(self.topic).caught_up)
        wait_until("it responds without the proof", lambda: not leader.fetch(self.topic, skip_caught_up=True).caught_up)
        self.assertEqual(len(leader.fetch(self.topic, skip_caught_up=True).batches), 1)
        self.assertTrue(leader.fetch(self.topic, offset=1, max_wait_ms=0, skip_caught_up=True).caught_up, "an empty response")

    def test_a_long_poll_answers_before_the_deadline(self):
        self.create_topic()
        request = consume_pb2.FetchRequest(partitions=[{"topic": {"name": self.topic}}], max_wait_ms=60_000)
        for node in self.nodes:
            began = time.monotonic()
            (fetched,) = self.fetch_from_leaders(node, request, timeout=1.5)
            self.assertFalse(fetched.HasField("error"), fetched.error)
            self.assertEqual(len(fetched.batches), 0)
            self.assertGreater(time.monotonic() - began, 0.5)

    def test_a_fetch_waits_until_there_is_enough(self):
        self.create_topic()
        writers = [threading.Timer(0.2 * (i + 1), lambda: self.client.write(self.topic, b"x" * 1000)) for i in range(3)]
        for writer in writers:
            writer.start()
        fetched = self.nodes[1].client.fetch(self.topic, min_bytes=2500, max_wait_ms=10_000, timeout=15)
        for writer in writers:
            writer.join()
        self.assertEqual(sum(len(b.records.records) for b in fetched.batches), 3)

    def test_one_fetch_reads_many_partitions_and_each_has_its_own_error(self):
        self.create_topic(partitions=3)
        for partition in range(3):
            self.client.write(self.topic, b"%d" % partition, partition=partition)
        places = [consume_pb2.FetchPartition(topic={"name": self.topic}, partition=p) for p in (0, 1, 2, 3)]
        places.append(consume_pb2.FetchPartition(topic={"name": "there-is-no-such-topic"}))
        found = self.fetch_from_leaders(self.nodes[0], consume_pb2.FetchRequest(partitions=places))
        self.assertEqual([p.batches[0].records.records[0].value for p in found[:3]], [b"0", b"1", b"2"])
        self.assert_error(found[3].error, "PARTITION_NOT_FOUND", partition=3, partition_count=3)
        self.assert_error(found[4].error, "TOPIC_NOT_FOUND", topic="there-is-no-such-topic")

    def test_a_fetch_of_several_partitions_lets_none_starve_through_any_node(self):
        self.create_topic(partitions=6)  # some are led by the node that is asked, some are not
        for partition in range(6):
            self.client.write(self.topic, b"%d" % partition, partition=partition)
        places = [consume_pb2.FetchPartition(topic={"name": self.topic}, partition=p) for p in range(6)]
        for node in self.nodes:
            fetched = self.fetch_from_leaders(node, consume_pb2.FetchRequest(partitions=places))
            self.assertEqual([p.next_offset for p in fetched], [1] * 6)

    def test_several_partitions_without_news_are_waited_for_together(self):
        self.create_topic(partitions=6)
        places = [consume_pb2.FetchPartition(topic={"name": self.topic}, partition=p) for p in range(6)]
        for node in self.nodes:
            for partition in range(6):
                places[partition].start.offset = self.client.place(self.topic, partition=partition)
            request = consume_pb2.FetchRequest(partitions=places, max_wait_ms=10_000)
            writer = threading.Timer(0.3, lambda: self.client.write(self.topic, b"new", partition=5))
            began = time.monotonic()
            writer.start()
            fetched = node.client.consume.Fetch(request, timeout=TIMEOUT_S).partitions
            took = time.monotonic() - began
            writer.join()
            self.assertEqual([len(p.batches) for p in fetched], [0] * 5 + [1])
            self.assertGreater(took, 0.25)
            self.assertLess(took, 5)

    def test_an_answer_stays_below_what_was_asked_for(self):
        self.create_topic()
        for i in range(8):
            self.client.write(self.topic, bytes([i]) * 500_000)
        fetched = self.client.fetch(self.topic, max_bytes=1_200_000)
        self.assertEqual(len(fetched.batches), 2)
        self.assertEqual(fetched.next_offset, 2)
        self.assertEqual(len(self.client.fetch(self.topic, max_bytes=1).batches), 1)  # the first one in any case

    def test_a_fetch_that_must_not_be_forwarded_is_refused_elsewhere(self):
        self.create_topic()
        leader = self.cluster.leader_of(self.topic)
        other = self.cluster.others(leader)[0]

        def refusal():
            error = other.client.fetch(self.topic, metadata=REQUIRE_LEADER).error
            return reason_name(error) != "NO_LEADER" and error

        self.assert_error(wait_until("the node knows the leader", refusal), "NOT_LEADER", leader_address=leader.address)

    # --- what a client receives

    def test_a_batch_that_is_larger_than_a_stub_receives_comes_in_parts(self):
        self.create_topic()
        values = [bytes([i]) * 1_000_000 for i in range(5)]
        self.assert_written(self.client.write(self.topic, *values))
        self.assert_written(self.client.write(self.topic, b"behind"))
        for node in self.nodes:
            with self.plain_stub(node) as stub:
                self.assertEqual(self.read_all(stub, 6)[0], values + [b"behind"])
                self.assertEqual(self.read_all(stub, 6, max_bytes=8 << 20)[0], values + [b"behind"])
                self.assertEqual(self.read_all(stub, 6, max_bytes=1000), (values + [b"behind"], 6))
                self.assertEqual(self.subscribed(stub), values + [b"behind"])

    def test_a_small_batch_that_grows_is_read_by_any_stub_too(self):
        self.create_topic()
        values = [b"%05d" % i + b"x" * 1000 for i in range(20_000)]
        content = records_pb2.RecordSet(records=[{"value": value} for value in values]).SerializeToString()
        batch = records_pb2.RecordBatch(
            codec=records_pb2.CODEC_ZSTD,
            compressed_records=zstd(content),
            record_count=len(values),
            uncompressed_bytes=len(content),
        )
        item = produce_pb2.ProduceItem(partition=0, batch=batch)
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item])
        self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])
        for node in self.nodes:
            with self.plain_stub(node) as stub:
                self.assertEqual(self.read_all(stub, 20_000)[0], values)
                self.assertEqual(self.read_all(stub, 1000, max_bytes=10_000)[0][:1000], values[:1000])
                self.assertEqual(self.subscribed(stub), values)

    def test_a_record_that_a_client_cannot_receive_is_an_error_of_its_partition(self):
        self.create_topic(partitions=2)
        self.assert_written(self.client.write(self.topic, b"small", b"x" * 1_000_000, b"behind"))
        self.assert_written(self.client.write(self.topic, b"other", partition=1))
        limit = 100_000
        for node in self.nodes:
            before = node.client.fetch(self.topic, receive_bytes_max=limit)
            self.assertEqual((before.next_offset, len(before.batches)), (1, 1))
            places = [{"topic": {"name": self.topic}, "partition": p, "start": {"offset": 1 - p}} for p in (0, 1)]
            request = consume_pb2.FetchRequest(partitions=places, receive_bytes_max=limit)
            at, other = self.fetch_from_leaders(node, request)
            self.assert_error(at.error, "RECORD_NOT_RECEIVABLE", text="skip to offset 2", offset=1, receive_bytes_max=limit)
            self.assertEqual(other.next_offset, 1)
            enough = int(at.error.metadata["size_bytes"])
            request = consume_pb2.FetchRequest(partitions=places[:1], receive_bytes_max=enough)
            answer = node.client.consume.Fetch(request, timeout=TIMEOUT_S)
            self.assertGreater(answer.partitions[0].next_offset, 1)
            self.assertLessEqual(answer.ByteSize(), enough)

            events = list(self.subscribe(node, receive_bytes_max=limit, until_end=True))
            read = [r.value for e in events for b in e.batches.batches for r in b.records.records]
            self.assertEqual(sorted(read), [b"other", b"small"])
            (failed,) = [e.partition_error for e in events if e.HasField("partition_error")]
            self.assertEqual(failed.partition, 0)
            self.assert_error(failed.error, "RECORD_NOT_RECEIVABLE", offset=1)
            self.assertEqual([e.ended.partition for e in events if e.HasField("ended")], [1])

    # --- subscriptions

    def test_a_subscription_goes_on_with_what_comes_and_says_when_it_has_caught_up(self):
        self.create_topic(partitions=2)
        self.client.write(self.topic, b"before", partition=1)
        for node in self.nodes:
            events = self.subscribe(node, partitions=[1])
            self.assertTrue(next(events).HasField("started"))
            kinds, values = [], []
            for event in events:
                kinds.append(event.WhichOneof("event"))
                values += [r.value for b in event.batches.batches for r in b.records.records]
                if event.HasField("caught_up") and values[-1:] != [b"while"]:
                    self.client.write(self.topic, b"while", partition=1)
                elif event.HasField("caught_up"):
                    break
            events.cancel()
            self.assertEqual(values[0], b"before")
            self.assertEqual(values[-1], b"while")
            self.assertIn("batches", kinds)

    def test_a_subscription_until_the_end_ends(self):
        self.create_topic(partitions=3)
        for i in range(30):
            self.client.write(self.topic, b"%d" % i, partition=i % 3)
        for node in self.nodes:
            read = node.client.read(self.topic)
            self.assertEqual(
                {p: [int(r.value) for _, r in records] for p, records in read.items()},
                {p: list(range(p, 30, 3)) for p in range(3)},
            )

    def test_credits_hold_a_subscription_until_more_are_granted_through_any_node(self):
        self.create_topic()
        for i in range(20):
            self.client.write(self.topic, bytes([i]) * 100_000)  # several messages
        events = self.subscribe(self.nodes[0], credit_bytes=1, min_bytes=1)
        subscription = next(events).started.subscription_id
        received, lock = [], threading.Lock()

        def receive():
            try:
                for event in events:
                    with lock:
                        received.extend(r for b in event.batches.batches for r in b.records.records)
            except Exception:  # cancelled at the end of the test
                pass

        threading.Thread(target=receive, daemon=True).start()

        def count():
            with lock:
                return len(received)

        wait_until("the first message came", lambda: count() > 0)
        held = count()
        # One message overdraws the credit. No other follows, while a later subscription on the same connection reads everything.
        self.assertEqual(len(self.client.values(self.topic)), 20)
        self.assertEqual(count(), held)
        self.assertLessEqual(held * 100_000, 256 << 10)
        granted = self.nodes[0].client.consume.GrantCredit(
            consume_pb2.GrantCreditRequest(subscription_id=subscription, total_bytes=10 << 20), timeout=TIMEOUT_S
        )
        self.assertEqual(granted.total_bytes, 10 << 20)
        wait_until("the rest came", lambda: count() == 20)
        events.cancel()

        def gone():
            grant = consume_pb2.GrantCreditRequest(subscription_id=subscription, total_bytes=20 << 20)
            try:
                self.nodes[0].client.consume.GrantCredit(grant, timeout=TIMEOUT_S)
                return False
            except grpc.RpcError as refused:
                return reason_name(error_of(refused)) == "SUBSCRIPTION_NOT_FOUND"

        wait_until("the subscription is forgotten", gone)

    def test_a_slow_reader_gets_everything_and_holds_nobody_up(self):
        self.create_topic()
        block = b"x" * 100_000
        events = self.subscribe(self.nodes[1], timeout=60)
        next(events)
        for _ in range(16):  # 16 MiB, while nobody reads
            self.assert_written(self.client.write(self.topic, *[block] * 10))
        self.assertEqual(len(self.nodes[1].client.values(self.topic)), 160)  # another reader at the same node
        seen = 0
        for event in events:
            seen += sum(len(b.records.records) for b in event.batches.batches)
            if seen >= 160:
                break
        events.cancel()
        self.assertEqual(seen, 160)

    def test_a_partition_that_goes_away_is_told_and_the_others_go_on(self):
        self.create_topic()
        other = self.topic[:200] + ".other"
        self.client.create_topic(other)
        topics = [consume_pb2.SubscribeTopic(topic={"name": name}) for name in (self.topic, other)]
        events = self.nodes[2].client.consume.Subscribe(consume_pb2.SubscribeRequest(topics=topics), timeout=30)
        next(events)
        self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": self.topic}), timeout=TIMEOUT_S)
        gone = next(event for event in events if event.HasField("partition_error")).partition_error
        self.assertEqual(gone.topic.name, self.topic)
        self.assert_error(gone.error, "TOPIC_NOT_FOUND")
        self.client.write(other, b"still here")
        record = next(r for event in events for b in event.batches.batches for r in b.records.records)
        self.assertEqual(record.value, b"still here")
        events.cancel()

    def test_partitions_that_are_added_join_a_subscription(self):
        self.create_topic(partitions=1)
        events = self.subscribe(self.nodes[1], timeout=30)
        next(events)
        self.client.admin.AddPartitions(
            admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=2), timeout=TIMEOUT_S
        )
        self.assert_written(self.client.write(self.topic, b"new", partition=1), base_offset=0)
        batch = next(event.batches for event in events if event.HasField("batches"))
        self.assertEqual((batch.partition, batch.batches[0].records.records[0].value), (1, b"new"))
        events.cancel()

    def test_who_resumes_by_offsets_names_what_he_knows_and_gets_the_rest(self):
        self.create_topic(partitions=2)
        for partition in range(2):
            self.client.write(self.topic, b"old", b"new", partition=partition)
        self.client.admin.AddPartitions(
            admin_pb2.AddPartitionsRequest(topic={"name": self.topic}, partition_count=3), timeout=TIMEOUT_S
        )
        self.assert_written(self.client.write(self.topic, b"meanwhile", partition=2))
        topic = {"name": self.topic}
        known = [consume_pb2.SubscribeTopic(topic=topic, partitions=[p], start={"offset": 1}) for p in range(2)]
        for rest_first in (False, True):
            rest = [consume_pb2.SubscribeTopic(topic=topic)]
            request = consume_pb2.SubscribeRequest(topics=rest + known if rest_first else known + rest)
            events = self.nodes[1].client.consume.Subscribe(request, timeout=30)
            found = {}
            for event in events:
                for batch in event.batches.batches:
                    for i, record in enumerate(batch.records.records):
                        if batch.base_offset + i >= event.batches.start_offset:
                            found.setdefault(event.batches.partition, []).append(record.value)
                if len(found) == 3:
                    break
            events.cancel()
            self.assertEqual(found, {0: [b"new"], 1: [b"new"], 2: [b"meanwhile"]})
        twice = consume_pb2.SubscribeRequest(topics=[consume_pb2.SubscribeTopic(topic=topic)] * 2)
        with failing() as failure:
            list(self.client.consume.Subscribe(twice, timeout=TIMEOUT_S))
        self.assert_error(failure.error, "INVALID_ARGUMENT", text="two entries without partitions")

    # --- places

    def test_offsets_are_found_by_end_time_and_number_from_the_end(self):
        self.create_topic()
        start_ms = time.time_ns() // 1_000_000 - 100_000
        records = [records_pb2.Record(value=b"%d" % i, timestamp_ms=start_ms + 1000 * i) for i in range(10)]
        for record in records:
            item = produce_pb2.ProduceItem(partition=0, batch={"records": {"records": [record]}})
            self.client.produce.Produce(
                produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item]), timeout=TIMEOUT_S
            )
        for node in self.nodes:
            place = node.client.place
            self.assertEqual((place(self.topic, "start"), place(self.topic, "end")), (0, 10))
            self.assertEqual(place(self.topic, common_pb2.StartPosition(timestamp_ms=start_ms + 4000)), 4)
            self.assertEqual(place(self.topic, common_pb2.StartPosition(timestamp_ms=start_ms + 4001)), 5)
            self.assertEqual(place(self.topic, common_pb2.StartPosition(timestamp_ms=start_ms + 10**9)), 10)
            self.assertEqual(place(self.topic, common_pb2.StartPosition(last_records=3)), 7)
            self.assertEqual(place(self.topic, common_pb2.StartPosition(last_records=99)), 0)

    def test_what_was_acknowledged_is_below_the_end_that_any_node_tells_afterwards(self):
        self.create_topic()
        for i in range(60):
            self.assert_written(self.nodes[i % 3].client.write(self.topic, b"x"), base_offset=i)
            self.assertEqual(self.nodes[(i + 1) % 3].client.place(self.topic), i + 1)

    def test_a_trimmed_partition_begins_later_and_says_where(self):
        self.create_topic()
        for i in range(10):
            self.client.write(self.topic, b"%d" % i)
        trimmed = self.nodes[1].client.admin.TrimPartition(
            admin_pb2.TrimPartitionRequest(partition={"topic": {"name": self.topic}, "partition": 0}, before_offset=6),
            timeout=TIMEOUT_S,
        )
        self.assertEqual((trimmed.log_start_offset, trimmed.high_watermark), (6, 10))
        for node in self.nodes:
            self.assertEqual(node.client.place(self.topic, "start"), 6)
            self.assertEqual(node.client.values(self.topic), [b"6", b"7", b"8", b"9"])
            below = node.client.fetch(self.topic, offset=2)
            self.assertEqual(below.error.reason, errors_pb2.ERROR_REASON_OFFSET_OUT_OF_RANGE, text_of(below.error))
            self.assertEqual(below.error.metadata["log_start_offset"], "6")

    def test_past_the_end_is_refused_with_both_ends(self):
        self.create_topic()
        self.client.write(self.topic, b"a")
        for node in self.nodes:
            beyond = node.client.fetch(self.topic, offset=2)
            self.assert_error(beyond.error, "OFFSET_OUT_OF_RANGE", log_start_offset=0, high_watermark=1, offset=2)
            self.assertEqual((beyond.log_start_offset, beyond.high_watermark), (0, 1))


if __name__ == "__main__":
    main()
