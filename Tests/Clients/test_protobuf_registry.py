"""The ids and texts of Protobuf schemas that clients send in several forms."""

import base64
import json
import urllib.error
import urllib.request

import pytest
from google.protobuf import descriptor_pb2

from test_command_schemas import broker  # noqa: F401
from test_protobuf_schemas import descriptors

HEAD = 'syntax = "proto3";\n\nmessage M {\n'
MAP, NESTED = "  map<string, string> labels = 1;\n", "  message A {\n  }\n"
# As release 0.3.0 printed it.
MAP_FIRST = HEAD + MAP + "\n" + NESTED + "}\n"
# As Java's serializer sends it.
WRITTEN_OUT = """syntax = "proto3"; message M { repeated .M.LabelsEntry labels = 1;
    message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }
    message A {} }"""


class Subject:
    def __init__(self, url, name):
        self.url, self.path = url, f"/subjects/{name}"

    def send(self, method, path, body=None):
        data = body and json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, method=method)
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            return json.load(error)

    def ask(self, path, text=None, **more):
        body = text and {"schemaType": "PROTOBUF", "schema": text, **more}
        return self.send("POST" if body else "GET", path, body)

    def store(self, text, number):
        """Imports the text, which keeps it as an earlier release stored it."""
        mode = self.path.replace("/subjects/", "/mode/")
        self.send("PUT", mode, {"mode": "IMPORT"})
        stored = self.ask(f"{self.path}/versions", text, id=number)["id"]
        self.send("DELETE", mode)
        return stored

    def register(self, text, query=""):
        return self.ask(f"{self.path}/versions{query}", text)["id"]

    def look_up(self, text, query=""):
        return self.ask(self.path + query, text).get("id")

    def text(self, number):
        return self.ask(f"/schemas/ids/{number}")["schema"]


@pytest.fixture
def subject(broker, topic):  # noqa: F811
    return Subject(broker.registry, topic)


@pytest.fixture
def descriptor(tmp_path):
    def of(text):
        file = descriptors({"main.proto": text}, tmp_path)[-1]
        return base64.b64encode(file.SerializeToString()).decode()

    return of


def test_a_descriptor_finds_the_old_id_and_registers_a_text_that_java_counts(subject, descriptor):
    old = subject.store(MAP_FIRST, 5000)
    assert subject.text(old) == MAP_FIRST
    for sent in (descriptor(MAP_FIRST), WRITTEN_OUT):
        assert subject.look_up(sent) == old
    new = subject.register(descriptor(MAP_FIRST))
    assert new != old and "message LabelsEntry" in subject.text(new)
    assert (subject.look_up(WRITTEN_OUT), subject.look_up(MAP_FIRST)) == (new, old)


def test_a_new_text_in_the_old_layout_says_how_its_indexes_count(subject):
    text = MAP_FIRST.replace("message M", "message New")
    served = subject.text(subject.register(text))
    assert served.startswith(text) and "Message indexes do not count" in served


def test_normalizing_keeps_the_count_of_the_client_that_asks_for_it(subject, descriptor):
    query = "?normalize=true"
    java, python = (subject.register(sent, query) for sent in (WRITTEN_OUT, descriptor(MAP_FIRST)))
    assert "LabelsEntry" not in subject.text(java) and "LabelsEntry" in subject.text(python)
    assert subject.look_up(WRITTEN_OUT, query) == java


def test_a_file_finds_the_text_that_confluent_made_of_it(subject):
    number = subject.register(MAP_FIRST)
    assert subject.look_up(HEAD + NESTED + MAP + "}") == number
    assert subject.look_up(HEAD + NESTED + "}") is None


def test_a_descriptor_finds_the_text_that_lost_its_newer_options(subject, descriptor):
    number = subject.register(HEAD + "string secret = 1; }")
    sent = descriptor(HEAD + "string secret = 1 [debug_redact = true]; }")
    assert subject.look_up(sent) == number
    assert "debug_redact" in subject.text(subject.register(sent))


def test_the_descriptor_of_an_edition_is_served_as_proto2(subject, descriptor):
    head = 'edition = "2023"; message M { M next = 1 [features.message_encoding = '
    number = subject.register(descriptor(head + "LENGTH_PREFIXED]; }"))
    served = subject.ask(f"/schemas/ids/{number}?format=serialized")["schema"]
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(served))
    assert not file.syntax and not file.message_type[0].field[0].HasField("options")
    refused = subject.ask(f"{subject.path}/versions", descriptor(head + "DELIMITED]; }"))
    assert "DELIMITED" in refused["message"]
