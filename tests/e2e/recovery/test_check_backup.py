# SPDX-License-Identifier: MIT
"""raftfs --check-backup. test_scrub.py has a backup whose rows are wrong, test_stored.py older ones."""
import os
import subprocess

from cluster import RAFTFS, run
from commands import CTL, fails
from corruption import flip

PAGE = 4096


def test_every_page_is_checked_and_nothing_is_written(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value " * 2000)
    os.mkdir(f"{top}/backups")
    backup = f"{top}/backups/backup.db"
    run(CTL, "-m", node.mount, "backup", backup)
    check = [RAFTFS, "--check-backup", backup]
    before = os.stat(backup).st_mtime_ns, os.stat(f"{top}/backups").st_mtime_ns
    fails(check, 0, "is sound")
    assert (os.stat(backup).st_mtime_ns, os.stat(f"{top}/backups").st_mtime_ns) == before

    size = os.path.getsize(backup)
    for offset in range(PAGE // 2, size, PAGE):
        flip(backup, offset)
        r = subprocess.run(check, capture_output=True, text=True)
        assert r.returncode == 1 and "it is corrupt" in r.stderr, (offset, r)
        flip(backup, offset)
    for size in size - 1, size - PAGE, 0:
        os.truncate(backup, size)
        assert subprocess.run(check, capture_output=True).returncode == 1, size

    fails([RAFTFS, "--check-backup", f"{top}/absent"], 1, "No such file")
    fails([RAFTFS, "--check-backup", top], 1, "it is a directory")
    fails([*check, backup], 2, "takes one file")
    fails([*check, "--check-backup", backup], 2, "takes one file")
    os.mkfifo(f"{top}/pipe")
    fails([RAFTFS, "--check-backup", f"{top}/pipe"], 1, "it is a pipe")
