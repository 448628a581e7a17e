# SPDX-License-Identifier: MIT
"""What a dry run and `raftfsctl restore now` leave of a node's snapshots, and the space that those take."""
import os

import pytest

from commands import ctl, ctl_json
from disks import MIB, small_disks
from random_trees import describe
from restores import back_up, is_killed_at, restore, shell
from snapshots import files
from waiting import eventually


def names(node):
    return sorted(os.listdir(node.path(".raft/snapshots")))


def take(node):
    """Of a new state."""
    node.write("count", os.urandom(4).hex())
    return ctl_json(node, "snapshot")["time"]


def copy_now(node, path):
    return ctl_json(node, "restore", "now", path, "--from", "app")["snapshot"]


def fill_until_refused(disk, left_mib, node, *args, said):
    """The node frees parts of its log and store meanwhile, so the disk may have to be filled again."""
    def is_refused():
        disk.make_room()
        disk.fill(left_mib)
        r = ctl(node, "restore", *args, "--dry-run", status=None)
        return r.returncode == 1 and said in r.stderr

    eventually("the refusal", is_refused)


def test_a_dry_run_changes_nothing_in_any_command(one, top):
    ctl(one, "volume", "create", "v")
    shell(one, f"""mkdir app {top}/source; echo old | tee app/key app/lost v/key {top}/source/key
        head -c 1100K /dev/zero >{top}/source/large""")
    backup, first = back_up(one, top), names(one)[0]
    ctl(one, "volume", "remove", "v")
    shell(one, "rm -r v app/lost; echo new >app/key")
    take(one)

    def state():
        return (describe(one.mount), files(one), names(one), one.read(".raft/volumes"),
                one.status()["fingerprint"], ctl(one, "log", one.mount).stdout)

    runs = {"restore": [(backup, "/"), (first, "app"), ("now", "copy", "--from", "app")],
            "sync": [(f"{top}/source", "app", "--delete"), (f"{top}/source", "new/deep")],
            "undo": [(one.path("app/key"),), (one.path("app/lost"),)],
            "forget": [(one.path("app/key"),), (one.mount,)]}
    before = state()
    for command, cases in runs.items():
        for args in cases:
            said = ctl(one, command, *args, "--dry-run", "--yes").stdout
            assert said and not said.startswith("snapshot") and state() == before, (command, args)
    assert ctl_json(one, "restore", "now", "copy", "--from", "app", "--dry-run")["snapshot"] is None


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("-o", "keep=2h")], ids=["newest", "keep"])
def test_the_latest_of_now_is_kept_beside_the_others(cluster, options):
    cluster.start(1, options)
    (node,) = cluster.nodes
    shell(node, "mkdir app; echo first >app/key")
    first = copy_now(node, "a")
    restore(node, first, "b", "--from", "app")  # it is the node's only one
    others = [take(node), take(node)]
    assert {first, *others} <= set(names(node))
    node.write("app/key", "second")
    second = copy_now(node, "c")
    eventually("the end of the first", lambda: first not in names(node))
    assert {*others, second} <= set(names(node))
    node.stop()
    node.start(options=options)
    for _ in range(3):
        take(node)
    restore(node, second, "b", "--from", "app")
    assert node.read("b/key") == "second"


@pytest.mark.long
def test_the_node_deletes_the_snapshot_of_a_killed_dry_run(one):
    shell(one, "mkdir app")
    for step in range(1, 100):
        assert is_killed_at(step, one, "now", "copy", "--from", "app", "--dry-run")
        if files(one):
            break
    assert len(files(one)) == 1 and names(one) == []
    eventually("its deletion", lambda: files(one) == [])


@pytest.mark.long
def test_on_a_low_disk_the_others_stay(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], 512) as (disk,):
        cluster.start_all()
        node.wait_level()
        shell(node, "mkdir app; echo 1 >app/key; head -c 40M /dev/zero >large")
        others = [take(node), take(node)]
        fill_until_refused(disk, 24, node, "now", "copy", "--from", "app", said="a dry run deletes none")
        assert names(node) == others
        disk.make_room()
        disk.fill(100)
        restore(node, "now", "copy", "--from", "app", "--dry-run")
        assert copy_now(node, "copy") not in others
        eventually("the end of that of now", lambda: names(node) == others)


@pytest.mark.long
def test_a_refusal_for_space_names_the_command_that_frees_it(cluster, top):
    node = cluster.add()
    with small_disks(cluster, [node], 512) as (disk,):
        cluster.start_all(("-o", "history=off"))
        node.wait_level()
        shell(node, "mkdir app; head -c 30M /dev/zero >app/large")
        take(node)
        node.write("app/key", "1")
        backup = back_up(node, top)
        shell(node, "rm app/large")
        eventually("the deletion", lambda: int(node.status()["stored_bytes"]) < MIB)
        fill_until_refused(disk, 48, node, backup, "app", said="raftfsctl snapshot, run twice on each member")
        for _ in range(2):
            ctl(node, "snapshot")
        assert "create app/large" in restore(node, backup, "app")
