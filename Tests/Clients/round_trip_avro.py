"""Seeded Avro schemas of several files, and their values as a library takes them and as JSON."""

import datetime
import decimal
import struct
import uuid
from collections.abc import Callable
from typing import NamedTuple

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
# The base type, the unit, the range, and what the number is added to.
TIMES = {
    "date": ("int", "days", 700_000, EPOCH.date()),
    "timestamp-millis": ("long", "milliseconds", 2**42, EPOCH),
    "timestamp-micros": ("long", "microseconds", 2**52, EPOCH),
    "local-timestamp-micros": ("long", "microseconds", 2**52, EPOCH.replace(tzinfo=None)),
    "time-millis": ("int", "milliseconds", 86_400_000, None),
    "time-micros": ("long", "microseconds", 86_400_000_000, None),
}


class Type(NamedTuple):
    """`draw` gives a value for fastavro, and the JSON that stands for it."""

    label: str
    schema: object
    draw: Callable


class Schemas:
    """`defined` has each named type, which names the others that it uses; the last is the root."""

    def __init__(self, rng):
        self.rng, self.defined, self.known, self.names = rng, {}, [], 0
        self.root = self.record(0, 8)

    def name(self):
        self.names += 1
        return f"{self.rng.choice(['shop', 'shop.parts', 'other'])}.N{self.names}"

    def define(self, name, definition, draw):
        space, _, short = name.rpartition(".")
        self.defined[name] = {"name": short, "namespace": space, **definition}
        self.known.append(Type(name, name, draw))
        return self.known[-1]

    def type(self, depth, in_union=False):
        makers = [self.primitive, self.primitive, self.decimal, self.time, self.uuid, self.enum]
        makers += [lambda: self.rng.choice(self.known)] * bool(self.known)
        if depth < 3:
            makers += [lambda: self.record(depth + 1, 3)] * 2
            makers += [lambda: self.map(depth + 1), lambda: self.array(depth + 1)]
            makers += [lambda: self.union(depth + 1)] * (not in_union)
        return self.rng.choice(makers)()

    def integer(self, bound):
        return self.rng.choice([0, -1, -bound, bound - 1, self.rng.randrange(-bound, bound)])

    def text(self):
        letters = 'a1."\\\n\x7fé\u0301\u202e😀'
        return "".join(self.rng.choices(letters, k=self.rng.randrange(5)))

    def primitive(self):
        rng = self.rng
        makers = {
            "boolean": lambda: rng.random() < 0.5,
            "int": lambda: self.integer(2**31),
            "long": lambda: self.integer(2**63),
            "float": lambda: Single(struct.unpack("f", struct.pack("f", rng.gauss() * 1e6))[0]),
            "double": lambda: rng.gauss() * 10.0 ** rng.randint(-300, 300),
            "string": self.text,
            "bytes": lambda: rng.randbytes(rng.randrange(5)),
        }
        name = rng.choice(list(makers))

        def draw():
            value = makers[name]()
            return value, value.decode("latin-1") if name == "bytes" else value

        return Type(name, name, draw)

    def decimal(self):
        precision = self.rng.choice([1, 4, 10, 18, 19, 38])
        scale = self.rng.randint(0, precision)
        logical = {"logicalType": "decimal", "precision": precision, "scale": scale}

        def draw():
            largest = 10 ** self.rng.randint(1, precision) - 1
            value = decimal.Decimal(f"{self.integer(largest)}e-{scale}")
            return value, value

        if self.rng.random() < 0.5:
            return Type("bytes", {"type": "bytes", **logical}, draw)
        size = (10**precision).bit_length() // 8 + self.rng.choice([1, 1, 4])
        return self.define(self.name(), {"type": "fixed", "size": size, **logical}, draw)

    def time(self):
        name = self.rng.choice(list(TIMES))
        base, unit, bound, start = TIMES[name]

        def draw():
            number = self.integer(bound) if start else self.integer(bound) % bound
            span = datetime.timedelta(**{unit: number})
            return start + span if start else (EPOCH + span).time(), number

        return Type(base, {"type": base, "logicalType": name}, draw)

    def uuid(self):
        def draw():
            value = uuid.UUID(bytes=self.rng.randbytes(16))
            return value, str(value)

        return Type("string", {"type": "string", "logicalType": "uuid"}, draw)

    def enum(self):
        symbols = self.rng.sample("ABCDE", 3)
        definition = {"type": "enum", "symbols": symbols}
        return self.define(self.name(), definition, lambda: (self.rng.choice(symbols),) * 2)

    def array(self, depth):
        items = self.type(depth)

        def draw():
            pairs = [items.draw() for _ in range(self.rng.randrange(3))]
            return [value for value, _ in pairs], [shown for _, shown in pairs]

        return Type("array", {"type": "array", "items": items.schema}, draw)

    def map(self, depth):
        values = self.type(depth)

        def draw():
            return split({self.text(): values.draw() for _ in range(self.rng.randrange(3))})

        return Type("map", {"type": "map", "values": values.schema}, draw)

    def union(self, depth):
        drawn = [Type("null", "null", None), *(self.type(depth, True) for _ in range(3))]
        branches = list({one.label: one for one in self.rng.sample(drawn, 3)}.values())

        def draw():
            branch = self.rng.choice(branches)
            if branch.label == "null":
                return None, None
            value, shown = branch.draw()
            return (branch.label, value), {branch.label: shown}

        return Type("union", [branch.schema for branch in branches], draw)

    def record(self, depth, count):
        name = self.name()
        fields = {f"f{n}": self.type(depth) for n in range(self.rng.randint(count // 2, count))}
        listed = [{"name": key, "type": type.schema} for key, type in fields.items()]
        return self.define(
            name,
            {"type": "record", "fields": listed},
            lambda: split({key: type.draw() for key, type in fields.items()}),
        )

    def written_out(self, name, referenced=()):
        """The type with all that it uses but `referenced`, and those of them that it names."""
        seen, used = set(), []

        def render(schema):
            if isinstance(schema, list):
                return [render(branch) for branch in schema]
            if isinstance(schema, dict):
                inner = ("type", "items", "values", "fields")
                return schema | {key: render(schema[key]) for key in inner if key in schema}
            if schema not in self.defined or schema in seen:
                return schema
            seen.add(schema)
            if schema != name and schema in referenced:
                used.append(schema)
                return schema
            return render(self.defined[schema])

        return render(name), used


class Single(float):
    """A value of 32 bits, which is printed with the fewest digits that name it."""


def split(pairs):
    return tuple({key: pair[side] for key, pair in pairs.items()} for side in (0, 1))


def same(printed, expected):
    """`printed` is JSON that was parsed with exact numbers."""
    if isinstance(expected, dict):
        return printed.keys() == expected.keys() and all(
            same(printed[key], expected[key]) for key in expected
        )
    if isinstance(expected, list):
        return len(printed) == len(expected) and all(map(same, printed, expected))
    if isinstance(expected, Single):
        return struct.pack("f", float(printed)) == struct.pack("f", expected)
    return (float(printed) if isinstance(expected, float) else printed) == expected
