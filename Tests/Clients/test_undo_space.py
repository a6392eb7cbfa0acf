"""What is kept for undo yields to producers."""

import re
import shutil
import urllib.request

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from broker import Broker
from command import Chronik
from test_limits import MIB, make_topic, produce, read_all, small_disk  # noqa: F401
from test_queue_warnings import logged, wait_for

VALUE = b"x" * (64 << 10)


def metric(broker, name):
    with urllib.request.urlopen(f"http://{broker.admin_address}/metrics", timeout=30) as response:
        return float(re.search(rf"^{name} (\S+)$", response.read().decode(), re.M).group(1))


def fill(broker, topic, mebibytes):
    """Without retries, so that every refusal is seen."""
    acknowledged, errors = produce(
        broker, topic, [VALUE] * (mebibytes * MIB // len(VALUE)), retries=0, acks="all"
    )
    assert errors == []
    return acknowledged


def test_a_disk_nearly_full_of_kept_data_refuses_no_produce(tmp_path, small_disk):  # noqa: F811
    disk = small_disk(tmp_path / "data", "512M")
    broker = Broker(
        tmp_path / "data",
        *("--set", "wal.total.bytes=16MiB", "--set", "wal.file.bytes=2MiB"),
        *("--set", "log.segment.bytes=8MiB", "--set", "log.retention.check.interval.ms=500"),
    ).start()
    try:
        admin = AdminClient({"bootstrap.servers": broker.address})
        for name in ["deleted", "truncated", "shortened", "newest", "live"]:
            make_topic(broker, name)
        for name in ["deleted", "truncated", "shortened"]:
            fill(broker, name, 110)
        fill(broker, "newest", 1)
        admin.delete_topics(["deleted"])["deleted"].result(30)
        for done in admin.delete_records([TopicPartition("truncated", 0, -1)]).values():
            done.result(30)
        short = ConfigEntry("retention.ms", "7", incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", "shortened", incremental_configs=[short])
        admin.incremental_alter_configs([resource])[resource].result(30)
        admin.delete_topics(["newest"])["newest"].result(30)
        assert metric(broker, "chronik_undo_acts") == 4
        listed = Chronik(CHRONIK_BROKERS=broker.address).json("topic", "list", "truncated")
        assert listed[0]["size"] >= 110 * MIB
        assert shutil.disk_usage(disk.path).used > 330 * MIB

        acknowledged = fill(broker, "live", 330)

        assert len(read_all(broker, "live", 1)) == len(acknowledged)
        assert metric(broker, "chronik_undo_yielded_total") == 3
        assert metric(broker, "chronik_undo_acts") == 1
    finally:
        broker.stop()
    yielded = re.findall(r"low on free space.* topic=(\w+)", broker.log)
    assert yielded == ["truncated", "shortened", "deleted"]


def test_the_warning_of_an_almost_full_disk_says_what_undo_keeps(tmp_path, small_disk):  # noqa: F811
    disk = small_disk(tmp_path / "data", "64M")
    options = ["--set", "wal.total.bytes=8MiB", "--set", "wal.file.bytes=1MiB"]
    broker = Broker(disk.path, *options).start()
    try:
        chronik = Chronik(CHRONIK_BROKERS=broker.address)
        make_topic(broker, "small")
        produce(broker, "small", [VALUE])
        chronik.run("topic", "delete", "small", "--yes")
        (disk.path / "other").write_bytes(bytes(shutil.disk_usage(disk.path).free - 5 * MIB))
        wait_for(chronik, "disk_almost_full", "kept for undo, now 64.1 KiB")
        assert len(logged(broker, "`chronik undo purge --topic TOPIC` frees it")) == 1
    finally:
        broker.stop()
