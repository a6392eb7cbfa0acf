"""confluent-kafka's `ShareConsumer` against one real broker."""

import contextlib
import time

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from broker import Broker
from cluster import eventually
from share_groups import (
    ACCEPT,
    DEAD_LETTER_TOPIC,
    EARLIEST,
    OPTIONS,
    REJECT,
    RELEASE,
    SECONDS,
    acknowledge,
    configure,
    counts,
    dead_letters_to,
    letter_fields,
    receive,
    share_consumer,
    start_offsets,
    wait_settled,
    work,
)
from test_compacted_topics import removed_records
from test_limits import make_topic
from test_quota_clients import set_quota


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    options = [*OPTIONS, "--set", "log.cleaner.backoff.ms=100"]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


class Queue:
    """A topic of one partition, and a share group of the same name that starts at its beginning."""

    def __init__(self, broker, name, config=None, topic_config=None):
        self.broker, self.name = broker, name
        self.admin = AdminClient({"bootstrap.servers": broker.address, "log_level": 0})
        make_topic(broker, name, config=topic_config)
        configure(self.admin, name, EARLIEST | (config or {}))

    def producer(self, settings=None):
        return Producer(
            {"bootstrap.servers": self.broker.address, "linger.ms": 1000, **(settings or {})}
        )

    def send(self, values, keys=None, headers=None):
        """Sends them as one batch, if they fit."""
        producer = self.producer()
        producer.list_topics(self.name, SECONDS)
        for value, key in zip(values, keys or [None] * len(values), strict=True):
            producer.produce(self.name, value, key, partition=0, headers=headers)
        assert producer.flush(SECONDS) == 0

    def consumer(self, settings=None):
        return share_consumer(self.broker.address, self.name, self.name, settings)

    def wait_settled(self, end):
        wait_settled(self.broker.addresses, self.name, self.name, [end])


def numbers(count):
    return [b"%d" % number for number in range(count)]


def test_two_consumers_share_a_partition_and_a_slow_record_holds_up_no_other(broker, topic):
    queue = Queue(broker, topic)
    queue.send([b"slow"])
    with queue.consumer() as slow:
        held = receive(slow)
        # More than the 2,000 locks of a partition.
        queue.send(numbers(3000))
        with queue.consumer() as fast:
            found = work(fast, 3000)
        assert [message.value() for message, _ in found] == numbers(3000)
        assert counts(found) == [(offset, 1) for offset in range(1, 3001)]
        assert start_offsets(broker.addresses, topic) == {(topic, 0): 0}
        assert acknowledge(slow, held) == []
    queue.wait_settled(3001)


def test_a_group_starts_at_the_end_and_accepts_implicitly(broker, topic):
    queue = Queue(broker, topic, {"share.auto.offset.reset": "latest"})
    queue.send(numbers(5))
    with queue.consumer({"share.acknowledgement.mode": "implicit"}) as consumer:
        eventually(
            lambda: not consumer.poll(0.05) and start_offsets(broker.addresses, topic),
            "the group has started",
        )
        queue.wait_settled(5)
        queue.send([b"new"])
        assert [(m.offset(), m.value()) for m in receive(consumer)] == [(5, b"new")]
        assert list(consumer.commit_sync(SECONDS).values()) == [None]
    queue.wait_settled(6)


@pytest.mark.tour("A topic can be a work queue")
def test_rejected_and_exhausted_records_become_dead_letters(broker, topic):
    letters = f"dlq.{topic}"
    make_topic(broker, letters, config=DEAD_LETTER_TOPIC)
    queue = Queue(broker, topic, {"share.delivery.count.limit": 3} | dead_letters_to(letters))
    queue.send(numbers(3), [b"a", b"b", b"c"], {"trace": b"kept"})
    with queue.consumer() as consumer:
        found = work(consumer, 5, lambda message: [ACCEPT, REJECT, RELEASE][message.offset()])
    assert counts(found) == [(0, 1), (1, 1), (2, 1), (2, 2), (2, 3)]
    queue.wait_settled(3)

    reader = Consumer({"bootstrap.servers": broker.address, "group.id": "unused"})
    with contextlib.closing(reader):
        assert reader.get_watermark_offsets(TopicPartition(letters, 0), SECONDS) == (0, 2)
        reader.assign([TopicPartition(letters, 0, 0)])
        written = reader.consume(2, SECONDS)
    assert [(m.key(), m.value()) for m in written] == [(b"b", b"1"), (b"c", b"2")]
    for message, offset, count in zip(written, "12", "13", strict=True):
        assert ("trace", b"kept") in message.headers()
        fields = letter_fields(message)
        assert fields.pop("message")
        assert fields == {
            "topic": topic,
            "partition": "0",
            "offset": offset,
            "group": topic,
            "delivery.count": count,
        }


def test_an_expired_lock_passes_the_record_to_another_consumer(broker, topic):
    queue = Queue(broker, topic, {"share.record.lock.duration.ms": 1000})
    queue.send(numbers(1))
    began = time.monotonic()
    with queue.consumer() as stalled:
        held = receive(stalled)
        with queue.consumer() as other:
            again = receive(other)
            assert time.monotonic() - began >= 1
            assert [(m.offset(), m.delivery_count()) for m in again] == [(0, 2)]
            assert acknowledge(stalled, held) == [KafkaError.INVALID_RECORD_STATE]


def test_acknowledgements_and_counts_survive_a_crash(tmp_path, topic):
    broker = Broker(tmp_path / "data", *OPTIONS).start()
    try:
        queue = Queue(broker, topic)
        queue.send(numbers(4))
        with queue.consumer() as consumer:
            work(consumer, 4, lambda m: [RELEASE, ACCEPT, REJECT, RELEASE][m.offset()])
        broker.kill()
        broker.start()
        with queue.consumer() as consumer:
            assert counts(work(consumer, 2)) == [(0, 2), (3, 2)]
        queue.wait_settled(4)
    finally:
        broker.stop()


@pytest.mark.parametrize(
    "isolation, expected", [("read_committed", [2, 4]), ("read_uncommitted", [0, 2, 4])]
)
def test_the_isolation_level_decides_about_aborted_records(broker, topic, isolation, expected):
    queue = Queue(broker, topic, {"share.isolation.level": isolation})
    producer = queue.producer({"transactional.id": topic})
    producer.init_transactions(SECONDS)
    for end in (producer.abort_transaction, *[producer.commit_transaction] * 2):
        producer.begin_transaction()
        producer.produce(topic, b"x")
        assert producer.flush(SECONDS) == 0
        end(SECONDS)
    with queue.consumer() as consumer:
        assert counts(work(consumer, len(expected))) == [(offset, 1) for offset in expected]


@pytest.mark.tour("A topic can be a work queue")
def test_records_wait_for_their_delay_their_header_and_their_back_off(broker, topic):
    queue = Queue(
        broker,
        topic,
        {
            "share.delivery.delay.ms": 500,
            "share.delivery.time.header": "due",
            "share.retry.backoff.ms": 500,
            "share.retry.backoff.max.ms": 500,
        },
    )
    with queue.consumer() as consumer:
        due = int(time.time() * 1000) + 2500
        queue.send([b"later"], headers={"due": b"%d" % due})
        queue.send([b"retried"])

        def decide(message):
            return RELEASE if (message.offset(), message.delivery_count()) == (1, 1) else ACCEPT

        found = {(m.offset(), m.delivery_count()): (m, at) for m, at in work(consumer, 3, decide)}
    assert sorted(found) == [(0, 1), (1, 1), (1, 2)]
    retried, first_at = found[1, 1]
    assert first_at * 1000 >= retried.timestamp()[1] + 500
    # The broker's clock counts whole milliseconds.
    assert found[1, 2][1] >= first_at + 0.499
    assert found[0, 1][1] * 1000 >= due


@pytest.mark.tour("A topic can be a work queue")
def test_a_key_waits_for_its_earlier_record_and_other_keys_do_not(broker, topic):
    queue = Queue(broker, topic, {"share.ordering": "key"})
    queue.send([b"first"], [b"a"])
    with queue.consumer() as holder:
        held = receive(holder)
        queue.send(numbers(5), [b"a", b"b", b"b", None, None])
        with queue.consumer() as other:
            assert counts(work(other, 4)) == [(2, 1), (3, 1), (4, 1), (5, 1)]
            assert acknowledge(holder, held, lambda _: RELEASE) == []
            for expected in [(0, 2), (1, 1)]:
                assert counts(work(other, 1)) == [expected]
    queue.wait_settled(6)


# Scenario 31, KAFKA-17351.
def test_a_group_gets_past_released_records_that_compaction_removed(broker, topic):
    compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": "200"}
    queue = Queue(broker, topic, topic_config=compacted)
    queue.send(numbers(3), [b"a", b"b", b"c"])
    with queue.consumer() as consumer:
        work(consumer, 3, lambda _: RELEASE)
    queue.send([b"new"] * 3, [b"a", b"b", b"c"])
    queue.send([b"newer"], [b"b"])
    eventually(lambda: removed_records(broker) == 4, "the old values are removed", SECONDS)
    # Until then the leader may deliver the batch from its memory.
    broker.restart()
    with queue.consumer() as consumer:
        assert counts(work(consumer, 3)) == [(3, 1), (5, 1), (6, 1)]
    queue.wait_settled(7)


def test_a_consumer_quota_throttles_share_fetches(broker, topic):
    set_quota(broker, topic, "consumer_byte_rate", 100_000)
    queue = Queue(broker, topic)
    for value in (b"a" * 150_000, b"b"):
        queue.send([value])
    began = time.monotonic()
    with queue.consumer({"client.id": topic, "max.poll.records": 1}) as consumer:
        assert counts(work(consumer, 2)) == [(0, 1), (1, 1)]
        # A lower bound, which a slow machine cannot break: the bytes, less a second of credit.
        assert time.monotonic() - began >= 0.5


def next_error(consumer):
    try:
        messages = list(consumer.poll(0.2))
    except KafkaException as exception:
        return exception.args[0].code()
    assert all(message.error() for message in messages), "a record was delivered"
    return messages and messages[0].error().code()


def test_a_consumer_needs_to_read_the_group_and_the_topic(tmp_path, topic):
    settings = ["authorization.enable=true", "allow.everyone.if.no.acl.found=true"]
    options = [word for setting in settings for word in ("--set", setting)]
    broker = Broker(tmp_path / "data", *OPTIONS, *options).start()

    def allow(kind, operation):
        binding = AclBinding(
            kind,
            topic,
            ResourcePatternType.LITERAL,
            "User:ANONYMOUS",
            "*",
            operation,
            AclPermissionType.ALLOW,
        )
        queue.admin.create_acls([binding])[binding].result(SECONDS)

    try:
        queue = Queue(broker, topic)
        queue.send(numbers(1))
        # With its first ACL, a resource is no longer open to everyone.
        for kind in (ResourceType.GROUP, ResourceType.TOPIC):
            allow(kind, AclOperation.DESCRIBE)
        for kind, code in [
            (ResourceType.GROUP, KafkaError.GROUP_AUTHORIZATION_FAILED),
            (ResourceType.TOPIC, KafkaError.TOPIC_AUTHORIZATION_FAILED),
        ]:
            with queue.consumer() as refused:
                assert eventually(lambda: next_error(refused), f"the {kind} is refused") == code
            allow(kind, AclOperation.READ)
        with queue.consumer() as consumer:
            assert counts(work(consumer, 1)) == [(0, 1)]
    finally:
        broker.stop()
