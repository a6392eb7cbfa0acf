"""`chronik group`, checked with librdkafka; and what listing many topics and groups costs."""

import collections
import re
import time
import urllib.request

import pytest
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer
from confluent_kafka.admin import AdminClient

from command import Chronik
from raw_requests import RawClient, array, first_partition_error, frame, pack, string

SECONDS = 60


@pytest.fixture(scope="module")
def chronik(broker):
    """With a topic `events` whose two partitions have records 0 to 9, of the times 1 s to 10 s."""
    chronik = Chronik(CHRONIK_BROKERS=broker.address)
    chronik.run("topic", "create", "events", "-p", 2, "-c", "retention.ms=-1")
    producer = Producer({"bootstrap.servers": broker.address})
    for number in range(20):
        producer.produce("events", b"v", partition=number % 2, timestamp=1000 * (number // 2 + 1))
    assert producer.flush(SECONDS) == 0
    return chronik


@pytest.fixture(scope="module")
def committed(broker):
    admin = AdminClient({"bootstrap.servers": broker.address})

    def read(group):
        futures = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
        return {p.partition: p.offset for p in futures[group].result(SECONDS).topic_partitions}

    return read


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_is_shown_and_changed_only_once_it_has_stopped(
    broker, chronik, committed, protocol
):
    group = f"live-{protocol}"
    chronik.run("group", "seek", group, "--topic", "events:0", "--to-offset", 7, "--yes")
    settings = {"group.id": group, "group.protocol": protocol, "client.id": "reader"}
    with Consumer(
        settings | {"bootstrap.servers": broker.address, "enable.auto.commit": False}
    ) as consumer:
        consumer.subscribe(["events"])
        assert consumer.poll(SECONDS).offset() == 7

        described = chronik.json("group", "describe", group)
        assert (described["protocol"], described["coordinator"]) == (protocol, 1)
        (member,) = described["members"]
        assert member["member"] == consumer.memberid()
        assert member["partitions"] == [{"topic": "events", "partitions": [0, 1]}]
        lag = chronik.json("group", "lag", group)
        assert [(r["committed"], r["end"], r["lag"], r["client"]) for r in lag] == [
            (7, 10, 3, "reader"),
            (None, 10, None, "reader"),
        ]
        (row,) = [row for row in chronik.json("group", "list") if row["group"] == group]
        assert (row["protocol"], row["members"], row["topics"], row["lag"]) == (protocol, 1, 1, 3)

        for words in (["seek", group, "--to-start"], ["delete", group]):
            done = chronik.run("group", *words, "--yes", code=1)
            assert "is active, with 1 member" in done.stderr and "stop" in done.stderr
        assert committed(group) == {0: 7}
    chronik.run("group", "seek", group, "--to-start", "--yes")
    assert committed(group) == {0: 0}
    assert "--yes" in chronik.run("group", "delete", group, code=1).stderr
    done = chronik.run("group", "delete", group, "unknown", "--yes", code=1)
    assert done.stdout == f"Deleted group {group}.\n"
    assert "group unknown: GROUP_ID_NOT_FOUND" in done.stderr
    assert committed(group) == {}


def test_seek_reaches_every_kind_of_target(chronik, committed):
    for words, offsets in [
        (["--to-end", "--topic", "events"], {0: 10, 1: 10}),
        (["--shift", -3], {0: 7, 1: 7}),
        (["--to-offset", 2, "--topic", "events:1"], {0: 7, 1: 2}),
        (["--shift", 5], {0: 10, 1: 7}),
        (["--to-time", "1970-01-01T00:00:04.5Z"], {0: 4, 1: 4}),
        (["--to-time", "1h"], {0: 10, 1: 10}),
        (["--to-start"], {0: 0, 1: 0}),
    ]:
        rows = chronik.json("group", "seek", "moved", *words, "--yes")
        assert committed("moved") == offsets, words
        assert all(row["offset"] == offsets[row["partition"]] == 10 - row["lag"] for row in rows)


def test_a_seek_that_is_wrong_or_unconfirmed_changes_nothing(chronik, committed):
    seek = ["group", "seek", "still"]
    assert "GROUP_ID_NOT_FOUND" in chronik.run(*seek, "--to-end", "--yes", code=1).stderr
    chronik.run(*seek, "--to-offset", 4, "--topic", "events:0", "--yes")
    assert chronik.json(*seek, "--to-end", "--dry-run")["steps"] == [
        {"topic": "events", "partition": 0, "old_offset": 4, "offset": 10, "lag": 0}
    ]
    for words, code, text in [
        (["--to-end"], 1, "--yes"),
        (["--shift", 1, "-t", "events", "-y"], 1, "no offset to shift in partition events-1"),
        (["--to-end", "-t", "events", "-t", "none", "-y"], 1, "topic none: UNKNOWN_TOPIC"),
        (["--to-end", "-t", "events:0,2", "-y"], 1, "no partition 2"),
        (["--to-end", "--to-start", "-y"], 64, "exactly one of"),
    ]:
        assert text in chronik.run(*seek, *words, code=code).stderr
    assert committed("still") == {0: 4}


def test_a_group_id_stays_text(chronik, committed):
    group = "\x1b[2J\x1b]0;title\x07 e\u0301 שלום"
    outputs = [
        chronik.run("group", "seek", group, "-t", "events:0", "--to-offset", 1, "--yes"),
        chronik.run("group", "list"),
        chronik.run("group", "lag"),
        chronik.run("group", "describe", group),
        chronik.run("group", "describe", group + "?", code=1),
    ]
    for done in outputs:
        text = done.stdout + done.stderr
        assert "\x1b" not in text and "\x07" not in text and "e\u0301 שלום" in text
    assert committed(group) == {0: 1}
    assert chronik.json("group", "describe", group)["group"] == group


def requests(broker):
    with urllib.request.urlopen(f"http://{broker.admin_address}/metrics") as response:
        text = response.read().decode()
    pattern = r'chronik_request_latency_seconds_count\{api="(\w+)"\} (\d+)'
    return collections.Counter({api.lower(): int(n) for api, n in re.findall(pattern, text)})


def create_groups(broker, chronik, count, topics, partitions):
    """Each group has offset 0 in the partitions of one topic."""
    chronik.run("group", "describe", "creates-the-offsets-topic", code=1)
    offsets = array(pack("iq", index, 0) + string("") for index in range(partitions))
    deadline = time.monotonic() + SECONDS
    with RawClient(broker) as client:
        for number in range(count):
            head = string(f"group-{number}") + pack("i", -1) + string("") + pack("q", -1)
            commit = frame(8, 2, head + array([string(topics[number % len(topics)]) + offsets]))
            # Until its coordinator has loaded.
            while (error := first_partition_error(client.ask(commit))) != 0:
                assert error in (14, 15, 16) and time.monotonic() < deadline


def test_requests_do_not_grow_with_topics_and_groups(own_broker):
    chronik = Chronik(CHRONIK_BROKERS=own_broker.address)
    topics = [f"topic-{number}" for number in range(430)]

    def cost(*words):
        before = requests(own_broker)
        assert len(chronik.json(*words)) == len(topics)
        return requests(own_broker) - before

    assert cost("topic", "create", "-p", 1, *topics)["createtopics"] == 9
    create_groups(own_broker, chronik, len(topics), topics, 1)
    # Each partition has elected its leader, so that nothing below is retried.
    chronik.run("txn", "hanging")
    assert cost("topic", "list") == {
        "apiversions": 1, "describecluster": 1, "metadata": 2, "describelogdirs": 1}
    once = ["apiversions", "listgroups", "findcoordinator", "consumergroupdescribe"]
    once += ["describecluster", "describegroups", "offsetfetch"]
    # The starts and the ends of all partitions.
    assert cost("group", "list") == dict.fromkeys(once, 1) | {"metadata": 2, "listoffsets": 2}


@pytest.mark.timing
def test_ten_thousand_topics_and_a_thousand_groups_are_listed_in_a_second(own_broker):
    chronik = Chronik(CHRONIK_BROKERS=own_broker.address)
    topics = [f"topic-{number}" for number in range(10_000)]
    chronik.run("topic", "create", "-p", 1, *topics[10:], timeout=600)
    chronik.run("topic", "create", "-p", 10, *topics[:10])
    create_groups(own_broker, chronik, 1_000, topics[:10], 10)
    medians = []
    for command, rows in [("topic list", 10_000), ("group list", 1_000), ("group lag", 10_000)]:
        times = []
        for _ in range(5):
            start = time.monotonic()
            done = chronik.run(*command.split())
            times.append(time.monotonic() - start)
            assert done.stdout.count("\n") == rows + 1
        medians.append(sorted(times)[2])
        print(f"chronik {command}: {rows} rows in {medians[-1]:.3f} s, the median of 5")
    assert max(medians) < 1
