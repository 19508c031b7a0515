"""Reading topics as a member of a group.

A record counts as handled when the loop asks for the next one. `break`, `return` and exceptions leave the present
record unhandled: it comes again, in the next loop over the same consumer, or, once that is closed, to another member.
"""

from __future__ import annotations

import functools
import math
import threading
import time
import uuid
from typing import TYPE_CHECKING, Any, Iterator, NamedTuple

from flotilla import tracing
from flotilla.client import RECEIVE_BYTES_MAX, in_process, log
from flotilla.errors import Error
from flotilla.v1 import common_pb2, group_pb2

if TYPE_CHECKING:
    from flotilla.client import Client

WAIT_MS = 2000  # of a call when there is nothing new; stop() takes so long
CLOSE_S = 5.0
_STARTS = {"earliest": common_pb2.START_POINT_EARLIEST, "latest": common_pb2.START_POINT_LATEST}


class Record(NamedTuple):
    """A record, and where it is from."""

    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None  # None: the key was deleted
    headers: tuple[tuple[str, bytes], ...]
    timestamp_ms: int  # when it happened, or was appended if the producer did not say, since 1970-01-01 UTC
    lost_deliveries: int  # how often members went away with it in hand: one that kills its worker is found by that


def _record(polled: group_pb2.PolledRecord) -> Record:
    return Record(
        polled.topic,
        polled.partition,
        polled.offset,
        polled.key if polled.HasField("key") else None,
        polled.value if polled.HasField("value") else None,
        tuple((header.key, header.value) for header in polled.headers) if polled.headers else (),
        polled.timestamp_ms if polled.HasField("timestamp_ms") else polled.append_timestamp_ms,
        polled.lost_deliveries,
    )


class Consumer:
    """Made by Client.consume(). For one thread; only stop() may come from others, or from a signal's handler.

    start         "earliest" or "latest": where the group begins in partitions in which it has no place yet
    session       after so many seconds without a word of this process its partitions go to others; 5 at least. A
                  thread says that word while a record is handled,
    handling_max  for so many seconds: a handler that hangs loses its partitions after these and the session
    max_records   that are fetched at once, 10,000 at most
    instance      names this place in the group: who starts with the same one within the session goes on there at once
    """

    def __init__(
        self,
        client: Client,
        topics: list[str],
        group: str,
        start: str,
        session: float,
        handling_max: float,
        max_records: int,
        instance: str,
    ) -> None:
        if start not in _STARTS:
            raise ValueError(f"start is {start!r}; it has to be 'earliest' or 'latest'")
        self.group = group
        self._client = client
        self._session = session
        self._handling_max = handling_max
        self._max_records = max_records
        self._asked: dict[str, Any] = {
            "group": group,
            "topics": topics,
            "instance": instance,
            "start": {"point": _STARTS[start]},
            "session_ms": int(session * 1000),
            "receive_bytes_max": RECEIVE_BYTES_MAX,
        }
        self._at = 0  # so many records of the last answer are handled
        self._since: float | None = None  # when the present record was handed out
        self._closed = threading.Event()
        self.after_fork()
        in_process.add(self)

    def __iter__(self) -> Iterator[Record]:
        trace = tracing.Scope()
        while not self._stopped:
            if (record := self.take()) is None:
                self.fetch()
                continue
            trace.enter(record.headers)
            try:
                yield record
            finally:
                trace.leave()
            self.was_handled()

    def stop(self) -> None:
        """Ends the loop when it asks for the next record, at most 2 seconds later."""
        self._stopped = True

    def close(self) -> None:
        """Leaves the group with what was handled, so that others go on at once."""
        with self._guard:
            self._stopped = True
        self._client.forget(self)
        if self._closed.is_set():
            return
        self._closed.set()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join()
        if not self._joined:
            return
        try:
            request = group_pb2.LeaveGroupRequest(group=self.group, member=self._member, done=self._handled())
            self._client.groups.LeaveGroup(request, timeout=CLOSE_S)
        except Error as error:
            log.warning("group %s goes on without this member in %g s only: %s", self.group, self._session, error)

    def __enter__(self) -> Consumer:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    # --- For the other modules

    def after_fork(self) -> None:
        """The child is a member of its own."""
        self._guard = threading.RLock()  # an answer may arrive while another thread closes
        self._member = str(uuid.uuid4())
        self._stopped = self._closed.is_set()
        self._closed = threading.Event()
        if self._stopped:
            self._closed.set()
        self._joined = False
        self._thread: threading.Thread | None = None
        self._done = b""  # stands for all that was handled before the last answer
        self._token = b""  # stands for the last answer
        self._records: list[group_pb2.PolledRecord] = []  # of the last answer
        self._at, self._since = 0, None
        self._told = ""

    @property
    def stopped(self) -> bool:
        return self._stopped

    def take(self) -> Record | None:
        """The first record that is not handled. None: it has to be fetched."""
        if self._at == len(self._records):
            return None
        self._since = time.monotonic()
        return _record(self._records[self._at])

    def was_handled(self) -> None:
        self._at += 1
        self._since = None

    def fetch(self) -> None:
        """Commits the last answer, and waits for the next one, which may be empty."""
        done = self._token
        # Whoever is at work waits through any outage; only a first call fails.
        patience = math.inf if self._joined else self._client._timeout
        try:
            answer = self._client.repeat(
                functools.partial(self._poll, done, self._max_records, WAIT_MS), patience, stopped=lambda: self._stopped
            )
        except Error:
            if self._stopped:
                return
            raise
        self._tell(answer.notices)
        with self._guard:
            self._joined = True
            if self._stopped:
                return
            self._done, self._token, self._records, self._at = done, answer.token, list(answer.records), 0
            if self._records and self._thread is None:
                self._thread = threading.Thread(
                    target=self._keep_alive, name=f"flotilla consumer {self.group}", daemon=True
                )
                self._thread.start()

    # --- Asking

    def _poll(self, done: bytes, most: int, wait_ms: int, seconds: float) -> group_pb2.PollResponse:
        request = group_pb2.PollRequest(
            member=self._member, done=done, max_records=most, max_wait_ms=wait_ms, **self._asked
        )
        answer: group_pb2.PollResponse = self._client.groups.Poll(request, timeout=seconds, repeat=False)
        return answer

    def _handled(self) -> bytes:
        """A token for what was handled. One stands for a whole answer, so part of the last one is asked for again."""
        if self._at == len(self._records):
            return self._token
        done, most = self._done, self._at
        handled = {(record.topic, record.partition, record.offset) for record in self._records[: self._at]}
        while handled and most:
            call = functools.partial(self._poll, done, most, 500)
            answer = self._client.repeat(call, CLOSE_S)
            places = [(record.topic, record.partition, record.offset) for record in answer.records]
            known = next((i for i, place in enumerate(places) if place not in handled), len(places))
            if 0 < known == len(places):
                done = answer.token
                handled.difference_update(places)
                most = len(handled)
            else:
                most = known  # others came between
        return done

    def _tell(self, notices: Any) -> None:
        told = "; ".join(f"{notice.topic} {notice.message}".strip() for notice in notices)
        if told and told != self._told:
            log.warning("group %s: %s", self.group, told)
        self._told = told

    def _keep_alive(self) -> None:
        """Says that this member lives, while it handles a record."""
        request = group_pb2.HeartbeatRequest(group=self.group, member=self._member)
        pause = self._session / 4
        hung = None
        while not self._closed.wait(pause):
            pause = self._session / 4
            since = self._since
            if since is None:
                continue  # it asks for more, which says the same
            if time.monotonic() - since > self._handling_max:
                if since != hung:
                    log.warning(
                        "group %s: a record takes longer than %g s, its partition goes to others",
                        self.group,
                        self._handling_max,
                    )
                hung = since
                continue
            try:
                self._client.groups.Heartbeat(request, timeout=self._session / 5, repeat=False)
            except Error:
                pause = (
                    0.1  # through the next node; if it is the session that has ended, the next call begins a new one
                )
