"""The fault proxy does to boto3 what the tests of object storage rely on it to do to nodes."""

import base64
import concurrent.futures

import pytest
from botocore.exceptions import BotoCoreError, ClientError

import s3_proxy as faults
import s3_servers
from cluster import eventually


@pytest.fixture
def proxied(bucket, s3_proxy):
    return s3_servers.client(s3_proxy.endpoint)


def code_of(call, **arguments):
    with pytest.raises(ClientError) as raised:
        call(**arguments)
    return raised.value.response["Error"]["Code"]


def test_requests_pass_and_are_counted(bucket, s3_proxy, proxied):
    place = {"Bucket": bucket.name, "Key": "chronik/a b+c"}
    proxied.put_object(**place, Body=b"0123456789", IfNoneMatch="*")
    assert code_of(proxied.put_object, **place, Body=b"", IfNoneMatch="*") == "PreconditionFailed"
    assert proxied.get_object(**place, Range="bytes=2-4")["Body"].read() == b"234"
    assert proxied.list_objects_v2(Bucket=bucket.name, Prefix="chronik/a ")["KeyCount"] == 1
    assert [s3_proxy.count(name) for name in ("put", "get", "list", "delete")] == [2, 1, 1, 0]
    assert s3_proxy.connections == 1


def test_wrong_signatures_and_checksums_are_refused(bucket, s3_proxy, proxied):
    place = {"Bucket": bucket.name, "Key": "chronik/a", "Body": b"123456789"}
    stranger = s3_servers.client(s3_proxy.endpoint, access_key="STRANGER")
    assert code_of(stranger.put_object, **place) == "InvalidAccessKeyId"
    mistyped = s3_servers.client(s3_proxy.endpoint, secret_key="mistyped")
    assert code_of(mistyped.put_object, **place) == "SignatureDoesNotMatch"
    place["ChecksumCRC32C"] = base64.b64encode(bytes.fromhex("e3069283")).decode()
    with s3_proxy.inject(faults.damaged_request):
        assert code_of(proxied.put_object, **place) == "BadDigest"
    assert bucket.sizes() == {}
    proxied.put_object(**place)
    assert bucket.sizes() == {"a": 9}


def test_a_rule_applies_to_its_operations_and_keys_so_many_times(bucket, s3_proxy, proxied):
    place = {"Bucket": bucket.name, "Key": "chronik/data/1"}
    rule = s3_proxy.inject(faults.SLOW_DOWN, "put", key="/data/", times=2)
    proxied.put_object(Bucket=bucket.name, Key="chronik/points/1")
    assert code_of(proxied.get_object, **place) == "NoSuchKey"
    assert [code_of(proxied.put_object, **place) for _ in range(2)] == ["SlowDown"] * 2
    proxied.put_object(**place)
    assert rule.hits == 2


def test_a_lost_response_and_a_stalled_request_take_effect(bucket, s3_proxy, proxied):
    with s3_proxy.inject(faults.lost_response), pytest.raises(BotoCoreError):
        proxied.put_object(Bucket=bucket.name, Key="chronik/lost")
    with concurrent.futures.ThreadPoolExecutor() as pool, s3_proxy.inject(faults.Stall()) as rule:
        pool.submit(proxied.put_object, Bucket=bucket.name, Key="chronik/late")
        eventually(lambda: rule.hits, "the request arrives")
        assert bucket.sizes() == {"lost": 0}
    assert bucket.sizes() == {"lost": 0, "late": 0}


def test_responses_are_damaged_truncated_or_missing(bucket, s3_proxy, proxied):
    def read():
        return proxied.get_object(Bucket=bucket.name, Key="chronik/a")["Body"].read()

    bucket.put("a", b"0000")
    with s3_proxy.inject(faults.damaged_response):
        assert read() == b"0010"
    with s3_proxy.inject(faults.truncated_response), pytest.raises(BotoCoreError):
        read()
    with s3_proxy.inject(faults.slow(0.01)):
        assert read() == b"0000"
    with s3_proxy.down(), pytest.raises(BotoCoreError):
        read()
    assert read() == b"0000"


def test_listings_are_short_and_single_keys_of_a_bulk_delete_fail(bucket, s3_proxy, proxied):
    for key in "abcde":
        bucket.put(key, b"x")
    s3_proxy.inject(faults.short_listings(2), "list")
    s3_proxy.inject(faults.failing_keys(lambda key: key.endswith("b")), "delete")
    pages = proxied.get_paginator("list_objects_v2").paginate(Bucket=bucket.name)
    assert [page["KeyCount"] for page in pages] == [2, 2, 1]
    objects = [{"Key": f"chronik/{key}"} for key in "abc"]
    result = proxied.delete_objects(Bucket=bucket.name, Delete={"Objects": objects})
    assert [error["Key"] for error in result["Errors"]] == ["chronik/b"]
    assert sorted(bucket.sizes()) == ["b", "d", "e"]
