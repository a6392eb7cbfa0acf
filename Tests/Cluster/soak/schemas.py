"""Registrations that race on all nodes' schema registries, and their check."""

import contextlib
import functools
import http.client
import json
import random
import threading
import time

from cluster import NotServed
from registry import ask, fixed
from soak.checks import require
from soak.loads import Load

PORT = 8081
# Each writer uses so many subjects in turn, so that the registry and its topic do not grow.
SUBJECTS = 30


class RegistryCheck:
    """One id never names two schemas, and a registration stays until its writer deletes it.

    Of deleted schemas only the highest id is kept: a new schema's must be above it.
    """

    def __init__(self):
        self.lock = threading.Lock()
        # By subject, the id and the schema's name.
        self.live = {}
        self.highest_deleted = 0

    def register(self, subject, id, name, floor):
        """`floor` is `highest_deleted` from before the first attempt to register."""
        with self.lock:
            others = [other for known, other in self.live.values() if known == id]
            require(not others, f"id {id} names both {name} and {others}")
            require(id > floor, f"{name} gets id {id}, after the deletion of id {floor}")
            self.live[subject] = id, name

    def registrations(self):
        with self.lock:
            return list(self.live.items())

    def read(self, subject, registered, found):
        """`found` is what a read that began after the registration gave; `None` for nothing."""
        with self.lock:
            if self.live.get(subject) == registered:
                require(found == registered, f"{subject} has {found} in place of {registered}")

    def delete(self, subject):
        """Comes before the request."""
        with self.lock:
            id, _ = self.live.pop(subject)
            self.highest_deleted = max(self.highest_deleted, id)


class Schemas(Load):
    """A writer for each node. Each second, all of them register a new schema at once."""

    def __init__(self, cluster, name, seed):
        super().__init__(cluster, name)
        self.history, self.random = RegistryCheck(), random.Random(seed)
        self.counts = dict.fromkeys(cluster.nodes, 0)
        for node in cluster.nodes:
            self.repeat(functools.partial(self.write, node), self.writing, 0.5)

    def request(self, node, method, path, body=None):
        """Repeats a request until the node decides it; `None` if it finds nothing."""
        url = f"http://{self.cluster.network.client_host(node.number)}:{PORT}"
        while True:
            with contextlib.suppress(OSError, http.client.HTTPException):
                status, response = ask(url, method, path, body)
                if status < 500:
                    require(status in (200, 404), f"{method} {path} gets {status}: {response}")
                    return response if status == 200 else None
            if self.reading.wait(0.2):
                raise NotServed(f"{node} never decides {method} {path}")

    def write(self, node):
        count = self.counts[node]
        subject, name = f"node{node.number}-{count % SUBJECTS}", f"s{node.number}_{count}"
        if count >= SUBJECTS:
            self.verify(node, subject, self.history.live[subject])
            self.history.delete(subject)
            for query in ("", "?permanent=true"):
                self.request(node, "DELETE", f"/subjects/{subject}{query}")
        time.sleep(-time.monotonic() % 1)
        floor = self.history.highest_deleted
        response = self.request(node, "POST", f"/subjects/{subject}/versions", fixed(name))
        self.history.register(subject, response["id"], name, floor)
        self.counts[node] += 1
        self.done = min(self.counts.values())
        self.verify(node, *self.random.choice(self.history.registrations()))

    def verify(self, node, subject, registered):
        for path in (f"/subjects/{subject}/versions/latest", f"/schemas/ids/{registered[0]}"):
            response = self.request(node, "GET", path)
            found = response and (
                response.get("id", registered[0]),
                json.loads(response["schema"])["name"],
            )
            self.history.read(subject, registered, found)

    def finish(self):
        self.stop_writing()
        for node in self.cluster.nodes:
            for subject, registered in self.history.registrations():
                self.verify(node, subject, registered)
