"""What the tests of object storage share: nodes with a bucket, points, restores and a load."""

import contextlib
import fnmatch
import glob
import json
import os
import random
import struct
import subprocess

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from broker import ENVIRONMENT, SERVER
from cluster import NotServed, eventually, stand_alone
from kafka_wire import NONE, OFFSET_OUT_OF_RANGE

KIB, MIB = 1 << 10, 1 << 20
SECONDS = 120
# Sizes and intervals at which a few MiB exercise everything. Tests request their recovery points.
SETTINGS = {
    "object.store.upload.bytes": 256 * KIB,
    "object.store.upload.interval.ms": 200,
    "object.store.recovery.interval.ms": "1h",
    "log.retention.check.interval.ms": 200,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "wal.total.bytes": 16 * MIB,
    "wal.file.bytes": 2 * MIB,
}
LOCAL_BYTES = 512 * KIB


def tiered(local_bytes=LOCAL_BYTES):
    return {"remote.storage.enable": "true", "local.retention.bytes": str(local_bytes)}


def as_options(settings):
    return [part for setting in settings for part in ("--set", setting)]


class Clusters:
    """Makes clusters that share one prefix; a cluster of one is a standalone node."""

    def __init__(self, cluster_factory, bucket):
        self.cluster_factory, self.bucket = cluster_factory, bucket

    def make(self, count, proxy=None, settings=None):
        values = [f"{key}={value}" for key, value in (SETTINGS | (settings or {})).items()]
        options = self.bucket.options(proxy and proxy.endpoint) + as_options(values)
        cluster = self.cluster_factory(count=count, options=options)
        return stand_alone(cluster) if count == 1 else cluster

    def start(self, count, proxy=None, settings=None):
        """A new cluster that owns the prefix."""
        cluster = self.make(count, proxy, settings).start()
        take_point(cluster)
        return cluster

    def restore(self, count, *arguments, proxy=None, settings=None):
        """A restored cluster that serves, and what the command printed for its last node."""
        cluster = self.make(count, proxy, settings)
        for node in cluster.nodes:
            printed = self.run_restore("--data-dir", node.data_dir, *arguments, proxy=proxy)
        return cluster.start().wait_healthy(), printed

    def run_restore(self, *arguments, proxy=None):
        options = as_options(self.bucket.settings(proxy and proxy.endpoint))
        done = subprocess.run(
            [SERVER, "restore", "--from", self.bucket.url, *options, *arguments],
            capture_output=True, text=True, timeout=SECONDS, env=ENVIRONMENT,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def listed_points(self):
        """The ids that `restore --list` prints, newest first."""
        return [line.split()[0] for line in self.run_restore("--list").splitlines()[1:]]


def destroy(cluster):
    cluster.kill_all()
    for node in cluster.nodes:
        node.wipe()


def request_point(node):
    return node.ask_json("/admin/cluster/recovery-point", "POST", SECONDS)["id"]


def take_point(cluster):
    """The id of a new recovery point. An election fails a cut, so this asks until one holds."""
    return eventually(lambda: request_point(cluster.up[-1]), "a recovery point is taken", SECONDS)


def take_over(cluster):
    cluster.up[-1].ask_json("/admin/cluster/take-over-bucket", "POST", SECONDS)


def wait_for_problem(node, text):
    """Until the node's health has a problem whose explanation contains `text`."""

    def reported():
        health = node.health()
        if health["healthy"] or text not in json.dumps(health["reasons"]):
            raise NotServed(f"its health is {health}")
        return True

    eventually(reported, f"{node} reports {text!r}", SECONDS)


def wait_for_no_problem(node):
    def healthy():
        health = node.health()
        if not health["healthy"]:
            raise NotServed(f"its health is {health}")
        return True

    eventually(healthy, f"{node} is healthy", SECONDS)


def file_bytes(directory, pattern="*"):
    """The size of files that a running node may delete meanwhile, with their directories."""
    total = 0
    for folder, _, names in os.walk(directory):
        paths = [os.path.join(folder, name) for name in names]
        for path in fnmatch.filter(paths, f"{glob.escape(str(directory))}/{pattern}"):
            with contextlib.suppress(FileNotFoundError):
                total += os.path.getsize(path)
    return total


def segment_bytes(node, topic):
    return file_bytes(node.data_dir, f"topics/{topic}-*/*.log")


def local_start(node, topic, partition):
    """The first offset that is not only in the bucket."""
    return node.partitions()[topic, partition]["local_start_offset"]


def wait_until_only_remote(nodes, topic, partition, offset):
    eventually(
        lambda: all(local_start(node, topic, partition) > offset for node in nodes),
        f"offset {offset} of {topic}-{partition} has left the disks", SECONDS,
    )


def bounds(cluster, topic, partition):
    """The log start offset and the high watermark, from the leader."""

    def known():
        with cluster.wait_leader(topic, partition).reader() as reader:
            fetched = reader.fetch(topic, partition, 1 << 62)
        if fetched.error not in (NONE, OFFSET_OUT_OF_RANGE) or fetched.high < 0:
            raise NotServed(f"error {fetched.error}")
        return fetched.low, fetched.high

    return eventually(known, f"{topic}-{partition} is served", SECONDS)


def consume(cluster, topic, partitions, start=None):
    """The committed messages from `start` (by partition; else the log's) to the high watermarks.

    A transaction that stays open keeps a consumer from those, and fails the test.
    """
    ends, places = {}, []
    for partition in range(partitions):
        low, ends[partition] = bounds(cluster, topic, partition)
        places.append(TopicPartition(topic, partition, start[partition] if start else low))
    consumer = Consumer({
        "bootstrap.servers": cluster.bootstrap, "group.id": "unused", "log_level": 0,
        "enable.auto.commit": False, "auto.offset.reset": "error", "check.crcs": True,
        "isolation.level": "read_committed", "enable.partition.eof": True,
        "fetch.wait.max.ms": 50, "fetch.error.backoff.ms": 20, "fetch.queue.backoff.ms": 10,
    })
    with contextlib.closing(consumer):
        consumer.assign(places)
        while ends:
            message = consumer.poll(SECONDS)
            assert message is not None, f"{topic} is not read to the offsets {ends}"
            if not message.error():
                yield message
                continue
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            if message.offset() >= ends.get(message.partition(), 0):
                ends.pop(message.partition(), None)


class NumberedRecords:
    """Produces records whose values follow from their numbers, and remembers their offsets."""

    RECORD_BYTES = 16 * KIB
    POOL = random.Random(1).randbytes(MIB + RECORD_BYTES)

    def __init__(self, cluster, topic, partitions):
        self.topic, self.partitions = topic, partitions
        # Per partition, the number of the record that was acknowledged at each offset.
        self.numbers = [{} for _ in range(partitions)]
        self.sent = 0
        self.errors = []
        self.connect(cluster)

    def connect(self, cluster):
        self.producer = Producer({
            "bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0,
            "allow.auto.create.topics": False,
            "message.timeout.ms": SECONDS * 1000, "batch.size": 128 * KIB,
            "queue.buffering.max.kbytes": 4 * KIB, "reconnect.backoff.max.ms": 200,
            "retry.backoff.ms": 20, "retry.backoff.max.ms": 200,
        })

    def value(self, number):
        start = number * 7919 % MIB
        return struct.pack(">q", number) + self.POOL[start : start + self.RECORD_BYTES - 8]

    def delivered(self, error, message):
        if error:
            self.errors.append(error)
        else:
            self.numbers[message.partition()][message.offset()] = int(message.key())

    def send(self, byte_count):
        for number in range(self.sent, self.sent + byte_count // self.RECORD_BYTES):
            while self.sent == number:
                try:
                    self.producer.produce(self.topic, self.value(number), str(number),
                                          number % self.partitions, on_delivery=self.delivered)
                    self.sent += 1
                except BufferError:
                    self.producer.poll(0.05)

    def write(self, byte_count):
        """Sends so many bytes, and waits until all that were ever sent are acknowledged."""
        self.send(byte_count)
        assert self.producer.flush(SECONDS) == 0 and not self.errors, self.errors[:3]
        assert sum(self.ends) == self.sent, "two records were acknowledged at one offset"
        return self

    @property
    def ends(self):
        return [len(numbers) for numbers in self.numbers]

    def check(self, partition, offset, key, value):
        number = self.numbers[partition][offset]
        assert key == b"%d" % number, f"{self.topic}-{partition} at {offset}"
        is_intact = value == self.value(number)
        assert is_intact, f"{self.topic}-{partition} has another value at {offset}"

    def verify(self, cluster, start=None, ends=None):
        """A consumer gets each record from `start` to `ends` once, in order, at its offset."""
        start = start or [0] * self.partitions
        positions = list(start)
        for message in consume(cluster, self.topic, self.partitions, start):
            partition = message.partition()
            assert message.offset() == positions[partition], f"{self.topic}-{partition}"
            self.check(partition, message.offset(), message.key(), message.value())
            positions[partition] += 1
        assert positions == (ends or self.ends)
