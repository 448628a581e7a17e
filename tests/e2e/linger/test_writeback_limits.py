# SPDX-License-Identifier: MIT
"""A failed writeback (src/fuse/file/writeback_errors.h) at a quota, of unseen mappers, and of many files."""
import os
import signal

import pytest

from cluster import PATIENCE_S
from commands import ctl_ok
from dirty_pages import allow_dirty_pages
from failed_writebacks import (MAP, PRELUDE, STORE, UNMAP, USE_WITHOUT_SYNC, fail_writeback, store_and_exit,
                               sync_twice)
from lingering import drain_requests
from restarts import children
from waiting import eventually

pytestmark = pytest.mark.release

MOST_UNSYNCED = 1024

# The close waits for the writeback, and leaves its error unsynced.
ABANDON = f"""
def abandon(name):
    fd = open(name, O_RDWR | O_CREAT | O_EXCL)
    ftruncate(fd, 3)
    page = map_file(fd)
    getxattr('.status', 'trusted.raftfs.refuse')
    {STORE}
    {UNMAP}
    close(fd)
"""


@pytest.fixture
def daemon(cluster):
    """The process ID of a node that has a PID namespace of its own."""
    node = cluster.add()
    node.start_argv = ["unshare", "--pid", "--fork", "--kill-child", *node.argv(),
                       "-o", f"timeout={PATIENCE_S}"]
    node.restart()
    (pid,) = children(node.process.pid)
    yield pid
    os.kill(pid, signal.SIGTERM)
    assert node.reap() == 0


def test_a_writeback_beyond_the_quota(lone, program):
    """A writeback extends no file. But deleted files count once they are written to."""
    allow_dirty_pages(lone)
    ctl_ok(lone, "volume", "create", "v", "--quota", "5")
    volume = lone.path("v")
    hog = program(volume, "fd = open('hog', O_RDWR | O_CREAT | O_EXCL); unlink('hog'); write(fd, b'hog')")
    lone.write("v/f", "old")
    reader, mapper = program(volume, "fd = open('f', O_RDONLY)"), program(volume, f"{MAP}; unlink('f')")
    mapper.do(STORE)
    assert reader("close(dup(fd)), pread(fd, 3, 0), fsync(fd)") == (None, b"old", None)
    assert [mapper("close(fd)"), mapper("msync()"), mapper("msync()")] == ["EIO", "EDQUOT", None]
    eventually("the stored content", lambda: mapper("ctypes.string_at(page, 3)") == b"old")

    hog.do("ftruncate(fd, 0)")
    mapper.do(STORE)
    assert [mapper("msync()"), reader("pread(fd, 3, 0)")] == [None, b"new"]


def test_mappers_in_another_pid_namespace_count_as_one(cluster, daemon, program):
    (node,) = cluster.nodes
    node.wait_level()
    allow_dirty_pages(node)
    node.write("f", "old")

    def sync_in_namespace():
        r = node.shell(f"nsenter --pid --target {daemon} sync f")
        assert r.returncode == 0 or "No space left" in r.stderr, r
        return "ENOSPC" if r.returncode else None

    reader, mapper = program(node.mount, "fd = open('f', O_RDONLY)"), program(node.mount, MAP)
    fail_writeback(node, mapper)
    later = program(node.mount, f"fd = open('f', O_RDWR); {USE_WITHOUT_SYNC}")
    assert sync_in_namespace() is None
    assert sync_twice(later) == ["ENOSPC", None]
    assert reader("pread(fd, 3, 0), close(dup(fd))") == (b"old", None)
    assert [reader("fsync(fd)"), reader("fsync(fd)")] == ["ENOSPC", None]
    assert [mapper("msync()"), mapper("msync()")] == ["ENOSPC", None]

    os.getxattr(node.path(".status"), "trusted.raftfs.refuse")
    store_and_exit(mapper)
    node.hear("so the program may have missed the error")
    assert [sync_in_namespace(), sync_in_namespace()] == ["ENOSPC", None]


def test_the_errors_of_the_latest_files_are_kept(lone, program):
    """That limit does not apply to a mapping that remains."""
    allow_dirty_pages(lone)
    lone.write("f", "old")
    mapper, careless = program(lone.mount, MAP), program(lone.mount, f"exec({PRELUDE + ABANDON!r})")
    fail_writeback(lone, mapper)
    for number in range(MOST_UNSYNCED + 1):
        assert careless(f"abandon('{number}')") == "ENOSPC"
    drain_requests(lone)

    stranger = program(lone.mount)
    for number, error in (0, None), (1, "ENOSPC"), (MOST_UNSYNCED, "ENOSPC"), (2, "ENOSPC"):
        stranger.do(f"fd = open('{number}', O_RDONLY)")
        assert [stranger("fsync(fd)"), stranger("fsync(fd)")] == [error, None], number
    assert [mapper("msync()"), mapper("msync()")] == ["ENOSPC", None]
