"""Locks and elections. Each has a session of its own, which a thread renews."""

from __future__ import annotations

import math
import threading
import time
from typing import Any, Callable

from flotilla.callbacks import check_plain_function
from flotilla.errors import Error, Retry
from flotilla.process import in_process, log
from flotilla.transport import Transport
from flotilla.v1 import coordination_pb2, produce_pb2

# Calls are short, so that failover from a frozen node is much faster than the shortest TTL.
CALL_S = 1.0
PAUSE_S = 0.05
RELEASE_S = 5.0
# Of the TTL, from the sending of a renewal. The rest is for clocks that drift, and for the holder to stop.
VALID_SHARE = 0.9
# The rest of the TTL must outlast an election and a call to the failed node.
RENEWALS_PER_TTL = 6


class _Session:
    """Renewed until it is closed or lost. `on_lost` is called on its thread."""

    def __init__(
        self,
        transport: Transport,
        request: coordination_pb2.OpenSessionRequest,
        open_timeout: float,
        on_lost: Callable[[_Session], None],
    ) -> None:
        self._transport = transport
        self._path = request.path
        self._on_lost = on_lost
        self._closed = threading.Event()
        self._renewed_at = time.monotonic()
        answer = transport.coordination.OpenSession(request, timeout=open_timeout)
        self.id: str = answer.session
        self._ttl: float = answer.ttl_ms / 1000
        threading.Thread(target=self._keep, name=f"flotilla lock {self._path}", daemon=True).start()

    @property
    def valid(self) -> bool:
        return not self._closed.is_set() and self._left() > 0

    def close(self) -> None:
        if self._closed.is_set():
            return
        self._closed.set()
        request = coordination_pb2.CloseSessionRequest(path=self._path, session=self.id)

        def attempt(seconds: float) -> None:
            self._transport.coordination.CloseSession(request, timeout=min(CALL_S, seconds), repeat=False)

        try:
            self._transport.repeat(attempt, RELEASE_S)
        except Error as error:
            log.warning("%s is free only after its TTL: %s", self._path, error)

    def _left(self) -> float:
        return max(0.0, self._renewed_at + VALID_SHARE * self._ttl - time.monotonic())

    def _keep(self) -> None:
        """A renewal's timeout is a fifth of the TTL, so a longer TTL tolerates a slower cluster."""
        request = coordination_pb2.KeepAliveRequest(path=self._path, session=self.id)
        due = self._renewed_at + self._ttl / RENEWALS_PER_TTL
        while not self._closed.wait(min(due - time.monotonic(), self._left())) and (left := self._left()):
            sent_at = time.monotonic()
            try:
                self._transport.coordination.KeepAlive(request, timeout=min(self._ttl / 5, left), repeat=False)
            except Error as error:
                if error.reason == "SESSION_NOT_FOUND":
                    break
                due = time.monotonic() + max(PAUSE_S, error.retry_after)
                continue
            if self.valid:  # an answer that comes late revives nothing
                self._renewed_at, due = sent_at, sent_at + self._ttl / RENEWALS_PER_TTL
        self._renewed_at = -math.inf
        if not self._closed.is_set():
            self._on_lost(self)


class Lock:
    """Made by Client.lock() and Client.elect(). `with` waits for it and holds it, once.

    ttl       seconds by which the lock outlives a holder that died, 5 to 60
    wait      seconds to wait in the queue, then Error with LOCK_HELD. 0: try once. None: no limit
    owner     who this is, for `flotilla lock describe`; default: this process's address
    on_lost   called on a thread of the lock when it is lost
    shared    acquires it in shared mode
    permits   makes it a semaphore with this many permits; holders have no token
    """

    def __init__(
        self,
        transport: Transport,
        request: coordination_pb2.LockRequest | coordination_pb2.CampaignRequest,
        ttl: float,
        wait: float | None,
        on_lost: Callable[[], object] | None,
    ) -> None:
        check_plain_function("on_lost", on_lost)
        self.name = request.name = request.name if request.name.startswith("/") else "/" + request.name
        #: Larger than the tokens of all earlier holders. 0 for a semaphore.
        self.token = 0
        #: Set when the lock is lost: stop the work then. A release does not set it.
        self.lost = threading.Event()
        self._transport = transport
        self._request = request
        self._ttl = ttl
        self._wait = math.inf if wait is None else wait
        self._on_lost = on_lost
        self._guard = threading.RLock()  # a grant, a loss and a release may come at once
        self._session: _Session | None = None  # which holds it
        self._used = self._released = False
        in_process.add(self)

    @property
    def held(self) -> bool:
        """False for good once the lock is lost or released. Goes by this process's clock, and asks no broker."""
        return self._session is not None and self._session.valid

    @property
    def fence(self) -> produce_pb2.Fence:
        """Name and token, for writes through generated stubs."""
        if not self.token:
            raise ValueError(f"{self.name} has no token: it is a semaphore, or it was not taken by `with`")
        return produce_pb2.Fence(name=self.name, token=self.token)

    def release(self) -> None:
        """Also ends another thread's wait for it. If no broker answers in 5 seconds, others wait for the TTL."""
        with self._guard:
            self._released = True
        if self._session is not None:
            self._session.close()

    def __enter__(self) -> Lock:
        with self._guard:
            if self._used:
                raise Error("CLOSED", f"this object has asked for {self.name} before; get a new one from the client")
            self._used = True
        end = time.monotonic() + self._wait
        opening = coordination_pb2.OpenSessionRequest(
            path=self.name, ttl_ms=int(self._ttl * 1000), owner=self._request.owner
        )
        open_timeout = self._transport.timeout
        while self._session is None:  # a waiter whose session ends has lost only its queue position
            if self._released:
                raise Error("CLOSED", f"{self.name} was released while it was waited for")
            session = _Session(self._transport, opening, open_timeout, self._lose)
            try:
                self._queue(session, end)
            finally:
                if self._session is None:
                    session.close()
            open_timeout = self._transport.timeout + end - time.monotonic()
        return self

    def __exit__(self, *_: Any) -> None:
        self.release()

    def after_fork(self) -> None:
        """The lock stays the parent's: the child neither renews nor releases it."""
        self._guard = threading.RLock()
        if self._session is not None:
            self._session = None
            self.lost = threading.Event()
            self.lost.set()

    def _queue(self, session: _Session, end: float) -> None:
        """Returns when the lock is granted or released, or the session has ended."""
        request, stub = self._request, self._transport.coordination
        ask = stub.Lock if isinstance(request, coordination_pb2.LockRequest) else stub.Campaign
        request.session = session.id
        while session.valid and not self._released:
            request.max_wait_ms = int(1000 * max(0.0, min(CALL_S, end - time.monotonic())))
            request.try_once, request.keep_place = request.max_wait_ms == 0, request.max_wait_ms > 0
            try:
                token = ask(request, timeout=3 * CALL_S, repeat=False).token
            except Error as error:
                if error.reason == "SESSION_NOT_FOUND":
                    return
                if error.reason == "LOCK_HELD" and time.monotonic() < end:
                    continue
                if error.retry is Retry.NEVER or time.monotonic() > end + self._transport.timeout:
                    raise
                time.sleep(max(PAUSE_S, error.retry_after))
                continue
            with self._guard:
                if session.valid and not self._released:
                    self._session, self.token = session, token
            return

    def _lose(self, session: _Session) -> None:
        with self._guard:
            if session is not self._session:
                return
        self.lost.set()
        if self._on_lost is not None:
            self._on_lost()
