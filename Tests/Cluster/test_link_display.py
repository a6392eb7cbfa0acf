"""What the status, the health and the metrics say of a link that is not up to date."""

import json
import math
import re
import time

from alerts import Alert
from cluster import SECONDS, eventually
from links import Site


def test_a_plan_does_not_show_unknown_transactions_as_none(cluster_factory):
    source = Site(cluster_factory, count=1).start()
    target = Site(cluster_factory, "default.replication.factor=1").start()
    source.chronik.run("topic", "create", "orders", "-p", 3)
    target.chronik.run("link", "create", "move", "--from", source.bootstrap)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    plan = ["link", "failover", "move", "--dry-run"]

    def counts():
        done = target.chronik.run(*plan, "--format", "json", code=None)
        steps = json.loads(done.stdout or "{}").get("steps", [])
        return [(step["open_transactions"], step["unreported_partitions"]) for step in steps]

    assert counts() == [(0, 0)]
    target.cluster.wait_leader("orders", 0).kill()
    eventually(lambda: counts() == [(0, 1)], "the plan counts the partition without a leader")
    printed = target.chronik.run(*plan)
    assert re.search(r"orders +3 +- +unknown +1", printed.stdout + printed.stderr)


def test_a_mirror_is_not_described_as_caching_until_it_is_promoted(cluster_factory):
    source, target = (Site(cluster_factory, count=1).start() for _ in range(2))
    source.chronik.run("topic", "create", "orders")
    target.chronik.run("link", "create", "move", "--from", source.bootstrap)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    target.chronik.run("config", "set", "--topic", "orders", "write.caching=true", "--yes")

    def describe():
        printed = target.chronik.run("topic", "describe", "orders", "--format", "json")
        return json.loads(printed.stdout)

    mirror = describe()
    assert not mirror["write_caching"] and "until the mirror is promoted" in mirror["risk"]
    target.chronik.run("link", "promote", "move", "--yes")
    eventually(lambda: describe()["write_caching"], "the promoted topic caches")


def test_a_link_that_is_paused_failed_or_cut_off_has_an_unknown_lag(cluster_factory):
    source, target = (Site(cluster_factory, count=1).start() for _ in range(2))
    node = target.cluster.node(1)
    source.chronik.run("topic", "create", "orders")
    source.chronik.run("produce", "orders", input="a\n")
    began = time.time()
    target.chronik.run("link", "create", "move", "--from", source.bootstrap)

    def get(path):
        return json.loads(node.ask(path)[1])

    def metric(name):
        return node.metric(f"chronik_link_{name}", link="move")

    def wait_current():
        target.chronik.run("link", "status", "move", "--wait", SECONDS)
        eventually(lambda: metric("lag") == 0 == metric("unknown_lag_partitions"), "no lag")
        eventually(lambda: not get("/admin/cluster/health")["warnings"], "no warning")

    def wait_unknown(section, kind, text):
        def is_reported():
            causes = get("/admin/cluster/health")[section]
            return any(c["kind"] == kind and text in c["message"] for c in causes)

        eventually(is_reported, f"the health has {kind}")
        eventually(lambda: metric("unknown_lag_partitions") == 1, "the metrics have no lag")
        assert math.isnan(metric("lag"))
        assert began <= metric("last_contact_timestamp_seconds") <= time.time()
        link = get("/admin/links/move")
        [topic] = link["topics"]
        assert link["lag"] is link["seconds_left"] is topic["lag"] is None
        assert topic["partitions"][0]["lag"] is None
        assert began <= link["last_contact_ms"] / 1000 <= time.time()

    wait_current()
    target.chronik.run("link", "pause", "move")
    wait_unknown("warnings", "link_paused", "the last contact with the source was at")
    waited = target.chronik.run("link", "status", "move", "--wait", "100ms", code=1)
    assert "unknown" in waited.stdout and "chronik link resume move" in waited.stderr
    target.chronik.run("link", "resume", "move")
    wait_current()

    source.cluster.kill_all()
    wait_unknown("warnings", "link_delayed", "the last contact with the source was at")
    source.start()
    wait_current()

    assert node.metric("chronik_health_errors") == 0
    alert = Alert("ChronikLinkFailed", node)
    source.chronik.run("topic", "delete", "orders", "--yes")
    source.chronik.run("topic", "create", "orders")
    wait_unknown("causes", "link_failed", "topic orders has failed")
    assert node.metric("chronik_health_errors", kind="link_failed") == 1
    alert.wait_firing()
    source.chronik.run("produce", "orders", input="b\n")
    target.chronik.run("topic", "delete", "orders", "--yes")
    eventually(lambda: target.topic_state("move", "orders") == "mirroring", "it is copied anew")
    wait_current()
    alert.wait_quiet()
    assert target.chronik.run("consume", "orders").stdout == "b\n"
