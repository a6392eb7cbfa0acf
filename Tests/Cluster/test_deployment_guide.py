"""The operator's guides: their cluster grows and shrinks under load, and their errors exist."""

import collections
import pathlib
import re
import threading

from confluent_kafka import Consumer, Producer, TopicPartition

import group_offsets
import guide
import load
import manual
from allowance import Allowance
from broker import ROOT
from cluster import METADATA, SECONDS, eventually
from load import ConsumerLoad, ProducerLoad, create_topic
from sizes import sized

PARTITIONS = sized(5, full=10)
INTERNAL = ["__consumer_offsets", "__transaction_state"]


class Committer:
    """Commits rising offsets for some groups in turn, and reads each back before the next."""

    def __init__(self, node, history, topic):
        self.address, self.history, self.topic = node.address, history, topic
        self.commits = 0
        self.problem = None
        self.allowance = Allowance(15)
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        load.begun.append(self)
        self.thread.start()

    def commit(self, group, offset):
        place = {"process": "committer", "group": group, "topic": self.topic, "partition": 0}
        self.history.add("commit", event="invoke", offset=offset, **place)
        group_offsets.commit(self.address, group, self.topic, 0, offset)
        self.history.add("commit", event="ok", offset=offset, **place)

    def read(self, group):
        self.history.add("asks_committed", process="committer", group=group)
        offset, _ = group_offsets.committed(self.address, group).get(f"{self.topic}-0", [-1, ""])
        self.history.add("committed", process="committer", group=group, topic=self.topic,
                         partition=0, offset=offset)

    def run(self):
        try:
            with self.allowance:
                while not self.stopping.wait(0.05):
                    if self.allowance.take():
                        group = f"busy-{self.commits % 10}"
                        self.read(group)
                        self.commit(group, self.commits // 10)
                        self.commits += 1
        except Exception as error:
            self.problem = error

    def finish(self):
        self.stopping.set()
        self.thread.join()
        assert self.problem is None and self.commits > 10, self.problem


def replica_counts(node):
    """By topic, how many replicas each node has."""
    counts = collections.defaultdict(collections.Counter)
    for (topic, _), partition in node.partitions().items():
        counts[topic].update(partition["replicas"])
    del counts[METADATA]
    return counts


def voters(node):
    return [member["id"] for member in node.members()["members"] if member["voter"]]


def test_three_nodes_grow_to_five_and_shrink_to_three_under_load(
        cluster_factory, history, topic, verify):
    cluster = cluster_factory(count=5, options=[
        "--set", f"offsets.topic.num.partitions={PARTITIONS}",
        "--set", f"transaction.state.log.num.partitions={PARTITIONS}",
    ])
    nodes, home = list(cluster.nodes), cluster.node(2)
    guide.follow("operations.md#Three nodes in production", on=home, new=nodes[:3])

    create_topic(cluster, history, topic, PARTITIONS)
    producers = [
        ProducerLoad(cluster, history, topic, PARTITIONS, rate=50, sizes=sizes, ahead=50).start()
        for sizes in ((100,), (100, 5_000))
    ]
    consumer = ConsumerLoad(cluster, history, topic, PARTITIONS).start()
    committer = Committer(home, history, topic)
    # These are written once, so only a move that copies them keeps them.
    resting = {f"resting-{number}": number + 1 for number in range(30)}
    for group, offset in resting.items():
        group_offsets.commit(home.address, group, topic, 0, offset)
    clients = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    create_topic(cluster, history, "ledger", 1)
    writers = [
        Producer(clients | {"transactional.id": f"open-{n}", "transaction.timeout.ms": 600_000})
        for n in range(4)
    ]
    for writer in writers:
        writer.init_transactions(SECONDS)
        writer.begin_transaction()
        writer.produce("ledger", b"begun on three nodes")
        assert writer.flush(SECONDS) == 0
    for producer in producers:
        producer.wait_acknowledged(30)
    processes = [node.process.pid for node in nodes[:3]]

    guide.follow("adding-nodes.md#Steps", on=home, new=nodes[3:])
    processes += [node.process.pid for node in nodes[3:]]
    counts = replica_counts(home)
    for name in [topic, *INTERNAL]:
        assert sorted(counts[name]) == [1, 2, 3, 4, 5], name
    totals = sum(counts.values(), collections.Counter()).values()
    assert max(totals) - min(totals) <= 1
    assert voters(home) == [1, 2, 3, 4, 5]
    for producer in producers:
        producer.wait_acknowledged(30)
    assert all(node.is_running for node in nodes)

    guide.follow("removing-nodes.md#Steps", on=home)
    assert [nodes[0].wait_exit(), nodes[4].wait_exit()] == [0, 0]
    assert voters(home) == [member["id"] for member in home.members()["members"]] == [2, 3, 4]
    counts = replica_counts(home)
    for name in [topic, *INTERNAL]:
        assert counts[name] == dict.fromkeys([2, 3, 4], PARTITIONS), name
    assert [node.process.pid for node in nodes] == processes
    assert all(node.is_running for node in nodes[1:4])

    for producer in producers:
        producer.wait_acknowledged(30)
    acknowledged = sum(producer.finish() for producer in producers)
    eventually(lambda: consumer.read >= acknowledged, "the consumer has read every record")
    assert consumer.finish() == acknowledged
    committer.finish()
    for group, offset in resting.items():
        assert group_offsets.committed(home.address, group) == {f"{topic}-0": [offset, ""]}
    for writer in writers:
        writer.commit_transaction(SECONDS)
    reader = Consumer(clients | {"group.id": "ledger", "isolation.level": "read_committed"})
    reader.assign([TopicPartition("ledger", 0, 0)])
    values = [message.value() for message in reader.consume(len(writers), SECONDS)]
    reader.close()
    assert values == [b"begun on three nodes"] * len(writers)
    assert not cluster.crashes()
    cluster.nodes = nodes[1:4]
    verify(cluster, topic, PARTITIONS)


def test_every_section_with_commands_is_followed_by_a_test():
    tests = "".join(path.read_text() for path in pathlib.Path(__file__).parent.glob("test_*.py"))
    followed = set(re.findall(r'guide\.follow\("(.+?)"', tests))
    assert {block.section for block in guide.BLOCKS} == followed


def test_each_quoted_error_is_in_the_sources():
    paths = [path for path in (ROOT / "Sources").rglob("*.swift") if "Generated" not in path.parts]
    sources = "".join(path.read_text() for path in paths)
    # Joins the parts of a literal that is continued on the next line.
    sources = re.sub(r'"\s+\+ "|\\\n\s*', "", sources)
    rows = manual.rows("docs/operate/troubleshooting.md", "Messages")
    for page in guide.PAGES:
        if "\n## Troubleshooting\n" in page.read_text():
            rows += manual.rows(page, "Troubleshooting")
    quoted = [message for row in rows for message in re.findall(r"`(.+?)`", row[0])]
    assert len(quoted) > 15
    assert [message for message in quoted if message not in sources] == []
