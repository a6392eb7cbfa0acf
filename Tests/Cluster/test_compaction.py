"""A changelog that is written while nodes are killed ends as the last value of each key."""

import random

from confluent_kafka import Producer
from kafka.record.memory_records import MemoryRecords

from cluster import NotServed, eventually, say
from load import create_topic, setting
from sizes import sized

UPDATES = setting("CHRONIK_CLUSTER_UPDATES", sized(50_000, full=1_000_000))
KEYS = UPDATES // 100
PARTITIONS = 2
KILLS = 4
SECONDS = 180
CONFIG = {
    "cleanup.policy": "compact",
    "segment.bytes": str(1 << 20),
    "max.compaction.lag.ms": "1000",
    "delete.retention.ms": "1000",
}


def records_of(node, topic):
    """Key and value of every record that this very node serves."""
    records = []
    with node.reader() as reader:
        for partition in range(PARTITIONS):
            offset = 0
            while True:
                fetched = reader.fetch(topic, partition, offset)
                if fetched.error:
                    raise NotServed(f"{node} answers {fetched.error} at offset {offset}")
                if offset >= fetched.high:
                    break
                batches = MemoryRecords(fetched.records)
                assert batches.has_next(), f"{node} sends nothing at offset {offset}"
                while batches.has_next():
                    batch = batches.next_batch()
                    assert batch.validate_crc()
                    records += [(r.key, r.value) for r in batch if r.offset >= offset]
                    offset = batch.next_offset
    return records


def stored_bytes(node, topic):
    return sum(file.stat().st_size for file in node.data_dir.glob(f"topics/{topic}-*/**/*.log"))


def test_a_changelog_written_under_kills_reads_back_from_every_replica(
    cluster_factory, history, topic
):
    cluster = cluster_factory(options=["--set", "log.cleaner.backoff.ms=100"]).start()
    cluster.wait_leader()
    create_topic(cluster, history, topic, PARTITIONS, config=CONFIG)
    failures = []
    producer = Producer({
        "bootstrap.servers": cluster.bootstrap,
        "enable.idempotence": True,
        "queue.buffering.max.messages": UPDATES,
        "batch.num.messages": 500,
        "delivery.report.only.error": True,
        "on_delivery": lambda error, _: failures.append(error),
        "log_level": 0,
    })
    draw = random.Random(setting("CHRONIK_SEED", 1))
    table, written = {}, 0

    def send(count):
        nonlocal written
        for _ in range(count):
            key = b"key-%d" % draw.randrange(KEYS)
            value = None if draw.random() < 0.05 else b"%040d" % written
            producer.produce(topic, value, key)
            table[key] = value
            written += len(key) + len(value or b"")

    def passes(node):
        return node.metric("chronik_cleaner_passes_total")

    for kill in range(KILLS):
        leader = cluster.wait_leader(topic, kill % PARTITIONS)
        victim = leader if kill < KILLS - 1 else cluster.others(leader)[0]
        send(UPDATES // KILLS // 2)
        victim.kill()
        survivor = cluster.others(victim)[0]
        before = passes(survivor)
        send(UPDATES // KILLS // 2)
        assert producer.flush(SECONDS) == 0
        eventually(lambda node=survivor, count=before: passes(node) > count,
                   "the others clean while a node is away", SECONDS)
        victim.start().wait_ready()
    # A partition's last record would stay even as a tombstone.
    for partition in range(PARTITIONS):
        table[b"last-%d" % partition] = b"value"
        producer.produce(topic, b"value", b"last-%d" % partition, partition)
    assert producer.flush(SECONDS) == 0 and failures == []

    expected = {key: value for key, value in table.items() if value is not None}
    assert 0 < len(expected) < len(table)
    cluster.wait_healthy(SECONDS).wait_equal(topic, PARTITIONS, SECONDS)
    for node in cluster.nodes:

        def is_clean(node=node):
            records = records_of(node, topic)
            # Right at any stage of cleaning.
            assert {k: v for k, v in dict(records).items() if v is not None} == expected
            return len(records) == len(expected)

        eventually(is_clean, f"{node} holds each key once and no tombstone", SECONDS)
        eventually(lambda node=node: stored_bytes(node, topic) < written / 10,
                   f"{node} has removed the old segments", SECONDS)
        say(f"{node} stores {stored_bytes(node, topic)} bytes of {written} written")
        assert node.metric("chronik_cleaner_failures_total") == 0
