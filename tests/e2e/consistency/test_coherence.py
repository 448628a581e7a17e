# SPDX-License-Identifier: MIT
"""No program reads wrong bytes or loses a file, whatever its size, type and open mode."""
import contextlib
import os
import sqlite3
import stat
import subprocess
import time

import pytest

from cluster import run
from processes import iterations, processes
from surroundings import KERNEL

MIB = 1024 * 1024
GRACE_S = 2  # an unlinked inode that nothing holds is dropped within this time


def test_a_read_only_sqlite_connection_sees_a_checkpoint(three):
    path = three.nodes[0].path("db")
    with subprocess.Popen(["sqlite3", "-bail", path], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as writer:
        def write(sql):
            print(f"{sql}; SELECT 'done';", file=writer.stdin, flush=True)
            assert "done\n" in writer.stdout  # reads up to that line

        write("PRAGMA journal_mode=WAL; CREATE TABLE t(v); INSERT INTO t VALUES(100)")
        write("PRAGMA wal_checkpoint(TRUNCATE)")
        with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as reader:
            assert reader.execute("SELECT v FROM t").fetchall() == [(100,)]
            write("UPDATE t SET v = 50")
            assert reader.execute("SELECT v FROM t").fetchall() == [(50,)]
            # With page 1 in the log, the reader does not read the database from offset 0 again.
            write("PRAGMA wal_checkpoint(TRUNCATE); CREATE TABLE other(v)")
            assert reader.execute("SELECT v FROM t").fetchall() == [(50,)]


def append_lines(share, name, mode):
    with open("log", mode, buffering=0) as f:
        for i in iterations(share):
            f.write(f"{name} {i} ".ljust(199, name[-1]).encode() + b"\n")
    return i + 1


def follow(mode):
    """Returns how many NUL bytes it has read."""
    with open("log", mode, buffering=0) as f:
        f.seek(0, os.SEEK_END)
        return sum(f.read(8192).count(0) for _ in iterations(1))


@pytest.mark.parametrize("mode, initial_bytes", [("ab", 2 * MIB), ("a+b", 0)])
def test_appends_from_three_nodes_are_not_torn(three, mode, initial_bytes):
    three.nodes[0].write("log", "." * initial_bytes)
    with processes(three) as group:
        for node in three.nodes:
            group.python(node, append_lines, 200, node.name, mode)
        counts = group.finish()
    lines = three.nodes[1].read("log")[initial_bytes:].splitlines()
    for node, count in zip(three.nodes, counts):
        expected = [f"{node.name} {i} ".ljust(199, node.name[-1]) for i in range(count)]
        torn = len(set(expected) - set(lines))
        assert torn == 0
        assert [line for line in lines if line.startswith(node.name)] == expected
    assert len(lines) == sum(counts)


@pytest.mark.long
@pytest.mark.skipif(KERNEL < (6, 6), reason="before Linux 6.6 these reads go through the page cache")
@pytest.mark.parametrize("mode, initial_bytes", [("rb", 2 * MIB), ("r+b", 0)])
def test_a_follower_of_a_log_reads_no_nul_bytes(three, mode, initial_bytes):
    a, b, _ = three.nodes
    a.write("log", "." * initial_bytes)
    with processes(three) as group:
        # One follower's request raises the size in the kernel while another copies from a page.
        for node in (a, b) * 3:
            group.python(node, follow, mode)
        group.python(a, append_lines, 500, a.name, "ab")
        assert group.finish()[:6] == [0] * 6


@pytest.mark.parametrize("editor", ["the same node", "another node"])
def test_a_bind_mounted_file_outlives_its_name(three, editor):
    node = three.nodes[0]
    node.write("config", "port=1\n")
    target = f"{three.top}/bound"
    open(target, "x").close()
    run("mount", "--bind", node.path("config"), target)
    try:
        run("sed", "-i", "s/1/2/", three.nodes[editor == "another node"].path("config"))
        assert node.read("config") == "port=2\n"
        time.sleep(GRACE_S)
        assert run("cat", target, check=False).stdout == "port=1\n"
    finally:
        run("umount", "-l", target)


def replace(share, kind):
    for _ in iterations(share):
        new = f"new{os.getpid()}"
        if kind == "large":
            with open(new, "wb") as f:
                f.truncate(3 << 20)
        elif kind == "symlink":
            os.symlink("target", new)
        else:
            {"directory": os.mkdir, "fifo": os.mkfifo}[kind](new)
        os.rename(new, kind)


def use(share, kind):
    for _ in iterations(share):
        os.stat(kind)
        fd = os.open(kind, os.O_RDONLY | os.O_NONBLOCK)
        if kind == "directory":
            assert os.listdir(fd) == []
        else:
            assert os.read(fd, 5) == {"large": bytes(5), "symlink": b"value", "fifo": b""}[kind]
        os.close(fd)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["large", "symlink", "directory", "fifo"])
def test_a_file_that_another_node_keeps_replacing_stays_readable(three, kind):
    a, b, c = three.nodes
    a.write("target", "value")
    with processes(three) as group:
        group.python(a, replace, 1, kind)
        group.finish()
        held = os.open(b.path(kind), os.O_PATH | os.O_NOFOLLOW)  # as a path walk holds it
        try:
            first = os.fstat(held)
            for node in (a, a, a):
                group.python(node, replace, 100, kind)
            for node in (b, c):
                group.python(node, use, 100, kind)
            time.sleep(GRACE_S)
            group.finish()
            later = os.fstat(held)
            assert (later.st_mode, later.st_ino) == (first.st_mode, first.st_ino)
            if stat.S_ISLNK(first.st_mode):
                assert os.readlink("", dir_fd=held) == "target"
        finally:
            os.close(held)


def disk_bytes(node, name="store.db"):
    return os.stat(f"{node.data}/{name}").st_blocks * 512


def stored_bytes(node):
    """With what no checkpoint has moved into the database yet."""
    return disk_bytes(node) + disk_bytes(node, "store.db-wal")


@pytest.mark.long
@pytest.mark.parametrize("options", ["consistency=linearizable", "consistency=local"])
def test_deleting_frees_space_though_every_kernel_has_seen_the_file(cluster, options):
    """Up to 16 MiB of free pages stay allocated, so each file is larger than that."""
    cluster.start(3, ["-o", options])
    a = cluster.nodes[0]
    for name in ("removed", "replaced"):
        with open(a.path(name), "wb") as f:
            f.write(os.urandom(24 * MIB))
    a.write("small", "value")
    for node in cluster.nodes:
        node.wait("the files' arrival",
                  lambda _: os.path.exists(node.path("small")) and stored_bytes(node) > 40 * MIB)
        for name in ("removed", "replaced"):
            with open(node.path(name), "rb") as f:
                assert len(f.read(100)) == 100
    os.unlink(a.path("removed"))
    os.rename(a.path("small"), a.path("replaced"))
    for node in cluster.nodes:
        node.wait("freeing the space",
                  lambda s: int(s["stored_bytes"]) < MIB and disk_bytes(node) < 18 * MIB)
