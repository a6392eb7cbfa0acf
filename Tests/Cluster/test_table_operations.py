"""Tables in the console, on a link's mirror, and on a node that has lost its majority."""

import re

import http_cluster
import tables
from browser import inspect
from cluster import FEW_COORDINATORS, SECONDS, eventually
from command import Chronik
from http_api import Port
from links import Site

KEYS = [f"{key}={value}" for key, value in tables.KEY_VALUE.items()]
CREATION = [f"--config={key}" for key in KEYS]


def wait_rows(chronik, topic, count):
    def described():
        table = chronik.json("table", "describe", topic)
        return table if table["rows"] == count else None

    return eventually(described, f"the table of {topic} has {count} rows")


def test_the_console_shows_and_deletes_a_table(cluster_factory, browser):
    site = Site(cluster_factory, "admin.console.writers=all", count=1).start()
    chronik = site.chronik
    chronik.run("topic", "create", "shop.orders", *CREATION)
    chronik.run("produce", "shop.orders", input="a\nb\n")
    location = wait_rows(chronik, "shop.orders", 2)["location"]
    browser.open(site.cluster.node(1).admin_address, "tables")
    browser.wait_column("tables", "Rows", ["2"])
    browser.wait_column("tables", "State", ["On time"])
    inspect(browser, "tables")

    chronik.run("config", "set", "--topic", "shop.orders", "iceberg.mode=disabled")
    chronik.run("produce", "shop.orders", input="c\nd\ne\n")
    browser.go("topics/shop.orders?tab=partitions")
    browser.wait_column("Table", "Lag", ["3"])
    inspect(browser, "topic-with-table")
    chronik.run("topic", "truncate", "shop.orders", "--before-offset", 4, "--yes")
    chronik.run("config", "set", "--topic", "shop.orders", KEYS[0])
    browser.click("shop_orders")
    browser.wait(location, "1 gap", "offsets 2 to 3 of partition 0 were deleted", within="main")
    browser.wait_column("partitions", "Next offset", ["5"])
    inspect(browser, "table")

    [act] = chronik.json("undo", "list")
    browser.go("undo")
    browser.click(f"Purge act {act['id']} of shop.orders")
    browser.wait("keeps its rows", within="dialog")
    browser.click("Purge")
    browser.wait("keeps its rows", "Done", within="dialog")
    assert browser.texts("dialog .notice.good") == []
    browser.click("Done")
    assert browser.errors() == []

    browser.go("tables/shop.orders")
    browser.click("Delete…")
    browser.wait("3 rows", "can be undone", within="dialog")
    browser.click("Delete")
    browser.click("Done")
    browser.wait("No tables")
    browser.go("undo")
    browser.wait_column("acts", "Kind", ["Delete table"])
    # The table's page may have asked once more, before the dialog was closed.
    assert set(browser.errors()) <= {404}


def test_a_link_names_the_sources_table_and_a_mirror_has_its_own(cluster_factory):
    source, target = (Site(cluster_factory, count=1).start() for _ in range(2))
    chronik = target.chronik
    source.chronik.run("topic", "create", "orders", "--config=iceberg.mode=value_schema_latest")
    source.chronik.run("topic", "create", "clicks")
    for topic in ["orders", "clicks"]:
        source.chronik.run("produce", topic, input="a\nb\n")

    def named(*words):
        done = chronik.run("link", *words)
        lines = (done.stdout + done.stderr).splitlines()
        found = (re.match(r"  - Topic (\S+) is a table on the source", line) for line in lines)
        return [one[1] for one in found if one]

    creation = ("create", "move", "--from", source.bootstrap)
    assert named(*creation, "--dry-run") == ["orders"]
    assert "iceberg.mode=value_schema_latest: each cluster" in chronik.run("link", *creation).stdout
    chronik.run("link", "status", "move", "--wait", SECONDS)
    assert chronik.json("table", "list") == []
    assert named("promote", "move", "--dry-run") == ["orders"]

    for topic in ["orders", "clicks"]:
        chronik.run("config", "set", "--topic", topic, *KEYS)
        source.chronik.run("config", "set", "--topic", topic, "max.message.bytes=4321")

    def has_followed(topic):
        return "4321" in chronik.run("config", "get", "--topic", topic).stdout

    for topic in ["orders", "clicks"]:
        eventually(lambda topic=topic: has_followed(topic), "the configuration has followed")
        source.chronik.run("produce", topic, input="c\n")
        assert wait_rows(chronik, topic, 3)["mode"] == "key_value"
    assert named("promote", "move", "--yes") == []
    chronik.run("produce", "orders", input="d\n")
    rows = tables.Tables(target.cluster.node(1).data_dir).wait("orders", 4)
    assert [row["kafka_value"] for row in rows] == [b"a", b"b", b"c", b"d"]


def test_any_node_serves_and_deletes_a_table_unless_it_is_alone(cluster_factory, tmp_path):
    store = ["--set", f"object.store.url=file://{tmp_path}/bucket"]
    cluster = cluster_factory(options=[*FEW_COORDINATORS, *store])
    http_cluster.start_all(cluster)
    chronik = Chronik(CHRONIK_BROKERS=cluster.bootstrap, CHRONIK_RETRY_TIMEOUT=SECONDS)
    chronik.run("cluster", "health", "--wait", SECONDS)
    for topic in ["kept", "deleted"]:
        chronik.run("topic", "create", topic, "-p", 3, "-r", 1, *CREATION)
        chronik.run("produce", topic, input="a\n")
        wait_rows(chronik, topic, 1)

    def load(node, table):
        return Port(node.http_address).get(f"/iceberg/v1/namespaces/chronik/tables/{table}")

    survivor = cluster.others(cluster.wait_leader())[0]
    at_survivor = Chronik(CHRONIK_ADMIN=survivor.admin_address, CHRONIK_BROKERS=survivor.address)
    assert "To undo" in at_survivor.run("table", "delete", "deleted", "--yes").stderr
    for node in cluster.nodes:
        assert [load(node, table).status for table in ["kept", "deleted"]] == [200, 404]

    for node in cluster.others(survivor):
        node.kill()
    assert load(survivor, "kept").body["error"]["type"] == "ServiceUnavailableException"
    details = survivor.ask_json("/admin/table?topic=kept")
    assert (details["table"]["rows"], details["table"]["lag"]) == (1, None)
    assert [one["lag"] for one in details["partitions"]].count(None) >= 2
