"""What users of rpk, kcat and Kafka's scripts type; patterns of topics; deleting offsets."""

import http.client
import http.server
import json
import re
import shlex
import threading
import time

import pytest
from confluent_kafka import Consumer

from broker import Broker
from certificates import Authority
from command import Chronik
from ports import free_address, free_port

SECONDS = 60
LONG = '{"type": "record", "name": "N", "fields": [{"name": "n", "type": "long"}]}'


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(
        tmp_path_factory.mktemp("data"),
        *("--schema-registry-addr", free_address(), "--offsets-topic-num-partitions=1"),
    ).start()
    yield broker
    assert broker.stop() == 0, broker.read_log()


@pytest.fixture
def chronik(broker):
    return Chronik(CHRONIK_BROKERS=broker.address)


def names(rows):
    return [row["topic"] for row in rows]


def offsets(chronik, group):
    rows = chronik.json("group", "lag", group)
    return {(row["topic"], row["partition"]): row["committed"] for row in rows}


def undo(chronik, done):
    command = re.search(r"To undo, until .*?: chronik (.*)", done.stderr).group(1)
    chronik.run(*shlex.split(command), "--yes")


def test_f_is_a_template_before_a_percent_sign_and_follows_otherwise(chronik):
    chronik.run("produce", "keyed", "-K", ":", input="a:1\nb:22\n")
    for line in (r"consume keyed -f %k\n", r"consume -f%k\n keyed", r"-f %k\n topic consume keyed"):
        assert chronik.run(*line.split()).stdout == "a\nb\n"
    assert chronik.run("consume", "keyed", "-f", "%S=%s,").stdout == "1=1,2=22,"
    assert "--format json" in chronik.run("consume", "keyed", "-f", "json", code=1).stderr
    assert "no modifiers" in chronik.run("consume", "keyed", "-f", "%v{hex}", code=64).stderr
    assert chronik.run("consume", "keyed", "-t", "%v{hex}", "-n", 1).stdout == "1{hex}"

    follower = chronik.start("consume", "-f", "keyed", "-f", r"--template=%k\n", "-n", 3)
    assert [follower.stdout.readline() for _ in "ab"] == ["a\n", "b\n"]
    chronik.run("produce", "keyed", "-K", ":", input="c:3\n")
    assert follower.communicate(timeout=SECONDS)[0] == "c\n"


@pytest.mark.parametrize(
    "line, advice",
    [
        ("topic alter-config t --set a=b", "`chronik config set --topic TOPIC KEY=VALUE`"),
        ("topic trim-prefix t -o 3", "`chronik topic truncate TOPIC --before-offset N`"),
        ("topic add-partitions t -n 3", "`--total N`"),
        ("cluster reassign --reassignment-json-file moves.json --execute", "`--file FILE`"),
        ("cluster info", "`chronik cluster members`"),
        ("cluster config get x", "`chronik config get --cluster`"),
        ("registry", "`chronik schema --help`"),
        ("--format json registry schema create s --schema f", "`chronik schema register"),
        ("security acl create --allow-principal a", "`chronik acl grant"),
        ("group seek g --to start", "`--to-start`"),
        ("group seek g --to=1622505600000", "`--to-time TIME`"),
        ("group --reset-offsets --group g --to-earliest", "`chronik group seek GROUP`"),
        ("-t orders -C", "`chronik consume TOPIC`"),
        ("consume -t orders", "`chronik consume TOPIC`"),
        ("consume orders -c5", "`--count N`"),
        ("consume orders -o s@1622505600000", "`--since TIME`"),
        ("topic consume orders --format %k", "`--template"),
        # These are in no table.
        ("topic truncate t --before 3", "did you mean --before-offset or --before-time?"),
        ("topic truncate t --partition 3", "did you mean --partitions?"),
        ("topic truncate t --to 3", "--to is for other commands, not for topic truncate"),
    ],
)
def test_another_tools_words_get_the_spelling_here(chronik, line, advice):
    assert advice in chronik.run(*line.split(), code=64).stderr


def test_records_with_a_schema_are_printed_as_bytes_with_one_hint(chronik):
    chronik.run("schema", "register", "framed-value", "-", "--type", "avro", input=LONG)
    chronik.run("topic", "create", "framed", "-p", 2)
    for partition in (0, 1):
        produce = ["produce", "framed", "--value-schema", "framed-value", "-p", partition]
        chronik.run(*produce, input='{"n": 1}\n' * 2)
    done = chronik.run("consume", "framed", input=b"")
    assert re.fullmatch(rb"(\x00\x00\x00\x00.\x02\n){4}", done.stdout)
    assert done.stderr.count(b"--decode value") == done.stderr.count(b"\n") == 1
    assert chronik.run("consume", "framed", "-d", "value").stderr == ""
    assert chronik.run("consume", "framed", "-t", "%o").stderr == ""

    chronik.run("produce", "counts", "--input", "hex", input="0000000000000007\n")
    assert chronik.run("consume", "counts").stderr == ""
    produce = ["produce", "in-header", "--value-schema", "framed-value", "--schema-in-header"]
    chronik.run(*produce, input='{"n": 1}\n')
    assert "--decode value" in chronik.run("consume", "in-header").stderr


def test_a_strict_check_fails_for_a_subject_that_does_not_exist(chronik):
    def check(subject, *options, code=0):
        words = ["schema", "check", subject, "-", "--type", "avro", *options]
        return chronik.run(*words, input=LONG, code=code).stderr

    chronik.run("schema", "register", "bills-value", "-", "--type", "avro", input=LONG)
    assert check("bills-value", "--strict") == ""
    assert "did you mean bills-value?" in check("bills")
    assert "did you mean bills-value?" in check("bils-value", "--strict", code=1)


def test_several_topics_are_described_each_as_it_is_alone(chronik):
    chronik.run("topic", "create", "shop.a", "shop.b", "my-shop.c")
    alone = [chronik.json("topic", "describe", name) for name in ("shop.a", "shop.b")]
    for words, code in (
        (["shop.b", "shop.a"], 0),
        (["--regex", "shop.*", "shop.a"], 0),
        (["shop.a", "none", "shop.b"], 1),
    ):
        done = chronik.run("topic", "describe", *words, "--format", "json", code=code)
        assert [json.loads(line) for line in done.stdout.splitlines()] == alone
    assert names(chronik.json("topic", "list", "-r", "shop.*", "-r", ".*a")) == ["shop.a", "shop.b"]
    assert names(chronik.json("topic", "list", "my-shop.c")) == ["my-shop.c"]

    for command, code in (("list", 0), ("describe", 1), ("delete", 1)):
        said = chronik.run("topic", command, "--pattern", "shop", code=code).stderr
        assert "no topic matches the pattern shop" in said
        assert "--pattern" in chronik.run("topic", command, "shop*", code=1).stderr
        assert "RE2" in chronik.run("topic", command, "--pattern", "(", code=64).stderr
    chronik.run("topic", "delete", "--yes", code=64)


def test_consume_warns_that_it_reads_only_the_last_pattern(chronik):
    for topic in ("east", "west"):
        chronik.run("produce", topic, input=topic)
    done = chronik.run("consume", "-r", "east", "-r", "west")
    assert done.stdout == "west\n"
    assert "only the last --pattern" in done.stderr
    assert chronik.run("consume", "-r", "east|west").stderr == ""


def test_a_pattern_deletes_what_its_plan_shows_and_no_internal_topic(chronik):
    chronik.run("topic", "create", "tmp-1", "tmp-2", "not-tmp-3", "_tool")
    chronik.run("group", "seek", "any", "-t", "tmp-1", "--to-end", "--yes")
    everything = names(chronik.json("topic", "list", "--internal", "-r", ".*"))
    assert {"__consumer_offsets", "_tool"} <= set(everything)

    def planned(pattern):
        return names(chronik.json("topic", "delete", "-r", pattern, "--dry-run")["steps"])

    assert planned(".*") == [name for name in everything if not name.startswith("_")]
    assert planned("_.*o.*") == ["_tool"]
    assert planned("tmp-.") == ["tmp-1", "tmp-2"]
    chronik.run("topic", "delete", "-r", "tmp-.", code=1)
    assert names(chronik.json("topic", "delete", "-r", "tmp-.", "--yes")) == ["tmp-1", "tmp-2"]
    left = names(chronik.json("topic", "list", "--internal"))
    assert left == [name for name in everything if not name.startswith("tmp-")]


def test_offsets_in_one_topic_are_deleted_and_come_back_by_an_undo(chronik):
    chronik.run("topic", "create", "old", "kept", "-p", 2)
    chronik.run("produce", "old", "-p", 1, input="a\nb\n")
    chronik.run("group", "seek", "billing", "-t", "old", "-t", "kept", "--to-end", "--yes")
    before, delete = offsets(chronik, "billing"), ["group", "delete-offsets", "billing"]
    plan = chronik.json(*delete, "-t", "old:1", "--dry-run")
    assert plan["steps"] == [{"topic": "old", "partition": 1, "offset": 2}]
    assert "can be undone" in plan["plan"]
    for words, code, problem in (
        ([], 64, "--topic is missing"),
        (["-t", "old"], 1, "nothing was changed"),
        (["-t", "old", "-t", "odl", "-y"], 1, "no offset in topic odl"),
        (["-t", "old:1,2", "-y"], 1, "no offset in partition old-2"),
    ):
        assert problem in chronik.run(*delete, *words, code=code).stderr
    assert "GROUP_ID_NOT_FOUND" in chronik.run(*delete[:2], "none", "-t", "old", code=1).stderr
    assert offsets(chronik, "billing") == before

    done = chronik.run(*delete, "-t", "old", "--yes", "--format", "json")
    assert [row["status"] for row in json.loads(done.stdout)] == ["deleted"] * 2
    assert set(offsets(chronik, "billing")) == {("kept", 0), ("kept", 1)}
    undo(chronik, done)
    assert offsets(chronik, "billing") == before
    chronik.run("group", "offset-delete", "billing", "-t", "old:0", "--yes")
    assert set(before) - set(offsets(chronik, "billing")) == {("old", 0)}


def test_a_running_group_loses_only_offsets_in_topics_that_it_has_left(broker, chronik):
    chronik.run("topic", "create", "read", "left")
    chronik.run("group", "seek", "running", "-t", "read", "-t", "left", "--to-end", "--yes")
    settings = {"bootstrap.servers": broker.address, "group.protocol": "consumer"}
    with Consumer(settings | {"group.id": "running"}) as consumer:
        consumer.subscribe(["read"])
        deadline = time.monotonic() + SECONDS
        while not consumer.assignment():
            assert time.monotonic() < deadline
            consumer.poll(0.05)
        delete = ["group", "delete-offsets", "running", "--yes", "-t"]
        assert "still subscribes to topic read" in chronik.run(*delete, "read", code=1).stderr
        chronik.run(*delete, "left")
        assert offsets(chronik, "running") == {("read", 0): 0}


def test_a_share_groups_offsets_are_deleted_by_topic_and_come_back_by_an_undo(chronik):
    chronik.run("topic", "create", "jobs", "chores")
    chronik.run("produce", "jobs", input="a\nb\n")
    seek = ["group", "seek", "workers", "--share", "-t", "jobs", "-t", "chores"]
    chronik.run(*seek, "--to-offset", 1, "--yes")
    delete = ["group", "delete-offsets", "workers", "--yes", "-t"]
    assert "for a whole topic" in chronik.run(*delete, "jobs:0", code=1).stderr
    done = chronik.run(*delete, "jobs")
    assert offsets(chronik, "workers") == {("chores", 0): 0}
    undo(chronik, done)
    assert offsets(chronik, "workers") == {("chores", 0): 0, ("jobs", 0): 1}


def test_a_watch_in_json_prints_a_change_that_the_causes_do_not_show(broker, chronik):
    # The last one changes the grouped problems too, so the test never waits in vain.
    states = [("t-0", 1), ("t-1", 1), ("t-2", 2)]

    class ChangingHealth(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            admin = http.client.HTTPConnection(broker.admin_address)
            admin.request("GET", self.path)
            document = json.load(admin.getresponse())
            admin.close()
            if self.path.endswith("/health"):
                partition, count = states.pop(0) if len(states) > 1 else states[0]
                document["reasons"] = [{"kind": "leaderless", "message": partition}]
                document["grouped"]["error_count"] = count
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(document).encode())

    with http.server.HTTPServer(("127.0.0.1", free_port()), ChangingHealth) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        words = ["cluster", "health", "--watch", "--format", "json"]
        with chronik.start(*words, "--admin", f"127.0.0.1:{server.server_port}") as watch:
            try:
                lines = [json.loads(watch.stdout.readline()) for _ in range(2)]
            finally:
                watch.kill()
                server.shutdown()
    assert [line["reasons"][0]["reason"] for line in lines] == ["t-0", "t-1"]


def test_a_node_that_the_health_finds_down_is_not_listed_as_up(broker, chronik):
    (node,) = chronik.json("cluster", "health", "--admin", broker.admin_address)["nodes_up"]

    # Just after a kill, the list of members still has the node as alive.
    class JustKilled(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            admin = http.client.HTTPConnection(broker.admin_address)
            admin.request("GET", self.path)
            document = json.load(admin.getresponse())
            admin.close()
            if self.path.endswith("/health"):
                document["healthy"] = False
                document["reasons"] = [{"kind": "node_down", "node": node, "message": "down"}]
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(document).encode())

    with http.server.HTTPServer(("127.0.0.1", free_port()), JustKilled) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            address = f"127.0.0.1:{server.server_port}"
            health = chronik.json("cluster", "health", "--admin", address, code=1)
        finally:
            server.shutdown()
    assert health["nodes_up"] == []


def test_the_admin_port_is_verified_by_the_trust_store_of_a_client_properties(tmp_path):
    ours, other = Authority(tmp_path, "ours"), Authority(tmp_path, "other")
    server, address = ours.server(), free_address()
    broker = Broker(
        tmp_path / "data",
        *("--admin-addr", address),
        *("--admin-tls-cert-file", server.certificate, "--admin-tls-key-file", server.key),
    ).start()

    def run(authority, *words, code=0, **variables):
        file = tmp_path / "client.properties"
        file.write_text(
            f"bootstrap.servers={broker.address}\nsecurity.protocol=PLAINTEXT\n"
            f"ssl.truststore.type=PEM\nssl.truststore.location={authority.certificate}\n"
        )
        return Chronik(**variables).run(*words, "--command-config", file, code=code).stdout

    try:
        run(ours, "cluster", "members")
        assert re.search(r"^ok +clock", run(ours, "doctor"), re.M)
        run(other, "cluster", "members", code=69)
        run(other, "cluster", "members", CHRONIK_TLS="false", CHRONIK_TLS_CA=ours.certificate)
    finally:
        assert broker.stop() == 0, broker.read_log()
