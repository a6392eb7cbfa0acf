"""Transactions, compacted and tiered topics, users and ACLs of a release open, and restore."""

import json
import shutil
import tarfile

import pytest
from confluent_kafka import Consumer, TopicPartition

from cluster import eventually
from releases import FOLDER
from secured_data import LARGE, SecuredNodes
from stored_data import SECONDS
from tiering import take_point, wait_for_no_problem

pytestmark = pytest.mark.parametrize(
    "recorded", sorted(FOLDER.glob("*/secured")), ids=lambda path: path.parent.name
)


def assert_position_reaches_the_end(nodes):
    """Up to 0.4.0, compaction removed the changelog's last record."""
    partition = TopicPartition("changelog", 0, 0)
    settings = {"group.id": "unused", "enable.auto.commit": False, "check.crcs": True}
    with Consumer({"bootstrap.servers": nodes.cluster.bootstrap, **settings}) as consumer:
        end = consumer.get_watermark_offsets(partition, SECONDS)[1]
        consumer.assign([partition])
        assert len(consumer.consume(4, SECONDS)) == 4

        def is_at_end():
            assert consumer.poll(0) is None
            return consumer.position([partition])[0].offset == end

        eventually(is_at_end, "the position is the high watermark")


def assert_whole_and_working(nodes, recorded):
    assert nodes.content() == json.loads((recorded / "content.json").read_text())
    assert_position_reaches_the_end(nodes)
    assert nodes.user("alice").run("consume", "changelog").stdout.count("\n") == 4
    assert "AUTHORIZATION" in nodes.user("alice").run("consume", "payments", code=77).stderr
    nodes.user("alice", "wrong").run("topic", "list", code=77)

    # The open transaction's successor ends it, if its timeout or the restore has not.
    nodes.open_transaction("unfinished", "payments", "new").commit_transaction(SECONDS)
    eventually(lambda: "new" in nodes.run("consume payments"), "the commit is visible")
    assert nodes.run("consume payments") == "commit 0\ncommit 1\nnew\n"
    nodes.run("produce changelog --key key-1", input="new")
    survivors = "1 47\n1 48\n1 49\nnew\n"
    eventually(lambda: nodes.run("consume changelog") == survivors, "compaction goes on")
    take_point(nodes.cluster)


def test_the_nodes_open_with_their_bucket_and_go_on(recorded, tmp_path):
    for name in ("nodes", "bucket"):
        shutil.unpack_archive(recorded / f"{name}.tar.xz", tmp_path)
    with SecuredNodes(tmp_path).running() as nodes:
        assert_whole_and_working(nodes, recorded)
        wait_for_no_problem(nodes.cluster.node(1))
        before = nodes.content()
        nodes.kill()
        nodes.start()
        assert nodes.content() == before
        assert nodes.run("consume large") == LARGE + "\n"


def test_the_bucket_alone_restores_the_cluster(recorded, tmp_path):
    shutil.unpack_archive(recorded / "bucket.tar.xz", tmp_path)
    nodes = SecuredNodes(tmp_path)
    nodes.prepare_restore()
    with nodes.running():
        # The bucket's copy still has the last tombstone, which expires after the restore.
        eventually(lambda: nodes.run("consume changelog").count("\n") == 4, "it is compacted")
        assert_whole_and_working(nodes, recorded)


def test_records_are_only_in_the_bucket_and_only_behind_a_reference(recorded):
    with tarfile.open(recorded / "nodes.tar.xz") as archive:
        files = {file.name: archive.extractfile(file).read() for file in archive if file.isfile()}
    first_segment = f"{0:020}.log"
    assert not any(name.endswith(f"/history-0/{first_segment}") for name in files)
    holders = {name.split("/", 2)[2] for name, data in files.items() if LARGE.encode() in data}
    assert holders == {f"topics/large-0/{first_segment}"}
