"""Transactions with confluent-kafka against one broker."""

import pytest
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import OffsetSpec

from cluster import eventually
from test_confluent import admin, create

SECONDS = 60


def make_producer(broker, name, **config):
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": name,
                         "transaction.timeout.ms": 600_000, "log_level": 0, **config})
    producer.init_transactions(SECONDS)
    return producer


def begin(producer, topic, *values):
    producer.begin_transaction()
    for value in values:
        producer.produce(topic, value, partition=0)
    assert producer.flush(SECONDS) == 0


def make_consumer(broker, group, **config):
    return Consumer({"bootstrap.servers": broker.address, "group.id": group, "log_level": 0,
                     "enable.auto.commit": False, "auto.offset.reset": "earliest", **config})


def read(broker, topic, isolation="read_committed"):
    """The values up to the end that this isolation level sees."""
    consumer = make_consumer(
        broker, "unused", **{"isolation.level": isolation, "enable.partition.eof": True,
                             "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    values = []
    while not (message := consumer.poll(SECONDS)).error():
        values.append(message.value().decode())
    consumer.close()
    assert message.error().code() == KafkaError._PARTITION_EOF
    return values


def end_offset(broker, topic, isolation):
    client, place = admin(broker), TopicPartition(topic, 0)
    found = client.list_offsets({place: OffsetSpec.latest()}, isolation_level=isolation)
    return found[place].result(SECONDS).offset


def wait_stable(broker, topic, offset):
    """A commit is answered before its markers are written."""
    eventually(lambda: end_offset(broker, topic, IsolationLevel.READ_COMMITTED) == offset,
               f"the last stable offset is {offset}", SECONDS)


@pytest.mark.tour("Your Kafka clients work")
def test_read_committed_skips_aborted_records_and_stops_at_open_ones_across_a_crash(
    own_broker, topic
):
    broker = own_broker
    create(broker, topic)
    producer = make_producer(broker, topic, **{"reconnect.backoff.max.ms": 200})
    begin(producer, topic, "aborted")
    producer.abort_transaction(SECONDS)
    begin(producer, topic, "committed")
    producer.commit_transaction(SECONDS)
    begin(producer, topic, "open")

    def check():
        assert end_offset(broker, topic, IsolationLevel.READ_COMMITTED) == 4
        assert end_offset(broker, topic, IsolationLevel.READ_UNCOMMITTED) == 5
        assert read(broker, topic) == ["committed"]
        assert read(broker, topic, "read_uncommitted") == ["aborted", "committed", "open"]

    check()
    broker.kill()
    broker.start()
    check()
    producer.commit_transaction(SECONDS)
    wait_stable(broker, topic, 6)
    assert read(broker, topic) == ["committed", "open"]


@pytest.mark.tour("Your Kafka clients work")
def test_a_successor_aborts_the_open_transaction_and_fences_its_producer(broker, topic):
    create(broker, topic)
    zombie = make_producer(broker, topic)
    begin(zombie, topic, "before")
    successor = make_producer(broker, topic)
    with pytest.raises(KafkaException):
        zombie.produce(topic, "after", partition=0)
        zombie.commit_transaction(SECONDS)
    begin(successor, topic, "successor")
    successor.commit_transaction(SECONDS)
    wait_stable(broker, topic, 4)
    assert read(broker, topic) == ["successor"]
    assert read(broker, topic, "read_uncommitted") == ["before", "successor"]


def test_a_timeout_above_the_limit_is_refused(broker, topic):
    with pytest.raises(KafkaException) as raised:
        make_producer(broker, topic, **{"transaction.timeout.ms": 900_001})
    assert raised.value.args[0].code() == KafkaError.INVALID_TRANSACTION_TIMEOUT


@pytest.mark.parametrize(
    "protocol",
    [pytest.param("classic", marks=pytest.mark.tour("Your Kafka clients work")), "consumer"],
)
def test_the_offsets_of_a_member_commit_and_abort_with_their_transaction(broker, topic, protocol):
    create(broker, topic)
    consumer = make_consumer(broker, topic, **{"group.protocol": protocol})
    consumer.subscribe([topic])
    eventually(lambda: consumer.poll(0.05) is None and consumer.assignment(),
               "the member owns the partition", SECONDS)
    producer = make_producer(broker, topic)

    def send_offset(offset, membership):
        producer.begin_transaction()
        producer.send_offsets_to_transaction(
            [TopicPartition(topic, 0, offset)], membership, SECONDS)

    def committed():
        return consumer.committed([TopicPartition(topic, 0)], SECONDS)[0].offset

    membership = consumer.consumer_group_metadata()
    send_offset(3, membership)
    producer.commit_transaction(SECONDS)
    assert committed() == 3
    send_offset(5, membership)
    producer.abort_transaction(SECONDS)
    assert committed() == 3

    consumer.close()
    client = admin(broker)
    eventually(lambda: not client.describe_consumer_groups([topic])[topic].result().members,
               "the member has left", SECONDS)
    with pytest.raises(KafkaException) as raised:
        send_offset(9, membership)
    assert raised.value.args[0].code() == KafkaError.UNKNOWN_MEMBER_ID
