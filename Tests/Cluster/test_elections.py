"""ElectLeaders and DescribeQuorum with real clients, in a cluster of the nodes 0, 1 and 2."""

import contextlib

import pytest
from confluent_kafka import ElectionType, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from kafka import KafkaAdminClient

from cluster import SECONDS, eventually


@pytest.fixture
def from_zero(cluster_factory, transport):
    cluster = cluster_factory(transport=transport)
    cluster.nodes[-1].number = 0
    cluster.start().wait_leader()
    return cluster


def elect(admin, topic, kind):
    """The error code of the topic's first partition."""
    result = admin.elect_leaders(kind, [TopicPartition(topic, 0)]).result(SECONDS)
    (error,) = result.values()
    return error.code() if error else 0


def test_a_preferred_election_gives_node_0_its_partition_back(from_zero, topic):
    zero, other = from_zero.node(0), from_zero.node(1)
    admin = AdminClient({"bootstrap.servers": from_zero.bootstrap})
    new = NewTopic(topic, 1, replica_assignment=[[0, 1, 2]])
    admin.create_topics([new])[topic].result(SECONDS)
    eventually(lambda: from_zero.leader(topic) is zero, "node 0 leads")
    from_zero.wait_healthy()
    assert elect(admin, topic, ElectionType.PREFERRED) == KafkaError.ELECTION_NOT_NEEDED

    assert zero.transfer(topic, 0, other)[0] == 200
    eventually(lambda: from_zero.leader(topic) is other, "node 1 leads")
    from_zero.wait_healthy()
    assert elect(admin, topic, ElectionType.UNCLEAN) == KafkaError.ELECTION_NOT_NEEDED
    assert elect(admin, topic, ElectionType.PREFERRED) == 0
    assert zero.named_leader(topic)[0] == 0


def test_every_node_describes_the_quorum_and_shows_the_level(from_zero):
    leader = from_zero.wait_leader()
    for node in from_zero.nodes:
        with contextlib.closing(KafkaAdminClient(bootstrap_servers=node.address)) as admin:
            quorum = admin.describe_metadata_quorum()["topics"][0]["partitions"][0]
        assert (quorum["error"], quorum["leader_id"]) == (None, leader.number)
        assert [voter["replica_id"] for voter in quorum["current_voters"]] == [0, 1, 2]
        assert node.metric("chronik_feature_level") == 6
        assert node.metric("chronik_feature_level_supported") == 6
