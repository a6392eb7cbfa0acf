"""Users, ACLs and quotas through real admin clients, and where their secrets must not be."""

import hashlib
import json
import os
import stat
import subprocess
import urllib.request

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

from broker import ENVIRONMENT, SERVER, Broker

AUTHORIZATION = ("--set", "authorization.enable=true", "--set", "super.users=User:ANONYMOUS")
PASSWORD = "correct:horse"
SALT = b"a salt to look for"
KEY = "5c" * 32
SECONDS = 60


@pytest.fixture
def start():
    brokers = []

    def started(directory, *options):
        brokers.append(Broker(directory, *AUTHORIZATION, *options))
        return brokers[-1].start()

    yield started
    for broker in brokers:
        broker.stop()
        assert "Fatal error" not in broker.log


def admin_of(broker, **settings):
    return AdminClient({"bootstrap.servers": broker.address, **settings})


def run(*arguments):
    command = [SERVER, *map(str, arguments)]
    done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=SECONDS)
    return done.returncode, done.stdout + done.stderr


def results(futures):
    return [future.result(SECONDS) for future in futures.values()]


def acl(name, pattern=ResourcePatternType.LITERAL):
    return AclBinding(
        ResourceType.TOPIC,
        name,
        pattern,
        "User:zoë",
        "*",
        AclOperation.READ,
        AclPermissionType.ALLOW,
    )


def acl_filter(name=None, pattern=ResourcePatternType.ANY):
    return AclBindingFilter(
        ResourceType.ANY, name, pattern, None, None, AclOperation.ANY, AclPermissionType.ANY
    )


def create_user(admin, name):
    info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
    upsertion = UserScramCredentialUpsertion(name, info, PASSWORD.encode(), SALT)
    results(admin.alter_user_scram_credentials([upsertion]))


def users(admin):
    found = admin.describe_user_scram_credentials().result(SECONDS)
    return {name: len(user.scram_credential_infos) for name, user in found.items()}


def files(directory):
    return [path for path in directory.rglob("*") if path.is_file()]


def test_acls_and_users_survive_a_crash(start, tmp_path):
    broker = start(tmp_path)
    admin = admin_of(broker)
    kept = acl("or", ResourcePatternType.PREFIXED)
    results(admin.create_acls([acl("orders"), acl("other"), kept]))
    matching = admin.describe_acls(acl_filter("orders", ResourcePatternType.MATCH))
    assert sorted(matching.result(SECONDS)) == sorted([acl("orders"), kept])
    [removed] = results(admin.delete_acls([acl_filter(pattern=ResourcePatternType.LITERAL)]))
    assert sorted(removed) == sorted([acl("orders"), acl("other")])
    create_user(admin, "zoë")
    deletion = UserScramCredentialDeletion("zoë", ScramMechanism.SCRAM_SHA_512)
    error = admin.alter_user_scram_credentials([deletion])["zoë"].exception(SECONDS)
    assert error.args[0].code() == KafkaError.RESOURCE_NOT_FOUND
    broker.kill()
    admin = admin_of(start(tmp_path))
    assert admin.describe_acls(acl_filter()).result(SECONDS) == [kept]
    assert users(admin) == {"zoë": 1}


def test_credentials_stay_in_private_files_and_are_restored_with_the_key(start, tmp_path):
    data, bucket = tmp_path / "data", tmp_path / "bucket"
    (tmp_path / "user").write_bytes(f"\ufeffroot:{PASSWORD}\r\n".encode())
    (tmp_path / "key").write_text(KEY + "\n")
    (tmp_path / "other").write_text("a7" * 32)
    (data / "wal").mkdir(parents=True)
    (data / "wal").chmod(0o755)
    store = ("--object-store-url", f"file://{bucket}")
    key = ("--object-store-encryption-key-file", tmp_path / "key")
    options = (*store, *key, "--bootstrap-user-file", tmp_path / "user")
    broker = start(data, *options)
    admin = admin_of(broker)
    create_user(admin, "reader")
    results(admin.create_acls([acl("orders")]))
    url = f"http://{broker.admin_address}/admin/cluster/recovery-point"
    with urllib.request.urlopen(urllib.request.Request(url, method="POST")) as response:
        assert json.load(response)
    assert broker.stop() == 0

    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), SALT, 4096)
    stored = [path.read_bytes() for path in files(data)]
    assert any(SALT in content for content in stored)
    assert not any(PASSWORD.encode() in content or salted in content for content in stored)
    assert [p for p in [data / "wal", *files(data)] if p.stat().st_mode & stat.S_IRWXO] == []
    assert not any(SALT in path.read_bytes() for path in files(bucket))
    reports = [
        run("inspect", "--data-dir", data),
        run("standalone", "--config-check", *options),
        run("restore", *store, "--dry-run"),
        run("restore", *store, *key, "--data-dir", tmp_path / "new"),
    ]
    assert [code for code, _ in reports] == [0] * 4, reports
    for text in [broker.log, *(text for _, text in reports)]:
        assert not any(secret in text for secret in (PASSWORD, KEY, SALT.decode()))
    assert "users: 2 (not restored), ACLs: 1" in reports[2][1]
    assert "users: 2, ACLs: 1" in reports[3][1]
    code, text = run("restore", *store, key[0], tmp_path / "other", "--dry-run")
    assert code == 1 and "another key" in text

    admin = admin_of(start(tmp_path / "new", *store, *key))
    assert users(admin) == {"reader": 1, "root": 2}
    assert admin.describe_acls(acl_filter()).result(SECONDS) == [acl("orders")]


def test_other_users_read_the_directory_until_it_has_a_credential(tmp_path, request):
    def is_open(path):
        return bool(path.stat().st_mode & stat.S_IROTH)

    def create_topic(name):
        admin = admin_of(broker)
        results(admin.create_topics([NewTopic(name, 1)]))
        return tmp_path / "topics" / f"{name}-0"

    mask = os.umask(0o022)
    request.addfinalizer(lambda: os.umask(mask))
    broker = Broker(tmp_path).start()
    request.addfinalizer(broker.stop)
    secret = [tmp_path / "wal", tmp_path / "topics" / "__chronik_metadata-0"]
    create_topic("early")
    assert broker.stop() == 0
    assert [path for path in tmp_path.rglob("*") if not is_open(path)] == []

    admin = admin_of(broker.start())
    create_user(admin, "reader")
    assert not any(map(is_open, secret))
    deletion = UserScramCredentialDeletion("reader", ScramMechanism.SCRAM_SHA_256)
    results(admin.alter_user_scram_credentials([deletion]))
    # The logs still hold the credential.
    broker.restart()
    late = create_topic("late")
    assert broker.stop() == 0
    assert not any(map(is_open, [*secret, late]))


def test_another_name_in_the_file_is_the_way_back_from_a_lost_password(start, tmp_path):
    file = tmp_path / "user"
    sasl = ("--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT")
    # Each start has a line for the file, and those who can log in as a super user afterwards.
    for line, logins in [
        ("zoë:fir:st", [("zoë", "fir:st")]),
        ("zoë:ignored", [("zoë", "fir:st")]),
        ("rescue:second", [("zoë", "fir:st"), ("rescue", "second")]),
    ]:
        file.write_bytes(f"\ufeff{line}\r\n".encode())
        broker = start(tmp_path / "data", *sasl, "--bootstrap-user-file", file)
        for name, password in logins:
            for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
                admin = admin_of(
                    broker,
                    **{
                        "security.protocol": "SASL_PLAINTEXT",
                        "sasl.mechanism": mechanism,
                        "sasl.username": name,
                        "sasl.password": password,
                    },
                )
                assert users(admin) == {name: 2 for name, _ in logins}
        assert broker.stop() == 0
