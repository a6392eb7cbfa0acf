"""The schema registry's port: the tokens and certificates of listeners, and requests' bodies."""

import concurrent.futures
import contextlib
import gzip
import http.client
import http.server
import json
import pathlib
import re
import socket
import ssl
import threading
import time

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.error import SchemaRegistryError

from broker import START_SECONDS, Broker
from certificates import Authority
from command import Chronik
from oidc_provider import Provider, SigningKey, encoded
from ports import free_address

ADMIN_TOKEN = "0123456789abcdef" * 2
STRING = json.dumps({"schema": '"string"'}).encode()


class Site:
    """A node with a registry; each listener is `NAME=PROTOCOL`, and `User:admin` may do all."""

    def __init__(self, folder, listeners, *settings, has_tls=True):
        self.authority = Authority(folder)
        self.server = self.authority.server()
        self.addresses = {item.split("=")[0]: free_address() for item in listeners}
        self.registry = free_address()
        self.url = f"{'https' if has_tls else 'http'}://{self.registry}"
        (folder / "token").write_text(ADMIN_TOKEN)
        settings = [
            "listener.security.protocol.map=" + ",".join(listeners).replace("=", ":"),
            f"schema.registry.addr={self.registry}",
            f"admin.token.file={folder / 'token'}",
            f"ssl.cert.file={self.server.certificate}",
            f"ssl.key.file={self.server.key}",
            "authorization.enable=true",
            "super.users=User:admin",
            *settings,
        ]
        if has_tls:
            settings.append(f"admin.tls.cert.file={self.server.certificate}")
            settings.append(f"admin.tls.key.file={self.server.key}")
        self.broker = Broker(
            folder / "data",
            *("--listeners", ",".join(f"{n}://{a}" for n, a in self.addresses.items())),
            *(word for setting in settings for word in ("--set", setting)),
        )

    def __enter__(self):
        self.broker.start()
        return self

    def __exit__(self, *_):
        assert self.broker.stop() == 0, self.broker.log

    def client(self, token=None, identity=None):
        settings = {"url": self.url, "max.retries": 0}
        if self.url.startswith("https"):
            settings["ssl.ca.location"] = self.authority.certificate
        if identity:
            settings["ssl.certificate.location"], settings["ssl.key.location"] = identity
        if token:
            settings["bearer.auth.credentials.source"] = "STATIC_TOKEN"
            settings["bearer.auth.token"] = token
            settings["bearer.auth.logical.cluster"] = "any"
            settings["bearer.auth.identity.pool.id"] = "any"
        return SchemaRegistryClient(settings)

    def status(self, subject="orders-value", **login):
        """Of a registration."""
        try:
            self.client(**login).register_schema(subject, Schema('"string"', "AVRO"))
        except SchemaRegistryError as error:
            return error.http_status_code
        return 200

    def connect(self, identity=None):
        if not self.url.startswith("https"):
            return http.client.HTTPConnection(self.registry, timeout=START_SECONDS)
        context = ssl.create_default_context(cafile=self.authority.certificate)
        if identity:
            context.load_cert_chain(*identity)
        return http.client.HTTPSConnection(self.registry, timeout=START_SECONDS, context=context)

    def command(self, listener, token=None, identity=None, **variables):
        variables["CHRONIK_BROKERS"] = self.addresses[listener]
        variables["CHRONIK_TLS_CA"] = self.authority.certificate
        if token:
            variables["CHRONIK_SASL_TOKEN"] = token
        if identity:
            variables["CHRONIK_TLS_CERT"], variables["CHRONIK_TLS_KEY"] = identity
        return Chronik(**variables)

    def wait_for_log(self, pattern):
        until(lambda: re.search(pattern, self.broker.read_log()))


def until(condition, seconds=START_SECONDS):
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def call(connection, method, path, body=None, **headers):
    names = {name.replace("_", "-"): value for name, value in headers.items()}
    connection.request(method, path, body, names)
    response = connection.getresponse()
    return response.status, json.load(response)


def grant(command, principal):
    command.run("acl", "grant", "--principal", principal, "--producer", "--topic", "orders")


@pytest.fixture(scope="module")
def provider():
    with contextlib.closing(Provider()) as running:
        yield running


def oauth(provider):
    skew = "sasl.oauthbearer.clock.skew.seconds=0"
    return ["sasl.enabled.mechanisms=OAUTHBEARER", skew, *provider.settings]


def test_a_token_has_the_principal_and_the_acls_that_it_has_at_the_broker(tmp_path, provider):
    with Site(tmp_path, ["APPS=SASL_SSL"], *oauth(provider)) as site:
        grant(site.command("APPS", provider.token("admin")), "shop")
        shop = provider.token("shop", groups="g" * 20_000)
        assert site.status(token=shop) == 200
        assert site.status("pay-value", token=shop) == 403
        site.wait_for_log("changed.*User:shop.*subject:orders-value")

        unsigned = encoded(b'{"alg":"none"}') + "." + provider.token("admin").split(".")[1] + "."
        refused = [
            unsigned,
            provider.token("admin", SigningKey("first")),
            provider.token("admin", iss="https://another"),
        ]
        assert [site.status(token=token) for token in [*refused, None]] == [401] * 4
        site.wait_for_log("Bearer.*(iss|issuer)")
        assert site.client(ADMIN_TOKEN).get_subjects() == ["orders-value"]
        assert site.status(token=ADMIN_TOKEN) == 403

        kept = site.connect()
        assert call(kept, "GET", "/subjects", Authorization=f"Bearer {shop}")[0] == 200
        first = kept.sock
        expired = provider.token("shop", exp=int(time.time()) - 1)
        assert call(kept, "GET", "/subjects", Authorization=f"Bearer {expired}")[0] == 401
        assert call(kept, "GET", "/subjects")[0] == 401 and kept.sock is first
    for token in [shop, *refused]:
        assert token.split(".")[1][:200] not in site.broker.log


def test_a_certificate_is_mapped_only_by_a_listener_that_trusts_it(tmp_path):
    staff, partners, others = (Authority(tmp_path, name) for name in ("staff", "partners", "other"))
    trusted = tmp_path / "partners.pem"
    trusted.write_text(pathlib.Path(partners.certificate).read_text())
    with Site(
        tmp_path,
        ["STAFF=SSL", "PARTNERS=SSL"],
        "ssl.client.auth=required",
        f"listener.name.staff.ssl.ca.file={staff.certificate}",
        "listener.name.staff.ssl.principal.mapping.rules=RULE:^CN=([a-z]+)$/$1/",
        f"listener.name.partners.ssl.ca.file={trusted}",
        "listener.name.partners.ssl.principal.mapping.rules=RULE:^CN=(.*)$/partner-$1/",
    ) as site:
        admin = staff.client("/CN=admin")
        grant(site.command("STAFF", identity=admin), "partner-admin")
        partner = Authority(tmp_path, "branch", partners).client("/CN=admin")
        assert site.status(identity=partner) == 200
        assert site.status("pay-value", identity=partner) == 403
        assert site.status("pay-value", identity=admin) == 200
        site.wait_for_log("changed.*User:partner-admin.*subject:orders-value")

        refused = [
            others.client("/CN=admin"),
            staff.issue("/CN=admin", usage="clientAuth", days=-1),
            staff.issue("/CN=admin", usage="serverAuth"),
            staff.client("/CN=No Rule"),
            None,
        ]
        assert [site.status(identity=identity) for identity in refused] == [401] * len(refused)
        site.wait_for_log("certificate has expired")
        # A header decides, whatever the certificate is.
        assert site.status(token="wrong", identity=admin) == 401
        for identity in (None, refused[0]):
            assert len(site.client(ADMIN_TOKEN, identity).get_subjects()) == 2

        command = site.command("PARTNERS", identity=partner)
        assert "pay-value" not in command.run("schema", "subjects").stdout
        assert "orders-value" in command.run("schema", "subjects", "--registry", site.url).stdout
        both = site.command("STAFF", identity=admin, CHRONIK_ADMIN_TOKEN=ADMIN_TOKEN)
        both.run("schema", "level", "pay-value", "--set", "NONE")

        kept, rejected = site.connect(partner), site.connect(refused[0])
        assert call(rejected, "GET", "/subjects")[0] == 401
        assert call(kept, "GET", "/subjects") == (200, ["orders-value"])
        first = kept.sock
        trusted.write_text(pathlib.Path(others.certificate).read_text())
        until(lambda: call(kept, "GET", "/subjects")[0] == 401)
        assert kept.sock is first
        assert call(rejected, "GET", "/subjects") == (200, ["orders-value"])


@pytest.fixture(scope="module")
def strict(tmp_path_factory, provider):
    """A site whose registry takes tokens only with a certificate of `site.clients`."""
    folder = tmp_path_factory.mktemp("strict")
    clients = Authority(folder, "clients")
    with Site(
        folder,
        ["APPS=SASL_SSL", "STAFF=SSL"],
        *oauth(provider),
        "ssl.client.auth=required",
        "listener.name.apps.ssl.client.auth=required",
        f"ssl.ca.file={clients.certificate}",
    ) as site:
        site.clients, site.identity = clients, clients.client("/CN=nobody")
        yield site


def test_a_token_needs_the_certificate_that_its_listener_requires(strict, provider):
    token, identity = provider.token("admin"), strict.identity
    assert strict.status(token=token, identity=identity) == 200
    assert strict.status(identity=identity) == 403
    assert strict.status(token=token, identity=strict.authority.client("/CN=admin")) == 401
    strict.command("APPS", token, identity).run("schema", "level", "--set", "NONE")
    status, error = call(strict.connect(), "GET", "/subjects", Authorization=f"Bearer {token}")
    assert status == 401 and "Bearer) with a trusted client certificate" in error["message"]


def test_the_command_sends_its_certificate_with_a_token_for_the_registry(strict, provider):
    token = provider.token("admin")
    command = strict.command("STAFF", identity=strict.identity, CHRONIK_REGISTRY_TOKEN=token)
    command.run("schema", "level", "--set", "NONE")
    command.run("schema", "level", "--set", "NONE", "--registry", strict.url)


def test_the_command_checks_a_schema_with_the_admin_token(strict, tmp_path):
    (tmp_path / "a.avsc").write_text('"string"')
    command = strict.command("STAFF", identity=strict.identity, CHRONIK_ADMIN_TOKEN=ADMIN_TOKEN)
    assert "compatible" in command.run("schema", "check", "a-value", tmp_path / "a.avsc").stdout


def test_the_command_verifies_the_registry_with_the_trust_store(strict, provider, tmp_path):
    key_store, properties = tmp_path / "keys.pem", tmp_path / "client.properties"
    key_store.write_text("".join(pathlib.Path(file).read_text() for file in strict.identity))
    properties.write_text(
        "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n"
        f"ssl.truststore.type=PEM\nssl.truststore.location={strict.authority.certificate}\n"
        f"ssl.keystore.type=PEM\nssl.keystore.location={key_store}\n"
    )
    command = Chronik(
        CHRONIK_BROKERS=strict.addresses["APPS"], CHRONIK_SASL_TOKEN=provider.token("admin")
    )
    command.run("schema", "level", "--set", "NONE", "--command-config", properties)


def test_a_registry_outside_the_trust_store_gets_no_token(tmp_path, provider):
    system, properties = Authority(tmp_path, "system"), tmp_path / "client.properties"
    server = system.server()
    settings = [f"admin.tls.cert.file={server.certificate}", f"admin.tls.key.file={server.key}"]
    with Site(tmp_path, ["APPS=SASL_SSL"], *oauth(provider), *settings, has_tls=False) as site:
        properties.write_text(
            "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n"
            f"ssl.truststore.type=PEM\nssl.truststore.location={site.authority.certificate}\n"
        )
        command = Chronik(
            CHRONIK_BROKERS=site.addresses["APPS"],
            CHRONIK_SASL_TOKEN=provider.token("admin"),
            CHRONIK_ADMIN_TOKEN=ADMIN_TOKEN,
            CHRONIK_TLS_CA=system.certificate,
        )
        command.run("schema", "subjects", "--command-config", properties)
        del command.environment["CHRONIK_ADMIN_TOKEN"]
        refused = command.run("schema", "subjects", "--command-config", properties, code=77)
        assert "lacks the registry's authority" in refused.stderr


def test_the_command_names_brokers_that_could_not_be_asked(strict, provider):
    command = strict.command("APPS", provider.token("admin"), strict.identity)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        command.environment["CHRONIK_BROKERS"] = f"127.0.0.1:{silent.getsockname()[1]}"
        refused = command.run("schema", "subjects", "--registry", strict.url, code=77)
    assert "the brokers could not be asked" in refused.stderr


def test_only_the_start_of_a_long_chain_is_read(strict, tmp_path):
    branch = Authority(tmp_path, "branch", strict.clients)
    identity = branch.client("/CN=far")
    file, end = pathlib.Path(identity.certificate), "-----END CERTIFICATE-----\n"
    own, issuers = file.read_text().split(end, 1)
    unrelated = pathlib.Path(strict.authority.certificate).read_text()
    for count, status in ((8, 200), (9, 401)):
        file.write_text(own + end + unrelated * count + issuers)
        assert call(strict.connect(identity), "GET", "/subjects")[0] == status


def test_a_burst_of_valid_logins_is_served(strict):
    def status(_):
        with contextlib.closing(strict.connect(strict.identity)) as connection:
            return {call(connection, "GET", "/subjects")[0] for _ in range(3)}

    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        assert list(pool.map(status, range(32))) == [{200}] * 32


def test_the_command_reports_its_refused_token_and_not_the_anonymous_user(tmp_path, provider):
    with Site(
        tmp_path,
        ["APPS=SASL_SSL", "LAX=SASL_SSL", "OPEN=SSL"],
        *oauth(provider),
        "schema.registry.login.listeners=APPS",
        "listener.name.apps.ssl.client.auth=required",
        f"listener.name.apps.ssl.ca.file={Authority(tmp_path, 'clients').certificate}",
    ) as site:
        command = site.command("LAX", provider.token("admin"))
        command.run("schema", "subjects")
        refused = command.run("schema", "level", "--set", "NONE", code=77)
        assert "refused the brokers' token" in refused.stderr


def test_the_command_sends_its_token_only_to_the_clusters_registry(tmp_path, provider):
    logins = []

    class Other(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            logins.append(self.headers["Authorization"])
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(STRING)

    other = http.server.HTTPServer(("127.0.0.1", 0), Other)
    threading.Thread(target=other.serve_forever, args=(0.01,), daemon=True).start()
    with other, Site(tmp_path, ["APPS=SASL_SSL"], *oauth(provider)) as site:
        command = site.command("APPS", provider.token("admin"))
        command.run("schema", "level", "--set", "NONE")
        command.run("schema", "level", "--set", "FULL", "--registry", site.url)
        command.run("schema", "show", 5, "--registry", f"http://127.0.0.1:{other.server_port}")
        other.shutdown()
    assert logins == [None]


def test_a_registry_that_takes_no_tokens_still_serves_the_command(tmp_path, provider):
    settings = ["schema.registry.login.listeners=NONE", "allow.everyone.if.no.acl.found=true"]
    with Site(tmp_path, ["APPS=SASL_SSL", "OPEN=SSL"], *oauth(provider), *settings) as site:
        assert site.status(token=provider.token("admin")) == 401
        site.command("APPS", provider.token("shop")).run("schema", "level", "t", "--set", "NONE")


@pytest.fixture(scope="module", params=[False, True], ids=["http", "https"])
def open_site(request, tmp_path_factory):
    folder, everyone = tmp_path_factory.mktemp("registry"), "allow.everyone.if.no.acl.found=true"
    with Site(folder, ["OPEN=SSL"], everyone, has_tls=request.param) as site:
        yield site


def test_a_client_that_sends_a_huge_body_gets_the_413(open_site):
    piece = b" " * (1 << 20)
    for body in (piece * 50, iter([piece] * 5)):
        status, error = call(open_site.connect(), "POST", "/subjects/huge/versions", body)
        assert status == error["error_code"] == 413


def test_only_a_few_refused_uploads_keep_their_sockets(open_site):
    descriptors = pathlib.Path(f"/proc/{open_site.broker.process.pid}/fd")
    before = len(list(descriptors.iterdir()))
    with contextlib.ExitStack() as stack:
        for _ in range(30):
            connection = stack.enter_context(contextlib.closing(open_site.connect()))
            connection.request("POST", "/subjects/a", headers={"Content-Length": 50 << 20})
            assert b" 413 " in connection.sock.recv(1_000)
        # Eight are drained, with three descriptors each under TLS, and for longer than this waits.
        until(lambda: len(list(descriptors.iterdir())) <= before + 8 * 3 + 4, seconds=10)
        # A chunked body counts against the same limit.
        with pytest.raises(OSError):
            call(open_site.connect(), "POST", "/subjects/a", iter([b" " * (1 << 20)] * 3))
    until(lambda: len(list(descriptors.iterdir())) <= before + 2, seconds=10)


def test_a_client_that_expects_100_is_refused_before_it_sends(open_site):
    for length, status in ((50 << 20, b"413"), (len(STRING), b"100")):
        with contextlib.closing(open_site.connect()) as connection:
            connection.putrequest("POST", "/subjects/a")
            connection.putheader("Content-Length", length)
            connection.putheader("Expect", "100-continue")
            connection.endheaders()
            assert connection.sock.makefile("rb").readline().split()[1] == status


def test_bodies_and_paths_as_clients_send_them(open_site):
    connection, path = open_site.connect(), "/subjects/forms/versions"
    registered = call(connection, "POST", path, STRING)
    assert registered[0] == 200
    for kind in ("vnd.schemaregistry.v1+json", "json; charset=UTF-8", "octet-stream"):
        assert (
            call(connection, "POST", path, STRING, Content_Type=f"application/{kind}") == registered
        )
    assert call(connection, "POST", path, iter([STRING[:5], STRING[5:]])) == registered
    assert call(connection, "POST", path, STRING, Content_Encoding="utf8") == registered
    assert call(connection, "POST", path, b"{", Content_Encoding="utf8")[0] == 400
    status, error = call(connection, "POST", path, gzip.compress(STRING), Content_Encoding="gzip")
    assert status == 415 and "uncompressed" in error["message"]
    assert call(connection, "GET", f"{path}/") == (200, [1])
    for subject in ("forms;a", "forms;a=b", "forms%3Ba=b"):
        assert call(connection, "GET", f"/subjects/{subject}/versions")[1]["error_code"] == 40401
    status, error = call(connection, "GET", path, Host="schema-registry:8081")
    assert status == 403 and "CHRONIK_ADMIN_ALLOWED_HOSTS" in error["message"]
