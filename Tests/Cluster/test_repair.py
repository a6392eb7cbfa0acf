"""Damaged segments of real nodes are found, never served, and repaired from other replicas."""

import record_batches
from cluster import eventually
from load import create_topic

KAFKA_STORAGE_ERROR = 56
DAMAGED = "a segment is damaged"
OPTIONS = ["--set", "log.segment.bytes=64KiB", "--set", "message.max.bytes=16MiB",
           "--set", "log.retention.ms=-1"]


def fill(cluster, history, topic, values):
    """One batch per value; stops the nodes, so that their segments hold everything."""
    cluster.start().wait_leader()
    create_topic(cluster, history, topic, 1)
    with cluster.wait_leader(topic, 0).reader() as reader:
        for offset, value in enumerate(values):
            assert reader.produce(topic, 0, record_batches.encode(0, [value])) == (0, offset)
    cluster.wait_equal(topic, 1)
    for node in cluster.nodes:
        node.terminate()


def segments(node, topic):
    """In order; those that came as a snapshot are in a folder of their own."""
    return sorted((node.data_dir / "topics" / f"{topic}-0").rglob("*.log"))


def stored(node, topic):
    return [batch.raw for path in segments(node, topic)
            for batch in record_batches.split(path.read_bytes())]


def flip(node, topic, value):
    """Flips a bit of the record with this value; returns its file."""
    for path in segments(node, topic):
        position = path.read_bytes().find(value)
        if position >= 0:
            with path.open("r+b") as segment:
                segment.seek(position)
                segment.write(bytes([value[0] ^ 1]))
            return path
    raise AssertionError(f"{node} has no such record")


def numbered(count):
    return [f"record {number} ".encode().ljust(5_000, b".") for number in range(count)]


def test_the_scrubber_has_small_and_large_batches_repaired(cluster_factory, transport, history,
                                                           topic):
    cluster = cluster_factory(transport=transport, options=OPTIONS)
    # More than one call between nodes can carry.
    large = b"large ".ljust(9 << 20, b".")
    values = [*numbered(30), large, b"last"]
    fill(cluster, history, topic, values)
    first, second, third = cluster.nodes
    intact = stored(third, topic)
    assert len(intact) == len(values)
    flip(first, topic, values[14])
    flip(first, topic, large[:100])
    flip(second, topic, values[15])
    cluster.start(None, "--set", "log.scrub.interval.ms=500")
    for node, damaged in ((first, (14, 30)), (second, (15,))):
        eventually(lambda node=node, damaged=damaged:
                   node.metric("chronik_segments_repaired_total") == len(damaged),
                   f"{node} is repaired")
        received = node.metric("chronik_repair_received_bytes_total")
        assert received == sum(len(intact[offset]) for offset in damaged)
    eventually(lambda: all(node.health()["healthy"] for node in cluster.nodes), "all are healthy")
    for node in cluster.nodes:
        node.terminate()
        assert stored(node, topic) == intact


def test_without_a_good_copy_one_line_names_the_offsets(cluster_factory, history, topic):
    cluster = cluster_factory(options=OPTIONS)
    values = numbered(30)
    fill(cluster, history, topic, values)
    files = {node: flip(node, topic, values[14]) for node in cluster.nodes}
    cluster.start().wait_leader(topic, 0)
    for node in cluster.nodes:
        with node.reader() as reader:
            for _ in range(20):
                assert reader.served(topic, 0, 14).error == KAFKA_STORAGE_ERROR
            eventually(lambda node=node: DAMAGED in node.log(), f"{node} logs the damage")
            before = record_batches.split(reader.served(topic, 0, 13).records)
            assert [batch.last for batch in before] == [13]
            assert len(reader.read_all(topic, 0, 15)[2]) == 15
    for node, path in files.items():
        (line,) = [line for line in node.log().splitlines() if DAMAGED in line]
        assert f"{topic}-0" in line
        assert path.name in line
        assert "offsets=14-14" in line
