# SPDX-License-Identifier: MIT
"""The daemon's log: timestamps, levels, and the debug level."""
import datetime
import os
import re
import shutil
import signal

import pytest

from blocked_logs import blocked_log
from cluster import no_quorum, until_done
from key_files import new_key, put_keys
from waiting import eventually

LINE = re.compile(r"(\S+Z) raftfs node1: (info|warning|error): \S.*")
DEBUG = ["-o", "log=debug"]


def toggle_debug(node, state):
    node.process.send_signal(signal.SIGUSR1)
    node.hear(f"info: debug logging is {state}")


def test_each_line_has_utc_time_and_level(cluster):
    node = cluster.add()
    node.environment["TZ"] = "XXX-9"
    node.start(options=put_keys(node, new_key()))
    put_keys(node, "mistyped")
    node.process.send_signal(signal.SIGHUP)
    node.hear("error: keys not reloaded")
    node.stop()
    now = datetime.datetime.now(datetime.timezone.utc)
    for line in node.lines[:-1]:
        match = LINE.fullmatch(line)
        assert match, line
        assert abs(now - datetime.datetime.fromisoformat(match[1])) < datetime.timedelta(hours=1)


def test_a_blocked_log_holds_up_nothing(cluster):
    node, key = cluster.add(), new_key()
    node.start(options=put_keys(node, key))
    with blocked_log(node):
        put_keys(node, "mistyped")
        node.process.send_signal(signal.SIGHUP)
        eventually("the error", lambda: 'priority="error"} 1' in node.read(".raft/metrics"))
        put_keys(node, key)
        node.write("k", "v")
        node.process.send_signal(signal.SIGUSR2)
        node.wait("a restart in place", lambda s: s["restarts"] == "1")
        assert node.read("k") == "v"
        dropped = node.metric("messages_dropped_total")
    node.hear("restarted in place")
    node.hear(f"warning: dropped {dropped} log lines")
    assert dropped >= 2


def test_a_joining_node_lists_itself(cluster):
    cluster.start(2)
    cluster.nodes[1].hear("the members are now node1, node2")


def test_a_wiped_node_is_listed_as_its_own_replacement(cluster):
    cluster.start(3)
    first, _, wiped = cluster.nodes
    wiped.kill()
    shutil.rmtree(wiped.data)
    wiped.start(join=first.address)
    first.hear("the members are now node1, node2, node3, node3 (replacement)")


def test_sigusr1_toggles_debug_lines(cluster):
    cluster.start(2)
    one, two = cluster.nodes
    assert not any("debug" in line for line in one.lines), one.lines
    toggle_debug(one, "on")
    two.kill()
    one.hear(f"debug: disconnected from node2 at {two.address}")
    one.hear(f"debug: cannot connect to node2 at {two.address}: connection refused")
    two.restart()
    one.hear(f"debug: connected to node2 at {two.address}")
    one.hear("debug: accepted a connection from node2")
    cluster.wait_whole()
    toggle_debug(one, "off")
    until_done(lambda: os.listdir(one.mount))  # a debug line that was being written is out now
    one.process.send_signal(signal.SIGHUP)
    one.hear("keys reloaded")
    seen = len(one.lines)
    two.kill()
    one.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    one.stop()
    assert not any("debug:" in line for line in one.lines[seen:]), one.lines


def test_role_changes_name_their_cause(cluster):
    cluster.start(2, DEBUG)
    cluster.nodes[0].hear("candidate -> leader in term")
    cluster.nodes[0].hear(": won the election")
    old = cluster.leader()
    new, = cluster.others(old)
    until_done(lambda: old.write(".leader", new.name))
    new.hear(f"leadership transfer from {old.name}")
    new.hear(f"won the election with the vote from {old.name}")
    old.hear("leader -> follower")


@pytest.mark.long
def test_a_leader_without_a_majority_and_slow_requests(cluster):
    cluster.start(2, DEBUG)  # a request that comes after the timeout fails at once, and is not slow
    leader = cluster.leader()
    follower, = cluster.others(leader)
    follower.pause()
    with no_quorum():
        os.mkdir(leader.path("d"))
    leader.hear("debug: slow request: ")
    leader.hear("leader unknown: no response from a majority")
