"""A script of `chronik` commands that create or set something can run twice."""

import json
import re
import secrets
import shlex

import pytest
from confluent_kafka.admin import AdminClient, ScramMechanism, UserScramCredentialDeletion

from broker import Broker
from cluster import FEW_COORDINATORS, SECONDS, Cluster, eventually
from command import Chronik
from ports import free_address

pytestmark = pytest.mark.xdist_group("command-twice")

LINK = "link create {name} --from {source} --topic {name} --acls no --quotas no --users no"
CAUGHT_UP = f"link status {{name}} --wait {SECONDS}"
# The second run of each line has no --yes, succeeds, and changes nothing. A line may follow others
# that prepare it. {name} is a topic of the case's own; for a link, it is on the source.
SETS = [
    "topic create {name}-new -p 2 -r 3 -c retention.ms=7d --if-not-exists",
    "topic add-partitions {name} --total 3 --yes",
    "group seek {name} --topic {name} --to-start --yes; group seek {name} --to-end --yes",
    "config set --topic {name} retention.ms=1d cleanup.policy=compact,delete --yes",
    "config set --topic {name} write.caching=true --yes",
    "config set --topic {name} iceberg.mode=key_value iceberg.retention.ms=30d --yes",
    "config set --broker 1 log.retention.bytes=1GiB --yes",
    "config set --cluster log.retention.ms=30d --yes",
    "config set --group {name} share.retention.extension.ms=1h --yes",
    "config set --loggers 1 s3=DEBUG",
    "config set --client-metrics {name} interval.ms=5000",
    "config set --topic {name} retention.ms=90d --yes; "
    "config unset --topic {name} retention.ms --yes",
    "config set --cluster log.retention.ms=40d --yes; "
    "config unset --cluster log.retention.ms --yes",
    "config set --client-metrics {name} interval.ms=5000; "
    "config unset --client-metrics {name} interval.ms",
    "user create {name} --generate --if-not-exists",
    "user create {name} --generate; user set-password {name} --password-file {folder}/password",
    "acl grant --principal {name} --producer --topic {name}",
    "quota set --user {name} producer_byte_rate=1MiB",
    "apply -f {folder}/topic.yaml --yes",
    "schema register {name}-value {folder}/schema.avsc",
    "schema mode {name}-value --set IMPORT; "
    "schema register {name}-value {folder}/imported.avsc --id 700 --as-version 3",
    "schema level {name}-value --set FULL",
    "schema level {name}-value --set FULL; schema level {name}-value --unset",
    "schema mode {name}-value --set READONLY",
    "schema mode {name}-value --set READONLY; schema mode {name}-value --unset",
    "cluster transfer {name} 0 2",
    "cluster reassign {name} --to 2,3 --yes",
    "cluster reassign --file {folder}/{name}.json --yes",
    "cluster reassign --cancel",
    "cluster rebalance --yes",
    "cluster elect --yes",
    "cluster balancer pause",
    "cluster balancer pause; cluster balancer resume",
    "cluster balancer pin {name}",
    "cluster balancer pin {name}; cluster balancer unpin {name}",
    f"{LINK} --if-not-exists",
    f"{LINK}; link alter {{name}} --throttle 1MiB",
    f"{LINK}; link pause {{name}}",
    f"{LINK}; link pause {{name}}; link resume {{name}}",
    f"{LINK}; {CAUGHT_UP}; link promote {{name}} --yes",
    f"{LINK}; {CAUGHT_UP}; link failover {{name}} --yes",
]
# Each run does its work anew, or the work that is left.
REPEATS = {
    "produce",
    "group requeue",
    "token create",
    "token renew",
    "backup create",
    "backup take-over",
    "cluster replace",
    "link copy-back",
    "undo topic",
    "undo group",
    "dev",
    "bundle",
}
# These take something away. If it is not there, its name may be misspelt, so they may fail.
REMOVES = {
    "topic delete",
    "topic truncate",
    "group delete",
    "group delete-offsets",
    "user delete",
    "token expire",
    "acl revoke",
    "quota unset",
    "txn abort",
    "schema delete",
    "cluster decommission",
    "link switch",
    "link delete",
    "undo purge",
    "table delete",
}
READS = {
    "consume",
    "topic list",
    "topic describe",
    "group list",
    "group describe",
    "group lag",
    "config get",
    "config subscriptions",
    "user list",
    "token list",
    "acl list",
    "quota list",
    "txn list",
    "txn describe",
    "txn hanging",
    "schema subjects",
    "schema versions",
    "schema show",
    "schema diff",
    "schema check",
    "cluster health",
    "cluster members",
    "cluster usage",
    "cluster connections",
    "cluster moves",
    "cluster upgrade",
    "backup list",
    "backup verify",
    "link check",
    "link list",
    "link status",
    "link verify",
    "undo list",
    "doctor",
    "inventory",
    "runbook",
    "diff",
    "export",
    "table list",
    "table describe",
}


class Site:
    """Three nodes with everything that a command can set, and a broker for links to mirror."""

    def __init__(self, folder):
        self.folder = folder
        files = {
            "password": "second-password",
            "admin.user": "admin:password\n",
            "raft.secret": secrets.token_hex(32),
            "store.key": secrets.token_hex(32),
            "schema.avsc": '"string"',
            "imported.avsc": '"long"',
            "topic.yaml": "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic,"
            " metadata: {name: from-file}, spec: {config: {retention.ms: 1d}}}",
        }
        for name, text in files.items():
            (folder / name).write_text(text)
        (folder / "bucket").mkdir()
        settings = [
            "authorization.enable=true",
            f"bootstrap.user.file={folder}/admin.user",
            f"raft.secret.file={folder}/raft.secret",
            f"object.store.url=file://{folder}/bucket",
            f"object.store.encryption.key.file={folder}/store.key",
            "link.sync.interval.ms=100",
            f"delegation.token.secret.key={secrets.token_hex(32)}",
            "auto.balance.enable=false",
        ]
        self.cluster = Cluster(
            folder,
            options=[*FEW_COORDINATORS, *(word for one in settings for word in ("--set", one))],
        )
        self.login = {"CHRONIK_BROKERS": self.cluster.bootstrap, "CHRONIK_RETRY_TIMEOUT": SECONDS}
        self.chronik = self.user("admin", "password")
        for node in self.cluster.nodes:
            node.address = f"SASL_PLAINTEXT://{node.address}"
        self.source = Broker(folder / "source")

    def start(self):
        for node in self.cluster.nodes:
            node.start("--schema-registry-addr", free_address())
        self.source.start()
        self.cluster.wait_ready()
        self.chronik.run("cluster", "health", "--wait", SECONDS)

    def user(self, name, password):
        return Chronik(**self.login, CHRONIK_SASL_USER=name, CHRONIK_SASL_PASSWORD=password)

    def words(self, line, name):
        return shlex.split(line.format(name=name, folder=self.folder, source=self.source.address))

    def state(self, words, name):
        """What this command and its siblings can set, and the acts that can be undone."""

        def read(line, *keys):
            found = self.chronik.json(*self.words(line, name))
            return [found[key] for key in keys] if keys else found

        def replicas():
            return [
                (one["partition"], one["replicas"])
                for one in read("topic describe {name}")["partitions"]
            ]

        resource = "--cluster" if "--cluster" in words else " ".join(words[2:4])
        return [act["id"] for act in read("undo list")], {
            "topic": lambda: [(one["topic"], one["partitions"]) for one in read("topic list")],
            "group": lambda: read("group lag {name}"),
            "config": lambda: read(f"config get {resource}"),
            "apply": lambda: read("export topic=from-file"),
            "user": lambda: read("user list"),
            "acl": lambda: read("acl list"),
            "quota": lambda: read("quota list"),
            "schema": lambda: [
                read(f"schema {one}")
                for one in ["subjects", "level {name}-value", "mode {name}-value"]
            ],
            "cluster": lambda: [replicas(), read("cluster balancer", "state", "pinned_topics")],
            "link": lambda: read("link status {name}", "link", "state"),
        }[words[0]]()


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("twice"))
    try:
        site.start()
        yield site
    finally:
        if site.source.process:
            site.source.kill()
        is_clean = site.cluster.close()
    assert is_clean and not site.cluster.crashes()


def test_every_command_is_classified():
    reference = Chronik().run("--generate", "markdown").stdout
    commands = re.findall(r"^## chronik (.+)\n\n`chronik \1 (?!COMMAND)", reference, re.M)
    sets = {re.match(r"\w+( \w[\w-]*)?", case.split("; ")[-1])[0] for case in SETS}
    assert sorted(commands) == sorted([*sets, *REPEATS, *REMOVES, *READS])


@pytest.mark.parametrize("case", SETS)
def test_a_second_run_succeeds_without_asking_and_changes_nothing(site, case):
    name, chronik = f"case-{SETS.index(case)}", site.chronik
    *preparations, words = (site.words(line, name) for line in case.split("; "))
    owner = Chronik(CHRONIK_BROKERS=site.source.address) if words[0] == "link" else chronik
    owner.run("topic", "create", name)
    owner.run("produce", name, input="record\n")
    assignment = {"version": 1, "partitions": [{"topic": name, "partition": 0, "replicas": [3, 1]}]}
    (site.folder / f"{name}.json").write_text(json.dumps(assignment))
    for line in [*preparations, words]:
        chronik.run(*line)
    before = site.state(words, name)
    done = chronik.run(*(word for word in words if word != "--yes"))
    assert "To undo" not in done.stderr
    assert site.state(words, name) == before


def test_commands_that_act_anew_succeed_twice(site):
    chronik = site.chronik
    first, second = (chronik.json("token", "create")["id"] for _ in range(2))
    assert first != second
    for _ in range(2):
        chronik.run("token", "renew", first)
        chronik.run("backup", "create")
        chronik.run("backup", "take-over", "--yes")
        chronik.run("cluster", "decommission", 3, "--cancel")


def test_an_existing_topic_names_the_given_settings_that_differ(site):
    create = ["topic", "create", "sized", "--if-not-exists"]
    given = ["-p", 2, "-r", 3, "-c", "retention.ms=1d", "-c", "cleanup.policy=compact, delete"]
    assert site.chronik.json(*create, *given)[0]["status"] == "created"
    done = site.chronik.run("--format", "json", *create, *given)
    assert done.stderr == "" and json.loads(done.stdout) == [
        {"topic": "sized", "partitions": None, "replicas": None, "status": "exists", "differs": []}
    ]

    other = ["-p", 4, "-r", 1, "-c", "retention.ms=2d", "-c", "misspelt=1"]
    done = site.chronik.run("--format", "json", *create, *other)
    assert json.loads(done.stdout)[0]["differs"] == [
        "partitions",
        "replicas",
        "retention.ms",
        "misspelt",
    ]
    assert (
        "partitions is 2, not 4; replicas is 3, not 1; retention.ms is 86400000, not 172800000"
        in done.stderr
    )
    assert len(site.chronik.json("topic", "describe", "sized")["partitions"]) == 2

    password = site.chronik.json("user", "create", "creator", "--generate")["password"]
    site.chronik.run("acl", "grant", "--principal", "creator", "--producer", "--topic", "sized")
    creator = site.user("creator", password)
    eventually(lambda: creator.run(*create, code=None).returncode == 0, "the ACL is in effect")
    done = creator.run("--format", "json", *create, *other)
    assert json.loads(done.stdout)[0]["differs"] is None and "not compared" in done.stderr


def test_an_existing_user_keeps_its_password(site):
    create = ["user", "create", "kept", "--generate"]
    password = site.chronik.json(*create, "--if-not-exists")["password"]
    assert site.chronik.json(*create, "--if-not-exists") == {
        "user": "kept",
        "mechanisms": ["SCRAM-SHA-256", "SCRAM-SHA-512"],
        "status": "exists",
    }
    assert "--if-not-exists" in site.chronik.run(*create, code=1).stderr
    site.user("kept", password).run("topic", "list")

    admin = AdminClient(
        {
            "bootstrap.servers": site.login["CHRONIK_BROKERS"],
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "admin",
            "sasl.password": "password",
        }
    )
    deletion = UserScramCredentialDeletion("kept", ScramMechanism.SCRAM_SHA_512)
    admin.alter_user_scram_credentials([deletion])["kept"].result(SECONDS)
    assert "no password for SCRAM-SHA-512" in site.chronik.run(*create, "--if-not-exists").stderr


def test_an_existing_link_names_the_given_settings_that_differ(site):
    create = site.words(LINK, "compared")
    site.chronik.run(*create)
    assert "--if-not-exists" in site.chronik.run(*create, code=1).stderr
    assert site.chronik.json(*create, "--if-not-exists")["differs"] == []
    other = [*create, "--if-not-exists", "--group", "billing", "--throttle", "1KiB"]
    done = site.chronik.run("--format", "json", *other)
    assert json.loads(done.stdout)["differs"] == ["groups", "bytes_per_second"]
    assert "bytes_per_second is 0, not 1024" in done.stderr
    assert site.chronik.json(*other, "--dry-run")["steps"] == []


def test_a_dry_run_shows_only_what_is_missing(site):
    chronik, grant = site.chronik, ["acl", "grant", "--principal", "planned", "--topic", "planned"]
    chronik.run(*grant, "--operation", "write")
    plan = chronik.json(*grant, "--producer", "--dry-run")
    assert [step["operation"] for step in plan["steps"]] == ["create", "describe"]
    assert len(chronik.json("acl", "list", "--principal", "planned")) == 1

    chronik.run("topic", "create", "planned", "-p", 2)
    grow = ["topic", "add-partitions", "planned", "--total", 2]
    assert chronik.json(*grow, "--dry-run")["steps"] == []
    assert chronik.json(*grow) == [{"topic": "planned", "partitions": 2, "status": "unchanged"}]


def test_only_a_value_that_changes_asks(site):
    chronik, topic = site.chronik, ["--topic", "asked"]
    chronik.run("topic", "create", "asked", "-c", "retention.ms=1d")
    chronik.run("config", "set", *topic, "retention.ms=1d", "max.message.bytes=2000")
    chronik.run("config", "set", *topic, "cleanup.policy=delete")
    changed = chronik.json("config", "get", *topic, "--changed")
    assert {"cleanup.policy", "max.message.bytes"} <= {one["key"] for one in changed}
    done = chronik.run("config", "set", *topic, "retention.ms=1d", "retention.bytes=1", code=1)
    assert "--yes" in done.stderr
    assert (
        "did you mean log.retention.ms?"
        in chronik.run("config", "unset", "--cluster", "log.retension.ms", code=1).stderr
    )

    seek = ["group", "seek", "asked-queue", "--share", *topic, "--to-start"]
    chronik.run(*seek, "--yes")
    assert "--yes" in chronik.run(*seek, code=1).stderr
