"""A stalled log collector or a slow admin client harms nobody else."""

import http.client
import os
import re
import socket
import struct
import subprocess
import time

import pytest

from broker import ENVIRONMENT, SERVER, START_SECONDS, Broker


def connect(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), START_SECONDS)


def get(address, path, host=None):
    connection = http.client.HTTPConnection(address, timeout=START_SECONDS)
    try:
        connection.request("GET", path, headers={"Host": host} if host else {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def request(address, api_key):
    """The first bytes of the response; none when the server closes the connection."""
    with connect(address) as connection:
        connection.sendall(struct.pack(">ihhih", 10, api_key, 0, 1, -1))
        return connection.recv(8)


def fill_standard_error(broker):
    pipe = os.open(f"/proc/{broker.process.pid}/fd/2", os.O_WRONLY | os.O_NONBLOCK)
    with pytest.raises(BlockingIOError):
        while True:
            os.write(pipe, b"\n")
    os.close(pipe)


@pytest.fixture
def start(tmp_path):
    brokers = []

    def start(*options):
        brokers.append(Broker(tmp_path / "data", "--event-loops", "1", *options).start())
        return brokers[-1]

    yield start
    for broker in brokers:
        broker.kill()


def test_a_full_standard_error_stops_neither_requests_nor_a_clean_exit(start):
    broker = start()
    fill_standard_error(broker)
    assert request(broker.address, 999) == b""
    assert request(broker.address, 18) != b""
    broker.process.terminate()
    assert broker.process.wait(START_SECONDS) == 0


def test_lines_wait_for_a_reader_that_comes_back(start):
    broker = start()
    fill_standard_error(broker)
    assert request(broker.address, 999) == b""
    deadline = time.monotonic() + START_SECONDS
    while "999" not in broker.read_log(1).rsplit("\n\n", 1)[-1]:
        assert time.monotonic() < deadline
    assert "chronik_log_dropped_lines_total 0\n" in get(broker.admin_address, "/metrics")[1]
    assert broker.stop() == 0
    assert broker.log.endswith("stopped\n")


def test_lines_that_cannot_be_written_are_counted(start):
    broker = start()
    broker.process.stderr.close()
    assert request(broker.address, 999) == b""
    counted = re.compile(r"^chronik_log_dropped_lines_total [1-9]", re.MULTILINE)
    deadline = time.monotonic() + START_SECONDS
    while not counted.search(get(broker.admin_address, "/metrics")[1]):
        assert time.monotonic() < deadline


def test_a_probe_pushes_the_oldest_slow_connection_out(start):
    broker = start()
    slow = [connect(broker.admin_address) for _ in range(64)]
    try:
        for connection in slow:
            connection.sendall(b"GET /li")
        assert get(broker.admin_address, "/livez")[0] == 200
        # It did not have to wait for the slow ones to time out: the newest is still served.
        slow[-1].sendall(b"vez HTTP/1.0\r\n\r\n")
        assert b" 200 " in slow[-1].recv(64)
    finally:
        for connection in slow:
            connection.close()


def test_without_a_token_only_the_nodes_own_names_are_served(start):
    broker = start("--advertised-addr", "kafka.test:1", "--admin-allowed-hosts", "proxy.test")
    for host in ["localhost:1", "127.0.0.1", "kafka.test:9644", "proxy.test", socket.gethostname()]:
        assert get(broker.admin_address, "/admin/cluster/members", host)[0] == 200
    status, body = get(broker.admin_address, "/admin/cluster/members", "page.test")
    assert status == 403
    assert "admin.allowed.hosts" in body


def test_a_file_nested_without_end_is_an_error_not_a_crash(tmp_path):
    path = tmp_path / "deep.toml"
    path.write_text("a." * 200_000 + "a = 1\n")
    result = subprocess.run(
        [SERVER, "standalone", "--config", path, "--config-check"],
        env=ENVIRONMENT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 78
    assert "nested more than 16 deep" in result.stderr
