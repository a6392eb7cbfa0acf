"""A client of the HTTP port that holds every response against its OpenAPI description."""

import base64
import collections
import contextlib
import functools
import http.client
import itertools
import json
import re
import socket
import urllib.parse
from typing import NamedTuple

import jsonschema
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

import share_groups
from broker import ROOT, Broker
from cluster import NotServed, eventually
from command import Chronik
from console_api import Caller
from ports import free_address

DOCUMENT = json.loads((ROOT / "docs/reference/http-openapi.json").read_text())
OPERATIONS = {(method.upper(), path) for path, item in DOCUMENT["paths"].items() for method in item}
SECONDS = 60
V2 = "application/vnd.kafka.v2+json"


def media_type(format):
    return f"application/vnd.kafka.{format}.v2+json"


def b64(data):
    return base64.b64encode(data).decode()


def options(*settings):
    return [word for setting in settings for word in ("--set", setting)]


def values(records):
    return [record["value"] for record in records]


def receipts(jobs):
    return [job["receipt"] for job in jobs]


# MARK: The description


def resolved(item):
    path = item["$ref"].split("/")[1:] if "$ref" in item else None
    return functools.reduce(dict.get, path, DOCUMENT) if path else item


def validate(value, schema):
    whole = {**schema, "components": DOCUMENT["components"]}
    jsonschema.Draft202012Validator(whole).validate(value)


@functools.cache
def template_of(method, path):
    for known, template in OPERATIONS:
        if known == method and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", template), path):
            return template
    return None


class Response(NamedTuple):
    status: int
    body: object
    headers: http.client.HTTPMessage

    @property
    def code(self):
        """The error's code, or the status of a success."""
        if self.status < 400 or not self.body:
            return self.status
        return self.body["error"]["code"] if "error" in self.body else self.body["error_code"]

    def ok(self):
        assert self.status in (200, 204), self.body
        return self.body


def check(method, path, query, body, response):
    if response.status >= 400:
        assert str(response.code).startswith(str(response.status))
    if not (template := template_of(method, path)):
        assert response.status in (404, 405), f"the description lacks {method} {path}"
        schema = "CatalogError" if path.startswith("/iceberg") else "Error"
        return validate(response.body, {"$ref": f"#/components/schemas/{schema}"})
    operation = DOCUMENT["paths"][template][method.lower()]
    assert str(response.status) in operation["responses"], response
    described = resolved(operation["responses"][str(response.status)])
    assert all(name in response.headers for name in described.get("headers", {})), response
    if "content" in described:
        validate(response.body, described["content"][response.headers.get_content_type()]["schema"])
    else:
        assert response.body == ""
    if response.status < 300:
        assert set(query) <= {resolved(one)["name"] for one in operation.get("parameters", [])}
        if isinstance(body, dict):
            validate(body, next(iter(operation["requestBody"]["content"].values()))["schema"])


# MARK: The port


class Port:
    """Gives each request to the next of the addresses, as a load balancer does."""

    def __init__(self, *addresses, password=None, token=None, is_checked=True):
        self.turns, self.is_checked = itertools.cycle(addresses), is_checked
        self.headers, self.served = {}, set()
        if password or token:
            login = f"Basic {b64(password.encode())}" if password else f"Bearer {token}"
            self.headers["Authorization"] = login

    def request(self, method, path, body=None, headers=None, query=None):
        """A body of bytes is sent as it is."""
        target = path + ("?" + urllib.parse.urlencode(query) if query else "")
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        connection = http.client.HTTPConnection(next(self.turns), timeout=100)
        with contextlib.closing(connection):
            sent = {"Content-Type": "application/json"} | self.headers | (headers or {})
            connection.request(method, target, data, sent)
            received = connection.getresponse()
            content = received.read().decode()
        if content and received.headers.get_content_type().endswith("json"):
            content = json.loads(content)
        response = Response(received.status, content, received.headers)
        if self.is_checked:
            check(method, path, query or {}, body, response)
        if response.status < 300:
            self.served.add((method, template_of(method, path)))
        return response

    def get(self, path, **query):
        return self.request("GET", path, query=query)

    def post(self, path, body=None):
        return self.request("POST", path, body)

    def leave_waiting(self, method, path, body=None):
        """Sends a request, and returns its socket."""
        data = json.dumps(body) if body else ""
        return self.connect(method, path, len(data), data.encode())

    def connect(self, method, path, length, data=b"", receive_buffer=None):
        address = next(self.turns)
        headers = {"Host": address, "Content-Type": media_type("json"), "Content-Length": length}
        head = "".join(f"{name}: {value}\r\n" for name, value in (headers | self.headers).items())
        link = socket.socket()
        link.settimeout(SECONDS)
        if receive_buffer:
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        host, port = address.split(":")
        link.connect((host, int(port)))
        link.sendall(f"{method} {path} HTTP/1.1\r\n{head}\r\n".encode() + data)
        return link

    # Records

    def produce(self, topic, records, format="json", **members):
        body = records if isinstance(records, bytes) else {"records": records, **members}
        return self.request("POST", f"/topics/{topic}", body, {"Content-Type": media_type(format)})

    def add(self, topic, values, partitions=1):
        """Writes JSON values to the partitions in turn, and returns their places."""
        records = [{"value": value, "partition": n % partitions} for n, value in enumerate(values)]
        places = self.produce(topic, records).ok()["offsets"]
        return [(place["partition"], place["offset"]) for place in places]

    def produce_v3(self, topic, **body):
        [cluster] = self.get("/v3/clusters").ok()["data"]
        return self.post(f"/v3/clusters/{cluster['cluster_id']}/topics/{topic}/records", body)

    def read(self, topic, partition=0, offset=0, format="json", **query):
        path = f"/topics/{topic}/partitions/{partition}/records"
        return self.get(path, offset=offset, format=format, **query)

    def end(self, topic, partition=0):
        return self.get(f"/topics/{topic}/partitions/{partition}/offsets").ok()["end_offset"]

    # Jobs

    def receive(self, group, topic, most=1, timeout=0):
        body = {"topic": topic, "format": "json", "max_records": most, "timeout": timeout}
        return self.post(f"/queues/{group}/receive", body)

    def jobs(self, group, topic, count, most=None):
        """Waits for so many jobs, and returns them in the order of their values."""
        found = []

        def more():
            asked = min(most or count, count - len(found))
            jobs = self.receive(group, topic, asked, 2_000).ok()["records"]
            assert len(jobs) <= asked
            found.extend(jobs)
            return len(found) == count

        eventually(more, f"{count} jobs are delivered", SECONDS)
        return sorted(found, key=lambda job: job["value"])

    def settle(self, group, outcome, jobs):
        body = {"receipts": receipts(jobs), "type": outcome}
        return self.post(f"/queues/{group}/acknowledge", body)


def response_of(link):
    """The status and the text of the response to `leave_waiting`."""
    with link, contextlib.closing(http.client.HTTPResponse(link)) as response:
        response.begin()
        return response.status, response.read().decode()


class Events:
    """Follows a topic as EventSource does."""

    def __init__(self, port, topic, start="earliest", **query):
        self.port, self.path, self.id = port, f"/topics/{topic}/events", None
        self.query = {"format": "json", "from": start, "timeout": 500} | query

    def once(self):
        """The name and the data of each event of one response."""
        headers = {"Last-Event-ID": self.id} if self.id else {}
        self.text = self.port.request("GET", self.path, None, headers, self.query).ok()
        events = []
        # A block without an empty line after it is no event.
        for block in self.text.split("\n\n")[:-1]:
            fields = dict(line.split(": ", 1) for line in block.split("\n"))
            self.id = fields.get("id", self.id)
            if "data" in fields:
                events.append((fields.get("event", "message"), json.loads(fields["data"])))
        for name, data in events:
            if name == "message" and self.port.is_checked:
                validate(data, {"$ref": "#/components/schemas/Record"})
        return events

    def take(self, count):
        found = []
        eventually(lambda: found.extend(self.once()) or len(found) >= count, f"{count} events")
        return found

    def values(self, count):
        events = self.take(count)
        assert {name for name, _ in events} == {"message"}, events
        return values(record for _, record in events)


class Instance:
    """A consumer of Confluent's version 2."""

    def __init__(self, port, group, name="first", commits=False, reset="earliest", format="json"):
        self.port, self.group = port, group
        self.path = f"/consumers/{group}/instances/{name}"
        self.settings = {"name": name, "format": format, "auto.offset.reset": reset}
        self.settings["auto.commit.enable"] = str(commits).lower()

    def create(self):
        return self.port.post(f"/consumers/{self.group}", self.settings)

    def subscribed(self, *topics):
        assert self.create().ok()["base_uri"].endswith(self.path)
        self.post("subscription", topics=list(topics)).ok()
        return self

    def post(self, path, **body):
        return self.port.post(f"{self.path}/{path}", body or None)

    def get(self, path, **body):
        return self.port.request("GET", f"{self.path}/{path}", body or None)

    def poll(self, timeout=200):
        return self.port.get(f"{self.path}/records", timeout=timeout)

    def take(self, count):
        found = []
        eventually(lambda: found.extend(self.poll().ok()) or len(found) >= count, "records come")
        return found

    def partitions(self):
        return {entry["partition"] for entry in self.get("assignments").ok()["partitions"]}

    def delete(self):
        return self.port.request("DELETE", self.path)


# MARK: The other side


class Kafka:
    """What Kafka's clients do to the same cluster, and see of it."""

    def __init__(self, bootstrap, ports, **login):
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 0} | login
        self.admin, self.ports = AdminClient(self.settings), ports

    def create(self, topic, partitions=1, config=None):
        """Returns once each of the ports names leaders for the topic."""
        new = NewTopic(topic, partitions, len(self.ports), config=config or {})
        self.admin.create_topics([new])[topic].result(SECONDS)
        return self.wait_leaders(topic, partitions)

    def grow(self, topic, partitions):
        self.admin.create_partitions([NewPartitions(topic, partitions)])[topic].result(SECONDS)
        self.wait_leaders(topic, partitions)

    def wait_leaders(self, topic, partitions=None):
        """Until the preferred leaders lead, since locks and consumer instances end with a move."""

        def are_preferred(port):
            response = port.get(f"/topics/{topic}/partitions")
            if response.status != 200:
                raise NotServed(response.body)
            led = sum(one["leader"] == one["replicas"][0]["broker"] for one in response.body)
            return led == (partitions or len(response.body))

        for port in self.ports:
            eventually(functools.partial(are_preferred, port), f"{topic} has its leaders")
        return topic

    def wait_coordinators(self):
        # The first request about a group creates the topic of offsets.
        group = ConsumerGroupTopicPartitions("none")
        self.admin.list_consumer_group_offsets([group])["none"].result(SECONDS)
        self.wait_leaders("__consumer_offsets")
        return self

    def queue(self, name, partitions=1, config=None):
        """A topic, and a share group of the same name that begins at its start."""
        share_groups.configure(self.admin, name, share_groups.EARLIEST | (config or {}))
        return self.create(name, partitions)

    def consumer(self, group="unused", **settings):
        quick = {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 50}
        return contextlib.closing(Consumer(self.settings | quick | settings))

    def stored(self, topic, partitions=1):
        """Every message, by partition and offset."""
        found, ends = {}, collections.Counter()
        with self.consumer(**{"enable.partition.eof": True}) as consumer:
            consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
            while len(ends) < partitions:
                assert (message := consumer.poll(SECONDS)) is not None
                if error := message.error():
                    assert error.code() == KafkaError._PARTITION_EOF, error
                    ends[message.partition()] += 1
                else:
                    found[message.partition(), message.offset()] = message
        return found

    def committed(self, group, topic, partitions=1):
        """`None` for a partition without an offset."""
        with self.consumer(group) as consumer:
            asked = [TopicPartition(topic, index) for index in range(partitions)]
            offsets = [found.offset for found in consumer.committed(asked, SECONDS)]
        return [offset if offset >= 0 else None for offset in offsets]


class HTTPBroker(Broker):
    """One node with the HTTP port and the registry, which runs within a `with`."""

    def __init__(self, data_dir, *settings):
        self.http_address, self.registry_address = free_address(), free_address()
        own = f"http.addr={self.http_address}", f"schema.registry.addr={self.registry_address}"
        super().__init__(data_dir, *share_groups.OPTIONS, *options(*own, *settings))

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        assert self.stop() == 0, self.log

    def metric(self, name):
        with contextlib.closing(http.client.HTTPConnection(self.admin_address)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        return float(re.search(rf"^{re.escape(name)} (\S+)$", text, re.M)[1])


def group_plans(node, group, topic, *flags, code=0):
    """The texts of the plans of `chronik` and the console that reset or delete a group."""
    chronik, console = Chronik(CHRONIK_BROKERS=node.address), Caller(node.admin_address)
    for words in ["delete"], ["seek", "--to-start"], ["delete-offsets", "--topic", topic]:
        done = chronik.run("group", words[0], group, *words[1:], "--dry-run", *flags, code=code)
        yield done.stdout + done.stderr
    yield str(console.request("POST", "/api/v1/group/delete", {"group": group, "dry_run": True}))
    yield str(console.reset(group=group, topic=topic, to="start", dry_run=True))
