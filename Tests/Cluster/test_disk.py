"""A node whose disk is full gives way to those that can go on."""

import pytest

from cluster import eventually
from load import ProducerLoad, create_topic
from sizes import sized

# The disk, the WAL and the segments keep their proportions.
UNIT = sized(1 << 19, full=1 << 20)
SMALL = 48 * UNIT


@pytest.fixture
def cramped(cluster_factory, needs_namespace):
    """Three nodes; the disk of the first has little room."""
    cluster = cluster_factory(options=[
        "--set", f"wal.total.bytes={8 * UNIT}", "--set", f"wal.file.bytes={UNIT}",
        "--set", f"log.segment.bytes={4 * UNIT}",
    ])
    node = cluster.node(1)
    node.data_dir.mkdir(parents=True)
    # A file system that only this process sees, and that goes with it.
    script = 'mount -t tmpfs -o size="$0" none "$1" && shift && exec "$@"'
    node.wrapper = ["unshare", "--mount", "sh", "-c", script, str(SMALL), str(node.data_dir)]
    cluster.start()
    cluster.wait_leader()
    return cluster


def test_a_leader_with_a_full_disk_gives_way(cramped, history, topic):
    cluster, node = cramped, cramped.node(1)
    create_topic(cluster, history, topic, 1)
    # An election may be under way, which another wins.
    eventually(lambda: node.transfer(topic, 0, node)[0] == 200 and
               cluster.wait_leader(topic, 0) is node, "the first node leads")
    load = ProducerLoad(cluster, history, topic, 1, rate=1_000, sizes=(20_000,), ahead=20).start()
    # Half as much again as the small disk holds; the others have room.
    load.wait_acknowledged(SMALL * 3 // 2 // 20_000, seconds=180)
    assert cluster.wait_leader(topic, 0, among=cluster.others(node)) is not node
    load.finish()
    assert node.is_running
    for other in cluster.others(node):
        eventually(lambda: any(reason["kind"] == "disk_full" and reason["node"] == 1
                               for reason in other.health()["reasons"]),
                   f"{other} says whose disk is full")
        eventually(lambda: [(one["kind"], one["nodes"])
                            for one in other.health()["grouped"]["errors"]]
                   == [("disk_full", [1])], f"{other} blames the disk for everything")
