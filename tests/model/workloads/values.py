# SPDX-License-Identifier: MIT
"""values.py - whole values, one version and linearizable reads, while writers overwrite one key."""
import math
import os
from collections.abc import Sequence

from async_io import QUEUES
from callers import draw_way, write_by
from client import Client, Event
from data import HEADER_BYTES, KIB, MIB, Record, Violation, describe, pick_size, record_at, whole_record
from partial_values import PartialValues, leader_watch
from syscalls import opened, read_to_end, write_all
from workloads import History, Job, Setting, Workload, highest_before

INITIAL = Record(99, 0, 100)
STYLES = ("WRONLY|CREAT|TRUNC", "RDWR|CREAT|TRUNC", "ftruncate", "rename")
ATOMIC_BYTES = 1020 * KIB  # the kernel may split a longer write


class Values(Workload):
    ITERATIONS = 4

    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.styles = rng.sample(STYLES, rng.choice((1, 1, 2, 4)))
        self.pieces = rng.choice((1, 2, 5, 25))
        self.largest = rng.choice((300, 5 * KIB, 150 * KIB, MIB if self.pieces > 1 else MIB // 2))
        self.writers = rng.randint(1, 4)
        self.readers = rng.randint(3, 4)
        self.way = draw_way(rng)
        self.local = setting.local_content

    def prepare(self, directory: str) -> None:
        with opened(f"{directory}/key", "WRONLY|CREAT") as fd:
            write_all(fd, INITIAL.encode())

    def jobs(self) -> Sequence[Job]:
        return [self.write] * self.writers + [self.read] * self.readers

    def write(self, c: Client) -> None:
        while c.running():
            record = c.record(pick_size(c.rng, self.largest, HEADER_BYTES))
            data = record.encode()
            cuts = sorted(c.rng.randrange(len(data)) for _ in range(self.pieces - 1))
            if len(data) > ATOMIC_BYTES:
                cuts = sorted([*cuts, ATOMIC_BYTES])
            style = c.rng.choice(self.styles)
            path = f"new{c.number}.{c.iterations}" if style == "rename" else "key"
            with c.event("write", record) as event:
                event.written, event.atomic = record, style == "rename"
                self._rewrite(event, path, style, data, cuts)
                if style == "rename":
                    os.rename(path, "key")

    def _rewrite(self, event: Event, path: str, style: str, data: bytes, cuts: list[int]) -> None:
        if style == "RDWR|CREAT|TRUNC":  # else the first write carries the truncation
            event.sizes = (0,)
        with opened(path, {"ftruncate": "WRONLY", "rename": "WRONLY|CREAT|EXCL"}.get(style, style)) as fd:
            if style == "ftruncate":
                event.sizes = (0,)
                os.ftruncate(fd, 0)
            for start, end in zip([0, *cuts], [*cuts, len(data)]):
                event.sizes += (end,) * (end > start)
                write_by(self.way, fd, data[start:end])

    def read(self, c: Client) -> None:
        partial: dict[bytes, bytes] = {}  # one copy of each: a dead writer's is read again and again
        while c.running():
            piece = c.rng.choice((self.largest // 20, self.largest // 3, 128 * KIB))
            with (leader_watch(self.local) as lacked_leader, c.event("read") as event,
                  opened("key", "RDONLY") as fd):
                data = read_to_end(fd, piece)
                event.value = whole_record(data) or partial.setdefault(data, data)
                event.leaderless = isinstance(event.value, bytes) and lacked_leader()

    def check(self, history: History) -> None:
        # ftruncate(2) shares its node's turn, and an asynchronous write does not hold the inode's lock.
        overtaking = "ftruncate" in self.styles and self.way in QUEUES
        partial = PartialValues(history.attempted("write"), stretched=history.setting.stretched,
                                local=self.local, overtaking=overtaking)

        def may_be_left(data: bytes, read: Event | None) -> bool:
            return bool(self.pieces > 1 or not data or record_at(data)) and partial.allows(data, read)

        ends = {INITIAL: -math.inf} | {e.value: e.end for e in history.attempted("write")}
        latest_start = highest_before((e.end, e.start) for e in history.returned("write"))
        # A rewrite of the inode that a rename has just replaced returns, but is never seen.
        ordered = not self.local and ("rename" not in self.styles or len(self.styles) == 1)
        for read in history.returned("read"):
            if not isinstance(read.value, Record):
                if not may_be_left(read.value, read):
                    raise Violation(f"a value is not whole: node{read.node + 1} read {describe(read.value)}"
                                    + ", without a leader" * read.leaderless)
            elif ordered and ends[read.value] < latest_start(read.start):
                raise Violation(f"a stale read: node{read.node + 1} read {read.value}, whose "
                                "replacement had returned")
        final = history.final("key")
        record = whole_record(final)
        if not record and not may_be_left(final, None):
            raise Violation(f"a value is not whole: the file ends up as {describe(final)}")
        if record and ordered and ends[record] < latest_start(math.inf):
            raise Violation(f"a write is lost: the file ends up as {record}")
