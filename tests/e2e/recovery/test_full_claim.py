# SPDX-License-Identifier: MIT
"""The chart's backup job makes room on a full claim, and loses no backup in vain."""
import os
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, run
from commands import CTL, SOURCE

pytestmark = pytest.mark.long

MIB = 1 << 20
OTHER = "raftfs-19990101T000000Z-0123456789abcdef.db"
PATH = f"{os.path.dirname(RAFTFS)}:{os.path.dirname(CTL)}:{os.environ['PATH']}"


class Claim:
    """It has 16 MiB, and the next backup needs a little over 3."""

    def __init__(self, node, path):
        self.node, self.path = node, path
        self.cluster = node.status()["cluster"]

    def fill(self, *sizes):
        """With backups of so many MiB, the oldest first, and another cluster's for the rest."""
        for name in self.names():
            os.unlink(f"{self.path}/{name}")
        names = [f"raftfs-200001{10 + k}T000000Z-{self.cluster}.db" for k in range(len(sizes))]
        for name, mib in zip([OTHER, *names], [16 - sum(sizes), *sizes]):
            run("fallocate", "-l", str(mib * MIB), f"{self.path}/{name}")
        return [OTHER, *names]

    def names(self):
        return sorted(os.listdir(self.path))

    def run(self, shell, script, *more, first=""):
        return subprocess.run([shell, f"{SOURCE}/{script}", self.node.mount, self.path, *more], text=True,
                              env={**os.environ, "PATH": first + PATH}, capture_output=True,
                              timeout=2 * PATIENCE_S)

    def make_room(self, first=""):
        return self.run("sh", "packaging/chart/scripts/make-room.sh", first=first)


@pytest.fixture
def claim(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    with open(node.path("data"), "wb") as f:
        f.write(os.urandom(3 * MIB))
    os.mkdir(f"{top}/claim")
    run("mount", "-t", "tmpfs", "-o", "size=16M", "tmpfs", f"{top}/claim")
    yield Claim(node, f"{top}/claim")
    run("umount", f"{top}/claim")


def test_the_oldest_make_room(claim):
    other, *own = claim.fill(2, 2, 2, 2, 2)
    assert claim.run("bash", "examples/backup.sh", "14").returncode == 1
    for deletes in True, False:
        r = claim.make_room()
        assert r.returncode == 0 and (own[1] in r.stderr) == deletes, r
        assert claim.names() == [other, *own[2:]]
    assert claim.run("bash", "examples/backup.sh", "14").returncode == 0


def test_what_a_killed_job_has_left_goes_first(claim):
    other, *own = claim.fill(2, 2, 2, 2)
    os.mkdir(f"{claim.path}/.unchecked.killed")
    os.rename(f"{claim.path}/{other}", f"{claim.path}/.unchecked.killed/backup.db")
    os.utime(f"{claim.path}/.unchecked.killed", (0, 0))
    assert claim.make_room().returncode == 0 and claim.names() == own


def test_none_is_deleted_in_vain(claim):
    for sizes in (4, 4), (1, 1, 4, 4):
        names = claim.fill(*sizes)
        assert claim.make_room().returncode == 0 and claim.names() == names
    names = claim.fill(4, 4, 4)
    os.link(f"{claim.path}/{names[1]}", f"{claim.path}/yearly")
    assert "None is deleted" in claim.make_room().stderr and claim.names() == [*names, "yearly"]


def test_none_is_deleted_for_a_corrupt_backup(claim, top):
    """The script takes its own snapshot, which is damaged just before its check."""
    names = claim.fill(4, 4, 4)
    os.mkdir(f"{top}/damaging")
    with open(f"{top}/damaging/raftfs", "w") as f:
        f.write(f'#!/bin/sh\nprintf damage | dd of="$2" bs=1 seek={MIB} conv=notrunc status=none\n'
                f'exec "{RAFTFS}" "$@"\n')
    os.chmod(f"{top}/damaging/raftfs", 0o755)
    r = claim.make_room(f"{top}/damaging:")
    assert r.returncode == 1 and "corrupt" in r.stderr and claim.names() == names, r


def test_none_is_deleted_without_a_quorum(claim, cluster, top):
    second = cluster.add()
    second.start(join=claim.node.address)
    cluster.wait_whole()
    second.kill()
    claim.node.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    os.mkdir(f"{top}/impatient")
    with open(f"{top}/impatient/raftfsctl", "w") as f:
        f.write(f'#!/bin/bash\nexec "{CTL}" "${{@/#60/1}}"\n')  # -t 60
    os.chmod(f"{top}/impatient/raftfsctl", 0o755)
    names = claim.fill(4, 4, 4)
    assert claim.make_room(f"{top}/impatient:").returncode == 4 and claim.names() == names
