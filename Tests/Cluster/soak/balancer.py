"""A stream with two replicas, which is crowded onto two nodes again and again for the balancer."""

import contextlib
import random
import struct
import time

import kafka
from kafka.errors import KafkaError

from cluster import NotServed, say
from group_offsets import string
from kafka_wire import Closed, Fields
from soak.checks import Finding, require
from soak.loads import MIB, PARTITIONS, Stream

INCREMENTAL_ALTER_CONFIGS, BROKER, SET = 44, 4, 0
# The balancer must plan between two faults, and find the stream's small partitions worth a move.
SETTINGS = {"auto.balance.interval.ms": 1_000, "auto.balance.tolerance.bytes": 32 << 10}
CROWDING_SECONDS = 60


def configure_cluster(node, settings):
    """librdkafka cannot name the cluster as a resource."""
    body = struct.pack(">ib", 1, BROKER) + string("") + struct.pack(">i", len(settings))
    for key, value in settings.items():
        body += string(key) + struct.pack(">b", SET) + string(str(value))
    with node.reader() as reader:
        response = Fields(reader.call(INCREMENTAL_ALTER_CONFIGS, 0, body + b"\0"))
    _, _, error = response.take("iih")
    require(not error, f"the balancer's settings get error {error}: {response.text()}")


class BalancerCheck:
    """Counts the crowded layouts that the balancer has relieved, by replicas and by leaders.

    It must do both every so often. Times are seconds since the load began.
    """

    IDLE_SECONDS = 600

    def __init__(self):
        self.counts = {"replica": 0, "leader": 0}
        self.moved_at = dict.fromkeys(self.counts, 0)
        self.crowded, self.awaited = None, set()

    def crowd(self, replicas):
        """Every partition has these replicas now, and only the balancer will change that."""
        self.crowded, self.awaited = replicas, set(self.counts)

    def observe(self, partitions, now):
        for found in partitions:
            # A move under way lists both its old and its new replicas.
            if not self.awaited or len(found.replicas) != len(self.crowded):
                continue
            # Faults move leaders too, but do not change the preferred one.
            has_moved = {
                "replica": set(found.in_sync) - set(self.crowded),
                "leader": found.leader == found.replicas[0] != self.crowded[0],
            }
            for kind in [kind for kind in self.awaited if has_moved[kind]]:
                self.awaited.remove(kind)
                self.counts[kind] += 1
                self.moved_at[kind] = now

    def idle(self, now):
        """The kinds of moves that are overdue."""
        return [kind for kind, then in self.moved_at.items() if now - then > self.IDLE_SECONDS]


class ReplicaLeft(Exception):
    """The node does not hold the partition."""


class Moved(Stream):
    """With a replica on every node, the other topics give the balancer only leaders to move."""

    RECORDS_PER_STEP = 1

    def __init__(self, cluster, name, seed):
        # The node that is never restarted, so its metadata never goes back.
        self.witness = cluster.nodes[-1]
        configure_cluster(self.witness, SETTINGS)
        super().__init__(
            cluster,
            name,
            "consumer",
            "none",
            replicas=2,
            retention_bytes=2 * MIB,
            segment_bytes=MIB // 2,
        )
        self.random, self.moves = random.Random(seed), BalancerCheck()
        self.began = self.crowded_at = time.monotonic()
        # The replicas that are asked for, until all partitions have them.
        self.wanted = self.choose_nodes()
        self.repeat(self.provoke, self.writing, 1)

    def choose_nodes(self):
        return [node.number for node in self.random.sample(self.cluster.nodes, 2)]

    def layout(self, node):
        known = node.metadata().partitions
        return [known[self.name, n] for n in range(PARTITIONS) if (self.name, n) in known]

    def provoke(self):
        # Under a fault any request may fail; the next step repeats it.
        with contextlib.suppress(OSError, Closed, NotServed, KafkaError):
            if self.wanted:
                self.crowd()
            else:
                self.watch()

    def crowd(self):
        if [found.replicas for found in self.layout(self.witness)] == [self.wanted] * PARTITIONS:
            self.moves.crowd(self.wanted)
            self.wanted, self.crowded_at = None, time.monotonic()
            return
        places = [kafka.TopicPartition(self.name, n) for n in range(PARTITIONS)]
        admin = kafka.KafkaAdminClient(bootstrap_servers=self.witness.address)
        with contextlib.closing(admin):
            admin.alter_partition_reassignments(dict.fromkeys(places, self.wanted))

    def watch(self):
        self.moves.observe(self.layout(self.witness), time.monotonic() - self.began)
        # A client's reassignment pins its topic.
        if self.name in self.status()["pinned_topics"]:
            self.witness.ask(f"/admin/cluster/balancer/unpin/{self.name}", "POST")
        elif time.monotonic() > self.crowded_at + CROWDING_SECONDS:
            self.wanted = self.choose_nodes()

    def status(self):
        return self.witness.ask_json("/admin/cluster/balancer")

    def check(self):
        super().check()
        if self.writing.is_set() or not (idle := self.moves.idle(time.monotonic() - self.began)):
            return
        status = "unknown"
        with contextlib.suppress(OSError, NotServed):
            status = self.status()
        raise Finding(f"the balancer has long moved no {' or '.join(idle)}; its status: {status}")

    def fetch(self, node, check, start, end):
        found = node.metadata().partitions.get((self.name, check.partition))
        if found and node.number not in found.replicas:
            raise ReplicaLeft
        return super().fetch(node, check, start, end)

    def compare(self, node, check):
        with contextlib.suppress(ReplicaLeft):
            return super().compare(node, check)
        return []

    def finish(self):
        super().finish()
        say(f"the balancer has relieved the crowded topic so often: {self.moves.counts}")
