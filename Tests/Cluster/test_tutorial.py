"""Follows the tutorial as its reader does: in two terminals, with the default ports."""

import contextlib
import os
import pathlib
import re
import select
import signal
import subprocess
import time

import pytest

import manual
from broker import ROOT, SERVER
from command import ISOLATED
from waiting import SECONDS, eventually

PAGE = ROOT / "docs/start/tutorial.md"
# These commands show a state that the cluster reaches by itself, so a reader would repeat them.
REPEATED = ("chronik topic describe ", "chronik cluster health")
VARYING = {
    r"\S*/chronik-dev-\w+": "DATA-DIR",
    r"(?m)^( +\d) +\d+(?= +127\.0\.0\.1:)": r"\1 PID",
    r"(?m)^(METADATA-LEADER +)[123]$": r"\1NODE",
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ": "TIME",
}
PARTITION = re.compile(r" +\d +(\d) +\d+ +([\d,]+) +([\d,]+) (.+)")


class Terminal:
    """A shell command in the foreground of a terminal of its own."""

    def __init__(self, command, folder):
        self.keyboard, device = os.openpty()
        self.received = b""
        self.process = subprocess.Popen(
            ["setsid", "--ctty", "bash", "-euo", "pipefail", "-c", command],
            stdin=device, stdout=device, stderr=device, cwd=folder,
            env=ISOLATED | {"TERM": "dumb", "TMPDIR": str(folder)},
        )
        os.close(device)

    def read(self, until=None):
        """What it shows once it has printed this text, or else once the command has ended."""
        deadline = time.monotonic() + 2 * SECONDS
        output = select.poll()
        output.register(self.keyboard, select.POLLIN)
        while until is None or until.encode() not in self.received:
            left = max(0, deadline - time.monotonic())
            assert output.poll(left * 1_000), self.received
            try:
                self.received += os.read(self.keyboard, 4096)
            except OSError:  # The command has closed the terminal.
                assert until is None, self.received
                self.process.wait(SECONDS)
                break
        # A line of progress is overwritten by what follows it.
        lines = self.received.decode().replace("\x1b[K", "").split("\r\n")
        return "\n".join(line.rpartition("\r")[2] for line in lines)

    def press(self, key):
        os.write(self.keyboard, key.encode())

    def close(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait(SECONDS)
        os.close(self.keyboard)


def comparable(output):
    """The lines of an output, without what differs between two correct runs.

    Any node may be the preferred leader of a partition, so the partitions are ordered by that node.
    Either of the others may replace it.
    """
    for pattern, replacement in VARYING.items():
        output = re.sub(pattern, replacement, output)
    lines, partitions = [], []
    for line in output.splitlines():
        if row := PARTITION.fullmatch(line):
            leader, replicas, in_sync = row[1], row[2].split(","), row[3].split(",")
            state = [leader == replicas[0], leader in in_sync, sorted(replicas), sorted(in_sync)]
            partitions.append([replicas[0], *state, row[4].split()])
        else:
            lines.append(line.split())
    return lines + sorted(partitions)


def steps():
    """Each block of commands, with the output that the page shows for it."""
    blocks = [block for block in manual.blocks(PAGE) if block.is_run]
    assert [block.language for block in blocks] == ["sh", "text"] * (len(blocks) // 2)
    return list(zip(blocks[::2], blocks[1::2], strict=True))


def check(command, shown, folder):
    def prints_what_is_shown():
        with contextlib.closing(Terminal(command, folder)) as terminal:
            printed = terminal.read()
        # The last output appears in the report of a failure.
        print(f"$ {command}{printed}")
        code = 1 if re.search(r"HEALTHY +no", shown.text) else 0
        return (terminal.process.returncode, comparable(printed)) == (code, comparable(shown.text))

    if command.splitlines()[-1].startswith(REPEATED):
        eventually(prints_what_is_shown, f"the output of {shown.place}")
    else:
        assert prints_what_is_shown(), f"{shown.place} shows something else"


def test_the_tutorial_prints_what_it_shows(tmp_path, needs_namespace):
    (tmp_path / ".build").mkdir()
    (tmp_path / ".build/bin").symlink_to(pathlib.Path(SERVER).resolve().parent)
    (start, summary), *others = steps()
    with contextlib.closing(Terminal(start.text, tmp_path)) as first:
        printed = first.read(until="its data.\r\n")
        assert comparable(printed) == comparable(summary.text)
        pid = re.search(r"^ +2 +(\d+) ", printed, re.M)[1]
        exports = ""
        for commands, shown in others:
            if commands.text == "chronik cluster health --wait 1m\n":
                first.read(until="Enter starts it again")
                first.press("\n")
            check(exports + commands.text.replace("PID", pid), shown, tmp_path)
            exports += "".join(re.findall(r"^export .+\n", commands.text, re.M))
        first.press("\x03")
        first.read()
        assert first.process.returncode == 0
    assert list(tmp_path.glob("chronik-dev-*")) == []


@pytest.mark.parametrize(
    ("row", "is_same"),
    [
        ("  0  1  9  2,3,1  3,1  0  2  150 B", True),
        ("  2  2  5  2,1,3  1,3  0  2  150 B", False),  # The killed node still leads.
        ("  2  3  5  2,1,3  2,1,3  0  2  150 B", False),  # It is still in sync.
        ("  2  3  5  2,1,3  1,3  0  1  150 B", False),  # A record is missing.
    ],
)
def test_only_the_choice_of_leaders_may_differ(row, is_same):
    assert (comparable(row) == comparable("  2  3  5  2,1,3  1,3  0  2  150 B")) == is_same
