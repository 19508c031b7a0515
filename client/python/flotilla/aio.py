"""The same client for asyncio. Options are those of flotilla.Client.

    async with flotilla.aio.connect("a:9650,b:9650") as client, client.producer("invoices") as producer:
        async for record in client.consume("orders", group="billing"):
            await producer.deliver(invoice_for(record), key=record.key)

Whatever waits does so on a thread. So sessions are renewed even while a handler keeps the event loop busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
from typing import Any, AsyncContextManager, AsyncIterator, Awaitable, Callable, Iterable

from flotilla import client as blocking
from flotilla.aio_sources import AsyncConsumer, AsyncProcessor, AsyncReader, on_thread
from flotilla.callbacks import check_plain_function
from flotilla.compacted import CompactedTopic
from flotilla.delivery import Delivery
from flotilla.errors import Error
from flotilla.jobs import Job
from flotilla.lock import Lock
from flotilla.producer import Producer
from flotilla.records import Record, RecordMetadata
from flotilla.transaction import Transaction, check_transactional_id
from flotilla.worker import Worker

__all__ = [
    "AsyncClient",
    "AsyncCompactedTopic",
    "AsyncConsumer",
    "AsyncProcessor",
    "AsyncProducer",
    "AsyncReader",
    "AsyncWorker",
    "connect",
]


def connect(addresses: str | Iterable[str] = f"127.0.0.1:{blocking.PORT}", **options: Any) -> AsyncClient:
    """As flotilla.connect(). `token_callback` may be a coroutine function, which runs in the event loop that called connect()."""
    if options.get("token_callback") is not None:
        options["token_callback"] = _awaiting(options["token_callback"])
    return AsyncClient(blocking.connect(addresses, **options))


def _awaiting(callback: Callable[[], Any]) -> Callable[[], Any]:
    """The callback for the login's thread. While that event loop does not run, a coroutine gets one of its own."""
    loop = None
    with contextlib.suppress(RuntimeError):
        loop = asyncio.get_running_loop()

    def call() -> Any:
        result = callback()
        if not inspect.iscoroutine(result):
            return result
        return asyncio.run_coroutine_threadsafe(result, loop).result() if loop and loop.is_running() else asyncio.run(result)

    return call


class _Stub:
    """A generated stub whose unary calls are awaited."""

    def __init__(self, stub: Any) -> None:
        self._stub = stub

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        return functools.partial(on_thread, getattr(self._stub, name))


class AsyncClient:
    """Made by connect()."""

    def __init__(self, client: blocking.Client) -> None:
        self._client = client
        self.admin = _Stub(client.admin)
        self.cluster = _Stub(client.cluster)
        self.groups = _Stub(client.groups)
        self.coordination = _Stub(client.coordination)
        self.transactions = _Stub(client.transactions)
        self.queues = _Stub(client.queues)

    @contextlib.asynccontextmanager
    async def producer(self, topic: str, **options: Any) -> AsyncIterator[AsyncProducer]:
        """The end of the `async with` waits for all records, and raises Error if some were not written."""
        with await on_thread(self._client.producer, topic, **options) as producer:
            yield AsyncProducer(producer)
            await on_thread(producer.close)

    def consume(self, topics: str | Iterable[str], group: str, **options: Any) -> AsyncConsumer:
        """Rebalance callbacks run in the event loop, and may be coroutine functions."""
        return AsyncConsumer(functools.partial(self._client.consume, topics, group), options)

    def process(self, group: str, topics: str | Iterable[str], **options: Any) -> AsyncProcessor:
        """`async for batch, transaction in client.process(...)`. Transaction.send() only buffers, and is not awaited."""
        return AsyncProcessor(self._client.process(group, topics, **options))

    def worker(self, queue: str, topics: str | Iterable[str], **options: Any) -> AsyncWorker:
        """`await client.worker("mailer", "mails").run(send_mail)`, where the handler is a coroutine function."""
        return AsyncWorker(self._client.worker(queue, topics, **options))

    @contextlib.asynccontextmanager
    async def transaction(self, transactional_id: str | None = None) -> AsyncIterator[Transaction]:
        """The end of the `async with` commits. If the task is cancelled during the commit, the outcome is unknown."""
        check_transactional_id(transactional_id)
        transaction = Transaction()
        try:
            yield transaction
        finally:
            transaction.end()
        await on_thread(self._client.commit_atomic_write, transaction, transactional_id)

    def read(self, topic: str, **options: Any) -> AsyncReader:
        """`start` is looked up at the reader's first use, or by `async with`."""
        return AsyncReader(self._client.new_reader(topic, **options))

    async def create_topic(self, name: str, **options: Any) -> bool:
        return await on_thread(self._client.create_topic, name, **options)

    def compacted(self, topic: str) -> AsyncCompactedTopic:
        return AsyncCompactedTopic(self._client.compacted(topic))

    def lock(self, name: str, **options: Any) -> AsyncContextManager[Lock]:
        """`on_lost` is called in the event loop, so it may be a task's `cancel`."""
        return _holding(self._client.lock, name, **options)

    def elect(self, name: str, value: bytes | str = b"", **options: Any) -> AsyncContextManager[Lock]:
        return _holding(self._client.elect, name, value=value, **options)

    async def close(self) -> None:
        await on_thread(self._client.shut_down, asyncio.current_task(), defer=True)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *failure: Any) -> None:
        await on_thread(self._client.shut_down, asyncio.current_task(), failure)


@contextlib.asynccontextmanager
async def _holding(make: Callable[..., Lock], name: str, **options: Any) -> AsyncIterator[Lock]:
    if options.get("on_lost") is not None:
        check_plain_function("on_lost", options["on_lost"])
        options["on_lost"] = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, options["on_lost"])
    lock = make(name, **options)
    try:
        yield await on_thread(lock.__enter__)
    finally:
        await on_thread(lock.release)


class AsyncProducer:
    """Made by AsyncClient.producer(). Any task may use it."""

    def __init__(self, producer: Producer) -> None:
        self._producer = producer
        self._turn = asyncio.Lock()  # senders that wait for buffer space keep their order

    async def send(self, value: bytes | str | None, key: bytes | str | None = None, **options: Any) -> Delivery:
        """Waits only while the buffer is full. Await the result to know that the record is written."""
        async with self._turn:
            while True:
                try:
                    return self._producer.send(value, key, wait=False, **options)
                except Error as error:
                    if error.reason != "BUFFER_FULL":
                        raise
                await on_thread(self._producer.wait_for_progress)

    async def deliver(self, value: bytes | str | None, key: bytes | str | None = None, **options: Any) -> RecordMetadata:
        """Sends the record, and waits until it is written."""
        return await (await self.send(value, key, **options))

    async def flush(self) -> None:
        await on_thread(self._producer.flush)


class AsyncWorker:
    """Made by AsyncClient.worker(). As flotilla.Worker; each handler is a task in the event loop, and a thread waits for it."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker

    async def run(self, handler: Callable[[Job], object]) -> None:
        """Cancelling it is stop(): the running handlers finish first."""
        event_loop = asyncio.get_running_loop()

        async def handle(job: Job) -> object:
            task = asyncio.current_task()
            self._worker.callers.add(task)
            try:
                result = handler(job)
                return await result if inspect.isawaitable(result) else result
            finally:
                self._worker.callers.discard(task)

        running = on_thread(self._worker.run, lambda job: asyncio.run_coroutine_threadsafe(handle(job), event_loop).result())
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            self.stop()
            await running
            raise

    def stop(self) -> None:
        self._worker.stop()


class AsyncCompactedTopic:
    """Made by AsyncClient.compacted(). As flotilla.CompactedTopic."""

    def __init__(self, topic: CompactedTopic) -> None:
        self._topic = topic

    async def get(self, key: bytes | str, *, stale_ok: bool = False) -> Record | None:
        return await on_thread(self._topic.get, key, stale_ok=stale_ok)

    async def scan(self, prefix: bytes | str = b"", *, stale_ok: bool = False) -> AsyncIterator[Record]:
        pages = self._topic.pages(prefix, stale_ok)
        while (page := await on_thread(lambda: next(pages, None))) is not None:
            for record in page:
                yield record

    async def put(self, key: bytes | str, value: bytes | str, *, if_offset: int | None = None, if_absent: bool = False) -> RecordMetadata:
        return await on_thread(self._topic.put, key, value, if_offset=if_offset, if_absent=if_absent)

    async def delete(self, key: bytes | str, *, if_offset: int | None = None) -> RecordMetadata:
        return await on_thread(self._topic.delete, key, if_offset=if_offset)
