# SPDX-License-Identifier: MIT
"""lapse_phase.py - a silent node keeps each lock, unless that has had a successor.

A node is paused, or stopped with -o stop=linger, for longer than its lease. It has two volumes, and
these processes, each in a session of its own:

    holder     has the lock that another node may want, and shares a second one in the other volume
    partner    shares that second lock
    neighbour  has a lock in the holder's volume
    tenant     has a lock in the other volume, and stores to a mapping
    bystander  has no lock

Another node does one thing before the silence, early in it, or after the lapse. All processes write
meanwhile. The scenario says who loses. Their writes must fail and their locks be free. The others'
writes must succeed and their locks exclude again. So no lock has two writers.
"""
import contextlib
import functools
import glob
import os
import random
from collections.abc import Callable
from typing import NamedTuple

from cluster import Node, until_done
from commands import ctl_ok
from data import Violation
from fencing_phase import write
from lingering import Program, Programs, take_over
from restarts import proc_text
from rig import Rig
from syscalls import LOCK_KINDS, lock, opened, read_file
from waiting import eventually

LOCK = "ours/a/b/lock"
OTHER_LOCKS = {"partner": "theirs/second.lock", "neighbour": "ours/other.lock", "tenant": "theirs/other.lock"}
FILES = {"holder": "theirs/holder", "partner": "ours/partner", "neighbour": "ours/neighbour",
         "tenant": "theirs/tenant", "bystander": "ours/bystander"}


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
    os.rename(f"{directory}/ours/a", f"{directory}/ours/stale")
    os.mkdir(f"{directory}/ours/stale/new")  # its timestamps no longer show the rename


def take_two(directory: str, kind: str) -> None:
    take(directory, kind)
    expect("a call for a lapsed lock", try_lock(f"{directory}/{OTHER_LOCKS['neighbour']}", "flock"), True)


ACTS: dict[str, Callable[[str, str], object]] = {
    "nothing": lambda d, _: None,
    "lock": take,
    "lock two": take_two,
    "share": functools.partial(take, mode="shared"),
    "write": lambda d, _: write(f"{d}/{LOCK}", "WRONLY"),
    "write beside": lambda d, _: write(f"{d}/ours/a/b/new", "WRONLY|CREAT"),
    "remove": lambda d, _: os.unlink(f"{d}/{LOCK}"),
    "replace": lambda d, _: os.rename(f"{d}/ours/spare", f"{d}/{LOCK}"),
    "rename": lambda d, _: os.rename(f"{d}/{LOCK}", f"{d}/ours/stale"),
    "rename above": lambda d, _: rename_above(d),
}


class Scenario(NamedTuple):
    keeps: bool
    act: str
    when: str = "lapsed"
    holder: str = "writes"

    @property
    def has_second_lock(self) -> bool:
        """A holder that closes the lost lock may be gone before it is fenced."""
        return self.holder not in ("closes", "dies")

    @property
    def has_mapping(self) -> bool:
        """An unlock would wait for its pages, and so come after the loss."""
        return self.holder != "unlocks"

    def losers(self) -> set[str]:
        if self.keeps:
            return set()
        loses = {"holder": True, "partner": self.has_second_lock,
                 "neighbour": self.act == "lock two" or self.holder == "registers"}
        return {name for name in loses if loses[name]}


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
    Scenario(False, "lock two"),
    Scenario(False, "lock", holder="idles"),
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
STORE = "pages.write(b'2') and pages.flush() or 1"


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
    elif how == "stores":
        holder.do("pass")
        holder.start(STORE)  # its writeback comes from the kernel's threads, too
    else:
        holder.block(WRITE)


def start_programs(programs: Programs, directory: str, scenario: Scenario, kind: str,
                   mode: str) -> dict[str, Program]:
    started = {name: programs(directory, f"sys.path.append({os.path.dirname(os.path.abspath(__file__))!r});"
                              f"exec({PRELUDE!r}); data = open({file!r}, O_WRONLY); pwrite(data, b'1', 0)")
               for name, file in FILES.items()}
    holder = started["holder"]
    if scenario.holder == "dies":  # its exit closes these first, so the node hears late of the lock
        holder.do("[dup(data) for _ in range(900)]")
    access = "O_RDONLY" if kind == "flock" else "O_RDWR"
    holder.do(f"held = in_thread(open, {LOCK!r}, {access}).result()")
    locking = f"lock(held, {kind!r}, {mode!r})"
    holder.do(locking if kind == "posix" else f"waitpid(fork() or {locking} or _exit(0), 0)")
    for name, path in OTHER_LOCKS.items():
        started[name].do(f"lock(open({path!r}, O_RDWR), 'flock', 'shared')")
    if scenario.has_second_lock:
        holder.do(f"lock(open({OTHER_LOCKS['partner']!r}, O_RDWR), 'flock', 'shared')")
    if scenario.has_mapping:
        started["tenant"].do(f"pages = mmap.mmap(open({FILES['tenant']!r}, O_RDWR), 0); pages[0]")
    if scenario.holder == "dies":
        holder.do("child, go = fork_writer()")
    if scenario.holder == "registers":
        holder.do("setxattr('ours/spare', 'user.raftfs.lease', b'')")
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
        for volume in "ours", "theirs":
            os.mkdir(f"{here}/{volume}")
            ctl_ok(node.mount, "volume", "create", f"{here}/{volume}")
        os.makedirs(f"{here}/ours/a/b")
        for name in LOCK, "ours/spare", *OTHER_LOCKS.values(), *FILES.values():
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
                how = {"holder": scenario.holder, "tenant": "stores" if scenario.has_mapping else None}
                begin_write(program, how.get(name) or "writes", kind)
        act("lapsed")
        node.resume() if fault == "pause" else take_over(node)
        if not rig.eventually(lambda: b"state=lapsed" not in read_file(other.path(".raft/locks"))):
            raise Violation("the lease of a node that is back stays lapsed")
        losers = scenario.losers()
        for name, program in started.items():
            got = program(WRITE) if scenario.holder == "idles" else program.result()
            expect(f"the {name}'s write", got, "EIO" if name in losers else 1)
            states(other, inode)  # a barrier, also with consistency=local
            expect(f"the {name}'s file", read_file(f"{there}/{FILES[name]}"),
                   b"1" if name in losers else b"2")
        expect("the list of locks", states(other, inode), ["state=held"] * scenario.keeps)
        for name, path in OTHER_LOCKS.items():
            is_free = functools.partial(until_done, functools.partial(try_lock, f"{there}/{path}", "flock"))
            if name in losers:  # the node releases it a moment after it has fenced its holders
                eventually(f"the release of the {name}'s lock", is_free)
            else:
                expect(f"a call for the {name}'s lock", is_free(), False)
            expect(f"the {name}'s next write", started[name](WRITE), "EIO" if name in losers else 1)
        rig.cluster.wait_whole()
        rig.counts["leases resumed" if scenario.keeps else "locks taken"] += 1
