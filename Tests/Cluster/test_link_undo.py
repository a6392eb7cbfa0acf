"""What a standby keeps when its source loses records: by a restore, or by an operator's mistake."""

import subprocess

import pytest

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
