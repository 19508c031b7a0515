"""What only the Python package has: iterators that are dropped, event loops that end, signal handlers, raw streams."""

import ast
import asyncio
import graphlib
import json
import signal
import sys
import time
import unittest
from unittest import mock

from client_test import PACKAGE, program  # first: it puts the package on the path
import flotilla
from flotilla.partitioner import keyless_partition, partition_of
from flotilla.v1 import consume_pb2, consume_pb2_grpc, group_pb2, queue_pb2
from nodes import PATIENCE_S, wait_until
from ports import free_ports
from scene import ClusterTest, main

LONG_SESSION = {"session": 600}  # a member that does not leave fails the test


def generator(*_):
    yield


async def async_generator(*_):
    yield


async def coroutine(*_):
    pass


class OnOneNode(ClusterTest):
    NODES = 1

    def setUp(self):
        super().setUp()
        self.address = self.cluster.addresses()
        self.connected = self.enterContext(flotilla.connect(self.address))

    def fill(self, count, **options):
        self.connected.create_topic(self.topic, **{"partitions": 1, **options})
        if count:
            self.assert_written(self.client.write(self.topic, *(b"%d" % i for i in range(count))))

    def group(self):
        return self.connected.groups.GetGroup(group_pb2.GetGroupRequest(group=self.topic))

    def assert_no_job_has_run(self):
        counts = self.connected.queues.GetQueue(queue_pb2.GetQueueRequest(queue=self.topic)).counts
        self.assertEqual((counts.done_total, counts.failed_total, counts.in_flight), (0, 0, 0))

    def assert_it_leaves_at(self, offset):
        wait_until("the member has left", lambda: not self.group().members)
        self.assertEqual(self.group().partitions[0].offset, offset)


class BlockingTest(OnOneNode):
    def test_a_consumer_that_is_dropped_after_a_poll_leaves_and_its_batch_comes_again_whole(self):
        self.fill(5)
        for _ in range(2):
            self.assertEqual(len(self.connected.consume(self.topic, self.topic, **LONG_SESSION).poll(PATIENCE_S)), 5)
            self.assert_it_leaves_at(0)

    def test_a_record_at_which_handlers_fail_counts_its_lost_deliveries_and_the_others_do_not(self):
        self.fill(5)
        counts = [next(iter(self.connected.consume(self.topic, self.topic))).lost_deliveries for _ in range(3)]
        self.assertEqual(counts, [0, 1, 2])
        consumer = self.connected.consume(self.topic, self.topic)
        self.assertEqual([len(consumer.poll(PATIENCE_S)) for _ in range(2)], [1, 4])

    def test_the_record_of_an_iterator_that_is_kept_comes_again_in_the_next_loop(self):
        self.fill(2)
        consumer = self.connected.consume(self.topic, self.topic)
        kept = iter(consumer)
        self.assertEqual(next(kept).offset, 0)
        self.assertEqual([record.offset for record in next(consumer.batches())], [0, 1])

    def test_a_handler_or_callback_whose_call_runs_nothing_is_refused(self):
        self.fill(1)
        for function in (generator, async_generator, coroutine):
            with self.assertRaisesRegex(TypeError, "the handler returned a .* has not run"):
                self.connected.worker(self.topic, self.topic).run(function)
            self.assert_no_job_has_run()
            with self.connected.consume(self.topic, self.topic, on_assigned=function) as consumer:
                self.assertRaisesRegex(TypeError, "callback returned a .* has not run", consumer.poll, PATIENCE_S)
            self.assertRaisesRegex(TypeError, "on_lost would never run", self.connected.lock, "a", on_lost=function)

    def test_a_failure_outside_the_handler_stops_the_worker_and_releases_the_job(self):
        self.fill(1)
        with mock.patch("flotilla.worker.log.warning", side_effect=MemoryError), self.assertRaises(MemoryError):
            self.connected.worker(self.topic, self.topic, parallel=2).run(lambda job: 1 / 0)
        self.assert_no_job_has_run()

    def test_poll_and_commit_fail_after_close(self):
        self.fill(1)
        consumer, reader = self.connected.consume(self.topic, self.topic), self.connected.read(self.topic)
        for source in (consumer, reader):
            source.poll(PATIENCE_S)
            source.close()
        for call in (consumer.poll, consumer.commit, reader.poll):
            self.assertRaisesRegex(flotilla.Error, "^CLOSED", call)

    def test_none_is_neither_a_key_nor_a_value_to_put(self):
        self.fill(0, compacted=True)
        table = self.connected.compacted(self.topic)
        table.put("apple", "3")
        for call, *arguments in ((table.put, "apple", None), (table.put, None, "3"), (table.get, None), (table.delete, None)):
            self.assertRaisesRegex(TypeError, "is None", call, *arguments)
        self.assertEqual(table.get("apple").value, b"3")

    def test_a_commit_works_after_stop_and_fails_after_break(self):
        self.fill(5)
        consumer = self.connected.consume(self.topic, self.topic, auto_commit=False)
        for _ in consumer:
            break
        self.assertRaisesRegex(flotilla.Error, "FENCED.*left the group", consumer.commit)
        for record in consumer:
            if record.offset == 2:
                consumer.stop()
        consumer.commit()
        consumer.close()
        self.assert_it_leaves_at(3)

    def test_on_assigned_may_seek_and_a_commit_in_on_revoked_leaves_out_the_record_that_failed(self):
        self.fill(5)
        consumer = self.connected.consume(
            self.topic,
            self.topic,
            auto_commit=False,
            on_assigned=lambda partitions: consumer.seek(partitions[0], 2),
            on_revoked=lambda _: consumer.commit(),
        )
        offsets = []
        with self.assertRaises(ZeroDivisionError):
            for record in consumer:
                offsets.append(record.offset)
                1 / (record.offset - 4)
        self.assertEqual(offsets, [2, 3, 4])
        self.assert_it_leaves_at(4)

    def test_close_in_a_signal_handler_lets_the_interrupted_handler_finish(self):
        self.fill(5)
        self.connected.create_topic("relayed", partitions=1)
        worker = program(
            """
            import signal
            client = flotilla.connect(sys.argv[1])
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            producer = client.producer("relayed")
            for record in client.consume(sys.argv[2], sys.argv[2], session=600):
                signal.raise_signal(signal.SIGTERM)
                producer.send(record.value)
            """,
            self.address,
            self.topic,
        )
        self.assertEqual((*worker.communicate(timeout=PATIENCE_S), worker.returncode), ("", "", 0))
        self.assertEqual(self.client.values("relayed"), [b"0"])
        self.assert_it_leaves_at(1)

    def test_no_call_of_grpc_is_left_for_the_shutdown_of_the_interpreter_to_destroy(self):
        self.fill(1)
        reader = program(
            """
            import atexit, gc, grpc
            gc.disable()
            reader = flotilla.connect(sys.argv[1]).read(sys.argv[2])
            assert reader.poll(60) and not reader.poll(0.2)  # its stream waits for more when it is cancelled
            atexit._run_exitfuncs()
            print(sum(isinstance(one, grpc.Call) for one in gc.get_objects()))
            """,
            self.address,
            self.topic,
        )
        self.assertEqual(reader.communicate(timeout=PATIENCE_S), ("0\n", ""))

    def test_a_stream_of_a_stub_skips_a_dead_address(self):
        self.fill(1)
        with flotilla.connect([f"127.0.0.1:{free_ports(1)[0]}", self.address]) as client:
            request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], until_end=True)
            events = list(client.stub(consume_pb2_grpc.ConsumeServiceStub).Subscribe(request))
        self.assertIn("batches", [event.WhichOneof("event") for event in events])

    def test_a_reader_goes_on_behind_the_record_at_which_its_loop_was_left(self):
        self.fill(5)
        reader = self.connected.read(self.topic, until_end=True)
        self.assertEqual(next(iter(reader)).offset, 0)
        self.assertEqual([record.offset for record in reader], [1, 2, 3, 4])
        self.assertTrue(reader.at_end)

    def test_a_refused_record_with_a_partition_fails_alone_while_batches_are_in_flight(self):
        self.fill(0, partitions=2)
        future = int(time.time() + 86_400) * 1000
        with self.connected.producer(self.topic, batch_bytes=100) as producer:
            producer.send("-" * 40, partition=0).result(PATIENCE_S)
            sent = [producer.send(f"{i:010}", partition=i % 2, timestamp_ms=future if i == 50 else None) for i in range(100)]
            failed = {i: one.exception().reason for i, one in enumerate(sent) if one.exception(PATIENCE_S)}
        self.assertEqual(failed, {50: "TIMESTAMP_OUT_OF_RANGE"})
        self.assertEqual(list(map(int, self.client.values(self.topic, 0)[1:])), [i for i in range(0, 100, 2) if i != 50])
        self.assertEqual(list(map(int, self.client.values(self.topic, 1))), list(range(1, 100, 2)))

    def test_process_copies_a_compressed_topic_whose_records_exceed_one_transaction(self):
        values, output = [b"%05d" % i * 6000 for i in range(400)], self.topic + ".out"
        self.client.create_topic(self.topic, 1, 1, config={"compression": "zstd"})
        self.client.create_topic(output, 1, 1, config={"transactions": "true"})
        for at in range(0, len(values), 20):
            self.assert_written(self.client.write(self.topic, *values[at:at + 20]))
        with self.connected.process(self.topic, self.topic) as processor:
            for batch, transaction in processor:
                for record in batch:
                    transaction.send(output, record.value)
                if batch[-1].offset == len(values) - 1:
                    processor.stop()
        wait_until("all is committed", lambda: self.client.values(output) == values)

    def test_a_record_does_not_expire_with_the_older_ones_of_its_batch(self):
        self.fill(0)
        with self.connected.producer(self.topic, linger=60, delivery_timeout=600) as producer:
            with mock.patch.object(flotilla.producer, "time", mock.Mock(wraps=time, monotonic=time.monotonic)) as clock:
                with producer._lock:  # both get into one batch
                    clock.monotonic = lambda: time.monotonic() - 601
                    old = producer.send("old")
                    clock.monotonic = time.monotonic
                    young = producer.send("young")
            self.assertEqual((old.exception(PATIENCE_S).reason, young.result(PATIENCE_S).offset), ("DEADLINE_EXCEEDED", 0))


class AsyncioTest(OnOneNode):
    def setUp(self):
        super().setUp()
        self.aio = flotilla.aio.connect(self.address)
        self.addCleanup(lambda: asyncio.run(self.aio.close()))

    def test_a_consumer_that_timed_out_goes_on_in_the_next_event_loop(self):
        self.fill(0)
        consumer = self.aio.consume(self.topic, self.topic, **LONG_SESSION)

        async def by_loop():
            async for record in consumer:
                return record

        async def by_anext():
            return await anext(consumer)

        for first in (by_loop, by_anext):
            with self.assertRaises(asyncio.TimeoutError):
                asyncio.run(asyncio.wait_for(first(), 0.2))
        self.client.write(self.topic, b"late")
        for first in (by_anext, by_loop):
            self.assertEqual(asyncio.run(asyncio.wait_for(first(), PATIENCE_S)).value, b"late")

    def test_a_task_that_is_cancelled_leaves_the_group(self):
        self.fill(3)
        consumer = self.aio.consume(self.topic, self.topic, **LONG_SESSION)

        async def work(done):
            async for record in consumer:
                if record.offset == 2:
                    done.set()

        async def scene():
            task = asyncio.create_task(work(done := asyncio.Event()))
            await done.wait()
            task.cancel()
            await asyncio.to_thread(self.assert_it_leaves_at, 3)

        asyncio.run(scene())

    def test_a_handler_or_callback_whose_call_runs_nothing_is_refused(self):
        self.fill(1)

        async def without_await(_):
            return coroutine()

        async def scene(function):
            with self.assertRaisesRegex(TypeError, "the handler returned a .* has not run"):
                await asyncio.wait_for(self.aio.worker(self.topic, self.topic).run(function), PATIENCE_S)
            self.assert_no_job_has_run()
            async with self.aio.consume(self.topic, self.topic, on_assigned=function) as consumer:
                with self.assertRaisesRegex(TypeError, "callback returned a .* has not run"):
                    await consumer.poll(PATIENCE_S)
            with self.assertRaisesRegex(TypeError, "on_lost would never run"):
                await self.aio.lock("a", on_lost=function).__aenter__()

        for function in (generator, async_generator, without_await):
            asyncio.run(scene(function))

    def test_callbacks_may_await_the_consumer(self):
        self.fill(5)

        async def scene():
            async with self.aio.consume(
                self.topic,
                self.topic,
                auto_commit=False,
                on_assigned=lambda partitions: consumer.seek(partitions[0], 3),
                on_revoked=lambda _: consumer.commit(),
            ) as consumer:
                offsets = [record.offset for record in await consumer.poll(PATIENCE_S)]
                await consumer.poll(0)
            return offsets

        self.assertEqual(asyncio.run(scene()), [3, 4])
        self.assert_it_leaves_at(5)


class ModulesTest(unittest.TestCase):
    def test_no_modules_import_each_other_in_a_circle(self):
        imports = {}
        for file in (PACKAGE / "flotilla").glob("[a-z]*.py"):
            found = [node for node in ast.walk(ast.parse(file.read_text())) if isinstance(node, ast.ImportFrom)]
            imports[file.stem] = {f"{node.module}.{name.name}".split(".")[1] for node in found for name in node.names}
        self.assertIn("consumer", imports["client"])
        graphlib.TopologicalSorter(imports).prepare()

    def test_the_partitioner_agrees_with_the_vectors(self):
        for vector in map(json.loads, (PACKAGE.parent / "vectors/partitions.jsonl").read_text(encoding="utf-8").splitlines()):
            for count, partition in vector["partition_of"].items():
                self.assertEqual(partition_of(vector["key"].encode(), int(count)), partition)
        self.assertEqual([keyless_partition(*numbers, 100) for numbers in ((1, 0), (7, 1000), (2**63 - 1, 2**63 - 1))], [47, 44, 80])

    def test_a_codec_without_its_library_names_the_package(self):
        with mock.patch.dict(sys.modules, {"lz4.frame": None}), self.assertRaisesRegex(ImportError, "pip install lz4"):
            flotilla.connect(f"127.0.0.1:{free_ports(1)[0]}").producer("orders", compression="lz4")


if __name__ == "__main__":
    signal.alarm(300)
    main()
