# SPDX-License-Identifier: MIT
"""A node acts on its log's committed entries, not on replaced ones, and in bounded memory."""
import contextlib
import os
import re
import subprocess

import pytest

from cluster import PLAIN, close_of_gone, until_done, write_until_done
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
    old.write(".leader", old.name)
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


@pytest.mark.long
def test_an_overwritten_configuration_is_dropped(cluster):
    """One append replaces the uncommitted removal of a member by another removal, at the same index."""
    old, *others = (cluster.add() for _ in range(3))
    disks = [FaultyDisk(node, "log/") for node in others]
    cluster.start_all()
    stays, leaves = cluster.add(), cluster.add()
    for node in stays, leaves:
        node.start(join=old.address, options=["-nonvoter"])
        node.hear("is a member now")
    old.wait_level()
    old.write("lock", "")
    cluster.wait_equal()
    old.write(".leader", old.name)
    stays.stop()
    leaves.stop()
    with contextlib.ExitStack() as stack:
        for disk in disks:
            stack.enter_context(disk.stall())
        # Enough entries before the removal that the next leader's log is still shorter.
        for argv in [["flock", "-s", "lock", "true"]] * 12 + [["rm", f".raft/members/{stays.name}"]]:
            last = int(old.status()["last_index"])
            program = subprocess.Popen(argv, cwd=old.mount, stderr=subprocess.DEVNULL)
            stack.callback(program.wait)
            old.wait("the append", lambda s: match(s, old) > last)
            for disk in disks:
                disk.wait_stalled()
        index = int(old.wait("the removal", lambda s: f"member.{stays.name}" not in s)["last_index"])
        program.kill()
        program.wait()  # or the node would send the removal again
        old.pause()
        stack.callback(old.resume)
        for node, disk in zip(others, disks):
            node.kill()
            disk.remove("stall")
        for node in others:
            node.restart()
        for node in others:
            write_until_done(node, "key", "value")
        while (last := max(int(node.status()["last_index"]) for node in others)) < index - 1:
            os.mkdir(others[0].path(f"padding{last}"))
        os.unlink(others[0].path(f".raft/members/{leaves.name}"))
    for _ in range(12):  # more than the entry cache holds
        write_until_done(old, "large", "x" * MIB)
    until_done(lambda: old.write(".leader", old.name))
    stays.restart()
    assert until_done(lambda: stays.read("key")) == "value"


def heap_bytes(node):
    with open(f"/proc/{node.process.pid}/status") as f:
        return int(re.search(r"RssAnon:\s*(\d+) kB", f.read())[1]) * 1024


@pytest.mark.long
def test_a_stalled_store_leaves_its_backlog_on_disk(cluster):
    """The follower soon applies nothing more, but goes on acknowledging."""
    leader, slow = cluster.add(), cluster.add()
    disk = FaultyDisk(slow, "store.db")
    slow.program = PLAIN  # a sanitizer keeps freed memory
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
