"""The commands' JSON, the admin port's routes and the metrics that came with feature level 5."""

from cluster import eventually
from level3_interfaces import command_results, metrics
from level5_data import INTERRUPTED, Level5Nodes
from served import json_fields

# In the order in which they are run; each must exit with 0.
CALLS = """
    cluster balancer
    cluster usage
    cluster usage 1
    cluster balancer pin stamped-logged
    cluster balancer unpin stamped-logged
    cluster balancer resume
    cluster balancer pause
    runbook jobs_lost
    topic truncate rewound-logged --all --dry-run
    topic delete rewound-logged --dry-run
    config set --topic rewound-logged retention.ms=1 --dry-run
    undo topic skipped-logged --dry-run
    undo topic skipped-logged --yes
    undo topic skipped-flushed --keep-positions --yes
    undo topic replaced-logged --replace --dry-run
    undo topic replaced-logged --replace --yes
    undo purge --topic final-logged --dry-run
"""
ROUTES = ["balancer", "usage", "start-checks"]
OWN_METRICS = ("chronik_balancer_",)


def token_results(nodes):
    owner = nodes.user("owner-logged")
    created = owner.json("token", "create", "--renewer", "scheduler")
    results = {
        "create": created,
        "list": owner.json("token", "list"),
        "renew": owner.json("token", "renew", created["id"]),
        "expire": owner.json("token", "expire", created["id"], "--yes"),
    }
    return {f"token {call}: {field}" for call in results for field in json_fields(results[call])}


def routes(nodes):
    return {
        f"GET {path} {field}"
        for path in (f"/admin/cluster/{name}" for name in ROUTES)
        for field in json_fields(nodes.cluster.node(1).ask_json(path))
    }


def has_measured(nodes):
    rows = nodes.cluster.node(1).ask_json("/admin/cluster/balancer")["nodes"]
    return any(row["bytes"] is not None and row["heal_obstacle"] for row in rows)


def observe(recorded, folder):
    """On the release's stored data, which has something for each command to show."""
    with Level5Nodes(folder).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        nodes.wait_for_leaders()
        eventually(lambda: nodes.run(f"consume {INTERRUPTED}"), "the interrupted undo has ended")
        eventually(lambda: has_measured(nodes), "the balancer has measured the nodes", 120)
        return {
            "level5-routes": routes(nodes),
            "level5-command-json": command_results(nodes, CALLS) | token_results(nodes),
            "level5-metrics": metrics(nodes, OWN_METRICS, set()),
        }
