"""`chronik consume` in a group and by pattern, and `chronik produce` of what it prints."""

import json
import signal
import subprocess

import pytest
from confluent_kafka import Consumer, Producer

from broker import Broker
from command import Chronik


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    fast = [
        "heartbeat.interval.ms=100",
        "min.heartbeat.interval.ms=100",
        "assignment.interval.ms=0",
    ]
    options = [part for one in fast for part in ("--set", f"group.consumer.{one}")]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def test_json_is_produced_again_unchanged(broker, chronik, topic):
    copy, narrow = topic + "-copy", topic + "-narrow"
    chronik.run("topic", "create", topic, copy, "--partitions", 3)
    contents = [None, b"", b"null", bytes(range(256)), "\ufeff\0\r\n\u202e\x9b😀".encode()]
    producer = Producer({"bootstrap.servers": broker.address})
    for number, (key, value) in enumerate((k, v) for k in contents for v in contents):
        headers = [("a", key), ("", b"x"), ("a", value)]
        time = 1_500_000_000_000 - number * 10**10
        producer.produce(topic, value, key, number % 3, timestamp=time, headers=headers)
    assert producer.flush(30) == 0
    printed = chronik.run("consume", topic, "--format", "json").stdout
    assert chronik.json("produce", copy, "--input", "json", input=printed)["records"] == 25
    assert chronik.run("consume", copy, "--format", "json").stdout == printed.replace(topic, copy)

    said = chronik.run("produce", narrow, "-i", "json", input=printed, code=1).stderr
    assert "line 10 names partition 1" in said and "--ignore partition" in said
    chronik.run("produce", narrow, "-i", "json", "--ignore", "partition,timestamp", input=printed)
    # As in release 0.2.0, --format concerns only the output.
    assert (
        "--input json" in chronik.run("produce", narrow, "--format", "json", input=printed).stderr
    )
    assert chronik.run("consume", narrow, "--last", 25).stdout == printed


def test_the_lines_of_kcat_are_produced_again_unchanged(broker, chronik, topic):
    copy = topic + "-copy"
    contents = [None, b"", bytes(range(256)), rb'{"a":"\u00fc\\"}', "ü\0😀".encode()]
    producer = Producer({"bootstrap.servers": broker.address})
    for key, value in ((k, v) for k in contents for v in contents):
        producer.produce(topic, value, key, headers=key and [("é", key), ("é", value)] or [])
    assert producer.flush(30) == 0
    kcat = ["kcat", "-C", "-b", broker.address, "-t", topic, "-J", "-e"]
    printed = subprocess.run(kcat, capture_output=True, check=True, timeout=60).stdout
    chronik.run("produce", copy, "--input", "json", input=printed)
    original = chronik.run("consume", topic, "--format", "json").stdout
    assert chronik.run("consume", copy, "--format", "json").stdout == original.replace(topic, copy)
    assert b"--input json" in chronik.run("produce", copy, input=printed).stderr


def test_json_may_be_indented_or_a_list(chronik, topic):
    records = [{"key": '}"\\', "value": {"a": ["[", 1]}}, {"value": "{"}]
    text = "".join(json.dumps(one, indent=2) + "\n\n" for one in [*records, records])
    saved = ("\ufeff" + text + '{\n"vaule": 1\n}').replace("\n", "\r\n")
    said = chronik.run("produce", topic, "-i", "json", input=saved, code=1).stderr
    line = text.count("\n") + 1
    assert f"line {line} has the unknown member" in said and f"from line {line} on" in said
    assert chronik.run("consume", topic, "-t", "%k=%v ").stdout == '}"\\={"a":["[",1]} ={ ' * 2


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("{", "has invalid JSON"),
        ("[]", "lacks an object"),
        ('{"key":"k"}', "has no value"),
        ('{"value":"v","vaule":1}', "has the unknown member vaule"),
        ('{"value":"?","value_encoding":"base64"}', "has a value_encoding"),
        ('{"value":"v","timestamp":-2}', "has a timestamp"),
        ('{"value":"v","partition":4294967296}', "has a partition"),
        ('{"value":"v","headers":[{"value":"h"}]}', "has a header without a key"),
        ('{"value_decoded":1}', "names no schema"),
        ('{"value":"cut', "has invalid JSON"),
        ('[{"value":1},\n{"key":2}]', "begins a list whose record 2 has no value"),
        ('{"payload":"p","value":"v"}', "has both a payload and a value"),
        ('{"payload":"p","headers":["a"]}', "has no list of headers"),
        ('{"payload":{},"value_schema_id":1}', "was decoded by kcat"),
        ('{"payload":"p","kye":"k"}', "has the unknown member kye"),
        ('{"value":null,"headers":[],"header_count":33}', "has 0 headers"),
        (
            '{"value":{"encoding":"utf8","data":"ab","size":3},"header_count":0}',
            "has a value of 2 bytes",
        ),
    ],
)
def test_a_wrong_line_ends_the_input(chronik, topic, line, message):
    lines = f'{{"value":{{"n":1.10}}}}\n{line}\n{{"value":"after"}}\n'
    assert (
        f"line 2 {message}"
        in chronik.run("produce", topic, "-i", "json", input=lines, code=1).stderr
    )
    assert chronik.run("consume", topic).stdout == '{"n":1.10}\n'


@pytest.mark.parametrize(("time", "unit"), [(1740830400, "seconds"), (17408304000000, "a finer")])
def test_a_time_that_looks_like_another_unit_is_kept_with_one_warning(chronik, topic, time, unit):
    limits = ["retention.ms=-1", f"message.timestamp.after.max.ms={2**63 - 1}"]
    chronik.run("topic", "create", topic, *(f"--config={limit}" for limit in limits))
    times = [1740830400000, time, time]
    lines = "".join(f'{{"timestamp":{each},"value":1}}\n' for each in times)
    said = chronik.run("produce", topic, "-i", "json", input=lines).stderr
    [warning] = [line for line in said.splitlines() if line.startswith("warning")]
    assert "line 2 keeps its timestamp" in warning and f"looks like {unit}" in warning
    assert chronik.run("consume", topic, "-t", "%T\\n").stdout.split() == list(map(str, times))


def test_cr_alone_ends_only_lines_of_json(chronik, topic):
    assert b"line 1 holds a CR" in chronik.run("produce", topic, input=b"a\rb\r").stderr
    chronik.run("produce", topic, "-i", "json", input=b'{"value":1}\r{"value":2}')
    assert b"line 1 holds a CR" in chronik.run("produce", topic, input=b"c\rd\n").stderr
    chronik.run("produce", topic, "--raw", input=b"e\rf")
    stored = chronik.run("consume", topic, "-t", "%v|", input=b"").stdout
    assert stored == b"a\rb\r|1|2|c\rd|e\rf|"


def test_binary_records(chronik, topic):
    whole = b"\xff\xfe\r\n" + bytes(range(256))
    chronik.run("produce", topic, "--input", "whole", "-k", "w", input=whole)
    chronik.run("produce", topic, "--input", "hex", "-K", " ", input="00 0aFF\n")
    chronik.run("produce", topic, "--input", "base64", input="AAo=\n")
    assert (
        "line 1 is not hex"
        in chronik.run("produce", topic, "-i", "hex", input="abc", code=1).stderr
    )
    printed = chronik.run("consume", topic, "-t", "%k|%v|", input=b"").stdout
    assert printed == b"w|" + whole + b"|\0|\n\xff||\0\n|"


def test_several_topics_and_a_pattern_that_finds_a_new_one(chronik):
    for name in ("eu.a", "eu.b", "not-eu.a"):
        chronik.run("produce", name, input=name)
    assert chronik.run("consume", "eu.b", "not-eu.a").stdout == "eu.b\nnot-eu.a\n"
    assert "no topic matches" in chronik.run("consume", "--pattern", "eu", code=1).stderr
    chronik.run("consume", "--pattern", "(", code=64)
    chronik.run("consume", code=64)
    with chronik.start("consume", "--pattern", r"eu\..*", "--follow", "-n", 3) as process:
        try:
            assert [process.stdout.readline() for _ in "ab"] == ["eu.a\n", "eu.b\n"]
            chronik.run("topic", "delete", "eu.a", "--yes")
            chronik.run("produce", "eu.c", input="new")
            assert (process.communicate(timeout=30)[0], process.returncode) == ("new\n", 0)
        finally:
            process.kill()


def test_a_group_goes_on_after_what_was_printed(chronik, topic):
    chronik.run("topic", "create", topic, "--partitions", 3)
    chronik.run("produce", topic, "-K", ":", input="".join(f"{n}:{n}\n" for n in range(30)))
    first = chronik.run("consume", topic, "-g", topic, "-n", 13).stdout.split()
    rest = chronik.run("consume", "--pattern", topic, "-g", topic).stdout.split()
    assert (len(first), sorted(map(int, first + rest))) == (13, list(range(30)))
    assert chronik.run("consume", topic, "-g", topic, "-o", "beginning").stdout == ""
    assert chronik.run("consume", topic, "-g", "late", "--last", 0).stdout == ""
    chronik.run("produce", topic, input="new")
    assert chronik.run("consume", topic, "-g", "late", "--last", 0).stdout == "new\n"


def test_members_share_partitions_and_print_each_record_once(broker, chronik, topic):
    def produce(text):
        lines = [json.dumps({"partition": p, "value": f"{text}{p}"}) for p in (0, 1)]
        chronik.run("produce", topic, "-i", "json", input="\n".join(lines))

    chronik.run("topic", "create", topic, "--partitions", 2)
    produce("a")
    with chronik.start("consume", topic, "-g", topic, "--follow") as first:
        try:
            assert sorted(first.stdout.readline() for _ in "01") == ["a0\n", "a1\n"]
            # It waits until the first has handed a partition over, and finds that one read.
            assert chronik.run("consume", topic, "-g", topic).stdout == ""
            produce("b")
            assert sorted(first.stdout.readline() for _ in "01") == ["b0\n", "b1\n"]
            first.send_signal(signal.SIGINT)
            assert (first.communicate(timeout=30), first.returncode) == (("", ""), 130)
        finally:
            first.kill()
    produce("c")
    settings = {"bootstrap.servers": broker.address, "group.id": topic, "fetch.wait.max.ms": 10}
    consumer = Consumer(settings | {"auto.offset.reset": "earliest"})
    try:
        consumer.subscribe([topic])
        assert sorted(message.value() for message in consumer.consume(2, 30)) == [b"c0", b"c1"]
    finally:
        consumer.close()
