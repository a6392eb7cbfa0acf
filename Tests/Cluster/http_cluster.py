"""Three nodes with HTTP ports."""

import contextlib

import share_groups
from cluster import FEW_COORDINATORS, Cluster
from http_api import Kafka, Port, options
from ports import free_address

OPTIONS = [*FEW_COORDINATORS, *share_groups.OPTIONS]


def start(node, *settings):
    """A node keeps its HTTP address when it is started again."""
    node.http_address = getattr(node, "http_address", None) or free_address()
    return node.start(*options(f"http.addr={node.http_address}", *settings))


def start_all(cluster):
    for node in cluster.nodes:
        start(node)
    return cluster.wait_ready()


@contextlib.contextmanager
def shared(folder, *settings):
    """A cluster for several tests, which is not started yet."""
    cluster = Cluster(folder, options=[*OPTIONS, *options(*settings)])
    try:
        yield cluster
    finally:
        assert cluster.close() and not cluster.crashes(), cluster.crashes()


def balancer(nodes, **login):
    return Port(*(node.http_address for node in nodes), **login)


def kafka_of(cluster):
    return Kafka(cluster.bootstrap, [balancer([node]) for node in cluster.nodes])
