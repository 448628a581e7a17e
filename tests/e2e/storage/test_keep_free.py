# SPDX-License-Identifier: MIT
"""-o keep_free."""
import errno
import fcntl
import os

import pytest

from clients import fails_with
from cluster import RAFTFS, run
from commands import CTL, fails
from disks import MIB, small_disks
from rereads import CALM, Unit
from restarts import restart

pytestmark = pytest.mark.long


def free_mib(node):
    disk = os.statvfs(node.data)
    return disk.f_bavail * disk.f_frsize // MIB


def wait_health(node, text):
    node.wait(text, lambda s: s["health"].startswith(text))


def test_wrong_values():
    for value in "15", "100%", "-1%", "%", "nan%", "5%%", "much":
        fails([RAFTFS, "-o", f"keep_free={value}"], 2, "such as 20%")


@pytest.mark.repeats
@pytest.mark.parametrize("removed", [False, True])
def test_a_writer_leaves_the_space(cluster, removed):
    """Scheduled snapshots leave it too. The margin is for what was accepted before."""
    node = cluster.add()
    with small_disks(cluster, [node], 400):
        node.start(options=[*CALM.split(), "-o", "keep_free=40%,snapshot=20"])
        node.write("file", "x")
        with open(node.path("file"), "ab", buffering=0) as f, pytest.raises(OSError, match="No space"):
            if removed:
                os.unlink(f.name)
            while f.write(b"x" * MIB):
                assert free_mib(node) > 90


def test_rm_cures_a_small_host_among_roomy_voters(cluster):
    cluster.start(1, CALM.split())
    voter, host = cluster.nodes[0], cluster.add()
    options = f"{CALM} -nonvoter -o history=off"
    with small_disks(cluster, [host], 600) as (disk,):
        unit = Unit(host, options, voter.address)
        wait_health(host, "ok")
        host.write("large", "x" * 60 * MIB)
        host.write("small", "x")
        run(CTL, "-m", host.mount, "snapshot")
        unit.reread(f"{options} -o keep_free=130M")
        disk.fill(60)  # the cure needs the snapshot's space too
        wait_health(host, "disk low")
        fails_with(errno.ENOSPC, host.write, "new", "x")
        fails_with(errno.ENOSPC, os.mkdir, host.path("dir"))
        fails_with(errno.ENOSPC, host.write, ".raft/txn", "put new x\ncommit\n")
        voter.write("other", "value")
        with open(host.path("other")) as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            assert f.read() == "value"
        run(CTL, "-m", host.mount, "wait")
        host.shell(": > small; mv small empty; rm large")
        assert voter.read("empty") == ""
        wait_health(host, "ok")
        host.write("new", "x")


@pytest.mark.release
def test_other_files_stop_only_a_large_client(fleet):
    fleet.start(1, CALM.split())
    client = fleet.new_client(fleet.volume("app", "rw"))
    with small_disks(fleet, [client], 400) as (disk,):
        client.start(options=["-o", "keep_free=99%,timeout=60"])
        client.wait_healthy()
        client.write("large", "x" * 40 * MIB)
        disk.fill(20)
        wait_health(client, "disk low")
        fails_with(errno.ENOSPC, client.write, "new", "x")
        disk.make_room()
        client.wait_healthy()
        client.write("new", "x")


def test_the_mount_may_be_in_the_data_directory(cluster):
    node = cluster.add()
    node.start()
    node.stop()
    node.mount = f"{node.data}/mount"
    os.mkdir(node.mount)
    node.start(options=["-o", "keep_free=1M"])
    restart(node)
    node.write("key", "value")
    assert node.read("key") == "value"
