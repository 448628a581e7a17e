# SPDX-License-Identifier: MIT
"""
One name in -join for many nodes.
All names are a mock's (tests/faults/), and have the asking node's address first, as with glibc.
"""
import os
import pathlib

import pytest

from cluster import free_port, run, write_until_done
from preload import preload
from released import PREVIOUS, released
from same_options import NO_CLUSTER, stays_new, wait_health
from waiting import eventually

EXPECT = ["-bootstrap-expect", "3"]


def use_mock(node):
    node.names = pathlib.Path(f"{node.mount}.names")
    node.names.mkdir()
    preload(node, "mock_resolver", MOCK_RESOLVER=str(node.names))
    return node


def publish(listed, seen_by, extra=""):
    for node in seen_by:
        hosts = [n.address.rpartition(":")[0] for n in sorted(listed, key=lambda n: n is not node)]
        (node.names / "new").write_text(" ".join([extra, *hosts]))
        (node.names / "new").rename(node.names / "raft.test")


class Site:
    """Each node has a loopback address of its own, and the same port."""

    def __init__(self, cluster):
        self.cluster, self.port = cluster, free_port()
        self.name = f"raft.test:{self.port}"

    def add(self):
        return use_mock(self.cluster.add(address=f"127.0.0.{len(self.cluster.nodes) + 2}:{self.port}"))

    def publish(self, listed, seen_by=None, extra=""):
        publish(listed, seen_by or self.cluster.nodes, extra)

    def start(self, nodes, options=()):
        for node in nodes:
            node.spawn(self.name, options)
        for node in nodes:
            node.hear("serves")


@pytest.fixture
def site(cluster):
    return Site(cluster)


def incarnation(node):
    return pathlib.Path(node.data, "identity").read_text().partition("incarnation ")[2][:16]


def test_bootstrap_by_a_name_for_several_machines_names_the_cure(cluster):
    cluster.add_namespaces(2)
    a, b = nodes = [use_mock(node) for node in cluster.nodes]
    second = "10.231.77.100"  # of a's machine, where it does not listen
    run("ip", "-n", a.netns, "addr", "add", f"{second}/24", "dev", "eth0")
    publish(nodes, nodes)
    several = "raft.test:8001 leads to several machines", "-bootstrap-expect"
    a.start("raft.test:8001", ["-bootstrap"])
    wait_health(a, *several, b.address)  # which does not answer yet
    b.start("raft.test:8001", ["-bootstrap"])
    wait_health(b, *several, a.address)
    stays_new(nodes)
    publish([a], nodes, extra=f"{second} fd00::1")
    cluster.wait_whole()


def test_an_expected_number_forms_one_cluster_that_is_found_by_its_name(cluster, site):
    a, b, c = nodes = [site.add() for _ in range(3)]
    site.publish([a, b], extra="::1")
    site.start([a, b], EXPECT)
    assert wait_health(a, "2 of the 3 nodes")["cluster"] == NO_CLUSTER
    site.publish(nodes, extra="::1")
    wait_health(b, f"{c.address} of {site.name} cannot be reached")
    site.start([c], ["-o", "bootstrap_expect=3"])  # as in fstab
    cluster.wait_whole()
    write_until_done(c, "k", "v")

    d = site.add()  # a plain -join, which finds itself first
    site.publish(cluster.nodes)
    site.start([d])
    cluster.wait_whole()
    assert len({node.status()["cluster"] for node in cluster.nodes}) == 1
    assert not any(os.path.exists(f"{node.data}/bootstrap") for node in cluster.nodes)


@pytest.mark.long
def test_members_find_each_other_after_all_addresses_have_changed(cluster, site):
    nodes = [site.add() for _ in range(3)]
    site.publish(nodes)
    site.start(nodes, EXPECT)
    cluster.wait_whole()
    write_until_done(nodes[0], "k", "v")
    for node in nodes:
        node.kill()
        node.address = node.address.replace("127.0.0.", "127.0.1.")
    site.publish(nodes)
    site.start(nodes, EXPECT)
    cluster.wait_whole()
    assert nodes[2].read("k") == "v"


@pytest.mark.long
def test_a_pledge_outlasts_a_restart(cluster, site):
    """The name does not resolve on the third node, so the other two get no further than a founder."""
    nodes = [site.add() for _ in range(3)]
    site.start(nodes, ["-bootstrap-expect", "2"])
    founder, pledged, blind = sorted(nodes, key=incarnation)
    site.publish(nodes, seen_by=[founder, pledged])
    wait_health(pledged, f"{blind.address} has not agreed yet that {founder.name} creates it")
    eventually("the pledge", pathlib.Path(pledged.data, "bootstrap").exists)
    pledged.kill()
    site.publish([pledged, blind], seen_by=[pledged, blind])
    pledged.restart()
    wait_health(pledged, f"has agreed to a cluster that {founder.name} creates")
    stays_new([pledged, blind])
    site.publish(nodes)
    cluster.wait_whole()


@pytest.mark.release
@pytest.mark.parametrize("other", [["-bootstrap"], ["-bootstrap-expect", "1"]])
def test_the_expected_numbers_must_be_the_same(site, other):
    a, b = nodes = [site.add() for _ in range(2)]
    site.start([a], ["-bootstrap-expect", "2"])
    site.start([b], other)
    site.publish(nodes)
    wait_health(a, f"{b.address} does not have the same -bootstrap-expect")
    stays_new(nodes)


@pytest.mark.release
@pytest.mark.parametrize("extra", ["::1 127.0.1.1", "127.0.0.2"])
def test_a_name_with_several_addresses_of_one_machine_bootstraps(cluster, site, extra):
    node = site.add()
    site.publish([node], extra=extra)
    site.start([node], ["-bootstrap"])
    cluster.wait_whole()


@pytest.mark.release
@pytest.mark.parametrize("old", [0, 1])
def test_bootstrap_beside_the_previous_release(cluster, site, old):
    nodes = [site.add() for _ in range(2)]
    nodes[old].program = released(PREVIOUS)
    site.publish(nodes[:1], extra="::1")
    for node in nodes:
        node.start(f"{site.name},{nodes[1].address}", ["-bootstrap"])
    cluster.wait_whole()


def test_new_nodes_without_an_option_name_the_one_that_works(site):
    nodes = [site.add(), site.add()]
    site.publish(nodes)
    site.start(nodes)
    wait_health(nodes[0], "start them all with -bootstrap-expect")
    nodes[1].stop()
    site.start(nodes[1:], ["-bootstrap"])
    wait_health(nodes[1], f"{nodes[0].address} runs without -bootstrap")


def test_only_one_of_the_clusters_that_a_name_leads_to_admits_a_node(site):
    *founders, new = [site.add() for _ in range(3)]
    site.publish(founders)
    for node in founders:
        node.start()
        node.wait_quorum(1)
    site.start([new])
    new.wait_quorum(2)
    assert [f"member.{new.name}" in node.status() for node in founders] == [True, False]


def test_a_sole_founder_reports_a_cluster_that_its_name_leads_to_later(site):
    founder, other = nodes = [site.add(), site.add()]
    site.publish([founder])
    site.start([founder], ["-bootstrap"])
    other.start()
    founder.hear("this node is a member now")
    site.publish(nodes)
    wait_health(founder, "two clusters", other.address)
