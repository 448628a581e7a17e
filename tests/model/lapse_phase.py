# SPDX-License-Identifier: MIT
"""lapse_phase.py - a silent node keeps its locks, unless it has had a successor.

Two processes hold a lock each, and a bystander has none. Their node is paused, or stopped with
-o stop=linger, for longer than its lease. Another node does one thing before the silence, early in it,
or after the lapse. All three processes write meanwhile. If the scenario keeps the locks, all writes
must succeed and both locks exclude again. Otherwise only the bystander's may.
"""
import contextlib
import functools
import glob
import os
import random
from collections.abc import Callable
from typing import NamedTuple

from cluster import Node, until_done
from data import Violation
from fencing_phase import write
from lingering import Program, Programs, take_over
from restarts import eventually, proc_text
from rig import Rig
from syscalls import LOCK_KINDS, lock, opened, read_file

LOCK = "a/b/lock"


def try_lock(path: str, kind: str, mode: str = "exclusive") -> bool:
    with opened(path, "RDWR") as fd:
        try:
            lock(fd, kind, mode)
        except BlockingIOError:
            return False
        lock(fd, kind, "unlock")
        return True


def take(directory: str, kind: str, mode: str = "exclusive") -> None:
    expect("a call for a lapsed lock", try_lock(f"{directory}/{LOCK}", kind, mode), True)


def rename_above(directory: str) -> None:
    os.rename(f"{directory}/a", f"{directory}/stale")
    os.mkdir(f"{directory}/stale/new")  # its timestamps no longer show the rename


ACTS: dict[str, Callable[[str, str], object]] = {
    "nothing": lambda d, _: None,
    "lock": take,
    "share": functools.partial(take, mode="shared"),
    "write": lambda d, _: write(f"{d}/{LOCK}", "WRONLY"),
    "write beside": lambda d, _: write(f"{d}/a/b/new", "WRONLY|CREAT"),
    "remove": lambda d, _: os.unlink(f"{d}/{LOCK}"),
    "replace": lambda d, _: os.rename(f"{d}/spare", f"{d}/{LOCK}"),
    "rename": lambda d, _: os.rename(f"{d}/{LOCK}", f"{d}/stale"),
    "rename above": lambda d, _: rename_above(d),
}


class Scenario(NamedTuple):
    keeps: bool
    act: str
    when: str = "lapsed"
    holder: str = "writes"


SCENARIOS = [
    Scenario(True, "nothing"),
    Scenario(False, "lock"),
    Scenario(False, "lock", holder="closes"),
    Scenario(False, "lock", holder="dies"),
    Scenario(False, "lock", holder="unlocks"),
    Scenario(True, "nothing", holder="idles"),
    Scenario(True, "share"),
    Scenario(True, "write beside"),
    Scenario(True, "remove", "before"),
    Scenario(True, "rename above", "before"),
    Scenario(False, "nothing", holder="registers"),
    *(Scenario(False, act) for act in ("write", "remove", "replace", "rename", "rename above")),
    *(Scenario(False, act, "silent") for act in ("write", "remove", "rename above")),
]
FAULTS = "pause", "stop"

# A thread opens the lock, and a child takes it if it can. Only the descriptor then identifies the holder.
PRELUDE = """
import concurrent.futures
from syscalls import lock
def in_thread(*call):
    pool = concurrent.futures.ThreadPoolExecutor(1)
    future = pool.submit(*call)
    pool.shutdown(wait=False)
    return future
def fork_writer():
    go, ready = pipe(), pipe()
    if child := fork():
        read(ready[0], 1)
        return child, go[1]
    close(held)
    write(ready[1], b".")
    read(go[0], 1)
    try:
        print(pwrite(data, b"2", 0), flush=True)
    except OSError as e:
        print(repr(errno.errorcode[e.errno]), flush=True)
    _exit(0)
"""
WRITE = "pwrite(data, b'2', 0)"


def expect(what: str, got: object, wanted: object) -> None:
    if got != wanted:
        raise Violation(f"{what} gives {got!r}, not {wanted!r}")


def states(node: Node, inode: int) -> list[str]:
    lines = read_file(node.path(".raft/locks")).decode().splitlines()
    return [line.split()[2] for line in lines if f" inode={inode} " in line]


def await_request(pid: int) -> None:
    eventually("a request", lambda: any(word in proc_text(path) for word in ("request_wait", "fuse_")
                                        for path in glob.glob(f"/proc/{pid}/task/*/wchan")))


def begin_write(holder: Program, how: str, kind: str) -> None:
    """While its node is away. holder.result() then gives the outcome."""
    if how == "closes":
        holder.do("writing = in_thread(pwrite, data, b'2', 0)")
        await_request(holder.process.pid)
        holder.block("closerange(held, held + 1) or writing.result()")
    elif how == "dies":
        await_request(holder("write(go, b'.') and child"))
        holder.process.kill()
        eventually("its exit", lambda: not os.listdir(f"/proc/{holder.process.pid}/fd"))
    elif how == "unlocks":
        holder.block(f"lock(held, {kind!r}, 'unlock') or {WRITE}")
    else:
        holder.block(WRITE)


def start_programs(programs: Programs, directory: str, scenario: Scenario, kind: str,
                   mode: str) -> dict[str, Program]:
    started = {name: programs(directory, f"sys.path.append({os.path.dirname(os.path.abspath(__file__))!r});"
                              f"exec({PRELUDE!r}); data = open({name!r}, O_WRONLY); pwrite(data, b'1', 0)")
               for name in ("holder", "neighbour", "bystander")}
    holder = started["holder"]
    if scenario.holder == "dies":  # its exit closes these first, so the node hears late of the lock
        holder.do("[dup(data) for _ in range(900)]")
    access = "O_RDONLY" if kind == "flock" else "O_RDWR"
    holder.do(f"held = in_thread(open, {LOCK!r}, {access}).result()")
    locking = f"lock(held, {kind!r}, {mode!r})"
    holder.do(locking if kind == "posix" else f"waitpid(fork() or {locking} or _exit(0), 0)")
    started["neighbour"].do("lock(open('other.lock', O_RDWR), 'flock', 'exclusive')")
    if scenario.holder == "dies":
        holder.do("child, go = fork_writer()")
    if scenario.holder == "registers":
        holder.do("setxattr('spare', 'user.raftfs.lease', b'')")
    return started


def run_seed(rig: Rig, seed: int) -> None:
    rng = random.Random(seed)
    scenario, fault = SCENARIOS[seed % len(SCENARIOS)], FAULTS[seed // len(SCENARIOS) % len(FAULTS)]
    kind = "flock" if scenario.holder in ("closes", "dies") else rng.choice(LOCK_KINDS)
    mode = "shared" if scenario.act == "share" else rng.choice(("exclusive", "shared"))
    directories = dict(zip(rig.cluster.nodes, rig.new_directory()))
    with rig.guard(f"{scenario} with a {mode} {kind} lock across a {fault}"), contextlib.ExitStack() as stack:
        programs = Programs()
        stack.callback(programs.close, rig.cluster.nodes)
        leader = rig.cluster.leader()
        node = rng.choice((leader, *rig.cluster.others(leader)))
        other = rng.choice(rig.cluster.others(node))
        here, there = directories[node], directories[other]
        os.makedirs(f"{here}/a/b")
        for name in LOCK, "other.lock", "spare", "holder", "neighbour", "bystander":
            write(f"{here}/{name}", "WRONLY|CREAT", b"0")
        started = start_programs(programs, here, scenario, kind, mode)
        inode = os.stat(f"{here}/{LOCK}").st_ino

        def act(now: str) -> None:
            for _ in range(3):  # the leader has then read all that the node has sent
                write(f"{there}/progress", "WRONLY|CREAT")
            if scenario.when == now:
                ACTS[scenario.act](there, kind)

        act("before")
        write(f"{here}/progress", "WRONLY")
        node.pause() if fault == "pause" else node.stop()
        act("silent")
        eventually("the lapse", lambda: states(other, inode) != ["state=held"])
        if scenario.when != "silent" and scenario.holder != "registers":
            expect("the list of locks", states(other, inode), ["state=lapsed"])
        for name, program in started.items():
            if scenario.holder != "idles":
                begin_write(program, scenario.holder if name == "holder" else "writes", kind)
        act("lapsed")
        node.resume() if fault == "pause" else take_over(node)
        if not rig.eventually(lambda: states(other, inode) != ["state=lapsed"]):
            raise Violation("the lease of a node that is back stays lapsed")
        for name, program in started.items():
            writes = scenario.keeps or name == "bystander"
            got = program(WRITE) if scenario.holder == "idles" else program.result()
            if name == "bystander" and scenario.holder in ("closes", "dies"):
                writes = got != "EIO"  # it may not have been told from a holder
            expect(f"the {name}'s write", got, 1 if writes else "EIO")
            states(other, inode)  # a barrier, also with consistency=local
            expect(f"the {name}'s file", read_file(f"{there}/{name}"), b"2" if writes else b"1")
        expect("the list of locks", states(other, inode), ["state=held"] * scenario.keeps)
        is_free = until_done(lambda: try_lock(f"{there}/other.lock", "flock"))
        expect("a call for the neighbour's lock", is_free, not scenario.keeps)
        rig.cluster.wait_whole()
        rig.counts["leases resumed" if scenario.keeps else "leases ended"] += 1
