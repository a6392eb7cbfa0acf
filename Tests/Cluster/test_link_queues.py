"""Queues and schema ids through a switch, a switch back, a failover and a recovery."""

import base64
import contextlib
import socket
import socketserver
import struct
import threading
import time

from confluent_kafka import AcknowledgeType, Producer

import share_groups
from cluster import SECONDS, eventually
from http_api import Port
from links import Site, values
from ports import free_address
from registry import SETTING, ask, fixed, url_of
from share_groups import acknowledge, counts, receive, share_consumer, work
from test_recovery import documented, plan_of, wait_end

FIND_COORDINATOR, API_VERSIONS, READ_SHARE_GROUP_STATE, NOT_AUTHORIZED = 10, 18, 84, 31
GROUP = "mailers"
RULES = {
    "share.auto.offset.reset": "earliest",
    "share.delivery.time.header": "due",
    "share.retry.backoff.ms": 3_600_000,
    **share_groups.dead_letters_to("dlq.jobs"),
}


def pair(cluster_factory, *settings):
    settings = [*settings, *(f"{key}={value}" for key, value in share_groups.SETTINGS.items())]
    return [Site(cluster_factory, *settings, count=1).start() for _ in range(2)]


def add_jobs(site, *jobs, **options):
    producer = Producer(site.client)
    for job in jobs:
        producer.produce("jobs", job, partition=0, **options)
    assert producer.flush(SECONDS) == 0


def decide(job):
    outcomes = {b"broken": AcknowledgeType.REJECT, b"busy": AcknowledgeType.RELEASE}
    return outcomes.get(job.value(), AcknowledgeType.ACCEPT)


def work_until_last(site):
    """The jobs that a worker gets before a new one, which is delivered after all that are due."""
    add_jobs(site, b"last")
    seen = []
    with share_consumer(site.bootstrap, GROUP, "jobs") as worker:
        while b"last" not in seen:
            jobs = receive(worker)
            seen += [job.value() for job in jobs]
            assert acknowledge(worker, jobs, decide) == []
    return seen[:-1]


def configure(site, group, config):
    site.chronik.run("config", "set", "--group", group, *(f"{k}={v}" for k, v in config.items()))


def register(site, name):
    url = url_of(site.cluster.up[0])
    return ask(url, "POST", f"/subjects/{name}/versions", fixed(name))[1]["id"]


def start_of(site):
    return share_groups.start_offsets([site.bootstrap], GROUP).get(("jobs", 0))


def differences(site, link):
    return {one["id"]: one for one in site.status(link).get("differences") or []}


def switch(standby, primary, tmp_path, link="standby"):
    profile = tmp_path / "primary.properties"
    profile.write_text(f"bootstrap.servers={primary.bootstrap}\n")
    return standby.chronik.run("link", "switch", link, "--source-config", profile, "--yes")


def test_a_switch_and_a_switch_back_repeat_no_job_and_lose_none(cluster_factory, tmp_path):
    east, west = pair(cluster_factory)
    east.chronik.run("topic", "create", "jobs", "-p", 1)
    east.chronik.run(
        "topic", "create", "dlq.jobs", "-p", 1, "-c", "errors.deadletterqueue.group.enable=true"
    )
    configure(east, GROUP, RULES)
    configure(east, "idle", {"share.isolation.level": "read_committed"})
    configure(west, "local", {"share.ordering": "key"})
    add_jobs(east, b"tomorrow", headers={"due": str(int(time.time() * 1000) + 86_400_000)})
    add_jobs(east, b"busy", b"broken", b"done")
    assert work_until_last(east) == [b"busy", b"broken", b"done"]
    eventually(lambda: east.read("dlq.jobs"), "the letter is written")
    add_jobs(east, b"open", b"broken")

    def config(group):
        return west.chronik.run("config", "get", "--group", group).stdout

    west.chronik.run("link", "create", "standby", "--from", east.bootstrap)
    eventually(lambda: "read_committed" in config("idle"), "a group without offsets follows")
    east.chronik.run("config", "unset", "--group", "idle", "share.isolation.level")
    eventually(lambda: "read_committed" not in config("idle"), "the removal follows")
    assert "share.ordering" in config("local")

    assert GROUP not in switch(west, east, tmp_path).stdout
    assert work_until_last(west) == [b"open", b"broken"]
    eventually(lambda: values(west.read("dlq.jobs")) == [b"broken"] * 2, "both letters are here")
    add_jobs(west, b"late")
    switch(east, west, tmp_path)
    assert work_until_last(east) == [b"late"]
    assert values(east.read("dlq.jobs")) == [b"broken"] * 2
    assert start_of(east) == 0


def test_a_cut_over_names_http_workers_and_the_mirror_refuses_them_until_then(cluster_factory):
    addresses = free_address(), free_address()
    east, west = (Site(cluster_factory, f"http.addr={one}", count=1).start() for one in addresses)
    source, mirror = map(Port, addresses)
    east.chronik.run("topic", "create", "jobs", "-p", 1)
    configure(east, GROUP, share_groups.EARLIEST)
    source.add("jobs", range(2))
    held = source.jobs(GROUP, "jobs", 1)
    west.chronik.run("link", "create", "standby", "--from", east.bootstrap)
    eventually(lambda: start_of(west) == 0, "the group follows")
    assert "copies this group's progress" in mirror.receive(GROUP, "jobs").body["message"]

    def plan():
        done = west.chronik.run("link", "promote", "standby", "--dry-run", code=None)
        return done.stdout + done.stderr

    assert "has HTTP workers on the source" in plan()
    source.settle(GROUP, "accept", held).ok()
    assert "HTTP workers" not in plan()
    west.chronik.run("link", "promote", "standby", "--yes")
    assert [job["value"] for job in mirror.jobs(GROUP, "jobs", 1)] == [1]


def test_a_failover_repeats_jobs_and_skips_schema_ids(cluster_factory):
    east, west = pair(cluster_factory, SETTING)

    def seek(offset):
        east.chronik.run(
            "group", "seek", GROUP, "--share", "-t", "jobs", "--to-offset", offset, "--yes"
        )

    for topic in ("jobs", "results"):
        east.chronik.run("topic", "create", topic, "-p", 1)
    add_jobs(east, *(b"%d" % number for number in range(6)))
    register(east, "first")
    seek(5)
    west.chronik.run("link", "create", "standby", "--from", east.bootstrap)
    eventually(lambda: start_of(west) == 5, "the start follows")
    seek(2)
    eventually(lambda: start_of(west) == 2, "the rewind follows")

    with share_consumer(west.bootstrap, GROUP, "jobs") as trial:
        assert counts(work(trial, 4)) == [(offset, 1) for offset in range(2, 6)]
        found = eventually(
            lambda: differences(west, "standby").get(f"delivery:{GROUP}"), "the trial is named"
        )
        assert (found["effect"], found["resolution"]) == ("skips", "decision")
    eventually(lambda: start_of(west) == 2, "the trial is taken back")

    for topic in ("results", "_schemas"):
        west.chronik.run("link", "pause", "standby", "--topic", topic)
    lost = register(east, "lost")
    east.chronik.run("produce", "results", input="done\n")
    seek(6)
    eventually(
        lambda: "paused" in str(differences(west, "standby").get(f"delivery:{GROUP}")),
        "the jobs are held back",
    )
    east.cluster.node(1).kill()
    with share_consumer(west.bootstrap, GROUP, "jobs") as trial:
        work(trial, 4)
    west.chronik.run("link", "failover", "standby", "--yes")
    assert work_until_last(west) == [b"2", b"3", b"4", b"5"]
    eventually(lambda: "failover" in str(values(west.read("_schemas"))), "the gap is in the log")
    given = register(west, "next")
    assert given > lost + 99_000
    west.cluster.node(1).kill()
    west.cluster.node(1).start().wait_ready()
    assert register(west, "later") == given + 1


def test_a_recovery_from_a_minority_skips_schema_ids(cluster_factory):
    site = Site(cluster_factory, SETTING, "wal.file.bytes=1MiB").start()
    survivor = site.cluster.node(1)
    register(site, "kept")
    wait_end(survivor, "_schemas", 1)
    survivor.terminate()
    lost = register(site, "lost")
    site.cluster.kill_all()
    plan = plan_of(documented(survivor, "/var/lib/chronik"))
    assert "Applied" in documented(survivor, "chronik --apply PLAN", plan).stdout
    survivor.start().wait_ready()
    assert register(site, "next") > lost + 99_000


class ShareCoordinator(socketserver.BaseRequestHandler):
    """Relays to a broker, and adds Kafka's share coordinator, which has offsets 1 to 3 settled."""

    def handle(self):
        def read(peer):
            head = peer.read(4)
            return head and peer.read(int.from_bytes(head))

        with contextlib.suppress(OSError), socket.create_connection(self.server.broker) as broker:
            requests, responses = self.request.makefile("rb"), broker.makefile("rb")
            while request := read(requests):
                key, version, length = struct.unpack(">hh4xh", request[:10])
                if body := self.respond(key, version, request[11 + length :]):
                    response = request[4:8] + b"\0" + body
                else:
                    broker.sendall(len(request).to_bytes(4) + request)
                    response = read(responses)
                if key == API_VERSIONS and version < 3:
                    count = int.from_bytes(response[6:10]) + 1
                    added = struct.pack(">ihhh", count, READ_SHARE_GROUP_STATE, 0, 0)
                    response = response[:6] + added + response[10:]
                self.request.sendall(len(response).to_bytes(4) + response)

    def respond(self, key, version, body):
        if (key, version, body[:1]) == (FIND_COORDINATOR, 6, b"\2"):
            self.server.key = body[3:-1]
            place = struct.pack(">ih", self.server.server_address[1], self.server.error)
            return b"\0\0\0\0\2" + body[2:-1] + b"\0\0\0\1\x0a127.0.0.1" + place + bytes(3)
        if key != READ_SHARE_GROUP_STATE:
            return None
        topic = body[9:25]
        assert self.server.key == b"mailers:%s:0" % base64.urlsafe_b64encode(topic).rstrip(b"=")
        # The leader epoch -1 changes nothing there.
        assert body == b"\x08mailers\2" + topic + struct.pack(">Bii3x", 2, 0, -1)
        state = struct.pack(">BihBiqB", 2, 0, 0, 0, 1, 0, 2) + struct.pack(">qqbh4x", 1, 3, 2, 1)
        return b"\2" + topic + state


def test_what_kafka_has_settled_is_carried_if_it_says_so_and_else_listed(cluster_factory):
    front, back = free_address(), free_address()
    # Below level 4 it gives only start offsets, as Kafka does.
    east = Site(
        cluster_factory,
        "feature.level.max=3",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BACK:PLAINTEXT",
        count=1,
    )
    east.cluster.node(1).address = f"PLAINTEXT://{east.bootstrap},BACK://{back}"
    east.cluster.options += ["--advertised-addr", f"PLAINTEXT://{east.bootstrap},BACK://{front}"]
    east.start()
    west = Site(cluster_factory, count=1).start()
    east.chronik.run("topic", "create", "jobs", "-p", 1)
    configure(
        east, GROUP, {"share.auto.offset.reset": "earliest", "share.retry.backoff.ms": 3_600_000}
    )
    add_jobs(east, b"busy", b"a", b"b")
    work_until_last(east)
    add_jobs(east, b"open")

    def plan():
        done = west.chronik.run("link", "promote", "move", "--dry-run")
        return done.stdout + done.stderr

    address = ("127.0.0.1", int(front.split(":")[1]))
    with socketserver.ThreadingTCPServer(address, ShareCoordinator) as relay:
        relay.daemon_threads, relay.broker, relay.error = True, back.split(":"), NOT_AUTHORIZED
        threading.Thread(target=relay.serve_forever, args=(0.01,), daemon=True).start()
        try:
            west.chronik.run("link", "create", "move", "--from", front)
            west.chronik.run("link", "status", "move", "--wait", SECONDS)
            # The mirrors can catch up before the link has created the offsets topic.
            eventually(lambda: "no coordinator here" not in plan(), "the group has a coordinator")
            assert "up to 3 settled jobs again" in plan()
            relay.error = 0
            west.chronik.run("link", "promote", "move", "--yes")
        finally:
            relay.shutdown()
    assert work_until_last(west) == [b"busy", b"open"]
