# SPDX-License-Identifier: MIT
"""Three nodes run git, a Maildir and counters in one volume, beside temporary files.

RAFTFS_GIT names a git of 2.47 or later, which the job `reftables` fetches.
"""
import concurrent.futures
import os
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import ctl_ok
from lingering import Programs
from name_races import check_counter, check_jobs, temporary_files
from transactions import commit

pytestmark = pytest.mark.release

GIT = os.environ.get("RAFTFS_GIT", "git")
BRANCHES, MAILS, INCREMENTS = 20, 100, 12


def git(directory, *args):
    settings = "user.name=test", "user.email=test@example.org", f"reftable.lockTimeout={1000 * PATIENCE_S}"
    done = subprocess.run([GIT, "-C", directory, *(word for s in settings for word in ("-c", s)), *args],
                          capture_output=True, text=True, timeout=2 * PATIENCE_S)
    assert done.returncode == 0 and "Stale" not in done.stderr, done
    return done.stdout.split()


def make_branches(node):
    names = [f"{node.name}-{number}" for number in range(BRANCHES)]
    for name in names:
        git(node.path("v/repo"), "branch", name)
    return names


@pytest.mark.parametrize("cached", ["yes", "no"])
def test_nothing_is_lost_or_doubled(cluster, cached):
    cluster.start(3, ["-o", f"timeout={PATIENCE_S}"])
    nodes, leader, programs = cluster.nodes, cluster.leader(), Programs()
    leader.wait_level()
    ctl_ok(leader, "volume", "create", "v", f"--cached={cached}")
    commit(leader.mount, *(f"mkdir v/{name}" for name in ("repo", "new", "cur", "excl", "mkdir")),
           *(f"put v/new/{mail} x" for mail in range(MAILS)))
    git(leader.path("v/repo"), "init", "-b", "main", "--template=", "--ref-format=reftable")
    git(leader.path("v/repo"), "commit", "--allow-empty", "-m", "first")
    readers = [node.path("v") for node in nodes] * 2
    try:
        with (temporary_files(programs, [node.path(key) for node in nodes for key in ("v", "v/excl")]),
              concurrent.futures.ThreadPoolExecutor(6) as pool):
            branches = [pool.submit(make_branches, node) for node in nodes]
            others = [pool.submit(check_counter, programs, nodes, f"v/{lock}", lock, INCREMENTS)
                      for lock in ("excl", "mkdir")]
            others.append(pool.submit(check_jobs, programs, readers, MAILS, "new/%d", "cur/%d"))
            made = {"main"}.union(*(names.result() for names in branches))
            for other in others:
                other.result()
    finally:
        programs.close(nodes)
    assert set(git(leader.path("v/repo"), "branch", "--format=%(refname:short)")) == made
