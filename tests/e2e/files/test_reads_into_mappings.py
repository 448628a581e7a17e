# SPDX-License-Identifier: MIT
"""A reply that waits for the lock of its caller's page delays no other (fuse/request/reply_threads.h)."""
import contextlib
import ctypes
import errno
import mmap
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

import async_io
from async_io import Aio, Burst
from cluster import PATIENCE_S
from locking import opened
from processes import iterations, processes
from restarts import proc_text, restart
from waiting import eventually
from watchdog import blocked_threads

MIB = 1024 * 1024


def read_into_a_mapping(support, queue, source):
    """Returns the distinct results: counts and negative errnos."""
    import sys
    sys.path.append(support)
    import async_io
    fd = os.open(source, os.O_RDONLY | os.O_DIRECT | os.O_NONBLOCK * (source == ".raft/events"))
    mapping = mmap.mmap(os.open("target", os.O_RDWR), 0)
    results = set()
    for _ in iterations(100):
        try:
            results.add(async_io.QUEUES[queue]().read_into(fd, mapping, 0))
        except OSError as e:
            results.add(-e.errno)
    return sorted(results)


def drop_pages():
    """Each mmap(2), or before Linux 6.6 each open, locks the dirty pages until they are written back."""
    for _ in iterations(30):
        with open("target", "rb", 0) as f:
            mmap.mmap(f.fileno(), 1, mmap.MAP_PRIVATE).close()


@contextlib.contextmanager
def reading_into_a_mapping(cluster, queue, source):
    cluster.start(1)
    [node] = cluster.nodes
    node.write("source", "x" * 1000)
    node.write("target", "\0" * 4 * mmap.PAGESIZE)
    with processes(cluster) as group:
        group.python(node, read_into_a_mapping, os.path.dirname(async_io.__file__), queue, source)
        group.python(node, drop_pages)
        group.wait_done()
        yield group


@pytest.mark.parametrize("queue, source", [
    pytest.param("aio", "source", marks=pytest.mark.old_kernel),
    pytest.param("uring", "source",
                 marks=pytest.mark.skipif(not async_io.has_io_uring(), reason="this kernel has no io_uring")),
    ("aio", ".leader")])
def test_a_read_into_a_mapping_of_the_same_mount(cluster, queue, source):
    with reading_into_a_mapping(cluster, queue, source) as group:
        assert group.stop()[0] == [len(cluster.nodes[0].read(source))]


@pytest.mark.long
def test_a_failed_read_into_a_mapping(cluster):
    with reading_into_a_mapping(cluster, "aio", ".raft/events") as group:
        assert -errno.EAGAIN in group.stop()[0]


@pytest.mark.long
def test_reads_into_a_mapping_outlast_a_restart(cluster):
    with reading_into_a_mapping(cluster, "aio", "source") as group:
        restart(cluster.nodes[0])
        assert group.stop()[0] == [1000]


def hold_page_lock():
    """mmap(2) drops the file's pages, and keeps a dirty one locked until it is written back."""
    import ctypes
    import signal
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    fd = os.open("target", os.O_RDONLY)
    print("done", flush=True)
    signal.sigwait([signal.SIGUSR1])
    size = ctypes.c_size_t(mmap.PAGESIZE)  # mmap.mmap() would wait in fstat(2)
    assert ctypes.CDLL(None).mmap(None, size, mmap.PROT_READ, mmap.MAP_PRIVATE, fd, ctypes.c_long(0)) != -1


@contextlib.contextmanager
def blocked_reply(cluster, node, other):
    """A reply of `node` to this thread waits for a page of `other`, which is paused meanwhile."""
    os.mknod(other.path("target"))  # no close, whose event could come late
    os.truncate(other.path("target"), mmap.PAGESIZE)
    with (processes(cluster) as group, opened(other.path("target")) as fd, mmap.mmap(fd, 0) as mapping,
          Aio() as queue):
        holder = group.python(other, hold_page_lock)
        group.wait_done()
        os.stat(node.path("target"))  # so that its events precede the next open
        with opened(node.path(".raft/events"), os.O_RDONLY | os.O_DIRECT) as events:
            mapping[0] = 1
            queue.submit_read(events, mapping, 0)
            other.pause()
            try:
                holder.send_signal(signal.SIGUSR1)
                eventually("the writeback", lambda: "State:\tD" in proc_text(f"/proc/{holder.pid}/status")
                           and "fuse_" in proc_text(f"/proc/{holder.pid}/stack"))  # not just a page fault
                os.mkdir(node.path("event"))
                eventually("the wait", lambda: any("folio" in f for f in blocked_threads(node.process.pid)))
                yield
            finally:
                other.resume()
            assert queue.result() > 0
        group.stop()


def read_as(uid, node, name):
    ctypes.CDLL(None).setfsuid(0)
    with opened(node.path(name), os.O_RDONLY) as fd:
        ctypes.CDLL(None).setfsuid(uid)
        return os.pread(fd, 100, 0)


def test_a_read_into_a_mapping_of_a_paused_node(three):
    """Others are threads: a child would wait for the paused node, to close what it has inherited."""
    node = three.leader()
    node.write("large", "x" * MIB)
    with (opened(node.path("large"), os.O_RDONLY | os.O_DIRECT) as large,
          contextlib.closing(Burst(40, MIB)) as burst, ThreadPoolExecutor(1) as pool):
        with blocked_reply(three, node, three.others(node)[0]):
            pool.submit(node.write, "key", "new").result(PATIENCE_S)
            assert pool.submit(read_as, 0, node, "key").result(PATIENCE_S) == b"new"
            for _ in range(40):  # these wait behind the blocked reply, and fill root's queue
                burst.submit(Aio.READ, large)
            assert pool.submit(read_as, 65534, node, "key").result(PATIENCE_S) == b"new"
        assert burst.reap(40, PATIENCE_S) == [MIB] * 40


def is_disconnected(root):
    try:
        os.statvfs(root)
    except OSError as e:
        assert e.errno in (errno.ENOTCONN, errno.ECONNABORTED)
        return True
    return False


@pytest.mark.long
def test_a_stop_ends_the_connection_although_a_reply_is_blocked(three):
    node = three.leader()
    root = os.open(node.mount, os.O_PATH)
    with blocked_reply(three, node, three.others(node)[0]):
        node.process.terminate()
        eventually("the end of the connection", lambda: is_disconnected(root))
    os.close(root)
    assert node.reap() == 0
