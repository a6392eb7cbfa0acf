"""Under a 1 GiB cap, others are served beside stalled readers and requests past a limit.

The cap is RLIMIT_DATA, which needs no privilege and aborts the server at its first allocation past
it. A cgroup would also charge the kernel's send queues, so the tests add those to the peak resident
size and hold the sum to the cap.
"""

import contextlib
import itertools
import pathlib
import random
import re
import resource
import selectors
import shutil
import socket
import struct
import time
import urllib.request

import pytest
import zstandard
from confluent_kafka import Consumer, Producer, TopicPartition

import record_batches
from broker import Broker
from kafka_wire import Fields
from raw_requests import (
    RawClient,
    array,
    ask,
    blob,
    fetch,
    first_partition_error,
    frame,
    of_topic,
    pack,
    produce,
    string,
)
from sizes import sized
from waiting import eventually

MIB = 1 << 20
CAP = 1024 * MIB
MEMORY = 256 * MIB
READERS = 1000
# Beside a request past a limit. Each asks for a megabyte, so these exceed RESPONSE_MEMORY too.
OTHER_READERS = sized(250, full=READERS)
CONNECTIONS = 1200
GROUP_SIZE = 3
# What follows from that memory.
MESSAGE_BYTES, ELEMENTS, RESPONSE_MEMORY = MEMORY // 8, 131_072, MEMORY // 4

BATCH = record_batches.encode(0, [bytes(1_000_000)])
PRODUCE_BATCH = produce("large", BATCH)
API_VERSIONS = frame(18, 0, b"")
names = itertools.count()


class CappedBroker(Broker):
    def __init__(self, data_dir):
        settings = {
            "memory.bytes": MEMORY,
            "event.loops": 2,
            "max.connections": CONNECTIONS,
            "offsets.topic.num.partitions": 1,
            "group.max.size": GROUP_SIZE,
            "wal.total.bytes": 192 * MIB,
        }
        options = [part for key in settings for part in ("--set", f"{key}={settings[key]}")]
        super().__init__(data_dir, *options)
        self.peak_queued = 0
        self.stalled = []
        self.end = 0

    def launch(self):
        super().launch()
        resource.prlimit(self.process.pid, resource.RLIMIT_DATA, (CAP, CAP))

    def metric(self, name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.admin_address}/metrics", timeout=60) as response:
            return float(re.search(rf"^{name} (\S+)$", response.read().decode(), re.M).group(1))

    def check_memory(self):
        assert self.process.poll() is None, self.read_log()[-4_000:]
        self.read_log()
        rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
        own = [row for row in rows if int(row[1].split(":")[1], 16) == self.port]
        queued = sum(int(row[4].split(":")[0], 16) for row in own)
        self.peak_queued = max(self.peak_queued, queued)
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        resident = int(re.search(r"VmHWM:\s+(\d+)", status).group(1)) * 1024
        assert resident + self.peak_queued < CAP

    def append(self, count):
        with RawClient(self) as client:
            for _ in range(count):
                assert first_partition_error(client.ask(PRODUCE_BATCH)) == 0
        self.end += count

    def stall(self, request):
        client = RawClient(self, receive_buffer=4096)
        client.socket.sendall(request)
        self.stalled.append(client)

    def close_readers(self):
        while self.stalled:
            self.stalled.pop().socket.close()

    def stall_readers(self):
        for number in range(OTHER_READERS):
            # The newest records, which are in memory, or old ones from segments; some ask thrice.
            offset = number % 20 if number % 4 == 0 else self.end - 1 - number % 15
            request = fetch("large", offset, wait_ms=600_000, min_bytes=1)
            self.stall(request * (3 if number % 10 == 0 else 1))


def create_topic(name, partitions, config):
    configs = array([string(config[0]) + string(config[1])])
    topic = string(name) + pack("ih", partitions, 1) + array([]) + configs
    return frame(19, 2, array([topic]) + pack("ib", 60_000, 0))


def creation_error(broker, name, partitions=1, config=("retention.ms", "-1")):
    response = ask(broker, create_topic(name, partitions, config))
    response.take("ii"), response.text()
    return response.take("h")


def commit(partitions, metadata, group="g"):
    offsets = (pack("iq", partition, 5) + string(metadata) for partition in partitions)
    return frame(8, 2, string(group) + pack("ihq", -1, 0, -1) + of_topic("large", offsets))


def from_start(topic, partitions):
    return of_topic(topic, (pack("iqqi", partition, 0, -1, 1) for partition in partitions))


def session_fetch(topics, session=0, epoch=0, wait_ms=0, min_bytes=0, max_bytes=1):
    terms = pack("iiiibii", -1, wait_ms, min_bytes, max_bytes, 0, session, epoch)
    return frame(1, 7, terms + topics + array([]))


@contextlib.contextmanager
def filled_broker(folder):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 4 * CONNECTIONS:
        pytest.skip(f"needs a limit of {4 * CONNECTIONS} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    broker = CappedBroker(folder / "data").start()
    try:
        assert creation_error(broker, "large") == 0
        # More than the loop's cache holds.
        broker.append(100)
        deadline = time.monotonic() + 60
        while first_partition_error(ask(broker, commit([0], "m" * 4096))) != 0:
            ask(broker, frame(10, 0, string("g")))
            assert time.monotonic() < deadline, "the group has no coordinator"
            time.sleep(0.02)
        yield broker
    finally:
        broker.close_readers()
        assert broker.stop() == 0, broker.log[-4_000:]
        shutil.rmtree(broker.data_dir)


@pytest.fixture
def capped(tmp_path):
    with filled_broker(tmp_path) as broker:
        yield broker


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory):
    with filled_broker(tmp_path_factory.mktemp("shared")) as broker:
        yield broker


@pytest.fixture
def reused(shared_broker):
    """Each test stalls its own readers, so those of the one before must be gone."""
    eventually(lambda: shared_broker.metric("chronik_connections") < 10, "the readers are gone")
    yield shared_broker
    shared_broker.close_readers()


def check_others_are_served(broker):
    topic = f"served-{next(names)}"
    assert creation_error(broker, topic) == 0
    values = [b"%d" % number * 50_000 for number in range(10)]
    errors = []
    producer = Producer({"bootstrap.servers": broker.address})
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(120) == 0 and errors == [None] * len(values)
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": topic})
    with contextlib.closing(consumer):
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert [message.value() for message in consumer.consume(len(values), 120)] == values
    broker.check_memory()


def test_a_thousand_stalled_readers_of_ever_newer_records(capped):
    for _ in range(20):
        capped.append(20)
        for number in range(READERS // 20):
            capped.stall(fetch("large", capped.end - 1 - number % 15))
        capped.check_memory()
        # The limit can be passed by the cold reads in progress and by one response per loop.
        assert capped.metric("chronik_memory_response_bytes") < RESPONSE_MEMORY + 40 * MIB
    check_others_are_served(capped)
    assert capped.metric("chronik_stalled_readers_closed_total") > 0
    assert capped.metric("chronik_memory_held_bytes") > MIB


def test_a_small_fetch_counts_the_partitions_of_its_session(tmp_path):
    count = 50_000

    def wait_until_counted(is_counted):
        deadline = time.monotonic() + 30
        while (broker.metric("chronik_memory_held_bytes") > count * 256) != is_counted:
            assert time.monotonic() < deadline
            time.sleep(0.02)

    opening = session_fetch(from_start("empty", range(count)), min_bytes=1, max_bytes=MIB)
    broker = CappedBroker(tmp_path / "data").start()
    try:
        assert creation_error(broker, "empty") == 0
        with RawClient(broker) as client:
            _, error, session = client.ask(opening).take("ihi")
            assert error == 0 and session != 0
            wait_until_counted(False)
            client.socket.sendall(
                session_fetch(array([]), session, 1, wait_ms=600_000, min_bytes=1, max_bytes=MIB)
            )
            wait_until_counted(True)
        wait_until_counted(False)
    finally:
        assert broker.stop() == 0


# Each of these exceeds one limit of docs/reference/limits.md, and checks the stated outcome.


def request_bytes(broker):
    assert ask(broker, pack("i", 100 * MIB + 1) + bytes(MIB)) is None


def batch_bytes_in_the_largest_request(broker):
    batch = record_batches.encode(0, [bytes(99 * MIB)])
    assert first_partition_error(ask(broker, produce("large", batch))) == 10


def decompressed_bytes(broker):
    length = 1536 * MIB
    head = b"\0\0\0\1" + record_batches.zigzag(length)
    packer = zstandard.ZstdCompressor().compressobj()
    payload = packer.compress(record_batches.zigzag(len(head) + length + 1) + head)
    payload += b"".join(packer.compress(bytes(MIB)) for _ in range(length // MIB))
    payload += packer.compress(b"\0") + packer.flush()
    tail = pack("hiqqqhii", 4, 0, 0, 0, -1, -1, -1, 1) + payload
    batch = pack("qiibI", 0, 9 + len(tail), -1, 2, record_batches.crc32c(tail)) + tail
    assert first_partition_error(ask(broker, produce("large", batch))) == 10


def recompressed_bytes(broker):
    """A request of a megabyte, whose batches would be stored as eight gigabytes."""
    assert creation_error(broker, "plain", 8, ("compression.type", "uncompressed")) == 0
    tail = pack("h", 4) + BATCH[23:61] + zstandard.compress(BATCH[61:])
    batch = pack("qiibI", 0, 9 + len(tail), -1, 2, record_batches.crc32c(tail)) + tail
    batches = of_topic("plain", (pack("i", n % 8) + blob(batch) for n in range(8_000)))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(RawClient(broker)) for _ in range(8)]
        for client in clients:
            client.socket.sendall(frame(0, 7, pack("hhi", -1, -1, 60_000) + batches))
        for client in clients:
            assert struct.unpack(">h", client.receive().data[-30:-28]) == (7,)


def unknown_topics(count, name_bytes=32_000):
    """A fetch whose response repeats every name."""
    topics = (
        string(str(n).zfill(name_bytes)) + array([pack("iqi", 0, 0, 1)]) for n in range(count)
    )
    return frame(1, 4, pack("iiiib", -1, 0, 0, 1, 0) + array(topics))


def bytes_of_another_request(broker):
    assert ask(broker, unknown_topics(3_000)) is None
    assert ask(broker, frame(18, 0, bytes(MESSAGE_BYTES))) is None
    assert ask(broker, frame(18, 0, bytes(MESSAGE_BYTES - 100))).take("h") == 0


def list_elements(broker):
    assert ask(broker, fetch("large", 0, range(1, ELEMENTS))) is not None
    assert ask(broker, fetch("large", 0, range(ELEMENTS))) is None


def response_bytes(broker):
    request = unknown_topics(65_000, 490)
    assert len(request) < MESSAGE_BYTES
    assert ask(broker, request) is None


def repeated_partition(broker):
    request = frame(9, 1, string("g") + of_topic("large", [pack("i", 0)] * 100_000))
    response = ask(broker, request)
    assert response is None or len(response.data) < 5_000
    assert len(ask(broker, fetch("large", 0, [0] * 100_000)).data) < 55 * MIB


def large_responses_that_nobody_reads(broker):
    request = unknown_topics(500)
    with contextlib.ExitStack() as clients:
        # Sixteen of these responses are twice the bound below.
        for _ in range(sized(16, full=80)):
            clients.enter_context(RawClient(broker, receive_buffer=4096)).socket.sendall(request)
            assert broker.metric("chronik_memory_response_bytes") < RESPONSE_MEMORY * 2


def large_fetches_that_wait(broker):
    request = fetch("large", broker.end, range(100_000), wait_ms=2**31 - 1, min_bytes=1)
    with contextlib.ExitStack() as clients:
        # Each counts as 51 MB, so four exhaust the memory for requests.
        for _ in range(sized(6, full=20)):
            clients.enter_context(RawClient(broker)).socket.sendall(request)
        check_others_are_served(broker)


def partitions_of_fetch_sessions(broker):
    for partitions in (range(1, 100_000), [1] * 100_000):
        _, error, session = ask(broker, session_fetch(from_start("large", partitions))).take("ihi")
        assert (error, session) == (0, 0)


def connections(broker):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(RawClient(broker)) for _ in range(CONNECTIONS + 1)]
        assert None in [client.ask(API_VERSIONS) for client in clients]
    deadline = time.monotonic() + 60
    while broker.metric("chronik_connections") > OTHER_READERS + 10:
        assert time.monotonic() < deadline, "closed connections keep their places"
        time.sleep(0.02)


def requests_in_progress(broker):
    with RawClient(broker) as client:
        client.socket.sendall(produce("large", record_batches.encode(0, [b"x"])) * 1_000)
        assert [first_partition_error(client.receive()) for _ in range(1_000)] == [0] * 1_000


def bytes_in_progress(broker):
    """They are also more than the write-ahead log holds."""
    with RawClient(broker) as client:
        for _ in range(300):
            client.socket.sendall(PRODUCE_BATCH)
        assert [first_partition_error(client.receive()) for _ in range(300)] == [0] * 300


def requests_that_never_become_whole(broker):
    request = produce("large", bytes(5 * MIB))[:-1]
    with contextlib.ExitStack() as clients:
        for _ in range(60):
            client = clients.enter_context(RawClient(broker))
            client.socket.setblocking(False)
            client.socket.send(request)
        check_others_are_served(broker)


def requests_that_are_only_announced(broker):
    with contextlib.ExitStack() as clients:
        for _ in range(100):
            clients.enter_context(RawClient(broker)).socket.sendall(pack("i", 100 * MIB))
        check_others_are_served(broker)
        # Its block now grows as it arrives; the checksum shows that nothing was lost.
        assert creation_error(broker, "grown") == 0
        batch = record_batches.encode(0, [random.randbytes(900_000)])
        request = produce("grown", batch)
        assert first_partition_error(ask(broker, blob(request[4:] + bytes(20 * MIB)))) == 0


def partitions(broker):
    assert creation_error(broker, "wide", 2**31 - 1) == 37


def topics_in_one_request(broker):
    topics = (string(f"t{n}") + pack("ihii", 1, 1, 0, 0) for n in range(10_001))
    response = ask(broker, frame(19, 2, array(topics) + pack("ib", 60_000, 0)))
    response.take("ii"), response.text()
    assert response.take("h") == 44


def topic_name(broker):
    assert creation_error(broker, "n" * 250) == 17


def pipelined(broker, requests):
    """Their responses; a few are in flight at a time, so that the responses are read."""
    with RawClient(broker) as client, client.socket.makefile("rb") as stream:
        while window := list(itertools.islice(requests, 200)):
            client.socket.sendall(b"".join(window))
            for _ in window:
                yield Fields(stream.read(int.from_bytes(stream.read(4), "big"))[4:])


def join_request(group, metadata=b""):
    protocols = array([string("range") + blob(metadata)])
    return frame(11, 0, string(group) + pack("i", 600_000) + string("") + string("c") + protocols)


def groups(broker):
    # One group was there before.
    commits = (commit([0], "", f"group-{n}") for n in range(99_999))
    assert set(map(first_partition_error, pipelined(broker, commits))) == {0}
    assert first_partition_error(ask(broker, commit([0], "", "one-more"))) == 15


def members(broker):
    assert ask(broker, join_request("full")).take("h") == 0
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(RawClient(broker)) for _ in range(GROUP_SIZE)]
        selector = stack.enter_context(selectors.DefaultSelector())
        for client in clients:
            client.socket.sendall(join_request("full"))
            selector.register(client.socket, selectors.EVENT_READ, client)
        # The others wait for the first member to join again.
        ((refused, _),) = selector.select(60)
        assert refused.data.receive().take("h") == 81


def metadata_of_all_members(broker):
    joins = (join_request(f"large-{n}", bytes(1_000_000)) for n in range(80))
    errors = [ask(broker, request).take("h") for request in joins]
    assert errors == [0] * 67 + [15] * 13


def producers(broker):
    assert creation_error(broker, "shared") == 0
    # A request that repeats the partition costs less than a request for each batch.
    for first in range(0, 100_010, 730):
        batches = (record_batches.encode(0, [b"x"], 1, first + n, 0, 0) for n in range(730))
        entries = of_topic("shared", (pack("i", 0) + blob(batch) for batch in batches))
        response = ask(broker, frame(0, 7, pack("hhi", -1, -1, 60_000) + entries))
        response.take("i"), response.text()
        assert [response.take("ihqqq")[1] for _ in range(response.take("i"))] == [0] * 730


def admin_requests(broker):
    host, port = broker.admin_address.split(":")

    def status(request):
        with socket.create_connection((host, int(port)), timeout=60) as connection:
            connection.sendall(request)
            return int(connection.recv(12)[9:])

    head = f" HTTP/1.1\r\nHost: {host}\r\n".encode()
    assert status(b"GET /livez" + head + b"A: " + b"a" * 17_000 + b"\r\n\r\n") == 431
    with contextlib.ExitStack() as stack:
        for _ in range(200):
            stack.enter_context(socket.create_connection((host, int(port)), timeout=60))
        assert status(b"GET /livez" + head + b"\r\n") == 200


def member_metadata(broker):
    def join(protocols):
        head = string("joined") + pack("i", 10_000) + string("") + string("consumer")
        return ask(broker, frame(11, 0, head + array(protocols))).take("h")

    assert join([string("range") + blob(bytes(2 * MIB))]) == 42
    assert join(string(f"p{n}") + blob(b"") for n in range(101)) == 42


def offset_metadata(broker):
    assert first_partition_error(ask(broker, commit([0], "m" * 4097))) == 12


def records_of_one_commit(broker):
    # Each record repeats the group's name.
    assert creation_error(broker, "committed", 30) == 0
    offsets = (pack("iq", number % 30, 5) + string("") for number in range(100_000))
    body = string("g" * 30_000) + pack("ihq", -1, 0, -1) + of_topic("committed", offsets)
    response = ask(broker, frame(8, 2, body))
    assert struct.unpack(">h", response.data[-2:]) == (28,)


# These take little memory and leave nothing in a later one's way, so they share a broker.
LIGHT = [
    request_bytes,
    list_elements,
    repeated_partition,
    partitions_of_fetch_sessions,
    connections,
    requests_that_never_become_whole,
    requests_that_are_only_announced,
    partitions,
    topics_in_one_request,
    topic_name,
    members,
    admin_requests,
    member_metadata,
    offset_metadata,
    records_of_one_commit,
]


@pytest.mark.parametrize(
    "go_past",
    [
        *LIGHT,
        batch_bytes_in_the_largest_request,
        decompressed_bytes,
        recompressed_bytes,
        bytes_of_another_request,
        response_bytes,
        large_responses_that_nobody_reads,
        large_fetches_that_wait,
        requests_in_progress,
        bytes_in_progress,
        producers,
        *sized([], full=[groups]),
        metadata_of_all_members,
    ],
)
def test_a_request_past_a_limit_beside_stalled_readers(request, go_past):
    capped = request.getfixturevalue("reused" if go_past in LIGHT else "capped")
    capped.stall_readers()
    go_past(capped)
    capped.check_memory()
    check_others_are_served(capped)
