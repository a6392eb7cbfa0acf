"""librdkafka applications with default settings, which nobody restarts.

Run as a program, it is one application. It appends each step that it finishes to a file, with the
time. `Application` starts it and reads that file.
"""

import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient

PARTITIONS = 3
# Each partition of "app-orders" has this many records, and each group has committed half of them.
ORDERS = 20
COMMITTED = ORDERS // 2


def report(step, *details):
    os.write(1, (json.dumps([time.monotonic(), step, *details]) + "\n").encode())


def read_orders(config, group, protocol, delay):
    time.sleep(delay)
    began = time.monotonic()
    consumer = Consumer(config | {"group.id": group, "group.protocol": protocol})
    consumer.subscribe(["app-orders"])
    read = []
    while len(set(read)) < PARTITIONS * (ORDERS - COMMITTED):
        read += [(one.partition(), one.offset()) for one in consumer.consume(100, 0.1)
                 if not one.error()]
    report("read", group, began, sorted(set(read)))
    consumer.close()


def join_on_command(config):
    """Starts a consumer for each line of the standard input."""
    for line in sys.stdin:
        threading.Thread(target=read_orders, args=(config, *json.loads(line)), daemon=True).start()


def repeated(call, *arguments):
    """librdkafka leaves it to the application to repeat a call that it marks as retriable."""
    while True:
        try:
            return call(*arguments)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def copy(config, name, protocol):
    """Copies "app-input" to "app-output" exactly once, with its name as the key."""
    producer = Producer(config | {"transactional.id": name})
    repeated(producer.init_transactions)
    consumer = Consumer(config | {"group.id": name, "group.protocol": protocol,
                                  "enable.auto.commit": False, "auto.offset.reset": "earliest"})
    consumer.subscribe(["app-input"])
    while True:
        batch = [one for one in consumer.consume(100, 0.2) if not one.error()]
        if not batch:
            continue
        ends = {one.partition(): one.offset() + 1 for one in batch}
        try:
            producer.begin_transaction()
            for one in batch:
                producer.produce("app-output", one.value(), name)
            repeated(producer.send_offsets_to_transaction,
                     [TopicPartition("app-input", *end) for end in ends.items()],
                     consumer.consumer_group_metadata())
            repeated(producer.commit_transaction)
            report("done")
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            report("failed", error.args[0].name())
            repeated(producer.abort_transaction)
            for place in consumer.committed(consumer.assignment()):
                place.offset = place.offset if place.offset >= 0 else OFFSET_BEGINNING
                # A partition that it has lost meanwhile begins at the committed offset anyway.
                with contextlib.suppress(KafkaException):
                    consumer.seek(place)


def transact_on_command(config, count):
    """For each line of the standard input, that many producers begin or end a transaction."""
    producers = [Producer(config | {"transactional.id": f"job-{one}"}) for one in range(count)]
    with contextlib.closing(Consumer(config | {"group.id": "billing"})) as member:
        group = member.consumer_group_metadata()

    def begin(producer):
        producer.begin_transaction()
        producer.produce("orders", b"order")
        producer.flush()

    def end(producer):
        try:
            repeated(producer.send_offsets_to_transaction, [TopicPartition("orders", 0, 5)], group)
            repeated(producer.commit_transaction)
        except KafkaException as error:
            # librdkafka fails a request that is queued for a broker when it drops that broker.
            if error.args[0].name() != "_DESTROY_BROKER":
                raise
            repeated(producer.abort_transaction)

    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(lambda producer: repeated(producer.init_transactions), producers))
        for _, step in zip(sys.stdin, itertools.cycle((begin, end))):
            list(pool.map(step, producers))
            report("done")


def monitor(config, group):
    """Resets a group's offset, reads it back, describes the group, and lists the topics."""
    admin = AdminClient(config)
    for offset in itertools.count():
        time.sleep(0.1)
        place = TopicPartition("app-orders", 0, offset)
        try:
            changes = [ConsumerGroupTopicPartitions(group, [place])]
            [altered] = admin.alter_consumer_group_offsets(changes)[group].result().topic_partitions
            if altered.error:
                raise KafkaException(altered.error)
            listed = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
            assert [one.offset for one in listed[group].result().topic_partitions] == [offset]
            assert admin.describe_consumer_groups([group])[group].result().group_id == group
        except KafkaException as error:
            report("failed", error.args[0].name())
            continue
        try:
            # If its node dies meanwhile, this call waits for that node, and by default forever.
            assert "app-orders" in admin.list_topics(timeout=3).topics
            report("done")
        except KafkaException as error:
            report("unlisted", error.args[0].name())


class Application:
    def __init__(self, directory, name, function, *arguments):
        self.name, self.path = name, directory / f"{name}.steps"
        self.log = directory / f"{name}.log"
        command = [sys.executable, __file__, function.__name__, json.dumps(arguments)]
        with open(self.path, "wb") as steps, open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=steps, stderr=log, bufsize=0)

    def send(self, *arguments):
        self.process.stdin.write(json.dumps(arguments).encode() + b"\n")

    def steps(self, wanted):
        """The time and the details of each such step; an error if the process has ended."""
        assert self.process.poll() is None, (
            f"{self.name} ended with {self.process.returncode}:\n{self.log.read_text()[-3000:]}")
        lines = map(json.loads, self.path.read_text().split("\n")[:-1])
        return [(moment, *details) for moment, step, *details in lines if step == wanted]

    def times(self):
        return [moment for moment, in self.steps("done")]

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


if __name__ == "__main__":
    globals()[sys.argv[1]](*json.loads(sys.argv[2]))
