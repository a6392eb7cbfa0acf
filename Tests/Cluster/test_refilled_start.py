"""One of three nodes starts on damaged or missing files, under load, and needs no operator."""

import shutil

import pytest

from cluster import METADATA, eventually
from load import ProducerLoad, create_topic
from sizes import sized

SMALL = ["--set", "wal.total.bytes=2MiB", "--set", "wal.file.bytes=128KiB",
         "--set", "log.segment.bytes=64KiB"]


def flip(path, at):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


def wal_files_in_use(node):
    """Those whose first batch names the file's own sequence, oldest first."""
    return [path for path in sorted((node.data_dir / "wal").glob("*.wal"))
            if int.from_bytes(path.read_bytes()[4_104:4_112], "little") == int(path.stem, 16)]


def lose_newest_wal_file(node, topic):
    node.kill()
    wal_files_in_use(node)[-1].unlink()
    return "the write-ahead log is damaged"


def damage_partitions(node, topic):
    """Each of three partitions and the metadata in another way."""
    assert node.terminate() == 0
    topics = node.data_dir / "topics"
    flip(topics / f"{topic}-0" / "checkpoint", 25)
    flip(topics / f"{topic}-1" / "partition.metadata", 25)
    shutil.rmtree(topics / f"{topic}-2")
    flip(next((topics / f"{METADATA}-0").rglob("*.log")), 70)
    return "quarantine=" + str(node.data_dir / "quarantine")


@pytest.mark.parametrize("damage", [lose_newest_wal_file, damage_partitions])
def test_the_node_is_refilled(cluster_factory, history, topic, verify, damage):
    cluster = cluster_factory(options=SMALL).start()
    cluster.wait_leader()
    create_topic(cluster, history, topic, 3)
    rate = sized(200, full=500)
    load = ProducerLoad(cluster, history, topic, 3, rate=rate, sizes=(4_000,)).start()
    load.wait_acknowledged(600)
    node = cluster.wait_leader(topic)
    expected = damage(node, topic)
    node.start().wait_ready()
    eventually(lambda: expected in node.log(), "the node logs what it found")
    load.wait_acknowledged(rate // 5)
    load.finish()
    cluster.wait_healthy()
    cluster.wait_equal(topic, 3)
    verify(cluster, topic, 3)
