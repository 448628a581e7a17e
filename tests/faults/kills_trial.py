# SPDX-License-Identifier: MIT
"""kills_trial.py - kills one daemon again and again under the jobs of kills_jobs.py.

The jobs run *here*, on the mount that lingers, and *there*, on a mount whose daemon stays. After each
kill, every job must go on. The driver has no file open here while it starts a daemon.
"""
import collections
import contextlib
import ctypes
import glob
import multiprocessing
import os
import pathlib
import random
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Protocol

import kills_jobs
from kills_jobs import (WAYS, Appender, Database, Follower, Holder, Job, Number, Reader, Rereader, Violation,
                        Writer)

STEPS_PER_KILL = 2  # the first may have begun before it
STUCK_S = 1  # after which the keeper fails requests: src/fuse/keeper/keeper.h
CHILD_STUCK_S = 3  # and reads, for a child of the daemon
CLONE_NEWNS, CLONE_NEWPID = 0x20000, 0x20000000
MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 0x1000, 0x4000, 0x40000, 2
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None, use_errno=True)


class Stage(Protocol):
    """Two mounts of one directory."""
    here: str
    there: str
    is_local: bool  # here has consistency=local

    def aim(self) -> None:
        """Before each kill."""

    def kill(self, rng: random.Random) -> None:
        """Returns when the daemon has exited."""

    def revive(self) -> None:
        """Returns when the next has taken the mount over."""

    def abort(self) -> None:
        """After a failure: ends the calls that wait."""


def check(result: int) -> None:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def has_replayer(directory: str) -> bool:
    """Another process's cmdline may wait for the lingering mount, so its name is read first."""
    mounts = directory, os.path.dirname(directory)
    starts = tuple(os.fsencode(f"raftfs-inotify\0{mount}\0") for mount in mounts)
    for process in map(pathlib.Path, glob.glob("/proc/[0-9]*")):
        with contextlib.suppress(OSError):
            is_child = (process / "comm").read_bytes() == b"exe\n"
            if is_child and (process / "cmdline").read_bytes().startswith(starts):
                return True
    return False


def unshare_mounts(more: int = 0) -> None:
    check(LIBC.unshare(CLONE_NEWNS | more))
    check(LIBC.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None))


def enter_container(directory: str, root: str) -> None:
    """Returns as process 1 of namespaces in which a bind mount of `directory` is the only mount."""
    unshare_mounts(CLONE_NEWPID)
    check(LIBC.mount(directory.encode(), root.encode(), None, ctypes.c_ulong(MS_BIND), None))
    os.chdir(root)
    check(LIBC.pivot_root(b".", b"."))
    check(LIBC.umount2(b".", MNT_DETACH))
    if os.fork():
        os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
    check(LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL))


def cast(stage: Stage, follower: Follower) -> dict[Job, str]:
    """Each job, and where it runs."""
    jobs: dict[Job, str] = {follower: "here"}
    for side in "here", "there":
        jobs[Appender(f"appender-{side}")] = jobs[Database(f"sqlite-{side}")] = side
        for call in "flock", "lockf":
            jobs[Holder(f"{call}-{side}", call)] = side
        for way in WAYS:
            writer = Writer(f"{way}-{side}", way)
            jobs[writer] = side
            jobs[Reader(f"reader-of-{writer.name}", writer, side == "here" or not stage.is_local)] = "here"
            if way == "overwritten":
                jobs[Rereader(f"rereader-of-{writer.name}", writer, side == "here")] = "here"
    if os.geteuid() == 0:
        jobs[Appender("appender-contained")] = "container"
        jobs[Reader("reader-contained", writer, not stage.is_local)] = "container"
    return jobs


class Trial:
    def __init__(self, stage: Stage, seed: int, patience_s: float) -> None:
        self.stage, self.seed, self.patience_s = stage, seed, patience_s
        self.rng = random.Random(seed)
        self.follower = Follower("watcher")
        self.sides = cast(stage, self.follower)
        self.kills, self.stops = Number(), Number()
        self.stuck: set[int] = set()  # the kills after which the keeper may have failed reads
        self.processes: list[multiprocessing.process.BaseProcess] = []
        self.pipes: dict[Job, Connection] = {}

    def work(self, job: Job, pipe: Connection, root: str) -> None:
        try:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.setsid()  # another job's lost lock must not concern this one
            os.chdir(self.stage.there if self.sides[job] == "there" else self.stage.here)
            if self.sides[job] == "container":
                enter_container(self.stage.here, root)
            job.rng.seed(f"{self.seed} {job.name}")
            pipe.send(job.run(self.kills, self.stops))
        except Exception as e:
            pipe.send(str(e) if isinstance(e, Violation) else traceback.format_exc())

    def start_jobs(self, root: str) -> None:
        for job in self.sides:
            job.prepare(self.stage.here)
        context = multiprocessing.get_context("fork")
        for job in self.sides:
            self.pipes[job], theirs = context.Pipe(duplex=False)
            self.processes.append(context.Process(target=self.work, args=(job, theirs, root), daemon=True))
            self.processes[-1].start()
            theirs.close()

    def collect(self, job: Job) -> None:
        result = self.pipes.pop(job).recv()
        if isinstance(result, str):
            raise Violation(f"{job.name}: {result}")
        job.outcomes = result

    def wait(self, complaint: Callable[[], object]) -> None:
        """Until there is none."""
        end = time.monotonic() + self.patience_s
        while True:
            for job in [job for job, pipe in self.pipes.items() if pipe.poll()]:
                self.collect(job)
            if not (text := complaint()):
                return
            if time.monotonic() > end:
                raise Violation(text)
            time.sleep(0.05)

    def end_burst(self) -> None:
        """A job that has had its steps rests, so that a slow machine starves none."""
        for job in self.sides:
            job.quota.set(job.successes.get() + STEPS_PER_KILL)

    def wait_for_steps(self) -> None:
        self.wait(lambda: ", ".join(f"{job.name} does not go on" for job in self.sides
                                    if job.successes.get() < job.quota.get()))
        self.follower.quota.set(sys.maxsize)

    def start_burst(self) -> None:
        """Those with long steps begin earlier, so that a kill can hit any part of one."""
        early: list[Job] = [job for job in self.sides if isinstance(job, (Database, Holder))]
        for jobs, most_s in (early, 0.5), (list(self.sides), 0.25):
            for job in jobs:
                job.quota.set(sys.maxsize)
            time.sleep(self.rng.uniform(0, most_s))

    def change_watched_file(self) -> object:
        try:
            with kills_jobs.opened(f"{self.stage.there}/{Follower.PATH}", os.O_WRONLY) as fd:
                kills_jobs.write(fd, kills_jobs.value(self.kills.get()))
        except OSError as e:
            if e.errno not in kills_jobs.OF_A_CHANGE:
                raise
            return e
        return None

    def kill_once(self) -> None:
        """The watched file changes just before the kill, or while no daemon runs."""
        self.stage.aim()
        self.start_burst()
        self.kills.set(self.kills.get() + 1)
        changes_first = self.rng.random() < 0.5
        if changes_first:
            self.wait(self.change_watched_file)
        began = time.monotonic()
        self.stage.kill(self.rng)
        if time.monotonic() - began >= STUCK_S:
            self.stuck.add(self.kills.get())
        has_left_child = has_replayer(self.stage.here)
        self.end_burst()
        if not changes_first:
            self.wait(self.change_watched_file)
        self.stage.revive()
        if has_left_child and time.monotonic() - began >= CHILD_STUCK_S:
            self.stuck.add(self.kills.get())
        self.wait_for_steps()
        self.wait(lambda: self.follower.seen.get() != self.kills.get() and "the watcher has missed a change")

    def check(self) -> None:
        for job in self.sides:
            job.check(self.stage.there)
            job.check(self.stage.here)
            failed = {kill for kill, error in job.outcomes.errors if error == "ETIMEDOUT"} - self.stuck
            if failed and isinstance(job, (Reader, Follower)):
                raise Violation(f"{job.name}: reads were not repeated after the kills {sorted(failed)}")

    def summary(self) -> str:
        steps: collections.Counter[str] = collections.Counter()
        errors: collections.Counter[str] = collections.Counter()
        for job in self.sides:
            steps[type(job).__name__] += len(job.outcomes.acknowledged)
            errors.update(f"{type(job).__name__} {error}" for _, error in job.outcomes.errors)
        return (f"{self.kills.get()} kills, {len(self.stuck)} slow exits, "
                f"{'a' if 'container' in self.sides.values() else 'no'} container; "
                f"steps: {dict(steps)}; errors: {dict(sorted(errors.items()))}")

    def run(self, kills: int) -> str:
        """Returns a summary, or raises a Violation."""
        with tempfile.TemporaryDirectory(prefix="raftfs-root-") as root:
            try:
                self.start_jobs(root)
                self.end_burst()
                self.wait_for_steps()
                for _ in range(kills):
                    self.kill_once()
                self.stops.set(1)
                self.wait(lambda: ", ".join(f"{job.name} does not end" for job in self.pipes))
                marker = f"{self.stage.here}/finished"  # then here has all changes, also if it is local
                os.mkdir(marker)
                self.check()
            except BaseException:
                self.stage.abort()
                raise
            finally:
                for process in self.processes:
                    process.kill()
                for process in self.processes:
                    process.join()
        return self.summary()
