# SPDX-License-Identifier: MIT
"""File handles, by which an NFS server names files, last as long as their files."""
import errno
import os
import stat
import struct

import pytest

from cluster import run
from file_handles import by_handle, handle_of
from restarts import restart
from waiting import eventually


def is_stale(node, handle):
    try:
        with by_handle(node, handle, os.O_PATH):
            return False
    except OSError as e:
        assert e.errno == errno.ESTALE
        return True


def forget_all(node):
    """A remount evicts the unused dentries of one filesystem, and with them their inodes."""
    def is_forgotten():
        run("mount", "-i", "-o", "remount", node.mount)
        return node.metric("kernel_inodes") <= 1  # the root, once it was given as a ".."
    eventually("FORGET", is_forgotten)


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_handles_outlive_the_kernels_inodes(cluster, consistency):
    cluster.start(2, ["-o", f"timeout=30,consistency={consistency}"])
    here, there = cluster.nodes
    here.wait_level()
    made = there.shell("mkdir -p a/b/c; echo value >a/b/file; ln -s target a/link; mkfifo a/fifo")
    assert made.returncode == 0
    here.write("applied", "this node has the tree")
    paths = "a/b/file", "a/b/c", "a/link", "a/fifo", ".raft/local/a/b/file", ".raft/local/a/b/c"
    handles = {path: handle_of(here.path(path)) for path in paths}
    numbers = {path: os.lstat(here.path(path)).st_ino for path in paths}
    os.rename(there.path("a/b"), there.path("moved"))
    here.write("applied", "this node has the rename")

    for path, handle in handles.items():
        forget_all(here)
        os.stat(here.path(".raft"))  # which no listing has, so the kernel could not find its name
        with by_handle(here, handle, os.O_PATH) as fd:
            assert os.fstat(fd).st_ino == numbers[path]
            if path == "a/link":
                assert os.readlink("", dir_fd=fd) == "target"
            if stat.S_ISDIR(os.fstat(fd).st_mode):
                assert os.readlink(f"/proc/self/fd/{fd}") == here.path(path.replace("a/b", "moved"))
                assert here.read("../file", root=fd) == "value\n"

    forget_all(here)
    restart(here)
    with by_handle(here, handles["a/b/file"], os.O_RDWR) as fd:
        os.pwrite(fd, b"V", 0)
        assert there.shell("echo more >>moved/file").returncode == 0
        eventually("the new size", lambda: os.fstat(fd).st_size == 11)
        assert os.pread(fd, 100, 0) == b"Value\nmore\n"
        os.unlink(there.path("moved/file"))
        here.write("applied", "this node has the removal")
        assert os.pread(fd, 100, 0) == b"Value\nmore\n"
        assert is_stale(here, handles[".raft/local/a/b/file"]), "though the node still has an orphan"

    assert there.shell("rm -r a moved").returncode == 0
    here.write("applied", "this node has the removals")
    forget_all(here)
    assert [path for path in paths if not is_stale(here, handles[path])] == []


def test_a_handle_is_good_on_every_node_and_after_a_crash(cluster):
    cluster.start(2)
    here, there = cluster.nodes
    here.write("key", "value")
    handle = handle_of(here.path("key"))
    here.kill()
    here.restart()
    cluster.wait_whole()
    for node in cluster.nodes:
        with by_handle(node, handle) as fd:
            assert os.read(fd, 100) == b"value"


def test_a_cached_handle_goes_stale_when_another_node_removes_its_file(cluster):
    cluster.start(2)
    here, there = cluster.nodes
    assert there.shell("mkdir dir; echo value >file").returncode == 0
    file, directory = handle_of(here.path("file")), handle_of(here.path("dir"))
    assert there.shell("rm -r dir file").returncode == 0
    eventually("the end of the file's handle", lambda: is_stale(here, file))
    assert not os.path.exists(here.path("dir"))
    eventually("the end of the directory's handle", lambda: is_stale(here, directory))


def test_handles_of_a_snapshot_and_made_up_ones_are_stale(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("key", "value")
    node.write(".raft/snapshot", "now")
    (snapshot,) = os.listdir(node.path(".raft/snapshots"))
    handle = handle_of(node.path(f".raft/snapshots/{snapshot}/key"))
    forget_all(node)
    assert is_stale(node, handle), "the number may be another snapshot's by now"
    for high in 0, 0x40000000, 0x80000000, 0x80010000, 0xc0000000, 0xffffffff:
        for low in 63, 64, 0xffffffff:
            struct.pack_into("II", handle, 8, high, low)
            assert is_stale(node, handle), (high, low)
