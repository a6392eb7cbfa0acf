"""Contexts of the schema registry, with confluent-kafka's serializers."""

import json

from confluent_kafka import KafkaError, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext

from cluster import SECONDS, eventually
from links import Site
from registry import JSON, SETTING, Avro, Protobuf, ask, fixed, url_of
from test_schema_registry import produce

VALIDATED = ("-c", "confluent.value.schema.validation=true")


def test_serializers_and_validation_stay_in_their_context(cluster_factory):
    site = Site(cluster_factory, SETTING, count=1).start()
    url = url_of(site.cluster.node(1))
    # The default context has other schemas under the same ids, and under a reference's subject.
    for name in ["customer", *"abcde"]:
        assert ask(url, "POST", f"/subjects/{name}/versions", fixed(name))[0] == 200

    def client(path):
        return SchemaRegistryClient({"url": url + path})

    written = {}
    for kind in (Avro(), JSON(), Protobuf()):
        context = SerializationContext(kind.topic, MessageField.VALUE)
        value = kind.serializer(client("/contexts/.plant"), 1)(kind.value(1), context)
        assert int.from_bytes(value[1:5], "big") <= 6
        for path in ("/contexts/.plant", ""):
            assert kind.deserializer(client(path), 1)(value, context) == kind.value(1)
        written[kind.topic] = value
    assert ask(url, "GET", "/contexts") == (200, [".", ".plant"])

    in_plant = ("-c", "confluent.schema.validation.context.name=.plant")
    site.chronik.run("topic", "create", "avro", *VALIDATED, *in_plant)
    site.chronik.run("topic", "create", "json", *VALIDATED)
    producer = Producer(site.client | {"linger.ms": 0})
    assert produce(producer, "avro", written["avro"]) is None
    assert produce(producer, "json", written["json"]).code() == KafkaError.INVALID_RECORD
    assert ask(url, "PUT", "/config/json-value", {"alias": ":.plant:json-value"})[0] == 200
    assert produce(producer, "json", written["json"]) is None

    cluster_id = producer.list_topics(timeout=SECONDS).cluster_id
    scope = ask(url, "GET", "/v1/metadata/id")[1]["scope"]
    assert scope["clusters"]["kafka-cluster"] == cluster_id


def test_an_adopted_race_has_its_winner_and_health_names_the_rest(cluster_factory):
    site = Site(cluster_factory, count=1).start()
    site.chronik.run("topic", "create", "_schemas", "-p", 1, "-c", "cleanup.policy=compact")
    producer = Producer(site.client | {"linger.ms": 0})
    for number, (seq, version, text) in enumerate([(0, 1, '"int"'), (0, 1, '"long"'), (2, 2, "{")]):
        key = {"keytype": "SCHEMA", "seq": seq, "node": number, "subject": "a", "version": version}
        value = json.dumps({"id": version, "schema": text})
        assert produce(producer, "_schemas", value, key=json.dumps(key), timestamp=1234) is None
    target = Site(cluster_factory, SETTING, count=1).start()
    node = target.cluster.node(1)
    target.chronik.run("link", "create", "move", "--from", site.bootstrap)

    eventually(lambda: "subject 'a', version 2, id 2" in str(node.health()), "health names it")
    _, served = ask(url_of(node), "GET", "/schemas/ids/1")
    assert (served["schema"], served["ts"]) == ('"int"', 1234)
