# SPDX-License-Identifier: MIT
"""A node whose requests only time out is not ok, however busy it is, and says what is slow."""
import contextlib
import fcntl
import os
import subprocess
import time

import pytest

from cluster import PATIENCE_S, until_done, write_until_done
from commands import CTL, ctl, fails
from locking import enqueue, opened
from same_options import wait_health
from slowness import SlowDisk, SlowLink
from writers import Writer, Writers

pytestmark = pytest.mark.long
REWRITE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC


def start(cluster, options=()):
    cluster.start_all(options)
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    write_until_done(leader, "small", "v")
    return leader, *cluster.others(leader)


def copy_in(node, megabytes):
    for i in range(megabytes):
        with open(node.path(f"large{i}"), "wb", buffering=0) as f:
            f.write(os.urandom(1_000_000))


def wait_timing_out(node, kind, request):
    def says_so(status):
        with contextlib.suppress(OSError):
            request()
        return kind in status["timing_out"]
    status = node.wait(f"timeouts of {kind}", says_so)
    assert status["health"] != "ok"
    assert f'requests="{kind}"}} 1' in node.read(".raft/metrics")
    return status


def wait_recovered(nodes):
    for node in nodes:
        write_until_done(node, "other", "w")  # appends to "small" that have timed out may still land
    for node in nodes:
        node.wait("health: ok", lambda s: (s["health"], s["timing_out"]) == ("ok", "-"))


def test_a_follower_behind_a_slow_link(cluster):
    cluster.add_namespaces(3)
    links = {node: SlowLink(node) for node in cluster.nodes}
    leader, slow, other = start(cluster)
    term = leader.status()["term"]
    links[slow].set(True)
    copy_in(leader, 10)
    status = wait_timing_out(slow, "reads", lambda: slow.read("small"))
    assert status["stalled"] == "-"
    assert f"The link between this node and the leader, {leader.name}, is too slow" in status["health"]
    slow.hear("reads time out: none has succeeded for over 10 s")
    fails([CTL, "-m", slow.mount, "-t", "0.2", "wait"], 4, "reads time out")
    for node in leader, other:
        wait_health(node, f"{slow.name}: requests time out")
    links[slow].set(False)
    wait_recovered(cluster.nodes)
    slow.hear("requests no longer time out")
    assert leader.status()["term"] == term


def test_a_follower_on_which_many_reads_time_out(cluster):
    cluster.add_namespaces(3)
    links = {node: SlowLink(node) for node in cluster.nodes}
    for node in cluster.nodes[1:]:
        node.own_options = ["-o", "timeout=1"]
    start(cluster, ["-o", "lease=off"])
    leader, slow, _ = cluster.nodes
    write_until_done(leader, ".leader", leader.name)
    links[slow].set(True)

    def read():
        return subprocess.Popen([CTL, "-m", slow.mount, "get", "small"], stderr=subprocess.DEVNULL)

    def says_so(status):
        if "reads time out: a quarter or more" in status["health"]:
            return True
        until_done(lambda: slow.read("small"))
        write_until_done(leader, "large", "x" * 450_000)
        for reader in [read() for _ in range(20)]:
            reader.wait(PATIENCE_S)
        return False
    assert slow.wait("partial timeouts", says_so)["timing_out"] == "-"
    links[slow].set(False)
    ctl(slow, "-t", str(PATIENCE_S), "wait")


def test_a_leader_behind_a_slow_link(cluster):
    """Reads need no entries, so they go on."""
    cluster.add_namespaces(3)
    links = {node: SlowLink(node, "256kbit") for node in cluster.nodes}
    leader, other, _ = start(cluster)
    term = leader.status()["term"]
    with open(leader.path("large"), "ab", buffering=0) as large, \
            open(other.path("small"), "ab", buffering=0) as small:
        os.fsync(large.fileno())
        links[leader].set(True)
        with pytest.raises(TimeoutError):
            large.write(os.urandom(1_000_000))
        status = wait_timing_out(other, "changes", lambda: small.write(b"v"))
        assert (status["timing_out"], status["stalled"]) == ("changes", "-")
        assert f"the leader, {leader.name}, is too slow" in status["health"]
        wait_health(leader, "changes time out", "its link to the other voters is too slow")
        links[leader].set(False)
    wait_recovered(cluster.nodes)
    assert leader.status()["term"] == term


def test_a_follower_with_a_slow_disk(cluster):
    disks = {node: SlowDisk(node) for node in (cluster.add() for _ in range(3))}
    leader, slow, _ = start(cluster)
    disks[slow].set(2)
    copy_in(leader, 48)
    wait_timing_out(slow, "reads", lambda: slow.read("small"))
    wait_health(slow, "reads time out", f"stores changes too slowly: check the disk of {slow.data}")
    disks[slow].set(0)
    wait_recovered(cluster.nodes)


def test_a_client_whose_heartbeats_pass_too_late(fleet):
    """Its feed is never behind for long enough to be reported, but each read gives up before."""
    fleet.add_namespaces(1)
    fleet.start_all()
    client = fleet.client(fleet.volume("app", "rw"), options=["-o", "timeout=1"])
    write_until_done(client, "small", "v")
    link = SlowLink(client)
    link.set(True)
    seen = set()

    def read_behind_a_value():
        if (records := client.count("records")) not in seen:
            seen.add(records)
            large.write(os.urandom(350_000))
        client.read("small")
    with open(fleet.nodes[0].path("app/large"), "ab", buffering=0) as large:
        wait_timing_out(client, "reads", read_behind_a_value)
    client.hear("reads time out")
    link.set(False)
    wait_recovered([client])


def test_waiting_for_a_lock_or_a_rewrite_is_no_timeout(fleet):
    """On a member and on a client. The rewrite lasts as long because its deadlines are stretched."""
    fleet.start(2)
    leader, other = fleet.nodes
    client = fleet.client(fleet.volume("app", "rw"))
    waiting = {other: other.path("app"), client: client.mount}
    with contextlib.ExitStack() as stack:
        waiters = []
        with opened(leader.path("app/lock")) as lock, opened(leader.path("app/key"), REWRITE) as key:
            fcntl.flock(lock, fcntl.LOCK_EX)
            for directory in waiting.values():
                waiters.append(stack.enter_context(enqueue(
                    leader, lambda d=directory: subprocess.Popen(["flock", f"{d}/lock", "true"]))))
            os.write(key, b"v")
            for directory in waiting.values():
                for argv in ["cat", f"{directory}/key"], ["cp", "/proc/version", f"{directory}/key"]:
                    waiters.append(stack.enter_context(subprocess.Popen(argv, stdout=subprocess.DEVNULL)))
            end = time.monotonic() + 12
            while time.monotonic() < end:
                os.write(key, b"v")
                for status in (node.status() for node in (leader, *waiting)):
                    assert (status["health"], status["timing_out"]) == ("ok", "-")
                time.sleep(0.2)  # between samples
            assert [waiter.poll() for waiter in waiters] == [None] * 6
        assert [waiter.wait(PATIENCE_S) for waiter in waiters] == [0] * 6


@pytest.mark.release
def test_small_writes_on_slow_disks_cause_no_election_and_no_alarm(cluster):
    """64 writers on disks of 10 MB/s, for 30 s."""
    disks = [SlowDisk(cluster.add()) for _ in range(3)]
    leader, *_ = start(cluster)
    wait_recovered(cluster.nodes)
    term = leader.status()["term"]
    for disk in disks:
        disk.set(10)
    writers = Writers(cluster)
    writers.all = [Writer(cluster.nodes[i % 3], f"key{i}") for i in range(64)]
    with writers:
        end = time.monotonic() + 30
        while time.monotonic() < end:
            for status in (node.status() for node in cluster.nodes):
                assert (status["term"], status["health"], status["timing_out"]) == (term, "ok", "-")
            time.sleep(0.1)  # between samples
