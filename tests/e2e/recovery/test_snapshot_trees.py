# SPDX-License-Identifier: MIT
"""
.raft/snapshots/TIME: the tree as it was when that snapshot was taken, for cp, diff and the like.
"""
import contextlib
import errno
import os
import shutil
import subprocess
import time

import pytest

from cluster import PATIENCE_S, run
from commands import CTL, as_user, ctl, fails_with
from disks import MIB, small_disks
from restarts import bind_mount, restart
from snapshots import files, newest
from waiting import eventually

TOP = ".raft/snapshots"
HOUR_S = 3600
NOBODY = 65534


def take(node):
    """Takes a snapshot of this node; the path of its tree."""
    node.write(".raft/snapshot", "\n")
    return node.path(f"{TOP}/{newest(node)['time']}")


def times(node):
    return sorted(os.listdir(node.path(TOP)))


def removed_and_open(node):
    """Snapshots whose disk space is not freed yet."""
    top = f"/proc/{node.process.pid}/fd"
    paths = []
    for fd in os.listdir(top):
        with contextlib.suppress(FileNotFoundError):  # closed meanwhile
            paths.append(os.readlink(f"{top}/{fd}"))
    return [p for p in paths if "/snapshots/" in p and p.endswith("(deleted)")]


def make_tree(node):
    """Of each kind something, more than one chunk and one listing among it."""
    top = node.path("tree")
    os.makedirs(f"{top}/deep/er")
    for i in range(300):
        node.write(f"tree/deep/f{i}", f"value {i}\n")
    with open(f"{top}/large", "wb") as f:
        f.write(b"".join(b"%07d\n" % i for i in range(100000)))
        f.truncate(3 * 1024 * 1024)
    os.link(f"{top}/large", f"{top}/deep/er/hard")
    os.symlink("../large", f"{top}/deep/soft")
    os.chmod(f"{top}/deep/f1", 0o640)
    os.chown(f"{top}/deep/f1", 12, 34)
    os.setxattr(f"{top}/deep/f2", "user.colour", b"blue")
    os.utime(f"{top}/deep/f3", ns=(1, 987654321012345678))


@pytest.mark.long
def test_a_mistake_is_undone(three):
    for node in three.nodes:
        node.write("config", "right\n")
        then = take(node)
        node.write("config", "wrong\n")
        r = node.shell(f"cat {then}/config && diff -r {then} .; cp {then}/config config && cat config")
        assert r.stdout.splitlines() == [
            "right", f"diff -r {then}/config ./config", "1c1", "< right", "---", "> wrong", "right"]
        assert r.stderr == ""
        os.unlink(node.path("config"))
        assert run("cp", "-a", f"{then}/config", node.path("config")).stderr == ""
    assert [node.read("config") for node in three.nodes] == ["right\n"] * 3


@pytest.mark.long
def test_a_tree_is_copied_whole(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    make_tree(node)
    then = take(node)
    assert run("diff", "-r", "--no-dereference", f"{then}/tree", node.path("tree")).stdout == ""
    os.rename(node.path("tree"), node.path("moved"))
    shutil.rmtree(node.path("moved/deep"))
    run("cp", "-a", f"{then}/tree", node.path("tree"))
    run("diff", "-r", "--no-dereference", f"{then}/tree", node.path("tree"))
    for path in "deep/f1", "deep/f3", "deep", "large":
        was, now = os.lstat(f"{then}/tree/{path}"), os.lstat(node.path(f"tree/{path}"))
        for field in "st_mode", "st_uid", "st_gid", "st_mtime_ns", "st_nlink", "st_size", "st_dev":
            assert getattr(was, field) == getattr(now, field), (path, field)
        assert was.st_ino != now.st_ino
    assert os.getxattr(node.path("tree/deep/f2"), "user.colour") == b"blue"
    assert os.path.samefile(f"{then}/tree/large", f"{then}/tree/deep/er/hard")
    assert os.path.samefile(node.path("tree/large"), node.path("tree/deep/er/hard"))
    listed = node.shell(f"tar -C {then} -c . | tar -t").stdout.splitlines()
    assert len(listed) == 1 + 1 + 2 + 300 + 1 + 1 + 1


def test_nothing_in_it_can_be_changed(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("f", "x")
    os.mkdir(node.path("d"))
    then = take(node)
    top = node.path(TOP)
    fails_with(errno.EROFS, open, f"{then}/f", "w")
    fails_with(errno.EROFS, open, f"{then}/new", "w")
    fails_with(errno.EROFS, open, f"{top}/new", "w")
    fails_with(errno.EROFS, os.mkdir, f"{then}/new")
    fails_with(errno.EROFS, os.mkdir, f"{top}/new")
    fails_with(errno.EROFS, os.unlink, f"{then}/f")
    fails_with(errno.EROFS, os.rmdir, then)
    fails_with(errno.EROFS, os.rmdir, f"{then}/d")
    fails_with(errno.EROFS, os.rename, f"{then}/f", f"{then}/g")
    fails_with(errno.EROFS, os.rename, then, f"{top}/g")
    fails_with(errno.EXDEV, os.rename, node.path("f"), f"{then}/g")
    fails_with(errno.EROFS, os.rename, node.path("f"), f"{top}/g")
    fails_with(errno.EXDEV, os.link, f"{then}/f", node.path("g"))
    fails_with(errno.EROFS, os.chmod, f"{then}/f", 0o600)
    fails_with(errno.EROFS, os.truncate, f"{then}/f", 0)
    fails_with(errno.EROFS, os.setxattr, f"{then}/f", "user.a", b"b")
    fails_with(errno.ENOENT, os.stat, f"{top}/2001-01-01T00:00:00Z")
    # A lock on a snapshot's file does not conflict with one on the current file.
    r = node.shell(f"flock -n {then}/f flock -n f echo both")
    assert r.stdout == "both\n", r.stderr


def test_other_users_cannot_read_snapshots(cluster, top):
    cluster.start(1, ["-o", "allow_other"])
    (node,) = cluster.nodes
    os.chmod(os.path.dirname(node.mount), 0o755)
    node.write("secret", "1")
    os.setxattr(node.path("secret"), "user.secret", b"2")
    os.symlink("3", node.path("link"))
    then = take(node)
    os.chmod(node.path("secret"), 0o600)
    assert os.stat(f"{then}/secret").st_mode & 0o777 == 0o644  # and the kernel has the names now

    def is_denied(*argv, **options):
        r = as_user(NOBODY, *argv, **options)
        return not r.stdout and "Permission denied" in r.stderr

    assert is_denied("ls", node.path(TOP)) and is_denied("stat", f"{then}/secret")
    with bind_mount(then, f"{top}/bound") as bound:
        for reader in "cat secret", "ls", "readlink -v link", "getfattr -n user.secret secret":
            assert is_denied(*reader.split(), cwd=then) and is_denied(*reader.split(), cwd=bound), reader
    refusal = as_user(NOBODY, CTL, "-m", node.mount, "restore", "--yes", os.path.basename(then), "secret")
    assert "only root and the user who runs this node" in refusal.stderr
    assert run("setpriv", f"--reuid={NOBODY}", "--inh-caps=+dac_read_search",
               "--ambient-caps=+dac_read_search", "cat", f"{then}/secret").stdout == "1"


def test_an_open_file_outlives_its_snapshot(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    value = os.urandom(3 * 1024 * 1024)
    with open(node.path("large"), "wb") as f:
        f.write(value)
    node.write("small", "one")
    then = take(node)
    directory = os.open(then, os.O_PATH)  # which keeps nothing
    with open(f"{then}/large", "rb", buffering=0) as large, open(f"{then}/small") as small:
        assert large.read(10) == value[:10]
        for i in range(2):
            node.write("small", f"other {i}")
            take(node)
        eventually("its removal", lambda: not os.path.exists(then))
        assert os.path.basename(then) not in times(node)
        assert small.read() == "one"
        assert large.read() == value[10:]
        assert os.fstat(large.fileno()).st_size == len(value)
        fails_with(errno.ESTALE, lambda: os.stat("small", dir_fd=directory))
        fails_with(errno.ESTALE, lambda: os.open(".", os.O_RDONLY, dir_fd=directory))
        fails_with(errno.ENOENT, os.stat, f"{then}/small")
    os.close(directory)
    eventually("its closing", lambda: not removed_and_open(node))


def open_snapshot(node, value):
    """The path of a new snapshot, and a directory in it."""
    node.write("app/key", value)
    then = take(node)
    return then, os.open(f"{then}/app", os.O_RDONLY)


def read_in(directory):
    assert os.listdir(directory) == ["key"]
    with open(os.open("key", os.O_RDONLY, dir_fd=directory)) as f:
        return f.read()


def displace(node):
    for i in range(2):
        node.write("app/key", f"newer {i}")
        take(node)


def await_removal(node, then):
    eventually("its removal", lambda: not os.path.exists(then))
    eventually("its closing", lambda: not removed_and_open(node) and not os.listdir(f"{node.data}/orphans"))


def test_an_open_directory_keeps_its_snapshot(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], 256):  # however full this machine's is
        cluster.start_all()
        os.mkdir(node.path("app"))
        then, directory = open_snapshot(node, "old")
        take(node)  # of the same state, so it replaces the file
        assert read_in(directory) == "old"
        displace(node)
        assert len(files(node)) == 2 and os.path.basename(then) in times(node)
        restart(node)
        displace(node)
        assert read_in(directory) == node.read(f"{TOP}/{os.path.basename(then)}/app/key") == "old"
        ctl(node, "restore", "--yes", os.path.basename(then), "app")
        assert node.read("app/key") == "old"
        os.close(directory)
        await_removal(node, then)


@pytest.mark.long
def test_open_directories_keep_two_snapshots_and_none_on_a_low_disk(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], 512) as (disk,):
        cluster.start_all()
        os.mkdir(node.path("app"))
        (first, one), (second, two), (third, three) = (open_snapshot(node, value) for value in "123")
        assert read_in(three) + read_in(one) == "31"
        displace(node)
        node.hear("too many old ones are in use")
        assert read_in(one) + read_in(three) == "13"
        fails_with(errno.ESTALE, read_in, two)
        disk.fill(56)
        await_removal(node, first)
        fails_with(errno.ESTALE, read_in, three)
        assert len(files(node)) == 2
        for directory in one, two, three:
            os.close(directory)


def test_a_snapshot_that_is_being_deleted_has_no_name(cluster):
    """Its file goes first, and the list of snapshots is updated afterwards."""
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value")
    then = take(node)
    os.unlink(newest(node)["file"])
    fails_with(errno.ENOENT, open, f"{then}/key")
    assert times(node) == []


def backdate(node, hours):
    """As if the newest snapshot had been taken so many hours ago."""
    at = time.time() - hours * HOUR_S
    os.utime(newest(node)["file"], (at, at))


def counts(node):
    """What the file `count` was, from the oldest snapshot on that was restored."""
    an_hour_ago = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - HOUR_S / 2))
    found = []
    for then in times(node):
        if then < an_hour_ago:
            with contextlib.suppress(FileNotFoundError):  # removed meanwhile
                found.append(int(node.read(f"{TOP}/{then}/count")))
    return found


def test_many_are_kept_and_thinned_out(cluster):
    left_s = -time.time() % HOUR_S
    if left_s < PATIENCE_S:  # which snapshots are kept changes on the hour
        time.sleep(left_s)
    cluster.start(1, ["-o", "keep=40h"])
    (node,) = cluster.nodes
    for i in range(50):
        node.write("count", str(i))
        take(node)
        backdate(node, 50 - i)
    node.write("count", "now")
    take(node)
    kept = counts(node)  # and one of this hour
    assert kept == list(range(11, 50)) or kept == list(range(12, 50))  # an hour has just begun
    assert len(files(node)) <= 42
    r = node.shell(f"ls -l {TOP} | grep -c ^d; cat {TOP}/*/count | wc -c")
    assert r.stderr == "" and int(r.stdout.split()[0]) == len(times(node)), r
    # Another rule counts from the next snapshot on: a start without -o keep removes nothing yet.
    node.stop()
    options = node.start_argv.index("keep=40h")
    node.start_argv[options] = "timeout=5"
    node.restart()
    assert counts(node) == kept
    node.stop()
    node.start_argv[options] = "keep=3h"
    node.restart()
    node.write("count", "later")
    take(node)
    eventually("pruning", lambda: counts(node) == [48, 49])


def test_retained_snapshots_are_deleted_before_the_disk_is_full(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], 256):
        cluster.start_all(["-o", "keep=40h"])
        with open(node.path("large"), "wb") as f:
            f.write(os.urandom(8 * MIB))
        for i in range(8):
            node.write("count", str(i))
            take(node)
            backdate(node, 8 - i)
        node.write("count", "now")
        take(node)
        eventually("eight snapshots", lambda: counts(node) == list(range(8)))
        disk = os.statvfs(node.data)
        with open(f"{node.data}/filler", "wb") as f:
            os.posix_fallocate(f.fileno(), 0, disk.f_bavail * disk.f_frsize - 44 * MIB)
        node.hear("early because the disk")
        eventually("free space", lambda: os.statvfs(node.data).f_bavail * disk.f_frsize > 56 * MIB)
        left = counts(node)
        assert 0 < len(left) < 8 and left == list(range(8))[-len(left):]
        node.write("count", "still")  # and no write was refused


def test_a_sparse_file_larger_than_the_disk_costs_no_history(cluster):
    nodes = [cluster.add() for _ in range(3)]
    with small_disks(cluster, nodes, 256):
        cluster.start_all(["-o", "keep=40h"])
        node = nodes[1]
        for i in range(4):
            node.write("count", str(i))
            take(node)
            backdate(node, 4 - i)
        node.write("count", "now")
        take(node)
        eventually("four snapshots", lambda: counts(node) == list(range(4)))
        run("truncate", "-s", "1T", nodes[0].path("sparse"))
        time.sleep(2.5)  # free space is checked every second, and nothing announces that it suffices
        assert counts(node) == list(range(4))
        ctl(node, "backup", f"{cluster.top}/backup.db")
        assert os.path.getsize(f"{cluster.top}/backup.db") < MIB
        assert not any("early because" in line for n in nodes for line in n.lines)


def test_a_new_member_has_none(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    assert times(node) == []
    node.write("f", "x")
    then = take(node)
    other = cluster.add()
    other.start(join=node.address)
    cluster.wait_whole()
    assert times(other) == []
    assert times(node) == [os.path.basename(then)]
    node.kill()
    node.restart()
    cluster.wait_whole()
    assert times(node) == [os.path.basename(then)]


def changed(path):
    index, at, node = os.getxattr(path, "user.raftfs.changed").decode().split()
    return int(index), at, node


def test_the_changed_attribute_names_the_last_writer(three):
    one, two, other = three.nodes
    for node in three.nodes:
        node.wait_level()
    two.write("f", "x")
    first = changed(one.path("f"))
    assert first[2] == "node2" and first[0] <= int(one.status()["applied_index"])
    seconds = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(os.stat(one.path("f")).st_mtime))
    assert first[1].startswith(seconds) and first[1].endswith("Z")
    os.chmod(other.path("f"), 0o600)
    assert changed(one.path("f")) == changed(two.path("f")) == first
    then = take(one)
    other.write("f", "y")
    second = changed(one.path("f"))
    assert second[2] == "node3" and second[0] > first[0]
    assert changed(f"{then}/f") == changed(one.path(f"{TOP}/{os.path.basename(then)}/f")) == first
    assert os.listxattr(one.path("f")) == []
    fails_with(errno.EPERM, os.setxattr, one.path("f"), "user.raftfs.changed", b"1")
    fails_with(errno.ENODATA, os.getxattr, one.mount, "user.raftfs.changed")
    with open(one.path("holes"), "wb") as f:  # whose number stands beside the node's
        f.truncate(1024 ** 4)
    assert os.stat(two.path("holes")).st_blocks == 0
    assert changed(two.path("holes"))[2] == "node1"


def test_an_invalid_keep_option_shows_the_syntax(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    for bad in "24", "24x", "0h", "1h+1h", "500h", "":
        r = subprocess.run([node.program, "-o", f"keep={bad}", node.mount], capture_output=True,
                           text=True, check=False)
        assert r.returncode == 2 and f"-o keep={bad}: " in r.stderr and "24h+7d+4w" in r.stderr, r


@pytest.mark.release
def test_reading_from_more_snapshots_than_there_are_tree_numbers(cluster):
    """The kernel keeps the inodes of a removed snapshot, and so its number, unless it is told."""
    cluster.start(1)
    node = cluster.nodes[0]
    previous = None
    for i in range(300):
        node.write("k", str(i))
        take(node)
        if previous:
            assert node.read(f"{TOP}/{previous}/k") == str(i - 1)
        # Names are seconds: these would repeat, which also makes the kernel forget.
        second = 1_000_000_000 + i
        os.utime(newest(node)["file"], (second, second))
        previous = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def test_the_newest_of_snapshots_in_quick_succession_is_listed_last(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    for i in range(12):
        node.write("key", str(i))
        take(node)
        assert node.read(f"{TOP}/{times(node)[-1]}/key") == str(i)
