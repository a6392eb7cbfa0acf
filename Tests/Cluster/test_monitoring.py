"""What an operator sees of a cluster: its metrics, the dashboard and rules, the log and /readyz."""

import json
import pathlib
import re
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from prometheus_client.parser import text_string_to_metric_families

import group_offsets
import record_batches
from alerts import PROMTOOL
from cluster import SECONDS, Cluster, eventually, stand_alone
from console_api import Caller

ROOT = pathlib.Path(__file__).resolve().parents[2]
MONITORING = ROOT / "deploy/monitoring"
METRIC = re.compile(r"\b(?:chronik|kafka|raft|process)_[a-z_]+")
# A node has these only with TLS, a rack or an object store, so they are looked up in the sources.
OPTIONAL = {
    "chronik_tls_certificate_expiry_timestamp_seconds",
    "chronik_admin_tls_certificate_expiry_timestamp_seconds",
    "chronik_link_tls_certificate_expiry_timestamp_seconds",
    "raft_tls_certificate_expiry_timestamp_seconds",
    "chronik_recovery_point_age_seconds",
    "chronik_cross_rack_bytes_total",
    "chronik_object_store_requests_total",
}
ODD_GROUP = 'a "b",topic="c"\\\nd é'
# The age in seconds of each record of `orders`, per partition.
AGES = [3000, 2000, 1000]
FEW_OFFSETS_PARTITIONS = ("--set", "offsets.topic.num.partitions=6")


class RawText(bytes):
    """Bytes that the helpers send as a string, whether or not they are UTF-8."""

    def encode(self):
        return bytes(self)


def promtool(*arguments, text=None):
    result = subprocess.run(
        [PROMTOOL, *arguments], cwd=MONITORING, input=text, capture_output=True, text=True
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def create(cluster, *topics):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for done in admin.create_topics(list(topics)).values():
        done.result(SECONDS)


def series(cluster, name, **labels):
    """The values of all nodes that are up, a list per set of the other labels' values."""
    found = {}
    for node in cluster.up:
        for (own, pairs), value in node.metrics(name).items():
            if own == name and set(labels.items()) <= pairs:
                key = tuple(text for label, text in sorted(pairs) if label not in labels)
                found.setdefault(key, []).append(value)
    return found


def wait_for(cluster, name, expected, **labels):
    seen = [None]

    def matches():
        seen[0] = series(cluster, name, **labels)
        return seen[0] == expected

    try:
        eventually(matches, name)
    finally:
        assert seen[0] == expected


@pytest.fixture(scope="module")
def busy(tmp_path_factory):
    """Each partition of `orders` is on one node, so a coordinator has to ask the others."""
    cluster = Cluster(tmp_path_factory.mktemp("monitoring"), options=FEW_OFFSETS_PARTITIONS)
    try:
        cluster.start().wait_leader()
        create(
            cluster,
            NewTopic("orders", 3, replica_assignment=[[1], [2], [3]]),
            NewTopic("copied", 2, 3),
        )
        producer = Producer({"bootstrap.servers": cluster.bootstrap})
        cluster.produced_at = time.time()
        for age in AGES:
            for partition in range(3):
                stamp = int((cluster.produced_at - age) * 1000)
                producer.produce("orders", b"x" * 100, partition=partition, timestamp=stamp)
            assert producer.flush(SECONDS) == 0
        for partition, offset in enumerate([0, 2, 3]):
            group_offsets.commit(cluster.nodes[0].address, "billing", "orders", partition, offset)
        for group in [ODD_GROUP, RawText(b"g\xff"), RawText(b"g\xfe"), "g\x1b[2J"]:
            group_offsets.commit(cluster.nodes[0].address, group, "orders", 0, 1)
        cluster.wait_healthy()
        yield cluster
    finally:
        cluster.close()
    assert not cluster.crashes()


def check_billing_lag(cluster):
    group = {"consumergroup": "billing", "topic": "orders"}
    wait_for(cluster, "kafka_consumergroup_lag", {("0",): [3], ("1",): [1], ("2",): [0]}, **group)
    wait_for(cluster, "kafka_consumergroup_lag_sum", {(): [4]}, **group)

    def all_known():
        found = series(cluster, "chronik_consumergroup_lag_seconds", **group)
        return len(found) == 3 and found

    seconds = eventually(all_known, "the lag in seconds is known")
    passed = time.time() - cluster.produced_at
    assert AGES[0] <= seconds["0",][0] <= AGES[0] + passed + 1
    assert AGES[2] <= seconds["1",][0] <= AGES[2] + passed + 1
    assert seconds["2",] == [0]


def test_promtool_accepts_the_rules_and_each_alert_has_a_test():
    promtool("check", "config", "prometheus.yaml")
    promtool("check", "rules", "alerts.yaml")
    promtool("test", "rules", "alerts.test.yaml")
    alerts = set(re.findall(r"alert: (\w+)", (MONITORING / "alerts.yaml").read_text()))
    assert alerts == set(
        re.findall(r"- alertname: (\w+)", (MONITORING / "alerts.test.yaml").read_text())
    )


def test_promtool_accepts_the_queries_of_the_dashboard(tmp_path):
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    rules = [
        {"record": f"panel:{number}", "expr": query.replace("$__rate_interval", "1m")}
        for number, query in enumerate(queries)
    ]
    (tmp_path / "rules.json").write_text(json.dumps({"groups": [{"name": "g", "rules": rules}]}))
    assert f"{len(queries)} rules found" in promtool("check", "rules", tmp_path / "rules.json")


def test_promtool_accepts_every_node_s_metrics(busy):
    check_billing_lag(busy)
    for node in busy.nodes:
        promtool("check", "metrics", text=node.ask("/metrics")[1])


def test_the_dashboard_the_rules_and_the_manual_agree_with_the_metrics(busy):
    declared = set()
    for family in text_string_to_metric_families(busy.nodes[0].ask("/metrics")[1]):
        declared.add(family.name + {"counter": "_total"}.get(family.type, ""))
    used = set()
    for name in ["dashboard.json", "alerts.yaml"]:
        used |= {m.removesuffix("_bucket") for m in METRIC.findall((MONITORING / name).read_text())}
    assert used - declared == OPTIONAL
    sources = "".join(path.read_text() for path in (ROOT / "Sources").glob("[NP]*/**/*.swift"))
    assert all(f'"{name}"' in sources for name in OPTIONAL)
    manual = (ROOT / "docs/operate/monitoring.md").read_text()
    assert declared | OPTIONAL <= set(METRIC.findall(manual))


@pytest.mark.tour("There is one program to run")
def test_each_series_of_kafka_exporter_comes_from_one_node(busy):
    wait_for(busy, "kafka_brokers", {(): [3]})
    wait_for(busy, "kafka_topic_partitions", {(): [2]}, topic="copied")
    for name, value in [("replicas", 3), ("in_sync_replica", 3), ("current_offset", 0)]:
        expected = {("0",): [value], ("1",): [value]}
        wait_for(busy, f"kafka_topic_partition_{name}", expected, topic="copied")
    leaders = {("0",): [1], ("1",): [2], ("2",): [3]}
    wait_for(busy, "kafka_topic_partition_leader", leaders, topic="orders")
    wait_for(
        busy, "kafka_consumergroup_current_offset_sum", {("orders",): [5]}, consumergroup="billing"
    )


def test_group_ids_stay_text_and_apart(busy):
    groups = ["billing", ODD_GROUP, "g\ufffdff", "g\ufffdfe", "g\ufffd1b[2J"]
    wait_for(busy, "kafka_consumergroup_members", {(group,): [0] for group in groups})


def test_a_topic_s_traffic_and_size_are_counted_once(busy):
    node = busy.node(1)
    with node.reader() as reader:
        size = len(reader.fetch("orders", 0, 0).records)
        # This one reads, drops what it read, waits, and reads again.
        last = len(reader.fetch("orders", 0, 2, wait_ms=50, min_bytes=1 << 20).records)
    expected = {
        "records_in_total": 3,
        "bytes_in_total": size,
        "size_bytes": size,
        "records_out_total": 4,
        "bytes_out_total": size + last,
    }
    assert {
        name: node.metric(f"chronik_topic_{name}", topic="orders") for name in expected
    } == expected
    free, used, total = (node.metric(f"chronik_disk_{n}_bytes") for n in ["free", "used", "total"])
    assert 0 < free < total and 0 < used < total


def test_lag_is_absent_while_a_leader_is_away_and_read_from_segments_after(busy):
    check_billing_lag(busy)
    for node in busy.nodes[:2]:
        assert node.terminate() == 0
        group = {"consumergroup": "billing", "topic": "orders"}
        lags = {("0",): [3], ("1",): [1], ("2",): [0]}
        del lags[str(node.number - 1),]
        wait_for(busy, "kafka_consumergroup_lag", lags, **group)
        assert series(busy, "kafka_consumergroup_lag_sum", **group) == {}

        def nodes_down():
            return sorted(series(busy, "chronik_health_errors", kind="node_down")[()])

        eventually(lambda: nodes_down() == [0, 1], "the metadata leader alone counts the node")
        node.start().wait_ready()
        busy.wait_healthy()
    check_billing_lag(busy)


def test_the_console_finds_a_group_by_the_text_that_it_lists(busy):
    caller = Caller(busy.nodes[0].admin_address)
    eventually(lambda: caller.status("group", id="g\ufffd") == 200, "an id that is not UTF-8")


def test_the_limit_drops_details_first_and_none_of_the_other_metrics(cluster_factory):
    cluster = cluster_factory(count=1, options=("--set", "metrics.max.series=20"))
    stand_alone(cluster)
    cluster.start()
    create(cluster, NewTopic("wide", 10, 1))
    (node,) = cluster.nodes
    # Per partition: two offsets, a size, and five series about replicas.
    wait_for(cluster, "chronik_metrics_omitted_series", {(): [80]})
    assert node.metric("kafka_topic_partitions", topic="wide") == 10
    assert series(cluster, "kafka_topic_partition_current_offset") == {}
    assert len(series(cluster, "raft_proposals_total", topic="wide")) == 10


def test_a_limit_of_zero_reads_no_groups(cluster_factory):
    cluster = cluster_factory(
        count=1, options=("--set", "metrics.max.series=0", *FEW_OFFSETS_PARTITIONS)
    )
    stand_alone(cluster)
    (node,) = cluster.start().nodes
    create(cluster, NewTopic("orders", 1, 1))
    omitted = []
    for group in ("first", "second"):
        with Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group}) as consumer:
            consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
        cluster.wait_healthy()
        omitted.append(node.metric("chronik_metrics_omitted_series"))
    assert omitted[0] == omitted[1] > 0


def lines(node, start, text):
    return [line for line in node.log()[start:].splitlines() if text in line]


def test_an_outage_is_logged_once_and_its_end_once(cluster):
    create(cluster, NewTopic("spread", 30, 3))
    cluster.wait_healthy()
    victim = cluster.wait_leader()
    witness = cluster.others(victim)[0]
    eventually(lambda: lines(witness, 0, "partitions elected leaders"), "the first elections")
    assert len(lines(witness, 0, "a topic was created topic=spread partitions=30")) == 1
    start = len(witness.log())

    victim.kill()
    for text in ["is fenced", "partitions elected leaders"]:
        eventually(lambda text=text: lines(witness, start, text), f"the log has: {text}")
    victim.start().wait_ready()
    cluster.wait_healthy()
    eventually(lambda: lines(witness, start, "reachable again"), "the outage ends")

    for pattern in [
        rf"a peer cannot be reached peer={victim.number} ",
        rf"a peer is reachable again peer={victim.number} seconds=\d+\.\d",
        rf"a broker is fenced.* broker={victim.number}",
        rf"a broker is no longer fenced broker={victim.number} seconds=\d+\.\d",
        rf"a broker registered again broker={victim.number}",
    ]:
        assert len(re.findall(pattern, witness.log()[start:])) == 1, witness.log()[start:]
    assert lines(witness, start, "the metadata has a leader")
    assert len(lines(witness, start, "")) <= 20, witness.log()[start:]


def test_readyz_says_what_the_node_waits_for(cluster_factory):
    cluster = cluster_factory()
    one, two, three = cluster.nodes

    def says(text):
        def found():
            status, body = one.ask("/readyz")
            return status == 503 and json.loads(body)["error"] == text

        eventually(found, f"/readyz says: {text}")

    one.start()
    says("the node is new and waits for the other nodes; unreachable nodes: 2, 3")
    two.start()
    three.start()
    cluster.wait_ready()
    two.kill()
    three.kill()
    leaderless = "the metadata has no leader that this node knows of; unreachable nodes: 2, 3"
    says(leaderless)
    one.kill()
    one.start()
    says(f"the node is not registered in the cluster: {leaderless}")


@pytest.mark.timing
def test_a_scrape_with_1000_partitions_takes_50_ms(cluster_factory):
    cluster = cluster_factory(count=1)
    stand_alone(cluster)
    cluster.start()
    (node,) = cluster.nodes
    create(cluster, NewTopic("wide", 1000, 1))
    cluster.wait_healthy()
    with node.reader() as reader:
        for partition in range(1000):
            assert reader.produce("wide", partition, record_batches.encode(0, [b"x"]))[0] == 0
    for partition in range(1000):
        group_offsets.commit(node.address, "g", "wide", partition, 0)
    assert node.metric("kafka_consumergroup_lag") == 1000
    times = []
    for _ in range(21):
        began = time.perf_counter()
        text = node.ask("/metrics")[1]
        times.append(time.perf_counter() - began)
    median = sorted(times)[10]
    print(f"\na scrape of {text.count(chr(10))} lines takes {median * 1000:.1f} ms")
    assert median < 0.05
