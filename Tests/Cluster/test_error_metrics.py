"""Errors and rebalances in the metrics, and which groups keep their series."""

import contextlib

import pytest
from confluent_kafka import Consumer
from confluent_kafka.admin import NewTopic

import group_offsets
import record_batches
import share_groups
import streams_member
from cluster import Cluster, eventually, stand_alone
from command import Chronik
from kafka_wire import Closed, Fields
from raw_requests import array, blob, of_topic, pack, string
from test_monitoring import create, promtool, series, wait_for

pytestmark = pytest.mark.xdist_group("error-metrics")

PRODUCE, LIST_OFFSETS, METADATA, JOIN_GROUP, API_VERSIONS = 0, 2, 3, 11, 18
ERRORS, REFUSED = "chronik_request_errors_total", "chronik_topic_refused_batches_total"
REBALANCES = "chronik_consumergroup_rebalances_total"
SETTINGS = [
    "metrics.max.series=150", "offsets.topic.num.partitions=1", "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0", "authorization.enable=true",
    "allow.everyone.if.no.acl.found=true",
]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    options = [word for setting in SETTINGS for word in ("--set", setting)]
    site = stand_alone(Cluster(tmp_path_factory.mktemp("errors"), count=1, options=options))
    try:
        create(site.start(), NewTopic("orders", 2, 1, config={"max.message.bytes": 200}))
        group_offsets.commit(site.bootstrap, "service", "orders", 0, 0)
        yield site
    finally:
        site.close()
    assert not site.crashes()


def call(site, key, version, body):
    with site.nodes[0].reader() as reader:
        return Fields(reader.call(key, version, body))


def produce(site, *topics, size=1, acks=-1):
    """A batch for each of two partitions; with acks=0, the node must close the connection."""
    batches = [pack("i", n) + blob(record_batches.encode(0, [bytes(size)])) for n in range(2)]
    body = pack("hhi", -1, acks, 60_000) + array(string(name) + array(batches) for name in topics)
    with pytest.raises(Closed) if acks == 0 else contextlib.nullcontext():
        call(site, PRODUCE, 7, body)


def join(site, group, member="", metadata=b""):
    body = string(group) + pack("ii", 300_000, 300_000) + string(member) + string("consumer")
    joined = call(site, JOIN_GROUP, 2, body + array([string("range") + blob(metadata)]))
    assert joined.take("ihi")[1] == 0
    return [joined.text() for _ in range(3)][-1]


def test_each_refused_batch_counts_under_its_topic_while_that_exists(site):
    chronik = Chronik(CHRONIK_BROKERS=site.bootstrap)
    create(site, NewTopic("closed", 2, 1))
    chronik.run("acl", "grant", "--principal", "ANONYMOUS", "-t", "closed", "--operation", "delete")
    produce(site, "orders")
    assert series(site, REFUSED) == {}
    for acks in (-1, 0):
        produce(site, "orders", size=300, acks=acks)
        produce(site, f"missing{acks}", acks=acks)
        produce(site, "closed", acks=acks)
        produce(site, "orders", "closed", acks=acks)
    expected = {
        ("MESSAGE_TOO_LARGE", "orders"): [4],
        ("UNKNOWN_TOPIC_OR_PARTITION", ""): [4],
        ("TOPIC_AUTHORIZATION_FAILED", "closed"): [8],
    }
    assert series(site, REFUSED) == expected
    by_code = {("refused", error): count for (error, _), count in expected.items()}
    assert series(site, ERRORS, api="produce") == by_code
    promtool("check", "metrics", text=site.nodes[0].ask("/metrics")[1])
    chronik.run("topic", "delete", "closed", "--yes")
    wait_for(site, REFUSED, {}, topic="closed")


def test_an_error_is_classed_by_its_api(site):
    before = series(site, ERRORS)
    call(site, METADATA, 1, array([string("missing")]))
    call(site, LIST_OFFSETS, 1, pack("i", -1) + of_topic("missing", [pack("iq", 0, -1)]))
    call(site, API_VERSIONS, 99, b"")
    for key, version in [(JOIN_GROUP, 99), (JOIN_GROUP, 2), (9999, 0)]:
        with pytest.raises(Closed):
            call(site, key, version, b"")
    assert {key for key, count in series(site, ERRORS).items() if count != before.get(key)} == {
        ("metadata", "routine", "UNKNOWN_TOPIC_OR_PARTITION"),
        ("listOffsets", "refused", "UNKNOWN_TOPIC_OR_PARTITION"),
        ("apiVersions", "routine", "UNSUPPORTED_VERSION"),
        ("joinGroup", "refused", "UNSUPPORTED_VERSION"),
        ("joinGroup", "refused", "INVALID_REQUEST"),
    }


def test_rebalances_count_even_if_none_completes(site):
    state = {"type": "classic", "state": "CompletingRebalance"}
    before, member = site.nodes[0].metric("chronik_groups", **state), ""
    for number in range(5):
        member = join(site, "restless", member, bytes([number]))
    assert series(site, REBALANCES, consumergroup="restless") == {(): [5]}
    assert site.nodes[0].metric("chronik_groups", **state) == before + 1


def test_each_newer_kind_of_group_has_rebalances_and_a_state(site):
    (node,) = site.nodes
    kinds = ["consumer", "share", "streams"]
    settings = {"bootstrap.servers": site.bootstrap, "group.protocol": "consumer"}
    assert streams_member.join(site.bootstrap, "streams", "orders") == 0
    with (Consumer(settings | {"group.id": "consumer"}) as consumer,
          share_groups.share_consumer(site.bootstrap, "share", "orders") as worker):
        consumer.subscribe(["orders"])

        def all_joined():
            consumer.poll(0.1)
            worker.poll(0.1)
            found = series(site, REBALANCES)
            return all((kind,) in found for kind in kinds) and found

        joined = eventually(all_joined, "each group has rebalanced")
    assert [node.metric("chronik_groups", type=kind) for kind in kinds] == [1, 1, 1]
    for kind in kinds[:2]:
        wait_for(site, "chronik_groups", {(): [1]}, type=kind, state="Empty")
        assert node.metric(REBALANCES, consumergroup=kind) > joined[kind,][0]


def test_live_groups_and_topics_keep_their_series_before_abandoned_groups(site):
    (node,) = site.nodes
    join(site, "service")
    for group in [*(f"abandoned-{number}" for number in range(40)), "self-assigned"]:
        group_offsets.commit(site.bootstrap, group, "orders", 0, 0)
    assert node.metric("chronik_metrics_omitted_series") > 0
    for group in ["service", "self-assigned"]:
        for name in ["kafka_consumergroup_lag_sum", "kafka_consumergroup_lag"]:
            assert series(site, name, consumergroup=group)
    for name in ["chronik_topic_size_bytes", "kafka_topic_partition_in_sync_replica"]:
        assert series(site, name, topic="orders")
    assert node.metric("chronik_groups", type="classic", state="Empty") == 41
