"""Tables in the data directory of a standalone node, read by their paths."""

import datetime
import time

import pytest
from confluent_kafka import KafkaError, KafkaException, TopicPartition

import registry
import tables
from cluster import FEW_COORDINATORS, eventually
from sizes import sized
from table_topics import DAY, AvroSchema, Topic, standalone
from test_limits import small_disk  # noqa: F401
from tiering import MIB, SECONDS

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


def now():
    return int(time.time() * 1000)


def pass_rounds(cluster):
    """Returns once the writers have had two more rounds, as another table shows."""
    clock = Topic(cluster, f"clock-{time.monotonic_ns()}", 1)
    for _ in range(2):
        clock.send(1)
        clock.wait_rows()


@pytest.mark.tour("A topic can be an Iceberg table")
def test_one_setting_gives_a_table_that_survives_a_kill_and_an_undo(cluster_factory):
    cluster = standalone(cluster_factory)
    topic = Topic(cluster, "web.clicks", config={})
    topic.send(300)
    topic.configure(tables.KEY_VALUE)
    topic.send(300)
    assert len(topic.assert_equal()) == 600

    topic.send(100)
    cluster.kill_all()
    cluster.start()
    assert len(topic.assert_equal()) == 700

    topic.chronik.run("topic", "delete", topic.name, "--yes")
    eventually(lambda: not topic.tables.location(topic.name), "the table is hidden")
    topic.chronik.run("undo", "topic", topic.name, "--yes")
    topic.connect(cluster)
    topic.send(100)
    assert len(topic.assert_equal()) == 800

    topic.chronik.run("topic", "delete", topic.name, "--yes")
    topic.chronik.run("undo", "purge", "--topic", topic.name, "--yes", timeout=SECONDS)
    assert topic.tables.keys() == set()


def test_a_table_that_is_idle_or_disabled_writes_nothing_and_continues_later(cluster_factory):
    cluster = standalone(cluster_factory)
    idle, disabled = Topic(cluster, "idle"), Topic(cluster, "disabled")
    for topic in idle, disabled:
        topic.send(10)
        topic.wait_rows()
    disabled.configure({"iceberg.mode": "disabled"})
    cluster.nodes[0].terminate()
    files = topic.tables.keys()
    cluster.start()
    disabled.send(10)
    pass_rounds(cluster)
    assert {key for key in topic.tables.keys() if not key.startswith("clock-")} == files
    assert len(tables.rows(disabled.tables.open("disabled"))) == 10

    disabled.configure({"iceberg.mode": "key_value"})
    assert len(disabled.assert_equal()) == 20


def test_values_without_a_prefix_wait_for_the_latest_schema_of_their_subject(cluster_factory):
    cluster = standalone(cluster_factory, registry.SETTING)
    config = tables.KEY_VALUE | {"iceberg.mode": "value_schema_latest"}
    topic = Topic(cluster, "orders", 1, config)
    topic.produce([{"value": b"\x02\x06Ada"}, {"value": b"\x02\x7f"}])
    topic.wait_warning("table_stalled", "the latest schema of 'orders-value'")

    fields = [{"name": "id", "type": "long"}, {"name": "buyer", "type": "string"}]
    AvroSchema(topic, fields)
    topic.wait_rows()
    topic.wait_no_warning("table_stalled")
    later = AvroSchema(topic, [*fields, {"name": "paid", "type": "boolean", "default": False}])
    topic.produce([{"value": later.encode({"id": 2, "buyer": "Bob", "paid": True})}])
    assert [
        (row["id"], row["buyer"], row["paid"], row["kafka_value"], bool(row["kafka_error"]))
        for row in topic.wait_rows()
    ] == [
        (1, "Ada", None, None, False),
        (None, None, None, b"\x02\x7f", True),
        (2, "Bob", True, None, False),
    ]


def test_a_typed_table_waits_while_the_registry_is_off(cluster_factory):
    cluster = standalone(cluster_factory)
    topic = Topic(cluster, "orders", 1, tables.TYPED)
    topic.produce([{"value": b"\0\0\0\0\1\2"}])
    topic.wait_warning("table_stalled", "set schema.registry.addr, or set iceberg.mode=key_value")
    assert cluster.nodes[0].metric("chronik_table_overdue_seconds", topic="orders") > 0
    topic.configure({"iceberg.mode": "key_value"})
    assert len(topic.assert_equal()) == 1
    topic.wait_no_warning("table_stalled")


def test_timestamps_of_thousands_of_days_and_of_none_become_rows(cluster_factory):
    days = 3000
    config = tables.KEY_VALUE | {"retention.ms": "-1", "message.timestamp.after.max.ms": 2**63 - 1}
    topic = Topic(standalone(cluster_factory), "history", 1, config)
    shown = [0, -2, -DAY, -DAY - 1, -2_208_988_800_000, 10_413_791_999_999]
    unshown = [-2_208_988_800_001, 10_413_792_000_000, 2**63 - 1, -(2**62)]
    for timestamp in [*shown, -1, *unshown]:
        topic.send_timestamp(timestamp)
    scattered = [1 + day * 7919 % days * DAY for day in range(days)]
    topic.produce({"value": b"%d" % each, "timestamp": each} for each in scattered)

    found = topic.wait_rows()
    assert [int(row["kafka_value"]) for row in found] == [*shown, -1, *unshown, *scattered]
    for row in found:
        sent = int(row["kafka_value"])
        has_none = sent == -1 or sent in unshown
        expected = None if has_none else EPOCH + datetime.timedelta(milliseconds=sent)
        assert row["kafka_timestamp"] == expected
        assert str(sent) in row["kafka_error"] if sent in unshown else not row["kafka_error"]
    table = topic.tables.open("history")
    assert len(tables.data_files(table)) < days / 2
    # The first days have their own files, and the last ones share a file without a partition.
    for day in (scattered[1], scattered[-1], -DAY - 1):
        moment = (EPOCH + datetime.timedelta(milliseconds=day)).isoformat()
        selected = table.scan(row_filter=f"kafka_timestamp = '{moment}'").to_arrow()
        assert selected["kafka_value"].to_pylist() == [b"%d" % day]


def test_the_retention_of_a_table_drops_old_files_and_leaves_the_topic(cluster_factory):
    config = tables.KEY_VALUE | {"retention.ms": "-1"}
    topic = Topic(standalone(cluster_factory), "clicks", 1, config)
    topic.send(10, timestamp=now() - 10 * DAY)
    topic.send(20)
    topic.send_timestamp(-1)
    topic.wait_rows()
    topic.configure({"iceberg.retention.ms": 5 * DAY})
    eventually(lambda: tables.row_count(topic.tables.open("clicks")) == 21, "old rows are dropped")
    assert [row["kafka_offset"] for row in topic.wait_rows(21)] == list(range(10, 31))
    assert len(topic.records()) == 31


def test_a_table_follows_its_data_directory(cluster_factory):
    cluster = standalone(cluster_factory)
    [node], topic = cluster.nodes, Topic(cluster, "clicks")
    topic.send(20)
    topic.wait_rows()
    node.terminate()
    node.data_dir = node.data_dir.rename(node.data_dir.with_name("moved dätä %20"))
    topic.tables = tables.Tables(node.data_dir)
    cluster.start()
    topic.wait_warning("table_moved", topic.wait_location())
    assert len(topic.assert_equal()) == 20
    topic.send(20)
    assert len(topic.assert_equal()) == 40
    assert tables.reachable(topic.tables.open("clicks")) <= topic.tables.files("clicks")


@pytest.mark.parametrize("damage", sized(["changed"], full=["changed", "missing"]))
def test_both_remedies_for_a_damaged_metadata_file_work(cluster_factory, damage):
    cluster = standalone(cluster_factory)
    restored, rebuilt = Topic(cluster, "restored"), Topic(cluster, "rebuilt")
    for topic in restored, rebuilt:
        topic.send(20)
        topic.wait_rows()
    cluster.nodes[0].terminate()
    saved = {path: path.read_bytes() for path in topic.tables.path.glob("*/commits/*")}
    for path, content in saved.items():
        path.unlink() if damage == "missing" else path.write_bytes(content.replace(b"2", b"3"))
    cluster.start()
    for topic in restored, rebuilt:
        topic.send(20)
    text = "is missing" if damage == "missing" else "fails its checksum"
    assert "chronik table delete" in restored.wait_warning("table_stalled", text)

    for path, content in saved.items():
        if path.parents[1].name.startswith("restored-"):
            path.write_bytes(content)
    assert len(restored.assert_equal()) == 40
    rebuilt.chronik.run("table", "delete", "rebuilt", "--yes")
    eventually(lambda: not rebuilt.tables.location("rebuilt"), "the damaged table is hidden")
    rebuilt.configure({"iceberg.mode": "key_value"})
    assert len(rebuilt.assert_equal()) == 40
    rebuilt.wait_no_warning("table_stalled")


def test_records_deleted_before_they_were_read_are_a_gap_that_an_undo_fills(cluster_factory):
    cluster = standalone(cluster_factory)
    topic = Topic(cluster, "clicks", 1)
    topic.send(10)
    topic.wait_rows()
    topic.configure({"iceberg.mode": "disabled"})
    pass_rounds(cluster)
    topic.send(20)
    [deletion] = topic.admin.delete_records([TopicPartition("clicks", 0, 25)]).values()
    deletion.result(SECONDS)
    topic.configure({"iceberg.mode": "key_value"})
    topic.wait_warning("table_gap", "offsets 10 to 24 of partition 0 were deleted")
    assert cluster.nodes[0].metric("chronik_table_recent_gaps", topic="clicks") == 1
    assert [row["kafka_offset"] for row in topic.wait_rows(15)] == [*range(10), *range(25, 30)]

    topic.chronik.run("undo", "topic", "clicks", "--yes")
    assert len(topic.assert_equal()) == 30
    topic.wait_no_warning("table_gap")


def test_a_purge_of_records_says_that_the_table_keeps_its_rows(cluster_factory):
    topic = Topic(standalone(cluster_factory), "clicks", 1)
    topic.send(20)
    topic.wait_rows()
    chronik, purge = topic.chronik, ("undo", "purge", "--topic", "clicks", "--yes")
    chronik.run("topic", "truncate", "clicks", "--before-offset", 10, "--yes")
    done = chronik.run(*purge, timeout=SECONDS)
    assert "keeps its rows" in done.stderr.splitlines()[-1], done
    assert len(tables.rows(topic.tables.open("clicks"))) == 20

    chronik.run("table", "delete", "clicks", "--yes")
    done = chronik.run(*purge, timeout=SECONDS)
    assert "keeps its rows" not in done.stderr + done.stdout
    assert topic.tables.keys() == set()
    assert len(topic.records()) == 10


def test_a_table_stops_before_produces_do_when_the_disk_fills(cluster_factory, small_disk):  # noqa: F811
    options = ["wal.total.bytes=8MiB", "wal.file.bytes=1MiB", "log.segment.bytes=1MiB"]
    cluster = standalone(cluster_factory, *options)
    [node] = cluster.nodes
    node.terminate()
    node.data_dir = small_disk(node.directory / "disk", "200M").path / "data"
    topic = Topic(cluster.start(), "clicks", config=tables.KEY_VALUE | {"retention.ms": -1})
    topic.send(10, timestamp=now() - 10 * DAY)
    topic.send(10)
    topic.wait_rows()
    filler = node.data_dir.with_name("filler")
    # The reserve is a quarter of so small a disk.
    filler.write_bytes(bytes(155 * MIB))
    topic.wait_warning("table_stalled", "low on free space")
    files = topic.tables.keys()
    topic.send(20)
    assert len(topic.records()) == 40
    assert topic.tables.keys() == files
    topic.configure({"iceberg.retention.ms": 5 * DAY})
    eventually(lambda: tables.row_count(topic.tables.open("clicks")) == 10, "old rows are dropped")

    filler.unlink()
    assert len(topic.wait_rows(30)) == 30
    topic.wait_no_warning("table_stalled")


def test_a_table_measures_its_own_volume(cluster_factory, small_disk):  # noqa: F811
    cluster = standalone(cluster_factory)
    volume = small_disk(cluster.nodes[0].data_dir / "tables", "40M").path
    (volume / "filler").write_bytes(bytes(35 * MIB))
    topic = Topic(cluster, "clicks")
    topic.send(20)
    topic.wait_warning("table_stalled", "low on free space")
    (volume / "filler").unlink()
    assert len(topic.assert_equal()) == 20


def refusal(topic, keys):
    with pytest.raises(KafkaException) as raised:
        topic.configure(keys)
    assert raised.value.args[0].code() == KafkaError.INVALID_CONFIG
    return raised.value.args[0].str()


def test_invalid_values_are_refused_with_the_valid_ones(cluster_factory):
    topic = Topic(standalone(cluster_factory), "clicks", config={})
    for mode in ("", "on", "key_value:subject=a", "value_schema_latest:topic=a"):
        assert "value_schema_id_prefix" in refusal(topic, {"iceberg.mode": mode})
    assert "1000" in refusal(topic, {"iceberg.target.lag.ms": 999})
    assert "-1" in refusal(topic, {"iceberg.retention.ms": -2})
    assert topic.tables.keys() == set()


def test_a_cluster_needs_an_object_store(cluster_factory):
    topic = Topic(cluster_factory(count=2, options=FEW_COORDINATORS).start(), "clicks", config={})
    assert "object.store.url" in refusal(topic, tables.KEY_VALUE)


def test_the_keys_need_feature_level_6(cluster_factory):
    topic = Topic(standalone(cluster_factory, "feature.level.max=5"), "clicks", config={})
    assert "level 6" in refusal(topic, {"iceberg.mode": "key_value"})


def test_a_mirror_has_a_table_of_its_own(cluster_factory):
    source = Topic(standalone(cluster_factory), "clicks")
    source.send(20)
    target = standalone(cluster_factory, "link.sync.interval.ms=200")
    mirror = source.on(target)
    mirror.chronik.run("link", "create", "lake", "--from", source.cluster.bootstrap)
    mirror.chronik.run("link", "status", "lake", "--wait", SECONDS, timeout=SECONDS)
    assert "iceberg" not in mirror.chronik.run("topic", "describe", "clicks").stdout
    mirror.configure(tables.KEY_VALUE)
    source.send(20)
    tables.assert_equal(mirror.wait_rows(40), source.records())
