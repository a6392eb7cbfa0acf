"""Nodes on the model of a cloud volume, with a load that saturates it: kills, and bytes written."""

import collections
import itertools
import random
import struct
import threading
import time
from operator import gt
from pathlib import Path

import pytest
from benchmarks import contenders
from benchmarks.generator import Generator
from benchmarks.loads import catalog
from benchmarks.scenarios import Runner

import record_batches
from broker import SERVER
from cluster import FEW_COORDINATORS, SECONDS, eventually, say
from kafka_wire import PRODUCE, PRODUCE_VERSION, Closed, Fields
from load import create_topic, setting
from sizes import sized
from test_direct_writes import RETRIABLE, assert_sound, connect, digest

KILLS = setting("CHRONIK_SLOW_VOLUME_KILLS", sized(1, full=200))
# A topic is deleted after this many kills, which bounds the disk space.
KILLS_PER_TOPIC = 4
PARTITIONS = 24
# They keep 2 MB in flight, twice the backlog that begins rounds.
WRITERS_PER_NODE = 6
# Of the batches. Rounds of the larger ones overlap.
SIZES = [(16 << 10, 16 << 10, 24 << 10, 200), (24 << 10, 32 << 10, 48 << 10, 200)]
# Three nodes on two busy cores must still saturate their volumes.
SLOWDOWN = 12
OPTIONS = [*FEW_COORDINATORS, "--set", "undo.retention.ms=0", "--set", "wal.file.bytes=4MiB"]
OPTIONS += ["--set", "wal.total.bytes=64MiB"]
# The batches have the timestamp 0, and segments roll within the rounds.
TOPIC_CONFIG = {"retention.ms": "-1", "segment.bytes": str(1 << 20)}


class KeyedWriter(threading.Thread):
    """Sends one node requests with a batch for each partition that it leads."""

    def __init__(self, node, topic, rng, sizes):
        super().__init__(daemon=True)
        self.sizes = sizes
        self.node, self.topic, self.rng = node, topic, random.Random(rng.getrandbits(64))
        self.filler = self.rng.randbytes(max(sizes))
        # By partition, the base offset and the digest of each batch.
        self.acknowledged = collections.defaultdict(list)
        self.errors, self.is_stopped = set(), False

    def run(self):
        while not self.is_stopped:
            try:
                with self.node.reader() as connection:
                    known = connection.metadata().partitions
                    leads = [n for (name, n), it in known.items() if self.is_led(name, it)]
                    while leads and not self.is_stopped and self.write(connection, leads):
                        pass
            except (OSError, Closed):
                pass
            # A pause between attempts, while the node is down or its partitions change leaders.
            time.sleep(0.05)

    def is_led(self, topic, partition):
        return topic == self.topic and partition.leader == self.node.number

    def write(self, connection, partitions):
        """Returns whether all batches were acknowledged."""
        name = self.topic.encode()
        batches = {n: self.make_batch() for n in partitions}
        body = struct.pack(">hhiih", -1, -1, 10_000, 1, len(name)) + name
        body += struct.pack(">i", len(batches))
        body += b"".join(struct.pack(">ii", n, len(it)) + it for n, it in batches.items())
        fields = Fields(connection.call(PRODUCE, PRODUCE_VERSION, body))
        fields.take("i")
        fields.text()

        def result():
            partition, error, offset, _, _ = fields.take("ihqqq")
            fields.each(lambda: (fields.take("i"), fields.text()))
            fields.text()
            if not error:
                self.acknowledged[partition].append((offset, digest(batches[partition])))
            return error

        errors = set(fields.each(result)) - {0}
        self.errors |= errors - RETRIABLE
        return not errors

    def make_batch(self):
        size = self.rng.choice(self.sizes)
        return record_batches.encode(0, [self.rng.randbytes(16) + self.filler[:size]])


def progress(node):
    """The rounds that it has begun, and the direct writes that it has finished."""
    return [node.metric(f"chronik_direct_{name}_total") for name in ("write_rounds", "writes")]


def kill_during_rounds(cluster, topic, kills_all, rng):
    """Returns the writers; the killed nodes are running again."""
    before = {node: progress(node) for node in cluster.nodes}
    sizes = rng.choice(SIZES)
    writers = [KeyedWriter(node, topic, rng, sizes) for node in cluster.nodes * WRITERS_PER_NODE]
    try:
        for writer in writers:
            writer.start()
        # A follower that lags gets appends that are large enough for writes of their own.
        in_rounds = eventually(
            lambda: [node for node, old in before.items() if all(map(gt, progress(node), old))],
            "a node writes in rounds",
        )
        victims = cluster.nodes if kills_all else [rng.choice(in_rounds)]
        # The kill comes at any step of a round.
        time.sleep(rng.uniform(0, 0.3))
        if kills_all:
            cluster.kill_all()
        else:
            victims[0].kill()
    finally:
        for writer in writers:
            writer.is_stopped = True
    for node in victims:
        assert_sound(node)
        node.start()
    cluster.wait_ready().wait_healthy()
    eventually(lambda: not any(writer.is_alive() for writer in writers), "the writers are done")
    assert not any(writer.errors for writer in writers)
    return writers


def assert_replicas_hold(cluster, topic, writers):
    """Returns the number of acknowledged batches."""
    cluster.wait_equal(topic, PARTITIONS)
    count = 0
    for partition, node in itertools.product(range(PARTITIONS), cluster.nodes):
        with node.reader() as reader:
            _, _, batches = reader.read_all(topic, partition)
        log = {int.from_bytes(batch[:8]): digest(batch) for batch in batches}
        acknowledged = [pair for writer in writers for pair in writer.acknowledged[partition]]
        lost = [offset for offset, sent in acknowledged if log.get(offset) != sent]
        assert not lost, f"{node} lacks the batches of {topic}-{partition} at {lost}"
        count += len(acknowledged)
    return count // len(cluster.nodes)


def test_kills_during_rounds_lose_no_acknowledged_batch(cluster_factory, history, tmp_path):
    seed = setting("CHRONIK_SEED", random.randrange(2**32))
    say(f"CHRONIK_SEED={seed}")
    rng = random.Random(seed)
    cluster = cluster_factory(options=OPTIONS)
    library = contenders.build_slow_volume(tmp_path, SLOWDOWN)
    for node in cluster.nodes:
        node.wrapper = ["env", f"LD_PRELOAD={library}"]
    cluster.start().wait_leader()
    batches = 0
    for first in range(0, KILLS, KILLS_PER_TOPIC):
        topic, writers = f"keyed-{first}", []
        create_topic(cluster, history, topic, PARTITIONS, config=TOPIC_CONFIG)
        cluster.wait_healthy()
        for number in range(first, min(KILLS, first + KILLS_PER_TOPIC)):
            # No peer can hide a loss of all nodes at once.
            writers += kill_during_rounds(cluster, topic, number % 2 == 0, rng)
        batches += assert_replicas_hold(cluster, topic, writers)
        admin = connect(cluster)
        admin.delete_topics([topic], operation_timeout=SECONDS)[topic].result(SECONDS)
    assert batches > 0
    say(f"{KILLS} kills; all {batches} acknowledged batches are on all replicas")


# The node needs an idle machine to saturate the volume at its real limits.
@pytest.mark.timing
def test_at_the_volumes_limit_a_byte_is_written_at_most_1_4_times():
    (load,) = (it for it in catalog("standalone") if it.on_slow_volume and not it.rate)
    runner = Runner(Generator(Path(SERVER).with_name("chronik-bench"), None), 1, 10, 0, 0)
    with (
        contenders.Build("chronik", Path(SERVER)).deployed(1, [load]) as deployment,
        runner.topic(deployment, load, []) as topic,
    ):
        sample = runner.flush(deployment, runner.run(deployment, load, topic))
    assert 1 <= sample.disk_bytes[0] / sample.produced_bytes <= 1.4
