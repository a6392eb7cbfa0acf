"""Queues, links and schemas of a release open and go on, and restore from its bucket."""

import json
import tarfile
import time

import pytest
from confluent_kafka.serialization import MessageField, SerializationContext

import group_offsets
import level3_interfaces
import registry
from cluster import eventually
from level3_data import FORMATS, LETTERS, LINK, ROUNDS, SLOW_WORKERS, WORKERS, Level3Nodes
from releases import FOLDER
from releases import recorded as recorded_lines
from share_groups import ACCEPT, REJECT, letter_fields, work
from tiering import consume, take_point, wait_for_no_problem

pytestmark = pytest.mark.parametrize(
    "recorded", sorted(FOLDER.glob("*/level3")), ids=lambda path: path.parent.name
)


@pytest.fixture
def manifest(recorded):
    return json.loads((recorded / "manifest.json").read_text())


def assert_queues_go_on(nodes, manifest):
    """Settled and waiting jobs stay away, and the others keep their counts and their order."""
    for name in ROUNDS:
        topic = f"jobs-{name}"
        nodes.run(f"produce {topic} --key f", input="new\n")
        with nodes.worker(WORKERS, topic) as worker:
            done = work(worker, 3, lambda job: REJECT if job.value() == b"new" else ACCEPT)
        by_key = sorted((job for job, _ in done), key=lambda job: job.key())
        found = [(job.value(), job.delivery_count()) for job in by_key]
        assert found == [(b"released", 2), (b"behind", 1), (b"new", 1)]
        with nodes.worker(SLOW_WORKERS, topic) as worker:
            is_due = time.time() * 1000 > manifest["retried_after_ms"]
            found = {job.value() for job, _ in work(worker, 3 if is_due else 1)}
        assert found == ({b"released", b"behind", b"new"} if is_due else {b"new"})
    assert nodes.starts(WORKERS) == {f"jobs-{name}-0": 1 for name in ROUNDS}
    eventually(lambda: nodes.run(f"consume {LETTERS}").count("\n") == 4, "it has new letters")
    offsets = [letter_fields(letter)["offset"] for letter in consume(nodes.cluster, LETTERS, 1)]
    assert offsets == ["3", "3", "6", "6"]


def assert_the_link_goes_on(nodes):
    nodes.reconnect()
    nodes.run(f"link resume {LINK}")
    assert "mirror" in nodes.chronik.run("produce", "mirrored", input="x\n", code=None).stderr
    for name in ROUNDS:
        for topic in (f"promoted-{name}", f"failed-over-{name}"):
            nodes.source.run(f"produce {topic}", input="not copied\n")
            nodes.run(f"produce {topic}", input="new\n")
    nodes.source.run("produce mirrored", input="new\n")
    nodes.wait_mirrored("mirrored")
    group_offsets.commit(nodes.source.address, "billing", "mirrored", 0, 11)
    eventually(lambda: nodes.positions()["billing"] == {"mirrored-0": [11, ""]}, "it follows")
    # The link removes only the rules that it knows as its copies.
    nodes.source.run("acl revoke --principal alice --yes")
    eventually(lambda: nodes.json("acl list") == [], "the copied ACL is removed")
    # The cut-over would leave the records that were not copied on the source alone.
    left = [f"records:{kind}-{name}" for kind in ("failed-over", "promoted") for name in ROUNDS]
    accepted = " ".join(f"--accept {one}" for one in sorted(left))
    assert accepted in nodes.chronik.run("link", "promote", LINK, "--yes", code=1).stderr
    nodes.run(f"link promote {LINK} --yes {accepted}")
    nodes.run("produce mirrored", input="here\n")
    assert nodes.run("consume mirrored").endswith("plain logged\nnew\nhere\n")
    for name in ROUNDS:
        for topic in (f"promoted-{name}", f"failed-over-{name}"):
            assert nodes.run(f"consume {topic}") == "there\nhere\nnew\n"


def assert_schemas_go_on(nodes, manifest):
    client = registry.client_of(nodes.cluster.nodes)
    for version, payloads in enumerate(manifest["payloads"]):
        for kind, payload in zip((kind() for kind in FORMATS), payloads, strict=True):
            context = SerializationContext(kind.topic, MessageField.VALUE)
            data = bytes.fromhex(payload)
            assert kind.deserializer(client, version)(data, context) == kind.value(version)
            assert kind.serializer(client, version)(kind.value(version), context) == data
    assert nodes.registry("GET", f"/schemas/ids/{manifest['highest_id']}")[0] == 404
    _, new = nodes.registry("POST", "/subjects/typed-value/versions", registry.fixed("New"))
    assert new["id"] > manifest["highest_id"]
    refused = nodes.chronik.run("produce", "typed", input="untyped\n", code=None)
    assert "INVALID_RECORD" in refused.stderr


def test_the_nodes_open_and_go_on(recorded, manifest, tmp_path):
    with Level3Nodes(tmp_path).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        assert nodes.content() == manifest["content"]
        # Now all of it is in this release's checkpoints.
        nodes.stop()
        nodes.start()
        assert nodes.content() == manifest["content"]
        assert nodes.streams_groups() == manifest["streams"]
        assert_queues_go_on(nodes, manifest)
        assert_the_link_goes_on(nodes)
        assert_schemas_go_on(nodes, manifest)
        take_point(nodes.cluster)
        wait_for_no_problem(nodes.cluster.node(1))


def test_the_bucket_alone_restores_the_cluster(recorded, manifest, tmp_path):
    nodes = Level3Nodes(tmp_path).unpack(recorded, "bucket", "source")
    nodes.prepare_restore()
    for mirror in manifest["content"]["mirrors"]:
        mirror["state"] = mirror["state"].replace("mirroring", "paused")
    with nodes.running():
        assert nodes.content() == manifest["content"]
        assert_queues_go_on(nodes, manifest)
        assert_the_link_goes_on(nodes)
        assert_schemas_go_on(nodes, manifest)


def test_their_commands_routes_and_metrics_are_still_offered(recorded, tmp_path):
    for name, observed in level3_interfaces.observe(recorded, tmp_path).items():
        assert sorted(recorded_lines(recorded.parent, name) - observed) == [], name


def test_the_second_round_is_only_in_the_wal(recorded):
    with tarfile.open(recorded / "nodes.tar.xz") as archive:
        segments = [file.name for file in archive if file.name.endswith(".log") and file.size]
    assert any("/jobs-flushed-0/" in name for name in segments)
    assert not any("/jobs-logged-0/" in name for name in segments)
