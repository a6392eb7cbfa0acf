"""New topics, restarts and outages, as clients with default settings and supervisors meet them."""

import itertools
import pathlib
import signal
import socket
import subprocess

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from kafka import KafkaProducer

import record_batches
from cluster import FEW_COORDINATORS, SECONDS, eventually
from load import create_topic

BATCH = record_batches.encode(0, [b"x"])


def defaults(bootstrap):
    return {"bootstrap.servers": bootstrap, "log_level": 0}


def consumer_of(topic, settings):
    consumer = Consumer({**settings, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    return consumer


def wait_consumed(consumer, *values):
    missing = set(values)

    def arrived():
        missing.difference_update(m.value() for m in consumer.consume(10, 0.1) if not m.error())
        return not missing

    eventually(arrived, f"{values} are consumed", 60)


def test_the_first_named_leader_of_an_added_partition_takes_a_produce(cluster_factory, topic):
    cluster = cluster_factory().start()
    admin = AdminClient(defaults(cluster.bootstrap))
    admin.create_topics([NewTopic(topic, 1, 3)])[topic].result(SECONDS)
    cluster.wait_leader(topic)
    for index, asked in zip(range(1, 7), itertools.cycle(cluster.nodes)):
        added = admin.create_partitions([NewPartitions(topic, index + 1)])[topic]
        first = eventually(lambda n=asked, i=index: n.metadata().partitions.get((topic, i)),
                           "the partition is described")
        assert first.leader > 0
        with cluster.node(first.leader).reader() as connection:
            assert connection.produce(topic, index, BATCH) == (0, 0)
        added.result(SECONDS)


def test_epochs_of_a_name_rise_through_a_deletion_and_a_restart(cluster_factory, history, topic):
    cluster = cluster_factory().start()
    create_topic(cluster, history, topic)
    for node in cluster.nodes:
        eventually(lambda node=node: node.transfer(topic, 0, node)[0] == 200, f"{node} leads")
    _, before = cluster.wait_leader(topic).named_leader(topic)
    admin = AdminClient(defaults(cluster.bootstrap))
    admin.delete_topics([topic])[topic].result(SECONDS)
    cluster.kill_all()
    cluster.start().wait_healthy()
    create_topic(cluster, history, topic)
    assert cluster.wait_leader(topic).named_leader(topic)[1] > before


def test_a_node_is_ready_for_the_next_restart_once_it_has_every_record(
    cluster_factory, network, topic
):
    cluster = cluster_factory(network=network).start()
    admin = AdminClient(defaults(cluster.bootstrap))
    admin.create_topics([NewTopic(topic, 1, replica_assignment=[[1, 2, 3]])])[topic].result(SECONDS)
    cluster.wait_healthy()
    late = cluster.node(3)
    late.kill()
    producer = Producer(defaults(cluster.bootstrap))
    for _ in range(400):
        producer.produce(topic, b"x" * 10_000)
    assert producer.flush(SECONDS) == 0
    for node in cluster.others(late):
        network.link(node.number, late.number, delay=0.1)
    late.start()
    eventually(lambda: late.ask("/readyz/replicas")[0] == 200, "it has caught up", 60)
    with late.reader() as connection:
        error, _, end = connection.watermarks(topic, 0)
    assert error == 0 and end >= 400
    network.partition([1, 2], [3])
    eventually(lambda: late.ask("/readyz/replicas")[0] == 503, "it is out of service")
    network.heal()


def test_clients_that_know_only_a_cut_off_node_leave_it(cluster_factory, network, history, topic):
    cluster = cluster_factory(network=network, options=FEW_COORDINATORS).start()
    create_topic(cluster, history, topic)
    leader = cluster.wait_leader(topic)
    producer = Producer(defaults(leader.address))
    other = KafkaProducer(bootstrap_servers=leader.address)
    consumer = consumer_of(topic, defaults(leader.address))

    def exchange(word):
        producer.produce(topic, word)
        other.send(topic, word.upper())
        wait_consumed(consumer, word, word.upper())

    exchange(b"before")
    network.partition([leader.number], [node.number for node in cluster.others(leader)])
    eventually(lambda: leader.named_leader(topic) is None, "the leader steps down")
    exchange(b"after")
    network.heal()
    other.close()
    consumer.close()


# In a network of their own, nodes have no route to the addresses that clients use.
@pytest.mark.parametrize("is_routed", [True, False])
def test_clients_keep_the_last_node_until_the_majority_returns(
    cluster_factory, request, history, topic, is_routed
):
    network = None if is_routed else request.getfixturevalue("network")
    cluster = cluster_factory(network=network, options=FEW_COORDINATORS).start()
    create_topic(cluster, history, topic)
    last, errors = cluster.wait_leader(topic), []
    settings = {**defaults(cluster.bootstrap), "error_cb": lambda e: errors.append(e.code())}
    producer, consumer = Producer(settings), consumer_of(topic, settings)
    producer.produce(topic, b"before")
    wait_consumed(consumer, b"before")
    for node in cluster.others(last):
        node.kill()
    eventually(lambda: last.named_leader(topic) is None, "the leader steps down")
    producer.produce(topic, b"after")
    with last.reader() as connection:
        # For longer than a node that is cut off would keep the connection.
        for _ in range(6):
            assert last.number in connection.metadata().brokers
            assert producer.flush(0.5) == 1
    cluster.start(cluster.others(last))
    wait_consumed(consumer, b"after")
    assert KafkaError._ALL_BROKERS_DOWN not in errors
    consumer.close()


def test_under_systemd_a_node_outlives_sighup_and_exits_when_its_log_fails(
    cluster_factory, history, topic, tmp_path
):
    source, library = pathlib.Path(__file__).with_name("fail_sync.c"), tmp_path / "fail_sync.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    cluster, fails = cluster_factory(), tmp_path / "fails"
    node = cluster.node(1)
    node.wrapper = ["env", f"LD_PRELOAD={library}", f"SYNC_FAILS={fails}",
                    f"NOTIFY_SOCKET=@chronik-{node.address}", "WATCHDOG_USEC=60000000"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0chronik-{node.address}")
        manager.settimeout(SECONDS)
        cluster.start()
        node.signal(signal.SIGHUP)
        eventually(lambda: manager.recv(1000) == b"WATCHDOG=1", "the watchdog is served")
        create_topic(cluster, history, topic)
        fails.touch()
        producer = Producer(defaults(cluster.bootstrap))
        producer.produce(topic, b"x")
        assert node.wait_exit() == 1
        assert producer.flush(SECONDS) == 0
        fails.unlink()
        node.start().wait_ready()
        assert cluster.wait_equal(topic, 1)[0] >= 1
