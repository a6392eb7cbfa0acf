"""Both ways to install, from nothing. They take minutes: `make test-install`."""

import os

import pytest
from installed import pass_a_first_message, run

from broker import ROOT

pytestmark = pytest.mark.install

# In network and process namespaces of its own: the ports are free, and the broker ends with it.
FIRST_MESSAGE = """
ip link set lo up
chroot "$1" runuser -u chronik -- chronik dev >/dev/null &
for _ in $(seq 100); do chroot "$1" chronik topic list >/dev/null 2>&1 && break; sleep 0.3; done
echo hello | chroot "$1" chronik produce greetings
chroot "$1" chronik consume greetings
chroot "$1" chronik cluster health >/dev/null
"""


def test_a_clone_installs_under_a_prefix(tmp_path):
    clone, prefix, home = tmp_path / "clone", tmp_path / "a prefix", tmp_path / "home"
    run("git", "clone", "--quiet", f"file://{ROOT}", clone)
    run("make", "-C", clone, "install", f"PREFIX={prefix}")
    run("rm", "-rf", clone)
    home.mkdir()
    pass_a_first_message(prefix, home)


def test_the_package_installs_on_a_minimal_debian(dist, tmp_path):
    assert os.getuid() == 0, "a Debian in a folder needs root"
    root = tmp_path / "debian"
    release = run("sh", "-c", ". /etc/os-release; echo $VERSION_CODENAME").strip()
    run("mmdebstrap", "--quiet", "--variant=apt", "--hook-dir=/usr/share/mmdebstrap/hooks/"
        "file-mirror-automount", f"--include={dist[0]}", release, root)
    script = f'mount -t proc proc "$1/proc"; mount --rbind /dev "$1/dev"\n{FIRST_MESSAGE}'
    said = run("unshare", "--net", "--mount", "--pid", "--fork", "sh", "-ec", script, "sh", root,
               env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})
    assert said == "hello\n"
    run("chroot", root, "dpkg", "--purge", "chronik")
    assert not (root / "etc/chronik").exists()


def test_lintian_finds_no_error(dist):
    # The package has the project's changelog, not one in Debian's format.
    run("lintian", "--fail-on", "error", "--suppress-tags", "no-changelog", dist[0])
