"""The case tls_authorities: a cluster gets ready, or a node refuses to start and says why."""

import pathlib

import pytest

from certificates import Authority
from cluster import eventually

pytestmark = pytest.mark.parametrize("transport", ["framed", "grpc"], indirect=True)


def options(identity, trusted):
    files = {"cert": identity.certificate, "key": identity.key, "ca": trusted}
    return [word for key, path in files.items() for word in (f"--raft-tls-{key}-file", path)]


def test_nodes_may_trust_the_root_or_the_intermediate(cluster_factory, transport, tmp_path):
    root = Authority(tmp_path, "root")
    middle = Authority(tmp_path, "middle", parent=root)
    cluster = cluster_factory(transport=transport)
    for node, trusted in zip(cluster.nodes, (middle, middle, root), strict=True):
        node.start(*options(middle.server(), trusted.certificate))
    cluster.wait_ready()


def test_a_certificate_that_cannot_serve_is_refused(cluster_factory, transport, tmp_path):
    root = Authority(tmp_path, "root")
    node = cluster_factory(transport=transport).nodes[0]
    for identity, reason in [
        (root.issue("/CN=n", usage="serverAuth", hosts="IP:127.0.0.1"), "serverAuth,clientAuth"),
        (root.issue("/CN=n", usage="serverAuth,clientAuth"), "no subject alternative name"),
    ]:
        node.start(*options(identity, root.certificate))
        assert node.process.wait(timeout=60) == 78
        assert reason in node.log()


def test_what_only_the_peers_can_judge_is_a_warning(cluster_factory, transport, tmp_path):
    """The first node trusts only the others' authority, and they dial it by another host."""
    own, other = Authority(tmp_path, "own"), Authority(tmp_path, "other")
    cluster = cluster_factory(transport=transport)
    first, *rest = cluster.nodes
    both = tmp_path / "both.pem"
    both.write_text("".join(pathlib.Path(one.certificate).read_text() for one in (own, other)))
    known_as = "127.0.0.9:" + first.raft_address.split(":")[1]
    first.start(*options(own.server(), other.certificate), "--advertised-raft-addr", known_as)
    for node in rest:
        node.start(*options(other.server(), str(both)))
    cluster.wait_ready()
    assert "fails verification" in first.log()
    assert "this node is known as 127.0.0.9" in first.log()


def test_a_node_with_a_sha1_certificate_is_warned(cluster_factory, transport, tmp_path):
    root = Authority(tmp_path, "root")
    weak = root.issue("/CN=n", usage="serverAuth,clientAuth", hosts="IP:127.0.0.1", digest="sha1")
    first, second, _ = cluster_factory(transport=transport).nodes
    first.start(*options(weak, root.certificate))
    second.start(*options(root.server(), root.certificate))
    eventually(lambda: "issue it again, signed with SHA-256" in first.log(), "the remedy is named")
    # gRPC only reports a closed socket.
    if transport == "framed":
        eventually(lambda: "too weak" in second.log(), "its peer refuses it")
