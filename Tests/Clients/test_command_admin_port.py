"""How `chronik` reaches an admin port that has TLS and asks for credentials."""

from broker import Broker
from certificates import Authority
from command import Chronik
from ports import free_address

TOKEN = "a-token-of-these-tests"


def test_the_admin_port_takes_a_token_or_a_user_over_tls(tmp_path):
    (tmp_path / "user").write_text("admin:a password")
    (tmp_path / "token").write_text(TOKEN + "\r\r")
    authority = Authority(tmp_path)
    certificate, key = authority.server()
    address = free_address()
    broker = Broker(
        tmp_path / "data", "--listeners", f"SASL_PLAINTEXT://{address}", "--authorization-enable",
        "--bootstrap-user-file", str(tmp_path / "user"),
        "--admin-token-file", str(tmp_path / "token"),
        "--admin-tls-cert-file", str(certificate), "--admin-tls-key-file", str(key),
    ).start()
    try:
        places = {"CHRONIK_BROKERS": address, "CHRONIK_ADMIN": f"https://{broker.admin_address}"}
        health = ["cluster", "health", "--tls-ca", authority.certificate]
        assert Chronik(**places).json(*health, "--admin-token-file", tmp_path / "token")["healthy"]
        user = Chronik(**places, CHRONIK_SASL_USER="admin", CHRONIK_SASL_PASSWORD="a password")
        assert user.json(*health)["healthy"]
        assert "--tls-ca" in user.run("cluster", "health", code=69).stderr
        assert "--admin-token-file" in Chronik(**places).run(*health, code=77).stderr
        Chronik(**places, CHRONIK_ADMIN_TOKEN="another-token-than-that").run(*health, code=77)
        said = Chronik(**places, CHRONIK_ADMIN_TOKEN=TOKEN).run(
            "backup", "create", "--tls-ca", authority.certificate, code=1)
        assert "set object.store.url" in said.stderr
    finally:
        assert broker.stop() == 0, broker.log
