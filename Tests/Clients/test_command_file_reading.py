"""How `chronik apply` and `diff` read YAML: its traps, Strimzi's fields, limits and bad input."""

import os
import random
import re

import pytest

from broker import Broker
from command import Chronik
from manifests import topic, write

SECRET = "hunter2"
TOPIC = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {name: t}\n"
USER = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaUser\nmetadata: {name: u}\n"
RULE = USER + "spec:\n  authorization:\n    type: simple\n    acls:\n    - "
SAMPLE = f"""\
# The shop's.
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: orders
  labels: {{strimzi.io/cluster: main}}
spec:
  topicName: 010
  partitions: 3
  config:
    <<: [&week {{retention.ms: 7d, segment.ms: 5}}, {{retention.ms: 1, segment.jitter.ms: 2}}]
    segment.ms: "0100"
    cleanup.policy: [compact, delete]
    min.cleanable.dirty.ratio: 1e-1
status: {{anything: *week}}
---
---
kind: Secret
metadata: {{name: 'no'}}
stringData:
  password: {SECRET}
---
kind: List
items:
- kind: KafkaNodePool
- apiVersion: kafka.strimzi.io/v1
  kind: KafkaUser
  metadata: {{name: no}}
  spec:
    authentication: {{type: tls, validityDays: 9}}
    quotas: {{producerByteRate: 1e3, consumerByteRate: ~}}
    authorization:
      type: simple
      acls:
      - {{resource: {{type: transactionalId, name: é, patternType: prefix}}, operation: Write}}
      - type: deny
        resource: {{type: cluster, name: x}}
        operations: [Read]
        host: !!str ::1
"""
STEPS = [
    ("CN=no", "acl", "deny read on cluster from ::1"),
    ("010", "partitions", "3"),
    ("010", "replicas", "(default)"),
    ("010", "cleanup.policy", "compact,delete"),
    ("010", "min.cleanable.dirty.ratio", "0.1"),
    ("010", "retention.ms", "604800000"),
    ("010", "segment.jitter.ms", "2"),
    ("010", "segment.ms", "100"),
    ("CN=no", "producer_byte_rate", "1000"),
    ("CN=no", "acl", "allow write on transactional-id prefix é"),
]


@pytest.fixture(scope="module")
def chronik(tmp_path_factory):
    settings = ("--set", "authorization.enable=true", "--set", "super.users=User:ANONYMOUS")
    broker = Broker(tmp_path_factory.mktemp("data"), *settings).start()
    chronik = Chronik(CHRONIK_BROKERS=broker.address)
    yield chronik
    exported = chronik.run("export").stdout
    assert (broker.stop(), exported) == (0, "")


def steps(chronik, path):
    found = chronik.json("diff", "-f", path, code=1)
    return [(step["name"], step["field"], step["value"]) for step in found]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_a_file_is_read_however_it_was_saved(chronik, tmp_path, encoding, newline):
    (tmp_path / "a").write_text(SAMPLE, encoding=encoding, newline=newline)
    assert steps(chronik, tmp_path / "a") == STEPS


def test_everything_without_effect_is_named_with_its_line(chronik):
    said = chronik.run("diff", "-f", "-", input=SAMPLE, code=1).stderr
    assert re.findall(r"^note: (\S+ \S+).* \(/dev/stdin:(\d+)\)$", said, re.M) == [
        ("a Secret", "18"),
        ("authentication of", "30"),
        ("metadata.labels has", "6"),
        ("read has", "38"),
        ("spec.authentication.validityDays has", "30"),
        ("spec.authorization.acls.resource.name has", "37"),
        ("spec.config.segment.jitter.ms has", "11"),
        ("status has", "15"),
        ("the kind", "25"),
    ]


LAUGHS = "a0: &a0 [x, x]\n" + "".join(f"a{n}: &a{n} [{f'*a{n - 1},' * 9}]\n" for n in range(1, 20))
TOWER = "a0: &a0 x\n" + "".join(f"a{n}: &a{n} [*a{n - 1}]\n" for n in range(1, 40))
REFUSED = [
    (TOPIC + "spec:\n\tpartitions: 1", 5, "not valid YAML"),
    (TOPIC + "spec:\n  partitions: 1\n  partitions: 2", 6, "repeats that of line 5"),
    (TOPIC + "spec: {partitions: 010}", 4, "octal"),
    (TOPIC + "spec: {partitions: 1e3}", 4, "not a whole number"),
    (TOPIC + "spec: {partitions: 0}", 4, "not a whole number"),
    (TOPIC + "spec: {replicas: 40000}", 4, "not a whole number"),
    (TOPIC + "spec: {partition: 1}", 4, "did you mean partitions?"),
    (TOPIC + "spec:\nconfig: {}", 5, "config is not a known field"),
    (TOPIC.replace("metadata: {", "metadata: {spec: {}, "), 3, "metadata.spec is not a known"),
    (TOPIC + "spec: {password:hunter2}", 4, "spec.password:… is not a known field"),
    (TOPIC.replace("KafkaTopic", "Topic"), 2, "write one of KafkaTopic"),
    (TOPIC + "spec: {topicName: a b}", 4, "is not valid"),
    (TOPIC + "spec: {config: {retention.ms: 0100}}", 4, "octal"),
    (TOPIC + "spec: {config: {retention.ms: 1e3}}", 4, "expected a whole number"),
    (TOPIC + "spec: {config: {retention.ms: null}}", 4, "is missing"),
    (TOPIC + "spec: {config: {preallocate: no}}", 4, "expected true or false"),
    (TOPIC + "spec: {config: {retention.m: 1}}", 4, "did you mean retention.ms?"),
    (TOPIC + "spec: {<<: 1}", 4, "merges only mappings"),
    (TOPIC + "spec: {partitions: {{ count }}}", 4, "template"),
    (TOPIC + "---\n" + TOPIC, 5, "as {}:1 does"),
    (TOPIC.replace("KafkaTopic", "Kafkatopics"), 2, "write one of KafkaTopic"),
    (TOPIC.replace("Topic", "\uff34\uff4f\uff50\uff49\uff43"), 2, "kind is not known"),
    (TOPIC.replace("strimzi", "jikkou"), 1, "apiVersion has an unknown value"),
    (TOPIC.replace("name: t", "name: null"), 3, "metadata.name is missing"),
    ("replicas: 3", 1, "has no kind"),
    (USER + "spec: {quotas: {producerByteRate: 0}}", 4, "above 0"),
    (USER + "spec: {quotas: {requestPercentage: nan}}", 4, "above 0"),
    (RULE + "{resource: {type: topic}, operation: Read}", 8, "name is missing"),
    (RULE + "{resource: {type: cluster}, operations: []}", 8, "either operations or operation"),
    (RULE + "{resource: {type: cluster}, operation: All, operations: [All]}", 8, "either"),
    (RULE + "{resource: {type: cluster}, operation: All, typ: deny}", 8, "did you mean type?"),
    (RULE + "{resource: {type: topic, name: a*}, operation: All, type: deny}", 8, "deny nothing"),
    (USER + f"spec: {{authentication: {{type: scram-sha-512, password: {SECRET}}}}}", 4, "Ref"),
    (f"password: *{SECRET}", 1, "no anchor"),
    (f"password: !{SECRET} x", 1, "tags"),
    (f"password: '{SECRET}", 1, "not valid YAML"),
    (f"a: 1\npassword: {SECRET}\x01", 2, "not valid YAML"),
    (SECRET, 1, "not a mapping"),
    ("a: &a [*a]", 1, "no anchor"),
    ("[" * 1_000_000, 1, "more than 32 deep"),
    (TOWER, 32, "more than 32 deep"),
    (LAUGHS, 8, "exceeds 64MiB"),
    (f"a: &a {'x' * 1_000_000}\nb: [{'*a,' * 70}]", 2, "exceeds 64MiB"),
    (f"a: &a x\nb: [{'*a,' * 100_001}]", 2, "more than 100000 aliases"),
    ("".join(f"%TAG !t{n}! x\n" for n in range(100_000)), 1, "%TAG"),
]


@pytest.mark.parametrize(("text", "line", "reason"), REFUSED, ids=range(len(REFUSED)))
def test_a_bad_file_is_refused_with_line_and_remedy(chronik, tmp_path, text, line, reason):
    (tmp_path / "a.yaml").write_text(write(topic("harmless")))
    (bad := tmp_path / "b.yaml").write_text(text)
    said = chronik.run("apply", "-f", tmp_path, "--yes", code=1, timeout=10).stderr
    assert re.fullmatch(rf"chronik: {re.escape(str(bad))}:{line}: .+\nremedy: .+\n", said), said
    assert reason.format(bad) in said and SECRET not in said


def test_a_folder_gives_each_visible_yaml_file_once(chronik, tmp_path):
    for name in ("a.yaml", "deep/er/b.YML", ".git/c.yaml", "d.yaml.bak"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(write(topic(os.path.basename(name))))
    (tmp_path / "again").symlink_to("deep")
    os.mkfifo(tmp_path / "pipe.yaml")
    assert {name for name, _, _ in steps(chronik, tmp_path)} == {"a.yaml", "b.YML"}
    (tmp_path / "deep/loop").symlink_to("..")
    assert "leads back" in chronik.run("diff", "-f", tmp_path, code=2).stderr


def test_too_much_and_too_little_are_refused(chronik, tmp_path):
    def refusal(path):
        return chronik.run("apply", "-f", path, "--yes", "--prune", "topic=.*", code=1).stderr

    assert "there is no resource" in refusal(tmp_path)
    assert "No such file" in refusal(tmp_path / "absent")
    assert "larger than 32MiB" in refusal("/dev/zero")
    for name in ("a.yaml", "b.yaml"):
        (tmp_path / name).write_text("#" * (17 << 20))
    assert "larger than 32MiB together" in refusal(tmp_path)
    for number in range(50_000):
        os.link(tmp_path / ("a.yaml", "b.yaml")[number % 2], tmp_path / str(number))
    assert "more than 50000 files" in refusal(tmp_path)


def test_mutated_files_give_a_result_or_an_error_and_no_password(chronik):
    pieces = [
        *(bytes([byte]) for byte in b"\t\n\r\0\x1b\xff -:#&*!|>'\"%[]{},?0"),
        b"<<: ",
        b"---\n",
    ]
    codes = set()
    for seed in range(int(os.environ.get("MUTATIONS", 200))):
        generator, text = random.Random(seed), bytearray(SAMPLE.encode())
        for _ in range(generator.randint(1, 3)):
            start, other = (generator.randrange(len(text)) for _ in range(2))
            new = generator.choice([b"", generator.choice(pieces), text[other : other + 20]])
            # A copy of the password could become a name, which a plan shows.
            if SECRET.encode() not in new:
                text[start : start + generator.choice([0, 1, 8])] = new
        done = chronik.run("diff", "-f", "-", input=bytes(text), code=None)
        shown = done.stdout + done.stderr
        assert done.returncode in (1, 2), (seed, shown)
        assert (done.returncode == 2) == (b"chronik: " in done.stderr), (seed, shown)
        assert SECRET.encode() not in shown and b"\x1b" not in shown, (seed, shown)
        codes.add(done.returncode)
    assert codes == {1, 2}
