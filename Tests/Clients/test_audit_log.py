"""The audit log's whole lines, in both formats, from a real server."""

import json
import re

import pytest

from broker import Broker
from raw_requests import array, ask, frame, pack

CREATE_ACLS, INCREMENTAL_ALTER_CONFIGS = 30, 44
TOPIC, LOGGERS = 2, 8
LITERAL, ALL, DENY, SET = 3, 2, 2, 0
FORGED = (
    'x" detail=y\n2026-01-01T00:00:00.000Z INFO audit: login principal=User:\u05d3\u05df\x1b[2J'
)
CLIENT = {"principal": "User:ANONYMOUS", "host": "127.0.0.1", "listener": "PLAINTEXT"}
TEXT_LINE = re.compile(r"\S+Z (INFO|WARNING) audit: ([a-z]+)((?: \w+=.*)*)")
FIELD = re.compile(r' (\w+)=("(?:[^"\\]|\\.)*"|[^" ]+)')


def text(value):
    return pack("h", len(value.encode())) + value.encode()


def deny(topic):
    acl = pack("b", TOPIC) + text(topic) + pack("b", LITERAL)
    acl += text("User:ANONYMOUS") + text("*") + pack("bb", ALL, DENY)
    return frame(CREATE_ACLS, 1, array([acl]))


def alter(kind, name, values):
    keys = array(text(key) + pack("b", SET) + text(value) for key, value in values.items())
    resource = pack("b", kind) + text(name) + keys
    return frame(INCREMENTAL_ALTER_CONFIGS, 0, array([resource]) + pack("b", 0))


def decoded(fields):
    return {key: json.loads(value) if value[0] == '"' else value for key, value in fields.items()}


def from_text(lines):
    for match in filter(None, map(TEXT_LINE.fullmatch, lines)):
        assert FIELD.sub("", match[3]) == "" and match[0].isascii() and match[0].isprintable()
        yield match[1].lower(), match[2], decoded(dict(FIELD.findall(match[3])))


def from_json(lines):
    for fields in map(json.loads, lines):
        del fields["time"]
        if fields.pop("logger") == "audit":
            yield fields.pop("level"), fields.pop("message"), decoded(fields)


@pytest.mark.parametrize(("log_format", "read"), [("text", from_text), ("json", from_json)])
def test_lines_keep_a_clients_text_and_name_who_silences_them(tmp_path, log_format, read):
    settings = [
        "authorization.enable=true",
        "allow.everyone.if.no.acl.found=true",
        f"log.format={log_format}",
    ]
    broker = Broker(tmp_path, *(part for setting in settings for part in ("--set", setting)))
    broker.launch()
    try:
        while "ready for Kafka clients" not in broker.read_log(60):
            assert broker.process.poll() is None, broker.log
        for request in [
            deny(FORGED),
            alter(TOPIC, FORGED, {"retention.ms": "1"}),
            alter(LOGGERS, "1", {"broker": "FATAL", "audit": "FATAL"}),
            deny("unseen"),
        ]:
            assert ask(broker, request) is not None
    finally:
        broker.stop()

    def event(level, message, request, **fields):
        return level, message, {**CLIENT, "request": request, **fields}

    created = "create: deny all from * for User:ANONYMOUS"
    altering = "incrementalAlterConfigs"
    assert list(read(broker.log.splitlines())) == [
        event(
            "info", "changed", "createAcls", resource=f"acl:topic:literal:{FORGED}", detail=created
        ),
        event("warning", "refused", altering, operation="alterConfigs", resource=f"topic:{FORGED}"),
        event("info", "changed", altering, resource="brokerLogger:1", detail="set broker=FATAL"),
        event("info", "changed", altering, resource="brokerLogger:1", detail="set audit=FATAL"),
    ]
