"""Several listeners, and the limit on connections per address, on a real node."""

import socket
import struct

from confluent_kafka.admin import AdminClient, ConfigResource

from broker import START_SECONDS, Broker
from ports import free_port


def start(tmp_path, *settings):
    """A node whose two listeners go by different names of this machine; also their ports."""
    inside, outside = free_port(), free_port()
    settings = [
        f"listeners=INSIDE://127.0.0.1:{inside},OUTSIDE://127.0.0.1:{outside}",
        "advertised.listeners=OUTSIDE://localhost:0",
        *settings,
    ]
    options = [word for setting in settings for word in ("--set", setting)]
    return Broker(tmp_path / "data", *options).start(), inside, outside


# The case inside_and_outside_listeners.
def test_each_listener_answers_with_its_own_address(tmp_path):
    broker, inside, outside = start(tmp_path)
    try:
        for host, port in (("127.0.0.1", inside), ("localhost", outside)):
            admin = AdminClient(
                {"bootstrap.servers": f"127.0.0.1:{port}", "broker.address.family": "v4"}
            )
            [node] = admin.list_topics(timeout=START_SECONDS).brokers.values()
            assert (node.host, node.port) == (host, port)
            [described] = admin.describe_configs([ConfigResource("broker", "1")]).values()
            values = described.result(START_SECONDS)
            first = f"INSIDE://127.0.0.1:{inside}"
            assert values["listeners"].value == f"{first},OUTSIDE://127.0.0.1:{outside}"
            assert values["advertised.listeners"].value == f"{first},OUTSIDE://localhost:{outside}"
    finally:
        assert broker.stop() == 0


def test_an_address_at_its_limit_does_not_keep_others_out(tmp_path):
    broker, *ports = start(
        tmp_path, "max.connections.per.ip=1", "max.connections.per.ip.overrides=127.0.0.2:2"
    )
    connections = []

    def is_served(source):
        address = ("127.0.0.1", ports[len(connections) % 2])
        connection = socket.create_connection(address, START_SECONDS, (source, 0))
        connections.append(connection)
        try:
            connection.sendall(struct.pack(">ihhih", 10, 18, 0, 1, 0))  # ApiVersions
            return connection.recv(4) != b""
        except ConnectionError:
            return False

    try:
        assert [is_served("127.0.0.1") for _ in range(2)] == [True, False]
        assert [is_served("127.0.0.2") for _ in range(3)] == [True, True, False]
    finally:
        for connection in connections:
            connection.close()
        assert broker.stop() == 0
    assert "max.connections.per.ip" in broker.log
