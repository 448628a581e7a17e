# SPDX-License-Identifier: MIT
"""-bootstrap: all nodes have the same options, and exactly one cluster forms."""
import shutil

import pytest

from cluster import RAFTFS, run, write_until_done
from commands import ctl
from restarts import restart
from same_options import NO_CLUSTER, join_list, stays_new, voters, wait_health, wait_voters


def add(cluster, count):
    return [cluster.add() for _ in range(count)]


def bootstrap(nodes, join, options=()):
    for node in nodes:
        node.spawn(join, ["-bootstrap", *options])
    for node in nodes:
        node.hear("serves")


def test_nodes_name_the_missing_peers_and_then_form_one_cluster(cluster):
    a, b, c = nodes = add(cluster, 3)
    bootstrap([c, a], join_list(nodes))
    for node in (a, c):
        status = wait_health(node, "waiting to bootstrap", f"{b.address} cannot be reached")
        assert status["cluster"] == NO_CLUSTER
    b.start(join_list(nodes), ["-o", "bootstrap"])  # as in fstab
    cluster.wait_whole()
    write_until_done(c, "k", "v")
    assert a.read("k") == "v"
    assert len({node.wait("health", lambda s: s["health"] == "ok")["cluster"] for node in nodes}) == 1
    a.hear("bootstrapping a cluster of 3")

    a.kill()  # the first node is wiped, and joins like any other
    a.data += ".new"
    bootstrap([a], join_list(nodes))
    a.wait("to vote", lambda s: s["state"] in ("follower", "leader") and s["health"] == "ok")
    assert a.read("k") == "v" and a.status()["cluster"] == b.status()["cluster"]


def test_new_nodes_without_the_option_name_the_cure(cluster):
    nodes = add(cluster, 2)
    for node in nodes:
        node.start(join_list(nodes))
    for node in nodes:
        assert wait_health(node, "-bootstrap", "the first without -join")["cluster"] == NO_CLUSTER


@pytest.mark.long
@pytest.mark.parametrize("fault", ["another -join list", "without -bootstrap", "the same name", "-nonvoter"])
def test_a_node_that_differs_is_reported(cluster, fault):
    a, b = nodes = add(cluster, 2)
    if fault == "the same name":
        b.name = a.name
    a.start(join_list(nodes), ["-bootstrap"] + ["-nonvoter"] * (fault == "-nonvoter"))
    b.start(join_list(nodes[::-1] if fault == "another -join list" else nodes),
            [] if fault == "without -bootstrap" else ["-bootstrap"])
    wait_health(a, f"{(a if fault == '-nonvoter' else b).address} ", fault)
    stays_new(nodes)


@pytest.mark.long
def test_no_second_cluster_while_one_listed_node_keeps_its_directory(cluster):
    a, b, c = nodes = add(cluster, 3)
    bootstrap(nodes, join_list(nodes))
    cluster.wait_whole()
    for node in nodes:
        node.kill()
    a.data += ".new"
    b.data += ".new"
    bootstrap([a, b], join_list(nodes))
    wait_health(a, f"{c.address} cannot be reached")
    c.restart()
    wait_health(a, "the cluster has no leader")
    stays_new([a, b])


@pytest.mark.long
def test_no_second_cluster_while_an_unlisted_member_knows_a_listed_node(cluster):
    a, b = add(cluster, 2)
    bootstrap([a], a.address)
    b.start(a.address)
    cluster.wait_whole()
    a.kill()
    a.data += ".new"
    bootstrap([a], a.address)
    wait_health(a, f"the cluster of {b.address} has a member with this node's name")
    stays_new([a])


def test_a_claim_on_the_only_listed_address_is_stored(cluster):
    a, b, c = add(cluster, 3)
    bootstrap([a, b, c], a.address)
    cluster.wait_whole()
    a.kill()
    a.name, a.data = "replacement", a.data + ".new"
    bootstrap([a], a.address)
    health = wait_health(a, "has a member with this node's name or address", f"empty {a.data}")["health"]
    claimant = next(node for node in (b, c) if f"add {node.address} to -join" in health)
    for node in (b, c):
        node.pause()
    a.kill()
    a.restart()
    assert wait_health(a, f"the cluster of {claimant.address}")["cluster"] == NO_CLUSTER
    for node in (b, c):
        node.resume()
    a.stop()
    bootstrap([a], join_list([a, claimant]))
    a.wait("to join", lambda s: s["cluster"] == b.status()["cluster"] and s["quorum"].startswith("yes"))


def test_a_backup_that_is_restored_on_every_machine_is_reported(cluster):
    a, b = nodes = add(cluster, 2)
    backup = f"{cluster.top}/backup.db"
    a.start()
    a.write("k", "saved")
    ctl(a, "backup", backup)
    a.stop()
    shutil.rmtree(a.data)
    for node in nodes:
        run(RAFTFS, "--restore", backup, "-id", node.name, "-addr", node.address, "-data", node.data)
    bootstrap(nodes, join_list(nodes))
    for node, other in (nodes, nodes[::-1]):
        wait_health(node, "two clusters", other.address, "move the data directory aside")
        write_until_done(node, "k", node.name)
    b.stop()
    a.wait("the other cluster to be gone", lambda s: "two clusters" not in s["health"])
    b.data += ".new"
    bootstrap([b], join_list(nodes))
    cluster.wait_whole()
    assert b.read("k") == a.name


@pytest.mark.long
def test_a_member_of_a_larger_cluster_logs_another_one(cluster):
    cluster.start(2)
    member, other = cluster.nodes[1], cluster.add()
    other.start()
    member.stop()
    member.start(other.address)
    member.hear(f"two clusters: the node at {other.address}")
    member.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
def test_the_first_configuration_counts_each_node_once_up_to_the_limit(cluster):
    a, b, c, d = nodes = add(cluster, 4)
    join = f"{a.address},{a.address},{join_list([b, c, d])}"
    bootstrap([b], join, ["-nonvoter"])
    bootstrap([a, c, d], join, ["-o", "voters=2"])
    for node in nodes:
        status = wait_voters(node, [a, c])
        assert (status["voter_limit"], status["standbys"]) == ("2", d.name)
    a.hear("bootstrapping a cluster of 4")


@pytest.mark.long
def test_a_waiting_node_survives_restarts(cluster):
    a, b = nodes = add(cluster, 2)
    bootstrap([a], join_list(nodes))
    a.kill()
    a.restart()
    restart(a)
    bootstrap([b], join_list(nodes))
    cluster.wait_whole()


@pytest.mark.long
def test_it_joins_a_cluster_that_was_started_without_it(cluster):
    a, b = nodes = add(cluster, 2)
    b.start()
    bootstrap([a], join_list(nodes))
    cluster.wait_whole()
    assert voters(a.status()) == {a.name, b.name}


@pytest.mark.parametrize("options, message", [
    (["-bootstrap"], "-bootstrap needs -join"),
    (["-boot"], "-bootstrap needs -join"),
    (["-bootstrap-expect", "3"], "-bootstrap-expect needs -join"),
    *((["-bootstrap-expect", value], "from 1 to 64") for value in ("", "0", "65", "3x", "-1")),
    (["-bootstrap", "-join", ",".join(["127.0.0.1:1"] * 65)], "at most 64"),
    (["-o", "join=a:1,b:2,c:3,bootstrap"], "write join=a:1,join=b:2"),
    (["-o", "connect=a:1,[::1]:2"], "write connect=a:1,connect=[::1]:2"),
    (["-o", "bootstrap", "-connect", "127.0.0.1:1"], "the option bootstrap is for members"),
    (["-o", "voters=3", "-connect", "127.0.0.1:1"], "the option voters is for members"),
    *((["-o", f"voters={value}"], "give a number from 1 to 9") for value in ("", "0", "10", "3x", "-1"))])
@pytest.mark.each_parameter
@pytest.mark.needs_no_mount
def test_bad_options_are_refused(top, options, message):
    result = run(RAFTFS, *options, "-data", f"{top}/data", f"{top}/missing", check=False)
    assert result.returncode == 2 and message in result.stderr, result
