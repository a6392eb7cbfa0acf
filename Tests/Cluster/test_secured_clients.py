"""Real clients against three nodes, over each protocol and mechanism, with ACLs."""

import dataclasses
import json
import re
import tarfile

import confluent_kafka
import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import ConfigResource

from certificates import Authority
from cluster import SECONDS
from command import Chronik
from delivery import delivery_error
from oidc_provider import SigningKey
from secured import ADMIN, MECHANISMS, SecuredCluster
from secured_clients import CLIENTS
from sizes import sized

pytestmark = pytest.mark.xdist_group("secured")

USER = "alice"
# Longer than a TLS record, and than any frame before authentication.
LONG = sized(40_000, full=600_000)
WAYS = [("PLAINTEXT", None), ("SSL", None)]
WAYS += [(protocol, one) for protocol in ("SASL_PLAINTEXT", "SASL_SSL") for one in MECHANISMS]
# Debian's kcat cannot send a signed token.
CASES = [(name, *way) for name in CLIENTS for way in WAYS
         if (name, way[1]) != ("kcat", "OAUTHBEARER")]


def topic_of(client, protocol, mechanism):
    """Anonymous clients have another prefix, so that they cannot pass for the user."""
    return f"{'public' if protocol == 'PLAINTEXT' else USER}-{client}-{protocol}-{mechanism}"


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    cluster = SecuredCluster(tmp_path_factory.mktemp("secured"))
    try:
        cluster.start()
        [settings] = cluster.admin.describe_configs([ConfigResource("broker", "1")]).values()
        assert int(settings.result(SECONDS)["sasl.server.max.receive.size"].value) < LONG
        cluster.create_user(USER)
        cluster.allow(USER, f"{USER}-")
        cluster.allow("ANONYMOUS", "public-")
        cluster.create_topics(["private", *(topic_of(*case) for case in CASES)])
        yield cluster
    finally:
        clean = cluster.close()
    assert clean and not cluster.crashes()
    logs = "".join(node.log(whole=True) for node in cluster.nodes)
    signatures = [token.rpartition(".")[2] for token in cluster.provider.granted.values()]
    for secret in (*cluster.passwords.values(), cluster.raft_secret, *signatures):
        assert secret not in logs


@pytest.mark.parametrize(("name", "protocol", "mechanism"), CASES)
def test_a_client_produces_transacts_and_consumes_in_a_group(secured, name, protocol, mechanism):
    client = CLIENTS[name](secured.login(protocol, mechanism, USER))
    topic = topic_of(name, protocol, mechanism)
    plain = [b"plain-%d" % n for n in range(10)] + [b"x" * LONG]
    committed = [b"committed-%d" % n for n in range(10)]
    client.produce(topic, plain)
    client.transact(topic, committed)
    assert sorted(client.consume(topic, len(plain + committed))) == sorted(plain + committed)
    request = confluent_kafka.ConsumerGroupTopicPartitions(topic)
    offsets = secured.admin.list_consumer_group_offsets([request])[topic].result(SECONDS)
    assert sum(partition.offset for partition in offsets.topic_partitions) >= len(plain + committed)


SASL_ERRORS = {
    "kcat": "SASL authentication error",
    "confluent-kafka": "_AUTHENTICATION: .*SASL authentication error",
    "kafka-python": "SaslAuthenticationFailedError",
    "aiokafka": "SaslAuthenticationFailed",
}


@pytest.mark.parametrize("mechanism", MECHANISMS[:3])
@pytest.mark.parametrize("name", CLIENTS)
def test_a_wrong_password_fails_as_the_client_expects(secured, name, mechanism, caplog):
    login = dataclasses.replace(secured.login("SASL_SSL", mechanism, USER), password="wrong")
    assert re.search(SASL_ERRORS[name], CLIENTS[name](login).failure(caplog))


@pytest.mark.parametrize("name", CLIENTS)
def test_a_forged_token_fails_as_the_client_expects(secured, name, caplog):
    forged = secured.provider.token(USER, key=SigningKey(secured.provider.keys[0].id))
    login = dataclasses.replace(secured.login("SASL_SSL", "OAUTHBEARER", USER), token=forged)
    # aiokafka takes the error challenge of RFC 7628 for a success, and sends its first request.
    expected = SASL_ERRORS | {"aiokafka": "Unable to request metadata .* closed"}
    assert re.search(expected[name], CLIENTS[name](login).failure(caplog))


@pytest.mark.parametrize("name", CLIENTS)
def test_a_certificate_of_another_authority_gets_an_alert(secured, name, tmp_path, caplog):
    # Its authority has the trusted one's name, or librdkafka would not present it.
    stranger = Authority(tmp_path).client(f"/O=Shop/CN={USER}")
    login = dataclasses.replace(secured.login("SSL", None, USER), **stranger._asdict())
    # In TLS 1.3 the alert follows the client's handshake, and aiokafka hides the errors of a read.
    alert = "alert (unknown ca|decrypt error)"
    expected = "Unable connect .* closed" if name == "aiokafka" else alert
    assert re.search(expected, CLIENTS[name](login).failure(caplog))


@pytest.mark.parametrize(("protocol", "mechanism"), WAYS)
def test_a_client_reaches_only_its_listener_and_its_topics(secured, protocol, mechanism):
    login = secured.login(protocol, mechanism, USER)
    producer = confluent_kafka.Producer(login.librdkafka() | {"log_level": 0})
    metadata = producer.list_topics(timeout=SECONDS)
    assert {node.id: f"{node.host}:{node.port}" for node in metadata.brokers.values()} == {
        node.number: node.listeners[protocol] for node in secured.nodes
    }
    prefix = "public" if protocol == "PLAINTEXT" else USER
    assert {name.split("-")[0] for name in metadata.topics} == {prefix}
    for topic in ("private", "absent"):
        error = delivery_error(producer, topic, b"", SECONDS)
        assert error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED


def test_a_bundle_has_every_node_and_no_secret(secured, tmp_path):
    chronik = Chronik(
        CHRONIK_BROKERS=secured.login("SASL_SSL", "PLAIN", ADMIN).bootstrap,
        CHRONIK_ADMIN=secured.node(1).admin_address,
        CHRONIK_TLS_CA=secured.authority.certificate,
        CHRONIK_SASL_USER=ADMIN,
        CHRONIK_SASL_PASSWORD=secured.passwords[ADMIN],
    )
    path = tmp_path / "bundle.tar"
    assert chronik.json("bundle", path)["missing"] == []
    with tarfile.open(path) as archive:
        parts = {one.name.partition("/")[2]: archive.extractfile(one).read() for one in archive}
    assert len(json.loads(parts["members.json"])) == 3
    assert "private" in json.loads(parts["topic-configs.json"])
    for number in (1, 2, 3):
        assert b"chronik_" in parts[f"node-{number}/metrics.txt"]
        assert b"raft.secret.file" in parts[f"node-{number}/config.json"]
    whole = path.read_text()
    for secret in (*secured.passwords.values(), secured.raft_secret, "PRIVATE KEY"):
        assert secret not in whole
