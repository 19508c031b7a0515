"""Transactions: the buffered records of one, and atomic writes."""

from __future__ import annotations

import contextlib
import threading
import time
import uuid
from typing import Iterator

from flotilla.errors import Error, Retry
from flotilla.process import in_process
from flotilla.records import Headers, check_partition, record_set_of
from flotilla.transport import Transport
from flotilla.v1 import produce_pb2, records_pb2, transaction_pb2

WRITES_BYTES_MAX = (8 << 20) - (64 << 10)  # a Commit has at most 8 MiB, including the group's token
ITEMS_MAX = 1000
ITEM_OVERHEAD_BYTES = 40  # the framing of an item and its request, without the topic's name


class Transaction:
    """Records that are committed together or not at all. Made by Client.process(), Client.transaction() and for each Job. For one
    thread."""

    def __init__(self) -> None:
        self._items: dict[tuple[str, int | None], records_pb2.RecordSet] = {}  # by topic and explicit partition
        self._bytes = 0
        self._ended = False
        self._failure: Exception | None = None  # the first one of send()

    def send(
        self,
        topic: str,
        value: bytes | str | None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        partition: int | None = None,
    ) -> None:
        """Buffers a record until the commit. The arguments after `topic` are those of Producer.send().

        Raises LIMIT_EXCEEDED beyond 8 MiB, or beyond 1,000 topics and explicit partitions. After an exception the transaction
        cannot be committed, even if the caller catches the exception.
        """
        if self._ended:
            raise Error("TRANSACTION_ENDED", "the transaction has ended; send inside its loop body or `with` block")
        if self._failure is not None:
            raise self._failure
        try:
            self._add(topic, partition, record_set_of(value, key, headers, timestamp_ms))
        except Exception as failure:
            self._failure = failure
            raise

    def _add(self, topic: str, partition: int | None, record: records_pb2.RecordSet) -> None:
        if not isinstance(topic, str):
            raise TypeError(f"the topic is of type {type(topic).__name__}; it has to be str")
        check_partition(partition)
        is_new = (topic, partition) not in self._items
        size = self._bytes + record.ByteSize() + (len(topic) + ITEM_OVERHEAD_BYTES if is_new else 0)
        if size > WRITES_BYTES_MAX or len(self._items) + is_new > ITEMS_MAX:
            raise Error(
                "LIMIT_EXCEEDED",
                "a transaction holds at most 8 MiB, and 1000 topics and explicit partitions; send less in each, or lower max_records",
            )
        self._items.setdefault((topic, partition), records_pb2.RecordSet()).MergeFrom(record)
        self._bytes = size

    # --- For the other modules

    def end(self) -> None:
        self._ended = True

    def writes(self) -> list[produce_pb2.ProduceRequest]:
        """Raises the failure of send(), if there was one."""
        if self._failure is not None:
            raise self._failure
        requests: dict[str, produce_pb2.ProduceRequest] = {}
        for (topic, partition), records in self._items.items():
            request = requests.setdefault(topic, produce_pb2.ProduceRequest(topic={"name": topic}))
            request.items.add(partition=partition).batch.records.CopyFrom(records)
        return list(requests.values())


def check_transactional_id(transactional_id: str | None) -> None:
    if transactional_id == "":
        raise ValueError("transactional_id is empty; give a name, or None for a generated one")


class AtomicWriter:
    """Commits transactions without a group. A transactional id and a sequence make the retries idempotent. Any thread may use it."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self.after_fork()
        in_process.add(self)

    def after_fork(self) -> None:
        """The child has transactional ids of its own."""
        self._lock = threading.Lock()
        self._idle_ids: list[str] = []
        self._sequence = 0

    def commit(self, transaction: Transaction, transactional_id: str | None) -> None:
        if not (writes := transaction.writes()):
            return
        with contextlib.nullcontext(transactional_id) if transactional_id else self._generated_id() as chosen:
            request = transaction_pb2.CommitRequest(writes=writes, transactional_id=chosen, sequence=self._next_sequence())
            try:
                response = self._transport.transactions.Commit(request)
            except Error as error:
                if error.retry is Retry.NEVER:
                    raise
                text = f"the transaction may or may not be committed: {error.message}"
                raise Error(error.reason, text, Retry.IF_IDEMPOTENT, error.metadata) from None
        if not response.committed:
            raise Error("FENCED", f"the transaction was not committed: {response.message}")

    @contextlib.contextmanager
    def _generated_id(self) -> Iterator[str]:
        """Each id has one commit in flight. Ids are reused, because the coordinator remembers each for days."""
        with self._lock:
            chosen = self._idle_ids.pop() if self._idle_ids else f"atomic-{uuid.uuid4()}"
        try:
            yield chosen
        finally:
            with self._lock:
                self._idle_ids.append(chosen)

    def _next_sequence(self) -> int:
        """Follows the clock, so that it also grows across restarts of a program with a fixed transactional id."""
        with self._lock:
            self._sequence = max(self._sequence + 1, time.time_ns() // 1000)
            return self._sequence
