"""The loads that every contender gets."""

from dataclasses import dataclass, replace
from enum import Enum, auto

NODES = {"standalone": 1, "cluster": 3}
SUITES = ("users", "bursts", "sustained")
KIB = 1024
# Shorter runs of the users' loads can miss the flushes. A burst has to fit into the page cache.
USER_SECONDS, BURST_SECONDS = 30, 3
# As in slow_volume.c.
SLOW_VOLUME_MEGABYTES = 125


class Scenario(Enum):
    KEYED = auto()
    LAGGING_GROUPS = auto()
    BESIDE_LAGGING_GROUPS = auto()
    RESTART = auto()
    TLS = auto()
    TRANSACTIONS = auto()
    FAILOVER = auto()
    PRODUCE = auto()
    READ_BACK = auto()
    RETENTION = auto()


class Limit(Enum):
    """What the machine does with nothing in between; it takes turns with the contenders."""

    APPEND = "append"
    SYNC = "sync"
    # What the disk takes in one stream of large writes.
    STREAM = "stream"
    # The bandwidth of the slow volume.
    VOLUME = "volume"


@dataclass(frozen=True)
class Load:
    name: str
    suite: str
    scenario: Scenario = Scenario.PRODUCE
    partitions: int = 4
    producers: int = 4
    in_flight: int = 5
    record_bytes: int = KIB
    records_per_request: int = 250
    rate: float | None = None
    # Each contender's rate is half of what it reached in the load of this name.
    half_of: str | None = None
    on_slow_volume: bool = False
    limit: Limit | None = None

    @property
    def keeps_topic(self) -> bool:
        """Whether all rounds use one topic; otherwise each has a new one."""
        kept = (Scenario.TLS, Scenario.TRANSACTIONS, Scenario.READ_BACK, Scenario.RESTART)
        # Unthrottled runs would fill the disk.
        return self.scenario in kept or self.scenario is Scenario.KEYED and bool(self.rate)


def users(kind: str) -> list[Load]:
    """Many partitions, small batches, and consumers."""
    keyed = Load("", "users", Scenario.KEYED, partitions=100)
    # On two cores, the low rate leaves Kafka processor time to spare, and the high one does not.
    low, high = (10_000, 25_000) if kind == "standalone" else (1_000, 5_000)
    top = replace(keyed, name="keyed, unthrottled")
    live = replace(keyed, scenario=Scenario.BESIDE_LAGGING_GROUPS)
    slow = replace(keyed, on_slow_volume=True)
    return [
        replace(keyed, name="keyed, at a low rate", rate=low),
        replace(keyed, name="keyed, at a high rate", rate=high),
        replace(top, limit=Limit.STREAM),
        replace(keyed, name="keyed, at half of the top rate", half_of=top.name),
        replace(keyed, name="four lagging groups", scenario=Scenario.LAGGING_GROUPS),
        replace(live, name="a live load beside them", rate=low / 5),
        Load("librdkafka with TLS and lz4", "users", Scenario.TLS, partitions=16, rate=10_000),
        Load("transactions over 10 partitions", "users", Scenario.TRANSACTIONS, partitions=10),
        replace(keyed, name="one consumer on 2,000 partitions", partitions=2_000, rate=2_000),
        replace(slow, name="keyed, on a slow volume", rate=high),
        replace(slow, name="the top rate on a slow volume", limit=Limit.VOLUME),
        Load("a restart with 10,000 partitions", "users", Scenario.RESTART, partitions=10_000),
    ]


def bursts() -> list[Load]:
    """One batch per request on four partitions: the disk against Kafka's page cache."""
    batches = Load("", "bursts", limit=Limit.APPEND)
    single = Load("", "bursts", in_flight=1, record_bytes=100, records_per_request=1)
    return [
        replace(batches, name="batches of 250 × 1 KiB"),
        replace(batches, name="batches of 600 × 100 B", records_per_request=600, record_bytes=100),
        replace(batches, name="batches of 16 × 1 KiB", records_per_request=16),
        replace(single, name="single records, 32 producers", producers=32),
        replace(single, name="single records, one producer", producers=1, limit=Limit.SYNC),
        Load("reading back", "bursts", Scenario.READ_BACK),
    ]


def catalog(kind: str) -> list[Load]:
    """All loads of one broker or of three nodes, in the order in which they run."""
    sustained = Load("sustained, with retention", "sustained", Scenario.RETENTION)
    # Last, because a foreign node that was started again has another process id.
    failover = Load("failover and rejoin", "users", Scenario.FAILOVER, partitions=100, rate=1_000)
    return [*users(kind), *bursts(), sustained, *([failover] if kind == "cluster" else [])]
