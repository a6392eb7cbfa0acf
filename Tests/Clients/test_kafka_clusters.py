"""Clusters from the files of charts, Compose examples and managed services."""

import hashlib

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from ports import free_address
from server_process import READY, check, servers
from sizes import sized

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
PASSWORD = "q7Zr2mXw9K"
ACLS = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
ADOPTED = "stands in for raft.secret.file"
UNCLEAN = "unclean.leader.election.enable"
# Names for --config-check only, which neither listens nor connects.
QUORUM = """\
node.id=1
process.roles=broker,controller
controller.listener.names=CONTROLLER
controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093
listeners=CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093
inter.broker.listener.name=INTERNAL
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
"""


def protocols(client="SASL_PLAINTEXT", internal="SASL_PLAINTEXT", controller="SASL_PLAINTEXT"):
    pairs = f"CLIENT:{client},INTERNAL:{internal},CONTROLLER:{controller}"
    return f"listener.security.protocol.map={pairs}\n"


def login(listener, password, user="node", others=""):
    options = f'username="{user}" password="{password}" user_{user}="{password}" {others}'
    return f"listener.name.{listener}.plain.sasl.jaas.config={PLAIN} {options};\n"


def clients(**users):
    options = " ".join(f'user_{name}="{password}"' for name, password in users.items())
    return f"listener.name.client.plain.sasl.jaas.config={PLAIN} {options};\n"


@pytest.fixture
def start(tmp_path):
    with servers(tmp_path) as start:
        yield start


@pytest.fixture
def checked(tmp_path):
    def checked(text, **env):
        (tmp_path / "server.properties").write_text(text)
        words = ["--config", tmp_path / "server.properties", "--data-dir", tmp_path / "data"]
        code, said = check("start", *words, "--kafka-env-enable", env=env)
        assert PASSWORD not in said
        return code, said

    return checked


def test_nodes_admit_each_other_by_the_controllers_password(start, tmp_path):
    kafka, internal, raft = ([free_address() for _ in range(3)] for _ in range(3))
    voters = ",".join(f"{n}@{raft[n]}" for n in range(3))

    def node(n, password=PASSWORD, *options):
        path = tmp_path / f"{n}.properties"
        path.write_text(
            f"{QUORUM}node.id={n}\ncontroller.quorum.voters={voters}\n"
            f"listeners=CLIENT://{kafka[n]},INTERNAL://{internal[n]},CONTROLLER://{raft[n]}\n"
            + protocols()
            # Like Bitnami's chart, which lists the clients' users on every listener.
            + login("controller", password, f"node{n}", 'user_user1="test"')
            + login("internal", f"another-{n}")
            + clients(user1="test")
        )
        data = ["--data-dir", tmp_path / f"data-{n}", "--admin-addr=none"]
        few = f"--offsets-topic-num-partitions={sized(1, full=50)}"
        return start("start", "--config", path, *data, few, *options)

    nodes = [node(n) for n in range(3)]
    for one in nodes:
        one.wait_for()
    client = {
        "bootstrap.servers": kafka[0],
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "user1",
        "sasl.password": "test",
    }
    producer = Producer(client)
    producer.produce("t", b"hello")
    assert producer.flush(30) == 0
    consumer = Consumer(client | {"group.id": "g", "enable.auto.commit": False})
    consumer.assign([TopicPartition("t", 0, 0)])
    assert consumer.poll(30).value() == b"hello"
    consumer.close()
    assert len(producer.list_topics("t", 30).topics["t"].partitions[0].replicas) == 3
    with pytest.raises(KafkaException):
        AdminClient(client | {"sasl.password": "wrong"}).list_topics(timeout=1)

    nodes[2].stop()
    stranger = node(2, "test").wait_for("share no secret")
    nodes[0].wait_for("share no secret")
    assert READY not in stranger.log
    stranger.stop()

    # The file wins, and may hold the derived secret: so a cluster moves to it node by node.
    derived = hashlib.pbkdf2_hmac(
        "sha256", PASSWORD.encode(), b"chronik raft secret", 600_000
    ).hex()
    (tmp_path / "secret").write_text(derived)
    nodes.append(node(2, "test", "--raft-secret-file", tmp_path / "secret").wait_for())
    assert not any(secret in one.log for one in nodes for secret in (PASSWORD, derived))


@pytest.mark.parametrize(
    "text,env,listener",
    [
        (protocols() + login("controller", PASSWORD), {}, "CONTROLLER"),
        (protocols(controller="PLAINTEXT") + login("internal", PASSWORD), {}, "INTERNAL"),
        (protocols(), {"KAFKA_CONTROLLER_PASSWORD": PASSWORD}, "CONTROLLER"),
        (protocols(controller="PLAINTEXT"), {"KAFKA_INTER_BROKER_PASSWORD": PASSWORD}, "INTERNAL"),
        (
            protocols() + "sasl.mechanism.controller.protocol=SCRAM-SHA-512\n",
            {
                "KAFKA_LISTENER_NAME_CONTROLLER_SCRAM___SHA___512_SASL_JAAS_CONFIG": (
                    f'{SCRAM} username="node" password="{PASSWORD}";'
                )
            },
            "CONTROLLER",
        ),
    ],
)
def test_the_password_is_found_where_kafka_and_bitnami_have_it(checked, text, env, listener):
    code, said = checked(QUORUM + text, **env)
    assert code == 0 and f"listener {listener} {ADOPTED}" in said, said
    assert "raft.addr 0.0.0.0:9093" not in said and "have no effect" not in said


def test_a_jaas_file_has_the_password(checked, tmp_path):
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'KafkaServer {{ {PLAIN} username="n" password="{PASSWORD}" user_a="b"; }};')
    code, said = checked(
        QUORUM + protocols(), KAFKA_OPTS=f"-Djava.security.auth.login.config={jaas}"
    )
    assert code == 0 and ADOPTED in said, said


@pytest.mark.parametrize(
    "text,code,expected",
    [
        ("", 78, "admits anybody"),
        (login("internal", PASSWORD), 78, "admits anybody"),
        (login("controller", "controller-password-placeholder"), 78, "is a placeholder"),
        (login("controller", "bitnami"), 78, "is easy to guess"),
        (login("controller", "controller_password"), 78, "is easy to guess"),
        (login("controller", "admin-secret") + clients(node="admin-secret"), 0, "easy to guess"),
        (login("controller", "admin-secret") + clients(node="admin-secret") + ACLS, 78, "to guess"),
        (login("controller", PASSWORD) + clients(app=PASSWORD), 0, "is also that of app"),
        (login("controller", PASSWORD) + clients(app=PASSWORD) + ACLS, 78, "could pass the ACLs"),
        (
            login("controller", PASSWORD) + clients(app=PASSWORD) + ACLS + "super.users=User:app",
            0,
            ADOPTED,
        ),
        (login("controller", PASSWORD, others='user_node2="x"'), 0, "node2 have other passwords"),
        (login("controller", PASSWORD) + "raft.secret.required=false", 78, "raft.secret.required"),
    ],
)
def test_a_password_that_would_open_more_than_the_listeners_is_refused(
    checked, text, code, expected
):
    found, said = checked(QUORUM + protocols() + text)
    assert found == code and expected in said, said


def test_the_brokers_password_cuts_off_no_upgraded_node_and_lasts_on_a_new_one(start, tmp_path):
    raft = free_address()
    (tmp_path / "server.properties").write_text(
        f"node.id=1\npeers=1@{raft}\nadmin.addr=none\nsasl.enabled.mechanisms=PLAIN\n"
        f"listeners=INTERNAL://{free_address()}\ninter.broker.listener.name=INTERNAL\n"
        + protocols(controller="PLAINTEXT")
        + login("internal", PASSWORD)
    )
    words = ["start", "--config", tmp_path / "server.properties", "--data-dir", tmp_path / "data"]
    start(*words).wait_for().stop()
    assert ADOPTED in check(*words)[1]
    (tmp_path / "data/node-password").unlink()
    code, said = check(*words)
    assert code == 0 and ADOPTED not in said and "admits anybody" in said


def test_an_open_controller_is_refused_beside_a_listener_with_a_login(checked):
    # A firewall may guard the open listener and not the controller's port.
    code, said = checked(QUORUM + protocols(internal="PLAINTEXT", controller="PLAINTEXT"))
    assert code == 78 and "past the authentication" in said, said


def test_the_initial_controllers_of_a_dynamic_quorum_are_the_peers(checked, tmp_path):
    text = QUORUM.replace("quorum.voters=1@a:9093,2@b:9093,3@", "quorum.bootstrap.servers=a:9093,")
    listed = tmp_path / "initial-controllers.txt"
    listed.write_text(",".join(f"{n}@n{n}:9093:{str(n) * 22}" for n in range(3)) + "\n")
    text += protocols() + login("controller", PASSWORD)
    code, said = checked(text, KAFKA_INITIAL_CONTROLLERS_FILE=str(listed))
    assert code == 0 and "3 nodes: 0@n0:9093, 1@n1:9093 (this one), 2@n2:9093" in said, said
    assert "bootstrap.servers is ignored" not in said


def test_unreadable_initial_controllers_start_no_standalone_node(checked, tmp_path):
    text = "node.id=1\nprocess.roles=broker,controller\nlisteners=PLAINTEXT://127.0.0.1:9092\n"
    code, said = checked(text, KAFKA_INITIAL_CONTROLLERS_FILE=str(tmp_path / "missing.txt"))
    assert code == 78 and "missing.txt" in said, said


@pytest.mark.parametrize(
    "line,expected",
    [
        (f"{UNCLEAN}=true", "elections stay clean"),
        ("default.replication.factor=2", "stops while either node is down"),
        (
            "default.replication.factor=2\noffsets.topic.replication.factor=1",
            "consumer groups stop",
        ),
        ("default.replication.factor=1\ntransaction.state.log.replication.factor=1", "lose their"),
        ("remote.log.storage.system.enable=true", "topics cannot be tiered"),
        ("max.connection.creation.rate=10", "is not enforced"),
        ("delegation.token.expiry.check.interval.ms=1", "have no effect"),
        ("log.message.timestamp.difference.max.ms=60000", 'timestamp.before.max.ms = "1m"'),
    ],
)
def test_what_loses_nothing_and_opens_nothing_is_accepted(checked, line, expected):
    code, said = checked(QUORUM + protocols() + login("controller", PASSWORD) + line)
    assert code == 0 and expected in said, said


def test_unclean_elections_are_described_as_having_no_effect(start, tmp_path):
    address = free_address()
    (tmp_path / "server.properties").write_text(
        f"{UNCLEAN}=true\nlisteners=PLAINTEXT://{address}\n"
    )
    words = ["--config", tmp_path / "server.properties", "--data-dir", tmp_path / "data"]
    server = start("start", *words, "--admin-addr=none").wait_for()
    admin = AdminClient({"bootstrap.servers": address})
    topics = [NewTopic("plain"), NewTopic("asking", config={UNCLEAN: "true"})]
    for created in admin.create_topics(topics).values():
        created.result(30)
    server.wait_for("elections stay clean")
    assert "resource=topic:asking" in server.log
    # Tools that keep a topic as declared compare its own value; nothing else says true.
    for kind, name, value in (
        ("topic", "plain", "false"),
        ("topic", "asking", "true"),
        ("broker", "1", "false"),
    ):
        (described,) = admin.describe_configs([ConfigResource(kind, name)]).values()
        assert described.result(30)[UNCLEAN].value == value


def test_a_node_of_a_cluster_says_that_a_standalone_node_made_its_directory(start, tmp_path):
    common = ["--listen-addr", free_address(), "--data-dir", tmp_path / "data", "--admin-addr=none"]
    start("start", *common).wait_for().stop()
    raft = free_address()
    for nodes in f"--peers=1@{raft}", f"--join={free_address()}":
        said = start("start", *common, "--node-id=1", "--raft-addr", raft, nodes).refusal()
        assert "was made by a standalone node" in said and "Move its content away" in said
    start("start", *common).wait_for()
