# SPDX-License-Identifier: MIT
"""The cluster moves on while a node's new binary is slow to start."""
import os
import subprocess

import pytest

from cluster import PATIENCE_S, until_done
from locking import wait_free
from restarts import install, slow_restart
from snapshots import OFTEN, fill


@pytest.fixture
def slow(cluster, top):
    """A node, another one, and a context in which the first is between two binaries."""
    other, _, node = (cluster.add() for _ in range(3))
    real, node.program = os.path.abspath(node.program), f"{top}/raftfs"
    install(node.program, real)
    cluster.start_all([*OFTEN, "-o", "timeout=30,lock_lease=3"])
    node.wait_level()
    other.write(".leader", other.name)
    return node, other, slow_restart(node, real)


@pytest.mark.long
def test_a_lock_that_expired_meanwhile_is_fenced(slow, held):
    node, other, between = slow
    job = held.start("flock", "lock", "sh", "-c", "echo ready; read line; echo stale >data", cwd=node.mount)
    assert job.stdout.readline() == "ready\n"
    with between:
        wait_free(held.open(other.path("lock")))
        other.write("data", "newer")
        job.stdin.write("\n")
        job.stdin.flush()
    job.communicate(timeout=PATIENCE_S)
    assert job.returncode != 0 and until_done(lambda: node.read("data")) == "newer"


@pytest.mark.long
def test_open_files_outlive_the_snapshot_that_it_then_needs(slow, held):
    node, other, between = slow
    content = os.urandom(2 << 20)
    fds = {name: held.open(node.path(name), os.O_RDWR | os.O_CREAT) for name in ("before", "during", "kept")}
    for fd in fds.values():
        os.write(fd, content)
    os.unlink(node.path("before"))
    with between:
        os.unlink(other.path("during"))
        other.write("kept", "new")
        fill(other, pad=10, without=node)
    # If that took longer than the timeout, reads fail until the node has caught up.
    assert until_done(lambda: node.read("kept")) == "new" and int(node.status()["snapshot_index"]) > 0
    assert [os.pread(fd, 4 << 20, 0) == content for fd in fds.values()] == [True, True, False]
    assert os.pread(fds["kept"], 10, 0) == b"new"


def test_an_unmount_meanwhile_stops_the_new_binary(slow):
    node, _, between = slow
    with between:
        subprocess.run(["umount", "--lazy", "--no-canonicalize", node.mount], check=True, timeout=PATIENCE_S)
    assert node.reap() == 0
