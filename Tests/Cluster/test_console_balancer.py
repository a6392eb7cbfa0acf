"""The balancer's page in Chromium, on four nodes of which the last has a small disk."""

import os

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from browser import Keys, inspect
from cluster import SECONDS
from command import Chronik

SETTINGS = ["admin.console.writers=all", "wal.total.bytes=4MiB", "wal.file.bytes=512KiB"]
# The replicas of each partition, and the topic's size in half mebibytes.
TOPICS = {"orders": ([[1, 2, 3], [2, 3, 1]], 8), "archive": ([[1]], 48)}


def test_a_paused_balancer_heals_once_it_is_resumed(cluster_factory, needs_namespace, browser):
    options = [word for one in SETTINGS for word in ("--set", one)]
    cluster = cluster_factory(count=4, options=options)
    small = cluster.node(4)
    small.data_dir.mkdir(parents=True)
    script = 'mount -t tmpfs -o size=24m none "$0" && exec "$@"'
    small.wrapper = ["unshare", "--mount", "sh", "-c", script, str(small.data_dir)]
    cluster.start().wait_leader()
    kafka = {"bootstrap.servers": cluster.node(1).address, "log_level": 0}
    admin, producer = AdminClient(kafka), Producer(kafka)
    for name, (replicas, size) in TOPICS.items():
        new = NewTopic(name, len(replicas), replica_assignment=replicas)
        admin.create_topics([new])[name].result(SECONDS)
        for number in range(size):
            producer.produce(name, os.urandom(1 << 19), partition=number % len(replicas))
    assert producer.flush(SECONDS) == 0

    def configure(*settings):
        chronik = Chronik(CHRONIK_BROKERS=cluster.node(1).address)
        chronik.run("config", "set", "--cluster", *settings, "--yes")

    def switch(verb):
        browser.click(f"{verb}…")
        browser.wait(f"{verb} the balancer.", within="dialog")
        inspect(browser, f"balancer-{verb.lower()}")
        browser.click(f"{verb} the balancer")
        browser.click("Done")

    browser.open(cluster.node(1).admin_address, "topics/archive?tab=partitions")
    browser.click("Replicas…")
    browser.choose("Choose", "Which nodes")
    browser.fill("Nodes", "1, 2, 4" + Keys.ENTER)
    browser.wait("do not fit on node 4", within="dialog [role=alert]")
    assert browser.errors() == [409] and browser.texts("button.danger") == []
    inspect(browser, "replicas-refused")

    browser.go("balancer")
    browser.wait("Placed by hand", "archive", "Can be healed")
    losses = [row["Its loss"] for row in browser.rows("Nodes")]
    assert losses[0].startswith("Cannot be healed") and losses[2].startswith("Can be healed")
    inspect(browser, "balancer")
    switch("Pause")
    browser.wait("Paused", within=".health")
    configure("auto.heal.after.ms=1000", "auto.balance.bytes.per.second=1024")
    cluster.node(3).terminate()
    browser.wait("Node 3Down")
    assert browser.rows("Nodes")[2]["Size"] == "\N{EN DASH}"
    switch("Resume")
    browser.wait_column("Moves under way", "Why", ["Replace a lost replica"] * 2)
    browser.wait_column("Recent moves", "Move", ["Replica from node 3 to 4"] * 2)
    inspect(browser, "balancer-healing")
    # The metadata may have had no leader for a moment.
    assert set(browser.errors()) <= {503}
