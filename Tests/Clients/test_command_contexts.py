"""The command and the console use the schema of the right context, in which ids repeat."""

import json

import pytest

from broker import Broker
from command import Chronik
from console_api import Caller
from ports import free_address
from test_command_schemas import records, register


def record(name, **fields):
    listed = [{"name": key, "type": type} for key, type in fields.items()]
    return json.dumps({"type": "record", "name": name, "fields": listed})


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    address = free_address()
    options = ["--schema-registry-addr", address, "--admin-console-writers", "all"]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    broker.registry = f"http://{address}"
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture(scope="module")
def chronik(broker):
    """The ids 1 and 2 are in both contexts, and each 2 refers to the `unit` of its own."""
    command = Chronik(CHRONIK_BROKERS=broker.address)
    for context, field, subject in [("", "cents", "prices"), (":.plant:", "degrees", "heat")]:
        assert register(command, f"{context}unit", record("Unit", **{field: "int"}))["id"] == 1
        text = record("Reading", of="Unit")
        assert register(command, f"{context}{subject}-value", text, "-r", "Unit=unit")["id"] == 2
    return command


@pytest.fixture
def console(broker):
    return Caller(broker.admin_address)


def shown(console, topic):
    return [one["value"] for one in console.get(f"topics/{topic}/records", cursor="0:0")["records"]]


def test_subjects_and_ids_are_named_with_their_context(chronik, console):
    assert "degrees" in chronik.json("schema", "show", ":.plant:1")["schema"]
    assert "cents" in chronik.json("schema", "show", 1)["schema"]
    assert chronik.json("schema", "show", ":.plant:heat-value:1")["id"] == 2
    listed = chronik.json("schema", "subjects", "--prefix", ":.plant:h")
    assert [row["subject"] for row in listed] == [":.plant:heat-value"]
    chronik.run("schema", "level", ":.plant:", "--set", "FULL")
    assert chronik.json("schema", "level", ":.plant:unit")["level"] == "FULL"
    assert chronik.json("schema", "level", "unit")["level"] == "BACKWARD"

    rows = console.get("subjects", search="unit")["subjects"]
    assert [(row["name"], row["id"]) for row in rows] == [(":.plant:unit", 1), ("unit", 1)]
    assert "degrees" in console.get("subject", name=":.plant:unit")["shown"]["schema"]


def test_a_record_is_decoded_in_the_context_of_its_topics_subject(chronik, console):
    heat, price = {"of": {"degrees": 60}}, {"of": {"cents": 60}}
    chronik.run("produce", "prices", "--value-schema", "prices-value", input=json.dumps(price))
    chronik.run("produce", "heat", "--value-schema", ":.plant:2", input=json.dumps(heat))
    done = chronik.run("produce", "heat", "--value-schema", "heat-value", input=json.dumps(heat))
    assert "that of :.plant:heat-value" in done.stderr
    sent = {"topic": "heat", "value": json.dumps(heat), "value_format": "schema"}
    assert console.change("topic/produce", **sent)[0] == 200

    lines = records(chronik, "prices", "heat", "-d", "value")
    assert len({line["value"] for line in lines}) == 1
    decoded = [(line["value_decoded"], line.get("value_schema_context")) for line in lines]
    assert sorted(decoded, key=str) == [(price, None), *[(heat, ".plant")] * 3]
    for topic, expected in [("prices", [price]), ("heat", [heat] * 3)]:
        values = shown(console, topic)
        assert [json.loads(value["decoded"]["json"]["data"]) for value in values] == expected

    [edited, *_] = records(chronik, "heat", "-d", "value")
    del edited["value"]
    edited["value_decoded"]["of"]["degrees"] = 61
    chronik.run("produce", "heat", "-i", "json", input=json.dumps(edited))
    assert (
        chronik.run("consume", "heat", "-d", "value", "-o", 3).stdout == '{"of":{"degrees":61}}\n'
    )


def test_an_id_that_is_ambiguous_is_not_decoded_until_its_context_is_named(chronik, console, topic):
    chronik.run("produce", topic, "--input", "hex", input="000000000178")
    [line] = records(chronik, topic, "-d", "value")
    assert "'.', '.plant'" in line["value_error"] and "--context" in line["value_error"]
    [value] = shown(console, topic)
    assert "ambiguous" in value["problem"] and "decoded" not in value
    for context, field in [("plant", "degrees"), (".", "cents")]:
        [line] = records(chronik, topic, "-d", "value", "--context", context)
        assert line["value_decoded"] == {field: 60}
    [line] = records(chronik, topic, "-d", "value", "--context", "other")
    assert "value_decoded" not in line


def test_the_urls_context_and_a_reference_into_another_are_followed(broker, chronik, topic):
    text = record("Both", of="Unit")
    register(chronik, f":.lab:{topic}-value", text, "-r", "Unit=:.plant:unit")
    there = ["--registry", f"{broker.registry}/contexts/.lab"]
    line = '{"of":{"degrees":1}}\n'
    chronik.run("produce", topic, "--value-schema", f"{topic}-value", *there, input=line)
    guid = chronik.json("schema", "show", f":.lab:{topic}-value")["guid"]
    chronik.run("produce", topic, "--value-schema", guid, input=line)
    for options in ([], there):
        assert chronik.run("consume", topic, "-d", "value", *options).stdout == line * 2
