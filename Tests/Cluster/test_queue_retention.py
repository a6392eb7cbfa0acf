"""Retention and compaction wait for the unsettled jobs of a queue, up to a bound.

Jobs are written with old timestamps, so they are beyond their retention as soon as they arrive.
"""

import contextlib
import os
import shutil
import time

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import share_groups
from cluster import SECONDS, eventually
from command import Chronik
from links import Site, values
from share_groups import REJECT, RELEASE, acknowledge, receive, share_consumer, work
from tiering import KIB, MIB, destroy, take_point, tiered, wait_until_only_remote

MINUTE, HOUR = 60_000, 3_600_000
SETTINGS = [f"{key}={value}" for key, value in share_groups.SETTINGS.items()]
SETTINGS += ["log.retention.check.interval.ms=100", "event.loops=1"]
SHORT = {"retention.ms": MINUTE}
LETTERS = {"errors.deadletterqueue.topic.name": "dlq.jobs"}
ORDERED = {"share.ordering": "key"}
EXTENSION = "share.retention.extension.ms"
HELD = "chronik_share_retention_held_bytes"
JOBS = [b"job %d" % number for number in range(20)]


def words(config):
    return [f"{key}={value}" for key, value in config.items()]


def large_jobs(count):
    return [os.urandom(256 * KIB) for _ in range(count)]


class Queues:
    """Topics of one partition, each with a share group of its name that has no worker."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.client = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self.producer = Producer(
            self.client | {"enable.idempotence": True, "retry.backoff.max.ms": 100}
        )
        self.chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap, CHRONIK_RETRY_TIMEOUT=SECONDS)

    def create_topic(self, name, config):
        options = [word for pair in words(config) for word in ("-c", pair)]
        self.chronik.run("topic", "create", name, "-p", 1, *options)

    def create(self, name, topic_config, group_config):
        self.create_topic(name, topic_config)
        if group_config:
            self.configure("--group", name, group_config)
        self.chronik.run("group", "seek", name, "--share", "-t", name, "--to-end", "--yes")

    def configure(self, kind, name, config):
        self.chronik.run("config", "set", kind, name, *words(config), "--yes")

    def add(self, name, jobs=JOBS, age=HOUR, **options):
        errors, producer = [], self.producer
        timestamp = int(time.time() * 1000) - age
        for job in jobs:
            producer.produce(
                name, job, timestamp=timestamp, on_delivery=lambda e, _: errors.append(e), **options
            )
        assert producer.flush(SECONDS) == 0 and not any(errors)

    def starts(self, name):
        return [node.partitions()[name, 0]["log_start_offset"] for node in self.cluster.up]

    def wait_start(self, name, offset):
        eventually(lambda: set(self.starts(name)) == {offset}, f"{name} starts at {offset}")

    def see_retention_pass(self, name):
        """Waits until each node has deleted the jobs of a group with Kafka's defaults."""
        self.create(name, SHORT, {})
        self.add(name)
        self.wait_start(name, len(JOBS))

    def take(self, name, count):
        with share_consumer(self.cluster.bootstrap, name, name) as worker:
            return [job.value() for job, _ in work(worker, count)]

    def warnings(self):
        found = self.cluster.up[0].health()["warnings"]
        return " ".join(one["message"] for one in found if one["kind"] == "retention_held")

    def wait_warning(self, text):
        eventually(lambda: text in self.warnings(), f"the health says '{text}'")

    def wait_expired(self, name, count):
        def counted():
            metrics = [node.metrics("chronik_share_group_expired") for node in self.cluster.up]
            return count in [
                value
                for samples in metrics
                for (_, labels), value in samples.items()
                if ("group", name) in labels
            ]

        eventually(counted, f"{count} jobs of {name} count as expired")


def start(cluster_factory, *settings, count=1):
    site = Site(cluster_factory, *SETTINGS, *settings, count=count).start()
    return site, Queues(site.cluster)


def test_every_replica_keeps_the_jobs_through_a_failover_and_a_restart(cluster_factory):
    site, queues = start(cluster_factory, count=3)
    cluster = site.cluster
    queues.create("jobs", SHORT, ORDERED)
    queues.add("jobs")
    queues.see_retention_pass("plain")
    queues.wait_expired("plain", len(JOBS))
    assert queues.starts("jobs") == [0, 0, 0]
    eventually(lambda: all(node.metric(HELD) for node in cluster.nodes), "each node holds bytes")
    assert queues.warnings() == ""

    old = cluster.wait_leader("jobs")
    old.kill()
    # The command waits for the next leader.
    assert queues.chronik.json("group", "describe", "jobs")["offsets"][0]["topic"] == "jobs"
    cluster.wait_leader("jobs", among=cluster.others(old))
    old.start()
    site.wait_healthy()
    queues.see_retention_pass("other")
    assert queues.starts("jobs") == [0, 0, 0]

    assert queues.take("jobs", len(JOBS)) == JOBS
    queues.wait_start("jobs", len(JOBS))
    eventually(lambda: not any(node.metric(HELD) for node in cluster.nodes), "nothing is held")


def test_at_the_bound_jobs_become_letters_with_their_copy_before_they_go(cluster_factory):
    site, queues = start(cluster_factory, count=3)
    queues.create_topic("dlq.jobs", {})
    queues.create("jobs", SHORT, {})
    queues.configure("--topic", "dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.configure("--group", "jobs", LETTERS | {EXTENSION: HOUR + 2 * MINUTE})
    queues.add("jobs", key="k")
    queues.wait_warning("are near the end of " + EXTENSION)
    assert '"jobs"' in queues.warnings() and "jobs-0" in queues.warnings()
    assert site.read("dlq.jobs") == []

    queues.configure("--topic", "dlq.jobs", {"errors.deadletterqueue.group.enable": "false"})
    queues.see_retention_pass("plain")
    queues.configure("--group", "jobs", {EXTENSION: MINUTE})
    queues.wait_warning("have reached the end of " + EXTENSION)
    old = site.cluster.wait_leader("jobs")
    old.kill()
    site.cluster.wait_leader("jobs", among=site.cluster.others(old))
    old.start()
    site.wait_healthy()
    queues.see_retention_pass("other")
    assert queues.starts("jobs") == [0, 0, 0]

    queues.configure("--topic", "dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.wait_start("jobs", len(JOBS))
    assert {(one.key, one.value) for one in site.read("dlq.jobs")} == {(b"k", j) for j in JOBS}
    queues.wait_expired("jobs", 0)
    eventually(lambda: queues.warnings() == "", "the warning ends")


def test_a_longer_extension_stops_the_letters(cluster_factory):
    site, queues = start(cluster_factory)
    queues.create_topic("dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.create("jobs", SHORT, LETTERS | ORDERED)
    queues.add("jobs", JOBS[:2], key="k")
    with share_consumer(site.bootstrap, "jobs", "jobs") as worker:
        locked = receive(worker)
        queues.configure("--group", "jobs", {EXTENSION: MINUTE})
        eventually(lambda: values(site.read("dlq.jobs")) == JOBS[1:2], "the idle job is a letter")
        queues.configure("--group", "jobs", {EXTENSION: 24 * HOUR})
        assert acknowledge(worker, locked, lambda _: RELEASE) == []
        assert [job.value() for job, _ in work(worker, 1)] == JOBS[:1]
    assert values(site.read("dlq.jobs")) == JOBS[1:2]


def test_the_bound_without_letters_and_an_explicit_deletion_are_counted(cluster_factory):
    _, queues = start(cluster_factory)
    for name in "abandoned", "deleted":
        queues.create(name, SHORT, ORDERED)
        queues.add(name)
    queues.see_retention_pass("plain")
    assert queues.starts("abandoned") == queues.starts("deleted") == [0]

    queues.configure("--group", "abandoned", {EXTENSION: MINUTE})
    admin = AdminClient(queues.client)
    for deletion in admin.delete_records([TopicPartition("deleted", 0, 5)]).values():
        deletion.result(SECONDS)
    queues.wait_start("abandoned", len(JOBS))
    queues.wait_expired("abandoned", len(JOBS))
    queues.wait_expired("deleted", 5)
    assert queues.take("deleted", len(JOBS) - 5) == JOBS[5:]


def test_jobs_that_fail_while_they_are_hidden_wait_for_the_end_of_the_act(cluster_factory):
    site, queues = start(cluster_factory, count=3)
    chronik = queues.chronik
    cases = {
        "rejected": (REJECT, {}),
        "exhausted": (RELEASE, {"share.delivery.count.limit": 2}),
        "purged": (REJECT, {}),
        "discarded": (REJECT, None),
    }

    def figures(name):
        group = chronik.json("group", "describe", name)
        return group["owed_letters"], group["discarded"]

    def wait_figures(name, expected, what):
        eventually(lambda: figures(name) == expected, f"{what} in {name}")

    for name, (outcome, config) in cases.items():
        if config is not None:
            queues.create_topic(f"dlq.{name}", share_groups.DEAD_LETTER_TOPIC)
            config = config | {
                "errors.deadletterqueue.topic.name": f"dlq.{name}",
                "errors.deadletterqueue.copy.record.enable": "true",
            }
        queues.create(name, SHORT, config or {"share.delivery.time.header": "due"})
        # The last attempt is made alone, so one job reaches the delivery limit.
        queues.add(name, JOBS[:1] if outcome == RELEASE else JOBS)
        with share_consumer(site.bootstrap, name, name) as worker:
            if outcome == RELEASE:
                work(worker, 1, lambda _: RELEASE)
            held = receive(worker)
            chronik.run("topic", "truncate", name, "--all", "--yes")
            assert acknowledge(worker, held, lambda _, outcome=outcome: outcome) == []
            # A later job fails as usual, which shows that the writer has passed the hidden ones.
            queues.add(name, [b"later"])
            work(worker, 1, lambda _: REJECT)
        cases[name] = [job.value() for job in held]
        wait_figures(name, (len(held), int(config is None)), "only the later job is settled")

    old = site.cluster.wait_leader("rejected")
    old.kill()
    site.cluster.wait_leader("rejected", among=site.cluster.others(old))
    old.start().wait_ready()
    for name in "rejected", "exhausted", "discarded":
        chronik.run("undo", "topic", name, "--yes")
    chronik.run("undo", "purge", "--topic", "purged", "--yes")
    for name, held in cases.items():
        settled = (0, len(held) + 1 if name == "discarded" else 0)
        wait_figures(name, settled, "the jobs are settled")
    for name in "rejected", "exhausted":
        assert values(site.read(f"dlq.{name}")) == [b"later", *cases[name]]
    assert values(site.read("dlq.purged")) == [b"later"] + [None] * len(cases["purged"])


def test_below_feature_level_4_overdue_jobs_wait_for_their_letters(cluster_factory):
    site, queues = start(cluster_factory, "feature.level.max=3")
    queues.create_topic("dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.create("jobs", SHORT, LETTERS)
    queues.add("jobs", age=100 * 24 * HOUR)
    queues.wait_warning("finalize feature level 4")
    queues.see_retention_pass("plain")
    assert queues.starts("jobs") == [0] and site.read("dlq.jobs") == []

    node = site.cluster.node(1)
    node.terminate()
    site.cluster.options = site.cluster.options[:-2]
    node.start()
    site.wait_healthy()
    queues.wait_start("jobs", len(JOBS))
    assert values(site.read("dlq.jobs")) == JOBS


def test_size_a_shortened_retention_and_a_node_s_own_limit_wait_too(cluster_factory):
    site, queues = start(cluster_factory, "wal.total.bytes=8MiB", "wal.file.bytes=1MiB")
    large = large_jobs(48)
    queues.create("sized", {"retention.bytes": MIB, "segment.bytes": MIB}, ORDERED)
    queues.add("sized", large, age=0)
    for name in "shortened", "own":
        queues.create(name, {}, ORDERED)
        queues.add(name)
    queues.configure("--topic", "shortened", SHORT)
    queues.configure("--broker", site.cluster.nodes[0].number, {"log.retention.ms": MINUTE})
    queues.see_retention_pass("plain")

    for name, jobs in ("sized", large), ("shortened", JOBS), ("own", JOBS):
        assert queues.starts(name) == [0], name
        assert queues.take(name, len(jobs)) == jobs
        eventually(lambda name=name: queues.starts(name) > [0], f"{name} is cut once it is settled")


def test_compaction_waits_for_jobs_and_goes_on_after_the_bound(cluster_factory):
    site, queues = start(cluster_factory)
    compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": 100}
    queues.create_topic("dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    configs = {"worked": ORDERED, "abandoned": LETTERS, "plain": {}}
    for name, config in configs.items():
        queues.create(name, compacted, config)
        queues.add(name, key="k")

    def wait_compacted(name):
        eventually(lambda: values(site.read(name)) == JOBS[-1:], f"{name} is compacted")

    wait_compacted("plain")
    assert values(site.read("worked")) == values(site.read("abandoned")) == JOBS
    assert queues.take("worked", len(JOBS)) == JOBS
    wait_compacted("worked")

    queues.configure("--group", "abandoned", {EXTENSION: MINUTE})
    wait_compacted("abandoned")
    assert values(site.read("dlq.jobs")) == JOBS


@pytest.mark.object_storage
def test_a_tiered_topic_keeps_its_jobs_in_the_bucket_and_through_a_restore(clusters):
    settings = share_groups.SETTINGS | {"event.loops": 1}
    queues = Queues(clusters.start(1, settings=settings))
    queues.create_topic("dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.create("jobs", SHORT | tiered(256 * KIB), LETTERS)
    jobs = [os.urandom(64 * KIB) for _ in range(32)]
    queues.add("jobs", jobs)
    wait_until_only_remote(queues.cluster.nodes, "jobs", 0, 16)
    queues.see_retention_pass("plain")
    assert queues.starts("jobs") == [0]
    take_point(queues.cluster)
    destroy(queues.cluster)

    queues = Queues(clusters.restore(1, settings=settings)[0])
    queues.see_retention_pass("other")
    assert queues.take("jobs", len(jobs)) == jobs
    queues.wait_start("jobs", len(jobs))


def test_a_mirror_follows_a_source_that_holds_and_holds_after_its_promotion(cluster_factory):
    (east, source), (west, mirror) = start(cluster_factory), start(cluster_factory)
    source.create("jobs", SHORT, ORDERED)
    source.add("jobs")
    west.chronik.run("link", "create", "standby", "--from", east.bootstrap)
    eventually(lambda: west.topic_state("standby", "jobs"), "the topic is mirrored")
    eventually(lambda: values(west.read("jobs")) == JOBS, "the jobs are mirrored")
    assert source.take("jobs", len(JOBS)) == JOBS
    mirror.wait_start("jobs", len(JOBS))

    source.add("jobs")
    west.chronik.run("link", "promote", "standby", "--yes")
    mirror.see_retention_pass("plain")
    assert mirror.starts("jobs") == [len(JOBS)]
    assert mirror.take("jobs", len(JOBS)) == JOBS


def start_cramped(cluster_factory, count, group_config, topic_config=SHORT, jobs=None):
    """The first node has a disk of 128 MiB, of which 32 are its reserve."""
    settings = ["wal.total.bytes=8MiB", "wal.file.bytes=1MiB", "log.segment.bytes=1MiB"]
    site = Site(cluster_factory, *SETTINGS, *settings, count=count)
    node = site.cluster.node(1)
    node.data_dir.mkdir(parents=True)
    # A file system that only this process sees, and that goes with it.
    script = 'mount -t tmpfs -o size=128m none "$0" && exec "$@"'
    node.wrapper = ["unshare", "--mount", "sh", "-c", script, str(node.data_dir)]
    queues = Queues(site.start().cluster)
    queues.create_topic("dlq.jobs", share_groups.DEAD_LETTER_TOPIC)
    queues.create("jobs", topic_config, LETTERS | group_config)
    queues.add("jobs", jobs or large_jobs(96))
    return site, queues, node


def leave_free(node, size):
    """Another program takes the rest of the node's disk."""
    directory = f"/proc/{node.process.pid}/root{node.data_dir}"
    with open(f"{directory}/ballast", "ab", buffering=0) as ballast, contextlib.suppress(OSError):
        while shutil.disk_usage(directory).free > size:
            ballast.write(bytes(256 * KIB))


def lead_elsewhere(cluster):
    def leads():
        cluster.wait_leader("jobs").transfer("jobs", 0, cluster.node(2))
        return cluster.wait_leader("jobs") is cluster.node(2)

    eventually(leads, "a node with a large disk leads")


def test_a_follower_that_is_short_of_space_has_its_leader_write_letters(
    cluster_factory, needs_namespace
):
    without_copies = {"errors.deadletterqueue.copy.record.enable": "false"}
    site, queues, cramped = start_cramped(cluster_factory, 3, without_copies)
    lead_elsewhere(site.cluster)
    leave_free(cramped, 15 * MIB)
    first = eventually(lambda: queues.starts("jobs")[0], "the follower frees space")
    offsets = {int(dict(one.headers)["__dlq.errors.offset"]) for one in site.read("dlq.jobs")}
    assert set(range(first)) <= offsets
    queues.wait_warning("the disk is low on free space")
    assert 95 not in offsets and "drops unsettled jobs" not in cramped.log()


def test_deleted_queues_hold_their_jobs_until_space_is_low(cluster_factory, needs_namespace):
    site, queues, node = start_cramped(cluster_factory, 1, {}, jobs=JOBS)
    compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": 100}
    queues.create("keyed", compacted, ORDERED)
    queues.create("plain", compacted, {})
    queues.chronik.run("group", "delete", "jobs", "keyed", "plain", "--yes")
    for name in ["keyed", "plain"]:
        queues.add(name, key="k")
    eventually(lambda: values(site.read("plain")) == JOBS[-1:], "compaction has run")
    assert values(site.read("keyed")) == values(site.read("jobs")) == JOBS

    leave_free(node, 24 * MIB)
    queues.wait_start("jobs", len(JOBS))
    eventually(lambda: values(site.read("keyed")) == JOBS[-1:], "compaction goes on")
    assert "undo_ended_early" in [one["kind"] for one in node.health()["warnings"]]
    assert "20 jobs" in queues.chronik.run("undo", "group", "jobs", "--yes", code=1).stderr


def test_a_full_disk_ends_the_hold_of_a_group_whose_letters_fail(cluster_factory, needs_namespace):
    # The filler's 8 MiB can take three times that: in the write-ahead log, in its rewrite at the
    # log's limit, and in segments. Dropping the jobs must free more.
    site, queues, node = start_cramped(cluster_factory, 1, {}, jobs=large_jobs(144))
    queues.configure("--topic", "dlq.jobs", {"errors.deadletterqueue.group.enable": "false"})
    leave_free(node, 15 * MIB)
    queues.wait_warning("the disk is almost full")
    queues.see_retention_pass("plain")
    assert queues.starts("jobs") == [0]

    leave_free(node, 0)
    filler = Producer(queues.client | {"message.timeout.ms": SECONDS * 1000})
    for job in large_jobs(32):
        filler.produce("plain", job)
    first = eventually(lambda: queues.starts("jobs")[0], "the oldest jobs are dropped")
    assert first < 48 and "drops unsettled jobs" in node.log()
    filler.purge()
    eventually(lambda: site.refusal("plain") is None, "produces are accepted")


def test_low_space_ends_a_hold_on_compaction_unless_it_takes_letters(
    cluster_factory, needs_namespace
):
    site, queues, node = start_cramped(cluster_factory, 1, {}, {}, JOBS)
    compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": 100}
    for name, config in {"lettered": LETTERS, "ordered": ORDERED}.items():
        queues.create(name, compacted, config)
        queues.add(name, key="k")
    leave_free(node, 15 * MIB)
    eventually(lambda: values(site.read("ordered")) == JOBS[-1:], "compaction goes on")
    queues.wait_warning("low space does not end this hold")
    assert values(site.read("lettered")) == JOBS and site.read("dlq.jobs") == []


def test_no_letters_are_written_that_would_fill_the_disk(cluster_factory, needs_namespace):
    site, queues, node = start_cramped(cluster_factory, 1, {}, jobs=[b"small"] * 60_000)
    leave_free(node, 15 * MIB)
    queues.wait_warning("the disk is almost full")
    queues.see_retention_pass("plain")
    assert queues.starts("jobs") == [0] and site.read("dlq.jobs") == []


def test_a_follower_that_dropped_jobs_does_not_keep_the_lead(cluster_factory, needs_namespace):
    site, queues, cramped = start_cramped(cluster_factory, 3, {}, {"retention.bytes": MIB})
    queues.configure("--topic", "dlq.jobs", {"errors.deadletterqueue.group.enable": "false"})
    lead_elsewhere(site.cluster)
    queues.create_topic("filler", {})
    leave_free(cramped, 0)
    queues.add("filler", large_jobs(32))
    eventually(lambda: queues.starts("jobs")[0], "the follower drops jobs")
    os.remove(f"/proc/{cramped.process.pid}/root{cramped.data_dir}/ballast")
    site.wait_healthy()
    queues.see_retention_pass("plain")

    epoch = site.cluster.node(2).named_leader("jobs")[1]
    site.cluster.wait_leader("jobs").transfer("jobs", 0, cramped)

    def has_handed_over():
        leader, later = site.cluster.node(2).named_leader("jobs") or (1, 0)
        return leader != 1 and later >= epoch + 2

    eventually(has_handed_over, "a replica with all jobs leads again")
    queues.wait_expired("jobs", 0)
