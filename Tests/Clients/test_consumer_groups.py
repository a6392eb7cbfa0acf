"""The consumer protocol (KIP-848) with librdkafka, alone and beside classic members."""

import contextlib
import subprocess
import time

import pytest
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

from broker import ENVIRONMENT, SERVER, Broker

PARTITIONS = 6
FAST = [
    "--group-consumer-heartbeat-interval-ms=200",
    "--group-consumer-min-heartbeat-interval-ms=200",
    "--group-consumer-assignment-interval-ms=0",
    "--group-initial-rebalance-delay-ms=0",
]


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("data"), *FAST).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def admin(broker):
    return AdminClient({"bootstrap.servers": broker.address})


def result(futures):
    (future,) = futures.values()
    return future.result(timeout=30)


class Group:
    """The consumers of one group, whose callbacks check that no partition has two owners."""

    def __init__(self, broker, name):
        self.address, self.name = broker.address, name
        self.consumers, self.owners, self.conflicts, self.values = [], {}, [], []

    def join(self, topics, protocol="consumer", **config):
        if protocol == "classic":
            config["heartbeat.interval.ms"] = 200
        consumer = Consumer(
            {
                "bootstrap.servers": self.address,
                "group.id": self.name,
                "group.protocol": protocol,
                "auto.offset.reset": "earliest",
                **config,
            }
        )
        consumer.subscribe(topics, on_assign=self.assigned, on_revoke=self.revoked)
        self.consumers.append(consumer)
        return consumer

    def assigned(self, consumer, partitions):
        for partition in partitions:
            key = (partition.topic, partition.partition)
            if self.owners.setdefault(key, consumer) is not consumer:
                self.conflicts.append(key)

    def revoked(self, _consumer, partitions):
        for partition in partitions:
            self.owners.pop((partition.topic, partition.partition), None)

    def leave(self, consumer):
        self.consumers.remove(consumer)
        consumer.close()

    def owned(self, consumer):
        return {key for key, owner in self.owners.items() if owner is consumer}

    def poll_until(self, holds):
        deadline = time.monotonic() + 90
        while not holds():
            assert time.monotonic() < deadline, self.owners
            for consumer in self.consumers:
                message = consumer.poll(0.02)
                if message is not None:
                    assert message.error() is None
                    self.values.append(message.value())
        assert self.conflicts == []

    def await_shares(self, *shares):
        self.poll_until(lambda: tuple(len(self.owned(c)) for c in self.consumers) == shares)


@pytest.fixture
def group(broker, admin, topic):
    result(admin.create_topics([NewTopic(topic, PARTITIONS)]))
    group = Group(broker, topic)
    with contextlib.ExitStack() as stack:
        yield group
        for consumer in group.consumers:
            stack.callback(consumer.close)


@pytest.mark.parametrize(
    "assignor",
    [pytest.param("uniform", marks=pytest.mark.tour("Your Kafka clients work")), "range"],
)
def test_members_share_the_partitions_and_commit(broker, admin, group, topic, assignor):
    config = {"group.remote.assignor": assignor}
    first = group.join([topic], **config)
    group.await_shares(6)
    second = group.join([topic], **config)
    group.await_shares(3, 3)
    producer = Producer({"bootstrap.servers": broker.address})
    for partition in range(PARTITIONS):
        producer.produce(topic, str(partition), partition=partition)
    assert producer.flush(60) == 0
    group.poll_until(lambda: len(group.values) >= PARTITIONS)
    assert sorted(group.values) == [b"0", b"1", b"2", b"3", b"4", b"5"]

    described = result(admin.describe_consumer_groups([group.name]))
    assert (described.type, described.partition_assignor) == (ConsumerGroupType.CONSUMER, assignor)
    assert [len(member.assignment.topic_partitions) for member in described.members] == [3, 3]

    group.leave(first)
    group.await_shares(6)
    group.leave(second)
    offsets = result(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group.name)]))
    assert [partition.offset for partition in offsets.topic_partitions] == [1] * PARTITIONS
    result(admin.delete_consumer_groups([group.name]))


def test_a_pattern_finds_new_topics(admin, group, topic):
    group.join([f"^{topic}(-more)?"])
    group.await_shares(6)
    result(admin.create_topics([NewTopic(f"{topic}-more", 2)]))
    group.await_shares(8)


def test_a_static_member_keeps_its_partitions_over_a_restart(group, topic):
    group.join([topic])
    static = group.join([topic], **{"group.instance.id": "one"})
    group.await_shares(3, 3)
    owned = group.owned(static)
    group.leave(static)
    back = group.join([topic], **{"group.instance.id": "one"})
    group.await_shares(3, 3)
    assert group.owned(back) == owned


@pytest.mark.parametrize("strategy", ["range", "cooperative-sticky"])
def test_a_live_group_changes_its_protocol_and_back(admin, group, topic, strategy):
    def group_type():
        groups = admin.list_consumer_groups().result(timeout=30).valid
        return next(listed.type for listed in groups if listed.group_id == group.name)

    classic = {"protocol": "classic", "partition.assignment.strategy": strategy}
    group.join([topic], **classic)
    group.await_shares(6)
    new = group.join([topic])
    group.await_shares(3, 3)
    group.join([topic], **classic)
    group.await_shares(2, 2, 2)
    assert group_type() == ConsumerGroupType.CONSUMER
    group.leave(new)
    group.await_shares(3, 3)
    assert group_type() == ConsumerGroupType.CLASSIC


def test_a_group_has_its_own_assignment_interval(admin, group, topic):
    entry = ConfigEntry(
        "consumer.assignment.interval.ms", "3000", incremental_operation=AlterConfigOpType.SET
    )
    resource = ConfigResource("group", group.name, incremental_configs=[entry])
    result(admin.incremental_alter_configs([resource]))
    began = time.monotonic()
    group.join([topic])
    group.await_shares(6)
    group.join([topic])
    group.await_shares(3, 3)
    # A lower bound, which a slow machine cannot break.
    assert time.monotonic() - began >= 2.99


def test_an_idle_group_is_removed_by_the_next_retention_check(tmp_path, topic):
    options = ["--offsets-retention-minutes=1s", "--offsets-retention-check-interval-ms=200"]
    broker = Broker(tmp_path, *FAST, *options).start()
    try:
        admin = AdminClient({"bootstrap.servers": broker.address})
        result(admin.create_topics([NewTopic(topic, 1)]))
        group = Group(broker, topic)
        consumer = group.join([topic])
        group.await_shares(1)
        consumer.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)

        def listed():
            """None while a partition of the offsets topic is still loading."""
            groups = admin.list_consumer_groups().result(30)
            return None if groups.errors else [found.group_id for found in groups.valid]

        group.poll_until(lambda: listed() is not None)
        assert listed() == [topic]
        group.leave(consumer)
        group.poll_until(lambda: listed() == [])
    finally:
        assert broker.stop() == 0, broker.read_log()


@pytest.mark.parametrize(
    ("option", "named"),
    [
        ("--group-consumer-session-timeout-ms=6s", "group.consumer.min.session.timeout.ms"),
        ("--group-consumer-heartbeat-interval-ms=20s", "group.consumer.max.heartbeat.interval.ms"),
        ("--group-consumer-assignors=uniform,sticky", "uniform, range"),
        ("--group-consumer-migration-policy=both", "bidirectional"),
    ],
)
def test_settings_that_cannot_work_are_refused(tmp_path, option, named):
    command = [SERVER, "standalone", "--data-dir", tmp_path, "--listen-addr=127.0.0.1:0", option]
    ended = subprocess.run(
        command, capture_output=True, text=True, env=ENVIRONMENT, timeout=60, check=False
    )
    assert ended.returncode == 78
    assert named in ended.stderr
