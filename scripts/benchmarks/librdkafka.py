"""The loads of a real client: librdkafka, through the Python package that the tests use."""

import contextlib
import importlib
import importlib.util
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from benchmarks.contenders import TLSListener
from benchmarks.harness import BenchmarkError
from benchmarks.loads import Load
from benchmarks.results import Sample
from benchmarks.topics import Topic

TIMEOUT_SECONDS = 60
PACING_SECONDS = 0.0005
STAMP_BYTES = 8
LATEST = -1

# A client that is ready; calling it is the run that is measured.
Run = Callable[[], Sample]


def is_installed() -> bool:
    return importlib.util.find_spec("confluent_kafka") is not None


@contextlib.contextmanager
def library() -> Iterator[Any]:
    """Imported late, because the other loads need no package."""
    kafka = importlib.import_module("confluent_kafka")
    try:
        yield kafka
    except (kafka.KafkaException, BufferError) as error:
        raise BenchmarkError(f"librdkafka: {error!r}") from error


def settings(bootstrap: str) -> dict[str, object]:
    return {"bootstrap.servers": bootstrap, "socket.nagle.disable": True, "log_level": 0}


def fillers(load: Load) -> list[bytes]:
    """What follows the time in a value. Half of it is random, so it compresses to about half."""
    generator, size = random.Random(1), load.record_bytes - STAMP_BYTES
    return [generator.randbytes(size // 2).ljust(size, b"\0") for _ in range(1_000)]


def sample(load: Load, records: int, began: int, latencies: list[int]) -> Sample:
    seconds, ordered = (time.monotonic_ns() - began) / 1e9, sorted(latencies)
    shares = {"p50": 0.5, "p99": 0.99}
    times = {name: ordered[int(it * len(ordered))] / 1e6 for name, it in shares.items()}
    return Sample(records, seconds, records * load.record_bytes, times | {"max": ordered[-1] / 1e6})


def exchange(
    producer: Any, consumer: Any, topic: str, load: Load, records: int, rate: float
) -> Sample:
    """Sends to the partitions in turn; latency is from each record's due time to the consumer."""
    values, latencies = fillers(load), list[int]()
    began = time.monotonic_ns()
    deadline = time.monotonic() + records / rate + TIMEOUT_SECONDS
    is_cancelled = threading.Event()

    def consume() -> None:
        while len(latencies) < records and not is_cancelled.is_set():
            if (message := consumer.poll(0.1)) is not None and not message.error():
                due = int.from_bytes(message.value()[:STAMP_BYTES])
                latencies.append(time.monotonic_ns() - due)

    reader = threading.Thread(target=consume)
    reader.start()
    try:
        for number in range(records):
            due = began + round(number * 1e9 / rate)
            while due > time.monotonic_ns():
                producer.poll(0)
                time.sleep(PACING_SECONDS)
            value = due.to_bytes(STAMP_BYTES) + values[number % len(values)]
            producer.produce(topic, value, partition=number % load.partitions)
        reader.join(deadline - time.monotonic())
    finally:
        is_cancelled.set()
        reader.join()
    if len(latencies) < records:
        raise BenchmarkError(f"librdkafka delivered {len(latencies)} of {records} records")
    return sample(load, records, began, latencies)


@contextlib.contextmanager
def round_trip(
    listener: TLSListener, topic: Topic, load: Load, rate: float, seconds: float
) -> Iterator[Run]:
    """An idempotent producer with lz4, and a consumer that commits every second; both over TLS."""
    common = settings(listener.address)
    common |= {"security.protocol": "SSL", "ssl.ca.location": str(listener.authority)}
    group = {"group.id": topic.name, "auto.commit.interval.ms": 1_000, "fetch.wait.max.ms": 100}
    with library() as kafka, contextlib.closing(kafka.Consumer(common | group)) as consumer:
        producer = kafka.Producer(common | {"enable.idempotence": True, "compression.type": "lz4"})
        ends = [kafka.TopicPartition(topic.name, it, LATEST) for it in range(load.partitions)]
        consumer.assign(consumer.offsets_for_times(ends, TIMEOUT_SECONDS))
        # The handshakes, the producer id and the metadata are not measured.
        producer.list_topics(topic.name, TIMEOUT_SECONDS)
        exchange(producer, consumer, topic.name, load, load.partitions, rate)
        records = max(1, round(rate * seconds))
        yield lambda: exchange(producer, consumer, topic.name, load, records, rate)
        producer.flush(TIMEOUT_SECONDS)


@contextlib.contextmanager
def transactions(topic: Topic, load: Load, rate: float | None, seconds: float) -> Iterator[Run]:
    """One transaction after another, each with a record for every partition."""
    value = bytes(load.record_bytes)

    def commit_one() -> int:
        began = time.monotonic_ns()
        producer.begin_transaction()
        for partition in range(load.partitions):
            producer.produce(topic.name, value, partition=partition)
        producer.commit_transaction(TIMEOUT_SECONDS)
        return time.monotonic_ns() - began

    def run() -> Sample:
        began, latencies = time.monotonic_ns(), [commit_one()]
        while (elapsed := (time.monotonic_ns() - began) / 1e9) < seconds:
            if rate:
                time.sleep(max(0, len(latencies) * load.partitions / rate - elapsed))
            latencies.append(commit_one())
        return sample(load, len(latencies) * load.partitions, began, latencies)

    with library() as kafka:
        producer = kafka.Producer(settings(topic.bootstrap) | {"transactional.id": topic.name})
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.list_topics(topic.name, TIMEOUT_SECONDS)
        commit_one()
        yield run


def log_start_offset(topic: Topic) -> int:
    """Of the topic's first partition."""
    wanted = settings(topic.bootstrap) | {"group.id": topic.name}
    with library() as kafka, contextlib.closing(kafka.Consumer(wanted)) as consumer:
        first = kafka.TopicPartition(topic.name, 0)
        return int(consumer.get_watermark_offsets(first, TIMEOUT_SECONDS)[0])
