"""What status 200 means while nodes are killed under HTTP producers and workers."""

import collections
import contextlib
import http.client
import itertools
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import http_cluster
import share_groups
from cluster import eventually, say
from http_api import SECONDS, Events
from http_cluster import balancer, kafka_of, start, start_all
from load import setting
from sizes import sized

KILLS = setting("CHRONIK_HTTP_KILLS", sized(3, full=50))
QUEUE, PARTITIONS, BATCH = "jobs", 6, 4
NO_RESPONSE = ConnectionError, http.client.IncompleteRead
CONFIG = {"share.record.lock.duration.ms": 2_000, "share.delivery.count.limit": 10}


class Traffic:
    """Producers that never repeat a request, workers and a page, with what they were told."""

    def __init__(self, cluster):
        self.port = balancer(cluster.nodes, is_checked=False)
        self.no_records, self.no_work = threading.Event(), threading.Event()
        # One counter gives the values, and orders the requests.
        self.clock = itertools.count()
        self.codes = []
        # The place of each confirmed value.
        self.written = {}
        # A place and its value, with the time at which its request began.
        self.delivered = []
        # A place, with the time at which its acceptance had got 200.
        self.accepted = []
        # The places whose acceptance was sent, whatever the response.
        self.finished = set()
        self.shown = []

    def ask(self, allowed, request, *arguments):
        """The body, and whether its status is 200."""
        try:
            response = request(*arguments)
        except NO_RESPONSE:
            self.codes.append("no response")
            return {}, False
        self.codes.append(response.code)
        assert response.code in (200, 503, *allowed), response.body
        return response.body, response.status == 200

    def produce(self):
        while not self.no_records.wait(0.03):
            numbers = [next(self.clock) for _ in range(BATCH)]
            records = [{"key": number, "value": number} for number in numbers]
            body, is_ok = self.ask([], self.port.produce, QUEUE, records)
            # A failure may confirm some of its records.
            for number, place in zip(numbers, body.get("offsets", []), strict="offsets" in body):
                assert place["offset"] is not None or not is_ok, body
                if place["offset"] is not None:
                    self.written[number] = place["partition"], place["offset"]

    def watch(self):
        events = Events(self.port, QUEUE, timeout=200)
        while not self.no_work.wait(0.1):
            with contextlib.suppress(*NO_RESPONSE):
                for name, record in events.once():
                    assert name == "message", record
                    self.shown.append((place_of(record), record["value"]))

    def work(self):
        while not self.no_work.is_set():
            began, outcomes = next(self.clock), collections.defaultdict(list)
            body, is_ok = self.ask([], self.port.receive, QUEUE, QUEUE, 20, 200)
            if not is_ok:
                self.no_work.wait(0.03)
            for job in body.get("records", []):
                self.delivered.append((place_of(job), job["value"], began))
                # Some jobs are released at first, and some are forgotten; these must return.
                first = {0: "release", 1: "forget"}.get(job["value"] % 25, "accept")
                outcomes[first if job["delivery_count"] == 1 else "accept"].append(job)
            if jobs := outcomes["release"]:
                self.ask([40904], self.port.settle, QUEUE, "release", jobs)
            if jobs := outcomes["accept"]:
                self.accept(jobs)

    def accept(self, jobs):
        self.finished.update(map(place_of, jobs))
        body, is_ok = self.ask([40904], self.port.settle, QUEUE, "accept", jobs)
        if is_ok or "failures" in body:
            failed, now = {failure["receipt"] for failure in body["failures"]}, next(self.clock)
            self.accepted += [(place_of(job), now) for job in jobs if job["receipt"] not in failed]


def place_of(job):
    return job["partition"], job["offset"]


def test_confirmed_records_stay_and_accepted_jobs_never_return(cluster_factory):
    cluster = start_all(cluster_factory(options=http_cluster.OPTIONS))
    kafka, traffic = kafka_of(cluster), Traffic(cluster)
    kafka.queue(QUEUE, PARTITIONS, CONFIG)
    chance = random.Random(os.environ["CHRONIK_SEED"])

    def wait_progress():
        goal = len(traffic.written) + 40, len(traffic.accepted) + 40

        def is_reached():
            for task in producers + workers:
                assert not task.done(), task.result()
            return len(traffic.written) >= goal[0] and len(traffic.accepted) >= goal[1]

        eventually(is_reached, "records are written and jobs are accepted", SECONDS)

    with ThreadPoolExecutor(7) as pool:
        producers = [pool.submit(traffic.produce) for _ in range(3)]
        workers = [pool.submit(traffic.work) for _ in range(3)] + [pool.submit(traffic.watch)]
        try:
            for kill in range(KILLS):
                wait_progress()
                # Sometimes the majority is lost. A node returns at once, or after a failover.
                victims = chance.sample(cluster.nodes, 2 if kill % 5 == 2 else 1)
                for node in victims:
                    node.kill()
                if len(victims) == 1 and kill % 2 == 0:
                    wait_progress()
                cluster.wait_ready([start(node) for node in victims])
            wait_progress()
            traffic.no_records.set()
            for task in producers:
                task.result()
            ends = cluster.wait_healthy().wait_equal(QUEUE, PARTITIONS)
            share_groups.wait_settled([node.address for node in cluster.nodes], QUEUE, QUEUE, ends)
            eventually(lambda: len(traffic.shown) >= sum(ends), "the page has every record")
        finally:
            traffic.no_records.set(), traffic.no_work.set()
        for task in workers:
            task.result()

    stored = {place: int(one.value()) for place, one in kafka.stored(QUEUE, PARTITIONS).items()}
    accepted = dict(traffic.accepted)
    say(f"\n{KILLS} rounds of kills: {len(stored)} records, {len(traffic.written)} confirmed; "
        f"{len(traffic.delivered)} deliveries, {len(accepted)} confirmed acceptances; "
        f"responses {dict(collections.Counter(traffic.codes))}")
    assert {value: at for value, at in traffic.written.items() if stored.get(at) != value} == {}
    assert len(set(stored.values())) == len(stored), "a record was written twice"
    assert [place for place, value, _ in traffic.delivered if stored.get(place) != value] == []
    assert len(accepted) == len(traffic.accepted), "a job was accepted twice"
    assert [at for at, _, began in traffic.delivered if began > accepted.get(at, began)] == []
    assert stored.keys() - traffic.finished == set(), "jobs are lost"
    assert sorted(traffic.shown) == sorted(stored.items())
    assert "no response" in traffic.codes and len(traffic.delivered) > len(stored)
