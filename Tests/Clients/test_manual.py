"""The manual's indexes and tables agree with each other and with the sources."""

import re

import pytest
from benchmarks import loads

from broker import ROOT
from manual import PAGES, rows


def source(name):
    [path] = [path for folder in ("Sources", "Tools") for path in (ROOT / folder).rglob(name)]
    return path.read_text()


def names_in(page, heading):
    """The code spans in the first column of a section's tables."""
    return sorted(name for row in rows(page, heading) for name in re.findall(r"`(.+?)`", row[0]))


def test_the_index_names_every_page_once():
    docs = ROOT / "docs"
    listed = [docs / re.search(r"\]\((.+)\)", row[0])[1] for row in rows("docs/README.md")]
    pages = set(docs.rglob("*.md")) - {docs / "README.md", *docs.glob("decisions/0*.md")}
    assert sorted(listed) == sorted(pages)


def test_pages_in_different_folders_have_different_names():
    """Examples are selected by the name of their page."""
    names = [page.name for page in PAGES if page.name != "README.md"]
    assert sorted(names) == sorted(set(names))


def test_the_index_lists_every_decision_by_its_title():
    folder = ROOT / "docs/decisions"
    listed = re.findall(r"^- \[(.+)\]\((.+)\)$", (folder / "README.md").read_text(), re.M)
    records = sorted(folder.glob("0*.md"))
    assert listed == [(path.read_text().split("\n")[0][2:], path.name) for path in records]


def test_the_tour_shows_every_claim_of_the_readme_and_names_no_other():
    readme = (ROOT / "README.md").read_text()
    bullets = readme.split("\n## Why Chronik\n")[1].split("\n## ")[0]
    claims = {
        re.sub(r"\[(.+?)\]\(.+?\)", r"\1", bold).rstrip(".,:")
        for bold in re.findall(r"^- \*\*(.+?)\*\*", bullets, re.M)
    }
    headings = set(re.findall(r"^#+ (.+)$", readme, re.M))
    named = {
        claim
        for path in ROOT.glob("Tests/*/test_*.py")
        for claim in re.findall(r'mark\.tour\(\s*"(.+?)"', path.read_text())
    }
    assert claims and claims - named == set()
    assert named - claims - headings == set()


BENCHMARKS = "docs/reference/benchmarks.md"


@pytest.mark.parametrize(("heading", "suite"), [("One broker", "users"), ("Bursts", "bursts")])
def test_the_benchmark_page_has_figures_for_every_load_of_a_suite(heading, suite):
    # The restart has a table of its own, with four columns.
    figures = [row for row in rows(BENCHMARKS, heading) if len(row) in (4, 11)]
    shown = [row[0] for row in figures if row[1] == "chronik"]
    assert shown == [load.name for load in loads.catalog("standalone") if load.suite == suite]


def test_the_benchmark_page_describes_every_load():
    offered = {(it.name, f"`{it.suite}`", f"{it.partitions:,}") for it in loads.catalog("cluster")}
    assert {tuple(row[:3]) for row in rows(BENCHMARKS, "Loads")} == offered


def test_the_readme_gives_the_benchmarks_shares_of_the_disk():
    performance = (ROOT / "README.md").read_text().split("\n## Performance\n")[1].split("\n## ")[0]
    shares = [
        row[4].split()[0]
        for heading in ("One broker", "Three nodes")
        for row in rows(BENCHMARKS, heading)
        if row[1] == "MB/s"
    ]
    shown = re.findall(r"\*\*(0\.\d\d)\*\*", performance)
    assert len(shares) == 3 and sorted(shown) == sorted(shares)


def test_the_tables_of_modules_have_every_library_module_in_its_area():
    areas = {}
    declaration = r'(?:module|publicModule)\(\s*"(\w+)",\s*in: \.(\w+)'
    for name, area in sorted(re.findall(declaration, (ROOT / "Package.swift").read_text())):
        areas.setdefault(area.title(), []).append(name)
    assert names_in("ARCHITECTURE.md", "Layers") == areas.pop("Node")
    shown = {link: sorted(names.split(", ")) for link, names in rows("ARCHITECTURE.md", "Areas")}
    folders = {area: "Tools" if area == "Simulation" else "Sources" for area in areas}
    assert shown == {f"[{area}]({folders[area]}/{area})": names for area, names in areas.items()}
    for area, names in areas.items():
        assert names_in("docs/internals/modules.md", area) == names


def test_the_page_of_topic_keys_has_every_key_and_says_which_have_no_effect():
    entries = source("TopicConfiguration.swift").split("        .init(\n")[1:]
    # The source names these by constants, and builds the keys of validation elsewhere.
    constants = {
        "acceptsDeadLetters": "errors.deadletterqueue.group.enable",
        "minInSyncReplicas": "min.insync.replicas",
        "PreferredRack.key": "preferred.leader.rack",
        "ReplicationPath.key": "replication.path",
        "SchemasTopic.key": "schema.registry.enable",
        "TopicWriteCaching.key": "write.caching",
        "UndoState.enableKey": "undo.enable",
        "uncleanElections": "unclean.leader.election.enable",
    }
    validation = [
        f"confluent.{part}.{name}"
        for part in ("key", "value")
        for name in ("schema.validation", "subject.name.strategy")
    ]
    of_tables = re.findall(r'ConfigurationKey\(\s*"(.+?)"', source("TableSettings.swift"))
    keys = {
        "Keys": [*validation, "confluent.schema.validation.context.name", *of_tables],
        "Keys without effect": [],
    }
    for entry in entries:
        name = entry.split(",")[0].strip(' "')
        name = constants.get(name, name)
        keys["Keys without effect" if re.search(r"support: \.?no", entry) else "Keys"].append(name)
    for heading, names in keys.items():
        assert names_in("docs/reference/topic-configuration.md", heading) == sorted(names)


@pytest.mark.parametrize(
    ("page", "heading", "file", "pattern"),
    [
        ("cluster-simulation.md", "Faults", "ClusterFaults.swift", r'\("([a-z-]+)", \.'),
        ("cluster-simulation.md", "Planted bugs", "PlantedClusterBug.swift", r'case \w+ = "(.+)"'),
        ("raft-simulation.md", "Faults", "Faults.swift", r'\("([a-z-]+)", \.'),
        ("raft-simulation.md", "Planted bugs", "PlantedBug.swift", r'case \w+ = "(.+)"'),
    ],
)
def test_the_simulation_pages_name_every_fault_and_planted_bug(page, heading, file, pattern):
    [path] = (ROOT / "docs").rglob(page)
    assert names_in(path, heading) == sorted(re.findall(pattern, source(file)))
