"""How scripts/benchmark chooses contenders and loads, gives them turns and meters them."""

import contextlib
import copy
import os
import subprocess
import sys
from types import SimpleNamespace

import pytest
from benchmarks import options, rounds, usage, warmup
from benchmarks.contenders import ForeignBroker
from benchmarks.generator import Generator, append_bytes
from benchmarks.harness import BenchmarkError
from benchmarks.loads import NODES, Limit, Load, Scenario, catalog
from benchmarks.results import Results, Sample
from benchmarks.scenarios import retention_configs


class Script:
    """Stands in for the runner and the brokers, and records what they are asked to do."""

    nodes, seconds, produced_bytes = 3, 1, 0

    def __init__(self, outcome=lambda name, turn: 1_000):
        self.outcome, self.events, self.saved = outcome, [], []
        self.generator = SimpleNamespace(sync_limit=lambda _: 0.25)
        self.results = Results(3, ["a", "b"])

    @contextlib.contextmanager
    def between(self, first, last):
        self.events.append(first)
        try:
            yield first
        finally:
            self.events.append(last)

    def shortened(self, seconds):
        return self

    def topic(self, deployment, load, configs):
        return self.between(f"create {deployment.name}", f"delete {deployment.name}")

    def run(self, deployment, load, topic):
        self.events.append(deployment.name)
        records = self.outcome(deployment.name, self.events.count(deployment.name))
        return Sample(records, 1.0, self.produced_bytes, target_rate=load.rate)

    def flush(self, deployment, sample):
        self.events.append("flush")
        return sample

    def contender(self, name):
        return ForeignBroker(name, "")

    def measure(self, load, names="ab", runs=3):
        def save():
            self.saved.append(copy.deepcopy(self.results))

        comparison = rounds.Comparison(self, runs, 1, self.results, save)
        comparison.measure(load, [self.contender(name) for name in names])
        return self.results.loads[-1]


@pytest.fixture(autouse=True)
def no_sync(monkeypatch):
    monkeypatch.setattr(os, "sync", lambda: None)


def test_contenders_take_turns_in_rotating_order_and_the_warm_up_does_not_count():
    script = Script(lambda name, turn: turn)
    result = script.measure(Load("load", "bursts", limit=Limit.SYNC))
    assert "".join(event for event in script.events if event in "ab") == "ba" + "ab" + "ba" + "ab"
    assert [sample.records for sample in result.samples("a")] == [2, 3, 4]
    assert [it.limit for it in result.rounds] == [0.25] * 3


def test_a_contender_that_fails_leaves_the_load_and_the_others_go_on():
    def outcome(name, turn):
        if (name, turn) == ("b", 3):
            raise BenchmarkError("no leader")
        return 1

    script = Script(outcome)
    result = script.measure(Load("load", "bursts"))
    assert (len(result.samples("a")), len(result.samples("b"))) == (3, 1)
    assert result.failed == {"b": "no leader"}
    assert script.events.count("create b") == script.events.count("delete b") == 3


def test_an_interruption_keeps_the_finished_rounds_and_deletes_the_topic():
    def outcome(name, turn):
        if turn == 3:
            raise KeyboardInterrupt
        return 1

    script = Script(outcome)
    with pytest.raises(KeyboardInterrupt):
        script.measure(Load("load", "users", Scenario.KEYED, rate=1), "a")
    assert len(script.saved[-1].loads[0].rounds) == 1
    assert script.events == ["create a", *"aaa", "delete a"]


@pytest.mark.parametrize(
    ("suite", "rate", "expected"),
    [("users", None, "aafafaf"), ("users", 10, "aaaaf"), ("bursts", None, "aaaa")],
)
def test_a_run_pays_for_what_it_leaves_to_write_unless_the_next_continues_it(suite, rate, expected):
    script = Script()
    script.produced_bytes = 1
    script.measure(Load("load", suite, Scenario.KEYED, rate=rate), "a")
    assert "".join(event[0] for event in script.events if event in ("a", "flush")) == expected


def test_a_failover_is_not_followed_by_a_flush_that_would_meter_the_killed_process():
    script = Script()
    script.produced_bytes = 1
    script.contender = lambda name: ForeignBroker(name, "", node_commands=("stop", "start"))
    script.measure(Load("load", "users", Scenario.FAILOVER, rate=1), "a")
    assert [event for event in script.events if event in ("a", "flush")] == ["a"] * 3


def test_each_contender_gets_half_of_its_own_top_rate():
    script = Script(lambda name, turn: {"a": 1_000, "b": 300}[name])
    half = Load("half", "users", half_of="top")
    assert list(script.measure(half).skipped) == ["a", "b"]
    script.measure(Load("top", "users"))
    result = script.measure(half)
    assert [result.samples(name)[0].target_rate for name in "ab"] == [500, 150]


def test_a_backlog_is_written_once_and_read_in_every_round():
    script = Script()
    script.topic = lambda *_: contextlib.nullcontext("topic")
    script.write_backlog = lambda topic, load: script.events.append("backlog")
    script.measure(Load("", "", Scenario.READ_BACK), runs=1)
    assert script.events == ["backlog", "backlog", *"baab"]


def test_a_foreign_broker_skips_the_loads_that_need_more_than_its_address():
    broker = ForeignBroker("kafka", "kafka.invalid:1")
    assert [load.name for load in catalog("cluster") if broker.reason_to_skip(load)] == [
        "librdkafka with TLS and lz4",
        "keyed, on a slow volume",
        "the top rate on a slow volume",
        "a restart with 10,000 partitions",
        "failover and rejoin",
    ]


def test_a_warm_up_lasts_while_records_get_cheaper_and_says_if_its_time_ran_out():
    costs = iter([80, 40, 50, 20, 10, 10, 11, 10, 7])

    def one_pass():
        return [Sample(1_000, 10.0, processor_seconds=[next(costs)])]

    assert warmup.until_steady(one_pass, 3_600).startswith("steady")
    assert list(costs) == [7]
    assert warmup.until_steady(lambda: [Sample(1, 1.0)], 0).startswith("NOT steady")


def parse(*arguments):
    programs = ["--server", sys.executable, "--bench", sys.executable]
    return options.make_parser(None).parse_args([*programs, *arguments])


def test_by_default_the_current_build_alone_gets_the_users_loads():
    wanted = parse("cluster")
    assert [it.name for it in options.contenders(wanted)] == ["chronik"]
    assert {load.suite for load in options.loads(wanted)} == {"users"}


def test_loads_are_chosen_and_skipped_by_words():
    words = ["--only", "single", "--only", "back", "--skip", "32"]
    names = [load.name for load in options.loads(parse("cluster", "--suite", "bursts", *words))]
    assert names == ["single records, one producer", "reading back"]


def test_options_go_to_the_contender_that_they_name():
    wanted = parse(
        *("standalone", "--build", f"old={sys.executable}", "--set", "old=event.loops=2"),
        *("--broker", "kafka=kafka.invalid:1", "--pids", f"kafka={os.getpid()}"),
        *("--topic-config", "kafka=flush.messages=1", "--topic-config", "old=write.caching=true"),
    )
    current, old, kafka = options.contenders(wanted)
    assert (current.settings, current.topic_configs, old.settings) == ([], [], ["event.loops=2"])
    assert old.topic_configs == ["write.caching=true"]
    assert kafka == ForeignBroker("kafka", "kafka.invalid:1", [os.getpid()], ["flush.messages=1"])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--broker chronik=kafka.invalid:1", "is taken"),
        ("--pids chronik=1", "no --broker is named"),
        ("--broker k=kafka.invalid:1 --set k=a=b", "no --build is named"),
        ("--broker k=kafka.invalid:70000", "not from 1 to 65535"),
        ("--broker k=kafka.invalid:1 --pids k=0", "not a running process"),
        ("--broker k=kafka.invalid:1 --stop-node k=true", "one --start-node"),
        ("--broker k=kafka.invalid:1 --log-dirs k=/missing", "not a directory"),
        ("--broker k=kafka.invalid:1 --tls-listener k=kafka.invalid:2", "one --tls-ca"),
        ("--build old=/missing", "is not a program"),
    ],
)
def test_contradicting_options_are_refused(arguments, message):
    with pytest.raises(ValueError, match=message):
        options.contenders(parse("cluster", *arguments.split()))


@pytest.mark.parametrize(
    "arguments", ["--broker k", "--broker k=host", "--broker k=:1", "--runs 0"]
)
def test_an_incomplete_value_gets_no_default(arguments):
    with pytest.raises(SystemExit):
        parse("standalone", *arguments.split())


@pytest.mark.parametrize("kind", NODES)
def test_loads_have_distinct_names(kind):
    names = [load.name for load in catalog(kind)]
    assert len(set(names)) == len(names)


def test_a_trials_rate_caps_every_load():
    rates = [Generator(None, 50).rate(Load("", "", rate=rate)) for rate in (None, 10, 100)]
    assert (rates, Generator(None, None).rate(Load("", ""))) == ([50, 10, 50], None)


def test_the_append_limit_syncs_what_a_partition_has_in_flight_up_to_a_mebibyte():
    sizes = [append_bytes(Load("", "", records_per_request=count)) for count in (16, 250)]
    assert sizes == [80 << 10, 1 << 20]


def test_retention_is_divided_among_the_replicas():
    expected = [f"retention.bytes={2 << 30}", f"segment.bytes={256 << 20}"]
    assert retention_configs(24 << 30, 12)[:2] == expected


WORKER = """
import sys, time
print(flush=True)
input()
held = b"x" * (32 << 20)
until = time.process_time() + 0.05
while time.process_time() < until: pass
print(flush=True)
input()
"""


def test_a_process_is_metered_by_its_id_and_its_end_is_an_error():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with subprocess.Popen([sys.executable, "-c", WORKER], **pipes) as worker:
        worker.stdout.readline()
        with usage.metered([worker.pid]) as used:
            worker.stdin.write(b"\n")
            worker.stdout.readline()
        assert used.processor_seconds[0] >= 0.02 and used.resident_bytes > 32 << 20
        with pytest.raises(BenchmarkError, match="has ended"), usage.metered([worker.pid]):
            worker.communicate(b"\n")
