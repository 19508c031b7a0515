"""Throughput and latency of the producer of each client package, on three nodes with one partition of three replicas.

    clients_bench.py BUILD_DIRECTORY [--seconds N] [--languages pip,go,java,node,cpp] [--fault frozen|cut [--trials N]]

A task sends 100 records of 1 KiB and waits for them. One task gives the latency, 16 give the throughput. The first half
of each run warms up and does not count.

With --fault it measures the longest wait of a record, from its send to its delivery by a reader and by a group consumer,
when a node is frozen or cut off from the other nodes. All languages share each trial. Their clients get the address of that
node: alone in even trials, and as the first of three in odd ones.
"""

import argparse
import contextlib
import math
import os
import pathlib
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BATCH_BYTES = 100 * 1024
TASKS = 16
FAULT_S = 6  # at least; long enough to see a client return to the failed node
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


def trial_waits_s(commands, cluster, cuts, fault, trial):
    """The longest wait of a record, by language and receiver."""
    from pipeline import Pipeline

    node = cluster.nodes[trial % 3]
    addresses = cluster.addresses(trial % 3) if trial % 2 else node.address
    waits = {}
    with contextlib.ExitStack() as running:
        pipelines = {}
        for language, command in commands.items():
            node.client.create_topic(f"{language}.{trial}", 3, 3)
            pipelines[language] = running.enter_context(Pipeline(command, addresses, f"{language}.{trial}"))
        for pipeline in pipelines.values():
            pipeline.wait_for_records()
        firsts = {language: pipeline.wait_for_records().stop for language, pipeline in pipelines.items()}
        if fault == "frozen":
            node.pause()
        else:
            cuts.isolated = node
        time.sleep(FAULT_S)
        for language, pipeline in pipelines.items():
            waits[f"{language} reader"], waits[f"{language} consumer"] = pipeline.longest_waits_s(firsts[language])
            assert not pipeline.duplicates(), f"{language} has duplicated records"
    cuts.isolated = None
    cluster.heal()
    return waits


def print_waits(commands, fault, trials):
    from pipeline import cluster_with_cuts

    results = []
    with cluster_with_cuts() as (cluster, cuts):
        for trial in range(trials):
            results.append(trial_waits_s(commands, cluster, cuts, fault, trial))
            print(f"trial {trial}, load {os.getloadavg()[0]:.1f}:", *(f"{wait:.1f}" for wait in results[-1].values()), flush=True)
    print(f"{'client':24}{'p50 s':>8}{'p95 s':>9}{'max s':>9}")
    for name in results[0]:
        waits = sorted(result[name] for result in results)
        print(f"{name:24}{waits[trials // 2]:8.2f}{waits[math.ceil(trials * 0.95) - 1]:9.2f}{waits[-1]:9.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seconds", type=int, default=6, help="of each run")
    parser.add_argument("--languages", default="pip,go,java,node,cpp")
    parser.add_argument("--fault", choices=["frozen", "cut"])
    parser.add_argument("--trials", type=int, default=20, help="with --fault")
    options = parser.parse_args()
    use_build(options.build.resolve())
    import drivers
    from nodes import Cluster

    commands = {}
    for language in options.languages.split(","):
        if lacking := drivers.missing(drivers.TOOLS[language]):
            print(f"{language:24}skipped: {', '.join(lacking)} is not installed")
        else:
            commands[language] = drivers.command_of(language)
    if options.fault:
        return print_waits(commands, options.fault, options.trials)
    print(HEADING)
    for language, command in commands.items():
        with Cluster(3) as cluster:
            cluster.nodes[0].client.create_topic("bench", 1, 3)
            print(row(language, command, cluster.addresses(), "bench", options.seconds), flush=True)
            for node in cluster.nodes:  # the cluster of a test may not leave so much behind
                node.kill()
                node.wipe()


if __name__ == "__main__":
    main()
