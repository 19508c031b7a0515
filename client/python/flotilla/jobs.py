"""The jobs of a work queue: what a handler receives and raises, and the header that delays a job."""

from __future__ import annotations

import datetime
import math
import time
from typing import NamedTuple

from flotilla.records import record_of
from flotilla.transaction import Transaction
from flotilla.v1 import queue_pb2

NOT_BEFORE = "flotilla-not-before"
DELAY_MS_MAX = 30 * 24 * 3600 * 1000
ERROR_BYTES_MAX = 1024  # a dead letter keeps no more


class Job(NamedTuple):
    """A leased record. The fields up to `timestamp_ms` are those of Record."""

    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    timestamp_ms: int
    delivery: int  # from 1
    attempt: int  # from 1 to the queue's deliveries_max
    suspect: bool  # an earlier lease expired, so it may be a poison record; no other job starts while it runs
    redriven: bool  # it was a dead letter
    transaction: Transaction  # its records are committed together with the job, when the handler returns


class Reject(Exception):
    """Raised by a handler: the job can never succeed, and becomes a dead letter at once. `raise Reject("no such address")`."""


class RetryAfter(Exception):
    """Raised by a handler: the attempt has failed, and the next one is in `delay` seconds, at most 30 days."""

    def __init__(self, delay: float, message: str = "the handler asked for a retry") -> None:
        super().__init__(message)
        self.delay_ms = round(min(max(delay * 1000, 0), DELAY_MS_MAX))


def not_before(when: datetime.datetime) -> dict[str, str]:
    """The header with which queues deliver a record no earlier than this: `producer.send(value, headers=not_before(noon))`."""
    return _header(when.timestamp())


def delay(seconds: float) -> dict[str, str]:
    """As not_before(), counted from now."""
    return _header(time.time() + seconds)


def _header(seconds_since_1970: float) -> dict[str, str]:
    return {NOT_BEFORE: str(max(0, math.ceil(seconds_since_1970 * 1000)))}


def job_of(leased: queue_pb2.Job) -> Job:
    record = record_of(leased, leased.topic, leased.partition, leased.offset, leased.append_timestamp_ms)
    return Job(*record[:7], leased.delivery, leased.attempt, leased.suspect, leased.redriven, Transaction())


def name_of(leased: queue_pb2.Job) -> str:
    return f"{leased.topic}/{leased.partition}@{leased.offset}"


def outcome_of(failure: BaseException) -> queue_pb2.Outcome:
    """Without the receipt."""
    if isinstance(failure, KeyboardInterrupt):
        return queue_pb2.Outcome(kind=queue_pb2.OUTCOME_KIND_RELEASE)
    try:
        text = str(failure) if isinstance(failure, (Reject, RetryAfter)) else f"{type(failure).__name__}: {failure}"
    except Exception:
        text = f"{type(failure).__name__} (its message is unprintable)"
    return queue_pb2.Outcome(
        kind=queue_pb2.OUTCOME_KIND_REJECT if isinstance(failure, Reject) else queue_pb2.OUTCOME_KIND_RETRY,
        delay_ms=failure.delay_ms if isinstance(failure, RetryAfter) else None,
        error=text.encode(errors="replace")[:ERROR_BYTES_MAX].decode(errors="ignore"),
    )
