"""The soak on servers with ThreadSanitizer, and the proof that it tells races from their guards."""

import contextlib
import http.client
import os
import pathlib
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from broker import SERVER
from certificates import Authority
from cluster import say
from kafka_wire import Closed
from load import setting
from soak.checks import require
from soak.loads import PARTITIONS, Load
from soak.run import Soak
from tiering import as_options

pytestmark = pytest.mark.races

SOURCES = pathlib.Path(__file__).with_name("races")
SECONDS = setting("CHRONIK_RACE_SECONDS", 150)
# For a server that is twenty times slower.
SETTINGS = ["raft.election.timeout.ms=3s", "raft.heartbeat.interval.ms=600ms"]
OVERTIME_SECONDS = 1_200
PATHS = [
    "/metrics", "/readyz/replicas", "/admin/cluster/health", "/admin/cluster/partitions",
    "/api/v1/overview", "/api/v1/nodes", "/api/v1/topics", "/api/v1/topics/events",
    "/api/v1/groups", "/api/v1/group?id=events", "/api/v1/tiering", "/api/v1/recovery-points",
    "/api/v1/group?id=jobs", "/admin/links/standby", "/admin/tables",
]
# Work in the background, which the clients' progress does not prove.
COUNTERS = ["chronik_cleaner_passes_total", "chronik_tiering_uploaded_bytes_total",
            "chronik_remote_fetched_bytes_total", "chronik_recovery_points_total",
            "chronik_share_group_dead_letters_total", "chronik_share_group_redeliveries_total",
            "chronik_balancer_moves_total"]


class Sanitizer:
    """Each process writes its reports to a file of its own, and goes on."""

    def __init__(self, directory):
        self.directory, library = directory, directory / "annotations.so"
        command = ["clang", "-O2", "-shared", "-fPIC", "-o", library, SOURCES / "annotations.c"]
        subprocess.run(command, check=True)
        self.wrapper = ["env", f"LD_PRELOAD={library}",
                        f"TSAN_OPTIONS=verbosity=1 exitcode=0 log_path={directory}/tsan"]

    def logs(self):
        return "".join(path.read_text(errors="replace") for path in self.directory.glob("tsan.*"))

    def processes(self):
        return self.logs().count("Running under ThreadSanitizer")

    def reports(self):
        found = [part for part in self.logs().split("=" * 18) if ": ThreadSanitizer:" in part]
        return subprocess.check_output(["swift", "demangle", "--simplified"], text=True,
                                       input="".join(found)).strip()


class Monitor(Load):
    """Reads admin routes, console routes and the oldest tiered records, node by node."""

    def __init__(self, cluster):
        super().__init__(cluster, "monitor")
        self.asked, self.unanswered = 0, set(PATHS)
        self.repeat(self.read, self.writing, 0.3)

    def read(self):
        turn, place = divmod(self.asked, len(PATHS))
        self.asked += 1
        node = self.cluster.nodes[turn % len(self.cluster.nodes)]
        with contextlib.suppress(OSError, Closed, http.client.HTTPException):
            if node.ask(PATHS[place])[0] == 200:
                self.unanswered.discard(PATHS[place])
                self.done += 1
            with node.reader() as reader:
                _, oldest, _ = reader.watermarks("archive", place % PARTITIONS)
                reader.fetch("archive", place % PARTITIONS, oldest, max_bytes=16 << 10)

    def finish(self):
        self.stop_writing()


class CoveringSoak(Soak):
    """Goes on until it has seen every kind of fault, route and background work."""

    def start(self):
        super().start()
        self.monitor, self.idle = Monitor(self.cluster), set(COUNTERS)
        self.loads.append(self.monitor)

    def goes_on(self, faults):
        for node in self.cluster.nodes:
            self.idle -= {name for (name, _), value in node.metrics().items() if value > 0}
        missing = {kind.__name__ for kind in faults.kinds} - self.fault_counts.keys()
        missing |= self.idle | self.monitor.unanswered
        if not missing:
            return super().goes_on(faults)
        say(f"not seen yet: {sorted(missing)}")
        require(self.elapsed < self.seconds + OVERTIME_SECONDS, f"never seen: {sorted(missing)}")
        return True


def low_priority_producer(config):
    """An idempotent producer of librdkafka spins while it waits for responses. At normal priority
    it takes the processors from servers this slow, and so waits ever longer."""
    # On Linux a priority belongs to one thread, and new threads inherit it.
    with ThreadPoolExecutor(1, initializer=os.nice, initargs=(19,)) as pool:
        return pool.submit(Producer, config).result()


@pytest.fixture
def light_load(monkeypatch):
    """The soak's full load overloads four instrumented servers on two processors."""
    monkeypatch.setattr(Load, "slowdown", 8)
    monkeypatch.setattr("soak.loads.Producer", low_priority_producer)


@pytest.fixture(scope="module")
def probe(tmp_path_factory):
    program = tmp_path_factory.mktemp("probe") / "probe"
    command = ["swiftc", "-sanitize=thread", "-use-ld=lld", "-o", program, SOURCES / "Probe.swift"]
    subprocess.run(command, check=True)
    return program


@pytest.mark.parametrize("scenario", ["mutex", "pthread-mutex", "atomic", "tasks", "lazy-global",
                                      "last-release", "racing-property", "racing-memory"])
def test_the_sanitizer_reports_races_and_nothing_else(probe, tmp_path, scenario):
    sanitizer = Sanitizer(tmp_path)
    subprocess.run([*sanitizer.wrapper, probe, scenario], check=True, timeout=120)
    reports = sanitizer.reports()
    assert sanitizer.processes() == 1
    assert " race " in reports if scenario.startswith("racing") else not reports, reports


@pytest.mark.event_loops(4)
@pytest.mark.usefixtures("light_load")
def test_three_nodes_under_load_and_faults_have_no_race(cluster_factory, network_factory, bucket,
                                                        tmp_path):
    is_instrumented = b"tsan.module_ctor" in pathlib.Path(SERVER).read_bytes()
    assert is_instrumented, f"{SERVER} has no ThreadSanitizer: run `make test-races`"
    seed, sanitizer = setting("CHRONIK_SEED", 0), Sanitizer(tmp_path)
    say(f"CHRONIK_SEED={seed}; the sanitizer writes to {tmp_path}/tsan.*")
    network, authority = network_factory(seed=seed), Authority(tmp_path)
    hosts = ",".join(f"IP:{network.raft_host(number)}" for number in (1, 2, 3))
    identity = authority.issue("/CN=node", usage="serverAuth,clientAuth", hosts=hosts)
    cluster = cluster_factory(network=network, options=as_options([
        *SETTINGS, f"raft.tls.cert.file={identity.certificate}",
        f"raft.tls.key.file={identity.key}", f"raft.tls.ca.file={authority.certificate}"]))
    source = cluster_factory(count=1)
    nodes = cluster.nodes + source.nodes
    for node in nodes:
        node.wrapper = sanitizer.wrapper
    try:
        CoveringSoak(cluster, source, bucket, seed, SECONDS).run()
        assert [node.terminate(180) for node in nodes] == [0, 0, 0, 0]
    finally:
        # Also after a finding, which a race may explain.
        if reports := sanitizer.reports():
            pytest.fail(reports)
    assert all("event-loops=4" in node.log() for node in nodes)
    assert sanitizer.processes() == sum(node.incarnation for node in nodes)
