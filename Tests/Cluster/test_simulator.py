"""The simulator's long runs, which take an optimized build a tenth of the time."""

import os
import re
import subprocess

import pytest

from history_check import SIM
from sizes import sized

SEEDS, SECONDS = sized((2, 1), full=(4, 2))
# An episode and the calm after it last at most 140 s. Named faults leave out optional workloads,
# and seed 2 draws a light load.
LONG_RUN = sized(["--seed", "2", "--seconds", "141", "--faults", "kills,power-cuts,partitions"],
                 full=["--seed", "15", "--seconds", "240"])


def simulate(*arguments, **variables):
    environment = {k: v for k, v in os.environ.items() if k != "SWIFT_DETERMINISTIC_HASHING"}
    result = subprocess.run([SIM, "cluster", *arguments], capture_output=True, text=True,
                            env=environment | variables)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.tour("Failures are tested")
def test_a_seed_is_the_same_run_in_every_process():
    def traces(*arguments, **variables):
        output = simulate("--seeds", f"1-{SEEDS}", "--seconds", str(SECONDS), "--tally",
                          *arguments, **variables)
        return re.findall(r"^\d+ [0-9a-f]+ *$", output, re.MULTILINE)

    first = traces()
    assert len(set(first)) == SEEDS
    # Swift's sets and dictionaries have another order in every process, unless this is set.
    assert traces(SWIFT_DETERMINISTIC_HASHING="1") == first
    assert traces("--processes", "3") == first


def test_a_long_run_is_the_same_twice_and_has_faults_more_than_once():
    pattern = r"(\d+) fault episodes; (\d+) responses.* trace ([0-9a-f]+)"
    first, second = (
        re.search(pattern, simulate(*LONG_RUN), re.DOTALL).groups()
        for _ in range(2)
    )
    assert first == second
    assert int(first[0]) > 1 and int(first[1]) > 0


def test_a_failed_run_ends_with_a_command_that_names_its_build():
    def last_line(*arguments):
        result = subprocess.run([SIM, *arguments], capture_output=True, text=True)
        assert result.returncode == 1, result.stdout + result.stderr
        return result.stdout.splitlines()[-1]

    line = last_line("cluster", "--seed", "31", "--endless", "--seconds", "10", "--nodes", "1",
                     "--faults", "blackouts", "--plant", "lying-sync")
    command, _, build = line.partition("  # in the ")
    assert build.startswith("release build" if "/.build/release/" in str(SIM) else "quick build")
    assert last_line(*command.split()[1:]) == line
