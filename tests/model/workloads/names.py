# SPDX-License-Identifier: MIT
"""names.py - one process wins each race for a name, and listings show every returned creation."""
import collections
import contextlib
import errno
import os
import time
from collections.abc import Sequence

from client import Client, Event
from data import HEADER_BYTES, KIB, Violation, describe, pick_size, whole_record
from partial_values import PartialValues, leader_watch
from syscalls import opened, read_file, rewind_and_list, write_all
from workloads import History, Job, Setting, Workload

NAMES = 300
JOBS = 40  # that are renamed, by all racers with equal arguments


class Names(Workload):
    ITERATIONS = 30

    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.call = rng.choice(("open", "open", "mkdir", "link", "symlink", "rename", "rename"))
        self.racers = rng.randint(2, 6)
        self.lists_per_open = rng.choice((1, 10 ** 6))
        self.name_bytes = rng.choice((3, 200))  # a listing takes one request, or many
        self.local = setting.local
        self.renames_directories = rng.random() < 0.3

    def prepare(self, directory: str) -> None:
        os.mkdir(f"{directory}/names")
        with opened(f"{directory}/source", "WRONLY|CREAT"):
            pass
        for number in range(JOBS if self.call == "rename" else 0):
            if self.renames_directories:
                os.mkdir(f"{directory}/job{number}")
            else:
                os.mknod(f"{directory}/job{number}")

    def _lost_errno(self) -> int:
        return errno.ENOENT if self.call == "rename" else errno.EEXIST

    def jobs(self) -> Sequence[Job]:
        return [self.race] * self.racers + [self.list_names] * 2

    def contested_paths(self) -> list[str]:
        count = len(os.listdir("names"))
        numbers = range(max(count - 1, 0), count + 2)
        return ["names", *(path for n in numbers for path in (f"job{n}", f"names/{n:0{self.name_bytes}}"))]

    def moves_directories(self) -> bool:
        return self.call == "rename" and self.renames_directories

    def _create(self, c: Client, event: Event, path: str) -> None:
        if self.call == "open":
            event.written = c.record(pick_size(c.rng, 5 * KIB, HEADER_BYTES))
            data = event.written.encode()
            event.sizes = (0,)
            with opened(path, "WRONLY|CREAT|EXCL") as fd:
                for start, end in (0, 10), (10, len(data)):
                    event.sizes += (end,)
                    write_all(fd, data[start:end])
        elif self.call == "mkdir":
            os.mkdir(path)
        elif self.call == "rename":
            os.rename(f"job{event.value}", path)
        elif self.call == "link":
            os.link("source", path)
        else:
            os.symlink("source", path)

    def race(self, c: Client) -> None:
        names = JOBS if self.call == "rename" else NAMES
        while c.running() and (number := sum(e.kind == "create" for e in c.events)) < names:
            path = f"names/{number:0{self.name_bytes}}"
            try:
                with c.event("create", number) as event:
                    self._create(c, event, path)
            except OSError as e:
                if e.errno != self._lost_errno():
                    raise
                if self.call == "open":  # as the loser reads a pid file
                    self._read(c, number, path)

    def _read(self, c: Client, number: int, path: str) -> None:
        with (leader_watch(self.local) as lacked_leader, c.event("read") as event,
              contextlib.suppress(FileNotFoundError)):
            event.value = number, None
            data = read_file(path)
            event.value = number, whole_record(data) or data
            event.leaderless = isinstance(event.value[1], bytes) and lacked_leader()

    def list_names(self, c: Client) -> None:
        while True:
            with opened("names", "RDONLY|DIRECTORY") as fd:
                for _ in range(self.lists_per_open):
                    if not c.running():
                        return
                    with c.event("list") as event:
                        event.value = [int(name) for name in rewind_and_list(fd)]
                    time.sleep(0.002)

    def check(self, history: History) -> None:
        created = history.returned("create")
        winners = collections.Counter(e.value for e in created)
        undecided = {e.value for e in history.attempted("create") if e.error != self._lost_errno()}
        for e in history.attempted("create"):
            if winners[e.value] > 1 or e.value not in undecided:
                raise Violation(f"a race has not one winner: {winners[e.value]} created name {e.value}")
        for listing in history.returned("list"):
            if len(set(listing.value)) != len(listing.value):
                raise Violation(f"a listing repeats a name: node{listing.node + 1}")
        local = history.setting.local
        for listing in history.returned("list"):
            missing = {e.value for e in created if e.end < listing.start} - set(listing.value)
            if missing and not local:
                raise Violation(f"a stale listing: node{listing.node + 1} misses name {min(missing)}")
        for read in history.returned("read"):
            number, got = read.value
            if got is None and not local:
                raise Violation(f"a name is missing: after EEXIST, node{read.node + 1} got ENOENT")
            if isinstance(got, bytes) and not self._may_be_left(history, read, number, got):
                raise Violation(f"a value is not whole: after EEXIST, node{read.node + 1} read "
                                f"{describe(got)}")

    def _may_be_left(self, history: History, read: Event, number: int, data: bytes) -> bool:
        """The winner is the only writer, so the value is whole once it has closed the file."""
        writes = [e for e in history.attempted("create")
                  if e.value == number and e.error != errno.EEXIST and (self.local or e.end > read.start)]
        return PartialValues(writes, stretched=history.setting.stretched, local=self.local).allows(data, read)
