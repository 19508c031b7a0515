#!/usr/bin/python3
"""What storage.write_once_from gains, by the size of batches: three nodes, eight partitions, with and without it in turns.

    tests/bench/write_once_bench.py --sizes 32,256

Prints the medians of both, and the median of the rounds' ratios. A cold read comes from files that are not cached.
"""
import argparse
import pathlib
import statistics
import time

from broker_bench import ROOT, Nodes, forget_cached


def measure(options, kib, threshold):
    options.storage = f"write_once_from: {threshold}"
    # The producer keeps a batch below its limit, so the limit has room for one more record.
    write = ["produce", "bench", "--size", 1024, "--batch-bytes", f"{kib + 1}KiB", "--linger", "5ms", "--buffer", "16MiB"]
    with Nodes(options) as nodes:
        nodes.cli("topic", "create", "bench", "-p", 8, "-r", 3)
        nodes.perf(*write, "--count", 150_000)  # until flushes have begun
        cpu, disk = nodes.cpu_seconds(), nodes.written_bytes()
        result = nodes.perf(*write, "--seconds", options.seconds)
        figures = {
            "written, MB/s": result["mb_per_s"],
            "CPU, s/GB": (nodes.cpu_seconds() - cpu) / result["bytes"] * 1e9,
            "disk bytes per byte": (nodes.written_bytes() - disk) / result["bytes"] / 3,
        }
        while disk + 1e6 < (disk := nodes.written_bytes()):
            time.sleep(0.5)
        forget_cached(nodes.directory)
        figures["read cold, MB/s"] = nodes.perf("consume", "bench", "--count", result["bytes"] // 1024)["mb_per_s"]
    return figures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", default="8,16,32,64,256", help="of batches, in KiB")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", help="where nodes keep their data; default: the build directory")
    options = parser.parse_args()
    options.directory = options.directory or str(options.build)
    print(f"{'':<30}{'twice':>9}{'once':>9}{'ratio':>9}")
    for kib in map(int, options.sizes.split(",")):
        rounds = [(measure(options, kib, "1GiB"), measure(options, kib, "8KiB")) for _ in range(options.rounds)]
        for name in rounds[0][0]:
            columns = zip(*((twice[name], once[name], once[name] / twice[name]) for twice, once in rounds))
            print(f"{kib:>4} KiB {name:<21}" + "".join(f"{statistics.median(column):>9.2f}" for column in columns), flush=True)


if __name__ == "__main__":
    main()
