"""Writes the data directories of a release, and the manifest of each."""

import json
import pathlib
import struct
import tarfile
import tempfile

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)
from kafka.record.default_records import DefaultRecordBatchBuilder

import record_batches
from stored_data import SECONDS, admin_client, content, new_producer_id, produce, running

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
# In "codecs" a record's timestamp is this plus its offset.
TIMESTAMP = 1_700_000_000_000
# Beyond ASCII: precomposed and outside the basic plane; and with a combining mark.
GROUPS = ["plain", "gr\u00fcppe-\u65e5\u672c-\U0001f600", "cafe\u0301"]
TOPICS = {
    "codecs": (len(CODECS), {}),
    "rolled": (1, {"segment.bytes": "4096", "index.interval.bytes": "256"}),
    "stamped": (1, {"message.timestamp.type": "LogAppendTime", "max.message.bytes": "500000"}),
    "sequenced": (1, {}),
    "no-max-timestamp": (1, {}),
    "empty": (2, {"retention.bytes": "1000000"}),
    "made-again": (1, {}),
    "deleted": (1, {}),
}


def wait(futures):
    return [future.result(SECONDS) for future in futures.values()]


class Workload:
    """Uses what a node stores, and counts the records that were acknowledged."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.ends = {}
        self.commits = {}
        self.producers = []

    def create(self, name, partitions=1, config=None):
        admin = admin_client(self.nodes)
        wait(
            admin.create_topics(
                [NewTopic(name, partitions, self.nodes.replicas, config=config or {})]
            )
        )
        self.ends |= {(name, partition): 0 for partition in range(partitions)}

    def delete(self, name):
        admin = admin_client(self.nodes)
        wait(admin.delete_topics([name]))
        self.ends = {place: end for place, end in self.ends.items() if place[0] != name}

    def send(self, topic, partition, batch):
        assert produce(self.nodes, topic, partition, batch) == (0, self.ends[topic, partition])
        self.ends[topic, partition] += record_batches.parse(batch).last + 1

    def send_built(self, topic, partition=0, codec="none", count=10):
        """As kafka-python builds batches: its snappy has Java's framing."""
        self.send(topic, partition, self.build(topic, partition, codec, count))

    def build(self, topic, partition, codec, count):
        builder = DefaultRecordBatchBuilder(2, CODECS.index(codec), False, -1, -1, -1, 1 << 20)
        for delta in range(count):
            offset = self.ends[topic, partition] + delta
            value = None if delta == 3 else f"{topic} {offset} ".encode() * 8
            builder.append(delta, TIMESTAMP + offset, b"key", value, [("header", b"value")])
        return bytes(builder.build())

    def send_with_librdkafka(self, partition, codec):
        producer = Producer(
            {
                "bootstrap.servers": self.nodes.addresses[0],
                "compression.type": codec,
                "enable.idempotence": True,
                "linger.ms": 50,
            }
        )
        errors = []
        for number in range(20):
            producer.produce(
                "codecs",
                f"{codec} {number} ".encode() * 20,
                partition=partition,
                timestamp=TIMESTAMP + self.ends["codecs", partition] + number,
                on_delivery=lambda error, _: errors.append(error),
            )
        assert producer.flush(SECONDS) == 0 and errors == [None] * 20
        self.ends["codecs", partition] += 20

    def send_without_max_timestamp(self):
        batch = bytearray(self.build("no-max-timestamp", 0, "none", 10))
        struct.pack_into(">q", batch, 35, -1)
        checksum = record_batches.crc32c(batch[record_batches.CRC_FROM :])
        struct.pack_into(">I", batch, record_batches.CRC_FROM - 4, checksum)
        self.send("no-max-timestamp", 0, bytes(batch))

    def send_sequenced(self):
        """Two batches of a new idempotent producer; notes what it would send again."""
        producer = new_producer_id(self.nodes.addresses[0])
        for sequence in (0, 2):
            offset = self.ends["sequenced", 0]
            batch = record_batches.encode(0, [b"a", b"b"], -1, producer, 0, sequence)
            self.send("sequenced", 0, batch)
        self.producers.append(
            {"id": producer, "last_batch": batch.hex(), "offset": offset, "next_sequence": 4}
        )

    def commit(self, group, partition, offset, joins=False):
        consumer = Consumer(
            {
                "bootstrap.servers": self.nodes.addresses[0],
                "group.id": group,
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
            }
        )
        if joins:
            consumer.subscribe(["codecs"])
            assert consumer.poll(SECONDS).error() is None
        note = f"note \u00e4 {offset}"
        place = TopicPartition("codecs", partition, offset, metadata=note)
        assert consumer.commit(offsets=[place], asynchronous=False)[0].error is None
        consumer.close()
        # confluent-kafka sends the terminator of its C string, too.
        self.commits.setdefault(group, {})[f"codecs-{partition}"] = [offset, note + "\0"]

    def write_round(self, number):
        for partition, codec in enumerate(CODECS):
            self.send_built("codecs", partition, codec)
            self.send_with_librdkafka(partition, codec)
        for _ in range(12):
            self.send_built("rolled")
        self.send_built("stamped", codec="gzip")
        self.send_built("made-again")
        self.send_without_max_timestamp()
        self.send_sequenced()
        for group in GROUPS:
            self.commit(group, 0, 5 + number, joins=group != "plain")
            self.commit(group, 1 + number, 7)
        admin = admin_client(self.nodes)
        wait(admin.delete_records([TopicPartition("rolled", 0, 45 + 40 * number)]))

    def before_restart(self):
        """What a clean stop then puts into segments."""
        for name, (partitions, config) in TOPICS.items():
            self.create(name, partitions, config)
        self.send_built("deleted")
        self.commit("deleted-group", 0, 1)
        self.write_round(0)

    def after_restart(self):
        """What only the write-ahead log holds, unless another clean stop follows."""
        self.delete("deleted")
        self.delete("made-again")
        self.create("made-again")
        self.create("late", 1, {"retention.ms": "-1"})
        self.send_built("late", codec="zstd")
        self.write_round(1)
        admin = admin_client(self.nodes)
        wait(admin.create_partitions([NewPartitions("empty", 3)]))
        self.ends["empty", 2] = 0
        resource = ConfigResource(ConfigResource.Type.TOPIC, "empty")
        resource.add_incremental_config(
            ConfigEntry("segment.ms", "86400000", incremental_operation=AlterConfigOpType.SET)
        )
        wait(admin.incremental_alter_configs([resource]))
        wait(admin.delete_consumer_groups(["deleted-group"]))
        del self.commits["deleted-group"]

    def manifest(self):
        """What the nodes show, which must be what they acknowledged."""
        shown = content(self.nodes)
        assert shown["groups"] == self.commits, shown["groups"]
        assert {
            (name, number): partition["log"]["end"]
            for name, topic in shown["topics"].items()
            for number, partition in enumerate(topic["partitions"])
        } == self.ends
        return {"nodes": self.nodes.replicas, "content": shown, "producers": self.producers}


def stop_cleanly(nodes):
    nodes.stop()


def kill(nodes):
    nodes.kill()


def stop_one_and_kill_two(nodes):
    assert nodes.cluster.node(1).terminate() == 0
    nodes.kill()


DIRECTORIES = {
    "stopped": (1, stop_cleanly),
    "killed": (1, kill),
    "three-nodes": (3, stop_one_and_kill_two),
}


def without_owner(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def pack(file, folder, pattern):
    with tarfile.open(file, "w:xz") as archive:
        for path in sorted(folder.glob(pattern)):
            archive.add(path, path.relative_to(folder), filter=without_owner)


def record(target):
    target.mkdir(parents=True)
    for name, (node_count, end) in DIRECTORIES.items():
        with tempfile.TemporaryDirectory() as temporary:
            folder = pathlib.Path(temporary)
            with running(folder, node_count) as nodes:
                workload = Workload(nodes)
                workload.before_restart()
                nodes.stop()
                nodes.start()
                workload.after_restart()
                manifest = workload.manifest()
                end(nodes)
            pack(target / f"{name}.tar.xz", folder, "node*/data")
        (target / f"{name}.json").write_text(json.dumps(manifest, indent=1) + "\n")
