"""Seeded histories of schemas with values, and the columns and rows that a table must then have.

table_formats.py has each format's types and encoder. The model here knows which field of one
version is which field of another, so it does not depend on how the broker finds that out.
"""

import copy
import dataclasses
import datetime
import itertools
import json
import re

KAFKA_COLUMNS = ["partition", "offset", "timestamp", "key", "headers", "value", "error"]
KAFKA_COLUMNS = [f"kafka_{name}" for name in KAFKA_COLUMNS]


@dataclasses.dataclass
class Type:
    """`kind` is Iceberg's name of a primitive type, or json, struct, list or map.

    A type with `draw` is one of a format's catalog, and no change reaches into it. `draw` returns
    a datum for the format's encoder, and the value that the table must have. A struct's value is
    a dictionary by the `identity` of its fields, and a map's is a list of pairs.
    """

    kind: str
    schema: object = None
    draw: object = None
    fields: list = dataclasses.field(default_factory=list)
    key: "Type | None" = None
    element: "Type | None" = None
    # The name in the catalog of a type that Iceberg can promote this one to.
    wider: str | None = None
    # How the format makes it optional, if it does.
    presence: str | None = None

    def __deepcopy__(self, memo):
        """`draw` stays bound to the format that made it."""
        fields, element = copy.deepcopy((self.fields, self.element), memo)
        return dataclasses.replace(self, fields=fields, element=element)


@dataclasses.dataclass
class Field:
    name: str
    type: Type
    # The same in all versions: the Protobuf number, or else the first name.
    identity: object
    aliases: tuple = ()


def struct_of(schema, draw, **fields):
    """A catalog's struct, whose fields are known by their names."""
    return Type("struct", schema, draw, [Field(name, one, name) for name, one in fields.items()])


class Format:
    """Makes schemas and changes them; a subclass has the `catalog`, `text` and `encode`."""

    can_rename = True
    # Names that a table cannot take as they are.
    odd_names = ("kafka_offset", "KAFKA_VALUE")

    def __init__(self, rng):
        self.rng, self.numbers, self.used_names = rng, itertools.count(10), set()
        # Whether the next value may have parts that no column holds, and whether it has.
        self.may_lose = self.is_partial = False

    def unique(self, prefix):
        return f"{prefix}{next(self.numbers)}"

    def loses(self):
        """Whether to draw a value that the columns do not hold."""
        loses = self.may_lose and self.rng.random() < 0.2
        self.is_partial |= loses
        return loses

    def leaf(self, name=None):
        catalog = self.catalog()
        return self.with_presence(catalog[name or self.rng.choice(sorted(catalog))])

    def field(self, type, name=None):
        name = name or self.unique("field")
        self.used_names.add(name)
        return Field(name, type, name)

    def struct(self, types):
        fields = [self.field(type) for type in types]
        return Type("struct", self.unique("Record"), fields=fields)

    def map_key(self):
        return self.catalog()["string"]

    def collection(self, kind, element):
        return Type(kind, key=self.map_key() if kind == "map" else None, element=element)

    def nested(self, type):
        """Puts up to three structs, lists and maps around a type."""
        for _ in range(self.rng.choice([0, 0, 1, 1, 2, 3])):
            kind = self.rng.choice(["struct", "list", "map"])
            if kind == "struct":
                type = self.struct([type, self.leaf()][: self.rng.randint(1, 2)])
            else:
                type = self.collection(kind, type)
            type = self.with_presence(type)
        return type

    def history(self, versions):
        """The first version has every type of the catalog, and each later one a few changes."""
        roots = [self.struct([self.nested(self.leaf(name)) for name in self.catalog()])]
        changes = [self.add, self.remove, self.reorder, self.widen, self.replace, self.clash]
        changes += [self.rename] * self.can_rename
        while len(roots) < versions:
            roots.append(copy.deepcopy(roots[-1]))
            for change in self.rng.sample(changes, len(changes)):
                change(self.rng.choice([roots[-1], self.rng.choice(structs(roots[-1]))]))
        return roots

    def add(self, struct, name=None):
        position = self.rng.randint(0, len(struct.fields))
        struct.fields.insert(position, self.field(self.nested(self.leaf()), name))

    def remove(self, struct):
        if len(struct.fields) > 1:
            struct.fields.pop(self.rng.randrange(len(struct.fields)))

    def reorder(self, struct):
        self.rng.shuffle(struct.fields)

    def widen(self, struct):
        places = [(field, "type") for field in struct.fields]
        places += [(f.type, "element") for f in struct.fields if not f.type.draw and f.type.element]
        if narrow := [place for place in places if getattr(*place).wider]:
            place = self.rng.choice(narrow)
            setattr(*place, self.leaf(getattr(*place).wider))

    def replace(self, struct):
        self.rng.choice(struct.fields).type = self.nested(self.leaf())

    def rename(self, struct):
        field = self.rng.choice(struct.fields)
        if len(field.aliases) < 3:
            field.aliases, field.name = (*field.aliases, field.name), self.unique("renamed")
            self.used_names.add(field.name)

    def clash(self, struct):
        # The first letter stays: Protobuf names a map's entry type with that one in upper case.
        other = self.rng.choice(struct.fields).name
        name = self.rng.choice([other[0] + other[1:].upper(), *self.odd_names])
        if name not in self.used_names:
            self.add(struct, name)

    def record(self, root):
        """A payload, its value, and whether the columns lack a part of it."""
        self.may_lose, self.is_partial = self.rng.random() < 0.25, False
        payload, value = self.encode(root)
        return payload, value, self.is_partial


def structs(type):
    if type.draw:
        return []
    inner = [field.type for field in type.fields] or [type.element]
    return [type] * (type.kind == "struct") + [found for one in inner for found in structs(one)]


def promoted(kind, other):
    """The primitive type that holds both, if Iceberg allows the promotion."""
    for pair in [("int", "long"), ("float", "double")]:
        if {kind, other} == set(pair):
            return pair[1]
    decimals = [re.fullmatch(r"decimal\((\d+), (\d+)\)", one) for one in (kind, other)]
    if all(decimals) and decimals[0][2] == decimals[1][2]:
        return max(decimals, key=lambda found: int(found[1]))[0]
    return kind if kind == other else None


class Column:
    """What docs/reference/table-columns.md says of a table's columns."""

    def __init__(self, type, reserved=()):
        self.kind, self.fields, self.reserved = type.kind, [], reserved
        self.key = type.key and Column(type.key)
        self.element = type.element and Column(type.element)
        self.name = self.identity = None
        # The names that its field has had, and the last version that had the current one.
        self.field_name, self.known_names, self.named_by = None, set(), 0
        # The column of each field's identity, by version.
        self.used = {}

    def holds(self, type):
        if not promoted(self.kind, type.kind):
            return False
        if self.key and promoted(self.key.kind, type.key.kind) != self.key.kind:
            return False
        return not self.element or self.element.holds(type.element)

    def evolve(self, type, version, may_rename=True):
        """For the first record of a version."""
        self.kind = promoted(self.kind, type.kind)
        if self.element:
            self.element.evolve(type.element, version, may_rename and not self.element.element)
        unnamed, added = [], []
        for field in type.fields:
            same = (one for one in self.fields if one.identity == field.identity)
            column = next((one for one in same if one.holds(field.type)), None)
            if not column:
                column = Column(field.type)
                column.identity, column.field_name = field.identity, field.name
                added.append(column)
            elif may_rename and field.name not in column.known_names and version >= column.named_by:
                column.name, column.field_name = None, field.name
                unnamed.append(column)
            if column.field_name == field.name:
                column.named_by = max(column.named_by, version)
            column.known_names |= {field.name, *field.aliases}
            column.evolve(field.type, version, may_rename)
            self.used.setdefault(version, {})[field.identity] = column
        self.fields += added
        self.give_names(unnamed + added)

    def give_names(self, columns):
        taken = {*self.reserved, *(one.name.lower() for one in self.fields if one.name)}
        for may_change, column in itertools.product([False, True], columns):
            base = re.sub(r"\W", "_", column.field_name)
            suffixed = (f"{base}_{number}" for number in itertools.count(2))
            name = next(n for n in itertools.chain([base], suffixed) if n.lower() not in taken)
            if not column.name and (may_change or name == column.field_name):
                column.name = name
                taken.add(name.lower())

    def described(self):
        if self.kind == "struct":
            return [(field.name, field.described()) for field in self.fields]
        if self.element:
            return (self.kind, self.key and self.key.described(), self.element.described())
        return "string" if self.kind == "json" else self.kind

    def expected(self, value, version):
        """A version's value under the names of the columns, with null in the other columns."""
        if value is None:
            return None
        if self.kind == "struct":
            row = {field.name: None for field in self.fields}
            for identity, column in self.used[version].items():
                row[column.name] = column.expected(value.get(identity), version)
            return row
        if self.kind == "list":
            return [self.element.expected(item, version) for item in value]
        if self.kind == "map":
            return [(key, self.element.expected(item, version)) for key, item in value]
        return value

    def differences(self, found, expected, reader, path=""):
        """Between a value that `reader` gave for this column, and one from `expected`."""
        if expected is None and found is not None:
            expected = reader.null(self)
        if found is None or expected is None:
            return [] if found is expected else [f"{path}: {found!r} is not {expected!r}"]
        if self.kind == "struct":
            inner = [(one, one.name, found[one.name], expected[one.name]) for one in self.fields]
        elif self.kind == "list" and len(found) == len(expected):
            inner = [
                (self.element, n, *pair) for n, pair in enumerate(zip(found, expected, strict=True))
            ]
        elif self.kind == "map" and len(found) == len(expected):
            entries = {reader.value(self.key, key): item for key, item in found}
            if entries.keys() != dict(expected).keys():
                return [f"{path}: the keys {list(entries)} are not {list(dict(expected))}"]
            inner = [(self.element, key, entries[key], item) for key, item in expected]
        else:
            found = found if self.element else reader.value(self, found)
            found = json.loads(found) if self.kind == "json" else found
            # Only a float's text shows NaN and the sign of zero.
            is_float = self.kind in ("float", "double")
            is_same = repr(found) == repr(expected) if is_float else found == expected
            return [] if is_same else [f"{path}: {found!r} is not {expected!r}"]
        return [
            difference
            for column, name, one, other in inner
            for difference in column.differences(one, other, reader, f"{path}/{name}")
        ]


def described(type):
    """Iceberg's JSON of a type in the form of `Column.described`."""
    if isinstance(type, str):
        return type
    if type["type"] == "struct":
        return [(field["name"], described(field["type"])) for field in type["fields"]]
    if type["type"] == "list":
        return ("list", None, described(type["element"]))
    return ("map", described(type["key"]), described(type["value"]))


class PyIceberg:
    """How its values differ from those that the files hold."""

    def null(self, column):
        """It reads a null list or map of structs as an empty one."""
        return [] if column.element and column.element.kind == "struct" else None

    def value(self, column, value):
        return value


class ClickHouse:
    """The same for its output as Arrow, with strings as bytes."""

    def null(self, column):
        """Its arrays, maps and tuples cannot be null."""
        if column.kind == "struct":
            return {field.name: None for field in column.fields}
        return [] if column.element else None

    def value(self, column, value):
        if column.kind == "time":
            return (datetime.datetime.min + datetime.timedelta(microseconds=value)).time()
        if column.kind == "timestamp":
            return value.replace(tzinfo=None)
        return value.decode() if column.kind in ("string", "json") else value


class History:
    """Versions of a schema, and records in which the versions take turns."""

    def __init__(self, format, versions, records):
        rng, roots = format.rng, format.history(versions)
        self.type, self.texts = format.name, [format.text(root) for root in roots]
        # Mostly the versions first appear in order, but sometimes an old one after a new one.
        order = sorted(range(versions), key=lambda version: version + 2.5 * rng.random())
        order += [rng.randrange(versions) for _ in range(records - versions)]
        self.records = [(version, *format.record(roots[version])) for version in order]
        self.columns = Column(roots[0], reserved=KAFKA_COLUMNS)
        for version in order[:versions]:
            self.columns.evolve(roots[version], version)

    def values(self, ids):
        """The records' values, given the id of each version."""
        return [b"\0" + ids[one[0]].to_bytes(4, "big") + one[1] for one in self.records]

    def check_schema(self, schema):
        """Takes the table's schema as Iceberg's JSON."""
        assert described(schema)[len(KAFKA_COLUMNS) :] == self.columns.described()

    def check_rows(self, rows, ids, reader):
        rows = sorted(rows, key=lambda row: row["kafka_offset"])
        assert [row["kafka_offset"] for row in rows] == list(range(len(self.records)))
        for row, sent, (version, _, value, is_partial) in zip(
            rows, self.values(ids), self.records, strict=True
        ):
            place = f"offset {row['kafka_offset']}, version {version}, {row['kafka_error']}"
            assert (row["kafka_error"] is not None) == is_partial, place
            assert row["kafka_value"] == (sent if is_partial else None), place
            expected = self.columns.expected(value, version)
            assert self.columns.differences(row, expected, reader) == [], place
