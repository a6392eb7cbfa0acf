"""The feature level of a standalone node, as an admin client and an operator see it."""

import contextlib

import pytest
from kafka import KafkaAdminClient
from kafka.errors import InvalidUpdateVersionError

from broker import Broker

FEATURE = "chronik.version"
HELD = ("--set", "feature.level.max=1")


def admin_of(broker):
    return contextlib.closing(KafkaAdminClient(bootstrap_servers=broker.address))


def test_a_new_node_is_at_the_newest_level(broker):
    with admin_of(broker) as admin:
        assert admin.describe_features() == {
            FEATURE: {"supported": (1, 6), "finalized": (6, 6), "finalized_epoch": 5},
            "group.version": {"supported": (0, 1), "finalized": (1, 1), "finalized_epoch": 5},
            "metadata.version": {
                "supported": (21, 29),
                "finalized": (29, 29),
                "finalized_epoch": 5,
            },
            "share.version": {"supported": (0, 2), "finalized": (2, 2), "finalized_epoch": 5},
            "streams.version": {"supported": (0, 1), "finalized": (1, 1), "finalized_epoch": 5},
            "transaction.version": {"supported": (0, 2), "finalized": (2, 2), "finalized_epoch": 5},
        }
        assert admin.update_features({FEATURE: 6}) == {FEATURE: "OK"}
        with pytest.raises(InvalidUpdateVersionError):
            admin.update_features({FEATURE: ("UNSAFE_DOWNGRADE", 1)})


def test_the_level_is_held_back_until_the_setting_goes_and_never_after(tmp_path):
    broker = Broker(tmp_path / "data", *HELD).start()
    try:
        with admin_of(broker) as admin:
            assert admin.describe_features()[FEATURE]["finalized"] == (1, 1)
            with pytest.raises(InvalidUpdateVersionError):
                admin.update_features({FEATURE: 2})
        broker.options = ()
        with admin_of(broker.restart()) as admin:
            assert admin.describe_features()[FEATURE]["finalized"] == (6, 6)
        broker.options = HELD
        with pytest.raises(RuntimeError, match="the server did not start"):
            broker.restart()
        assert broker.stop() != 0
        assert "feature level 6 is finalized, but node 1 supports only 1" in broker.log
    finally:
        broker.stop()


def test_node_0_starts_and_is_the_only_voter(tmp_path):
    broker = Broker(tmp_path / "data", "--node-id", "0").start()
    try:
        with admin_of(broker.restart()) as admin:
            quorum = admin.describe_metadata_quorum()["topics"][0]["partitions"][0]
        assert quorum["error"] is None
        assert quorum["leader_id"] == 0
        assert [voter["replica_id"] for voter in quorum["current_voters"]] == [0]
    finally:
        broker.stop()
