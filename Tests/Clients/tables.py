"""Reads the Iceberg tables of topics with pyiceberg, and compares them with the topics."""

import collections
import os
import pathlib
import re
import uuid

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from pyiceberg.catalog import load_catalog
from pyiceberg.exceptions import NoSuchTableError
from pyiceberg.table import StaticTable

import s3_servers
from waiting import SECONDS, eventually

# The S3 library of pyarrow would otherwise ask the metadata service of EC2 for a region.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

HINT = "metadata/version-hint.text"
# The keys of a topic whose table follows it closely.
KEY_VALUE = {"iceberg.mode": "key_value", "iceberg.target.lag.ms": "1000"}
TYPED = KEY_VALUE | {"iceberg.mode": "value_schema_id_prefix"}


def s3_properties(bucket):
    """The access that a reader needs to a bucket of s3_servers.py."""
    return {
        "s3.endpoint": bucket.endpoint,
        "s3.region": s3_servers.REGION,
        "s3.access-key-id": s3_servers.ACCESS_KEY,
        "s3.secret-access-key": s3_servers.SECRET_KEY,
    }


class Tables:
    """The folder `tables` of a data directory, of a `file:` store, or of an S3 bucket."""

    def __init__(self, place):
        if isinstance(place, s3_servers.Bucket):
            self.bucket, self.properties = place, s3_properties(place)
            self.url = f"{place.url}/tables"
        else:
            self.bucket, self.properties = None, {}
            self.path = pathlib.Path(place).resolve() / "tables"
            self.url = f"file://{self.path}"

    def keys(self):
        """Of all files, relative to `tables`."""
        if self.bucket:
            return {key.removeprefix("tables/") for key in self.bucket.sizes("tables/")}
        return {str(path.relative_to(self.path)) for path in self.path.glob("*/**/*.*")}

    def files(self, topic):
        """The URLs of the files of all tables that topics of this name have had."""
        folder = re.compile(re.escape(table_name(topic)) + r"-[0-9a-f]{16}(-\d+)?/")
        return {f"{self.url}/{key}" for key in self.keys() if folder.match(key)}

    def location(self, topic):
        """The URL of the table that a reader finds without a catalog, or None."""
        hints = [url for url in self.files(topic) if url.endswith(HINT)]
        assert len(hints) <= 1, hints
        return hints[0].removesuffix(f"/{HINT}") if hints else None

    def open(self, topic):
        """The topic's table by its path, or None."""
        location = self.location(topic)
        return StaticTable.from_metadata(location, self.properties) if location else None

    def wait(self, topic, count, seconds=SECONDS):
        """The table's rows, once it has at least `count`."""
        return wait_for_rows(lambda: self.open(topic), count, seconds)


def table_name(topic):
    return topic.replace(".", "_")


def from_catalog(http_address, topic, **properties):
    """The topic's table from the catalog on a node's HTTP port, or None."""
    uri = f"http://{http_address}/iceberg"
    catalog = load_catalog("chronik", type="rest", uri=uri, **properties)
    try:
        return catalog.load_table(("chronik", table_name(topic)))
    except NoSuchTableError:
        return None


def position(row):
    return row["kafka_partition"], row["kafka_offset"]


def rows(table):
    """Sorted by partition and offset."""
    return sorted(table.scan().to_arrow().to_pylist(), key=position)


def row_count(table):
    """As the metadata states it, which costs no scan; 0 without a table."""
    snapshot = table and table.current_snapshot()
    return int(snapshot.summary["total-records"]) if snapshot else 0


def wait_for_rows(open_table, count, seconds=SECONDS):
    def grown():
        table = open_table()
        return table if row_count(table) >= count else None

    return rows(eventually(grown, f"the table has {count} rows", seconds))


def data_files(table):
    return [task.file for task in table.scan().plan_files()]


def reachable(table, snapshots=None):
    """The URLs of the manifest lists, manifests and data files of the snapshots; by default all."""
    snapshots = table.snapshots() if snapshots is None else snapshots
    manifests = {m.manifest_path: m for each in snapshots for m in each.manifests(table.io)}
    entries = (
        entry for each in manifests.values() for entry in each.fetch_manifest_entry(table.io)
    )
    return (
        {each.manifest_list for each in snapshots}
        | set(manifests)
        | {entry.data_file.file_path for entry in entries}
    )


def committed_records(bootstrap, topic, **settings):
    """What a read_committed consumer gets from the whole topic, by partition and offset."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": str(uuid.uuid4()),
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "fetch.wait.max.ms": 50,
        }
        | settings
    )
    try:
        unread = set(consumer.list_topics(topic, SECONDS).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in unread])
        records = {}
        while unread:
            message = consumer.poll(SECONDS)
            assert message is not None, f"the partitions {unread} of {topic} have no end"
            if not message.error():
                records[message.partition(), message.offset()] = message
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())
        return records
    finally:
        consumer.close()


def assert_same_positions(found, records):
    """Each record has one row, and there is no other row."""
    counts = collections.Counter(map(position, found))
    twice = sorted(place for place, count in counts.items() if count > 1)
    missing, extra = sorted(records.keys() - counts), sorted(counts.keys() - records)
    assert (twice[:10], missing[:10], extra[:10]) == ([], [], []), "twice, missing, or extra"


def assert_equal(found, records, value_of=lambda row: row["kafka_value"]):
    """Compares rows with `committed_records`; for a typed table, `value_of` encodes a row again."""
    assert_same_positions(found, records)
    for row in found:
        record = records[position(row)]
        milliseconds = round(row["kafka_timestamp"].timestamp() * 1000)
        headers = [(header["key"], header["value"]) for header in row["kafka_headers"]]
        assert (milliseconds, row["kafka_key"], headers, value_of(row)) == (
            record.timestamp()[1],
            record.key(),
            record.headers() or [],
            record.value(),
        ), row
