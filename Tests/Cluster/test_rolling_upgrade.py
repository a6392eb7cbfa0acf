"""A cluster of an earlier release is upgraded node by node under load, and loses nothing.

CHRONIK_OLD_SERVER names the server of that release; `make test-upgrade` builds and tries each.
"""

import contextlib
import itertools
import os
import shutil
import subprocess

import pytest
from confluent_kafka.admin import AdminClient
from kafka import KafkaAdminClient
from kafka.errors import InvalidUpdateVersionError

import group_offsets
from broker import ENVIRONMENT, SERVER
from cluster import METADATA, SECONDS, eventually
from command import Chronik
from load import ProducerLoad, SteadyConsumerLoad, create_topic

pytestmark = pytest.mark.upgrade

PARTITIONS = 3
FEATURE = "chronik.version"
LEVELS = {"0.1.0": 1, "0.2.0": 2, "0.3.0": 3, "0.4.0": 4, "0.5.0": 5}
NEWEST = 6
GROUP = "gr\u00fcppe"


def start_with(cluster, server):
    for node in cluster.nodes:
        node.server = server
    cluster.start().wait_leader()
    return cluster


def cluster_id(node):
    admin = AdminClient({"bootstrap.servers": node.address, "log_level": 0})
    return admin.list_topics(timeout=SECONDS).cluster_id


def wait_until_upgraded(cluster):
    def is_upgraded(node):
        members = node.members()
        return members["feature_level"] == NEWEST and members["cluster_uuid"]

    eventually(lambda: all(map(is_upgraded, cluster.nodes)), "all know the level and the random id")


class LoadedCluster:
    """Three nodes of the old release, with producers, a consumer and committed offsets."""

    def __init__(self, cluster, history, topic):
        self.cluster, self.history, self.topic = cluster, history, topic
        self.old_server = os.environ["CHRONIK_OLD_SERVER"]
        self.steps = itertools.count(1)
        version = subprocess.check_output([self.old_server, "--version"], env=ENVIRONMENT)
        self.old_level = LEVELS[version.decode().split()[-1]]
        self.id = cluster_id(start_with(cluster, self.old_server).node(1))
        cluster.observer.start()
        create_topic(cluster, history, topic, PARTITIONS)
        self.consumer = SteadyConsumerLoad(cluster, history, topic, PARTITIONS).start()
        self.producers = [
            ProducerLoad(cluster, history, topic, PARTITIONS, rate=200, **options).start()
            for options in ({"idempotent": True}, {"idempotent": False})
        ]
        self.committed = {}
        self.work()

    def work(self):
        """Writes records, metadata and an offset; the offset before it must still be there."""
        step = next(self.steps)
        for producer in self.producers:
            producer.wait_acknowledged(50)
        create_topic(self.cluster, self.history, f"made-{step}", config={"retention.ms": "-1"})
        address = self.cluster.up[0].address
        assert group_offsets.committed(address, GROUP) == self.committed
        group_offsets.commit(address, GROUP, self.topic, 0, step)
        self.committed = {f"{self.topic}-0": [step, ""]}

    def restart(self, node, server, *options, crashes=False):
        self.history.add("fault", fault="kill" if crashes else "restart", node=node.number)
        if crashes:
            node.kill()
        else:
            assert node.terminate() == 0, node.log()
        for producer in self.producers:
            producer.wait_acknowledged(50)
        node.server = server
        node.start(*options).wait_ready()
        self.cluster.wait_healthy()
        assert cluster_id(node) == self.id
        # The command takes the brokers of both releases for one cluster.
        assert self.topic in Chronik(CHRONIK_BROKERS=self.cluster.bootstrap).run(
            "topic", "list").stdout
        self.work()

    def work_under(self, node):
        """Works while a node leads the metadata."""

        def leads():
            self.cluster.wait_leader().transfer(METADATA, 0, node)
            return self.cluster.wait_leader() is node

        eventually(leads, f"{node} leads the metadata")
        self.work()

    def levels(self):
        """The finalized levels that the upgraded nodes know."""
        upgraded = [node for node in self.cluster.nodes if node.server == SERVER]
        return {node.metric("chronik_feature_level") for node in upgraded}

    def assert_level_cannot_rise(self, node):
        self.work_under(node)
        with contextlib.closing(KafkaAdminClient(bootstrap_servers=node.address)) as admin:
            with pytest.raises(InvalidUpdateVersionError):
                admin.update_features({FEATURE: self.old_level + 1})
        assert self.levels() == {self.old_level}

    def finish(self, verify):
        acknowledged = sum(producer.finish() for producer in self.producers)
        eventually(lambda: self.consumer.read >= acknowledged, "the consumer has read everything")
        self.consumer.finish()
        self.cluster.wait_healthy()
        verify(self.cluster, self.topic, PARTITIONS)


@pytest.fixture
def loaded(cluster_factory, transport, history, topic):
    return LoadedCluster(cluster_factory(transport=transport), history, topic)


def test_the_level_is_finalized_only_after_the_last_node(loaded, verify):
    first, second, last = loaded.cluster.nodes
    for node in (first, second):
        loaded.restart(node, SERVER, crashes=node is second)
        loaded.assert_level_cannot_rise(node)
        loaded.work_under(last)
    # Nor while the last old node is down: it may come back.
    assert last.terminate() == 0
    # The admin client asks any listed node, and gives up if that one is down.
    eventually(lambda: last.number not in first.metadata().brokers, "the stopped node is unlisted")
    loaded.assert_level_cannot_rise(first)
    last.start().wait_ready()
    loaded.cluster.wait_healthy()

    loaded.restart(last, SERVER)
    wait_until_upgraded(loaded.cluster)
    loaded.work()
    loaded.finish(verify)

    # The old release does not take part in what it cannot read, and harms nothing by trying.
    assert last.terminate() == 0
    last.server = loaded.old_server
    assert last.start().wait_exit() > 0
    last.server = SERVER
    last.start().wait_ready()
    loaded.cluster.wait_healthy()
    verify(loaded.cluster, loaded.topic, PARTITIONS)


def test_a_level_that_is_held_back_keeps_the_way_down(loaded, verify):
    nodes = loaded.cluster.nodes
    for node in nodes:
        loaded.restart(node, SERVER, "--set", f"feature.level.max={loaded.old_level}")
    for node in nodes:
        loaded.assert_level_cannot_rise(node)
    for node in nodes:
        loaded.restart(node, loaded.old_server, crashes=node is nodes[1])
        loaded.work_under(node)
    loaded.finish(verify)


def test_the_upgraded_cluster_keeps_its_id_and_refuses_foreign_disks(
    loaded, cluster_factory, transport, verify, tmp_path
):
    cluster, node = loaded.cluster, loaded.cluster.node(3)
    for each in cluster.nodes:
        loaded.restart(each, SERVER)
    wait_until_upgraded(cluster)

    # Another cluster of that name has seen more elections, so its log would win one.
    other = start_with(cluster_factory(transport=transport), loaded.old_server)
    # From level 3 on, a new cluster shows its random id instead of its name.
    assert (cluster_id(other.node(1)) == loaded.id) == (loaded.old_level < 3)

    def has_later_term():
        leader = other.wait_leader()
        leader.transfer(METADATA, 0, other.others(leader)[0])
        own, foreign = (n.partitions()[METADATA, 0]["leader_epoch"] for n in (node, other.node(3)))
        return (foreign or 0) > own + 4

    eventually(has_later_term, "the other cluster has the later term")
    assert other.close()
    disks = [shutil.copytree(other.node(3).data_dir, tmp_path / "old"), other.node(3).data_dir]
    wait_until_upgraded(start_with(other, SERVER))
    assert other.close()

    assert node.terminate() == 0
    own = node.data_dir
    for disk in disks:
        node.data_dir = disk
        assert node.start().wait_exit() > 0
        assert "belongs to cluster" in node.log(), node.log()
        for producer in loaded.producers:
            producer.wait_acknowledged(50)
    node.data_dir = own
    node.start().wait_ready()
    cluster.wait_healthy()
    loaded.work()
    assert {cluster_id(each) for each in cluster.nodes} == {loaded.id}
    loaded.finish(verify)
