"""The manual's examples that need the simulator, or a cluster on fixed ports."""

import os
import pathlib
import subprocess

import pytest

import manual
from broker import ENVIRONMENT, ROOT, SERVER

SIM = os.environ.get("CHRONIK_SIM", ROOT / ".build/bin/chronik-sim")


@pytest.mark.parametrize("section", manual.sections(manual.SIMULATOR))
def test_the_examples_of_the_simulator_run(section, tmp_path):
    program = str(pathlib.Path(SIM).resolve())
    manual.run_section(section, tmp_path, {".build/release/chronik-sim": program})


@pytest.mark.parametrize("section", manual.sections(manual.CLUSTER))
def test_the_examples_of_a_cluster_run(section, tmp_path, needs_namespace):
    (tmp_path / ".build/release").mkdir(parents=True)
    (tmp_path / ".build/release/chronik-server").symlink_to(pathlib.Path(SERVER).resolve())
    try:
        manual.run_section(section, tmp_path, {})
    finally:
        stop = [tmp_path / "scripts/cluster", "stop"]
        subprocess.run(stop, env=ENVIRONMENT, check=True, timeout=manual.BLOCK_SECONDS)
