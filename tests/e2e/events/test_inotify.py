# SPDX-License-Identifier: MIT
"""Who watches a directory on one node is told what the others change."""
import contextlib
import errno
import os
import subprocess

import pytest

from cluster import PATIENCE_S, SOAK_S, readable
from inotify import Watcher, children, exchange, told_afterwards, wait_applied
from snapshots import OFTEN, fill
from transactions import commit


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_each_kind_of_change(cluster, consistency):
    cluster.start(3, options=["-o", f"consistency={consistency}"])
    here, there = cluster.nodes[:2]
    here.shell("mkdir conf; echo 1 >conf/old; mkdir conf/full; mkdir elsewhere")
    cluster.wait_equal()
    with Watcher(here.path("conf")) as watcher:
        there.shell("echo 1 >conf/new")
        watcher.wait(("create", "new"), ("modify", "new"), ("close_write", "new"))
        there.shell("echo 2 >>conf/old")
        watcher.wait(("modify", "old"), ("close_write", "old"))
        there.shell("chmod 600 conf/old")
        watcher.wait(("attrib", "old"))
        os.setxattr(there.path("conf/old"), "user.a", b"b")
        watcher.wait(("attrib", "old"))
        there.shell("mkdir conf/sub")
        watcher.wait(("create dir", "sub"))
        there.shell("ln -s old conf/link; mkfifo conf/fifo; ln conf/old conf/second")
        watcher.wait(("create", "link"), ("create", "fifo"), ("create", "second"))
        there.shell("mv conf/new conf/newer")
        moved = watcher.wait(("moved_from", "new"), ("moved_to", "newer"))
        assert moved[-1][2] == moved[-2][2] != 0
        there.shell("mv conf/newer conf/old")
        watcher.wait(("moved_from", "newer"), ("moved_to", "old"))
        there.shell("mv conf/old elsewhere; mv elsewhere/old conf/back")
        watcher.wait(("moved_from", "old"), ("moved_to", "back"))
        there.shell("rm conf/back; rmdir conf/sub")
        watcher.wait(("delete", "back"), ("delete dir", "sub"))
    cluster.wait_equal()
    for node in cluster.nodes:
        assert sorted(os.listdir(node.path("conf"))) == ["fifo", "full", "link", "second"]


def test_an_exchange(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir other; echo 1 >dir/file; mkdir other/sub")
    with Watcher(here.path("dir"), here.path("other")) as watcher:
        exchange(there.path("dir/file"), there.path("other/sub"))
        moved = watcher.wait(("moved_from dir", "sub"), ("moved_to dir", "file"))
        watcher.events += moved
        watcher.wait(("moved_from", "file"), ("moved_to", "sub"))
    assert os.path.isfile(here.path("other/sub")) and os.path.isdir(here.path("dir/file"))


def test_a_file_that_expires(three):
    """On the node that made it, too."""
    three.nodes[0].shell("mkdir dir; touch dir/brief")
    with Watcher(three.nodes[0].path("dir")) as one, Watcher(three.nodes[1].path("dir")) as other:
        os.setxattr(three.nodes[0].path("dir/brief"), "user.raftfs.ttl", b"1s")
        one.wait(("delete", "brief"))
        other.wait(("delete", "brief"))


@pytest.mark.on_clients
def test_own_changes_once(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir")
    with Watcher(here.path("dir")) as watcher:
        here.shell("echo 1 >dir/own; mv dir/own dir/mine; rm dir/mine")
        there.shell("mkdir dir/end")
        told = [event[:2] for event in watcher.wait(("create dir", "end"))]
    assert told == [("create", "own"), ("modify", "own"), ("close_write", "own"),
                    ("moved_from", "own"), ("moved_to", "mine"), ("delete", "mine"),
                    ("create dir", "end")]


def test_a_watched_file(three):
    """As systemd.path and others do it."""
    here, there = three.nodes[:2]
    here.shell("echo 1 >file; echo 1 >new")
    with Watcher(here.path("file")) as watcher:
        there.shell("echo 2 >>file")
        watcher.wait(("modify", ""), ("close_write", ""))
        there.shell("mv new file")
        watcher.wait(("delete_self", ""))


def test_directories_in_use_stay(three):
    """A working directory and a mount follow, or stay where they are."""
    here, there = three.nodes[:2]
    here.shell("mkdir dir")
    with Watcher(here.path("dir")) as watcher:
        there.shell("mkdir dir/sub dir/sub/deep; echo 1 >dir/sub/deep/key")
        inside = os.open(here.path("dir/sub/deep"), os.O_RDONLY)
        here.shell("mount -t tmpfs none dir/sub/deep && echo 1 >dir/sub/deep/foreign")
        try:
            assert watcher.take(PATIENCE_S)  # a later replay would look up the old name
            there.shell("mkdir dir/other; mv dir/sub dir/moved; mkdir dir/end")
            watcher.wait(("create dir", "end"))
            assert os.listdir(here.path("dir/moved/deep")) == ["foreign"]
            assert os.listdir(inside) == ["key"]
        finally:
            here.shell("umount dir/moved/deep || umount dir/sub/deep")
            os.close(inside)


def test_every_name_of_a_file_and_the_directory_itself(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir")
    with Watcher(here.path("dir")) as watcher:
        there.shell("chmod 700 dir")
        watcher.wait(("attrib dir", ""))
        here.shell("echo 1 >dir/own; ln dir/own dir/second; mv dir/own dir/first")
        watcher.wait(("moved_to", "first"))
        there.shell("echo 2 >dir/first; mkdir dir/end")
        told = watcher.wait(("create dir", "end"))
    assert sorted(name for what, name, _ in told if what == "close_write") == ["first", "second"]


def test_a_watch_follows_a_renamed_directory_whose_name_is_reused(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir")
    with Watcher(here.path("dir")) as watcher:
        there.shell("echo 1 >dir/key")
        watcher.wait(("close_write", "key"))
        here.shell("mv dir old; mkdir dir; echo 1 >dir/key")
        there.shell("echo 2 >old/key")
        watcher.wait(("close_write", "key"))


@pytest.fixture(params=["linearizable", "local"])
def two(cluster, request):
    cluster.start(2, options=["-o", f"consistency={request.param}"])
    return cluster.nodes


def test_files_removed_before_the_replay_still_raise_events(two):
    here, there = two
    here.shell("mkdir -p dir/sub trash stage; touch dir/a dir/b stage/new")
    with Watcher(here.path("dir")) as watcher:
        with told_afterwards(here, there, watcher):
            there.shell("touch dir/brief; rm dir/brief; mv dir/a .; mv dir/sub dir/old; rm -r a dir/old;"
                        "mv dir/b trash; rm -r trash; mv stage/new dir; rmdir stage")
        watcher.wait(("create", "brief"), ("delete", "brief"), ("moved_from", "a"),
                     ("moved_from dir", "sub"), ("delete", "b"), ("create", "new"))
    assert os.listdir(here.path("dir")) == ["new"]
    assert not any(os.path.lexists(here.path(gone)) for gone in ("a", "dir/old", "dir/brief"))


def test_a_watched_file_is_removed_or_replaced(two):
    """With its directory, or while what has taken its name is in use."""
    here, there = two
    here.shell("mkdir -p dir app/conf anew; touch app/conf/key; echo 1 >dir/file")
    with contextlib.ExitStack() as end:
        watcher, *gone = (end.enter_context(Watcher(here.path(path)))
                          for path in ("dir", "app/conf", "app/conf/key", "anew", "dir/file"))
        with told_afterwards(here, there, watcher):
            there.shell("rm -r app anew; mkdir anew; echo 2 >new; mv new dir/file")
            wait_applied(here, there)
            here.shell("ls app anew")
            end.enter_context(open(here.path("dir/file")))
        while not {("close_write", "file"), ("moved_to", "file")} & set(watcher.told()):
            assert watcher.take(PATIENCE_S), watcher.events
        for each in gone:
            each.wait(("delete_self", ""))


def test_a_log_that_is_open_is_rotated(two):
    """As logrotate does it. Then the new log is opened before the events can be replayed."""
    here, there = two
    here.shell("mkdir dir; echo 1 >dir/log; echo 0 >dir/log.1")
    with Watcher(here.path("dir")) as watcher, contextlib.ExitStack() as end:
        for reopened in False, True:
            log = end.enter_context(open(here.path("dir/log")))
            itself = end.enter_context(Watcher(here.path("dir/log")))
            with told_afterwards(here, there, watcher):
                there.shell("cd dir; echo 2 >>log; mv log.1 log.2; mv log log.1; echo 1 >log")
                wait_applied(here, there)
                if reopened:
                    here.shell("until [ dir/log -nt dir/log.1 ]; do :; done")
                    new = end.enter_context(open(here.path("dir/log")))
            itself.wait(("modify", ""), ("move_self", ""))
            if reopened:
                watcher.wait(("close_write", "log.1"), ("close_write", "log"))
                assert os.readlink(f"/proc/self/fd/{new.fileno()}") == here.path("dir/log")
            else:
                watcher.wait(("close_write", "log"), ("moved_from", "log"), ("moved_to", "log.1"),
                             ("create", "log"), ("close_write", "log"))
            assert log.read() == "1\n2\n"
            end.close()


def test_a_watched_file_that_loses_another_name(two):
    here, there = two
    for i, lose in enumerate(["rm other", "mv new other"]):
        here.shell(f"mkdir {i}; cd {i}; echo 1 | tee file new; ln file other")
        wait_applied(there, here)
        with Watcher(here.path(str(i)), here.path(f"{i}/file")) as watcher:
            there.shell(f"cd {i}; {lose}; mkdir lost")
            seen = watcher.wait(("create dir", "lost"))
            there.shell(f"cd {i}; mv file moved; mkdir end")
            seen = [what for what, *_ in seen + watcher.wait(("create dir", "end"))]
            assert "move_self" in seen and "delete_self" not in seen
            there.shell(f"rm {i}/moved")
            watcher.wait(("delete_self", ""))


def test_a_read_only_mount(cluster):
    there, here = cluster.add(), cluster.add()
    there.start()
    here.start(join=there.address, options=["-o", "ro"])
    cluster.wait_whole()
    there.shell("mkdir dir")
    with Watcher(here.path("dir")) as watcher:
        there.shell("cd dir; echo 1 >new; chmod 600 new; mv new key; mkdir sub; rm key")
        watcher.wait(("create", "new"), ("moved_from", "new"), ("moved_to", "key"),
                     ("create dir", "sub"), ("delete", "key"))
        there.shell("echo 1 >dir/key")
        watcher.wait(("modify", "key"), ("close_write", "key"))
    assert os.statvfs(here.mount).f_flag & os.ST_RDONLY
    for change in (lambda: here.write("dir/key", "2"), lambda: os.mkdir(here.path("other")),
                   lambda: os.unlink(here.path("dir/key")), lambda: here.write(".leader", here.name)):
        with pytest.raises(OSError) as refused:
            change()
        assert refused.value.errno == errno.EROFS
    assert not os.path.exists(here.path(".raft/replay"))


@pytest.mark.long
@pytest.mark.common_paths
def test_cost_is_linear_in_watched_directories(cluster):
    cluster.start(2)
    there, here = cluster.nodes
    for count in 15, 150:
        directories = [f"top{count}/{i}" for i in range(count)]
        for directory in directories:
            os.makedirs(there.path(directory))
        with Watcher(*map(here.path, directories)) as watcher:
            # Once the last watch is known, all are, and nothing older is still to be replayed.
            os.mkdir(there.path(f"{directories[-1]}/first"))
            watcher.wait(("create dir", "first"))
            before = [here.metric(f"inotify_{name}_total") for name in ("replays", "names_read")]
            for i, directory in enumerate(directories):
                os.mkdir(there.path(f"{directory}/new{i}"))
            watcher.wait(*(("create dir", f"new{i}") for i in range(count)))
            assert here.metric("inotify_replays_total") - before[0] == count
            assert here.metric("inotify_names_read_total") - before[1] == 2 * count  # their depth


def test_a_late_replay_undoes_no_local_change(two):
    """Neither for a watcher nor for the kernel."""
    here, there = two
    here.shell("mkdir -p dir/a/deep; touch dir/key")
    with Watcher(here.path("dir")) as watcher:
        try:
            with told_afterwards(here, there, watcher):
                there.shell("rm dir/key; mv dir/a dir/b; mkdir dir/end")
                wait_applied(here, there)
                assert here.shell("until [ ! -e dir/key -a ! -e dir/a ]; do :; done; touch dir/key &&"
                                  "mv dir/b dir/c && mount -t tmpfs none dir/c/deep").returncode == 0
            told = watcher.wait(("create dir", "end"))
            assert [what for what, name, _ in told if name == "key"][-1] != "delete"
            assert not os.path.exists(here.path("dir/b"))
            assert os.path.ismount(here.path("dir/c/deep"))
        finally:
            here.shell("umount dir/c/deep")


@pytest.mark.long
def test_changes_are_coalesced_when_the_queue_overflows(cluster):
    cluster.start(2)
    there, here = cluster.nodes
    here.shell("mkdir dir; touch dir/unchanged dir/changed")
    untold = {"changed", *(f"{i}.{k}" for i in range(45) for k in range(100))}
    with Watcher(here.path("dir")) as watcher:
        with told_afterwards(here, there, watcher):
            there.shell("echo >dir/changed")
            for i in range(45):  # a shell's creations in one directory would take a commit each
                commit(there.mount, *(f"put dir/{i}.{k} v" for k in range(100)))
        while untold:
            assert watcher.take(PATIENCE_S), untold
            written = {name for what, name in watcher.told() if what == "close_write"}
            assert "unchanged" not in written
            untold -= written
            watcher.events.clear()


@pytest.mark.long
@pytest.mark.members_only("a client gets a copy instead")
def test_changes_in_an_installed_snapshot_raise_events(cluster):
    cluster.add_namespaces(3)
    cluster.start_all(OFTEN)
    there = cluster.leader()
    here = cluster.others(there)[0]
    here.shell("mkdir changed emptied rewritten; touch changed/key emptied/key gone")
    with contextlib.ExitStack() as end:
        changed, emptied, gone, rewritten = (end.enter_context(Watcher(here.path(path)))
                                             for path in ("changed", "emptied", "gone", "rewritten"))
        there.shell("mkdir rewritten/first")
        rewritten.wait(("create dir", "first"))
        with open(there.path("rewritten/key"), "wb", buffering=0) as file:  # only its end is missed
            file.write(b"1")
            rewritten.wait(("modify", "key"))
            cluster.cut(here)
        there.wait("its absence", lambda s: s["quorum"] == "yes 2/3")
        there.shell("echo 2 >changed/key; rm emptied/key gone")
        fill(there, without=here)
        cluster.mend(here)
        here.hear("receiving the snapshot")
        changed.wait(("close_write", "key"))
        assert here.read("changed/key") == "2\n"
        rewritten.wait(("close_write", "key"))
        gone.wait(("delete_self", ""))
        while not {("attrib dir", ""), ("delete", "key")} & set(emptied.told()):
            assert emptied.take(PATIENCE_S), emptied.events


STRESS_S = 5 + SOAK_S
STRESS = """
end=$((SECONDS + {seconds}))
while [ $SECONDS -lt $end ]; do
    d=$((RANDOM % 3)); e=$((RANDOM % 3)); n=$((RANDOM % 5))
    case $((RANDOM % 8)) in
    0|1) echo $RANDOM >d$d/$n ;;
    2) mv d$d/$n d$e/$((RANDOM % 5)) ;;
    3) rm -f d$d/$n ;;
    4) mkdir d$d/sub$n ;;
    5) mv -T d$d/sub$n d$e/sub$((RANDOM % 5)) ;;
    6) rmdir d$d/sub$n ;;
    7) ls -lR d$d; cat d$d/* ;;
    esac
done >/dev/null 2>&1
"""


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_all_at_once(cluster, consistency):
    """Readers, writers, renames and watchers on all nodes: nothing hangs, nothing is changed."""
    cluster.start(3, options=["-o", f"consistency={consistency}"])
    nodes = cluster.nodes
    nodes[0].shell("mkdir d0 d1 d2")
    cluster.wait_equal()
    watchers = [Watcher(*(node.path(f"d{i}") for i in range(3))) for node in nodes]
    workers = [subprocess.Popen(["bash", "-c", STRESS.format(seconds=STRESS_S)], cwd=node.mount)
               for node in nodes for _ in range(2)]
    while any(worker.poll() is None for worker in workers):
        for watcher in watchers:
            watcher.take(0.1)
            watcher.events.clear()
    nodes[0].shell("mkdir d0/end0")
    nodes[1].shell("mkdir d0/end1")
    cluster.wait_equal()
    for watcher in watchers:
        watcher.wait(("create dir", "end1"))
        os.close(watcher.fd)
    trees = [subprocess.run(["ls", "-lR"], cwd=node.mount, capture_output=True, check=True).stdout
             for node in nodes]
    assert trees[0] == trees[1] == trees[2]


def forget(watcher):
    """Also the events that are still queued in the kernel."""
    while watcher.take():
        pass
    watcher.events.clear()


@pytest.mark.long
def test_a_killed_daemon_leaves_nothing(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir")
    writer = subprocess.Popen(["bash", "-c", "while echo 1 >dir/$((i++ % 10)); do :; done"],
                              cwd=there.mount, stderr=subprocess.DEVNULL)
    try:
        with Watcher(here.path("dir")) as watcher:
            watcher.wait(("close_write", "9"))  # its creation may have come before the watch
            (repeater,) = children(here.process.pid)
            pidfd = os.pidfd_open(repeater)
            here.kill()
            assert readable(pidfd), "its repeater lives on"
            os.close(pidfd)
            here.restart()
            forget(watcher)
            watcher.add(here.path("dir"))
            watcher.wait(("close_write", "5"))
            (repeater,) = children(here.process.pid)
            os.kill(repeater, 9)
            forget(watcher)
            watcher.wait(("close_write", "5"))
            here.stop()
    finally:
        writer.kill()
        writer.wait()


def test_nested_mounts_are_left_alone(three):
    here, there = three.nodes[:2]
    here.shell("mkdir dir; touch dir/1 dir/2 dir/3 end")
    with Watcher(here.path("dir"), here.path("")) as watcher:
        here.shell("mount -t tmpfs none dir && touch -d @0 dir/1 dir/2 dir/3")
        try:
            there.shell("echo 1 >dir/1; rm dir/2; mv dir/3 dir/4; touch dir/5; echo 1 >end")
            watcher.wait(("close_write", "end"))
            assert sorted(os.listdir(here.path("dir"))) == ["1", "2", "3"]
            assert [os.stat(here.path(f"dir/{i}")).st_mtime for i in "123"] == [0, 0, 0]
        finally:
            here.shell("umount dir")
