# SPDX-License-Identifier: MIT
"""The health: line of .status says what a person should look at; the log says when the quorum goes."""
import concurrent.futures
import fcntl
import subprocess

import pytest

from cluster import free_port
from commands import ctl
from faults import FaultyDisk
from locking import enqueue


def wait_health(node, *words):
    node.wait(f"health: … {words}", lambda s: all(word in s["health"] for word in words))


def test_a_member_dies_and_then_the_quorum(three):
    one, two, last = three.others(three.leader()) + [three.leader()]
    for node in three.nodes:
        wait_health(node, "ok")
    one.kill()
    for node in (two, last):
        wait_health(node, f"{one.name} at {one.address} cannot be reached for")
    two.kill()
    wait_health(last, "no quorum for", one.address, two.address, "start the stopped members")
    last.hear("no quorum for")
    two.restart()
    last.hear("quorum restored")
    one.restart()
    for node in three.nodes:
        wait_health(node, "ok")


def test_a_member_is_stalled(three):
    leader = three.leader()
    node, follower = three.others(leader)
    node.pause()
    wait_health(leader, f"{node.name} at {node.address} cannot be reached")
    wait_health(follower, f"{node.name} at {node.address} cannot be reached for",
                f"the leader, {leader.name}, gets no answer")
    status = follower.status()
    assert (status["quorum"], status["timing_out"]) == ("yes 2/3", "-")
    assert "up=no" in status[f"replica.{node.name}"] and "disk_free" not in status[f"replica.{node.name}"]
    ctl(follower, "status", status=5)
    ctl(follower, "wait")
    node.resume()
    for member in three.nodes:
        member.wait("health: ok", lambda s: s["health"] == "ok")


@pytest.mark.long
def test_the_successor_of_a_hung_leader_names_it(three):
    """The old leader's connections stay open, and it never answers in the new term."""
    old = three.leader()
    others = three.others(old)
    old.pause()
    others[0].wait("a successor", lambda s: s["leader"] not in ("-", old.name))
    for node in others:
        wait_health(node, f"{old.name} at {old.address} cannot be reached")
        node.wait("two of three", lambda s: s["quorum"] == "yes 2/3")
    old.resume()
    for node in others:
        node.wait("health: ok", lambda s: s["health"] == "ok")


@pytest.mark.long
def test_a_follower_names_a_hung_majority(three):
    """No leader is left to notice them, but they leave its pre-votes unanswered."""
    leader = three.leader()
    survivor, other = three.others(leader)
    for node in other, leader:
        node.pause()
    survivor.wait("one of three", lambda s: s["quorum"] == "no 1/3")
    wait_health(survivor, "no quorum", leader.name, other.name, "cannot be reached")
    for node in other, leader:
        node.resume()
    survivor.wait("all three", lambda s: s["quorum"] == "yes 3/3" and s["health"] == "ok")


def test_a_node_that_cannot_join_says_how_to(cluster):
    node = cluster.add()
    nowhere = f"127.0.0.1:{free_port()}"
    node.start(join=nowhere)
    wait_health(node, "not a member yet", f"{nowhere} cannot be reached", "-join HOST:PORT")
    node.hear("cannot join yet")


def test_a_node_that_joins_without_a_quorum_says_what_is_missing(cluster):
    cluster.start(2)
    first, second = cluster.nodes
    second.kill()
    wait_health(first, "no quorum")
    node = cluster.add()
    node.start(join=first.address)
    wait_health(node, "not a member yet: the cluster has no leader", "a majority of its members")
    second.restart()
    cluster.wait_whole()
    wait_health(node, "ok")


@pytest.mark.long
def test_a_stuck_request_is_reported_but_no_waiter(cluster):
    """A reader of events and a waiter for a lock wait as long, and leave the node healthy."""
    node = cluster.add()
    disk = FaultyDisk(node, "store.db")
    node.start(options=["-o", "timeout=3"])  # a request is stuck after six of these
    node.wait_quorum(1)
    value = "v7" * 20000
    node.write("cold", value)
    node.stop()
    node.restart()
    node.wait_quorum(1)
    node.write("lock", "")
    with open(node.path("lock")) as held, concurrent.futures.ThreadPoolExecutor() as pool:
        fcntl.flock(held, fcntl.LOCK_EX)
        waiters = [subprocess.Popen(["cat", ".raft/events"], cwd=node.mount, stdout=subprocess.DEVNULL),
                   enqueue(node, lambda: subprocess.Popen(["flock", "lock", "true"], cwd=node.mount))]
        try:
            with disk.stall("stall-read"):
                cold = pool.submit(node.read, "cold")
                disk.wait_stalled()
                node.wait("the stall", lambda s: "reads" in s["stalled"] and s["health"] != "ok")
                wait_health(node, "requests stuck: ", " s. Check the disk", 'is at the step "query"')
                node.hear('is at the step "query"; see health: in .status')
            assert cold.result() == value
            node.wait("health: ok", lambda s: s["health"] == "ok")
            assert [waiter.poll() for waiter in waiters] == [None, None]
        finally:
            for waiter in waiters:
                waiter.kill()
                waiter.wait()
