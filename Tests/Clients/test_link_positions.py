"""Groups' positions on a link, and running applications whose address leads to the new cluster."""

import contextlib
import socket
import socketserver
import threading

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

import share_groups
from ports import free_address, free_port
from test_link_api import SECONDS, Site, eventually, wait

QUICK = {"reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200, "log_level": 0}
SETTINGS = [
    "group.consumer.min.heartbeat.interval.ms=100",
    "group.consumer.heartbeat.interval.ms=200",
    *(f"{key}={value}" for key, value in share_groups.SETTINGS.items()),
]


class Relay(socketserver.ThreadingTCPServer):
    """One address in front of a broker, like a proxy or a name."""

    daemon_threads = True
    request_queue_size = 128

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with self.server.lock:
                host, port = self.server.target.split(":")
                self.server.connections.append(self.request)
            with contextlib.suppress(OSError), socket.create_connection((host, port)) as broker:
                threading.Thread(target=pump, args=(broker, self.request), daemon=True).start()
                pump(self.request, broker)

    def __init__(self):
        super().__init__(("127.0.0.1", free_port()), self.Handler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.target, self.connections, self.lock = None, [], threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def point_at(self, target):
        with self.lock:
            self.target = target
            while self.connections:
                with contextlib.suppress(OSError):
                    self.connections.pop().shutdown(socket.SHUT_RDWR)


def pump(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


class ProxiedSite(Site):
    """Its second listener advertises a proxy's address."""

    def __init__(self, directory, proxy):
        super().__init__(directory, *SETTINGS)
        self.proxied, direct = free_address(), f"PLAINTEXT://{self.broker.address}"
        self.broker.options += (
            *("--listen-addr", f"{direct},PROXIED://{self.proxied}"),
            *("--advertised-addr", f"{direct},PROXIED://{proxy.address}"),
            *("--set", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PROXIED:PLAINTEXT"),
        )
        self.broker.restart()


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    directory = tmp_path_factory.mktemp("positions")
    old, new = Site(directory / "old", *SETTINGS), Site(directory / "new", *SETTINGS)
    # A link ends with its last topic.
    old.create("stays")
    new.post("create", bootstrap=[old.broker.address])
    yield old, new
    for one in (old, new):
        one.admin = None
        one.broker.stop()
        assert "Fatal error" not in one.broker.log


def difference(site, group):
    found = site.link()["differences"] or []
    return next((one for one in found if one["id"] == f"positions:{group}"), None)


def test_a_position_follows_rewinds_and_deletions_whatever_a_trial_commits(sites):
    old, new = sites
    old.create("orders")
    old.produce("orders", 10)
    for group in ("billing", "gone"):
        old.commit(group, "orders", 9)
        new.reaches(group, "orders", 9)
    old.commit("billing", "orders", 1)
    new.reaches("billing", "orders", 1)
    new.commit("billing", "orders", 8)
    new.reaches("billing", "orders", 1)
    new.commit("local", "orders", 5)
    wait(old.admin.delete_consumer_groups(["gone"]))
    eventually(lambda: new.position("gone", "orders").offset < 0, "the deletion follows")
    assert not eventually(lambda: difference(new, "local"), "the local group is named")["stops"]

    old.commit("billing", "orders", 3)
    assert new.post("promote", topics=["orders"], wait_ms=20_000)["outcome"] == "promoted"
    assert [new.position(group, "orders").offset for group in ("billing", "local")] == [3, 5]
    old.commit("billing", "orders", 0)
    new.follows_again()
    assert new.position("billing", "orders").offset == 3


def test_a_position_waits_for_outputs_but_not_for_an_undecided_transaction(sites):
    old, new = sites
    for name in ("input", "output"):
        old.create(name)
        old.produce(name, 10)
    idle = Producer(old.kafka | {"transactional.id": "idle"})
    idle.init_transactions(SECONDS)
    idle.begin_transaction()
    idle.produce("output", "open")
    assert idle.flush(SECONDS) == 0
    old.commit("copier", "input", 4)
    new.reaches("copier", "input", 4)
    idle.abort_transaction(SECONDS)

    new.has("output", 12)
    new.post("pause", topics=["output"])
    new.follows_again()
    old.produce("output", 5)
    for group in ("copier", "late"):
        old.commit(group, "input", 9)
    # Without a position, auto.offset.reset=latest would skip all input.
    new.reaches("late", "input", 0)
    eventually(lambda: "'output' is paused" in str(difference(new, "copier")), "it is named")
    plan = new.post("failover", topics=["input", "output"], wait_ms=20_000)
    assert plan["outcome"] == "promoted"
    named = {one["id"] for one in plan["differences"]}
    assert {"positions:copier", "positions:late", "positions:*/other-topics"} <= named
    assert [new.position(group, "input").offset for group in ("copier", "late")] == [4, 0]


def test_input_that_the_source_deletes_stays_until_its_outputs_are_mirrored(sites):
    old, new = sites

    def start():
        with new.consumer("probe") as consumer:
            return consumer.get_watermark_offsets(TopicPartition("shuffled", 0), SECONDS)[0]

    for name in ("shuffled", "counts"):
        old.create(name)
        old.produce(name, 10)
    old.commit("counter", "shuffled", 4)
    new.reaches("counter", "shuffled", 4)
    new.post("pause", topics=["counts"])
    new.follows_again()
    old.produce("counts", 5)
    old.commit("counter", "shuffled", 9)
    wait(old.admin.delete_records([TopicPartition("shuffled", 0, 9)]))
    eventually(lambda: start() > 0, "the start moves")
    new.follows_again()
    assert (start(), new.position("counter", "shuffled").offset) == (4, 4)
    new.post("resume", topics=["counts"])
    eventually(lambda: start() == 9, "the start follows")
    assert new.position("counter", "shuffled").offset == 9


class Application:
    """Consumers of every kind and two producers, which are never restarted."""

    def __init__(self, topic, bootstrap, old):
        self.topic, self.sent = topic, []
        old.create(topic)
        client = {"bootstrap.servers": bootstrap, **QUICK}
        kinds = {
            "classic": {"heartbeat.interval.ms": 200},
            "consumer": {"group.protocol": "consumer"},
            "assigned": {},
        }
        self.consumers = {}
        for kind, settings in kinds.items():
            old.commit(f"{topic}-{kind}", topic, 0)
            own = {"group.id": f"{topic}-{kind}", "enable.auto.commit": False}
            own |= {"auto.offset.reset": "error", "fetch.wait.max.ms": 50}
            consumer = Consumer(client | settings | own)
            if kind == "assigned":
                consumer.assign([TopicPartition(topic, 0)])
            else:
                consumer.subscribe([topic])
            self.consumers[kind] = consumer
        share_groups.configure(old.admin, f"{topic}-share", share_groups.EARLIEST)
        self.worker = share_groups.share_consumer(
            bootstrap, f"{topic}-share", topic, {"share.acknowledgement.mode": "implicit"}
        )
        self.seen = {kind: set() for kind in [*kinds, "share"]}
        self.producer = Producer(client | {"enable.idempotence": True})
        self.transactional = Producer(client | {"transactional.id": topic})
        self.transactional.init_transactions(SECONDS)

    def values(self):
        self.sent += [b"%d" % (len(self.sent) + number) for number in range(5)]
        return self.sent[-5:]

    def write(self):
        for value in self.values():
            self.producer.produce(self.topic, value)
        assert self.producer.flush(SECONDS) == 0
        values = self.values()
        if not self.transact(values):
            assert self.transact(values)

    def transact(self, values):
        self.transactional.begin_transaction()
        try:
            for value in values:
                self.transactional.produce(self.topic, value)
            self.transactional.commit_transaction(SECONDS)
        except KafkaException as error:
            assert error.args[0].txn_requires_abort(), error
            self.transactional.abort_transaction(SECONDS)
            return False
        return True

    def has_read_all(self):
        batches = {kind: one.consume(100, 0.01) for kind, one in self.consumers.items()}
        for kind, messages in (batches | {"share": self.worker.poll(0.01)}).items():
            for message in messages:
                assert not message.error(), f"{kind}: {message.error()}"
                self.seen[kind].add(message.value())
        return all(seen >= set(self.sent) for seen in self.seen.values())

    def read(self):
        try:
            eventually(self.has_read_all, "all is read")
        except AssertionError as error:
            raise AssertionError({k: set(self.sent) - v for k, v in self.seen.items()}) from error

    def commits(self, offset):
        """Whether every consumer is a member that may commit."""
        self.has_read_all()
        try:
            return not any(
                one.commit(offsets=[TopicPartition(self.topic, 0, offset)], asynchronous=False)[
                    0
                ].error
                for one in self.consumers.values()
            )
        except KafkaException as error:
            assert not error.args[0].fatal(), error
            return False

    def close(self):
        for one in [*self.consumers.values(), self.worker]:
            one.close()


def test_running_applications_go_on_when_their_address_leads_to_the_new_cluster(tmp_path):
    with contextlib.ExitStack() as stack:
        proxy, name = (stack.enter_context(Relay()) for _ in range(2))
        old, new = (ProxiedSite(tmp_path / side, proxy) for side in ("old", "new"))
        for one in (old, new):
            stack.callback(one.broker.stop)
        for relay in (proxy, name):
            stack.callback(relay.shutdown)
        # Through the proxy goes every request; the name serves only to find the brokers.
        proxy.point_at(old.proxied)
        name.point_at(old.broker.address)
        applications = [
            stack.enter_context(contextlib.closing(Application(topic, relay.address, old)))
            for topic, relay in [("proxied", proxy), ("named", name)]
        ]
        new.post("create", bootstrap=[old.broker.address])
        for one in applications:
            one.write()
        for one in applications:
            one.read()
            assert one.commits(3)
        plan = new.post("promote", wait_ms=20_000)
        assert plan["outcome"] == "promoted"
        assert "group 'named-consumer' still has members on the source" in str(plan["differences"])
        direct = Producer(new.kafka)
        for one in applications:
            for value in one.values():
                direct.produce(one.topic, value)
        assert direct.flush(SECONDS) == 0

        proxy.point_at(new.proxied)
        name.point_at(new.broker.address)
        old.broker.kill()
        for one in applications:
            one.write()
        for one in applications:
            one.read()
            eventually(lambda one=one: one.commits(20), "the members have joined here")
            for kind in one.consumers:
                assert new.position(f"{one.topic}-{kind}", one.topic).offset == 20
