# SPDX-License-Identifier: MIT
"""On one node, mappings agree with read(2) and write(2) as on a local disk (src/fuse/pages/coherence.h)."""
import contextlib
import fcntl
import glob
import mmap
import os
import signal
import string
import time

import pytest

from cluster import PATIENCE_S, readable
from lingering import Programs
from locking import applied, opened
from processes import iterations, processes
from restarts import proc_text, restart
from surroundings import KERNEL
from waiting import eventually


@pytest.fixture
def node(cluster):
    cluster.start(1)
    return cluster.nodes[0]


def stored(node, name):
    """The replica's content, past the file's cached pages."""
    with open(node.path(f".raft/local/{name}"), "rb") as f:
        return f.read()


@pytest.mark.old_kernel
def test_a_mapping_agrees_with_direct_descriptors(node):
    """LMDB commits through a second, write-only descriptor."""
    path = node.path("f")
    node.write("f", "\0" * 200)
    with opened(path) as fd, opened(path, os.O_WRONLY) as writer, opened(path, os.O_RDONLY) as reader:
        with mmap.mmap(fd, 0) as mapping:
            for i in range(1, 21):
                assert mapping[0] == i - 1
                os.pwrite(writer, bytes([i]), 0)
                assert mapping[0] == i
            for i in range(21, 26):
                mapping[0] = mapping[100] = 255 - i
                os.pwrite(writer, bytes([i]), 0)
                mapping.flush()
                assert stored(node, "f")[:101:100] == bytes([i, 255 - i])
                mapping[100] = i
                assert os.pread(reader, 200, 0)[100] == i


def keep_storing(offset):
    fd = os.open("f", os.O_RDWR)
    with mmap.mmap(fd, 0) as mapping:
        for i in iterations(1):
            mapping[offset] = i % 256
            assert mapping[offset] == i % 256
            time.sleep(0.0001)
    return i % 256


def write_beside_stores(cluster, node, fd):
    with processes(cluster) as group:
        group.python(node, keep_storing, 199)
        group.wait_done()
        for offset in range(40):
            os.pwrite(fd, b"w", offset)
        [last] = group.stop()
    assert stored(node, "f") == (b"w" * 40).ljust(199, b"\0") + bytes([last])


@pytest.mark.old_kernel
def test_a_store_does_not_undo_a_concurrent_write(cluster, node):
    node.write("f", "\0" * 200)
    with opened(node.path("f"), os.O_WRONLY) as fd:
        write_beside_stores(cluster, node, fd)


@pytest.mark.long
def test_a_store_does_not_undo_a_write_whose_open_lost_the_race_to_create_the_file(cluster):
    """The kernel has two inodes for that file."""
    cluster.start(2)
    node, other = cluster.nodes
    with opened(node.path("f"), os.O_WRONLY | os.O_CREAT) as fd:
        other.write("f", "")
        os.pwrite(fd, bytes(200), 0)
        write_beside_stores(cluster, node, fd)


def count_stores(name, offset):
    with mmap.mmap(os.open(name, os.O_RDWR), 0) as mapping:
        for i in iterations(1):
            assert mapping[offset] == i % 256
            mapping[offset] = (i + 1) % 256
            time.sleep(0.002)
    return (i + 1) % 256


def test_a_copy_keeps_the_stores_to_its_page(cluster, node):
    node.write("source", "w")
    node.write("f", "\0" * 200)
    with opened(node.path("source"), os.O_RDONLY) as source, opened(node.path("f"), os.O_WRONLY) as fd:
        with processes(cluster) as group:
            group.python(node, count_stores, "f", 199)
            group.wait_done()
            for offset in range(40):
                assert os.copy_file_range(source, fd, 1, 0, offset) == 1
            [last] = group.stop()
    assert stored(node, "f") == (b"w" * 40).ljust(199, b"\0") + bytes([last])


def test_a_copy_keeps_the_store_to_a_page_that_is_first_read_meanwhile(cluster):
    cluster.start(2, ["-o", f"timeout={10 * PATIENCE_S}"])
    node = cluster.leader()
    (other,) = cluster.others(node)
    node.write("source", "w")
    node.write("f", "\0" * 200)
    with contextlib.ExitStack() as end:
        programs = Programs()
        end.callback(programs.close, cluster.nodes)
        copier = programs(node.mount, "source, fd = open('source', O_RDONLY), open('f', O_WRONLY)")
        mapper = programs(node.mount, "mapping = mmap.mmap(open('f', O_RDWR), 0)")
        other.pause()
        copier.block("copy_file_range(source, fd, 1, 0, 0)")
        mapper.start("mapping[199] = ord('s')")
        eventually("the fault", lambda: "folio" in proc_text(f"/proc/{mapper.process.pid}/wchan")
                   or mapper.waits() or readable(mapper.process.stdout, 0))
        other.resume()
        assert (copier.result(), mapper.result(), mapper("mapping.flush()")) == (1, None, None)
        assert stored(node, "f") == b"w" + bytes(198) + b"s"


def look_at(name):
    for _ in iterations(1):
        os.close(os.open(name, os.O_RDONLY))
        os.listdir(".")


def test_a_read_into_a_mapping_keeps_its_data_beside_opens(cluster, node):
    """Each writeback changes the mtime, for which the kernel would drop all pages too."""
    size = 16 * mmap.PAGESIZE
    node.write("source", "".join(size * letter for letter in string.ascii_lowercase))
    with opened(node.path("f")) as fd, open(node.path("source"), "rb", 0) as source:
        os.ftruncate(fd, size)
        with mmap.mmap(fd, size) as mapping, processes(cluster) as group:
            assert mapping[:] == bytes(size)
            group.python(node, look_at, "f")
            group.wait_done()
            for letter in string.ascii_lowercase:
                assert source.readinto(mapping) == size
                mapping.flush()
                assert set(stored(node, "f")) == {ord(letter)}
            group.stop()


@pytest.mark.old_kernel
def test_a_new_reader_finds_the_stores_that_are_not_written_back(node):
    size = 8 * mmap.PAGESIZE
    with opened(node.path("f")) as fd:
        os.ftruncate(fd, size)
        with mmap.mmap(fd, size) as mapping:
            mapping[-1] = 1
            with opened(node.path("f"), os.O_RDONLY) as reader:
                assert os.lseek(reader, 0, os.SEEK_DATA) < size
                os.lseek(reader, 0, os.SEEK_SET)
                assert rest_of(reader) == bytes(size - 1) + b"\1"


def rest_of(reader):
    return b"".join(iter(lambda: os.read(reader, mmap.PAGESIZE), b""))


@pytest.mark.skipif(KERNEL < (6, 6), reason="an open writes all pages back")
def test_a_reader_of_a_mapped_file_gets_one_version_with_the_earlier_stores(cluster):
    """src/fuse/pages/unseen_stores.h"""
    cluster.start(2)
    other, node = cluster.nodes
    page = mmap.PAGESIZE
    node.write("f", "a" * 4 * page)
    with opened(node.path("f")) as fd, mmap.mmap(fd, 0) as mapping, \
            opened(node.path("f"), os.O_RDONLY) as early, opened(node.path("f"), os.O_RDONLY) as reader:
        assert os.read(early, 3 * page) == b"a" * 3 * page
        mapping[2 * page] = ord("s")
        assert os.read(reader, page) == b"a" * page
        restart(node)
        with opened(other.path("f")) as writer:
            os.write(writer, b"b" * 4 * page)
        eventually("the new value", lambda: mapping[-1] == ord("b"))
        mapping[-1] = ord("t")
        mapping.flush()
        assert rest_of(reader) == b"a" * page + b"s" + b"a" * (2 * page - 1)
        assert rest_of(early) == b"a" * page


def answer_writes(rounds):
    with mmap.mmap(os.open("f", os.O_RDWR), 0) as mapping:
        for offset in range(rounds):
            while mapping[offset] != ord("?"):
                time.sleep(0.0001)
            mapping[offset] = ord("!")


@pytest.mark.old_kernel
def test_a_store_that_has_seen_a_write_replaces_it(cluster, node):
    """It may come before that write has returned."""
    node.write("f", "\0" * 40)
    with processes(cluster) as group, opened(node.path("f"), os.O_WRONLY) as fd:
        group.python(node, answer_writes, 40)
        for offset in range(40):
            os.pwrite(fd, b"?", offset)
        group.stop()
    assert stored(node, "f") == b"!" * 40


def take_random_steps(seed, me, steps, cell_bytes, cells, turns):
    """Every second cell is this process's, and the first process's is also all that follows them.

    Returns its model of the file, which is valid in those bytes. Before Linux 6.6 a write through the
    page cache runs alone, by a lock on the file `turns`: the kernel has a race there (posix.md).
    """
    import ctypes
    import random
    rng = random.Random(f"{seed}/{me}")
    libc = ctypes.CDLL(None, use_errno=True)
    fixed = cell_bytes * cells
    model = bytearray(fixed)
    writers = [os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_DSYNC, os.O_RDWR | os.O_DIRECT]
    appenders = [os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND]
    readers = [os.O_RDONLY, os.O_RDWR, os.O_RDWR | os.O_APPEND]
    is_old = [int(n) for n in os.uname().release.split(".")[:2]] < [6, 6]
    turn = os.open(turns, os.O_RDWR | os.O_CREAT)
    fds = {flags: os.open("f", flags) for flags in writers + appenders + [os.O_RDONLY]}

    def map_file():
        return mmap.mmap(fds[os.O_RDWR], len(model))

    def own_range():
        cell = rng.randrange(me, cells, 2) * cell_bytes
        in_tail = len(model) > fixed and rng.random() < 0.3
        low, high = (fixed, len(model)) if in_tail else (cell, cell + cell_bytes)
        start = rng.randrange(low, high)
        return start, rng.randint(start + 1, high)

    def check(content, how):
        own = [(at, at + cell_bytes) for at in range(me * cell_bytes, fixed, 2 * cell_bytes)]
        for start, end in own + [(fixed, None)] * (me == 0):
            assert content[start:end] == model[start:end], f"{how} differs after {start}: {history[-12:]}"

    mapping, history = map_file(), []
    kinds = ["write", "store", "load"] * 3 + ["read", "read", "punch", "msync", "reopen", "remap"]
    for _ in range(steps):
        kind = rng.choice(kinds + ["append", "append", "truncate"] * (me == 0))
        start, end = own_range()
        data = rng.randbytes(end - start)
        flags = rng.choice({"read": readers, "append": appenders, "reopen": list(fds)}.get(kind, writers))
        history.append((kind, start, end, oct(flags)))
        is_cached = is_old and kind == "write" and flags == os.O_RDWR
        fcntl.flock(turn, fcntl.LOCK_EX if is_cached else fcntl.LOCK_SH)
        if kind == "write":
            assert os.pwrite(fds[flags], data, start) == len(data)
            model[start:end] = data
        elif kind == "store":
            mapping[start:end] = model[start:end] = data
        elif kind == "punch":
            mode = 3  # FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE
            assert libc.fallocate(fds[flags], mode, ctypes.c_long(start), ctypes.c_long(len(data))) == 0
            model[start:end] = bytes(len(data))
        elif kind == "append":
            assert os.write(fds[flags], data) == len(data)
            model += data
        elif kind == "truncate":
            size = fixed + rng.randrange(2 * cell_bytes)
            os.ftruncate(fds[flags], size)
            model = model[:size].ljust(size, b"\0")
        elif kind == "load":
            check(mapping[:], "the mapping")
        elif kind == "read":
            check(os.pread(fds[flags], 1 << 16, 0), "a read")
        elif kind == "msync":
            mapping.flush()
        elif kind == "reopen":
            os.close(fds[flags])
            fds[flags] = os.open("f", flags)
        if kind == "remap" or len(mapping) != len(model):
            mapping, old = map_file(), mapping
            old.close()
        fcntl.flock(turn, fcntl.LOCK_UN)
    mapping.flush()
    return model.hex()


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.old_kernel), 2, 3])
def test_two_processes_keep_their_own_bytes_of_shared_pages(cluster, node, seed):
    steps, cell_bytes, cells = 200, 700, 14
    fixed = cell_bytes * cells
    node.write("f", "\0" * fixed)
    with processes(cluster) as group:
        for me in 0, 1:
            group.python(node, take_random_steps, seed, me, steps, cell_bytes, cells, f"{cluster.top}/turns")
        models = [bytes.fromhex(model) for model in group.stop()]
    expected = b"".join(models[i % 2][i * cell_bytes:(i + 1) * cell_bytes] for i in range(cells))
    assert stored(node, "f") == expected + models[0][fixed:]


def keep_calling(call):
    """Each of them waits for an invalidation, though a read only before Linux 6.6."""
    reader, writer = os.open("f", os.O_RDONLY), os.open("f", os.O_WRONLY)
    source = os.open("source", os.O_RDONLY)
    calls = {"write": lambda: os.pwrite(writer, b"w", 0),
             "copy": lambda: os.copy_file_range(source, writer, 1, 0, 0),
             "read": lambda: len(os.pread(reader, 1, 0))}
    for _ in iterations(5):
        assert calls[call]() == 1


@pytest.mark.long
def test_calls_on_a_mapped_file_do_not_prevent_a_restart(cluster, node):
    node.write("source", "w")
    node.write("f", "\0" * (mmap.PAGESIZE + 1))
    with processes(cluster) as group:
        group.python(node, keep_storing, mmap.PAGESIZE)
        for call in "write", "copy", "read":
            group.python(node, keep_calling, call)
        group.wait_done()
        restart(node)
        last = group.stop()[0]
    assert stored(node, "f") == b"w".ljust(mmap.PAGESIZE, b"\0") + bytes([last])


@pytest.mark.long
def test_stores_to_many_mappings_do_not_prevent_a_restart(cluster, node):
    """A change invalidates the file's dirty page, whose writeback is a change again."""
    names = "abcdefgh"
    with processes(cluster) as group:
        for name in names:
            node.write(name, "\0\0")
            group.python(node, count_stores, name, 0)
        group.wait_done()
        for _ in range(3):
            for name in names * 2:
                with opened(node.path(name), os.O_WRONLY) as fd:
                    os.pwrite(fd, b"w", 1)
            restart(node)
        lasts = group.stop()
    assert [stored(node, name) for name in names] == [bytes([last]) + b"w" for last in lasts]


def test_an_unlock_does_not_commit_many_small_mappings_page_by_page(node):
    files, pages = 20, 28
    content = b"x" * pages * mmap.PAGESIZE
    with contextlib.ExitStack() as stack:
        lock, *fds = (stack.enter_context(opened(node.path(str(i)))) for i in range(-1, files))
        for fd in fds:
            os.ftruncate(fd, len(content))
        fcntl.flock(lock, fcntl.LOCK_EX)
        for fd in fds:
            stack.enter_context(mmap.mmap(fd, 0)).write(content)
        before = applied(node)
        fcntl.flock(lock, fcntl.LOCK_UN)
        assert applied(node) - before < files * pages * 3 // 4  # about 55, unless the child lacks a processor
        assert all(stored(node, i) == content for i in range(files))


def commit_to_lmdb(commits):
    """Returns all keys, like the next function."""
    import site
    site.main()
    import lmdb
    with lmdb.open("db", map_size=1 << 22) as env:
        for i in range(commits):
            with env.begin(write=True) as txn:
                txn.put(b"%02d" % i, b"v")
        with env.begin() as txn:
            return [int(key) for key, _ in txn.cursor()]


def commit_to_sqlite(commits):
    import sqlite3
    connections = [sqlite3.connect("db", isolation_level=None) for _ in range(2)]
    for db in connections:
        db.executescript("PRAGMA journal_mode=WAL; PRAGMA mmap_size=4000000; PRAGMA wal_autocheckpoint=8;"
                         "CREATE TABLE IF NOT EXISTS t(key)")
    for i in range(commits):
        connections[i % 2].execute("INSERT INTO t SELECT count(*) FROM t")
    assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    return [key for key, in db.execute("SELECT key FROM t")]


@pytest.mark.long
@pytest.mark.old_kernel
@pytest.mark.parametrize("commit, commits", [(commit_to_lmdb, 40), (commit_to_sqlite, 20)])
def test_a_mapped_database_keeps_every_commit(cluster, node, commit, commits):
    with processes(cluster) as group:
        for count in commits, 0:
            group.python(node, commit, count)
            assert group.stop() == [list(range(commits))]


def keep_writing_back(name, pages):
    """Every second page, so that each is a request of its own."""
    fd = os.open(name, os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 2 * pages * mmap.PAGESIZE)
    with mmap.mmap(fd, 0) as mapping:
        for i in iterations(1):
            mapping[::2 * mmap.PAGESIZE] = bytes([i % 256]) * pages
            mapping.flush()


@pytest.mark.long
def test_a_write_does_not_wait_for_the_endless_writeback_of_other_files(cluster, node):
    node.write("f", "\0")
    with processes(cluster) as group, opened(node.path("f")) as fd, mmap.mmap(fd, 0) as mapping:
        for name in "abcd":
            group.python(node, keep_writing_back, name, 150)
        group.wait_done()
        with opened(node.path("f"), os.O_WRONLY) as writer:
            for i in range(3):
                assert mapping[0] == i
                os.pwrite(writer, bytes([i + 1]), 0)
        group.stop()


def write_on_signal(name):
    """Whether the write has succeeded."""
    import signal
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    mapping = mmap.mmap(os.open(name, os.O_RDWR), 0)
    fd = os.open(name, os.O_WRONLY)
    assert mapping[0] == 0
    print("done", flush=True)
    signal.sigwait([signal.SIGUSR1])
    print("done", flush=True)
    try:
        return os.pwrite(fd, b"w", 0) == 1
    except OSError:
        return False


@pytest.mark.long
def test_a_stop_acknowledges_no_write_that_leaves_a_stale_page(cluster):
    """The write is committed after the thread that invalidates pages has ended."""
    cluster.start(2)
    leader = cluster.leader()
    [node] = cluster.others(leader)
    node.write("f", "\0")
    threads = f"/proc/{node.process.pid}/task/*/comm"
    with processes(cluster) as group:
        writer = group.python(node, write_on_signal, "f")
        group.wait_done()
        leader.pause()
        writer.send_signal(signal.SIGUSR1)
        group.wait_done()
        eventually("the write", lambda: "State:\tR" not in proc_text(f"/proc/{writer.pid}/status"))
        node.process.terminate()
        eventually("the thread's end", lambda: not any("ranges" in proc_text(t) for t in glob.glob(threads)))
        leader.resume()
        assert group.stop() == [False]
    assert node.reap() == 0
