"""Calls to a cluster: the connection in use, failover, and retries."""

from __future__ import annotations

import contextlib
import functools
import math
import threading
import time
import uuid
from typing import Any, Callable, Iterator, TypeVar

import grpc
from google.protobuf.message import Message

from flotilla.backoff import ATTEMPT_S, Backoff
from flotilla.discovery import PROBE_EVERY_S, PROBE_S, RACK_SEARCH_EVERY_S, Connection, Discovery
from flotilla.errors import Error, Retry, raise_first_error
from flotilla.identity import Identity, Metadata
from flotilla.process import in_flight, in_process, inherited
from flotilla.v1 import (
    cluster_pb2,
    cluster_pb2_grpc,
    consume_pb2_grpc,
    coordination_pb2_grpc,
    errors_pb2,
    group_pb2_grpc,
    produce_pb2,
    produce_pb2_grpc,
    queue_pb2_grpc,
    security_pb2,
    transaction_pb2_grpc,
)

T = TypeVar("T")

RECEIVE_BYTES_MAX = 40 << 20  # the largest record a topic can allow, and its framing
# On a slow link the answer to a ping queues behind records. The package's own calls have the failure
# detector; streams of generated stubs have only pings, and so a connection of their own.
PING_TIMEOUT_MS = 120_000
STREAM_PING_TIMEOUT_MS = 4_000

_FETCH = "/flotilla.v1.ConsumeService/Fetch"
_OPTIONS = [
    ("grpc.keepalive_time_ms", 10_000),  # brokers allow no more pings than this
    ("grpc.http2.max_pings_without_data", 0),
    # Each channel has a connection of its own, tried at once, with the name looked up anew.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.min_reconnect_backoff_ms", 5_000),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.dns_min_time_between_resolutions_ms", 1_000),
    ("grpc.enable_retries", 0),  # only this package knows which calls are safe to retry
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", RECEIVE_BYTES_MAX),
]


class Transport:
    """Any thread may use it. After a fork the child has connections of its own."""

    def __init__(
        self,
        addresses: list[str],
        credentials: grpc.ChannelCredentials | None,
        tls_name: str,
        identity: Identity,
        timeout: float,
    ) -> None:
        self.identity = identity
        self.timeout = timeout
        self._dial = functools.partial(_dial, credentials, tls_name)
        self.discovery = Discovery(addresses, self._dial, identity)
        self._closed = False
        self._current: Connection | None = None
        self._for_streams: Connection | None = None
        self.after_fork()
        self.cluster: Any = self.stub(cluster_pb2_grpc.ClusterServiceStub)
        self.consume: Any = self.stub(consume_pb2_grpc.ConsumeServiceStub)
        self.coordination: Any = self.stub(coordination_pb2_grpc.CoordinationServiceStub)
        self.groups: Any = self.stub(group_pb2_grpc.GroupServiceStub)
        self.produce: Any = self.stub(produce_pb2_grpc.ProduceServiceStub)
        self.queues: Any = self.stub(queue_pb2_grpc.QueueServiceStub)
        self.transactions: Any = self.stub(transaction_pb2_grpc.TransactionServiceStub)
        in_process.add(self)

    def stub(self, kind: Callable[[Any], T]) -> T:
        return kind(_Channel(self))

    def close(self) -> None:
        self.identity.close()
        with self._lock:
            self._closed = True
            connections = [self._current, self._for_streams, self.discovery.in_rack, *self.discovery.idle.values()]
        for connection in filter(None, connections):
            connection.close()

    def after_fork(self) -> None:
        self._lock = threading.RLock()  # signal handlers may re-enter
        self._connecting = threading.RLock()
        inherited.extend(filter(None, [self._current, self._for_streams, self.discovery.in_rack, *self.discovery.idle.values()]))
        self.discovery.idle.clear()
        self._current = self._for_streams = self.discovery.in_rack = None
        self._rack_search_at = 0.0
        self._rack_searched = threading.Event()
        self.identity.start(self._login)

    def rack_connection(self) -> Connection | None:
        """To a node in the client's rack. While there is none, a thread searches now and then. Waits only for the first search."""
        if self.identity.rack and self.discovery.in_rack is None:
            with self._lock, contextlib.suppress(RuntimeError):  # no thread starts while Python ends
                if self.discovery.in_rack is None and time.monotonic() >= self._rack_search_at:
                    self._rack_search_at = math.inf
                    threading.Thread(target=self._search_rack, name="flotilla rack search", daemon=True).start()
            self._rack_searched.wait(PROBE_S)
            self._rack_searched.set()
        return self.discovery.in_rack

    def acquire(self, timeout: float, *, read: bool = False) -> Connection:
        """The connection in use, until release(). For a `read`, the one to the client's rack is preferred."""
        while True:
            with self._lock:
                if self._closed:
                    raise Error("CLOSED", "the client is closed")
                if (connection := (self.discovery.in_rack if read else None) or self._current) is not None:
                    connection.calls += 1
                    if not connection.watched:
                        connection.watched = True
                        with contextlib.suppress(RuntimeError):  # no thread starts while Python ends
                            threading.Thread(target=self._watch, args=[connection], name="flotilla probes", daemon=True).start()
                    return connection
            with self._connecting:
                if self._current is None:
                    self._current = self.discovery.connect(timeout)

    def release(self, connection: Connection, error: Error | None = None) -> None:
        """After a transient error the next call may go to another node. Other calls on this connection go on."""
        with self._lock:
            connection.calls -= 1
            transient = error is not None and error.retry is not Retry.NEVER
            if error and transient and connection is self._current and self.discovery.failed(connection, error):
                self._current = None
            if transient and connection is self.discovery.in_rack:
                self.discovery.in_rack = None
            unused = not connection.calls and connection not in (self._current, self._for_streams, self.discovery.in_rack)
        if unused:
            connection.close()

    def call(self, method: tuple[str, Any, Any], request: Any, timeout: float, *, idempotent: bool = True) -> Any:
        """One attempt of a unary call."""
        read = method[0] == _FETCH and self.rack_connection() is not None
        deadline = time.monotonic() + timeout
        metadata = self.identity.metadata(timeout)
        timeout = max(0.01, deadline - time.monotonic())
        with self._attempt(timeout, metadata, Retry.SAFE, read=read) as connection:
            channel = connection.channel if idempotent else connection.spare
            answer = channel.unary_unary(*method)(request, timeout=timeout, metadata=metadata)
            connection.served()
            self.discovery.succeeded(connection)
            return answer

    @contextlib.contextmanager
    def _attempt(self, timeout: float, metadata: Metadata | None, retry: Retry, *, read: bool = False) -> Iterator[Connection]:
        """The connection for a call. Converts gRPC's errors; `retry` is the advice if the token in `metadata` is rejected."""
        with in_flight:
            connection, error = self.acquire(timeout, read=read), None
            try:
                yield connection
            except (grpc.RpcError, ValueError) as failure:
                error = connection.error_of(failure)
                error = error if metadata is None else self.identity.failed(metadata, error, retry)
                raise error from None
            finally:
                self.release(connection, error)
                del error  # its traceback leads back to it

    def repeat(self, attempt: Callable[[float], T], timeout: float, *, idempotent: bool = True) -> T:
        """Calls `attempt` with the seconds it has, until it succeeds, fails permanently, or the timeout is over."""
        deadline = time.monotonic() + timeout
        backoff = Backoff("a call")
        while True:
            left = deadline - time.monotonic()
            try:
                return attempt(max(0.01, min(left, backoff.attempt_s) if idempotent else left))
            except Error as error:
                if error.retry is Retry.NEVER or (error.retry is Retry.IF_IDEMPOTENT and not idempotent):
                    raise
                pause = backoff.failed(error)
                if time.monotonic() + pause >= deadline:
                    raise
            time.sleep(pause)

    def results_of(self, method: Callable[..., Any], request: Any) -> Any:
        """The results of an idempotent call of a stub. The error of a result is retried or raised like that of the call."""

        def attempt(seconds: float) -> Any:
            results = method(request, timeout=seconds, repeat=False).results
            raise_first_error(results)
            return results

        return self.repeat(attempt, self.timeout)

    @contextlib.contextmanager
    def produce_stream(
        self, requests: Iterator[produce_pb2.ProduceStreamRequest], timeout: float
    ) -> Iterator[Iterator[produce_pb2.ProduceStreamResponse]]:
        """The answers of a short ProduceStream. A fork waits for its end."""
        metadata = self.identity.metadata(timeout)
        with self._attempt(timeout, metadata, Retry.IF_IDEMPOTENT) as connection:
            stub = produce_pb2_grpc.ProduceServiceStub(connection.channel)  # type: ignore[no-untyped-call]
            answers = stub.ProduceStream(requests, timeout=timeout, metadata=metadata)
            try:
                yield connection.responses(answers)
            finally:
                answers.cancel()
            self.discovery.succeeded(connection)

    def open_stream(self, start: Callable[[grpc.Channel, Metadata], Any]) -> Any:
        """Starts a stream of a generated stub, at a node that has just answered if there is one."""
        with contextlib.suppress(Error):  # the stream itself reports that, as gRPC does
            self.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=min(self.timeout, 3 * ATTEMPT_S))
        metadata = self.identity.metadata(ATTEMPT_S)
        current = self.acquire(ATTEMPT_S)
        self.release(current)
        with self._lock:
            before = self._for_streams
            if before is None or not before.calls or before.address != current.address:
                self._for_streams = self._dial(current.address, STREAM_PING_TIMEOUT_MS)
                if before is not None and not before.calls:
                    before.close()
            connection = self._for_streams
            assert connection is not None
            connection.calls += 1
        call = None
        try:
            call = start(connection.channel, metadata)
            return call
        finally:
            if not isinstance(call, grpc.Call) or not call.add_callback(lambda: self._stream_ended(connection)):
                self._stream_ended(connection)

    def _login(self, request: security_pb2.LoginRequest) -> security_pb2.LoginResponse:
        """One attempt."""
        with self._attempt(ATTEMPT_S, None, Retry.SAFE) as connection:
            return connection.login(request, ATTEMPT_S)

    def _search_rack(self) -> None:
        found = None
        with contextlib.suppress(Error, ValueError):  # then the nodes that are known have to do
            self.discovery.learn(self.cluster.GetMetadata(cluster_pb2.GetMetadataRequest(nodes_only=True), timeout=PROBE_S))
        with in_flight, contextlib.suppress(ValueError, RuntimeError):  # the channel was closed, or Python ends
            found = self.discovery.find_in_rack()
        with self._lock:
            self.discovery.in_rack = None if self._closed else found
            self._rack_search_at = time.monotonic() + RACK_SEARCH_EVERY_S
        self._rack_searched.set()

    def _watch(self, connection: Connection) -> None:
        """While calls wait at a node. If it fails, they are cancelled, and their retries go to the witness."""
        witness = None
        while witness is None:
            time.sleep(PROBE_EVERY_S)
            with self._lock:
                if self._closed or not connection.calls:
                    connection.watched = False
                    return
            with in_flight, contextlib.suppress(ValueError, RuntimeError):  # the channel was closed, or Python ends
                witness = self.discovery.witness_of_failure(connection)
        with self._lock:
            connection.failed = True
            if self._current is None or self._current.address == connection.address:
                self._current = witness
            if self.discovery.in_rack is not None and self.discovery.in_rack.address == connection.address:
                self.discovery.in_rack = None
        connection.channel.close()

    def _stream_ended(self, connection: Connection) -> None:
        """On gRPC's thread, which must not close the channel: that happens when the last reference is dropped."""
        with self._lock:
            connection.calls -= 1


def _dial(
    credentials: grpc.ChannelCredentials | None, tls_name: str, address: str, ping_timeout_ms: int = PING_TIMEOUT_MS
) -> Connection:
    # Newer versions of gRPC go by the second option.
    options = [*_OPTIONS, ("grpc.keepalive_timeout_ms", ping_timeout_ms), ("grpc.http2.ping_timeout_ms", ping_timeout_ms)]
    if credentials is None:
        return Connection(address, lambda: grpc.insecure_channel(address, options))
    return Connection(address, lambda: grpc.secure_channel(address, credentials, [*options, ("grpc.ssl_target_name_override", tls_name)]))


@functools.cache
def _traits_of(path: str) -> errors_pb2.MethodTraits:
    try:
        method = errors_pb2.DESCRIPTOR.pool.FindMethodByName(path[1:].replace("/", "."))
    except KeyError:
        return errors_pb2.MethodTraits()
    traits: errors_pb2.MethodTraits = method.GetOptions().Extensions[errors_pb2.method_traits]
    return traits


def _is_set(message: Any, path: str) -> bool:
    name, _, rest = path.partition(".")
    if not rest:
        return any(field.name == name for field, _ in message.ListFields())
    value = getattr(message, name)
    return all(_is_set(element, rest) for element in ([value] if isinstance(value, Message) else value))


def _is_idempotent(path: str, request: Any) -> bool:
    traits = _traits_of(path)
    always = traits.idempotency in (errors_pb2.IDEMPOTENCY_READ_ONLY, errors_pb2.IDEMPOTENCY_ALWAYS)
    return always or any(_is_set(request, field) for field in traits.fields)


class _Channel:
    """The channel that generated stubs use."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def unary_unary(self, method: str, request_serializer: Any, response_deserializer: Any, **_: Any) -> Callable[..., Any]:
        transport = self._transport
        once = functools.partial(transport.call, (method, request_serializer, response_deserializer))

        def call(request: Any, timeout: float | None = None, *, repeat: bool = True) -> Any:
            if not repeat:
                return once(request, timeout or ATTEMPT_S)
            if "request_id" in request.DESCRIPTOR.fields_by_name and not request.request_id:
                asked, request = request, type(request)()
                request.CopyFrom(asked)
                request.request_id = uuid.uuid4().hex  # it makes the call idempotent
            seconds = transport.timeout if timeout is None else timeout
            idempotent = _is_idempotent(method, request)
            return transport.repeat(functools.partial(once, request, idempotent=idempotent), seconds, idempotent=idempotent)

        return call

    def __getattr__(self, kind: str) -> Callable[..., Any]:
        """Streams."""

        def open_stream(method: Any, more: Any, *request: Any, metadata: Any = None, **options: Any) -> Any:
            return self._transport.open_stream(
                lambda channel, own: getattr(channel, kind)(*method, **more)(*request, metadata=[*own, *(metadata or ())], **options)
            )

        return lambda *method, **more: functools.partial(open_stream, method, more)
