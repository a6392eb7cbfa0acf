"""What was measured, and its JSON file."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

FORMAT = 2
# A fixed-rate run below this share of its rate measures a growing queue, not a latency.
KEEPS_UP = 0.95


@dataclass
class Sample:
    """One run of one contender. What could not be measured is None or empty."""

    records: int
    seconds: float
    # Of record values, before compression.
    produced_bytes: int = 0
    latency_ms: dict[str, float] = field(default_factory=dict)
    # One value per node.
    processor_seconds: list[float] = field(default_factory=list)
    disk_bytes: list[int] = field(default_factory=list)
    # The peak of all nodes together.
    resident_bytes: int | None = None
    # Of the whole machine, on which the load generator runs too.
    idle_percent: float | None = None
    target_rate: float | None = None
    # What an unthrottled run has left to write took this long.
    flush_seconds: float = 0
    # Of a restart, until the node was ready.
    start_seconds: float | None = None
    # Of a failover.
    stall_seconds: float | None = None
    rejoin_seconds: float | None = None

    @property
    def rate(self) -> float:
        return self.records / (self.seconds + self.flush_seconds)

    @property
    def is_of_load(self) -> bool:
        """False for a failover and a restart, which have tables of their own."""
        return self.stall_seconds is None and self.start_seconds is None


@dataclass
class Round:
    """One turn of every contender, and of the load's limit."""

    samples: dict[str, Sample] = field(default_factory=dict)
    # Milliseconds for the sync limit, and MB/s for the others.
    limit: float | None = None


@dataclass
class LoadResult:
    name: str
    suite: str
    limit: str | None = None
    rounds: list[Round] = field(default_factory=list)
    # Why a contender has no samples, or fewer than the others.
    skipped: dict[str, str] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)

    def samples(self, contender: str) -> list[Sample]:
        return [it.samples[contender] for it in self.rounds if contender in it.samples]

    def is_saturated(self, contender: str) -> bool:
        """Whether most runs fell behind the load's fixed rate."""
        samples = self.samples(contender)
        behind = sum(it.rate < KEEPS_UP * (it.target_rate or 0) for it in samples)
        return 2 * behind > len(samples)


@dataclass
class Results:
    nodes: int
    # The first is the current build; ratios refer to the last.
    contenders: list[str]
    # The command, machine and versions, as rows for the report.
    setup: dict[str, str] = field(default_factory=dict)
    loads: list[LoadResult] = field(default_factory=list)
    is_complete: bool = False

    def save(self, path: Path) -> None:
        """Replaces the file in one step, so that an interruption leaves the previous state."""
        draft = path.with_name(f"{path.name}.new")
        draft.write_text(json.dumps({"format": FORMAT, **asdict(self)}, indent=1) + "\n")
        draft.replace(path)


def read(path: Path) -> Results:
    """Raises ValueError for a file that `Results.save` did not write."""
    try:
        stored = json.loads(path.read_text())
        if stored.pop("format") != FORMAT:
            raise ValueError("its format is another")
        for load in stored["loads"]:
            load["rounds"] = [
                Round({name: Sample(**run) for name, run in it["samples"].items()}, it["limit"])
                for it in load["rounds"]
            ]
        return Results(**{**stored, "loads": [LoadResult(**it) for it in stored["loads"]]})
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise ValueError(f"{path} holds no results of scripts/benchmark: {error!r}") from error
