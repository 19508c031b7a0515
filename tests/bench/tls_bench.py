#!/usr/bin/python3
"""What TLS costs: batched writes to three nodes, in plain text and with mutual TLS on both ports.

    tests/bench/tls_bench.py [--build DIR] [--rounds N] [--seconds N]

The two take turns, on fresh nodes each time, so that the machine's moods hit both. Each figure is the median of the rounds.
"""
import argparse
import pathlib
import statistics

from broker_bench import ROOT, Nodes

LOAD = ("--size", 1024, "--batch-bytes", "256KiB", "--linger", "5ms", "--buffer", "16MiB")


class EncryptedNodes(Nodes):
    def __init__(self, options):
        super().__init__(options)
        folder = self.certificates = self.directory / "certs"
        self.cli("cert", "init", folder)
        self.cli("cert", "client", "app", "--dir", folder)
        for node in self.nodes:
            name = f"node{node.number}"
            self.cli("cert", "node", name, "--dir", folder)
            files = {"ca": "ca.crt", "crl": "ca.crl", "cert": f"{name}.crt", "key": f"{name}.key"}
            node.configure({"tls": {"mode": "required"} | {key: folder / file for key, file in files.items()}})

    def command(self, *arguments):
        folder = self.certificates
        return super().command("--ca", folder / "ca.crt", "--cert", folder / "app.crt", "--key", folder / "app.key", *arguments)


def measure(nodes, options):
    """MB/s, and the processor seconds of all nodes for a GB."""
    nodes.cli("topic", "create", "bench", "-p", options.partitions, "-r", 3)
    nodes.perf("produce", "bench", "--seconds", 1, *LOAD)
    before = nodes.cpu_seconds()
    found = nodes.perf("produce", "bench", "--seconds", options.seconds, *LOAD)
    return found["mb_per_s"], (nodes.cpu_seconds() - before) / (found["bytes"] / 1e9)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", type=pathlib.Path, help="for the nodes' data; default: the build directory")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--partitions", type=int, default=8)
    options = parser.parse_args()
    options.directory = (options.directory or options.build).resolve()
    rounds = {"plain text": [], "TLS": []}
    for _ in range(options.rounds):
        for name, kind in (("plain text", Nodes), ("TLS", EncryptedNodes)):
            with kind(options) as nodes:
                rounds[name].append(measure(nodes, options))
    plain = statistics.median(rate for rate, _ in rounds["plain text"])
    for name, found in rounds.items():
        rate, cpu = map(statistics.median, zip(*found))
        each = " ".join(f"{one:.0f}" for one, _ in found)
        print(f"{name:10} {rate:6.1f} MB/s  {rate / plain:.2f} of plain text  {cpu:5.1f} CPU s/GB  rounds: {each}")


if __name__ == "__main__":
    main()
