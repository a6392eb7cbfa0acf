"""The faults of the soak: one at a time, each held for a while and then ended."""

import contextlib

from soak.checks import require


def restarted_nodes(cluster):
    """The last node is never restarted, since a restart would hide what it leaks."""
    return cluster.nodes[:-1]


class Faults:
    def __init__(self, cluster, source, relays, random):
        self.cluster, self.network, self.relays = cluster, cluster.network, relays
        self.source, self.random = source, random
        self.kinds = [self.kill, self.restart, self.pause, self.isolate, self.cut_one_way,
                      self.lose_packets, self.kill_majority, self.cut_off_store, self.kill_source]
        self.left = []

    def draw(self):
        """Every kind comes once before any comes again."""
        self.left = self.left or self.random.sample(self.kinds, len(self.kinds))
        return self.left.pop()

    @contextlib.contextmanager
    def kill(self):
        node = self.random.choice(restarted_nodes(self.cluster))
        node.kill()
        yield node
        node.start(*node.extra)

    @contextlib.contextmanager
    def kill_majority(self):
        nodes = restarted_nodes(self.cluster)
        for node in nodes:
            node.kill()
        yield nodes
        for node in nodes:
            node.start(*node.extra)

    @contextlib.contextmanager
    def kill_source(self):
        self.source.kill()
        yield "the link's source"
        self.source.start(*self.source.extra)

    @contextlib.contextmanager
    def restart(self):
        node = self.random.choice(restarted_nodes(self.cluster))
        require(node.terminate(120) == 0, f"{node} does not stop cleanly")
        yield node
        node.start(*node.extra)

    @contextlib.contextmanager
    def pause(self):
        node = self.random.choice(self.cluster.nodes)
        node.pause()
        yield node
        node.resume()

    @contextlib.contextmanager
    def isolate(self):
        node = self.random.choice(self.cluster.nodes)
        self.network.partition([node.number], [other.number for other in self.cluster.others(node)])
        yield node
        self.network.heal()

    @contextlib.contextmanager
    def cut_one_way(self):
        source, target = self.random.sample(self.cluster.nodes, 2)
        self.network.link(source.number, target.number, down=True)
        yield f"{source} to {target}"
        self.network.heal()

    @contextlib.contextmanager
    def lose_packets(self):
        self.network.every_link(loss=0.03, duplicate=0.05, reorder=0.1, delay=0.005, jitter=0.005)
        yield "every link"
        self.network.heal()

    @contextlib.contextmanager
    def cut_off_store(self):
        for relay in self.relays:
            relay.is_down = True
        yield "every node"
        for relay in self.relays:
            relay.is_down = False
