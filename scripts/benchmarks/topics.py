"""Creates, describes and deletes topics, in versions that old and new brokers both serve."""

import socket
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from io import BytesIO

from benchmarks.harness import BenchmarkError

METADATA, CREATE_TOPICS, DELETE_TOPICS = (3, 4), (19, 2), (20, 1)
NOT_CONTROLLER = 41
TIMEOUT_SECONDS = 120
MAX_RESPONSE_BYTES = 1 << 20


@dataclass(frozen=True)
class Topic:
    bootstrap: str
    name: str
    # The contender's own, as KEY=VALUE.
    configs: tuple[str, ...] = ()


def string(text: str) -> bytes:
    return len(text.encode()).to_bytes(2) + text.encode()


def read_integer(response: BytesIO, size: int) -> int:
    if len(field := response.read(size)) < size:
        raise BenchmarkError("the broker's response is cut short")
    return int.from_bytes(field, signed=True)


def read_string(response: BytesIO) -> str:
    return response.read(max(0, read_integer(response, 2))).decode(errors="replace")


def call(address: str, api: tuple[int, int], body: bytes) -> BytesIO:
    """The response after its correlation id and throttle time."""
    host, _, port = address.rpartition(":")
    request = struct.pack(">hhi", *api, 0) + string("chronik-benchmark") + body
    try:
        with socket.create_connection((host.strip("[]"), int(port)), TIMEOUT_SECONDS + 10) as peer:
            peer.sendall(len(request).to_bytes(4) + request)
            with peer.makefile("rb") as stream:
                size = int.from_bytes(stream.read(4))
                if not 8 < size <= MAX_RESPONSE_BYTES:
                    raise BenchmarkError(f"{address} is not a plaintext listener for Kafka clients")
                return BytesIO(stream.read(size)[8:])
    except OSError as error:
        raise BenchmarkError(f"{address}: {error}") from error


def read_cluster(response: BytesIO) -> str | None:
    """Reads a Metadata response up to its topics; returns the controller's address."""
    addresses = {}
    for _ in range(read_integer(response, 4)):
        node = read_integer(response, 4)
        addresses[node] = f"{read_string(response)}:{read_integer(response, 4)}"
        read_string(response)  # rack
    read_string(response)  # cluster id
    return addresses.get(read_integer(response, 4))


def controller(bootstrap: str) -> str:
    return read_cluster(call(bootstrap, METADATA, struct.pack(">i?", 0, False))) or bootstrap


def in_sync_counts(topic: Topic) -> set[int]:
    """The sizes of the partitions' in-sync sets."""
    return {count for _, count in partitions(topic)}


def has_leaders(topic: Topic) -> bool:
    return all(leader >= 0 for leader, _ in partitions(topic))


def partitions(topic: Topic) -> Iterator[tuple[int, int]]:
    """The leader of each, and the size of its in-sync set."""
    response = call(topic.bootstrap, METADATA, (1).to_bytes(4) + string(topic.name) + b"\0")
    read_cluster(response)
    response.read(6)  # one topic, and its error
    read_string(response)  # its name
    response.read(1)  # whether it is internal
    for _ in range(read_integer(response, 4)):
        response.read(6)  # error and index
        leader = read_integer(response, 4)
        response.read(4 * read_integer(response, 4))  # replicas
        count = read_integer(response, 4)
        response.read(4 * count)
        yield leader, count


def change(topic: Topic, api: tuple[int, int], details: bytes, tail: bytes) -> None:
    """Sends a request about one topic; to the controller, if the broker does not forward it."""
    timeout = (1_000 * TIMEOUT_SECONDS).to_bytes(4)
    body = (1).to_bytes(4) + string(topic.name) + details + timeout + tail
    address, deadline = topic.bootstrap, time.monotonic() + TIMEOUT_SECONDS
    while True:
        response = call(address, api, body)
        read_integer(response, 4)  # one topic
        read_string(response)  # its name
        error = read_integer(response, 2)
        if error != NOT_CONTROLLER or time.monotonic() > deadline:
            break
        time.sleep(0.1)
        address = controller(topic.bootstrap)
    if error and api == CREATE_TOPICS:
        raise BenchmarkError(f"{topic.name} was not created: error {error} {read_string(response)}")
    if error:
        raise BenchmarkError(f"{topic.name} was not deleted: error {error}")


def create(topic: Topic, partitions: int, replicas: int, configs: list[str]) -> None:
    """`configs` are KEY=VALUE; the last value of a key counts."""
    values = dict(config.split("=", 1) for config in configs)
    details = struct.pack(">ihii", partitions, replicas, 0, len(values))
    details += b"".join(string(key) + string(value) for key, value in values.items())
    change(topic, CREATE_TOPICS, details, b"\0")


def delete(topic: Topic) -> None:
    change(topic, DELETE_TOPICS, b"", b"")
