"""What consumers and readers have in common: the record loop, poll() and batches().

A record is first buffered, then returned to the program, then processed. It is processed once the program asks for more.
"""

from __future__ import annotations

import abc
import contextlib
import sys
import threading
import time
from collections import deque
from typing import Any, Callable, Generator, Iterable, Iterator, Self

from flotilla import tracing
from flotilla.backoff import ATTEMPT_S, Backoff
from flotilla.errors import Error, Retry
from flotilla.records import Record, TopicPartition

WAIT_S = 1.0  # of a fetch when there are no records; stop() takes so long


class Loop:
    """A `for` loop that is running."""

    def __init__(self, owner: Any) -> None:
        self.owner = owner  # a thread or a task
        self.ended = threading.Event()
        self.then: Callable[[], object] | None = None  # called at its end

    def wait(self, deadline: float) -> None:
        """For its end, or that of its owner, which may have abandoned the iterator."""
        while time.monotonic() < deadline and not self.ended.wait(0.05):
            if not self.owner.is_alive() if isinstance(self.owner, threading.Thread) else self.owner.done():
                return


def drop_buffered(buffer: deque[Record], partition: tuple[str, int]) -> int | None:
    """Removes the records of a partition. Returns the offset of the first of them."""
    first = next((record.offset for record in buffer if record[:2] == partition), None)
    if first is not None:
        kept = [record for record in buffer if record[:2] != partition]
        buffer.clear()
        buffer.extend(kept)
    return first


class RecordSource(abc.ABC):
    """For one thread; only stop() and close() may come from others, or from a signal handler."""

    _closed = _stopped = _active = False  # active: _release() has something to do

    def __init__(self, name: str, max_records: int) -> None:
        if max_records < 1:
            raise ValueError(f"max_records is {max_records}; it has to be at least 1")
        self.max_records = max_records
        self._backoff = Backoff(name)
        self._share = 1.0  # of a full response that a fetch asks for: less on a slow link
        self.after_fork()

    def __iter__(self) -> Iterator[Record]:
        trace = tracing.Scope()
        with self._looping():
            while not self.finished:
                if (record := self.take_one()) is None:
                    self.fetch(WAIT_S)
                    continue
                trace.enter(record.headers)
                try:
                    yield record
                finally:
                    trace.leave()
                self.mark_processed()

    def batches(self) -> Generator[list[Record], None, None]:
        """A loop over batches of 1 to `max_records` records. A batch is processed when the loop asks for the next."""
        with self._looping():
            while not self.finished:
                if batch := self._next_batch(WAIT_S):
                    yield batch
                    self.mark_processed()

    def poll(self, timeout: float = WAIT_S) -> list[Record]:
        """Up to `max_records` records; none if none came in `timeout` seconds. The batch before counts as processed.

        Raises CLOSED if it is called after stop() or close().
        """
        self.begin_poll()
        return self._next_batch(timeout)

    def stop(self) -> None:
        """Ends the loop when it asks for the next record, about a second later at most."""
        self._stopped = True

    def close(self) -> None:
        """A consumer commits what was processed and leaves its group, so that other members take over at once."""
        self._stopped = self._closed = True
        if self._fetching is not threading.current_thread():  # else this is a signal handler, and fetch() finishes it
            self.release()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def __del__(self) -> None:
        if self._active and not sys.is_finalizing():
            with contextlib.suppress(RuntimeError):  # no thread starts while Python ends
                threading.Thread(target=self.close, name="flotilla close", daemon=False).start()

    @abc.abstractmethod
    def assignment(self) -> list[TopicPartition]:
        """The partitions that are being read, paused ones included."""

    @abc.abstractmethod
    def seek(self, partition: tuple[str, int], offset: int) -> None:
        """The next record of the partition is the one at `offset`. Raises PARTITION_NOT_FOUND unless it is assigned."""

    def pause(self, *partitions: tuple[str, int]) -> None:
        """No records of these partitions are returned until resume(). They stay assigned."""
        self._set_paused(partitions, True)

    def resume(self, *partitions: tuple[str, int]) -> None:
        self._set_paused(partitions, False)

    # --- For the other modules

    @property
    def stopped(self) -> bool:
        return self._stopped

    @property
    def closed(self) -> bool:
        return self._closed

    @property
    def finished(self) -> bool:
        return self._stopped

    def after_fork(self) -> None:
        self.loop: Loop | None = None
        self._lock = threading.RLock()  # held by fetch() and release()
        self._fetching: threading.Thread | None = None
        self._buffer: deque[Record] = deque()
        self._returned: list[Record] = []
        self._processed: list[Record] = []  # since the last fetch
        self._budget = 0  # records that may be returned before the next fetch(), which also commits and rebalances
        self._progress = [time.monotonic()]  # when the program last asked for records; the heartbeat thread reads it
        self._one_by_one = self._active = False

    def take_one(self) -> Record | None:
        """None: fetch() has to come first."""
        self._progress[0] = time.monotonic()
        if not self._budget:
            return None
        try:
            record = self._buffer.popleft()
        except IndexError:  # not checked beforehand: close() on another thread may empty the buffer
            return None
        self._budget -= 1
        self._one_by_one = True
        self._returned.append(record)
        return record

    def take_batch(self) -> list[Record]:
        self._progress[0] = time.monotonic()
        batch: list[Record] = []
        with contextlib.suppress(IndexError):
            while len(batch) < self._budget and not self._stopped:
                batch.append(self._buffer.popleft())
        self._budget -= len(batch)
        self._one_by_one = False
        self._returned += batch
        return batch

    def mark_processed(self) -> None:
        self._processed += self._returned
        self._returned.clear()

    def begin_poll(self) -> None:
        self.mark_processed()
        if self._stopped:
            raise Error("CLOSED", "poll() was called after stop() or close()")

    def waits(self, timeout: float) -> Iterator[float]:
        """How long each fetch of a poll may wait. Ends when there is a batch, or after the timeout."""
        deadline = time.monotonic() + timeout
        while not self.finished and not (self._budget and self._buffer):
            yield max(0.0, min(WAIT_S, deadline - time.monotonic()))
            if time.monotonic() >= deadline:
                return

    def fetch(self, wait: float) -> None:
        """One attempt to fill the buffer. After a transient error it backs off, and returns."""
        with self._lock:
            self._fetching = threading.current_thread()
            try:
                pause = 0.0 if self._stopped else self._attempt(wait)
            finally:
                self._fetching = None
                self._progress[0] = time.monotonic()
                if self._closed:
                    self.release()
        if pause and not self._stopped:
            time.sleep(pause)

    def begin_loop(self, owner: Any) -> Loop:
        """Records that were returned and not processed, as by an abandoned iterator, come again."""
        self._buffer.extendleft(reversed(self._returned))
        self._budget = min(self._budget + len(self._returned), self.max_records)
        self._returned.clear()
        self.loop = Loop(owner)
        return self.loop

    def end_loop(self, loop: Loop, left: bool) -> None:
        """`left`: by break, an exception or cancellation."""
        try:
            if loop is self.loop and (left or not self._stays_after_stop()):
                self.release()
        finally:
            if loop is self.loop:
                self.loop = None
            loop.ended.set()
            if loop.then is not None:
                loop.then()

    def release(self) -> None:
        """Gives up the partitions, or the stream. The next fetch begins anew."""
        if not self._lock.acquire(timeout=2 * ATTEMPT_S):
            return  # a fetch is stuck; it releases when it returns
        try:
            active, self._active = self._active, False
            if active:
                self._release()
        finally:
            self._lock.release()

    # --- For subclasses

    @abc.abstractmethod
    def _fill(self, wait: float) -> None:
        """Commits what is due, if anything, and appends to the buffer if it is empty."""

    @abc.abstractmethod
    def _release(self) -> None:
        ...

    @abc.abstractmethod
    def _set_paused(self, partitions: Iterable[tuple[str, int]], paused: bool) -> None:
        ...

    def _stays_after_stop(self) -> bool:
        return False

    def _gives_up(self) -> bool:
        """Whether a transient error is raised."""
        return False

    def _next_batch(self, timeout: float) -> list[Record]:
        for wait in self.waits(timeout):
            self.fetch(wait)
        return self.take_batch()

    @contextlib.contextmanager
    def _looping(self) -> Iterator[None]:
        loop, left = self.begin_loop(threading.current_thread()), True
        try:
            yield
            left = False
        finally:
            self.end_loop(loop, left)

    def _attempt(self, wait: float) -> float:
        """Returns the seconds to back off."""
        begin = time.monotonic()
        try:
            self._fill(wait)
        except CallbackFailed as wrapped:
            raise wrapped.args[0] from None
        except Error as error:
            if self._stopped:
                return 0.0
            if error.retry is Retry.NEVER or self._gives_up():
                raise
            if error.reason == "DEADLINE_EXCEEDED":
                self._share = max(self._share / 4, 0.001)
            return self._backoff.failed(error)
        seconds = time.monotonic() - begin
        self._backoff.succeeded(seconds)
        if seconds < 2 * WAIT_S:
            self._share = min(self._share * 2, 1.0)
        self._budget = self.max_records
        return 0.0


class CallbackFailed(Exception):
    """Carries an Error of the program's own callback past the retries of the package."""
