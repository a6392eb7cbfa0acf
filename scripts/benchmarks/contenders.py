"""The brokers that are compared: builds that the script starts, and brokers that already run."""

import contextlib
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from benchmarks.harness import BenchmarkError, Broker, Launch, directory, run_tool, running
from benchmarks.loads import Load, Scenario
from benchmarks.usage import Usage, counters, open_files, stop_metered

TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class TLSListener:
    address: str
    # The certificate that a client trusts.
    authority: Path


class Deployment(Protocol):
    """A contender while it runs."""

    @property
    def bootstrap(self) -> str: ...

    @property
    def tls(self) -> TLSListener | None: ...

    def pids(self) -> list[int]: ...

    def wait_until_deleted(self, topic: str) -> None: ...

    def flushed(self) -> AbstractContextManager[Usage]:
        """Writes all that the broker still has to write; yields what its processes used for it.

        The broker serves again after the block.
        """

    def without_one_node(self) -> AbstractContextManager[None]:
        """Kills a node other than the bootstrap one, and starts it again after the block."""


class Contender(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def topic_configs(self) -> list[str]: ...

    def description(self) -> str: ...

    def reason_to_skip(self, load: Load) -> str | None: ...

    def deployed(self, nodes: int, loads: list[Load]) -> AbstractContextManager[Deployment]: ...


@dataclass
class LocalNodes:
    brokers: list[Broker]
    tls: TLSListener | None

    @property
    def bootstrap(self) -> str:
        return self.brokers[0].address

    def pids(self) -> list[int]:
        return [broker.process.pid for broker in self.brokers]

    def wait_until_deleted(self, topic: str) -> None:
        wait_until_gone(topic, [it.data / "topics" for it in self.brokers])
        # A node frees a large file in steps, after it has removed its name.
        wait_until(
            lambda: not any(topic in path for pid in self.pids() for path in open_files(pid)),
            f"{topic} still has open files",
        )

    @contextlib.contextmanager
    def flushed(self) -> Iterator[Usage]:
        """A clean stop flushes every partition."""
        try:
            yield stop_metered([broker.process for broker in self.brokers])
        finally:
            for broker in self.brokers:
                broker.start()
            for broker in self.brokers:
                broker.wait_until_ready()

    @contextlib.contextmanager
    def without_one_node(self) -> Iterator[None]:
        broker = self.brokers[-1]
        broker.process.kill()
        broker.process.wait()
        try:
            yield
        finally:
            broker.start()


@dataclass
class Build:
    """A chronik-server program. Its nodes run on loopback."""

    name: str
    server: Path
    settings: list[str] = field(default_factory=list)
    topic_configs: list[str] = field(default_factory=list)

    def description(self) -> str:
        version = subprocess.run([self.server, "--version"], capture_output=True, text=True)
        return ", ".join([version.stdout.strip(), *self.settings, *self.topic_configs])

    def reason_to_skip(self, load: Load) -> str | None:
        return None

    @contextlib.contextmanager
    def deployed(self, nodes: int, loads: list[Load]) -> Iterator[Deployment]:
        scenarios, settings = {load.scenario for load in loads}, list(self.settings)
        if Scenario.RETENTION in scenarios:
            settings.insert(0, "log.retention.check.interval.ms=1000")
        with directory() as data:
            is_slow = any(load.on_slow_volume for load in loads)
            environment = {"LD_PRELOAD": str(build_slow_volume(data))} if is_slow else {}
            certificate = make_certificate(data) if Scenario.TLS in scenarios else None
            launch = Launch(self.server, settings, environment, certificate)
            with running(launch, data, nodes) as brokers:
                tls = TLSListener(brokers[0].tls_address, certificate) if certificate else None
                yield LocalNodes(brokers, tls)


def build_slow_volume(folder: Path, slowdown: int = 1) -> Path:
    """`slowdown` divides the volume's limits."""
    source, library = Path(__file__).with_name("slow_volume.c"), folder / "slow_volume.so"
    options = ["-O2", "-shared", "-fPIC", f"-DSLOWDOWN={slowdown}"]
    run_tool(["cc", *options, "-o", str(library), str(source), "-ldl"])
    return library


def make_certificate(folder: Path) -> Path:
    """A self-signed certificate for 127.0.0.1, in one file with its key."""
    path = folder / "broker.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    subject = "-subj /CN=broker -addext subjectAltName=IP:127.0.0.1"
    run_tool([*request.split(), *subject.split(), "-keyout", str(path), "-out", str(path)])
    return path


@dataclass
class ForeignBroker:
    """A broker at an address that the user named. Its processes are only read, never signalled."""

    name: str
    bootstrap: str
    process_ids: list[int] = field(default_factory=list)
    topic_configs: list[str] = field(default_factory=list)
    # The user's shell commands that kill one node, and start it again.
    node_commands: tuple[str, str] | None = None
    log_dirs: list[Path] = field(default_factory=list)
    tls: TLSListener | None = None

    def description(self) -> str:
        return ", ".join([f"the broker at {self.bootstrap}", *self.topic_configs])

    def reason_to_skip(self, load: Load) -> str | None:
        if load.scenario is Scenario.FAILOVER and not self.node_commands:
            return "it needs --stop-node and --start-node"
        if load.scenario is Scenario.TLS and not self.tls:
            return "it needs --tls-listener and --tls-ca"
        if load.scenario is Scenario.RESTART:
            return "only a broker that the script starts is restarted"
        if load.on_slow_volume:
            return "only a broker that the script starts gets the slow volume"
        return None

    def deployed(self, nodes: int, loads: list[Load]) -> AbstractContextManager[Deployment]:
        return contextlib.nullcontext(self)

    def pids(self) -> list[int]:
        return self.process_ids

    def wait_until_deleted(self, topic: str) -> None:
        """Kafka's protocol does not say when the files are gone."""
        wait_until_gone(topic, self.log_dirs)

    @contextlib.contextmanager
    def flushed(self) -> Iterator[Usage]:
        """The kernel writes the dirty pages, which counted as disk bytes when they became dirty."""
        os.sync()
        known = counters(self.process_ids)
        yield Usage([0] * len(known.processor_seconds), [0] * len(known.disk_bytes))

    @contextlib.contextmanager
    def without_one_node(self) -> Iterator[None]:
        if not self.node_commands:
            raise BenchmarkError("no command stops a node")
        stop, start = self.node_commands
        run_command(stop)
        try:
            yield
        finally:
            run_command(start)


def run_command(command: str) -> None:
    # A session of its own, so that Ctrl-C does not end the node that the command starts.
    try:
        subprocess.run(
            command,
            shell=True,
            check=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            timeout=TIMEOUT_SECONDS,
            start_new_session=True,
        )
    except subprocess.SubprocessError as error:
        raise BenchmarkError(str(error)) from error


def wait_until_gone(topic: str, folders: list[Path]) -> None:
    """Returns once no folder has a file of the topic, so the next run has the disk to itself."""
    wait_until(
        lambda: not any(any(it.glob(f"{topic}-*")) for it in folders), f"{topic} still has files"
    )


def wait_until(condition: Callable[[], bool], otherwise: str, interval: float = 0.02) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise BenchmarkError(f"{otherwise} after {TIMEOUT_SECONDS} s")
        time.sleep(interval)
