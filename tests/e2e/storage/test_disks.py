# SPDX-License-Identifier: MIT
"""test_disks.py - full disks: writes hear ENOSPC, reads and removals go on, room brings all back."""
import errno
import fcntl
import os
import time

import pytest
from cluster import PATIENCE_S, PLAIN, until_done
from disks import MIB, small_disks
from transactions import commit


@pytest.fixture
def small(cluster):
    """Three nodes with small disks of their own."""
    nodes = [cluster.add() for _ in range(3)]
    with small_disks(cluster, nodes) as disks:
        cluster.start_all()
        yield cluster, disks


@pytest.fixture
def one_small(cluster):
    """Three nodes, of which the last has a small disk, and the first leads."""
    first, second, last = [cluster.add() for _ in range(3)]
    with small_disks(cluster, [last]) as disks:
        first.start()
        second.start(join=first.address)
        last.start(join=first.address, options=["-o", "timeout=1"])
        cluster.wait_whole()
        first.write(".leader", first.name)
        yield cluster, disks[0]


def write_until_full(node):
    """Overwrites one file: the log grows, the state does not."""
    for i in range(64):
        try:
            node.write("big", "x" * MIB)
        except OSError as e:
            assert e.errno == errno.ENOSPC, e
            return
    raise AssertionError("64 MiB were written to a full disk")


def until_room(operation):
    """Again while disks are full or leadership moves."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return until_done(operation)
        except OSError as e:
            if e.errno != errno.ENOSPC or time.monotonic() > end:
                raise
        time.sleep(0.05)


def check_full(cluster, disks, full):
    leader = cluster.leader()
    for node in cluster.nodes:
        node.write("kept", "before\n")
    for i in full:
        disks[i].fill()
    write_until_full(leader)
    for node in cluster.nodes:
        assert node.read("kept") == "before\n"
        with pytest.raises(OSError) as refused:
            node.write("new", "value\n")
        assert refused.value.errno == errno.ENOSPC
    os.unlink(leader.path("kept"))
    for node in cluster.nodes:
        assert not os.path.exists(node.path("kept"))
    for i in full:
        disks[i].make_room()
    for node in cluster.nodes:
        until_room(lambda node=node: node.write("new", f"{node.name}\n"))


def test_a_majority_is_full(small):
    cluster, disks = small
    check_full(cluster, disks, range(3))
    cluster.wait_equal()


def test_a_lock_is_refused_but_can_be_released(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        node.wait_level()
        node.write("locked", "value")
        with open(node.path("locked")) as holder, open(node.path("locked")) as other:
            fcntl.flock(holder, fcntl.LOCK_EX)
            disk.fill()
            write_until_full(node)
            disk.fill_whole()
            fcntl.flock(holder, fcntl.LOCK_UN)
            for lock in fcntl.flock, fcntl.lockf:
                with pytest.raises(OSError) as refused:
                    lock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
                assert refused.value.errno == errno.ENOSPC
            assert other.read() == "value"
            disk.make_room()
            until_room(lambda: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB))


@pytest.mark.long
def test_one_of_three_is_full(small):
    """Whoever it is, writes go on: a leader hands over, a follower lags until there is room."""
    cluster, disks = small
    full = cluster.leader()
    disks[cluster.nodes.index(full)].fill()
    for i in range(12):
        until_room(lambda i=i: cluster.others(full)[0].write("big", f"{i}" * MIB))
    for disk in disks:
        disk.make_room()
    cluster.wait_equal()


@pytest.mark.long
@pytest.mark.parametrize("full", [1, 3])
def test_to_the_last_byte(small, full):
    """By another program's file: whoever it is that has no room, files can be removed there."""
    cluster, disks = small
    keys = [f"k{i}" for i in range(12)]
    for key in keys:
        cluster.nodes[0].write(key, "x" * 65536)
    for node in cluster.nodes[-full:]:
        assert node.read(keys[0])
        disks[cluster.nodes.index(node)].fill_whole()
    last = cluster.nodes[-1]
    for node in cluster.nodes:
        os.unlink(node.path(keys.pop()))
    last.kill()
    last.restart()
    cluster.wait_whole()
    while keys:
        until_done(lambda: os.unlink(last.path(keys[-1])))
        keys.pop()
    for disk in disks:
        disk.make_room()
    for node in cluster.nodes:
        until_room(lambda node=node: node.write("new", f"{node.name}\n"))
    cluster.wait_equal()


@pytest.mark.long
@pytest.mark.common_paths
def test_more_deletes_than_the_log_has_blocks(cluster):
    """Each takes 4 KiB of two 16 MiB segments, and the other program takes whatever becomes free."""
    node = cluster.add()
    node.program = PLAIN
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        node.wait_level()
        batches = [[f"k{i}.{k}" for k in range(900)] for i in range(10)]
        for keys in batches:
            commit(node.mount, *(f"put {key} x" for key in keys))
        node.kill()
        disk.fill_whole()
        node.restart()
        cluster.wait_whole()
        for keys in batches:
            disk.fill_whole()
            for key in keys:
                os.unlink(node.path(key))
        node.kill()
        node.restart()
        assert until_done(lambda: os.listdir(node.mount)) == []


def lag(node, leader):
    return int(leader.status()["commit_index"]) - int(node.status()["applied_index"])


@pytest.mark.long
def test_a_follower_is_full(one_small):
    """The others go on; it falls behind, says so, shows what it has, and catches up by itself."""
    cluster, disk = one_small
    leader, other, full = cluster.nodes
    leader.write("kept", "before\n")
    assert until_done(lambda: full.read("kept")) == "before\n"
    term = leader.status()["term"]
    disk.fill()
    for i in range(64):
        if any("no space in" in line for line in full.lines):
            break
        (leader, other)[i % 2].write("big", "x" * MIB)
    full.hear("Free up space; the node then resumes")
    for i in range(24):  # it has room for some of them still
        (leader, other)[i % 2].write("big", "y" * MIB)
    for node in leader, other:
        node.write("new", f"{node.name}\n")
    os.unlink(other.path("kept"))
    assert leader.read("new") == f"{other.name}\n"
    assert not os.path.exists(leader.path("kept"))

    assert lag(full, leader) > 0
    assert full.leader() == leader.name
    assert full.read(".raft/local/kept") == "before\n"
    assert not os.path.exists(full.path(".raft/local/new"))
    with pytest.raises(OSError) as refused:
        full.read("new")
    assert refused.value.errno == errno.ETIMEDOUT
    assert (leader.status()["term"], leader.leader()) == (term, leader.name)

    disk.make_room()
    full.hear("space is available again")
    cluster.wait_equal()
    assert until_done(lambda: full.read("new")) == f"{other.name}\n"
    assert not os.path.exists(full.path("kept"))
