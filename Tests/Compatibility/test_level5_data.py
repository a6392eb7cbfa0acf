"""Tokens, the balancer's state, saved positions and pending undos of a release open and go on."""

import json
import tarfile

import pytest

import level5_interfaces
from cluster import eventually
from level3_data import LINK, ROUNDS
from level4_data import RECORDS, of_rounds
from level5_data import AFTER, BEFORE, EVENT_TIME, INTERRUPTED, JOURNALED, Level5Nodes
from releases import FOLDER
from releases import recorded as recorded_lines
from share_groups import counts, work
from tiering import take_point

pytestmark = pytest.mark.parametrize(
    "recorded", sorted(FOLDER.glob("*/level5")), ids=lambda path: path.parent.name
)


@pytest.fixture
def manifest(recorded):
    return json.loads((recorded / "manifest.json").read_text())


def keyed(nodes, topic):
    return nodes.run(f"consume {topic} --template %k=%v\\n")


def position(nodes, group):
    ((offset, _),) = nodes.committed(group).values()
    return offset


def assert_whole(nodes, manifest):
    eventually(lambda: position(nodes, INTERRUPTED) == BEFORE, "the undo has rewound its group")
    assert keyed(nodes, INTERRUPTED) == keyed(nodes, JOURNALED) == RECORDS
    assert nodes.content() == manifest["content"]
    assert eventually(nodes.settled_acts, "all acts are listed") == manifest["acts"]
    assert nodes.tokens() == manifest["tokens"]
    for tokens in manifest["secrets"]:
        assert (nodes.logs_in(tokens["valid"]), nodes.logs_in(tokens["ended"])) == (True, False)
    assert nodes.pinned() == manifest["pinned"] == of_rounds("zonal")
    assert "the balancer is paused" in nodes.run("cluster balancer")
    assert nodes.producer_times() == [EVENT_TIME] * len(ROUNDS)


def assert_groups_are_rewound(nodes, manifest):
    for name in ROUNDS:
        nodes.run(f"undo topic skipped-{name} --yes")
        assert keyed(nodes, f"skipped-{name}") == RECORDS
        assert (position(nodes, f"skipped-{name}"), position(nodes, f"late-{name}")) == (BEFORE, 0)
    # The release's own rewinds are acts.
    rewinds = {act["group"]: act for act in manifest["acts"] if act["principal"] == "undo:topic"}
    for group in of_rounds("rewound"):
        nodes.run(f"undo group {group} --act {rewinds[group]['id']} --yes")
        assert position(nodes, group) == AFTER


def assert_removed_topics_are_known(nodes):
    for name in ROUNDS:
        nodes.run(f"undo topic replaced-{name} --as newer-{name} --yes")
        assert nodes.run(f"consume newer-{name}") == "again\n"
        nodes.run(f"undo purge --topic final-{name} --yes")


def assert_jobs_return(nodes):
    nodes.accept_clock()
    for name in ROUNDS:
        nodes.run(f"undo topic hidden-{name} --yes")
        nodes.run(f"undo group dropped-{name} --yes")
    for queue in of_rounds("hidden", "dropped"):
        with nodes.worker(queue, queue) as worker:
            assert [offset for offset, _ in counts(work(worker, 2))] == [0, 2], queue


def assert_mirrors_follow_an_undo(nodes):
    nodes.reconnect()
    for topic in of_rounds("mirrored"):
        nodes.source.run(f"undo topic {topic} --yes")
        eventually(lambda t=topic: keyed(nodes, t) == RECORDS, f"{LINK} follows the undo")


def test_the_nodes_open_and_go_on(recorded, manifest, tmp_path):
    with Level5Nodes(tmp_path).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        nodes.wait_for_leaders()
        assert_whole(nodes, manifest)
        # Now all of it is in this release's checkpoints.
        nodes.stop()
        nodes.start()
        nodes.wait_for_leaders()
        assert_whole(nodes, manifest)
        assert_groups_are_rewound(nodes, manifest)
        assert_removed_topics_are_known(nodes)
        assert_jobs_return(nodes)
        assert_mirrors_follow_an_undo(nodes)
        take_point(nodes.cluster)


def test_the_bucket_alone_restores_the_cluster(recorded, manifest, tmp_path):
    nodes = Level5Nodes(tmp_path).unpack(recorded, "bucket", "source")
    nodes.prepare_restore()
    with nodes.running():
        assert nodes.content() == manifest["content"]
        # A recovery point holds no tokens.
        assert nodes.tokens() == []
        assert not any(nodes.logs_in(tokens["valid"]) for tokens in manifest["secrets"])


def test_their_commands_routes_and_metrics_are_still_offered(recorded, tmp_path):
    for name, observed in level5_interfaces.observe(recorded, tmp_path).items():
        assert sorted(recorded_lines(recorded.parent, name) - observed) == [], name


def test_the_record_has_what_only_level_5_stores(recorded, manifest):
    promotions = [mirror["promotion"] for mirror in manifest["content"]["mirrors"]]
    assert [one["missing"] for one in promotions if one] == [2] * len(ROUNDS)
    with tarfile.open(recorded / "nodes.tar.xz") as archive:
        journals = [archive.extractfile(one).read() for one in archive if "/wal/cache-" in one.name]
    assert any(any(journal) for journal in journals)
