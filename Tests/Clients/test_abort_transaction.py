"""An operator aborts an open transaction with WriteTxnMarkers, as Kafka's tool does."""

import contextlib

import pytest
from confluent_kafka import Producer
from kafka import KafkaAdminClient, KafkaConsumer, TopicPartition
from kafka.admin import AbortTransactionSpec
from kafka.errors import InvalidProducerEpochError

ORDERS = TopicPartition("orders", 0)
EVENT_TIME = 1_700_000_000_000


def test_an_aborted_transaction_no_longer_holds_up_consumers(broker):
    servers = {"bootstrap.servers": broker.address}
    settings = servers | {"transactional.id": "stuck", "transaction.timeout.ms": 600_000}
    # The second instance has epoch 1, so that there is an older epoch to refuse.
    Producer(settings).init_transactions(60)
    stuck = Producer(settings)
    stuck.init_transactions(60)
    stuck.begin_transaction()
    stuck.produce(ORDERS.topic, b"never committed", partition=0, timestamp=EVENT_TIME)
    assert stuck.flush(60) == 0
    plain = Producer(servers)
    plain.produce(ORDERS.topic, b"behind it", partition=0)
    assert plain.flush(60) == 0

    admin = KafkaAdminClient(bootstrap_servers=broker.address)
    consumer = KafkaConsumer(
        bootstrap_servers=broker.address,
        isolation_level="read_committed",
        consumer_timeout_ms=60_000,
    )
    with contextlib.closing(admin), contextlib.closing(consumer):
        (state,) = admin.describe_producers([ORDERS])[ORDERS].active_producers
        assert state.current_transaction_start_offset == 0
        assert state.last_timestamp == EVENT_TIME
        spec = AbortTransactionSpec(ORDERS, state.producer_id, state.producer_epoch)
        with pytest.raises(InvalidProducerEpochError):
            admin.abort_transaction(spec._replace(producer_epoch=0))
        assert consumer.end_offsets([ORDERS]) == {ORDERS: 0}

        admin.abort_transaction(spec)
        assert consumer.end_offsets([ORDERS]) == {ORDERS: 3}
        consumer.assign([ORDERS])
        consumer.seek(ORDERS, 0)
        assert next(consumer).value == b"behind it"
