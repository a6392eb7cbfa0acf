"""SASL against one real broker: sessions, wrong protocols, and what reaches its log."""

import base64
import contextlib
import http.client
import subprocess
import time
import urllib.request

import confluent_kafka
import kafka
import pytest

from broker import Broker
from raw_requests import RawClient, blob, frame, string

PASSWORD = "s3cret:of,the=admin"
TOKEN = "a-token-for-the-metrics-0123456789"
SECONDS = 60


@pytest.fixture
def secured(tmp_path):
    users = tmp_path / "user"
    users.write_text(f"admin:{PASSWORD}\n")
    users.chmod(0o600)
    properties = tmp_path / "server.properties"
    properties.write_text(
        "listeners=SASL_PLAINTEXT://127.0.0.1:0\n"
        "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN\n"
        "connections.max.reauth.ms=2000\n"
        f"bootstrap.user.file={users}\n"
    )
    token = tmp_path / "token"
    token.write_text(TOKEN)
    token.chmod(0o600)
    broker = Broker(tmp_path / "data", "--config", properties, "--admin-token-file", token)
    yield broker.start()
    assert broker.stop() == 0, broker.log
    assert "s3cret" not in broker.log


def until(condition, step):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        step()
        time.sleep(0.05)


def renewals(broker):
    url, headers = f"http://{broker.admin_address}/metrics", {"Authorization": f"Bearer {TOKEN}"}
    with urllib.request.urlopen(urllib.request.Request(url, headers=headers)) as response:
        lines = response.read().decode().splitlines()
    return sum(int(line.split()[-1]) for line in lines if 'outcome="reauthenticated"' in line)


def kcat(address, mechanism, password=PASSWORD):
    settings = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": mechanism,
        "sasl.username": "admin",
        "sasl.password": password,
    }
    options = [f"-X{key}={value}" for key, value in settings.items()] if mechanism else []
    return ["kcat", "-b", address, "-L", "-m", str(SECONDS), *options]


# Scenario 46: the librdkafka of Debian's kcat repeats its nonce (librdkafka #4895, kcat #462).
@pytest.mark.tour("Your Kafka clients work")
def test_kcat_logs_in_with_scram(secured):
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        listed = subprocess.run(kcat(secured.address, mechanism), capture_output=True, text=True)
        assert f"broker 1 at {secured.address}" in listed.stdout, listed.stderr


def test_librdkafka_renews_its_session_while_it_produces(secured):
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": secured.address,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "admin",
            "sasl.password": PASSWORD,
        }
    )
    errors = []

    def produce():
        producer.produce("t", b"v", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(SECONDS) == 0

    until(lambda: renewals(secured) > 0, produce)
    produce()
    assert set(errors) == {None}


def test_kafka_python_renews_its_session_while_it_produces(secured):
    producer = kafka.KafkaProducer(
        bootstrap_servers=secured.address,
        security_protocol="SASL_PLAINTEXT",
        sasl_mechanism="PLAIN",
        sasl_plain_username="admin",
        sasl_plain_password=PASSWORD,
    )
    offsets = []

    def produce():
        offsets.append(producer.send("t", b"v").get(SECONDS).offset)

    until(lambda: renewals(secured) > 0, produce)
    produce()
    producer.close()
    assert offsets == list(range(len(offsets)))


def test_a_fleet_behind_one_address_logs_in_beside_guesses_and_clients_that_left(secured):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(RawClient(secured)) for _ in range(300)]
        for client in clients:
            assert client.ask(frame(17, 1, string("PLAIN"))).take("h") == 0
        for number, client in enumerate(clients):
            password = PASSWORD if number >= 70 else "a guess"
            client.socket.sendall(frame(36, 1, blob(f"\0admin\0{password}".encode())))
        for client in clients[200:]:
            client.socket.close()
        assert [client.receive().take("h") for client in clients[:200]] == [58] * 70 + [0] * 130
    until(lambda: "the client left while" in secured.log, lambda: secured.read_log(1))


@pytest.mark.parametrize(("guesses", "user"), [(24, "admin"), (56, "other")])
def test_wrong_passwords_keep_no_right_one_out_of_the_admin_port(secured, guesses, user):
    with contextlib.ExitStack() as stack:

        def send(login):
            connection = http.client.HTTPConnection(secured.admin_address, timeout=SECONDS)
            stack.callback(connection.close)
            header = "Basic " + base64.b64encode(login.encode()).decode()
            connection.request("GET", "/admin/links", headers={"Authorization": header})
            return connection

        wrong = [send(f"{user}:guess {number}") for number in range(guesses)]
        assert send(f"admin:{PASSWORD}").getresponse().status == 200
        assert {connection.getresponse().status for connection in wrong} <= {401, 503}


@pytest.mark.parametrize(
    ("fixture", "mechanism", "line"),
    [
        ("secured", None, "connect with security.protocol=SASL_PLAINTEXT"),
        ("own_broker", "PLAIN", "has no SASL; connect with security.protocol=PLAINTEXT"),
        ("secured", "PLAIN", "wrong password"),
    ],
)
def test_the_log_says_why_a_client_gets_nothing(request, fixture, mechanism, line):
    broker = request.getfixturevalue(fixture)
    command = kcat(broker.address, mechanism, "s3cret, but wrong")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as client:
        try:
            until(lambda: line in broker.log, lambda: broker.read_log(1))
        finally:
            client.kill()
        assert b"broker 1 at" not in client.stdout.read()
