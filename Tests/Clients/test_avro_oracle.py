"""Our Avro against Apache's Python library: verdicts on seeded pairs of schemas, and records."""

import base64
import decimal
import io
import json
import random
import struct

import avro.errors
import avro.io
import avro.schema
import pytest
from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType

from avro_schemas import Model, TooDeep
from schema_probe import ask, schema
from sizes import sized

SEEDS = sized(150, full=1000)


def ours(avro_json):
    return schema("AVRO", json.dumps(avro_json))


def our_verdicts(pairs):
    responses = ask([{"schema": ours(reader), "writer": ours(writer)} for reader, writer in pairs])
    assert [response for response in responses if "error" in response] == []
    return [not response["incompatibilities"] for response in responses]


def library_verdict(reader, writer):
    parsed = [avro.schema.parse(json.dumps(side)) for side in (reader, writer)]
    result = ReaderWriterCompatibilityChecker().get_compatibility(*parsed)
    return result.compatibility is SchemaCompatibilityType.compatible


def test_verdicts_on_seeded_pairs_equal_the_librarys():
    pairs = []
    for seed in range(SEEDS):
        old = Model(random.Random(seed))
        new, old = old.changed().schema(), old.schema()
        pairs += [(new, old), (old, new)]
    expected = [library_verdict(*pair) for pair in pairs]
    assert 0.3 < sum(expected) / len(pairs) < 0.7
    for pair, verdict, wanted in zip(pairs, our_verdicts(pairs), expected, strict=True):
        assert verdict == wanted, json.dumps(pair)


def record(name, *fields, **attributes):
    listed = [{"name": name, "type": type, **dict(*more)} for name, type, *more in fields]
    return {"type": "record", "name": name, "fields": listed, **attributes}


def money(precision, scale):
    return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}


def cycle(number):
    return record("a.R", ("next", record("a.S", ("back", ["null", "a.R"]))), ("n", number))


# The specification's rule, the reader, the writer, and whether the one reads the other.
LIBRARY_ERRORS = [
    (
        "Aliases: an alias without a dot is relative to the namespace of its type",
        record("a.New", aliases=["Old"]),
        record("a.Old"),
        True,
    ),
    (
        "Aliases: so it does not name a type outside of that namespace",
        record("a.New", aliases=["Old"]),
        record("Old"),
        False,
    ),
    (
        # The library keeps its verdict on S, which assumed that the two R would resolve.
        "Schema Resolution: fields are resolved recursively, and an int does not read a long",
        record(
            "Top",
            ("first", [cycle("int"), record("b.R")]),
            ("second", "a.S"),
        ),
        record("Top", ("first", cycle("long")), ("second", "a.S")),
        False,
    ),
]


@pytest.mark.parametrize("rule, reader, writer, verdict", LIBRARY_ERRORS)
def test_the_specification_decides_where_the_library_is_wrong(rule, reader, writer, verdict):
    assert our_verdicts([(reader, writer)]) == [verdict], rule
    assert library_verdict(reader, writer) != verdict


@pytest.mark.parametrize(
    "reader, writer, risk",
    [
        (money(9, 3), money(9, 2), "DECIMAL_SCALE_CHANGED"),
        (money(4, 2), money(9, 2), "DECIMAL_PRECISION_DECREASED"),
        (record("R", ("f", "double", {"default": 0})), record("R"), "UNUSABLE_DEFAULT"),
    ],
)
def test_what_the_library_overlooks_is_compatible_with_a_risk(reader, writer, risk):
    assert our_verdicts([(reader, writer)]) == [library_verdict(reader, writer)] == [True]
    (response,) = ask([{"schema": ours(reader), "risksOf": ours(writer)}])
    assert [found["rule"] for found in response["risks"]] == [risk]


@pytest.mark.parametrize(
    "type, default",
    [
        *[("string", None), ("int", 1.0), ("double", "NaN"), (["int", "null"], None)],
        *[(["null", "string"], "a"), ({"type": "map", "values": ["null", "int"]}, {"a": 1})],
    ],
)
def test_a_default_that_fails_the_librarys_reader_is_refused_or_a_risk(type, default):
    reader, writer = record("R", ("f", type, {"default": default})), record("R")
    parsed = [avro.schema.parse(json.dumps(side)) for side in (writer, reader)]
    with pytest.raises(avro.errors.InvalidDefaultException):
        avro.io.DatumReader(*parsed).read(avro.io.BinaryDecoder(io.BytesIO()))
    # Java's reader, whose verdict is Confluent's, can use all the others.
    is_usable = type != "string"
    assert our_verdicts([(reader, writer)]) == [is_usable]
    if is_usable:
        (response,) = ask([{"schema": ours(reader), "risksOf": ours(writer)}])
        assert [found["rule"] for found in response["risks"]] == ["UNUSABLE_DEFAULT"]


def payload_of(data):
    out = io.BytesIO()
    avro.io.BinaryEncoder(out).write_bytes(data)
    return base64.b64encode(out.getvalue()).decode()


def test_decimals_of_every_length_equal_pythons_integers():
    numbers = [
        sign * (base**power + step)
        for base, powers in ((2, [*range(0, 990, 7), 127]), (10, range(0, 300, 13)))
        for power in powers
        for step in (-1, 0, 1)
        for sign in (1, -1)
    ]
    source = ours(money(300, 5))
    texts = [format(decimal.Decimal(f"{number}e-5"), "f") for number in numbers]
    payloads = [
        payload_of(number.to_bytes(max(number, ~number).bit_length() // 8 + 1, "big", signed=True))
        for number in numbers
    ]
    assert [r["payload"] for r in ask([{"schema": source, "json": t} for t in texts])] == payloads
    printed = [r["json"] for r in ask([{"schema": source, "payload": p} for p in payloads])]
    for number, text, shown in zip(numbers, texts, printed, strict=True):
        assert (shown == text) if -(2**127) <= number < 2**127 else shown.startswith('"')
    assert [r["payload"] for r in ask([{"schema": source, "json": t} for t in printed])] == payloads


@pytest.mark.parametrize(
    "type",
    [
        *[money(2, 1), money(0, 0), {**money(0, 0), "logicalType": "big-decimal"}],
        {"type": "bytes", "connect.name": "org.apache.kafka.connect.data.Decimal"},
        record("R", ("f", "bytes", {"logicalType": "decimal"})),
    ],
)
def test_bytes_that_are_no_decimal_are_produced_again(type):
    seeded = random.Random(1)
    values = [b"", b"12.50", b"1,50", b"$5"] + [b"1" + seeded.randbytes(2) for _ in range(200)]
    payloads = [payload_of(value) for value in values]
    printed = ask([{"schema": ours(type), "payload": payload} for payload in payloads])
    again = ask([{"schema": ours(type), "json": response["json"]} for response in printed])
    assert [response["payload"] for response in again] == payloads


def comparable(value):
    """Tells 0.0 from -0.0 and 1 from True, and makes NaN equal to itself."""
    if isinstance(value, dict):
        return [(key, comparable(member)) for key, member in value.items()]
    return [comparable(item) for item in value] if isinstance(value, list) else repr(value)


def from_json(value, type):
    """What we print, as the library's value."""
    if type.type == "union":
        if value is None:
            return None
        ((label, inner),) = value.items()
        (branch,) = [s for s in type.schemas if getattr(s, "fullname", s.type) == label]
        return from_json(inner, branch)
    if type.get_prop("logicalType") == "decimal" and not isinstance(value, str):
        return value
    match type.type:
        case "record":
            return {name: from_json(v, type.fields_dict[name].type) for name, v in value.items()}
        case "array":
            return [from_json(item, type.items) for item in value]
        case "map":
            return {key: from_json(member, type.values) for key, member in value.items()}
        case "bytes" | "fixed":
            return value.encode("latin-1")
        case "float":
            return struct.unpack("f", struct.pack("f", float(value)))[0]
        case "double":
            return float(value)
    return value


def without_times(text):
    """We print dates and times as their numbers; the library does so for types it does not know."""
    return text.replace('"logicalType": "date"', '"x": 0').replace(
        '"logicalType": "timest', '"x": "'
    )


def seeded_records():
    for seed in range(SEEDS):
        model = Model(random.Random(seed))
        text = json.dumps(model.schema())
        parsed = avro.schema.parse(without_times(text))
        payload = io.BytesIO()
        try:
            avro.io.DatumWriter(parsed).write(
                model.value(model.root, 0), avro.io.BinaryEncoder(payload)
            )
        except (TooDeep, avro.errors.AvroTypeException):
            # The library takes any dict for the first map or record of a union.
            continue
        yield schema("AVRO", text), parsed, payload.getvalue()


def library_value(parsed, payload):
    return avro.io.DatumReader(parsed).read(avro.io.BinaryDecoder(io.BytesIO(payload)))


def test_seeded_records_decode_as_in_the_library_and_encode_again():
    records = list(seeded_records())
    assert len(records) > 0.7 * SEEDS
    decoded = ask([{"schema": s, "payload": base64.b64encode(p).decode()} for s, _, p in records])
    assert [response for response in decoded if "error" in response] == []
    encoded = ask(
        [{"schema": r[0], "json": d["json"]} for r, d in zip(records, decoded, strict=True)]
    )
    for (source, parsed, payload), printed, again in zip(records, decoded, encoded, strict=True):
        expected = comparable(library_value(parsed, payload))
        value = json.loads(printed["json"], parse_float=decimal.Decimal)
        assert comparable(from_json(value, parsed)) == expected, source["text"]
        produced = base64.b64decode(again["payload"])
        assert comparable(library_value(parsed, produced)) == expected, source["text"]
        # JSON has one NaN, and the library gives some decimals a byte more than they need.
        if "NaN" not in printed["json"] and "decimal" not in source["text"]:
            assert produced == payload, source["text"]


def test_the_library_reads_the_stored_text_as_the_same_schema():
    schemas = [Model(random.Random(seed)).changed().schema() for seed in range(300)]
    for original, response in zip(
        schemas, ask([{"schema": ours(s)} for s in schemas]), strict=True
    ):
        expected = avro.schema.parse(json.dumps(original)).canonical_form
        for form in ("text", "normalized"):
            assert avro.schema.parse(response[form]).canonical_form == expected
