"""librdkafka's consumers, copiers and admin client last through their coordinators' moves and ends.

CHRONIK_SEED chooses the nodes and the moments.
"""

import collections
import contextlib
import itertools
import os
import random
import threading
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from cluster import SECONDS, eventually, say
from lasting_clients import (
    COMMITTED,
    ORDERS,
    PARTITIONS,
    Application,
    copy,
    join_on_command,
    monitor,
)
from load import setting
from ports import free_address
from sizes import sized
from tiering import as_options

EVENTS = sized(4, full=50)
CONSUMERS_PER_EVENT = sized(4, full=6)
COPIERS = sized(2, full=10)
PROTOCOLS = ("classic", "consumer")
OFFSETS, TRANSACTIONS = "__consumer_offsets", "__transaction_state"
# Longer than a session, which a member that missed its join's response must wait out, and much
# shorter than the five minutes after which librdkafka refreshes its metadata.
PATIENCE = 100
SETTINGS = [
    "authorization.enable=true", "super.users=User:ANONYMOUS",
    "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
]


def wait_for(futures):
    return [future.result(SECONDS) for future in futures.values()]


def start_with_user(cluster):
    """Returns the settings of a user who may use only what begins with "app-"."""
    for node in cluster.nodes:
        node.sasl_address = free_address()
    cluster.start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    wait_for(admin.alter_user_scram_credentials([UserScramCredentialUpsertion(
        "app", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4_096), b"word", os.urandom(16))]))
    needs = [("TOPIC", "READ"), ("TOPIC", "WRITE"), ("GROUP", "READ"),
             ("TRANSACTIONAL_ID", "WRITE")]
    wait_for(admin.create_acls([
        AclBinding(kind, "app-", "PREFIXED", "User:app", "*", operation, "ALLOW")
        for kind, operation in needs]))
    topics = [f"app-{name}" for name in ("orders", "input", "output")]
    wait_for(admin.create_topics([NewTopic(name, PARTITIONS, 3) for name in topics]))
    for topic in topics:
        cluster.wait_leader(topic)
    return {"bootstrap.servers": ",".join(node.sasl_address for node in cluster.nodes),
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "app", "sasl.password": "word"}


def fill_orders(config, groups):
    producer = Producer(config | {"enable.idempotence": True})
    for partition, _ in itertools.product(range(PARTITIONS), range(ORDERS)):
        producer.produce("app-orders", b"order", partition=partition)
    assert producer.flush(SECONDS) == 0
    admin = AdminClient(config)
    places = [TopicPartition("app-orders", number, COMMITTED) for number in range(PARTITIONS)]
    for group in groups:
        [result] = wait_for(admin.alter_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(group, places)]))
        assert not any(place.error for place in result.topic_partitions)


class Input:
    """Writes numbers to "app-input" until it is closed."""

    def __init__(self, config):
        self.producer = Producer(config | {"enable.idempotence": True, "log_level": 0})
        self.count, self.stopping = 0, threading.Event()
        self.thread = threading.Thread(target=self.write)
        self.thread.start()

    def write(self):
        while not self.stopping.wait(0.2):
            self.producer.produce("app-input", b"%d" % self.count)
            self.producer.poll(0)
            self.count += 1

    def close(self):
        self.stopping.set()
        self.thread.join()
        assert self.producer.flush(SECONDS) == 0


class Events:
    """Each takes the coordinator of every group away, and returns once all clients work again."""

    def __init__(self, cluster, applications, rng):
        self.cluster, self.applications, self.rng = cluster, applications, rng
        # By kind of event, how long each application finished no step.
        self.pauses = collections.defaultdict(list)

    def play(self, kind, coordinator):
        began = time.monotonic()
        with getattr(self, kind)(coordinator):
            ended = self.wait_for_progress(kind)
        for application in self.applications:
            times = [began, *(at for at in application.times() if began < at <= ended)]
            self.pauses[kind].append(max(b - a for a, b in itertools.pairwise(times)))
        self.cluster.wait_healthy()

    def wait_for_progress(self, what):
        since = time.monotonic()
        for one in self.applications:
            eventually(lambda one=one: sum(at > since for at in one.times()) >= 2,
                       f"{one.name} goes on after the {what}", PATIENCE)
        return time.monotonic()

    def transfer(self, topic, target):
        eventually(lambda: target.transfer(topic, 0, target)[0] == 200, f"{target} leads {topic}")

    @contextlib.contextmanager
    def move(self, node):
        self.transfer(OFFSETS, self.rng.choice(self.cluster.others(node)))
        self.transfer(TRANSACTIONS, self.rng.choice(self.cluster.nodes))
        yield

    @contextlib.contextmanager
    def drain(self, node):
        node.ask_json(f"/admin/cluster/drain-node/{node.number}", "POST")
        eventually(lambda: self.cluster.leader(OFFSETS) not in (None, node), f"{node} is drained")
        yield
        node.ask_json(f"/admin/cluster/undrain-node/{node.number}", "POST")

    @contextlib.contextmanager
    def restart(self, node):
        assert node.terminate() == 0
        yield
        node.start().wait_ready()

    @contextlib.contextmanager
    def kill(self, node):
        node.kill()
        yield
        node.start().wait_ready()


def copies(config, wanted):
    """Reads the committed output until it has all that is wanted, and then to its end."""
    consumer = Consumer(config | {"group.id": "app-check", "enable.partition.eof": True})
    consumer.assign([TopicPartition("app-output", number, OFFSET_BEGINNING)
                     for number in range(PARTITIONS)])
    found, is_at_end = collections.Counter(), dict.fromkeys(range(PARTITIONS), False)

    def is_read():
        for one in consumer.consume(100_000, 0.1):
            is_at_end[one.partition()] = bool(one.error())
            if not one.error():
                found[one.key().decode(), int(one.value())] += 1
        return found.keys() >= wanted and all(is_at_end.values())

    with contextlib.closing(consumer):
        eventually(is_read, "each input is copied", PATIENCE)
    return found


def test_clients_with_default_settings_last_through_moves_drains_restarts_and_kills(
    cluster_factory, tmp_path
):
    seed = setting("CHRONIK_SEED", os.environ.get("COMMIT_SEED", 0))
    say(f"CHRONIK_SEED={seed}")
    rng = random.Random(seed)
    cluster = cluster_factory(options=as_options(SETTINGS))
    config = start_with_user(cluster)
    groups = [f"app-group-{number}" for number in range(EVENTS * CONSUMERS_PER_EVENT)]
    fill_orders(config, groups)
    with contextlib.ExitStack() as stack:
        def start(name, *arguments):
            return stack.enter_context(contextlib.closing(Application(tmp_path, name, *arguments)))

        source = stack.enter_context(contextlib.closing(Input(config)))
        names = [f"app-copier-{number}" for number in range(COPIERS)]
        copiers = [start(name, copy, config, name, protocol)
                   for name, protocol in zip(names, itertools.cycle(PROTOCOLS))]
        admin = start("admin", monitor, config, "app-monitored")
        consumers = start("consumers", join_on_command, config)
        events = Events(cluster, [*copiers, admin], rng)
        events.wait_for_progress("start")

        joining = zip(groups, itertools.cycle(PROTOCOLS))
        kinds = itertools.cycle(("move", "drain", "restart", "kill"))
        for kind in itertools.islice(kinds, EVENTS):
            coordinator = cluster.wait_leader(OFFSETS)
            # The event falls between the consumers' starts, and so into each step of some join.
            for group, protocol in itertools.islice(joining, CONSUMERS_PER_EVENT):
                consumers.send(group, protocol, rng.uniform(0, 1.2))
            time.sleep(1)
            events.play(kind, coordinator)

        def unfinished():
            return set(groups) - {group for _, group, _, _ in consumers.steps("read")}

        with contextlib.suppress(TimeoutError):
            eventually(lambda: not unfinished(), "each consumer reads to the end", PATIENCE)
        assert not unfinished()
        rest = [list(one) for one in itertools.product(range(PARTITIONS), range(COMMITTED, ORDERS))]
        assert all(read == rest for _, _, _, read in consumers.steps("read"))

        source.close()
        wanted = collections.Counter(itertools.product(names, range(source.count)))
        assert copies(config, wanted.keys()) == wanted
        # A call about a group fails only with the connection that it was sent on.
        failures = collections.Counter(error for _, error in admin.steps("failed"))
        assert failures.keys() <= {"_TRANSPORT"}, failures

        slowest = max(end - began for end, _, began, _ in consumers.steps("read"))
        aborts = sum(len(copier.steps("failed")) for copier in copiers)
        pauses = {kind: round(max(seconds), 1) for kind, seconds in events.pauses.items()}
        say(f"longest pauses {pauses}; slowest of {len(groups)} consumers {slowest:.1f} s; "
            f"{aborts} aborts; of {len(admin.times())} rounds of the admin client, "
            f"{failures.total()} lost a connection, "
            f"and {len(admin.steps('unlisted'))} got no list of topics")
