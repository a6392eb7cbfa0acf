"""Nodes are killed while they write large batches straight to their segments."""

import hashlib
import itertools
import random
import subprocess
import threading
import time

from confluent_kafka.admin import AdminClient

import record_batches
from broker import ENVIRONMENT
from cluster import SECONDS, eventually, say
from kafka_wire import Closed
from load import create_topic, setting

KILLS = setting("CHRONIK_DIRECT_WRITE_KILLS", 3)
# A topic is read back and deleted after this many kills, which bounds the disk space.
KILLS_PER_TOPIC = 5
PARTITIONS = 2
WRITERS_PER_PARTITION = 2
# Above the highest threshold for few partitions, between the least entry and it, and below both.
SIZES = [256 << 10, 256 << 10, 600 << 10, 8 << 10, 100, 100]
DIRECT_WRITES = "chronik_direct_writes_total"
OPTIONS = ["--set", "wal.total.bytes=32MiB", "--set", "wal.file.bytes=4MiB"]
# The batches have the timestamp 0, and small segments roll between the kills.
TOPIC_CONFIG = {"retention.ms": "-1", "segment.bytes": str(3 << 20)}
# LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS (twice), and
# UNKNOWN_TOPIC_OR_PARTITION from a node that is starting.
RETRIABLE = {5, 6, 7, 19, 20, 3}


def digest(batch):
    """Covers all of a batch that the broker does not assign."""
    return hashlib.sha1(batch[record_batches.CRC_FROM :]).digest()


class Writer(threading.Thread):
    """Produces batches of mixed sizes to one partition, each once, wherever its leader is."""

    def __init__(self, cluster, topic, partition, rng):
        super().__init__(daemon=True)
        self.nodes = itertools.cycle(cluster.nodes)
        self.topic, self.partition = topic, partition
        self.rng = random.Random(rng.getrandbits(64))
        self.filler = self.rng.randbytes(max(SIZES))
        # The base offset and the digest of each.
        self.acknowledged = []
        # It ends when it has this many acknowledgements.
        self.goal = float("inf")
        self.errors = []

    def run(self):
        while len(self.acknowledged) < self.goal:
            try:
                with next(self.nodes).reader() as connection:
                    self.write_to(connection)
            except (OSError, Closed):
                pass
            # A pause between attempts, while the partition has no leader.
            time.sleep(0.005)

    def write_to(self, connection):
        while len(self.acknowledged) < self.goal:
            value = self.rng.randbytes(16) + self.filler[: self.rng.choice(SIZES)]
            batch = record_batches.encode(0, [value, *[b"small"] * self.rng.randrange(3)])
            error, offset = connection.produce(self.topic, self.partition, batch)
            if error:
                if error not in RETRIABLE:
                    self.errors.append(error)
                return
            self.acknowledged.append((offset, digest(batch)))


def choose_victims(number, cluster, topic, rng):
    """A leader, a follower, and all nodes, in turn."""
    leader = cluster.wait_leader(topic, rng.randrange(PARTITIONS))
    return [[leader], [rng.choice(cluster.others(leader))], cluster.nodes][number % 3]


def assert_sound(node):
    """Every reference in its WAL has its bytes; after a start, its peers would hide a loss."""
    command = [node.server, "inspect", "--data-dir", str(node.data_dir)]
    report = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    assert report.returncode == 0, f"{node}: {report.stdout}{report.stderr}"


def kill_under_load(cluster, topic, victims, rng):
    """Returns the writers, which have all had acknowledgements after the kill."""
    before = {node: node.metric(DIRECT_WRITES) for node in victims}
    writers = [
        Writer(cluster, topic, partition, rng)
        for partition in range(PARTITIONS)
        for _ in range(WRITERS_PER_PARTITION)
    ]
    try:
        for writer in writers:
            writer.start()
        eventually(
            lambda: all(node.metric(DIRECT_WRITES) > count for node, count in before.items()),
            f"{victims} write directly",
        )
        moment = len(writers[0].acknowledged) + rng.randrange(1, 8)
        eventually(lambda: len(writers[0].acknowledged) >= moment, "batches are acknowledged")
        if len(victims) > 1:
            cluster.kill_all()
        else:
            victims[0].kill()
        for writer in writers:
            writer.goal = len(writer.acknowledged) + 4
        for node in victims:
            assert_sound(node)
        # A leader that returns late has uncommitted batches to replace.
        if len(victims) == 1 and rng.random() < 0.5:
            wait_for(writers)
        for node in victims:
            node.start()
        cluster.wait_ready()
        wait_for(writers)
    finally:
        for writer in writers:
            writer.goal = 0
    return writers


def wait_for(writers):
    eventually(lambda: not any(writer.is_alive() for writer in writers), "the writers are done")
    for writer in writers:
        assert not writer.errors
        assert len(writer.acknowledged) >= writer.goal


def assert_replicas_hold(cluster, topic, writers):
    cluster.wait_equal(topic, PARTITIONS)
    for partition in range(PARTITIONS):
        logs = []
        for node in cluster.nodes:
            with node.reader() as reader:
                low, _, batches = reader.read_all(topic, partition)
            assert low == 0
            logs.append({int.from_bytes(batch[:8], "big"): digest(batch) for batch in batches})
        acknowledged = [
            pair for w in writers if w.partition == partition for pair in w.acknowledged
        ]
        for node, log in zip(cluster.nodes, logs, strict=True):
            lost = [offset for offset, sent in acknowledged if log.get(offset) != sent]
            assert not lost, f"{node} lacks the batches of {topic}-{partition} at {lost}"
        # A batch whose response was lost may still be committed while the replicas are read.
        end = min(max(log) for log in logs)
        common = [{offset: held for offset, held in log.items() if offset <= end} for log in logs]
        assert common[0] == common[1] == common[2]


def test_kills_during_direct_writes_lose_no_acknowledged_batch(cluster_factory, history):
    seed = setting("CHRONIK_SEED", random.randrange(2**32))
    say(f"CHRONIK_SEED={seed}")
    rng = random.Random(seed)
    cluster = cluster_factory(options=OPTIONS).start()
    cluster.wait_leader()
    batches = 0
    for first in range(0, KILLS, KILLS_PER_TOPIC):
        topic = f"direct-{first}"
        create_topic(cluster, history, topic, PARTITIONS, config=TOPIC_CONFIG)
        writers = []
        for number in range(first, min(KILLS, first + KILLS_PER_TOPIC)):
            cluster.wait_healthy()
            victims = choose_victims(number, cluster, topic, rng)
            writers += kill_under_load(cluster, topic, victims, rng)
        cluster.wait_healthy()
        assert_replicas_hold(cluster, topic, writers)
        batches += sum(len(writer.acknowledged) for writer in writers)
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        admin.delete_topics([topic], operation_timeout=SECONDS)[topic].result(SECONDS)
    say(f"{KILLS} kills; all {batches} acknowledged batches are on all replicas")
