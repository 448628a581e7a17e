# SPDX-License-Identifier: MIT
"""A disk that fails to read is not corruption: the node says which file, and keeps it."""
import concurrent.futures
import contextlib
import errno
import os
import shutil
import sqlite3

import pytest

from cluster import until_done, write_until_done
from commands import fails_with
from corruption import flip, incarnation
from faults import FaultyDisk
from snapshots import first_index
from waiting import eventually

VALUE = "v7" * 20000


def start(cluster, paths):
    """Three nodes; of the last one's disk, and of nothing of it in memory."""
    nodes = [cluster.add() for _ in range(3)]
    disk = FaultyDisk(nodes[2], paths)
    cluster.start_all()
    nodes[2].write("large", VALUE)
    nodes[2].stop()
    nodes[2].restart()
    cluster.wait_whole()
    assert not os.path.exists(nodes[2].path("absent"))  # a look waits until it has applied its start
    return nodes[2], disk


def check_kept(node, before):
    assert incarnation(node) == before
    assert not os.path.exists(f"{node.data}/corrupt-1")


def test_one_failed_read(cluster):
    """The caller does not even notice."""
    node, disk = start(cluster, "store.db")
    before = incarnation(node)
    disk.make("fail-read")
    assert node.read("large") == VALUE
    node.hear("store.db cannot be read: Input/output error")
    check_kept(node, before)


def test_a_read_that_must_not_wait_ends_early(cluster):
    node, disk = start(cluster, "store.db")
    before = incarnation(node)
    disk.make("early-eof")
    assert node.read("large") == VALUE
    node.write("other", VALUE)
    assert node.read("other") == VALUE
    assert node.status()["health"] == "ok"
    assert not [line for line in node.lines if "corrupt" in line]
    check_kept(node, before)


@pytest.mark.long
@pytest.mark.common_paths  # a forced miss in a cache would read the stalled disk
def test_a_stalled_read_delays_no_other_request(cluster):
    """One file's content has to come from a stalled disk; other requests continue."""
    node, disk = start(cluster, "store.db")
    node.write("hot", "0")
    with disk.stall("stall-read"), concurrent.futures.ThreadPoolExecutor() as pool:
        cold = pool.submit(node.read, "large")
        disk.wait_stalled()
        for i in range(1, 50):
            node.write("hot", str(i))
            assert node.read("hot") == str(i)
            assert node.status()["state"]
        assert not cold.done()
        disk.remove("stall-read")
        assert cold.result() == VALUE


def test_nothing_can_be_read(cluster):
    node, disk = start(cluster, "store.db")
    before = incarnation(node)
    disk.make("unreadable")
    fails_with(errno.EIO, node.read, "large")
    assert "cannot be read" in node.status()["health"]
    disk.remove("unreadable")
    assert node.read("large") == VALUE
    check_kept(node, before)
    cluster.wait_equal()


def test_the_entries_to_apply_cannot_be_read(cluster):
    node, disk = start(cluster, "log/")
    before = incarnation(node)
    node.stop()
    shutil.copy(f"{node.data}/store.db", f"{cluster.top}/synced.db")
    node.restart()
    write_until_done(node, "key", "value")
    for member in cluster.nodes:
        member.stop()
    shutil.copy(f"{cluster.top}/synced.db", f"{node.data}/store.db")  # as after a power failure
    node.restart()
    disk.make("unreadable")
    for other in cluster.nodes[:2]:
        other.restart()
    node.wait("the report", lambda s: "cannot be read" in s["health"] and s["state"] == "follower")
    disk.remove("unreadable")
    assert until_done(lambda: node.read("key")) == "value"
    if "cannot be read" in node.status()["health"]:  # a former leader reports it for a minute
        node.hear("which a member needs, cannot be read back")
    check_kept(node, before)


@pytest.mark.parametrize("what", ["store.db", "log"])
def test_it_cannot_be_read_at_start(cluster, what):
    node, disk = start(cluster, what)
    before = incarnation(node)
    node.kill()
    disk.make("unreadable")
    node.respawn()
    assert node.reap() == 1
    assert any(what in line and "Input/output error" in line for line in node.lines), node.lines
    disk.remove("unreadable")
    node.restart()
    assert node.read("large") == VALUE
    check_kept(node, before)


def test_a_record_that_cannot_be_read_is_not_taken_for_absent(cluster):
    node = cluster.add()
    node.data += "?#%41"  # store.db is also opened by a URI
    node.start()
    node.write("key", "value")
    node.stop()
    os.unlink(f"{node.data}/gaps")
    for name in "gaps", "diverged":
        os.mkdir(f"{node.data}/{name}")  # which read(2) refuses
        node.respawn()
        assert node.reap() == 1
        assert any(f"{node.data}/{name} cannot be read" in line for line in node.lines), node.lines
        os.rmdir(f"{node.data}/{name}")
    os.mkdir(f"{node.data}/scrub")
    node.restart()
    node.hear("scrub completed")
    assert until_done(lambda: node.read("key")) == "value"


@pytest.mark.long
def test_a_snapshot_that_cannot_be_read_is_reported(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "snapshots/")
    node.start()
    node.write(".raft/snapshot", "now")
    (name,) = os.listdir(f"{node.data}/snapshots")
    node.stop()
    disk.make("unreadable")
    node.restart()
    assert not [line for line in node.lines if "delete it" in line]
    disk.remove("unreadable")
    eventually("the snapshot's return", lambda: os.listdir(node.path(".raft/snapshots")))
    node.stop()

    flip(f"{node.data}/snapshots/{name}", 4096 + 100)
    node.restart()
    node.wait("the report", lambda s: s["health"].startswith(
        f"snapshot unreadable: {node.data}/snapshots/{name}: "))
    os.unlink(f"{node.data}/snapshots/{name}")
    node.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
def test_a_needed_snapshot_that_cannot_be_read_is_not_taken_for_absent(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "snapshots/")
    node.start(options=["-o", "snapshot=4"])
    node.stop()
    shutil.copy(f"{node.data}/store.db", f"{cluster.top}/early.db")
    node.restart()
    while first_index(node) < 10 or os.path.exists(f"{node.data}/log/00000001.seg"):
        write_until_done(node, "filler", VALUE * 25)
    node.write("key", "value")
    node.stop()
    shutil.copy(f"{cluster.top}/early.db", f"{node.data}/store.db")  # only a snapshot fills the gap
    disk.make("unreadable")
    node.respawn()
    assert node.reap() == 1
    assert "covers the gap: Input/output error" in node.lines[-2], node.lines
    disk.remove("unreadable")
    node.restart()
    assert until_done(lambda: node.read("key")) == "value"


def flip_inodes(node):
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/store.db?immutable=1", uri=True)) as db:
        (page,) = db.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'inode'").fetchone()
    flip(f"{node.data}/store.db", page * 4096 - 100)


def test_status_answers_although_the_root_cannot_be_read(cluster):
    node = cluster.add()
    node.start(options=["-o", "timeout=1"])
    write_until_done(node, "key", "value")
    node.stop()
    flip_inodes(node)
    node.restart()
    node.wait("the report", lambda s: "store.db is corrupt" in s["health"])
    with pytest.raises(OSError) as refusal:
        node.read("key")
    assert refusal.value.errno in (errno.EUCLEAN, errno.ETIMEDOUT)


def test_status_answers_while_the_root_waits_for_a_repair(cluster):
    node = [cluster.add() for _ in range(3)][2]
    disk = FaultyDisk(node, "snapshots/")
    cluster.start_all(["-o", "timeout=1"])
    write_until_done(node, "key", "value")
    node.stop()
    flip_inodes(node)
    with disk.stall():
        node.restart()
        node.hear("store.db is corrupt: resynchronizing")
        assert "store.db is corrupt" in node.status()["health"]
    node.hear("store.db is repaired")
    assert until_done(lambda: node.read("key")) == "value"
