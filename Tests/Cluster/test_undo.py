"""Every kind of act is undone on three nodes under load, after one of them has lost its disk."""

import random
import time

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

import record_batches
from allowance import resume_loads
from cluster import eventually
from command import Chronik
from load import ProducerLoad, create_topic
from tiering import KIB, SECONDS, bounds, consume, wait_until_only_remote

PARTITIONS = 2
RECORDS = 12
KEYS = 3
KINDS = {
    "deleted": "delete_topic",
    "reused": "delete_topic",
    "truncated": "delete_records",
    "shortened": "shorten_retention",
    "compacted": "enable_compaction",
}
CONFIG = {
    "internal.segment.bytes": str(20 * KIB),
    "retention.ms": "86400000",
    "min.cleanable.dirty.ratio": "0.01",
}
TIERED = {"remote.storage.enable": "true", "local.retention.ms": "1"}


def wait(futures):
    return [future.result(SECONDS) for future in futures.values()]


class Operator:
    """Does everything through Kafka's API, and remembers what was acknowledged."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.kafka = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self.admin = AdminClient(self.kafka)

    def create(self, topics, config):
        wait(self.admin.create_topics([NewTopic(t, PARTITIONS, 3, config=config) for t in topics]))

    def fill(self, topics, count=RECORDS):
        """By topic, each record's partition, offset, key and value."""
        written = {topic: [] for topic in topics}

        def delivered(error, one):
            assert error is None, error
            written[one.topic()].append((one.partition(), one.offset(), one.key(), one.value()))

        producer = Producer(self.kafka | {"enable.idempotence": True, "batch.size": 16 * KIB})
        an_hour_ago = int(time.time() - 3600) * 1000
        for topic in topics:
            for number in range(count * PARTITIONS):
                producer.produce(topic, random.randbytes(4 * KIB), str(number % KEYS),
                                 number % PARTITIONS, delivered, an_hour_ago + number)
        assert producer.flush(SECONDS) == 0
        return {topic: sorted(records) for topic, records in written.items()}

    def read(self, topic):
        return sorted((one.partition(), one.offset(), one.key(), one.value())
                      for one in consume(self.cluster, topic, PARTITIONS))

    def configure(self, topic, key, value):
        entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        wait(self.admin.incremental_alter_configs(
            [ConfigResource("topic", topic, incremental_configs=[entry])]))

    def configuration(self, topic):
        [entries] = wait(self.admin.describe_configs([ConfigResource("topic", topic)]))
        return {name: entry.value for name, entry in entries.items()}

    def seek(self, group, positions):
        offsets = [TopicPartition(*place, offset) for place, offset in positions.items()]
        [result] = wait(self.admin.alter_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(group, offsets)]))
        assert not any(one.error for one in result.topic_partitions)

    def positions(self, group):
        [listed] = wait(self.admin.list_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(group)]))
        return {(one.topic, one.partition): one.offset for one in listed.topic_partitions}


def held_by(node, topic):
    """The offsets that a node serves from its own replicas."""
    with node.reader() as reader:
        return [(partition, offset) for partition in range(PARTITIONS)
                for batch in record_batches.split(b"".join(reader.read_all(topic, partition)[2]))
                for offset in range(batch.base, batch.last + 1)]


@pytest.mark.object_storage
def test_every_act_is_undone_after_a_disk_is_replaced(clusters, history, verify):
    cluster = clusters.start(3, settings={"log.cleaner.backoff.ms": 100})
    operator, places = Operator(cluster), ["local", "tiered"]
    admin = operator.admin

    def topics(*acts):
        return [f"{place}-{act}" for place in places for act in acts]

    create_topic(cluster, history, "load", PARTITIONS)
    load = ProducerLoad(cluster, history, "load", PARTITIONS, rate=100).start()
    for place, config in zip(places, [CONFIG, CONFIG | TIERED], strict=True):
        operator.create([f"{place}-{act}" for act in KINDS], config)
    written = operator.fill(topics(*KINDS))
    configurations = {topic: operator.configuration(topic) for topic in written}
    for act in KINDS:
        for partition in range(PARTITIONS):
            wait_until_only_remote(cluster.nodes, f"tiered-{act}", partition, RECORDS - 1)

    def at(offset, *acts):
        return {(t, p): offset + p for t in topics(*acts) for p in range(PARTITIONS)}

    positions = {"reader": at(2, "deleted", "reused"), "reset": at(4, "truncated"),
                 "dropped": at(6, "truncated")}
    for group, offsets in positions.items():
        operator.seek(group, offsets)
    load.wait_acknowledged(20)

    wait(admin.delete_topics(topics("deleted", "reused")))
    operator.create([*topics("reused"), "private"], CONFIG)
    operator.fill(["private"], count=1)
    wait(admin.delete_topics(["private"]))
    successors = operator.fill(topics("reused"), count=2)
    wait(admin.delete_records([TopicPartition(*place, offset)
                               for place, offset in at(7, "truncated").items()]))
    resume_loads()
    wait(admin.delete_records([TopicPartition("load", p, 5) for p in range(PARTITIONS)]))
    for topic in topics("shortened"):
        operator.configure(topic, "retention.ms", "7")
    for topic in topics("compacted"):
        operator.configure(topic, "cleanup.policy", "compact")
    operator.seek("reset", at(10, "truncated"))
    wait(admin.delete_consumer_groups(["dropped"]))

    # Clients see what they would see on Kafka.
    for topic in topics("shortened"):
        eventually(lambda t=topic: all(bounds(cluster, t, p)[0] > 0 for p in range(PARTITIONS)),
                   f"retention has deleted records of {topic}", SECONDS)
    for topic in topics("compacted"):
        eventually(lambda t=topic: len(operator.read(t)) < len(written[t]),
                   f"{topic} is compacted", SECONDS)
    for topic in topics("truncated"):
        assert operator.read(topic) == [one for one in written[topic] if one[1] >= 7 + one[0]]
    assert not set(topics("deleted")) & set(admin.list_topics(timeout=SECONDS).topics)
    assert operator.positions("reader") == operator.positions("dropped") == {}

    lost = cluster.wait_leader()
    asked = cluster.others(lost)[0]
    lost.kill()
    survivor = Chronik(CHRONIK_BROKERS=asked.address)
    cluster.wait_leader()
    unfinished = survivor.run("undo", "purge", "--topic", "private", "--yes", "--wait", 0, code=1)
    assert f"node {lost.number}" in unfinished.stderr.split("has not finished")[1]
    lost.wipe()
    replace = f"/admin/cluster/replace-node/{lost.number}"
    eventually(lambda: asked.ask(replace, "POST")[0] == 200, "the disk is given up")
    lost.start().wait_ready()
    cluster.wait_healthy()
    load.wait_acknowledged(20)

    chronik = Chronik(CHRONIK_BROKERS=lost.address)
    listed = {(act["topic"] or act["group"], act["kind"]) for act in chronik.json("undo", "list")}
    assert listed >= {("load", "delete_records"), ("reset", "reset_offsets"),
                      ("dropped", "delete_group")} | {
        (topic, kind) for act, kind in KINDS.items() for topic in topics(act)}
    names = {topic: topic for topic in written} | {
        topic: f"{topic}-back" for topic in topics("reused", "compacted")}
    for topic, name in [*names.items(), ("load", "load")]:
        resume_loads()
        chronik.run("undo", "topic", topic, *(["--as", name] if name != topic else []), "--yes")
    for group in ["reset", "dropped"]:
        chronik.run("undo", "group", group, "--yes")

    cluster.wait_healthy()
    for topic, name in names.items():
        assert operator.read(name) == written[topic], name
        assert operator.configuration(name) == configurations[topic], name
        offsets = [one[:2] for one in written[topic]]
        eventually(lambda n=name, wanted=offsets: held_by(lost, n) == wanted,
                   f"the new disk has {name}", SECONDS)
    for topic, records in successors.items():
        assert operator.read(topic) == records
    for group, offsets in positions.items():
        assert operator.positions(group) == {(names[t], p): o for (t, p), o in offsets.items()}
    eventually(lambda: not chronik.json("undo", "list", "--topic", "private"), "the purge is done")
    assert [act for act in chronik.json("undo", "list") if act["topic"]] == []
    load.finish()
    assert [bounds(cluster, "load", p)[0] for p in range(PARTITIONS)] == [0] * PARTITIONS
    verify(cluster, "load", PARTITIONS)
