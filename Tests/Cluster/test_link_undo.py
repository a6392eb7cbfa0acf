"""What a standby keeps when its source loses records: by a restore, or by an operator's mistake."""

import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer, TopicPartition

from broker import ENVIRONMENT, SERVER
from cluster import SECONDS, eventually
from links import Site, values
from tiering import destroy, take_point

SENT = [b"a", b"b", b"c"]


def mirrored(cluster_factory, *settings, count=1):
    primary = Site(cluster_factory, *settings, count=count).start()
    standby = Site(cluster_factory, count=1).start()
    primary.chronik.run("topic", "create", "orders", "-p", 1)
    primary.write("orders", SENT)
    standby.chronik.run("link", "create", "standby", "--from", primary.bootstrap)
    standby.chronik.run("link", "status", "standby", "--wait", SECONDS)
    has(standby, SENT)
    return primary, standby


def has(site, expected, topic="orders"):
    eventually(lambda: values(site.read(topic)) == expected, f"{topic} has {expected}")


def acts(site):
    return site.chronik.json("undo", "list")


def test_a_primary_that_is_restored_without_its_records_erases_none(cluster_factory, tmp_path):
    store = f"file://{tmp_path}/store"
    settings = ["cluster.name=east", f"object.store.url={store}"]
    primary, standby = mirrored(cluster_factory, *settings, count=3)
    take_point(primary.cluster)
    destroy(primary.cluster)
    for node in primary.cluster.nodes:
        command = [SERVER, "restore", "--from", store, "--data-dir", node.data_dir]
        subprocess.run(command, check=True, capture_output=True, timeout=SECONDS, env=ENVIRONMENT)
    primary.start()
    assert primary.read("orders") == []

    def has_failed():
        # It takes seconds, and asking the node is much cheaper than running the commands.
        [topic] = standby.cluster.node(1).ask_json("/admin/links/standby")["topics"]
        if topic["state"] != "failed":
            return False
        health = standby.chronik.run("cluster", "health", code=None).stdout
        return standby.topic_state("standby", "orders") == "failed" and "was restored" in health

    eventually(has_failed, "the topic has failed, and the health says why")
    standby.chronik.run("link", "resume", "standby", "--topic", "orders")
    eventually(has_failed, "the topic has failed again")
    assert values(standby.read("orders")) == SENT and acts(standby) == []
    standby.chronik.run("link", "failover", "standby", "--yes")
    standby.write("orders", [b"d"])
    assert values(standby.read("orders")) == [*SENT, b"d"]


@pytest.mark.parametrize("mistake", ["truncate", "retention"])
def test_a_standby_undoes_what_it_has_followed(cluster_factory, mistake):
    primary, standby = mirrored(cluster_factory, "log.retention.check.interval.ms=100")
    if mistake == "truncate":
        primary.chronik.run("topic", "truncate", "orders", "--all", "--yes")
    else:
        primary.chronik.run("config", "set", "--topic", "orders", "retention.ms=7", "--yes")
        eventually(lambda: any("retention" in act["kind"] for act in acts(standby)), "it is copied")
    has(standby, [])
    first = min(int(act["id"]) for act in acts(standby))
    done = standby.chronik.run("undo", "topic", "orders", "--act", first, "--yes")
    warns = "its link copies the source's configuration again" in done.stdout + done.stderr
    assert warns == (mistake == "retention")
    has(standby, SENT)
    standby.cluster.kill_all()
    standby.start()
    primary.chronik.run("config", "set", "--topic", "orders", "retention.ms=-1", "--yes")
    primary.begin("orders", b"d").commit_transaction(SECONDS)
    has(standby, [*SENT, b"d"])


def test_a_deleted_mirror_returns_as_a_topic_that_takes_records(cluster_factory):
    primary, standby = mirrored(cluster_factory)
    producer = primary.begin("orders", b"open")
    eventually(lambda: len(standby.read("orders", "read_uncommitted")) == 4, "all is copied")
    standby.chronik.run("topic", "delete", "orders", "--yes")
    eventually(lambda: standby.topic_state("standby", "orders"), "the link copies it anew")
    standby.chronik.run("undo", "topic", "orders", "--as", "rescued", "--yes")
    standby.write("rescued", [b"d"])
    assert values(standby.read("rescued")) == [*SENT, b"d"]
    producer.commit_transaction(SECONDS)
    has(standby, [*SENT, b"open"])
    assert [one["topic"] for one in standby.status("standby")["topics"]] == ["orders"]


def position(site, topic, group="billing"):
    with site.consumer(group) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], SECONDS)[0].offset


def skip_all(site, topic, group):
    with site.consumer(group) as consumer:
        consumer.commit(offsets=[TopicPartition(topic, 0, len(SENT))], asynchronous=False)


def switch(standby, primary, folder, *options, code=0):
    config = folder / "source.properties"
    config.write_text(f"bootstrap.servers={primary.bootstrap}\n")
    return standby.chronik.run(
        "link", "switch", "standby", "--source-config", config, "--yes", *options, code=code
    )


def test_a_standby_follows_each_undo_of_its_primary(cluster_factory, tmp_path):
    primary = Site(cluster_factory, "log.retention.check.interval.ms=100", count=1).start()
    standby = Site(cluster_factory, count=1).start()
    topics = ["early", "truncated", "shortened", "replaced"]
    for topic in topics:
        primary.chronik.run("topic", "create", topic, "-p", 1)
        primary.chronik.run("produce", topic, input="a\nb\nc\n")
    primary.consume("billing", "truncated", 1)
    primary.chronik.run("topic", "truncate", "early", "--all", "--yes")
    standby.chronik.run("link", "create", "standby", "--from", primary.bootstrap)
    standby.chronik.run("link", "status", "standby", "--wait", SECONDS)
    standby.consume("local", "truncated", 2)

    primary.chronik.run("topic", "truncate", "truncated", "--all", "--yes")
    skip_all(primary, "truncated", "billing")
    primary.chronik.run("config", "set", "--topic", "shortened", "retention.ms=7", "--yes")
    primary.chronik.run("topic", "delete", "replaced", "--yes")
    primary.chronik.run("topic", "create", "replaced")
    for topic in topics[:3]:
        has(standby, [], topic)
    skip_all(standby, "truncated", "local")
    eventually(lambda: position(standby, "truncated") == 3, "the group has passed the records")
    eventually(lambda: standby.topic_state("standby", "replaced") == "failed", "it has failed")

    for topic in topics[:3]:
        primary.chronik.run("undo", "topic", topic, "--yes")
    primary.chronik.run("undo", "topic", "replaced", "--replace", "--yes")
    primary.chronik.run("produce", "replaced", input="d\n")
    expected = dict.fromkeys(topics, SENT) | {"replaced": [*SENT, b"d"]}
    eventually(lambda: any(act["kind"] == "delete_topic" for act in acts(standby)), "a new copy")
    for topic in topics:
        has(standby, expected[topic], topic)
    eventually(lambda: position(standby, "truncated") == 1, "the group is back")
    eventually(lambda: position(standby, "truncated", "local") == 2, "so is the standby's own")
    [old_copy] = [act for act in acts(standby) if act["kind"] == "delete_topic"]
    assert "early" in old_copy.values()
    switch(standby, primary, tmp_path)
    for site in (standby, primary):
        assert {topic: values(site.read(topic)) for topic in topics} == expected


def test_records_that_a_standby_cannot_get_back_are_a_named_loss(cluster_factory, tmp_path):
    primary = Site(cluster_factory, count=1).start()
    standby = Site(cluster_factory, "undo.retention.ms=0", count=1).start()
    topics = ["orders", "paused", "expired"]
    for topic in topics:
        primary.chronik.run("topic", "create", topic, "-p", 1)
        producer = Producer(primary.client)
        for value in SENT:
            producer.produce(topic, value, timestamp=1000 if topic == "expired" else 0)
        producer.produce(topic, b"d")
        assert producer.flush(SECONDS) == 0
        primary.chronik.run("topic", "truncate", topic, "--before-offset", 3, "--yes")
    standby.chronik.run("link", "create", "standby", "--from", primary.bootstrap)
    standby.chronik.run("link", "status", "standby", "--wait", SECONDS)
    standby.chronik.run("link", "pause", "standby", "--topic", "paused")
    for topic in topics:
        primary.chronik.run("undo", "topic", topic, "--yes")

    def effects():
        found = standby.cluster.node(1).ask_json("/admin/links/standby")["differences"]
        return {
            one["id"]: one["effect"] for one in found if "lacks offsets 0 to 2" in one["detail"]
        }

    named = {"records:orders": "loses", "records:expired": "differs"}
    eventually(lambda: effects() == named, "the status names the records")
    eventually(
        lambda: "orders-0 lacks" in standby.chronik.run("cluster", "health", code=None).stdout,
        "the health names them",
    )
    report = standby.chronik.json("link", "failover", "standby", "--topic", "paused", "--yes")
    assert [one["lost"] for one in report["topics"]] == [3]
    refused = switch(standby, primary, tmp_path, code=1)
    assert "records:orders" in refused.stderr
    done = switch(standby, primary, tmp_path, "--accept", "records:orders")
    assert (
        "Topic orders is promoted. No transaction was aborted. The topic lacks 3 of the offsets"
        " that the source last reported."
        in done.stdout
    )

    # The reversed link follows a later deletion, and keeps the only copy of the earlier records.
    standby.chronik.run("topic", "create", "later", "-p", 1)
    standby.chronik.run("produce", "later", input="a\n")
    eventually(lambda: primary.topic_state("standby", "later"), "the link is reversed")
    has(primary, [b"a"], "later")
    standby.chronik.run("topic", "truncate", "later", "--all", "--yes")
    has(primary, [], "later")
    for topic in topics[:2]:
        assert values(primary.read(topic)) == [*SENT, b"d"]


def test_a_promotion_waits_for_a_deletion_that_a_throttled_link_has_not_seen(cluster_factory):
    primary, standby = (Site(cluster_factory, count=1).start() for _ in range(2))
    primary.chronik.run("topic", "create", "orders", "-p", 1)
    # One response has all records, and the rate then holds back the next fetch for minutes.
    sent = [b"deleted", random.Random(1).randbytes(2_000)]
    primary.write("orders", sent)
    standby.chronik.run("link", "create", "standby", "--from", primary.bootstrap, "--throttle", 10)
    eventually(lambda: standby.topic_state("standby", "orders"), "the topic is mirrored")
    has(standby, sent)
    primary.chronik.run("topic", "truncate", "orders", "--before-offset", 1, "--yes")
    reason = "orders-0 starts at 0 here, and at 1 on the source"
    with ThreadPoolExecutor() as pool:
        promoted = pool.submit(standby.chronik.run, "link", "promote", "standby", "--yes")
        eventually(lambda: promoted.done() or reason in str(standby.status("standby")),
                   "the status says what the promotion waits for")
        assert not promoted.done(), values(standby.read("orders"))[0]
        standby.chronik.run("link", "alter", "standby", "--throttle", "none")
        promoted.result(SECONDS)
    assert values(standby.read("orders")) == sent[1:]


def test_a_promotion_names_a_compaction_that_has_ended(cluster_factory):
    primary = Site(cluster_factory, "log.cleaner.backoff.ms=3600000", count=1).start()
    standby = Site(cluster_factory, "log.cleaner.backoff.ms=50", count=1).start()
    primary.chronik.run("topic", "create", "orders", "-p", 1, "--config", "cleanup.policy=compact",
                        "--config", "max.compaction.lag.ms=100")
    primary.chronik.run("produce", "orders", "-k", "key", input="a\nb\nc\n")
    standby.chronik.run("link", "create", "standby", "--from", primary.bootstrap)
    standby.chronik.run("link", "status", "standby", "--wait", SECONDS)
    has(standby, [b"c"])
    primary.chronik.run("config", "set", "--topic", "orders", "cleanup.policy=", "--yes")

    def is_named(command="promote"):
        plan = standby.chronik.run("link", command, "standby", "--dry-run", code=None)
        return "was compacted here" in plan.stdout + plan.stderr

    eventually(is_named, "the plan names the compaction")
    assert is_named("failover")
    promote = ("link", "promote", "standby", "--yes", "--accept")
    standby.chronik.run(*promote, "records:orders", code=1)
    standby.chronik.run(*promote, "records:orders/compaction")
    assert values(primary.read("orders")) == SENT
