"""A standalone broker that starts on damaged or missing files keeps them, and names the remedy."""

import re
import shutil
import time

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from broker import Broker

SMALL = ["--set", "wal.total.bytes=1MiB", "--set", "wal.file.bytes=128KiB",
         "--set", "log.segment.bytes=64KiB"]


@pytest.fixture
def filled(tmp_path):
    """A running broker whose topic `t` has more records than its WAL keeps."""
    broker = Broker(tmp_path / "data", *SMALL).start()
    errors = []
    producer = Producer({"bootstrap.servers": broker.address, "batch.size": 20_000,
                         "on_delivery": lambda error, _: errors.append(error)})
    for _ in range(2_000):
        producer.produce("t", b"x" * 1_000, partition=0)
    assert producer.flush(60) == 0 and errors == [None] * 2_000
    del producer
    yield broker
    broker.stop()


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def flip(path, at):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


def wal_files_in_use(broker):
    """Those whose first batch names the file's own sequence, oldest first."""
    return [path for path in sorted((broker.data_dir / "wal").glob("*.wal"))
            if int.from_bytes(path.read_bytes()[4_104:4_112], "little") == int(path.stem, 16)]


def refusal(broker):
    before = contents(broker.data_dir)
    broker.launch()
    assert broker.process.wait(60) != 0
    assert contents(broker.data_dir) == before
    return broker.read_log()


def test_a_missing_newest_wal_file_is_refused_after_a_crash(filled):
    filled.kill()
    newest = wal_files_in_use(filled)[-1]
    kept = newest.read_bytes()
    newest.unlink()
    log = refusal(filled)
    assert newest.name in log and "chronik-server repair" in log
    newest.write_bytes(kept)
    filled.start()


def test_a_flipped_directory_id_is_refused(filled):
    assert filled.stop() == 0
    path = filled.data_dir / "meta.properties"
    flip(path, path.read_bytes().index(b"directory.id=") + 16)
    assert "meta.properties is damaged" in refusal(filled)


@pytest.mark.parametrize("name", ["checkpoint", "partition.metadata"])
def test_a_partition_with_a_flipped_file_is_offline_and_untouched(filled, name):
    assert filled.stop() == 0
    folder = filled.data_dir / "topics" / "t-0"
    flip(folder / name, 25)
    before = contents(folder)
    filled.start()
    assert filled.stop() == 0
    assert re.search(r"stays offline.*t-0.*chronik-server repair", filled.log)
    assert contents(folder) == before


def test_the_files_of_a_topic_deleted_just_before_a_crash_are_not_missed(filled):
    # The metadata's segments then name the topic, and only the WAL has its deletion.
    filled.options += ("--set", "undo.retention.ms=0")
    filled.restart()
    admin = AdminClient({"bootstrap.servers": filled.address})
    admin.delete_topics(["t"])["t"].result(60)
    filled.kill()
    shutil.rmtree(filled.data_dir / "topics" / "t-0", ignore_errors=True)
    filled.start()
    assert filled.stop() == 0
    assert "ERROR" not in filled.log


def test_left_files_that_cannot_be_examined_are_reported(tmp_path):
    broker = Broker(tmp_path / "data").start()
    broker.stop()
    unreadable = broker.data_dir / "topics" / "gone-0" / "partition.metadata"
    unreadable.mkdir(parents=True)
    broker.start()
    try:
        deadline = time.monotonic() + 30
        while "files of a removed partition are left" not in broker.read_log(0.1):
            assert time.monotonic() < deadline, broker.log
    finally:
        broker.stop()
    assert unreadable.exists()
