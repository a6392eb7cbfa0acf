"""Real clients against quotas; the rates themselves are tested in simulated time."""

import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from kafka import KafkaProducer

from raw_requests import RawClient, array, frame, pack, string

ALTER_CLIENT_QUOTAS = 49


def set_quota(broker, client_id, key, value):
    entity = array([string("client-id") + string(client_id)])
    operations = array([string(key) + pack("d?", value, False)])
    body = array([entity + operations]) + pack("?", False)
    with RawClient(broker) as client:
        client.socket.sendall(frame(ALTER_CLIENT_QUOTAS, 0, body))
        length = int.from_bytes(client.exactly(4), "big")
        response = client.exactly(length)
    # After the correlation id and the throttle time: one entry, without an error.
    assert response[8:14] == pack("ih", 1, 0), response


@pytest.mark.tour("Your Kafka clients work")
def test_librdkafka_reports_its_throttle_time(broker, topic):
    set_quota(broker, topic, "producer_byte_rate", 10)
    throttles = []
    producer = Producer(
        {"bootstrap.servers": broker.address, "client.id": topic, "throttle_cb": throttles.append}
    )
    producer.produce(topic, b"x" * 10_000)
    assert producer.flush(60) == 0
    producer.poll(0)
    assert 800 < max(throttle.throttle_time for throttle in throttles) < 1_100


# Scenario 52, KAFKA-9677.
def test_clients_progress_with_batches_larger_than_their_quota(broker, topic):
    for key in ("producer_byte_rate", "consumer_byte_rate"):
        set_quota(broker, topic, key, 100_000)
    values = [b"a" * 120_000, b"b" * 30_000, b"c"]

    began = time.monotonic()
    producer = KafkaProducer(bootstrap_servers=broker.address, client_id=topic)
    offsets = [producer.send(topic, value).get(timeout=60).offset for value in values]
    producer.close()
    assert offsets == [0, 1, 2]
    # A lower bound, which a slow machine cannot break: 150,000 bytes, less a second of credit.
    assert time.monotonic() - began >= 0.5

    consumer = Consumer(
        {"bootstrap.servers": broker.address, "client.id": topic, "group.id": topic}
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    found = [message.value() for message in consumer.consume(len(values), timeout=60)]
    consumer.close()
    assert found == values
