"""Random Avro schemas, mutations and values.

A type is a dict as in a schema's JSON, but a union has the type "union" and "branches", and a named type is the same object wherever it
is used. So a mutation of it changes every use.
"""
import copy
import uuid

from registry_scene import TEXTS, random_integer, random_real

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
PROMOTABLE = [["int", "long", "float", "double"], ["bytes", "string"]]
NAMESPACES = ["", "shop", "shop.eu"]
SYMBOLS = ["A", "B", "C", "D", "E"]
# The years 1 to 9999.
FIRST_SECOND, END_SECOND = -62_135_596_800, 253_402_300_800
TIME_RANGES = {
    "date": (FIRST_SECOND // 86_400, END_SECOND // 86_400), "time-millis": (0, 86_400_000), "time-micros": (0, 86_400_000_000),
    **{f"{local}timestamp-{unit}": limits for local in ("", "local-") for unit, limits in [
        ("millis", (FIRST_SECOND * 10**3, END_SECOND * 10**3)), ("micros", (FIRST_SECOND * 10**6, END_SECOND * 10**6)),
        ("nanos", (-2**63, 2**63))]},
}
DEFAULTS = {"null": None, "boolean": True, "int": 7, "long": 7, "float": 0.5, "double": 0.5, "bytes": "\x01", "string": "text",
            "array": [], "map": {}}
JSON_KINDS = {"null": "null", "boolean": "boolean", "array": "array", "map": "object", "record": "object"}


def full_name(node):
    return f"{node['namespace']}.{node['name']}".lstrip(".") if "name" in node else node["type"]


class AvroGenerator:
    """With `unambiguous`, a union has at most one scalar and one object, so JSON determines the branch."""

    def __init__(self, rng, unambiguous=False):
        self.rng = rng
        self._unambiguous = unambiguous
        self._names = 0
        self._complete = []

    def schema(self):
        self._complete = []
        return self._record(3, []) if self.rng.random() < 0.85 else self._type(2, [])

    def _name(self, prefix):
        self._names += 1
        return f"{prefix}{self._names}"

    def _named(self, kind, **more):
        return {"type": kind, "name": self._name(kind.title()), "namespace": self.rng.choice(NAMESPACES), **more}

    def _field(self, depth, parents):
        return {"name": self._name("f"), "type": self._type(depth, parents), "has_default": self.rng.random() < 0.4}

    def _record(self, depth, parents):
        record = self._named("record")
        record["fields"] = [self._field(depth - 1, [*parents, record]) for _ in range(self.rng.randint(0 if parents else 1, 4))]
        return record

    def _type(self, depth, parents):
        rng = self.rng
        kind = rng.choice(["primitive"] * 3 + ["logical", "enum", "fixed", "reused"] +
                          ["record", "record", "array", "map", "union", "union", "recursive"] * (depth > 0))
        # The specification has no way to refer to a type without a namespace from inside one.
        candidates = [node for node in (self._complete if kind == "reused" else parents) if node["namespace"]]
        if kind == "reused" and candidates:
            return rng.choice(candidates)
        if kind == "recursive" and candidates:
            parent = rng.choice(candidates)
            return rng.choice([{"type": "union", "branches": [{"type": "null"}, parent]}, {"type": "array", "items": parent}])
        if kind in ("array", "map"):
            return {"type": kind, "items" if kind == "array" else "values": self._type(depth - 1, parents)}
        if kind == "union":
            branches = [{"type": "null"}] * rng.randint(0, 1) + [self._branch(depth - 1, parents) for _ in range(rng.randint(1, 3))]
            key = (lambda node: JSON_KINDS.get(node["type"])) if self._unambiguous else full_name
            return {"type": "union", "branches": list({key(branch): branch for branch in branches}.values())}
        if kind == "logical":
            return self._logical()
        if kind == "record":
            self._complete.append(self._record(depth, parents))
        elif kind == "enum":
            self._complete.append(self._named("enum", symbols=rng.sample(SYMBOLS, rng.randint(1, 4))))
        elif kind == "fixed":
            self._complete.append(self._named("fixed", size=rng.randint(1, 5)))  # fastavro refuses size 0
        else:
            return {"type": rng.choice(PRIMITIVES)}
        return self._complete[-1]

    def _branch(self, depth, parents):
        while (node := self._type(depth, parents))["type"] == "union":
            pass
        return node

    def _logical(self):
        precision = self.rng.randint(1, 38)
        decimal = {"logicalType": "decimal", "precision": precision, "scale": self.rng.randint(0, precision)}
        times = [{"type": "int" if name in ("date", "time-millis") else "long", "logicalType": name} for name in TIME_RANGES]
        return self.rng.choice([*times, *[{"type": "bytes", **decimal}, self._named("fixed", size=16, **decimal)] * 2,
                                {"type": "string", "logicalType": "uuid"}, self._named("fixed", size=16, logicalType="uuid")])

    def mutated(self, schema):
        schema = copy.deepcopy(schema)
        self._complete = []
        for _ in range(self.rng.randint(1, 3)):
            self._mutate(self.rng.choice(list(nodes_of(schema, set()))))
        return schema

    def _mutate(self, node):
        rng, kind = self.rng, node["type"]
        if "name" in node and rng.random() < 0.3:
            self._rename(node)
        elif rng.random() < 0.15 and "name" not in node:
            old, new = dict(node), self._branch(1, [])
            node.clear()
            node.update(rng.choice([new, {"type": "union", "branches": [new, old]}]) if kind != "union" else {"type": "long"})
        elif kind == "record":
            self._mutate_fields(node["fields"])
        elif kind == "union":
            self._mutate_list(node["branches"], self._branch(1, []))
        elif kind == "enum":
            self._mutate_list(node["symbols"], self._name("S"))
            node["has_default"] = rng.random() < 0.4
        elif kind == "fixed":
            node["size"] += 1
        elif kind in PRIMITIVES:
            node.clear()
            node["type"] = rng.choice(next((group for group in PROMOTABLE if kind in group), PRIMITIVES))

    def _rename(self, node):
        aliases = [[], [node["name"]], [f"{node['namespace']}.{node['name']}"], [f"other.{node['name']}"]]
        namespace = self.rng.choice([node["namespace"], *NAMESPACES])
        # A recursive record keeps a namespace. Without one Avro 1.11 resolves the reference to it, as we do, and 1.12 may not.
        if not namespace and any(inner is node for field in node.get("fields", []) for inner in nodes_of(field["type"], set())):
            namespace = node["namespace"]
        node.update(aliases=self.rng.choice(aliases), namespace=namespace,
                    name=self.rng.choice([node["name"], self._name("Renamed"), self._name("Renamed")]))

    def _mutate_fields(self, fields):
        if not fields or self.rng.random() < 0.6:
            return self._mutate_list(fields, self._field(1, []))
        field = self.rng.choice(fields)
        aliases = self.rng.choice([[], [field["name"]], ["unused", field["name"]], [self.rng.choice(fields)["name"]]])
        field.update(self.rng.choice([{"has_default": not field["has_default"]}, {"name": self._name("f"), "aliases": aliases}]))

    def _mutate_list(self, items, new):
        self.rng.shuffle(items)
        if len(items) > 1 and self.rng.random() < 0.5:
            items.pop()
        elif self.rng.random() < 0.8:
            items.append(new)

    def value(self, node, depth=5):
        """For fastavro's writer, with the schema of `to_json(node, logical=False)`."""
        rng, kind, logical = self.rng, node["type"], node.get("logicalType")
        count = rng.randint(0, 3) if depth > 0 else 0
        if logical in TIME_RANGES:
            first, end = TIME_RANGES[logical]
            return rng.choice([first, end - 1, 0, max(first, -1), rng.randrange(first, end), rng.randrange(end) // 1000 * 1000])
        if logical == "decimal":
            limit = 10 ** rng.randint(0, node["precision"]) - 1
            number = rng.choice([limit, -limit, rng.randint(-limit, limit)])
            return number.to_bytes(node.get("size", number.bit_length() // 8 + 1), "big", signed=True)
        if logical == "uuid":
            return rng.randbytes(16) if kind == "fixed" else str(uuid.UUID(bytes=rng.randbytes(16)))
        if kind == "union":
            branch = rng.choice(node["branches"]) if depth > 0 else node["branches"][0]
            return full_name(branch), self.value(branch, depth - 1)
        return {
            "null": lambda: None, "boolean": lambda: rng.random() < 0.5, "string": lambda: rng.choice(TEXTS),
            "int": lambda: random_integer(rng, 32), "long": lambda: random_integer(rng, 64),
            "float": lambda: random_real(rng, "f"), "double": lambda: random_real(rng, "d"),
            "bytes": lambda: rng.randbytes(rng.randint(0, 70)), "fixed": lambda: rng.randbytes(node["size"]),
            "enum": lambda: rng.choice(node["symbols"]),
            "array": lambda: [self.value(node["items"], depth - 1) for _ in range(count)],
            "map": lambda: {key: self.value(node["values"], depth - 1) for key in rng.sample(TEXTS, count)},
            "record": lambda: {field["name"]: self.value(field["type"], depth - 1) for field in node["fields"]},
        }[kind]()


def nodes_of(node, seen):
    if id(node) not in seen:
        seen.add(id(node))
        yield node
        fields = [field["type"] for field in node.get("fields", [])]
        for child in [*fields, *node.get("branches", []), *(node[key] for key in ("items", "values") if key in node)]:
            yield from nodes_of(child, seen)


def default_of(node, depth=0):
    kind = node["type"]
    if depth > 20:
        raise RecursionError("a record that always contains itself has no value")
    if kind == "union":
        return default_of(node["branches"][0], depth + 1)
    if kind == "record":
        return {field["name"]: default_of(field["type"], depth + 1) for field in node["fields"]}
    if kind == "enum":
        return node["symbols"][0]
    if kind == "fixed":
        return "\0" * node["size"]
    return DEFAULTS[kind]


def to_json(node, logical=True, namespace="", defined=None):
    """The schema. Raises RecursionError if it needs an infinite default."""
    defined = set() if defined is None else defined
    if node["type"] == "union":
        return [to_json(branch, logical, namespace, defined) for branch in node["branches"]]
    if "name" in node and full_name(node) in defined:
        return node["name"] if node["namespace"] == namespace else full_name(node)
    schema = {key: value for key, value in node.items() if key != "has_default" and (logical or key != "logicalType")}
    if "name" in node:
        defined.add(full_name(node))
        if node["namespace"] == namespace:
            del schema["namespace"]
        namespace = node["namespace"]
    if node.get("has_default"):
        schema["default"] = default_of(node)
    for key in schema.keys() & {"items", "values"}:
        schema[key] = to_json(node[key], logical, namespace, defined)
    if "fields" in node:
        schema["fields"] = [{**{key: field[key] for key in ("name", "aliases") if key in field},
                             "type": to_json(field["type"], logical, namespace, defined),
                             **({"default": default_of(field["type"])} if field["has_default"] else {})} for field in node["fields"]]
    return schema["type"] if len(schema) == 1 else schema
