# SPDX-License-Identifier: MIT
"""While `health:` says ok, a member has the space for a snapshot: members can join, and backups succeed."""
import contextlib
import errno
import itertools
import os
import shutil
import sqlite3
import subprocess

import pytest

from commands import CTL, ctl, ctl_json
from disks import MIB, MKFS_OPTIONS, SmallDisk, first_segment, on_each_kind, scatter, small_disks, with_free
from rereads import CALM
from waiting import eventually

NO_SPACE = "no space for a snapshot on "


def health(node):
    """A history that has shrunk is reported for 15 minutes, and hides nothing worse."""
    line = node.status()["health"]
    return "ok" if line.startswith("history shrunk") else line


def settled_health(node):
    """Under load, a node may say for a moment that another is catching up."""
    return eventually("a lasting state", lambda: health(node),
                      lambda line: line == "ok" or line.startswith((NO_SPACE, "disk low", "disk full")))


def write(node, name, mib):
    """False if it is refused for lack of space."""
    try:
        with open(node.path(name), "wb") as f:
            for _ in range(mib):
                f.write(os.urandom(MIB))
    except OSError as error:
        assert error.errno == errno.ENOSPC
        return False
    return True


def join_and_leave(cluster, voter, options, mib, kind, name):
    new = cluster.add(name)
    with contextlib.closing(SmallDisk(new, mib, kind)):
        new.start(join=voter.address, options=[*options, "-nonvoter"])
        ctl(new, "wait")
        assert new.read("step") == voter.read("step")
        new.stop()
    ctl(voter, "members", "remove", name)
    cluster.nodes.remove(new)


def grow(cluster, voters, mib, kind, step_mib, options):
    """Returns the size at which `health:` objects, or a write is refused."""
    nodes = [cluster.add() for _ in range(voters)]
    options = [*CALM.split(), *options]
    with small_disks(cluster, nodes, mib, kind):
        cluster.start_all(options)
        for step in itertools.count():
            node = nodes[step % voters]
            was_accepted = write(node, f"file{step}", step_mib) and all(
                write(node, "busy", 1) for _ in range(step_mib))
            verdict = settled_health(node)
            if verdict != "ok" or not was_accepted:
                break
            ctl(node, "backup", f"{cluster.top}/backup")
            node.write("step", str(step))  # so the new member may need another snapshot
            join_and_leave(cluster, node, options, mib, kind, f"new{step}")
        print(f"at {(step + 1) * step_mib} MiB: {verdict}; writes accepted: {was_accepted}")
        for name in os.listdir(node.mount):
            os.unlink(node.path(name))
        for node in nodes:
            eventually("a write", lambda: write(node, "again", 1))
            eventually("health", lambda: health(node) == "ok")
        return (step + 1) * step_mib


@pytest.mark.release
@pytest.mark.parametrize("kind", MKFS_OPTIONS)
@pytest.mark.parametrize("keep_free, least_mib", [("off", 80), ("20%", 80), ("40%", 64)])
def test_a_tree_grows_on_three_disks_of_400_mib(cluster, keep_free, least_mib, kind):
    assert grow(cluster, 3, 400, kind, 16, ["-o", f"keep_free={keep_free}"]) >= least_mib


@pytest.mark.long
def test_a_tree_grows_on_a_small_disk(cluster):
    assert grow(cluster, 1, 200, "tmpfs", 16, ["-o", "history=off"]) >= 32


@pytest.mark.long
@on_each_kind()
def test_all_members_and_a_joiner_name_the_voter_without_space(cluster, kind):
    voter, host, new = (cluster.add() for _ in range(3))
    options = [*CALM.split(), "-o", "history=off"]
    with small_disks(cluster, [voter], *with_free(320, kind)) as (disk,):
        voter.start(options=options)
        host.start(join=voter.address, options=[*options, "-nonvoter"])
        ctl(host, "wait")
        segment = first_segment(voter)
        assert write(host, "large", 72)
        disk.fill(30)
        eventually("a cut log", lambda: not segment.exists())
        for node in voter, host:
            node.wait("the warning", lambda s: s["health"].startswith(NO_SPACE + voter.name))
            ctl(node, "wait")
            assert node.status()["timing_out"] == "-"
        new.spawn(join=voter.address, options=[*options, "-nonvoter"])
        eventually("its mount", lambda: os.path.exists(new.path(".status")))
        new.wait("the cause", lambda s: "the leader lacks the disk space" in s["health"])
        disk.make_room()
        for node in cluster.nodes:
            node.wait("health", lambda s: s["health"] == "ok")
        assert shutil.disk_usage(new.mount).used >= 72 * MIB


@pytest.mark.long
def test_a_member_without_a_vote_reports_its_own_lack_of_space(cluster):
    voter, host = cluster.add(), cluster.add()
    options = [*CALM.split(), "-o", "history=off"]
    with small_disks(cluster, [host], 320) as (disk,):
        voter.start(options=options)
        host.start(join=voter.address, options=[*options, "-nonvoter"])
        scatter(host.path("large"), 64 * MIB)
        disk.fill(40)
        warning = f"{NO_SPACE}{host.name}: backups there can fail."
        host.wait("the warning", lambda s: s["health"].startswith(warning))
        assert "No space" in ctl(host, "backup", os.devnull, status=1).stderr
        ctl(host, "wait")
        assert host.status()["timing_out"] == "-" and voter.status()["health"] == "ok"
        disk.make_room()
        host.wait("health", lambda s: s["health"] == "ok")
        ctl(host, "backup", os.devnull)


@contextlib.contextmanager
def backup(node, path):
    with subprocess.Popen([CTL, "-m", node.mount, "backup", path], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.long
@on_each_kind()
def test_backups_wait_for_each_other_where_only_one_snapshot_fits(cluster, kind):
    node = cluster.add()
    with small_disks(cluster, [node], *with_free(400, kind)) as (disk,), contextlib.ExitStack() as stack:
        node.start(options=[*CALM.split(), "-o", "history=off"])
        scatter(node.path("large"), 96 * MIB)
        slow = stack.enter_context(backup(node, "-"))
        assert slow.stdout.read(1)
        disk.fill(56)
        node.write("key", "later")
        paths = [f"{cluster.top}/backup{i}" for i in range(3)]
        waiting = [stack.enter_context(backup(node, path)) for path in paths]
        for process in waiting:
            assert b"waiting until a backup" in process.stderr.readline()
        slow.stdout.read()
        for process in slow, *waiting:
            assert process.wait() == 0, process.stderr.read()
        for path in paths:
            with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as db:
                assert db.execute("SELECT 1 FROM dentry WHERE CAST(name AS TEXT) = 'key'").fetchall()


@pytest.mark.long
@on_each_kind()
def test_a_snapshot_with_an_open_file_is_not_deleted_in_vain(cluster, kind):
    node = cluster.add()
    with small_disks(cluster, [node], *with_free(400, kind)) as (disk,):
        node.start(options=[*CALM.split(), "-o", "history=off"])
        node.write("key", "old")
        scatter(node.path("large"), 96 * MIB)
        snapshot = f".raft/snapshots/{ctl_json(node, 'snapshot')['time']}"
        with open(node.path(f"{snapshot}/large"), "rb"):
            disk.fill(56)
            node.write("key", "new")
            node.wait("the warning", lambda s: s["health"].startswith(NO_SPACE))
            assert "open in .raft/snapshots" in ctl(node, "snapshot", status=1).stderr
            assert node.read(f"{snapshot}/key") == "old"
        node.wait("health", lambda s: s["health"] == "ok")
        ctl(node, "snapshot")


@pytest.mark.release
def test_a_new_member_installs_a_tree_above_1_gib_in_twice_its_size(cluster):
    """SQLite never writes the page at 1 GiB."""
    options = [*CALM.split(), "-o", "history=off"]
    cluster.start(1, options)
    voter, new = cluster.nodes[0], cluster.add()
    segment = first_segment(voter)
    assert write(voter, "large", 1050)
    ctl(voter, "snapshot")
    eventually("a cut log", lambda: not segment.exists())
    with small_disks(cluster, [new], 2500, "ext4"):
        new.start(join=voter.address, options=[*options, "-nonvoter"])
        eventually("the installation", lambda: any("is installed" in line for line in new.lines),
                   patience_s=600, pause_s=0.1)
        assert not any("to free space" in line for line in new.lines)
        new.write("key", "value")
        new.kill()
        new.restart()
        ctl(new, "wait")
        ctl(new, "verify", "--deep")
        assert new.read("key") == "value"
