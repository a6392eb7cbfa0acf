"""A link pays for what has changed; its work is counted from outside."""

import re
import statistics
import urllib.request

from confluent_kafka.admin import NewTopic

from command import Chronik
from raw_requests import RawClient, fetch, first_partition_error
from sizes import sized
from test_allocations import TOPIC, CountedServer, Producer
from test_link_api import SECONDS, eventually, site, wait  # noqa: F401

RECORDS = 60
IDLE_PARTITIONS = sized(330, full=1_980)


def requests(broker, api):
    with urllib.request.urlopen(f"http://{broker.admin_address}/metrics") as response:
        series = rf'^chronik_request_latency_seconds_count{{api="{api}"}} (\d+)'
        return int(re.search(series, response.read().decode(), re.MULTILINE)[1])


def test_a_fetch_among_many_mirrors_allocates_little_more_than_among_20(site, tmp_path):  # noqa: F811
    source = site("event.loops=1")
    wait(source.admin.create_topics([NewTopic(TOPIC, 20)]))
    standby = CountedServer(tmp_path, "--set", "link.sync.interval.ms=1000")
    chronik = Chronik(CHRONIK_BROKERS=standby.broker.address)

    def per_record(producer, reader):
        """One fetch brings each record. The median leaves out what timers do meanwhile."""
        chronik.run("link", "status", "move", "--wait", SECONDS)
        counts = []
        for _ in range(RECORDS):
            before = standby.count()
            producer.produce()
            response = reader.ask(fetch(TOPIC, producer.last_offset, wait_ms=60_000, min_bytes=1))
            response.take("i")
            assert first_partition_error(response) == 0
            assert response.take("q") > producer.last_offset
            counts.append(standby.count() - before)
        return statistics.median(counts)

    try:
        chronik.run("link", "create", "move", "--from", source.broker.address)
        with RawClient(source.broker) as writer, RawClient(standby.broker) as reader:
            producer = Producer(writer)
            narrow = per_record(producer, reader)
            wait(source.admin.create_topics([NewTopic("idle", IDLE_PARTITIONS)]))
            eventually(lambda: "idle" in chronik.run("topic", "list").stdout, "idle is mirrored")
            wide = per_record(producer, reader)
    finally:
        assert standby.broker.stop() == 0, standby.broker.log
    print(f"\nallocations per record: {narrow} among 20 partitions, {wide} with the idle ones")
    # At most twice as much among 2,000.
    assert 1 <= wide <= narrow * (1 + IDLE_PARTITIONS / 1_980)


def test_a_round_lists_the_groups_of_the_source_once(site):  # noqa: F811
    source, standby = site(), site("link.sync.interval.ms=3600000")
    source.create("orders")
    source.produce("orders", 10)
    source.commit("shop", "orders", 4)
    standby.post("create", bootstrap=[source.broker.address])
    eventually(lambda: standby.link()["followed_ms"], "the first round")
    before, last = requests(source.broker, "listGroups"), standby.link()["followed_ms"]
    # A link that has changed is followed at once.
    standby.post("alter", bytes_per_second=1 << 30)
    eventually(lambda: standby.link()["followed_ms"] != last, "another round")
    assert requests(source.broker, "listGroups") == before + 1
