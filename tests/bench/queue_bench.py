#!/usr/bin/python3
"""A work queue beside a NATS JetStream pull consumer and a Kafka share group, in alternating rounds of one run.

    tests/bench/queue_bench.py                                        # about 4 minutes
    tests/bench/queue_bench.py --only flotilla,nats-durable --rounds 1 --seconds 2

Needs build/release (or --build DIR) and Go, and for Kafka, Java and Maven. The first run also downloads and builds the other brokers.

Every system has three nodes, and one partition of three replicas with jobs of 100 bytes. Each worker has its own connection, and sends its
acknowledgements together with its next request for jobs. A job counts when the broker has confirmed its acknowledgement.

Throughput: a new queue works off a backlog. The jobs have random keys out of 10,000. The table has the median and the range of the rounds.
Latency: from the call that produces a job until a waiting worker has it, at a steady rate, over the jobs of all rounds.

The load generators are go/queue_load/ for Flotilla and NATS, and QueueLoad.java for Kafka. It reports, and fails on no time.
"""
import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import statistics
import sys
import tempfile

from argument_types import positive, some_of

HERE = pathlib.Path(__file__).resolve().parent
SYSTEMS = {"flotilla": "Flotilla", "nats": "NATS", "nats-durable": "NATS durable", "kafka": "Kafka"}
BATCHES = (100, 1)
# Members get their assignment sooner, and the limit of records in flight holds no worker back.
KAFKA_PROPERTIES = {
    "group.share.min.heartbeat.interval.ms": 500, "group.share.heartbeat.interval.ms": 500,
    "group.share.max.partition.max.record.locks": 10_000, "group.share.partition.max.record.locks": 10_000}

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--build", type=pathlib.Path, default=HERE.parents[1] / "build/release")
parser.add_argument("--directory", type=pathlib.Path, help="for the data; default: the build directory")
parser.add_argument("--only", type=some_of("system", SYSTEMS), default=list(SYSTEMS), help=f"some of {','.join(SYSTEMS)}")
parser.add_argument("--rounds", type=positive, default=3)
parser.add_argument("--seconds", type=positive, default=2, help="of each measurement")
parser.add_argument("--jobs", type=positive, default=1_000_000, help="in the backlog; a measurement ends early if it runs out")
parser.add_argument("--workers", type=positive, default=16)
parser.add_argument("--rate", type=positive, default=200, help="jobs per second while latency is measured")
parser.add_argument("--warm-up", type=positive, default=15, help="seconds of each workload before Kafka is measured, for its JVMs")
OPTIONS = parser.parse_args()
BUILD = OPTIONS.build.resolve()
PROGRAMS = BUILD / "tests/bench/programs"

os.environ.setdefault("FLOTILLAD", str(BUILD / "server/flotillad"))
tempfile.tempdir = str((OPTIONS.directory or BUILD).resolve())
sys.path += [str(BUILD / "tests/python_stubs"), str(HERE.parents[1] / "client/examples/python"),
             str(HERE.parent / "cluster"), str(HERE.parent / "kafka")]

import peers  # noqa: E402
from load_generator import LoadGenerator, go_command, java_command  # noqa: E402
from nodes import Cluster  # noqa: E402


class Load(LoadGenerator):
    """The queue workloads of one system."""

    def __init__(self, name, command):
        super().__init__(command)
        self.name = name
        self._numbers = itertools.count()

    def fill(self):
        self.run("fill", "backlog", OPTIONS.jobs)

    def jobs_per_s(self, batch, order="none", seconds=OPTIONS.seconds):
        return self.run("drain", "backlog", f"queue{next(self._numbers)}", OPTIONS.workers, batch, order, OPTIONS.jobs, seconds)[0]

    def latencies_ms(self, seconds=OPTIONS.seconds):
        return self.run("latency", f"steady{next(self._numbers)}", OPTIONS.workers, OPTIONS.rate, seconds)


def start(stack, name):
    """Starts a system, and returns the command of its load generator."""
    if name == "kafka":
        kafka = stack.enter_context(peers.Kafka(PROGRAMS, tempfile.tempdir, KAFKA_PROPERTIES))
        return [*java_command(kafka.class_path, "QueueLoad.java"), ",".join(kafka.addresses)]
    queue_load = go_command(PROGRAMS, "queue_load")
    if name == "flotilla":
        return [*queue_load, "flotilla", stack.enter_context(Cluster(3)).addresses()]
    nats = stack.enter_context(peers.Nats(PROGRAMS, tempfile.tempdir, sync_always=name == "nats-durable"))
    return [*queue_load, "nats", ",".join(nats.addresses)]


def prepare(load):
    load.fill()
    if load.name == "kafka":
        for batch in BATCHES:
            load.jobs_per_s(batch, seconds=OPTIONS.warm_up)
        load.latencies_ms(OPTIONS.warm_up)
    os.sync()


def measure(loads):
    """Returns {(system, order, batch): a rate per round} and {system: latencies}."""
    rates, latencies = collections.defaultdict(list), collections.defaultdict(list)
    for number in range(OPTIONS.rounds):
        print(f"round {number + 1} of {OPTIONS.rounds}", file=sys.stderr, flush=True)
        step = -1 if number % 2 else 1  # no system always follows the same other one
        for batch, load in itertools.product(BATCHES, loads[::step]):
            for order in ("none", "key")[::step] if load.name == "flotilla" else ("none",):
                rates[load.name, order, batch].append(load.jobs_per_s(batch, order))
        for load in loads[::step]:
            latencies[load.name] += load.latencies_ms()
    return rates, latencies


def rate_text(rates):
    return f"{statistics.median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})"


def latency_text(latencies):
    ordered = sorted(latencies)
    return f"{ordered[len(ordered) // 2]:.2f} / {ordered[len(ordered) * 99 // 100]:.2f}"


def report(rates, latencies):
    print(f"| {OPTIONS.workers} workers | 100 jobs per call, jobs/s | 1 job per call, jobs/s |"
          f" Produce to take at {OPTIONS.rate}/s, p50 / p99, ms |\n| --- | --- | --- | --- |")
    for name in OPTIONS.only:
        cells = [rate_text(rates[name, "none", batch]) for batch in BATCHES]
        print(f"| {SYSTEMS[name]} | {' | '.join(cells)} | {latency_text(latencies[name])} |")
        if name == "flotilla":
            pairs = [(rates[name, "key", batch], rates[name, "none", batch]) for batch in BATCHES]
            cells = [f"{rate_text(key)}, {statistics.median(key) / statistics.median(none):.2f} of unordered" for key, none in pairs]
            print(f"| Flotilla, ordered by key | {' | '.join(cells)} | |")


def main():
    with contextlib.ExitStack() as stack:
        loads = []
        for name in OPTIONS.only:
            print(f"starting and filling {SYSTEMS[name]}", file=sys.stderr, flush=True)
            loads.append(stack.enter_context(contextlib.closing(Load(name, start(stack, name)))))
            prepare(loads[-1])
        report(*measure(loads))


if __name__ == "__main__":
    main()
