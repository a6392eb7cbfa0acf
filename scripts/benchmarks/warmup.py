"""Loads a broker until it has stopped getting faster, as a JVM does once its code is compiled."""

import statistics
import time
from collections.abc import Callable

from benchmarks.results import Sample

WINDOW = 2
RISE = 1.03
# Shorter passes would take noise for the end of the rise.
MIN_PASS_SECONDS = 10


def speed(samples: list[Sample]) -> float:
    """Records per processor second, which also rises at a fixed rate; or else per second."""
    return statistics.geometric_mean(
        it.records / (sum(it.processor_seconds) or it.seconds) for it in samples
    )


def is_steady(rates: list[float]) -> bool:
    """Whether the last runs are no faster than those before them."""
    if len(rates) < 2 * WINDOW:
        return False
    recent, earlier = rates[-WINDOW:], rates[-2 * WINDOW : -WINDOW]
    return statistics.median(recent) <= RISE * statistics.median(earlier)


def until_steady(run: Callable[[], list[Sample]], max_seconds: float) -> str:
    """`run` gives the broker each load once. The result is a line for the report."""

    def one_pass() -> float:
        samples = run()
        while sum(it.seconds for it in samples) < min(MIN_PASS_SECONDS, max_seconds / 4):
            samples += run()
        return speed(samples)

    began, rates = time.monotonic(), [one_pass()]
    while not is_steady(rates) and time.monotonic() - began < max_seconds:
        rates.append(one_pass())
    verdict = "steady" if is_steady(rates) else "NOT steady"
    listed = "; ".join(f"{rate / rates[-1]:.2f}" for rate in rates)
    return f"{verdict} after {time.monotonic() - began:.0f} s, at relative speeds of {listed}"
