"""`chronik topic` and `chronik config`, checked with librdkafka's admin client."""

import json

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from command import Chronik

SECONDS = 60


@pytest.fixture
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


@pytest.fixture(scope="module")
def admin(broker):
    return AdminClient({"bootstrap.servers": broker.address})


def partition_counts(admin):
    return {n: len(t.partitions) for n, t in admin.list_topics(timeout=SECONDS).topics.items()}


def configured(admin, kind, name, key):
    (future,) = admin.describe_configs([ConfigResource(kind, name)]).values()
    return future.result(SECONDS)[key].value


def write(broker, topic, partition, timestamps):
    producer = Producer({"bootstrap.servers": broker.address})
    for timestamp in timestamps:
        producer.produce(topic, b"x" * 100, partition=partition, timestamp=timestamp)
    assert producer.flush(SECONDS) == 0


def watermarks(broker, topic, count):
    with Consumer({"bootstrap.servers": broker.address, "group.id": "unused"}) as consumer:
        partitions = [TopicPartition(topic, index) for index in range(count)]
        return [consumer.get_watermark_offsets(each, SECONDS) for each in partitions]


def test_a_created_topic_is_listed_and_described(broker, chronik, admin):
    created = chronik.json("topic", "create", "orders", "-p", 2, "-c", "retention.ms=-1")
    assert created == [{"topic": "orders", "partitions": 2, "replicas": 1, "status": "created"}]
    assert partition_counts(admin)["orders"] == 2
    assert configured(admin, "topic", "orders", "retention.ms") == "-1"
    write(broker, "orders", 1, [1000, 2000, 3000])

    described = chronik.json("topic", "describe", "orders")
    empty, written = described["partitions"]
    assert (empty["start"], empty["end"], empty["size"]) == (0, 0, 0)
    assert (written["start"], written["end"]) == (0, 3)
    assert (written["leader"], written["replicas"], written["in_sync"]) == (1, [1], [1])
    assert 300 < written["size"] == described["size"] < 1000
    assert described["configs"] == [{"key": "retention.ms", "source": "topic", "value": "-1"}]

    lines = [line.split() for line in chronik.run("topic", "list").stdout.splitlines()]
    assert lines[0] == ["TOPIC", "PARTITIONS", "REPLICAS", "UNDER-REPLICATED", "OFFLINE", "SIZE"]
    assert ["orders", "2", "1", "0", "0", str(described["size"]), "B"] in lines


def test_internal_topics_are_listed_only_on_request(chronik):
    chronik.run("group", "describe", "creates-the-offsets-topic", code=1)
    assert "__consumer_offsets" not in chronik.run("topic", "list").stdout
    assert "__consumer_offsets" in chronik.run("topic", "list", "--internal").stdout


def test_a_topic_that_fails_does_not_stop_the_others(chronik, admin):
    chronik.run("topic", "create", "old")
    done = chronik.run("--format", "json", "topic", "create", "old", "a/b", "new", code=1)
    assert [row["topic"] for row in json.loads(done.stdout)] == ["new"]
    assert "topic old: TOPIC_ALREADY_EXISTS" in done.stderr and "--if-not-exists" in done.stderr
    assert "topic a/b: INVALID_TOPIC_EXCEPTION" in done.stderr
    assert chronik.json("topic", "create", "old", "--if-not-exists")[0]["status"] == "exists"

    done = chronik.run("topic", "delete", "old", "never", "--yes", code=1)
    assert "topic never: UNKNOWN_TOPIC_OR_PARTITION" in done.stderr
    assert done.stdout == "Deleted topic old.\n"
    assert {"old", "new", "never"} & set(partition_counts(admin)) == {"new"}


def test_internal_topics_are_not_changed(chronik, admin):
    chronik.run("group", "describe", "creates-the-offsets-topic", code=1)
    for command in ("delete", "truncate --all", "add-partitions --total 99"):
        done = chronik.run("topic", *command.split(), "__consumer_offsets", "--yes", code=1)
        assert "the brokers' own state" in done.stderr and done.stdout == ""
    assert partition_counts(admin)["__consumer_offsets"] == 50


def test_nothing_is_destroyed_without_confirmation(broker, chronik, admin):
    chronik.run("topic", "create", "kept", "-p", 1, "-c", "retention.ms=-1")
    write(broker, "kept", 0, [1000])
    for words in (
        ["topic", "delete", "kept"],
        ["topic", "truncate", "kept", "--all"],
        ["topic", "add-partitions", "kept", "--total", 2],
        ["config", "set", "--topic", "kept", "retention.ms=1"],
        ["config", "unset", "--topic", "kept", "retention.ms"],
    ):
        assert "--yes" in chronik.run(*words, code=1).stderr
        assert len(chronik.json(*words, "--dry-run", "--yes")["steps"]) == 1
    assert partition_counts(admin)["kept"] == 1
    assert watermarks(broker, "kept", 1) == [(0, 1)]
    assert configured(admin, "topic", "kept", "retention.ms") == "-1"


def test_partitions_are_added_but_never_removed(chronik, admin):
    chronik.run("topic", "create", "grows", "-p", 2)
    chronik.run("topic", "add-partitions", "grows", "--total", 5, "--yes")
    done = chronik.run("topic", "add-partitions", "grows", "--total", 3, "--yes", code=1)
    assert "has 5 partitions already" in done.stderr
    assert partition_counts(admin)["grows"] == 5


def test_truncation_by_offset_by_time_and_of_everything(broker, chronik):
    chronik.run("topic", "create", "cut", "-p", 2, "-c", "retention.ms=-1")
    write(broker, "cut", 0, [1000, 2000, 3000, 4000])
    write(broker, "cut", 1, [1000])
    truncate = ["topic", "truncate", "cut", "--yes"]
    assert "cut-1 ends at offset 1" in chronik.run(*truncate, "--before-offset", 2, code=1).stderr
    assert "no partition 2" in chronik.run(*truncate, "--all", "-p", "1,2", code=1).stderr
    chronik.run(*truncate, code=64)
    assert watermarks(broker, "cut", 2) == [(0, 4), (0, 1)]

    done = chronik.json(*truncate, "--before-offset", 1, "-p", 0)
    assert done == [{"topic": "cut", "partition": 0, "start": 1}]
    assert watermarks(broker, "cut", 2) == [(1, 4), (0, 1)]
    chronik.run(*truncate, "--before-time", "1970-01-01T00:00:03Z")
    assert watermarks(broker, "cut", 2) == [(2, 4), (1, 1)]
    chronik.run(*truncate, "--all")
    assert watermarks(broker, "cut", 2) == [(4, 4), (1, 1)]


def test_a_compacted_topic_is_not_truncated(chronik):
    chronik.run("topic", "create", "compacted", "-c", "cleanup.policy=compact")
    done = chronik.run("topic", "truncate", "compacted", "--all", "--yes", code=1)
    assert "cleanup.policy must include delete" in done.stderr


@pytest.mark.parametrize(
    ("option", "resource", "key", "value", "source"),
    [
        (["--topic", "tuned"], ("topic", "tuned"), "max.message.bytes", "2000", "topic"),
        (["--broker", 1], ("broker", "1"), "message.max.bytes", "3000", "broker"),
        (["--cluster"], ("broker", "1"), "message.max.bytes", "4000", "cluster"),
        (["--group", "g"], ("group", "g"), "consumer.session.timeout.ms", "50000", "group"),
    ],
)
def test_a_value_is_set_and_unset(chronik, admin, option, resource, key, value, source):
    chronik.run("topic", "create", "tuned", "--if-not-exists")
    before = configured(admin, *resource, key)
    assert chronik.json("config", "set", *option, f"{key}={value}")[0]["value"] == value
    assert configured(admin, *resource, key) == value
    entry = {"key": key, "source": source, "value": value}
    assert chronik.json("config", "get", *option, key) == [entry]
    assert entry in chronik.json("config", "get", *option, "--changed")
    assert chronik.json("config", "unset", *option, key)[0]["old_value"] == value
    assert configured(admin, *resource, key) == before != value


def test_a_log_level_is_set_and_unset(chronik):
    changed = chronik.json("config", "set", "--loggers", 1, "s3=DEBUG")
    assert changed == [{"key": "s3", "old_value": "INFO", "value": "DEBUG"}]
    assert chronik.json("config", "unset", "--loggers", 1, "s3")[0]["value"] == "INFO"


def test_a_wrong_configuration_changes_nothing(chronik, admin):
    chronik.run("topic", "create", "typo")
    topic = ["--topic", "typo"]
    done = chronik.run("config", "set", *topic, "max.message.bytes=7", "segment.ms=x", code=1)
    assert "INVALID_CONFIG" in done.stderr
    assert configured(admin, "topic", "typo", "max.message.bytes") != "7"
    done = chronik.run("config", "get", *topic, "retension.ms", code=1)
    assert "did you mean retention.ms?" in done.stderr
    done = chronik.run("config", "unset", *topic, "segmnt.ms", code=1)
    assert "did you mean segment.ms?" in done.stderr
    assert "UNKNOWN_TOPIC" in chronik.run("config", "get", "--topic", "none", code=1).stderr
    done = chronik.run("config", "get", "--broker", 9, "--retry-timeout", 0, code=1)
    assert "no broker 9" in done.stderr
    chronik.run("config", "get", *topic, "--cluster", code=64)
    chronik.run("config", "get", *topic, "--topic", "other", code=64)
