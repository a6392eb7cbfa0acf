"""The files of a release page."""

import json
import pathlib
import re
import shutil
import subprocess
import tarfile

import pytest
from installed import run
from release_notes import for_release_page, section
from test_chart import HELM

from broker import ROOT, SERVER

PROGRAMS = pathlib.Path(SERVER).parent
CHANGELOG = """# Changelog

## 1.10.0 - 2030-01-02

[Upgrade](docs/up.md#steps) one node
at a time, as [Kafka](https://kafka.apache.org) does.

- One
  item.
- Another.

```sh
first
second
```

## 1.1.0 - Unreleased

Older.
"""


def test_the_notes_are_the_versions_section_with_whole_lines_and_links_that_work():
    date, text = section(CHANGELOG, "1.10.0")
    assert date == "2030-01-02"
    assert for_release_page(text, "https://example.com/blob/1") == (
        "[Upgrade](https://example.com/blob/1/docs/up.md#steps) one node at a time,"
        " as [Kafka](https://kafka.apache.org) does.\n\n- One item.\n- Another.\n\n"
        "```sh\nfirst\nsecond\n```")
    assert for_release_page(text, None).startswith("Upgrade one node at a time, as [Kafka](")
    assert section(CHANGELOG, "1.1.0") == ("Unreleased", "Older.")
    assert section(CHANGELOG, "1.1.1") is None


def test_programs_of_another_version_than_the_charts_are_refused(tmp_path):
    for name in ["chronik", "chronik-server"]:
        (tmp_path / name).write_text(f"#!/bin/sh\necho {name} 99.0.0\n")
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([ROOT / "scripts/release", tmp_path / "dist", tmp_path],
                          capture_output=True, text=True)
    assert done.returncode == 1 and "chronik is 99.0.0" in done.stderr
    assert not (tmp_path / "dist").exists()


@pytest.fixture(scope="module")
def version():
    return re.search(r"\d+\.\d+\.\d+", run(SERVER, "--version"))[0]


@pytest.fixture(scope="module")
def release(tmp_path_factory, version):
    folder = tmp_path_factory.mktemp("dist") / f"release-{version}"
    folder.mkdir()
    (folder / "of-an-earlier-run.deb").touch()
    run(ROOT / "scripts/release", folder.parent, PROGRAMS)
    return folder


@pytest.mark.install
def test_each_file_has_its_checksum_and_a_row_in_the_notes(release, version):
    checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=release)
    machine = run("dpkg", "--print-architecture").strip()
    files = {f"chronik_{version}_{machine}.deb", f"chronik-{version}-linux-{machine}.tar.gz",
             f"chronik-{version}-image-{machine}.tar", f"chronik-{version}.tgz",
             f"chronik-{version}-linux-{machine}.cdx.json"}
    assert set(re.findall(r"(.*): OK", checked)) == files | {"NOTES.md"}
    assert {path.name for path in release.iterdir()} == files | {"NOTES.md", "SHA256SUMS"}
    notes = (release / "NOTES.md").read_text()
    assert set(re.findall(r"^\| `(chronik\S+)` \|", notes, re.MULTILINE)) == files
    assert run("git", "-C", ROOT, "rev-parse", "HEAD").strip() in notes
    assert "### Features" in notes and "](docs/" not in notes


@pytest.mark.install
def test_the_packaged_chart_renders_as_its_folder_does(release, version):
    rendered = [run(HELM, "template", "chronik", chart, "--set",
                    "image.repository=example.com/chronik,monitoring.alerts=true")
                for chart in [release / f"chronik-{version}.tgz", ROOT / "deploy/helm/chronik"]]
    assert rendered[0] == rendered[1] and "kind: PrometheusRule" in rendered[0]


@pytest.mark.install
def test_the_list_has_the_package_of_every_library_in_the_image(release, tmp_path):
    (bill,), (image,) = release.glob("*.cdx.json"), release.glob("*-image-*.tar")
    places = {found["name"]: found["properties"][0]["value"]
              for found in json.loads(bill.read_text())["components"]}
    assert places.pop("swift-runtime") == places["libuv1"] == "package, tarball, image"
    assert places["libc6"] == "image"
    shutil.unpack_archive(image, tmp_path)
    (layer,) = json.loads((tmp_path / "manifest.json").read_text())[0]["Layers"]
    with tarfile.open(tmp_path / layer) as root:
        libraries = {pathlib.Path(name).name for name in root.getnames() if ".so" in name}
    listed = {pathlib.Path(name).name for name in run("dpkg-query", "-L", *places).split()}
    assert len(libraries) > 20 and libraries <= listed
