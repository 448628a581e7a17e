# SPDX-License-Identifier: MIT
"""Volumes and their quotas, on members."""
import errno
import os
import shlex
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import RAFTFS, Cluster, until_done, write_until_done
from commands import CTL, ctl_ok, errno_of, fails_with
from fleets import refused, volumes
from transactions import attempt
from waiting import eventually
from web import Server, operation

OPTIONS = ("-o", "timeout=30")


def started(cluster, count):
    cluster.start(count, OPTIONS)
    for node in cluster.nodes:
        node.wait_level()
    return cluster.nodes


def test_commands(cluster):
    node, = started(cluster, 1)
    assert volumes(node) == {}
    ctl_ok(node, "volume", "create", "apps/web", "--quota", "64M", "--files", "10000")
    ctl_ok(node, "volume", "create", node.path("a b\n/"), "--symlinks", "any", "--cached")
    node.write("apps/web/key", "value")
    assert volumes(node) == {"apps/web": dict(bytes=5, quota=64 << 20, files=1, max_files=10000),
                             "a b\n": dict(bytes=0, quota=1 << 30, files=0, max_files=100000)}
    assert [line.split() for line in ctl_ok(node, "volume", "list").splitlines()] == [
        ["USED", "QUOTA", "FILES", "MAX_FILES", "SYMLINKS", "VOLUME"],
        ["5", "64M", "1", "10000", "inside", "apps/web"],
        ["0", "1G", "0", "100000", "any", r"a\040b\012"]]
    script = ["script", "-qec", shlex.join([CTL, "-m", node.mount, "volume", "list"]), "/dev/null"]
    on_terminal = subprocess.check_output(script, stdin=subprocess.DEVNULL, text=True)
    assert [line.split()[6:] for line in on_terminal.splitlines()] == [
        [], ["(ID", "1)"], ["(ID", "2,", "cached)"]]
    assert [line.split()[7:] for line in node.read(".raft/volumes").splitlines()] == [[], ["cached=yes"]]
    df = subprocess.check_output(["df", "-k", "--output=size,used,itotal,iused", node.path("apps/web/key")])
    assert df.split()[-4:] == [b"65536", b"4", b"10000", b"1"]
    assert os.statvfs(node.path("apps")).f_files == os.statvfs(node.mount).f_files > 1 << 31

    for text, size in ("1.5g", 3 << 29), ("10 KiB", 10240), ("2MB", 2000000), ("7", 7):
        ctl_ok(node, "volume", "set", "./apps//web/", "--quota", text)
        assert volumes(node)["apps/web"] == dict(bytes=5, quota=size, files=1, max_files=10000)
    for text in "0", "-1", "1e3", "5X", "inf", "2000P", "M":
        refused(node, f"volume set apps/web --quota {text}", 2, "give a size")
    refused(node, "volume set apps/web --files 1.5", 2, "give a number")
    refused(node, "volume set apps/web", 2, "--quota")
    refused(node, "volume set apps/web --symlinks all", 2, "inside or any")
    refused(node, "volume create", 2, "PATH")
    refused(node, "volume create ../outside", 2, "'..'")

    assert not node.shell("mkdir -p old/sub; echo 123 >old/sub/f; ln old/sub/f link; ln -s old tmp").stderr
    refused(node, "volume create old", 1, "old/sub/f has a hard link outside")
    os.unlink(node.path("link"))
    refused(node, "volume create old --quota 3", 1, "holds 4 bytes")
    refused(node, "volume create old --files 1", 1, "holds 2 files")
    refused(node, "volume create apps", 1, "apps/web is a volume")
    refused(node, "volume create apps/web/new/deep", 1, "do not nest")
    assert os.listdir(node.path("apps/web")) == ["key"]
    refused(node, "volume create .", 1, "root of the mount")
    refused(node, "volume create tmp/new", 1, "symbolic link")
    refused(node, "volume create .raft/local/old", 1, "not in the replicated tree")
    refused(node, "volume set old --files 5", 1, "not a volume")
    refused(node, "volume remove missing", 1, "No such file")
    for line in "", "create", "create 0", "remove 5 quota=1", "set 5 quota=1 quota=2", "x" * 5000:
        fails_with(errno.EINVAL, node.write, ".raft/volumes", line + "\n")
    for script in "cat .raft/volumes", "echo remove 5 >.raft/volumes":
        r = subprocess.run(script, shell=True, cwd=node.mount, user=1000, capture_output=True, text=True)
        assert "Permission denied" in r.stderr

    os.rename(node.path("apps"), node.path("old/apps"))
    ctl_ok(node, "volume", "remove", "a b\n")
    assert list(volumes(node)) == ["old/apps/web"]
    ctl_ok(node, "volume", "remove", "old/apps/web")
    assert volumes(node) == {} and node.read("old/apps/web/key") == "value"


def test_boundary_and_quota(cluster):
    node, = started(cluster, 1)
    ctl_ok(node, "volume", "create", "v", "--quota", "10", "--files", "3")
    node.write("out", "1234")
    fails_with(errno.EXDEV, os.rename, node.path("out"), node.path("v/in"))
    fails_with(errno.EXDEV, os.link, node.path("out"), node.path("v/in"))
    assert attempt(node.mount, "rename out v/in").error == "EXDEV"
    assert node.shell("mv out v/in").returncode == 0
    fails_with(errno.EPERM, os.mkdir, node.path("v/.raft"))

    fails_with(errno.EDQUOT, node.write, "v/in", "x" * 11)
    fails_with(errno.EDQUOT, node.write, "v/new", "x" * 7)
    assert node.read("v/new") == ""
    os.unlink(node.path("v/new"))
    fails_with(errno.EDQUOT, os.truncate, node.path("v/in"), 11)
    fails_with(errno.EDQUOT, os.setxattr, node.path("v/in"), "user.a", b"1")
    assert attempt(node.mount, "put out 1", "put v/a 123", "put v/b 1234").error == "EDQUOT"
    assert os.listdir(node.path("v")) == ["in"] and node.read("v/in") == "1234"
    assert not os.path.exists(node.path("out"))
    node.write("v/a", "123456")
    node.write("v/empty", "")
    for script in "touch v/more", "echo >v/more", "mkdir v/more", "ln v/a v/more":
        r = node.shell(script)
        assert r.returncode and "quota exceeded" in r.stderr, r
    assert volumes(node)["v"] == dict(bytes=10, quota=10, files=3, max_files=3)
    assert os.statvfs(node.path("v")).f_ffree == 0


def test_only_volume_remove_ends_a_volume(cluster, top):
    node, = started(cluster, 1)
    ctl_ok(node, "volume", "create", "apps/web", "--quota", "10")
    os.mkdir(node.path("plain"))
    fails_with(errno.EBUSY, os.rmdir, node.path("apps/web"))
    fails_with(errno.EBUSY, os.rename, node.path("plain"), node.path("apps/web"))
    for line in "delete apps/web", "rename plain apps/web", "rmtree apps":
        assert attempt(node.mount, line).error == "EBUSY"
    refused(node, f"sync {node.path('plain')} apps --delete", 1, "volume remove")
    server = Server(top, node.mount)
    server.start()
    try:
        for key in "apps/web", "apps":
            assert server.put(key).json and server.delete(key).json  # CreateIndex would exceed the quota
            assert server.txn(operation("set", key, b"")).status == 200
            assert server.get(key).values == {key: b""} and os.path.isdir(node.path(key))
        for prefix in "", "ap", "apps/", "apps/web", "apps/web/":
            assert server.put("apps/web/dir/key", b"1").status == 200
            assert server.delete(f"{prefix}?recurse").status == 200
            assert os.listdir(node.path("apps/web")) == []
        assert server.put("apps/web/key", b"x" * 11).status == 507
    finally:
        server.stop()
    assert os.listdir(node.mount).count("plain") == 0 and list(volumes(node)) == ["apps/web"]


@pytest.mark.long
def test_racing_writers_snapshots_and_backups(cluster, top):
    nodes = started(cluster, 3)
    ctl_ok(nodes[0], "volume", "create", "v", "--quota", "1000")

    def fill(node):
        for count in range(101):
            try:
                node.write(f"v/{node.name}-{count}", "x" * 10)
            except OSError as e:
                assert e.errno == errno.EDQUOT
                return count

    with ThreadPoolExecutor() as pool:
        assert sum(pool.map(fill, nodes)) == 100
    full = {"v": dict(bytes=1000, quota=1000, files=103, max_files=100000)}  # three have stayed empty
    assert [volumes(node) for node in nodes] == [full] * 3
    ctl_ok(nodes[1], "backup", f"{top}/backup.db")

    new = Cluster(f"{top}/new")
    try:
        first = new.add("new1")
        subprocess.run([RAFTFS, "--restore", f"{top}/backup.db", "-id", first.name, "-addr", first.address,
                        "-data", first.data], check=True, capture_output=True)
        first.start(options=OPTIONS)
        first.wait_quorum(1)
        second = new.add("new2")
        second.start(join=first.address, options=OPTIONS)  # the log has nothing: it installs a snapshot
        new.wait_whole()
        assert volumes(second) == full
        fails_with(errno.EDQUOT, second.write, "v/more", "x")
        assert second.shell("rm v/*").returncode == 0
        assert volumes(first)["v"]["bytes"] == 0
        ctl_ok(first, "verify", "--deep")
    finally:
        new.close()


@pytest.mark.long
@pytest.mark.parametrize("restarts", [False, True])
def test_a_temporary_file_that_is_closed_in_an_outage_leaves_the_quota(cluster, restarts):
    node, other = cluster.add(), cluster.add()
    node.start(options=["-o", "timeout=2"])
    other.start(node.address, OPTIONS)
    cluster.wait_whole()
    other.wait_level()
    ctl_ok(other, "volume", "create", "web")
    fd = until_done(lambda: os.open(node.path("web"), os.O_TMPFILE | os.O_WRONLY))
    until_done(lambda: os.pwrite(fd, b"staged", 0))
    assert volumes(other)["web"]["bytes"] == 6
    other.kill()
    eventually("the outage", lambda: errno_of(os.utime, fd) == errno.EROFS)
    os.close(fd)
    if restarts:
        node.process.send_signal(signal.SIGUSR2)
        node.hear("restarted in place")
    other.restart()
    write_until_done(node, "later", "")
    eventually("the discard", lambda: volumes(other)["web"]["bytes"] == 0)
