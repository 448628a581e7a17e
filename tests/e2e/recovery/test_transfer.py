# SPDX-License-Identifier: MIT
"""Members that need what the others' logs no longer hold: snapshots travel, and are installed."""
import fcntl
import glob
import mmap
import os
import re
import shutil
import time

import pytest

from cluster import PATIENCE_S, run
from snapshots import LEFT_BEHIND, OFTEN, fill, first_index, newest, pause_for_snapshot
from writers import Writer, Writers

TRANSFER_S = 4


def filled(node):
    return node.read(f"k{LEFT_BEHIND - 1}").startswith(f"v{LEFT_BEHIND - 1}x")


def received(node):
    """Bytes of the snapshot that is coming in; 0: none is."""
    try:
        return sum(os.path.getsize(path) for path in glob.glob(f"{node.data}/snapshots/incoming*"))
    except OSError:  # whole now, and renamed
        return 0


def wait_received(node, enough):
    end = time.monotonic() + PATIENCE_S
    while received(node) < enough:
        assert time.monotonic() < end, (received(node), node.lines)
        assert node.process.poll() is None, node.lines
        time.sleep(0.001)


def add_slow(cluster, links, count):
    """New nodes whose transfer lasts long enough for a test that runs late to interrupt it."""
    rate = int(newest(cluster.leader())["bytes"]) // TRANSFER_S
    links(count, round_trip_ms=0, rate=rate)
    return cluster.nodes[-count:]


def starts(node):
    """From where on and from whom the node says that it receives: (index, name, byte), …"""
    said = [re.search(r"receiving the snapshot of entry (\d+) from (.+), from byte (\d+) ", line)
            for line in node.lines]
    return [(int(m[1]), m[2], int(m[3])) for m in said if m]


def check_shown(node):
    """What .status and .raft/snapshot say of the newest snapshot is there."""
    before = int(node.status()["snapshot_index"])  # it may be taking one of its own
    shown = newest(node)
    assert before <= int(shown["index"]) <= int(node.status()["snapshot_index"])
    assert os.path.getsize(shown["file"]) == int(shown["bytes"])
    assert not glob.glob(f"{node.data}/snapshots/incoming*")


@pytest.mark.long
def test_a_new_node_joins_while_others_write(cluster):
    cluster.start(3, OFTEN)
    fill(cluster.leader())
    with Writers(cluster) as writers:
        writers.wait_progress()
        new = cluster.add()
        new.start(join=cluster.nodes[0].address, options=OFTEN)
        new.hear("is installed")
        cluster.wait_whole()
        writers.wait_progress()
    assert filled(new)
    check_shown(new)
    for node in cluster.nodes:  # and it starts on what it has now
        node.kill()
    for node in cluster.nodes:
        node.restart()
    cluster.wait_whole()
    cluster.wait_equal()


def test_one_that_was_away_and_one_that_lost_its_disk(cluster):
    cluster.start(3, OFTEN)
    leader = cluster.leader()
    away, wiped = cluster.others(leader)
    away.kill()
    fill(leader, without=away)
    away.restart()
    away.hear("is installed")
    cluster.wait_whole()
    cluster.wait_equal()
    assert filled(away)
    check_shown(away)
    wiped.kill()
    shutil.rmtree(wiped.data)
    wiped.start(join=leader.address, options=OFTEN)
    wiped.hear("is installed")
    cluster.wait_whole()
    cluster.wait_equal()
    assert filled(wiped)


@pytest.mark.release
def test_receiver_and_sender_die(cluster, links):
    cluster.start(3, OFTEN)
    fill(cluster.leader(), pad=8000)
    one, two = add_slow(cluster, links, 2)
    one.spawn(join=cluster.nodes[0].address, options=OFTEN)
    wait_received(one, 4 << 20)
    one.kill()
    assert starts(one)[0][2] == 0
    had = received(one)
    one.restart()
    one.hear("is installed")
    index, _, byte = starts(one)[0]
    assert 0 < byte <= had  # what had come was not sent again
    assert f"the snapshot of entry {index} is installed" in "\n".join(one.lines)

    two.start(join=cluster.nodes[0].address, options=OFTEN)
    wait_received(two, 1 << 20)
    sender = cluster.leader()
    sender.kill()
    two.hear("is installed")
    sender.restart()
    cluster.wait_whole()
    cluster.wait_equal()
    for node in one, two:
        assert filled(node)
        check_shown(node)


@pytest.mark.real_deadlines
@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_files_that_are_open_meanwhile(cluster, consistency):
    """…on a node that stands still and is left behind; its own writer sees no error either."""
    cluster.start(3, [*OFTEN, "-o", "timeout=60", "-o", f"consistency={consistency}"])
    leader = cluster.leader()
    lags = cluster.others(leader)[0]
    size = 2 << 20  # beyond what is read in one version
    for name in "small", "gone", "written", "mapped", "replaced":
        leader.write(name, f"old {name}")
    leader.write("large", "a" * size)
    cluster.wait_equal()

    def fd(name, flags=os.O_RDONLY):
        return os.open(lags.path(name), flags)

    fds = {name: fd(name) for name in ("small", "gone", "large", "replaced")}
    fds |= {name: fd(name, os.O_RDWR) for name in ("written", "mapped")}
    for name, f in fds.items():
        assert os.pread(f, 5, 0) == (b"aaaaa" if name == "large" else f"old {name}".encode()[:5])
    shown = mmap.mmap(fds["mapped"], 10)
    assert shown[:] == b"old mapped"
    writer = Writer(lags, "its own")
    writer.start()
    writer.wait_progress(3)
    sent = pause_for_snapshot(lags, leader)
    for name in "small", "written", "mapped":
        leader.write(name, f"new {name}")
    os.unlink(leader.path("gone"))
    leader.write("other", "new replaced")
    os.rename(leader.path("other"), leader.path("replaced"))
    f = os.open(leader.path("large"), os.O_WRONLY)
    os.pwrite(f, b"b" * 5, 0)
    os.close(f)
    fill(leader, without=lags, beyond=sent)
    lags.resume()
    lags.hear("is installed")
    writer.wait_progress(3)
    writer.stop.set()
    writer.join()
    assert writer.failed is None, writer.failed
    cluster.wait_equal()
    assert leader.read("its own") == str(writer.done)

    def shows(condition):
        """At once; a local view and a mapping a moment later, when the kernel has been told."""
        end = time.monotonic() + PATIENCE_S
        while not condition():
            assert consistency == "local" and time.monotonic() < end

    shows(lambda: os.pread(fds["small"], 64, 0) == b"new small")
    shows(lambda: os.pread(fds["written"], 64, 0) == b"new written")
    shows(lambda: os.pread(fds["large"], 7, 0) == b"bbbbbaa")
    shows(lambda: not os.path.exists(lags.path("gone")))
    shows(lambda: lags.read("replaced") == "new replaced")
    end = time.monotonic() + PATIENCE_S
    while shown[:] != b"new mapped":
        assert time.monotonic() < end
    for name in "gone", "replaced":  # no name leads to these any more
        assert os.pread(fds[name], 64, 0) == f"old {name}".encode()
        assert os.fstat(fds[name]).st_nlink == 0
    os.pwrite(fds["written"], b"own", 0)
    cluster.wait_equal()
    assert leader.read("written") == "own written"
    shown.close()
    for f in fds.values():
        os.close(f)
    assert filled(lags)


@pytest.mark.release
@pytest.mark.real_deadlines
def test_a_slow_uplink_with_a_long_queue_costs_no_election_and_no_lock(cluster):
    """Heartbeats share that queue, in which a full window would take 8 s."""
    cluster.add_namespaces(4)
    new = cluster.nodes.pop()
    cluster.start_all(["-o", "snapshot=4"])
    leader = cluster.leader()
    leader.write("lock", "")
    leader.write("large", "x" * (10 << 20))
    leader.write(".raft/snapshot", "\n")
    while first_index(leader) < 10:
        leader.write("filler", "x" * 500000)
    cluster.wait_equal()
    cluster.nodes.append(new)
    term = leader.status()["term"]
    with open(cluster.others(leader)[0].path("lock"), "ab", buffering=0) as held, \
            open(leader.path("lock")) as rival:
        fcntl.flock(held, fcntl.LOCK_EX)
        run("tc", "-n", leader.netns, *"qdisc add dev eth0 root tbf rate 4mbit burst 16k latency 10s".split())
        new.start(join=leader.address, options=OFTEN)
        for mib in range(1, 9):
            wait_received(new, mib << 20)
            with pytest.raises(BlockingIOError):
                fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
            held.write(b"x")
    new.hear("is installed")
    assert leader.status()["term"] == term


def begins_to_install(node):
    """Waits until the node installs what it has received; False: it did so before it started."""
    end = time.monotonic() + PATIENCE_S
    node.hear("serves")
    while time.monotonic() < end:
        with node.heard:
            if any("replaces the store" in line for line in node.lines):
                return True
            node.heard.wait(0.02)
        if int(node.status()["applied_index"]) >= LEFT_BEHIND:
            return False
    raise AssertionError(node.lines)


@pytest.mark.long
def test_kill_at_any_moment(cluster, links):
    cluster.start(3, OFTEN)
    fill(cluster.leader(), pad=4000)
    (new,) = add_slow(cluster, links, 1)
    new.spawn(join=cluster.nodes[0].address, options=OFTEN)
    for part in range(1, 5):  # while it comes
        wait_received(new, part << 20)
        new.kill()
        new.respawn()
    new.hear("replaces the store")
    kills = 0
    while begins_to_install(new):  # while it is put in the store's place
        with new.heard:
            new.heard.wait(0.06 * kills)
        new.kill()
        new.respawn()
        kills += 1
    cluster.wait_whole()
    cluster.wait_equal()
    assert filled(new)
    check_shown(new)
