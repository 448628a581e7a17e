# SPDX-License-Identifier: MIT
"""snapshots.py - writes enough keys to cause snapshots and log compaction, and inspects them."""
import os
import re
import threading
import time

from cluster import PATIENCE_S

WRITERS = 16
MAX_INFLIGHT = 64  # RAFT_MAX_INFLIGHT in src/raft/raft.h

# A snapshot after so many entries, and as many kept behind it; ten times as many for one that has
# just gone silent.
OFTEN = ["-o", "snapshot=200"]
LEFT_BEHIND = 2500


def put_many(node, count, pad=""):
    """Keys k0, k1, … with values v0, v1, …, several at a time."""
    failed = []

    def put(first):
        try:
            for i in range(first, count, WRITERS):
                node.write(f"k{i}", f"v{i}{pad}")
        except OSError as e:
            failed.append(e)

    threads = [threading.Thread(target=put, args=(i,)) for i in range(WRITERS)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    assert not failed, failed


def files(node):
    return sorted(os.listdir(f"{node.data}/snapshots"))


def newest(node):
    return dict(line.split(": ", 1) for line in node.read(".raft/snapshot").splitlines())


def pause_for_snapshot(node, leader):
    """
    Pauses a follower, and returns the last index that may be waiting in its socket.

    The leader goes on sending appends until MAX_INFLIGHT are unanswered, and under load each can
    carry hundreds of entries. These writes use them up, so that no later change reaches the node.
    """
    node.pause()
    for i in range(MAX_INFLIGHT):
        leader.write("count", str(i))
    return int(leader.status()["last_index"])


def fill(leader, pad=1000, without=None, beyond=0):
    """Writes until the leader's log is compacted past `beyond`, and past what `without` has."""
    put_many(leader, LEFT_BEHIND, pad="x" * pad)
    leader.write(".raft/snapshot", "\n")
    if without:  # a leader waits a while for a member that may be back at once
        leader.wait(f"silence of {without.name}", lambda s: silent_ms(s, without) > 4200)
    end = time.monotonic() + PATIENCE_S
    while first_index(leader) <= max(beyond, match(leader.status(), without) if without else 0) + 1:
        assert time.monotonic() < end, leader.status()
        leader.write("after", "x" * 500000)  # only what a checkpoint has synced is cut


def first_index(node):
    """The oldest entry that its log still has."""
    return int(re.search(r"^raftfs_first_index{.*} (\d+)$", node.read(".raft/metrics"), re.M)[1])


def match(status, node):
    return int(re.search(r"match=(\d+)", status[f"member.{node.name}"])[1])


def silent_ms(status, node):
    return int(re.search(r"contact_ms=(-?\d+)", status[f"member.{node.name}"])[1])
