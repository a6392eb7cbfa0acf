"""A client of the admin port that holds every response against console/openapi.json."""

import contextlib
import http.client
import json
import pathlib
import re
import urllib.parse

import jsonschema

DOCUMENT = json.loads((pathlib.Path(__file__).parents[2] / "console/openapi.json").read_text())
OPERATIONS = {(method.upper(), path) for path, item in DOCUMENT["paths"].items() for method in item}

ACL = {"principal": "User:nobody", "host": "*", "permission": "allow", "operation": "read",
       "resource_type": "topic", "pattern_type": "literal", "resource_name": "sweep"}
# Every change but a reset, in an order in which each succeeds if the group "sweep" exists, and
# the topic "dlq.sweep" has a letter of the group "sweep-queue".
CHANGES = {
    "topic/create": {"topic": "sweep", "partitions": 1},
    "topic/configure": {"topic": "sweep",
                        "configuration": [{"name": "retention.ms", "value": "7d"}]},
    "topic/add-partitions": {"topic": "sweep", "partitions": 3},
    "topic/produce": {"topic": "sweep", "partition": 0, "value": "00ff", "value_format": "hex"},
    "topic/delete-records": {"topic": "sweep", "partitions": [0], "before": "end"},
    "topic/reassign": {"topic": "sweep", "replication_factor": 1},
    "balancer/pause": {"paused": False},
    "group/configure": {"group": "sweep-queue", "configuration": [
        {"name": "errors.deadletterqueue.topic.name", "value": "dlq.sweep"}]},
    "group/requeue": {"group": "sweep-queue"},
    "subject/register": {"subject": "sweep-value", "type": "AVRO", "schema": '"string"'},
    "subject/configure": {"subject": "sweep-value", "level": "NONE"},
    "subject/delete": {"subject": "sweep-value"},
    "topic/delete": {"topic": "sweep"},
    "group/delete": {"group": "sweep"},
    "undo/restore": {"group": "sweep"},
    "undo/purge": {"topic": "sweep"},
    "user/set-password": {"user": "sweep", "password": "sweep-password"},
    "user/delete": {"user": "sweep"},
    "acl/create": ACL,
    "acl/delete": ACL,
    "quota/set": {"entity": [{"name": "user", "value": "sweep"}], "key": "producer_byte_rate",
                  "value": "1MiB"},
}


def validate(value, schema):
    whole = {**schema, "components": DOCUMENT["components"]}
    jsonschema.Draft202012Validator(whole).validate(value)


def template_of(method, path):
    for known, template in OPERATIONS:
        if known == method and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", template), path):
            return template
    return None


class Caller:
    """Sends what the console's page does; `headers` overrides that, and None leaves one out."""

    def __init__(self, address, context=None):
        self.address, self.context = address, context
        self.headers = {"X-Chronik-Console": "1"}
        self.called = {}

    def request(self, method, path, body=None, headers=None, **query):
        """The status and the content; the response's headers are in `last`."""
        sent = {k: v for k, v in {**self.headers, **(headers or {})}.items() if v is not None}
        target = path + ("?" + urllib.parse.urlencode(query, doseq=True) if query else "")
        if self.context:
            connection = http.client.HTTPSConnection(self.address, timeout=70, context=self.context)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=70)
        with contextlib.closing(connection):
            data = json.dumps(body) if isinstance(body, dict) else body
            connection.request(method, target, data, sent)
            response = connection.getresponse()
            content, self.last = response.read().decode(), response.headers
        if self.last.get_content_type() == "application/json":
            content = json.loads(content)
        self.check(method, path, query, body, response.status, content)
        return response.status, content

    def check(self, method, path, query, body, status, content):
        template = template_of(method, path)
        if template:
            self.called.setdefault((method, template), set()).add(status)
        if status != 200:
            validate(content, {"$ref": "#/components/schemas/Error"})
            return
        assert template, f"the document lacks {method} {path}"
        operation = DOCUMENT["paths"][template][method.lower()]
        names = {p.get("name") or p["$ref"].split("/")[-1] for p in operation.get("parameters", [])}
        assert set(query) <= names
        if body is not None:
            validate(body, operation["requestBody"]["content"]["application/json"]["schema"])
        described = operation["responses"]["200"]["content"]
        if "*/*" not in described:
            validate(content, described[self.last.get_content_type()]["schema"])

    def status(self, path, **query):
        return self.request("GET", "/api/v1/" + path, **query)[0]

    def get(self, path, **query):
        status, content = self.request("GET", "/api/v1/" + path, **query)
        assert status == 200, content
        return content

    def reset(self, **body):
        return self.request("POST", "/api/v1/group/reset", {"dry_run": False, **body})

    def change(self, path, **body):
        """Previews a change and confirms it; the status and content of the last response."""
        path = "/api/v1/" + path
        status, plan = self.request("POST", path, {**body, "dry_run": True})
        if status != 200:
            return status, plan
        confirmation = {"plan_id": plan["plan_id"]} if plan["plan_id"] else {}
        return self.request("POST", path, {**body, **confirmation, "dry_run": False})

    def log_in(self, **credentials):
        status, session = self.request("POST", "/api/v1/session", credentials)
        assert status == 200, session
        self.headers = {
            "X-Chronik-Console": session["key"],
            "Cookie": self.last["Set-Cookie"].split(";")[0],
        }
        return self
