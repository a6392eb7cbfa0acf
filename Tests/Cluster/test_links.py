"""Links between real clusters: moving under faults, a secured source, and a standby."""

import secrets
import shutil

import pytest
from confluent_kafka import KafkaError

from allowance import resume_loads
from certificates import Authority
from cluster import SECONDS, eventually
from command import Chronik
from links import Guide, Site, TransactionLoad, values


def latest(records):
    """What a reader of a changelog ends with."""
    last = {record.key: record for record in records}
    return {key: record for key, record in last.items() if record.value is not None}


def test_a_move_under_load_and_kills_keeps_every_offset(cluster_factory):
    source, target = Site(cluster_factory).start(), Site(cluster_factory).start()
    source.chronik.run("topic", "create", "ledger", "-p", 3)
    compacted = ["-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=500"]
    source.chronik.run("topic", "create", "changelog", "-p", 2, *compacted)
    loads = [TransactionLoad(source, codec, "ledger", "changelog") for codec in ("lz4", "zstd")]

    def has_gaps():
        assert not any(load.failure for load in loads)
        written = sum(len(load.committed + load.aborted) for load in loads)
        return written > 200 and len(source.read("changelog", "read_uncommitted")) < written

    def copied():
        partitions = (target.status("move") or {}).get("partitions", [])
        ends = [one["end"] for one in partitions if one["topic"] == "ledger"]
        return ends if len(ends) == 3 and None not in ends else None

    def wait_for_more():
        before = eventually(copied, "every mirror has a leader")
        resume_loads()
        eventually(
            lambda: all(new > old for new, old in zip(copied() or before, before, strict=True)),
            "every mirror grows",
        )

    try:
        for load in loads:
            load.allowance.grant(10)
        eventually(has_gaps, "the source has compacted")
        target.chronik.run("link", "create", "move", "--from", source.bootstrap)
        wait_for_more()
        assert target.refusal("ledger") is not None
        for leader_of in [("ledger", 0), ()]:
            victims = [site.cluster.wait_leader(*leader_of) for site in (source, target)]
            for node in victims:
                node.kill()
            wait_for_more()
            for node in victims:
                node.start()
            for site in (source, target):
                site.cluster.wait_ready().wait_healthy()
        # The load alone may pause for a moment after the kills.
        producer = source.begin("ledger", b"open")
        refused = target.chronik.run("link", "promote", "move", "--yes", code=1)
        assert "nothing was promoted" in refused.stderr
        producer.abort_transaction(SECONDS)
    finally:
        for load in loads:
            load.finish()
    source.wait_markers("ledger", 3)
    source.wait_markers("changelog", 2)
    committed = [value for load in loads for value in load.committed]
    read_there = source.consume("billing", "ledger", len(committed) // 2)

    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    first = target.chronik.json("link", "promote", "move", "--topic", "led*", "--yes")
    assert [(one["topic"], one["aborted"]) for one in first["topics"]] == [("ledger", 0)]
    assert target.topic_state("move", "changelog") == "mirroring"
    target.chronik.run("link", "promote", "move", "--yes")
    target.cluster.kill_all()
    target.start()

    everything = source.read("ledger", "read_uncommitted")
    assert target.read("ledger", "read_uncommitted") == everything
    visible = target.read("ledger")
    assert visible == source.read("ledger")
    assert sorted(values(visible)) == sorted(committed) and len(visible) < len(everything)
    assert latest(target.read("changelog")) == latest(source.read("changelog")) != {}
    verified = {one["topic"]: one for one in target.chronik.json("link", "verify", "move")}
    assert verified["ledger"]["records"] == len(committed)

    target.write("ledger", [b"after"])
    read_here = target.consume("billing", "ledger")
    assert sorted(values(read_there + read_here)) == sorted([*committed, b"after"])


@pytest.fixture
def credentials(tmp_path):
    (tmp_path / "links").mkdir()
    return tmp_path / "links"


@pytest.fixture
def secured(cluster_factory, tmp_path):
    return Site(cluster_factory, count=1).secure(Authority(tmp_path)).start()


def test_the_guide_moves_from_a_secured_source_and_back(
    cluster_factory, secured, credentials, tmp_path
):
    target = Site(cluster_factory, f"link.credentials.dir={credentials}", count=1)
    target.secure(secured.authority).start()
    password = secrets.token_hex(16)
    (tmp_path / "link.password").write_text(password)
    shutil.copy(secured.admin_file, tmp_path)
    replacements = {
        "kafka1:9093": secured.bootstrap,
        "/etc/chronik/kafka-ca.pem": secured.authority.certificate,
        "PASSWORD": password,
    }
    page = "docs/start/moving-from-kafka.md"
    steps = Guide(page, tmp_path, replacements, CHRONIK_COMMAND_CONFIG=target.admin_file)
    secured.chronik.run("topic", "create", "orders", "-c", "retention.ms=-1")
    secured.chronik.run("user", "create", "shop", "--password-stdin", input="shop-password")
    secured.chronik.run("acl", "grant", "--principal", "shop", "--producer", "--topic", "orders")
    secured.write("orders", [b"a", b"b", b"c"])
    assert values(secured.consume("billing", "orders", 1)) == [b"a"]

    printed = steps.follow("Give the link a login", credentials / "kafka.properties")
    findings = steps.follow("Check")
    assert "1 topic, 1 partition, 4 offsets" in findings and "shop" in findings
    printed += findings + steps.follow("Mirror") + steps.follow("Cut over")
    shop = secured.login("shop", "shop-password")
    assert secured.refusal("orders", **shop).code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    [retention] = target.chronik.json("config", "get", "-t", "orders", "retention.ms")
    assert retention["value"] == "-1"
    acls = target.chronik.json("acl", "list", "--principal", "shop", "--topic", "orders")
    assert {(one["operation"], one["permission"]) for one in acls} == {
        ("write", "allow"),
        ("describe", "allow"),
        ("create", "allow"),
    }

    target.write("orders", [b"d"])
    target.begin("orders", b"aborted").abort_transaction(SECONDS)
    target.write("orders", [b"e", b"f"])
    assert values(target.consume("billing", "orders", 4)) == [b"b", b"c", b"d", b"e"]
    printed += steps.follow("Going back")
    copy_back = ["link", "copy-back", "move", "--source-config", secured.admin_file, "--yes"]
    assert [one["copied"] for one in target.chronik.json(*copy_back)["partitions"]] == [0]
    there, here = secured.read("orders"), target.read("orders")
    assert [record.offset for record in there] == [0, 1, 2, 4, 5, 6]
    assert [record[2:] for record in there] == [record[2:] for record in here]
    assert values(secured.consume("billing", "orders")) == [b"f"]
    assert secured.refusal("orders", **shop) is None
    assert "not this cluster's next ones" in target.chronik.run(*copy_back, code=1).stderr

    [node] = target.cluster.nodes
    printed += target.chronik.run("link", "status", "move").stdout
    printed += steps.follow("Finish")
    assert target.chronik.json("link", "list") == [] and steps.blocks == []
    assert password not in printed + node.log(whole=True)
    assert node.terminate() == 0
    for file in node.data_dir.rglob("*"):
        assert not file.is_file() or password.encode() not in file.read_bytes(), file


def test_a_wrong_password_only_delays_the_link(cluster_factory, secured, credentials):
    target = Site(cluster_factory, f"link.credentials.dir={credentials}", count=1).start()
    [node], file = target.cluster.nodes, credentials / "source.properties"
    secured.chronik.run("topic", "create", "orders")
    create = ["link", "create", "move", "--from", secured.bootstrap, "--credentials"]
    secured.write_login(file, "admin", "wrong-password")
    assert "log in" in target.chronik.run(*create, file.name, code=1).stderr
    secured.write_login(file, "admin", secured.password)
    assert "credentials" in target.chronik.run(*create, secured.admin_file, code=1).stderr
    target.chronik.run(*create, file.name)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)

    node.kill()
    secured.write_login(file, "admin", "wrong-password")
    secured.write("orders", [b"meanwhile"])
    node.start().wait_ready()

    def health():
        return target.chronik.run("cluster", "health", code=None).stdout

    eventually(lambda: "log in" in health(), "the health says why")
    assert target.topic_state("move", "orders") == "mirroring"
    shown = [node.ask(path)[1] for path in ("/admin/links/move", "/metrics")]
    assert "wrong-password" not in "".join([health(), node.log(whole=True), *shown])
    target.chronik.run("produce", "other", input="served\n")
    secured.write_login(file, "admin", secured.password)
    eventually(lambda: values(target.read("orders")) == [b"meanwhile"], "the link goes on")
    eventually(lambda: "log in" not in health(), "the health forgets it")


def test_a_cut_over_is_cancelled_and_a_source_with_other_records_is_found(
    cluster_factory, secured, credentials
):
    target = Site(cluster_factory, f"link.credentials.dir={credentials}", count=1).start()
    shutil.copy(secured.admin_file, credentials)
    source = ["--source-config", secured.admin_file]
    secured.chronik.run("topic", "create", "orders")
    secured.write("orders", [b"a", b"b"])
    link = ["--from", secured.bootstrap, "--credentials", "admin.properties", "--acls", "no"]
    target.chronik.run("link", "create", "move", *link)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    assert "--source-config" in target.chronik.run("link", "verify", "move", code=69).stderr

    producer = secured.begin("orders", b"open")
    promote = ["link", "promote", "move", "--stop-writers", *source, "--yes", "--wait", 0]
    interrupted = target.chronik.start(*promote[:-2])
    eventually(lambda: target.topic_state("move", "orders") == "promoting", "it has begun")
    interrupted.terminate()
    assert "--allow-writers" in interrupted.communicate(timeout=SECONDS)[1]
    assert [acl["permission"] for acl in secured.chronik.json("acl", "list")] == ["deny", "deny"]
    target.chronik.run("link", "resume", "move", "--allow-writers", *source)
    producer.abort_transaction(SECONDS)
    target.chronik.run("link", "pause", "move")
    assert "orders is paused" in target.chronik.run(*promote, code=1).stderr
    assert secured.chronik.json("acl", "list") == []

    secured.chronik.run("topic", "delete", "orders", "--yes")
    secured.chronik.run("topic", "create", "orders")
    secured.write("orders", [b"x"] * 9)
    [found] = target.chronik.json("link", "verify", "move", *source, code=1)
    assert found["difference"] == "partition 0: the records at offset 0 differ"
    assert "still mirrors" in target.chronik.run("link", "delete", "move", "-y", code=1).stderr
    target.chronik.run("topic", "delete", "orders", "--yes")
    target.chronik.run("link", "delete", "move", "--yes")


def test_what_only_the_operator_sees_stops_a_cut_over(cluster_factory, secured, credentials):
    target = Site(cluster_factory, f"link.credentials.dir={credentials}", count=1).start()
    secured.chronik.run("topic", "create", "orders", "payroll")
    for group in ("billing", "audit"):
        secured.chronik.run("group", "seek", group, "-t", "orders", "--to-start", "--yes")
    secured.chronik.run("user", "create", "link", "--password-stdin", input="link-password")
    secured.write_login(credentials / "link.properties", "link", "link-password")
    rights = [f"--operation={name}" for name in ("read", "describe", "describe-configs")]
    secured.chronik.run(
        "acl", "grant", "--principal=link", "-t", "orders", "-g", "billing", *rights
    )
    link = ["--from", secured.bootstrap, "--credentials=link.properties"]
    link += ["--acls=no", "--quotas=no", "--users=no"]
    source, hidden = ["--source-config", secured.admin_file], ["topic:payroll", "positions:audit"]

    findings = target.chronik.json("link", "check", *link, *source, code=1)
    assert [one["id"] for one in findings if one["status"] == "failed"] == hidden
    # The link's own login may not see sizes.
    own = ["--source-config", credentials / "link.properties"]
    findings = target.chronik.json("link", "check", *link, *own)
    assert [one["status"] for one in findings if one["check"] == "space"] == ["skipped"]
    target.chronik.run("link", "create", "move", *link)
    target.chronik.run("link", "status", "move", "--wait", SECONDS)
    promote = ["link", "promote", "move", *source, "--yes"]
    differences = target.chronik.json(*promote, code=1)["differences"]
    assert [one["id"] for one in differences if one["stops"]] == hidden
    target.chronik.run(*promote, *[f"--accept={one}" for one in hidden])


def test_a_link_needs_the_right_to_alter_the_cluster(cluster_factory, secured, tmp_path):
    source = Site(cluster_factory, count=1).start()
    source.chronik.run("topic", "create", "orders", "payroll")
    secured.chronik.run("user", "create", "eve", "--password-stdin", input="eve-password")
    secured.write_login(tmp_path / "eve.properties", "eve", "eve-password")
    eve = Chronik(CHRONIK_COMMAND_CONFIG=tmp_path / "eve.properties")
    create = ["link", "create", "move", "--from", source.bootstrap]
    grant = ["acl", "grant", "--principal", "eve", "--cluster", "--operation"]
    secured.chronik.run(*grant, "describe", "--topic", "orders")
    eve.run(*create, code=77)
    assert eve.json("link", "list") == []
    secured.chronik.run(*create)
    secured.chronik.run("link", "status", "move", "--wait", SECONDS)
    for words in (["pause"], ["resume"], ["alter", "--throttle", "1MiB"]):
        eve.run("link", words[0], "move", *words[1:], code=77)
    secured.chronik.run(*grant, "alter")
    assert "may not describe 1 topic" in eve.run("link", "failover", "move", "-y", code=77).stderr
    assert eve.json("link", "alter", "move", "--throttle", "1MiB")["throttle"] == 1 << 20
    assert eve.json("link", "pause", "move")["state"] == "paused"
    assert eve.json("link", "resume", "move")["state"] == "active"


@pytest.mark.tour("You can move in without changing an offset")
def test_the_guide_switches_a_standby_and_fails_over(cluster_factory, tmp_path):
    east, west = Site(cluster_factory).start(), Site(cluster_factory).start()
    addresses = {"east1:9092": east.bootstrap, "west1:9092": west.bootstrap}
    steps = Guide("docs/operate/standby.md", tmp_path, addresses)
    east.chronik.run("topic", "create", "orders", "quiet", "-p", 2)
    east.write("orders", [b"a", b"b", b"c"])
    east.write("quiet", [b"q"])
    assert values(east.consume("billing", "orders", 1)) == [b"a"]

    def topic_id(site, topic):
        return site.chronik.json("topic", "describe", topic)["id"]

    steps.follow("Set it up", tmp_path / "chronik/profiles.toml")
    ids = {site: [topic_id(site, t) for t in ("orders", "quiet")] for site in (east, west)}
    steps.follow("A planned switch")
    assert [topic_id(east, t) for t in ("orders", "quiet")] == ids[east], "it was copied again"
    assert east.refusal("orders") is not None
    eventually(lambda: west.chronik.json("link", "list") == [], "the link has left the west")
    west.write("orders", [b"d"])
    assert values(west.consume("billing", "orders", 2)) == [b"b", b"c"]

    def position():
        rows = east.chronik.json("group", "lag", "billing")
        return [row["committed"] for row in rows if row["partition"] == 0]

    eventually(lambda: position() == [3], "the group follows back to where it began")
    producer = west.begin("orders", b"torn")
    eventually(lambda: b"torn" in values(east.read("orders", "read_uncommitted")), "it is copied")
    east.cluster.kill_all()
    producer.commit_transaction(SECONDS)
    west.write("orders", [b"lost"])
    west.cluster.kill_all()
    east.start()

    steps.follow("Failover")
    report = east.chronik.json("link", "failover", "standby", "--yes")
    assert [(one["topic"], one["first_offset"]) for one in report["aborted"]] == [("orders", 6)]
    east.write("orders", [b"e"])
    assert values(east.consume("billing", "orders")) == [b"d", b"e"]

    west.start()
    refused = east.chronik.run("link", "switch", "standby", "--yes", code=1).stderr
    assert "up to 3 in orders" in refused and b"lost" in values(west.read("orders"))
    steps.follow("The old primary returns")
    eventually(lambda: west.read("orders") == east.read("orders"), "the old primary follows")
    eventually(lambda: topic_id(west, "orders") != ids[west][0], "it is a new topic")
    assert topic_id(west, "quiet") == ids[west][1]
    assert steps.blocks == []
