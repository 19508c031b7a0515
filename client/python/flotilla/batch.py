"""A producer's batches: their sequence numbers, their requests, and the offsets in the responses."""

from __future__ import annotations

import collections
import dataclasses
import itertools
from typing import Any, Callable

from flotilla.compression import Codec
from flotilla.delivery import Delivery
from flotilla.partitioner import keyless_partition, partition_of
from flotilla.records import RecordMetadata
from flotilla.v1 import produce_pb2, records_pb2


@dataclasses.dataclass(eq=False)
class Pending:
    """A pending record. `data` is a serialized RecordSet of it alone; concatenated, these form one RecordSet."""

    __slots__ = ("data", "key", "partition", "since", "delivery")

    data: bytes
    key: bytes | None
    partition: int | None
    since: float
    delivery: Delivery


class Batch:
    def __init__(self, records: list[Pending]) -> None:
        self.records = records
        self.taken = len(records)
        self.request: produce_pb2.ProduceStreamRequest | None = None  # once it is numbered, it stays as it is
        self.items: list[list[Pending]] = []  # the records of each item of the request

    def largest(self) -> int:
        return max((len(record.data) for record in self.records), default=0)

    def unsettled(self) -> list[Pending]:
        return [record for record in self.records if record.delivery.outcome is None]


class Sequences:
    """A producer id and its sequence numbers: one for the topic if the broker partitions, else one for each partition."""

    def __init__(self, producer: produce_pb2.InitProducerResponse, by_partition: bool, codec: Codec | None) -> None:
        self.producer_id = producer.producer_id
        self.by_partition = by_partition
        self._epoch = producer.producer_epoch
        self._codec = codec
        self._next: dict[int | None, int] = collections.defaultdict(int)
        self._requests = 0

    def number(self, batch: Batch, head: dict[str, Any]) -> produce_pb2.ProduceStreamRequest:
        """Makes the batch's request. `head`: its fields besides the items."""
        self._requests += 1
        request = produce_pb2.ProduceStreamRequest(correlation_id=self._requests, request=head)
        parts = self._split(batch.records, head["partition_count"]) if self.by_partition else {None: batch.records}
        for partition, records in parts.items():
            numbered = request.request.items.add(partition=partition).batch
            numbered.producer_id, numbered.producer_epoch = self.producer_id, self._epoch
            numbered.base_sequence = self._next[partition]
            self._next[partition] += len(records)
            self._fill(numbered, records)
        batch.request, batch.items = request, list(parts.values())
        return request

    def _split(self, records: list[Pending], partition_count: int) -> dict[int | None, list[Pending]]:
        keyless = keyless_partition(self.producer_id, self._requests, partition_count)
        parts: dict[int | None, list[Pending]] = collections.defaultdict(list)
        for record in records:
            if record.partition is None:  # a record that is sent again stays in its partition
                record.partition = keyless if record.key is None else partition_of(record.key, partition_count)
            parts[record.partition].append(record)
        return parts

    def _fill(self, numbered: records_pb2.RecordBatch, records: list[Pending]) -> None:
        plain = b"".join([record.data for record in records])
        if self._codec is not None and len(compressed := self._codec.compress(plain)) < len(plain):
            numbered.codec, numbered.compressed_records = self._codec.number, compressed
            numbered.record_count, numbered.uncompressed_bytes = len(records), len(plain)
        else:
            numbered.records.MergeFromString(plain)


def locator(
    request: produce_pb2.ProduceRequest, result: produce_pb2.ProduceResult, records: list[Pending]
) -> Callable[[int], RecordMetadata]:
    """Maps a record's index in a written item to its partition and offset. Keys are hashed only when needed."""
    topic, count = request.topic.name, request.partition_count
    bases = {placement.partition: placement.base_offset for placement in result.placements}
    if len(bases) == 1:
        ((partition, base),) = bases.items()
        return lambda index: RecordMetadata(topic, partition, base + index)
    keys = [record.key for record in records]  # the broker has split the request's only item
    keyless = keyless_partition(request.items[0].batch.producer_id, request.items[0].batch.base_sequence, count)
    located: list[tuple[int, int]] = []

    def locate(index: int) -> RecordMetadata:
        if not located:
            offsets = {partition: itertools.count(base) for partition, base in bases.items()}
            partitions = {key: keyless if key is None else partition_of(key, count) for key in set(keys)}
            located[:] = [(partitions[key], next(offsets[partitions[key]])) for key in keys]
        return RecordMetadata(topic, *located[index])

    return locate
