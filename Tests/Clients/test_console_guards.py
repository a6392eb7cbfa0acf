"""Who reaches the console of one node: other sites, the token's holder, and bad parameters."""

import ssl

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from broker import Broker
from certificates import Authority
from console_api import CHANGES, OPERATIONS, Caller

TOKEN = "a-token-of-the-tests"
RESET = {"group": "g", "topic": "t", "to": "end", "dry_run": True}


def produce(broker):
    producer = Producer({"bootstrap.servers": broker.address})
    producer.produce("t", b"secret")
    assert producer.flush(30) == 0


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("open") / "data").start()
    produce(broker)
    yield broker
    assert broker.stop() == 0, broker.log


@pytest.fixture
def start(tmp_path):
    started = []

    def start(*options):
        started.append(Broker(tmp_path / "data", *options))
        return started[-1].start()

    yield start
    for broker in started:
        assert broker.stop() == 0, broker.log


def test_other_sites_neither_read_nor_write(node):
    caller, own = Caller(node.admin_address), f"http://{node.admin_address}"
    mine = {"Origin": own, "Sec-Fetch-Site": "same-origin"}
    assert caller.get("topics/t/records", headers=mine)["records"][0]["value"]["data"] == "secret"
    assert caller.request("POST", "/api/v1/group/reset", RESET, mine)[0] == 404
    rebound = "other.example:" + own.rsplit(":", 1)[1]
    for foreign in [
        {"Origin": "http://other.example"},
        {"Origin": "null"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": own + "0"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Host": rebound, "Origin": f"http://{rebound}", "Sec-Fetch-Site": "same-origin"},
    ]:
        for method, path, body in [
            ("GET", "topics/t/records", None),
            ("GET", "session", None),
            ("POST", "group/reset", RESET),
            ("POST", "session", {"token": TOKEN}),
            ("DELETE", "session", None),
            ("OPTIONS", "group/reset", None),
        ]:
            assert caller.request(method, f"/api/v1/{path}", body, foreign)[0] == 403, foreign
            assert not [name for name in caller.last if name.lower().startswith("access-control")]
    assert caller.request("GET", "/", headers={"Host": rebound})[0] == 403
    # All that a form can send.
    form = {"X-Chronik-Console": None, "Content-Type": "text/plain"}
    assert caller.request("POST", "/api/v1/group/reset", RESET, form)[0] == 403
    # The routes of 0.1.0 take a POST from no page, not even from the console's.
    assert caller.request("POST", "/admin/cluster/remove-node/9", headers=mine)[0] == 403


@pytest.mark.parametrize("path", ["/", "/console/openapi.json", "/api/v1/topics", "/api/v1/nil"])
def test_no_response_can_be_framed_embedded_or_cached(node, path):
    caller = Caller(node.admin_address)
    caller.request("GET", path)
    policy = caller.last["Content-Security-Policy"]
    assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy
    assert "unsafe" not in policy
    assert caller.last["X-Content-Type-Options"] == "nosniff"
    assert caller.last["Cache-Control"] == "no-store"
    assert caller.last["Cross-Origin-Resource-Policy"] == "same-origin"


def test_a_bad_parameter_is_named(node):
    caller = Caller(node.admin_address)
    for path, name, value in [
        ("topics", "limit", 0),
        ("topics", "limit", 10_001),
        ("topics", "skip", -1),
        ("topics", "sort", "colour"),
        ("topics", "internal", "yes"),
        ("topics", "limt", 1),
        ("topics", "limit", [1, 2]),
        ("groups", "search", "x" * 257),
        ("nodes", "id", 1),
        ("topics/t/records", "limit", "9" * 30),
        ("topics/t/records", "from", "here"),
        ("topics/t/records", "cursor", "0:1,"),
        ("topics/t/records", "cursor", "0:-2"),
        ("topics/t/records", "cursor", ""),
        ("topics/t/records", "max_bytes", 0),
    ]:
        status, error = caller.request("GET", f"/api/v1/{path}", **{name: value})
        assert status == 400 and name in error["error"], (name, error)
    assert caller.status("topics/t/records", **{"from": "offset"}) == 400
    assert caller.status("group") == 400
    assert caller.status("group", id="\0") == caller.status("topics/none") == 404
    assert caller.status("topics/t/records", partition=1) == 404
    assert caller.status("topics/t/records", cursor="-1:0") == 404
    assert caller.get("topics/t/records", cursor=f"0:{2**63 - 1}")["records"] == []
    for body in [
        b"",
        b"[]",
        b"{",
        b"\xff",
        b"[" * 4_000,
        {**RESET, "dry_run": "true"},
        {**RESET, "partitions": []},
        {**RESET, "to": "time"},
        {**RESET, "more": 1},
    ]:
        assert caller.request("POST", "/api/v1/group/reset", body)[0] == 400, body
    assert caller.request("POST", "/api/v1/group/reset", b" " * 5_000)[0] == 413
    assert caller.status("group/reset") == 405 and caller.last["Allow"] == "POST"


def test_a_node_without_logins_is_read_only_until_it_is_told_otherwise(node, start):
    caller = Caller(node.admin_address)
    assert "admin.console.writers=all" in caller.get("session")["caller"]["read_only"]
    assert not any(caller.get("topics/t")["may"].values())
    for path, body in CHANGES.items():
        status, error = caller.request("POST", f"/api/v1/{path}", {**body, "dry_run": False})
        assert status == 403 and "read-only" in error["error"], path

    broker = start("--set", "admin.console.writers=all")
    caller, creation = Caller(broker.admin_address), {"topic": "new", "dry_run": False}
    for foreign in [{"Origin": "http://other.example"}, {"X-Chronik-Console": None}]:
        assert caller.request("POST", "/api/v1/topic/create", creation, foreign)[0] == 403
    assert caller.change("topic/create", topic="new")[0] == 200
    assert broker.stop() == 0
    assert 'request="POST /api/v1/topic/create" resource=topic:new' in broker.log


@pytest.mark.parametrize("writers", [None, "users", "none"])
def test_only_an_explicit_none_forbids_resetting_a_consumer_group(start, writers):
    broker = start(*(["--admin-console-writers", writers] if writers else []))
    produce(broker)
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "g"})
    consumer.commit(offsets=[TopicPartition("t", 0, 0)], asynchronous=False)
    caller, is_allowed = Caller(broker.admin_address), writers != "none"
    assert caller.get("session")["caller"]["may"]["reset_offsets"] == is_allowed
    assert caller.get("group", id="g")["may_reset"] == is_allowed
    assert caller.reset(group="g", topic="t", to="end")[0] == (200 if is_allowed else 403)
    assert consumer.committed([TopicPartition("t", 0)], 30)[0].offset == (1 if is_allowed else 0)
    consumer.close()
    others = {path for method, path in OPERATIONS if method == "POST" and path.startswith("/api/")}
    for path in others - {"/api/v1/session", "/api/v1/session/sign-on", "/api/v1/group/reset"}:
        status, error = caller.request("POST", path, {"dry_run": False})
        assert status == 403 and "read-only" in error["error"], path


def test_the_token_shows_figures_and_no_data(start, tmp_path):
    (tmp_path / "token").write_text(TOKEN)
    authority = Authority(tmp_path)
    server = authority.server()
    broker = start(
        "--admin-token-file",
        str(tmp_path / "token"),
        "--admin-console-writers=all",
        "--admin-tls-cert-file",
        str(server.certificate),
        "--admin-tls-key-file",
        str(server.key),
    )
    produce(broker)
    caller = Caller(broker.admin_address, ssl.create_default_context(cafile=authority.certificate))
    assert caller.get("session")["caller"] is None
    assert caller.status("topics") == 401 and "Basic" not in caller.last["WWW-Authenticate"]
    assert caller.request("POST", "/api/v1/session", {"token": TOKEN + "x"})[0] == 401
    assert caller.status("session", headers={"Origin": f"http://{broker.admin_address}"}) == 403
    caller.log_in(token=TOKEN)
    assert {"HttpOnly", "SameSite=Strict", "Secure"} <= set(caller.last["Set-Cookie"].split("; "))
    assert caller.request("GET", "/metrics")[0] == 401
    for headers in [{}, {"Cookie": None, "Authorization": f"Bearer {TOKEN}"}]:
        caller.headers |= headers
        assert caller.get("overview")["topics"] == 1
        details = caller.get("topics/t")
        assert details["topic"]["records"] == 1
        assert details["configuration"] is None and not details["may_read"]
        for path in ["topics/t/records", "users", "acls", "tokens", "transactions"]:
            assert caller.status(path) == 403, path
        assert caller.reset(**RESET)[0] == 403
        for path, body in CHANGES.items():
            status, error = caller.change(path, **body)
            assert status == 403 and "admin token" in error["error"], path
        assert caller.get("tables") == {"total": 0, "tables": []}
        status, error = caller.change("table/delete", topic="t")
        assert status == 403 and "admin token" in error["error"]


def test_a_setting_turns_the_console_off(start):
    caller = Caller(start("--set", "admin.console.enable=false").admin_address)
    for path in ["/", "/console/openapi.json", "/api/v1/session", "/api/v1/topics"]:
        assert caller.request("GET", path)[0] == 404
    assert caller.request("GET", "/admin/cluster/health")[0] == 200
