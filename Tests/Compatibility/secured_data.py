"""Three nodes with logins, ACLs and a bucket, and what their clients can see."""

import contextlib
import hashlib
import json
import time

from confluent_kafka import Producer

import group_offsets
from broker import SERVER
from cluster import METADATA, eventually
from command import Chronik
from command_lines import run
from ports import free_address
from stored_data import SECONDS, ThreeNodes

PASSWORD = "a password of these tests"
KEY = "0123456789abcdef" * 4
TOPICS = ["history", "changelog", "payments"]
# A batch of this size goes to its segment directly, and the WAL gets only a reference.
LARGE = "0123456789" * 60_000


class SecuredNodes(ThreeNodes):
    """Their bucket is `folder`/bucket. The plain listener's clients may do everything."""

    def __init__(self, folder):
        super().__init__(folder)
        (folder / "key").write_text(KEY)
        (folder / "key").chmod(0o600)
        self.url = f"file://{folder}/bucket"
        self.key_option = f"--object-store-encryption-key-file={folder}/key"
        self.cluster.options += [
            self.key_option,
            f"--object-store-url={self.url}",
            f"--raft-secret-file={folder}/key",
            "--object-store-upload-interval-ms=200",
            "--object-store-recovery-interval-ms=7d",
            "--log-remote-storage-enable=true",
            "--log-retention-check-interval-ms=200",
            "--log-cleaner-backoff-ms=100",
            "--transaction-state-log-num-partitions=3",
            "--wal-file-bytes=2MiB",
            "--wal-total-bytes=16MiB",
            "--authorization-enable=true",
            "--super-users=User:ANONYMOUS",
        ]
        self.sasl_addresses = [free_address() for _ in self.addresses]
        self.chronik = Chronik(
            CHRONIK_BROKERS=self.addresses[0],
            CHRONIK_ADMIN=self.cluster.node(1).admin_address,
            XDG_STATE_HOME=folder,
        )

    def launch(self):
        for node, sasl in zip(self.cluster.nodes, self.sasl_addresses, strict=True):
            node.start(f"--listen-addr=PLAINTEXT://{node.address},SASL_PLAINTEXT://{sasl}")

    def run(self, line, **options):
        return self.chronik.run(*line.split(), **options).stdout

    def wait_for_metadata(self):
        """The next command may read from another node than the last one changed."""

        def applied():
            nodes = self.cluster.nodes
            return {node.partitions()[METADATA, 0]["high_watermark"] for node in nodes}

        eventually(lambda: len(applied()) == 1, "all nodes have the same metadata")

    def accept_clock(self):
        """After a downtime of more than a day, nothing expires by time until this is done."""
        self.run(f"config set --cluster clock.accepted.time={int(time.time())}")

    def prepare_restore(self):
        for node in self.cluster.nodes:
            options = ["--from", self.url, self.key_option, "--data-dir", node.data_dir]
            done = run(SERVER, "restore", *options)
            assert done.returncode == 0, done.stderr

    def user(self, name, password=PASSWORD):
        return Chronik(
            CHRONIK_BROKERS=self.sasl_addresses[0],
            CHRONIK_SASL_USER=name,
            CHRONIK_SASL_PASSWORD=password,
        )

    def open_transaction(self, name, topic, value):
        settings = {"transactional.id": name, "transaction.timeout.ms": 900_000, "log_level": 0}
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, **settings})
        producer.init_transactions(SECONDS)
        producer.begin_transaction()
        producer.produce(topic, value)
        assert producer.flush(SECONDS) == 0
        return producer

    def content(self):
        def rows(kind, *columns):
            listed = json.loads(self.run(f"{kind} list --format json"))
            return [[row[column] for column in columns] for row in listed]

        def records(topic):
            text = self.run(f"consume {topic} --template %o,%T,%k,%v\\n")
            return {"count": text.count("\n"), "sha256": hashlib.sha256(text.encode()).hexdigest()}

        return {
            "records": {topic: records(topic) for topic in TOPICS},
            "offsets": group_offsets.committed(self.addresses[0], "billing"),
            "users": rows("user", "user", "mechanisms"),
            "acls": rows("acl", "principal", "name", "pattern", "operation", "permission"),
            "quotas": rows("quota", "user", "producer_byte_rate"),
        }

    @contextlib.contextmanager
    def running(self):
        try:
            self.start()
            yield self
        finally:
            self.kill()
