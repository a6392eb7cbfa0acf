"""`chronik table`, and what the other commands and the console's API say about tables."""

import json
import warnings

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

import tables
from table_node import PASSWORD, TableNode
from waiting import SECONDS, eventually

pytestmark = pytest.mark.xdist_group("table-commands")

ACCESS = "whatever the ACLs"
KEPT = "keeps its rows, so the data is not erased"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with TableNode(tmp_path_factory.mktemp("tables")) as node:
        yield node


def listed(chronik):
    return {table["topic"]: table for table in chronik.json("table", "list")}


def mode(node, topic):
    entries = node.admin.json("config", "get", "--topic", topic)
    return {entry["key"]: entry["value"] for entry in entries}.get("iceberg.mode")


def test_a_table_is_listed_and_described(node):
    node.create_table("shop.orders", 5)
    # Two readings are compared below, and between them a busy machine can miss a target of 1 s.
    node.admin.run("config", "set", "--topic", "shop.orders", "iceberg.target.lag.ms=1h")
    node.admin.run("topic", "create", "plain")
    eventually(lambda: listed(node.admin)["shop.orders"]["state"] == "on_time", "it is on time")
    table = node.admin.json("table", "describe", "shop.orders")
    assert table["partitions"] == [{"partition": 0, "first_offset": 0, "next_offset": 5, "lag": 0}]
    expected = {"name": "shop_orders", "mode": "key_value", "rows": 5, "error_rows": 0, "lag": 0}
    assert table.items() >= (expected | {"gaps": [], "stall_reason": None}).items()
    folder = tables.Tables(node.data_dir)
    assert table["location"] == eventually(lambda: folder.location("shop.orders"), "it is there")
    files = tables.data_files(tables.StaticTable.from_metadata(table["location"]))
    assert [table["files"], table["size"]] == [len(files), sum(f.file_size_in_bytes for f in files)]
    assert table["version"] >= 1 and table["last_commit"] > 0 and table["writer"] is not None
    assert table.items() >= listed(node.admin)["shop.orders"].items()
    assert "plain" not in listed(node.admin)
    assert "shop_orders" in node.admin.run("table", "list").stdout
    assert table["location"] in node.admin.run("table", "describe", "shop.orders").stdout

    assert "iceberg.mode" in node.admin.run("table", "describe", "plain", code=1).stderr
    assert "no table" in node.admin.run("table", "delete", "plain", "--yes", code=1).stderr
    assert "has dots" in node.admin.run("table", "describe", "shop_orders", code=1).stderr

    console = node.console()
    assert [one["name"] for one in console.get("tables", search="SHOP")["tables"]] == [
        "shop_orders"
    ]
    assert console.get("table", topic="shop.orders")["table"]["rows"] == 5
    assert [console.get(f"topics/{t}")["has_table"] for t in ["shop.orders", "plain"]] == [1, 0]

    def usage():
        [disk] = console.get("usage")["nodes"][0]["usage"]["disks"]
        return disk["parts"]["tables"] >= table["size"]

    eventually(usage, "the usage has the table")
    assert "TABLES" in node.admin.run("cluster", "usage").stdout
    assert console.request("GET", "/api/v1/tables", limit=1)[1]["total"] == len(listed(node.admin))


def test_a_disabled_table_shows_its_lag_and_then_its_gap(node):
    node.create_table("paused")
    node.admin.run("config", "set", "--topic", "paused", "iceberg.mode=disabled")
    node.produce("paused", 4)
    table = listed(node.admin)["paused"]
    assert (table["state"], table["rows"], table["lag"], table["overdue"]) == (
        "disabled",
        3,
        4,
        None,
    )
    node.admin.run("topic", "truncate", "paused", "--before-offset", 5, "--yes")
    node.admin.run("config", "set", "--topic", "paused", "iceberg.mode=key_value")
    table = node.wait_rows("paused", 5)
    [gap] = table["gaps"]
    assert (gap["partition"], gap["start_offset"], gap["end_offset"]) == (0, 3, 5)
    assert gap["gap"] == "offsets 3 to 4 of partition 0 were deleted before they were read"
    assert node.console().get("table", topic="paused")["table"]["gap_count"] == 1


def test_a_deletion_is_planned_undone_and_purged(node):
    admin, folder = node.admin, tables.Tables(node.data_dir)
    node.create_table("deleted")
    plan = admin.json("table", "delete", "deleted", "--dry-run")
    assert "can be undone for" in plan["plan"] and "3 rows" in plan["steps"][0]["detail"]
    assert "nothing was changed" in admin.run("table", "delete", "deleted", code=1).stderr
    assert "deleted" in listed(admin)

    done = admin.run("table", "delete", "deleted", "--yes")
    [act] = admin.json("undo", "list", "--topic", "deleted")
    assert f"chronik undo topic deleted --act {act['id']}" in done.stderr
    assert (act["kind"], act["principal"], act["records"]) == ("delete_table", "User:admin", 3)
    assert node.console().get("undo", topic="deleted")["acts"][0]["kind"] == "delete_table"
    assert "deleted" not in listed(admin) and mode(node, "deleted") is None
    node.produce("deleted", 2)
    admin.run("undo", "topic", "deleted", "--yes")
    assert mode(node, "deleted") == "key_value" and node.wait_rows("deleted", 5)

    status, done = node.console().change("table/delete", topic="deleted")
    assert status == 200 and done["undo"].startswith("chronik undo topic deleted")
    purged = admin.json("undo", "purge", "--topic", "deleted", "--yes")
    assert {one["status"] for one in purged} == {"purged"} and not folder.files("deleted")
    assert len(admin.run("consume", "deleted").stdout.splitlines()) == 5


def test_a_deletion_that_cannot_be_undone_says_so(tmp_path):
    with TableNode(tmp_path, "undo.retention.ms=0") as node:
        node.create_table("final")
        said = node.admin.run("table", "delete", "final", "--yes").stderr
        assert "This cannot be undone" in said and "Nothing was kept" in said
        eventually(lambda: not tables.Tables(node.data_dir).files("final"), "the files are gone")


def test_the_plans_of_deleting_a_topic_name_its_table(node):
    node.create_table("shop.returns")
    named = "also deletes the table shop_returns (3 rows)"
    assert named in node.admin.json("topic", "delete", "shop.returns", "--dry-run")["plan"]
    body = {"topic": "shop.returns", "dry_run": True}
    assert named in node.console().request("POST", "/api/v1/topic/delete", body)[1]["warnings"][0]


def test_a_purge_of_records_ends_by_saying_that_the_table_keeps_its_rows(node):
    node.create_table("private")
    plan = node.admin.run("topic", "truncate", "private", "--before-offset", 1, "--yes").stderr
    assert "\n  - The table of private keeps its rows" in plan
    done = node.admin.run("--format", "json", "undo", "purge", "--topic", "private", "--yes")
    assert {one["status"] for one in json.loads(done.stdout)} == {
        "purged, but a table keeps its rows"
    }
    assert KEPT in done.stderr.splitlines()[-1]

    node.admin.run("topic", "truncate", "private", "--all", "--yes")
    status, done = node.console().change("undo/purge", topic="private")
    assert status == 200 and KEPT in done["remaining"][0]
    assert node.admin.json("table", "describe", "private")["rows"] == 3


def manifest(folder, topic, config):
    document = {"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic"}
    path = folder / "topic.yaml"
    path.write_text(
        json.dumps(document | {"metadata": {"name": topic}, "spec": {"config": config}})
    )
    return path


def console_warnings(node, change, topic, key, value):
    body = {"topic": topic, "configuration": [{"name": key, "value": value}], "dry_run": True}
    status, plan = node.console().request("POST", f"/api/v1/topic/{change}", body)
    assert status == 200, plan
    return " ".join(plan["warnings"])


def test_turning_a_table_on_says_who_can_read_it(node, tmp_path):
    admin, key, value = node.admin, "iceberg.mode", "key_value"
    admin.run("topic", "create", "open-later")
    for change, topic in [("create", "open-new"), ("configure", "open-later")]:
        assert ACCESS in console_warnings(node, change, topic, key, value)
        path = manifest(tmp_path, topic, {key: value})
        assert ACCESS in admin.run("apply", "-f", path, "--dry-run").stdout
    assert ACCESS in admin.run("topic", "create", "open-new", "-c", f"{key}={value}").stderr
    setting = ["config", "set", "--topic", "open-later"]
    assert ACCESS in admin.run(*setting, f"{key}={value}", "--dry-run").stdout
    assert ACCESS in admin.run(*setting, f"{key}={value}").stderr
    for again in [value, "disabled"]:
        assert ACCESS not in admin.run(*setting, f"{key}={again}").stderr


def test_a_shorter_retention_of_rows_asks_first(node, tmp_path):
    admin, key, final = node.admin, "iceberg.retention.ms", "This cannot be undone"
    node.create_table("aging")
    assert final in console_warnings(node, "configure", "aging", key, "30d")
    path = manifest(tmp_path, "aging", tables.KEY_VALUE | {key: "30d"})
    assert final in admin.run("apply", "-f", path, "--dry-run").stdout
    setting = ["config", "set", "--topic", "aging"]
    for shorter in ["30d", "7d"]:
        assert final in admin.run(*setting, f"{key}={shorter}", code=1).stderr
        admin.run(*setting, f"{key}={shorter}", "--yes")
    for not_shorter in ["7d", "90d", "-1"]:
        assert final not in admin.run(*setting, f"{key}={not_shorter}", "--yes").stderr


def test_seeing_needs_describe_and_deleting_needs_delete_and_alter_configs(node):
    node.create_table("guarded")
    clerk = node.add_user("clerk")
    node.grant("clerk", "describe", "--cluster")
    assert listed(clerk) == {} and node.console("clerk").get("tables")["total"] == 0
    for topic in ["guarded", "never-existed"]:
        clerk.run("table", "describe", topic, code=77)
    node.grant("clerk", "describe", "--topic", "guarded")
    assert list(listed(clerk)) == ["guarded"]
    for needed, operation in [("delete", "delete"), ("alterConfigs", "alter-configs")]:
        assert not node.console("clerk").get("table", topic="guarded")["may_delete"]
        assert node.console("clerk").change("table/delete", topic="guarded")[0] == 403
        refusal = clerk.run("table", "delete", "guarded", "--yes", code=77).stderr
        assert f"operation {needed}" in refusal
        assert node.audited("refused", "User:clerk", needed, "guarded", "/admin/table/delete")
        node.grant("clerk", operation, "--topic", "guarded")
    unplanned = {"topic": "guarded", "dry_run": False}
    assert node.console("clerk").request("POST", "/api/v1/table/delete", unplanned)[0] == 409
    clerk.run("table", "delete", "guarded", "--yes")
    assert node.audited("User:clerk", "topic:guarded", "Delete the table of guarded")
    assert node.admin.json("undo", "list", "--topic", "guarded")[0]["principal"] == "User:clerk"


def test_setting_the_mode_needs_read(node):
    node.add_user("builder")
    for operation in ["create", "alter-configs"]:
        node.grant("builder", operation, "--topic", "built", "--topic", "built-new")
    client = AdminClient(node.kafka("builder"))
    client.create_topics([NewTopic("built")])["built"].result(SECONDS)

    def create(value):
        return client.create_topics([NewTopic("built-new", config={"iceberg.mode": value})])

    def alter(value):
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            return client.alter_configs([ConfigResource("topic", "built", {"iceberg.mode": value})])

    def alter_incrementally(value):
        entry = ConfigEntry("iceberg.mode", value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", "built", incremental_configs=[entry])
        return client.incremental_alter_configs([resource])

    def code(futures):
        try:
            [future] = futures.values()
            future.result(SECONDS)
        except KafkaException as error:
            return error.args[0].code()
        return KafkaError.NO_ERROR

    requests = [create, alter, alter_incrementally]
    assert {code(send("key_value")) for send in requests} == {KafkaError.TOPIC_AUTHORIZATION_FAILED}
    assert {code(send("disabled")) for send in requests[1:]} == {KafkaError.NO_ERROR}
    node.grant("builder", "read", "--topic", "built", "--topic", "built-new")
    assert {code(send("key_value")) for send in requests} == {KafkaError.NO_ERROR}
    assert mode(node, "built") == mode(node, "built-new") == "key_value"


def test_under_acls_a_table_uses_only_its_topics_schemas(node):
    fields = [{"name": "salary", "type": "long"}]
    schema = Schema(json.dumps({"type": "record", "name": "Pay", "fields": fields}), "AVRO")
    login = {"url": f"http://{node.registry_address}", "basic.auth.user.info": f"admin:{PASSWORD}"}
    registry = SchemaRegistryClient(login)
    value = b"\0" + registry.register_schema("com.example.Pay", schema).to_bytes(4) + b"\2"
    node.create_table("curious", 0, tables.TYPED)
    producer, folder = Producer(node.kafka("admin")), tables.Tables(node.data_dir)
    producer.produce("curious", value)
    assert producer.flush(SECONDS) == 0
    [row] = folder.wait("curious", 1)
    assert "salary" not in row and "register it as curious-value" in row["kafka_error"]

    registry.register_schema("curious-value", schema)
    producer.produce("curious", value)
    assert producer.flush(SECONDS) == 0
    assert [row["salary"] for row in folder.wait("curious", 2)] == [None, 1]


def test_apply_does_not_take_the_read_that_its_table_needs(node, tmp_path):
    deployer = node.add_user("deployer")
    node.grant("deployer", "all", "--cluster")
    node.grant("deployer", "all", "--topic", "deployed")
    manifest(tmp_path, "deployed", tables.KEY_VALUE)
    topic = {"type": "topic", "name": "deployed"}
    acls = [
        {"resource": {"type": "cluster"}, "operations": ["All"]},
        {"resource": topic, "operations": ["All"]},
        {"resource": topic, "operations": ["Read"], "type": "deny"},
    ]
    user = {
        "apiVersion": "kafka.strimzi.io/v1",
        "kind": "KafkaUser",
        "metadata": {"name": "deployer"},
        "spec": {
            "authentication": {"type": "scram-sha-512"},
            "authorization": {"type": "simple", "acls": acls},
        },
    }
    (tmp_path / "user.yaml").write_text(json.dumps(user))
    refusal = deployer.run("apply", "-f", tmp_path, "--yes", code=1).stderr
    assert "would take read on topic deployed" in refusal.lower()
    manifest(tmp_path, "deployed", {})
    deployer.run("apply", "-f", tmp_path, "--yes")
