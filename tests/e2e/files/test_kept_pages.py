# SPDX-License-Identifier: MIT
"""A write through this node invalidates only the pages that it changes (src/fuse/pages/coherence.h)."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import sqlite3
import tempfile
import threading

import pytest

from cluster import PATIENCE_S, until_done
from costs import io
from faults import delayed_calls
from locking import applied, opened
from surroundings import KERNEL
from threads import stopped_thread
from waiting import eventually

PAGE = mmap.PAGESIZE
PAGES = 64


def control(node, word):
    """src/fuse/ops/test_control.h. Returns how many requests are parked."""
    return int(os.getxattr(node.path(".status"), f"trusted.raftfs.{word}").split()[1])


def uncached_pages(mapping):
    cached = ctypes.create_string_buffer(len(mapping) // PAGE)
    first = ctypes.c_char.from_buffer(mapping)
    assert ctypes.CDLL(None).mincore(ctypes.byref(first), ctypes.c_size_t(len(mapping)), cached) == 0
    return {i for i, state in enumerate(cached.raw) if not state & 1}


@contextlib.contextmanager
def cached_file(node):
    """A descriptor, a write-only one, and a mapping of which all pages are cached."""
    path = node.path("f")
    node.write("f", "x" * PAGES * PAGE)
    with opened(path) as fd, opened(path, os.O_WRONLY) as writer:
        with mmap.mmap(fd, 0) as mapping:
            control(node, "current")
            assert mapping[::PAGE] == b"x" * PAGES
            yield fd, writer, mapping


@pytest.mark.parametrize("options",
                         [pytest.param([], marks=pytest.mark.old_kernel), ["-o", "consistency=local"]])
def test_a_write_keeps_the_other_pages_of_a_mapping(cluster, options):
    """LMDB and bbolt commit by such writes."""
    cluster.start(1, options)
    node = cluster.nodes[0]
    with cached_file(node) as (fd, writer, mapping):
        os.pwrite(fd, b"a", 0)
        os.pwrite(writer, b"b", 9 * PAGE)
        mapping[20 * PAGE] = ord("c")
        mapping.flush()
        control(node, "current")
        assert uncached_pages(mapping) <= {0, 9}
        assert bytes(mapping[i * PAGE] for i in (0, 9, 20, 21)) == b"abcx"


@pytest.mark.skipif(KERNEL < (6, 6), reason="writes go through the page cache")
@pytest.mark.parametrize("options", [[], ["-o", "consistency=local"]])
def test_fstat_shows_a_write_and_keeps_the_other_pages(cluster, options):
    cluster.start(1, options)
    with cached_file(cluster.nodes[0]) as (fd, _, mapping):
        times = {os.fstat(fd).st_mtime_ns}
        for offset in 0, PAGES * PAGE, 2 * PAGES * PAGE:
            os.pwrite(fd, b"a", offset)
            assert os.fstat(fd).st_size == max(PAGES * PAGE, offset + 1)
            times.add(os.fstat(fd).st_mtime_ns)
        assert uncached_pages(mapping) <= {0}
        assert (len(times), mapping[0]) == (4, ord("a"))
        with mmap.mmap(fd, 0) as grown:
            assert grown[-2:] == b"\0a"


def test_the_push_of_a_size_that_an_open_may_have_missed_keeps_the_pages(cluster):
    """A read(2) into the mapping would lose its data. src/fuse/pages/size_push.h"""
    cluster.start(2, ["-o", "consistency=local"])
    other, node = cluster.nodes
    node.write("f", "x")
    cluster.wait_equal()
    os.truncate(other.path("f"), PAGES * PAGE)
    cluster.wait_equal()
    control(node, "current")
    before = io(node, "syscw", "sizes")
    with contextlib.ExitStack() as stack:
        with stopped_thread(node, "sizes"):
            mapping = stack.enter_context(mmap.mmap(stack.enter_context(opened(node.path("f"))), 0))
            assert mapping[::PAGE] == b"x" + bytes(PAGES - 1)
        eventually("the push", lambda: io(node, "syscw", "sizes") > before)
        assert not uncached_pages(mapping)


@pytest.mark.long
def test_fstat_after_a_write_brings_another_nodes_change_into_a_mapping(cluster):
    cluster.start(2)
    other, node = cluster.nodes
    with cached_file(node) as (fd, _, mapping), opened(other.path("f")) as remote:
        with delayed_calls(node, "writev", PATIENCE_S, thread="notifier") as has_begun:
            os.pwrite(remote, b"r", 50 * PAGE)
            eventually("the invalidation", has_begun)
            os.pwrite(fd, b"a", 0)
            os.fstat(fd)
            assert mapping[50 * PAGE] == ord("r")


@pytest.mark.long
@pytest.mark.skipif(KERNEL < (6, 6), reason="writes go through the page cache")
def test_a_mapping_reaches_the_size_that_fstat_shows_during_a_write(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    with cached_file(node) as (fd, writer, _), tempfile.TemporaryFile() as copy:
        os.fstat(fd)
        writing = threading.Thread(target=os.pwrite, args=(writer, b"a", PAGES * PAGE))
        with delayed_calls(node, "writev", PATIENCE_S, thread="ranges") as has_begun:
            writing.start()
            eventually("the invalidation", has_begun)
            grown = mmap.mmap(fd, 0)
            copied = os.write(copy.fileno(), grown)  # stops where a load would get SIGBUS
        grown.close()
        writing.join()
        assert copied == PAGES * PAGE + 1


@pytest.mark.long
def test_wal_transactions_keep_pages_and_closing_the_database_writes_them_back(cluster):
    cluster.start(2)
    other, node = cluster.nodes
    node.wait_level()
    with contextlib.closing(sqlite3.connect(node.path("db"), isolation_level=None)) as db:
        db.executescript("pragma journal_mode=wal; create table t(v)")
        with cached_file(node) as (_, _, mapping):
            db.execute("insert into t values(1)")
            assert db.execute("select v from t").fetchall() == [(1,)]
            assert not uncached_pages(mapping)
            mapping[0] = ord("s")
            db.close()
            assert other.read("f")[0] == "s"


@pytest.mark.long
def test_an_unlock_that_admits_another_node_writes_pages_back(cluster):
    cluster.start(2)
    other, node = cluster.nodes
    node.wait_level()
    with cached_file(node) as (_, _, mapping):
        for i, (name, kept, released) in enumerate(
                [("a-shm", 121, 120), ("b-shm", 120, 128), ("c-shm", 128, 0), ("plain", 128, 120)]):
            node.write(name, "")
            with opened(node.path(name)) as lock:
                for byte in kept, released:
                    fcntl.lockf(lock, fcntl.LOCK_EX, 1, byte)
                mapping[i] = ord("s")
                fcntl.lockf(lock, fcntl.LOCK_UN, 1, released)
                assert other.read("f")[i] == "s", name


def test_a_read_into_a_mapping_survives_a_write_to_another_page(cluster):
    cluster.start(2)
    other, node = cluster.nodes
    other.write("source", "")
    with cached_file(node) as (_, writer, mapping), opened(node.path("source"), os.O_RDONLY) as fd:
        with opened(other.path("source"), os.O_WRONLY | os.O_TRUNC) as source, memoryview(mapping) as view:
            os.write(source, b"s")  # the read waits for the end of this rewrite, with its page pinned
            control(node, "current")
            reader = threading.Thread(target=os.preadv, args=(fd, [view[:1]], 0))
            reader.start()
            eventually("the read", lambda: control(node, "state") == 1)
            os.pwrite(writer, b"w", 50 * PAGE)
            control(node, "current")
            os.fsync(source)
            reader.join()
        assert mapping[0] == ord("s")


@pytest.mark.skipif(KERNEL < (6, 6), reason="each open drops them")
def test_an_open_finds_no_pages_from_before_the_last_close(cluster):
    """No change invalidates them, and with the old mtime the kernel would not drop them itself."""
    cluster.start(2)
    other, node = cluster.nodes
    with cached_file(node) as (fd, _, _):
        old = os.fstat(fd)
    with opened(other.path("f")) as remote:
        os.pwrite(remote, b"r", 0)
        os.utime(remote, ns=(old.st_atime_ns, old.st_mtime_ns))
    with opened(node.path("f"), os.O_RDONLY) as fd, tempfile.TemporaryFile(buffering=0) as copy:
        assert os.sendfile(copy.fileno(), fd, 0, 2) == 2
        assert os.pread(copy.fileno(), 2, 0) == b"rx"


def test_a_write_that_was_applied_but_timed_out_shows_in_a_mapping(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    with cached_file(node) as (_, writer, mapping):
        control(node, "land")
        with pytest.raises(TimeoutError):
            os.pwrite(writer, b"w", PAGE)
        assert mapping[PAGE] in b"xw"
        control(node, "current")
        assert mapping[PAGE] == ord("w")


@pytest.mark.long
def test_a_write_that_lands_after_its_timeout_shows_in_a_mapping(cluster):
    cluster.start(2, ["-o", "timeout=4"])  # which every other call must meet
    node = cluster.leader()
    [other] = cluster.others(node)
    with cached_file(node) as (_, writer, mapping):
        before = applied(node)
        with stopped_thread(other, "log-writer"):  # heartbeats go on, so the leader takes the write
            with pytest.raises(OSError) as failure:
                os.pwrite(writer, b"w", PAGE)
            assert failure.value.errno == errno.ETIMEDOUT
            assert mapping[PAGE] == ord("x")  # cached again
        node.wait("the write", lambda _: applied(node) > before and node.read(".raft/local/f")[PAGE] == "w")
        until_done(lambda: control(node, "current"))  # barriers are refused until a probe is answered
        assert mapping[PAGE] == ord("w")
