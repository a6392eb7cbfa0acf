"""`chronik produce` and `chronik consume --follow` while their partition's leader is killed."""

import subprocess

from command import Chronik

LINES = 5_000


def test_each_line_arrives_once_and_in_order(cluster_factory, topic):
    cluster = cluster_factory().start()
    cluster.wait_leader()
    chronik = Chronik(
        CHRONIK_BROKERS=",".join(node.address for node in cluster.nodes),
        CHRONIK_RETRY_TIMEOUT="60s",
    )
    chronik.run("produce", topic)
    lines = [f"{n}\n" for n in range(2 * LINES)]
    with (
        chronik.start("consume", topic, "--follow", "-n", len(lines)) as reader,
        chronik.start("produce", topic, "-p", 0, stdin=subprocess.PIPE) as writer,
    ):
        try:
            writer.stdin.write("".join(lines[:LINES]))
            writer.stdin.flush()
            seen = [reader.stdout.readline()]
            cluster.wait_leader(topic).kill()
            _, errors = writer.communicate("".join(lines[LINES:]), timeout=90)
            assert writer.returncode == 0, errors
            assert seen + reader.stdout.readlines() == lines, reader.stderr.read()
        finally:
            reader.kill()
            writer.kill()
    assert chronik.run("consume", topic).stdout == "".join(lines)
