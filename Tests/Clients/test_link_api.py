"""A link's admin routes between two real brokers; every response is held against openapi.json."""

import contextlib
import json
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    ConfigResource,
    NewPartitions,
    NewTopic,
)

from broker import Broker
from certificates import Authority
from command import Chronik
from console_api import OPERATIONS, Caller

SECONDS = 60
PASSWORD = "s3cret-of-the-link"


def eventually(condition, what):
    deadline = time.monotonic() + SECONDS
    while not (found := condition()):
        assert time.monotonic() < deadline, f"not within {SECONDS} s: {what}"
        time.sleep(0.05)
    return found


def wait(results):
    return [result.result(SECONDS) for result in results.values()]


class Site:
    def __init__(self, directory, *settings, client=None):
        settings = [
            "link.sync.interval.ms=100",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            *settings,
        ]
        self.broker = Broker(
            directory, *[part for one in settings for part in ("--set", one)]
        ).start()
        self.kafka = {"bootstrap.servers": self.broker.address, **(client or {})}
        self.admin = AdminClient(self.kafka)
        self.chronik = Chronik(CHRONIK_BROKERS=self.broker.address)
        self.caller = Caller(self.broker.admin_address)

    def post(self, action, status=200, link="move", **body):
        found, content = self.caller.request("POST", f"/admin/links/{link}/{action}", body or None)
        assert found == status, content
        return content

    def link(self):
        return self.caller.request("GET", "/admin/links/move")[1]

    def topic(self, name, **wanted):
        """The link's topic, once it has these values."""

        def find():
            return [
                topic
                for topic in self.link()["topics"]
                if topic["name"] == name and wanted.items() <= topic.items()
            ]

        try:
            return eventually(find, f"{name} has {wanted}")[0]
        except AssertionError as error:
            raise AssertionError(self.link()) from error

    def has(self, name, end):
        eventually(lambda: self.topic(name)["partitions"][0]["end"] == end, f"{name} ends at {end}")

    def health(self):
        return self.caller.request("GET", "/admin/cluster/health")[1]

    def create(self, name, **config):
        wait(self.admin.create_topics([NewTopic(name, 1, config=config)]))

    def produce(self, name, count, value="v"):
        producer, errors = Producer(self.kafka | {"enable.idempotence": True}), []
        for _ in range(count):
            producer.produce(
                name, value, partition=0, on_delivery=lambda error, _: errors.append(error)
            )
        assert producer.flush(SECONDS) == 0 and errors == [None] * count

    def consumer(self, group):
        return contextlib.closing(
            Consumer(self.kafka | {"group.id": group, "enable.auto.commit": False})
        )

    def commit(self, group, name, offset):
        with self.consumer(group) as consumer:
            consumer.commit(
                offsets=[TopicPartition(name, 0, offset, leader_epoch=7)], asynchronous=False
            )

    def position(self, group, name):
        with self.consumer(group) as consumer:
            return consumer.committed([TopicPartition(name, 0)], SECONDS)[0]

    def reaches(self, group, name, offset):
        eventually(lambda: self.position(group, name).offset == offset, f"{group} is at {offset}")

    def follows_again(self):
        """Returns after a whole round of following that began after this call."""
        for _ in range(2):
            last = self.link()["followed_ms"]
            eventually(lambda last=last: self.link()["followed_ms"] != last, "another round")


@pytest.fixture
def site(tmp_path):
    sites = []

    def start(*settings, **options):
        sites.append(Site(tmp_path / f"site-{len(sites)}", *settings, **options))
        return sites[-1]

    yield start
    for one in sites:
        one.admin = None
        one.broker.stop()
        assert "Fatal error" not in one.broker.log and "s3cret" not in one.broker.log


def rejoin(primary, name):
    topic = primary.topic(name, state="promoted")
    return {
        **{key: topic[key] for key in ["name", "topic_id", "source_topic_id"]},
        "offsets": [partition["promotion_offset"] for partition in topic["partitions"]],
        "promoted_ms": topic["promotion"]["time_ms"],
    }


@pytest.mark.tour("You can move in without changing an offset")
def test_a_link_follows_is_promoted_and_is_reversed(site):
    old, new = site("log.retention.ms=-1"), site()
    old.create("orders")
    old.produce("orders", 10)
    old.commit("shop", "orders", 4)
    source = [old.broker.address]
    assert "itself" in old.post("create", 409, bootstrap=source)["error"]
    new.create("own")
    old.create("own")
    assert "own" in new.post("create", 409, bootstrap=source)["error"]
    new.post("create", bootstrap=source, exclude_topics=["own"])
    new.has("orders", 10)
    new.reaches("shop", "orders", 4)
    assert new.position("shop", "orders").leader_epoch is None
    config = wait(new.admin.describe_configs([ConfigResource("topic", "orders")]))[0]
    assert config["retention.ms"].value == "-1"
    wait(old.admin.create_partitions([NewPartitions("orders", 2)]))
    new.topic("orders", partition_count=2)
    assert new.post("alter", bytes_per_second=1 << 30)["bytes_per_second"] == 1 << 30
    assert new.caller.get("links")["links"][0]["name"] == "move"
    assert len(new.caller.request("GET", "/admin/links")[1]["links"]) == 1
    assert "orders" in new.post("compare")["source_topics"]
    new.post("delete", 409)

    transactional = Producer(old.kafka | {"transactional.id": "till"})
    transactional.init_transactions(SECONDS)
    transactional.begin_transaction()
    transactional.produce("orders", "t", partition=0)
    transactional.flush(SECONDS)
    assert "orders-0 has an open transaction" in new.post("promote", 409)["error"]
    transactional.commit_transaction(SECONDS)
    new.has("orders", 12)
    assert new.post("pause")["state"] == "paused"
    old.commit("shop", "orders", 12)
    assert not new.post("promote", dry_run=True)["ready"]
    new.post("resume")
    new.post("promote")
    promoted = rejoin(new, "orders")
    assert promoted["offsets"] == [12, 0] and new.position("shop", "orders").offset == 12
    assert new.link()["state"] == "promoted"
    new.produce("orders", 3)

    old.post("create", bootstrap=[new.broker.address], reverse=True, exclude_topics=["own"])
    old.post("rejoin", topics=[promoted])
    old.has("orders", 15)
    assert old.topic("orders", state="mirroring")["topic_id"] == promoted["source_topic_id"]
    new.post("delete")
    old.post("failover")
    assert old.topic("orders", state="promoted")["promotion"]["lost"] == 0
    called = {*old.caller.called, *new.caller.called}
    assert {operation for operation in OPERATIONS if "/links" in operation[1]} <= called


def test_scenarios_70_and_71_no_position_is_rewound_or_beyond_the_end(site):
    old, new = site(), site()
    old.create("orders")
    old.produce("orders", 10)
    for group, offset in [("moved", 2), ("ahead", 1_000)]:
        old.commit(group, "orders", offset)
    new.post("create", bootstrap=[old.broker.address])
    new.reaches("moved", "orders", 2)
    new.reaches("ahead", "orders", 10)
    with new.consumer("moved") as consumer:
        consumer.subscribe(["orders"])
        assert consumer.poll(SECONDS).offset() == 2
        consumer.commit(offsets=[TopicPartition("orders", 0, 6)], asynchronous=False)
    new.broker.restart()
    new.follows_again()
    assert new.position("moved", "orders").offset == 6
    # Nor does it skip what it has yet to read here.
    old.commit("moved", "orders", 9)
    new.follows_again()
    assert new.position("moved", "orders").offset == 6
    assert "group 'moved' has had members here" in new.link()["problems"][0]
    assert "group 'moved' has had members" in str(new.post("promote", dry_run=True)["warnings"])


def test_quotas_and_start_offsets_follow_but_no_deleted_topic(site):
    old, new = site(), site()
    old.create("jobs")
    old.produce("jobs", 10)
    old.chronik.run("quota", "set", "producer_byte_rate=1000000", "--user", "clerk")
    old.chronik.run("group", "seek", "workers", "--share", "-t", "jobs", "--to-offset", 7, "--yes")
    new.post("create", bootstrap=[old.broker.address])

    def start():
        found = new.chronik.run("--format", "json", "group", "lag", "workers", code=None)
        return [row["lag"] for row in json.loads(found.stdout or "[]")]

    eventually(lambda: start() == [3], "the share group starts at 7")
    eventually(lambda: "clerk" in new.chronik.run("quota", "list").stdout, "the quota is copied")
    new.chronik.run("quota", "set", "producer_byte_rate=1000000", "--user", "local")
    old.chronik.run("quota", "unset", "producer_byte_rate", "--user", "clerk")
    eventually(lambda: "clerk" not in new.chronik.run("quota", "list").stdout, "the quota is gone")
    old.chronik.run("group", "seek", "workers", "--to-offset", 2, "--yes")
    eventually(lambda: start() == [8], "the rewind follows")
    wait(old.admin.delete_topics(["jobs"]))
    eventually(
        lambda: any("does not list topic jobs" in problem for problem in new.link()["problems"]),
        "the topic is missed",
    )
    assert start() == [8] and "local" in new.chronik.run("quota", "list").stdout


def test_a_failover_says_what_was_lost_and_the_longer_topic_is_moved_aside(site):
    old, new = site(), site()
    old.create("orders")
    old.produce("orders", 5)
    transactional = Producer(old.kafka | {"transactional.id": "till"})
    transactional.init_transactions(SECONDS)
    transactional.begin_transaction()
    transactional.produce("orders", "t", partition=0)
    transactional.flush(SECONDS)
    new.post("create", bootstrap=[old.broker.address])
    new.has("orders", 6)
    new.post("pause")
    # A node applies its metadata in order: once this topic has a leader, the mirror has stopped.
    new.create("later")
    transactional.commit_transaction(SECONDS)
    old.produce("orders", 3, "only-on-the-old-primary")
    with old.consumer("unused") as consumer:
        eventually(
            lambda: consumer.get_watermark_offsets(TopicPartition("orders", 0), SECONDS)[1] == 10,
            "the marker is written",
        )
    new.post("failover")
    result = new.topic("orders", state="promoted")["promotion"]
    assert [aborted["first_offset"] for aborted in result["aborted"]] == [5] and result["lost"] == 4

    promoted = rejoin(new, "orders")
    old.post("create", bootstrap=[new.broker.address], reverse=True)
    old.post("rejoin", topics=[promoted])
    assert "orders-0 ends at 10" in old.topic("orders", state="failed")["error"]
    eventually(
        lambda: any(
            "topic orders has failed" in cause["message"] for cause in old.health()["causes"]
        ),
        "the health names the topic",
    )
    old.post("rejoin", topics=[promoted], move_aside=True)
    assert old.topic("orders", state="mirroring")["topic_id"] != promoted["source_topic_id"]
    old.has("orders", 7)
    eventually(
        lambda: any(
            b"only-on-the-old-primary" in path.read_bytes()
            for path in old.broker.data_dir.glob("quarantine/**/*")
            if path.is_file()
        ),
        "the records are in the quarantine",
    )


def test_credentials_go_only_to_their_addresses_and_appear_nowhere(site, tmp_path):
    authority = Authority(tmp_path)
    identity = authority.server()
    (tmp_path / "user").write_text(f"admin:{PASSWORD}\n")
    (tmp_path / "user").chmod(0o600)
    old = site(
        "listeners=SASL_SSL://127.0.0.1:0",
        f"bootstrap.user.file={tmp_path}/user",
        f"ssl.cert.file={identity.certificate}",
        f"ssl.key.file={identity.key}",
        "authorization.enable=true",
        client={
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": authority.certificate,
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "admin",
            "sasl.password": PASSWORD,
        },
    )
    old.create("orders")
    old.produce("orders", 2)
    wait(
        old.admin.create_acls(
            [
                AclBinding(kind, name, "LITERAL", "User:clerk", "*", operation, "ALLOW")
                for kind, name, operation in [
                    ("TOPIC", "orders", "READ"),
                    ("BROKER", "kafka-cluster", "ALTER"),
                ]
            ]
        )
    )
    directory = tmp_path / "links"
    directory.mkdir()

    def write(path, password):
        path.write_text(
            f"bootstrap.servers={old.broker.address}\nsecurity.protocol=SASL_SSL\n"
            f"ssl.truststore.type=PEM\nssl.truststore.location={authority.certificate}\n"
            "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram."
            f'ScramLoginModule required username="admin" password="{password}";\n'
        )

    write(directory / "good", PASSWORD)
    write(directory / "wrong", "s3cret-but-wrong")
    write(directory / "broken", 's3cret" s3cret')
    write(tmp_path / "outside", PASSWORD)
    new = site(
        f"link.credentials.dir={directory}",
        "authorization.enable=true",
        "super.users=User:ANONYMOUS",
    )
    source, elsewhere = [old.broker.address], [new.broker.address]
    for status, bootstrap, name, reason in [
        (400, source, "../outside", "the name of a credentials file"),
        (400, source, "missing", "No such file"),
        (400, source, "broken", "JAAS"),
        (400, source + elsewhere, "good", "is not for"),
        (502, source, "wrong", "cannot log in"),
    ]:
        error = new.post("create", status, bootstrap=bootstrap, credentials=name)["error"]
        assert reason in error and "s3cret" not in error
    new.post("create", bootstrap=source, credentials="good")
    new.has("orders", 2)
    assert "is not for" in new.post("alter", 400, bootstrap=elsewhere)["error"]
    new.follows_again()
    every = AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")
    assert [acl.name for acl in new.admin.describe_acls(every).result(SECONDS)] == ["orders"]
    eventually(lambda: "resource=link:move" in new.broker.read_log(), "it is audited")
    own = AclBinding("TOPIC", "orders", "LITERAL", "User:local", "*", "READ", "ALLOW")
    wait(new.admin.create_acls([own]))
    wait(old.admin.delete_acls([every]))
    eventually(
        lambda: new.admin.describe_acls(every).result(SECONDS) == [own], "only the copy is revoked"
    )

    write(directory / "good", "s3cret-but-outdated")
    new.broker.restart()
    eventually(
        lambda: any("cannot log in" in warning["message"] for warning in new.health()["warnings"]),
        "the health says why",
    )
    eventually(lambda: new.health()["healthy"], "the node is healthy despite the link")
    assert "s3cret" not in str([new.health(), new.link()])
    write(directory / "good", PASSWORD)
    old.produce("orders", 1)
    new.has("orders", 3)
    sample = 'chronik_link_topics{link="move",state="mirroring"} 1'
    eventually(lambda: sample in new.caller.request("GET", "/metrics")[1], sample)
    assert new.broker.stop() == 0
    stored = [path.read_bytes() for path in new.broker.data_dir.rglob("*") if path.is_file()]
    assert not any(b"s3cret" in content for content in stored)
