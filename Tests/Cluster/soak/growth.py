"""The verdict on growth: whether a resource still rises once the cluster is warm."""

import collections
import statistics
from typing import NamedTuple

MIB = 1 << 20
WINDOWS = 4
# Caches fill, and logs reach their retention, in this share of a run.
WARM_UP = 1 / 3
# Five for each window, after the warm-up.
FEWEST_SAMPLES = 30
# A rise within the larger of an amount and a share of the first window is noise.
NOISE = {
    "memory": (4 * MIB, 0.05),
    "descriptors": (8, 0.05),
    "files": (30, 0.1),
    "threads": (2, 0),
    "disk": (8 * MIB, 0.1),
    "groups": (50, 0),
}
# Threads that start at their first use, which may come at any time: the most that a node with four
# loops has of each. See docs/internals/threads.md.
LATE_THREADS = collections.Counter({"wal-commits": 3, "standby": 4, "tables": 2})
# The ages of a process, in seconds, at which the memory of a node with restarts is compared.
COMPARED_AGES = range(30, 90)


class Trend(NamedTuple):
    medians: list
    grows: bool


def uncached_descriptors(open_paths, partition_files):
    """All but one per file that partitions have now: those follow reads, up to the file count."""
    return len(open_paths) - len(partition_files.intersection(open_paths))


def counted_threads(names):
    kinds = collections.Counter(name.rstrip("-0123456789") for name in names)
    return (kinds - LATE_THREADS).total()


def is_comparable(kind, process_age):
    """Caches fill for minutes after a start, so an older process has more memory without a leak."""
    return kind != "memory" or int(process_age) in COMPARED_AGES


def window_medians(samples):
    warm = samples[int(len(samples) * WARM_UP) :]
    size = len(warm) // WINDOWS
    return [statistics.median(warm[n * size : (n + 1) * size]) for n in range(WINDOWS)]


def trend(kind, samples):
    """Growth is a rise beyond the noise that no window interrupts, or any of three times that."""
    medians = window_medians(samples)
    amount, share = NOISE[kind]
    noise, rise = max(amount, share * medians[0]), medians[-1] - medians[0]
    is_steady = medians == sorted(medians)
    return Trend(medians, rise > (noise if is_steady else 3 * noise))


def slows_down(totals):
    """Whether a count of finished work rises at less than half its early rate in the end."""
    quarter = len(totals) // 4
    return 2 * (totals[-1] - totals[-1 - quarter]) < totals[quarter] - totals[0]
