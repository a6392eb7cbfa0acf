"""The command line of scripts/benchmark, and the contenders and loads that it names."""

import argparse
import math
import os
import re
from collections.abc import Callable
from pathlib import Path

from benchmarks.contenders import Build, Contender, ForeignBroker, TLSListener
from benchmarks.harness import BENCH, SERVER
from benchmarks.loads import BURST_SECONDS, NODES, SUITES, USER_SECONDS, Load, catalog
from benchmarks.usage import is_running

CURRENT = "chronik"
MEMORY_MIB = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"{text} is not a number above 0")
    return float(text)


def at_least(minimum: int) -> Callable[[str], int]:
    def whole_number(text: str) -> int:
        if not text.isdecimal() or int(text) < minimum:
            raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from {minimum}")
        return int(text)

    return whole_number


def named(value: str, pattern: str = ".+") -> Callable[[str], tuple[str, str]]:
    def parse(text: str) -> tuple[str, str]:
        if not (found := re.fullmatch(rf"(\w[\w .+-]{{0,29}})=({pattern})", text)):
            raise argparse.ArgumentTypeError(
                f"{text!r} is not NAME={value}, with a name of up to 30 letters, digits and . + -"
            )
        return found[1], found[2]

    return parse


def add_contender_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group(
        "contenders", f"Each option may be repeated. The current build's NAME is {CURRENT}."
    )
    for flag, value, pattern, description in [
        ("--build", "SERVER", ".+", "another chronik-server, which the script starts"),
        ("--set", "KEY=VALUE", ".+=.*", "a setting of a build"),
        ("--broker", "HOST:PORT", r"[^\s,]+:\d{1,5}", "a running broker of Kafka's protocol"),
        ("--pids", "PID,...", r"\d+(?:,\d+)*", "its processes on this machine, one per node"),
        ("--tls-listener", "HOST:PORT", r"[^\s,]+:\d{1,5}", "its TLS listener"),
        ("--tls-ca", "FILE", ".+", "the certificate that clients of that listener trust"),
        ("--log-dirs", "DIR,...", ".+", "its log.dirs, to wait until a deleted topic is gone"),
        ("--stop-node", "COMMAND", ".+", "kills one of its nodes, not the one at HOST:PORT"),
        ("--start-node", "COMMAND", ".+", "starts that node again, and returns"),
        ("--topic-config", "KEY=VALUE", ".+=.*", "a configuration of a contender's topics"),
    ]:
        group.add_argument(
            flag,
            metavar=f"NAME={value}",
            type=named(value, pattern),
            action="append",
            default=[],
            help=description,
        )


def add_run_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--suite", choices=[*SUITES, "all"], action="append", help="may be repeated [users]")
    add("--only", action="append", metavar="WORDS", help="loads with this in the name; repeatable")
    add("--skip", action="append", default=[], metavar="WORDS", help="but not these; repeatable")
    add("--runs", type=at_least(1), default=3, metavar="N", help="measured rounds [3]")
    add("--warm-ups", type=at_least(0), default=1, metavar="N", help="short rounds before them [1]")
    add(
        "--warm-until-steady",
        type=positive,
        metavar="S",
        help="first warm each --broker for up to S seconds, and use the same nodes for all loads",
    )
    add("--limit-seconds", type=positive, metavar="S", help="of a limit's turn [as a run]")
    add(
        "--seconds",
        type=positive,
        metavar="S",
        help=f"of a run [{USER_SECONDS}, and {BURST_SECONDS} for a burst]",
    )
    add("--sustained-seconds", type=positive, default=300, metavar="S", help="[300]")
    add(
        "--retention-mib",
        type=at_least(1),
        default=MEMORY_MIB,
        metavar="N",
        help="what all replicas of the sustained load retain [the machine's memory]",
    )
    add("--max-rate", type=positive, metavar="N", help="caps each load's records/s, for a trial")
    add("--server", type=Path, default=SERVER, help="the current build [that of make build]")
    add("--bench", type=Path, default=BENCH, help="the load generator [that of make build]")
    add(
        "--results",
        type=Path,
        action="append",
        default=[],
        metavar="FILE",
        help="a new JSON file [under data/benchmark]; for report, the files to print",
    )
    add_contender_options(parser)


def make_parser(description: str | None) -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=description, formatter_class=formatter)
    parser.add_argument("kind", choices=[*NODES, "report"])
    add_run_options(parser)
    return parser


def values(pairs: list[tuple[str, str]], name: str) -> list[str]:
    return [value for owner, value in pairs if owner == name]


def check_names(options: argparse.Namespace) -> None:
    builds = [CURRENT, *(name for name, _ in options.build)]
    brokers = [name for name, _ in options.broker]
    for name in (names := [*builds, *brokers]):
        if names.count(name) > 1:
            raise ValueError(f"the name {name!r} is taken: choose another")
    for flag, pairs, known, kind in [
        ("--set", options.set, builds, "--build"),
        ("--pids", options.pids, brokers, "--broker"),
        ("--tls-listener", options.tls_listener, brokers, "--broker"),
        ("--tls-ca", options.tls_ca, brokers, "--broker"),
        ("--log-dirs", options.log_dirs, brokers, "--broker"),
        ("--stop-node", options.stop_node, brokers, "--broker"),
        ("--start-node", options.start_node, brokers, "--broker"),
        ("--topic-config", options.topic_config, builds + brokers, "--build or --broker"),
    ]:
        for name, _ in pairs:
            if name not in known:
                raise ValueError(f"{flag}: no {kind} is named {name!r}")


def foreign_broker(options: argparse.Namespace, name: str, address: str) -> ForeignBroker:
    if not 0 < int(address.rpartition(":")[2]) < 1 << 16:
        raise ValueError(f"--broker: the port of {address} is not from 1 to 65535")
    pids = [int(pid) for listed in values(options.pids, name) for pid in listed.split(",")]
    for pid in pids:
        if not is_running(pid) or pids.count(pid) > 1:
            raise ValueError(f"--pids: {pid} is not a running process, or is named twice")
    stop, start = values(options.stop_node, name), values(options.start_node, name)
    if (len(stop), len(start)) not in ((0, 0), (1, 1)):
        raise ValueError(f"{name} needs one --stop-node and one --start-node, or neither")
    commands = (stop[0], start[0]) if stop else None
    folders = [Path(it) for listed in values(options.log_dirs, name) for it in listed.split(",")]
    for folder in folders:
        if not folder.is_dir():
            raise ValueError(f"--log-dirs: {folder} is not a directory")
    configs, tls = values(options.topic_config, name), tls_listener(options, name)
    return ForeignBroker(name, address, pids, configs, commands, folders, tls)


def tls_listener(options: argparse.Namespace, name: str) -> TLSListener | None:
    match values(options.tls_listener, name), values(options.tls_ca, name):
        case [], []:
            return None
        case [address], [authority] if Path(authority).is_file():
            return TLSListener(address, Path(authority))
    raise ValueError(f"{name} needs one --tls-listener and one --tls-ca that exists, or neither")


def builds(options: argparse.Namespace) -> list[Build]:
    """The current build first."""
    return [
        Build(
            name,
            Path(path).absolute(),
            values(options.set, name),
            values(options.topic_config, name),
        )
        for name, path in [(CURRENT, options.server), *options.build]
    ]


def contenders(options: argparse.Namespace) -> list[Contender]:
    """Raises ValueError for options that contradict each other or the machine."""
    check_names(options)
    for program in [options.bench, *(build.server for build in builds(options))]:
        if not program.is_file() or not os.access(program, os.X_OK):
            raise ValueError(f"{program} is not a program: make build, or correct the path")
    return [*builds(options), *(foreign_broker(options, *pair) for pair in options.broker)]


def loads(options: argparse.Namespace) -> list[Load]:
    suites = options.suite or ["users"]
    offered = [load for load in catalog(options.kind) if load.suite in suites or "all" in suites]
    matching = [load for load in offered if any(it in load.name for it in options.only or [""])]
    if chosen := [load for load in matching if not any(it in load.name for it in options.skip)]:
        return chosen
    names = "; ".join(load.name for load in offered)
    raise ValueError(f"--only and --skip leave no load of --suite {', '.join(suites)}: {names}")
