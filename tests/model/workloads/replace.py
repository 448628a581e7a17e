# SPDX-License-Identifier: MIT
"""replace.py - a name that is only ever replaced by rename stays usable, whatever its type."""
import os
import stat
from collections.abc import Sequence

from client import Client
from data import HEADER_BYTES, KIB, LARGEST, Record, Violation, describe, pick_size, whole_record
from syscalls import opened, read_file, write_all
from workloads import History, Job, Setting, Workload

MODES = {"file": stat.S_IFREG, "symlink": stat.S_IFLNK, "directory": stat.S_IFDIR, "fifo": stat.S_IFIFO}


class Replace(Workload):
    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.kind = rng.choice(("file", *MODES))
        self.size = rng.choice((pick_size(rng, 150 * KIB, HEADER_BYTES), LARGEST))
        self.writers = rng.randint(1, 3)

    def _make(self, path: str, kind: str, record: Record) -> None:
        if kind == "file":
            with opened(path, "WRONLY|CREAT|EXCL") as fd:
                write_all(fd, record.encode())
        elif kind == "symlink":
            os.symlink("target", path)
        elif kind == "directory":
            os.mkdir(path)
        else:
            os.mkfifo(path)

    def prepare(self, directory: str) -> None:
        self._make(f"{directory}/target", "file", Record(99, 0, 100))
        self._make(f"{directory}/name", self.kind, Record(99, 0, self.size))

    def jobs(self) -> Sequence[Job]:
        return [self.replace] * self.writers + [self.use] * 4

    def replace(self, c: Client) -> None:
        while c.running():
            with c.event("replace"):
                path = f"new{c.number}.{c.iterations}"
                self._make(path, self.kind, c.record(self.size))
                os.rename(path, "name")

    def use(self, c: Client) -> None:
        while c.running():
            with c.event("use"):
                if stat.S_IFMT(os.lstat("name").st_mode) != MODES[self.kind]:
                    raise Violation(f"wrong attributes: node{c.node + 1} sees another type")
                if self.kind == "directory":
                    os.listdir("name")
                elif self.kind == "fifo":
                    with opened("name", "RDONLY|NONBLOCK"):
                        pass
                elif not whole_record(data := read_file("name")):
                    raise Violation(f"a value is not whole: node{c.node + 1} read {describe(data)}")

    def check(self, history: History) -> None:
        """Any error but those of injected faults has already failed the job."""
        if self.kind in ("file", "symlink") and not whole_record(final := history.final("name")):
            raise Violation(f"a value is not whole: the file ends up as {describe(final)}")
