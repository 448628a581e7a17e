# SPDX-License-Identifier: MIT
"""moves.py - directories move from parent to parent: each step has one winner, and their files go along."""
import collections
import contextlib
import errno
import math
import os
from collections.abc import Sequence

from client import Client, Event
from data import Violation
from syscalls import opened, read_file, write_all
from workloads import History, Job, Setting, Workload

STAGES = ("new", "cur", "done")
JOBS = 20


class Moves(Workload):
    def __init__(self, setting: Setting) -> None:
        self.movers = setting.rng.randint(2, 4)
        self.makers = setting.rng.randint(0, 2)  # they keep the first parent's lock taken

    def prepare(self, directory: str) -> None:
        for stage in STAGES:
            os.mkdir(f"{directory}/{stage}")
        for job in range(JOBS):
            os.mkdir(f"{directory}/new/{job}")
            with opened(f"{directory}/new/{job}/result", "WRONLY|CREAT") as fd:
                write_all(fd, b"%d" % job)

    def jobs(self) -> Sequence[Job]:
        return [self.move] * self.movers + [self.make] * self.makers

    def contested_paths(self) -> list[str]:
        job = len(os.listdir("done"))
        return [stage + rest for stage in STAGES for rest in ("", f"/{job}", f"/{job}/result")]

    def moves_directories(self) -> bool:
        return True

    def _try(self, c: Client, kind: str, job: int, stage: int) -> bool:
        """False after ESTALE, which check() judges."""
        try:
            with c.event(kind, (job, stage)):
                if kind == "move":
                    os.rename(f"{STAGES[stage - 1]}/{job}", f"{STAGES[stage]}/{job}")
                elif (data := read_file(f"{STAGES[stage]}/{job}/result")) != b"%d" % job:
                    raise Violation(f"a wrong file: node{c.node + 1} read {data!r} in job {job}")
        except OSError as e:
            if e.errno not in (errno.ENOENT, errno.ESTALE):
                raise
            return e.errno == errno.ENOENT
        return True

    def move(self, c: Client) -> None:
        for job in range(JOBS):
            for stage in range(1, len(STAGES)):
                while c.running() and not self._try(c, "move", job, stage):
                    pass
                if not c.running():
                    return
                self._try(c, "read", job, stage)

    def make(self, c: Client) -> None:
        while c.running():
            with contextlib.suppress(FileExistsError):  # after a fault
                os.mkdir(f"new/next{c.number}")
            with contextlib.suppress(FileNotFoundError):
                os.rmdir(f"new/next{c.number}")

    def check(self, history: History) -> None:
        for (job, stage), count in collections.Counter(e.value for e in history.returned("move")).items():
            if count > 1:
                raise Violation(f"a race has not one winner: {count} moved job {job} to {STAGES[stage]}")
        setting = history.setting
        if setting.faults or setting.local:
            return
        may_be_stale = setting.restarts or not setting.stretched
        moves = history.attempted("move")
        for e in moves + history.attempted("read"):
            job, stage = e.value
            rival = (job, stage if e.kind == "move" else stage + 1)
            if e.error == errno.ENOENT and not any(m.value == rival and m.start < e.failed_at and not m.error
                                                   for m in moves):
                raise Violation(f"a name is missing: node{e.node + 1} cannot {e.kind} job {job}")
            if e.error == errno.ESTALE and not may_be_stale and not _is_in_use(history, e):
                raise Violation(f"unexpected error: node{e.node + 1}: ESTALE in a {e.kind} of job {job}")


def _is_in_use(history: History, failed: Event) -> bool:
    """Whether another process of its node may have had the directory's entry meanwhile."""
    def concerns_job(e: Event) -> bool:
        if e.kind == "look":  # a listing of a parent does too
            return e.value.split("/")[1:2] in ([], [str(failed.value[0])])
        return bool(e.value[0] == failed.value[0])

    return any(e is not failed and e.node == failed.node and concerns_job(e) and e.start < failed.failed_at
               and failed.start < (e.end if e.end < math.inf else e.failed_at) for e in history.events)
