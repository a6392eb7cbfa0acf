"""How `chronik` connects: TLS, SASL, profiles, and the remedy for each way of getting it wrong."""

import contextlib
import types

import pytest

from broker import Broker
from certificates import Authority
from command import Chronik
from oidc_provider import Provider
from ports import free_port

PASSWORD = "s3cret:of,the=admin"
PROTOCOLS = {
    "PLAIN": "PLAINTEXT",
    "LOST": "PLAINTEXT",
    "MUTUAL": "SSL",
    "SASL": "SASL_PLAINTEXT",
    "SECURE": "SASL_SSL",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """One broker with a listener of each kind, and a record in the topic `t`."""
    folder = tmp_path_factory.mktemp("site")
    authority = Authority(folder)
    server = authority.server("IP:127.0.0.1")
    at = {name: f"127.0.0.1:{free_port()}" for name in [*PROTOCOLS, "NOTHING"]}
    for name, text in {"users": f"admin:{PASSWORD}\n", "token": "t" * 32}.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o600)
    with contextlib.closing(Provider()) as provider:
        settings = [
            "listeners=" + ",".join(f"{name}://{at[name]}" for name in PROTOCOLS),
            "listener.security.protocol.map=" + ",".join(map(":".join, PROTOCOLS.items())),
            f"advertised.listeners=LOST://{at['NOTHING']}",
            f"ssl.cert.file={server.certificate}",
            f"ssl.key.file={server.key}",
            f"ssl.ca.file={authority.certificate}",
            "listener.name.mutual.ssl.client.auth=required",
            "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER",
            "connection.failed.authentication.delay.ms=0",
            f"bootstrap.user.file={folder / 'users'}",
            *provider.settings,
        ]
        options = [word for setting in settings for word in ("--set", setting)]
        broker = Broker(folder / "data", *options, "--admin-token-file", folder / "token").start()
        try:
            at["PLAIN"] = broker.address
            Chronik().run("produce", "t", "--brokers", broker.address, input="hello\n")
            yield types.SimpleNamespace(
                at=at, authority=authority, provider=provider, broker=broker
            )
        finally:
            assert broker.stop() == 0, broker.log


def consume(site, listener, *words, code=0, **variables):
    chronik = Chronik(CHRONIK_BROKERS=site.at.get(listener, listener), **variables)
    done = chronik.run("consume", "t", *words, code=code)
    assert done.stdout == ("" if code else "hello\n")
    assert "s3cret" not in done.stderr
    return done.stderr


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_a_password_over_tls(site, mechanism):
    words = ["--tls-ca", site.authority.certificate, "--sasl-mechanism", mechanism]
    words += ["--sasl-user", "admin"]
    consume(site, "SECURE", *words, CHRONIK_SASL_PASSWORD=PASSWORD)
    assert "cannot log in" in consume(
        site, "SECURE", *words, CHRONIK_SASL_PASSWORD="s3cret", code=77
    )


def test_a_bearer_token(site, tmp_path):
    (tmp_path / "token").write_text(site.provider.token("alice") + "\n")
    consume(site, "SASL", "--sasl-token-file", tmp_path / "token")
    expired = site.provider.token("alice", exp=1)
    assert "invalid_token" in consume(site, "SASL", CHRONIK_SASL_TOKEN=expired, code=77)


def test_a_client_certificate(site):
    client, trust = site.authority.client("/CN=alice"), ["--tls-ca", site.authority.certificate]
    consume(site, "MUTUAL", *trust, "--tls-cert", client.certificate, "--tls-key", client.key)
    assert "--tls-cert" in consume(site, "MUTUAL", *trust, code=69)


def test_the_brokers_certificate_is_verified(site):
    assert "not trusted" in consume(site, "SECURE", "--tls", code=69)
    by_name = site.at["SECURE"].replace("127.0.0.1", "localhost")
    refusal = consume(site, by_name, CHRONIK_TLS_CA=site.authority.certificate, code=69)
    assert "the certificate is for 127.0.0.1, not for localhost" in refusal
    # OpenSSL's variable for the system's authorities.
    login = {"CHRONIK_SASL_USER": "admin", "CHRONIK_SASL_PASSWORD": PASSWORD}
    consume(site, "SECURE", "--tls", SSL_CERT_FILE=site.authority.certificate, **login)


def test_a_profile_holds_it_all(site, tmp_path):
    (tmp_path / "chronik").mkdir()
    (tmp_path / "chronik/profiles.toml").write_text(
        f'[prod]\nbrokers = ["{site.at["NOTHING"]}", "{site.at["SECURE"]}"]\ntls = true\n'
        f'tls-ca = "{site.authority.certificate}"\n'
        f'sasl-user = "admin"\nsasl-password = "{PASSWORD}"\n'
    )
    consume(site, "NOTHING", "--profile", "prod", XDG_CONFIG_HOME=tmp_path)
    assert "prod" in consume(site, "PLAIN", "--profile", "prd", XDG_CONFIG_HOME=tmp_path, code=64)


def test_each_mistake_has_its_remedy(site):
    assert "chronik dev" in consume(site, "NOTHING", code=69)
    assert "add --tls" in consume(site, "SECURE", code=69)
    assert "the listener uses TLS" in consume(site, "PLAIN", "--tls", code=69)
    assert "--sasl-user" in consume(site, "SASL", code=69)
    login = {"CHRONIK_SASL_USER": "admin", "CHRONIK_SASL_PASSWORD": PASSWORD}
    assert "SASL" in consume(site, "PLAIN", code=77, **login)
    lost = consume(site, "LOST", "--retry-timeout", "100ms", code=69)
    assert site.at["NOTHING"] in lost and "advertised.listeners" in lost


def test_the_doctor_tries_every_listener_and_logs_in_only_at_the_given_one(site):
    chronik = Chronik(
        CHRONIK_BROKERS=site.at["SECURE"],
        CHRONIK_ADMIN=site.broker.admin_address,
        CHRONIK_ADMIN_TOKEN="t" * 32,
        CHRONIK_TLS_CA=site.authority.certificate,
    )
    [refused, *_] = chronik.json("doctor", code=1)
    assert refused["status"] == "failed" and "--sasl-user" in refused["remedy"]
    chronik.environment |= {"CHRONIK_SASL_USER": "admin", "CHRONIK_SASL_PASSWORD": PASSWORD}
    found = {finding["check"]: finding for finding in chronik.json("doctor")}
    assert found["node 1"]["detail"].endswith("responds (TLS, SCRAM-SHA-256)")
    assert found["node 1 SASL"]["detail"].endswith("(SASL_PLAINTEXT, without a login)")
    assert [found[f"node 1 {name}"]["status"] for name in ("LOST", "MUTUAL")] == ["warning"] * 2
