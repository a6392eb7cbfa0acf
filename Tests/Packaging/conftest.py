import os
import pathlib

import pytest
from installed import run

from broker import ROOT, SERVER


@pytest.fixture(scope="session")
def dist(tmp_path_factory):
    """The Debian package and the tarball of the programs under test."""
    environment = {**os.environ, "PACKAGE_COMPRESSION": "none"}
    folder, programs = tmp_path_factory.mktemp("dist"), pathlib.Path(SERVER).parent
    return run(ROOT / "scripts/package", folder, programs, env=environment).split()
