"""Three nodes with queues, a link and schemas, the link's source, and what clients see of them."""

import contextlib
import shutil

import group_offsets
import registry
from broker import Broker
from cluster import eventually
from command import Chronik
from secured_data import SecuredNodes
from share_groups import OPTIONS as SHARE_OPTIONS
from share_groups import share_consumer, start_offsets
from stored_data import OPTIONS, SECONDS

# Each round has its own queue, promoted topics and subjects. The first is in segments and
# checkpoints, the second only in the write-ahead log.
ROUNDS = ["flushed", "logged"]
LINK, LETTERS = "standby", "dlq.jobs"
# Both work on every queue. The first retries after seconds, the second after a year.
WORKERS, SLOW_WORKERS = "workers", "slow-workers"
FORMATS = [registry.Avro, registry.JSON, registry.Protobuf]
QUOTAS = ["producer_byte_rate", "connection_creation_rate"]
TEMPLATE = r"%p,%o,%T,%k,%v,%h\n"


def rows(listed, *columns):
    """Later releases may add columns."""
    return [{column: row[column] for column in columns} for row in listed]


class Source:
    """A standalone node with its data in `folder`/source."""

    def __init__(self, folder):
        acls = ["--authorization-enable=true", "--super-users=User:ANONYMOUS"]
        self.broker = Broker(folder / "source", *OPTIONS, *SHARE_OPTIONS, *acls)
        self.address = self.broker.address
        self.chronik = Chronik(CHRONIK_BROKERS=self.address)

    def run(self, line, **options):
        return self.chronik.run(*line.split(), **options).stdout


class Level3Nodes(SecuredNodes):
    def __init__(self, folder):
        super().__init__(folder)
        self.cluster.options += [
            *SHARE_OPTIONS,
            f"--set={registry.SETTING}",
            "--link-sync-interval-ms=200",
            # The members of streams groups send no heartbeat.
            "--group-streams-max-session-timeout-ms=1h",
            "--group-streams-session-timeout-ms=1h",
        ]
        self.folder, self.source = folder, Source(folder)

    def unpack(self, recorded, *names):
        for name in names:
            shutil.unpack_archive(recorded / f"{name}.tar.xz", self.folder)
        return self

    @contextlib.contextmanager
    def running(self):
        try:
            self.source.broker.start()
            with super().running():
                yield self
        finally:
            self.source.broker.kill()

    def json(self, line, **options):
        return self.chronik.json(*line.split(), **options)

    def registry(self, method, path, body=None):
        return registry.ask(registry.url_of(self.cluster.node(1)), method, path, body)

    def registry_result(self, method, path, body=None):
        status, response = self.registry(method, path, body)
        assert status == 200, response
        return response

    def worker(self, group, topic):
        return share_consumer(self.cluster.bootstrap, group, topic)

    def reconnect(self):
        """The source has another port in each run."""
        words = ["link", "alter", LINK, "--from", self.source.address]
        # It fails while the metadata changes its leader.
        eventually(lambda: self.chronik.run(*words, code=None).returncode == 0, "it is altered")

    def wait_mirrored(self, topic):
        read = f"consume {topic} --template {TEMPLATE}"
        expected = self.source.run(read)
        assert expected
        eventually(lambda: self.run(read, code=None) == expected, f"{topic} is copied", SECONDS)

    def positions(self):
        """What the link has imported."""
        return {
            "billing": group_offsets.committed(self.addresses[0], "billing"),
            "readers": self.starts("readers"),
        }

    def starts(self, group):
        found = eventually(lambda: [start_offsets(self.addresses, group)], "it responds")[0]
        return {f"{topic}-{partition}": start for (topic, partition), start in found.items()}

    def streams_groups(self):
        """Apart from the content, since a recovery point has no members."""
        groups = [self.json(f"group describe streams-{name}") for name in ROUNDS]
        return [
            rows(group["members"], "member", "process") + rows(group["topology"], "sources")
            for group in groups
        ]

    def own_keys(self, resource, *sources):
        listed = self.json(f"config get {resource}")
        return {row["key"]: row["value"] for row in listed if row["source"] in sources}

    def records(self, *topics):
        found = {topic: [] for topic in topics}
        for line in self.run(f"consume {' '.join(topics)} --template %t,{TEMPLATE}").splitlines():
            topic, record = line.split(",", 1)
            found[topic].append(record)
        return found

    def content(self):
        def schemas(path):
            response = self.registry_result("GET", path)
            # Later releases add the time of a version's record, and mark deleted versions.
            for version in response if path.startswith("/schemas") else []:
                version.pop("ts", None)
                version.pop("deleted", None)
            return response

        groups = [row for row in self.json("group list") if row["protocol"] != "streams"]
        link = self.cluster.node(1).ask_json(f"/admin/links/{LINK}")
        topics = [LETTERS, *(f"jobs-{name}" for name in ROUNDS)]
        topics += [row["name"] for row in link["topics"]]
        # Later releases derive this from the stored figures, which are compared.
        for topic in link["topics"]:
            (topic["promotion"] or {}).pop("lost_at_least", None)
            assert (topic["promotion"] or {}).pop("missing", 0) == 0
        return {
            "records": self.records(*topics),
            "groups": rows(groups, "group", "protocol"),
            "starts": {group: self.starts(group) for group in (WORKERS, SLOW_WORKERS)},
            "configs": {
                resource: self.own_keys(resource, "group", "subscription")
                for resource in (
                    f"--group {WORKERS}",
                    f"--group {SLOW_WORKERS}",
                    "--client-metrics producers",
                )
            },
            "link": rows([link], "name", "bootstrap", "source_cluster_id", "filters"),
            "mirrors": rows(link["topics"], "name", "topic_id", "state", "promotion"),
            "positions": self.positions(),
            "acls": rows(self.json("acl list"), "principal", "name", "operation"),
            "quotas": rows(self.json("quota list"), "user", "ip", *QUOTAS),
            "registry": {
                path: schemas(path)
                for path in (
                    "/subjects",
                    "/subjects?deletedOnly=true",
                    "/schemas?deleted=true",
                    "/config",
                    "/config/customer",
                    *(f"/mode/imported-{name}" for name in ROUNDS),
                )
            },
        }
