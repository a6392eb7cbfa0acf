"""Evaluates a shipped alert rule on the scrapes of real nodes, with promtool."""

import json
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.request

from broker import ROOT
from waiting import SECONDS, eventually

RULES = ROOT / "deploy/monitoring/alerts.yaml"
PROMTOOL = pathlib.Path(sys.executable).parent / "promtool"
SAMPLE = re.compile(r"^(\w+)(?:\{(.*)\})? (\S+)$", re.M)
# Longer than the `for` of any critical alert.
HELD_MINUTES = 20


def rules():
    """The text of each rule, by its alert's name."""
    return dict(part.split("\n", 1) for part in RULES.read_text().split("- alert: ")[1:])


class Alert:
    """An alert that is quiet at first. Prometheus sees each awaited state last for some minutes."""

    def __init__(self, name, *nodes):
        self.name, self.nodes = name, nodes
        self.words = set(re.findall(r"\w+", rules()[name].split("labels:")[0]))
        self.scrapes = []  # One per minute.
        self.wait_quiet()

    def wait_for_series(self):
        """For a rule that compares a counter of one node with its earlier values."""
        [node] = self.nodes
        self.scrapes.append(eventually(lambda: self.scrape(node)[1], "the rule has its series"))

    def wait_firing(self):
        self.wait(True, HELD_MINUTES)

    def wait_quiet(self, minutes=HELD_MINUTES):
        self.wait(False, minutes)

    def wait(self, should_fire, minutes):
        def reached():
            of_nodes = [self.scrape(node) for node in self.nodes]
            merged = {key: value for _, samples in of_nodes for key, value in samples.items()}
            scrapes = self.scrapes + [merged] * minutes
            # A node that cannot be scraped silences most alerts.
            counts = should_fire or all(is_up for is_up, _ in of_nodes)
            return counts and self.fires(scrapes) == should_fire and scrapes

        self.scrapes = eventually(reached, f"{self.name} {'fires' if should_fire else 'is quiet'}")

    def scrape(self, node):
        """Whether the node is up, and the samples that the rule uses."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{node.admin_address}/metrics", timeout=SECONDS) as response:
                is_up, text = True, response.read().decode()
        except OSError:
            is_up, text = False, ""
        return is_up, {
            f'{name}{{job="chronik",instance="{node.admin_address}",{labels}}}': value
            for name, labels, value in SAMPLE.findall(f"{text}\nup {is_up:d}")
            if name in self.words
        }

    def fires(self, scrapes):
        series = [
            {"series": key, "values": " ".join(scrape.get(key, "stale") for scrape in scrapes)}
            for key in sorted(set().union(*scrapes))
        ]
        # The test expects no sample, so it fails if the alert fires.
        query = {
            "expr": f'ALERTS{{alertname="{self.name}",alertstate="firing"}}',
            "eval_time": f"{len(scrapes) - 1}m",
        }
        test = {"interval": "1m", "input_series": series, "promql_expr_test": [query]}
        head = RULES.read_text().split("- alert: ")[0]
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            (folder / "rule").write_text(f"{head}- alert: {self.name}\n{rules()[self.name]}")
            (folder / "test").write_text(json.dumps({"rule_files": ["rule"], "tests": [test]}))
            done = subprocess.run(
                [PROMTOOL, "test", "rules", folder / "test"], capture_output=True, text=True
            )
        output = done.stdout + done.stderr
        assert done.returncode == 0 or 'got: {__name__="ALERTS"' in output, output
        return done.returncode != 0
