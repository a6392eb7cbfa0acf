"""A pytest plugin: the processor time of each test, with that of the processes it starts.

It prints the dearest tests at the end; `--dearest N` says how many.
"""

import collections
import contextlib
import os
import pathlib

import pytest

seconds_by_test = collections.Counter()


def seconds_of(pid):
    """Of a process and its descendants, whether they still run or have been waited for."""
    process = pathlib.Path("/proc", str(pid))
    seconds = 0
    # A process or a thread may end while it is read.
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        # utime, stime, cutime and cstime in proc(5).
        ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:15]
        seconds = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
        for thread in (process / "task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                seconds += sum(map(seconds_of, (thread / "children").read_text().split()))
    return seconds


def pytest_addoption(parser):
    parser.addoption("--dearest", type=int, default=5, help="print the N dearest tests")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    item.seconds_before = seconds_of(os.getpid())
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    # The report carries the figure from a worker to the process that prints.
    if call.when == "teardown":
        report.processor_seconds = seconds_of(os.getpid()) - item.seconds_before
    return report


def pytest_runtest_logreport(report):
    if report.when == "teardown":
        seconds_by_test[report.nodeid] += report.processor_seconds


def pytest_terminal_summary(terminalreporter, config):
    if dearest := seconds_by_test.most_common(config.getoption("dearest")):
        terminalreporter.section(f"dearest tests, of {seconds_by_test.total():.0f} processor s")
        for test, seconds in dearest:
            terminalreporter.line(f"{seconds:6.1f} s  {test}")
