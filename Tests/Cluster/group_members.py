"""Processes of several confluent-kafka consumers each, and who among them owns which partition.

Run as a program, it keeps its consumers in a group until its standard input closes. All
processes append their rebalance callbacks to one file, whose order is thus the order in time. An
assignment is written after it was received, and a revocation before it is confirmed, so a member
owns a partition at least from the one line to the other.
"""

import json
import os
import subprocess
import sys
import threading
import time

from confluent_kafka import Consumer


def append_event(path, event, member, partitions=()):
    line = json.dumps([time.monotonic(), event, member, list(partitions)]) + "\n"
    file = os.open(path, os.O_WRONLY | os.O_APPEND)
    os.write(file, line.encode())
    os.close(file)


def consume(path, topic, config, member, stopping):
    def callback(event):
        return lambda _, places: append_event(path, event, member, [p.partition for p in places])

    consumer = Consumer({**config, "client.id": member})
    consumer.subscribe([topic], on_assign=callback("assigned"), on_revoke=callback("revoked"),
                       on_lost=callback("lost"))
    while not stopping.is_set():
        message = consumer.poll(0.2)
        if message is not None and message.error() and message.error().fatal():
            append_event(path, f"failed with {message.error()}", member)
            return
    consumer.close()
    append_event(path, "left", member)


def main(path, topic, config, *members):
    stopping = threading.Event()
    for member in members:
        arguments = [path, topic, json.loads(config), member, stopping]
        threading.Thread(target=consume, args=arguments).start()
    sys.stdin.read()
    stopping.set()


class Host:
    """One process, whose consumers join, leave and crash together."""

    def __init__(self, path, topic, config, members):
        self.path, self.members = path, members
        for member in members:
            append_event(path, "started", member)
        command = [sys.executable, __file__, path, topic, json.dumps(config), *members]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE)

    def leave(self):
        for member in self.members:
            append_event(self.path, "leaving", member)
        self.process.stdin.close()

    def crash(self):
        for member in self.members:
            append_event(self.path, "crashed", member)
        self.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


class Ownership:
    """Follows the file of events."""

    def __init__(self, path):
        self.path, self.position = path, 0
        # The partitions of each member that has neither left nor crashed.
        self.owned = {}
        self.leaving = set()
        # Partition, earlier owner and later owner, while the earlier one has not given it up.
        self.overlaps = []
        self.owned_twice = []
        self.lost = []
        self.changed_at = None

    def update(self):
        with open(self.path, "rb") as file:
            file.seek(self.position)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self.position += len(line)
                self.apply(*json.loads(line))

    def apply(self, moment, event, member, partitions):
        if event == "started":
            self.owned[member] = set()
        if member not in self.owned:
            # Written between the announcement of its crash and the signal.
            return
        self.changed_at = moment
        if event == "assigned":
            self.overlaps += [(partition, other, member)
                              for other, owned in self.owned.items() if other != member
                              for partition in owned.intersection(partitions)]
            self.owned[member].update(partitions)
        elif event == "revoked":
            self.owned_twice += self.give_up(member, partitions)
        elif event == "lost":
            # A member that a slow machine stalled past its session learns of it afterwards, and
            # no broker can prevent that overlap.
            self.give_up(member, partitions)
            self.lost.append(member)
        elif event == "leaving":
            self.leaving.add(member)
        elif event in ("left", "crashed"):
            self.owned_twice += self.give_up(member, self.owned[member])
            del self.owned[member]
            self.leaving.discard(member)
        else:
            assert event == "started", f"{member} {event}"

    def give_up(self, member, partitions):
        """Returns the overlaps that this ends."""
        partitions = set(partitions)
        self.owned[member] -= partitions
        ended = [one for one in self.overlaps if one[0] in partitions and one[1] == member]
        self.overlaps = [one for one in self.overlaps if one not in ended]
        return ended

    def is_balanced(self, partitions):
        """Whether each partition has one owner, and each member its share."""
        shares = [len(owned) for owned in self.owned.values()]
        return (not self.leaving and sum(shares) == partitions and max(shares) - min(shares) <= 1
                and set().union(*self.owned.values()) == set(range(partitions)))


if __name__ == "__main__":
    main(*sys.argv[1:])
