"""Every client reads a cleaned topic to its end, and is refused what Kafka refuses."""

import asyncio
import subprocess
import time
import urllib.request

import aiokafka
import confluent_kafka
import kafka
import pytest
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

from broker import Broker
from test_limits import make_topic, produce

SECONDS = 60
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
TOPIC = "changelog"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    settings = [
        "log.cleanup.policy=compact",
        "log.cleaner.backoff.ms=100",
        "log.cleaner.max.compaction.lag.ms=200",
        "log.cleaner.delete.retention.ms=200",
    ]
    options = [word for setting in settings for word in ("--set", setting)]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


def removed_records(broker):
    with urllib.request.urlopen(f"http://{broker.admin_address}/metrics") as response:
        lines = response.read().decode().splitlines()
    names = ("chronik_cleaner_superseded_records_total", "chronik_cleaner_dropped_tombstones_total")
    return sum(int(line.split()[1]) for line in lines if line.startswith(names))


@pytest.fixture(scope="module")
def cleaned(broker):
    """The surviving records and the end offset of a topic with gaps at its start and within.

    It has thinned batches of every codec, and segments that lose all their records.
    """
    make_topic(broker, TOPIC, config={"segment.bytes": "2000"})
    last, end = {}, 0
    rounds = [("none", [("gone", "x" * 100)] * 50)]
    for codec in CODECS:
        rounds.append((codec, [(f"{codec}-{n % 20}", f"{n:050}") for n in range(30)]))
        rounds.append((codec, [("gone", "x" * 100)] * 50))
    rounds.append(("none", [("zstd-3", None), ("gone", None)]))
    for codec, records in rounds:
        producer = confluent_kafka.Producer({
            "bootstrap.servers": broker.address,
            "compression.type": codec,
            "enable.idempotence": True,
            "linger.ms": 100,
        })
        for key, value in records:
            producer.produce(TOPIC, value, key)
            last[key] = (end, key.encode(), value and value.encode())
            end += 1
        assert producer.flush(SECONDS) == 0
    # The last record stays, although it is a tombstone.
    survivors = sorted(one for one in last.values() if one[2] is not None or one[0] == end - 1)
    deadline = time.monotonic() + SECONDS
    while removed_records(broker) != end - len(survivors):
        assert time.monotonic() < deadline, "the topic is not cleaned"
        broker.read_log(0.05)
    return survivors, end


def through_kcat(address, _):
    command = ["kcat", "-b", address, "-t", TOPIC, "-C", "-e", "-q", "-f", "%o %k %s\n"]
    lines = subprocess.check_output(command, timeout=SECONDS).splitlines()
    fields = [line.split(b" ") for line in lines]
    return [(int(offset), key, value or None) for offset, key, value in fields]


def through_confluent_kafka(address, end):
    consumer = confluent_kafka.Consumer({
        "bootstrap.servers": address,
        "group.id": "unused",
        "enable.partition.eof": True,
        "check.crcs": True,
    })
    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    records = []
    while not (message := consumer.poll(SECONDS)).error():
        records.append((message.offset(), message.key(), message.value()))
    assert consumer.position([TopicPartition(TOPIC, 0)])[0].offset == end
    consumer.close()
    assert (message.error().code(), message.offset()) == (KafkaError._PARTITION_EOF, end)
    return records


def through_kafka_python(address, end):
    consumer = kafka.KafkaConsumer(bootstrap_servers=address, auto_offset_reset="earliest")
    partition = kafka.TopicPartition(TOPIC, 0)
    consumer.assign([partition])
    records, deadline = [], time.monotonic() + SECONDS
    while consumer.position(partition) < end:
        assert time.monotonic() < deadline, f"stuck at {consumer.position(partition)}"
        records += consumer.poll(100).get(partition, [])
    consumer.close()
    return [(record.offset, record.key, record.value) for record in records]


def through_aiokafka(address, end):
    async def read():
        partition = aiokafka.TopicPartition(TOPIC, 0)
        records = []
        async with aiokafka.AIOKafkaConsumer(
            bootstrap_servers=address, auto_offset_reset="earliest"
        ) as consumer:
            consumer.assign([partition])
            while await consumer.position(partition) < end:
                records += (await consumer.getmany(timeout_ms=100)).get(partition, [])
        return [(record.offset, record.key, record.value) for record in records]

    return asyncio.run(asyncio.wait_for(read(), SECONDS))


@pytest.mark.parametrize(
    "read",
    [
        through_kcat,
        pytest.param(through_confluent_kafka, marks=pytest.mark.tour("Your Kafka clients work")),
        through_kafka_python,
        through_aiokafka,
    ],
)
def test_a_client_reads_a_cleaned_topic_to_its_end(broker, cleaned, read):
    survivors, end = cleaned
    assert read(broker.address, end) == survivors


def test_records_without_a_key_and_deleting_records_are_refused(broker, topic):
    make_topic(broker, topic)
    acknowledged, errors = produce(broker, topic, [b"keyless"])
    assert (acknowledged, [error.code() for error in errors]) == ([], [KafkaError.INVALID_RECORD])
    admin = AdminClient({"bootstrap.servers": broker.address})
    (deleted,) = admin.delete_records([TopicPartition(topic, 0, 0)]).values()
    with pytest.raises(KafkaException) as refused:
        deleted.result(SECONDS)
    assert refused.value.args[0].code() == KafkaError.POLICY_VIOLATION


def test_a_topic_is_described_with_the_cleaner_settings_that_apply(broker, topic):
    make_topic(broker, topic, config={"min.cleanable.dirty.ratio": "0.1"})
    admin = AdminClient({"bootstrap.servers": broker.address})
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    described = admin.describe_configs([resource])[resource].result(SECONDS)
    expected = {
        "cleanup.policy": ("compact", ConfigSource.STATIC_BROKER_CONFIG),
        "delete.retention.ms": ("200", ConfigSource.STATIC_BROKER_CONFIG),
        "max.compaction.lag.ms": ("200", ConfigSource.STATIC_BROKER_CONFIG),
        "min.compaction.lag.ms": ("0", ConfigSource.DEFAULT_CONFIG),
        "min.cleanable.dirty.ratio": ("0.1", ConfigSource.DYNAMIC_TOPIC_CONFIG),
    }
    found = {key: (described[key].value, ConfigSource(described[key].source)) for key in expected}
    assert found == expected
