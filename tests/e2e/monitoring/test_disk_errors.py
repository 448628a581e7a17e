# SPDX-License-Identifier: MIT
"""health: names the error that keeps a node from writing, instead of a full or a stalled disk."""
import contextlib
import os
import pathlib
import resource

import pytest

from cluster import run, write_until_done
from disks import small_disks
from faults import FaultyDisk
from same_options import wait_health


def start(cluster):
    """The last node follows."""
    cluster.start_all()
    first = cluster.nodes[0]
    first.write(".leader", first.name)
    cluster.wait_equal()
    return first


def write_until_named(leader, node, error, remedy):
    """Until the node needs its next log segment."""
    def is_named(status):
        assert "disk full" not in status["health"]
        if "log unwritable" not in status["health"]:
            leader.write("large", "v" * 500_000)
            return False  # the history may name the same error before
        return error in status["health"] and remedy in status["health"]
    node.wait(error, is_named)
    wait_health(leader, f"{node.name}: log unwritable, see health: there")
    node.hear(error)
    assert not [line for line in node.lines if "disk full" in line or "disk stalled" in line]


def wait_recovered(cluster):
    for node in cluster.nodes:
        node.wait("health: ok", lambda s: s["health"] == "ok")
    write_until_done(cluster.nodes[-1], "key", "value")


def test_exhausted_descriptors(cluster):
    *_, node = [cluster.add() for _ in range(3)]
    leader = start(cluster)
    limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        write_until_named(leader, node, "Too many open files", "LimitNOFILE")
    finally:
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)
    node.hear("can grow again")
    write_until_done(node, "key", "at once")  # no ENOSPC from an older measurement
    wait_recovered(cluster)


def test_exhausted_descriptors_while_a_node_joins(cluster):
    founder, node = cluster.add(), cluster.add()
    disk = FaultyDisk(node, "store.db")
    founder.start()
    founder.pause()
    node.start(join=founder.address)
    disk.make("unwritable")  # so it cannot apply the entry that makes it a member
    founder.resume()
    node.wait("its leader", lambda s: s["leader"] == founder.name)
    limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        disk.remove("unwritable")
        node.wait("its joining", lambda s: not s["health"].startswith("not a member yet"))
        node.hear("identity cannot be updated: Too many open files; raise its limit of open files")
        assert not [line for line in node.lines if "is a member now" in line]
    finally:
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)
    node.hear("this node is a member now")
    assert "\nstate member\n" in pathlib.Path(node.data, "identity").read_text()
    write_until_done(node, "key", "value")


def test_the_history_names_exhausted_descriptors(cluster):
    """It keeps a large value in a file of its own."""
    node = cluster.add()
    start(cluster)
    node.wait_level()
    node.write("large", "v" * 500_000)
    limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        os.unlink(node.path("large"))
        wait_health(node, "history paused", "Too many open files", "LimitNOFILE")
        node.hear("history.db: Too many open files")
    finally:
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)


@pytest.mark.long
def test_exhausted_inodes(cluster):
    *_, node = [cluster.add() for _ in range(3)]
    with small_disks(cluster, [node], 512):
        leader = start(cluster)
        run("mount", "-o", "remount,nr_inodes=100", node.data)
        os.mkdir(f"{node.data}/others")
        with pytest.raises(OSError, match="No space left"):
            for i in range(100):
                os.mkdir(f"{node.data}/others/{i}")
        write_until_named(leader, node, "No free inodes", "df -i")
        run("mount", "-o", "remount,nr_inodes=1000", node.data)
        wait_recovered(cluster)


ERRORS = {"read-only": "Read-only file system", "over-quota": "Disk quota exceeded"}


@pytest.mark.long
@pytest.mark.parametrize("switch", ERRORS)
@pytest.mark.parametrize("files, line", [("log/", "log unwritable"), ("store.db", "applying stalled")])
def test_failing_writes(cluster, files, line, switch):
    node = cluster.add()
    disk = FaultyDisk(node, files)
    cluster.start_all(["-o", "timeout=1"])
    write_until_done(node, "key", "value")
    disk.make(switch)
    try:
        with contextlib.suppress(OSError):
            node.write("large", "v" * 500_000)
        wait_health(node, line, ERRORS[switch])
        node.hear(ERRORS[switch])
    finally:
        disk.remove(switch)
    wait_recovered(cluster)


@pytest.mark.long
@pytest.mark.parametrize("switch", ERRORS)
def test_failing_writes_of_a_client(fleet, switch):
    fleet.start(1)
    client = fleet.new_client(fleet.volume("app"))
    disk = FaultyDisk(client, "store.db")
    client.start()
    client.wait_healthy()
    disk.make(switch)
    try:
        fleet.nodes[0].write("app/large", "v" * 500_000)
        wait_health(client, "cannot update the replica", ERRORS[switch])
    finally:
        disk.remove(switch)
    client.wait_value("large", "v" * 500_000)
