# SPDX-License-Identifier: MIT
"""A process whose call waits for another node can be killed, and the mount goes on."""
import fcntl
import os

import pytest

from cluster import PATIENCE_S, until_done
from locking import opened, python
from waiting import eventually

PATIENT = ["-o", f"timeout={10 * PATIENCE_S}"]


def running(node):
    """How many requests and commands are in progress (src/fuse/ops/test_control.h)."""
    return int(os.getxattr(node.path(".status"), "trusted.raftfs.state").split()[0])


def kill_in_call(node, silent, fd, call):
    eventually("an idle mount", lambda: running(node) == 0)
    silent.pause()
    with python(f"import fcntl, os; fd = {fd}; {call}", pass_fds=[fd]) as caller:
        try:
            eventually("the call's wait", lambda: running(node) > 0)
            assert caller.poll() is None
            caller.kill()
            caller.wait(PATIENCE_S)
        finally:
            silent.resume()


def test_a_clients_change_does_not_land_after_a_later_one(fleet):
    fleet.start(1)
    member = fleet.nodes[0]
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    client.write("k", "old")
    with opened(client.path("k")) as fd:
        kill_in_call(client, member, fd, "os.pwrite(fd, b'cut', 0)")
        until_done(lambda: os.pwrite(fd, b"new", 0))
    assert member.read("v/k") == client.read("k") == "new"


def test_an_order(cluster):
    cluster.start(2, PATIENT)
    leader = cluster.leader()
    (node,) = cluster.others(leader)
    with opened(node.path(".leader"), os.O_WRONLY) as fd:
        kill_in_call(node, leader, fd, f"os.write(fd, b'{node.name}\\n')")
    until_done(lambda: node.write(".leader", node.name))
    assert cluster.leader() is node


def test_a_check_of_a_lock(cluster):
    cluster.start(2, [*PATIENT, "-o", "lock_lease=600"])
    leader = cluster.leader()
    (node,) = cluster.others(leader)
    node.wait_level()
    with opened(node.path("lock")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        kill_in_call(node, leader, fd, "fcntl.fcntl(fd, fcntl.F_GETLK, bytes(32))")
        with opened(leader.path("lock")) as rival, pytest.raises(BlockingIOError):
            until_done(lambda: fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB))
