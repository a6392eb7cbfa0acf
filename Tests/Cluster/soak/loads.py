"""The clients of the soak. Each load runs its steps in threads, and counts the work it finished."""

import contextlib
import functools
import random
import struct
import sys
import threading
import time
import traceback

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

import record_batches
from cluster import NotServed, eventually, say
from kafka_wire import NONE
from soak.checks import (
    POOL,
    Finding,
    StreamCheck,
    TransactionCheck,
    check_table,
    require,
    stream_value,
)

PARTITIONS = 3
SECONDS = 180
MIB = 1 << 20


class Load:
    # Multiplies the pause between a load's steps, for servers that cannot keep up.
    slowdown = 1

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name
        self.done = 0
        self.failure = None
        self.threads, self.writing_threads = [], []
        self.writing, self.reading = threading.Event(), threading.Event()
        self.common = {
            "bootstrap.servers": cluster.bootstrap, "client.id": f"soak-{name}", "log_level": 0,
            "reconnect.backoff.max.ms": 500, "socket.timeout.ms": 20_000,
        }

    @property
    def writers(self):
        """The settings of the clients that create and write the load's topic."""
        return self.common

    def create_topic(self, name=None, replicas=3, **config):
        name = name or self.name
        config = {key.replace("_", "."): str(value) for key, value in config.items()}
        admin = AdminClient(self.writers)
        topic = NewTopic(name, PARTITIONS, replicas, config=config)
        admin.create_topics([topic], operation_timeout=SECONDS)[name].result(SECONDS)

    def make_producer(self, **config):
        return Producer({**self.writers, "enable.idempotence": True, "message.timeout.ms": 0,
                         "queue.buffering.max.messages": 2_000, **config})

    def make_consumer(self, **config):
        return Consumer({
            **self.common, "group.id": self.name, "enable.auto.commit": False, "check.crcs": True,
            "auto.offset.reset": "earliest", "fetch.error.backoff.ms": 100,
            "fetch.queue.backoff.ms": 50, **config,
        })

    def from_the_start(self, topic=None):
        return [TopicPartition(topic or self.name, n, OFFSET_BEGINNING) for n in range(PARTITIONS)]

    def repeat(self, step, until, interval):
        def run():
            try:
                while not until.wait(interval * self.slowdown):
                    step()
            except Exception as error:
                self.failure = error

        self.threads.append(threading.Thread(target=run, daemon=True))
        self.writing_threads += self.threads[-1:] if until is self.writing else []
        self.threads[-1].start()

    def check(self):
        if self.failure:
            raise Finding(f"{self.name}: {self.failure!r}") from self.failure

    def sizes(self):
        """What the load adds to the verdict on growth, by subject and kind of resource."""
        return {}

    def wait(self, condition, what):
        try:
            eventually(lambda: self.check() or condition(), f"{self.name} {what}", SECONDS)
        except TimeoutError as error:
            raise Finding(f"{error}; its threads are in:\n{self.stacks()}") from error

    def stacks(self):
        frames = sys._current_frames()
        running = [frames[thread.ident] for thread in self.threads if thread.ident in frames]
        return "\n".join("".join(traceback.format_stack(frame)) for frame in running)

    def stop_writing(self):
        self.writing.set()
        self.wait(lambda: not any(one.is_alive() for one in self.writing_threads), "stops writing")

    def stop(self):
        self.writing.set()
        self.reading.set()
        for thread in self.threads:
            thread.join(SECONDS)


def records(messages):
    """Without the errors, which are printed to explain a consumer that stalls after one."""
    for message in messages:
        error = message.error()
        if not error:
            yield message
        else:
            damaged = error.code() in (KafkaError._BAD_MSG, KafkaError._BAD_COMPRESSION)
            require(not (error.fatal() or damaged), f"a consumer got {error}")
            say(f"a consumer got {error}")


class Stream(Load):
    """An idempotent producer, and a group's consumer that commits and stays `lag` behind."""

    RECORDS_PER_STEP = 6

    def __init__(self, cluster, name, protocol, codec, lag=0, **config):
        super().__init__(cluster, name)
        self.create_topic(**config)
        self.lag, self.sent, self.committed_at = lag, 0, time.monotonic()
        self.checks = [StreamCheck(name, partition) for partition in range(PARTITIONS)]
        self.producer = self.make_producer(**{"compression.type": codec})
        self.consumer = self.make_consumer(**{
            "group.protocol": protocol, "queued.max.messages.kbytes": 256,
            "max.partition.fetch.bytes": 128 << 10,
        })
        self.consumer.subscribe([self.name], on_assign=self.assigned)
        self.repeat(self.write, self.writing, 0.1)
        self.repeat(self.read, self.reading, 0.05)

    def write(self):
        self.producer.poll(0)
        for _ in range(self.RECORDS_PER_STEP if len(self.producer) < 1_000 else 0):
            number, partition = divmod(self.sent, PARTITIONS)
            self.producer.produce(self.name, stream_value(partition, number), b"%d" % number,
                                  partition, on_delivery=self.delivered)
            self.sent += 1

    def delivered(self, error, message):
        require(not error, f"a record was refused: {error}")
        self.checks[message.partition()].acknowledge(int(message.key()), message.offset())

    def assigned(self, _, partitions):
        for place in partitions:
            self.checks[place.partition].reassign()

    def read(self):
        behind = sum(check.acknowledged - check.read for check in self.checks)
        # It falls behind by reading at half the producer's rate.
        count = min(500, behind - min(self.lag, self.done)) if self.lag else 500
        # A member that does not poll leaves its group.
        if count > 0 or time.monotonic() > self.committed_at + 10:
            for message in records(self.consumer.consume(max(1, count), 0.05)):
                self.checks[message.partition()].consume(message.offset(), message.value())
            self.done = self.progress()
            if time.monotonic() > self.committed_at + 0.1:
                self.commit()

    def progress(self):
        return sum(check.read for check in self.checks)

    def commit(self):
        places = [TopicPartition(self.name, check.partition, check.position)
                  for check in self.checks if check.position]
        self.committed_at = time.monotonic()
        # A commit that fails promises nothing.
        with contextlib.suppress(KafkaException):
            for place in places and self.consumer.commit(offsets=places, asynchronous=False):
                if not place.error:
                    self.checks[place.partition].committed = place.offset

    def compare(self, node, check):
        """The node has the newest acknowledged records, whether it leads or not; returns them."""
        end = check.acknowledged
        batches = self.batches(node, check, max(0, end - 100), end)
        for batch in batches:
            for offset, _, value in batch.records():
                check.holds(offset, value)
        return batches

    def fetch(self, node, check, start, end):
        # A replica that caught up by a snapshot must first download the records.
        with node.reader() as reader:
            fetched = reader.fetch(self.name, check.partition, start, wait_ms=10_000,
                                   min_bytes=1, max_bytes=1 << 20)
        if fetched.error != NONE or fetched.high < end:
            raise NotServed(f"error {fetched.error}, high watermark {fetched.high}")
        return fetched

    def batches(self, node, check, start, end):
        found = []
        while start < end:
            fetch = functools.partial(self.fetch, node, check, start, end)
            fetched = eventually(fetch, f"{node} has {check.name} up to {end}", SECONDS)
            batches = record_batches.split(fetched.records)
            require(batches, f"{node} gives nothing of {check.name} at {start}, below {end}")
            found += [batch for batch in batches if batch.base < end]
            start = found[-1].last + 1
        return found

    def finish(self):
        self.stop_writing()
        require(self.producer.flush(SECONDS) == 0, f"{self.name}: records are never acknowledged")
        self.lag = 0
        self.wait(lambda: self.done >= self.sent, "is read to its end")
        self.stop()
        self.consumer.close()
        for check in self.checks:
            check.finish()


class Transactions(Load):
    """Transactions over all partitions and a group's offset; a fifth abort. Read as committed."""

    SIZE = 2

    def __init__(self, cluster, name, seed):
        super().__init__(cluster, name)
        self.create_topic(retention_bytes=2 * MIB, segment_bytes=MIB // 2)
        self.random = random.Random(seed)
        self.history = TransactionCheck(PARTITIONS, self.SIZE)
        self.number, self.last_committed, self.offsets = 0, -1, {None}
        self.producer = None
        self.consumer = self.make_consumer(**{"isolation.level": "read_committed"})
        self.consumer.assign(self.from_the_start())
        self.group = self.consumer.consumer_group_metadata()
        self.repeat(self.write, self.writing, 0.1)
        self.repeat(self.read, self.reading, 0.05)

    def connect(self):
        """A new producer fences the last one, and ends its transaction."""
        producer = self.make_producer(**{
            "transactional.id": self.name, "transaction.timeout.ms": 60_000,
            "message.timeout.ms": 60_000,
        })
        producer.init_transactions(SECONDS)
        producer.list_topics(self.name, SECONDS)
        self.producer = producer

    def write(self, abort_share=0.2):
        number, outcome = self.number, False
        try:
            if not self.producer:
                self.connect()
            self.producer.begin_transaction()
            for partition in range(PARTITIONS):
                for index in range(self.SIZE):
                    value = struct.pack(">qi", number, index) + POOL[:200]
                    self.producer.produce(self.name, value, partition=partition)
            position = [TopicPartition(self.name, 0, number)]
            self.producer.send_offsets_to_transaction(position, self.group, SECONDS)
            if self.random.random() < abort_share:
                self.producer.flush(SECONDS)
                self.producer.abort_transaction(SECONDS)
            else:
                outcome = None
                self.producer.commit_transaction(SECONDS)
                outcome, self.last_committed = True, number
        except KafkaException:
            self.producer = None
        self.number += 1
        self.history.end(number, outcome)
        self.offsets = {True: {number}, False: self.offsets, None: self.offsets | {number}}[outcome]
        if self.producer and number % 50 == 0:
            self.check_offset()

    def check_offset(self):
        try:
            (place,) = self.consumer.committed([TopicPartition(self.name, 0)], 10)
        except KafkaException:
            return
        found = place.offset if place.offset >= 0 else None
        require(place.error or found in self.offsets,
                f"the group's offset is {found}; transactions committed one of {self.offsets}")

    def read(self):
        for message in records(self.consumer.consume(500, 0.05)):
            self.history.consume(message.partition(), *struct.unpack_from(">qi", message.value()))
        self.done = self.history.judged

    def finish(self):
        self.stop_writing()
        # Whoever has read a last commit has passed everything before it.
        self.write(abort_share=0)
        require(self.last_committed == self.number - 1, "a healthy cluster fails a transaction")
        self.wait(lambda: self.history.has_read(self.last_committed), "is read to its end")
        self.check_offset()
        self.stop()
        self.consumer.close()
        self.history.finish()


class Table(Load):
    """Updates and tombstones of a moving set of keys in a compacted topic, read whole at times."""

    KEYS, UPDATES_PER_READ = 500, 3_000

    def __init__(self, cluster, name, seed):
        super().__init__(cluster, name)
        self.create_topic(cleanup_policy="compact", segment_bytes=128 << 10,
                          delete_retention_ms=120_000, min_cleanable_dirty_ratio=0.2)
        self.random, self.written, self.version = random.Random(seed), {}, 0
        self.producer = self.make_producer(**{"compression.type": "zstd"})
        self.repeat(self.write, self.writing, 0.1)

    def write(self):
        self.producer.poll(0)
        for _ in range(5 if len(self.producer) < 1_000 else 0):
            # Keys retire, so the topic grows unless their tombstones are removed.
            oldest, step = divmod(self.version, 5)
            if step == 0:
                self.put(b"%d" % oldest, None)
            else:
                key = b"%d" % (oldest + 1 + self.random.randrange(self.KEYS))
                self.put(key, struct.pack(">q", self.version) + self.random.randbytes(200))
            if self.version % self.UPDATES_PER_READ == 0:
                self.read_whole()

    def put(self, key, value):
        self.producer.produce(self.name, value, key, on_delivery=self.delivered)
        self.version += 1
        self.written.pop(key, None)
        if value is not None:
            self.written[key] = value

    def delivered(self, error, _):
        require(not error, f"an update was refused: {error}")
        self.done += 1

    def read_whole(self):
        require(self.producer.flush(SECONDS) == 0, "updates are never acknowledged")
        # A new leader may report an end that is behind, so each partition gets a last record.
        marks = {b"end-%d" % n: struct.pack(">q", self.version) for n in range(PARTITIONS)}
        for partition, (key, value) in enumerate(marks.items()):
            self.producer.produce(self.name, value, key, partition, on_delivery=self.delivered)
        require(self.producer.flush(SECONDS) == 0, "updates are never acknowledged")
        self.written |= marks
        self.version += 1
        with contextlib.closing(self.make_consumer()) as consumer:
            consumer.assign(self.from_the_start())
            check_table(self.written, self.records_until(consumer, set(marks.items())))

    def records_until(self, consumer, marks):
        deadline = time.monotonic() + SECONDS
        while marks:
            require(time.monotonic() < deadline, "the compacted topic cannot be read to its end")
            for message in records(consumer.consume(500, 0.1)):
                marks.discard((message.key(), message.value()))
                yield message.key(), message.value()

    def finish(self):
        self.stop_writing()
        self.read_whole()


class Churn(Load):
    """Topics, groups, producers and connections that come and go, and must leave nothing behind."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.admin, self.round = AdminClient(self.common), 0
        self.repeat(self.write, self.writing, 1)

    def write(self):
        self.round += 1
        topic = f"{self.name}-{self.round}"
        # Under a fault any of it may fail; the next round deletes what is left.
        with contextlib.suppress(KafkaException):
            old = [t for t in self.admin.list_topics(timeout=10).topics if t.startswith(self.name)]
            for name in old:
                self.admin.delete_topics([name], request_timeout=10)[name].result()
            self.admin.create_topics([NewTopic(topic, 8, 3)], request_timeout=10)[topic].result()
            self.use(topic)

    def use(self, topic):
        producer = self.make_producer(**{"allow.auto.create.topics": False})
        producer.produce(topic, topic.encode())
        if producer.flush(10):
            return
        with contextlib.closing(self.make_consumer(**{"group.id": topic})) as consumer:
            consumer.subscribe([topic])
            for message in records(consumer.consume(1, 10)):
                require(message.value() == topic.encode(), f"{topic} has another topic's record")
                consumer.commit(message, asynchronous=False)
                self.done += 1

    def finish(self):
        self.stop_writing()
