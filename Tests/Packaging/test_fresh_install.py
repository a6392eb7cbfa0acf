"""The ways to install, from nothing. They take minutes: `make test-install`."""

import contextlib
import os
import pathlib
import shutil

import pytest
from containers import Container
from installed import pass_a_first_message, run

from broker import ROOT

pytestmark = pytest.mark.install

ROOTS = pathlib.Path(os.environ.get("CHRONIK_ROOTS", ROOT / ".build/roots"))
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}


@pytest.fixture(params=["bookworm", "trixie"])
def debian(request, tmp_path):
    """A minimal Debian 12 or 13 with OpenSSL; each is downloaded once."""
    archive, root = ROOTS / f"{request.param}.tar", tmp_path / "debian"
    if not archive.exists():
        ROOTS.mkdir(parents=True, exist_ok=True)
        partial = archive.with_suffix(".partial.tar")
        run("mmdebstrap", "--quiet", "--variant=apt", "--include=adduser,openssl", request.param,
            partial)
        partial.rename(archive)
    root.mkdir()
    run("tar", "-xf", archive, "-C", root)
    yield root
    shutil.rmtree(root)


def serve_a_first_message(host, root, prefix, mounts):
    """With the packaged settings and as the owner of the data; gRPC and libcurl get loaded too."""
    data = root / "var/lib/chronik"
    command = ["chronik-server", "cluster", "--config", f"{prefix}/share/chronik/chronik.toml",
               "--node-id=1", "--raft-addr=127.0.0.1:5001", "--peers=1@127.0.0.1:5001",
               "--raft-transport=grpc"]
    user = data.stat().st_uid, data.stat().st_gid
    assert 0 not in user
    with contextlib.closing(Container(host, root, command, user=user, environment=ENVIRONMENT,
                                      mounts=mounts | {"/var/lib/chronik": data})) as node:
        node.wait_for("chronik", "cluster", "health")
        node.run("chronik", "produce", "greetings", input="hello\n")
        assert node.run("chronik", "consume", "greetings") == "hello\n"
        assert f"{prefix}/lib/chronik/libgrpc.so" in node.run("cat", "/proc/1/maps")
        node.run("chronik-bench", "--version")
        node.stop()


def test_a_clone_installs_under_a_prefix(tmp_path):
    clone, prefix, home = tmp_path / "clone", tmp_path / "a prefix", tmp_path / "home"
    run("git", "clone", "--quiet", f"file://{ROOT}", clone)
    run("make", "-C", clone, "install", f"PREFIX={prefix}")
    run("rm", "-rf", clone)
    home.mkdir()
    pass_a_first_message(prefix, home)


def test_the_package_on_a_minimal_debian(dist, debian, host, hosts_file):
    shutil.copy(dist[0], debian / "chronik.deb")
    dpkg = [*host.prefix, "chroot", debian, "dpkg"]
    run(*dpkg, "--install", "/chronik.deb", env=ENVIRONMENT)
    serve_a_first_message(host, debian, "/usr", hosts_file)
    run(*dpkg, "--purge", "chronik", env=ENVIRONMENT)
    assert not (debian / "etc/chronik").exists() and (debian / "var/lib/chronik/wal").exists()


def test_the_tarball_on_a_minimal_debian(dist, debian, host, hosts_file):
    run("tar", "-xf", dist[1], "-C", debian / "usr/local", "--strip-components=1")
    run("install", "-d", "-o", "964", "-g", "964", debian / "var/lib/chronik")
    serve_a_first_message(host, debian, "/usr/local", hosts_file)


def test_debian_13_has_the_packages_of_setup():
    kinds = ["--all-tests", "--install-tests"]
    lists = [run(ROOT / "scripts/setup", kind, "--list") for kind in kinds]
    packages = ",".join(["promtool", *" ".join(lists).split()])
    run("mmdebstrap", "--simulate", "--variant=apt", f"--include={packages}", "trixie", "/dev/null")


def test_lintian_finds_no_error(dist):
    # The package has the project's changelog, not one in Debian's format.
    run("lintian", "--fail-on", "error", "--suppress-tags", "no-changelog", dist[0])
