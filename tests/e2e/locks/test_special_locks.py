# SPDX-License-Identifier: MIT
"""Locks on special files, which a table of the node itself decides."""
import fcntl
import subprocess
import sys

from cluster import PATIENCE_S, RAFTFS
from restarts import await_request

WAITER = "import fcntl, sys; f = open(sys.argv[1], 'r+'); fcntl.lockf(f, fcntl.LOCK_EX, 5, 0)"


def test_a_partial_unlock_wakes_a_waiter(cluster):
    cluster.add().program = RAFTFS  # with its sanitizers: the unlock's request is freed by its reply
    cluster.start_all()
    path = cluster.nodes[0].path(".leader")
    with open(path, "r+") as f:
        fcntl.lockf(f, fcntl.LOCK_EX, 10, 0)
        with subprocess.Popen([sys.executable, "-c", WAITER, path]) as waiter:
            await_request(waiter, path)
            fcntl.lockf(f, fcntl.LOCK_UN, 5, 0)
            assert waiter.wait(PATIENCE_S) == 0
