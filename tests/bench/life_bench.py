"""Measures cleaning, reading by key, and how fast trimmed records leave the disk, on one node.

    /usr/bin/python3 tests/bench/life_bench.py BUILD_DIRECTORY [--keys 1000000] [--free-gb 10]

The node's data is under TMPDIR, which needs room for --free-gb and 2 GB more. Counters are read from /metrics, which is renewed once
a second: use enough keys that a cleaning takes several.
"""
import argparse
import json
import os
import pathlib
import random
import sys
import time
from typing import Any

PARSER = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
PARSER.add_argument("build", type=pathlib.Path)
PARSER.add_argument("--keys", type=int, default=1_000_000)
PARSER.add_argument("--free-gb", type=float, default=10)
OPTIONS = PARSER.parse_args()
ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(path) for path in (OPTIONS.build / "tests/python_stubs", ROOT / "tests/cluster", ROOT / "client/examples/python")]
os.environ["FLOTILLAD"] = str(OPTIONS.build.resolve() / "server/flotillad")
os.environ["FLOTILLA"] = str(OPTIONS.build.resolve() / "client/cli/flotilla")

from flotilla.v1 import consume_pb2  # noqa: E402
from looks import disk_bytes, flotilla, metric  # noqa: E402
from nodes import Cluster, wait_until  # noqa: E402

VALUE = "v" * 100
FILLER_BYTES = 500_000


def show(what: str, figure: str) -> None:
    print(f"{what:<52}{figure}", flush=True)


def key_of(number: int) -> str:
    return f"{number * 2654435761 % (1 << 32):08x}"  # in no order


def put(cluster: Cluster, lines: str) -> None:
    flotilla(cluster, "produce", "table", "--key-delimiter", "=", stdin=lines)


def perf(cluster: Cluster, topic: str, *arguments: str) -> Any:
    return json.loads(flotilla(cluster, "-o", "json", "perf", "produce", topic, "--size", "1000", *arguments))


def memory_mb(cluster: Cluster) -> float:
    pages = int(pathlib.Path(f"/proc/{cluster.nodes[0].process.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def watch_cleaning(cluster: Cluster) -> tuple[float, float]:
    """Until no more records are looked at: when the last one was, and the most memory."""
    records, last_at, memory = 0.0, time.monotonic(), 0.0
    while time.monotonic() - last_at < 2.5:
        memory = max(memory, memory_mb(cluster))
        if (now := metric(cluster, "flotilla_cleaning_records_total")) != records:
            records, last_at = now, time.monotonic()
        time.sleep(0.1)
    return last_at, memory


def begin_cleaning(cluster: Cluster, kept_bytes: float) -> None:
    """Overwrites one key until as much is new as was kept."""
    missing = kept_bytes - metric(cluster, "flotilla_partition_uncleaned_bytes")
    put(cluster, f"filler={'x' * FILLER_BYTES}\n" * (int(missing / FILLER_BYTES) + 4))


def measure_cleaning(cluster: Cluster) -> None:
    put(cluster, "".join(f"{key_of(number)}={VALUE}\n" for number in range(OPTIONS.keys)))
    watch_cleaning(cluster)
    table_bytes = OPTIONS.keys * (len(VALUE) + 24)  # with key, time and framing
    begin_cleaning(cluster, table_bytes)  # so that the next cleanings are about all keys
    watch_cleaning(cluster)

    records, memory = metric(cluster, "flotilla_cleaning_records_total"), memory_mb(cluster)
    begin_cleaning(cluster, table_bytes)
    began = time.monotonic()
    ended, most = watch_cleaning(cluster)
    records = metric(cluster, "flotilla_cleaning_records_total") - records
    show("cleaning", f"{records / (ended - began):,.0f} records/s ({records:,.0f} in {ended - began:.1f} s)")
    show("memory above what the node had", f"{most - memory:.0f} MB")

    alone = perf(cluster, "other", "--seconds", "2")["records"]
    begin_cleaning(cluster, table_bytes)
    show("produce while cleaning, of what it is alone", f"{perf(cluster, 'other', '--seconds', '2')['records'] / alone:.2f}")
    watch_cleaning(cluster)


def measure_lookups(cluster: Cluster, keys_per_call: int) -> None:
    times: list[float] = []
    while sum(times) < 2:
        keys = [key_of(random.randrange(OPTIONS.keys)).encode() for _ in range(keys_per_call)]
        began = time.monotonic()
        answer = cluster.nodes[0].client.consume.Lookup(consume_pb2.LookupRequest(topic={"name": "table"}, keys=keys), timeout=30)
        times.append(time.monotonic() - began)
        assert all(result.HasField("record") for result in answer.results)
    p99_ms = sorted(times)[len(times) * 99 // 100] * 1e3
    show(f"lookups of one caller, {keys_per_call} a call", f"{len(times) * keys_per_call / sum(times):,.0f} keys/s, p99 {p99_ms:.2f} ms")


def measure_gaps(cluster: Cluster) -> None:
    """The worst case: every other record is gone, so that each one that stays is a batch."""
    flotilla(cluster, "topic", "create", "gaps", "-p", "1", "--set", "cleanup=compact")
    lines = "".join(f"{key_of(number)}={VALUE}\nsame=\n" for number in range(20_000))
    flotilla(cluster, "produce", "gaps", "--key-delimiter", "=", stdin=lines)
    wait_until("it is cleaned", lambda: metric(cluster, "flotilla_cleanings_total", "gaps"))
    for topic, what in (("table", "without gaps"), ("gaps", "with a gap behind each")):
        fetched = cluster.nodes[0].client.fetch(topic, max_bytes=100_000)
        show(f"a record on the wire, {what}", f"{fetched.ByteSize() / sum(batch.record_count for batch in fetched.batches):.0f} B")


def measure_freeing(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    flotilla(cluster, "topic", "create", "large", "-p", "4")
    for _ in range(10):  # a command has two minutes
        perf(cluster, "large", "-n", str(int(OPTIONS.free_gb * 1e5)))
    steady = ("--rate", "2000", "--seconds", "4")
    time.sleep(3)  # flushes end
    before = perf(cluster, "other", *steady)
    goal = disk_bytes(node) - 0.97 * OPTIONS.free_gb * 1e9
    began = time.monotonic()
    flotilla(cluster, "topic", "alter", "large", "--retention", "1s")
    during = perf(cluster, "other", *steady)
    wait_until("the room is free", lambda: disk_bytes(node) < goal + during["bytes"], timeout_s=90)
    show(f"97 % of {OPTIONS.free_gb:g} GB are free within", f"{time.monotonic() - began:.0f} s")
    show("p99 of another topic, before and meanwhile", f"{before['latency_ms']['p99']:.1f} ms, {during['latency_ms']['p99']:.1f} ms")


def main() -> None:
    with Cluster(1) as cluster:
        flotilla(cluster, "topic", "create", "table", "-p", "1", "--set", "cleanup=compact")
        flotilla(cluster, "topic", "create", "other", "-p", "1")
        measure_cleaning(cluster)
        measure_lookups(cluster, 1)
        measure_lookups(cluster, 100)
        measure_gaps(cluster)
    with Cluster(1) as cluster:
        flotilla(cluster, "topic", "create", "other", "-p", "1")
        measure_freeing(cluster)


if __name__ == "__main__":
    main()
