"""`chronik` finds the leaders and coordinators of three nodes, also after one has died."""

from confluent_kafka import Producer

from cluster import FEW_COORDINATORS, SECONDS, eventually
from command import Chronik


def test_topics_and_groups_are_managed_across_nodes_and_after_a_failure(cluster_factory):
    cluster = cluster_factory(options=FEW_COORDINATORS).start()
    cluster.wait_leader()
    chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap, CHRONIK_RETRY_TIMEOUT=SECONDS)
    chronik.run("topic", "create", "spread", "-p", 6, "-r", 3)
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(24):
        producer.produce("spread", b"v", partition=number % 6)
    assert producer.flush(SECONDS) == 0
    groups = [f"group-{number}" for number in range(6)]
    for group in groups:
        chronik.run("group", "seek", group, "-t", "spread", "--to-offset", 1, "--yes")
    cluster.wait_healthy()

    def lags():
        return {row["group"]: row["lag"] for row in chronik.json("group", "list", code=None)}

    eventually(lambda: lags() == dict.fromkeys(groups, 18), "the lag of every group")
    partitions = chronik.json("topic", "describe", "spread")["partitions"]
    assert [(sorted(p["replicas"]), p["end"]) for p in partitions] == [([1, 2, 3], 4)] * 6

    cluster.node(chronik.json("group", "describe", groups[0])["coordinator"]).kill()
    chronik.run("group", "seek", groups[0], "--shift", 2, "--yes")
    starts = chronik.json("topic", "truncate", "spread", "--before-offset", 1, "--yes")
    assert [row["start"] for row in starts] == [1] * 6
    chronik.run("group", "delete", *groups[1:], "--yes")
    eventually(lambda: lags() == {groups[0]: 6}, "the lag of the remaining group")
    eventually(
        lambda: chronik.json("topic", "list")[0]["under_replicated"] == 6, "replicas out of sync"
    )
