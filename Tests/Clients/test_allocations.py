"""A steady produce makes at most half the allocations of release 0.2.0, a fetch half of 0.1.0's.

The counts are those of a release build. To measure a server, a released one too, name it in
CHRONIK_SERVER and run this file with `-s`.
"""

import pathlib
import statistics
import struct
import subprocess

import pytest

import broker as brokers
from raw_requests import (
    RawClient,
    array,
    blob,
    first_partition_error,
    frame,
    of_topic,
    pack,
    string,
)
from raw_requests import produce as produce_request
from record_batches import crc32c

# Allocations per request in those releases, by this file's loads, rounded down.
RELEASED = {
    "produce": 12,
    "idempotent produce": 13,
    "fetch": 28,
    "fetch in a session": 36,
    "waiting fetch in a session": 45,
}
TOPIC = "steady"
WIDE_TOPIC, WIDE_PARTITIONS = "wide", 32
WARM_UP, WINDOWS, REQUESTS = 64, 3, 64
RECORD = b"\xd6\x01\0\0\0\x01\xc8\x01" + b"x" * 100 + b"\0"


def build_counter(directory):
    source, library = pathlib.Path(__file__).with_name("count_allocations.c"), directory / "lib.so"
    subprocess.run(["clang", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


class CountedServer:
    """A server with one event loop, whose allocations are counted on all its threads."""

    def __init__(self, directory, *options):
        self.count_file = directory / "count"
        self.count_file.write_bytes(bytes(8))
        library = build_counter(directory)
        with pytest.MonkeyPatch.context() as patch:
            patch.setitem(brokers.ENVIRONMENT, "LD_PRELOAD", str(library))
            patch.setitem(brokers.ENVIRONMENT, "ALLOCATION_COUNT_FILE", str(self.count_file))
            self.broker = brokers.Broker(directory / "data", "--set", "event.loops=1", *options)
            self.broker.start()

    def count(self):
        return struct.unpack("=Q", self.count_file.read_bytes())[0]

    def per_call(self, step):
        """The least average of some windows: timers and background work can only add to one."""
        for _ in range(WARM_UP):
            step()
        averages = []
        for _ in range(WINDOWS):
            before = self.count()
            for _ in range(REQUESTS):
                step()
            averages.append((self.count() - before) / REQUESTS)
        return min(averages)


class Producer:
    """Appends one record of 100 bytes per request, with acks=all."""

    def __init__(self, client, idempotent=False):
        self.client, self.id, self.sequence, self.last_offset = client, -1, 0, -1
        if idempotent:
            _, error, self.id = client.ask(frame(22, 1, pack("hi", -1, 60_000))).take("ihq")
            assert error == 0

    def batch(self):
        identity = (self.id, 0, self.sequence) if self.id >= 0 else (-1, -1, -1)
        checked = pack("hiqqqhii", 0, 0, 1 << 41, 1 << 41, *identity, 1) + RECORD
        self.sequence += 1
        return pack("qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked

    def produce_to_all(self, topic, partitions):
        batch = blob(self.batch())
        parts = of_topic(topic, [pack("i", partition) + batch for partition in range(partitions)])
        response = self.client.ask(frame(0, 7, pack("hhi", -1, -1, 60_000) + parts))
        assert (response.take("i"), response.text(), response.take("i")) == (1, topic, partitions)
        return {response.take("ihqqq")[1] for _ in range(partitions)}

    def produce(self):
        response = self.client.ask(produce_request(TOPIC, self.batch()))
        assert first_partition_error(response) == 0
        self.last_offset = response.take("q")


class Consumer:
    """Fetches with version 11; every response must bring the one record that was asked for."""

    def __init__(self, client, in_session):
        self.client, self.session, self.epoch = client, 0, 0 if in_session else -1

    def send(self, offset):
        limits = pack("iiiibii", -1, 60_000, 1, 50 << 20, 0, self.session, self.epoch)
        partition = pack("iiqqi", 0, -1, offset, -1, 1 << 20)
        body = limits + of_topic(TOPIC, [partition]) + array([]) + string("")
        self.client.socket.sendall(frame(1, 11, body))

    def receive(self):
        response = self.client.receive()
        _, error, self.session = response.take("ihi")
        assert (error, first_partition_error(response)) == (0, 0)
        assert response.take("qqqiii")[-1] == 61 + len(RECORD)
        if self.epoch >= 0:
            assert self.session != 0
            self.epoch += 1

    def fetch(self, offset):
        self.send(offset)
        self.receive()


def create_topic(client, name=TOPIC, partitions=1):
    topic = string(name) + pack("ih", partitions, 1) + array([]) + array([])
    response = client.ask(frame(19, 2, array([topic]) + pack("ib", 60_000, 0)))
    assert (response.take("ii"), response.text(), response.take("h")) == ((0, 1), name, 0)


def measure(server):
    with RawClient(server.broker) as writer, RawClient(server.broker) as reader:
        create_topic(writer)
        counts = {"idempotent produce": server.per_call(Producer(writer, True).produce)}
        producer = Producer(writer)
        counts["produce"] = server.per_call(producer.produce)
        consumer = Consumer(reader, in_session=False)
        counts["fetch"] = server.per_call(lambda: consumer.fetch(producer.last_offset))
        consumer = Consumer(reader, in_session=True)
        counts["fetch in a session"] = server.per_call(lambda: consumer.fetch(producer.last_offset))

        def wait_for_a_record():
            consumer.send(producer.last_offset + 1)
            producer.produce()
            consumer.receive()

        both = server.per_call(wait_for_a_record)
        counts["waiting fetch in a session"] = both - counts["produce"]
        create_topic(writer, WIDE_TOPIC, WIDE_PARTITIONS)
        wide = Producer(writer, True)

        def produce_to_all():
            assert wide.produce_to_all(WIDE_TOPIC, WIDE_PARTITIONS) == {0}

        counts["wide produce"] = server.per_call(produce_to_all)
    return counts


@pytest.fixture(scope="module")
def counts(tmp_path_factory):
    server = CountedServer(tmp_path_factory.mktemp("allocations"))
    try:
        return measure(server)
    finally:
        assert server.broker.stop() == 0, server.broker.log


@pytest.mark.parametrize("load", RELEASED)
def test_a_steady_request_makes_at_most_half_the_allocations_of_the_release(counts, load):
    print(f"\n{load}: {counts[load]:.1f} allocations, {RELEASED[load]} in the release")
    # Every request allocates its frame: less means that the counter sees nothing.
    assert 1 <= counts[load] <= RELEASED[load] / 2


def test_deleting_a_topic_costs_the_same_however_many_are_kept(tmp_path):
    server = CountedServer(tmp_path)
    costs = []
    try:
        with RawClient(server.broker) as client:
            for name in map(str, range(120)):
                before = server.count()
                create_topic(client, name)
                response = client.ask(frame(20, 1, array([string(name)]) + pack("i", 60_000)))
                assert (response.take("ii")[1], response.text(), response.take("h")) == (1, name, 0)
                costs.append(server.count() - before)
    finally:
        assert server.broker.stop() == 0, server.broker.log
    first, last = statistics.median(costs[20:40]), statistics.median(costs[-20:])
    print(f"\ncreate and delete: {first} allocations at first, {last} at last")
    # The metadata's trees deepen a little.
    assert last <= 1.15 * first


def test_a_produce_to_many_partitions_allocates_only_the_copy_of_each_batch(counts):
    print(f"\nwide produce: {counts['wide produce']:.1f} allocations")
    assert WIDE_PARTITIONS <= counts["wide produce"] <= WIDE_PARTITIONS + 12
