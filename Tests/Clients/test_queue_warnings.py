"""Warnings about queues that lose jobs, and dead letters for a principal without Read."""

import json

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource

import share_groups
from alerts import Alert
from broker import Broker
from command import Chronik
from console_api import Caller
from share_groups import REJECT, SECONDS, share_consumer, work
from test_link_access import site, write  # noqa: F401
from waiting import eventually

TARGET = "errors.deadletterqueue.topic.name"
COPIES = "errors.deadletterqueue.copy.record.enable"
REQUIRE_READ = "errors.deadletterqueue.require.read.enable"
TAKES_LETTERS = ["--config", "errors.deadletterqueue.group.enable=true"]
WITHOUT_READ = "dead_letters_without_read"
DENIED = 77
OPTIONS = [f"{key}={value}" for key, value in share_groups.SETTINGS.items()]


@pytest.fixture
def plain(tmp_path):
    broker = Broker(tmp_path / "data", "--set", "log.retention.check.interval.ms=200").start()
    yield broker, Chronik(CHRONIK_BROKERS=broker.address)
    assert broker.stop() == 0, broker.read_log()


def start_in(chronik, topic, group="workers"):
    chronik.run("group", "seek", group, "--share", "--topic", topic, "--to-start", "--yes")


def configure(chronik, *pairs, code=0):
    return chronik.run("config", "set", "--group", "workers", *pairs, "--yes", code=code).stderr


def warnings(chronik, kind):
    """`None` while the node is unhealthy, as it is until a link's new topic has its leader."""
    done = chronik.run("--format", "json", "cluster", "health", code=None)
    health = json.loads(done.stdout)
    assert done.returncode == (0 if health["healthy"] else 1), done.stderr
    found = [one["warning"] for one in health["warnings"] if one["kind"] == kind]
    return found if health["healthy"] else None


def wait_for(chronik, kind, text):
    def is_listed():
        return any(text in message for message in warnings(chronik, kind) or [])

    eventually(is_listed, f"the health warns of {text}", SECONDS)


def logged(broker, text):
    def find():
        return [line for line in broker.read_log().splitlines() if text in line]

    return eventually(find, f"the log has {text}", SECONDS)


def wait_for_none(chronik, kind):
    eventually(lambda: warnings(chronik, kind) == [], f"{kind} has ended", SECONDS)


def test_a_configuration_that_loses_jobs_is_warned_of_while_it_holds(plain):
    broker, chronik = plain
    late = "delays each job for 31536000000 ms, but a topic with the cluster's defaults"
    assert late in configure(chronik, "share.delivery.delay.ms=365d")
    logged(broker, late)

    chronik.run("topic", "create", "jobs", "--config", "retention.ms=-1")
    start_in(chronik, "jobs")
    assert "warning" not in configure(chronik, "share.retention.extension.ms=1000")
    shorten = ["config", "set", "--topic", "jobs", "retention.ms=60000", "--yes"]
    done = chronik.run("--format", "json", *shorten)
    [row] = json.loads(done.stdout)
    [warning] = row["warnings"]
    assert "the topic jobs may remove a job after 61000 ms" in warning
    assert f"warning: {warning}" in done.stderr
    wait_for(chronik, "queue_configuration", warning)
    logged(broker, "may remove a job after 61000 ms")

    missing = configure(chronik, "share.delivery.delay.ms=0", f"{TARGET}=dlq.jobs")
    assert "dlq.jobs, which does not exist" in missing and "delays" not in missing
    chronik.run("topic", "create", "dlq.jobs", *TAKES_LETTERS)
    wait_for_none(chronik, "queue_configuration")
    compact = chronik.run("config", "set", "--topic", "dlq.jobs", "cleanup.policy=compact", "--yes")
    assert "dlq.jobs, which is compacted" in compact.stderr


def test_the_jobs_that_a_group_with_kafkas_defaults_lost_are_named_also_after_a_restart(plain):
    broker, chronik = plain
    chronik.run("topic", "create", "jobs", "--config", "retention.ms=500")
    start_in(chronik, "jobs")
    alert = Alert("ChronikQueueJobsLost", broker)
    alert.wait_for_series()
    chronik.run("produce", "jobs", input="job\n" * 50)
    lost = 'share group "workers" has lost 50 jobs of the topic jobs'
    wait_for(chronik, "jobs_lost", lost)
    logged(broker, "kind=jobs_lost")
    alert.wait_firing()
    chronik.run("config", "set", "--topic", "jobs", "retention.ms=7d", "--yes")
    chronik.run("produce", "jobs", input="job\n" * 50)
    broker.restart()
    wait_for(chronik, "jobs_lost", lost)
    alert.wait_for_series()
    # The rule's hour then begins after the first loss, and would show a second one.
    alert.wait_quiet(minutes=45)
    assert chronik.run("consume", "jobs").stdout == "job\n" * 50
    start_in(chronik, "jobs")
    wait_for_none(chronik, "jobs_lost")


def add_operator(node, tmp_path):
    """The settings and the command of a user who may configure the group, and read no topic."""
    node.add_user("ops", "ops-password")
    node.acl("grant", "ops", "--group", "workers", "--operation", "alter-configs")
    node.acl("grant", "ops", "--topic", "dlq.jobs", "--operation", "write")
    node.acl("grant", "ops", "--topic", "jobs", "--operation", "describe")
    settings = node.login("ops", "ops-password")
    return settings, Chronik(CHRONIK_COMMAND_CONFIG=write(tmp_path / "ops", settings))


def create_queue(node):
    node.chronik.run("topic", "create", "dlq.jobs", *TAKES_LETTERS)
    node.chronik.run("produce", "jobs", input="first\n")


def reject_one(node):
    settings = node.login("root", "root-password")
    with share_consumer(node.broker.address, "workers", "jobs", settings) as consumer:
        work(consumer, 1, lambda _: REJECT)


def letters(node):
    return node.chronik.run("consume", "dlq.jobs").stdout.split()


def test_copies_without_read_are_audited_and_warned_of_or_refused(site, tmp_path):  # noqa: F811
    node = site("east", *OPTIONS, "admin.console.writers=users")
    root = node.chronik
    settings, ops = add_operator(node, tmp_path)
    create_queue(node)
    start_in(root, "jobs")

    unread = '"User:ops", who configured the letters, may not read the topic jobs'
    assert unread in configure(ops, f"{TARGET}=dlq.jobs", f"{COPIES}=true")
    detail = 'detail="dead letters to dlq.jobs with copies; the principal may not read jobs"'
    [line] = logged(node.broker, detail)
    assert "audit: changed principal=User:ops" in line and "resource=group:workers" in line
    wait_for(root, WITHOUT_READ, unread)
    reject_one(node)
    eventually(lambda: letters(node) == ["first"], "the letter is written as in Kafka", SECONDS)

    configure(root, f"{TARGET}=dlq.jobs", f"{COPIES}=false")
    wait_for_none(root, WITHOUT_READ)
    root.run("config", "set", "--cluster", f"{REQUIRE_READ}=true")
    for pair in (f"{TARGET}=dlq.jobs", f"{COPIES}=true"):
        assert "needs Read on all topics of the group, such as jobs" in configure(
            ops, pair, code=DENIED
        )
    # Without the key, expired jobs are copied.
    ops.run("config", "unset", "--group", "workers", COPIES, code=DENIED)
    admin = AdminClient(settings)
    whole = ConfigResource(ConfigResource.Type.GROUP, "workers", set_config={TARGET: "dlq.jobs"})
    with pytest.warns(DeprecationWarning), pytest.raises(KafkaException) as refusal:
        admin.alter_configs([whole])[whole].result(SECONDS)
    assert refusal.value.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    console = Caller(node.broker.admin_address)
    console.log_in(user="ops", password="ops-password")
    change = {"group": "workers", "configuration": [{"name": COPIES, "value": "true"}]}
    status, answer = console.change("group/configure", **change)
    assert status == 403 and REQUIRE_READ in json.dumps(answer)

    configure(ops, "share.delivery.count.limit=3")
    node.acl("grant", "ops", "--topic", "jobs", "--operation", "read")
    assert "warning" not in configure(ops, f"{COPIES}=true")


def test_a_topic_that_comes_later_gets_no_letter_and_keeps_its_job(site, tmp_path):  # noqa: F811
    node = site("east", *OPTIONS)
    root = node.chronik
    _, ops = add_operator(node, tmp_path)
    create_queue(node)
    root.run("config", "set", "--cluster", f"{REQUIRE_READ}=true")
    configure(ops, f"{TARGET}=dlq.jobs", f"{COPIES}=true", "share.auto.offset.reset=earliest")
    reject_one(node)
    node.broker.restart()
    wait_for(root, WITHOUT_READ, 'writes no dead letters to dlq.jobs, since "User:ops"')
    wait_for(root, "dead_letters", f"{REQUIRE_READ} is true")
    assert letters(node) == []
    configure(root, f"{TARGET}=dlq.jobs")
    eventually(lambda: letters(node) == ["first"], "the letter is written", SECONDS)


def test_an_expired_job_is_never_copied_without_read(site, tmp_path):  # noqa: F811
    node = site("east", *OPTIONS, "log.retention.check.interval.ms=200")
    root = node.chronik
    _, ops = add_operator(node, tmp_path)
    root.run("topic", "create", "dlq.jobs", *TAKES_LETTERS)
    root.run("topic", "create", "jobs", "--config", "retention.ms=500")
    configure(ops, f"{TARGET}=dlq.jobs", "share.retention.extension.ms=0")
    start_in(root, "jobs")
    root.run("produce", "jobs", input="first\n")
    wait_for(root, "dead_letters", "dead letters of expired jobs need Read")
    assert letters(node) == []
    configure(root, f"{TARGET}=dlq.jobs")
    eventually(lambda: letters(node) == ["first"], "the letter is written", SECONDS)


def test_a_link_does_not_vouch_for_the_dead_letter_topic_that_it_copies(site):  # noqa: F811
    east, west = site("east"), site("west")
    create_queue(east)
    start_in(east.chronik, "jobs")
    configure(east.chronik, f"{TARGET}=dlq.jobs")
    west.chronik.run("config", "set", "--cluster", f"{REQUIRE_READ}=true")
    link = ["--from", east.broker.address, "--credentials", "east"]
    west.chronik.run("link", "create", "standby", *link)
    wait_for(west.chronik, WITHOUT_READ, "the dead letters is unknown")
    difference = f"group-config:workers/{REQUIRE_READ}"
    eventually(lambda: difference in west.differences(), "the link names the group", SECONDS)
    configure(west.chronik, f"{TARGET}=dlq.jobs")
    wait_for_none(west.chronik, WITHOUT_READ)
    eventually(lambda: difference not in west.differences(), "the difference ends", SECONDS)
