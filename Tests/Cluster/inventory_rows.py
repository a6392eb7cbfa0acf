"""For each kind of state: how to give a cluster some, and how a client reads it.

A cluster can be filled more than once. `tag` tells the fillings apart, and a reading is falsy
where the cluster lacks that filling. `name` is what a command calls it.
"""

import contextlib
import json

from pyiceberg.table import StaticTable

import registry
import share_groups
import tables
from cluster import SECONDS, NotServed
from command import Chronik


def ask(site, *words):
    """The command's result; `None` for what does not exist."""
    done = site.chronik.run("--format", "json", *words, code=None)
    if done.returncode == 0:
        return json.loads(done.stdout)
    if "not exist" in done.stderr or "UNKNOWN_TOPIC" in done.stderr:
        return None
    raise NotServed(done.stderr)


def records(site, topic, tag):
    """The committed values of a filling, by offset."""
    done = site.chronik.run("--format", "json", "consume", topic, code=None)
    if done.returncode != 0:
        raise NotServed(done.stderr)
    found = map(json.loads, done.stdout.splitlines())
    return {one["offset"]: one["value"] for one in found if one["value"].startswith(tag)}


def configured(site, *resource):
    entries = ask(site, "config", "get", *resource, "--changed") or []
    return {entry["key"]: entry["value"] for entry in entries}


class Records:
    def name(self, tag):
        return "orders"

    def fill(self, site, tag):
        site.chronik.run("topic", "create", "orders", "--if-not-exists")
        site.begin("orders", f"{tag}-aborted".encode()).abort_transaction(SECONDS)
        site.write("orders", [f"{tag}-{number}".encode() for number in range(4)])

    def read(self, site, tag):
        return list(records(site, "orders", tag).values())


class Topic:
    def name(self, tag):
        return f"tuned-{tag}"

    def fill(self, site, tag):
        site.chronik.run("topic", "create", self.name(tag), "-p", 3, "-c", "max.message.bytes=4321")

    def read(self, site, tag):
        topic = ask(site, "topic", "describe", self.name(tag))
        limit = topic and configured(site, "--topic", self.name(tag)).get("max.message.bytes")
        return topic and (len(topic["partitions"]), limit)


class Positions:
    """What the group would read next; copying back gives records other offsets."""

    def name(self, tag):
        return f"readers-{tag}"

    def fill(self, site, tag):
        third = list(records(site, "orders", tag))[2]
        seek = ("group", "seek", self.name(tag), "--topic", "orders", "--to-offset", third)
        site.chronik.run(*seek, "--yes")

    def read(self, site, tag):
        group = ask(site, "group", "describe", self.name(tag))
        return [
            value
            for position in (group["offsets"] if group else [])
            for offset, value in records(site, "orders", tag).items()
            if offset >= position["committed"]
        ]


class GroupConfiguration:
    def name(self, tag):
        return f"readers-{tag}"

    def fill(self, site, tag):
        setting = "consumer.session.timeout.ms=50000"
        site.chronik.run("config", "set", "--group", self.name(tag), setting)

    def read(self, site, tag):
        return configured(site, "--group", self.name(tag))


class Delivery:
    """Jobs 1 and 3 of four are not settled, so a start offset alone does not say it."""

    def name(self, tag):
        return f"workers-{tag}"

    def fill(self, site, tag):
        site.chronik.run("topic", "create", "jobs", "--if-not-exists")
        earlier = len(records(site, "jobs", ""))
        site.chronik.run("produce", "jobs", input="".join(f"{tag}-{n}\n" for n in range(4)))
        setting = "share.auto.offset.reset=earliest"
        site.chronik.run("config", "set", "--group", self.name(tag), setting)

        def decide(job):
            is_released = job.offset() - earlier in (1, 3)
            return share_groups.RELEASE if is_released else share_groups.ACCEPT

        worker = share_groups.share_consumer(site.bootstrap, self.name(tag), "jobs")
        with contextlib.closing(worker):
            share_groups.work(worker, earlier + 4, decide)

    def read(self, site, tag):
        group = ask(site, "group", "describe", self.name(tag))
        jobs = records(site, "jobs", tag)
        return [(jobs.get(one["start"]), one["lag"]) for one in (group["offsets"] if group else [])]


class Producers:
    def name(self, tag):
        return f"payer-{tag}"

    def fill(self, site, tag):
        site.transactional_producer(self.name(tag))

    def read(self, site, tag):
        return [one for one in ask(site, "txn", "list") if self.name(tag) in one.values()]


class Schemas:
    def name(self, tag):
        return "_schemas"

    def fill(self, site, tag):
        path, body = f"/subjects/{tag}/versions", registry.fixed(tag)
        status, response = registry.ask(self.url(site), "POST", path, body)
        assert status == 200, response

    def read(self, site, tag):
        status, found = registry.ask(self.url(site), "GET", f"/subjects/{tag}/versions/1")
        if status not in (200, 404):
            raise NotServed(found)
        return status == 200 and (found["id"], found["schema"])

    def url(self, site):
        return registry.url_of(site.cluster.up[0])


class Acl:
    def name(self, tag):
        return f"User:clerk-{tag}"

    def fill(self, site, tag):
        grant = ("acl", "grant", "--principal", self.name(tag), "--topic", "orders")
        site.chronik.run(*grant, "--operation", "read")
        site.chronik.run(*grant, "--operation", "write", "--deny")

    def read(self, site, tag):
        return [one for one in ask(site, "acl", "list") if one["principal"] == self.name(tag)]


class Quota:
    def name(self, tag):
        return f"clerk-{tag}"

    def fill(self, site, tag):
        site.chronik.run("quota", "set", "--user", self.name(tag), "producer_byte_rate=5000")

    def read(self, site, tag):
        return [one for one in ask(site, "quota", "list") if one["user"] == self.name(tag)]


class User:
    def name(self, tag):
        return f"clerk-{tag}"

    def fill(self, site, tag):
        site.chronik.run("user", "create", self.name(tag), "--generate")

    def read(self, site, tag):
        return [one for one in ask(site, "user", "list") if one["user"] == self.name(tag)]


class DelegationToken:
    """Whether it logs in; the nodes have a SASL listener for that."""

    def __init__(self):
        self.tokens = {}

    def name(self, tag):
        return self.tokens[tag]["id"]

    def client(self, site, password, **login):
        address = site.cluster.up[0].sasl_address
        return Chronik(CHRONIK_BROKERS=address, CHRONIK_SASL_PASSWORD=password, **login)

    def fill(self, site, tag):
        site.chronik.run("user", "create", f"job-{tag}", "--password-stdin", input="password")
        owner = self.client(site, "password", CHRONIK_SASL_USER=f"job-{tag}")
        self.tokens[tag] = owner.json("token", "create")

    def read(self, site, tag):
        token = self.tokens[tag]
        job = self.client(site, token["secret"], CHRONIK_SASL_DELEGATION_TOKEN=token["id"])
        done = job.run("topic", "list", code=None)
        if done.returncode != 0 and "invalid credentials" not in done.stderr:
            raise NotServed(done.stderr)
        return done.returncode == 0


class ClientMetrics:
    def name(self, tag):
        return f"probe-{tag}"

    def fill(self, site, tag):
        site.chronik.run("config", "set", "--client-metrics", self.name(tag), "interval.ms=5000")

    def read(self, site, tag):
        return configured(site, "--client-metrics", self.name(tag))


class Link:
    """From a third cluster, `site.upstream`; the link and its topic have one name."""

    def name(self, tag):
        return f"feed-{tag}"

    def fill(self, site, tag):
        name, upstream = self.name(tag), site.upstream
        upstream.chronik.run("topic", "create", name)
        upstream.chronik.run("produce", name, input=f"{tag}\n")
        site.chronik.run("link", "create", name, "--from", upstream.bootstrap, "--topic", name)
        site.chronik.run("link", "status", name, "--wait", SECONDS)

    def read(self, site, tag):
        name = self.name(tag)
        if not any(name in link.values() for link in ask(site, "link", "list")):
            return None
        status = site.status(name) or {}
        return [records(site, topic["topic"], tag) for topic in status.get("topics", [])]


class Table:
    """The values that a reader finds at the table's location."""

    def name(self, tag):
        return f"lake-{tag}"

    def fill(self, site, tag):
        keys = [f"--config={key}={value}" for key, value in tables.KEY_VALUE.items()]
        site.chronik.run("topic", "create", self.name(tag), *keys)
        site.chronik.run("produce", self.name(tag), input=f"{tag}\n")

    def read(self, site, tag):
        found = [one for one in ask(site, "table", "list") if one["topic"] == self.name(tag)]
        if not found or not found[0]["rows"]:
            return None
        try:
            table = StaticTable.from_metadata(found[0]["location"])
        except FileNotFoundError as error:
            raise NotServed(error) from error
        return [row["kafka_value"] for row in tables.rows(table)]


# A later row may need what an earlier one has filled in.
ROWS = {
    "records": Records(),
    "topic": Topic(),
    "positions": Positions(),
    "group-config": GroupConfiguration(),
    "delivery": Delivery(),
    "producers": Producers(),
    "schemas": Schemas(),
    "acl": Acl(),
    "quota": Quota(),
    "user": User(),
    "delegation-token": DelegationToken(),
    "client-metrics": ClientMetrics(),
    "link": Link(),
    "table": Table(),
}
