# SPDX-License-Identifier: MIT
"""sequential_phase.py - processes on three nodes take turns; every result is checked.

With consistency=local only one node's own history is promised. So all processes that change files
or keep descriptors share a node, and the others are *observers*, whose reads by path must become
right eventually. The same goes for a cached volume.

Replicas rarely lag by a whole turn. So stall() stops the process's node, if it is a follower, for a
few turns or until a request for it is under way: a read that lacks a barrier then shows old data.
Caches are rarely cold, either. So evict() drops the node's store from the page cache, and forget()
the unused inodes of its mount.
"""
import ast
import contextlib
import glob
import os
import random
import re
import shutil
import signal
import tempfile
import time
from collections.abc import Iterable, Iterator
from typing import Any

import calls
from calls import Failed, Op
from data import MIB, Violation
from generator import Generator
from oracle import NAME_CHANGES, Oracle, paths_of
from rig import NODES, Rig
from syscalls import KERNEL, evict_inodes, evict_pages
from watchdog import Hang

STEPS = 150
STALL_STEPS = 5
RECALL_S = 0.05
SHRINK_S = 30


class Run:
    """One program, in a new directory. `nodes` has the node of each process."""

    def __init__(self, rig: Rig, nodes: list[int]) -> None:
        self.rig = rig
        self.nodes = nodes
        self.observers = {p for p, node in enumerate(nodes) if rig.local and node != nodes[0]}
        self.directories = rig.new_directory(0o777)
        self.workers = rig.workers(len(nodes))
        self.oracle = Oracle(tempfile.mkdtemp(dir=rig.top), nodes)
        os.chmod(self.oracle.reference, 0o777)
        self.done: list[Op] = []
        self.stalled: int | None = None
        self.stalled_at = 0

    def play(self, ops: Iterable[Op]) -> Violation | None:
        for worker, node in zip(self.workers, self.nodes):
            worker.call(calls.begin, self.directories[node], self.oracle.reference)
        violation = None
        try:
            for op in filter(self.oracle.enabled, ops):
                self.done.append(op)
                with self.rig.guard(op.name):
                    self._step(op)
        except Violation as e:
            violation = e
        finally:
            self._resume()
            self.oracle.close()
        with self.rig.guard("cleaning up"):
            for worker in self.workers:
                worker.call(calls.end)
            shutil.rmtree(self.oracle.reference)
            self.rig.remove_directory(self.directories[self.nodes[0]], ignore_errors=violation is not None)
        return violation

    def _step(self, op: Op) -> None:
        node = self.rig.cluster.nodes[self.nodes[op.process]]
        if op.name == "stall":
            self._stall(self.nodes[op.process])
        elif op.name == "evict":
            for path in glob.glob(f"{node.data}/store.db*"):
                with contextlib.suppress(FileNotFoundError):  # the node restarts
                    evict_pages(path)
        elif op.name == "forget":
            self._resume()
            evict_inodes(node.mount)
        else:
            self._call(op)

    def _call(self, made: Op) -> None:
        op = made.plain()
        worker = self.workers[op.process]
        observer = op.process in self.observers
        # These take several requests, between which a lagging replica may move.
        split = op.name == "store" or (op.name in ("pread", "pwrite", "put", "append") and
                                       op.args[2 if op.name in ("pread", "pwrite") else 1] > MIB // 2)
        if split and op.name == "pread":
            self._catch_up()
        before = [self.oracle.file_at(path, op.name not in NAME_CHANGES) for path in paths_of(op)]
        worker.submit(calls.execute, "mount", made)
        if self.stalled == self.nodes[op.process] or len(self.done) > self.stalled_at + STALL_STEPS:
            self._resume()
        elif "--buffered" in self.rig.volume_flags and not worker.is_done(RECALL_S):
            self._resume()  # the call may be waiting for that node's delegation
        got = worker.result()
        if op.name == "rollback":
            if got is None:
                raise Violation("a transaction made one directory twice")
            return
        if got == Failed("EPERM") and self.oracle.changes_credentials(made):
            self.rig.counts["operations checked"] += 1  # later ones show that it has changed nothing
            return
        if got == Failed("ENODEV") and KERNEL < (6, 6):
            self.rig.counts["shared mappings refused by this kernel"] += 1
            if op.name != "peek":  # its close(2) has released the process's POSIX locks
                worker.call(calls.execute, "reference", Op(op.process, "cat", (op.args[0], "read")))
            return
        expected = worker.call(calls.execute, "reference", op if made.way.endswith("txn") else made)
        if op.name == "remember" and expected == Failed("ENOTSUP"):
            self.rig.counts["file handles refused by the local file system"] += 1
            return
        if observer or self.oracle.may_lag(op, expected):
            got = self._settled(op, got, expected)
        self.oracle.check(op, got, expected)
        self.oracle.apply(made, got, before, current=not observer)
        if split:
            self._catch_up()
        self.rig.counts["operations checked"] += 1

    def _stall(self, number: int) -> None:
        self._resume()
        node = self.rig.cluster.nodes[number]
        if node.status()["state"] == "follower":
            node.process.send_signal(signal.SIGSTOP)
            self.stalled, self.stalled_at = number, len(self.done)

    def _resume(self) -> None:
        if self.stalled is not None:
            time.sleep(0.002)  # for the request to be queued
            self.rig.cluster.nodes[self.stalled].resume()
            self.stalled = None

    def _settled(self, op: Op, got: Any, expected: Any) -> Any:
        def right() -> bool:
            nonlocal got
            with contextlib.suppress(Violation):
                self.oracle.check(op, got, expected)
                return True
            got = self.workers[op.process].call(calls.execute, "mount", op)
            return False

        self._resume()
        self.rig.eventually(right)
        return got

    def _catch_up(self) -> None:
        self._resume()
        for directory in self.directories:
            os.stat(directory)
        self.oracle.all_applied()

    def generate(self, rng: random.Random) -> Iterator[Op]:
        """Ends by closing everything and reading every file on every node."""
        generator = Generator(rng, self.oracle, self.observers)
        for _ in range(STEPS):
            yield generator.next()
        for process, slot in list(self.oracle.slots):
            yield Op(process, "close", (slot,))
        for process in range(len(self.nodes)):
            yield Op(process, "become", ("root",))
            yield from (Op(process, "cat", (path, "read")) for path in generator.paths)


def shrink(rig: Rig, failed: Run, violation: Violation) -> tuple[list[Op], Violation]:
    """Delta debugging: drops ever smaller runs of operations while the same rule is violated."""
    def rule(v: Violation) -> str:
        return str(v).partition(":")[0]

    ops, end = failed.done, time.monotonic() + SHRINK_S
    length = len(ops) // 2
    while length and time.monotonic() < end:
        count, start = len(ops), 0
        while start < len(ops) - 1 and time.monotonic() < end:
            run = Run(rig, failed.nodes)
            again = run.play(ops[:start] + ops[min(start + length, len(ops) - 1):])
            if again and rule(again) == rule(violation):
                ops, violation = run.done, again
            else:
                start += length
        length = length // 2 or int(len(ops) < count)
    return ops, violation


def format_program(ops: list[Op], nodes: list[int]) -> str:
    return "".join(f"\n    p{op.process}@node{nodes[op.process] + 1} {op.name}"
                   f"({', '.join(map(repr, op.args))})" for op in ops)


def replay(rig: Rig, text: str) -> None:
    """Runs a program as format_program() prints it. Other lines are ignored."""
    lines = re.findall(r"p(\d+)@node([123]) (\w+)\((.*)\)", text)
    if not lines:
        raise SystemExit("no operation found; expected lines such as: p0@node1 put('a', 30, 1)")
    node_of = {int(process): int(node) - 1 for process, node, _, _ in lines}
    nodes = [node_of.get(p, int(lines[0][1]) - 1) for p in range(max(node_of) + 1)]
    run = Run(rig, nodes)
    violation = run.play(Op(int(p), name, tuple(ast.literal_eval(f"[{args}]")))
                         for p, _, name, args in lines)
    if violation:
        raise Violation(f"{violation}{format_program(run.done, nodes)}")


def run_seed(rig: Rig, seed: int) -> None:
    rng = random.Random(seed)
    nodes = rng.sample(range(NODES), NODES)
    nodes = [nodes[0]] * 2 + nodes[1:rng.randint(1, NODES) + rig.local]
    run = Run(rig, nodes)
    try:
        violation = run.play(run.generate(rng))
    except Hang as e:
        raise Hang(f"{e}{format_program(run.done, nodes)}") from None
    if violation:
        ops, violation = shrink(rig, run, violation)
        raise Violation(f"{violation}{format_program(ops, nodes)}")
