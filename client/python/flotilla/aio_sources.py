"""Consumers and readers for asyncio. Records are taken in the event loop; whatever makes a call runs on a thread."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import sys
import threading
from concurrent.futures import Future
from typing import Any, AsyncIterator, Awaitable, Callable, Generic, Self, TypeVar

from flotilla import tracing
from flotilla.consumer import Consumer
from flotilla.processor import Processor
from flotilla.reader import Reader
from flotilla.records import Record, TopicPartition
from flotilla.source import WAIT_S, Loop, RecordSource
from flotilla.transaction import Transaction
from flotilla.v1 import transaction_pb2

T = TypeVar("T")

#: In the task of a rebalance callback: the _Calls that is waiting for it.
_calling_back: contextvars.ContextVar[object] = contextvars.ContextVar("flotilla callback", default=None)


def _start(work: Callable[[], T], daemon: bool = True) -> Future[T]:
    """Not asyncio.to_thread: its few threads would all wait for records, and keep the program from ending."""
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(work())
        except Exception as failure:
            outcome.set_exception(failure)

    threading.Thread(target=contextvars.copy_context().run, args=[run], name="flotilla call", daemon=daemon).start()
    return outcome


def on_thread(work: Callable[..., T], *arguments: Any, **options: Any) -> asyncio.Future[T]:
    return asyncio.wrap_future(_start(functools.partial(work, *arguments, **options)))


class _Calls:
    """Runs the blocking calls of one source, one after the other.

    A call outlives a task that is cancelled, and even its event loop: the next task waits for it first.
    """

    def __init__(self) -> None:
        self._pending: Future[Any] | None = None
        self._event_loop: asyncio.AbstractEventLoop | None = None

    async def settle(self) -> None:
        self._event_loop = asyncio.get_running_loop()
        while (pending := self._pending) is not None and _calling_back.get() is not self:
            try:
                await asyncio.wrap_future(pending)
            finally:
                if pending.done() and pending is self._pending:
                    self._pending = None

    async def run(self, work: Callable[..., T], *arguments: Any) -> T:
        if _calling_back.get() is self:  # the pending call is waiting for that callback
            return await on_thread(work, *arguments)
        await self.settle()
        pending: Future[T] = _start(functools.partial(work, *arguments))
        self._pending = pending
        await self.settle()
        return pending.result()

    def run_later(self, work: Callable[[], object]) -> None:
        """Behind the pending call, without an event loop. The program does not end before it."""
        before = [] if self._pending is None else [self._pending]

        def run() -> None:
            concurrent.futures.wait(before)
            work()

        with contextlib.suppress(RuntimeError):  # Python ends, and closes the source itself
            self._pending = _start(run, daemon=False)

    def call_back(self, callback: Callable[[list[TopicPartition]], Any], partitions: list[TopicPartition]) -> object:
        """From a call's thread: runs a rebalance callback in the event loop, unless that has ended."""

        async def run() -> object:
            _calling_back.set(self)
            result = callback(partitions)
            return await result if inspect.isawaitable(result) else result

        event_loop = self._event_loop
        if event_loop is None or not event_loop.is_running():
            return None
        outcome = asyncio.run_coroutine_threadsafe(run(), event_loop)
        while event_loop.is_running() and not outcome.done():
            concurrent.futures.wait([outcome], WAIT_S / 10)
        return outcome.result() if outcome.done() and not outcome.cancelled() else None


class _Cursor:
    """Takes records for one `async for`."""

    def __init__(self, source: RecordSource, calls: _Calls, is_loop: bool = True) -> None:
        self._source = source
        self._calls = calls
        self._is_loop = is_loop
        self._loop: Loop | None = None
        self._trace = tracing.Scope()
        self._returned = False

    async def next_record(self) -> Record:
        record = await self._next(self._source.take_one)
        self._trace.enter(record.headers)
        return record

    async def next_batch(self) -> list[Record]:
        return await self._next(self._source.take_batch)

    def abandon(self) -> None:
        self._trace.leave()
        loop, self._loop = self._loop, None
        if loop is not None and not sys.is_finalizing():
            self._calls.run_later(functools.partial(self._source.end_loop, loop, True))

    async def _next(self, take: Callable[[], T | None]) -> T:
        self._trace.leave()
        await self._calls.settle()
        if self._returned:
            self._returned = False
            self._source.mark_processed()
        if self._is_loop and self._loop is None:
            self._loop = self._source.begin_loop(asyncio.current_task())
        while not self._source.finished:
            if taken := take():
                self._returned = True
                return taken
            await self._calls.run(self._source.fetch, WAIT_S)
        raise await self._end()

    async def _end(self) -> StopAsyncIteration:
        loop, self._loop = self._loop, None
        if loop is not None:
            await self._calls.run(self._source.end_loop, loop, False)
        return StopAsyncIteration()


class _TransactionCursor(_Cursor):
    """Takes batches for one `async for` over a processor, and commits each when the loop asks for the next."""

    def __init__(self, processor: Processor, calls: _Calls) -> None:
        super().__init__(processor.consumer, calls)
        self._processor = processor
        self._open: tuple[transaction_pb2.CommitRequest, Transaction] | None = None

    async def next_transaction(self) -> tuple[list[Record], Transaction]:
        if (finished := self._end_transaction()) is not None:
            await self._calls.run(self._processor.commit, *finished)
        batch = await self.next_batch()
        if (request := self._processor.consumer.commit_request(batch)) is None:
            raise await self._end()
        transaction = Transaction()
        self._open = request, transaction
        return batch, transaction

    def abandon(self) -> None:
        self._end_transaction()
        super().abandon()

    def _end_transaction(self) -> tuple[transaction_pb2.CommitRequest, Transaction] | None:
        finished, self._open = self._open, None
        if finished is not None:
            finished[1].end()
        return finished


class _Iterator(Generic[T]):
    """Only the `async for` refers to it, so it is dropped the moment that the loop is left or cancelled.

    An asynchronous generator would be finalized later, and only if its event loop still runs.
    """

    def __init__(self, cursor: _Cursor, step: Callable[[], Awaitable[T]]) -> None:
        self._cursor = cursor
        self._step = step

    def __aiter__(self) -> _Iterator[T]:
        return self

    def __anext__(self) -> Awaitable[T]:
        return self._step()

    def __del__(self) -> None:
        self._cursor.abandon()


class _AsyncLifecycle:
    """Stops and closes a source. For one task at a time."""

    def __init__(self, source: RecordSource, calls: _Calls) -> None:
        self._source = source
        self._calls = calls
        self._cursor = _Cursor(source, calls, is_loop=False)

    def stop(self) -> None:
        self._source.stop()

    async def close(self) -> None:
        self._cursor.abandon()
        self.stop()
        try:
            await self._calls.settle()
        finally:
            await on_thread(self._source.close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()


class _AsyncSource(_AsyncLifecycle):
    """For one task at a time. The methods are those of the blocking class."""

    def __aiter__(self) -> AsyncIterator[Record]:
        cursor = _Cursor(self._source, self._calls)
        self._cursor = _Cursor(self._source, self._calls, is_loop=False)
        return _Iterator(cursor, cursor.next_record)

    def __anext__(self) -> Awaitable[Record]:
        return self._cursor.next_record()

    def batches(self) -> AsyncIterator[list[Record]]:
        cursor = _Cursor(self._source, self._calls)
        return _Iterator(cursor, cursor.next_batch)

    async def poll(self, timeout: float = WAIT_S) -> list[Record]:
        await self._calls.settle()
        self._source.begin_poll()
        for wait in self._source.waits(timeout):
            await self._calls.run(self._source.fetch, wait)
        return self._source.take_batch()

    async def assignment(self) -> list[TopicPartition]:
        return await self._calls.run(self._source.assignment)

    async def seek(self, partition: tuple[str, int], offset: int) -> None:
        await self._calls.run(self._source.seek, partition, offset)

    async def pause(self, *partitions: tuple[str, int]) -> None:
        await self._calls.run(self._source.pause, *partitions)

    async def resume(self, *partitions: tuple[str, int]) -> None:
        await self._calls.run(self._source.resume, *partitions)


class AsyncConsumer(_AsyncSource):
    """Made by AsyncClient.consume(). As flotilla.Consumer."""

    def __init__(self, make: Callable[..., Consumer], options: dict[str, Any]) -> None:
        calls = _Calls()
        for name in ("on_assigned", "on_revoked", "on_lost"):
            if options.get(name) is not None:
                options[name] = functools.partial(calls.call_back, options[name])
        self._consumer = make(**options)
        super().__init__(self._consumer, calls)

    async def commit(self) -> None:
        await self._calls.run(self._consumer.commit)


class AsyncProcessor(_AsyncLifecycle):
    """Made by AsyncClient.process(). As flotilla.Processor."""

    def __init__(self, processor: Processor) -> None:
        self._processor = processor
        super().__init__(processor.consumer, _Calls())

    def __aiter__(self) -> AsyncIterator[tuple[list[Record], Transaction]]:
        cursor = _TransactionCursor(self._processor, self._calls)
        return _Iterator(cursor, cursor.next_transaction)


class AsyncReader(_AsyncSource):
    """Made by AsyncClient.read(). As flotilla.Reader."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        super().__init__(reader, _Calls())

    @property
    def at_end(self) -> bool:
        return self._reader.at_end

    async def __aenter__(self) -> AsyncReader:
        await self.assignment()
        return self
