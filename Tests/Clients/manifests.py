"""Documents for `chronik apply`."""

import yaml


def document(kind, name, **spec):
    version = "kafka.strimzi.io/v1beta2" if kind.startswith("Kafka") else "chronik/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def topic(name, **spec):
    return document("KafkaTopic", name, **spec)


def user(name, *rules, login=None, **spec):
    if login:
        spec["authentication"] = {"type": login}
    if rules:
        spec["authorization"] = {"type": "simple", "acls": list(rules)}
    return document("KafkaUser", name, **spec)


def rule(operation, topic, permission="allow", pattern="literal", host="*"):
    """For the cluster if `topic` is None."""
    resource = {"type": "topic", "name": topic, "patternType": pattern}
    return {
        "type": permission,
        "resource": resource if topic else {"type": "cluster"},
        "operations": [operation],
        "host": host,
    }


def write(*documents):
    return yaml.safe_dump_all(documents, sort_keys=False)
