"""Writing records, each of them once.

Records wait in a buffer, and a thread sends them in batches. While a batch is on its way the next one grows. A batch
that is alone goes by Produce, which in Python is the cheaper call; when full ones wait behind it, up to five are on
their way on one ProduceStream. Batches without a clear answer are sent again unchanged, the oldest first, and the
numbers in them keep brokers from appending them twice (the comment of ProduceService is the contract).
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import os
import queue
import sys
import threading
import time
from collections import deque
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Generator, Iterable, Mapping, Tuple, Union

from flotilla import tracing
from flotilla.client import ATTEMPT_S, in_process
from flotilla.errors import Error, Retry, error_of
from flotilla.v1 import coordination_pb2, produce_pb2, produce_pb2_grpc, records_pb2

if TYPE_CHECKING:
    from flotilla.client import Client
    from flotilla.lock import Lock

RECORD_BYTES_MAX = (8 << 20) - 4096  # a request has 8 MiB
# What a waiting record takes beside its bytes, about.
OVERHEAD_BYTES = 3000
# The thread ends when nothing came for so long: nothing has to be closed for a program to end.
IDLE_S = 0.2
# Once the program has ended, records are sent for so long, and for the call that is under way.
END_S = 5.0
# A partition recognises a producer's last five batches when they come again.
UNANSWERED_MAX = 5
# A stream takes new batches for so long. Then it ends, because a fork may wait for that.
STREAM_S = 1.0

Headers = Union[Mapping[str, Union[bytes, str]], Iterable[Tuple[str, Union[bytes, str]]]]


class Delivery(Future):  # type: ignore[type-arg]
    """What becomes of a record. result() and `await` wait until it is written, and raise Error when it was not."""

    asked = counted = False
    watched = settled = False
    error: Error | None = None

    def __init__(self, producer: Producer) -> None:
        # Most deliveries are never looked at, and a Future costs as much as all the rest of sending a record.
        self._producer = producer

    def __getattr__(self, name: str) -> Any:
        """The first look at the Future's state makes that state."""
        with object.__getattribute__(self, "_producer")._lock:
            if not self.watched:
                state: Future[None] = Future()
                if self.settled:
                    _complete(state, self.error)
                vars(self).update(vars(state), watched=True)
        return object.__getattribute__(self, name)

    def cancel(self) -> bool:
        """Not possible: it may be on its way."""
        return False

    def result(self, timeout: float | None = None) -> None:
        self._producer.was_asked(self)
        return super().result(timeout)  # type: ignore[no-any-return]

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._producer.was_asked(self)
        return super().exception(timeout)

    def __await__(self) -> Generator[Any, None, None]:
        yield from asyncio.wrap_future(self).__await__()

    def abandon(self, error: Error) -> None:
        """In the child of a fork, where whoever held the lock does not exist."""
        super().__init__()
        self.watched = True
        self.set_exception(error)


def _complete(future: Future[None], error: Error | None) -> None:
    if error is None:
        future.set_result(None)
    else:
        future.set_exception(error)


class _Waiting:
    __slots__ = ("data", "since", "delivery")

    def __init__(self, data: bytes, delivery: Delivery) -> None:
        self.data = data
        self.since = time.monotonic()
        self.delivery = delivery


class _Batch:
    def __init__(self, records: list[_Waiting]) -> None:
        self.records = records  # without those that were refused
        self.taken = len(records)
        self.request: produce_pb2.ProduceStreamRequest | None = None  # once it is numbered, it stays as it is

    def largest(self) -> int:
        return max(len(waiting.data) for waiting in self.records)


def _bytes(given: Any, what: str) -> Any:
    if given is None or isinstance(given, bytes):
        return given
    if isinstance(given, str):
        return given.encode()
    if isinstance(given, (bytearray, memoryview)):
        return bytes(given)
    raise TypeError(
        f"the {what} is of type {type(given).__name__}; it has to be bytes or str, such as json.dumps(...) makes"
    )


class Producer:
    """Made by Client.producer(). Any thread may use it.

    linger            so many seconds a first record waits for others, unless much is waiting anyway
    batch_bytes       of records in a request, 8 MiB at most
    buffer_bytes      of records that wait or are on their way; send() waits while there are more
    delivery_timeout  after so many seconds without success a record has failed
    fence             a lock that is held; the records of earlier holders fail with LOCK_FENCED from now on
    """

    def __init__(
        self,
        client: Client,
        topic: str,
        linger: float,
        batch_bytes: int,
        buffer_bytes: int,
        delivery_timeout: float,
        fence: Lock | None,
    ) -> None:
        self.topic = topic
        self._client = client
        self._stub: Any = client.stub(produce_pb2_grpc.ProduceServiceStub)
        self._linger = linger
        self._batch_bytes = min(batch_bytes, RECORD_BYTES_MAX)
        self._buffer_bytes = buffer_bytes
        self._delivery_timeout = delivery_timeout
        self._fence = None if fence is None else fence.fence
        self._largest_written = 0
        # Given out by InitProducer. 0: no producer id yet.
        self._producer_id = self._epoch = self._partitions = self._sequence = 0
        self._idle = self._running = self._closed = False
        self._unanswered: deque[_Batch] = deque()
        self._queue: deque[_Waiting] = deque()
        self.after_fork()
        self._introduce(None)  # a topic that does not exist is told at once
        if fence is not None:
            raising = coordination_pb2.RaiseFenceRequest(name=fence.name, token=fence.token, topic={"name": topic})
            client.coordination.RaiseFence(raising)
        in_process.add(self)

    def send(
        self,
        value: bytes | str | None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        wait: bool = True,
    ) -> Delivery:
        """Returns at once unless the buffer is full; then it waits, or without `wait` raises BUFFER_FULL. Records with
        one key stay in order. The value None deletes the key, in topics that keep keys."""
        alone = records_pb2.RecordSet()
        record = alone.records.add(key=_bytes(key, "key"), value=_bytes(value, "value"), timestamp_ms=timestamp_ms)
        if headers:
            for name, content in headers.items() if isinstance(headers, Mapping) else headers:
                record.headers.add(key=name, value=_bytes(content, "header"))
        tracing.stamp(record)
        data = alone.SerializeToString()  # these, one after the other, are a set of all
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
            self._queue.append(_Waiting(data, delivery))
            self._queued += size
            self._buffered += size + OVERHEAD_BYTES
            self._sent += 1
            if self._idle or self._queued - size < self._batch_bytes <= self._queued:
                self._idle = False
                self._work.notify()
            begins, self._running = not self._running, True
        if begins:
            self._begin()
        return delivery

    def flush(self) -> None:
        """Waits until all that was sent before is written. Raises Error when some was not and nobody asked for it."""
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
        """The child has a buffer, a producer id and a count of its own. What the parent had taken the parent sends."""
        self._lock = threading.RLock()  # handlers of signals come in between
        self._work = threading.Condition(self._lock)  # for the thread
        self._settled = threading.Condition(self._lock)  # for those who send or flush
        others = [*(waiting for batch in self._unanswered for waiting in batch.records), *self._queue]
        self._unanswered, self._queue = deque(), deque()
        self._queued = self._buffered = self._sent = self._answered = self._urgent = self._lost = 0
        self._first_lost: Error | None = None
        self._idle = self._running = False
        self._end_by = 0.0
        self._producer_id = 0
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

    def _take(self) -> _Batch:
        with self._lock:
            records, size = [], 0
            while self._queue and (not size or size + len(self._queue[0].data) <= self._batch_bytes):
                size += len(self._queue[0].data)
                records.append(self._queue.popleft())
            self._queued -= size
            self._unanswered.append(_Batch(records))
            return self._unanswered[-1]

    def _may_add(self) -> bool:
        """Whether a full batch waits, and may follow the unanswered ones. None follows a record that is larger than any
        that the topic has taken: if that is refused, the others of its batch go again and have to keep their order."""
        return (
            self._queued >= max(1, self._batch_bytes)
            and self._producer_id != 0
            and self._trouble is None
            and 0 < len(self._unanswered) < UNANSWERED_MAX
            and self._unanswered[-1].largest() <= self._largest_written
            and self._request(self._unanswered[-1]).request.partition_count == self._partitions
            and threading.main_thread().is_alive()  # a stream needs a thread, and none starts while Python ends
        )

    def _stream(self) -> None:
        """Sends batches for as long as all goes well. What is not written stays unanswered."""
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        requests.put(self._request(self._unanswered[0]))
        heard: dict[int, produce_pb2.ProduceStreamResponse] = {}
        until = time.monotonic() + STREAM_S
        try:
            with self._client.produce_stream(iter(requests.get, None), STREAM_S + ATTEMPT_S) as answers:
                while self._unanswered:
                    while time.monotonic() < until and self._may_add():
                        requests.put(self._request(self._take()))
                    oldest = self._request(self._unanswered[0]).correlation_id
                    while oldest not in heard:
                        answer = next(answers)
                        heard[answer.correlation_id] = answer
                    answer = heard.pop(oldest)
                    if answer.HasField("error"):
                        raise error_of(answer.error)
                    self._hear(answer.response)
                    self._finish(None)
        except Exception as failure:  # _deliver meets it again, if it lasts
            time.sleep(failure.retry_after if isinstance(failure, Error) else 0)
        finally:
            requests.put(None)

    def _deliver(self, batch: _Batch) -> None:
        """Settles the oldest batch, or one record of it that is refused."""
        left = batch.records[0].since + self._delivery_timeout - time.monotonic()
        error: Error | None = None
        try:
            if self._trouble is not None and (left <= 0 or self._out_of_time()):
                raise self._trouble
            self._client.repeat(lambda seconds: self._attempt(batch, seconds), left, stopped=self._out_of_time)
            self._trouble = None
        except Exception as failure:
            error = failure if isinstance(failure, Error) else Error("INTERNAL", f"a bug of the client: {failure!r}")
            if error.retry is not Retry.NEVER:
                self._trouble = error
            elif "record" in error.metadata and len(batch.records) > 1 and len(self._unanswered) == 1:
                # Nothing was appended, and the others can be.
                batch.request = None
                return self._answer([batch.records.pop(int(error.metadata["record"]))], error)
            else:
                self._producer_id = 0
        self._finish(error)

    def _attempt(self, batch: _Batch, seconds: float) -> None:
        if batch.request is None and not self._producer_id:
            self._introduce(seconds)
        self._hear(self._stub.Produce(self._request(batch).request, timeout=seconds, repeat=False))

    def _request(self, batch: _Batch) -> produce_pb2.ProduceStreamRequest:
        if batch.request is None:
            head = {"topic": {"name": self.topic}, "partition_count": self._partitions, "fence": self._fence}
            batch.request = produce_pb2.ProduceStreamRequest(correlation_id=self._sequence + 1, request=head)
            numbered = batch.request.request.items.add().batch
            numbered.producer_id, numbered.producer_epoch = self._producer_id, self._epoch
            numbered.base_sequence = self._sequence
            numbered.records.MergeFromString(b"".join([waiting.data for waiting in batch.records]))
            self._sequence += len(batch.records)
        return batch.request

    def _hear(self, answer: produce_pb2.ProduceResponse) -> None:
        result = answer.results[0]
        if result.HasField("error"):
            error = error_of(result.error)
            if len(result.placements) > 1:  # the number counts within a partition's part, and other parts are written
                error.metadata.pop("record", None)
            raise error
        self._partitions = answer.partition_count or self._partitions

    def _finish(self, error: Error | None) -> None:
        batch = self._unanswered[0]
        if error is None:
            self._largest_written = max(self._largest_written, batch.largest())
        self._answer(batch.records, error)
        with self._lock:
            self._answered += self._unanswered.popleft().taken
            self._settled.notify_all()

    def _introduce(self, seconds: float | None) -> None:
        request = produce_pb2.InitProducerRequest(topic={"name": self.topic})
        answer = self._stub.InitProducer(request, timeout=seconds)
        self._producer_id, self._epoch = answer.producer_id, answer.producer_epoch
        self._partitions, self._sequence = answer.partition_count, 0

    def _answer(self, batch: list[_Waiting], error: Error | None) -> None:
        with self._lock:
            self._buffered -= sum(len(waiting.data) + OVERHEAD_BYTES for waiting in batch)
            if error is not None:
                for waiting in batch:
                    waiting.delivery.counted = not waiting.delivery.asked
                    self._lost += waiting.delivery.counted
                if self._lost:
                    self._first_lost = self._first_lost or error
                    _with_losses.add(self)
            for waiting in batch:
                waiting.delivery.settled, waiting.delivery.error = True, error
            watched = [waiting.delivery for waiting in batch if waiting.delivery.watched]
            self._settled.notify_all()
        for delivery in watched:
            _complete(delivery, error)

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
    """In the place of sys.stdout, which Python flushes once all functions of atexit have run: the last chance to set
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
