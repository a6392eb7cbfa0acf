"""The commands' JSON, the registry's routes and the metrics that came with feature level 4."""

import urllib.request

import registry
from level3_data import LINK
from level3_interfaces import command_results, metrics, registry_routes
from level4_data import Level4Nodes
from record_level4 import RULE

# In the order in which they are run; each must exit with 0.
CALLS = """
    inventory
    cluster connections
    topic create planned --dry-run
    topic describe cached-flushed
    link status standby --partitions --wait 60s
    undo list
    undo topic deleted-logged --as returned --dry-run
    undo topic deleted-logged --as returned --yes
    undo topic truncated-logged --yes
    undo topic shortened-logged --yes
    undo group reset-logged --dry-run
    undo group reset-logged --yes
    group delete-offsets reset-logged --topic overlapped --yes
    undo purge --group reset-logged --dry-run
    undo purge --group reset-logged --yes
    schema show :.logged:order:1
"""
OWN_METRICS = ("chronik_undo_", "chronik_cached_")
LATE_METRICS = {
    "chronik_link_followed_timestamp_seconds by link",
    "chronik_cached_write_loss_timestamp_seconds by topic",
}
SUBJECT = ":.logged:order"
TAGS = [{"schemaEntity": {"entityPath": "Order.logged", "entityType": "sr_field"}, "tags": ["A"]}]
REQUESTS = [
    ("POST", "/contexts/.route/subjects/route/versions", registry.fixed("Route")),
    ("POST", f"/subjects/{SUBJECT}/versions/1/tags", {"tagsToAdd": TAGS}),
    ("PUT", "/config/:.route:", {"overrideRuleSet": {"domainRules": [RULE]}}),
    ("PUT", "/config/:.__GLOBAL:", {"compatibilityGroup": "major", "validateFields": True}),
    ("PUT", "/config/route", {"alias": SUBJECT}),
    *(
        ("GET", path, None)
        for path in f"""
            /contexts?contextPrefix=.log /contexts/.logged/subjects /config/:.logged:
            /config/:.route: /config/route /subjects/route/versions/latest?findTags=*
            /subjects/{SUBJECT}/metadata?key=owner&value=logged
            /schemas?subjectPrefix=:*:&aliases=true&ruleType=CEL
            /schemas/ids/1?subject={SUBJECT}&fetchMaxId=true /schemas/guids/{{guid}}/ids
            /v1/metadata/id /v1/metadata/version /v1/metadata/deployment
        """.split()
    ),
    *(
        ("DELETE", path, None)
        for path in """
            /subjects/:.route:route /subjects/:.route:route?permanent=true /config/:.route:
        """.split()
    ),
]


def routes(nodes):
    lines = registry_routes(nodes, REQUESTS, SUBJECT)
    # Its response has no body.
    url = f"{registry.url_of(nodes.cluster.node(1))}/contexts/.route"
    with urllib.request.urlopen(urllib.request.Request(url, method="DELETE")) as response:
        return lines | {f"DELETE /contexts/.route {response.status}"}


def observe(recorded, folder):
    """On the release's stored data, which has something for each command to show."""
    with Level4Nodes(folder).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        nodes.reconnect()
        nodes.run(f"link status {LINK} --wait 60s")
        nodes.wait_for_leaders()
        # So that there is a connection to list.
        with nodes.cluster.node(1).reader() as client:
            client.metadata()
            return {
                "level4-metrics": metrics(nodes, OWN_METRICS, LATE_METRICS),
                "level4-registry-routes": routes(nodes),
                "level4-command-json": command_results(nodes, CALLS),
            }
