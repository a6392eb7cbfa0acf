"""Our Protobuf schemas and records against Google's compiler and Python library."""

import base64
import json
import random
import struct
from importlib.resources import files

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor as Field
from grpc_tools import protoc

from schema_probe import ask, schema
from sizes import sized

SCALARS = [
    *["int32", "int64", "uint32", "uint64", "sint32", "sint64", "bool", "string"],
    *["fixed32", "fixed64", "sfixed32", "sfixed64", "float", "double", "bytes"],
]
KEYS = SCALARS[:12]
WELL_KNOWN = [
    *["Timestamp", "Duration", "FieldMask", "Struct", "Value", "ListValue", "Any", "Empty"],
    *["Int64Value", "BoolValue", "StringValue", "BytesValue", "DoubleValue", "FloatValue"],
]
IMPORTS = ["any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"]
COMMON = """syntax = "proto3"; package common;
message Price { sint64 cents = 1; Color color = 2; } enum Color { NONE = 0; RED = 1; DARK = -2; }"""


def numbered(declarations, first):
    return "\n".join(f"{text} f_{n} = {n};" for n, text in enumerate(declarations, first))


def main_file(syntax):
    """Every type in every position."""
    types = [*SCALARS, "common.Color", "common.Price", "All", "Inner"]
    types += [f"google.protobuf.{name}" for name in WELL_KNOWN]
    maps = [f"map<{KEYS[n % len(KEYS)]}, {value}>" for n, value in enumerate(types)]
    old = """optional group Old = 900 { required int32 id = 1; repeated group Deep = 2 {} }
        repeated sint64 dense = 901 [packed = true]; optional int32 five = 902 [default = 5];
        extensions 1000 to max; extend All { repeated string notes = 1000; }"""
    imports = "".join(f'import "google/protobuf/{name}.proto";' for name in IMPORTS)
    return f"""syntax = "{syntax}"; package shop; import "common.proto"; {imports}
        message First {{ optional string text = 1 [json_name = "other"]; }}
        message All {{
          {numbered(maps, 1)}
          message Inner {{ repeated double values = 1; optional All all = 2; }}
          {numbered([f"optional {name}" for name in types], 100)}
          {numbered([f"repeated {name}" for name in types], 200)}
          oneof choice {{ {numbered(types, 300)} }}
          {numbered(types, 400) if syntax == "proto3" else old}
        }}"""


def descriptors(texts, folder):
    """What protoc makes of the last of the files, after its imports."""
    for name, text in texts.items():
        (folder / name).write_text(text)
    paths = [f"-I{folder}", f"-I{files('grpc_tools') / '_proto'}"]
    output = [f"-o{folder}/set", "--include_imports", "--retain_options"]
    assert protoc.main(["protoc", *paths, *output, name]) == 0
    return descriptor_pb2.FileDescriptorSet.FromString((folder / "set").read_bytes()).file


@pytest.fixture(scope="module", params=["proto2", "proto3"])
def compiled(request, tmp_path_factory):
    """The pool, and the schema as text and as the descriptor that a Python client registers."""
    text = main_file(request.param)
    pool, encoded = descriptor_pool.DescriptorPool(), {}
    texts = {"common.proto": COMMON, "main.proto": text}
    for file in descriptors(texts, tmp_path_factory.mktemp("proto")):
        pool.Add(file)
        encoded[file.name] = base64.b64encode(file.SerializeToString()).decode()
    return pool, *(
        schema("PROTOBUF", main, {"common.proto": schema("PROTOBUF", common)})
        for main, common in [(text, COMMON), (encoded["main.proto"], encoded["common.proto"])]
    )


def new(pool, name):
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))()


def scalar(rng, field):
    def integer(low, high):
        return rng.choice([0, 1, low, high, rng.randint(low, high), rng.randint(0, 300)])

    def real(code):
        drawn = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
        return rng.choice([0.0, -0.0, 1.5, float("inf"), float("-inf"), drawn, drawn, drawn])

    if field.type == Field.TYPE_BYTES:
        return rng.randbytes(rng.randrange(6))
    return {
        Field.CPPTYPE_INT32: lambda: integer(-(2**31), 2**31 - 1),
        Field.CPPTYPE_INT64: lambda: integer(-(2**63), 2**63 - 1),
        Field.CPPTYPE_UINT32: lambda: integer(0, 2**32 - 1),
        Field.CPPTYPE_UINT64: lambda: integer(0, 2**64 - 1),
        Field.CPPTYPE_FLOAT: lambda: real("f"),
        Field.CPPTYPE_DOUBLE: lambda: real("d"),
        Field.CPPTYPE_BOOL: lambda: rng.random() < 0.5,
        Field.CPPTYPE_ENUM: lambda: rng.choice([0, 1, -2, 77]),
        Field.CPPTYPE_STRING: lambda: "".join(
            rng.choices('a"\\\n\x01ée\u0301\u202e😀', k=rng.randrange(4))
        ),
    }[field.cpp_type]()


def fill(rng, message, depth=0):
    message.SetInParent()
    nanos = rng.choice([0, 5_000_000, 7000, rng.randrange(10**9)])
    document = rng.choice([None, True, -2.5, "x", [], [1, {"a": None}], {"k": {"": []}}])
    match message.DESCRIPTOR.name:
        case "Timestamp":
            message.seconds, message.nanos = rng.randint(-62135596800, 253402300799), nanos
        case "Duration":
            sign, seconds = rng.choice([1, -1]), rng.choice([0, rng.randrange(315576000000)])
            message.seconds, message.nanos = sign * seconds, sign * nanos
        case "FieldMask":
            message.paths.extend(rng.sample(["a", "user_name.first_part", "b.c"], rng.randrange(3)))
        case "Struct":
            message.update({"key": document})
        case "ListValue":
            message.append(document)
        case "Value":
            json_format.ParseDict(document, message)
        case "Any":
            names = ["common.Price", "google.protobuf.Duration", "google.protobuf.Any"]
            message.Pack(fill(rng, new(message.DESCRIPTOR.file.pool, rng.choice(names)), depth))
        case _:
            fields = list(message.DESCRIPTOR.fields)
            count = min(len(fields), [30, 4, 2, 0][min(depth, 3)])
            for field in rng.sample(fields, count) + [one for one in fields if one.is_required]:
                fill_field(rng, message, field, depth + 1)
            for notes in message.DESCRIPTOR.extensions:
                message.Extensions[notes].append("note")
    return message


def fill_field(rng, message, field, depth):
    place = getattr(message, field.name)
    for _ in range(rng.randrange(4) if field.is_repeated else 1):
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, value = field.message_type.fields
            if value.message_type:
                item = place[scalar(rng, key)]
                item.Clear()
                fill(rng, item, depth)
            else:
                place[scalar(rng, key)] = scalar(rng, value)
        elif field.message_type:
            fill(rng, place.add() if field.is_repeated else place, depth)
        elif field.is_repeated:
            place.append(scalar(rng, field))
        else:
            setattr(message, field.name, scalar(rng, field))


def as_json(message):
    pool = message.DESCRIPTOR.file.pool
    return json_format.MessageToDict(
        message, preserving_proto_field_name=True, descriptor_pool=pool
    )


def same(ours, theirs):
    """The library prints a float with at least six digits, and we with the fewest."""
    if isinstance(theirs, dict):
        return ours.keys() == theirs.keys() and all(same(ours[key], theirs[key]) for key in theirs)
    if isinstance(theirs, list):
        return len(ours) == len(theirs) and all(map(same, ours, theirs))
    if isinstance(theirs, float) and ours != theirs:
        return struct.pack("f", ours) == struct.pack("f", theirs) and len(str(ours)) <= len(
            str(theirs)
        )
    return repr(ours) == repr(theirs)


def indexes(descriptor):
    """As confluent-kafka writes them: the entries of maps count."""
    path = []
    while parent := descriptor.containing_type:
        path.insert(0, list(parent.nested_types).index(descriptor))
        descriptor = parent
    path.insert(0, list(descriptor.file.message_types_by_name).index(descriptor.name))
    return bytes([0] if path == [0] else [2 * number for number in [len(path), *path]])


def test_seeded_records_decode_and_encode_as_in_the_python_library(compiled):
    pool, text, descriptor = compiled
    records, decodes = [], []
    for seed in range(sized(15, full=100)):
        rng = random.Random(seed)
        message = new(pool, rng.choice(["shop.All"] * 8 + ["shop.First", "shop.All.Inner"]))
        data = fill(rng, message).SerializeToString()
        if seed % 5 == 0:
            # Fields that occur twice are replaced or merged, and an unknown one is skipped.
            other = fill(rng, new(pool, message.DESCRIPTOR.full_name))
            for field, _ in other.ListFields():
                # Merged, these may be out of range.
                if field.message_type and field.message_type.name in ("Duration", "Any"):
                    other.ClearField(field.name)
            data += other.SerializeToString() + b"\xf8\x37\x01"
        records.append(type(message).FromString(data))
        payload = base64.b64encode(indexes(message.DESCRIPTOR) + data).decode()
        decodes.append({"schema": [text, descriptor][seed % 2], "payload": payload})
    decoded = ask(decodes)
    for seed, (record, ours) in enumerate(zip(records, decoded, strict=True)):
        assert ours.get("message") == record.DESCRIPTOR.full_name, (seed, ours)
        assert same(json.loads(ours["json"]), as_json(record)), (seed, ours, as_json(record))
    encoded = ask([{"schema": descriptor, **ours} for ours in decoded])
    for seed, (record, ours) in enumerate(zip(records, encoded, strict=True)):
        assert "payload" in ours, (seed, ours)
        payload, prefix = base64.b64decode(ours["payload"]), indexes(record.DESCRIPTOR)
        assert payload.startswith(prefix), seed
        assert as_json(type(record).FromString(payload[len(prefix) :])) == as_json(record), seed


def served(response):
    return descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(response["serialized"]))


def as_served(file):
    """With the registry's name, and without the JSON names that follow from the fields' names."""

    def drop_json_names(scope, messages):
        for field in [*getattr(scope, "field", []), *scope.extension]:
            if field.json_name != "other":
                field.ClearField("json_name")
        for message in messages:
            drop_json_names(message, message.nested_type)

    drop_json_names(file, file.message_type)
    file.name = "default"
    return file


def test_a_text_and_the_compilers_descriptor_differ_only_in_the_place_of_entry_types(compiled):
    pool, text, descriptor = compiled
    from_text, from_descriptor = map(served, ask([{"schema": text}, {"schema": descriptor}]))
    theirs = descriptor_pb2.FileDescriptorProto()
    pool.FindFileByName("main.proto").CopyToProto(theirs)
    assert from_descriptor == as_served(theirs)
    theirs.message_type[1].nested_type.sort(key=lambda message: message.options.map_entry)
    assert from_text == theirs


@pytest.mark.parametrize(
    "text",
    [
        """syntax = "proto3"; message M { option deprecated_legacy_json_field_conflicts = true;
        message N {} map<string, N> by_name = 1; optional string time_zone = 2;
        string timezone = 3 [debug_redact = true]; enum E { Z = 0 [debug_redact = true]; } }""",
        """syntax = "proto2"; import "google/protobuf/descriptor.proto";
        message M { extensions 5 [declaration = { number: 5 full_name: ".a" type: "bool" },
        verification = DECLARATION]; optional google.protobuf.Edition edition = 1 [(unit) = "é"]; }
        extend google.protobuf.FieldOptions { optional string unit = 5000 [targets =
        TARGET_TYPE_FIELD, targets = TARGET_TYPE_FILE, retention = RETENTION_SOURCE]; }""",
    ],
)
def test_a_file_of_todays_compiler_and_its_descriptor_are_one_schema(text, tmp_path):
    theirs = descriptors({"main.proto": text}, tmp_path)[-1]
    sent = [text, base64.b64encode(theirs.SerializeToString()).decode()]
    from_text, from_descriptor = ask([{"schema": schema("PROTOBUF", one)} for one in sent])
    assert from_text == from_descriptor
    assert served(from_text) == as_served(theirs)
