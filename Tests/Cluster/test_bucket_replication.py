"""Replication through the bucket spares the links between racks, and never depends on the store."""

import concurrent.futures
import contextlib
import pathlib
import re
import threading
import time

import pytest
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

import record_batches
import s3_proxy as faults
from cluster import eventually, say
from s3_servers import Bucket
from sizes import sized
from tiering import KIB, MIB, SECONDS
from zones import BYTES, OBJECTS, SteadyRecords, Zones, check_traffic, running

pytestmark = [pytest.mark.object_storage, pytest.mark.xdist_group("bucket-replication")]

PARTITIONS = sized(6, full=100)
# Bytes a second, for all three nodes. The second is enough to outweigh their heartbeats. Twice the
# full rate saturates two slow cores, and then the store times out; test_bucket_latency.py has it.
RATE, MEASURED_RATE = sized((384 * KIB, 3 * MIB), full=(12 * MIB, 12 * MIB))
# Beyond what it can have in flight, an idempotent librdkafka producer spins and starves the nodes.
IDEMPOTENT_RATE = sized(RATE, full=6 * MIB)
# Bytes a second: 32 and 100 Mbit/s.
SLOW_LINK = sized(4_000_000, full=12_500_000)
MEMORY = sized(128 * MIB, full=256 * MIB)
SMALL_SETTINGS = {
    "replication.bucket.min.bytes": "8KiB",
    "replication.bucket.sweep.ms": "2s",
    "wal.total.bytes": "32MiB",
    "wal.file.bytes": "4MiB",
}
SETTINGS = {"memory.bytes": MEMORY} | sized(SMALL_SETTINGS, full={})
# How long the load continues in each state of a test.
STATE_SECONDS = sized(0.5, full=10)
SWEEP_SECONDS = sized(30, full=300)


@pytest.fixture(scope="module")
def shared_zones(tmp_path_factory, s3_endpoint):
    with running(tmp_path_factory.mktemp("zones"), s3_endpoint, SETTINGS) as zones:
        yield zones


@pytest.fixture
def zones(shared_zones, topic):
    """The cluster, with the test's topic."""
    zones = shared_zones
    zones.create(topic, PARTITIONS)
    yield zones
    zones.launch(*zones.others(*zones.up))
    zones.delete(topic)


@pytest.fixture
def patient_zones(tmp_path, s3_endpoint, topic):
    """Beside other tests the store can take seconds, which must not count as its failure here.

    The full size has the machine to itself, and keeps the default timeout.
    """
    patience = {"replication.bucket.timeout.ms": "10s", "memory.bytes": 4 * MEMORY}
    with running(tmp_path, s3_endpoint, SETTINGS | sized(patience, full={})) as zones:
        zones.create(topic, PARTITIONS)
        yield zones


@pytest.fixture
def records(zones, topic):
    return SteadyRecords(zones, topic, PARTITIONS, IDEMPOTENT_RATE)


def warns(node):
    warnings = node.health()["warnings"]
    return [warning["message"] for warning in warnings if warning["kind"] == "bucket_replication"]


def wait_for_empty_bucket(zones):
    began = time.monotonic()
    while left := zones.bucket.sizes(OBJECTS):
        assert time.monotonic() < began + SWEEP_SECONDS, f"{len(left)} objects are left"
        time.sleep(SWEEP_SECONDS / 60)
    say(f"the objects were gone after {time.monotonic() - began:.0f} s")


def check_memory(zones):
    for node in zones.nodes:
        status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
        peak = int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024
        say(f"{node} has had {peak >> 20} MiB")
        assert peak < 2 * MEMORY


@contextlib.contextmanager
def undisturbed(zones):
    """No election happens, no replica leaves the in-sync set, and memory stays in its budget."""

    def elections():
        return [node.metric("raft_leader_elections_total") for node in zones.nodes]

    def view(node):
        known = node.metadata().partitions
        return {place: (one.leader, one.epoch, len(one.in_sync)) for place, one in known.items()}

    def watch():
        sampled = 0
        while not done.wait(0.2):
            for node in zones.nodes:
                assert view(node) == first, f"as {node} sees it"
            if time.monotonic() > sampled + 2:
                sampled = time.monotonic()
                held.extend(node.metric("chronik_memory_held_bytes") for node in zones.nodes)

    done, first, before = threading.Event(), view(zones.node(1)), elections()
    held = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        watcher = pool.submit(watch)
        try:
            yield
        finally:
            done.set()
        watcher.result()
    assert elections() == before
    say(f"a node has held {max(held) / MIB:.0f} MiB")
    assert max(held) <= MEMORY


def test_an_idle_or_trickling_topic_makes_no_object(zones, topic):
    before, batch = zones.puts(), record_batches.encode(0, [bytes(1000)])
    for partition in range(3):
        with zones.wait_leader(topic, partition).reader() as leader:
            for offset in range(sized(5, full=100)):
                assert leader.produce(topic, partition, batch) == (0, offset)
                time.sleep(0.1)
    zones.wait_equal(topic, PARTITIONS)
    assert zones.puts() == before


@pytest.mark.tour("Replication can avoid the charge for zones")
def test_the_bytes_go_through_few_encrypted_objects_which_are_then_deleted(patient_zones, topic):
    zones = patient_zones
    # An idempotent producer would wait for each acknowledgement, and so leave windows empty.
    records = SteadyRecords(zones, topic, PARTITIONS, MEASURED_RATE, is_idempotent=False)
    in_the_clear = []

    def inspect(request, forward):
        in_the_clear.append(records.MARK in request.body)
        return forward(request)

    with zones.each_proxy(lambda proxy: proxy.inject(inspect, "put")), undisturbed(zones), records:
        zones.wait_for_bucket()
        records.go_on(STATE_SECONDS)
        before, bytes_before = zones.traffic(), records.acknowledged_bytes
        records.go_on(sized(2, full=60))
        after, bytes_after = zones.traffic(), records.acknowledged_bytes

    check_traffic(before, after, bytes_after - bytes_before)
    assert in_the_clear and not any(in_the_clear)
    assert warns(zones.node(1)) == []
    wait_for_empty_bucket(zones)
    records.verify_replicas(zones)
    check_memory(zones)


def after_each_put(change):
    """Changes each object in the store itself, before its writer hears that it is there."""

    def begin(zones, proxy):
        def fault(request, forward):
            response = forward(request)
            change(zones.bucket, zones.key(request.path), request.body)
            return response

        return proxy.inject(fault, "put", key=f"/{OBJECTS}")

    return begin


TROUBLES = {
    "stopped": lambda zones, proxy: proxy.down(),
    "hanging": lambda zones, proxy: proxy.inject(faults.Stall()),
    "hanging-gets": lambda zones, proxy: proxy.inject(faults.Stall(), "get"),
    "deleted": after_each_put(lambda bucket, key, body: bucket.delete(key)),
    "altered": after_each_put(lambda bucket, key, body: bucket.put(key, faults.flip_a_bit(body))),
}


@pytest.mark.parametrize("trouble", sized(["hanging"], full=list(TROUBLES)))
def test_a_failing_store_costs_no_record_and_no_election(zones, topic, trouble):
    # Without idempotence, a retry after an error would show as a duplicate.
    records = SteadyRecords(zones, topic, PARTITIONS, RATE, is_idempotent=False)

    def is_all_in_the_bucket():
        before = zones.total(BYTES, path="fallback")
        records.go_on(STATE_SECONDS)
        return zones.total(BYTES, path="fallback") == before

    with undisturbed(zones), records:
        zones.wait_for_bucket()
        with zones.each_proxy(lambda proxy: TROUBLES[trouble](zones, proxy)):
            eventually(lambda: warns(zones.node(1)), "the health warns", SECONDS)
            records.go_on(sized(1, full=30))
        zones.wait_for_bucket()
        eventually(is_all_in_the_bucket, "no more bytes fall back", SECONDS)
    records.verify_replicas(zones)
    check_memory(zones)
    eventually(lambda: not warns(zones.node(1)), "the warning ends", SECONDS)


@pytest.mark.parametrize("trouble", sized(["hanging"], full=["stopped", "hanging"]))
@pytest.mark.usefixtures("needs_namespace")
def test_a_fallback_on_a_slow_link_causes_no_election(
    zones: Zones, topic: str, trouble: str
) -> None:
    # A node receives two thirds of the load, which so fills two thirds of its link.
    records = SteadyRecords(zones, topic, PARTITIONS, SLOW_LINK, is_idempotent=False)
    with zones.slow_links(SLOW_LINK), undisturbed(zones), records:
        zones.wait_for_bucket()
        records.go_on(sized(0.5, full=3))
        with zones.each_proxy(lambda proxy: TROUBLES[trouble](zones, proxy)):
            # At full size, the nodes also try the store again twice.
            records.go_on(sized(3, full=20))
            assert all(map(warns, zones.nodes))
        zones.wait_for_bucket()
    records.verify_replicas(zones)


def test_a_throttled_request_is_repeated(zones: Zones, records: SteadyRecords) -> None:
    def throttle(proxy: faults.FaultProxy, operation: str) -> None:
        def is_repeated() -> bool:
            log = [entry for entry in list(proxy.log)[start:] if entry.operation == operation]
            refused = {entry.path for entry in log if entry.status == 503}
            return any(entry.path in refused and entry.status in (200, 206) for entry in log)

        start = len(proxy.log)
        with proxy.inject(faults.SLOW_DOWN, operation, key=f"/{OBJECTS}", times=1):
            eventually(is_repeated, f"the {operation} is repeated", SECONDS)

    with records:
        zones.wait_for_bucket()
        for operation in ("put", "get"):
            throttle(zones.proxies[0], operation)
    records.verify_replicas(zones)


def test_a_bucket_with_versions_is_named_until_replication_has_its_own(
    tmp_path: pathlib.Path, s3_endpoint: str, topic: str
) -> None:
    with running(tmp_path, s3_endpoint, SETTINGS | SMALL_SETTINGS) as zones:
        shared, node = zones.bucket, zones.node(1)
        shared.client.put_bucket_versioning(
            Bucket=shared.name, VersioningConfiguration={"Status": "Enabled"}
        )
        zones.create(topic, 3)
        with SteadyRecords(zones, topic, 3, 384 * KIB):
            zones.wait_for_bucket()
            assert any(re.search("versions.*replication.bucket.url", text) for text in warns(node))
        zones.kill_all()

        own = Bucket(s3_endpoint, f"{shared.name}-own")
        zones.options += ["--set", f"replication.bucket.url={own.url}"]
        zones.options += ["--set", "replication.bucket.timeout.ms=1500"]
        zones.launch(*zones.nodes).wait_healthy()
        before = shared.sizes(OBJECTS).keys()
        with SteadyRecords(zones, topic, 3, 384 * KIB):
            zones.wait_for_bucket()
            assert own.sizes(OBJECTS) and shared.sizes(OBJECTS).keys() <= before
            assert not any("versions" in text for text in warns(node))
            with zones.each_proxy(lambda proxy: proxy.inject(faults.Stall(), "put")):
                eventually(lambda: "more than 1500 ms" in str(warns(node)), "it times out", SECONDS)
        wait_for_empty_bucket(zones)
        eventually(lambda: not own.sizes(OBJECTS), "its own bucket is swept", SECONDS)


def test_the_path_changes_under_load(zones, records, topic):
    def set_path(path):
        entry = ConfigEntry("replication.path", path, incremental_operation=AlterConfigOpType.SET)
        resource, admin = ConfigResource("topic", topic, incremental_configs=[entry]), zones.admin()
        admin.incremental_alter_configs([resource])[resource].result(SECONDS)

    def makes_no_object():
        before = zones.puts()
        records.go_on(STATE_SECONDS)
        return zones.puts() == before

    with undisturbed(zones), records:
        zones.wait_for_bucket()
        set_path("direct")
        eventually(makes_no_object, "the nodes leave the bucket alone", SECONDS)
        set_path("bucket")
        zones.wait_for_bucket()
    records.verify_replicas(zones)


def test_leadership_is_transferred_and_a_node_stops_without_a_failed_record(zones, records, topic):
    with records:
        zones.wait_for_bucket()
        for partition in range(sized(2, full=20)):
            leader = zones.wait_leader(topic, partition)
            status, body = leader.transfer(topic, partition, zones.others(leader)[0])
            assert status == 200, body
        stopped = zones.wait_leader(topic, PARTITIONS - 1)
        assert stopped.terminate() == 0
        zones.wait_for_bucket(zones.up)
        records.go_on(STATE_SECONDS)
        zones.launch(stopped)
        records.go_on(STATE_SECONDS)
    records.verify_replicas(zones)


def test_two_disks_have_every_acknowledged_record_without_the_bucket(zones, records):
    with records:
        zones.wait_for_bucket()
        records.go_on(STATE_SECONDS)
        zones.kill_all()
        for key in zones.bucket.sizes(OBJECTS):
            zones.bucket.delete(key)
        # The records that node 1 has acknowledged must now come from its followers.
        zones.launch(zones.node(2), zones.node(3))
        records.go_on(STATE_SECONDS)
    records.verify(zones)
    records.verify_replicas(zones.launch(zones.node(1)))


def test_the_objects_of_a_killed_node_are_deleted(zones, records):
    # It is also the node that deletes objects.
    killed = zones.wait_leader()
    with records:
        zones.wait_for_bucket()
        killed.kill()
        log = zones.proxies[killed.number - 1].log
        written = {zones.key(entry.path) for entry in log if entry.operation == "put"}
        assert written & zones.bucket.sizes(OBJECTS).keys()
    wait_for_empty_bucket(zones)
    records.verify_replicas(zones.launch(killed))
