"""The arithmetic, tables and results file of scripts/benchmark."""

import pytest
from benchmarks import results, tables
from benchmarks.results import LoadResult, Results, Round, Sample


def run(rate, p99=1.0, **usage):
    return Sample(2 * rate, 2.0, 2_000 * rate, {"p50": p99 / 2, "p99": p99}, **usage)


def of(*loads, nodes=1, names=("chronik", "kafka")):
    return Results(nodes, list(names), {"machine": "2 cores"}, list(loads), True)


def keyed(*rounds, **details):
    return LoadResult("keyed", "users", rounds=list(rounds), **details)


def column(found, name):
    header, *rows = tables.figures(found, "users")
    return [row[header.index(name)] for row in rows]


def test_a_ratio_is_the_median_of_the_rounds_ratios_and_not_that_of_the_medians():
    rates = [(100, 400), (200, 100), (900, 300)]
    load = keyed(*(Round({"chronik": run(own), "kafka": run(other)}) for own, other in rates))
    assert column(of(load), "rate / kafka") == ["2.00 (0.25–3.00)", ""]


def test_a_round_that_one_contender_missed_gives_no_ratio():
    load = keyed(Round({"chronik": run(900)}), Round({"chronik": run(100), "kafka": run(200)}))
    assert column(of(load), "rate / kafka")[0] == "0.50 (0.50–0.50)"


def test_every_contender_is_compared_with_the_last_unless_the_rate_is_fixed():
    runs = {"chronik": run(100), "cached": run(300), "kafka": run(200)}
    fixed = {name: run(100, target_rate=100) for name in runs}
    ratios = column(of(keyed(Round(runs)), keyed(Round(fixed)), names=runs), "rate / kafka")
    assert ratios == ["0.50 (0.50–0.50)", "1.50 (1.50–1.50)", *[""] * 4]


def test_costs_are_those_of_all_nodes_and_what_was_not_measured_stays_empty():
    usage = {"processor_seconds": [1, 3], "disk_bytes": [1_100_000_000, 2_000_000_000]}
    own = run(500_000, 12.34, resident_bytes=640 << 20, idle_percent=40, **usage)
    _, ours, theirs = tables.figures(of(keyed(Round({"chronik": own, "kafka": run(1)}))), "users")
    assert ours[2] == "500,000" and ours[4:] == ["6.17", "12.3", "4.00", "640", "40.0", "1.55", ""]
    assert theirs[6:] == [""] * 5


def test_disk_bytes_count_over_all_runs_and_reading_has_none():
    late = keyed(*(Round({"chronik": run(1, disk_bytes=[it])}) for it in (2_000, 2_000, 8_000)))
    reading = keyed(Round({"chronik": Sample(10, 1.0, disk_bytes=[4_096])}))
    assert column(of(late, reading), "disk bytes / byte") == ["2.00", ""]


def test_the_processor_time_of_the_last_runs_flush_counts():
    late = keyed(*(Round({"chronik": run(500_000, processor_seconds=[it])}) for it in (1, 1, 4)))
    assert column(of(late), "processor µs / record") == ["2.00"]


def test_the_disks_limit_is_compared_with_all_replicas_and_the_syncs_with_the_median():
    rounds = Round({"chronik": run(100_000)}, 600.0), Round({"chronik": run(1)})
    single = keyed(Round({"chronik": run(1, 0.5)}, 0.2), limit="sync")
    assert tables.limits(of(keyed(*rounds, limit="append"), single, nodes=3))[1:] == [
        ["keyed", "MB/s", "300", "600", "0.50 (0.50–0.50)"],
        ["keyed", "p50 ms", "0.25", "0.20", "1.25 (1.25–1.25)"],
    ]


def test_the_time_of_the_flush_counts_and_each_node_has_its_own_slow_volume():
    slow = keyed(Round({"chronik": run(125_000, flush_seconds=0.5)}, 125), limit="volume")
    assert column(of(slow), "records/s") == ["100,000"]
    assert tables.limits(of(slow, nodes=3))[1][2:] == ["100", "125", "0.80 (0.80–0.80)"]


def test_the_readme_gets_the_users_loads_that_both_ran_and_the_failover(capsys):
    both = Round({"chronik": run(200, processor_seconds=[1]), "kafka": run(100, 3.0)})
    killed = {
        "chronik": run(1, stall_seconds=0.5, rejoin_seconds=4),
        "kafka": run(1, stall_seconds=9, rejoin_seconds=11),
    }
    others = LoadResult("burst", "bursts", rounds=[both]), keyed(Round({"chronik": run(1)}))
    tables.report([of(keyed(both), *others), of(keyed(both), keyed(Round(killed)), nodes=3)])
    lines = capsys.readouterr().out.partition("For the README")[2].splitlines()
    assert [line for line in lines if line.startswith("| ")] == [
        "| load | records/s | p99 ms | processor µs / record |",
        "| keyed | 200 / 100 | 1.00 / 3.00 |  |",
        "| keyed, three nodes | 200 / 100 | 1.00 / 3.00 |  |",
        "| three nodes, one of which is killed | Chronik | Kafka |",
        "| the producer stalls, s | 0.50 | 9.00 |",
        "| from its restart until it is in sync, s | 4.00 | 11.0 |",
    ]


def test_the_report_names_what_is_missing():
    behind = keyed(Round({"chronik": run(900, target_rate=1_000)}), failed={"kafka": "no\nleader"})
    found = of(behind)
    found.is_complete = False
    assert tables.notes(found) == [
        "The benchmark was interrupted.",
        "keyed, kafka: FAILED: no leader",
        "keyed, chronik: fell behind the rate, so its latency is that of a queue",
    ]


def test_saved_results_are_read_back_whole(tmp_path):
    own = run(10, processor_seconds=[0.5], disk_bytes=[7], resident_bytes=9, stall_seconds=1.5)
    found = of(keyed(Round({"chronik": own}, 3.5), limit="append", skipped={"kafka": "why"}))
    found.save(tmp_path / "results.json")
    assert results.read(tmp_path / "results.json") == found
    assert [path.name for path in tmp_path.iterdir()] == ["results.json"]


@pytest.mark.parametrize("text", ["", "[]", "3", "{}", '{"format": 2}', '{"format": 1}'])
def test_another_file_is_refused_as_results(tmp_path, text):
    (tmp_path / "other.json").write_text(text)
    with pytest.raises(ValueError, match="holds no results"):
        results.read(tmp_path / "other.json")
