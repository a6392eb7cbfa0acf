"""Records, events, jobs and consumers over the HTTP port of one node, beside Kafka's clients."""

import io
import json
import re
import struct
import time

import fastavro
import jsonschema
import pytest
from confluent_kafka import Producer, TopicPartition

import share_groups
from broker import ROOT
from cluster import eventually
from http_api import (
    DOCUMENT,
    OPERATIONS,
    SECONDS,
    V2,
    Events,
    HTTPBroker,
    Instance,
    Kafka,
    Port,
    b64,
    group_plans,
    media_type,
    receipts,
    response_of,
    values,
)

LARGE = 2**63 - 1
AVRO = {"type": "record", "name": "Point", "fields": [{"name": "x", "type": "long"}]}
SCHEMAS = {
    "avro": json.dumps(AVRO),
    "protobuf": 'syntax = "proto3"; message Point { int32 x = 1; }',
    "jsonschema": json.dumps({"type": "object", "properties": {"x": {"type": "integer"}}}),
}
# For each format a value, and its bytes after the schema's id.
SAMPLES = {
    "binary": (b64(b"\0\xff\n"), b"\0\xff\n"),
    "json": ({"name": "Zoë", "n": [1, None]}, '{"name":"Zoë","n":[1,null]}'.encode()),
    "string": ('Zoë "x"', 'Zoë "x"'.encode()),
    "avro": ({"x": 21}, b"\x2a"),
    "protobuf": ({"x": 21}, b"\0\x08\x15"),
    "jsonschema": ({"x": 21}, b'{"x":21}'),
}
LOCK = "share.record.lock.duration.ms"
FOR_EVER = {"retention.ms": "-1"}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = (
        "auto.create.topics.enable=false",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "log.retention.check.interval.ms=200",
        "admin.console.writers=all",
        "group.consumer.min.heartbeat.interval.ms=100",
        "group.consumer.heartbeat.interval.ms=200",
    )
    with HTTPBroker(tmp_path_factory.mktemp("data"), *settings) as node:
        yield node


@pytest.fixture
def port(node):
    return Port(node.http_address)


@pytest.fixture(scope="module")
def kafka(node):
    return Kafka(node.address, [Port(node.http_address)])


def write(kafka, topic, *values):
    producer = Producer(kafka.settings)
    for value in values:
        producer.produce(topic, value)
    assert producer.flush(SECONDS) == 0


def assert_sample(message, format, key_id, value_id):
    """The key and the value have the bytes that Confluent's serializers would write."""
    for found, schema_id in (message.key(), key_id), (message.value(), value_id):
        prefix = struct.pack(">bi", 0, schema_id) if format in SCHEMAS else b""
        if format.startswith("json"):
            assert found.startswith(prefix)
            assert json.loads(found[len(prefix) :]) == SAMPLES[format][0]
        else:
            assert found == prefix + SAMPLES[format][1]


# MARK: The description


def test_the_description_has_exactly_the_routes_and_the_error_codes_of_the_source():
    folder = ROOT / "Sources/Node/HTTPProxy"
    routes = re.findall(r'case (\w+) =\s+"([A-Z]+) (/\S*)"', (folder / "Route.swift").read_text())
    assert sorted(routes) == sorted(
        (DOCUMENT["paths"][path][method.lower()]["operationId"], method, path)
        for method, path in OPERATIONS
    )
    # A case without a number has the next one. The port itself refuses a login.
    codes, code = {40101}, 0
    cases = (folder / "ProxyError.swift").read_text().split("enum Code: Int {")[1].split("}")[0]
    for number in re.findall(r"(?:case|,)\s+\w+(?: = (\d+))?", re.sub(r"//.*", "", cases)):
        codes.add(code := int(number or code + 1))
    schemas = DOCUMENT["components"]["schemas"]
    assert set(schemas["ErrorCode"]["enum"]) == codes
    guide = (ROOT / "docs/use/http.md").read_text().split("\n## Errors")[1].split("\n## ")[0]
    assert codes <= set(map(int, re.findall(r"\d+", guide)))
    for schema in schemas.values():
        jsonschema.Draft202012Validator.check_schema(schema)


def test_every_route_responds_as_it_is_described(port, kafka, topic):
    kafka.queue(topic, 2)
    assert port.get("/").ok() == {}
    [broker] = port.get("/brokers").ok()["brokers"]
    assert topic in port.get("/topics").ok()
    replicas = [{"broker": broker, "leader": True, "in_sync": True}]
    partitions = [{"partition": n, "leader": broker, "replicas": replicas} for n in range(2)]
    described = port.get(f"/topics/{topic}").ok()
    assert described["partitions"] == port.get(f"/topics/{topic}/partitions").ok() == partitions
    assert described["configs"]["cleanup.policy"] == "delete"
    assert port.get(f"/topics/{topic}/partitions/1").ok() == partitions[1]
    cluster = kafka.admin.list_topics(timeout=SECONDS).cluster_id
    assert port.get(f"/v3/clusters/{cluster}").ok()["cluster_id"] == cluster

    port.produce(topic, [{"value": 0, "partition": 1}]).ok()
    port.produce(f"{topic}/partitions/1", [{"value": 1}]).ok()
    port.produce_v3(topic, partition_id=1, value={"type": "JSON", "data": 2}).ok()
    assert [port.end(topic, 0), port.end(topic, 1)] == [0, 3]
    assert values(port.read(topic, 1).ok()) == Events(port, topic).values(3) == [0, 1, 2]
    port.settle(topic, "accept", port.jobs(topic, topic, 3)).ok()

    consumer = Instance(port, f"{topic}-readers").subscribed(topic)
    place = {"topic": topic, "partition": 1}
    assert consumer.get("subscription").ok() == {"topics": [topic]}
    port.request("DELETE", f"{consumer.path}/subscription").ok()
    consumer.post("assignments", partitions=[place]).ok()
    assert consumer.partitions() == {1}
    consumer.post("positions/end", partitions=[place]).ok()
    assert consumer.poll(0).ok() == []
    consumer.post("positions/beginning", partitions=[place]).ok()
    assert values(consumer.take(3)) == [0, 1, 2]
    consumer.post("positions", offsets=[place | {"offset": 2}]).ok()
    assert values(consumer.take(1)) == [2]
    consumer.post("offsets", offsets=[place | {"offset": 1, "metadata": "Zoë"}]).ok()
    [committed] = consumer.get("offsets", partitions=[place]).ok()["offsets"]
    assert committed == place | {"offset": 2, "metadata": "Zoë"}
    consumer.delete().ok()
    # test_table_catalog.py has the catalog.
    assert port.served == {one for one in OPERATIONS if not one[1].startswith("/iceberg/")}


def test_what_does_not_exist_has_its_own_error(port, kafka, topic):
    kafka.create(topic)
    assert port.get("/nothing").code == port.get("/v3/clusters/other").code == 404
    assert port.request("DELETE", f"/topics/{topic}").code == 405
    assert port.produce("missing", [{"value": 1}]).code == port.read("missing").code == 40401
    assert port.receive("group", "missing").code == port.get("/topics/missing/events").code == 40401
    assert port.read(topic, partition=1).code == 40402
    assert port.read(topic, offset=1).code == 41601
    assert Instance(port, "nobody").poll().code == 40403


# MARK: Producing and reading


@pytest.mark.parametrize("format", SAMPLES)
def test_each_format_of_version_2_is_stored_as_kafkas_clients_store_it(port, kafka, topic, format):
    kafka.create(topic)
    value, _ = SAMPLES[format]
    record = {"key": value, "value": value}
    schemas = dict.fromkeys(["key_schema", "value_schema"], SCHEMAS.get(format))
    first = port.produce(topic, [record], format, **schemas).ok()
    ids = {name: first[name] for name in ("key_schema_id", "value_schema_id")}
    second = port.produce(topic, [record, {"key": value, "value": None}], format, **ids).ok()
    assert [place["offset"] for place in first["offsets"] + second["offsets"]] == [0, 1, 2]
    *whole, tombstone = kafka.stored(topic).values()
    for message in whole:
        assert_sample(message, format, *ids.values())
    assert (len(whole), tombstone.value()) == (2, None)
    path, accept = f"/topics/{topic}/partitions/0/records", {"Accept": media_type(format)}
    read = port.request("GET", path, None, accept, {"offset": 0}).ok()
    assert [(one["key"], one["value"]) for one in read] == [(value, value)] * 2 + [(value, None)]


@pytest.mark.parametrize("format", SAMPLES)
def test_each_type_of_version_3_is_stored_with_its_headers_and_time(port, kafka, topic, format):
    kafka.create(topic, 1, FOR_EVER)
    value, _ = SAMPLES[format]
    part = {"type": format.upper(), "data": value}
    part |= {"schema": SCHEMAS[format]} if format in SCHEMAS else {}
    headers = [{"name": "trace", "value": b64(b"7")}, {"name": "trace", "value": None}]
    said = port.produce_v3(
        topic, key=part, value=part, headers=headers, timestamp="2026-01-31T12:00:00.250Z"
    ).ok()
    [message] = kafka.stored(topic).values()
    assert_sample(message, format, said["key"].get("schema_id"), said["value"].get("schema_id"))
    assert (said["offset"], said["timestamp"]) == (0, "2026-01-31T12:00:00.250Z")
    assert (said["value"]["type"], said["value"]["size"]) == (format.upper(), len(message.value()))
    assert message.headers() == [("trace", b"7"), ("trace", None)]
    [read] = port.read(topic, format=format).ok()
    assert (read["key"], read["value"], read["headers"]) == (value, value, headers)
    assert read["timestamp"] == message.timestamp()[1] == 1_769_860_800_250


def test_version_3_finds_a_schema_by_id_version_or_subject(port, kafka, topic):
    kafka.create(topic)
    data, avro = {"data": {"x": 1}}, {"type": "AVRO", "schema": SCHEMAS["avro"]}
    first = port.produce_v3(topic, value=data | avro).ok()["value"]
    assert (first["subject"], first["schema_version"]) == (f"{topic}-value", 1)
    for name in {}, {"schema_id": first["schema_id"]}, {"schema_version": 1}:
        assert port.produce_v3(topic, value=data | name).ok()["value"] == first
    by_record = data | avro | {"subject_name_strategy": "TOPIC_RECORD_NAME"}
    assert port.produce_v3(topic, value=by_record).ok()["value"]["subject"] == f"{topic}-Point"
    assert port.produce_v3(topic, value=data | {"schema_version": 2}).code == 42205
    assert port.end(topic) == 5


def test_a_schema_id_must_be_of_the_topics_subject(port, kafka, topic):
    record, other = [{"value": {"x": 1}}], kafka.create(f"{topic}-other")
    said = port.produce(kafka.create(topic), record, "avro", value_schema=SCHEMAS["avro"]).ok()
    refusal = port.produce(other, record, "avro", value_schema_id=said["value_schema_id"])
    assert (refusal.code, port.end(other)) == (42205, 0)


def test_large_numbers_keep_every_digit(port, kafka, topic):
    kafka.create(topic)
    text = b"[9007199254740993,123456789012345678901234567890,0.10000000000000000000001]"
    port.produce(topic, b'{"records": [{"value": %s}]}' % text).ok()
    longs = [{"x": LARGE}, {"x": -LARGE - 1}]
    port.produce(topic, [{"value": x} for x in longs], "avro", value_schema=SCHEMAS["avro"]).ok()
    plain, *framed = (message.value() for message in kafka.stored(topic).values())
    assert plain == text
    assert [fastavro.schemaless_reader(io.BytesIO(one[5:]), AVRO) for one in framed] == longs
    events = Events(port, topic)
    events.once()
    assert text.decode() in events.text
    assert values(port.read(topic, offset=1, format="avro").ok()) == longs


def test_keys_are_placed_as_javas_producer_places_them(port, kafka, topic):
    kafka.create(topic, 7)
    keys, java = [b"", b"\xff\xfe", *(b"k" * n + b"\x80" for n in range(40))], {}
    producer = Producer(kafka.settings | {"partitioner": "murmur2_random"})
    for key in keys:
        producer.produce(
            topic, b"", key, on_delivery=lambda _, one: java.update({one.key(): one.partition()})
        )
    assert producer.flush(SECONDS) == 0
    records = [{"key": b64(key), "value": b64(key + b"!")} for key in keys]
    places = port.produce(topic, records, "binary").ok()["offsets"]
    assert [place["partition"] for place in places] == [java[key] for key in keys]
    stored = kafka.stored(topic, 7)
    found = [stored[place["partition"], place["offset"]].value() for place in places]
    assert found == [key + b"!" for key in keys]


def test_a_request_that_is_written_in_part_fails_and_names_what_is_written(port, kafka, topic):
    kafka.create(topic, 2, {"max.message.bytes": "2000"})
    records = [{"value": "small", "partition": 0}, {"value": "x" * 5_000, "partition": 1}]
    response = port.produce(topic, records)
    assert response.code == 413 and "max.message.bytes" in response.body["message"]
    small, large = response.body["offsets"]
    assert (large["offset"], large["error_code"]) == (None, 1)
    assert (small["partition"], small["offset"]) == (0, 0)
    assert list(kafka.stored(topic, 2)) == [(0, 0)]
    assert port.add(topic, [1, 2], 2) == [(0, 1), (1, 0)]


def test_a_record_that_is_too_large_holds_back_no_other(port, kafka, topic):
    kafka.create(topic, 1, {"max.message.bytes": "2000"})
    response = port.produce(topic, [{"value": value} for value in (0, 1, "x" * 5_000, 2, 3)])
    assert response.code == 413
    assert [place["offset"] for place in response.body["offsets"]] == [0, 1, None, 2, 3]
    assert values(port.read(topic).ok()) == [0, 1, 2, 3]


def test_a_split_batch_does_not_shrink_those_of_later_requests(node, port, kafka, topic):
    kafka.create(topic, 1, {"max.message.bytes": "5000"})
    port.add(topic, ["x" * 3_000] * 2)
    syncs = node.metric("chronik_wal_fdatasyncs_total")
    port.add(topic, range(200))
    assert node.metric("chronik_wal_fdatasyncs_total") - syncs < 100


def test_fluent_bit_gets_a_response_that_it_can_read(port, kafka, topic):
    headers = {"Content-Type": media_type("json"), "User-Agent": "Fluent-Bit"}
    body = {"records": [{"value": n} for n in range(1_000)]}
    response = port.request("POST", f"/topics/{kafka.create(topic)}", body, headers)
    assert response.status == 200 and 0 < int(response.headers["Content-Length"]) < 3_000
    assert port.end(topic) == 1_000


def test_a_records_own_partition_wins_and_base64_needs_no_padding(port, kafka, topic):
    body = {"records": [{"value": "Zm8"}, {"value": "Zg", "partition": 1}]}
    headers = {"Content-Type": media_type("binary")}
    port.request("POST", f"/topics/{kafka.create(topic, 2)}/partitions/0", body, headers).ok()
    stored = kafka.stored(topic, 2)
    assert {place: stored[place].value() for place in stored} == {(0, 0): b"fo", (1, 0): b"f"}


def test_a_body_is_refused_for_memory_only_if_it_can_never_fit(tmp_path):
    with HTTPBroker(tmp_path, f"memory.bytes={64 << 20}") as node:
        port = Port(node.http_address)
        port.add("large", ["x" * 600_000])
        response = port.produce("large", [{"value": "x" * 600_000}] * 6)
        assert response.code == 413 and "memory.bytes" in response.body["message"]


def test_protobuf_has_its_default_values_and_json_names(port, kafka, topic):
    schema = """syntax = "proto3"; enum Speed { HIGH = 0; LOW = 1; }
        message Reading { int32 sensor_id = 1; Speed speed = 2; repeated string tags = 3;
                          optional string note = 4; map<string, int32> counts = 5;
                          bytes raw = 6; }"""
    port.produce(kafka.create(topic), [{"value": {}}], "protobuf", value_schema=schema).ok()
    complete = {"sensorId": 0, "speed": "HIGH", "tags": [], "counts": {}, "raw": ""}
    assert values(port.read(topic, format="protobuf").ok()) == [complete]


def after_a_good_record(record):
    return b'{"records": [{"value": "AA=="}, %s]}' % record


def avro_body(*records, **members):
    return json.dumps({"records": [{"value": one} for one in records], **members}).encode()


BAD_BODIES = {
    "no JSON": ("json", b'{"records": [{"value": 1}', 400, "byte"),
    "two bodies": ("json", b'{"records": [{"value": 1}]}' * 2, 400, "byte"),
    "no UTF-8": ("json", after_a_good_record(b'{"value": "\xff"}'), 400, "UTF-8"),
    "empty": ("json", b"", 42206, "records"),
    "no records": ("json", b'{"records": []}', 42206, "at least one"),
    "misspelt list": ("json", b'{"record": [{"value": 1}]}', 42206, "'record'"),
    "misspelt value": ("json", after_a_good_record(b'{"key": 1, "vaule": 1}'), 42206, "'vaule'"),
    "repeated value": ("json", after_a_good_record(b'{"value": 1, "value": 2}'), 42206, "once"),
    "deep": ("json", after_a_good_record(b'{"value": %s}' % (b"[" * 10**5)), 413, "100 levels"),
    "many": ("json", after_a_good_record(b",".join([b'{"key":1}'] * 200_000)), 413, "200000"),
    "no Base64": ("binary", after_a_good_record(b'{"value": "a b"}'), 42206, "record 1"),
    "no partition": ("json", after_a_good_record(b'{"key": 1, "partition": 1}'), 40402, "0 to 0"),
    "no schema": ("avro", avro_body({"x": 1}), 42202, "value_schema"),
    "no key schema": ("avro", b'{"records": [{"key": 1}]}', 42201, "key_schema"),
    "bad schema": ("avro", avro_body(1, value_schema="{"), 42205, "registry"),
    "misfit": ("avro", avro_body(1, "x", value_schema='"int"'), 42203, "record 1"),
    "no format": ("xml", after_a_good_record(b'{"value": 1}'), 415, "Content-Type"),
}


@pytest.mark.parametrize("name", BAD_BODIES)
def test_a_bad_body_gets_a_clear_error_and_writes_nothing(port, kafka, topic, name):
    format, body, code, words = BAD_BODIES[name]
    response = port.produce(kafka.create(topic), body, format)
    assert (response.code, words in response.body["message"]) == (code, True), response.body
    assert port.end(topic) == 0


def test_a_body_needs_a_format_and_is_refused_by_its_length_alone(port, kafka, topic):
    kafka.create(topic)
    for kind in "application/json", V2, "application/x-www-form-urlencoded":
        body, headers = {"records": [{"value": "AA=="}]}, {"Content-Type": kind}
        assert port.request("POST", f"/topics/{topic}", body, headers).code == 415
    status, text = response_of(port.connect("POST", f"/topics/{topic}", (16 << 20) + 1))
    assert (status, json.loads(text)["error_code"]) == (413, 413)
    assert port.produce_v3(topic, value={"type": "JSON", "date": 1}).code == 42206
    assert port.end(topic) == 0


def test_a_refused_body_creates_no_topic(tmp_path):
    with HTTPBroker(tmp_path / "data") as node:
        port = Port(node.http_address)
        assert port.produce("second", b"{").code == 400
        assert port.produce_v3("third", vaule={}).code == 42206
        assert port.add("created", [1]) == [(0, 0)]
        assert set(port.get("/topics").ok()) - {"_schemas"} == {"created"}


@pytest.mark.parametrize("format", ["json", "string", "avro"])
def test_a_record_that_does_not_decode_blocks_no_reader(port, kafka, topic, format):
    kafka.queue(topic)
    unknown_schema, good = b"\0\x7f\xff\xff\xff\xff", SAMPLES[format][0]
    write(kafka, topic, b"\xff{", unknown_schema)
    port.produce(topic, [{"value": good}], format, value_schema=SCHEMAS.get(format)).ok()
    body = {"topic": topic, "format": format, "max_records": 3, "timeout": 20_000}
    for records in (
        port.read(topic, format=format).ok(),
        [record for _, record in Events(port, topic, format=format).take(3)],
        port.post(f"/queues/{topic}/receive", body).ok()["records"],
        Instance(port, f"{topic}-readers", format=format).subscribed(topic).take(3),
    ):
        assert values(records) == [b64(b"\xff{"), b64(unknown_schema), good]
        assert ["value_error" in record for record in records] == [True, True, False]


def test_no_events_id_covers_a_record_that_did_not_fit_the_response(port, kafka, topic):
    events = Events(port, kafka.create(topic, 2), max_bytes=1_000)
    port.add(topic, ["small", "small", "x" * 2_000, "x" * 2_000], 2)
    assert [record["value"] for _, record in events.once()] == ["small", "small"]
    ids = re.findall(r"^id: [^.]+\.(.+)\ndata", events.text, re.MULTILINE)
    assert ids in (["1.0", "1.1"], ["0.1", "1.1"])
    assert events.values(2) == ["x" * 2_000] * 2


def test_a_read_keeps_to_max_bytes_but_returns_at_least_one_record(port, kafka, topic):
    port.add(kafka.create(topic), ["x" * 1_000] * 10)
    for most, offsets in (1, [3]), (2_500, [3, 4]):
        assert [one["offset"] for one in port.read(topic, 0, 3, max_bytes=most).ok()] == offsets


# MARK: Events


def test_events_go_on_after_the_id_of_any_event(port, kafka, topic):
    port.add(kafka.create(topic, 2), range(6), 2)
    events = Events(port, topic)
    order = events.values(6)
    assert sorted(order) == list(range(6))
    for count, event in enumerate(re.findall(r"^id: (.+)\ndata", events.text, re.M)[:-1], 1):
        assert sorted(Events(port, topic, event).values(6 - count)) == sorted(order[count:])
    assert port.get(events.path, **{"from": "yesterday"}).code == 400


def test_events_from_latest_miss_nothing_between_two_requests(port, kafka, topic):
    port.add(kafka.create(topic), ["old"])
    events = Events(port, topic, "latest")
    assert events.once() == [] and events.id
    port.add(topic, ["new"])
    assert events.values(1) == ["new"]


def test_events_name_what_retention_has_removed(port, kafka, topic):
    kafka.create(topic, 1, {"retention.ms": "3600000", "segment.ms": "1"})
    events = Events(port, topic)
    assert events.once() == []
    port.produce_v3(topic, value={"type": "JSON", "data": 0}, timestamp="2020-01-01T00:00:00Z").ok()
    path = f"/topics/{topic}/partitions/0/offsets"
    eventually(lambda: port.get(path).ok()["beginning_offset"] == 1, "retention removes the record")
    port.add(topic, ["kept"])
    skipped, (_, kept) = events.take(2)
    assert skipped == ("skipped", {"partition": 0, "from": 0, "to": 1})
    assert kept["value"] == "kept"


def test_events_read_added_partitions_and_a_replaced_topic_from_their_start(port, kafka, topic):
    port.add(kafka.create(topic), [0, 1])
    events = Events(port, topic, "latest")
    assert events.once() == []
    kafka.grow(topic, 2)
    port.add(topic, [2, 3], 2)
    assert sorted(events.values(2)) == [2, 3]
    kafka.admin.delete_topics([topic])[topic].result(SECONDS)
    port.add(kafka.create(topic), range(10, 15))
    (name, _), *records = events.take(6)
    assert (name, values(record for _, record in records)) == ("reset", list(range(10, 15)))


# MARK: Jobs


def deliveries(jobs):
    return [(job["value"], job["delivery_count"]) for job in jobs]


def wait_settled(node, queue, *ends):
    share_groups.wait_settled([node.address], queue, queue, ends)


def test_the_first_receive_starts_the_group_also_in_added_partitions(node, port, kafka, topic):
    port.add(kafka.create(topic), ["before"])
    assert port.receive(topic, topic).ok() == {"records": []}
    port.add(topic, [0])
    kafka.grow(topic, 3)
    port.add(topic, [1, 2, 3], 3)
    jobs = port.jobs(topic, topic, 4)
    assert values(jobs) == [0, 1, 2, 3]
    port.settle(topic, "accept", jobs).ok()
    wait_settled(node, topic, 3, 1, 1)


def test_a_job_is_accepted_released_or_rejected_once(node, port, kafka, topic):
    letters = kafka.create(f"dlq.{topic}", 1, share_groups.DEAD_LETTER_TOPIC)
    port.add(kafka.queue(topic, 1, share_groups.dead_letters_to(letters)), range(3))
    accepted, released, rejected = port.jobs(topic, topic, 3)
    assert port.receive(topic, topic).ok()["records"] == []
    assert port.settle("another-group", "accept", [accepted]).code == 40904
    port.settle(topic, "accept", [accepted, accepted]).ok()
    # The repeated receipt fails, and the other one counts.
    repeated = port.settle(topic, "release", [accepted, released])
    assert (repeated.code, receipts(repeated.body["failures"])) == (40904, receipts([accepted]))
    port.settle(topic, "reject", [rejected]).ok()
    again = port.jobs(topic, topic, 1)
    assert deliveries(again) == [(1, 2)]
    assert port.settle(topic, "accept", [released]).code == 40904
    assert port.settle(topic, "accept", [{"receipt": "nonsense"}]).code == 42206
    port.settle(topic, "accept", again).ok()
    wait_settled(node, topic, 3)
    assert values(port.read(letters).ok()) == [2]


def test_a_renewed_lock_outlasts_one_that_expires(node, port, kafka, topic):
    port.add(kafka.queue(topic, 1, {LOCK: 3_000}), range(2))
    renewed, forgotten = port.jobs(topic, topic, 2)
    assert renewed["lock_ms"] == 3_000

    def renew_and_receive():
        port.settle(topic, "renew", [renewed]).ok()
        return port.receive(topic, topic, 2, 200).ok()["records"]

    again = eventually(renew_and_receive, "the forgotten job returns")
    assert deliveries(again) == [(1, 2)]
    for outcome in "accept", "renew":
        assert port.settle(topic, outcome, [forgotten]).code == 40904
    port.settle(topic, "accept", [renewed, *again]).ok()
    wait_settled(node, topic, 2)


def test_a_refused_renewal_does_not_say_that_the_lock_has_ended(port, kafka, topic):
    port.add(kafka.queue(topic, 1, {"share.renew.acknowledge.enable": "false"}), [0])
    jobs = port.jobs(topic, topic, 1)
    refusal = port.settle(topic, "renew", jobs)
    port.settle(topic, "accept", jobs).ok()
    assert refusal.code == 40903 and "share.renew.acknowledge.enable" in refusal.body["message"]


def test_a_job_waits_for_its_time_and_its_back_off(port, kafka, topic):
    kafka.queue(topic, 1, {"share.delivery.time.header": "due", "share.retry.backoff.ms": 500})
    due = time.time() + 0.5
    for value, seconds in ("next week", due + 7 * 86_400), ("soon", due):
        header = {"name": "due", "value": b64(b"%d" % (seconds * 1_000 + 1))}
        port.produce_v3(topic, value={"type": "JSON", "data": value}, headers=[header]).ok()
    first = port.jobs(topic, topic, 1)
    assert (released := time.time()) >= due
    port.settle(topic, "release", first).ok()
    assert deliveries(first + port.jobs(topic, topic, 1)) == [("soon", 1), ("soon", 2)]
    # The node's clock counts whole milliseconds.
    assert time.time() >= released + 0.499


def test_a_client_that_leaves_while_it_waits_takes_no_job(node, port, kafka, topic):
    def wait_in_progress(count):
        name = "chronik_http_requests_in_progress"
        eventually(lambda: node.metric(name) == count, f"{count} requests wait", seconds=20)

    assert port.receive(kafka.queue(topic), topic).ok()["records"] == []
    path = f"/queues/{topic}/receive"
    body = {"topic": topic, "format": "json", "timeout": 30_000}
    with port.leave_waiting("POST", path, body):
        wait_in_progress(1)
    wait_in_progress(0)
    staying = port.leave_waiting("POST", path, body)
    wait_in_progress(1)
    port.add(topic, ["job"])
    status, text = response_of(staying)
    assert (status, deliveries(json.loads(text)["records"])) == (200, [("job", 1)])


def test_http_workers_and_a_share_consumer_share_the_jobs(node, port, kafka, topic):
    port.add(kafka.queue(topic, 2), range(10), 2)
    held = port.jobs(topic, topic, 4)
    with share_groups.share_consumer(node.address, topic, topic) as worker:
        taken = [int(message.value()) for message, _ in share_groups.work(worker, 6)]
        assert sorted(taken + values(held)) == list(range(10))
        port.settle(topic, "accept", held[1:]).ok()
        port.settle(topic, "release", held[:1]).ok()
        [(again, _)] = share_groups.work(worker, 1)
    assert (int(again.value()), again.delivery_count()) == (held[0]["value"], 2)
    wait_settled(node, topic, 5, 5)


# MARK: Consumers


def test_a_commit_without_offsets_stores_what_was_read(port, kafka, topic):
    port.add(kafka.create(topic, 2), range(5), 2)
    consumer = Instance(port, topic).subscribed(topic)
    assert sorted(values(consumer.take(5))) == list(range(5))
    assert consumer.poll(0).ok() == [] and kafka.committed(topic, topic, 2) == [None, None]
    consumer.post("offsets").ok()
    assert kafka.committed(topic, topic, 2) == [3, 2]
    consumer.delete().ok()
    port.add(topic, [5])
    assert values(consumer.subscribed(topic).take(1)) == [5]


def test_an_automatic_commit_waits_for_the_next_request(port, kafka, topic):
    port.add(kafka.create(topic), range(3))
    consumer = Instance(port, topic, commits=True).subscribed(topic)
    assert values(consumer.take(3)) == [0, 1, 2] and kafka.committed(topic, topic) == [None]
    port.add(topic, [3])
    assert values(consumer.take(1)) == [3] and kafka.committed(topic, topic) == [3]
    consumer.delete().ok()
    assert kafka.committed(topic, topic) == [4]


def test_a_pattern_takes_whole_names_and_later_topics(port, kafka, topic):
    for name in f"{topic}.a", f"{topic}.a.old":
        port.add(kafka.create(name), [name])
    consumer = Instance(port, topic)
    consumer.create().ok()
    consumer.post("subscription", topic_pattern=rf"{topic}\.[ab]").ok()
    assert values(consumer.take(1)) == [f"{topic}.a"]
    port.add(kafka.create(f"{topic}.b"), ["later"])
    assert values(consumer.take(1)) == ["later"]
    assert consumer.get("subscription").ok() == {"topics": [f"{topic}.a", f"{topic}.b"]}


def test_an_assigned_consumer_begins_at_kafkas_commit_and_seeks_by_time(port, kafka, topic):
    kafka.create(topic, 1, FOR_EVER)
    for day in 1, 2, 3:
        value = {"type": "JSON", "data": day}
        port.produce_v3(topic, value=value, timestamp=f"2026-01-0{day}T00:00:00Z").ok()
    with kafka.consumer(topic) as other:
        other.commit(offsets=[TopicPartition(topic, 0, 2)], asynchronous=False)
    consumer, place = Instance(port, topic), {"topic": topic, "partition": 0}
    consumer.create().ok()
    consumer.post("assignments", partitions=[place]).ok()
    assert values(consumer.take(1)) == [3]
    consumer.post("positions", timestamps=[place | {"timestamp": "2026-01-01T12:00:00Z"}]).ok()
    assert values(consumer.take(2)) == [2, 3]


@pytest.mark.parametrize("source", ["subscription", "assignments"])
def test_a_consumer_reads_a_replaced_topic_from_its_start(port, kafka, topic, source):
    port.add(kafka.create(topic), range(3))
    consumer = Instance(port, topic, commits=True)
    consumer.create().ok()
    partitions = {"partitions": [{"topic": topic, "partition": 0}]}
    consumer.post(source, **({"topics": [topic]} if source == "subscription" else partitions)).ok()
    assert values(consumer.take(3)) == [0, 1, 2]
    kafka.admin.delete_topics([topic])[topic].result(SECONDS)
    port.add(kafka.create(topic), range(10, 15))
    assert values(consumer.take(1)) == list(range(10, 15))


def test_a_deleted_topic_does_not_stop_the_consumer_of_others(port, kafka, topic):
    first, second = kafka.create(f"{topic}.1"), kafka.create(f"{topic}.2")
    port.add(first, [1])
    consumer = Instance(port, topic, commits=True).subscribed(first, second)
    assert values(consumer.take(1)) == [1]
    kafka.admin.delete_topics([first])[first].result(SECONDS)
    port.add(second, [2])
    assert values(consumer.take(1)) == [2]
    assert consumer.delete().code == 204


def test_a_busy_partition_does_not_put_off_the_reset_of_another(port, kafka, topic):
    port.add(kafka.create(topic, 2), range(2), 2)
    consumer = Instance(port, topic).subscribed(topic)
    consumer.take(2)
    port.add(topic, ["deleted"] * 2 + ["kept"])
    [deleted] = kafka.admin.delete_records([TopicPartition(topic, 0, 3)]).values()
    deleted.result(SECONDS)
    found = []
    for _ in range(2):
        port.produce(topic, [{"value": "busy", "partition": 1}]).ok()
        found += values(consumer.poll().ok())
    assert sorted(found) == ["busy", "busy", "kept"]


def test_plans_count_the_jobs_that_http_workers_hold(node, port, kafka, topic):
    port.add(kafka.queue(topic), range(3))
    jobs = port.jobs(topic, topic, 2)
    for plan in group_plans(node, topic, topic):
        assert "Workers on the HTTP port hold 2 jobs" in plan
    port.settle(topic, "accept", jobs).ok()
    assert not any("HTTP" in plan for plan in group_plans(node, topic, topic))


def test_http_workers_leave_half_of_the_share_sessions_to_kafkas_consumers(tmp_path):
    with HTTPBroker(tmp_path, "group.share.max.share.sessions=4") as node:
        port = Port(node.http_address)
        port.add(Kafka(node.address, [port]).queue("few"), range(4))
        held = port.jobs("few", "few", 2, most=1)
        assert "settle them" in port.receive("few", "few").body["message"]
        assert node.metric("chronik_share_sessions") == 2
        port.settle("few", "accept", held[:1]).ok()
        assert values(port.jobs("few", "few", 1)) == [2]


def test_a_consumers_mistakes_are_named(port, kafka, topic):
    consumer, place = Instance(port, kafka.create(topic), reset="none"), {"topic": topic}
    assert port.post(f"/consumers/{topic}", {"auto.offset.rest": "earliest"}).code == 42204
    assert [consumer.create().code for _ in range(2)] == [200, 40902]
    assert consumer.poll().code == 40903
    assert consumer.post("positions", offsets=[place | {"partition": 0, "offset": 0}]).code == 40903
    assert consumer.post("assignments", partitions=[place | {"partition": 1}]).code == 40402
    consumer.post("assignments", partitions=[place | {"partition": 0}]).ok()
    assert consumer.post("subscription", topics=[topic]).code == 40903
    assert consumer.poll().code == 41601
    accept = {"Accept": media_type("avro")}
    assert port.request("GET", f"{consumer.path}/records", None, accept).code == 40601
    assert [consumer.delete().code for _ in range(2)] == [204, 40403]


def test_two_instances_share_a_group_and_hand_over_without_a_repeat(port, kafka, topic):
    port.add(kafka.create(topic, 4), range(8), 4)
    first = Instance(port, topic, commits=True).subscribed(topic)
    assert sorted(values(first.take(8))) == list(range(8))
    second = Instance(port, topic, "second", commits=True).subscribed(topic)

    def is_balanced():
        assert first.poll(50).ok() == second.poll(50).ok() == []
        return len(first.partitions()) == len(second.partitions()) == 2

    eventually(is_balanced, "each has two partitions")
    port.add(topic, range(4), 4)
    for consumer in first, second:
        assert sorted(values(consumer.take(2))) == sorted(consumer.partitions())
    first.delete().ok()
    port.add(topic, range(10, 14), 4)
    assert sorted(values(second.take(4))) == list(range(10, 14))


@pytest.mark.parametrize("protocol", ["consumer", "classic"])
def test_an_instance_shares_a_group_with_a_kafka_consumer(port, kafka, topic, protocol):
    kafka.create(topic, 2)
    settings = {"group.protocol": protocol, "auto.offset.reset": "earliest"}
    settings |= {"heartbeat.interval.ms": 100} if protocol == "classic" else {}
    with kafka.consumer(topic, **settings) as other:
        other.subscribe([topic])
        eventually(lambda: other.poll(0.05) or other.assignment(), "Kafka's consumer has joined")
        consumer = Instance(port, topic).subscribed(topic)

        def is_balanced():
            assert (consumer.poll(50).ok(), other.poll(0.05)) == ([], None)
            return len(consumer.partitions()) == len(other.assignment()) == 1

        eventually(is_balanced, "each has a partition")
        port.add(topic, range(2), 2)
        assert sorted([*values(consumer.take(1)), int(other.poll(SECONDS).value())]) == [0, 1]
