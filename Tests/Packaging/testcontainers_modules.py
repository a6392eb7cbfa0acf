"""How Testcontainers' Kafka modules start a container.

The versions are Java 2.0.5, Python 4.15.0, Go 0.44.0, Rust 0.15.0, Node 12.1.0 and .NET 4.13.0.
Each starts a shell that waits for a script. Once the engine has chosen the published port, the
module puts that script in place, and waits for a line of the log or for the image's health check.
"""

from typing import NamedTuple

from port_proxy import CONTAINER_ADDRESS

HOSTNAME, ALIAS = "0123456789ab", "kafka"
PUBLISHED_PORT = 32768
CONFLUENT = "/etc/confluent/docker"


class Module(NamedTuple):
    variables: dict[str, str]
    script: list[str]
    # None for the image's health check.
    awaited: str | None
    # For the machine's clients, and for those in the container's network.
    port: int = 9093
    internal: str = f"{HOSTNAME}:9092"
    path: str = "/tmp/testcontainers_start.sh"
    mode: int = 0o777
    interpreter: str = ""
    replaces_entrypoint: bool = False
    # Whether the image's user writes the script; otherwise it is copied in as root.
    is_written_inside: bool = False

    @property
    def command(self):
        wait = f"while [ ! -f {self.path} ]; do sleep 0.1; done;"
        return ["sh", "-c", " ".join(filter(None, [wait, self.interpreter, self.path]))]


def kafka(**settings):
    return {f"KAFKA_{key.upper()}": str(value) for key, value in settings.items()}


def listeners(**ports):
    return kafka(
        listeners=",".join(f"{name}://0.0.0.0:{port}" for name, port in ports.items()),
        listener_security_protocol_map=",".join(f"{name}:PLAINTEXT" for name in ports),
    )


def advertise(internal):
    return f"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:{PUBLISHED_PORT},{internal}"


def start_zookeeper(file):
    return [
        f"echo 'clientPort=2181' > {file}",
        f"echo 'dataDir=/var/lib/zookeeper/data' >> {file}",
        f"echo 'dataLogDir=/var/lib/zookeeper/log' >> {file}",
        f"zookeeper-server-start {file} &",
    ]


def format_storage(cluster_id):
    command = f"kafka-storage format --ignore-formatted -t {cluster_id}"
    return [
        f"sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' {CONFLUENT}/configure",
        f"echo '{command} -c /etc/kafka/kafka.properties' >> {CONFLUENT}/configure",
    ]


RUNNING = ".*Transitioning from RECOVERY to RUNNING.*"
ZOOKEEPER_STARTED = r".*\[KafkaServer id=\d+\] started.*"
SKIP_CHECKS = f"echo '' > {CONFLUENT}/ensure"
CONFIGURE_AND_LAUNCH = [f"{CONFLUENT}/configure", f"{CONFLUENT}/launch"]

COMMON = kafka(
    inter_broker_listener_name="BROKER", group_initial_rebalance_delay_ms=0,
    offsets_topic_replication_factor=1, offsets_topic_num_partitions=1,
)
JAVA_AND_GO = COMMON | kafka(
    transaction_state_log_replication_factor=1, transaction_state_log_min_isr=1,
    log_flush_interval_messages=2**63 - 1,
)
KRAFT = kafka(
    node_id=1, process_roles="broker,controller", controller_listener_names="CONTROLLER",
    controller_quorum_voters="1@localhost:9094",
)
ZOOKEEPER_LISTENERS = listeners(PLAINTEXT=9093, BROKER=9092) | kafka(broker_id=1)
KRAFT_LISTENERS = listeners(PLAINTEXT=9093, BROKER=9092, CONTROLLER=9094) | kafka(broker_id=1)

JAVA_ID = "4L6g3nShT-eMCtK--X86sw"
JAVA = JAVA_AND_GO | KRAFT | {"CLUSTER_ID": JAVA_ID}
JAVA_LISTENERS = listeners(PLAINTEXT=9092, BROKER=9093, CONTROLLER=9094)
# From withListener("kafka:19092"), which passes the lists through a hash set.
JAVA_MORE_LISTENERS = kafka(
    listeners=f"CONTROLLER://0.0.0.0:9094,TC-0://{ALIAS}:19092,BROKER://0.0.0.0:9093,"
    "PLAINTEXT://0.0.0.0:9092",
    listener_security_protocol_map="TC-0:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,"
    "BROKER:PLAINTEXT",
)

PYTHON_ID = "MkU3OEVBNTcwNTJENDM2Qk"
PYTHON = COMMON | kafka(log_flush_interval_messages=10_000_000)
PYTHON_SCRIPT = {"path": "/tc-start.sh", "mode": 0o644, "interpreter": "sh"}
PYTHON_LAUNCH = [
    advertise("BROKER://$(hostname -i):9092"), f". {CONFLUENT}/bash-config", *CONFIGURE_AND_LAUNCH,
]

RUST_SCRIPT = "/opt/kafka/testcontainers_start.sh"
RUST = JAVA_LISTENERS | {"CLUSTER_ID": "5L6g3nShT-eMCtK--X86sw"} | kafka(
    broker_id=1, process_roles="broker,controller", controller_listener_names="CONTROLLER",
    controller_quorum_voters="1@localhost:9094", inter_broker_listener_name="BROKER",
    offsets_topic_replication_factor=1,
    advertised_listeners="PLAINTEXT://localhost:9092,BROKER://localhost:9092",
)

NODE = COMMON | kafka(
    transaction_state_log_min_isr=1, log_flush_interval_messages=2**63 - 1,
    confluent_support_metrics_enable="false", advertised_listeners="BROKER://localhost:9092",
)
NODE_ADVERTISE = (
    f"export KAFKA_ADVERTISED_LISTENERS=BROKER://{HOSTNAME}:9092,"
    f"PLAINTEXT://localhost:{PUBLISHED_PORT}"
)

DOTNET = JAVA | JAVA_LISTENERS | kafka(
    broker_id=1, listeners="PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094",
)

MODULES = {
    # The package org.testcontainers.kafka.
    "java": Module(
        JAVA | JAVA_LISTENERS,
        [advertise(f"BROKER://{HOSTNAME}:9093"), "/etc/kafka/docker/run"],
        RUNNING, port=9092, internal=f"{HOSTNAME}:9093",
    ),
    "java-with-listener": Module(
        JAVA | JAVA_MORE_LISTENERS,
        [advertise(f"BROKER://{HOSTNAME}:9093,TC-0://{ALIAS}:19092"), "/etc/kafka/docker/run"],
        RUNNING, port=9092, internal=f"{ALIAS}:19092",
    ),
    "java-confluent": Module(
        JAVA | JAVA_LISTENERS,
        [advertise(f"BROKER://{HOSTNAME}:9093"), f"{CONFLUENT}/run"],
        RUNNING, port=9092, internal=f"{HOSTNAME}:9093",
    ),
    # The deprecated org.testcontainers.containers.KafkaContainer.
    "java-deprecated": Module(
        JAVA_AND_GO | ZOOKEEPER_LISTENERS | kafka(zookeeper_connect="localhost:2181"),
        [advertise(f"BROKER://{HOSTNAME}:9092"), SKIP_CHECKS,
         *start_zookeeper("/tmp/zookeeper.properties"), f"{CONFLUENT}/run"],
        ZOOKEEPER_STARTED, replaces_entrypoint=True,
    ),
    "java-deprecated-kraft": Module(
        JAVA | KRAFT_LISTENERS,
        [advertise(f"BROKER://{HOSTNAME}:9092"), *format_storage(f'"{JAVA_ID}"'),
         f"{CONFLUENT}/run"],
        RUNNING, replaces_entrypoint=True,
    ),
    "python": Module(
        PYTHON | ZOOKEEPER_LISTENERS,
        [*start_zookeeper("zookeeper.properties"),
         "export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'", *PYTHON_LAUNCH],
        ZOOKEEPER_STARTED, **PYTHON_SCRIPT,
    ),
    "python-kraft": Module(
        PYTHON | KRAFT | KRAFT_LISTENERS | {"CLUSTER_ID": PYTHON_ID},
        [*format_storage(PYTHON_ID), *PYTHON_LAUNCH],
        ".*Kafka Server started.*", **PYTHON_SCRIPT,
    ),
    "go": Module(
        JAVA_AND_GO | KRAFT | KRAFT_LISTENERS
        | kafka(rest_bootstrap_servers=KRAFT_LISTENERS["KAFKA_LISTENERS"]),
        [f"source {CONFLUENT}/bash-config", advertise(f"BROKER://{HOSTNAME}:9092"),
         *format_storage('"$(kafka-storage random-uuid)"'), SKIP_CHECKS, *CONFIGURE_AND_LAUNCH],
        RUNNING, path="/usr/sbin/testcontainers_start.sh", mode=0o755, interpreter="bash",
        replaces_entrypoint=True,
    ),
    # kafka::apache::Kafka.
    "rust": Module(
        RUST, [advertise("BROKER://localhost:9093"), "/etc/kafka/docker/run"],
        ".*Kafka Server started.*", port=9092, internal="localhost:9093", path=RUST_SCRIPT,
        interpreter=f"chmod 755 {RUST_SCRIPT} &&", replaces_entrypoint=True, is_written_inside=True,
    ),
    "node": Module(
        NODE | ZOOKEEPER_LISTENERS | kafka(zookeeper_connect="localhost:2181"),
        [NODE_ADVERTISE, SKIP_CHECKS, *start_zookeeper("zookeeper.properties"), f"{CONFLUENT}/run"],
        None, replaces_entrypoint=True,
    ),
    "node-kraft": Module(
        NODE | KRAFT | KRAFT_LISTENERS | {"CLUSTER_ID": JAVA_ID},
        [NODE_ADVERTISE, f"{CONFLUENT}/run"],
        None, replaces_entrypoint=True,
    ),
    # With the vendor Apache. The list of advertised listeners ends with a comma.
    "dotnet": Module(
        DOTNET, [advertise(f"BROKER://{CONTAINER_ADDRESS}:9093,"), "exec /etc/kafka/docker/run"],
        RUNNING, port=9092, internal=f"{CONTAINER_ADDRESS}:9093", path="/testcontainers.sh",
        mode=0o755, replaces_entrypoint=True,
    ),
}

# What the wait for a listening port runs first with /bin/sh, in Java and in Go.
PORT_CHECKS = [
    "grep -i ':0*{port:x}' /proc/net/tcp*",
    "cat /proc/net/tcp* | awk '{{print $2}}' | grep -i :{port:04x}",
]
