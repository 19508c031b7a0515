#!/usr/bin/python3
"""The longest time from a producer to a consumer when a leader's node freezes or is cut off, for the C++ clients and librdkafka."""
import argparse
import os
import pathlib
import statistics
import sys

from argument_types import positive

ROOT = pathlib.Path(__file__).resolve().parents[2]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release", metavar="DIR")
    parser.add_argument("--trials", type=positive, default=20, help="of each fault; default: %(default)s")
    options = parser.parse_args()
    sys.path += [str(options.build / "tests/python_stubs"), str(ROOT / "client/examples/python"), str(ROOT / "tests/cluster")]
    programs = {"FLOTILLAD": "server/flotillad", "FLOTILLA": "client/cli/flotilla", "FLOTILLA_GATEWAY": "client/gateway/flotilla-gateway"}
    os.environ.update({name: str(options.build / path) for name, path in programs.items()})
    from failover_load import PARTITIONS, RECORDS_PER_S, TOPIC, FailoverLoad

    print("| Fault | Producer | Consumer | Median, s | Second longest, s | Longest, s |\n| --- | --- | --- | --- | --- | --- |")
    with FailoverLoad() as load:
        load.start()
        for fault in ("frozen", "cut off"):
            trials = []
            for trial in range(options.trials):
                leader, first = load.cluster.leader_of(TOPIC, trial % PARTITIONS), load.sent - RECORDS_PER_S // 10
                if fault == "frozen":
                    leader.pause()
                else:
                    load.cuts.isolated = leader
                load.wait_for_records(2 * RECORDS_PER_S)
                load.heal()
                load.wait_for_records()
                trials.append(load.longest_waits(first))
                print(fault, *(f"{wait:.2f}" for wait in trials[-1].values()), file=sys.stderr, flush=True)
            for producer, consumer in trials[0]:
                waits = sorted(trial[producer, consumer] for trial in trials)
                print(f"| {fault} | {producer} | {consumer} | {statistics.median(waits):.2f} | {waits[-2:][0]:.2f} | {waits[-1]:.2f} |")
        if duplicates := load.duplicates():
            sys.exit(f"duplicates: {duplicates}")


if __name__ == "__main__":
    main()
