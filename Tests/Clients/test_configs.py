"""Configurations have their effect; what would promise more than the broker does is refused."""

import os
import socket
import struct
import subprocess
import time

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)
from kafka.record.default_records import DefaultRecordBatchBuilder

from broker import ENVIRONMENT, SERVER, Broker
from test_limits import framed, make_topic, produce, read_all

INVALID_CONFIG = 40
REFUSED = {
    "cleanup.policy": ("shred", "delete,shred"),
    "remote.storage.enable": ("true",),
    "no.such.key": ("1",),
}


@pytest.fixture(scope="module")
def admin(broker):
    return AdminClient({"bootstrap.servers": broker.address})


@pytest.mark.parametrize(
    "key,value", [(key, value) for key, values in REFUSED.items() for value in values]
)
def test_what_would_break_a_promise_is_refused(admin, topic, key, value):
    made = admin.create_topics([NewTopic("t" + topic, config={key: value})], validate_only=True)
    with pytest.raises(KafkaException) as refused:
        made["t" + topic].result(30)
    error = refused.value.args[0]
    assert error.code() == INVALID_CONFIG
    assert key in error.str()


def test_compaction_is_added_to_the_default_policy(admin, broker, topic):
    make_topic(broker, topic)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    resource.add_incremental_config(
        ConfigEntry("cleanup.policy", "compact", incremental_operation=AlterConfigOpType.APPEND)
    )
    admin.incremental_alter_configs([resource])[resource].result(30)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    described = admin.describe_configs([resource])[resource].result(30)
    assert described["cleanup.policy"].value == "delete,compact"


def test_no_key_of_a_topic_is_read_only(admin, broker, topic):
    make_topic(broker, topic, config={"cleanup.policy": "delete", "compression.type": "producer"})
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    described = admin.describe_configs([resource])[resource].result(30)
    assert len(described) == 35
    assert [key for key, entry in described.items() if entry.is_read_only] == []


@pytest.mark.parametrize(
    "setting", ["log.cleanup.policy=shred", "compression.type=brotli", "no.such.setting=1"]
)
def test_a_setting_that_would_have_no_effect_keeps_the_broker_from_starting(tmp_path, setting):
    done = subprocess.run(
        [SERVER, "standalone", "--data-dir", str(tmp_path / "data"), "--set", setting],
        capture_output=True,
        env=ENVIRONMENT,
        timeout=30,
    )
    assert done.returncode != 0
    assert setting.split("=")[0] in done.stderr.decode()


def test_a_full_index_closes_its_segment(tmp_path):
    broker = Broker(tmp_path / "data").start()
    try:
        make_topic(
            broker, "indexed", config={"segment.index.bytes": "80", "index.interval.bytes": "0"}
        )
        values = [os.urandom(100) for _ in range(35)]
        produce(broker, "indexed", values, **{"batch.num.messages": 1})
        broker.restart()
        indexes = sorted((tmp_path / "data/topics/indexed-0").glob("*.index"))
        assert len(indexes) == 4
        assert all(index.stat().st_size <= 80 for index in indexes)
        assert [v for _, _, v in sorted(read_all(broker, "indexed", 1))] == values
    finally:
        broker.stop()


def send_batch(broker, topic, producer, sequence):
    """Produces one record of an idempotent producer; returns the error code."""
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=False,
        producer_id=producer,
        producer_epoch=0,
        base_sequence=sequence,
        batch_size=1 << 20,
    )
    builder.append(0, 1_000, None, b"x", [])
    records = bytes(builder.build())
    name = topic.encode()
    body = struct.pack(">hhihhhi", 0, 3, 1, -1, -1, -1, 30_000)
    body += struct.pack(">ih", 1, len(name)) + name
    body += struct.pack(">iii", 1, 0, len(records)) + records
    with socket.create_connection(("127.0.0.1", broker.port), timeout=20) as connection:
        connection.sendall(framed(body))
        answer = connection.recv(4096)
    return struct.unpack_from(">h", answer, 4 + 4 + 4 + 2 + len(name) + 4 + 4)[0]


OUT_OF_ORDER = 45


@pytest.mark.parametrize("check", ["log.retention", "producer.id.expiration"])
def test_an_idle_producer_is_forgotten_after_its_time(tmp_path, check):
    broker = Broker(
        tmp_path / "data",
        "--set",
        "producer.id.expiration.ms=1500",
        "--set",
        f"{check}.check.interval.ms=100",
    ).start()
    try:
        make_topic(broker, "p")
        # With only the batches of 1970, a first check would take the broker's clock for wrong.
        produce(broker, "p", [b"now"])
        # Whatever its own clock says.
        assert send_batch(broker, "p", 7, 0) == 0
        time.sleep(0.5)
        assert send_batch(broker, "p", 7, 5) == OUT_OF_ORDER
        assert send_batch(broker, "p", 7, 1) == 0
        deadline = time.monotonic() + 20
        while (code := send_batch(broker, "p", 7, 9)) == OUT_OF_ORDER:
            assert time.monotonic() < deadline
            time.sleep(0.1)
        assert code == 0
    finally:
        broker.stop()
