"""scripts/build-site on a small manual. `make site` checks the links of the real one."""

import contextlib
import functools
import http.server
import re
import shutil
import subprocess
import sys
import threading

from broker import ROOT
from browser import PHONE, Keys
from waiting import SECONDS, eventually

MANUAL = {
    "README.md": "# Home\n\nSee [the queue](docs/queues.md#dead-letters--retries).\n",
    "SECURITY.md": "# Security\n",
    "Sources/Queue.swift": "",
    "docs/README.md": "# Index\n\n## Use\n\n| page |\n|---|\n| [Work queues](queues.md) |\n",
    "docs/queues.md": "# Queues\n\n## Dead letters & retries\n\n"
    "A [`Queue`](../Sources/Queue.swift) [parks](../Sources/Queue.swift) poisonous jobs. "
    "`[a](b)` is no link.\n",
}


def build(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    command = [sys.executable, ROOT / "scripts/build-site", folder]
    return subprocess.run(command, capture_output=True, text=True, timeout=2 * SECONDS)


def test_each_kind_of_broken_link_fails_the_build(tmp_path):
    links = """[page](docs/gone.md) [source](Sources/Gone.swift) [anchor](docs/queues.md#gone)
        <img src="gone.svg"> ![picture](https://example.com/a.png) [fine](https://example.com/)"""
    done = build(tmp_path, MANUAL | {"README.md": links})
    assert done.returncode == 1
    assert [line for line in done.stderr.splitlines() if not line.startswith("Build ")] == [
        "README.md: docs/gone.md does not exist",
        "README.md: Sources/Gone.swift does not exist",
        "index.html: docs/queues.html#gone has no such anchor",
        "index.html: gone.svg does not exist",
        "index.html: https://example.com/a.png is on another host",
    ]


@contextlib.contextmanager
def served(folder, files):
    """Builds the site, and gives its address."""
    done = build(folder, files)
    assert done.returncode == 0, done.stderr
    handler = functools.partial(
        http.server.SimpleHTTPRequestHandler, directory=folder / ".build/site"
    )
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


def in_search(browser, selector):
    """The `href` of each element. The search is in a shadow tree."""
    script = """return [...document.body.children].flatMap((one) =>
        [...one.shadowRoot?.querySelectorAll(arguments[0]) ?? []]).map((one) => one.href ?? "")"""
    return browser.run(script, selector)


def search(browser, words):
    # The search appears once its index has loaded.
    eventually(lambda: in_search(browser, "input"), "the search has loaded")
    browser.press("/")
    eventually(lambda: in_search(browser, "input:focus"), "the search is open")
    # All at once, so that no result is for a part of the words.
    browser.devtools("Input.insertText", text=words)
    return eventually(lambda: in_search(browser, "a"), "there are results")


def test_the_search_leads_to_a_page_and_nothing_comes_from_another_host(tmp_path, browser):
    with served(tmp_path, MANUAL) as site:
        browser.record_requests()
        browser.navigate(site)
        entries = [text.strip() for text in browser.texts(".md-nav--primary a.md-nav__link")]
        assert entries == ["Home", "All pages", "Work queues", "Security"]

        [result] = search(browser, "poisonous")
        assert "queues.html" in result
        browser.is_loaded = False
        browser.press(Keys.ENTER)
        while not browser.is_loaded:
            browser.receive()

        assert browser.texts("article p") == [
            "A Queue parks (Queue.swift) poisonous jobs. [a](b) is no link."
        ]
        assert browser.errors() == []
        assert [url for url in browser.requests if not url.startswith((site, "data:"))] == []


def test_the_search_lists_guides_before_decisions_internals_and_the_changelog(tmp_path, browser):
    # By relevance alone, their titles would put these before the guide that only mentions the word.
    others = ["CHANGELOG", "docs/decisions/0001-undo", "docs/internals/acts"]
    files = {f"{name}.md": "# Undo\n\nUndo is here.\n" for name in others}
    files["docs/operate/a-mention.md"] = "# Deleting\n\nYou can undo that.\n"
    files["docs/operate/the-guide.md"] = "# How to undo\n\nRun the command.\n"
    with served(tmp_path, MANUAL | files) as site:
        browser.navigate(site)
        found = [url.removeprefix(site).partition(".html")[0] for url in search(browser, "undo")]
    assert found[:2] == ["docs/operate/the-guide", "docs/operate/a-mention"]
    assert sorted(found[2:]) == others


def test_the_home_page_is_the_readme_with_its_picture(tmp_path, browser):
    # The other pages, to which it links, would take most of the time.
    readme = re.sub(r"(?<!!)\[([^]]+)\]\([^)]+\)", r"\1", (ROOT / "README.md").read_text())
    picture = "docs/use/console.png"
    (tmp_path / picture).parent.mkdir(parents=True)
    shutil.copy(ROOT / picture, tmp_path / picture)
    with served(tmp_path, MANUAL | {"README.md": readme}) as site:
        browser.navigate(site)
        assert browser.texts("article p")[0].startswith("Chronik is a Kafka-compatible")
        run, test, message, _ = browser.texts("article pre code")
        assert (run, test) == ("make run\n", "make test\n")
        assert "kcat " in message and "curl " in message
        order = """return [...document.querySelectorAll("article :is(h2, img)")]
            .map((one) => one.naturalWidth ? one.src : one.id)"""
        start = ["run-and-test", "send-a-message", site + picture, "why-chronik"]
        assert browser.run(order)[:4] == start
        browser.resize(PHONE)
        assert browser.overflowing() == []


def test_the_dashboard_and_the_alerts_can_be_downloaded_and_a_token_beside_them_cannot(
    tmp_path, browser
):
    names = [f"deploy/helm/chronik/files/{name}" for name in ("alerts.yaml", "dashboard.json")]
    files = {name: (ROOT / name).read_text() for name in names}
    page = " ".join(f"[file](../{name})" for name in names)
    manual = MANUAL | files | {"docs/monitoring.md": page, "deploy/admin-token": "secret"}
    with served(tmp_path, manual) as site:
        browser.navigate(site + "docs/monitoring.html")
        download = """return Promise.all([...document.querySelectorAll("article p a")]
            .map(async (link) => (await fetch(link.href)).text()))"""
        assert browser.run(download) == list(files.values())
    assert list((tmp_path / ".build/site").rglob("admin-token")) == []
