"""The commands of docs/operate/recovery.md, on clusters that have lost a majority."""

import hashlib
import pathlib
import re
import shutil
import struct
import subprocess
import types

from confluent_kafka.admin import AdminClient, NewTopic

import group_offsets
import record_batches
from broker import ENVIRONMENT, SERVER
from cluster import eventually
from kafka_wire import Fields
from test_membership import members, newcomer, wait_voters

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/operate/recovery.md"
OFFSET_OUT_OF_RANGE, INIT_PRODUCER_ID, OFFSET_FOR_LEADER_EPOCH = 1, 22, 23


def documented(node, ending, plan="", extra=()):
    """Runs the page's command that ends so, for this node."""
    lines = re.findall(r"^chronik-server (recover .*)$", PAGE.read_text(), re.MULTILINE)
    (line,) = [line for line in lines if line.endswith(ending)]
    line = line.replace("/var/lib/chronik", str(node.data_dir)).replace("PLAN", plan)
    line = line.replace("--save node1", f"--save node{node.number}")
    return subprocess.run([SERVER, *line.split(), *extra], cwd=node.cluster.directory,
                          env=ENVIRONMENT, capture_output=True, text=True, timeout=60)


def plan_of(result):
    assert result.returncode == 0, result.stderr
    return re.search(r"--apply (\w+)", result.stdout).group(1)


def create(cluster, **placements):
    client = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    new = [NewTopic(name, 1, replica_assignment=[nodes]) for name, nodes in placements.items()]
    for made in client.create_topics(new, operation_timeout=30).values():
        made.result(30)


def produce(cluster, topic, *values):
    def acknowledged():
        with cluster.wait_leader(topic).reader() as reader:
            error, base = reader.produce(topic, 0, record_batches.encode(0, values))
        return error == 0 and [base]

    return eventually(acknowledged, f"{topic} takes a batch")[0]


def wait_end(node, topic, end):
    def reached():
        with node.reader() as reader:
            return reader.watermarks(topic, 0)[2] == end

    eventually(reached, f"{node} has {topic} up to {end}")


def values(node, topic):
    with node.reader() as reader:
        batches = map(record_batches.parse, reader.read_all(topic, 0)[2])
    return [value for batch in batches for _, _, value in record_batches.read_records(batch)]


def producer_id(node):
    with node.reader() as reader:
        answer = reader.call(INIT_PRODUCER_ID, 0, struct.pack(">hi", -1, 0))
    _, error, found = Fields(answer).take("ihq")
    assert error == 0
    return found


def end_of_epoch(node, topic, epoch):
    """What a consumer asks after a leader change, to find a truncation."""
    body = struct.pack(">ih", 1, len(topic)) + topic.encode()
    body += struct.pack(">iiii", 1, 0, -1, epoch)
    with node.reader() as reader:
        answer = reader.call(OFFSET_FOR_LEADER_EPOCH, 2, body)
    error, _, _, end = struct.unpack(">hiiq", answer[-18:])
    assert error == 0
    return end


def digest(directory):
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in files}


def test_one_survivor_of_three_leads_and_new_nodes_join(cluster_factory):
    cluster = cluster_factory(options=["--set", "wal.file.bytes=1MiB"]).start()
    survivor, *lost = cluster.nodes
    create(cluster, orders=[2, 3, 1], elsewhere=[2, 3])
    produce(cluster, "orders", b"a", b"b")
    produce(cluster, "elsewhere", b"x")
    wait_end(survivor, "orders", 2)
    survivor.kill()
    # The survivor knows nothing of these.
    produce(cluster, "orders", b"c")
    old_epoch = lost[0].named_leader("orders")[1]
    old_producers = [producer_id(node) for node in lost]
    cluster.kill_all()

    before = digest(survivor.data_dir)
    shown = documented(survivor, "/var/lib/chronik")
    plan = plan_of(shown)
    assert re.search(r"orders-0 +may lack records: node 1 has it up to offset 2", shown.stdout)
    assert re.search(r"elsewhere-0 +LOST", shown.stdout)
    sample = re.search(r"^Plan .*?```", PAGE.read_text(), re.M | re.S)[0]
    for label in re.findall(r"^[A-Z][a-zA-Z ]+[:.]", sample, re.M):
        assert label in shown.stdout
    assert documented(survivor, "chronik --apply PLAN", "00000000").returncode == 1
    assert digest(survivor.data_dir) == before
    assert "Applied" in documented(survivor, "chronik --apply PLAN", plan).stdout
    assert "already applied" in documented(survivor, "chronik --apply PLAN", plan).stdout

    survivor.start().wait_ready()
    wait_end(cluster.wait_leader("orders"), "orders", 2)
    assert survivor.named_leader("orders")[1] > old_epoch + 1000
    assert producer_id(survivor) > max(old_producers) + 1000
    with survivor.reader() as reader:
        assert reader.fetch("orders", 0, 3).error == OFFSET_OUT_OF_RANGE
    assert produce(cluster, "orders", b"d", b"e") == 2
    assert end_of_epoch(survivor, "orders", old_epoch) == 2

    # Together they are a majority of the old cluster.
    for node in lost:
        node.start()
    for node in lost:
        node.wait_exit()
        assert "was removed from the cluster" in node.log()
    assert list(members(survivor)) == [1]

    new = [newcomer(cluster, n, survivor.raft_address, f"new{n}").start() for n in (2, 3)]
    cluster.wait_ready(new)
    wait_voters([survivor, *new])
    survivor.kill()
    survivor.start().wait_ready()
    wait_end(survivor, "orders", 4)
    assert values(survivor, "orders") == [b"a", b"b", b"d", b"e"]
    assert all(node.partitions()["elsewhere", 0]["leader"] is None for node in [survivor, *new])


def test_an_offset_beyond_a_recovered_log_goes_back_to_its_end(cluster_factory):
    settings = ["offsets.topic.num.partitions=1", "wal.file.bytes=1MiB"]
    cluster = cluster_factory(count=2, options=[w for s in settings for w in ("--set", s)]).start()
    survivor = cluster.node(1)
    create(cluster, both=[1, 2], elsewhere=[2])
    for topic in "both", "elsewhere":
        produce(cluster, topic, b"a", b"b")
    for group, topic, offset in [("g", "both", 1), ("g", "elsewhere", 2), ("ahead", "both", 3)]:
        group_offsets.commit(survivor.address, group, topic, 0, offset)
    cluster.kill_all()

    reset = ["--reset-lost-partitions"]
    plan = plan_of(documented(survivor, "/var/lib/chronik", extra=reset))
    assert "Applied" in documented(survivor, "chronik --apply PLAN", plan, reset).stdout
    survivor.start().wait_ready()
    assert group_offsets.committed(survivor.address, "g") == {
        "both-0": [1, ""],
        "elsewhere-0": [0, ""],
    }
    assert group_offsets.committed(survivor.address, "ahead") == {"both-0": [2, ""]}


def test_two_survivors_of_five_keep_the_longest_log_of_each_partition(cluster_factory):
    cluster = cluster_factory(count=5).start()
    first, second = survivors = cluster.nodes[:2]
    create(cluster, shared=[1, 2, 3], own=[1, 4, 5], elsewhere=[3, 4, 5])
    for topic in "shared", "own", "elsewhere":
        produce(cluster, topic, b"a")
    wait_end(first, "own", 1)
    assert first.terminate() == 0
    # Written directly: only a segment has it, beyond the checkpoint.
    large = b"b" * 900_000
    produce(cluster, "shared", large)
    cluster.kill_all()

    for node in survivors:
        assert documented(node, "--save node1.state").returncode == 0
    reset = ["--reset-lost-partitions"]
    shown = [documented(node, "node2.state", extra=reset) for node in survivors]
    assert shown[0].stdout == shown[1].stdout
    assert re.search(r"shared-0 +complete: node 2 has it up to offset 2", shown[0].stdout)
    for node in survivors:
        assert "Applied" in documented(node, "state --apply PLAN", plan_of(shown[0]), reset).stdout

    for node in survivors:
        node.start()
    cluster.wait_ready(survivors)
    wait_voters(survivors)
    assert produce(cluster, "shared", b"c") == 2
    wait_end(first, "shared", 3)
    assert values(first, "shared") == [b"a", large, b"c"]
    assert produce(cluster, "own", b"b") == 1
    assert produce(cluster, "elsewhere", b"anew") == 0


def test_of_two_logs_that_end_alike_the_intact_one_is_kept(cluster_factory):
    cluster = cluster_factory(count=4).start()
    survivors, lost = cluster.nodes[:2], cluster.nodes[2:]
    create(cluster, orders=[3, 4, 1, 2])
    produce(cluster, "orders", b"precious")
    for node in survivors:
        wait_end(node, "orders", 1)
    # Without a majority no election adds an entry.
    for node in lost:
        node.kill()
    assert cluster.close()
    (segment,) = survivors[0].data_dir.glob("topics/orders-0/*.log")
    segment.write_bytes(segment.read_bytes().replace(b"precious", b"previous"))

    for node in survivors:
        assert documented(node, "--save node1.state").returncode == 0
    assert re.search(r"orders-0 .*node 2 has it", documented(survivors[0], "node2.state").stdout)


def test_a_replica_that_abstains_does_not_make_a_partition_complete(cluster_factory):
    cluster = cluster_factory(options=["--set", "wal.file.bytes=1MiB"]).start()
    behind, damaged, _ = cluster.nodes
    create(cluster, orders=[3, 2, 1])
    produce(cluster, "orders", b"a")
    for node in behind, damaged:
        wait_end(node, "orders", 1)
    # A clean stop stores the topic as committed, so the node starts its replica without a leader.
    assert damaged.terminate() == 0
    damaged.start().wait_ready()
    behind.kill()
    produce(cluster, "orders", b"precious")
    produce(cluster, "orders", b"behind the damage")
    cluster.kill_all()
    for path in damaged.data_dir.glob("wal/*.wal"):
        path.write_bytes(path.read_bytes().replace(b"precious", b"previous"))
    assert documented(behind, "--save node1.state").returncode == 0

    damaged.start()
    copy = types.SimpleNamespace(number=2, cluster=cluster, data_dir=cluster.directory / "copy")

    def outcome_once_the_log_is_cut():
        """From then on only its abstention says that the replica had more."""
        shutil.rmtree(copy.data_dir, ignore_errors=True)
        damaged.pause()
        try:
            shutil.copytree(damaged.data_dir, copy.data_dir)
        finally:
            damaged.resume()
        assert documented(copy, "--save node1.state").returncode == 0
        plan = documented(behind, "node2.state").stdout
        return re.search(r"orders-0 +(.*): node . has it up to offset 1", plan)

    assert eventually(outcome_once_the_log_is_cut, "the log is cut")[1] == "may lack records"
