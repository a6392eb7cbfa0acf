"""`chronik schema`, and records with schemas, checked with confluent-kafka's serializers."""

import base64
import http.server
import io
import json
import pathlib
import tarfile
import threading
import uuid

import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from broker import Broker
from certificates import Authority
from command import Chronik
from ports import free_address
from test_command import CONTROLS, HOSTILE, on_terminal

ID = {"name": "id", "type": "long"}
NOTE = {"name": "note", "type": "string", "default": ""}
PROTO = 'syntax = "proto3";\nmessage A { int32 a = 1; }\nmessage B { string b = 1; }\n'


def order(*fields, **more):
    return json.dumps({"type": "record", "name": "Order", "fields": fields, **more})


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    address = free_address()
    broker = Broker(tmp_path_factory.mktemp("data"), "--schema-registry-addr", address).start()
    broker.registry = f"http://{address}"
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def chronik(broker):
    """It finds the registry through the broker."""
    return Chronik(CHRONIK_BROKERS=broker.address)


def register(chronik, subject, text, *options, kind="avro"):
    return chronik.json("schema", "register", subject, "-", "--type", kind, *options, input=text)


def records(chronik, topic, *options):
    printed = chronik.run("consume", topic, "--format", "json", *options).stdout
    return [json.loads(line) for line in printed.split("\n")[:-1]]


@pytest.mark.tour("There is one program to run")
def test_a_subject_is_registered_checked_compared_and_deleted(chronik, tmp_path):
    subject = "shop/orders %2f-value"
    (tmp_path / "order.avsc").write_text(order(ID), encoding="utf-16")
    first = chronik.json("schema", "register", subject, tmp_path / "order.avsc")
    broken = order(ID, {"name": "price", "type": "int"})
    check = ["schema", "check", subject, "-", "--type", "avro"]
    assert "price" in chronik.run(*check, input=broken, code=1).stdout
    verdict = chronik.json(*check, input=order(ID, NOTE))
    assert verdict == {"compatible": True, "reasons": [], "warnings": []}
    refused = chronik.run("schema", "register", *check[2:], input=broken, code=1).stderr
    assert "price" in refused and "remedy: " in refused
    second = register(chronik, subject, order(ID, NOTE))
    assert (first["version"], second["version"]) == (1, 2)

    assert json.loads(chronik.run("schema", "show", subject).stdout) == json.loads(order(ID, NOTE))
    old = chronik.json("schema", "show", f"{subject}:1")
    for name in (old["id"], old["guid"]):
        assert chronik.json("schema", "show", name)["schema"] == old["schema"]
    assert '\n+    {"name": "note"' in chronik.run("schema", "diff", subject).stdout

    delete = ["schema", "delete", subject]
    assert "add --yes" in chronik.run(*delete, code=1).stderr
    plan = chronik.json(*delete, "--permanent", "--dry-run")
    assert [step["id"] for step in plan["steps"]] == [first["id"], second["id"]]
    assert chronik.json(*delete, "--only", 1, "--yes")["versions"] == [1]
    versions = chronik.json("schema", "versions", subject, "--deleted")
    assert [(v["version"], v["deleted"]) for v in versions] == [(1, True), (2, False)]
    chronik.run("schema", "show", first["id"])
    listing = ["schema", "subjects", "--prefix", "shop/", "--deleted"]
    assert chronik.json(*listing) == [{"subject": subject, "deleted": False}]
    chronik.run(*delete, "--permanent", "--yes")
    assert chronik.json(*listing) == []
    chronik.run("schema", "show", first["id"], code=1)


def priced(scale, *more):
    amount = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": scale}
    return order({"name": "price", "type": amount}, *more)


def test_a_compatible_schema_that_may_give_wrong_values_gets_a_warning(chronik, topic):
    def warnings(text, *options):
        check = ["schema", "check", topic, "-", "--type", "avro", *options]
        return chronik.json(*check, input=text)["warnings"]

    assert register(chronik, topic, priced(2))["warnings"] == []
    [warning] = warnings(priced(4))
    assert "version 1" in warning and "/price" in warning
    done = chronik.run("schema", "register", topic, "-", "--type", "avro", input=priced(4))
    assert done.stderr == f"warning: {warning}\n"
    assert warnings(priced(4, NOTE)) == []
    assert warnings(priced(4, NOTE), "--against", 1) == [warning]
    chronik.run("schema", "level", topic, "--set", "BACKWARD_TRANSITIVE")
    assert warnings(priced(4, NOTE)) == [warning]
    chronik.run("schema", "level", topic, "--set", "NONE")
    assert warnings(priced(6)) == []


def test_a_check_against_a_misspelled_subject_says_that_nothing_was_compared(chronik):
    register(chronik, "invoices-value", order(ID))
    said = chronik.run("schema", "check", "invoces-value", "-", "--type", "avro", input='"int"')
    assert "nothing was compared; did you mean invoices-value?" in said.stderr


def test_unsetting_a_level_keeps_the_rest_of_the_config(broker, chronik, topic):
    client = SchemaRegistryClient({"url": broker.registry})._rest_client
    client.put(f"config/{topic}", {"compatibility": "FULL", "normalize": True})
    assert chronik.json("schema", "level", topic, "--unset")["level"] == "BACKWARD"
    assert client.get(f"config/{topic}")["normalize"] is True


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_saved_file_is_sent_up_to_the_line_whose_value_is_not_exact(chronik, topic, encoding):
    def produce(*lines, code=0):
        saved = "".join(f"{line}\r\n" for line in lines).encode(encoding)
        return chronik.run("produce", topic, "--value-schema", topic, input=saved, code=code)

    register(chronik, topic, priced(2))
    produce("", '{"price": 1.5}', " \t", '{"price": 2}', "")
    for wrong in ('"12.50"', "12.505", "123456789"):
        lines = ["", '{"price": 3}', "", f'{{"price": {wrong}}}', '{"price": 4}']
        said = produce(*lines, code=1).stderr.decode()
        assert "line 4: the value does not fit" in said and "at /price" in said
        assert f"1 record to {topic}; nothing from line 4 on was sent" in said
    assert b"one JSON value per line" in produce("{", '"price": 5', "}", code=1).stderr
    prices = [record["value_decoded"]["price"] for record in records(chronik, topic, "-d", "value")]
    assert prices == [1.5, 2, 3, 3, 3]


def test_a_schema_file_may_end_its_lines_in_any_way(chronik, topic):
    commented = f"// parts\n{PROTO}"
    texts = [commented.replace("\n", end) for end in ("\n", "\r\n", "\r")]
    assert {register(chronik, topic, text, kind="protobuf")["version"] for text in texts} == {1}


def test_a_blank_line_is_skipped_only_where_it_cannot_be_a_record(chronik, topic):
    register(chronik, topic, '"int"')
    chronik.run("produce", topic, "-K", ":", input="a:1\n\n")
    chronik.run("produce", topic, "-i", "json", input='\n{"value": "2"}\n\n')
    chronik.run("produce", topic, "-k", "b", "--tombstones", "--value-schema", topic, input="\n")
    chronik.run("produce", topic, input="\n")
    assert [record["value"] for record in records(chronik, topic)] == ["1", "2", None, ""]


def test_levels_modes_and_an_import(chronik):
    def level(*options):
        shown = chronik.json("schema", "level", "imported", *options)
        return shown["level"], shown["source"]

    assert level() == ("BACKWARD", "default")
    assert level("--set", "full") == ("FULL", "subject")
    assert level("--unset") == ("BACKWARD", "default")
    assert chronik.json("schema", "mode", "imported", "--set", "IMPORT")["mode"] == "IMPORT"
    added = register(chronik, "imported", '"float"', "--id", 9000, "--as-version", 7)
    assert (added["id"], added["version"]) == (9000, 7)
    chronik.run("schema", "mode", "imported", "--set", "READONLY")
    assert "schema mode" in chronik.run("schema", "delete", "imported", "--yes", code=1).stderr
    assert chronik.json("schema", "mode")["mode"] == "READWRITE"


@pytest.mark.parametrize("in_header", [False, True])
def test_avro_records_are_shared_with_confluents_serializers(broker, chronik, topic, in_header):
    client = SchemaRegistryClient({"url": broker.registry})
    settings = {"schema.id.serializer": header_schema_id_serializer} if in_header else {}
    context = SerializationContext(topic, MessageField.VALUE, [])
    theirs = {"id": 2**63 - 1, "note": "é"}
    value = AvroSerializer(client, order(ID, NOTE), conf=settings)(theirs, context)
    producer = Producer({"bootstrap.servers": broker.address})
    producer.produce(topic, value, headers=context.headers)
    assert producer.flush(30) == 0
    register(chronik, f"{topic}-key", '"int"')
    chronik.run(
        "produce", topic, "-K", "=", "--key-schema", f"{topic}-key", "--value-schema",
        f"{topic}-value", *["--schema-in-header"] * in_header,
        input='7={"id": 1, "note": "ours!"}\n',
    )  # fmt: skip
    first, second = records(chronik, topic, "--decode", "key,value")
    assert first["value_decoded"] == theirs and "key_error" not in first
    assert (second["key_decoded"], "value_schema_guid" in second) == (7, in_header)
    raw = chronik.run("consume", topic, "-o", 1, "-t", "%v", input=b"").stdout
    context = SerializationContext(topic, MessageField.VALUE, headers(second))
    assert AvroDeserializer(client)(raw, context) == {"id": 1, "note": "ours!"}


def content(holder, name="value"):
    text = holder[name]
    return base64.b64decode(text) if f"{name}_encoding" in holder else text.encode()


def headers(record):
    return [(header["key"], content(header)) for header in record["headers"]]


def test_protobuf_with_a_reference_is_encoded_edited_and_produced_again(chronik, topic):
    register(chronik, "parts", PROTO, kind="protobuf")
    text = 'syntax = "proto3";\nimport "parts.proto";\nmessage C {}\nmessage D { B part = 1; }\n'
    added = register(chronik, topic, text, "-r", "parts.proto=parts", kind="protobuf")
    shown = chronik.json("schema", "show", topic)
    assert shown["references"] == ["parts.proto=parts:1"]
    plan = chronik.json("schema", "delete", "parts", "--dry-run")
    assert plan["steps"][0]["referenced_by"] == [added["id"]]
    for name in (added["id"], shown["guid"]):
        line = '{"part": {"b": "x"}}'
        chronik.run("produce", topic, "--value-schema", name, "--value-message", "D", input=line)
    by_id, by_guid = records(chronik, topic, "-d", "value")
    indexes, message = b"\x02\x02", b"\x0a\x03\x0a\x01x"
    assert content(by_id) == b"\0" + added["id"].to_bytes(4, "big") + indexes + message
    assert content(by_guid) == message
    named = b"\x01" + uuid.UUID(shown["guid"]).bytes + indexes
    assert headers(by_guid) == [("__value_schema_id", named)]

    for record in (by_id, by_guid):
        del record["value"]
        record["value_decoded"]["part"]["b"] = "y"
    chronik.run("produce", topic, "-i", "json", input="\n".join(map(json.dumps, (by_id, by_guid))))
    for edited, old in zip(
        records(chronik, topic, "-d", "value", "-o", 2), (by_id, by_guid), strict=True
    ):
        assert (edited["value_message"], edited["value_decoded"]) == ("D", {"part": {"b": "y"}})
        assert edited["headers"] == old["headers"]


def test_a_message_whose_index_clients_count_differently_gets_warnings(chronik, topic):
    text = 'syntax = "proto3"; message A { map<int32, int32> m = 1; message B {} message C {} }'
    [warning] = register(chronik, topic, text, kind="protobuf")["warnings"]
    produce = ["produce", topic, "--value-schema", topic, "--value-message"]
    assert warning not in chronik.run(*produce, "A", input="{}").stderr
    assert chronik.run(*produce, "A.C", input="{}\n{}").stderr.count(warning) == 1
    first, second, _ = records(chronik, topic, "-d", "value")
    assert "value_warning" not in first and second["value_message"] == "A.C"
    assert "may also mean A.B" in second["value_warning"]


def test_a_decoded_record_is_copied_with_the_fields_that_its_schema_lacks(chronik, topic):
    number = register(chronik, topic, PROTO, kind="protobuf")["id"]
    chronik.run("produce", topic, "--input", "hex", input=f"00{number:08x}00" + "0801" + "78ff01")
    printed = chronik.run("consume", topic, "--decode", "value", "--format", "json").stdout
    chronik.run("produce", topic, "--input", "json", input=printed)
    original, copy = records(chronik, topic, "-d", "value")
    assert original["value_decoded"] == {"a": 1} and "lacks 1 field" in original["value_warning"]
    assert "lacks 1 field" in chronik.run("consume", topic, "-d", "value").stderr
    assert copy == original | {"offset": 1} and content(copy).endswith(b"\x78\xff\x01")
    encode = ["produce", topic, "--input", "json", "--value-schema", topic]
    refusal = chronik.run(*encode, input=printed, code=1).stderr
    assert "line 1 has a value_warning" in refusal and "lacks 1 field" in refusal
    del original["value_warning"]
    chronik.run(*encode, input=json.dumps(original))
    _, _, encoded = records(chronik, topic, "-d", "value")
    assert content(encoded).endswith(b"\x00\x08\x01")


def test_a_new_text_in_the_layout_of_an_old_one_counts_as_java_does(chronik, topic):
    lines = ["message Laid {", "  map<int32, int32> m = 1;", "", "  message B {", "  }", "}", ""]
    register(chronik, topic, "\n".join(['syntax = "proto3";', "", *lines]), kind="protobuf")
    chronik.run("produce", topic, "--value-schema", topic, "--value-message", "Laid.B", input="{}")
    [record] = records(chronik, topic)
    assert content(record)[5:] == b"\x04\x00\x00"


def test_what_does_not_fit_is_refused_or_shown_as_bytes_with_the_reason(chronik, topic):
    schema = '{"type": "object", "properties": {"n": {"type": "integer"}}}'
    number = register(chronik, topic, schema, kind="json")["id"]
    lines = '{"n": 1}\n{"n": "two"}\n{"n": 3}\n'
    said = chronik.run("produce", topic, "--value-schema", topic, input=lines, code=1).stderr
    assert "line 2: the value does not fit" in said and "/n" in said
    lines = f"00{number:08x}7b\n007fffffff\n706c61696e\n"
    chronik.run("produce", topic, "--input", "hex", input=lines)
    good, cut, unknown, plain = records(chronik, topic, "-d", "value")
    assert good["value_decoded"] == {"n": 1}
    assert f"does not fit schema {number}" in cut["value_error"]
    assert "schema 2147483647" in unknown["value_error"]
    assert (plain["value"], plain["value_error"]) == ("plain", "it names no schema")
    done = chronik.run("consume", topic, "-d", "value", input=b"")
    assert done.stdout.startswith(b'{"n":1}\n\0') and done.stdout.endswith(b"\nplain\n")
    assert done.stderr.count(b"is shown as bytes") == 3

    # A registry that is away says nothing about the records, so a group does not pass them.
    away = ["--registry", f"http://{free_address()}"]
    assert chronik.run("consume", topic, "-d", "value", "-g", topic, *away, code=69).stdout == ""
    assert len(records(chronik, topic, "-g", topic)) == 4


def test_text_of_schemas_and_records_cannot_control_the_terminal(chronik, topic):
    subject = "a\u202eb"
    register(chronik, subject, order(ID, NOTE))
    register(chronik, subject, order(ID, NOTE, doc=HOSTILE))
    line = json.dumps({"id": 1, "note": HOSTILE})
    chronik.run("produce", topic, "--value-schema", subject, input=line)
    for words in (
        ["schema", "subjects"],
        ["schema", "show", subject],
        ["schema", "diff", subject],
        ["consume", topic, "-d", "value"],
        ["consume", topic, "-d", "value", "--format", "json"],
    ):
        shown = on_terminal(chronik, *words)
        assert "202e" in shown.lower() and not CONTROLS.search(shown), words


def test_another_registry_gets_only_its_own_login(broker, tmp_path):
    """It also responds as old registries do: without a type, a version or a GUID."""
    logins = []

    class Old(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            logins.append(self.headers["Authorization"])
            assert self.path == "/base/schemas/ids/5"
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"schema": '"int"'}).encode())

    server = http.server.HTTPServer(("127.0.0.1", 0), Old)
    threading.Thread(target=server.serve_forever, args=(0.01,)).start()
    url = f"http://127.0.0.1:{server.server_port}/base"
    (tmp_path / "chronik").mkdir()
    (tmp_path / "chronik/profiles.toml").write_text(
        f'[p]\nregistry = "http://{free_address()},{url}"\n'
        'registry-user = "u"\nregistry-password = "p"\n'
    )
    chronik = Chronik(
        CHRONIK_BROKERS=broker.address, CHRONIK_ADMIN_TOKEN="ours", XDG_CONFIG_HOME=tmp_path
    )
    try:
        assert chronik.json("schema", "show", 5, "--registry", url)["type"] == "AVRO"
        chronik.run("schema", "show", 5, "--profile", "p")
        chronik.run("schema", "show", 5, "--profile", "p", "--registry", url)
    finally:
        server.shutdown()
        server.server_close()
    assert logins == [None, "Basic dTpw", None]


def test_a_registration_says_when_its_risks_could_not_be_checked(chronik):
    class WriteOnly(http.server.BaseHTTPRequestHandler):
        def respond(self, status, body):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.respond(200, {"id": 1, "version": 2})

        def do_GET(self):
            self.respond(403, {"error_code": 40301, "message": "denied"})

    server = http.server.HTTPServer(("127.0.0.1", 0), WriteOnly)
    threading.Thread(target=server.serve_forever, args=(0.01,)).start()
    try:
        url = f"http://127.0.0.1:{server.server_port}"
        added = register(chronik, "s", '"int"', "--registry", url)
    finally:
        server.shutdown()
        server.server_close()
    assert added["warnings"] == ["the versions of s cannot be listed"]


def test_a_secured_node_takes_the_login_and_its_bundle_has_no_secret(tmp_path):
    secrets = {
        name: f"{name}-{uuid.uuid4().hex}"
        for name in ("user", "token", "jaas", "encoder", "record")
    }
    (tmp_path / "user").write_text(f"admin:{secrets['user']}")
    (tmp_path / "token").write_text(secrets["token"])
    authority = Authority(tmp_path)
    certificate, key = authority.server()
    address, registry = free_address(), free_address()
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    (tmp_path / "server.properties").write_text(
        f'plain.sasl.jaas.config={module} required user_app="{secrets["jaas"]}";\n'
        f"password.encoder.secret={secrets['encoder']}\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n"
    )
    (tmp_path / "server.properties").chmod(0o600)
    broker = Broker(
        tmp_path / "data", "--config", str(tmp_path / "server.properties"),
        "--listeners", f"SASL_SSL://{address}", "--authorization-enable",
        "--ssl-cert-file", str(certificate), "--ssl-key-file", str(key),
        "--bootstrap-user-file", str(tmp_path / "user"), "--schema-registry-addr", registry,
        "--admin-token-file", str(tmp_path / "token"),
        "--admin-tls-cert-file", str(certificate), "--admin-tls-key-file", str(key),
    ).start()  # fmt: skip
    try:
        places = {"CHRONIK_BROKERS": address, "CHRONIK_TLS_CA": authority.certificate,
                  "CHRONIK_ADMIN": f"https://{broker.admin_address}"}  # fmt: skip
        user = Chronik(**places, CHRONIK_SASL_USER="admin", CHRONIK_SASL_PASSWORD=secrets["user"])
        register(user, "t-value", '"string"')
        user.run("produce", "t", "--value-schema", "t-value", input=json.dumps(secrets["record"]))
        given = ["schema", "subjects", "--registry", f"https://{registry}"]
        assert user.json(*given) == Chronik(**places, CHRONIK_REGISTRY_TOKEN=secrets["token"]).json(
            *given
        )
        assert "--registry-user" in Chronik(**places).run(*given, code=77).stderr
        holder = Chronik(**places, CHRONIK_REGISTRY_TOKEN=secrets["token"])
        change = ["schema", "level", "t-value", "--set", "NONE"]
        refused = holder.run(*change, "--registry", f"https://{registry}", code=77)
        assert "only reads schemas" in refused.stderr
        user.run(*change, "--admin-token-file", tmp_path / "token")

        path = tmp_path / "bundle.tar"
        assert user.json("bundle", path, "--admin-token-file", tmp_path / "token")["missing"] == []
        assert "exists" in user.run("bundle", path, code=1).stderr
    finally:
        assert broker.stop() == 0, broker.log
    whole = path.read_bytes()
    for secret in (*secrets.values(), pathlib.Path(key).read_text().splitlines()[1]):
        assert secret.encode() not in whole
    with tarfile.open(fileobj=io.BytesIO(whole)) as archive:
        [name] = [name for name in archive.getnames() if name.endswith("/config.json")]
        keys = {entry["key"] for entry in json.load(archive.extractfile(name))}
    assert "password.encoder.secret" in keys
