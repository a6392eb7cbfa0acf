"""`chronik undo` and its routes on one node: plans, ACLs, the audit log, and who may call them."""

import base64
import http.server
import json
import re
import shlex
import threading
import time

import pytest
from confluent_kafka import Producer

from broker import Broker
from command import Chronik
from console_api import Caller

SECONDS = 60
PASSWORD = "correct horse"
TOKEN = "a-token-of-the-tests"


@pytest.fixture
def start(tmp_path):
    started = []

    def start(*settings):
        options = [part for one in settings for part in ("--set", one)]
        started.append(Broker(tmp_path / "data", "--set", "offsets.topic.num.partitions=1",
                              *options))
        return started[-1].start()

    yield start
    for broker in started:
        assert broker.stop() == 0, broker.log


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("undo") / "data",
                    "--log-retention-check-interval-ms=50", "--log-cleaner-backoff-ms=100",
                    "--offsets-topic-num-partitions=1")
    yield broker.start()
    assert broker.stop() == 0, broker.log


@pytest.fixture
def chronik(node):
    return Chronik(CHRONIK_BROKERS=node.address)


def fill(chronik, topic, text="a\nb\nc\n"):
    chronik.run("topic", "create", topic)
    chronik.run("produce", topic, input=text)


def read(chronik, topic):
    return chronik.run("consume", topic).stdout


def wait_for(condition):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def hints(done):
    """The words of the undos that a command has printed, which must be its last lines."""
    found = re.findall(r"^To undo, until \S+: chronik (.+)\n", done.stderr, re.M)
    assert "undo" not in done.stdout and done.stderr.endswith(found[-1] + "\n" if found else "")
    return [shlex.split(line) for line in found]


def undo(chronik, done):
    [(*words,)] = hints(done)
    return chronik.run(*words[:2], "--yes", *words[2:])


def positions(chronik, group):
    return [row["committed"] for row in chronik.json("group", "describe", group)["offsets"]]


@pytest.mark.tour("Mistakes can be undone for a day")
def test_a_deleted_topic_is_listed_and_returns(chronik):
    fill(chronik, "orders")
    done = chronik.run("topic", "delete", "orders", "--yes")
    assert "About 3 records would go. It can be undone for 1 day." in done.stderr
    [act] = chronik.json("undo", "list", "--topic", "orders")
    assert (act["kind"], act["state"], act["records"]) == ("delete_topic", "kept", 3)
    assert (act["principal"], act["group"], act["positions"]) == ("User:ANONYMOUS", None, None)
    assert act["size"] > 0 and act["expires"] - act["time"] == 86_400_000
    assert hints(done) == [["undo", "topic", "orders", "--act", act["id"]]]

    assert "--yes" in chronik.run("undo", "topic", "orders", code=1).stderr
    assert "3 records" in chronik.json("undo", "topic", "orders", "--dry-run")["plan"]
    assert "orders" not in chronik.run("topic", "list").stdout
    assert chronik.json("undo", "topic", "orders", "--yes") == [
        {"act": act["id"], "status": "undone"}]
    assert read(chronik, "orders") == "a\nb\nc\n"
    assert "nothing to undo" in chronik.run("undo", "topic", "orders", "--yes", code=1).stderr


def test_an_earlier_topic_of_a_name_is_chosen_by_its_act(chronik):
    for text in ["first\n", "second\n"]:
        fill(chronik, "twice", text)
        chronik.run("topic", "delete", "twice", "--yes")
    _, first = (act["id"] for act in chronik.json("undo", "list", "--topic", "twice"))
    chronik.run("undo", "topic", "twice", "--yes")
    words = ["undo", "topic", "twice", "--act", first, "--yes"]
    assert "--as" in chronik.run(*words, code=1).stderr
    chronik.run(*words, "--as", "once")
    assert (read(chronik, "once"), read(chronik, "twice")) == ("first\n", "second\n")


@pytest.mark.tour("Mistakes can be undone for a day")
def test_deleted_records_and_shortened_retention_print_their_undo(chronik):
    fill(chronik, "cut")
    done = chronik.run("topic", "truncate", "cut", "--before-offset", 2, "--yes")
    assert "About 2 records would go. It can be undone for 1 day." in done.stderr
    assert read(chronik, "cut") == "c\n"
    undo(chronik, done)
    assert read(chronik, "cut") == "a\nb\nc\n"

    done = chronik.run("config", "set", "--topic", "cut", "retention.ms=7", "--yes")
    assert "retention.ms becomes 7 milliseconds, was 7 days. About 3 records" in done.stderr
    wait_for(lambda: read(chronik, "cut") == "")
    undo(chronik, done)
    assert read(chronik, "cut") == "a\nb\nc\n"
    assert chronik.json("config", "get", "--topic", "cut", "--changed") == []

    done = chronik.run("config", "set", "--topic", "cut", "retention.ms=-1", "--yes")
    assert "becomes unlimited" in done.stderr and "undo" not in done.stderr
    plan = chronik.json("config", "unset", "--topic", "cut", "retention.ms", "--dry-run")["plan"]
    assert "becomes 7 days, was unlimited. About 0 records would go. It can be undone" in plan


def test_the_end_of_tiering_is_planned_by_the_node_and_undone(start, tmp_path):
    store = f"object.store.url=file://{tmp_path}/bucket"
    node = start(store, "object.store.upload.interval.ms=100",
                 "log.local.retention.bytes=1")
    chronik = Chronik(CHRONIK_BROKERS=node.address)
    chronik.run("topic", "create", "cold", "-c", "remote.storage.enable=true")
    for letter in "abc":
        chronik.run("produce", "cold", input=f"{letter}\n")
        chronik.run("backup", "create")
    ending = ["config", "set", "--topic", "cold", "remote.storage.enable=false",
              "remote.log.delete.on.disable=true"]
    assert "--yes" in chronik.run(*ending, code=1).stderr
    done = chronik.run(*ending, "--yes")
    plan = "can delete records. About 2 records would go. It can be undone for 1 day."
    assert plan in done.stderr
    wait_for(lambda: read(chronik, "cold") == "c\n")
    assert [act["kind"] for act in chronik.json("undo", "list")] == ["end_tiering"]
    undo(chronik, done)
    assert read(chronik, "cold") == "a\nb\nc\n"


def test_a_size_limit_is_counted_by_the_node(chronik):
    fill(chronik, "sized")
    words = ["config", "set", "--topic", "sized", "retention.bytes=1"]
    plan = chronik.json(*words, "--dry-run")
    assert "About 3 records would go. It can be undone" in plan["plan"]
    assert [one["id"] for one in plan["differences"]] == ["records:sized"]


def test_without_the_node_s_plan_the_command_estimates_and_promises_no_undo(node, chronik):
    fill(chronik, "guessed")
    chronik.run("group", "seek", "late", "--topic", "guessed", "--to-offset", 1, "--yes")
    # The Kafka port is no admin port.
    words = ["config", "set", "--topic", "guessed", "--admin", node.address]
    assert "--yes" in chronik.run(*words, "retention.ms=7", code=1).stderr
    lowered = chronik.json(*words, "retention.ms=7", "--dry-run")
    assert "this can delete records." in lowered["plan"] and "can be undone" not in lowered["plan"]
    assert "About 3 records would go. That is the command's own estimate." in lowered["plan"]
    assert [one["id"] for one in lowered["differences"]] == ["records:guessed", "positions:late"]
    raised = chronik.json(*words, "retention.ms=30d", "--dry-run")["plan"]
    assert raised.endswith("was 7 days.") and "delete" not in raised
    other = chronik.json(*words, "delete.retention.ms=7", "--dry-run")["plan"]
    assert other.endswith("What the change of delete.retention.ms deletes is not known.")


def test_a_deletion_names_the_groups_that_have_not_read_its_records(chronik):
    fill(chronik, "unread")
    for group, offset in [("behind", 1), ("level", 2), ("done", 3)]:
        chronik.run("group", "seek", group, "--topic", "unread", "--to-offset", offset, "--yes")

    def named(*words):
        return [one["id"] for one in chronik.json(*words, "--dry-run")["differences"]]

    behind = ["records:unread", "positions:behind"]
    assert named("topic", "truncate", "unread", "--before-offset", 2) == behind
    assert named("topic", "delete", "unread") == [*behind, "positions:level"]


def test_a_default_counts_the_topics_that_inherit_it(start):
    chronik = Chronik(CHRONIK_BROKERS=start().address)
    for topic in ["one", "two", "own"]:
        fill(chronik, topic)
    chronik.run("config", "set", "--topic", "own", "retention.ms=-1", "--yes")
    done = chronik.run("config", "set", "--cluster", "log.retention.ms=1", "--yes")
    assert "About 6 records would go" in done.stderr
    assert sorted(words[2] for words in hints(done)) == ["one", "two"]


def test_an_incomplete_undo_needs_its_own_acceptance(node, chronik):
    producer = Producer({"bootstrap.servers": node.address})
    for topic in ["whole", "lossy"]:
        chronik.run("topic", "create", topic, "-c", "max.compaction.lag.ms=1")
        for value in "abc":
            producer.produce(topic, value, "key")
    assert producer.flush(SECONDS) == 0
    done = chronik.run("config", "set", "--topic", "whole", "cleanup.policy=compact", "--yes")
    assert "Of 3 records, compaction would keep only each key's last." in done.stderr
    chronik.run("config", "set", "--topic", "lossy", "cleanup.policy=compact", "--yes")
    wait_for(lambda: read(chronik, "whole") == read(chronik, "lossy") == "c\n")
    undo(chronik, done)
    assert read(chronik, "whole-restored") == "a\nb\nc\n"

    refused = chronik.run("undo", "topic", "lossy", "--yes", code=1).stderr
    assert "compaction has removed" in refused and "--accept-missing" in refused
    caller, body = Caller(node.admin_address), {"topic": "lossy", "dry_run": True}
    _, plan = caller.request("POST", "/admin/undo/restore", body)
    body |= {"dry_run": False, "plan_id": plan["plan_id"]}
    assert plan["missing"] and caller.request("POST", "/admin/undo/restore", body)[0] == 409
    assert [act["state"] for act in chronik.json("undo", "list", "-t", "lossy")] == ["kept"]
    chronik.run("undo", "topic", "lossy", "--yes", "--accept-missing")
    assert chronik.json("config", "get", "-t", "lossy", "cleanup.policy")[0]["value"] == "delete"


@pytest.mark.tour("Mistakes can be undone for a day")
def test_a_reset_and_a_deleted_group_print_their_undo(chronik):
    group = "it's é"
    fill(chronik, "jobs")
    done = chronik.run("group", "seek", group, "-t", "jobs", "--to-offset", 1, "--yes")
    assert hints(done) == []
    done = chronik.run("group", "seek", group, "--to-end", "--yes")
    assert "It can be undone for 1 day." in done.stderr
    assert positions(chronik, group) == [3]
    act = chronik.json("undo", "list", "--group", group)[0]
    assert (act["kind"], act["positions"], act["records"]) == ("reset_offsets", 1, None)
    assert "jobs-0: from 3 to 1" in undo(chronik, done).stderr
    assert positions(chronik, group) == [1]
    undo(chronik, chronik.run("group", "delete", group, "--yes"))
    assert positions(chronik, group) == [1]
    chronik.run("group", "delete", group, "--yes")
    chronik.run("undo", "purge", "--group", group, "--yes")
    assert chronik.json("undo", "list", "--group", group) == []


def test_a_purge_takes_one_act_or_all_of_a_name(node, chronik):
    for text in ["one", "two", "three"]:
        fill(chronik, "private", f"a-secret-{text}\n")
        chronik.run("topic", "delete", "private", "--yes")
    *rest, first = (act["id"] for act in chronik.json("undo", "list", "--topic", "private"))
    chronik.run("undo", "purge", code=64)
    chronik.run("undo", "purge", "--topic", "private", "--group", "g", code=64)
    assert "--yes" in chronik.run("undo", "purge", "--act", first, code=1).stderr
    assert chronik.json("undo", "purge", "--act", first, "--yes") == [
        {"act": first, "status": "purged"}]
    purged = chronik.json("undo", "purge", "--topic", "private", "--yes")
    assert [row["act"] for row in purged] == rest
    assert "no such act" in chronik.run("undo", "purge", "--act", first, "--yes", code=1).stderr
    assert chronik.json("undo", "list", "--topic", "private") == []


def test_a_topic_that_opts_out_is_promised_nothing_and_can_be_erased(chronik):
    for topic in ["fleeting", "lasting"]:
        fill(chronik, topic)
    chronik.run("config", "set", "--topic", "fleeting", "undo.enable=false")
    final = "The topic has undo.enable=false."
    for words in [("topic", "truncate", "fleeting", "--all"),
                  ("config", "set", "--topic", "fleeting", "retention.ms=7")]:
        assert chronik.json(*words, "--dry-run")["plan"].endswith(f"cannot be undone. {final}")
    done = chronik.run("topic", "delete", "fleeting", "lasting", "--yes")
    assert f"undone for fleeting. {final} The rest can be undone for 1 day." in done.stderr
    assert [words[2] for words in hints(done)] == ["lasting"]
    purge = ["undo", "purge", "--topic", "fleeting", "--yes"]
    assert [row["status"] for row in chronik.json(*purge)] == ["purged"]
    assert "no such act" in chronik.run(*purge, code=1).stderr
    plan = chronik.json("config", "set", "--cluster", "undo.retention.ms=1h", "--dry-run")["plan"]
    assert plan.endswith("final early.")


def test_only_a_lower_limit_is_said_to_delete_records(chronik):
    for days, deletes in [(91, False), (89, True)]:
        words = ["config", "set", "--group", "queue", f"share.retention.extension.ms={days}d"]
        assert ("can delete records" in chronik.json(*words, "--dry-run")["plan"]) == deletes


def test_a_plan_that_is_out_of_date_changes_nothing(node, chronik):
    caller = Caller(node.admin_address)
    fill(chronik, "stale")
    chronik.run("topic", "truncate", "stale", "--before-offset", 1, "--yes")
    paths, body = ["/admin/undo/restore", "/admin/undo/purge"], {"topic": "stale", "dry_run": True}
    plans = [caller.request("POST", path, body)[1]["plan_id"] for path in paths]
    body["dry_run"] = False
    assert caller.request("POST", paths[1], body | {"plan_id": plans[0]})[0] == 409
    chronik.run("topic", "truncate", "stale", "--all", "--yes")
    for path, plan in zip(paths, plans, strict=True):
        for confirmation in [{}, {"plan_id": plan}]:
            assert caller.request("POST", path, body | confirmation)[0] == 409
        for wrong in [{"dry_run": True}, {"topic": "stale"}, body | {"group": "g"}]:
            assert caller.request("POST", path, wrong)[0] == 400
    assert [act["state"] for act in caller.get("undo", topic="stale")["acts"]] == ["kept"] * 2
    page = caller.get("undo", search="STALE", skip=1, limit=1, brief="true")
    assert (page["total"], [act["records"] for act in page["acts"]]) == (2, [None])


def test_a_read_only_console_lists_acts_and_changes_none(node, chronik):
    fill(chronik, "shown")
    chronik.run("topic", "delete", "shown", "--yes")
    caller, body = Caller(node.admin_address), {"topic": "shown", "dry_run": True}
    [act] = caller.get("undo", topic="shown")["acts"]
    assert act["records"] == 3 and not act["may_undo"] and not act["may_purge"]
    page = {"Origin": f"http://{node.admin_address}"}
    for route in ["undo/restore", "undo/purge"]:
        assert "read-only" in caller.request("POST", f"/api/v1/{route}", body, page)[1]["error"]
        assert caller.request("POST", f"/admin/{route}", body, page)[0] == 403


def test_the_token_is_enough_and_no_console_is_needed(start, tmp_path):
    (tmp_path / "token").write_text(TOKEN)
    broker = start(f"admin.token.file={tmp_path}/token", "admin.console.enable=false")
    chronik = Chronik(CHRONIK_BROKERS=broker.address)
    fill(chronik, "t")
    done = chronik.run("topic", "delete", "t", "--yes")
    assert "not known here" in done.stderr and "It can be" not in done.stderr and not hints(done)
    chronik.run("undo", "topic", "t", "--yes", code=77)
    chronik.run("undo", "topic", "t", "--yes", "--admin-token-file", tmp_path / "token")
    assert read(chronik, "t") == "a\nb\nc\n"


@pytest.mark.parametrize("setting", ["undo.retention.ms=0", "feature.level.max=3"])
def test_no_undo_is_promised_where_it_is_off(start, setting):
    chronik = Chronik(CHRONIK_BROKERS=start(setting).address)
    fill(chronik, "t")
    done = chronik.run("topic", "delete", "t", "--yes")
    assert "This cannot be undone." in done.stderr and not hints(done)
    assert "undo is off" in chronik.run("undo", "list").stderr
    chronik.run("undo", "topic", "t", "--yes", code=1)


def test_a_node_without_a_command_s_route_is_to_be_upgraded(node, chronik):
    unknown = Caller(node.admin_address).request("GET", "/admin/of-a-later-release")[1]
    members = Caller(node.admin_address).request("GET", "/admin/cluster/members")[1]

    class Old(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            is_known = self.path.endswith("/members")
            self.send_response(200 if is_known else 404)
            self.end_headers()
            self.wfile.write(json.dumps(members if is_known else unknown).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Old) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        said = [
            chronik.run(*words.split(), "--admin", f"127.0.0.1:{server.server_port}", code=1).stderr
            for words in ["undo list", "backup list", "link list", "link status old"]
        ]
        server.shutdown()
    assert all("upgrade it" in text and "/admin/" not in text for text in said), said


def test_undo_and_purge_go_by_the_acls_and_are_audited(start, tmp_path):
    (tmp_path / "user").write_text(f"admin:{PASSWORD}\n")
    broker = start("listeners=SASL_PLAINTEXT://127.0.0.1:0", "authorization.enable=true",
                   f"bootstrap.user.file={tmp_path}/user")
    admin, clerk = (Chronik(CHRONIK_BROKERS=broker.address, CHRONIK_SASL_USER=user,
                            CHRONIK_SASL_PASSWORD=PASSWORD) for user in ["admin", "clerk"])

    def grant(operation, *resource):
        admin.run("acl", "grant", "--principal", "User:clerk", "--operation", operation, *resource)

    def is_refused(*words):
        return "not authorized" in clerk.run("undo", *words, "--yes", code=77).stderr

    admin.run("user", "create", "clerk", "--password-stdin", input=PASSWORD)
    for topic in ["made", "dropped", "hidden"]:
        fill(admin, topic)
    for offset in [1, 2]:
        admin.run("group", "seek", "g", "-t", "hidden", "--to-offset", offset, "--yes")
    admin.run("topic", "delete", "made", "dropped", "--yes")
    admin.run("topic", "truncate", "hidden", "--all", "--yes")
    clerk.run("undo", "list", code=77)
    grant("describe", "--cluster")
    assert clerk.json("undo", "list") == []
    assert is_refused("topic", "hidden") and is_refused("topic", "never-existed")
    [hidden] = admin.json("undo", "list", "--topic", "hidden")
    assert "no such act" in clerk.run("undo", "purge", "--act", hidden["id"], "-y", code=1).stderr

    grant("create", "--topic", "made")
    grant("describe", "--topic", "made")
    assert [(act["topic"], act["principal"]) for act in clerk.json("undo", "list")] == [
        ("made", "User:admin")]
    assert is_refused("topic", "made") and is_refused("purge", "--topic", "made")
    grant("delete", "--topic", "made")
    clerk.run("undo", "topic", "made", "--yes")

    grant("delete", "--topic", "dropped")
    assert is_refused("topic", "dropped") and is_refused("topic", "dropped", "--as", "mine")
    # Under a name of its own, the clerk could read what it may only delete.
    grant("all", "--topic", "mine")
    assert is_refused("topic", "dropped", "--as", "mine")
    clerk.run("undo", "purge", "--topic", "dropped", "--yes")

    for operation, *resource in [("describe", "--group", "g"), ("delete", "--group", "g"),
                                 ("read", "--group", "g"), ("read", "--topic", "hidden")]:
        assert is_refused("group", "g")
        grant(operation, *resource)
    clerk.run("undo", "group", "g", "--yes")
    assert positions(admin, "g") == [1]

    def forecast(change, topic):
        login = base64.b64encode(f"clerk:{PASSWORD}".encode()).decode()
        return Caller(broker.admin_address).request(
            "POST", "/admin/undo/forecast", {"change": change, "names": [topic]},
            {"Authorization": f"Basic {login}"})[0]

    admin.run("topic", "create", "final", "-c", "undo.enable=false")
    assert forecast("delete_topics", "final") == 403
    grant("describe", "--topic", "final")
    assert forecast("delete_topics", "final") == 200
    assert forecast("configure_topic", "final") == 403
    admin.run("topic", "delete", "final", "--yes")
    assert is_refused("purge", "--topic", "final")

    assert broker.stop() == 0
    lines = re.findall(r'(\w+) +principal=User:clerk .* request="POST /admin/undo/(\w+)" (.*)',
                       broker.log)
    changes = [(route, rest.split()[0]) for event, route, rest in lines if event == "changed"]
    assert changes == [("restore", "resource=topic:made"), ("purge", "resource=topic:dropped"),
                       ("restore", "resource=group:g")]
    assert ("refused", "purge", "operation=delete resource=topic:made") in lines
