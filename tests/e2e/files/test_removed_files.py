# SPDX-License-Identifier: MIT
"""A descriptor of a removed or replaced file does what one on the local disk does."""
import errno
import fcntl
import os
import stat
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from async_io import Aio
from cluster import PATIENCE_S
from commands import as_user
from locking import opened
from restarts import restart
from waiting import eventually

USER = 65534
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
CAPABILITY = struct.pack("<5I", 0x02000000, 1 << 13, 0, 0, 0)  # cap_net_raw=p


def acl(*entries):
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


USER_READS = acl((1, 6, -1), (2, 4, USER), (4, 0, -1), (16, 4, -1), (32, 0, -1))
ONLY_MODE = acl((1, 7, -1), (4, 5, -1), (32, 1, -1))


def outcome(function, *args, **kwargs):
    try:
        return function(*args, **kwargs)
    except OSError as e:
        return errno.errorcode[e.errno]


def state(fd):
    s = os.fstat(fd)
    return (oct(s.st_mode), s.st_nlink, s.st_uid, s.st_gid, s.st_size if stat.S_ISREG(s.st_mode) else 0,
            {name: os.getxattr(fd, name) for name in os.listxattr(fd)})


def by_user(fd, statement):
    """The last line of its error message."""
    return as_user(USER, sys.executable, "-S", "-c", f"import os; fd = {fd}; {statement}", pass_fds=[fd],
                   cwd="/").stderr.splitlines()[-1:]


ANY_TYPE = [
    (os.fchmod, 0o640), (os.fchown, 1, 2), (os.utime, (1, 2)), (os.utime, None),
    (os.getxattr, "trusted.before"), (os.getxattr, "user.absent"),
    (os.setxattr, "user.new", b"value"), (os.setxattr, "user.empty", b""),
    (os.setxattr, "user.new", b"x", os.XATTR_CREATE), (os.setxattr, "user.new", b"longer", os.XATTR_REPLACE),
    (os.setxattr, "user.absent", b"x", os.XATTR_REPLACE), (os.setxattr, "unknown.space", b"x"),
    (os.removexattr, "trusted.before"), (os.removexattr, "trusted.before"),
    (os.setxattr, ACCESS, ONLY_MODE), (os.setxattr, ACCESS, USER_READS), (os.fchmod, 0o670),
    (os.setxattr, DEFAULT, USER_READS), (os.removexattr, DEFAULT), (os.removexattr, ACCESS),
    (by_user, f"os.setxattr(fd, {ACCESS!r}, {USER_READS!r})"), (by_user, "os.setxattr(fd, 'user.a', b'')"),
    (fcntl.flock, fcntl.LOCK_EX), (fcntl.flock, fcntl.LOCK_UN), (os.fsync,),
]
OF_FILE = [
    (os.pwrite, b"data", 10), (os.ftruncate, 5), (os.posix_fallocate, 0, 100), (os.pread, 200, 0),
    (fcntl.lockf, fcntl.LOCK_EX), (fcntl.lockf, fcntl.LOCK_UN),
    (os.fchmod, 0o6777), (by_user, "os.write(fd, b'x')"),
    (os.fchmod, 0o6777), (by_user, "os.ftruncate(fd, 1)"),
    (os.fchmod, 0o6777), (by_user, "os.posix_fallocate(fd, 0, 9)"),
    (os.fchmod, 0o6777), (os.write, b"by root"), (os.fchown, 3, 4),
    (os.setxattr, "security.capability", CAPABILITY), (os.write, b"x"),
    (os.setxattr, "security.capability", CAPABILITY), (os.fchown, USER, 4),
    (by_user, "os.fchmod(fd, 0o2755)"),
]
OF_DIRECTORY = [
    (os.listdir,), (lambda fd: os.stat("absent", dir_fd=fd),), (lambda fd: os.mkdir("new", dir_fd=fd),),
    (lambda fd: os.open("new", os.O_CREAT | os.O_WRONLY, dir_fd=fd),),
    (lambda fd: os.symlink("x", "new", dir_fd=fd),), (lambda fd: os.mknod("new", dir_fd=fd),),
    (lambda fd: os.unlink("absent", dir_fd=fd),),
]
KINDS = {"file": (os.mknod, os.O_RDWR, ANY_TYPE + OF_FILE),
         "directory": (os.mkdir, os.O_DIRECTORY, ANY_TYPE + OF_DIRECTORY),
         "fifo": (os.mkfifo, os.O_RDWR, ANY_TYPE)}


def replace(path):
    (os.mkdir if os.path.isdir(path) else os.mknod)(f"{path}.new")
    os.rename(f"{path}.new", path)


def remove(path):
    (os.rmdir if os.path.isdir(path) else os.unlink)(path)


def transcript(here, there, kind, take_away, cached=False):
    """Of calls on a file that was opened in `here`, and taken away in `there`."""
    make, flags, calls = KINDS[kind]
    name = f"{kind}-{take_away.__name__}-{os.path.basename(there)}"
    make(f"{there}/{name}", 0o600)
    os.setxattr(f"{there}/{name}", "trusted.before", b"the removal")
    os.setxattr(f"{there}/{name}", ACCESS, USER_READS)
    eventually("replication", lambda: outcome(os.getxattr, f"{here}/{name}", ACCESS) == USER_READS)
    with opened(f"{here}/{name}", flags) as fd:
        take_away(f"{there}/{name}")
        os.mkdir(f"{here}/{name}.after")  # this node has applied the removal
        if cached:
            eventually("the invalidation of its attributes", lambda: os.fstat(fd).st_nlink == 0)
        calls = [(lambda fd: os.link(f"/proc/self/fd/{fd}", f"{here}/link", src_dir_fd=fd),), *calls]
        return [(i, outcome(call, fd, *args), state(fd)) for i, (call, *args) in enumerate(calls)]


@pytest.mark.long
@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_calls_on_a_descriptor(cluster, consistency):
    cluster.start(2, ["-o", f"timeout=30,consistency={consistency}"])
    here, there = cluster.nodes
    here.wait_level()
    for kind in KINDS:
        for remover, take_away in (there, replace), (here, remove):
            expected = transcript(cluster.top, cluster.top, kind, take_away)
            found = transcript(here.mount, remover.mount, kind, take_away, consistency == "local")
            assert [pair for pair in zip(found, expected) if pair[0] != pair[1]] == [], (kind, remover.name)
    cluster.wait_equal()


def test_cp_onto_a_file_that_another_node_replaces(cluster):
    """cp reads a FIFO, so the replacement falls between its open and its last calls."""
    cluster.start(2)
    here, there = cluster.nodes
    here.wait_level()
    source = f"{cluster.top}/source"
    os.mkfifo(source, 0o640)
    os.setxattr(source, ACCESS, USER_READS)
    here.write("key", "old")
    cp = subprocess.Popen(["cp", "-p", source, here.path("key")], stderr=subprocess.PIPE, text=True)
    with open(source, "wb", buffering=0) as pipe:
        pipe.write(bytes(2 * 1024 * 1024))  # more than a pipe or a rewrite holds
        there.write("new", "the replacement")
        os.rename(there.path("new"), there.path("key"))
    assert (cp.communicate(timeout=PATIENCE_S)[1], cp.returncode) == ("", 0)
    assert here.read("key") == "the replacement" and os.listxattr(here.path("key")) == []


@pytest.mark.each_parameter
@pytest.mark.parametrize("removed", [False, True])
def test_rewrites_that_share_a_turn_leave_one_value(cluster, removed):
    """Both truncate before either writes. Whoever has the removed file open must get a whole value too."""
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    node.write("key", "old")
    with (opened(node.path("key"), os.O_RDONLY) as reader, opened(node.path("key"), os.O_WRONLY) as first,
          opened(node.path("key"), os.O_WRONLY) as second, ThreadPoolExecutor(1) as other_writer):
        if removed:
            os.unlink(node.path("key"))
        os.ftruncate(first, 0)
        other_writer.submit(os.ftruncate, second, 0).result()
        other_writer.submit(os.write, second, b"a longer value").result()
        os.write(first, b"short")
        assert os.read(reader, 100) == b"short"


@pytest.mark.long
def test_asynchronous_rewrites_of_a_removed_file_leave_one_value(cluster):
    """Their writes are in flight together, and the thread pool could finish them in any order."""
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    node.write("key", "old")
    values = [b"a" * 600, b"b" * 900, b"c" * 1200]

    def rewrite(queue, value):
        with opened(f"/proc/self/fd/{kept}", os.O_WRONLY) as fd:
            os.ftruncate(fd, 0)
            for offset in range(0, len(value), 300):
                assert queue.write(fd, value[offset:offset + 300], offset) == 300

    with (opened(node.path("key"), os.O_RDONLY) as kept, Aio() as a, Aio() as b, Aio() as c,
          ThreadPoolExecutor(len(values)) as writers):
        os.unlink(node.path("key"))
        for _ in range(300):
            list(writers.map(rewrite, (a, b, c), values))
            assert os.pread(kept, 2000, 0) in values


@pytest.mark.long
def test_an_earlier_truncation_of_a_removed_file_wipes_no_value(cluster):
    """The close sends it through the log, which the write does not need."""
    cluster.start(1, ["-o", "timeout=30"])
    (node,) = cluster.nodes
    node.wait_level()
    node.write("key", "old")
    with opened(node.path("key"), os.O_RDONLY) as kept, ThreadPoolExecutor(1) as closer:
        os.unlink(node.path("key"))
        for _ in range(200):
            earlier = os.open(f"/proc/self/fd/{kept}", os.O_WRONLY | os.O_TRUNC)
            with opened(f"/proc/self/fd/{kept}", os.O_WRONLY | os.O_TRUNC) as later:
                closed = closer.submit(os.close, earlier)
                node.status()  # about as long as the close takes to reach the log
                os.write(later, b"value")
            closed.result()
            assert os.pread(kept, 100, 0) == b"value"


def test_attributes_are_limited_and_outlive_a_restart(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    with opened(node.path("small")) as small, opened(node.path("large")) as large:
        os.setxattr(small, "user.before", b"1")
        os.setxattr(large, "user.fits", b"2")
        os.setxattr(large, "user.large", bytes(65536))
        os.setxattr(large, ACCESS, USER_READS)
        os.unlink(node.path("small"))
        os.unlink(node.path("large"))
        os.setxattr(small, "user.after", bytes(30000))
        os.setxattr(small, "user.raftfs.ttl", b"1h")
        assert outcome(os.setxattr, small, "user.raftfs.ttl", b"soon") == "EINVAL"
        assert outcome(os.setxattr, small, "user.more", bytes(3000)) == "ENOSPC"
        restart(node)
        assert state(small)[-1] == {"user.before": b"1", "user.after": bytes(30000), "user.raftfs.ttl": b"1h"}
        assert [outcome(os.getxattr, large, name) for name in ("user.fits", ACCESS, "user.large")] == [
            b"2", USER_READS, "ESTALE"]
        assert outcome(os.listxattr, large) == "ESTALE"


def test_blocks_follow_what_is_written(cluster):
    """tar -S takes a file without blocks for one hole."""
    cluster.start(1)
    path = cluster.nodes[0].path("key")
    with opened(path) as fd:
        os.unlink(path)
        for change, args, blocks in [(os.write, [b"x" * 5000], 16), (os.pwrite, [b"y", 0], 16),
                                     (os.ftruncate, [1 << 30], 16), (os.pwrite, [b"z", 1 << 20], 24),
                                     (os.ftruncate, [1], 8), (os.ftruncate, [0], 0)]:
            change(fd, *args)
            assert os.fstat(fd).st_blocks == blocks
