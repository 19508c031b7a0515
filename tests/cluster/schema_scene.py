"""Gateways that serve the schema registry, and records in Confluent's wire format that are encoded by hand."""
import functools
import json
import pathlib
import tempfile
import urllib.parse

from gateway_scene import GatewayScene
from http_api_test import HTTP, port_of
from http_records_test import RecordCalls
from kafka_records import varint, varint_bytes
from kafka_wire import int32

REGISTRY_JSON = {"Content-Type": "application/vnd.schemaregistry.v1+json"}


def avro(*fields, name="Order", **members):
    """The body of a request with an Avro record. A field is (name, type) or (name, type, default)."""
    fields = [dict(zip(("name", "type", "default"), field)) for field in fields]
    return {"schema": json.dumps({"type": "record", "name": name, "fields": fields, **members})}


def protobuf(text, *references):
    """A reference is (import path, subject, version)."""
    references = [dict(zip(("name", "subject", "version"), reference)) for reference in references]
    return {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3";\n{text}\n', "references": references}


def json_schema(**keywords):
    return {"schemaType": "JSON", "schema": json.dumps(keywords)}


ORDER_FIELDS = (("id", "long"), ("name", "string"))
ORDER = avro(*ORDER_FIELDS, namespace="shop")
ORDER_WITH_NOTE = avro(*ORDER_FIELDS, ("note", "string", ""), namespace="shop")
INCOMPATIBLE_ORDER = avro(*ORDER_FIELDS, ("total", "int"), namespace="shop")
PROTOBUF_ORDER = protobuf("message Order { int32 id = 1; string name = 2; }\nmessage Refund { string cause = 1; }")
JSON_ORDER = json_schema(type="object", properties={"id": {"type": "integer"}, "name": {"type": "string"}}, required=["id"])


def avro_order(number, name):
    return varint(number) + varint_bytes(name.encode())


def protobuf_field(number, value):
    """An integer below 128, or fewer than 128 bytes."""
    return bytes([number << 3, value]) if isinstance(value, int) else bytes([number << 3 | 2, len(value)]) + value


def framed(schema_id, payload):
    """A Protobuf payload begins with its message indexes, which are one zero byte for the first message."""
    return b"\0" + int32(schema_id) + payload


def quoted(subject):
    return urllib.parse.quote(subject, safe="")


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]


class RegistryCalls(RecordCalls):
    """The options of a call are `at`, a gateway, and `who`, more headers."""

    def send(self, method, path, body=None, at=None, who=None):
        text = body if body is None or isinstance(body, bytes) else json.dumps(body)
        return self.request(method, path, text, {**REGISTRY_JSON, **(who or {})}, port=port_of(at or self.gateway))

    def ask(self, method, path, body=None, **options):
        return self.ok(self.send(method, path, body, **options))

    def register(self, subject, schema, **options):
        return self.ask("POST", f"/subjects/{quoted(subject)}/versions", schema, **options)["id"]

    def assert_fails(self, code, method, path, body=None, text="", **options):
        """The first three digits of Confluent's `code` are the HTTP status."""
        response = self.send(method, path, body, **options)
        self.assertEqual(response.status, int(str(code)[:3]), f"{method} {path}: {response.body[:500]}")
        error = json.loads(response.body)
        self.assertEqual(error["error_code"], code, f"{method} {path}: {error}")
        self.assertIn(text, error["message"])

    @functools.cached_property
    def files(self):
        """A folder for this test."""
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_schemas_")))

    def write_file(self, name, content):
        (self.files / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return self.files / name


class SchemaScene(RegistryCalls, GatewayScene):
    """The tests of a class share a registry. `self.subject` is the value subject of `self.topic`."""

    GATEWAY_SETTINGS = HTTP

    @property
    def subject(self):
        return f"{self.topic}-value"

    def empty_registry(self):
        """A gateway with a registry of its own, in the topic `self.topic`."""
        return self.extra_gateway({"schemas": {"topic": self.topic}})

    def write(self, *values):
        self.assert_written(self.client.write(self.topic, *values))
