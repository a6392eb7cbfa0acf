"""Every type of each format reads back equal from a topic's table, also as its schema evolves.

COMMIT_SEED chooses the schemas.
"""

import os
import pathlib
import random

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from pyiceberg.table import StaticTable

from sizes import sized
from table_formats import FORMATS
from table_topics import query
from table_values import ClickHouse, History, PyIceberg
from test_command_schemas import broker  # noqa: F401
from waiting import eventually

FIRST_SEED = int(os.environ.get("COMMIT_SEED", 0))
CASES = [(name, number) for name in FORMATS for number in range(sized(2, full=15))]
SETTINGS = {"iceberg.mode": "value_schema_id_prefix", "iceberg.target.lag.ms": "1000"}


class Table:
    """A topic with the records of a seeded history, and its table."""

    def __init__(self, server, format, seed):
        self.topic, self.data_dir = f"{format}-{seed}-types", server.data_dir
        self.history = History(FORMATS[format](random.Random(seed)), versions=5, records=40)
        registry, subject = SchemaRegistryClient({"url": server.registry}), f"{self.topic}-value"
        registry.set_compatibility(subject, "NONE")
        schemas = [Schema(text, self.history.type) for text in self.history.texts]
        self.ids = [registry.register_schema(subject, schema) for schema in schemas]

    def send(self, producer):
        for value in self.history.values(self.ids):
            producer.produce(self.topic, value)

    def folder(self):
        hints = pathlib.Path(self.data_dir).glob(f"tables/{self.topic}*/metadata/version-hint.text")
        return next((hint.parent.parent for hint in hints), None)

    def complete(self):
        """The table, once it has all records."""
        table = self.folder() and StaticTable.from_metadata(f"file://{self.folder()}")
        snapshot = table and table.current_snapshot()
        rows = int(snapshot.summary["total-records"]) if snapshot else 0
        return table if rows >= len(self.history.records) else None


@pytest.fixture(scope="module")
def tables(broker):  # noqa: F811
    """All are written at once, so that the tests wait for the lag only once."""
    made = {case: Table(broker, case[0], FIRST_SEED * 100 + case[1]) for case in CASES}
    admin = AdminClient({"bootstrap.servers": broker.address})
    topics = [NewTopic(table.topic, 1, config=SETTINGS) for table in made.values()]
    for future in admin.create_topics(topics).values():
        future.result(30)
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True})
    for table in made.values():
        table.send(producer)
    assert producer.flush(30) == 0
    return made


@pytest.mark.parametrize("format, number", CASES)
def test_pyiceberg_reads_every_value(tables, format, number):
    table = tables[format, number]
    read = eventually(table.complete, f"{table.topic} has all its rows")
    table.history.check_schema(read.schema().model_dump(mode="json"))
    table.history.check_rows(read.scan().to_arrow().to_pylist(), table.ids, PyIceberg())


@pytest.mark.long_tables
@pytest.mark.parametrize("format, number", CASES)
def test_clickhouse_reads_every_value(tables, format, number):
    table = tables[format, number]
    eventually(table.complete, f"{table.topic} has all its rows")
    settings = "output_format_arrow_string_as_string = 0, session_timezone = 'UTC'"
    rows = query(
        "clickhouse", f"select * from icebergLocal('{table.folder()}') settings {settings}"
    )
    table.history.check_rows(rows, table.ids, ClickHouse())
