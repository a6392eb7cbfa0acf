"""`chronik-server try`: console and registry without a login, and never a way past one."""

import http.client
import json
import random
import select
import socket

import pytest

from broker import ROOT
from command import Chronik
from ports import free_address
from server_process import check, servers

IMAGE = {"CHRONIK_DEFAULTS_FILE": str(ROOT / "packaging/image-defaults.properties")}


@pytest.fixture
def start(tmp_path):
    with servers(tmp_path) as start:
        yield start


def ask(host, port, path, body=None, **headers):
    connection = http.client.HTTPConnection(host, port, timeout=30)
    headers |= {"Content-Type": "application/json", "X-Chronik-Console": "1"}
    connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
    response = connection.getresponse()
    return response.status, response.read().decode()


@pytest.mark.tour("There is one program to run")
def test_it_serves_clients_console_and_registry_and_keeps_its_guards(start, tmp_path):
    # An address of its own, so that the usual ports are free.
    host = f"127.{random.randrange(1, 250)}.{random.randrange(250)}.{random.randrange(2, 250)}"
    words = ["try", "--listen-addr", f"{host}:9092", "--data-dir", tmp_path / "data"]
    server = start(*words).wait_for()
    assert f"console=http://{host}:9644 registry=http://{host}:8081" in server.log
    assert "this node is for trying" in server.log

    create, mapped = "/api/v1/topic/create", "localhost:32768"
    status, text = ask(
        host, 9644, create, {"topic": "t", "dry_run": False}, Host=mapped, Origin=f"http://{mapped}"
    )
    assert status == 200, text
    assert (
        ask(host, 9644, create, {"topic": "u", "dry_run": False}, Origin="http://pages.example")[0]
        == 403
    )
    schema = ["/subjects/t-value/versions", {"schema": '"string"'}]
    status, text = ask(host, 8081, *schema, Host="localhost:32769")
    assert (status, json.loads(text)["id"]) == (200, 1)
    for port, path in (9644, "/api/v1/topics"), (9644, "/metrics"), (8081, "/subjects"):
        assert ask(host, port, path, Host="pages.example")[0] == 403

    with socket.create_server(("127.0.0.1", 0)) as source:
        link = {"bootstrap": [f"127.0.0.1:{source.getsockname()[1]}"]}
        for body in link, link | {"dry_run": True}, link | {"reverse": True}:
            status, text = ask(host, 9644, "/admin/links/l/create", body)
            assert status >= 400 and "connects to no other cluster" in text
        assert select.select([source], [], [], 0)[0] == []

    chronik = Chronik(CHRONIK_BROKERS=f"{host}:9092")
    chronik.run("produce", "t", input="hello\n")
    server.stop()
    start(*words).wait_for()
    assert "hello" in ask(host, 9644, "/api/v1/topics/t/records")[1]


def test_in_the_image_its_ports_are_open_and_loopback_is_advertised(tmp_path):
    code, text = check("try", "--data-dir", tmp_path, env=IMAGE)
    assert code == 0, text
    for line in (
        'admin.addr = "0.0.0.0:9644"',
        'schema.registry.addr = "0.0.0.0:8081"',
        'advertised.addr = "127.0.0.1:9092"',
        "publish a container's ports on 127.0.0.1 only",
    ):
        assert line in text
    given = IMAGE | {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092"}
    assert 'advertised.addr = "kafka:9092"' in check("try", "--data-dir", tmp_path, env=given)[1]
    code, text = check("start", "--data-dir", tmp_path, "--admin-addr=0.0.0.0:9644", env=IMAGE)
    assert code == 78 and "`chronik-server try`" in text


@pytest.mark.parametrize(
    "setting,named",
    [
        ("peers=2@127.0.0.1:1", "peers"),
        ("join=127.0.0.1:1", "join"),
        ("listeners=A://:1,SASL_PLAINTEXT://:2", "uses SASL"),
        ("authorization.enable=true", "authorization.enable"),
        ("listener.name.plaintext.ssl.client.auth=required", "ssl.client.auth"),
        ("allow.anonymous.clients=true", "allow.anonymous.clients"),
        ("bootstrap.user.file=/none", "bootstrap.user.file"),
        ("admin.token.file=/none", "admin.token.file"),
        ("link.credentials.dir=/none", "link.credentials.dir"),
        ("object.store.url=file:///none", "object.store.url"),
        ("admin.addr=0.0.0.0:9644", "reach no Kafka listener"),
        ("schema.registry.addr=0.0.0.0:8081", "reach no Kafka listener"),
    ],
)
def test_settings_that_would_need_a_login_are_refused(setting, named):
    code, text = check("try", "--set", setting)
    reasons = ("try has no logins", "a standalone node does not use", "is open to machines")
    refusals = [line for line in text.splitlines() if any(reason in line for reason in reasons)]
    assert code == 78 and named in "".join(refusals), text


@pytest.mark.parametrize(
    "finding",
    ["holds users", "holds ACLs", "demands a login", "belongs to a cluster", "holds links"],
)
def test_a_directory_that_is_not_for_everybody_is_refused(start, tmp_path, finding):
    address, admin, raft = free_address(), free_address(), free_address()
    common = ["--data-dir", tmp_path / "data", "--admin-addr", admin]
    (tmp_path / "user").write_text("root:a-password\n")
    own = {
        "holds users": ["--bootstrap-user-file", tmp_path / "user"],
        "holds ACLs": ["--authorization-enable", "--super-users=User:ANONYMOUS"],
        "demands a login": ["--listener-security-protocol-map=PLAINTEXT:SASL_PLAINTEXT"],
        "belongs to a cluster": ["--node-id=1", f"--peers=1@{raft}"],
    }.get(finding, [])
    first = start("start", "--listen-addr", address, *common, *own).wait_for()
    chronik = Chronik(CHRONIK_BROKERS=address)
    if finding == "holds ACLs":
        chronik.run("acl", "grant", "--principal=a", "--operation=read", "--topic=t")
    if finding == "holds links":
        source = free_address()
        other = ["--data-dir", tmp_path / "source", "--admin-addr=none"]
        start("standalone", "--listen-addr", source, *other).wait_for()
        assert ask(*admin.split(":"), "/admin/links/l/create", {"bootstrap": [source]})[0] == 200
    first.stop()
    trial = start("try", "--listen-addr", address, *common, "--schema-registry-addr=none")
    assert finding in trial.refusal()
    start("start", "--listen-addr", address, *common, *own).wait_for()
