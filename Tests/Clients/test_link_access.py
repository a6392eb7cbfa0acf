"""ACLs, users and subscriptions between two secured clusters, and a link's logins with tokens."""

import base64
import contextlib
import datetime
import http.server
import socket
import struct
import threading
import time
import urllib.parse
from unittest import mock

import pytest
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from broker import Broker
from command import Chronik
from oidc_provider import Handler, Provider
from waiting import eventually

SECONDS = 60


def write(path, properties):
    path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    return path


class Site:
    """A node whose clients must log in; `chronik` is its super user."""

    def __init__(self, folder, links, *settings):
        folder.mkdir()
        (folder / "root").write_text("root:root-password\n")
        (folder / "root").chmod(0o600)
        settings = [
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
            "connection.failed.authentication.delay.ms=0",
            f"bootstrap.user.file={folder}/root",
            "authorization.enable=true",
            f"link.credentials.dir={links}",
            "link.sync.interval.ms=100",
            "offsets.topic.num.partitions=1",
            *settings,
        ]
        options = [word for setting in settings for word in ("--set", setting)]
        self.broker = Broker(folder / "data", *options).start()
        self.file = write(links / folder.name, self.login("root", "root-password"))
        self.chronik = Chronik(CHRONIK_COMMAND_CONFIG=self.file)

    def login(self, user, password):
        return {
            "bootstrap.servers": self.broker.address,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": user,
            "sasl.password": password,
        }

    def admits(self, user, password):
        client = Chronik(CHRONIK_BROKERS=self.broker.address, CHRONIK_SASL_PASSWORD=password)
        return client.run("topic", "list", "--sasl-user", user, code=None).returncode == 0

    def add_user(self, name, password, verb="create"):
        self.chronik.run("user", verb, name, "--password-stdin", input=password)

    def acl(self, verb, principal, *words):
        self.chronik.run("acl", verb, "--principal", principal, *words)

    def acls(self):
        found = self.chronik.json("acl", "list")
        return {(acl["principal"], acl["operation"], acl["permission"]) for acl in found}

    def differences(self):
        found = self.chronik.json("link", "status", "standby", code=None)["differences"]
        return {one["id"]: one for one in found or []}


@pytest.fixture
def site(tmp_path):
    (tmp_path / "links").mkdir()
    with contextlib.ExitStack() as stack:

        def start(name, *settings):
            started = Site(tmp_path / name, tmp_path / "links", *settings)
            stack.callback(started.broker.stop)
            return started

        yield start


def test_denials_and_users_follow_in_both_directions(site, tmp_path):
    east, west = site("east"), site("west")
    east.chronik.run("topic", "create", "ledger")
    for name in ("app", "leaver", "twin", "auditor", "link"):
        east.add_user(name, f"{name}-east")
    west.add_user("twin", "twin-west")
    west.acl("grant", "auditor", "--cluster", "--operation", "describe")
    grant = ["--topic", "ledger", "--operation", "write"]
    east.acl("grant", "app", *grant)
    east.acl("grant", "*", *grant, "--deny")
    rights = ["--operation", "describe,describe-configs"]
    east.acl("grant", "link", "--topic", "*", "--group", "*", "--cluster", *rights)
    east.acl("grant", "link", "--topic", "*", "--operation", "read")
    east.chronik.run("config", "set", "--client-metrics", "all", "metrics=org.apache.kafka")
    write(tmp_path / "links/link", east.login("link", "link-east"))
    link = ["--from", east.broker.address, "--credentials", "link"]
    west.chronik.run("link", "create", "standby", *link)
    west.chronik.run("link", "status", "standby", "--wait", SECONDS)

    copies = {("User:app", "write", "allow"), ("User:*", "write", "deny")}
    assert west.acls() == copies | {("User:auditor", "describe", "allow")}
    assert "org.apache" in west.chronik.run("config", "get", "--client-metrics", "all").stdout
    assert "needs Alter" in west.differences()["user:app"]["detail"]
    assert not west.admits("app", "app-east")

    east.acl("grant", "link", "--cluster", "--operation", "alter")
    eventually(lambda: west.admits("app", "app-east"), "the user is copied")
    assert west.admits("twin", "twin-west") and not west.admits("auditor", "auditor-east")
    eventually(lambda: set(west.differences()) == {"user:twin", "user:auditor"}, "both are named")
    assert not any(one["stops"] for one in west.differences().values())
    east.add_user("app", "app-new", "set-password")
    east.chronik.run("user", "delete", "leaver", "--yes")
    eventually(lambda: not west.admits("leaver", "leaver-east"), "the deletion follows")
    assert west.admits("app", "app-new") and not west.admits("app", "app-east")
    assert "users to a link" in east.broker.read_log()

    source = ["--source-config", east.file, "--reverse-credentials", "west"]
    west.chronik.run("link", "switch", "standby", *source, "--stop-writers", "--yes")
    assert copies <= east.acls() & west.acls()
    west.acl("revoke", "app", *grant, "--yes")
    west.chronik.run("user", "delete", "app", "--yes")
    eventually(lambda: not east.admits("app", "app-new"), "the deletion follows back")
    eventually(lambda: copies & east.acls() == {("User:*", "write", "deny")}, "so does the ACL's")
    assert east.admits("twin", "twin-east") and east.admits("auditor", "auditor-east")


def test_a_queue_whose_rules_the_link_may_not_read_stops_a_cut_over(site, tmp_path):
    east, west = site("east"), site("west")
    east.chronik.run("produce", "jobs", input="job\n")
    east.add_user("link", "link-east")
    rights = ["--operation", "describe,describe-configs"]
    east.acl("grant", "link", "--topic", "*", "--cluster", *rights)
    east.acl("grant", "link", "--topic", "*", "--operation", "read")
    east.acl("grant", "link", "--group", "*", "--operation", "describe")
    for group in ("payers", "plain"):
        east.chronik.run("group", "seek", group, "--share", "-t", "jobs", "--to-offset", 0, "--yes")
    rule = ["config", "set", "--group", "payers", "share.isolation.level=read_committed"]
    east.chronik.run(*rule)
    write(tmp_path / "links/link", east.login("link", "link-east"))
    link = ["--from", east.broker.address, "--credentials", "link"]
    west.chronik.run("link", "create", "standby", *link)
    eventually(lambda: "group-config:payers" in west.differences(), "the group is named")
    refused = west.chronik.run("link", "promote", "standby", "--yes", code=1)
    assert "--accept group-config:payers" in refused.stderr and "plain" not in refused.stderr
    west.chronik.run(*rule)
    west.chronik.run("link", "promote", "standby", "--yes")


def test_a_source_without_logins_lets_nobody_in(site, tmp_path):
    west, source = site("west"), Broker(tmp_path / "open").start()
    try:
        anybody = Chronik(CHRONIK_BROKERS=source.address)
        anybody.run("user", "create", "guest", "--password-stdin", input="guest-password")
        west.chronik.run("link", "create", "standby", "--from", source.address)
        eventually(lambda: "user:guest" in west.differences(), "the user is named")
        assert "without a login" in west.differences()["user:guest"]["detail"]
        assert not west.admits("guest", "guest-password")
    finally:
        source.stop()


def hide_apis(client, port, hidden):
    """Relays one connection to a broker, whose ApiVersions then lacks these keys."""

    def frame(stream):
        return stream.read(int.from_bytes(stream.read(4)))

    with (
        contextlib.suppress(OSError),
        client,
        socket.create_connection(("127.0.0.1", port)) as broker,
        client.makefile("rb") as requests,
        broker.makefile("rb") as responses,
    ):
        while request := frame(requests):
            broker.sendall(len(request).to_bytes(4) + request)
            response = frame(responses)
            if request[:4] == struct.pack(">hh", 18, 0):
                rows = [r for r in struct.iter_unpack(">h4s", response[10:]) if r[0] not in hidden]
                kept = b"".join(struct.pack(">h4s", *row) for row in rows)
                response = response[:6] + len(rows).to_bytes(4) + kept
            client.sendall(len(response).to_bytes(4) + response)


def test_a_source_without_the_apis_has_no_rules(site, tmp_path):
    def relay():
        with contextlib.suppress(OSError):
            while True:
                arguments = (front.accept()[0], source.port, {29, 48, 50, 74})
                threading.Thread(target=hide_apis, args=arguments, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as front, contextlib.ExitStack() as stack:
        address = f"127.0.0.1:{front.getsockname()[1]}"
        source = Broker(tmp_path / "hosted", "--set", f"advertised.addr={address}").start()
        stack.callback(source.stop)
        threading.Thread(target=relay, daemon=True).start()
        Chronik(CHRONIK_BROKERS=address).run("topic", "create", "orders")
        west = site("west")
        west.chronik.run("link", "create", "standby", "--from", address)
        west.chronik.run("link", "status", "standby", "--wait", "20s")
        assert set(west.differences()) == {"acl:source"}
        west.chronik.run("link", "promote", "standby", "--yes")


def test_a_link_and_the_command_renew_their_tokens(site, tmp_path):
    class ShortTokens(Handler):
        def do_POST(self):
            form = self.rfile.read(int(self.headers["Content-Length"])).decode()
            requests.append((self.headers["Authorization"], form))
            ends.append(int(time.time()) + 4)
            self.respond({"access_token": provider.token("mover", exp=ends[-1]), "expires_in": 2})

    requests, ends = [], []
    with contextlib.closing(Provider()) as provider:
        provider.server.RequestHandlerClass = ShortTokens
        mechanisms = "sasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-256"
        east = site("east", mechanisms, "super.users=User:mover", *provider.settings)
        west = site("west")
        properties = {
            "bootstrap.servers": east.broker.address,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": f"{provider.url}/token",
            "sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer."
            'OAuthBearerLoginModule required clientId="id" clientSecret="s3cret" scope="kafka";',
        }
        mover = Chronik(CHRONIK_COMMAND_CONFIG=write(tmp_path / "links/oauth", properties))
        mover.run("topic", "create", "orders")
        login = "Basic " + base64.b64encode(b"id:s3cret").decode()
        assert requests == [(login, "grant_type=client_credentials&scope=kafka")]
        link = ["--from", east.broker.address, "--credentials", "oauth"]
        west.chronik.run("link", "create", "standby", *link)
        eventually(lambda: time.time() > ends[1], "the link's first token has ended")
        east.chronik.run("produce", "orders", input="late\n")
        read = ["consume", "orders", "--offset", 0]
        eventually(lambda: west.chronik.run(*read, code=None).stdout == "late\n", "it is copied")
        assert "s3cret" not in west.broker.read_log()


@contextlib.contextmanager
def refusing_broker():
    """Yields its address and the bodies of the requests that it gets; it refuses every login."""
    messages = []
    responses = {
        18: struct.pack(">hi6h", 0, 2, 17, 1, 1, 36, 0, 0),
        17: struct.pack(">hi", 0, 0),
        36: struct.pack(">hh7si", 58, 7, b"refused", 0),
    }

    def serve():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as peer, peer.makefile("rb") as stream:
                    while size := stream.read(4):
                        request = stream.read(int.from_bytes(size))
                        key, _, number, id_bytes = struct.unpack_from(">hhih", request)
                        messages.append(request[10 + id_bytes :])
                        body = number.to_bytes(4) + responses[key]
                        peer.sendall(len(body).to_bytes(4) + body)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}", messages


def sasl_attributes(tmp_path, properties, **variables):
    """What `chronik` sends to log in, with no AWS variables but these, and what it prints."""
    with refusing_broker() as (address, messages):
        head = {"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT"}
        chronik = Chronik(CHRONIK_COMMAND_CONFIG=write(tmp_path / "client", head | properties))
        others = {k: v for k, v in chronik.environment.items() if not k.startswith("AWS_")}
        chronik.environment = others | variables
        failure = chronik.run("topic", "list", code=None).stderr
    assert messages[1:2] == [b"\0\x0bOAUTHBEARER"], failure
    pairs = messages[2][4:].decode().split("\1")[1:-2] if len(messages) > 2 else []
    return dict(pair.split("=", 1) for pair in pairs), failure


def test_extensions_are_sent_and_a_bad_token_is_not(tmp_path):
    with contextlib.closing(Provider()) as provider:
        properties = {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": provider.url,
            "sasl.oauthbearer.client.id": "id",
            "sasl.oauthbearer.client.secret": provider.secret_for("t0k"),
            "sasl.oauthbearer.extensions": "logicalCluster=lkc-1,identityPoolId=p-2",
        }
        sent, _ = sasl_attributes(tmp_path, properties)
        assert sent == {"auth": "Bearer t0k", "logicalCluster": "lkc-1", "identityPoolId": "p-2"}
        properties["sasl.oauthbearer.client.secret"] = provider.secret_for("two words")
        sent, failure = sasl_attributes(tmp_path, properties)
        assert not sent and f"no token from {provider.url}" in failure


@pytest.mark.parametrize("role", ["", 'awsRoleArn="arn:aws:iam::1:role/r" awsRoleExternalId="x"'])
def test_the_token_for_msk_is_signed_as_by_the_sdk(tmp_path, role):
    class TokenService(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            form = self.rfile.read(int(self.headers["Content-Length"])).decode()
            asked.append((self.headers["Authorization"], dict(urllib.parse.parse_qsl(form))))
            body = (
                b"<R><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>"
                b"<SecretAccessKey>role-key</SecretAccessKey><SessionToken>a+b=</SessionToken>"
                b"</Credentials></AssumeRoleResult></R>"
            )
            self.send_response_only(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    asked = []
    properties = {
        "sasl.mechanism": "AWS_MSK_IAM",
        "sasl.jaas.config": f"software.amazon.msk.auth.iam.IAMLoginModule required {role};",
        "aws.region": "eu-west-1",
    }
    with http.server.HTTPServer(("127.0.0.1", 0), TokenService) as service:
        threading.Thread(target=service.serve_forever, args=[0.01], daemon=True).start()
        sent, _ = sasl_attributes(
            tmp_path,
            properties,
            AWS_ACCESS_KEY_ID="USER",
            AWS_SECRET_ACCESS_KEY="user-key",
            AWS_ENDPOINT_URL_STS=f"http://127.0.0.1:{service.server_port}",
        )
        service.shutdown()

    def parameters(url):
        return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(url).query))

    token = sent["auth"].removeprefix("Bearer ")
    ours = parameters(base64.urlsafe_b64decode(token + "==").decode())
    keys = Credentials("ROLE", "role-key", "a+b=") if role else Credentials("USER", "user-key")
    request = AWSRequest(
        "GET", "https://kafka.eu-west-1.amazonaws.com/", params={"Action": "kafka-cluster:Connect"}
    )
    signed = datetime.datetime.strptime(ours["X-Amz-Date"], "%Y%m%dT%H%M%SZ")
    with mock.patch("botocore.auth.get_current_datetime", return_value=signed):
        SigV4QueryAuth(keys, "kafka-cluster", "eu-west-1", expires=900).add_auth(request)
    assert ours == parameters(request.url) | {"User-Agent": "chronik"}
    assert [
        ("Credential=USER/" in header and "/sts/" in header, form["Action"], form["ExternalId"])
        for header, form in asked
    ] == ([(True, "AssumeRole", "x")] if role else [])
