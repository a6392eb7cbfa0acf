"""The image's own file system, started as the Kafka modules of Testcontainers start it."""

import contextlib
import re

import pytest
from containers import Container
from installed import run
from port_proxy import CONTAINER_ADDRESS
from testcontainers_modules import (
    ALIAS,
    CONFLUENT,
    HOSTNAME,
    MODULES,
    PORT_CHECKS,
    PUBLISHED_PORT,
)

from cluster import eventually

pytestmark = pytest.mark.install


@pytest.fixture
def started(image, network, tmp_path):
    """Starts a module's container, then copies its script in. Both streams go to `log`."""
    root, log, hosts = tmp_path / "root", tmp_path / "log", tmp_path / "hosts"
    run("cp", "-a", image.root, root)
    hosts.write_text(f"127.0.0.1 localhost\n{CONTAINER_ADDRESS} {HOSTNAME} {ALIAS}\n")
    (volume,) = image.config["Volumes"]

    @contextlib.contextmanager
    def start(module):
        entrypoint = [] if module.replaces_entrypoint else image.config["Entrypoint"]
        with log.open("w") as output:
            container = Container(
                network.container, root, entrypoint + module.command,
                user=image.config["User"].split(":"),
                environment=image.environment | module.variables,
                mounts=image.volume(volume, tmp_path / "volume") | {"/etc/hosts": hosts},
                name=HOSTNAME, read_only=False, output=output,
            )
        with contextlib.closing(container):
            network.publish(PUBLISHED_PORT, module.port)
            text = "\n".join(["#!/bin/bash", *module.script])
            if module.is_written_inside:
                container.run("sh", "-c", 'echo "$0" > $1.new && mv $1.new $1', text, module.path)
            else:
                script = tmp_path / "script"
                script.write_text(text)
                script.chmod(module.mode)
                script.rename(root / module.path.lstrip("/"))
            yield container, log

    return start


@pytest.mark.parametrize("name", MODULES)
def test_a_module_gets_a_broker_that_serves(started, image, host, name):
    module = MODULES[name]
    with started(module) as (container, log):

        def awaited():
            text = log.read_text()
            assert container.process.poll() is None, text
            # Java's match is the strictest: of one whole line.
            return any(re.fullmatch(module.awaited, line) for line in text.splitlines())

        if module.awaited:
            eventually(awaited, "the awaited line")
        else:
            container.wait_for(*image.config["Healthcheck"]["Test"][1:])
        # At once and without a retry: the line must not come before the listeners.
        for check in PORT_CHECKS:
            container.run("/bin/sh", "-c", check.format(port=module.port))
        kcat = f"timeout 60 kcat -b localhost:{PUBLISHED_PORT}"
        host.shell(f"echo hello | {kcat} -P -t greetings")
        assert host.shell(f"{kcat} -C -t greetings -e") == "hello\n"
        member = f"{kcat} -G readers -X auto.offset.reset=earliest -c 1 greetings"
        assert host.shell(member) == "hello\n"
        container.run("chronik", "produce", "greetings", "--brokers", module.internal,
                      input="again\n")
        assert host.shell(member) == "again\n"

    text = log.read_text()
    assert not re.search("Permission denied|not found|No such file| ERROR ", text), text
    assert ("CLUSTER_ID is not used" in text) == ("CLUSTER_ID" in module.variables)


def test_a_broker_that_cannot_start_ends_its_container_without_the_line(started):
    module = MODULES["java"]
    elsewhere = module.variables["KAFKA_LISTENERS"].replace("0.0.0.0:9093", "10.93.0.3:9093")
    module = module._replace(variables=module.variables | {"KAFKA_LISTENERS": elsewhere})
    with started(module) as (container, log):
        assert container.process.wait(60) == 1
    assert "the broker cannot start" in log.read_text()
    assert not re.search(module.awaited, log.read_text())


def test_a_user_that_formatting_should_create_ends_the_start(started):
    module = MODULES["python-kraft"]
    step = "kafka-storage format --add-scram SCRAM-SHA-256=[name=ada,password=swordfish]"
    module = module._replace(script=[f"echo '{step}' >> {CONFLUENT}/configure", *module.script])
    with started(module) as (container, log):
        assert container.process.wait(60) == 1
    assert "set KAFKA_CLIENT_USERS" in log.read_text() and "swordfish" not in log.read_text()
