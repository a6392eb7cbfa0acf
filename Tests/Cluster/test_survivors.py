"""Partitions that have lost their majority, as an operator meets them."""

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from cluster import SECONDS, eventually
from test_cluster_commands import ask, create, replicas, run
from test_membership import newcomer, wait_voters


def write(cluster, topic, count):
    errors = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(count):
        producer.produce(topic, b"%d" % number, on_delivery=lambda error, _: errors.append(error))
    producer.flush(SECONDS)
    assert errors == [None] * count


def wait_for_records(node, topic, count):
    eventually(lambda: node.partitions()[topic, 0]["high_watermark"] == count,
               f"{node} has the records of {topic}")


def test_a_dead_node_is_decommissioned_from_its_survivors(cluster_factory):
    cluster = cluster_factory().start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for topic, nodes in {"pair": [3, 1], "other": [2, 3], "only": [3]}.items():
        create(cluster, admin, topic, [nodes])
    write(cluster, "pair", 50)
    assert "tolerate no failure" in run(cluster, "topic create new --replicas 2")
    assert "3 topics have two replicas" in run(cluster, "cluster health --wait 30s")
    cluster.node(3).kill()
    assert "cannot move: only-0" in run(cluster, "cluster decommission 3 --yes", code=1)
    assert ask(cluster, "cluster health", code=1)["causes"][0]["kind"] == "leaderless"
    assert "nothing is lost" in run(cluster, "cluster elect --topic other --dry-run")
    assert "Elected 1 survivor" in run(cluster, "cluster elect --topic other --yes")
    refused = run(cluster, "cluster elect --topic only --accept-data-loss --yes", code=1)
    assert "delete the topic" in refused
    run(cluster, "topic delete only --yes")
    refused = run(cluster, "cluster decommission 3 --yes", code=1)
    assert "cannot move: only-0 (deleted)" in refused and "purge their topics" in refused
    plan = run(cluster, "cluster elect --dry-run")
    assert "for only-0 (deleted), whose replicas" in plan and "~" not in plan
    # The purge cannot erase the dead node's disk, and so ends only with its removal.
    run(cluster, "undo purge --topic only --yes --wait 1s", code=1)
    run(cluster, "cluster decommission 3 --yes")
    assert sorted(replicas(cluster, "pair")[0]) == [1, 2]
    wait_for_records(cluster.node(2), "pair", 50)
    run(cluster, "cluster health --wait 30s")


def test_a_decommission_moves_deleted_topics_too(cluster_factory):
    cluster = cluster_factory().start()
    create(cluster, AdminClient({"bootstrap.servers": cluster.bootstrap}), "only", [[3]])
    write(cluster, "only", 50)
    run(cluster, "topic delete only --yes")
    run(cluster, "cluster decommission 3 --yes")
    run(cluster, "undo topic only --yes")
    [[host]] = replicas(cluster, "only")
    wait_for_records(cluster.node(host), "only", 50)


def test_an_empty_disk_is_replaced_without_an_operator(cluster_factory):
    cluster = cluster_factory(options=["--set", "auto.replace.empty.disk=true"]).start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    joined = newcomer(cluster, 4, cluster.node(1).raft_address).start().wait_ready()
    wait_voters(cluster.nodes)
    create(cluster, admin, "pair", [[3, 4]])
    write(cluster, "pair", 50)
    for lost, count in [(cluster.node(3), 60), (joined, 70)]:
        lost.kill()
        lost.wipe()
        lost.start().wait_ready()
        cluster.wait_healthy()
        wait_voters(cluster.nodes)
        write(cluster, "pair", 10)
        wait_for_records(lost, "pair", count)


def test_an_unclean_election_needs_consent_and_keeps_stale_segments(cluster_factory):
    cluster = cluster_factory(count=5).start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(cluster, admin, "t", [[4, 5, 3]])
    laggard, *majority = cluster.nodes[2:]
    write(cluster, "t", 10)
    wait_for_records(laggard, "t", 10)
    laggard.terminate()
    write(cluster, "t", 20)
    # A clean stop writes the segments; what is only in the write-ahead log is not kept.
    for node in majority:
        node.terminate()
    laggard.start().wait_ready()
    assert "from offset 10 on may be lost" in run(cluster, "cluster elect --yes", code=1)
    run(cluster, "cluster elect --accept-data-loss --yes")
    for node in majority:
        node.start()
    cluster.wait_ready()
    cluster.wait_healthy()
    write(cluster, "t", 5)
    for node in majority:
        wait_for_records(node, "t", 15)
        assert list(node.directory.glob("**/quarantine/**/*.log"))
