# SPDX-License-Identifier: MIT
"""Every request returns, and a killed node's process exits, while others write the same file."""
import errno
import fcntl
import mmap
import os

import pytest

from cluster import until_done
from processes import iterations, processes


def increment(share, offset):
    fd = os.open("counters", os.O_RDWR)
    for i in iterations(share):
        fcntl.lockf(fd, fcntl.LOCK_EX, 8, offset)
        os.pwrite(fd, b"%08d" % (int(os.pread(fd, 8, offset)) + 1), offset)
        fcntl.lockf(fd, fcntl.LOCK_UN, 8, offset)
    return i + 1


def test_sixteen_processes_lock_read_and_write_one_file(three):
    node = three.others(three.leader())[0]
    node.write("counters", "0" * 8192)
    offsets = range(0, 8192, 512)
    with processes(three) as group:
        for offset in offsets:
            group.python(node, increment, 100, offset)
        counts = group.finish()
        content = node.read("counters")
    assert [int(content[offset:offset + 8]) for offset in offsets] == counts


def write_until_the_mount_fails(mapped, seed):
    fd = os.open("shared", os.O_RDWR)
    mapping = mmap.mmap(fd, 0) if mapped else None
    for i in iterations(30):
        offset = (seed + i) % 4 * 4096
        try:
            os.pwrite(fd, b"x" * 100, offset + 50)
            os.pread(fd, 16384, 0)
        except OSError as e:
            assert e.errno in (errno.ENOTCONN, errno.ECONNABORTED, errno.ETIMEDOUT, errno.EROFS)
            break
        if mapping:
            assert mapping[offset + 50] in b".x"  # SIGBUS once the daemon is gone


@pytest.mark.parametrize("mapped", [False, True], ids=["pwrite", "pwrite and mmap"])
def test_a_node_is_killed_while_two_write_one_file(three, mapped):
    three.nodes[0].write("shared", "." * 16384)
    for _ in range(4):
        other = three.leader()
        victim = three.others(other)[0]
        with processes(three) as group:
            for seed in range(3):
                group.python(other, write_until_the_mount_fails, mapped, seed)
            doomed = [group.python(victim, write_until_the_mount_fails, mapped, seed) for seed in range(3)]
            group.wait_done()
            victim.kill()
            for process in doomed:
                process.communicate()
                group.running.remove(process)
            victim.restart()
            group.stop()
            three.wait_whole()
            assert until_done(lambda: victim.read("shared")) == other.read("shared")
