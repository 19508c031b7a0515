"""Kafka's transaction requests on a raw connection. Nothing is retried, unless a test calls retried()."""
import copy
import types

from kafka_records import raw_produce, record_batch
from kafka_wire import NO_TAGS, Api, array, compact_array, compact_string, int8, int16, int32, int64, string

# The codes with which the gateway refuses a request that may be delayed.
COORDINATOR_LOAD_IN_PROGRESS, NOT_ENOUGH_REPLICAS, CONCURRENT_TRANSACTIONS = 14, 19, 51


def retried(request, *arguments, **options):
    """Sends a request, and once more if it was refused as possibly delayed. Returns the last error code."""
    error = request(*arguments, **options)
    refused = error in (COORDINATOR_LOAD_IN_PROGRESS, NOT_ENOUGH_REPLICAS, CONCURRENT_TRANSACTIONS)
    return request(*arguments, **options) if refused else error


class TransactionalProducer:
    """Writes to partition 0 of one topic. Each request returns its error code."""

    def __init__(self, connection, transactional_id, topic):
        self.connection, self.transactional_id, self.topic = connection, transactional_id, topic
        self.producer_id = self.epoch = -1

    def on(self, connection):
        """The same producer on another connection."""
        other = copy.copy(self)
        other.connection = connection
        return other

    def init(self, timeout_ms=600_000, resume=False):
        """With `resume` the request has the producer id and epoch."""
        identity = int64(self.producer_id) + int16(self.epoch) if resume else int64(-1) + int16(-1)
        body = compact_string(self.transactional_id) + int32(timeout_ms) + identity + NO_TAGS
        response = self._call(Api.InitProducerId, 4, body, flexible=True)
        error = response.int16()
        if error == 0:
            self.producer_id, self.epoch = response.int64(), response.int16()
        return error

    def add_partition(self, version=2):
        response = self._call(Api.AddPartitionsToTxn, version, self._identity() + array([string(self.topic) + array([int32(0)])]))
        return _only_partition_error(response)

    def add_offsets(self, group):
        return self._call(Api.AddOffsetsToTxn, 2, self._identity() + string(group)).int16()

    def produce(self, value, sequence):
        batch = record_batch(value, producer_id=self.producer_id, epoch=self.epoch, sequence=sequence, transactional=True)
        return raw_produce(self.connection, self.topic, batch, transactional_id=self.transactional_id).error

    def commit_offset(self, group, offset, generation=-1, member=""):
        partition = int32(0) + int64(offset) + int32(-1) + compact_string(None) + NO_TAGS
        body = compact_string(self.transactional_id) + compact_string(group) + int64(self.producer_id) + int16(self.epoch)
        body += int32(generation) + compact_string(member) + compact_string(None)
        body += compact_array([compact_string(self.topic) + compact_array([partition]) + NO_TAGS]) + NO_TAGS
        return _only_partition_error(self._call(Api.TxnOffsetCommit, 3, body, flexible=True))

    def end(self, commit, version=2):
        return self._call(Api.EndTxn, version, self._identity() + int8(commit)).int16()

    def _identity(self):
        return string(self.transactional_id) + int64(self.producer_id) + int16(self.epoch)

    def _call(self, api, version, body, flexible=False):
        response = self.connection.call(api, version, body, flexible)
        response.int32()  # throttle time
        return response


def _only_partition_error(response):
    [[error]] = response.array(lambda: (response.string(), response.array(lambda: (response.int32(), response.int16())[1]))[1])
    return error


def _first_partition(topic):
    return compact_array([compact_string(topic) + compact_array([int32(0)]) + NO_TAGS])


def _call_flexible(connection, api, version, body):
    response = connection.call(api, version, body + NO_TAGS, flexible=True)
    response.int32()  # throttle time
    return response


def fetch_stable_offset(connection, group, topic):
    """The error code and the committed offset of partition 0, with require_stable."""
    response = _call_flexible(connection, Api.OffsetFetch, 7, compact_string(group) + _first_partition(topic) + int8(1))
    response.unsigned_varint(), response.string(), response.unsigned_varint(), response.int32()  # one topic, one partition
    offset, _, _, error = response.int64(), response.int32(), response.string(), response.int16()
    return error, offset


def list_transactions(connection, states=(), producer_ids=(), min_age_ms=-1):
    """The unknown states, and a list of (transactional id, producer id, state)."""
    filters = compact_array([compact_string(state) for state in states]) + compact_array([int64(number) for number in producer_ids])
    response = _call_flexible(connection, Api.ListTransactions, 1, filters + int64(min_age_ms))
    error = response.int16()
    assert error == 0, f"ListTransactions failed with {error}"
    unknown_states = response.array(response.string)
    return unknown_states, response.array(lambda: (response.string(), response.int64(), response.string(), response.tags())[:3])


def describe_transaction(connection, transactional_id):
    response = _call_flexible(connection, Api.DescribeTransactions, 0, compact_array([compact_string(transactional_id)]))
    response.unsigned_varint()  # one transactional id
    return types.SimpleNamespace(
        error=response.int16(), transactional_id=response.string(), state=response.string(), timeout_ms=response.int32(),
        start_time_ms=response.int64(), producer_id=response.int64(), epoch=response.int16(),
        topics=dict(response.array(lambda: (response.string(), response.array(response.int32), response.tags())[:2])))


def describe_producers(connection, topic):
    """The error code of partition 0, and {producer id: (epoch, last sequence, first offset of the open transaction)}."""
    response = _call_flexible(connection, Api.DescribeProducers, 0, _first_partition(topic))
    response.unsigned_varint(), response.string(), response.unsigned_varint(), response.int32()  # one topic, one partition
    error, _ = response.int16(), response.string()

    def producer():
        producer_id, epoch, sequence = response.int64(), response.int32(), response.int32()
        _, first_offset, _ = response.take(12), response.int64(), response.tags()
        return producer_id, (epoch, sequence, first_offset)

    return error, dict(response.array(producer))
