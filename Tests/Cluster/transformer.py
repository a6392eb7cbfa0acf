"""A consume-transform-produce application, in each of the three Python client libraries.

Run as a program, it copies records in transactions and prints one line per event. A line on its
standard input makes it hold its next transaction just before the commit, until another line
comes. It ends at its first error, as an application under a supervisor does. `Transformer` is
that supervisor.
"""

import gc
import itertools
import logging
import os
import re
import select
import subprocess
import sys

# Each transformer's transactions span all partitions of the output.
PARTITIONS = 4
SLOTS = 2
BATCH = 50
# Every third batch is aborted once before it is committed.
ABORT_EVERY = 3
# Longer than any test: a successor takes over by its static id, and no timeout plays a part.
SESSION_MS = 240_000
TRANSACTION_MS = 600_000
STALE_COORDINATOR = "to reach a coordinator that the client had cached"


def transform(key, value):
    """The partition and value of the output record for an input of `ProducerLoad`."""
    number = int(key.rsplit(b":", 1)[1])
    return number // PARTITIONS % PARTITIONS, value[::-1]


def report(line):
    os.write(1, f"{line}\n".encode())


def fail(reason):
    report(f"failed {reason}")
    # Without closing the clients, which would abort the transaction and leave the group.
    os._exit(1)


class ConfluentKafka:
    """A group member whose offsets are fenced by its generation (KIP-447)."""

    def __init__(self, bootstrap, source, sink, slot):
        import confluent_kafka

        self.library, self.source, self.sink = confluent_kafka, source, sink
        common = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 200,
                  "retry.backoff.ms": 20, "retry.backoff.max.ms": 200}
        self.producer = confluent_kafka.Producer({
            **common, "transactional.id": f"{source}-{slot}",
            "transaction.timeout.ms": TRANSACTION_MS,
        })
        self.producer.init_transactions()
        self.consumer = confluent_kafka.Consumer({
            **common, "group.id": source, "group.instance.id": str(slot),
            "session.timeout.ms": SESSION_MS, "heartbeat.interval.ms": 200,
            "enable.auto.commit": False, "auto.offset.reset": "earliest",
            "isolation.level": "read_committed", "fetch.error.backoff.ms": 50,
        })
        self.batch = []
        self.consumer.subscribe([source], on_revoke=lambda *_: self.batch.clear())

    def poll(self):
        self.batch = []
        while len(self.batch) < BATCH:
            message = self.consumer.poll(0 if self.batch else 0.2)
            if message is None:
                break
            if not message.error():
                self.batch.append(
                    (message.partition(), message.offset(), message.key(), message.value()))
            elif message.error().fatal():
                raise self.library.KafkaException(message.error())
        return self.batch

    def write(self, records, offsets):
        self.producer.begin_transaction()
        for key, partition, value in records:
            self.producer.produce(self.sink, value, key, partition)
        self.producer.flush()
        positions = [self.library.TopicPartition(self.source, *item) for item in offsets.items()]
        self.retrying(self.producer.send_offsets_to_transaction, positions,
                      self.consumer.consumer_group_metadata())

    def end(self, commit):
        producer = self.producer
        self.retrying(producer.commit_transaction if commit else producer.abort_transaction)

    def retrying(self, call, *arguments):
        """librdkafka leaves it to the application to repeat a call that it marks as retriable."""
        while True:
            try:
                return call(*arguments)
            except self.library.KafkaException as error:
                if not error.args[0].retriable():
                    raise


class KafkaPython:
    """A group member whose offsets are fenced by its generation (KIP-447)."""

    def __init__(self, bootstrap, source, sink, slot):
        import kafka

        self.library, self.source, self.sink = kafka, source, sink
        common = {"bootstrap_servers": bootstrap.split(","), "reconnect_backoff_max_ms": 200,
                  "retry_backoff_ms": 50}
        logging.getLogger("kafka.producer.sender").addFilter(self.fail_on_dropped_request)
        self.producer = kafka.KafkaProducer(
            **common, transactional_id=f"{source}-{slot}", transaction_timeout_ms=TRANSACTION_MS)
        self.producer.init_transactions()
        self.consumer = kafka.KafkaConsumer(
            source, **common, group_id=source, group_instance_id=str(slot),
            session_timeout_ms=SESSION_MS, heartbeat_interval_ms=200, enable_auto_commit=False,
            auto_offset_reset="earliest", isolation_level="read_committed")

    @staticmethod
    def fail_on_dropped_request(record):
        """kafka-python drops a request whose coordinator is down, and its caller waits forever."""
        if "trying to find a node to send a transactional request" in record.getMessage():
            fail(STALE_COORDINATOR)
        return True

    def poll(self):
        found = self.consumer.poll(200, max_records=BATCH).values()
        return [(m.partition, m.offset, m.key, m.value) for batch in found for m in batch]

    def write(self, records, offsets):
        self.producer.begin_transaction()
        sent = [self.producer.send(self.sink, value, key, partition=partition)
                for key, partition, value in records]
        for future in sent:
            future.get()
        positions = {
            self.library.TopicPartition(self.source, partition):
                self.library.OffsetAndMetadata(offset, "", -1)
            for partition, offset in offsets.items()
        }
        self.producer.send_offsets_to_transaction(positions, self.consumer.group_metadata())

    def end(self, commit):
        (self.producer.commit_transaction if commit else self.producer.abort_transaction)()


class AioKafka:
    """Owns fixed partitions, since aiokafka neither sends its generation nor asks for stable
    offsets. It relies on InitProducerId to complete its predecessor's transaction first.
    """

    def __init__(self, bootstrap, source, sink, slot):
        import asyncio

        import aiokafka

        self.library, self.source, self.sink = aiokafka, source, sink
        self.run = asyncio.new_event_loop().run_until_complete
        self.run(self.start(bootstrap, slot))

    async def start(self, bootstrap, slot):
        common = {"bootstrap_servers": bootstrap.split(","), "retry_backoff_ms": 50}
        self.producer = self.library.AIOKafkaProducer(
            **common, transactional_id=f"{self.source}-{slot}",
            transaction_timeout_ms=TRANSACTION_MS)
        await self.producer.start()
        self.consumer = self.library.AIOKafkaConsumer(
            **common, group_id=self.source, enable_auto_commit=False,
            auto_offset_reset="earliest", isolation_level="read_committed")
        await self.consumer.start()
        self.consumer.assign([self.library.TopicPartition(self.source, partition)
                              for partition in range(slot, PARTITIONS, SLOTS)])

    def poll(self):
        found = self.run(self.consumer.getmany(timeout_ms=200, max_records=BATCH)).values()
        return [(m.partition, m.offset, m.key, m.value) for batch in found for m in batch]

    def write(self, records, offsets):
        self.run(self.producer.begin_transaction())
        sent = [self.run(self.producer.send(self.sink, value, key, partition))
                for key, partition, value in records]
        for future in sent:
            self.run(future)
        positions = {self.library.TopicPartition(self.source, partition): offset
                     for partition, offset in offsets.items()}
        self.run(self.producer.send_offsets_to_transaction(positions, self.source))

    def end(self, commit):
        producer = self.producer
        self.run(producer.commit_transaction() if commit else producer.abort_transaction())


LIBRARIES = {"confluent-kafka": ConfluentKafka, "aiokafka": AioKafka, "kafka-python": KafkaPython}


def has_command():
    return bool(select.select([0], [], [], 0)[0])


def take_command():
    if not os.read(0, 1):
        os._exit(0)


def copy_records(client):
    batches = itertools.count(1)
    while True:
        batch = client.poll()
        if not batch:
            if os.getppid() == 1:
                os._exit(0)
            continue
        records = [(key, *transform(key, value)) for _, _, key, value in batch]
        offsets = {partition: offset + 1 for partition, offset, _, _ in batch}
        if next(batches) % ABORT_EVERY == 0:
            client.write(records, offsets)
            client.end(commit=False)
            report("aborted")
        client.write(records, offsets)
        if has_command():
            take_command()
            report("holding")
            take_command()
        client.end(commit=True)
        report("committed")


def main(library, bootstrap, source, sink, slot):
    # The import of a library makes many objects and no garbage.
    gc.set_threshold(100_000)
    logging.basicConfig(level=logging.WARNING)
    try:
        copy_records(LIBRARIES[library](bootstrap, source, sink, int(slot)))
    except Exception as error:
        fail(f"{error!r} from {error.__cause__!r}")


# The errors that a client may give up on although the brokers did nothing wrong: its group moved
# on, or a broker that it was talking to died.
RECOVERABLE = re.compile(
    r"ILLEGAL_GENERATION|UNKNOWN_MEMBER_ID|REBALANCE_IN_PROGRESS|CommitFailedError"
    rf"|KafkaConnectionError|NodeNotReadyError|{STALE_COORDINATOR}"
)


class Transformer:
    """The processes of one transactional id, one after the other."""

    def __init__(self, directory, library, bootstrap, source, sink, slot):
        self.command = [sys.executable, __file__, library, bootstrap, source, sink, str(slot)]
        self.directory, self.slot = directory, slot
        self.processes = []
        self.start()

    def start(self):
        """Starts a successor, whether or not the current process has ended."""
        stem = self.directory / f"transformer{self.slot}-{len(self.processes)}"
        self.processes.append(TransformerProcess(self.command, stem))

    @property
    def current(self):
        return self.processes[-1]

    def supervise(self):
        if self.current.process.poll() is not None:
            assert RECOVERABLE.search(self.current.failure or ""), self.current.describe()
            self.start()

    def count(self, event):
        return sum(process.count(event) for process in self.processes)

    def crash(self):
        self.current.kill()
        self.start()

    def close(self):
        for process in self.processes:
            process.kill()


class TransformerProcess:
    def __init__(self, command, stem):
        self.events, self.log = stem.with_suffix(".events"), stem.with_suffix(".log")
        self.commands = 0
        with open(self.events, "wb") as events, open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=events, stderr=log, bufsize=0)

    def count(self, event):
        return self.events.read_text().splitlines().count(event)

    @property
    def failure(self):
        found = re.search(r"^failed (.*)\n", self.events.read_text(), re.MULTILINE)
        return found and found.group(1)

    def describe(self):
        return f"{self.events.stem}: {self.failure}\n{self.log.read_text()[-4000:]}"

    def hold(self):
        """Asks it to hold a transaction, unless it was asked already; whether it holds one."""
        if self.commands % 2 == 0:
            self.send_command()
        return self.count("holding") > self.commands // 2

    def release(self):
        self.send_command()

    def send_command(self):
        self.commands += 1
        try:
            self.process.stdin.write(b"\n")
        except BrokenPipeError:
            # It has ended, and its supervisor will judge why.
            pass

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
