# SPDX-License-Identifier: MIT
"""No read moves an access time, so the mount says noatime; that hinders no change of release."""
import os

import pytest

from cluster import RAFTFS
from lingering import LINGER, crash, wait_keeper
from released import LEVELS, PREVIOUS, VERSIONS, released
from rereads import CALM, Unit
from restarts import install, restart


def says_noatime(node):
    flags = os.statvfs(node.mount).f_flag
    return (bool(flags & os.ST_NOATIME), bool(flags & os.ST_RELATIME)) == (True, False)


@pytest.mark.parametrize("option", ["rw", "atime", "noatime", "strictatime"])
def test_the_mount_says_noatime(cluster, option):
    node = cluster.add()
    node.start(options=["-o", option])
    node.wait_quorum(1)
    assert says_noatime(node)


@pytest.mark.long
@pytest.mark.parametrize("is_new, option", [(True, "rw"),
                                            pytest.param(False, "rw", marks=pytest.mark.release),
                                            pytest.param(True, "noatime", marks=pytest.mark.release)])
def test_a_mount_keeps_its_flag_through_the_previous_release(cluster, top, is_new, option):
    """The other node runs the release, and so holds the feature level."""
    other, node = cluster.add(), cluster.add()
    other.program, node.program = released(PREVIOUS), f"{top}/installed"
    first, second = (RAFTFS, other.program) if is_new else (other.program, RAFTFS)
    other.start()
    install(node.program, first)
    options = f"{CALM} -o {LINGER},{option}"
    unit = Unit(node, options, other.address)
    cluster.wait_whole()
    node.wait_level(LEVELS[PREVIOUS])
    device = os.stat(node.mount).st_dev

    def crash_and_take_over():
        wait_keeper(node, "own")
        crash(node)

    for change in lambda: restart(node), lambda: unit.reread(options), crash_and_take_over:
        for program in second, first:
            install(node.program, program)
            change()
            assert node.status()["version"].startswith(VERSIONS[PREVIOUS]) == (program != RAFTFS)
            assert (os.stat(node.mount).st_dev, says_noatime(node)) == (device, True)
