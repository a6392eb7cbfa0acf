"""The Debian package, the tarball and the systemd unit, away from the checkout."""

import json
import platform
import re
import shlex
import socket
import subprocess
import urllib.request

import pytest
from installed import pass_a_first_message, run, running, serving
from pyiceberg.catalog import load_catalog

import tables
from broker import ROOT
from ports import free_address
from waiting import eventually

PROGRAMS = ["chronik", "chronik-server", "chronik-bench"]
UNIT = "lib/systemd/system/chronik.service"
SYSTEM = re.compile(r"ld-linux.*|lib(c|m|resolv|stdc\+\+|gcc_s|z)\.so\.\d|lib(ssl|crypto)\.so\.3")
# Those of glibc 2.34, GCC 11, zlib 1.2.11 and OpenSSL 3.0, as RHEL 9 has them.
NEWEST_VERSIONS = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (11, 0),
                   "ZLIB": (1, 2, 9), "OPENSSL": (3, 0, 0)}


@pytest.fixture(scope="module")
def root(dist, tmp_path_factory):
    folder = tmp_path_factory.mktemp("root")
    run("dpkg-deb", "--extract", dist[0], folder)
    return folder


@pytest.fixture(scope="module")
def binaries(root):
    return [path for path in root.rglob("*")
            if path.is_file() and path.read_bytes().startswith(b"\x7fELF")]


def test_the_package_passes_a_first_message_with_the_command_alone(root, tmp_path):
    pass_a_first_message(root / "usr", tmp_path)


def test_the_package_serves_kafka_http_and_a_table(root, tmp_path):
    http = free_address()
    with serving(root / "usr", tmp_path, "--http-port", http.split(":")[1]) as place:
        kcat = ["kcat", "-b", place["env"]["CHRONIK_BROKERS"], "-t", "clicks"]
        run(*kcat, "-P", input="by Kafka\n")
        body = json.dumps({"records": [{"value": "by HTTP"}]}).encode()
        headers = {"Content-Type": "application/vnd.kafka.string.v2+json"}
        request = urllib.request.Request(f"http://{http}/topics/clicks", body, headers)
        urllib.request.urlopen(request, timeout=30).close()
        assert run(*kcat, "-C", "-e", "-q") == "by Kafka\nby HTTP\n"

        run("chronik", "config", "set", "--topic", "clicks", "iceberg.mode=key_value", **place)
        catalog = load_catalog("chronik", type="rest", uri=f"http://{http}/iceberg")
        eventually(lambda: catalog.table_exists("chronik.clicks"), "the catalog has the table")
        rows = tables.wait_for_rows(lambda: catalog.load_table("chronik.clicks"), 2)
        assert [row["kafka_value"] for row in rows] == [b"by Kafka", b"by HTTP"]


def test_the_tarball_has_the_same_programs_and_a_unit_for_its_place(dist, root, tmp_path):
    run("tar", "-xzf", dist[1], "-C", tmp_path, "--strip-components=1")
    for folder in ["bin", "lib/chronik", "share/chronik"]:
        run("diff", "--recursive", tmp_path / folder, root / "usr" / folder)
    assert 'ExecStart="/usr/local/bin/chronik-server"' in (tmp_path / UNIT).read_text()


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_program_is_stripped_and_has_its_manual_page_and_completion(root, program):
    assert ".symtab" not in run("readelf", "--sections", root / "usr/bin" / program)
    page = run("zcat", root / f"usr/share/man/man1/{program}.1.gz")
    rendered = subprocess.run(["groff", "-man", "-ww", "-Tutf8", "-k", "-P-cbou"], input=page,
                              capture_output=True, text=True, check=True)
    assert rendered.stderr == "" and "--help" in rendered.stdout
    run("bash", "-n", root / "usr/share/bash-completion/completions" / program)


def test_the_package_has_the_guides_and_the_manual_page_has_examples(root):
    guide = root / "usr/share/doc/chronik/guides/secure/security.md"
    assert "chronik user create" in guide.read_text()
    assert (guide.parents[1] / "concepts/commit.svg").exists()
    assert "chronik produce greetings" in run("zcat", root / "usr/share/man/man1/chronik.1.gz")


def test_every_library_that_is_linked_or_loaded_is_carried_or_everywhere(dist, root, binaries):
    needed = set(re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", *binaries)))
    for program in PROGRAMS:
        # The names given to dlopen are strings in the file.
        content = (root / "usr/bin" / program).read_bytes()
        needed |= set(map(bytes.decode, re.findall(rb"\0(lib[\w+-]+\.so[.\d]+)(?=\0)", content)))
        for name, path in re.findall(r"(\S+) => (\S+)", run("ldd", root / "usr/bin" / program)):
            assert SYSTEM.fullmatch(name) or path.startswith(str(root))
    assert {"libuv.so.1", "libcurl.so.4", "libgrpc.so.29"} <= needed
    carried = {path.name for path in (root / "usr/lib/chronik").iterdir()}
    assert carried == {name for name in needed if not SYSTEM.fullmatch(name)}
    depends = run("dpkg-deb", "--field", dist[0], "Depends")
    assert {entry.split()[0] for entry in depends.split(",")} == {
        "libc6", "libgcc-s1", "libstdc++6", "libssl3", "zlib1g", "adduser"}


@pytest.mark.skipif(platform.libc_ver()[1] > "2.36", reason="releases are built on Debian 12")
def test_no_file_needs_a_newer_system_than_promised(dist, binaries):
    seen, too_new = set(), []
    for path in binaries:
        for entry in run("readelf", "--version-info", path).split(" File: ")[1:]:
            if not SYSTEM.fullmatch(entry.split()[0]):
                continue
            for version in re.findall(r"Name: (\S+) +Flags", entry):
                family, number = version.split("_", 1)
                seen.add(family)
                if tuple(map(int, number.split("."))) > NEWEST_VERSIONS[family]:
                    too_new.append((path.name, version))
    assert too_new == [] and seen >= {"GLIBC", "GLIBCXX", "OPENSSL"}
    assert "libc6 (>= 2.34)" in run("dpkg-deb", "--field", dist[0], "Depends")


def test_every_carried_library_has_its_licence(root):
    licences = root / "usr/share/chronik/licences"
    packages = [path.stem for path in licences.glob("*.copyright")]
    files = run("dpkg-query", "--listfiles", *packages)
    for library in (root / "usr/lib/chronik").iterdir():
        assert f"/{library.name}\n" in files
    for compiled_in in ["libexpat1-dev expat=", "libprotobuf-dev protobuf="]:
        assert compiled_in in (licences / "SOURCES").read_text()


def test_systemd_accepts_the_unit_and_finds_it_hardened(root, tmp_path):
    unit = tmp_path / "chronik.service"
    unit.write_text((root / UNIT).read_text().replace("/usr/bin/", f"{root}/usr/bin/"))
    verified = subprocess.run(["systemd-analyze", "verify", "--man=no", unit],
                              capture_output=True, text=True)
    assert verified.returncode == 0 and "chronik" not in verified.stderr, verified.stderr
    # Exposure runs from 0 to 100; a network service cannot reach 0.
    run("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


@pytest.mark.parametrize("abstract", [False, True])
def test_the_units_command_notifies_systemd(root, tmp_path, abstract):
    (line,) = re.findall(r"^ExecStart=(.*)", (root / UNIT).read_text(), re.MULTILINE)
    command = [f"{root}{word}" if word[0] == "/" else word for word in shlex.split(line)]
    address = free_address()
    path = f"@chronik-{address}" if abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path.replace("@", "\0"))
        manager.settimeout(30)
        places = ["--data-dir", tmp_path / "data", "--listen-addr", address, "--admin-addr", "none"]
        with running([*command, *places], env={"NOTIFY_SOCKET": path}):
            assert manager.recv(1000).startswith(b"STATUS=starting")
            assert manager.recv(1000).startswith(b"READY=1\n")
            host, port = address.split(":")
            socket.create_connection((host, int(port))).close()
        assert manager.recv(1000).startswith(b"STOPPING=1\n")


def test_a_relative_prefix_is_refused(tmp_path):
    done = subprocess.run([ROOT / "scripts/install", "here"], cwd=tmp_path, capture_output=True)
    assert done.returncode == 2 and b"absolute path" in done.stderr
    assert list(tmp_path.iterdir()) == []
