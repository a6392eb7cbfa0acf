"""Clusters of real processes are destroyed, and restored from their bucket."""

import collections
import contextlib

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

import group_offsets
import s3_proxy as faults
from allowance import resume_loads
from application import Application
from cluster import NotServed, eventually
from load import ProducerLoad, create_topic, list_topics
from sizes import sized
from tiering import (
    LOCAL_BYTES,
    MIB,
    SECONDS,
    NumberedRecords,
    bounds,
    consume,
    destroy,
    take_over,
    take_point,
    tiered,
    wait_for_no_problem,
    wait_for_problem,
    wait_until_only_remote,
)
from transformer import PARTITIONS, transform

pytestmark = pytest.mark.object_storage

# Local retention alone would keep a segment open for an upload interval.
SOON_REMOTE = {"remote.storage.enable": "true", "local.retention.ms": "500", "segment.ms": "1000"}
TOPICS = {
    "input": (PARTITIONS, SOON_REMOTE),
    "output": (PARTITIONS, SOON_REMOTE | {"retention.ms": "-1"}),
    "table": (1, {"remote.storage.enable": "true", "cleanup.policy": "compact",
                  "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01"}),
    "scratch": (1, {"max.message.bytes": "123456"}),
}
TYPE = ConfigResource.Type
DYNAMIC = {
    (TYPE.GROUP, "billing"): ("consumer.session.timeout.ms", "50000"),
    (TYPE.BROKER, "1"): ("leader.replication.throttled.rate", "1000000000"),
}
# The sources of values in DescribeConfigs that are stored in the metadata.
DYNAMIC_SOURCES = {1, 2, 3, 8}


def slow_listings(proxy):
    """A node that may not write tries for ten seconds to take a point, as fast as it can list."""
    return proxy.inject(faults.slow(0.5), "list")


def admin_of(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})


def configurations(cluster):
    admin, found = admin_of(cluster), {}
    for kind, name in [*DYNAMIC, *((TYPE.TOPIC, topic) for topic in TOPICS)]:
        resource = ConfigResource(kind, name)
        entries = admin.describe_configs([resource])[resource].result(SECONDS).values()
        found[kind, name] = {e.name: e.value for e in entries if e.source in DYNAMIC_SOURCES}
    return found


def wait_for_configurations(cluster):
    expected = {place: dict([entry]) for place, entry in DYNAMIC.items()}
    expected |= {(TYPE.TOPIC, topic): config for topic, (_, config) in TOPICS.items()}

    def described():
        if (found := configurations(cluster)) != expected:
            raise NotServed(f"they are {found}")
        return True

    eventually(described, "the configurations are described")


def populate(cluster, history):
    """Creates and configures everything; returns the last value of each key of the table."""
    for topic, (partitions, config) in TOPICS.items():
        create_topic(cluster, history, topic, partitions, config=config)
    admin = admin_of(cluster)
    for (kind, name), entry in DYNAMIC.items():
        change = ConfigEntry(*entry, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(kind, name, incremental_configs=[change])
        admin.incremental_alter_configs([resource])[resource].result(SECONDS)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    table = {}
    for number in range(2000):
        key = b"%d" % (number % 101)
        table[key] = None if number % 3 == 0 else b"%d" % number
        producer.produce("table", table[key], key)
        producer.produce("scratch", b"not tiered")
    assert producer.flush(SECONDS) == 0
    group_offsets.commit(cluster.node(1).address, "reader", "table", 0, 1500)
    group_offsets.commit(cluster.node(1).address, "reader", "scratch", 0, 10)
    return {key: value for key, value in table.items() if value}


def offsets_of(cluster, group):
    committed = group_offsets.committed(cluster.node(1).address, group)
    return {place: offset for place, (offset, _) in committed.items()}


def acknowledged(history):
    """The keys of the acknowledged records of a `ProducerLoad`, by partition and offset."""
    return {
        (event["partition"], event["offset"]): f"{event['process']}:{event['id']}".encode()
        for event in list(history.events)
        if event["op"] == "produce" and event["event"] == "ok"
    }


def check_copied_exactly(cluster, offsets):
    """The committed output is the input below the group's offsets, each record once.

    A transaction writes to several partitions of the output and commits offsets, so this fails if
    only a part of one was restored.
    """
    expected = collections.Counter(
        (message.key(), *transform(message.key(), message.value()))
        for message in consume(cluster, "input", PARTITIONS)
        if message.offset() < offsets.get(f"input-{message.partition()}", 0)
    )
    output = collections.Counter(
        (message.key(), message.partition(), message.value())
        for message in consume(cluster, "output", PARTITIONS)
    )
    assert expected and output == expected


@contextlib.contextmanager
def copying(cluster):
    application = Application(cluster.directory, "confluent-kafka", cluster, "input", "output")
    with contextlib.closing(application):
        yield application


# Scenario 45.
@pytest.mark.parametrize("count", [3, 1])
def test_three_nodes_destroyed_under_transactions_are_restored(clusters, history, count):
    # The points upload too, at the pace of the store. Under this constant load a short upload
    # interval has every event loop write objects faster than moto takes them on a busy machine.
    old = clusters.start(3, settings={
        "object.store.upload.interval.ms": 10_000,
        "object.store.recovery.points": sized(2, full=12),
        "object.store.recovery.interval.ms": "1s", "log.cleaner.backoff.ms": 200})
    table = populate(old, history)
    wait_for_configurations(old)
    load = ProducerLoad(old, history, "input", PARTITIONS, rate=100, sizes=(200,),
                        ahead=sized(2 * PARTITIONS, full=20)).start()
    with copying(old) as application:
        application.wait_for_commits(5)
        wait_until_only_remote(old.nodes, "output", 0, 0)
        # One transaction stays open to the end, while the other producer commits and aborts.
        application.hold(application.transformers[0])
        busy = application.transformers[1]
        for _ in range(sized(1, full=3)):
            promised_records, promised_offsets = acknowledged(history), offsets_of(old, "input")
            resume_loads()
            take_point(old)
            commits = busy.count("committed")
            application.wait(lambda n=commits: busy.count("committed") > n, "one more commit")
        destroy(old)
    load.stopping.set()
    load.thread.join()
    load.producer.purge()
    written = acknowledged(history)

    new, printed = clusters.restore(count)
    not_tiered = [line.split()[0] for line in printed.splitlines() if "not tiered" in line]
    assert not_tiered == ["scratch"], printed
    topics = {name: n for name, n in list_topics(new).items() if not name.startswith("__")}
    assert topics == {topic: partitions for topic, (partitions, _) in TOPICS.items()}
    assert {len(state.replicas) for state in new.node(1).metadata().partitions.values()} == {count}
    wait_for_configurations(new)

    restored = {(m.partition(), m.offset()): m.key() for m in consume(new, "input", PARTITIONS)}
    assert promised_records.items() <= restored.items()
    assert all(written.get(place, key) == key for place, key in restored.items())
    last_values = {message.key(): message.value() for message in consume(new, "table", 1)}
    assert {key: value for key, value in last_values.items() if value} == table
    assert bounds(new, "scratch", 0) == (2000, 2000)
    assert offsets_of(new, "reader") == {"table-0": 1500, "scratch-0": 2000}
    offsets = offsets_of(new, "input")
    for partition in range(PARTITIONS):
        place, (_, end) = f"input-{partition}", bounds(new, "input", partition)
        assert promised_offsets.get(place, 0) <= offsets.get(place, 0) <= end
    check_copied_exactly(new, offsets)

    # The same application, with the same transactional ids, resumes where its offsets say.
    load = ProducerLoad(new, history, "input", PARTITIONS).start()
    load.wait_acknowledged(100)
    load.finish()
    ends = {f"input-{number}": bounds(new, "input", number)[1] for number in range(PARTITIONS)}
    with copying(new) as application:
        application.wait(lambda: offsets_of(new, "input") == ends, "all input is copied")
    check_copied_exactly(new, ends)
    take_point(new)
    wait_for_no_problem(new.node(1))


@pytest.mark.tour("Backup is built in")
def test_a_standalone_node_becomes_a_cluster(clusters, history, topic):
    settings = {"log.remote.storage.enable": "true", "log.local.retention.bytes": LOCAL_BYTES}
    old = clusters.start(1, settings=settings)
    create_topic(old, history, topic, 3, replicas=1)
    records = NumberedRecords(old, topic, 3).write(sized(6, full=12) * MIB)
    group_offsets.commit(old.node(1).address, "reader", topic, 1, 7)
    take_point(old)
    assert old.node(1).terminate() == 0

    new, _ = clusters.restore(3, settings=settings)
    assert {len(state.replicas) for state in new.node(1).metadata().partitions.values()} == {3}
    # Each of the nine replicas downloads only its local retention, in whole extents.
    records.connect(new)
    start = records.ends
    records.write(MIB).verify(new, start=start)
    downloaded = sum(node.metric("chronik_object_store_read_bytes_total") for node in new.nodes)
    assert downloaded < 9 * 2 * LOCAL_BYTES

    new.wait_leader(topic, 0).kill()
    records.write(MIB).verify(new)
    assert group_offsets.committed(new.up[0].address, "reader") == {f"{topic}-1": [7, ""]}


def test_an_earlier_point_brings_a_deleted_topic_back(clusters, s3_proxy, history, topic):
    old = clusters.start(1, settings={"object.store.recovery.points": 100})
    create_topic(old, history, topic, replicas=1, config=tiered())
    records = NumberedRecords(old, topic, 1).write(4 * MIB)
    chosen, ends = take_point(old), records.ends
    records.write(MIB)
    admin = admin_of(old)
    admin.delete_topics([topic])[topic].result(SECONDS)
    newest = take_point(old)
    destroy(old)
    listed = clusters.listed_points()
    assert listed.index(newest) < listed.index(chosen)

    # Scenario 42 (AutoMQ #3198): 503 only delays the command and the first start.
    overloaded = [
        s3_proxy.inject(faults.SLOW_DOWN, operation, times=times)
        for operation, times in (("list", 2), ("get", 3), ("put", 6))
    ]
    new, printed = clusters.restore(1, "--point", chosen, proxy=s3_proxy)
    assert chosen in printed and all(rule.hits == rule.times for rule in overloaded)
    records.verify(new, ends=ends)


def test_a_second_cluster_writes_nothing_under_a_prefix_that_has_an_owner(
    clusters, s3_proxy, history, topic
):
    owner = clusters.start(1)
    stranger = clusters.make(1, s3_proxy, {"object.store.recovery.points": 1}).start()
    loads = []
    for cluster, size in ((owner, 4 * MIB), (stranger, 2 * MIB)):
        create_topic(cluster, history, topic, replicas=1, config=tiered())
        loads.append(NumberedRecords(cluster, topic, 1).write(size))
    wait_for_problem(stranger.node(1), "belongs to another cluster")
    slow_listings(s3_proxy)
    status, body = stranger.node(1).ask("/admin/cluster/recovery-point", "POST", SECONDS)
    assert status == 503 and "belongs to another cluster" in body, body
    wait_until_only_remote(owner.nodes, topic, 0, 0)
    for cluster, records in zip((owner, stranger), loads, strict=True):
        records.verify(cluster)
    assert s3_proxy.count("get") > 0 and s3_proxy.count("put", "delete") == 0


def test_a_cluster_that_still_runs_goes_on_until_a_restored_one_takes_over(
    clusters, s3_proxy, history, topic
):
    old = clusters.start(1, s3_proxy)
    create_topic(old, history, topic, replicas=1, config=tiered())
    records = NumberedRecords(old, topic, 1).write(4 * MIB)
    take_point(old)
    ends = records.ends
    new, _ = clusters.restore(1, settings={"object.store.recovery.points": 1})
    records.write(2 * MIB)
    wait_until_only_remote(old.nodes, topic, 0, ends[0])
    newest = take_point(old)
    for _ in range(2):
        take_point(new)
    records.verify(old)
    wait_for_no_problem(old.node(1))
    assert f"recovery point {newest} of" in clusters.run_restore("--dry-run")

    take_over(new)
    records.write(MIB)
    wait_for_problem(old.node(1), "has taken this prefix over")
    slow_listings(s3_proxy)
    # Once this is answered, no earlier point is still being written or collected.
    assert old.node(1).ask("/admin/cluster/recovery-point", "POST", SECONDS)[0] == 503
    changes = s3_proxy.count("put", "delete")
    records.write(2 * MIB)
    assert old.node(1).ask("/admin/cluster/recovery-point", "POST", SECONDS)[0] == 503
    records.verify(old, start=ends)
    assert s3_proxy.count("put", "delete") == changes

    take_point(new)
    records.verify(new, ends=ends)
    wait_for_no_problem(new.node(1))
