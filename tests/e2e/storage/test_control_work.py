# SPDX-License-Identifier: MIT
"""Lock checks, writes and restarts do not wait behind bulk work on a slow disk.

Each test shows an order of events: its bulk work would outlast the test, until the disk is fast again.
"""
import contextlib
import fcntl
import os
import random
import signal
import struct
import subprocess
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait

import pytest

from cluster import PATIENCE_S, readable
from commands import CTL
from locking import is_free, opened
from restarts import await_request, try_restart
from slowness import SlowDisk
from transactions import commit
from waiting import eventually

MIB = 1 << 20
READERS = 48
LAST_KEY = 3000
OPTIONS = ["-o", f"history=off,scrub=off,timeout={PATIENCE_S}"]

pytestmark = pytest.mark.common_paths


@pytest.fixture(params=["member", "client"])
def slow(fleet, request):
    """A node and its disk."""
    node = fleet.add()
    disk = SlowDisk(node, slow_reads=True)
    fleet.start_all(OPTIONS)
    if request.param == "client":
        node = fleet.new_client(fleet.volume("volume", "rw"))
        disk = SlowDisk(node, slow_reads=True)
        node.start(options=["-o", f"timeout={PATIENCE_S}"])
        node.wait_healthy()
    return node, disk


def check_lock(fd):
    """As `raftfsctl lock` does."""
    answer = fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0))
    assert struct.unpack_from("h", answer) == (fcntl.F_UNLCK,)


def empty_the_wal(node):
    node.stop()
    node.restart()
    node.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
@pytest.mark.repeats("member-False", "client-True")
@pytest.mark.parametrize("restarts", [False, True])
def test_small_requests_overtake_many_readers(slow, restarts):
    node, disk = slow
    value = "x" * MIB
    for i in range(READERS):
        node.write(f"large{i}", value)
    empty_the_wal(node)
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(opened(node.path(f"large{i}"), os.O_RDONLY)) for i in range(READERS)]
        lock = stack.enter_context(opened(node.path("lock")))
        fcntl.flock(lock, fcntl.LOCK_EX)
        pool = stack.enter_context(ThreadPoolExecutor(READERS))
        with disk.limited(1, seek_ms=1):
            reads = [pool.submit(os.read, fd, MIB) for fd in files]
            wait(reads, PATIENCE_S, FIRST_COMPLETED)  # the others are queued by then
            if restarts:
                node.process.send_signal(signal.SIGUSR2)
                node.hear("restarting in place")
            check_lock(lock)
            os.mkdir(node.path("new"))
            assert "new" in os.listdir(node.mount) and node.status()["leader"] != "-"
            check_lock(lock)
            assert sum(read.done() for read in reads) < READERS * 2 // 3
        assert all(read.result() == value.encode() for read in reads)
        if restarts:
            node.hear("restarted in place")
        check_lock(lock)


def main_thread_reads(node):
    with open(f"/proc/{node.process.pid}/task/{node.process.pid}/io") as f:
        return int(dict(line.split(": ") for line in f)["syscr"])


@pytest.mark.long
@pytest.mark.repeats
def test_a_successor_serves_before_it_reads_for_waiting_readers(slow):
    """Each reader's next read is held back for it. It is silent while its main thread starts it."""
    node, disk = slow
    value = "x" * MIB
    for i in range(READERS):
        node.write(f"large{i}", value)
    empty_the_wal(node)
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(opened(node.path(f"large{i}"), os.O_RDONLY)) for i in range(READERS)]
        pool = stack.enter_context(ThreadPoolExecutor(24))
        with disk.limited(3, seek_ms=1):
            reads = [pool.submit(os.pread, fd, MIB, 1) for fd in files]  # at 0 they need a barrier first
            wait(reads, PATIENCE_S, FIRST_COMPLETED)
            before = main_thread_reads(node)
            node.process.send_signal(signal.SIGUSR2)
            node.hear("restarted in place")
            assert main_thread_reads(node) - before < 24 * 10  # a file takes 16 calls, a start about 80
        assert all(read.result() == value[1:].encode() for read in reads)


def put_scattered_keys(node):
    keys = random.Random(1).sample(range(1, LAST_KEY), LAST_KEY - 1)
    for part in range(12):
        commit(node.mount, "mkdirs keys", *(f"put keys/{key:04} " + "v" * 3000 for key in keys[part::12]))
    commit(node.mount, "put keys/0000 first", f"put keys/{LAST_KEY} first")


def start_listing(stack, node):
    argv = [CTL, "-m", node.mount, "-t", str(5 * PATIENCE_S), "get", "--prefix", "keys/"]
    listing = stack.enter_context(subprocess.Popen(argv, stdout=subprocess.PIPE, text=True))
    await_request(listing, node.path(".raft/txn"))
    return listing


@pytest.mark.long
@pytest.mark.repeats
def test_long_listings_are_neither_stalled_nor_stuck(slow):
    """The fourth waits in its lane."""
    node, disk = slow
    put_scattered_keys(node)
    node.stop()
    node.start(options=["-o", "timeout=2"])  # a request is stuck after six of these
    node.wait("health", lambda s: s["health"] == "ok")
    with contextlib.ExitStack() as stack:
        with disk.limited(1000, seek_ms=30):
            listings = [start_listing(stack, node) for _ in range(4)]
            end = time.monotonic() + 14
            while time.monotonic() < end:
                assert node.status()["health"] == "ok"
                time.sleep(0.2)  # between samples
            assert not any(readable(listing.stdout, 0) for listing in listings)
        for listing in listings:
            assert listing.communicate(timeout=PATIENCE_S)[0].count("keys/") == LAST_KEY + 1


@pytest.mark.long
@pytest.mark.repeats
def test_writes_overtake_a_long_listing(slow):
    node, disk = slow
    put_scattered_keys(node)
    empty_the_wal(node)
    with contextlib.ExitStack() as stack:
        with disk.limited(1000, seek_ms=30):
            listing = start_listing(stack, node)
            for i in range(90):  # more than the WAL holds
                commit(node.mount, f"put keys/0000 {i}", f"put keys/{LAST_KEY} {i}",
                       "put large " + str(i % 10) * 1000000)
            assert not readable(listing.stdout, 0)
            assert os.path.getsize(f"{node.data}/store.db-wal") < 70 * MIB
        lines = listing.communicate(timeout=PATIENCE_S)[0].splitlines()
    assert lines[::2] == [f"keys/{key:04}" for key in range(LAST_KEY + 1)]
    assert lines[1] == lines[-1] != "89" and set(lines[3:-1:2]) == {"v" * 3000}


def test_a_restart_leaves_the_wal_for_later(slow):
    node, disk = slow
    value = "x" * (7 * MIB)  # no checkpoint is due yet
    with opened(node.path("lock")) as lock, opened(node.path("lock")) as rival:
        fcntl.flock(lock, fcntl.LOCK_EX)
        node.write("large", value)
        with disk.limited(1):
            assert try_restart(node.mount).returncode == 0
            node.write("small", "does not wait for the checkpoint")
            assert os.stat(f"{node.data}/store.db").st_blocks * 512 < len(value)
            check_lock(lock)
        assert not is_free(rival)
    eventually("the checkpoint", lambda: os.stat(f"{node.data}/store.db").st_blocks * 512 > len(value))
    node.kill()
    node.restart()
    assert node.read("large") == value
