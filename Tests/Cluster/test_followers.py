"""What a node does for clients of partitions that it does not lead."""

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import group_offsets
import record_batches
from cluster import FEW_COORDINATORS, METADATA, eventually
from console_api import Caller
from load import ProducerLoad, create_topic

NOT_LEADER_OR_FOLLOWER = 6
SECONDS = 60


@pytest.fixture
def racks(cluster_factory, transport):
    """Node 1 in rack a, 2 in b, 3 in c."""
    cluster = cluster_factory(transport=transport, options=FEW_COORDINATORS)
    for node, rack in zip(cluster.nodes, "abc"):
        node.start("--set", f"broker.rack={rack}")
    cluster.wait_ready()
    cluster.wait_leader()
    return cluster


def rack(node):
    return "abc"[node.number - 1]


def cross_rack(node, traffic):
    return node.metric("chronik_cross_rack_bytes_total", traffic=traffic)


def unknown_rack(node, traffic):
    return node.metric("chronik_unknown_rack_bytes_total", traffic=traffic)


def test_a_consumer_reads_from_the_replica_in_its_rack(racks, history, topic):
    # A follower that is busy creating __consumer_offsets may not be heard, and is then not named.
    assert group_offsets.committed(racks.node(1).address, "unused") == {}
    racks.wait_healthy()
    create_topic(racks, history, topic, 1)
    load = ProducerLoad(racks, history, topic, 1, rate=2_000, sizes=(5_000,)).start()
    load.wait_acknowledged(400)
    total = load.finish()
    leader = racks.wait_leader(topic, 0)
    near, far = racks.others(leader)
    racks.wait_equal(topic, 1)
    with leader.reader() as reader:
        eventually(lambda: reader.fetch(topic, 0, 0, rack=rack(near)).preferred == near.number,
                   "the leader names the replica in the rack")
        assert reader.fetch(topic, 0, 0, rack=rack(leader)).preferred in (-1, leader.number)
        assert reader.fetch(topic, 0, 0, rack="elsewhere").preferred in (-1, leader.number)
    sent = {node: node.metric("chronik_network_sent_bytes_total") for node in racks.nodes}
    consumer = Consumer({"bootstrap.servers": racks.bootstrap, "group.id": "unused",
                         "client.rack": rack(near), "log_level": 0})
    consumer.assign([TopicPartition(topic, 0, 0)])
    offsets = []

    def all_read():
        offsets.extend(m.offset() for m in consumer.consume(500, 0.2) if not m.error())
        return len(offsets) >= total

    eventually(all_read, "everything is read", SECONDS)
    consumer.close()
    assert offsets == list(range(total))

    def grown(node):
        return node.metric("chronik_network_sent_bytes_total") - sent[node]

    # What is on its way is counted once all of it has left.
    eventually(lambda: grown(near) > total * 5_000, "the replica in the rack sent everything")
    assert grown(leader) < total * 5_000 / 10
    assert grown(far) < total * 5_000 / 10
    racks_known = {node: rack for node, (_, rack) in near.metadata().brokers.items()}
    assert racks_known == {1: "a", 2: "b", 3: "c"}


def test_only_bytes_between_racks_are_counted_as_such(cluster_factory, transport):
    cluster = cluster_factory(count=4, transport=transport, options=FEW_COORDINATORS)
    leader, _, _, rackless = cluster.nodes
    for node, name in zip(cluster.nodes, "aab"):
        node.start("--set", f"broker.rack={name}")
    rackless.start()
    cluster.wait_ready()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    admin.create_topics([NewTopic("t", 1, replica_assignment=[[1, 2, 3, 4]])])["t"].result()
    eventually(lambda: cluster.wait_leader("t", 0) is leader, "the preferred replica leads")
    size = 900_000

    def copies(count):
        return round(count / size)

    # The first record ends the leader's probes of its followers, which could repeat the second.
    for value in [b"small", bytes(size)]:
        with Producer({"bootstrap.servers": leader.address}) as producer:
            producer.produce("t", value)
        cluster.wait_equal("t", 1)
    read_before = {node: unknown_rack(node, "fetch") for node in (leader, rackless)}
    with leader.reader() as reader:
        for name in ["a", "elsewhere", "elsewhere", ""]:
            reader.fetch("t", 0, 0, rack=name)
    with rackless.reader() as reader:
        reader.fetch("t", 0, 0, rack="elsewhere")
    assert [copies(cross_rack(leader, kind)) for kind in ["replication", "fetch"]] == [1, 2]
    assert [copies(unknown_rack(leader, kind)) for kind in ["replication", "produce"]] == [1, 1]
    for node, before in read_before.items():
        assert copies(unknown_rack(node, "fetch") - before) == 1
    assert rackless.metrics("chronik_cross_rack") == {}

    caller = Caller(rackless.admin_address)

    def rates_are_measured():
        page = caller.get("nodes")
        nodes = [node["traffic"] for node in page["nodes"]]
        fetched = [node["cross_rack_bytes_per_second"]["fetch"] for node in nodes]
        produced = page["traffic"]["unknown_rack_bytes_per_second"]["produce"]
        assert page["traffic"]["cross_rack_bytes_per_second"]["fetch"] is None
        return fetched[1:] == [0, 0, None] and fetched[0] and fetched[0] == pytest.approx(
            2 * (produced or 0), rel=0.01)

    eventually(rates_are_measured, "the console has the leader's rates, and their sum")


def test_a_follower_sends_a_consumer_to_the_leader_for_what_it_lacks(racks, history, topic):
    create_topic(racks, history, topic, 1)
    load = ProducerLoad(racks, history, topic, 1, rate=2_000).start()
    load.wait_acknowledged(10)
    load.finish()
    admin = AdminClient({"bootstrap.servers": racks.bootstrap})
    for deletion in admin.delete_records([TopicPartition(topic, 0, 5)]).values():
        deletion.result()
    leader = racks.wait_leader(topic, 0)
    near, _ = racks.others(leader)
    with near.reader() as reader:
        eventually(lambda: reader.fetch(topic, 0, 5).low == 5, "the follower's log begins at 5")
        referred = reader.fetch(topic, 0, 2, rack=rack(near))
        assert (referred.error, referred.preferred) == (0, leader.number)
        assert reader.fetch(topic, 0, 5, rack=rack(near)).preferred == -1
        # Without a rack it has come by old metadata, and must refresh that.
        assert reader.fetch(topic, 0, 2).error == NOT_LEADER_OR_FOLLOWER
    (end,) = racks.wait_equal(topic, 1)
    for node in racks.nodes:
        with node.reader() as reader:
            assert reader.read_all(topic, 0)[:2] == (5, end)


def test_replicas_are_spread_over_racks(cluster_factory, history, topic):
    cluster = cluster_factory()
    for node, name in zip(cluster.nodes, "aab"):
        node.start("--set", f"broker.rack={name}")
    cluster.wait_ready()
    cluster.wait_leader()
    create_topic(cluster, history, topic, 12, replicas=2)
    places = [p.replicas for place, p in cluster.node(1).metadata().partitions.items()
              if place[0] == topic]
    assert len(places) == 12
    assert all(3 in replicas for replicas in places)


def test_a_follower_sends_producers_to_the_leader(cluster, history, topic):
    create_topic(cluster, history, topic, 1)
    leader = cluster.wait_leader(topic, 0)
    raw = record_batches.encode(0, [b"x"], key=b"k")
    for node in cluster.others(leader):
        with node.reader() as reader:
            assert reader.produce(topic, 0, raw)[0] == NOT_LEADER_OR_FOLLOWER
            assert reader.produce(METADATA, 0, raw)[0] != 0
    with leader.reader() as reader:
        assert reader.produce(topic, 0, raw) == (0, 0)
    assert cluster.wait_equal(topic, 1) == [1]


def test_a_follower_passes_batches_on_when_it_may(cluster_factory, transport, history, topic):
    cluster = cluster_factory(transport=transport, options=["--set", "produce.proxy=true"]).start()
    cluster.wait_leader()
    create_topic(cluster, history, topic, 1)
    leader = cluster.wait_leader(topic, 0)
    raw = record_batches.encode(0, [b"x"], key=b"k")
    for number, node in enumerate([*cluster.others(leader), leader]):
        with node.reader() as reader:
            assert reader.produce(topic, 0, raw) == (0, number)
    assert cluster.wait_equal(topic, 1) == [3]
    # Nobody to pass it on to.
    for node in cluster.others(leader):
        node.kill()
    eventually(lambda: produce_fails(leader, topic, raw), "nothing is acknowledged")


def produce_fails(node, topic, raw):
    with node.reader() as reader:
        return reader.produce(topic, 0, raw, timeout_ms=500)[0] != 0


def test_leadership_spreads_by_itself(cluster, history, topic):
    create_topic(cluster, history, topic, 12)

    def spread():
        led = [p.leader for place, p in cluster.node(1).metadata().partitions.items()
               if place[0] == topic]
        return len(led) == 12 and all(led.count(node.number) == 4 for node in cluster.nodes)

    eventually(spread, "each node leads a third", SECONDS)
    node = cluster.node(2)
    node.kill()
    for partition in range(12):
        cluster.wait_leader(topic, partition, among=cluster.others(node))
    node.start().wait_ready()
    eventually(spread, "each node leads a third again", SECONDS)


def test_metadata_may_be_acknowledged_by_its_leader_alone(cluster_factory, transport, history,
                                                          topic, verify):
    cluster = cluster_factory(transport=transport, options=["--set", "metadata.acks=leader"])
    cluster.start().wait_leader()
    for number in range(10):
        create_topic(cluster, history, f"{topic}-{number}", 1)
    create_topic(cluster, history, topic, 1)
    load = ProducerLoad(cluster, history, topic, 1).start()
    load.wait_acknowledged(20)
    load.finish()
    for node in cluster.nodes:
        eventually(lambda: sum(place[0].startswith(topic)
                               for place in node.metadata().partitions) == 11,
                   f"{node} knows all topics")
    verify(cluster, topic, 1)
