# SPDX-License-Identifier: MIT
"""A query through a descriptor that is already open sees what had returned on another node.

The follower is paused while the change is made and while the query is queued. When it resumes it
finds both at once, so that only a barrier makes it apply the change first.
"""
import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import os
import struct
import threading
import time

import pytest

from cluster import PATIENCE_S, until_done

LIBC = ctypes.CDLL(None, use_errno=True)
FLOCK = "hhqqi4x"


def getdents(fd):
    """From the start, and without the fstat(2) of fdopendir(3), which has a barrier of its own."""
    os.lseek(fd, 0, os.SEEK_SET)
    out = ctypes.create_string_buffer(32768)
    size = LIBC.getdents64(fd, out, len(out))
    assert size >= 0, os.strerror(ctypes.get_errno())
    names, at = [], 0
    while at < size:
        names.append(ctypes.string_at(ctypes.addressof(out) + at + 19).decode())
        at += struct.unpack_from("H", out, at + 16)[0]
    return names


def query_after(node, change, query):
    """What `query` gives on a node that has not heard of `change` yet."""
    threads = []

    def run():
        threads.append(threading.get_native_id())
        return query()

    def is_queued():
        with open(f"/proc/self/task/{threads[0]}/wchan") as f:
            return f.read().startswith(("request_wait_answer", "fuse_", "__fuse_"))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        node.pause()
        try:
            change()
            answer = pool.submit(run)
            end = time.monotonic() + 1  # a kernel may hide wchan; the result must be right anyway
            while not (threads and is_queued()) and time.monotonic() < end:
                time.sleep(0.001)
        finally:
            node.resume()
        return answer.result(PATIENCE_S)


@contextlib.contextmanager
def opened(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        yield fd
    finally:
        os.close(fd)


@pytest.fixture
def pair(three):
    leader = three.leader()
    os.mkdir(leader.path("d"))
    leader.write("f", "value")
    return leader, three.others(leader)[0]


def test_a_listing_is_as_new_as_its_first_getdents(pair):
    """The first round is the first listing of an old descriptor; the others follow a rewind."""
    leader, follower = pair
    for directory in ".", "d":
        with opened(follower.path(directory)) as fd:
            for name in "a", "b", "c":
                assert name in query_after(
                    follower, lambda: leader.write(f"{directory}/{name}", "x"), lambda: getdents(fd))


def test_extended_attributes(pair):
    leader, follower = pair
    for path in ".", "d", "f":
        with opened(follower.path(path)) as fd:
            for name in "user.a", "trusted.a":
                assert query_after(follower, lambda: os.setxattr(leader.path(path), name, b"1"),
                                   lambda: os.getxattr(fd, name)) == b"1"
            assert "user.b" in query_after(
                follower, lambda: os.setxattr(leader.path(path), "user.b", b"1"),
                lambda: os.listxattr(fd))


def test_getlk(pair):
    leader, follower = pair
    wanted = struct.pack(FLOCK, fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)
    with opened(follower.path("f")) as fd, open(leader.path("f"), "r+") as holder:
        found = query_after(follower, lambda: fcntl.lockf(holder, fcntl.LOCK_EX),
                            lambda: fcntl.fcntl(fd, fcntl.F_GETLK, wanted))
    assert struct.unpack(FLOCK, found)[0] == fcntl.F_WRLCK


def test_without_a_quorum_only_the_mount_point_itself_answers(cluster):
    cluster.start(2, options=["-o", "timeout=2"])
    node, other = cluster.nodes
    until_done(lambda: os.setxattr(node.mount, "user.a", b"1"))
    with opened(node.mount) as fd:
        other.kill()
        node.wait("no quorum", lambda s: s["leader"] == "-")
        assert os.listxattr(fd) == ["user.a"]
        assert os.statvfs(fd).f_blocks > 0
        assert node.shell("ls -ld .").stderr == ""
        with pytest.raises(OSError) as failure:
            os.getxattr(fd, "user.a")
        assert failure.value.errno == errno.ETIMEDOUT
        with pytest.raises(AssertionError, match=os.strerror(errno.ETIMEDOUT)):
            getdents(fd)


@pytest.mark.old_kernel
def test_without_a_quorum_every_open_file_can_be_read(cluster):
    """Before Linux 6.6 the last two are read through the page cache, which asks for attributes."""
    cluster.start(2, options=["-o", "timeout=2"])
    node, other = cluster.nodes
    cases = ("small", os.O_RDONLY), ("small", os.O_RDWR), ("large", os.O_RDONLY)
    until_done(lambda: node.write("small", "value"))
    until_done(lambda: node.write("large", "value"))
    until_done(lambda: os.truncate(node.path("large"), 2 << 20))
    with contextlib.ExitStack() as files:
        fds = [until_done(lambda case=case: os.open(node.path(case[0]), case[1])) for case in cases]
        for fd in fds:
            files.callback(os.close, fd)
        other.kill()
        node.wait("no quorum", lambda s: s["leader"] == "-")
        for fd in fds:
            assert os.pread(fd, 5, 0) == b"value"
            with pytest.raises(TimeoutError):
                os.fstat(fd)
            with pytest.raises(TimeoutError):
                os.lseek(fd, 0, os.SEEK_END)
