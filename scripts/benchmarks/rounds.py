"""Gives the contenders a load by turns, and keeps the results after every round."""

import contextlib
import os
import statistics
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from benchmarks import librdkafka, warmup
from benchmarks.contenders import Contender, Deployment, ForeignBroker
from benchmarks.harness import BenchmarkError
from benchmarks.loads import BURST_SECONDS, SLOW_VOLUME_MEGABYTES, Limit, Load, Scenario
from benchmarks.results import LoadResult, Results, Round, Sample
from benchmarks.scenarios import NEED_LIBRDKAFKA, Runner
from benchmarks.topics import Topic

WARM_UP_SECONDS, MAX_WARM_UP_PARTITIONS = 1.5, 100
# Their runs take long, and each begins anew.
WITHOUT_WARM_UP = (Scenario.FAILOVER, Scenario.RETENTION, Scenario.RESTART)


@dataclass
class Entrant:
    """A contender during one load."""

    contender: Contender
    deployment: Deployment
    load: Load
    # The topic of all rounds, if the load keeps one.
    topic: Topic | None = None


def rotated(names: list[str], number: int) -> list[str]:
    """Another contender begins each round, so that none always has the same place."""
    first = number % len(names) if names else 0
    return names[first:] + names[:first]


@contextlib.contextmanager
def noting_failure(result: LoadResult, name: str) -> Iterator[None]:
    """A contender that fails leaves the load; the others go on."""
    try:
        yield
    except (BenchmarkError, OSError) as error:
        result.failed.setdefault(name, str(error))
        print(f"{result.name}, {name}: {error}", file=sys.stderr)


@dataclass
class Comparison:
    runner: Runner
    runs: int
    warm_ups: int
    results: Results
    save: Callable[[], None]
    limit_seconds: float | None = None
    burst_seconds: float = BURST_SECONDS
    # By contender, the nodes that serve all loads.
    kept: dict[str, Deployment] = field(default_factory=dict)

    @contextlib.contextmanager
    def warmed(self, contender: Contender, loads: list[Load], max_seconds: float) -> Iterator[None]:
        """Keeps the contender's nodes running, after short runs of the loads that it will get."""
        loads = [it for it in loads if not it.on_slow_volume and not self.skips(contender, it)]
        with contender.deployed(self.runner.nodes, loads) as deployment:
            is_warm = any(it.bootstrap == deployment.bootstrap for it in self.kept.values())
            self.kept[contender.name] = deployment
            if not is_warm:
                self.warm_up(contender, loads, max_seconds)
            yield

    def warm_up(self, contender: Contender, loads: list[Load], max_seconds: float) -> None:
        # A load that fails here is left out; its own rounds then report the failure.
        failures = LoadResult("warm-up", "")
        with contextlib.ExitStack() as stack:
            entrants = []
            for load in (it for it in loads if it.scenario not in WITHOUT_WARM_UP):
                small = replace(load, partitions=min(load.partitions, MAX_WARM_UP_PARTITIONS))
                with noting_failure(failures, load.name):
                    entrants.append(stack.enter_context(self.entered(contender, small)))

            def one_pass() -> list[Sample]:
                print(f"{contender.name}: warm-up", file=sys.stderr)
                samples = []
                for entrant in (it for it in entrants if it.load.name not in failures.failed):
                    with noting_failure(failures, entrant.load.name):
                        samples.append(self.turn(entrant, is_warm_up=True))
                if entrants and not samples:
                    raise BenchmarkError(f"{contender.name} has failed in every load")
                return samples

            if entrants and isinstance(contender, ForeignBroker):
                verdict = warmup.until_steady(one_pass, max_seconds)
                self.results.setup[f"warm-up of {contender.name}"] = verdict
            else:
                one_pass()

    def measure(self, load: Load, contenders: list[Contender]) -> None:
        result = LoadResult(load.name, load.suite, load.limit.value if load.limit else None)
        result.skipped = {it.name: why for it in contenders if (why := self.skips(it, load))}
        self.results.loads.append(result)
        warm_ups = 0 if load.scenario in WITHOUT_WARM_UP else self.warm_ups
        runs = 1 if load.scenario is Scenario.RETENTION else self.runs
        with contextlib.ExitStack() as stack:
            entrants = {}
            for contender in contenders:
                if contender.name not in result.skipped:
                    # Two guards: the outer one notes a failure of the teardown.
                    stack.enter_context(noting_failure(result, contender.name))
                    with noting_failure(result, contender.name):
                        entering = self.entered(contender, self.paced(load, contender.name))
                        entrants[contender.name] = stack.enter_context(entering)
            for number in range(-warm_ups, runs):
                stage = f"round {number + 1}" if number >= 0 else "warm-up"
                print(f"{load.name}: {stage}", file=sys.stderr)
                samples = {}
                for name in rotated([it for it in entrants if it not in result.failed], number):
                    with noting_failure(result, name):
                        samples[name] = self.turn(entrants[name], number < 0, number == runs - 1)
                if number >= 0 and samples:
                    result.rounds.append(Round(samples))
                    self.save()
                    with noting_failure(result, "the machine's limit"):
                        result.rounds[-1].limit = self.limit(load, samples)
                self.save()

    def top_rates(self, load: Load, name: str) -> list[float]:
        earlier = [it for it in self.results.loads if it.name == load.half_of]
        return [sample.rate for it in earlier for sample in it.samples(name)]

    def paced(self, load: Load, name: str) -> Load:
        rates = self.top_rates(load, name)
        return replace(load, rate=round(statistics.median(rates) / 2)) if rates else load

    def skips(self, contender: Contender, load: Load) -> str | None:
        if load.scenario in NEED_LIBRDKAFKA and not librdkafka.is_installed():
            return "it needs librdkafka: make setup-tests, and run this with .venv/bin/python"
        if load.half_of and not self.top_rates(load, contender.name):
            return f"it needs the rate of {load.half_of!r}"
        return contender.reason_to_skip(load)

    @contextlib.contextmanager
    def entered(self, contender: Contender, load: Load) -> Iterator[Entrant]:
        with contextlib.ExitStack() as stack:
            is_alone = load.on_slow_volume or load.scenario is Scenario.RESTART
            kept = None if is_alone else self.kept.get(contender.name)
            deployment = kept or stack.enter_context(contender.deployed(self.runner.nodes, [load]))
            entrant = Entrant(contender, deployment, load)
            if load.keeps_topic:
                topic = self.runner.topic(deployment, load, contender.topic_configs)
                entrant.topic = stack.enter_context(topic)
                if load.scenario is Scenario.READ_BACK:
                    self.runner_of(load).write_backlog(entrant.topic, load)
            yield entrant

    def runner_of(self, load: Load) -> Runner:
        return self.runner.shortened(self.burst_seconds) if load.suite == "bursts" else self.runner

    def turn(self, entrant: Entrant, is_warm_up: bool, is_last: bool = False) -> Sample:
        runner, deployment, load = self.runner_of(entrant.load), entrant.deployment, entrant.load
        if is_warm_up:
            runner = runner.shortened(WARM_UP_SECONDS)
        with contextlib.ExitStack() as stack:
            topic = entrant.topic or stack.enter_context(
                runner.topic(deployment, load, entrant.contender.topic_configs)
            )
            # No contender pays for the dirty pages of the one before it.
            os.sync()
            sample = runner.run(deployment, load, topic)
            # Runs at a fixed rate continue each other, so that they meet the flushes of a long one.
            is_continued = sample.target_rate and load.keeps_topic and not is_last
            # After a failover, the process of a foreign broker's killed node is unknown.
            pays = load.suite != "bursts" and load.scenario is not Scenario.FAILOVER
            if not pays or is_warm_up or is_continued or not sample.produced_bytes:
                return sample
            return runner.flush(deployment, sample)

    def limit(self, load: Load, samples: dict[str, Sample]) -> float | None:
        if load.limit is None:
            return None
        if load.limit is Limit.VOLUME:
            return SLOW_VOLUME_MEGABYTES
        os.sync()
        runner = self.runner_of(load)
        seconds = self.limit_seconds or runner.seconds
        if load.limit is Limit.SYNC:
            return runner.generator.sync_limit(seconds)
        if load.limit is Limit.STREAM:
            return runner.generator.stream_limit(seconds)
        produced = max(it.produced_bytes for it in samples.values())
        return runner.generator.append_limit(load, runner.nodes, produced, seconds)
