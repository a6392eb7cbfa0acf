"""Strings from clients are bytes: not normalized, and not required to be UTF-8."""

import contextlib

from confluent_kafka import Consumer, TopicPartition

from broker import Broker
from raw_requests import RawClient, blob, of_topic, pack, string
from test_limits import make_topic


@contextlib.contextmanager
def running(data_dir):
    """A broker whose groups all have one coordinator, with the topic `t`."""
    broker = Broker(data_dir, "--set", "offsets.topic.num.partitions=1").start()
    try:
        make_topic(broker, "t")
        yield broker
    finally:
        broker.stop()


def consumer(broker, group):
    return contextlib.closing(Consumer({"bootstrap.servers": broker.address, "group.id": group}))


def test_group_ids_that_unicode_calls_equivalent_are_different_groups(tmp_path):
    offsets = {"caf\u00e9": 1, "cafe\u0301": 2, "K": 3, "\u212a": 4}
    with running(tmp_path) as broker:
        for group, offset in offsets.items():
            with consumer(broker, group) as client:
                client.commit(offsets=[TopicPartition("t", 0, offset)], asynchronous=False)
        for group, offset in offsets.items():
            with consumer(broker, group) as client:
                assert client.committed([TopicPartition("t", 0)], 60)[0].offset == offset


def test_a_latin_1_client_gets_its_binary_metadata_back(tmp_path):
    def sized(data):
        return pack("h", len(data)) + data

    def request(key, version, body):
        return blob(pack("hhi", key, version, 7) + sized(b"m\xfcller") + string("g") + body)

    metadata = sized(bytes(range(256)))
    with running(tmp_path) as broker, RawClient(broker) as raw:
        with consumer(broker, "g") as client:
            # Returns once the coordinator serves.
            client.committed([TopicPartition("t", 0)], 60)
        offset = pack("iq", 0, 5) + metadata
        committed = raw.ask(request(8, 2, pack("ihq", -1, 0, -1) + of_topic("t", [offset])))
        assert committed.data == of_topic("t", [pack("ih", 0, 0)])
        fetched = raw.ask(request(9, 1, of_topic("t", [pack("i", 0)])))
        assert fetched.data == of_topic("t", [offset + pack("h", 0)])
