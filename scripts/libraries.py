"""Gives installed programs their own copies of the libraries that distributions differ in.

    python3 scripts/libraries.py PREFIX
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

# What every distribution has under these names, and keeps patched.
SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|resolv|stdc\+\+|gcc_s|z|ssl|crypto))\.so\.\d+")
LOADED_ON_DEMAND = ["libcurl.so.4", "libgrpc.so.29", "libgssapi_krb5.so.2"]
COMPILED_IN = ["libexpat1-dev", "libprotobuf-dev", "libtomlplusplus-dev"]


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True)


def system_library(name: str) -> Path:
    return Path("/usr/lib", output("gcc", "-print-multiarch").strip(), name)


def needed_by(files: Iterable[Path]) -> set[Path]:
    """The libraries that these ELF files link, directly or not, and the dynamic loader."""
    listing = output("ldd", *files)
    if missing := set(re.findall(r"(\S+) => not found", listing)):
        sys.exit(f"{', '.join(sorted(missing))} not found; run scripts/setup and build again")
    return set(map(Path, re.findall(r"^\t(?:\S+ => )?(/.*) \(0x", listing, re.MULTILINE)))


def packages_of(libraries: Iterable[Path]) -> set[str]:
    # dpkg knows a file below either /lib or /usr/lib.
    wanted = {str(library.resolve()).removeprefix("/usr") for library in libraries}
    # Each pattern costs a pass over all installed files, so there is only one.
    lines = output("dpkg-query", "--search", "*.so*").splitlines()
    pairs = (line.split(": ", 1) for line in lines if "diversion " not in line)
    owners = {file.removeprefix("/usr"): package for package, file in pairs}
    if unknown := wanted - owners.keys():
        sys.exit(f"no installed package has {', '.join(sorted(unknown))}")
    return {owners[file] for file in wanted}


def copy_licences(packages: Iterable[str], folder: Path) -> None:
    """Each package's copyright file, the texts that those refer to, and where the sources are."""
    shutil.copytree("/usr/share/common-licenses", folder / "common-licenses")
    columns = "${Package} ${source:Package}=${source:Version}\n"
    table = output("dpkg-query", "--show", f"--showformat={columns}", *packages)
    for name in table.split()[::2]:
        shutil.copyfile(f"/usr/share/doc/{name}/copyright", folder / f"{name}.copyright")
    (folder / "SOURCES").write_text(
        "Unchanged files of these packages are included. `apt-get source` with the second column\n"
        f"gets the source code; https://snapshot.debian.org keeps Debian's versions.\n\n{table}"
    )


def carry(prefix: Path) -> set[str]:
    """Returns the packages that the libraries come from."""
    programs = sorted((prefix / "bin").iterdir())
    loaded = {system_library(name) for name in LOADED_ON_DEMAND}
    used = loaded | needed_by([*programs, *loaded])
    carried = [library for library in used if not SYSTEM.fullmatch(library.name)]
    (prefix / "lib/chronik").mkdir()
    for library in carried:
        shutil.copyfile(library, prefix / "lib/chronik" / library.name)
    # Unlike RUNPATH, RPATH also holds for what the libraries need, so they stay unchanged.
    output("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/chronik", *programs)
    packages = packages_of(carried).union(COMPILED_IN)
    copy_licences(packages, prefix / "share/chronik/licences")
    return packages


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    carry(Path(sys.argv[1]))
