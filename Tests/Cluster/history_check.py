"""Runs `chronik-sim check`, with the rules of docs/internals/history-format.md, on a history."""

import base64
import json
import os
import pathlib
import subprocess
from collections import defaultdict
from dataclasses import dataclass

ROOT = pathlib.Path(__file__).resolve().parents[2]
SIM = os.environ.get("CHRONIK_SIM", ROOT / ".build/bin/chronik-sim")


@dataclass(frozen=True)
class Report:
    # One line each: the rule, a colon, and what broke it.
    violations: list
    summary: str

    @property
    def rules(self):
        return {violation.split(":")[0] for violation in self.violations}


@dataclass(frozen=True)
class Replica:
    node: int
    low: int
    high: int
    batches: list


def check(events):
    text = "".join(json.dumps(event) + "\n" for event in events)
    done = subprocess.run([SIM, "check", "-"], input=text, capture_output=True, text=True)
    lines = done.stdout.splitlines()
    assert lines and lines[-1].endswith(" violations"), done.stdout[-4_000:] + done.stderr
    assert done.returncode == (1 if lines[:-1] else 0), done.stderr
    return Report(lines[:-1], lines[-1])


def replicas(events):
    """The replicas that a history recorded, by topic and partition."""
    found = defaultdict(list)
    for event in events:
        if event["op"] == "replica":
            batches = [base64.b64decode(encoded) for encoded in event["batches"]]
            replica = Replica(event["node"], event["low"], event["high"], batches)
            found[event["topic"], event["partition"]].append(replica)
    return dict(found)
