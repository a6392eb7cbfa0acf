"""The records inside batches, with payloads from other implementations of the codecs."""

import functools
import gzip
import struct
import time

import confluent_kafka
import cramjam
import lz4.frame
import pytest
import zstandard
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from kafka import codec as codecs

import record_batches
from command import Chronik
from raw_requests import ask, first_partition_error, produce

SECONDS = 60
MESSAGE_TOO_LARGE, INVALID_RECORD = 10, 87
COMPRESSORS = {
    "none": (0, bytes),
    "gzip": (1, gzip.compress),
    "framed snappy": (2, codecs.snappy_encode),
    "raw snappy": (2, lambda data: bytes(cramjam.snappy.compress_raw(data))),
    "lz4": (3, lambda data: lz4.frame.compress(data, block_linked=False)),
    "zstd": (4, zstandard.compress),
    "zstd without a size": (4, zstandard.ZstdCompressor(write_content_size=False).compress),
}


def records(values, times=None):
    """Uncompressed records without keys, and with these timestamp deltas."""
    number = record_batches.zigzag
    bodies = [
        b"\0" + number(times[n] if times else 0) + number(n) + b"\1" + number(len(v)) + v + b"\0"
        for n, v in enumerate(values)
    ]
    return b"".join(number(len(body)) + body for body in bodies)


def batch(codec, count, payload, base_time=0):
    """Its header states no largest timestamp, as Sarama's do."""
    checked = struct.pack(">hiqqqhii", codec, count - 1, base_time, -1, -1, -1, -1, count) + payload
    return (
        struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, record_batches.crc32c(checked)) + checked
    )


def create(broker, topic, config=None):
    admin = AdminClient({"bootstrap.servers": broker.address})
    admin.create_topics([NewTopic(topic, 1, config=config or {})])[topic].result(SECONDS)
    return admin


def send(broker, topic, data):
    return first_partition_error(ask(broker, produce(topic, data)))


def read(broker, topic, count):
    consumer = confluent_kafka.Consumer({"bootstrap.servers": broker.address, "group.id": topic})
    try:
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
        return [(m.error(), m.offset(), m.value()) for m in consumer.consume(count, SECONDS)]
    finally:
        consumer.close()


@pytest.mark.parametrize("size", [10, 100_000])
@pytest.mark.parametrize("name", COMPRESSORS)
def test_bad_batches_are_refused_and_consumers_read_the_good_ones(broker, topic, name, size):
    codec, compress = COMPRESSORS[name]
    create(broker, topic)
    values = [bytes([n]) * size for n in range(3)]
    plain = records(values)
    for bad in [
        batch(codec, 3, compress(plain)[:-1]),
        batch(codec, 3, compress(plain[:-1])),
        batch(codec, 2, compress(plain)),
        batch(codec, 4, compress(plain)),
        batch(codec, 3, compress(gzip.compress(plain))),
        batch(codec, 6, compress(plain + plain)),
    ]:
        assert send(broker, topic, bad) == INVALID_RECORD
    assert send(broker, topic, batch(codec, 3, compress(plain))) == 0
    assert read(broker, topic, 3) == [(None, n, value) for n, value in enumerate(values)]


@pytest.mark.parametrize("name", COMPRESSORS)
def test_searches_by_time_find_the_record_itself(broker, topic, name):
    codec, compress = COMPRESSORS[name]
    admin, base = create(broker, topic), int(time.time() * 1000) - 60_000
    payload = compress(records([b"v"] * 4, [0, 500, 900, 300]))
    assert send(broker, topic, batch(codec, 4, payload, base)) == 0

    def find(spec):
        (future,) = admin.list_offsets({confluent_kafka.TopicPartition(topic, 0): spec}).values()
        return future.result(SECONDS).offset, future.result().timestamp - base

    assert find(OffsetSpec.for_timestamp(base + 1)) == (1, 500)
    assert find(OffsetSpec.max_timestamp()) == (2, 900)


@pytest.mark.parametrize("name", ["gzip", "lz4", "zstd", "zstd without a size"])
def test_a_batch_that_decompresses_past_the_limit_is_refused(broker, topic, name):
    codec, compress = COMPRESSORS[name]
    if name == "gzip":
        # The default level takes three times as long.
        compress = functools.partial(gzip.compress, compresslevel=1)
    create(broker, topic)
    for size, error in [(64 << 20, MESSAGE_TOO_LARGE), (63 << 20, 0)]:
        assert send(broker, topic, batch(codec, 1, compress(records([bytes(size)])))) == error


@pytest.mark.parametrize(
    "config, codec",
    [
        ({"compression.type": "uncompressed"}, 0),
        ({"compression.type": "gzip", "compression.gzip.level": "9"}, 1),
        ({"compression.type": "snappy"}, 2),
        ({"compression.type": "lz4"}, 3),
        ({"compression.type": "lz4", "compression.lz4.level": "17"}, 3),
        ({"compression.type": "zstd", "compression.zstd.level": "-7"}, 4),
    ],
)
def test_other_implementations_read_what_the_broker_compressed(own_broker, topic, config, codec):
    create(own_broker, topic, config)
    values = [f"value {n} ".encode() * 50 for n in range(400)]
    for sent, compress in [COMPRESSORS["none"], COMPRESSORS["gzip"]]:
        assert send(own_broker, topic, batch(sent, 400, compress(records(values)))) == 0
    assert read(own_broker, topic, 800) == [(None, n, v) for n, v in enumerate(values * 2)]
    assert own_broker.stop() == 0
    (segment,) = (own_broker.data_dir / f"topics/{topic}-0").glob("*.log")
    stored = record_batches.split(segment.read_bytes())
    assert sum(len(b.raw) for b in stored) == segment.stat().st_size
    assert [b.raw[22] & 7 for b in stored] == [codec, codec]
    assert [value for b in stored for _, _, value in b.records()] == values * 2


def test_an_idempotent_producer_outlives_its_topic(broker, topic):
    admin = create(broker, topic)
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": broker.address, "enable.idempotence": True, "batch.num.messages": 1}
    )
    for life in range(3):
        values, errors = [f"{life}-{n}".encode() for n in range(20)], []
        for value in values:
            producer.produce(topic, value, on_delivery=lambda e, _, to=errors: to.append(e))
        assert producer.flush(SECONDS) == 0 and errors == [None] * 20
        assert read(broker, topic, 20) == [(None, n, value) for n, value in enumerate(values)]
        admin.delete_topics([topic])[topic].result(SECONDS)
        create(broker, topic)


def test_an_idempotent_producer_goes_on_when_its_first_topic_returns(broker, topic):
    chronik = Chronik(CHRONIK_BROKERS=broker.address, CHRONIK_ADMIN=broker.admin_address)
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": broker.address, "enable.idempotence": True, "batch.num.messages": 1}
    )

    def write(life):
        values, errors = [f"{life}-{n}".encode() for n in range(20)], []
        for value in values:
            producer.produce(topic, value, on_delivery=lambda e, _: errors.append(e))
        assert producer.flush(SECONDS) == 0 and errors == [None] * 20
        return values

    written = []
    for life in range(2):
        admin = create(broker, topic)
        written.append(write(life))
        admin.delete_topics([topic])[topic].result(SECONDS)
    first = min(act["id"] for act in chronik.json("undo", "list", "--topic", topic))
    chronik.run("undo", "topic", topic, "--act", first, "--yes")
    values = written[0] + write(2)
    assert read(broker, topic, 40) == [(None, n, value) for n, value in enumerate(values)]
