"""Share groups on real clusters: workers and nodes are killed, and a cluster is restored."""

import itertools
import time

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from cluster import NotServed, eventually, say
from load import create_topic, setting
from share_groups import (
    ACCEPT,
    DEAD_LETTER_TOPIC,
    EARLIEST,
    OPTIONS,
    REJECT,
    RELEASE,
    SETTINGS,
    configure,
    counts,
    dead_letters_to,
    letter_fields,
    share_consumer,
    start_offsets,
    wait_settled,
    work,
)
from share_workers import Host, Ledger, is_poisonous
from sizes import sized
from tiering import (
    KIB,
    MIB,
    NumberedRecords,
    consume,
    destroy,
    take_point,
    tiered,
    wait_until_only_remote,
)

RECORDS = setting("CHRONIK_SHARE_RECORDS", sized(2000, full=6000))
ROUNDS = sized(1, full=3) if RECORDS < 50_000 else 10
SECONDS = 120 + RECORDS // 500
PARTITIONS, HOSTS, WORKERS_PER_HOST = 2, 5, 4
KEYS = 498
LIMIT, DELAY_MS, BACKOFF_MS, HEADER_DELAY_MS = 4, 100, 100, 600
GROUP, TOPIC, LETTERS = "workers", "jobs", "dlq.jobs"


def admin_of(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})


def addresses(cluster):
    return [node.address for node in cluster.nodes]


class Jobs:
    """Produces numbered records, and remembers where each is and when it is due."""

    def __init__(self, cluster):
        self.places, self.due, self.errors = {}, [], []
        self.producer = Producer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "enable.idempotence": True,
                "log_level": 0,
                "message.timeout.ms": SECONDS * 1000,
                "batch.num.messages": 40,
                "reconnect.backoff.max.ms": 200,
                "retry.backoff.max.ms": 200,
                "queue.buffering.max.messages": 0,
            }
        )

    def delivered(self, error, message):
        if error:
            self.errors.append(error)
        else:
            self.places[int(message.value())] = (message.partition(), message.offset())

    def send_up_to(self, end):
        for number in range(len(self.due), end):
            now = int(time.time() * 1000)
            has_header = number % 50 == 3
            self.due.append(now + (HEADER_DELAY_MS if has_header else DELAY_MS))
            headers = {"trace": b"%d" % number}
            if has_header:
                headers["due"] = b"%d" % self.due[-1]
            self.producer.produce(
                TOPIC,
                b"%d" % number,
                b"%d" % (number % KEYS),
                number % PARTITIONS,
                timestamp=now,
                headers=headers,
                on_delivery=self.delivered,
            )

    def finish(self):
        assert self.producer.flush(SECONDS) == 0 and not self.errors, self.errors[:3]
        return [len(range(partition, RECORDS, PARTITIONS)) for partition in range(PARTITIONS)]


class Workers:
    def __init__(self, cluster):
        self.cluster, self.ledger, self.hosts = cluster, Ledger(), []
        for _ in range(HOSTS):
            self.add_host()

    def add_host(self):
        path = self.cluster.directory / f"workers{len(self.hosts)}.events"
        self.hosts.append(Host(path, self.cluster.bootstrap, GROUP, TOPIC, WORKERS_PER_HOST))

    def replace_oldest_host(self):
        self.hosts[-HOSTS].kill()
        self.add_host()

    def wait_delivered(self, count):
        eventually(
            lambda: len(self.ledger.update(self.hosts).delivered) >= count,
            f"{count} records are delivered",
            SECONDS,
        )

    def close(self):
        for host in self.hosts:
            host.kill()


def kill_workers_and_nodes(cluster, jobs, workers):
    """In each round a process of workers and a leader die in the middle of a backlog."""
    share = RECORDS // ROUNDS
    for done in range(0, share * ROUNDS, share):
        jobs.send_up_to(done + share)
        workers.wait_delivered(done + share // 4)
        workers.replace_oldest_host()
        leader = cluster.wait_leader(TOPIC, done // share % PARTITIONS)
        leader.kill()
        workers.wait_delivered(done + share * 3 // 4)
        leader.start().wait_ready()
        cluster.wait_healthy()
    jobs.send_up_to(RECORDS)


def read_letters(cluster, jobs):
    """By number, the delivery count and the time of a record's first dead letter."""
    letters = {}
    for message in consume(cluster, LETTERS, PARTITIONS):
        number, fields = int(message.value()), letter_fields(message)
        place = (int(fields["partition"]), int(fields["offset"]))
        assert (fields["group"], fields["topic"], place) == (GROUP, TOPIC, jobs.places[number])
        assert (message.partition(), message.key()) == (place[0], b"%d" % (number % KEYS))
        assert ("trace", message.value()) in message.headers()
        letters.setdefault(number, (int(fields["delivery.count"]), message.timestamp()[1] / 1000))
    return letters


def check_record(number, jobs, ledger, letters):
    deliveries, confirmed = ledger.delivered[number], ledger.confirmed[number]
    story = f"record {number}: delivered {deliveries}, confirmed {confirmed}"
    assert not deliveries or ledger.places[number] == jobs.places[number], story
    outcomes = [delivery.outcome for delivery in deliveries]
    if number in letters:
        # A record can also use up its deliveries on workers that are killed.
        assert REJECT in outcomes or letters[number][0] == LIMIT, story
        assert ACCEPT not in [step.outcome for step in confirmed], story
    else:
        assert ACCEPT in outcomes and not is_poisonous(number), story
    assert len([step for step in confirmed if step.outcome != RELEASE]) <= 1, story
    for delivery in deliveries:
        assert delivery.delivery_count <= LIMIT, story
        assert delivery.ended * 1000 >= jobs.due[number], story
        for step in confirmed:
            if delivery.began >= step.ended:
                assert step.outcome == RELEASE, story
                assert delivery.delivery_count > step.delivery_count, story
            if delivery.delivery_count > step.delivery_count and delivery.ended > step.began:
                # The broker's clock counts whole milliseconds.
                assert delivery.ended >= step.began + (BACKOFF_MS - 1) / 1000, story


def check_order(earlier, later, ledger, letters):
    """Two neighbours of one key."""
    before, after = ledger.delivered[earlier], ledger.delivered[later]
    if not after:
        return
    story = f"record {earlier}: {before}, letter {letters.get(earlier)}; record {later}: {after}"
    first_arrival = min(delivery.ended for delivery in after)
    may_be_settled = [delivery.ended for delivery in before if delivery.outcome == ACCEPT]
    may_be_settled += [letters[earlier][1]] if earlier in letters else []
    assert min(may_be_settled) <= first_arrival, story
    assert all(delivery.began <= first_arrival for delivery in before), story


@pytest.mark.parametrize("ordering", ["none", "key"])
def test_twenty_workers_settle_every_record_while_workers_and_nodes_are_killed(
    cluster_factory, history, ordering
):
    cluster = cluster_factory(options=[*OPTIONS, "--set", "offsets.topic.num.partitions=3"]).start()
    create_topic(cluster, history, LETTERS, PARTITIONS, config=DEAD_LETTER_TOPIC)
    cluster.wait_leader(LETTERS)
    configure(
        admin_of(cluster),
        GROUP,
        EARLIEST
        | dead_letters_to(LETTERS)
        | {
            "share.record.lock.duration.ms": 5000,
            "share.delivery.count.limit": LIMIT,
            "share.retry.backoff.ms": BACKOFF_MS,
            "share.retry.backoff.max.ms": 2 * BACKOFF_MS,
            "share.delivery.delay.ms": DELAY_MS,
            "share.delivery.time.header": "due",
            "share.ordering": ordering,
        },
    )
    # After the group's configuration, so a node that has the topic has that too.
    create_topic(cluster, history, TOPIC, PARTITIONS)
    jobs, workers = Jobs(cluster), Workers(cluster)
    try:
        kill_workers_and_nodes(cluster, jobs, workers)
        ends = {(TOPIC, partition): end for partition, end in enumerate(jobs.finish())}
        workers.wait_delivered(RECORDS * 99 // 100)

        def is_settled():
            workers.ledger.update(workers.hosts)
            if (found := start_offsets(addresses(cluster), GROUP)) != ends:
                raise NotServed(f"the group starts at {found}")
            return True

        eventually(is_settled, "every record is settled", SECONDS)
    finally:
        workers.close()

    ledger, letters = workers.ledger.update(workers.hosts), read_letters(cluster, jobs)
    for number in range(RECORDS):
        check_record(number, jobs, ledger, letters)
    for key in range(KEYS if ordering == "key" else 0):
        for earlier, later in itertools.pairwise(range(key, RECORDS, KEYS)):
            check_order(earlier, later, ledger, letters)
    deliveries = sum(map(len, ledger.delivered.values()))
    say(f"{RECORDS} records: {deliveries} deliveries, {len(letters)} dead letters")


@pytest.mark.object_storage
def test_a_group_reads_from_the_bucket_and_comes_back_from_a_recovery_point(clusters, history):
    old = clusters.start(1, settings=SETTINGS)
    create_topic(old, history, TOPIC, replicas=1, config=tiered(256 * KIB))
    configure(
        admin_of(old),
        GROUP,
        EARLIEST
        | {
            "share.retry.backoff.ms": 3_600_000,
            "share.retry.backoff.max.ms": 3_600_000,
        },
    )
    records = NumberedRecords(old, TOPIC, 1).write(2 * MIB)
    (end,) = records.ends
    wait_until_only_remote(old.nodes, TOPIC, 0, 20)
    with share_consumer(old.bootstrap, GROUP, TOPIC) as consumer:
        found = work(consumer, end, lambda message: RELEASE if message.offset() == 7 else ACCEPT)
    assert counts(found) == [(offset, 1) for offset in range(end)]
    for message, _ in found:
        records.check(0, message.offset(), message.key(), message.value())
    take_point(old)
    destroy(old)

    new, _ = clusters.restore(1, settings=SETTINGS)
    wait_settled(addresses(new), GROUP, TOPIC, [7])
    records.connect(new)
    records.write(records.RECORD_BYTES)
    # Neither the accepted records come again, nor the one that waits.
    with share_consumer(new.bootstrap, GROUP, TOPIC) as consumer:
        assert counts(work(consumer, 1)) == [(end, 1)]
