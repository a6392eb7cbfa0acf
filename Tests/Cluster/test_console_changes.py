"""The console's changes in Chromium, each without and with the ACL for it, on one node."""

import json
import struct

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from browser import Keys, inspect
from cluster import SECONDS, Cluster, eventually, stand_alone
from command import Chronik
from console_api import CHANGES, Caller
from ports import free_address

# Each group has a node and a browser of its own, so the two run in parallel.
topics = pytest.mark.xdist_group("console-topics")
administration = pytest.mark.xdist_group("console-administration")

SCRIPT = "<img src=x onerror=document.title=1>"
CLUSTER = ("cluster", "kafka-cluster")
FIELDS = [{"name": "total", "type": "long"},
          {"name": "note", "type": ["null", "string"], "default": None}]


def order_schema(*more):
    return json.dumps({"type": "record", "name": "Order", "fields": [*FIELDS, *more]})


class Office:
    """`clerk` works in the browser, with the ACLs that `admin` grants it for one step."""

    def __init__(self, directory):
        self.directory = directory
        (directory / "admin.user").write_text("admin:admin-password\n")
        settings = ["authorization.enable=true", "super.users=User:ANONYMOUS",
                    f"bootstrap.user.file={directory}/admin.user",
                    f"schema.registry.addr={free_address()}", "offsets.topic.num.partitions=1",
                    "password.encoder.secret=the-encoders-password",
                    "delegation.token.secret.key=the-key-of-all-tokens"]
        self.cluster = stand_alone(Cluster(
            directory, count=1, transport="framed",
            options=[part for one in settings for part in ("--set", one)]))
        self.node = self.cluster.node(1)
        self.kafka = {"bootstrap.servers": self.node.address}
        self.sasl_address = free_address()
        self.node.address = f"PLAINTEXT://{self.node.address},SASL_PLAINTEXT://{self.sasl_address}"

    def start(self, browser):
        self.cluster.start()
        self.browser = browser
        self.admin = self.caller("admin")
        for user in ["clerk", "guest"]:
            self.do("user/set-password", user=user, password=f"{user}-password")
        for resource in [CLUSTER, ("topic", "*"), ("group", "*")]:
            for operation in ["describe", "describeConfigs"]:
                self.do("acl/create", **self.acl(operation, resource))
        self.do("acl/create", **self.acl("read", ("topic", "*")))
        browser.log_in(self.node.admin_address, "clerk", "clerk-password", page="login")

    def caller(self, user):
        return Caller(self.node.admin_address).log_in(user=user, password=f"{user}-password")

    def do(self, path, **body):
        status, content = self.admin.change(path, **body)
        assert status == 200, (path, content)
        return content

    @staticmethod
    def acl(operation, resource):
        return {"principal": "User:clerk", "host": "*", "permission": "allow",
                "operation": operation, "resource_type": resource[0],
                "pattern_type": "literal", "resource_name": resource[1]}

    def show(self, page):
        """With the present rights: as after a login in another tab, which costs no reload."""
        self.browser.go("nowhere")
        self.browser.run("history.replaceState(null, '', arguments[0]);"
                         "dispatchEvent(new Event('storage'))", f"#/{page}")
        self.browser.wait(within="main section")

    def perform(self, page, opener, needs, last, *, fill=(), plan=(), shot=None):
        """Without the ACL the page does not offer it, and the node refuses its last click."""
        browser, acl = self.browser, self.acl(*needs)
        self.show(page)
        assert opener not in browser.labels()
        self.do("acl/create", **acl)
        self.show(page)
        browser.click(opener)
        for label, text in dict(fill).items():
            is_choice = browser.control(label) == "SELECT"
            (browser.choose if is_choice else browser.fill)(label, text)

        def preview(is_open):
            if plan and (fill or not is_open):
                browser.click("Preview")
            if plan:
                browser.wait(*plan, within="dialog")

        preview(is_open=True)
        if shot:
            inspect(browser, shot)
        # The page of what an earlier step deleted may have asked for it once more.
        assert set(browser.errors()) <= {404}
        self.do("acl/delete", **acl)
        browser.click(last)
        browser.wait("authorized", within="dialog [role=alert]")
        assert browser.errors() == [403]
        self.do("acl/create", **acl)
        preview(is_open=False)
        browser.click(last)
        browser.control("Done")
        outcome, = browser.texts("dialog .notice")
        browser.click("Done")
        self.do("acl/delete", **acl)
        return outcome

    def audited(self, path, resource):
        line = ("principal=User:clerk host=127.0.0.1 listener=admin "
                f'request="POST /api/v1/{path}" resource={resource}')
        eventually(lambda: line in self.node.log(), line)

    def write(self, topic, *records):
        producer = Producer(self.kafka)
        for record in records:
            producer.produce(topic, **record)
        assert producer.flush(SECONDS) == 0

    def commit(self, group, topic, offset):
        with Consumer(self.kafka | {"group.id": group}) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def read(self, topic, count):
        with Consumer(self.kafka | {"group.id": "r", "enable.auto.commit": False}) as consumer:
            consumer.assign([TopicPartition(topic, 0, 0)])
            return [(one.key(), one.value(), one.headers())
                    for one in consumer.consume(count, SECONDS)]


@pytest.fixture(scope="module")
def running(tmp_path_factory, chromium):
    office = Office(tmp_path_factory.mktemp("office"))
    try:
        office.start(chromium)
        yield office
    finally:
        chromium.reset()
        is_clean = office.cluster.close()
    assert is_clean and not office.cluster.crashes()


@pytest.fixture
def office(running):
    yield running
    # The page of what was deleted may have asked for it once more.
    assert set(running.browser.errors()) <= {404}


@topics
def test_a_topic_is_created_configured_grown_and_deleted(office):
    topic = ("topic", "parcels")
    office.perform("topics", "Create a topic…", ("create", topic), "Create", shot="topic-create",
                   fill={"Name": "parcels", "Partitions": "2", "Configuration": "retention.ms=7d"})
    office.perform("topics/parcels?tab=configuration", "Edit retention.ms",
                   ("alterConfigs", topic), "Apply", fill={"Value": "1h"}, shot="topic-configure",
                   plan=["becomes 1 hour, was 7 days", "0 records would go", "undone for 1 day"])
    admin = AdminClient(office.kafka)
    described, = admin.describe_configs([ConfigResource("topic", "parcels")]).values()
    assert described.result(SECONDS)["retention.ms"].value == "3600000"
    office.perform("topics/parcels", "Add partitions…", ("alter", topic), "Add partitions",
                   fill={"Partitions in all": "3"}, plan=["from 2 to 3 partitions"])
    office.write("parcels", *[{"value": "parcel", "partition": 0}] * 4)
    office.commit("courier", "parcels", 1)
    office.perform("topics/parcels", "Delete…", ("delete", topic), "Delete the topic",
                   plan=["3 partitions with 4 records", "group courier"], shot="topic-delete")
    office.browser.wait("Topics", within="h1")
    assert "parcels" not in admin.list_topics(timeout=SECONDS).topics
    for path in ["create", "configure", "add-partitions", "delete"]:
        office.audited(f"topic/{path}", "topic:parcels")


@topics
def test_records_are_deleted_after_a_plan_and_return_with_an_undo(office):
    office.do("topic/create", topic="scans",
              configuration=[{"name": "retention.ms", "value": "-1"}])
    # Every third day from 9 September 2001.
    times = [10**12 + n * 3 * 86_400_000 for n in range(5)]
    office.write("scans", *[{"value": str(n), "timestamp": time} for n, time in enumerate(times)])
    office.commit("sorter", "scans", 1)
    office.perform("topics/scans", "Delete records…", ("delete", ("topic", "scans")),
                   "Delete records", fill={"Records": "Before an offset", "Offset": "3"},
                   plan=["offsets 0 to 2", "sorter would skip up to 2 records", "undone for 1 day"],
                   shot="records-delete")
    office.browser.wait_column("Messages", "Value", ["4", "3"])
    office.audited("topic/delete-records", "topic:scans")
    office.do("undo/restore", topic="scans")
    acl, browser = office.acl("delete", ("topic", "scans")), office.browser
    office.do("acl/create", **acl)
    office.show("topics/scans")
    browser.click("Delete records…")
    browser.control("Local time", "one.value = '2001-09-13T12:00'")
    browser.click("Preview")
    browser.wait("offsets 0 to 1", within="dialog")
    browser.click("Delete records")
    browser.wait("Deleted up to 2 records of scans.", within="dialog")
    browser.click("Done")
    office.do("acl/delete", **acl)

    office.do("topic/create", topic="table",
              configuration=[{"name": "cleanup.policy", "value": "compact"}])
    for topic, offset, reason in [("scans", "6", "ends at offset 5"), ("scans", "2", "nothing to"),
                                  ("table", "0", "cleanup.policy"),
                                  ("__consumer_offsets", "0", "own state")]:
        _, error = office.admin.change(
            "topic/delete-records", topic=topic, before="offset", offset=offset)
        assert reason in error["error"]


@topics
def test_an_act_is_undone_and_another_is_purged(office):
    topic = ("topic", "letters")
    office.do("topic/create", topic="letters")
    office.write("letters", {"value": "dear"})
    command = office.do("topic/delete", topic="letters")["undo"]
    [act] = office.admin.get("undo", topic="letters")["acts"]
    assert command == f"chronik undo topic letters --act {act['id']}"
    office.show("undo?search=letters")
    office.browser.wait("Delete topic", "User:admin", "1 record", within="table")
    inspect(office.browser, "undo")
    creator = office.acl("create", ("topic", "*"))
    office.do("acl/create", **creator)
    office.perform("undo?search=letters", f"Undo act {act['id']} of letters", ("delete", topic),
                   "Undo", fill={"Topic name": "mail"}, plan=["as 'mail'"], shot="undo-plan")
    office.do("acl/delete", **creator)
    assert office.read("mail", 1) == [(None, b"dear", None)]
    office.audited("undo/restore", "topic:letters")

    lengthened = [{"name": "retention.ms", "value": "30d"}]
    assert "undo" not in office.do("topic/configure", topic="mail", configuration=lengthened)
    office.commit("postman", "mail", 1)
    assert office.admin.reset(group="postman", topic="mail", to="start")[1]["undo"]
    [act] = office.admin.get("undo", group="postman")["acts"]
    office.perform("undo?search=postman", f"Purge act {act['id']} of postman",
                   ("delete", ("group", "postman")), "Purge", plan=["this is final"])
    assert office.admin.get("undo", group="postman")["acts"] == []
    office.audited("undo/purge", "group:postman")


@topics
def test_records_are_produced_as_text_as_bytes_and_by_schema(office):
    office.do("topic/create", topic="tills")
    office.do("subject/register", subject="tills-value", type="AVRO", schema=order_schema())
    schema_id = office.admin.get("subject", name="tills-value")["shown"]["id"]
    outcome = office.perform(
        "topics/tills?tab=messages", "Produce…", ("write", ("topic", "tills")), "Produce",
        fill={"Key format": "Hexadecimal", "Key": "00 ff", "Value format": "JSON, by schema",
              "Value subject": "tills-value",
              "Value": '{"total": 3, "note": "hi"}', "Headers": "source=a=b\nempty"},
        shot="produce")
    assert outcome == "Wrote offset 0 of partition 0."
    office.browser.wait_column("Messages", "Value", ['{"total":3,"note":{"string":"hi"}}'])
    office.do("topic/produce", topic="tills", key="é", value="AAE=", value_format="base64")
    assert office.read("tills", 2) == [
        (b"\0\xff", struct.pack(">bi", 0, schema_id) + b"\x06\x02\x04hi",
         [("source", b"a=b"), ("empty", None)]), ("é".encode(), b"\0\1", None)]
    office.audited("topic/produce", "topic:tills")
    for value, form, reason in [('{"total": "x"}', "schema", "total"), ("0g", "hex", "pairs")]:
        status, error = office.admin.change(
            "topic/produce", topic="tills", value=value, value_format=form)
        assert status == 400 and reason in error["error"]


@topics
def test_records_are_decoded_filtered_linked_and_downloaded(office):
    browser = office.browser
    office.do("topic/create", topic="orders")
    office.do("subject/register", subject="orders-value", type="AVRO", schema=order_schema())
    office.do("subject/register", subject="pings-value", type="PROTOBUF",
              schema='syntax = "proto3"; message Ping { int32 total = 1; }')
    avro, protobuf = (struct.pack(">bi", 0, office.admin.get("subject", name=name)["shown"]["id"])
                      for name in ["orders-value", "pings-value"])
    note = f"a\u202eevil{SCRIPT}".encode()
    long_key = "a-key-of-more-than-seventeen-characters"
    office.write(
        "orders",
        {"key": "small", "value": avro + b"\x0a\x00"},
        {"key": "large", "value": avro + b"\xc8\x01\x02" + bytes([2 * len(note)]) + note},
        {"key": "ping", "value": protobuf + b"\x00\x08\x7f", "headers": {"source": "web shop"}},
        {"key": "cut", "value": avro + b"\x0a\x02\x7e"},
        {"key": "unknown", "value": b"\0\0\0\x7f\x7fabc"},
        {"key": "bare", "value": b"\x08\x01"},
        {"key": long_key, "value": json.dumps({"total": 7, "name": "é", "pad": "x" * 5000})})
    office.show("topics/orders?tab=messages")
    browser.wait(long_key)
    values = {row["Key"]: row["Value"] for row in browser.rows("Messages")}
    assert values["small"] == '{"total":5,"note":null}' and values["ping"] == '{"total":127}'
    assert f"a<U+202E>evil{SCRIPT}" in values["large"] and browser.texts("main img") == []
    assert values["cut"].startswith("Not decoded 00 00") and values["bare"] == "08 01"
    assert '"name": "é"' in values[long_key]
    inspect(browser, "decoded")
    browser.click("Partition 0, offset 4")
    browser.wait("Not decoded: schema 32639", "7f 7f 61 62 63", within="dialog")
    inspect(browser, "record-undecoded")
    browser.click("Close")
    browser.click("Partition 0, offset 1")
    browser.wait("AVRO", "orders-value, version 1", "<U+202E>", within="dialog")
    inspect(browser, "record-decoded")
    browser.click("Hex")
    browser.wait("c8 01 02", within="dialog")
    browser.devtools("Browser.setDownloadBehavior", behavior="allow",
                     downloadPath=str(office.directory))

    def saved(label, name):
        browser.click(label)
        path = office.directory / name
        return eventually(lambda: path.exists() and path.read_bytes(), f"{name} is saved")

    assert saved("Download value", "orders-0-1.bin").endswith(note)
    browser.click("Link to this offset")
    browser.wait_column("Messages", "Key", ["large", "ping", "cut", "unknown", "bare", long_key])
    browser.fill("Fields", "value.total > 5 and key != ping" + Keys.ENTER)
    browser.wait_column("Messages", "Key", ["large", long_key])
    assert "where=value.total+%3E+5" in browser.run("return location.href")
    browser.refresh()
    browser.wait_column("Messages", "Key", ["large", long_key])
    first, second = map(json.loads, saved("Download", "orders.jsonl").splitlines())
    assert json.loads(first["value"]["decoded"]["json"]["data"])["total"] == 100
    assert len(json.loads(second["value"]["data"])["pad"]) == 5000

    def found(caller=office.admin, **query):
        records = caller.get("topics/orders/records", **query)["records"]
        return [one["key"]["data"] for one in records]

    assert found(where="value.note ~ EVIL") == found(filter='"total":100') == ["large"]
    assert found(where="value.note = null") == ["small"]
    assert found(where='header.source = "web shop" AND value.total>=127') == ["ping"]
    assert found(where="value.absent != 1") == []
    for where in ["total = 1", "value.total", "value.a = 'b", "key = a b", "key == a"]:
        assert office.admin.status("topics/orders/records", where=where) == 400, where
    # It may read the topic, but not describe the subject of the Protobuf schema.
    office.do("acl/create", **office.acl("read", ("topic", "orders")) | {"principal": "User:guest"})
    guest = office.caller("guest")
    assert found(guest, where="value.total > 50") == ["large"]
    ping, = guest.get("topics/orders/records", filter="ping")["records"]
    assert "decoded" not in ping["value"] and ping["value"]["problem"]


@topics
def test_a_header_names_a_schema_and_many_unknown_ids_lose_no_record(office):
    office.do("topic/create", topic="mixed")
    office.do("subject/register", subject="mixed-key", type="AVRO", schema='"long"')
    named = struct.pack(">bi", 0, office.admin.get("subject", name="mixed-key")["shown"]["id"])
    office.write("mixed", {"key": b"\x54", "headers": {"__key_schema_id": named}},
                 {"key": struct.pack(">q", 42)},
                 *[{"key": struct.pack(">bi", 0, 9000 + n)} for n in range(70)])
    page, keys = {"cursor": "0:0", "at_end": False}, []
    while not page["at_end"]:
        page = office.admin.get("topics/mixed/records", cursor=page["cursor"], limit=100)
        keys += [record["key"] for record in page["records"]]
    assert keys[0]["decoded"]["json"]["data"] == "42"
    assert not {"decoded", "problem"} & set(keys[1])
    assert [key["problem"].split(":")[0] for key in keys[2:]] == [
        f"schema {9000 + n}" for n in range(70)]


@topics
def test_groups_are_deleted_and_a_share_group_is_reset(office):
    office.do("topic/create", topic="jobs")
    office.write("jobs", *[{"value": "job"}] * 3)
    office.commit("readers", "jobs", 2)
    Chronik(CHRONIK_BROKERS=office.kafka["bootstrap.servers"]).run(
        "group", "seek", "workers", "--share", "-t", "jobs", "--to-end", "--yes")
    office.perform("groups/workers", "Reset offsets…", ("read", ("group", "workers")),
                   "Reset 1 partition", fill={"Reset to": "Oldest"}, plan=["Lag after"],
                   shot="share-reset")
    eventually(lambda: office.admin.get("group", id="workers")["group"]["lag"] == 3, "a backlog")
    for group in ["readers", "workers"]:
        office.perform(f"groups/{group}", "Delete…", ("delete", ("group", group)),
                       "Delete the group", plan=["Offsets in 1 partition of jobs"])
        assert office.admin.status("group", id=group) == 404
        office.audited("group/delete", f"group:{group}")


@administration
def test_users_acls_and_quotas_are_changed(office):
    alter, browser = ("alter", CLUSTER), office.browser
    office.perform("users", "Add a user…", alter, "Add", fill={"User": "ann", "Password": "first"})
    office.perform("users", "Set password of ann", alter, "Replace the password",
                   fill={"Password": "ann-password"}, plan=["old password"], shot="user-password")
    ann = office.caller("ann")
    office.do("topic/create", topic="ledger")
    assert ann.status("topics/ledger") == 403
    office.perform("acls", "Add an ACL…", alter, "Add", shot="acl-create",
                   fill={"Principal": "User:ann", "Name": "led", "Match": "Prefix"})
    assert ann.status("topics/ledger/records") == 200
    office.perform("acls?search=ann", "Delete allow User:ann read led", alter, "Delete the ACL",
                   plan=["allow User:ann to read on topic prefix led"])
    assert ann.status("topics/ledger") == 403

    quotas = ("alterConfigs", CLUSTER)
    office.perform("quotas", "Set a quota…", quotas, "Set", shot="quota-set",
                   fill={"User": "ann", "Limit": "10MiB"})
    browser.wait_column("quotas", "Limit", ["10 MiB/s"])
    inspect(browser, "quotas")
    office.perform("quotas", "Remove producer_byte_rate of ann", quotas, "Remove the quota",
                   plan=["user=ann"])
    assert office.admin.get("quotas", search="ann")["quotas"] == []
    office.perform("users", "Delete ann", alter, "Delete the user", plan=["no longer log in"])
    assert ann.get("session")["caller"]["kind"] == "anonymous"
    office.audited("user/delete", "user:ann")
    assert "ann-password" not in office.node.log()


@administration
def test_a_token_is_listed_without_its_secret_and_expired_by_its_renewer(office):
    browser = office.browser
    admin = Chronik(CHRONIK_BROKERS=office.sasl_address, CHRONIK_SASL_USER="admin",
                    CHRONIK_SASL_PASSWORD="admin-password")
    renewed, described, _hidden = (admin.json("token", "create", *options) for options in [
        ["--owner", SCRIPT, "--renewer", "clerk"], ["--owner", "spark"], []])
    admin.run("acl", "grant", "--principal", "clerk", "--operation", "describe",
              "--delegation-token", described["id"])
    office.show("tokens")
    browser.wait_column("tokens", "Owner", [f"User:{SCRIPT}", "User:spark"])
    assert browser.texts("main img") == [] and renewed["secret"] not in browser.texts("body")[0]
    assert f"Expire {described['id']}" not in browser.labels()
    inspect(browser, "tokens-listed")
    browser.click(f"Expire {renewed['id']}")
    browser.wait("Its sessions end", SCRIPT, within="dialog")
    assert len(admin.json("token", "list")) == 3
    browser.click("Expire the token")
    browser.click("Done")
    browser.wait_column("tokens", "Token", [described["id"]])
    office.audited("token/expire", f"delegation-token:{renewed['id']}")


@administration
def test_schemas_are_registered_compared_and_deleted(office):
    browser, topic, page = office.browser, ("topic", "sales"), "schemas/sales-value"
    office.perform("schemas", "Register…", ("write", topic), "Register",
                   fill={"Subject": "sales-value", "Schema": order_schema()})
    browser.wait("sales-value", within="table")
    inspect(browser, "schemas")
    status, error = office.admin.change("subject/register", subject="sales-value", type="AVRO",
                                        schema=order_schema({"name": "shop", "type": "string"}))
    assert status == 409 and "shop" in error["error"]
    added = {"name": "shop", "type": "string", "default": "", "doc": f"a\u202eevil{SCRIPT}"}
    office.perform(page, "New version…", ("write", topic), "Register",
                   fill={"Schema": order_schema(added)}, shot="schema-register")
    browser.wait("From version 1 to 2: 6 lines added, 0 removed")
    assert f"a<U+202E>evil{SCRIPT}" in "".join(browser.texts("ins"))
    assert browser.texts("main img") == []
    inspect(browser, "schema-difference")
    office.perform(page, "Compatibility…", ("alterConfigs", topic), "Set", fill={"Level": "FULL"})
    assert office.admin.get("subject", name="sales-value")["level"] == "FULL"
    office.perform(page, "Delete this version…", ("delete", topic), "Delete the version",
                   plan=["Version 2", "softly"])
    office.perform(page, "Delete…", ("delete", topic), "Delete the subject", plan=["Version 1"])
    office.perform(page, "Delete…", ("delete", topic), "Delete the subject for good",
                   plan=["Versions 1, 2", "no longer be decoded"], shot="schema-delete")
    assert office.admin.get("subjects", search="sales", deleted="true")["subjects"] == []


@administration
def test_a_nodes_configuration_is_shown_to_those_who_may_describe_it(office):
    office.show("nodes")
    office.browser.click("Show the configuration of node 1")
    office.browser.wait("super.users", "User:ANONYMOUS", "Secret", within="table")
    inspect(office.browser, "node-configuration")
    shown = json.dumps(office.admin.get("node", id=1))
    assert "password.encoder.secret" in shown and "encoders-password" not in shown
    assert office.caller("guest").status("node", id=1) == 403


@administration
def test_no_change_passes_without_its_acl_a_login_or_its_current_plan(office):
    office.do("topic/create", topic="swept")
    office.commit("sweep", "swept", 0)
    office.do("topic/create", topic="dlq.sweep",
              configuration=[{"name": "errors.deadletterqueue.group.enable", "value": "true"}])
    origin = {"group": "sweep-queue", "topic": "sweep", "partition": "0"}
    office.do("topic/produce", topic="dlq.sweep", value="job", headers=[
        {"name": f"__dlq.errors.{name}", "value": value} for name, value in origin.items()])
    others = [office.caller("guest"), Caller(office.node.admin_address)]
    for path, body in CHANGES.items():
        route = f"/api/v1/{path}"
        for caller in others:
            for dry_run in [True, False]:
                assert caller.request("POST", route, body | {"dry_run": dry_run})[0] == 403, path
        if "delete" in path or path.startswith(("undo/", "group/", "topic/configure")):
            assert office.admin.request("POST", route, body | {"dry_run": False})[0] == 409, path
        office.do(path, **body)

    route, body = "/api/v1/topic/delete", {"topic": "swept", "dry_run": True}
    plan = office.admin.request("POST", route, body)[1]
    office.do("topic/delete", topic="swept")
    office.do("topic/create", topic="swept")
    confirmation = body | {"dry_run": False, "plan_id": plan["plan_id"]}
    assert office.admin.request("POST", route, confirmation)[0] == 409
    assert office.admin.status("topics/swept") == 200
