"""One membership in a consumer group: its id, its heartbeats, and the protocol of Poll."""

from __future__ import annotations

import functools
import threading
import time
import uuid
from typing import Any, Iterable

from flotilla.backoff import Wait
from flotilla.errors import Error, Retry
from flotilla.process import log
from flotilla.records import Record, record_of
from flotilla.transport import RECEIVE_BYTES_MAX, Transport
from flotilla.v1 import group_pb2, transaction_pb2

LEAVE_S = 5.0
_WAITS = (group_pb2.POLL_NOTICE_KIND_NOTHING_ASSIGNED, group_pb2.POLL_NOTICE_KIND_TOPIC_MISSING)


class Member:
    """`fields`: what Poll and JoinGroup have in common. `progress[0]`: when the program last asked for records."""

    def __init__(self, transport: Transport, fields: dict[str, Any], handling_max: float, progress: list[float]) -> None:
        self.transport = transport
        self.group: str = fields["group"]
        self.id = str(uuid.uuid4())
        self.fields: dict[str, Any] = {**fields, "member": self.id}
        self.joined = False
        self._session: float = fields["session_ms"] / 1000
        self._handling_max = handling_max
        self._progress = progress
        self._heard_at = 0.0
        self._left = threading.Event()
        self._wait = Wait()
        self._logged = ""
        self._done = b""  # the token that the last answered Poll has committed
        self._token = b""  # of its answer
        self._polled = 0  # records in that answer

    def answered(self, notices: Iterable[group_pb2.PollNotice]) -> None:
        """The coordinator has answered a Poll or a JoinGroup."""
        self._heard_at = time.monotonic()
        if not self.joined:
            self.joined = True
            threading.Thread(target=self._send_heartbeats, name=f"flotilla consumer {self.group}", daemon=True).start()
        texts = [(notice.kind in _WAITS, f"{notice.topic} {notice.message}".strip()) for notice in notices]
        if waits := "; ".join(text for is_wait, text in texts if is_wait):
            self._wait.goes_on(f"a member of group {self.group} is waiting for partitions: {waits}")
        else:
            self._wait.ended()
        others = "; ".join(text for is_wait, text in texts if not is_wait)
        if others and others != self._logged:
            log.warning("group %s: %s", self.group, others)
        self._logged = others

    def poll(self, max_records: int, wait: float, timeout: float) -> list[Record]:
        """Commits the last answer, and returns the next one."""
        answer = self._poll(self._token, timeout, max_records=max_records, max_wait_ms=int(wait * 1000))
        self._done, self._token, self._polled = self._token, answer.token, len(answer.records)
        self.answered(answer.notices)
        return [record_of(r, r.topic, r.partition, r.offset, r.append_timestamp_ms, r.lost_deliveries) for r in answer.records]

    def commit_polled(self, processed: list[Record], failed: bool) -> bytes:
        """Commits the processed part of the last answer, and returns the token for leave().

        The coordinator counts a lost delivery for the records of a member's last answer. So the last answer is made an
        empty one, or, if the handler `failed` at the first record, one with only that record.
        """
        done = self._token if len(processed) == self._polled else self._token_of(processed)
        if failed and not processed:
            self._retried(done, max_records=1, max_wait_ms=0)
            return done
        return self._retried(done, paused=True, max_wait_ms=0).token

    def commit_request(self, record_count: int) -> transaction_pb2.CommitRequest | None:
        """For the offsets of the last Poll response. None unless that has `record_count` records: its token commits them all."""
        if record_count != self._polled:
            return None
        return transaction_pb2.CommitRequest(group=self.group, member=self.id, done=self._token)

    def leave(self, done: bytes) -> None:
        """A static member keeps its partitions for its successor."""
        if not self.fields["instance"]:
            request = group_pb2.LeaveGroupRequest(group=self.group, member=self.id, done=done)
            self.transport.groups.LeaveGroup(request, timeout=LEAVE_S)

    def stop_heartbeats(self) -> None:
        self._left.set()

    def _poll(self, done: bytes, timeout: float, **fields: Any) -> group_pb2.PollResponse:
        request = group_pb2.PollRequest(done=done, receive_bytes_max=RECEIVE_BYTES_MAX, **self.fields, **fields)
        answer: group_pb2.PollResponse = self.transport.groups.Poll(request, timeout=timeout, repeat=False)
        return answer

    def _retried(self, done: bytes, **fields: Any) -> group_pb2.PollResponse:
        return self.transport.repeat(functools.partial(self._poll, done, **fields), LEAVE_S)

    def _token_of(self, processed: list[Record]) -> bytes:
        """A token stands for a whole answer, so the processed part of the last one is polled again."""
        done, most = self._done, len(processed)
        wanted = {record[:3] for record in processed}
        while wanted and most:
            answer = self._retried(done, max_records=most, max_wait_ms=500)
            polled = [(record.topic, record.partition, record.offset) for record in answer.records]
            known = next((i for i, one in enumerate(polled) if one not in wanted), len(polled))
            if 0 < known == len(polled):
                done = answer.token
                wanted.difference_update(polled)
                most = len(wanted)
            else:
                most = known  # others came between
        return done

    def _send_heartbeats(self) -> None:
        request = group_pb2.HeartbeatRequest(group=self.group, member=self.id)
        interval = pause = self._session / 5
        reported = None
        while not self._left.wait(pause):
            pause, since = interval, self._progress[0]
            if time.monotonic() - self._heard_at < interval:
                continue  # a Poll or a JoinGroup counts as a heartbeat
            if time.monotonic() - since > self._handling_max:
                if since != reported:
                    text = "group %s: processing takes longer than %g s (handling_max); the partitions go to other members"
                    log.warning(text, self.group, self._handling_max)
                reported = since
                continue
            try:
                self.transport.groups.Heartbeat(request, timeout=interval, repeat=False)
            except Error as error:
                if error.reason == "CLOSED":
                    return
                if error.retry is not Retry.NEVER:  # else the session has expired, and the next fetch rejoins
                    pause = 0.2  # through the next node
