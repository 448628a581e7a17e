# SPDX-License-Identifier: MIT
"""A released keeper and a released ledger work with this daemon: the Helm chart never replaces a keeper."""
import contextlib
import os

import pytest

from cluster import PATIENCE_S, RAFTFS, run
from commands import ctl_ok
from costs import requests_of
from lingering import LINGER, crash, own_keepers, standalone_keeper, take_over, wait_keeper
from locking import holder
from released import LEVELS, PREVIOUS, TOO_OLD, V0_6, VERSIONS, released
from restarts import install, restart
from waiting import eventually

pytestmark = pytest.mark.long
PATIENT = ["-o", f"timeout={PATIENCE_S},lock_lease={PATIENCE_S}"]
NAMES = "short", "long" * 20  # the ledger has a table for each


@contextlib.contextmanager
def released_pair(cluster, keeper, consistency="local"):
    """The first lingers, and its kernel caches names. The other holds the feature level."""
    other, node = cluster.add(), cluster.add()
    other.program, node.program = released(PREVIOUS), f"{cluster.top}/raftfs"
    install(node.program, released(PREVIOUS))
    other.start(options=PATIENT)
    os.mkdir(other.path("app"))
    for name in "wanted", *NAMES:
        other.write(f"app/{name}", "one")
    with standalone_keeper(node) if keeper == "standalone" else contextlib.nullcontext():
        node.start(other.address,
                   ["-nonvoter", *PATIENT, "-o", f"{LINGER},stop=linger,consistency={consistency}"])
        wait_keeper(node, keeper)
        node.wait_level(LEVELS[PREVIOUS])
        cluster.wait_equal()
        yield node, other
        run("umount", "--lazy", "--force", node.mount)
        assert node.reap() == 0
        eventually("the keeper's exit", lambda: not own_keepers(node))


@pytest.mark.parametrize("keeper, end", [("standalone", "stop"), ("own", "kill")])
def test_a_mount_of_the_release_is_taken_over_and_given_back(cluster, program, keeper, end):
    with released_pair(cluster, keeper) as (node, other):
        keepers = own_keepers(node)
        p = program(node.path("app"), "log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'a')")
        assert p(f"[cat(name) for name in {NAMES}]") == [b"one"] * 2
        owner = program(node.mount, "fd = open('lock', O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)")
        waiter = program(node.mount, "fd = open('app/wanted', O_RDWR)")
        with holder(other.path("app/wanted")):
            waiter.put_in_flight(node, "fcntl.flock(fd, fcntl.LOCK_EX)")
            getattr(node, end)()
            for name in NAMES:
                os.rename(other.path(f"app/{name}"), other.path(f"app/{name}.moved"))
            p.block("write(log, b'b')")
            install(node.program, RAFTFS)
            take_over(node)
            assert p.result() == 1
        assert not node.status()["version"].startswith(VERSIONS[PREVIOUS])
        assert waiter.result() is None and owner("write(fd, b'late')") == (4 if end == "stop" else "EIO")
        node.wait("the renames", lambda _: not p(f"any(map(path.exists, {NAMES}))"))

        for daemon in RAFTFS, released(PREVIOUS):
            getattr(node, end)()
            p.block("write(log, b'c')")
            install(node.program, daemon)
            take_over(node)
            assert p.result() == 1
        assert node.status()["version"].startswith(VERSIONS[PREVIOUS])
        assert other.read("app/log") == "abcc" and p("cat('short.moved')") == b"one"
        assert own_keepers(node) == keepers


def test_the_keeper_stays_through_an_upgrade_in_place(cluster, program):
    with released_pair(cluster, "own") as (node, other):
        keepers = own_keepers(node)
        p = program(node.path("app"), "log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'a')")
        crash(node)
        install(node.program, RAFTFS)
        restart(node)
        assert p("write(log, b'b')") == 1
        crash(node)
        assert p("write(log, b'c')") == 1 and other.read("app/log") == "abc"
        assert own_keepers(node) == keepers != []


@pytest.mark.parametrize("commit", [TOO_OLD, pytest.param(V0_6, marks=pytest.mark.release)])
def test_the_keeper_and_ledger_of_a_release_that_is_too_old_still_work(cluster, program, commit):
    node = cluster.add()
    node.program = f"{cluster.top}/raftfs"
    install(node.program, released(commit))
    with standalone_keeper(node):
        node.start(options=[*PATIENT, "-o", f"{LINGER},stop=linger"])
        wait_keeper(node, "standalone")
        os.mkdir(node.path("app"))
        p = program(node.path("app"), "log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'a')")
        install(node.program, RAFTFS)
        for end in node.kill, node.stop, node.kill:
            end()
            p.block("write(log, b'b')")
            take_over(node)
            assert p.result() == 1
            node.wait("health", lambda s: (s["keeper"], s["health"]) == ("standalone", "ok"))
        restart(node)
        crash(node)
        assert p("cat('log')") == b"abbb"


def test_each_daemon_invalidates_what_the_other_has_left_in_a_cached_volume(cluster, program):
    with released_pair(cluster, "own", "linearizable") as (node, other):
        ctl_ok(other, "volume", "create", "app", "--cached")
        p = program(node.path("app"), "lock = open('../lock', O_RDONLY | O_CREAT)")
        for size, daemon in enumerate([RAFTFS, released(PREVIOUS)], 4):
            eventually("a stat without requests",
                       lambda: not requests_of(node, lambda: p.do("stat('short')")))
            install(node.program, daemon)
            crash(node)
            other.write("app/new", "x" * size)
            os.rename(other.path("app/new"), other.path("app/short"))
            assert p("fcntl.flock(lock, fcntl.LOCK_SH) or stat('short').st_size") == size
            p.do("fcntl.flock(lock, fcntl.LOCK_UN)")
