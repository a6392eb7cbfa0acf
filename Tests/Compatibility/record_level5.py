"""Writes the directories and the bucket of a cluster that uses what feature level 5 stores."""

import json
import pathlib
import tempfile

import group_offsets
from cluster import eventually
from level3_data import LINK, ROUNDS
from level4_data import RECORDS, of_rounds
from level5_data import AFTER, BEFORE, EVENT_TIME, INTERRUPTED, JOURNALED, Level5Nodes
from record_level3 import store
from record_level4 import create
from secured_data import PASSWORD
from share_groups import ACCEPT, RELEASE, work
from tiering import take_point

SETUP = [
    # The acts must outlive the record.
    "config set --cluster undo.retention.ms=36500d auto.heal.after.ms=2h --yes",
    "cluster balancer pause",
    f"topic create {JOURNALED} --config write.caching=true",
]
HOLDS_RETENTION = "share.delivery.time.header=due share.retention.extension.ms=3650d"


def issue_tokens(nodes, name):
    """Returns a token that was renewed, and one that was ended."""
    nodes.run(f"user create owner-{name} --password-stdin", input=PASSWORD)
    nodes.wait_for_metadata()
    owner = nodes.user(f"owner-{name}")
    valid, ended = (owner.json("token", "create", "--renewer", "scheduler") for _ in range(2))
    owner.run("token", "renew", valid["id"])
    owner.run("token", "expire", ended["id"], "--yes")
    return {"valid": valid, "ended": ended}


def place(nodes, name):
    """Topics with the keys of level 5; one stays pinned."""
    keys = ["replication.path=bucket", "preferred.leader.rack=zone-2", "undo.enable=false"]
    create(nodes, f"zonal-{name}", " ".join(f"--config {key}" for key in keys))
    nodes.run(f"topic create stamped-{name}")
    line = json.dumps({"value": "event", "timestamp": EVENT_TIME})
    nodes.run(f"produce stamped-{name} --input json", input=f"{line}\n")
    for line in (f"pin zonal-{name}", f"pin stamped-{name}", f"unpin stamped-{name}"):
        nodes.run(f"cluster balancer {line}")


def skip_records(nodes, topic):
    """Deletes the records ahead of the group of the topic's name, which then jumps over them."""
    group_offsets.commit(nodes.addresses[0], topic, topic, 0, BEFORE)
    nodes.run(f"topic truncate {topic} --all --yes")
    group_offsets.commit(nodes.addresses[0], topic, topic, 0, AFTER)


def leave_acts(nodes, name):
    """Saved positions, an undo with each choice, an act that ended early, and a topic's remains."""
    for kind in ("skipped", "rewound", "left"):
        create(nodes, f"{kind}-{name}")
        skip_records(nodes, f"{kind}-{name}")
    group_offsets.commit(nodes.addresses[0], f"late-{name}", f"skipped-{name}", 0, AFTER)
    create(nodes, f"replaced-{name}")
    # The purge of a tiered topic waits long after a restart.
    create(nodes, f"final-{name}", "--config remote.storage.enable=false")
    for line in (
        f"undo topic rewound-{name} --yes",
        f"undo topic left-{name} --keep-positions --yes",
        f"topic truncate final-{name} --before-offset 1 --yes",
        f"config set --topic final-{name} undo.enable=false --yes",
        f"topic delete final-{name} --yes",
        f"topic delete replaced-{name} --yes",
        f"topic create replaced-{name}",
    ):
        nodes.run(line)
        nodes.wait_for_metadata()
    nodes.run(f"produce replaced-{name}", input="again\n")
    nodes.run(f"undo topic replaced-{name} --replace --yes")


def leave_jobs(nodes, name):
    """Each queue has settled only the second of three jobs. Then it loses them in its own way."""
    for kind in ("dropped", "hidden", "lost"):
        queue = f"{kind}-{name}"
        create(nodes, queue)
        hold = "" if kind == "lost" else HOLDS_RETENTION
        nodes.run(f"config set --group {queue} share.auto.offset.reset=earliest {hold} --yes")
        with nodes.worker(queue, queue) as worker:
            work(worker, 3, lambda job: ACCEPT if job.offset() == 1 else RELEASE)
    nodes.run(f"topic truncate hidden-{name} --all --yes")
    nodes.run(f"group delete dropped-{name} --yes")
    for kind in ("dropped", "lost"):
        nodes.run(f"config set --topic {kind}-{name} undo.enable=false --yes")
        nodes.run(f"config set --topic {kind}-{name} retention.ms=1 --yes")
    loss = f"jobs of the topic lost-{name}"
    eventually(lambda: loss in nodes.run("cluster health", code=None), "the loss is noticed")


def mirror(nodes, name):
    """A deletion that the source can undo, and a failover that lacks what the source got back."""
    create(nodes.source, f"mirrored-{name}")
    nodes.wait_mirrored(f"mirrored-{name}")
    nodes.source.run(f"topic truncate mirrored-{name} --before-offset 2 --yes")
    nodes.wait_mirrored(f"mirrored-{name}")
    nodes.wait_mirrored(f"lacking-{name}")
    nodes.run(f"link pause {LINK} --topic lacking-{name}")
    nodes.source.run(f"undo topic lacking-{name} --yes")
    nodes.run(f"link failover {LINK} --topic lacking-{name} --yes")


def interrupt_undo(nodes):
    """Its only replica is down, so the undo cannot end."""
    create(nodes, INTERRUPTED, "--replicas 1 --config preferred.leader.rack=zone-3")
    skip_records(nodes, INTERRUPTED)
    nodes.cluster.node(3).kill()

    def is_undoing():
        listed = json.loads(nodes.run("undo list --format json", code=None) or "[]")
        return any(act["topic"] == INTERRUPTED and act["state"] == "undoing" for act in listed)

    # The command fails while the groups' coordinators move, and otherwise does not return.
    def begin():
        words = ["undo", "topic", INTERRUPTED, "--accept-missing", "--yes"]
        with nodes.chronik.start(*words) as undo:
            try:
                eventually(lambda: undo.poll() is not None or is_undoing(), "it fails or begins")
            finally:
                undo.kill()
        return is_undoing()

    eventually(begin, "the undo has begun")


def record(target):
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        with Level5Nodes(folder).running() as nodes:
            for line in SETUP:
                nodes.run(line)
            nodes.accept_clock()
            nodes.source.run("config set --cluster undo.retention.ms=36500d --yes")
            for topic in of_rounds("lacking"):
                create(nodes.source, topic)
                nodes.source.run(f"topic truncate {topic} --before-offset 2 --yes")
            nodes.run(f"link create {LINK} --from {nodes.source.address}")
            secrets = []
            for name in ROUNDS:
                if name != ROUNDS[0]:
                    nodes.stop()
                    nodes.start()
                    nodes.wait_for_leaders()
                secrets.append(issue_tokens(nodes, name))
                for step in (place, leave_acts, leave_jobs, mirror):
                    step(nodes, name)
            take_point(nodes.cluster)
            manifest = {
                "content": nodes.content(),
                "acts": eventually(nodes.settled_acts, "all acts are listed"),
                "pinned": nodes.pinned(),
                "tokens": nodes.tokens(),
                "secrets": secrets,
            }
            interrupt_undo(nodes)
            nodes.run(f"produce {JOURNALED} --key-separator =", input=RECORDS)
        store(target, folder, manifest)
