"""Each remedy frees space on a real file system that another program keeps full."""

import concurrent.futures
import contextlib
import errno
import os
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from cluster import Cluster, Node, eventually, stand_alone
from command import Chronik
from sizes import sized

ROUNDS = sized(1, full=20)
KINDS = ["tmpfs", "ext4", "xfs"]
# The full disks: a standalone node's, that of a follower which lags, or all of a cluster's.
LAYOUTS = ["standalone", "follower", "all"]
CASES = sized(list(zip(KINDS, LAYOUTS, strict=True)),
              full=[(kind, layout) for kind in KINDS for layout in LAYOUTS])
REMEDIES = ["retention", "purge", "deletion"]
DISK_BYTES = 320 << 20  # XFS needs 300 MiB
TOPIC_BYTES = 1 << 20
PARTITIONS = 2
BLOCK = 4096

Mount = Callable[[str, Path], None]


@pytest.fixture
def mount() -> Iterator[Mount]:
    """Request it before `cluster_factory`, so that the nodes end first."""
    folders: list[Path] = []

    def make(kind: str, folder: Path) -> None:
        folder.mkdir(parents=True)
        script = f'mount -t tmpfs -o size={DISK_BYTES} none "$0"'
        if kind != "tmpfs":
            # The blocks that ext4 keeps for root would be free space for this test's nodes.
            options = "-m 0 -b 4096" if kind == "ext4" else ""
            script = f"""truncate --size {DISK_BYTES} "$0.image" &&
                mkfs.{kind} -q {options} "$0.image" && mount -o loop "$0.image" "$0" """
        done = subprocess.run(["sh", "-c", script, folder], capture_output=True, check=False)
        if done.returncode:
            pytest.skip(f"needs {kind}, and the privilege to mount: {done.stderr!r}")
        folders.append(folder)

    yield make
    for folder in folders:
        subprocess.run(["umount", "--lazy", folder], check=True)
        Path(f"{folder}.image").unlink(missing_ok=True)


class OtherProgram:
    """Takes every free block of a disk, and each further one within milliseconds."""

    def __init__(self, folder: Path) -> None:
        self.path = folder / "other"
        self.file = os.open(self.path, os.O_WRONLY | os.O_CREAT)
        self.size = 0
        self.take()
        self.first_size = self.size
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def take(self) -> None:
        step = BLOCK
        while step >= BLOCK:
            try:
                os.posix_fallocate(self.file, self.size, step)
                self.size += step
                step *= 2
            except OSError as error:
                assert error.errno == errno.ENOSPC
                step = BLOCK if step > BLOCK else 0

    def run(self) -> None:
        while not self.ends.wait(0.002):
            self.take()

    def stop(self) -> None:
        self.ends.set()
        self.thread.join()

    def close(self) -> None:
        self.stop()
        os.close(self.file)
        self.path.unlink()


def produce(cluster: Cluster, topics: list[str], size: int, seconds: int) -> int:
    """Sends `size` bytes to each topic; returns the number of records that were not written."""
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap,
                         "message.timeout.ms": 1000 * seconds})
    for topic in topics:
        for number in range(size // (16 << 10)):
            producer.produce(topic, bytes(16 << 10), partition=number % PARTITIONS,
                             on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    return sum(error is not None for error in errors)


def stored(node: Node, topic: str) -> int:
    size = 0
    for segment in node.data_dir.glob(f"topics/{topic}-*/*.log"):
        with contextlib.suppress(FileNotFoundError):
            size += segment.stat().st_size
    return size


def free(chronik: Chronik, remedy: str, topic: str, full: list[Node]) -> None:
    """As docs/operate/full-disk.md says."""
    if remedy == "retention":
        chronik.run("config", "set", "--topic", topic, "retention.ms=1", "--yes")
    elif remedy == "deletion":
        chronik.run("topic", "delete", topic, "--yes")
    else:
        # Without a majority that has space, the deletion frees it before it can be confirmed.
        chronik.run("topic", "truncate", topic, "--all", "--yes", code=None, timeout=120)
    # The act may be final already, and the purge ends only once the WAL has free space.
    chronik.run("undo", "purge", "--topic", topic, "--yes", "--wait", "1s", code=None)
    eventually(lambda: all(stored(node, topic) < TOPIC_BYTES // 2 for node in full),
               f"{topic} loses its segments", seconds=60)


@pytest.mark.parametrize(("kind", "layout"), CASES)
def test_each_remedy_frees_space_on_a_disk_without_a_free_block(
    mount: Mount, cluster_factory: Callable[..., Cluster], kind: str, layout: str
) -> None:
    cluster = stand_alone(cluster_factory(count=1)) if layout == "standalone" else cluster_factory()
    full = cluster.nodes[-1:] if layout == "follower" else cluster.nodes
    for node in full:
        mount(kind, node.data_dir)
    cluster.start()
    assert all("the write-ahead log uses less" in node.log() for node in full)
    first = cluster.node(1)
    chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap, CHRONIK_ADMIN=first.admin_address)
    rounds = [[f"{remedy}{number}" for remedy in REMEDIES] for number in range(ROUNDS)]
    topics = [topic for names in rounds for topic in names]
    chronik.run("topic", "create", *topics, "-p", PARTITIONS, "-r", len(cluster.nodes))
    assert produce(cluster, topics, TOPIC_BYTES, seconds=60) == 0
    cluster.wait_healthy()
    # A node writes all its segments when it stops.
    for node in full:
        node.terminate()
        node.start().wait_ready()
    cluster.wait_healthy()
    assert all(stored(node, topic) >= TOPIC_BYTES for node in full for topic in topics)

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        others = [stack.enter_context(contextlib.closing(OtherProgram(node.data_dir)))
                  for node in full]
        # More than the WAL has allocated, so that deletions follow unwritten entries.
        produce(cluster, topics, (24 << 20) // len(topics), seconds=5)
        steps = [dict(zip(REMEDIES, names, strict=True)) for names in rounds]
        before, after = steps[:ROUNDS // 2], steps[ROUNDS // 2:]
        if layout == "all":
            # Deleting records needs a leader, and a majority that cannot write may elect none.
            before += [{"purge": step.pop("purge")} for step in after]
        for number, step in enumerate(before + after):
            if number == len(before):
                full[-1].kill()
                full[-1].start().wait_ready()
            for done in [pool.submit(free, chronik, remedy, topic, full)
                         for remedy, topic in step.items()]:
                done.result()
        eventually(lambda: all(other.size - other.first_size > len(topics) * TOPIC_BYTES // 2
                               for other in others), "the other program has got the space")

    eventually(lambda: chronik.run("topic", "create", "later", "-p", PARTITIONS, "--if-not-exists",
                                   code=None).returncode == 0, "a topic can be created again")
    assert produce(cluster, ["later"], TOPIC_BYTES, seconds=60) == 0
    cluster.wait_healthy()


def test_a_node_that_needs_a_snapshot_of_the_metadata_starts_on_a_full_disk(
    mount: Mount, cluster_factory: Callable[..., Cluster]
) -> None:
    cluster = cluster_factory(options=["--set", "wal.total.bytes=8MiB",
                                       "--set", "wal.file.bytes=1MiB"])
    full = cluster.node(3)
    mount("tmpfs", full.data_dir)
    cluster.start()
    chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap,
                      CHRONIK_ADMIN=cluster.node(1).admin_address)
    chronik.run("topic", "create", "old", "-p", PARTITIONS, "-r", 3)
    assert produce(cluster, ["old"], TOPIC_BYTES, seconds=60) == 0
    cluster.wait_healthy()
    full.terminate()
    assert stored(full, "old") >= TOPIC_BYTES
    with contextlib.closing(OtherProgram(full.data_dir)) as other:
        other.stop()
        chronik.run("topic", "delete", "old", "--yes")
        chronik.run("undo", "purge", "--topic", "old", "--yes", "--wait", "1s", code=None)
        # The others release their WAL files, and with them the entries that it has missed.
        chronik.run("topic", "create", "new", "-p", 4, "-r", 2)
        producer = Producer({"bootstrap.servers": cluster.node(1).address, "linger.ms": 0})
        for _ in range(1000):
            producer.produce("new", bytes(8 << 10))
            producer.flush()
        full.start().wait_ready()
        assert full.metric("chronik_raft_snapshots_received_total") > 0
        eventually(lambda: stored(full, "old") == 0, "the topic's segments are gone")
