"""The case tls_authorities: a cluster gets ready, or a node refuses to start and says why."""

import pytest

from certificates import Authority

pytestmark = pytest.mark.parametrize("transport", ["framed", "grpc"], indirect=True)


def options(identity, trusted):
    files = {"cert": identity.certificate, "key": identity.key, "ca": trusted.certificate}
    return [word for key, path in files.items() for word in (f"--raft-tls-{key}-file", path)]


def test_nodes_may_trust_the_root_or_the_intermediate(cluster_factory, transport, tmp_path):
    root = Authority(tmp_path, "root")
    middle = Authority(tmp_path, "middle", parent=root)
    cluster = cluster_factory(transport=transport)
    for node, trusted in zip(cluster.nodes, (middle, middle, root), strict=True):
        node.start(*options(middle.server(), trusted))
    cluster.wait_ready()


def test_a_certificate_that_cannot_serve_is_refused(cluster_factory, transport, tmp_path):
    root = Authority(tmp_path, "root")
    node = cluster_factory(transport=transport).nodes[0]
    for identity, reason in [
        (root.issue("/CN=n", usage="serverAuth", hosts="IP:127.0.0.1"), "serverAuth,clientAuth"),
        (root.server("IP:127.0.0.9"), "this node is reached at 127.0.0.1"),
        (Authority(tmp_path, "other").server(), "fails verification"),
    ]:
        node.start(*options(identity, root))
        assert node.process.wait(timeout=60) == 78
        assert reason in node.log()
