"""Acts, cached writes, held jobs, schema contexts and links of a release open and go on."""

import json
import struct
import tarfile

import pytest

import level4_interfaces
import record_batches
import registry
from cluster import eventually
from level3_data import LINK, ROUNDS, WORKERS
from level4_data import CHANGED_GROUPS, OVERLAPPED, POSITION, RECORDS, Level4Nodes, of_rounds
from releases import FOLDER
from releases import recorded as recorded_lines
from share_groups import counts, work
from stored_data import produce
from tiering import take_point

pytestmark = pytest.mark.parametrize(
    "recorded", sorted(FOLDER.glob("*/level4")), ids=lambda path: path.parent.name
)
SKIPPED_OFFSETS = 1_000_000


@pytest.fixture
def manifest(recorded):
    return json.loads((recorded / "manifest.json").read_text())


def assert_content(nodes, manifest):
    # A new leader reads through the waiting jobs first.
    eventually(lambda: nodes.waiting() == manifest["waiting"], "the same jobs wait")
    assert nodes.content() == manifest["content"]


def assert_whole(nodes, manifest):
    assert_content(nodes, manifest)
    assert eventually(nodes.acts, "all acts are listed") == manifest["acts"]
    assert sorted(nodes.records(OVERLAPPED)[OVERLAPPED]) == manifest["overlapped"]
    assert nodes.losses()["cached-flushed"] == manifest["losses"]["cached-flushed"]


def assert_acts_are_undone(nodes):
    def keyed(topic):
        return nodes.run(f"consume {topic} --template %k=%v\\n")

    for topic in of_rounds("truncated", "shortened", "mirrored"):
        nodes.run(f"undo topic {topic} --yes")
        assert keyed(topic) == RECORDS
    for topic in of_rounds("deleted", "compacted"):
        nodes.run(f"undo topic {topic} --as old-{topic} --yes")
        assert keyed(f"old-{topic}") == RECORDS
    for name in ROUNDS:
        assert nodes.run(f"consume deleted-{name}") == "again\n"
        assert nodes.committed(f"reader-{name}") == {f"old-deleted-{name}-0": [POSITION, ""]}
    for group in of_rounds(*CHANGED_GROUPS):
        nodes.run(f"undo group {group} --yes")
        assert nodes.committed(group) == {f"{OVERLAPPED}-0": [POSITION, ""]}


def assert_cached_topics_go_on(nodes):
    """The first topic's loss was recorded by the release, the second's is found by its marks."""
    for topic in of_rounds("cached"):
        nodes.run(f"produce {topic}", input="new\n")
        loss = nodes.losses()[topic]
        assert loss["next_offset"] - loss["first_offset"] == SKIPPED_OFFSETS
        assert nodes.records(topic)[topic][-1].startswith(f"0,{loss['next_offset']},")


def assert_jobs_are_held(nodes, manifest):
    """Settled and waiting jobs stay away, and only the group keeps retention from the topics."""
    nodes.accept_clock()
    for topic, waiting in manifest["waiting"].items():
        nodes.run(f"produce {topic}", input="new\n")
        with nodes.worker(WORKERS, topic) as worker:
            assert counts(work(worker, 1)) == [(2 * waiting, 1)]
        assert nodes.run(f"consume {topic} --count 1") == "late\n"
    nodes.run(f"group delete {WORKERS} --yes")
    nodes.run(f"undo purge --group {WORKERS} --yes")
    for topic in manifest["waiting"]:
        eventually(lambda t=topic: nodes.run(f"consume {t} --count 1") == "", "retention goes on")


def assert_the_link_goes_on(nodes):
    # Without the source, so that this is the stored progress.
    nodes.run(f"link failover {LINK} --topic queue-flushed --topic queue-logged --yes")
    for topic in of_rounds("queue"):
        with nodes.worker("readers", topic) as worker:
            assert counts(work(worker, 2)) == [(0, 2), (2, 2)]
    nodes.reconnect()
    nodes.run(f"link resume {LINK}")
    # The link changes only the users that it knows as its copies.
    for user in of_rounds("user"):
        nodes.user(user).run("topic", "list")
        nodes.source.run(f"user set-password {user} --password-stdin", input="a new password")
        login = nodes.user(user, "a new password")
        eventually(lambda c=login: c.run("topic", "list", code=None).returncode == 0, "it follows")


def assert_contexts_go_on(nodes):
    for name in ROUNDS:
        path = f"/subjects/:.{name}:typed-{name}-value/versions"
        new = nodes.registry_result("POST", path, registry.fixed("New"))["id"]
        assert new > 1
        added = nodes.registry_result("GET", f"{path}/1")
        assert added["metadata"]["properties"] == {"owner": name}
        # Only that context has the subject.
        batch = record_batches.encode(0, [struct.pack(">bi", 0, new) + b"x"])
        eventually(lambda b=batch, t=f"typed-{name}": produce(nodes, t, 0, b) == (0, 0), "it fits")


def test_the_nodes_open_and_go_on(recorded, manifest, tmp_path):
    with Level4Nodes(tmp_path).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        assert_whole(nodes, manifest)
        # Now all of it is in this release's checkpoints.
        nodes.stop()
        nodes.start()
        nodes.wait_for_leaders()
        assert_whole(nodes, manifest)
        is_off = "the balancer is off" in nodes.run("cluster balancer")
        assert is_off == (recorded.parent.name == "0.4.0")
        assert_acts_are_undone(nodes)
        assert_cached_topics_go_on(nodes)
        assert_jobs_are_held(nodes, manifest)
        assert_contexts_go_on(nodes)
        assert_the_link_goes_on(nodes)
        take_point(nodes.cluster)


def test_the_bucket_alone_restores_the_cluster(recorded, manifest, tmp_path):
    nodes = Level4Nodes(tmp_path).unpack(recorded, "bucket", "source")
    nodes.prepare_restore()
    for mirror in manifest["content"]["mirrors"]:
        mirror["state"] = mirror["state"].replace("mirroring", "paused")
    with nodes.running():
        assert_content(nodes, manifest)
        # A recovery point holds no acts.
        assert nodes.acts() == []
        assert_contexts_go_on(nodes)
        assert_the_link_goes_on(nodes)


def test_their_commands_routes_and_metrics_are_still_offered(recorded, tmp_path):
    for name, observed in level4_interfaces.observe(recorded, tmp_path).items():
        assert sorted(recorded_lines(recorded.parent, name) - observed) == [], name


def test_records_are_only_in_a_wal_with_overlapping_commits(recorded):
    with tarfile.open(recorded / "nodes.tar.xz") as archive:
        files = {file.name: archive.extractfile(file).read() for file in archive if file.isfile()}
    assert not any(files[name] for name in files if f"/{OVERLAPPED}-1/" in name and ".log" in name)
    # The magic and the overlap of a batch header.
    headers = {
        struct.unpack_from("<4s40xI", data, start)
        for name, data in files.items()
        if name.endswith(".wal")
        for start in range(0, len(data), 4096)
    }
    assert (b"CWB1", 1) in headers
