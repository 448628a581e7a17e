# SPDX-License-Identifier: MIT
"""Nodes know each other by identity: they are found wherever they are."""
import time

import pytest

from cluster import RAFTFS, free_port, run, until_done


def move(node):
    node.address = f"127.0.0.1:{free_port()}"


def start_together(first, others):
    """The first starts without -join, and the others join through it."""
    first.spawn()
    for node in others:
        node.spawn(join=first.address)
    for node in (first, *others):
        node.hear("serves")


@pytest.mark.parametrize("count", [3, 5])
def test_all_move_at_once(cluster, count):
    cluster.start(count)
    cluster.nodes[0].write("k", "kept")
    for node in cluster.nodes:
        node.stop()
        move(node)
    start_together(cluster.nodes[0], cluster.nodes[1:])
    cluster.wait_whole()
    for node in cluster.nodes:
        assert node.read("k") == "kept"
        node.wait("every new address", lambda s: all(
            s[f"member.{m.name}"].startswith(f"{m.address} ") for m in cluster.nodes))
    # The addresses are recorded now, so no node needs -join again.
    for node in cluster.nodes:
        node.stop()
    for node in cluster.nodes:
        node.spawn()
    for node in cluster.nodes:
        node.hear("serves")
    cluster.wait_whole()


def test_two_of_three_that_moved_are_enough(three):
    for node in three.nodes:
        node.stop()
        move(node)
    first, second, _ = three.nodes
    start_together(first, [second])
    second.write("k", "v")
    assert first.read("k") == "v"


def test_a_moved_member_is_found_by_nodes_that_join_through_it(three):
    """The others are recorded at their new addresses already, which it does not know."""
    first, second, third = three.nodes
    for node in three.nodes:
        node.stop()
        move(node)
    start_together(second, [third])
    for node in second, third:
        node.wait("the new addresses", lambda s: all(
            s[f"member.{m.name}"].startswith(f"{m.address} ") for m in (second, third)))
        node.write("k", "v")
    second.stop()
    third.stop()
    start_together(first, [second, third])
    three.wait_whole()
    assert first.read("k") == "v"


@pytest.mark.long
def test_a_member_that_moved_is_found_by_one_that_another_has_readmitted(three):
    first, second, third = three.nodes
    for node in first, second:
        node.stop()
        move(node)
    second.start()
    third.wait("a new address", lambda s: s[f"member.{second.name}"].startswith(f"{second.address} "))
    until_done(lambda: third.write("k", "old"))
    third.stop()
    move(third)
    third.start(join=first.address)
    second.wait("a new address", lambda s: s[f"member.{third.name}"].startswith(f"{third.address} "))
    until_done(lambda: third.write("k", "v"))
    time.sleep(2)  # nothing shows that it has been told that it is a member, and has stopped asking
    first.start()
    three.wait_whole()
    assert first.read("k") == "v"


def test_a_single_node_that_moved_can_be_joined(cluster):
    cluster.start(1)
    first = cluster.nodes[0]
    first.write("k", "v")
    first.stop()
    move(first)
    first.start()
    first.wait("its new address", lambda s: s["member.node1"].startswith(first.address))
    second = cluster.add()
    second.start(join=first.address)
    assert second.read("k") == "v"
    cluster.wait_whole()


def test_a_wildcard_is_not_advertised(cluster):
    cluster.add_namespaces(3)
    first, *others = cluster.nodes
    first.start(options=["-addr", "0.0.0.0:8001"])
    assert first.status()["address"] == first.address
    for node in others:
        node.start(join=f" {first.address} , 10.231.77.9:8001", options=["-addr", "[::]:8001"])
    cluster.wait_whole()
    others[1].write("k", "v")
    assert others[0].read("k") == "v"


def test_a_second_machine_that_forgot_its_address(cluster):
    cluster.add_namespaces(2)
    first, second = cluster.nodes
    first.start()
    second.spawn(join=first.address, options=["-addr", "127.0.0.1:8001"])
    second.hear("such as -addr 10.231.77.2:8001")
    assert second.reap() == 1
    second.start(join=first.address)
    cluster.wait_whole()


def test_advertising_a_wildcard_is_a_usage_error(top):
    told = run(RAFTFS, "-advertise", "0.0.0.0:8001", "-data", f"{top}/data", top, check=False)
    assert told.returncode == 2 and "cannot connect to a wildcard" in told.stderr
