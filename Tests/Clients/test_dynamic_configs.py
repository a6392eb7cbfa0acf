"""Real admin clients change the configurations of a broker, its loggers and a group."""

import re

import pytest
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
)
from kafka import KafkaAdminClient
from kafka import admin as kafka_admin

from broker import ROOT, Broker


@pytest.fixture
def own_broker(tmp_path):
    broker = Broker(tmp_path / "data", "--set", "group.consumer.min.session.timeout.ms=10s").start()
    yield broker
    broker.stop()


def set_value(broker, kind, name, key, value):
    admin = AdminClient({"bootstrap.servers": broker.address})
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(kind, name, incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result(30)


def described(broker, kind, name, key):
    admin = AdminClient({"bootstrap.servers": broker.address})
    resource = ConfigResource(kind, name)
    entry = admin.describe_configs([resource])[resource].result(30)[key]
    return entry.value, entry.source


def test_values_of_a_group_and_of_a_broker_survive_a_restart(own_broker):
    group = (ConfigResource.Type.GROUP, "billing", "consumer.session.timeout.ms")
    rate = (ConfigResource.Type.BROKER, "1", "leader.replication.throttled.rate")
    set_value(own_broker, *group, "10000")
    set_value(own_broker, *rate, "1000")
    own_broker.kill()
    own_broker.start()
    assert described(own_broker, *group) == ("10000", ConfigSource.GROUP_CONFIG.value)
    assert described(own_broker, *rate) == ("1000", ConfigSource.DYNAMIC_BROKER_CONFIG.value)
    with KafkaAdminClient(bootstrap_servers=own_broker.address) as admin:
        listed = admin.list_config_resources()
    assert listed == {"broker": ["1"], "broker_logger": ["1"], "group": ["billing"]}


def test_a_logger_writes_only_at_its_level(own_broker):
    with KafkaAdminClient(bootstrap_servers=own_broker.address) as admin:

        def set_level(logger, level):
            resource = kafka_admin.ConfigResource("BROKER_LOGGER", "1", {logger: level})
            assert admin.alter_configs([resource]) == {"broker_logger": {"1": "OK"}}

        # The logger "broker" reports each change as a warning, at the level before the change.
        set_level("root", "ERROR")
        set_level("tls", "DEBUG")
        set_level("broker", "WARN")
        set_level("network", "TRACE")
    own_broker.stop()
    assert re.findall(r"log level name=(\w+)", own_broker.log) == ["root", "network"]


def test_every_logger_of_the_server_can_be_configured(broker):
    sources = [path for path in (ROOT / "Sources").rglob("*.swift") if "Host" not in path.parts]
    labels = {name for path in sources for name in re.findall(r'Logger\("(.+?)"', path.read_text())}
    with KafkaAdminClient(bootstrap_servers=broker.address) as admin:
        resource = kafka_admin.ConfigResource("BROKER_LOGGER", "1")
        loggers = admin.describe_configs([resource], config_filter="all")["broker_logger"]["1"]
    assert set(loggers) == labels | {"root"}, "update BrokerLoggers.names"
