# SPDX-License-Identifier: MIT
"""A node whose work does not advance says so, and gives up leadership if a voter could do better."""
import concurrent.futures
import contextlib
import os
import subprocess
import sys
import time

import pytest

from cluster import run, until_done, write_until_done
from commands import CTL, ctl, fails
from faults import FaultyDisk, delayed_calls
from links import Links
from same_options import wait_voters
from snapshots import OFTEN, fill, pause_for_snapshot
from writers import Writer, Writers

LARGE = "v" * 65536


def wait_health(node, *words):
    return node.wait(f"health: {words}", lambda s: all(word in s["health"] for word in words))


def wait_all_ok(cluster):
    for node in cluster.nodes:
        node.wait("health: ok", lambda s: s["health"] == "ok" and s["stalled"] == "-")


def wait_replaced(node, old):
    node.wait("another leader", lambda s: s["leader"] not in ("-", old.name))


def stalled_work(node):
    return [line.split('work="')[1].split('"')[0] for line in node.read(".raft/metrics").splitlines()
            if line.startswith("raftfs_stalled{") and line.endswith(" 1")]


def try_write(node, key, value):
    with contextlib.suppress(OSError):
        node.write(key, value)


def start(cluster, options=()):
    cluster.start_all(options)
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    return leader, *cluster.others(leader)


# ---- Links that drop large packets ----------------------------------------------------------

def set_port_mtu(node, mtu):
    run("ip", "link", "set", node.outside, "mtu", str(mtu))


def add_with_jumbo_frames(cluster, count):
    cluster.add_namespaces(count)
    for node in cluster.nodes:
        run("ip", "-n", node.netns, "link", "set", "eth0", "mtu", "9000", "gso_max_segs", "1")
        set_port_mtu(node, 9000)


def start_with_jumbo_frames(cluster, count=3):
    add_with_jumbo_frames(cluster, count)
    return start(cluster)


@pytest.mark.long
@pytest.mark.parametrize("through", ["leader", "follower"])
def test_a_leader_behind_a_wrong_mtu_steps_down(cluster, through):
    """A follower's large change never reaches the leader's log, so there the probe finds the fault."""
    old, other, _ = start_with_jumbo_frames(cluster)
    set_port_mtu(old, 1500)
    try_write(old if through == "leader" else other, "large", LARGE)
    old.hear("gave up leadership")
    wait_replaced(other, old)
    write_until_done(other, "large", LARGE)
    for node in cluster.nodes:
        wait_health(node, f"{old.name} answers heartbeats but receives no entries; check the MTU")
    assert "entries" in stalled_work(old)
    set_port_mtu(old, 9000)
    wait_all_ok(cluster)
    cluster.wait_equal()


@pytest.mark.long
def test_one_of_two_voters_keeps_leading_and_wait_fails(cluster):
    leader, other = start_with_jumbo_frames(cluster, 2)
    term = leader.status()["term"]
    set_port_mtu(leader, 1500)
    try_write(leader, "large", LARGE)
    leader.hear(f"{other.name} answers heartbeats but receives no entries")
    for node in cluster.nodes:
        node.wait("the stall", lambda s: "commits" in s["stalled"])
        fails([CTL, "-m", node.mount, "-t", "0.2", "wait"], 4, "check the MTU")
    assert leader.status()["term"] == term
    set_port_mtu(leader, 9000)
    wait_all_ok(cluster)


@pytest.mark.long
def test_a_dead_standby_hides_no_starved_voter(cluster):
    add_with_jumbo_frames(cluster, 4)
    leader, starved, third, standby = cluster.nodes
    for node in cluster.nodes:
        node.start(None if node is leader else leader.address, ["-o", "voters=3"])
        write_until_done(node, "key", node.name)
        wait_voters(leader, cluster.nodes[:3][:cluster.nodes.index(node) + 1])
    leader.wait_level()
    leader.write(".leader", leader.name)
    standby.kill()
    wait_health(starved, f"if the standby {standby.name} is permanently lost")
    set_port_mtu(starved, 1500)
    leader.write("large", LARGE)
    for node in leader, starved, third:
        wait_health(node, f"{starved.name} answers heartbeats but receives no entries")
    set_port_mtu(starved, 9000)
    wait_health(starved, f"if the standby {standby.name} is permanently lost")


@pytest.mark.long
def test_a_slow_link_causes_no_election(cluster):
    """The one entry takes twice as long as a leader may go without progress."""
    with contextlib.closing(Links(cluster, 3, round_trip_ms=2, rate=12_000)):
        leader, *_ = start(cluster, ["-o", "timeout=60"])
        term = leader.status()["term"]
        with open(leader.path("large"), "wb", buffering=0) as f:
            f.write(os.urandom(120_000))
        status = leader.status()
        assert (status["term"], status["health"]) == (term, "ok")
        assert not [line for line in leader.lines if "no entries" in line]


@pytest.mark.release
@pytest.mark.parametrize("sync_s", [0.8, 2.3])
def test_voters_with_slow_disks_elect_a_leader(three, sync_s):
    """The candidate's sync and then the voter's take longer than an election timeout."""
    leader = three.leader()
    a, b = three.others(leader)
    with delayed_calls(a, "fdatasync", sync_s), delayed_calls(b, "fdatasync", sync_s):
        leader.kill()
        write_until_done(a, "key", "value")
    assert until_done(lambda: b.read("key")) == "value"


@pytest.mark.long
def test_a_followers_slow_upload_is_no_stall(cluster):
    """The one change takes 14 s to reach the leader."""
    cluster.add_namespaces(2)
    _, follower = start(cluster, ["-o", "timeout=60"])
    run("ip", "-n", follower.netns, "link", "set", "eth0", "gso_max_segs", "1")
    run("tc", "-n", follower.netns, "qdisc", "add", "dev", "eth0", "root", "tbf",
        "rate", "600kbit", "burst", "4k", "limit", "1m")
    with open(follower.path("large"), "wb", buffering=0) as f:
        f.write(os.urandom(1_000_000))
    assert not [line for line in follower.lines if "changes stalled" in line]


@pytest.mark.long
def test_a_follower_without_a_link_to_the_leader_names_the_remedy(cluster):
    cluster.add_namespaces(3)
    leader, cut, third = start(cluster)
    run("ip", "-n", cut.netns, "route", "add", "blackhole", leader.address.partition(":")[0])
    wait_health(cut, f"{leader.address} cannot be reached from this node",
                f"raftfsctl lead {third.name} on {third.name}", "If it has none, start the stopped members")
    wait_health(third, f"{cut.name} at {cut.address} cannot be reached",
                f"the leader, {leader.name}, gets no answer")
    ctl(third, "lead", third.name)
    write_until_done(cut, "key", "value")


# ---- Stores that cannot be written ----------------------------------------------------------

def start_with_faulty_stores(cluster):
    disks = {node: FaultyDisk(node, "store.db-wal") for node in (cluster.add() for _ in range(3))}
    return disks, *start(cluster)


@pytest.mark.long
def test_a_leader_that_cannot_write_its_store_transfers_leadership(cluster):
    disks, old, other, _ = start_with_faulty_stores(cluster)
    disks[old].make("unwritable")
    other.write("large", LARGE)
    os.setxattr(other.path("large"), "user.raftfs.ttl", b"1")
    wait_health(old, "applying stalled", "store.db cannot be written: Input/output error")
    assert "applying" in stalled_work(old)
    fails([CTL, "-m", old.mount, "-t", "0.2", "wait"], 4, "applying stalled")
    wait_replaced(other, old)
    wait_health(other, f"{old.name}: applying stalled")
    other.wait("the expiry", lambda s: s["keys"] == "0")
    disks[old].remove("unwritable")
    wait_all_ok(cluster)
    cluster.wait_equal()


@pytest.mark.long
def test_a_leader_that_cannot_read_its_store_transfers_leadership(cluster):
    """No file changes, so it is the search for expired files that meets the fault."""
    disks = {node: FaultyDisk(node, "store.db") for node in (cluster.add() for _ in range(3))}
    old, other, _ = start(cluster)
    other.write("key", "value")
    os.setxattr(other.path("key"), "user.raftfs.ttl", b"3600")
    cluster.wait_equal()
    disks[old].make("unreadable")
    old.hear("transferring leadership, because")
    wait_replaced(other, old)


@pytest.mark.long
def test_changes_that_time_out_are_reported_without_a_known_cause(cluster):
    """The only member's log stalls. An idle node does not write to find out that it works again."""
    node = cluster.add()
    disk = FaultyDisk(node, "log/")
    node.start(options=["-o", "timeout=1"])
    node.wait_quorum(1)
    write_until_done(node, "key", "value")
    with disk.stall():
        node.wait("the stall", lambda s: try_write(node, "key", "v") or "changes" in s["stalled"])
        assert {"changes", "commits"} <= set(node.wait("both", lambda s: "commits" in s["stalled"])
                                             ["stalled"].split())
    index = node.wait("the commit", lambda s: s["commit_index"] == s["last_index"])["last_index"]
    node.hear("no work is stalled any more")
    wait_all_ok(cluster)
    assert node.status()["last_index"] == index


@pytest.mark.long
def test_a_client_reports_its_stalled_changes(fleet):
    """Its member's log stalls, so barriers pass and the feed looks sound."""
    disk = FaultyDisk(fleet.add(), "log/")
    fleet.start_all()
    client = fleet.client(fleet.volume("app", "rw"), options=["-o", "timeout=2"])
    write_until_done(client, "key", "value")
    with disk.stall():
        client.wait("the stall",
                    lambda s: try_write(client, "key", "v") or s["health"].startswith("changes stalled"))
        assert stalled_work(client) == ["changes"]
        client.hear("changes stalled")
    write_until_done(client, "key", "value")
    client.wait_healthy()


# ---- No false alarms ------------------------------------------------------------------------

@pytest.mark.long
def test_a_read_counts_only_the_time_in_which_the_node_runs(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "store.db")
    node.start()
    write_until_done(node, "large", "v" * 8_000_000)
    node.stop()
    node.start(options=["-o", "timeout=120"])
    write_until_done(node, "key", "value")
    with (open(node.path("large"), "rb", buffering=0) as f, concurrent.futures.ThreadPoolExecutor() as pool,
          disk.stall("stall-read")):
        read = pool.submit(os.pread, f.fileno(), 5, 4_000_000)
        disk.wait_stalled()
        node.pause()
        time.sleep(10.5)  # the pause is what is tested
        node.resume()
        for _ in range(5):
            assert "reads" not in node.status()["stalled"]
        node.wait("the stall", lambda s: "reads" in s["stalled"])
    assert read.result() == b"vvvvv"
    wait_all_ok(cluster)


@pytest.mark.long
def test_a_member_that_installs_a_snapshot_is_not_stalled(cluster):
    leader, _, lags = [cluster.add() for _ in range(3)]
    disk = FaultyDisk(lags, "snapshots/")
    lags.own_options = ["-o", "timeout=2"]
    cluster.start_all(OFTEN)
    leader.write(".leader", leader.name)
    fill(leader, pad=0, without=lags, beyond=pause_for_snapshot(lags, leader))
    with disk.stall():
        lags.resume()
        wait_health(lags, "waiting for a snapshot")
        end = time.monotonic() + 12
        while time.monotonic() < end:
            try_write(lags, "key", "value")
            assert not {"changes", "reads"} & set(lags.status()["stalled"].split())
            time.sleep(0.2)  # between samples
    cluster.wait_equal()


@pytest.mark.release
def test_load_causes_no_election_and_no_alarm(three):
    """64 writers and a busy loop on each core, for 30 s."""
    for node in three.nodes:
        node.wait_level()
    wait_all_ok(three)
    term = three.leader().status()["term"]
    writers = Writers(three)
    writers.all = [Writer(three.nodes[i % 3], f"key{i}") for i in range(64)]
    loops = [subprocess.Popen([sys.executable, "-c", "while True: pass"])
             for _ in os.sched_getaffinity(0)]
    try:
        with writers:
            end = time.monotonic() + 30
            while time.monotonic() < end:
                for status in (node.status() for node in three.nodes):
                    assert (status["term"], status["health"], status["stalled"]) == (term, "ok", "-")
                time.sleep(0.1)  # between samples
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()
