# SPDX-License-Identifier: MIT
"""locking.py - processes that take file locks, and checks of whether a lock is free."""
import contextlib
import fcntl
import os
import subprocess
import sys

from cluster import PATIENCE_S, until_done
from waiting import eventually

# Raises the number in a file, a byte range or the whole of which is locked meanwhile.
COUNT = """
import fcntl, os, sys
path, how, rounds = sys.argv[1], sys.argv[2], int(sys.argv[3])
lock = fcntl.flock if how == "flock" else fcntl.lockf
fd = os.open(path, os.O_RDWR)
for _ in range(rounds):
    lock(fd, fcntl.LOCK_EX)
    value = int(os.pread(fd, 100, 0))
    os.pwrite(fd, b"%d\\n" % (value + 1), 0)
    lock(fd, fcntl.LOCK_UN)
"""

# Locks, says so, then waits for a line before it ends.
HOLD = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
(fcntl.flock if sys.argv[2] == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX)
print("locked", flush=True)
sys.stdin.readline()
"""


def python(script, *args, **options):
    return subprocess.Popen([sys.executable, "-c", script, *map(str, args)], text=True,
                            stdout=subprocess.PIPE, **options)


def finish(process):
    out, _ = process.communicate(timeout=2 * PATIENCE_S)
    assert process.returncode == 0
    return out


@contextlib.contextmanager
def holder(path, how="flock"):
    process = python(HOLD, path, how, stdin=subprocess.PIPE)
    try:
        assert process.stdout.readline() == "locked\n"
        yield process
    finally:
        process.kill()
        process.communicate()


@contextlib.contextmanager
def opened(path, flags=os.O_RDWR | os.O_CREAT):
    fd = os.open(path, flags, 0o666)
    try:
        yield fd
    finally:
        os.close(fd)


def is_free(fd, lock=fcntl.flock, how=fcntl.LOCK_EX):
    try:
        lock(fd, how | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    lock(fd, fcntl.LOCK_UN)
    return True


def wait_free(fd, lock=fcntl.flock):
    eventually("the lock's release", lambda: until_done(lambda: is_free(fd, lock)), pause_s=0.05)


def applied(node):
    return int(node.member.status()["applied_index"])


def enqueue(node, start):
    """Starts a process that is about to wait for a lock, and returns it once it has its place."""
    os.listdir(node.mount)  # the node has applied all that came before
    before = applied(node)
    process = start()
    node.member.wait("a waiter's command", lambda s: int(s["applied_index"]) > before)
    return process


def release(process):
    """Lets a process go on that waits for a line."""
    process.stdin.write("\n")
    process.stdin.flush()
