"""Which node to connect to.

Bootstrap addresses are tried in turn. When all have failed, the alternatives are probed at the same time, and the first
that answers is used: each address of a DNS name, and the nodes that the cluster has advertised.
"""

from __future__ import annotations

import contextlib
import queue
import socket
import time
from typing import Any, Callable

import grpc

from flotilla.errors import Error, Retry, error_of_call
from flotilla.identity import Identity, bearer
from flotilla.v1 import cluster_pb2, cluster_pb2_grpc, security_pb2, security_pb2_grpc

PROBE_S = 2.0
REFRESH_EVERY_S = 60.0
# A node that answers with transient errors for this long may be cut off from the others. An election takes less.
ERRORS_S = 3.0

_NODES = cluster_pb2.GetMetadataRequest(nodes_only=True)
_NODE_IS_GONE = ("UNREACHABLE", "DEADLINE_EXCEEDED", "SHUTTING_DOWN")


class Connection:
    """A channel to one node, and how many calls use it."""

    def __init__(self, address: str, channel: grpc.Channel) -> None:
        self.address = address
        self.channel = channel
        self.calls = 0

    @property
    def get_metadata(self) -> Any:
        return cluster_pb2_grpc.ClusterServiceStub(self.channel).GetMetadata  # type: ignore[no-untyped-call]

    def login(self, request: security_pb2.LoginRequest, timeout: float) -> security_pb2.LoginResponse:
        stub = security_pb2_grpc.LoginServiceStub(self.channel)  # type: ignore[no-untyped-call]
        response: security_pb2.LoginResponse = stub.Login(request, timeout=timeout)
        return response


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
        self._refresh_at = self._probe_at = 0.0

    def connect(self, timeout: float) -> Connection:
        begin = time.monotonic()
        if self._failed >= len(self._bootstrap) and self._node_is_gone and begin >= self._probe_at:
            self._failed = 0
            if found := self._find_alternative(min(PROBE_S, timeout)):
                return found
            # Addresses that never answer get a small share of the time.
            self._probe_at = time.monotonic() + 2 * (time.monotonic() - begin)
        return self._dial(self._bootstrap[self._next])

    def succeeded(self, connection: Connection) -> None:
        """A call was answered. Now and then this refreshes the list of nodes."""
        self._failed, self._failing_since = 0, None
        if time.monotonic() < self._refresh_at:
            return
        self._refresh_at = time.monotonic() + REFRESH_EVERY_S
        try:
            self._learn(connection.get_metadata(_NODES, timeout=PROBE_S / 2, metadata=self._identity.current))
        except ValueError:
            pass  # the client was closed meanwhile
        except grpc.RpcError as failure:
            if error_of_call(failure).retry is not Retry.NEVER:
                self._refresh_at = time.monotonic() + 5 * PROBE_S

    def failed(self, connection: Connection, error: Error) -> bool:
        """A call had a transient error. Returns whether to change the node."""
        self._failing_since = self._failing_since or time.monotonic()
        self._node_is_gone = error.reason in _NODE_IS_GONE or time.monotonic() - self._failing_since > ERRORS_S
        self._refresh_at = min(self._refresh_at, time.monotonic() + PROBE_S)
        if connection.address not in self._bootstrap:
            self._avoided = connection.address
            return self._node_is_gone
        self._next = (self._next + 1) % len(self._bootstrap)
        self._failed += 1
        return True

    def answers(self, address: str) -> bool:
        """Asks on a new connection, where the answer does not queue behind records on a slow link."""
        found = self._probe({address: True}, 2 * PROBE_S)
        if found is not None:
            found.channel.close()
        return found is not None

    def _learn(self, answer: cluster_pb2.GetMetadataResponse) -> None:
        self._cluster_id = answer.cluster_id
        self._advertised = [node.client_address for node in answer.nodes if node.client_address]

    def _find_alternative(self, timeout: float) -> Connection | None:
        trusted = dict.fromkeys(self._advertised, False)
        trusted.update((one, True) for name in self._bootstrap for one in _resolve(name))
        for address in self._bootstrap:
            trusted.pop(address, None)
        if len(trusted) > 1:
            trusted.pop(self._avoided, None)
        self._avoided = ""
        return self._probe(trusted, timeout)

    def _probe(self, trusted: dict[str, bool], timeout: float) -> Connection | None:
        """The first address that answers. One that is not trusted has to answer with the id of our cluster."""
        finished: queue.Queue[Any] = queue.Queue()
        calls = {}
        connections = [self._dial(address) for address in trusted]
        try:
            with contextlib.suppress(RuntimeError):  # a future needs a thread, and none starts while Python ends
                for connection in connections:
                    call = connection.get_metadata.future(_NODES, timeout=timeout, metadata=self._identity.current)
                    calls[call] = connection
                    call.add_done_callback(finished.put)
            for _ in calls:
                call = finished.get()
                if self._is_usable(calls[call], call, trusted[calls[call].address]):
                    connections.remove(calls[call])
                    return calls[call]
            return None
        finally:
            for connection in connections:
                connection.channel.close()

    def _is_usable(self, connection: Connection, call: Any, trusted: bool) -> bool:
        if call.exception() is None:
            return trusted or call.result().cluster_id == self._cluster_id
        error = error_of_call(call)
        if trusted or error.reason != "UNAUTHENTICATED" or not self._identity.jwt:
            return trusted and error.retry is Retry.NEVER  # a refusal is a sign of life
        # The token has expired, and only the nodes that are probed can issue a new one.
        try:
            token = connection.login(security_pb2.LoginRequest(provider_token=self._identity.jwt), PROBE_S).token
            return bool(connection.get_metadata(_NODES, timeout=PROBE_S, metadata=bearer(token)).cluster_id == self._cluster_id)
        except grpc.RpcError:
            return False
