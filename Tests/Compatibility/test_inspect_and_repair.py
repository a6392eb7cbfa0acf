"""`chronik-server inspect` and `repair`, on the data directories that releases wrote."""

import json
import shutil
import subprocess

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

import group_offsets
import record_batches
from broker import ENVIRONMENT, SERVER
from releases import FOLDER, RELEASES
from stored_data import SECONDS, admin_client, content, produce, running

DATA = FOLDER / "0.1.0/data"
SOUND, DAMAGED, FAILED, REFUSED = range(4)


def unpack(name, folder):
    """The data directory of node 1, and what clients saw of it."""
    shutil.unpack_archive(DATA / f"{name}.tar.xz", folder)
    return folder / "node1/data", json.loads((DATA / f"{name}.json").read_text())["content"]


def tool(command, directory, *options):
    return subprocess.run(
        [SERVER, command, "--data-dir", str(directory), *options],
        capture_output=True,
        text=True,
        timeout=SECONDS,
        env=ENVIRONMENT,
    )


def report(command, directory, *options):
    done = tool(command, directory, "--json", *options)
    return done.returncode, json.loads(done.stdout)


def records(nodes, topics):
    """What a consumer reads of the topics, by topic, partition and offset."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": nodes.addresses[0], "check.crcs": True, **settings})
    unread = {(name, n) for name, topic in topics.items() for n in range(len(topic["partitions"]))}
    consumer.assign([TopicPartition(name, n, OFFSET_BEGINNING) for name, n in unread])
    found = {}
    while unread:
        message = consumer.poll(SECONDS)
        place = (message.topic(), message.partition())
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF
            unread.discard(place)
        else:
            found[(*place, message.offset())] = (message.key(), message.value())
    consumer.close()
    return found


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    """The records of the undamaged directory `stopped`."""
    folder = tmp_path_factory.mktemp("undamaged")
    _, shown = unpack("stopped", folder)
    with running(folder, 1) as nodes:
        found = records(nodes, shown["topics"])
    assert found
    return found


def files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize("name", ["stopped", "killed", "three-nodes"])
def test_undamaged_directories_are_sound_and_stay_as_they_are(name, tmp_path):
    unpack(name, tmp_path)
    before = files(tmp_path)
    for directory in tmp_path.glob("node*/data"):
        code, found = report("inspect", directory)
        assert (code, found["status"]) == (SOUND, "sound"), found
        assert found["cluster_member"] == (name == "three-nodes")
        assert found["partitions"] > 1
    assert files(tmp_path) == before


@pytest.mark.parametrize(
    "archive", sorted(RELEASES[-1].glob("*/*nodes.tar.xz")), ids=lambda path: path.parent.name
)
def test_only_a_file_that_no_node_wrote_is_called_foreign(archive, tmp_path):
    shutil.unpack_archive(archive, tmp_path)
    directory = tmp_path / "node1/data"
    (directory / "wal/notes").touch()
    assert (directory / "wal/generation").exists()
    lines = tool("inspect", directory).stdout.splitlines()
    [foreign] = [line for line in lines if "not a file of the node" in line]
    assert "wal/notes" in foreign


@pytest.mark.parametrize("name", ["stopped", "killed"])
def test_lost_checkpoints_indexes_and_identities_cost_no_record(name, tmp_path):
    directory, before = unpack(name, tmp_path)
    for pattern in ("checkpoint", "*.index", "partition.metadata"):
        for path in directory.glob(f"topics/*/{pattern}"):
            path.unlink()
    assert tool("inspect", directory).returncode == DAMAGED
    code, done = report("repair", directory, "--apply")
    assert (code, done["status"], done["lost"]) == (SOUND, "repaired", [])
    assert tool("inspect", directory).returncode == SOUND
    with running(tmp_path, 1) as nodes:
        assert content(nodes) == before


def test_the_plan_comes_first_and_no_offset_is_used_again_after_a_lost_wal(stored, tmp_path):
    directory, before = unpack("stopped", tmp_path)
    shutil.rmtree(directory / "wal")
    topic, shown = next(iter(before["topics"].items()))
    end = shown["partitions"][0]["log"]["end"]
    (directory / ".lock").touch()
    damaged = files(directory)
    planned = tool("repair", directory)
    assert planned.returncode == DAMAGED
    assert f"lost: {topic}-0: unknown, any records from offset {end} on\n" in planned.stdout
    assert files(directory) == damaged
    assert tool("repair", directory, "--apply").returncode == SOUND
    with running(tmp_path, 1) as nodes:
        assert admin_client(nodes).list_topics(timeout=SECONDS).cluster_id == before["cluster_id"]
        for group, offsets in before["groups"].items():
            assert group_offsets.committed(nodes.addresses[0], group) == offsets
        offset = end + 1_000_000_000
        assert produce(nodes, topic, 0, record_batches.encode(0, [b"new"])) == (0, offset)
        found = records(nodes, before["topics"])
        assert found.pop((topic, 0, offset))[1] == b"new"
        assert found == stored


def test_topics_keep_their_records_when_the_internal_partitions_lose_theirs(stored, tmp_path):
    directory, before = unpack("stopped", tmp_path)
    shutil.rmtree(directory / "wal")
    for path in directory.glob("topics/__*/*.log"):
        damaged = bytearray(path.read_bytes())
        for position in range(70, len(damaged), 150):
            damaged[position] ^= 1
        path.write_bytes(damaged)
    code, done = report("repair", directory, "--apply")
    assert code == SOUND
    named = {loss["topic"] for loss in done["lost"] if loss["last_offset"] is not None}
    assert named == {"__chronik_metadata", "__consumer_offsets"}
    with running(tmp_path, 1) as nodes:
        # Only the second start removes directories that the metadata does not name.
        nodes.stop()
        nodes.start()
        assert records(nodes, before["topics"]) == stored
        assert set(group_offsets.groups(nodes.addresses)) <= set(before["groups"])


def test_a_running_node_a_member_and_another_directory_are_refused(tmp_path):
    member, _ = unpack("three-nodes", tmp_path / "cluster")
    refused = tool("repair", member, "--apply")
    assert refused.returncode == REFUSED and "cluster replace" in refused.stdout
    with running(tmp_path, 1):
        for command in ("inspect", "repair"):
            done = tool(command, tmp_path / "node1/data")
            assert done.returncode == FAILED and "stop the node first" in done.stderr
    assert tool("repair", tmp_path / "nothing", "--apply").returncode == FAILED
    assert not (tmp_path / "nothing").exists()
