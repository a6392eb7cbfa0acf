"""Where the records of releases are kept, and the build that is held against them."""

import os
import pathlib

from broker import ROOT

FOLDER = pathlib.Path(__file__).resolve().parent / "releases"
RELEASES = sorted(path for path in FOLDER.glob("*") if path.is_dir())
# The programs other than the server, and the Swift modules.
QUICK_BUILD = pathlib.Path(os.environ.get("CHRONIK_QUICK_BUILD", ROOT / ".build/bin"))
SWIFT_BUILD = pathlib.Path(os.environ.get("CHRONIK_QUICK_BUILD", ROOT / ".build/quick/release"))


def recorded(release, name):
    lines = set((release / f"interfaces/{name}.txt").read_text().splitlines())
    assert lines
    return lines


def recorded_by_any(name):
    """The lines of all releases that have this interface, so that each is checked once."""
    releases = [path.parents[1] for path in FOLDER.glob(f"*/interfaces/{name}.txt")]
    assert releases
    return set().union(*(recorded(release, name) for release in releases))
