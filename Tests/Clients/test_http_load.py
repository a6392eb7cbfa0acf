"""Many waiting and slow clients of the HTTP port keep within its memory, and hold up nobody."""

import contextlib
import json
import resource
import time

import pytest
from confluent_kafka import Producer

from cluster import eventually
from http_api import SECONDS, Events, HTTPBroker, Kafka, Port, response_of, values

WAITING, SLOW, MIB = 1_000, 100, 1 << 20
# The port closes no client for a shorter wait.
GRACE_SECONDS = 0.25


@pytest.fixture
def open_files():
    """The port lets a sixth of this limit wait."""
    before = soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 8 * WAITING:
        pytest.skip(f"needs {8 * WAITING} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 8 * WAITING), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_waiting_and_slow_clients_keep_within_the_memory_and_others_go_on(tmp_path, open_files):
    settings = "memory.bytes=512MiB", "offsets.topic.num.partitions=1"
    with HTTPBroker(tmp_path / "data", *settings) as node, contextlib.ExitStack() as sockets:
        port = Port(node.http_address, is_checked=False)
        kafka = Kafka(node.address, [port])
        kafka.queue("quiet"), kafka.create("busy"), kafka.create("large")
        for _ in range(8):
            port.add("large", ["x" * (MIB // 2)])
        assert port.receive("quiet", "quiet").ok()["records"] == []
        events = Events(port, "quiet")
        events.once()
        limit, used = node.metric("chronik_http_memory_limit_bytes"), []
        assert limit == 64 * MIB

        def in_progress():
            used.append(node.metric("chronik_http_memory_bytes"))
            return node.metric("chronik_http_requests_in_progress")

        read = "/topics/{}/partitions/0/records?offset=0&format=json&timeout=30000"
        requests = [
            ("GET", f"{events.path}?format=json&timeout=30000&from={events.id}"),
            ("GET", read.format("quiet")),
            ("POST", "/queues/quiet/receive",
             {"topic": "quiet", "format": "json", "timeout": 30_000}),
        ]
        waiting = [sockets.enter_context(port.leave_waiting(*requests[number % 3]))
                   for number in range(WAITING)]
        eventually(lambda: in_progress() == WAITING, "all requests wait")

        # Together they want several times the limit.
        for _ in range(SLOW // 2):
            path = f"{read.format('large')}&max_bytes={4 * MIB}"
            sockets.enter_context(port.connect("GET", path, 0, receive_buffer=4_096))
            sender = sockets.enter_context(port.connect("POST", "/topics/busy", 2 * MIB))
            # The port may refuse a body, or close its connection.
            with contextlib.suppress(ConnectionError):
                sender.sendall(b" " * (2 * MIB - 1))
            in_progress()
        eventually(lambda: in_progress() == WAITING, "the slow readers have their responses")
        time.sleep(GRACE_SECONDS)

        producer, errors = Producer(kafka.settings | {"linger.ms": 0}), []
        for number in range(50):
            producer.produce("busy", b"0", on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(SECONDS) == 0
            assert port.add("busy", [number]) == [(0, 2 * number + 1)]
            assert values(port.read("busy", offset=2 * number).ok()) == [0, number]
        assert errors == [None] * 50 and in_progress() == WAITING

        # No waiting request was given up for the slow ones.
        jobs, listeners = waiting[2::3], waiting[0::3] + waiting[1::3]
        port.add("quiet", ["first"])
        for status, text in map(response_of, listeners):
            assert (status, '"value":"first"' in text) == (200, True), text
        port.add("quiet", range(len(jobs) - 1))
        taken = [json.loads(text)["records"][0]["offset"] for _, text in map(response_of, jobs)]
        assert sorted(taken) == list(range(len(jobs)))
        in_progress()
        assert limit / 2 < max(used) <= limit
        sockets.close()
        eventually(lambda: in_progress() == used[-1] == 0, "the port's memory is free")
