# SPDX-License-Identifier: MIT
"""Bulk work on slow disks fails no other program: each kind of load beside each kind of housekeeping.

Meanwhile a small writer, a reader and a job under `raftfsctl lock` run on the busy member and on
another one. None of them may fail, and the WAL and the log stay within the bounds of limits.md.
"""
import collections
import contextlib
import itertools
import os
import random
import subprocess
import threading

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl
from costs import io_of_all
from disks import small_disks
from restarts import try_restart
from slowness import SlowDisk
from snapshots import first_index
from transactions import attempt, commit
from waiting import eventually

MIB = 1 << 20
MB_PER_S = 40
DISK_MIB = 1280
TREE_MIB = 96
LOAD_MIB = 64  # the most that a load adds to the tree
LISTED_KEYS = 3500  # each costs a seek
PIECES = itertools.count()  # of many_readers
WAL_MIB = 64 + 16
# Its share of the disk; the tree, for a member that catches up; four segments that are in use or spare.
LOG_MIB = DISK_MIB // 8 + TREE_MIB + LOAD_MIB + 4 * 16
LONG_S = 5 * PATIENCE_S
DISK_WRITERS = ["log-writer", "log-keeper", "apply", "checkpoint", "history"]  # threads


def run_long(node, *args):
    return ctl(node, "-t", LONG_S, *args, timeout=LONG_S).stdout


def put(node, key, value):
    with open(node.path(key), "wb", buffering=0) as f:
        assert f.write(value) == len(value)


def put_values(node, directory, count):
    os.mkdir(node.path(directory))
    for i in range(count):
        put(node, f"{directory}/{i}", os.urandom(64) * (MIB // 64))


# ---- Loads: step `i` of one thread ----

def large_values(node, thread, i):
    put(node, f"large-{thread}-{i % 8}", os.urandom(64) * (MIB // 64))


def medium_values(node, thread, i):
    put(node, f"medium-{thread}-{i % 128}", os.urandom(64) * 1024)


def bursts_of_names(node, thread, i):
    commit(node.mount, *(f"mkdirs names-{thread}/{k}/a/b/c/d/e/f/g/h/i" for k in range(300)))
    commit(node.mount, f"rmtree names-{thread}")


def deletions(node, thread, i):
    if i:
        put_values(node, "old", LOAD_MIB)
    commit(node.mount, "rmtree old")


def refused_commands(node, thread, i):
    assert attempt(node.mount, "if absent exists", "put refused " + "x" * (MIB - 100)).error == "ECANCELED"


def many_readers(node, thread, i):
    """All take their pieces from one round through the tree, which is larger than the cache.

    Readers that followed each other would find every page cached, and load only the processors.
    """
    file, half = divmod(next(PIECES) % (2 * TREE_MIB), 2)
    with open(node.path(f"volume/tree/{file}"), "rb", buffering=0) as f:
        assert len(os.pread(f.fileno(), MIB // 2, half * MIB // 2)) == MIB // 2


def long_listing(node, thread, i):
    """Beside a writer, which fills the WAL meanwhile."""
    if thread:
        large_values(node, thread, i)
    else:
        assert run_long(node, "get", "--prefix", "keys/").count("keys/") == LISTED_KEYS


def put_scattered_keys(node):
    keys = random.Random(1).sample(range(LISTED_KEYS), LISTED_KEYS)
    for part in range(14):
        commit(node.mount, "mkdirs keys", *(f"put keys/{key} " + "v" * 3000 for key in keys[part::14]))


# Their threads, and the least number of steps of all together.
LOADS = {large_values: (8, 128), medium_values: (8, 2048), bursts_of_names: (2, 8), deletions: (1, 2),
         refused_commands: (4, 400), many_readers: (160, 320), long_listing: (2, 128)}
SEEK_MS = {many_readers: 8, long_listing: 8}


# ---- Housekeeping, by the first member ----

def snapshot(fleet):
    """Its duration follows from its own work and from its share of the disk, so those are counted."""
    node = fleet.nodes[0]

    def count():
        return (io_of_all(node, "rchar", "snapshot") + io_of_all(node, "wchar", "snapshot"),
                io_of_all(node, "wchar", *DISK_WRITERS))
    before = count()
    run_long(node, "snapshot")
    own, others = (after - start for after, start in zip(count(), before))
    size = max(entry.stat().st_size for entry in os.scandir(f"{node.data}/snapshots"))
    assert 2 * size <= own <= 2.5 * size
    assert others <= 4 * own + WAL_MIB * MIB


def backup(fleet):
    run_long(fleet.nodes[0], "backup", f"{fleet.top}/backup.db")
    assert os.path.getsize(f"{fleet.top}/backup.db") > TREE_MIB * MIB


def scrub(fleet):
    run_long(fleet.nodes[0], "verify", "--deep")


def wait_long(node, what, condition):
    eventually(f"{node.name}: {what}", node.status, condition, patience_s=LONG_S, pause_s=0.1)


def catch_up(fleet):
    first, new = fleet.nodes[0], fleet.nodes[-1]
    new.start(join=first.address)
    for what in "installing a snapshot", "replaying what was written meanwhile":
        index = int(first.status()["applied_index"])
        wait_long(new, what, lambda s, index=index: int(s["applied_index"]) >= index)
    assert sum("replaces the store" in line for line in new.lines) == 1


def copy_for_a_client(fleet):
    client = fleet.new_client(fleet.credential("reader", "volume"), fleet.nodes[:1])
    client.start()
    wait_long(client, "the copy", lambda s: s["health"] == "ok")
    assert len(os.listdir(client.path("tree"))) == TREE_MIB


def restart(fleet):
    run_long(fleet.nodes[0], "restart")


def restart_or_refusal(fleet):
    """A restart waits only for half a minute, and a listing may take longer."""
    r = try_restart(fleet.nodes[0].mount, "-t", str(LONG_S))
    assert r.returncode == 0 or "keeps serving: requests were still in progress" in r.stderr, r


HOUSEKEEPING = [snapshot, backup, scrub, catch_up, copy_for_a_client, restart]


# ---- What runs beside them ----

class Background:
    """Threads that repeat a step until the end, or until it fails."""

    def __init__(self):
        self.ends = threading.Event()
        self.threads = []
        self.errors = []
        self.steps = collections.defaultdict(list)

    def repeat(self, name, step, pause_s=0):
        def run():
            try:
                for i in itertools.count():
                    step(i)
                    self.steps[name].append(i)
                    if self.ends.wait(pause_s):
                        return
            except (OSError, AssertionError) as e:
                self.errors.append(f"{name}: {e!r}")
        self.threads.append(threading.Thread(target=run))
        self.threads[-1].start()

    def wait_steps(self, name, count):
        eventually(f"step {count} of {name}", lambda: len(self.steps[name]),
                   lambda made: made >= count or self.errors, patience_s=LONG_S, pause_s=0.05)

    def close(self):
        self.ends.set()
        for thread in self.threads:
            thread.join()


@contextlib.contextmanager
def locked_job(node):
    with subprocess.Popen([CTL, "-m", node.mount, "lock", node.path(f"job-{node.name}"), "--",
                           "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as job:
        assert job.stdout.readline()
        yield
        _, errors = job.communicate(timeout=PATIENCE_S)
        assert job.returncode == 0, f"{node.name}: {errors}"


def check_bounds(node):
    with contextlib.suppress(FileNotFoundError):  # during a restart there is none
        wal_mib = os.path.getsize(f"{node.data}/store.db-wal") / MIB
        assert wal_mib <= WAL_MIB, f"the WAL has {wal_mib:.0f} MiB"
    log_mib = 0
    for entry in os.scandir(f"{node.data}/log"):
        with contextlib.suppress(FileNotFoundError):
            log_mib += entry.stat().st_blocks * 512 / MIB
    assert log_mib <= LOG_MIB, f"the log has {log_mib:.0f} MiB"


def watch(background, node):
    key = f"small-{node.name}"
    node.write(key, "0")
    background.repeat(f"the writer on {node.name}", lambda i: node.write(key, str(i)), 0.05)
    background.repeat(f"the reader on {node.name}", lambda i: node.read("constant"), 0.05)
    background.repeat(f"the bounds on {node.name}", lambda i: check_bounds(node), 0.05)


def prepare(fleet, members, load, housekeeping, options):
    """While the disks are still fast."""
    first = members[0]
    for node in members:
        node.start(join=None if node is first else first.address, options=options)
    for node in members:
        node.wait_quorum(len(members))
        node.wait_level()
    run_long(first, "volume", "create", "volume")
    if load is long_listing:
        put_scattered_keys(first)
    put_values(first, "volume/tree", TREE_MIB)
    if load is deletions:
        put_values(first, "old", LOAD_MIB)
    first.write("constant", "value")
    for node in members if housekeeping is catch_up else ():
        run_long(node, "snapshot")
        node.wait("compaction", lambda _, node=node: first_index(node) > 1)


def add_slow_nodes(fleet, count):
    """Returns their disks."""
    return [SlowDisk(fleet.add(), slow_reads=True) for _ in range(count)]


def run_cell(fleet, count, load, housekeeping, options=()):
    disks = add_slow_nodes(fleet, count)
    members = fleet.nodes[:-1] if housekeeping is catch_up else fleet.nodes[:]
    threads, steps = LOADS[load]
    with small_disks(fleet, fleet.nodes, DISK_MIB), contextlib.ExitStack() as stack:
        prepare(fleet, members, load, housekeeping, options)
        for node in members[:2]:
            stack.enter_context(locked_job(node))
        background = stack.enter_context(contextlib.closing(Background()))
        for disk in disks:
            stack.enter_context(disk.limited(MB_PER_S, SEEK_MS.get(load, 0)))
        for node in members[:2]:
            watch(background, node)
        for thread in range(threads):
            background.repeat("the load", lambda i, thread=thread: load(members[0], thread, i))
        background.wait_steps("the load", steps // 4)
        housekeeping(fleet)
        # Also afterwards, when what was put off has to be done.
        background.wait_steps("the load", max(steps, len(background.steps["the load"]) + steps // 4))
        background.close()
        assert not background.errors
        stack.close()
        fleet.wait_equal()


def name_of(function):
    return function.__name__


@pytest.mark.release
@pytest.mark.real_deadlines
@pytest.mark.common_paths
@pytest.mark.parametrize("housekeeping", HOUSEKEEPING, ids=name_of)
@pytest.mark.parametrize("load", LOADS, ids=name_of)
def test_no_program_fails_with_the_default_timeouts(fleet, load, housekeeping):
    if (load, housekeeping) == (long_listing, restart):
        housekeeping = restart_or_refusal
    run_cell(fleet, 3, load, housekeeping)


@pytest.mark.release
@pytest.mark.real_deadlines
@pytest.mark.common_paths
@pytest.mark.parametrize("on_client", [False, True], ids=["on_a_follower", "on_a_client"])
def test_a_slower_member_catches_up_beside_bulk_writers(fleet, on_client):
    """Its disk is too slow for them, and no small writer slows them down: only the leader's request does."""
    *disks, slower_disk = add_slow_nodes(fleet, 3)
    leader, follower, _ = fleet.nodes
    slower_disk.set(MB_PER_S // 3)
    with small_disks(fleet, fleet.nodes, DISK_MIB), contextlib.ExitStack() as stack:
        prepare(fleet, [leader, follower], large_values, catch_up, ())
        writer = follower
        if on_client:
            run_long(leader, "volume", "create", "bulk")
            writer = fleet.new_client(fleet.credential("writer", "bulk", "rw"), [follower])
            writer.start()
            wait_long(writer, "the copy", lambda s: s["health"] == "ok")
        background = stack.enter_context(contextlib.closing(Background()))
        for disk in disks:
            stack.enter_context(disk.limited(MB_PER_S))
        background.repeat("the bounds", lambda i: check_bounds(leader), 0.05)
        for thread in range(2):
            background.repeat("the load", lambda i, thread=thread: large_values(writer, thread, i))
        background.wait_steps("the load", 200)  # the log has moved beyond the newest snapshot
        catch_up(fleet)
        follower.hear("slowing down large writes")
        background.close()
        assert not background.errors


@pytest.mark.long
@pytest.mark.common_paths
@pytest.mark.repeats
@pytest.mark.parametrize("load, housekeeping",
                         [(large_values, backup), (refused_commands, copy_for_a_client)], ids=name_of)
def test_wal_and_log_stay_within_their_bounds(fleet, load, housekeeping):
    """A sample on one member, with timeouts that a busy machine cannot reach."""
    run_cell(fleet, 1, load, housekeeping, ["-o", f"timeout={PATIENCE_S},lock_lease={PATIENCE_S}"])


def read_mib(node):
    with open(f"/proc/{node.process.pid}/io") as f:
        return int(f.readline().split()[1]) / MIB


@pytest.mark.long
@pytest.mark.common_paths
@pytest.mark.real_deadlines
def test_one_rmtree_reads_only_a_part_of_its_values(fleet):
    """Deleting them and keeping them for the history each have a budget."""
    (disk,) = add_slow_nodes(fleet, 1)
    (node,) = fleet.nodes
    fleet.start_all(["-o", f"timeout={PATIENCE_S},scrub=off"])
    put_values(node, "old", 40)
    node.stop()  # files that the kernel has cached count as open, and are freed later anyway
    node.restart()
    node.wait_quorum(1)
    node.write("first", "value")
    with disk.limited(3):
        before_mib = read_mib(node)
        commit(node.mount, "rmtree old")
        mib = read_mib(node) - before_mib
    assert mib < 20
    assert os.listdir(node.mount) == ["first"]
