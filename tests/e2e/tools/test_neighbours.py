# SPDX-License-Identifier: MIT
"""Beside a neighbour of ten times the size, a call may take at most 1.5 times the instructions.

A scan of a few hundred things is lost in a call's total. So the bound also holds for each function of the
daemon, which finds a scan at a small size, and names it.

Periodic work, such as saving the store, lands in any call, and in more of them under load. It also decides
which pages are read from the WAL. So two nodes take turns, one beside each neighbour, and chance is as
likely to burden the one as the other. A scan exceeds the bound in every round, and chance in at most half
of them. Rounds are added until that tells them apart.
"""
import collections
import contextlib
import fcntl
import itertools
import os
import shutil
import subprocess
import sys

import pytest

import instructions
import neighbour
from cluster import STRETCH, Cluster
from transactions import commit
from waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.common_paths]

# Each group has a test, so that they run side by side. A group's last kinds may leave traces in the mount.
GROUPS = {"small": ["descriptors", "partly_read_files", "waiters", "deferred_opens"],
          "small-others": ["mappings", "locks", "watches", "processes", "removed_open_files"],
          "small-volumes": ["links", "volumes"]}
KINDS = [kind for kinds in GROUPS.values() for kind in kinds]
# A function passes or fails once it has kept or exceeded the bound in so many rounds.
ROUNDS_TO_PASS, ROUNDS_TO_FAIL = 3, 32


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
    """One round's instructions, by call and function."""
    counter.take()
    measured = collections.Counter()
    for call in small_program(counter.node):
        counts = counter.take()
        measured.update({(call, function): count for function, count in counts.items()})
        measured[call, "total"] = counts.total()
    assert any(function == "libfuse3" for _, function in measured), "callgrind does not count the loop"
    return measured


def growth(small, large, added):
    """The functions that exceed the bound. A scan takes over two instructions for each added thing."""
    for counter in small, large:
        list(small_program(counter.node))  # pays for what is done once
    exceeded, figures = collections.Counter(), {}
    for rounds in itertools.count(1):
        before, after = measure(small), measure(large)
        for key in after:
            if after[key] > 1.5 * before[key] + 2 * added:
                exceeded[key] += 1
                figures[key] = f"{key[0]}: {key[1]} grows from {before[key]} to {after[key]}"
        suspects = [key for key, times in exceeded.items() if rounds - times < ROUNDS_TO_PASS]
        if rounds >= ROUNDS_TO_PASS and all(exceeded[key] >= ROUNDS_TO_FAIL for key in suspects):
            return [figures[key] for key in suspects]


def start(cluster, files):
    counter = instructions.Counter(node := cluster.add())
    node.wait_level()
    commit(node.mount, "mkdir many", "put shared value", "put own value")
    shutil.copy("/bin/cat", node.mount)
    for first in range(0, files, 100):
        commit(node.mount, *(f"put many/{number} value" for number in range(first, first + 100)))
    return counter


@contextlib.contextmanager
def beside(node, kind, count):
    with subprocess.Popen([sys.executable, neighbour.__file__, kind, str(count)], cwd=node.mount, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout.readline() == "ready\n"
        if kind == "waiters":
            eventually("all wait", lambda: node.read(".raft/locks").count("\n"),
                       lambda lines: lines > count, pause_s=0.2)
        yield
    assert other.returncode == 0


@pytest.fixture
def other_cluster(top):
    os.mkdir(path := f"{top}/other")
    with contextlib.closing(Cluster(path)) as cluster:
        yield cluster


@pytest.mark.parametrize("kinds, size", [
    *(pytest.param(kinds, 20, id=group) for group, kinds in GROUPS.items()),
    *(pytest.param([kind], 400, id=kind, marks=pytest.mark.release) for kind in KINDS)])
def test_calls_cost_the_same_beside_a_larger_neighbour(cluster, other_cluster, monkeypatch, kinds, size):
    if kinds == GROUPS["small"]:
        monkeypatch.setenv(STRETCH, "1000")  # the opens stay deferred through all rounds
    small, large = start(other_cluster, 10 * size), start(cluster, 10 * size)
    for kind in kinds:
        with beside(small.node, kind, size), beside(large.node, kind, 10 * size):
            found = growth(small, large, 9 * size)
        assert not found, "\n".join([f"beside {kind}:", *found])
