#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Short sequences after an open(2) that defers, on two real mounts, checked against a local file system.

cases.py has the sequences, and oracle.py the differences that are allowed. All sequences of up to two
steps are run in a seeded order, with a random one of up to eight steps after every third; then only such.
A line that starts with FAILED names a case, which can be given as an argument.

A call that blocks stays outstanding while other processes go on. When its own process is needed, time
passes. Time is a hook (src/fuse/ops/test_control.h), so RAFTFS must name a test build. Needs root.
"""
import argparse
import collections
import contextlib
import itertools
import math
import os
import pathlib
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from multiprocessing.connection import wait

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import cases  # noqa: E402
import cluster  # noqa: E402
import oracle  # noqa: E402
import players  # noqa: E402
from cases import CLOCK, UIDS, Call, Case, is_at_home  # noqa: E402
from oracle import Event  # noqa: E402
from waiting import eventually  # noqa: E402

POLL_S = 0.002
BLOCKED_POLLS = 50  # a wrong guess that a call is blocked only changes which interleaving is tested


def tree_of(directory: str) -> dict[str, object]:
    return {e.name: (players.read(e.path), e.stat().st_mode & 0o7777, e.stat().st_uid)
            for e in os.scandir(directory)}


def make_root(path: str) -> str:
    os.mkdir(path)
    os.chmod(path, 0o777)
    pathlib.Path(path, "lock").touch()
    return path


class Mount:
    def __init__(self, node: cluster.Node, is_local: bool) -> None:
        self.node = node
        self.root = node.path("cases")
        self.status = node.path(".status")
        self.is_local = is_local

    def control(self, word: str) -> list[int]:
        return [int(number) for number in os.getxattr(self.status, f"trusted.raftfs.{word}").split()]

    def catch_up(self) -> None:
        if self.is_local:
            self.control("current")


class Stage:
    """Plays cases, on the mounts or on the local file system."""

    def __init__(self, remotes: dict[str, players.Remote], mounts: list[Mount], disk: str,
                 overlaps: bool) -> None:
        self.remotes = remotes
        self.home, self.away = self.mounts = mounts
        self.disk = disk
        self.overlaps = overlaps
        self.clock = itertools.count()
        self.history: list[Event] = []
        self.outstanding: dict[str, tuple[Call, int]] = {}

    def ask(self, process: str, method: str, *arguments: object) -> object:
        remote = self.remotes[process]
        remote.start(method, *arguments)
        if not remote.pipe.poll(cluster.PATIENCE_S):
            raise cluster.Timeout(f"{method} does not return")
        return remote.pipe.recv()

    def prepare(self, case: Case, home: str, away: str) -> None:
        for process in UIDS:
            self.ask(process, "enter", home if is_at_home(process) else away)
        assert self.ask("A", "prepare", case.has("acl"), case.has("old")) is None

    def mount_of(self, process: str) -> Mount:
        return self.home if is_at_home(process) else self.away

    def collect(self) -> None:
        ready = wait([self.remotes[process].pipe for process in self.outstanding], POLL_S)
        for process in [p for p in self.outstanding if self.remotes[p].pipe in ready]:
            call, start = self.outstanding.pop(process)
            self.history.append(Event(call, start, next(self.clock), self.remotes[process].pipe.recv()))

    def is_at_rest(self) -> bool:
        """Lets writers be idle, for whatever waits for them."""
        if not sum(mount.control("idle")[0] for mount in self.mounts) and not self.outstanding:
            return True
        self.collect()
        return False

    def await_rest(self) -> None:
        eventually("rest of the mounts", self.is_at_rest, pause_s=0)

    def await_return(self, process: str) -> None:
        eventually(f"the return of {self.outstanding.get(process)}",
                   lambda: process not in self.outstanding or self.is_at_rest(), pause_s=0)

    def pass_time(self, call: Call) -> None:
        if self.outstanding:
            self.await_rest()
        start = next(self.clock)
        if call.fault:
            self.home.control(call.fault)
        for _ in range(3 if call.kind == "deadline" and not call.fault else 1):  # it may be put off
            for mount in self.mounts:
                mount.control(call.kind)
            self.await_rest()
        self.home.control("disarm")
        self.history.append(Event(call, start, next(self.clock), None))

    def stop(self, call: Call) -> None:
        for process in list(self.outstanding):
            self.await_return(process)
        start = next(self.clock)
        self.home.node.stop()
        for process in filter(is_at_home, UIDS):
            self.ask(process, "abandon")
        self.home.node.restart()
        for mount in self.mounts:
            mount.node.wait_quorum(len(self.mounts))
        self.history.append(Event(call, start, next(self.clock), None))

    def make(self, call: Call) -> None:
        """Returns when the call has, or is blocked."""
        mount = self.mount_of(call.process)
        for process in list(self.outstanding) if call.fault else [call.process]:
            self.await_return(process)
        mount.catch_up()
        if call.fault:
            mount.control(call.fault)
        self.outstanding[call.process] = call, next(self.clock)
        self.remotes[call.process].start("call", call)
        for _ in range(BLOCKED_POLLS):
            self.collect()
            if call.process not in self.outstanding:
                break
            running, parked = mount.control("state")
            if 0 < running == parked:
                break
        if call.fault or not self.overlaps:
            self.await_return(call.process)
        if call.fault:
            mount.control("disarm")

    def play(self, case: Case, name: str) -> tuple[list[Event], list[dict[str, object]]]:
        """The history, and the final tree on each node."""
        self.home, self.away = sorted(self.mounts, key=lambda mount: mount.is_local != case.has("local"))
        self.history = []
        self.prepare(case, f"{self.home.root}/{name}", f"{self.away.root}/{name}")
        for call in with_closes(case.calls()):
            if call.kind == "stop":
                self.stop(call)
            else:
                self.pass_time(call) if call.process == CLOCK else self.make(call)
        self.await_rest()
        for mount in self.mounts:
            mount.catch_up()
        return self.history, [tree_of(f"{mount.root}/{name}") for mount in self.mounts]

    def check_model(self, case: Case, name: str) -> None:
        """The local file system has no timeouts, may have no largest file, and is too large to sync."""
        directory = f"{self.disk}/{name}"
        self.prepare(case, directory, directory)
        calls = [call._replace(fault="") for call in with_closes(case.calls())
                 if call.process != CLOCK and call.kind not in ("overflow", "syncfs")]
        history = [Event(call, 2 * i, 2 * i + 1, self.ask(call.process, "call", call))
                   for i, call in enumerate(calls)]
        tree = tree_of(directory)
        assert oracle.explains(case, history, tree, frozenset()), \
            f"the model is wrong: {case}\n{show(history, [tree])}"
        shutil.rmtree(directory)


def with_closes(calls: list[Call]) -> list[Call]:
    """Of all descriptors that may be left."""
    left: list[str] = []
    for call in calls:
        if call.kind == "open":
            left.append(call.process)
        elif call.kind == "close" and call.process in left:
            left.remove(call.process)
    return calls + [Call(process, "close") for process in reversed(left)]


def show(history: list[Event], trees: list[dict[str, object]]) -> str:
    lines = [f"{e.call.process} {e.call.kind} {e.call.flags}{e.call.data.decode()} {e.call.fault}".ljust(28) +
             f"{e.result!r}{' (overlaps)' * (e.end > e.start + 1)}" for e in history]
    return "\n".join(f"    {line}" for line in (*lines, *trees))


@contextlib.contextmanager
def open_stage(overlaps: bool) -> Iterator[Stage]:
    with contextlib.ExitStack() as stack:
        top = stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-sequences-"))
        os.chmod(top, 0o755)
        remotes = {process: stack.enter_context(contextlib.closing(players.Remote(uid)))
                   for process, uid in UIDS.items()}
        nodes = stack.enter_context(contextlib.closing(cluster.Cluster(top)))
        for options in [], ["-o", "consistency=local"]:
            node = nodes.add()
            node.program = cluster.RAFTFS
            node.own_options = options
            node.environment = {cluster.STRETCH: "1000"}
        nodes.start_all(["-o", f"timeout={cluster.PATIENCE_S}"])
        for node in nodes.nodes:
            node.wait_level()
        make_root(nodes.nodes[0].path("cases"))
        mounts = [Mount(node, bool(node.own_options)) for node in nodes.nodes]
        mounts[1].catch_up()
        yield Stage(remotes, mounts, make_root(f"{top}/disk"), overlaps)


def sample(seed: int) -> Iterator[Case]:
    rng = random.Random(seed)
    short, long = cases.short_cases(), cases.long_cases(rng)
    rng.shuffle(short)
    print(f"seed {seed}; {len(short)} sequences have up to two steps", flush=True)
    for number, case in enumerate(short, 1):
        yield case
        if number % 3 == 0:
            yield next(long)
    yield from long


def run(stage: Stage, chosen: Iterable[Case], seconds: float) -> int:
    """Returns the number of failures."""
    end = time.monotonic() + seconds
    counts: collections.Counter[str] = collections.Counter()
    for number, case in enumerate(itertools.takewhile(lambda _: time.monotonic() < end, chosen)):
        stage.check_model(case, str(number))
        try:
            history, trees = stage.play(case, str(number))
        except BaseException:
            print(f"FAILED {case}\n{show(stage.history, [])}\nafter {number} sequences", flush=True)
            raise
        is_sound = trees[0] == trees[1] and oracle.strangers_find_old_value(case, history)
        needed = oracle.needed_allowances(case, history, trees[0]) if is_sound else None
        counts.update(["sequences", *(["failed"] if needed is None else needed or ["without allowance"])])
        if needed is None:
            print(f"FAILED {case}\n{show(history, trees)}", flush=True)
    print(", ".join(f"{count} {name}" for name, count in counts.most_common()))
    return counts["failed"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", type=cases.parse, help="only these")
    limit = parser.add_mutually_exclusive_group()
    limit.add_argument("--seconds", type=float, default=7200, help="stop after this time (default: 7200)")
    limit.add_argument("--count", type=int, help="stop after so many sequences, however long they take")
    parser.add_argument("--skip", type=int, default=0, help="leave out the seed's first so many sequences")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6))
    parser.add_argument("--in-turns", action="store_true", help="let time pass as soon as a call blocks")
    arguments = parser.parse_args()
    with open_stage(overlaps=not arguments.in_turns) as stage:
        chosen = itertools.islice(arguments.cases or sample(arguments.seed), arguments.skip, None)
        seconds = arguments.seconds if arguments.count is None else math.inf
        return 1 if run(stage, itertools.islice(chosen, arguments.count), seconds) else 0


if __name__ == "__main__":
    sys.exit(main())
