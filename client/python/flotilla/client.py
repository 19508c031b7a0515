"""connect(), and the client that makes producers, consumers, readers, workers and locks."""

from __future__ import annotations

import atexit
import contextlib
import datetime
import math
import os
import re
import threading
import time
import weakref
from typing import Any, Callable, Iterable, Iterator, Mapping, TypeVar

import grpc

from flotilla.assignment import Callback, Callbacks
from flotilla.compacted import CompactedTopic
from flotilla.consumer import Consumer
from flotilla.errors import Error
from flotilla.identity import identity_of
from flotilla.lock import Lock
from flotilla.process import cooperate_with_gevent, in_process
from flotilla.processor import Processor
from flotilla.producer import Producer
from flotilla.reader import Reader
from flotilla.records import start_position
from flotilla.source import Loop, RecordSource
from flotilla.transaction import AtomicWriter, Transaction, check_transactional_id
from flotilla.transport import RECEIVE_BYTES_MAX, Transport
from flotilla.v1 import admin_pb2, admin_pb2_grpc, coordination_pb2, queue_pb2
from flotilla.worker import ORDERS, Worker, check_worker_options

T = TypeVar("T")

PORT = 9650
HANDLERS_S = 30.0  # close() waits this long for handlers that are running


def connect(
    addresses: str | Iterable[str] = f"127.0.0.1:{PORT}",
    *,
    ca: str | bytes | os.PathLike[str] | None = None,
    cert: str | bytes | os.PathLike[str] | None = None,
    key: str | bytes | os.PathLike[str] | None = None,
    tls_name: str = "flotilla.internal",
    api_key: str | None = None,
    token_file: str | os.PathLike[str] | None = None,
    token_callback: Callable[[], str] | None = None,
    timeout: float = 30.0,
    rack: str | None = None,
) -> Client:
    """A client of the cluster that has brokers at these addresses. One of them has to be up; the others are discovered.

    addresses       HOST:PORT, several with commas between, or a list; the port is 9650 unless given
    ca              turns TLS on: the CA certificate that signed the brokers' certificates, as a file or as PEM text
    cert, key       our own certificate and its key, likewise
    tls_name        the name in the brokers' certificates
    api_key         sent with every call. Empty: none
    token_file      a file with an identity provider's JWT; read for each login and renewal. Empty: none
    token_callback  returns such a JWT; called for each login and renewal, on a thread of the client
    timeout         seconds for which a call is retried before it fails
    rack            our rack, as in node.rack: consumers and readers fetch from a node in it. Default: FLOTILLA_RACK. Empty: none

    Give at most one of api_key, token_file and token_callback. Each needs `ca`. The default is the variable FLOTILLA_API_KEY, or else
    FLOTILLA_TOKEN_FILE.
    """
    cooperate_with_gevent()
    identity = identity_of(api_key, token_file, token_callback, encrypted=ca is not None, has_certificate=cert is not None)
    identity.set_rack(os.environ.get("FLOTILLA_RACK", "").strip() if rack is None else rack)
    return Client(Transport(_addresses(addresses), _credentials(ca, cert, key), tls_name, identity, timeout))


def _addresses(given: str | Iterable[str]) -> list[str]:
    """Parses addresses separated by commas, semicolons, spaces or newlines, with optional ports."""
    found = []
    for address in re.split(r"[\s,;]+", given if isinstance(given, str) else " ".join(given)):
        if not address:
            continue
        if re.fullmatch(r"[1-9][0-9]{0,4}", address):
            raise ValueError(f"{address!r} is not a valid broker address: the host is missing; write HOST:{address}")
        if address.count(":") > 1 and not address.startswith("["):
            address = f"[{address}]"  # IPv6
        match = re.fullmatch(r"(\[[^][/]+\]|[^][:/]+)(?::(\d{1,5}))?", address, re.ASCII)
        if match is None or not 0 < int(match[2] or PORT) < 65536:
            raise ValueError(f"{address!r} is not a valid broker address; write HOST:PORT")
        found.append(f"{match[1]}:{match[2] or PORT}")
    if not found:
        raise ValueError("no broker address is given; write HOST:PORT, several with commas between")
    return found


def _pem(given: str | bytes | os.PathLike[str] | None) -> bytes | None:
    if given is None:
        return None
    data = given.encode() if isinstance(given, str) else given
    if isinstance(data, bytes) and b"-----BEGIN" in data:
        return data
    with open(os.fspath(given), "rb") as file:
        data = file.read()
    if b"-----BEGIN" not in data:
        raise ValueError(f"{os.fsdecode(given)} is no PEM file")
    return data


def _credentials(*given: str | bytes | os.PathLike[str] | None) -> grpc.ChannelCredentials | None:
    ca, cert, key = map(_pem, given)
    if (cert is None) != (key is None):
        raise ValueError("cert and key belong together: give both or none")
    if ca is None and cert is not None:
        raise ValueError("ca is missing: the certificate of the authority that made the brokers' certificates")
    return None if ca is None else grpc.ssl_channel_credentials(ca, key, cert)


class Client:
    """Made by connect(). Any thread may use it. After a fork the child has connections of its own."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._sources: weakref.WeakSet[RecordSource] = weakref.WeakSet()
        self._producers: weakref.WeakSet[Producer] = weakref.WeakSet()
        self._workers: weakref.WeakSet[Worker] = weakref.WeakSet()
        self._locks: weakref.WeakSet[Lock] = weakref.WeakSet()
        self._atomic_writer = AtomicWriter(transport)
        #: Generated stubs, connected. Calls are repeated where that is safe, and raise flotilla.Error.
        self.admin: Any = self.stub(admin_pb2_grpc.AdminServiceStub)
        self.cluster: Any = transport.cluster
        self.groups: Any = transport.groups
        self.coordination: Any = transport.coordination
        self.transactions: Any = transport.transactions
        self.queues: Any = transport.queues

    def stub(self, kind: Callable[[Any], T]) -> T:
        """Any generated stub, connected: client.stub(ConsumeServiceStub). Streams are plain gRPC: they end with their
        connection, and none may be open when the process forks."""
        return self._transport.stub(kind)

    def create_topic(
        self,
        name: str,
        *,
        partitions: int | None = None,
        replication_factor: int | None = None,
        compacted: bool = False,
        config: Mapping[str, object] | None = None,
    ) -> bool:
        """False: the topic exists already, with whatever settings. Numbers that are not given are the cluster's defaults."""
        settings = {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in (config or {}).items()}
        if compacted:
            settings.setdefault("cleanup", "compact")
        request = admin_pb2.CreateTopicRequest(
            topic={"name": name}, partition_count=partitions, replication_factor=replication_factor, config=settings
        )
        try:
            self.admin.CreateTopic(request)
        except Error as error:
            if error.reason != "TOPIC_EXISTS":
                raise
            return False
        return True

    def compacted(self, topic: str) -> CompactedTopic:
        """Reads and writes a compacted topic by key."""
        return CompactedTopic(self._transport, topic)

    def producer(
        self,
        topic: str,
        *,
        linger: float = 0.002,
        batch_bytes: int = 1 << 20,
        buffer_bytes: int = 64 << 20,
        delivery_timeout: float = 120.0,
        fence: Lock | None = None,
        compression: str | None = None,
    ) -> Producer:
        """Writes to a topic, each record exactly once. The options are explained at Producer."""
        producer = Producer(self._transport, topic, linger, batch_bytes, buffer_bytes, delivery_timeout, fence, compression)
        self._producers.add(producer)
        return producer

    def consume(
        self,
        topics: str | Iterable[str],
        group: str,
        *,
        start: str | datetime.datetime = "earliest",
        session: float = 30.0,
        handling_max: float = 300.0,
        max_records: int = 500,
        instance: str = "",
        auto_commit: bool = True,
        on_assigned: Callback = None,
        on_revoked: Callback = None,
        on_lost: Callback = None,
    ) -> Consumer:
        """Reads topics as a member of a group. The options are explained at Consumer."""
        consumer = Consumer(
            self._transport,
            [topics] if isinstance(topics, str) else list(topics),
            group,
            start=start,
            session=session,
            handling_max=handling_max,
            max_records=max_records,
            instance=instance,
            auto_commit=auto_commit,
            callbacks=Callbacks(on_assigned, on_revoked, on_lost),
        )
        self._sources.add(consumer)
        return consumer

    def process(
        self,
        group: str,
        topics: str | Iterable[str],
        *,
        start: str | datetime.datetime = "earliest",
        session: float = 30.0,
        handling_max: float = 300.0,
        max_records: int = 500,
        instance: str = "",
    ) -> Processor:
        """Exactly-once processing: `for batch, transaction in client.process("billing", ["orders"])`. The records that the body
        sends and the batch's offsets are committed together. See Processor; the options are explained at Consumer."""
        consumer = Consumer(
            self._transport,
            [topics] if isinstance(topics, str) else list(topics),
            group,
            start=start,
            session=session,
            handling_max=handling_max,
            max_records=max_records,
            instance=instance,
            auto_commit=True,
            callbacks=Callbacks(None, None, None),
            transactional=True,
        )
        self._sources.add(consumer)
        return Processor(self._transport, consumer)

    def worker(
        self,
        queue: str,
        topics: str | Iterable[str],
        *,
        parallel: int = 1,
        lease: float = 30.0,
        start: str | datetime.datetime = "earliest",
        order: str | None = None,
        deliveries_max: int = 0,
        retry_delay: float = 0,
        retry_delay_max: float = 0,
        dead_letter_topic: str = "",
    ) -> Worker:
        """A worker of a work queue: `client.worker("mailer", "mails").run(send_mail)`. The options are explained at Worker."""
        check_worker_options(parallel, lease, order)
        request = queue_pb2.TakeRequest(
            queue=queue,
            topics=[topics] if isinstance(topics, str) else list(topics),
            lease_ms=round(lease * 1000),
            start=start_position(start),
            settings=queue_pb2.QueueSettings(
                order=ORDERS[order],
                deliveries_max=deliveries_max,
                retry_delay_ms=math.ceil(retry_delay * 1000),
                retry_delay_ms_max=math.ceil(retry_delay_max * 1000),
                dead_letter_topic=dead_letter_topic,
            ),
            receive_bytes_max=RECEIVE_BYTES_MAX,
            concurrent=parallel > 1,
        )
        worker = Worker(self._transport, request, parallel)
        self._workers.add(worker)
        return worker

    @contextlib.contextmanager
    def transaction(self, transactional_id: str | None = None) -> Iterator[Transaction]:
        """An atomic write: the end of the `with` block commits all records that were sent, and an exception commits none.
        After an Error whose `retry` is IF_IDEMPOTENT the outcome is unknown.

        transactional_id  only one caller may use it at a time. Default: a generated one with the prefix "atomic-"
        """
        check_transactional_id(transactional_id)
        transaction = Transaction()
        try:
            yield transaction
        finally:
            transaction.end()
        self.commit_atomic_write(transaction, transactional_id)

    def read(
        self,
        topic: str,
        *,
        start: str | int | datetime.datetime = "earliest",
        partitions: Iterable[int] | None = None,
        until_end: bool = False,
        max_records: int = 500,
        isolation_level: str = "read_committed",
    ) -> Reader:
        """Reads a topic without a group. The options are explained at Reader."""
        reader = self.new_reader(
            topic, start=start, partitions=partitions, until_end=until_end, max_records=max_records, isolation_level=isolation_level
        )
        reader.assignment()  # "latest" means now, and a topic that does not exist is reported here
        return reader

    def lock(
        self,
        name: str,
        *,
        ttl: float = 10.0,
        wait: float | None = None,
        owner: str = "",
        on_lost: Callable[[], object] | None = None,
        shared: bool = False,
        permits: int = 0,
    ) -> Lock:
        """`with client.lock("/billing/nightly") as lock:` holds it. The options are explained at Lock."""
        mode = coordination_pb2.LOCK_MODE_SHARED if shared else None
        request = coordination_pb2.LockRequest(name=name, owner=owner, mode=mode, permits=permits)
        lock = Lock(self._transport, request, ttl, wait, on_lost)
        self._locks.add(lock)
        return lock

    def elect(
        self,
        name: str,
        value: bytes | str = b"",
        *,
        ttl: float = 10.0,
        wait: float | None = None,
        owner: str = "",
        on_lost: Callable[[], object] | None = None,
    ) -> Lock:
        """As lock(), and those who observe the election see `value`: the leader's address, for example."""
        published = value.encode() if isinstance(value, str) else value
        lock = Lock(self._transport, coordination_pb2.CampaignRequest(name=name, owner=owner, value=published), ttl, wait, on_lost)
        self._locks.add(lock)
        return lock

    def close(self) -> None:
        """Stops all loops and workers, and waits for their handlers; then closes consumers, readers, producers and locks. Raises
        Error if records were not written.

        In a loop's own handler, or in a signal handler that interrupts it, this flushes; the rest follows at the loop's end.
        """
        self.shut_down(threading.current_thread(), defer=True)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *failure: Any) -> None:
        self.shut_down(threading.current_thread(), failure)

    # --- For the other modules

    def new_reader(self, topic: str, **options: Any) -> Reader:
        """Makes no call."""
        reader = Reader(self._transport, topic, **options)
        self._sources.add(reader)
        return reader

    def commit_atomic_write(self, transaction: Transaction, transactional_id: str | None) -> None:
        self._atomic_writer.commit(transaction, transactional_id)

    def shut_down(self, caller: object, failure: tuple[Any, ...] = (None, None, None), defer: bool = False) -> None:
        """`caller`: a thread or a task, whose own loops cannot be waited for. `failure`: as for __exit__."""
        sources = list(self._sources)
        for source in sources:
            source.stop()
        workers = list(self._workers)
        for worker in workers:
            worker.stop()
        loops = [loop for source in sources if (loop := source.loop) is not None]
        own = [loop for loop in loops if loop.owner is caller]
        own_workers = [worker for worker in workers if caller in worker.callers]
        if defer and (own or own_workers):
            running: Loop | Worker = own[0] if own else own_workers[0]
            running.then = lambda: self.shut_down(caller, defer=True)
            for producer in list(self._producers):
                producer.flush()
            return
        deadline = time.monotonic() + HANDLERS_S
        for loop in loops:
            if loop not in own:
                loop.wait(deadline)
        for worker in workers:
            if worker not in own_workers:
                worker.wait(deadline)
        with contextlib.ExitStack() as closing:
            if failure[0] is None:  # else producers go on with what they have
                closing.callback(self._transport.close)
            for lock in list(self._locks):
                closing.callback(lock.release)
            for producer in list(self._producers):
                closing.callback(producer.__exit__, *failure)
            for source in sources:
                closing.callback(source.close)


def _at_exit() -> None:
    """Groups rebalance at once, and gRPC is not in use during interpreter shutdown."""
    for one in list(in_process):
        if isinstance(one, RecordSource):
            one.close()


atexit.register(_at_exit)
