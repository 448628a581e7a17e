# SPDX-License-Identifier: MIT
"""raftfsctl restore."""
import contextlib
import fcntl
import glob
import itertools
import os
import random
import re
import shutil
import signal
import sqlite3
import stat
import subprocess

import pytest

import stored
from cluster import PATIENCE_S
from commands import CTL, as_user, ctl, ctl_json
from disks import MIB, small_disks
from fleets import volumes
from histories import on_a_terminal
from random_trees import change, describe, paths, rsync_differences
from released import LEVELS
from restarts import children, proc_text
from restores import back_up, is_killed_at, refused, restore, shell
from snapshots import newest
from transactions import commit
from waiting import eventually


def commits(node):
    return int(node.status()["commit_index"])


def put_files(node, folder, count):
    for first in range(0, count, 250):
        commit(node.mount, f"mkdirs {folder}/{first}", *(
            line for i in range(first, min(first + 250, count)) for key in [f"{folder}/{first}/{i}"]
            for line in (f"put {key} value {i}", f"chown {key} {i % 7}:{i % 5}", f"mtime {key} {i}.5")))


# ---- What is restored ----

def regular_files(tree):
    """Their contents. Some attributes are set later."""
    return {name: look[5] for name, look in tree.items() if stat.S_ISREG(int(look[0], 8))}


def kill_at_random(rng, node, backup, saved):
    """Until a run completes. After each kill, each name of a regular file is the old or the new one."""
    app, step = node.path("app"), 0
    changed = describe(app)
    old, new = regular_files(changed), regular_files(saved)
    while is_killed_at(step := step + rng.randrange(1, 20), node, backup, "app"):
        tree = describe(app)
        found = regular_files(tree)
        for name in old.keys() | new.keys():
            assert found.get(name) in (old.get(name), new.get(name)), (step, name)
            assert name in tree or name not in changed or name not in saved, (step, name)


def check_random_tree(cluster, top, seed, steps, in_volume=False, kills=True):
    """A volume is a cached one, and is restored by a follower."""
    cluster.start(2 if in_volume else 1)
    node = cluster.nodes[-1]
    node.wait_level()
    rng, app, outside = random.Random(seed), node.path("app"), node.path("outside")
    shell(node, "mkdir -p app outside/dir; echo 1 >outside/a; echo 2 >outside/dir/a; ln -s a outside/link")
    if in_volume:
        ctl(node, "volume", "create", "app", "--cached")
    linked = [] if in_volume else paths(outside)
    change(rng, app, steps, linked)
    backup, saved = back_up(node, top), describe(app)
    then = node.path(f".raft/snapshots/{newest(node)['time']}/app")
    for count in steps // 10, steps:
        change(rng, app, count, linked)
        others, changed, inode = describe(outside), describe(app), os.stat(app).st_ino
        planned = restore(node, backup, "app", "--dry-run")
        assert describe(app) == changed
        assert restore(node, backup, "app") == planned
        assert describe(app) == saved and rsync_differences(then, app) == b""
        assert describe(outside) == others and os.stat(app).st_ino == inode
        assert restore(node, backup, "app") == []
    if kills:
        change(rng, app, steps // 2, linked)
        others = describe(outside)
        kill_at_random(rng, node, backup, saved)
        assert describe(app) == saved and describe(outside) == others
    restore(node, "now", "deep/copy", "--from", "app")
    assert describe(node.path("deep/copy")) == describe(app) == saved


@pytest.mark.parametrize("kills", [False, True])
def test_a_random_tree_comes_back(cluster, top, kills):
    check_random_tree(cluster, top, 8 + kills, 80, kills=kills)


@pytest.mark.release
@pytest.mark.parametrize("seed", range(100, 124))
def test_more_random_trees(cluster, top, seed):
    check_random_tree(cluster, top, seed, 120, in_volume=seed % 3 == 0)


@pytest.mark.long
def test_hard_links_and_special_files_are_never_missing(one, top):
    shell(one, """mkdir app; cd app; echo old >a; ln a b; ln a c; ln a dir; mkfifo fifo
        echo same >x; ln x y; ln x z; ln x ../outside""")
    backup, saved = back_up(one, top), describe(one.path("app"))
    for step in itertools.count(1):
        shell(one, """cd app; echo new >a; rm dir fifo c y; mkdir dir; echo new >fifo
            ln x c; echo new >y""")  # linking y to x changes what c is, before its turn
        was_killed = is_killed_at(step, one, backup, "app")
        assert all(os.path.lexists(one.path(f"app/{name.decode()}")) for name in saved), step
        restore(one, backup, "app")
        assert describe(one.path("app")) == saved
        if not was_killed:
            break


@pytest.mark.long
def test_a_killed_restore_of_one_special_file_is_completed(one, top):
    shell(one, "mkfifo fifo")
    backup = back_up(one, top)
    for step in itertools.count(1):
        shell(one, "rm fifo; echo new >fifo")
        was_killed = is_killed_at(step, one, backup, "fifo")
        restore(one, backup, "fifo")
        assert os.listdir(one.mount) == ["fifo"] and stat.S_ISFIFO(os.lstat(one.path("fifo")).st_mode)
        if not was_killed:
            break


def test_a_hard_link_is_deleted_first_only_if_that_is_said(one, top):
    ctl(one, "volume", "create", "v", "--files", "2")
    shell(one, "echo old >v/a; ln v/a v/b")
    backup, saved = back_up(one, top), describe(one.path("v"))
    one.write("v/a", "new")
    assert "deleting comes first" in ctl(one, "restore", "--yes", backup, "v").stderr
    assert describe(one.path("v")) == saved


def test_a_database_loses_its_later_journal_and_no_link_is_followed(one, top):
    def add(rows):
        db = sqlite3.connect(one.path("app/db"))
        db.executescript("pragma journal_mode=wal; create table if not exists t(a)")
        with db:
            db.executemany("insert into t values (?)", [("x" * 500,)] * rows)
        return db

    shell(one, f"""mkdir -p app/dir {top}/local; echo old | tee app/file app/dir/file
        echo 1 >{top}/local/file""")
    add(10).close()
    backup = back_up(one, top)
    with contextlib.closing(add(100)):
        assert "is locked" in ctl(one, "restore", backup, "app", "--yes", status=1).stderr
        shutil.copy(one.path("app/db-wal"), top)
    shell(one, f"""cp {top}/db-wal app; rm -r app/file app/dir
        ln -s {top}/local/file app; ln -s {top}/local app/dir""")
    refused(one, backup, "app", "--merge", said="app/db-wal would stay beside")
    refused(one, backup, "app/db", said="app/db-wal would stay beside")
    refused(one, backup, "app/dir/file", said="not followed")
    assert "delete app/db-wal" in restore(one, backup, "app")
    with contextlib.closing(sqlite3.connect(one.path("app/db"))) as db:
        assert db.execute("select count(*), * from t, pragma_integrity_check").fetchone()[::2] == (10, "ok")
    assert shell(one, f"cat app/file app/dir/file {top}/local/*") == "old\nold\n1\n"


@pytest.mark.parametrize("mode, journal", [("wal", "db-wal"), ("persist", "db-journal")])
def test_a_database_is_not_restored_without_its_journal(one, mode, journal):
    os.mkdir(one.path("app"))
    with contextlib.closing(sqlite3.connect(one.path("app/db"), isolation_level=None)) as db:
        db.executescript(f"""pragma journal_mode={mode}; pragma cache_size=1; create table t(a);
            begin; insert into t values (zeroblob(200000))""")  # which spills into the files
        said = ctl(one, "restore", "now", "copy", "--from", "app/db", status=1).stderr
        assert f"the source has app/{journal}" in said and not os.path.exists(one.path("copy"))
        restore(one, "now", "forced", "--from", "app/db", "--force")
        db.commit()
        db.executescript("pragma wal_checkpoint(truncate)")
        assert os.path.exists(one.path(f"app/{journal}"))  # but SQLite no longer needs it
        restore(one, "now", "copy", "--from", "app/db")
    with contextlib.closing(sqlite3.connect(one.path("copy"))) as db:
        assert db.execute("select length(a) from t").fetchall() == [(200000,)]


def test_merging_and_missing_parents(one, top):
    shell(one, "mkdir -p hidden/app/sub; chmod 700 hidden; echo old | tee hidden/app/key hidden/other")
    backup = back_up(one, top)
    shell(one, "cd hidden/app; echo new >key; mkdir later; touch later/x sub/y-wal")
    assert restore(one, backup, "hidden/app", "--merge") == [
        "attributes hidden/app/", "update hidden/app/key", "attributes hidden/app/sub/",
        "keep hidden/app/later", "keep hidden/app/sub/y-wal"]
    assert ctl_json(one, "restore", backup, "/hidden/app/", "--merge", "--yes") == {
        "snapshot": None, "dry_run": False, "remaining": 0, "changes": [],
        "kept": [{"key": "hidden/app/later"}, {"key": "hidden/app/sub/y-wal"}]}
    shell(one, "rm hidden/app/key; mkdir -p hidden/app/key/full")
    refused(one, backup, "hidden/app", "--merge", said="a directory that is not empty is in the way")
    shell(one, "rm -r hidden")
    restore(one, backup, one.path("hidden/app/key"))
    assert shell(one, "stat -c %a hidden; find hidden -type f") == "700\nhidden/app/key\n"
    restore(one, backup, "/")
    assert one.read("hidden/other") == "old\n"


def test_live_state_is_left_alone(one, top):
    shell(one, """mkdir -p app/.#sessions app/peers; cd app; touch .#sessions/old gone held short
        setfattr -n user.raftfs.lease gone; setfattr -n user.consul.session -v id held
        echo old >peers/lasting; setfattr -n user.raftfs.lease peers
        setfattr -n user.raftfs.ttl -v 1h short""")
    backup = back_up(one, top)
    shell(one, """cd app; rm .#sessions/old gone held peers/lasting; mkdir later
        touch .#sessions/new peers/new later/taken; setfattr -n user.consul.session -v id later/taken""")
    before = os.stat(one.path("app/short"))
    said = ctl(one, "restore", "--yes", backup, "app").stderr
    assert "ephemeral" in said and "Consul session" in said
    assert sorted(shell(one, "cd app; find -type f").split()) == [
        "./.#sessions/new", "./later/taken", "./peers/lasting", "./peers/new", "./short"]
    assert os.listxattr(one.path("app/peers/lasting")) == []
    after = os.stat(one.path("app/short"))  # any change restarts a TTL
    assert after.st_ctime_ns > before.st_ctime_ns and after.st_mtime_ns == before.st_mtime_ns
    refused(one, backup, "app/gone", said="ephemeral")
    refused(one, backup, "app/.#sessions", said="sessions")


@pytest.mark.release
def test_extremes(one, top):
    """A terabyte of holes, more attributes than a transaction has lines, and many names of one file."""
    shell(one, """mkdir -p app/dir; cd app; touch file
        echo x >sparse; truncate -s 500G sparse; echo y >>sparse""")
    os.truncate(one.path("app/sparse"), 1 << 40)
    for path in "app/dir", "app/file":
        for first in 0, 600:
            commit(one.mount, *(f"setxattr {path} user.{i} v" for i in range(first, first + 600)))
    for i in range(100):
        os.link(one.path("app/file"), one.path(f"app/dir/{i}"))
    backup = back_up(one, top)
    restore(one, backup, "copy", "--from", "app")
    assert restore(one, backup, "copy", "--from", "app") == []
    with open(one.path("copy/sparse"), "r+b", buffering=0) as f:
        assert f.read(2) + os.pread(f.fileno(), 2, 500 << 30) == b"x\ny\n"
        assert os.fstat(f.fileno()).st_size == 1 << 40 and os.fstat(f.fileno()).st_blocks < 1024
        os.pwrite(f.fileno(), b"in a hole", 700 << 30)
    shell(one, "touch -r app/sparse copy/sparse")
    assert restore(one, backup, "copy", "--from", "app") == ["update copy/sparse"]
    assert os.stat(one.path("copy/file")).st_nlink == 101
    for path in "dir", "file":
        assert sorted(os.listxattr(one.path(f"copy/{path}"))) == sorted(os.listxattr(one.path(f"app/{path}")))


@pytest.mark.long
def test_the_backups_of_all_releases(one, top):
    for release in LEVELS:
        data, expected = stored.unpack(release, f"{top}/{release}")
        (backup,) = glob.glob(f"{data}/snapshots/*.db")
        wanted = {path: look for path, look in expected["snapshot"].items()
                  if not any(name in str([path, look]) for name in (".#sessions", "user.consul.session"))}
        inner = expected.get("snapshot volumes", {})
        if inner:
            said = ctl(one, "restore", backup, "new", "--from", "apps", "--dry-run").stderr
            assert "an ordinary directory" in said
        tops = [path for path in wanted if "/" not in path and path != "." and not (inner and path == "apps")]
        for path in *tops, *inner:
            restore(one, backup, f"{release}/{path}", "--from", path)
        found = stored.describe(one.path(release))
        for path in wanted.keys() - {".", "apps"}:
            # Not inode numbers and change times; nor counts of links, which may be outside.
            assert [found[path][i] for i in (1, 2, 3, 6)] + found[path][8:] == [
                wanted[path][i] for i in (1, 2, 3, 6)] + wanted[path][8:], (release, path)


# ---- Sources ----

def test_snapshots_and_a_clone_of_a_volume(one):
    ctl(one, "volume", "create", "live", "--quota", "2M")
    ctl(one, "volume", "create", "clone", "--quota", "1M", "--cached")
    shell(one, "echo first >live/key; touch clone/other")
    settings = volumes(one)["clone"]
    with open(one.path("live/key")) as f:
        fcntl.flock(f, fcntl.LOCK_EX)  # only locks in PATH count
        word, name = restore(one, "now", "clone", "--from", "live")[0].split()
        fcntl.flock(f, fcntl.LOCK_UN)
    assert word == "snapshot" and describe(one.path("clone")) == describe(one.path("live"))
    assert volumes(one)["clone"] | {"bytes": 0} == settings | {"bytes": 0}
    for source in name, one.path(f".raft/snapshots/{name}/"):
        one.write("live/key", "second")
        assert ctl_json(one, "restore", "--yes", source, "live")["snapshot"] == name
        assert one.read("live/key") == "first\n"
    assert "an ordinary directory" in ctl(one, "restore", name, "plain", "--from", "live").stderr
    refused(one, "2001-01-01T00:00:00Z", "live", said="no snapshot 2001")


def test_a_backup_of_another_cluster_is_called_so(one, cluster, top):
    shell(one, "mkdir app")
    backup, other = back_up(one, top), cluster.add()
    assert ctl(one, "restore", backup, "copy", "--from", "app").stderr == ""
    other.start()
    other.wait_level()
    said = f"of another cluster, {one.status()['cluster']}, not of {other.status()['cluster']}"
    assert said in ctl(other, "restore", backup, "app").stderr


def test_paths_that_do_not_mean_what_they_seem_to(one, top):
    shell(one, "mkdir app; echo old >app/key; ln -s app current")
    backup, name = back_up(one, top), newest(one)["time"]
    one.write("app/key", "new")
    refused(one, backup, f"{top}/old", "--from", "app", "--yes", said="outside the mount", status=2)
    refused(one, "", "app", said="SOURCE is empty", status=2)
    refused(one, one.path(f".raft/snapshots/{name}/app"), "app", said="only the snapshot's name")
    refused(one, "now", "copy", "--from", "ap", said="ap does not exist")
    assert newest(one)["time"] == name
    assert "only the link is restored" in ctl(one, "restore", backup, one.path("current/")).stderr
    for path in "/app.old", one.path("tmp/old"):
        restore(one, backup, path, "--from", "/app")
    assert shell(one, "cat app/key app.old/key tmp/old/key") == "newold\nold\n"


def test_refusals(one, top):
    shell(one, "mkdir -p app/sub apps/web other; echo old >app/key; echo file >file")
    ctl(one, "volume", "create", "apps/web")
    backup = back_up(one, top)
    shell(one, f"""echo new >app/key; touch app/later; ln app/key other/alias; cp {backup} app/sub
        head -c 20000 {backup} >{top}/cut.db; gzip <{backup} >{top}/backup.gz""")
    for args, said in [
        ("missing", "the source has no missing"), ("file/x", "has no file/x"),
        ("app --from file", "it is a directory"),
        ("app --yes", "itself in the path"), (".status --from file", "special file"),
    ]:
        refused(one, one.path("app/sub/backup.db") if "--yes" in args else backup, *args.split(), said=said)
    with contextlib.closing(sqlite3.connect(f"{top}/other.db")) as db:
        db.execute("create table t(a)")
    for source, said in [("cut.db", "cut short"), ("backup.gz", "decompress"), ("none", "No such file"),
                         (".", "Is a directory"), ("other.db", "another program's")]:
        refused(one, source, "app", "--yes", said=said, cwd=top)
    for args, said in [
        ((backup, "app", "--from", "app/sub"), "inside the other"),
        (("now", "app/x", "--from", "/"), "inside"),
        (("now", "app"), "needs --from"), (("now", "app", "--from", "app/"), "must differ"),
        ((backup, ""), "PATH is empty"), ((backup, "app", "--from="), "--from is empty"),
        (("-", "app"), "standard input"), ((backup, "app/../other"), "without .."),
        ((backup, "."), "absolute"),
    ]:
        refused(one, *args, said=said, status=2, cwd="/")
    for args in ["sub"], ["."], ["/app", "--from", "sub"]:
        refused(one, backup, *args, "--yes", said="give an absolute path", status=2, cwd=one.path("app"))
    refused(one, backup, "app", said="would remove 2 names that the source lacks: add --yes")
    refused(one, backup, "app", "--merge", said="add --yes")
    os.chmod(top, 0o755)
    assert "only root" in as_user(4242, CTL, "-m", one.mount, "restore", backup, "app").stderr

    for name in "app/later", "other/alias":
        with open(one.path(name)) as f:
            fcntl.flock(f, fcntl.LOCK_SH)
            refused(one, backup, "app", "--yes", said="is locked")
            refused(one, backup, "app", "--dry-run", said="is locked")
            assert "update app/key" in restore(one, backup, "app", "--dry-run", "--force")
            fcntl.flock(f, fcntl.LOCK_UN)  # close(2) does not wait for the release
    status, shown = on_a_terminal(one, "n", "restore", backup, "app")
    assert status == 1 and "replace app/key" in shown and "remove app/later" in shown, shown
    assert f"of this cluster, {one.status()['cluster']}, and its last change was at 20" in shown, shown
    assert one.read("app/key") == "new\n"
    status, shown = on_a_terminal(one, "y", "restore", backup, "app")
    assert status == 0 and re.search(r"\] \d+ of 4 bytes", shown), shown
    assert shell(one, "cat app/key other/alias") == "old\nnew\n"


def test_a_quota_is_met_or_nothing_changes(one, top):
    ctl(one, "volume", "create", "v", "--quota", "3M")
    shell(one, "head -c 2M /dev/urandom >v/state")
    backup, saved = back_up(one, top), describe(one.path("v"))
    shell(one, "echo small >v/state; head -c 2M /dev/zero >v/log")
    refused(one, backup, "v", "--merge", said="exceeds the volume's quota")
    assert "deleting comes first" in ctl(one, "restore", "--yes", backup, "v").stderr
    assert describe(one.path("v")) == saved


@pytest.mark.long
def test_what_does_not_fit_the_disk_changes_nothing(cluster, top):
    node = cluster.add()
    with small_disks(cluster, [node], 256) as (disk,):
        cluster.start_all()
        node.wait_level()
        shell(node, "mkdir app; echo 1 >app/a; head -c 16M /dev/zero >app/large")
        backup = back_up(node, top)
        disk.fill(44)
        eventually("a smaller df", lambda: shutil.disk_usage(node.mount).free < 15 * MIB)
        refused(node, backup, "copy", "--from", "app", said="No space left on device: it needs about")
        assert restore(node, backup, "app") == []


# ---- Interruptions and cost ----

@contextlib.contextmanager
def stalled_restore(node, *args):
    """Its output fills a pipe, so it stands still after a few batches."""
    with subprocess.Popen([CTL, "-m", node.mount, "restore", "--yes", *args], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, pipesize=4096, bufsize=0) as process:
        try:
            assert process.stdout.read(30)
            yield process
        finally:
            process.kill()


@pytest.mark.long
def test_a_killed_restore_is_completed_by_the_next(one, top):
    put_files(one, "app", 600)
    shell(one, "cd app; ln 0/0 link; mkfifo fifo; head -c 1100K /dev/urandom >large")
    backup, saved = back_up(one, top), describe(one.path("app"))
    commit(one.mount, "rmtree app prefix", "put app/later 1")
    beside = os.listdir(top)
    with stalled_restore(one, backup, "app") as process:
        (child,) = children(process.pid)
        assert not [fd for fd in glob.glob(f"/proc/{child}/fd/*") if int(os.path.basename(fd)) > 1
                    and os.readlink(fd).startswith(("socket", "/dev/fuse"))]
        os.kill(child, signal.SIGSTOP)  # so that it cannot end by itself
    eventually("the child's death", lambda: proc_text(f"/proc/{child}/cmdline") == "")
    assert os.listdir(top) == beside and 1 < len(paths(one.path("app"))) < 600
    one.write("app/.raftfs-staging.1", "as after a kill within a large file")
    restore(one, backup, "app")
    assert describe(one.path("app")) == saved


@pytest.mark.long
def test_a_restore_outlasts_newer_snapshots_and_reports_a_signal(one):
    put_files(one, "app", 600)
    shell(one, "head -c 1100K /dev/urandom >app/z")
    saved = describe(one.path("app"))
    with stalled_restore(one, "now", "copy", "--from", "app") as process:
        process.stdout.read(1)
        (child,) = children(process.pid)
        os.kill(child, signal.SIGTERM)  # timeout(1) and systemd signal both; the parent decides
        for i in range(3):
            one.write("app/z", str(i))
            ctl(one, "snapshot")
        process.communicate(timeout=PATIENCE_S)
        assert process.returncode == 0 and describe(one.path("copy")) == saved
    with stalled_restore(one, "now", "second", "--from", "copy") as process:
        process.stdout.read(1)
        process.terminate()
        said = process.communicate(timeout=PATIENCE_S)[1].decode()
    assert process.returncode == -signal.SIGTERM
    restore(one, re.search(r"run it again with the source (\S+)", said)[1], "second", "--from", "copy")
    assert describe(one.path("second")) == saved


@pytest.mark.parametrize("count", [500, pytest.param(10000, marks=pytest.mark.release)])
def test_small_files_share_commits(one, top, count):
    put_files(one, "app", count)
    backup = back_up(one, top)
    before = commits(one)
    restore(one, backup, "copy", "--from", "app")
    print(f"{count} files took {commits(one) - before} commits")
    assert commits(one) - before <= count / 10
    assert rsync_differences(one.path("app"), one.path("copy")) == b""
