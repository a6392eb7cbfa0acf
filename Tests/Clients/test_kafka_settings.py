"""A node that is configured the way a Kafka broker is."""

import subprocess

from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from broker import ENVIRONMENT, SERVER, START_SECONDS, Broker

PROPERTIES = """\
# Saved on Windows
process.roles=broker,controller
node.id=4
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
num.io.threads=8
num.partitions = 3
log.retention.hours: 90m
compression.type=ZSTD
compression.zstd.level=-5
compression.gzip.level=1
compression.lz4.level=17
log.message.timestamp.after.max.ms=60000
"""


def test_a_properties_file_gives_topics_their_defaults(tmp_path):
    path = tmp_path / "server.properties"
    path.write_text(PROPERTIES, encoding="utf-8-sig", newline="\r\n")
    broker = Broker(tmp_path / "data", "--config", str(path)).start()
    try:
        admin = AdminClient({"bootstrap.servers": broker.address})
        admin.create_topics([NewTopic("t")])["t"].result(START_SECONDS)
        metadata = admin.list_topics("t", START_SECONDS)
        (described,) = admin.describe_configs([ConfigResource("topic", "t")]).values()
        values = {name: entry.value for name, entry in described.result(START_SECONDS).items()}
    finally:
        assert broker.stop() == 0
    assert list(metadata.brokers) == [4]
    assert len(metadata.topics["t"].partitions) == 3
    expected = {
        "retention.ms": "5400000",
        "compression.type": "zstd",
        "compression.zstd.level": "-5",
        "compression.gzip.level": "1",
        "compression.lz4.level": "17",
        "message.timestamp.after.max.ms": "60000",
    }
    assert {name: values[name] for name in expected} == expected
    assert broker.log.count("num.io.threads") == 1


def test_quotes_are_advised_only_for_an_error_in_the_value(tmp_path):
    def error(text):
        path = tmp_path / "chronik.toml"
        path.write_text(text, encoding="utf-8")
        command = [SERVER, "standalone", "--config", path, "--config-check"]
        done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)
        assert done.returncode == 78
        return done.stderr

    assert 'write "2GiB" in quotes' in error("memory.bytes=2GiB\n")
    assert "in quotes" not in error("memory bytes = 2GiB\n")
