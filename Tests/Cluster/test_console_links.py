"""The console's pages for links, in Chromium."""

from browser import inspect
from cluster import SECONDS
from links import Site


def test_a_link_shows_its_state_its_lag_and_its_errors(cluster_factory, browser):
    source, target = (Site(cluster_factory, count=1).start() for _ in range(2))
    source.chronik.run("topic", "create", "orders", "payments", "stock")
    source.chronik.run("produce", "payments", input="a\nb\n")
    browser.open(target.cluster.node(1).admin_address, "links")
    browser.wait("No links", "chronik link create")
    target.chronik.run("link", "create", "move", "--from", source.bootstrap)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    target.chronik.run("link", "failover", "move", "--topic", "stock", "--yes")
    source.chronik.run("topic", "delete", "payments", "--yes")
    source.chronik.run("topic", "create", "payments")
    for site in target, source:
        site.chronik.run("topic", "create", "refunds")
    browser.wait("1 topic failed", source.bootstrap, within="main")
    inspect(browser, "links")
    browser.click("move")
    browser.wait_column("topics", "State", ["Failed", "Mirroring", "Promoted"])
    browser.wait("Failed over at", "Time left", within="main")
    browser.wait("What a cut-over would not carry", "topic:refunds", within="main")
    failed, _, _ = browser.rows("topics")
    assert "payments" in failed["Topic"] and len(failed["Note"]) > 10
    browser.until(lambda: browser.rows("topics")[1]["Lag"] == "0", "the mirror has no lag")
    inspect(browser, "link")
    source.cluster.kill_all()
    browser.wait(f"cannot connect to {source.bootstrap}", within="main")
    browser.wait_column("topics", "State", ["Failed", "Delayed", "Promoted"])
    browser.wait_column("topics", "Lag", ["Unknown", "Unknown", "0"])
    assert browser.rows("topics")[1]["Note"].startswith("Last contact at")
    assert browser.errors() == []
