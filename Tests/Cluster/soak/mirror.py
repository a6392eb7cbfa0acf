"""A link from a standalone node, whose stream is written there and read from the mirror."""

import contextlib

import group_offsets
from cluster import TOKEN
from registry import ask
from soak.checks import require
from soak.loads import MIB, PARTITIONS, SECONDS, Stream

LINK, GROUP = "standby", "readers-of-the-source"
# A mirror writes its own leader epoch, which ends here, into each batch.
EPOCH_END = 16


def compare_batches(name, source, mirror):
    """Both are the batches of one range of offsets."""

    def content(batches):
        return [(batch.base, batch.raw[EPOCH_END:]) for batch in batches]

    require(content(mirror) == content(source), f"{name} differs from its source")


class Mirror(Stream):
    """A group of the source commits too, and its position must follow."""

    def __init__(self, cluster, name, source):
        self.source, self.position = source, 0
        super().__init__(
            cluster, name, "classic", "none", retention_bytes=16 * MIB, segment_bytes=2 * MIB
        )
        self.repeat(self.commit_at_source, self.writing, 1)

    @property
    def writers(self):
        return self.common | {"bootstrap.servers": self.source.address}

    def create_topic(self, **config):
        super().create_topic(replicas=1, **config)
        status, response = ask(
            f"http://{self.cluster.node(1).admin_address}",
            "POST",
            f"/admin/links/{LINK}/create",
            {"bootstrap": [self.source.address]},
            headers={"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"},
        )
        require(status == 200, f"the link is refused: {response}")
        self.cluster.wait_leader(self.name, seconds=SECONDS)

    def commit_at_source(self):
        self.position = self.checks[0].acknowledged
        # The source may be down.
        with contextlib.suppress(TimeoutError):
            group_offsets.commit(self.source.address, GROUP, self.name, 0, self.position)

    def compare(self, node, check):
        if copied := super().compare(node, check):
            original = self.batches(self.source, check, copied[0].base, copied[-1].last + 1)
            compare_batches(f"{check.name} on {node}", original, copied)
        return copied

    def finish(self):
        super().finish()
        self.commit_at_source()
        expected = {f"{self.name}-0": [self.position, ""]}
        address = self.cluster.node(1).address
        self.wait(lambda: group_offsets.committed(address, GROUP) == expected, "has the position")
        ends = [check.acknowledged for check in self.checks]
        found = self.cluster.wait_equal(self.name, PARTITIONS, SECONDS)
        require(found == ends, f"{self.name} ends at {found}, and its source at {ends}")
