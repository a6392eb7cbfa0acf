"""What the tests of tables share: a topic with a table, and the other programs that read it."""

import copy
import io
import json
import pickle
import struct
import subprocess
from pathlib import Path

import fastavro
from confluent_kafka import Producer
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

import record_batches
import registry
import tables
from broker import ROOT
from cluster import FEW_COORDINATORS, NotServed, eventually, stand_alone
from command import Chronik
from tiering import SECONDS, as_options

DAY = 86_400_000
READERS = ROOT / ".build/table-readers/bin/python"


def path_of(url):
    return Path(url.removeprefix("file://"))


def standalone(cluster_factory, *settings):
    """A started node without an object store."""
    options = [*FEW_COORDINATORS, *as_options(settings)]
    return stand_alone(cluster_factory(count=1, options=options)).start()


class Topic:
    """A new topic. Its table is in the bucket `place`, or else in the first node's directory."""

    def __init__(self, cluster, name, partitions=2, config=tables.KEY_VALUE, place=None):
        self.name, self.partitions, self.sent = name, partitions, 0
        self.tables = tables.Tables(place or cluster.nodes[0].data_dir)
        self.connect(cluster)
        # Node 1 is the preferred leader of partition 0, and so writes the table.
        numbers = [node.number for node in cluster.nodes]
        starts = (index % len(numbers) for index in range(partitions))
        replicas = [numbers[start:] + numbers[:start] for start in starts]
        texts = {key: str(value) for key, value in config.items()}
        new = NewTopic(name, partitions, replica_assignment=replicas, config=texts)
        self.admin.create_topics([new], operation_timeout=SECONDS)[name].result(SECONDS)

    def connect(self, cluster):
        self.cluster = cluster
        self.client = {
            "bootstrap.servers": cluster.bootstrap,
            "log_level": 0,
            # Or the producer would create a deleted topic again when it loses a connection.
            "allow.auto.create.topics": False,
            "reconnect.backoff.max.ms": 200,
            "retry.backoff.max.ms": 200,
        }
        self.admin = AdminClient(self.client)
        self.producer = Producer(self.client | {"enable.idempotence": True})

    def on(self, cluster):
        """The mirror of this topic on a standalone node."""
        mirror = copy.copy(self)
        mirror.tables = tables.Tables(cluster.nodes[0].data_dir)
        mirror.connect(cluster)
        return mirror

    @property
    def chronik(self):
        node = self.cluster.up[0]
        return Chronik(CHRONIK_BROKERS=node.address, CHRONIK_ADMIN=node.admin_address)

    def configure(self, keys):
        entries = [
            ConfigEntry(key, str(value), incremental_operation=AlterConfigOpType.SET)
            for key, value in keys.items()
        ]
        resource = ConfigResource("topic", self.name, incremental_configs=entries)
        self.admin.incremental_alter_configs([resource])[resource].result(SECONDS)

    def produce(self, records):
        """Each record is a dictionary of arguments; by default the partitions take turns."""
        errors = []
        for record in records:
            arguments = {"partition": self.sent % self.partitions} | record
            self.producer.produce(self.name, on_delivery=lambda e, _: errors.append(e), **arguments)
            self.sent += 1
        assert self.producer.flush(SECONDS) == 0 and not any(errors), set(errors)

    def send(self, count, **arguments):
        """Numbered records, some of which lack a key, a value or headers."""
        self.produce(
            {
                "key": None if n % 7 == 0 else b"\xff%d" % n,
                "value": None if n % 11 == 0 else b"" if n % 13 == 0 else b'{"n": %d}' % n,
                "headers": [("trace", b"%d" % n), ("trace", None)][: n % 3],
            }
            | arguments
            for n in range(self.sent, self.sent + count)
        )

    def send_timestamp(self, milliseconds):
        """One record in partition 0, with a timestamp that a client library may refuse to send."""
        batch = bytearray(record_batches.encode(0, [b"%d" % milliseconds]))
        struct.pack_into(">qq", batch, 27, milliseconds, milliseconds)
        struct.pack_into(">I", batch, 17, record_batches.crc32c(bytes(batch[21:])))
        with self.cluster.wait_leader(self.name).reader() as reader:
            assert reader.produce(self.name, 0, bytes(batch))[0] == 0, milliseconds
        self.sent += 1

    def records(self):
        return tables.committed_records(self.cluster.bootstrap, self.name, log_level=0)

    def wait_location(self):
        return eventually(lambda: self.tables.location(self.name), "the table exists", SECONDS)

    def wait_rows(self, count=None):
        return self.tables.wait(self.name, self.sent if count is None else count, SECONDS)

    def assert_equal(self, **options):
        """Waits until the table has the records that a consumer gets now, and returns its rows."""
        records = self.records()
        found = self.wait_rows(len(records))
        tables.assert_equal(found, records, **options)
        return found

    def warnings(self, kind):
        """The messages of this kind in the health of the nodes that are up."""
        return {
            warning["message"]
            for node in self.cluster.up
            for warning in node.health()["warnings"]
            if warning["kind"] == kind
        }

    def wait_warning(self, kind, text=""):
        def found():
            messages = self.warnings(kind)
            for message in messages:
                if text in message:
                    return message
            raise NotServed(f"it has {messages}")

        return eventually(found, f"the health has {kind} with {text!r}", SECONDS)

    def wait_no_warning(self, kind):
        eventually(lambda: not self.warnings(kind), f"the health has no {kind}", SECONDS)


class AvroSchema:
    """A record type that is registered for a topic's values."""

    def __init__(self, topic, fields):
        schema = {"type": "record", "name": "Order", "fields": fields}
        self.parsed, body = fastavro.parse_schema(schema), {"schema": json.dumps(schema)}
        url, path = registry.url_of(topic.cluster.up[0]), f"/subjects/{topic.name}-value/versions"

        def registered():
            status, response = registry.ask(url, "POST", path, body)
            assert status == 200 or status >= 500, response
            return response.get("id")

        self.id = eventually(registered, "the schema is registered", SECONDS)

    def encode(self, value):
        output = io.BytesIO()
        fastavro.schemaless_writer(output, self.parsed, value)
        return output.getvalue()

    def framed(self, value):
        return struct.pack(">bi", 0, self.id) + self.encode(value)


def query(reader, *arguments):
    """The rows that a reader of table_readers.py returns."""
    assert READERS.exists(), "run scripts/setup --table-readers"
    script = Path(__file__).with_name("table_readers.py")
    done = subprocess.run([READERS, script, reader, *arguments], capture_output=True, timeout=600)
    assert done.returncode == 0, done.stderr.decode(errors="replace")
    return pickle.loads(done.stdout)
