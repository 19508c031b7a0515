"""A self-fetching member: it learns its partitions by JoinGroup, reads them by Fetch, and commits by CommitOffsets."""

from __future__ import annotations

import dataclasses
import time
from collections import deque
from typing import Any, Callable, Iterable, NamedTuple

from flotilla.callbacks import not_run_error
from flotilla.errors import Error, Retry, error_of
from flotilla.member import Member
from flotilla.process import log
from flotilla.records import Record, TopicPartition, records_of
from flotilla.source import CallbackFailed, drop_buffered
from flotilla.transport import RECEIVE_BYTES_MAX
from flotilla.v1 import cluster_pb2, common_pb2, consume_pb2, group_pb2

JOIN_EVERY_S = 1.0
FETCH_WAIT_S = 0.5
FETCH_BYTES = 1 << 20
ITEMS_MAX = 1000  # partitions in a request
_GONE = ("TOPIC_NOT_FOUND", "PARTITION_NOT_FOUND")

Callback = Callable[[list[TopicPartition]], object] | None


class Callbacks(NamedTuple):
    assigned: Callback
    revoked: Callback
    lost: Callback


@dataclasses.dataclass
class _Partition:
    topic: common_pb2.TopicRef
    number: int
    epoch: int
    committed: int
    consumed: int  # the offset to commit
    position: int  # the offset to fetch
    paused: bool = False
    read_since_ms: int = 0  # FetchedPartition.read_since_ms


class Assignment:
    """The partitions of a member. `buffer` is the consumer's."""

    def __init__(self, member: Member, buffer: deque[Record], callbacks: Callbacks, auto_commit: bool) -> None:
        self.partitions: dict[TopicPartition, _Partition] = {}
        #: Partitions that were lost with uncommitted records since commit() last reported that.
        self.fenced: set[TopicPartition] = set()
        self._member = member
        self._transport = member.transport
        self._buffer = buffer
        self._callbacks = callbacks
        self._auto_commit = auto_commit
        self._lost: list[TopicPartition] = []  # on_lost has not been called yet
        self._join_at = 0.0
        self._fetches = 0

    def find(self, partition: tuple[str, int]) -> _Partition:
        found = self.partitions.get(TopicPartition(*partition))
        if found is None:
            raise Error("PARTITION_NOT_FOUND", f"partition {partition[1]} of {partition[0]!r} is not assigned to this member")
        return found

    def take_over(self, returned: list[Record], timeout: float) -> None:
        """One attempt to continue a member that has used Poll, after its `returned` records.

        JoinGroup releases a partition that a rebalance reassigns unless `held` names it, and its records could not be
        committed then. Poll returns neither topic ids nor epochs, but any epoch keeps a partition.
        """
        ends = {TopicPartition(*record[:2]): record.offset + 1 for record in returned}
        topics = {name: self._topic_ref(name, timeout) for name in {key.topic for key in ends}}
        held = [{"topic": topics[key.topic], "partition": key.partition, "epoch": 1} for key in ends if topics[key.topic]]
        for key, one in self._join(held, 0.0, timeout).items():  # the next rebalance() gives up the revoked ones
            position = max(one.offset, ends.get(key, 0))
            self.partitions[key] = _Partition(one.topic, one.partition, one.epoch, one.offset, one.offset, position)

    def advance(self, records: Iterable[Record]) -> None:
        """The next commit includes these records."""
        for key, offset in {record[:2]: record.offset for record in records}.items():
            if partition := self.partitions.get(TopicPartition(*key)):
                partition.consumed = max(partition.consumed, offset + 1)
            elif not self._auto_commit:
                self.fenced.add(TopicPartition(*key))

    def commit(self, timeout: float) -> list[TopicPartition]:
        """One attempt. Returns the partitions that turned out to be lost; the others are committed."""
        lost = []
        while due := [(key, one) for key, one in self.partitions.items() if one.consumed > one.committed][:ITEMS_MAX]:
            offsets = [{"topic": p.topic, "partition": p.number, "offset": p.consumed, "epoch": p.epoch} for _, p in due]
            request = group_pb2.CommitOffsetsRequest(group=self._member.group, member=self._member.id, offsets=offsets)
            try:
                self._transport.groups.CommitOffsets(request, timeout=timeout, repeat=False)
            except Error as error:
                refused = _refused(error, [key for key, _ in due])
                if not refused:
                    raise
                self._lose(refused)
                lost += refused
                continue
            for (_, partition), offset in zip(due, request.offsets):
                partition.committed = offset.offset
        return lost

    def rebalance(self, wait: float, timeout: float) -> None:
        """Calls JoinGroup if it is due, and applies the assignment."""
        self._report_lost()
        if self.partitions and time.monotonic() < self._join_at:
            return
        held = [{"topic": one.topic, "partition": one.number, "epoch": one.epoch} for one in self.partitions.values()]
        given = self._join(held, 0.0 if held else wait, timeout)
        self._lose([key for key, one in self.partitions.items() if key not in given or given[key].epoch != one.epoch])
        self._report_lost()
        revoked = [key for key in self.partitions if given[key].revoked]
        self.revoke(revoked, timeout)
        # The next JoinGroup releases the revoked partitions.
        self._join_at = 0.0 if any(one.revoked for one in given.values()) else time.monotonic() + JOIN_EVERY_S
        new = [key for key, one in given.items() if key not in self.partitions and key not in self._lost and not one.revoked]
        for key in new:
            one = given[key]
            self.partitions[key] = _Partition(one.topic, one.partition, one.epoch, one.offset, one.offset, one.offset)
        _call(self._callbacks.assigned, new)

    def revoke(self, keys: list[TopicPartition], timeout: float) -> None:
        if keys and self._auto_commit:
            self.commit(timeout)
        keys = [key for key in keys if key in self.partitions]
        try:
            _call(self._callbacks.revoked, keys)
        finally:
            for key in keys:
                self.partitions.pop(key, None)
                drop_buffered(self._buffer, key)

    def fetch(self, wait: float, share: float, timeout: float) -> None:
        """Fills the empty buffer."""
        active = [one for one in self.partitions.values() if not one.paused]
        if not active:
            return time.sleep(wait if self.partitions else 0)  # without any, JoinGroup has waited
        self._fetches += 1
        first = self._fetches * (ITEMS_MAX if len(active) > ITEMS_MAX else 1) % len(active)  # no partition starves
        active = (active[first:] + active[:first])[:ITEMS_MAX]
        request = consume_pb2.FetchRequest(
            partitions=[
                {"topic": one.topic, "partition": one.number, "start": {"offset": one.position}, "read_since_ms": one.read_since_ms}
                for one in active
            ],
            max_wait_ms=int(1000 * min(wait, FETCH_WAIT_S)),
            max_bytes=int(FETCH_BYTES * share),
            receive_bytes_max=RECEIVE_BYTES_MAX,
        )
        answer = self._transport.consume.Fetch(request, timeout=timeout, repeat=False)
        errors = [error for pair in zip(active, answer.partitions) if (error := self._accept(*pair))]
        if errors and not self._buffer:
            raise min(errors, key=lambda error: error.retry is not Retry.NEVER)

    def _join(self, held: list[dict[str, Any]], wait: float, timeout: float) -> dict[TopicPartition, group_pb2.AssignedPartition]:
        request = group_pb2.JoinGroupRequest(held=held, max_wait_ms=int(wait * 1000), **self._member.fields)
        answer = self._transport.groups.JoinGroup(request, timeout=timeout, repeat=False)
        self._member.answered(answer.notices)
        return {TopicPartition(one.topic.name, one.partition): one for one in answer.partitions}

    def _topic_ref(self, name: str, timeout: float) -> common_pb2.TopicRef | None:
        """With the topic id. None after a permanent error, such as for a deleted topic."""
        request = cluster_pb2.GetMetadataRequest(topics=[{"name": name}])
        try:
            answer = self._transport.cluster.GetMetadata(request, timeout=timeout, repeat=False)
        except Error as error:
            if error.retry is not Retry.NEVER:
                raise
            return None
        topic: common_pb2.TopicRef = answer.topics[0].topic.topic
        return topic

    def _accept(self, partition: _Partition, fetched: consume_pb2.FetchedPartition) -> Error | None:
        if not fetched.HasField("error"):
            records = records_of(fetched)
            self._buffer.extend(records)
            if not records and fetched.next_offset > partition.position:  # compaction has removed them
                partition.consumed = max(partition.consumed, fetched.next_offset)
            partition.position = max(partition.position, fetched.next_offset)
            partition.read_since_ms = fetched.read_since_ms
            return None
        error = error_of(fetched.error)
        if error.reason == "OFFSET_OUT_OF_RANGE":
            offset = partition.position
            partition.position = fetched.log_start_offset if offset < fetched.log_start_offset else fetched.high_watermark
            text = "group %s: %s/%d: offset %d is out of range; continuing at offset %d"
            log.warning(text, self._member.group, partition.topic.name, partition.number, offset, partition.position)
            return None
        if error.reason == "READ_TOO_LONG":
            partition.read_since_ms = 0
            text = "group %s: %s/%d: tombstones were removed before the group read them (tombstone_retention_ms); continuing at offset %d"
            log.warning(text, self._member.group, partition.topic.name, partition.number, partition.position)
            return None
        if error.reason in _GONE:  # the node may be behind; if the topic was deleted, JoinGroup says so
            error.retry = Retry.SAFE
        return error

    def _lose(self, keys: list[TopicPartition]) -> None:
        for key in keys:
            partition = self.partitions.pop(key)
            if partition.consumed > partition.committed and not self._auto_commit:
                self.fenced.add(key)
            drop_buffered(self._buffer, key)
            self._join_at = 0.0
        self._lost += keys

    def _report_lost(self) -> None:
        lost, self._lost = self._lost, []
        _call(self._callbacks.lost, lost)


def _refused(error: Error, keys: list[TopicPartition]) -> list[TopicPartition]:
    """The partitions of a commit that the member does not have any more, by its error."""
    if error.reason != "FENCED" and error.reason not in _GONE:
        return []
    topic, number = error.metadata.get("topic"), error.metadata.get("partition")
    return [key for key in keys if key.topic == topic and number in (None, str(key.partition))] or keys


def _call(callback: Callback, partitions: list[TopicPartition]) -> None:
    try:
        if callback is not None and partitions and (not_run := not_run_error("a rebalance callback", callback(sorted(partitions)))):
            raise not_run
    except Error as error:
        raise CallbackFailed(error) from None
