"""The commands of a cut-over: their refusals, their fence, and the way back."""

import secrets
import shlex

import pytest
from confluent_kafka import Producer

import share_groups
from broker import Broker
from command import Chronik
from console_api import Caller
from test_link_api import eventually

SECONDS = 60
SETTINGS = [
    "link.sync.interval.ms=100",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "authorization.enable=true",
    "super.users=User:ANONYMOUS",
]


class Site(Chronik):
    def __init__(self, directory):
        options = [word for setting in SETTINGS for word in ("--set", setting)]
        self.broker = Broker(directory, *options, *share_groups.OPTIONS).start()
        super().__init__(CHRONIK_BROKERS=self.broker.address)

    def fill(self, topic, count):
        self.run("topic", "create", topic)
        self.run("produce", topic, input="v\n" * count)

    def mirror(self, name, source, *options):
        """A link for the topics and groups whose names begin with its own."""
        filters = ["--topic", f"{name}*", "--group", f"{name}*"]
        self.run("link", "create", name, "--from", source.broker.address, *filters, *options)
        self.run("link", "status", name, "--wait", SECONDS)

    def states(self, link):
        topics = self.json("link", "status", link, code=None)["topics"]
        return {one["topic"]: one["state"] for one in topics}

    def deny(self, topic):
        self.run("acl", "grant", "--principal", "*", "-t", topic, "--operation", "write", "--deny")

    def denials(self, topic):
        return [one["principal"] for one in self.json("acl", "list") if one["name"] == topic]

    def seek(self, group, topic, offset, *options):
        self.run("group", "seek", group, "-t", topic, "--to-offset", offset, "--yes", *options)

    def position(self, group):
        [row] = self.json("group", "lag", group)
        return row["committed"]


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    pair = [Site(tmp_path_factory.mktemp(name)) for name in ("old", "new")]
    yield pair
    assert [site.broker.stop() for site in pair] == [0, 0]


@pytest.mark.tour("You can move in without changing an offset")
def test_a_difference_stops_the_cut_over_before_the_fence_until_it_is_accepted(sites):
    old, new = sites
    for topic in ("left-a", "left-gone", "left-z"):
        old.fill(topic, 2)
    new.mirror("left", old)
    old.run("topic", "delete", "left-gone", "--yes")
    new.run("topic", "create", "left-own")
    old.fill("left-own", 5)

    rows = {one["topic"]: one for one in new.json("link", "verify", "left", code=1)}
    assert [rows[topic]["records"] for topic in ("left-a", "left-z")] == [2, 2]
    assert rows["left-gone"]["status"] == rows["*"]["status"] == "different"
    assert "topic:left-own" in [one["id"] for one in rows["*"]["differences"] if one["stops"]]

    promote = ["link", "promote", "left", "--stop-writers", "--yes"]
    refused = new.run(*promote, code=1)
    assert old.denials("left-a") == []
    options = shlex.split(refused.stderr.splitlines()[-1].partition("or add ")[2])
    assert sorted(options) == ["--accept", "--accept", "topic:left-gone", "topic:left-own"]
    assert "no difference has the id topic:typo" in (
        new.run(*promote, *options[:2], "--accept", "topic:typo", code=1).stderr
    )
    report = new.json(*promote, *options)
    assert {"topic:left-gone", "topic:left-own"} <= {one["id"] for one in report["differences"]}
    assert old.denials("left-a") == ["User:*", "User:chronik-cut-over"]
    assert new.denials("left-a") == []


def test_a_cut_over_that_gives_up_lifts_only_its_own_fence(sites):
    old, new = sites
    old.fill("stuck-busy", 1)
    old.fill("stuck-frozen", 1)
    old.deny("stuck-frozen")
    new.mirror("stuck", old)
    producer = Producer({"bootstrap.servers": old.broker.address, "transactional.id": "stuck"})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce("stuck-busy", b"open")
    assert producer.flush(SECONDS) == 0
    new.run("link", "status", "stuck", "--wait", SECONDS)

    switch = ["link", "switch", "stuck", "--stop-writers", "--yes"]
    assert "the source accepts writes again" in new.run(*switch, "--wait", 1, code=1).stderr
    assert set(new.states("stuck").values()) == {"mirroring"}
    assert (old.denials("stuck-busy"), old.denials("stuck-frozen")) == ([], ["User:*"])

    producer.commit_transaction(SECONDS)
    unreachable = ["--reverse-credentials", "missing.properties"]
    assert "nothing was changed" in new.run(*switch, *unreachable, code=1).stderr
    new.run(*switch)
    for site in sites:
        assert (site.denials("stuck-busy"), site.denials("stuck-frozen")) == ([], ["User:*"])


def test_writers_are_not_stopped_while_the_mirror_is_far_behind(sites):
    old, new = sites
    old.fill("slow", 1)
    new.mirror("slow", old, "--throttle", "1KiB")
    for _ in range(4):
        old.run("produce", "slow", input=f"{secrets.token_hex(500)}\n" * 1000)
    promote = ["link", "promote", "slow", "--stop-writers", "--yes", "--wait", 0]
    assert "the writers were not stopped" in new.run(*promote, code=1).stderr
    assert old.denials("slow") == []


def test_a_topic_that_appears_while_a_switch_waits_is_switched_too(sites):
    old, new = sites
    old.fill("late-first", 1)
    new.mirror("late", old, "--throttle", "1KiB")
    for _ in range(4):
        old.run("produce", "late-first", input=f"{secrets.token_hex(500)}\n" * 1000)
    switch = new.start("link", "switch", "late", "--stop-writers", "--yes")
    try:
        # It has read the link's topics before it rehearses the reverse link.
        eventually(lambda: "link:late" in old.broker.read_log(), "the switch has begun")
        old.fill("late-second", 1)
        eventually(lambda: "late-second" in new.states("late"), "the topic is mirrored")
        new.run("link", "alter", "late", "--throttle", "none")
        _, errors = switch.communicate(timeout=SECONDS)
    finally:
        switch.kill()
    assert switch.returncode == 0, errors
    assert old.states("late") == {"late-first": "mirroring", "late-second": "mirroring"}


def test_a_denial_without_the_mark_is_named_and_an_older_command_is_refused(sites):
    old, new = sites
    old.fill("hand", 1)
    new.mirror("hand", old)
    new.run("link", "pause", "hand")
    assert [one["status"] for one in new.json("link", "verify", "hand")] == ["equal"]
    new.run("link", "resume", "hand")
    old.deny("hand")
    status, body = Caller(new.broker.admin_address).request("POST", "/admin/links/hand/promote")
    assert status == 400 and "acl:frozen" in body["error"]
    report = new.json("link", "promote", "hand", "--yes")
    assert "acl:frozen" in [one["id"] for one in report["differences"]]
    assert new.denials("hand") == ["User:*"]


def test_a_switch_after_a_failover_counts_what_it_sets_aside(sites):
    old, new = sites
    old.fill("aside", 3)
    new.mirror("aside", old, "--users", "no", "--quotas", "no")
    new.run("link", "failover", "aside", "--yes")
    old.run("produce", "aside", input="lost\n" * 7)

    switch = ["link", "switch", "aside"]
    assert "up to 7 in aside" in new.run(*switch, "--yes", code=1).stderr
    assert "aside" not in [one["link"] for one in old.json("link", "list")]
    plan = new.json(*switch, "--move-aside", "--dry-run")
    assert plan["steps"] == [{"topic": "aside", "set_aside": 7}] and "7 records" in plan["plan"]
    new.run(*switch, "--move-aside", "--yes")
    reverse = Caller(old.broker.admin_address).request("GET", "/admin/links/aside")[1]
    assert (reverse["users"], reverse["quotas"], reverse["acls"]) == (False, False, True)


def test_copy_back_carries_only_the_positions_that_moved_here(sites):
    old, new = sites
    old.fill("back", 100)
    groups = ["back-advanced", "back-rewound", "back-rewound-there", "back-advanced-there"]
    for group in groups:
        old.seek(group, "back", 50)
    for group in ("back-workers", "back-workers-there"):
        old.seek(group, "back", 50, "--share")
    new.mirror("back", old)
    new.run("link", "promote", "back", "--yes")

    new.run("produce", "back", input="v\n" * 10)
    new.seek("back-advanced", "back", 70)
    new.seek("back-rewound", "back", 20)
    old.seek("back-rewound-there", "back", 10)
    old.seek("back-advanced-there", "back", 90)
    old.seek("back-workers-there", "back", 90)
    work = ["consume", "back", "--share-group", "back-workers", "--follow", "--count", 60]
    assert len(new.run(*work).stdout.split()) == 60
    new.fill("back-new", 1)

    copy_back = ["link", "copy-back", "back", "--yes"]
    assert "--accept topic:back-new" in new.run(*copy_back, code=1).stderr
    report = new.json(*copy_back, "--accept", "topic:back-new")
    assert [old.position(group) for group in groups] == [70, 20, 10, 90]
    assert [old.position(group) for group in ("back-workers", "back-workers-there")] == [110, 90]
    named = {one["id"] for one in report["differences"]}
    assert {"positions:back-rewound-there", "delivery:back-workers-there"} <= named
    assert named.isdisjoint({"positions:back-rewound", "delivery:back-workers"})
