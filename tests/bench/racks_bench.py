#!/usr/bin/python3
"""Reading from a follower beside reading from the leader, on three nodes in three racks. Rack a leads the topics."""
import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys
from typing import Any

from argument_types import positive

ROOT = pathlib.Path(__file__).resolve().parents[2]
RACKS = "abc"
BACKLOG_RECORDS = 500_000


def cpu_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def start_cli(cluster: Any, arguments: str) -> "subprocess.Popen[bytes]":
    command = [os.environ["FLOTILLA"], "-b", cluster.addresses(), "-o", "json", "--quiet", *arguments.split()]
    return subprocess.Popen(command, stdout=subprocess.PIPE)


def result_of(process: "subprocess.Popen[bytes]") -> Any:
    output = process.communicate()[0]
    if process.returncode != 0:
        sys.exit(f"exit code {process.returncode}: {process.args!r}")
    return json.loads(output)


def end_to_end_ms(cluster: Any, rate: int, seconds: int, at_follower: bool) -> float:
    arguments = f"perf e2e live --rate {rate} --seconds {seconds} --linger 0ms --rack {'b' if at_follower else 'a'}"
    return float(result_of(start_cli(cluster, arguments))["latency_ms"]["p50"])


def busiest_node_cpu_s(cluster: Any, round_number: int, at_follower: bool) -> float:
    """Three groups have read a first record, and then catch up with a backlog."""
    topic = f"backlog-{round_number}-{at_follower}"
    cluster.nodes[0].client.create_topic(topic, config={"leader_racks": "a"})
    groups = [f"perf consume {topic} --group {topic}-{rack} --rack {rack if at_follower else 'a'}" for rack in RACKS]
    for count in (1, BACKLOG_RECORDS):
        result_of(start_cli(cluster, f"perf produce {topic} --count {count}"))
        before = [cpu_seconds(node.process.pid) for node in cluster.nodes]
        for consumer in [start_cli(cluster, group) for group in groups]:
            result_of(consumer)
    busiest = max(cpu_seconds(node.process.pid) - start for node, start in zip(cluster.nodes, before))
    subprocess.run([os.environ["FLOTILLA"], "-b", cluster.addresses(), "topic", "delete", topic, "--now", "--yes", "--quiet"], check=True)
    return busiest


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release", metavar="DIR")
    parser.add_argument("--rounds", type=positive, default=3, help="default: %(default)s")
    options = parser.parse_args()
    sys.path += [str(options.build / "tests/python_stubs"), str(ROOT / "client/examples/python"), str(ROOT / "tests/cluster")]
    os.environ.update(FLOTILLAD=str(options.build / "server/flotillad"), FLOTILLA=str(options.build / "client/cli/flotilla"))
    from nodes import Cluster

    cluster = Cluster(3)
    for node, rack in zip(cluster.nodes, RACKS):
        node.configure({"node": {"rack": rack}})
    with cluster:
        cluster.nodes[0].client.create_topic("live", config={"leader_racks": "a"})
        rows = {"end to end at 1,000/s, p50, ms": lambda _, follower: end_to_end_ms(cluster, 1000, 4, follower),
                "end to end at 1/s, p50, ms": lambda _, follower: end_to_end_ms(cluster, 1, 15, follower),
                "three groups read 500 MB each, CPU of the busiest node, s": lambda n, follower: busiest_node_cpu_s(cluster, n, follower)}
        print(f"| One partition, medians of {options.rounds} rounds | Leader | Own rack | Ratio |\n| --- | --- | --- | --- |")
        for title, measure in rows.items():
            rounds = [(measure(number, False), measure(number, True)) for number in range(options.rounds)]
            leader, follower = (statistics.median(column) for column in zip(*rounds))
            print(f"| {title} | {leader:.2f} | {follower:.2f} | {follower / leader:.2f} |", flush=True)


if __name__ == "__main__":
    main()
