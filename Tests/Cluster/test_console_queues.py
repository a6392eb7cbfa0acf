"""Share groups and streams groups on three nodes, in the console and in `chronik group`."""

import itertools
import os
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import share_groups
import streams_member
from browser import inspect
from cluster import SECONDS, Cluster, eventually
from command import Chronik
from console_api import Caller
from ports import free_address
from share_groups import ACCEPT, REJECT, RELEASE

pytestmark = pytest.mark.xdist_group("console-queues")

QUEUE = "<b>mail & é"
PASSWORD = "clerk-password"
HOUR_MS = 3_600_000
SCRIPT = "<img src=x onerror=document.title=1>"


class Office(Cluster):
    """Anonymous Kafka clients are super users; the clerk may describe all groups and `emails`."""

    def __init__(self, directory):
        (directory / "raft.secret").write_text(os.urandom(32).hex())
        (directory / "admin.user").write_text(f"admin:{PASSWORD}\n")
        settings = [
            "authorization.enable=true", "super.users=User:ANONYMOUS",
            f"bootstrap.user.file={directory}/admin.user",
            f"raft.secret.file={directory}/raft.secret", "offsets.topic.num.partitions=3",
            "group.streams.initial.rebalance.delay.ms=0",
            # What the fixture holds must outlast the tests.
            *(f"group.{key}.ms={HOUR_MS}" for key in [
                "streams.session.timeout", "streams.max.session.timeout",
                "share.record.lock.duration", "share.max.record.lock.duration"]),
        ]
        options = [part for one in settings for part in ("--set", one)]
        super().__init__(directory, options=options + share_groups.OPTIONS)
        self.plain = self.bootstrap
        self.chronik = Chronik(CHRONIK_BROKERS=self.plain)
        for node in self.nodes:
            node.address = f"PLAINTEXT://{node.address},SASL_PLAINTEXT://{free_address()}"

    def fill(self):
        chronik, admin = self.chronik, AdminClient({"bootstrap.servers": self.plain})
        for result in admin.create_topics([
            NewTopic("emails", 2, replica_assignment=[[2], [3]]), NewTopic("secrets", 2, 3),
            NewTopic("dlq.emails", 1, 3, config=share_groups.DEAD_LETTER_TOPIC),
        ]).values():
            result.result(SECONDS)
        chronik.run("user", "create", "clerk", "--password-stdin", input=PASSWORD)
        for resource in (["--topic", "emails"], ["--group", "*"]):
            chronik.run("acl", "grant", "--principal", "clerk", "--operation", "describe",
                        *resource)
        producer = Producer({"bootstrap.servers": self.plain, "linger.ms": 10_000})
        an_hour_ago = int(time.time() * 1000) - HOUR_MS
        for value in ["accept", "reject", "release", "release"]:
            producer.produce("emails", value, partition=0, timestamp=an_hour_ago)
        producer.produce("secrets", "hidden", partition=0)
        assert producer.flush(SECONDS) == 0
        self.work(admin, producer)
        chronik.run("group", "seek", "counts", "--topic", "secrets", "--to-start", "--yes")
        coordinator = chronik.json("group", "describe", "counts")["coordinator"]
        assert streams_member.join(self.plain.split(",")[coordinator - 1], "counts", "secrets") == 0

    def work(self, admin, producer):
        """Leaves two records waiting, three in flight, one unread in `secrets`, and a letter."""
        share_groups.configure(admin, QUEUE, share_groups.dead_letters_to("dlq.emails") | {
            "share.retry.backoff.ms": HOUR_MS, "share.retry.backoff.max.ms": HOUR_MS})
        self.chronik.run("group", "seek", QUEUE, "--share", "-t", "emails", "-t", "secrets",
                         "--to-start", "--yes")
        self.worker = share_groups.share_consumer(self.plain, QUEUE, "emails", {"client.id": "w1"})
        outcomes = {b"accept": ACCEPT, b"reject": REJECT, b"release": RELEASE}
        share_groups.work(self.worker, 4, lambda message: outcomes[message.value()])
        for _ in range(3):
            producer.produce("emails", "held", partition=1)
        assert producer.flush(SECONDS) == 0
        assert len(share_groups.receive(self.worker)) == 3
        eventually(lambda: self.chronik.json("group", "describe", QUEUE)["dead_letters"] == 1,
                   "the letter is written")


@pytest.fixture(scope="module")
def office(tmp_path_factory):
    office = Office(tmp_path_factory.mktemp("office"))
    try:
        office.start().fill()
        yield office
        office.worker.close()
    finally:
        is_clean = office.close()
    assert is_clean and not office.crashes(), office.crashes()


class Queue:
    """A share group with topics of its own. Each partition has another leader."""

    numbers = itertools.count()

    def __init__(self, office):
        number = next(self.numbers)
        self.office, self.group = office, f"<i>parcels é {number}"
        self.topic, self.letters = f"parcels{number}", f"dlq.parcels{number}"
        self.progress = f"chronik-requeue-{self.group}"
        self.producer = Producer({"bootstrap.servers": office.plain})
        kafka = AdminClient({"bootstrap.servers": office.plain})
        for result in kafka.create_topics([
            NewTopic(self.topic, 2, replica_assignment=[[2], [3]]),
            NewTopic(self.letters, 1, replica_assignment=[[3]],
                     config=share_groups.DEAD_LETTER_TOPIC),
        ]).values():
            result.result(SECONDS)
        share_groups.configure(kafka, self.group, share_groups.dead_letters_to(self.letters) | {
            "share.retry.backoff.ms": HOUR_MS, "share.retry.backoff.max.ms": HOUR_MS,
            "share.delivery.time.header": "due", "share.ordering": "key"})
        office.chronik.run("group", "seek", self.group, "--share", "-t", self.topic,
                           "--to-start", "--yes")
        self.admin = self.caller("admin")

    def caller(self, user, node=1):
        return Caller(self.office.node(node).admin_address).log_in(user=user, password=PASSWORD)

    def grant(self, operation, kind, name):
        status, content = self.admin.change(
            "acl/create", principal="User:clerk", host="*", permission="allow",
            operation=operation, resource_type=kind, pattern_type="literal", resource_name=name)
        assert status == 200, content

    def send(self, key, value, partition=0, **headers):
        self.producer.produce(self.topic, value, key, partition=partition, headers=headers)
        assert self.producer.flush(SECONDS) == 0

    def fill(self):
        """Leaves a job waiting for each reason, and the letters of "first" and of SCRIPT."""
        self.due = int(time.time() * 1000) + 24 * HOUR_MS
        for key, value in [("first", "reject"), (SCRIPT, "reject"), ("busy", "release"),
                           ("busy", "accept")]:
            self.send(key, value)
        self.send("later", "accept", partition=1, due=str(self.due))
        worker = share_groups.share_consumer(self.office.plain, self.group, self.topic)
        try:
            share_groups.work(worker, 3,
                              lambda job: REJECT if job.value() == b"reject" else RELEASE)
        finally:
            worker.close()

        def figures():
            share = self.admin.get("group", id=self.group)["group"]["share"]
            return share["waiting"], share["dead_letters"]

        eventually(lambda: figures() == (3, 2), "the jobs wait, and the letters are written")

    def write_letters(self, values, **headers):
        """As the broker would, which is quicker than failing so many jobs."""
        origin = {"group": self.group, "topic": self.topic, "partition": "1"} | headers
        for value in values:
            self.producer.produce(self.letters, value, headers={
                f"__dlq.errors.{name}": text for name, text in origin.items()})
        assert self.producer.flush(SECONDS) == 0

    def values(self, partition):
        consumer = Consumer({"bootstrap.servers": self.office.plain, "group.id": "unused",
                             "enable.auto.commit": False})
        try:
            place, found = TopicPartition(self.topic, partition, 0), []
            end = consumer.get_watermark_offsets(place, SECONDS)[1]
            consumer.assign([place])
            eventually(lambda: found.extend(consumer.consume(max(1, end - len(found)), 0.1))
                       or len(found) >= end, "all records are read")
            return [record.value().decode() for record in found]
        finally:
            consumer.close()

    def requeue(self, caller=None, **body):
        return (caller or self.admin).change("group/requeue", group=self.group, **body)

    def post_requeue(self, **body):
        return self.admin.request("POST", "/api/v1/group/requeue", {"group": self.group, **body})


@pytest.fixture
def queue(office):
    queue = Queue(office)
    yield queue
    queue.producer = None
    for group in [queue.group, queue.progress]:
        eventually(lambda group=group: queue.admin.change("group/delete", group=group)[0]
                   in (200, 404), "the group is deleted")


def test_the_command_describes_both_kinds(office):
    queue = office.chronik.json("group", "describe", QUEUE)
    figures = ["lag", "in_flight", "waiting", "redeliveries", "dead_letters"]
    assert [queue[name] for name in ["protocol", *figures]] == ["share", 6, 3, 2, 2, 1]
    assert [[row[name] for name in ["start", "end", *figures]] for row in queue["offsets"]] == [
        [2, 4, 2, 0, 2, 2, 1], [0, 3, 3, 3, 0, 0, 0], [0, 1, 1, 0, 0, 0, 0], [0, 0, 0, 0, 0, 0, 0]]
    assert HOUR_MS <= queue["oldest_age"] < 2 * HOUR_MS

    streams = office.chronik.json("group", "describe", "counts")
    assert (streams["protocol"], streams["state"], streams["lag"]) == ("streams", "Stable", 1)
    assert [part["sources"] for part in streams["topology"]] == [["secrets"]]
    (member,) = streams["members"]
    assert (member["process"], member["active_tasks"]) == ("process-1", ["0_0", "0_1"])
    assert [row["client"] for row in streams["offsets"]] == ["replica-reader"] * 2


def test_a_user_sees_only_the_topics_that_it_may_describe(office):
    for node in office.nodes:
        clerk = Caller(node.admin_address).log_in(user="clerk", password=PASSWORD)
        queue = clerk.get("group", id=QUEUE)
        assert {row["topic"] for row in queue["offsets"]} == {"emails"}
        assert (queue["group"]["lag"], queue["group"]["share"]["in_flight"]) == (5, 3)
        streams = clerk.get("group", id="counts")
        assert (streams["members"], streams["topology"], streams["offsets"]) == (None, None, [])
    admin = Caller(office.node(1).admin_address).log_in(user="admin", password=PASSWORD)
    assert admin.get("group", id=QUEUE)["may_reset"]
    status, error = admin.reset(group=QUEUE, topic="emails", to="end")
    assert status == 409 and "has members" in error["error"]


def test_the_console_shows_both_kinds(office, browser):
    browser.open(office.node(1).admin_address, "groups")
    browser.wait_column("groups", "Protocol", ["Share", "Streams"])
    browser.wait_column("groups", "Lag", ["6", "1"])
    inspect(browser, "groups-of-all-kinds")
    browser.click(QUEUE)
    browser.wait("Backlog6", "Ready4with 3 in flight", "Waiting2", "Dead letters10 owed",
                 "Expired00 discarded", "w1", within="main")
    browser.wait_column("offsets", "Redeliveries", ["0", "2", "0", "0"])
    assert browser.texts("h1") == [QUEUE]
    inspect(browser, "share-group")
    browser.go("groups/counts")
    browser.wait_column("Members", "Tasks", ["0_0, 0_1"])
    browser.wait_column("Topology", "Reads", ["secrets"])
    inspect(browser, "streams-group")
    assert browser.errors() == []


def test_each_node_lists_the_waiting_jobs_and_the_letters(office, queue):
    queue.fill()
    for node in [1, 2, 3]:
        caller = queue.caller("admin", node)
        page = caller.get("group/waiting", id=queue.group)
        assert [(job["partition"], job["offset"], job["key"]["data"], job["reason"],
                 job["deliveries"]) for job in page["jobs"]] == [
            (0, "2", "busy", "backoff", 1), (0, "3", "busy", "key", 0),
            (1, "0", "later", "delay", 0)]
        assert (page["total"], page["problems"]) == (3, [])
        backoff, key, delay = (job["due_ms"] for job in page["jobs"])
        assert 0 < backoff - time.time() * 1000 <= HOUR_MS and (key, delay) == (None, queue.due)
        letters = caller.get("group/dead-letters", id=queue.group)["letters"]
        assert [(one["record"]["key"]["data"], one["source"], one["reason"], one["deliveries"],
                 one["requeued"]) for one in letters] == [
            (key, {"topic": queue.topic, "partition": 0, "offset": offset},
             "rejected by a member", 1, False) for key, offset in [(SCRIPT, "1"), ("first", "0")]]

    def places(**query):
        jobs = queue.admin.get("group/waiting", id=queue.group, **query)["jobs"]
        return [(job["partition"], job["offset"]) for job in jobs]

    assert places(limit=2) == [(0, "2"), (1, "0")]
    assert places(topic=queue.topic, partition=1) == [(1, "0")]
    assert queue.admin.status("group/waiting", id=queue.group, topic=queue.topic,
                              partition=2) == 404
    assert queue.admin.status("group/waiting", id=queue.group, limit=501) == 400
    assert queue.admin.status("group/waiting", id="counts") == 400


def test_letters_are_paged_without_those_of_other_groups(queue):
    for number in range(5):
        queue.write_letters([f"{number}"], **{f"extra{n}": "" for n in range(20)})
        queue.write_letters(["foreign"], group="another")
    pages, query = [], {}
    while query is not None:
        page = queue.admin.get("group/dead-letters", id=queue.group, limit=2, **query)
        pages.append([one["record"]["value"]["data"] for one in page["letters"]])
        query = {"before": page["older"]} if page["older"] else None
    assert pages == [["4", "3"], ["2", "1"], ["0"]]
    assert queue.requeue(partition=0, offset="1")[0] == 409
    assert queue.admin.get("group/dead-letters", id="counts")["topic"] is None
    assert queue.admin.change("group/requeue", group="counts")[0] == 409


def test_a_letter_is_requeued_once_by_the_console_and_the_command(office, queue):
    queue.write_letters(["a", "b", None, "c"])
    assert queue.requeue(partition=0, offset="1")[1]["summary"] == "Requeued 1 letter."
    assert "twice" in queue.post_requeue(partition=0, offset="1", dry_run=True)[1]["warnings"][1]
    status, error = queue.requeue(partition=0, offset="2")
    assert status == 409 and "no copy" in error["error"]

    plan = queue.post_requeue(dry_run=True)[1]
    assert plan["details"] == [f"2 letters to {queue.topic}"] and plan["left"] == 0
    assert queue.post_requeue(dry_run=False)[0] == 409
    # Letters that come after the plan are not a part of it.
    queue.write_letters(["d", "e"])
    assert queue.requeue(queue.caller("admin", 2), partition=0, offset="5")[0] == 200
    outcome = queue.post_requeue(dry_run=False, plan_id=plan["plan_id"])[1]
    assert outcome["summary"].startswith("Requeued 2 letters and skipped 1.")
    assert queue.values(1) == ["b", "e", "a", "c"]
    eventually(lambda: any('request="POST /api/v1/group/requeue"' in line
                           and f"Requeue 2 letters of {queue.letters}" in line
                           for line in office.node(1).log().splitlines()), "it is audited")

    office.chronik.run("group", "requeue", queue.group, "--yes")
    assert queue.post_requeue(dry_run=False, plan_id=plan["plan_id"])[0] == 409
    assert queue.requeue(queue.caller("admin", 3))[0] == 409
    assert queue.values(1) == ["b", "e", "a", "c", "d"]


def test_very_many_letters_are_requeued_in_parts(queue):
    values = [str(number) for number in range(10_500)]
    queue.write_letters(values)
    assert queue.post_requeue(dry_run=True)[1]["left"] >= 500
    left = len(values)
    while left:
        status, outcome = queue.requeue()
        assert status == 200, outcome
        assert outcome["summary"].startswith(f"Requeued {left - outcome['left']} letter")
        assert 0 < left - outcome["left"] <= 10_000
        left = outcome["left"]
    assert queue.values(1) == values


def test_a_refused_letter_stops_a_requeue_which_says_what_it_sent(office, queue):
    office.chronik.run("config", "set", "--topic", queue.topic, "max.message.bytes=1000")
    queue.write_letters(["small", os.urandom(2_000), "behind"])
    status, error = queue.requeue()
    assert status == 500 and "requeued 1 letter; stopped at offset 1" in error["error"]
    status, error = queue.requeue()
    assert status == 409 and "stopped at offset 1" in error["error"]
    queue.write_letters(["lost"], topic="nowhere")
    status, error = queue.requeue()
    assert status == 409 and "--skip-missing" in error["error"]
    assert queue.values(1) == ["small"]


def test_a_queue_needs_the_rights_of_each_request(office, queue):
    queue.fill()
    clerk, group = queue.caller("clerk"), queue.group
    change = {"group": group, "configuration": [{"name": "share.ordering", "value": "none"}]}

    def jobs():
        return clerk.get("group/waiting", id=group)["jobs"]

    assert jobs() == [] and clerk.status("group/waiting", id=group, topic=queue.topic) == 403
    queue.grant("describe", "topic", queue.topic)
    assert ["key" in job for job in jobs()] == [False] * 3
    queue.grant("read", "topic", queue.topic)
    eventually(lambda: ["key" in job for job in jobs()] == [True] * 3, "all leaders allow it")

    assert clerk.get("group", id=group)["warnings"] is None
    for path in ["group/configuration", "group/dead-letters"]:
        assert clerk.status(path, id=group) == 403
    queue.grant("describeConfigs", "group", group)
    assert not clerk.get("group/configuration", id=group)["may_configure"]
    assert clerk.change("group/configure", **change)[0] == 403
    queue.grant("alterConfigs", "group", group)
    assert clerk.change("group/configure", **change)[0] == 200

    assert clerk.status("group/dead-letters", id=group) == 403
    for right in [("read", "topic", queue.letters), ("read", "group", queue.progress),
                  ("write", "topic", queue.topic)]:
        status, error = queue.requeue(clerk)
        assert status == 403 and right[2] in error["error"]
        queue.grant(*right)
    eventually(lambda: queue.requeue(clerk)[0] != 403, "all nodes allow it")
    assert queue.values(0)[4:] == ["reject"] * 2


def test_a_queue_is_run_from_its_page(office, queue, browser):
    queue.fill()
    browser.log_in(office.node(1).admin_address, "admin", PASSWORD, page="login")
    browser.go("groups")
    browser.click(queue.group)
    browser.click(f"2 waiting in {queue.topic} / 0")
    browser.wait_column("Waiting jobs", "Reason", ["Back-off", "Behind its key"])
    browser.click("All partitions")
    browser.wait_column("Waiting jobs", "Key", ["busy", "busy", "later"])
    inspect(browser, "queue-waiting")

    browser.click("Dead letters")
    browser.wait_column("Dead letters", "Key", [SCRIPT, "first"])
    browser.wait_column("Dead letters", "Reason", ["rejected by a member"] * 2)
    assert browser.texts("main img, main i") == []
    sent = "Requeued or skipped Repeat"
    for button, states in [("Requeue the letter 0 / 1", [sent, "Requeue"]),
                           ("Requeue all…", [sent, sent])]:
        inspect(browser, "queue-letters")
        browser.click(button)
        browser.wait(f"1 letter to {queue.topic}", within="dialog")
        inspect(browser, "queue-requeue")
        browser.click("Requeue")
        browser.wait("Requeued 1 letter.", within="dialog")
        browser.click("Done")
        browser.wait_column("Dead letters", "Requeue", states)
    assert queue.values(0)[4:] == ["reject"] * 2

    browser.click("Configuration")
    browser.click("Edit share.delivery.delay.ms")
    browser.fill("Value", "300d")
    browser.click("Preview")
    browser.wait("share.delivery.delay.ms becomes 300 days", within="dialog")
    warning = f'"{queue.group}" delays each job for 25920000000 ms'
    browser.wait(warning, within="dialog .notice.warning")
    browser.click("Apply")
    browser.click("Done")
    browser.wait("25920000000EditGroup", "share.delivery.count.limit", warning, within="main")
    inspect(browser, "queue-configuration")

    browser.click("Dead letters")
    browser.click(f"{queue.topic} / 0 / 1")
    browser.wait(SCRIPT, within="table[aria-label='Messages']")
    assert browser.errors() == []
