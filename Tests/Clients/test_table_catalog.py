"""The Iceberg REST catalog on the HTTP port."""

import pathlib

import pytest
from pyiceberg.catalog import load_catalog
from pyiceberg.exceptions import ForbiddenError, NoSuchTableError, UnauthorizedError

import tables
from http_api import OPERATIONS, HTTPBroker, Port
from ports import free_address
from table_node import PASSWORD, TableNode
from waiting import eventually

pytestmark = pytest.mark.xdist_group("table-catalog")

ROOT = "/iceberg/v1"
NAMESPACE = f"{ROOT}/namespaces/chronik"
TABLES = f"{NAMESPACE}/tables"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with TableNode(tmp_path_factory.mktemp("catalog")) as node:
        node.create_table("shop.orders")
        yield node


def catalog(node, user):
    login = {"type": "basic", "basic": {"username": user, "password": PASSWORD}}
    return load_catalog("c", type="rest", uri=f"http://{node.http_address}/iceberg", auth=login)


def failure(response):
    return response.status, response.body["error"]["type"]


def names(port):
    return [one["name"] for one in port.get(TABLES).ok()["identifiers"]]


def test_every_route_responds_as_it_is_described(node):
    port = node.http()
    config = port.get(f"{ROOT}/config", warehouse="any").ok()
    routes = {one for one in OPERATIONS if one[1].startswith(ROOT)}
    assert config["defaults"] == config["overrides"] == {}
    assert {*config["endpoints"], "GET /v1/{prefix}/config"} == {
        f"{method} {path.replace(ROOT, '/v1/{prefix}')}" for method, path in routes
    }
    assert port.get(f"{ROOT}/namespaces", pageToken="").ok() == {"namespaces": [["chronik"]]}
    assert port.get(f"{ROOT}/namespaces", parent="chronik").ok() == {"namespaces": []}
    assert port.get(NAMESPACE).ok() == {"namespace": ["chronik"], "properties": {}}
    listed = port.get(TABLES, pageSize=1).ok()["identifiers"]
    assert {"namespace": ["chronik"], "name": "shop_orders"} in listed
    loaded = port.get(f"{TABLES}/shop_orders", snapshots="refs").ok()
    assert loaded["metadata-location"].startswith(loaded["metadata"]["location"] + "/")
    for path in [NAMESPACE, f"{TABLES}/shop_orders"]:
        assert port.request("HEAD", path).status == 204
    assert port.served == routes


def test_pyiceberg_lists_and_reads_tables(node):
    found = catalog(node, "admin")
    assert found.list_namespaces() == [("chronik",)] and found.namespace_exists("chronik")
    assert ("chronik", "shop_orders") in found.list_tables("chronik")
    assert found.table_exists("chronik.shop_orders") and not found.table_exists("chronik.other")
    rows = tables.rows(found.load_table("chronik.shop_orders"))
    assert [row["kafka_value"] for row in rows] == [b"value-0", b"value-1", b"value-2"]


def test_errors_have_the_form_of_iceberg(node):
    port = node.http()
    node.admin.run("topic", "create", "plain")
    for name in ["missing", "plain", "shop.orders", "%ff%00", "x" * 1_000]:
        assert failure(port.get(f"{TABLES}/{name}")) == (404, "NoSuchTableException")
        assert port.request("HEAD", f"{TABLES}/{name}").status == 404
    for path in ["other", "other/tables", "other/tables/shop_orders"]:
        assert failure(port.get(f"{ROOT}/namespaces/{path}")) == (404, "NoSuchNamespaceException")
    assert failure(port.get(f"{ROOT}/namespaces", parent="x")) == (404, "NoSuchNamespaceException")
    assert failure(port.get(f"{NAMESPACE}/views")) == (404, "NotFoundException")
    assert "no tokens" in port.post(f"{ROOT}/oauth/tokens", b"").body["error"]["message"]
    refused = Port(node.http_address).get(TABLES)
    assert failure(refused) == (401, "NotAuthorizedException")
    assert "Basic" in refused.headers["WWW-Authenticate"]
    foreign = port.request("GET", TABLES, headers={"Origin": "http://other.example"})
    assert failure(foreign) == (403, "ForbiddenException")
    with pytest.raises(UnauthorizedError):
        catalog(node, "nobody")


def test_every_change_is_refused(node):
    port = node.http()
    for method, path in [
        ("DELETE", f"{TABLES}/shop_orders"),
        ("POST", f"{TABLES}/shop_orders"),
        ("POST", TABLES),
        ("DELETE", NAMESPACE),
        ("POST", f"{ROOT}/tables/rename"),
        ("POST", f"{ROOT}/transactions/commit"),
    ]:
        refused = port.request(method, path, b"{}")
        assert failure(refused) == (405, "UnsupportedOperationException")
        assert "read-only" in refused.body["error"]["message"]
        assert refused.headers["Allow"] == "GET, HEAD"
    assert "shop_orders" in names(port)


def test_describe_shows_a_table_and_read_loads_it(node):
    node.add_user("analyst")
    port, path = node.http("analyst"), f"{TABLES}/shop_orders"
    # An ACL for the table's name is not one for its topic.
    node.grant("analyst", "read", "--topic", "shop_orders")
    assert names(port) == [] and port.request("HEAD", path).status == 404
    hidden, missing = port.get(path), port.get(f"{TABLES}/shop_others")
    assert str(hidden.body).replace("orders", "others") == str(missing.body)

    node.grant("analyst", "describe", "--topic", "shop.orders")
    assert names(port) == ["shop_orders"] and port.request("HEAD", path).status == 204
    with pytest.raises(ForbiddenError, match="the operation read on"):
        catalog(node, "analyst").load_table("chronik.shop_orders")
    eventually(lambda: node.audited("refused", "User:analyst", "read", "shop.orders"), "an audit")

    node.grant("analyst", "read", "--topic", "shop.orders")
    assert tables.row_count(catalog(node, "analyst").load_table("chronik.shop_orders")) == 3


@pytest.mark.parametrize("deleted", ["table", "topic"])
def test_a_deleted_table_is_gone_at_once_and_returns_with_the_undo(node, deleted):
    topic, found = f"deleted-{deleted}", catalog(node, "admin")
    node.create_table(topic)
    node.admin.run(deleted, "delete", topic, "--yes")
    assert topic not in names(node.http())
    with pytest.raises(NoSuchTableError):
        found.load_table(("chronik", topic))
    node.admin.run("undo", "topic", topic, "--yes")
    assert len(tables.rows(found.load_table(("chronik", topic)))) == 3


def test_a_damaged_metadata_file_is_not_served(node):
    node.create_table("damaged")
    node.admin.run("config", "set", "--topic", "damaged", "iceberg.mode=disabled")
    url = node.http().get(f"{TABLES}/damaged").ok()["metadata-location"]
    file = pathlib.Path(url.removeprefix("file://"))
    file.write_bytes(file.read_bytes().replace(b"kafka_key", b"kafka_kex"))
    refused = node.http().get(f"{TABLES}/damaged")
    assert failure(refused) == (503, "ServiceUnavailableException")
    assert "checksum" in refused.body["error"]["message"] and refused.headers["Retry-After"]


def test_readers_get_the_address_of_the_store_and_no_credentials(tmp_path):
    endpoint = f"http://{free_address()}"
    store = {
        "url": "s3://lake/chronik",
        "endpoint": endpoint,
        "region": "eu-west-1",
        "access.key.id": "an-id",
        "secret.access.key": "a-secret",
    }
    with HTTPBroker(tmp_path, *(f"object.store.{k}={v}" for k, v in store.items())) as broker:
        assert Port(broker.http_address).get(f"{ROOT}/config").ok()["defaults"] == {
            "s3.endpoint": endpoint,
            "s3.path-style-access": "true",
            "s3.region": "eu-west-1",
            "client.region": "eu-west-1",
        }
