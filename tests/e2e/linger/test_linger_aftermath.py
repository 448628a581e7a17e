# SPDX-License-Identifier: MIT
"""After a crash: who is named, and what goes on beside a fenced process or a store that is behind."""
import itertools
import os
import signal

import pytest

from cluster import PATIENCE_S
from commands import ctl, ctl_json
from inotify import children, wait_applied
from lingering import LINGER, crash, take_over
from restarts import proc_text, restart
from waiting import eventually

pytestmark = pytest.mark.long


def lock(name):
    return f"fd = open({name!r}, O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)"


def named(node):
    health = node.status()["health"]
    return set(map(int, health.split("process ")[1].split(", "))) if health.startswith("fenced") else set()


@pytest.mark.on_clients
def test_each_service_that_has_lost_its_lock_is_named(lone, program):
    changes = {"own": "write(fd, b'x') and 0", "other": "mkdir('dir')",
               "children": "set_inheritable(fd, True) or system('mkdir dir 2>/dev/null')"}
    services = {name: program(lone.mount, lock(name)) for name in (*changes, "idle")}
    pids = {p.process.pid for p in services.values()}
    crash(lone)
    eventually("their names", lambda: all(services[name](change) for name, change in changes.items())
               and named(lone) == pids)
    assert lone.metric("fenced_processes") == 4
    for pid in pids:
        lone.hear(f"process {pid} is fenced")
    ctl(lone, "wait")
    if lone.member is lone:
        listed = ctl_json(lone.mount, "locks")
        assert {(row["path"], row["pid"], row["node"]) for row in listed if row["state"] == "lost"} == {
            (f"/{name}", p.process.pid, lone.name) for name, p in services.items()}
    services["own"].process.kill()
    services["idle"].process.kill()
    services["other"]("close(fd)")
    eventually("one name", lambda: named(lone) == {services["children"].process.pid})
    services["children"].process.kill()
    lone.wait("health", lambda status: status["health"] == "ok")
    assert lone.metric("fenced_processes") == 0


@pytest.mark.parametrize("locked", ["mapped", "other"])
def test_a_service_is_named_once_its_stores_are_undone(lone, program, locked):
    """LMDB then finds its mutex locked, and makes no further call."""
    lone.write("mapped", "old")
    p = program(lone.mount, f"{lock(locked)}; m = mmap.mmap(open('mapped', O_RDWR), 0); m[0]")
    crash(lone)
    store = "m[:] = b'new'; m.flush()"
    assert p(store) == "EIO"
    eventually("its name", lambda: named(lone) == {p.process.pid})
    listed = ctl_json(lone.mount, "locks")
    assert [row["path"] for row in listed if row["state"] == "lost"] == [f"/{locked}"]

    program(lone.mount, lock("third"))  # failed writebacks are examined only while a lock is held
    assert [p(store) for _ in range(10)] == ["EIO"] * 10
    p.process.kill()
    lone.hear("is no longer fenced")
    assert sum("changes to the mapping" in line for line in lone.lines) < 3


def test_a_service_that_has_outlived_its_mount_is_named(lone, program):
    idle = [program("/", lock(lone.path(name))) for name in ("lock", "second")]
    lone.stop()
    lone.restart()
    eventually("their names", lambda: named(lone) == {p.process.pid for p in idle})
    for p in idle:
        assert p(f"mkdir({lone.path('dir')!r})") == "EIO"
        p("close(fd)")
    eventually("its recovery", lambda: not named(lone))


# ---- Shared memory beside a fenced process ----------------------------------------------------

CONNECT = (f"import sqlite3; db = sqlite3.connect('db', timeout={PATIENCE_S}, isolation_level=None); "
           "db.executescript('PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(x)')")
INSERT = "db.execute('INSERT INTO t VALUES (1)').execute('SELECT count(*) FROM t').fetchone()[0]"


@pytest.mark.on_clients
@pytest.mark.repeats
def test_new_processes_use_a_database_beside_fenced_ones(lone, program):
    rows = itertools.count(1)
    idle = program(lone.mount, CONNECT)
    assert idle(INSERT) == next(rows)
    for event in lambda: restart(lone), idle.process.kill:
        crash(lone)
        first = program(lone.mount, CONNECT)
        assert first(INSERT) == next(rows)
        event()
        second = program(lone.mount, CONNECT)
        for p in second, first, second, first:
            assert p(INSERT) == next(rows)
    assert first("db.execute('PRAGMA integrity_check').fetchall()") == [("ok",)]


@pytest.mark.parametrize("consistency, name", [("linearizable", "db-shm"), ("local", "lock.mdb")])
def test_a_fenced_process_shares_no_store_with_new_users(cluster, program, consistency, name):
    cluster.start(1, ["-o", f"{LINGER},timeout={PATIENCE_S},consistency={consistency}"])
    (node,) = cluster.nodes
    node.wait_level()
    node.write(name, "....")
    use = f"fd = open('{name}', O_RDWR); fcntl.lockf(fd, fcntl.LOCK_SH, 1); m = mmap.mmap(fd, 0); m[0]"
    old = program(node.mount, use)
    crash(node)
    old.do("m[0:1] = b'O'")
    new = program(node.mount, use)
    old.do("m[1:2] = b'O'")
    new.do("m[2:3] = b'N'")
    assert (old("m.flush()"), old(f"open('{name}', O_RDWR)"), old("mkdir('dir')")) == ("EIO",) * 3
    assert new("m.flush(), m[:], mkdir('dir')") == (None, b"..N.", None)

    old.do("m[1:2] = b'O'; m.close()")
    old("close(fd)")
    old.do(f"{use}; m[3:4] = b'R'")
    assert new("m[:]") == b"..NR"
    for p in old, new:
        p.do("m.close(); close(fd)")
    assert node.read(name) == "..NR"


# ---- A store that is behind -------------------------------------------------------------------


def crash_right_after(node, p, statements):
    """The store commits late, so the next daemon most likely lacks that change."""
    p.do(f"{statements}; kill({node.process.pid}, 9)")
    node.kill()


def test_an_unchanged_mapping_outlives_crashes_without_a_quorum(start_pair, program):
    node, other = start_pair()
    other.write("code", "code")
    other.write("key", "old")
    p = program(node.mount, "text, key = open('code', O_RDONLY), open('key', O_RDWR)")
    p.do("pages = mmap.mmap(text, 0, mmap.MAP_PRIVATE)")
    restart(node)  # which commits the store
    assert p("pwrite(key, b'old', 0)") == 3
    crash_right_after(node, p, "pwrite(key, b'new', 0)")
    other.pause()
    node.start_argv = node.argv(other.address, ["-o", f"{LINGER},timeout=2"])  # the read of key waits it out
    for next_daemon in take_over, crash:
        next_daemon(node)
        assert p("pread(text, 9, 0), pages[:]") == (b"code", b"code")
    assert p("pread(key, 9, 0)") in ("ESTALE", b"new")
    assert p("pages[:]") == b"code"
    other.resume()


@pytest.mark.real_deadlines
def test_kill_ends_calls_that_wait_for_the_store(start_pair, program):
    node, other = start_pair("timeout=3600")
    for name in "key", "mapped":
        other.write(name, "old")
    reader, idle = (program(node.mount, "fd = open('key', O_RDONLY)") for _ in range(2))
    mapper = program(node.mount, "m = mmap.mmap(open('mapped', O_RDWR), 0); m[0]")
    restart(node)  # which commits the store, so that the mapping can be read
    crash_right_after(node, program(node.mount), "pwrite(open('key', O_RDWR), b'new', 0)")
    other.pause()
    take_over(node)
    reader.put_in_flight(node, "stat('key')")
    mapper.do("m[:] = b'new'")
    for p in reader, idle, mapper:
        p.process.kill()
    assert [p.process.wait(PATIENCE_S) for p in (reader, idle, mapper)] == [-signal.SIGKILL] * 3
    other.resume()
    eventually("the store", lambda: other.read("mapped") == "new")


def test_a_new_working_directory_keeps_its_path(start_pair, program):
    node, other = start_pair(f"consistency=local,timeout={PATIENCE_S}")
    for name, made in ("new", "mkdir('new')"), ("again", "mkdir('again'); rmdir('again'); mkdir('again')"):
        p = program(node.mount)
        crash_right_after(node, p, f"mkdir('gone'); stat('gone'); {made}; chdir('{name}')")
        take_over(node)
        os.rmdir(other.path("gone"))
        eventually("the invalidations", lambda: p("path.exists('../gone')") is False)
        p.do(f"{lock('lock')}; close(fd)")  # which waits for the rest of them
        assert p("getcwd()") == node.path(name)


# ---- The daemon's children --------------------------------------------------------------------


def test_a_child_that_cannot_exit_is_freed(start_pair, program):
    """The replayer waits, unkillably, for a directory's lock, whose holder waits for the daemon."""
    node, other = start_pair(f"consistency=local,timeout={PATIENCE_S}")
    os.mkdir(other.path("dir"))
    other.write("key", "value")
    wait_applied(node, other)
    watcher = program(node.mount, "from inotify import Watcher; w = Watcher('dir')")
    maker, reader = program(node.path("dir")), program(node.mount)
    os.mkdir(other.path("dir/first"))  # a file's close would still be replayed after its creation
    watcher.do("w.wait(('create dir', 'first'))")
    (replayer,) = children(node.process.pid)

    def is_in(states):
        return any(f"State:\t{state}" in proc_text(f"/proc/{replayer}/status") for state in states)

    eventually("its rest", lambda: "unix" in (at := proc_text(f"/proc/{replayer}/wchan")) or "skb" in at)
    os.kill(replayer, signal.SIGSTOP)
    os.mkdir(other.path("dir/second"))
    wait_applied(node, other)
    other.pause()
    maker.put_in_flight(node, "mkdir('mine')")
    # That may have been its GETATTR, which comes before the lock.
    eventually("the lock's holder", lambda: "fuse_mkdir" in proc_text(f"/proc/{maker.process.pid}/stack"))
    os.kill(replayer, signal.SIGCONT)
    eventually("its wait", lambda: is_in("D"))
    node.kill()
    eventually("its exit", lambda: not is_in("DSR"))
    reader.block("cat('key')")
    other.resume()
    take_over(node)
    assert reader.result() == b"value" and maker.result() in (None, "ETIMEDOUT", "EINTR")
