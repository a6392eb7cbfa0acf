"""What the benchmark scripts share: a broker per run, and tables of medians with their ranges."""

import contextlib
import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
SERVER = ROOT / ".build/release/chronik-server"
BENCH = ROOT / ".build/release/chronik-bench"


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


class Broker:
    def __init__(
        self, server: Path, data: Path, settings: tuple[str, ...], mode: str = "standalone"
    ) -> None:
        self.port, self.admin = free_port(), f"127.0.0.1:{free_port()}"
        command = [str(server), mode, "--listen-addr", f"127.0.0.1:{self.port}"]
        command += ["--admin-addr", self.admin, "--data-dir", str(data)]
        command += [part for setting in settings for part in ("--set", setting)]
        self.process = subprocess.Popen(command, stderr=subprocess.DEVNULL)

    def get(self, path: str) -> str:
        with urllib.request.urlopen(f"http://{self.admin}{path}", timeout=10) as response:
            return str(response.read().decode())

    def wait_until_ready(self) -> None:
        for _ in range(15_000):
            with contextlib.suppress(OSError):
                self.get("/readyz")
                return
            time.sleep(0.002)
        sys.exit("the server is not ready after 30 s")

    def metric(self, name: str) -> float:
        return float(re.findall(rf"^{name} (\S+)$", self.get("/metrics"), re.M)[0])

    def bench(self, arguments: str) -> dict[str, Any]:
        command = [str(BENCH), *arguments.split(), "--json", "--quiet"]
        command += ["--bootstrap", f"127.0.0.1:{self.port}"]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            sys.exit(f"{arguments}: {ended.stdout}{ended.stderr}")
        return dict(json.loads(ended.stdout))

    def stop(self) -> float:
        """Returns the seconds from SIGTERM to the exit."""
        began = time.monotonic()
        self.process.terminate()
        self.process.wait()
        return time.monotonic() - began


@contextlib.contextmanager
def directory() -> Iterator[Path]:
    (ROOT / "data").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=ROOT / "data") as data:
        yield Path(data)
    # The next run must not pay for the removal.
    subprocess.run(["sync", "--file-system", str(ROOT / "data")], check=True)


@contextlib.contextmanager
def running(data: Path, *settings: str, server: Path = SERVER) -> Iterator[Broker]:
    broker = Broker(server, data, settings)
    try:
        broker.wait_until_ready()
        yield broker
    finally:
        broker.stop()


def spread(values: list[float], digits: int = 2) -> str:
    low, middle, high = min(values), statistics.median(values), max(values)
    return f"{middle:,.{digits}f} ({low:,.{digits}f}–{high:,.{digits}f})"


def ratios(values: list[float], others: list[float]) -> str:
    return spread([value / other for value, other in zip(values, others, strict=True)])


def table(columns: list[str], rows: list[list[str]]) -> None:
    print("| " + " | ".join(columns) + " |\n" + "|---" * len(columns) + "|")
    print("".join("| " + " | ".join(row) + " |\n" for row in rows), flush=True)
