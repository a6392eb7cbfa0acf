"""A streams group on one broker, with a member written by hand."""

import pytest

import streams_member
from broker import Broker
from command import Chronik


@pytest.mark.tour("Your Kafka clients work")
def test_the_first_member_gets_a_task_for_each_partition_and_keeps_them_over_a_crash(tmp_path):
    settings = ["group.streams.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"]
    broker = Broker(tmp_path / "data", *[word for one in settings for word in ("--set", one)])
    broker.start()
    try:
        chronik = Chronik(CHRONIK_BROKERS=broker.address)
        chronik.run("topic", "create", "words", "-p", 3)
        # This waits for the group's coordinator.
        chronik.run("group", "seek", "counts", "--topic", "words", "--to-start", "--yes")
        assert streams_member.join(broker.address, "counts", "words") == 0
        group = chronik.json("group", "describe", "counts")
        assert (group["protocol"], group["state"]) == ("streams", "Stable")
        assert [member["active_tasks"] for member in group["members"]] == [["0_0", "0_1", "0_2"]]
        broker.kill()
        broker.start()
        assert chronik.json("group", "describe", "counts") == group
    finally:
        assert broker.stop() == 0, broker.log
