"""How one run of each kind of load goes."""

import contextlib
import os
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from operator import add

from benchmarks import librdkafka, topics
from benchmarks.contenders import Deployment, wait_until
from benchmarks.generator import Generator
from benchmarks.harness import BenchmarkError
from benchmarks.loads import Load, Scenario
from benchmarks.results import Sample
from benchmarks.topics import Topic
from benchmarks.usage import counters, metered

# Every contender gets the same backlog to read: this many records per second of a run.
BACKLOG_RATE = 200_000
NEED_LIBRDKAFKA = (Scenario.TLS, Scenario.TRANSACTIONS, Scenario.RETENTION)
LAGGING_GROUPS = 4
# The node is killed in the middle of this run, and then misses a backlog of that many seconds.
FAILOVER_SECONDS, MISSED_SECONDS = 4, 2.5
METADATA_INTERVAL_SECONDS = 0.1


def measured(deployment: Deployment, work: Callable[[], Sample]) -> Sample:
    with metered(deployment.pids()) as usage:
        sample = work()
    if sample.records == 0 or sample.seconds <= 0:
        raise BenchmarkError("the run was too short to measure: give more --seconds")
    return replace(sample, **vars(usage))


def retention_configs(total_bytes: int, replicas: int) -> list[str]:
    """Divides the retained bytes among the replicas of all partitions, in eight segments each."""
    retained = total_bytes // replicas
    segment = min(max(retained // 8, 1 << 20), 1 << 30)
    return [f"retention.bytes={retained}", f"segment.bytes={segment}", "file.delete.delay.ms=0"]


@dataclass(frozen=True)
class Runner:
    generator: Generator
    nodes: int
    seconds: float
    sustained_seconds: float
    retention_bytes: int

    def shortened(self, seconds: float) -> "Runner":
        return replace(self, seconds=min(seconds, self.seconds))

    @contextlib.contextmanager
    def topic(self, deployment: Deployment, load: Load, configs: list[str]) -> Iterator[Topic]:
        """A new topic. Its name is random, so none of a foreign broker's own is ever deleted."""
        name = f"chronik-benchmark-{uuid.uuid4().hex[:12]}"
        topic = Topic(deployment.bootstrap, name, tuple(configs))
        if load.scenario is Scenario.RETENTION:
            replicas = load.partitions * self.nodes
            configs = retention_configs(self.retention_bytes, replicas) + configs
        try:
            topics.create(topic, load.partitions, self.nodes, configs)
            self.generator.touch_partitions(topic, load)
            yield topic
        except BaseException:
            # The first error is the one to report.
            with contextlib.suppress(BenchmarkError):
                topics.delete(topic)
            raise
        topics.delete(topic)
        deployment.wait_until_deleted(topic.name)

    def run(self, deployment: Deployment, load: Load, topic: Topic) -> Sample:
        generator, seconds, rate = self.generator, self.seconds, self.generator.rate(load)
        match load.scenario:
            case Scenario.KEYED:
                sample = measured(deployment, lambda: generator.keyed(topic, load, seconds))
            case Scenario.PRODUCE:
                sample = measured(deployment, lambda: generator.produce(topic, load, seconds))
            case Scenario.TLS:
                if not deployment.tls or not rate:
                    raise BenchmarkError("this load needs a TLS listener and a rate")
                with librdkafka.round_trip(deployment.tls, topic, load, rate, seconds) as run:
                    sample = measured(deployment, run)
            case Scenario.TRANSACTIONS:
                with librdkafka.transactions(topic, load, rate, seconds) as run:
                    sample = measured(deployment, run)
            case Scenario.BESIDE_LAGGING_GROUPS:
                sample = self.beside_lagging_groups(deployment, load, topic)
            case Scenario.RETENTION:
                sample = self.sustain(deployment, load, topic)
            # The remaining loads have no rate to keep up with.
            case Scenario.LAGGING_GROUPS:
                return measured(deployment, self.lagging_groups(topic, load))
            case Scenario.READ_BACK:
                read = self.repeated(lambda: generator.consume(topic, load.partitions))
                return measured(deployment, read)
            case Scenario.RESTART:
                return self.restart(deployment, load, topic)
            case Scenario.FAILOVER:
                return self.fail_over(deployment, load, topic)
        return replace(sample, target_rate=rate)

    def write_backlog(self, topic: Topic, load: Load) -> None:
        rate = min(BACKLOG_RATE, self.generator.max_rate or BACKLOG_RATE)
        self.generator.fill(topic, load, max(1, round(rate * self.seconds)))
        os.sync()

    def flush(self, deployment: Deployment, sample: Sample) -> Sample:
        """Adds the cost of the bytes that the broker has left to write."""
        began = time.monotonic()
        with deployment.flushed() as usage:
            seconds = time.monotonic() - began
        return replace(
            sample,
            processor_seconds=list(map(add, sample.processor_seconds, usage.processor_seconds)),
            disk_bytes=list(map(add, sample.disk_bytes, usage.disk_bytes)),
            flush_seconds=0 if sample.target_rate else seconds,
        )

    def repeated(self, read: Callable[[], Sample]) -> Callable[[], Sample]:
        """A run that reads a backlog again and again, until its time is up."""

        def run() -> Sample:
            sample, end = Sample(0, 0), time.monotonic() + self.seconds
            while time.monotonic() < end:
                one = read()
                sample.records += one.records
                sample.seconds += one.seconds
            return sample

        return run

    def lagging_groups(self, topic: Topic, load: Load) -> Callable[[], Sample]:
        """Writes a backlog, and returns the run in which the groups read it."""
        replace(self, seconds=self.seconds / 2).write_backlog(topic, load)
        return self.repeated(lambda: self.generator.consume_in_groups(topic, LAGGING_GROUPS))

    def beside_lagging_groups(self, deployment: Deployment, load: Load, topic: Topic) -> Sample:
        """Without usage, which is mostly the groups'."""
        configs = list(topic.configs)
        with self.topic(deployment, load, configs) as backlog, ThreadPoolExecutor(1) as thread:
            reading = thread.submit(self.lagging_groups(backlog, load))
            sample = self.generator.keyed(topic, load, self.seconds)
            reading.result()
        return sample

    def restart(self, deployment: Deployment, load: Load, topic: Topic) -> Sample:
        """A standalone node is ready once it leads every partition."""
        with deployment.flushed():
            began = time.monotonic()
        seconds = time.monotonic() - began
        used = counters(deployment.pids()).processor_seconds
        wait_until(lambda: topics.has_leaders(topic), "a partition has no leader", 1)
        return Sample(load.partitions, seconds, processor_seconds=used, start_seconds=seconds)

    def fail_over(self, deployment: Deployment, load: Load, topic: Topic) -> Sample:
        """Kills a node under load, writes a backlog without it, and starts it again."""

        def wait_until_in_sync(replicas: int) -> None:
            wait_until(
                lambda: topics.in_sync_counts(topic) == {replicas},
                f"not every partition has {replicas} replicas in sync",
                METADATA_INTERVAL_SECONDS,
            )

        wait_until_in_sync(self.nodes)
        with ThreadPoolExecutor(1) as thread:
            producing = thread.submit(self.generator.stalled, topic, load, FAILOVER_SECONDS)
            time.sleep(FAILOVER_SECONDS / 2)
            with deployment.without_one_node():
                sample = producing.result()
                replace(self, seconds=MISSED_SECONDS).write_backlog(topic, load)
                wait_until_in_sync(self.nodes - 1)
                restarted = time.monotonic()
        wait_until_in_sync(self.nodes)
        return replace(sample, rejoin_seconds=time.monotonic() - restarted)

    def sustain(self, deployment: Deployment, load: Load, topic: Topic) -> Sample:
        seconds = self.sustained_seconds
        sample = measured(deployment, lambda: self.generator.produce(topic, load, seconds))
        if librdkafka.log_start_offset(topic) == 0:
            raise BenchmarkError(
                "retention deleted nothing: lower --retention-mib, or set the broker's"
                " log.retention.check.interval.ms to 1000"
            )
        return sample
