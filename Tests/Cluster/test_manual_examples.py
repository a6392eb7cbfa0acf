"""The manual's examples that need the simulator, or a cluster on fixed ports."""

import os
import pathlib
import subprocess

import pytest

import manual
from broker import ENVIRONMENT, ROOT, SERVER

SIM = os.environ.get("CHRONIK_SIM", ROOT / ".build/debug/chronik-sim")


@pytest.mark.parametrize("section", manual.sections(manual.SIMULATOR))
def test_the_examples_of_the_simulator_run(section, tmp_path):
    program = str(pathlib.Path(SIM).resolve())
    manual.run_section(section, tmp_path, {".build/release/chronik-sim": program})


@pytest.mark.parametrize("section", manual.sections(manual.CLUSTER))
def test_the_examples_of_a_cluster_run(section, tmp_path, needs_namespace):
    environment = ENVIRONMENT | {
        "CLUSTER_DATA": str(tmp_path / "data"),
        "CHRONIK_SERVER": str(pathlib.Path(SERVER).resolve()),
    }
    try:
        manual.run_section(section, tmp_path, {}, environment)
    finally:
        stop = [ROOT / "scripts/cluster", "stop"]
        subprocess.run(stop, env=environment, check=True, timeout=manual.BLOCK_SECONDS)
