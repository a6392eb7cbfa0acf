"""The console's API on three nodes: its document, what it shows, and whom it shows it."""

import base64
import contextlib
import os

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

from certificates import Authority
from cluster import SECONDS, Cluster, eventually
from console_api import CHANGES, DOCUMENT, OPERATIONS, Caller
from ports import free_address

GROUP = "shop/../<b>é"
EPOCH = 1_700_000_000_000
SHA_256 = ScramMechanism.SCRAM_SHA_256

pytestmark = pytest.mark.xdist_group("console-api")


def wait(results):
    for result in results.values():
        result.result(SECONDS)


class Shop(Cluster):
    """Anonymous Kafka clients are super users, but another listener demands a login."""

    def __init__(self, directory, transport):
        for name in ["raft.secret", "store.key"]:
            (directory / name).write_text(os.urandom(32).hex())
        (directory / "admin.user").write_text("admin:admin-password\n")
        (directory / "bucket").mkdir()
        settings = [
            "authorization.enable=true",
            "super.users=User:ANONYMOUS",
            f"bootstrap.user.file={directory}/admin.user",
            f"raft.secret.file={directory}/raft.secret",
            f"object.store.url=file://{directory}/bucket",
            f"object.store.encryption.key.file={directory}/store.key",
            "object.store.upload.interval.ms=200",
            "log.retention.check.interval.ms=200",
            "offsets.topic.num.partitions=3",
            "transaction.state.log.num.partitions=3",
        ]
        super().__init__(
            directory,
            transport=transport,
            options=[part for one in settings for part in ("--set", one)],
        )
        self.kafka = {"bootstrap.servers": self.bootstrap}
        for node in self.nodes:
            node.address = f"PLAINTEXT://{node.address},SASL_PLAINTEXT://{free_address()}"

    def fill(self):
        """30 records in each partition of shop.orders, of which GROUP has read 10."""
        self.admin = AdminClient(self.kafka)
        self.set_password("clerk", "clerk-password")
        wait(
            self.admin.create_acls(
                [
                    AclBinding(kind, name, pattern, "User:clerk", "*", operation, "ALLOW")
                    for kind, name, pattern, operation in [
                        ("TOPIC", "shop.", "PREFIXED", "READ"),
                        ("TOPIC", "prices", "LITERAL", "DESCRIBE"),
                        ("GROUP", "shop", "PREFIXED", "READ"),
                        ("GROUP", "audit", "LITERAL", "DESCRIBE"),
                    ]
                ]
            )
        )
        wait(
            self.admin.create_topics(
                [
                    NewTopic(
                        "shop.orders",
                        3,
                        replica_assignment=[[1], [2], [3]],
                        config={"retention.ms": "-1"},
                    ),
                    NewTopic("prices", 1, 3, config={"remote.storage.enable": "true"}),
                    NewTopic("secrets", 1, 3),
                ]
            )
        )
        producer = Producer(self.kafka | {"compression.type": "zstd", "acks": "all"})
        for n in range(90):
            producer.produce(
                "shop.orders",
                f"Order {n}",
                str(n),
                n % 3,
                timestamp=EPOCH + n,
                headers={"till": f"till-{n % 30}."},
            )
        producer.produce("prices", b"1")
        producer.produce("secrets", b"2")
        assert producer.flush(SECONDS) == 0
        for group in [GROUP, "audit", "hidden"]:
            self.commit(group)
        self.transactional = Producer(self.kafka | {"transactional.id": "till"})
        self.transactional.init_transactions(SECONDS)
        for node in self.nodes:
            eventually(
                lambda node=node: (
                    [g["lag"] for g in Caller(node.admin_address).get("groups")["groups"]]
                    == [61] * 3
                ),
                f"{node} has the groups",
            )

    def commit(self, group):
        offsets = [TopicPartition("shop.orders", n, 10) for n in range(3)]
        with contextlib.closing(Consumer(self.kafka | {"group.id": group})) as consumer:
            consumer.commit(offsets=[*offsets, TopicPartition("secrets", 0, 0)], asynchronous=False)

    def committed(self, group):
        with contextlib.closing(Consumer(self.kafka | {"group.id": group})) as consumer:
            asked = [TopicPartition("shop.orders", n) for n in range(3)]
            return [found.offset for found in consumer.committed(asked, SECONDS)]

    def set_password(self, user, password):
        wait(
            self.admin.alter_user_scram_credentials(
                [
                    UserScramCredentialUpsertion(
                        user, ScramCredentialInfo(SHA_256, 4_096), password.encode(), os.urandom(16)
                    )
                ]
            )
        )

    def caller(self, user, node=1):
        return Caller(self.node(node).admin_address).log_in(user=user, password=f"{user}-password")


@contextlib.contextmanager
def running(directory, transport):
    cluster = Shop(directory, transport)
    try:
        cluster.start().fill()
        yield cluster
    finally:
        cluster.admin = cluster.transactional = None
        is_clean = cluster.close()
    assert is_clean and not cluster.crashes()


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    with running(tmp_path_factory.mktemp("shop"), "framed") as cluster:
        yield cluster


def keys(page):
    return [int(record["key"]["data"]) for record in page["records"]]


def test_the_document_describes_the_server(tmp_path):
    with running(tmp_path, "grpc") as shop:
        caller = shop.caller("admin")
        assert caller.request("GET", "/console/openapi.json") == (200, DOCUMENT)
        eventually(lambda: caller.request("GET", "/readyz/replicas")[0] == 200, "it has caught up")
        for method, path in sorted(OPERATIONS):
            if path == "/api/v1/client":
                # test_client_metrics.py has a client.
                assert caller.status("client", id="A" * 22) == 404
            elif path.removeprefix("/api/v1/") in [*CHANGES, "node", "subjects", "subject"]:
                # test_console_changes.py has a registry, and gives each its parameters.
                assert caller.request(method, path)[0] in (400, 404), path
            elif path == "/api/v1/session/sign-on":
                # test_single_sign_on.py has a provider.
                assert caller.request(method, path, {"return_to": "/"})[0] == 404
            elif path == "/api/v1/token/expire":
                # test_delegation_tokens.py has tokens.
                assert caller.change("token/expire", id="none")[0] == 404
                assert caller.get("tokens") == {"enabled": False, "total": 0, "tokens": []}
            elif method == "GET" and path.startswith("/api/v1/group/"):
                # test_console_queues.py has queues.
                assert caller.request(method, path)[0] == 400, path
            elif path.endswith(("/table", "/table/delete")):
                # test_table_commands.py has tables.
                assert caller.request(method, path)[0] == 400, path
            elif path.startswith("/admin/undo/"):
                # test_command_undo.py has acts.
                assert caller.request(method, path)[0] == 400, path
            elif "{" not in path and "/group" not in path and "/session" not in path:
                assert caller.request(method, path)[0] == 200, path
        assert len(caller.get("recovery-points")["recovery_points"]) >= 1
        point = caller.get("recovery-points")["recovery_points"][0]["id"]
        status, step = caller.request("POST", f"/admin/cluster/verify-recovery-point/{point}/0")
        assert status == 200 and step["problems"] == []
        assert caller.get("groups")["total"] == 3
        assert caller.get("group", id=GROUP)["group"]["lag"] == 61
        assert caller.get("topics/prices")["topic"]["tiered"]
        assert keys(caller.get("topics/shop.orders/records", limit=6)) == list(range(84, 90))
        assert caller.reset(group=GROUP, topic="shop.orders", to="end")[0] == 200
        eventually(
            lambda: caller.request("POST", "/admin/cluster/transfer-leader/secrets/0/1")[0] == 200,
            "a transfer",
        )
        for path in [
            "drain-node/2",
            "undrain-node/2",
            "take-over-bucket",
            "balancer/pin/prices",
            "balancer/unpin/prices",
        ]:
            assert caller.request("POST", f"/admin/cluster/{path}")[0] == 200

        shop.node(3).kill()
        eventually(lambda: caller.get("topics")["missing_nodes"] == [3], "node 3 is missed")
        # A leader is missed at its first failed call, and is down only when its heartbeats stop.
        eventually(lambda: caller.get("usage")["nodes"][2]["error"] == "it is down", "it is down")
        page = caller.get("topics/shop.orders/records", **{"from": "start", "limit": 500})
        assert keys(page) == [n for n in range(90) if n % 3 != 2]
        assert [problem["partition"] for problem in page["problems"]] == [2]
        assert page["cursor"] == "0:30,1:30,2:0"
        assert caller.get("nodes")["nodes"][2]["status"] is None
        *measured, down = caller.get("usage")["nodes"]
        assert all(node["usage"]["disks"][0]["parts"]["wal"] for node in measured)
        assert down == {"id": 3, "usage": None, "error": "it is down"}
        status, error = caller.change("topic/delete-records", topic="shop.orders", before="end")
        assert status == 503 and "nothing was deleted" in error["error"]
        status, error = caller.change("topic/reassign", topic="shop.orders", nodes=[3])
        assert status == 409 and "node 3 is down" in error["error"]
        status, error = caller.change("topic/reassign", topic="shop.orders", nodes=[1])
        assert status == 409 and "shop.orders-2 can move only with a majority" in error["error"]
        assert not caller.get("overview")["health"]["healthy"]
        assert caller.reset(group=GROUP, topic="shop.orders", to="start")[0] == 503
        eventually(
            lambda: caller.request("POST", "/admin/cluster/replace-node/3")[0] == 200,
            "node 3 is fenced",
        )
        plans = caller.request("GET", "/admin/cluster/survivors")[1]["partitions"]
        assert ("shop.orders", 2) in [(plan["topic"], plan["partition"]) for plan in plans]
        checks = caller.request("GET", "/admin/cluster/start-checks")[1]["nodes"]
        assert "passed" in {check["result"] for check in checks}
        assert caller.request("GET", "/admin/cluster/cached-writes") == (200, {"partitions": []})
        for route in ["elect-survivor", "elect-unclean"]:
            assert caller.request("POST", f"/admin/cluster/{route}/shop.orders/2/1")[0] == 409
        assert caller.request("POST", "/admin/cluster/remove-node/9")[0] == 404
        # test_link_api.py has a link.
        for method, path in sorted(OPERATIONS):
            if path.startswith("/admin/links/"):
                assert caller.request(method, path.replace("{name}", "none"))[0] in (400, 404)
        assert caller.get("session")["caller"]["principal"] == "User:admin"
        assert caller.request("DELETE", "/api/v1/session")[0] == 200
        assert set(caller.called) == OPERATIONS

        # The response to an unknown path lists the server's own tables of routes.
        served = {"/", "/console/{file}"}
        for unknown in ["/nothing-like-any-route", "/api/nothing"]:
            served |= set(caller.request("GET", unknown)[1]["error"].split(" of ")[1].split(", "))
        assert served == set(DOCUMENT["paths"])


@pytest.mark.parametrize("node", [1, 2, 3])
@pytest.mark.tour("There is one program to run")
def test_every_node_shows_the_whole_cluster(shop, node):
    caller = shop.caller("admin", node)
    details = caller.get("topics/shop.orders")
    assert [(p["leader"], p["end_offset"]) for p in details["partitions"]] == [
        (1, "30"),
        (2, "30"),
        (3, "30"),
    ]
    assert details["topic"]["size_bytes"] == sum(p["size_bytes"] for p in details["partitions"]) > 0
    assert {"group": GROUP, "lag": 60} in details["topic"]["groups"]
    assert {"name": "remote.storage.enable", "value": "true", "source": "topic"} in caller.get(
        "topics/prices"
    )["configuration"]
    listed = caller.get("topics", search="ORDERS", sort="size", order="desc")
    assert [(t["name"], t["records"]) for t in listed["topics"]] == [("shop.orders", 90)]
    assert [t["name"] for t in caller.get("topics", skip=1, limit=1)["topics"]] == ["secrets"]
    assert [(o["topic"], o["lag"]) for o in caller.get("group", id=GROUP)["offsets"]] == [
        ("secrets", 1)
    ] + [("shop.orders", 20)] * 3
    assert all(n["status"]["disk_free_bytes"] > 0 for n in caller.get("nodes")["nodes"])
    assert [t["id"] for t in caller.get("transactions")["transactions"]] == ["till"]
    assert {"admin", "clerk"} <= {user["name"] for user in caller.get("users")["users"]}
    assert [
        (a["operation"], a["resource_name"]) for a in caller.get("acls", search="prices")["acls"]
    ] == [("describe", "prices")]
    (tiered,) = eventually(
        lambda: [t for t in caller.get("tiering")["topics"] if t["remote_bytes"]], "an upload"
    )
    assert (tiered["name"], tiered["pending_bytes"]) == ("prices", 0)


def test_records_are_found_by_offset_time_and_text(shop):
    caller, path = shop.caller("clerk"), "topics/shop.orders/records"
    page, found = caller.get(path, limit=7, **{"from": "start"}), []
    while not page["at_end"]:
        found += keys(page)
        page = caller.get(path, limit=7, cursor=page["cursor"])
    assert found + keys(page) == list(range(90))
    assert keys(caller.get(path, limit=3, time_ms=EPOCH + 40, **{"from": "time"})) == [40, 41, 42]
    assert keys(caller.get(path, partition=2, offset=28, **{"from": "offset"})) == [86, 89]
    assert keys(caller.get(path, filter="oRDER 8")) == [8, *range(80, 90)]
    assert keys(caller.get(path, filter="till-7.")) == [7, 37, 67]
    page = caller.get(path, filter="absent")
    assert (page["records"], page["scanned"], page["at_end"]) == ([], 90, True)


def test_a_tail_shows_new_committed_records_and_marks_their_bytes(shop):
    wait(shop.admin.create_topics([NewTopic("shop.tail", 1, replica_assignment=[[2]])]))
    caller, path = shop.caller("admin"), "topics/shop.tail/records"
    eventually(lambda: caller.status(path) == 200 and not caller.get(path)["problems"], "a leader")
    cursor = caller.get(path, **{"from": "end"})["cursor"]
    eventually(
        lambda: caller.get("topics/shop.tail")["topic"]["records_in_per_second"] == 0,
        "the nodes have run long enough to know a rate",
    )
    producer = shop.transactional
    for values, end in [
        ([b"aborted"], producer.abort_transaction),
        ([b"\xff\x00", "aé€".encode(), None], producer.commit_transaction),
    ]:
        producer.begin_transaction()
        for value in values:
            producer.produce("shop.tail", value)
        assert producer.flush(SECONDS) == 0
        assert caller.get(path, cursor=cursor)["records"] == []
        assert caller.get("transactions")["transactions"][0]["state"] == "Ongoing"
        end(SECONDS)
    records = eventually(lambda: caller.get(path, cursor=cursor, max_bytes=5)["records"], "records")
    assert [record["value"] for record in records] == [
        {
            "encoding": "base64",
            "data": base64.b64encode(b"\xff\x00").decode(),
            "size": 2,
            "truncated": False,
        },
        {"encoding": "utf8", "data": "aé", "size": 6, "truncated": True},
        None,
    ]
    assert len(caller.get(path, cursor=cursor, isolation="read_uncommitted")["records"]) == 4
    assert caller.get("topics/shop.tail")["topic"]["records_in_per_second"] > 0
    history = eventually(
        lambda: [
            sample
            for sample in caller.get("overview")["history"]
            if sample["records_in_per_second"]
        ],
        "a sample",
    )
    assert any(0 < (s["produce_p50_ms"] or 0) <= s["produce_p99_ms"] for s in history)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_offsets_are_reset_only_in_a_group_without_members(shop, protocol):
    group = f"shop-{protocol}"
    shop.commit(group)
    caller, where = shop.caller("clerk"), {"group": group, "topic": "shop.orders"}
    settings = {
        "group.id": group,
        "group.protocol": protocol,
        "client.id": "<i>",
        "enable.auto.commit": False,
    }
    with contextlib.closing(Consumer(shop.kafka | settings)) as consumer:
        consumer.subscribe(["shop.orders"])
        eventually(lambda: consumer.poll(0.1), "a record")
        (member,) = caller.get("group", id=group)["members"]
        assert member["client_id"] == "<i>"
        assert member["assignment"] == [{"topic": "shop.orders", "partitions": [0, 1, 2]}]
        assert caller.reset(**where, to="start")[0] == 409
    eventually(lambda: not caller.get("group", id=group)["members"], "the member has left")
    _, plan = caller.reset(**where, to="offset", offset="999", partitions=[1], dry_run=True)
    assert plan["partitions"] == [
        {"partition": 1, "current_offset": "10", "new_offset": "30", "lag": 0}
    ]
    assert shop.committed(group) == [10, 10, 10]
    # Two of the nodes are not the coordinator.
    for node, target, offsets in [
        (1, {"to": "end"}, [30] * 3),
        (2, {"to": "start"}, [0] * 3),
        (3, {"to": "time", "time_ms": EPOCH + 88}, [30, 29, 29]),
    ]:
        assert shop.caller("clerk", node).reset(**where, **target)[0] == 200
        assert shop.committed(group) == offsets
    eventually(
        lambda: (
            f'principal=User:clerk host=127.0.0.1 listener=admin request="POST /api/v1/'
            f'group/reset" resource=group:{group}' in shop.node(3).log()
        ),
        "the audit line",
    )


def test_any_node_produces_to_a_leader_and_deletes_a_group_on_its_coordinator(shop):
    wait(shop.admin.create_topics([NewTopic("relayed", 1, replica_assignment=[[2]])]))
    for node in [1, 2, 3]:
        caller = shop.caller("admin", node)
        eventually(
            lambda caller=caller: (
                caller.status("topics/relayed") == 200
                and not caller.get("topics/relayed/records")["problems"]
            ),
            "a leader",
        )
        assert caller.change("topic/produce", topic="relayed", key=str(node))[0] == 200
        shop.commit("relayed")
        assert caller.change("group/delete", group="relayed")[0] == 200
        assert {"name": "node.id", "value": "2"}.items() <= next(
            entry
            for entry in caller.get("node", id=2)["configuration"]
            if entry["name"] == "node.id"
        ).items()
    assert keys(caller.get("topics/relayed/records")) == [1, 2, 3]

    route, body = "/api/v1/topic/delete-records", {"topic": "relayed", "before": "end"}
    plan = caller.request("POST", route, body | {"dry_run": True})[1]
    assert caller.change("topic/produce", topic="relayed", key="4")[0] == 200
    confirmation = body | {"dry_run": False, "plan_id": plan["plan_id"]}
    assert caller.request("POST", route, confirmation)[1]["undo"]
    assert keys(caller.get("topics/relayed/records")) == [4], "it came after the plan"
    confirmation["plan_id"] = caller.request("POST", route, body | {"dry_run": True})[1]["plan_id"]
    assert caller.change("undo/restore", topic="relayed", accept_missing=True)[0] == 200
    eventually(lambda: len(keys(caller.get("topics/relayed/records"))) == 4, "the records return")
    assert "than the plan said" in caller.request("POST", route, confirmation)[1]["error"]
    assert caller.change("topic/delete", topic="relayed")[0] == 200


def test_records_are_deleted_on_several_leaders_by_a_user_who_sees_no_group(shop):
    wait(shop.admin.create_topics([NewTopic("spread", 3, replica_assignment=[[1], [2], [3]])]))
    shop.set_password("sweeper", "sweeper-password")
    wait(
        shop.admin.create_acls(
            [AclBinding("TOPIC", "spread", "LITERAL", "User:sweeper", "*", "DELETE", "ALLOW")]
        )
    )
    producer = Producer(shop.kafka)

    def produce(*partitions):
        for partition, key in partitions:
            producer.produce("spread", key=str(key), partition=partition)
        assert producer.flush(SECONDS) == 0

    produce((0, 1), (1, 2), (1, 3), (2, 4), (2, 5), (2, 6))
    with Consumer(shop.kafka | {"group.id": "unseen"}) as consumer:
        consumer.commit(offsets=[TopicPartition("spread", 0, 0)], asynchronous=False)
    sweeper, admin = shop.caller("sweeper"), shop.caller("admin")
    route, body = "/api/v1/topic/delete-records", {"topic": "spread", "before": "end"}
    plan = sweeper.request("POST", route, body | {"dry_run": True})[1]
    assert "Some groups cannot be read" in str(plan) and "unseen" not in str(plan)
    produce((0, 7), (2, 8))
    confirmation = body | {"dry_run": False, "plan_id": plan["plan_id"]}
    assert "up to 6 records" in sweeper.request("POST", route, confirmation)[1]["summary"]
    assert sorted(keys(admin.get("topics/spread/records"))) == [7, 8]

    route, body = "/api/v1/topic/reassign", {"topic": "spread", "nodes": [1]}
    assert sweeper.request("POST", route, body | {"dry_run": True})[0] == 403
    stale = admin.request("POST", route, body | {"dry_run": True})[1]["plan_id"]
    _, done = admin.change("topic/reassign", topic="spread", partitions=[1], replication_factor=3)
    assert done["summary"] == "Began to change the replicas of 1 partition."
    eventually(lambda: admin.request("POST", route, body | {"dry_run": True})[0] == 200, "it ends")
    assert admin.request("POST", route, body | {"dry_run": False, "plan_id": stale})[0] == 409
    assert admin.change("group/delete", group="unseen")[0] == 200
    wait(shop.admin.delete_topics(["spread"]))


def test_a_user_gets_what_the_acls_allow(shop):
    clerk = shop.caller("clerk")
    assert clerk.get("session")["caller"]["may"] == {
        "describe_cluster": False,
        "read_records": True,
        "reset_offsets": True,
        "describe_transactions": False,
        "describe_security": False,
        "describe_configuration": False,
        "describe_schemas": False,
        "create_topics": False,
        "alter_security": False,
        "alter_quotas": False,
        "register_schemas": False,
        "pause_balancer": False,
    }
    for path in [
        "overview",
        "nodes",
        "tiering",
        "recovery-points",
        "users",
        "acls",
        "clients",
        "usage",
        "balancer",
        "topics/secrets",
        "topics/absent",
        "topics/secrets/records",
        "topics/prices/records",
        "topics/__consumer_offsets/records",
    ]:
        assert clerk.status(path) == 403, path
    assert clerk.status("group", id="hidden") == clerk.status("group", id="absent") == 403
    assert clerk.status("client", id="A" * 22) == 403
    assert clerk.get("transactions")["total"] == 0
    topics = {t["name"] for t in clerk.get("topics", internal="true")["topics"]}
    assert topics - {"shop.tail"} == {"prices", "shop.orders"}
    details = clerk.get("topics/shop.orders")
    assert details["configuration"] is None and details["may_read"]
    assert not clerk.get("topics/prices")["may_read"]
    groups = {g["id"]: g for g in clerk.get("groups")["groups"]}
    assert "hidden" not in {*groups, *(g["group"] for g in details["topic"]["groups"])}
    assert (groups["audit"]["topics"], groups["audit"]["lag"]) == (["shop.orders"], 60)
    assert "secrets" not in str(clerk.get("group", id=GROUP))
    for group, topic in [("audit", "shop.orders"), (GROUP, "prices"), (GROUP, "secrets")]:
        for dry_run in [True, False]:
            assert clerk.reset(group=group, topic=topic, to="end", dry_run=dry_run)[0] == 403
    assert shop.committed("audit") == [10, 10, 10]
    eventually(
        lambda: "request=fetch operation=read resource=topic:secrets" in shop.node(1).log(),
        "the audit line",
    )


def test_anonymous_callers_touch_no_data_once_a_listener_demands_a_login(shop):
    anonymous = Caller(shop.node(1).admin_address)
    assert anonymous.get("topics/secrets")["topic"]["records"] == 1
    assert anonymous.status("topics/secrets/records") == anonymous.status("tokens") == 403
    assert anonymous.reset(group=GROUP, topic="shop.orders", to="end")[0] == 403


def test_anonymous_callers_get_nothing_from_a_node_that_requires_certificates(
    cluster_factory, tmp_path
):
    authority = Authority(tmp_path)
    server = authority.server()
    cluster = cluster_factory(count=2)
    plain, guarded = cluster.nodes
    guarded.address = f"SSL://{guarded.address}"
    plain.start()
    guarded.start(
        "--ssl-client-auth",
        "required",
        "--ssl-ca-file",
        authority.certificate,
        "--ssl-cert-file",
        str(server.certificate),
        "--ssl-key-file",
        str(server.key),
    )
    cluster.wait_ready()
    admin = AdminClient({"bootstrap.servers": plain.address})
    wait(admin.create_topics([NewTopic("t", 2, replica_assignment=[[1], [2]])]))
    anonymous, path = Caller(plain.admin_address), "/api/v1/topics/t/records"

    def read(partition):
        status, page = anonymous.request("GET", path, partition=partition)
        return status not in (404, 503) and not page.get("problems") and (status, page)

    assert eventually(lambda: read(0), "a leader")[0] == 200
    status, error = eventually(lambda: read(1), "a leader")
    assert status == 403 and "node 2 demands a login" in str(error)
    assert anonymous.status("transactions") == 403


def test_a_session_needs_both_secrets_and_ends_with_its_password(shop):
    def kind(caller, **headers):
        return caller.get("session", headers=headers)["caller"]["kind"]

    def log_in(password):
        caller, body = Caller(shop.node(1).admin_address), {"user": "temp", "password": password}
        eventually(lambda: caller.request("POST", "/api/v1/session", body)[0] == 200, "the user")
        return caller.log_in(**body)

    shop.set_password("temp", "first")
    first, second = log_in("first"), log_in("first")
    assert first.request("POST", "/api/v1/session", {"user": "temp", "password": "no"})[0] == 401
    assert kind(first) == "user"
    # A server on another port of the host is sent the cookie.
    assert kind(first, **{"X-Chronik-Console": "1"}) == kind(first, Cookie=None) == "anonymous"
    assert kind(first, Cookie=second.headers["Cookie"]) == "anonymous"
    first.request("DELETE", "/api/v1/session")
    assert (kind(first), kind(second)) == ("anonymous", "user")
    shop.set_password("temp", "second")
    third = log_in("second")
    assert (kind(second), kind(third)) == ("anonymous", "user")
    wait(shop.admin.alter_user_scram_credentials([UserScramCredentialDeletion("temp", SHA_256)]))
    eventually(lambda: kind(third) == "anonymous", "the session has ended")


def test_below_feature_level_2_no_other_node_is_asked(cluster_factory):
    cluster = cluster_factory(options=["--set", "feature.level.max=1"]).start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    wait(admin.create_topics([NewTopic("t", 2, replica_assignment=[[1], [2]])]))
    caller = Caller(cluster.node(1).admin_address)
    eventually(
        lambda: (
            caller.status("topics/t") == 200
            and [
                (problem["partition"], "finish the upgrade" in problem["message"])
                for problem in caller.get("topics/t/records")["problems"]
            ]
            == [(1, True)]
        ),
        "the leaders",
    )
    assert caller.get("topics")["missing_nodes"] == [2, 3]
    assert [n["status"] is not None for n in caller.get("nodes")["nodes"]] == [True, False, False]
    assert "feature level 5" in caller.get("usage", node=2)["nodes"][0]["error"]
    # A group is looked for on its coordinator alone, so this node knows that some do not exist.
    with Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g"}) as consumer:
        consumer.commit(offsets=[TopicPartition("t", 0, 0)], asynchronous=False)
    eventually(
        lambda: {caller.status("group", id=f"none-{n}") for n in range(20)} == {404, 503},
        "groups of this node and of others",
    )


def test_records_that_are_only_in_the_object_store_are_read(shop):
    limits = {
        "remote.storage.enable": "true",
        "local.retention.bytes": "1",
        "segment.bytes": "1048576",
    }
    wait(shop.admin.create_topics([NewTopic("old", 1, replica_assignment=[[2]], config=limits)]))
    producer = Producer(shop.kafka)
    for n in range(30):
        producer.produce("old", os.urandom(400_000), str(n))
    assert producer.flush(SECONDS) == 0
    eventually(lambda: shop.node(2).partitions()["old", 0]["local_start_offset"], "a local start")
    caller = shop.caller("admin")
    page = caller.get("topics/old/records", max_bytes=4, **{"from": "start"})
    found = keys(page)
    while not page["at_end"]:
        page = caller.get("topics/old/records", max_bytes=4, cursor=page["cursor"])
        found += keys(page)
    assert found == list(range(30))
    wait(shop.admin.delete_topics(["old"]))


def test_a_nodes_usage_names_only_the_topics_that_the_caller_may_describe(shop):
    shop.set_password("watcher", "watcher-password")
    wait(
        shop.admin.create_acls(
            [
                AclBinding(
                    "BROKER", "kafka-cluster", "LITERAL", "User:watcher", "*", "DESCRIBE", "ALLOW"
                )
            ]
        )
    )
    wait(shop.admin.create_topics([NewTopic("vault", 1, replica_assignment=[[2]])]))
    producer = Producer(shop.kafka)
    for _ in range(4):
        producer.produce("vault", os.urandom(900_000))
    assert producer.flush(SECONDS) == 0
    admin = shop.caller("admin")
    eventually(lambda: "vault" in str(admin.get("usage", node=2)), "the topic has files")
    usage = shop.caller("watcher").get("usage", node=2)["nodes"][0]["usage"]
    assert usage["topics"] == [] and usage["unlisted_bytes"] > 0
    wait(shop.admin.delete_topics(["vault"]))


def test_a_live_leader_that_does_not_respond_is_missed(cluster_factory):
    # The node counts as live for longer than the console waits for its figures.
    cluster = cluster_factory(options=["--set", "raft.election.timeout.ms=3s"]).start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    wait(admin.create_topics([NewTopic("t", 1, replica_assignment=[[2]])]))
    caller = Caller(cluster.node(1).admin_address)
    eventually(
        lambda: (
            caller.status("topics/t") == 200
            and caller.get("topics/t")["partitions"][0]["size_bytes"] is not None
        ),
        "the leader",
    )
    cluster.node(2).pause()
    assert caller.get("topics")["missing_nodes"] == [2]
    cluster.node(2).resume()
