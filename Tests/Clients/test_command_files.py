"""`chronik apply`, `diff` and `export` against brokers that enforce ACLs."""

import base64
import collections
import contextlib
import itertools
import json
import re
import socket
import socketserver
import struct
import threading

import pytest
import yaml

import manual
from broker import Broker
from command import Chronik
from manifests import document, rule, topic, user, write
from ports import free_port

PASSWORD = "correct-horse"
# CreateTopics, DeleteTopics, CreateAcls, DeleteAcls, CreatePartitions, IncrementalAlterConfigs,
# AlterClientQuotas and AlterUserScramCredentials.
CHANGES = {19, 20, 30, 31, 37, 44, 49, 51}
ENFORCING = ("--set", "authorization.enable=true", "--set", "super.users=User:ANONYMOUS")


class Relay(socketserver.BaseRequestHandler):
    """Passes a connection on to the broker, and calls the server's `observe` for each request."""

    def handle(self):
        with socket.create_connection(("127.0.0.1", self.server.broker.port)) as broker:
            responses = threading.Thread(target=self.return_responses, args=[broker])
            responses.start()
            with contextlib.suppress(ConnectionError), self.request.makefile("rb") as requests:
                while size := requests.read(4):
                    frame = requests.read(int.from_bytes(size, "big"))
                    self.server.observe(struct.unpack_from(">h", frame)[0])
                    broker.sendall(size + frame)
            broker.shutdown(socket.SHUT_WR)
            responses.join()

    def return_responses(self, broker):
        with contextlib.suppress(ConnectionError):
            while data := broker.recv(1 << 16):
                self.request.sendall(data)


@pytest.fixture
def relay(tmp_path):
    with socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), Relay) as server:
        server.address = f"127.0.0.1:{server.server_address[1]}"
        server.observe = lambda api: None
        server.broker = Broker(
            tmp_path / "relayed", *ENFORCING, "--advertised-addr", server.address
        )
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            server.broker.start()
            yield server
            assert server.broker.stop() == 0
        finally:
            server.shutdown()


@contextlib.contextmanager
def running(folder, *options):
    broker = Broker(folder, *options).start()
    try:
        yield broker
    finally:
        assert broker.stop() == 0, broker.log
    assert PASSWORD not in broker.log


@pytest.fixture
def chronik(tmp_path):
    with running(tmp_path / "data", *ENFORCING) as broker:
        yield Chronik(CHRONIK_BROKERS=broker.address, XDG_STATE_HOME=tmp_path / "state")


@contextlib.contextmanager
def with_logins(folder, *settings):
    """Gives a function from a user's name to its command; `admin` is the bootstrap user."""
    (folder / "user").write_text(f"admin:{PASSWORD}\n")
    (folder / "user").chmod(0o600)
    lines = ["listeners=SASL_PLAINTEXT://127.0.0.1:0", "authorization.enable=true", *settings]
    lines += [f"bootstrap.user.file={folder / 'user'}", f"delegation.token.secret.key={'k' * 32}"]
    (folder / "server.properties").write_text("\n".join(lines) + "\n")
    (folder / "server.properties").chmod(0o600)
    with running(folder / "data", "--config", folder / "server.properties") as broker:
        yield lambda name, password=PASSWORD, **variables: Chronik(
            CHRONIK_BROKERS=broker.address,
            CHRONIK_SASL_USER=name,
            CHRONIK_SASL_PASSWORD=password,
            CHRONIK_SASL_MECHANISM="SCRAM-SHA-512",
            **variables,
        )


@pytest.fixture
def login(tmp_path):
    with with_logins(tmp_path) as command_of:
        yield command_of


def apply(chronik, *documents, options=(), code=0):
    return chronik.run("apply", "-f", "-", "--yes", *options, input=write(*documents), code=code)


def diff(chronik, *documents, options=(), code=1):
    steps = chronik.json("diff", "-f", "-", *options, input=write(*documents), code=code)
    return [tuple(step.values()) for step in steps]


def topics(chronik):
    return [row["topic"] for row in chronik.json("topic", "list")]


@pytest.mark.tour("Topics and rights live in git")
def test_only_what_differs_is_changed_and_a_second_run_changes_nothing(chronik):
    chronik.run("topic", "create", "by-hand")
    config = {
        "retention.ms": "7d",
        "cleanup.policy": ["compact", "delete"],
        "segment.ms": 9_000_000,
    }
    rules = [rule("Read", "orders"), rule("Write", "or", pattern="prefix", host="10.0.0.1")]
    first = [
        topic("orders", partitions=2, config=config),
        user("shop", *rules, quotas={"producerByteRate": 1024, "controllerMutationRate": 0.0005}),
    ]
    assert "no terminal" in chronik.run("apply", "-f", "-", input=write(*first), code=1).stderr
    assert "orders" in apply(chronik, *first, options=["--dry-run"]).stdout
    assert topics(chronik) == ["by-hand"]
    apply(chronik, *first)
    assert diff(chronik, *first, code=0) == []
    assert apply(chronik, *first).stdout == "The cluster matches the files.\n"

    del config["segment.ms"]
    second = [topic("orders", partitions=3, config=config), user("shop", rules[1])]
    expected = [
        ("remove", "topic", "orders", "segment.ms", "9000000", None),
        ("change", "topic", "orders", "partitions", "2", "3"),
        ("remove", "user", "shop", "controller_mutation_rate", "0.0005", None),
        ("remove", "user", "shop", "producer_byte_rate", "1024", None),
        ("remove", "user", "shop", "acl", "allow read on topic orders", None),
    ]
    assert diff(chronik, *second) == expected
    done = apply(chronik, *second, options=["--format", "json"])
    assert [tuple(step.values()) for step in json.loads(done.stdout)] == expected
    assert "This cannot be undone, and producers" in done.stderr
    assert [list(acl.values()) for acl in chronik.json("acl", "list")] == [
        ["User:shop", "topic", "or", "prefixed", "write", "allow", "10.0.0.1"]
    ]
    values = chronik.json("config", "get", "--topic", "orders")
    assert {row["key"]: row["value"] for row in values if row["source"] == "topic"} == {
        "cleanup.policy": "compact,delete",
        "retention.ms": "604800000",
    }
    assert (topics(chronik), chronik.json("quota", "list")) == (["by-hand", "orders"], [])


def test_one_impossible_change_stops_all(chronik):
    apply(chronik, topic("orders", partitions=2))
    before = chronik.run("export").stdout
    lags = {"min.compaction.lag.ms": 9, "max.compaction.lag.ms": 1}
    queue = document("Queue", "q", config={"share.delivery.count.limit": 1_000_000})
    for documents, message in [
        ([topic("orders", partitions=1)], "partitions cannot be removed"),
        ([topic("orders", replicas=2)], "differs from the 1 replica"),
        ([topic("wide", replicas=3)], "INVALID_REPLICATION_FACTOR"),
        ([topic("orders", config=lags)], "INVALID_CONFIG"),
        ([queue], "share.delivery.count.limit"),
        ([topic("a.b"), topic("a_b")], "collides with topic a.b"),
        ([user("new", login="scram-sha-512")], "APPLY_SECRET_NEW_PASSWORD"),
    ]:
        harmless = [topic("a-new"), user("u", rule("Read", "x", permission="deny"))]
        refused = apply(chronik, *harmless, *documents, code=1).stderr
        assert re.search(r"chronik: /dev/stdin:\d+: .*\nremedy: ", refused), refused
        assert message in refused
        assert chronik.run("export").stdout == before
    chronik.run("diff", "-f", "-", input=write(topic("orders", partitions=1)), code=2)


def test_rules_need_a_cluster_that_enforces_them(broker):
    chronik = Chronik(CHRONIK_BROKERS=broker.address)
    assert "authorization.enable" in apply(chronik, user("u", rule("Read", "x")), code=1).stderr
    apply(chronik, user("u", quotas={"requestPercentage": 50}))
    assert "requestPercentage: 50\n" in chronik.run("export").stdout


def test_shorter_retention_has_the_plan_of_the_node_and_can_be_undone(chronik):
    apply(chronik, topic("log"))
    chronik.run("produce", "log", input="a\nb\n")
    done = apply(chronik, topic("log", config={"retention.ms": 1}))
    for part in (
        "This can delete records.",
        "It can be undone for 1 day.",
        "chronik undo topic log",
    ):
        assert part in done.stderr
    assert [act["kind"] for act in chronik.json("undo", "list")] == ["shorten_retention"]


def test_what_is_pruned_can_be_brought_back(chronik):
    paused = topic("shop-paused", config={"segment.ms": 1})
    paused["metadata"]["annotations"] = {"strimzi.io/managed": "false"}
    kept = [topic("shop-kept"), paused]
    apply(
        chronik,
        *map(topic, ["shop-kept", "shop-paused", "shop-old", "other", "_shop-tool"]),
        user("shop", rule("Read", "a"), rule("All", "b", "deny"), quotas={"consumerByteRate": 9}),
        document(
            "UserGroup", "shop", authorization={"type": "simple", "acls": [rule("Read", "a")]}
        ),
        document("Queue", "shop", config={"share.ordering": "key"}),
    )
    chronik.run("user", "create", "shop", "--generate")
    chronik.run("produce", "shop-old", input="record\n")
    before = chronik.run("export").stdout
    assert diff(chronik, *kept, code=0) == []
    prune = [f"--prune={kind}=.*shop.*" for kind in ("topic", "user", "group", "queue")]
    chronik.environment["XDG_STATE_HOME"], state = (
        "/dev/null",
        chronik.environment["XDG_STATE_HOME"],
    )
    assert "nothing was changed" in apply(chronik, *kept, options=prune, code=1).stderr
    assert chronik.run("export").stdout == before
    chronik.environment["XDG_STATE_HOME"] = state

    said = apply(chronik, *kept, options=prune).stderr
    assert "a password stays" in said and "This can open access." in said
    assert topics(chronik) == ["_shop-tool", "other", "shop-kept", "shop-paused"]
    assert chronik.json("acl", "list") == chronik.json("quota", "list") == []
    assert diff(chronik, *kept, options=prune, code=0) == []
    commands = re.findall(r"^To .*: chronik (.*)$", said, re.M)
    assert len(commands) == 2
    for command in commands:
        chronik.run(*command.split(), "--yes")
    assert chronik.run("export").stdout == before
    assert chronik.run("consume", "shop-old").stdout == "record\n"


def test_a_topic_is_not_pruned_without_an_undo(chronik):
    apply(chronik, topic("kept"), topic("final", config={"undo.enable": False}))
    refused = apply(chronik, topic("kept"), options=["--prune", "topic=.*"], code=1).stderr
    assert "only if that can be undone" in refused and "chronik topic delete" in refused
    assert topics(chronik) == ["final", "kept"]


def test_an_export_makes_a_second_cluster_equal_and_names_what_it_leaves_out(chronik, tmp_path):
    names = ["no", "010", "1e3", "null", "~", "a: b #c", " x", "é\u0301😀", '\x1b[2J"\\\u2028', "*"]
    for name in [*names, "CN=app,O=shop", "CN="]:
        chronik.run(
            "acl", "grant", "--principal", f"User:{name}", "--group", name, "--operation", "read"
        )
    chronik.run("acl", "grant", "--principal", "Group:ops", "--cluster", "--operation", "alter")
    chronik.run("acl", "grant", "--principal", "no", "--tokens-of", "b", "--operation", "all")
    chronik.run("config", "set", "--group", "true", "share.delivery.time.header=007")
    chronik.run(
        "topic", "create", "007", "-c", "cleanup.policy=", "-c", "min.cleanable.dirty.ratio=1e-5"
    )
    chronik.run("quota", "set", "--user", "no", "request_percentage=0.00001")
    chronik.run("quota", "set", "--client-id", "app", "request_percentage=5")
    done = chronik.run("export")
    assert done.stdout.isascii() and "\x1b" not in done.stdout
    assert done.stderr == (
        "note: files cannot describe the ACL of User:no to allow all on user User:b;"
        " it is left out\n"
        "note: files cannot describe the quota of client-id app; it is left out\n"
    )
    # Another implementation reads the same from it.
    documents = list(yaml.safe_load_all(done.stdout))
    assert {one["metadata"]["name"] for one in documents} >= {*names, "007", "true", "ops"}
    as_json = chronik.run("export", "--format", "json").stdout
    for text in (done.stdout, as_json):
        chronik.run("diff", "-f", "-", input=text)
    with running(tmp_path / "second", *ENFORCING) as broker:
        second = Chronik(CHRONIK_BROKERS=broker.address)
        second.run("apply", "-f", "-", "--yes", input=done.stdout)
        assert second.run("export").stdout == done.stdout
        expressed = [acl for acl in chronik.json("acl", "list") if acl["resource"] != "user"]
        assert second.json("acl", "list") == expressed
    assert [one["kind"] for one in chronik.json("export", "queue=t.*")["items"]] == ["Queue"]


def test_a_changed_login_names_the_principal_that_keeps_its_acls(chronik):
    apply(chronik, user("app", rule("Read", "a"), login="tls"))
    assert "keeps its ACLs (user CN=app)" in apply(chronik, user("app", rule("Read", "a"))).stderr


def test_passwords_come_from_outside_are_kept_and_are_never_shown(login, tmp_path):
    (tmp_path / "secrets/b").mkdir(parents=True)
    (tmp_path / "secrets/b/password").write_text(f"{PASSWORD}-b\n")
    users = [user(name, login="scram-sha-512") for name in ("a.x", "b", "c")]
    reference = {"secretKeyRef": {"name": "shared", "key": "of-c"}}
    users[2]["spec"]["authentication"]["password"] = {"valueFrom": reference}
    encoded = base64.b64encode(f"{PASSWORD}-c".encode()).decode()
    secret = {"kind": "Secret", "metadata": {"name": "shared"}, "data": {"of-c": encoded}}
    admin = login("admin", APPLY_SECRET_A_X_PASSWORD=f"{PASSWORD}-a.x")
    twin = user("a-x", login="scram-sha-512")
    outside = user("../secrets/b", login="scram-sha-512")
    options = ["--secrets", tmp_path / "secrets"]
    runs = [
        apply(admin, users[0], twin, code=1),
        apply(admin, outside, options=options, code=1),
        admin.run("diff", "-f", "-", input=write(*users, secret), code=1),
        apply(admin, *users, secret, options=options),
        apply(login("admin", APPLY_SECRET_B_PASSWORD="another"), *users),
        admin.run("export"),
    ]
    assert "shares APPLY_SECRET_A_X_PASSWORD" in runs[0].stderr
    shown = "".join(run.stdout + run.stderr for run in runs)
    assert PASSWORD not in shown and encoded not in shown
    for name in ("a.x", "b", "c"):
        assert topics(login(name, f"{PASSWORD}-{name}")) == []
    login("b", "another").run("topic", "list", code=77)


ON_CLUSTER = [rule(operation, None) for operation in ("Alter", "DescribeConfigs", "Create")]


def test_a_caller_keeps_the_rights_to_continue(login):
    own = [*ON_CLUSTER, rule("All", "shop-", pattern="prefix")]
    admin = login("admin", APPLY_SECRET_CI_PASSWORD=PASSWORD)
    apply(admin, user("ci", *own, login="scram-sha-512"), user("other", *ON_CLUSTER))
    ci, before = login("ci"), admin.run("export").stdout
    for document_, lost in [
        (user("ci", *own[1:]), "alter on the cluster"),
        (user("ci", *ON_CLUSTER), "describe on topic shop-a"),
        (user("*", rule("All", None, "deny", host="127.0.0.1")), "alter on the cluster"),
    ]:
        refused = apply(ci, topic("shop-a"), document_, code=1).stderr
        assert f"would take {lost} from User:ci" in refused
    assert admin.run("export").stdout == before

    # The cluster does not say who owns a token.
    token = ci.json("token", "create")
    bearer = login("", token["secret"], CHRONIK_SASL_DELEGATION_TOKEN=token["id"])
    del bearer.environment["CHRONIK_SASL_USER"]
    assert "from User:other, who may be you" in apply(bearer, user("other"), code=1).stderr
    apply(bearer, user("other"), options=["--caller", "ci"])
    apply(ci, topic("shop-a"), user("ci", rule("All", None), own[-1]))


def test_the_first_acl_of_an_open_cluster_does_not_shut_the_caller_out(tmp_path):
    with with_logins(tmp_path, "allow.everyone.if.no.acl.found=true") as login:
        login("admin").run("user", "create", "ci", "--password-stdin", input=PASSWORD)
        ci, own = login("ci"), user("ci", rule("All", None))
        denial = user("other", rule("Alter", None, "deny"))
        for documents in ([user("other", rule("Describe", None))], [own, denial]):
            assert "would take alter" in apply(ci, *documents, code=1).stderr
        apply(ci, own)
        apply(ci, own, denial)


def test_what_the_caller_may_not_see_or_change_is_an_error(login):
    seen = [rule("DescribeConfigs", "seen"), rule("Describe", "seen"), rule("Describe", "half")]
    admin = login("admin", APPLY_SECRET_CI_PASSWORD=PASSWORD)
    apply(admin, *map(topic, ["seen", "half", "hidden"]), user("ci", *seen, login="scram-sha-512"))
    ci = login("ci")
    assert diff(ci, topic("seen"), code=0) == []
    prune = ["--prune", "topic=.*"]
    for other in (topic("hidden"), topic("half"), user("nobody"), document("Queue", "q")):
        ci.run("diff", "-f", "-", input=write(other), code=77)
    ci.run("diff", "-f", "-", *prune, input=write(topic("seen")), code=77)
    reader = [rule(operation, None) for operation in ("Describe", "DescribeConfigs")]
    creator = [rule(operation, "new") for operation in ("Create", "Describe", "DescribeConfigs")]
    apply(admin, user("ci", *seen, *reader, *creator))
    assert "hidden" in ci.run("diff", "-f", "-", *prune, input=write(topic("seen")), code=77).stderr
    assert ci.run("export", code=77).stdout == ""
    apply(ci, topic("new"), user("u", rule("Read", "x")), code=77)
    apply(ci, topic("new"), options=["--prune", "topic=seen"], code=77)
    assert topics(admin) == ["half", "hidden", "seen"]


def readable(chronik, prefix):
    """The pairs of a user and a topic that the ACLs allow to read."""
    acls = chronik.json("acl", "list")

    def permissions(name, topic):
        principals = (f"User:{prefix}{name}", "User:*")
        return {
            a["permission"] for a in acls if a["principal"] in principals and a["name"] == topic
        }

    present = [name for name in topics(chronik) if name.startswith(prefix)]
    return {(u, t) for u in "abcd" for t in present if permissions(u, t) == {"allow"}}


def test_a_run_that_is_killed_at_any_request_opens_nothing_and_the_next_finishes_it(relay):
    for fatal in itertools.count(1):
        prefix = f"k{fatal}-"
        data, old, new = prefix + "data", prefix + "old", prefix + "new"
        password = {f"APPLY_SECRET_K{fatal}_D_PASSWORD": PASSWORD}
        chronik = Chronik(CHRONIK_BROKERS=relay.address, **password)
        apply(
            chronik,
            *map(topic, [data, old]),
            user(prefix + "a", rule("Read", data), rule("Read", data, "deny")),
            user(prefix + "c", rule("Read", old), rule("Read", old, "deny")),
        )
        wanted = [
            topic(data, partitions=2, config={"segment.ms": 9_000_000}),
            topic(new),
            document("Queue", prefix, config={"share.ordering": "key"}),
            user(prefix + "a", quotas={"producerByteRate": 1}),
            user(prefix + "b", rule("Read", data), rule("Read", data, "deny")),
            user(prefix + "c", rule("Read", old)),
            user(prefix + "d", rule("Read", old), login="scram-sha-512"),
        ]
        prune, sent = ["--prune", f"topic={prefix}.*"], []
        process = chronik.start("apply", "-f", "-", "--yes", *prune, stdin=-1)

        def kill(api, process=process, sent=sent, fatal=fatal):
            sent += [api] * (api in CHANGES)
            if len(sent) == fatal:
                process.kill()

        relay.observe = kill
        process.communicate(write(*wanted), timeout=60)
        relay.observe = lambda api: None
        assert readable(chronik, prefix) == set(), sent
        apply(chronik, *wanted, options=prune)
        assert diff(chronik, *wanted, options=prune, code=0) == []
        if process.returncode == 0:
            break
        assert process.returncode == -9
    # Five trials and eleven phases.
    assert len(sent) == 16


def test_deletions_that_arrive_while_a_run_plans_do_not_stop_it(relay):
    """As those that a killed run has sent."""
    chronik = Chronik(CHRONIK_BROKERS=relay.address)
    apply(chronik, *map(topic, "abcd"))
    # At DescribeConfigs, and at the DescribeCluster that follows it before the node's plan.
    pending = [(32, "b"), (60, "c")]

    def delete(api):
        if pending and api == pending[0][0]:
            relay.observe = lambda api: None
            chronik.run("topic", "delete", pending.pop(0)[1], "--yes")
            relay.observe = delete

    relay.observe = delete
    apply(chronik, topic("a"), options=["--prune", "topic=.*"])
    assert (pending, topics(chronik)) == ([], ["a"])


def test_a_diff_makes_few_requests_however_many_resources_there_are(relay):
    chronik = Chronik(CHRONIK_BROKERS=relay.address)
    documents = [topic(f"t{n}") for n in range(600)]
    documents += [
        user(f"u{n}", rule("Read", "t"), quotas={"producerByteRate": 9}) for n in range(300)
    ]
    apply(chronik, *documents)
    counts = []
    for some in (documents[599:601], documents):
        apis = []
        relay.observe = apis.append
        assert diff(chronik, *some, code=0) == []
        # Each connection begins with ApiVersions and DescribeCluster.
        counts.append(collections.Counter(api for api in apis if api not in (18, 60)))
    # Only DescribeConfigs, for 500 topics each.
    assert counts[1] - counts[0] == {32: 1}


def test_the_users_of_the_guide_apply(chronik, tmp_path):
    chronik.environment["APPLY_SECRET_BILLING_PASSWORD"] = PASSWORD
    [example] = [b for b in manual.BLOCKS if b.section == "files.md#Users and groups"]
    apply_example = ["apply", "-f", "-", "--yes"]
    assert "would deny nothing" in chronik.run(*apply_example, input=example.text, code=1).stderr
    assert chronik.json("acl", "list") == []
    unused = f"http://127.0.0.1:{free_port()}/"
    settings = ["sasl.oauthbearer.groups.claim.name=groups", "admin.console.oidc.client.id=console",
                f"admin.console.oidc.issuer={unused}", f"admin.console.oidc.redirect.url={unused}"]
    options = [word for setting in settings for word in ("--set", setting)]
    with running(tmp_path / "with-groups", *ENFORCING, *options) as broker:
        chronik.environment["CHRONIK_BROKERS"] = broker.address
        chronik.run(*apply_example, input=example.text)
        principals = {acl["principal"] for acl in chronik.json("acl", "list")}
    assert principals == {"User:billing", "Group:analysts"}
