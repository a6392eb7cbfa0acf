"""One soak: alternates faults and recoveries, samples resources, and gives the verdict."""

import collections
import contextlib
import os
import pathlib
import random
import time

from cluster import say, stand_alone
from load import setting
from soak import growth, schemas
from soak.balancer import Moved
from soak.checks import require
from soak.faults import Faults, restarted_nodes
from soak.iceberg import Ledger
from soak.jobs import Queue
from soak.loads import MIB, SECONDS, Churn, Stream, Table, Transactions
from soak.mirror import Mirror
from soak.store_relay import StoreRelay
from soak.web import Web, http_address
from tiering import as_options, file_bytes, wait_for_no_problem

# Limits that the load reaches within minutes, so that what still grows afterwards is a leak.
SETTINGS = {
    "memory.bytes": "64MiB",
    "wal.total.bytes": "32MiB",
    "wal.file.bytes": "4MiB",
    "log.segment.bytes": "256KiB",
    "log.retention.check.interval.ms": "2s",
    "log.cleaner.backoff.ms": "2s",
    "log.scrub.interval.ms": "10m",
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "offsets.retention.minutes": "5m",
    # Shorter than the time between two restarts of a node, which begin the interval anew.
    "offsets.retention.check.interval.ms": "20s",
    "transaction.state.log.num.partitions": 3,
    "producer.id.expiration.ms": "10m",
    # Deleted topics must be gone within the run, or their replicas would look like a leak.
    "undo.retention.ms": "1m",
    "object.store.upload.bytes": "1MiB",
    "object.store.upload.interval.ms": "10s",
    "object.store.recovery.interval.ms": "30s",
    "object.store.recovery.points": 3,
    "object.store.takeover.silence.ms": "30s",
    "group.share.min.heartbeat.interval.ms": "1s",
    "group.share.heartbeat.interval.ms": "1s",
    "group.share.min.record.lock.duration.ms": "5s",
    "link.sync.interval.ms": "1s",
}
SOURCE_SETTINGS = ["offsets.topic.num.partitions=1", "log.retention.check.interval.ms=2s"]
# The logs of the internal topics shrink by segments of 16 MiB, which this load fills in an hour.
# In a shorter run they look like growth.
VERDICT_SECONDS = 7_200
SAMPLES = 720
# The longest time between two faults.
CALM_SECONDS = setting("CHRONIK_SOAK_CALM_SECONDS", 40)


def thread_names(process):
    for task in (process / "task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            yield (task / "comm").read_text().strip()


def resources(node):
    process = pathlib.Path(f"/proc/{node.process.pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    files = {os.path.join(folder, name)
             for folder, _, names in os.walk(node.data_dir.resolve() / "topics") for name in names}
    return {
        "memory": int(status["RssAnon"].split()[0]) << 10,
        "descriptors": growth.uncached_descriptors(node.open_paths(), files),
        "files": len(files),
        "threads": growth.counted_threads(thread_names(process)),
        "disk": file_bytes(node.data_dir),
    }


def bytes_beside_tables(bucket):
    """The table's folder has a check of its own, and too many files to list for each sample."""
    top = bucket.client.list_objects_v2(Bucket=bucket.name, Prefix=bucket.prefix, Delimiter="/")
    folders = {one["Prefix"].removeprefix(bucket.prefix) for one in top.get("CommonPrefixes", [])}
    sizes = [size for folder in folders - {"tables/"} for size in bucket.sizes(folder).values()]
    return sum(sizes) + sum(one["Size"] for one in top.get("Contents", []))


def start_loads(cluster, source, bucket, seed, seconds):
    return [
        # Each recovery waits for a commit. In a long run, one per second would leave more files
        # than the S3 server can list.
        Ledger(cluster, "ledger", bucket, lag_seconds=1 if seconds < 60 else 5),
        Web(cluster, "web"),
        Moved(cluster, "moved", seed),
        Stream(cluster, "events", "consumer", "none", retention_bytes=16 * MIB,
               segment_bytes=2 * MIB),
        # Its consumer is further behind than the disks reach, and so reads from the bucket.
        Stream(cluster, "archive", "classic", "lz4", lag=9_000, retention_bytes=16 * MIB,
               segment_bytes=MIB // 2, remote_storage_enable="true", local_retention_bytes=MIB),
        Transactions(cluster, "payments", seed),
        Table(cluster, "accounts", seed),
        Churn(cluster, "churn"),
        Queue(cluster, "jobs"),
        Mirror(cluster, "mirrored", source),
        schemas.Schemas(cluster, "schemas", seed),
    ]


class Soak:
    """`source` is a cluster of one node on loopback, which becomes the source of the link."""

    def __init__(self, cluster, source, bucket, seed, seconds):
        (self.source,) = stand_alone(source).nodes
        self.cluster, self.bucket, self.seed, self.seconds = cluster, bucket, seed, seconds
        self.random = random.Random(seed)
        self.samples = collections.defaultdict(list)
        self.totals = collections.defaultdict(list)
        self.fault_counts = collections.Counter()
        self.loads, self.relays = [], []
        self.began = self.next_sample = 0

    @property
    def elapsed(self):
        return time.monotonic() - self.began

    def run(self):
        """Raises a finding, or returns what grows."""
        try:
            self.start()
            faults = Faults(self.cluster, self.source, self.relays, self.random)
            # Short runs get short faults, so that they see several.
            scale = min(1, self.seconds / 300)
            while self.goes_on(faults):
                self.watch(self.random.uniform(CALM_SECONDS / 4, CALM_SECONDS) * scale)
                fault = faults.draw()
                with fault() as target:
                    self.say(f"{fault.__name__}: {target}")
                    self.watch(self.random.uniform(1, 20) * scale)
                self.fault_counts[fault.__name__] += 1
                self.recover()
            # The table's last commit takes longest, and comes while the other loads finish.
            for load in self.loads:
                load.writing.set()
            for load in reversed(self.loads):
                load.finish()
                load.check()
            self.compare_replicas()
            return self.verdict()
        finally:
            for load in self.loads:
                load.stop()
            for relay in self.relays:
                relay.close()

    def goes_on(self, faults):
        return self.elapsed < self.seconds

    def start(self):
        settings = as_options(f"{key}={value}" for key, value in SETTINGS.items())
        for node in self.cluster.nodes:
            relay = StoreRelay(self.cluster.network.gateway(node.number), self.bucket.endpoint)
            self.relays.append(relay)
            registry = f"{self.cluster.network.client_host(node.number)}:{schemas.PORT}"
            node.start(*settings, "--schema-registry-addr", registry,
                       "--set", f"http.addr={http_address(node)}",
                       *self.bucket.options(relay.endpoint))
        self.source.address = f"{self.cluster.network.shared_host()}:9092"
        self.source.start(*as_options(SOURCE_SETTINGS))
        self.wait_healthy()
        self.loads = start_loads(self.cluster, self.source, self.bucket, self.seed, self.seconds)
        # The first fault must meet running clients, and records that it could lose.
        for load in self.loads:
            load.wait(lambda load=load: load.done, "begins")
        self.began = time.monotonic()

    def say(self, text):
        work = " ".join(f"{load.name}={load.done}" for load in self.loads)
        say(f"{self.elapsed:7.0f} s  {text}  [{work}]")

    def watch(self, seconds):
        end = self.elapsed + seconds
        while self.elapsed < end:
            self.check()
            time.sleep(0.2)

    def check(self):
        for load in self.loads:
            load.check()
        if self.elapsed < self.next_sample:
            return
        self.next_sample = self.elapsed + max(5, self.seconds / SAMPLES)
        for load in self.loads:
            self.totals[load.name].append(load.done)
            for resource, size in load.sizes().items():
                self.samples[resource].append(size)
        self.samples["bucket", "disk"].append(bytes_beside_tables(self.bucket))
        groups = 0
        for node in self.cluster.up:
            process_age = time.monotonic() - node.started_at
            has_restarts = node in restarted_nodes(self.cluster)
            for kind, value in resources(node).items():
                # The list exists even if it stays empty, so that the verdict reports that.
                samples = self.samples[str(node), kind]
                if not has_restarts or growth.is_comparable(kind, process_age):
                    samples.append(value)
            # As a monitoring system would; a node that is starting refuses.
            with contextlib.suppress(OSError):
                groups += node.ask("/metrics")[1].count("\nkafka_consumergroup_members{")
        self.samples["cluster", "groups"].append(groups)

    def wait_healthy(self):
        for node in (*self.cluster.nodes, self.source):
            node.wait_ready(SECONDS)
        self.cluster.wait_healthy(SECONDS)

    def recover(self):
        """After each fault the cluster is whole again, and every load goes on."""
        self.wait_healthy()
        before = [load.done for load in self.loads]
        for load, progress in zip(self.loads, before, strict=True):
            self.wait_for_more(load, progress)
        self.compare_replicas()
        for node in self.cluster.nodes:
            wait_for_no_problem(node)
        crashes = self.cluster.crashes() + self.source.cluster.crashes()
        require(not crashes, f"a node crashed: {crashes[:3]}")

    def wait_for_more(self, load, progress):
        load.wait(lambda: self.check() or load.done > progress, "goes on")

    def compare_replicas(self):
        for load in self.loads:
            for check in load.checks if isinstance(load, Stream) else []:
                for node in self.cluster.nodes:
                    load.compare(node, check)

    def verdict(self):
        self.say(f"no finding in {self.fault_counts.total()} faults: {dict(self.fault_counts)}")
        if self.seconds < VERDICT_SECONDS:
            say(f"a run of less than {VERDICT_SECONDS} s gives no verdict on growth")
            return []
        found = [f"{name} slows down" for name, totals in self.totals.items()
                 if growth.slows_down(totals)]
        for (subject, kind), samples in self.samples.items():
            if len(samples) < growth.FEWEST_SAMPLES:
                found.append(f"{kind} of {subject} has too few samples for a verdict; "
                             "lower CHRONIK_SOAK_CALM_SECONDS, so that nodes restart more often")
                continue
            trend = growth.trend(kind, samples)
            unit, name = (MIB, " MiB") if kind in ("memory", "disk") else (1, "")
            medians = " ".join(f"{median / unit:8.1f}" for median in trend.medians)
            say(f"{subject:7} {kind + name:12} {medians}  {'GROWS' if trend.grows else 'steady'}")
            if trend.grows:
                found.append(f"{kind} of {subject} grows")
        return found
