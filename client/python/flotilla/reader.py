"""Reading a topic without a group. The reader keeps its positions, and reopens one Subscribe stream at them."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import queue
import threading
import time
from typing import Iterable

import grpc

from flotilla.errors import Error, Retry, error_of
from flotilla.process import in_flight, in_process, inherited
from flotilla.records import TopicPartition, records_of, start_position
from flotilla.source import WAIT_S, Loop, RecordSource, drop_buffered
from flotilla.transport import RECEIVE_BYTES_MAX, Transport
from flotilla.v1 import cluster_pb2, common_pb2, consume_pb2, consume_pb2_grpc

READ_AHEAD = 4  # messages

_ISOLATION_LEVELS = {
    "read_committed": common_pb2.ISOLATION_LEVEL_UNSPECIFIED,  # the broker's default
    "read_uncommitted": common_pb2.ISOLATION_LEVEL_READ_UNCOMMITTED,
}


class _Subscription:
    """A Subscribe stream, and the thread that reads it ahead."""

    def __init__(self, transport: Transport, request: consume_pb2.SubscribeRequest) -> None:
        self._transport = transport
        self._events: queue.Queue[consume_pb2.SubscribeResponse | Error] = queue.Queue(READ_AHEAD)
        self._closed = False
        self._metadata = transport.identity.metadata(WAIT_S)
        in_rack = transport.rack_connection() is not None
        with in_flight:
            self._connection = transport.acquire(WAIT_S, read=in_rack)
            stub = consume_pb2_grpc.ConsumeServiceStub(self._connection.channel)  # type: ignore[no-untyped-call]
            try:
                self._call = stub.Subscribe(request, metadata=self._metadata)
            except ValueError as failure:
                transport.release(self._connection)
                raise self._connection.error_of(failure) from None
        self._thread = threading.Thread(target=self._read, name="flotilla reader", daemon=True)
        self._thread.start()

    def next(self, wait: float) -> consume_pb2.SubscribeResponse | None:
        """None: nothing came in time. Raises Error when the stream has ended."""
        try:
            event = self._events.get(timeout=wait)
        except queue.Empty:
            return None
        if isinstance(event, Error):
            raise event
        if not event.HasField("batches"):
            with in_flight:
                self._transport.discovery.succeeded(self._connection)
        return event

    def should_move(self) -> bool:
        """Whether a node in the client's rack has been found since the stream was opened."""
        return self._transport.rack_connection() not in (None, self._connection)

    def close(self, error: Error | None) -> None:
        self._closed = True
        self._call.cancel()
        with contextlib.suppress(queue.Empty):
            while True:
                self._events.get_nowait()  # the thread may be waiting for space
        self._thread.join()
        self._transport.release(self._connection, error)

    def _read(self) -> None:
        end = Error("UNREACHABLE", f"{self._connection.address}: the stream has ended early", Retry.SAFE)
        try:
            for event in self._connection.responses(self._call):
                if self._closed:
                    return
                self._events.put(event)
        except grpc.RpcError as failure:
            end = self._transport.identity.failed(self._metadata, self._connection.error_of(failure), Retry.SAFE)
        self._events.put(end)


@dataclasses.dataclass
class _Partition:
    position: int = 0  # the offset behind the buffered records
    read_since_ms: int = 0
    paused: bool = False
    ended: bool = False


class Reader(RecordSource):
    """Made by Client.read(). It commits nothing. A new loop goes on after the last record that was returned.

    start            "earliest", "latest", an offset, or a datetime: where it begins in each partition
    partitions       their numbers. Default: all, and those that are added later
    until_end        loops end at the end of the partitions
    max_records      in a batch
    isolation_level  "read_committed", or "read_uncommitted", which also returns records of open and aborted transactions
    """

    def __init__(
        self,
        transport: Transport,
        topic: str,
        *,
        start: str | int | datetime.datetime = "earliest",
        partitions: Iterable[int] | None = None,
        until_end: bool = False,
        max_records: int = 500,
        isolation_level: str = "read_committed",
    ) -> None:
        if isolation_level not in _ISOLATION_LEVELS:
            raise ValueError(f"isolation_level is {isolation_level!r}; it has to be 'read_committed' or 'read_uncommitted'")
        self._isolation_level = _ISOLATION_LEVELS[isolation_level]
        self.topic = topic
        self._transport = transport
        self._start = start_position(start)
        self._chosen = None if partitions is None else sorted(set(partitions))
        if self._chosen == []:
            raise ValueError("partitions is empty; leave it out to read all")
        self._until_end = until_end
        self._ref = common_pb2.TopicRef(name=topic)
        self._partitions: dict[int, _Partition] = {}
        self._subscription: _Subscription | None = None
        super().__init__(f"a reader of {topic}", max_records)
        in_process.add(self)

    @property
    def at_end(self) -> bool:
        """With `until_end`: all records have been returned."""
        return not self._buffer and bool(self._partitions) and all(one.ended for one in self._partitions.values())

    @property
    def finished(self) -> bool:
        return self._stopped or self.at_end

    def assignment(self) -> list[TopicPartition]:
        return [TopicPartition(self.topic, number) for number in sorted(self._located())]

    def seek(self, partition: tuple[str, int], offset: int) -> None:
        if offset < 0:
            raise ValueError(f"the offset {offset} is negative")
        found = self._find(partition)
        drop_buffered(self._buffer, TopicPartition(*partition))
        found.position, found.read_since_ms, found.ended = offset, 0, False
        self._unsubscribe()

    def after_fork(self) -> None:
        """The child goes on at the same records, with a stream of its own."""
        if self._subscription is not None:
            inherited.append(self._subscription)
            self._subscription = None
        for number in self._partitions:
            self._rewind(number)
        super().after_fork()

    def begin_loop(self, owner: object) -> Loop:
        self._returned.clear()
        return super().begin_loop(owner)

    def _set_paused(self, partitions: Iterable[tuple[str, int]], paused: bool) -> None:
        for number, found in [(key[1], self._find(key)) for key in partitions]:
            if found.paused != paused:
                found.paused = paused
                self._rewind(number)
                self._unsubscribe()

    def _rewind(self, number: int) -> None:
        """Drops the buffered records of a partition, so that they are read again."""
        if (first := drop_buffered(self._buffer, (self.topic, number))) is not None:
            self._partitions[number].position, self._partitions[number].ended = first, False

    def _find(self, partition: tuple[str, int]) -> _Partition:
        topic, number = partition
        if topic != self.topic or number not in self._located():
            raise Error("PARTITION_NOT_FOUND", f"this reader does not read partition {number} of {topic!r}")
        return self._partitions[number]

    def _located(self) -> dict[int, _Partition]:
        """Looks up the start offsets, once."""
        if not self._partitions:
            topic = self._transport.cluster.GetMetadata(cluster_pb2.GetMetadataRequest(topics=[self._ref])).topics[0].topic
            self._ref = topic.topic
            self._transport.discovery.reads_unreplicated |= topic.replication_factor == 1
            numbers = self._chosen or range(topic.partition_count)
            items = [{"topic": self._ref, "partition": number, "position": self._start} for number in numbers]
            request = consume_pb2.ListOffsetsRequest(items=items, isolation_level=self._isolation_level)
            results = self._transport.results_of(self._transport.consume.ListOffsets, request)
            self._partitions = {number: _Partition(result.offsets.offset) for number, result in zip(numbers, results)}
        return self._partitions

    def _gives_up(self) -> bool:
        """A reader that has found its topic waits through any outage."""
        return not self._partitions

    def _fill(self, wait: float) -> None:
        self._processed.clear()
        if self._buffer:
            return
        if self._subscription is not None and self._subscription.should_move():
            self._unsubscribe()
        if self._subscription is None and not self._subscribe():
            return time.sleep(wait)
        assert self._subscription is not None
        try:
            while not self._buffer and not self._all_ended() and (event := self._subscription.next(wait)) is not None:
                self._accept(event)
        except Error as error:
            self._unsubscribe(error)
            raise
        if self._all_ended():
            self._unsubscribe()

    def _all_ended(self) -> bool:
        return all(one.ended or one.paused for one in self._partitions.values())

    def _subscribe(self) -> bool:
        """False: there is nothing to read."""
        request = consume_pb2.SubscribeRequest(
            until_end=self._until_end, receive_bytes_max=RECEIVE_BYTES_MAX, isolation_level=self._isolation_level
        )
        for number, one in self._located().items():
            if not one.paused and not one.ended:
                request.topics.add(topic=self._ref, partitions=[number], start={"offset": one.position}, read_since_ms=one.read_since_ms)
        if not request.topics:
            return False
        if len(request.topics) == len(self._partitions) and self._chosen is None and not self._until_end:
            request.topics.add(topic=self._ref)  # partitions that are added later
        self._subscription, self._active = _Subscription(self._transport, request), True
        return True

    def _accept(self, event: consume_pb2.SubscribeResponse) -> None:
        kind = event.WhichOneof("event")
        if kind == "batches":
            partition = self._partitions.setdefault(event.batches.partition, _Partition())
            partition.position, partition.read_since_ms = event.batches.next_offset, event.batches.read_since_ms
            self._buffer.extend(records_of(event.batches))
        elif kind == "ended":
            self._partitions[event.ended.partition].ended = True
        elif kind == "partition_error":
            raise error_of(event.partition_error.error)

    def _unsubscribe(self, error: Error | None = None) -> None:
        subscription, self._subscription = self._subscription, None
        if subscription is not None:
            subscription.close(error)

    def _release(self) -> None:
        self._unsubscribe()
