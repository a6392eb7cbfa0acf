"""A cluster of release 0.1.0 is upgraded node by node under load, and loses nothing.

CHRONIK_OLD_SERVER names the server of that release; `make test-upgrade` builds it.
"""

import contextlib
import itertools
import os

import pytest
from kafka import KafkaAdminClient
from kafka.errors import InvalidUpdateVersionError

import group_offsets
from broker import SERVER
from cluster import METADATA, eventually
from load import ProducerLoad, SteadyConsumerLoad, create_topic

pytestmark = pytest.mark.upgrade

PARTITIONS = 3
FEATURE = "chronik.version"
HELD_BACK = ("--set", "feature.level.max=1")
GROUP = "gr\u00fcppe"


class LoadedCluster:
    """Three nodes of the old release, with producers, a consumer and committed offsets."""

    def __init__(self, cluster, history, topic):
        self.cluster, self.history, self.topic = cluster, history, topic
        self.old_server = os.environ["CHRONIK_OLD_SERVER"]
        self.steps = itertools.count(1)
        for node in cluster.nodes:
            node.server = self.old_server
        cluster.start().wait_leader()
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
                admin.update_features({FEATURE: 2})
        assert self.levels() == {1}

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
    eventually(lambda: loaded.levels() == {2}, "every node knows that level 2 is finalized")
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
        loaded.restart(node, SERVER, *HELD_BACK)
    for node in nodes:
        loaded.assert_level_cannot_rise(node)
    for node in nodes:
        loaded.restart(node, loaded.old_server, crashes=node is nodes[1])
        loaded.work_under(node)
    loaded.finish(verify)
