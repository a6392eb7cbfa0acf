"""Runs `chronik`, the operator's command, without the user's profiles and variables."""

import json
import pathlib
import subprocess

from broker import ENVIRONMENT, SERVER

COMMAND = str(pathlib.Path(SERVER).with_name("chronik"))
ISOLATED = {k: v for k, v in ENVIRONMENT.items() if k != "XDG_CONFIG_HOME"} | {
    # A home that cannot hold a profile, unless a test gives its own.
    "HOME": "/nonexistent",
    # Parsing the system's bundle of authorities costs several times as much as a command.
    "SSL_CERT_FILE": "/dev/null",
}


class Chronik:
    """The command with variables of its own, as in `Chronik(CHRONIK_BROKERS=broker.address)`."""

    def __init__(self, **variables):
        self.environment = ISOLATED | {name: str(value) for name, value in variables.items()}

    def run(self, *words, input="", code=0, timeout=60):
        """The finished process, whose exit code must be `code` unless that is None.

        Its output is bytes if the input is.
        """
        done = subprocess.run(
            [COMMAND, *map(str, words)],
            input=input,
            capture_output=True,
            text=isinstance(input, str),
            env=self.environment,
            timeout=timeout,
        )
        assert code is None or done.returncode == code, (done.returncode, done.stdout, done.stderr)
        return done

    def json(self, *words, **options):
        """The one result of a command, parsed."""
        return json.loads(self.run("--format", "json", *words, **options).stdout)

    def start(self, *words, **options):
        """A process that goes on, with text pipes unless the options of Popen say otherwise."""
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return subprocess.Popen(
            [COMMAND, *map(str, words)], env=self.environment, **(pipes | {"text": True} | options)
        )
