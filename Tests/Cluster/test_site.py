"""scripts/build-site on a small manual. `make site` checks the links of the real one."""

import functools
import http.server
import subprocess
import sys
import threading

from broker import ROOT
from browser import Keys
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
        (folder / name).parent.mkdir(exist_ok=True)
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


def test_the_search_leads_to_a_page_and_nothing_comes_from_another_host(tmp_path, browser):
    done = build(tmp_path, MANUAL)
    assert done.returncode == 0, done.stderr
    files = functools.partial(
        http.server.SimpleHTTPRequestHandler, directory=tmp_path / ".build/site"
    )
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), files) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        site = f"http://127.0.0.1:{server.server_port}/"
        browser.record_requests()
        browser.navigate(site)
        entries = [text.strip() for text in browser.texts(".md-nav--primary a.md-nav__link")]
        assert entries == ["Home", "All pages", "Work queues", "Security"]

        # The search is in a shadow tree, and appears once its index has loaded.
        in_search = """return [...document.body.children].some((one) =>
            one.shadowRoot?.querySelector(arguments[0]))"""
        eventually(lambda: browser.run(in_search, "input"), "the search has loaded")
        browser.press("/")
        eventually(lambda: browser.run(in_search, "input:focus"), "the search is open")
        browser.press("poisonous")
        eventually(lambda: browser.run(in_search, "a[href*='queues.html']"), "there is a result")
        browser.is_loaded = False
        browser.press(Keys.ENTER)
        while not browser.is_loaded:
            browser.receive()

        assert browser.texts("article p") == [
            "A Queue parks (Queue.swift) poisonous jobs. [a](b) is no link."
        ]
        assert browser.errors() == []
        assert [url for url in browser.requests if not url.startswith((site, "data:"))] == []
        server.shutdown()
