"""What replication through the bucket costs in time; `-s` shows the figures of benchmarks.md."""

import contextlib
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import tempfile
import time

import pytest
from confluent_kafka import Producer

import s3_servers
from broker import SERVER
from cluster import say
from load import setting
from ports import free_port
from tiering import KIB, MIB, SECONDS
from zones import BYTES, SteadyRecords, check_traffic, running

pytestmark = pytest.mark.timing

BENCH = pathlib.Path(SERVER).with_name("chronik-bench")
PARTITIONS = 100
RUN_SECONDS = 8
WINDOW_MS = 250
ROUNDS = setting("CHRONIK_CLUSTER_ROUNDS", 3)
# Records of 1 KiB a second: 8 MiB/s for each node, and for the one producer of a client's run.
CLUSTER_RATE, CLIENT_RATE = 24 * KIB, 8 * KIB
NEVER_WAITING = ["--in-flight", "256", "--batch-bytes", "1MiB"]


@pytest.fixture(scope="module")
def s3_endpoint():
    """In memory: a node's `syncfs` would otherwise write the store's files, and stall the disk."""
    kind, memory = os.environ.get("CHRONIK_S3_SERVER", "moto"), "/dev/shm"
    assert shutil.disk_usage(memory).free > 2048 * MIB, f"the store needs 2 GiB in {memory}"
    with (
        tempfile.TemporaryDirectory(dir=memory) as directory,
        s3_servers.running(kind, pathlib.Path(directory), free_port) as endpoint,
    ):
        yield endpoint


@pytest.fixture(scope="module")
def zones(tmp_path_factory, s3_endpoint):
    with running(tmp_path_factory.mktemp("zones"), s3_endpoint, {}) as zones:
        zones.create("bucket", PARTITIONS)
        zones.create("narrow", 15)
        zones.create("direct", PARTITIONS, "direct")
        zones.create("other", 3, "direct")
        # A store may be slow at first, and the nodes then leave it alone for a while.
        with SteadyRecords(zones, "bucket", PARTITIONS, 6 * MIB, is_idempotent=False):
            zones.wait_for_bucket()
        yield zones


def start_bench(zones, command, topic, rate, *options, seconds=RUN_SECONDS):
    words = [BENCH, command, "--bootstrap", zones.node(1).address, "--topic", topic]
    words += ["--record-bytes", "1KiB", "--rate", str(rate), "--duration", f"{seconds}s"]
    return subprocess.Popen([*words, "--json", "--quiet", *options], stdout=subprocess.PIPE)


def figures_of(bench):
    result = json.loads(bench.communicate(timeout=SECONDS)[0])
    assert bench.returncode == 0, result
    latency = {name: result["latency_us"][name] / 1000 for name in ("p50", "p99")}
    return {"MiB/s": result["records_per_second"] * KIB / MIB, **latency}


def show(name, figures):
    say(f"{name}: " + ", ".join(f"{key} {value:.1f}" for key, value in figures.items()))


@contextlib.contextmanager
def through_the_bucket(zones):
    """Figures mean nothing if the nodes have fallen back, as they do on a busy machine."""

    def counts():
        return [zones.total(BYTES, path=path) for path in ("bucket", "direct", "fallback")]

    before = counts()
    yield
    bucket, direct, fallback = (now - then for now, then in zip(counts(), before, strict=True))
    show("MiB", {"bucket": bucket / MIB, "direct": direct / MIB, "fallback": fallback / MIB})
    assert bucket > 20 * (direct + fallback)


def measure(zones, topic):
    """A load that never waits for its client, beside a light one on a direct topic."""
    figures_of(start_bench(zones, "produce", topic, CLUSTER_RATE, *NEVER_WAITING, seconds=1))
    before = zones.total("process_cpu_seconds_total")
    load = start_bench(zones, "produce", topic, CLUSTER_RATE, *NEVER_WAITING)
    other = start_bench(zones, "produce", "other", 100)
    figures, others = figures_of(load), figures_of(other)
    figures |= {f"other topic's {name}": others[name] for name in ("p50", "p99")}
    seconds = zones.total("process_cpu_seconds_total") - before
    return figures | {"processor ms per MiB": 1000 * seconds / (CLUSTER_RATE * RUN_SECONDS / KIB)}


def test_the_bucket_adds_a_window_a_put_and_a_get_and_little_work(zones):
    show("the other topic alone", figures_of(start_bench(zones, "produce", "other", 100)))
    runs = {"direct": [], "bucket": []}
    with through_the_bucket(zones):
        for _ in range(ROUNDS):
            for topic, found in runs.items():
                found.append(measure(zones, topic))
                show(topic, found[-1])
    direct, bucket = (
        {key: statistics.median(run[key] for run in found) for key in found[0]}
        for found in runs.values()
    )
    show("direct, medians", direct)
    show("bucket, medians", bucket)
    put, get = (
        1000 * statistics.median(one for proxy in zones.proxies for one in proxy.seconds[operation])
        for operation in ("put", "get")
    )
    show("the store's medians", {"PUT": put, "GET": get})
    # The store's own time varies with the machine. The median record waits for half a window.
    assert bucket["p50"] < WINDOW_MS / 2 + put + get + 75
    assert bucket["p99"] < WINDOW_MS + put + get + 150
    # It never waits for the store, but shares the processors with it.
    assert bucket["other topic's p99"] < direct["other topic's p99"] + 30
    assert bucket["processor ms per MiB"] < 1.5 * direct["processor ms per MiB"]


def test_at_the_full_rate_few_bytes_pass_between_the_nodes_and_few_puts_are_made(zones):
    with through_the_bucket(zones):
        before = zones.traffic()
        figures_of(start_bench(zones, "produce", "bucket", CLUSTER_RATE, *NEVER_WAITING))
        after = zones.traffic()
    check_traffic(before, after, CLUSTER_RATE * KIB * RUN_SECONDS)


def run_librdkafka(zones, topic, config):
    latencies, value = [], bytes(KIB)

    def delivered(error, message):
        assert not error, error
        latencies.append(1000 * message.latency())

    producer = Producer({"bootstrap.servers": zones.bootstrap, "log_level": 0, **config})
    producer.list_topics(topic, SECONDS)
    began = time.monotonic()
    for number in range(CLIENT_RATE * RUN_SECONDS):
        if number % 32 == 0:
            producer.poll(0)
            time.sleep(max(0, began + number / CLIENT_RATE - time.monotonic()))
        producer.produce(topic, value, str(number), on_delivery=delivered)
    assert producer.flush(SECONDS) == 0
    cuts = statistics.quantiles(latencies, n=100)
    rate = len(latencies) * KIB / MIB / (time.monotonic() - began)
    figures = {"MiB/s": rate, "p50": cuts[49], "p99": cuts[98]}
    show(f"librdkafka, topic {topic}, {config}", figures)
    return figures["p50"]


def run_like_java(zones, batch, linger):
    options = ["--batch-bytes", batch, "--linger", linger]
    figures = figures_of(start_bench(zones, "keyed", "narrow", CLIENT_RATE, *options))
    show(f"like Java, topic narrow, batch.size={batch}, linger.ms={linger}", figures)
    return figures["p50"]


def test_the_guide_s_advice_shortens_the_wait_of_producers(zones):
    lingering = {"linger.ms": 100}
    idempotent = lingering | {"enable.idempotence": True}
    with through_the_bucket(zones):
        pairs = [
            (run_like_java(zones, "16KiB", "5ms"), run_like_java(zones, "256KiB", "100ms")),
            (run_librdkafka(zones, "bucket", {}), run_librdkafka(zones, "bucket", lingering)),
            tuple(run_librdkafka(zones, topic, idempotent) for topic in ("bucket", "narrow")),
        ]
    assert all(advised < other / 2 for other, advised in pairs), pairs
