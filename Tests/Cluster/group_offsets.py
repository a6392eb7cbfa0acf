"""Committed offsets, asked of whichever node coordinates the group at the moment.

It needs no client library, and works with the servers of earlier releases too.
"""

import struct

from cluster import NotServed, eventually
from kafka_wire import Fields, ReplicaReader

OFFSET_COMMIT, OFFSET_FETCH, FIND_COORDINATOR, LIST_GROUPS = 8, 9, 10, 16
# COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR
COORDINATOR_MOVES = {14, 15, 16}


def string(text):
    return struct.pack(">h", len(text.encode())) + text.encode()


def check(error):
    if error in COORDINATOR_MOVES:
        raise NotServed(f"error {error}")
    assert error == 0, error


def ask_coordinator(address, group, key, version, body, read):
    def answered():
        with ReplicaReader(address) as reader:
            found = Fields(reader.call(FIND_COORDINATOR, 0, string(group)))
        check(found.take("h"))
        _, host, port = found.take("i"), found.text(), found.take("i")
        with ReplicaReader(f"{host}:{port}") as reader:
            return [read(Fields(reader.call(key, version, string(group) + body)))]

    return eventually(answered, f"the coordinator of {group} answers")[0]


def commit(address, group, topic, partition, offset):
    body = struct.pack(">i", -1) + string("") + struct.pack(">qi", -1, 1) + string(topic)
    body += struct.pack(">iiq", 1, partition, offset) + string("")

    def read(fields):
        # The response ends with the error of its one partition.
        check(struct.unpack(">h", fields.data[-2:])[0])

    ask_coordinator(address, group, OFFSET_COMMIT, 2, body, read)


def committed(address, group):
    """Offset and metadata, by "TOPIC-PARTITION"."""

    def read(fields):
        offsets = {}
        for _ in range(fields.take("i")):
            topic = fields.text()
            for _ in range(fields.take("i")):
                partition, offset = fields.take("iq")
                offsets[f"{topic}-{partition}"] = [offset, fields.text()]
                check(fields.take("h"))
        check(fields.take("h"))
        return offsets

    return ask_coordinator(address, group, OFFSET_FETCH, 2, struct.pack(">i", -1), read)


def groups(addresses):
    """The groups of all nodes, listed while no coordinator changed."""

    def leaders():
        """Each partition of the offsets topic, as the node that leads it sees it."""
        led, count = {}, 0
        for address in addresses:
            with ReplicaReader(address) as reader:
                known = reader.metadata()
            own = {
                p: s for (topic, p), s in known.partitions.items() if topic == "__consumer_offsets"
            }
            count = len(own)
            for partition, state in own.items():
                if state.leader >= 0 and known.brokers[state.leader][0] == address:
                    led[partition] = state.epoch
        return led if len(led) == count else None

    def listed():
        before, names = leaders(), []
        for address in addresses:
            with ReplicaReader(address) as reader:
                fields = Fields(reader.call(LIST_GROUPS, 0, b""))
            check(fields.take("h"))
            for _ in range(fields.take("i")):
                names.append(fields.text())
                fields.text()
        return before is not None and leaders() == before and [sorted(names)]

    return eventually(listed, "the groups are listed")[0]
