"""Prints results as the Markdown tables of docs/reference/benchmarks.md and of the README."""

import statistics
from collections.abc import Callable, Iterable

from benchmarks.loads import Limit
from benchmarks.results import LoadResult, Results, Sample

Measure = Callable[[Sample], float | None]
Column = Callable[[list[Sample]], str]
# The first row is the header.
Table = list[list[str]]


def rate(sample: Sample) -> float:
    return sample.rate


def latency(quantile: str) -> Measure:
    return lambda sample: sample.latency_ms.get(quantile)


def processor_microseconds(samples: list[Sample]) -> str:
    """Per record, of all nodes and over all runs: only the last may have paid for the flush."""
    seconds = [node for it in samples for node in it.processor_seconds]
    return number(1e6 * sum(seconds) / sum(it.records for it in samples)) if seconds else ""


def resident_mebibytes(sample: Sample) -> float | None:
    return None if sample.resident_bytes is None else sample.resident_bytes / 2**20


def disk_per_byte(samples: list[Sample]) -> float | None:
    """Per node, and over all runs: a broker writes some of a run's bytes during a later one."""
    written = sum(sum(it.disk_bytes) for it in samples)
    produced = sum(it.produced_bytes * len(it.disk_bytes) for it in samples)
    return written / produced if produced else None


def number(value: float | None) -> str:
    """Three significant digits, or the whole number."""
    if value is None:
        return ""
    return f"{value:,.{0 if value >= 99.95 else 1 if value >= 9.995 else 2}f}"


def median(values: Iterable[float | None]) -> str:
    known = [value for value in values if value is not None]
    return number(statistics.median(known)) if known else ""


def median_of(measure: Measure) -> Column:
    return lambda samples: median(map(measure, samples))


def spread(values: list[float]) -> str:
    return f"{median(values)} ({number(min(values))}–{number(max(values))})" if values else ""


def rate_ratios(load: LoadResult, name: str, other: str) -> list[float]:
    """One per round that both took part in: a machine that changes speed affects both alike."""
    if name == other or any(it.target_rate for it in load.samples(name)):
        return []
    rounds = [it.samples for it in load.rounds]
    return [it[name].rate / it[other].rate for it in rounds if name in it and other in it]


def figures(results: Results, suite: str) -> Table:
    """Ratios refer to the last contender."""
    last = results.contenders[-1]
    columns: dict[str, Column] = {
        "p50 ms": median_of(latency("p50")),
        "p99 ms": median_of(latency("p99")),
        "processor µs / record": processor_microseconds,
        "resident MiB": median_of(resident_mebibytes),
        "machine idle, %": median_of(lambda sample: sample.idle_percent),
    }
    table = [["load", "broker", "records/s", f"rate / {last}", *columns]]
    table[0] += ["disk bytes / byte", "longest wait, ms"]
    for load in results.loads:
        for name in results.contenders if load.suite == suite else []:
            if runs := [it for it in load.samples(name) if it.is_of_load]:
                row = [load.name, name, median(map(rate, runs))]
                row.append(spread(rate_ratios(load, name, last)))
                row += [column(runs) for column in columns.values()]
                waits = [it.latency_ms["max"] for it in runs if "max" in it.latency_ms]
                table.append([*row, number(disk_per_byte(runs)), number(max(waits, default=None))])
    return table


def limits(results: Results) -> Table:
    """The current build beside the machine. The nodes share a disk, which takes each replica."""
    current = results.contenders[0]
    table = [["load", "figure", current, "the machine's limit", "ratio"]]
    for load in results.loads:
        pairs = []
        for it in load.rounds:
            if it.limit and (run := it.samples.get(current)):
                megabytes = run.rate * run.produced_bytes / run.records / 1e6
                # Each node has a slow volume of its own.
                megabytes *= 1 if load.limit == Limit.VOLUME.value else results.nodes
                own = run.latency_ms["p50"] if load.limit == Limit.SYNC.value else megabytes
                pairs.append((own, it.limit))
        if pairs:
            unit = "p50 ms" if load.limit == Limit.SYNC.value else "MB/s"
            sides = [median(values) for values in zip(*pairs, strict=True)]
            table.append([load.name, unit, *sides, spread([own / bound for own, bound in pairs])])
    return table


def failover(results: Results, cell: Callable[[list[float]], str]) -> Table:
    table = [["three nodes, one of which is killed", *map(str.capitalize, results.contenders)]]
    rows: dict[str, Measure] = {
        "the producer stalls, s": lambda sample: sample.stall_seconds,
        "from its restart until it is in sync, s": lambda sample: sample.rejoin_seconds,
    }
    for load in results.loads:
        for label, measure in rows.items():
            runs = [map(measure, load.samples(name)) for name in results.contenders]
            cells = [cell([value for value in it if value is not None]) for it in runs]
            if any(cells):
                table.append([label, *cells])
    return table


def restarts(results: Results) -> Table:
    table = [["load", "broker", "until it is ready, s", "processor seconds"]]
    for load in results.loads:
        for name in results.contenders:
            runs = load.samples(name)
            if starts := [it.start_seconds for it in runs if it.start_seconds is not None]:
                costs = [sum(it.processor_seconds) for it in runs]
                table.append([load.name, name, spread(starts), spread(costs)])
    return table


def summary(files: list[Results]) -> Table:
    """The users' loads of the first contender beside the last, where both have run them."""
    columns: dict[str, Column] = {
        "records/s": median_of(rate),
        "p99 ms": median_of(latency("p99")),
        "processor µs / record": processor_microseconds,
    }
    table = [["load", *columns]]
    for results in files:
        names = dict.fromkeys([results.contenders[0], results.contenders[-1]])
        for load in results.loads:
            sides = [load.samples(name) for name in names]
            if load.suite == "users" and all(sides) and sides[0][0].is_of_load:
                pairs = [[column(runs) for runs in sides] for column in columns.values()]
                label = load.name + (", three nodes" if results.nodes > 1 else "")
                table.append([label, *(" / ".join(it) if all(it) else "" for it in pairs)])
    return table


def notes(results: Results) -> list[str]:
    lines = [] if results.is_complete else ["The benchmark was interrupted."]
    for load in results.loads:
        lines += [f"{load.name}, {name}: FAILED: {why}" for name, why in load.failed.items()]
        lines += [f"{load.name}, {name}: skipped: {why}" for name, why in load.skipped.items()]
        lines += [
            f"{load.name}, {name}: fell behind the rate, so its latency is that of a queue"
            for name in results.contenders
            if load.is_saturated(name)
        ]
    return [" ".join(line.split()) for line in lines]


def markdown(table: Table) -> str:
    header, *rows = ["| " + " | ".join(row) + " |\n" for row in table]
    return header + "|---" * len(table[0]) + "|\n" + "".join(rows)


def show(title: str, table: Table) -> None:
    if len(table) > 1:
        print(f"{title}\n\n{markdown(table)}")


def report(files: list[Results]) -> None:
    for results in files:
        show("Setup", [["", ""], *map(list, results.setup.items())])
        for suite in dict.fromkeys(load.suite for load in results.loads):
            show(f"The suite {suite}", figures(results, suite))
        show("Beside the machine's limits", limits(results))
        show("Restarts", restarts(results))
        show("Failover and rejoin", failover(results, spread))
        if lines := notes(results):
            print("".join(f"- {line}\n" for line in lines))
    show("For the README: the first contender / the last", summary(files))
    for results in files:
        show("For the README: failover", failover(results, median))
