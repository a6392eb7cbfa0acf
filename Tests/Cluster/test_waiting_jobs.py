"""A partition with more waiting jobs than a node has memory for."""

import pathlib
import re
import time

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from cluster import eventually, say
from load import create_topic, setting
from share_groups import EARLIEST, OPTIONS, configure, share_consumer, wait_settled
from sizes import sized
from test_slow_sync import preload

# A leader tracks 20,000 waiting records in memory.
JOBS = setting("CHRONIK_WAITING_JOBS", sized(22_000, full=30_000))
SECONDS = 60 + JOBS // 10_000
MEMORY = 256 << 20
HOUR, WEEK = 3_600, 7 * 86_400
GROUP, TOPIC = "workers", "jobs"


def is_in_first_half(number):
    """Scatters the jobs of the two due times, so that settling the first leaves many gaps."""
    return (number * 0x9E3779B97F4A7C15 >> 40) % 2 == 0


def producer_of(cluster):
    settings = {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0}
    return Producer(settings)


def fill(cluster):
    now = int(time.time())
    producer = producer_of(cluster)
    for number in range(JOBS):
        due = 1000 * (now + WEEK + (0 if is_in_first_half(number) else 12 * HOUR)) + number % 1000
        producer.produce(TOPIC, b"%d" % number, b"%d" % number, headers={"due": b"%d" % due})
        if number % 50_000 == 49_999:
            assert producer.flush(SECONDS) == 0
    assert producer.flush(SECONDS) == 0


def figures(cluster):
    samples = cluster.wait_leader(TOPIC).metrics("chronik_share_group_")
    found = {name.split("_")[3]: value for (name, _), value in samples.items()}
    return [found.get(name) for name in ("backlog", "waiting")]


def receive(cluster, count, left):
    """The values of at least so many jobs, which are accepted until only `left` are unsettled."""
    confirmed, in_doubt, deadline = set(), set(), time.monotonic() + SECONDS
    settings = {"share.acknowledgement.mode": "implicit"}
    with share_consumer(cluster.bootstrap, GROUP, TOPIC, settings) as worker:
        while len(confirmed) + len(in_doubt) < count or (in_doubt and figures(cluster)[0] != left):
            assert time.monotonic() < deadline, f"{len(confirmed)} of {count} jobs are accepted"
            if not (values := {job.value() for job in worker.poll(0.2) if not job.error()}):
                continue
            assert confirmed.isdisjoint(values)
            # After a start, the leadership may still move to the preferred replica.
            if any(worker.commit_sync(SECONDS).values()):
                in_doubt |= values
            else:
                confirmed |= values
                in_doubt -= values
    return confirmed | in_doubt


def check_urgent_job(cluster, name, waiting):
    """It is the only one that is delivered, and then nothing is ready."""
    producer = producer_of(cluster)
    producer.produce(TOPIC, name, name)
    assert producer.flush(SECONDS) == 0
    began = time.monotonic()
    assert receive(cluster, 1, waiting) == {name}
    say(f"the job {name.decode()} took {time.monotonic() - began:.1f} s")
    check_waiting(cluster, waiting)


def check_waiting(cluster, count):
    eventually(lambda: figures(cluster) == [count, count], f"{count} jobs wait", SECONDS)
    for node in cluster.up:
        status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
        peak = int(re.search(r"VmHWM:\s+(\d+)", status).group(1)) * 1024
        say(f"{node} has had {peak >> 20} MiB")
        assert peak < 2 * MEMORY


@pytest.mark.parametrize("ordering", ["none", "key"])
def test_jobs_for_next_week_hold_up_no_other_and_are_delivered_when_due(
    cluster_factory, history, tmp_path, ordering
):
    options = ["--set", "offsets.topic.num.partitions=1", "--set", f"memory.bytes={MEMORY}"]
    cluster = cluster_factory(options=[*OPTIONS, *options]).start()
    library = preload("clock_ahead", tmp_path)

    def restart(seconds_ahead):
        cluster.kill_all()
        for node in cluster.nodes:
            node.wrapper = ["env", library, f"CLOCK_AHEAD={seconds_ahead}"]
        cluster.start()

    create_topic(cluster, history, TOPIC)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    queue = {"share.delivery.time.header": "due", "share.ordering": ordering}
    configure(admin, GROUP, EARLIEST | queue)
    fill(cluster)
    check_urgent_job(cluster, b"at first", JOBS)
    restart(0)
    check_urgent_job(cluster, b"after a restart", JOBS)
    leader = cluster.wait_leader(TOPIC)
    leader.kill()
    check_urgent_job(cluster, b"after a change of leader", JOBS)

    first = [number for number in range(JOBS) if is_in_first_half(number)]
    second = [number for number in range(JOBS) if not is_in_first_half(number)]
    for hours, due, left in ((1, first, len(second)), (13, second, 0)):
        restart(WEEK + hours * HOUR)
        began = time.monotonic()
        assert sorted(map(int, receive(cluster, len(due), left))) == due
        say(f"{len(due)} jobs took {time.monotonic() - began:.1f} s")
        check_waiting(cluster, left)
    wait_settled([node.address for node in cluster.nodes], GROUP, TOPIC, [JOBS + 3])
