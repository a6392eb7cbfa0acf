"""An undo restores what had reacted to the act, while the consumers keep running."""

import time

import pytest
from confluent_kafka import Consumer, Producer

import group_offsets
import share_groups
from broker import Broker
from command import Chronik
from share_groups import share_consumer, work

SECONDS = 60
SETTINGS = share_groups.SETTINGS | {
    "offsets.topic.num.partitions": 1,
    "log.retention.check.interval.ms": 100,
    "log.cleaner.backoff.ms": 100,
    "group.initial.rebalance.delay.ms": 0,
    "group.consumer.min.heartbeat.interval.ms": 200,
    "group.consumer.heartbeat.interval.ms": 200,
}
CLASSIC = {"heartbeat.interval.ms": 200}
PROTOCOLS = {
    "eager": CLASSIC,
    "cooperative": CLASSIC | {"partition.assignment.strategy": "cooperative-sticky"},
    "static": CLASSIC | {"group.instance.id": "one"},
    "consumer": {"group.protocol": "consumer"},
}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    options = [word for key, value in SETTINGS.items() for word in ("--set", f"{key}={value}")]
    broker = Broker(tmp_path_factory.mktemp("undo") / "data", *options)
    yield broker.start()
    assert broker.stop() == 0, broker.log


@pytest.fixture
def chronik(node):
    return Chronik(CHRONIK_BROKERS=node.address)


def wait_for(condition):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def produce(node, topic, letters, age=0):
    producer = Producer({"bootstrap.servers": node.address})
    for letter in letters:
        producer.produce(topic, letter, timestamp=int((time.time() - age) * 1000))
    assert producer.flush(SECONDS) == 0


def read(chronik, topic):
    return "".join(chronik.run("consume", topic).stdout.split())


def seek(chronik, group, topic, offset):
    chronik.run("group", "seek", group, "-t", topic, "--to-offset", offset, "--yes")


class Members:
    """One group per protocol, each at offset 1 of the topic."""

    def __init__(self, node, chronik, topic):
        self.topic, self.consumers = topic, {}
        common = {
            "bootstrap.servers": node.address,
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 50,
            "fetch.wait.max.ms": 100,
            "log_level": 0,
        }
        for name, config in PROTOCOLS.items():
            group = f"{topic}-{name}"
            seek(chronik, group, topic, 1)
            self.consumers[group] = Consumer(common | config | {"group.id": group})

    def __enter__(self):
        for consumer in self.consumers.values():
            consumer.subscribe([self.topic])
        return self

    def __exit__(self, *_):
        for consumer in self.consumers.values():
            consumer.close()

    def receive(self, letters):
        seen = dict.fromkeys(self.consumers, "")
        deadline = time.monotonic() + SECONDS
        while not all(text.endswith(letters) for text in seen.values()):
            assert time.monotonic() < deadline, seen
            for group, consumer in self.consumers.items():
                records = consumer.consume(10, 0.02)
                seen[group] += "".join(one.value().decode() for one in records if not one.error())
        return set(seen.values())


def test_running_members_read_what_a_shortened_retention_made_them_skip(node, chronik):
    chronik.run("topic", "create", "orders")
    produce(node, "orders", "abc", age=7200)
    members = Members(node, chronik, "orders")
    chronik.run("config", "set", "--topic", "orders", "retention.ms=1h", "--yes")
    wait_for(lambda: read(chronik, "orders") == "")
    chronik.run("config", "set", "--topic", "orders", "retention.ms=30m", "--yes")
    _, first = (act["id"] for act in chronik.json("undo", "list", "--topic", "orders"))
    plan = chronik.run("undo", "topic", "orders", "--dry-run").stdout
    assert f"{first} (shorten_retention, up to 3 records)" in plan
    produce(node, "orders", "de")
    with members:
        assert members.receive("de") == {"de"}
        plan = chronik.run("undo", "topic", "orders", "--act", first, "--yes").stderr
        assert all(f"Group '{group}'" in plan for group in members.consumers)
        assert members.receive("bcde") == {"bcde"}


def test_a_topic_replaces_the_one_that_running_members_read(node, chronik):
    chronik.run("topic", "create", "again")
    produce(node, "again", "abcde")
    members = Members(node, chronik, "again")
    chronik.run("topic", "delete", "again", "--yes")
    chronik.run("topic", "create", "again")
    produce(node, "again", "xyz")
    with members:
        assert members.receive("xyz") == {"xyz"}
        assert "--replace" in chronik.run("undo", "topic", "again", "--yes", code=1).stderr
        plan = chronik.run("undo", "topic", "again", "--replace", "--yes").stderr
        assert "up to 5 records" in plan and "with up to 3 records" in plan
        assert members.receive("bcde") == {"bcde"}
    [act] = chronik.json("undo", "list", "--topic", "again")
    assert (act["kind"], act["principal"]) == ("delete_topic", "User:ANONYMOUS")
    chronik.run("undo", "topic", "again", "--as", "meanwhile", "--yes")
    assert (read(chronik, "again"), read(chronik, "meanwhile")) == ("abcde", "xyz")


def test_positions_can_be_kept_and_a_group_without_members_is_named(node, chronik):
    chronik.run("topic", "create", "cut")
    produce(node, "cut", "abc")
    for flags, position, text in [([], 1, "No member of"), (["--keep-positions"], 3, "read them:")]:
        seek(chronik, "alone", "cut", 1)
        chronik.run("topic", "truncate", "cut", "--before-offset", 2, "--yes")
        seek(chronik, "alone", "cut", 3)
        plan = chronik.run("undo", "topic", "cut", *flags, "--yes").stderr
        assert f"{text} group 'alone'" in plan
        [row] = chronik.json("group", "describe", "alone")["offsets"]
        assert row["committed"] == position


def test_an_undo_that_rewinds_many_groups_keeps_the_list_short(node, chronik):
    groups = [f"many-{number:03}" for number in range(300)]

    def commit(offset):
        for group in groups:
            group_offsets.commit(node.address, group, "many", 0, offset)

    def rewound(*flags):
        acts = chronik.json("undo", "list", *flags)
        return [act for act in acts if act["principal"] == "undo:topic" and act["group"] in groups]

    def in_table(*flags):
        rows = [line.split() for line in chronik.run("undo", "list", *flags).stdout.splitlines()]
        return {word for row in rows if "undo:topic" in row for word in row if word in groups}

    def position(group):
        [row] = chronik.json("group", "describe", group)["offsets"]
        return row["committed"]

    chronik.run("topic", "create", "many")
    produce(node, "many", "abc")
    seek(chronik, groups[0], "many", 1)
    commit(1)
    chronik.run("topic", "truncate", "many", "--before-offset", 2, "--yes")
    commit(3)
    chronik.run("undo", "topic", "many", "--yes")
    assert (len(in_table()), len(in_table("--all")), len(rewound())) == (100, 300, 300)
    assert "--all lists" in chronik.run("undo", "list").stderr
    omitted = min(set(groups) - in_table())
    [act] = rewound("--group", omitted)
    assert position(omitted) == position(groups[-1]) == 1
    chronik.run("undo", "group", omitted, "--act", act["id"], "--yes")
    assert position(omitted) == 3


def test_a_queue_keeps_its_jobs_until_the_act_is_final(node, chronik):
    def seek_to_end(name):
        chronik.run("group", "seek", name, "--share", "-t", name, "--to-end", "--yes")

    for name in ["deleted", "sought", "dropped", "purged"]:
        chronik.run("topic", "create", name, "-c", "retention.ms=60000")
        chronik.run("config", "set", "--group", name, "share.ordering=key", "--yes")
        seek_to_end(name)
        produce(node, name, "abc", age=3600)
    chronik.run("group", "delete", "deleted", "purged", "--yes")
    seek_to_end("sought")
    chronik.run("topic", "delete", "dropped", "--yes")
    chronik.run("undo", "purge", "--group", "purged", "--yes")
    wait_for(lambda: read(chronik, "purged") == "")
    for kind, name in [("group", "deleted"), ("group", "sought"), ("topic", "dropped")]:
        chronik.run("undo", kind, name, "--yes")
        with share_consumer(node.address, name, name) as worker:
            assert [job.value() for job, _ in work(worker, 3)] == [b"a", b"b", b"c"]
    wait_for(lambda: read(chronik, "deleted") == "")

    produce(node, "deleted", "de")
    chronik.run("group", "delete", "deleted", "--yes")
    chronik.run("topic", "truncate", "deleted", "--before-offset", 5, "--yes")
    assert "Up to 2 jobs" in chronik.run("undo", "group", "deleted", "--yes", code=1).stderr


def test_a_queues_undo_names_only_the_jobs_that_were_compacted_after_the_act(chronik):
    chronik.run("topic", "create", "keyed", "-c", "cleanup.policy=compact",
                "-c", "max.compaction.lag.ms=1")
    chronik.run("group", "seek", "late", "--share", "-t", "keyed", "--to-offset", 0, "--yes")
    # Without a queue's settings, the act keeps no jobs.
    chronik.run("group", "delete", "late", "--yes")
    lines = "".join(f'{{"key": "k", "value": "{value}"}}\n' for value in "abc")
    chronik.run("produce", "keyed", "--input", "json", input=lines)
    wait_for(lambda: read(chronik, "keyed") == "c")
    for name in ["late", "new"]:
        chronik.run("config", "set", "--group", name, "share.ordering=key", "--yes")
    refusal = chronik.run("undo", "group", "late", "--yes", code=1).stderr
    assert "Up to 3 jobs of topic 'keyed': compaction" in refusal

    chronik.run("group", "seek", "new", "--share", "-t", "keyed", "--to-offset", 0, "--yes")
    chronik.run("group", "delete", "new", "--yes")
    chronik.run("undo", "group", "new", "--yes")
