"""An HTTP caller has its user's ACLs and quotas, whichever node it asks and whichever one leads."""

import contextlib
import time
import types

import pytest

import http_cluster
from cluster import eventually
from command import Chronik
from console_api import Caller
from http_api import Events, Instance, Kafka, values
from http_cluster import balancer, start_all
from oidc_provider import Provider

pytestmark = pytest.mark.xdist_group("http-rights")
RATE, SIZE, COUNT = 100_000, 20_000, 16


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The group billing may use shop.*, and so may the user app; the user reader may only read."""
    folder = tmp_path_factory.mktemp("rights")
    for name, text in ("secret", "0123456789abcdef" * 4), ("user", "admin:admin-password\n"):
        (folder / name).touch(0o600)
        (folder / name).write_text(text)
    with contextlib.closing(Provider()) as provider, http_cluster.shared(
        folder, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", *provider.settings,
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "sasl.oauthbearer.groups.claim.name=groups", f"raft.secret.file={folder / 'secret'}",
        f"bootstrap.user.file={folder / 'user'}", "authorization.enable=true",
        "super.users=User:admin",
    ) as cluster:
        start_all(cluster)
        chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap, CHRONIK_SASL_USER="admin",
                          CHRONIK_SASL_PASSWORD="admin-password")
        topics, groups = ("--topic", "shop.", "--prefix"), ("--group", "shop.", "--prefix")
        for rights in topics, groups:
            chronik.run("acl", "grant", "--principal", "Group:billing", "--principal", "app",
                        "--operation", "all", *rights)
            chronik.run("acl", "grant", "--principal", "reader", "--operation", "read", *rights)
        chronik.run("acl", "grant", "--deny", "--principal", "Group:contractors",
                    "--operation", "all", *topics)
        chronik.run("acl", "grant", "--deny", "--principal", "Group:interns",
                    "--operation", "all", *groups)
        for user in "app", "reader":
            chronik.run("user", "create", user, "--password-stdin", input=f"{user}-password\n")

        def token(user, *groups):
            return provider.token(user, groups=groups)

        kafka = Kafka(
            cluster.bootstrap,
            [balancer([node], password="admin:admin-password") for node in cluster.nodes],
            **{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
               "sasl.username": "admin", "sasl.password": "admin-password"}).wait_coordinators()
        yield types.SimpleNamespace(
            nodes=cluster.nodes, chronik=chronik, kafka=kafka, token=token,
            user=lambda name: balancer(cluster.nodes, password=f"{name}:{name}-password"),
            member=lambda *login: balancer(cluster.nodes, token=token(*login)))


def on_each_node(site, request):
    """The port gives each of the requests to another node; only one of them leads."""
    return {request().code for _ in site.nodes}


def test_a_refused_caller_writes_nothing_and_learns_of_no_topic(site):
    topic = site.kafka.create("shop.orders")
    site.kafka.create("payroll")
    record, reader = [{"value": 1}], site.user("reader")
    for port, code in [
        (balancer(site.nodes), 40101), (balancer(site.nodes, password="app:wrong"), 40101),
        (reader, 40301), (site.user("app"), 200),
    ]:
        assert on_each_node(site, lambda port=port: port.produce(topic, record)) == {code}
    assert len(site.kafka.stored(topic)) == 3 and values(reader.read(topic).ok()) == [1] * 3
    assert reader.produce_v3(topic, value={"type": "JSON", "data": 1}).code == 40301
    for name in "payroll", "missing":
        assert reader.read(name).code == reader.get(f"/topics/{name}").code == 40301
    assert "payroll" not in reader.get("/topics").ok()
    assert reader.get(f"/topics/{topic}").ok()["configs"] is None


def test_a_groups_denial_holds_on_the_nodes_that_do_not_lead(site):
    queue = site.kafka.queue("shop.invoices")
    member, contractor = site.member("ann", "billing"), site.member("ann", "billing", "contractors")
    intern = site.member("ann", "billing", "interns")
    for _ in site.nodes:
        member.add(queue, [1])
    jobs = member.jobs(queue, queue, 3)
    consumer = Instance(member, "shop.readers").subscribed(queue)
    assert values(consumer.take(3)) == [1] * 3
    member.add(queue, [2])
    polled = f"{consumer.path}/records"
    for request in [
        lambda: contractor.produce(queue, [{"value": 3}]),
        lambda: contractor.read(queue),
        lambda: contractor.get(f"/topics/{queue}/events"),
        lambda: contractor.receive(queue, queue),
        lambda: intern.receive(queue, queue),
        lambda: intern.settle(queue, "accept", jobs),
        lambda: intern.get(polled),
        # The same user has made the locks and the instance, with another token.
        lambda: contractor.settle(queue, "accept", jobs),
        lambda: contractor.get(polled),
    ]:
        assert on_each_node(site, request) == {40301}
    assert Events(intern, queue).values(4) == [1, 1, 1, 2]
    member.settle(queue, "accept", jobs).ok()
    assert values(consumer.take(1)) == [2]


def test_nobody_uses_another_users_receipt_or_consumer(site):
    queue, app, reader = site.kafka.queue("shop.emails"), site.user("app"), site.user("reader")
    app.add(queue, [1])
    jobs, consumer = app.jobs(queue, queue, 1), Instance(app, "shop.mine").subscribed(queue)
    assert on_each_node(site, lambda: reader.settle(queue, "accept", jobs)) == {40904}
    theirs = Instance(reader, "shop.mine")
    assert on_each_node(site, theirs.poll) == on_each_node(site, theirs.delete) == {40403}
    app.settle(queue, "accept", jobs).ok()
    assert values(consumer.take(1)) == [1]


def test_a_remembered_password_ends_with_its_user(site):
    site.chronik.run("user", "create", "brief", "--password-stdin", input="brief-password\n")
    port = site.user("brief")
    assert on_each_node(site, lambda: port.get("/")) == {200}
    site.chronik.run("user", "delete", "brief", "--yes")
    # Each node has the deletion once it has a later topic.
    site.kafka.create("shop.later")
    assert on_each_node(site, lambda: port.get("/")) == {40101}


def limited(site, user, key):
    """The login of a user with a quota, and a topic with `COUNT` large records."""
    site.chronik.run("quota", "set", "--user", user, f"{key}={RATE}")
    topic = site.kafka.queue(f"shop.{user}")
    for _ in range(COUNT):
        site.user("app").add(topic, ["x" * SIZE])
    return (user, "billing"), topic


def assert_limited(transfer):
    """`transfer` returns how many large records it has moved. A slow machine only adds time."""
    began, moved = time.monotonic(), []
    eventually(lambda: moved.append(transfer(sum(moved))) or sum(moved) >= COUNT, "all are moved")
    # An idle client has saved a second, and each node's connection may exceed that by a request.
    assert moved.count(1) == COUNT
    assert (COUNT - 3) * SIZE <= RATE * (time.monotonic() - began + 1)


def body_unless_refused(response):
    return None if response.code == 429 else response.ok()


def test_a_producers_quota_holds_through_all_nodes_together(site):
    login, topic = limited(site, "writer", "producer_byte_rate")
    port, record = site.member(*login), [{"value": "x" * SIZE}]
    assert_limited(lambda _: 1 if body_unless_refused(port.produce(topic, record)) else 0)
    assert port.end(topic) == 2 * COUNT


def test_a_consumers_quota_holds_for_reads(site):
    login, topic = limited(site, "auditor", "consumer_byte_rate")
    port = site.member(*login)
    assert_limited(
        lambda offset: len(body_unless_refused(port.read(topic, 0, offset, max_bytes=SIZE)) or []))


def test_a_consumers_quota_holds_for_jobs(site):
    login, topic = limited(site, "worker", "consumer_byte_rate")
    port, none = site.member(*login), {"records": []}
    assert_limited(
        lambda _: len((body_unless_refused(port.receive(topic, topic, 1, 500)) or none)["records"]))


def test_the_console_obeys_its_users_quota(site):
    login, topic = limited(site, "support", "producer_byte_rate")
    console = Caller(site.nodes[0].admin_address).log_in(token=site.token(*login))

    def produce(_):
        status, content = console.change("topic/produce", topic=topic, value="x" * SIZE)
        assert status in (200, 429), content
        return int(status == 200)

    assert_limited(produce)
    assert site.user("app").end(topic) == 2 * COUNT


def test_a_producers_debt_holds_back_no_acknowledgement_and_no_read(site):
    login, topic = limited(site, "debtor", "producer_byte_rate")
    ports = [balancer([node], token=site.token(*login)) for node in site.nodes]
    jobs = ports[0].jobs(topic, topic, len(ports))
    site.chronik.run("quota", "set", "--user", login[0], "producer_byte_rate=5000")
    ports[0].add(topic, ["x" * 500_000])
    for port, job in zip(ports, jobs, strict=True):
        port.settle(topic, "accept", [job]).ok()
        assert port.read(topic, max_bytes=1).ok()


def test_a_search_goes_to_the_end_under_a_quota(site):
    login, topic = limited(site, "searcher", "consumer_byte_rate")
    site.user("app").add(topic, ["x" * 200_000])
    site.user("app").add(topic, ["needle"])
    console = Caller(site.nodes[0].admin_address).log_in(token=site.token(*login))
    query, found = {"from": "start"}, {"at_end": False, "records": []}
    while not found["at_end"] and not found["records"]:
        found = console.get(f"topics/{topic}/records", filter="needle", **query)
        assert found["problems"] == []
        query = {"cursor": found["cursor"]}
    assert len(found["records"]) == 1
