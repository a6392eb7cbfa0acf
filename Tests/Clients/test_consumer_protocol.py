"""Groups of the consumer protocol (KIP-848) with confluent-kafka against one broker."""

import pytest
from confluent_kafka import Consumer, ConsumerGroupType, KafkaError, TopicPartition

from broker import Broker
from cluster import eventually
from test_confluent import admin, create

SECONDS = 60


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("data"),
                    "--set", "group.consumer.min.heartbeat.interval.ms=100",
                    "--set", "group.consumer.heartbeat.interval.ms=100").start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def join(broker, topic):
    """Adds a member to the test's group."""
    members = []

    def join(subscription=topic, **config):
        members.append(Consumer({"bootstrap.servers": broker.address, "group.id": topic,
                                 "group.protocol": "consumer", "enable.auto.commit": False,
                                 "log_level": 0, **config}))
        members[-1].subscribe([subscription])
        return members[-1]

    yield join
    for member in members:
        member.close()


def assignment(member):
    message = member.poll(0.01)
    assert message is None, message.error()
    return sorted((place.topic, place.partition) for place in member.assignment())


def wait_for_shares(members, shares):
    eventually(lambda: [len(assignment(member)) for member in members] == shares,
               f"the members own {shares} partitions", SECONDS)


def describe(broker, group):
    client = admin(broker)
    return client.describe_consumer_groups([group])[group].result(SECONDS)


@pytest.mark.parametrize("assignor", ["uniform", "range"])
def test_members_share_a_topic_and_hand_over_their_offsets(broker, topic, join, assignor):
    create(broker, topic, partitions=4)
    first, second = (join(**{"group.remote.assignor": assignor}) for _ in range(2))
    wait_for_shares([first, second], [2, 2])
    assert sorted(assignment(first) + assignment(second)) == [(topic, n) for n in range(4)]
    described = describe(broker, topic)
    assert (described.type, described.partition_assignor) == (ConsumerGroupType.CONSUMER, assignor)

    place = assignment(first)[0]
    first.commit(offsets=[TopicPartition(*place, 0)], asynchronous=False)
    first.close()
    wait_for_shares([second], [4])
    assert second.committed([TopicPartition(*place)], SECONDS)[0].offset == 0


def test_a_pattern_matches_whole_names_and_topics_created_later(broker, topic, join):
    for name in (f"{topic}-1", f"{topic}-1-other"):
        create(broker, name)
    member = join(f"^{topic}-[0-9]+")
    eventually(lambda: assignment(member), "the member owns a partition", SECONDS)
    assert assignment(member) == [(f"{topic}-1", 0)]
    create(broker, f"{topic}-2")
    wait_for_shares([member], [2])
    assert assignment(member) == [(f"{topic}-1", 0), (f"{topic}-2", 0)]


def test_a_static_member_gets_its_partitions_back(broker, topic, join):
    create(broker, topic, partitions=4)
    static, other = join(**{"group.instance.id": "static"}), join()
    wait_for_shares([static, other], [2, 2])
    owned = assignment(static)
    static.close()
    assert len(describe(broker, topic).members) == 2
    returned = join(**{"group.instance.id": "static"})
    wait_for_shares([returned, other], [2, 2])
    assert assignment(returned) == owned


def test_an_unknown_assignor_is_refused(broker, topic, join):
    create(broker, topic)
    error = join(**{"group.remote.assignor": "unknown"}).poll(SECONDS).error()
    assert error.code() in (KafkaError._FATAL, KafkaError.UNSUPPORTED_ASSIGNOR)
    assert "assignor" in error.str()
