"""The guide from an open to a secured cluster, run while applications keep producing."""

import threading

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AclBinding, AdminClient

import manual
from cluster import SECONDS

TOPIC = "background"
PLAIN = {"bootstrap.servers": "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094", "log_level": 0}


class Application:
    """Produces numbered records one at a time; each must be acknowledged at its first delivery."""

    def __init__(self, config, first):
        self.producer = Producer(config | {
            "enable.idempotence": True,
            "message.timeout.ms": SECONDS * 1_000,
            "reconnect.backoff.max.ms": 200,
        })
        self.first = self.next = first
        self.errors = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopping.wait(0.02):
            self.producer.produce(TOPIC, str(self.next), partition=0,
                                  on_delivery=lambda error, _: self.errors.append(error))
            self.producer.flush()
            self.next += 1

    def finish(self):
        self.stopping.set()
        self.thread.join()
        assert self.next > self.first
        assert self.errors == [None] * (self.next - self.first)
        return self.next


class Migration:
    """Does what the guide leaves to the owner of an application."""

    def __init__(self, folder):
        self.data = folder / "data/secure"
        self.application = None
        self.restarts = 0

    def before(self, block):
        if "chronik dev restart" not in block.text:
            return
        self.restarts += 1
        if self.restarts == 1:
            self.application = Application(PLAIN, 0)
        elif self.restarts == 3:
            acl = AclBinding("TOPIC", TOPIC, "LITERAL", "User:shop", "*", "ALL", "ALLOW")
            admin = AdminClient(PLAIN)
            admin.create_acls([acl])[acl].result(SECONDS)
            self.application = Application(self.secured, self.application.finish())

    @property
    def secured(self):
        lines = (self.data / "shop.conf").read_text().splitlines()
        config = dict(line.split("=", 1) for line in lines)
        return config | {"ssl.ca.location": str(self.data / "ca.pem"), "log_level": 0}


@pytest.mark.parametrize("section", manual.sections(manual.ROLLING))
def test_the_guide_secures_a_cluster_without_a_failed_produce(section, tmp_path, needs_namespace):
    migration = Migration(tmp_path)
    try:
        manual.run_section(section, tmp_path, {}, migration.before)
        assert migration.restarts == 3
        count = migration.application.finish()
        consumer = Consumer(migration.secured | {"group.id": "shop-check"})
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        values = [int(message.value()) for message in consumer.consume(count, SECONDS)]
        consumer.close()
        assert values == list(range(count))
    finally:
        if migration.application:
            migration.application.stopping.set()
        manual.stop_clusters(tmp_path)
    secrets = [(migration.data / name).read_text().strip().rpartition(":")[2]
               for name in ("raft.secret", "admin.user", "shop.password")]
    logs = "".join(path.read_text() for path in migration.data.glob("*.log"))
    assert "User:shop" in logs
    assert not [secret for secret in secrets if secret in logs]
