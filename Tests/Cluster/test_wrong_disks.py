"""A node starts on a foreign volume, on an old copy of its own, or on one that was replaced."""

import shutil

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from cluster import METADATA, SECONDS, eventually
from test_cluster_commands import run

SMALL = ["--set", "wal.file.bytes=1MiB"]


def create(cluster, name, replicas=(1, 2, 3)):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    topic = NewTopic(name, 1, replica_assignment=[list(replicas)])
    admin.create_topics([topic])[name].result(SECONDS)


def write(cluster, name, count, value=b"record"):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    errors = []
    for _ in range(count):
        producer.produce(name, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(SECONDS)
    assert errors == [None] * count


def end_on(node, name):
    with node.reader() as reader:
        return reader.watermarks(name, 0)[2]


def unmount(node, name):
    return shutil.move(node.data_dir, node.directory / name)


def mount(node, volume):
    shutil.rmtree(node.data_dir, ignore_errors=True)
    shutil.move(volume, node.data_dir)


def lineage(node):
    """The id and the generation of each branch in its generation file, after its floor."""
    record = (node.data_dir / "wal/generation").read_bytes()
    places = range(44, 44 + 16 * int.from_bytes(record[40:44]), 16)
    return [(None, int.from_bytes(record[32:40]))] + [
        (record[at:at + 8], int.from_bytes(record[at + 8:at + 16])) for at in places
    ]


def own_branch(node):
    return lineage(node)[-1][0]


def has_advanced(node):
    """Only then does its next start begin a branch that a copy lacks."""
    (_, before), (_, last) = lineage(node)[-2:]
    return last > before + 1


def wait_witnessed(node, witnesses):
    eventually(
        lambda: all(own_branch(node) in (other.data_dir / "wal/generation").read_bytes()
                    for other in witnesses),
        f"the start of {node} is witnessed",
    )


def snapshot(cluster, node):
    """Copies the stopped node's directory, and lets the running nodes see its next start."""
    wait_witnessed(node, [other for other in cluster.up if other is not node])
    eventually(lambda: has_advanced(node), f"the generation of {node} has risen")
    node.terminate()
    copy = shutil.copytree(node.data_dir, node.directory / "snapshot")
    node.start().wait_ready()
    wait_witnessed(node, cluster.up)
    return copy


def test_clients_see_the_random_id_unless_the_cluster_is_named(cluster_factory):
    plain = cluster_factory().start()
    named = cluster_factory(options=["--set", "cluster.name=shop"]).start()
    (uuid,) = {node.members()["cluster_uuid"] for node in plain.nodes}
    assert {node.metadata().cluster_id for node in plain.nodes} == {uuid}
    assert all(f"cluster.uuid={uuid}\n" in (node.data_dir / "meta.properties").read_text()
               for node in plain.nodes)
    assert named.node(1).metadata().cluster_id == "shop"
    assert named.node(1).members()["cluster_uuid"] not in (None, uuid)


@pytest.mark.parametrize("level", [2, 6])
def test_a_volume_of_an_earlier_cluster_harms_neither(cluster_factory, transport, level):
    cluster = cluster_factory(transport=transport, options=SMALL)
    for life in range(3):
        cluster.start(None, "--set", f"feature.level.max={level}")
        create(cluster, f"earlier-{life}")
        write(cluster, f"earlier-{life}", 5)
        cluster.kill_all()
    earlier = [unmount(node, "earlier") for node in cluster.nodes]
    cluster.start()
    create(cluster, "orders")
    write(cluster, "orders", 10)
    cluster.kill_all()

    wrong, *others = cluster.nodes
    own = unmount(wrong, "own")
    mount(wrong, earlier[0])
    for node in cluster.nodes:
        node.start()
    assert wrong.wait_exit() == 1
    assert "belongs to cluster" in wrong.log()
    cluster.wait_ready(others)
    assert "foreign_node" in [warning["kind"] for warning in others[0].health()["warnings"]]
    write(cluster, "orders", 10)
    unmount(wrong, "earlier")
    mount(wrong, own)
    wrong.start().wait_ready()
    assert cluster.wait_equal("orders", 1) == [20]

    cluster.kill_all()
    for node, volume in zip(cluster.nodes, earlier, strict=True):
        mount(node, volume)
    cluster.start()
    eventually(lambda: end_on(wrong, "earlier-2") == 5, "the earlier cluster has its records")


def test_an_old_copy_elects_nobody_until_it_is_refilled(cluster_factory, transport):
    cluster = cluster_factory(transport=transport, options=SMALL).start()
    holder, old, laggard = cluster.nodes
    create(cluster, "three")
    create(cluster, "two", (2, 1))
    create(cluster, "one", (2,))
    copy = snapshot(cluster, old)
    create(cluster, "later")
    laggard.kill()
    for name in ("three", "two", "one", "later"):
        write(cluster, name, 20)
    cluster.kill_all()

    mount(old, copy)
    old.start(), laggard.start()
    eventually(lambda: "is an old copy" in old.log(), "the copy is detected")
    # The abstention outlives the process.
    old.kill()
    old.start()
    eventually(lambda: "unreachable nodes: 1" in old.ask("/readyz")[1]
               and "1, 3" not in old.ask("/readyz")[1], "the two hear each other")
    with pytest.raises(TimeoutError):
        laggard.wait_ready(3)
    holder.start()
    cluster.wait_ready()
    for name in ("three", "two", "later"):
        eventually(lambda name=name: end_on(old, name) == 20, f"{name} is refilled")
    # Its only replica has lost records, and must not hand out their offsets again.
    eventually(lambda: [(reason["kind"], reason.get("topic")) for reason in
                        holder.health()["reasons"]][:1] == [("leaderless", "one")], "health is red")
    run(cluster, "cluster elect --topic one --yes", code=1)
    run(cluster, "cluster elect --topic one --accept-data-loss --yes")
    write(cluster, "one", 1)
    holder.kill()
    write(cluster, "three", 1)


def test_a_node_restarts_itself_when_only_its_wal_volume_is_old(cluster_factory):
    cluster = cluster_factory(options=SMALL).start()
    old = cluster.node(2)
    create(cluster, "orders")
    copy = snapshot(cluster, old)
    write(cluster, "orders", 20)
    old.kill()
    shutil.rmtree(old.data_dir / "wal")
    shutil.move(copy / "wal", old.data_dir / "wal")
    old.start().wait_ready()
    assert "is an old copy" in old.log()
    assert cluster.wait_equal("orders", 1) == [20]


def test_another_nodes_wal_volume_is_refused(cluster_factory):
    cluster = cluster_factory(options=SMALL).start()
    cluster.kill_all()
    first, second, _ = cluster.nodes
    shutil.rmtree(first.data_dir / "wal")
    shutil.move(second.data_dir / "wal", first.data_dir / "wal")
    assert first.start().wait_exit() == 1
    assert "mount this node's own" in first.log()


def test_another_nodes_topics_volume_is_refused_and_left_whole(cluster_factory):
    cluster = cluster_factory(options=SMALL).start()
    create(cluster, "one", (2,))
    write(cluster, "one", 20)
    for node in cluster.nodes:
        node.terminate()
    first, second, _ = cluster.nodes

    def swap():
        aside = shutil.move(first.data_dir / "topics", first.directory / "aside")
        shutil.move(second.data_dir / "topics", first.data_dir / "topics")
        shutil.move(aside, second.data_dir / "topics")

    swap()
    for node in (first, second):
        assert node.start().wait_exit() == 1
        assert "topics belongs to the data directory" in node.log()
    swap()
    cluster.start().wait_leader("one")
    assert end_on(second, "one") == 20


def test_a_disk_that_was_replaced_does_not_come_back(cluster_factory):
    cluster = cluster_factory(options=SMALL).start()
    node, asked, third = cluster.nodes
    # A directory that lacks the cluster's id is refused too, but as a foreign one.
    eventually(lambda: "cluster.uuid=" in (node.data_dir / "meta.properties").read_text(),
               "the directory has the cluster's id")
    wait_witnessed(node, [asked, third])
    node.kill()
    replaced = unmount(node, "replaced")
    eventually(lambda: asked.ask("/admin/cluster/replace-node/1", "POST")[0] == 200, "given up")
    node.start().wait_ready()
    wait_witnessed(node, [asked, third])
    cluster.kill_all()
    mount(node, replaced)
    asked.start()
    assert node.start().wait_exit() == 1
    assert "which was replaced by" in node.log()


def test_records_that_an_undetected_copy_undid_are_kept_and_reported(cluster_factory):
    cluster = cluster_factory(options=SMALL).start()
    holder, old, absent = cluster.nodes
    create(cluster, "orders")
    write(cluster, "orders", 1)
    absent.terminate()
    copy = snapshot(cluster, old)
    write(cluster, "orders", 20, b"acknowledged")
    # More changes than the other history gets, so that no two logs end in the same index and term.
    admin = AdminClient({"bootstrap.servers": holder.address})
    for size in range(1_000_000, 1_000_040):
        change = ConfigResource("topic", "orders", {"max.message.bytes": str(size)})
        admin.alter_configs([change])[change].result(SECONDS)
    eventually(lambda: end_on(holder, "orders") == 21, "the holder knows them as committed")
    holder.terminate()
    old.kill()

    # The only witness is down, so the two elect leaders, in terms beyond the witness's.
    mount(old, copy)
    for _ in range(4):
        cluster.kill_all()
        cluster.wait_ready([old.start(), absent.start()])
        write(cluster, "orders", 1)
    holder.start()
    eventually(lambda: "is an old copy" in old.log(), "the copy is detected")
    # Its metadata has forked too, so it exits, and may do so before it has given its votes.
    eventually(lambda: (holder.is_running or holder.start()) and old.ask("/readyz")[0] == 200,
               "the copy is refilled")
    eventually(lambda: "Its records are kept in" in holder.log(whole=True), "the fork is found")
    assert any(b"acknowledged" in segment.read_bytes()
               for segment in holder.data_dir.rglob("orders-0/*.log"))
    eventually(lambda: "old_copy_served" in [r["kind"] for r in absent.health()["reasons"]],
               "the health names the cause")

    # The leader registers it all the same; it must not wait for that record to arrive.
    assert holder.wait_exit() == 1
    assert holder.start().wait_exit() == 1
    assert "has forked from the cluster's" in holder.log()
    assert len(list(holder.data_dir.glob(f"quarantine/*/topics/{METADATA}-0"))) == 1


def test_a_directory_that_no_record_explains_is_quarantined(cluster_factory):
    cluster = cluster_factory(options=[*SMALL, "--set", "undo.retention.ms=0"]).start()
    node = cluster.node(1)
    create(cluster, "deleted")
    write(cluster, "deleted", 5)
    cluster.wait_equal("deleted", 1)
    node.terminate()
    topics = node.data_dir / "topics"
    for name in ("stray-0", "created-0"):
        shutil.copytree(topics / "deleted-0", topics / name)
        (topics / name / "partition.metadata").write_text(f"version: 0\ntopic_id: {'Q' * 22}\n")
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics(["deleted"])["deleted"].result(SECONDS)
    create(cluster, "created", (2, 3, 1))
    node.start().wait_ready()
    eventually(lambda: not (topics / "deleted-0").exists()
               and {path.parent.name for path in node.data_dir.glob("quarantine/*/topics/*/*.log")}
               == {"stray-0", "created-0"}, "only the deleted topic is deleted")
