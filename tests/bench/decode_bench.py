#!/usr/bin/python3
"""Decoding in the CLI: one node, and records of about 1 KiB with 25 fields, as Avro, Protobuf and JSON Schema.

    tests/bench/decode_bench.py [--build DIR] [--records N] [--rounds N]

`flotilla consume --until-end` reads one partition to /dev/null, alternately without and with --decode. Each figure is the median of
the rounds, and the CPU time is the CLI's alone. It reports, and fails only if a command fails or a record is decoded wrongly.
"""
import argparse
import base64
import json
import os
import pathlib
import random
import resource
import statistics
import string
import subprocess
import sys
import time
from typing import Any

from broker_bench import ROOT, Nodes

DISTINCT_RECORDS = 2000
JSON_STRING = {"type": "string"}
# The number of such fields, and their type in Avro, Protobuf and JSON Schema.
KINDS: dict[str, tuple[int, Any, str, Any]] = {
    "text": (8, "string", "string", JSON_STRING),
    "note": (2, ["null", "string"], "optional string", {"type": ["null", "string"]}),
    "count": (4, "int", "int32", {"type": "integer"}),
    "serial": (3, "long", "int64", {"type": "integer"}),
    "amount": (3, "double", "double", {"type": "number"}),
    "flag": (2, "boolean", "bool", {"type": "boolean"}),
    "state": (1, {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}, "State", {"enum": ["NEW", "PAID"]}),
    "tags": (1, {"type": "array", "items": "string"}, "repeated string", {"type": "array", "items": JSON_STRING}),
    "address": (1, {"type": "record", "name": "Address", "fields": [{"name": name, "type": "string"} for name in ("street", "city")]},
                "Address", {"type": "object", "properties": {"street": JSON_STRING, "city": JSON_STRING}}),
}
FIELDS = {f"{kind}_{number}": kind for kind, (count, *_) in KINDS.items() for number in range(count)}
# The length of a text field that makes a record about 1 KiB, by the ending of the schema's file.
TEXT_BYTES = {"avsc": 98, "proto": 94, "json": 55}


def schema_text(ending: str) -> str:
    if ending == "avsc":
        fields = [{"name": name, "type": KINDS[kind][1]} for name, kind in FIELDS.items()]
        return json.dumps({"type": "record", "name": "Order", "fields": fields})
    if ending == "json":
        return json.dumps({"type": "object", "properties": {name: KINDS[kind][3] for name, kind in FIELDS.items()}})
    lines = " ".join(f"{KINDS[kind][2]} {name} = {number};" for number, (name, kind) in enumerate(FIELDS.items(), 1))
    return (f'syntax = "proto3"; message Order {{ {lines} }}'
            "enum State { NEW = 0; PAID = 1; } message Address { string street = 1; string city = 2; }")


def make_record(chance: random.Random, text_bytes: int) -> dict[str, Any]:
    def text(size: int) -> str:
        return "".join(chance.choices(string.ascii_letters + " ", k=size))

    def value(kind: str) -> Any:
        return {"text": text(text_bytes), "note": text(30), "count": chance.randrange(100_000), "serial": chance.randrange(1 << 50),
                "amount": chance.randrange(1_000_000) / 100, "flag": chance.random() < 0.5, "state": chance.choice(["NEW", "PAID"]),
                "tags": [text(10) for _ in range(5)], "address": {"street": text(24), "city": text(12)}}[kind]

    return {name: value(kind) for name, kind in FIELDS.items()}


def command(options: argparse.Namespace, nodes: Nodes, *arguments: str) -> list[str]:
    return [str(options.build / "client/cli/flotilla"), "-b", nodes.brokers, *arguments]


def fill_topic(options: argparse.Namespace, nodes: Nodes, topic: str) -> int:
    """`topic` is the ending of the schema's file. Returns the size of a value."""
    schema = nodes.directory / f"order.{topic}"
    schema.write_text(schema_text(topic))
    nodes.cli("topic", "create", topic, "-p", 1, "-r", 1)
    nodes.cli("schema", "register", f"{topic}-value", schema)
    chance = random.Random(1)
    records = [make_record(chance, TEXT_BYTES[topic]) for _ in range(DISTINCT_RECORDS)]
    lines = "".join(json.dumps(record, separators=(",", ":")) + "\n" for record in records).encode()
    produce = command(options, nodes, "--quiet", "produce", topic, "--subject", f"{topic}-value")
    with subprocess.Popen(produce, stdin=subprocess.PIPE) as producer:
        assert producer.stdin is not None
        for _ in range(options.records // DISTINCT_RECORDS):
            producer.stdin.write(lines)
    decoded = nodes.cli("consume", topic, "--decode", "-n", 1, "--until-end")["value"]
    decoded |= {name: int(decoded[name]) for name, kind in FIELDS.items() if kind == "serial"}  # Protobuf's JSON quotes an int64
    if producer.returncode != 0 or decoded != records[0]:
        sys.exit(f"the records of {topic} were not written or not decoded: {decoded}")
    raw = nodes.cli("consume", topic, "-n", 1)["value"]
    return len(raw.encode() if isinstance(raw, str) else base64.b64decode(raw["base64"]))


def measure(consume: list[str]) -> tuple[float, float]:
    """The elapsed seconds and the CPU seconds."""
    before, start = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    subprocess.run(consume, stdout=subprocess.DEVNULL, check=True)
    elapsed, after = time.monotonic() - start, resource.getrusage(resource.RUSAGE_CHILDREN)
    return elapsed, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--directory", type=pathlib.Path, help="for the node's data; default: the build directory")
    parser.add_argument("--records", type=int, default=200_000, help=f"of each format; a multiple of {DISTINCT_RECORDS}")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    if options.records <= 0 or options.records % DISTINCT_RECORDS or options.rounds <= 0:
        parser.error(f"--records must be a positive multiple of {DISTINCT_RECORDS}, and --rounds must be positive")
    options.directory = (options.directory or options.build).resolve()

    print(f"load average before the run: {os.getloadavg()[0]:.1f}")
    with Nodes(options, count=1) as nodes:
        for name, topic in (("Avro", "avsc"), ("Protobuf", "proto"), ("JSON Schema", "json")):
            size = fill_topic(options, nodes, topic)
            consume = command(options, nodes, "--quiet", "consume", topic, "--until-end")
            rounds = [(*measure(consume), *measure([*consume, "--decode"])) for _ in range(options.rounds)]
            raw_s, raw_cpu_s, decoded_s, decoded_cpu_s = map(statistics.median, zip(*rounds))
            print(f"{name:12} {size:5} bytes   raw {options.records / raw_s:8.0f} records/s {raw_cpu_s:5.2f} CPU s"
                  f"   decoded {options.records / decoded_s:8.0f} records/s {decoded_cpu_s:5.2f} CPU s", flush=True)


if __name__ == "__main__":
    main()
