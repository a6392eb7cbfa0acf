"""What becomes of a single node's cached records when it stops, and its disk is in trouble."""

import contextlib
import shutil
import subprocess

import pytest

import record_batches
from broker import ENVIRONMENT
from cluster import eventually, stand_alone
from test_cluster_commands import run
from test_limits import Disk
from test_write_caching import SKIPPED, recorded

KAFKA_STORAGE_ERROR = 56
SMALL_WAL = ["--set", "wal.file.bytes=1MiB", "--set", "wal.total.bytes=8MiB"]


@pytest.fixture
def cluster(cluster_factory):
    return stand_alone(cluster_factory(count=1, options=SMALL_WAL))


def begin(cluster):
    run(cluster.start(), "topic create t -p 1 -c write.caching=true")
    return cluster.wait_leader("t", 0)


def produce(node, values, times):
    batch = record_batches.encode(0, values)
    with node.reader() as leader:
        for _ in range(times):
            assert leader.produce("t", 0, batch)[0] == 0


def holders(node, value):
    """The names of the WAL directory's files that contain the value."""
    found = []
    for path in (node.data_dir / "wal").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found += [path.name] * (value in path.read_bytes())
    return found


def cache(node, value):
    """The first batches after a start are synced, until the journal is open."""

    def is_cached():
        produce(node, [value], 1)
        return any(name.startswith("cache-") for name in holders(node, value))

    eventually(is_cached, "a batch is cached")


def copy_of(folder):
    """As after a reboot, a node cannot know that these files have all that it wrote."""
    return shutil.copytree(folder, folder.with_name("copy"))


def offsets(cluster, options=""):
    return [int(line) for line in run(cluster, f"consume t -t %o, {options}").split(",")[:-1]]


def test_a_full_disk_refuses_produces_and_a_stop_on_it_loses_nothing(cluster):
    disk = Disk(cluster.node(1).data_dir, "48m")
    try:
        node = begin(cluster)
        produce(node, [bytes(50_000)], 100)
        with contextlib.suppress(OSError):
            (disk.path / "other").write_bytes(bytes(48 << 20))
        batch, count = record_batches.encode(0, [bytes(50_000)]), 100
        with node.reader() as leader:
            while not leader.produce("t", 0, batch, timeout_ms=500)[0]:
                count += 1
            assert leader.produce("t", 0, batch)[0] == KAFKA_STORAGE_ERROR
        node.terminate()
        stopped = copy_of(disk.path)
        run(cluster.start(), "topic delete t --yes")
        node.kill()
    finally:
        disk.remove()
    node.data_dir = stopped
    cluster.start()
    assert offsets(cluster)[:count] == list(range(count))
    assert recorded(node, "t")[0]["losses"] == 0


def test_the_newest_records_are_found_behind_skipped_offsets(cluster):
    node = begin(cluster)
    # More than one scan of the console reads.
    produce(node, [b""] * 500, 100)
    cache(node, b"the last one")
    node.kill()
    node.data_dir = copy_of(node.data_dir)
    cluster.start()
    end = recorded(node, "t")[0]["first_offset"]
    assert end > 50_000
    for added in (0, 2):
        produce(node, [b"new"], added)
        newest = [*range(end - 5 + added, end), *range(end + SKIPPED, end + SKIPPED + added)]
        page = node.ask_json("/api/v1/topics/t/records?limit=5")
        assert [int(record["offset"]) for record in page["records"]] == newest
        assert offsets(cluster, "--last 5") == newest


def test_a_purge_erases_the_journal(cluster):
    node = begin(cluster)
    cache(node, b"a secret")
    run(cluster, "topic delete t --yes")
    run(cluster, "undo purge --topic t --yes")
    assert holders(node, b"a secret") == []


def test_a_start_does_not_replay_batches_whose_offsets_a_repair_skipped(cluster):
    node = begin(cluster)
    produce(node, [b"flushed"], 1)
    node.terminate()
    cluster.start().wait_leader("t", 0)
    cache(node, b"given up")
    node.kill()
    [segment] = node.data_dir.glob("topics/t-0*/*.log")
    segment.write_bytes(segment.read_bytes().replace(b"flushed", b"damaged"))
    repair = [node.server, "repair", "--data-dir", node.data_dir, "--apply"]
    subprocess.run(repair, env=ENVIRONMENT, check=True)
    cluster.start()
    [loss] = recorded(node, "t")
    produce(node, [b"new"], 1)
    assert offsets(cluster)[-1] == loss["next_offset"]
