# SPDX-License-Identifier: MIT
"""A holder's F_GETLK does not wait for the apply backlog, unless that can change its result.

A backlog here is a large value that the node cannot apply, because its apply thread is stopped.
"""
import concurrent.futures
import contextlib
import errno
import fcntl
import struct
import subprocess

import pytest

from cluster import PATIENCE_S, until_done
from commands import CTL, errno_of
from costs import MIB, put
from locking import is_free, opened, wait_free
from threads import stopped_thread
from transactions import attempt

PATIENT = ["-o", f"timeout={PATIENCE_S}"]


def check(fd):
    """The type of the lock that is in the way."""
    query = struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, 0, 0, 0)
    return struct.unpack("hhqqi4x", fcntl.fcntl(fd, fcntl.F_GETLK, query))[0]


def has_backlog(status):
    return int(status["commit_index"]) > int(status["applied_index"])


def wait_applied(node):
    """However long that takes, while the backlog shrinks."""
    while has_backlog(status := node.status()):
        node.wait("progress", lambda s: s["applied_index"] != status["applied_index"])


@contextlib.contextmanager
def backlog(writer, *nodes):
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.enter_context(stopped_thread(node, "apply"))
        put(writer.path("large"), bytes(MIB))
        for node in nodes:
            node.wait("a backlog", has_backlog)
        yield


def start(cluster, options):
    """Returns the leader and the two followers."""
    cluster.start(3, options)
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    return leader, *cluster.others(leader)


@pytest.mark.parametrize("behind", ["holder", "holder and leader", "the leader, which holds"])
def test_a_check_passes_a_backlog(cluster, behind):
    leader, holder, other = start(cluster, PATIENT)
    holder = leader if behind.startswith("the leader") else holder
    with opened(holder.path("lock")) as fd, opened(other.path("lock")) as rival:
        fcntl.flock(fd, fcntl.LOCK_EX)
        with backlog(other, *{holder, holder if behind == "holder" else leader}):
            assert not is_free(rival)
            assert [check(fd) for _ in range(3)] == [fcntl.F_UNLCK] * 3
            assert has_backlog(holder.status())


@pytest.mark.long
def test_a_check_does_not_miss_a_lock_behind_the_backlog(cluster):
    _, holder, other = start(cluster, ["-o", "timeout=2"])
    with opened(holder.path("lock")) as fd, opened(other.path("lock")) as rival:
        fcntl.flock(fd, fcntl.LOCK_EX)
        with backlog(other, holder):
            fcntl.lockf(rival, fcntl.LOCK_EX)
            assert errno_of(check, fd) == errno.ETIMEDOUT
        assert until_done(lambda: check(fd)) == fcntl.F_WRLCK


@pytest.mark.long
@pytest.mark.parametrize("then", ["the same leader", "another leader"])
def test_a_check_does_not_pass_the_end_of_its_lease_behind_the_backlog(cluster, then):
    """The holder's own lock_lease is long, so it never doubts the lease by itself."""
    leader, holder, other = (cluster.add() for _ in range(3))
    for node in cluster.nodes:
        node.own_options = ["-o", f"timeout=2,lock_lease={600 if node is holder else 3}"]
    cluster.start_all()
    holder.wait_level()
    until_done(lambda: other.write(".leader", leader.name))
    with opened(holder.path("lock")) as fd, opened(other.path("lock")) as rival:
        fcntl.flock(fd, fcntl.LOCK_EX)
        with backlog(other, holder):
            assert until_done(lambda: check(fd)) == fcntl.F_UNLCK
            with stopped_thread(holder, "loop", idle=False):
                wait_free(rival)
            if then == "another leader":
                until_done(lambda: other.write(".leader", other.name))
            committed = int(other.status()["commit_index"])
            holder.wait("the END_LEASE in its log", lambda s: int(s["commit_index"]) >= committed)
            assert errno_of(check, fd) == errno.ETIMEDOUT
        holder.hear("lock lease ended")
        assert errno_of(check, fd) == errno.EIO


@pytest.mark.long
def test_a_clients_check_passes_its_own_backlog(fleet):
    fleet.start(1, PATIENT)
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    with opened(client.path("lock")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        with stopped_thread(client, "apply"):
            fleet.nodes[0].write("v/key", "value")
            applied = client.status()["applied_index"]
            assert [check(fd) for _ in range(3)] == [fcntl.F_UNLCK] * 3
            assert client.status()["applied_index"] == applied
        client.wait_value("key", "value")


@pytest.mark.release
def test_locked_jobs_outlast_a_burst_of_transactions(fleet):
    """On a member and on a client, with the shortest lease. The transactions may time out."""
    fleet.start(3, ["-o", "lock_lease=3"])
    client = fleet.client(fleet.volume("v", "rw"))
    senders = [*fleet.nodes, *(fleet.client(fleet.volume(f"w{k}", "rw")) for k in range(3))]

    def make_and_remove(k):
        mount = senders[k % len(senders)].mount
        with contextlib.suppress(TimeoutError):
            attempt(mount, *(f"mkdirs tree{k}/{i}/a/b/c/d/e/f/g/h/i" for i in range(990)))
            attempt(mount, f"rmtree tree{k}")

    with contextlib.ExitStack() as stack:
        jobs = [stack.enter_context(subprocess.Popen(
            [CTL, "-m", node.mount, "lock", "job", "--", "sh", "-c", "echo ready; read line"], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
            for node in (fleet.nodes[1], client)]
        assert [job.stdout.readline() for job in jobs] == ["ready\n"] * 2
        with concurrent.futures.ThreadPoolExecutor(24) as threads:
            list(threads.map(make_and_remove, range(24)))
        for node in fleet.nodes:
            wait_applied(node)
        assert [(job.communicate("\n", PATIENCE_S)[1], job.returncode) for job in jobs] == [("", 0)] * 2
