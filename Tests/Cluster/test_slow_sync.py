"""A slow disk does not stop an event loop."""

import contextlib
import pathlib
import subprocess
import threading

import record_batches
from cluster import eventually
from kafka_wire import Closed
from load import create_topic

SYNCS = "chronik_wal_fdatasyncs_total"


def preload(name, directory):
    source, library = pathlib.Path(__file__).with_name(f"{name}.c"), directory / f"{name}.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    return f"LD_PRELOAD={library}"


def heartbeats(node):
    return node.metric("raft_transport_frames_sent_total", stream="liveness")


def produce_until(done, cluster, topic):
    """Small batches, one at a time, so that the loops write them; errors do not matter here."""
    batch = record_batches.encode(0, [b"small"])
    while not done.is_set():
        for node in cluster.nodes:
            with contextlib.suppress(OSError, Closed), node.reader() as connection:
                while not done.is_set() and connection.produce(topic, 0, batch)[0] == 0:
                    pass


def test_a_slow_fdatasync_stalls_neither_other_clients_nor_heartbeats(
    cluster_factory, history, topic, tmp_path
):
    library = preload("hold_sync", tmp_path)
    to_hold, held = tmp_path / "to-hold", tmp_path / "held"
    cluster = cluster_factory()
    slow = cluster.node(1)
    slow.wrapper = ["env", library, f"SYNC_TO_HOLD={to_hold}", f"SYNC_HELD={held}"]
    cluster.start()
    cluster.wait_healthy()
    create_topic(cluster, history, topic)

    done = threading.Event()
    producer = threading.Thread(target=produce_until, args=(done, cluster, topic), daemon=True)
    producer.start()
    try:
        to_hold.touch()
        eventually(held.exists, "the loop of node 1 begins an fdatasync")
        assert slow.metadata().partitions
        syncs, sent = slow.metric(SYNCS), heartbeats(slow)
        eventually(lambda: heartbeats(slow) >= sent + 20, "node 1 sends heartbeats")
        assert slow.metric(SYNCS) == syncs
    finally:
        done.set()
        to_hold.unlink(missing_ok=True)
        held.unlink(missing_ok=True)
    producer.join()
    eventually(lambda: slow.metric(SYNCS) > syncs, "the fdatasync ends")
    cluster.wait_equal(topic, 1)


def test_no_commit_runs_on_a_loop_when_writes_take_a_millisecond(
    cluster_factory, history, topic, tmp_path
):
    writers = tmp_path / "writers"
    cluster = cluster_factory()
    slow = cluster.node(1)
    slow.wrapper = ["env", preload("slow_write", tmp_path), f"WAL_WRITERS={writers}"]
    cluster.start()
    cluster.wait_healthy()
    create_topic(cluster, history, topic)

    done = threading.Event()
    producer = threading.Thread(target=produce_until, args=(done, cluster, topic), daemon=True)
    producer.start()
    try:
        eventually(lambda: slow.metric(SYNCS) >= 200, "node 1 makes 200 commits")
    finally:
        done.set()
    producer.join()
    threads = writers.read_text().split()
    assert len(threads) >= 200
    assert sum(name.startswith(("loop-", "standby-")) for name in threads) == 0
