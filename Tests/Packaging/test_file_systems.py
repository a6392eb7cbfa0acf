"""The file systems that the installing guide names, each on a loop device of its own."""

import contextlib
import ctypes
import fcntl
import os
import struct
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from installed import run

from broker import ROOT, Broker
from command import Chronik

pytestmark = pytest.mark.install

PARTITIONS = 24  # enough for flushes to share a syncfs
# FS_IOC_SHUTDOWN without a flush of the journal: nothing more reaches the disk, as in a power cut.
SHUTDOWN, NO_FLUSH = 0x8004587D, 2
FLUSH_REQUESTS = 15  # a field of a block device's statistics


@contextlib.contextmanager
def mounted(folder, *source):
    folder.mkdir(exist_ok=True)
    run("mount", *source, folder)
    try:
        yield folder
    finally:
        run("umount", folder)


@contextlib.contextmanager
def serving(folder):
    broker = Broker(folder / "data", "--set", f"num.partitions={PARTITIONS}",
                    "--set", "wal.total.bytes=64MiB", "--set", "wal.file.bytes=8MiB")
    try:
        yield broker.start()
    finally:
        broker.kill()


def produce(broker, seed):
    """Small batches through the WAL and large ones straight to segments; returns them by place."""
    acknowledged = {}

    def delivered(error, record):
        assert error is None
        acknowledged[record.partition(), record.offset()] = record.value()

    producer = Producer({"bootstrap.servers": broker.address})
    for number in range(1200):
        value = f"{seed}-{number} ".encode() * (100_000 if number % 25 == 0 else 500)
        producer.produce("t", value, partition=number % PARTITIONS, on_delivery=delivered)
    assert producer.flush(120) == 0 and len(acknowledged) == 1200
    return acknowledged


def stored(broker):
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "check",
                         "enable.partition.eof": True, "check.crcs": True})
    consumer.assign([TopicPartition("t", index, 0) for index in range(PARTITIONS)])
    found, ended = {}, set()
    while len(ended) < PARTITIONS:
        record = consumer.poll(60)
        assert record is not None
        if record.error():
            assert record.error().code() == KafkaError._PARTITION_EOF
            ended.add(record.partition())
        else:
            found[record.partition(), record.offset()] = record.value()
    consumer.close()
    return found


def doctor(broker, folder):
    chronik = Chronik(CHRONIK_BROKERS=broker.address, CHRONIK_ADMIN=broker.admin_address)
    findings = chronik.json("doctor", "--data-dir", folder, code=None)
    (finding,) = (found for found in findings if found["check"] == "file system")
    return finding


def cut_power(folder):
    directory = os.open(folder, os.O_RDONLY)
    try:
        fcntl.ioctl(directory, SHUTDOWN, struct.pack("I", NO_FLUSH))
    finally:
        os.close(directory)


@pytest.mark.parametrize(("kind", "can_cut_power"),
                         [("ext4", True), ("xfs", True), ("btrfs", False)])
def test_acknowledged_records_survive_crashes(tmp_path, kind, can_cut_power):
    disk = tmp_path / "disk"
    run("truncate", "--size", "2G", disk)
    run(f"mkfs.{kind}", "-q", disk)
    acknowledged = {}
    for crash in range(3):
        with mounted(tmp_path / "a disk", "-o", "loop", disk) as folder, serving(folder) as broker:
            if crash:
                assert stored(broker) == acknowledged
            else:
                finding = doctor(broker, folder)
                assert (finding["status"], finding["detail"]) == ("ok", kind)
            if crash < 2:
                acknowledged |= produce(broker, crash)
                if can_cut_power:
                    cut_power(folder)
    disk.unlink()


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_cached_records_are_in_doubt_once_their_disk_is_mounted_again(tmp_path, kind):
    disk = tmp_path / "disk"
    run("truncate", "--size", "2G", disk)
    run(f"mkfs.{kind}", "-q", disk)
    for is_first in (True, False):
        with mounted(tmp_path / "a disk", "-o", "loop", disk) as folder, serving(folder) as broker:
            chronik = Chronik(CHRONIK_BROKERS=broker.address, CHRONIK_ADMIN=broker.admin_address)
            if is_first:
                chronik.run("topic", "create", "t", "-p", 1, "-c", "write.caching=true")
                chronik.run("produce", "t", input="written back\n")
                run("sync", "--file-system", folder)
            chronik.run("produce", "t", input="cached\n")
            if is_first:
                cut_power(folder)
            else:
                assert chronik.json("topic", "describe", "t")["possible_losses"] == 1
    disk.unlink()


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_a_shared_sync_of_overwritten_bytes_flushes_the_cache_of_the_disk(tmp_path, kind):
    """A shutdown of the file system keeps that cache, so the tests above cannot see this."""
    disk, library, source = tmp_path / "disk", tmp_path / "clinux.so", ROOT / "Sources/C/CLinux"
    run("cc", "-shared", "-fPIC", "-I", source / "include", "-o", library, source / "clinux.c")
    sync = ctypes.CDLL(library).clinux_sync_file_system
    run("truncate", "--size", "2G", disk)
    run(f"mkfs.{kind}", "-q", disk)
    with mounted(tmp_path / "a disk", "-o", "loop", disk) as folder, contextlib.ExitStack() as ends:
        volume, file = os.open(folder, os.O_RDONLY), os.open(folder / "f", os.O_CREAT | os.O_RDWR)
        ends.callback(os.close, volume)
        ends.callback(os.close, file)
        device = folder.stat().st_dev
        counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        flushes = []
        for number in range(4):
            os.pwrite(file, os.urandom(4096), 0)
            # Another thread's sync commits the journal, with the file's new time but not its bytes.
            (folder / str(number)).touch()
            os.fsync(volume)
            before = int(counters.read_text().split()[FLUSH_REQUESTS])
            assert sync(volume) == 0
            flushes.append(int(counters.read_text().split()[FLUSH_REQUESTS]) - before)
    disk.unlink()
    assert all(flushes), flushes


def test_the_doctor_warns_of_a_directory_in_memory(tmp_path):
    with mounted(tmp_path / "memory", "-t", "tmpfs", "tmpfs") as folder, serving(folder) as broker:
        (tmp_path / "link").symlink_to(folder)
        finding = doctor(broker, tmp_path / "link")
    assert finding["status"] == "warning" and "loses" in finding["detail"]
