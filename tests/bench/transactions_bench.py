#!/usr/bin/python3
"""Small transactions a second, and the time until a reader sees them, on running clusters.

    transactions_bench.py --grpc flotilla=HOST:PORT,... --kafka gateway=HOST:PORT --kafka kafka=HOST:PORT,...

A transaction writes a record of 100 bytes to each of two partitions, in a new topic with three replicas. --grpc uses Commit. --kafka
uses librdkafka's transactional producer; a durable Kafka needs log.flush.interval.messages=1, which covers its transaction log too.
The systems alternate, and each figure is the median of the rounds.

Workers are threads in several processes, so that no interpreter lock limits them. "client CPU" shows what they take from the brokers.
"""
import argparse
import concurrent.futures
import dataclasses
import importlib
import itertools
import multiprocessing
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from typing import Any, Callable, Iterator

PROTO = pathlib.Path(__file__).resolve().parents[2] / "proto"
PARTITIONS = 8
VALUE = b"x" * 100
PROCESSES_MAX = 4
TIMEOUT_S = 60

Transact = Callable[[], None]


def partitions_of(worker: int) -> tuple[int, int]:
    return worker % PARTITIONS, (worker + 1) % PARTITIONS


def messages(name: str) -> Any:
    return importlib.import_module(f"flotilla.v1.{name}_pb2")


@dataclasses.dataclass
class GrpcSystem:
    addresses: str
    topic: str

    def channel(self, worker: int = 0) -> Any:
        import grpc

        addresses = self.addresses.split(",")
        return grpc.insecure_channel(addresses[worker % len(addresses)], options=[("grpc.enable_http_proxy", 0)])

    def admin(self, method: str, **fields: Any) -> None:
        request = getattr(messages("admin"), method + "Request")(topic={"name": self.topic}, **fields)
        self.channel().unary_unary("/flotilla.v1.AdminService/" + method)(request.SerializeToString(), timeout=TIMEOUT_S)

    def create_topic(self) -> None:
        self.admin("CreateTopic", partition_count=PARTITIONS, replication_factor=3, config={"transactions": "true"})

    def delete_topic(self) -> None:
        self.admin("DeleteTopic", now=True)

    def writer(self, worker: int) -> Transact:
        request, response = messages("transaction").CommitRequest, messages("transaction").CommitResponse
        items = [{"partition": partition, "batch": {"records": {"records": [{"value": VALUE}]}}} for partition in partitions_of(worker)]
        fixed = request(transactional_id=f"bench-{uuid.uuid4()}", writes=[{"topic": {"name": self.topic}, "items": items}])
        prefix, sequences = fixed.SerializeToString(), itertools.count(1)
        commit = self.channel(worker).unary_unary("/flotilla.v1.TransactionService/Commit", response_deserializer=response.FromString)

        def transact() -> None:
            # Concatenated messages are merged, so only the sequence is serialized each time.
            if not commit(prefix + request(sequence=next(sequences)).SerializeToString(), timeout=TIMEOUT_S).committed:
                raise RuntimeError("a transaction was not committed")

        return transact

    def reader(self) -> Iterator[None]:
        """Yields once for each committed record of worker 0, from the start of the topic."""
        consume = messages("consume")
        request = consume.SubscribeRequest(topics=[{"topic": {"name": self.topic}, "partitions": partitions_of(0)}])
        subscribe = self.channel().unary_stream("/flotilla.v1.ConsumeService/Subscribe", None, consume.SubscribeResponse.FromString)
        events = subscribe(request.SerializeToString())
        try:
            for event in events:
                yield from (None for batch in event.batches.batches for _ in batch.records.records)
        finally:
            events.cancel()


@dataclasses.dataclass
class KafkaSystem:
    addresses: str
    topic: str

    def settings(self, **more: Any) -> dict[str, Any]:
        common = {"bootstrap_servers": self.addresses, "socket_nagle_disable": True}
        return {name.replace("_", "."): value for name, value in {**common, **more}.items()}

    def create_topic(self) -> None:
        from confluent_kafka.admin import AdminClient, NewTopic

        admin = AdminClient(self.settings())
        admin.create_topics([NewTopic(self.topic, PARTITIONS, 3)], operation_timeout=TIMEOUT_S)[self.topic].result()

    def delete_topic(self) -> None:
        from confluent_kafka.admin import AdminClient

        admin = AdminClient(self.settings())
        admin.delete_topics([self.topic])[self.topic].result()

    def writer(self, worker: int) -> Transact:
        from confluent_kafka import Producer

        producer = Producer(self.settings(transactional_id=f"bench-{uuid.uuid4()}", linger_ms=0, retry_backoff_ms=1))
        producer.init_transactions(TIMEOUT_S)

        def transact() -> None:
            producer.begin_transaction()
            for partition in partitions_of(worker):
                producer.produce(self.topic, VALUE, partition=partition)
            producer.commit_transaction(TIMEOUT_S)

        return transact

    def reader(self) -> Iterator[None]:
        from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

        consumer = Consumer(self.settings(group_id=self.topic, enable_auto_commit=False, isolation_level="read_committed"))
        consumer.assign([TopicPartition(self.topic, partition, OFFSET_BEGINNING) for partition in partitions_of(0)])
        try:
            while True:
                record = consumer.poll(TIMEOUT_S)
                if record is None or record.error():
                    raise RuntimeError(f"a committed record was not read: {record and record.error()}")
                yield None
        finally:
            consumer.close()


System = GrpcSystem | KafkaSystem


def run_workers(system: System, workers: range, seconds: float, ready: Any) -> tuple[float, float]:
    """In a process of its own. Returns the transactions a second, and the share of a core that the process used."""

    def connect(worker: int) -> Transact:
        transact = system.writer(worker)
        transact()
        return transact

    def rate(transact: Transact) -> float:
        count = 0
        while time.monotonic() < began + seconds:
            transact()
            count += 1
        return count / (time.monotonic() - began)

    with concurrent.futures.ThreadPoolExecutor(len(workers)) as threads:
        writers = list(threads.map(connect, workers))
        ready.wait(2 * TIMEOUT_S)
        began, cpu = time.monotonic(), time.process_time()
        total = sum(threads.map(rate, writers))
        return total, (time.process_time() - cpu) / (time.monotonic() - began)


def throughput(system: System, workers: int, seconds: float) -> dict[str, float]:
    processes = min(workers, PROCESSES_MAX)
    context = multiprocessing.get_context("spawn")  # gRPC does not survive a fork
    with context.Manager() as manager, context.Pool(processes) as pool:
        ready = getattr(manager, "Barrier")(processes)
        results = pool.starmap(run_workers, [(system, range(i, workers, processes), seconds, ready) for i in range(processes)], 1)
    return {
        f"transactions/s, workers: {workers}": sum(rate for rate, _ in results),
        f"client CPU in % of a core, workers: {workers}": 100 * sum(cpu for _, cpu in results),
    }


def latency(system: System, seconds: float) -> dict[str, float]:
    """One transaction at a time, in an empty topic. It is visible when a waiting reader has both records."""
    transact, records = system.writer(0), system.reader()

    def sample() -> tuple[float, float, float]:
        began = time.monotonic()
        transact()
        committed = time.monotonic()
        for _ in partitions_of(0):
            next(records)
        visible = time.monotonic()
        return committed - began, visible - committed, visible - began

    sample()  # connects
    end, samples = time.monotonic() + seconds, [sample()]
    while time.monotonic() < end:
        samples.append(sample())
    figures = {}
    for name, times in zip(("begin to committed", "committed to visible", "begin to visible"), map(sorted, zip(*samples))):
        for percentile in (50, 99):
            figures[f"{name}, p{percentile}, ms"] = 1000 * times[len(times) * percentile // 100]
    return figures


def one_round(kind: type[System], addresses: str, measure: Callable[[System], dict[str, float]]) -> dict[str, float]:
    system = kind(addresses, f"transactions-bench-{uuid.uuid4().hex[:8]}")
    system.create_topic()
    try:
        return measure(system)
    finally:
        system.delete_topic()


def compare(options: argparse.Namespace) -> None:
    def measure(system: System) -> dict[str, float]:
        figures = latency(system, options.seconds)
        for workers in options.workers:
            figures.update(throughput(system, workers, options.seconds))
        return figures

    systems: dict[str, tuple[type[System], str]] = {name: (GrpcSystem, addresses) for name, addresses in options.grpc}
    systems.update({name: (KafkaSystem, addresses) for name, addresses in options.kafka})
    for name, seconds in options.warm_up:
        one_round(*systems[name], lambda system: throughput(system, max(options.workers), float(seconds)))
    rounds: dict[str, list[dict[str, float]]] = {name: [] for name in systems}
    for name in list(systems) * options.rounds:
        rounds[name].append(one_round(*systems[name], measure))
        print(name, {figure: round(value, 2) for figure, value in rounds[name][-1].items()}, file=sys.stderr)
    print(" " * 40, *(f"{name:>10}" for name in systems))
    for figure in next(iter(rounds.values()))[0]:
        print(f"{figure:40}", *(f"{statistics.median(one[figure] for one in rounds[name]):10.2f}" for name in systems))


def named(argument: str) -> tuple[str, str]:
    name, equals, value = argument.partition("=")
    if not (name and equals and value):
        raise argparse.ArgumentTypeError(f"expected NAME=VALUE, not {argument!r}")
    return name, value


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    repeated: dict[str, Any] = {"type": named, "action": "append", "default": []}
    parser.add_argument("--grpc", metavar="NAME=ADDRESSES", help="Flotilla's nodes", **repeated)
    parser.add_argument("--kafka", metavar="NAME=ADDRESSES", help="Kafka's brokers, or a gateway", **repeated)
    parser.add_argument("--warm-up", metavar="NAME=SECONDS", help="load that is not measured, for JVMs", **repeated)
    parser.add_argument("--workers", type=int, nargs="+", default=[1, 32])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="of each part of a round")
    options = parser.parse_args()
    names = {name for name, _ in options.grpc + options.kafka}
    if not names or not names.issuperset(name for name, _ in options.warm_up):
        parser.error("name at least one system with --grpc or --kafka, and only those in --warm-up")
    if min(options.rounds, options.seconds, *options.workers) <= 0:
        parser.error("--workers, --rounds and --seconds must be positive")
    with tempfile.TemporaryDirectory() as stubs:
        if options.grpc:
            subprocess.run(["protoc", f"-I{PROTO}", f"--python_out={stubs}", *PROTO.glob("flotilla/v1/*.proto")], check=True)
            sys.path.insert(0, stubs)
        compare(options)


if __name__ == "__main__":
    main()
