# SPDX-License-Identifier: MIT
"""raftfsctl restore of a tree with volumes. test_csi_claims.py has the driver's records."""
import itertools
import os
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from commands import ctl, ctl_json
from random_trees import describe, rsync_differences
from restores import back_up, is_killed_at, refused, restore, shell
from snapshots import newest
from transactions import commit


def volumes(node):
    """A volume that is created again has a new ID."""
    return {row.pop("path"): row | {"id": 0} for row in ctl_json(node, "volume", "list")}


def check_lost_tree(fleet, top, steps):
    fleet.add()
    fleet.start_all()
    (node,) = fleet.nodes
    ctl(node, "volume", "create", "apps/web", "--quota", "4M", "--cached")
    ctl(node, "volume", "create", "db", "--files", "50", "--buffered")
    ctl(node, "volume", "create", "apps/gone", "--quota", "3M", "--files", "20", "--symlinks", "any",
        "--cached", "--buffered")
    client = fleet.client(fleet.credential("web1", "apps/web"))
    shell(node, """for d in apps/web db apps/gone plain; do
            mkdir -p $d/sub; echo $d >$d/key; ln $d/key $d/sub/link; setfattr -n user.a -v $d $d
        done
        cd apps/gone; head -c 1100K /dev/urandom >large; mkfifo fifo; ln -s /etc link
        chown 5:6 . key; setfacl -d -m u:7:r .""")
    backup, saved, listed = back_up(node, top), describe(node.mount), volumes(node)
    table = ctl(node, "volume", "list").stdout
    then = node.path(f".raft/snapshots/{newest(node)['time']}")
    for step in steps:
        node.shell("rm -rf *")  # the directories of volumes stay
        ctl(node, "volume", "remove", "apps/gone")
        if step % 2:
            os.rmdir(node.path("apps/gone"))
        assert os.listdir(node.path("apps/web")) == []
        was_killed = is_killed_at(step, node, backup, "/")
        restore(node, backup, "/")
        assert describe(node.mount) == saved and volumes(node) == listed, step
        if not was_killed:
            break
    assert rsync_differences(then, node.mount) == b"" and ctl(node, "volume", "list").stdout == table
    assert restore(node, backup, "/") == []
    client.wait_value("key", "apps/web\n")


def test_a_lost_tree_comes_back(fleet, top):
    check_lost_tree(fleet, top, [1001])


@pytest.mark.long
def test_a_lost_tree_comes_back_after_a_kill_at_any_step(fleet, top):
    check_lost_tree(fleet, top, itertools.count(1))


@pytest.mark.long
def test_which_volumes_are_created(one, top):
    for name in "empty", "full", "kept", "replaced":
        ctl(one, "volume", "create", f"apps/{name}", "--quota", "1M")
        one.write(f"apps/{name}/key", name)
    backup, saved = back_up(one, top), describe(one.path("apps"))
    for name in "empty", "full", "replaced":
        ctl(one, "volume", "remove", f"apps/{name}")
    ctl(one, "volume", "set", "apps/kept", "--quota", "2M")
    shell(one, "cd apps; rm -r empty/key kept/key replaced; touch replaced")
    planned = ctl(one, "restore", backup, "apps", "--dry-run")
    assert [line for line in planned.stdout.splitlines() if line.startswith("volume")] == [
        "volume apps/empty/", "volume apps/replaced/"]
    assert planned.stderr.count("ordinary") == 1 and "apps/full will be an ordinary" in planned.stderr
    assert list(volumes(one)) == ["apps/kept"]
    assert restore(one, backup, "apps") == planned.stdout.splitlines()
    assert describe(one.path("apps")) == saved
    quotas = {"apps/kept": 2 << 20, "apps/empty": 1 << 20, "apps/replaced": 1 << 20}
    assert {path: v["quota"] for path, v in volumes(one).items()} == quotas

    assert ctl(one, "restore", backup, "copy", "--from", "apps").stderr.count("will be an ordinary") == 4
    assert describe(one.path("copy")) == saved and volumes(one).keys() == quotas.keys()
    shell(one, "rm -r apps/full")
    assert "volume apps/full/" in restore(one, backup, "apps/full")


@pytest.mark.long
def test_volumes_that_stop_a_restore(one, top):
    for name in "a/inner", "outer", "tight":
        ctl(one, "volume", "create", name)
    shell(one, "mkdir -p outer/sub links/v; touch links/key tight/{1,2} file; ln links/key links/v")
    ctl(one, "volume", "set", "tight", "--files", "1")
    backup = back_up(one, top)
    for name in "a/inner", "outer", "tight":
        ctl(one, "volume", "remove", name)
    shell(one, "rm -r links/v/key tight file; mkdir file")
    for volume, path, said in [("a", "a", "would nest"), ("outer/sub", "outer", "would nest"),
                               ("links/v", "links", "would cross the boundary"),
                               ("links/later", "links", "lacks the directory of the volume links/later"),
                               ("file", "/", "lacks the directory of the volume file")]:
        ctl(one, "volume", "create", volume)
        for flag in "--yes", "--dry-run":
            refused(one, backup, path, flag, said=said)
        if volume == "links/later":
            assert "keep links/later" in restore(one, backup, path, "--merge")
        ctl(one, "volume", "remove", volume)
    refused(one, backup, "tight", said="raftfsctl volume create --files makes it with a higher one")


def test_the_note_gives_the_command_for_a_lost_volume(one, top):
    key = "the app's"
    ctl(one, "volume", "create", key, "--quota", "3M", "--files", "500", "--symlinks", "any", "--cached")
    one.write(f"{key}/file", "v")
    before, backup = volumes(one), back_up(one, top)
    ctl(one, "volume", "remove", key)
    note = ctl(one, "restore", backup, key).stderr
    ctl(None, *shlex.split(note.rpartition(": raftfsctl ")[2]))
    assert volumes(one) == before

    ctl(one, "volume", "create", "other")
    assert "volumes do not nest" in ctl(one, "restore", backup, "other/copy", "--from", key).stderr


@pytest.mark.release
def test_the_limit_of_volumes_is_checked_first(one, top):
    for key in "lost/a", "lost/b":
        ctl(one, "volume", "create", key)
    backup = back_up(one, top)
    for key in "lost/a", "lost/b":
        ctl(one, "volume", "remove", key)
    commit(one.mount, "rmtree lost")

    def create(batch):
        keys = [f"many/{batch}/{k}" for k in range(101)]
        commit(one.mount, *(f"mkdirs {key}" for key in keys))
        for key in keys:
            with open(one.path(".raft/volumes"), "wb", buffering=0) as requests:
                requests.write(b"create %d\n" % os.stat(one.path(key)).st_ino)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(create, range(99)))
    for option in "--dry-run", "--yes":
        refused(one, backup, "lost", option, said="has 9999 volumes and this would create 2")
    assert "volume lost/a/" in restore(one, backup, "lost/a")
