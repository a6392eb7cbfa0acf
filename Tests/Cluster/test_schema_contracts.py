"""Metadata, rules and references, through confluent-kafka's registry client and serializers."""

import json

import pytest
from confluent_kafka.schema_registry import (
    ConfigCompatibilityLevel,
    Metadata,
    MetadataProperties,
    MetadataTags,
    Rule,
    RuleKind,
    RuleMode,
    RuleSet,
    Schema,
    SchemaReference,
    ServerConfig,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.schema_registry.serde import FieldRuleExecutor
from confluent_kafka.serialization import MessageField, SerializationContext

from links import Site
from registry import SETTING, client_of

CONTEXT = SerializationContext("orders", MessageField.VALUE)


class Reverse(FieldRuleExecutor):
    """Stands for an encryption of the tagged fields."""

    def type(self):
        return "REVERSE"

    def new_transform(self, ctx):
        return lambda _rule, _field, value: value[::-1]


def record(name, **fields):
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": listed}


def rule_set(mode):
    rule = Rule("hide", None, RuleKind.TRANSFORM, mode, "REVERSE", ["PII"], *[None] * 5)
    return RuleSet(None, [rule])


def test_serializers_find_references_and_apply_a_configs_rules(cluster_factory):
    nodes = Site(cluster_factory, SETTING, count=1).start().cluster.nodes
    client = client_of(nodes)
    address = record("Address", city="string")
    client.register_schema("address", Schema(json.dumps(address), "AVRO"))
    references = [SchemaReference("Address", "address", 1)]
    order = json.dumps(record("Order", card="string", to="Address"))
    first = client.register_schema("orders-value", Schema(order, "AVRO", references))

    # A generated class holds its schema with the references written out.
    generated = json.dumps(record("Order", card="string", to=address))
    value = {"card": "12345", "to": {"city": "Graz"}}
    for registers in (False, True):
        write = AvroSerializer(
            client_of(nodes), generated, conf={"auto.register.schemas": registers}
        )
        assert int.from_bytes(write(value, CONTEXT)[1:5], "big") == first
    assert client.get_versions("orders-value") == [1]

    with pytest.raises(SchemaRegistryError) as refused:
        client.set_config(config=ServerConfig(override_rule_set=rule_set(RuleMode.UPGRADE)))
    assert refused.value.error_code == 42210
    config = ServerConfig(
        compatibility=ConfigCompatibilityLevel.FULL,
        compatibility_group="",
        default_metadata=Metadata(None, MetadataProperties({"owner": "shop"}), None),
        override_rule_set=rule_set(RuleMode.WRITEREAD),
    )
    client.set_config("orders-value", config)
    tags = Metadata(MetadataTags({"Order.card": ["PII"]}), None, None)
    client.register_schema("orders-value", Schema(order, "AVRO", references, tags))
    latest = client_of(nodes).get_latest_version("orders-value")
    assert (latest.version, latest.schema.metadata.properties.properties) == (2, {"owner": "shop"})

    rules = RuleRegistry()
    rules.register_executor(Reverse())
    settings = {"auto.register.schemas": False, "use.latest.version": True}
    write = AvroSerializer(client_of(nodes), conf=settings, rule_registry=rules)
    written = write(dict(value), CONTEXT)
    assert b"54321" in written
    assert AvroDeserializer(client_of(nodes), rule_registry=rules)(written, CONTEXT) == value
