"""Real clients meet each trigger of a hang that docs/use/clients.md lists as avoided."""

import contextlib
import signal
import socket
import socketserver
import struct
import threading
import time

import kafka
import pytest
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

import group_offsets
from cluster import SECONDS, eventually
from kafka_wire import METADATA
from lasting_clients import Application, transact_on_command
from tiering import as_options

OFFSETS, TRANSACTIONS = "__consumer_offsets", "__transaction_state"
API_VERSIONS = 18


@pytest.fixture
def cluster(cluster_factory):
    """Has ten records in "orders", of which the group "billing" has committed four."""
    cluster = cluster_factory(options=as_options([
        "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
    ])).start()
    admin = AdminClient(settings(cluster.bootstrap))
    admin.create_topics([NewTopic("orders", 1, 3)])["orders"].result(SECONDS)
    producer = Producer(settings(cluster.bootstrap) | {"enable.idempotence": True})
    for _ in range(10):
        producer.produce("orders", b"order")
    assert producer.flush(SECONDS) == 0
    group_offsets.commit(cluster.node(1).address, "billing", "orders", 0, 4)
    cluster.wait_healthy()
    return cluster


def settings(bootstrap):
    return {"bootstrap.servers": bootstrap, "log_level": 0}


def reassign(topic, nodes):
    order = [node.number for node in nodes]
    with contextlib.closing(kafka.KafkaAdminClient(bootstrap_servers=nodes[0].address)) as admin:
        errors = admin.alter_partition_reassignments({kafka.TopicPartition(topic, 0): order})
    assert list(errors.values()) == [None]


def lead(cluster, topic, node):
    """Makes it the preferred leader too, since leadership would otherwise return by itself."""
    reassign(topic, [node, *cluster.others(node)])
    eventually(lambda: node.transfer(topic, 0, node)[0] == 200, f"{node} takes {topic}")
    eventually(lambda: cluster.leader(topic) is node, f"all know that {node} leads {topic}")


def applied(cluster, workaround):
    name = "chronik_client_workarounds_total"
    return sum(node.metric(name, workaround=workaround) for node in cluster.up)


def first_offset(consumer):
    def polled():
        message = consumer.poll(0.1)
        assert not (message and message.error()), message.error()
        return message is not None and [message.offset()]

    return eventually(polled, "the consumer reads")[0]


def offset_in(admin):
    listed = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("billing")])
    return listed["billing"].result(SECONDS).topic_partitions[0].offset


def test_clients_that_remember_a_former_coordinator_are_served_by_it(cluster):
    lead(cluster, OFFSETS, cluster.node(1))
    config = settings(cluster.bootstrap)
    admin = AdminClient(config)
    python = kafka.KafkaAdminClient(bootstrap_servers=cluster.bootstrap.split(","))
    consumer = Consumer(config | {"group.id": "billing", "enable.auto.commit": False})

    def python_offsets():
        return [one.offset for one in python.list_group_offsets("billing")["billing"].values()]

    with contextlib.closing(consumer), contextlib.closing(python):
        assert consumer.committed([TopicPartition("orders", 0)], SECONDS)[0].offset == 4
        assert offset_in(admin) == 4
        assert python_offsets() == [4]
        lead(cluster, OFFSETS, cluster.node(2))

        consumer.assign([TopicPartition("orders", 0)])
        assert first_offset(consumer) == 4
        change = ConsumerGroupTopicPartitions("billing", [TopicPartition("orders", 0, 7)])
        admin.alter_consumer_group_offsets([change])["billing"].result(SECONDS)
        assert offset_in(admin) == 7
        assert python_offsets() == [7]
        described = admin.describe_consumer_groups(["billing"])["billing"].result(SECONDS)
        assert described.state.name == "EMPTY"
        admin.delete_consumer_groups(["billing"])["billing"].result(SECONDS)
    assert group_offsets.committed(cluster.node(2).address, "billing") == {}
    assert applied(cluster, "request_forwarded") >= 6


class Job:
    """A transactional producer that commits offsets of the group "billing"."""

    def __init__(self, bootstrap):
        self.errors = []
        self.producer = Producer(
            settings(bootstrap) | {"transactional.id": "job", "error_cb": self.errors.append})
        self.producer.init_transactions(SECONDS)
        with contextlib.closing(Consumer(settings(bootstrap) | {"group.id": "billing"})) as member:
            self.group = member.consumer_group_metadata()

    def transact(self, offset):
        self.producer.begin_transaction()
        self.producer.produce("orders", b"order")
        self.producer.flush()
        self.producer.send_offsets_to_transaction([TopicPartition("orders", 0, offset)], self.group)
        self.producer.commit_transaction()

    def commit(self, offset):
        # In a thread, because the call that hangs ignores its timeout.
        thread = threading.Thread(target=self.transact, args=(offset,), daemon=True)
        thread.start()
        thread.join(SECONDS)
        assert not thread.is_alive()

    def has_lost_all_nodes(self):
        self.producer.poll(0)
        return any(error.code() == KafkaError._ALL_BROKERS_DOWN for error in self.errors)


def test_clients_go_on_long_after_the_node_that_they_remember_has_died(cluster):
    first, _, dead = cluster.nodes
    job = Job(first.address)
    cluster.wait_healthy()
    for topic, node in ((OFFSETS, dead), (TRANSACTIONS, first), ("orders", first)):
        lead(cluster, topic, node)
    job.commit(5)
    admin = AdminClient(settings(first.address))
    eventually(lambda: offset_in(admin) == 5, "the commit's marker is written")
    dead.kill()

    def listed_to_a_new_client():
        client = AdminClient(settings(first.address))
        return client.list_topics(timeout=SECONDS).brokers

    eventually(lambda: dead.number not in listed_to_a_new_client(), "the node is gone")
    for client in (admin, job.producer):
        client.list_topics("orders", SECONDS)
    assert offset_in(admin) == 5
    job.commit(6)
    eventually(lambda: offset_in(admin) == 6, "the commit's marker is written")


def test_a_transaction_goes_on_after_its_producer_has_lost_all_nodes(cluster):
    job = Job(cluster.bootstrap)
    job.commit(5)
    cluster.kill_all()
    eventually(job.has_lost_all_nodes, "the producer drops its brokers")
    cluster.start().wait_healthy()
    job.commit(6)
    address = cluster.node(1).address
    eventually(lambda: group_offsets.committed(address, "billing")["orders-0"][0] == 6,
               "the commit's marker is written")


def test_a_transaction_goes_on_if_its_producer_loses_its_last_node_while_it_sends_offsets(
    cluster, tmp_path
):
    first, second, last = cluster.nodes
    # Each producer has an even chance to meet the two events below in the harmful order.
    jobs = Application(tmp_path, "jobs", transact_on_command, settings(cluster.bootstrap), 20)

    def step(meanwhile=lambda: None):
        before = len(jobs.times())
        jobs.send()
        meanwhile()
        eventually(lambda: len(jobs.times()) > before, "each producer finishes its step")

    def respond_and_kill_at_once():
        time.sleep(0.15)
        jobs.process.send_signal(signal.SIGSTOP)
        first.resume()
        time.sleep(0.3)
        last.kill()
        jobs.process.send_signal(signal.SIGCONT)

    with contextlib.closing(jobs):
        # The producers connect to each node, and remember the last as the group's coordinator.
        lead(cluster, OFFSETS, last)
        for node in cluster.nodes:
            lead(cluster, "orders", node)
            step()
            step()
        # They count a node as down until they need it again.
        for node in (first, second):
            node.kill()
            node.start().wait_ready()
            cluster.wait_healthy()
        lead(cluster, TRANSACTIONS, first)
        step()
        # It holds back its responses to AddOffsetsToTxn.
        first.pause()
        step(respond_and_kill_at_once)


def test_an_admin_client_waits_for_a_coordinator_that_restarts(cluster):
    asked = cluster.wait_leader()
    only = cluster.others(asked)[0]
    lead(cluster, OFFSETS, only)
    reassign(OFFSETS, [only])
    eventually(lambda: asked.metadata().partitions[OFFSETS, 0].replicas == [only.number],
               "one node has the offsets")
    only.kill()
    eventually(lambda: not asked.named_leader(OFFSETS), "the offsets have no leader")
    admin = AdminClient(settings(asked.address))
    listed = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("billing")])
    # Three refusals would take 300 ms.
    time.sleep(1)
    only.start()
    assert listed["billing"].result(SECONDS).topic_partitions[0].offset == 4


class SlowBootstrap(socketserver.ThreadingTCPServer):
    """A bootstrap address of one client, which passes its requests on to a node.

    The client's bootstrap connections become ready together. Its first Metadata response is late,
    and any other that comes over such a connection is later still.
    """

    daemon_threads = True

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            host, port = self.server.target.rsplit(":", 1)
            with contextlib.suppress(OSError), socket.create_connection((host, port)) as node:
                responses = node.makefile("rb")
                while request := frame(self.rfile):
                    (key,) = struct.unpack_from(">h", request, 4)
                    node.sendall(request)
                    self.server.client.respond(key, self.request, frame(responses))

    def __init__(self, target, client):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.target, self.client = target, client
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class BootstrappingClient:
    def __init__(self, connections):
        self.connections, self.held, self.first = connections, [], threading.Lock()

    def respond(self, key, connection, response):
        if key == API_VERSIONS:
            self.held.append((connection, response))
            if len(self.held) == self.connections:
                for waiting, held in self.held:
                    waiting.sendall(held)
            return
        if key == METADATA:
            time.sleep(0.1 if self.first.acquire(blocking=False) else 1)
        connection.sendall(response)


def frame(file):
    length = file.read(4)
    return length and length + file.read(struct.unpack(">i", length)[0])


def test_classic_consumers_join_although_their_first_metadata_is_late(cluster):
    """Only those are at risk that look for their coordinator over another connection."""
    for number in range(6):
        client = BootstrappingClient(len(cluster.nodes))
        with contextlib.ExitStack() as stack:
            ways = [stack.enter_context(contextlib.closing(SlowBootstrap(node.address, client)))
                    for node in cluster.nodes]
            consumer = Consumer(settings(",".join(way.address for way in ways)) | {
                "group.id": f"late-{number}", "auto.offset.reset": "earliest"})
            stack.callback(consumer.close)
            consumer.subscribe(["orders"])
            assert first_offset(consumer) == 0


def test_kafka_python_consumers_that_first_assign_nothing_get_their_partitions(cluster):
    for milliseconds in (2, 5, 10):
        consumer = kafka.KafkaConsumer("orders", bootstrap_servers=cluster.node(1).address,
                                       group_id=f"in-{milliseconds}", auto_offset_reset="earliest")
        with contextlib.closing(consumer):
            # It joins before it knows the topic, and again after 100 ms. These polls end meanwhile.
            deadline, found = time.monotonic() + 0.5, None
            while not found and time.monotonic() < deadline:
                found = consumer.poll(milliseconds)
            assert found or consumer.poll(SECONDS * 1_000)
