"""The lint that stands in for the compiler's check of an encoder's cases."""

import pathlib
import subprocess

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/check-layouts"
ENUM = """\
package struct Outer {
    package enum Command {
        case start, stop
        case move(to: Int32, after: Int64)
    }
}
"""
CASES = {
    "start": "Case(0, .start),",
    "stop": "Case(1, .stop),",
    "move": "Case(2, Self.move) { if case .move(let to, let at) = $0 { (to, at) } else { nil } },",
}


def check(folder, cases):
    module = folder / "Area/Module"
    module.mkdir(parents=True, exist_ok=True)
    (module / "Command.swift").write_text(ENUM)
    (module / "Coding.swift").write_text(
        "extension Outer.Command: BinaryCodable {\n"
        f"    static let layout = Layout<Self>(cases: [{' '.join(CASES[c] for c in cases)}])\n"
        "}\n"
    )
    return subprocess.run([SCRIPT, folder], capture_output=True, text=True, check=False)


def test_a_layout_with_every_case_passes(tmp_path):
    assert check(tmp_path, CASES).returncode == 0


def test_each_missing_case_is_named(tmp_path):
    for missing in CASES:
        result = check(tmp_path, CASES.keys() - {missing})
        assert result.returncode == 1
        assert result.stderr.strip().endswith(f"Outer.Command has no Case for .{missing}")
