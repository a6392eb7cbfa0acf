"""The files for containers, without an engine: linted, and their settings read by the server."""

import json
import pathlib
import re
import subprocess
import sys

import pytest
import yaml
from installed import run

from broker import ROOT, SERVER

TOOLS = pathlib.Path(sys.executable).parent
DOCKERFILE = (ROOT / "Dockerfile").read_text()
COMPOSE, KUBERNETES = ROOT / "deploy/compose.yaml", ROOT / "deploy/kubernetes.yaml"
SCRIPTS = ROOT / "packaging/image/bin"


def instruction(name):
    return re.findall(rf"^{name} (.*)", DOCKERFILE, re.MULTILINE)[-1]


def entrypoint():
    (path,) = json.loads(instruction("ENTRYPOINT"))
    return SCRIPTS / pathlib.Path(path).name


def effective_settings(folder, variables, command=None):
    """What the image's server makes of a container's variables, with its secrets in `folder`."""
    environment = dict(pair.split("=") for pair in instruction("ENV").split())
    defaults = pathlib.Path(environment["CHRONIK_DEFAULTS_FILE"]).name
    environment["CHRONIK_DEFAULTS_FILE"] = str(ROOT / "packaging" / defaults)
    environment["PATH"] = f"{pathlib.Path(SERVER).parent}:{environment['PATH']}"
    for name, value in variables.items():
        if value.startswith("/run/secrets/"):
            value = folder / pathlib.Path(value).name
            value.write_text("0123456789abcdef" * 4 + "\n")
        environment[name] = str(value)
    command = command or [entrypoint(), *json.loads(instruction("CMD"))]
    return run(*command, "--config-check", env=environment)


def check_image(image):
    assert image.split(":")[1] in run(SERVER, "--version").split()


def test_the_linters_accept_the_files():
    run(TOOLS / "hadolint", ROOT / "Dockerfile")
    run(TOOLS / "check-jsonschema", "--builtin-schema", "vendor.compose-spec", COMPOSE)
    run(TOOLS / "kubernetes-validate", "--strict", KUBERNETES)


def test_the_image_runs_a_broker_as_a_user(tmp_path):
    assert instruction("USER") == "964:964" and "/readyz" in DOCKERFILE.split("HEALTHCHECK")[1]
    assert "0.0.0.0:9092" in effective_settings(tmp_path, {})


def test_the_data_is_in_the_volume_unless_a_mounted_configuration_says_otherwise(tmp_path):
    assert f'data.dir = "{instruction("VOLUME")}"' in effective_settings(tmp_path, {})
    mounted = tmp_path / "server.properties"
    mounted.write_text("log.dirs=/var/lib/kafka/data\n")
    settings = effective_settings(tmp_path, {}, [SERVER, "start", "--config", str(mounted)])
    assert 'data.dir = "/var/lib/kafka/data"' in settings


@pytest.mark.parametrize("arguments", [
    [], [""], ["--version"], ["-h"], ["help", "inspect"], ["inspect", "--help"], ["strat"],
    ["--config=/no/such.toml", "start"], ["--set", "data.dir=a b", "start", "--config-check"],
])
def test_the_entry_point_passes_the_servers_arguments_on(arguments):
    def outcome(program):
        environment = {"PATH": f"{pathlib.Path(SERVER).parent}:/usr/bin"}
        done = subprocess.run([program, *arguments], env=environment, capture_output=True)
        return done.returncode, done.stdout, done.stderr

    assert outcome(entrypoint()) == outcome(SERVER)


@pytest.mark.parametrize("shell", ["sh", "bash", "/bin/sh"])
def test_the_entry_point_becomes_the_program_that_it_is_given(shell):
    command = [entrypoint(), shell, "-c", 'echo "$$ $0"; exit 3', "a  b"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.read() == f"{process.pid} a  b\n"
    assert process.returncode == 3


def test_the_entry_point_keeps_the_variables_of_a_listener_with_a_hyphen():
    variable = "KAFKA_LISTENER_NAME_TC-0_SSL_CLIENT_AUTH"
    environment = {"PATH": "/usr/bin", variable: "required"}
    assert run(entrypoint(), "printenv", variable, env=environment) == "required\n"


def test_kafka_storage_draws_ids_and_refuses_what_it_cannot_do():
    tool = SCRIPTS / "kafka-storage"
    first, second = run(tool, "random-uuid"), run(tool, "random-uuid")
    assert first != second and re.fullmatch(r"\w[\w-]{21}\n", first)
    assert "nothing is formatted" in run(tool, "format", "-t", first.strip())
    for arguments in [[], ["info"], ["format", "-S", "SCRAM-SHA-256=[name=a,password=b]"]]:
        assert subprocess.run([tool, *arguments], capture_output=True).returncode == 1


def test_the_chart_has_the_servers_version():
    chart = yaml.safe_load((ROOT / "deploy/helm/chronik/Chart.yaml").read_text())
    assert chart["appVersion"] in run(SERVER, "--version").split()


@pytest.mark.parametrize("node", [1, 2, 3])
def test_the_server_accepts_the_settings_of_compose(tmp_path, node):
    service = yaml.safe_load(COMPOSE.read_text())["services"][f"node{node}"]
    check_image(service["image"])
    settings = effective_settings(tmp_path, service["environment"])
    assert f"HOST://127.0.0.1:{node}9092" in settings and "node3:5001" in settings


def test_compose_has_a_registry_only_once_its_lines_are_uncommented(tmp_path):
    def settings(text):
        variables = yaml.safe_load(text)["services"]["node1"]["environment"]
        return effective_settings(tmp_path, variables)

    assert "8081" not in settings(COMPOSE.read_text())
    enabled = settings(COMPOSE.read_text().replace("# CHRONIK_", "CHRONIK_"))
    assert 'schema.registry.addr = "0.0.0.0:8081"' in enabled and "schema-registry" in enabled
    assert 'http.addr = "0.0.0.0:8082"' in enabled


@pytest.mark.parametrize("pod", [0, 2, 3])
def test_the_server_accepts_the_settings_of_the_stateful_set(tmp_path, pod):
    *_, stateful_set = yaml.safe_load_all(KUBERNETES.read_text())
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    check_image(container["image"])
    assert container["readinessProbe"]["httpGet"]["path"] == "/readyz/replicas"
    fields = {"metadata.name": f"chronik-{pod}", "metadata.namespace": "streams",
              "metadata.labels['apps.kubernetes.io/pod-index']": str(pod)}
    variables = {}
    for entry in container["env"]:
        value = entry.get("value") or fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
        variables[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], value)
    settings = effective_settings(tmp_path, variables, container["command"] + container["args"])
    assert ('\njoin = "chronik-0' in settings) == (pod == 3)
    assert f"chronik-{pod}.chronik.streams.svc:9092" in settings
