"""Kafka's group requests on a raw connection, in any version. A function without `version` uses the newest that the gateway offers."""
import types

import kafka_wire as wire
from kafka_wire import Api, int16, int32, int64

# The oldest version, the newest, and the first flexible one.
VERSIONS = {
    Api.OffsetCommit: (2, 9, 8),
    Api.OffsetFetch: (1, 9, 6),
    Api.JoinGroup: (0, 9, 6),
    Api.Heartbeat: (0, 4, 4),
    Api.LeaveGroup: (0, 5, 4),
    Api.SyncGroup: (0, 5, 4),
    Api.DescribeGroups: (0, 5, 5),
    Api.ListGroups: (0, 5, 3),
    Api.DeleteGroups: (0, 2, 2),
    Api.OffsetDelete: (0, 0, 1),
}


def subscription(*topics):
    return int16(0) + wire.array([wire.string(topic) for topic in topics]) + wire.byte_string(None)


def assignment(topic, *partitions):
    return int16(0) + wire.array([wire.string(topic) + wire.array([int32(number) for number in partitions])]) + wire.byte_string(None)


class _Request:
    """The encoding of one API, in the offered version that is nearest to `version`."""

    def __init__(self, connection, api, version):
        oldest, newest, first_flexible = VERSIONS[api]
        self._connection, self._api = connection, api
        self.version = newest if version is None else max(oldest, min(version, newest))
        self._flexible = self.version >= first_flexible
        self.string = wire.compact_string if self._flexible else wire.string
        self.bytes = wire.compact_byte_string if self._flexible else wire.byte_string
        self.array = wire.compact_array if self._flexible else wire.array

    def since(self, version, field):
        return field if self.version >= version else b""

    def struct(self, *fields):
        return b"".join(fields) + (wire.NO_TAGS if self._flexible else b"")

    def send(self, *fields):
        self._connection.send(self._api, self.version, self.struct(*fields), self._flexible)

    def receive(self, throttle_since):
        response = self._connection.receive()
        if self.version >= throttle_since:
            response.int32()
        return response


def _structs(response, read):
    return response.array(lambda: (read(), response.tags())[0])


class Member:
    """A member of a classic group. The start_ methods send a request that waits, and return a function that reads its response."""

    def __init__(self, connection, group, instance=None, version=None, metadata=b"metadata"):
        self.connection, self.group, self.instance, self.version, self.metadata = connection, group, instance, version, metadata
        self.id = ""
        self.generation = -1

    def start_join(self, protocol_type="consumer", protocol="range", session_ms=60_000):
        out = _Request(self.connection, Api.JoinGroup, self.version)
        protocols = out.array([out.struct(out.string(protocol), out.bytes(self.metadata))])
        timeouts = int32(session_ms) + out.since(1, int32(60_000))
        identity = out.string(self.id) + out.since(5, out.string(self.instance))
        out.send(out.string(self.group), timeouts, identity, out.string(protocol_type), protocols, out.since(8, out.string(None)))

        def finish():
            response = out.receive(throttle_since=2)
            joined = types.SimpleNamespace(error=response.int16(), generation=response.int32())
            joined.protocol_type = response.string() if out.version >= 7 else None
            joined.protocol, joined.leader = response.string(), response.string()
            joined.skip_assignment = out.version >= 9 and bool(response.int8())
            self.id = response.string()
            joined.members = _structs(
                response, lambda: (response.string(), response.string() if out.version >= 5 else None, response.byte_string())
            )
            if joined.error == 0:
                self.generation = joined.generation
            return joined

        return finish

    def join(self, **options):
        """Repeats the request after MEMBER_ID_REQUIRED."""
        joined = self.start_join(**options)()
        return self.start_join(**options)() if joined.error == 79 else joined

    def start_sync(self, assignments=None):
        """`assignments` maps member ids to bytes. The response is (error code, assignment)."""
        out = _Request(self.connection, Api.SyncGroup, self.version)
        items = [out.struct(out.string(member), out.bytes(data)) for member, data in (assignments or {}).items()]
        out.send(self._identity(out, instance_since=3), out.since(5, out.string("consumer") + out.string("range")), out.array(items))

        def finish():
            response = out.receive(throttle_since=1)
            error = response.int16()
            if out.version >= 5:
                response.string(), response.string()
            return error, response.byte_string()

        return finish

    def sync(self, assignments=None):
        return self.start_sync(assignments)()

    def heartbeat(self):
        out = _Request(self.connection, Api.Heartbeat, self.version)
        out.send(self._identity(out, instance_since=3))
        return out.receive(throttle_since=1).int16()

    def leave(self):
        out = _Request(self.connection, Api.LeaveGroup, self.version)
        member = out.struct(out.string(self.id), out.string(self.instance), out.since(5, out.string(None)))
        out.send(out.string(self.group), out.array([member]) if out.version >= 3 else out.string(self.id))
        response = out.receive(throttle_since=1)
        error = response.int16()
        if error != 0 or out.version < 3:
            return error
        return _structs(response, lambda: (response.string(), response.string(), response.int16()))[0][2]

    def commit(self, offsets, leader_epoch=-1):
        """{(topic, partition): offset or (offset, metadata)} to {(topic, partition): error code}. Without a join it is no member's."""
        return self.start_commit(offsets, leader_epoch)()

    def start_commit(self, offsets, leader_epoch=-1):
        out = _Request(self.connection, Api.OffsetCommit, self.version)

        def partition(key):
            offset, metadata = offsets[key] if isinstance(offsets[key], tuple) else (offsets[key], None)
            return out.struct(int32(key[1]), int64(offset), out.since(6, int32(leader_epoch)), out.string(metadata))

        out.send(self._identity(out, instance_since=7), int64(-1) if out.version <= 4 else b"", _topics(out, offsets, partition))

        def finish():
            response = out.receive(throttle_since=3)
            return _by_partition(response, response.int16)

        return finish

    def _identity(self, out, instance_since):
        return out.string(self.group) + int32(self.generation) + out.string(self.id) + out.since(instance_since, out.string(self.instance))


def _topics(out, keys, encode_partition):
    names = dict.fromkeys(topic for topic, _ in keys)
    return out.array([out.struct(out.string(name), out.array([encode_partition(key) for key in keys if key[0] == name])) for name in names])


def _by_partition(response, read):
    topics = _structs(response, lambda: (response.string(), _structs(response, lambda: (response.int32(), read()))))
    return {(topic, partition): value for topic, partitions in topics for partition, value in partitions}


def fetch_offsets(connection, group, partitions=None, version=None, with_epochs=False):
    """{(topic, partition): (offset, metadata)} of `partitions`, or of all. `with_epochs` appends the leader epoch."""
    out = _Request(connection, Api.OffsetFetch, version)
    topics = out.array(None) if partitions is None else _topics(out, partitions, lambda key: int32(key[1]))
    if out.version >= 8:
        out.send(out.array([out.struct(out.string(group), out.since(9, out.string(None) + int32(-1)), topics)]), wire.int8(0))
    else:
        out.send(out.string(group), topics, out.since(7, wire.int8(0)))
    response = out.receive(throttle_since=3)

    def read_offset():
        offset = response.int64()
        epoch = response.int32() if out.version >= 5 else None
        metadata, error = response.string(), response.int16()
        assert error == 0, f"OffsetFetch failed with {error}"
        return (offset, metadata, epoch) if with_epochs else (offset, metadata)

    def read_group():
        offsets = _by_partition(response, read_offset)
        error = response.int16() if out.version >= 2 else 0
        assert error == 0, f"OffsetFetch failed with {error}"
        return offsets

    return dict(_structs(response, lambda: (response.string(), read_group())))[group] if out.version >= 8 else read_group()


def delete_offsets(connection, group, partitions):
    """The error code of the request, and {(topic, partition): error code}."""
    out = _Request(connection, Api.OffsetDelete, None)
    out.send(out.string(group), _topics(out, partitions, lambda key: int32(key[1])))
    response = connection.receive()
    error, _ = response.int16(), response.int32()
    return error, _by_partition(response, response.int16)


def list_groups(connection, states=(), group_types=(), version=None):
    """A list of (group, protocol type, state, type), without the fields that the version lacks."""
    out = _Request(connection, Api.ListGroups, version)
    out.send(out.since(4, out.array([*map(out.string, states)])), out.since(5, out.array([*map(out.string, group_types)])))
    response = out.receive(throttle_since=1)
    error = response.int16()
    assert error == 0, f"ListGroups failed with {error}"
    return _structs(response, lambda: tuple(response.string() for _ in range(2 + (out.version >= 4) + (out.version >= 5))))


def describe_groups(connection, *groups, version=None):
    out = _Request(connection, Api.DescribeGroups, version)
    out.send(out.array([*map(out.string, groups)]), out.since(3, wire.int8(0)))
    response = out.receive(throttle_since=1)

    def read_member():
        member = types.SimpleNamespace(id=response.string(), instance=response.string() if out.version >= 4 else None)
        member.client_id, member.host = response.string(), response.string()
        member.metadata, member.assignment = response.byte_string(), response.byte_string()
        return member

    def read_group():
        group = types.SimpleNamespace(error=response.int16(), name=response.string(), state=response.string())
        group.protocol_type, group.protocol, group.members = response.string(), response.string(), _structs(response, read_member)
        if out.version >= 3:
            response.int32()
        return group

    return _structs(response, read_group)


def delete_groups(connection, *groups, version=None):
    """{group: error code}"""
    out = _Request(connection, Api.DeleteGroups, version)
    out.send(out.array([*map(out.string, groups)]))
    response = out.receive(throttle_since=0)
    return dict(_structs(response, lambda: (response.string(), response.int16())))
