# SPDX-License-Identifier: MIT
"""test_limits.py - tables of fixed size, filled: nothing is dropped in silence (docs/reference/limits.md)."""
import errno
import os
import shutil
import struct
import subprocess

import pytest

from cluster import PATIENCE_S, RARE
from commands import fails_with
from costs import requests_of
from orders import order
from snapshots import files, newest


@pytest.mark.long
def test_status_shows_every_member_and_the_remedy(cluster):
    cluster.start(1)
    first = cluster.nodes[0]
    for i in range(63):
        node = cluster.add(f"{i:02}".ljust(63, "x"))
        long_address = node.address.replace("127.", "0" * 100 + "177.")  # the same, in octal
        options = ["-nomount", "-nonvoter", "-advertise", long_address]
        node.start_argv = node.argv(first.address, options)[:-1]
        node.restart()
        first.wait("its joining", lambda s: f"member.{node.name}" in s)
        if i == 62:  # the limit on members does not limit promotions
            order(first, node.name, "voter")
            order(first, node.name, "nonvoter")
        node.kill()
        shutil.rmtree(node.data)
    status = first.wait("their loss", lambda s: sum("up=no" in v for v in s.values()) == 63 and
                        " more cannot be reached" in s["health"])
    assert status["health"].split("raftfsctl members remove ")[1] in [n.name for n in cluster.nodes[1:]]
    assert all(f"member.{n.name}" in status and f"replica.{n.name}" in status for n in cluster.nodes)


@pytest.mark.long
def test_a_tenth_voter_is_refused_until_one_leaves(cluster):
    cluster.start(1)
    first = cluster.nodes[0]
    for count in range(2, 11):
        node = cluster.add()
        node.start_argv = node.argv(first.address, ["-nomount"])[:-1]
        node.restart()
        first.wait("its joining", lambda s: f"member.{node.name}" in s)
        first.wait_quorum(min(count, 9))
    fails_with(errno.ENOSPC, order, first, "node10", "voter")
    order(first, "node9", "nonvoter")
    order(first, "node10", "voter")
    fails_with(errno.ENOSPC, order, first, "node9", "voter")


def test_a_group_beyond_the_first_1024_counts(cluster):
    cluster.start(1, ["-o", "allow_other"])
    node = cluster.nodes[0]
    node.wait_level()
    for name, gid in ("a", 3100), ("b", 3099), ("foreign", 5000):
        os.mkdir(node.path(name))
        os.chown(node.path(name), 0, gid)
        os.chmod(node.path(name), 0o770)
    groups = ",".join(map(str, range(2000, 3101)))
    subprocess.run(["setpriv", "--reuid=1001", "--regid=1001", f"--groups={groups}", "bash", "-ec",
                    "echo v > a/f; mkdir a/d; mv a/f b/f; chgrp 3098 b/f; ls b; ! mkdir foreign/d"],
                   cwd=node.mount, check=True, timeout=PATIENCE_S)
    assert node.read("b/f") == "v\n" and os.stat(node.path("b/f")).st_gid == 3098


@pytest.mark.long
def test_such_a_group_counts_when_its_directory_is_not_in_memory(cluster):
    cluster.add().environment[RARE] = "18"  # mostly misses the cache, and then lacks a page
    cluster.start_all(["-o", "allow_other"])
    node = cluster.nodes[0]
    node.wait_level()
    os.mkdir(node.path("d"))
    os.chown(node.path("d"), 0, 3100)
    os.chmod(node.path("d"), 0o770)
    groups = ",".join(map(str, range(2000, 3101)))
    subprocess.run(["setpriv", "--reuid=1001", "--regid=1001", f"--groups={groups}", "bash", "-ec",
                    "mkdir d/{1..9}; ln -s target d/a; mv d/a d/b; rmdir d/{1..9}"],
                   cwd=node.mount, check=True, timeout=PATIENCE_S)
    assert os.listdir(node.path("d")) == ["b"] and os.readlink(node.path("d/b")) == "target"


def test_the_newest_of_too_many_snapshots_is_found(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    top = f"{node.data}/snapshots"
    for value in "old", "new":
        node.write("key", value)
        node.write(".raft/snapshot", "\n")
    index = newest(node)["index"]
    node.stop()
    old, new = sorted(files(node), key=lambda name: os.stat(f"{top}/{name}").st_mtime_ns)
    for i in range(300):
        os.link(f"{top}/{old}", f"{top}/copy{i}.db")
    last = os.listdir(top)[-1]  # whatever the directory's order, the newest is to come last
    os.rename(f"{top}/{new}", f"{top}/{last}")
    node.restart()
    assert newest(node)["index"] == index


def test_a_list_of_attributes_is_whole_or_fails(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    node.write("key", "")
    for i in range(256):
        os.setxattr(node.path("key"), f"user.{i}".ljust(255, "x"), b"")
    assert len(os.listxattr(node.path("key"))) == 256
    entries = (1, 6, -1), (2, 4, 1001), (4, 0, -1), (16, 4, -1), (32, 0, -1)
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(node.path("key"), "system.posix_acl_access", acl)
    with pytest.raises(OSError) as raised:
        os.listxattr(node.path("key"))
    assert raised.value.errno == errno.E2BIG


@pytest.mark.old_kernel
@pytest.mark.common_paths
def test_the_size_of_an_atomic_append_does_not_depend_on_the_page_size(cluster):
    """Another node's append can land between two requests."""
    cluster.start(1)
    (node,) = cluster.nodes
    lines = [b"%d\n" % i for i in range(128)]
    large = os.urandom(1020 * 1024)
    with open(node.path("log"), "ab", buffering=0) as f:
        assert requests_of(node, lambda: os.writev(f.fileno(), lines))["write"] == 1
        for _ in range(3):
            assert requests_of(node, lambda: f.write(large))["write"] == 1
    with open(node.path("log"), "rb", buffering=0) as f:
        assert f.read(4 << 20) == b"".join(lines) + 3 * large  # in one call, and not cut short
