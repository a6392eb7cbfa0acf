"""scripts/check-broker, the lint of bare times and durations, and of confined classes."""

import subprocess

from broker import ROOT

SOURCE = """\
final class Checked: @unchecked Sendable {
    // Unchecked: confined to its loop.
    final class Part: @unchecked Sendable {
        // Unchecked: confined to the same loop.
        var time: Int64 { clock.wallMilliseconds }
    }

    func change() { loop.preconditionInEventLoop() }
}
"""


def test_a_bare_time_and_a_confined_class_without_a_check_are_refused(tmp_path):
    path = tmp_path / "Example.swift"
    path.write_text(SOURCE)
    done = subprocess.run([ROOT / "scripts/check-broker", path], capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.splitlines() == [
        f"{path}:5: wallMilliseconds is a bare integer; read monotonic, uptime or wall",
        f"{path}:4: a confined type must call preconditionInEventLoop()",
    ]


def test_a_bare_duration_is_refused(tmp_path):
    path = tmp_path / "Example.swift"
    path.write_text(
        "let timeout = Int64.seconds(1)\n"
        "await loop.sleep(nanoseconds: pause)\n"
        "_ = loop.schedule(after: pause) {}\n"
        "await loop.sleep(for: Nanoseconds.seconds(1))\n"
    )
    done = subprocess.run([ROOT / "scripts/check-broker", path], capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.splitlines() == [
        f"{path}:{line}: a bare duration; use Nanoseconds, sleep(for:) or schedule(in:)"
        for line in (1, 2, 3)
    ]
