"""One problem per cause, the warning of single replicas, and what the console calls records."""

import re

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from alerts import Alert
from browser import inspect
from cluster import SECONDS, NotServed, eventually
from command import Chronik
from console_api import Caller
from links import Site

pytestmark = pytest.mark.xdist_group("health-groups")

WRITABLE = "admin.console.writers=all"


@pytest.fixture
def browser(chromium):
    yield chromium
    errors = chromium.errors()
    chromium.reset()
    assert not errors


def create(site, **assignments):
    admin = AdminClient(site.client)
    topics = [NewTopic(name, len(nodes), replica_assignment=nodes)
              for name, nodes in assignments.items()]
    for future in admin.create_topics(topics).values():
        future.result(SECONDS)
    eventually(lambda: all((name, 0) in node.partitions()
                           for name in assignments for node in site.cluster.nodes), "all know them")
    site.cluster.wait_healthy()


def wait_problems(node, expected):
    """Until each problem's message, with those of its consequences, is as expected."""

    def shown():
        health = Caller(node.admin_address).request("GET", "/admin/cluster/health")[1]
        found = {one["message"]: [part["message"] for part in one["consequences"]]
                 for one in health["grouped"]["errors"]}
        if found != expected:
            raise NotServed(found)
        return health

    return eventually(shown, f"the problems are {expected}")


def test_stopped_nodes_are_one_problem(cluster_factory, browser):
    site = Site(cluster_factory, "authorization.enable=true",
                "allow.everyone.if.no.acl.found=true").start()
    node = site.cluster.node(1)
    chronik = Chronik(CHRONIK_BROKERS=node.address, CHRONIK_ADMIN=node.admin_address)
    create(site, orders=[[1, 2, 3]] * 12, tasks=[[3], [1]], secret=[[3]])
    chronik.run("acl", "grant", "--deny", "--principal", "ANONYMOUS", "--operation", "describe",
                "--topic", "secret")
    nodes = site.cluster.nodes
    alerts = [Alert("ChronikNodeDown", *nodes), Alert("ChronikLeaderlessPartitions", *nodes),
              Alert("ChronikNoMetadataLeader", *nodes), Alert("ChronikUnhealthy", *nodes)]
    site.cluster.node(3).kill()
    hidden = "topics that you may not describe"
    consequences = [
        f"2 partitions have no leader: tasks and {hidden}",
        f"15 partitions are under-replicated: orders, tasks, __chronik_metadata and {hidden}",
    ]
    health = wait_problems(node, {"node 3 is down": consequences})
    assert sum(health["counts"].values()) == 18 and "secret" not in str(health)
    assert health["causes"][-1]["message"].split(": ")[1].startswith("orders-0")

    printed = chronik.run("cluster", "health", code=1).stdout
    assert re.search(r"^PROBLEMS +1$", printed, re.M)
    assert "\n  - ".join(["error (node_down): node 3 is down", *consequences]) in printed
    assert "  remedy: start it" in printed and "  runbook: `chronik runbook node_down`" in printed
    assert health["grouped"]["errors"][0]["runbook"] == "/#/runbooks/node_down"
    answer = chronik.json("cluster", "health", code=1)
    assert (answer["problems"], answer["grouped"]) == (health["counts"], health["grouped"])

    browser.open(node.admin_address)
    browser.wait("1 problem", "2 partitions unavailable", "node 3 is down", *consequences,
                 "chronik cluster replace 3", within=".health")
    inspect(browser, "overview-node-down")
    browser.click("Runbook for node_down")
    browser.wait("A node is down", "error (node_down)", "(guides/operate/adding-nodes.md)")
    inspect(browser, "runbook")
    browser.go("runbooks")
    browser.wait("disk_full")
    inspect(browser, "runbooks")
    browser.click("There is no leader")
    browser.click("offline")
    browser.wait("A replica is damaged", within="h1")
    browser.leave()

    site.cluster.node(2).kill()
    eventually(lambda: "other" in [one["kind"] for one in node.health()["causes"]], "no majority")

    def both():
        return [one["message"] for one in node.health()["grouped"]["errors"]]

    eventually(lambda: both() == ["nodes 2 and 3 are down"], "both nodes are one problem")

    for alert in alerts:
        alert.wait_firing()
    site.cluster.start(site.cluster.others(node)).wait_healthy()
    for alert in alerts:
        alert.wait_quiet()


def test_single_replicas_are_one_warning_whose_command_ends_it(cluster_factory, browser):
    site = Site(cluster_factory, WRITABLE).start()
    node, chronik = site.cluster.node(1), site.chronik
    assert not chronik.run("topic", "create", "orders", "--replicas", 3).stderr
    said = chronik.run("topic", "create", "celery", "faust", "--replicas", 1, "-p", 2).stderr
    assert "With one replica" in said and "chronik cluster reassign celery --to 1,2,3" in said
    assert "With one replica" in chronik.run("topic", "describe", "faust").stderr
    assert not chronik.run("topic", "describe", "orders").stderr
    site.cluster.wait_healthy()
    site.wait_healthy()
    assert "warning (one_replica): 2 topics have one replica" in chronik.run(
        "cluster", "health", "--wait", SECONDS).stdout

    browser.open(node.admin_address)
    browser.wait("Healthy", "1 warning", "celery, faust", within=".health")
    inspect(browser, "overview-one-replica")
    browser.go("topics")
    browser.wait_column("topics", "Topic", ["celeryOne replica", "faustOne replica", "orders"])
    inspect(browser, "topics-one-replica")
    browser.click("Create a topic…")
    browser.fill("Name", "quix")
    browser.fill("Replicas", "1")
    browser.click("Create")
    browser.wait("With one replica", within="dialog")
    inspect(browser, "topic-create-one-replica")
    browser.leave()
    browser.open(node.admin_address, "topics/celery?tab=partitions")
    browser.wait("One replica", "chronik cluster reassign celery")
    inspect(browser, "topic-one-replica")

    for topic in ("celery", "faust", "quix"):
        eventually(lambda topic=topic: f"reassign {topic} " in str(node.health()["warnings"]),
                   f"the warning names {topic}")
        [warning] = node.health()["grouped"]["warnings"]
        for command in re.findall("`chronik (.*?)`", warning["remedy"]):
            chronik.run(*command.split(), "--yes")
    eventually(lambda: node.health()["warnings"] == [], "the warning ends")
    assert {len(one["replicas"]) for one in node.partitions().values()} == {3}


def test_a_link_whose_source_is_down_is_one_warning(cluster_factory):
    source, target = Site(cluster_factory, count=1).start(), Site(cluster_factory).start()
    source.chronik.run("topic", "create", *(f"topic-{number}" for number in range(12)))
    assert source.cluster.node(1).health()["warnings"] == []
    target.chronik.run("link", "create", "move", "--from", source.bootstrap)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    source.cluster.kill_all()
    node = target.cluster.node(1)
    eventually(lambda: len({one["node"] for one in node.health()["warnings"]
                            if "not being copied" in one["message"]}) == 3, "all nodes warn")
    [warning] = node.health()["grouped"]["warnings"]
    assert (warning["message"], warning["nodes"]) == ("link move is delayed", [1, 2, 3])
    assert sum("not being copied" in one["message"] for one in warning["consequences"]) >= 3


def test_offsets_are_called_records_only_where_each_holds_one(cluster_factory, browser):
    site = Site(cluster_factory, WRITABLE, "schema.registry.addr=127.0.0.1:0").start()
    node = site.cluster.node(1)
    caller = Caller(node.admin_address)
    # Node 1 learns of all three from another node.
    create(site, plain=[[2, 3, 1]], paid=[[2, 3, 1]])
    site.chronik.run("topic", "create", "stock", "-c", "cleanup.policy=compact",
                     "-c", "max.compaction.lag.ms=1", "-c", "segment.ms=1")
    site.chronik.run("produce", "plain", input="a\nb\nc\n")
    site.chronik.run("produce", "stock", "--key", "k", input="a\nb\nc\n")
    site.write("paid", [b"a", b"b", b"c"])
    browser.open(node.admin_address, "topics")
    browser.wait_column("topics", "Records", ["≤ 4", "3", "≤ 3"])
    inspect(browser, "topics-record-bounds")
    browser.go("topics/paid?tab=partitions")
    browser.wait("≤ 4counted in offsets", within=".tiles")
    inspect(browser, "topic-record-bound")
    for topic, text in {"paid": "with up to 4 records", "plain": "with 3 records"}.items():
        plan = caller.request("POST", "/api/v1/topic/delete", {"topic": topic, "dry_run": True})[1]
        assert text in plan["details"][0]
    produced = [one.metric("chronik_topic_records_in_total", topic="paid")
                for one in site.cluster.nodes]
    assert sum(filter(None, produced)) == 3

    # A consumer commits the offset after its last record, which is the marker's.
    with site.consumer("billing", "read_committed") as consumer:
        consumer.commit(offsets=[TopicPartition("paid", 0, 3)], asynchronous=False)
    eventually(lambda: caller.get("topics/paid")["topic"]["groups"]
               == [{"group": "billing", "lag": 0}], "the marker is no lag")

    site.chronik.run("schema", "register", "paid-value", "-", "--type", "avro", input='"string"')
    eventually(lambda: caller.status("topics/_schemas") == 200, "the registry has its topic")
    assert not caller.get("topics/_schemas")["topic"]["tiered"]
    assert caller.get("tiering")["topics"] == []
