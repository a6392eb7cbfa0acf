"""What the documentation says is so: its examples run, its names exist, its tables are true."""

import pathlib
import re
import socket
import struct
import subprocess

import pytest
import yaml
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

import manual
import tables
from broker import ENVIRONMENT, ROOT, SERVER, Broker
from command import Chronik
from http_api import HTTPBroker
from manual import BLOCK_SECONDS, BLOCKS, PAGES
from ports import free_address
from waiting import eventually

# Properties of clients, which are no settings of the broker.
CLIENT_PROPERTIES = {
    "auto.offset.reset",
    "enable.idempotence",
    "fetch.min.bytes",
    "group.protocol",
    "transaction.timeout.ms",
}


def in_the_tour_if_of_the_readme(section):
    page, _, heading = section.partition("#")
    return pytest.param(section, marks=[pytest.mark.tour(heading)] if page == "README.md" else [])


@pytest.mark.parametrize("section", manual.sections(manual.REGISTRY))
def test_examples_with_schemas_run_and_print_what_is_shown(section, tmp_path):
    registry = free_address()
    broker = Broker(tmp_path / "data", "--schema-registry-addr", registry).start()
    try:
        addresses = {"127.0.0.1:9092": broker.address, "127.0.0.1:8081": registry}
        manual.run_section(section, tmp_path, addresses)
    finally:
        assert broker.stop() == 0, broker.read_log()


@pytest.mark.parametrize(
    "section", list(map(in_the_tour_if_of_the_readme, manual.sections(manual.HTTP)))
)
def test_examples_over_http_run_and_print_what_is_shown(section, tmp_path):
    with HTTPBroker(tmp_path / "data", "offsets.topic.num.partitions=1") as broker:
        addresses = {"127.0.0.1:9092": broker.address, "127.0.0.1:8082": broker.http_address}
        manual.run_section(section, tmp_path, addresses)


def test_the_guide_to_tables_runs_and_prints_what_is_shown(tmp_path):
    with HTTPBroker(tmp_path / "data") as broker:
        chronik, stored = Chronik(CHRONIK_BROKERS=broker.address), tables.Tables(broker.data_dir)

        def is_published(table):
            found = stored.open(table["topic"])
            return found and table["lag"] == 0 and tables.row_count(found) == table["rows"]

        def wait_for_the_tables(block):
            if block.language != "text":
                eventually(
                    lambda: all(map(is_published, chronik.json("table", "list"))),
                    f"the tables have all records before {block.place}",
                )

        addresses = {"127.0.0.1:9092": broker.address, "127.0.0.1:8082": broker.http_address}
        manual.run_section(manual.TABLES, tmp_path, addresses, wait_for_the_tables)
        assert stored.files("clicks") == set()


@pytest.mark.parametrize(
    "section", list(map(in_the_tour_if_of_the_readme, manual.sections(manual.BROKER)))
)
def test_examples_run_and_print_what_is_shown(broker, section, tmp_path):
    manual.run_section(
        section,
        tmp_path,
        {"127.0.0.1:9092": broker.address, "127.0.0.1:9644": broker.admin_address},
    )


def test_only_commands_that_start_a_broker_or_this_suite_are_not_run():
    assert sorted(block.text.splitlines()[-1] for block in BLOCKS if not block.is_run) == sorted(
        manual.NOT_RUN_COMMANDS
    )


def test_each_line_of_a_configuration_file_is_taken(tmp_path):
    # That of standby.md has the command's profiles.
    examples = [b for b in BLOCKS if b.language == "toml" and not b.place.startswith("standby.md")]
    assert examples
    for name in ["raft.secret", "console.secret"]:
        (tmp_path / name).write_text("0123456789abcdef" * 4)
        (tmp_path / name).chmod(0o600)
    for block in examples:
        path = tmp_path / "example.toml"
        path.write_text(block.text.replace("/etc/chronik", str(tmp_path)))
        done = subprocess.run(
            [SERVER, "start", "--config", str(path), "--config-check"],
            capture_output=True,
            text=True,
            timeout=BLOCK_SECONDS,
            env=ENVIRONMENT,
        )
        assert done.returncode == 0, done.stderr
        lines = [n for n, line in enumerate(block.text.splitlines(), 1) if " = " in line]
        taken = re.findall(rf"# {re.escape(str(path))}:(\d+)$", done.stdout, re.M)
        assert sorted(map(int, taken)) == lines


# MARK: The README


def test_the_readme_can_be_read_in_two_minutes():
    assert (ROOT / "README.md").stat().st_size < 8_000


def test_the_figures_of_the_readme_are_among_those_of_the_benchmarks_and_of_one_commit():
    page = "docs/reference/benchmarks.md"
    readme, benchmarks = (
        set(re.findall(r"\b[0-9a-f]{8}\b", (ROOT / name).read_text()))
        for name in ("README.md", page)
    )
    assert len(readme) == 1 and readme == benchmarks
    measured = []
    for heading, suffix in (("One broker", ""), ("Three nodes", ", three nodes")):
        figures = {tuple(row[:2]): row for row in manual.rows(page, heading) if len(row) == 11}
        assert figures, heading
        for (load, broker), kafka in figures.items():
            if broker == "kafka":
                # The rate, p99 and processor time.
                pairs = [(figures[load, "chronik"][it], kafka[it]) for it in (2, 5, 6)]
                measured.append([load + suffix, *(" / ".join(p) if all(p) else "" for p in pairs)])
    # The failover, without the ranges.
    failover = [row for row in manual.rows(page, "Three nodes") if len(row) == 3]
    measured += [[label, *(it.split()[0] for it in cells)] for label, *cells in failover]
    shown = manual.rows("README.md", "Performance")
    assert shown and [row for row in shown if row not in measured] == []


# MARK: Settings


def reference():
    """Every key and alias of the server's own reference, with its default."""
    done = subprocess.run(
        [SERVER, "--config-reference"],
        capture_output=True,
        text=True,
        timeout=BLOCK_SECONDS,
        env=ENVIRONMENT,
    )
    assert done.returncode == 0, done.stderr
    settings = {}
    for line in done.stdout.splitlines():
        cells = [cell.strip() for cell in line.split("|")[1:-1]]
        if len(cells) == 4 and cells[0].startswith("`"):
            for key in re.findall(r"`([^`]+)`", cells[0]):
                settings[key] = cells[1].strip("`")
    assert len(settings) > 30
    return done.stdout, settings


def topic_settings(broker):
    client = AdminClient({"bootstrap.servers": broker.address})
    for future in client.create_topics([NewTopic("described", 1)]).values():
        future.result(timeout=30)
    resource = ConfigResource(ConfigResource.Type.TOPIC, "described")
    [future] = client.describe_configs([resource]).values()
    return set(future.result(timeout=30))


def test_the_reference_is_the_server_s_own():
    assert (ROOT / "docs/reference/configuration.md").read_text() == reference()[0]


# Settings of consumers.
CLIENT_PROPERTIES |= {
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "max.poll.interval.ms",
}
# Settings of producers.
CLIENT_PROPERTIES |= {"connections.max.idle.ms", "linger.ms", "metadata.max.age.ms"}
CLIENT_PROPERTIES |= {"batch.size", "buffer.memory", "max.request.size"}
# Of clients in racks.
CLIENT_PROPERTIES |= {"client.rack", "partitioner.rack.aware"}
# Of moving applications to another cluster.
CLIENT_PROPERTIES |= {"application.id", "bootstrap.servers"}
# Of logins with tokens.
CLIENT_PROPERTIES |= {
    "aws.credentials.endpoint",
    "aws.credentials.service",
    "aws.region",
    "https.ca.location",
}
CLIENT_PROPERTIES |= {"sasl.login.callback.handler.class", "sasl.mechanism"}
CLIENT_PROPERTIES |= {
    f"sasl.oauthbearer.{key}"
    for key in (
        "client.credentials.client.id",
        "client.credentials.client.secret",
        "client.id",
        "client.secret",
        "extensions",
        "header.urlencode",
        "scope",
        "token.endpoint.url",
    )
}
CLIENT_PROPERTIES |= {
    f"oauth.{key}"
    for key in (
        "audience",
        "client.id",
        "client.secret",
        "scope",
        "ssl.truststore.location",
        "ssl.truststore.type",
        "token.endpoint.uri",
    )
}
# Of clients of the schema registry.
CLIENT_PROPERTIES |= {"normalize.schemas", "use.latest.version"}
CLIENT_PROPERTIES |= {"basic.auth.user.info", "bearer.auth.credentials.source"}
CLIENT_PROPERTIES |= {"ssl.certificate.location", "ssl.key.location"}
# A setting of consumers over HTTP.
CLIENT_PROPERTIES |= {"auto.commit.enable"}
# A setting of classic consumers.
CLIENT_PROPERTIES |= {"session.timeout.ms"}
# A setting of all clients.
CLIENT_PROPERTIES |= {"metadata.recovery.strategy", "metadata.cluster.check.enable"}
# Of client metrics: a setting of clients, and a key of subscriptions.
CLIENT_PROPERTIES |= {"enable.metrics.push", "interval.ms"}
CLIENT_PROPERTIES |= {"sasl.kerberos.keytab", "sasl.kerberos.principal"}
# The reference names these to say that they are no settings here.
KAFKA_ONLY = {"authorizer.class.name", "controller.quorum.voters", "security.inter.broker.protocol"}
KAFKA_ONLY |= {
    "delegation.token.expiry.check.interval.ms",
    "client.quota.callback.class",
    "control.plane.listener.name",
    "inter.broker.listener.name",
    "log.cleaner.enable",
    "log.message.timestamp.difference.max.ms",
    "max.connection.creation.rate",
    "quota.consumer.default",
    "quota.producer.default",
    "remote.log.storage.system.enable",
    "transaction.state.log.min.isr",
    "cordoned.log.dirs",
    "log.cleaner.io.max.bytes.per.second",
    "principal.builder.class",
    "queued.max.request.bytes",
    "group.share.assignors",
}
# The feature's name in ApiVersions, and a topic key that is described only where it is set.
UNLISTED = {"chronik.version", "internal.segment.bytes"}
# Kafka's features.
UNLISTED |= {"group.version", "metadata.version", "transaction.version"}
# The keys of groups, and the keys of brokers that exist only as dynamic values.
UNLISTED |= {
    "auto.balance.bytes.per.second",
    "auto.balance.interval.ms",
    "auto.balance.paused",
    "auto.balance.tolerance.bytes",
    "clock.accepted.time",
    "consumer.assignment.interval.ms",
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
}
# The topic keys of the schema registry, which are described only where they are set.
UNLISTED |= {
    "confluent.key.schema.validation",
    "confluent.key.subject.name.strategy",
    "confluent.schema.validation.context.name",
    "confluent.value.schema.validation",
    "confluent.value.subject.name.strategy",
    "schema.registry.enable",
}
# Likewise the topic keys for racks.
UNLISTED |= {"preferred.leader.rack", "replication.path"}
# And those for tables.
UNLISTED |= {"iceberg.mode", "iceberg.retention.ms", "iceberg.target.lag.ms"}
# The keys and features of share groups and streams groups.
UNLISTED |= {
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.copy.record.enable",
    "errors.deadletterqueue.group.enable",
    "errors.deadletterqueue.require.read.enable",
    "errors.deadletterqueue.topic.name",
    "errors.deadletterqueue.topic.name.prefix",
    "share.assignment.interval.ms",
    "share.auto.offset.reset",
    "share.delivery.count.limit",
    "share.delivery.delay.ms",
    "share.delivery.time.header",
    "share.heartbeat.interval.ms",
    "share.isolation.level",
    "share.ordering",
    "share.partition.max.record.locks",
    "share.record.lock.duration.ms",
    "share.renew.acknowledge.enable",
    "share.retention.extension.ms",
    "share.retry.backoff.max.ms",
    "share.retry.backoff.ms",
    "share.session.timeout.ms",
    "share.version",
    "streams.acceptable.recovery.lag",
    "streams.assignment.interval.ms",
    "streams.assignor.name",
    "streams.heartbeat.interval.ms",
    "streams.initial.rebalance.delay.ms",
    "streams.num.standby.replicas",
    "streams.num.warmup.replicas",
    "streams.rack.aware.assignment.tags",
    "streams.session.timeout.ms",
    "streams.task.offset.interval.ms",
    "streams.version",
    "undo.enable",
    "write.caching",
}


def test_settings_that_are_named_exist(broker):
    known = set(reference()[1]) | topic_settings(broker) | CLIENT_PROPERTIES | KAFKA_ONLY | UNLISTED
    for page in PAGES:
        named = set()
        for code in re.findall(r"`([^`\n]+)`", page.read_text()):
            match = re.fullmatch(r"([a-z]+(?:\.[a-z]+)+)(?: ?= ?\S+)?", code)
            if match and not (page.parent / match[1]).exists() and not is_file(match[1]):
                named.add(match[1])
        if page.name in ("kubernetes.md", "CHANGELOG.md"):
            named -= chart_values()
        assert named <= known, f"{page.name} names {sorted(named - known)}"


def chart_values():
    values = yaml.safe_load((ROOT / "deploy/helm/chronik/values.yaml").read_text())

    def names(table, prefix):
        for key, value in table.items():
            yield prefix + key
            if isinstance(value, dict):
                yield from names(value, f"{prefix}{key}.")

    return set(names(values, ""))


def is_file(name):
    return name.endswith(
        (".swift", ".py", ".toml", ".md", ".properties", ".metadata", ".wal", ".json")
    )


def test_the_limits_are_the_defaults():
    settings = reference()[1]
    checked = 0
    for what, limit, keys, _ in manual.rows("docs/reference/limits.md"):
        for key in re.findall(r"`([^`]+)`", keys)[:1]:
            shown = "2147483647" if limit == "no limit" else limit.replace(",", "")
            shown = re.sub(" days?", "d", shown).replace(" minutes", "m")
            shown = shown.replace(" bytes", "").replace(" ", "")
            assert shown == settings[key], f"{what}: {key} is {settings[key]}"
            checked += 1
    assert checked > 30


def test_the_page_of_limits_leads_with_twenty_and_has_each_setting_once():
    page = "docs/reference/limits.md"
    rows, leading = manual.rows(page), manual.rows(page, "The limits that users meet")
    assert len(leading) == 20 and rows[:20] == leading
    keys = [key for row in rows for key in re.findall(r"`([^`]+)`", row[2])[:1]]
    assert sorted(keys) == sorted(set(keys))


@pytest.fixture(scope="module")
def variables():
    variables = {f"CHRONIK_{key.upper().replace('.', '_')}" for key in reference()[1]}
    for source in [
        path for folder in ("Tests", "Sources", "Tools") for path in (ROOT / folder).rglob("*")
    ]:
        if source.suffix in (".py", ".swift") and source != pathlib.Path(__file__).resolve():
            variables |= set(re.findall(r"CHRONIK_[A-Z_]+", source.read_text()))
    return variables


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_make_targets_and_variables_that_are_named_exist(page, variables):
    text = page.read_text()
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.M))
    assert set(re.findall(r"(?:`|^)make ([a-z-]+)", text, re.M)) <= targets
    assert set(re.findall(r"`(CHRONIK_[A-Z_]+)`", text)) <= variables


# MARK: The protocol


def api_versions(broker):
    """Asks in version 0, by hand: what clients think of it does not matter here."""
    client = b"docs"
    request = struct.pack(">hhih", 18, 0, 7, len(client)) + client
    with socket.create_connection(("127.0.0.1", broker.port), timeout=30) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        stream = connection.makefile("rb")
        (length,) = struct.unpack(">i", stream.read(4))
        answer = stream.read(length)
    correlation, error, count = struct.unpack_from(">ihi", answer)
    assert (correlation, error) == (7, 0)
    return [struct.unpack_from(">hhh", answer, 10 + 6 * place) for place in range(count)]


def test_the_table_of_apis_is_what_the_broker_answers(broker):
    source = (ROOT / "Sources/Kafka/RecordMessages/Generated/APIKey.swift").read_text()
    names = {int(n): name for name, n in re.findall(r"case (\w+) = (\d+)", source)}
    shown = []
    for key, name, versions in manual.rows("docs/reference/protocol.md", "APIs"):
        assert name[0].lower() + name[1:] == names[int(key)]
        low, _, high = versions.partition("–")
        shown.append((int(key), int(low), int(high or low)))
    # Produce is named from 0 on, as the page says below.
    assert shown[0] == (0, 3, 13)
    # Those of telemetry need a subscription: Tests/Cluster/test_client_metrics.py.
    shown = [api for api in shown if api[0] not in (71, 72)]
    assert [(0, 0, 13), *shown[1:]] == sorted(api_versions(broker))


# MARK: Files


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_links_lead_to_files(page):
    # A Kerberos rule in a code span looks like a link.
    text = re.sub(r"`RULE:[^`]+`", "", page.read_text())
    for target in re.findall(r"\]\(([^)\s]+)\)", text):
        if re.match(r"[a-z]+:", target):
            continue
        path, _, anchor = target.partition("#")
        linked = page.parent / path if path else page
        assert linked.exists(), f"{page.name} links to {target}"
        if anchor:
            headings = re.findall(r"^#+ (.+)$", linked.read_text(), re.M)
            plain = [re.sub(r"[^\w\- ]", "", heading) for heading in headings]
            anchors = [heading.lower().replace(" ", "-") for heading in plain]
            assert anchor in anchors, f"{page.name} links to {target}"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_paths_that_are_named_exist(page):
    """Those in code spans that begin with a folder of the repository, or are a file of it."""
    folders = ("Sources", "Tools", "Tests", "docs")
    for code in re.findall(r"`([^`\n]+)`", page.read_text()):
        if not re.fullmatch(r"[\w.+/-]+", code):
            continue
        is_path = code.split("/")[0] in folders or re.fullmatch(r"[\w/+]+\.(swift|md|py)", code)
        if is_path:
            places = [ROOT / code, page.parent / code]
            assert any(place.exists() for place in places), f"{page.name} names {code}"
