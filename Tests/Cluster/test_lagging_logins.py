"""A new user at the HTTP ports of a node that has just stalled."""

import base64
import contextlib
import hashlib
import http.client
import json
import types

from cluster import SECONDS
from ports import free_address
from raw_requests import ask, frame, pack

PASSWORD = "a new password"


def create_user(node, name):
    """Returns as soon as that node has acknowledged it; a client would also try the other nodes."""

    def compact(data):
        return bytes([len(data) + 1]) + data

    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), b"salt", 4096)
    user = compact(name.encode()) + pack("bi", 1, 4096) + compact(b"salt") + compact(salted)
    port = types.SimpleNamespace(port=int(node.address.split(":")[1]))
    response = ask(port, frame(51, 0, b"\0\1\2" + user + b"\0\0"))
    assert response.take(f"bib{len(name) + 1}sh")[-1] == 0


def basic(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()}


def test_a_node_catches_up_before_it_refuses_a_password(cluster_factory):
    cluster = cluster_factory(options=["--set", "raft.election.timeout.ms=3s"])
    for node in cluster.nodes:
        node.sasl_address, node.registry = free_address(), free_address()
        node.start("--set", f"schema.registry.addr={node.registry}")
    cluster.wait_ready()
    leader = cluster.wait_leader()
    slow = cluster.others(leader)[0]

    def send_while_stalled(user, address, *request):
        with contextlib.closing(http.client.HTTPConnection(address, timeout=SECONDS)) as connection:
            slow.pause()
            create_user(leader, user)
            connection.request(*request)
            slow.resume()
            response = connection.getresponse()
            body = response.read()
        assert response.status == 200, body
        return response, json.loads(body)

    send_while_stalled("ada", slow.admin_address, "GET", "/admin/links", None, basic("ada"))
    send_while_stalled("bob", slow.registry, "GET", "/schemas/types", None, basic("bob"))
    form = json.dumps({"user": "eve", "password": PASSWORD})
    headers = {"Content-Type": "application/json", "X-Chronik-Console": "none"}
    response, session = send_while_stalled(
        "eve", slow.admin_address, "POST", "/api/v1/session", form, headers
    )
    cookie = response.getheader("Set-Cookie").split(";")[0]
    with contextlib.closing(http.client.HTTPConnection(slow.admin_address)) as connection:
        headers = {"Cookie": cookie, "X-Chronik-Console": session["key"]}
        connection.request("GET", "/api/v1/session", headers=headers)
        assert json.load(connection.getresponse())["caller"]["principal"] == "User:eve"
