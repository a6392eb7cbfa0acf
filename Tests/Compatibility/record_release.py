"""Records what a release promises. Run it once, in the checkout of the release:

    make build programs
    export CHRONIK_SERVER=$PWD/.build/release/chronik-server
    export PYTHONPATH=Tests/Clients:Tests/Cluster:scripts
    .venv/bin/python Tests/Compatibility/record_release.py
"""

import pathlib
import tempfile

import command_lines
import level3_interfaces
import level4_interfaces
import level5_interfaces
import operated
import record_data
import record_level3
import record_level4
import record_level5
import record_secured
import served
import swift_api
from broker import SERVER
from releases import FOLDER


def record_interfaces(release):
    interfaces = {
        "settings": command_lines.record_settings(),
        "flags": command_lines.record_flags(),
        "swift-api": swift_api.observe(),
    }
    with (
        tempfile.TemporaryDirectory() as folder,
        served.used_cluster(pathlib.Path(folder)) as cluster,
    ):
        interfaces |= {name: observe(cluster) for name, observe in served.OBSERVERS.items()}
    with tempfile.TemporaryDirectory() as folder:
        interfaces |= operated.observe(pathlib.Path(folder))
    levels = {"level3": level3_interfaces, "level4": level4_interfaces, "level5": level5_interfaces}
    for name, module in levels.items():
        with tempfile.TemporaryDirectory() as folder:
            interfaces |= module.observe(release / name, pathlib.Path(folder))
    target = release / "interfaces"
    target.mkdir(parents=True)
    for name, lines in interfaces.items():
        (target / f"{name}.txt").write_text("".join(f"{line}\n" for line in sorted(lines)))


def main():
    release = FOLDER / command_lines.run(SERVER, "--version").stdout.split()[-1]
    if release.exists():
        raise SystemExit(f"{release} exists, and is never written again; raise the version first")
    record_data.record(release / "data")
    record_secured.record(release / "secured")
    record_level3.record(release / "level3")
    record_level4.record(release / "level4")
    record_level5.record(release / "level5")
    record_interfaces(release)


if __name__ == "__main__":
    main()
