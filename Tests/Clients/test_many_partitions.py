"""More written partitions than the server may open files."""

import os
import resource
import shutil
import subprocess

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from broker import Broker
from sizes import sized

PARTITIONS = sized(600, full=10_000)
FILES = sized(512, full=1024)
# Three records in each partition are more than the WAL holds.
VALUE_BYTES = 6_000_000 // PARTITIONS


@pytest.fixture
def limited(tmp_path, monkeypatch):
    popen = subprocess.Popen

    def with_few_files(command, **options):
        return popen(["prlimit", f"--nofile={FILES}", *command], **options)

    monkeypatch.setattr(subprocess, "Popen", with_few_files)
    # It guards against a hang, and this start opens a directory for each partition.
    monkeypatch.setattr("broker.START_SECONDS", 300)
    # The WAL is smaller than what is written, so that partitions are flushed under load too.
    broker = Broker(
        tmp_path / "data", "--set", "wal.total.bytes=16MiB", "--set", "wal.file.bytes=2MiB"
    )
    yield broker.start()
    assert broker.stop() == 0, broker.log[-4_000:]
    shutil.rmtree(broker.data_dir)


def value(partition, number):
    return f"{partition}/{number}/".encode().ljust(VALUE_BYTES, b".")


def write(broker, numbers):
    errors = []
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True})
    for number in numbers:
        for partition in range(PARTITIONS):
            producer.produce(
                "wide",
                value(partition, number),
                partition=partition,
                on_delivery=lambda error, _: errors.append(error),
            )
        assert producer.flush(300) == 0
    assert errors == [None] * PARTITIONS * len(numbers)


def read(broker, count):
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "readers"})
    consumer.assign([TopicPartition("wide", partition, 0) for partition in range(PARTITIONS)])
    found, most_files = {}, 0
    while len(found) < PARTITIONS * count:
        messages = consumer.consume(PARTITIONS // 10, 120)
        assert messages, f"{len(found)} records were read"
        for message in messages:
            assert message.error() is None
            found[message.partition(), message.offset()] = message.value()
        most_files = max(most_files, len(os.listdir(f"/proc/{broker.process.pid}/fd")))
    consumer.close()
    return found, most_files


def test_more_partitions_than_open_files_are_written_and_read_from_their_segments(limited):
    assert resource.prlimit(limited.process.pid, resource.RLIMIT_NOFILE) == (FILES, FILES)
    admin = AdminClient({"bootstrap.servers": limited.address})
    admin.create_topics([NewTopic("wide", PARTITIONS, 1)], request_timeout=120)["wide"].result()
    del admin
    write(limited, range(3))
    limited.restart()
    assert len(list(limited.data_dir.glob("topics/wide-*/*.log"))) > PARTITIONS // 2
    found, most_files = read(limited, 3)
    assert found == {(p, n): value(p, n) for p in range(PARTITIONS) for n in range(3)}
    assert most_files < FILES // 4
    assert "ERROR" not in limited.read_log()
