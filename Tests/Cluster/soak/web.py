"""Producers and readers on the HTTP port of every node, and their check."""

import collections
import functools
import http.client
import threading

from http_api import Events, Port
from soak.checks import POOL, require
from soak.loads import MIB, PARTITIONS, SECONDS, Load

NO_RESPONSE = OSError, http.client.HTTPException
EVENTS = "events"


def http_address(node):
    return f"{node.cluster.network.client_host(node.number)}:8082"


def ask(request, *arguments, allowed=(), **query):
    """The response, or `None`. Of the errors, a fault explains only 503 and the allowed codes."""
    try:
        response = request(*arguments, **query)
    except NO_RESPONSE:
        return None
    require(response.code in (200, 503, *allowed), f"the HTTP port responds with {response.body}")
    return response


def web_value(writer, number):
    return f"{writer} {number} {POOL[number % 1_000 :][:100].hex()}"


class WebCheck:
    """All responses agree on the record at each offset, and no reader skips or repeats an offset.

    A retry may write a record again, so a value may be at as many offsets as it was sent.
    """

    # The offsets of a partition that are remembered; more than retention leaves.
    WINDOW = 10_000

    def __init__(self, partitions, readers):
        self.lock = threading.Lock()
        self.positions = {reader: [0] * partitions for reader in readers}
        self.values = [{} for _ in range(partitions)]
        self.confirmed_ends = [0] * partitions
        # By value, its requests that no known offset accounts for; the oldest are forgotten.
        self.unplaced = collections.OrderedDict()

    def send(self, value):
        """Comes before each request."""
        with self.lock:
            self.unplaced[value] = self.unplaced.get(value, 0) + 1
            if len(self.unplaced) > self.WINDOW:
                self.unplaced.popitem(last=False)

    def confirm(self, partition, offset, value):
        with self.lock:
            self.place(partition, offset, value)
            self.confirmed_ends[partition] = max(self.confirmed_ends[partition], offset + 1)

    def consume(self, reader, partition, offset, value):
        with self.lock:
            position = self.positions[reader][partition]
            require(offset == position, f"{reader} gave {offset} for {position} of {partition}")
            self.place(partition, offset, value)
            self.positions[reader][partition] += 1

    def place(self, partition, offset, value):
        known, where = self.values[partition], f"offset {offset} of partition {partition}"
        if offset in known:
            require(known[offset] == value, f"{where} has both {known[offset]!r} and {value!r}")
            return
        require(self.unplaced.get(value), f"{value!r} at {where} is stored more often than sent")
        slowest = min(positions[partition] for positions in self.positions.values())
        require(offset >= slowest, f"{value!r} is confirmed at {where}, which was read long ago")
        require(offset < slowest + self.WINDOW, f"a reader is stuck at {slowest}, before {where}")
        self.unplaced[value] -= 1
        known[offset] = value
        known.pop(offset - self.WINDOW, None)

    def unread(self):
        """The readers that lack a confirmed record."""
        return [
            reader
            for reader, positions in self.positions.items()
            if any(at < end for at, end in zip(positions, self.confirmed_ends, strict=True))
        ]


class Web(Load):
    """A producer and a reader on each node, and a reader of events that changes nodes."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.create_topic(retention_bytes=MIB, segment_bytes=MIB // 4)
        # A node that has not heard of the topic yet would respond with 404.
        cluster.wait_leader(name, seconds=SECONDS)
        self.ports = {node: Port(http_address(node), is_checked=False) for node in cluster.nodes}
        self.history = WebCheck(PARTITIONS, [*cluster.nodes, EVENTS])
        self.numbers = dict.fromkeys(cluster.nodes, 0)
        self.progress = [0] * (len(self.numbers) + len(self.history.positions))
        every_port = Port(*map(http_address, cluster.nodes), is_checked=False)
        self.events = Events(every_port, name)
        for node in cluster.nodes:
            self.repeat(functools.partial(self.write, node), self.writing, 0.3)
            self.repeat(functools.partial(self.read, node), self.reading, 0.3)
        self.repeat(self.read_events, self.reading, 0.3)

    def write(self, node):
        """A record for each partition; the next step repeats a request that has failed."""
        numbers = range(self.numbers[node], self.numbers[node] + PARTITIONS)
        records = [{"partition": n % PARTITIONS, "value": web_value(node, n)} for n in numbers]
        for record in records:
            self.history.send(record["value"])
        response = ask(self.ports[node].produce, self.name, records)
        if not response:
            return
        is_ok = response.status == 200
        # An error may confirm some of its records.
        if is_ok or "offsets" in response.body:
            for record, place in zip(records, response.body["offsets"], strict=True):
                if place["offset"] is None:
                    require(not is_ok, f"status 200 leaves a record unwritten: {response.body}")
                else:
                    self.history.confirm(record["partition"], place["offset"], record["value"])
        if is_ok:
            self.numbers[node] = numbers.stop

    def read(self, node):
        for partition, offset in enumerate(self.history.positions[node]):
            response = ask(self.ports[node].read, self.name, partition, offset, timeout=100)
            for record in response.body if response and response.status == 200 else []:
                self.history.consume(node, partition, record["offset"], record["value"])

    def read_events(self):
        try:
            events = self.events.once()
        except NO_RESPONSE:
            return
        for name, record in events:
            require(name == "message", f"the reader of events got {name}: {record}")
            self.history.consume(EVENTS, record["partition"], record["offset"], record["value"])

    def check(self):
        """Work counts as done only when every producer and every reader has advanced."""
        super().check()
        progress = [*self.numbers.values(), *map(sum, self.history.positions.values())]
        if all(new > old for new, old in zip(progress, self.progress, strict=True)):
            self.done, self.progress = sum(self.numbers.values()), progress

    def finish(self):
        self.stop_writing()
        self.wait(lambda: not self.history.unread(), "is read to its end")
        self.stop()
