"""`chronik` finds the admin ports of the cluster that it is given, and acts on no other."""

import pytest

from broker import Broker
from cluster import eventually
from command import Chronik
from ports import free_address

NAME = ["--set", "cluster.name=twin"]


@pytest.mark.parametrize("level", [2, 6])
def test_two_clusters_of_one_name_are_told_apart(cluster_factory, level):
    options = [*NAME, "--set", f"feature.level.max={level}"]
    meant, other = (cluster_factory(options=options).start().node(1) for _ in range(2))
    wrong_port = Chronik(CHRONIK_BROKERS=meant.address, CHRONIK_ADMIN=other.admin_address)
    mixed = Chronik(CHRONIK_BROKERS=f"{meant.address},{free_address()},{other.address}")
    for chronik, check in ((wrong_port, "admin port"), (mixed, "bootstrap")):
        for line in ("cluster health", "cluster decommission 3 --yes", "backup create"):
            assert "belongs to another cluster" in chronik.run(*line.split(), code=1).stderr
        found = [f for f in chronik.json("doctor", code=1) if "another cluster" in f["detail"]]
        assert [f["check"] for f in found if f["status"] == "failed"] == [check]
    assert "belongs to another cluster" in mixed.run("topic", "create", "t", code=1).stderr
    for node in (meant, other):
        assert [member["draining"] for member in node.members()["members"]] == [False] * 3
        assert not node.metadata().partitions

    meant.cluster.kill_all()
    assert "warning: " in wrong_port.run("cluster", "members").stderr
    refused = wrong_port.run("cluster", "decommission", 3, "--cancel", code=1)
    assert "may belong to another cluster" in refused.stderr
    assert Chronik(CHRONIK_ADMIN=other.admin_address).run("cluster", "members").stderr == ""


def test_an_advertised_address_that_leads_to_another_cluster_gets_no_request(tmp_path):
    other = Broker(tmp_path / "other").start()
    meant = Broker(tmp_path / "meant", "--advertised-addr", other.address)
    try:
        refused = Chronik(CHRONIK_BROKERS=meant.start().address).run("topic", "create", "t", code=1)
        assert "advertised.listeners" in refused.stderr
        assert Chronik(CHRONIK_BROKERS=other.address).json("topic", "list") == []
    finally:
        other.stop()
        meant.stop()


def test_the_next_admin_port_serves_where_one_is_off_down_or_leaving(cluster_factory, tmp_path):
    cluster = cluster_factory().start().wait_healthy()
    first, second, third = cluster.nodes
    leaving = Chronik(CHRONIK_BROKERS=third.address, XDG_STATE_HOME=tmp_path)
    assert "Remove node 3" in leaving.json("cluster", "decommission", 3, "--dry-run")["plan"]

    assert second.terminate() == 0
    second.start("--admin-addr", "none")
    eventually(lambda: "ready for Kafka clients" in second.log(), "node 2 serves")
    chronik = Chronik(CHRONIK_BROKERS=f"{first.address},{second.address}")
    chronik.run("cluster", "health", "--wait", "30s")
    with chronik.start("cluster", "health", "--watch", "--format", "json") as watch:
        try:
            assert '"healthy":true' in watch.stdout.readline()
            first.kill()
            assert '"nodes_up"' in watch.stdout.readline()
        finally:
            watch.kill()
    assert [member["node"] for member in chronik.json("cluster", "members")] == [1, 2, 3]
