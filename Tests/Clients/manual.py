"""The pages of the manual: their tables, and their examples as something to run."""

import os
import pathlib
import re
import subprocess
import sys
from typing import NamedTuple

from broker import ENVIRONMENT, ROOT, SERVER
from command import Chronik

PAGES = [
    ROOT / "README.md",
    ROOT / "ARCHITECTURE.md",
    ROOT / "CONTRIBUTING.md",
    ROOT / "CHANGELOG.md",
    ROOT / "SECURITY.md",
    *sorted((ROOT / "docs").rglob("*.md")),
]
BLOCK_SECONDS = 120
NOT_RUN = re.compile(r"<!-- not run: .+ -->$")
# The last line of each block that is shown without being run. These start this suite or a broker
# for good, build or install a program, measure at full load, or need files from outside the
# repository.
NOT_RUN_COMMANDS = [
    "make run",
    "make test",
    "make chronik",
    'export PATH="$PWD/.build/bin:$PATH"',
    "make build-sim",
    "chronik dev -n 3",
    "echo hello | chronik produce greetings",
    ".venv/bin/python scripts/benchmark cluster",
    ".venv/bin/python scripts/benchmark-schemas",
    '    --stop-node "kafka=$KAFKA_KILL_COMMAND" --start-node "kafka=$KAFKA_START_COMMAND"',
    ".build/release/chronik-bench raft-wire",
    ".build/planted/release/chronik-sim planted --seeds 1-1000",
    ".build/planted/release/chronik-sim cluster --seed 1 --seconds 12 --endless"
    " --plant fetch-skips",
    "    --samples Tests/Kafka/KafkaMessagesTests/Generated",
    "    unclean.leader.election.enable, min.insync.replicas",
    # The Java and JavaScript examples need clients that neither Debian nor PyPI has.
    "}",
    "await consumer.run({ eachMessage: async ({ message }) => console.log(`${message.value}`) });",
    # Tests/Clients/test_command_files.py applies these documents.
    "        operations: [All]",
    # Tests/Cluster/test_table_readers.py makes these calls, with readers that only it installs.
    "print(polars.scan_iceberg(table.metadata_location).collect())",
    "print(chdb.query(f\"select * from icebergLocal('{folder}')\"))",
    'print(duckdb.execute("select kafka_offset, kafka_value from read_parquet(?,'
    ' union_by_name = true)", [files]).fetchall())',
    # These need a container engine or Kubernetes.
    "docker load -i dist/chronik-0.6.0-image-amd64.tar",
    "docker run --rm -p 127.0.0.1:9092:9092 -p 127.0.0.1:9644:9644 -p 127.0.0.1:8081:8081"
    " chronik:0.6.0 try",
    "docker run -p 127.0.0.1:9092:9092 -e CHRONIK_ADVERTISED_ADDR=127.0.0.1:9092"
    " -v chronik:/var/lib/chronik chronik:0.6.0",
    "docker compose -f deploy/compose.yaml up",
    "kubectl exec chronik-0 -- chronik cluster health --wait 2m",
    # Tests/Cluster/test_recovery.py runs these.
    "chronik-server recover --data-dir /var/lib/chronik",
    "chronik-server recover --data-dir /var/lib/chronik --apply PLAN",
    "chronik-server recover --data-dir /var/lib/chronik --save node1.state",
    "chronik-server recover --data-dir /var/lib/chronik --with node1.state,node2.state"
    " --apply PLAN",
]
# Tests/Cluster follows these pages, in guide.py, test_links.py and test_tutorial.py.
GUIDES = ("tutorial.md#", "operations.md#", "moving-from-kafka.md#", "standby.md#")
GUIDES += ("adding-nodes.md#", "removing-nodes.md#", "replacing-a-disk.md#", "restarting.md#")
GUIDES += ("backup.md#Taking a backup",)
# test_readme.py follows this page, whose sections build on each other.
TABLES = "tables.md#"
GUIDES += (TABLES,)
SHORTER_RUNS = {"--duration 10s": "--duration 1s", "--rate 10000": "--rate 1000"}
SHORTER_RUNS |= {"--records 1000000": "--records 5000"}
# Debian's Sarama has the import path of its first owner. Optimizing it would only cost time.
RUN_GO = f"""printf %s "$0" | sed s,IBM/sarama,Shopify/sarama, >example.go
GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE='{ROOT}/.build/go-cache' \\
    /usr/bin/go run -gcflags='github.com/...=-N -l -dwarf=false' -ldflags=-w example.go"""
BASH = ["bash", "-euo", "pipefail", "-c"]
# Each takes a block's text as its last argument.
INTERPRETERS = {"go": [*BASH, RUN_GO], "python": [sys.executable, "-c"], "sh": BASH}
INTERPRETERS["sql"] = [sys.executable, ROOT / "Tests/Clients/manual_sql.py"]

# What the examples of a section need, which decides the test that runs them.
BROKER, CLUSTER, ROLLING, SIMULATOR = "broker", "cluster", "rolling restarts", "simulator"
REGISTRY, HTTP = "registry", "HTTP port"


class Block(NamedTuple):
    section: str
    language: str
    text: str
    is_run: bool
    place: str


def blocks(page):
    """The fenced blocks of a page, in order, each with the heading it is under."""
    found, heading, fence, body, before = [], "", None, [], ""
    for number, line in enumerate(page.read_text().splitlines(), 1):
        if fence is None and line.startswith("```"):
            fence, body = (line[3:], number, not NOT_RUN.match(before)), []
        elif fence is None:
            if line.startswith("## "):
                heading = line[3:]
            before = line or before
        elif line == "```":
            language, start, is_run = fence
            text = "\n".join(body) + "\n"
            found.append(
                Block(f"{page.name}#{heading}", language, text, is_run, f"{page.name}:{start}")
            )
            fence, before = None, ""
        else:
            body.append(line)
    assert fence is None, f"{page.name}: a block is not closed"
    return found


# Blocks without a language are diagrams. The Swift tests compile the Swift blocks, and the server
# generates the configuration reference.
BLOCKS = [
    block
    for page in PAGES
    if page.name != "configuration.md"
    for block in blocks(page)
    if block.language not in ("", "swift")
]


def sections(need):
    """The sections whose examples need a broker, one of its ports, a cluster, or the simulator."""
    commands = {}
    for block in BLOCKS:
        if block.is_run and not block.section.startswith(GUIDES):
            commands[block.section] = commands.get(block.section, "") + block.text

    def need_of(text):
        if "chronik-sim" in text:
            return SIMULATOR
        if "127.0.0.1:8082" in text:
            return HTTP
        if "chronik schema " in text:
            return REGISTRY
        if "chronik dev restart" in text:
            return ROLLING
        return CLUSTER if "chronik dev start" in text else BROKER

    return [section for section, text in commands.items() if need_of(text) == need]


def run_section(section, folder, replacements, before=lambda block: None):
    """Runs the examples of a section in order, in a folder that stands in for the checkout.

    A `toml` block becomes chronik.toml, and a `text` block is the output of the block before it.
    A `section` that ends with `#` is the whole page.
    """
    (folder / "docs/reference").mkdir(parents=True)
    for name in ("Makefile", "scripts"):
        os.symlink(ROOT / name, folder / name)
    replacements = {
        **replacements,
        **SHORTER_RUNS,
        ".build/release/": f"{pathlib.Path(SERVER).resolve().parent}/",
    }
    printed = None
    for block in BLOCKS:
        page = block.section.partition("#")[0]
        if section not in (block.section, f"{page}#") or not block.is_run:
            continue
        before(block)
        if block.language == "text":
            assert printed == block.text, f"{block.place} shows something else:\n{printed}"
            printed = None
        elif block.language == "toml":
            (folder / "chronik.toml").write_text(block.text)
        else:
            printed = run(block, folder, replacements)


def run(block, folder, replacements):
    pattern = "|".join(map(re.escape, replacements))
    text = re.sub(pattern, lambda match: replacements[match[0]], block.text)
    assert block.language in INTERPRETERS, f"{block.place} cannot be run"
    path = f"{pathlib.Path(SERVER).resolve().parent}:{ENVIRONMENT['PATH']}"
    environment = ENVIRONMENT | {"PATH": path}
    if re.search(r"(?:^|[|(] ?)chronik [a-z-]", text, re.M):
        # The command's defaults are the addresses that the examples name.
        environment = Chronik(
            PATH=path,
            CHRONIK_BROKERS=replacements.get("127.0.0.1:9092", ""),
            CHRONIK_ADMIN=replacements.get("127.0.0.1:9644", ""),
        ).environment
    done = subprocess.run(
        [*INTERPRETERS[block.language], text],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=BLOCK_SECONDS,
        env=environment,
    )
    assert done.returncode == 0, f"{block.place} failed:\n{done.stdout}{done.stderr}"
    return done.stdout


def stop_clusters(folder):
    """Stops the clusters that the examples have started in a folder and left running."""
    for socket in folder.glob("data/*/dev.socket"):
        Chronik().run("dev", "stop", "--data-dir", socket.parent, timeout=BLOCK_SECONDS)


def rows(name, heading=None):
    """The cells of the tables of a page, or of one of its sections, without their header rows."""
    text = (ROOT / name).read_text()
    if heading:
        text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    tables = re.findall(r"^\|[-:|]+\|\n((?:\|.*\n)+)", text, re.M)
    lines = [line for table in tables for line in table.splitlines()]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]
