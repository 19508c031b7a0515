#!/usr/bin/python3
"""Flotilla beside Kafka and NATS JetStream: the same workloads on three nodes of each, in alternating rounds of one run.

    tests/bench/compare.py --chart tests/bench/comparison.svg               # about 30 minutes
    tests/bench/compare.py --only single,steady --systems flotilla,nats --rounds 1
    tests/bench/compare.py --from-json build/release/comparison.json        # the table and the chart of an earlier run

Needs build/release (or --build DIR), Go for NATS, and a JDK and Maven for Kafka and the gateway. The first run also downloads and builds
the other brokers. Progress goes to standard error, and the Markdown table to standard output. The JSON file is rewritten after each
measurement. The exit code is 1 if a measurement failed or the run is incomplete; a missed goal is no failure. README.md has the method.
"""
import argparse
import contextlib
import os
import pathlib
import signal
import sys
import time

from argument_types import at_least, positive, some_of
from comparison import chart, plan, requirements, table
from comparison.results import Results

ROOT = pathlib.Path(__file__).resolve().parents[2]


def path(text: str) -> pathlib.Path:
    return pathlib.Path(text).resolve()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--only", type=some_of("row", plan.ROWS), default=list(plan.ROWS), metavar="ROWS", help=f"some of {','.join(plan.ROWS)}")
    add("--systems", type=some_of("system", plan.SYSTEMS), default=list(plan.SYSTEMS), help=f"some of {','.join(plan.SYSTEMS)}")
    add("--rounds", type=positive, default=3, help="default: %(default)s")
    add("--seconds", type=at_least(0.1), default=3, help="of each measurement; default: %(default)s")
    add("--warm-up", type=at_least(0), default=600, metavar="SECONDS",
        help="the longest load for the JVMs; it ends when their figures stop rising; default: %(default)s")
    add("--sustained-gb", type=at_least(0.01), default=6, metavar="GB", help="of records in the row sustained; default: %(default)s")
    add("--sustained-rounds", type=positive, default=1, metavar="ROUNDS", help="of the row sustained; default: %(default)s")
    add("--build", type=path, default=ROOT / "build/release", metavar="DIR")
    add("--directory", type=path, metavar="DIR", help="for the data; default: the build directory")
    add("--programs", type=path, metavar="DIR", help="keeps the downloads; default: tests/bench/programs in the build directory")
    add("--json", type=path, metavar="FILE", help="default: comparison.json in the build directory")
    add("--chart", type=path, metavar="FILE", help="default: the JSON file's name with .svg")
    add("--from-json", type=path, metavar="FILE", help="measure nothing, and report the results in this file")
    add("--goals", action="store_true", help="add the goals of comparison/plan.py to the table, and whether they are met")
    options = parser.parse_args()
    options.directory = options.directory or options.build
    options.programs = options.programs or options.build / "tests/bench/programs"
    options.json = options.from_json or options.json or options.build / "comparison.json"
    options.chart = options.chart or options.json.with_suffix(".svg")
    return options


def check_outputs(*files: pathlib.Path) -> list[str]:
    return [f"cannot write {file}; it must be a file in a writable directory"
            for file in files if file.is_dir() or not os.access(file.parent, os.W_OK)]


def measure(options: argparse.Namespace) -> Results:
    cells = plan.schedule(options.only, options.systems, options.rounds, options.sustained_rounds)
    if not cells:
        workload = plan.workloads_of(options.only)[0]
        sys.exit(f"nothing to measure: only {' and '.join(plan.SYSTEMS_OF[workload])} run the row {options.only[0]}")
    if problems := requirements.missing(options, {cell.workload for cell in cells}) or check_outputs(options.json, options.chart):
        sys.exit("\n".join(problems))
    # The tests' modules for nodes and gateways need the build's generated code.
    sys.path.append(str(options.build / "tests/python_stubs"))
    sys.path += [str(ROOT / folder) for folder in ("client/examples/python", "tests/cluster", "tests/kafka")]
    os.environ["FLOTILLA_GATEWAY"] = str(options.build / "client/gateway/flotilla-gateway")
    from comparison.runner import Runner

    results = Results(rows=options.only, systems=options.systems, rounds=options.rounds, seconds=options.seconds,
                      sustained_gb=options.sustained_gb, sustained_rounds=options.sustained_rounds, warm_up_s=options.warm_up,
                      cores=len(os.sched_getaffinity(0)), date=time.strftime("%Y-%m-%d"))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt), contextlib.ExitStack() as stack:  # an interrupted run reports what it has
        Runner(options, results, stack).run(cells)
    return results


def load(options: argparse.Namespace) -> Results:
    if problems := check_outputs(options.chart):
        sys.exit(problems[0])
    try:
        return Results.load(options.from_json)
    except (OSError, ValueError, KeyError, TypeError) as error:
        sys.exit(f"cannot read the results of a run from {options.from_json}: {error}")


def main() -> int:
    options = parse_options()
    results = load(options) if options.from_json else measure(options)
    print(table.markdown(results, options.goals), flush=True)
    options.chart.write_text(chart.svg(results), encoding="utf-8")
    print(f"\nresults: {options.json}\nchart: {options.chart}", file=sys.stderr)
    return 0 if results.complete and not results.failures() else 1


if __name__ == "__main__":
    sys.exit(main())
