"""`chronik dev` and `chronik doctor`."""

import contextlib
import email.utils
import http.server
import json
import os
import select
import signal
import socket
import threading
import time
import urllib.request

import pytest

from broker import Broker
from command import Chronik
from ports import free_address, free_port


def port_options(nodes):
    names = ("--port", "--admin-port", "--raft-port")
    return [f"{name}={','.join(str(free_port()) for _ in range(nodes))}" for name in names]


@contextlib.contextmanager
def dev(folder, *options):
    """The process, what it printed when it was ready, and a descriptor for each node."""
    # A variable of the server must not reach the nodes.
    chronik = Chronik(TMPDIR=folder, CHRONIK_WAL_PROFILE="wrong")
    process = chronik.start("dev", "--format", "json", *options)
    nodes = []
    try:
        line = process.stdout.readline()
        assert line, process.stderr.read()
        summary = json.loads(line)
        nodes = [os.pidfd_open(node["pid"]) for node in summary["nodes"]]
        yield process, summary, nodes
    finally:
        process.kill()
        process.communicate()
        for node in nodes:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(node, signal.SIGKILL)
            os.close(node)


def has_ended(node, seconds=0):
    return bool(select.select([node], [], [], seconds)[0])


def test_three_nodes_serve_survive_a_killed_one_and_leave_nothing(tmp_path):
    with dev(tmp_path, "-n", 3, *port_options(3)) as (process, summary, nodes):
        first, _, last = summary["nodes"]
        chronik = Chronik(CHRONIK_BROKERS=last["broker"], CHRONIK_ADMIN=first["admin"])
        chronik.run("produce", "greetings", input="hello\n")
        assert chronik.run("consume", "greetings").stdout == "hello\n"
        passed = {found["check"] for found in chronik.json("doctor") if found["status"] == "ok"}
        assert passed == {"bootstrap", "node 1", "node 2", "node 3", "clock"}
        with urllib.request.urlopen(summary["http"] + "/topics", timeout=30) as response:
            assert response.status == 200

        assert process.stderr.readline().startswith("Ready.")
        signal.pidfd_send_signal(nodes[1], signal.SIGKILL)
        assert process.stderr.readline() == "node 2 was ended by signal 9\n"
        failed = [
            found["check"]
            for found in chronik.json("doctor", code=1)
            if found["status"] == "failed"
        ]
        assert "node 2" in failed

        process.send_signal(signal.SIGINT)
        assert process.wait(90) == 0, process.stderr.read()
        assert all(map(has_ended, nodes))
        assert list(tmp_path.iterdir()) == []


def test_a_killed_node_starts_again_with_the_given_settings(tmp_path):
    options = ["--restart", "0", "--set", "num.partitions=5", *port_options(1)]
    with dev(tmp_path, *options) as (process, summary, [node]):
        assert process.stderr.readline().startswith("Ready.")
        signal.pidfd_send_signal(node, signal.SIGKILL)
        assert process.stderr.readline() == "node 1 was ended by signal 9\n"
        assert process.stderr.readline().startswith("node 1 starts again")
        chronik = Chronik(CHRONIK_BROKERS=summary["brokers"], CHRONIK_ADMIN=summary["console"])
        chronik.run("cluster", "health", "--wait", "1m")
        assert chronik.json("topic", "create", "t")[0]["partitions"] == 5
        process.send_signal(signal.SIGINT)
        assert process.wait(90) == 0, process.stderr.read()


def test_a_given_directory_is_kept_and_a_killed_command_leaves_no_orphan(tmp_path):
    options = ["--data-dir", tmp_path / "kept", *port_options(1)]
    with dev(tmp_path, *options) as (process, summary, [node]):
        chronik = Chronik(CHRONIK_BROKERS=summary["brokers"])
        chronik.run("produce", "greetings", input="hello\n")
        process.kill()
        assert has_ended(node, 30)
    assert "stopped" in (tmp_path / "kept/node-1.log").read_text().splitlines()[-1]
    with dev(tmp_path, *options) as (process, _, _):
        assert chronik.run("consume", "greetings").stdout == "hello\n"
        process.terminate()
        assert process.wait(90) == 0
    refused = Chronik().run("dev", "-n", 2, *options[:2], *port_options(2), code=64)
    assert "holds 1 node, not 2" in refused.stderr


def test_a_taken_port_and_a_node_that_cannot_start_are_explained(tmp_path):
    chronik = Chronik(TMPDIR=tmp_path)
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        done = chronik.run("dev", *port_options(1), "--port", taken.getsockname()[1], code=1)
    assert "choose another --port" in done.stderr
    assert list(tmp_path.iterdir()) == []
    (tmp_path / "node-1").write_text("no directory")
    done = chronik.run("dev", "--data-dir", tmp_path, *port_options(1), code=1)
    assert "node 1 exited with" in done.stderr and f"{tmp_path}/node-1" in done.stderr


def doctor(brokers, admin, *options, code=0):
    chronik = Chronik(CHRONIK_BROKERS=brokers, CHRONIK_ADMIN=admin)
    return {found["check"]: found for found in chronik.json("doctor", *options, code=code)}


def test_the_doctor_measures_a_directory_and_leaves_nothing_in_it(broker, tmp_path):
    found = doctor(broker.address, broker.admin_address, "--data-dir", tmp_path, code=None)
    assert {"free space", "sync latency", "open files", "memory"} <= set(found)
    assert found["clock"]["status"] == "ok"
    assert list(tmp_path.iterdir()) == []
    found = doctor(broker.address, broker.admin_address, "--data-dir", tmp_path / "gone", code=1)
    assert found["disk"]["status"] == "failed"


@pytest.mark.parametrize(
    ("option", "remedy"), [("--tls", "uses TLS"), ("--brokers={unused}", "running broker")]
)
def test_the_doctor_explains_a_wrong_protocol_or_address(broker, option, remedy):
    option = option.format(unused=free_address())
    assert (
        remedy
        in doctor(broker.address, broker.admin_address, option, code=1)["bootstrap"]["remedy"]
    )


def test_the_doctor_finds_advertised_addresses_that_nobody_listens_on(tmp_path):
    broker = Broker(tmp_path)
    broker.options = [
        f"--listen-addr=FIRST://{broker.address},OTHER://{free_address()}",
        f"--advertised-addr=FIRST://{free_address()},OTHER://{free_address()}",
        "--listener-security-protocol-map=FIRST:PLAINTEXT,OTHER:PLAINTEXT",
    ]
    broker.start()
    try:
        found = doctor(broker.address, broker.admin_address, code=1)
    finally:
        broker.stop()
    statuses = [found[check]["status"] for check in ("bootstrap", "node 1", "node 1 OTHER")]
    assert statuses == ["ok", "failed", "warning"]
    assert "advertised.listeners" in found["node 1"]["remedy"]


class FastClock(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(404)

    def date_time_string(self, timestamp=None):
        return email.utils.formatdate(time.time() + 3600, usegmt=True)


def test_the_doctor_warns_of_a_clock_that_is_ahead(broker):
    with http.server.HTTPServer(("127.0.0.1", free_port()), FastClock) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        found = doctor(broker.address, f"127.0.0.1:{server.server_port}")["clock"]
        server.shutdown()
    assert found["status"] == "warning" and "s ahead of this machine" in found["detail"]
