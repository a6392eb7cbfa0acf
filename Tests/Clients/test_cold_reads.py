"""Consumers of old records share the machine's page cache."""

import os
import pathlib
import subprocess

import pytest

from broker import Broker
from test_limits import make_topic, produce, read_all

PARTITIONS = 4
GROUPS = 4


def disk_bytes_read(broker):
    lines = pathlib.Path(f"/proc/{broker.process.pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["read_bytes"])


def is_on_disk(directory):
    kind = subprocess.check_output(["stat", "--file-system", "--format=%T", directory], text=True)
    return kind.strip() != "tmpfs"


def drop_cached_pages(path):
    with path.open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_several_lagging_groups_cost_the_disk_one_read(tmp_path):
    broker = Broker(tmp_path / "data", "--set", "log.scrub.interval.ms=0").start()
    try:
        make_topic(broker, "backlog", PARTITIONS)
        values = [b"%d" % (number % PARTITIONS) + os.urandom(50_000) for number in range(400)]
        written, errors = produce(broker, "backlog", values, partition=lambda value: int(value[:1]))
        assert not errors
        # Afterwards the broker's own memory holds no batch.
        broker.restart()
        logs = list((tmp_path / "data/topics").glob("backlog-*/*.log"))
        for log in logs:
            drop_cached_pages(log)
        before = disk_bytes_read(broker)
        for _ in range(GROUPS):
            assert read_all(broker, "backlog", PARTITIONS) == set(written)
        reads = (disk_bytes_read(broker) - before) / sum(log.stat().st_size for log in logs)
        if reads < 0.5:
            pytest.skip("the temporary directory is not on a disk")
        assert reads < 1.25
    finally:
        broker.stop()


@pytest.mark.parametrize("value_bytes", [5_000, 500_000], ids=["flushes", "direct writes"])
@pytest.mark.parametrize(("mode", "is_kept"), [("auto", True), ("unbuffered", False)])
def test_a_backlog_that_nobody_has_read_stays_in_the_page_cache(
    tmp_path, value_bytes, mode, is_kept
):
    if not is_on_disk(tmp_path):
        pytest.skip("the temporary directory is not on a disk")
    options = ["--set", "log.scrub.interval.ms=0", "--set", f"log.segment.write.mode={mode}"]
    broker = Broker(tmp_path / "data", *options).start()
    try:
        make_topic(broker, "backlog", PARTITIONS)
        count = 20_000_000 // value_bytes
        values = [b"%d" % (n % PARTITIONS) + os.urandom(value_bytes) for n in range(count)]
        written, errors = produce(broker, "backlog", values, partition=lambda value: int(value[:1]))
        assert not errors
        broker.restart()
        before = disk_bytes_read(broker)
        assert read_all(broker, "backlog", PARTITIONS) == set(written)
        reads = (disk_bytes_read(broker) - before) / (count * value_bytes)
        assert reads < 0.2 if is_kept else reads > 0.8
    finally:
        broker.stop()
