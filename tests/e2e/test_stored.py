# SPDX-License-Identifier: MIT
"""What an earlier release stored opens whole."""
import glob
import os
import subprocess

import pytest

from cluster import RAFTFS
from stored import STORED, describe, unpack

COMMITS = [path.name.split(".")[0] for path in STORED.glob("*.tar.xz")]
assert COMMITS


def without_numbers(tree):
    """Without inode numbers, which differ in .raft/snapshots."""
    return {path: shown[1:] for path, shown in tree.items()}


@pytest.mark.parametrize("commit", COMMITS)
def test_a_data_directory_goes_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start()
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
    for node in cluster.nodes:
        found = describe(node.mount)
        assert node.read("k") == "v" and found.pop("k")
        assert found.pop(".") and expected["data"].pop(".", True)  # whose times have changed
        assert found == expected["data"]


@pytest.mark.parametrize("commit", COMMITS)
def test_a_snapshot_is_restored(cluster, commit):
    data, expected = unpack(commit, cluster.top)
    (snapshot,) = glob.glob(f"{data}/snapshots/*.db")
    node = cluster.add("new")
    subprocess.run([RAFTFS, "--restore", snapshot, "-id", node.name, "-addr", node.address,
                    "-data", node.data], check=True)
    node.start()
    assert describe(node.mount) == expected["snapshot"]
