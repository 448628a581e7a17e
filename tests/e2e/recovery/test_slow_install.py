# SPDX-License-Identifier: MIT
"""A snapshot is visible before it is synced, and the node may restart in place in between.

Its sender may be slow, too.
"""
import os
import shutil
import signal

import pytest

from cluster import write_until_done
from faults import FaultyDisk
from inotify import Watcher
from snapshots import OFTEN, fill, first_index, pause_for_snapshot
from waiting import eventually


def shows_new_tree(node):
    secret = os.stat(node.path("dir/secret"))
    is_new = (secret.st_mode & 0o777, secret.st_size) == (0o600, 9)
    return is_new and not os.path.exists(node.path("dir/gone"))


@pytest.mark.long
@pytest.mark.parametrize("restarts", [False, True])
def test_the_kernel_forgets_the_old_tree(cluster, restarts):
    leader, _, lags = [cluster.add() for _ in range(3)]
    disk = FaultyDisk(lags, "store.db$")
    cluster.start_all([*OFTEN, "-o", "consistency=local"])
    leader.write(".leader", leader.name)
    assert leader.shell("mkdir dir; echo old > dir/secret; echo old > dir/gone").returncode == 0
    cluster.wait_equal()
    with Watcher(lags.path("dir")) as watcher:
        # One event, and no close after it: the replay of a late one would wait for the install.
        os.mkdir(leader.path("dir/watched"))
        watcher.wait(("create dir", "watched"))
        assert os.stat(lags.path("dir/secret")).st_size == os.stat(lags.path("dir/gone")).st_size == 4
        sent = pause_for_snapshot(lags, leader)
        assert leader.shell("chmod 600 dir/secret; echo password > dir/secret; rm dir/gone").returncode == 0
        fill(leader, pad=0, without=lags, beyond=sent)
        with disk.stall():
            lags.resume()
            lags.hear("replaces the store")
            disk.wait_stalled()
            leader.wait_quorum(3)
            if restarts:
                lags.process.send_signal(signal.SIGUSR2)
                leader.wait("the end of its event loop", lambda s: "up=no" in s[f"replica.{lags.name}"])
            else:
                eventually("an invalidation", lambda: shows_new_tree(lags))
        lags.hear("restarted in place" if restarts else "is installed")
        eventually("an invalidation", lambda: shows_new_tree(lags))
        watcher.wait(("modify", "secret"))
    cluster.wait_equal()


def test_a_new_member_waits_for_a_slow_sender_and_says_so(cluster):
    sender, new = cluster.add(), cluster.add()
    disk = FaultyDisk(sender, "snapshots/")
    sender.start(options=["-o", "snapshot=4"])
    while first_index(sender) < 10:
        write_until_done(sender, "filler", "x" * 500000)
    with disk.stall("stall-read"):
        new.start(join=sender.address)
        new.wait("a true health", lambda s: s["health"].endswith("catching up with the leader"))
        assert new.status()["applied_index"] == "0"
    cluster.wait_whole()
    assert new.read("filler") == "x" * 500000


@pytest.mark.long
@pytest.mark.parametrize("fault", [
    "unwritable", pytest.param("stall", marks=[pytest.mark.release, pytest.mark.real_deadlines])])
def test_the_leader_names_a_new_member_that_cannot_install(cluster, fault):
    leader, new = cluster.add(), cluster.add()
    disk = FaultyDisk(new, "store.db.restoring")
    leader.start(options=["-o", "snapshot=4"])
    while first_index(leader) < 10:
        write_until_done(leader, "filler", "x" * 500000)
    leader.pause()
    new.spawn(join=leader.address)
    eventually("its directory", lambda: os.path.exists(f"{new.data}/snapshots"))
    disk.make(fault)
    leader.resume()
    leader.wait("its name", lambda s: s["health"].startswith(f"{new.name}: far behind, and keeps failing"))
    disk.remove(fault)
    new.hear("serves")
    cluster.wait_whole()
    leader.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
@pytest.mark.parametrize("directory", ["kept", "wiped"])
def test_the_leader_names_a_new_member_that_dies_at_each_attempt(cluster, directory):
    leader, new = cluster.add(), cluster.add()
    disk = FaultyDisk(new, "snapshots/")
    leader.start(options=["-o", "snapshot=4"])
    while first_index(leader) < 10:
        write_until_done(leader, "filler", "x" * 500000)
    for _ in range(3):
        assert "keeps failing" not in leader.status()["health"]
        with disk.stall():
            new.start(join=leader.address)
            disk.wait_stalled()  # so the leader has found that this incarnation needs a snapshot
            new.kill()
        leader.wait("its end", lambda s: "up=no" in s[f"replica.{new.name}"])
        if directory == "wiped":
            shutil.rmtree(new.data)
    leader.wait("its name", lambda s: f"{new.name}: far behind, and keeps failing" in s["health"])
    new.restart()
    cluster.wait_whole()
    leader.wait("its recovery", lambda s: new.name not in s["health"])
