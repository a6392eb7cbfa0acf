"""The manual's examples that need the simulator, or a cluster on fixed ports."""

import os
import pathlib
import re
import subprocess

import pytest

import manual
from broker import ENVIRONMENT, ROOT, SERVER
from waiting import SECONDS, eventually

SIM = os.environ.get("CHRONIK_SIM", ROOT / ".build/bin/chronik-sim")


@pytest.mark.parametrize("section", manual.sections(manual.SIMULATOR))
def test_the_examples_of_the_simulator_run(section, tmp_path):
    program = str(pathlib.Path(SIM).resolve())
    manual.run_section(section, tmp_path, {".build/release/chronik-sim": program})


@pytest.mark.parametrize("section", manual.sections(manual.CLUSTER))
def test_the_examples_of_a_cluster_run(section, tmp_path, needs_namespace):
    try:
        manual.run_section(section, tmp_path, {})
    finally:
        manual.stop_clusters(tmp_path)


def test_the_hints_of_make_run_work_with_the_broker_that_it_starts(tmp_path, needs_namespace):
    def shell(text, folder=tmp_path):
        return subprocess.check_output(
            [*manual.BASH, text], cwd=folder, env=ENVIRONMENT, text=True, timeout=SECONDS
        )

    *steps, start = shell("make --dry-run --no-print-directory run", ROOT).splitlines()
    printed = shell("\n".join(step for step in steps if step.startswith("echo ")))
    *writes, read = re.findall(r"^    (.+)$", printed, re.M)
    (tmp_path / ".build").mkdir()
    (tmp_path / ".build/bin").symlink_to(pathlib.Path(SERVER).resolve().parent)
    log = tmp_path / "log"
    broker = subprocess.Popen(
        [*manual.BASH, f"exec env {start} 2>{log}"], cwd=tmp_path, env=ENVIRONMENT
    )
    try:
        eventually(lambda: log.exists() and "ready for Kafka" in log.read_text(), "it is ready")
        shell("\n".join(writes))
        assert shell(read) == "hello\nhello\n"
    finally:
        broker.terminate()
        broker.wait(SECONDS)


def test_the_guides_need_only_the_programs_of_make_chronik():
    folders = [ROOT / "docs" / name for name in ("start", "use", "operate", "secure")]
    pages = [page for folder in folders for page in folder.glob("*.md")]
    assert len(pages) > 30
    other_build = re.compile(
        r"\.build/release|make (?:build|programs)\b|scripts/cluster|chronik-sim|^chronik-bench",
        re.M,
    )
    found = []
    for page in pages:
        spans = re.findall(r"(?<!`)`([^`\n]+ [^`\n]+)`", page.read_text())
        commands = [block.text for block in manual.blocks(page)] + spans
        found += [f"{page.name}: {text}" for text in commands if other_build.search(text)]
    assert found == []
