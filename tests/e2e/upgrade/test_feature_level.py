# SPDX-License-Identifier: MIT
"""The feature level of a new cluster, and the level that a node reports during an upgrade."""
import pytest

from cluster import LEVEL_HIGHEST
from faults import FaultyDisk
from histories import ctl
from released import FIFTH, LEVELS, released
from transactions import commit


def make_volume(node):
    ctl(node, "volume", "create", "made")


def make_directory(node):
    commit(node.mount, "mkdirs made")


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
@pytest.mark.parametrize("make", [make_volume, make_directory])
def test_a_new_cluster_has_all_features_once_it_is_mounted(cluster, consistency, make):
    options = ["-o", f"consistency={consistency}"]
    founder, joiner = cluster.add(), cluster.add()
    founder.start(options=options)
    make(founder)
    assert founder.status()["feature_level"] == str(LEVEL_HIGHEST)
    founder.write("made/key", "value")
    joiner.start(join=founder.address, options=options)
    commit(joiner.mount, "if made/key equals value", "mkdirs other")
    assert joiner.status()["feature_level"] == str(LEVEL_HIGHEST)


@pytest.mark.long
def test_a_level_is_reported_only_once_it_is_committed(cluster):
    first, second, last = nodes = [cluster.add() for _ in range(3)]
    new = last.program
    for node in nodes:
        node.program = released(FIFTH)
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
    leader.write("settled", "")
    with disks[0].stall(), disks[1].stall():
        last.start()
        status = leader.wait("the proposal", lambda s: s["last_index"] != s["commit_index"] and
                             s[f"version.{last.name}"] == s["version"])
        assert status["feature_level"] == str(LEVELS[FIFTH])
    for node in nodes:
        node.wait_level()
