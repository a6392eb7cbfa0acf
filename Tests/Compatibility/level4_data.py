"""Three nodes with acts to undo, cached writes, held jobs, schema contexts and followed users."""

import json

import group_offsets
from cluster import eventually
from level3_data import LINK, ROUNDS, WORKERS, Level3Nodes, rows
from ports import free_address

# Each round has a topic or a group of each kind, named KIND-ROUND.
CHANGED_TOPICS = ["deleted", "truncated", "shortened", "compacted", "mirrored"]
CHANGED_GROUPS = ["reset", "emptied", "dropped"]
# What each of those topics had before its act, and where each of those groups was.
RECORDS, POSITION = "a=0\na=1\nb=2\n", 2
OVERLAPPED = "overlapped"


def of_rounds(*kinds):
    return [f"{kind}-{name}" for kind in kinds for name in ROUNDS]


class Level4Nodes(Level3Nodes):
    def __init__(self, folder):
        super().__init__(folder)
        # After a downtime of 30 days, a topic with a kept act waits this long for its retention.
        self.cluster.options.append("--producer-id-expiration-ms=2s")
        # A link copies no users from a source that is less protected.
        listeners = f"SASL_PLAINTEXT://{free_address()},PLAINTEXT://{self.source.address}"
        self.source.broker.options += (f"--listen-addr={listeners}",)

    def committed(self, group):
        return group_offsets.committed(self.addresses[0], group)

    def wait_for_leaders(self):
        """An undo fails while leaderships move, which they do some seconds after a start."""

        def is_balanced():
            known = (node.metadata().partitions.values() for node in self.cluster.nodes)
            return all(one.leader == one.replicas[0] for each in known for one in each)

        eventually(is_balanced, "the first replicas lead", 120)

    def acts(self):
        listed = self.cluster.node(1).ask_json("/admin/undo")
        columns = ["id", "kind", "topic", "group", "principal", "time_ms", "records", "positions"]
        return listed["complete"] and rows(listed["acts"], *columns)

    def waiting(self):
        """The number of waiting jobs of each queue."""
        # The command fails if a partition stays without a leader.
        described = self.run(f"group describe {WORKERS} --format json", code=None)
        partitions = json.loads(described or "{}").get("offsets", [])
        return {row["topic"]: row["waiting"] for row in partitions}

    def losses(self):
        listed = self.cluster.node(1).ask_json("/admin/cluster/cached-writes")["partitions"]
        listed = rows(listed, "topic", "losses", "first_offset", "next_offset")
        return {row.pop("topic"): row for row in listed}

    def content(self):
        link = self.cluster.node(1).ask_json(f"/admin/links/{LINK}")
        topics = of_rounds(*CHANGED_TOPICS, "cached", "promoted")
        for topic in link["topics"]:
            # Release 0.4.0 does not have this field.
            assert (topic["promotion"] or {}).pop("missing", 0) == 0
        return {
            "records": self.records(*topics),
            "offsets": {group: self.committed(group) for group in of_rounds(*CHANGED_GROUPS)},
            "starts": {group: self.starts(group) for group in (WORKERS, "readers")},
            "configs": {
                resource: self.own_keys(resource, "cluster", "group", "topic")
                for resource in (
                    "--cluster",
                    f"--group {WORKERS}",
                    "--group streams",
                    *(f"--topic {kind}-logged" for kind in ("shortened", "cached")),
                )
            },
            "link": rows([link], "name", "source_cluster_id", "filters", "users"),
            "promotions": rows(link["promotions"], "started_ms", "accepted"),
            "mirrors": rows(link["topics"], "name", "topic_id", "state", "promotion"),
            "users": rows(self.json("user list"), "user", "mechanisms"),
            "registry": {
                path: self.registry_result("GET", path)
                for path in (
                    "/contexts",
                    "/subjects",
                    *(f"/config/{subject}" for subject in of_rounds("alias")),
                    *(f"/config/:.{name}:" for name in ROUNDS),
                    *(f"/subjects/{subject}/versions/latest" for subject in of_rounds("alias")),
                )
            },
        }
