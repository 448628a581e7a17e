# SPDX-License-Identifier: MIT
"""Writes to removed files stay on one node, outside the tree. They must not fill its disk."""
import contextlib
import errno
import os

import pytest

from commands import fails_with
from disks import small_disks
from locking import opened
from restarts import try_restart
from waiting import eventually

MIB = 1024 * 1024
HALF = b"x" * (MIB // 2)


@contextlib.contextmanager
def removed(node, name):
    node.write(name, "")
    with opened(node.path(name)) as fd:
        os.unlink(node.path(name))
        yield fd


def fits(fd, data, offset):
    try:
        return os.pwrite(fd, data, offset) == len(data)
    except OSError as e:
        assert e.errno == errno.EDQUOT
        return False


@pytest.mark.parametrize("on_client", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_removed_files_of_a_volume_share_its_quota(fleet, on_client):
    member = fleet.add()
    fleet.start_all(["-o", "timeout=30"])
    key = fleet.volume("small", "rw")
    fleet.ctl("volume", "set", "small", "--quota", "1M")
    node, prefix = (fleet.client(key, options=["-o", "timeout=30"]), "") if on_client else (member, "small/")
    with removed(node, f"{prefix}a") as a, removed(member, "outside") as outside:
        with removed(node, f"{prefix}b") as b:
            assert fits(a, HALF, 0) and fits(b, HALF, 0)
            assert not fits(a, b"y", len(HALF)) and os.fstat(a).st_size == len(HALF)
            assert try_restart(node.mount).returncode == 0
            assert not fits(b, b"y", len(HALF))
            fails_with(errno.EDQUOT, os.posix_fallocate, b, 0, MIB)
            assert fits(a, b"y", 0) and os.pread(a, 2, 0) == b"yx"  # it adds nothing
            assert fits(outside, HALF, 2 * MIB)
            node.write(f"{prefix}named", "x" * MIB)  # the tree has its own quota
            os.ftruncate(b, 1)
            assert fits(a, HALF[1:], len(HALF)) and not fits(a, b"y", MIB - 1)
        eventually("the release", lambda: fits(a, b"y", MIB - 1))
        assert not fits(a, b"y", MIB)
        fleet.ctl("volume", "set", "small", "--quota", "2M")
        eventually("the new quota", lambda: fits(a, b"y", MIB))


@pytest.mark.long
def test_removed_files_leave_the_node_its_space(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]):
        cluster.start_all(["-o", "timeout=30"])
        with removed(node, "file") as fd:
            with pytest.raises(OSError) as refusal:
                for _ in range(1000):
                    os.write(fd, HALF)
            assert refusal.value.errno == errno.ENOSPC and os.fstat(fd).st_size > 16 * MIB
            disk = os.statvfs(node.data)
            assert disk.f_bavail * disk.f_frsize > 8 * MIB
            node.write("key", "x" * MIB)
            assert node.read("key") == "x" * MIB
            os.ftruncate(fd, 0)
            assert os.pwrite(fd, HALF, 0) == len(HALF)
