# SPDX-License-Identifier: MIT
"""The feature level of a new cluster, and the level that a node reports during an upgrade."""
import os

import pytest

from cluster import LEVEL_HIGHEST, PATIENCE_S, write_until_done
from commands import ctl
from faults import FaultyDisk
from released import LEVELS, PREVIOUS, released
from transactions import commit


def make_volume(node):
    ctl(node, "volume", "create", node.name)


def run_transaction(node):
    commit(node.mount, f"mkdirs {node.name}")


def set_attribute_of_root(node):
    os.setxattr(node.mount, f"user.{node.name}", b"value")


def forget(node):
    ctl(node, "forget", node.path("absent"))


def lock(node):
    assert "upgraded" not in ctl(node, "lock", "file", "--", "true").stderr


@pytest.mark.parametrize("consistency", ["local", "linearizable"])
@pytest.mark.parametrize("use", [set_attribute_of_root, make_volume, run_transaction, forget, lock])
def test_a_new_node_has_all_features_once_it_is_mounted(cluster, consistency, use):
    options = ["-o", f"consistency={consistency},timeout={PATIENCE_S}"]
    founder, joiner = cluster.add(), cluster.add()
    for node, join in (founder, None), (joiner, founder.address):
        node.start(join=join, options=options)
        use(node)
        assert node.status()["feature_level"] == str(LEVEL_HIGHEST)


@pytest.mark.long
def test_a_level_is_reported_only_once_it_is_committed(cluster):
    first, second, last = nodes = [cluster.add() for _ in range(3)]
    new = last.program
    for node in nodes:
        node.program = released(PREVIOUS)
    cluster.start_all()
    disks = []
    for node in first, second:
        node.stop()
        disks.append(FaultyDisk(node, "log"))
        node.start()
        cluster.wait_whole()
    last.stop()
    last.program = new
    leader = cluster.leader()
    write_until_done(leader, "settled", "")
    with disks[0].stall(), disks[1].stall():
        last.start()
        status = leader.wait("the proposal, or an election", lambda s: s["state"] != "leader" or (
            s["last_index"] != s["commit_index"] and s[f"version.{last.name}"] == s["version"]))
        assert status["feature_level"] == str(LEVELS[PREVIOUS])
    for node in nodes:
        node.wait_level()
