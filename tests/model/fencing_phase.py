# SPDX-License-Identifier: MIT
"""fencing_phase.py - a holder that has lost its lock changes nothing, whatever it tries.

A process takes a lock, and its node is killed, stopped or paused. A successor takes the lock on
another node and writes. When the node is back, the old holder tries changes in a random order: each
must fail, and every node must show what the successor left. With a new lock it is free again.
"""
import errno
import functools
import os
import random
import signal
from collections.abc import Callable

from cluster import until_done
from data import Violation
from rig import Rig
from syscalls import LOCK_KINDS, lock, opened, read_file, write_all

FENCED = {errno.EIO, errno.ENOTCONN}  # the second for descriptors of the mount that is gone
held: dict[str, int] = {}  # a worker's descriptors, by file name


def write(path: str, flags: str, value: bytes = b"stale") -> None:
    with opened(path, flags) as fd:
        write_all(fd, value)


def transaction(directory: str) -> None:
    mount, name = os.path.split(directory)
    write(f"{mount}/.raft/txn", "WRONLY", f"put {name}/data stale\ncommit\n".encode())


CHANGES: dict[str, Callable[[str], object]] = {
    "write to an open file": lambda d: os.pwrite(held["data"], b"stale", 0),
    "truncate an open file": lambda d: os.ftruncate(held["data"], 1),
    "rewrite": lambda d: write(f"{d}/data", "WRONLY|TRUNC"),
    "rewrite with O_RDWR": lambda d: write(f"{d}/data", "RDWR|TRUNC"),
    "append": lambda d: write(f"{d}/data", "WRONLY|APPEND"),
    "create": lambda d: write(f"{d}/new", "WRONLY|CREAT"),
    "create exclusively": lambda d: write(f"{d}/new", "WRONLY|CREAT|EXCL"),
    "truncate": lambda d: os.truncate(f"{d}/data", 0),
    "chmod": lambda d: os.chmod(f"{d}/data", 0o600),
    "setxattr": lambda d: os.setxattr(f"{d}/data", "user.stale", b"1"),
    "link": lambda d: os.link(f"{d}/data", f"{d}/new"),
    "symlink": lambda d: os.symlink("data", f"{d}/new"),
    "mkdir": lambda d: os.mkdir(f"{d}/new"),
    "rename": lambda d: os.rename(f"{d}/data", f"{d}/new"),
    "unlink": lambda d: os.unlink(f"{d}/data"),
    "transaction": transaction,
}


# ---- In a worker ----------------------------------------------------------------------------------

def take(directory: str, kind: str, mode: str) -> None:
    def attempt() -> None:
        release()
        for name in ("lock", "data"):
            held[name] = os.open(f"{directory}/{name}", os.O_RDWR)
        lock(held["lock"], kind, mode, wait=True)
    until_done(attempt)


def release() -> None:
    for fd in held.values():
        os.closerange(fd, fd + 1)  # unlike close(), it ignores the ENOTCONN of a dead mount
    held.clear()


def put(directory: str, value: bytes) -> None:
    until_done(lambda: write(f"{directory}/data", "WRONLY|TRUNC", value))


def try_change(directory: str, change: str) -> None:
    """A node that has just come back may time out first."""
    def attempt() -> None:
        try:
            CHANGES[change](directory)
        except OSError as e:
            if e.errno not in FENCED:
                raise
        else:
            raise Violation(f"a holder that had lost its lock could {change}")
    until_done(attempt)


# ---- The driver -----------------------------------------------------------------------------------

def is_there(path: str) -> bool:
    """Unlike os.path.exists(), it hides no other error."""
    try:
        return bool(os.stat(path))
    except FileNotFoundError:
        return False


def state_of(directory: str) -> tuple[object, ...]:
    path = f"{directory}/data"
    if not is_there(path):  # a local read on a node that is still replaying its log
        return ()
    return sorted(os.listdir(directory)), read_file(path), os.stat(path).st_mode, os.listxattr(path)


def expect(rig: Rig, directories: list[str], state: tuple[object, ...]) -> None:
    for directory in directories:
        look = functools.partial(until_done, functools.partial(state_of, directory))
        if not rig.eventually(lambda: look() == state):
            raise Violation(f"{directory} shows {look()}, not {state}")


def run_seed(rig: Rig, seed: int) -> None:
    rng = random.Random(seed)
    kind, mode = rng.choice(LOCK_KINDS), rng.choice(("exclusive", "shared"))
    fault = ("pause", "kill", "stop")[seed % 3]
    holder, successor = rig.workers(2)
    directories = rig.new_directory()
    with rig.guard(f"a {mode} {kind} lock across a {fault}"):
        leader = rig.cluster.leader()
        node = rng.choice((leader, rig.cluster.others(leader)[0]))
        here = directories[rig.cluster.nodes.index(node)]
        there = rng.choice([d for d in directories if d != here])
        for name in ("lock", "data"):
            until_done(functools.partial(write, f"{here}/{name}", "WRONLY|CREAT", b"first"))
        holder.call(take, here, kind, mode)
        pause = functools.partial(node.process.send_signal, signal.SIGSTOP)
        {"pause": pause, "kill": node.kill, "stop": node.stop}[fault]()
        successor.call(take, there, kind, "exclusive")
        successor.call(put, there, b"the successor's")
        state = until_done(lambda: state_of(there))
        assert state[:2] == (["data", "lock"], b"the successor's"), state
        node.resume() if fault == "pause" else node.restart()
        rig.cluster.wait_whole()
        expect(rig, directories, state)
        for change in rng.sample(list(CHANGES), len(CHANGES)):
            holder.call(try_change, here, change)
            rig.counts["changes refused"] += 1
        holder.call(release)
        successor.call(release)
        holder.call(take, here, kind, "exclusive")
        expect(rig, directories, state)
        holder.call(put, here, b"free again")
        holder.call(release)
        expect(rig, directories, (state[0], b"free again", *state[2:]))
