"""The partitioner of flotilla/v1/records.proto, which is that of Kafka."""

from __future__ import annotations

import struct

_MASK, _M = 0xFFFFFFFF, 0x5BD1E995


def partition_of(key: bytes, partition_count: int) -> int:
    """By the 32-bit MurmurHash2 of the key."""
    words, rest = divmod(len(key), 4)
    state = 0x9747B28C ^ len(key)
    for word in struct.unpack_from(f"<{words}I", key):
        word = word * _M & _MASK
        state = (state * _M ^ (word ^ word >> 24) * _M) & _MASK
    if rest:
        state = (state ^ int.from_bytes(key[-rest:], "little")) * _M & _MASK
    state = (state ^ state >> 13) * _M & _MASK
    return int((state ^ state >> 15) & 0x7FFFFFFF) % partition_count


def keyless_partition(producer_id: int, sequence: int, partition_count: int) -> int:
    """Where the records without a key of one batch go."""
    return partition_of(struct.pack(">qq", producer_id, sequence), partition_count)
