# SPDX-License-Identifier: MIT
"""counters.py - locks exclude, and a holder sees all that was written under the lock before."""
import contextlib
import math
import os
from collections.abc import Generator, Sequence

from callers import spawn
from client import Client
from data import LARGEST, Violation, pick_size
from syscalls import LOCK_KINDS, Mapping, lock, opened, write_all
from workloads import History, Job, Setting, Workload, highest_before

WIDTH = 8


class Counters(Workload):
    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.kind = rng.choice(("posix", *LOCK_KINDS))
        self.file_bytes = rng.choice((8192, pick_size(rng, LARGEST, 200)))
        count = rng.choice((1, 2, 16, 16))
        self.offsets = sorted(rng.sample(range(0, self.file_bytes - WIDTH, WIDTH), count))
        self.locks_per_open = rng.choice((1, 10 ** 6, 10 ** 6))
        self.writers = rng.choice((2, 4, 16, 16))
        self.readers = rng.choice((0, 2))
        # Without msync(2) a failed writeback is not reported, so not under faults.
        self.mapped = not setting.faults and rng.random() < 0.4
        if self.mapped:  # whole pages are written back, so one lock must cover a page
            del self.offsets[1:]
        self.spawns = rng.random() < 0.3  # a holder calls system(3)

    def prepare(self, directory: str) -> None:
        with opened(f"{directory}/counters", "WRONLY|CREAT") as fd:
            write_all(fd, b"0" * self.file_bytes)

    def jobs(self) -> Sequence[Job]:
        increments = (self.increment_mapped, self.increment) if self.mapped else (self.increment,)
        writers: list[Job] = [increments[i % len(increments)] for i in range(self.writers)]
        return writers + [self.read] * self.readers

    def _hold(self, c: Client, fd: int, offset: int, mode: str) -> int:
        lock(fd, self.kind, mode, offset, WIDTH, wait=True)
        if self.spawns:
            spawn()
        if c.rng.random() < 0.5:  # as a database reads its header first
            os.pread(fd, offset + 1, 0)
        text = os.pread(fd, WIDTH, offset)
        if len(text) != WIDTH or not text.isdigit():
            raise Violation(f"bytes that were never written: node{c.node + 1} read {text!r}")
        return int(text)

    def _turns(self, c: Client, flags: str) -> Generator[tuple[int, int], None, None]:
        while True:
            with opened("counters", flags) as fd:
                for _ in range(self.locks_per_open):
                    if not c.running():
                        return
                    offset = c.rng.choice(self.offsets)
                    yield fd, offset
                    if self.locks_per_open > 1:  # otherwise close(2) unlocks
                        lock(fd, self.kind, "unlock", offset, WIDTH)

    def increment(self, c: Client) -> None:
        with contextlib.closing(self._turns(c, "RDWR")) as turns:
            for fd, offset in turns:
                with c.event("increment", (offset, None)) as event:
                    seen = self._hold(c, fd, offset, "exclusive")
                    event.value = offset, seen
                    os.pwrite(fd, b"%0*d" % (WIDTH, seen + 1), offset)

    def increment_mapped(self, c: Client) -> None:
        """The mapping is of another descriptor, and outlives every lock."""
        with (opened("counters", "RDWR") as mapped_fd,
              contextlib.closing(Mapping(mapped_fd, self.file_bytes, writable=True)) as mapping,
              contextlib.closing(self._turns(c, "RDWR")) as turns):
            for fd, offset in turns:
                with c.event("increment", (offset, None)) as event:
                    lock(fd, self.kind, "exclusive", offset, WIDTH, wait=True)
                    seen = int(mapping.load(offset, WIDTH))
                    event.value = offset, seen
                    mapping.store(offset, b"%0*d" % (WIDTH, seen + 1), sync=False)
                    if self.spawns:
                        spawn()

    def read(self, c: Client) -> None:
        with contextlib.closing(self._turns(c, "RDONLY")) as turns:
            for fd, offset in turns:
                with c.event("read") as event:
                    event.value = offset, self._hold(c, fd, offset, "shared")

    def check(self, history: History) -> None:
        final = history.final("counters")
        for offset in self.offsets:
            done = [e for e in history.returned("increment") if e.value[0] == offset]
            tried = sum(e.value[0] == offset for e in history.attempted("increment"))
            written = highest_before((e.end, e.value[1] + 1) for e in done)
            for e in done + [e for e in history.returned("read") if e.value[0] == offset]:
                if e.value[1] < written(e.start):
                    raise Violation(f"a stale read under a lock: node{e.node + 1} read {e.value[1]} "
                                    f"after {written(e.start)} was written")
            if len({e.value[1] for e in done}) != len(done):
                raise Violation("a lock did not exclude: two holders incremented the same value")
            count = int(final[offset:offset + WIDTH])
            if not max(len(done), written(math.inf)) <= count <= tried:
                raise Violation(f"a wrong count: {count} after {len(done)} increments of {tried} tried")
