"""`chronik` and `chronik-bench` with share groups, and sending dead letters back."""

import json
import os
import pathlib
import signal
import subprocess

import pytest
from confluent_kafka import Producer

import share_groups
from broker import ENVIRONMENT, SERVER, Broker
from command import Chronik

SECONDS = 60


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("data"), *share_groups.OPTIONS).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture(scope="module")
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def fill_queue(chronik, name, records):
    """A topic with the records 0, 1 and so on, and a share group of its name at its start."""
    chronik.run("topic", "create", name)
    chronik.run("produce", name, input="".join(f"{n}\n" for n in range(records)))
    chronik.run("group", "seek", name, "--share", "--topic", name, "--to-start", "--yes")


def take(chronik, name, *words):
    return chronik.run("consume", name, "--share-group", name, *words).stdout.split()


def test_a_share_consumer_accepts_exactly_what_it_prints(chronik):
    fill_queue(chronik, "jobs", 10)
    chronik.run("config", "set", "--group", "jobs", "share.delivery.count.limit=2")
    # Records that were acquired without being printed would reach the limit, and be lost.
    assert [take(chronik, "jobs", "--count", 2) for _ in range(3)] == [
        ["0", "1"], ["2", "3"], ["4", "5"]]
    (row,) = [row for row in chronik.json("group", "list") if row["group"] == "jobs"]
    assert (row["protocol"], row["members"], row["topics"], row["lag"]) == ("share", 0, 1, 4)
    assert take(chronik, "jobs") == ["6", "7", "8", "9"]

    assert chronik.json("group", "seek", "jobs", "--shift", -3, "--yes")[0]["offset"] == 7
    assert take(chronik, "jobs", "--count", 3) == ["7", "8", "9"]
    assert chronik.json("group", "delete", "jobs", "--dry-run")["steps"] == [
        {"group": "jobs", "offsets": 1, "topics": ["jobs"]}]
    chronik.run("group", "delete", "jobs", "--yes")
    assert "GROUP_ID_NOT_FOUND" in chronik.run("group", "describe", "jobs", code=1).stderr


def test_our_own_clients_get_the_start_in_a_partition_that_never_had_a_record(chronik):
    """Kafka's clients get none. A link that got none would let its standby skip the first jobs."""
    fill_queue(chronik, "empty", 0)
    offsets = chronik.json("group", "describe", "empty")["offsets"]
    assert [entry["start"] for entry in offsets] == [0]


def test_an_interrupted_share_consumer_has_accepted_its_output_and_left(chronik):
    fill_queue(chronik, "followed", 3)
    with chronik.start("consume", "followed", "--share-group", "followed", "--follow") as process:
        try:
            assert [process.stdout.readline() for _ in range(3)] == ["0\n", "1\n", "2\n"]
            done = chronik.run("group", "seek", "followed", "--to-start", "--yes", code=1)
            assert "is active, with 1 member" in done.stderr
        finally:
            process.send_signal(signal.SIGINT)
        assert process.wait(SECONDS) == 130
    described = chronik.json("group", "describe", "followed")
    assert (described["members"], described["lag"], described["in_flight"]) == ([], 0, 0)


def test_options_that_do_not_fit_a_share_group_are_refused(chronik):
    chronik.run("topic", "create", "plain")
    chronik.run("group", "seek", "readers", "--topic", "plain", "--to-end", "--yes")
    for words, code, text in [
        (["consume", "plain", "--share-group", "g", "--offset", 1], 64, "exclude each other"),
        (["consume", "missing", "--share-group", "g"], 1, "UNKNOWN_TOPIC"),
        (["consume", "plain", "--share-group", "readers"], 1, "GROUP_ID_NOT_FOUND"),
        (["group", "seek", "readers", "--share", "--to-end", "-y"], 1, "is a classic group"),
        (["group", "requeue", "readers"], 1, "name the dead-letter topic with --from"),
    ]:
        assert text in chronik.run(*words, code=code).stderr


def write_letters(broker, topic, *letters):
    """Each is its source topic, its value, and headers that replace the usual ones."""
    producer = Producer({"bootstrap.servers": broker.address})
    for offset, (source, value, changes) in enumerate(letters):
        fields = {"topic": source, "partition": "1", "offset": str(offset), "group": "g"} | changes
        headers = [("trace", b"\xff"), ("__dlq.errors.topic", "forged"), ("trace", None)]
        headers += [(f"__dlq.errors.{name}", text) for name, text in fields.items()]
        producer.produce(topic, value, value and "key", 0, headers=headers)
    assert producer.flush(SECONDS) == 0


def values(chronik, topic):
    return chronik.run("consume", topic).stdout.split()


def test_requeue_sends_each_letter_once_and_names_those_it_cannot(broker, chronik):
    chronik.run("topic", "create", "mail", "dlq.mail", "--partitions", 2)
    write_letters(
        broker, "dlq.mail", ("mail", "a", {}), ("mail", None, {}),
        ("mail", "of another group", {"group": "h"}), ("mail", "b", {"partition": "x"}),
        ("mail", "c", {}))
    requeue = ["group", "requeue", "g", "--from", "dlq.mail"]
    plan = chronik.json(*requeue, "--dry-run")
    assert plan["steps"] == [{"topic": "mail", "letters": 2}]
    assert "every group" in plan["plan"] and "2 more cannot" in plan["plan"]
    assert "--yes" in chronik.run(*requeue, code=1).stderr and values(chronik, "mail") == []

    errors = chronik.run(*requeue, "--yes", code=1).stderr
    assert "offset 1 of dlq.mail-0 is not sent back: it has no copy of the record at" in errors
    assert "offset 3 of dlq.mail-0 is not sent back: it lacks the headers" in errors
    record = chronik.json("consume", "mail", "--count", 1)
    assert (record["partition"], record["key"], record["headers"]) == (1, "key", [
        {"key": "trace", "value": "/w==", "value_encoding": "base64"},
        {"key": "trace", "value": None}])
    assert chronik.json(*requeue, "--yes") == []
    write_letters(broker, "dlq.mail", ("mail", "d", {}))
    assert chronik.json(*requeue, "--yes") == [{"topic": "mail", "letters": 1}]
    assert values(chronik, "mail") == ["a", "c", "d"]


def test_a_letter_that_was_requeued_alone_is_left_out_later(broker, chronik):
    chronik.run("topic", "create", "single", "dlq.single")
    write_letters(broker, "dlq.single", *[("single", value, {}) for value in "abcd"],
                  ("single", "e", {"group": "h"}), ("single", None, {}))
    requeue = ["group", "requeue", "g", "--from", "dlq.single", "--yes"]
    for place in ["0:2", "0:0"]:
        assert chronik.json(*requeue, "--letter", place) == [{"topic": "single", "letters": 1}]
    for place, text in [("0:2", "add --again"), ("0:4", "has no letter"), ("0:5", "has no copy"),
                        ("0:6", "has no letter"), ("1:0", "has no partition 1")]:
        assert text in chronik.run(*requeue, "--letter", place, code=1).stderr
    assert "as in 0:17" in chronik.run(*requeue, "--letter", "2", code=64).stderr
    chronik.run(*requeue, code=1)
    chronik.run(*requeue, "--letter", "0:1", "--again")
    assert chronik.json(*requeue) == []
    assert values(chronik, "single") == ["c", "a", "b", "d", "b"]


def test_requeue_stops_at_a_refused_letter_and_resumes_there(broker, chronik):
    chronik.run("topic", "create", "small", "--config", "max.message.bytes=1000")
    chronik.run("topic", "create", "dlq.small")
    large = os.urandom(2000).hex()
    write_letters(broker, "dlq.small", ("small", "a", {}), ("small", large, {}),
                  ("small", "b", {}), ("gone", "c", {}), ("small", "d", {}))
    requeue = ["group", "requeue", "g", "--from", "dlq.small", "--yes"]
    for _ in range(2):
        errors = chronik.run(*requeue, code=1).stderr
        assert "stopped at offset 1 of dlq.small-0" in errors and "max.message.bytes" in errors
        assert values(chronik, "small") == ["a"]
    chronik.run("config", "unset", "--topic", "small", "max.message.bytes")
    assert "stopped at offset 3" in chronik.run(*requeue, code=1).stderr
    errors = chronik.run(*requeue, "--skip-missing", code=1).stderr
    assert "offset 3 of dlq.small-0 is not sent back" in errors
    assert values(chronik, "small") == ["a", large, "b", "d"]
    assert "gone" not in [row["topic"] for row in chronik.json("topic", "list")]


def test_requeue_reads_more_letters_than_it_holds_at_once(broker, chronik):
    chronik.run("topic", "create", "bulk", "dlq.bulk")
    expected = [f"{n:04}" * 25_000 for n in range(60)]
    write_letters(broker, "dlq.bulk", *[("bulk", value, {}) for value in expected])
    chronik.run("group", "requeue", "g", "--from", "dlq.bulk", "--yes")
    assert values(chronik, "bulk") == expected


@pytest.mark.parametrize("order", [[], ["--keys", "50", "--order-by-key"]])
def test_the_benchmark_has_every_record_accepted_and_leaves_nothing(broker, chronik, order):
    bench = pathlib.Path(SERVER).with_name("chronik-bench")
    words = ["--records", "3000", "--consumers", "3", "--partitions", "2", "--json", *order]
    output = subprocess.check_output(
        [bench, "share", "--bootstrap", broker.address, *words], env=ENVIRONMENT, timeout=SECONDS)
    report = json.loads(output)
    assert (report["records"], report["complete"], report["deleted_topics"]) == (3000, True, 1)
    assert not [row for row in chronik.json("group", "list") if "bench" in row["group"]]
