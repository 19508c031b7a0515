"""The idempotent producer.

Records wait in a buffer, and a thread sends them in batches. While a batch is in flight the next one grows. A batch
that is alone goes by Produce, which in Python is the cheaper call; when full ones wait behind it, up to five are in
flight on one ProduceStream. Batches without a clear answer are sent again unchanged, the oldest first, and their
sequence numbers keep brokers from appending them twice (the comment of ProduceService is the contract).

The broker chooses partitions, which is cheaper than hashing keys in Python. With compression, and from the first
explicit partition on, the producer has to choose them.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import queue
import sys
import threading
import time
from collections import deque
from typing import Any

from flotilla.backoff import Backoff
from flotilla.batch import Batch, Pending, Sequences, locator
from flotilla.compression import codec_named
from flotilla.delivery import Delivery, Outcome
from flotilla.errors import Error, Retry, error_of, raise_first_error
from flotilla.lock import Lock
from flotilla.process import in_process
from flotilla.records import Headers, as_bytes, check_partition, record_set_of
from flotilla.transport import Transport
from flotilla.v1 import coordination_pb2, produce_pb2

__all__ = ["Delivery", "Headers", "Producer"]

RECORD_BYTES_MAX = (8 << 20) - 4096  # a request has 8 MiB
BATCH_BYTES_MAX = RECORD_BYTES_MAX - (64 << 10)  # the headers of its items take the rest
ITEMS_MAX = 1000  # of a request
# The approximate memory overhead of a buffered record.
OVERHEAD_BYTES = 3000
# The thread ends after this idle time, so a program can exit without closing the producer.
IDLE_S = 0.2
# At exit, records are sent for this long, plus the call in flight.
END_S = 5.0
# A partition deduplicates a producer's last five batches.
UNANSWERED_MAX = 5
# A stream takes new batches for this long. Then it ends, because a fork may wait for that.
STREAM_S = 1.0
# The errors for a batch that follows a rejected one in its partition.
_GAP = ("OUT_OF_ORDER", "UNKNOWN_PRODUCER")


class Producer:
    """Made by Client.producer(). Any thread may use it.

    linger            seconds that a batch's first record waits for more, unless many are buffered
    batch_bytes       of records in a request, 8 MiB at most
    buffer_bytes      of records that are buffered or in flight; send() waits while there are more
    delivery_timeout  seconds after send() until an unacknowledged record fails
    fence             a lock that is held; the records of earlier holders fail with LOCK_FENCED from now on
    compression       "none", "lz4" (needs the package lz4) or "zstd" (needs zstandard, or Python 3.14)
    """

    def __init__(
        self,
        transport: Transport,
        topic: str,
        linger: float,
        batch_bytes: int,
        buffer_bytes: int,
        delivery_timeout: float,
        fence: Lock | None,
        compression: str | None,
    ) -> None:
        self.topic = topic
        self._transport = transport
        self._linger = min(linger, delivery_timeout / 2)
        self._batch_bytes = min(batch_bytes, BATCH_BYTES_MAX)
        self._buffer_bytes = buffer_bytes
        self._delivery_timeout = delivery_timeout
        self._fence = None if fence is None else fence.fence
        self._codec = codec_named(compression)
        self._by_partition = self._codec is not None
        self._backoff = Backoff(f"a producer of {topic}")
        self._largest_written = self._partitions = 0
        self._refused_id = 0  # the last producer id of which a partition has refused a batch
        self._idle = self._running = self._closed = False
        self._unanswered: deque[Batch] = deque()
        self._queue: deque[Pending] = deque()
        self.after_fork()
        self._init_producer(None)  # a topic that does not exist is reported at once
        if fence is not None:
            raising = coordination_pb2.RaiseFenceRequest(name=fence.name, token=fence.token, topic={"name": topic})
            transport.coordination.RaiseFence(raising)
        in_process.add(self)

    def send(
        self,
        value: bytes | str | None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        partition: int | None = None,
        wait: bool = True,
    ) -> Delivery:
        """Returns at once unless the buffer is full; then it waits, or without `wait` raises BUFFER_FULL. Records with
        one key stay in order. The value None is a tombstone. `partition` overrides the choice by key."""
        since, key_bytes = time.monotonic(), None if key is None else as_bytes(key, "key")
        check_partition(partition)
        data = record_set_of(value, key_bytes, headers, timestamp_ms).SerializeToString()  # concatenated, these form one RecordSet
        size = len(data)
        if size > RECORD_BYTES_MAX:
            raise Error("RECORD_TOO_LARGE", f"the record has {size} bytes; a request carries {RECORD_BYTES_MAX}")
        delivery = Delivery(self)
        with self._lock:
            while self._buffered and self._buffered + size + OVERHEAD_BYTES > self._buffer_bytes and not self._closed:
                if not wait:
                    raise Error("BUFFER_FULL", f"unwritten records take {self._buffered} bytes", Retry.SAFE)
                self._settled.wait()
            if self._closed:
                raise Error("CLOSED", "the producer is closed")
            self._queue.append(Pending(data, key_bytes, partition, since, delivery))
            self._queued += size
            self._buffered += size + OVERHEAD_BYTES
            self._sent += 1
            if partition is not None and not (self._by_partition and 0 <= partition < self._partitions):
                self._by_partition, self._barrier = True, self._sent
            if self._idle or self._queued - size < self._batch_bytes <= self._queued:
                self._idle = False
                self._work.notify()
            begins, self._running = not self._running, True
        if begins:
            self._begin()
        return delivery

    def flush(self) -> None:
        """Waits until all earlier records are written. Raises Error for failures that no future has reported."""
        with self._lock:
            until = self._sent
            self._urgent = until
            self._work.notify()
            while self._answered < until:
                self._settled.wait()
            lost, error = self._forget_lost()
        if error is not None:
            text = f"{lost} records to {self.topic!r} were not written, the first of them for: {error.message}"
            raise Error(error.reason, text, error.retry, error.metadata)

    def close(self) -> None:
        """Takes no more records, and flushes."""
        with self._lock:
            self._closed = True
            self._settled.notify_all()
        self.flush()

    def __enter__(self) -> Producer:
        return self

    def __exit__(self, *failure: Any) -> None:
        """After an exception this does not wait: what was sent goes on in the background, and at the program's end."""
        if failure[0] is None:
            self.close()
        self._closed = True

    # --- For the other modules

    def after_fork(self) -> None:
        """The child gets its own buffer, producer id and sequence. The parent sends the records it had buffered."""
        self._lock = threading.RLock()  # signal handlers may re-enter
        self._work = threading.Condition(self._lock)  # for the thread
        self._settled = threading.Condition(self._lock)  # for those who send or flush
        others = [*(waiting for batch in self._unanswered for waiting in batch.unsettled()), *self._queue]
        self._unanswered, self._queue = deque(), deque()
        self._queued = self._buffered = self._sent = self._answered = self._urgent = self._lost = 0
        self._first_lost: Error | None = None
        self._idle = self._running = False
        self._end_by = 0.0
        self._barrier = 0  # until so many records are answered, one batch is in flight: it may need a new producer id
        self._sequences: Sequences | None = None
        self._trouble: Error | None = None
        for waiting in others:
            waiting.delivery.abandon(
                Error("OTHER_PROCESS", "the process that this one was forked from sends the record")
            )

    def wait_for_progress(self) -> None:
        """Returns when records have left the buffer, or none is in it."""
        with self._lock:
            if self._buffered:
                self._settled.wait()

    def was_asked(self, delivery: Delivery) -> None:
        with self._lock:
            delivery.asked = True
            if delivery.counted:
                delivery.counted = False
                self._lost = max(0, self._lost - 1)

    # --- The thread

    def _begin(self) -> None:
        if threading.main_thread().is_alive():
            with contextlib.suppress(RuntimeError):  # it ended just now
                return threading.Thread(target=self._run, name=f"flotilla producer {self.topic}", daemon=False).start()
        self._run()

    def _run(self) -> None:
        while self._wait_for_batch():
            self._take()
            if self._may_add():
                self._stream()
            while self._unanswered:
                self._deliver(self._unanswered[0])
        if "multiprocessing" in sys.modules and _program_ended():
            _end_child()

    def _wait_for_batch(self) -> bool:
        """False: the thread ends."""
        with self._lock:
            if not self._queue:
                self._idle = True
                self._work.wait_for(lambda: self._queue, IDLE_S)
                self._idle = False
                if not self._queue:
                    self._running = False
                    return False
            until = self._queue[0].since + self._linger
            while self._queued < self._batch_bytes and self._urgent <= self._answered and not _program_ended():
                left = until - time.monotonic()
                if left <= 0:
                    break
                self._work.wait(min(left, 0.1))
            return True

    def _take(self) -> Batch:
        with self._lock:
            records: list[Pending] = []
            size, queued = 0, len(self._queue)
            for _ in range(min(queued, ITEMS_MAX) if self._by_partition and self._partitions > ITEMS_MAX else queued):
                grown = size + len(self._queue[0].data)
                if size and grown > self._batch_bytes:
                    break
                size = grown
                records.append(self._queue.popleft())
            self._queued -= size
            self._unanswered.append(Batch(records))
            return self._unanswered[-1]

    def _may_add(self) -> bool:
        """Whether a full batch waits, and may follow the unanswered ones. None follows a record that is larger than any
        that the topic has taken: if that is refused, the others of its batch go again and have to keep their order."""
        return (
            self._queued >= max(1, self._batch_bytes)
            and self._sequences is not None
            and self._sequences.by_partition == self._by_partition
            and self._answered >= self._barrier
            and self._trouble is None
            and 0 < len(self._unanswered) < UNANSWERED_MAX
            and self._time_left(self._unanswered[0].records[0]) > 0
            and self._unanswered[-1].largest() <= self._largest_written
            and self._request(self._unanswered[-1]).request.partition_count == self._partitions
            and threading.main_thread().is_alive()  # a stream needs a thread, and none starts while Python ends
        )

    def _take_next(self) -> Batch | None:
        if not self._may_add():
            return None
        with self._lock:  # no record with a new kind of partition gets between the check and the batch
            return self._take() if self._answered >= self._barrier else None

    def _stream(self) -> None:
        """Pipelines batches until the first error. Batches that are not written stay unanswered."""
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        requests.put(self._request(self._unanswered[0]))
        heard: dict[int, produce_pb2.ProduceStreamResponse] = {}
        until = time.monotonic() + STREAM_S
        timeout = min(STREAM_S + self._backoff.attempt_s, self._time_left(self._unanswered[0].records[0]))
        try:
            with self._transport.produce_stream(iter(requests.get, None), timeout) as answers:
                while self._unanswered:
                    while time.monotonic() < until and (batch := self._take_next()):
                        requests.put(self._request(batch))
                    oldest = self._request(self._unanswered[0]).correlation_id
                    while oldest not in heard:
                        answer = next(answers)
                        heard[answer.correlation_id] = answer
                    answer = heard.pop(oldest)
                    raise_first_error([answer, *answer.response.results])
                    self._accept(self._unanswered[0], answer.response)
                    self._finish()
        except Exception as failure:  # _deliver meets it again, if it lasts
            time.sleep(min(failure.retry_after, max(0.0, timeout)) if isinstance(failure, Error) else 0)
        finally:
            requests.put(None)

    def _deliver(self, batch: Batch) -> None:
        """Retries the oldest batch until each of its records is written, refused or expired."""
        while left := self._expire(batch):
            begin = time.monotonic()
            try:
                self._attempt(batch, min(left, self._backoff.attempt_s))
            except Exception as failure:
                error = failure if isinstance(failure, Error) else Error("INTERNAL", f"a bug of the client: {failure!r}")
                if error.retry is Retry.NEVER:
                    self._settle(batch.records, error)
                    self._sequences = None
                    break
                self._trouble = error
                pause = self._backoff.failed(error)
                if not self._out_of_time():
                    time.sleep(max(0.0, min(pause, begin + left - time.monotonic())))
                continue
            self._trouble = None
            self._backoff.succeeded(time.monotonic() - begin)
            if not batch.records:
                break
        self._finish()

    def _time_left(self, record: Pending) -> float:
        return record.since + self._delivery_timeout - time.monotonic()

    def _expire(self, batch: Batch) -> float:
        """Fails the records whose delivery timeout is over. Returns the seconds that the youngest has left, or 0."""
        given_up = self._trouble is not None and self._out_of_time()
        if given_up or self._time_left(batch.records[0]) <= 0:
            text = f"the record was not written within the delivery timeout of {self._delivery_timeout:g} s"
            error = self._trouble or Error("DEADLINE_EXCEEDED", text, Retry.IF_IDEMPOTENT)
            self._settle([record for record in batch.records if given_up or self._time_left(record) <= 0], error)
            unsettled = batch.unsettled()
            if batch.request is None:
                batch.records = unsettled
            elif not unsettled and self._by_partition:
                self._sequences = None  # its partitions may have a gap now
            return max(0.01, self._time_left(unsettled[-1])) if unsettled else 0.0
        return max(0.01, self._time_left(batch.records[-1]))

    def _attempt(self, batch: Batch, seconds: float) -> None:
        """Leaves in the batch the records that have to be sent again with new sequence numbers."""
        if batch.request is None:
            self._prepare(batch, seconds)
        if batch.records:
            self._accept(batch, self._transport.produce.Produce(self._request(batch).request, timeout=seconds, repeat=False))

    def _prepare(self, batch: Batch, seconds: float) -> None:
        """Gets a producer id if the batch needs one, and fails records for partitions that do not exist."""

        def misdirected() -> list[Pending]:
            return [one for one in batch.records if one.partition is not None and not 0 <= one.partition < self._partitions]

        checks = self._answered < self._barrier
        if self._sequences is None or self._sequences.by_partition != self._by_partition or (checks and misdirected()):
            self._init_producer(seconds)
        if checks:
            for record in misdirected():
                text = f"topic {self.topic!r} has no partition {record.partition}; it has {self._partitions}"
                self._settle([record], Error("PARTITION_NOT_FOUND", text))
            batch.records = batch.unsettled()

    def _request(self, batch: Batch) -> produce_pb2.ProduceStreamRequest:
        if batch.request is not None:
            return batch.request
        assert self._sequences is not None
        return self._sequences.number(batch, {"topic": {"name": self.topic}, "partition_count": self._partitions, "fence": self._fence})

    def _accept(self, batch: Batch, answer: produce_pb2.ProduceResponse) -> None:
        """Settles what the response decides. Raises a transient error: then the same request is sent again."""
        request, transient, refused = self._request(batch).request, None, []
        for item, records, result in zip(request.items, batch.items, answer.results):
            if not result.HasField("error"):
                self._settle(records, locator(request, result, records))
            elif (error := error_of(result.error)).retry is Retry.NEVER or self._is_gap(item, error):
                refused.append((item, records, result, error))
            else:
                transient = error
        if transient is not None:
            raise transient
        self._partitions = answer.partition_count or self._partitions
        for refusal in refused:
            self._refuse(*refusal)
        if not refused:
            self._largest_written = max(self._largest_written, batch.largest())
        batch.records, batch.request = batch.unsettled() if refused else [], None

    def _is_gap(self, item: produce_pb2.ProduceItem, error: Error) -> bool:
        """The item was not appended only because an earlier one of its partition was refused."""
        return error.reason in _GAP and item.HasField("partition") and item.batch.producer_id == self._refused_id

    def _refuse(self, item: produce_pb2.ProduceItem, records: list[Pending], result: produce_pb2.ProduceResult, error: Error) -> None:
        """Fails only the record that the error names, if the others can be sent again in order."""
        # Of an item that the broker has split, other parts may be written, and the index counts within one part.
        in_order = item.HasField("partition") or (len(self._unanswered) == 1 and len(result.placements) <= 1)
        alone = "record" in error.metadata and in_order
        if not self._is_gap(item, error):
            self._settle([records[int(error.metadata["record"])]] if alone else records, error)
        if item.HasField("partition") or not alone:  # only the sequence of a whole topic may have gaps
            self._sequences = None
        self._refused_id = item.batch.producer_id

    def _finish(self) -> None:
        with self._lock:
            self._answered += self._unanswered.popleft().taken
            self._settled.notify_all()

    def _init_producer(self, seconds: float | None) -> None:
        request = produce_pb2.InitProducerRequest(topic={"name": self.topic})
        answer = self._transport.produce.InitProducer(request, timeout=seconds, repeat=seconds is None)
        self._sequences, self._partitions = Sequences(answer, self._by_partition, self._codec), answer.partition_count

    def _settle(self, records: list[Pending], outcome: Outcome) -> None:
        """Records that are settled already stay as they are."""
        failed, watched, freed = isinstance(outcome, Error), [], 0
        with self._lock:
            for index, record in enumerate(records):
                delivery = record.delivery
                if delivery.outcome is not None:
                    continue
                delivery.index, delivery.outcome = index, outcome
                freed += len(record.data) + OVERHEAD_BYTES
                if failed and not delivery.asked:
                    delivery.counted = True
                    self._lost += 1
                if delivery.watched:
                    watched.append(delivery)
            self._buffered -= freed
            if isinstance(outcome, Error) and self._lost:
                self._first_lost = self._first_lost or outcome
                _with_losses.add(self)
            self._settled.notify_all()
        for delivery in watched:
            delivery.complete(delivery)

    def _forget_lost(self) -> tuple[int, Error | None]:
        lost, error = self._lost, self._first_lost
        self._lost, self._first_lost = 0, None
        _with_losses.discard(self)
        return lost, error if lost else None

    def _out_of_time(self) -> bool:
        """The program has ended, and has waited for its records long enough."""
        if not _program_ended():
            return False
        self._end_by = self._end_by or time.monotonic() + END_S
        return time.monotonic() > self._end_by


# --- The end of the program

#: Producers with records that were not written, of which nobody knows.
_with_losses: set[Producer] = set()


def _program_ended() -> bool:
    """Only producers keep it alive."""
    return not threading.main_thread().is_alive() and not any(
        thread.is_alive() and not thread.daemon and not thread.name.startswith("flotilla producer")
        for thread in threading.enumerate()
    )


def _tell_losses() -> bool:
    told = False
    for producer in _with_losses | {one for one in list(in_process) if isinstance(one, Producer)}:
        waiting = producer._sent - producer._answered  # where Ctrl-C ended the wait for the thread
        lost, error = producer._forget_lost()
        if lost + waiting:
            told = True
            why = error or "the program did not wait for them"
            text = f"flotilla: {lost + waiting} records to {producer.topic!r} were not written: {why}"
            print(text, file=sys.stderr, flush=True)
    return told


class _LastFlush:
    """Replaces sys.stdout, which Python flushes once all functions of atexit have run: the last chance to set
    the status."""

    closed = False

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        with contextlib.suppress(Exception):
            self._stream.flush()
        os._exit(1)


def _at_exit() -> None:
    if _tell_losses():
        sys.stdout = _LastFlush(sys.stdout)  # type: ignore[assignment]


def _end_child() -> None:
    """Processes of multiprocessing run no functions of atexit, and end right after their threads."""
    if sys.modules["multiprocessing"].parent_process() is not None and _tell_losses():
        _LastFlush(sys.stdout).flush()


atexit.register(_at_exit)
