"""A member that an undo has removed cannot overwrite the rewind, whoever coordinates its group."""

import struct

from confluent_kafka import Consumer, Producer

import group_offsets
from cluster import SECONDS, eventually
from group_offsets import COORDINATOR_MOVES, OFFSET_COMMIT, ask_coordinator, check, string
from links import Site
from test_inventory import offline

UNKNOWN_MEMBER_ID = 25


def commit_without_epoch(site, member):
    """What Java's consumer sends once it has learned of its removal; returns the error."""
    body = struct.pack(">i", -1) + string(member) + struct.pack(">qi", -1, 1) + string("orders")
    body += struct.pack(">iiq", 1, 0, 3) + string("")

    def read(fields):
        (error,) = struct.unpack(">h", fields.data[-2:])
        if error in COORDINATOR_MOVES:
            check(error)
        return error

    return ask_coordinator(site.cluster.up[0].address, "billing", OFFSET_COMMIT, 2, body, read)


def position(site):
    return group_offsets.committed(site.cluster.up[0].address, "billing")["orders-0"][0]


def test_the_fence_outlasts_a_failover_and_a_restore(cluster_factory, tmp_path):
    bucket = f"file://{tmp_path}/bucket"
    settings = [
        f"object.store.url={bucket}",
        "log.remote.storage.enable=true",
        "offsets.topic.num.partitions=1",
        # The member does not learn of its removal, and so does not join again.
        "group.consumer.max.heartbeat.interval.ms=40000",
        "group.consumer.heartbeat.interval.ms=40000",
    ]
    old = Site(cluster_factory, *settings, count=3).start()
    new = Site(cluster_factory, *settings, count=1)
    old.chronik.run("topic", "create", "orders", "-p", 1)
    producer = Producer(old.client)
    for value in "abc":
        producer.produce("orders", value)
    assert producer.flush(SECONDS) == 0
    old.chronik.run("group", "seek", "billing", "-t", "orders", "--to-offset", 1, "--yes")
    old.chronik.run("topic", "truncate", "orders", "--before-offset", 2, "--yes")
    config = {"group.id": "billing", "group.protocol": "consumer", "enable.auto.commit": False}
    consumer = Consumer(old.client | config | {"auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = eventually(lambda: consumer.consume(1, 0.2), "the member reads")[0]
    consumer.commit(record, asynchronous=False)
    member = consumer.memberid()
    assert position(old) == 3
    old.chronik.run("undo", "topic", "orders", "--yes")
    consumer.close()

    old.cluster.wait_leader("__consumer_offsets").kill()
    assert (commit_without_epoch(old, member), position(old)) == (UNKNOWN_MEMBER_ID, 1)

    old.chronik.run("backup", "create")
    old.cluster.kill_all()
    offline("restore", "--from", bucket, "--data-dir", new.cluster.node(1).data_dir)
    new.start()
    assert (commit_without_epoch(new, member), position(new)) == (UNKNOWN_MEMBER_ID, 1)
    assert (commit_without_epoch(new, "another"), position(new)) == (0, 3)
