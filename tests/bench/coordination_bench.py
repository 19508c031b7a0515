#!/usr/bin/python3
"""Locks, the key-value store and watches on three nodes, beside three of etcd (Debian's etcd-server) in the same run.

Both run with their defaults on loopback, one after the other, and get the same load: coordination_load.cc. Each figure
is the median of the rounds. It reports, and fails on no time.
"""
import argparse
import contextlib
import http.client
import json
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

from broker_bench import ROOT, Nodes, free_ports


def is_healthy(port):
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 2)) as etcd:
        etcd.request("GET", "/health")
        return etcd.getresponse().status == 200
    return False


@contextlib.contextmanager
def etcd_nodes(options):
    ports = free_ports(6)
    urls = [f"http://127.0.0.1:{port}" for port in ports]
    members = ",".join(f"n{i}={urls[3 + i]}" for i in range(3))
    with tempfile.TemporaryDirectory(dir=options.directory) as directory, contextlib.ExitStack() as ending:
        for i in range(3):
            flags = [f"--name=n{i}", f"--data-dir={directory}/{i}", f"--initial-cluster={members}"]
            flags += [f"--listen-client-urls={urls[i]}", f"--advertise-client-urls={urls[i]}"]
            flags += [f"--listen-peer-urls={urls[3 + i]}", f"--initial-advertise-peer-urls={urls[3 + i]}"]
            node = subprocess.Popen([options.etcd, *flags], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            ending.callback(ending.enter_context(node).kill)
        deadline = time.monotonic() + 30
        while not all(map(is_healthy, ports[:3])):
            if time.monotonic() > deadline:
                sys.exit("etcd did not become healthy")
            time.sleep(0.1)
        yield [f"127.0.0.1:{port}" for port in ports[:3]]


@contextlib.contextmanager
def flotilla_nodes(options):
    with Nodes(options) as nodes:
        yield nodes.brokers.split(",")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3, help="of each part of a round, 1 to 50")
    parser.add_argument("--watches", type=int, default=10_000)
    parser.add_argument("--etcd", default=shutil.which("etcd"), help="the program; without it only Flotilla is measured")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", help="where nodes keep their data; default: the build directory")
    options = parser.parse_args()
    options.directory = options.directory or str(options.build)
    systems = {"flotilla": flotilla_nodes, **({"etcd": etcd_nodes} if options.etcd else {})}
    rounds = {name: [] for name in systems}
    for name in list(systems) * options.rounds:
        load = [options.build / "tests/bench/coordination_load", name, str(options.seconds), str(options.watches)]
        with systems[name](options) as addresses:
            rounds[name].append(json.loads(subprocess.check_output([*load, *addresses])))
    print(" " * 30, *(f"{name:>10}" for name in systems))
    for figure in rounds["flotilla"][0]:
        print(f"{figure:30}", *(f"{statistics.median(one[figure] for one in rounds[name]):10.2f}" for name in systems))


if __name__ == "__main__":
    main()
