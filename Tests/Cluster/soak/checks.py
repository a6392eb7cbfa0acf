"""Checks of what clients saw, as it happens. None keeps more than a bounded window of history."""

import random
import struct
import threading

POOL = random.Random(1).randbytes(1 << 20)
# One record in so many is large enough to be written directly to its segment.
LARGE_EVERY, LARGE_BYTES = 500, 300_000
MAX_UNDECIDED = 50_000


class Finding(AssertionError):
    """The cluster broke one of its guarantees."""


def require(condition, text):
    if not condition:
        raise Finding(text)


def stream_value(partition, number):
    """The value of a partition's record with this number, so that no value has to be kept."""
    mixed = (number * 7919 + partition * 104_729) % 500_000
    size = LARGE_BYTES if number % LARGE_EVERY == LARGE_EVERY - 1 else mixed % 2_000
    return struct.pack(">iq", partition, number) + POOL[mixed : mixed + size]


class StreamCheck:
    """One partition with one idempotent producer that never gives up: record n is at offset n.

    So a lost, repeated or reordered record shows in the next acknowledgement or read.
    """

    def __init__(self, topic, partition):
        self.name, self.partition = f"{topic}-{partition}", partition
        self.acknowledged = self.read = self.committed = 0
        self.position = 0

    def acknowledge(self, number, offset):
        """Without an offset if only a later batch got its response; the reads then check it."""
        require(offset in (number, None),
                f"{self.name}: record {number} is acknowledged at {offset}")
        self.acknowledged = max(self.acknowledged, number + 1)

    def holds(self, offset, value):
        is_intact = value == stream_value(self.partition, offset)
        require(is_intact, f"{self.name} has another record at offset {offset}")

    def reassign(self):
        """The group assigns the partition anew: reading resumes at a committed offset."""
        self.position = None

    def consume(self, offset, value):
        self.holds(offset, value)
        if self.position is None:
            require(self.committed <= offset <= self.read,
                    f"{self.name} resumes at {offset}, after a commit of {self.committed}"
                    f" and a read up to {self.read}")
        else:
            require(offset == self.position, f"{self.name} gave {offset} for {self.position}")
        self.position = offset + 1
        self.read = max(self.read, self.position)

    def finish(self):
        require(self.read == self.acknowledged,
                f"{self.name}: {self.acknowledged} records acknowledged, {self.read} read")


class TransactionCheck:
    """Numbered transactions of one producer, each with `size` records in every partition.

    A transaction is judged and forgotten once its outcome is known and every partition has been
    read beyond it.
    """

    def __init__(self, partitions, size):
        self.size = size
        self.lock = threading.Lock()
        self.last = [(-1, size - 1)] * partitions
        # By number: whether it committed, or None if the producer could not find out.
        self.outcomes = {}
        self.seen = {}
        self.judged = 0

    def end(self, number, committed):
        with self.lock:
            self.outcomes[number] = committed
            require(len(self.outcomes) <= MAX_UNDECIDED, "the reader of transactions is stuck")
            self.judge(min(last for last, _ in self.last))

    def consume(self, partition, number, index):
        with self.lock:
            last, last_index = self.last[partition]
            if last_index + 1 < self.size:
                in_order = (number, index) == (last, last_index + 1)
            else:
                in_order = number > last and index == 0
            require(in_order, f"partition {partition} has record {index} of transaction {number}"
                              f" after record {last_index} of {last}")
            self.last[partition] = number, index
            self.seen[number] = self.seen.get(number, 0) + 1

    def has_read(self, number):
        return all(last >= (number, self.size - 1) for last in self.last)

    def judge(self, below):
        whole = self.size * len(self.last)
        while self.judged < below and self.judged in self.outcomes:
            committed, count = self.outcomes.pop(self.judged), self.seen.pop(self.judged, 0)
            allowed = {True: [whole], False: [0], None: [0, whole]}[committed]
            require(count in allowed, f"transaction {self.judged} (committed: {committed})"
                                      f" shows {count} of {whole} records")
            self.judged += 1

    def finish(self):
        with self.lock:
            self.judge(float("inf"))
            require(not self.seen, f"records of transactions that never ended: {list(self.seen)}")


def check_table(written, records):
    """A compacted topic, read whole, gives each key its last acknowledged value."""
    table, versions = {}, {}
    for key, value in records:
        if value is None:
            table.pop(key, None)
            continue
        (version,) = struct.unpack_from(">q", value)
        require(version > versions.get(key, -1), f"key {key} goes back to version {version}")
        table[key], versions[key] = value, version
    wrong = sorted(k for k in table.keys() | written.keys() if table.get(k) != written.get(k))
    require(not wrong, f"{len(wrong)} keys lack their last value or tombstone: {wrong[:5]}")
