"""Turns loads into command lines of chronik-bench, and its reports into samples."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from benchmarks.harness import BenchmarkError, directory, run_bench
from benchmarks.loads import Load, Scenario
from benchmarks.results import Sample
from benchmarks.topics import Topic

MAX_APPEND_BYTES = 1 << 20
SYNC_LIMIT_SECONDS = 1
STREAM = "--append-bytes 4MiB --total-bytes 2GiB"
# The defaults of Kafka's Java clients, but for a shorter linger.
JAVA_PRODUCER = "--batch-bytes 16KiB --linger 1ms --in-flight 5"
JAVA_CONSUMER = "--max-bytes 50MiB --max-partition-bytes 1MiB"


def duration(seconds: float) -> str:
    return f"--duration {max(1, round(1_000 * seconds))}ms"


def sample(report: dict[str, Any], latency: str | None) -> Sample:
    times = report[latency] if latency else {}
    return Sample(
        records=report["records"],
        seconds=report["seconds"],
        produced_bytes=report["records"] * report.get("record_bytes", 0),
        latency_ms={it: times[it] / 1e3 for it in ("p50", "p99", "max") if it in times},
    )


def append_bytes(load: Load) -> int:
    """What a partition has in flight is the most that a broker could write with one sync."""
    in_flight = load.producers * load.in_flight * load.records_per_request * load.record_bytes
    return min(MAX_APPEND_BYTES, in_flight // load.partitions)


@dataclass(frozen=True)
class Generator:
    program: Path
    max_rate: float | None

    def rate(self, load: Load) -> float | None:
        return min((it for it in (load.rate, self.max_rate) if it), default=None)

    def run(self, topic: Topic, arguments: str) -> dict[str, Any]:
        target = ["--bootstrap", topic.bootstrap, "--topic", topic.name, "--quiet"]
        target += ["--retry-timeout", "120s"]
        return run_bench([*arguments.split(), *target], self.program)

    def pace(self, load: Load) -> str:
        return f"--rate {self.rate(load)}" if self.rate(load) else ""

    def touch_partitions(self, topic: Topic, load: Load) -> None:
        """Returns once every partition has a leader that acknowledges."""
        records = f"--records {load.partitions} --record-bytes {load.record_bytes}"
        self.run(topic, f"produce {records} --records-per-request 1 --in-flight 64")

    def fill(self, topic: Topic, load: Load, records: int) -> None:
        amount = f"--records {records} --record-bytes {load.record_bytes}"
        if load.scenario is Scenario.READ_BACK:
            self.run(topic, f"produce {amount} --producers 4 --records-per-request 250")
        else:
            self.run(topic, f"keyed {amount} {JAVA_PRODUCER} --consumer-groups 0")

    def produce(self, topic: Topic, load: Load, seconds: float) -> Sample:
        size = (
            f"--record-bytes {load.record_bytes} --records-per-request {load.records_per_request}"
        )
        shape = f"--producers {load.producers} --in-flight {load.in_flight} {self.pace(load)}"
        return sample(self.run(topic, f"produce {size} {shape} {duration(seconds)}"), "latency_us")

    def keyed_report(self, topic: Topic, load: Load, seconds: float) -> dict[str, Any]:
        shape = f"--record-bytes {load.record_bytes} {self.pace(load)} {duration(seconds)}"
        return self.run(topic, f"keyed {shape} {JAVA_PRODUCER} {JAVA_CONSUMER}")

    def keyed(self, topic: Topic, load: Load, seconds: float) -> Sample:
        return sample(self.keyed_report(topic, load, seconds), "end_to_end_us")

    def stalled(self, topic: Topic, load: Load, seconds: float) -> Sample:
        """The keyed load during a failure: the stall is the longest wait for an acknowledgement."""
        report = self.keyed_report(topic, load, seconds)
        if not report["retries"]:
            raise BenchmarkError("the producer met no failure: no node was killed during its run")
        return replace(sample(report, None), stall_seconds=report["latency_us"]["max"] / 1e6)

    def consume(self, topic: Topic, consumers: int) -> Sample:
        """Without latency: that of a fetch depends on how much each broker puts into it."""
        return sample(self.run(topic, f"consume --consumers {consumers}"), None)

    def consume_in_groups(self, topic: Topic, groups: int) -> Sample:
        arguments = f"consume --consumer-groups {groups} --threads {groups} {JAVA_CONSUMER}"
        return sample(self.run(topic, arguments), None)

    def limits(self, arguments: str) -> dict[str, Any]:
        with directory() as data:
            return run_bench(["limits", "--dir", str(data), *arguments.split()], self.program)

    def append_limit(self, load: Load, nodes: int, produced_bytes: int, seconds: float) -> float:
        """MB/s of appending the bytes of all replicas once, to a file per replica."""
        files = f"--files {load.partitions * nodes} --append-bytes {append_bytes(load)}"
        total = f"--total-bytes {max(produced_bytes * nodes, MAX_APPEND_BYTES)}"
        report = self.limits(f"--only append {files} {total} {duration(seconds)}")
        return float(report["append_once_megabytes_per_second"])

    def stream_limit(self, seconds: float) -> float:
        """MB/s of appending to one file in large pieces."""
        report = self.limits(f"--only append --files 1 {STREAM} {duration(seconds)}")
        return float(report["append_once_megabytes_per_second"])

    def sync_limit(self, seconds: float) -> float:
        """Milliseconds of an fdatasync plus a loopback round trip."""
        report = self.limits(f"--only sync {duration(min(seconds, SYNC_LIMIT_SECONDS))}")
        return float(report["sync_plus_round_trip_p50_us"]) / 1e3

    def machine_limits(self, seconds: float) -> dict[str, str]:
        report = self.limits(duration(min(seconds, 3)))

        def quantiles(name: str) -> str:
            return ", ".join(f"{it} {report[f'{name}_{it}_us']:.0f} µs" for it in ("p50", "p99"))

        written = report["sequential_synced_write_megabytes_per_second"]
        return {
            "fdatasync of 4 KiB": quantiles("sync_4k_buffered"),
            "sequential synced writes": f"{written:,.0f} MB/s in pieces of 1 MiB",
            "loopback round trip": quantiles("loopback_round_trip"),
        }
