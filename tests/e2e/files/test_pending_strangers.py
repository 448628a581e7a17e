# SPDX-License-Identifier: MIT
"""Which unlocks commit a truncation that waits for its write, and what a stop does with it."""
import errno
import fcntl
import os
import signal
import subprocess

import pytest

from cluster import STRETCH
from locking import finish, opened, python, release, wait_free
from restarts import restart

# Opens argv[1] with O_TRUNC and says so. Its write is put off until it reads a line.
PRODUCER = """
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
print("open", flush=True)
sys.stdin.readline()
try:
    os.write(fd, b"new")
except OSError as e:
    print(e.errno)
"""

# Takes a lock on argv[1], and at a line gives it up in the way of argv[3].
LOCKER = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
lock = getattr(fcntl, sys.argv[2])
lock(fd, fcntl.LOCK_EX)
print("locked", flush=True)
sys.stdin.readline()
eval(sys.argv[3])
"""

RELEASES = [("flock", "lock(fd, fcntl.LOCK_UN)"), ("flock", "lock(fd, fcntl.LOCK_SH)"), ("flock", "0"),
            ("lockf", "lock(fd, fcntl.LOCK_UN, 1)"), ("lockf", "lock(fd, fcntl.LOCK_SH)"),
            ("lockf", "os.close(fd)")]


@pytest.fixture
def node(cluster):
    """No deadline passes by itself."""
    cluster.add().environment[STRETCH] = "1000"
    cluster.start_all()
    node = cluster.nodes[0]
    node.wait_level()
    node.write("lock", "")
    node.write("key", "old")
    return node


def start(script, *arguments, **options):
    process = python(script, *arguments, stdin=subprocess.PIPE, **options)
    assert process.stdout.readline()
    return process


def size_for_next_holder(node):
    """Of the committed value: stat(2) does not wait for a rewrite."""
    with opened(node.path("lock")) as fd:
        wait_free(fd)
        wait_free(fd, fcntl.lockf)
    return os.stat(node.path("key")).st_size


@pytest.mark.parametrize("opens_first", [False, True], ids=["under the lock", "before the lock"])
def test_a_strangers_unlock_leaves_the_value(node, opens_first):
    for kind, how in RELEASES:
        node.write("key", "old value")
        if opens_first:
            producer = start(PRODUCER, node.path("key"))
        locker = start(LOCKER, node.path("lock"), kind, how)
        if not opens_first:
            producer = start(PRODUCER, node.path("key"))
        finish(locker)
        assert size_for_next_holder(node) == len("old value"), (kind, how)
        assert finish(producer) == ""
        assert node.read("key") == "new"


@pytest.mark.long
def test_a_child_is_a_stranger_to_a_later_lock(node):
    with opened(node.path("lock")) as lock:
        producer = start(PRODUCER, node.path("key"))
        fcntl.flock(lock, fcntl.LOCK_SH)
    assert size_for_next_holder(node) == len("old")
    finish(producer)


def test_a_child_that_has_closed_the_file_before_its_lock_is_a_stranger(node):
    script = f"exec 3>key; (exec 3>&- 9<lock; flock 9; true); {WAIT}; echo new >&3"
    with subprocess.Popen(["bash", "-c", script], cwd=node.mount, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as shell:
        assert shell.stdout.readline() == b"\n"
        assert size_for_next_holder(node) == len("old")


@pytest.mark.long
def test_a_stranger_is_known_after_a_restart_in_place(node):
    locker = start(LOCKER, node.path("lock"), *RELEASES[0])
    producer = start(PRODUCER, node.path("key"))
    restart(node)
    finish(locker)
    assert size_for_next_holder(node) == len("old")
    finish(producer)


# Each releases the lock and prints a line, while the truncation's descriptor stays open.
WAIT = "echo; read"
HOLDERS = {
    "opened before": f"exec 3>key 9<lock; flock 9; flock -u 9; {WAIT}",
    "closed": f"exec 3>key 9<lock; flock 9; exec 9<&-; {WAIT}",
    "inherited by the unlocker": f"exec 3>key; (flock 9; flock -u 9) 9<lock; {WAIT}",
    "inherited by a subshell that exits": f"exec 3>key; (flock 9; true) 9<lock; {WAIT}",
    "inherited by flock(1)": f"exec 3>key; flock lock true; {WAIT}",
    "child": "exec 9<lock; flock 9; coproc { exec 9<&- 3>key; echo; read; }; read <&$COPROC; "
             f"flock -u 9; {WAIT}",
    "child that shares a later lock": "exec 9<lock; coproc { exec 3>key; echo; read; }; read <&$COPROC; "
                                      f"flock 9; flock -u 9; {WAIT}",
    "orphan": "exec 8<&0 9<lock; flock 9; read < <( (exec 9<&- 3>key; echo; read <&8) & ); "
              f"flock -u 9; {WAIT}",
    "daemon with the descriptor": "exec 8<&0 9<lock; flock 9; "
                                  "read < <(setsid -f bash -c 'exec 3>key; echo; read <&8'); "
                                  f"flock -u 9; {WAIT}",
    "opener that has exited": "exec 8<&0 9<lock; flock 9; (exec 9<&- 3>key; read <&8 & ); "
                              f"flock -u 9; {WAIT}",
}


@pytest.mark.parametrize("holder", HOLDERS)
def test_the_next_holder_finds_what_the_last_one_has_emptied(node, holder):
    with subprocess.Popen(["bash", "-c", HOLDERS[holder]], cwd=node.mount, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as shell:
        assert shell.stdout.readline() == b"\n"
        assert size_for_next_holder(node) == 0


def test_a_stop_drops_an_unwritten_truncation(node):
    producer = start(PRODUCER, node.path("key"))
    node.stop()
    release(producer)
    assert finish(producer) == f"{errno.ENOTCONN}\n"
    node.restart()
    assert node.read("key") == "old"


@pytest.mark.long
def test_a_stop_keeps_a_new_file_and_empties_no_other(cluster):
    for _ in range(3):
        cluster.add().environment[STRETCH] = "1000"
    cluster.start_all()
    first, second, _ = cluster.nodes
    first.wait_level()
    second.write("found", "old")
    script = "import sys; files = [open(name, 'w') for name in sys.argv[1:]]; print(flush=True); input()"
    with start(script, first.path("new"), first.path("found")) as opener:
        second.write("found", "value")
        first.stop()
        opener.send_signal(signal.SIGKILL)
    assert (second.read("new"), second.read("found")) == ("", "value")
