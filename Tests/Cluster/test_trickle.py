"""What one record costs three lightly loaded nodes, beyond what they do for time's sake.

To measure a server, a released one too, name it in CHRONIK_SERVER and run this file with `-s`.
"""

import collections
import pathlib
import re
import statistics
import struct
import time

import pytest

import record_batches
from cluster import FEW_COORDINATORS, eventually, say
from load import create_topic
from test_allocations import build_counter
from test_slow_sync import preload

# The most per record, on all nodes together.
LIMITS = {"messages": 5, "system calls": 40, "wake-ups": 21, "allocations": 65}
WINDOWS, RECORDS = 5, 60
# Longer than a new commit index waits for the next append.
PAUSE_SECONDS = 0.005
# A record in this time keeps the partition's heartbeats going.
BASELINE_PAUSE_SECONDS = 0.25


def wake_ups(node):
    threads = pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/status")
    return sum(int(re.search(r"\nvoluntary\S+\s+(\d+)", it.read_text())[1]) for it in threads)


def work(cluster):
    counts = collections.Counter()
    for node in cluster.nodes:
        counts["messages"] += node.metric("raft_transport_frames_sent_total")
        counts["wake-ups"] += wake_ups(node)
        for name in ("system calls", "allocations"):
            counts[name] += struct.unpack("=Q", (node.directory / name).read_bytes())[0]
    return counts


def window(cluster, connection, topic, pause, is_over):
    """Returns the records, the seconds and the work of producing until `is_over`."""
    batch = record_batches.encode(0, [bytes(1_000)])
    before, began, records = work(cluster), time.monotonic(), 0
    while not is_over(records, time.monotonic() - began):
        assert connection.produce(topic, 0, batch)[0] == 0
        records += 1
        time.sleep(pause)
    seconds, counts = time.monotonic() - began, work(cluster)
    counts.subtract(before)
    return records, seconds, counts


def per_record(cluster, connection, topic):
    """The difference to as long a time with few records, so that timers and probes cancel out."""
    many, seconds, busy = window(
        cluster, connection, topic, PAUSE_SECONDS, lambda records, _: records == RECORDS
    )
    pause = seconds / -(-seconds // BASELINE_PAUSE_SECONDS)
    few, _, idle = window(cluster, connection, topic, pause, lambda _, time: time >= seconds)
    return {name: (busy[name] - idle[name]) / (many - few) for name in LIMITS}


def measure(cluster, connection, topic):
    """By kind of work, the cost in each window."""
    windows = [per_record(cluster, connection, topic) for _ in range(WINDOWS)]
    costs = {name: [it[name] for it in windows] for name in LIMITS}
    say(", ".join(f"{statistics.median(cost):.1f} {name}" for name, cost in costs.items()))
    return costs


@pytest.mark.event_loops(1)
def test_a_lone_record_takes_four_messages_and_little_else(
    cluster_factory, history, topic, tmp_path
):
    cluster = cluster_factory(options=FEW_COORDINATORS)
    libraries = f"{preload('count_calls', tmp_path)} {build_counter(tmp_path)}"
    for node in cluster.nodes:
        node.directory.mkdir(parents=True, exist_ok=True)
        calls, allocations = node.directory / "system calls", node.directory / "allocations"
        for path in (calls, allocations):
            path.write_bytes(bytes(8))
        files = [f"CALL_COUNT_FILE={calls}", f"ALLOCATION_COUNT_FILE={allocations}"]
        node.wrapper = ["env", libraries, *files]
        node.start("--set", f"broker.rack=rack-{node.number}")
    cluster.wait_ready().wait_healthy()
    create_topic(cluster, history, topic)
    leader = cluster.wait_leader(topic, 0)
    near = cluster.others(leader)[0].number
    with leader.reader() as connection:
        costs = measure(cluster, connection, topic)
        eventually(
            lambda: connection.fetch(topic, 0, 0, rack=f"rack-{near}").preferred == near,
            "the leader sends a consumer to a follower",
        )
        with_follower_reads = measure(cluster, connection, topic)
    # Less than an append and its response per follower means that a counter sees nothing.
    assert {name: cost for name, cost in costs.items() if statistics.median(cost) < 3.5} == {}
    # A new cluster's background work can fall into most windows, but a record's own is in all.
    assert {name: cost for name, cost in costs.items() if min(cost) > LIMITS[name]} == {}
    # The follower's consumers must not wait for a heartbeat, so each commit is announced.
    assert statistics.median(with_follower_reads["messages"]) >= 7
