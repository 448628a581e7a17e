# SPDX-License-Identifier: MIT
"""A list of members that cannot be read from store.db is never taken for an empty one."""
import contextlib
import os
import sqlite3

import pytest

from cluster import until_done, write_until_done
from corruption import flip, incarnation, scrub
from faults import FaultyDisk
from snapshots import first_index

PAGE = 4096


def config_offset(node):
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/store.db?immutable=1", uri=True)) as db:
        ((page,),) = db.execute("SELECT rootpage FROM sqlite_schema WHERE name='config'")
    return (page - 1) * PAGE


def compact_configurations(cluster, node):
    """Until store.db has the only copy: the log is removed a segment at a time."""
    cluster.wait_equal()
    first_segment = min(name for name in os.listdir(f"{node.data}/log") if name.endswith(".seg"))
    last_index = int(node.status()["last_index"])
    for _ in range(1000):
        if first_index(node) > last_index and not os.path.exists(f"{node.data}/log/{first_segment}"):
            return
        node.write("filler", "x" * 500000)
    raise AssertionError("the log is not compacted")


@pytest.mark.long
@pytest.mark.parametrize("log", ["has it", "is compacted"])
def test_its_page_is_corrupt(cluster, log):
    cluster.start(3, ["-o", "snapshot=10"] if log == "is compacted" else [])
    leader = cluster.leader()
    node = cluster.others(leader)[0]
    node.wait_level()  # the last configuration
    node.write("key", "value")
    before = incarnation(node)
    if log == "is compacted":
        compact_configurations(cluster, node)
    node.stop()
    flip(f"{node.data}/store.db", config_offset(node) + PAGE - 100)
    node.restart()
    node.hear("store.db is repaired" if log == "has it" else "quarantined in")
    assert (incarnation(node) == before) == (log == "has it")
    cluster.wait_whole()
    cluster.wait_equal()
    scrub(node)
    leader.kill()
    write_until_done(node, "other", "value")
    assert node.read("key") == "value"


def test_the_only_member_takes_it_from_the_log(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value")
    node.stop()
    flip(f"{node.data}/store.db", config_offset(node) + PAGE - 100)
    node.restart()
    assert until_done(lambda: node.read("key")) == "value"
    node.write(".raft/scrub", "now")
    node.wait("the finding", lambda s: s["scrub_result"] == "corrupt" and "is corrupt" in s["health"])


def test_the_disk_fails_to_read_it_at_start(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "store.db$")
    node.start()
    node.write("key", "value")
    node.stop()
    os.symlink(str(config_offset(node)), f"{disk.switches}/bad-page")
    node.respawn()
    assert node.reap() == 1
    assert any("list of members in store.db cannot be read: Input/output error" in line
               for line in node.lines), node.lines
    disk.remove("bad-page")
    node.restart()
    assert until_done(lambda: node.read("key")) == "value"
