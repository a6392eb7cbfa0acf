"""The coordinator's settings take effect, and its metrics count what a client did."""

import urllib.request

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer

from broker import Broker

SECONDS = 60


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    settings = ["transaction.max.timeout.ms=2m", "transaction.state.log.num.partitions=2"]
    options = [word for setting in settings for word in ("--set", setting)]
    broker = Broker(tmp_path_factory.mktemp("data"), *options).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


def initialized(broker, timeout_ms):
    producer = Producer(
        {
            "bootstrap.servers": broker.address,
            "transactional.id": "app",
            "transaction.timeout.ms": timeout_ms,
        }
    )
    producer.init_transactions(SECONDS)
    return producer


def test_a_timeout_above_the_maximum_is_refused(broker):
    with pytest.raises(KafkaException) as refusal:
        initialized(broker, 120_001)
    assert refusal.value.args[0].code() == KafkaError.INVALID_TRANSACTION_TIMEOUT


def test_metrics_count_open_and_completed_transactions(broker, topic):
    def metrics():
        with urllib.request.urlopen(f"http://{broker.admin_address}/metrics") as response:
            return set(response.read().decode().splitlines())

    producer = initialized(broker, 120_000)
    for commits in (True, False):
        producer.begin_transaction()
        producer.produce(topic, b"value")
        assert producer.flush(SECONDS) == 0
        assert "chronik_transactions_open 1" in metrics()
        if commits:
            producer.commit_transaction(SECONDS)
    initialized(broker, 120_000)
    assert {
        "chronik_transactions_open 0",
        'chronik_transactions_completed_total{outcome="commit"} 1',
        'chronik_transactions_completed_total{outcome="abort"} 1',
    } <= metrics()
