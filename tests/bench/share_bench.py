#!/usr/bin/python3
"""Share groups through a gateway beside Kafka's, with the same Java clients: three nodes, 8 partitions, 3 workers, jobs of 1 KiB."""
import argparse
import collections
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile

from argument_types import positive

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
RATE, RATE_JOBS = 1000, 5000
WARM_UP_ROUNDS = 3  # Kafka's throughput and latency improve until its JVMs have compiled the code of share groups


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release", metavar="DIR")
    parser.add_argument("--rounds", type=positive, default=3, help="after the warm-up; default: %(default)s")
    parser.add_argument("--jobs", type=positive, default=400_000, help="of the backlog; default: %(default)s")
    options = parser.parse_args()
    folders = ("client/examples/python", "tests/cluster", "tests/kafka")
    sys.path += [str(options.build / "tests/python_stubs"), *(str(ROOT / folder) for folder in folders)]
    programs = {"FLOTILLAD": "server/flotillad", "FLOTILLA": "client/cli/flotilla", "FLOTILLA_GATEWAY": "client/gateway/flotilla-gateway"}
    os.environ.update({name: str(options.build / path) for name, path in programs.items()})
    import peers
    from gateway_scene import GatewayCluster
    from nodes import spawn

    figures = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="flotilla_share_")))
        kafka = stack.enter_context(peers.Kafka(options.build / "tests/bench/programs", directory))
        gateway = stack.enter_context(GatewayCluster(3)).add_gateway({"topics": {"delete_immediately": True}})
        gateway.start()
        command = ["java", "-Dlog4j2.level=OFF", "-cp", kafka.class_path, HERE / "ShareLoad.java"]
        load = stack.enter_context(spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(load.kill)
        systems = [("Flotilla", gateway.address), ("Kafka", ",".join(kafka.addresses))]

        def run(address: str, name: str, jobs: int, rate: int) -> list[float]:
            print(address, name, jobs, rate, file=load.stdin, flush=True)
            return [float(word) for word in load.stdout.readline().split()]

        for number in range(WARM_UP_ROUNDS + options.rounds):
            for system, address in systems[::1 if number % 2 else -1]:
                row = [run(address, f"backlog-{number}", options.jobs, 0)[0], *run(address, f"steady-{number}", RATE_JOBS, RATE)[1:]]
                print(system, *(f"{figure:.1f}" for figure in row), file=sys.stderr, flush=True)
                figures[system] += [row] if number >= WARM_UP_ROUNDS else []

    print("| Share groups | Flotilla gateway | Kafka | Ratio |\n| --- | --- | --- | --- |")
    for column, title in enumerate(("a backlog, jobs/s", f"produce to delivery at {RATE:,}/s, p50, ms", "the same, p99, ms")):
        ours, theirs = (statistics.median(row[column] for row in figures[system]) for system, _ in systems)
        print(f"| {title} | {ours:,.{int(column > 0)}f} | {theirs:,.{int(column > 0)}f} | {ours / theirs:.2f} |")


if __name__ == "__main__":
    main()
