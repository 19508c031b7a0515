"""`flotilla schema`, and the options of `consume` and `produce` that decode and encode records."""
import base64
import http.server
import json
import threading

from gateway_scene import produce
from http_api_test import port_of
from kafka_wire import int16, int64
from ports import free_ports
from scene import main
from schema_scene import INCOMPATIBLE_ORDER, JSON_ORDER, ORDER, ORDER_WITH_NOTE, PROTOBUF_ORDER, SchemaScene
from schema_scene import avro, avro_order, framed, json_lines, protobuf, protobuf_field
from secured import run_cli

INVALID, NOT_FOUND, REFUSED, PARTLY = 2, 4, 5, 8
ADA = {"id": 1, "name": "Ada"}
PROTOBUF_ADA = protobuf_field(1, 1) + protobuf_field(2, b"Ada")


class ForeignRegistry(http.server.BaseHTTPRequestHandler):
    """Has ORDER as id 7, for the user ann with the password hunter@2."""

    def do_GET(self):
        if self.headers["Authorization"] != "Basic " + base64.b64encode(b"ann:hunter@2").decode():
            status, body = 401, {"error_code": 401, "message": "Unauthorized"}
        elif self.path == "/schemas/types":
            status, body = 200, ["AVRO"]
        elif self.path.split("?")[0] == "/schemas/ids/7":
            status, body = 200, ORDER
        else:
            status, body = 404, {"error_code": 40403, "message": "Schema not found"}
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class SchemaCommandsTest(SchemaScene):
    def run_flotilla(self, *arguments, code=0, typed="", environment=None):
        done = run_cli("-b", self.cluster.addresses(), *arguments, typed=typed, environment=environment)
        self.assertEqual(done.returncode, code, f"{arguments}: {done.stdout}{done.stderr}")
        return done

    def schema(self, *arguments, **options):
        """The JSON output of a `schema` command."""
        return json.loads(self.run_flotilla("schema", *arguments, "-o", "json", **options).stdout)

    def consume(self, *arguments, **options):
        return json_lines(self.run_flotilla("consume", self.topic, "--until-end", *arguments, **options).stdout)

    # --- flotilla schema

    def test_a_subject_is_managed_in_the_topic_and_by_url(self):
        files = {"first": ORDER, "second": ORDER_WITH_NOTE, "breaking": INCOMPATIBLE_ORDER, "invalid": {"schema": "{"}}
        first, second, breaking, invalid = (self.write_file(f"{name}.avsc", schema["schema"]) for name, schema in files.items())
        for subject, registry in ((f"{self.topic}/direct", {}),
                                  (f"{self.topic}/url", {"FLOTILLA_SCHEMA_REGISTRY": f"http://127.0.0.1:{port_of(self.gateway)}"})):
            def schema(verb, *arguments, code=0):
                done = self.run_flotilla("schema", verb, subject, *arguments, code=code, environment=registry)
                return done.stdout + done.stderr if code else done.stdout

            with self.subTest(subject):
                schema("check", first)
                schema("get", code=NOT_FOUND)
                schema_id = json.loads(schema("register", first, "-o", "json"))["id"]
                self.assertEqual(self.register(subject, ORDER), schema_id)
                for verb in ("check", "register"):
                    self.assertIn("total", schema(verb, breaking, code=REFUSED))
                    schema(verb, invalid, code=INVALID)
                    schema(verb, second)
                self.assertIn(subject, self.run_flotilla("schema", "list", environment=registry).stdout)
                self.assertEqual([one["version"] for one in json.loads(schema("list", "-o", "json"))["schemas"]], [1, 2])
                self.assertEqual([len(json.loads(schema("get", *version))["fields"]) for version in ((), ("--version", 1))], [3, 2])
                self.assertEqual(json.loads(self.schema("get", "--id", schema_id, environment=registry)["schema"])["name"], "Order")
                schema("config", "--compatibility", "sideways", code=INVALID)
                schema("config", "--compatibility", "none")
                self.assertIn("none", schema("config").lower())
                schema("check", breaking)
                schema("delete", "--version", 1, "--yes")
                schema("get", "--version", 1, code=NOT_FOUND)
                schema("delete", "--permanent", code=INVALID)  # it needs --yes
                schema("delete", "--permanent", "--yes")
                self.assertNotIn(subject, self.ask("GET", "/subjects?deleted=true"))

    def test_a_file_has_one_id_however_an_editor_saves_it(self):
        for ending, schema in (("avsc", avro(doc="Müller")), ("proto", PROTOBUF_ORDER), ("json", JSON_ORDER)):
            schema_id = self.register(self.topic + ending, schema)
            text = schema["schema"] if ending == "proto" else json.dumps(json.loads(schema["schema"]), indent=2, ensure_ascii=False)
            for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
                with self.subTest(ending=ending, encoding=encoding):
                    file = self.write_file(f"order.{ending}", ("\ufeff" + text + "\n").replace("\n", "\r\n").encode(encoding))
                    self.assertEqual(self.schema("register", self.topic + ending, file)["id"], schema_id)
        self.assertEqual(self.schema("register", self.topic + "json", "-", "--type", "json", typed=text)["id"], schema_id)
        self.assertIn("--type", self.run_flotilla("schema", "register", self.topic, self.write_file("a.txt", text), code=INVALID).stderr)

    # --- consume

    def test_each_format_is_decoded_also_in_a_group(self):
        self.create_topic()
        ids = [self.register(self.topic + name, schema) for name, schema in zip("apj", (ORDER, PROTOBUF_ORDER, JSON_ORDER))]
        self.write(framed(ids[0], avro_order(1, "Ada")), framed(ids[1], b"\0" + PROTOBUF_ADA), framed(ids[2], json.dumps(ADA).encode()),
                   framed(ids[1], b"\2\2" + protobuf_field(1, b"late")), b'"plain text"')
        for group in ((), ("--group", self.topic)):
            self.assertEqual(self.consume("--decode", *group), [ADA, ADA, ADA, {"cause": "late"}, "plain text"])
        schemas = [record["value_schema"] for record in self.consume("--decode", "--json", "-n", 3)]
        self.assertEqual([(one["id"], one["type"]) for one in schemas], list(zip(ids, ("AVRO", "PROTOBUF", "JSON"))))
        self.assertEqual(self.consume("--json", "-n", 1)[0]["value"], framed(ids[0], avro_order(1, "Ada")).decode())

    def test_nested_imports_are_resolved_by_a_new_consumer(self):
        self.create_topic()
        self.register("common/city.proto", protobuf("message City { string name = 1; }"))
        city = ("city.proto", "common/city.proto", 1)
        self.register("address", protobuf('import "city.proto"; message Address { City city = 1; }', city))
        file = self.write_file("user.proto", protobuf('import "address.proto"; message User { Address home = 1; }')["schema"])
        schema_id = self.schema("register", self.subject, file, "--reference", "address.proto=address:1")["id"]
        self.write(framed(schema_id, b"\0" + protobuf_field(1, protobuf_field(1, protobuf_field(1, b"Oslo")))))
        for registry in ((), ("--registry", f"http://127.0.0.1:{port_of(self.gateway)}")):
            self.assertEqual(self.consume("--decode", *registry), [{"home": {"city": {"name": "Oslo"}}}])
        self.assertIn(self.subject, self.flotilla("consume", self.topic, "--decode", "-n", 1, "--format", "%S"))

    def test_a_file_decodes_records_without_a_schema_id(self):
        self.create_topic()
        produce(self.producer(), self.topic, protobuf_field(1, b"late"), key=avro_order(1, "Ada"))
        self.write_file("cause.proto", protobuf("message Unused {}")["schema"])
        value_schema = self.write_file("order.proto", PROTOBUF_ORDER["schema"] + 'import "cause.proto";')
        key_schema = self.write_file("order.avsc", ("\ufeff" + ORDER["schema"]).encode("utf-16-le"))
        for group in ((), ("--group", self.topic)):
            (record,) = self.consume("--json", "--schema", value_schema, "--message", "Refund", "--key-schema", key_schema, *group)
            self.assertEqual((record["key"], record["value"], record["key_schema"]), (ADA, {"cause": "late"}, {"type": "AVRO"}))
        self.consume("--schema", value_schema, "--message", "Absent", code=INVALID)

    def test_an_undecodable_record_is_shown_raw_with_the_cause(self):
        self.create_topic()
        schema_id = self.register(self.subject, ORDER)
        values = [framed(99_999, b"\xff"), framed(schema_id, b"\2\xfe"), framed(schema_id, avro_order(1, "Ada"))]
        self.write(*values)
        for group in ((), ("--group", self.topic)):
            done = self.run_flotilla("consume", self.topic, "--until-end", "--decode", "--json", *group, code=PARTLY)
            unknown, cut, good = json_lines(done.stdout)
            self.assertEqual([base64.b64decode(record["value"]["base64"]) for record in (unknown, cut)], values[:2])
            self.assertTrue("99999" in unknown["value_error"] and "99999" in done.stderr and cut["value_error"], done)
            self.assertEqual(good["value"], ADA)

    def test_export_decodes_as_consume_does(self):
        self.create_topic()
        self.write(framed(self.register(self.subject, ORDER), avro_order(1, "Ada")), framed(99_999, b"\xff"))
        exported = self.run_flotilla("export", self.topic, "--decode", code=PARTLY).stdout
        self.assertEqual(exported, self.run_flotilla("consume", self.topic, "--until-end", "--decode", "--json", code=PARTLY).stdout)
        self.assertEqual(json_lines(exported)[0]["value"], ADA)

    def test_integer_keys_and_headers(self):
        self.create_topic()
        produce(self.producer(), self.topic, b"a", key=int64(-2), headers=[("tries", int16(300)), ("odd", b"abc"), ("text", b"ab")])
        for group in ((), ("--group", self.topic)):
            (record,) = self.consume("--json", "--integer-key", "--integer-headers", "tries,odd", *group)
            self.assertEqual((record["key"], [header["value"] for header in record["headers"]]), (-2, [300, "abc", "ab"]))

    def test_a_registry_by_url_gets_its_password_and_no_message_shows_it(self):
        self.create_topic()
        self.write(framed(7, avro_order(1, "Ada")))
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), ForeignRegistry))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        address = f"127.0.0.1:{server.server_port}"
        self.assertEqual(self.consume("--decode", "--registry", f"http://ann:hunter%402@{address}"), [ADA])
        for url in (f"http://ann:hunter3@{address}", f"https://ann:hunter3@{address}", f"ftp://ann:hunter3@{address}",
                    f"ann:hunter3@{address}", "http://ann:hunter3@127.0.0.1:port", f"http://ann:hunter%402@{address}/absent"):
            for command in (("schema", "list"), ("consume", self.topic, "--until-end", "--decode", "--json")):
                with self.subTest(url=url, command=command[0]):
                    done = run_cli("-b", self.cluster.addresses(), *command, "--registry", url, "--timeout", "300ms")
                    self.assertNotEqual(done.returncode, 0)
                    self.assertNotIn("hunter", done.stdout + done.stderr)

    # --- produce

    def test_json_is_encoded_by_a_subjects_version(self):
        self.create_topic()
        first, second = (self.register(self.subject, schema) for schema in (ORDER, ORDER_WITH_NOTE))
        messages = self.register(self.topic, PROTOBUF_ORDER)
        produce_by = ("produce", self.topic, "--subject")
        self.run_flotilla(*produce_by, self.subject, typed=json.dumps(ADA))
        self.run_flotilla(*produce_by, self.subject, "--schema-version", 1, typed=json.dumps(ADA))
        self.run_flotilla(*produce_by, self.topic, "--message", "Refund", typed='{"cause": "late"}')
        self.assertIn("name", self.run_flotilla(*produce_by, self.subject, typed='{"id": 1, "name": 2}', code=INVALID).stderr)
        self.run_flotilla(*produce_by, "absent", typed="{}", code=NOT_FOUND)
        self.assertEqual(self.client.values(self.topic), [framed(second, avro_order(1, "Ada") + b"\0"), framed(first, avro_order(1, "Ada")),
                                                          framed(messages, b"\2\2" + protobuf_field(1, b"late"))])

    def test_decoded_json_is_produced_again_byte_for_byte(self):
        self.create_topic()
        self.client.create_topic(f"{self.topic}.copy", replication_factor=1)
        self.register(f"{self.topic}-key", {"schema": '"string"'})
        self.register(self.subject, avro(
            ("id", "long"), ("raw", "bytes"), ("ratio", "double"), ("tags", {"type": "map", "values": ["null", "string"]}),
            ("price", {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}),
            ("at", {"type": "long", "logicalType": "timestamp-millis"}), ("day", {"type": "int", "logicalType": "date"})))
        order = {"id": 2**63 - 1, "raw": "AP8=", "ratio": "NaN", "tags": {"é": None, "b": "\n"}, "price": "-12.50",
                 "at": "2026-01-31T12:00:00Z", "day": "2026-01-31"}
        records = [{"key": key, "value": value, "timestamp_ms": 1_700_000_000_000} for key, value in (("a", order), ("b", None))]
        by_subjects = ("--jsonl", "--subject", self.subject, "--key-subject", f"{self.topic}-key")
        self.run_flotilla("produce", self.topic, *by_subjects, typed="\n".join(map(json.dumps, records)))
        decoded = self.flotilla("consume", self.topic, "--until-end", "--decode", "--json")
        self.assertEqual([{name: record[name] for name in records[0]} for record in json_lines(decoded)], records)
        self.run_flotilla("produce", f"{self.topic}.copy", *by_subjects, typed=decoded)
        self.assertEqual(self.client.read(f"{self.topic}.copy"), self.client.read(self.topic))

    def test_a_pipe_keeps_the_message_and_an_encoded_null_and_refuses_integers(self):
        self.create_topic()
        messages, nullable = self.register(self.topic, PROTOBUF_ORDER), self.register(self.subject, {"schema": '["null", "string"]'})
        values = [framed(messages, b"\2\2" + protobuf_field(1, b"late")), framed(nullable, b"\0")]
        self.write(*values)
        for line, subject in zip(self.consume("--decode", "--json"), (self.topic, self.subject)):
            self.run_flotilla("produce", self.topic, "--jsonl", "--subject", subject, typed=json.dumps(line))
        self.assertEqual([record.value for _, record in self.client.read(self.topic)[0]], values * 2)
        produce(self.producer(), self.topic, b"a", key=int64(7))
        self.assertNotIn("key_error", self.consume("--decode", "--json")[-1])
        shown = json.dumps(self.consume("--integer-key", "--json")[-1])
        self.assertIn("integers", self.run_flotilla("produce", self.topic, "--jsonl", typed=shown, code=2).stderr)

    def test_check_does_not_pass_with_a_wrong_topic_or_url(self):
        check = ("schema", "check", self.subject, self.write_file("a.avsc", ORDER["schema"]))
        self.run_flotilla(*check, "--schemas-topic", self.topic, code=4)
        self.run_flotilla(*check, "--schemas-topic", self.create_topic(), code=5)
        self.run_flotilla(*check, "--registry", f"http://127.0.0.1:{free_ports(1)[0]}", code=3)
        self.assertNotIn("cret", self.run_flotilla(*check, "--registry", "http://u:se@127.0.0.1#cret@127.0.0.1", code=2).stderr)
        self.run_flotilla("schema", "register", self.subject, self.write_file("data.json", json.dumps(ADA)), code=2)

    def test_a_deleted_registry_gives_out_no_id_again(self):
        gateway = self.empty_registry()
        first = self.register("a", ORDER, at=gateway)
        self.assertIn("flotilla-user=", self.flotilla("consume", self.topic, "--until-end", "-f", "%h"))
        self.flotilla("topic", "delete", self.topic, "--yes")
        self.assert_fails(42205, "POST", "/subjects/b/versions", PROTOBUF_ORDER, "topic undelete", at=gateway)
        self.flotilla("topic", "undelete", self.topic)
        self.assert_fails(400, "DELETE", "/subjects/a?version=1", at=gateway)
        self.assertEqual(self.register("b", PROTOBUF_ORDER, at=gateway), first + 1)


if __name__ == "__main__":
    main()
