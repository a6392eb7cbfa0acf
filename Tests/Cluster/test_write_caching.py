"""Topics with write.caching, beside default ones, while nodes are killed or lose power."""

import random
import subprocess
import threading

from confluent_kafka import Consumer, Producer, TopicPartition

from allowance import Allowance
from broker import ENVIRONMENT
from cluster import SECONDS, eventually, say, stand_alone
from console_api import Caller
from load import create_topic, setting
from sizes import sized
from test_cluster_commands import ask, run
from test_direct_writes import (
    KILLS,
    KILLS_PER_TOPIC,
    PARTITIONS,
    Writer,
    assert_replicas_hold,
    assert_sound,
    choose_victims,
    connect,
    wait_for,
)

CONFIG = {"retention.ms": "-1", "segment.bytes": str(3 << 20)}
CACHED = {**CONFIG, "write.caching": "true"}
SIZES = [100, 100, 100, 8 << 10, 8 << 10, 256 << 10]
# The consumer of a `Stream` creates the offsets topic, and commits nothing.
FEW = ["--set", f"offsets.topic.num.partitions={sized(1, full=50)}"]
SKIPPED = 1_000_000
RISK = "write.caching acknowledges records before they are synced"


def recorded(node, topic):
    """What each partition has recorded, once all have leaders."""

    def read():
        found = node.ask_json("/admin/cluster/cached-writes")["partitions"]
        own = [one for one in found if one["topic"] == topic]
        return all(one["losses"] is not None for one in own) and own

    return eventually(read, f"the leaders of {topic} report")


def wait_more(writers, count):
    goals = [len(writer.acknowledged) + count for writer in writers]
    eventually(
        lambda: all(len(w.acknowledged) >= n for w, n in zip(writers, goals, strict=True)),
        "batches are acknowledged",
    )


def stop_under_load(cluster, topics, stop, victims, rng):
    """Returns the writers, once the victims are back and have caught up."""
    writers = [
        Writer(cluster, topic, partition, rng, SIZES)
        for topic in topics
        for partition in range(PARTITIONS)
    ]
    try:
        for writer in writers:
            writer.start()
        wait_more(writers, rng.randrange(3, 12))
        stop()
        for writer in writers:
            writer.goal = len(writer.acknowledged) + 4
        for node in victims:
            assert_sound(node)
        for node in victims:
            node.start()
        cluster.wait_ready()
        wait_for(writers)
    finally:
        for writer in writers:
            writer.goal = 0
    # A replica has caught up once it has committed an entry of a later term.
    for topic in topics:
        for partition in range(PARTITIONS):
            writer = Writer(cluster, topic, partition, rng, [100])
            writer.goal = 1
            writer.run()
            writers.append(writer)
        cluster.wait_equal(topic, PARTITIONS)
    return writers


def forget_lost(writers, topic, losses):
    """Returns how many acknowledged batches lay in the skipped offsets."""
    lost = 0
    for writer in writers:
        if writer.topic == topic:
            loss = losses[writer.partition]
            skipped = range(loss["first_offset"], loss["next_offset"])
            kept = [pair for pair in writer.acknowledged if pair[0] not in skipped]
            lost += len(writer.acknowledged) - len(kept)
            writer.acknowledged = kept
    return lost


def terminate_all(cluster):
    for node in cluster.nodes:
        node.terminate()


def test_only_a_majoritys_power_cut_loses_cached_batches_and_says_so(cluster_factory, history):
    seed = setting("CHRONIK_SEED", random.randrange(2**32))
    say(f"CHRONIK_SEED={seed}")
    rng = random.Random(seed)
    cluster = cluster_factory(options=["--set", "undo.retention.ms=0"]).start()
    cluster.wait_leader()
    batches = lost = 0
    for first in range(0, KILLS, KILLS_PER_TOPIC):
        topics = synced, cached = f"synced-{first}", f"cached-{first}"
        create_topic(cluster, history, synced, PARTITIONS, config=CONFIG)
        create_topic(cluster, history, cached, PARTITIONS, config=CACHED)
        writers, crashes = [], 0
        if first == 0:
            writers = stop_under_load(
                cluster, topics, lambda: terminate_all(cluster), cluster.nodes, rng
            )
            writers += stop_under_load(cluster, topics, cluster.kill_all, cluster.nodes, rng)
        for number in range(first, min(KILLS, first + KILLS_PER_TOPIC)):
            cluster.wait_healthy()
            victims = choose_victims(number, cluster, cached, rng)
            stop = cluster.cut_power if len(victims) > 1 else victims[0].cut_power
            ended = stop_under_load(cluster, topics, stop, victims, rng)
            writers += ended
            crashes += len(victims) > 1
            losses = recorded(rng.choice(cluster.nodes), cached)
            assert [one["losses"] for one in losses] == [crashes] * PARTITIONS
            if len(victims) > 1:
                lost += forget_lost(writers, cached, losses)
        batches += sum(len(writer.acknowledged) for writer in writers)
        admin = connect(cluster)
        for topic in topics:
            assert_replicas_hold(cluster, topic, [w for w in writers if w.topic == topic], 0)
            admin.delete_topics([topic], operation_timeout=SECONDS)[topic].result(SECONDS)
    say(f"{KILLS} power cuts: {batches} acknowledged batches are on all replicas")
    say(f"{lost} cached batches were lost with all nodes, within the reported offsets")


class Stream(threading.Thread):
    """An idempotent producer and a consumer of one partition, which outlive the nodes."""

    def __init__(self, cluster, topic):
        super().__init__(daemon=True)
        self.topic, self.acknowledged, self.read, self.errors = topic, {}, {}, []
        self.is_producing = self.is_consuming = True
        self.allowance = Allowance(30)
        common = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        common |= {"reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200}
        self.producer = Producer({**common, "enable.idempotence": True})
        self.consumer = Consumer({**common, "group.id": "g", "auto.offset.reset": "latest"})
        self.consumer.assign([TopicPartition(topic, 0, 0)])

    def delivered(self, error, message):
        if error:
            self.errors.append(error)
        else:
            self.acknowledged[message.offset()] = message.value()

    def run(self):
        with self.allowance:
            self.produce_and_consume()

    def produce_and_consume(self):
        number = 0
        while self.is_consuming:
            if self.is_producing and len(self.producer) < 50 and self.allowance.take(0):
                self.producer.produce(self.topic, b"%d" % number, on_delivery=self.delivered)
                number += 1
            self.producer.poll(0)
            for message in self.consumer.consume(100, timeout=0.01):
                if message.error():
                    self.errors.append(message.error())
                else:
                    self.read[message.offset()] = message.value()
        self.consumer.close()

    def wait_read(self, count, first=0):
        self.allowance.grant(count)
        eventually(
            lambda: self.errors or sum(offset >= first for offset in list(self.read)) >= count,
            "the consumer reads on",
        )
        assert not self.errors

    def finish(self):
        self.is_producing = False
        eventually(
            lambda: not len(self.producer) and max(list(self.acknowledged)) in self.read,
            "the consumer is at the end",
        )
        self.is_consuming = False
        self.join(SECONDS)
        assert not self.errors


def test_clients_go_on_after_a_loss_and_operators_learn_of_it(cluster_factory):
    cluster = cluster_factory(options=FEW).start()
    cluster.wait_leader()
    assert RISK in run(cluster, "topic create t -p 1 -c write.caching=true")
    stream = Stream(cluster, "t")
    stream.start()
    stream.wait_read(30)
    assert ask(cluster, "topic describe t")["possible_losses"] == 0
    cluster.cut_power()
    first, second, last = cluster.nodes
    inspect = [first.server, "inspect", "--data-dir", str(first.data_dir)]
    report = subprocess.run(inspect, env=ENVIRONMENT, capture_output=True, text=True, check=True)
    assert "stopped uncleanly with write.caching" in report.stdout

    first.start()
    second.start()
    cluster.wait_ready([first, second])
    eventually(lambda: first.health()["counts"].get("awaits_replicas"), "the health names it")
    said = run(cluster, "cluster health", code=1)
    assert "1 partition waits for all replicas" in said and "--accept-data-loss`: t-0" in said
    [unknown] = first.ask_json("/admin/cluster/cached-writes")["partitions"]
    assert unknown["losses"] is None
    assert "may be lost" in run(cluster, "cluster elect --topic t --dry-run")

    last.start()
    cluster.wait_ready()
    [loss] = recorded(last, "t")
    end = loss["first_offset"]
    assert (loss["losses"], loss["next_offset"]) == (1, end + SKIPPED)
    stream.wait_read(10, first=end + SKIPPED)
    stream.finish()
    assert stream.acknowledged.items() - stream.read.items() <= {
        pair for pair in stream.acknowledged.items() if end <= pair[0] < end + SKIPPED
    }
    described = ask(cluster, "topic describe t")
    assert (described["write_caching"], described["possible_losses"]) == (True, 1)
    assert described["losses"][0]["missing_from"] == end
    for node in cluster.nodes:
        [warning] = [one for one in node.health()["warnings"] if one["kind"] == "cached_write_loss"]
        assert f"t-0 may have lost cached records from offset {end}" in warning["message"]
    cluster.wait_equal("t", 1)
    seconds = first.metric("chronik_cached_write_loss_timestamp_seconds", topic="t")
    assert seconds == loss["time_ms"] // 1000


def test_plans_name_the_risk_and_an_unclean_election_ends_the_wait(cluster_factory):
    cluster = cluster_factory(options=[*FEW, "--set", "admin.console.writers=all"]).start()
    cluster.wait_leader()
    plan = ask(cluster, "topic create t -r 1 -c write.caching=true --dry-run")["plan"]
    assert "it has one replica, so any crash" in plan
    assert "always synced" in run(cluster, "topic create _schemas -c write.caching=true", code=1)
    run(cluster, "topic create t -p 1 -c errors.deadletterqueue.group.enable=true")
    assert "write_caching" not in ask(cluster, "topic describe t")
    refused = run(cluster, "config set --topic t write.caching=true", code=1)
    assert RISK in refused
    assert "Dead letters are synced" in refused
    edit = {"name": "write.caching", "value": "true"}
    change = {"topic": "t", "configuration": [edit], "dry_run": True}
    caller = Caller(cluster.node(1).admin_address)
    assert RISK in caller.request("POST", "/api/v1/topic/configure", change)[1]["warnings"][0]
    assert "not in effect" in run(cluster, "config set --topic t write.caching=true flush.ms=100")
    assert not ask(cluster, "topic describe t")["write_caching"]
    assert RISK in run(cluster, "config unset --topic t flush.ms --yes")

    stream = Stream(cluster, "t")
    stream.start()
    stream.wait_read(30)
    cluster.cut_power()
    stream.is_consuming = False
    for node in cluster.nodes[:2]:
        node.start()
    cluster.wait_ready(cluster.nodes[:2])
    run(cluster, "cluster elect --topic t --accept-data-loss --yes")
    [loss] = recorded(cluster.node(1), "t")
    assert (loss["losses"], loss["next_offset"] - loss["first_offset"]) == (1, SKIPPED)


def test_a_repair_that_replaces_the_wal_names_the_cached_records(cluster_factory):
    cluster = stand_alone(cluster_factory(count=1)).start()
    [node] = cluster.nodes
    run(cluster, "topic create t -p 1 -c write.caching=true")
    stream = Stream(cluster, "t")
    stream.start()
    stream.wait_read(30)
    node.kill()
    stream.is_consuming = False
    oldest = min((node.data_dir / "wal").glob("*.wal"))
    content = bytearray(oldest.read_bytes())
    # In the first record, so that the partition's own records follow the damage.
    content[4096 + 64] ^= 0xFF
    oldest.write_bytes(content)
    repair = [node.server, "repair", "--data-dir", str(node.data_dir)]
    plan = subprocess.run(repair, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    assert "lost: t-0: unknown, any records from offset" in plan.stdout, plan.stdout
