import contextlib
import json
import os
import pathlib
import shutil

import pytest
from containers import Host, Image
from installed import run
from port_proxy import ContainerNetwork

from broker import ROOT, SERVER
from sizes import sized


@pytest.fixture(scope="session")
def dist(tmp_path_factory):
    """The Debian package and the tarball of the programs under test."""
    method = sized("none", full="gzip")
    environment = os.environ | {"PACKAGE_COMPRESSION": method, "DPKG_DEB_COMPRESSOR_LEVEL": "1"}
    folder, programs = tmp_path_factory.mktemp("dist"), pathlib.Path(SERVER).parent
    return run(ROOT / "scripts/package", folder, programs, env=environment).split()


@pytest.fixture(scope="session")
def image_archive(tmp_path_factory):
    folder, programs = tmp_path_factory.mktemp("image"), pathlib.Path(SERVER).parent
    return pathlib.Path(run(ROOT / "scripts/image", folder, programs).strip())


@pytest.fixture(scope="session")
def image(image_archive):
    """Unpacked by umoci, which checks the format and the digests."""
    layout, bundle = image_archive.with_name("layout"), image_archive.with_name("bundle")
    shutil.unpack_archive(image_archive, layout)
    (manifest,) = json.loads((layout / "manifest.json").read_text())
    run("umoci", "unpack", "--image", f"{layout}:{manifest['RepoTags'][0]}", bundle)
    return Image(bundle / "rootfs", json.loads((layout / manifest["Config"]).read_text())["config"])


@pytest.fixture
def host():
    with contextlib.closing(Host()) as made:
        yield made


@pytest.fixture
def network(host):
    with contextlib.closing(ContainerNetwork(host)) as made:
        yield made


@pytest.fixture
def hosts_file(tmp_path):
    """The mount that an engine adds."""
    (tmp_path / "hosts").write_text("127.0.0.1 localhost\n")
    return {"/etc/hosts": tmp_path / "hosts"}
