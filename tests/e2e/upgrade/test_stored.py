# SPDX-License-Identifier: MIT
"""What an earlier release stored opens whole."""
import fcntl
import glob
import os
import subprocess
import time

import pytest

from cluster import PATIENCE_S, RAFTFS
from corruption import scrub
from released import LEVELS
from stored import describe, look, unpack


def without_numbers(tree):
    """Without inode numbers, which differ in .raft/snapshots."""
    return {path: shown[1:] for path, shown in tree.items()}


def wait_released(node):
    """What the killed node held: the restart frees its locks and deletes its ephemeral file."""
    with open(node.path("locked"), "r+") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        fcntl.lockf(f, fcntl.LOCK_EX)
    end = time.monotonic() + PATIENCE_S
    while os.path.exists(node.path("ephemeral")):
        assert time.monotonic() < end
        time.sleep(0.01)


@pytest.mark.parametrize("commit", LEVELS)
def test_a_data_directory_goes_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start()
    scrub(node)
    if LEVELS[commit] >= 1:
        wait_released(node)
        root = look(node.mount)
        assert root[:5] == expected["data"]["."][:5]
        expected["data"]["."] = root  # the deletion changed its times
    assert describe(node.mount) == expected["data"]
    (then,) = glob.glob(f"{node.mount}/.raft/snapshots/*")
    assert without_numbers(describe(then)) == without_numbers(expected["snapshot"])
    assert os.listxattr(f"{then}/hole") == []
    node.write("k", "v")
    node.wait_level()
    node.kill()
    node.restart()
    cluster.add().start(join=node.address)
    cluster.wait_whole()
    cluster.wait_equal()
    scrub(node)
    for node in cluster.nodes:
        found = describe(node.mount)
        assert node.read("k") == "v" and found.pop("k")
        assert found.pop(".") and expected["data"].pop(".", True)  # whose times have changed
        assert found == expected["data"]


@pytest.mark.parametrize("commit", LEVELS)
def test_a_snapshot_is_restored(cluster, commit):
    data, expected = unpack(commit, cluster.top)
    (snapshot,) = glob.glob(f"{data}/snapshots/*.db")
    node = cluster.add("new")
    subprocess.run([RAFTFS, "--restore", snapshot, "-id", node.name, "-addr", node.address,
                    "-data", node.data], check=True)
    node.start()
    assert describe(node.mount) == expected["snapshot"]
    scrub(node)
