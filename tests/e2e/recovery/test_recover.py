# SPDX-License-Identifier: MIT
"""A lost majority: the survivor becomes a cluster of its own, and only when told so."""
import contextlib
import os
import re
import shutil
import sqlite3
import subprocess

import pytest

from cluster import RAFTFS, Cluster, write_until_done
from commands import ctl_json
from corruption import scrub
from released import V0_4, released
from snapshots import files, newest


def recover(node, *options):
    return subprocess.run([RAFTFS, "--recover", "-data", node.data, *options],
                          capture_output=True, text=True)


def start_alone(node):
    node.spawn()
    node.hear("serves")
    node.wait("to lead alone", lambda s: s["state"] == "leader" and s["quorum"] == "yes 1/1")


def kill_all(cluster, survivor):
    """A node applies what a majority has on disk, so its own disk may still lack that."""
    applied = int(survivor.status()["applied_index"])
    cluster.leader().wait("the survivor's disk", lambda s: int(
        re.search(r" match=(\d+)", s[f"member.{survivor.name}"])[1]) >= applied)
    for node in cluster.nodes:
        node.kill()


def test_the_survivor_does_not_ask_the_lost_member_to_admit_it(cluster):
    cluster.start(2)
    survivor, lost = cluster.nodes
    lost.stop()
    survivor.stop()
    assert recover(survivor).returncode == 0
    start_alone(survivor)
    survivor.stop()
    assert not [line for line in survivor.lines if "cannot join" in line]


def test_the_survivor_goes_on(three):
    one, two, three_ = three.nodes
    for i in range(50):
        two.write(f"k{i}", f"v{i}")
    three.wait_equal()
    cluster = one.status()["cluster"]
    kill_all(three, three_)
    r = recover(three_)
    assert r.returncode == 0 and "cluster of its own" in r.stderr, r
    assert "is gone" in r.stderr and f"-join {three_.address}" in r.stderr
    start_alone(three_)
    assert three_.status()["cluster"] != cluster
    for i in range(50):
        assert three_.read(f"k{i}") == f"v{i}"
    three_.write("new", "value")

    # The lost ones turn up: they form the old cluster, and nothing of it gets in here.
    one.restart()
    two.restart()
    one.wait("the old cluster", lambda s: s["quorum"].startswith("yes 2/3"))
    one.write("old", "value")
    assert not os.path.exists(three_.path("old"))
    assert three_.status()["quorum"] == "yes 1/1"
    three_.write("new", "value again")  # nor does it stop here
    one.stop()
    two.stop()

    # With empty directories they come back.
    for node in one, two:
        node.data += ".new"
        node.start(join=three_.address)
    three.wait_whole()
    assert one.read("new") == "value again"
    three.wait_equal()
    scrub(one)


def root_names(snapshot):
    with contextlib.closing(sqlite3.connect(snapshot)) as db:
        return {name for (name,) in db.execute("SELECT CAST(name AS TEXT) FROM dentry WHERE parent = 1")}


@pytest.mark.parametrize("records_cluster", [True, False])
def test_a_snapshot_that_was_received_but_not_installed(three, top, records_cluster):
    """Its index is beyond the survivor's log, so it would pass for the new cluster's newest."""
    one, two, survivor = three.nodes
    survivor.write("early", "value")
    survivor.stop()
    for i in range(40):
        write_until_done(one, "missed", str(i))
    one.write(".raft/snapshot", "\n")
    received = newest(one)["file"]
    for node in one, two:
        node.kill()
    if not records_cluster:  # --recover erases that
        assert recover(one).returncode == 0
    name = os.path.basename(shutil.copy(received, f"{survivor.data}/snapshots"))
    shutil.copy(received, f"{survivor.data}/snapshots/incoming-0000000000000001-9-9999-1000000")
    r = recover(survivor)
    assert r.returncode == 0, r
    assert files(survivor) == [name if records_cluster else f"{name}.abandoned"], r
    assert files(survivor)[0] in r.stderr

    start_alone(survivor)
    survivor.write("since", "value")
    expected = {"early", "since", "missed"} if records_cluster else {"early", "since"}
    assert set(os.listdir(survivor.mount)) == expected
    assert root_names(ctl_json(survivor.mount, "backup", f"{top}/backup.db")["file"]) == expected
    two.data += ".new"
    two.start(join=survivor.address)
    two.wait_quorum(2)
    assert set(os.listdir(two.mount)) == expected


@pytest.mark.long
@pytest.mark.parametrize("records_cluster", [True, False])
def test_a_snapshot_of_a_restore_is_beyond_the_store(cluster, top, records_cluster):
    """It is listed after the ordinary ones, although it is newer."""
    cluster.start(1)
    (one,) = cluster.nodes
    os.mkdir(one.path("early"))
    ctl_json(one, "snapshot")
    one.stop()
    shutil.copytree(one.data, f"{top}/earlier")
    one.start()
    for i in range(40):
        write_until_done(one, "missed", str(i))
    ctl_json(one, "restore", "now", "copy", "--from", "early")
    one.stop()
    if not records_cluster:
        assert recover(one).returncode == 0
    (name,) = (name for name in files(one) if name.endswith(".now.db"))
    shutil.copy(f"{one.data}/snapshots/{name}", f"{top}/earlier/snapshots")
    one.data = f"{top}/earlier"
    assert recover(one).returncode == 0
    assert (name if records_cluster else f"{name}.abandoned") in files(one)
    start_alone(one)
    assert set(os.listdir(one.mount)) == ({"early", "missed"} if records_cluster else {"early"})


@pytest.mark.release
def test_a_snapshot_that_an_earlier_release_left_at_recovery(cluster, top):
    one, two, survivor = (cluster.add() for _ in range(3))
    for node in cluster.nodes:
        node.program = released(V0_4)
    cluster.start_all()
    survivor.write("early", "value")
    survivor.stop()
    for i in range(40):
        write_until_done(one, "missed", str(i))
    one.write(".raft/snapshot", "\n")
    name = os.path.basename(shutil.copy(newest(one)["file"], f"{survivor.data}/snapshots"))
    for node in one, two:
        node.kill()
    subprocess.run([survivor.program, "--recover", "-data", survivor.data], check=True, capture_output=True)
    start_alone(survivor)
    survivor.write("since", "value")
    survivor.stop()

    survivor.program = RAFTFS
    start_alone(survivor)
    assert files(survivor) == [f"{name}.abandoned"]
    assert root_names(ctl_json(survivor.mount, "backup", f"{top}/backup.db")["file"]) == {"early", "since"}


def test_twice_is_harmless_and_survives_a_restart(three):
    one = three.nodes[0]
    one.write("k", "v")
    kill_all(three, one)
    for _ in range(2):
        assert recover(one, "-id", one.name).returncode == 0
    for _ in range(2):
        start_alone(one)
        assert one.read("k") == "v"
        one.kill()


def test_a_running_node_is_left_alone(three):
    r = recover(three.nodes[0])
    assert r.returncode == 1 and "in use" in r.stderr
    three.wait_whole()


@pytest.mark.needs_no_mount
def test_what_is_no_survivor_is_refused(top):
    node = Cluster(top).add()
    r = recover(node)
    assert r.returncode == 1 and "not a raftfs data directory" in r.stderr
    assert not os.path.exists(node.data)
    for argv in ["--recover"], ["--recover", "-data", node.data, node.mount]:
        r = subprocess.run([RAFTFS, *argv], capture_output=True, text=True)
        assert r.returncode == 2 and "-data" in r.stderr


def test_another_name_is_refused(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.stop()
    r = recover(node, "-id", "other")
    assert r.returncode == 1 and "belongs to node node1" in r.stderr
