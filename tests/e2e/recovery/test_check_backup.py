# SPDX-License-Identifier: MIT
"""raftfs --check-backup. test_scrub.py has a backup whose rows are wrong, test_stored.py older ones."""
import os
import shutil
import subprocess
import time
from datetime import datetime

import pytest

from cluster import RAFTFS, run
from commands import CTL, SOURCE, ctl, fails
from corruption import change_database, flip

PAGE = 4096


def test_every_page_is_checked_and_nothing_is_written(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value " * 2000)
    os.mkdir(f"{top}/backups")
    backup = f"{top}/backups/backup.db"
    ctl(node, "backup", backup)
    check = [RAFTFS, "--check-backup", backup]
    before = os.stat(backup).st_mtime_ns, os.stat(f"{top}/backups").st_mtime_ns
    fails(check, 0, "is sound")
    assert (os.stat(backup).st_mtime_ns, os.stat(f"{top}/backups").st_mtime_ns) == before

    os.utime(backup, (0, 0))  # a copy has another time
    said = subprocess.run(check, capture_output=True, text=True).stderr
    changed = datetime.fromisoformat(said.split("its last change was at ")[1].split()[0]).timestamp()
    assert int(os.stat(node.path("key")).st_ctime) <= changed <= time.time()
    assert f"of cluster {node.status()['cluster']}" in said

    size = os.path.getsize(backup)
    for offset in range(PAGE // 2, size, PAGE):
        flip(backup, offset)
        r = subprocess.run(check, capture_output=True, text=True)
        assert r.returncode == 1 and "it is corrupt" in r.stderr, (offset, r)
        flip(backup, offset)
    for size in size - 1, size - PAGE, PAGE, 30, 5, 0:
        os.truncate(backup, size)
        fails(check, 1, "it is cut short" if size else "it is empty")

    fails([RAFTFS, "--check-backup", f"{top}/absent"], 1, "No such file")
    fails([RAFTFS, "--check-backup", top], 1, "it is a directory")
    fails([*check, backup], 2, "takes one file")
    fails([*check, "--check-backup", backup], 2, "takes one file")
    os.mkfifo(f"{top}/pipe")
    fails([RAFTFS, "--check-backup", f"{top}/pipe"], 1, "it is a pipe")


def test_a_name_means_that_file(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value")
    ctl(node, "backup", f"{top}/good.db")
    for name in "file:good.db", ":memory:":
        shutil.copy(f"{top}/good.db", f"{top}/{name}")
        check = [os.path.abspath(RAFTFS), "--check-backup", name]
        assert subprocess.run(check, cwd=top).returncode == 0
        ctl(node, "restore", name, "key", cwd=top)
        flip(f"{top}/{name}", 3 * PAGE + 100)
        assert subprocess.run(check, cwd=top).returncode == 1
        ctl(node, "restore", name, "key", cwd=top, status=1)


def test_a_backup_brings_no_sql_of_its_own(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "value")
    backup = f"{top}/backup.db"
    endless = "WITH RECURSIVE r(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM r) SELECT max(x) FROM r"
    for sql in ["CREATE TRIGGER t AFTER UPDATE ON meta BEGIN DELETE FROM dentry; END",
                f"ALTER TABLE meta RENAME TO m; CREATE VIEW meta AS SELECT * FROM m WHERE ({endless})",
                f"DROP VIEW state; CREATE VIEW state AS {endless}",
                "CREATE UNIQUE INDEX i ON inode(abs(ino))",
                "CREATE INDEX i ON inode(abs(ino)); PRAGMA writable_schema=ON;"
                "UPDATE sqlite_schema SET tbl_name = 'inode' || char(0) || 'x' WHERE name = 'i'",
                "DROP TABLE tick; CREATE TABLE Tick(log_index, elapsed AS (1))"]:
        ctl(node, "backup", backup)
        change_database(backup, sql)
        fails([RAFTFS, "--check-backup", backup], 1, "does not write")
        fails([RAFTFS, "--restore", backup, "-id", "new", "-data", f"{top}/new"], 1, "does not write")
        assert "does not write" in ctl(node, "restore", backup, "key", status=1).stderr

    ctl(node, "backup", backup)
    change_database(backup, "CREATE TABLE of_a_later_release(a); CREATE INDEX i ON of_a_later_release(a)")
    fails([RAFTFS, "--check-backup", backup], 0, "is sound")


@pytest.mark.long
def test_its_cluster_is_compared_with_a_members(cluster, top):
    cluster.start(1)
    (one,) = cluster.nodes
    backup, other = f"{top}/backup.db", cluster.add()
    ctl(one, "backup", backup)
    other.start()
    other.wait_level()
    for data, said in [(one.data, "of the same cluster"), (top, "is unknown"),
                       (other.data, f"another cluster than {other.data}, which belongs to "
                                    f"{other.status()['cluster']}")]:
        fails([RAFTFS, "--check-backup", backup, "-data", data], 0, "is sound", said, lines=2)


@pytest.mark.long
def test_the_script_deletes_only_its_own_clusters_backups(cluster, top):
    def keep(source, data=b""):
        path = f"{os.path.dirname(RAFTFS)}:{os.path.dirname(CTL)}:{os.environ['PATH']}"
        return subprocess.run([f"{SOURCE}/examples/backup.sh", source, f"{top}/backups", "1"], input=data,
                              env={**os.environ, "PATH": path}, stdout=subprocess.PIPE)

    os.mkdir(f"{top}/backups")
    kept = {"raftfs-20000101T000000Z.db"}  # by 0.6.0, of any cluster
    for piped in False, True:
        node = cluster.add()
        node.start()
        node.write("key", "value")
        for name in *kept, f"raftfs-20000102T000000Z-{node.status()['cluster']}.db":
            run("touch", f"{top}/backups/{name}")
        os.mkdir(f"{top}/backups/.unchecked.killed")
        os.utime(f"{top}/backups/.unchecked.killed", (0, 0))
        data = subprocess.check_output([CTL, "-m", node.mount, "backup", "-"])
        done = keep("-", data) if piped else keep(node.mount)
        kept.add(os.path.basename(done.stdout.decode().strip()))
        assert done.returncode == 0 and set(os.listdir(f"{top}/backups")) == kept
    for cut in b"", data[:-PAGE]:
        assert keep("-", cut).returncode == 1 and set(os.listdir(f"{top}/backups")) == kept
    assert len(kept) == 3


def test_the_script_refuses_backups_in_the_mount(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    path = f"{os.path.dirname(RAFTFS)}:{os.path.dirname(CTL)}:{os.environ['PATH']}"
    for directory, refused in (f"{top}/backups", False), (node.path("backups"), True):
        r = subprocess.run([f"{SOURCE}/examples/backup.sh", node.mount, directory, "1"], text=True,
                           env={**os.environ, "PATH": path}, capture_output=True)
        assert r.returncode == refused and ("is in the mount" in r.stderr) == refused, r
        assert len(os.listdir(directory)) == (0 if refused else 1)
