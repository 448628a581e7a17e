# SPDX-License-Identifier: MIT
"""A resolver that is slow or fails delays nothing else. All names are a mock's (tests/faults/)."""
import concurrent.futures
import os
import pathlib

import pytest

from cluster import free_port, until_done
from faults import FaultyDisk
from preload import preload
from restarts import proc_text, restart, try_restart
from waiting import eventually


@pytest.fixture
def names(top):
    path = pathlib.Path(top, "names")
    path.mkdir()
    return path


def add(cluster, names, addresses="127.0.0.1"):
    name = f"host{len(cluster.nodes) + 1}.test"
    (names / name).write_text(addresses)
    node = cluster.add(address=f"{name}:{free_port()}")
    preload(node, "mock_resolver", MOCK_RESOLVER=str(names))
    return node


def test_a_dead_members_slow_name_delays_no_restart_and_no_stop(cluster, names):
    node, other, dead = [add(cluster, names) for _ in range(3)]
    cluster.start_all()
    other.stop()  # so that each lookup is this node's
    (names / "host3.test.stall").touch()
    try:
        dead.kill()
        stalled = names / "host3.test.stalled"
        eventually("a lookup", stalled.exists)
        stalled.unlink()
        restart(node)
        eventually("a lookup by the successor", stalled.exists)
        node.stop()
    finally:
        (names / "host3.test.stall").unlink()  # or the report of a failure would hang on the mount


@pytest.mark.long
def test_bootstrap_waits_for_a_name_that_does_not_resolve_yet(cluster, names):
    first, second = [add(cluster, names) for _ in range(2)]
    join = f"{first.address},{second.address}"
    (names / "host2.test").unlink()
    first.start(join, ["-bootstrap"])
    first.wait("health", lambda s: f"the cluster: {second.address} cannot be reached" in s["health"])
    (names / "host2.test").write_text("127.0.0.1")
    second.start(join, ["-bootstrap"])
    cluster.wait_whole()


def test_health_names_an_address_that_does_not_resolve(cluster, names):
    node, second, third = [add(cluster, names) for _ in range(3)]
    cluster.start_all()

    def wait_health(*words):
        eventually(f"health with {words}", lambda: all(w in node.status()["health"] for w in words))

    (names / "host3.test").unlink()
    third.stop()
    unresolved = f"the address {third.address} of {third.name} cannot be resolved"
    wait_health("cannot be reached for", unresolved)
    second.stop()
    wait_health("no quorum", unresolved)
    (names / "host3.test").write_text("127.0.0.1")
    wait_health("no quorum", "start the stopped members")


def test_stalled_reads_delay_no_lookup(cluster, names):
    leader, follower, _ = [add(cluster, names) for _ in range(3)]
    disk = FaultyDisk(leader, "store.db$")
    cluster.start_all()
    for i in range(8):
        leader.write(f"large{i}", "v" * 40000)
    leader.stop()
    leader.restart()
    cluster.wait_whole()
    until_done(lambda: leader.write(".leader", leader.name))
    files = [os.open(leader.path(f"large{i}"), os.O_RDONLY) for i in range(8)]
    follower.stop()
    with concurrent.futures.ThreadPoolExecutor(8) as pool, disk.stall("stall-read"):
        reads = [pool.submit(os.read, fd, 65536) for fd in files]
        disk.wait_stalled()
        follower.restart()
        follower.wait_quorum(3)
        leader.wait_quorum(3)
        assert not any(read.done() for read in reads)
    assert [read.result() for read in reads] == [b"v" * 40000] * 8
    for fd in files:
        os.close(fd)


def test_a_restart_survives_the_loss_of_the_nodes_own_name(cluster, names):
    node = add(cluster, names)
    node.start()
    node.write("key", "value")
    with open(node.path("key"), "rb", buffering=0) as held:
        (names / "host1.test").unlink()
        r = try_restart(node.mount)
        assert r.returncode != 0 and f"cannot listen on {node.address}" in r.stderr, r
        assert node.read("key") == "value"

        (names / "host1.test").write_text("127.0.0.1")
        (names / "host1.test.last").touch()  # it resolves for the preflight alone
        restart(node)
        node.hear("as before")
        assert held.read() == b"value"
    joining = cluster.add()
    preload(joining, "mock_resolver", MOCK_RESOLVER=str(names))
    (names / "host1.test").write_text("127.0.0.1")
    joining.start(join=node.address)
    cluster.wait_whole()


def test_a_name_whose_ipv6_address_is_not_this_hosts(cluster, names):
    node = add(cluster, names, "2001:db8::1 127.0.0.1")  # only bound to, never dialled
    node.start()
    port = int(node.address.rpartition(":")[2])
    assert f"0100007F:{port:04X} 00000000:0000 0A" in proc_text("/proc/net/tcp")


@pytest.mark.long
def test_a_slow_lookup_of_the_nodes_own_name_delays_no_start(cluster, names):
    node = add(cluster, names)
    node.start()
    node.write("key", "value")
    node.stop()
    stall, stalled = names / "host1.test.stall", names / "host1.test.stalled"
    stall.touch()
    try:
        node.restart()
        node.hear("is slow to resolve")
        restart(node)
        assert until_done(lambda: node.read("key")) == "value"
        node.stop()

        # The address of last time is not this host's any more.
        pathlib.Path(node.data, "listened").write_text(f"{node.address} 192.0.2.1:8001\n")
        stalled.unlink()
        node.respawn()
        node.hear("waiting for DNS")
    finally:
        stall.unlink()
    node.hear("serves")
