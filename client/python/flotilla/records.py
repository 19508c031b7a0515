"""Records as programs see them, and their conversion from and to messages."""

from __future__ import annotations

import datetime
from typing import Any, Iterable, Mapping, NamedTuple

from flotilla import tracing
from flotilla.v1 import common_pb2, consume_pb2, records_pb2

Headers = Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]]

_POINTS = {"earliest": common_pb2.START_POINT_EARLIEST, "latest": common_pb2.START_POINT_LATEST}


class Record(NamedTuple):
    """A record, and where it is from."""

    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None  # None: a tombstone
    headers: tuple[tuple[str, bytes | None], ...]  # None: a null value, which Kafka's clients can write
    timestamp_ms: int  # when it happened, or was appended if the producer did not say, since 1970-01-01 UTC
    lost_deliveries: int  # how often members left or died while processing it: a poison record is found by that


class TopicPartition(NamedTuple):
    topic: str
    partition: int


class RecordMetadata(NamedTuple):
    """Where a record was written."""

    topic: str
    partition: int
    offset: int


def record_of(message: Any, topic: str, partition: int, offset: int, appended_ms: int, lost_deliveries: int = 0) -> Record:
    """Of a message Record or PolledRecord."""
    return Record(
        topic,
        partition,
        offset,
        message.key if message.HasField("key") else None,
        message.value if message.HasField("value") else None,
        tuple((header.key, None if header.value_is_null else header.value) for header in message.headers) if message.headers else (),
        message.timestamp_ms if message.HasField("timestamp_ms") else appended_ms,
        lost_deliveries,
    )


def records_of(fetched: consume_pb2.FetchedPartition) -> list[Record]:
    topic, partition, start = fetched.topic.name, fetched.partition, fetched.start_offset
    return [
        record_of(message, topic, partition, offset, batch.append_timestamp_ms)
        for batch in fetched.batches
        for offset, message in enumerate(batch.records.records, batch.base_offset)
        if offset >= start  # the first batch may begin earlier
    ]


def record_set_of(
    value: bytes | str | None, key: bytes | str | None, headers: Headers, timestamp_ms: int | None
) -> records_pb2.RecordSet:
    """A set of one record, in the current trace."""
    alone = records_pb2.RecordSet()
    record = alone.records.add(key=as_bytes(key, "key"), value=as_bytes(value, "value"), timestamp_ms=timestamp_ms)
    if headers:
        for name, content in headers.items() if isinstance(headers, Mapping) else headers:
            record.headers.add(key=name, value=as_bytes(content, "header"), value_is_null=content is None)
    tracing.stamp(record)
    return alone


def check_partition(partition: object) -> None:
    if partition is not None and not isinstance(partition, int):
        raise TypeError(f"the partition is of type {type(partition).__name__}; it has to be int")


def start_position(start: str | int | datetime.datetime) -> common_pb2.StartPosition:
    if isinstance(start, datetime.datetime):
        return common_pb2.StartPosition(timestamp_ms=round(start.timestamp() * 1000))
    if isinstance(start, int):
        return common_pb2.StartPosition(offset=start)
    if start not in _POINTS:
        raise ValueError(f"start is {start!r}; it has to be 'earliest', 'latest', a datetime, or an offset for a reader")
    return common_pb2.StartPosition(point=_POINTS[start])


def as_bytes(given: Any, what: str) -> Any:
    if given is None or isinstance(given, bytes):
        return given
    if isinstance(given, str):
        return given.encode()
    if isinstance(given, (bytearray, memoryview)):
        return bytes(given)
    raise TypeError(f"the {what} is of type {type(given).__name__}; it has to be bytes or str, such as json.dumps(...) makes")
