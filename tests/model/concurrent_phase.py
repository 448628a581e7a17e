# SPDX-License-Identifier: MIT
"""concurrent_phase.py - runs one workload on all nodes at once, with or without faults.

The seed fixes the workload, its parameters, each process's choices and the faults, but not the
interleaving: a failing seed may need several runs to fail again.
"""
import functools
import os
import random
import shutil
import tempfile
import time
from collections.abc import Callable

from bystanders import stand_by
from client import FAULT_ERRORS, LINGER_ERRORS, Client, Event
from cluster import until_done
from data import Violation, describe
from nemesis import Fault
from rig import NODES, Rig, empty_directory
from syscalls import read_file
from workloads import History, Setting, Workload
from workloads.blocks import Blocks
from workloads.counters import Counters
from workloads.listings import Listings
from workloads.log import Log
from workloads.moves import Moves
from workloads.names import Names
from workloads.replace import Replace
from workloads.transfers import Transfers
from workloads.values import Values


def names(setting: Setting) -> Workload:
    """These share a place, so that the other workloads keep their seeds."""
    return Moves(setting) if setting.rng.random() < 0.4 else Names(setting)


WORKLOADS: tuple[Callable[[Setting], Workload], ...] = (Values, Log, Counters, Blocks, names, Replace,
                                                        Listings, Transfers, Values)
WORKLOAD_NAMES = [workload.__name__.lower() for workload in WORKLOADS]
LEAST_S = 0.4
MOST_S = 8  # to wait for slow jobs


class Round:
    def __init__(self, rig: Rig, seed: int, faults: bool, restarts: bool) -> None:
        rng = random.Random(seed)
        self.rig = rig
        self.seed = seed
        self.setting = Setting(rng, rig.local, rig.local_content, faults, rig.stretched, restarts)
        self.workload = WORKLOADS[seed % len(WORKLOADS)](self.setting)
        spread = rng.sample(range(NODES), rng.choice((1, 1, 2, 3, 3, 3)))
        self.nodes = [spread[i % len(spread)] for i in range(len(self.workload.jobs()))]
        self.fault = Fault.draw(rng, rig.lingers) if faults else None
        self.signals = rng.random() < 0.25
        looks = random.Random(f"{seed} bystanders")
        self.bystanders = [looks.choice(spread) for _ in range(looks.choice((0, 1, 2, 3)))]  # their nodes
        self.directories = rig.new_directory()

    def __str__(self) -> str:
        return (f"\n    {self.workload}\n    jobs on nodes {[node + 1 for node in self.nodes]}"
                + f", bystanders on {[node + 1 for node in self.bystanders]}" * bool(self.bystanders)
                + ", interrupted by signals" * self.signals + (f"\n    {self.fault}" if self.fault else ""))

    def play(self) -> None:
        rig = self.rig
        with rig.guard("preparing the workload"):
            until_done(self._prepare)
            self._catch_up("prepared")
        with rig.guard("a request of the workload, or a node's restart", extra=2 * MOST_S):
            events = self._run_jobs()
        with rig.guard("reading the result"):
            self._catch_up("finished")
            self.workload.check(History(events, self.setting, self._final))
        rig.counts["operations checked"] += sum(not e.error for e in events)
        with rig.guard("removing the result"):
            rig.remove_directory(self.directories[0], ignore_errors=self.setting.faults)

    def _prepare(self) -> None:
        """From the start each time: just after a fault, a change may still time out."""
        empty_directory(self.directories[0])
        self.workload.prepare(self.directories[0])

    def _catch_up(self, marker: str) -> None:
        """Until every node has applied all changes so far, also with consistency=local."""
        for i, directory in enumerate(self.directories):
            until_done(functools.partial(os.makedirs, f"{directory}/{marker}{i}", exist_ok=True))
        if not self.rig.eventually(lambda: all(os.path.isdir(f"{d}/{marker}{NODES - 1}")
                                               for d in self.directories)):
            raise Violation("a node does not catch up")

    def _run_jobs(self) -> list[Event]:
        control = tempfile.mkdtemp(dir=self.rig.top)
        jobs = [*self.workload.jobs(), *[functools.partial(stand_by, self.workload)] * len(self.bystanders)]
        workers = self.rig.workers(len(jobs))
        errors = set() if not self.fault else LINGER_ERRORS if self.rig.lingers else FAULT_ERRORS
        for number, (worker, job, node) in enumerate(zip(workers, jobs, self.nodes + self.bystanders)):
            share = self.workload.ITERATIONS if number < len(self.nodes) else 0
            client = Client(number, node, self.seed, control, share, errors)
            worker.submit(client.run, job, self.directories[node], self.signals)
        if self.fault:
            self.fault.inject(self.rig.cluster, self.setting.rng)
        time.sleep(LEAST_S)
        end = time.monotonic() + MOST_S
        while len(os.listdir(control)) < len(workers) and time.monotonic() < end:
            time.sleep(0.02)
        open(f"{control}/stop", "x").close()
        events = [event for worker in workers for event in worker.result()]
        shutil.rmtree(control)
        return events

    def _final(self, name: str) -> bytes:
        contents: list[bytes] = []

        def equal() -> bool:
            contents[:] = (until_done(functools.partial(read_file, f"{d}/{name}")) for d in self.directories)
            return len(set(contents)) == 1

        if not (self.rig.eventually(equal) if self.rig.local else equal()):
            raise Violation(f"nodes read different content: {', '.join(map(describe, contents))}")
        return contents[0]


def run_seed(rig: Rig, seed: int, faults: bool = False, restarts: bool = False) -> None:
    round = Round(rig, seed, faults, restarts)
    try:
        round.play()
    except (AssertionError, OSError) as e:
        raise Violation(f"{e}{round}") from e


def run_seed_with_faults(rig: Rig, seed: int) -> None:
    run_seed(rig, seed, faults=True)
