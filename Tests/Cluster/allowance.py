"""Bounds a background load by the steps of its test, so that a slow machine does no more work."""

import contextlib
import threading

from sizes import sized

# A load that has begun its third operation has sent two, the second of them a moment ago.
UNDER_WAY = 3
# A load that its client blocks must not hold up a fault.
RESUME_SECONDS = 0.5
# About three seconds of a producer's load.
STEADY_STEPS = 30
active = set()


class Allowance:
    """How many operations a load may begin: `ahead` at first, and as many again at each step.

    A step is a wait for the load's progress, or a fault. The load's thread enters the allowance
    for as long as it runs.
    """

    def __init__(self, ahead):
        self.ahead = self.limit = ahead * sized(1, full=100)
        self.used = 0
        # Beyond the limit, and only within `steady_loads`.
        self.extra = 0
        self.changed = threading.Condition()

    def __enter__(self):
        active.add(self)
        return self

    def __exit__(self, *_):
        active.discard(self)

    def take(self, seconds=0.1):
        """Whether the load may begin one more operation; waits so long for a grant."""
        with self.changed:
            if not self.changed.wait_for(lambda: self.used < self.limit + self.extra, seconds):
                return False
            self.used += 1
            self.changed.notify_all()
            return True

    def grant(self, count=0):
        """Allows `count` operations from now on, and `ahead` beyond them."""
        with self.changed:
            self.limit = max(self.limit, self.used + count + self.ahead)
            self.changed.notify_all()

    @contextlib.contextmanager
    def extended(self):
        """Allows `STEADY_STEPS` more, and takes back what is left of them at the end."""
        with self.changed:
            self.extra += STEADY_STEPS * self.ahead
            self.changed.notify_all()
        try:
            yield
        finally:
            with self.changed:
                self.extra -= STEADY_STEPS * self.ahead

    def wait_used(self, count):
        with self.changed:
            self.changed.wait_for(lambda: self.used >= min(count, self.limit), RESUME_SECONDS)


def resume_loads():
    """Comes before a fault or a move: grants each load a step, and returns once it is under way."""
    loads = list(active)
    idle = {one: one.used for one in loads if one.used >= one.limit}
    for one in loads:
        one.grant()
    for one, used in idle.items():
        one.wait_used(used + UNDER_WAY)


@contextlib.contextmanager
def steady_loads():
    """Keeps the loads running through what outlasts a step: a planned stop, a start or a move."""
    resume_loads()
    with contextlib.ExitStack() as stack:
        for one in list(active):
            stack.enter_context(one.extended())
        yield
