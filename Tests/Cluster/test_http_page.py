"""The example page shows a topic live in Chromium, and writes to it."""

import contextlib
import functools
import http.server
import threading

import pytest

from broker import ROOT
from browser import Keys
from http_api import HTTPBroker, Kafka, Port, values

pytestmark = pytest.mark.xdist_group("http-page")


@contextlib.contextmanager
def page_server():
    """Serves the example, and gives its origin."""
    handler = functools.partial(
        http.server.SimpleHTTPRequestHandler, directory=ROOT / "Examples/LiveTopic")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture(scope="module")
def origin():
    with page_server() as origin:
        yield origin


@pytest.fixture
def node(tmp_path, origin):
    with HTTPBroker(tmp_path / "data", f"http.allowed.origins={origin}") as node:
        port = Port(node.http_address)
        Kafka(node.address, [port]).create("chat")
        port.produce("chat", [{"value": "first"}], "string").ok()
        yield node


def wait_messages(browser, *messages):
    browser.until(lambda: len(browser.texts("li")) >= len(messages), f"it shows {messages}")
    assert browser.texts("li") == list(messages)


def test_the_page_shows_each_record_once_across_a_restart_of_the_node(node, origin, browser):
    browser.navigate(f"{origin}/?server=http://{node.http_address}")
    browser.fill("Message", "<b>Zoë</b>" + Keys.ENTER)
    wait_messages(browser, "first", "<b>Zoë</b>")
    node.kill()
    browser.fill("Message", "refused" + Keys.ENTER)
    browser.wait("Not confirmed", within="p")
    node.start()
    Port(node.http_address).produce("chat", [{"value": "later"}], "string").ok()
    wait_messages(browser, "first", "<b>Zoë</b>", "later")


def test_a_page_of_another_origin_neither_reads_nor_writes(node, browser):
    with page_server() as other:
        browser.navigate(f"{other}/?server=http://{node.http_address}")
        browser.wait("http.allowed.origins", within="p")
        browser.fill("Message", "foreign" + Keys.ENTER)
        browser.wait("Not confirmed", within="p")
        assert browser.texts("li") == []
    assert values(Port(node.http_address).read("chat", format="string").ok()) == ["first"]
