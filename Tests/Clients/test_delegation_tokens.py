"""`chronik token`, and logins by token, against one real broker."""

import base64
import urllib.request

import pytest

from broker import Broker
from command import Chronik
from console_api import Caller

KEY = "the-key-of-all-tokens"


@pytest.fixture
def secured(tmp_path):
    (tmp_path / "user").write_text("admin:password\n")
    (tmp_path / "server.properties").write_text(
        "listeners=SASL_PLAINTEXT://127.0.0.1:0\nauthorization.enable=true\nlog.level=debug\n"
        f"bootstrap.user.file={tmp_path / 'user'}\ndelegation.token.secret.key={KEY}\n"
    )
    broker = Broker(tmp_path / "data", "--config", tmp_path / "server.properties")
    yield broker.start()
    broker.kill()


def page(broker, path):
    headers = {"Authorization": "Basic " + base64.b64encode(b"admin:password").decode()}
    request = urllib.request.Request(f"http://{broker.admin_address}{path}", headers=headers)
    with urllib.request.urlopen(request) as response:
        return response.read().decode()


def test_a_token_is_managed_and_used_and_only_its_creation_shows_the_secret(secured, tmp_path):
    def user(name):
        login = {"CHRONIK_SASL_USER": name, "CHRONIK_SASL_PASSWORD": "password"}
        return Chronik(CHRONIK_BROKERS=secured.address, **login)

    admin, scheduler = user("admin"), user("scheduler")
    admin.run("user", "create", "scheduler", "--password-stdin", input="password")
    admin.run("topic", "create", "orders", "wages")
    admin.run("acl", "grant", "--principal", "job", "--topic", "orders", "--operation", "describe")
    create = ("token", "create", "--owner", "job", "--renewer", "scheduler")
    assert "chronik acl" in scheduler.run(*create, code=None).stderr
    grant = ("acl", "grant", "--principal", "scheduler", "--operation", "create-tokens")
    admin.run(*grant, "--tokens-of", "job")
    token = scheduler.json(*create, "--max-lifetime", "2h")
    assert token["owner"] == "User:job"

    (tmp_path / "job.properties").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config="
        "org.apache.kafka.common.security.scram.ScramLoginModule required"
        f' username="{token["id"]}" password="{token["secret"]}" tokenauth="true";\n'
    )
    login = {
        "CHRONIK_BROKERS": secured.address,
        "CHRONIK_COMMAND_CONFIG": tmp_path / "job.properties",
    }
    assert "set sasl.mechanism" in Chronik(**login).run("topic", "list", code=64).stderr
    job = Chronik(**login, CHRONIK_SASL_MECHANISM="SCRAM-SHA-512")
    shown = secured.read_log()
    secured.restart()
    assert [topic["topic"] for topic in job.json("topic", "list")] == ["orders"]
    assert "not with a delegation token" in job.run("token", "create", code=1).stderr

    renewed = scheduler.json("token", "renew", token["id"], "--for", "1h")
    [listed] = admin.json("token", "list")
    assert listed["expires"] == renewed["expires"] < token["expires"]
    assert (listed["requester"], listed["renewers"]) == ("User:scheduler", ["User:scheduler"])
    shown += str(listed) + admin.run("config", "get", "--broker", "1").stdout
    shown += page(secured, "/metrics") + admin.run("cluster", "connections").stdout
    expired = admin.run("token", "expire", token["id"], "--yes")
    assert "invalid credentials" in job.run("topic", "list", code=None).stderr
    shown += expired.stdout + expired.stderr + secured.read_log()

    assert f"with token {token['id']}" in shown and f"delegation-token:{token['id']}" in shown
    stored = b"".join(
        file.read_bytes() for file in secured.data_dir.glob("topics/*metadata*/*.log")
    )
    secret = base64.b64decode(token["secret"])
    assert b"User:job" in stored and secret[-16:] not in stored
    assert not [text for text in (token["secret"][:16], secret.hex(), KEY) if text in shown]


def test_the_console_lists_and_expires_tokens_by_kafkas_rules_and_shows_no_secret(secured):
    def user(name):
        login = {"CHRONIK_SASL_USER": name, "CHRONIK_SASL_PASSWORD": "password"}
        return Chronik(CHRONIK_BROKERS=secured.address, **login)

    admin, names = user("admin"), ["job", "requester", "renewer", "auditor", "stranger"]
    for name in names:
        admin.run("user", "create", name, "--password-stdin", input="password")
    for name, operation in [("requester", "create-tokens"), ("auditor", "describe-tokens")]:
        admin.run("acl", "grant", "--principal", name, "--operation", operation,
                  "--tokens-of", "job")
    create = ("token", "create", "--owner", "job", "--renewer", "renewer")
    tokens = {name: user("requester").json(*create) for name in ["job", "renewer", "admin"]}
    callers = {name: Caller(secured.admin_address).log_in(user=name, password="password")
               for name in [*names, "admin"]}

    listed = admin.json("token", "list")[0]
    assert callers["job"].get("tokens", search=listed["id"]) == {
        "enabled": True, "total": 1, "tokens": [{
            "id": listed["id"], "owner": "User:job", "requester": "User:requester",
            "renewers": ["User:renewer"], "issued_ms": listed["issued"],
            "expires_ms": listed["expires"], "renewable_until_ms": listed["renewable_until"],
            "may_expire": True}]}
    shown = ""
    for name, caller in callers.items():
        rows = caller.get("tokens")["tokens"]
        assert [row["id"] for row in rows] == [
            one["id"] for one in user(name).json("token", "list")]
        assert [row["may_expire"] for row in rows] == [name in tokens] * 3 * (name != "stranger")
        shown += str(rows)
    for name, status in [("stranger", 404), ("auditor", 403), ("requester", 403)]:
        assert callers[name].change("token/expire", id=listed["id"])[0] == status
        user(name).run("token", "expire", listed["id"], "--yes", code=1)
    unconfirmed = {"id": listed["id"], "dry_run": False}
    assert callers["job"].request("POST", "/api/v1/token/expire", unconfirmed)[0] == 409
    assert len(admin.json("token", "list")) == 3

    for name, token in tokens.items():
        status, outcome = callers[name].change("token/expire", id=token["id"])
        assert status == 200 and callers[name].change("token/expire", id=token["id"])[0] == 404
        shown += str(outcome)
    assert admin.json("token", "list") == []
    assert secured.stop() == 0
    assert f'/api/v1/token/expire" resource=delegation-token:{listed["id"]}' in secured.log
    assert not [one for one in tokens.values() if one["secret"][:16] in shown + secured.log]
