# SPDX-License-Identifier: MIT
"""Locks that exclude across nodes, and what becomes of those of a node that is gone."""
import contextlib
import errno
import fcntl
import os
import signal
import sqlite3
import struct
import subprocess
import time

import pytest

from cluster import until_done
from locking import COUNT, finish, holder, is_free, opened, python, wait_free

LEASE = ("-o", "lock_lease=3")
ROUNDS = 30

# Inserts rows, each in a transaction of its own; prints those that succeeded.
INSERT = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
for i in range(int(sys.argv[3])):
    db.execute("INSERT INTO t VALUES(?, ?)", (sys.argv[2], i))
    print(i)
"""


@pytest.mark.long
@pytest.mark.parametrize("how", ["flock", "lockf"])
def test_a_counter_that_three_nodes_raise_loses_nothing(three, how):
    three.nodes[0].write("counter", "0\n")
    finished = [finish(p) for p in [python(COUNT, node.path("counter"), how, ROUNDS)
                                    for node in three.nodes for _ in range(2)]]
    for node in three.nodes:
        assert node.read("counter") == f"{ROUNDS * len(finished)}\n"
    three.wait_equal()


def test_ranges_exclude_where_they_overlap(three):
    a, b, _ = three.nodes
    with opened(a.path("f")) as mine, opened(b.path("f")) as other:
        fcntl.lockf(mine, fcntl.LOCK_EX, 10, 0)
        fcntl.lockf(mine, fcntl.LOCK_SH, 10, 20)
        with pytest.raises(BlockingIOError):
            fcntl.lockf(other, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 9)
        fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 10)
        fcntl.lockf(other, fcntl.LOCK_SH | fcntl.LOCK_NB, 5, 25)
        ask = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        found = struct.unpack("hhqqi4x", fcntl.fcntl(other, fcntl.F_GETLK, ask))
        assert found == (fcntl.F_WRLCK, os.SEEK_SET, 0, 10, 0)  # pid 0: the holder is on another node
        assert is_free(other)  # flock(2) knows nothing of these
        os.close(os.open(a.path("f"), os.O_RDONLY))  # ends them all, as POSIX has it
        fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize("name", [".status", ".leader"])
def test_locks_on_special_files_are_node_local(three, name):
    a, b, _ = three.nodes
    with opened(a.path(name), os.O_RDONLY) as here, opened(b.path(name), os.O_RDONLY) as elsewhere:
        with opened(a.path(name), os.O_RDONLY) as mine:
            fcntl.lockf(mine, fcntl.LOCK_SH)
            fcntl.flock(mine, fcntl.LOCK_EX)
            assert not is_free(here)
            assert is_free(elsewhere)
        wait_free(here)


def test_an_ofd_lock_ends_with_its_open_file(three):
    a, b, _ = three.nodes
    whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
    with opened(b.path("f")) as other:
        with opened(a.path("f")) as mine:
            fcntl.fcntl(mine, 37, whole)  # F_OFD_SETLK
            os.close(os.open(a.path("f"), os.O_RDONLY))
            assert not is_free(other, fcntl.lockf)
        wait_free(other, fcntl.lockf)


def test_a_wait_ends_with_the_lock_or_a_signal(three):
    a, b, _ = three.nodes
    a.write("f", "0")
    with holder(a.path("f")) as first:
        waits = python(COUNT, b.path("f"), "flock", 1)
        with opened(b.path("f")) as fd:
            def on_alarm(*_):
                raise InterruptedError
            before = signal.signal(signal.SIGALRM, on_alarm)
            with pytest.raises(InterruptedError):
                signal.setitimer(signal.ITIMER_REAL, 0.2)
                fcntl.flock(fd, fcntl.LOCK_EX)
            signal.signal(signal.SIGALRM, before)
        assert waits.poll() is None
        first.stdin.write("\n")
        first.stdin.flush()
        finish(waits)
    assert b.read("f") == "1\n"


@pytest.mark.long
def test_an_unlock_wakes_only_one_of_many_waiters(three):
    """So the cost of a lock does not grow with the number of waiters."""
    a, b, _ = three.nodes
    a.write("f", "0")
    count = 20
    with holder(a.path("f")) as first:
        applied = int(b.status()["applied_index"])
        waiting = [python(COUNT, b.path("f"), "flock", 1) for _ in range(count)]
        b.wait("all of them", lambda s: int(s["applied_index"]) >= applied + count)
        first.stdin.write("\n")
        first.stdin.flush()
        for process in waiting:
            finish(process)
    assert b.read("f") == f"{count}\n"
    # Each takes one failed attempt, then LOCK, WRITE and UNLOCK. Waking all waiters would take 250.
    assert int(b.status()["applied_index"]) - applied < 6 * count


def test_a_deadlock_gives_edeadlk(three):
    a, b, _ = three.nodes
    a.write("f", "0")
    a.write("g", "0")
    script = """
import fcntl, os, sys
f, g = (os.open(p, os.O_RDWR) for p in sys.argv[1:])
fcntl.lockf(f, fcntl.LOCK_EX)
print("locked", flush=True)
sys.stdin.readline()
try:
    fcntl.lockf(g, fcntl.LOCK_EX)
    print("got it")
except OSError as e:
    print(e.errno)
"""
    both = [python(script, a.path("f"), a.path("g"), stdin=subprocess.PIPE),
            python(script, b.path("g"), b.path("f"), stdin=subprocess.PIPE)]
    for process in both:
        assert process.stdout.readline() == "locked\n"
    for process in both:
        process.stdin.write("\n")
        process.stdin.flush()
    assert sorted(map(finish, both)) == [f"{errno.EDEADLK}\n", "got it\n"]


def test_a_dead_nodes_lock_is_free_soon(cluster):
    cluster.start(3, LEASE)
    dead = cluster.leader()
    other = cluster.others(dead)[0]
    other.write("f", "0")
    with opened(other.path("f")) as fd:
        with holder(dead.path("f")):
            assert not is_free(fd)
            dead.kill()
            subprocess.run(["umount", "-l", dead.mount], check=True)
            wait_free(fd)
        dead.restart()


def test_a_node_that_stops_gives_its_locks_up(three):
    """At once, not when they would have ended by themselves."""
    a, b, _ = three.nodes
    with opened(b.path("f")) as fd, holder(a.path("f")):
        assert not is_free(fd)
        a.stop()
        assert is_free(fd)


@pytest.mark.long
def test_a_partitioned_holder_overwrites_nothing(cluster):
    """Neither what was on its way when the lock was lost, nor anything later, until it is closed."""
    cluster.add_namespaces(3)
    cluster.start_all(LEASE)
    lost = cluster.others(cluster.leader())[0]
    other = cluster.others(lost)[0]
    other.write("f", "first\n")
    with opened(lost.path("f")) as old, opened(other.path("f")) as new:
        fcntl.flock(old, fcntl.LOCK_EX)
        cluster.cut(lost)
        wait_free(new)
        fcntl.flock(new, fcntl.LOCK_EX)
        os.pwrite(new, b"other\n", 0)
        cluster.mend(lost)
        cluster.wait_whole()
        for write in (lambda: os.pwrite(old, b"stale!", 0), lambda: lost.write("g", "stale")):
            with pytest.raises(OSError) as e:
                until_done(write)
            assert e.value.errno == errno.EIO
        assert lost.read("f") == "other\n"
    until_done(lambda: lost.write("g", "fresh"))
    with opened(lost.path("f")) as fd:
        wait_free(fd)


@pytest.mark.long
def test_a_leader_that_wakes_up_deposed_ends_no_lease(cluster):
    """As after a pause of its virtual machine: its network returns a moment after it does."""
    cluster.add_namespaces(3)
    cluster.start_all(["-o", "lock_lease=8"])
    old = cluster.leader()
    one, two = cluster.others(old)
    one.write("f", "")
    with opened(one.path("f")) as held, opened(two.path("f")) as other:
        fcntl.flock(held, fcntl.LOCK_EX)
        time.sleep(1.5)  # the leader looks for holders once a second
        old.pause()
        cluster.cut(old)
        time.sleep(8.5)
        old.resume()
        old.wait("its step-down", lambda s: s["state"] != "leader")
        cluster.mend(old)
        until_done(lambda: old.write("g", "after all that it had proposed"))
        assert not is_free(other)
        assert os.write(held, b"x") == 1


def test_a_holder_on_a_paused_node_is_fenced(cluster):
    cluster.start(3, LEASE)
    stopped = cluster.others(cluster.leader())[0]
    other = cluster.others(stopped)[0]
    other.write("f", "first\n")
    with opened(stopped.path("f")) as old, opened(other.path("f")) as new:
        fcntl.lockf(old, fcntl.LOCK_EX)
        stopped.pause()
        wait_free(new, fcntl.lockf)
        os.pwrite(new, b"other\n", 0)
        stopped.resume()
        with pytest.raises(OSError) as e:
            until_done(lambda: os.pwrite(old, b"stale!", 0))
        assert e.value.errno == errno.EIO
    assert other.read("f") == "other\n"


def test_sqlite_takes_writers_on_three_nodes(three):
    a = three.nodes[0]
    with contextlib.closing(sqlite3.connect(a.path("db"))) as db:
        db.execute("CREATE TABLE t(node, i)")
    writers = {node.name: python(INSERT, node.path("db"), node.name, 10) for node in three.nodes}
    done = [(name, int(i)) for name, p in writers.items() for i in finish(p).split()]
    assert len(done) == 30
    for node in three.nodes:
        with contextlib.closing(sqlite3.connect(node.path("db"))) as db:
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            assert sorted(db.execute("SELECT node, i FROM t")) == sorted(done)


@pytest.mark.long
def test_only_one_node_at_a_time_can_use_a_wal_database(three):
    """On another one SQLite says that it is busy, and does not try for ten seconds to find out."""
    a, b, _ = three.nodes
    with contextlib.closing(sqlite3.connect(a.path("db"), isolation_level=None)) as db:
        db.execute("PRAGMA journal_mode=WAL")
        db.execute("CREATE TABLE t(i)")
        with contextlib.closing(sqlite3.connect(b.path("db"), timeout=0)) as second:
            for statement in "SELECT * FROM t", "INSERT INTO t VALUES(2)":
                with pytest.raises(sqlite3.OperationalError, match="database is locked"):
                    second.execute(statement).fetchall()
        db.execute("INSERT INTO t VALUES(1)")
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    with contextlib.closing(sqlite3.connect(b.path("db"))) as second:
        assert second.execute("SELECT * FROM t").fetchall() == [(1,)]
        with contextlib.closing(sqlite3.connect(b.path("db"))) as third:
            assert third.execute("SELECT * FROM t").fetchall() == [(1,)]


def test_ofd_locks_have_no_deadlock_detection(three):
    """fcntl(2): no EDEADLK for them."""
    a, b, _ = three.nodes
    a.write("f", "0")
    a.write("g", "0")
    script = """
import fcntl, os, struct, sys
whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
f, g = (os.open(p, os.O_RDWR) for p in sys.argv[1:])
fcntl.fcntl(f, 38, whole)  # F_OFD_SETLKW
print("locked", flush=True)
sys.stdin.readline()
fcntl.fcntl(g, 38, whole)
"""
    both = [python(script, a.path("f"), a.path("g"), stdin=subprocess.PIPE),
            python(script, b.path("g"), b.path("f"), stdin=subprocess.PIPE)]
    for process in both:
        assert process.stdout.readline() == "locked\n"
    for process in both:
        process.stdin.write("\n")
        process.stdin.flush()
    time.sleep(0.3)  # nothing tells that nothing comes
    assert [process.poll() for process in both] == [None, None]
    both[0].kill()
    finish(both[1])
    both[0].communicate()


@pytest.mark.long
def test_a_file_has_a_thousand_locks_at_most(three):
    a, b, _ = three.nodes
    with opened(a.path("f")) as mine, opened(b.path("f")) as other:
        for i in range(1024):
            fcntl.lockf(mine, fcntl.LOCK_EX, 1, 2 * i)
        for fd in mine, other:
            with pytest.raises(OSError) as e:
                fcntl.lockf(fd, fcntl.LOCK_EX, 1, 5000)
            assert e.value.errno == errno.ENOLCK
        fcntl.lockf(mine, fcntl.LOCK_UN, 1, 0)
        fcntl.lockf(other, fcntl.LOCK_EX, 1, 5000)


@pytest.mark.long
def test_a_file_is_closed_without_a_quorum(cluster):
    """What was locked is given up, and nothing fails."""
    cluster.start(3)
    node = cluster.others(cluster.leader())[0]
    node.write("f", "0")
    fds = [os.open(node.path("f"), os.O_RDWR) for _ in range(3)]
    fcntl.lockf(fds[0], fcntl.LOCK_EX)
    fcntl.flock(fds[1], fcntl.LOCK_EX)
    dead = cluster.others(node)
    for other in dead:
        other.kill()
    node.wait("the loss of the quorum", lambda s: s["quorum"] == "no 1/3" and s["leader"] == "-")
    for fd in fds:
        os.close(fd)
    for other in dead:
        other.restart()
    cluster.wait_whole()
    with opened(dead[0].path("f")) as fd:
        wait_free(fd)
        wait_free(fd, fcntl.lockf)


@pytest.mark.parametrize("lock", ["9>>lock", "9<key"])
def test_a_shell_reads_the_new_value_once_flock_has_locked_for_it(three, lock):
    node, other = three.nodes[:2]
    node.write("key", "old\nold\n")
    done = node.shell(f"""exec 3<key {lock}; read -r first <&3
        (printf 'new\\nnew\\n' >{other.path("key")})
        flock 9; read -r second <&3; echo $first $second""")
    assert done.stdout == "old new\n", done


def test_a_lock_of_an_open_file_is_not_shown_after_its_close(three):
    """close(2) does not wait for RELEASE, which unlocks. Another lock stays visible."""
    def flock(kind, start, length):
        return struct.pack("hhqqi4x", kind, os.SEEK_SET, start, length, 0)

    def shown(length):
        found = fcntl.fcntl(tester, fcntl.F_OFD_GETLK, flock(fcntl.F_WRLCK, 0, length))
        return struct.unpack_from("hhq", found)

    node = three.others(three.leader())[0]
    node.wait_level()
    with opened(node.path("key")) as tester, opened(node.path("key")) as keeper:
        until_done(lambda: fcntl.fcntl(keeper, fcntl.F_OFD_SETLKW, flock(fcntl.F_RDLCK, 10, 1)))
        for _ in range(10):
            with opened(node.path("key")) as fd:
                fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, flock(fcntl.F_WRLCK, 0, 10))
                assert shown(10) == (fcntl.F_WRLCK, os.SEEK_SET, 0)
            assert shown(0) == (fcntl.F_RDLCK, os.SEEK_SET, 10)
