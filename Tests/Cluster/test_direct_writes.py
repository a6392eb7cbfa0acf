"""Nodes are killed while they write large batches straight to their segments, in each mode."""

import collections
import hashlib
import itertools
import random
import subprocess
import threading
import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

import record_batches
from broker import ENVIRONMENT
from cluster import SECONDS, eventually, say
from kafka_wire import Closed
from load import create_topic, setting

KILLS = setting("CHRONIK_DIRECT_WRITE_KILLS", 3)
# A topic is deleted after this many kills, which bounds the disk space.
KILLS_PER_TOPIC = 5
PARTITIONS = 2
WRITERS_PER_PARTITION = 2
# Above the highest threshold for few partitions, between the least entry and it, and below both.
SIZES = [256 << 10, 256 << 10, 600 << 10, 8 << 10, 100, 100]
# Each log.segment.write.mode, with the counter that shows it at work.
MODES = {
    "unbuffered": "chronik_direct_writes_total",
    "buffered": "chronik_direct_writes_buffered_total",
    "reuse": "chronik_segment_files_reused_total",
}
OPTIONS = ["--set", "wal.total.bytes=32MiB", "--set", "wal.file.bytes=4MiB"]
OPTIONS += ["--set", "log.retention.check.interval.ms=100"]
# Only the files of records that are gone for good are reused.
OPTIONS += ["--set", "undo.retention.ms=0"]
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

    def __init__(self, cluster, topic, partition, rng, sizes=SIZES):
        super().__init__(daemon=True)
        self.nodes = itertools.cycle(cluster.nodes)
        self.topic, self.partition, self.sizes = topic, partition, sizes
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
            time.sleep(0.025)

    def write_to(self, connection):
        while len(self.acknowledged) < self.goal:
            value = self.rng.randbytes(16) + self.filler[: self.rng.choice(self.sizes)]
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


def connect(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})


def start_in_mode(node, mode):
    node.start("--set", f"log.segment.write.mode={mode}")


def mode_of(node):
    return node.extra[-1].partition("=")[2]


def drop_segments(cluster, admin, topic, rng):
    """Gives retention a full segment of partition 0; returns the writer and the log's start."""
    writer = Writer(cluster, topic, 0, rng, sizes=[max(SIZES)])
    writer.goal = 16
    writer.start()
    wait_for([writer])
    del writer.acknowledged[:6]
    start = writer.acknowledged[0][0]
    for deletion in admin.delete_records([TopicPartition(topic, 0, start)]).values():
        deletion.result(SECONDS)
    return writer, start


def kill_under_load(cluster, topic, victims, rng):
    """Returns the writers, which have all had acknowledgements after the kill."""
    before = {node: node.metric(MODES[mode_of(node)]) for node in victims}
    writers = [
        Writer(cluster, topic, partition, rng)
        for partition in range(PARTITIONS)
        for _ in range(WRITERS_PER_PARTITION)
    ]
    try:
        for writer in writers:
            writer.start()
        eventually(
            lambda: all(node.metric(MODES[mode_of(node)]) > n for node, n in before.items()),
            f"{victims} write in their modes",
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
            start_in_mode(node, rng.choice(list(MODES)))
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


def assert_replicas_hold(cluster, topic, writers, start):
    cluster.wait_equal(topic, PARTITIONS)
    for partition in range(PARTITIONS):
        first = start if partition == 0 else 0
        logs = []
        for node in cluster.nodes:
            with node.reader() as reader:
                low, _, batches = reader.read_all(topic, partition, first)
            assert low == first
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
    cluster = cluster_factory(options=OPTIONS)
    for node, mode in zip(cluster.nodes, rng.sample(list(MODES), 3), strict=True):
        start_in_mode(node, mode)
    cluster.wait_ready()
    cluster.wait_leader()
    batches = 0
    killed = collections.Counter()
    for first in range(0, KILLS, KILLS_PER_TOPIC):
        topic = f"direct-{first}"
        create_topic(cluster, history, topic, PARTITIONS, config=TOPIC_CONFIG)
        writers, start = [], 0
        for number in range(first, min(KILLS, first + KILLS_PER_TOPIC)):
            cluster.wait_healthy()
            victims = choose_victims(number, cluster, topic, rng)
            modes = [mode_of(node) for node in victims]
            killed.update(modes)
            if "reuse" in modes:
                # Nothing is deleted before it has been checked.
                if writers:
                    assert_replicas_hold(cluster, topic, writers, start)
                filler, start = drop_segments(cluster, connect(cluster), topic, rng)
                writers = [filler, *(writer for writer in writers if writer.partition != 0)]
            ended = kill_under_load(cluster, topic, victims, rng)
            batches += sum(len(writer.acknowledged) for writer in ended)
            writers += ended
        cluster.wait_healthy()
        assert_replicas_hold(cluster, topic, writers, start)
        admin = connect(cluster)
        admin.delete_topics([topic], operation_timeout=SECONDS)[topic].result(SECONDS)
    say(f"{KILLS} kills, of nodes in the modes {dict(killed)}")
    say(f"all {batches} acknowledged batches are on all replicas")
