"""Tables of three nodes in a bucket: kills, outages, purges, restores and a recovery."""

import concurrent.futures
import contextlib
import decimal
import itertools
import os
import random
import signal
import subprocess
import threading

import pytest
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import NewTopic

import registry
import s3_servers
import tables
from cluster import eventually, say
from ports import free_port
from sizes import sized
from table_topics import DAY, AvroSchema, Topic
from test_recovery import documented, plan_of, wait_end
from tiering import SECONDS, Clusters, destroy, take_over, take_point, tiered

pytestmark = pytest.mark.object_storage

WITH_REGISTRY = dict([registry.SETTING.split("=")])
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}
COMMON = [
    {"name": "price", "type": PRICE},
    {"name": "sizes", "type": {"type": "array", "items": "int"}},
]
OLD_FIELDS = [{"name": "id", "type": "int"}, {"name": "name", "type": "string"}, *COMMON]
NEW_FIELDS = [
    {"name": "id", "type": "long"},
    {"name": "note", "type": ["null", "string"], "default": None},
    {"name": "buyer", "type": "string", "aliases": ["name"]},
    *COMMON,
]


class Shop:
    """Writes Avro in transactions until it is stopped, and aborts every fourth."""

    FIRST_DAY = 1_700_000_000_000

    def __init__(self, topic):
        self.topic, self.stopped = topic, threading.Event()
        self.old, self.new = AvroSchema(topic, OLD_FIELDS), AvroSchema(topic, NEW_FIELDS)
        self.numbers, self.has_evolved = itertools.count(), False

    def value(self, number):
        if number % 43 == 0:
            return b"not Avro %d" % number
        # A slow producer keeps the old schema.
        is_new = self.has_evolved and number % 10 > 0
        order = {
            "id": number + is_new * 2**40,
            "note": f"note {number}",
            "buyer": f"Zoë {number}",
            "price": decimal.Decimal(number - 500) / 4,
            "sizes": list(range(number % 4)),
        }
        return (self.new if is_new else self.old).framed(order | {"name": order["buyer"]})

    def value_of(self, row):
        """The record's value, from the row alone."""
        if row["kafka_error"]:
            assert row["kafka_value"].startswith(b"not Avro"), row
            return row["kafka_value"]
        return (self.new if row["note"] else self.old).framed(row | {"name": row["buyer"]})

    def connect(self):
        producer = Producer(self.topic.client | {"transactional.id": "shop"})
        producer.init_transactions(SECONDS)
        return producer

    def transact(self, producer, commits, key=None):
        producer.begin_transaction()
        for number in itertools.islice(self.numbers, 30):
            timestamp = self.FIRST_DAY + number % 9 // 3 * DAY
            producer.produce(
                self.topic.name, self.value(number), key, number % 3, timestamp=timestamp
            )
        producer.flush(SECONDS)
        (producer.commit_transaction if commits else producer.abort_transaction)(SECONDS)

    def run(self):
        producer = self.connect()
        for turn in itertools.count():
            if self.stopped.wait(0.05):
                return
            try:
                self.transact(producer, commits=turn % 4 != 2)
            except KafkaException:
                # The next producer's first request ends the open transaction.
                producer = self.connect()

    @contextlib.contextmanager
    def running(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            load = pool.submit(self.run)
            try:
                yield
            finally:
                self.stopped.set()
            load.result()
        self.transact(self.connect(), commits=True, key=b"last")

        def has_ended():
            return sum(each.key() == b"last" for each in self.topic.records().values()) == 30

        eventually(has_ended, "the last transaction is visible", SECONDS)


@contextlib.contextmanager
def held_write(s3_proxy, key):
    """Waits for the next write of such a key, and holds back the store's response to it."""
    written, released = threading.Event(), threading.Event()

    def fault(request, forward):
        response = forward(request)
        written.set()
        released.wait()
        return response

    with s3_proxy.inject(fault, "put", key=key, times=1):
        try:
            assert written.wait(SECONDS), f"no {key} is written"
            yield
        finally:
            released.set()


def test_the_rows_equal_the_committed_records_after_kills(clusters, bucket, s3_proxy):
    kills, chance = sized(4, full=50), random.Random(os.environ["CHRONIK_SEED"])
    cluster = clusters.start(3, s3_proxy, WITH_REGISTRY)
    topic = Topic(cluster, "shop.orders", 3, tables.TYPED | {"retention.ms": -1}, bucket)
    shop = Shop(topic)
    # The writer dies before its commit, just after it, or when it has published it.
    steps = itertools.cycle(["/commits/", "/metadata/v", None, ".parquet", "version-hint", ".avro"])
    with shop.running():
        for kill, step in zip(range(kills), steps, strict=False):
            shop.has_evolved = kill >= kills // 2
            with held_write(s3_proxy, step or ".parquet"):
                victim = cluster.wait_leader(topic.name) if step else chance.choice(cluster.nodes)
                victim.kill()
            # Every other time the next writer begins without the victim.
            with held_write(s3_proxy, ".parquet") if kill % 2 else contextlib.nullcontext():
                victim.start()
            victim.wait_ready(SECONDS)
    found = topic.assert_equal(value_of=shop.value_of)
    assert len(found) < next(shop.numbers), "no transaction was aborted"
    assert topic.warnings("table_gap") == set()
    say(f"\n{len(found)} rows are equal after {kills} kills")


@pytest.fixture
def own_store(tmp_path):
    """An S3 server that a test may pause, and a bucket in it."""
    port, log = free_port(), tmp_path / "moto.log"
    command = s3_servers.command("moto", tmp_path, [port])
    with open(log, "wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        s3_servers.wait_until_writable(endpoint := f"http://{s3_servers.HOST}:{port}", process, log)
        yield process, s3_servers.Bucket(endpoint, "tables")
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def test_a_paused_store_fails_no_produce_and_the_table_catches_up(own_store, cluster_factory):
    process, bucket = own_store
    settings = sized({"object.store.request.timeout.ms": 1000}, full={})
    cluster = Clusters(cluster_factory, bucket).start(sized(1, full=3), settings=settings)
    topic = Topic(cluster, "clicks", 3, place=bucket)
    topic.send(30)
    topic.wait_rows()
    with paused(process):
        topic.send(30)
        topic.wait_warning("table_stalled", "clicks")
        topic.send(30)
    assert len(topic.assert_equal()) == 90
    topic.wait_no_warning("table_stalled")


def offsets_on(node, topic):
    """The offsets of the batches in a node's replica of partition 0."""
    with node.reader() as reader:
        return [int.from_bytes(batch[:8]) for batch in reader.read_all(topic.name, 0)[2]]


def test_retention_and_compaction_wait_while_the_store_refuses(clusters, bucket, s3_proxy):
    cluster = clusters.start(3, s3_proxy, {"log.cleaner.backoff.ms": 100})
    expiring = {"retention.ms": 1, "segment.ms": 100, "undo.enable": "false"}
    compacted = {"cleanup.policy": "compact", "segment.ms": 100, "max.compaction.lag.ms": 100}
    held, free = [], []
    for name, config in [("expiring", expiring), ("compacted", compacted)]:
        held.append(Topic(cluster, name, 1, config | tables.KEY_VALUE, bucket))
        free.append(Topic(cluster, f"{name}-without-table", 1, config, bucket))
        held[-1].wait_location()

    def wait_removed(topics):
        for topic, node in itertools.product(topics, cluster.nodes):
            eventually(lambda t=topic, n=node: 1 not in offsets_on(n, t), f"{node} cleans", SECONDS)

    with s3_proxy.down():
        for number, topic in itertools.product(range(5), held + free):
            topic.produce([{"key": b"same", "value": b"%d" % number}])
        held[0].wait_warning("table_stalled")
        for topic in held + free:
            topic.produce([{"key": b"same", "value": b"5"}])
        for topic in held:
            cluster.wait_equal(topic.name, 1)
        wait_removed(free)
        for topic, node in itertools.product(held, cluster.nodes):
            assert offsets_on(node, topic) == list(range(6)), (topic.name, node)
    for topic in held:
        assert [row["kafka_value"] for row in topic.wait_rows()] == [b"%d" % n for n in range(6)]
    wait_removed(held)
    held[0].wait_no_warning("table_stalled")
    assert held[0].warnings("table_gap") == set()


def test_an_unavailable_registry_fails_no_produce_and_makes_no_error_row(clusters, bucket):
    cluster = clusters.start(3)
    topic = Topic(cluster, "orders", 1, tables.TYPED, bucket)
    new = NewTopic("_schemas", 1, replica_assignment=[[3]], config={"cleanup.policy": "compact"})
    topic.admin.create_topics([new])["_schemas"].result(SECONDS)
    cluster.kill_all()
    cluster.options += ["--set", registry.SETTING]
    cluster.start()
    schema = AvroSchema(topic, [{"name": "id", "type": "long"}])
    # After their restart the others know no schema.
    cluster.kill_all()
    for node in cluster.nodes[:2]:
        node.start()
    cluster.wait_ready(cluster.up)
    topic.produce({"value": schema.framed({"id": n})} for n in range(50))
    topic.wait_warning("table_stalled", "schema registry")
    topic.produce({"value": schema.framed({"id": n})} for n in range(50, 100))
    assert tables.row_count(topic.tables.open("orders")) == 0

    cluster.node(3).start()
    found = topic.wait_rows()
    assert [(row["id"], row["kafka_error"]) for row in found] == [(n, None) for n in range(100)]
    topic.wait_no_warning("table_stalled")


@pytest.mark.parametrize("deleted", ["topic", "table"])
def test_a_purge_leaves_no_object_and_waits_for_a_node_that_is_down(clusters, bucket, deleted):
    cluster = clusters.start(3)
    topic, other = (Topic(cluster, name, place=bucket) for name in ("clicks", "clicks-2"))
    for each in topic, other:
        each.send(20)
        each.wait_rows()
    take_point(cluster)
    topic.chronik.run(deleted, "delete", "clicks", "--yes")
    cluster.node(3).kill()
    cluster.wait_leader()
    purge = ("undo", "purge", "--topic", "clicks", "--yes", "--wait", "2s")
    unfinished = topic.chronik.run(*purge, code=None)
    assert unfinished.returncode != 0 and "node 3" in unfinished.stderr, unfinished
    assert topic.chronik.json("undo", "list")

    cluster.node(3).start().wait_ready()
    eventually(lambda: not topic.chronik.json("undo", "list"), "the purge is complete", SECONDS)
    assert topic.tables.files("clicks") == set()
    assert len(other.assert_equal()) == 20


def test_a_restored_cluster_takes_its_table_back_to_the_point(clusters, bucket):
    cluster = clusters.start(sized(1, full=3))
    topic = Topic(cluster, "clicks", config=tables.KEY_VALUE | tiered(), place=bucket)
    topic.send(20)
    topic.wait_rows()
    # The point has records that its table may lack, and the bucket then gets later versions.
    topic.send(20)
    take_point(cluster)
    for _ in range(3):
        topic.send(20, value=b"lost")
        topic.wait_rows()
    destroy(cluster)
    files = topic.tables.keys()

    topic.connect(clusters.restore(sized(1, full=3))[0])
    topic.send(10, value=b"new")
    topic.wait_warning("table_stalled", "chronik backup take-over")
    assert topic.tables.keys() == files
    take_over(topic.cluster)

    def is_taken_back():
        return tables.row_count(topic.tables.open("clicks")) == 50

    eventually(is_taken_back, "the table has the restored and the new records", SECONDS)
    assert b"lost" not in {row["kafka_value"] for row in topic.assert_equal()}
    folder = topic.wait_location().removeprefix(bucket.url + "/")
    published = bucket.sizes(f"{folder}/metadata/v").keys() - {f"{folder}/{tables.HINT}"}
    highest = max(int(key.rpartition("/v")[2].partition(".")[0]) for key in published)
    assert highest == int(bucket.get(f"{folder}/{tables.HINT}"))


def test_a_purge_of_records_erases_a_table_that_a_restore_has_forgotten(clusters, bucket):
    cluster = clusters.start(1)
    topic = Topic(cluster, "clicks", 1, tiered(), bucket)
    topic.send(20)
    take_point(cluster)
    topic.configure(tables.KEY_VALUE)
    topic.wait_rows()
    destroy(cluster)

    topic.connect(clusters.restore(1)[0])
    take_over(topic.cluster)
    assert topic.chronik.json("table", "list") == [] and topic.tables.files("clicks")
    topic.chronik.run("topic", "truncate", "clicks", "--before-offset", 10, "--yes")
    topic.chronik.run("undo", "purge", "--topic", "clicks", "--yes", timeout=SECONDS)
    assert topic.tables.files("clicks") == set()
    assert len(topic.records()) == 10


def test_after_a_recovery_the_table_follows_the_survivor(clusters, bucket):
    cluster = clusters.start(3)
    survivor = cluster.node(3)
    topic = Topic(cluster, "clicks", 1, place=bucket)
    topic.send(10)
    topic.wait_rows()
    wait_end(survivor, "clicks", 10)
    survivor.kill()
    topic.send(10, value=b"lost")
    topic.wait_rows()
    cluster.kill_all()

    plan = plan_of(documented(survivor, "/var/lib/chronik"))
    assert "Applied" in documented(survivor, "chronik --apply PLAN", plan).stdout
    survivor.start().wait_ready()
    topic.connect(cluster)
    topic.send(5, value=b"new")
    eventually(lambda: tables.row_count(topic.tables.open("clicks")) == 15, "it goes on", SECONDS)
    assert len(topic.assert_equal()) == 15
