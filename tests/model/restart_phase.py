# SPDX-License-Identifier: MIT
"""restart_phase.py - restarts the nodes in place, in turn, under the other phases' workloads.

No call may fail. *Bystanders* run from the first restart to the last: SQLite on every node, a log
that `tail -F` follows, a lock with its waiters, and a program in a bind mount.
"""
import concurrent.futures
import functools
import os
import sqlite3
import subprocess
import time
from collections.abc import Callable, Sequence

import concurrent_phase
import sequential_phase
from cluster import Node
from locking import enqueue
from processes import Processes, iterations, processes
from restarts import bind_mount, children, descriptors, restart
from rig import NODES, Rig

RESTARTS_PER_WORKLOAD = 10
REST_S = 0.1  # between restarts; without it the workloads hardly advance
SPARE_DESCRIPTORS = 12  # for connections, log segments and the like; a leak would be 13 after 40 restarts


def insert_rows() -> int:
    import sqlite3
    db = sqlite3.connect("db", timeout=600, isolation_level=None)
    for count in iterations(1):
        db.execute("INSERT INTO t VALUES (randomblob(100))")
        time.sleep(0.1)
    return count + 1


def append_lines() -> int:
    with open("log", "a") as log:
        for count in iterations(1):
            print(count, file=log, flush=True)
            time.sleep(0.02)
    return count + 1


def hold_lock(name: str) -> None:
    import fcntl
    with open("lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        print(f"{name} locks", file=lock, flush=True)
        for _ in iterations(1):
            time.sleep(0.1)
        print(f"{name} unlocks", file=lock, flush=True)


def count_in(directory: str) -> None:
    os.chdir(directory)
    for count in iterations(1):
        with open("count", "w") as f:
            f.write(str(count))
        with open(f"{directory}/count") as f:
            assert f.read() == str(count)
        time.sleep(0.02)


def restart_in_turn(rig: Rig, count: int) -> None:
    for _ in range(count):
        time.sleep(REST_S)
        restart(rig.cluster.nodes[rig.counts["restarts"] % NODES])
        rig.counts["restarts"] += 1


def run_workloads(rig: Rig, runs: Sequence[Callable[[], None]], count: int) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for run in runs:
            restarts = pool.submit(restart_in_turn, rig, count)
            run()
            while not restarts.done():
                run()
            restarts.result()


def start_bystanders(group: Processes, nodes: list[Node], bound: str) -> list["subprocess.Popen[str]"]:
    """Returns those that wait for the lock."""
    db = sqlite3.connect(nodes[0].path("db"))
    db.execute("CREATE TABLE t (value)")
    db.close()
    for node in nodes:
        group.python(node, insert_rows)
    group.python(nodes[0], append_lines)
    group.python(nodes[2], count_in, bound)
    group.python(nodes[0], hold_lock, "holder")
    group.wait_done()
    return [enqueue(node, lambda: subprocess.Popen(["flock", "lock", "sh", "-c", "echo waiter >>lock"],
                                                   cwd=node.mount)) for node in nodes[:2]]


def check_bystanders(group: Processes, nodes: list[Node], waiters: list["subprocess.Popen[str]"],
                     tail: "subprocess.Popen[str]") -> None:
    *rows, lines, _, _ = group.stop()
    db = sqlite3.connect(nodes[1].path("db"))
    assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)], "the database is corrupt"
    assert db.execute("SELECT count(*) FROM t").fetchone() == (sum(rows),), "rows were lost"
    db.close()
    assert tail.stdout
    for count in range(lines):
        line = tail.stdout.readline()
        assert line == f"{count}\n", f"tail -F printed {line!r} for line {count}"
    assert [waiter.wait() for waiter in waiters] == [0, 0], "a wait for the lock failed"
    order = nodes[2].read("lock")
    assert order == "holder locks\nholder unlocks\nwaiter\nwaiter\n", f"the lock was lost: {order!r}"


def check_leaks(node: Node, before: list[str]) -> None:
    """Its children are the guard, and the process that replays changes for inotify."""
    after = descriptors(node.process.pid)
    assert len(after) <= len(before) + SPARE_DESCRIPTORS, f"{node.name} had {before}, and has {after}"
    assert len(children(node.process.pid)) <= 2, f"{node.name} has leaked children"


def run_with_bystanders(rig: Rig, seed: int, runs: Sequence[Callable[[], None]], restarts: int) -> None:
    nodes = rig.cluster.nodes
    before = [descriptors(node.process.pid) for node in nodes]
    nodes[0].write("log", "")
    os.mkdir(nodes[0].path("shared"))
    assert rig.eventually(lambda: all(os.path.isdir(node.path("shared")) for node in nodes))
    with (bind_mount(nodes[2].path("shared"), f"{rig.top}/bound{seed}") as bound,
          processes(rig.cluster) as group,
          subprocess.Popen(["tail", "-F", "-n", "+1", "-s", "0.1", nodes[1].path("log")],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as tail):
        try:
            waiters = start_bystanders(group, nodes, bound)
            run_workloads(rig, runs, restarts)
            check_bystanders(group, nodes, waiters, tail)
        finally:
            tail.kill()
    subprocess.run(["rm", "-r", "db", "log", "lock", "shared"], cwd=nodes[0].mount, check=True)
    for node, had in zip(nodes, before):
        check_leaks(node, had)


def run_seed(rig: Rig, seed: int, workload: str | None = None,
             restarts: int = RESTARTS_PER_WORKLOAD) -> None:
    """Every concurrent workload, or that one."""
    names = concurrent_phase.WORKLOAD_NAMES
    seeds = sorted({seed * len(names) + names.index(name) for name in names if workload in (None, name)})
    runs = [functools.partial(concurrent_phase.run_seed, rig, s, restarts=True) for s in seeds]
    run_with_bystanders(rig, seed, runs, restarts)


def run_seed_in_turns(rig: Rig, seed: int) -> None:
    runs = [functools.partial(sequential_phase.run_seed, rig, seed)]
    run_with_bystanders(rig, seed, runs, RESTARTS_PER_WORKLOAD)
