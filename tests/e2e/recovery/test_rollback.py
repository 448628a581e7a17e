# SPDX-License-Identifier: MIT
"""A data directory that was rolled back: a restored backup or machine snapshot."""
import os
import shutil
import socket

import pytest

from cluster import PATIENCE_S, RAFTFS, free_port, run, until_done, write_until_done
from commands import ctl
from corruption import incarnation


def copy_of(*nodes):
    """The directories as they are while all these nodes are stopped; then the nodes run again."""
    for node in nodes:
        node.stop()
    for node in nodes:
        shutil.copytree(node.data, f"{node.data}.copy")
    for node in nodes:
        node.restart()


def roll_back(node):
    node.kill()
    shutil.rmtree(node.data)
    os.rename(f"{node.data}.copy", node.data)


def write_keys(node, count):
    for i in range(count):
        write_until_done(node, f"k{i}", f"v{i}")


def has_keys(node, count):
    return all(until_done(lambda i=i: node.read(f"k{i}")) == f"v{i}" for i in range(count))


def hear_serves_again(node):
    """Its mount goes away and comes back."""
    with node.heard:
        assert node.heard.wait_for(lambda: sum("serves" in line for line in node.lines) == 2
                                   or "(end of output)" in node.lines, PATIENCE_S), node.lines


def lead(cluster, node):
    other = cluster.others(node)[0]
    until_done(lambda: other.write(".leader", node.name))


@pytest.mark.parametrize("who", ["follower", "leader"])
def test_it_resynchronizes_from_the_others(three, who):
    node = three.nodes[2]
    copy_of(node)
    three.wait_whole()
    lead(three, node if who == "leader" else three.nodes[0])
    write_keys(node, 200)
    roll_back(node)
    node.restart()
    node.hear("was rolled back to an earlier state")
    node.hear("quarantined in")
    hear_serves_again(node)
    three.wait_whole()
    write_until_done(node, "k0", "v0")  # under a session of its own, not from an old result
    three.wait_equal()
    assert all(has_keys(n, 200) for n in three.nodes)


def test_a_rollback_is_detected_during_startup(three):
    """It probes its former address for a duplicate instance; a socket there listens but never answers."""
    leader, _, node = three.nodes
    copy_of(node)
    three.wait_whole()
    node.stop()
    port, node.address = int(node.address.rsplit(":", 1)[1]), f"127.0.0.1:{free_port()}"
    node.start()
    leader.wait("its address", lambda s: s["member.node3"].startswith(f"{node.address} "))
    write_until_done(node, "k", "v")
    roll_back(node)
    with socket.create_server(("127.0.0.1", port)):
        node.respawn()
        node.hear("another member has seen a later run")
        node.hear("quarantined in")
    hear_serves_again(node)
    three.wait_whole()
    three.wait_equal()


@pytest.mark.long
def test_entries_left_only_on_a_stopped_member_survive(three):
    behind, other, node = three.nodes
    copy_of(node)
    three.wait_whole()
    write_until_done(node, "before", "")
    three.wait_equal()
    behind.stop()
    write_keys(node, 50)
    other.kill()
    roll_back(node)
    behind.restart()
    node.restart()
    node.hear("waiting for a majority")
    assert behind.status()["quorum"].startswith("no")
    other.restart()
    node.hear("quarantined in")
    hear_serves_again(node)
    three.wait_whole()
    three.wait_equal()
    assert all(has_keys(n, 50) for n in three.nodes)


@pytest.mark.long
def test_while_it_awaits_readmission_it_joins_no_other_cluster_and_can_be_stopped(cluster):
    cluster.start(2)
    node = cluster.nodes[1]
    copy_of(node)
    cluster.wait_whole()
    write_keys(node, 50)  # so the cluster knows this start of it
    before = incarnation(node)
    roll_back(node)
    node.respawn()
    node.hear("waiting for a majority of the other members to readmit")
    stranger = cluster.add()
    stranger.start()
    assert "is being repaired" in ctl(stranger, "members", "add", node.name, node.address, status=1).stderr
    assert os.listdir(stranger.path(".raft/members")) == [stranger.name]
    node.stop()
    assert incarnation(node) == before and not os.path.exists(f"{node.data}/corrupt-1")


@pytest.mark.long
def test_a_rollback_in_a_cluster_of_two_names_the_remedy(cluster):
    """No majority can be without it: both say what to do, and who does just that loses nothing."""
    cluster.start(2)
    other, node = cluster.nodes
    copy_of(node)
    cluster.wait_whole()
    write_keys(node, 50)  # so the cluster knows this start of it
    roll_back(node)
    node.respawn()
    node.hear("waiting for a majority")
    told = [line for line in node.lines if "raftfs --recover -data DIR there" in line]
    assert told and "an empty -data directory and -join" in told[0]
    health = other.wait("no quorum", lambda s: "has lost data" in s["health"])["health"]
    assert f"{node.name} at {node.address} has lost data" in health
    assert f"stop this node, run raftfs --recover -data {other.data}, restart it" in health
    assert health.endswith(f"with an empty -data directory and -join {other.address}")

    other.stop()
    run(RAFTFS, "--recover", "-data", other.data)
    other.restart()
    assert has_keys(other, 50)
    node.stop()
    node.data += ".new"
    node.start(join=other.address)
    cluster.wait_whole()
    write_until_done(node, "k50", "v50")
    assert all(has_keys(n, 51) for n in cluster.nodes)


@pytest.mark.long
@pytest.mark.parametrize("starts", [1, 3])
def test_the_only_voter_detects_its_rollback_late(cluster, starts):
    """It leads at once, and has taken writes by the time that its nonvoter connects."""
    voter, nonvoter = cluster.add(), cluster.add()
    voter.start()
    nonvoter.start(join=voter.address, options=["-nonvoter"])
    write_until_done(nonvoter, "k", "older")
    copy_of(voter)
    write_until_done(voter, "k", "old")
    assert until_done(lambda: nonvoter.read("k")) == "old"
    nonvoter.stop()
    roll_back(voter)
    for i in range(starts):
        if i:
            voter.stop()
        voter.restart()
        write_until_done(voter, "k", "new")
    for node in cluster.nodes:  # they do differ, and a fingerprint may arrive before the proof
        node.never_said.remove("different trees")
    nonvoter.restart()
    voter.hear("has seen a later run")
    voter.hear("waiting for a majority")
    assert not os.path.ismount(voter.mount)
    assert not os.path.exists(f"{voter.data}/corrupt-1")
    assert nonvoter.read(".raft/local/k") == "old"


@pytest.mark.long
def test_a_member_keeps_entries_that_a_rolled_back_majority_lost(three):
    node, *others = three.nodes
    # Copied while they run: a later start of theirs would prove the rollback, and stop them.
    for other in others:
        write_until_done(other, other.name, "its start is on disk")
    for other in others:
        other.pause()
    for other in others:
        shutil.copytree(other.data, f"{other.data}.copy")
    for other in others:
        other.resume()
    three.wait_whole()
    write_keys(node, 20)
    three.wait_equal()
    term = int(node.status()["term"])
    node.kill()
    for other in others:
        roll_back(other)
    for other in others:
        other.restart()
    # The two histories can be told apart where their terms differ (core/amnesia.c).
    while int(others[0].wait("a leader", lambda s: s["leader"] != "-")["term"]) <= term:
        for other in others:
            until_done(lambda other=other: others[0].write(".leader", other.name))
    for other in others:  # each has a session from now on: they go on with what they have
        write_until_done(other, other.name, "another history")
    node.respawn()
    assert node.reap() == 1
    assert any("the other members have lost writes" in line for line in node.lines), node.lines
    assert not os.path.exists(f"{node.data}/corrupt-1")
