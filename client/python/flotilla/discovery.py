"""Which node to connect to, and the failure detector.

Bootstrap addresses are tried in turn. When all have failed, the alternatives are probed at the same time, and the first
that answers is used: each address of a DNS name, and the nodes that the cluster has advertised.

A node at which calls wait is probed with GetServerInfo. It has failed if it is silent or isolated while another node, the
witness, answers. So a paused client, or one whose own network is down, suspects no node.

A client with a rack reads over a second connection, to a node in that rack. Without such a node it reads where its other calls go.
"""

from __future__ import annotations

import contextlib
import queue
import random
import socket
import time
from typing import Any, Callable, Iterator

import grpc

from flotilla.errors import Error, Retry, error_of_call
from flotilla.identity import Identity, Metadata, bearer
from flotilla.process import log
from flotilla.v1 import cluster_pb2, cluster_pb2_grpc, security_pb2, security_pb2_grpc

PROBE_S = 2.0
PROBE_EVERY_S = 0.4
SUSPECT_AFTER_S = 0.3
SILENCE_S = 1.0
REFRESH_EVERY_S = 60.0
RACK_SEARCH_EVERY_S = 5.0
# A node that answers with transient errors for this long may be cut off from the others. An election takes less.
ERRORS_S = 3.0

_NODES = cluster_pb2.GetMetadataRequest(nodes_only=True)
_INFO = cluster_pb2.GetServerInfoRequest()
_NODE_IS_GONE = ("UNREACHABLE", "DEADLINE_EXCEEDED", "SHUTTING_DOWN")


class _Unregistered:
    """A channel on which stubs register no methods.

    Another thread may close a channel at any time. Registering on it then crashes the process, while a call raises ValueError.
    """

    def __init__(self, channel: grpc.Channel) -> None:
        self._channel = channel

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = getattr(self._channel, name)
        return lambda *arguments, _registered_method=False, **options: method(*arguments, **options)


class Connection:
    """The channels to one node, how many calls use them, and the node's health."""

    def __init__(self, address: str, open_channel: Callable[[], grpc.Channel]) -> None:
        self.address = address
        self.channel: Any = _Unregistered(open_channel())  # closed when the node fails, which cancels its calls
        self.spare: Any = _Unregistered(open_channel())  # for a probe that must not queue behind records, and calls that may not repeat
        self.calls = 0
        self.served_at = self.heard_at = 0.0  # the last response to a call; to a call or a probe
        self.isolated = self.failed = self.watched = False

    @property
    def cluster(self) -> Any:
        return cluster_pb2_grpc.ClusterServiceStub(self.channel)  # type: ignore[no-untyped-call]

    def close(self) -> None:
        self.channel.close()
        self.spare.close()

    def served(self) -> None:
        self.served_at = self.heard_at = time.monotonic()

    def responses(self, stream: Iterator[Any]) -> Iterator[Any]:
        for response in stream:
            self.served()
            yield response

    def error_of(self, failure: grpc.RpcError | ValueError) -> Error:
        """Of a call. gRPC cancels the calls of a closed channel, and raises ValueError for new ones."""
        if self.failed and (isinstance(failure, ValueError) or failure.code() is grpc.StatusCode.CANCELLED):
            return Error("UNREACHABLE", f"{self.address}: the node does not answer, or is isolated", Retry.IF_IDEMPOTENT)
        if isinstance(failure, ValueError):
            raise failure
        return error_of_call(failure, self.address)

    def probe(self, channel: grpc.Channel, metadata: Metadata, timeout: float = PROBE_S) -> Any:
        stub = cluster_pb2_grpc.ClusterServiceStub(channel)  # type: ignore[no-untyped-call]
        call = stub.GetServerInfo.future(_INFO, timeout=timeout, metadata=metadata)
        call.add_done_callback(self._note_answer)
        return call

    def is_suspect(self, probed_at: float, wait_until: float, may_be_isolated: bool) -> bool:
        """Waits for a sign of life. An isolated node that still serves calls may have the only replica of their partition."""
        while self.heard_at < probed_at and time.monotonic() < wait_until:
            time.sleep(0.02)
        return self.served_at < probed_at - PROBE_EVERY_S if self.isolated and not may_be_isolated else self.heard_at < probed_at

    def _note_answer(self, call: Any) -> None:
        if _is_answered(call):
            self.isolated = call.exception() is None and call.result().isolated
            self.heard_at = time.monotonic()

    def login(self, request: security_pb2.LoginRequest, timeout: float) -> security_pb2.LoginResponse:
        stub = security_pb2_grpc.LoginServiceStub(self.channel)  # type: ignore[no-untyped-call]
        response: security_pb2.LoginResponse = stub.Login(request, timeout=timeout)
        return response


def _is_answered(call: Any) -> bool:
    """A refusal is a sign of life too."""
    return not call.cancelled() and (call.exception() is None or error_of_call(call).retry is Retry.NEVER)


def _resolve(address: str) -> list[str]:
    """The addresses of a name that has several."""
    host, port = address.rsplit(":", 1)
    try:
        hosts = {str(found[4][0]) for found in socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM)}
    except (OSError, UnicodeError):
        return []
    return [f"[{one}]:{port}" if ":" in one else f"{one}:{port}" for one in hosts] if len(hosts) > 1 else []


class Discovery:
    """Only one thread at a time calls connect()."""

    def __init__(self, bootstrap: list[str], dial: Callable[[str], Connection], identity: Identity) -> None:
        self._bootstrap = bootstrap
        self._dial = dial
        self._identity = identity
        self._cluster_id = ""
        self._advertised: list[str] = []
        self._next = 0  # of the bootstrap addresses
        self._failed = 0  # bootstrap addresses in a row
        self._failing_since: float | None = None
        self._node_is_gone = False
        self._avoided = ""  # the alternative that failed last
        self._down: set[str] = set()  # failed nodes, until they answer again
        self._refresh_at = self._probe_at = 0.0
        self.reads_unreplicated = False  # then an isolated node is not left: it may have the only replica
        self.idle: dict[str, Connection] = {}  # kept for the next probe, so that a slow node causes no reconnects
        self.in_rack: Connection | None = None  # for reads; guarded by the transport's lock
        self._rack_addresses: list[str] = []
        self._warned_of_rack = False

    def connect(self, timeout: float) -> Connection:
        begin = time.monotonic()
        turns = self._bootstrap[self._next:] + self._bootstrap[:self._next]
        live = [address for address in turns if address not in self._down]
        if self._failed >= len(live) and self._node_is_gone and begin >= self._probe_at:
            self._failed = 0
            if found := self._find_alternative(live, min(PROBE_S, timeout)):
                return found
            # Addresses that never answer get a small share of the time.
            self._probe_at = time.monotonic() + 2 * (time.monotonic() - begin)
        return self._dial((live or turns)[0])

    def succeeded(self, connection: Connection) -> None:
        """A call was answered. Now and then this refreshes the list of nodes."""
        if connection is not self.in_rack:  # its answers say nothing about the bootstrap addresses
            self._failed, self._failing_since = 0, None
        self._down.discard(connection.address)
        if time.monotonic() < self._refresh_at:
            return
        self._refresh_at = time.monotonic() + REFRESH_EVERY_S
        try:
            self.learn(connection.cluster.GetMetadata(_NODES, timeout=PROBE_S / 2, metadata=self._identity.current))
        except (grpc.RpcError, ValueError) as failure:  # ValueError: the channel was closed meanwhile
            if isinstance(failure, ValueError) or error_of_call(failure).retry is not Retry.NEVER:
                # A client that knows no node cannot fail over, so it asks again after the next response.
                self._refresh_at = time.monotonic() + (5 * PROBE_S if self._advertised else 0)

    def failed(self, connection: Connection, error: Error) -> bool:
        """A call had a transient error. Returns whether to change the node."""
        self._failing_since = self._failing_since or time.monotonic()
        self._node_is_gone = error.reason in _NODE_IS_GONE or time.monotonic() - self._failing_since > ERRORS_S
        self._refresh_at = min(self._refresh_at, time.monotonic() + PROBE_S)
        if connection.address not in self._bootstrap:
            self._avoided = connection.address
            return self._node_is_gone
        self._next = (self._bootstrap.index(connection.address) + 1) % len(self._bootstrap)
        self._failed += 1
        return True

    def witness_of_failure(self, connection: Connection) -> Connection | None:
        """Probes a node once. None: it has not failed."""
        probed_at, may_be_isolated = time.monotonic(), self.reads_unreplicated
        with contextlib.ExitStack() as probes:
            probes.callback(connection.probe(connection.channel, self._identity.current).cancel)
            if not connection.is_suspect(probed_at, probed_at + SUSPECT_AFTER_S, may_be_isolated):
                return None
            probes.callback(connection.probe(connection.spare, self._identity.current).cancel)
            suspected_at = time.monotonic()
            witness = self._first_to_answer(self._known_but([connection.address]), PROBE_S, connection.isolated)
            if witness is None:
                return None
            # On a congested link all answers are late, so the node gets twice the time that the witness took.
            wait = max(SILENCE_S - SUSPECT_AFTER_S, 2 * (time.monotonic() - suspected_at))
            if not connection.is_suspect(probed_at, suspected_at + wait, may_be_isolated):
                self.idle[witness.address] = witness
                return None
        self._down.add(connection.address)
        return witness

    def find_in_rack(self) -> Connection | None:
        """A live node in the client's rack. The order is random, so that clients spread over the nodes."""
        addresses = random.sample(self._rack_addresses, len(self._rack_addresses))
        for address in sorted(addresses, key=lambda address: address in self._down):
            if found := self._first_to_answer({address: False}, PROBE_S, True):
                return found
        return None

    def learn(self, answer: cluster_pb2.GetMetadataResponse) -> None:
        self._cluster_id = answer.cluster_id
        self._advertised = [node.client_address for node in answer.nodes if node.client_address]
        rack = self._identity.rack
        self._rack_addresses = [node.client_address for node in answer.nodes if node.client_address and node.rack == rack]
        if rack and answer.nodes and not self._rack_addresses and not self._warned_of_rack:
            self._warned_of_rack = True
            log.warning("no node is in rack %s, so reads go to any node; compare it with node.rack, also its case", rack)

    def _known_but(self, excluded: list[str]) -> dict[str, bool]:
        """Whether each address is trusted. One that is not has to answer with the id of our cluster."""
        trusted = dict.fromkeys(self._advertised, False)
        trusted.update((one, True) for name in self._bootstrap for one in [name, *_resolve(name)])
        return {address: trusted[address] for address in trusted if address not in excluded}

    def _find_alternative(self, tried: list[str], timeout: float) -> Connection | None:
        trusted = self._known_but(tried)
        if len(trusted) > 1:
            trusted.pop(self._avoided, None)
        self._avoided = ""
        return self._first_to_answer(trusted, timeout, False)

    def _first_to_answer(self, trusted: dict[str, bool], timeout: float, skip_isolated: bool) -> Connection | None:
        finished: queue.Queue[Any] = queue.Queue()
        calls = {}
        try:
            with contextlib.suppress(RuntimeError):  # a future needs a thread, and none starts while Python ends
                for address in trusted:
                    connection = self.idle.pop(address, None) or self._dial(address)
                    call = connection.probe(connection.channel, self._identity.current, timeout)
                    calls[call] = connection
                    call.add_done_callback(finished.put)
            while calls:
                connection = calls[call := finished.get()]
                if not self._is_usable(connection, call, trusted[connection.address]):
                    calls.pop(call).close()
                elif skip_isolated and connection.isolated:
                    self.idle[connection.address] = calls.pop(call)
                else:
                    self._down.discard(connection.address)
                    return calls.pop(call)
            return None
        finally:
            for call, connection in calls.items():
                call.cancel()
                self.idle[connection.address] = connection

    def _is_usable(self, connection: Connection, call: Any, trusted: bool) -> bool:
        if call.exception() is None:
            return trusted or call.result().cluster_id == self._cluster_id
        if trusted or error_of_call(call).reason != "UNAUTHENTICATED" or not self._identity.jwt:
            return trusted and _is_answered(call)
        # The token has expired, and only the nodes that are probed can issue a new one.
        try:
            token = connection.login(security_pb2.LoginRequest(provider_token=self._identity.jwt), PROBE_S).token
            return bool(connection.cluster.GetServerInfo(_INFO, timeout=PROBE_S, metadata=bearer(token)).cluster_id == self._cluster_id)
        except grpc.RpcError:
            return False
