# SPDX-License-Identifier: MIT
"""Open files, mappings, working directories and bind mounts outlive a restart in place."""
import errno
import mmap
import os
import sys

import pytest

from cluster import PATIENCE_S
from locking import release
from restarts import bind_mount, restart, restart_twice
from waiting import eventually

MIB = 1024 * 1024
CREATE = os.O_RDWR | os.O_CREAT


def read_all(fd):
    return b"".join(iter(lambda: os.read(fd, MIB), b""))


def test_descriptors_keep_their_file_mode_and_offset(pair, held):
    node, other = pair
    for key in "read", "write", "append", "moved":
        node.write(key, "0123456789")
    reader = held.open(node.path("read"))
    writer = held.open(node.path("write"), os.O_WRONLY)
    appender = held.open(node.path("append"), os.O_WRONLY | os.O_APPEND)
    moved = held.open(node.path("moved"), os.O_RDWR)
    path_only = held.open(node.path("read"), os.O_PATH)
    inode = os.fstat(moved).st_ino
    assert os.read(reader, 4) == b"0123"
    os.write(writer, b"ab")
    os.rename(other.path("moved"), other.path("elsewhere"))

    restart_twice(node)

    os.write(held.open(other.path("append"), os.O_WRONLY | os.O_APPEND), b"-other")
    assert read_all(reader) == b"456789"
    os.write(writer, b"cd")
    os.fsync(writer)
    os.write(appender, b"-mine")
    os.ftruncate(moved, 3)
    assert [other.read(key) for key in ("write", "append", "elsewhere")] == [
        "abcd456789", "0123456789-other-mine", "012"]
    assert os.fstat(moved).st_ino == inode
    assert read_all(held.open(f"/proc/self/fd/{path_only}")) == b"0123456789"


def test_new_files_and_descriptors_are_not_mistaken_for_old_ones(lone, held):
    files = {}
    for generation in range(3):
        for i in range(20):
            name = f"{generation}-{i}"
            files[name] = held.open(lone.path(name), CREATE)
            os.write(files[name], name.encode())
        restart(lone)
    assert len({os.fstat(fd).st_ino for fd in files.values()}) == len(files)
    assert [os.pread(fd, 100, 0).decode() for fd in files.values()] == list(files)


def test_a_listing_continues(lone):
    names = {f"{i:03}" + "x" * 200 for i in range(300)}  # more than one getdents(2)
    os.mkdir(lone.path("dir"))
    for name in names:
        os.mknod(lone.path(f"dir/{name}"))
    with os.scandir(lone.path("dir")) as listing:
        first = next(listing).name
        os.unlink(lone.path(f"dir/{first}"))
        restart_twice(lone)
        assert sorted([first, *(entry.name for entry in listing)]) == sorted(names)


@pytest.mark.parametrize("size", [10, 3 * MIB])
def test_unlinked_files_keep_their_content(pair, held, size):
    node, other = pair
    files = {}
    for name, remover in ("here", node), ("there", other), ("written", other), ("replaced", None):
        fd, content = held.open(node.path(name), CREATE), os.urandom(size)
        os.write(fd, content)
        if remover:
            os.unlink(remover.path(name))
        else:
            other.write("new", "new")
            os.rename(other.path("new"), other.path(name))
        if name == "written":
            assert name not in os.listdir(node.mount)
            os.pwrite(fd, b"since", size - 2)
            content = content[:-2] + b"since"
        files[fd] = content

    for _ in range(2):
        restart(node)
        for fd, content in files.items():
            assert os.fstat(fd).st_nlink == 0
            assert os.pread(fd, 4 * MIB, 0) == content
            os.pwrite(fd, b"more", len(content))
            files[fd] += b"more"
    assert os.listdir(other.mount) == ["replaced"] and other.read("replaced") == "new"


def test_a_file_that_is_open_is_kept_when_it_is_unlinked_later(pair, held):
    node, other = pair
    content = os.urandom(2 * MIB)
    fd = held.open(node.path("key"), CREATE)
    os.write(fd, content)
    restart(node)
    os.unlink(other.path("key"))
    assert os.listdir(node.mount) == []
    other.wait("garbage collection", lambda s: int(s["stored_bytes"]) < MIB)
    assert os.pread(fd, 4 * MIB, 0) == content


def test_an_unlinked_file_frees_its_space_when_it_is_closed(lone):
    with open(lone.path("key"), "w+b", buffering=0) as f:
        f.write(os.urandom(3 * MIB))
        os.unlink(lone.path("key"))
        f.write(b"since")
        restart_twice(lone)
    lone.wait("garbage collection", lambda s: int(s["stored_bytes"]) < MIB)
    orphans = f"{lone.data}/orphans"
    eventually("the removal of its copy", lambda: not (os.path.isdir(orphans) and os.listdir(orphans)))


def test_a_temporary_file_can_be_linked(pair, held):
    node, other = pair
    fd = held.open(node.mount, os.O_TMPFILE | os.O_RDWR)
    os.write(fd, b"before ")
    restart_twice(node)
    os.write(fd, b"after")
    assert os.listdir(other.mount) == []
    os.link(f"/proc/self/fd/{fd}", node.path("linked"), src_dir_fd=fd)  # linkat(2), which follows
    assert other.read("linked") == "before after"


def test_mappings_are_read_and_written_back(pair):
    node, other = pair
    content = bytearray(os.urandom(2 * MIB))
    for name in "shared", "unlinked":
        with open(node.path(name), "wb") as f:
            f.write(content)
    with open(node.path("shared"), "r+b") as f, open(node.path("unlinked"), "rb") as g:
        shared, private = mmap.mmap(f.fileno(), 0), mmap.mmap(g.fileno(), 0, access=mmap.ACCESS_COPY)
    with shared, private:
        os.unlink(other.path("unlinked"))
        shared[:5] = b"dirty"
        restart_twice(node)
        assert private[:] == content
        shared[-5:] = b"later"
        shared.flush()
        with open(other.path("shared"), "r+b", buffering=0) as f:
            assert f.read() == b"dirty" + content[5:-5] + b"later"
            os.pwrite(f.fileno(), b"other", 0)
        eventually("the invalidation of a page", lambda: shared[:5] == b"other")


def test_a_program_runs_from_the_mount(lone, held):
    assert lone.shell("cp /bin/bash bash").returncode == 0
    shell = held.start(lone.path("bash"), "-c", "echo ready; read; printf '%q\\n' 'a b'")
    assert shell.stdout.readline() == "ready\n"
    os.unlink(lone.path("bash"))
    restart(lone)
    assert shell.communicate("\n", PATIENCE_S) == ("a\\ b\n", None)


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_working_directories_and_mounts_stay(cluster, held, consistency):
    cluster.start(2, ["-o", f"timeout=30,consistency={consistency}"])
    node, other = cluster.nodes
    os.makedirs(node.path("a/b"))
    node.write("a/key", "old")
    os.mkdir(f"{cluster.top}/outside")
    open(f"{cluster.top}/outside/marker", "x").close()
    shell = held.start("bash", "-ec", "read; /bin/pwd -P; echo new >file; ls ../mounted",
                       cwd=node.path("a/b"))
    with (bind_mount(f"{cluster.top}/outside", node.path("a/mounted")),
          bind_mount(node.path("a"), f"{cluster.top}/bound") as bound):
        assert os.stat(f"{bound}/key").st_size == 3 and not os.path.exists(f"{bound}/absent")
        restart_twice(node)
        assert shell.communicate("\n", PATIENCE_S)[0] == f"{node.path('a/b')}\nmarker\n"
        assert os.listdir(f"{bound}/b") == ["file"]

        # What the kernel cached before the restart is still invalidated.
        eventually("replication", lambda: os.path.exists(other.path("a/b/file")))
        other.write("a/key", "longer")
        other.write("a/absent", "")
        eventually("the new size", lambda: os.stat(f"{bound}/key").st_size == 6)
        eventually("the new name", lambda: os.path.exists(f"{bound}/absent"))
        os.unlink(other.path("a/key"))
        eventually("the removal", lambda: not os.path.exists(f"{bound}/key"))
        assert os.path.ismount(node.path("a/mounted"))


def test_a_removed_directory_stays_removed(lone, held):
    os.mkdir(lone.path("gone"))
    fd = held.open(lone.path("gone"), os.O_DIRECTORY)
    os.rmdir(lone.path("gone"))
    restart_twice(lone)
    assert os.fstat(fd).st_nlink == 0 and os.listdir(fd) == []
    with pytest.raises(FileNotFoundError):
        os.mkdir("new", dir_fd=fd)


def test_a_reader_keeps_its_version(pair, held):
    node, other = pair
    old, new = "old " * 50000, "new " * 60000
    other.write("key", old)
    fd = held.open(node.path("key"))
    head = os.read(fd, 1000)
    restart(node)
    other.write("key", new)
    assert node.read("key") == new
    restart(node)
    assert (head + read_all(fd)).decode() == old


# Rewrites a file line by line until told to stop. Prints the number of lines.
REWRITE = """
import os, select, sys
lines = 1
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"line\\n")
print("ready", flush=True)
while not select.select([0], [], [], 0.01)[0]:
    lines += 1
    os.write(fd, b"line\\n")
os.write(fd, b"end\\n")
os.close(fd)
print(lines)
"""


@pytest.mark.parametrize("restarted", ["writer", "reader"])
def test_readers_wait_for_a_rewrite(pair, held, restarted):
    node, other = pair
    node.write("key", "old")
    writer = held.start(sys.executable, "-S", "-c", REWRITE, node.path("key"))
    assert writer.stdout.readline() == "ready\n"
    readers = [held.start("cat", n.path("key")) for n in pair]
    restart(node if restarted == "writer" else other)
    readers += [held.start("cat", n.path("key")) for n in pair]
    release(writer)
    lines = int(writer.stdout.readline())
    value = "line\n" * lines + "end\n"
    for reader in readers:
        got = reader.communicate(timeout=PATIENCE_S)[0]
        assert reader.returncode == 0 and got == value
    assert other.read("key") == value


def test_deferred_changes_are_committed(pair, held):
    node, other = pair
    names = [f"{change}-{end}" for change in ("created", "truncated") for end in ("closed", "written")]
    for name in names[2:]:
        node.write(name, "a long old value")
    with open(node.path(names[0]), "wb"), open(node.path(names[2]), "wb"):
        fds = [held.open(node.path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC) for name in names[1::2]]
        restart(node)
        for fd in fds:
            os.write(fd, b"new")
            os.fsync(fd)
    assert [other.read(name) for name in names] == ["", "new", "", "new"]


def test_ephemeral_files_last_until_a_real_restart(pair):
    node, other = pair
    node.write("ephemeral", "value")
    os.setxattr(node.path("ephemeral"), "user.raftfs.lease", b"")
    restart_twice(node)
    node.write("later", "value")
    assert other.read("ephemeral") == "value"
    node.stop()
    node.restart()
    eventually("its removal", lambda: not os.path.exists(other.path("ephemeral")))


def test_an_expired_file_still_refuses_writes(lone, held):
    fd = held.open(lone.path("key"), CREATE)
    os.write(fd, b"value")
    os.setxattr(fd, "user.raftfs.ttl", b"1s")
    restart(lone)
    eventually("its expiry", lambda: not os.listdir(lone.mount))
    restart(lone)
    assert os.pread(fd, 10, 0) == b"value"
    with pytest.raises(OSError) as refused:
        os.write(fd, b"more")
    assert refused.value.errno == errno.ESTALE
