"""Every type of Avro, Protobuf and JSON Schema, with seeded values and what a table makes of them.

fastavro, the protobuf package and `json` encode the values.
"""

import base64
import datetime
import decimal
import io
import json
import math
import pathlib
import struct
import tempfile
import uuid

import fastavro
from google.protobuf import json_format, message_factory

from round_trip_protobuf import compiled, index_bytes
from table_values import Field, Format, Type, struct_of, structs

EPOCH = datetime.datetime(1970, 1, 1)
# The years 1 to 9999.
FIRST_SECOND, END_SECOND = -62_135_596_800, 253_402_300_800


def integer(rng, low, high):
    near_zero = max(low, min(high, rng.randint(-300, 300)))
    return rng.choice([low, high, max(low, 0), near_zero, rng.randint(low, high)])


def signed(rng, bits):
    return integer(rng, -(2 ** (bits - 1)), 2 ** (bits - 1) - 1)


def real(rng, code):
    """Of the `struct` module's type `f` or `d`."""
    any_bits = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
    return rng.choice([0.0, -0.0, 1.5, math.inf, -math.inf, math.nan, *[any_bits] * 6])


def text(rng):
    return "".join(rng.choices('ab Z9"\\\n\x7fé€😀', k=rng.choice([0, 1, 3, 8, 150])))


def binary(rng):
    return rng.randbytes(rng.choice([0, 1, 5, 200]))


def document(rng):
    """Any JSON but null."""
    return rng.choice([True, 1.5, -7, text(rng), [], {}, [1, None, "a"], {"a": {"b": [False]}}])


def same(value):
    return value, value


def instant(micros, zone=datetime.UTC):
    return (EPOCH + datetime.timedelta(microseconds=micros)).replace(tzinfo=zone)


class Documents(Format):
    """For the formats whose encoders take dictionaries, lists and `None`."""

    def with_presence(self, type):
        type.presence = type.presence or self.rng.choice(self.presences)
        return type

    def value(self, type):
        if type.presence not in (None, "own") and self.rng.random() < 0.2:
            return None, None
        if type.draw:
            return type.draw()
        if type.kind == "struct":
            drawn = [(field, *self.value(field.type)) for field in type.fields]
            datum = {field.name: datum for field, datum, _ in drawn}
            return self.finished(datum), {field.identity: value for field, _, value in drawn}
        count = self.rng.randint(0, 3)
        if type.kind == "list":
            drawn = [self.value(type.element) for _ in range(count)]
            return [datum for datum, _ in drawn], [value for _, value in drawn]
        keys = dict.fromkeys(text(self.rng) for _ in range(count))
        drawn = [(key, *self.value(type.element)) for key in keys]
        return {key: datum for key, datum, _ in drawn}, [(key, value) for key, _, value in drawn]

    def finished(self, datum):
        return datum


class Avro(Documents):
    name = "AVRO"
    presences = (None, "null first", "null last")

    def catalog(self):
        rng = self.rng
        symbols = ["A", "b", "C_3"]
        enum = {"type": "enum", "name": self.unique("Enum"), "symbols": symbols}
        empty = {"type": "record", "name": self.unique("Empty"), "fields": []}
        nanos = lambda: same(signed(rng, 64))  # noqa: E731
        return {
            "null": Type("string", "null", lambda: (None, None), presence="own"),
            "boolean": Type("boolean", "boolean", lambda: same(rng.random() < 0.5)),
            "int": Type("int", "int", lambda: same(signed(rng, 32)), wider="long"),
            "long": Type("long", "long", lambda: same(signed(rng, 64))),
            "float": Type("float", "float", lambda: same(real(rng, "f")), wider="double"),
            "double": Type("double", "double", lambda: same(real(rng, "d"))),
            "string": Type("string", "string", lambda: same(text(rng))),
            "bytes": Type("binary", "bytes", lambda: same(binary(rng))),
            "fixed": Type("binary", self.fixed(3), lambda: same(rng.randbytes(3))),
            "enum": Type("string", enum, lambda: same(rng.choice(symbols))),
            "empty": Type("json", empty, lambda: same({})),
            "decimal 9": self.decimal({"type": "bytes"}, 9, 2, wider="decimal 18"),
            "decimal 18": self.decimal(self.fixed(8), 18, 2, wider="decimal 30"),
            "decimal 30": self.decimal({"type": "bytes"}, 30, 2),
            "decimal 38": self.decimal(self.fixed(20), 38, rng.choice([0, 10, 38])),
            "decimal 60": self.decimal({"type": "bytes"}, 60, 5),
            "big-decimal": Type("string", logical("bytes", "big-decimal"), self.big_decimal),
            "uuid": Type("string", logical("string", "uuid"), lambda: same(str(self.uuid()))),
            "fixed uuid": Type(
                "string",
                self.fixed(16) | {"logicalType": "uuid"},
                lambda: ((value := self.uuid()).bytes, str(value)),
            ),
            "date": self.time("date", "int", "date", 86_400_000_000),
            "time-millis": self.time("time", "int", "time-millis", 1000),
            "time-micros": self.time("time", "long", "time-micros", 1),
            "timestamp-millis": self.time("timestamptz", "long", "timestamp-millis", 1000),
            "timestamp-micros": self.time("timestamptz", "long", "timestamp-micros", 1),
            "local millis": self.time("timestamp", "long", "local-timestamp-millis", 1000),
            "local micros": self.time("timestamp", "long", "local-timestamp-micros", 1),
            "timestamp-nanos": Type("long", logical("long", "timestamp-nanos"), nanos),
            "local nanos": Type("long", logical("long", "local-timestamp-nanos"), nanos),
            "duration": self.duration(),
            "union": self.union(),
            "recursive": self.recursive(),
        }

    def fixed(self, size):
        return {"type": "fixed", "name": self.unique("Fixed"), "size": size}

    def uuid(self):
        return uuid.UUID(bytes=self.rng.randbytes(16))

    def decimal(self, base, precision, scale, wider=None):
        def draw():
            loses = precision <= 38 and self.loses()
            largest = 10**precision - 1
            unscaled = largest + 1 if loses else integer(self.rng, -largest, largest)
            size = base.get("size", unscaled.bit_length() // 8 + 1)
            value = decimal.Decimal(f"{unscaled}e-{scale}")
            held = None if loses else value if precision <= 38 else f"{value:f}"
            return unscaled.to_bytes(size, "big", signed=True), held

        schema = base | {"logicalType": "decimal", "precision": precision, "scale": scale}
        kind = f"decimal({precision}, {scale})" if precision <= 38 else "string"
        return Type(kind, schema, draw, wider=wider)

    def big_decimal(self):
        unscaled, scale, encoded = signed(self.rng, 200), self.rng.randint(0, 70), io.BytesIO()
        fastavro.schemaless_writer(encoded, "bytes", unscaled.to_bytes(25, "big", signed=True))
        fastavro.schemaless_writer(encoded, "int", scale)
        return encoded.getvalue(), f"{decimal.Decimal(f'{unscaled}e-{scale}'):f}"

    def time(self, kind, base, name, micros_per_unit):
        seconds = (0, 86_400) if kind == "time" else (FIRST_SECOND, END_SECOND)
        first, end = (second * 10**6 // micros_per_unit for second in seconds)

        def draw():
            if self.loses():
                return self.rng.choice([first - 1, end]), None
            units = integer(self.rng, first, end - 1)
            time = instant(units * micros_per_unit, datetime.UTC if kind == "timestamptz" else None)
            return units, {"date": time.date(), "time": time.time()}.get(kind, time)

        return Type(kind, logical(base, name), draw)

    def duration(self):
        names = ["months", "days", "milliseconds"]

        def draw():
            parts = [integer(self.rng, 0, 2**32 - 1) for _ in names]
            return struct.pack("<3I", *parts), dict(zip(names, parts, strict=True))

        schema = self.fixed(12) | {"logicalType": "duration"}
        return struct_of(schema, draw, **{name: Type("long") for name in names})

    def union(self):
        name = self.unique("Branch")
        record = {"type": "record", "name": name, "fields": [{"name": "x", "type": "int"}]}

        def draw():
            branches = {"long": signed(self.rng, 64), "string": text(self.rng), "array": [1.5]}
            chosen = self.rng.choice([*branches.items(), (name, {"x": 7}), None])
            return chosen, chosen and dict([chosen])

        type = struct_of(
            ["long", "null", "string", {"type": "array", "items": "double"}, record],
            draw,
            long=Type("long"),
            string=Type("string"),
            array=Type("list", element=Type("double")),
            **{name: struct_of(None, None, x=Type("int"))},
        )
        type.presence = "own"
        return type

    def recursive(self):
        name = self.unique("Node")
        fields = [{"name": "n", "type": "int"}, {"name": "next", "type": ["null", name]}]

        def draw():
            datum = printed = None
            for n in range(self.rng.randint(0, 3)):
                datum = {"n": n, "next": datum}
                # Avro's JSON encoding names the branch of a union.
                printed = {"n": n, "next": printed and {name: printed}}
            return {"n": -1, "next": datum}, {"n": -1, "next": printed}

        schema = {"type": "record", "name": name, "fields": fields}
        return struct_of(schema, draw, n=Type("int"), next=Type("json"))

    def schema(self, type):
        if type.draw:
            schema = type.schema
        elif type.kind == "struct":
            fields = [
                {"name": field.name, "type": self.schema(field.type), "aliases": [*field.aliases]}
                for field in type.fields
            ]
            schema = {"type": "record", "name": type.schema, "fields": fields}
        elif type.kind == "list":
            schema = {"type": "array", "items": self.schema(type.element)}
        else:
            schema = {"type": "map", "values": self.schema(type.element)}
        unions = {"null first": ["null", schema], "null last": [schema, "null"]}
        return unions.get(type.presence, schema)

    def text(self, root):
        return json.dumps(self.schema(root))

    def encode(self, root):
        (datum, value), payload = self.value(root), io.BytesIO()
        fastavro.schemaless_writer(payload, self.schema(root), datum)
        return payload.getvalue(), value


def logical(type, name):
    return {"type": type, "logicalType": name}


class JSONSchema(Documents):
    name = "JSON"
    presences = (None, "type list", "oneOf", "anyOf")
    can_rename = False
    odd_names = (*Format.odd_names, "a.b", "with space", "größe", "$")

    def catalog(self):
        rng = self.rng
        number = lambda: rng.choice([0.1, -0.0, 5e-324, 1e308, rng.uniform(-9, 9)])  # noqa: E731
        free = lambda: same(document(rng))  # noqa: E731
        choice = lambda *values: lambda: same(rng.choice(values))  # noqa: E731
        variants = [{"type": "object", "properties": {name: {}}} for name in "ab"]
        parts = [{"properties": {"p": {"type": "integer"}}}, {"properties": {"q": {"const": "x"}}}]
        return {
            "null": Type("string", {"type": "null"}, choice(None), presence="own"),
            "boolean": self.checked("boolean", "boolean", lambda: rng.random() < 0.5, "true"),
            "integer": self.checked("long", "integer", lambda: signed(rng, 64), 2**63, 0.5),
            "number": self.checked("double", "number", number, 2**53 + 1, "1"),
            "string": self.checked("string", "string", lambda: text(rng), 1, ["a"]),
            "whole float": Type("long", {"type": "integer"}, lambda: (1e15, 10**15)),
            "integer as number": Type("double", {"type": "number"}, lambda: (3, 3.0)),
            "enum": Type("string", {"enum": ["a", "b"]}, choice("a", "b")),
            "anything": Type("json", {}, free),
            "two types": Type("json", {"type": ["string", "integer"]}, choice("1", 1)),
            "free object": Type("json", {"type": "object"}, choice({}, {"a": [1, None]})),
            "free array": Type("json", {"type": "array"}, choice([], [1, "a"])),
            "tuple": Type("json", {"type": "array", "items": [{"type": "string"}]}, choice(["a"])),
            "variants": Type("json", {"anyOf": variants}, choice({"a": 1}, {"b": 2})),
            "reference": Type("long", {"$ref": "#/definitions/count"}, choice(0, 7)),
            "allOf": struct_of(
                {"allOf": [{"type": "object"}, *parts]},
                choice({"p": 1, "q": "x"}, {"p": 2}, {}),
                p=Type("long"),
                q=Type("string"),
            ),
            "recursive": struct_of(
                {"$ref": "#/definitions/node"},
                choice({"n": 1}, {"n": 1, "next": {"n": 2, "next": {}}}),
                n=Type("long"),
                next=Type("json"),
            ),
        }

    def checked(self, kind, name, draw, *wrong):
        def draw_or_lose():
            return (self.rng.choice(wrong), None) if self.loses() else same(draw())

        return Type(kind, {"type": name}, draw_or_lose)

    def finished(self, datum):
        """Properties come in any order, and a null one may be missing."""
        members = [one for one in datum.items() if one[1] is not None or self.rng.random() < 0.5]
        members += [("unknown", 1)] * self.loses()
        return dict(self.rng.sample(members, len(members)))

    def schema(self, type):
        if type.draw:
            schema = type.schema
        elif type.kind == "struct":
            properties = {field.name: self.schema(field.type) for field in type.fields}
            schema = {"type": "object", "properties": properties}
        elif type.kind == "list":
            schema = {"type": "array", "items": self.schema(type.element)}
        else:
            schema = {"type": "object", "additionalProperties": self.schema(type.element)}
        if type.presence == "type list" and isinstance(schema.get("type"), str):
            return schema | {"type": [schema["type"], "null"]}
        if type.presence in (None, "own"):
            return schema
        return {type.presence.replace("type list", "anyOf"): [{"type": "null"}, schema]}

    def text(self, root):
        node = {"n": {"type": "integer"}, "next": {"$ref": "#/definitions/node"}}
        definitions = {"count": {"type": "integer"}, "node": {"type": "object", "properties": node}}
        draft = "http://json-schema.org/draft-07/schema#"
        return json.dumps(self.schema(root) | {"$schema": draft, "definitions": definitions})

    def encode(self, root):
        datum, value = self.value(root)
        return json.dumps(datum, ensure_ascii=self.rng.random() < 0.5).encode(), value


class Proto3(Format):
    """A datum is in Protobuf's JSON mapping, and a scalar's `schema` is its name."""

    name, syntax = "PROTOBUF", "proto3"
    presences = (None, None, "optional", "oneof")
    definitions = """
        enum Color { NONE = 0; RED = 1; MINUS = -5; }
        message Empty {}
        message Node { optional int32 n = 1; optional Node next = 2; }
    """
    DEFAULTS = {"boolean": False, "float": 0.0, "double": 0.0, "string": "", "binary": b""}

    def __init__(self, rng):
        super().__init__(rng)
        self.classes, self.position = {}, rng.randint(0, 1)

    def scalars(self):
        rng, wide = self.rng, "decimal(20, 0)"

        def number(code):
            value = real(rng, code)
            return value if math.isfinite(value) else json.dumps(value), value

        def blob():
            value = binary(rng)
            return base64.b64encode(value).decode(), value

        def whole(kind, name, low, high, wider=None):
            return Type(kind, name, lambda: (str(n := integer(rng, low, high)), n), wider=wider)

        types = [
            Type("boolean", "bool", lambda: same(rng.random() < 0.5)),
            Type("float", "float", lambda: number("f"), wider="double"),
            Type("double", "double", lambda: number("d")),
            Type("string", "string", lambda: same(text(rng))),
            Type("binary", "bytes", blob),
        ]
        for name in ["int", "sint", "sfixed"]:
            types.append(whole("int", f"{name}32", -(2**31), 2**31 - 1, f"{name}64"))
            types.append(whole("long", f"{name}64", -(2**63), 2**63 - 1))
        for name in ["uint", "fixed"]:
            types.append(whole("long", f"{name}32", 0, 2**32 - 1))
            types.append(whole(wide, f"{name}64", 0, 2**64 - 1))
        return {type.schema: type for type in types}

    def catalog(self):
        rng, types = self.rng, self.scalars()
        for name in "Bool Float Double String Bytes Int32 Int64 UInt32 UInt64".split():
            scalar = types[name.lower()]
            types[name] = Type(scalar.kind, f"google.protobuf.{name}Value", scalar.draw)
        chain = {"n": 2, "next": {"n": 3}}
        packed = {"@type": "type.googleapis.com/google.protobuf.Duration", "value": "1s"}
        return types | {
            "enum": Type("string", "Color", self.color),
            "empty": Type("json", "Empty", lambda: same({})),
            "Timestamp": Type("timestamptz", "google.protobuf.Timestamp", self.timestamp),
            "Struct": Type("json", "google.protobuf.Struct", lambda: same({"a": document(rng)})),
            "ListValue": Type("json", "google.protobuf.ListValue", lambda: same([document(rng)])),
            "Value": Type("json", "google.protobuf.Value", lambda: same(document(rng))),
            "Duration": message(
                "google.protobuf.Duration",
                lambda: ("-3.000000001s", {1: -3, 2: -1}),
                seconds=Type("long"),
                nanos=Type("int"),
            ),
            "FieldMask": message(
                "google.protobuf.FieldMask",
                lambda: ("a.b,c", {1: ["a.b", "c"]}),
                paths=Type("list", element=Type("string")),
            ),
            "Any": message(
                "google.protobuf.Any",
                lambda: (packed, {1: packed["@type"], 2: b"\x08\x01"}),
                type_url=Type("string"),
                value=Type("binary"),
            ),
            "recursive": message(
                "Node",
                lambda: rng.choice([({}, {}), ({"n": 1, "next": chain}, {1: 1, 2: chain})]),
                n=Type("int"),
                next=Type("json"),
            ),
        }

    def color(self):
        # The protobuf package refuses an unknown number for proto2.
        if self.syntax == "proto3" and self.loses():
            return 99, None
        return same(self.rng.choice(["NONE", "RED", "MINUS"]))

    def timestamp(self):
        time = instant(integer(self.rng, FIRST_SECOND * 10**6, END_SECOND * 10**6 - 1))
        micros = time.replace(tzinfo=None).isoformat(timespec="microseconds")
        return micros + ("999Z" if self.loses() else "Z"), time

    def with_presence(self, type):
        type.presence = self.rng.choice(self.presences)
        return type

    def field(self, type, name=None):
        field = super().field(type, name)
        field.identity = next(self.numbers)
        return field

    def map_key(self):
        scalars = self.scalars()
        return scalars[self.rng.choice(sorted(scalars.keys() - {"float", "double", "bytes"}))]

    def collection(self, kind, element):
        return super().collection(kind, self.struct([element]) if element.element else element)

    def reorder(self, struct):
        """The columns are in the order of the numbers, whatever the text's order."""

    def add(self, struct, name=None):
        struct.fields.append(self.field(self.nested(self.leaf()), name))

    def clash(self, struct):
        """proto3 refuses names that differ only in case."""
        if "kafka_offset" not in self.used_names:
            self.add(struct, "kafka_offset")

    def declaration(self, field):
        type, options = field.type, ""
        if type.kind == "map":
            declared = f"map<{type.key.schema}, {type.element.schema}>"
        elif type.kind == "list":
            declared = f"repeated {type.element.schema}"
            if type.element.schema in self.scalars().keys() - {"string", "bytes"}:
                options = f" [packed = {json.dumps(field.identity % 3 == 0)}]"
        elif type.presence in ("optional", "required"):
            declared = f"{type.presence} {type.schema}"
        else:
            declared = type.schema
        return f"{declared} {field.name} = {field.identity}{options};"

    def text(self, root):
        names = ["any", "duration", "field_mask", "struct", "timestamp", "wrappers"]
        lines = [f'syntax = "{self.syntax}";']
        lines += [f'import "google/protobuf/{name}.proto";' for name in names]
        lines += ["message First {}"] * self.position
        for type in structs(root):
            fields = self.rng.sample(type.fields, len(type.fields))
            members = " ".join(self.declaration(field) for field in fields if in_oneof(field))
            others = " ".join(self.declaration(field) for field in fields if not in_oneof(field))
            oneof = members and f"oneof choice {{ {members} }}"
            lines.append(f"message {type.schema} {{ {others} {oneof} }}")
        text = "\n".join([*lines, self.definitions])
        with tempfile.TemporaryDirectory() as folder:
            pool = compiled({"table.proto": text}, pathlib.Path(folder))
        descriptor = pool.FindMessageTypeByName(root.schema)
        self.classes[id(root)] = message_factory.GetMessageClass(descriptor), pool
        return text

    def missing(self, type):
        """The value of a field that the message lacks."""
        if type.element:
            return []
        if type.presence or type.schema not in [*self.scalars(), "Color"]:
            return None
        return "NONE" if type.schema == "Color" else self.DEFAULTS.get(type.kind, 0)

    def value(self, type):
        if type.draw:
            return type.draw()
        if type.kind == "struct":
            chosen = self.rng.choice([None, *filter(in_oneof, type.fields)])
            datum, value = {}, {}
            for field in type.fields:
                is_set = field.type.presence == "required" or self.rng.random() < 0.8
                if field is chosen if in_oneof(field) else is_set:
                    datum[field.name], value[field.identity] = self.value(field.type)
                else:
                    value[field.identity] = self.missing(field.type)
            return datum, value
        count = self.rng.randint(0, 3)
        if type.kind == "list":
            drawn = [self.value(type.element) for _ in range(count)]
            return [datum for datum, _ in drawn], [value for _, value in drawn]
        keys = dict(type.key.draw() for _ in range(count))
        drawn = [(name, key, *self.value(type.element)) for name, key in keys.items()]
        spelled = lambda name: name if isinstance(name, str) else json.dumps(name)  # noqa: E731
        return {spelled(one[0]): one[2] for one in drawn}, [(one[1], one[3]) for one in drawn]

    def encode(self, root):
        """The fields come in any order, as a concatenation of messages."""
        (datum, value), (message_class, pool) = self.value(root), self.classes[id(root)]
        parts = [
            json_format.ParseDict({name: one}, message_class(), descriptor_pool=pool)
            for name, one in datum.items()
        ]
        parts = [part.SerializePartialToString() for part in parts]
        # No schema has a field 1 in its root.
        parts += [b"\x08\x01"] * self.loses()
        self.rng.shuffle(parts)
        return index_bytes((self.position,)) + b"".join(parts), value


class Proto2(Proto3):
    syntax = "proto2"
    presences = ("optional", "optional", "required", "oneof")
    definitions = (
        Proto3.definitions
        + """
        message Grouped { repeated group Item = 1 { optional sint32 a = 1 [default = 4]; } }
        message Extended { optional bool flag = 1; extensions 2 to 9; }
        extend Extended { optional string note = 2; }
        """
    )
    clash = Format.clash

    def catalog(self):
        return super().catalog() | {
            "group": message(
                "Grouped",
                lambda: ({"item": [{"a": -1}, {}]}, {1: [{1: -1}, {}]}),
                item=Type("list", element=message(None, None, a=Type("int"))),
            ),
            "extension": message(
                "Extended",
                lambda: ({"[note]": "x"}, {2: "x"}),
                **{"flag": Type("boolean"), "[note]": Type("string")},
            ),
        }


def message(name, draw, **fields):
    """A catalog's message, whose fields have the numbers from 1."""
    numbered = [Field(*field, number) for number, field in enumerate(fields.items(), 1)]
    return Type("struct", name, draw, numbered)


def in_oneof(field):
    return field.type.presence == "oneof" and not field.type.element


FORMATS = {"avro": Avro, "proto3": Proto3, "proto2": Proto2, "json": JSONSchema}
