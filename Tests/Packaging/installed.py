"""What a new user does with an installed Chronik."""

import contextlib
import os
import signal
import subprocess

from cluster import eventually
from ports import free_address


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout


def pass_a_first_message(prefix, home):
    with serving(prefix, home) as place:
        run("chronik", "produce", "greetings", input="hello\n", **place)
        assert run("chronik", "consume", "greetings", **place) == "hello\n"


@contextlib.contextmanager
def serving(prefix, home, *options):
    """Runs `chronik dev`, found on the PATH, in an environment that knows nothing of Swift.

    Yields the options with which a command runs in that environment.
    """
    environment = {"PATH": f"{prefix}/bin:/usr/bin:/bin", "HOME": str(home), "TMPDIR": str(home)}
    place = {"env": environment, "cwd": home}
    address = free_address()
    with running(["chronik", "dev", "--port", address.split(":")[1], *options], **place) as dev:
        environment["CHRONIK_BROKERS"] = address

        def serves():
            assert dev.poll() is None
            listing = subprocess.run(["chronik", "topic", "list"], capture_output=True, **place)
            return listing.returncode == 0

        eventually(serves, "chronik dev serves")
        yield place


@contextlib.contextmanager
def running(command, **options):
    """A process that must end cleanly on SIGTERM."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True, **options)
    try:
        yield process
        process.terminate()
        assert process.wait(60) == 0
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
