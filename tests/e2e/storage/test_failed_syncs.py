# SPDX-License-Identifier: MIT
"""A failed sync is never retried: the node exits, or discards the file that it was making."""
import errno
import os

import pytest

from cluster import until_done
from commands import fails_with
from corruption import flip, scrub
from faults import FaultyDisk
from writers import MOUNT_GONE

MIB = 1024 * 1024
UNKNOWN_OUTCOME = {*MOUNT_GONE, errno.ETIMEDOUT}


def check_exit(node, path):
    assert node.reap() == 1
    assert any(f"sync failed in {path}: Input/output error" in line for line in node.lines), node.lines


@pytest.mark.parametrize("name, switch", [("store.db", "lose"), ("store.db-wal", "fail")])
def test_a_sync_of_the_store_fails(cluster, name, switch):
    node = cluster.add()
    disk = FaultyDisk(node, f"{name}$")
    node.start()
    node.write("key", "old" * 9000)
    node.stop()
    node.restart()
    until_done(lambda: node.write("key", "new" * 9000))
    root = node.open_root()
    disk.make(switch)
    with pytest.raises(OSError) as failed:
        for i in range(80):  # beyond the size at which changes wait for a checkpoint
            node.write(f"filler{i}", "x" * MIB, root)
    os.close(root)
    assert failed.value.errno in UNKNOWN_OUTCOME, failed.value
    check_exit(node, f"{node.data}/{name}")
    node.restart()
    assert until_done(lambda: node.read("key")) == "new" * 9000
    for acknowledged in range(i):
        assert node.read(f"filler{acknowledged}") == "x" * MIB
    scrub(node)


def test_a_page_that_a_checkpoint_has_torn_is_no_corruption(cluster):
    """The WAL still has it."""
    node = cluster.add()
    node.start()
    node.write("key", "value")
    scrub(node)  # commits to the WAL
    node.kill()
    flip(f"{node.data}/store.db", 3 * 4096 - 100)  # the table `progress`
    node.restart()
    assert until_done(lambda: node.read("key")) == "value"
    scrub(node)
    assert not [line for line in node.lines if "checksum" in line]


def test_a_sync_of_a_directory_fails(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "snapshots$")
    node.start()
    node.write("key", "value")
    disk.fail_once()
    with pytest.raises(OSError) as failed:
        node.write(".raft/snapshot", "now")
    assert failed.value.errno in UNKNOWN_OUTCOME, failed.value
    check_exit(node, f"{node.data}/snapshots")
    node.restart()
    assert until_done(lambda: node.read("key")) == "value"


def test_a_new_snapshot_is_discarded(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "snapshots/")
    node.start()
    node.write("key", "x" * 2 * MIB)
    disk.fail_once()
    fails_with(errno.EIO, node.write, ".raft/snapshot", "now")
    assert os.listdir(f"{node.data}/snapshots") == []
    node.write(".raft/snapshot", "now")
    assert len(os.listdir(f"{node.data}/snapshots")) == 1
