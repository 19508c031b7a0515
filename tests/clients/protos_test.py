"""The public protos as five languages see them: names that clash, and the test vectors."""

import collections
import importlib
import json
import keyword
import pathlib
import sys
import unittest

from google.protobuf import descriptor_pb2, json_format, symbol_database

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "client/python")]

import partitioner  # noqa: E402
from flotilla.client import _addresses  # noqa: E402

Field = descriptor_pb2.FieldDescriptorProto
FILES = [
    descriptor_pb2.FileDescriptorProto.FromString(
        importlib.import_module(f"flotilla.v1.{path.stem}_pb2").DESCRIPTOR.serialized_pb
    )
    for path in sorted(ROOT.glob("proto/flotilla/v1/*.proto"))
]

CPP_WORDS = """alignas alignof and asm assert auto bool break case catch char class concept const constexpr continue
    default delete do double else enum errno explicit export extern false float for friend goto if inline int linux long
    major minor mutable namespace new not operator or private protected public register requires return short signed
    sizeof static stderr stdin stdout struct switch template this throw true try typedef typename union unix unsigned
    using virtual void volatile while xor""".split()
JAVA_WORDS = """abstract assert break case catch class continue default do final finally import native new package
    return switch synchronized throw try""".split()
# What the language or its generated code has already: in a message, as a type, and in a stub.
TAKEN_MEMBERS = {
    "C++": [*CPP_WORDS, "descriptor", "default_instance", "swap", "unknown_fields"],
    "Go": "Descriptor Marshal ProtoMessage ProtoReflect Reset String Unmarshal".split(),
    "Java": "getAllFields getCachedSize getClass getDefaultInstance getDescriptor getSerializedSize".split(),
    "Node": "constructor hasOwnProperty then toJSON toString valueOf".split(),
    "Python": [*keyword.kwlist, "self"],
}
TAKEN_TYPES = {
    "Java": """Boolean Byte Class Double Enum Error Exception Float Integer Iterable Long Math Module Number Object
        Override Package Process Record Runnable Runtime String System Thread Throwable Void""".split(),
    "Node": "AsyncGenerator AsyncIterable Buffer CallOptions Calls Input Iterable Promise".split(),
    "Python": keyword.kwlist,
}
TAKEN_CALLS = {"Java": [*JAVA_WORDS, "build", "getChannel", "notify", "wait"], "Node": TAKEN_MEMBERS["Node"]}

# These are released, so they stay. proto/README.md says what to write instead.
RELEASED = {"Java: CheckSafeToStopResponse.getPartitionsAtRiskCount", "Java: Error", "Java: Record"}


def camel(name):
    return "".join(part.capitalize() for part in name.split("_"))


def lower_first(name):
    return name[0].lower() + name[1:]


def members_of_field(field):
    name, repeated = field.name, field.label == Field.LABEL_REPEATED
    of_type = {Field.TYPE_STRING: ["Bytes"], Field.TYPE_ENUM: ["Value"], Field.TYPE_MESSAGE: ["Builder"]}
    java = ["", *(["List", "Count", "Map"] if repeated else []), *of_type.get(field.type, [])]
    cpp = ["{}", "clear_{}", "set_{}", "mutable_{}", *(["{}_size", "add_{}"] if repeated else ["has_{}", "release_{}"])]
    return {
        "C++": [form.format(name) for form in cpp],
        "Go": [camel(name), f"Get{camel(name)}"],
        "Java": [f"get{camel(name)}{ending}" for ending in java],
        "Node": [lower_first(camel(name))],
        "Python": [name],
    }


def members_of_oneof(name):
    return {
        "C++": [f"{name}_case", f"clear_{name}"],
        "Go": [camel(name), f"Get{camel(name)}"],
        "Java": [f"get{camel(name)}Case"],
        "Node": [lower_first(camel(name))],
    }


def twice(taken, names):
    return [name for name, count in collections.Counter(names).items() if count > 1 or name in taken]


def clashes_in(message):
    members = [members_of_field(field) for field in message.field]
    members += [members_of_oneof(oneof.name) for oneof in message.oneof_decl if not oneof.name.startswith("_")]
    for language, taken in TAKEN_MEMBERS.items():
        names = [name for member in members for name in member.get(language, [])]
        yield from (f"{language}: {message.name}.{name}" for name in twice(taken, names))
    for nested in message.nested_type:
        yield from clashes_in(nested)


def clashes(files):
    found = {clash for file in files for message in file.message_type for clash in clashes_in(message)}
    types = [one.name for file in files for one in [*file.message_type, *file.enum_type]]
    found |= {f"{language}: {name}" for language, taken in TAKEN_TYPES.items() for name in twice(taken, types)}
    calls = [lower_first(call.name) for file in files for service in file.service for call in service.method]
    found |= {f"Java: {name}()" for name in calls if name in TAKEN_CALLS["Java"]}
    return found | {f"Node: {name}()" for name in twice(TAKEN_CALLS["Node"], calls)}  # all calls are in one object


class NamesTest(unittest.TestCase):
    def test_no_new_name_clashes(self):
        self.assertEqual(clashes(FILES), RELEASED)

    def test_a_clash_is_found_in_each_language(self):
        fields = [{"name": name} for name in ("items_size", "items_list", "reset", "from", "value_of")]
        file = descriptor_pb2.FileDescriptorProto(
            message_type=[{"name": "M", "field": [{"name": "items", "label": Field.LABEL_REPEATED}, *fields]}],
            enum_type=[{"name": "Thread"}],
            service=[{"name": name, "method": [{"name": "Get"}]} for name in "AB"],
        )
        members = {"C++: M.items_size", "Java: M.getItemsList", "Go: M.Reset", "Python: M.from", "Node: M.valueOf"}
        self.assertEqual(clashes([file]), members | {"Java: Thread", "Node: get()"})


class VectorsTest(unittest.TestCase):
    def vectors(self, name):
        lines = (ROOT / f"client/vectors/{name}.jsonl").read_text(encoding="utf-8").splitlines()
        self.assertTrue(lines)
        return map(json.loads, lines)

    def test_messages(self):
        for vector in self.vectors("messages"):
            kind = symbol_database.Default().GetSymbol(f"flotilla.v1.{vector['type']}")
            self.assertEqual(json_format.ParseDict(vector["json"], kind()).SerializeToString().hex(), vector["hex"])

    def test_partitions(self):
        for vector in self.vectors("partitions"):
            hashed = partitioner.murmur2(vector["key"].encode())
            self.assertEqual(hashed % 2**32, vector["murmur2"] % 2**32)
            for count, partition in vector["partition_of"].items():
                self.assertEqual((hashed & 0x7FFFFFFF) % int(count), partition)

    def test_addresses(self):
        for vector in self.vectors("addresses"):
            if vector["means"] is None:
                self.assertRaises(ValueError, _addresses, vector["typed"])
            else:
                self.assertEqual(_addresses(vector["typed"]), vector["means"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
