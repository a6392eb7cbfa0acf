"""Three nodes in racks with tokens, pinned topics, saved positions and an interrupted undo."""

import contextlib

from kafka import KafkaAdminClient, TopicPartition

from command import Chronik
from level3_data import LINK, ROUNDS, rows
from level4_data import Level4Nodes, of_rounds
from secured_data import KEY

# Where each group was before its records were hidden, and where it went then.
BEFORE, AFTER = 1, 3
# Its undo has begun when the nodes are killed.
INTERRUPTED = "interrupted"
# Only the journals of cached writes have its records.
JOURNALED = "journaled"
EVENT_TIME = 1_700_000_000_000


class Level5Nodes(Level4Nodes):
    def __init__(self, folder):
        super().__init__(folder)
        # The producers must stay; after a longer downtime than a day, expiry is paused.
        self.cluster.options.remove("--producer-id-expiration-ms=2s")
        self.cluster.options.append("--producer-id-expiration-ms=7d")
        # The tokens must outlive the record.
        self.cluster.options += [
            f"--delegation-token-secret-key={KEY}",
            "--delegation-token-expiry-time-ms=36500d",
            "--delegation-token-max-lifetime-ms=36500d",
        ]

    def launch(self):
        for node, sasl in zip(self.cluster.nodes, self.sasl_addresses, strict=True):
            listeners = f"--listen-addr=PLAINTEXT://{node.address},SASL_PLAINTEXT://{sasl}"
            node.start(listeners, f"--broker-rack=zone-{node.number}")

    def logs_in(self, token):
        login = Chronik(
            CHRONIK_BROKERS=self.sasl_addresses[0], CHRONIK_SASL_PASSWORD=token["secret"]
        )
        done = login.run("topic", "list", "--sasl-delegation-token", token["id"], code=None)
        assert done.returncode == 0 or "invalid credentials" in done.stderr, done.stderr
        return done.returncode == 0

    def tokens(self):
        columns = ["id", "owner", "requester", "renewers", "expires"]
        owners = (self.user(name) for name in of_rounds("owner"))
        return [row for owner in owners for row in rows(owner.json("token", "list"), *columns)]

    def settled_acts(self):
        """Without the interrupted undo, which ends by itself."""
        acts = self.acts()
        return acts and [act for act in acts if INTERRUPTED not in (act["topic"], act["group"])]

    def pinned(self):
        return sorted(set(self.json("cluster balancer")["pinned_topics"]) - {INTERRUPTED})

    def producer_times(self):
        partitions = [TopicPartition(topic, 0) for topic in of_rounds("stamped")]
        with contextlib.closing(KafkaAdminClient(bootstrap_servers=self.addresses[0])) as admin:
            described = admin.describe_producers(partitions)
        return [one.last_timestamp for key in partitions for one in described[key].active_producers]

    def content(self):
        link = self.cluster.node(1).ask_json(f"/admin/links/{LINK}")
        topics = of_rounds("skipped", "rewound", "left", "replaced", "zonal", "mirrored", "lacking")
        groups = of_rounds("skipped", "late", "rewound", "left")
        mirrors = rows(link["topics"], "name", "topic_id", "promotion")
        for mirror in mirrors:
            if mirror["promotion"]:
                (mirror["promotion"],) = rows([mirror["promotion"]], "forced", "missing")
        return {
            "records": self.records(*topics),
            "offsets": {group: self.committed(group) for group in groups},
            "configs": {
                resource: self.own_keys(resource, "cluster", "topic")
                for resource in ("--cluster", *(f"--topic zonal-{name}" for name in ROUNDS))
            },
            "mirrors": mirrors,
        }
