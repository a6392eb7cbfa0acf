"""Nodes that start without the settings that protect their cluster."""

import base64
import json
import time
import urllib.request

import grpc
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from cluster import SECONDS, eventually, stand_alone
from test_membership import newcomer
from test_raft_secret import NAME, status

DAY_MS = 86_400_000


def error_of_creation(node):
    client = AdminClient({"bootstrap.servers": node.address, "log_level": 0})
    error = client.create_topics([NewTopic("t", 1, 1)])["t"].exception(SECONDS)
    return error and error.args[0].code()


def findings(node, field):
    request = urllib.request.Request(f"http://{node.admin_address}/admin/cluster/health")
    request.add_header("Authorization", "Basic " + base64.b64encode(b"admin:word").decode())
    with urllib.request.urlopen(request, timeout=SECONDS) as response:
        return {(one["kind"], one.get("node")) for one in json.load(response)[field]}


def test_a_node_that_joins_without_authentication_serves_nobody(cluster_factory, tmp_path):
    (tmp_path / "user").write_text("admin:word\n")
    cluster = cluster_factory(options=["--cluster-name", NAME])
    for node in cluster.nodes:
        node.address = f"SASL_PLAINTEXT://{node.address}"
        node.start("--bootstrap-user-file", str(tmp_path / "user"))
    first = cluster.wait_ready().node(1)
    # Its Raft port has no secret.
    assert ("unprotected", 1) in findings(first, "warnings")

    node = newcomer(cluster, 4, first.raft_address).start().wait_ready()
    assert error_of_creation(node) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert node.ask("/metrics")[0] == node.ask("/admin/cluster/drain-node/1", "POST")[0] == 403
    with grpc.insecure_channel(node.raft_address) as channel:
        assert status(channel) == grpc.StatusCode.PERMISSION_DENIED
    eventually(lambda: ("unequal_settings", 4) in findings(first, "reasons"), "health names it")

    node.terminate()
    node.start("--allow-anonymous-clients").wait_ready()
    assert error_of_creation(node) is None
    eventually(lambda: ("unequal_settings", 4) in findings(first, "warnings"), "health warns")


def test_a_standalone_node_enforces_acls_until_they_are_turned_off(cluster_factory):
    (node,) = stand_alone(cluster_factory(count=1)).nodes
    node.start("--authorization-enable").wait_ready().terminate()
    node.start().wait_ready()
    assert error_of_creation(node) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert "authorization.enable=false" in node.log()
    node.terminate()
    node.start("--set", "authorization.enable=false").wait_ready()
    assert error_of_creation(node) is None


def test_a_node_that_joins_without_the_retention_deletes_nothing_early(cluster_factory):
    cluster = cluster_factory(options=["--set", "log.retention.check.interval.ms=100"])
    first = cluster.start(None, "--set", "log.retention.hours=90d").node(1)
    node = newcomer(cluster, 4, first.raft_address).start().wait_ready()
    admin = AdminClient({"bootstrap.servers": node.address})
    producer = Producer({"bootstrap.servers": node.address})
    for name, days in [("kept", 30), ("expired", 100)]:
        admin.create_topics([NewTopic(name, 1, replica_assignment=[[4]])])[name].result(SECONDS)
        producer.produce(name, b"x", timestamp=int(time.time() * 1000) - days * DAY_MS)
        assert producer.flush(SECONDS) == 0

    def offsets(name):
        with node.reader() as reader:
            return reader.watermarks(name, 0)[1:]

    eventually(lambda: offsets("expired")[0] == 1, "retention has run")
    assert offsets("kept") == (0, 1)
    eventually(
        lambda: any(one.get("node") == 4 and "log.retention.ms" in one["message"]
                    for one in first.health()["warnings"]),
        "health names the setting",
    )
