"""What fills a node, on small disks of its own whose every byte is known."""

import pathlib

from browser import inspect
from cluster import eventually, stand_alone
from command import Chronik
from console_api import Caller
from test_queue_retention import ORDERED, SETTINGS, SHORT, Queues, large_jobs
from tiering import MIB


def test_the_parts_of_a_disk_are_named_and_add_up(cluster_factory, needs_namespace, browser):
    settings = [*SETTINGS, "wal.total.bytes=4MiB", "wal.file.bytes=512KiB"]
    options = [word for one in [*settings, "log.segment.bytes=1MiB"] for word in ("--set", one)]
    cluster = stand_alone(cluster_factory(count=1, options=options))
    node = cluster.node(1)
    node.data_dir.mkdir(parents=True)
    script = """mount -t tmpfs -o size=80m none "$0" && mkdir "$0/wal" &&
        mount -t tmpfs -o size=32m none "$0/wal" && exec "$@" """
    node.wrapper = ["unshare", "--mount", "sh", "-c", script, str(node.data_dir)]
    queues = Queues(cluster.start())
    chronik = Chronik(CHRONIK_BROKERS=node.address, CHRONIK_ADMIN=node.admin_address)

    queues.create("jobs", SHORT, ORDERED)
    queues.add("jobs", large_jobs(12))
    # The last topic pushes the others' records out of the write-ahead log.
    for topic, mebibytes in [("drafts", 5), ("orders", 8), ("clicks", 16)]:
        queues.create_topic(topic, {})
        # One batch each, since a batch that is deleted in part still counts as records.
        for job in large_jobs(4 * mebibytes):
            queues.add(topic, [job])
    chronik.run("topic", "delete", "drafts", "--yes")
    chronik.run("topic", "truncate", "orders", "--before-offset", 8, "--yes")
    disk = pathlib.Path(f"/proc/{node.process.pid}/root{node.data_dir}")
    (disk / "backup.tar").write_bytes(bytes(6 * MIB))
    entry = disk / "quarantine/0001"
    entry.mkdir(parents=True)
    (entry / "segment").write_bytes(bytes(2 * MIB))
    (entry / "second-name").hardlink_to(entry / "segment")

    def mebibytes(parts, *names):
        return [round(parts[name] / MIB) for name in names]

    usage = Caller(node.admin_address).get("usage")["nodes"][0]["usage"]
    data, wal = usage["disks"]
    assert (data["total_bytes"], wal["path"]) == (80 * MIB, f"{node.data_dir}/wal")
    assert all(sum(one["parts"].values()) == one["used_bytes"] for one in usage["disks"])
    assert mebibytes(data["parts"], "quarantine", "wal") == [2, 0] and wal["parts"]["wal"] >= MIB
    assert [
        (one["name"], one["deleted"], *mebibytes(one["parts"], "records", "undo", "held_jobs"))
        for one in usage["topics"][1:4]
    ] == [("orders", False, 6, 2, 0), ("drafts", True, 0, 5, 0), ("jobs", False, 0, 0, 3)]

    def measured():
        return chronik.json("cluster", "usage", 1, "--limit", 1)["nodes"][0]["usage"]

    eventually(lambda: mebibytes(measured()["disks"][0]["parts"], "other") == [6], "no file grows")
    usage = measured()
    [largest], parts = usage["topics"], usage["disks"][0]["parts"]
    assert largest["bytes"] + usage["unlisted_bytes"] == sum(map(parts.get, largest["parts"]))
    text = chronik.run("cluster", "usage", 1, "--limit", 3).stdout
    assert all(word in text for word in ["HELD-JOBS", "drafts (deleted)", "(other topics)"])
    assert 45 <= chronik.json("cluster", "members")[0]["disk"] <= 65
    assert "no node 7" in chronik.run("cluster", "usage", 7, code=1).stderr

    browser.open(node.admin_address, "nodes")
    browser.click("Node 1")
    browser.wait("of 80 MiB used", "of 32 MiB used", "Quarantine2 MiB", "drafts Deleted")
    inspect(browser, "node-disk")
    browser.fill("Search topics", "JOB")
    browser.wait_column("topics", "Held jobs", ["3 MiB"])
    assert browser.errors() == []
