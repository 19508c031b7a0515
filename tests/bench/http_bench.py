#!/usr/bin/python3
"""Writes over HTTP: three nodes and one gateway on this machine, and one record of 100 bytes per request.

    tests/bench/http_bench.py [--build DIR] [--rounds N] [--seconds N] [--connections N] [--callers N]

First many connections each post once a second. Then callers post as fast as they can, alternating with as many callers of the unary
Produce method at the partition's leader. Each figure is the median of the rounds. It reports, and fails only if a request fails.
"""
import argparse
import contextlib
import json
import pathlib
import re
import resource
import statistics
import subprocess
import sys
from collections.abc import Iterator

from broker_bench import ROOT, Nodes

TOPIC = "bench"
# Besides the connections.
SPARE_DESCRIPTORS = 1000

Figures = dict[str, float]


@contextlib.contextmanager
def run_gateway(options: argparse.Namespace, brokers: str) -> Iterator[tuple[int, int]]:
    """Yields the gateway's process id and HTTP port."""
    command = [options.build / "client/gateway/flotilla-gateway", "--brokers", brokers, "--http", "127.0.0.1:0"]
    command += ["--set", f"http.max_connections={2 * options.connections + options.callers}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            ready = re.search(r" http=127\.0\.0\.1:(\d+)", process.stdout.readline())
            if ready is None:
                sys.exit("the gateway did not start")
            yield process.pid, int(ready[1])
        finally:
            process.kill()


def run_load(options: argparse.Namespace, mode: str, callers: int, port: int) -> Figures:
    command = [options.build / "tests/bench/http_load", mode, TOPIC, str(options.seconds), str(callers), str(port)]
    figures: Figures = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    if figures["errors"]:
        sys.exit(f"{figures['errors']} requests of the load '{mode}' failed")
    return figures


def report(name: str, rounds: list[Figures]) -> float:
    """Prints a row, and returns its requests per second."""
    rate, p50, p99 = (statistics.median(each[figure] for each in rounds) for figure in ("requests_per_s", "p50_ms", "p99_ms"))
    print(f"{name:32} {rate:7.0f} requests/s  p50 {p50:7.2f} ms  p99 {p99:7.2f} ms", flush=True)
    return rate


def peak_memory_mb(pid: int) -> float:
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) * 1024 / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", type=pathlib.Path, help="for the nodes' data; default: the build directory")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--connections", type=int, default=10_000)
    parser.add_argument("--callers", type=int, default=64)
    options = parser.parse_args()
    options.directory = (options.directory or options.build).resolve()
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    if descriptors < options.connections + SPARE_DESCRIPTORS:
        sys.exit(f"ulimit -Hn is {descriptors}; raise it to {options.connections + SPARE_DESCRIPTORS}, or use fewer --connections")
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))

    with Nodes(options) as nodes, run_gateway(options, nodes.brokers) as (pid, port):
        nodes.cli("topic", "create", TOPIC, "-p", 1, "-r", 3)
        paced = [run_load(options, "paced", options.connections, port) for _ in range(options.rounds)]
        report(f"{options.connections} connections, 1/s each", paced)
        print(f"{'peak memory of the gateway':32} {peak_memory_mb(pid):7.0f} MB", flush=True)
        http, grpc = [], []
        for _ in range(options.rounds):
            http.append(run_load(options, "closed", options.callers, port))
            grpc.append(run_load(options, "grpc", options.callers, nodes.ports[nodes.leader(TOPIC)][0]))
        ratio = report(f"{options.callers} callers, HTTP", http) / report(f"{options.callers} callers, unary gRPC", grpc)
        print(f"{'HTTP relative to unary gRPC':32} {ratio:7.2f}")


if __name__ == "__main__":
    main()
