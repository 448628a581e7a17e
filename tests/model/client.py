# SPDX-License-Identifier: MIT
"""client.py - one process of a concurrent workload, and the history that it records.

A *job* is a function that loops while `client.running()`, with paths relative to the working
directory. Under injected faults it is started again after an error that a fault explains; any
other error is a violation.
"""
import contextlib
import errno
import math
import os
import random
import signal
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from data import Record, Violation

# EFAULT is how syscalls.Mapping reports a page that could not be read.
FAULT_ERRORS = {errno.ENOTCONN, errno.ECONNABORTED, errno.EROFS, errno.ETIMEDOUT, errno.EIO,
                errno.EFAULT}
# A mount that lingers never goes away, but what only the dead daemon knew is stale.
LINGER_ERRORS = FAULT_ERRORS - {errno.ENOTCONN, errno.ECONNABORTED} | {errno.ESTALE}
SIGNAL_S = 0.01


@dataclass
class Event:
    kind: str
    node: int
    value: Any
    start: float  # CLOCK_MONOTONIC, which all processes share
    end: float = math.inf  # stays so if the call failed: it may still take effect
    error: int | None = None
    failed_at: float = math.inf
    atomic: bool = False  # a write that tears no value, however late it is
    written: Record | bytes = b""  # of a rewrite: its whole value
    sizes: tuple[int, ...] = ()  # of a rewrite: the file's, after each change that it has attempted
    leaderless: bool = False  # of a local read: its node may have had no leader meanwhile


class Client:
    """In the local directory `control` it reports its share of iterations, and is told to stop."""

    def __init__(self, number: int, node: int, seed: int, control: str, share: int, errors: set[int]) -> None:
        self.number = number
        self.node = node
        self.rng = random.Random(f"{seed} {number}")
        self.control = control
        self.share = share
        self.errors = errors  # that a fault explains
        self.iterations = 0
        self.events: list[Event] = []

    def running(self) -> bool:
        self.iterations += 1
        if self.iterations == self.share + 1:
            self._report()
        return not os.path.exists(f"{self.control}/stop")

    def _report(self) -> None:
        open(f"{self.control}/{self.number}", "w").close()

    def record(self, size: int) -> Record:
        """At most one in each iteration."""
        return Record(self.number, self.iterations, size)

    @contextlib.contextmanager
    def event(self, kind: str, value: Any = None) -> Iterator[Event]:
        event = Event(kind, self.node, value, time.monotonic())
        self.events.append(event)
        try:
            yield event
        except OSError as e:
            event.error, event.failed_at = e.errno, time.monotonic()
            raise
        event.end = time.monotonic()

    def run(self, job: Callable[["Client"], None], directory: str, signals: bool) -> list[Event]:
        """`signals`: handled signals keep interrupting its requests, as in Go programs and shells."""
        if signals:
            signal.signal(signal.SIGALRM, lambda *_: None)
            signal.setitimer(signal.ITIMER_REAL, SIGNAL_S, SIGNAL_S)
        try:
            self._run_until_stopped(job, directory)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            self._report()
        return self.events

    def _is_blind(self, e: OSError) -> bool:
        """posix.md: after a snapshot, which needs a fault, a rewrite's first write may give ESTALE."""
        last = self.events[-1] if self.errors and self.events else None
        return (last is not None and e.errno == last.error == errno.ESTALE and
                sum(size > 0 for size in last.sizes) == 1)

    def _run_until_stopped(self, job: Callable[["Client"], None], directory: str) -> None:
        while True:
            mounted = errno.ENOTCONN not in self.errors
            try:
                os.chdir(directory)  # ENOENT between unmount and mount
                mounted = True
                job(self)
                return
            except OSError as e:
                if mounted and e.errno not in self.errors and not self._is_blind(e):
                    calls = " <- ".join(f.line or "" for f in traceback.extract_tb(e.__traceback__)[:0:-1])
                    raise Violation(f"unexpected error: node{self.node + 1}: {e} in {calls}") from None
            finally:
                os.chdir("/")
            if not self.running():
                return
            time.sleep(0.02)
