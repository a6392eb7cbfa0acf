"""Writes the directories and the bucket of a cluster that uses what feature level 4 stores."""

import concurrent.futures
import json
import pathlib
import tempfile
import time

from benchmarks.contenders import build_slow_volume
from confluent_kafka import Producer

import group_offsets
import record_batches
from cluster import eventually
from level3_data import LETTERS, LINK, ROUNDS, WORKERS
from level4_data import CHANGED_GROUPS, OVERLAPPED, POSITION, RECORDS, Level4Nodes
from record_level3 import store
from secured_data import PASSWORD
from share_groups import ACCEPT, RELEASE, share_consumer, work
from stored_data import SECONDS
from tiering import take_point

SETUP = [
    # The acts must outlive the record.
    "config set --cluster undo.retention.ms=36500d errors.deadletterqueue.require.read.enable=true"
    " --yes",
    f"topic create {LETTERS} --config errors.deadletterqueue.group.enable=true",
    f"config set --group {WORKERS} share.auto.offset.reset=earliest"
    " share.delivery.time.header=due share.retention.extension.ms=3650d"
    f" errors.deadletterqueue.topic.name={LETTERS} --yes",
    "config set --group streams streams.num.warmup.replicas=3"
    " streams.rack.aware.assignment.tags=zone",
    f"topic create {OVERLAPPED} --partitions 3",
]
# More ranges of unsettled jobs than the first layout of a queue's state holds.
WAITING_JOBS = {"flushed": 33_000, "logged": 2}
RULE = {"name": "sized", "kind": "CONDITION", "type": "CEL", "mode": "WRITE", "expr": "true"}


def create(side, topic, options=""):
    side.run(f"topic create {topic} {options}")
    side.run(f"produce {topic} --key-separator =", input=RECORDS)


def leave_acts(nodes, name):
    """One act of each kind that needs no link, and one that is purged."""
    for kind in ("deleted", "truncated", "shortened", "compacted"):
        create(nodes, f"{kind}-{name}", "--config max.compaction.lag.ms=200")
    # The purge of a tiered topic waits long after a restart.
    create(nodes, f"purged-{name}", "--config remote.storage.enable=false")
    group_offsets.commit(nodes.addresses[0], f"reader-{name}", f"deleted-{name}", 0, POSITION)
    for kind in CHANGED_GROUPS:
        group_offsets.commit(nodes.addresses[0], f"{kind}-{name}", OVERLAPPED, 0, POSITION)
    for line in (
        f"topic delete deleted-{name}",
        f"topic truncate truncated-{name} --before-offset 2",
        f"config set --topic shortened-{name} retention.ms=1",
        f"config set --topic compacted-{name} cleanup.policy=compact",
        f"topic delete purged-{name}",
        f"undo purge --topic purged-{name}",
        f"group seek reset-{name} --topic {OVERLAPPED}:0 --to-start",
        f"group delete-offsets emptied-{name} --topic {OVERLAPPED}",
        f"group delete dropped-{name}",
    ):
        nodes.run(f"{line} --yes")
        nodes.wait_for_metadata()
    # The name is used again while the deleted topic is kept.
    nodes.run(f"topic create deleted-{name}")
    nodes.run(f"produce deleted-{name}", input="again\n")
    eventually(lambda: nodes.run(f"consume compacted-{name}") == "1\n2\n", "it is compacted")
    eventually(lambda: nodes.run(f"consume shortened-{name}") == "", "retention has run")


def hold_jobs(nodes, name):
    """Every second job waits for the year 2200, and all are past the topic's retention."""
    topic, count = f"held-{name}", WAITING_JOBS[name]
    nodes.run(f"topic create {topic}")
    settings = {"compression.type": "zstd", "linger.ms": 1000, "log_level": 0}
    producer = Producer({"bootstrap.servers": nodes.cluster.bootstrap, **settings})
    now = int(time.time() * 1000)
    for _ in range(count):
        producer.produce(topic, "late", headers={"due": "7258118400000"}, timestamp=now)
        producer.produce(topic, "accepted", timestamp=now)
    assert producer.flush(SECONDS) == 0
    with nodes.worker(WORKERS, topic) as worker:
        assert len(work(worker, count)) == count
    eventually(lambda: nodes.waiting()[topic] == count, "the other jobs wait")
    nodes.run(f"config set --topic {topic} retention.ms=1 --yes")


def mirror(nodes, name):
    """A user, a queue's progress, a deletion at the source, and a promotion with terms."""
    source, queue = nodes.source, f"queue-{name}"
    source.run(f"user create user-{name} --password-stdin", input=PASSWORD)
    for topic in (f"mirrored-{name}", f"promoted-{name}", queue):
        create(source, topic)
        nodes.wait_mirrored(topic)
    source.run(f"topic truncate mirrored-{name} --before-offset 2 --yes")
    nodes.wait_mirrored(f"mirrored-{name}")
    with share_consumer(source.address, "readers", queue) as reader:
        assert len(work(reader, 3, lambda job: ACCEPT if job.offset() == 1 else RELEASE)) == 3
    eventually(lambda: f"user-{name}" in nodes.run("user list"), "the user is copied")
    eventually(lambda: f"{queue}-0" in nodes.starts("readers"), "the progress follows")

    # The source loses a topic, which the promotion must accept.
    source.run(f"topic delete promoted-{name} --yes")
    accept = f"--accept topic:promoted-{name}"
    nodes.run(f"link promote {LINK} --topic promoted-{name} {accept} --yes")
    nodes.run(f"produce promoted-{name}", input="here\n")


def register(nodes, name):
    """A schema with metadata and a rule in a context of its own, and an alias of it."""
    change, subject = nodes.registry_result, f":.{name}:order"
    change("PUT", f"/config/:.{name}:", {"defaultMetadata": {"properties": {"owner": name}}})
    fields = [{"name": name, "type": "string", "confluent:tags": ["PII"]}]
    schema = json.dumps({"type": "record", "name": "Order", "fields": fields})
    body = {"schema": schema, "ruleSet": {"domainRules": [RULE]}}
    change("POST", f"/subjects/{subject}/versions", body)
    change("PUT", f"/config/alias-{name}", {"alias": subject})
    validation = "--config confluent.value.schema.validation=true"
    context = f"--config confluent.schema.validation.context.name=.{name}"
    nodes.run(f"topic create typed-{name} {validation} {context}")


def cache_writes(nodes, name):
    create(nodes, f"cached-{name}", "--config write.caching=true --config remote.copy.lag.ms=1000")
    # No client can see when the records are synced, only that it takes at most this long.
    time.sleep(5)


def crash(nodes, name):
    """Cuts the power while a record is not synced."""
    nodes.run(f"produce cached-{name}", input="lost\n")
    nodes.cluster.cut_power()


def overlap_commits(nodes):
    """Concurrent produces on a slow disk."""

    def write(partition):
        with nodes.cluster.wait_leader(OVERLAPPED, partition).reader() as leader:
            for number in range(20):
                batch = record_batches.encode(0, [b"%d" % number])
                assert leader.produce(OVERLAPPED, partition, batch)[0] == 0

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(write, range(3)))
    nodes.cluster.wait_equal(OVERLAPPED, 3)


def record(target):
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        with Level4Nodes(folder).running() as nodes:
            for line in SETUP:
                nodes.run(line)
            nodes.accept_clock()
            nodes.run(f"produce {OVERLAPPED} --partition 0", input=RECORDS)
            nodes.source.run("config set --group readers share.auto.offset.reset=earliest")
            nodes.run(f"link create {LINK} --from {nodes.source.address}")
            for name in ROUNDS:
                if name != ROUNDS[0]:
                    crash(nodes, ROUNDS[0])
                    nodes.start()
                    nodes.stop()
                    library = build_slow_volume(folder)
                    for node in nodes.cluster.nodes:
                        node.wrapper = ["env", f"LD_PRELOAD={library}"]
                    nodes.start()
                for step in (leave_acts, hold_jobs, mirror, register, cache_writes):
                    step(nodes, name)
            nodes.wait_for_leaders()
            overlap_commits(nodes)
            take_point(nodes.cluster)
            manifest = {
                "content": nodes.content(),
                "acts": eventually(nodes.acts, "all acts are listed"),
                "waiting": nodes.waiting(),
                "losses": nodes.losses(),
                "overlapped": sorted(nodes.records(OVERLAPPED)[OVERLAPPED]),
            }
            crash(nodes, ROUNDS[-1])
        store(target, folder, manifest)
