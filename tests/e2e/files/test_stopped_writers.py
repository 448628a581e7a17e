# SPDX-License-Identifier: MIT
"""
A node is stopped (SIGSTOP, a paused machine) between a client's open(2) and its write(2), for
longer than any deadline. When it goes on, the write that waits is read before a deadline counts.
"""
import os
import subprocess
import sys
import threading
import time

import pytest

from changes import commands_on
from cluster import PATIENCE_S, STRETCH
from syscall_abi import waits_in
from waiting import eventually

DEADLINES_MS = {"old": 1000, "fresh": 20}  # of a truncation and of a creation, for their write
STRETCHED_MS = 2000  # so that the client stops the node in time on a slow machine
STOPPED_S = 2.5

CLIENT = """
import os, signal, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
for pid in sys.argv[2:]:
    os.kill(int(pid), signal.SIGSTOP)
print("opened", flush=True)
sys.stdin.readline()
os.write(fd, b"new\\n")
"""


class Writer:
    """`echo new > key`, held between its open(2) and its write(2). With `stops`, it stops the node there."""

    def __init__(self, node, key, stops=False):
        argv = [sys.executable, "-c", CLIENT, node.path(key), *[str(node.process.pid)] * stops]
        self.process = subprocess.Popen(argv, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout.readline() == "opened\n"

    def write(self):
        """Returns once the write waits for the node."""
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        eventually("a write", lambda: waits_in(self.process.pid, "write"), pause_s=0.001)

    def wait(self):
        assert self.process.wait(PATIENCE_S) == 0


class Reader(threading.Thread):
    """Reads the key on a node all the time, until it is the new value."""

    def __init__(self, node, key):
        super().__init__(daemon=True)
        self.node, self.key, self.seen = node, key, set()
        self.start()

    def run(self):
        while "new\n" not in self.seen:
            self.seen.add(read_or_none(self.node, self.key))


def read_or_none(node, key):
    try:
        return node.read(key)
    except FileNotFoundError:
        return None


@pytest.fixture
def three(cluster, monkeypatch, key):
    monkeypatch.setenv(STRETCH, str(STRETCHED_MS // DEADLINES_MS[key]))
    cluster.start(3)
    return cluster


def stop_between(cluster, key, meanwhile=lambda: None):
    """The values that readers saw afterwards."""
    leader = cluster.leader()
    stopped, other = cluster.others(leader)
    writer = Writer(stopped, key, stops=True)
    stopped.pause()
    writer.write()
    meanwhile()
    time.sleep(STOPPED_S)
    readers = [Reader(node, key) for node in (leader, other)]
    stopped.resume()
    writer.wait()
    for reader in readers:
        reader.join(PATIENCE_S)
    assert stopped.read(key) == "new\n"
    return set.union(*[reader.seen for reader in readers])


@pytest.mark.long
@pytest.mark.parametrize("key", ["old", "fresh"])
@pytest.mark.common_paths
def test_no_reader_sees_the_empty_value(three, key):
    """Each value is one command, though its write came late."""
    before = {"old": "a longer value\n", "fresh": None}[key]
    if before:
        three.nodes[0].write(key, before)
    for _ in range(4):
        for node in three.nodes:
            read_or_none(node, key)  # waits for the end of the last rewrite
        with commands_on(three.leader(), key) as commands:
            assert stop_between(three, key) <= {before, "new\n"}
        assert len(commands) == 1
        if before:
            three.nodes[0].write(key, before)
        else:
            os.unlink(three.nodes[0].path(key))


@pytest.mark.parametrize("key", ["old", "fresh"])
def test_a_value_of_another_node_does_not_mix(three, key):
    if key == "old":
        three.nodes[0].write(key, "value\n")
    leader = three.leader()
    seen = stop_between(three, key, lambda: leader.write(key, "a longer value\n"))
    assert seen <= {"a longer value\n", "new\n"}


def test_time_that_a_node_has_missed_is_no_timeout(cluster):
    """A write waits for a quorum; its node is paused for longer than the timeout, and resumes."""
    cluster.start(3, options=["-o", "timeout=2"])
    node = cluster.others(cluster.leader())[0]
    others = cluster.others(node)
    writer = Writer(node, "key")
    for other in others:
        other.pause()
    writer.write()
    node.pause()
    for other in others:
        other.resume()
    time.sleep(2.5)
    node.resume()
    writer.wait()
    assert others[0].read("key") == "new\n"
