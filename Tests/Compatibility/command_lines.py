"""Settings and flags. Each recorded line is a call of a program, which is made again."""

import collections
import concurrent.futures
import functools
import os
import pathlib
import re
import subprocess
import tempfile

from broker import ENVIRONMENT, SERVER
from releases import QUICK_BUILD
from sizes import sized

# Under what the settings of a cluster are tried; a tried setting replaces its line.
CLUSTER = {"node.id": "1", "raft.addr": "127.0.0.1:1", "peers": "2@127.0.0.1:2,3@127.0.0.1:3"}
TLS_FILES = ["raft.tls.cert.file", "raft.tls.key.file", "raft.tls.ca.file"]
ADMIN_TLS_FILES = ["admin.tls.cert.file", "admin.tls.key.file"]
LISTENER_FILES = ["ssl.cert.file", "ssl.key.file", "ssl.ca.file"]
FILE_CONTENTS = {
    "raft.secret.file": "0123456789abcdef" * 4,
    "object.store.encryption.key.file": "0123456789abcdef" * 4,
    "bootstrap.user.file": "admin:a password",
}
NODES = "".join(
    f'[[nodes]]\nid = {n}\nkafka_addr = "127.0.0.1:1{n}"\nraft_addr = "127.0.0.1:2{n}"\n'
    f'advertised_kafka_addr = "127.0.0.1:3{n}"\nadvertised_raft_addr = "127.0.0.1:4{n}"\n'
    f'rack = "rack{n}"\n'
    for n in (1, 2, 3)
)
# It follows the memory that the process may use.
DEFAULTS_OF_THE_MACHINE = {"memory.bytes"}
# By a phrase of the reference's column "allowed", values to try besides its bounds and choices.
SAMPLES = {
    "ID@HOST:PORT": ["2@127.0.0.1:4,3@127.0.0.1:5"],
    "[IPV6]:PORT": ["127.0.0.1:7", "[::1]:7", ":7"],
    "or none": ["none"],
    "a directory": ["folder"],
    "a file": ["file"],
    "the letters": ["a-name"],
    "true or false": ["true", "false"],
    "a whole number": ["2"],
    "a size": ["128MiB"],
    "a duration": ["50ms", "2s", "2d", "100"],
    "no limit": ["-1"],
    "NAME://HOST:PORT": ["PLAINTEXT://127.0.0.1:7"],
    "NAME:PROTOCOL": ["PLAINTEXT:PLAINTEXT,OUTER:SASL_SSL"],
    "members' Raft ports": ["127.0.0.1:4,127.0.0.1:5"],
    "IP:N": ["127.0.0.1:5"],
    "a password": ["example"],
    "printable ASCII": ["example"],
    "RULE:": ["DEFAULT", "RULE:^CN=(.*)$/$1/"],
    "TLSv1.2": ["TLSv1.2", "TLSv1.3"],
    "some of SCRAM": ["PLAIN", "SCRAM-SHA-256,SCRAM-SHA-512"],
    "https://": ["https://127.0.0.1:7"],
    "audiences": ["one,two"],
    "a claim": ["email"],
    "principals": ["User:a;User:b"],
    "delete, compact": ["delete", "compact", "compact,delete"],
    "from 0 to 1": ["0.25"],
    "s3://": ["file:///bucket"],
    "a region": ["eu-west-1"],
    "a profile": ["example"],
    "ARN": ["arn:aws:iam::1:role/example"],
    "none, container": ["none"],
    "uniform, range": ["uniform", "range"],
    "host names with": ["one,two", "*"],
    "bytes of text": ["a-name"],
    "name of a listener": ["SSL"],
    "PKCS12": ["PKCS12", "JKS", "PEM"],
    "PEM text": ["-----BEGIN"],
    "TLS_AES": ["TLS_AES_256_GCM_SHA384"],
    "a random text": ["0123456789abcdef" * 4],
    "a name such as": ["kafka"],
    "Krb5LoginModule": [
        "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=file"
        " principal=kafka;"
    ],
    "PlainLoginModule": [
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=example;"
    ],
}
# Other settings bound these.
OWN_SAMPLES = {
    "group.consumer.session.timeout.ms": ["50s"],
    "group.consumer.heartbeat.interval.ms": ["6s"],
    "group.share.session.timeout.ms": ["50s"],
    "group.share.heartbeat.interval.ms": ["6s"],
    "group.share.record.lock.duration.ms": ["20s"],
    "group.streams.session.timeout.ms": ["50s"],
    "group.streams.heartbeat.interval.ms": ["6s"],
}
# As Kafka's files and images give them, and the setting that each becomes.
KAFKA_SETTINGS = [
    ("listeners", "PLAINTEXT://127.0.0.1:7", "listen.addr"),
    ("log.dirs", "/folder", "data.dir"),
    ("log.retention.hours", "2", "log.retention.hours"),
    ("num.partitions", "2", "num.partitions"),
]
NO_FLAG = "--no-such-flag"
# How many recorded calls, each of another setting, share one start of the server.
CALLS_PER_START = sized(16, full=1)


def run(*command, **options):
    options.setdefault("env", ENVIRONMENT)
    return subprocess.run(command, capture_output=True, text=True, timeout=60, **options)


def in_parallel(function, items):
    """The result for each item; nearly all of a call's time is the start of a process."""
    items = list(items)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return dict(zip(items, pool.map(function, items), strict=True))


# Settings: "COMMAND WAY NAME=VALUE -> KEY = RESULT"


def effect(call, key):
    """What `--config-check` shows for a key after a call; None when the call is refused."""
    return shown(checked((call, None if call.endswith(" default") else key)), key)


def shown(output, key):
    if f"\n# {key} is set, and not shown" in output:
        return "a secret"
    found = re.search(rf'\n"?{re.escape(key)}"? = (.*?)  # ', output)
    return found.group(1) if found else None


@functools.cache
def checked(*calls):
    """The output of one `--config-check` with all calls; empty when it is refused.

    Each is a call and the key that it sets. They have the same command and way.
    """
    command, way = calls[0][0].split(" ")[:2]
    given = dict(" ".join(call.split(" ")[2:]).partition("=")[::2] for call, _ in calls)
    pairs = [f"{name}={value}" for name, value in given.items()]
    context = dict(CLUSTER) if command == "cluster" and way != "nodes" else {}
    content = "a-token-of-these-tests"
    for _, key in calls:
        for files in (TLS_FILES, ADMIN_TLS_FILES):
            if key in files:
                context |= dict.fromkeys(files, "./file")
        if key == "raft.tls.listener":
            context |= dict.fromkeys(LISTENER_FILES, "./file")
            context["listen.addr"] = "SSL://127.0.0.1:7"
        content = FILE_CONTENTS.get(key, content)
    for _, key in calls:
        context.pop("peers" if key == "join" else key, None)
    arguments = [word for pair in context.items() for word in ("--set", "=".join(pair))]
    environment = dict(ENVIRONMENT)
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "chronik.toml"
        (file.parent / "file").write_text(content + "\n")
        if way == "set":
            arguments += [word for pair in pairs for word in ("--set", pair)]
        elif way == "flag":
            arguments += pairs
        elif way == "variable":
            environment |= given
        elif way == "file":
            file.write_text("".join(f'{name} = "{value}"\n' for name, value in given.items()))
            arguments += ["--config", file.name]
        elif way == "properties":
            file.with_suffix(".properties").write_text("\n".join(pairs) + "\n")
            arguments += ["--config", "chronik.properties"]
        elif way == "kafka-variable":
            environment |= given | {"CHRONIK_KAFKA_ENV_ENABLE": "true"}
        elif way == "nodes":
            file.write_text(NODES)
            arguments += ["--node-id", "1"]
            environment["CHRONIK_CONFIG"] = file.name
        done = run(SERVER, command, "--config-check", *arguments, env=environment, cwd=folder)
    return done.stdout if done.returncode == 0 else ""


def values_to_try(allowed):
    values = [value for phrase, some in SAMPLES.items() if phrase in allowed for value in some]
    if choices := re.fullmatch(r"(?:one of|only) (.*)|(\w+ or \w+)", allowed):
        values += re.split(", | or ", choices.group(1) or choices.group(2))
    if bounds := re.search(r"(\d\w*) (?:to (\d\w*)|or more)(?:,|$)", allowed):
        values += filter(None, bounds.groups())
    return list(dict.fromkeys(values))


def calls_of_setting(names, allowed):
    """The default, each value by the setting's key, and one value by each other spelling."""
    key = names[0]
    for command in ("standalone", "cluster"):
        values = [
            value
            for value in OWN_SAMPLES.get(key) or values_to_try(allowed)
            if effect(f"{command} set {key}={value}", key) is not None
        ]
        if values:
            break
    assert values, f"no value of {key} is taken"
    default = effect(f"{command} default", key)
    if default is not None and key not in DEFAULTS_OF_THE_MACHINE:
        yield f"{command} default"
    yield from (f"{command} set {key}={value}" for value in values)
    # Not the default, or a spelling that is ignored would pass.
    value = min(values, key=lambda value: effect(f"{command} set {key}={value}", key) == default)
    yield f"{command} flag --{key.replace('.', '-')}={value}"
    yield f"{command} variable CHRONIK_{key.upper().replace('.', '_')}={value}"
    for name in names:
        for way in ["flag"] if name.startswith("--") else ["set", "file"]:
            yield f"{command} {way} {name}={value}"


def record_settings():
    calls = [("cluster variable CHRONIK_USE_METADATA_WAL=true", "metadata.acks")]
    for key in ("listen.addr", "advertised.addr", "raft.addr", "advertised.raft.addr"):
        calls.append(("cluster nodes", key))
    calls += [("start nodes", "broker.rack"), ("start default", "node.id")]
    for name, value, key in KAFKA_SETTINGS:
        variable = f"KAFKA_{name.upper().replace('.', '_')}"
        calls.append((f"standalone properties {name}={value}", key))
        calls.append((f"standalone kafka-variable {variable}={value}", key))
    for row in run(SERVER, "--config-reference").stdout.splitlines():
        cells = [cell.strip() for cell in row.split("|")[1:-1]]
        if len(cells) == 4 and cells[0].startswith("`"):
            names = re.findall(r"`(.+?)`", cells[0])
            calls += [(call, names[0]) for call in calls_of_setting(names, cells[2])]
    results = {(call, key): effect(call, key) for call, key in calls}
    assert None not in results.values(), [call for call in results if results[call] is None]
    return {f"{call} -> {key} = {result}" for (call, key), result in results.items()}


def broken_settings(recorded):
    rounds, seen = collections.defaultdict(list), collections.Counter()
    for line in sorted(recorded):
        call, key, expected = re.fullmatch(r"(.*) -> (\S+) = (.*)", line).groups()
        command, way = call.split(" ")[:2]
        seen[command, way, key] += 1
        rounds[command, way, seen[command, way, key]].append((call, key, expected))
    batches = []
    for (_, way, _), lines in rounds.items():
        count = len(lines) if way == "default" else -(-len(lines) // CALLS_PER_START)
        # Neighbours in the alphabet often bound each other, so they go to different batches.
        batches += [tuple(lines[first::count]) for first in range(count)]
    return set().union(*in_parallel(changes, batches).values())


def changes(lines):
    """Settings may exclude each other, so only a call that fails alone has changed."""
    if len(lines) > 1:
        output = checked(*((call, key) for call, key, _ in lines))
        left = [line for line in lines if shown(output, line[1]) != line[2]]
        return changes(left[::2]) | changes(left[1::2])
    return {
        f"{call} -> {key} = {expected}, but now: {result or 'refused'}"
        for call, key, expected in lines
        if (result := effect(call, key)) != expected
    }


# Flags: "PROGRAM COMMAND [FLAG]"; those of the server's settings are among the settings.


def program(name):
    return SERVER if name == "chronik-server" else QUICK_BUILD / name


@functools.cache
def wrong_call(name, *words):
    return run(program(name), *words, NO_FLAG, NO_FLAG)


def refusal(name, *words, of):
    """The first complaint about the last of these words, as it would read for another word."""
    return wrong_call(name, *words).stderr.splitlines()[0].replace(words[-1], of)


def takes_flag(name, command, flag=None):
    """Whether a command exists and knows a flag. Every call is a wrong one: nothing is started."""
    if name == "kafka-codegen":
        # It takes an unknown flag for a folder; all it can be asked for is its usage.
        return flag in run(program(name)).stderr.replace("[", " ").split()
    if refusal(name, "nonesuch", of=command) in wrong_call(name, command).stderr:
        return False
    if flag is None:
        return True
    done = wrong_call(name, command, flag)
    # One that prints help or a version does so whatever follows it.
    if done.returncode == 0:
        return True
    unknown = refusal(name, command, "--nonesuch" if flag.startswith("--") else "-Z", of=flag)
    return unknown not in done.stderr and f"{flag} is for " not in done.stderr


def flags_in_help(name, command):
    """Every spelling, long or short, of the options that a command's help lists."""
    text = run(program(name), command, "--help").stdout
    text = re.sub(r"Each setting.*?(?=General options:)", "", text, flags=re.S)
    rows = re.findall(r"^  (-[\w-]+(?:, -[\w-]+)*)", text, re.M)
    return {flag for row in rows for flag in row.split(", ")}


def record_flags():
    calls = [("kafka-codegen", "-", "--samples")]
    for name in ("chronik-server", "chronik-bench", "chronik-sim"):
        text = run(program(name), "--help").stdout
        commands = re.findall(r"^  ([a-z-]+) ", text.split("Commands:")[1].split("\n\n")[0], re.M)
        flags = {flag for command in commands for flag in flags_in_help(name, command)}
        calls += [(name, command) for command in commands]
        calls += [(name, command, flag) for command in commands for flag in flags]
    lines = {" ".join(call) for call in calls}
    return lines - broken_flags(lines)


def broken_flags(recorded):
    taken = in_parallel(lambda line: takes_flag(*line.split()), recorded)
    return {line for line in recorded if not taken[line]}
