"""A table that gets a commit for each minute of a day stays small without any maintenance."""

import json
import time

import pytest
from pyiceberg.table import StaticTable

import tables
from cluster import eventually, say
from table_topics import DAY, Topic, path_of, query, standalone

COMMITS, PARTITIONS = 1440, 100


def published_rows(location):
    """Costs too little to delay a commit, however many files the table has."""
    metadata = path_of(location) / "metadata"
    version = (metadata / "version-hint.text").read_text()
    snapshots = json.loads((metadata / f"v{version}.metadata.json").read_text())["snapshots"]
    return int(snapshots[-1]["summary"]["total-records"])


@pytest.mark.long_tables
def test_a_day_of_commits_leaves_few_files_little_metadata_and_no_orphan(cluster_factory):
    topic = Topic(standalone(cluster_factory), "clicks", PARTITIONS)
    location = topic.wait_location()
    midnight = int(time.time() * 1000) // DAY * DAY - DAY
    for minute in range(COMMITS):
        topic.send(PARTITIONS, timestamp=midnight + minute * 60_000)
        eventually(lambda: published_rows(location) == topic.sent, f"minute {minute} is committed")
    topic.configure({"iceberg.mode": "disabled"})
    topic.cluster.nodes[0].terminate()
    topic.cluster.start()

    found = topic.assert_equal()
    table = topic.tables.open(topic.name)
    files = tables.data_files(table)
    assert len({file.partition[0] for file in files}) == 1
    assert len(files) <= 32
    live = tables.reachable(table) | {table.metadata_location}
    metadata_bytes = sum(path_of(url).stat().st_size for url in live if ".parquet" not in url)
    say(f"\n{len(files)} files, and {metadata_bytes} bytes of metadata for the listed snapshots")
    assert metadata_bytes < 1 << 20

    # Files stay for an hour after their last snapshot, so those of earlier versions are no orphans.
    stored = topic.tables.files(topic.name)
    published = {url for url in stored if url.startswith(f"{location}/metadata/v")}
    published.remove(f"{location}/{tables.HINT}")
    commits = {url for url in stored if url.startswith(f"{location}/commits/")}
    assert len(commits) == len(published) > COMMITS
    versions = (StaticTable.from_metadata(url).current_snapshot() for url in published)
    named = tables.reachable(table, list(versions))
    assert stored - commits - published - named == {f"{location}/{tables.HINT}"}

    totals = f"select count() n, sum(kafka_offset) s from icebergLocal('{path_of(location)}')"
    offsets = sum(row["kafka_offset"] for row in found)
    assert query("clickhouse", totals) == [{"n": COMMITS * PARTITIONS, "s": offsets}]
