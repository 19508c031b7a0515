#!/usr/bin/python3
"""Cold reads, the cost of tiering for producers, requests to the store, and moves, on three nodes.

    tests/bench/tier_bench.py                  # about 5 minutes
    tests/bench/tier_bench.py --only slow

Needs build/release (or --build DIR). Records have 1 KiB. The slow store is an S3 server in this process, which adds 30 ms to each request
and carries 80 MB/s per connection. The directory store is in memory (--store), so that it does not share the nodes' disk.
It reports medians, and fails on no time.
"""
import argparse
import contextlib
import json
import os
import pathlib
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
RECORD_BYTES = 1024
STEADY_RECORDS_PER_S = 50_000_000 // RECORD_BYTES

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--build", type=pathlib.Path, default=HERE.parents[1] / "build/release")
parser.add_argument("--store", default="/dev/shm", help="where the directory store is made; it needs 4 GB")
parser.add_argument("--only", choices=("directory", "slow", "many"))
parser.add_argument("--megabytes", type=int, default=600, help="of cold records; more than the cache")
parser.add_argument("--rounds", type=int, default=3)
OPTIONS = parser.parse_args()
RECORDS = OPTIONS.megabytes * 1_000_000 // RECORD_BYTES

os.environ.setdefault("FLOTILLAD", str(OPTIONS.build.resolve() / "server/flotillad"))
os.environ.setdefault("FLOTILLA", str(OPTIONS.build.resolve() / "client/cli/flotilla"))
tempfile.tempdir = str(OPTIONS.build.resolve())
sys.path += [str(OPTIONS.build / "tests/python_stubs"), str(HERE.parents[1] / "client/examples/python"), str(HERE.parent / "cluster")]

import nodes  # noqa: E402
import s3_server  # noqa: E402
from operations import Operations  # noqa: E402
from tier_scene import details_of, run, start_cluster, tier_settings, wait_until_evicted, write_credentials  # noqa: E402

nodes.DATA_BYTES_MAX = 64 << 30
TIERED = ["--set", "tiering=on", "--set", "local_retention_ms=0"]


def report(name, value):
    print(f"| {name} | {value} |", flush=True)


def perf(cluster, *arguments):
    return json.loads(run(cluster, "perf", *arguments, "-o", "json"))


def total(cluster, *series):
    time.sleep(2)  # a node refreshes its metrics every second
    return sum(node.metric("flotilla_tier_" + name) for name in series for node in cluster.nodes if node.running)


def requests(cluster):
    return total(cluster, *(f'requests_total{{operation="{name}"}}' for name in ("get", "put", "list", "delete")))


def fill(cluster, topic, *settings, partitions=1, records=RECORDS):
    run(cluster, "topic", "create", topic, "-p", partitions, *settings)
    perf(cluster, "produce", topic, "-n", records)
    if settings:
        run(cluster, "topic", "alter", topic, "--set", "upload_interval_ms=1s")
        wait_until_evicted(cluster.nodes[0].client, topic)


def read_mb_per_s(cluster, topic):
    return perf(cluster, "consume", topic, "-n", RECORDS)["records_per_s"] * RECORD_BYTES / 1e6


def produce_p99_ms(cluster, topic):
    return perf(cluster, "produce", topic, "--rate", STEADY_RECORDS_PER_S, "--seconds", 5, "--linger", "0ms")["latency_ms"]["p99"]


def alternate(*measures):
    """The median of each."""
    rounds = [[measure() for measure in measures] for _ in range(OPTIONS.rounds)]
    return [statistics.median(column) for column in zip(*rounds)]


def seconds_of(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


def read_steadily(cluster, topic, seconds):
    """At 50 MB/s. The records are not parsed."""
    client, offset, began = cluster.leader_of(topic).client, 0, time.monotonic()
    while (elapsed := time.monotonic() - began) < seconds:
        time.sleep(max(0, offset / STEADY_RECORDS_PER_S - elapsed))
        offset = client.fetch(topic, offset=offset, max_bytes=4 << 20).next_offset


def share_of_footers(folder):
    paths = list(folder.rglob("*.log"))
    return sum(int.from_bytes(path.read_bytes()[-12:-8], "little") for path in paths) / sum(path.stat().st_size for path in paths)


def with_directory(stack, folder):
    cluster = start_cluster(stack.enter_context, 3, tier_settings(folder, object_size="32MiB"), unused=1)
    fill(cluster, "local")
    fill(cluster, "cold", *TIERED)
    report("footers in the store, MB per TB", f"{1e6 * share_of_footers(folder):.0f}")
    local, cold = alternate(lambda: read_mb_per_s(cluster, "local"), lambda: read_mb_per_s(cluster, "cold"))
    report("cold read from a directory, MB/s; relative to the local log", f"{cold:.0f}; {cold / local:.2f}")
    run(cluster, "topic", "create", "busy", "-p", 1, *TIERED)

    def beside_reader(topic, read):
        time.sleep(2)  # the previous round's uploads and flushes end
        with ThreadPoolExecutor() as pool:
            reading = pool.submit(read_steadily, cluster, read, 5)
            p99_ms = produce_p99_ms(cluster, topic)
            reading.result()
        return p99_ms

    plain, tiered = alternate(lambda: beside_reader("local", "local"), lambda: beside_reader("busy", "cold"))
    report("produce p99 at 50 MB/s with uploads and a cold reader, ms; relative to an untiered topic with a local reader",
           f"{tiered:.1f}; {tiered / plain:.2f}")

    fill(cluster, "moved", "--set", "tiering=on", "--set", "local_retention_ms=0", records=1)
    run(cluster, "topic", "alter", "moved", "--unset", "local_retention_ms")
    perf(cluster, "produce", "moved", "-n", RECORDS)
    nodes.wait_until("all is uploaded", lambda: details_of(cluster.nodes[0].client, "moved")[0].tier.uploaded_end_offset > RECORDS)
    cluster.join()
    operations = Operations(cluster)
    operations.move("moved", from_=operations.id_of(cluster.nodes[0]), to=operations.id_of(cluster.nodes[3]))
    seconds = seconds_of(lambda: operations.wait_until_settled("moved"))
    report(f"move of a partition with {OPTIONS.megabytes} MB on its disks, s", f"{seconds:.1f}")


def with_slow_store(stack, folder):
    server = stack.enter_context(s3_server.S3Server())
    server.delay_s = lambda size: 0.03 + size / 80e6
    write_credentials(folder / "credentials")
    settings = tier_settings(f"s3://{s3_server.BUCKET}/tier", s3_endpoint=server.url, s3_region=s3_server.REGION,
                             credentials_file=folder / "credentials", object_size="32MiB")
    cluster = start_cluster(stack.enter_context, 3, settings)
    fill(cluster, "cold", *TIERED)
    written = requests(cluster)
    client = cluster.leader_of("cold").client
    offsets = iter(range(0, RECORDS, RECORDS // OPTIONS.rounds))
    (first_s,) = alternate(lambda: seconds_of(lambda: client.fetch("cold", offset=next(offsets), max_bytes=1).batches[0]))
    report("first record from the slow store, ms", f"{1000 * first_s:.0f}")
    (rate,) = alternate(lambda: read_mb_per_s(cluster, "cold"))
    report("cold read of one partition from the slow store, MB/s", f"{rate:.0f}")
    gigabytes = OPTIONS.megabytes / 1000
    read = (requests(cluster) - written) / OPTIONS.rounds
    report("requests per GB written / read", f"{written / gigabytes:.0f} / {read / gigabytes:.0f}")

    run(cluster, "topic", "create", "local", "-p", 1)
    server.fault = lambda method, path: "stall"
    plain, hanging = alternate(lambda: produce_p99_ms(cluster, "local"), lambda: produce_p99_ms(cluster, "cold"))
    report("produce p99 at 50 MB/s while the store hangs, ms; relative to an untiered topic", f"{hanging:.1f}; {hanging / plain:.2f}")


def with_many_partitions(stack, folder):
    cluster = start_cluster(stack.enter_context, 3, tier_settings(folder, object_size="32MiB"), unused=1)
    fill(cluster, "wide", *TIERED, partitions=1000, records=3 * RECORDS)
    before = total(cluster, "downloaded_bytes_total")
    perf(cluster, "consume", "wide", "-n", 3 * RECORDS)
    downloaded = total(cluster, "downloaded_bytes_total") - before
    report("bytes downloaded per byte read, 1,000 partitions", f"{downloaded / (3 * RECORDS * RECORD_BYTES):.2f}")
    run(cluster, "topic", "delete", "wide", "--now", "--yes")

    run(cluster, "topic", "create", "busy", "-p", 100, "--set", "tiering=on", "--set", "upload_interval_ms=5s")
    perf(cluster, "produce", "busy", "-n", 3 * RECORDS)
    cluster.join()
    operations = Operations(cluster)
    old = operations.id_of(cluster.nodes[2])
    with ThreadPoolExecutor() as pool:
        pool.submit(perf, cluster, "produce", "busy", "--rate", 10_000, "--seconds", 40)
        operations.decommission(old)
        report("replacing a node with 100 partitions at 10 MB/s, s", f"{seconds_of(lambda: operations.wait_until_gone(old)):.0f}")


for name, scene in (("directory", with_directory), ("slow", with_slow_store), ("many", with_many_partitions)):
    if OPTIONS.only in (None, name):
        with contextlib.ExitStack() as resources:
            store = resources.enter_context(tempfile.TemporaryDirectory(prefix="flotilla_tier_", dir=OPTIONS.store))
            scene(resources, pathlib.Path(store))
