"""Credentials, signatures, TLS and secrets of the S3 client, against mocks on loopback.

Every endpoint is set explicitly, and the server gets no variable of this machine.
"""

import subprocess
import threading
import urllib.error
import urllib.request
from urllib.parse import parse_qsl

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource

import aws_mock
import broker as brokers
from broker import SERVER, Broker
from cluster import eventually
from s3_proxy import Response, error, error_response
from s3_servers import ACCESS_KEY, SECRET_KEY

ROLE = "arn:aws:iam::123456789012:role/chronik"
FIRST_KEY = "ASIAHUNTER2KEY1"


@pytest.fixture
def mock():
    with aws_mock.mocks() as start:
        yield start


@pytest.fixture
def account():
    return aws_mock.Account()


@pytest.fixture
def s3(mock, account):
    return mock(account.s3)


def list_points(store, *settings, **environment):
    """Runs `restore --list`, whose output must never have a secret."""
    settings = [f"object.store.{setting}" for setting in (f"endpoint={store.url}", *settings)]
    options = [part for setting in settings for part in ("--set", setting)]
    result = subprocess.run(
        [SERVER, "restore", "--from", "s3://bucket/a=b", "--list", *options],
        env=environment,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert "hunter2" not in (result.stdout + result.stderr).lower()
    return result.returncode, result.stderr


def variables(keys):
    return {
        "AWS_ACCESS_KEY_ID": keys["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"],
        "AWS_SESSION_TOKEN": keys["Token"],
    }


def succeeds(result):
    assert result[0] == 0, result[1]


def fails(result, text, code=1):
    assert (result[0], text in result[1]) == (code, True), result[1]


# Sources


def test_keys_of_the_environment_sign_for_its_region(s3, account):
    succeeds(list_points(s3, **variables(account.issue()), AWS_REGION="eu-west-1"))
    assert set(account.accepted) == {(FIRST_KEY, "eu-west-1")}


def test_a_wrong_secret_key_names_where_it_is_from(s3, account):
    wrong = variables(account.issue()) | {"AWS_SECRET_ACCESS_KEY": "hunter2"}
    fails(list_points(s3, **wrong), "check the credentials from AWS_ACCESS_KEY_ID")


def test_a_named_profile_wins_over_the_environment(s3, account, tmp_path):
    lines = [f"{name.lower()} = {value}" for name, value in variables(account.issue()).items()]
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("\n".join(["[backup]", *lines]))
    (tmp_path / ".aws/config").write_text("[profile backup]\nregion = us-west-2\n")
    succeeds(list_points(s3, "profile=backup", HOME=str(tmp_path), **variables(account.issue())))
    assert set(account.accepted) == {(FIRST_KEY, "us-west-2")}


def web_identity(tmp_path):
    (tmp_path / "token").write_text("hunter2.identity+token\n")
    return {"AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"), "AWS_ROLE_ARN": ROLE}


def test_a_web_identity_is_exchanged_at_sts(s3, account, mock, tmp_path):
    sts = mock(lambda request: account.as_assumed_role())
    succeeds(list_points(s3, f"sts.endpoint={sts.url}", **web_identity(tmp_path)))
    [request] = sts.requests
    assert (request.method, "authorization" in request.headers) == ("POST", False)
    assert dict(parse_qsl(request.body.decode())) == {
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleArn": ROLE,
        "RoleSessionName": "chronik",
        "WebIdentityToken": "hunter2.identity+token",
    }
    assert set(account.accepted) == {(FIRST_KEY, "us-east-1")}


def test_a_refusal_of_sts_is_shown_without_the_token(s3, mock, tmp_path):
    def refuse(request):
        message = f"Cannot use {request.body.decode().split('&')[-1]}"
        fields = f"<Code>InvalidIdentityToken</Code><Message>{message}</Message>"
        return Response(400, {}, f"<ErrorResponse><Error>{fields}</Error></ErrorResponse>".encode())

    result = list_points(s3, f"sts.endpoint={mock(refuse).url}", **web_identity(tmp_path))
    fails(result, "InvalidIdentityToken: Cannot use [hidden]; check the token's file")
    assert s3.requests == []


def test_the_service_of_a_container_gets_its_token(s3, account, mock, tmp_path):
    service = mock(lambda request: account.as_json())
    (tmp_path / "token").write_text("Bearer hunter2\n")
    result = list_points(
        s3,
        "credentials.service=container",
        AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{service.url}/v1/credentials?id=hunter2",
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=str(tmp_path / "token"),
    )
    succeeds(result)
    [request] = service.requests
    assert request.target == "/v1/credentials?id=hunter2"
    assert request.headers["authorization"] == "Bearer hunter2"


def test_the_service_of_an_instance_is_asked_with_a_session(s3, account, mock):
    roles = "/latest/meta-data/iam/security-credentials/"

    def imds(request):
        if (request.method, request.target) == ("PUT", "/latest/api/token"):
            is_valid = int(request.headers["x-aws-ec2-metadata-token-ttl-seconds"]) <= 21600
            return Response(200 if is_valid else 400, {}, b"hunter2session")
        if request.headers.get("x-aws-ec2-metadata-token") != "hunter2session":
            return Response(401, {}, b"")
        return Response(200, {}, b"kafka+1\n") if request.target == roles else account.as_json()

    service = mock(imds)
    succeeds(list_points(s3, "credentials.service=instance", f"credentials.endpoint={service.url}"))
    assert [request.target for request in service.requests[1:]] == [roles, roles + "kafka+1"]


def test_no_service_is_asked_without_its_setting(s3, account, mock):
    service = mock(lambda request: account.as_json())
    addresses = {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": service.url,
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": service.url,
        "AWS_ENDPOINT_URL_STS": service.url,
        "AWS_ROLE_ARN": ROLE,
    }
    fails(list_points(s3, **addresses), "there are no credentials", code=78)
    unknown = {"AWS_ACCESS_KEY_ID": "hunter2id", "AWS_SECRET_ACCESS_KEY": "hunter2"}
    fails(list_points(s3, **addresses, **unknown), "InvalidAccessKeyId")
    assert service.requests == []


def test_a_malformed_response_of_a_service_is_not_quoted(s3, mock):
    service = mock(lambda request: Response(200, {}, b'{"AccessKeyId": "hunter2", "Secret'))
    settings = "credentials.service=container", f"credentials.endpoint={service.url}"
    fails(list_points(s3, *settings), "the response has no valid credentials")


def test_credentials_that_the_store_finds_expired_are_replaced(account, mock):
    def expire_first(request):
        if FIRST_KEY in request.headers["authorization"]:
            return error_response(400, "ExpiredToken", "The provided token has expired.")
        return account.s3(request)

    service = mock(lambda request: account.as_json())
    settings = "credentials.service=container", f"credentials.endpoint={service.url}"
    succeeds(list_points(mock(expire_first), *settings))
    assert set(account.accepted) == {("ASIAHUNTER2KEY2", "us-east-1")}


# The transport


def test_a_continuation_token_is_signed_as_it_is_sent(account, mock):
    token = "1/a+b =é~*&"

    def two_pages(request):
        response = account.s3(request)
        if response.status != 200 or request.query.get("continuation-token") == token:
            return response
        more = f"<NextContinuationToken>{token.replace('&', '&amp;')}</NextContinuationToken>"
        page = f"<ListBucketResult><IsTruncated>true</IsTruncated>{more}</ListBucketResult>"
        return Response(200, {}, page.encode())

    store = mock(two_pages)
    succeeds(list_points(store, **variables(account.issue())))
    assert store.requests[-1].query["continuation-token"] == token


def test_neither_a_redirect_nor_a_proxy_takes_a_request_off_its_server(s3, account, mock):
    moved = mock(lambda request: Response(307, {"Location": s3.url + request.target}, b""))
    result = list_points(moved, **variables(account.issue()), http_proxy=s3.url)
    fails(result, "HTTP 307; check object.store.region")
    assert s3.requests == []


def test_a_response_that_stalls_or_breaks_off_is_requested_again(account, mock):
    ended = threading.Event()

    def unreliable(request):
        if len(store.requests) == 1:
            ended.wait()
        if len(store.requests) == 2:
            return Response(200, {}, aws_mock.EMPTY_LISTING + b"\n", len(aws_mock.EMPTY_LISTING))
        return account.s3(request)

    store = mock(unreliable)
    try:
        succeeds(list_points(store, "request.timeout.ms=1s", **variables(account.issue())))
        assert account.accepted
    finally:
        ended.set()


def test_a_listing_beyond_the_limit_is_an_error(account, mock):
    store = mock(lambda request: Response(200, {}, aws_mock.EMPTY_LISTING + b" " * (4 << 20)))
    fails(list_points(store, **variables(account.issue())), "no valid response to ListObjectsV2")


def test_without_libcurl_the_error_names_its_package(s3, account, tmp_path):
    (tmp_path / "libcurl.so.4").write_bytes(b"")
    result = list_points(s3, **variables(account.issue()), LD_LIBRARY_PATH=str(tmp_path))
    fails(result, "install the package libcurl4", code=78)


def certificate(folder, name, subject):
    """A self-signed certificate and its key."""
    files = folder / f"{name}.pem", folder / f"{name}.key"
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
    names = ["-subj", f"/CN={name}", "-addext", f"subjectAltName={subject}"]
    outputs = ["-out", files[0], "-keyout", files[1]]
    subprocess.run([*command.split(), *names, *outputs], check=True, capture_output=True)
    return files


def test_tls_needs_a_trusted_certificate_for_the_host(account, mock, tmp_path):
    right = certificate(tmp_path, "right", "IP:127.0.0.1")
    misnamed = certificate(tmp_path, "misnamed", "DNS:store.example")
    store, impostor = mock(account.s3, right), mock(account.s3, misnamed)
    keys = variables(account.issue())
    fails(list_points(store, **keys), "object.store.ca.file")
    fails(list_points(store, f"ca.file={misnamed[0]}", **keys), "object.store.ca.file")
    fails(list_points(impostor, f"ca.file={misnamed[0]}", **keys), "the host name")
    assert store.requests == impostor.requests == []
    succeeds(list_points(store, f"ca.file={right[0]}", **keys))


# A node


UPLOADING = "--log-remote-storage-enable", "--object-store-upload-interval-ms", "100ms"


def produce(node):
    producer = Producer({"bootstrap.servers": node.address})
    producer.produce("events", b"a record for the store")
    assert producer.flush(30) == 0


def admin_text(node, path):
    try:
        return urllib.request.urlopen(f"http://{node.admin_address}{path}").read().decode()
    except urllib.error.HTTPError as response:
        return response.read().decode()


def loads_libcurl(node):
    with open(f"/proc/{node.process.pid}/maps") as maps:
        return "libcurl" in maps.read()


def test_a_node_shows_its_secrets_nowhere(bucket, s3_proxy, tmp_path, monkeypatch):
    token = "hunter2/session+token"
    monkeypatch.setattr(brokers, "ENVIRONMENT", {"CHRONIK_OBJECT_STORE_SESSION_TOKEN": token})
    s3_proxy.inject(error(400, "InvalidToken", f"{ACCESS_KEY} cannot use {token}"))
    options = *bucket.options(s3_proxy.endpoint), *UPLOADING, "--log-level", "trace"
    node = Broker(tmp_path / "data", *options).start()
    try:
        produce(node)
        eventually(lambda: "InvalidToken" in node.read_log(), "a line about the refusal")
        assert loads_libcurl(node)
        shown = [admin_text(node, path) for path in ("/metrics", "/admin/cluster/health")]
        assert "chronik_object_store_failures_total" in shown[0]
        admin = AdminClient({"bootstrap.servers": node.address})
        [future] = admin.describe_configs([ConfigResource("broker", "1")]).values()
        entries = future.result(timeout=30)
    finally:
        assert node.stop() == 0, node.log
    sensitive = {name for name, entry in entries.items() if entry.is_sensitive}
    assert sensitive == {
        "object.store.access.key.id", "object.store.secret.access.key",
        "object.store.session.token", "bootstrap.users.jaas.config", "plain.sasl.jaas.config",
        "password.encoder.secret", "ssl.key.password", "ssl.keystore.certificate.chain",
        "ssl.keystore.key", "ssl.keystore.password", "ssl.truststore.certificates",
        "ssl.truststore.password", "gssapi.sasl.jaas.config", "delegation.token.secret.key",
    }
    assert entries["object.store.url"].value == bucket.url
    text = "\n".join([node.log, *shown, *(entry.value or "" for entry in entries.values())])
    assert [secret for secret in (ACCESS_KEY, SECRET_KEY, "hunter2") if secret in text] == []


def test_a_node_makes_its_directory_and_needs_no_libcurl_for_it(tmp_path):
    store = tmp_path / "new folder" / "bucket"
    node = Broker(tmp_path / "data", "--object-store-url", store.as_uri(), *UPLOADING).start()
    try:
        produce(node)
        eventually(
            lambda: any(b"for the store" in path.read_bytes() for path in store.glob("data/*/*/*")),
            "the record in an object",
        )
        assert not loads_libcurl(node)
    finally:
        assert node.stop() == 0, node.log
