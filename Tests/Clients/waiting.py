"""Waits for a condition that is costly to check, as one that runs a command is."""

import time

SECONDS = 60


def eventually(condition, what, seconds=SECONDS):
    """Returns the first true result. The condition must stay true, since the pauses grow.

    They double up to a second, so that a wait for one of the node's timers takes few checks.
    """
    deadline, pause = time.monotonic() + seconds, 0.05
    while not (found := condition()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(pause)
        pause = min(2 * pause, 1)
    return found
