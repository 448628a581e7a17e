# SPDX-License-Identifier: MIT
"""-o keep_free."""
import contextlib
import errno
import fcntl
import os
import pathlib
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import RAFTFS
from commands import ctl, fails, fails_with
from disks import MIB, MKFS_OPTIONS, first_segment, on_each_kind, small_disks, with_free
from rereads import CALM, Unit
from restarts import restart
from waiting import eventually, happens

pytestmark = pytest.mark.long


def free_mib(node):
    disk = os.statvfs(node.data)
    return disk.f_bavail * disk.f_frsize // MIB


def reserved_mib(node):
    """What XFS holds beyond the ends of the store and of removed files, until others need it."""
    data = pathlib.Path(node.data)
    files = [path.stat() for path in (data / "store.db", *data.glob("orphans/*"))]
    return sum(max(0, file.st_blocks * 512 - file.st_size) for file in files) // MIB


def wait_health(node, text):
    node.wait(text, lambda s: s["health"].startswith(text))


def test_wrong_values():
    for value in "15", "100%", "-1%", "%", "nan%", "5%%", "much":
        fails([RAFTFS, "-o", f"keep_free={value}"], 2, "such as 20%")


@on_each_kind()
@pytest.mark.parametrize("removed", [False, True])
def test_a_writer_leaves_the_space(cluster, removed, kind):
    """Scheduled snapshots leave it too. The margin is for what was accepted before."""
    node = cluster.add()
    with small_disks(cluster, [node], *with_free(400, kind)):
        node.start(options=[*CALM.split(), "-o", "keep_free=40%,snapshot=20"])
        node.write("file", "x")
        with open(node.path("file"), "ab", buffering=0) as f, pytest.raises(OSError, match="No space"):
            if removed:
                os.unlink(f.name)
            while f.write(b"x" * MIB):
                assert free_mib(node) + (reserved_mib(node) if kind == "xfs" else 0) > 90


@on_each_kind()
def test_rm_cures_a_small_host_among_roomy_voters(cluster, kind):
    cluster.start(1, CALM.split())
    voter, host = cluster.nodes[0], cluster.add()
    options = f"{CALM} -nonvoter -o history=off"
    with small_disks(cluster, [host], *with_free(600, kind)) as (disk,):
        unit = Unit(host, options, voter.address)
        wait_health(host, "ok")
        host.write("large", "x" * 60 * MIB)
        host.write("small", "x")
        ctl(host, "snapshot")
        unit.reread(f"{options} -o keep_free=130M")
        disk.fill(60)
        host.hear("to free space for -o keep_free")
        disk.make_room()
        disk.fill(80)  # now that the node has nothing more to spare
        wait_health(host, "disk low")
        fails_with(errno.ENOSPC, host.write, "new", "x")
        fails_with(errno.ENOSPC, os.mkdir, host.path("dir"))
        fails_with(errno.ENOSPC, host.write, ".raft/txn", "put new x\ncommit\n")
        voter.write("other", "value")
        with open(host.path("other")) as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            assert f.read() == "value"
        ctl(host, "wait")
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


@pytest.mark.repeats
@pytest.mark.parametrize("kind", MKFS_OPTIONS)
def test_log_and_history_give_way_to_a_small_tree(cluster, kind):
    """The disk is large, so the log's own share of it is more than is free."""
    node = cluster.add()
    with small_disks(cluster, [node], 4096, kind) as (disk,):
        node.data += "/data"  # or the filler would count as its own
        disk.fill(400)
        node.start(options=[*CALM.split(), "-o", "keep_free=20%"])
        for k in range(200):
            node.write("state", f"{k:08}" * (MIB // 8))
        assert free_mib(node) > 150


@on_each_kind()
def test_a_backup_does_not_stop_the_writes(cluster, kind):
    """Its snapshot counts as free space, and is deleted afterwards."""
    node = cluster.add()
    with small_disks(cluster, [node], *with_free(400, kind)):
        node.start(options=[*CALM.split(), "-o", "keep_free=200M"])
        node.write("large", "x" * 70 * MIB)
        ctl(node, "backup", f"{cluster.top}/backup")
        node.write("key", "during")
        eventually("its deletion", lambda: not os.listdir(f"{node.data}/snapshots"))
        node.write("key", "after")
        ctl(node, "backup", f"{cluster.top}/backup")


def leave_writable(node, disk, mib):
    """Other programs take and return space, until df of the mount stays near so much available.

    The node measures its directory once a second.
    """
    def excess_mib():
        with contextlib.suppress(OSError):
            node.write("key", "v")  # a WAL that was truncated grows again
        disk.sync()
        return shutil.disk_usage(node.mount).free // MIB - mib

    with open(f"{disk.path}/others", "wb") as others:
        while happens(lambda: abs(excess_mib()) > 3, patience_s=2.5, pause_s=0.1):
            size, more = os.path.getsize(others.name), excess_mib() * MIB
            if more > 0:
                os.posix_fallocate(others.fileno(), size, more)
            else:
                others.truncate(size + more)


@on_each_kind("xfs", "btrfs")
def test_small_writes_succeed_while_a_snapshot_comes_and_goes(cluster, kind):
    """XFS reserves space beyond a growing file's end, and btrfs frees a deleted one's late."""
    node = cluster.add()
    with small_disks(cluster, [node], 1000, kind) as (disk,), ThreadPoolExecutor() as pool:
        node.data += "/data"  # or the others' files would count as its own
        node.start(options=[*CALM.split(), "-o", "keep_free=40%,history=off"])
        node.write("large", "x" * 72 * MIB)
        leave_writable(node, disk, 24)
        backup = pool.submit(ctl, node, "backup", os.devnull)

        def write_until(condition):
            return happens(lambda: node.write("key", "v") or condition(), pause_s=0.02)

        assert write_until(backup.done) and backup.result()
        assert write_until(lambda: any("for -o keep_free" in line for line in node.lines))
        for _ in range(50):
            node.write("key", "v")
            time.sleep(0.02)


def test_the_snapshot_for_a_new_member_is_not_taken_again(cluster):
    """The request for it has been served. It would be taken and deleted every ten seconds."""
    voter, host = cluster.add(), cluster.add()
    with small_disks(cluster, [voter], 400):
        voter.start(options=[*CALM.split(), "-o", "keep_free=50%"])
        segment = first_segment(voter)
        voter.write("large", "x" * 70 * MIB)
        eventually("a cut log", lambda: not segment.exists())
        host.start(join=voter.address, options=[*CALM.split(), "-nonvoter"])
        host.hear("is installed")
        voter.hear("to free space for -o keep_free")
        snapshots = pathlib.Path(voter.data, "snapshots")
        assert not happens(lambda: any(snapshots.iterdir()), patience_s=2), voter.lines


@on_each_kind()
def test_df_shows_what_is_accepted(cluster, kind):
    node = cluster.add()
    with small_disks(cluster, [node], *with_free(400, kind)) as (disk,):
        node.start(options=[*CALM.split(), "-o", "keep_free=200M"])
        node.write("large", "x" * 20 * MIB)
        assert 32 * MIB < shutil.disk_usage(node.mount).free < (free_mib(node) - 100) * MIB
        disk.fill(50)
        assert shutil.disk_usage(node.mount).free == 0
        fails_with(errno.ENOSPC, node.write, "new", "x")


@on_each_kind()
@pytest.mark.real_deadlines
@pytest.mark.parametrize("is_new", [True, False])
def test_two_copies_suffice_to_install_a_snapshot(cluster, is_new, kind):
    options = [*CALM.split(), "-o", "snapshot=20,history=off"]
    cluster.start(1, options)
    voter, host = cluster.nodes[0], cluster.add()
    with small_disks(cluster, [host], *with_free(400, kind)), ThreadPoolExecutor() as pool:
        options += ["-nonvoter", "-o", "keep_free=100M"]
        if not is_new:
            host.start(join=voter.address, options=options)
            ctl(host, "wait")
            host.stop()
        segment = first_segment(voter)
        voter.write("large", "x" * 90 * MIB)
        for k in range(300):
            voter.write("key", str(k))
        ctl(voter, "snapshot")
        eventually("a cut log", lambda: not segment.exists())
        least, start = free_mib(host), pool.submit(host.start, voter.address, options)
        while not start.done() or host.status()["applied_index"] != voter.status()["applied_index"]:
            least = min(least, free_mib(host))
            time.sleep(0.005)
        start.result()
        host.hear("is installed")
        assert host.read("key") == "299" and min(least, free_mib(host)) >= 100
