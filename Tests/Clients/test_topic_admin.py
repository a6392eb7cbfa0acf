"""What real admin clients learn about configurations, log directories and partitions."""

import contextlib
import os
import shutil

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic
from kafka import KafkaAdminClient

from broker import Broker
from test_limits import make_topic, produce

DEFAULT = ConfigSource.DEFAULT_CONFIG.value
STATIC = ConfigSource.STATIC_BROKER_CONFIG.value


@contextlib.contextmanager
def running(data_dir, *settings):
    options = [word for setting in settings for word in ("--set", setting)]
    broker = Broker(data_dir, *options).start()
    try:
        yield broker
    finally:
        broker.stop()


def describe(broker, kind, name):
    """Returns {key: (value, source)}."""
    admin = AdminClient({"bootstrap.servers": broker.address})
    resource = ConfigResource(kind, name)
    entries = admin.describe_configs([resource])[resource].result(30)
    return {key: (entry.value, entry.source) for key, entry in entries.items()}


def test_a_key_that_nobody_set_has_the_default_as_its_source(broker, topic):
    make_topic(broker, topic)
    described = describe(broker, ConfigResource.Type.TOPIC, topic)
    assert {source for _, source in described.values()} == {DEFAULT}


def test_only_what_the_operator_set_is_static(tmp_path):
    # The segment size is set to its default value.
    with running(tmp_path / "data", "log.retention.hours=2", "log.segment.bytes=1GiB") as broker:
        make_topic(broker, "t")
        described = describe(broker, ConfigResource.Type.TOPIC, "t")
    assert {key: entry for key, entry in described.items() if entry[1] != DEFAULT} == {
        "retention.ms": ("7200000", STATIC),
        "segment.bytes": ("1073741824", STATIC),
    }


def test_a_broker_lists_its_settings_under_kafkas_names(tmp_path):
    settings = ("node.id=7", "socket.request.max.bytes=2MiB", "num.partitions=3")
    with running(tmp_path / "data", *settings) as broker:
        described = describe(broker, ConfigResource.Type.BROKER, "7")
    expected = {
        "node.id": ("7", STATIC),
        "broker.id": ("7", STATIC),
        "broker.rack": (None, DEFAULT),
        "listeners": (f"PLAINTEXT://{broker.address}", STATIC),
        "advertised.listeners": (f"PLAINTEXT://{broker.address}", DEFAULT),
        "log.dirs": (str(tmp_path / "data"), STATIC),
        "socket.request.max.bytes": ("2097152", STATIC),
        "num.partitions": ("3", STATIC),
        "default.replication.factor": ("1", DEFAULT),
        "auto.create.topics.enable": ("true", DEFAULT),
        "log.retention.hours": ("168", DEFAULT),
        "offsets.retention.minutes": ("10080", DEFAULT),
    }
    assert {key: described.get(key) for key in expected} == expected
    assert "raft.transport" not in described


def test_the_description_of_a_topic_creates_an_equal_topic(broker, topic):
    written = {"delete.retention.ms": " 5", "preallocate": "TRUE", "min.insync.replicas": "2"}
    make_topic(broker, topic, config=written)
    exported = describe(broker, ConfigResource.Type.TOPIC, topic)
    values = {key: value for key, (value, _) in exported.items()}
    assert [values[key] for key in written] == ["5", "true", "2"]

    copy = topic + "-copy"
    admin = AdminClient({"bootstrap.servers": broker.address})
    admin.create_topics([NewTopic(copy, 1, config=values)])[copy].result(30)
    copied = describe(broker, ConfigResource.Type.TOPIC, copy)
    assert {key: value for key, (value, _) in copied.items()} == values
    # One replica satisfies min.insync.replicas=2, as in Kafka.
    acknowledged, errors = produce(broker, copy, [b"x"], acks="all")
    assert (len(acknowledged), errors) == (1, [])


@pytest.fixture
def kafka_admin(broker):
    with contextlib.closing(KafkaAdminClient(bootstrap_servers=broker.address)) as admin:
        yield admin


def test_log_dirs_are_absolute_and_have_the_sizes_of_the_segments(tmp_path):
    data = tmp_path / "data"
    with running(os.path.relpath(data)) as broker:
        make_topic(broker, "t")
        produce(broker, "t", [os.urandom(1000) for _ in range(100)])
        with contextlib.closing(KafkaAdminClient(bootstrap_servers=broker.address)) as admin:
            [answer] = admin.describe_log_dirs()
    [directory] = answer["log_dirs"]
    assert directory["log_dir"] == str(data.resolve())
    assert directory["total_bytes"] == shutil.disk_usage(data).total
    assert 0 < directory["usable_bytes"] < directory["total_bytes"]
    [topic] = directory["topics"]
    size = sum(partition["partition_size"] for partition in topic["partitions"])
    stored = sum(path.stat().st_size for path in data.glob("topics/t-*/*.log"))
    # A segment may be padded to a whole block.
    assert size > 100_000
    assert 0 <= stored - size < 4096 * len(topic["partitions"])


def test_partitions_are_described_a_page_at_a_time(broker, kafka_admin, topic):
    admin = AdminClient({"bootstrap.servers": broker.address})
    admin.create_topics([NewTopic(topic, 5)])[topic].result(30)
    pages, cursor = [], None
    for _ in range(3):
        page = kafka_admin.describe_topic_partitions([topic], 2, cursor)
        pages.append([entry["partition_index"] for entry in page["topics"][0]["partitions"]])
        cursor = page["next_cursor"]
    assert (pages, cursor) == ([[0, 1], [2, 3], [4]], None)


def test_a_request_that_allows_more_gets_2000_partitions(own_broker):
    admin = AdminClient({"bootstrap.servers": own_broker.address})
    admin.create_topics([NewTopic("wide", 2001)], request_timeout=120)["wide"].result(120)
    with contextlib.closing(KafkaAdminClient(bootstrap_servers=own_broker.address)) as client:
        page = client.describe_topic_partitions(["wide"], 1_000_000)
    assert len(page["topics"][0]["partitions"]) == 2000
    assert page["next_cursor"] == {"topic_name": "wide", "partition_index": 2000}
