"""scripts/check-words, the lint of retired words in Swift."""

import subprocess

import pytest

from broker import ROOT


def check(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"import Bytes\n{text}\n")
    return subprocess.run([ROOT / "scripts/check-words", path], capture_output=True, text=True)


@pytest.mark.parametrize(
    "line, word, term",
    [
        ("let lastBeatTime = 0", "Beat", "heartbeat"),
        ("struct HTTPDoor {}", "Door", "listener"),
        ("// The disk has no room.", "room", "free space"),
        ('log.error("no answer")', "answer", "response"),
        (r'print("first\nproblem_count")', "problem", "error"),
    ],
)
def test_a_retired_word_is_refused_in_names_comments_and_strings(tmp_path, line, word, term):
    done = check(tmp_path / "Example.swift", line)
    assert done.returncode == 1
    assert f"Example.swift:2: '{word}' is a retired word" in done.stderr and term in done.stderr


def test_a_word_that_only_contains_a_retired_one_passes(tmp_path):
    done = check(tmp_path / "Example.swift", "let heartbeat = lifetime // The headroom.")
    assert (done.returncode, done.stderr) == (0, "")


def test_a_released_name_passes_only_where_it_is_listed(tmp_path):
    listed = tmp_path / "Node/RaftStatus.swift"
    assert check(listed, "var isHeard: Bool").returncode == 0
    assert check(listed, "var isHeard: Bool // It was heard.").returncode == 1
    assert check(tmp_path / "Node/Other.swift", "var isHeard: Bool").returncode == 1
