"""Any of three nodes serves any HTTP request, behind a load balancer and while nodes fail."""

import base64
import struct

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

import http_cluster
import share_groups
from cluster import eventually
from http_api import SECONDS, Events, Instance, Kafka, group_plans, options, values
from http_cluster import balancer, kafka_of, start, start_all
from ports import free_address

pytestmark = pytest.mark.xdist_group("http-nodes")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("http")
    with http_cluster.shared(folder, "admin.console.writers=all") as cluster:
        yield start_all(cluster)


@pytest.fixture
def port(nodes):
    return balancer(nodes.nodes)


@pytest.fixture
def kafka(nodes):
    """Starts the nodes again that the test has killed."""
    yield kafka_of(nodes).wait_coordinators()
    for node in nodes.others(*nodes.up):
        start(node)
    nodes.wait_ready().wait_healthy()


@pytest.mark.tour("HTTP is built in")
def test_any_node_takes_records_hands_out_their_jobs_and_settles_them(nodes, port, kafka, topic):
    letters = kafka.create(f"dlq.{topic}", 1, share_groups.DEAD_LETTER_TOPIC)
    kafka.queue(topic, 6, share_groups.dead_letters_to(letters))
    places = port.add(topic, range(24), 6)
    stored = kafka.stored(topic, 6)
    assert [int(stored[place].value()) for place in places] == list(range(24))
    assert sorted(Events(port, topic).values(24)) == list(range(24))

    # One node has the jobs of all leaders, and another takes their receipts.
    jobs = balancer(nodes.nodes[:1]).jobs(topic, topic, 24, most=5)
    assert [(job["partition"], job["offset"]) for job in jobs] == places
    balancer(nodes.nodes[1:2]).settle(topic, "accept", jobs[2:]).ok()
    port.settle(topic, "reject", jobs[1:2]).ok()
    port.settle(topic, "release", jobs[:1]).ok()
    [again] = port.jobs(topic, topic, 1)
    assert (again["value"], again["delivery_count"]) == (0, 2)
    for _ in nodes.nodes:
        assert port.settle(topic, "accept", jobs[:1]).code == 40904
    port.settle(topic, "accept", [again]).ok()
    share_groups.wait_settled([node.address for node in nodes.nodes], topic, topic, [4] * 6)
    assert values(port.read(letters, timeout=20_000).ok()) == [1]


def test_readers_get_each_committed_record_once_and_no_aborted_one(port, kafka, topic):
    events = Events(port, kafka.create(topic, 3))
    producer = Producer(kafka.settings | {"transactional.id": topic})
    producer.init_transactions(SECONDS)
    for first in 0, 6, 12:
        for base, end in (100, producer.abort_transaction), (first, producer.commit_transaction):
            producer.begin_transaction()
            for number in range(base, base + 6):
                producer.produce(topic, b"%d" % number, partition=number % 3)
            assert producer.flush(SECONDS) == 0
            end(SECONDS)
        assert sorted(events.values(6)) == list(range(first, first + 6))
    assert events.once() == []
    read = port.read(topic, 1).ok()
    while len(read) < 6:
        assert (more := port.read(topic, 1, read[-1]["offset"] + 1).ok())
        read += more
    assert values(read) == list(range(1, 18, 3))


def test_a_consumer_works_on_every_node_and_goes_on_after_its_coordinator_is_killed(
    nodes, port, kafka, topic
):
    port.add(kafka.create(topic, 3), range(30), 3)
    consumer = Instance(port, topic).subscribed(topic)
    assert [consumer.create().code for _ in nodes.nodes] == [40902] * 3
    assert sorted(values(consumer.take(30))) == list(range(30))
    last = [{"topic": topic, "partition": partition, "offset": 9} for partition in range(3)]
    consumer.post("offsets", offsets=last).ok()
    assert kafka.committed(topic, topic, 3) == [10] * 3
    port.add(topic, range(30, 60), 3)

    group = kafka.admin.describe_consumer_groups([topic])[topic].result(SECONDS)
    nodes.node(group.coordinator.id).kill()
    consumer.port = balancer(nodes.up)

    def is_unknown():
        response = consumer.poll()
        assert response.code in (503, 40403), response.body
        return response.code == 40403

    for _ in nodes.up:
        eventually(is_unknown, "the instance is unknown")
    assert sorted(values(consumer.subscribed(topic).take(30))) == list(range(30, 60))


def test_events_outlast_a_lost_majority_with_status_200(nodes, port, kafka, topic):
    port.add(kafka.create(topic, 3), range(3), 3)
    survivor, *others = nodes.nodes
    alone = balancer([survivor])
    events = Events(alone, topic, timeout=100)
    assert sorted(events.values(3)) == [0, 1, 2]
    for node in others:
        node.kill()

    def listen_until(condition, what):
        def is_reached():
            assert events.once() == []
            return condition()

        eventually(is_reached, what)

    # The survivor may still lead some partitions, or all of them for a moment.
    listen_until(lambda: alone.read(topic, offset=1, timeout=0).code == 503, "a plain read fails")
    assert events.once() == [] and events.text.startswith(":")
    for node in others:
        start(node)
    listen_until(lambda: all(node.passes("/readyz") for node in others), "the nodes are back")
    nodes.wait_healthy()
    port.add(topic, range(3, 6), 3)
    assert sorted(events.values(3)) == [3, 4, 5]


def test_plans_say_that_the_locks_of_a_partition_without_a_leader_are_unknown(
    nodes, port, kafka, topic
):
    port.add(kafka.queue(topic), range(3))
    port.settle(topic, "accept", port.jobs(topic, topic, 3)).ok()
    group = kafka.admin.describe_consumer_groups([topic])[topic].result(SECONDS)
    survivor = nodes.node(group.coordinator.id)
    victim, *_ = nodes.others(survivor, nodes.wait_leader(topic))
    lone = NewTopic(f"{topic}.lone", 1, replica_assignment=[[victim.number]])
    kafka.admin.create_topics([lone])[lone.topic].result(SECONDS)
    port.add(kafka.wait_leaders(lone.topic, 1), range(3))
    port.settle(topic, "accept", port.jobs(topic, lone.topic, 3)).ok()
    victim.kill()
    deletion, seek, of_one_topic, console_deletion, reset = group_plans(
        survivor, topic, topic, "--retry-timeout", "1s", code=1
    )
    for plan in deletion, console_deletion:
        assert "unknown whether workers on the HTTP port hold jobs" in plan
    # These leave the partition without a leader alone.
    for plan in seek, of_one_topic, reset:
        assert "can be undone" in plan and "HTTP" not in plan


def test_a_cluster_at_feature_level_5_says_what_it_needs(cluster_factory):
    cluster = start_all(cluster_factory(count=2, options=options("feature.level.max=5")))
    port = balancer(cluster.nodes)
    for response in (port.get("/topics"), port.produce("orders", [{"value": 1}]),
                     port.receive("workers", "orders"), Instance(port, "readers").create()):
        assert response.code == 503
        assert all(word in response.body["message"] for word in ("level 6", "feature.level.max"))
    assert cluster.node(1).metadata().partitions == {}


def test_only_the_node_that_allows_it_admits_anonymous_callers_to_all_nodes(cluster_factory):
    cluster = cluster_factory(options=http_cluster.OPTIONS)
    allowing, plain, secured = cluster.nodes
    secured.sasl_address = free_address()
    start(allowing, "http.allow.anonymous=true"), start(plain), start(secured)
    cluster.wait_ready().wait_healthy()
    port = balancer([allowing])
    kafka = Kafka(cluster.bootstrap, [port]).wait_coordinators()
    share_groups.configure(kafka.admin, "workers", share_groups.EARLIEST)
    kafka.admin.create_topics([NewTopic("open", 3, 3)])["open"].result(SECONDS)
    eventually(lambda: {cluster.leader("open", n) for n in range(3)} == set(cluster.nodes),
               "each node leads a partition")
    for node in plain, secured:
        assert balancer([node]).produce("open", [{"value": "refused"}]).code == 40101
    port.add("open", range(3), 3)
    assert sorted(Events(port, "open").values(3)) == [0, 1, 2]
    port.settle("workers", "accept", port.jobs("workers", "open", 3)).ok()
    # These groups have different coordinators.
    for group in "abc":
        assert sorted(values(Instance(port, group).subscribed("open").take(3))) == [0, 1, 2]


def test_a_receipt_that_names_no_node_is_refused(port, topic):
    for leader, code in (-1, 42206), (0, 40904), (2**31 - 1, 40904):
        receipt = base64.urlsafe_b64encode(struct.pack(">bi28x", 1, leader)).decode()
        assert port.settle(topic, "accept", [{"receipt": receipt}]).code == code


def test_a_consumer_gets_the_records_again_that_a_client_has_left_behind(nodes, kafka, topic):
    """Only one node has the instance, so the others must pass the loss on."""
    consumer = Instance(balancer(nodes.nodes), kafka.create(topic), commits=True).subscribed(topic)
    eventually(lambda: consumer.poll().ok() == [] and consumer.partitions(), "it has the partition")
    path = f"{consumer.path}/records?timeout=20000&max_bytes={8 << 20}"
    for node in nodes.nodes:
        port = balancer([node])
        port.leave_waiting("GET", path, {"": ""}).close()
        port.add(topic, ["after the client"])
        assert values(consumer.take(1)) == ["after the client"]

        offsets = {offset for _, offset in port.add(topic, ["x" * 500_000] * 14)}
        with port.connect("GET", path, 0, receive_buffer=4_096) as link:
            assert link.recv(12) == b"HTTP/1.1 200"
        while offsets:
            offsets -= {record["offset"] for record in consumer.take(1)}
