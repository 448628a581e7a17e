# SPDX-License-Identifier: MIT
"""No user can exhaust the daemon's memory: the open special files of one hold at most 64 MiB."""
import contextlib
import errno
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from restarts import proc_text, restart
from transactions import read_text, write_text

MIB = 1024 * 1024
USER, OTHER = 65534, 1234
LARGE = f"put public/k {'x' * (MIB - 100)}\n"


@pytest.fixture
def node(cluster):
    node = cluster.add()
    node.environment["ASAN_OPTIONS"] = f"{os.environ.get('ASAN_OPTIONS', '')}:quarantine_size_mb=16"
    cluster.start_all(["-o", "timeout=30"])
    node.wait_level()
    assert node.shell("mkdir -m 777 public").returncode == 0
    return node


@pytest.fixture
def open_as(node):
    """open_as(uid, name) gives a descriptor that lasts until open_as.close(), or the end of the test."""
    def opened(uid, name=".raft/txn"):
        with as_user(uid):
            fd = os.open(name, os.O_RDWR if name == ".raft/txn" else os.O_RDONLY, dir_fd=root)
        stack.callback(os.close, fd)
        return fd

    root = os.open(node.mount, os.O_PATH)
    with contextlib.ExitStack() as stack:
        opened.close = stack.close
        yield opened
    os.close(root)


@contextlib.contextmanager
def as_user(uid):
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def write_as(uid, fd, text):
    with as_user(uid):
        return write_text(fd, text)


def fill(open_as, uid, count):
    """The descriptors that took a large text."""
    fds = [open_as(uid) for _ in range(count)]
    errors = [write_as(uid, fd, LARGE) for fd in fds]
    taken = errors.count(None)
    assert errors == [None] * taken + ["ENOBUFS"] * (count - taken)
    assert all(read_text(fd).startswith("error ") for fd in fds[taken:])
    return fds[:taken]


def get_large(node, open_as, uid, count):
    """The descriptors, and the errors of their writes."""
    node.write("large", "x" * (MIB - 100))
    fds = [open_as(uid) for _ in range(count)]
    return fds, [write_as(uid, fd, "get large\ncommit\n") for fd in fds]


def test_the_text_of_transactions(node, open_as):
    fds = fill(open_as, USER, 70)
    assert len(fds) == 64
    restart(node)
    assert not fill(open_as, USER, 1) and fill(open_as, OTHER, 1)
    assert write_as(USER, open_as(USER), "put public/small v\nget public/small\ncommit\n") is None
    assert write_as(USER, fds[0], "commit\n") is None
    assert len(fill(open_as, USER, 2)) == 1
    open_as.close()
    assert node.read("public/small") == "v"  # follows the RELEASEs
    assert len(fill(open_as, USER, 2)) == 2


@pytest.mark.long
def test_the_results_of_transactions(node, open_as):
    fds, errors = get_large(node, open_as, USER, 66)
    assert errors == [None] * 64 + ["ENOBUFS"] * 2
    assert "64 MiB" in read_text(fds[-1]) and read_text(fds[0]).count("x") == MIB - 99
    changing = open_as(USER)
    assert write_as(USER, changing, "put public/k v\nget large\ncommit\n") is None
    restart(node)
    with pytest.raises(OSError) as refusal:
        read_text(changing)
    assert refusal.value.errno == errno.ENOBUFS and node.read("public/k") == "v"


@pytest.mark.long
def test_many_user_ids_share_a_limit(node, open_as):
    """A user may have thousands of subordinate ids. It spares root, and users who hold little."""
    errors = [error for uid in range(100000, 100006) for error in get_large(node, open_as, uid, 43)[1]]
    assert errors == [None] * 256 + ["ENOBUFS"] * 2 and fill(open_as, 0, 1)
    assert "raftfs_" in read_text(open_as(USER, ".raft/metrics"))


def test_the_texts_of_metrics(node, open_as):
    get_large(node, open_as, USER, 63)
    with pytest.raises(OSError) as refusal:
        for _ in range(800):
            open_as(USER, ".raft/metrics")
    assert refusal.value.errno == errno.ENOBUFS
    assert "raftfs_" in read_text(open_as(OTHER, ".raft/metrics"))
    assert read_text(open_as(USER, ".leader")).startswith(node.name)


@pytest.mark.long
def test_the_copies_of_rewrites(node):
    """They hold at most 128 MiB. The margin is for a sanitizer."""
    def peak_bytes():
        return 1024 * int(re.search(r"VmHWM:\s*(\d+)", proc_text(f"/proc/{node.process.pid}/status"))[1])

    def rewrite(name):
        fd = os.open(node.path(str(name)), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        stack.callback(os.close, fd)
        return os.pwrite(fd, b"x", MIB - 1)

    before = peak_bytes()
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(32) as pool:
        assert sum(pool.map(rewrite, range(900))) == 900
    assert peak_bytes() - before < 500 * MIB and node.read("899") == "\0" * (MIB - 1) + "x"
