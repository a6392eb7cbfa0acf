"""Every kind of state against every event, with the outcomes that `chronik inventory` promises."""

import re
import secrets
import shlex
import subprocess
import time
from typing import NamedTuple

import pytest

import registry
import share_groups
from broker import ENVIRONMENT, ROOT, SERVER
from cluster import SECONDS, eventually
from command import Chronik
from inventory_rows import ROWS
from links import Site
from ports import free_address

SETTINGS = [
    registry.SETTING,
    "authorization.enable=true",
    "super.users=User:ANONYMOUS",
    "allow.anonymous.clients=true",
    "delegation.token.secret.key=the-same-in-every-cluster",
    "log.retention.check.interval.ms=300",
    # Five links go on for most of the test, and each round asks for every kind of state.
    "link.sync.interval.ms=1s",
    *(f"{key}={value}" for key, value in share_groups.SETTINGS.items()),
]


def inventory():
    """The product's cells, by kind and event."""
    return {(cell["kind"], cell["event"]): cell for cell in Chronik().json("inventory")}


def untested(cells, rows):
    """The kinds without a row, and the events that are not played."""
    kinds, events = ({place[axis] for place in cells} for axis in (0, 1))
    return (kinds - rows.keys()) | (events - EVENTS.keys())


def read(site, tag):
    """Every kind of one filling; each must be there."""
    return {
        kind: eventually(lambda row=row: row.read(site, tag), f"{kind} of {tag} is there")
        for kind, row in ROWS.items()
    }


def printed(site, *words):
    done = site.chronik.run(*words)
    return done.stdout + done.stderr


def offline(*words):
    done = subprocess.run(
        [SERVER, *map(str, words)], env=ENVIRONMENT, capture_output=True, text=True, timeout=SECONDS
    )
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


class Outcome(NamedTuple):
    """The state before an event, where it should be afterwards, and what the commands printed."""

    before: dict
    site: Site
    tag: str
    output: str


class Clusters:
    """A filled primary of two nodes, and the single nodes that its state goes to."""

    def __init__(self, factory, folder):
        key, self.bucket = folder / "key", f"file://{folder}/bucket"
        key.write_text(secrets.token_hex(32))
        self.key = f"object.store.encryption.key.file={key}"
        tiered = [self.key, f"object.store.url={self.bucket}", "log.remote.storage.enable=true"]
        self.primary = Site(factory, *SETTINGS, *tiered, "default.replication.factor=2", count=2)
        self.restored = Site(factory, *SETTINGS, *tiered, count=1)
        self.successor, self.standby, upstream = (
            Site(factory, *SETTINGS, count=1) for _ in range(3)
        )
        for site in (self.primary, self.restored, self.successor, self.standby):
            for node in site.cluster.nodes:
                node.sasl_address = free_address()
        for site in (self.primary, self.successor, self.standby, upstream):
            site.upstream = upstream
            site.start()
        self.first = self.fill(self.primary, "first")

    def fill(self, site, tag):
        for row in ROWS.values():
            row.fill(site, tag)
        return read(site, tag)

    def undo(self):
        site = self.primary
        site.wait_healthy()
        topics = ("orders", "jobs", "tuned-first", "lake-first")
        output = printed(site, "topic", "delete", *topics, "feed-first", "-y")
        for topic in topics:
            output += printed(site, "undo", "topic", topic, "--yes")
        # The link copies its topic anew.
        output += printed(site, "undo", "topic", "feed-first", "--as", "former-feed", "--yes")
        return Outcome(self.first, site, "first", output)

    def restore(self):
        self.primary.chronik.run("backup", "create")
        directory = self.restored.cluster.node(1).data_dir
        output = offline(
            "restore", "--from", self.bucket, "--set", self.key, "--data-dir", directory
        )
        self.restored.cluster.start()
        return Outcome(self.first, self.restored, "first", output)

    def mirroring(self):
        for site in (self.standby, self.successor):
            output = printed(site, "link", "create", "main", "--from", self.primary.bootstrap)
        return Outcome(self.first, self.successor, "first", output)

    def cut_over(self):
        self.successor.chronik.run("link", "status", "main", "--wait", SECONDS)
        output = printed(self.successor, "link", "promote", "main", "--yes")
        return Outcome(self.first, self.successor, "first", output)

    def copy_back(self):
        self.second = self.fill(self.successor, "second")
        copy_back = ("link", "copy-back", "main", "--yes")
        refusal = self.successor.chronik.run(*copy_back, code=1).stderr
        accepted = shlex.split(re.search(r"--accept .*", refusal).group())
        output = printed(self.successor, *copy_back, *accepted)
        return Outcome(self.second, self.primary, "second", output)

    def retention(self):
        site = self.successor
        output = printed(site, "config", "set", "--cluster", "log.retention.ms=1", "--yes")
        for topic, policy in [("orders", "compact,delete"), ("jobs", "delete")]:
            settings = ("retention.ms=1", f"cleanup.policy={policy}")
            output += printed(site, "config", "set", "--topic", topic, *settings, "--yes")
            eventually(lambda topic=topic: not site.read(topic), f"{topic} is empty")
        # What is only in memory would still be read.
        site.cluster.node(1).terminate()
        site.cluster.start()
        return Outcome(self.second, site, "second", output)

    def failover(self):
        self.last = read(self.primary, "first")
        for kind in ("records", "positions", "delivery"):
            eventually(
                lambda kind=kind: ROWS[kind].read(self.standby, "first") == self.last[kind],
                f"the standby has {kind}",
            )
        self.primary.cluster.kill_all()
        output = printed(self.standby, "link", "failover", "main", "--yes")
        return Outcome(self.last, self.standby, "first", output)

    def recovery(self):
        survivor = self.primary.cluster.node(1)
        recover = ("recover", "--data-dir", survivor.data_dir)
        plan = re.search(r"--apply (\w+)", offline(*recover)).group(1)
        output = offline(*recover, "--apply", plan)
        survivor.start().wait_ready()
        self.primary.chronik = Chronik(CHRONIK_BROKERS=survivor.address)
        return Outcome(self.last, self.primary, "first", output)


# Each goes on from the clusters that the one before has left.
EVENTS = {
    "undo": Clusters.undo,
    "restore": Clusters.restore,
    "mirroring": Clusters.mirroring,
    "cut-over": Clusters.cut_over,
    "copy-back": Clusters.copy_back,
    "retention": Clusters.retention,
    "failover": Clusters.failover,
    "recovery": Clusters.recovery,
}


# How a plan's sentences name one state of each kind, or all of the kind.
SUBJECTS = {
    "records": "Topic {0} loses|The newest records of {0} |Records written"
    "|The changes on the source|Change topic {0}; .* would go",
    "topic": "Topic {0} exists only here|Changes of topics",
    "positions": "Group '?{0}'? |Groups read records again",
    "group-config": r"\S+ of group '{0}' is set|Changes of groups' configurations",
    "delivery": "Group {0} would skip|Share group '{0}' |Share groups get records again",
    "producers": "(The epochs of these t|The t|T)ransactional ids|Sequences and transactions",
    "schemas": "The source's registry lacks|Schemas registered",
    "acl": "The ACL that .* '{0}' |Grants, denials and revocations",
    "quota": "The quotas of user '{0}' |Changes of quotas",
    "user": "User '{0}' |Users and passwords",
    "delegation-token": "(D|The source's d|This cluster's d)elegation tokens",
    "client-metrics": "Client metrics subscription '{0}' |Changes of client-metrics subscriptions",
    "link": "(It was a mirror of|The source's own|This cluster's) link '{0}'"
    "|Changes of links|The source's own links",
    "table": "Topic {0} is a table|(The|This cluster's) table of (topic )?{0} |Rows that tables got"
    "|The source's tables",
}


def names(output, kind, name):
    """Whether a plan states a difference of the kind, about this state or about all of the kind."""
    sentence = re.compile(f"(  - )?({SUBJECTS[kind].format(re.escape(name))})")
    lines = output.splitlines()
    return any(sentence.match(line) and "cannot be compared" not in line for line in lines)


def broken_promise(kind, promise, outcome, deadline):
    row, before, after = ROWS[kind], outcome.before[kind], []

    def is_as_promised():
        after.append(row.read(outcome.site, outcome.tag))
        return (after[-1] == before) == (promise != "named")

    try:
        eventually(is_as_promised, "it is as promised", deadline - time.monotonic())
    except TimeoutError as error:
        return f"it was {before}, and is {after[-1] if after else error}"
    if promise != "carried" and not names(outcome.output, kind, row.name(outcome.tag)):
        return "the command does not name it"


def test_every_event_carries_or_names_every_kind(cluster_factory, tmp_path):
    cells = inventory()
    assert not untested(cells, ROWS)
    clusters, broken = Clusters(cluster_factory, tmp_path), []
    for event, play in EVENTS.items():
        outcome, deadline = play(clusters), time.monotonic() + SECONDS
        print(f"--- {event}\n{outcome.output}")
        for kind in ROWS:
            promise = cells[kind, event]["outcome"]
            if problem := broken_promise(kind, promise, outcome, deadline):
                broken.append(f"{kind} is {promise} by {event}, but {problem}")
                print(broken[-1])
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize("kind", ROWS)
def test_a_kind_without_a_row_fails(kind, monkeypatch):
    monkeypatch.delitem(ROWS, kind)
    with pytest.raises(AssertionError, match=kind):
        test_every_event_carries_or_names_every_kind(cluster_factory=None, tmp_path=None)


def test_the_reference_has_the_inventory():
    cells = inventory()
    kinds, events = (list(dict.fromkeys(place[axis] for place in cells)) for axis in (0, 1))
    grid = [["kind", *events], ["---"] * (len(events) + 1)]
    grid += [[f"`{kind}`", *(cells[kind, e]["outcome"] for e in events)] for kind in kinds]
    # Events that name the same of the same kinds share a row.
    named = {}
    for event in events:
        for detail in filter(None, dict.fromkeys(cells[kind, event]["detail"] for kind in kinds)):
            alike = [f"`{kind}`" for kind in kinds if cells[kind, event]["detail"] == detail]
            named.setdefault((", ".join(alike), detail), []).append(event)
    notes = [["events", "kinds", "what is named"], ["---"] * 3]
    notes += [[", ".join(sharing), *note] for note, sharing in named.items()]
    page = (ROOT / "docs/reference/inventory.md").read_text()
    for rows in (grid, notes):
        table = "".join(f"| {' | '.join(row)} |\n" for row in rows)
        assert f"\n\n{table}\n" in page, f"the page needs this table:\n{table}"
