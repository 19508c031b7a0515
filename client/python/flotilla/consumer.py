"""Reading topics as a member of a consumer group.

A consumer uses Poll, the only call for which the coordinator counts lost deliveries. Poll neither names partitions nor
commits single offsets, so a consumer becomes a self-fetching member as soon as the program needs one of these.
The records of Poll pass through the coordinator, so a consumer with a rack is self-fetching too, unless it is transactional.
"""

from __future__ import annotations

import datetime
import functools
from typing import Iterable

from flotilla.assignment import Assignment, Callbacks
from flotilla.errors import Error
from flotilla.member import LEAVE_S, Member
from flotilla.process import in_process, log
from flotilla.records import Record, TopicPartition, start_position
from flotilla.source import CallbackFailed, RecordSource, drop_buffered
from flotilla.transport import Transport
from flotilla.v1 import transaction_pb2

__all__ = ["Consumer", "Record"]


class Consumer(RecordSource):
    """Made by Client.consume(). For one thread; only stop() and close() may come from others, or from a signal handler.

    A record is processed when the loop asks for the next one. A loop that is left by `break`, `return` or an exception
    commits what was processed and leaves the group; the current record is delivered again.

    start         "earliest", "latest" or a datetime: where the group begins in partitions without a committed offset
    session       the session timeout in seconds, 5 at least. A thread sends heartbeats while records are processed,
    handling_max  for at most this many seconds: a handler that hangs loses its partitions after these and the session timeout
    max_records   in a batch, 10,000 at most
    instance      static membership: a process that starts with the same name within the session timeout gets the
                  same partitions without a rebalance. Such a member does not leave the group when it closes
    auto_commit   False: only commit() commits
    on_assigned   called with new partitions before their first records; it may seek()
    on_revoked    called with partitions that the member is about to give up; it may commit()
    on_lost       called with partitions that it has lost already: its session expired, or their offsets were reset
    """

    _abandoned: set[TopicPartition]  # partitions that had uncommitted records when a loop was left

    def __init__(
        self,
        transport: Transport,
        topics: list[str],
        group: str,
        *,
        start: str | datetime.datetime,
        session: float,
        handling_max: float,
        max_records: int,
        instance: str,
        auto_commit: bool,
        callbacks: Callbacks,
        transactional: bool = False,
    ) -> None:
        if isinstance(start, int):
            raise ValueError("a group cannot start at an offset, because partitions differ; seek() in on_assigned instead")
        self.group = group
        self._transport = transport
        self._fields = dict(group=group, topics=topics, instance=instance, start=start_position(start), session_ms=int(session * 1000))
        self._fields["rack"] = transport.identity.rack
        if transactional:
            self._fields["transactional"] = True
        self._handling_max = handling_max
        self._auto_commit = auto_commit
        self._callbacks = callbacks
        self._self_fetching = not auto_commit or any(callbacks) or (bool(transport.identity.rack) and not transactional)
        self._ever_joined = False
        super().__init__(f"a member of group {group}", max_records or 100)  # 0 is the broker's default
        in_process.add(self)

    def commit(self) -> None:
        """Commits all records that were returned, the current one or the current batch included, and waits for that.

        Raises FENCED if the member has lost a partition with such records. The other partitions are committed then.
        """
        if self._closed and self._assignment is None:  # on_revoked may still commit while the consumer closes
            raise Error("CLOSED", "the consumer is closed")
        records = self._processed + self._returned
        fenced, self._abandoned = self._abandoned, set()
        if records or self._assignment is not None:
            assignment = self._assigned()
            assignment.advance(records)
            fenced.update(TopicPartition(*key) for key in {record[:2] for record in records} - assignment.partitions.keys())
            self._processed.clear()
            self._returned.clear()
            fenced.update(self._transport.repeat(assignment.commit, self._transport.timeout), assignment.fenced)
            assignment.fenced.clear()
        if fenced:
            names = ", ".join(f"{topic}/{partition}" for topic, partition in sorted(fenced))
            raise Error(
                "FENCED",
                f"the offsets of {names} were not committed, and their records are delivered again: the member's session "
                "expired, the offsets were reset, or the member left the group when its loop was left",
            )

    def assignment(self) -> list[TopicPartition]:
        return sorted(self._assigned().partitions)

    def seek(self, partition: tuple[str, int], offset: int) -> None:
        """Records from `offset` on are not committed until they are returned again. The committed offset does not move back."""
        if offset < 0:
            raise ValueError(f"the offset {offset} is negative")
        key, found = TopicPartition(*partition), self._assigned().find(partition)
        found.position, found.consumed, found.read_since_ms = offset, min(found.consumed, offset), 0
        drop_buffered(self._buffer, key)
        for records in (self._processed, self._returned):
            records[:] = [record for record in records if record[:2] != key or record.offset < offset]

    # --- For the other modules

    def commit_request(self, batch: list[Record]) -> transaction_pb2.CommitRequest | None:
        """For the offsets of the current batch, in a transaction. None: stop() or close() has cut the batch short."""
        return self._member.commit_request(len(batch))

    def after_fork(self) -> None:
        """The child is a member of its own."""
        super().after_fork()
        self._abandoned = set()
        self._new_member()

    def _new_member(self) -> None:
        self._member = Member(self._transport, self._fields, self._handling_max, self._progress)
        self._assignment: Assignment | None = None

    def _set_paused(self, partitions: Iterable[tuple[str, int]], paused: bool) -> None:
        for key, partition in [(TopicPartition(*key), self._assigned().find(key)) for key in partitions]:
            partition.paused = paused
            if paused and (first := drop_buffered(self._buffer, key)) is not None:
                partition.position = first

    def _assigned(self) -> Assignment:
        """Joins the group, or switches from Poll, unless the member is self-fetching already."""
        if self._assignment is not None:
            return self._assignment
        if self._closed:
            raise Error("CLOSED", "the consumer is closed")
        assignment = self._new_assignment()
        if returned := self._processed + self._returned:  # by Poll, with which the member goes on if this fails
            self._transport.repeat(functools.partial(assignment.take_over, returned), self._transport.timeout)
            return self._begin_fetching(assignment)
        self._begin_fetching(assignment)
        try:
            self._transport.repeat(functools.partial(assignment.rebalance, 0.0), self._transport.timeout)
        except CallbackFailed as wrapped:
            raise wrapped.args[0] from None
        return assignment

    def _new_assignment(self) -> Assignment:
        return Assignment(self._member, self._buffer, self._callbacks, self._auto_commit)

    def _begin_fetching(self, assignment: Assignment) -> Assignment:
        self._buffer.clear()
        self._self_fetching = self._active = True
        self._assignment = assignment
        return assignment

    def _fill(self, wait: float) -> None:
        self._active = True  # also if the first call is interrupted: the member may have joined
        self._abandoned.clear()  # those records are redelivered
        try:
            self._commit_and_fetch(wait, self._backoff.attempt_s)
        except Error:
            self._active = self._member.joined
            raise

    def _commit_and_fetch(self, wait: float, timeout: float) -> None:
        if not self._self_fetching:
            self._buffer.extend(self._member.poll(max(1, int(self.max_records * self._share)), wait, timeout))
            self._processed.clear()
            return
        assignment = self._assignment or self._begin_fetching(self._new_assignment())
        assignment.advance(self._processed)
        self._processed.clear()
        if self._auto_commit:
            assignment.commit(timeout)
        assignment.rebalance(wait, timeout)
        if not self._buffer:
            assignment.fetch(wait, self._share, timeout)

    def _gives_up(self) -> bool:
        """A consumer that has joined once waits through any outage."""
        return not (self._ever_joined or self._member.joined) and self._backoff.outage.seconds > self._transport.timeout

    def _stays_after_stop(self) -> bool:
        """For a last commit()."""
        return not self._auto_commit

    def _release(self) -> None:
        member = self._member
        self._ever_joined |= member.joined
        try:
            self._leave()
        except CallbackFailed as wrapped:
            raise wrapped.args[0] from None
        except Error as error:
            if member.joined:
                log.warning("a member could not leave group %s, and stays until its session expires: %s", self.group, error)
        finally:
            member.stop_heartbeats()
            for records in (self._buffer, self._returned, self._processed):
                records.clear()
            self._new_member()

    def _leave(self) -> None:
        member, assignment = self._member, self._assignment
        if assignment is None:
            failed = self._one_by_one and bool(self._returned)
            return member.leave(member.commit_polled(list(self._processed), failed) if member.joined else b"")
        assignment.advance(self._processed)
        self._processed.clear()
        unprocessed = {TopicPartition(*record[:2]) for record in self._returned}
        self._returned.clear()  # a commit() in on_revoked must not include what the handler failed at
        partitions = dict(assignment.partitions)
        try:
            self._transport.repeat(functools.partial(assignment.revoke, list(partitions)), LEAVE_S)
        finally:
            if not self._auto_commit:
                self._abandoned = unprocessed | {key for key, one in partitions.items() if one.consumed > one.committed}
            member.leave(b"")
