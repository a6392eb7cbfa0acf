"""What a person reads in the plans and results of `chronik`: sentences, without the JSON's tags."""

import re

import pytest

from broker import Broker
from command import Chronik

SECONDS = 60
EFFECT = r"\((?:loses|skips|opens|repeats|differs)\)"
LABEL = r"\b(?:ACT|ACTION|CUT-OVER|DETAIL|DIFFERENCE|EFFECT|KIND|OUTCOME|STATUS|WARNING)\b"
TOPIC = """\
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: {name: files}
spec: {partitions: 2, config: {retention.ms: 60000}}
"""


@pytest.fixture(scope="module")
def tags():
    """Finds a difference's id, except after `--accept`, its effect, and a heading for prose."""
    kinds = "|".join({cell["kind"] for cell in Chronik().json("inventory")})
    return re.compile(rf"(?<!--accept )(?<![\w-])(?:{kinds}):\S+|{EFFECT}|{LABEL}").findall


@pytest.fixture
def start(tmp_path, tags):
    started = []

    def start():
        """A broker, and a function that returns all that a command has printed, free of tags."""
        folder = tmp_path / str(len(started))
        started.append(Broker(folder, "--offsets-topic-num-partitions=1").start())
        chronik = Chronik(CHRONIK_BROKERS=started[-1].address)

        def said(line, **options):
            done = chronik.run(*line.split(), **options)
            text = re.sub(r"\d{4}-\d\d-\d\dT[\d:]+Z", "TIME", done.stderr + done.stdout)
            assert tags(text) == [], text
            return text

        return started[-1], said

    yield start
    for broker in started:
        assert broker.stop() == 0, broker.log


def test_the_tags_of_earlier_releases_are_found(tags):
    earlier = "  records:orders (loses): orders loses up to 6 records\nKIND  DETAIL\nACT  STATUS\n"
    assert tags(earlier) == ["records:orders", "(loses)", "KIND", "DETAIL", "ACT", "STATUS"]


def test_a_deletion_and_its_undo_state_each_fact_once(start):
    _, said = start()
    assert said("topic create orders") == (
        "Created topic orders with 1 partition and a replication factor of 1.\n"
    )
    said("produce orders", input="a\nb\nc\n")
    assert said("group seek billing --topic orders --to-offset 1 --yes").endswith(
        "\nGroup billing is at offset 1 of orders-0, with a lag of 2.\n"
    )
    assert re.sub(r"\d+ B", "SIZE", said("topic delete orders --yes")) == (
        "Delete topic orders, which has 1 partition and SIZE. About 3 records would go."
        " It can be undone for 1 day.\n"
        "  - Group billing would skip up to 2 records.\n"
        "To undo, until TIME: chronik undo topic orders --act 1\n"
        "Deleted topic orders.\n"
    )
    assert said("undo topic orders --yes") == (
        "Bring back topic 'orders', with 1 partition and up to 3 records.\n"
        "  - Its retention of 7 days kept running, so older records may be gone.\n"
        "  - The positions of 1 group return with it.\n"
        "  - No member of group 'billing' reads the topic. A running consumer that assigns its own"
        " partitions, or that has dropped out of its group, may keep and commit its present"
        " position: stop it first.\n"
        "The undo is done.\n"
    )


def test_a_plan_for_several_topics_says_what_each_loses(start):
    _, said = start()
    for topic in ["one", "two"]:
        said(f"produce {topic}", input="a\n")
    losses = "\n  - Topic one loses up to 1 record.\n  - Topic two loses up to 1 record.\n"
    assert losses in said("topic delete one two --dry-run")
    assert losses in said("config set --cluster log.retention.bytes=0 --dry-run")


def test_changes_are_sentences(start):
    _, said = start()
    said("produce orders", input="a\nb\n")
    said("group seek billing --topic orders --to-start --yes")
    for line, sentence in [
        ("topic create orders --if-not-exists", "Topic orders exists already."),
        ("topic truncate orders --all --yes", "Partition orders-0 starts at offset 2 now."),
        ("topic add-partitions orders --total 2 --yes", "Topic orders has 2 partitions now."),
        ("config set -t orders retention.ms=1h -y", "retention.ms is 1 hour now, and was 7 days."),
        ("config set -t orders retention.ms=1h", "retention.ms is 1 hour, as before."),
        (
            "config set -t orders cleanup.policy=compact --dry-run",
            "  - cleanup.policy becomes compact, was delete.",
        ),
        ("undo purge --topic orders --yes", "The purge is done."),
        (
            "group delete-offsets billing --topic orders --yes",
            "Deleted the offset of group billing in orders-0, which was 0.",
        ),
        ("undo group billing --yes", "The undo is done."),
        ("group delete billing --yes", "Deleted group billing."),
        (
            "quota set --user alice request_percentage=5",
            "For user alice, request_percentage is 5.",
        ),
        ("quota unset --user alice", "No quota is set for user alice."),
    ]:
        assert sentence in said(line).splitlines(), line


def test_the_steps_of_files_are_sentences(start):
    _, said = start()
    creation = (
        "Create topic files with 2 partitions, the default replication factor and"
        " retention.ms=60000.\n"
    )
    assert said("diff -f -", input=TOPIC, code=1) == creation
    assert said("apply -f - --yes", input=TOPIC) == (
        f"Change 1 resource, in this order.\n  - {creation}Changed 1 resource.\n"
    )
    assert said("apply -f - --dry-run", input=TOPIC.replace("2,", "3,")) == (
        "Change 1 resource, in this order.\n"
        "  - Raise the partitions of topic files from 2 to 3.\n"
        "    This cannot be undone, and producers will send existing keys to other partitions.\n"
    )


def test_a_link_shows_an_id_only_as_the_option_that_accepts_it(start):
    (source, there), (_, said) = start(), start()
    there("topic create orders")
    said(f"link create move --from {source.address}")
    said(f"link status move --wait {SECONDS}s")
    said("topic create taken")
    there("topic create taken")
    refusal = said("link promote move --yes", code=1)
    assert "\nThese differences stop a cut-over:\n  - Topic taken is not mirrored" in refusal
    assert "This can lose data.\n" in refusal
    assert "\n    A cut-over with --accept topic:taken goes on despite it.\n" in refusal
    done = said("link promote move --accept topic:taken --yes")
    assert "You have accepted these differences:\n  - Topic taken is not mirrored" in done
    assert done.endswith(
        "\nTopic orders is promoted. No transaction was aborted."
        " The topic lacks none of the offsets that the source last reported.\n"
    )
