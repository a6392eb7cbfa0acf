"""Writes the directories and the bucket of a cluster that uses what feature level 3 stores."""

import json
import pathlib
import tempfile
import time

from confluent_kafka import Producer
from confluent_kafka.serialization import MessageField, SerializationContext

import group_offsets
import registry
import streams_member
from cluster import eventually
from level3_data import FORMATS, LETTERS, LINK, ROUNDS, SLOW_WORKERS, WORKERS, Level3Nodes
from record_data import pack
from share_groups import ACCEPT, REJECT, RELEASE, share_consumer, work
from stored_data import SECONDS
from tiering import take_point

YEAR_MS = 365 * 86_400_000
QUEUE = "share.auto.offset.reset=earliest share.delivery.time.header=due share.ordering=key"
SETUP = [
    f"topic create {LETTERS} --config errors.deadletterqueue.group.enable=true",
    f"config set --group {WORKERS} {QUEUE} share.retry.backoff.ms=3000"
    f" share.delivery.count.limit=3 errors.deadletterqueue.topic.name={LETTERS}"
    " errors.deadletterqueue.copy.record.enable=true",
    f"config set --group {SLOW_WORKERS} {QUEUE} share.retry.backoff.ms={YEAR_MS}"
    f" share.retry.backoff.max.ms={YEAR_MS}",
    "config set --client-metrics producers metrics=org.apache.kafka.producer. interval.ms=60000",
    "quota set --ip 192.0.2.1 connection_creation_rate=10",
    "topic create typed --config confluent.value.schema.validation=true",
]
SOURCE_SETUP = [
    "topic create mirrored",
    "acl grant --principal alice --operation read --topic mirrored",
    "quota set --user alice producer_byte_rate=10MiB",
    "config set --group readers share.auto.offset.reset=earliest",
]
# Key, value and headers. `behind` waits for `released`, and `late` for the year 2200.
JOBS = [
    ("a", "accepted", {}),
    ("b", "late", {"due": "7258118400000"}),
    ("c", "released", {}),
    ("d", "rejected", {"order": "17"}),
    ("c", "behind", {}),
    ("e", "accepted", {}),
]
OUTCOMES = {b"accepted": ACCEPT, b"released": RELEASE, b"rejected": REJECT}


def work_on_queue(nodes, name):
    topic = f"jobs-{name}"
    nodes.run(f"topic create {topic}")
    producer = Producer({"bootstrap.servers": nodes.cluster.bootstrap, "log_level": 0})
    for key, value, headers in JOBS:
        producer.produce(topic, value, key, headers=headers)
    assert producer.flush(SECONDS) == 0
    for group in (WORKERS, SLOW_WORKERS):
        with nodes.worker(group, topic) as worker:
            assert len(work(worker, 4, lambda job: OUTCOMES[job.value()])) == 4
    letters = ROUNDS.index(name) + 1
    eventually(lambda: nodes.run(f"consume {LETTERS}") == "rejected\n" * letters, "it has a letter")


def join_streams_group(nodes, name):
    def joins():
        group, source = f"streams-{name}", f"jobs-{name}"
        return any(streams_member.join(address, group, source) == 0 for address in nodes.addresses)

    eventually(joins, "its coordinator takes the member")


def begin_transaction(source, name, topic, value):
    settings = {"transactional.id": name, "transaction.timeout.ms": 900_000, "log_level": 0}
    producer = Producer({"bootstrap.servers": source.address, **settings})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce(topic, value, value, headers={"of": name})
    assert producer.flush(SECONDS) == 0
    return producer


def mirror(nodes, name):
    """One topic stays a mirror; one is promoted, and one failed over in an open transaction."""
    source, promoted, failed_over = nodes.source, f"promoted-{name}", f"failed-over-{name}"
    for outcome in ("abort", "commit"):
        producer = begin_transaction(source, "cashier", "mirrored", f"{outcome} {name}")
        getattr(producer, f"{outcome}_transaction")(SECONDS)
    source.run("produce mirrored", input=f"plain {name}\n")
    for topic in (promoted, failed_over):
        source.run(f"topic create {topic}")
        source.run(f"produce {topic}", input="there\n")
    begin_transaction(source, f"unfinished-{name}", failed_over, "open")

    end = 5 * (ROUNDS.index(name) + 1)
    with share_consumer(source.address, "readers", "mirrored") as reader:
        work(reader, 3)
    group_offsets.commit(source.address, "billing", "mirrored", 0, end - 1)
    positions = {"billing": {"mirrored-0": [end - 1, ""]}, "readers": {"mirrored-0": end}}
    for topic in ("mirrored", promoted, failed_over):
        nodes.wait_mirrored(topic)
    eventually(lambda: nodes.positions() == positions, "the positions follow")

    nodes.run(f"link status {LINK} --wait {SECONDS}")
    nodes.run(f"link promote {LINK} --topic {promoted} --yes")
    nodes.run(f"link failover {LINK} --topic {failed_over} --yes")
    for topic in (promoted, failed_over):
        nodes.run(f"produce {topic}", input="here\n")


def register(nodes, name):
    """Returns each format's payload, and the highest id, whose schema is deleted for good."""
    change = nodes.registry_result
    version, client, payloads = ROUNDS.index(name), registry.client_of(nodes.cluster.nodes), []
    for kind in (kind() for kind in FORMATS):
        context = SerializationContext(kind.topic, MessageField.VALUE)
        payloads.append(kind.serializer(client, version)(kind.value(version), context).hex())
    change("PUT", "/config/customer", {"compatibility": ["NONE", "FULL"][version]})
    change("PUT", f"/mode/imported-{name}", {"mode": "IMPORT"})
    imported = registry.fixed(f"imported_{name}") | {"id": 100 * (version + 1), "version": 7}
    change("POST", f"/subjects/imported-{name}/versions", imported)
    for subject in (f"soft_{name}", f"gone_{name}"):
        highest = change("POST", f"/subjects/{subject}/versions", registry.fixed(subject))["id"]
        change("DELETE", f"/subjects/{subject}")
    change("DELETE", f"/subjects/gone_{name}?permanent=true")
    return payloads, highest


def store(target, folder, manifest):
    for name, pattern in (("nodes", "node*/data"), ("bucket", "bucket"), ("source", "source")):
        pack(target / f"{name}.tar.xz", folder, pattern)
    (target / "manifest.json").write_text(json.dumps(manifest, indent=1) + "\n")


def record(target):
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        manifest = {"payloads": [], "retried_after_ms": int(time.time() * 1000) + YEAR_MS}
        with Level3Nodes(folder).running() as nodes:
            for line in SETUP:
                nodes.run(line)
            for line in SOURCE_SETUP:
                nodes.source.run(line)
            nodes.run(f"link create {LINK} --from {nodes.source.address}")
            for name in ROUNDS:
                if name != ROUNDS[0]:
                    nodes.stop()
                    nodes.start()
                work_on_queue(nodes, name)
                join_streams_group(nodes, name)
                mirror(nodes, name)
                payloads, manifest["highest_id"] = register(nodes, name)
                manifest["payloads"].append(payloads)
            take_point(nodes.cluster)
            manifest |= {"content": nodes.content(), "streams": nodes.streams_groups()}
        store(target, folder, manifest)
