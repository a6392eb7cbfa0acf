"""ClickHouse, Polars and DuckDB read what pyiceberg reads."""

import datetime
import decimal

import pytest

import registry
import tables
from cluster import eventually
from table_topics import DAY, AvroSchema, Topic, path_of, query, standalone
from test_table_faults import NEW_FIELDS, OLD_FIELDS

pytestmark = pytest.mark.long_tables

FIRST_DAY = 1_700_000_000_000
CONFIG = tables.TYPED | {"retention.ms": -1}


def plain(value):
    """Readers differ in how they return bytes, and a list that is missing."""
    if isinstance(value, dict):
        return {name: plain(each) for name, each in value.items()}
    if isinstance(value, list):
        return [plain(each) for each in value] or None
    if isinstance(value, datetime.datetime):
        return value.astimezone(datetime.UTC)
    return value.encode() if isinstance(value, str) else value


def assert_readers_agree(topic):
    # Upkeep must not replace the version between two readers.
    topic.cluster.nodes[0].terminate()
    table = topic.tables.open(topic.name)
    expected = plain(tables.rows(table))
    folder = path_of(table.location())
    clickhouse = f"select * from icebergLocal('{folder}')"
    strings = "settings output_format_arrow_string_as_string=0"
    for reader, argument in [
        ("clickhouse", f"{clickhouse} {strings}"),
        ("polars", table.metadata_location),
    ]:
        assert plain(sorted(query(reader, argument), key=tables.position)) == expected, reader

    # Without its Iceberg extension, DuckDB reads the files and knows of no renamed column.
    paths = [path_of(file.file_path) for file in tables.data_files(table)]
    names = [
        "kafka_partition",
        "kafka_offset",
        "kafka_timestamp",
        "kafka_value",
        "id",
        "price",
        "sizes",
    ]
    sql = f"select {', '.join(names)} from read_parquet(?, union_by_name = true)"
    found = plain(sorted(query("duckdb", sql, *paths), key=tables.position))
    assert found == [{name: row[name] for name in names} for row in expected]

    days = sorted(row["kafka_timestamp"].date() for row in expected if row["kafka_timestamp"])
    day = days[len(days) // 2]
    of_day = f"{clickhouse} where kafka_timestamp >= toDateTime64('{day}', 6, 'UTC') {strings}"
    later = [
        row for row in expected if row["kafka_timestamp"] and row["kafka_timestamp"].date() >= day
    ]
    assert plain(sorted(query("clickhouse", of_day), key=tables.position)) == later
    topic.cluster.start()
    return table


def send(topic, schema, count, days, first_id=0):
    def record(n):
        price, name = decimal.Decimal(n - 50) / 4, f"Zoë {n}"
        order = {"id": first_id + n, "name": name, "buyer": name, "note": None, "price": price}
        return {
            "key": None if n % 7 == 0 else b"\xff%d" % n,
            "value": schema.framed(order | {"sizes": list(range(n % 4))}) if n % 9 else b"bad",
            "headers": [("trace", b"%d" % n), ("trace", None)][: n % 3],
            "timestamp": FIRST_DAY - n * 7919 % days * DAY,
        }

    topic.produce(map(record, range(topic.sent, topic.sent + count)))
    topic.wait_rows()


def test_across_evolution_and_merges(cluster_factory):
    topic = Topic(standalone(cluster_factory, registry.SETTING), "shop.orders", 2, CONFIG)
    old = AvroSchema(topic, OLD_FIELDS)
    for _ in range(3):
        send(topic, old, 30, days=3)
    assert_readers_agree(topic)

    # An int becomes a long, a field is renamed, and another is added in the middle.
    new = AvroSchema(topic, NEW_FIELDS)
    for turn in range(9):
        send(topic, *((old, 30, 3) if turn == 4 else (new, 30, 3, 2**40)))
    topic.send_timestamp(-1)
    topic.wait_rows()
    table = assert_readers_agree(topic)
    assert len(tables.data_files(table)) < 12 * 3 / 2, "the files are not merged"


def test_with_files_of_many_days_and_after_snapshots_have_expired(cluster_factory):
    topic = Topic(standalone(cluster_factory, registry.SETTING), "history", 1, CONFIG)
    send(topic, AvroSchema(topic, OLD_FIELDS), 3000, days=3000)
    new = AvroSchema(topic, NEW_FIELDS)
    send(topic, new, 100, days=3000, first_id=2**40)
    while topic.tables.open("history").snapshots()[0].sequence_number == 1:
        send(topic, new, 10, days=1, first_id=2**40)
    table = assert_readers_agree(topic)
    assert {file.spec_id for file in tables.data_files(table)} == {0, 1}

    topic.configure({"iceberg.retention.ms": 2500 * DAY})
    eventually(lambda: tables.row_count(topic.tables.open("history")) < topic.sent, "rows expire")
    assert_readers_agree(topic)


def test_a_table_without_rows(cluster_factory):
    topic = Topic(standalone(cluster_factory), "empty")
    location = topic.wait_location()
    assert query("clickhouse", f"select * from icebergLocal('{path_of(location)}')") == []
    assert query("polars", topic.tables.open("empty").metadata_location) == []
