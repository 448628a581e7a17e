# SPDX-License-Identifier: MIT
"""A node applies from its log what its store lacks: only committed entries, in bounded memory."""
import contextlib
import os
import re
import subprocess

from cluster import close_of_gone, write_until_done
from disks import MIB
from faults import FaultyDisk
from snapshots import match


def test_an_overwritten_entry_is_not_applied(cluster):
    """
    The leader dies with two uncommitted entries, of which the others have the first. When it returns,
    one append replaces the second and commits both, while its disk still has the old second one.
    """
    old, *others = (cluster.add() for _ in range(3))
    disks = [FaultyDisk(node, "log/") for node in others]
    cluster.start_all()
    old.wait_level()
    for key in "first", "second":
        old.write(key, "committed")
    cluster.wait_equal()
    assert cluster.leader() is old
    with contextlib.ExitStack() as stack:
        fds = [os.open(old.path(key), os.O_WRONLY) for key in ("first", "second")]
        for fd in fds:
            stack.callback(close_of_gone, fd)
        for disk in disks:
            stack.enter_context(disk.stall())
        for fd in fds:
            last = int(old.status()["last_index"])
            writer = subprocess.Popen(["echo", "uncommitted"], stdout=fd, stderr=subprocess.DEVNULL)
            stack.callback(writer.wait)
            old.wait("the append", lambda s: match(s, old) > last)
            for disk in disks:
                disk.wait_stalled()  # later entries stay in memory
        for node in cluster.nodes:
            node.kill()
    for node in others:
        node.restart()
    write_until_done(others[0], "third", "value")
    old.restart()
    assert [node.read("second") for node in cluster.nodes] == ["committed"] * 3
    cluster.wait_equal()


def heap_bytes(node):
    with open(f"/proc/{node.process.pid}/status") as f:
        return int(re.search(r"RssAnon:\s*(\d+) kB", f.read())[1]) * 1024


def test_a_stalled_store_leaves_its_backlog_on_disk(cluster):
    """The follower soon applies nothing more, but goes on acknowledging."""
    leader, slow = cluster.add(), cluster.add()
    disk = FaultyDisk(slow, "store.db")
    cluster.start_all()
    piece = os.urandom(MIB)
    with disk.stall():
        with open(leader.path("large"), "wb") as f:
            for _ in range(160):
                f.write(piece)
        status = slow.status()
        assert int(status["commit_index"]) > int(status["applied_index"]) + 32
        assert heap_bytes(slow) < 72 * MIB
    cluster.wait_equal()
