"""Logs that outgrow their disks, on real nodes and a real S3 server."""

import pytest
from confluent_kafka.admin import AdminClient

import record_batches
from cluster import NotServed, eventually, say
from load import create_topic, setting
from sizes import sized
from tiering import (
    MIB,
    SECONDS,
    NumberedRecords,
    file_bytes,
    local_start,
    segment_bytes,
    take_point,
    tiered,
)

pytestmark = pytest.mark.object_storage

# At 2,048 MiB, local retention is 64 MiB and uploads have their default size.
TOTAL_BYTES = setting("CHRONIK_TIERED_MIB", sized(32, full=512)) * MIB
LOCAL_BYTES = TOTAL_BYTES // 32
PARTITIONS = 2
ROUNDS = sized(2, full=8)
KEPT_POINTS = 3


def wait_for_disks(cluster, limit):
    """The largest data directory, once none is larger than `limit`."""

    def largest():
        sizes = [file_bytes(node.data_dir) for node in cluster.nodes]
        if max(sizes) > limit:
            raise NotServed(f"the data directories have {sizes} bytes")
        return max(sizes)

    return eventually(largest, f"each node keeps at most {limit} bytes", SECONDS)


def check_remote_read(node, records, partition, offset):
    """This very node serves the offset, whether or not it leads."""

    def batches():
        with node.reader() as reader:
            fetched = reader.fetch(records.topic, partition, offset, wait_ms=1000, min_bytes=1)
        return record_batches.split(fetched.records)

    found = eventually(batches, f"{node} serves offset {offset}", SECONDS)
    assert found[0].base <= offset <= found[0].last
    for batch in found:
        for record in batch.records():
            records.check(partition, *record)


def delete_and_collect(cluster, bucket, topic):
    """The topic's objects stay for as long as a kept point names them, and go afterwards."""
    last_point = take_point(cluster)
    assert sum(bucket.sizes("data/").values()) >= TOTAL_BYTES
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    admin.delete_topics([topic], operation_timeout=SECONDS)[topic].result(SECONDS)

    def has_expired():
        take_point(cluster)
        stored = sum(bucket.sizes("data/").values())
        is_kept = f"points/{last_point}" in bucket.sizes("points/")
        assert stored >= TOTAL_BYTES or not is_kept
        return not is_kept

    eventually(has_expired, "the last point with the topic expires", SECONDS)

    def is_collected():
        take_point(cluster)
        # What remains are the parts of the kept points, each smaller than one record.
        return max(bucket.sizes("data/").values()) < NumberedRecords.RECORD_BYTES

    eventually(is_collected, "the topic's objects are deleted", SECONDS)


def test_three_nodes_take_32_times_their_local_retention_while_leaders_are_killed(
    clusters, bucket, history, topic
):
    wal_bytes = LOCAL_BYTES
    cluster = clusters.start(3, settings={
        "object.store.upload.bytes": LOCAL_BYTES // 4,
        "object.store.recovery.points": KEPT_POINTS,
        "object.store.takeover.silence.ms": "4s",
        "undo.retention.ms": 0,
        "wal.total.bytes": wal_bytes,
        "wal.file.bytes": wal_bytes // 8,
    })
    create_topic(cluster, history, topic, PARTITIONS, config=tiered(LOCAL_BYTES))
    records = NumberedRecords(cluster, topic, PARTITIONS)
    # Retention deletes whole segments, which have a quarter of it.
    limit = PARTITIONS * LOCAL_BYTES * 3 // 2 + wal_bytes + 2 * MIB
    quarter = TOTAL_BYTES // ROUNDS // 4
    largest = 0
    for turn in range(ROUNDS):
        records.send(2 * quarter)
        leader = cluster.wait_leader(topic, turn % PARTITIONS)
        leader.kill()
        records.write(quarter)
        leader.start()
        records.write(quarter)
        leader.wait_ready()
        cluster.wait_healthy(SECONDS)
        largest = max(largest, wait_for_disks(cluster, limit))
    assert records.sent * records.RECORD_BYTES == TOTAL_BYTES
    say(f"\n{TOTAL_BYTES // MIB} MiB written; at most {largest // MIB} MiB per node after a round")

    records.verify(cluster)
    for node in cluster.nodes:
        for partition, end in enumerate(records.ends):
            assert local_start(node, topic, partition) > end // 2
            check_remote_read(node, records, partition, end // 2)
    delete_and_collect(cluster, bucket, topic)
    eventually(lambda: not any(segment_bytes(node, topic) for node in cluster.nodes),
               "the topic's segments are deleted")


def test_a_replaced_node_fills_its_replica_from_its_peers_while_the_store_is_down(
    clusters, s3_proxy, history, topic
):
    wal_bytes = sized(4, full=16) * MIB
    settings = {"wal.total.bytes": wal_bytes, "wal.file.bytes": wal_bytes // 8}
    cluster = clusters.start(3, s3_proxy, settings)
    # Without a local retention, every disk keeps everything.
    create_topic(cluster, history, topic, config={"remote.storage.enable": "true"})
    records = NumberedRecords(cluster, topic, 1).write(2 * wal_bytes)
    take_point(cluster)
    lost, asked = cluster.node(1), cluster.node(2)
    lost.kill()
    lost.wipe()
    eventually(lambda: asked.ask("/admin/cluster/replace-node/1", "POST")[0] == 200,
               "the lost disk is given up")
    with s3_proxy.down():
        lost.start().wait_ready()
        # The write-ahead logs hold at most half of the records, so the node is sent a snapshot,
        # of which it skips the uploaded segments.
        eventually(lambda: lost.metric("chronik_replica_filled_bytes_total") >= wal_bytes // 2
                   and lost.metric("chronik_replicas_filling") == 0, "the replica fills", SECONDS)
        lost.kill()
        lost.start().wait_ready()
        assert local_start(lost, topic, 0) == 0
        check_remote_read(lost, records, 0, 0)
    cluster.wait_healthy()
    records.write(MIB).verify(cluster)
