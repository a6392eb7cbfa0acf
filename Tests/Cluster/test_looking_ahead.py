"""A node reports certificates, files and limits before they stop it."""

import contextlib
import json
import pathlib
import re
import socket
import subprocess
import time

import pytest

import guide
from certificates import Authority
from cluster import SECONDS, Cluster, eventually
from links import Site

pytestmark = pytest.mark.xdist_group("looking-ahead")

ROOT = pathlib.Path(__file__).resolve().parents[2]
EXPIRY = "_tls_certificate_expiry_timestamp_seconds"


def put(path, text):
    new = path.with_suffix(".new")
    new.write_text(text)
    new.replace(path)


@contextlib.contextmanager
def changed(path, text):
    old = path.read_text()
    put(path, text)
    try:
        yield
    finally:
        put(path, old)


def pem(identity):
    return "".join(pathlib.Path(path).read_text() for path in identity)


def days_left(node, prefix):
    return round((node.metric(prefix + EXPIRY) - time.time()) / 86_400)


def reported(node, prefix):
    """The kinds and messages of the health's causes whose kind has the prefix."""
    health = node.health()
    found = [one for one in health["causes"] + health["warnings"] if one["kind"].startswith(prefix)]
    return "\n".join(f"{one['kind']}: {one['message']}" for one in found)


def wait_for(node, kind, text):
    eventually(lambda: text in reported(node, kind), f"{kind} with {text}")


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    """Each node has a configuration file, a secret, and certificates for all its ports."""
    cluster = Cluster(tmp_path_factory.mktemp("ahead"))
    cluster.root = Authority(cluster.directory, "root")
    cluster.issuer = Authority(cluster.directory, "intermediate", parent=cluster.root)
    try:
        for node in cluster.nodes:
            folder, plain = node.directory, node.address
            put(folder / "node.pem", pem(cluster.issuer.server()))
            put(folder / "listener.pem", pem(cluster.issuer.server()))
            put(folder / "ca.pem", cluster.root.certify(cluster.root, 400))
            put(folder / "secret", "a" * 32)
            settings = {
                "raft.tls.cert.file": "node.pem",
                "raft.tls.key.file": "node.pem",
                "raft.tls.ca.file": "ca.pem",
                "raft.secret.file": "secret",
                "ssl.cert.file": "listener.pem",
            }
            lines = [f"{key}={folder / name}\n" for key, name in settings.items()]
            put(folder / "node.properties", "".join(lines))
            node.address = f"PLAINTEXT://{plain},SSL://127.0.0.1:0"
            node.start("--config", str(folder / "node.properties"))
            node.address = plain
        cluster.wait_ready()
        yield cluster
    finally:
        is_clean = cluster.close()
    assert is_clean and not cluster.crashes()


@pytest.fixture
def shared(running):
    eventually(lambda: not reported(running.node(1), "certificate"), "the warnings end")
    running.wait_healthy()
    return running


def can_restart(cluster, number):
    return subprocess.run(
        ["chronik", "cluster", "upgrade", "--can-restart", str(number), "--format", "json"],
        env=guide.environment(cluster.node(1), cluster.directory),
        capture_output=True,
        text=True,
        timeout=SECONDS,
    )


def obstacles(cluster):
    return [
        one["reason"] for one in cluster.node(1).ask_json("/admin/cluster/start-checks")["nodes"]
    ]


def test_only_the_chain_that_lasts_longest_counts(shared, tmp_path):
    node, root = shared.node(3), shared.root
    namesake, other = Authority(tmp_path, "root"), Authority(tmp_path, "other")
    ending, renewed = root.certify(root, 3, age=365), root.certify(root, 60)
    for bundle, days in [
        (renewed, 60),
        (ending, 3),
        (ending + renewed, 60),
        (renewed + root.certify(root, -1), 60),
        (other.certify(other, -1) + renewed, 60),
        (other.certify(root, 3, age=365) + renewed, 60),
        (namesake.certify(namesake, 400) + ending, 3),
        (root.certify(root, 1), 1),
    ]:
        with changed(node.directory / "ca.pem", bundle):
            eventually(lambda days=days: days_left(node, "raft") == days, f"{days} days are left")
            warning = reported(shared.node(1), "certificate")
            # A certificate that was issued for a day is not overdue on that day's morning.
            assert bool(warning) == (days == 3), warning
            assert not warning or f"'CN=root' in {node.directory}/ca.pem expires at" in warning


def test_a_listener_reports_its_intermediate_and_a_refused_renewal(shared, tmp_path):
    node, issuer = shared.node(3), shared.issuer
    file = node.directory / "listener.pem"
    ending = shared.root.certify(issuer, 5, age=365)
    with changed(file, file.read_text().replace(issuer.chain, ending)):
        wait_for(node, "certificate_expiring", "listener SSL: the certificate 'CN=intermediate'")
        assert days_left(node, "chronik") == 5
        assert obstacles(shared) == [None] * 3
    other = Authority(tmp_path, "other")
    with changed(file, file.read_text() + other.certify(shared.root, -1)):
        wait_for(node, "certificate_expiring", "'CN=root' in")
        assert not reported(node, "certificate_expired"), "clients may trust the root itself"
    with changed(file, "no certificate"):
        wait_for(node, "certificate_refused", "listener SSL")


def test_a_refused_renewal_forbids_a_restart(shared):
    renewal = shared.issuer.issue("/CN=node", usage="serverAuth", hosts="IP:127.0.0.1")
    with changed(shared.node(3).directory / "node.pem", pem(renewal)):
        wait_for(shared.node(1), "certificate_refused", "clientAuth")
        refused = can_restart(shared, 3)
        assert refused.returncode == 1 and "clientAuth" in refused.stderr
        assert [
            (n["can_restart"], n["start_check"]) for n in json.loads(refused.stdout)["nodes"]
        ] == [(True, "passed"), (True, "passed"), (False, "failed")]
    allowed = can_restart(shared, 3)
    assert (allowed.returncode, allowed.stderr) == (0, "")


def test_no_node_may_restart_while_the_chain_of_one_has_expired(shared):
    with changed(shared.node(3).directory / "ca.pem", shared.root.certify(shared.root, -1)):
        wait_for(shared.node(1), "certificate_expired", "'CN=root'")
        assert not shared.node(1).health()["healthy"]
        first, second, own = obstacles(shared)
        assert "expired at" in own and first == second == f"on node 3, {own}"


def test_no_node_may_restart_while_two_do_not_trust_each_other(shared, tmp_path):
    new, folder = Authority(tmp_path, "root"), shared.node(3).directory
    both = (folder / "ca.pem").read_text() + pathlib.Path(new.certificate).read_text()
    with changed(folder / "node.pem", pem(new.server())), contextlib.ExitStack() as trust:
        assert "fails verification" in obstacles(shared)[2]
        trust.enter_context(changed(folder / "ca.pem", both))
        first, _, own = obstacles(shared)
        assert "node 1 does not trust its certificate" in own
        assert "it would not trust the certificate of node 3" in first
        for number in (1, 2):
            trust.enter_context(changed(shared.node(number).directory / "ca.pem", both))
        assert obstacles(shared) == [None] * 3


def test_each_file_that_a_start_needs_is_read_again(shared):
    folder = shared.node(3).directory
    settings = (folder / "node.properties").read_text()
    for name, text, reason in [
        ("node.properties", settings + "num.partitions=many", "num.partitions"),
        ("node.properties", settings + f"admin.token.file={folder}/gone", "admin.token.file"),
        ("node.properties", settings + "cluster.name=other", "not to other"),
        ("node.properties", settings + "feature.level.max=4", "feature level"),
        ("node.properties", re.sub("raft.tls.*", "", settings), "restart all nodes together"),
        ("secret", "short", "raft.secret.file"),
        ("secret", "b" * 32, "share no secret"),
        ("secret", "b" * 32 + "\n" + "a" * 32, None),
        ("listener.pem", pem(shared.issuer.issue("/CN=a", usage="serverAuth", days=-1)), "expired"),
        ("node.pem", pem(shared.issuer.server("IP:127.0.0.9")), "is known as"),
        ("node.pem", pem(shared.issuer.server()), None),
        ("data/meta.properties", "", "meta.properties"),
    ]:
        with changed(folder / name, text):
            *others, found = obstacles(shared)
        assert others == [None, None]
        assert reason in found if reason else found is None, (name, reason, found)


def test_a_configuration_from_a_pipe_is_not_checked(cluster_factory):
    cluster = cluster_factory(count=2)
    cluster.node(1).wrapper = ["bash", "-c", 'exec "$@" --config <(echo "num.partitions = 2")', "-"]
    check, _ = cluster.start().node(1).ask_json("/admin/cluster/start-checks")["nodes"]
    assert check["result"] == "unknown" and "pipe" in check["reason"]


def test_a_link_reports_its_authority(cluster_factory, tmp_path):
    authority = Authority(tmp_path)
    source = Site(cluster_factory, count=1).secure(authority).start()
    target = Site(cluster_factory, f"link.credentials.dir={tmp_path}", count=1).start()
    [node], file = target.cluster.nodes, pathlib.Path(authority.certificate)
    source.write_login(tmp_path / "source", "admin", source.password)
    put(file, authority.certify(authority, 3, age=365))
    target.chronik.run(
        "link", "create", "move", "--from", source.bootstrap, "--credentials", "source"
    )
    wait_for(node, "certificate_expiring", "link credentials source")
    assert days_left(node, "chronik_link") == 3
    put(file, "no certificate")
    wait_for(node, "certificate_refused", "link credentials source")
    target.chronik.run("link", "delete", "move", "--yes")
    eventually(lambda: not reported(node, "certificate"), "the warning ends with the link")


def gauges(node, name):
    return {dict(labels)["limit"]: value for (_, labels), value in node.metrics(name).items()}


def test_the_gauges_of_limits_are_those_of_the_reference(cluster_factory):
    site = Site(cluster_factory, "memory.bytes=1GiB", "transaction.max.ids=1", count=1)
    [node] = site.cluster.nodes
    (node.data_dir / "quarantine/0001").mkdir(parents=True)
    (node.data_dir / "quarantine/0001/file").write_text("12345")
    site.start().chronik.run("topic", "create", "orders")
    site.begin("orders", b"a").commit_transaction(SECONDS)
    site.consume("billing", "orders", 1)

    page = (ROOT / "docs/reference/limits.md").read_text()
    # A remark may follow the default, after a comma.
    stated = dict(re.findall(r"\(gauge `(\w+)`\) \| (.+?)(?:, | \|)", page))
    source = (ROOT / "Sources/Node/Operations/Limits/Limit.swift").read_text()
    assert len(stated) == len(re.findall(r"^    case ", source, re.M))
    limits = gauges(node, "chronik_limit_max")
    assert limits.keys() == stated.keys()
    # The machine decides two of them, and this test the third.
    for name in stated.keys() - {"connections", "quarantine_bytes", "transactional_ids"}:
        number, _, unit = stated[name].replace(",", "").partition(" ")
        assert limits[name] == int(number) << {"": 0, "MiB": 20, "GiB": 30}[unit], name
    used = gauges(node, "chronik_limit_used")
    assert (used["partitions"], used["groups"], used["quarantine_bytes"]) == (5, 1, 5)
    assert "1 of at most 1 ids" in reported(node, "near_limit")


def test_the_health_warns_before_the_limit_on_connections(cluster_factory):
    site = Site(cluster_factory, "max.connections=8", count=1).start()
    [node] = site.cluster.nodes
    host, port = node.address.split(":")
    with contextlib.ExitStack() as sockets:
        for _ in range(6):
            sockets.enter_context(socket.create_connection((host, int(port))))
        eventually(lambda: gauges(node, "chronik_limit_used")["connections"] == 6, "six count")
        assert not reported(node, "near_limit")
        with socket.create_connection((host, int(port))):
            wait_for(node, "near_limit", "7 of at most 8 client connections")
            assert node.health()["healthy"]
        eventually(lambda: not reported(node, "near_limit"), "the warning ends")


def test_one_node_reports_the_limits_of_the_cluster(shared):
    def reporters():
        return [node for node in shared.nodes if "links" in gauges(node, "chronik_limit_max")]

    eventually(lambda: reporters() == [shared.leader()], "the metadata leader alone")
