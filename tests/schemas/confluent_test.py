"""The serializers and deserializers of confluent-kafka, unchanged, with a gateway as their registry."""
import importlib
import json
import subprocess

import packages
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format

from registry_scene import RegistryScene
from gateway_scene import consume, produce
from scene import main
from secured import said

ORDER = {"id": 7, "customer": {"name": "Ada", "address": {"city": "Zürich"}}}
LATEST = {"auto.register.schemas": False, "use.latest.version": True}
PROTOS = {
    "shop/address.proto": "message Address { string city = 1; }",
    "shop/customer.proto": 'import "shop/address.proto"; message Customer { string name = 1; Address address = 2; }',
    "shop/order.proto": 'import "shop/customer.proto"; message Order { int32 id = 1; Customer customer = 2; }',
    "shop/cart.proto": """message Unused {}
        message Cart { map<string, int32> counts = 1; message Line { string sku = 1; } message Note { int32 stars = 1; } }""",
    "shop/payment.proto": """import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
        import "google/type/date.proto"; import "google/type/money.proto";
        message Payment { google.protobuf.Timestamp paid_at = 1; google.protobuf.StringValue note = 2; google.type.Money total = 3;
                          google.type.Date due = 4; optional int32 tip = 5; oneof method { string card = 6; string iban = 7; } }""",
}
PAYMENT = {"paid_at": "2026-01-31T12:00:00.250Z", "note": "thanks", "total": {"currency_code": "EUR", "units": "12", "nanos": 5},
           "due": {"year": 2026, "month": 2, "day": 28}, "tip": 0, "iban": "CH00"}


class SerializerScenes:
    """A subclass has TYPE, an INCOMPATIBLE schema, and serializer() and deserializer() for ORDER, with two levels of references."""

    def registry(self):
        """With an empty cache."""
        return self.enterContext(SchemaRegistryClient({"url": self.url}))

    def message(self, value):
        return value

    def setUp(self):
        super().setUp()
        self.subject = f"{self.topic}-value"

    def send(self, serializer, message):
        context = SerializationContext(self.topic, MessageField.VALUE, [])
        value = serializer(message, context)
        return produce(self.producer(), self.topic, value, headers=context.headers)[0]

    def receive(self, deserializer):
        consumer = self.consumer()
        consumer.subscribe([self.topic])
        record, = consume(consumer, 1)
        return deserializer(record.value(), SerializationContext(self.topic, MessageField.VALUE, record.headers()))

    def register_order(self):
        self.serializer()(self.message(ORDER), SerializationContext(self.topic, MessageField.VALUE))

    def assert_cli_shows(self, value, **members):
        latest = self.call("GET", f"/subjects/{self.subject}/versions/latest")
        record, = self.decoded_records()
        self.assertEqual(record.get("value"), value, record)
        members.update({key: latest[key] for key in ("id", "subject", "version")})
        self.assertEqual(record["value_schema"], {"type": self.TYPE, **members})

    def assert_order_is_read(self, config=None):
        self.assertEqual(self.receive(self.deserializer(config)), self.message(ORDER))
        self.assert_cli_shows(ORDER)

    def test_a_new_consumer_resolves_nested_references(self):
        self.create_topic()
        self.send(self.serializer(), self.message(ORDER))
        self.assert_order_is_read()

    def test_a_serializer_looks_up_its_schema(self):
        self.create_topic()
        self.register_order()
        self.send(self.serializer({"auto.register.schemas": False}), self.message(ORDER))
        self.assert_order_is_read()

    def test_use_latest_version(self):
        self.create_topic()
        self.register_order()
        self.send(self.serializer(LATEST), self.message(ORDER))
        self.assert_order_is_read({"use.latest.version": True})

    def test_the_schema_id_in_a_header(self):
        self.create_topic(config={"schema_validation": "payload"})
        self.send(self.serializer({"schema.id.serializer": header_schema_id_serializer}), self.message(ORDER))
        self.assertEqual(self.kcat("-C", "-t", self.topic, "-e", "-f", "%h").split(b"=")[0], b"__value_schema_id")
        self.assert_order_is_read()

    def test_a_deserializer_reads_what_the_cli_encoded(self):
        self.create_topic()
        self.register_order()
        said(self.run_cli("produce", self.topic, "--subject", self.subject, typed=json.dumps(ORDER)))
        self.assert_order_is_read()

    def test_an_incompatible_schema_is_refused(self):
        self.register_order()
        with self.assertRaises(SchemaRegistryError) as refusal:
            self.registry().register_schema(self.subject, Schema(self.INCOMPATIBLE, self.TYPE))
        self.assertEqual((refusal.exception.http_status_code, refusal.exception.error_code), (409, 409))

    def test_payload_validation_accepts_only_the_serializer(self):
        self.create_topic(config={"schema_validation": "payload"})
        valid = self.send(self.serializer(), self.message(ORDER)).value()
        for value in (json.dumps(ORDER).encode(), valid[:-1]):
            with self.assertRaises(KafkaException) as refusal:
                produce(self.producer(), self.topic, value)
            self.assertEqual(refusal.exception.args[0].code(), KafkaError.INVALID_RECORD)
        self.assert_order_is_read()


class TextSchemaScenes(SerializerScenes):
    """A subclass has `schemas()`: the reference names and schemas, each of which refers to the one before it."""

    def order_schema(self):
        references = []
        for name, schema in self.schemas():
            schema = Schema(json.dumps(schema), self.TYPE, references)
            if name is None:
                return schema
            self.registry().register_schema(name, schema)
            references = [SchemaReference(name, name, 1)]


class AvroTest(TextSchemaScenes, RegistryScene):
    TYPE, INCOMPATIBLE = "AVRO", '"string"'

    def schemas(self):
        def record(name, /, **fields):
            return {"type": "record", "name": name, "namespace": "shop", "fields": [{"name": k, "type": v} for k, v in fields.items()]}

        return [("shop.Address", record("Address", city="string")), ("shop.Customer", record("Customer", name="string", address="Address")),
                (None, record("Order", id="long", customer="shop.Customer"))]

    def serializer(self, config=None):
        return AvroSerializer(self.registry(), self.order_schema(), conf=config)

    def deserializer(self, config=None):
        return AvroDeserializer(self.registry(), conf=config)


class JsonSchemaTest(TextSchemaScenes, RegistryScene):
    TYPE, INCOMPATIBLE = "JSON", '{"type": "string"}'

    def schemas(self):
        def object_of(title, **properties):
            return {"title": title, "type": "object", "properties": properties, "required": list(properties)}

        return [("address.json", object_of("Address", city={"type": "string"})),
                ("customer.json", object_of("Customer", name={"type": "string"}, address={"$ref": "address.json"})),
                (None, object_of("Order", id={"type": "integer"}, customer={"$ref": "customer.json"}))]

    def serializer(self, config=None):
        return JSONSerializer(self.order_schema(), self.registry(), conf=config)

    def deserializer(self, config=None):
        return JSONDeserializer(None, schema_registry_client=self.registry(), conf=config)


class ProtobufTest(SerializerScenes, RegistryScene):
    TYPE, INCOMPATIBLE = "PROTOBUF", 'syntax = "proto3"; package shop; message Order { string id = 1; }'

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        (packages.FOLDER / "shop").mkdir()
        for name, text in PROTOS.items():
            (packages.FOLDER / name).write_text(f'syntax = "proto3"; package shop; {text}')
        subprocess.run(["protoc", "--python_out=.", *PROTOS], cwd=packages.FOLDER, check=True)
        importlib.invalidate_caches()
        cls.Order, cls.Cart, cls.Payment = (getattr(importlib.import_module(f"shop.{name.lower()}_pb2"), name)
                                            for name in ("Order", "Cart", "Payment"))

    def message(self, value):
        return json_format.ParseDict(value, self.Order())

    def serializer(self, config=None):
        return ProtobufSerializer(self.Order, self.registry(), config)

    def deserializer(self, config=None):
        return ProtobufDeserializer(self.Order, config, self.registry())

    def assert_round_trip(self, message_class, value, **members):
        self.create_topic(config={"schema_validation": "payload"})
        message = json_format.ParseDict(value, message_class())
        sent = self.send(ProtobufSerializer(message_class, self.registry()), message).value()
        self.assertEqual(self.receive(ProtobufDeserializer(message_class, None, self.registry())), message)
        self.assert_cli_shows(value, **members)
        name = message_class.DESCRIPTOR.full_name
        said(self.run_cli("produce", self.topic, "--subject", self.subject, "--message", name, typed=json.dumps(value)))
        self.assertEqual(self.client.values(self.topic), [sent, sent])

    def test_a_nested_message_after_a_map_field(self):
        self.assert_round_trip(self.Cart.Line, {"sku": "anchor"}, message="shop.Cart.Line")

    def test_well_known_and_common_types_need_no_reference(self):
        self.assert_round_trip(self.Payment, PAYMENT)
        self.assertEqual([subject for subject in self.call("GET", "/subjects") if subject.startswith("google/")], [])


if __name__ == "__main__":
    packages.require("protoc")
    main()
