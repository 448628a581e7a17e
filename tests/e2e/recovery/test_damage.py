# SPDX-License-Identifier: MIT
"""A disk that changed what it was given: the node sets it aside and takes its own place anew."""
import errno
import glob
import os
import shutil

import pytest

from cluster import Cluster, until_done
from commands import fails_with
from corruption import damage_log, flip, incarnation
from writers import Writers


def lose_log(node):
    shutil.rmtree(f"{node.data}/log")


def damage_store(node):
    flip(f"{node.data}/store.db", 100)


def lose_store(node):
    for path in glob.glob(f"{node.data}/store.db*"):
        os.unlink(path)


def fill(cluster):
    for i in range(60):
        cluster.nodes[i % len(cluster.nodes)].write(f"k{i}", f"v{i}" * 100)
    cluster.wait_equal()


def has_everything(node):
    for i in range(60):
        assert until_done(lambda i=i: node.read(f"k{i}")) == f"v{i}" * 100


@pytest.mark.parametrize("damage", [damage_log, lose_log, damage_store, lose_store])
def test_a_damaged_node_starts_over(three, damage):
    fill(three)
    node = three.leader() if damage is damage_log else three.others(three.leader())[0]
    before = incarnation(node)
    with Writers(three) as writers:
        writers.wait_progress()
        if damage is damage_store:
            node.stop()  # nothing is left in SQLite's own log, which would cover it
        else:
            node.kill()
        damage(node)
        node.restart()
        writers.wait_progress()
    node.hear("quarantined in")
    three.wait_whole()
    has_everything(node)
    assert incarnation(node) != before == incarnation(node, "corrupt-1/identity")
    assert len(os.listdir(node.path(".raft/members"))) == 3
    node.kill()
    node.restart()  # it is a member as any other
    three.wait_equal()


def damage_value(node, value):
    """A page that holds nothing else, and that nobody reads until somebody asks for this value."""
    path = f"{node.data}/store.db"
    with open(path, "rb") as f:
        pages = iter(lambda: f.read(4096), b"")
        page = next(k for k, page in enumerate(pages) if page.count(value.encode()) > 1500)
    flip(path, 4096 * page + 2000)


@pytest.mark.long
@pytest.mark.parametrize("meets", ["a reader", "a writer", "the leader's reader"])
def test_damage_is_met_while_it_runs(three, meets):
    """Whoever meets it waits until the others have sent what is damaged, and notices nothing."""
    fill(three)
    node = three.others(three.leader())[0]
    before = incarnation(node)
    value = "v7" * 100000
    node.write("large", value)
    node.stop()
    damage_value(node, "v7")
    node.restart()
    three.wait_whole()
    if meets == "the leader's reader":
        node.write(".leader", node.name)
    here = os.open(node.mount, os.O_RDONLY)  # which a mount that is made anew would break
    if meets == "a writer":
        with open(node.path("large"), "r+b", buffering=0) as f:
            for at in range(0, len(value), 4096):
                f.seek(at)
                f.write(b"v7")
    assert node.read("large") == value
    node.hear("store.db is repaired")
    has_everything(node)
    assert "large" in os.listdir(here)
    os.close(here)
    assert incarnation(node) == before
    three.wait_equal()
    assert node.status()["health"] == "ok"


def test_what_is_all_that_is_left_is_left_alone(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k7", "v7" * 20000)  # most of which has pages of its own
    node.write("k8", "v8")
    node.stop()
    damage_value(node, "v7")
    node.restart()
    fails_with(errno.EUCLEAN, node.read, "k7")
    assert sorted(os.listdir(node.mount)) == ["k7", "k8"]  # what can be had, can be had
    node.stop()
    damage_log(node)
    files = sorted(os.listdir(node.data))
    node.respawn()
    assert node.reap() == 1
    assert any("there is no other member" in line and "no readable snapshot" in line for line in node.lines)
    assert not any("--restore" in line or "--cut-log" in line for line in node.lines)
    assert sorted(os.listdir(node.data)) == files


@pytest.mark.long
def test_without_a_majority_of_the_others_nothing_is_touched(three):
    fill(three)
    one, two, other = three.nodes
    for node in three.nodes:
        node.kill()
    for node in one, two:
        damage_log(node)
    other.restart()
    for node in one, two:
        node.respawn()
    for node in one, two:
        assert node.reap() == 1
        assert any("--recover" in line and "Nothing was changed" in line for line in node.lines)
        assert not os.path.exists(f"{node.data}/corrupt-1")
    # What can be undone, is: with one of them mended the others are a majority again.
    damage_log(one)
    one.restart()
    two.restart()
    two.hear("quarantined in")
    three.wait_whole()
    three.wait_equal()
    has_everything(two)


@pytest.mark.parametrize("what", ["log", "store.db"])
def test_files_of_another_directory_are_refused(three, what):
    one, two, _ = three.nodes
    one.stop()
    two.stop()
    os.rename(f"{one.data}/{what}", f"{one.data}/{what}.own")
    copy = shutil.copytree if what == "log" else shutil.copy
    copy(f"{two.data}/{what}", f"{one.data}/{what}")
    one.respawn()
    assert one.reap() == 1
    assert any("another data directory" in line and "restore the right" in line for line in one.lines)
    assert not os.path.exists(f"{one.data}/corrupt-1")
    (shutil.rmtree if what == "log" else os.unlink)(f"{one.data}/{what}")
    os.rename(f"{one.data}/{what}.own", f"{one.data}/{what}")
    one.restart()
    two.restart()
    three.wait_whole()


def test_a_directory_without_identity_is_not_taken_for_empty(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    node.stop()
    os.rename(f"{node.data}/identity", f"{node.data}/lost")
    node.respawn()
    assert node.reap() == 1
    assert any("no identity" in line for line in node.lines)
    os.rename(f"{node.data}/lost", f"{node.data}/identity")
    node.restart()
    assert node.read("k") == "v"


def test_a_replica_with_another_tree_is_repaired(three, top):
    """Its store is another cluster's, as of an entry that its log has, too."""
    other = Cluster(f"{top}/other")
    try:
        other.start(1)
        other.nodes[0].write("theirs", "value")
        other.nodes[0].write(".raft/snapshot", "\n")
        (snapshot,) = glob.glob(f"{other.nodes[0].data}/snapshots/*.db")
        for i in range(20):
            three.nodes[0].write("ours", str(i))
        odd = three.nodes[2]
        odd.kill()
        lose_store(odd)
        shutil.copy(snapshot, f"{odd.data}/store.db")
        for node in three.nodes:
            node.never_said.remove("different trees")
        odd.restart()
        odd.hear("different trees")
        odd.hear("store.db is repaired")
        assert until_done(lambda: odd.read("ours")) == "19"
        for node in three.nodes:
            node.wait("one tree", lambda s: s["health"] == "ok")
        three.wait_equal()
    finally:
        other.close()
