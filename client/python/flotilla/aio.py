"""The same client for asyncio. Options are those of flotilla.Client.

    async with flotilla.aio.connect("a:9650,b:9650") as client, client.producer("invoices") as producer:
        async for record in client.consume("orders", group="billing"):
            await producer.deliver(invoice_for(record), key=record.key)

Whatever waits does so on a thread. So sessions are renewed even while a handler keeps the event loop busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import threading
from concurrent.futures import Future
from typing import Any, AsyncContextManager, AsyncIterator, Awaitable, Callable, Iterable, TypeVar

from flotilla import client as blocking
from flotilla import tracing
from flotilla.consumer import Consumer, Record
from flotilla.errors import Error
from flotilla.lock import Lock
from flotilla.producer import Delivery, Producer

T = TypeVar("T")


def connect(addresses: str | Iterable[str] = f"127.0.0.1:{blocking.PORT}", **options: Any) -> AsyncClient:
    """As flotilla.connect()."""
    return AsyncClient(blocking.connect(addresses, **options))


def _on_thread(work: Callable[..., T], *arguments: Any, **options: Any) -> asyncio.Future[T]:
    """Not asyncio.to_thread: its few threads would all wait for records, and keep the program from ending."""
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(work(*arguments, **options))
        except Exception as failure:
            outcome.set_exception(failure)

    threading.Thread(target=contextvars.copy_context().run, args=[run], name="flotilla call", daemon=True).start()
    return asyncio.wrap_future(outcome)


class _Stub:
    """A generated stub whose unary calls are awaited."""

    def __init__(self, stub: Any) -> None:
        self._stub = stub

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        return functools.partial(_on_thread, getattr(self._stub, name))


class AsyncClient:
    """Made by connect()."""

    def __init__(self, client: blocking.Client) -> None:
        self._client = client
        self.admin = _Stub(client.admin)
        self.cluster = _Stub(client.cluster)
        self.groups = _Stub(client.groups)
        self.coordination = _Stub(client.coordination)

    @contextlib.asynccontextmanager
    async def producer(self, topic: str, **options: Any) -> AsyncIterator[AsyncProducer]:
        """The end of the `async with` waits for all records, and raises Error if some were not written."""
        with await _on_thread(self._client.producer, topic, **options) as producer:
            yield AsyncProducer(producer)
            await _on_thread(producer.close)

    def consume(self, topics: str | Iterable[str], group: str, **options: Any) -> AsyncConsumer:
        return AsyncConsumer(self._client.consume(topics, group, **options))

    def lock(self, name: str, **options: Any) -> AsyncContextManager[Lock]:
        """`on_lost` is called in the event loop, so it may be a task's `cancel`."""
        return _holding(self._client.lock, name, **options)

    def elect(self, name: str, value: bytes | str = b"", **options: Any) -> AsyncContextManager[Lock]:
        return _holding(self._client.elect, name, value=value, **options)

    async def close(self) -> None:
        await _on_thread(self._client.close)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *failure: Any) -> None:
        await _on_thread(self._client.__exit__, *failure)


@contextlib.asynccontextmanager
async def _holding(make: Callable[..., Lock], name: str, **options: Any) -> AsyncIterator[Lock]:
    if options.get("on_lost") is not None:
        options["on_lost"] = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, options["on_lost"])
    lock = make(name, **options)
    try:
        yield await _on_thread(lock.__enter__)
    finally:
        await _on_thread(lock.release)


class AsyncProducer:
    """Made by AsyncClient.producer(). Any task may use it."""

    def __init__(self, producer: Producer) -> None:
        self._producer = producer
        self._turn = asyncio.Lock()  # senders that wait for room keep their order

    async def send(self, value: bytes | str | None, key: bytes | str | None = None, **options: Any) -> Delivery:
        """Waits only while the buffer is full. Await the result to know that the record is written."""
        async with self._turn:
            while True:
                try:
                    return self._producer.send(value, key, wait=False, **options)
                except Error as error:
                    if error.reason != "BUFFER_FULL":
                        raise
                await _on_thread(self._producer.wait_for_progress)

    async def deliver(self, value: bytes | str | None, key: bytes | str | None = None, **options: Any) -> None:
        """Sends the record, and waits until it is written."""
        await (await self.send(value, key, **options))

    async def flush(self) -> None:
        await _on_thread(self._producer.flush)


class AsyncConsumer:
    """Made by AsyncClient.consume(). For one task. A record counts as handled when the loop asks for the next one."""

    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer
        self._trace = tracing.Scope()
        self._in_hand = False
        self._fetching: asyncio.Future[None] | None = None

    def __aiter__(self) -> AsyncConsumer:
        self._in_hand = False  # the record at which an earlier loop was left comes again
        return self

    async def __anext__(self) -> Record:
        self._trace.leave()
        if self._in_hand:
            self._in_hand = False
            self._consumer.was_handled()
        while not self._consumer.stopped:
            if self._fetching is None and (record := self._consumer.take()) is not None:
                self._in_hand = True
                self._trace.enter(record.headers)
                return record
            # A wait that is cancelled leaves the call under way, and the next wait goes on with it.
            fetching = self._fetching = self._fetching or _on_thread(self._consumer.fetch)
            await asyncio.wait([fetching])
            self._fetching = None
            fetching.result()
        raise StopAsyncIteration

    def stop(self) -> None:
        """Ends the loop when it asks for the next record, at most 2 seconds later."""
        self._consumer.stop()

    async def close(self) -> None:
        """Leaves the group with what was handled."""
        self._trace.leave()
        await _on_thread(self._consumer.close)

    async def __aenter__(self) -> AsyncConsumer:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()
