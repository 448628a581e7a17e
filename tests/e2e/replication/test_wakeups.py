# SPDX-License-Identifier: MIT
"""Work that a completion submits is sent before the event loop sleeps.

A node asserts that before each poll and logs a violation, which fails any test when the node ends
(Node.check_output). These are the workloads in which one completion leads to the next request.
"""
import concurrent.futures
import fcntl
import os

import pytest

TIMES = 100


def stop_without_lost_wakeup(cluster):
    for node in cluster.nodes:
        node.stop()
        assert not [line for line in node.lines if "about to sleep" in line]


@pytest.mark.long
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_change_that_waited_for_another_change(three, role):
    """touch sets the times of a file whose creation is deferred."""
    leader = three.leader()
    node = leader if role == "leader" else three.others(leader)[0]
    assert node.shell(f"touch f{{1..{TIMES}}}").returncode == 0
    assert len([name for name in os.listdir(leader.mount) if name[0] == "f"]) == TIMES
    stop_without_lost_wakeup(three)


def test_a_lock_is_handed_from_node_to_node(three):
    def count(node):
        with open(node.path("counter"), "r+b", buffering=0) as f:
            for _ in range(TIMES // 4):
                fcntl.flock(f, fcntl.LOCK_EX)
                os.pwrite(f.fileno(), b"%8d" % (int(os.pread(f.fileno(), 8, 0)) + 1), 0)
                fcntl.flock(f, fcntl.LOCK_UN)

    three.nodes[0].write("counter", "0")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(count, three.nodes))
    assert int(three.nodes[0].read("counter")) == 3 * (TIMES // 4)
    stop_without_lost_wakeup(three)
