"""What the gates of any commit play."""

import os
import re
import subprocess

import pytest

import sizes
from broker import ROOT


def commands(target, seed):
    """What make would run for the target, with the shell's arithmetic done."""
    # The make that runs these tests must not pass on its options or its numbers of seeds.
    environment = {"PATH": os.environ["PATH"]}
    words = ["make", "--dry-run", "--assume-old=programs", target, f"COMMIT_SEED={seed}"]
    printed = subprocess.check_output(words, cwd=ROOT, env=environment, text=True)
    return subprocess.check_output(["sh", "-c", f"cat <<END\n{printed}END"], text=True)


@pytest.mark.parametrize("seed", [1, 2, 3, 4, 2**20 - 1, 2**28])
def test_a_commit_plays_thirty_fresh_seeds_and_each_scheduling(seed):
    assert "make test-all" in (ROOT / ".ci/run").read_text()
    assert "test-simulation" in commands("test-all", seed).split()
    pattern = r"chronik-sim (\w+) .*--seeds (\d+)-(\d+)"
    runs = re.findall(pattern, commands("test-simulation", seed))
    played = {kind: range(int(first), int(last) + 1) for kind, first, last in runs}
    assert set(played) == {"cluster", "link", "swarm"}
    assert sum(map(len, played.values())) >= 30
    for seeds in played.values():
        assert seeds[0] == seed
        # Scheduling.swift gives 2n and 2n + 1 different schedulings, and three seeds hold a pair.
        assert len(seeds) >= 3
        assert {each.bit_count() % 2 for each in seeds} == {0, 1}


def test_each_rotated_file_has_sizes_and_one_turn_in_a_period():
    for file in sizes.ROTATED:
        assert "sized(" in (ROOT / "Tests" / file).read_text()
        assert sum(sizes.is_full(file, seed) for seed in range(77, 77 + sizes.PERIOD)) == 1
    assert not any(sizes.is_full("Cluster/test_tiering.py", seed) for seed in range(sizes.PERIOD))


def test_a_size_follows_the_turn_of_the_file_that_asks(monkeypatch):
    asks = compile("sized('small', full='full')", ROOT / "Tests" / sizes.ROTATED[0], "eval")
    monkeypatch.delenv("TEST_SIZE", raising=False)
    for seed, expected in ((sizes.PERIOD, "full"), (1, "small")):
        monkeypatch.setenv("COMMIT_SEED", str(seed))
        assert eval(asks, {"sized": sizes.sized}) == expected
