"""What all Python tests share."""

import os
import pathlib
import shlex
import shutil
import subprocess
import uuid

import pytest

import event_loops
import s3_servers
from ports import free_port
from s3_proxy import FaultProxy

COMMIT_SEED = pathlib.Path(__file__).resolve().parents[1] / "scripts/commit-seed"

# Set before the workers start, which inherit it: they must all collect the same tests, and some
# tests have their seed in their name.
if not os.environ.get("COMMIT_SEED"):
    os.environ["COMMIT_SEED"] = subprocess.check_output([COMMIT_SEED], text=True).strip()
os.environ.setdefault("CHRONIK_SEED", os.environ["COMMIT_SEED"])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if not report.failed:
        return
    names = ("COMMIT_SEED", "CHRONIK_SEED", "TEST_SIZE", "CHRONIK_SERVER")
    variables = " ".join(f"{name}={os.environ[name]}" for name in names if name in os.environ)
    # A parallel run appends the test's group to its id.
    test = shlex.quote(f"{item.nodeid.partition('::')[0]}::{item.name}")
    report.sections.append(("repeat it with", f"{variables} .venv/bin/python -m pytest {test}"))
    if summary := event_loops.summary():
        report.sections.append(("event loops", summary))


def loops_of(node):
    marker = node.get_closest_marker("event_loops")
    # The bounds on time are those of one loop.
    default = 1 if node.get_closest_marker("timing") else None
    return event_loops.scope(node.name, marker.args[0] if marker else default)


@pytest.fixture(scope="module", autouse=True)
def loops_of_shared_servers(request):
    with loops_of(request.node):
        yield


@pytest.fixture(autouse=True)
def loops_of_own_servers(request):
    with loops_of(request.node):
        yield


@pytest.fixture(scope="session")
def s3_endpoint(tmp_path_factory):
    """An S3 server on loopback: moto, unless CHRONIK_S3_SERVER is seaweedfs or minio."""
    kind = os.environ.get("CHRONIK_S3_SERVER", "moto")
    directory = tmp_path_factory.mktemp(kind)
    with s3_servers.running(kind, directory, free_port) as endpoint:
        yield endpoint
    shutil.rmtree(directory)


@pytest.fixture
def bucket(s3_endpoint):
    return s3_servers.Bucket(s3_endpoint, f"test-{uuid.uuid4().hex}")


@pytest.fixture
def s3_proxy(s3_endpoint):
    """Nodes reach their bucket through it with `bucket.options(s3_proxy.endpoint)`."""
    proxy = FaultProxy(s3_endpoint)
    yield proxy
    proxy.close()
