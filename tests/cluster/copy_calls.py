"""The raw calls on a topic that is a copy."""
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, produce_pb2

ORIGIN = {"kind": "COPY_ORIGIN_KIND_FLOTILLA", "cluster_id": "east", "topic_id": "1", "topic_name": "orders"}
APPEND_TIME_MS = 1_700_000_000_000
WIDEST_GAP = 2**31 - 1
# A copy keeps its original append times, and APPEND_TIME_MS is long ago.
KEEP_FOREVER = {"retention_ms": "-1"}


def create_copy(client, topic, partitions=1, replication_factor=3, **config):
    return client.create_topic(topic, partitions, replication_factor, config={**KEEP_FOREVER, **config}, copy={"origin": ORIGIN}).topic


def describe(client, topic):
    return client.admin.GetTopic(admin_pb2.GetTopicRequest(topic={"name": topic}), timeout=TIMEOUT_S).topic


def set_mode(client, topic, mode, expected_version, **fields):
    request = admin_pb2.SetTopicModeRequest(topic={"name": topic}, mode=f"TOPIC_MODE_{mode}", expected_version=expected_version, **fields)
    return client.admin.SetTopicMode(request, timeout=TIMEOUT_S).topic


def copy_item(expected_end, base, *values, epoch=1):
    position = {"mode_epoch": epoch, "expected_end_offset": expected_end, "base_offset": base, "append_timestamp_ms": APPEND_TIME_MS}
    batch = {"records": {"records": [{"value": value} for value in values]}} if values else None
    return produce_pb2.ProduceItem(partition=0, copy=position, batch=batch)


def barrier_item(epoch):
    return produce_pb2.ProduceItem(partition=0, copy={"mode_epoch": epoch, "barrier": True})


def send(client, topic, *items):
    """The ProduceResults of one request."""
    return client.produce.Produce(produce_pb2.ProduceRequest(topic={"name": topic}, items=items), timeout=TIMEOUT_S).results
