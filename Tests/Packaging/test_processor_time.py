"""Tests/processor_time.py, which counts the processor time of each test."""

import subprocess
import sys

from processor_time import seconds_of

WORK = 0.2
# Each of the two figures in a process's time is cut to a clock tick.
COUNTED = WORK - 0.03
CHILD = f"""
import sys, time
while time.process_time() < {WORK}:
    sum(range(10_000))
print("worked", flush=True)
sys.stdin.readline()
"""
# The shell does no work itself, and outlives its child.
PARENT = ["sh", "-c", '"$0" -c "$1"; echo ended; read line', sys.executable, CHILD]


def test_a_child_counts_while_it_runs_and_after_it_has_ended():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(PARENT, text=True, **pipes) as parent:
        assert parent.stdout.readline() == "worked\n"
        running = seconds_of(parent.pid)
        print(file=parent.stdin, flush=True)
        assert parent.stdout.readline() == "ended\n"
        ended = seconds_of(parent.pid)
    assert COUNTED <= running <= ended < 2 * running


def test_a_process_that_is_gone_counts_nothing():
    with subprocess.Popen(["true"]) as process:
        pass
    assert seconds_of(process.pid) == 0
