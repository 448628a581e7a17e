# SPDX-License-Identifier: MIT
"""raftfsctl locks, and .raft/locks."""
import fcntl
import os
import subprocess

import pytest

from commands import CTL, ctl, ctl_json, fails
from locking import HOLD, enqueue, holder, opened, python
from waiting import eventually


def listed(node, *path, fields=("path", "state", "node")):
    return [tuple(lock[field] for field in fields) for lock in ctl_json(node.mount, "locks", *path)]


def test_holders_and_waiters_of_all_nodes(three):
    a, b, c = three.nodes
    a.wait_level()
    assert listed(c) == []
    a.write("job", "")
    with holder(a.path("job")) as first:
        waiters = [enqueue(node, lambda: python(HOLD, node.path("job"), "flock", stdin=subprocess.PIPE))
                   for node in (c, b)]
        try:
            eventually("both wait", lambda: len(listed(a)) == 3)
            same = {"path": "/job", "inode": os.stat(a.path("job")).st_ino, "kind": "flock",
                    "mode": "exclusive", "start": 0, "end": None, "client": None}
            for node in three.nodes:
                assert ctl_json(node.mount, "locks") == [
                    {**same, "state": "held", "node": a.name, "pid": first.pid},
                    {**same, "state": "waiting", "node": c.name, "pid": waiters[0].pid},
                    {**same, "state": "waiting", "node": b.name, "pid": waiters[1].pid}]
            rows = [row.split() for row in ctl(b, "locks").stdout.splitlines()]
            assert rows[:2] == [["NODE", "PID", "STATE", "KIND", "MODE", "RANGE", "PATH"],
                                [a.name, str(first.pid), "held", "flock", "exclusive", "0-EOF", "/job"]]
            first.kill()
            assert waiters[0].stdout.readline() == "locked\n"
            assert listed(a) == [("/job", "held", c.name), ("/job", "waiting", b.name)]
        finally:
            for waiter in waiters:
                waiter.kill()
                waiter.communicate()


def test_ranges_and_paths(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    odd = "app/sub/a b\n\\=é"
    os.makedirs(node.path("app/sub"))
    with opened(node.path(odd)) as ranged, opened(node.path("apple")) as whole, \
            opened(node.path("gone")) as gone:
        fcntl.lockf(ranged, fcntl.LOCK_SH, 10, 5)
        fcntl.lockf(ranged, fcntl.LOCK_EX, 0, 100)
        fcntl.flock(whole, fcntl.LOCK_SH)
        fcntl.flock(gone, fcntl.LOCK_EX)
        os.link(node.path("apple"), node.path("link"))
        os.symlink("app", node.path("symlink"))
        os.unlink(node.path("gone"))
        fields = ("path", "kind", "mode", "start", "end", "pid")
        ranges = [(f"/{odd}", "fcntl", "shared", 5, 14, os.getpid()),
                  (f"/{odd}", "fcntl", "exclusive", 100, None, os.getpid())]
        for path in odd, "app", "app/", "/app/sub", node.path("app"), "symlink":
            assert listed(node, path, fields=fields) == ranges
        assert listed(node, "link") == [("/apple", "held", node.name)]
        assert listed(node, "/") == listed(node, node.mount) == listed(node)
        assert [path for path, _, _ in listed(node)] == [f"/{odd}", f"/{odd}", "/apple", None]
        assert len(ctl(node, "locks").stdout.splitlines()) == 5
        fails([CTL, "-m", node.mount, "locks", "absent"], 1, "No such file")
    eventually("all are released", lambda: listed(node) == [])


def test_clients_are_listed_and_see_no_list(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    fleet.ctl("volume", "create", "apps/web")
    client = fleet.client(fleet.credential("web1", "apps/web", "rw"))
    client.write("job", "")
    with holder(client.path("job"), "lockf") as process:
        assert listed(member, fields=("path", "node", "client", "pid")) == [
            ("/apps/web/job", None, "web1", process.pid)]
        assert "client:web1 " in ctl(member, "locks").stdout
        on_client = ctl(client, "locks")
        assert "job" not in on_client.stdout and "a client lists only its lost locks" in on_client.stderr
    fails(["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "cat", member.path(".raft/locks")],
          1, "Permission denied")
    with pytest.raises(PermissionError):
        os.open(member.path(".raft/locks"), os.O_WRONLY)


@pytest.mark.parametrize("consistency", ["fallback", "local"])
def test_no_list_without_a_quorum(cluster, consistency):
    cluster.start(2, ("-o", f"consistency={consistency},timeout=1"))
    cluster.nodes[1].kill()
    cluster.nodes[0].wait("no quorum", lambda s: s["quorum"].startswith("no"))
    fails([CTL, "-m", cluster.nodes[0].mount, "locks"], 4, "no quorum")
