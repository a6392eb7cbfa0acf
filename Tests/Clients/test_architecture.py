"""ARCHITECTURE.md stays a map, and the page of invariants names checks that exist."""

import itertools
import re

from broker import ROOT
from manual import rows

INVARIANTS = ROOT / "docs/internals/invariants.md"
RULES = rows(INVARIANTS)


def test_the_architecture_is_a_map_of_at_most_14_000_bytes():
    assert (ROOT / "ARCHITECTURE.md").stat().st_size <= 14_000


def test_the_rules_are_numbered_within_their_groups():
    groups = re.findall(r"^### (\d+)\. ", INVARIANTS.read_text(), re.M)
    assert groups and sorted(map(int, groups)) == list(range(1, len(groups) + 1))
    numbers = [row[0].split(".") for row in RULES]
    found = [
        (group, [int(rule) for _, rule in run])
        for group, run in itertools.groupby(numbers, key=lambda number: number[0])
    ]
    assert [group for group, _ in found] == groups
    for group, rules in found:
        assert rules == list(range(1, len(rules) + 1)), group


def test_the_functions_that_assert_a_rule_have_a_precondition():
    links = [link for row in RULES for link in row[2].split(", ") if link]
    assert links
    for link in links:
        name, path = re.fullmatch(r"\[`\w+\.(\w+)`\]\((.+)\)", link).groups()
        # From the function's head to the brace that closes it.
        function = rf"^( +)(?:\w+ )*(?:func {name}|(?={name}\()init)[(<].*?^\1\}}"
        bodies = re.finditer(function, (INVARIANTS.parent / path).read_text(), re.M | re.S)
        assert any("precondition" in body[0] for body in bodies), f"{name} in {path}"


def test_each_rule_names_tests_that_exist_or_says_that_it_has_none():
    [planted] = (ROOT / "Tools").rglob("PlantedClusterBug.swift")
    for number, _, _, cell in RULES:
        tests = re.findall(r"\[(.+?)\]\((.+?)\)", cell)
        bugs = re.findall(r"the planted bug `(.+?)`", cell)
        assert tests or bugs or cell == "no test", number
        for name, path in tests:
            place = INVARIANTS.parent / path
            head = f"def {name}(" if place.suffix == ".py" else f"func `{name}`("
            assert place.is_dir() or head in place.read_text(), f"{number}: {name} in {path}"
        for bug in bugs:
            assert f'"{bug}"' in planted.read_text(), f"{number}: {bug}"
