"""The backlog of a queue without workers: what an autoscaler and an operator see."""

import time

import pytest
from confluent_kafka import Producer

import share_groups
from cluster import SECONDS, NotServed, eventually
from command import Chronik
from links import Site
from ports import free_address
from share_groups import REJECT, share_consumer, work
from test_inventory import offline

SETTINGS = [f"{key}={value}" for key, value in share_groups.SETTINGS.items()]
WEEK_MS = 7 * 86_400_000


def start(cluster_factory, *settings, count=1):
    return Site(cluster_factory, *SETTINGS, *settings, count=count).start()


def create_queue(site, name, *config):
    """A topic with one partition, and a group of its name that never had a member."""
    site.chronik.run("topic", "create", name, "-p", 1)
    if config:
        site.chronik.run("config", "set", "--group", name, *config)
    site.chronik.run("group", "seek", name, "--share", "-t", name, "--to-end", "--yes")


def grow(site, name, total):
    site.chronik.run("topic", "add-partitions", name, "--total", total, "--yes")


def add_jobs(site, name, partition, count, **options):
    producer = Producer(site.client)
    for _ in range(count):
        producer.produce(name, b"job", partition=partition, **options)
    assert producer.flush(SECONDS) == 0


def series(site, name, figure):
    """By partition, the values of all nodes that are up."""
    found = {}
    for node in site.cluster.up:
        for (_, labels), value in node.metrics(f"chronik_share_group_{figure}_records").items():
            if dict(labels)["group"] == name:
                found.setdefault(int(dict(labels)["partition"]), []).append(value)
    return found


def wait_for(site, name, **figures):
    """Each figure has a value per partition; the backlog must also be the lag of Kafka's API."""

    def agrees():
        for figure, values in figures.items():
            if (found := series(site, name, figure)) != {n: [v] for n, v in enumerate(values)}:
                raise NotServed(f"{figure} is {found}")
        return True

    eventually(agrees, f"{name} has {figures}")
    if "backlog" in figures:
        assert [row["lag"] for row in site.chronik.json("group", "lag", name)] == figures["backlog"]


def test_added_partitions_count_through_failovers_and_lose_no_job(cluster_factory):
    site = start(cluster_factory, "default.replication.factor=3", count=3)
    create_queue(site, "jobs")
    grow(site, "jobs", 2)
    add_jobs(site, "jobs", 1, 5)
    wait_for(site, "jobs", backlog=[0, 5], ready=[0, 5])

    coordinator = site.cluster.node(site.chronik.json("group", "describe", "jobs")["coordinator"])
    grow(site, "jobs", 3)
    coordinator.kill()
    add_jobs(site, "jobs", 2, 7)
    wait_for(site, "jobs", backlog=[0, 5, 7], ready=[0, 5, 7])
    with share_consumer(site.bootstrap, "jobs", "jobs") as worker:
        assert len(work(worker, 12)) == 12
    wait_for(site, "jobs", backlog=[0, 0, 0])


def test_the_backlog_follows_a_topic_that_is_created_again_or_brought_back(cluster_factory):
    site = start(cluster_factory)
    create_queue(site, "jobs")
    add_jobs(site, "jobs", 0, 3)
    wait_for(site, "jobs", backlog=[3])
    site.chronik.run("topic", "delete", "jobs", "--yes")
    (first,) = site.chronik.json("undo", "list")
    site.chronik.run("topic", "create", "jobs", "-p", 2)
    add_jobs(site, "jobs", 1, 4)
    wait_for(site, "jobs", backlog=[0, 4])

    site.chronik.run("topic", "delete", "jobs", "--yes")
    site.chronik.run("undo", "topic", "jobs", "--act", first["id"], "--yes")
    grow(site, "jobs", 3)
    add_jobs(site, "jobs", 2, 1)
    wait_for(site, "jobs", backlog=[3, 0, 1])
    (node,) = site.cluster.nodes
    node.kill()
    node.start().wait_ready()
    wait_for(site, "jobs", backlog=[3, 0, 1])


def test_a_restored_queue_has_its_backlog_and_grows(cluster_factory, tmp_path):
    bucket = f"file://{tmp_path}/bucket"
    tiered = [f"object.store.url={bucket}", "log.remote.storage.enable=true"]
    old, new = start(cluster_factory, *tiered), Site(cluster_factory, *tiered, count=1)
    create_queue(old, "jobs")
    add_jobs(old, "jobs", 0, 3)
    old.chronik.run("backup", "create")
    assert old.cluster.node(1).terminate() == 0
    offline("restore", "--from", bucket, "--data-dir", new.cluster.node(1).data_dir)
    new.start()
    grow(new, "jobs", 2)
    add_jobs(new, "jobs", 1, 2)
    wait_for(new, "jobs", backlog=[3, 2])


def test_a_mirror_has_its_source_s_backlog_and_needs_workers_once_promoted(cluster_factory):
    east, west = start(cluster_factory), start(cluster_factory)
    create_queue(east, "jobs")
    west.chronik.run("link", "create", "standby", "--from", east.bootstrap)
    wait_for(west, "jobs", backlog=[0])
    grow(east, "jobs", 2)
    add_jobs(east, "jobs", 1, 4)
    wait_for(west, "jobs", backlog=[0, 4], ready=[0, 0])
    east.cluster.kill_all()
    west.chronik.run("link", "failover", "standby", "--yes")
    grow(west, "jobs", 3)
    add_jobs(west, "jobs", 2, 1)
    wait_for(west, "jobs", backlog=[0, 4, 1], ready=[0, 4, 1])


def test_markers_and_aborted_records_are_no_backlog(cluster_factory):
    site = start(cluster_factory)
    create_queue(site, "jobs", "share.isolation.level=read_committed")
    for _ in range(3):
        site.begin("jobs", *[b"%d" % n * 1000 for n in range(50)]).abort_transaction(SECONDS)
    site.wait_markers("jobs", 1)
    share_groups.wait_settled([site.bootstrap], "jobs", "jobs", [153])
    wait_for(site, "jobs", backlog=[0], ready=[0])
    site.write("jobs", [b"job"])
    with share_consumer(site.bootstrap, "jobs", "jobs") as worker:
        assert share_groups.counts(work(worker, 1)) == [(153, 1)]


def test_a_marker_that_follows_the_last_worker_is_no_backlog(cluster_factory):
    site = start(cluster_factory)
    create_queue(site, "jobs")
    producer = site.begin("jobs", b"job")
    with share_consumer(site.bootstrap, "jobs", "jobs") as worker:
        work(worker, 1)
    producer.commit_transaction(SECONDS)
    share_groups.wait_settled([site.bootstrap], "jobs", "jobs", [2])
    wait_for(site, "jobs", backlog=[0], ready=[0])


def test_jobs_for_next_week_are_never_ready(cluster_factory):
    site = start(cluster_factory)
    create_queue(site, "jobs", "share.delivery.time.header=due")
    wait_for(site, "jobs", ready=[0])
    add_jobs(site, "jobs", 0, 20, headers={"due": str(int(time.time() * 1000) + WEEK_MS)})

    def all_wait():
        assert series(site, "jobs", "ready") == {0: [0]}
        return series(site, "jobs", "waiting") == {0: [20]}

    eventually(all_wait, "the jobs are read")
    add_jobs(site, "jobs", 0, 1)
    wait_for(site, "jobs", backlog=[21], ready=[1])


@pytest.mark.parametrize(("limit", "pairs"), [(18, 2), (17, 1)])
def test_each_ninth_of_the_series_limit_is_a_group_in_a_partition(cluster_factory, limit, pairs):
    site = start(cluster_factory, f"metrics.max.series={limit}")
    create_queue(site, "jobs")
    grow(site, "jobs", 3)
    eventually(lambda: len(site.chronik.json("group", "lag", "jobs")) == 3, "all have started")
    eventually(lambda: len(series(site, "jobs", "ready")) == pairs, "the limit is reached")
    with share_consumer(site.bootstrap, "working", "jobs") as worker:

        def has_all_series():
            worker.poll(0.1)
            return len(series(site, "working", "backlog")) == pairs

        eventually(has_all_series, "a group with a worker comes first")


def test_describe_names_what_a_group_has_lost_and_owes(cluster_factory):
    site = start(cluster_factory)
    chronik = site.chronik
    create_queue(site, "jobs")
    add_jobs(site, "jobs", 0, 2)
    chronik.run("topic", "truncate", "jobs", "--all", "--yes")
    add_jobs(site, "jobs", 0, 3)
    with share_consumer(site.bootstrap, "jobs", "jobs") as worker:
        work(worker, 3, lambda _: REJECT)
        eventually(lambda: chronik.json("group", "describe", "jobs")["lag"] == 0, "all are settled")
        chronik.run("topic", "create", "dlq.jobs", "-c", "errors.deadletterqueue.group.enable=true")
        chronik.run(
            "config", "set", "--group", "jobs", "errors.deadletterqueue.topic.name=dlq.jobs"
        )
        chronik.run("topic", "delete", "dlq.jobs", "--yes")
        add_jobs(site, "jobs", 0, 1)
        work(worker, 1, lambda _: REJECT)
    add_jobs(site, "jobs", 0, 4)
    chronik.run("config", "set", "--topic", "jobs", "cleanup.policy=compact", "--yes")

    expected = {"lag": 5, "ready": 4, "owed_letters": 1, "expired": 2, "discarded": 3}
    group = chronik.json("group", "describe", "jobs")
    for figures in (group, *group["offsets"]):
        assert {name: figures[name] for name in expected} == expected
    (warning,) = [row["warning"] for row in group["warnings"] if "compact" in row["warning"]]
    text = chronik.run("group", "describe", "jobs").stdout
    assert warning in text and ["EXPIRED", "2"] in [line.split() for line in text.splitlines()]

    blind = Chronik(CHRONIK_BROKERS=site.bootstrap, CHRONIK_ADMIN=f"http://{free_address()}")
    group = blind.json("group", "describe", "jobs")
    assert {name: group[name] for name in expected} == dict.fromkeys(expected) | {"lag": 5}
    text = blind.run("group", "describe", "jobs").stdout
    assert ["EXPIRED", "unknown"] in [line.split() for line in text.splitlines()]
