"""The comparison behind a link's cut-over: what stops it, what is accepted, and what cancels it."""

import contextlib
import json
import socket
import struct
import threading

import pytest
from confluent_kafka.admin import AclBinding, ConfigResource

from test_link_access import hide_apis
from test_link_api import SECONDS, Site, eventually, site, wait  # noqa: F401

OPEN = ["authorization.enable=true", "allow.everyone.if.no.acl.found=true"]
CUT_OVER_TAG = 10_001


def acl(topic, principal, operation, permission):
    return AclBinding("TOPIC", topic, "LITERAL", principal, "*", operation, permission)


def fence(source, topic):
    wait(source.admin.create_acls([acl(topic, "User:*", "WRITE", "DENY")]))


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    old = Site(tmp_path_factory.mktemp("old"), *OPEN)
    new = Site(tmp_path_factory.mktemp("new"))
    wait(old.admin.create_acls([acl("*", "User:ANONYMOUS", "ALL", "ALLOW")]))
    yield old, new
    for one in old, new:
        one.admin = None
        one.broker.stop()
        assert "Fatal error" not in one.broker.log


@pytest.fixture
def link(sites):
    """Starts a link for a pattern, whose topics have three records each."""
    old, new = sites

    def start(pattern, *topics):
        for name in topics:
            old.create(name)
            old.produce(name, 3)
        new.post("create", bootstrap=[old.broker.address], topics=[pattern], acls=False)
        for name in topics:
            new.has(name, 3)
        return sites

    yield start
    new.post("failover", wait_ms=20_000)
    new.post("delete")


def stopping(response):
    return {one["id"]: one["resolution"] for one in response["differences"] if one["stops"]}


def test_a_name_conflict_and_a_deleted_topic_stop_a_promotion_until_they_are_accepted(link):
    old, new = link("shop.*", "shop.orders", "shop.scratch")
    old.commit("shop", "shop.scratch", 1)
    new.create("shop.payments")
    old.create("shop.payments")
    wait(old.admin.delete_topics(["shop.scratch"]))
    wanted = {"topic:shop.payments": "decision", "topic:shop.scratch": "decision"}
    eventually(lambda: stopping(new.link()) == wanted, "the status has both")
    plan = new.post("promote", dry_run=True, accept=["topic:misspelt"])
    assert stopping(plan) == stopping(new.post("compare")) == wanted and not plan["ready"]
    assert any("topic:misspelt" in warning for warning in plan["warnings"])
    assert wanted.items() <= stopping(new.post("failover", dry_run=True)).items()
    refusal = new.post("promote", 409, accept=["topic:shop.scratch"])["error"]
    assert "shop.payments" in refusal and "shop.scratch" not in refusal

    assert new.post("promote", accept=list(wanted), wait_ms=20_000)["outcome"] == "promoted"
    new.broker.restart()
    assert [one["accepted"] for one in new.link()["promotions"]] == [sorted(wanted)]
    new.create("shop.later")
    assert stopping(new.post("compare", direction="back")).keys() == {
        "topic:shop.later",
        "topic:shop.scratch",
    }


def test_the_last_step_cancels_for_what_waiting_cannot_end(link):
    old, new = link("bank.*", "bank.orders")
    fence(old, "bank.orders")
    new.create("bank.payments")
    old.create("bank.payments")
    result = new.post("promote", fenced=True, wait_ms=20_000)
    assert result["outcome"] == "cancelled" and list(stopping(result)) == ["topic:bank.payments"]
    [promotion] = new.link()["promotions"]
    assert promotion["cancelled_by"] == result["differences"]
    new.topic("bank.orders", state="mirroring")


def test_the_quiet_second_is_spared_only_behind_a_fence(link):
    old, new = link("mail.*", "mail.fenced", "mail.idle")
    fence(old, "mail.fenced")
    for topic, shown_by in [("mail.fenced", "its fence"), ("mail.idle", "a quiet second")]:
        before = len(new.broker.read_log())
        result = new.post("promote", topics=[topic], fenced=True, wait_ms=20_000)
        assert result["outcome"] == "promoted"
        eventually(lambda start=before, text=shown_by: text in new.broker.read_log()[start:], topic)


def test_a_drilled_topic_is_named_and_mirrored_again_but_a_moved_one_may_go(link):
    old, new = link("__app.*", "__app.drilled", "__app.moved", "__app.rest")
    new.post("failover", topics=["__app.drilled"], wait_ms=20_000)
    assert new.post("promote", topics=["__app.moved"], wait_ms=20_000)["outcome"] == "promoted"
    wait(new.admin.delete_topics(["__app.drilled", "__app.moved"]))
    assert list(stopping(new.post("compare"))) == ["topic:__app.drilled"]
    new.post("resume", topics=["__app.drilled"])
    new.has("__app.drilled", 3)
    assert stopping(new.post("compare")) == {}
    old.produce("__app.moved", 1)
    assert list(stopping(new.post("compare"))) == ["topic:__app.moved"]
    assert "__consumer_offsets" in new.post("alter", 400, topics=["__consumer_offsets"])["error"]


def test_a_source_without_describe_configs_takes_the_links_retention(sites, site):  # noqa: F811
    def relay():
        with contextlib.suppress(OSError):
            while True:
                arguments = (front.accept()[0], old.broker.port, {32})
                threading.Thread(target=hide_apis, args=arguments, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as front:
        source = [f"127.0.0.1:{front.getsockname()[1]}"]
        old, new = site(f"advertised.addr={source[0]}"), sites[1]
        threading.Thread(target=relay, daemon=True).start()
        old.chronik.run("topic", "create", "events")
        assert "--retention" in new.post("create", 400, bootstrap=source)["error"]
        new.post("create", 400, bootstrap=[sites[0].broker.address], topics=["x"], retention_ms=5)
        new.post("create", bootstrap=source, retention_ms=-1)
        new.has("events", 0)
        [config] = wait(new.admin.describe_configs([ConfigResource("topic", "events")]))
        assert config["retention.ms"].value == "-1"
        assert new.post("promote", wait_ms=20_000)["outcome"] == "promoted"
        new.post("delete")


def writers_stopped(source, topic):
    """Sends DescribeCluster with the tag by which a cut-over asks."""
    tag = bytes([1, CUT_OVER_TAG & 0x7F | 0x80, CUT_OVER_TAG >> 7, len(topic)]) + topic.encode()
    request = struct.pack(">hhih", 60, 0, 1, 0) + b"\0\0" + tag
    host, port = source.broker.address.rsplit(":", 1)
    with socket.create_connection((host, port), SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        with connection.makefile("rb") as stream:
            response = stream.read(struct.unpack(">i", stream.read(4))[0])
    return json.loads(response[response.rindex(b'{"writers_stopped"') :])["writers_stopped"]


def test_a_source_confirms_a_fence_unless_a_super_user_writes(sites, site):  # noqa: F811
    old, ruled = sites[0], site("authorization.enable=true", "super.users=User:ANONYMOUS")
    for source in old, ruled:
        source.create("till")
        source.produce("till", 1)
        assert not writers_stopped(source, "till")
        fence(source, "till")
        eventually(lambda source=source: writers_stopped(source, "till"), "the fence holds")

    def is_noticed():
        ruled.produce("till", 1)
        return not writers_stopped(ruled, "till")

    eventually(is_noticed, "the super user is noticed")
