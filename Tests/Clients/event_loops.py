"""How many event loops a test's servers run: the same for one seed, test and server."""

import contextlib
import dataclasses
import os
import random

from sizes import sized

# The server's own variable, so a test's `--set event.loops=N` wins over it.
VARIABLE = "CHRONIK_EVENT_LOOPS"
# Loops beyond the cores cost the tests time, so many servers run one.
COUNTS = sized((1, 1, 1, 1, 2, 3), full=(1, 1, 1, 2, 3, 4))


@dataclasses.dataclass
class Scope:
    """A test, or a file whose tests share servers."""

    name: str
    pinned: int | None = None
    chosen: dict = dataclasses.field(default_factory=dict)


scopes = [Scope("session")]


@contextlib.contextmanager
def scope(name, pinned):
    scopes.append(Scope(name, pinned))
    yield
    scopes.pop()


def environment(server):
    """What gives this server its number of loops."""
    current = scopes[-1]
    seed = f"{os.environ.get('CHRONIK_SEED')} {current.name} {server}"
    drawn = random.Random(seed).choice(COUNTS)
    current.chosen[server] = str(current.pinned or os.environ.get(VARIABLE) or drawn)
    return {VARIABLE: current.chosen[server]}


def summary():
    return "\n".join(f"{server} of {each.name}: {VARIABLE}={count}"
                     for each in scopes for server, count in each.chosen.items())
