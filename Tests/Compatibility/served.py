"""What running nodes offer: Kafka API versions, routes, metrics and gRPC calls."""

import contextlib
import json
import pathlib
import tempfile

import grpc
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorSet
from grpc_tools import protoc
from prometheus_client.parser import text_string_to_metric_families

import record_batches
import test_tls
from broker import ROOT
from cluster import Cluster, eventually
from history import History
from kafka_wire import Fields
from load import create_topic

API_VERSIONS = 18
TOPIC = "orders"


@contextlib.contextmanager
def used_cluster(folder):
    """Three nodes that have replicated a record."""
    cluster = Cluster(folder, options=["--set", "produce.proxy=true"])
    try:
        cluster.start()
        with contextlib.closing(History(folder / "history.jsonl")) as history:
            create_topic(cluster, history, TOPIC)
        with cluster.wait_leader(TOPIC).reader() as reader:
            assert reader.produce(TOPIC, 0, record_batches.encode(0, [b"x"])) == (0, 0)
        cluster.wait_healthy().wait_equal(TOPIC, 1)
        yield cluster
    finally:
        cluster.kill_all()


def kafka_apis(cluster):
    with cluster.node(1).reader() as reader:
        fields = Fields(reader.call(API_VERSIONS, 0, b""))
    assert fields.take("h") == 0
    return {
        f"key {key:02} version {version:02}"
        for key, oldest, newest in fields.each(lambda: fields.take("hhh"))
        for version in range(oldest, newest + 1)
    }


def json_fields(value, path=""):
    """The path and type of each value; a null says nothing of its type."""
    if isinstance(value, dict):
        return {f for key, inner in value.items() for f in json_fields(inner, f"{path}.{key}")}
    if isinstance(value, list):
        return {f"{path}[]"} | {f for inner in value for f in json_fields(inner, f"{path}[]")}
    return {path} if value is None else {path, f"{path} {type(value).__name__}"}


def routes(cluster):
    leader = cluster.wait_leader(TOPIC)
    other = cluster.others(leader)[0]
    reads = ["/livez", "/readyz", "/metrics"]
    reads += [f"/admin/cluster/{name}" for name in ("members", "partitions", "health")]
    requests = [(method, path) for path in reads for method in ("GET", "HEAD")] + [
        ("POST", "/admin/cluster/transfer-leader/{topic}/0/{leader}"),
        ("POST", "/admin/cluster/replace-node/{live_node}"),
        ("POST", "/admin/cluster/remove-node/{live_node}"),
    ]
    eventually(lambda: leader.health()["healthy"], "the cluster says that it is healthy")
    lines = set()
    for method, route in requests:
        path = route.format(topic=TOPIC, leader=leader.number, live_node=other.number)
        status, body = leader.ask(path, method)
        lines.add(f"{method} {route} {status}")
        if body.startswith("{"):
            lines |= {f"{method} {route} {field}" for field in json_fields(json.loads(body))}
    return lines


def metrics(cluster):
    """Those of the cluster, and those that only nodes with TLS have."""
    secured = Cluster(cluster.directory / "tls")
    authority = test_tls.Authority(secured.directory / "authority", "compatibility")
    try:
        for node in secured.nodes:
            authority.install(node)
            node.start(*test_tls.options(node))
        return metrics_of(secured.wait_ready()) | metrics_of(cluster)
    finally:
        secured.kill_all()


def metrics_of(cluster):
    lines = set()
    for node in cluster.nodes:
        text = node.ask("/metrics")[1]
        lines |= {line[7:] for line in text.splitlines() if line.startswith("# TYPE ")}
        for family in text_string_to_metric_families(text):
            for sample in family.samples:
                lines |= {f"{sample.name} by {label}" for label in sample.labels}
    return lines


def proto_lines(scope, messages, enums):
    for enum in enums:
        yield from (f"{scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in messages:
        name = f"{scope}.{message.name}"
        yield name
        for field in message.field:
            label = FieldDescriptorProto.Label.Name(field.label)
            kind = field.type_name or FieldDescriptorProto.Type.Name(field.type)
            yield f"{name}.{field.name} = {field.number} {label} {kind}"
        yield from proto_lines(name, message.nested_type, message.enum_type)


def grpc_calls(cluster):
    """The messages of the .proto file, and those of its calls that a node serves."""
    with tempfile.TemporaryDirectory() as folder:
        output = pathlib.Path(folder) / "descriptors"
        arguments = [f"-I{ROOT / 'proto'}", f"--descriptor_set_out={output}", "raft_rpc.proto"]
        assert protoc.main(["protoc", *arguments]) == 0
        (file,) = FileDescriptorSet.FromString(output.read_bytes()).file
    lines = set(proto_lines(file.package, file.message_type, file.enum_type))
    for service in file.service:
        for call in service.method:
            path = f"/{file.package}.{service.name}/{call.name}"
            if is_served(cluster.node(1), path):
                sends = "stream " * call.client_streaming + call.input_type
                returns = "stream " * call.server_streaming + call.output_type
                lines.add(f"rpc {path}({sends}) returns ({returns})")
    return lines


def is_served(node, path):
    """A call that is served reads its request, and so refuses one that is cut short."""
    with grpc.insecure_channel(node.raft_address) as channel:
        answer = channel.unary_unary(path).future(b"\x0a\x7f", timeout=30)
        return answer.code() == grpc.StatusCode.INVALID_ARGUMENT


OBSERVERS = {"kafka-apis": kafka_apis, "routes": routes, "metrics": metrics, "grpc": grpc_calls}
