"""Writes the directories and the bucket of a cluster that uses what feature level 2 stores."""

import json
import pathlib
import tempfile

from confluent_kafka import Consumer, TopicPartition

from cluster import eventually
from record_data import pack
from secured_data import LARGE, PASSWORD, SecuredNodes
from stored_data import SECONDS
from tiering import take_point, wait_until_only_remote

SETUP = [
    "topic create history --config local.retention.bytes=1 --config segment.bytes=4096",
    "topic create changelog --config cleanup.policy=compact --config max.compaction.lag.ms=200"
    " --config delete.retention.ms=200",
    "topic create payments",
    "topic create large --config remote.storage.enable=false",
    "acl grant --principal alice --operation read --topic *",
    "acl grant --principal alice --operation read --topic pay --prefix --deny",
    "quota set --user alice producer_byte_rate=10MiB",
]


def write_round(nodes, number):
    for batch in range(8):
        lines = "".join(f"{number} {batch} {line:0200}\n" for line in range(25))
        nodes.run("produce history", input=lines)
    values = [f"key-{n % 5}={number} {n}\n" for n in range(50)]
    updates = "".join([*values[:-1], "key-0=\n", values[-1]])
    nodes.run("produce changelog --key-separator = --tombstones", input=updates)
    with Consumer({"bootstrap.servers": nodes.addresses[0], "group.id": "billing"}) as consumer:
        group = consumer.consumer_group_metadata()
    for outcome, offset in (("commit", 10 + number), ("abort", 99)):
        producer = nodes.open_transaction("cashier", "payments", f"{outcome} {number}")
        producer.send_offsets_to_transaction([TopicPartition("history", 0, offset)], group, SECONDS)
        getattr(producer, f"{outcome}_transaction")(SECONDS)
    survivors = "".join(f"{number} {n}\n" for n in range(46, 50))
    eventually(lambda: nodes.run("consume changelog") == survivors, "it is compacted", SECONDS)


def record(target):
    """The first round is in segments and checkpoints; the nodes are killed after the second."""
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        with SecuredNodes(folder).running() as nodes:
            for line in SETUP:
                nodes.run(line)
            nodes.run("user create alice --password-stdin", input=PASSWORD)
            write_round(nodes, 0)
            nodes.stop()
            nodes.start()
            write_round(nodes, 1)
            nodes.open_transaction("unfinished", "payments", "open")
            wait_until_only_remote(nodes.cluster.nodes, "history", 0, 100)
            take_point(nodes.cluster)
            content = nodes.content()
            assert [log["count"] for log in content["records"].values()] == [400, 4, 2], content
            assert content["offsets"]["history-0"][0] == 11
            nodes.run("produce large", input=LARGE)
            nodes.cluster.wait_equal("large", 1)
        for name, pattern in (("nodes", "node*/data"), ("bucket", "bucket")):
            pack(target / f"{name}.tar.xz", folder, pattern)
    (target / "content.json").write_text(json.dumps(content, indent=1) + "\n")
