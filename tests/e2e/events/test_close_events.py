# SPDX-License-Identifier: MIT
"""A rewrite that ends early gives other nodes' watchers one IN_CLOSE_WRITE, at its close."""
import contextlib
import fcntl
import mmap
import os
import time

import pytest

from cluster import PATIENCE_S, RAFTFS, close_of_gone, no_quorum, until_done
from inotify import Watcher, wait_applied
from orders import member
from released import LEVELS, PREVIOUS, released
from restarts import install, restart
from snapshots import OFTEN, fill

MIB = 1024 * 1024
LONG_LEASE = ["-o", "lock_lease=60"]  # so that a slow machine closes nothing


class Watch(Watcher):
    """Of `dir`, on the node `here`."""

    def __init__(self, here, there):
        os.makedirs(there.path("dir"), exist_ok=True)
        super().__init__(here.path("dir"))
        self.until_now(there)

    def until_now(self, there):
        """The events of files since the last call, up to a change that `there` makes now."""
        marker = f"marker{time.monotonic_ns()}"
        until_done(lambda: os.makedirs(there.path(f"dir/{marker}"), exist_ok=True))
        return [event[:2] for event in self.wait(("create dir", marker))[:-1]]

    def expect_open(self, there, name):
        events = self.until_now(there)
        assert ("modify", name) in events and ("close_write", name) not in events, events

    def expect_close(self, there, name):
        """And nothing else. RELEASE comes after close(2) has returned, so it is waited for."""
        events = [event[:2] for event in self.wait(("close_write", name))]
        assert events + self.until_now(there) == [("close_write", name)]


def start(cluster, options):
    """Three nodes, the leader first."""
    cluster.start(3 - len(cluster.nodes), options=options)
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    return leader, *cluster.others(leader)


def create(node, name):
    fd = os.open(node.path(f"dir/{name}"), os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o644)
    os.write(fd, b"first")
    return fd


def stream(node, name):
    fd = create(node, name)
    os.fsync(fd)
    return fd


def write_mapped(fd):
    with mmap.mmap(fd, 5) as pages:
        pages[0] = ord("F")
        pages.flush()


@pytest.mark.real_deadlines
@pytest.mark.long
def test_each_early_end(cluster):
    here, there, _ = start(cluster, LONG_LEASE)

    def await_end(name):
        assert here.read(f"dir/{name}") == "first"

    def stall(name):
        there.pause()
        await_end(name)
        there.resume()

    ends = {"size": lambda fd: os.write(fd, bytes(MIB)),
            "fsync": os.fsync,
            "flock": lambda fd: fcntl.flock(fd, fcntl.LOCK_EX),
            "lockf": lambda fd: fcntl.lockf(fd, fcntl.LOCK_EX),
            "time": lambda fd: await_end("time"),
            "leader": lambda fd: stall("leader")}
    with Watch(here, there) as watch:
        for name, end in ends.items():
            fd = create(there, name)
            end(fd)
            watch.expect_open(there, name)
            os.write(fd, b"more")
            watch.expect_open(there, name)
            os.close(fd)
            watch.expect_close(there, name)

        fd = stream(there, "unwritten")
        watch.expect_open(there, "unwritten")
        os.close(fd)
        watch.expect_close(there, "unwritten")

        fd = stream(there, "changed")
        for change in (lambda: os.ftruncate(fd, 100), lambda: os.posix_fallocate(fd, 0, 200),
                       lambda: write_mapped(fd)):
            change()
            watch.expect_open(there, "changed")
        os.close(fd)
        watch.expect_close(there, "changed")
    cluster.wait_equal()


def test_programs(cluster, tmp_path):
    here, there, _ = start(cluster, LONG_LEASE)
    source = tmp_path / "source"
    source.write_bytes(os.urandom(3 * MIB))
    with Watch(here, there) as watch:
        for script in (f"cp {source} dir/copy", f"dd if={source} of=dir/copy bs=16k",
                       f"truncate -s 9M {source}; cp --sparse=always {source} dir/copy",
                       f"dd if={source} of=dir/copy count=1 conv=fsync"):
            assert there.shell(script).returncode == 0
            events = [event[:2] for event in watch.wait(("close_write", "copy"))]
            assert {what for what, _ in events[:-1]} <= {"create", "modify"}, script
            assert watch.until_now(there) == [], script


def test_other_changes_meanwhile(cluster):
    here, there, third = start(cluster, LONG_LEASE)
    with Watch(here, there) as watch:
        fd = stream(there, "log")
        watch.expect_open(there, "log")
        for node in there, third:  # each has a close of its own
            for redirection in ">>", ">":
                node.shell(f"echo other {redirection}dir/log")
                watch.wait(("modify", "log"), ("close_write", "log"))
                assert watch.until_now(node) == []
        second = stream(there, "log")
        watch.expect_open(there, "log")
        os.close(second)
        watch.expect_close(there, "log")
        os.rename(third.path("dir/log"), third.path("dir/rotated"))
        watch.wait(("moved_to", "rotated"))
        os.close(fd)
        watch.expect_close(there, "rotated")

        fd = stream(there, "removed")
        os.unlink(third.path("dir/removed"))
        watch.wait(("delete", "removed"))
        os.write(fd, b"more")
        os.close(fd)
        assert watch.until_now(there) == []
    cluster.wait_equal()


def test_the_event_files_have_no_line_for_the_close(cluster):
    here, there, _ = start(cluster, LONG_LEASE)
    with Watch(here, there) as watch, open(here.path(".raft/events"), "rb", 0) as events, \
            open(here.path(".raft/updates"), "rb", 0) as updates:
        fd = stream(there, "log")
        os.write(fd, b"more")
        os.close(fd)
        watch.wait(("close_write", "log"))
        os.mkdir(there.path("end"))

        def kinds(file):
            lines = iter(lambda: file.readline().decode().split()[1:], ["create", there.author, "/end/"])
            return [line[0] for line in lines if line[-1] == "/dir/log"]

        assert kinds(events)[-2:] in (["create", "modify"], ["modify", "modify"])
        assert kinds(updates)[-2:] == ["rewrite", "modify"]


def test_a_writer_that_is_stopped_or_boots_again(cluster):
    """Neither waits for the lease."""
    here, there, _ = start(cluster, ["-o", "lock_lease=3600"])
    with Watch(here, there) as watch:
        fd = stream(there, "stopped")
        watch.expect_open(there, "stopped")
        there.stop()
        watch.wait(("close_write", "stopped"))
        close_of_gone(fd)
        there.restart()
        assert watch.until_now(there) == []

        fd = stream(there, "killed")
        watch.expect_open(there, "killed")
        there.kill()
        close_of_gone(fd)
        there.restart()
        watch.expect_close(there, "killed")


@pytest.mark.long
@pytest.mark.real_deadlines
@pytest.mark.parametrize("fate", [
    "dead", pytest.param("removed", marks=pytest.mark.members_only("a client is no member"))])
def test_the_lease_of_a_dead_leader_ends(cluster, fate):
    there, here, third = start(cluster, ["-o", "lock_lease=3"])
    with Watch(here, there) as watch:
        fds = [stream(there, "stream"), create(there, "rewrite")]
        there.kill()
        for fd in fds:
            close_of_gone(fd)
        if fate == "removed":
            with contextlib.suppress(FileNotFoundError):  # an attempt that timed out has done it
                until_done(lambda: os.unlink(member(third, there.name)))
        closes = [("close_write", "rewrite"), ("close_write", "stream")]
        while not set(closes) <= set(watch.told()):
            assert watch.take(PATIENCE_S), watch.events
        assert sorted(e for e in watch.until_now(third) if e[0] == "close_write") == closes


@pytest.mark.long
@pytest.mark.members_only("it partitions the members")
def test_a_close_without_a_quorum(cluster):
    """Its node owes the close until it lands, also across a restart in place."""
    cluster.add_namespaces(3)
    here, there, _ = start(cluster, ["-o", "lock_lease=3600,timeout=3"])
    with Watch(here, there) as watch:
        fd = until_done(lambda: stream(there, "log"))
        watch.until_now(there)
        cluster.cut(there)
        with no_quorum():
            os.mkdir(there.path("refused"))
        os.close(fd)
        restart(there)
        cluster.mend(there)
        watch.expect_close(there, "log")


@pytest.mark.release
@pytest.mark.members_only("it upgrades members")
def test_restarts_in_place_from_the_last_release(cluster):
    for _ in range(2):
        node = cluster.add()
        node.program = f"{cluster.top}/{node.name}.raftfs"
        install(node.program, released(PREVIOUS))
    cluster.start_all(LONG_LEASE)
    here, there = cluster.nodes
    there.wait_level(LEVELS[PREVIOUS])
    with Watch(here, there) as watch:
        old = stream(there, "old")
        install(there.program, RAFTFS)
        restart(there)
        mixed = stream(there, "mixed")
        for fd, name in (old, "old"), (mixed, "mixed"):
            os.write(fd, b"more")
            watch.expect_open(there, name)

        install(here.program, RAFTFS)
        restart(here)
        there.wait_level()
        files = {"old": old, "mixed": mixed, "new": stream(there, "new")}
        for name, fd in files.items():
            os.write(fd, b"more")
            watch.expect_open(there, name)
        restart(there)
        restart(here)
        os.write(files["new"], b"more")
        watch.expect_open(there, "new")
        for name, fd in files.items():
            os.close(fd)
            watch.expect_close(there, name)
    cluster.wait_equal()


@pytest.mark.long
@pytest.mark.members_only("a client gets a copy instead")
def test_a_watcher_that_boots_again_and_installs_a_snapshot(cluster):
    cluster.add_namespaces(3)
    there, here, _ = start(cluster, OFTEN + LONG_LEASE)
    os.mkdir(there.path("dir"))
    closed = stream(there, "closed")
    os.mkdir(there.path("ended"))
    wait_applied(here, there)
    here.stop()
    here.restart()
    with Watch(here, there) as watch:
        cluster.cut(here)
        there.wait("its absence", lambda s: s["quorum"] == "yes 2/3")
        os.close(closed)
        still_open = stream(there, "open")
        fill(there, without=here)
        cluster.mend(here)
        here.hear("receiving the snapshot")
        while not {("close_write", "closed"), ("modify", "open")} <= set(watch.told()):
            assert watch.take(PATIENCE_S), watch.events
        assert [e for e in watch.until_now(there) if e[0] == "close_write"] == [("close_write", "closed")]
        os.close(still_open)
        watch.expect_close(there, "open")
    cluster.wait_equal()
