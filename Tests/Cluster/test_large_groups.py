"""Up to 50 consumers join, leave and crash over 500 partitions, in each protocol and in both."""

import itertools
import time
from dataclasses import dataclass

import pytest
from confluent_kafka import ConsumerGroupType
from confluent_kafka.admin import AdminClient

from cluster import eventually, say
from group_members import Host, Ownership
from load import create_topic
from sizes import sized

PARTITIONS = sized(50, full=500)
FIFTH = sized(1, full=2)
HOSTS, MEMBERS_PER_HOST = 5 * FIFTH, sized(2, full=5)
SECONDS = 120


@dataclass(frozen=True)
class Timeouts:
    session_ms: int
    heartbeat_ms: int


class Group:
    def __init__(self, cluster, topic, timeouts, path):
        self.topic, self.timeouts, self.path = topic, timeouts, path
        self.connection = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self.admin = AdminClient(self.connection)
        self.nodes = cluster.nodes
        path.touch()
        self.ownership = Ownership(path)
        self.names = (f"member-{number}" for number in itertools.count())
        self.hosts = []
        # Per step, the seconds until all partitions were owned again.
        self.durations = []

    def join(self, count, assignor):
        """Starts hosts; `uniform` is the new protocol's assignor, the others are classic."""
        config = {**self.connection, "group.id": self.topic, "enable.auto.commit": False,
                  "fetch.wait.max.ms": 1_000}
        if assignor == "uniform":
            config["group.protocol"] = "consumer"
        else:
            config |= {"group.protocol": "classic", "partition.assignment.strategy": assignor,
                       "session.timeout.ms": self.timeouts.session_ms,
                       "heartbeat.interval.ms": self.timeouts.heartbeat_ms}
        hosts = [Host(self.path, self.topic, config,
                      list(itertools.islice(self.names, MEMBERS_PER_HOST))) for _ in range(count)]
        self.hosts += hosts
        return hosts

    def change(self, what, leave=(), crash=(), join=0, assignor=None):
        """Does all of these at once, and waits for the group to settle; returns the new hosts."""
        began = time.monotonic()
        for host in leave:
            host.leave()
        for host in crash:
            host.crash()
        joined = self.join(join, assignor)

        def is_settled():
            self.ownership.update()
            assert not self.ownership.owned_twice, what
            return self.ownership.is_balanced(PARTITIONS)

        self.wait(is_settled, f"each partition has one owner after {what}")
        self.durations.append((what, round(self.ownership.changed_at - began, 2)))
        return joined

    def wait_for_type(self, wanted):
        def has_type():
            found = self.describe().result(SECONDS)
            return found.type == wanted and len(found.members) == len(self.ownership.owned)

        self.wait(has_type, f"the group and its members are described as {wanted}")

    def wait(self, condition, what):
        try:
            eventually(condition, what, SECONDS)
        except (TimeoutError, AssertionError) as error:
            raise AssertionError("\n".join([str(error), *self.report()])) from None

    def report(self):
        """The group as its members and its coordinator see it, and what disturbed the nodes."""
        seen = self.ownership
        yield f"shares by the members: { {name: len(own) for name, own in seen.owned.items()} }"
        yield f"leaving: {sorted(seen.leaving)}; lost: {seen.lost}; twice: {seen.owned_twice}"
        yield f"last event {time.monotonic() - seen.changed_at:.0f} s ago"
        yield f"exit codes of the hosts: {[host.process.poll() for host in self.hosts]}"
        described = self.describe()
        if error := described.exception():
            yield f"not described: {error}"
        else:
            group = described.result()
            shares = {m.client_id: len(m.assignment.topic_partitions) for m in group.members}
            yield f"{group.type}, {group.state} on node {group.coordinator.id}: {shares}"
            yield f"not in the group: {sorted(seen.owned.keys() - shares.keys())}"
        for node in self.nodes:
            warnings = [line for line in node.log().splitlines() if " INFO " not in line]
            yield from (f"{node}: {line}" for line in warnings[-10:])

    def describe(self):
        return self.admin.describe_consumer_groups([self.topic])[self.topic]

    def close(self):
        for host in self.hosts:
            host.kill()


def in_one_protocol(group, assignor, kind):
    hosts = group.change("the start", join=HOSTS - FIFTH, assignor=assignor)
    hosts += group.change("joins", join=FIFTH, assignor=assignor)
    group.wait_for_type(kind)
    hosts += group.change("leaves and joins", leave=hosts[:FIFTH], join=FIFTH, assignor=assignor)
    group.change("a leave", leave=[hosts[FIFTH]])
    group.change("crashes", crash=hosts[FIFTH + 1 : 2 * FIFTH + 1])
    group.wait_for_type(kind)


def classic(group):
    in_one_protocol(group, "cooperative-sticky", ConsumerGroupType.CLASSIC)


def consumer(group):
    in_one_protocol(group, "uniform", ConsumerGroupType.CONSUMER)


def migration(group):
    """A rolling change to the new protocol and back, with crashes while the group is mixed."""
    first, half = 2 * FIFTH, HOSTS // 2
    old = group.change("the start", join=HOSTS, assignor="range")
    group.wait_for_type(ConsumerGroupType.CLASSIC)
    new = group.change("the first upgrades", leave=old[:first], join=first, assignor="uniform")
    group.wait_for_type(ConsumerGroupType.CONSUMER)
    group.change("a crash in each protocol", crash=[old[first], new.pop()])
    new += group.change("the last upgrades", leave=old[first + 1 :], join=HOSTS - len(new),
                        assignor="uniform")
    group.change("the first downgrades", leave=new[:half], join=half, assignor="range")
    group.wait_for_type(ConsumerGroupType.CONSUMER)
    group.change("the last downgrades", leave=new[half:], join=HOSTS - half, assignor="range")
    group.wait_for_type(ConsumerGroupType.CLASSIC)


@pytest.fixture
def play(cluster_factory, transport, history, topic, tmp_path):
    groups = []

    def play(scenario, timeouts):
        settings = {
            "offsets.topic.num.partitions": 3,
            "group.consumer.min.session.timeout.ms": timeouts.session_ms,
            "group.consumer.session.timeout.ms": timeouts.session_ms,
            "group.consumer.min.heartbeat.interval.ms": timeouts.heartbeat_ms,
            "group.consumer.heartbeat.interval.ms": timeouts.heartbeat_ms,
        }
        options = [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]
        cluster = cluster_factory(transport=transport, options=options).start()
        cluster.wait_leader()
        create_topic(cluster, history, topic, PARTITIONS, replicas=1, seconds=SECONDS)
        groups.append(Group(cluster, topic, timeouts, tmp_path / "events.jsonl"))
        scenario(groups[-1])
        return groups[-1]

    yield play
    for group in groups:
        group.close()


@pytest.mark.parametrize("scenario", [classic, consumer, migration])
def test_no_partition_is_owned_twice_and_all_are_owned_again(play, scenario):
    group = play(scenario, Timeouts(session_ms=10_000, heartbeat_ms=1_000))
    assert group.ownership.owned_twice == group.ownership.overlaps == []


@pytest.mark.timing
@pytest.mark.parametrize("scenario", [classic, consumer, migration])
def test_all_are_owned_again_within_the_session_timeout_and_two_heartbeats(play, scenario):
    timeouts = Timeouts(session_ms=10_000, heartbeat_ms=3_000)
    group = play(scenario, timeouts)
    say(f"\nseconds until all partitions were owned again: {group.durations}")
    bound = (timeouts.session_ms + 2 * timeouts.heartbeat_ms) / 1000
    assert [step for step in group.durations if step[1] > bound] == []
    assert group.ownership.lost == []


@pytest.mark.parametrize(("end", "owned_twice"), [
    ("revoked", [(7, "a", "b")]), ("crashed", [(7, "a", "b")]), ("lost", []),
])
def test_the_check_finds_a_partition_that_moved_before_it_was_revoked(end, owned_twice):
    ownership = Ownership(path=None)
    for event in [("started", "a", []), ("started", "b", []), ("assigned", "a", [6, 7]),
                  ("revoked", "a", [6]), ("assigned", "b", [6, 7]), (end, "a", [7])]:
        ownership.apply(0, *event)
    assert ownership.owned_twice == owned_twice
