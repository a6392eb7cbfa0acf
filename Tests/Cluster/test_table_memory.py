"""A node's peak resident size stays within `memory.bytes` with many tables, and with wide ones."""

import json
import pathlib
import random
import re

import pytest
from confluent_kafka.admin import NewTopic

import registry
import tables
from cluster import eventually, say
from sizes import sized
from table_topics import DAY, AvroSchema, Topic, standalone
from tiering import KIB, MIB

pytestmark = pytest.mark.event_loops(2)

MEMORY = 256 * MIB
SETTINGS = (f"memory.bytes={MEMORY}", registry.SETTING)
SECONDS = 600
FIRST_DAY = 1_700_000_000_000


def peak_bytes(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * KIB


def wait_for_rows(node, count):
    def has_rows():
        return sum(node.metrics("chronik_table_rows").values()) == count

    eventually(has_rows, f"the tables have {count} rows", SECONDS)
    assert node.metric("chronik_table_error_rows") == 0


def test_a_thousand_tables_that_all_get_records(cluster_factory):
    count, rounds, records = sized((250, 1, 20), full=(1000, 9, 50))
    cluster = standalone(cluster_factory, *SETTINGS)
    [node], first = cluster.nodes, Topic(cluster, "topic-0", 1, tables.TYPED)
    new = [NewTopic(f"topic-{n}", 1, config=tables.TYPED) for n in range(1, count)]
    for creation in first.admin.create_topics(new, request_timeout=SECONDS).values():
        creation.result(SECONDS)
    schema = AvroSchema(first, [{"name": "id", "type": "long"}, {"name": "body", "type": "bytes"}])
    chance = random.Random(1)
    for done in range(1, rounds + 1):
        for number in range(count * records):
            value = schema.framed({"id": number, "body": chance.randbytes(KIB)})
            first.producer.produce(f"topic-{number // records}", value)
        assert first.producer.flush(SECONDS) == 0
        wait_for_rows(node, done * count * records)
    assert len(tables.rows(first.tables.open(f"topic-{count - 1}"))) == rounds * records
    say(f"\n{count} tables: {peak_bytes(node) // MIB} MiB at the peak")
    assert peak_bytes(node) < MEMORY


def test_a_schema_at_the_limits(cluster_factory):
    # With the eight of every table, these are 1,000 primitive columns.
    columns, rows = 992, sized(1000, full=20_000)
    cluster = standalone(cluster_factory, *SETTINGS)
    [node], topic = cluster.nodes, Topic(cluster, "wide", 1, {"retention.ms": -1})
    fields = [{"name": f"f{n}", "type": "string", "doc": "d" * 990} for n in range(columns)]
    assert 0.97 * MIB < len(json.dumps(fields)) < MIB
    schema, chance = AvroSchema(topic, fields), random.Random(1)
    orders = [{it["name"]: chance.randbytes(8).hex() for it in fields} for _ in range(100)]
    values = [schema.framed(order) for order in orders]
    # A commit has a file with all columns for each of 16 days.
    for _ in range(rows // 1000):
        topic.produce(
            {"value": values[n % 100], "timestamp": FIRST_DAY + n % 16 * DAY} for n in range(1000)
        )
    before = peak_bytes(node)
    topic.configure(tables.TYPED)
    wait_for_rows(node, rows)
    [last] = topic.tables.open("wide").scan(f"kafka_offset = {rows - 1}").to_arrow().to_pylist()
    assert {name: last[name] for name in orders[-1]} == orders[-1]
    say(f"\n{peak_bytes(node) // MIB} MiB at the peak, and {before // MIB} before the table")
    assert peak_bytes(node) < MEMORY
