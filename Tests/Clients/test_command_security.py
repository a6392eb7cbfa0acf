"""`chronik user`, `acl`, `quota` and `txn` on a broker with SASL and ACLs."""

import contextlib
import json
import signal
import socket
import socketserver
import threading
import time

import pytest
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import (
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from broker import Broker
from command import Chronik
from ports import free_address, free_port

SECONDS = 60
PASSWORD = "correct horse"
BOTH = ["SCRAM-SHA-256", "SCRAM-SHA-512"]


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    folder = tmp_path_factory.mktemp("secured")
    (folder / "user").write_text(f"admin:{PASSWORD}\n")
    (folder / "user").chmod(0o600)
    (folder / "server.properties").write_text(
        "listeners=SASL_PLAINTEXT://127.0.0.1:0\n"
        "authorization.enable=true\n"
        "unsafe.delete.internal.topics=true\n"
        f"bootstrap.user.file={folder / 'user'}\n"
    )
    broker = Broker(folder / "data", "--config", folder / "server.properties")
    yield broker.start()
    assert broker.stop() == 0, broker.log
    assert PASSWORD not in broker.log


def command_of(broker, user, password=PASSWORD, mechanism=BOTH[0]):
    return Chronik(
        CHRONIK_BROKERS=broker.address,
        CHRONIK_SASL_USER=user,
        CHRONIK_SASL_PASSWORD=password,
        CHRONIK_SASL_MECHANISM=mechanism,
    )


def settings_of(broker, user, password=PASSWORD, mechanism=BOTH[1]):
    return {
        "bootstrap.servers": broker.address,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password,
    }


@pytest.fixture
def chronik(secured):
    return command_of(secured, "admin")


def create_user(broker, name):
    command_of(broker, "admin").run("user", "create", name, "--password-stdin", input=PASSWORD)
    return command_of(broker, name)


def acls_of(broker, user):
    admin = AdminClient(settings_of(broker, "admin"))
    anything = (ResourceType.ANY, None, ResourcePatternType.ANY)
    asked = AclBindingFilter(
        *anything, f"User:{user}", None, AclOperation.ANY, AclPermissionType.ANY
    )
    return {
        (acl.name, acl.resource_pattern_type.name, acl.operation.name, acl.permission_type.name)
        for acl in admin.describe_acls(asked).result(SECONDS)
    }


def test_a_user_logs_in_with_the_newest_password_until_deleted(secured, chronik, tmp_path):
    def logs_in(password):
        commands = [command_of(secured, "zoë", password, mechanism) for mechanism in BOTH]
        (code,) = {each.run("topic", "list", code=None).returncode for each in commands}
        return {0: True, 77: False}[code]

    generated = chronik.json("user", "create", "zoë", "--generate")["password"]
    assert len(generated) == 32
    for mechanism in BOTH:
        admin = AdminClient(settings_of(secured, "zoë", generated, mechanism))
        assert admin.list_topics(timeout=SECONDS).brokers
    assert {"user": "zoë", "mechanisms": BOTH} in chronik.json("user", "list")
    assert "set-password" in chronik.run("user", "create", "zoë", "--generate", code=1).stderr
    chronik.run("user", "set-password", "zoë", "--password-stdin", input="\n", code=1)
    chronik.run("user", "set-password", "zoë", code=64)
    chronik.run("user", "set-password", "nobody", "--generate", code=1)
    assert logs_in(generated)

    (tmp_path / "password").write_text(" grüße \r\n")
    done = chronik.run("user", "set-password", "zoë", "--password-file", tmp_path / "password")
    assert "grüße" not in done.stdout + done.stderr
    assert "Warning" not in chronik.run("user", "delete", "zoë", code=1).stderr
    assert "only super user" in chronik.run("user", "delete", "admin", "--dry-run").stdout
    assert logs_in(" grüße ") and not logs_in(generated)

    assert "no user nobody" in chronik.run("user", "delete", "zoë", "nobody", "-y", code=1).stderr
    assert not logs_in(" grüße ")
    assert "zoë" not in chronik.run("user", "list").stdout


@pytest.mark.tour("Your Kafka clients work")
def test_the_shorthands_let_real_clients_produce_and_consume(secured, chronik):
    create_user(secured, "app")
    names = ["--principal", "app", "--topic", "app.", "--prefix"]
    chronik.run("acl", "grant", *names, "--producer", "--transactional-id", "tx.")
    chronik.run("acl", "grant", *names, "--consumer", "--group", "readers.")
    chronik.run("topic", "create", "app.events")
    producer = Producer(settings_of(secured, "app") | {"transactional.id": "tx.1"})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce("app.events", b"hello")
    producer.commit_transaction(SECONDS)
    group = {"group.id": "readers.1", "auto.offset.reset": "earliest"}
    with Consumer(settings_of(secured, "app") | group) as consumer:
        consumer.subscribe(["app.events"])
        assert consumer.poll(SECONDS).value() == b"hello"

    listed = chronik.json("acl", "list", "--topic", "app.events", "--principal", "User:app")
    assert [row["operation"] for row in listed] == ["create", "describe", "read", "write"]
    assert chronik.json("acl", "list", "--topic", "other", "--principal", "app") == []


def test_revoking_removes_only_what_is_named(secured, chronik):
    who = ["--principal", "bob"]
    chronik.run("acl", "grant", *who, "-t", "a", "-t", "b", "--operation", "read,alter-configs")
    chronik.run("acl", "grant", *who, "-t", "a", "--prefix", "--operation", "read")
    chronik.run("acl", "grant", *who, "-t", "a", "--deny", "--operation", "write")
    chronik.run("acl", "grant", *who, "-g", "a", "--operation", "write", code=64)
    before = acls_of(secured, "bob")
    assert len(before) == 6
    chronik.run("acl", "revoke", *who, code=1)
    chronik.run("acl", "revoke", "-t", "a", "--yes", code=64)
    assert "no ACL matches" in chronik.run("acl", "revoke", *who, "-t", "c", "-y", code=1).stderr

    chronik.run("acl", "revoke", *who, "-t", "a", "--operation", "read", "--yes")
    assert acls_of(secured, "bob") == before - {("a", "LITERAL", "READ", "ALLOW")}
    chronik.run("acl", "revoke", *who, "--yes")
    assert acls_of(secured, "bob") == {("a", "LITERAL", "WRITE", "DENY")}


@pytest.mark.tour("Your Kafka clients work")
def test_a_user_who_lacks_rights_gets_what_is_allowed_and_the_remedy(secured, chronik):
    guest = create_user(secured, "guest")
    chronik.run("topic", "create", "public", "private")
    chronik.run("group", "seek", "theirs", "-t", "private", "--to-end", "--yes")
    chronik.run("acl", "grant", "--principal", "guest", "-t", "public", "--operation", "describe")

    done = guest.run("--format", "json", "topic", "list")
    assert [(row["topic"], row["size"]) for row in json.loads(done.stdout)] == [("public", None)]
    assert "Describe on the cluster" in done.stderr
    assert guest.json("group", "list") == []
    partial = guest.json("topic", "describe", "public", code=77)
    assert partial["partitions"][0]["end"] == 0 and "configs" not in partial
    for command in (
        "topic create mine",
        "topic describe private",
        "topic delete public -y",
        "topic truncate public --all -y",
        "topic add-partitions public --total 9 -y",
        "group lag theirs",
        "group seek theirs --to-start -y",
        "group delete theirs -y",
        "config set --topic public segment.ms=1000",
        "user list",
        "user create friend --generate",
        "acl list",
        "acl grant --principal guest --cluster --operation all",
        "quota list",
        "quota set --user guest request_percentage=100",
        "txn describe any",
        "txn hanging public",
    ):
        done = guest.run(*command.split(), code=77)
        assert "AUTHORIZATION_FAILED" in done.stderr and "remedy: " in done.stderr, command
        assert len(done.stdout.splitlines()) <= 1, command


def test_acls_on_a_broker_without_them_name_the_setting(broker):
    done = Chronik(CHRONIK_BROKERS=broker.address).run("acl", "list", code=1)
    assert "authorization.enable" in done.stderr


def test_quotas_are_set_listed_and_removed(secured, chronik):
    create_user(secured, "slow")
    chronik.run("acl", "grant", "--principal", "slow", "--producer", "-t", "limited")
    chronik.run("topic", "create", "limited")
    slow, others = ["--user", "slow"], ["--default-user", "--client-id", "batch"]
    chronik.run("quota", "set", *slow, "producer_byte_rate=10KiB", "request_percentage=50.5")
    chronik.run("quota", "set", *others, "consumer_byte_rate=1MB")
    assert [list(row.values()) for row in chronik.json("quota", "list")] == [
        [{"default": True}, "batch", None, 1_000_000, None, None, None, None],
        ["slow", None, 10_240, None, 50.5, None, None, None],
    ]
    throttles = []
    producer = Producer(settings_of(secured, "slow") | {"throttle_cb": throttles.append})
    producer.produce("limited", b"x" * 15_000)
    assert producer.flush(SECONDS) == 0
    producer.poll(0)
    assert throttles and throttles[0].throttle_time > 0.1

    (left,) = chronik.json("quota", "unset", *slow, "producer_byte_rate")
    assert (left["producer_byte_rate"], left["request_percentage"]) == (None, 50.5)
    chronik.run("quota", "unset", *slow, "producer_byte_rate", code=1)
    chronik.run("quota", "set", *slow, "producer_byte_rate=fast", code=64)
    chronik.run("quota", "set", "producer_byte_rate=1", code=64)
    (row,) = chronik.json("quota", "set", *slow, "controller_mutation_rate=0.5")
    assert row["controller_mutation_rate"] == 0.5
    (row,) = chronik.json("quota", "set", "--ip", "0:0::1", "connection_creation_rate=50")
    assert (row["ip"], row["connection_creation_rate"]) == ("::1", 50)
    chronik.run("quota", "set", *slow, "connection_creation_rate=50", code=1)
    chronik.run("quota", "unset", "--ip", "0::1")
    chronik.run("quota", "unset", *slow)
    chronik.run("quota", "unset", *others)
    assert chronik.json("quota", "list") == []


@contextlib.contextmanager
def open_transaction(broker, name):
    """At offset 0 of a topic of the same name; on leaving, its record must have been aborted."""
    command_of(broker, "admin").run("topic", "create", name, "-p", 1)
    settings = settings_of(broker, "admin")
    producer = Producer(settings | {"transactional.id": name, "transaction.timeout.ms": 600_000})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    # The age of a transaction must not go by the time of its records.
    producer.produce(name, b"never committed", timestamp=int(time.time() - 3600) * 1000)
    assert producer.flush(SECONDS) == 0
    yield producer
    plain = Producer(settings)
    plain.produce(name, b"behind it")
    assert plain.flush(SECONDS) == 0
    with Consumer(settings | {"group.id": name, "auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe([name])
        assert consumer.poll(SECONDS).value() == b"behind it"


def test_an_open_transaction_is_shown_and_aborted_by_its_id(secured, chronik):
    with open_transaction(secured, "live") as producer:
        (row,) = [r for r in chronik.json("txn", "list", "--open") if r["timeout_ms"] == 600_000]
        assert (row["transactional_id"], row["state"]) == ("live", "Ongoing")
        described = chronik.json("txn", "describe", "live")
        assert described["partitions"] == [{"topic": "live", "partitions": [0]}]
        assert chronik.json("txn", "hanging", "--older-than", 0) == []
        done = chronik.run("txn", "abort", "--hanging", "live:0:0", "--older-than", 0, "-y", code=1)
        assert "does not hang: it belongs to live" in done.stderr
        chronik.run("txn", "abort", "live", code=1)
        assert chronik.json("txn", "describe", "live") == described

        chronik.run("txn", "abort", "live", "--yes")
        with pytest.raises(KafkaException, match="(?i)fenced"):
            producer.commit_transaction(SECONDS)
    assert "not Ongoing" in chronik.run("txn", "abort", "live", "--yes", code=1).stderr
    assert "txn list" in chronik.run("txn", "describe", "none", code=1).stderr


def test_only_a_transaction_that_its_coordinator_lost_is_aborted_as_hanging(secured, chronik):
    operator = create_user(secured, "operator")
    whom = ["--principal", "operator"]
    chronik.run("acl", "grant", *whom, "-t", "lost", "--cluster", "--operation", "all")
    find = ["txn", "hanging", "lost", "--older-than", 0]
    abort = ["txn", "abort", "--yes", "--hanging"]

    def describe(*resource, action=("grant",)):
        chronik.run("acl", *action, *whom, *resource, "--operation", "describe")

    def assert_refused(reason):
        for command in (find, [*abort, "lost:0:0", "--older-than", 0]):
            assert reason in operator.run(*command, code=77).stderr

    with open_transaction(secured, "lost"):
        assert_refused("every transactional id")
        describe("--transactional-id", "*")
        assert_refused("__transaction_state")
        describe("-t", "__transaction_state")
        for hidden in (["lost"], ["lo", "--prefix"]):
            describe("--transactional-id", *hidden, "--deny")
            assert_refused("every transactional id")
            describe("--transactional-id", *hidden, "--deny", action=("revoke", "--yes"))
        chronik.run("acl", "grant", "--principal", "other", "--transactional-id", "lost",
                    "--operation", "describe", "--deny")
        assert operator.json(*find) == []

        admin = AdminClient(settings_of(secured, "admin"))
        admin.delete_topics(["__transaction_state"])["__transaction_state"].result(SECONDS)
        assert operator.json("txn", "hanging", "lost") == []
        (row,) = operator.json(*find, code=1)
        assert (row["topic"], row["partition"], row["start_offset"]) == ("lost", 0, 0)

        assert "recently" in operator.run(*abort, "lost:0:0", code=1).stderr
        assert "no open transaction" in operator.run(*abort, "lost:0:1", code=1).stderr
        operator.run(*abort, "lost:0:0", "--older-than", 0)
        assert operator.json(*find) == []


class Relay(socketserver.ThreadingTCPServer):
    """Passes requests on to a broker until it has changed `changes` credentials.

    The response to the last change is lost, and so is every later request. `then` is called first.
    """

    daemon_threads = True
    ALTER_USER_SCRAM_CREDENTIALS = (51).to_bytes(2)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            relay = self.server
            with socket.create_connection(("127.0.0.1", relay.broker.port)) as broker:
                responses = broker.makefile("rb")
                while relay.changes and (length := self.rfile.read(4)):
                    request = self.rfile.read(int.from_bytes(length))
                    broker.sendall(length + request)
                    length = responses.read(4)
                    response = responses.read(int.from_bytes(length))
                    relay.changes -= request[:2] == relay.ALTER_USER_SCRAM_CREDENTIALS
                    if not relay.changes:
                        return relay.then()
                    self.wfile.write(length + response)


@pytest.fixture(scope="module")
def relay(tmp_path_factory):
    with Relay(("127.0.0.1", free_port()), Relay.Handler) as relay:
        relay.address = f"127.0.0.1:{relay.server_address[1]}"
        relay.sasl_address = free_address()
        broker = relay.broker = Broker(tmp_path_factory.mktemp("relayed") / "data")
        broker.options = (
            *("--listen-addr", f"PLAINTEXT://{broker.address},SASL_PLAINTEXT://{relay.sasl_address}"),
            *("--advertised-addr", f"PLAINTEXT://{relay.address}"),
        )
        broker.start()
        threading.Thread(target=relay.serve_forever, args=(0.01,), daemon=True).start()
        yield relay
        relay.shutdown()
    assert broker.stop() == 0, broker.log


@pytest.mark.parametrize("changes, interrupts", [(1, False), (2, False), (1, True)])
def test_a_generated_password_is_printed_when_a_response_is_lost(relay, changes, interrupts):
    user = f"user-{changes}-{interrupts}"
    relay.changes = changes
    relay.then = lambda: interrupts and process.send_signal(signal.SIGINT)
    process = Chronik(CHRONIK_BROKERS=relay.address, CHRONIK_RETRY_TIMEOUT="300ms").start(
        "--format", "json", "user", "create", user, "--generate"
    )
    output, errors = process.communicate(timeout=SECONDS)
    assert process.returncode != 0 and output, errors
    printed = json.loads(output.splitlines()[-1])
    assert printed["mechanisms"] == BOTH[: changes - 1]
    created = Chronik(
        CHRONIK_BROKERS=relay.sasl_address,
        CHRONIK_SASL_USER=user,
        CHRONIK_SASL_PASSWORD=printed["password"],
    )
    created.run("topic", "list")
