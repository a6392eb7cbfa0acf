"""Each client produces and consumes in each codec, and the stored batches have that codec."""

import asyncio
import struct
import subprocess

import aiokafka
import confluent_kafka
import kafka
import pytest

import record_batches

SECONDS = 60
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
# Each compresses well by itself: clients send plain what a codec would not make smaller.
VALUES = [f"value {number} ".encode() * 40 for number in range(500)]


def through_kcat(address, topic, codec):
    def kcat(*arguments, **options):
        command = ["kcat", "-b", address, "-t", topic, *arguments]
        return subprocess.check_output(command, timeout=SECONDS, **options)

    kcat("-P", "-z", codec, input=b"\n".join(VALUES) + b"\n")
    return kcat("-C", "-o", "beginning", "-e", "-q").splitlines()


def through_confluent_kafka(address, topic, codec):
    producer = confluent_kafka.Producer({"bootstrap.servers": address, "compression.type": codec})
    for value in VALUES:
        producer.produce(topic, value)
    assert producer.flush(SECONDS) == 0
    consumer = confluent_kafka.Consumer({"bootstrap.servers": address, "group.id": topic})
    try:
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
        return [message.value() for message in consumer.consume(len(VALUES), SECONDS)]
    finally:
        consumer.close()


def through_kafka_python(address, topic, codec):
    compression = None if codec == "none" else codec
    producer = kafka.KafkaProducer(bootstrap_servers=address, compression_type=compression)
    try:
        for sent in [producer.send(topic, value) for value in VALUES]:
            sent.get(SECONDS)
    finally:
        producer.close()
    consumer = kafka.KafkaConsumer(
        topic,
        bootstrap_servers=address,
        auto_offset_reset="earliest",
        consumer_timeout_ms=SECONDS * 1000,
    )
    try:
        return [next(consumer).value for _ in VALUES]
    finally:
        consumer.close()


def through_aiokafka(address, topic, codec):
    async def round_trip():
        compression = None if codec == "none" else codec
        async with aiokafka.AIOKafkaProducer(
            bootstrap_servers=address, compression_type=compression
        ) as producer:
            await asyncio.gather(*[await producer.send(topic, value) for value in VALUES])
        async with aiokafka.AIOKafkaConsumer(
            topic, bootstrap_servers=address, auto_offset_reset="earliest"
        ) as consumer:
            return [(await consumer.getone()).value for _ in VALUES]

    return asyncio.run(asyncio.wait_for(round_trip(), SECONDS))


@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize(
    "through", [through_kcat, through_confluent_kafka, through_kafka_python, through_aiokafka]
)
def test_records_come_back_and_are_stored_in_their_codec(own_broker, topic, through, codec):
    assert through(own_broker.address, topic, codec) == VALUES
    assert own_broker.stop() == 0
    (segment,) = (own_broker.data_dir / f"topics/{topic}-0").glob("*.log")
    batches = record_batches.split(segment.read_bytes())
    attributes = [struct.unpack_from(">h", b.raw, record_batches.CRC_FROM)[0] for b in batches]
    assert {bits & 7 for bits in attributes} == {CODECS.index(codec)}
    assert [value for batch in batches for _, _, value in batch.records()] == VALUES
