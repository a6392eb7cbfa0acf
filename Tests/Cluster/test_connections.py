"""The list of clients' connections: in the API, the command and the console."""

import base64
import contextlib
import json
import os
import socket
import ssl
import time

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism
from confluent_kafka.admin import UserScramCredentialUpsertion as Upsertion

from browser import inspect
from certificates import Authority
from cluster import SECONDS, TOKEN, Cluster, eventually
from command import Chronik
from console_api import Caller
from ports import free_address
from raw_requests import RawClient, blob, pack, string

pytestmark = pytest.mark.xdist_group("connections")

ROUTE = "/admin/cluster/connections"
HOSTILE = "<img src=x onerror=document.title=1>\x1b[2J\n\u202e"
METADATA, HANDSHAKE, API_VERSIONS, AUTHENTICATE = 3, 17, 18, 36


class Client(RawClient):
    """Counts what it sends and receives."""

    def __init__(self, address, client_id, source="127.0.0.1"):
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), SECONDS, (source, 0))
        self.address = "{}:{}".format(*self.socket.getsockname())
        self.id = client_id if isinstance(client_id, bytes) else client_id.encode()
        self.sent = self.received = 0

    def exactly(self, count):
        self.received += count
        return super().exactly(count)

    def send(self, key=API_VERSIONS, version=0, body=b""):
        request = blob(pack("hhih", key, version, 7, len(self.id)) + self.id + body)
        self.sent += len(request)
        assert (response := self.ask(request))
        return response

    def log_in(self, user):
        assert self.send(HANDSHAKE, 1, string("PLAIN")).take("h") == 0
        secret = f"\0{user}\0{user}-password".encode()
        assert self.send(AUTHENTICATE, 0, blob(secret)).take("h") == 0


class Site(Cluster):
    """Each node has an open, a SASL and a TLS listener; only node 3 has an admin token."""

    def __init__(self, directory):
        self.authority = Authority(directory)
        identity = self.authority.server()
        (directory / "raft.secret").write_text(os.urandom(32).hex())
        (directory / "admin.user").write_text("admin:admin-password\n")
        (directory / "token").write_text(TOKEN)
        settings = [
            "authorization.enable=true", "super.users=User:ANONYMOUS",
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "ssl.client.auth=required",
            f"bootstrap.user.file={directory}/admin.user",
            f"raft.secret.file={directory}/raft.secret",
            f"ssl.cert.file={identity.certificate}", f"ssl.key.file={identity.key}",
            f"ssl.ca.file={self.authority.certificate}",
        ]
        super().__init__(directory, options=[part for one in settings for part in ("--set", one)])
        for node in self.nodes:
            node.open, node.sasl, node.tls = node.address, free_address(), free_address()
            node.address = f"PLAINTEXT://{node.open},SASL_PLAINTEXT://{node.sasl},SSL://{node.tls}"
            node.loops = {"CHRONIK_EVENT_LOOPS": str(node.number + 1)}

    def caller(self, user="admin", node=1):
        caller = Caller(self.node(node).admin_address)
        if user == "token":
            caller.headers["Authorization"] = f"Bearer {TOKEN}"
        elif user:
            secret = base64.b64encode(f"{user}:{user}-password".encode()).decode()
            caller.headers["Authorization"] = f"Basic {secret}"
        return caller

    def chronik(self, node=1):
        return Chronik(CHRONIK_ADMIN=self.node(node).admin_address, CHRONIK_SASL_USER="admin",
                       CHRONIK_SASL_PASSWORD="admin-password")


def listing(caller, **query):
    status, content = caller.request("GET", ROUTE, **query)
    assert status == 200, content
    return content


def ids(found):
    return [one["client_id"] for one in found["connections"]]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("connections"))
    try:
        for node in site.nodes:
            node.start(*["--admin-token-file", f"{site.directory}/token"] * (node.number == 3))
        site.wait_ready()
        for node in site.nodes:
            eventually(lambda node=node: site.caller(node=node.number).request("GET", ROUTE)[1].get(
                "missing_nodes") == [], f"{node} has the first user and feature level 4")
        yield site
    finally:
        is_clean = site.close()
    assert is_clean and not site.crashes()


@pytest.fixture
def connect(site):
    """Makes clients; a test begins without any."""
    eventually(lambda: listing(site.caller())["total"] == 0, "no client is connected")
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **options: stack.enter_context(Client(*arguments, **options))


def test_a_connection_is_listed_with_its_exact_traffic_until_it_closes(site, connect):
    before = time.time_ns() // 1_000_000
    client = connect(site.node(2).open, "till")
    client.send(API_VERSIONS, 3, b"\0\5shop\0041.2\0")
    client.send(METADATA, 1, pack("i", 0))
    for node in site.nodes:
        found = listing(site.caller(node=node.number))
        (one,) = found["connections"]
        assert one | {
            "node": 2, "listener": "PLAINTEXT", "tls": False, "login": "anonymous",
            "mechanism": None, "principal": "User:ANONYMOUS", "address": client.address,
            "client_id": "till", "software_name": "shop", "software_version": "1.2",
            "last_api": "metadata", "requests": 2, "requests_in_progress": 0,
            "bytes_in": client.sent, "bytes_out": client.received,
        } == one
        assert before <= one["opened_ms"] <= time.time_ns() // 1_000_000
        assert 0 <= one["idle_ms"] <= one["age_ms"]
        assert 0 < one["rates"]["bytes_in_per_second"] <= client.sent
        assert found["rates"] == one["rates"] and not found["truncated"]
        assert [(n["id"], n["open"]) for n in found["nodes"]] == [(1, 0), (2, 1), (3, 0)]
    client.socket.close()
    eventually(lambda: listing(site.caller())["total"] == 0, "it is gone")


def test_filters_and_order_apply_before_the_limit(site, connect):
    first = connect(site.node(2).open, "first")
    first.send()
    for number in range(1_100):
        connect(site.node(2).open, f"crowd-{number}").send()
    heavy = connect(site.node(2).open, "Heavy", source="127.0.0.7")
    chatty = connect(site.node(3).open, "chatty")
    heavy.send(METADATA, 1, pack("i", 0) + bytes(500_000))
    for _ in range(300):
        chatty.send()
    caller = site.caller()

    found = listing(caller, limit=2)
    assert (ids(found), found["total"], found["truncated"]) == (["Heavy", "chatty"], 1_103, True)
    most = site.node(1).ask_json(f"{ROUTE}?limit=1000")
    assert len(set(ids(most))) == 1_000
    tops = {"in": "Heavy", "out": "chatty", "requests": "chatty", "bytes": "Heavy"}
    assert {sort: ids(listing(caller, sort=sort, limit=1))[0] for sort in tops} == tops
    # Each loop reads its connections at its own moment, so close ones may swap places.
    for sort in ["idle", "age"]:
        for order in ["asc", "desc"]:
            found = listing(caller, sort=sort, order=order, limit=5)
            values = [one[f"{sort}_ms"] for one in found["connections"]]
            assert values == sorted(values, reverse=order == "desc") and len(values) == 5
    for query, expected in [
        ({"client_id": "crowd-109"}, ["crowd-109"]), ({"address": "127.0.0.7"}, ["Heavy"]),
        ({"address": first.address}, ["first"]), ({"search": "hEAV"}, ["Heavy"]),
        ({"node": 3, "user": "ANONYMOUS"}, ["chatty"]), ({"node": 3, "client_id": "Heavy"}, []),
    ]:
        found = listing(caller, limit=1, **query)
        assert (ids(found), found["total"], found["truncated"]) == (expected, len(expected), False)
    done = site.chronik().run("cluster", "connections", "--limit", "1", "--sort", "requests")
    assert "chatty" in done.stdout and "these are 1 of 1103 connections" in done.stderr


def test_only_a_user_with_describe_sees_who_has_logged_in(site, connect):
    node = site.node(2)
    member, certified = connect(node.sasl, "member"), connect(node.tls, "certified")
    member.log_in("admin")
    context = ssl.create_default_context(cafile=site.authority.certificate)
    context.load_cert_chain(*site.authority.client("/CN=alice"))
    certified.socket = context.wrap_socket(certified.socket, server_hostname="127.0.0.1")
    stranger, guest = connect(node.sasl, "stranger"), connect(node.open, "guest")
    for client in [member, certified, stranger, guest]:
        client.send()

    def origins(found):
        return {one["client_id"]: (one["login"], one["mechanism"], one["tls"], one["principal"],
                                   one["address"]) for one in found["connections"]}

    shown = {
        "member": ("done", "PLAIN", False, "User:admin", member.address),
        "certified": ("done", "certificate", True, "User:CN=alice", certified.address),
        None: ("pending", None, False, None, stranger.address),
        "guest": ("anonymous", None, False, "User:ANONYMOUS", guest.address),
    }
    assert origins(site.caller().get("connections")) == origins(listing(site.caller())) == shown
    for user in ["admin", "User:admin"]:
        assert ids(listing(site.caller(), user=user)) == ["member"]
    hidden = {name: one if name == "guest" else (*one[:3], None, None)
              for name, one in shown.items()}
    for caller in [site.caller(None), site.caller("token", 3)]:
        for route in [ROUTE, "/api/v1/connections"]:
            found = caller.request("GET", route)[1]
            assert (origins(found), found["hidden"]) == (hidden, 3)
            assert caller.request("GET", route, user="admin")[0] == 403
            for probe in [{"search": "alice"}, {"address": member.address}]:
                assert caller.request("GET", route, **probe)[1]["total"] == 0
    done = Chronik(CHRONIK_ADMIN=node.admin_address).run("cluster", "connections")
    assert "(hidden)" in done.stdout and "log in with --sasl-user" in done.stderr

    admin = AdminClient({"bootstrap.servers": node.open})
    admin.alter_user_scram_credentials([Upsertion(
        "clerk", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4_096), b"clerk-password",
        os.urandom(16))])["clerk"].result(SECONDS)
    del admin
    for route in [ROUTE, "/api/v1/connections"]:
        eventually(lambda route=route: site.caller("clerk").request("GET", route)[0] == 403,
                   "the clerk is known, and refused")


def test_a_clients_text_is_cut_and_stays_text_in_a_terminal(site, connect):
    for client_id in [HOSTILE, "x" * 30_000, b"\xff\xfe"]:
        connect(site.node(3).open, client_id).send()
    chronik = site.chronik()
    cut = "x" * 255 + "…"
    assert set(ids(chronik.json("cluster", "connections"))) == {HOSTILE, cut, "\ufffd\ufffd"}
    for given, expected in [(HOSTILE, HOSTILE), (cut, cut), ("x" * 300, cut)]:
        assert ids(chronik.json("cluster", "connections", "--client-id", given)) == [expected]
    table = chronik.run("cluster", "connections", "--node", "3", "--reverse").stdout
    assert len(table.splitlines()) == 4 and "\\u{1B}[2J" in table
    assert "\x1b" not in table and "\u202e" not in table


def test_a_wrong_query_names_the_remedy(site):
    for query, status, text in [
        ({"address": "example"}, 400, "expected an IP address"), ({"limit": 1_001}, 400, "to 1000"),
        ({"sort": "name"}, 400, "throughput"), ({"user": ""}, 400, "leave it out"),
        ({"node": 9}, 404, "expected one of 1, 2, 3"),
    ]:
        found = site.caller().request("GET", ROUTE, **query)
        assert found[0] == status and text in found[1]["error"], query
    done = site.chronik().run("cluster", "connections", "--address", "example", code=64)
    assert "expected an IP address" in done.stderr


def test_below_feature_level_4_the_other_nodes_are_named(cluster_factory):
    cluster = cluster_factory(count=2, options=["--set", "feature.level.max=3"]).start()
    found = listing(Caller(cluster.node(1).admin_address))
    assert found["missing_nodes"] == [2] and [n["open"] for n in found["nodes"]][1] is None
    assert "below feature level 4" in found["nodes"][1]["error"]


def test_the_console_lists_connections_and_names_a_missing_node(site, connect, browser):
    """It comes last, as it ends node 3."""
    member = connect(site.node(2).sasl, "billing-1")
    member.log_in("admin")
    member.send(METADATA, 1, pack("i", 0) + bytes(500_000))
    connect(site.node(3).open, HOSTILE).send()
    producer = Producer({"bootstrap.servers": site.node(1).open, "client.id": "till-1"})
    producer.list_topics(timeout=SECONDS)
    browser.open(site.node(1).admin_address, "clients")
    browser.wait("billing-1", "Hidden", "Log in as a user", within="main")
    browser.log_in(site.node(1).admin_address, "admin", "admin-password", "login")
    browser.go("clients")
    browser.wait("till-1", "confluent-kafka-python", "onerror", member.address, within="main")
    assert browser.rows("connections")[0]["Client id"] == "billing-1"
    assert browser.texts("main img") == []
    inspect(browser, "connections")
    del producer

    browser.click("Throughput")
    browser.until(lambda: browser.rows("connections")[-1]["Client id"] == "billing-1", "order")
    browser.fill("Search connections", "user:admin")
    browser.wait_column("connections", "Client id", ["billing-1"])
    browser.fill("Search connections", "")
    browser.choose("Node", "Node 3")
    browser.wait_column("connections", "Node", ["3PLAINTEXT"])

    for number in range(60):
        connect(site.node(2).open, f"crowd-{number}").send()
    browser.choose("Node", "Node 2")
    browser.wait("61 connections", "Page 1 of 2", within="main")
    browser.click("Next")
    browser.until(lambda: len(browser.rows("connections")) == 11, "the second page")
    browser.click("Metrics")
    browser.wait("No clients", within="main")
    browser.click("Connections")

    # The first page has the busiest of the last minute, which the earlier request may have left.
    member.send(METADATA, 1, pack("i", 0) + bytes(500_000))
    site.node(3).kill()
    browser.wait("The connections of node 3 are missing", "billing-1", within="main")
    inspect(browser, "connections-partial")
    browser.choose("Node", "Node 3")
    browser.wait("Connections unknown", within="main")
    assert browser.errors() == []

    done = site.chronik().run("--format", "json", "cluster", "connections", code=1)
    found = json.loads(done.stdout)
    assert (found["total"], found["missing_nodes"], found["nodes"][2]["open"]) == (61, [3], None)
    assert "the list lacks the connections of node 3" in done.stderr
    assert listing(site.caller(), node=3)["total"] is None
