"""`chronik backup`, and `recover` in a cluster with a bucket."""

import json
import re

from confluent_kafka.admin import AdminClient, NewTopic

from cluster import eventually, stand_alone
from test_cluster_commands import ask, run
from test_membership import newcomer
from test_recovery import create, documented, plan_of, produce, values, wait_end
from tiering import as_options, local_start, take_point


def with_bucket(bucket, *settings):
    return as_options([
        f"object.store.url=file://{bucket}", "log.remote.storage.enable=true",
        "object.store.recovery.points=1", "wal.file.bytes=1MiB", "log.retention.ms=-1", *settings,
    ])


def holding(bucket, value):
    return [path for path in bucket.glob("data/*/*/*") if value in path.read_bytes()]


def test_verify_finds_damage_and_the_next_backup_is_whole(cluster_factory, tmp_path):
    bucket = tmp_path / "bucket"
    cluster = stand_alone(cluster_factory(count=1, options=with_bucket(bucket))).start()
    create(cluster, orders=[1])
    client = AdminClient({"bootstrap.servers": cluster.bootstrap})
    cache = NewTopic("cache", 1, config={"remote.storage.enable": "false"})
    client.create_topics([cache])["cache"].result(30)
    produce(cluster, "orders", b"precious", b"too")
    [point] = ask(cluster, "backup create")
    assert point["omitted_topics"] == ["cache"]
    printed = run(cluster, "backup verify")
    assert "omits records of 1 topic: cache" in printed
    assert f"read {point['size']} B of {point['size']} B" in printed

    [path] = holding(bucket, b"precious")
    path.write_bytes(path.read_bytes().replace(b"precious", b"previous"))
    assert "orders-0 offsets 0 to 1" in run(cluster, "backup verify", code=1)
    run(cluster, "backup create")
    assert ask(cluster, "backup verify")[0]["problems"] == []
    assert "no such recovery point" in run(cluster, "backup verify --point 1-999", code=1)
    assert "expected an id" in run(cluster, "backup verify --point ../health", code=64)


def test_a_recovered_cluster_keeps_the_newer_point_and_regains_replicas(cluster_factory, tmp_path):
    bucket = tmp_path / "bucket"
    options = with_bucket(bucket, "log.local.retention.ms=1", "log.retention.check.interval.ms=100",
                          "object.store.upload.interval.ms=1000", "event.loops=1",
                          "object.store.takeover.silence.ms=4s", "undo.retention.ms=0")
    cluster = cluster_factory(options=options).start()
    survivor = cluster.node(1)
    create(cluster, orders=[2, 3, 1], other=[2, 3, 1])
    produce(cluster, "orders", b"early")
    produce(cluster, "other", b"neighbour")
    take_point(cluster)
    eventually(lambda: local_start(survivor, "orders", 0) == 1, "only the bucket has the record")
    assert survivor.terminate() == 0
    # Repacking replaces the shared object, which the survivor still names.
    [neighbour] = holding(bucket, b"neighbour")
    client = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    client.delete_topics(["other"])["other"].result(30)
    eventually(lambda: take_point(cluster) and not neighbour.exists(), "the object is collected")
    create(cluster, later=[2, 3])
    produce(cluster, "later", b"unknown")
    produce(cluster, "orders", b"newer")
    point = take_point(cluster)
    cluster.kill_all()

    assert "bucket may have newer records" in documented(survivor, "/var/lib/chronik").stdout
    shown = documented(survivor, "/var/lib/chronik", extra=options)
    assert f"newer recovery point {point}" in shown.stdout
    assert "orders-0 up to offset 2; the survivors have it up to 1" in shown.stdout
    assert re.search("later-0 .* do not know it", shown.stdout)
    assert "Applied" in documented(survivor, "chronik --apply PLAN", plan_of(shown), options).stdout

    survivor.start().wait_ready()
    wait_end(cluster.wait_leader("orders"), "orders", 1)
    assert eventually(lambda: values(survivor, "orders"), "the bucket is read") == [b"early"]
    run(cluster, "backup take-over --yes")
    run(cluster, "topic delete other --yes")
    for _ in range(3):
        take_point(cluster)
    assert ask(cluster, f"backup verify --point {point}")[0]["objects"] >= 2
    assert f"points/{point}" in json.dumps(survivor.health()["warnings"])
    [newer] = holding(bucket, b"newer")
    (bucket / "points" / point).unlink()
    eventually(lambda: take_point(cluster) and not newer.exists(), "its records are collected")

    new = [newcomer(cluster, n, survivor.raft_address, f"new{n}").start() for n in (2, 3)]
    cluster.wait_ready(new)
    eventually(lambda: len(survivor.partitions()["orders", 0]["replicas"]) == 3, "three replicas")
    cluster.wait_healthy()
