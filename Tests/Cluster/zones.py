"""Three nodes in three racks, a store with the delays of a cloud's, and a load at a fixed rate."""

import collections
import contextlib
import re
import subprocess
import threading
import time
import uuid
from collections.abc import Iterator

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

import network
import s3_servers
from cluster import Cluster, eventually, say
from s3_proxy import FaultProxy
from tiering import MIB, SECONDS, NumberedRecords, as_options, take_point

OBJECTS = "replication/"
BYTES = "chronik_bucket_replication_bytes_total"
DELAY_SECONDS = {"put": 0.15, "get": 0.1}
# IPv4, and TCP with timestamps.
HEADER_BYTES = 52


class DistantStore(FaultProxy):
    def __init__(self, upstream):
        super().__init__(upstream)
        # By operation, how long each request for an object took, with its delay.
        self.seconds = collections.defaultdict(list)

    def forward(self, request):
        began = time.monotonic()
        time.sleep(DELAY_SECONDS.get(request.operation, 0))
        response = super().forward(request)
        if f"/{OBJECTS}" in request.path:
            self.seconds[request.operation].append(time.monotonic() - began)
        return response


class Zones(Cluster):
    """Each node has a proxy of its own, which therefore counts that node's requests."""

    def __init__(self, directory, s3_endpoint, settings):
        values = [f"{key}={value}" for key, value in settings.items()]
        super().__init__(directory, options=as_options(values))
        self.bucket = s3_servers.Bucket(s3_endpoint, f"test-{uuid.uuid4().hex}")
        self.proxies = [DistantStore(s3_endpoint) for _ in self.nodes]

    def start_node(self, node, *options):
        store = self.bucket.options(self.proxies[node.number - 1].endpoint)
        node.start("--set", f"broker.rack=zone-{node.number}", *store, *options)

    def launch(self, *nodes):
        for node in nodes:
            self.start_node(node)
        return self.wait_ready(nodes)

    def close_proxies(self):
        for proxy in self.proxies:
            proxy.close()

    @contextlib.contextmanager
    def each_proxy(self, begin):
        """Enters `begin(proxy)` for every node's proxy."""
        with contextlib.ExitStack() as stack:
            yield [stack.enter_context(begin(proxy)) for proxy in self.proxies]

    def admin(self):
        return AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})

    def create(self, topic, partitions, path="bucket"):
        """Returns once leadership is where it stays."""
        config = {"replication.path": path, "undo.enable": "false"}
        admin = self.admin()
        admin.create_topics([NewTopic(topic, partitions, 3, config=config)])[topic].result(SECONDS)

        def is_settled(node):
            known = node.metadata().partitions
            return (topic, partitions - 1) in known and all(
                one.leader == one.replicas[0] and len(one.in_sync) == 3 for one in known.values()
            )

        eventually(lambda: all(map(is_settled, self.nodes)), "the preferred leaders lead", SECONDS)

    def delete(self, topic):
        admin = self.admin()
        admin.delete_topics([topic])[topic].result(SECONDS)

    def key(self, path):
        """The key in `bucket` of a request's path."""
        return path.partition(self.bucket.prefix)[2]

    def puts(self):
        return [proxy.count("put", key=f"/{OBJECTS}") for proxy in self.proxies]

    def total(self, metric, **labels):
        return sum(node.metric(metric, **labels) for node in self.nodes)

    def wait_for_bucket(self, nodes=None):
        """Until each node has had more of its batches delivered through the bucket."""
        before = {node: node.metric(BYTES, path="bucket") for node in nodes or self.nodes}
        for node, count in before.items():
            eventually(
                lambda node=node, count=count: node.metric(BYTES, path="bucket") > count,
                f"{node} replicates through the bucket",
                SECONDS,
            )

    @contextlib.contextmanager
    def slow_links(self, bytes_per_second: int) -> Iterator[None]:
        """Limits what each node receives from the others, with a switch's buffer of 50 ms.

        The tests must have a network namespace of their own.
        """

        def tc(command: str) -> None:
            network.run("tc", *command.split())

        tc("qdisc add dev lo root handle 1: htb")
        try:
            for node in self.nodes:
                link, port = f"1:{node.number}", node.raft_address.rpartition(":")[2]
                tc(f"class add dev lo parent 1: classid {link} htb rate {bytes_per_second}bps")
                tc(f"qdisc add dev lo parent {link} bfifo limit {bytes_per_second // 20}")
                match = f"match ip dport {port} 0xffff"
                tc(f"filter add dev lo parent 1: protocol ip u32 {match} flowid {link}")
            yield
        finally:
            tc("qdisc del dev lo root")

    def bytes_between_nodes(self):
        """What each socket between two nodes has received, with headers, as the kernel counts."""
        ports = [node.raft_address.rpartition(":")[2] for node in self.nodes]
        wanted = " or ".join(f"sport = :{port} or dport = :{port}" for port in ports)
        lines = subprocess.check_output(["ss", "-tinHO", "state", "established", wanted], text=True)
        found = {}
        for line in lines.splitlines():
            counts = {name: int(count) for name, count in re.findall(r" (\w+):(\d+)\b", line)}
            ends = tuple(line.split()[2:4])
            found[ends] = counts.get("bytes_received", 0) + HEADER_BYTES * counts["segs_in"]
        return found

    def traffic(self):
        """A reading for `check_traffic`."""
        return time.monotonic(), self.puts(), self.bytes_between_nodes()


def check_traffic(before, after, produced):
    """Between two readings, few of the `produced` bytes passed between nodes, with few PUTs."""
    (began, puts_before, sockets_before), (ended, puts, sockets) = before, after
    assert sockets_before and sockets_before.keys() <= sockets.keys(), "a connection has ended"
    between_nodes = sum(sockets.values()) - sum(sockets_before.values())
    rates = [(now - then) / (ended - began) for now, then in zip(puts, puts_before, strict=True)]
    say(
        f"{produced / (ended - began) / MIB:.1f} MiB/s produced, {between_nodes / produced:.4f} of "
        f"it between nodes, PUTs a second: {', '.join(f'{rate:.2f}' for rate in rates)}"
    )
    assert between_nodes <= produced / 20
    assert all(0 < rate <= 5 for rate in rates)


@contextlib.contextmanager
def running(directory, s3_endpoint, settings):
    zones = Zones(directory, s3_endpoint, settings)
    try:
        # Nodes send directly until they have confirmed that the prefix is theirs, as a point does.
        take_point(zones.launch(*zones.nodes))
        yield zones
    finally:
        is_clean = zones.close()
        zones.close_proxies()
    assert not zones.crashes(), zones.crashes()[:3]
    assert is_clean, "a node did not end when it was asked to"


class SteadyRecords(NumberedRecords):
    """Produces `rate` bytes a second for the length of a `with` block, and awaits their outcome."""

    MARK = b"This is a record's value, in the clear."
    # An idempotent librdkafka producer has five batches in flight to a node, each of one partition.
    PARTITIONS_PER_PRODUCER = 12

    def __init__(self, cluster, topic, partitions, rate, is_idempotent=True):
        self.rate, self.is_idempotent = rate, is_idempotent
        super().__init__(cluster, topic, partitions)
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def connect(self, cluster):
        config = {
            "bootstrap.servers": cluster.bootstrap,
            "enable.idempotence": self.is_idempotent,
            "allow.auto.create.topics": False,
            "message.timeout.ms": SECONDS * 1000,
            "reconnect.backoff.max.ms": 200,
            "retry.backoff.max.ms": 200,
            "log_level": 0,
        }
        firsts = range(0, self.partitions, self.PARTITIONS_PER_PRODUCER)
        self.producers = [Producer(config) for _ in firsts]
        for producer in self.producers:
            producer.list_topics(self.topic, SECONDS)

    def value(self, number):
        return super().value(number)[: -len(self.MARK)] + self.MARK

    def delivered(self, error, message):
        if error or message.offset() is not None:
            return super().delivered(error, message)
        # librdkafka reports no offset for a retried batch that a later one has confirmed. The
        # record must then be at its place in the order of sending.
        number = int(message.key())
        self.numbers[message.partition()][number // self.partitions] = number
        return None

    def run(self):
        began = time.monotonic()
        while not self.stopping.wait(0.02):
            try:
                while self.sent * self.RECORD_BYTES < (time.monotonic() - began) * self.rate:
                    self.produce(self.sent)
                    self.sent += 1
            except Exception as error:
                self.errors.append(error)
                return
            for producer in self.producers:
                producer.poll(0)

    def produce(self, number):
        partition = number % self.partitions
        self.producers[partition // self.PARTITIONS_PER_PRODUCER].produce(
            self.topic, self.value(number), str(number), partition, on_delivery=self.delivered
        )

    @property
    def acknowledged_bytes(self):
        return sum(self.ends) * self.RECORD_BYTES

    def go_on(self, seconds):
        """Until the records of so many more seconds are sent and acknowledged."""
        wanted = self.sent * self.RECORD_BYTES + seconds * self.rate
        eventually(
            lambda: self.errors or self.acknowledged_bytes >= wanted,
            "the records are acknowledged",
            seconds + SECONDS,
        )
        assert not self.errors, self.errors[:3]

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, failure, *_):
        self.stopping.set()
        self.thread.join()
        if not failure:
            left = sum(producer.flush(SECONDS) for producer in self.producers)
            assert left == 0 and not self.errors, self.errors[:3]
            assert sum(self.ends) == self.sent, "two records were acknowledged at one offset"
        self.producers.clear()

    def verify_replicas(self, cluster):
        """A consumer gets each record, and the followers have their leaders' bytes."""
        self.verify(cluster)
        assert cluster.wait_equal(self.topic, self.partitions) == self.ends
        with contextlib.ExitStack() as stack:
            readers = [stack.enter_context(node.reader()) for node in cluster.nodes]
            for partition in range(self.partitions):
                first, *others = (reader.read_all(self.topic, partition) for reader in readers)
                are_equal = all(other == first for other in others)
                assert are_equal, f"the replicas of {self.topic}-{partition} differ"
