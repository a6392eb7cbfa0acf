"""The admin port of a real broker with users, ACLs and TLS."""

import base64
import contextlib
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import time

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from broker import ENVIRONMENT, Broker
from certificates import Authority
from command import COMMAND
from ports import free_address

ADMIN = ("admin", "a password: of the admin")
VIEWER = ("vièwer-Ж", "pässword")


def tls_options(certificate, key):
    return "--admin-tls-cert-file", str(certificate), "--admin-tls-key-file", str(key)


def ask(broker, path, login=None, method="GET", trusting=None, source="127.0.0.1"):
    """The status and body of the response; over TLS if an authority is trusted."""
    options = {"timeout": 30, "source_address": (source, 0)}
    if trusting:
        context = ssl.create_default_context(cafile=trusting.certificate)
        connection = http.client.HTTPSConnection(broker.admin_address, context=context, **options)
    else:
        connection = http.client.HTTPConnection(broker.admin_address, **options)
    headers = {}
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(":".join(login).encode()).decode()
    with contextlib.closing(connection):
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def wait_for_log(broker, text):
    deadline = time.monotonic() + 30
    while text not in broker.log:
        assert time.monotonic() < deadline, f"no '{text}' in:\n{broker.log}"
        broker.read_log(1)


@pytest.fixture
def start(tmp_path):
    started = []

    def start(*options):
        started.append(Broker(tmp_path / "data", *options))
        return started[-1].start()

    yield start
    for broker in started:
        assert broker.stop() == 0, broker.log


@pytest.mark.parametrize("uses_tls", [False, True])
def test_the_admin_port_takes_the_users_and_acls_of_kafka(start, tmp_path, uses_tls):
    (tmp_path / "user").write_text(":".join(ADMIN))
    authority = Authority(tmp_path)
    address = free_address()
    broker = start(
        "--listeners", f"SASL_PLAINTEXT://{address}", "--authorization-enable",
        "--bootstrap-user-file", str(tmp_path / "user"),
        *(tls_options(*authority.server()) if uses_tls else ()),
    )

    def get(path, login=None, **options):
        return ask(broker, path, login, trusting=authority if uses_tls else None, **options)

    def topics(login):
        status, body = get("/admin/cluster/partitions", login)
        assert status == 200, body
        return {row["topic"] for row in json.loads(body)["partitions"]} & {"open", "hidden"}

    kafka = AdminClient({
        "bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": ADMIN[0], "sasl.password": ADMIN[1],
    })
    info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    user = UserScramCredentialUpsertion(VIEWER[0], info, VIEWER[1].encode())
    for done in (
        *kafka.alter_user_scram_credentials([user]).values(),
        *kafka.create_topics([NewTopic("open", 1), NewTopic("hidden", 1)]).values(),
    ):
        done.result()

    # CVE-2026-82266: on loopback too, a request without credentials is nobody's.
    assert get("/metrics")[0] == 401
    assert get("/readyz")[0] == 200
    assert get("/metrics", (ADMIN[0], "a-wrong-password")) == get("/metrics", ("nobody", "x"))
    assert get("/metrics", (ADMIN[0], "a-wrong-password"))[0] == 401
    assert get("/metrics", VIEWER)[0] == 403
    assert topics(ADMIN) == {"open", "hidden"}

    principal = f"User:{VIEWER[0]}"
    acls = [
        AclBinding(kind, name, "LITERAL", principal, "127.0.0.1", "DESCRIBE", "ALLOW")
        for kind, name in (("BROKER", "kafka-cluster"), ("TOPIC", "open"))
    ]
    for done in kafka.create_acls(acls).values():
        done.result()
    assert topics(VIEWER) == {"open"}
    assert 'topic="hidden"' in get("/metrics", ADMIN)[1]
    metrics = get("/metrics", VIEWER)[1]
    assert 'topic="open"' in metrics and "hidden" not in metrics
    assert get("/metrics", VIEWER, source="127.0.0.2")[0] == 403

    transfer = "/admin/cluster/transfer-leader/open/0/1"
    assert get(transfer, VIEWER, method="POST")[0] == 403
    assert get(transfer, ADMIN, method="POST")[0] == 200
    wait_for_log(broker, "status 200")
    audited = [line for line in broker.log.splitlines() if "listener=admin" in line]
    assert any("login failed" in line and "user=nobody" in line for line in audited)
    assert any("refused" in line and "host=127.0.0.2" in line for line in audited)
    assert "principal=User:admin" in audited[-1] and transfer in audited[-1]
    assert "a-wrong-password" not in broker.log and ADMIN[1] not in broker.log


def test_without_password_logins_no_user_gets_into_the_admin_port(start, tmp_path):
    (tmp_path / "user").write_text(":".join(ADMIN))
    jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=word;"
    broker = start(
        "--listeners", f"SASL_PLAINTEXT://{free_address()}",
        "--bootstrap-user-file", str(tmp_path / "user"),
        "--set", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
        "--set", f"listener.name.sasl_plaintext.plain.sasl.jaas.config={jaas}",
        "--set", "admin.password.login.enable=false",
    )
    for login in (None, ADMIN, ("ann", "word")):
        assert ask(broker, "/metrics", login)[0] == 401


def test_tls_on_the_admin_port(start, tmp_path):
    first, second = Authority(tmp_path, "first"), Authority(tmp_path, "second")
    certificate, key = first.server()
    broker = start(*tls_options(certificate, key))
    status, metrics = ask(broker, "/metrics", trusting=first)
    assert status == 200 and "chronik_admin_tls_certificate_expiry_timestamp_seconds " in metrics

    with pytest.raises((http.client.HTTPException, ConnectionError)):
        ask(broker, "/livez")
    wait_for_log(broker, "a TLS handshake on the admin port failed")

    # Twice the limit of connections, none of which begins a handshake, keep no probe out.
    host, port = broker.admin_address.split(":")
    with contextlib.ExitStack() as stack:
        silent = [
            stack.enter_context(socket.create_connection((host, int(port)), timeout=30))
            for _ in range(128)
        ]
        assert ask(broker, "/livez", trusting=first)[0] == 200
        assert silent[0].recv(1) == b""

    new_certificate, new_key = second.server()
    os.replace(new_key, key)
    os.replace(new_certificate, certificate)
    wait_for_log(broker, "certificates changed")
    assert ask(broker, "/livez", trusting=second)[0] == 200
    with pytest.raises(ssl.SSLCertVerificationError):
        ask(broker, "/livez", trusting=first)


def test_a_key_of_another_certificate_stops_the_start(tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.server().certificate, authority.server().key
    broker = Broker(tmp_path / "data", *tls_options(certificate, key))
    broker.launch()
    assert broker.process.wait(timeout=30) == 78
    assert "admin.tls" in broker.read_log() and str(key) in broker.log


def test_share_groups_are_named_only_to_those_who_may_describe_them(start):
    broker = start("--authorization-enable", "--set", "super.users=User:ANONYMOUS")

    def chronik(words, text=""):
        command = [COMMAND, *words.split(), "--brokers", broker.address]
        subprocess.run(command, input=text, text=True, env=ENVIRONMENT, check=True, timeout=60)

    def groups(login=None):
        return set(re.findall(r'group="(\w+)"', ask(broker, "/metrics", login)[1]))

    chronik("user create watcher --password-stdin", "a-password\n")
    chronik("acl grant --principal watcher --cluster --topic t --group open --operation describe")
    chronik("produce t", "one\n")
    for group in ("open", "hidden"):
        chronik(f"group seek {group} --share --topic t --to-start --yes")
    deadline = time.monotonic() + 30
    while groups() != {"open", "hidden"}:
        assert time.monotonic() < deadline
        broker.read_log(0.2)
    assert groups(("watcher", "a-password")) == {"open"}
