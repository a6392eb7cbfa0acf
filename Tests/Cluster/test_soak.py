"""The soak, for CHRONIK_SOAK_HOURS or a few seconds, and its checks against planted violations."""

import collections
import datetime
import os
import random
import struct
import types

import pytest

import event_loops
import record_batches
from cluster import eventually, say
from http_api import Response
from kafka_wire import PartitionMetadata
from load import setting
from sizes import sized
from soak import growth
from soak.balancer import BalancerCheck
from soak.checks import Finding, StreamCheck, TransactionCheck, check_table, stream_value
from soak.iceberg import DataFile, FolderCheck, Mark, RowCheck, summarize
from soak.jobs import QueueCheck
from soak.loads import Load, Stream
from soak.mirror import compare_batches
from soak.run import VERDICT_SECONDS, Soak, bytes_beside_tables
from soak.schemas import RegistryCheck
from soak.web import WebCheck, ask
from tiering import as_options, file_bytes

HOURS = float(os.environ.get("CHRONIK_SOAK_HOURS", 0))
SECONDS = HOURS * 3600 or sized(4, full=10)
MIB = growth.MIB
OFFSETS = "__consumer_offsets"


def test_the_soak_ends_without_a_finding_or_growth(
    cluster_factory, network_factory, bucket, monkeypatch
):
    monkeypatch.setattr(Load, "slowdown", 1 if HOURS else sized(3, full=1))
    seed = setting("CHRONIK_SEED", 0)
    say(f"CHRONIK_SEED={seed}")
    cluster = cluster_factory(network=network_factory(seed=seed))
    say(event_loops.summary())
    assert Soak(cluster, cluster_factory(count=1), bucket, seed, SECONDS).run() == []


def test_a_stream_goes_on_if_its_coordinator_moves_before_it_fetches_its_offsets(cluster_factory):
    cluster = cluster_factory(options=as_options(["offsets.topic.num.partitions=1"])).start()
    moves = []

    class Moving(Stream):
        def assigned(self, consumer, partitions):
            super().assigned(consumer, partitions)
            if not moves:
                old = cluster.wait_leader(OFFSETS)
                new = cluster.others(old)[0]
                eventually(lambda: old.transfer(OFFSETS, 0, new)[0] == 200, "the coordinator moves")
                moves.append(new)

    stream = Moving(cluster, "events", "consumer", "none")
    try:
        eventually(lambda: stream.check() or stream.done, "the stream is read")
        stream.finish()
    finally:
        stream.stop()
    assert moves


def stream_read_to(end):
    check = StreamCheck("events", 1)
    for number in range(end):
        check.acknowledge(number, number)
        check.consume(number, stream_value(1, number))
    return check


def resume_at(check, offset):
    check.committed = 3
    check.reassign()
    check.consume(offset, stream_value(1, offset))


@pytest.mark.parametrize("violation", [
    pytest.param(lambda check: check.acknowledge(5, 4), id="a record is lost"),
    pytest.param(lambda check: check.acknowledge(5, 6), id="a record is stored twice"),
    pytest.param(lambda check: check.consume(6, stream_value(1, 6)), id="a record is skipped"),
    pytest.param(lambda check: check.consume(5, stream_value(0, 5)), id="another value"),
    pytest.param(lambda check: resume_at(check, 2), id="a committed offset is lost"),
    pytest.param(lambda check: resume_at(check, 6), id="a group resumes too late"),
    pytest.param(lambda check: (check.acknowledge(5, 5), check.finish()), id="the end is missing"),
    pytest.param(lambda check: (check.acknowledge(5, None), check.finish()),
                 id="a record without an offset is missing"),
])
def test_the_check_of_a_stream_finds(violation):
    check = stream_read_to(5)
    check.finish()
    with pytest.raises(Finding):
        violation(check)


def test_librdkafka_may_acknowledge_a_retried_record_without_its_offset():
    check = stream_read_to(5)
    check.acknowledge(5, None)
    check.consume(5, stream_value(1, 5))
    check.finish()
    assert check.acknowledged == 6


def test_a_group_may_read_again_what_it_has_not_committed():
    check = stream_read_to(5)
    resume_at(check, 3)
    assert (check.position, check.read) == (4, 5)


def play_transactions(transactions):
    """Each is its outcome and the partitions that show it."""
    check = TransactionCheck(partitions=2, size=2)
    for number, (committed, partitions) in enumerate(transactions):
        for partition in partitions:
            check.consume(partition, number, 0)
            check.consume(partition, number, 1)
        check.end(number, committed)
    return check


@pytest.mark.parametrize("transaction", [(True, []), (True, [0]), (False, [0, 1]), (None, [1]),
                                         (True, [0, 0, 1])])
def test_the_check_of_transactions_finds_a_wrong_outcome(transaction):
    with pytest.raises(Finding):
        play_transactions([(True, [0, 1]), transaction, (True, [0, 1])]).finish()


def test_the_check_of_transactions_forgets_what_it_has_judged():
    check = play_transactions([(False, []), (None, []), (None, [0, 1]), (True, [0, 1])] * 1_000)
    assert len(check.outcomes) == len(check.seen) == 1
    check.finish()
    assert check.judged == 4_000


def test_the_check_of_a_compacted_topic_finds_lost_and_returning_values():
    old, new = struct.pack(">q", 1), struct.pack(">q", 2)
    check_table({b"a": new}, [(b"a", old), (b"b", old), (b"a", new), (b"b", None)])
    for records in [[], [(b"a", old)], [(b"a", new), (b"b", old)], [(b"a", new)] * 2]:
        with pytest.raises(Finding):
            check_table({b"a": new}, records)


def work_on(check, worker, offset, is_confirmed=True):
    check.deliver(worker, (0, offset), is_accepted=True)
    check.confirm(worker, [(0, offset)] * is_confirmed)


def queue_settled_to(end):
    check = QueueCheck(partitions=1, workers=2)
    for offset in range(end):
        work_on(check, offset % 2, offset)
        check.report({0: offset + 1})
    return check


@pytest.mark.parametrize("violation", [
    pytest.param(lambda check: work_on(check, 0, 0), id="a forgotten job returns"),
    pytest.param(lambda check: work_on(check, 0, 4, False), id="an accepted job returns"),
    pytest.param(lambda check: work_on(check, 1, 4), id="two acceptances are confirmed"),
    pytest.param(lambda check: (check.read_letter((0, 5)), work_on(check, 0, 5)),
                 id="a dead letter's job is accepted"),
    pytest.param(lambda check: check.read_letter((0, 4)), id="an accepted job has a letter"),
    pytest.param(lambda check: (check.report({0: 6}), check.finish(6)), id="a job is skipped"),
    pytest.param(lambda check: [check.report({0: 6}) for _ in range(check.LETTER_REPORTS + 1)],
                 id="a letter never comes"),
    pytest.param(lambda check: check.finish(6), id="a job is never settled"),
])
def test_the_check_of_a_queue_finds(violation):
    check = queue_settled_to(5)
    check.finish(5)
    with pytest.raises(Finding):
        violation(check)


def test_the_check_of_a_queue_allows_late_events_and_forgets_settled_jobs():
    check = queue_settled_to(1_001)
    # Worker 1 asked before worker 0's acceptance was confirmed.
    work_on(check, 1, 1_000, is_confirmed=False)
    work_on(check, 0, 1_001, is_confirmed=False)
    check.report({0: 1_003})
    check.read_letter((0, 1_002))
    check.finish(1_003)
    assert len(check.jobs) == 2


def test_a_mirror_may_differ_from_its_source_only_in_the_leader_epoch():
    def batches(base=0, value=b"a", **fields):
        return [record_batches.parse(record_batches.encode(base, [value], **fields))]

    compare_batches("mirrored", batches(), batches(epoch=7))
    for mirror in ([], batches(base=1), batches(value=b"b"), batches(key=b"k"), batches() * 2):
        with pytest.raises(Finding):
            compare_batches("mirrored", batches(), mirror)


@pytest.mark.parametrize("violation", [
    pytest.param(lambda check: check.register("c", 2, "third", 0), id="one id for two schemas"),
    pytest.param(lambda check: check.register("c", 1, "third", check.highest_deleted),
                 id="a deleted schema's id is given again"),
    pytest.param(lambda check: check.read("b", (2, "second"), None), id="a registration is lost"),
    pytest.param(lambda check: check.read("b", (2, "second"), (2, "first")), id="another schema"),
])
def test_the_check_of_the_registry_finds(violation):
    check = RegistryCheck()
    check.register("a", 1, "first", 0)
    check.register("b", 2, "second", 0)
    check.delete("a")
    check.read("a", (1, "first"), None)
    check.read("b", (2, "second"), (2, "second"))
    with pytest.raises(Finding):
        violation(check)


def write_over_http(check, offset, readers="ab"):
    check.send(f"v{offset}")
    check.confirm(0, offset, f"v{offset}")
    for reader in readers:
        check.consume(reader, 0, offset, f"v{offset}")


def web_read_to(end):
    check = WebCheck(partitions=1, readers="ab")
    for offset in range(end):
        write_over_http(check, offset)
    check.send("new")
    return check


@pytest.mark.parametrize("violation", [
    pytest.param(lambda check: check.confirm(0, 4, "new"), id="an offset is confirmed twice"),
    pytest.param(lambda check: (write_over_http(check, 5, ""), check.consume("a", 0, 5, "new")),
                 id="a confirmed record is lost"),
    pytest.param(lambda check: (check.consume("a", 0, 5, "new"), write_over_http(check, 5, "")),
                 id="a record is confirmed where another was read"),
    pytest.param(lambda check: check.consume("a", 0, 6, "new"), id="a reader skips a record"),
    pytest.param(lambda check: check.consume("a", 0, 4, "v4"), id="a reader repeats a record"),
    pytest.param(lambda check: check.consume("a", 0, 5, "v4"), id="one request writes twice"),
    pytest.param(lambda check: check.consume("a", 0, 5, "other"), id="nobody sent the record"),
    pytest.param(lambda check: [write_over_http(check, 5 + n, "a") for n in range(20_000)],
                 id="a reader is stuck"),
])
def test_the_check_of_http_finds(violation):
    check = web_read_to(5)
    with pytest.raises(Finding):
        violation(check)


def test_a_retried_http_request_may_write_twice_and_its_readers_must_reach_the_end():
    check = web_read_to(25_000)
    check.send("new")
    check.confirm(0, 25_001, "new")
    for offset in (25_000, 25_001):
        assert check.unread() == ["a", "b"]
        check.consume("a", 0, offset, "new")
    assert check.unread() == ["b"]
    assert len(check.values[0]) == len(check.unplaced) == check.WINDOW
    check.send("late")
    with pytest.raises(Finding, match="read long ago"):
        check.confirm(0, 3, "late")


def test_a_fault_explains_only_some_errors_of_the_http_port():
    assert ask(Response, 503, {"error_code": 503}, None).status == 503
    for code in (40401, 41601, 50002):
        with pytest.raises(Finding):
            ask(Response, code // 100, {"error_code": code}, None)


def table_row(offset, **columns):
    return {
        "kafka_partition": 1, "kafka_offset": offset, "kafka_key": b"%d" % offset,
        "kafka_value": stream_value(1, offset), "kafka_error": None,
        "kafka_timestamp": datetime.datetime.fromtimestamp(offset, datetime.UTC),
    } | columns


def test_the_rows_of_a_file_must_be_the_records_and_a_repeated_row_shows():
    rows = [table_row(offset) for offset in (7, 3, 4, 4)]
    assert summarize(rows) == DataFile([[1, 3, 5], [1, 4, 5], [1, 7, 8]], newest=7)
    for wrong in ({"kafka_value": stream_value(1, 4)}, {"kafka_key": None}, {"kafka_error": "no"}):
        with pytest.raises(Finding):
            summarize([table_row(3, **wrong)])


def read_version(check, now, *ranges, committed=None):
    """Record n is sent and acknowledged at second n. Each range of offsets is a file."""
    check.mark(Mark(now, [now], [now]))
    check.read([DataFile([[0, *one]], newest=one[1]) for one in ranges], committed or now, now)


def table_followed_to(end):
    check = RowCheck(partitions=1)
    for now in range(0, end + 1, 10):
        read_version(check, now, (max(0, now - 300), now))
    return check


@pytest.mark.parametrize("ranges, finding", [
    pytest.param([(700, 1_000), (999, 1_010)], "twice", id="a row is repeated"),
    pytest.param([(700, 1_000), (700, 1_000)], "twice", id="a merged file stays"),
    pytest.param([(700, 1_000), (1_001, 1_010)], "lacks", id="a new row is skipped"),
    pytest.param([(700, 800), (801, 1_010)], "lacks", id="a merge loses a row"),
    pytest.param([(740, 1_010)], "lacks", id="rows expire early"),
    pytest.param([(700, 990)], "goes back", id="a commit is lost"),
    pytest.param([], "goes back", id="the table is empty"),
    pytest.param([(0, 400), (400, 1_010)], "keeps a file", id="rows never expire"),
])
def test_the_check_of_a_tables_rows_finds(ranges, finding):
    check = table_followed_to(1_000)
    with pytest.raises(Finding, match=finding):
        read_version(check, 1_010, *ranges)


def test_a_table_may_lack_any_expired_row_and_may_be_behind_for_a_while():
    check = table_followed_to(10_000)
    assert len(check.marks) == 30
    ranges = (9_500, 9_600), (9_700, 10_005)
    for now in range(10_010, 10_200, 10):
        read_version(check, now, *ranges, committed=10_005)
    with pytest.raises(Finding, match="were acknowledged"):
        read_version(check, 10_200, *ranges, committed=10_005)


def list_folder(minutes, lifetime, check=None):
    """Each minute a commit names a new file of one byte, which stays for `lifetime` minutes."""
    check = check or FolderCheck()
    for now in range(minutes):
        check.name([f"file{now}"], now * 60)
        kept = range(max(0, now - lifetime), now + 1)
        recent = check.list({f"file{n}": (1, n * 60) for n in kept}, now * 60)
    return recent


@pytest.mark.parametrize("lifetime, finding", [(120, "never deleted"), (30, "within the hour")])
def test_two_hours_show_files_of_a_table_that_are_deleted_too_late_or_too_early(lifetime, finding):
    with pytest.raises(Finding, match=finding):
        list_folder(120, lifetime)


@pytest.mark.parametrize("lifetime", [60, 100])
def test_a_folder_that_fills_for_an_hour_or_more_gives_steady_samples(lifetime):
    check = FolderCheck()
    assert list_folder(40, lifetime) == list_folder(600, lifetime, check) == 10
    assert len(check.named) == 55


def test_orphans_that_stay_for_half_an_hour_show_that_a_table_is_not_swept():
    check, files = FolderCheck(), {}

    def play(minutes, sweeps):
        for now in minutes:
            if now in sweeps:
                files.clear()
            check.list(files, now * 60)
            files[f"orphan{now}"] = 1, now * 60
            check.plant(f"orphan{now}", now * 60)

    play(range(0, 80, 2), sweeps=(28, 50))
    with pytest.raises(Finding, match="not swept"):
        play([80], sweeps=())


def test_the_size_of_the_bucket_leaves_out_only_the_tables(bucket):
    for key, size in {"top": 1, "a/b/c": 2, "tablespoon/a": 4, "tables/t/data/a": 8}.items():
        bucket.put(key, bytes(size))
    assert bytes_beside_tables(bucket) == 7


@pytest.mark.parametrize("leader, replicas, in_sync, idle", [
    pytest.param(3, [3, 2], [3, 2], [], id="both move"),
    pytest.param(1, [1, 2], [1, 2], ["replica", "leader"], id="nothing moves"),
    pytest.param(2, [1, 2], [2], ["replica", "leader"], id="a fault moves the leader"),
    pytest.param(3, [3, 2, 1], [3, 2, 1], ["replica", "leader"], id="a move never ends"),
    pytest.param(1, [1, 3], [1, 3], ["leader"], id="only a replica moves"),
    pytest.param(2, [2, 1], [2, 1], ["replica"], id="only the leader moves"),
    pytest.param(1, [2, 1], [2, 1], ["replica", "leader"], id="the preferred leader never leads"),
])
def test_the_check_of_the_balancer_finds_what_it_does_not_move(leader, replicas, in_sync, idle):
    check, layout = BalancerCheck(), [PartitionMetadata(0, leader, 0, replicas, in_sync)]
    check.observe(layout, 0)
    assert check.idle(600) == [] and not any(check.counts.values())
    check.crowd([1, 2])
    check.observe(layout, 500)
    assert check.idle(601) == idle
    # A layout that stays is no further move.
    check.observe(layout, 1_000)
    assert check.idle(1_101) == ["replica", "leader"]


@pytest.mark.parametrize("shape, grows", [
    pytest.param(lambda n: 100 * MIB, False, id="flat"),
    pytest.param(lambda n: min(n, 200) * MIB // 2, False, id="a cache that fills"),
    pytest.param(lambda n: (80 + n % 40) * MIB, False, id="a sawtooth"),
    pytest.param(lambda n: 100 * MIB + n * 20_000, True, id="a leak of 7 MiB in an hour"),
    pytest.param(lambda n: (130 if n > 600 else 100) * MIB, True, id="a late step"),
])
def test_the_verdict_on_two_hours_of_memory(shape, grows):
    noise = random.Random(1)
    samples = [shape(n) + noise.randrange(2 * MIB) for n in range(720)]
    assert growth.trend("memory", samples).grows == grows


@pytest.mark.parametrize("bytes_per_second, grows", [
    pytest.param(0, False, id="only its caches fill"),
    pytest.param(2_000, True, id="each start needs more, 7 MiB in an hour"),
])
def test_the_memory_of_a_node_with_restarts_is_compared_at_equal_ages(bytes_per_second, grows):
    # Its processes happen to live longer late in the run.
    lifetimes = [120] * 40 + [400] * 6
    ages = [age for lifetime in lifetimes for age in range(0, lifetime, 10)]
    samples = [60 * MIB + age * MIB // 8 + bytes_per_second * 10 * number
               for number, age in enumerate(ages) if growth.is_comparable("memory", age)]
    assert growth.trend("memory", samples).grows == grows


@pytest.mark.parametrize("count", [0, 3, growth.FEWEST_SAMPLES - 1])
def test_too_few_samples_fail_the_run(count):
    soak = types.SimpleNamespace(
        seconds=VERDICT_SECONDS, say=say, fault_counts=collections.Counter(), totals={},
        samples={("node 1", "memory"): [MIB] * count, ("node 3", "memory"): [MIB] * 720})
    (finding,) = Soak.verdict(soak)
    assert finding.startswith("memory of node 1 has too few samples")


@pytest.mark.parametrize("open_paths, count", [
    pytest.param(["/t/0.log", "/t/0.index"], 0, id="cached files"),
    pytest.param(["/t/0.log"] * 3, 2, id="a file that is opened again and again"),
    pytest.param(["/t/0.log", "/t/9.log (deleted)"], 1, id="a deleted file"),
    pytest.param(["socket:[1]", "socket:[2]", "/wal/1"], 3, id="sockets and other files"),
])
def test_descriptors_count_unless_the_file_cache_explains_them(open_paths, count):
    assert growth.uncached_descriptors(open_paths, {"/t/0.log", "/t/0.index"}) == count


def test_threads_that_start_late_count_only_beyond_their_number():
    assert growth.counted_threads(["loop-0", "standby-0", *["wal-commits"] * 3]) == 1
    assert growth.counted_threads(["http"] * 2 + ["tables"] * 5) == 5


def test_a_load_that_falls_to_a_quarter_of_its_rate_is_noticed():
    assert not growth.slows_down([4 * n for n in range(100)])
    assert growth.slows_down([4 * min(n, 50) + max(0, n - 50) for n in range(100)])


def test_sizes_are_summed_while_a_partition_is_deleted(tmp_path, monkeypatch):
    for partition in ["kept-0", "deleted-0"]:
        (tmp_path / partition).mkdir()
        (tmp_path / partition / "0.log").write_bytes(b"12345")
    (tmp_path / "kept-0/0.index").write_bytes(b"12")
    scandir = os.scandir

    def delete_then_scan(path):
        if os.path.basename(path) == "deleted-0":
            os.remove(f"{path}/0.log")
            os.rmdir(path)
        return scandir(path)

    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", delete_then_scan)
        assert file_bytes(tmp_path) == 7
    assert file_bytes(tmp_path, "kept-*/*.log") == 5
