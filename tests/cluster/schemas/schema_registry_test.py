"""The schema registry's REST API: routes and error codes, identity, compatibility, deletion, modes and limits."""
import json
import os
import pathlib
import select

from http_api_test import port_of
from nodes import PATIENCE_S, SANITIZED, wait_until
from scene import main
from schema_scene import INCOMPATIBLE_ORDER, JSON_ORDER, ORDER, ORDER_FIELDS, ORDER_WITH_NOTE, PROTOBUF_ORDER, REGISTRY_JSON, SchemaScene
from schema_scene import avro, json_schema, protobuf, quoted


def cpu_seconds(gateway):
    fields = pathlib.Path(f"/proc/{gateway.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class SchemaRegistryTest(SchemaScene):
    GATEWAYS = 2

    def setUp(self):
        super().setUp()
        self.path = f"/subjects/{self.subject}"
        self.versions = f"{self.path}/versions"

    def unique(self, label=""):
        """A schema that no other test has, and that is compatible with the others from here."""
        return avro(*ORDER_FIELDS, doc=self.topic + str(label))

    # --- Routes

    def test_every_lookup_finds_a_registered_schema(self):
        schemas = [self.unique(1), self.unique(2)]
        first, second = (self.register(self.subject, schema) for schema in schemas)
        self.assertEqual((self.register(self.subject, schemas[0]), self.register(f"{self.topic}-key", schemas[0])), (first, first))
        self.assertEqual(self.ask("GET", f"/subjects?subjectPrefix={self.topic}"), [f"{self.topic}-key", self.subject])
        self.assertEqual((self.ask("GET", self.versions), self.ask("GET", f"{self.versions}?offset=1&limit=5")), ([1, 2], [2]))
        latest = self.ask("GET", f"{self.versions}/latest")
        self.assertEqual((latest["subject"], latest["version"], latest["id"]), (self.subject, 2, second))
        self.assertEqual(self.ask("GET", f"{self.versions}/-1"), latest)
        self.assertEqual(self.ask("POST", self.path, schemas[1]), latest)
        for text in (latest["schema"], self.ask("GET", f"/schemas/ids/{second}")["schema"],
                     self.ask("GET", f"/schemas/guids/{latest['guid']}")["schema"],
                     self.send("GET", f"{self.versions}/2/schema").body, self.send("GET", f"/schemas/ids/{second}/schema").body):
            self.assertEqual(json.loads(text), json.loads(schemas[1]["schema"]))
        self.assertCountEqual(self.ask("GET", f"/schemas/ids/{first}/subjects"), [f"{self.topic}-key", self.subject])
        self.assertEqual(self.ask("GET", f"/schemas/ids/{second}/versions"), [{"subject": self.subject, "version": 2}])
        self.assertEqual([one["id"] for one in self.ask("GET", f"/schemas?subjectPrefix={self.subject}&latestOnly=true")], [second])
        self.assertCountEqual(self.ask("GET", "/schemas/types"), ["AVRO", "JSON", "PROTOBUF"])
        self.assertEqual(self.ask("GET", "/contexts"), ["."])

    def test_errors_have_confluents_codes(self):
        self.register(self.subject, ORDER)
        for code, *request in (
            (40401, "GET", "/subjects/absent/versions"),
            (40401, "POST", "/subjects/absent", ORDER),
            (40401, "DELETE", "/subjects/absent"),
            (40402, "GET", f"{self.versions}/2"),
            (40403, "GET", "/schemas/ids/99999"),
            (40403, "POST", self.path, ORDER_WITH_NOTE),
            (40405, "DELETE", f"{self.path}?permanent=true"),
            (40407, "DELETE", f"{self.versions}/1?permanent=true"),
            (40408, "GET", f"/config/{self.subject}"),
            (40409, "GET", f"/mode/{self.subject}"),
            (409, "POST", self.versions, INCOMPATIBLE_ORDER),
            (42201, "POST", self.versions, {"schema": "{"}),
            (42202, "GET", f"{self.versions}/0"),
            (42202, "GET", f"{self.versions}/first"),
            (42203, "PUT", f"/config/{self.subject}", {"compatibility": "SIDEWAYS"}),
            (42204, "PUT", f"/mode/{self.subject}", {"mode": "ASLEEP"}),
            (400, "POST", self.versions, b"{"),
        ):
            with self.subTest(code=code, request=request[:2]):
                self.assert_fails(code, *request)
        with_rules = {**ORDER_WITH_NOTE, "ruleSet": {"domainRules": [{"name": "positive", "kind": "CONDITION", "type": "CEL"}]}}
        self.assertEqual(self.send("POST", self.versions, with_rules).status, 422)
        self.assertEqual(self.ask("GET", self.versions), [1])
        # Newer serializers ask for associations first, and fall back only after a 404.
        self.assertEqual(self.send("GET", f"/associations/resources/-/{self.topic}?resourceType=topic").status, 404)

    def test_another_gateway_sees_a_registration_at_once(self):
        for number in range(20):
            writer, reader = self.gateways[number % 2], self.gateways[1 - number % 2]
            schema_id = self.register(f"{self.topic}{number}", self.unique(number), at=writer)
            path = f"/schemas/ids/{schema_id}" if number % 4 < 2 else f"/subjects/{self.topic}{number}/versions/latest"
            self.assertIn(f"{self.topic}{number}", self.ask("GET", path, at=reader)["schema"])

    def test_a_subject_with_a_slash_works_in_every_route(self):
        subject, schema = "a/b.proto", protobuf("message Slash {}")
        schema_id, name = self.register(subject, schema), quoted(subject)
        self.assertEqual(self.ask("GET", f"/schemas/ids/{schema_id}/subjects"), [subject])
        for path in ("versions", "versions/1", "versions/latest/schema", "versions/1/referencedby"):
            self.assertEqual(self.send("GET", f"/subjects/{name}/{path}").status, 200, path)
        self.assertEqual(self.ask("POST", f"/subjects/{name}", schema)["subject"], subject)
        for path in ("versions", "versions/1"):
            self.assertTrue(self.ask("POST", f"/compatibility/subjects/{name}/{path}", schema)["is_compatible"])
        for path, body in ((f"/config/{name}", {"compatibility": "FULL"}), (f"/mode/{name}", {"mode": "READONLY"})):
            self.assertEqual(self.ask("PUT", path, body), body)
            self.assertEqual(list(self.ask("GET", path).values()), list(body.values()))
            self.ask("DELETE", path)
        self.assertEqual(self.ask("DELETE", f"/subjects/{name}/versions/1"), 1)
        self.assertEqual(self.ask("DELETE", f"/subjects/{name}?permanent=true"), [1])

    # --- Identity and compatibility

    def test_a_new_default_is_a_new_version(self):
        ids = {self.register(self.subject, avro(field)) for field in (("id", "long"), ("id", "long", 0), ("id", "long", 1))}
        self.assertEqual((len(ids), self.ask("GET", self.versions)), (3, [1, 2, 3]))

    def test_spellings_of_a_schema_have_one_id(self):
        inner = {"type": "record", "name": "Inner", "fields": []}
        spellings = {
            "primitive": ({"schema": '"string"'}, {"schema": '{ "type": "string" }'}),
            "namespace": (avro(("a", inner), namespace="shop"), avro(("a", {"namespace": "shop", **inner}), name="shop.Order")),
            "comment": (protobuf("message A { int32 a = 1; }"), protobuf("// An A.\r\nmessage A {\r\n  int32 a=1;\r\n}")),
            "order": (json_schema(type="string", minLength=1), json_schema(minLength=1, type="string")),
        }
        for name, (one, other) in spellings.items():
            with self.subTest(name):
                self.assertEqual(self.register(self.topic + name, one), self.register(self.topic + name, other))
                self.assertEqual(self.ask("POST", f"/subjects/{self.topic}{name}", other)["version"], 1)

    def test_a_breaking_change_is_refused_with_its_field(self):
        def in_union(*fields):
            return avro(("customer", ["null", json.loads(avro(*fields, name="Customer")["schema"])]))

        def enum(*symbols):
            return avro(("colour", {"type": "enum", "name": "Palette", "symbols": symbols}))

        changes = {
            "street": (in_union(("street", "string")), in_union(("street", "int"))),
            "colour": (enum("RED", "BLUE"), enum("RED")),
            "total": (protobuf("message A { int32 total = 1; }"), protobuf("message A { string total = 1; }")),
            "price": (json_schema(properties={"price": {"type": "number"}}), json_schema(properties={"price": {"type": "integer"}})),
        }
        for number, (field, (old, new)) in enumerate(changes.items()):
            with self.subTest(field):
                self.register(f"{self.topic}{number}", old)
                self.assert_fails(409, "POST", f"/subjects/{self.topic}{number}/versions", new, field)
                verdict = self.ask("POST", f"/compatibility/subjects/{self.topic}{number}/versions/latest?verbose=true", new)
                self.assertFalse(verdict["is_compatible"])
                self.assertIn(field, " ".join(verdict["messages"]))

    def test_each_level_compares_in_its_direction_and_with_its_versions(self):
        self.register(self.subject, avro(("a", "int")))
        self.register(self.subject, avro(("a", "int", 0), ("b", "int", 0)))
        candidates = {"needs b": avro(("a", "int"), ("b", "int")), "lacks a": avro(("b", "int", 0)), "widens a": avro(("a", "long"))}
        accepted = {"BACKWARD": ["needs b", "lacks a", "widens a"], "BACKWARD_TRANSITIVE": ["lacks a", "widens a"],
                    "FORWARD": ["needs b", "lacks a"], "FORWARD_TRANSITIVE": ["needs b"],
                    "FULL": ["needs b", "lacks a"], "FULL_TRANSITIVE": [], "NONE": list(candidates)}
        path = f"/compatibility{self.versions}"
        for level, names in accepted.items():
            self.ask("PUT", f"/config/{self.subject}", {"compatibility": level})
            self.assertEqual([name for name, schema in candidates.items() if self.ask("POST", path, schema)["is_compatible"]], names, level)
        self.ask("DELETE", f"/config/{self.subject}")
        self.assertEqual(self.ask("GET", f"/config/{self.subject}?defaultToGlobal=true")["compatibilityLevel"], "BACKWARD")

    def test_unresolved_types_are_refused_and_well_known_imports_need_no_reference(self):
        for schema in (avro(("a", "Missing")), protobuf("message A { Missing a = 1; }"), protobuf('import "missing.proto";'),
                       protobuf('import "missing.proto";', ("missing.proto", "absent", 1)), json_schema(**{"$ref": "missing.json"})):
            with self.subTest(schema):
                self.assert_fails(42201, "POST", self.versions, schema)
        self.register(self.subject, protobuf('import "google/protobuf/timestamp.proto"; import "google/type/date.proto";'
                                             'import "confluent/type/decimal.proto"; message A { google.protobuf.Timestamp a = 1;'
                                             'google.type.Date b = 2; confluent.type.Decimal c = 3; }'))

    # --- Deletion

    def test_a_deletion_is_soft_and_then_permanent(self):
        first, second = (self.register(self.subject, self.unique(number)) for number in (1, 2))
        self.assertEqual(self.ask("DELETE", f"{self.versions}/latest"), 2)
        self.assert_fails(40402, "GET", f"{self.versions}/2")
        self.assert_fails(40406, "DELETE", f"{self.versions}/2")
        listed = [self.ask("GET", self.versions + query) for query in ("", "?deleted=true", "?deletedOnly=true")]
        self.assertEqual(listed, [[1], [1, 2], [2]])
        self.ask("GET", f"/schemas/ids/{second}")
        self.assertEqual(self.ask("DELETE", f"{self.versions}/2?permanent=true"), 2)
        self.assert_fails(40403, "GET", f"/schemas/ids/{second}")
        self.assertEqual(self.ask("DELETE", self.path), [1])
        self.assert_fails(40404, "DELETE", self.path)
        listed = [self.ask("GET", f"/subjects?subjectPrefix={self.topic}&deleted={deleted}") for deleted in ("false", "true")]
        self.assertEqual(listed, [[], [self.subject]])
        self.assertEqual(self.ask("DELETE", f"{self.path}?permanent=true"), [1])
        self.assert_fails(40403, "GET", f"/schemas/ids/{first}", at=self.gateways[1])

    def test_a_deleted_schema_returns_with_a_new_version_and_its_old_id(self):
        schema_id = self.register(self.subject, self.unique())
        for version, path in ((2, f"{self.versions}/1"), (3, self.path)):
            self.ask("DELETE", path)
            self.assertEqual(self.register(self.subject, self.unique()), schema_id)
            self.assertEqual(self.ask("GET", self.versions, at=self.gateways[1]), [version])
            self.assertEqual(self.ask("POST", self.path, self.unique())["version"], version)

    def test_a_referenced_version_cannot_be_deleted(self):
        self.register(self.subject, avro(name="Part"))
        references = [{"name": "Part", "subject": self.subject, "version": 1}]
        whole = self.register(self.topic, {**avro(("part", "Part")), "references": references})
        self.assertEqual(self.ask("GET", f"/schemas/ids/{whole}")["references"], references)
        self.assertEqual(self.ask("GET", f"{self.versions}/1/referencedby"), [whole])
        for path in (self.path, f"{self.versions}/1"):
            self.assert_fails(42206, "DELETE", path)

    def test_an_id_is_not_reused_after_permanent_deletion_compaction_and_a_restart(self):
        gateway = self.empty_registry()
        self.register("kept", ORDER, at=gateway)
        highest = self.register("gone", avro(name="Forgotten"), at=gateway)
        for query in ("", "?permanent=true"):
            self.ask("DELETE", f"/subjects/gone{query}", at=gateway)
        self.flotilla("topic", "alter", self.topic, "--set", "compaction_lag_ms_max=1", "--set", "tombstone_retention_ms=0", "--yes")
        wait_until("the schema is compacted away", lambda: b"Forgotten" not in b"".join(self.client.values(self.topic)))
        gateway.kill()
        gateway.start()
        self.assertGreater(self.register("new", ORDER_WITH_NOTE, at=gateway), highest)
        self.assert_fails(40403, "GET", f"/schemas/ids/{highest}", at=gateway)

    # --- Modes and the topic

    def test_read_only_modes_refuse_changes(self):
        at = {"at": self.empty_registry()}
        self.assertEqual((self.ask("GET", "/mode", **at), self.ask("GET", "/subjects", **at)), ({"mode": "READWRITE"}, []))
        self.register("a", ORDER, **at)
        self.ask("PUT", "/mode/b", {"mode": "READWRITE"}, **at)
        self.ask("PUT", "/mode", {"mode": "READONLY"}, **at)
        self.assert_fails(42205, "POST", "/subjects/a/versions", ORDER_WITH_NOTE, **at)
        self.assert_fails(42205, "DELETE", "/subjects/a", **at)
        self.register("b", ORDER, **at)
        self.ask("PUT", "/mode", {"mode": "READONLY_OVERRIDE"}, **at)
        self.assert_fails(42205, "POST", "/subjects/b/versions", ORDER_WITH_NOTE, **at)
        self.assertEqual(self.ask("POST", "/subjects/b", ORDER, **at)["version"], 1)

    def test_an_import_keeps_ids_and_versions(self):
        at = {"at": self.empty_registry()}
        self.assert_fails(42205, "POST", "/subjects/a/versions", {**ORDER, "id": 700}, **at)
        self.ask("PUT", "/mode", {"mode": "IMPORT"}, **at)
        self.assertEqual(self.register("a", {**ORDER, "id": 700, "version": 4}, **at), 700)
        self.assertEqual(self.register("a", {**INCOMPATIBLE_ORDER, "id": 30}, **at), 30)
        self.assertEqual(self.ask("GET", "/subjects/a/versions", **at), [4, 5])
        for schema in ({**JSON_ORDER, "id": 700}, JSON_ORDER):
            self.assert_fails(42205, "POST", "/subjects/b/versions", schema, **at)
        self.ask("PUT", "/mode", {"mode": "READWRITE"}, **at)
        self.assertGreater(self.register("b", JSON_ORDER, **at), 700)
        self.assert_fails(42205, "PUT", "/mode", {"mode": "IMPORT"}, **at)
        self.ask("PUT", "/mode?force=true", {"mode": "IMPORT"}, **at)

    def test_a_topic_with_retention_is_reported_and_takes_no_change(self):
        self.create_topic(config={"cleanup": "delete"})
        gateway = self.empty_registry()
        response = self.send("POST", "/subjects/a/versions", ORDER, at=gateway)
        self.assertNotEqual(response.status, 200)
        self.assertIn("cleanup", json.loads(response.body)["message"])
        self.assertEqual(self.client.values(self.topic), [])
        self.flotilla("topic", "alter", self.topic, "--set", "cleanup=compact", "--yes")
        wait_until("a change is accepted", lambda: self.send("POST", "/subjects/a/versions", ORDER, at=gateway).status == 200)

    def test_retention_that_is_set_later_is_reported(self):
        gateway = self.empty_registry()
        self.register("a", ORDER, at=gateway)
        self.flotilla("topic", "alter", self.topic, "--set", "cleanup=compact,delete", "--yes")
        self.assertIn(b"cleanup", self.send("POST", "/subjects/a/versions", ORDER_WITH_NOTE, at=gateway).body)
        self.assertEqual(self.ask("GET", "/subjects/a/versions", at=gateway), [1])

    def test_the_topic_of_another_registry_is_served(self):
        self.create_topic(config={"cleanup": "compact", "key_placement": "free", "transactions": "true"})  # as a copy from Kafka has
        version = {"subject": "a", "version": 3}
        records = [({"keytype": "NOOP", "magic": 0}, None),
                   ({"keytype": "SCHEMA", **version, "magic": 1}, {**version, "id": 41, **ORDER, "deleted": False}),
                   ({"keytype": "CONFIG", "subject": "a", "magic": 0}, {"compatibilityLevel": "FULL"}),
                   ({"keytype": "SCHEMA", "subject": "malformed", "version": 1, "magic": 1}, [])]
        lines = "\n".join(json.dumps({"key": json.dumps(key), "value": value}) for key, value in records)
        self.flotilla("produce", self.topic, "--jsonl", self.write_file("records.jsonl", lines))
        at = {"at": self.empty_registry()}
        self.assertEqual((self.ask("GET", "/subjects", **at), self.ask("GET", "/config/a", **at)["compatibilityLevel"]), (["a"], "FULL"))
        self.assertEqual([self.register("a", schema, **at) for schema in (ORDER, ORDER_WITH_NOTE)], [41, 42])
        self.assertEqual(self.ask("GET", "/subjects/a/versions", **at), [3, 4])

    def test_a_read_only_gateway_serves_lookups_and_refuses_changes(self):
        schema_id = self.register(self.subject, PROTOBUF_ORDER)
        at = {"at": self.extra_gateway({"http": {"read_only": True}})}
        self.assertEqual(self.ask("POST", self.path, PROTOBUF_ORDER, **at)["id"], schema_id)
        self.assertTrue(self.ask("POST", f"/compatibility{self.versions}/1", PROTOBUF_ORDER, **at)["is_compatible"])
        for request in (("POST", f"/subjects/{self.topic}/versions", ORDER), ("DELETE", self.path), ("DELETE", f"{self.versions}/1"),
                        ("PUT", "/config", {"compatibility": "NONE"}), ("PUT", f"/mode/{self.subject}", {"mode": "READONLY"})):
            self.assert_fails(40301, *request, **at)

    # --- Limits

    def test_schemas_beyond_a_limit_are_refused_quickly(self):
        for name, code, schema in (
            ("size", 42209, avro(doc="x" * (1 << 20))),
            ("Avro nesting", 42201, {"schema": '{"type":"array","items":' * 30_000 + '"int"' + "}" * 30_000}),
            ("JSON nesting", 42201, {"schemaType": "JSON", "schema": '{"not":' * 100_000 + "{}" + "}" * 100_000}),
            ("Protobuf nesting", 42201, protobuf("message A {" * 50_000 + "}" * 50_000)),
            ("ranges", 42201, protobuf(f"message A {{ reserved {','.join(map(str, range(20_000, 220_000, 2)))}; }}")),
            ("patterns", 42201, json_schema(anyOf=[{"pattern": f"a{number}"} for number in range(257)])),
            ("subschemas", 42201, json_schema(anyOf=[{}] * 50_001)),
        ):
            with self.subTest(name):
                start = cpu_seconds(self.gateway)
                self.assert_fails(code, "POST", self.versions, schema)
                self.assertLess(cpu_seconds(self.gateway) - start, PATIENCE_S / 6)
        self.assert_fails(42208, "POST", f"/subjects/{'s' * 513}/versions", ORDER)

    def test_other_requests_are_answered_during_a_costly_comparison(self):
        def ranges(numbers):
            return json_schema(anyOf=[{"type": "integer", "minimum": number, "maximum": number} for number in numbers])

        gateway = self.empty_registry()
        alternatives = 3_000 if SANITIZED else 15_000  # the comparison must end within the registry's request timeout
        self.register("wide", ranges(range(alternatives)), at=gateway)
        before = cpu_seconds(gateway)
        comparison = self.new_connection(port_of(gateway))
        self.addCleanup(comparison.close)
        comparison.request("POST", "/subjects/wide/versions", json.dumps(ranges(range(alternatives, -1, -1))), REGISTRY_JSON)
        wait_until("the comparison runs", lambda: cpu_seconds(gateway) > before + 0.2)
        self.ok(self.call("ClusterService/GetHealth", port=port_of(gateway)))
        self.assertEqual(self.ask("GET", "/subjects", at=gateway), ["wide"])
        self.assertFalse(select.select([comparison.sock], [], [], 0)[0], "the comparison was answered first")
        self.assertIn(comparison.getresponse().status, (200, 409, 422))


if __name__ == "__main__":
    main()
