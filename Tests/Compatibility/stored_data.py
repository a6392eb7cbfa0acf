"""Nodes on a stored data directory, and all that clients can see of its content."""

import contextlib
import hashlib
import struct

from confluent_kafka import (
    TopicCollection,
)
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

import group_offsets
from broker import Broker
from cluster import Cluster, eventually
from kafka_wire import NOT_LEADER_OR_FOLLOWER, ReplicaReader

SECONDS = 60
LIST_OFFSETS, INIT_PRODUCER_ID = 2, 22
EARLIEST, LATEST = -2, -1
# Small files; and nothing expires, however long ago the directory was written.
SETTINGS = [
    "wal.file.bytes=256KiB",
    "wal.total.bytes=8MiB",
    "offsets.topic.num.partitions=3",
    "log.retention.ms=-1",
    "log.retention.check.interval.ms=2147483647",
    "offsets.retention.minutes=2147483647",
]
OPTIONS = [word for setting in SETTINGS for word in ("--set", setting)]


class Standalone:
    """One node, with its data in `folder`/node1/data."""

    replicas = 1

    def __init__(self, folder):
        self.broker = Broker(folder / "node1/data", *OPTIONS)
        self.addresses = [self.broker.address]

    def start(self):
        self.broker.start()

    def stop(self):
        assert self.broker.stop() == 0, self.broker.log

    def kill(self):
        if self.broker.process and self.broker.process.poll() is None:
            self.broker.kill()

    def leader(self, topic, partition):
        return self.broker.address


class ThreeNodes:
    """A cluster, with its data in `folder`/node1/data to node3/data."""

    replicas = 3

    def __init__(self, folder):
        self.cluster = Cluster(folder, options=OPTIONS)
        self.addresses = [node.address for node in self.cluster.nodes]

    def launch(self):
        for node in self.cluster.nodes:
            node.start()

    def start(self):
        self.launch()
        self.cluster.wait_ready().wait_healthy()
        for node in self.cluster.nodes:
            eventually(
                lambda node=node: (
                    {address for address, _ in node.metadata().brokers.values()}
                    == set(self.addresses)
                ),
                f"{node} knows where the nodes listen now",
            )

    def stop(self):
        assert self.cluster.close()
        assert [node.process.returncode for node in self.cluster.nodes] == [0, 0, 0]

    def kill(self):
        self.cluster.kill_all()

    def leader(self, topic, partition):
        return self.cluster.wait_leader(topic, partition).address


@contextlib.contextmanager
def running(folder, node_count):
    """Started nodes, of which those that still run at the end are killed."""
    nodes = {1: Standalone, 3: ThreeNodes}[node_count](folder)
    try:
        nodes.start()
        yield nodes
    finally:
        nodes.kill()


def admin_client(nodes):
    return AdminClient({"bootstrap.servers": ",".join(nodes.addresses), "log_level": 0})


def ask_leader(nodes, topic, partition, ask):
    """The error code and offset that `ask` gets from whichever node leads."""

    def answered():
        with ReplicaReader(nodes.leader(topic, partition)) as reader:
            answer = ask(reader)
        # After a start, leadership moves to the first replica.
        return answer[0] != NOT_LEADER_OR_FOLLOWER and answer

    return eventually(answered, f"the leader of {topic}-{partition} answers")


def produce(nodes, topic, partition, batch):
    """Error code and base offset."""
    return ask_leader(nodes, topic, partition, lambda node: node.produce(topic, partition, batch))


def offset_at(nodes, topic, partition, timestamp):
    name = topic.encode()
    request = struct.pack(f">iih{len(name)}siiq", -1, 1, len(name), name, 1, partition, timestamp)

    def ask(reader):
        error, _, offset = struct.unpack(">hqq", reader.call(LIST_OFFSETS, 1, request)[-18:])
        return error, offset

    error, offset = ask_leader(nodes, topic, partition, ask)
    assert error == 0
    return offset


def new_producer_id(address):
    with ReplicaReader(address) as reader:
        answer = reader.call(INIT_PRODUCER_ID, 0, struct.pack(">hi", -1, 60_000))
    _, error, producer_id, _ = struct.unpack(">ihqh", answer)
    assert error == 0
    return producer_id


def content(nodes):
    """Topics, records and committed offsets, as JSON values."""
    admin = admin_client(nodes)
    listed = admin.list_topics(timeout=SECONDS)
    names = sorted(name for name in listed.topics if not name.startswith("__"))
    return {
        "cluster_id": listed.cluster_id,
        "topics": {name: topic_content(nodes, admin, name) for name in names},
        "groups": committed_offsets(nodes),
    }


def committed_offsets(nodes):
    return {
        group: group_offsets.committed(nodes.addresses[0], group)
        for group in group_offsets.groups(nodes.addresses)
    }


def topic_content(nodes, admin, name):
    described = admin.describe_topics(TopicCollection([name]))[name].result(SECONDS)
    resource = ConfigResource(ConfigResource.Type.TOPIC, name)
    configs = admin.describe_configs([resource])[resource].result(SECONDS)
    return {
        "id": str(described.topic_id),
        "configs": {
            key: entry.value
            for key, entry in sorted(configs.items())
            if ConfigSource(entry.source) == ConfigSource.DYNAMIC_TOPIC_CONFIG
        },
        "partitions": [
            {
                "replicas": [node.id for node in partition.replicas],
                "log": log_content(nodes, name, partition.id),
            }
            for partition in sorted(described.partitions, key=lambda partition: partition.id)
        ],
    }


def log_content(nodes, topic, partition):
    """A partition's offsets, and a digest of its batches byte for byte."""
    start, end, batches = read_log(nodes, topic, partition)
    return {"start": start, "end": end, "batches": len(batches), "sha256": digest(batches)}


def read_log(nodes, topic, partition):
    """Start, end and batches, once every node has the same ones."""
    start, end = (offset_at(nodes, topic, partition, which) for which in (EARLIEST, LATEST))

    def equal():
        logs = []
        for address in nodes.addresses:
            with ReplicaReader(address) as reader:
                logs.append(reader.read_all(topic, partition, start))
        return all(log == (start, end, logs[0][2]) for log in logs) and logs[0]

    return eventually(equal, f"all replicas of {topic}-{partition} are equal")


def digest(batches):
    return hashlib.sha256(b"".join(batches)).hexdigest()
