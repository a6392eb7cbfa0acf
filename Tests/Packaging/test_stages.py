"""scripts/stages, which runs the stages of the gates."""

import os
import re
import subprocess
import sys

from broker import ROOT

# The script prints whole seconds.
MAKEFILE = f"""
first second last:
\ttouch $@
broken:
\tfalse
busy:
\t{sys.executable} -c 'while __import__("time").process_time() < 1.1: sum(range(10_000))'
"""


def stages(folder, *targets):
    """The exit code, and the processor seconds and the result in each row of the summary."""
    (folder / "Makefile").write_text(MAKEFILE)
    # The make that runs these tests must not pass on its options.
    environment = {name: value for name, value in os.environ.items() if name != "MAKEFLAGS"}
    command = [ROOT / "scripts/stages", *targets]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    rows = re.findall(r"^(\S+) +\d+:\d\d +(\d+) processor s +(\w+)$", done.stdout, re.M)
    return done.returncode, {name: (int(seconds), result) for name, seconds, result in rows}


def test_the_first_failing_target_ends_the_run(tmp_path):
    code, rows = stages(tmp_path, "first", "broken second", "last")
    assert code == 1
    results = {name: result for name, (_, result) in rows.items()}
    assert results == {"first": "ok", "broken": "FAILED", "total": "FAILED"}
    assert sorted(path.name for path in tmp_path.iterdir()) == ["Makefile", "first"]


def test_processor_time_is_reported_for_the_stage_that_used_it(tmp_path):
    code, rows = stages(tmp_path, "busy", "last")
    assert code == 0
    assert rows["busy"][0] >= 1 and rows["total"][0] >= 1
    # Rounding may give a second to one stage, but none counts the time of those before it.
    assert rows["busy"][0] + rows["last"][0] <= rows["total"][0]
