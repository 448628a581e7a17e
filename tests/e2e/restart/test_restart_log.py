# SPDX-License-Identifier: MIT
"""A node is silent while it restarts in place, so it must not read its whole log then."""
import fcntl
import glob
import os

import pytest

from costs import MIB, put
from faults import FaultyDisk
from locking import is_free
from restarts import restart_twice


@pytest.mark.long
def test_old_segments_are_not_read(cluster, held):
    other, _, node = (cluster.add() for _ in range(3))
    disk = FaultyDisk(node, "log/00000001.seg")
    cluster.start_all(["-o", "timeout=30,lock_lease=60,history=off"])
    node.wait_level()
    while len(glob.glob(f"{node.data}/log/*.seg")) < 2:
        put(node.path("value"), bytes(MIB))
    node.write("alive", "1")
    os.setxattr(node.path("alive"), "user.raftfs.lease", b"")
    fcntl.flock(held.open(node.path("value")), fcntl.LOCK_EX)
    disk.make("unreadable")
    restart_twice(node)
    assert os.path.exists(f"{node.data}/log/00000001.seg")
    assert not is_free(held.open(other.path("value"))) and other.read("alive") == "1"
    disk.remove("unreadable")
    node.write("key", "after")
    node.kill()
    node.restart()
    cluster.wait_equal()
    assert not any("corrupt" in line for line in node.lines), node.lines
