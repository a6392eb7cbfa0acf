"""A pytest plugin: `-p through_bucket` runs the client tests with `replication.path=bucket`.

The fixtures `broker` and `own_broker` then give three nodes in three racks, whose every batch goes
through the store. Tests that start their own servers, or need a single node, are deselected.
"""

import collections
import functools
import time
import unittest.mock

import pytest

from ports import free_address
from zones import BYTES, Zones

FIXTURES = {"broker", "own_broker"}
SETTINGS = {"default.replication.path": "bucket", "replication.bucket.min.bytes": 0}
# The tests that cannot run on a cluster, by reason.
SINGLE_NODE = {
    "It expects one node, or topics with one replica.": [
        "test_a_created_topic_is_listed_and_described",
        "test_a_job_beyond_the_limit_of_a_call_is_whole_on_the_same_node",
        "test_a_node_that_the_health_finds_down_is_not_listed_as_up",
        "test_a_transfer_to_the_leader_changes_nothing_and_to_others_is_refused",
        "test_an_idle_broker_is_small",
        "test_lists_brokers_and_topics",
        "test_partitions_tell_leaders_and_offsets",
        "test_the_node_is_the_only_member",
        "test_values_of_a_group_and_of_a_broker_survive_a_restart",
    ],
    "It expects one node to lead every partition and group, or to count them.": [
        "test_a_compacted_target_keeps_a_keyless_job_until_the_remedy",
        "test_a_group_is_shown_and_changed_only_once_it_has_stopped",
        "test_acks_0_is_answered_with_nothing",
        "test_an_open_transaction_is_named_and_an_aborted_one_is_no_lag",
        "test_batches_get_the_error_of_what_is_wrong_with_them",
        "test_deleted_records_are_no_lag_and_are_logged",
        "test_every_byte_in_and_out_is_counted",
        "test_metrics_are_what_happened",
        "test_metrics_count_open_and_completed_transactions",
        "test_requests_do_not_grow_with_topics_and_groups",
    ],
    "It expects a node without an object store, or without settings.": [
        "test_a_key_that_nobody_set_has_the_default_as_its_source",
        "test_a_node_without_kerberos_does_not_load_the_library",
        "test_no_key_of_a_topic_is_read_only",
        "test_pyiceberg_reads_every_value",
        "test_what_would_break_a_promise_is_refused[remote.storage.enable-true]",
    ],
}

started = []
# By path, since the last report of a test.
replicated = collections.Counter()


class ThreeRacks:
    """Stands in for a `Broker`, and stops and starts as a whole.

    Its admin port and files are those of node 1, and its log is that of all nodes.
    """

    # That of the current test.
    topic = None

    def __init__(self, s3_endpoint, directory, *options):
        self.zones, self.options = Zones(directory, s3_endpoint, SETTINGS), options
        self.first = self.zones.node(1)
        self.admin_address, self.data_dir = self.first.admin_address, self.first.data_dir
        self.addresses = [node.address for node in self.zones.nodes]
        self.variables, self.counted = {}, collections.Counter()
        started.append(self)

    @property
    def address(self):
        """Of the leader of the test's topic, since requests made by hand find no leader."""
        has_topic = self.topic and self.zones.up and (self.topic, 0) in self.known_partitions()
        return (self.zones.wait_leader(self.topic) if has_topic else self.first).address

    def known_partitions(self):
        return {place for node in self.zones.up for place in node.metadata().partitions}

    @property
    def port(self):
        return int(self.address.rpartition(":")[2])

    @property
    def process(self):
        return self.first.process

    @property
    def log(self):
        return "".join(node.log() for node in self.zones.nodes)

    def read_log(self, seconds=0):
        time.sleep(seconds)
        return self.log

    def start(self):
        for node in self.zones.nodes:
            options = list(self.options)
            if node is not self.first and "--schema-registry-addr" in options:
                options[options.index("--schema-registry-addr") + 1] = free_address()
            node.loops |= self.variables
            self.zones.start_node(node, *options)
        self.zones.wait_ready().wait_healthy()
        return self

    def restart(self):
        self.stop()
        return self.start()

    def kill(self):
        self.count()
        self.zones.kill_all()
        self.counted.clear()

    def stop(self):
        self.count()
        assert self.zones.close() and not self.zones.crashes(), self.zones.crashes()
        self.counted.clear()
        return max(abs(node.process.returncode) for node in self.zones.nodes)

    def count(self):
        """Credits the current test with the bytes since the last call."""
        now = collections.Counter()
        for node in self.zones.up:
            for (_, labels), value in node.metrics(BYTES).items():
                now[dict(labels)["path"]] += int(value)
        replicated.update(now - self.counted)
        self.counted = now


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """The files define these fixtures with options of their own, but all call `Broker`."""
    if fixturedef.argname not in FIXTURES:
        return (yield)
    make = functools.partial(ThreeRacks, request.getfixturevalue("s3_endpoint"))
    with unittest.mock.patch.dict(fixturedef.func.__globals__, Broker=make):
        return (yield)


@pytest.fixture(scope="module", autouse=True)
def three_racks_of_a_file():
    """Ends what a fixture has left behind, such as the nodes of a start that failed."""
    yield
    while started:
        zones = started.pop().zones
        zones.kill_all()
        zones.close_proxies()


def pytest_runtest_setup():
    ThreeRacks.topic = None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item):
    ThreeRacks.topic = item.funcargs.get("topic")


def pytest_collection_modifyitems(config, items):
    excluded = {name for names in SINGLE_NODE.values() for name in names}

    def runs(item):
        return FIXTURES & set(item.fixturenames) and not {item.name, item.originalname} & excluded

    config.hook.pytest_deselected(items=[item for item in items if not runs(item)])
    items[:] = filter(runs, items)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(call):
    report = yield
    if call.when == "call":
        for one in started:
            one.count()
        # The report carries the figures from a worker to the process that prints.
        report.replicated = dict(replicated)
        replicated.clear()
    return report


def tally(config):
    """The bytes by path of each test that has passed."""
    passed = config.pluginmanager.get_plugin("terminalreporter").stats.get("passed", [])
    return [collections.Counter(report.replicated) for report in passed]


def pytest_sessionfinish(session):
    """The run proves nothing unless most bytes went through the bucket."""
    total = sum(tally(session.config), collections.Counter())
    if total["bucket"] <= total.total() / 2:
        session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter, config):
    tests = tally(config)
    terminalreporter.line(
        f"{sum('bucket' in one for one in tests)} of {len(tests)} tests that passed on three racks "
        f"sent records through the bucket; bytes by path: {dict(sum(tests, collections.Counter()))}"
    )
