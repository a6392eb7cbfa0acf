"""The console's API and `chronik consume` find the same records, and say what they left out."""

import json
import signal

import pytest
from confluent_kafka import Producer

from broker import Broker
from command import Chronik
from console_api import Caller


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    options = ["--set", "schema.registry.addr=127.0.0.1:0"]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def store(broker, topic, *records):
    producer = Producer({"bootstrap.servers": broker.address})
    for record in records:
        producer.produce(topic, **record)
    assert producer.flush(30) == 0


def scan(broker, topic, **query):
    return Caller(broker.admin_address).get(f"topics/{topic}/records", **{"from": "start"} | query)


@pytest.fixture
def search(broker, chronik, topic):
    """The offsets that both find."""

    def search(*options, **query):
        page = scan(broker, topic, **query)
        assert (page["at_end"], page["remaining"], page["problems"]) == (True, 0, [])
        offsets = [record["offset"] for record in page["records"]]
        filters = [f"--{name}={text}" for name, text in query.items()]
        done = chronik.run("consume", topic, "-t", "%o ", *filters, *options)
        assert done.stdout.split() == offsets
        assert done.stderr.startswith(f"Found {len(offsets)} of {page['scanned']} record")
        return list(map(int, offsets))

    return search


def test_escaped_text_is_found_as_it_is_shown(broker, topic, search):
    names = ["Ann Lee", "Zoë Müller"]
    store(broker, topic, *({"value": json.dumps({"name": name})} for name in names))
    assert search(filter="Müller") == search(where="value ~ Müller") == [1]


def test_a_json_key_is_searched_as_a_whole(broker, topic, search):
    keys = [json.dumps({"customer": f"c-{n}"}) for n in (16, 17)]
    store(broker, topic, *({"key": key, "value": "{}"} for key in keys))
    assert search(where="key ~ c-17") == search(where="key matches c-17") == [1]


def test_a_key_of_digits_is_no_number(broker, topic, search):
    store(broker, topic, *({"key": key, "value": "{}"} for key in ("0042", "42", "1e3", "1000")))
    assert [search(where=f'key = "{key}"') for key in ("0042", "1e3")] == [[0], [2]]


def test_headers_beyond_those_shown_are_searched(broker, topic, search):
    headers = [(f"h{n}", f"v{n}") for n in range(40)]
    store(broker, topic, {"value": "a"}, {"value": "b", "headers": headers})
    assert search(where="header.h39 = v39") == search(filter="v39") == [1]


def test_records_with_a_schema_are_searched_after_decoding(chronik, topic, search, tmp_path):
    fields = [{"name": "n", "type": "int"}, {"name": "note", "type": ["null", "string"]}]
    schema = tmp_path / "order.avsc"
    schema.write_text(json.dumps({"type": "record", "name": "Order", "fields": fields}))
    chronik.run("schema", "register", f"{topic}-value", schema)
    lines = '{"n":7,"note":null}\n{"n":120,"note":{"string":"Köln"}}'
    chronik.run("produce", topic, "--value-schema", f"{topic}-value", input=lines)
    assert search("--decode=value", where="value.note = Köln", filter='"n":120') == [1]
    done = chronik.run("consume", topic, "--where", "value.n = 120")
    assert done.stdout == "" and "--decode" in done.stderr
    assert "Found 0 of 2 records; 2 could not be searched fully" in done.stderr


def test_a_record_that_is_not_decoded_is_reported(broker, topic):
    store(broker, topic, {"value": "a"}, *[{"value": b"\0\0\0\x63\x63?"}] * 3)
    [problem] = scan(broker, topic, filter="x")["problems"]
    assert problem["skipped"] and problem["message"].startswith("offset 1 is not decoded")
    assert "schema 25443" in problem["message"]
    assert scan(broker, topic)["problems"] == []


def test_a_search_that_ends_early_says_so(broker, chronik, topic):
    chronik.run("produce", topic, input="a\nb\na\nb\nb\n")
    assert scan(broker, topic, filter="b", limit=1)["remaining"] == 3
    assert scan(broker, topic, filter="a", limit=1, **{"from": "newest"})["remaining"] <= 2
    done = chronik.run("consume", topic, "--filter", "b", "--count", 2, "-t", "%o ")
    assert (done.stdout, done.stderr) == (
        "1 3 ",
        "Found 2 of 4 records, and stopped before the end.\n",
    )
    with chronik.start("consume", topic, "--where", "value = a", "--follow") as process:
        try:
            assert process.stdout.readline() == "a\n"
            process.send_signal(signal.SIGINT)
            assert "Found 2 of 5 records, and stopped" in process.communicate(timeout=30)[1]
            assert process.returncode == 130
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--where", "total > 1"], "at character 1: expected a field"),
        (["--filter", "a" * 257], "may have 256 bytes"),
        (["--filter", "a", "--filter", "b"], "--filter is given twice"),
        (["--filter", "a", "--group", "g"], "exclude each other"),
        (["--where", "key = a", "--share-group", "g"], "exclude each other"),
    ],
)
def test_a_wrong_filter_is_refused(chronik, options, message):
    assert message in chronik.run("consume", "absent", *options, code=64).stderr
