"""The console in Chromium, on three nodes with traffic."""

import http.server
import json
import threading
import urllib.parse

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import s3_servers
from broker import ROOT
from browser import PHONE, SCREENSHOTS, Keys, inspect
from cluster import SECONDS, stand_alone
from command import Chronik
from ports import free_port
from secured import ADMIN
from shop import LIMITED, Shop
from sizes import sized

pytestmark = pytest.mark.xdist_group("console-pages")

SCRIPT = "<img src=x onerror=document.title=1><script>document.title=1</script>"
# Each page, and what it must show of the shop.
PAGES = {
    "overview": ["Healthy", "page-views", "warehouse", "Throughput", "Produce latency"],
    "nodes": ["Node 1", "Node 2", "Node 3", "Metadata leader", "SASL_SSL", "free of", "Fell back"],
    "nodes/2": ["Write-ahead log", "Kept for undo", "Measured at"],
    "topics": ["page-views", "Tiered", "Compacted", "billing", "warehouse"],
    "topics/orders?tab=partitions": ["Partition 2", "3 replicas each"],
    "topics/orders": ['"customer": "customer-', "newest first"],
    "topics/orders?tab=groups": ["billing", "warehouse"],
    "topics/inventory?tab=configuration": ["cleanup.policy", "compact"],
    "groups": ["analytics", "Stable", "warehouse", "Empty"],
    "groups/billing": ["billing-1", "payments / 2"],
    "transactions": ["refunds-1", "Ongoing"],
    "tiering": ["page-views", "Recovery points"],
    "users": [ADMIN, LIMITED, "SCRAM-SHA-512"],
    "tokens": ["Delegation tokens are off", "delegation.token.secret.key"],
    "acls": [f"User:{LIMITED}", "orders", "Prefix", "Allow"],
}


@pytest.fixture(scope="module")
def shop(tmp_path_factory, s3_endpoint):
    shop = Shop(
        tmp_path_factory.mktemp("shop"),
        s3_servers.Bucket(s3_endpoint, "console-pages"),
        records_per_second=sized(20, full=100),
        period=sized(1, full=0.1),
    )
    try:
        yield shop.start()
    finally:
        is_clean = shop.close()
    assert is_clean and not shop.crashes(), shop.crashes()


@pytest.fixture
def browser(chromium):
    """No test may leave an error that it did not expect, or a request to another origin."""
    chromium.record_requests()
    yield chromium
    errors = chromium.errors()
    origins = tuple(f"{origin}/" for origin in chromium.origins)
    # The browser draws the icon of a date's field from a data URL.
    outside = [url for url in chromium.requests if not url.startswith((*origins, "data:"))]
    has_recorded = bool(chromium.requests)
    chromium.reset()
    assert has_recorded and not errors and not outside, (errors, outside)


@pytest.fixture
def admin(browser, shop):
    browser.log_in(shop.node(1).admin_address, ADMIN, shop.passwords[ADMIN])
    return browser


def test_the_program_has_every_file_as_it_is_now(shop):
    folder = ROOT / "console"
    for file in folder.rglob("*"):
        if file.suffix in (".html", ".css", ".js", ".svg"):
            path = "/" if file.name == "index.html" else f"/console/{file.relative_to(folder)}"
            assert shop.node(1).ask(path) == (200, file.read_text()), path


def test_a_user_logs_in_and_out(browser, shop):
    browser.open(shop.node(2).admin_address, "groups")
    browser.fill("User", ADMIN)
    browser.fill("Password", "wrong" + Keys.ENTER)
    browser.wait(within="[role=alert]")
    assert browser.errors() == [401]
    inspect(browser, "login")
    browser.fill("Password", shop.passwords[ADMIN] + Keys.ENTER)
    browser.wait("warehouse", "User:admin", "Node 2")
    browser.refresh()
    browser.wait("warehouse")
    browser.go("no/such/page")
    browser.wait("No such page")
    browser.click("Log out")
    browser.wait("Log in to Chronik")
    browser.refresh()
    # The same field takes the tokens of the listeners' provider.
    browser.click("Use a token")
    browser.fill("Token", shop.token + Keys.ENTER)
    browser.wait("Token:admin", "Nodes up")
    assert browser.texts("nav [aria-label=Access]") == []


def test_a_session_that_has_ended_leads_to_the_login(admin):
    admin.wait("Nodes up")
    admin.devtools("Network.clearBrowserCookies")
    admin.go("groups")
    admin.wait("Log in to Chronik")
    assert set(admin.errors()) == {401}


def test_every_page_shows_the_cluster_on_a_desktop_and_a_phone(admin):
    # The overview comes last, when its plots have the most samples.
    for page, texts in reversed(PAGES.items()):
        admin.go(page)
        admin.wait(*texts, within="main")
        if page == "overview":
            admin.until(
                lambda: admin.run("""const lines = [...document.querySelectorAll(".line")];
                return lines.length === 6 && lines.every((line) => line.getBBox().width > 0)"""),
                "the three plots have their lines",
            )
        inspect(admin, page.replace("/", "-").replace("?tab=", "-"))
    light = admin.run("return getComputedStyle(document.body).backgroundColor")
    admin.prefer("dark")
    assert admin.run("return getComputedStyle(document.body).backgroundColor") != light
    inspect(admin, "overview-dark")

    admin.resize(PHONE)
    assert not admin.is_displayed("Topics")
    admin.click("Menu")
    admin.screenshot(SCREENSHOTS / "menu-phone.png")
    admin.click("Topics")
    admin.wait("Lag by group")
    assert not admin.is_displayed("Nodes")


def test_lists_are_searched_sorted_and_paged(admin, shop):
    shop.create("ledger")
    shop.write("ledger", *[{"value": "entry"}] * 60)
    for number in range(52):
        shop.allow(f"clerk{number // 13}", f"ledger-{number:02}")
    for group, offset in [("ledger-a", 53), ("ledger-b", 0), ("ledger-c", 20)]:
        shop.commit(group, "ledger", [offset])

    admin.go("groups")
    admin.fill("Search groups", "LEDGER")
    admin.wait_column("groups", "Lag", ["7", "60", "40"])
    admin.click("Lag")
    admin.wait_column("groups", "Group", ["ledger-b", "ledger-c", "ledger-a"])
    admin.refresh()
    admin.wait_column("groups", "Lag", ["60", "40", "7"])
    admin.fill("Search groups", "nothing of the kind")
    admin.wait("No groups match")

    admin.go("topics?search=ledger")
    admin.wait_column("topics", "Lag by group", ["ledger-b60ledger-c40ledger-a7"])
    admin.go("topics?search=__consumer")
    admin.wait("No topics match")
    admin.click("Internal topics")
    admin.wait("__consumer_offsets")

    admin.go("acls?search=User:clerk0")
    admin.wait("Page 1 of 2 · 52 ACLs")
    first = admin.rows("ACLs")
    admin.click("Next")
    admin.until(lambda: len(admin.rows("ACLs")) == 2, "the second page is shown")
    assert len(first) == 50 and not any(row in first for row in admin.rows("ACLs"))


def test_messages_are_read_filtered_and_followed(admin, shop):
    shop.create("samples")
    shop.write(
        "samples",
        {
            "key": "json",
            "value": '{"id":12345678901234567890,"tags":["a, b",{}],"paid":true}',
            "headers": {"source": "storefront", "trace": b"\xff\x00"},
            "timestamp": 10**12,
        },
        {"key": "binary", "value": bytes(range(256)), "timestamp": 10**12},
        {"key": "long", "value": "x" * 9000 + " the end"},
        {"key": "tombstone", "value": None},
    )
    admin.go("topics/samples?tab=messages")
    admin.wait_column("Messages", "Key", ["tombstone", "long", "binary", "json"])
    assert admin.rows("Messages")[0]["Value"] == "null"

    admin.click("Partition 0, offset 0")
    admin.wait("JSON", "storefront", "ff 00", within="dialog")
    assert admin.texts("pre.json") == [
        '{\n  "id": 12345678901234567890,\n  "tags": [\n    "a, b",\n    {}\n  ],\n'
        '  "paid": true\n}'
    ]
    inspect(admin, "record-json")
    admin.click("Close")
    admin.click("Partition 0, offset 1")
    admin.wait("00040  40 41 42 43 44 45 46 47 48 49 4a 4b 4c 4d 4e 4f  @ABCDEFGHIJKLMNO")
    inspect(admin, "record-binary")
    admin.click("Close")
    admin.click("Partition 0, offset 2")
    admin.wait("x the end", within="dialog")
    admin.click("Close")

    admin.choose("From", "Offset")
    admin.fill("Offset", "1" + Keys.ENTER)
    admin.wait_column("Messages", "Key", ["binary", "long", "tombstone"])
    admin.choose("From", "Time")
    admin.control("Local time", "one.value = '2010-01-01T00:00'")
    admin.click("Search")
    admin.wait_column("Messages", "Key", ["long", "tombstone"])
    admin.choose("From", "Oldest")
    admin.fill("Filter", "STOREFRONT" + Keys.ENTER)
    admin.wait_column("Messages", "Key", ["json"])

    admin.fill("Filter", "wanted")
    admin.start_tail()
    shop.write("samples", {"value": "wanted 1"}, {"value": "other"}, {"value": "wanted 2"})
    admin.wait_column("Messages", "Value", ["wanted 2", "wanted 1"])
    shop.write("samples", {"value": "wanted 3"})
    admin.wait_column("Messages", "Value", ["wanted 3", "wanted 2", "wanted 1"])
    inspect(admin, "tail")

    shop.create("pages")
    shop.write("pages", *({"value": str(n)} for n in range(60)))
    admin.go("topics/pages?tab=messages")
    admin.wait_column("Messages", "Value", [str(n) for n in range(59, 9, -1)])
    admin.click("Older")
    admin.wait_column("Messages", "Value", [str(n) for n in range(59, -1, -1)])

    admin.go("topics/refunds?tab=messages")
    admin.wait("No messages", "An open transaction hides later records")
    admin.choose("Isolation", "Uncommitted")
    admin.click("Search")
    admin.wait_column("Messages", "Value", ["not committed"])
    admin.go("topics/unknown")
    admin.wait("Not found")
    admin.go("users")
    admin.wait(LIMITED)
    assert set(admin.errors()) == {404}


def test_offsets_are_reset_by_keyboard_alone_after_a_preview(browser, shop):
    shop.create("parcels", 2)
    shop.write("parcels", *[{"value": "parcel", "partition": n % 2} for n in range(20)])
    shop.commit("courier", "parcels", [9, 8])

    browser.open(shop.node(3).admin_address)
    browser.wait("Log in to Chronik")
    browser.press(ADMIN, Keys.TAB, shop.passwords[ADMIN], Keys.ENTER)
    browser.wait("Nodes up")
    browser.refresh()
    browser.wait("Nodes up")
    browser.press(Keys.TAB)
    assert browser.focused() == "Skip to content"
    browser.press(Keys.ENTER)
    assert browser.run("return document.activeElement.tagName") == "MAIN"
    browser.tab_to("Throughput over time. The arrow keys choose a sample.")
    browser.press(Keys.ARROW_LEFT)
    browser.wait(":", within=".legend")

    browser.tab_to("Groups")
    browser.press(Keys.ENTER)
    browser.tab_to("Search groups")
    browser.press("courier")
    browser.wait_column("groups", "Lag", ["3"])
    browser.tab_to("courier")
    shop.commit("a-courier", "parcels", [10, 10])
    browser.wait_column("groups", "Group", ["a-courier", "courier"])
    assert browser.focused() == "courier", "a refresh has moved the focus"
    browser.press(Keys.ENTER)

    browser.tab_to("Reset offsets…")
    browser.press(Keys.ENTER)
    browser.tab_back()
    assert browser.focused() == "Preview"
    browser.press(Keys.TAB)
    assert browser.focused() == "Close"
    browser.press(Keys.ESCAPE)
    browser.until(lambda: browser.focused() == "Reset offsets…", "the focus is back")

    browser.press(Keys.ENTER)
    browser.tab_to("Preview")
    browser.press(Keys.ENTER)
    browser.wait_column("New offsets", "To", ["0", "0"])
    browser.tab_back()
    browser.press("Off")
    assert browser.rows("New offsets") == [], "the preview is of another choice"
    browser.press(Keys.TAB, "4", Keys.ENTER)
    browser.wait_column("New offsets", "To", ["4", "4"])
    inspect(browser, "reset")
    assert shop.committed("courier", "parcels", 2) == [9, 8]
    browser.tab_to("Reset 2 partitions")
    browser.press(Keys.ENTER)
    browser.tab_to("Done")
    assert shop.committed("courier", "parcels", 2) == [4, 4]
    browser.press(Keys.ENTER)
    browser.wait_column("offsets", "Lag", ["6", "6"])


def test_a_topics_replicas_are_changed_by_nodes_and_by_number(admin, shop):
    shop.create("invoices", 2)
    shop.write("invoices", *[{"value": bytes(2**16), "partition": n % 2} for n in range(4)])
    admin.go("topics/invoices?tab=partitions")
    admin.click("Replicas…")
    admin.choose("Choose", "Which nodes")
    admin.fill("Nodes", "2, 9" + Keys.ENTER)
    admin.wait("among 1, 2, 3", within="dialog [role=alert]")
    assert admin.errors() == [400]
    admin.fill("Nodes", "2" + Keys.ENTER)
    admin.wait("2 partitions will have fewer replicas", "With one replica", "unpin invoices")
    admin.wait_column("Changes", "Node", ["Node 1", "Node 3"])
    inspect(admin, "replicas-fewer")
    admin.click("Change replicas")
    admin.click("Done")
    admin.wait_column("partitions", "Replicas", ["2", "2"])

    admin.click("Replicas…")
    admin.fill("Replicas", "3" + Keys.ENTER)
    admin.wait_column("Changes", "To copy", ["256 KiB"] * 2)
    assert admin.texts("dialog .notice") == []
    inspect(admin, "replicas-more")
    admin.click("Change replicas")
    admin.click("Done")
    admin.until(
        lambda: (
            [sorted(row["Replicas"]) for row in admin.rows("partitions")] == [["1", "2", "3"]] * 2
        ),
        "three replicas are in sync",
    )


def test_a_group_with_members_is_not_reset(admin):
    admin.go("groups/billing")
    admin.wait("billing-1", "orders / 0")
    admin.click("Reset offsets…")
    admin.click("Preview")
    admin.wait("member", within="dialog [role=alert]")
    assert admin.errors() == [409] and admin.texts("button.danger") == []


def test_a_limited_user_sees_only_what_its_acls_allow(browser, shop):
    shop.commit("orders-report", "orders", [0, 0, 0])
    browser.log_in(shop.node(1).admin_address, LIMITED, shop.passwords[LIMITED])
    browser.wait_column("topics", "Topic", ["orders"])
    assert "billing" not in browser.texts("main")[0]
    assert not {"Overview", "Nodes", "Tiering", "Users", "ACLs"} & set(browser.texts("nav a"))
    assert browser.texts("nav [aria-label=Access] a") == ["Tokens"]
    assert browser.texts("nav [aria-label=Cluster]") == []
    browser.go("groups")
    browser.wait_column("groups", "Group", ["orders-report"])
    browser.go("topics/orders?tab=messages")
    browser.wait("customer-")
    browser.click("Configuration")
    browser.wait("Not allowed", "DescribeConfigs")
    assert browser.errors() == []
    for page in [
        "topics/payments",
        "groups/billing",
        "nodes",
        "tiering",
        "users",
        "acls",
        "balancer",
        "nodes/1?tab=disk",
        "overview",
    ]:
        browser.go(page)
        browser.wait("Not allowed")
        assert set(browser.errors()) == {403}, page
    inspect(browser, "forbidden")


def test_a_script_stays_text(admin, shop):
    group = f"{SCRIPT}/../?#%"
    shop.create("hostile")
    shop.write(
        "hostile",
        {"key": SCRIPT, "value": SCRIPT, "headers": {SCRIPT: SCRIPT}},
        {"value": json.dumps({SCRIPT: SCRIPT})},
    )
    shop.join(group, ["hostile"], client_id=SCRIPT)
    shop.client(Producer, {"transactional.id": SCRIPT}).init_transactions(SECONDS)
    shop.create_user(SCRIPT)
    shop.allow(SCRIPT, SCRIPT)

    def shown(selector, times):
        admin.until(
            lambda: "".join(admin.texts(selector)).count(SCRIPT) >= times,
            f"{selector} shows the script {times} times",
        )
        assert admin.texts("main img, main script, dialog img, dialog script") == []
        assert admin.run("return document.title").endswith(" · Chronik")

    admin.go("topics/hostile?tab=messages")
    shown("main", 4)
    for offset, times in [(0, 4), (1, 2)]:
        admin.click(f"Partition 0, offset {offset}")
        shown("dialog", times)
        admin.click("Close")
    for page, times in [
        ("transactions", 1),
        ("users", 1),
        ("acls?search=script", 2),
        ("groups", 1),
        ("topics", 1),
    ]:
        admin.go(page)
        shown("main", times)
    admin.click(group)
    shown("table[aria-label=Members]", 1)
    assert admin.texts("h1") == [group]
    inspect(admin, "script")
    admin.go(f"topics?search={urllib.parse.quote(SCRIPT)}")
    admin.wait("No topics match")
    assert admin.control("Search topics", "one.value") == SCRIPT
    # Even a mistake in the console could not parse it.
    assert (
        admin.run(
            "try { document.body.innerHTML = arguments[0] } catch (e) { return e.name }", SCRIPT
        )
        == "TypeError"
    )
    assert all("TrustedHTML" in error for error in admin.errors())


@pytest.fixture
def other_site():
    """Another port of the same host: another origin, to which the browser sends the cookies."""

    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(b"<!doctype html><title>Another site</title><body>")

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Page) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


# Returns, for each attempt, the status that the page could read, or else how it ended.
FROM_ANOTHER_SITE = """const [origin, reset, key] = arguments;
const attempt = (path, options) => fetch(origin + path, {credentials: "include", ...options})
    .then((response) => response.status || response.type, () => "blocked");
const headers = {"X-Chronik-Console": key, "Content-Type": "application/json"};
const post = {method: "POST", body: JSON.stringify(reset)};
const frame = Object.assign(document.createElement("iframe"), {src: origin});
document.body.append(frame);
await new Promise((done) => frame.onload = done);
return [
    await attempt("/"),
    await attempt("/api/v1/topics"),
    await attempt("/api/v1/topics", {headers}),
    await attempt("/api/v1/group/reset", {...post, headers}),
    await attempt("/api/v1/group/reset", {...post, mode: "no-cors"}),
];"""


def assert_closed_to(site, browser, address, group, topic):
    """Even with the session's key, which it cannot know."""
    key = browser.run("return localStorage.getItem('chronik.session.key') || '1'")
    reset = {"group": group, "topic": topic, "to": "start", "dry_run": False}
    assert browser.errors() == []
    browser.open(site)
    results = browser.run(FROM_ANOTHER_SITE, f"http://{address}", reset, key)
    assert results[:4] == ["blocked"] * 4 and results[4] in ("blocked", "opaque")
    assert any("frame-ancestors" in str(error) for error in browser.errors())
    [frame] = browser.frames()
    assert browser.texts("#app", frame) == []
    browser.open(address, f"groups/{group}")
    browser.wait_column("offsets", "Committed", ["1"])


def test_another_site_cannot_read_write_or_frame_a_session(admin, shop, other_site):
    shop.create("receipts")
    shop.write("receipts", {"value": "receipt"})
    shop.commit("archive", "receipts", [1])
    assert_closed_to(other_site, admin, shop.node(1).admin_address, "archive", "receipts")


# Fixtures end in reverse order: the browser must leave before the node ends, or a refresh fails.
def test_a_client_shows_its_metrics_and_its_id_stays_text(cluster_factory, browser):
    node = stand_alone(cluster_factory(count=1)).start().node(1)
    Chronik(CHRONIK_BROKERS=node.address).run(
        "config", "set", "--client-metrics", "all", "metrics=*", "interval.ms=200"
    )
    producers = [
        Producer({"bootstrap.servers": node.address, "client.id": name})
        for name in [SCRIPT, "till-1"]
    ]
    browser.open(node.admin_address, "clients?tab=metrics")
    browser.wait(SCRIPT, "till-1", "confluent-kafka-python", "Pushing", within="main")
    inspect(browser, "clients")
    browser.click(SCRIPT)
    browser.wait("producer.connection.creation.total", "Counter", within="main")
    assert browser.texts("h1") == [SCRIPT] and browser.texts("main img, main script") == []
    inspect(browser, "client")
    del producers


def test_a_new_open_node_is_empty_and_closed_to_other_sites(cluster_factory, browser, other_site):
    node = stand_alone(cluster_factory(count=1)).start().node(1)
    browser.open(node.admin_address)
    browser.wait("Healthy", "User:ANONYMOUS")
    for page, text in {
        "topics": "No topics",
        "groups": "No groups",
        "transactions": "No transactional ids",
        "clients": "No connections",
        "clients?tab=metrics": "No clients",
        "tables": "No tables",
        "tiering": "No object store",
        "overview": "No topics",
    }.items():
        browser.go(page)
        browser.wait(text)
    inspect(browser, "overview-empty")

    producer = Producer({"bootstrap.servers": node.address})
    producer.produce("greetings", "hello", partition=0)
    assert producer.flush(SECONDS) == 0
    consumer = Consumer({"bootstrap.servers": node.address, "group.id": "readers"})
    consumer.commit(offsets=[TopicPartition("greetings", 0, 1)], asynchronous=False)
    consumer.close()
    assert_closed_to(other_site, browser, node.admin_address, "readers", "greetings")

    node.terminate()
    browser.wait("These figures are out of date", "greetings")
    browser.go("topics")
    browser.wait("Could not load this")
    inspect(browser, "unreachable")
    node.start().wait_ready()
    browser.wait("greetings")
    assert all(error == 503 or "net::ERR_" in error for error in browser.errors())


def test_a_node_that_is_down_is_a_reason(admin, shop):
    admin.wait("Healthy")
    shop.node(3).kill()
    try:
        admin.wait("1 problem", "node 3 is down", "are under-replicated", within=".health")
        admin.wait("No response from node 3")
        inspect(admin, "overview-unhealthy")
        admin.go("nodes")
        admin.wait("Node 3Down")
        inspect(admin, "nodes-unhealthy")
        admin.click("Node 3")
        admin.wait("The usage is unknown", "it is down")
        inspect(admin, "node-unknown")
    finally:
        shop.node(3).start().wait_ready()
    admin.go("overview")
    admin.wait("Healthy")
