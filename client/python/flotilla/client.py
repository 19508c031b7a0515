"""A cluster, known by some of its addresses: which node to ask, and what to do when it does not answer."""

from __future__ import annotations

import atexit
import contextlib
import functools
import logging
import os
import random
import re
import threading
import time
import uuid
import weakref
from typing import TYPE_CHECKING, Any, Callable, Iterable, Iterator, TypeVar

import grpc

from flotilla.errors import Error, Retry, error_of_call
from flotilla.v1 import (
    admin_pb2_grpc,
    cluster_pb2_grpc,
    coordination_pb2,
    coordination_pb2_grpc,
    group_pb2_grpc,
    produce_pb2,
    produce_pb2_grpc,
)

if TYPE_CHECKING:
    from flotilla.consumer import Consumer
    from flotilla.lock import Lock
    from flotilla.producer import Producer

T = TypeVar("T")

log = logging.getLogger("flotilla")

PORT = 9650
RECEIVE_BYTES_MAX = 40 << 20  # the largest record a topic can allow, and what is around it
# So long a node has for an answer before another one is asked: a frozen one never gives any. Doubled when time runs
# out.
ATTEMPT_S = 5.0
ATTEMPT_S_MAX = 30.0
# A fork waits so long for calls that are under way. One that asks for records takes 2 s when there are none.
FORK_S = 4.0

_OPTIONS = [
    # An idle or frozen connection is noticed within 15 s. Brokers allow no more pings than this.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 4_000),
    ("grpc.http2.ping_timeout_ms", 4_000),  # what newer versions of gRPC go by
    ("grpc.http2.max_pings_without_data", 0),
    # Each channel has a connection of its own, tried at once, with the name looked up anew.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.min_reconnect_backoff_ms", 5_000),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.dns_min_time_between_resolutions_ms", 1_000),
    ("grpc.enable_retries", 0),  # who may repeat what is known only here
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", RECEIVE_BYTES_MAX),
]


def connect(
    addresses: str | Iterable[str] = f"127.0.0.1:{PORT}",
    *,
    ca: str | bytes | os.PathLike[str] | None = None,
    cert: str | bytes | os.PathLike[str] | None = None,
    key: str | bytes | os.PathLike[str] | None = None,
    tls_name: str = "flotilla.internal",
    api_key: str | None = None,
    timeout: float = 30.0,
) -> Client:
    """A client of the cluster that has brokers at these addresses. One of them has to be up.

    addresses     HOST:PORT, several with commas between, or a list; the port is 9650 unless given
    ca            encrypts: the certificate of the authority that made the brokers', as a file or as PEM text
    cert, key     our own certificate and its key, likewise
    tls_name      the name in the brokers' certificates
    api_key       sent with every call; needs `ca`. Default: the variable FLOTILLA_API_KEY. Empty: none
    timeout       for so many seconds a call is tried before it fails
    """
    metadata = _metadata(api_key, encrypted=ca is not None)
    return Client(_addresses(addresses), _credentials(ca, cert, key), tls_name, metadata, timeout)


def _addresses(given: str | Iterable[str]) -> list[str]:
    """As people type them: with commas, semicolons, spaces or line ends between, with and without ports."""
    found = []
    for address in re.split(r"[\s,;]+", given if isinstance(given, str) else " ".join(given)):
        if not address:
            continue
        if address.count(":") > 1 and not address.startswith("["):
            address = f"[{address}]"  # IPv6
        match = re.fullmatch(r"(\[[^][/]+\]|[^][:/]+)(?::(\d{1,5}))?", address, re.ASCII)
        if match is None or not 0 < int(match[2] or PORT) < 65536:
            raise ValueError(f"{address!r} is no address of a broker; write HOST:PORT")
        found.append(f"{match[1]}:{match[2] or PORT}")
    if not found:
        raise ValueError("no address of a broker is given; write HOST:PORT, several with commas between")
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


def _metadata(api_key: str | None, encrypted: bool) -> list[tuple[str, str]]:
    """What every call carries."""
    secret = (os.environ.get("FLOTILLA_API_KEY", "") if api_key is None else api_key).strip()
    if not secret:
        return []
    if not encrypted:
        raise ValueError("an API key (api_key or FLOTILLA_API_KEY) is not sent without TLS; give ca=...")
    if not re.fullmatch(r"[!-~]+", secret):
        raise ValueError("the API key has a space or a character that is not ASCII; copy it again")
    return [("authorization", f"Bearer {secret}")]


#: Clients, producers, consumers and locks.
in_process: weakref.WeakSet[Any] = weakref.WeakSet()
_inherited: list[Any] = []


class _Way:
    """A connection to one node, and how many calls are on it."""

    def __init__(self, address: str, channel: grpc.Channel) -> None:
        self.address = address
        self.channel = channel
        self.calls = 0


class Client:
    """Made by connect(). Any thread may use it. After a fork the child has connections of its own."""

    def __init__(
        self,
        addresses: list[str],
        credentials: grpc.ChannelCredentials | None,
        tls_name: str,
        metadata: list[tuple[str, str]],
        timeout: float,
    ) -> None:
        self._addresses = addresses
        self._credentials = credentials
        self._tls_name = tls_name
        self._metadata = metadata
        self._timeout = timeout
        self._at = 0
        self._closed = False
        self._way: _Way | None = None
        self._consumers: set[Consumer] = set()
        self._producers: weakref.WeakSet[Producer] = weakref.WeakSet()
        self._locks: weakref.WeakSet[Lock] = weakref.WeakSet()
        self.after_fork()
        #: Generated stubs, connected. Calls are repeated where that is safe, and raise flotilla.Error.
        self.admin: Any = self.stub(admin_pb2_grpc.AdminServiceStub)
        self.cluster: Any = self.stub(cluster_pb2_grpc.ClusterServiceStub)
        self.groups: Any = self.stub(group_pb2_grpc.GroupServiceStub)
        self.coordination: Any = self.stub(coordination_pb2_grpc.CoordinationServiceStub)
        in_process.add(self)

    def stub(self, kind: Callable[[Any], T]) -> T:
        """Any generated stub, connected: client.stub(ConsumeServiceStub). Streams are plain gRPC: they end with their
        connection, and none may be open when the process forks."""
        return kind(_Calls(self))

    def producer(
        self,
        topic: str,
        *,
        linger: float = 0.002,
        batch_bytes: int = 1 << 20,
        buffer_bytes: int = 64 << 20,
        delivery_timeout: float = 120.0,
        fence: Lock | None = None,
    ) -> Producer:
        """Writes to a topic, each record once. The options are explained at Producer."""
        from flotilla.producer import Producer

        producer = Producer(self, topic, linger, batch_bytes, buffer_bytes, delivery_timeout, fence)
        self._producers.add(producer)
        return producer

    def consume(
        self,
        topics: str | Iterable[str],
        group: str,
        *,
        start: str = "earliest",
        session: float = 15.0,
        handling_max: float = 300.0,
        max_records: int = 500,
        instance: str = "",
    ) -> Consumer:
        """Reads topics as a member of a group. The options are explained at Consumer."""
        from flotilla.consumer import Consumer

        names = [topics] if isinstance(topics, str) else list(topics)
        consumer = Consumer(self, names, group, start, session, handling_max, max_records, instance)
        self._consumers.add(consumer)
        return consumer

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
        from flotilla.lock import Lock

        mode = coordination_pb2.LOCK_MODE_SHARED if shared else None
        request = coordination_pb2.LockRequest(name=name, owner=owner, mode=mode, permits=permits)
        lock = Lock(self, request, ttl, wait, on_lost)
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
        from flotilla.lock import Lock

        published = value.encode() if isinstance(value, str) else value
        lock = Lock(self, coordination_pb2.CampaignRequest(name=name, owner=owner, value=published), ttl, wait, on_lost)
        self._locks.add(lock)
        return lock

    def close(self) -> None:
        """Closes consumers, producers and locks too: what was sent is written, or this raises Error."""
        self.__exit__(None, None, None)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *failure: Any) -> None:
        with contextlib.ExitStack() as closing:
            if failure[0] is None:  # else producers go on with what they have
                closing.callback(self._disconnect)
            for lock in list(self._locks):
                closing.callback(lock.release)
            for producer in list(self._producers):
                closing.callback(producer.__exit__, *failure)
            for consumer in list(self._consumers):
                closing.callback(consumer.close)

    def _disconnect(self) -> None:
        with self._lock:
            self._closed = True
            if self._way is not None:
                self._way.channel.close()

    # --- For the other modules

    def after_fork(self) -> None:
        self._lock = threading.RLock()  # handlers of signals come in between
        # The parent's. To let go of it might wait for threads that are not here.
        _inherited.append(self._way)
        self._way = None

    def forget(self, consumer: Consumer) -> None:
        self._consumers.discard(consumer)

    def enter(self) -> _Way:
        """To the node in use."""
        with self._lock:
            if self._closed:
                raise Error("CLOSED", "the client is closed")
            if self._way is None:
                address = self._addresses[self._at]
                if self._credentials is None:
                    channel = grpc.insecure_channel(address, _OPTIONS)
                else:
                    options = [*_OPTIONS, ("grpc.ssl_target_name_override", self._tls_name)]
                    channel = grpc.secure_channel(address, self._credentials, options)
                self._way = _Way(address, channel)
            self._way.calls += 1
            return self._way

    def leave(self, way: _Way, failed: bool) -> None:
        """After a failure the next call goes to the next address. What others wait for on this way goes on."""
        with self._lock:
            way.calls -= 1
            if failed and way is self._way:
                self._at = (self._at + 1) % len(self._addresses)
                self._way = None
            if way is not self._way and not way.calls:
                way.channel.close()

    @contextlib.contextmanager
    def produce_stream(
        self, requests: Iterator[produce_pb2.ProduceStreamRequest], timeout: float
    ) -> Iterator[Iterator[produce_pb2.ProduceStreamResponse]]:
        """The answers of a short ProduceStream. A fork waits for its end."""
        with _under_way:
            way, failed = self.enter(), False
            try:
                stub = produce_pb2_grpc.ProduceServiceStub(way.channel)  # type: ignore[no-untyped-call]
                answers = stub.ProduceStream(requests, timeout=timeout, metadata=self._metadata)
                try:
                    yield answers
                finally:
                    answers.cancel()
            except grpc.RpcError as failure:
                failed = True
                raise error_of_call(failure, way.address) from None
            finally:
                self.leave(way, failed)

    def repeat(
        self,
        attempt: Callable[[float], T],
        timeout: float,
        *,
        harmless: bool = True,
        stopped: Callable[[], bool] = lambda: False,
    ) -> T:
        """Calls `attempt` with the seconds it has, until it succeeds or has no point. `harmless`: twice is once."""
        deadline = time.monotonic() + timeout
        patience, failures = ATTEMPT_S, 0
        while True:
            left = deadline - time.monotonic()
            try:
                return attempt(max(0.01, min(left, patience) if harmless else left))
            except Error as error:
                if error.retry is Retry.NEVER or (error.retry is Retry.IF_IDEMPOTENT and not harmless) or stopped():
                    raise
                # A little random, lest all clients of a node that failed come back in the same moment.
                pause = max(error.retry_after, min(2.0, 0.05 * 2 ** min(failures, 6)) * random.uniform(0.5, 1))
                if time.monotonic() + pause >= deadline:
                    raise
                if error.reason == "DEADLINE_EXCEEDED":
                    patience = min(ATTEMPT_S_MAX, patience * 2)
                failures += 1
                if failures == 5:
                    log.warning("%s; trying on", error)
            time.sleep(pause)


class _Calls:
    """What generated stubs take for a channel."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def unary_unary(
        self, method: str, request_serializer: Any, response_deserializer: Any, **_: Any
    ) -> Callable[..., Any]:
        client = self._client

        def once(request: Any, timeout: float) -> Any:
            error = None
            with _under_way:
                way = client.enter()
                try:
                    callable_ = way.channel.unary_unary(method, request_serializer, response_deserializer)
                    return callable_(request, timeout=timeout, metadata=client._metadata)
                except grpc.RpcError as failure:
                    error = error_of_call(failure, way.address)
                finally:
                    client.leave(way, failed=error is not None and error.retry is not Retry.NEVER)
            try:
                raise error
            finally:
                del error  # its traceback leads back to it

        def call(request: Any, timeout: float | None = None, *, repeat: bool = True) -> Any:
            if not repeat:
                return once(request, timeout or ATTEMPT_S)
            if "request_id" in request.DESCRIPTOR.fields_by_name and not request.request_id:
                asked, request = request, type(request)()
                request.CopyFrom(asked)
                request.request_id = uuid.uuid4().hex  # with it, done twice is done once
            numbered = not isinstance(request, produce_pb2.ProduceRequest) or all(
                i.batch.producer_id for i in request.items
            )
            seconds = client._timeout if timeout is None else timeout
            return client.repeat(functools.partial(once, request), seconds, harmless=numbered)

        return call

    def __getattr__(self, kind: str) -> Callable[..., Any]:
        """Streams."""

        def open_stream(method: Any, more: Any, *request: Any, metadata: Any = None, **options: Any) -> Any:
            call = getattr(self._client.enter().channel, kind)(*method, **more)
            return call(*request, metadata=[*self._client._metadata, *(metadata or ())], **options)

        return lambda *method, **more: functools.partial(open_stream, method, more)


# --- Forks, and the end of the program


class _UnderWay:
    """Calls. There are none while the process forks: a child of a process that is in gRPC waits in gRPC for ever."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._calls = 0
        self._forking = False

    def __enter__(self) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self._forking)
            self._calls += 1

    def __exit__(self, *_: Any) -> None:
        with self._changed:
            self._calls -= 1
            self._changed.notify_all()

    def hold(self) -> None:
        with self._changed:
            self._forking = True
            self._changed.wait_for(lambda: not self._calls, FORK_S)

    def go_on(self) -> None:
        with self._changed:
            self._forking = False
            self._changed.notify_all()


_under_way = _UnderWay()


def _in_child() -> None:
    _under_way.__init__()  # type: ignore[misc]  # whoever held its lock is not here
    for one in list(in_process):
        one.after_fork()


def _at_exit() -> None:
    """Groups go on at once, and gRPC is not in use when the interpreter takes itself apart."""
    for one in list(in_process):
        if isinstance(one, Client):
            for consumer in list(one._consumers):
                consumer.close()


os.register_at_fork(before=_under_way.hold, after_in_parent=_under_way.go_on, after_in_child=_in_child)
atexit.register(_at_exit)
