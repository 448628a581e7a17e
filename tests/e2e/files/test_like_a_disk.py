# SPDX-License-Identifier: MIT
"""Links, devices, attributes, lists and space: each does what the local disk beside it does."""
import errno
import mmap
import os
import random
import signal
import socket
import stat
import struct
import subprocess
import sys

import pytest

from cluster import RAFTFS
from commands import as_user

USER = 65534


def outcome(function, *args, **kwargs):
    """What it returns, or the name of its error."""
    try:
        return function(*args, **kwargs)
    except OSError as e:
        return errno.errorcode[e.errno]


def user_prints(directory, script, groups=()):
    """What an ordinary user's Python prints there."""
    return as_user(USER, sys.executable, "-c", f"import os, errno\n{script}", groups=groups,
                   cwd=directory).stdout


def looks(path):
    s = os.lstat(path)
    size = s.st_size if stat.S_ISREG(s.st_mode) else 0
    return oct(s.st_mode), s.st_nlink, s.st_uid, s.st_gid, size, s.st_rdev


def acl(*entries):
    """A list as Linux has it: (tag, permissions, id)."""
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


NOBODY = 0xffffffff
USER_READS = acl((1, 6, NOBODY), (2, 4, USER), (4, 0, NOBODY), (16, 4, NOBODY), (32, 0, NOBODY))


def links(here, there):
    with open(f"{here}/f", "w") as f:
        f.write("one")
    yield outcome(os.link, f"{here}/f", f"{here}/g")
    yield looks(f"{there}/f"), looks(f"{there}/g")
    yield os.stat(f"{there}/f").st_ino == os.stat(f"{there}/g").st_ino
    yield outcome(os.link, f"{here}/f", f"{here}/g"), outcome(os.link, here, f"{here}/h")
    os.unlink(f"{there}/f")
    yield looks(f"{here}/g"), open(f"{here}/g").read()


def nodes(here, there):
    os.mkfifo(f"{here}/fifo", 0o640)
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(f"{here}/socket")
        s.listen()
        with socket.socket(socket.AF_UNIX) as client:
            yield outcome(client.connect, f"{here}/socket")
    os.mknod(f"{here}/null", stat.S_IFCHR | 0o666, os.makedev(1, 3))
    os.mknod(f"{here}/disk", stat.S_IFBLK | 0o600, os.makedev(259, 70000))
    yield [looks(f"{there}/{name}") for name in ("fifo", "socket", "null", "disk")]
    writer = subprocess.Popen(["sh", "-c", "echo through > fifo"], cwd=here)
    yield open(f"{here}/fifo").read(), writer.wait()


def attributes(here, there):
    path, seen = f"{here}/f", f"{there}/f"
    open(path, "w").close()
    yield outcome(os.setxattr, path, "user.a", b"1", os.XATTR_CREATE)
    yield outcome(os.setxattr, path, "user.a", b"2", os.XATTR_CREATE)
    yield outcome(os.setxattr, path, "user.b", b"2", os.XATTR_REPLACE)
    yield outcome(os.setxattr, path, "trusted.t", b"\0" * 3000), outcome(os.setxattr, path, "nonsense", b"")
    yield sorted(os.listxattr(seen)), os.getxattr(seen, "user.a"), os.getxattr(seen, "trusted.t")
    yield outcome(os.getxattr, seen, "user.b"), outcome(os.removexattr, path, "user.b")
    yield outcome(os.removexattr, path, "user.a"), os.listxattr(seen)


def lists(here, there):
    path, seen = f"{here}/f", f"{there}/f"
    with open(path, "w") as f:
        f.write("secret")
    os.chmod(path, 0o600)
    read = "try: print(open('f').read())\nexcept OSError as e: print(errno.errorcode[e.errno])"
    yield user_prints(there, read)
    os.setxattr(path, "system.posix_acl_access", USER_READS)
    yield user_prints(there, read), looks(seen), os.getxattr(seen, "system.posix_acl_access")
    os.chmod(path, 0o600)
    yield user_prints(there, read), os.getxattr(seen, "system.posix_acl_access")
    os.setxattr(here, "system.posix_acl_default", USER_READS)
    subprocess.run(["sh", "-c", "umask 077; echo x > new; mkdir dir; mkfifo fifo"], cwd=here, check=True)
    for name in "new", "dir", "fifo":
        yield looks(f"{there}/{name}")[0], os.getxattr(f"{there}/{name}", "system.posix_acl_access")
    os.removexattr(here, "system.posix_acl_default")
    subprocess.run(["sh", "-c", "umask 027; echo x > plain; mkdir plain.d"], cwd=here, check=True)
    yield looks(f"{there}/plain"), looks(f"{there}/plain.d")[0]


def privileges(here, there):
    changes = {"write": "os.write(os.open('f', os.O_WRONLY), b'N')", "truncate": "os.truncate('f', 1)",
               "open": "os.open('f', os.O_RDWR | os.O_TRUNC)",
               "allocate": "os.posix_fallocate(os.open('f', os.O_WRONLY), 0, 100)"}
    for change in changes.values():
        for mode in 0o6777, 0o2766:
            with open(f"{here}/f", "w") as f:
                f.write("old")
            os.chmod(f"{here}/f", mode)
            user_prints(there, change)
            yield change, looks(f"{here}/f")
    os.chmod(f"{here}/f", 0o6755)
    os.chown(f"{there}/f", 1, 1)
    yield looks(f"{here}/f")


def space(here, there):
    fd = os.open(f"{here}/f", os.O_RDWR | os.O_CREAT)
    os.pwrite(fd, b"x" * 65536, 1 << 20)
    yield os.lseek(fd, 0, os.SEEK_DATA), os.lseek(fd, 1 << 20, os.SEEK_HOLE)
    yield outcome(os.lseek, fd, 2 << 20, os.SEEK_DATA), os.stat(f"{there}/f").st_blocks
    yield outcome(os.posix_fallocate, fd, 0, 3 << 20), looks(f"{there}/f")
    keep_size, punch_hole = "1", "3"
    for mode, offset in (keep_size, 4 << 20), (punch_hole, 1 << 20):
        how = "-n" if mode == keep_size else "-p"
        yield subprocess.run(["fallocate", how, "-o", str(offset), "-l", "65536", f"{here}/f"],
                             check=False).returncode, looks(f"{there}/f")
    yield os.pread(fd, 65536, 1 << 20) == bytes(65536)
    os.close(fd)


def mappings(here, there):
    with open(f"{here}/f", "w") as f:
        f.write("mapped")
    with open(f"{there}/f", "rb") as f, mmap.mmap(f.fileno(), 0, mmap.MAP_SHARED, mmap.PROT_READ) as m:
        yield m[:]


def tmpfile(here, there):
    fd = os.open(here, os.O_TMPFILE | os.O_RDWR, 0o640)
    yield os.write(fd, b"whole"), os.fstat(fd).st_nlink, os.listdir(there)
    again = os.open(f"/proc/self/fd/{fd}", os.O_RDONLY)
    yield os.read(again, 10)
    os.close(again)
    yield outcome(os.link, f"/proc/self/fd/{fd}", f"{here}/f", src_dir_fd=fd)  # linkat, which follows
    os.close(fd)
    yield open(f"{there}/f").read(), looks(f"{there}/f")
    os.close(os.open(here, os.O_TMPFILE | os.O_WRONLY))
    yield os.listdir(there)


def removed_directories(here, there):
    """As a process sees one that it stands in."""
    os.mkdir(f"{here}/gone")
    open(f"{here}/file", "w").close()
    fd = os.open(f"{here}/gone", os.O_DIRECTORY)
    os.rmdir(f"{there}/gone")
    yield stat.filemode(os.fstat(fd).st_mode), os.fstat(fd).st_nlink, os.listdir(fd)
    yield subprocess.run(["ls"], cwd=f"/proc/self/fd/{fd}", check=False).returncode
    for name in "x", "x/y":
        yield [outcome(os.open, name, flags, dir_fd=fd) for flags in (os.O_RDONLY, os.O_CREAT | os.O_WRONLY,
                                                                      os.O_CREAT | os.O_EXCL)]
        yield [outcome(f, name, dir_fd=fd) for f in (os.stat, os.mkdir, os.unlink, os.rmdir, os.mkfifo)]
        yield outcome(os.symlink, "to", name, dir_fd=fd)
        yield outcome(os.link, f"{here}/file", name, dst_dir_fd=fd)
        yield outcome(os.rename, f"{here}/file", name, dst_dir_fd=fd)
        yield outcome(os.rename, name, f"{here}/new", src_dir_fd=fd)
    yield outcome(os.fchmod, fd, 0o711), outcome(os.utime, fd), os.listxattr(fd)
    yield stat.filemode(os.fstat(fd).st_mode)
    os.close(fd)
    yield sorted(os.listdir(there))


@pytest.mark.parametrize("what", [links, nodes, attributes, lists, privileges, space, mappings,
                                  tmpfile, removed_directories],
                         ids=lambda what: what.__name__)
def test_it_does_what_the_disk_does(cluster, top, what):
    cluster.start(2, options=["-o", "suid,dev"])
    a, b = cluster.nodes
    os.chmod(top, 0o755)
    for directory in f"{top}/disk", a.path("d"):
        os.mkdir(directory)
        os.chmod(directory, 0o755)
    expected = list(what(f"{top}/disk", f"{top}/disk"))
    assert list(what(a.path("d"), b.path("d"))) == expected


@pytest.mark.long
def test_an_outage_leaves_what_is_mounted_on_a_directory(cluster):
    cluster.start(3)
    node = cluster.others(cluster.leader())[0]
    os.makedirs(node.path("d/mounted"))
    subprocess.run(["mount", "-t", "tmpfs", "none", node.path("d/mounted")], check=True)
    others = cluster.others(node)
    try:
        for other in others:
            other.kill()
        node.wait("the loss of the quorum", lambda s: s["quorum"] == "no 1/3")
        for _ in range(3):
            assert outcome(os.stat, node.path("d/mounted")) == "ETIMEDOUT"
        for other in others:
            other.restart()
        node.wait_quorum(3)
        assert os.path.ismount(node.path("d/mounted"))
    finally:
        subprocess.run(["umount", node.path("d/mounted")], check=True)


def test_max_read_serves(cluster):
    cluster.start(1, options=["-o", "max_read=65536"])
    node = cluster.nodes[0]
    node.write("f", "x" * 200000)
    assert node.read("f") == "x" * 200000


def test_groups_count_where_the_node_cannot_read_them(cluster):
    """It runs in a PID namespace of its own, as in a container."""
    node = cluster.add()
    node.program = f"{cluster.top}/contained"
    with open(node.program, "w") as f:
        f.write(f'#!/bin/sh\nexec unshare --pid --fork {os.path.abspath(RAFTFS)} "$@"\n')
    os.chmod(node.program, 0o755)
    node.start()
    try:
        os.mkdir(node.path("g"))
        os.chown(node.path("g"), 0, 4321)
        os.chmod(node.path("g"), 0o770)
        user_prints(node.mount, "open('g/new', 'w').close(); os.mkdir('g/dir'); os.rename('g/new', 'g/f')",
                    groups=[4321])
        assert sorted(os.listdir(node.path("g"))) == ["dir", "f"]
    finally:
        with open(f"/proc/{node.process.pid}/task/{node.process.pid}/children") as f:
            os.kill(int(f.read()), signal.SIGTERM)
        assert node.reap() == 0


@pytest.mark.parametrize("start, skip", [(0, 0), (1, 0), (70001, 3), (1 << 20, 5 << 20)])
def test_copy_file_range_of_a_large_file(three, start, skip):
    first, second, _ = three.nodes
    content = random.Random(27).randbytes((2 << 20) + 12345)
    with open(first.path("from"), "wb") as f:
        f.write(content)
    with open(second.path("from"), "rb") as source, open(second.path("to"), "wb") as target:
        done = 0
        while copied := os.copy_file_range(source.fileno(), target.fileno(), 1 << 30, start + done,
                                           skip + done):
            done += copied
    with open(first.path("to"), "rb") as f:
        assert f.read() == bytes(skip) + content[start:]
