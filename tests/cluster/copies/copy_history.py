"""A random history of topics, applied to a cluster and to a model of it."""
import collections
import dataclasses

from calls import TIMEOUT_S, text_of
from flotilla.v1 import admin_pb2, produce_pb2
from open_transactions import TransactionalProducer
from tier_scene import EVICT_AT_ONCE, run

Record = collections.namedtuple("Record", "timestamp_ms key value headers")
NAMES = ("orders", "orders-old", "events", "a.b_c")
KINDS = {"tiered": EVICT_AT_ONCE, "plain": {}, "compacted": {"cleanup": "compact", "key_placement": "free", "compaction_lag_ms_max": "1"}}
TIMESTAMPS_MS = (-(2**40), -2, 0, 1, 1_700_000_000_000)
HEADERS = (("", b""), ("trace", b"1"), ("trace", b"\xff\0"), ("größe", None), ('"\\\n', b"x"))
SETTING = "record_bytes_max"


@dataclasses.dataclass
class Partition:
    start: int = 0
    end: int = 0
    records: dict = dataclasses.field(default_factory=dict)  # the committed ones, by offset
    open_from: int | None = None  # the first offset of an open transaction

    @property
    def stable_end(self):
        return self.end if self.open_from is None else self.open_from


@dataclasses.dataclass
class Topic:
    kind: str
    setting: str
    partitions: list

    def required_offsets(self, partition):
        """Compaction may remove the other records."""
        records = self.partitions[partition].records
        return set({record.key: at for at, record in sorted(records.items())}.values() if self.kind == "compacted" else records)


class History:
    def __init__(self, chance, cluster):
        self.chance, self.cluster, self.client = chance, cluster, cluster.nodes[0].client
        self.topics = {}
        self._deleted = []  # (id, topic)
        self._producer = TransactionalProducer(self.client, "history")
        self._open = {}  # the records of the open transaction, by (topic, partition, offset)

    def generate(self, steps):
        weights = {self._write: 8, self._transact: 4, self._trim: 2, self._add_partitions: 1, self._change_setting: 1, self._delete: 1}
        for _ in range(steps):
            free = [name for name in NAMES if name not in self.topics]
            if free and (not self.topics or self.chance.random() < 0.15):
                (self._undelete if self._deleted and self.chance.random() < 0.5 else self._create)(self.chance.choice(free))
            else:
                self.chance.choices(list(weights), list(weights.values()))[0](self.chance.choice(list(self.topics)))
        if not self.topics:
            self._create(NAMES[0])
        if self.chance.random() < 0.25:
            name = self.chance.choice(list(self.topics))
            self._begin(name)
            for number in range(len(self.topics[name].partitions)):
                self._write(name, number)

    def end_transaction(self, commit):
        self._producer.end(commit)
        for (name, number, offset), record in self._open.items():
            partition = self.topics[name].partitions[number]
            partition.open_from = None
            partition.records |= {offset: record} if commit else {}
        self._open = {}

    def _create(self, name):
        kind = self.chance.choice(["tiered", "tiered", *KINDS])
        topic = self.topics[name] = Topic(kind, "500000", [Partition() for _ in range(self.chance.randint(1, 3))])
        settings = [f"--set={key}={value}" for key, value in {**KINDS[kind], "transactions": "true", SETTING: topic.setting}.items()]
        run(self.cluster, "topic", "create", name, "-p", len(topic.partitions), *settings)

    def _delete(self, name):
        deleted = self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": name}), timeout=TIMEOUT_S)
        self._deleted.append((deleted.topic.topic.topic_id, self.topics.pop(name)))
        if self.chance.random() < 0.5:
            self._create(name)

    def _undelete(self, name):
        topic_id, self.topics[name] = self._deleted.pop()
        self.client.admin.UndeleteTopic(admin_pb2.UndeleteTopicRequest(topic={"topic_id": topic_id}, new_name=name), timeout=TIMEOUT_S)

    def _add_partitions(self, name):
        partitions = self.topics[name].partitions
        if self.topics[name].kind != "compacted":
            partitions.append(Partition())
            request = admin_pb2.AddPartitionsRequest(topic={"name": name}, partition_count=len(partitions))
            self.client.admin.AddPartitions(request, timeout=TIMEOUT_S)

    def _change_setting(self, name):
        self.topics[name].setting = str(self.chance.randint(500_001, 999_999))
        run(self.cluster, "topic", "alter", name, "--yes", f"--set={SETTING}={self.topics[name].setting}")

    def _trim(self, name):
        number = self.chance.randrange(len(self.topics[name].partitions))
        partition = self.topics[name].partitions[number]
        if self.topics[name].kind != "compacted":
            partition.start = self.chance.choice([partition.end, *[self.chance.randint(partition.start, partition.end)] * 3])
            partition.records = {at: record for at, record in partition.records.items() if at >= partition.start}
            run(self.cluster, "topic", "trim", name, "-p", number, "--before", partition.start, "--yes")

    def _transact(self, name):
        self._begin(name)
        self.end_transaction(commit=self.chance.random() < 0.5)

    def _begin(self, name):
        self._producer.begin()
        for _ in range(self.chance.randint(1, 2)):
            self._write(name, transaction_id=self._producer.transaction_id)

    def _write(self, name, number=None, **transaction):
        topic = self.topics[name]
        number = self.chance.randrange(len(topic.partitions)) if number is None else number
        records = [self._record(keyed=topic.kind == "compacted") for _ in range(self.chance.randint(1, 5))]
        item = {"partition": number, "batch": {"records": {"records": [_message_of(record) for record in records]}}}
        request = produce_pb2.ProduceRequest(topic={"name": name}, items=[item], **transaction)
        result = self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0]
        assert not result.HasField("error"), text_of(result.error)
        partition, numbered = topic.partitions[number], dict(enumerate(records, result.placements[0].base_offset))
        partition.end = max(numbered) + 1
        if transaction:
            partition.open_from = min(partition.stable_end, *numbered)
            self._open |= {(name, number, offset): record for offset, record in numbered.items()}
        else:
            partition.records |= numbered

    def _record(self, keyed):
        key = self.chance.choice([b"", b"k", b"\xff", *([] if keyed else [None])])
        value = self.chance.choice([None, b"", "é\n".encode(), self.chance.randbytes(8), self.chance.randbytes(70_000)])
        return Record(self.chance.choice(TIMESTAMPS_MS), key, value, tuple(self.chance.sample(HEADERS, self.chance.randint(0, 3))))


def _message_of(record):
    headers = [{"key": name, "value": value, "value_is_null": value is None} for name, value in record.headers]
    return {**record._asdict(), "headers": headers}


def record_of(message):
    key, value = (getattr(message, field) if message.HasField(field) else None for field in ("key", "value"))
    return Record(message.timestamp_ms, key, value, tuple((one.key, None if one.value_is_null else one.value) for one in message.headers))
