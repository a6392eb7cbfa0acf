"""A version that is not served gets an error in its own layout, or a closed connection."""

import io

import pytest
from kafka.protocol.old.commit import OffsetCommitResponse, OffsetFetchResponse
from kafka.protocol.old.fetch import FetchResponse
from kafka.protocol.old.offset_for_leader_epoch import OffsetForLeaderEpochResponse
from kafka.protocol.old.produce import ProduceResponse

from raw_requests import RawClient, array, ask, blob, frame, pack, string

UNSUPPORTED_VERSION = 35
API_VERSIONS = frame(18, 0, b"")


def topics(fields):
    return array(
        string(name) + array(pack("i", p) + fields for p in (3, 5)) for name in ("a", "bc")
    )


def produce(acks):
    return pack("hi", acks, 1000) + topics(blob(b"a message set"))


FETCH = topics(pack("qi", 0, 1000))
MEMBER = pack("i", 1) + string("member")
# Key, version, request, and an independent decoder of the response.
RETIRED = [
    *[(0, version, produce(1), ProduceResponse) for version in range(3)],
    *[(1, version, pack("iii", -1, 0, 0) + FETCH, FetchResponse) for version in range(3)],
    (1, 3, pack("iiii", -1, 0, 0, 1000) + FETCH, FetchResponse),
    (8, 0, string("g") + topics(pack("q", 1) + string("note")), OffsetCommitResponse),
    (8, 1, string("g") + MEMBER + topics(pack("qqh", 1, -1, -1)), OffsetCommitResponse),
    (9, 0, string("g") + topics(b""), OffsetFetchResponse),
    *[(23, version, topics(pack("i", 0)), OffsetForLeaderEpochResponse) for version in range(2)],
]


@pytest.mark.parametrize(
    ("key", "version", "body", "decoders"), RETIRED, ids=[f"{c[0]}-v{c[1]}" for c in RETIRED]
)
def test_a_version_that_kafka_4_removed_is_refused_per_partition(
    broker, key, version, body, decoders
):
    with RawClient(broker) as client:
        data = io.BytesIO(client.ask(frame(key, version, body)).data)
        response = decoders[version].decode(data).to_object()
        assert data.read() == b""
        # The decoders differ in what they call these fields.
        (topics_found,) = (value for value in response.values() if isinstance(value, list))
        found = [
            (
                name,
                partition.get(
                    "partition_index", partition.get("partition", partition.get("index"))
                ),
                partition["error_code"],
            )
            for name, partitions in (topic.values() for topic in topics_found)
            for partition in partitions
        ]
        assert found == [(name, p, UNSUPPORTED_VERSION) for name in ("a", "bc") for p in (3, 5)]
        assert client.ask(API_VERSIONS).take("h") == 0


def test_describe_acls_0_is_refused_in_its_layout(broker):
    response = ask(broker, frame(29, 0, pack("bhhhbb", 1, -1, -1, -1, 1, 1)))
    assert response.data == pack("ihhi", 0, UNSUPPORTED_VERSION, -1, 0)


@pytest.mark.parametrize(
    "request_bytes",
    [frame(0, 2, produce(0)), frame(0, 2, produce(1)[:-1]), frame(3, 99, b""), frame(1, -1, b"")],
    ids=["no-acks", "cut-short", "too-new", "negative"],
)
def test_where_no_response_can_be_decoded_the_connection_is_closed(broker, request_bytes):
    assert ask(broker, request_bytes) is None


@pytest.mark.parametrize(("version", "action"), [(2, "refusing a request"), (99, "closing a conn")])
def test_the_log_names_client_and_version_but_not_every_time(own_broker, version, action):
    for _ in range(100):
        ask(own_broker, frame(0, version, produce(1), client="old\nappliance"))
    own_broker.stop()
    lines = [line for line in own_broker.log.splitlines() if "unsupported version" in line]
    assert 1 <= len(lines) < 100
    assert action in lines[0] and f" api=produce version={version} " in lines[0]
    assert lines[0].endswith('client="old\\nappliance"')
