# SPDX-License-Identifier: MIT
"""What readers see of a value that is overwritten meanwhile, and what they ask of the leader."""
import contextlib
import concurrent.futures
import ctypes
import mmap
import os
import threading
import time

import pytest

from changes import commands_on
from cluster import PATIENCE_S
from splicing import splices_by_pages

WRITE_BYTES = 1044480  # one write(2) of it is one command, wherever the buffer lies


@pytest.fixture
def two(cluster):
    cluster.start(2)
    return cluster


def put(node, key, data):
    fd = os.open(node.path(key), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    try:
        while data:
            data = data[os.write(fd, data):]
    finally:
        os.close(fd)


def read_on(fd):
    """From where the descriptor stands to the end of file."""
    pieces = []
    while piece := os.read(fd, 128 * 1024):
        pieces.append(piece)
    return b"".join(pieces)


def by_sendfile(fd, n):
    out = os.memfd_create("out")
    try:
        at = 0
        while sent := os.sendfile(out, fd, at, n - at):
            at += sent
        return os.pread(out, n, 0)
    finally:
        os.close(out)


def by_splice(fd, n):
    from_, into = os.pipe()
    try:
        got = b""
        while moved := os.splice(fd, into, min(n, 64 * 1024), offset_src=len(got)):
            got += os.read(from_, moved)
        return got
    finally:
        os.close(from_)
        os.close(into)


def by_mmap(fd, n):
    with mmap.mmap(fd, n, mmap.MAP_PRIVATE, mmap.PROT_READ) as map_:
        return map_[:]


def look(fd):
    """After it the node has what the others have; a read alone waits for nothing."""
    os.fstat(fd)


def begin(node, key, size=4096):
    fd = os.open(node.path(key), os.O_RDONLY)
    return fd, os.read(fd, size)


@pytest.mark.old_kernel
def test_the_page_cache_reads_beside_a_version_that_is_kept(two):
    """
    The kernel's own reads go through a descriptor that has begun to read: they get what is there
    now, as with any file, and read(2) goes on with the version that it met.
    """
    writer, reader = two.nodes
    n = 600_000
    for way in by_sendfile, by_splice, by_mmap:
        for before in False, True:  # whether the old version is in the page cache
            put(writer, "key", b"A" * n)
            fd, head = begin(reader, "key")
            if before:
                way(fd, n)
            put(writer, "key", b"B" * n)
            look(fd)
            got = way(fd, n)
            assert len(got) == n and set(got) <= set(b"AB"), way
            if way is by_mmap or splices_by_pages(reader):
                assert head + read_on(fd) == b"A" * n
            else:  # these kernels splice by direct reads, and one at offset 0 starts a new version
                assert got == b"B" * n
            assert os.pread(fd, n, 0) == b"B" * n
            os.close(fd)


def write_unaligned(path, fill):
    """One write(2) from a buffer whose every page is shared with something else."""
    buffer = ctypes.create_string_buffer(WRITE_BYTES + 4096)
    start = -ctypes.addressof(buffer) % 4096 + 1
    ctypes.memset(ctypes.addressof(buffer) + start, fill, WRITE_BYTES)
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    try:
        return os.write(fd, memoryview(buffer)[start:start + WRITE_BYTES])
    finally:
        os.close(fd)


@pytest.mark.common_paths
def test_a_large_write_is_one_command(two):
    writer, = two.others(two.leader())
    reader = two.leader()
    path = writer.path("key")
    put(writer, "key", b"old")
    with commands_on(reader, "key") as commands:
        write_unaligned(path, ord("0"))
    assert len(commands) == 1
    stop = threading.Event()

    def read():
        seen = set()
        while not stop.is_set():
            fd = os.open(reader.path("key"), os.O_RDONLY)
            value = read_on(fd)
            os.close(fd)
            seen.add((bytes(set(value)), len(value)))
        return seen

    with concurrent.futures.ThreadPoolExecutor() as pool:
        seen = pool.submit(read)
        try:
            for i in range(20):
                assert write_unaligned(path, ord("A") + i) == WRITE_BYTES
        finally:
            stop.set()
        found = seen.result()
    assert all(len(values) == 1 and n == WRITE_BYTES for values, n in found), found


def read_calls(node):
    """System calls by which it has read anything so far, from peers above all."""
    with open(f"/proc/{node.process.pid}/io") as f:
        return int(next(line.split()[1] for line in f if line.startswith("syscr:")))


def read_requests(node):
    lines = node.read(".raft/metrics").splitlines()
    return next(line for line in lines if line.startswith("raftfs_read_requests_total"))


@pytest.mark.long
@pytest.mark.common_paths
def test_a_follower_that_reads_on_need_not_ask_the_leader(two):
    leader = two.leader()
    follower, = two.others(leader)
    follower.write("key", "value")
    # While it joined it lagged, so it gets no lease at first (raft/core/ack_latency.c).
    end, asked = time.monotonic() + PATIENCE_S, None
    while asked != (asked := read_requests(follower)):
        assert time.monotonic() < end
        follower.read("key")
    begun, calls = time.monotonic(), read_calls(leader)
    for _ in range(2000):
        assert follower.read("key") == "value"
    calls, took_s = read_calls(leader) - calls, time.monotonic() - begun
    # It renews its lease every 8 ms at most, and answers a heartbeat for that (raft/core/grant.c).
    # If each LOOKUP, GETATTR and OPEN asked, the leader would read some 10,000 times.
    assert calls < 200 + 4 * took_s / 0.008, took_s


def test_a_reader_sees_its_own_write_to_a_file_that_is_open_many_times(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    for name in "key", "other":
        node.write(name, "old value")
    with contextlib.ExitStack() as end:
        key, other, *_ = (end.enter_context(open(node.path(name), "rb", buffering=0))
                          for name in ["key", "other"] + 20 * ["key"])
        assert key.read(4) == other.read(4) == b"old "
        node.shell("echo new thing > other").check_returncode()
        with open(node.path("key"), "r+b", buffering=0) as writer:
            writer.write(b"new thing")
        assert (key.read(), other.read()) == (b"thing", b"value")
