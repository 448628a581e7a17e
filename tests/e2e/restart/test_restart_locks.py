# SPDX-License-Identifier: MIT
"""Locks, their waiters and fencing outlive a restart in place."""
import fcntl
import os
import signal
import sys

import pytest

from cluster import PATIENCE_S, until_done
from commands import CTL
from locking import enqueue, is_free, release, wait_free
from restarts import restart, restart_twice

CREATE = os.O_RDWR | os.O_CREAT

# Locks a file, appends its name, and unlocks it when it is sent a line. SIGUSR1 ends the wait.
LOCKER = """
import fcntl, os, signal, struct, sys
path, how, name = sys.argv[1:]
def lock(taken):
    if how == "ofd":
        kind = fcntl.F_WRLCK if taken else fcntl.F_UNLCK
        fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi", kind, 0, 0, 0, 0))
    else:
        (fcntl.flock if how == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX if taken else fcntl.LOCK_UN)
signal.signal(signal.SIGUSR1, lambda *_: sys.exit(7))
fd = os.open(path, os.O_RDWR | os.O_APPEND)
lock(True)
os.write(fd, name.encode())
print("locked", flush=True)
sys.stdin.readline()
lock(False)
"""


def locker(held, node, how, name=""):
    return held.start(sys.executable, "-S", "-c", LOCKER, node.path("lock"), how, name)


def probe(how):
    return fcntl.flock if how == "flock" else fcntl.lockf


@pytest.mark.parametrize("how", ["flock", "fcntl", "ofd"])
def test_a_lock_is_held_until_its_holder_exits(pair, held, how):
    node, other = pair
    fds = [held.open(n.path("lock"), CREATE) for n in pair]
    holder = locker(held, node, how)
    assert holder.stdout.readline() == "locked\n"
    restart_twice(node)
    node.write("key", "a change after the restart")
    assert not any(is_free(fd, probe(how)) for fd in fds)
    holder.kill()
    wait_free(fds[1], probe(how))


@pytest.mark.long
@pytest.mark.parametrize("how", ["flock", "fcntl"])
def test_waiters_keep_their_order_and_can_be_interrupted(pair, held, how):
    node, other = pair
    node.write("lock", "")
    lockers = {"a": locker(held, node, how, "a")}
    assert lockers["a"].stdout.readline() == "locked\n"
    for name, where in zip("bcdef", (node, other, node, node, other)):
        lockers[name] = enqueue(where, lambda: locker(held, where, how, name))

    restart_twice(node)

    interrupted = lockers.pop("d")
    interrupted.send_signal(signal.SIGUSR1)
    assert interrupted.wait(PATIENCE_S) == 7
    for process in lockers.values():
        release(process)
    assert [process.wait(PATIENCE_S) for process in lockers.values()] == [0] * 5
    assert other.read("lock") == "abcef"


def test_a_lock_that_is_freed_during_the_restart_reaches_its_waiter(pair, held):
    node, other = pair
    node.write("lock", "")
    holder = locker(held, other, "flock")
    assert holder.stdout.readline() == "locked\n"
    waiter = enqueue(node, lambda: locker(held, node, "flock"))
    node.process.send_signal(signal.SIGUSR2)
    node.hear("restarting in place")
    release(holder)
    assert waiter.stdout.readline() == "locked\n"
    node.hear("restarted in place")
    assert not is_free(held.open(other.path("lock")))


@pytest.mark.long
def test_the_lease_is_renewed_and_ends_with_the_node(cluster, held):
    cluster.start(3, ["-o", "timeout=30,lock_lease=9"])
    node, other, _ = cluster.nodes
    node.wait_level()
    job = held.start(CTL, "-m", node.mount, "lock", "lock", "--", "sh", "-c", "echo ready; read line")
    assert job.stdout.readline() == "ready\n"
    fd = held.open(other.path("lock"))
    restart(node)
    node.wait("a lease's time", lambda s: int(s["uptime_ms"]) > 11000)
    assert job.poll() is None and not is_free(fd)
    node.kill()
    assert job.wait(PATIENCE_S) == 125
    wait_free(fd)


@pytest.mark.parametrize("restarted", ["before the loss", "after the loss"])
def test_a_holder_that_lost_its_lock_is_fenced(cluster, held, restarted):
    cluster.start(3, ["-o", "lock_lease=3"])
    node, other = cluster.others(cluster.leader())
    node.wait_level()
    job = held.start("flock", "lock", "sh", "-c", "echo ready; read line; echo stale >data", cwd=node.mount)
    assert job.stdout.readline() == "ready\n"
    if restarted == "before the loss":
        restart(node)
    node.pause()
    wait_free(held.open(other.path("lock")))
    other.write("data", "newer")
    node.resume()
    cluster.wait_whole()
    until_done(lambda: node.write("unrelated", "this process has lost nothing"))
    if restarted == "after the loss":
        restart_twice(node)
    job.communicate("\n", PATIENCE_S)
    assert job.returncode != 0 and other.read("data") == "newer"
    assert until_done(lambda: node.read("data")) == "newer"
    assert node.shell("flock lock sh -c 'echo next >data'").returncode == 0


def test_an_owner_that_has_unlocked_all_its_ranges_of_a_special_file_can_close_it(pair):
    node, _ = pair
    with open(node.path(".status")) as status:
        fcntl.lockf(status, fcntl.LOCK_SH, 1)
        fcntl.lockf(status, fcntl.LOCK_UN, 1)
        restart_twice(node)
    node.write("key", "the node still serves")
