"""The schema registry of real clusters: serializers, kills, a restore, a link, and logins."""

import concurrent.futures
import http.client
import itertools
import json
import ssl
import threading

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.serialization import MessageField, SerializationContext

from certificates import Authority
from cluster import SECONDS, eventually
from links import Site
from load import create_topic
from registry import JSON, SETTING, Avro, Protobuf, ask, client_of, fixed, url_of
from sizes import sized
from tiering import consume, destroy, take_point

FORMATS = [Avro(), JSON(), Protobuf()]
VALIDATED = {"confluent.value.schema.validation": "true"}


def produce(producer, topic, value, **options):
    """The error of one record; `None` if it is acknowledged."""
    errors = []
    producer.produce(
        topic, value, partition=0, on_delivery=lambda e, _: errors.append(e), **options
    )
    assert producer.flush(SECONDS) == 0
    return errors[0]


def write_versions(cluster, producer, versions):
    client = client_of(cluster.nodes)
    for version, kind in itertools.product(versions, FORMATS):
        context = SerializationContext(kind.topic, MessageField.VALUE)
        value = kind.serializer(client, version)(kind.value(version), context)
        assert produce(producer, kind.topic, value, key=str(version)) is None


def check_versions(cluster, versions):
    client = client_of(cluster.up)
    for kind in FORMATS:
        context = SerializationContext(kind.topic, MessageField.VALUE)
        values = [message.value() for message in consume(cluster, kind.topic, 1)]
        for version, value in zip(versions, values, strict=True):
            assert kind.deserializer(client, version)(value, context) == kind.value(version)
        assert client.get_versions(f"{kind.topic}-value") == list(versions)


def register_until(stop, url, prefix, ids):
    """Adds what each acknowledged registration was given to `ids`, until the node is gone."""
    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        name = f"{prefix}_{number}"
        try:
            status, body = ask(url, "POST", f"/subjects/{name}/versions", fixed(name))
        except (OSError, http.client.IncompleteRead):
            return
        assert status in (200, 500), body
        if status == 200:
            ids.append((body["id"], name))


def check_ids(cluster, ids):
    assert len(dict(ids)) == len(ids)
    for url, (number, name) in zip(itertools.cycle(map(url_of, cluster.up)), ids):
        _, body = ask(url, "GET", f"/schemas/ids/{number}")
        assert json.loads(body["schema"])["name"] == name


@pytest.mark.object_storage
def test_serializers_outlive_the_leader_and_a_restore_and_scenario_74(clusters, history):
    settings = dict([SETTING.split("=")])
    cluster = clusters.start(3, settings=settings)
    for kind in FORMATS:
        create_topic(
            cluster, history, kind.topic, config=VALIDATED | {"remote.storage.enable": "true"}
        )
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    write_versions(cluster, producer, [1, 2])

    stop, ids = threading.Event(), []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [
            pool.submit(register_until, stop, url_of(node), f"n{node.number}", ids)
            for node in cluster.nodes
        ]
        try:
            eventually(lambda: len({name[:2] for _, name in ids}) == 3, "every node registers")
            leader = cluster.wait_leader("_schemas")
            leader.kill()
            before = len(ids)
            write_versions(cluster, producer, [3, 4])
            eventually(lambda: len(ids) > before + 10, "the other nodes go on")
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    leader.start().wait_ready()
    check_versions(cluster, range(1, 5))
    check_ids(cluster, ids)

    url = url_of(leader)
    highest = ask(url, "POST", "/subjects/last/versions", fixed("last"))[1]["id"]
    for query in ("", "?permanent=true"):
        assert ask(url, "DELETE", f"/subjects/last{query}") == (200, [1])
    take_point(cluster)
    destroy(cluster)
    restored, _ = clusters.restore(1, settings=settings)
    check_versions(restored, range(1, 5))
    check_ids(restored, ids)
    _, added = ask(url_of(restored.node(1)), "POST", "/subjects/next/versions", fixed("next"))
    assert added["id"] > highest + 100_000
    _, later = ask(url_of(restored.node(1)), "POST", "/subjects/later/versions", fixed("later"))
    assert later["id"] == added["id"] + 1


@pytest.mark.event_loops(4)
def test_registrations_on_all_nodes_at_once_get_ids_of_their_own(cluster_factory):
    cluster = Site(cluster_factory, SETTING, count=3).start().cluster

    def register(node):
        url = url_of(node)
        names = [f"n{node.number}_{number}" for number in range(sized(30, full=200))]
        answers = [ask(url, "POST", f"/subjects/{name}/versions", fixed(name)) for name in names]
        assert {status for status, _ in answers} == {200}
        return [(body["id"], name) for (_, body), name in zip(answers, names, strict=True)]

    with concurrent.futures.ThreadPoolExecutor() as pool:
        check_ids(cluster, list(itertools.chain(*pool.map(register, cluster.nodes))))


def test_a_topic_demands_registered_schemas(cluster_factory):
    site = Site(cluster_factory, SETTING, count=1).start()
    url = url_of(site.cluster.node(1))
    site.chronik.run("topic", "create", "orders", "-c", "confluent.value.schema.validation=true")
    own = ask(url, "POST", "/subjects/orders-value/versions", fixed("own"))[1]
    # Scenario 79: a slash in a subject, and what looks like its escape.
    for escaped, name in [("a%2Fb", "a/b"), ("a%252fb", "a%2fb")]:
        other = ask(url, "POST", f"/subjects/{escaped}/versions", fixed("other"))[1]
        assert other["subject"] == name
    assert ask(url, "GET", "/subjects?subjectPrefix=a%2F") == (200, ["a/b"])

    def framed(schema):
        return b"\0" + schema["id"].to_bytes(4, "big") + b"x"

    header = {"__value_schema_id": b"\1" + bytes.fromhex(own["guid"].replace("-", ""))}
    for codec in ("none", "zstd"):
        producer = Producer(site.client | {"compression.type": codec, "linger.ms": 0})
        assert produce(producer, "orders", framed(own) * 100) is None
        assert produce(producer, "orders", b"x", headers=header) is None
        assert produce(producer, "orders", None, key=b"deleted") is None
        for value in (b"", b"plain text", framed(other) * 100):
            assert produce(producer, "orders", value).code() == KafkaError.INVALID_RECORD
    assert ask(url, "DELETE", "/subjects/orders-value") == (200, [1])
    assert produce(producer, "orders", framed(own)).code() == KafkaError.INVALID_RECORD
    assert len(site.read("orders")) == 6


def test_a_topic_of_another_registry_comes_over_a_link_and_is_adopted(cluster_factory):
    source = Site(cluster_factory, count=1).start()
    target = Site(cluster_factory, SETTING, count=1).start()
    url = url_of(target.cluster.node(1))
    source.chronik.run("topic", "create", "_schemas", "-p", 1, "-c", "cleanup.policy=compact")
    key = '{"keytype":"SCHEMA","subject":"old","version":3,"magic":1}'
    value = {"subject": "old", "version": 3, "id": 41, "schema": '{ "type": "int" }'}
    assert produce(Producer(source.client), "_schemas", json.dumps(value), key=key) is None

    target.chronik.run("link", "create", "move", "--from", source.bootstrap)
    eventually(lambda: ask(url, "GET", "/schemas/ids/41")[0] == 200, "the schema is mirrored")
    assert ask(url, "GET", "/subjects/old/versions/latest")[1]["schema"] == value["schema"]
    status, refusal = ask(url, "POST", "/subjects/new/versions", fixed("new"))
    assert status == 422 and "link" in refusal["message"]
    target.chronik.run("link", "promote", "move", "--yes")
    assert ask(url, "POST", "/subjects/new/versions", fixed("new"))[1]["id"] == 42

    refused = produce(Producer(target.client), "_schemas", None, key=key)
    assert refused.code() == KafkaError.TOPIC_EXCEPTION
    admin = AdminClient(target.client)
    with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
        admin.delete_topics(["_schemas"])["_schemas"].result(SECONDS)
    assert ask(url, "GET", "/subjects") == (200, ["new", "old"])


def test_the_port_has_the_clusters_tls_logins_and_acls(cluster_factory, tmp_path):
    authority = Authority(tmp_path)
    server = authority.server()
    tls = [f"admin.tls.cert.file={server.certificate}", f"admin.tls.key.file={server.key}"]
    site = Site(cluster_factory, SETTING, *tls, count=1).secure(authority)
    node = site.cluster.node(1).start()
    eventually(lambda: "ready for Kafka clients" in node.log(), "the node is ready")
    site.chronik.run("user", "create", "shop", "--password-stdin", input="shop-password")
    site.chronik.run("acl", "grant", "--principal", "shop", "--producer", "--topic", "orders")
    shop, admin = ("shop", "shop-password"), ("admin", site.password)
    context = ssl.create_default_context(cafile=authority.certificate)

    def call(login, method, path, body=None, **headers):
        return ask(url_of(node, "https"), method, path, body, login, headers, context)

    for login in (None, ("shop", "wrong")):
        status, body = call(login, "GET", "/subjects")
        assert status == body["error_code"] == 401
    assert call(admin, "GET", "/subjects", Origin="https://other.example")[0] == 403
    assert (
        call(admin, "GET", "/subjects", **{"Content-Length": str(3 << 20)})[1]["error_code"] == 413
    )
    hidden = call(admin, "POST", "/subjects/pay-value/versions", fixed("pay"))[1]["id"]
    assert call(shop, "POST", "/subjects/orders-value/versions", fixed("order"))[0] == 200
    assert call(shop, "GET", "/subjects") == (200, ["orders-value"])
    assert call(shop, "GET", f"/schemas/ids/{hidden}")[1]["error_code"] == 40301
    assert call(shop, "DELETE", "/subjects/orders-value")[1]["error_code"] == 40301
    in_context = (shop, "POST", "/subjects/:.shop:orders-value/versions", fixed("order"))
    assert call(*in_context)[1]["error_code"] == 40301
    assert call(admin, "PUT", "/mode/:.shop:", {"mode": "READWRITE"})[0] == 200
    assert call(*in_context)[0] == 200
    references = [{"name": "pay", "subject": "pay-value", "version": 1}]
    union = {"schema": '["null", "pay"]', "references": references}
    assert call(admin, "POST", "/subjects/orders-key/versions", union)[0] == 200
    assert call(shop, "GET", "/subjects/orders-key/versions/1")[0] == 200
    assert call(shop, "GET", "/subjects/orders-key/versions/1?format=resolved")[0] == 403

    def audited(*words):
        return any(all(word in line for word in words) for line in node.log().splitlines())

    eventually(lambda: audited("changed", "User:shop", "subject:orders-value"), "it is audited")
    eventually(lambda: audited("refused", "User:shop", "DELETE"), "the refusal is audited")
