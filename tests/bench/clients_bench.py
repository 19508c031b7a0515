"""Throughput and latency of the producer of each client package, on three nodes with one partition of three replicas.

    clients_bench.py BUILD_DIRECTORY [--seconds N] [--languages pip,go,java,node,cpp]

A task sends 100 records of 1 KiB and waits for them. One task gives the latency, 16 give the throughput. The first half
of each run warms up and does not count.
"""

import argparse
import os
import pathlib
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BATCH_BYTES = 100 * 1024
TASKS = 16
HEADING = f"{'client':24}{'MB/s':>8}{'p50 ms':>9}{'p99 ms':>9}"


def use_build(build):
    os.environ.setdefault("FLOTILLAD", str(build / "server/flotillad"))
    os.environ.setdefault("FLOTILLA_CPP_DRIVER", str(build / "tests/clients/flotilla_cpp_driver"))
    os.environ.setdefault("FLOTILLA_DRIVERS", str(build / "tests/clients/drivers"))
    sys.path += map(str, [build / "tests/python_stubs", ROOT / "client/examples/python", ROOT / "tests/clients"])


def warm_latencies_ms(command, addresses, topic, seconds, tasks):
    from drivers import Driver

    with Driver(command, "bench", addresses, topic, seconds, tasks) as driver:
        first_s = int(driver.hear()) / 1e6
        time.sleep(max(0, seconds / 2 - first_s))
        cold = len(driver.lines) - 1
        return sorted(int(line) / 1000 for line in driver.finish()[cold:])


def row(name, command, addresses, topic, seconds):
    """Measures any program that has the drivers' command `bench`."""
    busy = warm_latencies_ms(command, addresses, topic, seconds, TASKS)
    alone = warm_latencies_ms(command, addresses, topic, seconds, 1)
    mb_per_s = TASKS * BATCH_BYTES / (sum(busy) / len(busy)) / 1000  # each task always has one batch under way
    return f"{name:24}{mb_per_s:8.1f}{alone[len(alone) // 2]:9.1f}{alone[len(alone) * 99 // 100]:9.1f}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seconds", type=int, default=6, help="of each run")
    parser.add_argument("--languages", default="pip,go,java,node,cpp")
    options = parser.parse_args()
    use_build(options.build.resolve())
    import drivers
    from nodes import Cluster

    print(HEADING)
    for language in options.languages.split(","):
        if lacking := drivers.missing(drivers.TOOLS[language]):
            print(f"{language:24}skipped: {', '.join(lacking)} is not installed")
            continue
        command = drivers.command_of(language)
        with Cluster(3) as cluster:
            cluster.nodes[0].client.create_topic("bench", 1, 3)
            print(row(language, command, cluster.addresses(), "bench", options.seconds), flush=True)
            for node in cluster.nodes:  # the cluster of a test may not leave so much behind
                node.kill()
                node.wipe()


if __name__ == "__main__":
    main()
