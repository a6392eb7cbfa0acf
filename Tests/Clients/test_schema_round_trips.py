"""Records of the Avro and Protobuf libraries keep their values through the registry and `chronik`.

Each is read with the text that the registry serves, printed by `consume`, and written again by
`produce`. CHRONIK_SCHEMA_SEEDS=0-1000 plays more seeds.
"""

import decimal
import io
import json
import os
import random
import re

import fastavro
import pytest
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

import round_trip_avro
import test_protobuf_schemas as library
from round_trip_protobuf import Files, compiled, index_bytes, split_indexes, written_messages
from sizes import sized
from test_command_schemas import broker, chronik, content  # noqa: F401

SEED_RANGE = os.environ.get("CHRONIK_SCHEMA_SEEDS", sized("0-2", full="0-4"))
SEEDS = range(*map(int, SEED_RANGE.split("-")))


class Topic:
    """A topic, and its subject in the registry."""

    def __init__(self, name, command, url):
        self.name, self.chronik, self.subject = name, command, f"{name}-value"
        self.registry = SchemaRegistryClient({"url": url})
        self.reader = SchemaRegistryClient({"url": url})
        self.context = SerializationContext(name, MessageField.VALUE)

    def register(self, subject, text, kind, references):
        """As a build does. `references` has the subject of each name."""
        listed = [SchemaReference(name, target, 1) for name, target in references.items()]
        return self.registry.register_schema(subject, Schema(text, kind, listed))

    def served(self, values):
        """The text of the one id that they have, after those of its references, by their names."""
        [number] = {int.from_bytes(value[1:5], "big") for value in values}
        texts = {}

        def add(name, schema):
            for one in schema.references or []:
                add(one.name, self.reader.get_version(one.subject, one.version).schema)
            texts.setdefault(name, schema.schema_str)

        add("served", self.reader.get_schema(number, self.subject))
        return texts

    def round_trip(self, values):
        """The lines that `consume` prints, and what `produce` makes of their JSON alone."""
        hexes = "\n".join(value.hex() for value in values)
        self.chronik.run("produce", self.name, "--input", "hex", input=hexes)
        lines = self.consume("--decode", "value")
        assert all("value_decoded" in json.loads(line) for line in lines), lines
        again = ["--input", "json", "--value-schema", self.subject]
        # `produce` refuses a line with this warning until it is removed.
        confirmed = re.sub(
            r'"value_warning":"its message indexes may also mean [\w.]+",', "", "\n".join(lines)
        )
        self.chronik.run("produce", self.name, *again, input=confirmed)
        return lines, [content(json.loads(line)) for line in self.consume("-o", len(values))]

    def consume(self, *options):
        printed = self.chronik.run("consume", self.name, "--format", "json", *options).stdout
        return printed.split("\n")[:-1]


@pytest.fixture
def place(broker, chronik, topic):  # noqa: F811
    return Topic(topic, chronik, broker.registry)


@pytest.mark.parametrize("way", ["serializer", "references", "written out"])
@pytest.mark.parametrize("seed", SEEDS)
def test_avro_records_keep_their_values(place, way, seed):
    schemas = round_trip_avro.Schemas(random.Random(f"{way} {seed}"))
    root, whole = schemas.root.label, schemas.written_out(schemas.root.label)[0]
    schema = json.dumps(whole)
    if way != "serializer":
        for name in schemas.defined:
            text, used = schemas.written_out(name, schemas.defined)
            subjects = {one: f"{place.name}.{one}" for one in used}
            subject = place.subject if name == root else f"{place.name}.{name}"
            place.register(subject, json.dumps(text), "AVRO", subjects)
        if way == "references":
            schema = place.reader.get_latest_version(place.subject).schema
    settings = {"auto.register.schemas": way == "serializer" or seed % 2 == 0}
    write = AvroSerializer(place.registry, schema, conf=settings)
    drawn = [schemas.root.draw() for _ in range(8)]
    values = [write(value, place.context) for value, _ in drawn]
    assert place.reader.get_versions(place.subject) == [1]

    def read(values, schema):
        return [
            fastavro.schemaless_reader(io.BytesIO(value[5:]), schema, return_named_type=True)
            for value in values
        ]

    named = {}
    for text in place.served(values).values():
        served = fastavro.parse_schema(json.loads(text), named)
    written = read(values, whole)
    assert read(values, served) == written

    lines, copies = place.round_trip(values)
    for line, (_, expected) in zip(lines, drawn, strict=True):
        printed = json.loads(line, parse_float=decimal.Decimal)["value_decoded"]
        assert round_trip_avro.same(printed, expected), (line, expected)
    assert [copy[:5] for copy in copies] == [value[:5] for value in values]
    assert read(copies, served) == written


@pytest.mark.parametrize("way", ["descriptor", "text", "text and descriptor"])
@pytest.mark.parametrize("seed", SEEDS)
def test_protobuf_records_keep_their_values(place, way, seed, tmp_path):
    rng = random.Random(f"{way} {seed}")
    files = Files(rng, place.name)
    pool, main = compiled(files.texts, tmp_path / "written"), list(files.texts)[-1]
    messages = [library.fill(rng, library.new(pool, name)) for name in files.messages[main]]
    if way != "descriptor":
        for path, text in files.texts.items():
            subject = place.subject if path == main else path
            number = place.register(subject, text, "PROTOBUF", {n: n for n in files.imports[path]})
    if way == "text":
        # Java's serializer with use.latest.version finds its message in the text that is served.
        text = place.reader.get_latest_version(place.subject).schema.schema_str
        paths = {name: path for path, name in written_messages(text).items()}
        values = [
            b"\0"
            + number.to_bytes(4, "big")
            + index_bytes(paths[message.DESCRIPTOR.full_name])
            + message.SerializeToString()
            for message in messages
        ]
    else:
        values = [
            ProtobufSerializer(type(message), place.registry)(message, place.context)
            for message in messages
        ]
    texts = place.served(values)
    served, names = compiled(texts, tmp_path / "served"), written_messages(texts["served"])

    def read(value):
        path, data = split_indexes(value[5:])
        assert path in names, (path, texts["served"])
        message = library.new(served, names[path])
        message.ParseFromString(data)
        return names[path], library.as_json(message)

    written = [(message.DESCRIPTOR.full_name, library.as_json(message)) for message in messages]
    assert list(map(read, values)) == written

    lines, copies = place.round_trip(values)
    for line, (name, expected) in zip(lines, written, strict=True):
        printed = json.loads(line)
        assert printed["value_message"] == name
        assert library.same(printed["value_decoded"], expected), (line, expected)
    assert [copy[:5] for copy in copies] == [value[:5] for value in values]
    assert list(map(read, copies)) == written
