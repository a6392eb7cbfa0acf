"""A topic's leaders stay in its preferred rack; the refusals and plans of the keys for racks."""

from cluster import FEW_COORDINATORS, eventually
from console_api import Caller
from test_cluster_commands import ask, replicas, run

LATENCY = "typically about 400 ms"


def test_leaders_go_to_the_rack_survive_its_loss_and_return(cluster_factory, tmp_path):
    store = ["--set", f"object.store.url=file://{tmp_path}/bucket"]
    cluster = cluster_factory(
        options=[*FEW_COORDINATORS, *store, "--set", "admin.console.writers=all"])
    first, _, third = cluster.nodes

    def start(node):
        node.start("--set", f"broker.rack=zone-{node.number}")

    def leaders(topic):
        return {one["leader"] for (name, _), one in first.partitions().items() if name == topic}

    for node in cluster.nodes:
        start(node)
    cluster.wait_ready().wait_healthy()
    refused = run(cluster, "topic create new -c preferred.leader.rack=zone-4", code=1)
    assert "racks: zone-1, zone-2, zone-3" in refused
    run(cluster, "topic create new -p 3 -c preferred.leader.rack=zone-3")
    run(cluster, "topic create old -p 3")
    eventually(lambda: leaders("old") == {1, 2, 3}, "the leaders are spread")
    assert [holders[0] for holders in replicas(cluster, "new")] == [3, 3, 3]
    run(cluster, "config set --topic old preferred.leader.rack=zone-3")

    assert LATENCY in ask(cluster, "topic create t -c replication.path=bucket --dry-run")["plan"]
    assert "acks=1" in run(cluster, "config set --topic old replication.path=bucket", code=1)
    assert LATENCY in run(cluster, "config set --cluster default.replication.path=bucket --yes")
    caller = Caller(first.admin_address)
    eventually(lambda: "bucket" in run(cluster, "config get --topic old"), "the topic inherits it")
    plan = caller.request("POST", "/api/v1/topic/create", {"topic": "t", "dry_run": True})[1]
    assert LATENCY in plan["warnings"][0]
    run(cluster, "config unset --cluster default.replication.path")
    eventually(lambda: "bucket" not in run(cluster, "config get --topic old"), "it is direct")
    edit = {"name": "replication.path", "value": "bucket"}
    change = {"topic": "old", "configuration": [edit], "dry_run": True}
    assert LATENCY in caller.request("POST", "/api/v1/topic/configure", change)[1]["warnings"][0]

    eventually(lambda: leaders("old") == leaders("new") == {3}, "the rack leads both topics")
    assert ask(cluster, "cluster rebalance --dry-run") == {"reassigned": 0}
    preferred = "kafka_topic_partition_leader_is_preferred"
    eventually(lambda: cluster.wait_leader().metric(preferred, topic="old") == 3, "all preferred")

    third.kill()
    eventually(lambda: leaders("old") | leaders("new") <= {1, 2}, "the other racks lead")
    start(third)
    eventually(lambda: leaders("old") == leaders("new") == {3}, "the leaders have returned")
