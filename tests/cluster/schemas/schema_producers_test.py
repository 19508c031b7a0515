"""What ordinary producers and tools send: large batches, other subject name strategies, GUIDs, and files with imports."""
import base64
import hashlib
import json
import urllib.parse
import uuid

from gateway_scene import produce
from kafka_records import raw_produce, record_batch, record_errors, varint
from kafka_wire import int32
from nodes import wait_until
from parquet_pages import read_rows
from scene import main
from schema_scene import ORDER, ORDER_FIELDS, SchemaScene, avro, avro_order, framed, json_lines, json_schema, protobuf
from secured import run_cli

POLICY_VIOLATION, INVALID_RECORD = 44, 87


class SchemaProducersTest(SchemaScene):
    def error_of(self, *values):
        return raw_produce(self.raw_connection(), self.topic, record_batch(*values))[0]

    def test_a_records_verdict_does_not_depend_on_its_batch(self):
        self.create_topic(config={"schema_validation": "payload"})
        events = [{"properties": {"data": {"type": "object"}, "type": {"const": f"e{n}"}}, "required": ["type"]} for n in range(100)]
        schema_id = self.register(self.subject, json_schema(oneOf=events))
        produce(self.producer(), self.topic, *(framed(schema_id, b'{"data":{},"type":"e%d"}' % (n % 100)) for n in range(5000)))
        self.assertEqual(len(self.client.values(self.topic)), 5000)
        self.assertEqual(self.error_of(framed(schema_id, b'{"type":"other"}')), INVALID_RECORD)

    def test_the_response_names_each_invalid_record(self):
        self.create_topic(config={"schema_validation": "payload"})
        schema_id = self.register(self.subject, ORDER)
        valid = framed(schema_id, avro_order(1, "Ada"))
        values = [valid, b"no schema id", valid, valid[:-1], framed(999_999, b""), valid]
        for compressed in (False, True):
            error, messages = record_errors(self.raw_connection(), self.topic, record_batch(*values, compressed=compressed))
            self.assertEqual((error, list(messages)), (INVALID_RECORD, [1, 3, 4]))
            self.assertIn("999999", messages[4])
        error, messages = record_errors(self.raw_connection(), self.topic, record_batch(*[b"bad"] * 10_001, compressed=True))
        self.assertEqual((error, len(messages)), (INVALID_RECORD, 10_000))
        self.assertEqual(self.client.values(self.topic), [])

    def test_a_record_beyond_a_limit_is_not_called_invalid(self):
        self.create_topic(config={"schema_validation": "payload"})
        value = framed(self.register(self.subject, {"schema": '{"type":"array","items":"null"}'}), varint(1 << 60) + b"\0")
        self.assertEqual(self.error_of(value), POLICY_VIOLATION)
        self.assert_refused(self.post(value), 400, "RECORD_TOO_COMPLEX", "cannot be validated")

    def test_a_topic_without_a_subject_takes_those_of_record_names(self):
        self.create_topic(config={"schema_validation": "payload"})
        value = framed(self.register("shop.Order", ORDER), avro_order(1, "Ada"))
        self.assertEqual(self.error_of(value), 0)
        self.assertEqual(self.error_of(framed(self.register("other", avro(*ORDER_FIELDS)), avro_order(1, "Ada"))), INVALID_RECORD)
        self.register(self.subject, {"schema": '"string"'})
        wait_until("the gateway has seen the subject", lambda: self.error_of(value) == INVALID_RECORD)

    def test_a_moved_schema_keeps_confluents_guid_and_the_one_of_version_1_0(self):
        self.create_topic(config={"cleanup": "compact"})
        gateway, text = self.empty_registry(), ORDER["schema"]
        rows = [({}, hashlib.md5(text.encode())),
                ({"md5": base64.b64encode(hashlib.md5(b"stored").digest()).decode()}, hashlib.md5(b"stored")),
                ({"references": [{"name": "n", "subject": "s1", "version": 1}], "metadata": {"properties": {"b": "2", "a": "1"}}},
                 hashlib.md5(text.encode() + b"ns1" + int32(1) + b"\1a1b2"))]
        for number, (members, digest) in enumerate(rows, 1):
            key = {"keytype": "SCHEMA", "subject": f"s{number}", "version": 1, "magic": 1}
            value = {"subject": f"s{number}", "version": 1, "id": number, "schema": text, **members}
            self.ok(self.post_lines({"key": key, "value": value}))
            self.assertEqual(self.ask("GET", f"/schemas/ids/{number}", at=gateway)["guid"], str(uuid.UUID(bytes=digest.digest())))
        former = uuid.UUID(bytes=hashlib.sha256(json.dumps({"schema": text}, separators=(",", ":")).encode()).digest()[:16])
        self.assertEqual(self.ask("GET", f"/schemas/guids/{former}/ids", at=gateway), [{"context": ".", "id": 1}])

    def test_tools_find_the_registrys_root_and_its_metadata(self):
        self.assertEqual(self.ask("GET", "/", who={"Accept": "application/vnd.schemaregistry.v1+json, application/json"}), {})
        self.assertIn(b"<html", self.send("GET", "/", who={"Accept": "text/html"}).body)
        self.assertEqual(len(self.ask("GET", "/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"]), 36)
        self.assertRegex(self.ask("GET", "/v1/metadata/version")["version"], r"^\d+\.\d+")

    def test_a_pipe_keeps_the_branch_of_a_union_and_the_bytes_of_a_key(self):
        self.create_topic()
        events = [json.loads(avro(("id", "long"), name=name)["schema"]) for name in ("OrderPlaced", "OrderCancelled")]
        value = framed(self.register(self.subject, {"schema": json.dumps(events)}), varint(1) + varint(7))
        key = framed(self.register(f"{self.topic}-key", protobuf("message A {} message K { int64 id = 1; string region = 2; }")),
                     b"\2\2\x08\7")
        raw_produce(self.raw_connection(), self.topic, record_batch(value, key=key))
        line = self.flotilla("consume", self.topic, "--decode", "--json", "--until-end")
        self.assertEqual(json.loads(line)["value_schema"]["branches"], {"": "OrderCancelled"})
        self.flotilla("produce", self.topic, "--jsonl", "--subject", self.subject, "--key-subject", f"{self.topic}-key", typed=line)
        self.assertEqual([(record.key, record.value) for _, record in self.client.read(self.topic)[0]], [(key, value)] * 2)
        self.assert_refused(self.post('{"id": 7}', f"subject={self.subject}"), 400, "INVALID_RECORD", "fits both")

    def test_a_parquet_export_names_the_branch_of_a_union(self):
        self.create_topic()
        events = [json.loads(avro(("id", "long"), name=name)["schema"]) for name in ("OrderPlaced", "OrderCancelled")]
        schema_id = self.register(self.subject, {"schema": json.dumps(events)})
        self.write(*(framed(schema_id, varint(branch) + varint(7)) for branch in (1, 0)))
        file = self.files / "events.parquet"
        self.flotilla("export", self.topic, "--decode", "--to", str(file))
        rows = [(value, key_schema, json.loads(schema)["branches"]) for *_, value, _, key_schema, schema in read_rows(file, decoded=True)]
        self.assertEqual(rows, [(b'{"id":7}', None, {"": "OrderCancelled"}), (b'{"id":7}', None, {"": "OrderPlaced"})])

    def test_a_promoted_primitive_takes_the_first_branch_that_fits(self):
        self.create_topic()
        schema_id = self.register(self.subject, {"schema": '["string","long"]'})
        line = {"value": 7, "value_schema": {"branches": {"": "int"}}}
        self.flotilla("produce", self.topic, "--jsonl", "--subject", self.subject, typed=json.dumps(line))
        self.assertEqual(self.client.values(self.topic), [framed(schema_id, varint(1) + varint(7))])

    def test_a_key_names_its_message(self):
        self.create_topic()
        schema_id = self.register(f"{self.topic}-key", protobuf("message A { int64 id = 1; } message K { int64 id = 1; }"))
        line = {"key": {"id": 7}, "value": None}
        self.flotilla("produce", self.topic, "--jsonl", "--key-subject", f"{self.topic}-key", "--key-message", "K", typed=json.dumps(line))
        self.ok(self.post("", f"tombstone=true&key=%7B%22id%22:7%7D&key_subject={self.topic}-key&key_message=K"))
        self.assertEqual([record.key for _, record in self.client.read(self.topic)[0]], [framed(schema_id, b"\2\2\x08\7")] * 2)

    def test_message_indexes_count_the_declared_messages(self):
        self.create_topic()
        nested = "message Placed { string id = 1; } message Cancelled { string id = 1; }"
        written = protobuf(f"message Order {{ map<string, string> tags = 1; {nested} }}")
        compiled = protobuf("message Order { message TagsEntry { option map_entry = true; string key = 1; string value = 2; } "
                            f"repeated TagsEntry tags = 1; {nested} }}")
        written_id = self.register(self.subject, written)
        self.assertEqual(self.ask("POST", f"/subjects/{self.subject}", compiled)["id"], written_id)
        self.assertEqual(self.ask("POST", f"/subjects/{self.topic}-2/versions?normalize=true", compiled)["id"], written_id)
        self.write(framed(written_id, b"\4\0\2"), framed(self.register(f"{self.topic}-3", compiled), b"\4\0\2"))
        names = [record["value_schema"]["message"].split(".")[-1] for record in json_lines(self.get("records?decode=true").body)]
        self.assertEqual(names, ["Cancelled", "Placed"])

    def test_enum_values_may_clash_as_in_java(self):
        self.create_topic()
        self.register(self.subject, protobuf("message A { enum Size { UNKNOWN = 0; Big = 1; BIG = 2; } enum Color { UNKNOWN = 0; } "
                                             "Size size = 1; Color color = 2; }"))
        self.ok(self.post('{"size": "BIG"}', f"subject={self.subject}"))
        self.assertEqual(self.values("decode=true"), [{"size": "BIG", "color": "UNKNOWN"}])

    def test_ecmascripts_patterns_and_keywords_beside_a_ref_are_checked(self):
        self.create_topic(config={"schema_validation": "payload"})
        closed = {"$defs": {"x": {"properties": {"a": {}}}}, "$ref": "#/$defs/x", "unevaluatedProperties": False}
        rows = [({"pattern": r"^(?!\.)[\w-.]+$"}, b'"a-b.c"', b'"!!"'), ({"pattern": r"^\p{Letter}+$"}, b'"a"', b'"1"'),
                ({"pattern": r"^[^\uD800-\uDFFF!]*$"}, b'"a"', b'"!"'), (closed, b'{"a":1}', b'{"b":1}')]
        self.ask("PUT", f"/config/{self.subject}", {"compatibility": "NONE"})
        for schema, valid, invalid in rows:
            schema_id = self.register(self.subject, {"schemaType": "JSON", "schema": json.dumps(schema)})
            self.assertEqual([self.error_of(framed(schema_id, value)) for value in (valid, invalid)], [0, INVALID_RECORD], schema)

    def test_where_reads_the_forms_of_iso_8601_and_a_quoted_operand_as_text(self):
        self.create_topic()
        times = ["2026-01-31T12:30:00+0100", "2026-01-31T12:30+01:00", "2026-01-31T12:30:00+01:00[Europe/Paris]", "n/a", "2026-02-01"]
        self.write(*(json.dumps({"ts": time, "v": "1.1" + "0" * number}).encode() for number, time in enumerate(times)))
        for where, offsets in {"ts=2026-01-31T11:30Z": [0, 1, 2], "ts>=2026-01-31T12:00:00Z": [4], 'v="1.10"': [1]}.items():
            found = json_lines(self.get(f"records?where={urllib.parse.quote(where)}").body)
            self.assertEqual([record["offset"] for record in found], offsets, where)

    def test_where_compares_times_as_times_and_only_plain_strings_as_numbers(self):
        self.create_topic()
        rows = [("2026-01-31T12:00:00.250Z", "1e3"), ("2026-01-31T12:00:00Z", "1000"), ("2026-01-31T12:30:00+01:00", "1" + "0" * 30)]
        self.write(*(json.dumps({"ts": time, "id": text}).encode() for time, text in rows))
        for where, offsets in {"ts>=2026-01-31T12:00:00Z": [0, 1], "ts=2026-01-31T13:00:00+01:00": [1], "ts<2026-01-31T12:00:00Z": [2],
                               "ts>=2026-01-31": [0, 1, 2], "id=1000": [1], "id=1e3": [0], "id=1" + "0" * 29 + "1": []}.items():
            for query in (urllib.parse.quote(where), urllib.parse.quote(where, safe="+")):
                self.assertEqual([record["offset"] for record in json_lines(self.get(f"records?where={query}").body)], offsets, query)

    def test_a_proto_file_is_registered_with_its_imports(self):
        (self.files / "shop").mkdir()
        self.write_file("shop/money.proto", 'syntax = "proto3"; message Money { int64 cents = 1; }')
        self.write_file("shop/line.proto", 'syntax = "proto3"; import "shop/money.proto"; message Line { Money price = 1; }')
        order = self.write_file("shop/order.proto", 'syntax = "proto3"; import "shop/line.proto"; import "shop/money.proto"; '
                                                    "message Order { repeated Line lines = 1; Money total = 2; }")
        self.create_topic()
        self.assertIn("valid; the subject has no version", self.flotilla("schema", "check", self.subject, order))
        self.assertNotIn("shop/money.proto", self.ask("GET", "/subjects"))
        for _ in range(2):
            self.assertIn("version 1 of", self.flotilla("schema", "register", self.subject, order))
        self.assertEqual(self.flotilla("schema", "check", self.subject, order), "compatible\n")
        self.assertEqual(self.ask("GET", "/subjects/shop%2Fmoney.proto/versions"), [1])
        value = {"lines": [{"price": {"cents": "5"}}]}
        self.ok(self.post(json.dumps(value), f"subject={self.subject}"))
        self.assertEqual(self.values("decode=true"), [value])

    def test_changed_imports_are_checked_and_a_refused_schema_leaves_none_behind(self):
        def attempt(verb, price_fields, sale_fields):
            self.write_file("price.proto", f'syntax = "proto3"; message Price {{ {price_fields} }}')
            sale = self.write_file("sale.proto", f'syntax = "proto3"; import "price.proto"; message Sale {{ {sale_fields} }}')
            done = run_cli("-b", self.cluster.addresses(), "schema", verb, self.subject, sale)
            return done.returncode, done.stdout + done.stderr

        self.assertEqual(attempt("register", "int64 cents = 1;", "Price price = 1;")[0], 0)
        self.assertEqual(attempt("check", "int64 cents = 1; string unit = 2;", "Price price = 1;"), (0, "compatible\n"))
        for verb in ("check", "register"):
            status, text = attempt(verb, "string cents = 1;", "Price price = 1;")
            self.assertEqual((status, "'price.proto': the new schema cannot read version 1" in text), (5, True), text)
            self.assertEqual(attempt(verb, "int64 cents = 1; string unit = 2;", "int32 price = 1;")[0], 5)
        self.assertEqual(self.ask("GET", "/subjects/price.proto/versions"), [1])

    def test_a_pattern_that_cannot_be_checked_is_reported(self):
        self.create_topic(config={"schema_validation": "payload"})
        reply = self.ask("POST", f"/subjects/{self.subject}/versions", json_schema(pattern=r"\p{javaLowerCase}"))
        self.assertIn("skips the pattern", reply["warnings"][0])
        self.assertEqual(self.error_of(framed(reply["id"], b'"a"')), 0)
        self.assertIn(f"schema_not_fully_checked id={reply['id']}", self.gateway.log())


if __name__ == "__main__":
    main()
