"""`chronik produce` and `chronik consume` against a real broker, checked with other clients."""

import json
import os
import pty
import subprocess

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from broker import START_SECONDS
from command import Chronik


@pytest.fixture
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def create(broker, topic, partitions=1, **config):
    admin = AdminClient({"bootstrap.servers": broker.address})
    admin.create_topics([NewTopic(topic, partitions, config=config)])[topic].result(START_SECONDS)


def kcat(broker, *words, input=None):
    command = ["kcat", "-b", broker.address, "-q", *words]
    return subprocess.run(command, input=input, capture_output=True, check=True, timeout=60).stdout


def producer(broker, **settings):
    return confluent_kafka.Producer({"bootstrap.servers": broker.address} | settings)


def test_a_first_message_creates_its_topic(chronik, topic):
    assert (
        chronik.run("produce", topic, input="hello\n").stderr == f"Produced 1 record to {topic}.\n"
    )
    assert chronik.json("produce", topic, input="\nlast") == {"topic": topic, "records": 2}
    assert chronik.run("consume", topic).stdout == "hello\n\nlast\n"


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_each_codec_is_shared_with_kcat(broker, chronik, topic, codec):
    lines = b"".join(b"%d \xff %s\n" % (n, b"x" * 900) for n in range(1_500))
    chronik.run("produce", topic, "-z", codec, input=lines)
    kcat(broker, "-P", "-t", topic, "-X", f"compression.codec={codec}", input=lines)
    assert kcat(broker, "-C", "-e", "-t", topic, "-X", "fetch.wait.max.ms=10") == lines * 2
    assert chronik.run("consume", topic, input=b"").stdout == lines * 2


def test_keys_go_where_javas_partitioner_puts_them(broker, chronik, topic):
    create(broker, topic, 7)
    lines = "".join(f"{'k' * (n % 5)}{n}\t\n" for n in range(60))
    chronik.run("produce", topic, "-K", r"\t", "--tombstones", "-H", "from=us", input=lines)
    kcat(broker, "-P", "-t", topic, "-K", "\t", "-X", "partitioner=murmur2", input=lines.encode())
    seen = chronik.run("consume", topic, "-t", r"%k %p\n").stdout.splitlines()
    assert (len(seen), len(set(seen))) == (120, 60)
    theirs = kcat(broker, "-C", "-e", "-t", topic, "-f", r"%S %h\n").splitlines()
    assert theirs.count(b"-1 from=us") == 60


def test_ranges_by_offset_count_partition_and_time(broker, chronik, topic):
    create(broker, topic, 2, **{"retention.ms": "-1"})
    writer = producer(broker)
    for n in range(10):
        writer.produce(topic, str(n), partition=n // 5, timestamp=1_740_830_400_000 + n * 1_000)
    assert writer.flush(START_SECONDS) == 0
    for words, expected in {
        "--offset 3": "3489",
        "--last 1": "49",
        "--last 99 -p 1": "56789",
        "-p 0 -n 2": "01",
        "--since 2025-03-01T12:00:03Z --until 1740830407000": "3456",
        "--since 1s": "",
    }.items():
        done = chronik.run("consume", topic, "-t", "%v", *words.split())
        assert "".join(sorted(done.stdout)) == expected, words
    assert "beyond the end" in chronik.run("consume", topic, "-o", 6, code=1).stderr
    assert "0 to 1" in chronik.run("consume", topic, "-p", 2, code=1).stderr
    chronik.run("consume", topic, "--last", 1, "--offset", 1, code=64)


def test_aborted_and_open_transactions_are_hidden(broker, chronik, topic):
    create(broker, topic)
    writer = producer(broker, **{"transactional.id": topic})
    writer.init_transactions(START_SECONDS)
    for value, end in [
        ("a", writer.abort_transaction),
        ("c", writer.commit_transaction),
        ("o", None),
    ]:
        writer.begin_transaction()
        writer.produce(topic, value)
        assert writer.flush(START_SECONDS) == 0
        if end:
            end(START_SECONDS)
    assert chronik.run("consume", topic).stdout == "c\n"
    assert chronik.run("consume", topic, "--isolation", "read_uncommitted").stdout == "a\nc\no\n"


def test_a_line_reaches_a_follower_before_the_input_ends(broker, chronik, topic):
    create(broker, topic, 3)
    with (
        chronik.start("consume", topic, "--follow", "-n", 2) as reader,
        chronik.start("produce", topic, stdin=subprocess.PIPE) as writer,
    ):
        try:
            for line in ("one\n", "two\n"):
                writer.stdin.write(line)
                writer.stdin.flush()
                assert reader.stdout.readline() == line
            assert reader.wait(START_SECONDS) == 0
        finally:
            reader.kill()
    assert writer.returncode == 0


def test_json_keeps_bytes_and_a_terminal_gets_text(chronik, topic):
    chronik.run("produce", topic, "-k", "k", "-H", "h=1", input=b"\x1b[2J\xff\n")
    record = json.loads(chronik.run("consume", topic, "--format", "json").stdout)
    assert record.pop("timestamp") > 0
    assert record == {
        "topic": topic,
        "partition": 0,
        "offset": 0,
        "key": "k",
        "value": "G1sySv8=",
        "value_encoding": "base64",
        "headers": [{"key": "h", "value": "1"}],
    }
    screen, terminal = pty.openpty()
    with chronik.start("consume", topic, stdout=terminal) as reader:
        assert reader.wait(START_SECONDS) == 0
    assert os.read(screen, 100) == rb"\u{1B}[2J\xFF" + b"\r\n"
    os.close(screen)
    os.close(terminal)


def test_a_refused_record_fails_the_command_and_says_how_far_it_got(broker, chronik, topic):
    create(broker, topic, **{"max.message.bytes": "1000"})
    done = chronik.run("produce", topic, input="small\n" * 500 + "x" * 2_000 + "\nafter\n", code=1)
    assert "after producing 500 records" in done.stderr
    assert "MESSAGE_TOO_LARGE" in done.stderr and "max.message.bytes" in done.stderr
    assert chronik.run("consume", topic).stdout == "small\n" * 500
    assert (
        "line 2 has no key"
        in chronik.run("produce", topic, "-K", ":", input="a:1\nb\n", code=1).stderr
    )


def test_consume_creates_no_topic(chronik, topic):
    for _ in range(2):
        assert "chronik topic create" in chronik.run("consume", topic, code=1).stderr
