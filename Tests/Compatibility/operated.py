"""What operators' programs use: `chronik` with its JSON, and the admin port's described API."""

import json
import re

from command import Chronik
from console_api import DOCUMENT
from secured_data import SecuredNodes
from served import json_fields, metrics_of

# In the order in which they are run; each must exit with 0.
CALLS = """
    cluster health --wait 60s
    cluster members
    cluster upgrade
    doctor
    topic create orders --replicas 1 --config retention.ms=86400000
    produce orders --key k --header h=v
    consume orders
    cluster reassign orders --to 1,3 --dry-run
    cluster reassign orders --to 1,3 --yes
    cluster decommission 3 --dry-run
    cluster decommission 3 --cancel
    cluster reassign orders --to 1,2,3 --yes
    cluster transfer orders 0 1
    cluster rebalance --yes
    topic list
    topic describe orders
    group seek billing --topic orders --to-start --yes
    group seek billing --to-time 1h --dry-run
    group list
    group describe billing
    group lag
    group delete billing --yes
    config set --topic orders max.message.bytes=100000
    config get --topic orders
    config unset --topic orders max.message.bytes
    user create alice --generate
    user set-password alice --generate
    user list
    acl grant --principal alice --producer --topic orders
    acl list
    acl revoke --principal alice --yes
    quota set --user alice --default-client-id producer_byte_rate=1MiB
    quota list
    quota unset --user alice --default-client-id
    user delete alice --yes
    txn list
    txn describe cashier
    txn hanging
    txn abort cashier --yes
    backup create
    backup list
    topic truncate orders --before-offset 1 --dry-run
    topic truncate orders --before-offset 1 --yes
    topic add-partitions orders --total 2 --yes
    topic delete orders --yes
"""


def command_flags(*words):
    """Each command and each spelling of its options; the help is made from the parser's table."""
    text = Chronik().run(*words, "--help").stdout
    if "\nCommands:\n" in text:
        names = re.findall(r"^  ([a-z-]+) ", text.split("Commands:")[1].split("\n\n")[0], re.M)
        return {line for name in names for line in command_flags(*words, name)}
    rows = re.findall(r"^  (-[\w-]+(?:, -[\w-]+)*)", text, re.M)
    return {" ".join([*words, flag]) for row in rows for flag in row.split(", ")}


def command_results(nodes):
    lines = set()
    for call in map(str.strip, CALLS.strip().splitlines()):
        if call == "txn list":
            nodes.open_transaction("cashier", "orders", "open")
        if call == "backup create":
            nodes.run("cluster health --wait 60s")
        for result in nodes.run(f"{call} --format json", input="value\n").splitlines():
            lines |= {f"{call}: {field}" for field in json_fields(json.loads(result))}
        nodes.wait_for_metadata()
    return lines


def schema_fields(schema, path):
    if "$ref" in schema:
        yield from schema_fields(resolved(schema), path)
        return
    types = schema.get("type", [])
    yield from (f"{path} {name}" for name in ([types] if isinstance(types, str) else types))
    yield from (f"{path} = {value}" for value in schema.get("enum", []))
    for name, inner in schema.get("properties", {}).items():
        yield from schema_fields(inner, f"{path}.{name}")
    if "items" in schema:
        yield from schema_fields(schema["items"], f"{path}[]")
    for key in ("oneOf", "anyOf", "allOf"):
        for inner in schema.get(key, []):
            yield from schema_fields(inner, path)


def resolved(item):
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].split("/")[-2:]
    return DOCUMENT["components"][kind][name]


def described_routes():
    """From openapi.json, against which the console's tests check every route's responses."""
    lines = set()
    for path, item in DOCUMENT["paths"].items():
        for method, operation in item.items():
            route = f"{method.upper()} {path}"
            lines.add(route)
            for parameter in map(resolved, operation.get("parameters", [])):
                lines |= set(schema_fields(parameter["schema"], f"{route} ?{parameter['name']}"))
            bodies = {"in": operation.get("requestBody", {}), "out": operation["responses"]["200"]}
            for name, body in bodies.items():
                for content in body.get("content", {}).values():
                    lines |= set(schema_fields(content.get("schema", {}), f"{route} {name}"))
    return lines


def observe(folder):
    with SecuredNodes(folder).running() as nodes:
        results = command_results(nodes)
        # Which series have samples depends on the moment; which families there are does not.
        metrics = {line for line in metrics_of(nodes.cluster) if " by " not in line}
    return {
        "command-flags": command_flags(),
        "command-json": results,
        "secured-metrics": metrics,
        "openapi": described_routes(),
    }
