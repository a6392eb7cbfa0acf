"""The commands' JSON, the registry's routes and the metrics that need queues, links or schemas."""

import json
import re

import registry
from cluster import eventually
from level3_data import LINK, Level3Nodes
from served import json_fields, metrics_of

# In the order in which they are run; each must exit with 0.
CALLS = """
    group list
    group describe workers
    group describe streams-logged
    group lag workers
    group requeue workers --dry-run
    group requeue workers --yes
    group seek slow-workers --topic jobs-logged --to-end --yes
    consume jobs-logged --share-group workers --follow --count 1
    group delete slow-workers --yes
    config get --group workers
    config subscriptions
    quota list
    cluster moves
    backup verify
    schema subjects --deleted
    schema versions avro-value
    schema show avro-value:1
    schema diff avro-value
    schema register orders-value {schema} --type avro
    schema check orders-value {schema} --type avro
    schema level orders-value --set FULL
    schema level
    schema mode imported-logged --unset
    schema mode
    schema delete orders-value --yes
    link alter standby --from {source} --throttle 1MiB
    link status standby --partitions --wait 60s
    link list
    link check --from {source} --topic none
    link verify standby --topic mirrored
    link pause standby
    link resume standby
    link status standby --wait 60s
    link promote standby --dry-run
    link failover standby --dry-run
    link promote standby --yes
    link copy-back standby --topic promoted-logged --yes
    link delete standby --yes
    link create other --from {source} --topic none --dry-run
    link create other --from {source} --topic none
"""
# The stored source has more records of two topics that were failed over, which stops a promotion.
ACCEPTED = {"link promote": ["records:failed-over-flushed", "records:failed-over-logged"]}
# These figures are known only once a link has heard from its source.
MAY_BE_NULL = re.compile(r"link .*\.(lag|time_left|last_sync|last_contact|rate) int")
OWN_METRICS = ("chronik_share_", "chronik_link_", "chronik_schema_")
# These have samples only once the link has followed its source, and the queues are read.
LATE_METRICS = {
    "chronik_link_followed_timestamp_seconds by link",
    "chronik_link_last_contact_timestamp_seconds by link",
    "chronik_share_group_oldest_record_timestamp_seconds by group",
}
SCHEMA = registry.fixed("Route")
REQUESTS = [
    ("POST", "/subjects/route/versions", SCHEMA),
    ("POST", "/subjects/route", SCHEMA),
    ("POST", "/compatibility/subjects/route/versions?verbose=true", registry.fixed("Other")),
    ("POST", "/compatibility/subjects/route/versions/latest", SCHEMA),
    ("POST", "/subjects/route/versions", registry.fixed("Other")),
    ("PUT", "/config/route", {"compatibility": "FULL"}),
    ("PUT", "/config", {"compatibility": "BACKWARD"}),
    ("PUT", "/mode/route", {"mode": "READWRITE"}),
    ("PUT", "/mode", {"mode": "READWRITE"}),
    *(
        ("GET", path, None)
        for path in """
            /subjects /subjects/route/versions /subjects/avro-value/versions/latest
            /subjects/route/versions/1/schema /subjects/customer/versions/1/referencedby
            /subjects/missing/versions /schemas /schemas/types /contexts
            /schemas/ids/2 /schemas/ids/2/schema /schemas/ids/2/subjects /schemas/ids/2/versions
            /schemas/guids/{guid} /config /config/route /mode /mode/route
        """.split()
    ),
    *(
        ("DELETE", path, None)
        for path in """
            /mode/route /config/route /config /subjects/route/versions/1
            /subjects/route?permanent=true
        """.split()
    ),
]


def registry_routes(nodes, requests, subject):
    """The requests' `{guid}` and id 2 stand for those of the subject's first version."""
    lines, first = set(), nodes.registry_result("GET", f"/subjects/{subject}/versions/1")
    for method, route, body in requests:
        path = route.format(guid=first["guid"]).replace("/ids/2", f"/ids/{first['id']}")
        status, response = nodes.registry(method, path, body)
        fields = json_fields(response)
        lines |= {f"{method} {route} {status} {field}".strip() for field in fields}
    return lines


def output(nodes, line):
    if not line.startswith(("group list", "group describe", "group lag")):
        return nodes.run(line)

    # These change nothing, and fail while a partition moves to its first replica after the start.
    def succeeded():
        done = nodes.chronik.run(*line.split(), code=None)
        return done.returncode == 0 and done.stdout

    return eventually(succeeded, f"`{line}` succeeds")


def command_results(nodes, calls):
    schema = nodes.folder / "order.avsc"
    schema.write_text(registry.fixed("Order")["schema"])
    lines = set()
    for call in map(str.strip, calls.strip().splitlines()):
        line = call.format(source=nodes.source.address, schema=schema)
        line += "".join(f" --accept {one}" for one in ACCEPTED.get(" ".join(call.split()[:2]), []))
        for result in output(nodes, f"{line} --format json").splitlines():
            lines |= {f"{call}: {field}" for field in json_fields(json.loads(result))}
        nodes.wait_for_metadata()
    return {line for line in lines if "--wait" in line or not MAY_BE_NULL.fullmatch(line)}


def metrics(nodes, own, awaited):
    """The families, and the labels of those whose names have a prefix in `own`."""

    def observed():
        lines = metrics_of(nodes.cluster)
        return awaited <= lines and lines

    lines = eventually(observed, f"there are samples of {awaited}")
    return {line for line in lines if " by " not in line or line.startswith(own)}


def observe(recorded, folder):
    """On the release's stored data, which has something for each command to show."""
    with Level3Nodes(folder).unpack(recorded, "nodes", "bucket", "source").running() as nodes:
        nodes.reconnect()
        nodes.run(f"link status {LINK} --wait 60s")
        return {
            "level3-metrics": metrics(nodes, OWN_METRICS, LATE_METRICS),
            "registry-routes": registry_routes(nodes, REQUESTS, "avro-value"),
            "level3-command-json": command_results(nodes, CALLS),
        }
