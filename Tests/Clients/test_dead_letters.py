"""Dead letters that are hard to write: large, refused, cached, or in a circle."""

import os

import pytest
from confluent_kafka import Producer

import record_batches
from alerts import Alert
from broker import Broker
from cluster import eventually
from command import Chronik
from kafka_wire import ReplicaReader
from share_groups import (
    ACCEPT,
    DEAD_LETTER_TOPIC,
    OPTIONS,
    REJECT,
    SECONDS,
    configure,
    dead_letters_to,
    share_consumer,
    wait_settled,
    work,
)
from test_admin import ask_json
from test_limits import make_topic
from test_share_groups import Queue

PREFIX = "__dlq.errors."
INVALID_RECORD = 87


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("data"), *OPTIONS).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture(scope="module")
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def queue_with_letters(broker, name, config=None, letter_config=None, topic_config=None):
    make_topic(broker, f"dlq.{name}", config=DEAD_LETTER_TOPIC | (letter_config or {}))
    return Queue(broker, name, dead_letters_to(f"dlq.{name}") | (config or {}), topic_config)


def reject(queue, count=1):
    with queue.consumer() as consumer:
        work(consumer, count, lambda _: REJECT)


def end_offset(broker, topic):
    with ReplicaReader(broker.address) as reader:
        return reader.read_all(topic, 0)[1]


def fields(letter):
    return {one["key"].removeprefix(PREFIX): one["value"] for one in letter["headers"]}


def wait_warning(broker, kind, text):
    def found():
        warnings = ask_json(broker, "/admin/cluster/health")[1]["warnings"]
        return [one for one in warnings if one["kind"] == kind and text in one["message"]]

    eventually(found, f"the health warns of {kind} with '{text}'")


def test_a_job_at_the_size_limit_becomes_a_whole_letter_and_is_requeued(broker, chronik, topic):
    queue = queue_with_letters(broker, topic, {"share.ordering": "key"})
    producer = queue.producer({"message.max.bytes": 2_000_000})
    # Its batch has 1,048,588 bytes, which is the default limit.
    large = os.urandom(1_048_511)
    for value in (large, b"next"):
        producer.produce(topic, value, "alice")
        assert producer.flush(SECONDS) == 0
    with queue.consumer() as consumer:
        found = work(consumer, 2, lambda message: [REJECT, ACCEPT][message.offset()])
        assert [message.value() for message, _ in found] == [large, b"next"]
        chronik.run("group", "requeue", topic, "--yes")
        ((again, _),) = work(consumer, 1)
    assert (again.key(), again.value(), again.headers()) == (b"alice", large, None)


def test_a_job_that_fits_only_compressed_is_requeued(broker, chronik, topic):
    queue = queue_with_letters(broker, topic)
    producer = queue.producer({"message.max.bytes": 4_000_000, "compression.type": "gzip"})
    producer.produce(topic, b"x" * 3_000_000)
    assert producer.flush(SECONDS) == 0
    reject(queue)
    queue.wait_settled(1)
    chronik.run("group", "requeue", topic, "--yes")
    assert chronik.run("consume", topic).stdout.split() == ["x" * 3_000_000] * 2


def test_a_job_beyond_the_limit_of_a_call_is_whole_on_the_same_node(broker, topic):
    limit = {"max.message.bytes": "9000000"}
    queue = queue_with_letters(broker, topic, letter_config=limit, topic_config=limit)
    producer = queue.producer({"message.max.bytes": 10_000_000})
    large = os.urandom(8_500_000)
    producer.produce(topic, large)
    assert producer.flush(SECONDS) == 0
    reject(queue)
    queue.wait_settled(1)
    with ReplicaReader(broker.address) as reader:
        assert large in reader.fetch(f"dlq.{topic}", 0, 0).records


def test_the_letters_of_compressed_jobs_are_compressed(broker, topic):
    queue = queue_with_letters(broker, topic)
    producer = queue.producer({"compression.type": "lz4"})
    for _ in range(10):
        producer.produce(topic, b"x" * 10_000)
    assert producer.flush(SECONDS) == 0
    reject(queue, 10)
    queue.wait_settled(10)
    with ReplicaReader(broker.address) as reader:
        assert 0 < len(reader.fetch(f"dlq.{topic}", 0, 0).records) < 10_000


def test_a_smaller_limit_costs_the_value_and_is_warned_of(broker, chronik, topic):
    queue = queue_with_letters(broker, topic, letter_config={"max.message.bytes": "2000"})
    queue.send([os.urandom(5000), b"small"], [b"k", b"k"])
    reject(queue, 2)
    queue.wait_settled(2)
    letter = chronik.json("consume", f"dlq.{topic}", "--count", 1)
    assert (letter["key"], letter["value"], fields(letter)["incomplete"]) == ("k", None, "size")
    wait_warning(broker, "dead_letter_incomplete", f"max.message.bytes of the topic dlq.{topic}")
    assert "it has no copy" in chronik.run("group", "requeue", topic, "--yes", code=1).stderr
    assert end_offset(broker, topic) == 3


def test_a_letter_is_exempt_from_the_limits_of_timestamps(broker, topic):
    limits = {"message.timestamp.before.max.ms": "0", "compression.type": "gzip"}
    queue = queue_with_letters(broker, topic, letter_config=limits)
    queue.send([b"x" * 500_000])
    reject(queue)
    queue.wait_settled(1)
    assert end_offset(broker, f"dlq.{topic}") == 1


def test_a_compacted_target_keeps_a_keyless_job_until_the_remedy(broker, chronik, topic):
    queue = queue_with_letters(broker, topic, letter_config={"cleanup.policy": "compact"})
    alert = Alert("ChronikQueueDeadLettersBlocked", broker)
    queue.send([b"keyless"])
    reject(queue)
    wait_warning(broker, "dead_letters", "set its cleanup.policy=delete")
    alert.wait_firing()
    chronik.run("config", "set", "--topic", f"dlq.{topic}", "cleanup.policy=delete", "--yes")
    queue.wait_settled(1)
    assert chronik.run("consume", f"dlq.{topic}").stdout == "keyless\n"
    alert.wait_quiet()


def test_a_circle_of_two_groups_ends_and_forged_headers_do_not_end_it(broker, topic):
    first, second = f"dlq.{topic}.x", f"dlq.{topic}.y"
    queues = [
        Queue(broker, name, dead_letters_to(target), DEAD_LETTER_TOPIC)
        for name, target in [(first, second), (second, first)]
    ]
    queues[0].send([b"job"], headers=[(PREFIX + "topic", second)] * 3)
    with queues[0].consumer() as one, queues[1].consumer() as other:
        for consumer in (one, other, one):
            ((message, _),) = work(consumer, 1, lambda _: REJECT)
    assert (message.value(), len(message.headers())) == (b"job", 3 + 1 + 2 * 6)
    queues[0].wait_settled(2)
    assert (end_offset(broker, first), end_offset(broker, second)) == (2, 1)
    wait_warning(broker, "dead_letter_circle", f"offset 1 of {first}-0")


def test_a_group_that_reads_its_own_letters_writes_one(broker, topic):
    letters = f"dlq.{topic}"
    queue = Queue(broker, letters, None, DEAD_LETTER_TOPIC)
    configure(queue.admin, letters, dead_letters_to(letters))
    queue.send([b"job"])
    with share_consumer(broker.address, letters, letters) as consumer:
        work(consumer, 2, lambda _: REJECT)
    wait_settled(broker.addresses, letters, letters, [2])
    assert end_offset(broker, letters) == 2


def test_a_producer_cannot_send_the_mark_of_dead_letters(broker, topic):
    make_topic(broker, topic, config=DEAD_LETTER_TOPIC)
    with ReplicaReader(broker.address) as reader:
        marked = record_batches.encode(0, [b"job"], sequence=-1191)
        assert reader.produce(topic, 0, marked) == (INVALID_RECORD, -1)


def test_a_letter_in_a_cached_topic_survives_a_crash(tmp_path):
    broker = Broker(tmp_path, *OPTIONS).start()
    try:
        queue = queue_with_letters(broker, "jobs", letter_config={"write.caching": "true"})
        producer = Producer({"bootstrap.servers": broker.address, "log_level": 0})
        queue.send([b"job"])
        with queue.consumer() as consumer:
            # The topic has begun to cache once this is acknowledged.
            producer.produce("dlq.jobs", b"other")
            assert producer.flush(SECONDS) == 0
            work(consumer, 1, lambda _: REJECT)
        queue.wait_settled(1)
        broker.kill()
        broker.start()
        found = Chronik(CHRONIK_BROKERS=broker.address).run("consume", "dlq.jobs").stdout
        assert found.split() == ["other", "job"]
    finally:
        broker.stop()
