"""Follows the operator's guides on loopback: their files configure the nodes, their commands run.

A guide's host names, ports and paths become those of the test. `systemctl` is the one command
that does not run: the nodes are started as the unit starts them.
"""

import pathlib
import re
import subprocess

import manual
from allowance import resume_loads
from broker import ENVIRONMENT, ROOT, SERVER

# test_links.py follows the standby's guide.
PAGES = [page for page in sorted(ROOT.glob("docs/operate/*.md")) if page.name != "standby.md"]
BLOCKS = [b for page in PAGES for b in manual.blocks(page) if b.section.startswith(manual.GUIDES)]
COLUMN = re.compile(r"\b[A-Z][A-Z-]+\b")
START = "sudo systemctl enable --now chronik\n"


def environment(node, home):
    """That of an operator on this node."""
    programs = pathlib.Path(SERVER).absolute().parent
    inherited = {name: value for name, value in ENVIRONMENT.items() if not name.startswith("XDG_")}
    return inherited | {
        "PATH": f"{programs}:{inherited['PATH']}",
        "HOME": str(home),
        "CHRONIK_BROKERS": node.address,
        "CHRONIK_ADMIN": node.admin_address,
    }


def configure(node, example):
    """Makes the node's file from the guide's example of one node."""
    cluster = node.cluster
    shown = re.search(r"node_id = (\d)", example)[1]
    text = example.replace(f"node_id = {shown}", f"node_id = {node.number}")
    text = text.replace(f'addr = "node{shown}:', f'addr = "node{node.number}:')
    text = text.replace("0.0.0.0:", f"node{node.number}:")
    text = re.sub(r"node(\d):9092", lambda found: cluster.node(int(found[1])).address, text)
    text = re.sub(r"node(\d):5001", lambda found: cluster.node(int(found[1])).raft_address, text)
    text = text.replace("/var/lib/chronik", str(node.data_dir))
    path = node.directory / "chronik.toml"
    path.write_text(text.replace("/etc/chronik", str(cluster.directory)))
    node.command = lambda: [
        SERVER, "start", "--config", str(path), "--admin-addr", node.admin_address, *cluster.options
    ]


def follow(section, on, new=()):
    """Carries out a section on the node `on`; its file and its `systemctl` are for those `new`."""
    cluster = on.cluster
    blocks = [block for block in BLOCKS if block.section == section]
    assert blocks, section
    printed, notes = "", ""
    for block in blocks:
        if block.language == "toml":
            for node in new:
                configure(node, block.text)
        elif block.language == "":
            # A sample of the output: its figures differ from the test's, but its columns do not.
            missing = set(COLUMN.findall(block.text)) - set(COLUMN.findall(printed + notes))
            assert not missing, f"{block.place} shows {missing}, unlike:\n{notes}{printed}"
        elif block.text == START:
            for node in new:
                node.start()
            cluster.wait_ready(new)
        else:
            assert block.language == "sh" and "sudo" not in block.text, block.place
            resume_loads()
            done = subprocess.run(
                ["bash", "-euo", "pipefail", "-c", block.text],
                cwd=cluster.directory,
                env=environment(on, cluster.directory),
                capture_output=True,
                text=True,
                timeout=manual.BLOCK_SECONDS,
            )
            assert done.returncode == 0, f"{block.place} failed:\n{done.stdout}{done.stderr}"
            printed += done.stdout
            notes += done.stderr
    return printed
