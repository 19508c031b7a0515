"""Measures compaction, reading by key, and how fast trimmed records leave the disk, on one node.

    /usr/bin/python3 tests/bench/life_bench.py BUILD_DIRECTORY [--keys 1000000] [--scan-keys 300000 3000000] [--rounds 5] [--free-gb 10]

The node's data is under TMPDIR, which needs free space for --free-gb and 2 GB more. Produce is measured for two seconds beside a
compaction: use enough keys that one takes so long. 0 keys, or 0 GB, leaves that part out.
"""
import argparse
import functools
import json
import os
import pathlib
import random
import statistics
import sys
import time
from typing import Any, Callable, Iterable, Sequence

PARSER = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
PARSER.add_argument("build", type=pathlib.Path)
PARSER.add_argument("--keys", type=int, default=1_000_000)
PARSER.add_argument("--scan-keys", type=int, nargs="+", default=[300_000, 3_000_000])
PARSER.add_argument("--rounds", type=int, default=5)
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
SCAN_PAGE_SIZE = 1000  # as in the client packages


def show(what: str, figure: str) -> None:
    print(f"{what:<56}{figure}", flush=True)


def key_of(number: int) -> str:
    return f"{number * 2654435761 % (1 << 32):08x}"  # in no order


def ordered_key_of(number: int) -> str:
    return f"{number:08x}"


def put(cluster: Cluster, lines: str) -> None:
    flotilla(cluster, "produce", "table", "--key-delimiter", "=", stdin=lines)


def perf(cluster: Cluster, topic: str, *arguments: str) -> Any:
    return json.loads(flotilla(cluster, "-o", "json", "perf", "produce", topic, "--size", "1000", *arguments))


def memory_mb(cluster: Cluster) -> float:
    pages = int(pathlib.Path(f"/proc/{cluster.nodes[0].process.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def counter(cluster: Cluster, name: str) -> float:
    return float(metric(cluster, f"flotilla_{name}_total", "table"))


class Compaction:
    """The next compaction of the table, as the node counts it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.before = {name: counter(cluster, name) for name in ("cleanings", "cleaning_records", "cleaning_seconds")}
        self.least_mb = self.most_mb = memory_mb(cluster)

    def gained(self, name: str) -> float:
        return counter(self.cluster, name) - self.before[name]

    def ended(self) -> bool:
        self.most_mb = max(self.most_mb, memory_mb(self.cluster))
        time.sleep(0.2)
        return self.gained("cleanings") > 0

    def records_per_second(self) -> float:
        wait_until("the compaction ends", self.ended, timeout_s=600)
        return self.gained("cleaning_records") / self.gained("cleaning_seconds")


def put_keys(cluster: Cluster, numbers: Iterable[int], name: Callable[[int], str] = key_of) -> None:
    put(cluster, "".join(f"{name(number)}={VALUE}\n" for number in numbers))


def begin_compaction(cluster: Cluster, compacted_keys: int = OPTIONS.keys) -> Compaction:
    """Overwrites one key until as much is new as was kept."""
    time.sleep(1.1)  # metrics are renewed once a second
    compaction = Compaction(cluster)
    table_bytes = compacted_keys * (len(VALUE) + 16) + FILLER_BYTES  # with key and framing
    missing = table_bytes - metric(cluster, "flotilla_partition_uncleaned_bytes", "table")
    put(cluster, f"filler={'x' * FILLER_BYTES}\n" * (int(missing / FILLER_BYTES) + 2))
    return compaction


def show_median(what: str, figures: Sequence[float], form: str) -> None:
    show(what, f"{statistics.median(figures):{form}} ({min(figures):{form}} to {max(figures):{form}})")


def measure_change(cluster: Cluster) -> None:
    put_keys(cluster, range(OPTIONS.keys))
    compaction = Compaction(cluster)
    flotilla(cluster, "topic", "alter", "table", "--set", "cleanup=compact", "--yes")
    rate = compaction.records_per_second()
    show("enabling compaction, records/s", f"{rate:,.0f}, with {compaction.most_mb - compaction.least_mb:.0f} MB")


def measure_compaction(cluster: Cluster) -> None:
    rates, memories, shares, busy_rates = [], [], [], []
    for _ in range(OPTIONS.rounds):
        compaction = begin_compaction(cluster)
        rates.append(compaction.records_per_second())
        memories.append(compaction.most_mb - compaction.least_mb)
        alone = perf(cluster, "other", "--seconds", "2")["records"]
        compaction = begin_compaction(cluster)
        time.sleep(0.25)  # it begins within half a second
        shares.append(perf(cluster, "other", "--seconds", "2")["records"] / alone)
        busy_rates.append(compaction.records_per_second())
    show_median("compaction where all stay, records/s", rates, ",.0f")
    show_median("memory above what the node had, MB", memories, ".0f")
    show_median("produce during compaction, of what it is alone", shares, ".2f")
    show_median("compaction meanwhile, records/s", busy_rates, ",.0f")
    put_keys(cluster, random.choices(range(OPTIONS.keys), k=OPTIONS.keys * 9 // 10))
    show("compaction where half go, records/s", f"{begin_compaction(cluster).records_per_second():,.0f}")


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


def scan_rate(cluster: Cluster, keys: int) -> float:
    """Keys per second of one whole scan. The responses are not parsed, so that this client is not the limit."""
    scan = cluster.nodes[0].client.channel.unary_unary("/flotilla.v1.ConsumeService/Scan", consume_pb2.ScanRequest.SerializeToString)
    request = consume_pb2.ScanRequest(topic={"name": "table"}, page_size=SCAN_PAGE_SIZE)
    received, began = 0, time.monotonic()
    while True:
        page = scan(request, timeout=30)
        received += len(page)
        _, marker, last_key = page[-64:].rpartition(b"key:")  # the response ends with next_page_token
        if not marker:
            break
        request.page_token = (marker + last_key).decode()
    assert received > keys * (len(VALUE) + 20), received  # with key, offset and timestamp
    return keys / (time.monotonic() - began)


def measure_scans(keys: int, order: str, name: Callable[[int], str], cluster: Cluster) -> None:
    """Compaction starts when the new data is as large as the compacted data, so nearly half is the most that stays uncompacted."""
    compacted_keys = keys * 55 // 100
    flotilla(cluster, "topic", "create", "table", "-p", "1")
    put_keys(cluster, range(compacted_keys), name)
    compaction = Compaction(cluster)
    flotilla(cluster, "topic", "alter", "table", "--set", "cleanup=compact", "--yes")
    compaction.records_per_second()
    put_keys(cluster, range(compacted_keys, keys), name)
    what = f"scan of {keys:,} {order} keys"
    show_median(f"{what}, 45 % new, keys/s", [scan_rate(cluster, keys) for _ in range(OPTIONS.rounds)], ",.0f")
    begin_compaction(cluster, compacted_keys).records_per_second()
    show_median(f"{what}, compacted, keys/s", [scan_rate(cluster, keys) for _ in range(OPTIONS.rounds)], ",.0f")


def measure_gaps(cluster: Cluster) -> None:
    """The worst case: every other record is gone, so that each one that stays is a batch."""
    flotilla(cluster, "topic", "create", "gaps", "-p", "1", "--set", "cleanup=compact")
    lines = "".join(f"{key_of(number)}={VALUE}\nsame=\n" for number in range(20_000))
    flotilla(cluster, "produce", "gaps", "--key-delimiter", "=", stdin=lines)
    wait_until("it is compacted", lambda: metric(cluster, "flotilla_cleanings_total", "gaps"))
    for topic, brief, what in (("table", False, "without gaps"), ("gaps", False, "a gap behind each"), ("gaps", True, "the same, brief")):
        request = consume_pb2.FetchRequest(partitions=[{"topic": {"name": topic}}], max_bytes=100_000, brief_batches=brief)
        fetched = cluster.nodes[0].client.consume.Fetch(request, timeout=30).partitions[0]
        show(f"a record on the wire, {what}", f"{fetched.ByteSize() / sum(batch.record_count for batch in fetched.batches):.0f} B")


def free_once(cluster: Cluster) -> tuple[float, float, float]:
    """How long it takes, and the p99 of another topic before and meanwhile."""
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
    wait_until("the space is reclaimed", lambda: disk_bytes(node) < goal + during["bytes"], timeout_s=90)
    seconds = time.monotonic() - began
    flotilla(cluster, "topic", "delete", "large", "--now", "--yes")
    return seconds, before["latency_ms"]["p99"], during["latency_ms"]["p99"]


def measure_freeing(cluster: Cluster) -> None:
    seconds, before, during = zip(*(free_once(cluster) for _ in range(OPTIONS.rounds)))
    show_median(f"97 % of {OPTIONS.free_gb:g} GB are free within, s", seconds, ".0f")
    show_median("p99 of another topic before, ms", before, ".1f")
    show_median("p99 of another topic meanwhile, ms", during, ".1f")


def measure_keys(cluster: Cluster) -> None:
    flotilla(cluster, "topic", "create", "table", "-p", "1")
    measure_change(cluster)
    measure_gaps(cluster)
    measure_compaction(cluster)
    measure_lookups(cluster, 1)
    measure_lookups(cluster, 100)


def main() -> None:
    parts: list[tuple[float, Callable[[Cluster], None]]] = [(OPTIONS.keys, measure_keys), (OPTIONS.free_gb, measure_freeing)]
    for order, name in (("random", key_of), ("ordered", ordered_key_of)):
        parts += [(keys, functools.partial(measure_scans, keys, order, name)) for keys in OPTIONS.scan_keys]
    for wanted, measure in parts:
        if not wanted:
            continue
        with Cluster(1) as cluster:
            flotilla(cluster, "topic", "create", "other", "-p", "1")
            measure(cluster)
            flotilla(cluster, "topic", "delete", "other", "--now", "--yes")
            wait_until("the space is reclaimed", lambda: disk_bytes(cluster.nodes[0]) < 1e9, timeout_s=90)


if __name__ == "__main__":
    main()
