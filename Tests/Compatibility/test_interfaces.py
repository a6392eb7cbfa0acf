"""What each release offered is still offered. Additions pass; removals and changes fail."""

import re
import subprocess

import pytest

import command_lines
import operated
import served
import swift_api
from releases import RELEASES, recorded, recorded_by_any

each_release = pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with served.used_cluster(tmp_path_factory.mktemp("served")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def declarations():
    return swift_api.observe()


def test_the_releases_are_recorded():
    assert {"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"} <= {release.name for release in RELEASES}


def test_settings():
    assert sorted(command_lines.broken_settings(recorded_by_any("settings"))) == []


def test_flags():
    assert sorted(command_lines.broken_flags(recorded_by_any("flags"))) == []


@pytest.mark.parametrize("name", served.OBSERVERS)
def test_what_nodes_serve(name, cluster):
    observed = served.OBSERVERS[name](cluster)
    for release in RELEASES:
        assert sorted(recorded(release, name) - observed) == [], release.name


@each_release
def test_swift_api(release, declarations):
    assert sorted(swift_api.breaks(recorded(release, "swift-api"), declarations)) == []


def test_the_command_and_the_described_routes(tmp_path):
    # Release 0.1.0 had neither.
    gone = [
        f"{release.name} {name}: {line}"
        for name, observed in operated.observe(tmp_path).items()
        for release in RELEASES[1:]
        for line in sorted(recorded(release, name) - observed)
        # A list of words may open up to any string.
        if line.split(" = ")[0] + " string" not in observed
    ]
    assert gone == []


# Each check can fail


@pytest.mark.parametrize(
    "line",
    [
        'standalone set gone.key=x -> data.dir = "x"',
        'standalone flag --gone-flag=x -> data.dir = "x"',
        'standalone variable CHRONIK_GONE=x -> data.dir = "x"',
        'standalone variable IGNORED=x -> data.dir = "x"',
        'standalone file gone.key=x -> data.dir = "x"',
        'standalone set wal.profile=gone -> wal.profile = "gone"',
        "standalone default -> num.partitions = 2",
    ],
)
def test_a_setting_that_is_gone_or_changed_is_noticed(line):
    sound = "standalone set num.partitions=3 -> num.partitions = 3"
    [broken] = command_lines.broken_settings({line, sound})
    assert broken.startswith(line)


@pytest.mark.parametrize(
    "line",
    [
        "chronik-server standalone --gone",
        "chronik-server standalone --config-checks",
        "chronik-server gone --config-check",
        "chronik-bench produce --gone",
        "chronik-bench produce --core",
        "chronik-bench gone --json",
        "chronik-sim groups --nodes",
        "chronik-sim gone --help",
        "chronik-sim gone",
        "chronik-server standalone -x",
        "kafka-codegen - --gone",
    ],
)
def test_a_flag_or_command_that_is_gone_is_noticed(line):
    assert command_lines.broken_flags({line}) == {line}


def test_the_flags_to_record_are_read_from_the_help():
    general = {"--help", "-h", "--version", "-V", "--generate"}
    assert command_lines.flags_in_help("chronik-sim", "raft") == general
    own = command_lines.flags_in_help("chronik-server", "standalone") - general
    assert own == {"--config", "--set", "--config-check", "--config-reference"}


def test_what_a_node_does_not_serve_is_not_observed(cluster):
    assert not served.is_served(cluster.node(1), "/chronik.raft.RaftService/Gone")
    apis = served.kafka_apis(cluster)
    assert "key 18 version 00" in apis and "key 18 version 99" not in apis
    metrics = served.metrics_of(cluster)
    assert "chronik_topics gauge" in metrics and "chronik_topics counter" not in metrics
    assert "chronik_topics by topic" not in metrics


@pytest.mark.parametrize("changed", [{"a": [{}]}, {"a": [{"b": "1"}]}, {"a": {"b": 1}}, {"c": 1}])
def test_a_field_of_a_route_that_is_gone_or_changed_is_noticed(changed):
    assert served.json_fields({"a": [{"b": 1}]}) - served.json_fields(changed)


SAMPLE = """
public protocol Machine { func apply() }
public struct Entry: Equatable { public var term: Int; public func size() -> Int { 0 } }
"""
# Old text, new text, and whether that breaks the API.
CHANGES = [
    ("public func size", "func size", True),
    ("-> Int", "throws -> Int", True),
    ("public var", "public private(set) var", True),
    (": Equatable", "", True),
    ("func apply() }", "func apply(); func reset() }", True),
    ("func apply() }", "func apply(); func f() }\nextension Machine { public func f() {} }", False),
    ("public func size", "public func added() {}; public func size", False),
]


@pytest.fixture(scope="module")
def compiled(tmp_path_factory):
    """The declarations of each variant of the sample; one module has all, with numbered types."""
    sources = [SAMPLE, *(SAMPLE.replace(old, new) for old, new, _ in CHANGES)]
    folder = tmp_path_factory.mktemp("module")
    numbered = [re.sub("Machine|Entry", rf"\g<0>_{n}_", text) for n, text in enumerate(sources)]
    (folder / "Sample.swift").write_text("".join(numbered))
    command = ["swiftc", "-emit-module", "-module-name", "Sample", "Sample.swift"]
    subprocess.run(command, cwd=folder, check=True)
    lines = swift_api.declarations("Sample", swift_api.symbol_graphs("Sample", folder, []))
    return {
        source: {line.replace(f"_{n}_", "") for line in lines if f"_{n}_" in line}
        for n, source in enumerate(sources)
    }


@pytest.mark.parametrize("old, new, is_break", CHANGES)
def test_a_change_of_the_swift_api_is_judged(compiled, old, new, is_break):
    assert old in SAMPLE
    assert bool(swift_api.breaks(compiled[SAMPLE], compiled[SAMPLE.replace(old, new)])) == is_break
