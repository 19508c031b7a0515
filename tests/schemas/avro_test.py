"""Avro compatibility, decoding and encoding against Apache Avro's Java library and fastavro, on generated schemas and records."""
import collections
import contextlib
import datetime
import decimal
import io
import json
import math
import subprocess
import uuid

import packages
import fastavro

from avro_generator import AvroGenerator, nodes_of, to_json
from registry_scene import HERE, RegistryScene, frame, same_json, to_base64
from scene import main

SCHEMAS = 1000
MUTATIONS_PER_SCHEMA = 4
RECORDS_PER_SCHEMA = 3


def same_as_fastavro(ours, theirs):
    if isinstance(theirs, (datetime.date, datetime.time)):
        return isinstance(ours, str) and type(theirs).fromisoformat(ours) == theirs
    if isinstance(theirs, float) and not math.isfinite(theirs):
        return ours == json.dumps(theirs)
    shown = {bytes: to_base64, decimal.Decimal: "{:f}".format, uuid.UUID: str}.get(type(theirs), lambda value: value)(theirs)
    return type(ours) is type(shown) and ours == shown


def fastavro_supports(node):
    """It has no nanoseconds, and no UUID in a fixed."""
    logical_types = [(each["type"], each.get("logicalType", "")) for each in nodes_of(node, set())]
    return not any(name.endswith("nanos") or (kind, name) == ("fixed", "uuid") for kind, name in logical_types)


def fastavro_read(schema, payload):
    stream = io.BytesIO(payload)
    value = fastavro.schemaless_reader(stream, json.loads(schema))
    assert not stream.read(), f"{payload.hex()} is longer than {schema} describes"
    return value


class AvroTest(RegistryScene):
    def ask_java(self, questions):
        jars = packages.FOLDER / "jars"
        if not jars.exists():
            options = ["--batch-mode", "--quiet", "--file", HERE.parent / "kafka/pom.xml", "--activate-profiles", "avro"]
            subprocess.run(["mvn", *options, "dependency:copy-dependencies", f"-DoutputDirectory={jars}"], check=True)
        lines = "".join("\t".join(question) + "\n" for question in questions)
        command = ["java", "-XX:TieredStopAtLevel=1", "-cp", jars / "*", HERE / "AvroOracle.java"]
        answers = subprocess.run(command, input=lines, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
        self.assertEqual(len(answers), len(questions))
        return [json.loads(answer) for answer in answers]

    def register_schemas(self, generator):
        """Yields each subject, schema id, type and schema text."""
        for number in range(SCHEMAS):
            subject, node = f"{self.topic}-{number}", generator.schema()
            schema = json.dumps(to_json(node))
            yield subject, self.register(subject, "AVRO", schema), node, schema

    def generate_records(self, generator):
        """Yields each subject, schema id, type, schema text and payload. Confluent frames a bare "bytes" without its length."""
        for subject, schema_id, node, schema in self.register_schemas(generator):
            for _ in range(0 if node["type"] == "bytes" else RECORDS_PER_SCHEMA):
                payload = io.BytesIO()
                fastavro.schemaless_writer(payload, to_json(node, logical=False), generator.value(node))
                yield subject, schema_id, node, schema, payload.getvalue()

    def test_compatibility_agrees_with_java(self):
        generator, pairs = AvroGenerator(self.rng), []
        for subject, _, node, old in self.register_schemas(generator):
            for _ in range(MUTATIONS_PER_SCHEMA):
                with contextlib.suppress(RecursionError):
                    pairs.append((subject, old, json.dumps(to_json(generator.mutated(node)))))
        self.addCleanup(self.call, "PUT", "/config", {"compatibility": "BACKWARD"})
        questions, ours = [], []
        for level in ("BACKWARD", "FORWARD"):
            self.call("PUT", "/config", {"compatibility": level})
            questions += [("compatibility", new, old) if level == "BACKWARD" else ("compatibility", old, new) for _, old, new in pairs]
            ours += [self.compatibility(subject, "AVRO", new) for subject, _, new in pairs]
        java = self.ask_java(questions)
        self.assert_frequent(collections.Counter(java), "compatible", "incompatible")
        self.assert_no_differences([f"reader {reader}\nwriter {writer}\nours {our}, Java {their}"
                                    for (_, reader, writer), our, their in zip(questions, ours, java) if their not in (our, "ambiguous")])

    def test_decoding_agrees_with_java_and_fastavro(self):
        records = list(self.generate_records(AvroGenerator(self.rng)))
        java = self.ask_java([("decode", schema, payload.hex()) for *_, schema, payload in records])
        cases = [(schema_id, node, schema, payload, shown) for (_, schema_id, node, schema, plain), (shown, blocks) in zip(records, java)
                 for payload in sorted({plain, bytes.fromhex(blocks)})]
        decoded = self.decode([frame(schema_id, payload) for schema_id, _, _, payload, _ in cases])
        differences, counts = [], collections.Counter()
        for (_, node, schema, payload, shown), record in zip(cases, decoded):
            oracles = {"Java": (shown,)}
            if fastavro_supports(node):
                oracles["fastavro"] = (fastavro_read(schema, payload), same_as_fastavro)
            counts.update(oracles.keys())
            differences += [f"{schema}\n{payload.hex()}\nours {record}\n{name} {oracle[0]}" for name, oracle in oracles.items()
                            if "value_schema" not in record or not same_json(record["value"], *oracle)]
        self.assert_frequent(counts, "Java", "fastavro")
        self.assert_no_differences(differences)

    def test_a_decoded_record_is_encoded_to_the_same_bytes(self):
        self.assert_round_trips([(subject, frame(schema_id, payload), '"map"' not in schema, schema)
                                 for subject, schema_id, _, schema, payload in self.generate_records(AvroGenerator(self.rng))])

    def test_a_fixed_of_size_zero_takes_no_bytes(self):
        fields = [{"name": "empty", "type": {"type": "fixed", "name": "Empty", "size": 0}}, {"name": "next", "type": "int"}]
        schema, subject = json.dumps({"type": "record", "name": "Outer", "fields": fields}), f"{self.topic}-value"
        record = frame(self.register(subject, "AVRO", schema), b"\x0e")
        [(java, _)] = self.ask_java([("decode", schema, "0e")])
        self.assert_round_trips([(subject, record, True, schema)])
        self.assertEqual([java, self.decoded_records()[0]["value"]], [{"empty": "", "next": 7}] * 2)

    def test_java_and_fastavro_read_what_we_encode(self):
        self.create_topic()
        records = list(self.generate_records(AvroGenerator(self.rng, unambiguous=True)))
        java = self.ask_java([("decode", schema, payload.hex()) for *_, schema, payload in records])
        differences, cases = [], []
        for (subject, schema_id, node, schema, _), (value, _) in zip(records, java):
            if value is None:  # a tombstone
                continue
            status, answer = self.post_record({"value": value}, f"subject={subject}")
            if status == 200:
                cases.append((schema_id, node, schema, value))
            else:
                differences.append(f"{schema}\n{json.dumps(value)}\nours {answer}")
        encoded = self.client.values(self.topic)
        self.assertEqual([value[:5] for value in encoded], [frame(schema_id, b"") for schema_id, *_ in cases])
        java = self.ask_java([("decode", schema, framed[5:].hex()) for (_, _, schema, _), framed in zip(cases, encoded)])
        for (_, node, schema, value), framed, (shown, _) in zip(cases, encoded, java):
            if shown != value or fastavro_supports(node) and not same_json(value, fastavro_read(schema, framed[5:]), same_as_fastavro):
                differences.append(f"{schema}\n{json.dumps(value)}\nours {framed[5:].hex()}\nJava {shown}")
        print(f"{len(cases)} records", flush=True)
        self.assert_no_differences(differences)


if __name__ == "__main__":
    packages.require("java", "mvn")
    main()
