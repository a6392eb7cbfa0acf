"""A standalone node whose listener speaks TLS."""

import contextlib
import os
import shutil
import socket
import ssl
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import raw_requests
from broker import Broker
from certificates import Authority
from raw_requests import RawClient
from test_admin import metrics, value

API_VERSIONS = raw_requests.frame(18, 0, b"")
SECONDS = 60
EXPIRY = "chronik_tls_certificate_expiry_timestamp_seconds"
FAILURES = "chronik_tls_handshake_failures_total"


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authorities"), "root")


@pytest.fixture(scope="module")
def authority(root):
    return Authority(root.folder, "intermediate", parent=root)


@pytest.fixture
def start(tmp_path, authority):
    """Starts a broker with one SSL listener and these settings."""
    brokers = []

    def start(*settings, identity=None):
        identity = identity or authority.server()
        given = [
            "listener.security.protocol.map=PLAINTEXT:SSL",
            f"ssl.cert.file={identity.certificate}",
            f"ssl.key.file={identity.key}",
            f"ssl.ca.file={authority.certificate}",
            *settings,
        ]
        brokers.append(Broker(tmp_path / "data", *(word for s in given for word in ("--set", s))))
        return brokers[-1].start()

    yield start
    for broker in brokers:
        assert broker.stop() == 0, broker.log


def connect(broker, root, identity=None, version=None, ciphers=None, receive_buffer=None):
    context = ssl.create_default_context(cafile=root.certificate)
    if identity:
        context.load_cert_chain(*identity)
    if version:
        context.minimum_version = context.maximum_version = version
    if ciphers:
        context.set_ciphers(ciphers)
    client = RawClient(broker, receive_buffer)
    client.socket = context.wrap_socket(client.socket, server_hostname="127.0.0.1")
    return client


def refusal(broker, root, **options):
    """The alert; under TLS 1.3 it arrives only after the client has sent its first request."""
    with pytest.raises(ssl.SSLError) as raised, connect(broker, root, **options) as client:
        client.ask(API_VERSIONS)
    return raised.value.reason


def logged(broker, text):
    """Waits for a line with the text, and returns all such lines."""
    deadline = time.monotonic() + SECONDS
    while text not in broker.read_log(0.1):
        assert time.monotonic() < deadline, broker.log
    return [line for line in broker.log.splitlines() if text in line]


@pytest.mark.tour("Your Kafka clients work")
def test_records_come_back_as_they_were_sent(start, root, topic):
    broker = start("memory.bytes=64MiB")
    settings = {
        "bootstrap.servers": broker.address,
        "security.protocol": "SSL",
        "ssl.ca.location": root.certificate,
    }
    values = [os.urandom(size) for size in (1, 100, 16_384, 70_000, 500_000) * 6]
    producer = Producer(settings)
    for record in values:
        producer.produce(topic, record, partition=0)
    assert producer.flush(SECONDS) == 0
    del producer
    assert "closing a connection" not in broker.read_log()
    # From segments now. Stalled readers hold the read buffers, so later ones get file regions.
    broker.restart()
    with contextlib.ExitStack() as stack:
        readers = [
            stack.enter_context(connect(broker, root, receive_buffer=4096)) for _ in range(4)
        ]
        lengths = []
        for reader in readers:
            reader.socket.sendall(raw_requests.fetch(topic, 0))
            lengths.append(int.from_bytes(reader.exactly(4), "big"))
        for reader, length in zip(readers, lengths, strict=True):
            response = reader.exactly(length)
            assert all(record in response for record in values[:5])
    consumer = Consumer({**settings, "group.id": "g", "check.crcs": True})
    consumer.assign([TopicPartition(topic, 0, 0)])
    assert [m.value() for m in consumer.consume(len(values), SECONDS)] == values
    consumer.close()


def test_both_versions_work_and_weak_ciphers_do_not(start, root, authority):
    identity = authority.issue("/CN=s", usage="serverAuth", hosts="IP:127.0.0.1", rsa_bits=2048)
    broker = start(identity=identity)
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        with connect(broker, root, version=version) as client:
            assert client.ask(API_VERSIONS).take("h") == 0
            assert client.socket.compression() is None
    # Without forward secrecy, and without AEAD.
    weak = "AES128-GCM-SHA256:ECDHE-RSA-AES128-SHA256"
    alert = refusal(broker, root, version=ssl.TLSVersion.TLSv1_2, ciphers=weak)
    assert alert == "SSLV3_ALERT_HANDSHAKE_FAILURE"
    assert len(logged(broker, "no shared cipher")) == 1


def test_sha1_is_served_and_not_accepted(start, root, authority):
    weak = {"usage": "serverAuth,clientAuth", "hosts": "IP:127.0.0.1", "digest": "sha1"}
    broker = start("ssl.client.auth=required", identity=authority.issue("/CN=s", **weak))

    def ask(identity, version):
        context = ssl.create_default_context(cafile=root.certificate)
        # Like Java, this client accepts and presents such certificates.
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.load_cert_chain(*identity)
        context.minimum_version = context.maximum_version = version
        with RawClient(broker) as client:
            client.socket = context.wrap_socket(client.socket, server_hostname="127.0.0.1")
            return client.ask(API_VERSIONS).take("h")

    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        assert ask(authority.client("/CN=c"), version) == 0
        with pytest.raises(ssl.SSLError, match="BAD_CERTIFICATE"):
            ask(authority.issue("/CN=c", **weak), version)
    assert logged(broker, "digest algorithm too weak")


def test_a_key_that_is_too_weak_is_refused_with_the_remedy(tmp_path, authority):
    identity = authority.issue("/CN=s", usage="serverAuth", rsa_bits=1024)
    broker = Broker(
        tmp_path / "data",
        *("--set", "listener.security.protocol.map=PLAINTEXT:SSL"),
        *("--set", f"ssl.cert.file={identity.certificate}"),
        *("--set", f"ssl.key.file={identity.key}"),
    )
    broker.launch()
    assert broker.process.wait(timeout=SECONDS) == 78
    assert "an RSA key of at least 2048 bits" in broker.read_log()


def test_a_version_can_be_turned_off(start, root):
    broker = start("ssl.enabled.protocols=TLSv1.3")
    assert refusal(broker, root, version=ssl.TLSVersion.TLSv1_2) == "TLSV1_ALERT_PROTOCOL_VERSION"


def test_required_certificates_name_the_principal(start, root, authority):
    broker = start(
        "ssl.client.auth=required", r"ssl.principal.mapping.rules=RULE:CN=(\w+),OU=Staff/$1/L"
    )
    with connect(broker, root, authority.client("/OU=Staff/CN=Alice")) as client:
        assert client.ask(API_VERSIONS).take("h") == 0
    assert "mechanism=certificate" in logged(broker, "principal=User:alice ")[0]
    # GO-2026-4828: a comma in a value does not begin an attribute.
    with connect(broker, root, authority.client("/CN=Alice,OU=Staff")) as client:
        assert client.socket.recv(1) == b""
    assert "login failed" in logged(broker, "gives no name")[0]
    assert refusal(broker, root) == "TLSV13_ALERT_CERTIFICATE_REQUIRED"
    older = ssl.TLSVersion.TLSv1_2
    assert refusal(broker, root, version=older) == "SSLV3_ALERT_HANDSHAKE_FAILURE"
    for identity, alert in [
        (root.client("/OU=Staff/CN=Alice"), "TLSV1_ALERT_UNKNOWN_CA"),
        (authority.issue("/CN=a", usage="clientAuth", days=-1), "SSLV3_ALERT_CERTIFICATE_EXPIRED"),
        (authority.issue("/CN=a", usage="serverAuth"), "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE"),
    ]:
        assert refusal(broker, root, identity=identity) == alert
    for reason in ("has no certificate", "is not trusted", "has expired", "purpose"):
        assert "login failed" in logged(broker, reason)[0]
    assert len(logged(broker, "principal=User:alice ")) == 1


def test_a_requested_certificate_may_be_missing_but_not_wrong(start, root, authority):
    broker = start("ssl.client.auth=requested")
    for identity in (None, authority.client("/O=Org/CN=bob")):
        with connect(broker, root, identity) as client:
            assert client.ask(API_VERSIONS).take("h") == 0
    assert logged(broker, "User:CN=bob,O=Org")
    assert refusal(broker, root, identity=root.client("/CN=bob")) == "TLSV1_ALERT_UNKNOWN_CA"


@pytest.mark.parametrize(
    ("sent", "line"),
    [
        (API_VERSIONS, "a plaintext Kafka request reached a TLS port"),
        (b"GET / HTTP/1.1\r\n\r\n", "an HTTP request, or other plain text, reached a TLS port"),
    ],
)
def test_another_protocol_gets_one_line(start, sent, line):
    broker = start()
    # A probe of the port is no failure.
    socket.create_connection(("127.0.0.1", broker.port)).close()
    assert raw_requests.ask(broker, sent) is None
    assert logged(broker, line) == logged(broker, "closing a connection")
    assert value(metrics(broker), FAILURES, listener="PLAINTEXT") == 1


def test_tls_to_a_plain_port_gets_one_line(own_broker, root):
    with pytest.raises((ssl.SSLError, ConnectionError)):
        connect(own_broker, root)
    assert len(logged(own_broker, "a TLS handshake reached a plaintext port")) == 1


def test_new_files_are_used_without_a_restart(start, root, authority):
    identity = authority.server()
    broker = start(identity=identity)
    before = value(metrics(broker), EXPIRY, listener="PLAINTEXT")
    with connect(broker, root) as old:
        renewed = authority.issue("/CN=new", usage="serverAuth", hosts="IP:127.0.0.1", days=60)
        shutil.copy(renewed.certificate, identity.certificate)
        logged(broker, "it is not the key of the first certificate")
        with connect(broker, root) as client:
            assert client.socket.getpeercert() == old.socket.getpeercert()
        shutil.copy(renewed.key, identity.key)
        logged(broker, "new connections use the new ones")
        with connect(broker, root) as client:
            shown = client.socket.getpeercert()
        assert shown["subject"] == ((("commonName", "new"),),)
        expiry = value(metrics(broker), EXPIRY, listener="PLAINTEXT")
        assert before > expiry == ssl.cert_time_to_seconds(shown["notAfter"])
        assert old.ask(API_VERSIONS).take("h") == 0
