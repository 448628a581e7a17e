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
from syscalls import opened, read_file, rewind_and_list, write_all
from workloads import History, Job, Setting, Workload

NAMES = 300


class Names(Workload):
    ITERATIONS = 30

    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.call = rng.choice(("open", "open", "mkdir", "link", "symlink"))
        self.racers = rng.randint(2, 6)
        self.lists_per_open = rng.choice((1, 10 ** 6))
        self.name_bytes = rng.choice((3, 200))  # a listing takes one request, or many

    def prepare(self, directory: str) -> None:
        os.mkdir(f"{directory}/names")
        with opened(f"{directory}/source", "WRONLY|CREAT"):
            pass

    def jobs(self) -> Sequence[Job]:
        return [self.race] * self.racers + [self.list_names] * 2

    def _create(self, c: Client, path: str) -> None:
        if self.call == "open":
            data = c.record(pick_size(c.rng, 5 * KIB, HEADER_BYTES)).encode()
            with opened(path, "WRONLY|CREAT|EXCL") as fd:
                write_all(fd, data[:10])
                write_all(fd, data[10:])
        elif self.call == "mkdir":
            os.mkdir(path)
        elif self.call == "link":
            os.link("source", path)
        else:
            os.symlink("source", path)

    def race(self, c: Client) -> None:
        while c.running() and (number := sum(e.kind == "create" for e in c.events)) < NAMES:
            path = f"names/{number:0{self.name_bytes}}"
            try:
                with c.event("create", number):
                    self._create(c, path)
            except FileExistsError:
                if self.call == "open":  # as the loser reads a pid file
                    with c.event("read") as event, contextlib.suppress(FileNotFoundError):
                        event.value = number, "ENOENT"
                        data = read_file(path)
                        event.value = number, None if whole_record(data) else describe(data)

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
        undecided = {e.value for e in history.attempted("create") if e.error != errno.EEXIST}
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
            number, wrong = read.value
            if wrong and not (local if wrong == "ENOENT" else self._may_be_torn(history, read, number)):
                raise Violation(f"a value is not whole: after EEXIST, node{read.node + 1} read {wrong}")

    @staticmethod
    def _may_be_torn(history: History, read: Event, number: int) -> bool:
        """The winner is the only writer, so the value is whole once it has closed the file."""
        local = history.setting.local
        writes = [e for e in history.attempted("create")
                  if e.value == number and e.error != errno.EEXIST and (local or e.end > read.start)]
        return history.may_be_torn(read, writes, replica=local)
