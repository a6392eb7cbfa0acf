"""A follower that was away returns while producers go on."""

import time

import pytest
from confluent_kafka import Producer

from load import create_topic

MIB = 1 << 20
CAP = 3 * MIB
PRODUCE_RATE = 6 * MIB
BACKLOG = 24 * MIB
VALUE = bytes(32 << 10)


@pytest.mark.parametrize("partitions", [1, 40])
def test_a_follower_returns_while_produces_exceed_the_snapshot_rate(
    cluster_factory, history, topic, partitions
):
    # With so little memory the leaders retain less than the backlog. Two of them send.
    rate = CAP // min(partitions, 2)
    cluster = cluster_factory(
        options=[
            "--set",
            f"raft.snapshot.bytes.per.second={rate}",
            "--set",
            "memory.bytes=64MiB",
            "--set",
            "wal.total.bytes=32MiB",
            "--set",
            "wal.file.bytes=4MiB",
        ]
    )
    cluster.start()
    cluster.wait_ready()
    create_topic(cluster, history, topic, partitions)
    cluster.wait_healthy()
    leader = cluster.wait_leader(topic, 0)
    late = cluster.others(leader)[0]
    late.terminate()
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    produced = 0

    def produce(count):
        nonlocal produced
        for _ in range(count // len(VALUE)):
            producer.produce(topic, VALUE, partition=produced // len(VALUE) % partitions)
            produced += len(VALUE)
        assert producer.flush(60) == 0

    def is_back():
        known = leader.metadata().partitions
        return all(late.number in known[topic, index].in_sync for index in range(partitions))

    while produced < BACKLOG or is_back():
        produce(MIB)
    backlog = produced
    late.start()
    late.wait_ready()
    while not is_back():
        # The backlog shrinks at the cap, so two to four times as much is produced meanwhile.
        assert produced < 12 * backlog, "the follower does not return"
        began = time.monotonic()
        produce(PRODUCE_RATE // 6)
        time.sleep(max(0, began + 1 / 6 - time.monotonic()))
    assert late.metric("chronik_raft_snapshots_received_total") >= 1
    assert sum(cluster.wait_equal(topic, partitions)) == produced // len(VALUE)
