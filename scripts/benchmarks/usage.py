"""What a contender's processes use during a run, as /proc reports it."""

import contextlib
import os
import re
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.harness import BenchmarkError

SAMPLING_SECONDS = 0.1
BLOCK_BYTES = 512


@dataclass
class Usage:
    processor_seconds: list[float] = field(default_factory=list)
    disk_bytes: list[int] = field(default_factory=list)
    resident_bytes: int | None = None
    idle_percent: float | None = None


def processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def machine_ticks() -> tuple[int, int]:
    """The time in which processors were idle or waited for the disk, and all of their time."""
    ticks = [int(it) for it in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def field_of(pid: int, file: str, name: str) -> int:
    found = re.search(rf"^{name}:\s+(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.M)
    if not found:
        raise ProcessLookupError(f"process {pid} has no {name}")
    return int(found[1])


def resident_bytes(pid: int) -> int:
    return 1024 * field_of(pid, "status", "VmRSS")


def is_running(pid: int) -> bool:
    """False for a zombie too, which has no memory."""
    try:
        resident_bytes(pid)
    except OSError:
        return False
    return True


def open_files(pid: int) -> Iterator[str]:
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            yield str(descriptor.readlink())


def disk_bytes(pids: list[int]) -> list[int]:
    """Direct writes, and pages as they become dirty. Empty for another user's processes."""
    try:
        return [field_of(pid, "io", "write_bytes") for pid in pids]
    except PermissionError:
        return []


def counters(pids: list[int]) -> Usage:
    try:
        resident = sum(map(resident_bytes, pids)) if pids else None
        return Usage([processor_seconds(pid) for pid in pids], disk_bytes(pids), resident)
    except OSError as error:
        raise BenchmarkError(f"one of the processes {pids} has ended: {error}") from error


def stop_metered(processes: list[subprocess.Popen[bytes]]) -> Usage:
    """Stops our own child processes cleanly; returns what they use until they have ended."""
    before, usage = counters([it.pid for it in processes]), Usage()
    for process in processes:
        process.terminate()
    for index, process in enumerate(processes):
        _, status, total = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        seconds = total.ru_utime + total.ru_stime
        usage.processor_seconds.append(seconds - before.processor_seconds[index])
        usage.disk_bytes.append(total.ru_oublock * BLOCK_BYTES - before.disk_bytes[index])
    if failed := [it.returncode for it in processes if it.returncode]:
        raise BenchmarkError(f"a node did not stop cleanly: it ended with status {failed[0]}")
    return usage


@contextlib.contextmanager
def metered(pids: list[int]) -> Iterator[Usage]:
    """Yields a value that holds, after the block, what the processes used during it."""
    usage, before, ended = Usage(), counters(pids), threading.Event()
    sizes, (idle_before, ticks_before) = [], machine_ticks()

    def sample_memory() -> None:
        # The counters after the block report a process that has ended.
        with contextlib.suppress(OSError):
            while not ended.wait(SAMPLING_SECONDS):
                sizes.append(sum(map(resident_bytes, pids)))

    sampler = threading.Thread(target=sample_memory)
    sampler.start()
    try:
        yield usage
    finally:
        ended.set()
        sampler.join()
    after, (idle, ticks) = counters(pids), machine_ticks()
    usage.idle_percent = 100 * (idle - idle_before) / max(1, ticks - ticks_before)
    seconds = zip(after.processor_seconds, before.processor_seconds, strict=True)
    usage.processor_seconds = [now - then for now, then in seconds]
    written = zip(after.disk_bytes, before.disk_bytes, strict=True)
    usage.disk_bytes = [now - then for now, then in written]
    if after.resident_bytes is not None:
        usage.resident_bytes = max([after.resident_bytes, *sizes])
