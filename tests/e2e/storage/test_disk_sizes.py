# SPDX-License-Identifier: MIT
"""A larger disk never does worse: a snapshot that only just fits does not stop a member."""
import errno
import fcntl
import os
import pathlib

import pytest

from commands import ctl, ctl_json
from disks import KINDS, MIB, first_segment, scatter, small_disks
from rereads import CALM
from restarts import restart
from waiting import eventually, happens

pytestmark = pytest.mark.long

OPTIONS = [*CALM.split(), "-o", "snapshot=20,history=off"]
NO_SPACE = "no space for a snapshot on "
GAVE_UP = "to free space for changes"

# A tree, and the disks from which on a member can join and follow with it, and make a backup.
# XFS needs 300 MiB, and each file system keeps a different part for itself.
SIZES_MIB = {"tmpfs": (80, 200, 280), "ext4": (80, 250, 360), "xfs": (100, 320, 420),
             "btrfs": (100, 360, 480)}
STEP_MIB = 10


def snapshots(node):
    return list(pathlib.Path(node.data, "snapshots").glob("*.db"))


def overwrite(node, mib):
    """The log grows, and the tree does not."""
    for k in range(mib):
        with open(node.path(f"file{k % 4}"), "wb") as f:
            f.write(os.urandom(MIB))


def start_with_tree(voter, mib):
    """A new member will need its snapshot."""
    voter.start(options=OPTIONS)
    segment = first_segment(voter)
    for k in range(mib + 40):
        with open(voter.path(f"file{k}"), "wb") as f:
            f.write(os.urandom(MIB if k < mib else 1))
    ctl(voter, "snapshot")
    eventually("a cut log", lambda: not segment.exists())


def join(member, voter):
    member.start(join=voter.address, options=[*OPTIONS, "-nonvoter"])
    member.hear("is installed")
    ctl(member, "wait")


def check_follows(member, voter, mib):
    overwrite(voter, mib)
    voter.write("key", value := os.urandom(8).hex())
    index = int(voter.status()["applied_index"])
    member.wait("following", lambda s: int(s["applied_index"]) >= index)
    assert member.read("key") == value


def sweep():
    for kind in KINDS:
        _, least_mib, backup_mib = SIZES_MIB[kind]
        step_mib = STEP_MIB if kind == "tmpfs" else 2 * STEP_MIB
        for mib in range(least_mib, backup_mib + 3 * step_mib, step_mib):
            yield pytest.param(kind, mib, id=f"{kind}-{mib}")


@pytest.mark.repeats("tmpfs-200", "tmpfs-230", "btrfs-500")
@pytest.mark.parametrize("kind, mib", sweep())
def test_joining_following_and_a_backup(cluster, kind, mib):
    """A backup that is tried on too small a disk may fail, but then `health:` has said so."""
    tree_mib, _, backup_mib = SIZES_MIB[kind]
    voter, member = cluster.add(), cluster.add()
    with small_disks(cluster, [member], mib, kind) as (disk,):
        start_with_tree(voter, tree_mib)
        join(member, voter)
        check_follows(member, voter, 40)
        disk.sync()
        health = member.wait("a lasting state", lambda s: s["health"].startswith(("ok", NO_SPACE)))["health"]
        backup = ctl(member, "backup", os.devnull, status=None)
        print(f"{health}; backup: {backup.returncode}")
        if backup.returncode != 0:
            assert mib < backup_mib and health.startswith(NO_SPACE), backup.stderr
        check_follows(member, voter, 40)


def fill_beside_a_snapshot(node, disk, mib):
    """Returns that snapshot's name. The log's next segment will not fit."""
    scatter(node.path("large"), mib * MIB)
    name = ctl_json(node, "snapshot")["time"]
    disk.fill()
    return name


def write_until_full(node):
    with pytest.raises(OSError, match="No space"):
        overwrite(node, 64)


def accepts_changes(node):
    try:
        node.write("key", "value")
    except OSError as error:
        assert error.errno == errno.ENOSPC
        return False
    return True


@pytest.mark.repeats
@pytest.mark.parametrize("user", ["reader", "backup"])
def test_a_full_node_keeps_its_last_snapshot_while_it_is_in_use(cluster, user):
    node = cluster.add()
    with small_disks(cluster, [node], 240) as (disk,):
        node.start(options=[*CALM.split(), "-o", "history=off"])
        name = fill_beside_a_snapshot(node, disk, 48)
        path = node.path(f".raft/snapshots/{name}/large") if user == "reader" else snapshots(node)[0]
        with open(path) as f:
            if user == "backup":
                fcntl.flock(f, fcntl.LOCK_SH)
            write_until_full(node)
            assert not happens(lambda: not snapshots(node), patience_s=4)
        node.hear(GAVE_UP)
        eventually("a write", lambda: accepts_changes(node), pause_s=0.05)


def test_a_full_node_keeps_a_snapshot_that_is_too_small_to_help(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], 240) as (disk,):
        node.start(options=[*CALM.split(), "-o", "history=off"])
        fill_beside_a_snapshot(node, disk, 2)
        write_until_full(node)
        assert not happens(lambda: not snapshots(node), patience_s=4)


def test_the_last_snapshot_returns_only_when_it_fits(cluster):
    """There is space to take it, but it would then fill the disk again. Also after a restart."""
    voter, member = cluster.add(), cluster.add()
    with small_disks(cluster, [member], 400) as (disk,):
        start_with_tree(voter, 24)
        join(member, voter)
        disk.fill(20)
        check_follows(member, voter, 24)
        member.hear(GAVE_UP)
        os.truncate(f"{disk.path}/filler", os.path.getsize(f"{disk.path}/filler") - 24 * MIB)
        for _ in range(2):
            check_follows(member, voter, 32)
            assert not snapshots(member)
            restart(member)
        disk.make_room()
        eventually("a snapshot", lambda: voter.write("key", "later") or snapshots(member), pause_s=0.05)
