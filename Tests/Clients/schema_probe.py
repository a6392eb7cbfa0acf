"""Drives the Schemas module through schema-probe, whose source describes the requests."""

import json
import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROBE = os.environ.get("CHRONIK_SCHEMA_PROBE", str(ROOT / ".build/bin/schema-probe"))


def schema(kind, text, references=None):
    """`references` maps names to other results of this function."""
    named = [{"name": name, "schema": other} for name, other in (references or {}).items()]
    return {"type": kind, "text": text, "references": named}


def ask(requests):
    """One response for each request."""
    lines = "".join(json.dumps(request) + "\n" for request in requests)
    done = subprocess.run(
        [PROBE], input=lines.encode(), stdout=subprocess.PIPE, timeout=300, check=True
    )
    responses = [json.loads(line) for line in done.stdout.splitlines()]
    assert len(responses) == len(requests)
    return responses
