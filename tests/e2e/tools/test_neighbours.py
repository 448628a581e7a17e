# SPDX-License-Identifier: MIT
"""Beside a neighbour of ten times the size, a call may take at most 1.5 times the instructions.

A scan of a few hundred things is lost in a call's total. So the bound also holds for each function of the
daemon, which finds a scan at a small size, and names it.

Periodic work, such as saving the store, lands in any call, and in more of them under load. So the cheapest
rounds are compared, and a function is allowed a multiple of what it varies between rounds. A scan does not
vary. Such work may by chance be the same in all rounds beside one neighbour, so what the function usually
varies beside the others counts too.
"""
import collections
import fcntl
import os
import shutil
import statistics
import subprocess
import sys

import pytest

import instructions
import neighbour
from transactions import commit
from waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.common_paths, pytest.mark.slow_creators]

# The last three leave their traces in the mount.
KINDS = ["descriptors", "partly_read_files", "mappings", "locks", "waiters", "watches", "processes",
         "deferred_opens", "removed_open_files", "volumes"]
# An unlock has to ask about each deferred open (src/fuse/lock/release_order.h). Those last for a second.
KNOWN_TO_GROW = {("deferred_opens", "lock")}
ROUNDS = 3


def small_program(node):
    """Yields the name of each call that it has made."""
    reader = os.open(node.path("shared"), os.O_RDONLY)
    writer = os.open(node.path("shared"), os.O_WRONLY | os.O_TRUNC)
    yield "open"
    os.write(writer, b"value")
    yield "write"
    os.close(writer)
    yield "close"
    assert os.read(reader, 100) == b"value"
    os.close(reader)
    yield "read"
    os.rename(node.path("own"), node.path("renamed"))
    os.rename(node.path("renamed"), node.path("own"))
    yield "rename"
    own = os.open(node.path("own"), os.O_RDWR)
    for lock in fcntl.flock, fcntl.lockf:
        lock(own, fcntl.LOCK_EX)
        lock(own, fcntl.LOCK_UN)
    yield "lock"
    os.write(own, b"value")
    os.fsync(own)
    os.close(own)
    yield "fsync"
    commit(node.mount, "put key value")
    yield "transaction"


def measure(counter):
    """By call, the counts of each round. A first round pays for what is done once."""
    list(small_program(counter.node))
    counter.take()
    rounds = collections.defaultdict(list)
    for _ in range(ROUNDS):
        for call in small_program(counter.node):
            counts = counter.take()
            assert counts["libfuse3"], f"callgrind does not count the loop: {counts}"
            rounds[call].append({**counts, "total": counts.total()})
    return rounds


def of(function, rounds):
    return [counts.get(function, 0) for counts in rounds]


def variation(function, measurement):
    return max(max(sample := of(function, rounds)) - min(sample) for rounds in measurement.values())


def growth(small, large, added, measurements):
    """The functions that exceed the bound. A scan takes over two instructions for each added thing."""
    for call, rounds in large.items():
        for function in rounds[0]:
            before, after = min(of(function, small[call])), min(of(function, rounds))
            varied = [amount for other in measurements if (amount := variation(function, other))]
            usual = statistics.median_low(varied or [0])
            noise = max(variation(function, small), variation(function, large), usual)
            if after > 1.5 * before + 3 * noise + 2 * added:
                yield call, f"{function} grows from {before} to {after}"


def start(cluster, files):
    counter = instructions.Counter(node := cluster.add())
    node.wait_level()
    commit(node.mount, "mkdir many", "put shared value", "put own value")
    shutil.copy("/bin/cat", node.mount)
    for first in range(0, files, 100):
        commit(node.mount, *(f"put many/{number} value" for number in range(first, first + 100)))
    return counter


def measure_beside(counter, kind, size):
    """Beside a neighbour of that size, and beside one ten times as large."""
    node = counter.node
    with subprocess.Popen([sys.executable, neighbour.__file__, kind], cwd=node.mount, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        for count in size, 10 * size:
            print(count, file=other.stdin, flush=True)
            assert other.stdout.readline() == f"{count}\n"
            if kind == "waiters":
                eventually("all wait", lambda: node.read(".raft/locks").count("\n"),
                           lambda lines: lines > count, pause_s=0.2)
            yield measure(counter)
    assert other.returncode == 0


@pytest.mark.parametrize("kinds, size", [
    pytest.param(KINDS, 20, id="small"),
    *(pytest.param([kind], 400, id=kind, marks=pytest.mark.release) for kind in KINDS)])
def test_calls_cost_the_same_beside_a_larger_neighbour(cluster, kinds, size):
    counter = start(cluster, 10 * size)
    pairs = {kind: list(measure_beside(counter, kind, size)) for kind in kinds}
    measurements = sum(pairs.values(), [])
    found = [f"{kind}, {call}: {what}" for kind, pair in pairs.items()
             for call, what in growth(*pair, 9 * size, measurements)
             if (kind, call) not in KNOWN_TO_GROW]
    assert not found, "\n".join(found)
