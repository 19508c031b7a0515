#!/usr/bin/python3
"""What consumer groups do on three nodes of this machine.

    tests/bench/groups_bench.py                     # everything: about two minutes
    tests/bench/groups_bench.py --only read,idle    # some parts

Nodes, build and figures are as in broker_bench.py. It reports, and fails on no time.
"""
import argparse
import collections
import importlib
import pathlib
import sys
import threading
import time
import uuid

import grpc

from broker_bench import ROOT, Bench, Nodes

PARTS = ["read", "commits", "members", "idle"]
SESSION_MS = 6000
TIMEOUT_S = 60


class Groups:
    """GroupService at each node, on the code that the build generates for the tests."""

    def __init__(self, nodes):
        sys.path.insert(0, str(nodes.options.build / "tests/python_stubs"))
        self._messages = importlib.import_module("flotilla.v1.group_pb2")
        stub = importlib.import_module("flotilla.v1.group_pb2_grpc").GroupServiceStub
        options = [("grpc.enable_http_proxy", 0)]
        self._stubs = [stub(grpc.insecure_channel(address, options)) for address in nodes.brokers.split(",")]

    def _prepare(self, method, node, fields):
        stub = self._stubs[node % len(self._stubs)]
        return getattr(stub, method), getattr(self._messages, f"{method}Request")(**fields)

    def call(self, method, node=0, **fields):
        call, request = self._prepare(method, node, fields)
        return call(request, timeout=TIMEOUT_S)

    def commit(self, names, outstanding):
        """One commit for each of these groups. Returns commits per second."""
        began, calls = time.monotonic(), collections.deque()
        for i, name in enumerate(names):
            fields = {"group": name, "offsets": [{"topic": {"name": "bench"}}]}
            call, request = self._prepare("CommitOffsets", i, fields)
            if outstanding == 1:
                call(request, timeout=TIMEOUT_S)
                continue
            calls.append(call.future(request, timeout=TIMEOUT_S))
            if len(calls) == outstanding:
                calls.popleft().result()
        for call in calls:
            call.result()
        return len(names) / (time.monotonic() - began)


class Member(threading.Thread):
    """Joins, and lets go of what is revoked at once."""

    def __init__(self, groups, group, number):
        super().__init__(daemon=True)
        self.held = []
        self.dead = False
        self._groups, self._number = groups, number
        self._who = {"group": group, "topics": ["bench"], "member": f"member-{number}", "session_ms": SESSION_MS}
        self.start()

    def run(self):
        while not self.dead:
            answer = self._groups.call("JoinGroup", self._number, held=self.held, max_wait_ms=500, **self._who)
            kept = [row for row in answer.partitions if not row.revoked]
            self.held = [{"topic": row.topic, "partition": row.partition, "epoch": row.epoch} for row in kept]


def wait_until_shared(members, partitions):
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        shares = [len(member.held) for member in members]
        if sum(shares) == partitions and max(shares) - min(shares) <= 1:
            return
        time.sleep(0.01)
    sys.exit(f"the members did not settle: {shares}")


def end(members):
    for member in members:
        member.dead = True
    for member in members:
        member.join()


class GroupsBench(Bench):
    def scaled(self, count):
        return max(2, int(count * self.options.scale))

    def prepare(self, nodes, partitions):
        """Makes the topic, and wakes all coordinators."""
        nodes.cli("topic", "create", "bench", "-p", partitions, "-r", 3)
        groups = Groups(nodes)
        groups.commit([f"first-{i}" for i in range(64)], 1)
        nodes.cli("cluster", "health", "--watch", "--exit-when-healthy")
        return groups

    def part_read(self, nodes):
        groups, count = self.prepare(nodes, 8), self.scaled(400_000)
        nodes.perf("produce", "bench", "--size", 1024, "--count", count, "--batch-bytes", "256KiB")

        def read(*how):
            return nodes.perf("consume", "bench", "--count", count, *how)["mb_per_s"]

        def poll(records):
            who = {"group": str(uuid.uuid4()), "topics": ["bench"], "member": "one", "max_records": records}
            began, done, seen = time.monotonic(), b"", 0
            while seen < count and time.monotonic() - began < 1:
                answer = groups.call("Poll", done=done, **who)
                done, seen = answer.token, seen + len(answer.records)
            return seen / (time.monotonic() - began)

        read()  # so that both find the same in the caches
        pairs = self.rounds(lambda: (read(), read("--group", uuid.uuid4())))
        self.report("read", "1 KiB, 8 partitions, Subscribe", [alone for alone, _ in pairs], "MB/s")
        self.report("read", "the same as a group of one", [member for _, member in pairs], "MB/s")
        self.report("read", "group against Subscribe", [member / alone for alone, member in pairs], "times")
        self.report("read", "Poll from Python, 100 records a call", self.rounds(lambda: poll(100)), "records/s")
        self.report("read", "Poll from Python, 1,000 records a call", self.rounds(lambda: poll(1000)), "records/s")

    def part_commits(self, nodes):
        groups = self.prepare(nodes, 1)
        one, many = ["one"] * self.scaled(500), [f"group-{i % 64}" for i in range(self.scaled(5000))]
        self.report("commits", "one at a time, from Python", self.rounds(lambda: groups.commit(one, 1)), "/s")
        self.report("commits", "64 groups at a time, from Python", self.rounds(lambda: groups.commit(many, 64)), "/s")

    def part_members(self, nodes):
        count = self.scaled(100)
        partitions = 3 * count
        groups = self.prepare(nodes, partitions)

        def gather(size):
            group = str(uuid.uuid4())
            members = [Member(groups, group, number) for number in range(size)]
            wait_until_shared(members, partitions)
            return members

        def settle():
            began = time.monotonic()
            members = gather(count)
            took = time.monotonic() - began
            end(members)
            return took

        self.report("members", f"{count} over {partitions} partitions settle in", self.rounds(settle), "s")
        victim, *others = gather(20)
        victim.dead, began = True, time.monotonic()
        wait_until_shared(others, partitions)
        took = time.monotonic() - began
        self.report("members", f"one of 20 dies, session {SESSION_MS // 1000} s: replaced after", took, "s")
        end(others)

    def part_idle(self, nodes):
        groups, count, seconds = self.prepare(nodes, 1), self.scaled(10_000), self.scaled(10)

        def rest():
            before = nodes.cpu_seconds()
            time.sleep(seconds)
            return 100 * (nodes.cpu_seconds() - before) / seconds / 3

        self.report("idle", "CPU of a node, before", rest(), "%")
        resident = nodes.resident_mb()
        groups.commit([f"idle-{i}" for i in range(count)], 64)
        self.report("idle", f"CPU of a node, with {count:,} idle groups", rest(), "%")
        self.report("idle", "the largest node grew by", nodes.resident_mb() - resident, "MB")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default=",".join(PARTS), help="parts, with commas: " + ", ".join(PARTS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="of all sizes; 0.1 for a trial")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", help="where nodes keep their data; default: the build directory")
    options = parser.parse_args()
    options.build = options.build.resolve()
    options.directory = pathlib.Path(options.directory or options.build).resolve()
    parts = options.only.split(",")
    if unknown := set(parts) - set(PARTS):
        parser.error(f"unknown part {', '.join(sorted(unknown))}; there are {', '.join(PARTS)}")
    for part in parts:
        with Nodes(options) as nodes:
            getattr(GroupsBench(options), f"part_{part}")(nodes)


if __name__ == "__main__":
    main()
