# SPDX-License-Identifier: MIT
"""Files that vanish under a running node: it promises nothing more, and the data can be saved."""
import errno
import glob
import os
import re
import shutil
import signal
import subprocess

import pytest

from buffering import paused
from cluster import RAFTFS, no_quorum, run, until_done, write_until_done
from commands import ctl, fails_with
from corruption import incarnation
from same_options import wait_health

OPTIONS = ["-o", "timeout=2,history=off"]
VALUE = "x" * 1000000


@pytest.fixture(autouse=True)
def small_segments(monkeypatch):
    """Of 2 MiB, in a test build."""
    monkeypatch.setenv("RAFTFS_SHRINK", "1")


def segments(node):
    return sorted(glob.glob(f"{node.data}/log/*.seg"))


def lose(node, how):
    run("sh", "-c", f'cd "$0" && {how}', node.data)


def fill_segments(node, count):
    """Returns how many keys that took."""
    keys = 0
    while len(segments(node)) < count:
        write_until_done(node, f"k{keys}", VALUE)
        keys += 1
    return keys


def recover(node):
    """And starts it. Returns the entry after which writes may be lost."""
    r = subprocess.run([RAFTFS, "--recover", "-data", node.data], capture_output=True, text=True)
    said = re.search(r"store.db is at entry (\d+) of term \d+, and any later write may be lost", r.stderr)
    assert r.returncode == 0 and said, r
    node.start()
    write_until_done(node, "after", "v")
    return int(said[1])


@pytest.mark.parametrize("how", ["rm -f log/*", "mv log moved", "truncate -s 0 log/*.seg",
                                 "for f in log/*.seg; do cp $f copy && mv copy $f; done"])
def test_the_very_next_write_is_not_acknowledged(cluster, how):
    cluster.start(1, OPTIONS)
    node = cluster.nodes[0]
    write_until_done(node, "k", "v")
    lose(node, how)
    with no_quorum():
        os.mkdir(node.path("unacknowledged"))
    wait_health(node, "log lost", "--recover")
    fails_with(errno.EROFS, lambda: node.write("k", "refused"))
    node.process.send_signal(signal.SIGUSR2)
    node.hear("not restarted: files in")
    assert node.read("k") == "v"
    node.stop()
    if "cp" in how:
        node.restart()
    else:
        recover(node)
    assert until_done(lambda: node.read("k")) == "v" and not os.path.exists(node.path("unacknowledged"))


@pytest.mark.long
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_sound_majority_goes_on_without_it(cluster, role):
    cluster.start(3, OPTIONS)
    node = cluster.leader() if role == "leader" else cluster.others(cluster.leader())[0]
    one, two = cluster.others(node)
    before = incarnation(node)
    lose(node, "rm -f log/*")
    wait_health(node, "log lost")
    wait_health(one, node.name, "lost")
    write_until_done(one, "k", "v")
    assert cluster.leader() is not node
    two.stop()
    with no_quorum():
        os.mkdir(one.path("unacknowledged"))
    two.restart()
    write_until_done(two, "k", "w")
    node.stop()
    node.restart()
    cluster.wait_whole()
    assert until_done(lambda: node.read("k")) == "w" and incarnation(node) != before


@pytest.mark.long
def test_a_cluster_survives_the_loss_of_all_logs(cluster):
    cluster.start(3, OPTIONS)
    node = cluster.leader()
    write_until_done(node, "k", "v")
    applied = int(node.status()["applied_index"])
    cluster.wait_equal()
    for each in cluster.nodes:
        lose(each, "rm -rf log/* snapshots")
    for each in cluster.nodes:
        wait_health(each, "log lost")
        fails_with(errno.EROFS, lambda each=each: each.write("k", "refused"))
        ctl(each, "backup", "--yes", backup := f"{cluster.top}/{each.name}.backup")
        run(RAFTFS, "--check-backup", backup)
    for each in cluster.nodes:
        each.kill()
    assert recover(node) >= applied  # from the backup's snapshot, if store.db is behind it
    assert node.read("k") == "v"


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("how", ["rm -rf ./*", "rm store.db-wal", "rm identity"])
def test_members_with_the_last_copies_do_not_exit(cluster, how):
    cluster.start(2, OPTIONS)
    write_until_done(cluster.nodes[0], "k", "v")
    cluster.wait_equal()
    cluster.nodes[1].hear("is a member now")
    with paused(*cluster.nodes):  # or the first may find the other still sound, and exit
        for node in cluster.nodes:
            lose(node, how)
    for node in cluster.nodes:
        since_ms = int(wait_health(node, "data directory lost")["uptime_ms"])
        node.wait("the end of its wait", lambda s, since_ms=since_ms: int(s["uptime_ms"]) > since_ms + 5000)
        assert node.read(".raft/local/k") == "v"


@pytest.mark.long
@pytest.mark.parametrize("which", [1, -1], ids=["middle", "newest"])
def test_one_segment_is_missed(cluster, which):
    """Also by the next start, although the segments before the newest look like a whole log."""
    cluster.start(1, OPTIONS)
    node = cluster.nodes[0]
    keys = fill_segments(node, 3)
    os.unlink(segments(node)[which])
    wait_health(node, "log lost")
    node.stop()
    node.respawn()
    node.hear("raftfs --recover -data DIR makes a cluster of one from store.db")
    assert node.reap() == 1
    recover(node)
    assert all(node.read(f"k{i}") == VALUE for i in range(keys))


@pytest.mark.long
def test_recovery_replays_the_segments_that_continue_the_store(cluster):
    cluster.start(1, OPTIONS)
    node = cluster.nodes[0]
    fill_segments(node, 3)
    node.stop()
    shutil.copy(f"{node.data}/store.db", f"{cluster.top}/store.db")
    node.restart()
    write_until_done(node, "only in the log", "v")
    node.stop()
    shutil.copy(f"{cluster.top}/store.db", f"{node.data}/store.db")
    oldest, middle, *_ = segments(node)
    os.unlink(middle)
    recover(node)
    assert node.read("only in the log") == "v" and os.path.exists(f"{oldest}.unused")


@pytest.mark.long
@pytest.mark.release
def test_a_member_that_asks_for_lost_entries_does_not_end_the_leader(cluster):
    cluster.start(3, OPTIONS)
    *lost, lags = cluster.nodes
    lags.stop()
    write_until_done(lost[0], "k", "v")
    for node in lost:  # so that no entry is cached
        node.stop()
    for node in lost:
        node.restart()
    write_until_done(lost[0], "k", "w")
    leader = cluster.leader()
    for node in lost:
        lose(node, "truncate -s 0 log/*.seg")
        wait_health(node, "log lost")
    lags.restart()
    leader.hear("which a member needs, cannot be read back")
    ctl(leader, "backup", "--yes", f"{cluster.top}/backup")
    assert leader.read(".raft/local/k") == "w"
