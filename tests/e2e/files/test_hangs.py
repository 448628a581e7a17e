# SPDX-License-Identifier: MIT
"""Every request returns, and a killed node's process exits, whatever its caller and others do."""
import errno
import fcntl
import mmap
import os
import subprocess
import sys

import pytest

import async_io
from cluster import PATIENCE_S, close_of_gone, until_done
from processes import iterations, processes
from watchdog import Hang, watchdog


def increment(share, offset):
    fd = os.open("counters", os.O_RDWR)
    for i in iterations(share):
        fcntl.lockf(fd, fcntl.LOCK_EX, 8, offset)
        os.pwrite(fd, b"%08d" % (int(os.pread(fd, 8, offset)) + 1), offset)
        fcntl.lockf(fd, fcntl.LOCK_UN, 8, offset)
    return i + 1


@pytest.mark.long
def test_sixteen_processes_lock_read_and_write_one_file(three):
    node = three.others(three.leader())[0]
    node.write("counters", "0" * 8192)
    offsets = range(0, 8192, 512)
    with processes(three) as group:
        for offset in offsets:
            group.python(node, increment, 100, offset)
        counts = group.finish()
        content = node.read("counters")
    assert [int(content[offset:offset + 8]) for offset in offsets] == counts


def write_until_the_mount_fails(mapped, seed):
    fd = os.open("shared", os.O_RDWR)
    mapping = mmap.mmap(fd, 0) if mapped else None
    for i in iterations(30):
        offset = (seed + i) % 4 * 4096
        try:
            os.pwrite(fd, b"x" * 100, offset + 50)
            os.pread(fd, 16384, 0)
        except OSError as e:
            assert e.errno in (errno.ENOTCONN, errno.ECONNABORTED, errno.ETIMEDOUT, errno.EROFS)
            break
        if mapping:
            assert mapping[offset + 50] in b".x"  # SIGBUS once the daemon is gone


@pytest.mark.long
@pytest.mark.repeats("pwrite and mmap")
@pytest.mark.parametrize("mapped", [False, True], ids=["pwrite", "pwrite and mmap"])
def test_a_node_is_killed_while_two_write_one_file(three, mapped):
    three.nodes[0].write("shared", "." * 16384)
    for _ in range(4):
        other = three.leader()
        victim = three.others(other)[0]
        with processes(three) as group:
            for seed in range(3):
                group.python(other, write_until_the_mount_fails, mapped, seed)
            doomed = [group.python(victim, write_until_the_mount_fails, mapped, seed) for seed in range(3)]
            group.wait_done()
            victim.kill()
            for process in doomed:
                process.communicate()
                group.running.remove(process)
            victim.restart()
            group.stop()
            three.wait_whole()
            assert until_done(lambda: victim.read("shared")) == other.read("shared")


# ---- Callers that hold a lock which /proc needs -----------------------------------------------------
# Only earlier point releases of Linux 6.1 and 6.12 close descriptors under execve's lock: tests/kernels.sh.

LOCKED_AND_MAPPED = """
import fcntl, mmap, os
fd = os.open("key", os.O_RDWR)
pages = mmap.mmap(fd, 0)
fcntl.flock(fd, fcntl.LOCK_EX)
pages[:3] = b"new"
assert os.system("true") == 0
os.execv("/bin/true", ["true"])
"""

TRUNCATED = """
import os
kept, closed = os.open("key", os.O_WRONLY | os.O_TRUNC), os.open("other", os.O_WRONLY | os.O_CREAT)
os.dup2(kept, 1)
os.execv("/bin/echo", ["echo", "-n", "new"])
"""

READ_AHEAD = """
import os
for _ in range(5):
    if os.fork() == 0:
        for name in ".status", ".raft/metrics":
            os.posix_fadvise(os.open(name, os.O_RDONLY), 0, 0, os.POSIX_FADV_WILLNEED)
        os.execv("/bin/true", ["true"])
    assert os.wait()[1] == 0
os.write(os.open("key", os.O_WRONLY), b"new")
"""

# Adding a file to an epoll holds its mutex until POLL is answered.
EPOLL = """
import os, select, threading
poll, status, done = select.epoll(), os.open(".status", os.O_RDONLY), threading.Event()
os.dup2(poll.fileno(), 1)
def keep_polling():
    while not done.is_set():
        poll.register(status)
        poll.unregister(status)
threading.Thread(target=keep_polling).start()
for _ in range(50):
    fd = os.open("key", os.O_WRONLY | os.O_TRUNC)
    os.close(os.dup(fd))
    os.write(fd, b"new")
    os.close(fd)
done.set()
"""


@pytest.mark.parametrize("script", [LOCKED_AND_MAPPED, TRUNCATED, READ_AHEAD, EPOLL],
                         ids=["exec with a lock", "exec with a truncation", "exec after read-ahead", "epoll"])
def test_no_reply_waits_for_its_callers_lock(cluster, script):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    node.write("key", "old")
    with watchdog(cluster, PATIENCE_S, "the program"):
        assert subprocess.run([sys.executable, "-S", "-c", script], cwd=node.mount).returncode == 0
        assert node.read("key") == "new"


# The exit waits for the request. If the daemon is reading the process's status just then, it is left
# with the address space, and waits in the process's place.
SUBMIT_AND_EXIT = """
import os, random, time
from async_io import Aio
for i in range(150):
    if os.fork() == 0:
        def leave():
            end = time.monotonic() + random.Random(i).uniform(0, 0.0003)
            while time.monotonic() < end:
                pass
            os._exit(0)
        Aio().write(os.open(".raft/txn", os.O_WRONLY), b"put key %d\\ncommit" % i, 0, leave)
    assert os.wait()[1] == 0
"""


@pytest.mark.long
def test_the_sender_of_a_transaction_may_exit(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    node.write("key", "old")
    env = {**os.environ, "PYTHONPATH": os.path.dirname(async_io.__file__)}
    with watchdog(cluster, 2 * PATIENCE_S, "the program"):
        subprocess.run([sys.executable, "-S", "-c", SUBMIT_AND_EXIT], cwd=node.mount, env=env, check=True)
        assert node.read("key") != "old"


def test_the_watchdog_ends_a_hang_of_a_mount_on_which_a_file_is_open(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    fd = os.open(node.path("file"), os.O_RDWR | os.O_CREAT)
    node.pause()
    with pytest.raises(Hang, match="requests unanswered"), watchdog(cluster, 0.1, "a write"):
        os.write(fd, b"x")
    close_of_gone(fd)
    node.kill()
