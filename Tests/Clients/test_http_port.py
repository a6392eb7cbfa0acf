"""Whom the HTTP port of a real node admits."""

import base64
import contextlib
import http.client
import json
import ssl

import pytest

from broker import Broker
from certificates import Authority
from ports import free_address

ADMIN_TOKEN = "0123456789abcdef" * 2
PAGE = "https://app.example"


def basic(pair):
    return {"Authorization": "Basic " + base64.b64encode(pair.encode()).decode()}


@contextlib.contextmanager
def port(folder, *settings):
    """Asks a node that has an open listener beside one with SASL, and TLS on its HTTP ports."""
    authority, address = Authority(folder), free_address()
    server = authority.server()
    (folder / "token").write_text(ADMIN_TOKEN)
    (folder / "user").touch(0o600)
    (folder / "user").write_text("admin:admin-password\n")
    settings = (
        "listener.security.protocol.map=OPEN:PLAINTEXT,SECURED:SASL_PLAINTEXT",
        f"http.addr={address}", f"http.allowed.origins={PAGE}",
        f"admin.token.file={folder / 'token'}", f"bootstrap.user.file={folder / 'user'}",
        f"admin.tls.cert.file={server.certificate}", f"admin.tls.key.file={server.key}", *settings,
    )
    broker = Broker(
        folder / "data", "--listeners", f"OPEN://{free_address()},SECURED://{free_address()}",
        *(word for setting in settings for word in ("--set", setting)),
    ).start()
    context = ssl.create_default_context(cafile=authority.certificate)

    def ask(headers, method="GET"):
        with contextlib.closing(http.client.HTTPSConnection(address, context=context)) as link:
            link.request(method, "/topics", headers=headers)
            response = link.getresponse()
            return response.status, response.headers, response.read()

    try:
        yield ask
    finally:
        assert broker.stop() == 0, broker.log


@pytest.mark.parametrize(("allows", "anonymous"), [("false", 401), ("true", 200)])
def test_an_open_listener_and_the_admin_token_are_no_way_past_a_login(tmp_path, allows, anonymous):
    with port(tmp_path, f"http.allow.anonymous={allows}") as ask:
        assert ask({})[0] == anonymous
        assert ask(basic("admin:admin-password"))[0] == 200
        assert ask(basic("admin:wrong"))[0] == 401
        assert ask({"Authorization": f"Bearer {ADMIN_TOKEN}"})[0] == 401


def test_only_the_named_page_gets_its_preflight_and_reads_its_refusal(tmp_path):
    with port(tmp_path) as ask:
        for method, wanted in ("OPTIONS", 204), ("GET", 401):
            status, headers, _ = ask({"Origin": PAGE}, method)
            assert (status, headers["Access-Control-Allow-Origin"]) == (wanted, PAGE)
        _, headers, body = ask({"Origin": "https://other.example"} | basic("admin:admin-password"))
        assert json.loads(body)["error_code"] == 40301
        assert "Access-Control-Allow-Origin" not in headers
