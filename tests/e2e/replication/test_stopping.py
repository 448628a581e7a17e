# SPDX-License-Identifier: MIT
"""SIGTERM ends a node, whatever its programs and its disk do."""
import errno
import os
import subprocess
import sys
import time

import pytest

from cluster import PATIENCE_S, until_done, write_until_done
from faults import FaultyDisk
from locking import finish, python
from processes import processes
from restarts import proc_text
from waiting import eventually

# Keeps its turn for as long as a rewrite may.
REWRITE = """
import os, time
fd = os.open("key", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"x")
print(flush=True)
while True:
    os.pwrite(fd, b"x", 0)
    time.sleep(0.01)
"""

PUT = """
with open(".raft/txn", "wb", buffering=0) as f:
    print(flush=True)
    f.write(b"put key value\\ncommit\\n")
"""

# Checks its lock until that fails, as raftfsctl does.
MAPPED = """
import fcntl, mmap, os, struct, sys, time
lock = os.open(sys.argv[1], os.O_RDWR)
fcntl.lockf(lock, fcntl.LOCK_EX)
def holds():
    try:
        return fcntl.fcntl(lock, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
    except OSError:
        return False
pages = mmap.mmap(os.open(sys.argv[2], os.O_RDWR), 0)
pages[:] = b"new"
print(bool(holds()), flush=True)
while holds():
    time.sleep(0.01)
try:
    fcntl.lockf(lock, fcntl.LOCK_UN)
    print(0, time.monotonic())
except OSError as e:
    print(e.errno, time.monotonic())
sys.stdin.read()  # its exit would write the pages back
"""


@pytest.mark.long
def test_an_unlock_that_succeeds_has_written_its_mapping(three):
    """A stop gives the holder one second. If a slow machine takes longer, the holder gets another stop."""
    node, other, _ = three.nodes
    node.wait_level()
    for _ in range(10):
        write_until_done(node, "lock", "")
        write_until_done(node, "key", "old")
        holder = python(MAPPED, node.path("lock"), node.path("key"), stdin=subprocess.PIPE)
        assert holder.stdout.readline() == "True\n"
        stopping = time.monotonic()
        node.stop()
        error, unlocked = map(float, finish(holder).split())
        if not error:
            break
        assert error in (errno.ENOTCONN, errno.ECONNABORTED) and unlocked > stopping + 0.9
        node.restart()
        three.wait_whole()
    write_until_done(other, "later", "")
    assert (error, other.read("key")) == (0, "new")


@pytest.mark.parametrize("rewriter", ["here", "elsewhere"])
def test_while_transactions_wait_for_a_rewrite(three, rewriter):
    node = three.leader()
    other = three.others(node)[0]
    node.wait_level()
    node.write("key", "old")
    with processes(three) as group:
        for on, script in [(node if rewriter == "here" else other, REWRITE)] + [(node, PUT)] * 4:
            process = group.start(on, sys.executable, "-S", "-c", script)
            assert process.stdout.readline() == "\n"
            wchan = f"/proc/{process.pid}/wchan"
            eventually("its request", lambda: script == REWRITE or proc_text(wchan) == "request_wait_answer")
        node.write("later", "")
        node.stop()
    write_until_done(other, "key", "after")
    assert other.read("key") == "after"


def await_request_of(process):
    wchan = f"/proc/{process.pid}/wchan"
    eventually("its request", lambda: process.poll() is not None or proc_text(wchan) == "request_wait_answer")


def test_while_transactions_are_about_to_meet_a_rewrite(cluster):
    """Their commands are applied only once the mount has stopped reading requests."""
    node = cluster.add()
    disk = FaultyDisk(node, "")
    node.start(options=["-o", f"timeout={PATIENCE_S}"])
    node.wait_level()
    node.write("key", "old")
    os.mkdir(node.path("settled"))  # takes the end of that rewrite along
    with processes(cluster) as group, open(node.path(".raft/events"), "rb", buffering=0) as events:
        follower = subprocess.Popen(["head", "-c1"], stdin=events, stdout=subprocess.DEVNULL)
        group.running.append(follower)
        await_request_of(follower)
        events.close()
        with disk.stall():
            group.start(node, sys.executable, "-S", "-c", "open('key', 'w+')")
            disk.wait_stalled()
            for _ in range(4):
                process = group.start(node, sys.executable, "-S", "-c", PUT)
                assert process.stdout.readline() == "\n"
                await_request_of(process)
            node.process.terminate()
            eventually("the end of the events", lambda: follower.poll() is not None)
        assert node.reap() == 0


@pytest.mark.long
def test_on_a_disk_that_never_answers(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "")
    node.start(options=["-o", "timeout=1"])
    write_until_done(node, "key", "kept")
    with disk.stall():
        node.shell("echo unacknowledged >other")
        disk.wait_stalled()
        node.process.terminate()
        assert node.process.wait(64 + PATIENCE_S) == 1
    node.hear("the stop has not finished after 64 s")
    node.reap()
    node.restart()
    assert until_done(lambda: node.read("key")) == "kept"
