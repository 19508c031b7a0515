"""Reading and writing a compacted topic by key."""

from __future__ import annotations

import threading
from typing import Iterator

from flotilla import tracing
from flotilla.errors import Error
from flotilla.process import in_process
from flotilla.records import Record, RecordMetadata, as_bytes, record_of
from flotilla.transport import Transport
from flotilla.v1 import consume_pb2, produce_pb2, records_pb2

PAGE_RECORDS = 1000


def _key_bytes(key: bytes | str) -> bytes:
    data: bytes | None = as_bytes(key, "key")
    if data is None:
        raise TypeError("the key is None; it has to be bytes or str")
    return data


class CompactedTopic:
    """Made by Client.compacted(). Any thread may use it; its writes go one at a time. There is nothing to close."""

    def __init__(self, transport: Transport, topic: str) -> None:
        self.topic = topic
        self._transport = transport
        self.after_fork()
        in_process.add(self)

    def get(self, key: bytes | str, *, stale_ok: bool = False) -> Record | None:
        """The newest record of the key. None: it has none, or a tombstone.

        stale_ok  does not wait for open transactions, and so may miss acknowledged writes
        """
        request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[_key_bytes(key)], stale_ok=stale_ok)
        (result,) = self._transport.results_of(self._transport.consume.Lookup, request)
        return self._record(result.record) if result.HasField("record") else None

    def scan(self, prefix: bytes | str = b"", *, stale_ok: bool = False) -> Iterator[Record]:
        """The newest records of all keys with this prefix, in key order. `stale_ok` is as for get()."""
        for page in self.pages(prefix, stale_ok):
            yield from page

    def put(self, key: bytes | str, value: bytes | str, *, if_offset: int | None = None, if_absent: bool = False) -> RecordMetadata:
        """Waits until the record is written. With a condition it is a compare-and-set, which raises KEY_CHANGED.

        if_offset  only if the key's newest record still has this offset
        if_absent  only if the key has no record, or a tombstone
        """
        if value is None:
            raise TypeError("the value is None; it has to be bytes or str. delete() writes a tombstone")
        return self._write(key, value, produce_pb2.ProduceItem(expected_key_offset=if_offset, expected_key_absent=if_absent))

    def delete(self, key: bytes | str, *, if_offset: int | None = None) -> RecordMetadata:
        """Writes a tombstone, as put() does a record."""
        return self._write(key, None, produce_pb2.ProduceItem(expected_key_offset=if_offset))

    # --- For the other modules

    def pages(self, prefix: bytes | str, stale_ok: bool = False) -> Iterator[list[Record]]:
        request = consume_pb2.ScanRequest(topic={"name": self.topic}, key_prefix=as_bytes(prefix, "prefix"), page_size=PAGE_RECORDS)
        request.stale_ok = stale_ok
        while True:
            page = self._transport.consume.Scan(request)
            yield [self._record(stored) for stored in page.records]
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    def after_fork(self) -> None:
        self._lock = threading.Lock()
        self._producer: produce_pb2.InitProducerResponse | None = None
        self._sequence = 0

    def _record(self, stored: records_pb2.StoredRecord) -> Record:
        return record_of(stored.record, self.topic, stored.partition, stored.offset, stored.append_timestamp_ms)

    def _write(self, key: bytes | str, value: bytes | str | None, item: produce_pb2.ProduceItem) -> RecordMetadata:
        """With a producer id, a retry after a lost response is deduplicated instead of failing its own condition."""
        tracing.stamp(item.batch.records.records.add(key=_key_bytes(key), value=as_bytes(value, "value")))
        topic = {"name": self.topic}
        with self._lock:
            producer, self._producer = self._producer, None  # it is used again only after a definite outcome
            if producer is None:
                producer, self._sequence = self._transport.produce.InitProducer(produce_pb2.InitProducerRequest(topic=topic)), 0
            item.batch.producer_id, item.batch.producer_epoch = producer.producer_id, producer.producer_epoch
            item.batch.base_sequence = self._sequence
            self._sequence += 1
            request = produce_pb2.ProduceRequest(topic=topic, partition_count=producer.partition_count, items=[item])
            try:
                (result,) = self._transport.results_of(self._transport.produce.Produce, request)
            except Error as error:
                self._producer = producer if error.reason == "KEY_CHANGED" else None
                raise
            self._producer = producer
            return RecordMetadata(self.topic, result.placements[0].partition, result.placements[0].base_offset)
