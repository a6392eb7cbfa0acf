"""The Raft port lets nobody past the authentication of clients: by a secret, or by certificates."""

import hmac
import pathlib

import grpc
import pytest

from load import ProducerLoad, create_topic
from sizes import sized
from test_tls import Authority
from test_tls import options as tls_options

# Each presents the secret in its own way: both are always tested.
pytestmark = pytest.mark.parametrize("transport", ["framed", "grpc"], indirect=True)

NAME = "secret-cluster"
OLD, NEW = "old-" * 8, "new-" * 8
METHODS = [
    "AppendEntries", "RequestVote", "InstallSnapshot", "ReadIndex", "QueryMetadata",
    "ForwardWrite", "Stream",
]


def secret_options(node, *secrets, required=True):
    file = node.directory / "secret"
    file.write_text("".join(f"{secret}\n" for secret in secrets))
    return ["--raft-secret-file", str(file), f"--raft-secret-required={str(required).lower()}"]


def token(secret, cluster=NAME):
    return hmac.digest(secret.encode(), f"grpc:{cluster}".encode(), "sha256")


def status(channel, method="QueryMetadata", token=None):
    """How a call of somebody who names no node ends."""
    header = bytes([10, len(NAME)]) + NAME.encode()
    metadata = [] if token is None else [("chronik-token-bin", token)]
    call = channel.unary_unary(f"/chronik.raft.RaftService/{method}")
    try:
        call(bytes([10, len(header)]) + header, metadata=metadata, timeout=30)
    except grpc.RpcError as error:
        return error.code()
    return grpc.StatusCode.OK


def listening_ports(node):
    process = pathlib.Path(f"/proc/{node.process.pid}")
    sockets = set(node.open_paths())
    rows = [
        line.split()
        for table in ("tcp", "tcp6")
        if (process / "net" / table).exists()
        for line in (process / "net" / table).read_text().splitlines()[1:]
    ]
    return {
        int(row[1].split(":")[1], 16)
        for row in rows
        if row[3] == "0A" and f"socket:[{row[9]}]" in sockets
    }


def test_a_running_cluster_gets_a_secret_and_then_another(
    cluster_factory, transport, history, topic, verify
):
    cluster = cluster_factory(transport=transport, options=["--cluster-name", NAME])
    first, second, third = cluster.nodes
    # The shortest way on which the settings of every two successive rolling restarts meet.
    first.start()
    for node in second, third:
        node.start(*secret_options(node, OLD, required=False))
    create_topic(cluster.wait_ready(), history, topic, 1)
    load = ProducerLoad(cluster, history, topic, 1, rate=sized(50, full=500)).start()
    for node, secrets in (first, [OLD]), (second, [OLD, NEW]), (third, [NEW, OLD]), (first, [NEW]):
        assert node.terminate() == 0
        node.start(*secret_options(node, *secrets)).wait_ready()
        load.wait_acknowledged(1)
    load.finish()
    verify(cluster, topic, 1)
    for node in cluster.nodes:
        log = node.log(whole=True)
        assert "raft.secret.file" not in log, "no step refuses a peer"
        assert OLD not in log and NEW not in log

    node = cluster.nodes[0]
    with grpc.insecure_channel(node.raft_address) as channel:
        for method in METHODS:
            for wrong in None, b"", token(OLD), token(NEW, "another"), NEW.encode():
                assert status(channel, method, wrong) == grpc.StatusCode.UNAUTHENTICATED, method
        assert status(channel, token=token(NEW)) == grpc.StatusCode.OK
    assert node.metric("raft_calls_refused_total") >= 5 * len(METHODS)
    assert node.log().count("a gRPC call is refused") >= 1


def test_a_certificate_of_the_nodes_authority_does_not_get_past_the_acls(
    cluster_factory, transport, tmp_path
):
    authority = Authority(tmp_path / "authority", "nodes and clients")
    cluster = cluster_factory(
        transport=transport, options=["--cluster-name", NAME, "--authorization-enable"]
    )
    for node in cluster.nodes:
        authority.install(node)
        node.start(*tls_options(node), *secret_options(node, NEW, required=False))
    node = cluster.wait_ready().nodes[0]

    def connect(port, name, host):
        certificate, key = authority.sign(name, host)
        credentials = grpc.ssl_channel_credentials(
            authority.certificate.read_bytes(), key.read_bytes(), certificate.read_bytes()
        )
        return grpc.secure_channel(f"127.0.0.1:{port}", credentials)

    raft, kafka, admin = (
        int(address.split(":")[1])
        for address in (node.raft_address, node.address, node.admin_address)
    )
    with connect(raft, "tool-on-a-node", "127.0.0.1") as channel:
        assert status(channel) == grpc.StatusCode.OK
    # With frames, gRPC has a port of its own by now, to which the Raft port relays.
    ports = listening_ports(node) - {kafka, admin}
    assert len(ports) == {"framed": 2, "grpc": 1}[transport]
    for port in ports:
        with connect(port, "kafka-client", "127.0.0.9") as channel:
            for method in METHODS:
                assert status(channel, method) == grpc.StatusCode.UNAUTHENTICATED, method
            assert status(channel, token=token(NEW)) == grpc.StatusCode.OK
