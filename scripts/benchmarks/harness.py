"""Starts brokers and the load generator."""

import contextlib
import functools
import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SERVER = ROOT / ".build/release/chronik-server"
BENCH = ROOT / ".build/release/chronik-bench"
DATA = ROOT / "data"
MIN_FREE_BYTES = 1 << 30

sys.path.append(str(ROOT / "Tests/Clients"))


class BenchmarkError(SystemExit):
    """A measurement has failed. Unless it is caught, it ends the script with its message."""


def free_port() -> int:
    """Chosen as the tests do: the system can assign a port again before its server has started."""
    return int(importlib.import_module("ports").free_port())


def check_free_space() -> None:
    if shutil.disk_usage(DATA).free < MIN_FREE_BYTES:
        raise BenchmarkError(f"less than 1 GiB is free under {DATA}: free space, or run shorter")


def run_bench(arguments: list[str], program: Path) -> dict[str, Any]:
    """The report of chronik-bench, which is stopped before it fills the disk."""
    command = [str(program), *arguments, "--json"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True) as process:
        try:
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    output, errors = process.communicate(timeout=0.5)
                    break
                check_free_space()
        finally:
            process.kill()
    if process.returncode != 0:
        raise BenchmarkError(f"chronik-bench {' '.join(arguments)}: {errors}{output}")
    return dict(json.loads(output))


def run_tool(command: list[str]) -> None:
    ended = subprocess.run(command, capture_output=True, text=True)
    if ended.returncode != 0:
        raise BenchmarkError(f"{command[0]} failed: {ended.stderr}")


@dataclass(frozen=True)
class Launch:
    """How to start a node."""

    server: Path
    settings: list[str]
    environment: dict[str, str] = field(default_factory=dict)
    # With one, the node has a TLS listener too. The file also holds the key.
    certificate: Path | None = None


FINAL_DELETIONS = "undo.retention.ms=0"


def inherited_environment() -> dict[str, str]:
    """A variable with the server's prefix would be a setting which the report does not show."""
    return {key: value for key, value in os.environ.items() if not key.startswith("CHRONIK_")}


@functools.cache
def keeps_deleted_topics(server: Path) -> bool:
    """Earlier runs' topics would then fill the disk. Releases before 0.4.0 refuse the setting."""
    check = [str(server), "standalone", "--config-check", "--set", FINAL_DELETIONS]
    return subprocess.run(check, capture_output=True, env=inherited_environment()).returncode == 0


class Broker:
    def __init__(self, launch: Launch, data: Path, mode: str) -> None:
        self.address, self.tls_address, self.admin = (f"127.0.0.1:{free_port()}" for _ in range(3))
        listeners, settings = self.address, launch.settings
        if pem := launch.certificate:
            listeners = f"PLAINTEXT://{self.address},SSL://{self.tls_address}"
            settings = [f"ssl.cert.file={pem}", f"ssl.key.file={pem}", *settings]
        if keeps_deleted_topics(launch.server):
            settings = [FINAL_DELETIONS, *settings]
        self.command = [str(launch.server), mode, "--listen-addr", listeners]
        self.command += ["--admin-addr", self.admin, "--data-dir", str(data)]
        self.command += [part for setting in settings for part in ("--set", setting)]
        self.environment = inherited_environment() | launch.environment
        self.data, self.log = data, tempfile.TemporaryFile("a+", errors="replace")
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stderr=self.log, env=self.environment)

    def wait_until_ready(self) -> None:
        for _ in range(1_200):
            if self.process.poll() is not None:
                raise BenchmarkError(f"the server has ended: {self.log_tail()}")
            with contextlib.suppress(OSError):
                urllib.request.urlopen(f"http://{self.admin}/readyz", timeout=10).close()
                return
            # A starting node pays for each request.
            time.sleep(0.05)
        raise BenchmarkError(f"the server is not ready after 60 s: {self.log_tail()}")

    def log_tail(self) -> str:
        self.log.seek(0)
        return "".join(self.log.readlines()[-5:])

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


@contextlib.contextmanager
def directory() -> Iterator[Path]:
    DATA.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=DATA) as data:
        yield Path(data)


@contextlib.contextmanager
def running(launch: Launch, data: Path, nodes: int) -> Iterator[list[Broker]]:
    addresses = {node: f"127.0.0.1:{free_port()}" for node in range(1, nodes + 1)}
    with contextlib.ExitStack() as stack:
        brokers = []
        for node, address in addresses.items():
            peers = ",".join(f"{other}@{addresses[other]}" for other in addresses if other != node)
            own = [f"node.id={node}", f"raft.addr={address}", f"peers={peers}"] if peers else []
            mode = "cluster" if peers else "standalone"
            settings = launch.settings + own
            brokers.append(Broker(replace(launch, settings=settings), data / str(node), mode))
            stack.callback(brokers[-1].stop)
        for broker in brokers:
            broker.wait_until_ready()
        yield brokers
