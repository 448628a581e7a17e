# SPDX-License-Identifier: MIT
"""-o remove_after: a silent member that does not vote is removed, and joins again if it returns."""
import os
import shutil
import signal

import pytest

from cluster import PATIENCE_S, free_port, until_done, write_until_done
from commands import ctl
from links import Links
from same_options import join_list, swap_soon, voters, wait_health


def wait_removed(node, name):
    node.wait(f"the removal of {name}", lambda s: f"member.{name}" not in s and s["health"] == "ok")


def start_pair(cluster):
    voter, standby = cluster.add(), cluster.add()
    voter.start(options=["-o", "voters=1,remove_after=5s"])
    standby.start(voter.address)
    write_until_done(standby, "k", "before")
    assert standby.status()["remove_after"] == "5"
    return voter, standby


def hear_serves_after(node, what, times=1):
    def said():
        return "serves" in "".join("\n".join(node.lines).split(what)[times:])

    with node.heard:
        assert node.heard.wait_for(said, PATIENCE_S), node.lines


def kept(node):
    return sorted(name for name in os.listdir(node.data) if name.startswith("removed-"))


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("absence", ["killed", "moved", "paused", "demoted"])
def test_a_dead_standby_is_removed_and_returns(cluster, absence):
    voter, standby = start_pair(cluster)
    if absence == "demoted":
        ctl(voter, "members", "demote", standby.name)
    standby.pause() if absence == "paused" else standby.kill()
    wait_removed(voter, standby.name)
    voter.write("k", "after")
    for name in "removed-1", "removed-2", "removed-1.saved":  # of earlier returns
        os.makedirs(f"{standby.data}/{name}/log")
    if absence == "moved":
        standby.address = f"127.0.0.1:{free_port()}"
    standby.resume() if absence == "paused" else standby.spawn()  # its peers are on file
    hear_serves_after(standby, "were set aside")
    voter.wait("the return", lambda s: f"member.{standby.name}" in s and s["health"] == "ok")
    standby.wait("its mount", lambda s: s["health"] == "ok")
    assert until_done(lambda: standby.read("k")) == "after"
    assert voter.status()["standbys"] == ("-" if absence == "demoted" else standby.name)
    assert kept(standby) == ["removed-1", "removed-1.saved"]
    assert {"log", "store.db", "identity"} <= set(os.listdir(f"{standby.data}/removed-1"))


@pytest.mark.long
def test_a_node_that_is_removed_before_it_has_a_configuration_returns(cluster):
    """The leader cannot reach it, so it is removed as a first joiner and again after its return."""
    voter = cluster.add()
    voter.start(options=["-o", "voters=1,remove_after=5s"])
    write_until_done(voter, "k", "v")
    links = Links(cluster, 1, round_trip_ms=0)
    try:
        standby = cluster.nodes[-1]
        links.process.send_signal(signal.SIGSTOP)
        standby.start(voter.address)
        hear_serves_after(standby, "were set aside", times=2)
        links.process.send_signal(signal.SIGCONT)
        standby.hear("this node is a member now")
        voter.wait("the return", lambda s: s["standbys"] == standby.name and s["health"] == "ok")
        assert until_done(lambda: standby.read("k")) == "v"
    finally:
        links.close()


@pytest.mark.parametrize("leader", ["remembers", "has_restarted"])
def test_an_operators_removal_ends_a_node_that_has_no_configuration(cluster, leader):
    voter, joiner = cluster.add(), cluster.add()
    voter.start()
    joiner.start(voter.address, ["-advertise", f"127.0.0.1:{free_port()}"])
    voter.hear(f"the members are now {voter.name}, {joiner.name}")
    joiner.stop()
    joiner.restart()  # so that the answer in its health line is the one that admits it
    joiner.wait("its admission", lambda s: "waiting for the leader to connect" in s["health"])
    joiner.pause()
    ctl(voter, "members", "remove", joiner.name)
    if leader == "has_restarted":
        voter.stop()
        voter.restart()
    joiner.resume()
    joiner.hear("with an empty -data directory")
    assert joiner.reap() == 1 and kept(joiner) == []
    assert f"member.{joiner.name}" not in voter.status()


@pytest.mark.release
def test_a_removed_member_never_takes_a_name_back(cluster):
    voter, standby = start_pair(cluster)
    standby.kill()
    wait_removed(voter, standby.name)
    other = cluster.add()
    other.name = standby.name
    other.start(voter.address)
    write_until_done(other, "k", "the other")
    standby.respawn()
    standby.hear("is taken by the member")
    assert standby.reap() == 1 and kept(standby) == []


@pytest.mark.release
def test_an_operators_removal_is_final_and_only_off_ends_the_setting(cluster):
    voter, standby = start_pair(cluster)
    ctl(voter, "members", "remove", standby.name)
    standby.hear("with an empty -data directory")
    assert standby.reap() == 1 and kept(standby) == []
    voter.stop()
    voter.start()
    write_until_done(voter, "k", "v")
    assert voter.status()["remove_after"] == "5"
    voter.stop()
    voter.start(options=["-o", "remove_after=off"])
    voter.wait("its end", lambda s: "remove_after" not in s)


@pytest.mark.release
def test_five_machines_are_replaced_twice_over_without_an_operator(cluster):
    def start(node, join):
        swap_soon(node)
        node.start(join, ["-o", "voters=3,remove_after=5s"])
        write_until_done(node, node.name, node.name)

    def is_whole(status):
        members = {key[7:] for key in status if key.startswith("member.")}
        return status["health"] == "ok" and members == {n.name for n in nodes} and len(voters(status)) == 3

    nodes = [cluster.add() for _ in range(5)]
    for node in nodes:
        start(node, nodes[0].address if node is not nodes[0] else None)
    for turn in range(10):
        nodes[-1].wait("five sound members", is_whole)
        old = nodes.pop(0)
        old.kill() if turn % 2 else old.stop()
        new = cluster.add()
        start(new, join_list(nodes))
        nodes.append(new)
    assert "lent_votes" not in nodes[-1].wait("five sound members", is_whole)
    for node in cluster.nodes:
        assert until_done(lambda node=node: nodes[-1].read(node.name)) == node.name


@pytest.mark.long
def test_new_machines_take_over_and_the_old_ones_name_them(cluster):
    options = ["-o", "voters=3,remove_after=1h"]
    cluster.start(3, options)
    old, new = cluster.nodes[:], [cluster.add() for _ in range(3)]
    for node in new:
        node.start(old[0].address, options)
        write_until_done(node, "k", "before")
    for node in old:
        node.stop()
        write_until_done(new[0], "k", node.name)
    for node in new:
        node.kill()
    for node in old:
        node.restart()
    borrowers = voters(old[-1].status()) - {node.name for node in old}
    assert len(borrowers) >= 2
    for node in old:
        assert "--recover" not in wait_health(node, "no quorum", *borrowers)["health"]
    for node in new:
        node.restart()
    assert until_done(lambda: old[0].read("k")) == old[-1].name


@pytest.mark.release
def test_deleted_machines_make_room_for_new_ones(cluster):
    cluster.start(1, ["-o", "voters=1,remove_after=1h"])
    first = cluster.nodes[0]
    for _ in range(65):
        node = cluster.add()
        node.start_argv = node.argv(first.address, ["-nomount"])[:-1]
        node.restart()
        node.hear("this node is a member now")
        node.kill()
        shutil.rmtree(node.data)
    status = first.status()
    assert [node for node in cluster.nodes if f"member.{node.name}" not in status] == cluster.nodes[1:3]
