"""The users' loads of scripts/benchmark on a real broker, each with a few records."""

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from benchmarks import contenders, harness, topics
from benchmarks.generator import Generator
from benchmarks.loads import catalog
from benchmarks.scenarios import Runner

from broker import SERVER
from test_cold_reads import is_on_disk

# The file is in memory, so that a slow disk cannot stand in for the model.
WRITER = """
import os, time
file = os.memfd_create("volume")
began = time.monotonic()
for _ in range(10):
    os.pwrite(file, b"x" * 2_500_000, 0)
    os.fdatasync(file)
print(time.monotonic() - began, os.pread(file, 3, 0).decode())
"""
READER = """
import os, sys, time
file = os.open(sys.argv[1], os.O_RDONLY)
for _ in range(2):
    began = time.monotonic()
    assert len(os.pread(file, 2_500_000, 0)) == 2_500_000
    print(time.monotonic() - began)
"""


@pytest.fixture(autouse=True)
def no_machine_wide_sync(monkeypatch, tmp_path):
    monkeypatch.setattr(os, "sync", lambda: None)
    monkeypatch.setattr(harness, "DATA", tmp_path)


def test_every_kind_of_client_gets_all_its_records_through(tmp_path):
    wanted = ("low rate", "lagging", "beside", "TLS", "transactions", "restart")
    loads = [it for it in catalog("standalone") if any(word in it.name for word in wanted)]
    runner = Runner(Generator(Path(SERVER).with_name("chronik-bench"), 200), 1, 0.2, 0, 0)
    with contenders.Build("chronik", Path(SERVER)).deployed(1, loads) as deployment:
        samples = []
        for load in (replace(it, partitions=5) for it in loads):
            with runner.topic(deployment, load, []) as topic:
                samples.append(runner.run(deployment, load, topic))
                assert topics.in_sync_counts(topic) == {1}
                if len(samples) == 1:
                    flushed = runner.flush(deployment, samples[0])
    keyed, lagging, live, tls, transactions, restart = samples
    assert flushed.processor_seconds > keyed.processor_seconds and flushed.rate == keyed.rate
    assert restart.start_seconds > 0 and restart.processor_seconds[0] > 0
    # The groups also read the record with which each partition was first tried.
    assert (keyed.records, live.records, tls.records, lagging.records % (4 * 25)) == (40, 40, 40, 0)
    assert transactions.records % 5 == 0
    assert all(it.latency_ms["p99"] > 0 for it in (keyed, tls, transactions))


def test_the_slow_volume_holds_synced_writes_to_its_bandwidth(tmp_path):
    environment = os.environ | {"LD_PRELOAD": str(contenders.build_slow_volume(tmp_path))}
    command = [sys.executable, "-c", WRITER]
    seconds, content = subprocess.check_output(command, env=environment, text=True).split()
    # 25 MB at 125 MB/s, less the burst. The model sleeps, so no machine is too fast for this.
    assert float(seconds) >= 0.18 and content == "xxx"


def test_the_slow_volume_charges_for_a_read_only_if_it_misses_the_page_cache(tmp_path):
    with (path := tmp_path / "segment").open("wb", buffering=0) as file:
        file.write(os.urandom(2_500_000))
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    if not is_on_disk(tmp_path):
        pytest.skip("the temporary directory is not on a disk")
    environment = os.environ | {"LD_PRELOAD": str(contenders.build_slow_volume(tmp_path, 50))}
    command = [sys.executable, "-c", READER, path]
    missed, cached = map(float, subprocess.check_output(command, env=environment).split())
    # The model sleeps a second for these bytes.
    assert missed >= 0.9 > cached
