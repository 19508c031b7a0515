#!/usr/bin/python3
"""How fast a mirror catches up, and how far it lags, beside MirrorMaker between two Kafkas in the same run.

    tests/bench/mirror_bench.py                                       # about 4 minutes
    tests/bench/mirror_bench.py --only flotilla --megabytes 50 --seconds 2

Needs build/release (or --build DIR), and for Kafka, Java and Maven. Records have 1 KiB, in 8 partitions. Every source is one broker.
The long link is a relay with a round trip of 50 ms between the source and the mirror, which runs at the sink.

A rate counts from the first record at the sink to the last, so no start of a process is in it. Lag is the time from seeing the source's
end offsets until the sink has reached them; both are polled every 20 ms. It reports, and fails on no time.
"""
import argparse
import collections
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
PARTITIONS = 8
RECORD_BYTES = 1024
ROUND_TRIP_MS = 50
STEADY_RECORDS_PER_S = 20_000_000 // RECORD_BYTES
POLL_S = 0.02
CATCH_UP_S_MAX = 20
TIMEOUT_S = 120
KAFKA_JVM = "-Xms512m -Xmx1g"

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--build", type=pathlib.Path, default=HERE.parents[1] / "build/release")
parser.add_argument("--directory", type=pathlib.Path, help="for the data; default: the build directory")
parser.add_argument("--only", choices=("flotilla", "kafka"), help="the source; default: both")
parser.add_argument("--megabytes", type=int, default=800, help="to catch up with")
parser.add_argument("--seconds", type=float, default=10, help="of steady load")
OPTIONS = parser.parse_args()
RECORDS = OPTIONS.megabytes * 1_000_000 // RECORD_BYTES

os.environ.setdefault("FLOTILLAD", str(OPTIONS.build.resolve() / "server/flotillad"))
os.environ.setdefault("FLOTILLA", str(OPTIONS.build.resolve() / "client/cli/flotilla"))
os.environ["FLOTILLA_PROFILE"] = "none"
tempfile.tempdir = str((OPTIONS.directory or OPTIONS.build).resolve())
sys.path += [str(OPTIONS.build / "tests/python_stubs"), str(HERE.parents[1] / "client/examples/python"),
             str(HERE.parent / "cluster"), str(HERE.parent / "kafka")]

import confluent_kafka  # noqa: E402

from engine_scene import EngineProcess, download_jars, free_address  # noqa: E402
from flotilla.v1 import consume_pb2  # noqa: E402
from kafka_broker import MIRRORMAKER_ONE_REPLICA, KafkaBroker  # noqa: E402
from nodes import Cluster, cli, spawn, wait_until  # noqa: E402
from slow_link import Relays  # noqa: E402


@contextlib.contextmanager
def running(*command, **options):
    with spawn([*map(str, command)], **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def long_link(target):
    """Gives the address of its far end."""
    port = int(target.split(":")[1])
    with contextlib.closing(Relays([port])) as relays:
        relays.round_trip_s = ROUND_TRIP_MS / 1000
        yield relays.address(port)


# ---- Measurements. `ends` functions return a topic's end offsets, by partition; zeros while it does not exist.


def catch_up_mb_per_s(sink_ends):
    first = wait_until("the sink has records", lambda: sum(sink_ends()), TIMEOUT_S)
    assert first < RECORDS, "the copy was complete at once; raise --megabytes"
    began = time.monotonic()
    while True:
        time.sleep(POLL_S)
        copied, elapsed = sum(sink_ends()), time.monotonic() - began
        if copied >= RECORDS or elapsed > CATCH_UP_S_MAX:
            return (copied - first) * RECORD_BYTES / elapsed / 1e6


def lag_text(source_ends, sink_ends):
    """While a producer writes at the steady rate. Its actual rate is part of the result."""
    wait_until("the sink has records", lambda: min(sink_ends()) > 0, TIMEOUT_S)
    # The backlog of the start is no steady state. A mirror that cannot catch up is measured anyway.
    with contextlib.suppress(AssertionError):
        wait_until("the mirror has caught up", lambda: sum(source_ends()) - sum(sink_ends()) < STEADY_RECORDS_PER_S / 4, CATCH_UP_S_MAX)
    pending, lags = collections.deque(), []
    first, began = sum(source_ends()), time.monotonic()
    while pending or time.monotonic() - began < OPTIONS.seconds:
        if time.monotonic() - began < OPTIONS.seconds:
            pending.append((source_ends(), time.monotonic()))
            rate = (sum(pending[-1][0]) - first) * RECORD_BYTES / (time.monotonic() - began) / 1e6
        reached = sink_ends()
        while pending and all(end >= wanted for end, wanted in zip(reached, pending[0][0])):
            lags.append(1000 * (time.monotonic() - pending.popleft()[1]))
        if time.monotonic() - began > OPTIONS.seconds + CATCH_UP_S_MAX:
            return f"more than {CATCH_UP_S_MAX} s"
        time.sleep(POLL_S)
    return f"{statistics.median(lags):.0f} / {max(lags):.0f} at {rate:.1f} MB/s"


def report(name, producer, near, far, lag):
    rates = (f"{rate:.0f} ({rate / producer:.2f})" for rate in (near, far))
    print(f"| {name} | {producer:.0f} | {' | '.join(rates)} | {lag} |", flush=True)


# ---- Flotilla


def flotilla_ends(cluster, topic):
    items = [{"topic": {"name": topic}, "partition": partition} for partition in range(PARTITIONS)]
    request = consume_pb2.ListOffsetsRequest(items=items)
    consume = cluster.nodes[0].client.consume
    return lambda: [result.offsets.high_watermark for result in consume.ListOffsets(request, timeout=TIMEOUT_S).results]


def perf_produce(cluster, topic, *arguments):
    return [cli(), "-b", cluster.addresses(), "-o", "json", "perf", "produce", topic, "--size", str(RECORD_BYTES),
            "--partitions", str(PARTITIONS), "--replicas", str(len(cluster.nodes)), *map(str, arguments)]


def fill_flotilla(cluster):
    done = subprocess.run(perf_produce(cluster, "full", "--count", RECORDS), check=True, stdout=subprocess.PIPE)
    return json.loads(done.stdout)["mb_per_s"]


@contextlib.contextmanager
def mirrored(source, topic, nodes):
    """Copies the topic into a new cluster. Gives the `ends` function of the copy."""
    with Cluster(nodes) as sink:
        with running(cli(), "mirror", "run", "--from", source, "--to", sink.addresses(), "--topics", topic, "--replicas", nodes):
            yield flotilla_ends(sink, topic)


def mirror_row(name, nodes, near, far, steady_topic):
    """`near` and `far` are the values of --from. `steady_topic(name)` is a context that writes, and gives the `ends` function."""
    with Cluster(nodes) as sink:
        producer = fill_flotilla(sink)
    rates = []
    for source in (near, far):
        with mirrored(source, "full", nodes) as sink_ends:
            rates.append(catch_up_mb_per_s(sink_ends))
    with mirrored(far, f"steady{nodes}", nodes) as sink_ends, steady_topic(f"steady{nodes}") as source_ends:
        report(name, producer, *rates, lag_text(source_ends, sink_ends))


def from_flotilla():
    with Cluster(1) as source, long_link(source.addresses()) as far:
        @contextlib.contextmanager
        def steady_topic(topic):
            with running(*perf_produce(source, topic, "--rate", STEADY_RECORDS_PER_S, "--seconds", 2 * TIMEOUT_S)):
                yield flotilla_ends(source, topic)

        fill_flotilla(source)
        mirror_row("Flotilla to Flotilla, RF 3", 3, source.addresses(), far, steady_topic)
        mirror_row("Flotilla to Flotilla, RF 1", 1, source.addresses(), far, steady_topic)


# ---- Kafka


def kafka_ends(kafka, topic):
    consumer = confluent_kafka.Consumer(kafka.config({"group.id": "unused", "isolation.level": "read_uncommitted"}))
    latest = [confluent_kafka.TopicPartition(topic, partition, confluent_kafka.OFFSET_END) for partition in range(PARTITIONS)]

    def ends():
        return [partition.offset for partition in consumer.offsets_for_times(latest, TIMEOUT_S)]

    def has_leaders():
        with contextlib.suppress(confluent_kafka.KafkaException):
            return min(ends()) >= 0

    wait_until(f"the leaders of {topic} respond", has_leaders, TIMEOUT_S)
    return ends


def kafka_producer(home, kafka, topic, records, rate):
    return ["java", *KAFKA_JVM.split(), "-cp", f"{home}/libs/*", "org.apache.kafka.tools.ProducerPerformance", "--topic", topic,
            "--num-records", str(records), "--payload-file", str(home / "payload"), "--throughput", str(rate), "--producer-props",
            f"bootstrap.servers={kafka.address}", "batch.size=262144", "linger.ms=5"]


def fill_kafka(home, kafka):
    kafka.create_topic("full", PARTITIONS)
    ends = kafka_ends(kafka, "full")
    with running(*kafka_producer(home, kafka, "full", RECORDS, -1), stdout=subprocess.DEVNULL) as producer:
        rate = catch_up_mb_per_s(ends)
        producer.wait()
    return rate


@contextlib.contextmanager
def mirrormaker(home, name, source, sink, topics):
    """With batches of the size that `flotilla perf` uses. A copy is named NAME.TOPIC. Gives the `ends` function of the first."""
    folder = home / name
    folder.mkdir()
    (folder / "mm2.properties").write_text(
        f"clusters={name},sink\n{name}.bootstrap.servers={source}\nsink.bootstrap.servers={sink.address}\n{name}->sink.enabled=true\n"
        f"topics={','.join(topics)}\nsink->{name}.emit.heartbeats.enabled=false\nsync.topic.acls.enabled=false\n"
        "sink.producer.batch.size=262144\nsink.producer.linger.ms=5\noffset.storage.partitions=1\nstatus.storage.partitions=1\n"
        f"{name}.consumer.max.partition.fetch.bytes=8388608\n{name}.consumer.receive.buffer.bytes=-1\n" + MIRRORMAKER_ONE_REPLICA)
    for topic in topics:
        sink.create_topic(f"{name}.{topic}", PARTITIONS)
    main_class = "org.apache.kafka.connect.mirror.MirrorMaker"
    process = EngineProcess(["java", *KAFKA_JVM.split(), "-cp", f"{home}/libs/*", main_class, "mm2.properties"], folder)
    try:
        ends = kafka_ends(sink, f"{name}.{topics[0]}")
        process.wait_until("MirrorMaker has started", lambda: sum(ends()))
        yield ends
    finally:
        process.kill()


def from_kafka():
    with contextlib.ExitStack() as stack:
        home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mirror-bench.")))
        download_jars("broker", home / "libs")
        (home / "payload").write_text(os.urandom(RECORD_BYTES // 2).hex())
        behind_link = free_address()
        far = stack.enter_context(long_link(behind_link))
        source = stack.enter_context(KafkaBroker(home, home / "source", KAFKA_JVM, relayed=(behind_link, far)))

        @contextlib.contextmanager
        def steady_topic(topic):
            command = kafka_producer(home, source, topic, 2 * TIMEOUT_S * STEADY_RECORDS_PER_S, STEADY_RECORDS_PER_S)
            with running(*command, stdout=subprocess.DEVNULL):
                yield kafka_ends(source, topic)

        producer = fill_kafka(home, source)
        for topic in ("steady1", "steady"):
            source.create_topic(topic, PARTITIONS)
        mirror_row("Kafka to Flotilla, RF 1", 1, f"kafka://{source.address}", f"kafka://{far}", steady_topic)

        sink = stack.enter_context(KafkaBroker(home, home / "sink", KAFKA_JVM))
        with mirrormaker(home, "near", source.address, sink, ["full"]) as ends:
            near_rate = catch_up_mb_per_s(ends)
        with mirrormaker(home, "far", far, sink, ["full", "steady"]) as ends:
            far_rate = catch_up_mb_per_s(ends)
            wait_until("MirrorMaker has caught up", lambda: sum(ends()) >= RECORDS, TIMEOUT_S)
            with steady_topic("steady") as source_ends:
                lag = lag_text(source_ends, kafka_ends(sink, "far.steady"))
        report("MirrorMaker, Kafka to Kafka, RF 1", producer, near_rate, far_rate, lag)


def main():
    print(f"| Copy | A producer, MB/s | Catching up, MB/s (ratio) | The same over {ROUND_TRIP_MS} ms |"
          f" Lag over {ROUND_TRIP_MS} ms, median / max, ms |\n| --- | --- | --- | --- | --- |", flush=True)
    if OPTIONS.only != "kafka":
        from_flotilla()
    if OPTIONS.only != "flotilla":
        from_kafka()


if __name__ == "__main__":
    main()
