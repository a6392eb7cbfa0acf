"""After a purge, no file of a data directory and no object holds the purged bytes."""

import contextlib

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from command import Chronik
from load import ProducerLoad, create_topic
from tiering import KIB, MIB, SECONDS, consume, destroy, take_point, tiered

SECRET, PUBLIC = b"this-must-be-erased;", b"this-must-be-intact;"
# A small batch goes through the WAL, and a large one directly into its segment.
SMALL, LARGE = 200, 300 * KIB
# As the manual states it.
PURGE_TIME = "60s"


def batch(*markers, size):
    return [marker * (size // len(marker)) for marker in markers]


def produce(cluster, batches):
    """Sends each topic's batches, one of each at a time, so that their uploads share objects."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 1000,
                         "enable.idempotence": True, "log_level": 0})
    errors = []
    for topic in batches:
        producer.list_topics(topic, SECONDS)
    for turn in zip(*batches.values(), strict=True):
        for topic, values in zip(batches, turn, strict=True):
            for value in values:
                producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(SECONDS) == 0
    assert not any(errors)


def files_with(marker, cluster):
    found = []
    for node in cluster.nodes:
        for path in node.data_dir.rglob("*"):
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                if marker in path.read_bytes():
                    found.append(path)
    return found


def objects_with(marker, bucket):
    found = []
    for key in bucket.sizes():
        # The collector may delete it after the listing.
        with contextlib.suppress(bucket.client.exceptions.NoSuchKey):
            if marker in bucket.get(key):
                found.append(key)
    return found


def values(cluster, topic):
    return [message.value() for message in consume(cluster, topic, 1)]


@pytest.mark.object_storage
def test_purged_bytes_are_in_no_file_and_no_object(clusters, bucket, history):
    cluster = clusters.start(3, settings={"log.segment.write.mode": "reuse"})
    sizes = [SMALL, LARGE] * 4 + [SMALL]
    secrets = [batch(SECRET, size=size) for size in sizes]
    # The new start lies within a batch, within a segment and within an extent.
    tail = [batch(SECRET, PUBLIC, size=SMALL), batch(PUBLIC, size=SMALL)]
    contents = {
        "deleted": secrets + tail[:1] + secrets[:1],
        "cut": secrets + tail,
        "other": [batch(PUBLIC, size=SMALL)] * len(secrets + tail),
    }
    configs = {"local": {"segment.bytes": str(MIB)}, "tiered": tiered()}
    batches = {f"{place}-{name}": contents[name] for place in configs for name in contents}
    for topic in batches:
        create_topic(cluster, history, topic, config=configs[topic.split("-")[0]])
    create_topic(cluster, history, "load")
    load = ProducerLoad(cluster, history, "load", 1, rate=100).start()
    produce(cluster, batches)
    holding = take_point(cluster)

    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    start = len(secrets) + 1
    futures = admin.delete_topics([f"{place}-deleted" for place in configs])
    futures |= admin.delete_records([TopicPartition(f"{p}-cut", 0, start) for p in configs])
    for future in futures.values():
        future.result(SECONDS)
    assert {path.parent.name for path in files_with(SECRET, cluster)} >= {"local-cut-0", "wal"}
    assert objects_with(SECRET, bucket)

    chronik = Chronik(CHRONIK_BROKERS=cluster.nodes[-1].address)
    for topic in batches:
        if not topic.endswith("other"):
            assert (holding in clusters.listed_points()) == (topic != "tiered-cut")
            load.allowance.grant(50)
            chronik.run("undo", "purge", "--topic", topic, "--yes", "--wait", PURGE_TIME,
                        timeout=SECONDS)
    assert files_with(SECRET, cluster) == []
    assert objects_with(SECRET, bucket) == []
    load.finish()
    assert load.errors == []

    def expect_intact(cluster, place):
        for name, first in [("cut", start), ("other", 0)]:
            assert values(cluster, f"{place}-{name}") == sum(contents[name], [])[first:]

    cluster.kill_all()
    cluster.start().wait_healthy()
    for place in configs:
        expect_intact(cluster, place)
    destroy(cluster)
    expect_intact(clusters.restore(3)[0], "tiered")
