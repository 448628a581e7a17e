# SPDX-License-Identifier: MIT
"""blocks.py - processes share one O_RDWR file without locks; each writes only its own block."""
import contextlib
import errno
import os
from collections.abc import Sequence

from client import Client
from data import HEADER_BYTES, KIB, Record, Violation, describe, pick_size, whole_record
from syscalls import KERNEL, Mapping, opened, write_all
from workloads import History, Job, Setting, Workload

PAGE = os.sysconf("SC_PAGE_SIZE")


class Blocks(Workload):
    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.mapping = rng.choice(("none", "load", "load" if setting.faults else "store"))
        self.block_bytes = pick_size(rng, rng.choice((5 * KIB, 150 * KIB)), HEADER_BYTES)
        if self.mapping == "store":  # whole pages are written back
            self.block_bytes += -self.block_bytes % PAGE
        self.writers = rng.choice((2, 3, 6, 12))

    def prepare(self, directory: str) -> None:
        with opened(f"{directory}/blocks", "WRONLY|CREAT") as fd:
            write_all(fd, b"".join(Record(w, 0, self.block_bytes).encode() for w in range(self.writers)))

    def jobs(self) -> Sequence[Job]:
        return [self.write] * self.writers

    def _map(self, fd: int, stack: contextlib.ExitStack) -> Mapping | None:
        if self.mapping == "none":
            return None
        try:
            mapping = Mapping(fd, self.writers * self.block_bytes, writable=self.mapping == "store")
        except OSError as e:
            if e.errno == errno.ENODEV and KERNEL < (6, 6):
                return None
            raise
        stack.callback(mapping.close)
        return mapping

    def write(self, c: Client) -> None:
        size, offset = self.block_bytes, c.number * self.block_bytes
        with opened("blocks", "RDWR") as fd, contextlib.ExitStack() as stack:
            mapping = self._map(fd, stack)
            while c.running():
                record = c.record(size)
                with c.event("write", record):
                    if mapping and self.mapping == "store" and c.rng.random() < 0.5:
                        mapping.store(offset, record.encode())
                    elif os.pwrite(fd, record.encode(), offset) != size:
                        raise OSError(errno.EIO, "short write")
                own = os.pread(fd, size, offset)
                if whole_record(own) != record:
                    raise Violation(f"a process does not read its own write: node{c.node + 1} wrote "
                                    f"{record} and read {describe(own)}")
                other = c.rng.randrange(self.writers) * size
                data = mapping.load(other, size) if mapping else os.pread(fd, size, other)
                if 0 in data:
                    raise Violation(f"bytes that were never written: node{c.node + 1} read {describe(data)}")

    def check(self, history: History) -> None:
        final, size = history.final("blocks"), self.block_bytes
        for writer in range(self.writers):
            block = final[writer * size:(writer + 1) * size]
            last = max((e.value.sequence for e in history.returned("write") if e.value.writer == writer),
                       default=0)
            failed = any(e.error and e.value.writer == writer and e.value.sequence > last
                         for e in history.attempted("write"))
            if not failed and whole_record(block) != Record(writer, last, size):
                raise Violation(f"a write is lost: block {writer} is {describe(block)}, not number {last}")
