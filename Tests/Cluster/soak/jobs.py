"""A work queue with back-off, due times, order per key and dead letters, and its check."""

import base64
import collections
import contextlib
import functools
import itertools
import threading
import time
from dataclasses import dataclass

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from cluster import NotServed
from http_api import Port
from share_groups import (
    ACCEPT,
    DEAD_LETTER_TOPIC,
    EARLIEST,
    configure,
    dead_letters_to,
    letter_fields,
    share_consumer,
    start_offsets,
)
from share_workers import decide
from soak.checks import MAX_UNDECIDED, POOL, require
from soak.loads import MIB, PARTITIONS, SECONDS, Load, records
from soak.web import ask, http_address

WORKERS, KEYS = 2, 20 * PARTITIONS
# The number of one more worker, which uses the HTTP port of each node in turn.
HTTP_WORKER, LOCK_ENDED = WORKERS, 40904
CONFIG = {
    "share.record.lock.duration.ms": 5_000,
    "share.retry.backoff.ms": 50,
    "share.retry.backoff.max.ms": 100,
    "share.delivery.time.header": "due",
    "share.ordering": "key",
}


def job_value(number):
    return b"%d " % number + POOL[number % 1_000 :][:200]


def job_at(partition, offset):
    return offset * PARTITIONS + partition


@dataclass
class Job:
    """What the clients know of a job; `ended` is when they first knew that it is settled."""

    was_accepted: bool = False
    is_confirmed: bool = False
    has_letter: bool = False
    ended: float = float("inf")


class QueueCheck:
    """Every job is accepted or becomes a dead letter, and none is delivered once it is settled.

    Times are ticks of a counter. A job is forgotten once the group's start has passed it, and
    every worker has asked for jobs since then.
    """

    # Reports of the group's start for which the reader of dead letters may lack one.
    LETTER_REPORTS = 1_000

    def __init__(self, partitions, workers):
        self.lock, self.clock = threading.Lock(), itertools.count(1)
        self.asked = [0] * workers
        self.starts, self.forgotten = [0] * partitions, [0] * partitions
        self.jobs = {}
        # Settled without an acceptance, and so far without a letter: the reports since then.
        self.missing = {}

    def deliver(self, worker, place, is_accepted):
        """Comes before the worker sends its acknowledgement, which may apply unconfirmed."""
        with self.lock:
            partition, offset = place
            job = self.jobs.setdefault(place, Job())
            require(
                offset >= self.forgotten[partition] and self.asked[worker] < job.ended,
                f"the job at {place} is delivered after it was settled: {job}",
            )
            require(len(self.jobs) <= MAX_UNDECIDED, "the queue or one of its workers is stuck")
            job.was_accepted |= is_accepted

    def confirm(self, worker, accepted):
        """The confirmed acceptances of the worker's last jobs; only now does it ask for more."""
        with self.lock:
            now = next(self.clock)
            for place in accepted:
                job = self.jobs[place]
                require(
                    not (job.is_confirmed or job.has_letter),
                    f"the job at {place} is accepted after it was settled: {job}",
                )
                job.is_confirmed, job.ended = True, min(job.ended, now)
            self.asked[worker] = next(self.clock)

    def read_letter(self, place):
        with self.lock:
            self.missing.pop(place, None)
            if place[1] >= self.forgotten[place[0]]:
                job = self.jobs.setdefault(place, Job())
                require(not job.is_confirmed, f"the accepted job at {place} has a dead letter")
                job.has_letter = True

    def report(self, starts):
        """The group's start in each partition; a deposed leader may report an earlier one."""
        with self.lock:
            now = next(self.clock)
            for place in self.missing:
                self.missing[place] += 1
                require(self.missing[place] < self.LETTER_REPORTS, f"the job at {place} is lost")
            for partition, start in starts.items():
                for offset in range(self.starts[partition], start):
                    self.settle((partition, offset), now)
                self.starts[partition] = max(self.starts[partition], start)
                self.forget(partition)

    def settle(self, place, now):
        job = self.jobs.setdefault(place, Job())
        job.ended = min(job.ended, now)
        if not (job.was_accepted or job.has_letter):
            self.missing[place] = 0

    def forget(self, partition):
        for offset in range(self.forgotten[partition], self.starts[partition]):
            if self.jobs[partition, offset].ended > min(self.asked):
                return
            del self.jobs[partition, offset]
            self.forgotten[partition] += 1

    def finish(self, sent):
        require(sum(self.starts) == sent, f"of {sent} jobs, {sum(self.starts)} are settled")
        require(not self.missing, f"jobs are lost: {sorted(self.missing)[:5]}")


class Queue(Load):
    """Numbered jobs for a share group, whose workers accept, release and reject them."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        letters = f"dlq.{name}"
        self.create_topic(letters, retention_bytes=MIB, **DEAD_LETTER_TOPIC)
        self.create_topic(retention_bytes=2 * MIB, segment_bytes=MIB // 2)
        # A node that has not heard of the topic yet would respond to the HTTP worker with 404.
        cluster.wait_leader(name, seconds=SECONDS)
        configure(AdminClient(self.common), name, EARLIEST | dead_letters_to(letters) | CONFIG)
        self.sent, self.history = 0, QueueCheck(PARTITIONS, WORKERS + 1)
        self.producer, self.reader = self.make_producer(), self.make_consumer()
        self.reader.assign(self.from_the_start(letters))
        self.workers = [
            share_consumer(cluster.bootstrap, name, name, {"max.poll.records": 50})
            for _ in range(WORKERS)
        ]
        self.repeat(self.write, self.writing, 0.1)
        self.repeat(self.observe, self.reading, 0.5)
        for number in range(WORKERS):
            self.repeat(functools.partial(self.work, number), self.reading, 0.05)
        self.port = Port(*map(http_address, cluster.nodes), is_checked=False)
        self.repeat(self.work_over_http, self.reading, 0.3)

    def write(self):
        self.producer.poll(0)
        # Retention waits for the backlog, which must not grow however slow the nodes are.
        for _ in range(3 if self.sent - self.done < 3_000 and len(self.producer) < 1_000 else 0):
            number = self.sent
            due = {"due": b"%d" % (time.time() * 1000 + 500)} if number % 20 == 3 else {}
            self.producer.produce(
                self.name,
                job_value(number),
                b"%d" % (number % KEYS),
                number % PARTITIONS,
                headers=due,
                on_delivery=self.delivered,
            )
            self.sent += 1

    def delivered(self, error, _):
        require(not error, f"a job was refused: {error}")

    def work(self, number):
        worker, accepted = self.workers[number], []
        try:
            messages = list(records(worker.poll(0.2)))
        except KafkaException as error:
            require(not error.args[0].fatal(), f"a worker got {error}")
            return
        if not messages:
            return
        for message in messages:
            place = message.partition(), message.offset()
            require(message.value() == job_value(job_at(*place)), f"another job is at {place}")
            outcome = decide(job_at(*place), message.delivery_count())
            self.history.deliver(number, place, outcome == ACCEPT)
            worker.acknowledge(message, outcome)
            accepted += [place] if outcome == ACCEPT else []
        results = worker.commit_sync(30)
        confirmed = {place.partition for place, error in results.items() if error is None}
        self.history.confirm(number, [place for place in accepted if place[0] in confirmed])

    def work_over_http(self):
        body = {"topic": self.name, "format": "binary", "max_records": 10, "timeout": 200}
        response = ask(self.port.post, f"/queues/{self.name}/receive", body)
        outcomes, accepted = collections.defaultdict(list), []
        for job in response.body["records"] if response and response.status == 200 else []:
            place = job["partition"], job["offset"]
            value = base64.b64decode(job["value"])
            require(value == job_value(job_at(*place)), f"another job is at {place}")
            outcome = decide(job_at(*place), job["delivery_count"])
            self.history.deliver(HTTP_WORKER, place, outcome == ACCEPT)
            outcomes[outcome].append(job)
        for outcome, jobs in outcomes.items():
            kind = outcome.name.lower()
            response = ask(self.port.settle, self.name, kind, jobs, allowed=[LOCK_ENDED])
            if outcome == ACCEPT and response and response.status == 200:
                accepted = [(job["partition"], job["offset"]) for job in jobs]
        self.history.confirm(HTTP_WORKER, accepted)

    def observe(self):
        for message in records(self.reader.consume(500, 0.01)):
            fields = letter_fields(message)
            place = int(fields["partition"]), int(fields["offset"])
            require(message.value() == job_value(job_at(*place)), f"{place} has a wrong letter")
            self.history.read_letter(place)
        with contextlib.suppress(NotServed):
            starts = start_offsets([node.address for node in self.cluster.up], self.name)
            self.history.report({partition: start for (_, partition), start in starts.items()})
        self.done = sum(self.history.starts)

    def finish(self):
        self.stop_writing()
        require(self.producer.flush(SECONDS) == 0, f"{self.name}: jobs are never acknowledged")
        self.wait(lambda: self.done >= self.sent, "is settled to its end")
        self.wait(lambda: not self.history.missing, "has a letter for each job not accepted")
        self.stop()
        for client in (*self.workers, self.reader):
            client.close()
        self.history.finish(self.sent)
