# SPDX-License-Identifier: MIT
"""An operator's mistake does not split a cluster, drop its key or lose writes unreported."""
import errno
import os
import re
import shlex
import shutil
import subprocess

import pytest

from cluster import RAFTFS, Cluster, run
from commands import fails_with

UNIT = f"{os.path.dirname(__file__)}/../../../src/system/raftfs@.service.in"


def key_options(path):
    with open(path, "w", opener=lambda p, flags: os.open(p, flags, 0o600)) as f:
        f.write(run(RAFTFS, "--new-key").stdout)
    return ["-key", path]


def recover(node, *options):
    return run(RAFTFS, "--recover", "-data", node.data, *options, check=False)


def take_snapshot(node):
    node.write("k", "v")
    node.write(".raft/snapshot", "\n")
    return re.search("^file: (.*)$", node.read(".raft/snapshot"), re.M)[1]


def wait_health(node, text):
    return node.wait(f"health: {text}", lambda s: text in s["health"])["health"]


def wait_healthy(node):
    node.wait("health: ok", lambda s: s["health"] == "ok")


def start_as_printed(output, first, second):
    own = shlex.split(re.search("start this node with:(.*)", output)[1])
    others = shlex.split(re.search("directories and:(.*)", output)[1])
    first.start_argv = [first.program, "-f", *own, first.mount]
    first.restart()
    second.start(options=others)
    for node in first, second:
        assert node.wait_quorum(2)["access"].startswith("nodes with a key")
    return own


# ---- Keys ---------------------------------------------------------------------------------------

def test_recover_prints_the_key_of_the_directory(cluster, top):
    first, second = cluster.add(), cluster.add()
    first.start(options=key_options(f"{top}/the cluster's key"))
    first.stop()
    start_as_printed(recover(first).stderr, first, second)


def test_recover_needs_no_key(cluster, top):
    cluster.start(2, key_options(f"{top}/key"))
    first, second = cluster.nodes
    first.write("k", "v")
    first.stop()
    os.unlink(f"{top}/key")
    done = recover(first)
    assert done.returncode == 1 and "a node is running" in done.stderr and "-key FILE" in done.stderr, done
    second.stop()
    assert recover(first).returncode == 0
    first.start()
    assert first.read("k") == "v"


def test_restore_prints_key_and_advertised_address(cluster, top):
    old, first, second = cluster.add(), cluster.add(), cluster.add()
    old.start()
    advertised = first.address.replace("127.0.0.1", "localhost")
    done = run(RAFTFS, "--restore", take_snapshot(old), "-id", first.name, "-addr", first.address,
               "-advertise", advertised, "-data", first.data, *key_options(f"{top}/key"))
    assert "warning" not in done.stderr
    assert f"-join {advertised}" in done.stderr
    assert f"-advertise {advertised}" in " ".join(start_as_printed(done.stderr, first, second))


# ---- -join --------------------------------------------------------------------------------------

@pytest.mark.long
def test_a_recovered_node_with_join_is_not_told_to_empty_its_directory(cluster):
    cluster.start(2)
    lost, survivor = cluster.nodes
    survivor.write("k", "v")
    survivor.stop()
    lost.kill()
    assert recover(survivor).returncode == 0
    survivor.restart()
    health = wait_health(survivor, f"-join {lost.address} is ignored")
    assert "the only copy" in health and "let other nodes join" in health and "empty" not in health
    cluster.add().start(join=survivor.address)
    survivor.wait_quorum(2)
    wait_healthy(survivor)
    assert survivor.read("k") == "v"


def test_join_after_a_start_without_it(cluster):
    first, second = cluster.add(), cluster.add()
    first.start()
    second.start()
    second.stop()
    second.start(join=first.address)
    second.hear("-join is ignored")
    assert "move the data directory aside" in wait_health(second, "two clusters")
    second.stop()
    os.rename(second.data, f"{second.data}.aside")
    for _ in range(2):
        second.start(join=first.address)
        second.wait_quorum(2)
        wait_healthy(second)
        second.stop()


def run_with_unit_conf(top, text):
    """The environment is the unit's; the command line is valid and starts nothing."""
    with open(f"{top}/node.conf", "w") as f:
        f.write(text)
    with open(UNIT) as f:
        name = re.search(r"^Environment=(\w+)=/etc/raftfs/%i.conf$", f.read(), re.M)[1]
    return subprocess.run([RAFTFS, "--version"], env={**os.environ, name: f"{top}/node.conf"},
                          capture_output=True, text=True)


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("text, words", [
    ("MOUNTPOINT=/mnt\nexport OPTIONS='-join a:1'\n", "line 2: .*OPTIONS=.*export"),
    ("\ufeffOPTIONS=-join a:1\r\n", "line 1: .*byte order mark"),
    ("  export\tMOUNTPOINT = /mnt", "line 1: .*MOUNTPOINT="),
    ("options=-join a:1\n", "line 1: .*upper case"),
    ("$OPTIONS=-join a:1\n", "line 1: .*OPTIONS="),
])
def test_a_setting_that_systemd_skips_is_a_usage_error(top, text, words):
    done = run_with_unit_conf(top, text)
    assert done.returncode == 2 and re.search(f"{top}/node.conf, {words}", done.stderr), done


@pytest.mark.needs_no_mount
def test_settings_that_systemd_reads_pass(top):
    done = run_with_unit_conf(top, "\ufeff# export OPTIONS=\n; options=\n\n=\nASAN_OPTIONS=a=1\n"
                                   " MOUNTPOINT = /mnt\r\nOPTIONS=-join a:1 \\\n -o x-options=1")
    assert (done.returncode, done.stderr) == (0, "")


# ---- --recover ----------------------------------------------------------------------------------

def test_recover_beside_a_majority(cluster, top):
    cluster.start(3, options=key_options(f"{top}/key"))
    node = cluster.leader()
    others = cluster.others(node)
    node.kill()  # the others have yet to elect a leader
    with open(f"{node.data}/identity") as f:
        identity = f.read()
    done = recover(node)
    assert done.returncode == 1 and "has a leader" in done.stderr and "--force" in done.stderr, done
    done = recover(node, *key_options(f"{top}/other.key"))
    assert done.returncode == 1 and "-key FILE" in done.stderr, done
    with open(f"{node.data}/identity") as f:
        assert f.read() == identity
    node.restart()
    cluster.wait_whole()

    node.stop()
    assert recover(node, "--force").returncode == 0
    node.start(options=["-key", f"{top}/key"])
    health = wait_health(node, "from before --recover")
    assert any(other.address in health for other in others)


@pytest.mark.long
def test_recover_beside_a_minority(cluster):
    cluster.start(2)
    voter, other = cluster.nodes
    other.stop()
    voter.wait("the loss of its quorum", lambda s: s["state"] != "leader")
    done = recover(other)
    assert done.returncode == 0, done


# ---- The data directory and the mount point -----------------------------------------------------

@pytest.mark.parametrize("how", ["rm -r $0", "mv $0 $0.old && cp -a $0.old $0", "rm $0/store.db"])
def test_a_member_exits_when_its_data_is_gone(cluster, how):
    cluster.start(2)
    node = cluster.nodes[1]
    node.hear("is a member now")
    node.write("k", "v")
    node.pause()
    run("sh", "-c", how, node.data)
    node.resume()
    node.hear("was deleted, moved or replaced")
    assert node.reap() == 1


def test_the_only_member_keeps_serving_the_last_copy(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    values = {f"k{i}": f"{i}" * 100000 for i in range(10)}
    for key, value in values.items():
        node.write(key, value)
    node.pause()
    shutil.rmtree(node.data)
    node.resume()
    wait_health(node, "data directory lost")
    fails_with(errno.EROFS, lambda: node.write("k0", "lost"))
    assert {key: node.read(key) for key in os.listdir(node.mount)} == values


def test_mounting_over_files_warns(cluster):
    node = cluster.add()
    node.start()
    node.stop()
    assert not any("not empty" in line for line in node.lines)
    node.write("stray", "written while the node was down")
    node.restart()
    assert any("warning" in line and "not empty" in line and "'stray'" in line
               for line in node.lines), node.lines


# ---- Snapshots ----------------------------------------------------------------------------------

def compact_log(node):
    """Afterwards a new member needs a snapshot."""
    for i in range(60):
        node.write("filler", str(i))
    return take_snapshot(node)


@pytest.mark.long
def test_a_snapshot_of_another_cluster_is_not_sent(cluster):
    other, node, joiner = cluster.add(), cluster.add(), cluster.add()
    other.start()
    for i in range(300):
        other.write("whose", f"the other cluster's {i}")
    backup = take_snapshot(other)
    node.start(options=["-o", "snapshot=5"])
    node.write("whose", "ours")
    compact_log(node)
    node.stop()
    stray = shutil.copy(backup, f"{node.data}/snapshots/backup.db")
    node.restart()
    joiner.start(join=node.address)
    joiner.wait_quorum(2)
    assert joiner.read("whose") == "ours"
    node.hear("backup.db is ignored")
    compact_log(node)
    assert os.path.exists(stray)


def test_snapshots_from_before_recover_stay_usable(cluster):
    node, joiner = cluster.add(), cluster.add()
    node.start(options=["-o", "snapshot=5"])
    compact_log(node)
    node.stop()
    node.start(options=["-o", "snapshot=0"])
    times = set(os.listdir(node.path(".raft/snapshots")))
    node.stop()
    assert recover(node).returncode == 0
    node.restart()
    assert times and set(os.listdir(node.path(".raft/snapshots"))) == times
    assert any(os.path.exists(node.path(f".raft/snapshots/{time}/k")) for time in times)
    joiner.start(join=node.address)
    joiner.wait_quorum(2)
    assert joiner.read("k") == "v"
    assert not any("ignored" in line for line in node.lines + joiner.lines)


# ---- --restore ----------------------------------------------------------------------------------

def test_an_index_from_before_a_restore_is_compacted(cluster, top):
    cluster.start(1)
    old = cluster.nodes[0]
    backup = shutil.copy(take_snapshot(old), f"{top}/backup.db")
    for i in range(20):
        old.write("k", str(i))
    index = old.status()["applied_index"]
    new = Cluster(f"{top}/new")
    try:
        node = new.add()
        run(RAFTFS, "--restore", backup, "-id", node.name, "-addr", node.address, "-data", node.data)
        node.start()
        node.wait_quorum(1)
        fd = os.open(node.path(f".raft/events@{index}"), os.O_RDONLY | os.O_NONBLOCK)
        try:
            assert os.read(fd, 4096).startswith(b"compacted ")
        finally:
            os.close(fd)
    finally:
        new.close()
