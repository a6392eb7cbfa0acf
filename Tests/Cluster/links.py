"""Two clusters for a link: their clients, and the guides' commands."""

import contextlib
import itertools
import pathlib
import secrets
import subprocess
import threading
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka import KafkaError as Error

import manual
from allowance import Allowance
from broker import ROOT, SERVER
from cluster import SECONDS, NotServed, eventually, stand_alone
from command import Chronik

CLIENT = {"log_level": 0, "reconnect.backoff.max.ms": 200}


class Record(NamedTuple):
    partition: int
    offset: int
    timestamp: tuple
    key: bytes
    value: bytes
    headers: list

    @classmethod
    def of(cls, message):
        return cls(*(getattr(message, field)() for field in cls._fields))


class Site:
    """A cluster with `chronik` and clients for it; one node runs standalone."""

    def __init__(self, cluster_factory, *settings, count=3):
        settings = [
            "link.sync.interval.ms=200",
            "log.cleaner.backoff.ms=100",
            "offsets.topic.num.partitions=2",
            "transaction.state.log.num.partitions=2",
            *settings,
        ]
        options = [word for setting in settings for word in ("--set", setting)]
        self.cluster = cluster_factory(count=count, options=options)
        if count == 1:
            stand_alone(self.cluster)
        self.bootstrap = self.cluster.bootstrap
        self.client = CLIENT | {"bootstrap.servers": self.bootstrap}
        self.chronik = Chronik(CHRONIK_BROKERS=self.bootstrap, CHRONIK_RETRY_TIMEOUT=SECONDS)

    def start(self):
        self.cluster.start()
        self.wait_healthy()
        return self

    def wait_healthy(self):
        self.chronik.run("cluster", "health", "--wait", SECONDS)

    def secure(self, authority):
        """Before its start, gives a standalone node SASL_SSL and ACLs, and `admin` a file."""
        [node], server = self.cluster.nodes, authority.server()
        self.authority, self.password = authority, secrets.token_hex(16)
        (node.directory / "admin.user").write_text(f"admin:{self.password}\n")
        node.address = f"SASL_SSL://{self.bootstrap}"
        for setting in [
            f"ssl.cert.file={server.certificate}",
            f"ssl.key.file={server.key}",
            "sasl.enabled.mechanisms=SCRAM-SHA-512",
            f"bootstrap.user.file={node.directory / 'admin.user'}",
            "authorization.enable=true",
        ]:
            self.cluster.options += ["--set", setting]
        self.client |= self.login("admin", self.password)
        self.admin_file = node.directory / "admin.properties"
        self.write_login(self.admin_file, "admin", self.password)
        self.chronik = Chronik(CHRONIK_COMMAND_CONFIG=self.admin_file)
        return self

    def login(self, user, password):
        return {
            "bootstrap.servers": self.bootstrap,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.authority.certificate,
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": password,
        }

    def write_login(self, path, user, password):
        draft = path.with_suffix(".draft")
        draft.write_text("".join(f"{k}={v}\n" for k, v in self.login(user, password).items()))
        draft.replace(path)

    def status(self, link):
        """`None` while no node responds."""
        with contextlib.suppress(ValueError):
            return self.chronik.json("link", "status", link, "--partitions", code=None)

    def topic_state(self, link, topic):
        topics = (self.status(link) or {}).get("topics", [])
        return next((one["state"] for one in topics if one["topic"] == topic), None)

    def transactional_producer(self, name, **settings):
        producer = Producer(self.client | {"transactional.id": name} | settings)
        producer.init_transactions(SECONDS)
        return producer

    def begin(self, topic, *values):
        """Returns a producer with an open transaction in partition 0."""
        producer = self.transactional_producer("writer")
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value, key=value, partition=0, headers={"h": value})
        assert producer.flush(SECONDS) == 0
        return producer

    def write(self, topic, sent):
        """One transaction; returns once its marker is written."""
        self.begin(topic, *sent).commit_transaction(SECONDS)
        eventually(lambda: sent[-1] in values(self.read(topic)), "the transaction is visible")

    def wait_markers(self, topic, partitions):
        """A producer's commit or abort returns before the markers are written."""

        def ends(isolation):
            with self.consumer("unused", isolation) as consumer:
                places = [TopicPartition(topic, n) for n in range(partitions)]
                try:
                    return [consumer.get_watermark_offsets(one, SECONDS)[1] for one in places]
                except KafkaException as error:
                    raise NotServed(error) from error

        eventually(
            lambda: ends("read_committed") == ends("read_uncommitted"), "no transaction is open"
        )

    def refusal(self, topic, **settings):
        """The error of one produce; `None` if it is accepted."""
        errors = []
        producer = Producer(self.client | {"retries": 0} | settings)
        producer.produce(topic, b"stray", partition=0, on_delivery=lambda e, _: errors.append(e))
        assert producer.flush(SECONDS) == 0
        return errors[0]

    def consumer(self, group, isolation="read_committed"):
        settings = {
            "group.id": group,
            "isolation.level": isolation,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            "fetch.wait.max.ms": 20,
        }
        return contextlib.closing(Consumer(self.client | settings))

    def read(self, topic, isolation="read_committed"):
        """Every record, by partition and offset."""
        with self.consumer("unused", isolation) as consumer:
            partitions = consumer.list_topics(topic, SECONDS).topics[topic].partitions
            consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for n in partitions])
            return sorted(take(consumer, len(partitions)))

    def consume(self, group, topic, count=None):
        """As a member of the group: so many records, or all; it commits and leaves."""
        with self.consumer(group) as consumer:
            partitions = consumer.list_topics(topic, SECONDS).topics[topic].partitions
            consumer.subscribe([topic])
            records = take(consumer, len(partitions), count)
            ends = {record.partition: record.offset + 1 for record in records}
            offsets = [TopicPartition(topic, *end) for end in ends.items()]
            assert offsets, f"{group} got no record"
            assert not any(o.error for o in consumer.commit(offsets=offsets, asynchronous=False))
            return records


def take(consumer, partitions, count=None):
    records, ended = [], set()

    def is_done():
        for message in consumer.consume(count - len(records) if count else 10_000, 0.05):
            if not message.error():
                records.append(Record.of(message))
            elif message.error().code() == Error._PARTITION_EOF:
                ended.add(message.partition())
            else:
                assert not message.error().fatal(), message.error()
        return len(records) == count if count else len(ended) == partitions

    eventually(is_done, "the records are read")
    return records


def values(records):
    return [record.value for record in records]


class TransactionLoad(threading.Thread):
    """Transactions over a topic and a changelog of few keys; every fourth is aborted."""

    def __init__(self, site, codec, topic, changelog):
        super().__init__(daemon=True)
        self.codec, self.topic, self.changelog = codec, topic, changelog
        self.producer = site.transactional_producer(codec, **{"compression.type": codec})
        self.committed, self.aborted, self.failure = [], [], None
        self.allowance = Allowance(8)
        self.stopping = threading.Event()
        self.start()

    def run(self):
        try:
            with self.allowance:
                numbers = itertools.count()
                while not self.stopping.wait(0.02):
                    if self.allowance.take():
                        self.transact(next(numbers))
        except KafkaException as error:
            self.failure = error

    def transact(self, number):
        sent = [f"{self.codec}-{number}-{index}-".encode() * 4 for index in range(6)]
        self.producer.begin_transaction()
        for index, value in enumerate(sent):
            self.producer.produce(self.topic, value, value, index % 3, headers={"n": str(number)})
            is_tombstone = (number + index) % 11 == 0
            key = f"{self.codec}-{(number * 6 + index) % 25}"
            self.producer.produce(self.changelog, None if is_tombstone else value, key)
        self.producer.flush(SECONDS)
        if number % 4 != 3 and self.end(self.producer.commit_transaction):
            self.committed += sent
        else:
            assert self.end(self.producer.abort_transaction)
            self.aborted += sent

    def end(self, operation):
        """False if the transaction must be aborted."""
        while True:
            try:
                operation(SECONDS)
                return True
            except KafkaException as error:
                if error.args[0].txn_requires_abort():
                    return False
                if not error.args[0].retriable():
                    raise

    def finish(self):
        self.stopping.set()
        self.join(2 * SECONDS)
        assert not self.is_alive() and self.failure is None, self.failure


class Guide:
    """Runs a page's sections in `folder`, with the test's addresses and paths."""

    def __init__(self, page, folder, replacements, **variables):
        self.blocks = manual.blocks(ROOT / page)
        self.folder, self.replacements = folder, replacements
        self.environment = Chronik(XDG_CONFIG_HOME=folder, **variables).environment
        programs = pathlib.Path(SERVER).resolve().parent
        self.environment["PATH"] = f"{programs}:{self.environment['PATH']}"

    def follow(self, heading, file=None):
        """Returns what the commands print; a block of another language becomes `file`."""
        blocks = [block for block in self.blocks if block.section.endswith(f"#{heading}")]
        assert blocks, heading
        printed = ""
        for block in blocks:
            self.blocks.remove(block)
            text = block.text
            for shown, real in self.replacements.items():
                text = text.replace(shown, str(real))
            if block.language != "sh":
                file.parent.mkdir(exist_ok=True)
                file.write_text(text)
                continue
            done = subprocess.run(
                ["bash", "-euo", "pipefail", "-c", text],
                cwd=self.folder,
                env=self.environment,
                capture_output=True,
                text=True,
                timeout=manual.BLOCK_SECONDS,
            )
            assert done.returncode == 0, f"{block.place} failed:\n{done.stdout}{done.stderr}"
            printed += done.stdout + done.stderr
        return printed
