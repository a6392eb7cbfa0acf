"""Consume-transform-produce with each Python client, while brokers and clients are killed."""

import collections
import re

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from application import SECONDS, Application
from cluster import eventually
from load import ProducerLoad, create_topic
from sizes import sized
from transformer import LIBRARIES, PARTITIONS, transform

FENCED = re.compile(r"_FENCED|ProducerFenced")
TOUR = {"confluent-kafka": [pytest.mark.tour("Your Kafka clients work")]}


class Reader:
    """Collects the records of a topic as partition, key and value."""

    def __init__(self, cluster, topic, isolation):
        self.records = []
        self.consumer = Consumer({
            "bootstrap.servers": cluster.bootstrap, "group.id": "unused", "log_level": 0,
            "enable.auto.commit": False, "isolation.level": isolation,
            "auto.offset.reset": "earliest", "reconnect.backoff.max.ms": 200,
        })
        self.consumer.assign(
            [TopicPartition(topic, number, OFFSET_BEGINNING) for number in range(PARTITIONS)])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.consumer.close()

    def poll(self):
        for message in self.consumer.consume(1000, 0.05):
            if message.error():
                assert not message.error().fatal(), message.error()
            else:
                self.records.append((message.partition(), message.key(), message.value()))
        return self.records


@pytest.fixture
def application(request, cluster_factory, transport, history, topic, tmp_path):
    cluster = cluster_factory(transport=transport, options=[
        "--set", "offsets.topic.num.partitions=3",
        "--set", "transaction.state.log.num.partitions=3",
    ]).start()
    cluster.wait_leader()
    create_topic(cluster, history, topic, PARTITIONS)
    create_topic(cluster, history, f"{topic}-out", PARTITIONS)
    application = Application(tmp_path, request.param, cluster, topic, f"{topic}-out")
    yield cluster, application
    application.close()


def kill_brokers_and_clients(cluster, application):
    """Kills each node in turn, and so each coordinator and leader, under open transactions."""
    first, second = application.transformers
    for node in cluster.nodes:
        survivor = application.hold(first)
        node.kill()
        survivor.release()
        application.wait_for_commits(2)
        node.start()
        # Once with its records and offsets written, else wherever it happens to be.
        if node.number == 2:
            application.hold(second)
        second.crash()
        node.wait_ready()
        cluster.wait_healthy()
        application.wait_for_commits(2)
        first, second = second, first


def fence_a_zombie(application):
    transformer = application.transformers[0]
    zombie = application.hold(transformer)
    commits = zombie.count("committed")
    transformer.start()
    application.wait_for_commits(1)
    zombie.release()
    application.wait(lambda: zombie.failure or zombie.count("committed") > commits,
                     "the zombie's commit is answered")
    assert zombie.count("committed") == commits
    assert FENCED.search(zombie.failure), zombie.describe()


@pytest.mark.parametrize(
    "application", [pytest.param(name, marks=TOUR.get(name, [])) for name in LIBRARIES],
    indirect=True,
)
def test_read_committed_sees_each_input_once(application, history, topic):
    cluster, application = application
    sink = f"{topic}-out"
    load = ProducerLoad(cluster, history, topic, PARTITIONS, rate=100, sizes=(20,),
                        ahead=sized(2 * PARTITIONS, full=20)).start()
    # Reads all along: it must never be shown a record whose transaction is aborted later.
    with Reader(cluster, sink, "read_committed") as committed:
        application.wait_for_commits(3)
        kill_brokers_and_clients(cluster, application)
        fence_a_zombie(application)
        total = load.finish()
        with Reader(cluster, topic, "read_committed") as source:
            application.wait(lambda: len(source.poll()) >= total, "the input is read")
        expected = collections.Counter()
        for _, key, value in source.records:
            partition, transformed = transform(key, value)
            expected[partition, key, transformed] += 1
        assert len(expected) == total

        application.wait(lambda: expected.keys() <= set(committed.poll()), "each input is copied")
        application.close()
        ends = cluster.wait_equal(sink, PARTITIONS)
        places = [TopicPartition(sink, number) for number in range(PARTITIONS)]

        def is_at_the_end():
            committed.poll()
            return [place.offset for place in committed.consumer.position(places)] == ends

        eventually(is_at_the_end, "no transaction stays open", SECONDS)
        assert collections.Counter(committed.records) == expected

    # The log also holds what was aborted, which only the isolation level kept from that reader.
    with Reader(cluster, sink, "read_uncommitted") as uncommitted:
        eventually(lambda: len(uncommitted.poll()) > total, "aborted records are read", SECONDS)
