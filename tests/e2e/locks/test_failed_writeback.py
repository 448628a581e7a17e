# SPDX-License-Identifier: MIT
"""A failed writeback does not undo the stores of a lock's holder (src/fuse/writeback/failed_pages.h).

syncfs(2) stands for the kernel's own writeback. The node's retries are stretched, so retained bytes
stay until a test asks for something that commits them.
"""
import contextlib
import ctypes
import errno
import fcntl
import json
import os
import subprocess
import time

import pytest

from cluster import PATIENCE_S, until_done, write_until_done
from dirty_pages import allow_dirty_pages, launder
from disks import MIB, small_disks
from faults import delayed_calls
from lingering import waits_for_mount
from locking import is_free, opened, python, wait_free
from restarts import restart, try_restart
from waiting import eventually

# Runs each line, and prints its value or its errno.
OBEY = """
import fcntl, json, mmap, os, sys
from fcntl import LOCK_EX, LOCK_SH, LOCK_UN, flock, lockf
os.chdir(sys.argv[1])
for line in sys.stdin:
    *statements, last = json.loads(line).split("; ")
    try:
        exec("\\n".join(statements))
        value = eval(last)
    except OSError as e:
        value = e.errno
    print(json.dumps(value.decode() if isinstance(value, bytes) else value), flush=True)
"""


@contextlib.contextmanager
def program(node, script=OBEY):
    """Yields a function that sends it a line. It is no part of this process, since it may be fenced."""
    allow_dirty_pages(node)
    process = python(script, node.mount, stdin=subprocess.PIPE)

    def ask(line):
        print(json.dumps(line), file=process.stdin, flush=True)
        return json.loads(process.stdout.readline())

    try:
        yield ask
    finally:
        process.kill()
        process.communicate()


def hook(node, word):
    os.getxattr(node.path(".status"), f"trusted.raftfs.{word}")


def failures(node):
    """Of requests, so far."""
    lines = node.read(".raft/metrics").splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith("raftfs_fuse_failures_total{"))


def write_back_in_vain(node, root, store=lambda: None):
    """syncfs(2) does not wait for FUSE."""
    before = failures(node)
    store()
    ctypes.CDLL(None).syncfs(root)
    eventually("a failed writeback", lambda: failures(node) > before)


def fail_writeback(node, ask, fault="refuse", store="0"):
    """
    msync(2) reports it once, and commits nothing then. The kernel may write a page back
    at any time, so only what `store` changes is sure to be dirty once the fault is armed.
    """
    with opened(node.mount, os.O_RDONLY) as root:
        hook(node, fault)
        write_back_in_vain(node, root, lambda: ask(store))
    assert ask("m.flush()") in (errno.ENOSPC, errno.ETIMEDOUT)


def stored(node, name="f"):
    """The replica's content, without retained bytes."""
    return node.read(f".raft/local/{name}")


def map_and_store(ask, name="f", lock="lockf(fd, LOCK_EX)"):
    assert ask(f"fd = os.open('{name}', os.O_RDWR); m = mmap.mmap(fd, 0); {lock}; m[:3] = b'new'; 0") == 0


def mapped(ask):
    """An open or else mmap(2) drops the cached pages. A close would also release the program's locks."""
    return ask("reopened = os.open(f'/proc/self/fd/{fd}', os.O_RDONLY); "
               "globals().setdefault('maps', []).append(mmap.mmap(reopened, 0, mmap.MAP_PRIVATE)); m[:3]")


def is_fenced(ask):
    result = ask("os.mkdir('dir'); os.rmdir('dir')")
    assert result in (None, errno.EIO)
    return result == errno.EIO


def is_locked(node, name, lock=fcntl.lockf):
    with opened(node.path(name)) as fd:
        return not is_free(fd, lock)


@pytest.fixture
def node(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    node.write("f", "old")
    return node


# ---- Reads and later changes ------------------------------------------------------------------


@pytest.mark.on_clients
@pytest.mark.old_kernel
def test_the_bytes_are_read_on_this_node_and_committed_later(node):
    with program(node) as ask:
        for fault in "refuse", "lose", "land":
            node.write("f", "old")
            ask("fd = os.open('f', os.O_RDWR); m = mmap.mmap(fd, 0); lockf(fd, LOCK_EX)")
            fail_writeback(node, ask, fault, store="m[:3] = b'new'; 0")
            assert (mapped(ask), node.read("f")) == ("new", "new")
            assert stored(node) == ("new" if fault == "land" else "old")
            if fault == "lose":
                assert ask("m.flush()") is None
            else:
                hook(node, "deadline")
                eventually("the commit", lambda: stored(node) == "new")
            assert (stored(node), mapped(ask), is_fenced(ask)) == ("new", "new", False)


def test_without_a_lock_the_mapping_shows_what_is_stored(node):
    with program(node) as ask:
        map_and_store(ask, lock="0")
        fail_writeback(node, ask)
        eventually("the invalidation", lambda: ask("m[:]") == "old")
        assert not is_fenced(ask)


def test_the_bytes_are_no_hole(node):
    os.truncate(node.path("f"), 4 * MIB)
    with program(node) as ask:
        ask(f"fd = os.open('f', os.O_RDWR); m = mmap.mmap(fd, 0); lockf(fd, LOCK_EX); m[{MIB}] = 1; 0")
        fail_writeback(node, ask)
        assert ask(f"os.lseek(fd, {MIB}, os.SEEK_DATA), os.lseek(fd, {MIB}, os.SEEK_HOLE)") == [MIB, 4 * MIB]
        assert ask(f"os.lseek(fd, {4 * MIB}, os.SEEK_DATA)") == errno.ENXIO


def punch(ask):
    mode = 3  # FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE
    assert ask(f"libc.fallocate(fd, {mode}, ctypes.c_long(1), ctypes.c_long(1))") == 0


@pytest.mark.on_clients
def test_later_changes_supersede_the_bytes(cluster):
    cluster.start(2)
    node, other = cluster.nodes
    node.wait_level()
    changes = [(lambda: ask("os.pwrite(fd, b'E', 1)"), "nEw"),
               (lambda: ask("m[1:2] = b'E'; m.flush()"), "nEw"),
               (lambda: punch(ask), "n\0w"),
               (lambda: ask("os.ftruncate(fd, 1); os.ftruncate(fd, 3)"), "n\0\0"),
               (lambda: (os.truncate(other.path("f"), 1), os.truncate(other.path("f"), 3)), "n\0\0"),
               (lambda: other.write("f", "far"), "far"),
               (lambda: node.write("f", "put"), "put"),
               (lambda: node.write(".raft/txn", "put f txn\ncommit\n"), "txn")]
    with program(node) as ask:
        ask("import ctypes; libc = ctypes.CDLL(None); 0")
        for change, expected in changes:
            node.write("f", "old")
            ask("fd = os.open('f', os.O_RDWR); m = mmap.mmap(fd, 0); lockf(fd, LOCK_EX)")
            fail_writeback(node, ask, store="m[:3] = b'new'; 0")
            change()
            assert (node.read("f"), mapped(ask)) == (expected, expected)
            assert ask("lockf(fd, LOCK_UN)") is None
            assert other.read("f") == expected
        assert not is_fenced(ask)


def test_a_removed_file_keeps_its_bytes(node):
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        assert ask("os.unlink('f'); os.pwrite(fd, b'E', 1)") == 1
        assert mapped(ask) == "nEw"
        assert ask("lockf(fd, LOCK_UN)") is None
        assert (mapped(ask), is_fenced(ask)) == ("nEw", False)


def test_a_commit_undoes_no_concurrent_write(node):
    """Each round is asked for while a write of the same bytes is on its way."""
    with program(node) as ask:
        ask("import threading; 0")
        for i in range(30):
            map_and_store(ask)
            fail_writeback(node, ask)
            calls = ["lambda: lockf(fd, LOCK_UN)", f"lambda: os.pwrite(fd, b'{i:03}', 0)"]
            in_order = ", ".join(reversed(calls) if i % 2 else calls)
            ask(f"threads = [threading.Thread(target=call) for call in ({in_order})]; "
                "[thread.start() for thread in threads]; [thread.join() for thread in threads]")
            assert (stored(node), mapped(ask)) == (f"{i:03}", f"{i:03}")


# ---- Unlocking --------------------------------------------------------------------------------

RELEASES = {"F_UNLCK": ("lockf(fd, LOCK_EX)", "lockf(fd, LOCK_UN)"),
            "range": ("lockf(fd, LOCK_EX)", "lockf(fd, LOCK_UN, 1)"),
            "downgrade": ("lockf(fd, LOCK_EX)", "lockf(fd, LOCK_SH)"),
            "close": ("lockf(fd, LOCK_EX)", "os.close(os.dup(fd))"),
            "LOCK_UN": ("flock(fd, LOCK_EX)", "flock(fd, LOCK_UN)"),
            "flock downgrade": ("flock(fd, LOCK_EX)", "flock(fd, LOCK_SH)"),
            "flock upgrade": ("flock(fd, LOCK_SH)", "flock(fd, LOCK_EX)"),
            "last close": ("flock(fd, LOCK_EX)", "m.close(); os.close(fd)")}


@pytest.mark.on_clients
def test_every_release_commits_the_bytes_first(node):
    with program(node) as ask:
        for i, (how, (lock, release)) in enumerate(RELEASES.items()):
            node.write(i, "old")
            map_and_store(ask, i, lock)
            fail_writeback(node, ask)
            assert stored(node, i) == "old"
            assert ask(release) is None, how
            if how == "last close":
                with opened(node.path(i)) as fd:
                    wait_free(fd)
            assert stored(node, i) == "new", how
        assert not is_fenced(ask)


@pytest.mark.on_clients
def test_a_refused_commit_fences_only_the_holders_of_that_file(node):
    node.write("g", "old")
    with program(node) as ask, program(node) as sharer, program(node) as bystander:
        map_and_store(bystander, "g")
        fail_writeback(node, bystander)
        sharer("fd = os.open('f', os.O_RDONLY); lockf(fd, LOCK_SH, 1, 10)")
        map_and_store(ask, lock="lockf(fd, LOCK_EX, 1)")
        fail_writeback(node, ask)
        assert bystander("m.flush()") is None

        hook(node, "refuse")
        assert ask("lockf(fd, LOCK_SH, 1)") == errno.ENOSPC
        assert (mapped(ask), is_fenced(ask)) == ("new", False)

        hook(node, "refuse")
        assert ask("lockf(fd, LOCK_UN)") is None
        assert [is_fenced(p) for p in (ask, sharer, bystander)] == [True, True, False]
        node.hear("lock holders get EIO")
        with opened(node.path("f")) as fd:
            wait_free(fd, fcntl.lockf)
        assert is_locked(node, "g")
        hook(node, "deadline")
        assert (mapped(ask), node.read("f"), stored(node, "g")) == ("old", "old", "new")


def test_a_fenced_process_commits_no_bytes_of_its_other_files(node):
    node.write("g", "old")
    with program(node) as ask:
        map_and_store(ask, "g")
        fail_writeback(node, ask)
        ask("other = fd, m; 0")
        map_and_store(ask)
        fail_writeback(node, ask)
        hook(node, "refuse")
        ask("lockf(fd, LOCK_UN)")
        with opened(node.path("g")) as fd:
            wait_free(fd, fcntl.lockf)
        assert (stored(node), node.read("g")) == ("old", "old")


def test_a_close_reports_a_refused_commit(node):
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        hook(node, "refuse")
        assert ask("os.close(fd)") == errno.ENOSPC
        assert not is_locked(node, "f") and not is_fenced(ask)


def test_an_unlock_that_times_out_waits_for_the_bytes(node):
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        hook(node, "lose")
        assert ask("lockf(fd, LOCK_UN)") is None
        with opened(node.path("f")) as fd:
            wait_free(fd, fcntl.lockf)
        assert (stored(node), is_fenced(ask)) == ("new", False)


def test_shared_memory_is_committed_before_its_last_unlock(node):
    node.write("db-shm", "old")
    with program(node) as ask:
        map_and_store(ask, "db-shm", "lockf(fd, LOCK_SH, 1, 128)")
        fail_writeback(node, ask)
        assert ask("lockf(fd, LOCK_SH, 1, 123); lockf(fd, LOCK_UN, 1, 123)") is None
        assert stored(node, "db-shm") == "old"
        assert ask("lockf(fd, LOCK_UN, 1, 128)") is None
        assert stored(node, "db-shm") == "new"


@pytest.mark.long
def test_the_bytes_are_never_committed_after_the_lease_has_ended(cluster):
    cluster.start(3, ("-o", "lock_lease=3"))
    node, other = cluster.others(cluster.leader())
    node.wait_level()
    node.write("f", "old")
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        node.pause()
        with opened(other.path("f")) as fd:
            wait_free(fd, fcntl.lockf)
            os.pwrite(fd, b"far", 0)
        node.resume()
        node.hear("are lost because another node has taken their lock")
        cluster.wait_whole()
        assert until_done(lambda: node.read("f")) == "far"
        assert is_fenced(ask)
    assert other.read("f") == "far"


def test_a_new_holder_is_fenced_if_its_pages_are(node):
    """It shares them with a process that has lost its lock, so they cannot be written."""
    with program(node) as old, program(node) as new:
        map_and_store(old)
        fail_writeback(node, old)
        hook(node, "refuse")
        old("lockf(fd, LOCK_UN)")
        map_and_store(new)
        assert not is_fenced(new)
        assert new("m.flush()") == errno.EIO
        assert is_fenced(new) and stored(node) == "old"


@pytest.mark.long
def test_a_lock_waits_until_discarded_bytes_have_left_the_mapping(node):
    """The file has not changed since its last lock, which is no reason to trust its pages."""
    with program(node) as ask:
        assert ask(f"{MAP}; m[0]; lockf(fd, LOCK_EX); lockf(fd, LOCK_UN); m[:3]") == "old"
        with delayed_calls(node, "writev", 1, thread="notifier"):
            fail_writeback(node, ask, store=STORE)
            assert ask("lockf(fd, LOCK_EX); m[:3]") == stored(node) == "old"


# ---- A lock on another file -------------------------------------------------------------------

LOCK = "lock = os.open('lock', os.O_RDWR | os.O_CREAT); flock(lock, LOCK_EX)"
MAP = "fd = os.open('f', os.O_RDWR); m = mmap.mmap(fd, 0)"
STORE = "m[:3] = b'new'; 0"
FORK = "os.fork() and (os.wait(), os._exit(0))"  # the child reads the next line
DAEMONIZE = "os.fork() and os._exit(0)"
CLOSE = "os.closerange(fd, fd + 2)"  # mmap has a duplicate
HOLDERS = {"the opener": [LOCK, MAP],
           "its parent": [LOCK, FORK, MAP],
           "its parent, which has exited": [LOCK, DAEMONIZE, MAP],
           "an heir of the descriptor": [MAP, FORK, LOCK],
           "an heir of the mapping": [MAP, CLOSE, FORK, LOCK],
           "an orphan with the mapping": [MAP, CLOSE, DAEMONIZE, LOCK]}


@pytest.mark.long
@pytest.mark.on_clients
def test_a_lock_on_another_file_keeps_the_bytes_until_its_release(node):
    for holder, steps in HOLDERS.items():
        for release in "LOCK_UN", "LOCK_SH":
            node.write("f", "old")
            with program(node) as ask:
                assert ask("; ".join([*steps, "0"])) == 0
                fail_writeback(node, ask, store=STORE)
                drop_pages(node, "f")
                assert (ask("m[:3]"), stored(node)) == ("new", "old"), holder
                assert ask(f"flock(lock, {release})") is None
                assert (stored(node), is_fenced(ask)) == ("new", False), holder


@pytest.mark.long
def test_lost_bytes_fence_each_holder_that_maps_the_file(node):
    with program(node) as ask, program(node) as earlier, program(node) as later, program(node) as stranger:
        def lock(name):
            return LOCK.replace("'lock'", repr(name))

        earlier(f"{MAP}; {lock('earlier')}")
        stranger(f"fd = os.open('f', os.O_RDONLY); {lock('stranger')}")
        ask(f"{MAP}; {LOCK}")
        fail_writeback(node, ask, store=STORE)
        later(f"{MAP}; {FORK}; {lock('later')}")
        hook(node, "refuse")
        assert ask("flock(lock, LOCK_UN)") is None
        assert [is_fenced(p) for p in (later, ask, earlier, stranger)] == [True, True, True, False]
        for name in "lock", "earlier", "later":
            with opened(node.path(name)) as fd:
                wait_free(fd)
        assert is_locked(node, "stranger", fcntl.flock) and node.read("f") == "old"


@pytest.mark.long
def test_a_strangers_lock_keeps_no_bytes(node):
    with program(node) as ask, program(node) as stranger:
        stranger(LOCK)
        ask(f"{MAP}; 0")
        fail_writeback(node, ask, store=STORE)
        eventually("the invalidation", lambda: ask("m[:]") == "old")
        assert stranger("flock(lock, LOCK_UN)") is None
        assert (stored(node), is_fenced(ask), is_fenced(stranger)) == ("old", False, False)


# ---- Stopping and restarting ------------------------------------------------------------------


@pytest.mark.on_clients
def test_a_restart_in_place_commits_the_bytes_or_is_refused(node):
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        hook(node, "refuse")
        refused = try_restart(node.mount)
        assert refused.returncode != 0 and "cannot be written back: No space" in refused.stderr, refused
        assert (mapped(ask), stored(node)) == ("new", "old")
        restart(node)
        assert (mapped(ask), stored(node), is_fenced(ask)) == ("new", "new", False)


@pytest.mark.parametrize("fault, expected", [("disarm", "new"), ("refuse", "old")])
def test_a_stop_commits_the_bytes_or_reports_their_loss(node, fault, expected):
    with program(node) as ask:
        map_and_store(ask)
        fail_writeback(node, ask)
        hook(node, fault)
        node.stop()
        assert any("are lost because the node stops" in line for line in node.lines) == (fault == "refuse")
    node.restart()
    assert until_done(lambda: node.read("f")) == expected


# ---- Full disks and outages -------------------------------------------------------------------

# Each commits as many keys as it is told, and prints how many it has committed. It stops at an error.
SQLITE = """
import json, os, sqlite3, sys
os.chdir(sys.argv[1])
db = sqlite3.connect("db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; CREATE TABLE IF NOT EXISTS t(key)")
done = 0
for line in map(json.loads, sys.stdin):
    try:
        if line == "checkpoint":
            db.execute("PRAGMA wal_checkpoint(RESTART)")
        elif line == "keys":
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            done = [key for key, in db.execute("SELECT key FROM t")]
        else:
            for _ in range(line):
                db.execute("INSERT INTO t VALUES (?)", [done])
                done += 1
    except sqlite3.Error:
        pass
    print(json.dumps(done), flush=True)
"""

LMDB = """
import json, lmdb, os, sys
os.chdir(sys.argv[1])
env = lmdb.open("db", map_size=1 << 22)
done = 0
for line in map(json.loads, sys.stdin):
    try:
        if line == "keys":
            with env.begin() as txn:
                done = [int(key) for key, _ in txn.cursor()]
        else:
            for _ in range(line):
                with env.begin(write=True) as txn:
                    txn.put(b"%02d" % done, b"v")
                done += 1
    except lmdb.Error:
        pass
    print(json.dumps(done), flush=True)
"""

DATABASES = {"sqlite": SQLITE, "sqlite-checkpoint": SQLITE, "lmdb": LMDB,
             "lmdb-writemap": LMDB.replace("1 << 22", "1 << 22, writemap=True, sync=False")}


def commit_through(node, database, trouble):
    """Returns whether the program could go on. `trouble` gets the function that forces a writeback."""
    shared = {"lmdb": "db/lock.mdb", "lmdb-writemap": "db/data.mdb"}.get(database, "db-shm")
    with opened(node.mount, os.O_RDONLY) as root, program(node, DATABASES[database]) as ask:
        assert ask(5) == 5
        drop_pages(node, shared)
        if database == "sqlite-checkpoint":
            ask("checkpoint")
        assert ask(9) == 14  # LMDB would get away with going back by an even number
        trouble(lambda: write_back_in_vain(node, root))
        drop_pages(node, shared)
        committed = ask(3)
    with program(node, DATABASES[database]) as ask:
        assert ask("keys") == list(range(committed))
    return committed == 17


def drop_pages(node, name):
    launder(node.path(name))


def can_write(node):
    try:
        node.write("probe", "x" * (MIB // 2))
    except OSError as e:
        assert e.errno == errno.ENOSPC
        return False
    return True


@pytest.fixture
def small(cluster):
    """A node, and a context in which its disk is full."""
    node = cluster.add()
    node.environment["RAFTFS_SHRINK"] = ""  # small segments would fit into what fill() leaves
    with small_disks(cluster, [node], 200) as [disk]:
        cluster.start_all()
        node.wait_level()

        @contextlib.contextmanager
        def full():
            disk.fill(3)  # too little for a snapshot, which would free log segments
            eventually("a full disk", lambda: not can_write(node))
            yield
            disk.make_room()
            eventually("free space", lambda: can_write(node))

        yield node, full


@pytest.mark.parametrize("database", DATABASES)
def test_a_database_keeps_its_commits_through_a_full_disk(small, database):
    node, full = small

    def trouble(write_back):
        with full():
            write_back()

    assert commit_through(node, database, trouble)


@pytest.mark.long
def test_another_users_locks_neither_await_nor_drop_the_bytes(small):
    """Each of its unlocks has the holder's pages written back."""
    node, full = small
    node.write("f", "old")
    with program(node) as ask, program(node) as stranger:
        ask(f"{LOCK}; {FORK}; {MAP}; 0")
        stranger("locks = [os.open(str(i), os.O_RDWR | os.O_CREAT) for i in range(20)]; os.setuid(1000)")
        assert stranger("[flock(fd, LOCK_EX) for fd in locks]") == [None] * 20
        with full():
            for i in range(20):
                ask(f"m[:] = b'{i:03}'; 0")
                assert stranger(f"flock(locks[{i}], LOCK_UN)") is None
                assert (ask("m[:]"), stored(node)) == (f"{i:03}", "old")
        assert stranger("flock(locks[0], LOCK_EX); os.write(locks[0], b'x')") == 1
        assert ask("flock(lock, LOCK_UN)") is None
        assert (stored(node), is_fenced(ask)) == ("019", False)


@pytest.mark.parametrize("database, outage_s", [
    pytest.param(database, outage_s,
                 marks=pytest.mark.long if (database, outage_s) == ("lmdb", 3) else pytest.mark.release)
    for outage_s in (1, 3, 6, 10, 20) for database in DATABASES])
@pytest.mark.real_deadlines
def test_a_database_keeps_its_commits_through_an_outage(cluster, database, outage_s):
    cluster.start(3, ("-o", "timeout=1"))
    node = cluster.others(cluster.leader())[0]
    node.wait_level()

    def trouble(write_back):
        end = time.monotonic() + outage_s
        for other in cluster.others(node):
            other.pause()
        if outage_s > 1:  # else the writeback times out, and lands later
            node.wait("the loss of the quorum", lambda status: status["quorum"].startswith("no"))
        write_back()
        time.sleep(max(0, end - time.monotonic()))
        for other in cluster.others(node):
            other.resume()
        cluster.wait_whole()
        write_until_done(node, "probe", "")

    assert commit_through(node, database, trouble), "an outage costs no lock"
    assert not any("lock lease ended" in line for line in node.lines)


@pytest.mark.long
def test_beyond_the_bound_the_largest_file_loses_its_bytes(small):
    node, full = small
    node.write("f", "old")
    node.write("large", "old")
    os.truncate(node.path("large"), 65 * MIB)
    with opened(node.mount, os.O_RDONLY) as root, program(node) as ask, program(node) as greedy:
        map_and_store(greedy, "large")
        map_and_store(ask)
        with full():
            ask("m[:3] = b'new'; 0")  # the kernel may have written it back while there was space
            greedy(f"m[:] = b'x' * {65 * MIB}; 0")
            ctypes.CDLL(None).syncfs(root)  # for what the kernel has not written back by itself
            node.hear("too many pages")
            assert ask("m.flush()") == errno.ENOSPC
        assert [is_fenced(greedy), is_fenced(ask), mapped(ask)] == [True, False, "new"]
        assert ask("lockf(fd, LOCK_UN)") is None
    assert (stored(node), stored(node, "large")[:3]) == ("new", "old")


@pytest.mark.release
@pytest.mark.parametrize("restarts", [False, True])
def test_a_holder_that_closes_after_a_failed_writeback_is_no_bystander(cluster, restarts):
    """The lock's opener has exited, and a child prevents the RELEASE."""
    cluster.start(3, ["-o", f"lock_lease=3,timeout={10 * PATIENCE_S}"])
    node, other = cluster.others(cluster.leader())
    node.wait_level()
    for name in "f", "data":
        node.write(name, "old")
    with program(node) as holder, program(node) as mapper, opened(node.mount, os.O_RDONLY) as root:
        opener = holder("fd = os.open('f', os.O_RDONLY); flock(fd, LOCK_EX); os.getpid()")
        assert holder("os.fork() and os._exit(0)") == 0
        os.waitpid(opener, 0)
        holder("r, w = os.pipe(); os.fork() or (os.close(w), os.read(r, 1), os._exit(0))")
        thread = holder("import concurrent.futures as c, threading; pool = c.ThreadPoolExecutor(1); "
                        "pool.submit(threading.get_native_id).result()")
        assert holder("data = os.open('data', os.O_WRONLY); os.pwrite(data, b'old', 0)") == 3
        assert mapper("m = mmap.mmap(os.open('f', os.O_RDWR), 0); m[:]") == "old"
        hook(node, "refuse")
        write_back_in_vain(node, root, lambda: mapper("m[:] = b'new'; 0"))
        if restarts:
            restart(node)
        node.pause()
        try:
            with opened(other.path("f")) as fd:
                wait_free(fd)
            holder("writing = pool.submit(os.pwrite, data, b'new', 0); 0")
            eventually("the write", lambda: waits_for_mount(thread))
            closer = holder("closing = threading.Thread(target=os.close, args=[fd]); closing.start(); "
                            "closing.native_id")
            eventually("the close", lambda: waits_for_mount(closer))
        finally:
            node.resume()
        assert (holder("writing.result()"), other.read("data")) == (errno.EIO, "old")
