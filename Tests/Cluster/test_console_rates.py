"""The rates of topics and groups: in the console's lists, and over time on their pages.

Nodes take a sample every 5 s, so most of the time of these tests is spent waiting.
"""

import contextlib
import os
import threading
import time

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

import share_groups
from browser import inspect
from cluster import SECONDS, Cluster, eventually, stand_alone
from command import Chronik
from console_api import Caller
from ports import free_address
from sizes import sized

pytestmark = pytest.mark.xdist_group("console-rates")

PASSWORD = "clerk-password"
RATE = 100
RATES = ["records_in_per_second", "bytes_in_per_second", "bytes_out_per_second"]


def create(bootstrap, *topics):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for result in admin.create_topics(list(topics)).values():
        result.result(SECONDS)


@contextlib.contextmanager
def steady_load(bootstrap, topics, group):
    """RATE records a second to the first partition of each topic, which the group reads."""
    stop = threading.Event()
    kafka = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200}

    def run():
        producer = Producer(kafka)
        consumer = Consumer(kafka | {"group.id": group, "auto.offset.reset": "earliest",
                                     "auto.commit.interval.ms": sized(200, full=100),
                                     "fetch.wait.max.ms": sized(200, full=50)})
        consumer.subscribe(topics)
        began, sent = time.monotonic(), 0
        while not stop.is_set():
            while sent < (time.monotonic() - began) * RATE:
                for topic in topics:
                    producer.produce(topic, b"x" * 100, partition=0)
                sent += 1
            consumer.consume(1_000, sized(0.2, full=0.05))
        producer.flush(SECONDS)
        consumer.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def about(rate):
    return pytest.approx(rate, rel=0.3)


def series(details, field, since=0):
    return [one[field] for one in details["history"]["samples"] if one["time_ms"] > since]


def reaches(read, field, *last, since=0):
    """Waits until the history ends with these values, and returns all of its values."""
    found = []

    def ends():
        found[:] = series(read(), field, since)
        return found[-len(last):] == list(last)

    try:
        eventually(ends, f"{field} ends with {last}")
    except TimeoutError as error:
        raise AssertionError(f"{error}: {found}") from None
    return found


def now_ms():
    return time.time() * 1000


class Shop(Cluster):
    """Anonymous Kafka clients are super users; the clerk may describe all groups and `orders`."""

    def __init__(self, directory):
        (directory / "raft.secret").write_text(os.urandom(32).hex())
        (directory / "admin.user").write_text(f"admin:{PASSWORD}\n")
        settings = ["authorization.enable=true", "super.users=User:ANONYMOUS",
                    f"bootstrap.user.file={directory}/admin.user",
                    f"raft.secret.file={directory}/raft.secret", "offsets.topic.num.partitions=1"]
        options = [part for one in settings for part in ("--set", one)]
        super().__init__(directory, options=options + share_groups.OPTIONS)
        self.plain = self.bootstrap
        self.chronik = Chronik(CHRONIK_BROKERS=self.plain)
        for node in self.nodes:
            node.address = f"PLAINTEXT://{node.address},SASL_PLAINTEXT://{free_address()}"

    def fill(self):
        """The group `paused` lags in the last partition of the last of its topics."""
        create(self.plain, NewTopic("orders", 1, 3), NewTopic("secrets", 1, 3),
               NewTopic("archive", 12, 1), NewTopic("returns", 8, 1), NewTopic("jobs", 1, 3))
        self.chronik.run("user", "create", "clerk", "--password-stdin", input=PASSWORD)
        for resource in (["--topic", "orders"], ["--group", "*"]):
            self.chronik.run("acl", "grant", "--principal", "clerk", "--operation", "describe",
                             *resource)
        self.produce("returns", 7, 40)
        self.produce("jobs", 0, 30)
        self.chronik.run("group", "seek", "paused", "-t", "archive", "-t", "returns", "--to-start",
                         "--yes")
        self.chronik.run("group", "seek", "workers", "--share", "-t", "jobs", "--to-start", "--yes")

    def produce(self, topic, partition, count):
        producer = Producer({"bootstrap.servers": self.plain})
        for _ in range(count):
            producer.produce(topic, b"x", partition=partition)
        assert producer.flush(SECONDS) == 0

    def group(self, name, caller=None):
        caller = caller or Caller(self.node(1).admin_address)
        return lambda: caller.get("group", id=name)


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    shop = Shop(tmp_path_factory.mktemp("rates"))
    try:
        shop.start().fill()
        with steady_load(shop.plain, ["orders", "secrets"], "billing"):
            caller = Caller(shop.node(1).admin_address)
            eventually(lambda: caller.status("group", id="billing") == 200, "the group exists")
            yield shop
    finally:
        is_clean = shop.close()
    assert is_clean and not shop.crashes(), shop.crashes()


def test_a_node_that_has_just_started_is_measuring(cluster_factory, browser):
    cluster = stand_alone(cluster_factory(count=1)).start()
    create(cluster.bootstrap, NewTopic("orders", 1, 1))
    caller = Caller(cluster.node(1).admin_address)
    topic, = caller.get("topics")["topics"]
    # The page gets these later, or it would have to load within the first seconds.
    young = {path: caller.get(path) for path in ["overview", "topics"]}
    assert [topic[field] for field in RATES] == [None] * 3
    browser.open(cluster.node(1).admin_address, "nodes")
    browser.wait("Node 1")
    browser.run("""const [young, original] = [arguments[0], fetch];
        window.fetch = (url, ...rest) => {
            const found = young[new URL(url, location.href).pathname.split("/").pop()];
            return found ? Promise.resolve(Response.json(found)) : original(url, ...rest);
        };""", young)
    browser.go("overview")
    browser.wait_column("Busiest topics", "In", ["measuring"])
    assert "No traffic" not in browser.texts("main")[0]
    inspect(browser, "overview-measuring")
    browser.refresh()
    browser.wait("No traffic")
    assert browser.errors() == []


def test_a_topic_has_rates_while_its_leader_is_of_an_earlier_feature_level(cluster_factory):
    cluster = cluster_factory(count=2, options=["--set", "feature.level.max=3"]).start()
    create(cluster.bootstrap, NewTopic("orders", 1, replica_assignment=[[2]]))
    caller = Caller(cluster.node(1).admin_address)
    eventually(lambda: cluster.leader("orders") is cluster.node(2), "a leader")

    def rate():
        return {one["name"]: one[RATES[0]] for one in caller.get("topics")["topics"]}["orders"]

    assert rate() is None
    with steady_load(cluster.bootstrap, ["orders"], "billing"):
        eventually(lambda: rate() == about(RATE), "the rate")


def test_each_node_has_the_history_when_it_is_first_asked(shop):
    reaches(shop.group("billing"), "records_per_second", about(2 * RATE))
    for node in shop.nodes:
        caller = Caller(node.admin_address)
        details = caller.get("topics/orders")
        assert details["topic"]["records_in_per_second"] == about(RATE)
        last = details["history"]["samples"][-1]
        assert last["records_in_per_second"] == about(RATE)
        assert last["bytes_out_per_second"] == about(last["bytes_in_per_second"])
        assert last["bytes_in_per_second"] > 100 * last["records_in_per_second"]
        assert [caller.get("topics/archive")["topic"][field] for field in RATES] == [0] * 3
        assert series(caller.get("group", id="paused"), "lag")[-1] == 40


def test_a_groups_history_leaves_out_the_topics_that_the_caller_may_not_describe(shop):
    clerk = Caller(shop.node(2).admin_address).log_in(user="clerk", password=PASSWORD)
    reaches(shop.group("billing", clerk), "records_per_second", about(RATE))
    assert clerk.get("group", id="paused")["history"]["samples"] == []
    assert clerk.status("topics/secrets") == 403


def test_the_overview_plots_the_errors_of_all_nodes_but_no_routine_ones(shop, browser):
    create(shop.plain, NewTopic("table", 2, replica_assignment=[[1], [2]],
                                config={"cleanup.policy": "compact"}))
    for partition in (0, 0, 1):
        shop.produce("table", partition, 1)
    browser.open(shop.node(3).admin_address, "overview")
    browser.until(
        lambda: ("Invalid record Produce refused", "3") in [
            (row["Error"], row["Count"]) for row in browser.rows("Most frequent errors")],
        "the records without a key are listed")
    browser.until(lambda: "Errors" in browser.texts(".plot:has(path.line[d^=M]) h2"), "the plot")
    inspect(browser, "overview-errors")
    assert browser.errors() == []
    caller = Caller(shop.node(3).admin_address)

    def has_ended():
        rates = [one["refused_per_second"] for one in caller.get("overview")["history"]]
        return any(rates) and rates[-1] == 0

    eventually(has_ended, "all nodes have a later sample without refusals")
    assert any("MEMBER_ID_REQUIRED" in node.ask("/metrics")[1] for node in shop.nodes)
    counts = {one["error"]: one["count"] for one in caller.get("overview")["errors"]}
    assert counts["INVALID_RECORD"] == 3 and "MEMBER_ID_REQUIRED" not in counts


def test_the_pages_plot_the_history_and_show_lag_first(shop, browser):
    def plots(*titles):
        browser.until(lambda: browser.texts(".plot:has(path.line[d^=M]) h2") == list(titles),
                      f"{titles} have their lines")

    browser.open(shop.node(3).admin_address, "topics/orders")
    browser.click("Traffic")
    plots("Throughput", "Records")
    inspect(browser, "topic-traffic")
    browser.go("groups/billing")
    plots("Consumption", "Lag")
    inspect(browser, "group-history")
    browser.go("groups/workers")
    plots("Deliveries", "Backlog")
    inspect(browser, "queue-history")
    browser.go("groups/paused")
    browser.wait_column("offsets", "Partition", [
        *(f"returns / {n}" for n in [7, 0, 1, 2, 3]), *(f"archive / {n}" for n in range(5))])
    browser.wait("lag 40 in 1 of 8 partitions", "no lag in 12 partitions", "Records 40")
    browser.run("document.querySelector('.offsets').scrollIntoView()")
    inspect(browser, "group-by-topic")
    browser.click("All partitions of archive")
    browser.wait_column("offsets", "Partition", [f"archive / {n}" for n in range(12)])
    browser.click("All topics")
    browser.wait("returns / 7")
    assert browser.errors() == []


def test_lag_follows_an_idle_group_and_a_reset_is_no_consumption(shop):
    paused, workers = shop.group("paused"), shop.group("workers")
    reaches(workers, "lag", 30)
    shop.produce("returns", 0, 10)
    worker = share_groups.share_consumer(shop.plain, "workers", "jobs")
    share_groups.work(worker, 30)
    worker.close()
    reaches(paused, "lag", 50)
    shop.chronik.run("group", "seek", "paused", "-t", "returns", "--to-end", "--yes")
    reaches(paused, "lag", 0)
    assert not any(series(paused(), "records_per_second"))
    reaches(workers, "lag", 0)
    assert 5 * sum(filter(None, series(workers(), "records_per_second"))) == about(30)


@pytest.mark.timing
def test_moves_failures_and_a_new_topic_of_the_name_leave_no_false_figures(cluster_factory):
    cluster = cluster_factory(options=["--set", "offsets.topic.num.partitions=1"]).start()
    create(cluster.bootstrap, NewTopic("orders", 1, 3),
           NewTopic("lonely", 1, replica_assignment=[[2]]))
    caller, victim = Caller(cluster.node(1).admin_address), cluster.node(2)

    def orders():
        return caller.get("topics/orders")

    def billing():
        return caller.get("group", id="billing")

    def move_to(node):
        for topic in ["orders", "__consumer_offsets"]:
            cluster.wait_leader(topic).transfer(topic, 0, node)
            eventually(lambda topic=topic: cluster.leader(topic) is node, f"{node} leads {topic}")

    def settles():
        since = now_ms() + 5_000
        reaches(orders, "records_in_per_second", about(RATE), since=since)
        reaches(billing, "records_per_second", about(RATE), since=since)

    with steady_load(cluster.bootstrap, ["orders"], "billing"):
        eventually(lambda: caller.status("group", id="billing") == 200, "the group")
        move_to(cluster.node(3))
        settles()
        moved = now_ms()
        move_to(victim)
        settles()
        assert all(rate == about(RATE) for rate in series(orders(), RATES[0], moved))
        assert all(rate in (None, about(RATE))
                   for rate in series(billing(), "records_per_second", moved))

        victim.kill()
        killed = now_ms()
        settles()
        rates = {one["name"]: one[RATES[0]] for one in caller.get("topics")["topics"]}
        assert rates["lonely"] is None and rates["orders"] in (None, about(RATE))
        assert caller.get("overview")["history"][-1]["partial"]
        victim.start()
        victim.wait_ready()
        settles()
        # What the node had recorded is lost, and that is a gap.
        for read, field in [(orders, RATES[0]), (billing, "records_per_second")]:
            lost = [one[field] for one in read()["history"]["samples"]
                    if moved + 5_000 < one["time_ms"] < killed]
            assert lost and set(lost) == {None}

    Chronik(CHRONIK_BROKERS=cluster.bootstrap).run("topic", "delete", "orders", "--yes")
    create(cluster.bootstrap, NewTopic("orders", 1, 3))
    eventually(lambda: caller.status("topics/orders") == 200, "the new topic")
    assert not any(reaches(orders, RATES[0], 0))
