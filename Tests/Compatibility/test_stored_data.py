"""The data directories that each release wrote open whole, and take new writes."""

import json
import shutil
import struct
import tarfile

import pytest
from confluent_kafka.admin import NewTopic

import group_offsets
import record_batches
from record_data import TIMESTAMP
from releases import FOLDER, RELEASES
from stored_data import (
    SECONDS,
    admin_client,
    committed_offsets,
    content,
    digest,
    new_producer_id,
    offset_at,
    produce,
    read_log,
    running,
)

MANIFESTS = [path for release in RELEASES for path in sorted(release.glob("data/*.json"))]
OUT_OF_ORDER_SEQUENCE_NUMBER = 45
KILLED = FOLDER / "0.1.0/data/killed.json"


def each_directory(tour=None):
    mark = pytest.mark.tour("Acknowledged means on disk")
    paths = [pytest.param(path, marks=[mark] if path == tour else []) for path in MANIFESTS]
    return pytest.mark.parametrize("path", paths, ids=lambda p: f"{p.parents[1].name}-{p.stem}")


def unpack(path, folder):
    """Unpacks the directories of a manifest, and returns the manifest."""
    shutil.unpack_archive(path.with_suffix(".tar.xz"), folder)
    return json.loads(path.read_text())


def partitions(shown):
    """Topic, number and log of each partition."""
    for name, topic in shown["topics"].items():
        for number, partition in enumerate(topic["partitions"]):
            yield name, number, partition["log"]


def assert_records_are_found_by_time(nodes):
    # Inside a batch of each client in each round, in every codec.
    for offset in (4, 17, 34, 52):
        found = [offset_at(nodes, "codecs", number, TIMESTAMP + offset) for number in range(5)]
        assert found == [offset] * 5


def assert_idempotent_producers_go_on(nodes, producers, end):
    for number, producer in enumerate(producers):
        repeated = bytes.fromhex(producer["last_batch"])
        assert produce(nodes, "sequenced", 0, repeated) == (0, producer["offset"])
        skipping, following = (
            record_batches.encode(0, [b"x"], -1, producer["id"], 0, sequence)
            for sequence in (producer["next_sequence"] + 1, producer["next_sequence"])
        )
        assert produce(nodes, "sequenced", 0, skipping)[0] == OUT_OF_ORDER_SEQUENCE_NUMBER
        assert produce(nodes, "sequenced", 0, following) == (0, end + number)
    newest = max(producer["id"] for producer in producers)
    assert all(new_producer_id(address) > newest for address in nodes.addresses)


@each_directory(tour=FOLDER / "0.5.0/data/three-nodes.json")
def test_it_opens_whole_also_after_a_crash_and_after_a_clean_stop(path, tmp_path):
    manifest = unpack(path, tmp_path)
    with running(tmp_path, manifest["nodes"]) as nodes:
        assert content(nodes) == manifest["content"]
        assert_records_are_found_by_time(nodes)
        for end in (nodes.kill, nodes.stop):
            end()
            nodes.start()
            assert content(nodes) == manifest["content"]


@each_directory()
def test_it_takes_new_writes_and_keeps_them_through_a_crash(path, tmp_path):
    manifest = unpack(path, tmp_path)
    before, producers = manifest["content"], manifest["producers"]
    with running(tmp_path, manifest["nodes"]) as nodes:
        for topic, number, log in partitions(before):
            batch = record_batches.encode(0, [b"new"])
            assert produce(nodes, topic, number, batch) == (0, log["end"])
            if topic == "sequenced":
                assert_idempotent_producers_go_on(nodes, producers, log["end"] + 1)
        admin = admin_client(nodes)
        admin.create_topics([NewTopic("deleted", 1, nodes.replicas)])["deleted"].result(SECONDS)
        for group in before["groups"]:
            group_offsets.commit(nodes.addresses[0], group, "codecs", 4, 9)
        nodes.kill()
        nodes.start()

        assert committed_offsets(nodes) == {
            group: offsets | {"codecs-4": [9, ""]} for group, offsets in before["groups"].items()
        }
        # Nothing of the earlier topic of this name comes back.
        assert read_log(nodes, "deleted", 0)[1] == 0
        for topic, number, log in partitions(before):
            start, _, batches = read_log(nodes, topic, number)
            old, new = batches[: log["batches"]], batches[log["batches"] :]
            assert (start, digest(old)) == (log["start"], log["sha256"])
            values = [b"new"] + [b"x"] * (len(producers) if topic == "sequenced" else 0)
            assert [record_batches.parse(batch).records() for batch in new] == [
                [(offset, None, value)] for offset, value in enumerate(values, log["end"])
            ]


def test_the_killed_node_has_data_in_segments_and_in_its_wal_alone():
    with tarfile.open(KILLED.with_suffix(".tar.xz")) as archive:
        names = archive.getnames()
        codecs = [
            {
                struct.unpack_from(">h", batch.raw, record_batches.CRC_FROM)[0] & 7
                for batch in record_batches.split(archive.extractfile(name).read())
            }
            for name in sorted(names)
            if "/codecs-" in name and name.endswith(".log")
        ]
    assert codecs == [{0}, {1}, {2}, {3}, {4}]
    assert sum("/rolled-0/" in name and name.endswith(".log") for name in names) > 1
    assert not any("/late-0" in name or name.endswith("clean-shutdown") for name in names)
    late = json.loads(KILLED.read_text())["content"]["topics"]["late"]
    assert late["partitions"][0]["log"]["end"] == 10


def test_a_changed_byte_of_the_content_is_noticed(tmp_path):
    manifest = unpack(KILLED, tmp_path)
    (segment,) = (tmp_path / "node1/data/topics/codecs-0").glob("*.log")
    # The first batch's base timestamp, with a CRC that fits: the broker refuses any other change.
    data = bytearray(segment.read_bytes())
    data[34] ^= 1
    end = 12 + int.from_bytes(data[8:12])
    data[17:21] = record_batches.crc32c(bytes(data[21:end])).to_bytes(4)
    segment.write_bytes(data)
    with running(tmp_path, 1) as nodes:
        shown = content(nodes)
    expected = manifest["content"]["topics"]
    assert [name for name in expected if shown["topics"][name] != expected[name]] == ["codecs"]
