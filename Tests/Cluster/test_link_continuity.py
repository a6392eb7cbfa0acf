"""A link goes on when its bootstrap address, its session or its unread records go away."""

import contextlib
import select
import socket
import socketserver
import threading

import pytest

from certificates import Authority
from cluster import SECONDS, eventually
from links import Site, values


@contextlib.contextmanager
def second_address(site):
    """A port that leads to the site's only node, which does not advertise it."""
    host, port = site.bootstrap.rsplit(":", 1)
    closed = threading.Event()

    class Forwarder(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((host, port)) as node:
                peers = {self.request: node, node: self.request}
                while not closed.is_set():
                    for ready in select.select(list(peers), [], [], 0.05)[0]:
                        if not (data := ready.recv(1 << 16)):
                            return
                        peers[ready].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Forwarder) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            closed.set()
            server.shutdown()


def test_a_link_outlives_its_only_address_a_restart_and_the_records_it_missed(cluster_factory):
    source, target = (Site(cluster_factory, count=1).start() for _ in range(2))
    source.chronik.run("topic", "create", "orders")
    source.chronik.run("produce", "orders", input="a\n")
    with second_address(source) as address:
        target.chronik.run("link", "create", "move", "--from", address)
        target.chronik.run("link", "status", "move", "--wait", SECONDS)
    refused = target.chronik.run("topic", "truncate", "orders", "--all", "--yes", code=1)
    assert "read-only mirror" in refused.stderr

    target.cluster.node(1).kill()
    source.chronik.run("produce", "orders", input="b\n")
    source.chronik.run("topic", "truncate", "orders", "--all", "--yes")
    source.chronik.run("produce", "orders", input="c\n")
    source.chronik.run("topic", "create", "later")
    target.start()
    eventually(lambda: target.topic_state("move", "later") == "mirroring", "a new topic follows")
    eventually(lambda: values(target.read("orders")) == [b"c"], "the copy goes on after the gap")
    target.chronik.run("link", "promote", "move", "--yes")


@pytest.mark.event_loops(1)
def test_a_link_renews_its_session_before_the_source_ends_it(cluster_factory, tmp_path):
    source = Site(cluster_factory, "connections.max.reauth.ms=3000", count=1)
    source.secure(Authority(tmp_path)).start()
    (tmp_path / "logins").mkdir()
    source.write_login(tmp_path / "logins" / "old", "admin", source.password)
    target = Site(cluster_factory, f"link.credentials.dir={tmp_path / 'logins'}", count=1).start()
    source.chronik.run("topic", "create", "orders")
    target.chronik.run("link", "create", "move", "--from", source.bootstrap, "--credentials", "old")
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    node, problems = target.cluster.node(1), set()
    first = node.ask_json("/admin/links/move")["last_contact_ms"]

    def has_outlasted_a_session():
        link = node.ask_json("/admin/links/move")
        problems.update(link["problems"])
        return link["last_contact_ms"] > first + 4000

    eventually(has_outlasted_a_session, "the fetches go on")
    assert not problems
