"""A tiered stream with an Iceberg table, which pyiceberg follows, and the checks of that table."""

import collections
import itertools
import time
from typing import NamedTuple

from pyiceberg.exceptions import ServiceUnavailableError
from pyiceberg.expressions import AlwaysTrue
from pyiceberg.io.pyarrow import ArrowScan, PyArrowFileIO

import tables
from cluster import eventually, say
from soak.checks import require, stream_value
from soak.loads import MIB, PARTITIONS, SECONDS, Stream
from soak.web import NO_RESPONSE, http_address

RETENTION_SECONDS = 300
# For the nodes' clocks, and for the moment between a record's timestamp and its counting.
CLOCK_SECONDS = 10
LISTING_SECONDS = 120


class DataFile(NamedTuple):
    """`runs` are its rows, as ranges of offsets: the partition, the start and the end."""

    runs: list
    newest: float


class Mark(NamedTuple):
    """The records of each partition that were sent and acknowledged at a time."""

    time: float
    sent: list
    acknowledged: list


def summarize(rows):
    """Checks the rows of one file against the stream's records."""
    runs = []
    for row in sorted(rows, key=tables.position):
        partition, offset = tables.position(row)
        expected = b"%d" % offset, stream_value(partition, offset), None
        is_intact = (row["kafka_key"], row["kafka_value"], row["kafka_error"]) == expected
        require(is_intact, f"the table has another record at offset {offset} of {partition}")
        if runs and (runs[-1][0], runs[-1][2]) == (partition, offset):
            runs[-1][2] += 1
        else:
            runs.append([partition, offset, offset + 1])
    return DataFile(runs, max(row["kafka_timestamp"] for row in rows).timestamp())


class RowCheck:
    """Each version of the table has every record once, but for the newest and the expired ones.

    Retention drops whole files, and a merge joins files that are not adjacent. So among the
    records that are older than the retention, any may be missing.
    """

    LAG_SECONDS = SECONDS
    # The writer looks for expired files four times per retention, unless it is stalled.
    EXPIRY_SECONDS = 2 * RETENTION_SECONDS

    def __init__(self, partitions):
        self.ends = [0] * partitions
        self.marks = collections.deque()

    def mark(self, mark):
        self.marks.append(mark)

    def read(self, files, committed, asked):
        """The files of the version that was the newest at `asked`, after a mark at that time."""
        while self.marks[0].time < committed - RETENTION_SECONDS + CLOCK_SECONDS:
            if len(self.marks) == 1:
                break
            self.marks.popleft()
        for partition in range(len(self.ends)):
            runs = sorted(run[1:] for file in files for run in file.runs if run[0] == partition)
            self.follow(partition, runs, may_expire=self.marks[0].sent[partition])
        for mark in itertools.takewhile(lambda m: m.time < asked - self.LAG_SECONDS, self.marks):
            is_in_time = all(a <= end for a, end in zip(mark.acknowledged, self.ends, strict=True))
            require(is_in_time, f"the table ends at {self.ends}, {asked - mark.time:.0f} s after "
                                f"{mark.acknowledged} were acknowledged")
        for file in files:
            age = committed - file.newest
            require(age < self.EXPIRY_SECONDS, f"the table keeps a file that is {age:.0f} s old")

    def follow(self, partition, runs, may_expire):
        position, name = 0, f"partition {partition} of the table"
        for start, end in runs:
            require(start >= position, f"{name} has offset {start} twice")
            # Only rows that an earlier version had can have expired.
            has_expired = start <= min(may_expire, self.ends[partition])
            require(start == position or has_expired, f"{name} lacks {position} to {start - 1}")
            position = end
        require(position >= self.ends[partition],
                f"{name} goes back from {self.ends[partition]} to {position}")
        self.ends[partition] = position


class FolderCheck:
    """A replaced file stays for an hour, and no file stays much longer than it must.

    So the folder grows for most of two hours, and its size says nothing about a leak. It is
    bounded if the age of its files is, and if the bytes that are added per minute are steady.
    """

    KEPT_SECONDS = 55 * 60
    # A file is in the table for up to 7 minutes, and in its 100 snapshots for 10 more. Then come
    # the hour, up to 10 minutes until the writer's next remembered head, and 10 until the next
    # sweep. The rest allows for a sweep that a fault ends.
    AGE_SECONDS = 110 * 60
    RECENT_SECONDS = 600
    # Three times the interval of the sweeps. Planted orphans show them long before a file is old.
    SWEEP_SECONDS = 30 * 60

    def __init__(self):
        # By URL, the time of the last commit that is known to name the file.
        self.named = {}
        self.orphans, self.swept_at = set(), None

    def plant(self, url, now):
        """A file of an attempt that was not committed, which the next sweep must delete."""
        self.orphans.add(url)
        if self.swept_at is None:
            self.swept_at = now

    def name(self, urls, committed):
        self.named |= dict.fromkeys(urls, committed)

    def list(self, files, now):
        """`files` has each URL's size and time of writing. Returns the bytes of the recent ones."""
        self.named = {url: at for url, at in self.named.items() if at > now - self.KEPT_SECONDS}
        lost = sorted(self.named.keys() - files.keys())
        require(not lost, f"{len(lost)} files of the table are deleted within the hour: {lost[:3]}")
        old = sorted(url for url, (_, at) in files.items() if at < now - self.AGE_SECONDS)
        require(not old, f"{len(old)} files of the table are never deleted: {old[:3]}")
        if not self.orphans <= files.keys():
            self.orphans, self.swept_at = self.orphans & files.keys(), now
        require(not self.orphans or now < self.swept_at + self.SWEEP_SECONDS,
                f"the table's folder is not swept: {len(self.orphans)} planted orphans stay")
        return sum(size for size, at in files.values() if at > now - self.RECENT_SECONDS)


class Ledger(Stream):
    """Follows the table through the catalog of each node in turn, and reads each file once."""

    RECORDS_PER_STEP = 1

    def __init__(self, cluster, name, bucket, lag_seconds):
        self.bucket, self.rows, self.folder = bucket, RowCheck(PARTITIONS), FolderCheck()
        self.rows.mark(Mark(time.time(), [0] * PARTITIONS, [0] * PARTITIONS))
        config = {
            "iceberg.mode": "key_value",
            "iceberg.target.lag.ms": lag_seconds * 1000,
            "iceberg.retention.ms": RETENTION_SECONDS * 1000,
            "remote.storage.enable": "true",
            "local.retention.bytes": MIB // 2,
            "retention.bytes": 2 * MIB,
            "segment.bytes": MIB // 2,
        }
        super().__init__(cluster, name, "consumer", "zstd", **config)
        # The catalog would send readers through the relays, which a fault cuts off.
        patient = {"s3.connect-timeout": SECONDS, "s3.request-timeout": SECONDS}
        self.io = PyArrowFileIO(tables.s3_properties(bucket) | patient)
        self.turns = itertools.cycle(cluster.nodes)
        self.snapshot, self.files = None, {}
        self.listed_at, self.recent_bytes = 0, 0
        self.repeat(self.follow, self.reading, lag_seconds / 4)

    def progress(self):
        return min(super().progress(), sum(self.rows.ends))

    def follow(self):
        asked, sent = time.time(), -(-self.sent // PARTITIONS)
        self.rows.mark(Mark(asked, [sent] * PARTITIONS, [one.acknowledged for one in self.checks]))
        try:
            table = tables.from_catalog(http_address(next(self.turns)), self.name)
        except (*NO_RESPONSE, ServiceUnavailableError):
            return
        snapshot = table and table.current_snapshot()
        if not snapshot:
            require(not self.snapshot, "the catalog has lost the table")
            return
        if snapshot != self.snapshot:
            self.read_version(table, snapshot)
        self.rows.read(self.files.values(), snapshot.timestamp_ms / 1000, asked)
        if asked > self.listed_at + LISTING_SECONDS:
            self.list_folder()
            self.plant_orphan(table.location())

    def read_version(self, table, snapshot):
        last = self.snapshot.sequence_number if self.snapshot else 0
        require(snapshot.sequence_number > last, f"version {last} is followed by {snapshot}")
        table.io, files = self.io, {}
        scan = ArrowScan(table.metadata, self.io, table.schema(), AlwaysTrue())
        for task in table.scan().plan_files():
            url = task.file.file_path
            require(url not in files, f"the table lists {url} twice")
            files[url] = self.files.get(url) or summarize(scan.to_table([task]).to_pylist())
        named = tables.reachable(table, [snapshot]) | {table.metadata_location}
        self.folder.name(named, snapshot.timestamp_ms / 1000)
        self.snapshot, self.files = snapshot, files

    def list_folder(self):
        bucket, self.listed_at = self.bucket, time.time()
        pages = bucket.client.get_paginator("list_objects_v2").paginate(
            Bucket=bucket.name, Prefix=f"{bucket.prefix}tables/"
        )
        files = {
            f"s3://{bucket.name}/{one['Key']}": (one["Size"], one["LastModified"].timestamp())
            for page in pages
            for one in page.get("Contents", [])
        }
        self.recent_bytes = self.folder.list(files, self.listed_at)
        total = sum(size for size, _ in files.values())
        say(f"the table's folder has {len(files)} files and {total / MIB:.1f} MiB")

    def plant_orphan(self, location):
        """Its name says that attempt 1 at the newest version wrote it; real attempts are random."""
        url = f"{location}/manifests/{self.snapshot.sequence_number}-1-0-0-0.avro"
        self.bucket.put(url.removeprefix(f"{self.bucket.url}/"), b"an orphan")
        self.folder.plant(url, time.time())

    def sizes(self):
        return {
            ("table", "disk"): int(self.snapshot.summary["total-files-size"]),
            ("table", "files"): len(self.files),
            ("written", "disk"): self.recent_bytes,
        }

    def finish(self):
        super().finish()
        self.list_folder()
        ends = [check.acknowledged for check in self.checks]
        require(self.rows.ends == ends, f"the table ends at {self.rows.ends}, its topic at {ends}")
        eventually(self.scan_by_path, "a reader without a catalog gets the last rows", SECONDS)

    def scan_by_path(self):
        """The hint that such a reader begins with is written after the commit."""
        table = tables.Tables(self.bucket).open(self.name)
        snapshot = table and table.current_snapshot()
        if not snapshot or snapshot.sequence_number < self.snapshot.sequence_number:
            return False
        self.rows.read([summarize(tables.rows(table))], snapshot.timestamp_ms / 1000, time.time())
        return True
