"""`chronik dev start`, `status`, `restart` and `stop`, and the settings files of the nodes."""

import contextlib
import fcntl
import json
import os
import pathlib
import signal
import socket
import stat
import subprocess

import pytest

from command import COMMAND, Chronik
from ports import free_address, free_port
from test_command_local import dev, has_ended, port_options
from waiting import eventually


class Background:
    """The commands for one data directory, whose path is too long for a socket's address."""

    def __init__(self, folder):
        self.data = folder / ("long " * 25)
        self.data.mkdir()
        self.descriptors = []

    def run(self, action, *options, code=0):
        return Chronik().run("dev", action, "--data-dir", self.data, *options, code=code)

    def json(self, action, *options, code=0):
        return json.loads(self.run(action, "--format", "json", *options, code=code).stdout)

    def start(self, count, *options):
        return self.json("start", "-n", count, *port_options(count), *options)

    def configure(self, node, *lines):
        (self.data / f"node-{node}.properties").write_text("\n".join(lines))

    def open(self, pid):
        self.descriptors.append(os.pidfd_open(pid))
        return self.descriptors[-1]

    def processes(self, summary):
        """Descriptors of the supervisor and of each node."""
        status = pathlib.Path(f"/proc/{pids(summary)[0]}/stat").read_text()
        parent = int(status.rpartition(")")[2].split()[1])
        return [self.open(pid) for pid in (parent, *pids(summary))]


@pytest.fixture
def background(tmp_path):
    background = Background(tmp_path)
    yield background
    background.run("stop", code=None)
    for descriptor in background.descriptors:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(descriptor, signal.SIGKILL)
        os.close(descriptor)


def pids(summary):
    return [node["pid"] for node in summary["nodes"]]


def client(summary):
    return Chronik(CHRONIK_BROKERS=summary["brokers"], CHRONIK_ADMIN=summary["console"])


def test_three_nodes_outlive_their_start_restart_with_new_settings_and_stop(background):
    started = background.start(3)
    supervisor, *nodes = background.processes(started)
    client(started).run("produce", "greetings", input="hello\n")
    assert background.json("status") == started
    assert stat.S_IMODE((background.data / "dev.socket").stat().st_mode) == 0o600
    again = background.run("start", "-n", 3, code=1)
    assert "already runs" in again.stderr
    assert f"chronik dev stop --data-dir '{background.data}'" in again.stderr

    signal.pidfd_send_signal(nodes[1], signal.SIGKILL)
    assert has_ended(nodes[1], 30)
    assert pids(background.json("status", code=1)) == [pids(started)[0], None, pids(started)[2]]
    assert "node 2 is down\nremedy: run `chronik dev restart" in background.run(
        "status", code=1
    ).stderr
    assert (background.data / "dev.log").read_text() == "node 2 was ended by signal 9\n"

    for node in (1, 2, 3):
        background.configure(node, f"broker.rack=zone-{node}")
    done = background.run("restart", "--format", "json")
    assert done.stderr.splitlines() == [f"node {node} has restarted" for node in (2, 1, 3)]
    assert all(map(has_ended, nodes))
    restarted = json.loads(done.stdout)
    nodes = [background.open(pid) for pid in pids(restarted)]
    members = client(restarted).run("cluster", "members").stdout
    assert all(f"zone-{node}" in members for node in (1, 2, 3))
    assert client(restarted).run("consume", "greetings").stdout == "hello\n"

    assert background.json("stop") == {"status": "stopped", "data_dir": str(background.data)}
    assert all(map(has_ended, nodes)) and has_ended(supervisor, 30)
    assert "The cluster is stopped" in background.run("stop").stdout
    for action in ("status", "restart"):
        refused = background.run(action, code=1).stderr
        assert "is not running" in refused and "chronik dev start -n 3" in refused


def test_the_usual_directory_keeps_the_data_for_the_next_start(tmp_path):
    def run(*words):
        command = [COMMAND, "dev", *words]
        environment = Chronik().environment
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=90
        )

    port = free_port()
    options = [*port_options(1), f"--port={port}"]
    chronik = Chronik(CHRONIK_BROKERS=f"127.0.0.1:{port}")
    try:
        assert run("start", *options).stderr == "Ready. `chronik dev stop` stops it.\n"
        chronik.run("produce", "greetings", input="hello\n")
        assert run("stop").stdout == "The cluster is stopped. Its data stays in data/dev.\n"
        assert run("start", *options).returncode == 0
        assert chronik.run("consume", "greetings").stdout == "hello\n"
    finally:
        run("stop")


def test_the_only_node_is_started_again_after_a_kill(background):
    started = background.start(1)
    _, node = background.processes(started)
    signal.pidfd_send_signal(node, signal.SIGKILL)
    assert has_ended(node, 30)
    assert "node 1 is down" in background.run("status", code=1).stderr
    assert background.json("restart")["brokers"] == started["brokers"]


def test_a_misspelt_key_in_a_file_is_named(background):
    background.configure(1, "num.partitons=3")
    for done in (background.run("start", *port_options(1)), background.run("restart")):
        assert "node 1: " in done.stderr and "did you mean num.partitions" in done.stderr


def test_a_refused_start_does_not_fix_the_number_of_nodes(background):
    background.run("start", *port_options(1), "--set", "num.partitions=many", code=1)
    assert len(pids(background.start(2))) == 2


def test_without_a_supervisor_stop_waits_until_no_server_holds_a_directory(background):
    background.start(1)
    background.run("stop")
    with open(background.data / "node-1/.lock", "r+b") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stop = Chronik().start("dev", "stop", "--data-dir", background.data)
        with pytest.raises(subprocess.TimeoutExpired):
            stop.wait(1)
    stop.communicate(timeout=90)
    assert stop.returncode == 0


def test_an_invalid_file_stops_no_node(background):
    started = background.start(2)
    background.configure(2, "num.partitions=many")
    refused = background.run("restart", code=1).stderr
    assert "node 2 cannot start" in refused and "num.partitions is 'many'" in refused
    assert f"remedy: correct {background.data}/node-2.properties" in refused
    assert background.json("status") == started
    background.run("stop")
    refused = background.run("start", "-n", 2, *port_options(2), code=1)
    assert "num.partitions is 'many'" in refused.stderr and refused.stdout == ""


def test_a_node_that_fails_ends_the_restart_and_is_first_in_the_next(background):
    started = background.start(3)
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        other = f"127.0.0.1:{taken.getsockname()[1]}"
        background.configure(2, f"listeners=PLAINTEXT://{other}")
        failed = background.run("restart", code=1).stderr
    assert "node 2 exited with 1" in failed and f"read {background.data}/node-2.log" in failed
    assert pids(background.json("status", code=1))[1:] == [None, pids(started)[2]]
    done = background.run("restart", "--format", "json")
    assert done.stderr.startswith("node 2 has restarted\n")
    assert json.loads(done.stdout)["nodes"][1]["broker"] == other


def test_a_file_overrides_the_usual_settings_and_an_option_overrides_the_file(background):
    background.configure(
        1, "num.partitions=3", "group.initial.rebalance.delay.ms=7", "log.dirs=/nonexistent"
    )
    chronik = client(background.start(1, "--set", "num.partitions=5"))
    assert chronik.json("topic", "create", "t")[0]["partitions"] == 5
    shown = chronik.run("config", "get", "--broker", 1, "group.initial.rebalance.delay.ms").stdout
    assert " 7" in shown
    assert (background.data / "node-1/meta.properties").exists()


@pytest.mark.parametrize("name", ["IP:127.0.0.1", "DNS:elsewhere"])
def test_a_node_with_tls_on_every_port_is_watched_through_its_own_certificate(
    background, tmp_path, name
):
    def certify(stem, *options):
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        files = ["-subj", f"/CN={stem}", "-keyout", f"{stem}.key", "-out", f"{stem}.pem"]
        command = [*request.split(), *files, *options]
        subprocess.run(command, cwd=tmp_path, capture_output=True, check=True)

    certify("ca")
    extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={name}"]
    certify("node", "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)
    address = free_address()
    background.configure(
        1,
        f"listeners=SSL://{address}",
        *(f"{port}.cert.file={tmp_path}/node.pem" for port in ("ssl", "admin.tls")),
        *(f"{port}.key.file={tmp_path}/node.key" for port in ("ssl", "admin.tls")),
    )
    if name == "DNS:elsewhere":
        refused = background.run("start", *port_options(1), code=1).stderr
        assert "a valid certificate for the address 127.0.0.1" in refused
        return
    started = background.start(1)
    assert started["brokers"] == address and started["console"].startswith("https://")
    background.run("restart")
    client(started).run("topic", "create", "t", "--tls-ca", tmp_path / "ca.pem")


def test_a_killed_supervisor_leaves_no_node_and_nothing_that_misleads(background):
    supervisor, node = background.processes(background.start(1))
    signal.pidfd_send_signal(supervisor, signal.SIGKILL)
    assert has_ended(supervisor, 30) and has_ended(node, 30)
    assert (background.data / "dev.socket").exists()
    assert "is not running" in background.run("status", code=1).stderr
    assert "The cluster is stopped" in background.run("stop").stdout
    background.start(1)
    background.run("status")


def test_a_cluster_that_could_not_be_stopped_any_more_stops_itself(background):
    processes = background.processes(background.start(1))
    (background.data / "dev.socket").unlink()
    assert all(has_ended(process, 60) for process in processes)
    assert "was removed, so the nodes stop" in (background.data / "dev.log").read_text()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_start_that_is_interrupted_leaves_no_node(background, number):
    # Nodes with different secrets never become ready.
    for node in (1, 2):
        secret = background.data.parent / f"{node}.secret"
        secret.write_text(str(node) * 64)
        background.configure(node, f"raft.secret.file={secret}")
    options = ["-n", 2, "--data-dir", background.data, *port_options(2)]
    start = Chronik().start("dev", "start", *options)
    logs = [background.data / f"node-{node}.log" for node in (1, 2)]
    try:
        eventually(
            lambda: all(log.exists() and "starting" in log.read_text() for log in logs),
            "both nodes run",
        )
    finally:
        start.send_signal(number)
        # The supervisor holds the same standard error until it ends.
        start.communicate(timeout=90)
    assert start.returncode == (130 if number == signal.SIGINT else -number)
    assert all("stopped" in log.read_text().splitlines()[-1] for log in logs)
    assert "is not running" in background.run("status", code=1).stderr


def test_a_cluster_in_the_foreground_takes_the_same_commands_and_ignores_others(tmp_path):
    with dev(tmp_path, *port_options(1)) as (process, summary, [node]):
        where = ["--data-dir", summary["data_dir"]]
        for line in (b"", b"stop", b"halt table\n", b"\xff\n"):
            with socket.socket(socket.AF_UNIX) as caller, contextlib.chdir(summary["data_dir"]):
                caller.connect("dev.socket")
                caller.sendall(line)
        assert Chronik().json("dev", "status", *where) == summary
        assert Chronik().json("dev", "stop", *where) == {"status": "stopped", "data_dir": None}
        assert has_ended(node) and process.wait(90) == 0
    assert list(tmp_path.iterdir()) == []


def test_wrong_commands_are_explained(background):
    assert "expected start, status, restart or stop" in background.run("begin", code=64).stderr
    refused = background.run("restart", "--set", "num.partitions=2", code=64).stderr
    assert "does not take --set" in refused and "stop the cluster and start it again" in refused
    for action in ("status", "restart", "stop"):
        assert "give the --data-dir" in background.run(action, code=1).stderr
    assert list(background.data.iterdir()) == []
    refused = background.run("start", "-n", 2, "--port", "1,2,3", code=64).stderr
    assert "--port has 3 ports for 2 nodes" in refused
    refused = background.run("start", *port_options(1), "--set", "num.partition=2", code=1).stderr
    assert "did you mean num.partitions" in refused and "remedy: correct --set" in refused
