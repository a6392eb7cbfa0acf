"""Kerberos against real brokers, with MIT's KDC on loopback."""

import contextlib
import pathlib
import random
import socket
import subprocess
import time

import pytest

from broker import ENVIRONMENT, Broker
from certificates import Authority
from command import Chronik
from kerberos import Initiator, Realm, jaas
from raw_requests import RawClient, blob, frame, pack, string
from test_limits import small_disk  # noqa: F401
from waiting import eventually

SERVICE = "kafka/127.0.0.1"
# Kafka's text, whatever the cause.
REFUSAL = (
    "Authentication failed during authentication due to invalid credentials with SASL mechanism"
    " GSSAPI"
)
CLOSED = "the connection is closed without an error"
TOKEN = "0123456789abcdef" * 2
NO_LAYER = b"\1\0\0\0"


@pytest.fixture
def realm(tmp_path, request):
    options = getattr(request, "param", {})
    with contextlib.closing(Realm(tmp_path / "realm", **options)) as realm:
        realm.keytab, realm.alice = realm.add(SERVICE), realm.add("alice")
        yield realm


@pytest.fixture
def start(tmp_path, realm):
    brokers = []

    def start(*lines, protocol="SASL_PLAINTEXT", variables=realm.variables, mechanisms="GSSAPI"):
        properties = tmp_path / f"{len(brokers)}.properties"
        settings = [
            f"listeners={protocol}://127.0.0.1:0",
            f"sasl.enabled.mechanisms={mechanisms}" if mechanisms else "",
            "sasl.kerberos.service.name=kafka",
            f"listener.name.{protocol.lower()}.gssapi.sasl.jaas.config="
            + jaas(realm.keytab, f"{SERVICE}@{realm.name}"),
            "connection.failed.authentication.delay.ms=0",
            *lines,
        ]
        properties.write_text("\n".join(settings))
        brokers.append(Broker(tmp_path / f"data-{len(brokers)}", "--config", properties))
        brokers[-1].variables = variables
        return brokers[-1].start()

    yield start
    for broker in brokers:
        broker.kill()


@pytest.fixture
def admin_token(tmp_path):
    """The setting with which `health` may ask."""
    (tmp_path / "token").write_text(TOKEN)
    return f"admin.token.file={tmp_path / 'token'}"


def log_in(broker, *messages):
    """The error's text, `CLOSED`, or `None` if the broker has accepted each message."""
    with RawClient(broker) as client:
        assert client.ask(frame(17, 1, string("GSSAPI"))).take("h") == 0
        for message in messages:
            response = client.ask(frame(36, 1, blob(message)))
            if response is None:
                return CLOSED
            if response.take("h") != 0:
                return response.text()


def offered(broker):
    with RawClient(broker) as client:
        response = client.ask(frame(17, 1, string("GSSAPI")))
        return [response.text() for _ in range(response.take("hi")[1])]


def assert_refused(broker, cause, *messages, outcome=REFUSAL):
    seen = len(broker.read_log())
    assert log_in(broker, *messages) == outcome
    line = eventually(
        lambda: next((one for one in broker.read_log()[seen:].splitlines() if "failed" in one), ""),
        "the refusal is audited",
    )
    assert "audit" in line and cause in line, line


@pytest.mark.parametrize("protocol", ["SASL_PLAINTEXT", "SASL_SSL"])
def test_kcat_logs_in_and_acls_see_the_mapped_name(start, realm, tmp_path, protocol):
    lines = [
        r"sasl.kerberos.principal.to.local.rules=RULE:[2:$1-$2](Orders-.*)s/-.*//L,DEFAULT",
        "authorization.enable=true",
        "super.users=User:alice",
    ]
    admin = realm.variables | {"CHRONIK_SASL_KEYTAB": realm.alice}
    settings = [f"security.protocol={protocol}", "sasl.kerberos.min.time.before.relogin=0"]
    if protocol == "SASL_SSL":
        authority = Authority(tmp_path)
        server = authority.server()
        lines += [f"ssl.cert.file={server.certificate}", f"ssl.key.file={server.key}"]
        admin["CHRONIK_TLS_CA"] = authority.certificate
        settings.append(f"ssl.ca.location={authority.certificate}")
    broker = start(*lines, protocol=protocol)
    chronik = Chronik(CHRONIK_BROKERS=broker.address, **admin)
    chronik.run("topic", "create", "orders", "wages")
    chronik.run("acl", "grant", "--principal", "orders", "--topic", "orders", "--producer")
    tickets = realm.kinit("Orders/app1", realm.add("Orders/app1"))

    def produce(topic):
        command = ["kcat", "-b", broker.address, "-Pt", topic, *(f"-X{one}" for one in settings)]
        return subprocess.run(
            command, input=b"one\n", env=ENVIRONMENT | tickets, capture_output=True, timeout=60
        )

    assert produce("orders").returncode == 0
    assert b"Topic authorization failed" in produce("wages").stderr
    assert chronik.run("consume", "orders").stdout == "one\n"


def test_a_replayed_foreign_or_damaged_ticket_is_refused_and_audited(start, realm, tmp_path):
    broker, tickets = start(), realm.kinit("alice", realm.alice)
    client = Initiator(tickets)
    login = (client.ticket, client.wrap(NO_LAYER + b"root"))
    assert log_in(broker, *login) is None
    eventually(lambda: "User:alice" in broker.read_log(), "the authorization id is ignored")
    # A replay may be a false alarm, and a client gives up after an error.
    assert_refused(broker, "replay", *login, outcome=CLOSED)
    assert_refused(broker.restart(), "replay", *login, outcome=CLOSED)

    # The second KDC only claims to be the realm.
    for number, (name, cause) in enumerate([("OTHER.EXAMPLE", "OTHER"), (realm.name, "decrypt")]):
        with contextlib.closing(Realm(tmp_path / f"foreign-{number}", name)) as foreign:
            foreign.add(SERVICE)
            ticket = Initiator(foreign.kinit("alice", foreign.add("alice"))).ticket
        assert_refused(broker, cause, ticket)

    realm.add("hdfs/127.0.0.1")
    assert_refused(broker, "sasl.kerberos.service.name", Initiator(tickets, "hdfs").ticket)
    unmapped = realm.kinit("a/b/c", realm.add("a/b/c"))
    assert_refused(broker, "a/b/c@", Initiator(unmapped).ticket)
    client = Initiator(tickets)
    assert_refused(broker, "security layer", client.ticket, client.wrap(b"\4\0\0\0"))
    assert log_in(broker, Initiator(tickets).ticket, login[1]) == REFUSAL
    assert_refused(broker, "malformed, or cut short", client.ticket[:200])
    assert_refused(broker, "no Kerberos token", b"NTLMSSP\0" + bytes(32))
    draw = random.Random(77)
    for length in [0, *draw.sample(range(len(client.ticket)), 10)]:
        assert log_in(broker, client.ticket[:length]) == REFUSAL
        assert log_in(broker, client.ticket[:length] + draw.randbytes(64)) == REFUSAL
    assert "reason=Success" not in broker.read_log()


@pytest.mark.parametrize(("option", "admits_others"), [("", False), ('principal="*"', True)])
def test_a_shared_keytab_admits_other_services_only_on_request(start, realm, option, admits_others):
    realm.add("hdfs/127.0.0.1")
    realm.run("kadmin.local", "ktadd", "-k", realm.keytab, "-norandkey", "hdfs/127.0.0.1")
    module = f'com.sun.security.auth.module.Krb5LoginModule required keyTab="{realm.keytab}"'
    broker = start(f"listener.name.sasl_plaintext.gssapi.sasl.jaas.config={module} {option};")
    tickets = realm.kinit("alice", realm.alice)
    assert log_in(broker, Initiator(tickets).ticket) is None
    assert (log_in(broker, Initiator(tickets, "hdfs").ticket) is None) == admits_others


def test_a_client_with_bare_frames_needs_no_handshake_and_gets_no_last_frame(start, realm):
    broker, tickets = start(), realm.kinit("alice", realm.alice)
    for handshakes in ([frame(17, 0, string("GSSAPI"))], []):
        client = Initiator(tickets)
        with RawClient(broker) as raw:
            assert all(raw.ask(one) for one in [*handshakes, blob(client.ticket)])
            last = blob(client.wrap(NO_LAYER))
            assert raw.ask(last + frame(3, 1, pack("i", 0))).take("i") == 1


def test_a_replay_cache_that_fails_admits_nobody_and_blames_no_client(start, realm):
    broker, client = start(), Initiator(realm.kinit("alice", realm.alice))
    (broker.data_dir / "kerberos-replay-cache").unlink()
    (broker.data_dir / "kerberos-replay-cache").mkdir()
    with RawClient(broker) as raw:
        raw.ask(frame(17, 1, string("GSSAPI")))
        assert raw.ask(frame(36, 1, blob(client.ticket))) is None
    eventually(lambda: "cannot check a login with GSSAPI" in broker.read_log(), "it is logged")


def test_a_full_disk_admits_logins_and_no_replay(start, realm, tmp_path, small_disk):  # noqa: F811
    disk = small_disk(tmp_path / "data-0", "24M", "mode=700")
    broker = start("wal.file.bytes=1MiB", "wal.total.bytes=8MiB")
    with pytest.raises(OSError, match="No space"), open(disk.path / "other", "wb", 0) as other:
        while True:
            other.write(bytes(1 << 16))
    tickets = realm.kinit("alice", realm.alice)
    logins = [Initiator(tickets).ticket for _ in range(20)]
    assert [log_in(broker, ticket) for ticket in logins] == [None] * 20
    assert_refused(broker, "replay", logins[-1], outcome=CLOSED)


def test_a_new_cluster_with_a_keytab_offers_gssapi(start, realm):
    broker = start(mechanisms=None)
    assert offered(broker) == ["SCRAM-SHA-256", "SCRAM-SHA-512", "GSSAPI"]
    assert log_in(broker, Initiator(realm.kinit("alice", realm.alice)).ticket) is None
    realm.keytab.unlink()
    with pytest.raises(RuntimeError, match="check keyTab.* set sasl.enabled.mechanisms"):
        broker.restart()


def upgraded(broker):
    """Takes a node that began at level 5 to the newest."""
    broker.options += ("--set", "feature.level.max=6")
    return broker.restart()


def health(broker):
    admin = ("--admin", broker.admin_address)
    return Chronik(CHRONIK_ADMIN_TOKEN=TOKEN).run(*admin, "cluster", "health", code=None).stdout


def test_an_upgrade_offers_no_gssapi_and_the_health_names_the_key(start, realm, admin_token):
    broker = upgraded(start("feature.level.max=5", admin_token, mechanisms=None))
    assert offered(broker) == ["SCRAM-SHA-256", "SCRAM-SHA-512"]
    assert "kerberos_ignored" in health(broker) and "set sasl.enabled.mechanisms" in health(broker)
    realm.keytab.unlink()
    assert "GSSAPI" not in offered(broker.restart())


def test_the_realm_of_javas_property_counts_only_in_a_new_cluster(start, realm, admin_token):
    stock = realm.folder / "stock.conf"
    stock.write_text("[libdefaults]\ndefault_realm = EXAMPLE.COM\ndns_lookup_kdc = false\n")
    java = {"KRB5_CONFIG": str(stock), "KAFKA_OPTS": f"-Djava.security.krb5.realm={realm.name}"}
    tickets = realm.kinit("alice", realm.alice)
    bare = "listener.name.sasl_plaintext.gssapi.sasl.jaas.config=" + jaas(realm.keytab, SERVICE)
    assert log_in(start(bare, variables=java), Initiator(tickets).ticket) is None
    older = upgraded(start("feature.level.max=5", admin_token, variables=java))
    assert_refused(older, "no rule", Initiator(tickets).ticket)
    assert f"set default_realm = {realm.name}" in health(older)


def test_a_keytab_made_by_hand_needs_the_right_key_and_no_version(start, realm):
    realm.run("kadmin.local", "cpw", "-pw", "right", SERVICE)
    realm.run("kadmin.local", "modprinc", "-kvno", 7, SERVICE)
    realm.add("hdfs/127.0.0.1")
    broker, tickets = start(), realm.kinit("alice", realm.alice)
    for version in (0, 1):
        realm.write_keytab(SERVICE, "right", version).replace(realm.keytab)
        realm.run("kadmin.local", "ktadd", "-k", realm.keytab, "-norandkey", "hdfs/127.0.0.1")
        assert log_in(broker, Initiator(tickets).ticket) is None
        assert_refused(broker, "hdfs/", Initiator(tickets, "hdfs").ticket)
    realm.write_keytab(SERVICE, "wrong", 7).replace(realm.keytab)
    assert_refused(broker, "cannot decrypt", Initiator(tickets).ticket)


@pytest.mark.parametrize("realm", [{"padding": 48}], indirect=True)
def test_a_ticket_as_large_as_active_directory_allows_logs_in(start, realm):
    tickets = realm.kinit("member", realm.add("member", "+requires_preauth"))
    ticket = Initiator(tickets).ticket
    assert len(ticket) > 48_000
    assert log_in(start(), ticket) is None


def test_an_expired_ticket_and_a_skewed_clock_are_named(start, realm):
    strict = realm.configure("strict.conf", "clockskew = 1")
    broker = start(variables={"KAFKA_OPTS": f"-Djava.security.krb5.conf={strict}"})
    skewed = Initiator(realm.kinit("alice", realm.alice)).ticket
    realm.run("kadmin.local", "modprinc", "-maxlife", "2 seconds", SERVICE)
    expired = Initiator(realm.kinit("alice", realm.alice)).ticket
    time.sleep(4.1)
    assert_refused(broker, "Ticket expired", expired)
    assert_refused(broker, "synchronize the clocks", skewed)


def test_a_new_keytab_needs_no_restart(start, realm):
    broker = start()
    old = Initiator(realm.kinit("alice", realm.alice)).ticket
    renewed = realm.keytab.with_name("renewed.keytab")
    realm.run("kadmin.local", "ktadd", "-k", renewed, SERVICE)
    tickets = realm.kinit("alice", realm.alice)
    assert_refused(broker, "kvno 2", Initiator(tickets).ticket)
    renewed.replace(realm.keytab)
    Chronik(**tickets).run("-b", broker.address, "--sasl-mechanism", "GSSAPI", "topic", "list")
    cache = ("--sasl-ticket-cache", tickets["KRB5CCNAME"])
    Chronik(**realm.variables).run("-b", broker.address, *cache, "topic", "list")
    assert_refused(broker, "key versions", old)
    realm.keytab.unlink()
    with pytest.raises(RuntimeError, match="check keyTab and principal"):
        broker.restart()


def test_a_link_copies_across_the_expiry_of_its_ticket(start, own_broker, realm, tmp_path):
    source = start("connections.max.reauth.ms=500")
    (tmp_path / "logins").mkdir()
    (tmp_path / "logins/source").write_text(
        f"bootstrap.servers={source.address}\nsecurity.protocol=SASL_PLAINTEXT\n"
        f"sasl.jaas.config={jaas(realm.add('link', '-maxlife', '4 seconds'), 'link')}\n"
    )
    own_broker.options = ("--set", f"link.credentials.dir={tmp_path / 'logins'}")
    own_broker.variables = realm.variables
    here = Chronik(CHRONIK_BROKERS=own_broker.restart().address)
    there = Chronik(
        CHRONIK_BROKERS=source.address, CHRONIK_SASL_KEYTAB=realm.alice, **realm.variables
    )
    there.run("topic", "create", "orders")
    here.run("link", "create", "main", "--from", source.address, "--credentials", "source")
    time.sleep(5)
    there.run("produce", "orders", input="late\n")
    eventually(lambda: here.run("consume", "orders", code=None).stdout == "late\n", "it is copied")
    issued = [line for line in (realm.folder / "kdc.log").open() if "AS_REQ" in line]
    assert sum("ISSUE" in line and " link@" in line for line in issued) > 1


def test_a_kdc_that_hangs_delays_only_its_own_link(start, own_broker, realm, tmp_path):
    source, logins = start(), tmp_path / "logins"
    logins.mkdir()
    for name, keytab, principal in [
        ("sound", realm.add("link"), "link"),
        ("hung", realm.write_keytab("link@HUNG.EXAMPLE", "unused", 1), "link@HUNG.EXAMPLE"),
    ]:
        (logins / name).write_text(
            f"bootstrap.servers={source.address}\nsecurity.protocol=SASL_PLAINTEXT\n"
            f"sasl.jaas.config={jaas(keytab, principal)}\n"
        )
    there = Chronik(
        CHRONIK_BROKERS=source.address, CHRONIK_SASL_KEYTAB=realm.alice, **realm.variables
    )
    there.run("produce", "orders", input="one\n")
    with socket.create_server(("127.0.0.1", 0)) as kdc:
        both = realm.configure("both.conf")
        with both.open("a") as file:
            file.write(f"HUNG.EXAMPLE = {{\nkdc = 127.0.0.1:{kdc.getsockname()[1]}\n}}\n")
        own_broker.options = ("--set", f"link.credentials.dir={logins}")
        own_broker.variables = {"KRB5_CONFIG": str(both)}
        here = Chronik(CHRONIK_BROKERS=own_broker.restart().address)
        create = ("link", "create", "--from", source.address, "--credentials")
        kdc.settimeout(60)
        with here.start(*create, "hung", "hung") as waiting, kdc.accept()[0] as asked:
            waiting.kill()
            here.run(*create, "sound", "sound")
            eventually(lambda: here.run("consume", "orders", code=None).stdout == "one\n", "a copy")
            # The node has not given up on the KDC meanwhile.
            assert asked.recv(1 << 16)
            with pytest.raises(BlockingIOError):
                asked.recv(1, socket.MSG_DONTWAIT)


def test_a_node_without_kerberos_does_not_load_the_library(own_broker, start):
    def has_library(broker):
        return "libgssapi" in pathlib.Path(f"/proc/{broker.process.pid}/maps").read_text()

    assert has_library(start()) and not has_library(own_broker)
